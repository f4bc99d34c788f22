/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares what each cell would serve with the newest map that the group has opened.  These runs
 * have no clients, so a cell is assumed to grant the longest lease whenever its gate is open.
 */
#include "paxos/base/min_max.h"
#include "tests/sim/group/disasters.h"

enum {
    WATCH_US = 20000,
    /* Two movers may each see room for one more gap under the line. */
    OVER_LINE_MAX = 2 * GROUP_REVISION_GAP,
};

bool disasters_is_member(const struct cell *c)
{
    const struct disasters *d = c->group->disasters;
    for (uint32_t i = 0; i < d->ids_count; i++) {
        if (d->ids[i] == c->id) {
            return true;
        }
    }
    return false;
}

bool disasters_serves(struct cell *c)
{
    for (uint32_t i = 0; i < c->world.plan.replicas; i++) {
        const struct replica *r = c->world.replicas[i];
        if (r->state == REPLICA_UP && r->status.serving &&
            service_gate(r->service, replica_now_ms(&c->world, r)) == SERVICE_SERVING) {
            return true;
        }
    }
    return false;
}

static bool is_of_group(const struct cell *c)
{
    const enum machine_role role = machine_of(c)->role;
    return (role == MACHINE_CURRENT || role == MACHINE_DECLARED) &&
           c->report.membership == GROUP_MEMBER;
}

static void check_cell(struct cell *c)
{
    struct disasters *d = c->group->disasters;
    const bool has_names = c->report.seal == 0 || c->report.names_count > 0;
    if (!is_of_group(c) || !has_names || !disasters_serves(c)) {
        return;
    }
    if (!disasters_is_member(c)) {
        world_fail(&c->world, "owner", "%s serves, but the map of epoch %" PRIu64 " omits it",
                   c->name, d->epoch);
    }
    if (c->report.highest > group_line(c->world.now_us / WORLD_MS) + OVER_LINE_MAX) {
        world_fail(&c->world, "token", "the counters of %s are over the line", c->name);
    }
    machine_of(c)->served_us = c->world.now_us;
    d->highest_used = max_of(d->highest_used, c->report.highest);
}

static void on_watch(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    for (struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        check_cell(c);
    }
    group_after(g, WATCH_US, *event);
}

void disasters_watch(struct group *g)
{
    group_after(g, WATCH_US, (struct event){.run = on_watch});
}

static void check_leases_expired(struct group *g)
{
    for (struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        const struct machine *m = machine_of(c);
        if (m->role == MACHINE_DECLARED && !disasters_is_member(c) && m->served_us != 0 &&
            c->report.membership == GROUP_MEMBER && !lease_group_is_leaving(c->state) &&
            g->world.now_us - m->served_us < SESSION_MS_MAX * WORLD_MS) {
            world_fail(&c->world, "owner", "%s is given up while its leases may be valid", c->name);
        }
    }
}

/* `c` is the first cell to open its map. */
static void follow_map(struct cell *c)
{
    struct disasters *d = c->group->disasters;
    const struct group_map *map = lease_group_map(c->state);
    if (c->report.highest <= d->highest_used) {
        world_fail(&c->world, "token", "%s opens a map with counters that were in use", c->name);
    }
    d->epoch = map->epoch;
    d->ids_count = map->cells_count;
    for (uint32_t i = 0; i < map->cells_count; i++) {
        d->ids[i] = map->cells[i].id;
    }
    check_leases_expired(c->group);
}

void disasters_applied(struct cell *c, const struct group_report *before)
{
    const struct disasters *d = c->group->disasters;
    const enum machine_role role = machine_of(c)->role;
    if (lease_group_is_given_up(c->state)) {
        if (role != MACHINE_DECLARED) {
            world_fail(&c->world, "given-up", "%s retires, but nobody has given it up", c->name);
        }
        return;
    }
    if (!is_of_group(c) || before->seal == 0 || c->report.seal != 0) {
        return;
    }
    if (c->report.epoch > d->epoch) {
        follow_map(c);
    } else if (role == MACHINE_CURRENT && !disasters_is_member(c)) {
        world_fail(&c->world, "epoch", "%s opens epoch %" PRIu64 " after epoch %" PRIu64, c->name,
                   c->report.epoch, d->epoch);
    }
}
