/* SPDX-License-Identifier: Apache-2.0
 *
 * finish.c -- runs a mover with the goal MOVER_FINISH when work has been abandoned, or when the
 * cell's endpoints in the map are outdated.
 *
 * That mover can't help a cell that the group has left behind, because the members no longer know
 * the cell.  This happens to a leaving cell if its mover dies before the last OPEN, and to a cell
 * whose joining was withdrawn while it was down.  Such a cell ends the change by itself.
 */
#include "lockd/steward/internal.h"

#include "lockd/mover/mover.h"

#include <stdio.h>

enum { ORDER_TIMEOUT_MS = 2 * STEWARD_ANSWER_MS }; /* Outlasts a fail-over of the receiver. */

/* ---------------------------------------------------------------- the mover */

/* A new member leaves the change to the old ones, because it can't tell whether its maps list all
 * of them.  A cell without standing may have been given up, and might give up the others. */
static bool may_run_mover(const struct steward *s)
{
    const struct group_report *report = &s->report;
    return (report->membership == GROUP_MEMBER && service_has_standing(s->service, s->now_ms)) ||
           (report->membership == GROUP_ALONE && report->seal != 0 && s->next_map.cells_count == 1);
}

static struct bytes new_endpoints(struct steward *s)
{
    const struct group_map *map = lease_group_map(service_state(s->service));
    const struct group_cell *own = map == NULL ? NULL : group_cell_by_id(map, s->cell);
    return own == NULL ? bytes_of(NULL, 0)
                       : endpoints_update(&s->endpoints, own->endpoints, s->goal_endpoints);
}

void finish_tick(struct steward *s)
{
    struct term *t = &s->term;
    if (t->mover != NULL && !service_has_standing(s->service, s->now_ms)) {
        mover_destroy(t->mover);
        t->mover = NULL;
        t->mover_call.number = 0;
    }
    if (t->mover != NULL || s->now_ms < t->mover_at_ms || !may_run_mover(s)) {
        return;
    }
    const uint64_t change = stalls_abandoned_change(s);
    const struct mover_goal goal = {
        .kind = MOVER_FINISH,
        .id = s->cell,
        .endpoints = new_endpoints(s),
        .finish.change = change,
        .finish.gives_up = change == s->report.sealed_epoch &&
                           lease_group_seal_gives_up(service_state(s->service)),
        .finish.epoch = s->report.epoch,
        .wall_ms = s->wall_ms,
        .timeout_ms = ORDER_TIMEOUT_MS,
    };
    if (change != 0 || goal.endpoints.size > 0 || stalls_has_abandoned_migration(s)) {
        t->mover = mover_create(&goal);
    }
}

static void on_report(struct steward *s, struct call *call, struct bytes content)
{
    (void)call;
    struct group_report report;
    mover_receive(s->term.mover, s->now_ms, group_report_decode(content, &report) ? &report : NULL);
}

/* The pause is random, so that the masters of several cells don't keep starting together. */
static void end_mover(struct steward *s, const struct mover_action *action)
{
    struct term *t = &s->term;
    const char *failure = action->outcome == MOVER_DONE ? "" : action->text;
    if (failure[0] != '\0' && strncmp(failure, t->failure, sizeof t->failure - 1) != 0) {
        s->host.note(s->host.context, /* failed= */ true, failure);
    }
    snprintf(t->failure, sizeof t->failure, "%s", failure);
    mover_destroy(t->mover);
    t->mover = NULL;
    t->mover_at_ms = s->now_ms + rng_below(&s->rng, STEWARD_PATIENCE_MS);
}

void finish_run(struct steward *s)
{
    struct term *t = &s->term;
    while (s->now_ms >= finish_wake_ms(s)) {
        const struct mover_action *action = mover_next(t->mover, s->now_ms, rng_next(&s->rng));
        if (action->kind == MOVER_SEND) {
            /* The mover begins at a cell whose id it doesn't know, which is this one. */
            const struct group_cell to = {.id = action->id != 0 ? action->id : s->cell,
                                          .name = action->cell,
                                          .endpoints = action->endpoints};
            steward_call(s, &t->mover_call, &to, &action->order, on_report);
        } else if (action->kind == MOVER_WAIT) {
            t->mover_at_ms = action->until_ms;
        } else if (action->kind == MOVER_NOTE) {
            s->host.note(s->host.context, /* failed= */ false, action->text);
        } else {
            assert(action->kind == MOVER_END);
            end_mover(s, action);
        }
    }
}

uint64_t finish_wake_ms(const struct steward *s)
{
    const struct term *t = &s->term;
    return t->mover != NULL && t->mover_call.number == 0 ? t->mover_at_ms : UINT64_MAX;
}

/* -------------------------------------------------- a cell that is left behind */

bool finish_may_be_left_behind(const struct steward *s)
{
    const struct group_report *report = &s->report;
    return report->seal != 0 &&
           (report->membership == GROUP_MEMBER ? report->names_count == 0
                                               : report->membership != GROUP_RESTORED);
}

/* Only a map that is in force in another cell counts, because the remaining members must raise
 * their revisions before a leaving one opens.  If that map isn't the one of the seal, the cell is
 * sealed with it first, and opens after the next poll. */
static bool leaving_order(struct steward *s, struct bytes text, struct group_order *ret_order)
{
    const struct group_report *report = &s->report;
    struct group_map map;
    if (!finish_may_be_left_behind(s) || !group_map_parse(text, &map) ||
        !bytes_equal(map.name, s->next_map.name) || group_cell_by_id(&map, s->cell) != NULL) {
        return false;
    }
    if (bytes_equal(text, report->map)) {
        *ret_order = (struct group_order){.step = GROUP_OPEN, .open.seal = report->seal};
        return true;
    }
    if (map.epoch <= report->sealed_epoch &&
        !lease_group_seal_is_futile(service_state(s->service), &map)) {
        return false;
    }
    s->term.own_seal_epoch = map.epoch;
    *ret_order = (struct group_order){
        .step = GROUP_SEAL,
        .seal.map = text,
        .seal.known_epoch = map.epoch,
        .seal.nonce = group_nonce(rng_next(&s->rng), /* gives_up= */ false),
    };
    return true;
}

void finish_take_map(struct steward *s, struct bytes text)
{
    struct group_order order;
    if (leaving_order(s, text, &order)) {
        struct call unawaited;
        order.cell = s->cell;
        steward_call(s, &unawaited, &(struct group_cell){.id = s->cell}, &order, /* ended= */ NULL);
    }
}
