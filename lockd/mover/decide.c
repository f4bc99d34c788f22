/* SPDX-License-Identifier: Apache-2.0
 *
 * decide.c -- compares the state of the group with the mover's goal, and chooses what to do next:
 * change the shard map, copy ACLs between cells, migrate directories, or finish.
 */
#include "lockd/mover/internal.h"

#include "lease/api/group_backup.h"

#include <inttypes.h>

enum {
    /* How many times the mover lists the cells' names before it concludes that a name doesn't
     * exist.  A single listing can miss a name that is migrating at that moment. */
    MISSES_MAX = 2,
    STANDING_POLL_MS = 200,
};

static void show(struct mover *m);
static void plan_migrations(struct mover *m);

bool mover_is_joining(const struct peer *peer)
{
    const enum group_membership membership = peer->cell.report.membership;
    return !peer->member &&
           ((membership == GROUP_ALONE && !peer->is_successor) || membership == GROUP_FORMER);
}

/* Returns true if an interrupted map change has left this cell "sealed" (unable to create top-level
 * names), and the cell is either joining the group or a member without top-level names.  A new map
 * change must unseal such a cell, even if no map lists it any more.  A member that still has names
 * doesn't count: if no map lists it, it was removed as permanently failed, and the mover leaves it
 * alone. */
bool mover_is_left_sealed(const struct peer *peer)
{
    const struct group_report *report = &peer->cell.report;
    return peer->cell.presence == MOVER_PRESENT && report->seal != 0 &&
           (mover_is_joining(peer) ||
            (report->membership == GROUP_MEMBER && report->names_count == 0));
}

static bool change_is_under_way(struct mover *m)
{
    for (const struct peer *peer = m->peers; peer < m->peers + m->peers_count; peer++) {
        if (mover_is_left_sealed(peer) ||
            (peer->member && peer->cell.presence == MOVER_PRESENT && peer->cell.report.seal != 0)) {
            return true;
        }
    }
    return false;
}

/* A master that has finished an interrupted recovery didn't know `goal.above`. */
static bool has_low_counters(const struct mover *m)
{
    for (const struct peer *peer = m->peers; peer < m->peers + m->peers_count; peer++) {
        if (peer->member && peer->cell.presence == MOVER_PRESENT &&
            peer->cell.report.highest < m->goal.above) {
            return true;
        }
    }
    return false;
}

static bool is_about_one_name(const struct mover *m)
{
    return m->goal.kind == MOVER_PIN || m->goal.kind == MOVER_UNPIN || m->goal.kind == MOVER_MOVE;
}

/* Fills `listing.peers` with the map's cells that can take part in migrations: those that answer
 * and aren't awaiting readmission after a restore. */
static void choose_live_members(struct mover *m, const struct group_map *map)
{
    m->listing.count = 0;
    for (uint32_t i = 0; i < map->cells_count; i++) {
        struct peer *peer = mover_live_peer(m, map->cells[i].id);
        if (peer != NULL) {
            m->listing.peers[m->listing.count++] = peer;
        }
    }
}

static void end_removal(struct mover *m)
{
    if (m->remembered.cell_seen || m->remembered.cell_lost || m->totals.changes > 0) {
        mover_done(m);
    } else {
        mover_end(
            m, MOVER_NOT_FOUND,
            "the group %.*s has no cell %.*s; 'lockctl group show' lists them.  If its removal "
            "was interrupted at the very end, finish it through that cell: lockctl --endpoints "
            "ITS-ADDRESS group remove %.*s",
            SHOWN(m->in_force.map.name), SHOWN(m->goal.cell), SHOWN(m->goal.cell));
    }
}

/* Continues once the shard map that the goal requires is in force.  Either finishes, or prepares
 * for migrations: makes the cells' ACLs equal, and lists their top-level names. */
static void continue_after_change(struct mover *m)
{
    const struct group_map *map = &m->in_force.map;
    if (m->remembered.abandoned != 0 && m->remembered.abandoned == m->goal_cell.id) {
        mover_end(m, MOVER_REFUSED, "%s", m->remembered.refusal);
        return;
    }
    if (m->goal.kind == MOVER_CREATE || m->goal.kind == MOVER_FINISH) {
        mover_done(m);
        return;
    }
    if (m->goal.kind == MOVER_REMOVE && group_cell_by_name(map, m->goal.cell) == NULL) {
        end_removal(m);
        return;
    }
    choose_live_members(m, map);
    for (uint32_t i = 0; i < m->listing.count; i++) {
        const struct mover_cell *cell = &m->listing.peers[i]->cell;
        if (cell->report.epoch != map->epoch) {
            mover_retry(m, "the map of the cell %.*s has epoch %llu instead of %llu",
                        SHOWN(cell->name), (unsigned long long)cell->report.epoch,
                        (unsigned long long)map->epoch);
            return;
        }
        if (mover_align_acls(m, m->listing.peers[i])) {
            return;
        }
    }
    mover_list(m, is_about_one_name(m) ? m->goal.name : bytes_of(NULL, 0), plan_migrations);
}

