/* SPDX-License-Identifier: Apache-2.0
 *
 * target.c -- computes the "target", the shard map that the mover's goal (the operator's command)
 * requires next, and refuses goals that are impossible in the group's present state.
 *
 * The target is the newest known map with the goal applied to it.  The newest map may be that of an
 * interrupted change, in which case the next change completes that one too.
 */
#include "lockd/mover/internal.h"

#include "lease/api/group_backup.h"

#include <inttypes.h>
#include <stdio.h>

/* ----------------------------------------------------------- editing a map */

static struct group_cell *cell_named(struct group_map *map, struct bytes name)
{
    const struct group_cell *cell = group_cell_by_name(map, name);
    return cell == NULL ? NULL : &map->cells[cell - map->cells];
}

static void remove_pins(struct group_map *map, const struct group_cell *cell, struct bytes name)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < map->pins_count; i++) {
        if (&map->cells[map->pins[i].cell] != cell && !bytes_equal(map->pins[i].name, name)) {
            map->pins[count++] = map->pins[i];
        }
    }
    map->pins_count = count;
}

static void remove_cell(struct group_map *map, const struct group_cell *cell)
{
    const uint32_t index = (uint32_t)(cell - map->cells);
    remove_pins(map, cell, bytes_of(NULL, 0));
    for (uint32_t i = 0; i < map->pins_count; i++) {
        map->pins[i].cell -= map->pins[i].cell > index;
    }
    map->cells_count--;
    memmove(&map->cells[index], &map->cells[index + 1],
            (map->cells_count - index) * sizeof map->cells[0]);
}

static bool has_weight(const struct group_map *map)
{
    for (uint32_t i = 0; i < map->cells_count; i++) {
        if (map->cells[i].weight > 0) {
            return true;
        }
    }
    return false;
}

void map_drop_cell(struct group_map *map, const struct group_cell *cell)
{
    remove_cell(map, cell);
    if (map->cells_count > 0 && !has_weight(map)) {
        map->cells[0].weight = 1;
    }
}

static void write_text(struct writer *w, const char *before, struct bytes text)
{
    write_raw(w, before, strlen(before));
    write_raw(w, text.data, text.size);
}

static void print_map(const struct group_map *map, struct writer *w)
{
    char numbers[64];
    write_text(w, "group ", map->name);
    snprintf(numbers, sizeof numbers, "\nepoch %" PRIu64, map->epoch);
    write_raw(w, numbers, strlen(numbers));
    for (const struct group_cell *c = map->cells; c < map->cells + map->cells_count; c++) {
        write_text(w, "\ncell ", c->name);
        snprintf(numbers, sizeof numbers, " %016" PRIx64 " %" PRIu32 " ", c->id, c->weight);
        write_text(w, numbers, c->endpoints);
    }
    for (const struct group_pin *pin = map->pins; pin < map->pins + map->pins_count; pin++) {
        write_text(w, "\npin ", map->cells[pin->cell].name);
        write_text(w, " ", pin->name);
    }
    write_u8(w, '\n');
}

/* --------------------------------------------- applying the goal to the map */

static bool apply_create(struct mover *m, struct group_map *map)
{
    if (map->cells_count > 0 && !bytes_equal(map->name, m->goal.group_name)) {
        return REFUSE(m, "the cell %.*s already belongs to the group %.*s",
                      SHOWN(m->goal_cell.name), SHOWN(map->name));
    }
    if (bytes_equal(m->goal.group_name, m->goal_cell.name)) {
        return REFUSE(m, "the group needs a different name from its cell %.*s",
                      SHOWN(m->goal_cell.name));
    }
    if (m->peers[0].cell.id != m->goal_cell.id) {
        return REFUSE(m, "a cell other than %.*s answers at %.*s", SHOWN(m->goal_cell.name),
                      SHOWN(m->goal.entry));
    }
    if (map->cells_count == 0) {
        map->name = m->goal.group_name;
        map->cells[map->cells_count++] = m->goal_cell;
    }
    return group_cell_by_id(map, m->goal_cell.id) != NULL ||
           REFUSE(m, "the group %.*s already exists; to add the cell to it: lockctl group add %.*s",
                  SHOWN(map->name), SHOWN(m->goal_cell.endpoints));
}

/* Replaces the id and endpoints in the map entry `cell` with those of `to`, which was restored from
 * that cell's backup.  Refuses if the original cell still answers. */
