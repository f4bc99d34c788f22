/* SPDX-License-Identifier: Apache-2.0
 *
 * survey.c -- the first phase of each round of the mover (the state machine behind `lockctl
 * group`): discovers the cells of the group, and reads their state and their newest shard maps.
 *
 * Any cell's map may be out of date, so the survey asks every cell in the newest maps that it has
 * seen so far.  It asks each cell once, and waits for an unresponsive cell only when a later step
 * needs that cell.  So a cell that is down blocks nothing that can be done without it.
 */
#include "lockd/mover/internal.h"

#include "lease/api/group_backup.h"

static void ask_next(struct mover *m);
static void on_look(struct mover *m);
static void on_map(struct mover *m);

static struct bytes copy_into(uint8_t *room, size_t capacity, struct bytes bytes)
{
    const size_t size = bytes.size < capacity ? bytes.size : capacity;
    if (size > 0) {
        memcpy(room, bytes.data, size);
    }
    return bytes_of(room, size);
}

/* Adds the cell to `m->peers`, or updates its name and endpoints there.  A cell that couldn't be
 * reached at its previous endpoints will be asked again.  Returns false if the table is full. */
static bool learn_cell(struct mover *m, const struct group_cell *cell)
{
    struct peer *peer = mover_peer(m, cell->id);
    if (peer == NULL && m->peers_count == MOVER_PEERS_MAX) {
        return false;
    }
    if (peer == NULL) {
        peer = &m->peers[m->peers_count++];
        *peer = (struct peer){.cell.id = cell->id};
    }
    if (!bytes_equal(peer->cell.endpoints, cell->endpoints) &&
        (peer->cell.presence == MOVER_SILENT || peer->cell.presence == MOVER_REPLACED)) {
        peer->cell.presence = MOVER_UNASKED;
    }
    peer->cell.name = copy_into(peer->name, sizeof peer->name, cell->name);
    peer->cell.endpoints = copy_into(peer->endpoints, sizeof peer->endpoints, cell->endpoints);
    return true;
}

/* Returns the most recent name and endpoints of `cell`.  Looks first in the operator's command,
 * then in the new map of an unfinished map change, and then in the current map.  Returns `cell`
 * itself if none of them has the cell. */
static const struct group_cell *describe(const struct mover *m, const struct group_cell *cell)
{
    if (cell->id == m->goal_cell.id) {
        return &m->goal_cell;
    }
    const struct group_map *sealed = mover_map_sealed(m);
    const struct group_cell *newer = sealed == NULL ? NULL : group_cell_by_id(sealed, cell->id);
    newer = newer != NULL ? newer : group_cell_by_id(&m->in_force.map, cell->id);
    return newer != NULL ? newer : cell;
}

static bool learn_cells(struct mover *m, const struct group_cell *cells, uint32_t count)
{
    bool fits = true;
    for (uint32_t i = 0; i < count && fits; i++) {
        fits = cells[i].id == 0 || learn_cell(m, describe(m, &cells[i]));
    }
    return fits;
}

void mover_survey(struct mover *m)
{
    m->in_force.map.epoch = m->sealed.map.epoch = m->highest_epoch = 0;
    m->in_force.map.cells_count = m->sealed.map.cells_count = 0;
    m->window.from = m->window.to = NULL;
    copy_list_clear(&m->names);

    /* Start with the cell at the endpoints that the operator gave.  Its id is unknown until it
     * answers. */
    m->peers[0] = (struct peer){.cell.endpoints = m->goal.entry, .needed = true};
    m->peers_count = 1;
    mover_send(m, &m->peers[0], (struct group_order){.step = GROUP_LOOK}, on_look);
}

void mover_await(struct mover *m, struct peer *peer)
{
    assert(peer->cell.presence == MOVER_SILENT && !peer->needed);
    mover_note(m, "waiting for the cell %.*s", SHOWN(peer->cell.name));
    peer->cell.presence = MOVER_UNASKED;
    peer->needed = true;
    ask_next(m);
}

void mover_survey_also(struct mover *m, const struct group_cell *cell)
{
    if (learn_cell(m, cell)) {
        ask_next(m);
    } else {
        mover_retry(m, "the map keeps changing");
    }
}

static void ask(struct mover *m, struct peer *peer, struct group_order order, mover_step *then)
{
    (peer->needed ? mover_send : mover_send_once)(m, peer, order, then);
}

