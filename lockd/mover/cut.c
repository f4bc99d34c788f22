/* SPDX-License-Identifier: Apache-2.0
 *
 * cut.c -- see cut.h.
 *
 * Each phase consists of rounds, in which the cells are asked one after the other.  A round
 * remembers its most serious obstacle, and its end decides what follows.
 */
#include "lockd/mover/cut.h"

#include "paxos/base/min_max.h"

enum {
    /* The limit for the first attempt's hold.  It doubles whenever it was too short. */
    FIRST_HOLD_MS = 1000,
    /* After this many rounds, a reservation is stuck, and a longer hold wouldn't help. */
    STUCK_ROUNDS = 20,
    ANSWER_MS = 2000,   /* How long to wait for an answer while transactions aren't held. */
    DRAIN_POLL_MS = 2,  /* The pause between two rounds while transactions are held. */
    SETTLE_POLL_MS = 50,
    /* The pause after a failed hold, in which clients catch up.  It also exceeds the time after
     * which a replica gives up an unread snapshot for a new one (WRITER_SNAPSHOT_BUSY_MS). */
    RETRY_MS = 2200,
};

void cut_begin(struct cut *ret_cut, const struct group_map *map)
{
    *ret_cut = (struct cut){.epoch = map->epoch,
                            .count = map->cells_count,
                            .found.obstacle = CUT_NO_OBSTACLE,
                            .hold_ms = FIRST_HOLD_MS};
    for (uint32_t i = 0; i < map->cells_count; i++) {
        ret_cut->notes[i].id = map->cells[i].id;
    }
}

/* ------------------------------------------------------------------ answers */

static void meet(struct cut *c, enum cut_obstacle obstacle)
{
    if (obstacle < c->found.obstacle) {
        c->found = (struct cut_finding){obstacle, c->next};
    }
    c->next++;
}

static enum cut_obstacle check_report(const struct cut *c, const struct group_report *report)
{
    if (report->cell != c->notes[c->next].id) {
        return CUT_REPLACED;
    }
    if (report->epoch > c->epoch) {
        return CUT_NEWER_MAP;
    }
    if (report->seal != 0 || report->epoch < c->epoch) {
        return CUT_MAP_CHANGE;
    }
    if (report->membership != GROUP_MEMBER) {
        return CUT_REPLACED;
    }
    return report->outgoing.phase != GROUP_IDLE || report->incoming.phase != GROUP_IDLE
               ? CUT_MIGRATION
               : CUT_NO_OBSTACLE;
}

/* A new note is an obstacle too.  It takes a further round to see that no transaction, which
 * another cell began before its hold, has arrived here since. */
static enum cut_obstacle take_note(struct cut_note *note, const struct group_activity *activity)
{
    if (activity->reservations > 0) {
        return CUT_RESERVED;
    }
    if (note->slot == 0 || note->number != activity->number) {
        note->number = activity->number;
        note->slot = activity->slot;
        return CUT_DISTURBED;
    }
    return activity->tables_slot < note->slot ? CUT_SLOW : CUT_NO_OBSTACLE;
}

void cut_answered(struct cut *c, const struct group_report *report)
{
    struct cut_note *note = &c->notes[c->next];
    struct group_activity activity;
    if (report == NULL || !group_activity_decode(report->data, &activity)) {
        meet(c, CUT_SILENT);
        return;
    }
    enum cut_obstacle obstacle = check_report(c, report);
    if (obstacle == CUT_NO_OBSTACLE && c->phase == CUT_DRAIN) {
        obstacle = take_note(note, &activity);
    }
    if (c->phase == CUT_CONFIRM && obstacle == CUT_NO_OBSTACLE && activity.number != note->number) {
        obstacle = CUT_DISTURBED;
    }
    meet(c, obstacle);
}

void cut_pinned(struct cut *c, uint64_t slot)
{
    meet(c, slot < c->notes[c->next].slot ? CUT_NO_SNAPSHOT : CUT_NO_OBSTACLE);
}

