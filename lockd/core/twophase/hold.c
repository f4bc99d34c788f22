/* SPDX-License-Identifier: Apache-2.0
 *
 * hold.c -- see hold.h.
 *
 * A hold stops only the first step of a transaction or migration, so that those under way finish.
 * It doesn't stop SEAL, because other cells may be sealed already and would have to stay so.
 */
#include "lockd/core/twophase/hold.h"

#include "lease/group/backup.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/group/group.h"
#include "lockd/core/replica/tables.h"
#include "lockd/core/twophase/internal.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

static void set_hold(struct service *s, const struct group_order *query)
{
    const uint64_t duration_ms = min_of(query->hold.duration_ms, (uint64_t)GROUP_HOLD_MS_MAX);
    s->twophase->migrations_held_until_ms = s->now_ms + duration_ms;
    if (query->hold.transactions || duration_ms == 0) {
        s->twophase->held_until_ms = s->now_ms + duration_ms;
    }
}

void hold_answer(struct service *s, const struct group_order *query, struct writer *w)
{
    struct group_activity activity = lease_group_activity(s->state);
    activity.tables_slot = tables_slot(s);
    if (query->cell == s->cell_id) {
        set_hold(s, query);
    }
    /* Clients wait until the last COMMIT is applied, and then until it is in the tables. */
    if (hold_pauses_transactions(s) && activity.reservations > 0) {
        commands_end_delay(s);
    } else if (hold_pauses_transactions(s)) {
        tables_hurry(s);
    }
    uint8_t room[LEASE_GROUP_REPORT_MAX], data[GROUP_ACTIVITY_SIZE];
    struct writer head = writer_over(room, sizeof room), tail = writer_over(data, sizeof data);
    const bool is_here = query->cell == 0 || query->cell == s->cell_id;
    lease_group_report(s->state, s->cell_id, is_here ? GROUP_DONE : GROUP_OTHER_CELL, &head);
    struct group_report report = {.cell = 0};
    const bool decoded = group_report_decode(bytes_of(room, head.size), &report);
    assert(decoded);
    group_activity_encode(&activity, &tail);
    report.data = bytes_of(data, tail.size);
    group_report_encode(&report, w);
}

bool hold_pauses_transactions(const struct service *s)
{
    return s->now_ms < s->twophase->held_until_ms;
}

bool hold_pauses_order(struct service *s, const struct wire_request *request,
                       enum group_step step)
{
    /* A FREEZE in a frozen cell starts nothing, and may be the mover's retry. */
    if (s->now_ms >= s->twophase->migrations_held_until_ms ||
        (step != GROUP_ANNOUNCE && step != GROUP_FREEZE) ||
        lease_group_pending(s->state).frozen != 0) {
        return false;
    }
    struct service_reply *reply = reply_to(s, request, SERVICE_REFUSED);
    reply->rc = LEASE_PAUSED;
    reply->detail = "a backup of the group is starting; try again in a moment";
    group_direct_pause(s, LEASE_PAUSE_OUTRANKED, reply);
    return true;
}