static void ask_next(struct mover *m)
{
    const struct group_map *sealed = mover_map_sealed(m);
    if (!learn_cells(m, m->in_force.map.cells, m->in_force.map.cells_count) ||
        (sealed != NULL && !learn_cells(m, sealed->cells, sealed->cells_count))) {
        mover_retry(m, "the map keeps changing");
        return;
    }
    for (int turn = 0; turn < 2; turn++) {
        for (struct peer *peer = m->peers; peer < m->peers + m->peers_count; peer++) {
            if (group_endpoints_detached(peer->cell.endpoints) &&
                peer->cell.presence == MOVER_UNASKED) {
                peer->cell.presence = MOVER_SILENT;
            }
            if (peer->cell.presence == MOVER_UNASKED) {
                ask(m, peer, (struct group_order){.step = GROUP_LOOK}, on_look);
                return;
            }
        }
        /* All members have been asked.  Now include the cells that the operator wants to add or
         * readmit, and loop once more to ask them.  They come last because their maps are trusted
         * only if they match the members' maps. */
        if (!learn_cells(m, &m->goal_cell, 1) ||
            !learn_cells(m, m->goal.restored_cells, m->goal.restored_count)) {
            mover_retry(m, "the map keeps changing");
            return;
        }
    }
    (m->goal.kind == MOVER_SHOW ? mover_decide : mover_settle)(m);
}

static void conclude(struct mover *m, enum mover_presence presence)
{
    const struct group_report *looked = &m->looked;
    m->asked->cell.presence = presence;
    /* Raise `highest_epoch` only here, after this cell's shard maps have been read.  The next map
     * that this program proposes gets an epoch above `highest_epoch`.  If a later answer could
     * raise the value too, that map could replace one that this program has never read. */
    if (presence == MOVER_PRESENT) {
        m->asked->surveyed_sealed_epoch = looked->sealed_epoch;
        const uint64_t epoch =
            looked->epoch > looked->sealed_epoch ? looked->epoch : looked->sealed_epoch;
        m->highest_epoch = epoch > m->highest_epoch ? epoch : m->highest_epoch;
    }
    ask_next(m);
}

static void ask_for_map(struct mover *m, bool sealed)
{
    if (!sealed && m->looked.epoch == 0) {
        sealed = true;
    }
    if (sealed && m->looked.seal == 0) {
        conclude(m, MOVER_PRESENT);
    } else {
        ask(m, m->asked, (struct group_order){.step = GROUP_MAPS, .maps.next = sealed}, on_map);
    }
}

static void on_look(struct mover *m)
{
    struct mover_cell *cell = &m->asked->cell;
    m->looked = m->report;
    if (!m->answered) {
        conclude(m, MOVER_SILENT);
    } else if (cell->id != 0 && cell->id != m->report.cell) {
        conclude(m, MOVER_REPLACED);
    } else {
        cell->id = m->report.cell;
        ask_for_map(m, /* sealed= */ false);
    }
}

static bool shares_a_cell(const struct group_map *a, const struct group_map *b)
{
    for (uint32_t i = 0; i < a->cells_count; i++) {
        if (group_cell_by_id(b, a->cells[i].id) != NULL) {
            return true;
        }
    }
    return false;
}

/* Returns true if `map`, which `m->asked` has just sent, has a cell in common with `ours`.  The
 * sender itself counts if it is a former member that a newer map lists again, because all cells of
 * the map that it has kept may have left since. */
static bool is_related(const struct mover *m, const struct group_map *map,
                       const struct group_map *ours)
{
    return shares_a_cell(map, ours) ||
           (m->looked.membership == GROUP_FORMER && map->epoch < ours->epoch &&
            group_cell_by_id(ours, m->looked.cell) != NULL);
}

/* Returns true if `map`, which `m->asked` has just sent, belongs to the same group as the maps read
 * so far.  Two groups may have the same name, so the maps must also have a cell id in common.  A
 * cell restored from a backup is exempt, because all ids in its old map may have been replaced. */
static bool is_of_this_group(const struct mover *m, const struct group_map *map)
{
    const struct group_map *known = mover_newest_map(m);
    return known == NULL || (bytes_equal(map->name, known->name) &&
                             (m->looked.membership == GROUP_RESTORED || m->asked == m->peers ||
                              is_related(m, map, known) || is_related(m, map, &m->in_force.map)));
}

/* Returns true if `map`, which is in force in `m->asked`, would mix the cells of a group backup
 * with other cells.  A detached map hides whether the live cells still answer, so it may be the
 * newest map only among cells of one backup.  A cell that has already switched to the map of the
 * restored group belongs to them. */
static bool mixes_backups(const struct mover *m, const struct group_map *map)
{
    const struct group_map *known = &m->in_force.map;
    if (!group_map_detached(known)) {
        return known->epoch > 0 && group_map_detached(map) && map->epoch > known->epoch;
    }
    return !bytes_equal(map->cells[0].endpoints, known->cells[0].endpoints) &&
           group_cell_by_id(map, m->peers[0].cell.id) == NULL;
}

