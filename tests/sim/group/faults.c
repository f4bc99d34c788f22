/* SPDX-License-Identifier: Apache-2.0
 *
 * The faults of a group, besides those that each cell's own nemesis injects.  A move takes only
 * milliseconds, so many faults are aimed: they follow right after a cell has executed an order.
 */
#include "tests/sim/group/group.h"
#include "tests/sim/group/users.h"
#include "tests/sim/nemesis_internal.h"
#include "tests/sim/net.h"

enum { FAULT_US_MAX = 8000000, BACKUP_PERCENT = 3 };

/* Short faults are as frequent as long ones. */
static uint64_t any_duration_us(struct group *g)
{
    return draw_below(g, FAULT_US_MAX >> draw_below(g, 5));
}

static void strike_cell(struct cell *c)
{
    struct group *g = c->group;
    struct world *w = &c->world;
    struct replica *r = nemesis_victim(w);
    const uint64_t for_us = any_duration_us(g);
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

static void strike_user(struct group *g, const struct cell *c)
{
    const uint32_t user = (uint32_t)draw_below(g, g->plan.users);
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

/* `a` is the cell. */
static void on_strike(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    struct cell *c = &g->cells[event->a];
    const uint64_t kind = draw_below(g, 20);
    if (w->healed) {
        return;
    }
    if (kind < 3 && g->plan.mover_faults) {
        movers_kill_one(g);
    } else if (kind < 6 && g->plan.mover_faults) {
        movers_stop_one(g, any_duration_us(g));
    } else if (kind >= 6 && kind < 13 && g->plan.user_faults) {
        strike_user(g, c);
    } else if (kind >= 13 && kind < 18 && g->plan.cell_faults) {
        strike_cell(c);
    } else if (kind >= 18) {
        restore_lose(c);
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
    if (order->step == GROUP_FREEZE && draw_percent(g, g->plan.rush_percent)) {
        users_rush(g, order->name);
    }
    if (order->step == GROUP_SEAL && draw_percent(g, g->plan.rush_percent / 2)) {
        users_rush(g,
                   bytes_of_string(g->ledger->tops[draw_between(g, TOP_SMALL, TOP_FILE)].name));
    }
    if (order->step == GROUP_FREEZE && draw_percent(g, 2 * g->plan.aimed_percent)) {
        movers_intrude(g);
    }
    /* These begin the steps in which a fault is hardest to recover from. */
    const bool critical = order->step == GROUP_FULL || order->step == GROUP_GIVE;
    if (draw_percent(g, g->plan.aimed_percent * (critical ? 3 : 1))) {
        const uint64_t victim = draw_percent(g, 50) ? c->index : draw_below(g, g->plan.cells);
        group_after(g, draw_below(g, 3 * (uint64_t)g->plan.delay_us_max),
                    (struct event){.run = on_strike, .a = victim});
    }
}

void faults_start(struct group *g)
{
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        nemesis_start(&g->cells[i].world);
    }
    if (g->plan.fault_every_us > 0) {
        group_after(g, g->plan.fault_every_us, (struct event){.run = on_time});
    }
}

void faults_end(struct group *g)
{
    world_trace(&g->world, WORLD_ITSELF, "nemesis", "faults end");
    g->world.healed = true;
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
