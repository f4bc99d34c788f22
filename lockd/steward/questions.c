/* SPDX-License-Identifier: Apache-2.0
 *
 * questions.c -- asks each other cell for its map once a tick, and so learns three things: whether
 * this cell is still a member, whether that cell is sealed, and whether the group has ended a
 * change without this cell.
 *
 * The question is a query that every release with a steward answers, so the asker judges the map.
 * Only a cell's newest map counts.  A sealed cell is therefore asked for its two maps in turn.
 */
#include "lockd/steward/internal.h"

#include "paxos/base/min_max.h"

/* ------------------------------------------------------------------ answers */

enum answer {
    UNCONFIRMED,
    /* The other cell hasn't given this one up, but can't speak for the group.  It lacks standing,
     * has an older map, or is leaving, so that a recovery may not mark it. */
    NO_OBJECTION,
    CONFIRMED,
};

static enum answer judge(const struct steward *s, const struct poll *poll,
                         const struct group_report *report)
{
    struct group_map map;
    if (report->verdict != GROUP_DONE || poll->asks_next != (report->seal != 0)) {
        return UNCONFIRMED;
    }
    if (group_map_parse(report->map, &map) && group_cell_by_id(&map, s->cell) != NULL) {
        return report->membership == GROUP_MEMBER && !report->lacks_standing &&
                       group_cell_by_id(&map, report->cell) != NULL
                   ? CONFIRMED
                   : NO_OBJECTION;
    }
    return report->seal == 0 && report->epoch < s->report.epoch ? NO_OBJECTION : UNCONFIRMED;
}

static void confirm_if_all_agree(struct steward *s)
{
    const struct term *t = &s->term;
    uint64_t asked_ms = s->now_ms;
    for (const struct poll *poll = t->polls; poll < t->polls + t->polls_count; poll++) {
        if (!poll->said_yes) {
            return;
        }
        asked_ms = min_of(asked_ms, poll->yes_asked_ms);
    }
    if (t->polls_are_complete) {
        service_confirmed(s->service, s->now_ms, asked_ms);
    }
}

static void take_answer(struct steward *s, struct poll *poll, const struct group_report *report)
{
    const enum answer answer = judge(s, poll, report);
    if (answer == UNCONFIRMED) {
        return;
    }
    poll->said_yes = true;
    poll->yes_asked_ms = poll->asked_ms;
    service_heard_yes(s->service, s->now_ms);
    if (answer == CONFIRMED) {
        service_confirmed(s->service, s->now_ms, poll->asked_ms);
    } else {
        confirm_if_all_agree(s);
    }
}

/* A living mover should end its change itself.  No mover ends a seal that the cell has set. */
static bool is_left_behind(const struct steward *s)
{
    return finish_may_be_left_behind(s) &&
           (s->report.sealed_epoch == s->term.own_seal_epoch || stalls_abandoned_change(s) != 0);
}

static void on_report(struct steward *s, struct call *call, struct bytes content)
{
    struct poll *poll = (struct poll *)call;
    struct group_report report;
    const bool answered = group_report_decode(content, &report) && report.cell == poll->cell;
    poll->change = answered && report.seal != 0 ? report.sealed_epoch : 0;
    poll->again_ms = call->refused ? s->now_ms + STEWARD_REFUSED_MS : 0;
    if (answered) {
        take_answer(s, poll, &report);
    }
    if (answered && !poll->asks_next && is_left_behind(s)) {
        finish_take_map(s, report.map);
    }
}

/* ---------------------------------------------------------------- questions */

static void ask(struct steward *s, const struct group_cell *cell)
{
    struct poll *poll = &s->term.polls[s->term.polls_count++];
    if (poll->cell != cell->id) {
        *poll = (struct poll){.cell = cell->id};
    }
    if (poll->call.number == 0 && s->now_ms >= poll->again_ms) {
        poll->asked_ms = s->now_ms;
        poll->asks_next = poll->change != 0 && !poll->asks_next;
        const struct group_order question = {
            .step = GROUP_MAPS, .peer = s->cell, .maps.next = poll->asks_next};
        steward_call(s, &poll->call, cell, &question, on_report);
    }
}

/* A cell that only the sealed map lists is asked only if its answer matters.  A cell of release
 * 0.4.0 would refuse the question, because it doesn't know this cell yet. */
void questions_tick(struct steward *s)
{
    struct term *t = &s->term;
    const struct group_map *map =
        s->report.membership == GROUP_MEMBER ? lease_group_map(service_state(s->service)) : NULL;
    const struct group_map *next = s->report.seal != 0 ? &s->next_map : NULL;
    const bool asks_next_cells =
        next != NULL &&
        (is_left_behind(s) || (map != NULL && !service_has_standing(s->service, s->now_ms)));
    t->polls_count = 0;
    t->polls_are_complete = map != NULL && (next == NULL || asks_next_cells);
    for (uint32_t i = 0; map != NULL && i < map->cells_count; i++) {
        /* The sealed map has the newer endpoints. */
        const uint64_t id = map->cells[i].id;
        const struct group_cell *newer = next == NULL ? NULL : group_cell_by_id(next, id);
        if (id != s->cell) {
            ask(s, newer != NULL ? newer : &map->cells[i]);
        }
    }
    for (uint32_t i = 0; asks_next_cells && i < next->cells_count; i++) {
        const uint64_t id = next->cells[i].id;
        if (id != s->cell && (map == NULL || group_cell_by_id(map, id) == NULL)) {
            ask(s, &next->cells[i]);
        }
    }
    memset(&t->polls[t->polls_count], 0, (POLLS_MAX - t->polls_count) * sizeof t->polls[0]);
}