static bool readmit(struct mover *m, struct group_cell *cell, const struct group_cell *to)
{
    if (mover_peer(m, cell->id)->cell.presence == MOVER_PRESENT) {
        return REFUSE(m,
                      "the cell %.*s still answers at %.*s, and a restored one in its place would "
                      "lack its data since the backup; if you want that, first stop its replicas "
                      "for good",
                      SHOWN(cell->name), SHOWN(cell->endpoints));
    }
    cell->id = to->id;
    cell->endpoints = to->endpoints;
    return true;
}

static bool join(struct mover *m, struct group_map *map, const struct peer *peer)
{
    const struct bytes name = m->goal_cell.name;
    const enum group_membership membership = peer->cell.report.membership;
    const struct group_cell *member = group_cell_by_name(&m->in_force.map, name);
    const bool is_taken = group_cell_by_name(map, name) != NULL ||
                          (member != NULL && member->id != m->goal_cell.id);
    if (is_taken && membership == GROUP_MEMBER) {
        return REFUSE(m,
                      "the group has replaced the cell %.*s at %.*s with another one; `lockctl "
                      "health` at the old cell says what to do with it",
                      SHOWN(name), SHOWN(m->goal_cell.endpoints));
    }
    if (is_taken) {
        return REFUSE(
            m,
            "the group has another cell named %.*s; a new cell needs a different name, and one "
            "that was restored from a backup made before %.*s joined needs --restored",
            SHOWN(name), SHOWN(name));
    }
    if (bytes_equal(name, map->name)) {
        return REFUSE(m, "the cell needs a different name from the group %.*s", SHOWN(name));
    }
    if (membership == GROUP_MEMBER && member == NULL && !mover_is_left_sealed(peer)) {
        return REFUSE(m,
                      "the cell %.*s was removed as lost, so its names may be stale; add a new "
                      "cell instead, or one restored from its backup",
                      SHOWN(name));
    }
    if (map->cells_count == GROUP_CELLS_MAX) {
        return REFUSE(m, "a group has at most %d cells", GROUP_CELLS_MAX);
    }
    /* The OPEN of an older change might still reach the cell.  A first change voids that seal. */
    if (member != NULL || !mover_is_left_sealed(peer)) {
        map->cells[map->cells_count++] = m->goal_cell;
    }
    return true;
}

static bool apply_add(struct mover *m, struct group_map *map)
{
    struct peer *peer = mover_peer(m, m->goal_cell.id);
    if (peer->cell.presence != MOVER_PRESENT) {
        mover_handle_absent(m, peer);
        return false;
    }
    const struct group_cell *same = group_cell_by_id(map, m->goal_cell.id);
    struct group_cell *cell = cell_named(map, m->goal_cell.name);
    if (same != NULL && same != cell) {
        return REFUSE(m, "the group knows this cell as %.*s; its name can't change to %.*s",
                      SHOWN(same->name), SHOWN(m->goal_cell.name));
    }
    const enum group_membership membership = peer->cell.report.membership;
    const bool restored =
        membership == GROUP_RESTORED || (membership == GROUP_ALONE && m->goal.restored);
    /* A restored cell takes over the map entry of the cell that it replaces.  That entry is missing
     * from the newest map if the old cell failed while it was being removed from the group.  In
     * that case, put the entry back. */
    const struct group_cell *leaver = group_cell_by_name(&m->in_force.map, m->goal_cell.name);
    if (cell == NULL && restored && leaver != NULL && leaver->id != m->goal_cell.id &&
        map->cells_count < GROUP_CELLS_MAX) {
        cell = &map->cells[map->cells_count++];
        *cell = *leaver;
    }
    if (same == NULL && (cell == NULL || !restored)) {
        return join(m, map, peer);
    }
    if (same == NULL && !readmit(m, cell, &m->goal_cell)) {
        return false;
    }
    cell->endpoints = m->goal_cell.endpoints;
    cell->weight = m->goal.has_weight ? m->goal.weight : cell->weight;
    return true;
}

static bool refuse_not_lost(struct mover *m, const struct peer *peer)
{
    const struct bytes name = peer->cell.name;
    if (m->goal.kind == MOVER_ADD) {
        return REFUSE(m, "the cell %.*s answers, so it isn't lost; omit --give-up %.*s",
                      SHOWN(name), SHOWN(name));
    }
    const struct group_cell *cell = group_cell_by_id(mover_newest_map(m), peer->cell.id);
    if (cell == NULL || cell->weight == 0) {
        return REFUSE(m,
                      "the cell %.*s answers, so it isn't lost, but it has no weight; remove it "
                      "without --lost, or keep it: lockctl group add %.*s --weight 1",
                      SHOWN(name), SHOWN(peer->cell.endpoints));
    }
    return REFUSE(m, "the cell %.*s answers, so it isn't lost; remove it without --lost",
                  SHOWN(name));
}

