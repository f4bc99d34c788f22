/* SPDX-License-Identifier: Apache-2.0
 *
 * The faults of a group, besides those that each cell's own nemesis injects.  A migration takes
 * only milliseconds.  Many faults are therefore aimed: they come right after a cell has executed a
 * mover's order, or has sent or applied a step of two-phase commit.
 */
#include "tests/sim/cell/net.h"
#include "tests/sim/clients/operator.h"
#include "tests/sim/faults/nemesis_internal.h"
#include "tests/sim/group/group.h"
#include "tests/sim/group/users.h"

enum {
    FAULT_US_MAX = 8000000,
    BACKUP_PERCENT = 3,
    INTERFERE_PERCENT = 10,
    ENDING_PERCENT = 15,
    /* The percentage of COMMIT messages that are lost together with a cell. */
    LOST_COMMIT_PERCENT = 1,
    /* How long a stalled message or a failed connection attempt may last after a fault. */
    LINGERS_US = 1000000,
};

/* Returns a random duration of a fault.  Short faults are as frequent as long ones. */
static uint64_t any_duration_us(struct group *g)
{
    return draw_below(g, FAULT_US_MAX >> draw_below(g, 5));
}

/* Returns a random duration for a fault of a cell or link, and records when its effects end. */
static uint64_t begin_fault_us(struct group *g)
{
    const uint64_t for_us = any_duration_us(g),
                   until_us = g->world.now_us + for_us + LINGERS_US;
    g->faults_until_us = until_us > g->faults_until_us ? until_us : g->faults_until_us;
    return for_us;
}

static void strike_link(const struct cell *c, const struct cell *peer)
{
    struct group *g = c->group;
    const enum relay_trouble trouble =
        draw_percent(g, 40) ? RELAY_CUT : (enum relay_trouble)draw_below(g, RELAY_TROUBLES);
    const uint64_t directions = draw_between(g, 1, 3), for_us = begin_fault_us(g);
    if ((directions & 1) != 0) {
        relays_trouble(c, peer, trouble, for_us);
    }
    if ((directions & 2) != 0) {
        relays_trouble(peer, c, trouble, for_us);
    }
}

static void strike_cell(struct cell *c, struct replica *r)
{
    struct group *g = c->group;
    struct world *w = &c->world;
    const uint64_t for_us = begin_fault_us(g);
    const uint64_t kind = draw_below(g, 10);
    if (kind < 4 && replica_is_up(r)) {
        replica_crash(w, r, /* dark= */ draw_percent(g, 30));
        replica_boot_later(w, r, for_us);
    } else if (kind < 7) {
        replica_pause(w, r, for_us);
    } else if (kind < 9) {
        world_trace(w, r->index + 1, "cut off", "for %" PRIu64 " ms", for_us / WORLD_MS);
        nemesis_cut_off(w, r->index, for_us);
    } else {
        cell_crash_all(c);
        for (uint32_t i = 0; i < w->plan.replicas; i++) {
            replica_boot_later(w, w->replicas[i], for_us);
        }
    }
}

static void strike_user(struct group *g, uint32_t user, const struct cell *c)
{
    const uint64_t kind = draw_below(g, 10);
    if (kind < 1) {
        user_close(g, user);
    } else if (kind < 2) {
        user_kill(g, user);
    } else if (kind < 5) {
        user_stop(g, user, any_duration_us(g));
    } else {
        user_cut(g, user, c->index, any_duration_us(g));
    }
}

/* Event: injects a random fault that concerns cell `a`. */
static void on_strike(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    struct cell *c = &g->cells[event->a];
    const uint64_t kind = draw_below(g, 23);
    if (w->healed) {
        return;
    }
    if (kind < 3 && g->plan.mover_faults) {
        movers_kill_one(g);
    } else if (kind < 6 && g->plan.mover_faults) {
        movers_stop_one(g, any_duration_us(g));
    } else if (kind >= 6 && kind < 13 && g->plan.user_faults) {
        strike_user(g, (uint32_t)draw_below(g, g->plan.users), c);
    } else if (kind >= 13 && kind < 18 && g->plan.cell_faults) {
        strike_cell(c, nemesis_victim(&c->world));
    } else if (kind >= 18 && kind < 20) {
        restore_lose(c);
    } else if (kind >= 20 && g->plan.link_faults) {
        strike_link(c, &g->cells[draw_below(g, g->plan.cells)]);
    }
}

static void on_time(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    if (!w->healed) {
        on_strike(w, &(struct event){.a = draw_below(g, g->plan.cells)});
        group_after(g, draw_below(g, 2 * (uint64_t)g->plan.fault_every_us), *event);
    }
}

