/* SPDX-License-Identifier: Apache-2.0
 *
 * Loses a minority of the founders for good while the cell is being founded.
 *
 * The founding needs all founders until one of them has stored a promise.  A loss before that
 * ends the founding, which would test nothing.  So the loss waits until one of the remaining
 * founders has a promise on its disk.  Then these must found the cell, even after a restart.
 */
#include "tests/sim/faults/nemesis_internal.h"

enum {
    LOSS_PERCENT = 25, /* Of the seeds in which a minority stays hurt. */
    POLL_US = 500,
    RESTART_PERCENT = 80,
};

bool nemesis_others_suffice(const struct world *w, uint32_t lost)
{
    bool promised = false;
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        promised |= (lost >> i & 1) == 0 && w->replicas[i]->disk.hard.promised.round != 0;
    }
    return promised;
}

static void lose(struct world *w, uint32_t lost)
{
    w->hurt = lost;
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        struct replica *r = w->replicas[i];
        const bool gone = (lost >> i & 1) != 0;
        r->finished |= gone;
        if (replica_is_up(r) && (gone || chance_percent(&w->chance, RESTART_PERCENT))) {
            replica_crash(w, r, chance_percent(&w->chance, 30));
            replica_boot_later(w, r, between_ms(w, 0, 1000)); /* Unless it is finished. */
        }
    }
}

/* `a`: the set of replicas to lose; `b`: lose them now, don't wait any longer. */
static void on_poll(struct world *w, const struct event *event)
{
    const uint32_t lost = (uint32_t)event->a;
    if (w->healed || nemesis_disk_damaged(w) != 0) {
        return;
    }
    if (event->b != 0) {
        if (w->tracing) {
            world_trace(w, WORLD_ITSELF, "nemesis", "a minority is lost during the founding");
        }
        lose(w, lost);
        return;
    }
    const bool suffice = nemesis_others_suffice(w, lost);
    world_at(w, w->now_us + (suffice ? rng_below(&w->chance, 150 * MS) : POLL_US),
             (struct event){.run = on_poll, .a = lost, .b = suffice});
}

/* Uses its own random generator, so that the seeds' other draws don't depend on it. */
void nemesis_loss_start(struct world *w)
{
    struct rng rng = {.state = ~w->seed};
    if (!w->plan.spoiled || !chance_percent(&rng, LOSS_PERCENT)) {
        return;
    }
    uint32_t lost = 0;
    for (uint32_t i = plan_majority(&w->plan); i < w->plan.replicas; i++) {
        lost |= UINT32_C(1) << rng_below(&rng, w->plan.replicas);
    }
    world_at(w, 0, (struct event){.run = on_poll, .a = lost});
}