/* Declares the cell `name` lost (permanently failed), and removes it from `map`.  Refuses if the
 * cell still answers.  An unfinished map change may already have removed the cell from `map`, so
 * the group's current map is searched too. */
static bool declare_lost(struct mover *m, struct group_map *map, struct bytes name)
{
    const struct group_map *maps[] = {&m->in_force.map, map};
    for (size_t i = 0; i < sizeof maps / sizeof maps[0]; i++) {
        const struct group_cell *cell = group_cell_by_name(maps[i], name);
        struct peer *peer = cell == NULL ? NULL : mover_peer(m, cell->id);
        if (peer != NULL && peer->cell.presence == MOVER_PRESENT) {
            return refuse_not_lost(m, peer);
        }
        if (peer != NULL) {
            peer->lost = m->remembered.cell_lost = true;
        }
    }
    const struct group_cell *cell = group_cell_by_name(map, name);
    if (cell != NULL) {
        map_drop_cell(map, cell);
    }
    return true;
}

static bool is_kept(const struct mover *m, uint64_t id)
{
    for (uint32_t i = 0; i < m->remembered.kept_count; i++) {
        if (m->remembered.kept[i] == id) {
            return true;
        }
    }
    return false;
}

static bool has_pin(const struct group_map *map, const struct group_cell *cell)
{
    for (uint32_t i = 0; i < map->pins_count; i++) {
        if (&map->cells[map->pins[i].cell] == cell) {
            return true;
        }
    }
    return false;
}

/* Applies the next stage of removing a cell.  First the cell gets weight 0 and loses the names
 * pinned to it, so that all its names migrate away.  Once it is empty, a later map change removes
 * it from the map. */
static bool apply_remove(struct mover *m, struct group_map *map)
{
    struct group_cell *cell = cell_named(map, m->goal.cell);
    if (cell == NULL) {
        return true;
    }
    m->remembered.cell_seen = true;
    if (map->cells_count == 1) {
        return REFUSE(m, "%.*s is the group's last cell", SHOWN(cell->name));
    }
    const struct peer *peer = mover_peer(m, cell->id);
    const bool present = peer->cell.presence == MOVER_PRESENT;
    if (present && mover_is_joining(peer)) {
        map_drop_cell(map, cell);
    } else if (present && cell->weight == 0 && !has_pin(map, cell) &&
               peer->cell.report.names_count == 0 && !is_kept(m, cell->id)) {
        remove_cell(map, cell);
    } else {
        cell->weight = 0;
        remove_pins(map, cell, bytes_of(NULL, 0));
    }
    return true;
}

static bool apply_pin(struct mover *m, struct group_map *map)
{
    const struct bytes name = m->goal.name;
    remove_pins(map, /* cell= */ NULL, name);
    if (map->pins_count == GROUP_PINS_MAX) {
        return REFUSE(m,
                      "a group has at most %d pins; to free one: lockctl group pin --remove NAME",
                      GROUP_PINS_MAX);
    }
    uint32_t at = map->pins_count++;
    for (; at > 0 && bytes_compare(map->pins[at - 1].name, name) > 0; at--) {
        map->pins[at] = map->pins[at - 1];
    }
    map->pins[at] =
        (struct group_pin){name, (uint32_t)(cell_named(map, m->goal.cell) - map->cells)};
    return true;
}

static bool apply_goal(struct mover *m, struct group_map *map)
{
    const enum mover_goal_kind kind = m->goal.kind;
    if ((kind == MOVER_PIN || kind == MOVER_MOVE) && cell_named(map, m->goal.cell) == NULL) {
        mover_end(m, MOVER_NOT_FOUND,
                  "the group %.*s has no cell %.*s; to list its cells: lockctl group show",
                  SHOWN(map->name), SHOWN(m->goal.cell));
        return false;
    }
    if (kind == MOVER_UNPIN) {
        remove_pins(map, /* cell= */ NULL, m->goal.name);
    }
    if (kind == MOVER_REMOVE) {
        return m->goal.lost ? declare_lost(m, map, m->goal.cell) : apply_remove(m, map);
    }
    if (kind == MOVER_CREATE) {
        return apply_create(m, map);
    }
    if (kind == MOVER_FINISH) {
        mover_apply_finish(m, map);
    }
    return kind == MOVER_ADD ? apply_add(m, map) : kind != MOVER_PIN || apply_pin(m, map);
}