static void on_map(struct mover *m)
{
    const bool sealed = m->order.maps.next;
    const struct group_report *report = &m->report;
    if (!m->answered) {
        conclude(m, MOVER_SILENT);
        return;
    }
    if (report->cell != m->looked.cell || report->epoch != m->looked.epoch ||
        report->seal != m->looked.seal) {
        mover_retry(m, "the map keeps changing");
        return;
    }
    if (!group_map_parse(report->map, &m->parsed)) {
        mover_end(m, MOVER_REFUSED,
                  "the cell at %.*s has a map of a format unknown to this lockctl; use a newer one",
                  SHOWN(m->asked->cell.endpoints));
        return;
    }
    if (!is_of_this_group(m, &m->parsed)) {
        m->asked->is_namesake = bytes_equal(m->parsed.name, mover_newest_map(m)->name);
        conclude(m, MOVER_FOREIGN);
        return;
    }
    if (!sealed && mixes_backups(m, &m->parsed)) {
        mover_end(m, MOVER_REFUSED,
                  "the cells at %.*s and %.*s aren't restored from the same group backup; restore "
                  "all cells from one backup, or give a surviving member as --endpoints",
                  SHOWN(m->peers[0].cell.endpoints), SHOWN(m->asked->cell.endpoints));
        return;
    }
    /* This cell is stuck in a map change that was interrupted halfway: its shard map is older than
     * the group's newest.  Ask the cells of that older map too, since they may also be stuck. */
    if (m->looked.seal != 0 && m->parsed.epoch < m->in_force.map.epoch &&
        !learn_cells(m, m->parsed.cells, m->parsed.cells_count)) {
        mover_retry(m, "the map keeps changing");
        return;
    }
    for (uint32_t i = 0; !sealed && i < m->parsed.cells_count; i++) {
        m->asked->map_ids[i] = m->parsed.cells[i].id;
        m->asked->map_ids_count = i + 1;
    }
    struct held_map *held = sealed ? &m->sealed : &m->in_force;
    if (m->parsed.epoch > held->map.epoch) {
        if (sealed) {
            m->sealed_known_epoch = m->asked->recovery.seal_known_epoch;
        }
        held->size = report->map.size;
        const bool valid =
            group_map_parse(copy_into(held->text, sizeof held->text, report->map), &held->map);
        assert(valid);
    }
    if (sealed) {
        conclude(m, MOVER_PRESENT);
    } else {
        ask_for_map(m, /* sealed= */ true);
    }
}

/* ----------------------------------------------------- the survey's results */

const struct group_map *mover_map_in_force(const struct mover *m)
{
    return m->in_force.map.epoch > 0 ? &m->in_force.map : NULL;
}

/* A map whose mover didn't know the map in force can never open.  It may list cells that have been
 * given up since, so no later map may be derived from it. */
const struct group_map *mover_map_sealed(const struct mover *m)
{
    const bool is_futile =
        m->sealed_known_epoch != 0 && m->sealed_known_epoch < m->in_force.map.epoch;
    return m->sealed.map.epoch > m->in_force.map.epoch && !is_futile ? &m->sealed.map : NULL;
}

const struct group_map *mover_newest_map(const struct mover *m)
{
    const struct group_map *sealed = mover_map_sealed(m);
    return sealed != NULL ? sealed : mover_map_in_force(m);
}

static uint32_t index_of(const struct mover *m, uint64_t id)
{
    uint32_t i = 0;
    while (i < m->peers_count && m->peers[i].cell.id != id) {
        i++;
    }
    return i;
}

const struct mover_cell *mover_cell(const struct mover *m, uint64_t id)
{
    const uint32_t i = index_of(m, id);
    return i < m->peers_count ? &m->peers[i].cell : NULL;
}

struct peer *mover_peer(struct mover *m, uint64_t id)
{
    const uint32_t i = index_of(m, id);
    return i < m->peers_count ? &m->peers[i] : NULL;
}

bool mover_map_lists(const struct peer *peer, uint64_t id)
{
    uint32_t i = 0;
    while (i < peer->map_ids_count && peer->map_ids[i] != id) {
        i++;
    }
    return i < peer->map_ids_count;
}

struct peer *mover_live_peer(struct mover *m, uint64_t id)
{
    struct peer *peer = mover_peer(m, id);
    return peer != NULL && peer->cell.presence == MOVER_PRESENT &&
                   peer->cell.report.membership != GROUP_RESTORED
               ? peer
               : NULL;
}
