/* SPDX-License-Identifier: Apache-2.0
 *
 * stalls.c -- detects the work that a mover has abandoned.
 *
 * A migration is abandoned if its state in this cell doesn't change for a while.  A map change is
 * abandoned if a cell stays sealed and no newer change begins.  A master polls the other cells for
 * their seals, because the last sealed cell may be one whose own master can't act: a new member, a
 * restored one, or one of an older build.
 *
 * A slow mover looks the same as a dead one.  Finishing its change makes it start another, so the
 * patience doubles with each change that replaces an unfinished one, until one has enough time.
 */
#include "lockd/steward/internal.h"

#include "paxos/base/min_max.h"

/* -------------------------------------------------------------------- polls */

static void end_poll(struct steward *s, struct poll *poll, uint64_t change)
{
    poll->change = change;
    poll->again_ms = poll->call.refused ? s->now_ms + STEWARD_REFUSED_MS : 0;
}

static void on_report(struct steward *s, struct call *call, struct bytes content)
{
    struct poll *poll = (struct poll *)call;
    struct group_report report;
    const bool is_sealed =
        group_report_decode(content, &report) && report.cell == poll->cell && report.seal != 0;
    end_poll(s, poll, is_sealed ? report.sealed_epoch : 0);
}

static void on_map(struct steward *s, struct call *call, struct bytes content)
{
    end_poll(s, (struct poll *)call, /* change= */ 0);
    finish_take_map(s, content);
}

/* The other cells refuse the queries of a cell that has left their map, but anyone may read the
 * map. */
static void poll_cells(struct steward *s)
{
    static const struct group_order query = {.step = GROUP_MAPS, .maps.next = true};
    /* No mover will end a seal that the cell has set itself, so there is nothing to wait for. */
    const bool is_own_seal = s->report.sealed_epoch == s->term.own_seal_epoch;
    const bool reads_maps =
        finish_may_be_left_behind(s) && (is_own_seal || stalls_abandoned_change(s) != 0);
    const struct group_map *map = reads_maps ? &s->next_map
                                  : s->report.membership == GROUP_MEMBER
                                      ? lease_group_map(service_state(s->service))
                                      : NULL;
    for (uint32_t i = 0; i < GROUP_CELLS_MAX; i++) {
        struct poll *poll = &s->term.polls[i];
        const uint64_t cell = map != NULL && i < map->cells_count ? map->cells[i].id : 0;
        if (poll->cell != cell) {
            *poll = (struct poll){.cell = cell};
        }
        if (cell != 0 && cell != s->cell && poll->call.number == 0 && s->now_ms >= poll->again_ms) {
            steward_call(s, &poll->call, &map->cells[i], reads_maps ? NULL : &query,
                         reads_maps ? on_map : on_report);
        }
    }
}

/* ------------------------------------------------------------------- stalls */

static void observe(struct stall *stall, uint64_t work, uint64_t now_ms)
{
    if (work != stall->work) {
        *stall = (struct stall){.work = work, .since_ms = now_ms};
    }
}

static void observe_change(struct steward *s)
{
    struct term *t = &s->term;
    uint64_t change = s->report.seal != 0 ? s->report.sealed_epoch : 0;
    for (uint32_t i = 0; i < GROUP_CELLS_MAX; i++) {
        change = max_of(change, t->polls[i].change);
    }
    if (t->change.work == 0 || t->map_epoch != s->report.epoch) {
        t->change_patience_ms = STEWARD_PATIENCE_MS;
    } else if (change > t->change.work) {
        t->change_patience_ms = min_of(2 * t->change_patience_ms, STEWARD_PATIENCE_MS_MAX);
    }
    t->map_epoch = s->report.epoch;
    /* A poll that fails doesn't make a change older. */
    observe(&t->change, change == 0 ? 0 : max_of(change, t->change.work), s->now_ms);
}

/* The source's own timeouts cancel a migration that it hasn't committed. */
static void observe_migration(struct steward *s)
{
    const struct group_migration *out = &s->report.outgoing, *in = &s->report.incoming;
    uint64_t work = out->phase == GROUP_COMMITTED ? out->number : 0;
    if (in->phase != GROUP_IDLE) {
        work ^= group_mix(group_mix(in->ticket.number) + in->pieces + in->phase);
    }
    observe(&s->term.migration, work, s->now_ms);
}

void stalls_tick(struct steward *s)
{
    observe_change(s);
    observe_migration(s);
    poll_cells(s);
}

uint64_t stalls_abandoned_change(const struct steward *s)
{
    const struct term *t = &s->term;
    return s->now_ms - t->change.since_ms >= t->change_patience_ms ? t->change.work : 0;
}

bool stalls_has_abandoned_migration(const struct steward *s)
{
    const struct stall *stall = &s->term.migration;
    return stall->work != 0 && s->now_ms - stall->since_ms >= STEWARD_PATIENCE_MS;
}