/* --------------------------------------------------- cells that have failed */

static bool is_restored(const struct mover_cell *cell, enum mover_presence presence)
{
    return cell->presence == presence && cell->report.membership == GROUP_RESTORED;
}

/* Checks whether a cell restored from a backup now answers at the endpoints of a member of `map`.
 * If the mover hasn't read the state of such a cell yet, starts reading it and returns false.
 * Otherwise returns true. */
static bool find_restored(struct mover *m, const struct group_map *map)
{
    for (const struct group_cell *c = map->cells; c < map->cells + map->cells_count; c++) {
        const struct mover_cell *found = mover_cell(m, c->id);
        if (is_restored(found, MOVER_REPLACED) && mover_peer(m, found->report.cell) == NULL) {
            const struct group_cell restored = {
                .name = c->name, .id = found->report.cell, .endpoints = c->endpoints};
            mover_survey_also(m, &restored);
            return false;
        }
    }
    return true;
}

static bool is_readmitted_too(const struct mover *m, const struct group_cell *cell)
{
    for (uint32_t i = 0; i < m->goal.restored_count; i++) {
        const struct group_cell *other = &m->goal.restored_cells[i];
        if (other->id != cell->id && bytes_equal(other->name, cell->name)) {
            return true;
        }
    }
    return is_restored(mover_cell(m, cell->id), MOVER_REPLACED);
}

/* Puts a cell back into `map` if an unfinished map change was removing the cell, and the cell has
 * since been restored from a backup.  The cell can then be readmitted together with the other
 * restored cells. */
static void keep_restored_leavers(struct mover *m, struct group_map *map)
{
    const struct group_map *old = &m->in_force.map;
    for (const struct group_cell *c = old->cells; c < old->cells + old->cells_count; c++) {
        if (group_cell_by_name(map, c->name) == NULL && !mover_peer(m, c->id)->lost &&
            is_readmitted_too(m, c) && map->cells_count < GROUP_CELLS_MAX) {
            map->cells[map->cells_count++] = *c;
        }
    }
}

/* Updates `map` for all failed cells: removes those that the operator has declared lost, and
 * readmits those that were restored from a backup.  A map change needs an answer from every cell in
 * the new map, so a single change must handle all failures. */
static bool apply_failures(struct mover *m, struct group_map *map)
{
    for (uint32_t i = 0; i < m->goal.lost_count; i++) {
        if (!declare_lost(m, map, m->goal.lost_cells[i])) {
            return false;
        }
    }
    keep_restored_leavers(m, map);
    if (!find_restored(m, map)) {
        return false;
    }
    for (struct group_cell *c = map->cells; c < map->cells + map->cells_count; c++) {
        for (const struct peer *p = m->peers; p < m->peers + m->peers_count; p++) {
            /* The mover may not know the name of the cell that it contacted first: it learns the
             * name only if a map or the operator's command lists the cell's id.  So a cell without
             * a name is matched to a member by its endpoints. */
            const bool at_same_endpoints = is_restored(mover_cell(m, c->id), MOVER_REPLACED) &&
                                           mover_cell(m, c->id)->report.cell == p->cell.id &&
                                           p->cell.name.size == 0;
            const struct group_cell restored = {.id = p->cell.id,
                                                .endpoints = at_same_endpoints ? c->endpoints
                                                                               : p->cell.endpoints};
            if (is_restored(&p->cell, MOVER_PRESENT) && group_cell_by_id(map, p->cell.id) == NULL &&
                !is_restored(mover_cell(m, c->id), MOVER_PRESENT) &&
                (at_same_endpoints || bytes_equal(p->cell.name, c->name)) &&
                !readmit(m, c, &restored)) {
                return false;
            }
        }
    }
    for (uint32_t i = 0; i < m->goal.restored_count; i++) {
        const struct group_cell *c = &m->goal.restored_cells[i];
        if (c->id != m->peers[0].cell.id && group_cell_by_id(map, c->id) == NULL) {
            return REFUSE(m,
                          "%.*s isn't a restored member of the group, so it needs a command of its "
                          "own; repeat this one without it, and then run: lockctl group add %.*s",
                          SHOWN(c->name), SHOWN(c->endpoints));
        }
    }
    return true;
}

