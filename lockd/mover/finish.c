/* SPDX-License-Identifier: Apache-2.0
 *
 * finish.c -- the rules of MOVER_FINISH, the goal with which a master runs the mover.
 *
 * No operator stands behind this goal, so it takes no decision that needs one.  It never readmits
 * a cell or gives one up, unless the abandoned change did.  It does withdraw a cell's joining,
 * which loses nothing: a new cell opens last, so it has served no name as long as no member has
 * put a map with that cell in force.
 */
#include "lockd/mover/internal.h"

bool mover_may_finish(const struct mover *m)
{
    const struct group_map *in_force = mover_map_in_force(m), *sealed = mover_map_sealed(m);
    if (in_force != NULL) {
        return group_cell_by_id(in_force, m->goal.id) != NULL;
    }
    return sealed != NULL && sealed->cells_count == 1; /* The creation of a group. */
}

/* Returns the epoch of the latest change that has left a cell sealed, or 0. */
static uint64_t latest_change(const struct mover *m)
{
    uint64_t epoch = 0;
    for (const struct peer *peer = m->peers; peer < m->peers + m->peers_count; peer++) {
        const struct group_report *report = &peer->cell.report;
        if (peer->cell.presence == MOVER_PRESENT && report->seal != 0 &&
            report->sealed_epoch > epoch) {
            epoch = report->sealed_epoch;
        }
    }
    return epoch;
}

/* A map change would cancel the announcements of a living mover. */
static bool is_migrating(const struct mover *m)
{
    for (const struct peer *peer = m->peers; peer < m->peers + m->peers_count; peer++) {
        if (peer->cell.presence == MOVER_PRESENT && peer->cell.report.announced_count > 0) {
            return true;
        }
    }
    return false;
}

static bool publishes_endpoints(const struct mover *m)
{
    return m->goal.endpoints.size > 0 && m->in_force.map.epoch == m->goal.finish.epoch &&
           latest_change(m) == 0 && !is_migrating(m);
}

bool mover_has_change_to_finish(const struct mover *m)
{
    const uint64_t change = latest_change(m);
    return change != 0 ? change <= m->goal.finish.change : publishes_endpoints(m);
}

/* A cell must not serve with ACLs that have changed since they were copied to it. */
static bool can_join(struct mover *m, const struct peer *peer)
{
    const struct peer *root = mover_live_peer(m, m->in_force.map.cells[0].id);
    return peer->cell.presence == MOVER_PRESENT &&
           (root == NULL || root->cell.report.acls_digest == peer->cell.report.acls_digest);
}

static void withdraw_joiners(struct mover *m, struct group_map *map)
{
    for (uint32_t i = map->cells_count; i-- > 0;) {
        const struct group_cell *cell = &map->cells[i];
        if (group_cell_by_name(&m->in_force.map, cell->name) == NULL &&
            !can_join(m, mover_peer(m, cell->id))) {
            map_drop_cell(map, cell);
        }
    }
}

/* A cell that answers again isn't lost.  It then counts as leaving, and stays if it has names. */
static void give_up_omitted(struct mover *m, const struct group_map *map)
{
    for (uint32_t i = 0; i < m->in_force.map.cells_count; i++) {
        struct peer *peer = mover_peer(m, m->in_force.map.cells[i].id);
        if (group_cell_by_name(map, peer->cell.name) == NULL &&
            peer->cell.presence != MOVER_PRESENT) {
            peer->lost = m->remembered.cell_lost = true;
        }
    }
}

void mover_apply_finish(struct mover *m, struct group_map *map)
{
    const struct group_map *sealed = mover_map_sealed(m);
    if (publishes_endpoints(m)) {
        map->cells[group_cell_by_id(map, m->goal.id) - map->cells].endpoints = m->goal.endpoints;
    }
    if (sealed == NULL || mover_map_in_force(m) == NULL) {
        return;
    }
    if (m->goal.finish.gives_up && sealed->epoch == m->goal.finish.change) {
        give_up_omitted(m, map);
    }
    withdraw_joiners(m, map);
}
