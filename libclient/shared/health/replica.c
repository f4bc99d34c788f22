/* SPDX-License-Identifier: Apache-2.0
 *
 * replica.c -- judges by the status of one replica.
 *
 * A replica that isn't the master must not call the cell down: it may be cut off while the
 * others serve.  It reports what it knows, and where to learn more.
 */
#include "libclient/shared/health/internal.h"

#include <inttypes.h>

/* Adds the members from which this replica receives nothing. */
static void add_silent_members(struct health *h, const struct wire_status *status)
{
    for (uint32_t i = 0; i < status->members_count; i++) {
        const struct wire_member *m = &status->members[i];
        if (m->id == status->replica) {
            continue;
        }
        if (!m->heard) {
            health_add(h, m->id, "at %.*s has no contact with this replica: is it running?",
                       health_width(m->peer), m->peer.chars);
        } else if (m->heard_ms_ago >= SILENT_MS) {
            health_add(h, m->id, "at %.*s sent its last message to this replica %.1f s ago",
                       health_width(m->peer), m->peer.chars, (double)m->heard_ms_ago / 1000);
        }
    }
}

/* Adds what a replica that isn't the master knows about itself. */
static void add_itself(struct health *h, const struct wire_status *status)
{
    for (uint32_t i = 0; i < status->members_count; i++) {
        if (status->members[i].id == status->replica) {
            health_add_progress(h, &status->members[i]);
        }
    }
    health_add_state(h, status);
    if (!status->stateless && status->has_age && status->age_ms >= SILENT_MS) {
        health_add(h, status->replica, "has a state that is %.1f s old",
                   (double)status->age_ms / 1000);
    }
}

void health_judge_replica(struct health *h, const struct wire_status *status)
{
    if (wire_is_master(status)) {
        health_judge_cell(h, status, &(struct health_answer){.status = status}, 1);
        return;
    }
    if (health_is_orphan(status)) {
        health_begin_orphan(h, HEALTH_NO_MASTER, status);
    } else if (wire_is_forming(status)) {
        /* The status doesn't show which members this replica has reached. */
        health_begin(h, HEALTH_FORMING,
                     "the cell is new, and serves once all its replicas run");
        health_add(h, /* replica= */ 0,
                   "start the replicas that aren't running; this replica's log names the ones it "
                   "is waiting for");
    } else if (status->master == status->replica) {
        health_begin(h, HEALTH_NO_MASTER,
                     "this replica is about to serve as the master, or is handing over to another; "
                     "either takes a moment");
        add_silent_members(h, status);
    } else if (status->master != 0) {
        health_begin(h, HEALTH_FOLLOWER,
                     "this replica follows replica %" PRIu64 ", whose status has the details",
                     status->master);
    } else {
        health_begin(
            h, HEALTH_NO_MASTER,
            "this replica knows no master: an election is under way, or it can't reach a "
            "majority of the replicas");
        health_add_command(h, "start the replicas that are down; to see what each reports: ",
                           "lockctl health");
        add_silent_members(h, status);
    }
    add_itself(h, status);
}
