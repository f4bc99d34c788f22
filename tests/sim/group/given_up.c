/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets masters read the other cells' maps, and brings back cells that were removed as lost.
 *
 * No living cell may ever take itself for given up, however late a map arrives.  A cell that comes
 * back can reach the others, so it must serve no name, not even for a moment.  Clients reach it
 * too, and the ledger checks their answers as usual.
 */
#include "tests/sim/group/group.h"

enum { LATE_PERCENT = 10, LATE_US_MAX = 12000000 };

/* A map on its way to the master that has asked for it. */
struct answer {
    uint32_t replica; /* The index of the master. */
    uint64_t run_id;  /* Identifies its process. */
    uint64_t cell;    /* The id under which it knows the other cell. */
    size_t size;
    uint8_t map[];
};

static void on_answer(struct world *w, const struct event *event)
{
    struct answer *a = event->data;
    struct replica *r = w->replicas[a->replica];
    if (r->run_id == a->run_id && replica_postpone(w, r, event)) {
        return;
    }
    if (r->run_id == a->run_id) {
        replica_map_read(w, r, a->cell, bytes_of(a->map, a->size));
    }
    free(a);
}

static void read_map(struct cell *c, const struct replica *r, const struct group_cell *named)
{
    struct group *g = c->group;
    struct cell *other = cell_at(g, named->endpoints, /* ret_replica= */ NULL);
    const struct replica *master = replica_master(&other->world);
    struct lease_stat stat;
    struct bytes map;
    if (other == c || other->id != named->id || master == NULL || relays_lose(c, other) ||
        relays_lose(other, c) ||
        lease_get(service_state(master->service), bytes_of_string(GROUP_FILE), &stat, &map) !=
            LEASE_OK) {
        return;
    }
    struct answer *a = sim_allocate(sizeof *a + map.size);
    *a = (struct answer){.replica = r->index,
                         .run_id = r->run_id,
                         .cell = named->id,
                         .size = map.size};
    memcpy(a->map, map.data, map.size);
    const bool is_late = g->plan.link_faults && !g->settled && draw_percent(g, LATE_PERCENT);
    const uint64_t delay_us = 2 * draw_between(g, g->plan.delay_us_min, g->plan.delay_us_max) +
                              (is_late ? draw_below(g, LATE_US_MAX) : 0);
    world_at(&c->world, g->world.now_us + delay_us, (struct event){.run = on_answer, .data = a});
}

void given_up_read_maps(struct world *w, struct replica *r)
{
    const struct group_map *map = lease_group_map(service_state(r->service));
    for (uint32_t i = 0; i < map->cells_count; i++) {
        read_map((struct cell *)w, r, &map->cells[i]);
    }
}

void given_up_applied(struct cell *c, const struct lease_command *command,
                      const struct lease_result *result)
{
    if (c->fate == CELL_ALIVE && lease_group_is_given_up(c->state)) {
        world_fail(&c->world, "given-up", "%s is alive, but takes itself for given up", c->name);
    }
    /* Commands from before the loss may still be chosen, ahead of the new master's first entry. */
    if (c->fate == CELL_GIVEN_UP && lease_position(c->state).epoch > c->lost_epoch &&
        result->rc == LEASE_OK && group_is_sharded(group_top(command->path))) {
        world_fail(&c->world, "given-up", "%s was given up, but executes a command", c->name);
    }
}

/* Otherwise the cell can't learn that it was given up.  It then waits forever, or, if no cell has
 * ever confirmed it, must never start again. */
static bool knows_living_member(const struct cell *c)
{
    const struct group *g = c->group;
    const struct group_map *map = lease_group_map(c->state);
    bool found = false;
    for (const struct cell *other = g->cells; other < g->cells + g->plan.cells; other++) {
        found |= other->fate == CELL_ALIVE && group_cell_by_id(map, other->id) != NULL;
    }
    return found;
}

void given_up_return(struct group *g)
{
    for (struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        const bool returns = c->fate == CELL_GIVEN_UP &&
                             (lease_group_requires_standing(c->state) || knows_living_member(c));
        for (uint32_t i = 0; returns && i < c->world.plan.replicas; i++) {
            c->world.replicas[i]->finished = false;
            replica_boot_later(&c->world, c->world.replicas[i], 0);
        }
    }
}

const char *given_up_unaware(struct group *g)
{
    for (const struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        const bool is_empty_and_sealed = c->report.seal != 0 && c->report.names_count == 0;
        if (c->fate != CELL_GIVEN_UP || is_empty_and_sealed ||
            c->report.membership == GROUP_FORMER || !knows_living_member(c)) {
            continue;
        }
        if (!lease_group_is_given_up(c->state)) {
            return "a cell that came back hasn't noticed that it was given up";
        }
        if (lease_counts(c->state).held > 0) {
            return "a cell that was given up still has a holder";
        }
        lease_check(c->state);
        sometimes(given_up_cell_returns);
    }
    return NULL;
}