void faults_aim(struct cell *c, const struct group_order *order)
{
    struct group *g = c->group;
    c->backup_due |= draw_percent(g, BACKUP_PERCENT);
    if (order->step == GROUP_FREEZE && draw_percent(g, g->plan.burst_percent)) {
        users_burst(g, order->name);
    }
    if (order->step == GROUP_SEAL && draw_percent(g, g->plan.burst_percent / 2)) {
        users_burst(
            g, bytes_of_string(g->ledger->tops[draw_between(g, TOP_SMALL, TOP_FILE)].name));
    }
    if (order->step == GROUP_FREEZE && draw_percent(g, 2 * g->plan.aimed_percent)) {
        movers_start_rival(g);
    }
    if (g->plan.ends_sessions && (order->step == GROUP_FREEZE || order->step == GROUP_FULL) &&
        draw_percent(g, ENDING_PERCENT)) {
        ending_strike(&c->world);
    }
    /* A fault is hardest to recover from right after these orders. */
    const bool critical = order->step == GROUP_FULL || order->step == GROUP_GIVE;
    if (draw_percent(g, g->plan.aimed_percent * (critical ? 3 : 1))) {
        const uint64_t victim = draw_percent(g, 50) ? c->index : draw_below(g, g->plan.cells);
        group_after(g, draw_below(g, 3 * (uint64_t)g->plan.delay_us_max),
                    (struct event){.run = on_strike, .a = victim});
    }
}

/* Event: injects a random fault into a cross-cell transaction.  `a` and `b` are two of its
 * cells. */
static void on_twophase_strike(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    struct cell *c = &g->cells[draw_percent(g, 50) ? event->a : event->b];
    struct replica *master = replica_master(&c->world);
    const uint64_t kind = draw_below(g, 20);
    if (w->healed) {
        return;
    }
    if (kind < 2 && g->plan.user_faults) {
        user_kill(g, users_in_txn(g));
    } else if (kind < 4 && g->plan.user_faults) {
        user_close(g, draw_percent(g, 50) ? users_in_txn(g)
                                          : (uint32_t)draw_below(g, g->plan.users));
    } else if (kind < 6 && g->plan.user_faults) {
        strike_user(g, users_in_txn(g), c);
    } else if (kind >= 6 && kind < 15 && g->plan.cell_faults && master != NULL) {
        strike_cell(c, master);
    } else if (kind >= 15 && kind < 17) {
        restore_lose(c);
    } else if (kind >= 17) {
        movers_start_rival(g);
    }
}

/* Event: cell `a` is lost. */
static void on_loss(struct world *w, const struct event *event)
{
    restore_lose(&group_of(w)->cells[event->a]);
}

void faults_aim_at_twophase(struct cell *c, struct cell *peer, enum twophase_step step,
                            bool is_applied)
{
    struct group *g = c->group;
    if (g->plan.measuring) {
        return;
    }
    if (is_applied && step != TWOPHASE_FORGET && draw_percent(g, INTERFERE_PERCENT)) {
        users_interfere(g);
    }
    c->backup_due |= is_applied && g->plan.losses > 0 && draw_percent(g, BACKUP_PERCENT);
    if (step == TWOPHASE_COMMIT && !is_applied && g->losses < g->plan.losses &&
        !g->world.healed && draw_percent(g, LOST_COMMIT_PERCENT)) {
        relays_trouble(c, peer, RELAY_CUT, begin_fault_us(g));
        group_after(
            g, 0,
            (struct event){.run = on_loss, .a = draw_percent(g, 70) ? c->index : peer->index});
    }
    /* Steps are repeated often while a fault lasts, so each is then less likely to trigger
     * another. */
    const uint32_t percent =
        g->plan.aimed_step_percent / (g->faults_until_us > g->world.now_us ? 4 : 1);
    if (g->world.healed || (g->plan.aimed_steps >> step & 1) == 0 ||
        !draw_percent(g, percent)) {
        return;
    }
    peer = peer != NULL && peer != c ? peer : &g->cells[draw_below(g, g->plan.cells)];
    if (g->plan.link_faults && draw_percent(g, 40)) {
        strike_link(c, peer); /* Immediately, so that the fault hits this very message. */
    }
    group_after(g, draw_percent(g, 50) ? 0 : draw_below(g, 2 * (uint64_t)g->plan.delay_us_max),
                (struct event){.run = on_twophase_strike, .a = c->index, .b = peer->index});
}

bool faults_active(struct group *g)
{
    const struct group_map *map = cells_map(g);
    bool found = g->faults_until_us > g->world.now_us;
    for (struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        if (c->fate == CELL_ALIVE) {
            found |= (c->world.plan.faults != 0 && !g->world.healed) ||
                     replica_master(&c->world) == NULL || c->report.membership == GROUP_RESTORED;
        }
        /* A cell that still has an older map waits for one that was lost. */
        found |= g->losses > 0 && map != NULL &&
                 group_cell_by_name(map, bytes_of_string(c->name)) != NULL &&
                 (c->fate != CELL_ALIVE || c->report.epoch != map->epoch);
    }
    return found;
}

void faults_start(struct group *g)
{
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        nemesis_start(&g->cells[i].world);
        if (g->plan.ends_sessions) {
            ending_start(&g->cells[i].world);
        }
    }
    if (g->plan.fault_every_us > 0) {
        group_after(g, g->plan.fault_every_us, (struct event){.run = on_time});
    }
}

void faults_end(struct group *g)
{
    world_trace(&g->world, WORLD_ITSELF, "nemesis", "faults end");
    g->world.healed = true;
    g->faults_until_us = g->world.now_us + LINGERS_US;
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        struct world *w = &g->cells[i].world;
        w->healed = true;
        net_heal(w);
        for (uint32_t j = 0; j < w->plan.replicas; j++) {
            struct replica *r = w->replicas[j];
            r->crash_after_sends = 0;
            disk_end_stall(w, &r->disk);
            replica_resume(w, r);
            replica_boot_later(w, r, 0);
        }
    }
}
