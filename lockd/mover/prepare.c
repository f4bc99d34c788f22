/* SPDX-License-Identifier: Apache-2.0
 *
 * prepare.c -- establishes the preconditions of a change of a group's shard map: all cells answer,
 * the leases of lost cells have expired, no names clash, and the ACLs are equal.
 *
 * The change begins by stopping all cells from creating top-level names ("sealing" them).  So the
 * mover must not begin a change that it can't finish.
 */
#include "lockd/mover/internal.h"

#include <inttypes.h>

enum {
    /* The most map changes that one mover makes.  A goal needs only a few, so more indicate that
     * another mover with a conflicting goal keeps undoing them. */
    CHANGES_MAX = 16,
    /* A cell restored from a backup grants no locks for a minute.  The mover polls it at this
     * interval, and gives up after CLOSED_MS_MAX. */
    CLOSED_POLL_MS = 500,
    CLOSED_MS_MAX = 5 * 60 * 1000,
    WAIT_NOTE_MS = 10000,
};

static void add_peer(struct mover *m, struct peer *peer)
{
    for (uint32_t i = 0; i < m->change.count; i++) {
        if (m->change.peers[i] == peer) {
            return;
        }
    }
    if (!peer->lost) {
        m->change.peers[m->change.count++] = peer;
    }
}

/* Fills `change.peers` with the cells that take part in the map change.  The existing members come
 * first, in map order, so that competing movers collide at the same cell and only one gets past it.
 * Joining cells come later, so that a new cell is contacted only after all members have stored the
 * map that lists it. */
static void choose_peers(struct mover *m)
{
    const struct group_map *maps[] = {&m->in_force.map, &m->change.target.map};
    m->change.count = 0;
    for (size_t i = 0; i < sizeof maps / sizeof maps[0]; i++) {
        for (uint32_t j = 0; j < maps[i]->cells_count; j++) {
            add_peer(m, mover_peer(m, maps[i]->cells[j].id));
        }
    }
    for (struct peer *peer = m->peers; peer < m->peers + m->peers_count; peer++) {
        if (mover_is_left_sealed(peer)) {
            add_peer(m, peer);
        }
    }
}

/* If the cell that the mover contacted first was restored, only the new map has its name, which
 * messages need.  Call this only when the new map won't be computed again in this round. */
static void name_first_peer(struct mover *m)
{
    struct peer *first = &m->peers[0];
    const struct group_cell *cell = group_cell_by_id(&m->change.target.map, first->cell.id);
    if (first->cell.name.size == 0 && cell != NULL) {
        first->cell.name = cell->name;
    }
}

/* The next two checks return true if they have made the mover wait or fail; the calling step must
 * then return. */

static bool handle_absent_cell(struct mover *m)
{
    for (uint32_t i = 0; i < m->change.count; i++) {
        if (m->change.peers[i]->cell.presence != MOVER_PRESENT) {
            mover_handle_absent(m, m->change.peers[i]);
            return true;
        }
    }
    return false;
}

static bool wait_for_closed_locks(struct mover *m)
{
    for (uint32_t i = 0; i < m->change.count; i++) {
        const struct mover_cell *cell = &m->change.peers[i]->cell;
        if (!cell->report.locks_closed) {
            continue;
        }
        const bool first = m->remembered.closed_ms == 0;
        m->remembered.closed_ms = first ? m->now_ms : m->remembered.closed_ms;
        const uint64_t waited_ms = m->now_ms - m->remembered.closed_ms;
        if (waited_ms >= CLOSED_MS_MAX || m->goal.kind == MOVER_FINISH) {
            mover_end(m, MOVER_REFUSED,
                      "the locks of %.*s are still closed; see 'lockctl status' for that cell",
                      SHOWN(cell->name));
            return true;
        }
        if (first || mover_note_due(m, WAIT_NOTE_MS)) {
            mover_note(m,
                       "waiting for the locks of %.*s, which stay closed for a minute after a "
                       "restore (%" PRIu64 " s so far)",
                       SHOWN(cell->name), waited_ms / 1000);
        }
        mover_wait(m, CLOSED_POLL_MS, mover_survey);
        return true;
    }
    m->remembered.closed_ms = 0;
    return false;
}

