/* SPDX-License-Identifier: Apache-2.0
 *
 * stalls.c -- detects the work that a mover has abandoned.
 *
 * A migration is abandoned if its state in this cell doesn't change for a while.  A map change is
 * abandoned if a cell stays sealed and no newer change begins.  The other cells' seals count too,
 * because the last sealed cell may be one whose own master can't act: a new member, a restored one,
 * or one of an older build.
 *
 * A slow mover looks the same as a dead one.  Finishing its change makes it start another, so the
 * patience doubles with each change that replaces an unfinished one, until one has enough time.
 */
#include "lockd/steward/internal.h"

#include "paxos/base/min_max.h"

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
    for (uint32_t i = 0; s->report.membership == GROUP_MEMBER && i < t->polls_count; i++) {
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