void mover_decide(struct mover *m)
{
    if (mover_newest_map(m) == NULL && m->goal.kind != MOVER_CREATE) {
        mover_end(
            m, MOVER_NOT_FOUND,
            "the cell at %.*s isn't in a group; to create one from it: lockctl group create NAME",
            SHOWN(m->goal.entry));
    } else if (m->goal.kind == MOVER_SHOW) {
        show(m);
    } else if (m->goal.kind == MOVER_FINISH && !mover_has_change_to_finish(m)) {
        mover_done(m);
    } else if (!mover_make_target(m)) {
        return;
    } else if (!mover_target_in_force(m) || change_is_under_way(m) || has_low_counters(m)) {
        mover_prepare_change(m);
    } else {
        continue_after_change(m);
    }
}

void mover_handle_absent(struct mover *m, struct peer *peer)
{
    const struct mover_cell *cell = &peer->cell;
    assert(cell->presence != MOVER_PRESENT && cell->presence != MOVER_UNASKED);
    if (cell->presence == MOVER_SILENT && m->goal.kind == MOVER_FINISH) {
        mover_end(m, MOVER_UNREACHABLE, "the cell %.*s doesn't answer, or refuses this master",
                  SHOWN(cell->name));
    } else if (group_endpoints_detached(cell->endpoints)) {
        mover_end(m, MOVER_REFUSED,
                  "the cell %.*s of the group backup is missing; restore it too, and name all "
                  "restored cells in one command: lockctl group add ENDPOINTS...; if it has "
                  "survived, give it as --endpoints",
                  SHOWN(cell->name));
    } else if (cell->presence == MOVER_SILENT) {
        mover_await(m, peer);
    } else if (cell->presence == MOVER_FOREIGN) {
        mover_end(m, MOVER_REFUSED,
                  "the cell %.*s belongs to another group or once did, or all cells of its last "
                  "map have left this one%s",
                  SHOWN(cell->name),
                  cell->report.membership == GROUP_RESTORED && cell->report.epoch == 1
                      ? "; to correct its --group, stop it, and run: lockd recover --force --group "
                        "NAME --config FILE"
                      : "");
    } else if (cell->report.membership == GROUP_RESTORED) {
        mover_end(m, MOVER_REFUSED,
                  "the cell %.*s was restored; readmit it first: lockctl group add %.*s",
                  SHOWN(cell->name), SHOWN(cell->endpoints));
    } else {
        mover_end(m, MOVER_REFUSED,
                  "a cell other than %.*s answers at %.*s; if %.*s has new endpoints: lockctl "
                  "group add ENDPOINTS; if it is lost for good: lockctl group remove %.*s --lost",
                  SHOWN(cell->name), SHOWN(cell->endpoints), SHOWN(cell->name), SHOWN(cell->name));
    }
}

/* ------------------------------------------------------ planning migrations */

/* Returns the cell that should store this top-level name, according to the operator's command.  The
 * name may already be there. */
static struct peer *destination(struct mover *m, const struct copy *copy)
{
    const struct group_map *map = &m->in_force.map;
    if (m->goal.kind == MOVER_MOVE) {
        const struct group_cell *cell = group_cell_by_name(map, m->goal.cell);
        assert(cell != NULL);
        return mover_peer(m, cell->id);
    }
    if (m->goal.kind == MOVER_REMOVE && !bytes_equal(copy->at->cell.name, m->goal.cell)) {
        return copy->at;
    }
    return mover_peer(m, group_default_cell(map, copy->name)->id);
}

/* Returns the cell at the other end of an unfinished migration if that cell is unavailable, so that
 * the migration can't finish.  Otherwise returns NULL. */
static struct peer *absent_other_cell(struct mover *m, const struct group_migration *migration)
{
    struct peer *peer = migration->phase == GROUP_IDLE ? NULL : mover_peer(m, migration->peer);
    return peer != NULL && peer->cell.presence != MOVER_PRESENT ? peer : NULL;
}