/* Copies the group's ACLs to the cells that need them, and then changes the shard map.  A new cell
 * must have the ACLs before it serves anything.  The map's first cell has the authoritative ACLs,
 * so before that cell leaves, its ACLs must be copied to all the others. */
static void align_acls_and_change(struct mover *m)
{
    const struct group_map *old = &m->in_force.map, *target = &m->change.target.map;
    const bool root_leaves = old->cells_count > 0 && old->cells[0].id != target->cells[0].id;
    for (uint32_t i = 0; i < target->cells_count; i++) {
        const uint64_t id = target->cells[i].id;
        if ((root_leaves || group_cell_by_id(old, id) == NULL) &&
            mover_align_acls(m, mover_peer(m, id))) {
            return;
        }
    }
    if (!mover_await_line(m, mover_counter_floor(m) + GROUP_REVISION_GAP)) {
        mover_change(m);
    }
}

static bool wait_for_leases(struct mover *m)
{
    return mover_await_lost_leases(m) || wait_for_closed_locks(m);
}

/* Clients look for a name in its default cell, and a waiting cell doesn't redirect them.  So a name
 * that is served elsewhere must not get such a default cell.  A change that has begun may go on. */
static bool wait_for_default_cell(struct mover *m)
{
    const struct group_map *old = mover_newest_map(m), *target = &m->change.target.map;
    for (size_t i = 0; old != NULL && m->goal.kind != MOVER_FINISH && i < m->names.count; i++) {
        const struct copy *copy = &m->names.copies[i];
        const struct peer *to = mover_peer(m, group_default_cell(target, copy->name)->id);
        if (to->cell.is_waiting && to != copy->at &&
            to->cell.id != group_default_cell(old, copy->name)->id) {
            mover_await_standing(m, to);
            return true;
        }
    }
    return false;
}

static void on_copies(struct mover *m)
{
    m->remembered.has_checked_copies = true;
    if (!mover_abandon_clashing(m) && !mover_refuse_deletions(m) && !wait_for_leases(m) &&
        !wait_for_default_cell(m)) {
        align_acls_and_change(m);
    }
}

static bool joining_cell_has_names(struct mover *m)
{
    const struct group_map *target = &m->change.target.map;
    for (uint32_t i = 0; i < target->cells_count; i++) {
        const struct peer *peer = mover_peer(m, target->cells[i].id);
        if (mover_is_joining(peer) && peer->cell.report.names_count > 0) {
            return target->cells_count > 1;
        }
    }
    return false;
}

static bool has_waiting_cell(const struct mover *m)
{
    for (uint32_t i = 0; i < m->change.count; i++) {
        if (m->change.peers[i]->cell.is_waiting) {
            return true;
        }
    }
    return false;
}

void mover_prepare_change(struct mover *m)
{
    if (m->totals.changes >= CHANGES_MAX) {
        mover_end(m, MOVER_CONTENDED,
                  "another 'lockctl group' keeps changing the map back; wait for it to finish, "
                  "then repeat the command");
        return;
    }
    choose_peers(m);
    if (handle_absent_cell(m)) {
        return;
    }
    name_first_peer(m);
    if (mover_refuse_unclear_acls(m)) {
        return;
    }
    /* Duplicates are checked before the wait too, so that a refusal doesn't take a minute. */
    const bool readmits = mover_readmits(m);
    if ((!readmits || m->remembered.has_checked_copies) && wait_for_leases(m)) {
        return;
    }
    if (readmits || joining_cell_has_names(m) || has_waiting_cell(m)) {
        mover_list_copies(m, on_copies);
    } else {
        align_acls_and_change(m);
    }
}