/* Handles each current member whose id is missing from `map`, the new shard map.  If a different
 * cell has taken the member's name in `map`, the member is marked as lost (permanently failed).
 * Otherwise the member is leaving the group.  A leaving member that still stores top-level names is
 * put back into `map` with weight 0. */
static bool keep_or_lose_members(struct mover *m, struct group_map *map)
{
    const struct group_map *old = &m->in_force.map;
    for (const struct group_cell *c = old->cells; c < old->cells + old->cells_count; c++) {
        struct peer *peer = mover_peer(m, c->id);
        if (group_cell_by_id(map, c->id) != NULL || peer->lost) {
            continue;
        }
        const struct group_cell *successor = group_cell_by_name(map, c->name);
        if (successor != NULL) {
            peer->lost = mover_peer(m, successor->id)->is_successor = true;
        } else if (peer->cell.presence == MOVER_PRESENT &&
                   (peer->cell.report.names_count > 0 || is_kept(m, c->id))) {
            if (map->cells_count == GROUP_CELLS_MAX) {
                return REFUSE(m, "a group has at most %d cells", GROUP_CELLS_MAX);
            }
            if (c->weight > 0 && !bytes_equal(c->name, m->goal.cell)) {
                mover_note(m,
                           "the cell %.*s is back after an interrupted removal, and stays without "
                           "weight or pins; to use it again: lockctl group add %.*s --weight "
                           "%" PRIu32,
                           SHOWN(c->name), SHOWN(c->endpoints), c->weight);
            }
            map->cells[map->cells_count] = *c;
            map->cells[map->cells_count++].weight = 0;
        }
    }
    return true;
}

/* Checks that restored cells may rejoin the group.  Their maps come from backups and may lack newer
 * cells, so at least one member that wasn't restored must answer.  The check also passes if the
 * operator has confirmed that no such member exists, or if all cells of one group backup are
 * restored, and so form a group of their own.
 *
 * A backup's map may also list a cell that the group has replaced since.  Such a cell waits, so a
 * waiting cell is a survivor only if the operator has named it. */
static bool check_survivor(struct mover *m, const struct group_map *map)
{
    const struct peer *waiting = NULL;
    bool readmits = false, has_survivor = m->goal.no_survivor;
    has_survivor = has_survivor || (group_map_detached(&m->in_force.map) && !m->goal.lost);
    for (const struct peer *p = m->peers; p < m->peers + m->peers_count; p++) {
        const bool present = p->cell.presence == MOVER_PRESENT;
        readmits = readmits || (is_restored(&p->cell, MOVER_PRESENT) &&
                                group_cell_by_id(map, p->cell.id) != NULL);
        /* The lost cells may have stopped asking a cell that is leaving. */
        if (!present || p->cell.report.membership != GROUP_MEMBER ||
            group_cell_by_id(mover_newest_map(m), p->cell.id) == NULL) {
            continue;
        }
        if (p->cell.is_waiting && p != m->peers) {
            waiting = p;
        } else {
            has_survivor = true;
        }
    }
    if (!readmits || has_survivor) {
        return true;
    }
    if (waiting != NULL) {
        return REFUSE(m,
                      "the cell %.*s at %.*s waits for its group, which may have removed or "
                      "replaced it since the backup; give a cell that has survived as --endpoints, "
                      "and that one only if it is still a member",
                      SHOWN(waiting->cell.name), SHOWN(waiting->cell.endpoints));
    }
    const struct peer *entry = &m->peers[0];
    if (entry->cell.report.membership == GROUP_MEMBER && !entry->member) {
        return REFUSE(m,
                      "the restored map is newer than the map of the cell at %.*s, and doesn't "
                      "list that cell; if the backup is from a drill or another group named %.*s, "
                      "restore the right one; otherwise the group has removed that cell, so give "
                      "a current member as --endpoints",
                      SHOWN(entry->cell.endpoints), SHOWN(map->name));
    }
    return REFUSE(m, "only restored cells answer, and their map may lack cells that joined after "
                     "the backup; give a cell that serves the group as --endpoints, even one that "
                     "you have just readmitted; only if none serves, name all restored cells in "
                     "one command, with --no-survivor");
}

static bool is_given_up(const struct mover *m, struct bytes name)
{
    bool found = m->goal.lost && bytes_equal(name, m->goal.cell);
    for (uint32_t i = 0; i < m->goal.lost_count; i++) {
        found = found || bytes_equal(name, m->goal.lost_cells[i]);
    }
    return found;
}