/* Returns an unavailable cell that prevents this name from migrating, or NULL if there is none. */
static struct peer *obstacle(struct mover *m, const struct copy *copy)
{
    if (copy->to->cell.presence != MOVER_PRESENT || copy->to->cell.is_waiting) {
        return copy->to;
    }
    struct peer *absent = absent_other_cell(m, &copy->at->cell.report.outgoing);
    if (absent == NULL) {
        absent = absent_other_cell(m, &copy->to->cell.report.incoming);
    }
    /* If the source's and the destination's ACLs differ, the map's first cell must be available
     * too, because its ACLs are authoritative. */
    struct peer *root = mover_peer(m, m->in_force.map.cells[0].id);
    if (absent == NULL && copy->at->cell.report.acls_digest != copy->to->cell.report.acls_digest &&
        root->cell.presence != MOVER_PRESENT) {
        absent = root;
    }
    return absent;
}

static struct peer *first_absent_member(struct mover *m)
{
    for (uint32_t i = 0; i < m->in_force.map.cells_count; i++) {
        struct peer *peer = mover_peer(m, m->in_force.map.cells[i].id);
        if (peer->cell.presence != MOVER_PRESENT) {
            return peer;
        }
    }
    return NULL;
}

static void end_without_name(struct mover *m)
{
    if (++m->remembered.misses < MISSES_MAX) {
        mover_survey(m);
    } else if (m->goal.kind == MOVER_MOVE) {
        mover_end(m, MOVER_NOT_FOUND, "the group %.*s has no top-level name %.*s",
                  SHOWN(m->in_force.map.name), SHOWN(m->goal.name));
    } else {
        mover_done(m);
    }
}

/* A cell that has just restarted usually waits only for a moment. */
void mover_await_standing(struct mover *m, const struct peer *peer)
{
    m->blocked_ms = m->blocked_ms != 0 ? m->blocked_ms : m->now_ms;
    if (m->now_ms - m->blocked_ms < m->goal.timeout_ms) {
        mover_wait(m, STANDING_POLL_MS, mover_survey);
    } else {
        mover_end(m, MOVER_UNREACHABLE,
                  "the cell %.*s waits for its group, and couldn't serve the names that are to "
                  "move there; see 'lockctl health' for that cell, and then repeat the command",
                  SHOWN(peer->cell.name));
    }
}

/* Decides whether to wait, retry or finish, given that no name can be migrated now.  `absent` is an
 * unavailable cell that blocks a migration, or NULL.  `found` is true if the cells reported at
 * least one top-level name. */
static void end_migrations(struct mover *m, struct peer *absent, bool found)
{
    const uint64_t skipped = m->totals.skipped;
    if (absent == NULL && !(is_about_one_name(m) && found)) {
        absent = first_absent_member(m);
    }
    if (absent != NULL && absent->cell.presence == MOVER_PRESENT) {
        mover_await_standing(m, absent);
    } else if (absent != NULL) {
        mover_handle_absent(m, absent);
    } else if (skipped > 0) {
        mover_end(m, MOVER_INCOMPLETE,
                  "%" PRIu64 " %s could not move, and %s served where %s; repeat the command "
                  "once the cause is fixed",
                  skipped, skipped == 1 ? "name" : "names", skipped == 1 ? "is" : "are",
                  skipped == 1 ? "it is" : "they are");
    } else if (m->goal.kind == MOVER_REMOVE) {
        mover_retry(m, "names keep arriving in the cell %.*s", SHOWN(m->goal.cell));
    } else if (is_about_one_name(m) && !found) {
        end_without_name(m);
    } else {
        mover_done(m);
    }
}

static void plan_migrations(struct mover *m)
{
    struct copy_list *names = &m->names;
    const bool found = names->count > 0;
    struct peer *absent = NULL;
    size_t count = 0;
    copy_list_sort(&m->remembered.skipped);
    for (size_t i = 0; i < names->count; i++) {
        struct copy copy = names->copies[i];
        copy.to = destination(m, &copy);
        if (copy.to == copy.at || copy_list_has(&m->remembered.skipped, copy.name)) {
            continue;
        }
        struct peer *missing = obstacle(m, &copy);
        if (missing != NULL) {
            absent = missing;
        } else {
            names->copies[count++] = copy;
        }
    }
    names->count = count;
    if (count > 0) {
        mover_migrate_all(m);
    } else {
        end_migrations(m, absent, found);
    }
}

/* --------------------------------------------------------------- MOVER_SHOW */

static void count_misplaced(struct mover *m)
{
    const struct group_map *map = mover_map_in_force(m);
    for (size_t i = 0; i < m->names.count; i++) {
        const struct copy *copy = &m->names.copies[i];
        struct mover_cell *cell = &copy->at->cell;
        cell->misplaced += map != NULL && group_default_cell(map, copy->name)->id != cell->id;
        cell->has_name = cell->has_name || bytes_equal(copy->name, m->goal.name);
    }
    mover_done(m);
}

static void show(struct mover *m)
{
    choose_live_members(m, &m->in_force.map);
    mover_list(m, m->goal.name, count_misplaced);
}
