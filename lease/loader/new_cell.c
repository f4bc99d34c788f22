/* SPDX-License-Identifier: Apache-2.0
 *
 * new_cell.c -- turns the state of a lost cell, or of a backup, into that of a new cell.
 *
 * The old cell may have executed more commands after this state. Its clients then have results
 * that are missing here, and nothing in the new cell may be mistaken for one of them:
 *
 *     revisions, tokens, instances,   continue above all that the old cell can have used
 *     zxids
 *     generations of nodes            are raised to the new revision: a client may have read
 *                                     other content under the same generation
 *     entries of the old log          are not in force
 *     sessions                        have all ended
 *     locks                           are granted to no client until the longest lease has run
 *                                     out: a holder in the old cell may still rely on its lock
 *     files that expire               live for their whole time again: the old cell may have
 *                                     written them later
 *     transactions between cells      lose their reservations
 *     names of a group                are not served until a new map names this cell
 *
 * One counter closes all locks. A lock-delay on each would not do, because the old cell may
 * have had locks that are missing in this state.
 */
#include "lease/state/history.h"
#include "lease/state/lock.h"
#include "lease/machine/machine.h"
#include "lease/twophase/internal.h"
#include "lease/znode/znode.h"
#include "lease/state/timer.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* Ends each session as if its client had closed it. This also deletes its ephemeral nodes. No
 * lock is granted to a waiter, because all locks are closed. */
static void end_sessions(struct lease_state *l)
{
    const struct lease_at at = {.slot = l->slot};
    uint64_t id;
    while ((id = lease_session_next(l, 0)) != 0) {
        machine_end_session(l, &at, session_find(l, id), SESSION_CLOSED);
        l->settled_count = 0;
        l->timers_count = 0;
        history_clear(l); /* Now, because the events of all sessions may exceed the limit. */
    }
    struct record *record;
    while ((record = record_from(l, (struct record_key){.kind = RECORD_CLAIM})) != NULL) {
        struct claim *claim = claim_of(record);
        struct node *node = claim->node;
        assert(claim->state == CLAIM_DELAYED);
        lock_remove_claim(l, &at, /* session= */ NULL, claim);
        lock_serve_queue(l, &at, node);
        history_clear(l);
    }
}

static void raise_generations(struct lease_state *l)
{
    const uint64_t least = l->counters.revision;
    struct record *record = record_from(l, (struct record_key){.kind = RECORD_NODE});
    for (; record != NULL; record = record_next(record)) {
        struct node *node = node_of(record);
        if (node_has_content(node)) {
            node->content_generation = max_of(node->content_generation, least);
        }
        node->lock_generation = max_of(node->lock_generation, least);
        node->acl_generation = max_of(node->acl_generation, least);
        record_changed(l, record);
    }
}

void lease_convert_to_new_cell(struct lease_state *l, uint64_t floor, uint64_t epoch,
                               uint32_t closed_ms)
{
    assert(floor < LEASE_NUMBER_MAX);
    assert(epoch + 1 < LEASE_NUMBER_MAX);
    assert(closed_ms >= 1 && closed_ms <= LEASE_DELAY_MS_MAX);
    struct counters *counters = &l->counters;
    counters->revision = max_of(counters->revision, floor);
    counters->instances = max_of(counters->instances, floor);
    counters->epoch = max_of(counters->epoch, epoch + 1);
    counters->stretch_ms = 0;
    counters->closed_ms = closed_ms;

    if (l->group != NULL) {
        group_restored(l);
    }
    history_clear(l);
    l->revision_raised = true; /* So the commands below don't raise it again. */
    l->version = LEASE_VERSION_MIN; /* So they leave no work for later entries. */
    l->history_room = lease_history_bytes_max(l);
    l->delays_count = 0;
    /* Before the sessions end, because an expired file is deleted with its last claim. */
    timers_renew(l);
    twophase_restored(l);
    znode_raise_zxid(l, floor);
    end_sessions(l);
    raise_generations(l);
    record_changed(l, &counters->record);
    record_unstore_all(l);
    assert(l->counts.sessions == 0 && l->counts.opens == 0);
    assert(l->counts.held + l->counts.delayed + l->counts.waiting == 0);
}

uint32_t lease_closed_ms(const struct lease_state *l)
{
    return l->counters.closed_ms;
}