/* A cell that was readmitted without survivors shares no id with the other backups, so it looks
 * lost.  Giving it up would start the group a second time.  Returns false if the mover has refused,
 * or first reads the map of the cell at such an address. */
static bool check_not_restarted(struct mover *m)
{
    const struct group_map *map = &m->in_force.map;
    for (const struct group_cell *c = map->cells; c < map->cells + map->cells_count; c++) {
        const struct mover_cell *found = mover_cell(m, c->id);
        if (!m->goal.no_survivor || found->presence != MOVER_REPLACED ||
            found->report.membership != GROUP_MEMBER || !is_given_up(m, c->name)) {
            continue;
        }
        const struct peer *other = mover_peer(m, found->report.cell);
        if (other == NULL) {
            mover_survey_also(m, &(struct group_cell){.name = c->name,
                                                      .id = found->report.cell,
                                                      .endpoints = found->endpoints});
            return false;
        }
        if (other->is_namesake) {
            return REFUSE(m,
                          "the cell at %.*s already serves a group %.*s; if you have readmitted "
                          "it, add the other restored cells through it: lockctl --endpoints %.*s "
                          "group add ENDPOINTS; if it is a drill, stop it",
                          SHOWN(found->endpoints), SHOWN(map->name), SHOWN(found->endpoints));
        }
    }
    return true;
}

/* A backup that predates the group is restored with a map of epoch 1, in which its own cell is the
 * root.  The cell that happened to be asked first must not impose its ACLs on the others. */
static bool check_root_is_known(struct mover *m)
{
    uint32_t restored = 0;
    for (const struct peer *p = m->peers; p < m->peers + m->peers_count; p++) {
        restored += is_restored(&p->cell, MOVER_PRESENT) ? 1 : 0;
    }
    return !m->goal.no_survivor || m->in_force.map.epoch != 1 || restored < 2 ||
           REFUSE(m, "the root cell is unknown, because no backup has the group's map; first add "
                     "the root cell alone, through its own endpoints and with --no-survivor, and "
                     "then add each other cell through it");
}

/* ----------------------------------------------------- computing the target */

bool mover_make_target(struct mover *m)
{
    const struct group_map *newest = mover_newest_map(m);
    struct group_map *map = &m->parsed;
    if (newest != NULL) {
        *map = *newest;
    } else {
        map->cells_count = map->pins_count = 0;
    }
    for (uint32_t i = 0; i < m->in_force.map.cells_count; i++) {
        mover_peer(m, m->in_force.map.cells[i].id)->member = true;
    }
    const bool abandons_own =
        m->remembered.abandoned != 0 && m->remembered.abandoned == m->goal_cell.id;
    if (!check_root_is_known(m) || !check_not_restarted(m) ||
        (!abandons_own && !apply_goal(m, map)) ||
        ((m->goal.kind == MOVER_ADD || m->goal.lost) && !apply_failures(m, map))) {
        return false;
    }
    const struct group_cell *abandoned = group_cell_by_id(map, m->remembered.abandoned);
    if (abandoned != NULL && group_cell_by_id(&m->in_force.map, abandoned->id) == NULL) {
        map_drop_cell(map, abandoned);
    }
    if (!keep_or_lose_members(m, map) || !check_survivor(m, map)) {
        return false;
    }
    if (map->cells_count == 0) {
        return REFUSE(m, "%s", abandons_own ? m->remembered.refusal : "no cell would be left");
    }
    if (!has_weight(map)) {
        return REFUSE(m, "no cell would have a weight above 0; give another one a weight first: "
                         "lockctl group add ENDPOINTS --weight 1");
    }
    struct held_map *target = &m->change.target;
    struct writer w = writer_over(target->text, sizeof target->text);
    map->epoch = mover_next_epoch(m);
    print_map(map, &w);
    target->size = w.size;
    return (!w.failed && group_map_parse(bytes_of(w.data, w.size), &target->map)) ||
           REFUSE(m, "the next map would be malformed");
}

/* Returns the map's text without its first two lines, which hold the group's name and the epoch. */
static struct bytes cells_and_pins(const struct held_map *held)
{
    struct bytes rest = bytes_of(held->text, held->size);
    group_cut(&rest, '\n');
    group_cut(&rest, '\n');
    return rest;
}

bool mover_target_in_force(const struct mover *m)
{
    return m->in_force.map.epoch > 0 &&
           bytes_equal(cells_and_pins(&m->in_force), cells_and_pins(&m->change.target));
}