/* ------------------------------------------------------------------- rounds */

static bool is_holding(const struct cut *c)
{
    return c->phase != CUT_SETTLE && c->phase != CUT_RELEASE;
}

static void begin_round(struct cut *c)
{
    c->next = 0;
    c->found.obstacle = CUT_NO_OBSTACLE;
}

static void begin_hold(struct cut *c, uint64_t now_ms)
{
    c->phase = CUT_DRAIN;
    c->held_since_ms = now_ms;
    c->rounds = 0;
    for (uint32_t i = 0; i < c->count; i++) {
        c->notes[i].slot = 0;
    }
}

static void end_held_round(struct cut *c, uint64_t now_ms)
{
    const enum cut_obstacle obstacle = c->found.obstacle;
    c->result = c->found;
    if (obstacle == CUT_NO_OBSTACLE) {
        c->phase++;
    } else if (c->phase == CUT_DRAIN && obstacle >= CUT_MIGRATION) {
        c->rounds++;
        c->resume_ms = now_ms + (obstacle == CUT_DISTURBED ? 0 : DRAIN_POLL_MS);
    } else {
        c->phase = CUT_RELEASE;
    }
    begin_round(c);
}

static void time_out(struct cut *c)
{
    if (c->found.obstacle < c->result.obstacle) {
        c->result = c->found;
    }
    if (c->result.obstacle == CUT_NO_OBSTACLE) {
        c->result = (struct cut_finding){CUT_SLOW, c->next > 0 ? c->next - 1 : c->count - 1};
    }
    if (c->result.obstacle == CUT_SLOW || c->rounds < STUCK_ROUNDS) {
        c->hold_ms = min_of(2 * c->hold_ms, (uint64_t)GROUP_HOLD_MS_MAX);
    }
    c->phase = CUT_RELEASE;
    begin_round(c);
}

static struct cut_action end_attempt(struct cut *c, uint64_t now_ms)
{
    if (c->phase == CUT_RELEASE) {
        c->paused_ms = max_of(c->paused_ms, min_of(now_ms - c->held_since_ms, c->hold_ms));
    }
    c->resume_ms = now_ms + (c->phase == CUT_RELEASE ? RETRY_MS : SETTLE_POLL_MS);
    c->phase = CUT_SETTLE;
    begin_round(c);
    return (struct cut_action){
        .kind = c->result.obstacle == CUT_NO_OBSTACLE ? CUT_DONE : CUT_FAILED,
        .cell = c->result.cell,
        .obstacle = c->result.obstacle};
}

struct cut_action cut_next(struct cut *c, uint64_t now_ms)
{
    if (c->next == c->count && is_holding(c)) {
        end_held_round(c, now_ms);
    } else if (c->next == c->count) {
        c->result = c->phase == CUT_SETTLE ? c->found : c->result;
        if (c->phase == CUT_RELEASE || c->result.obstacle != CUT_NO_OBSTACLE) {
            return end_attempt(c, now_ms);
        }
        begin_hold(c, now_ms);
        begin_round(c);
    }
    const uint64_t end_ms = c->held_since_ms + c->hold_ms;
    if (is_holding(c) && now_ms >= end_ms) {
        time_out(c);
    }
    if (now_ms < c->resume_ms) {
        return (struct cut_action){.kind = CUT_WAIT, .until_ms = c->resume_ms};
    }
    const uint64_t duration_ms = is_holding(c)            ? end_ms - now_ms
                                 : c->phase == CUT_SETTLE ? c->hold_ms
                                                          : 0;
    return (struct cut_action){.kind = c->phase == CUT_PINNING ? CUT_PIN : CUT_ASK,
                               .cell = c->next,
                               .query = {.step = GROUP_HOLD,
                                         .cell = c->notes[c->next].id,
                                         .hold.duration_ms = duration_ms,
                                         .hold.transactions = is_holding(c)},
                               .until_ms = is_holding(c) ? end_ms : now_ms + ANSWER_MS};
}
