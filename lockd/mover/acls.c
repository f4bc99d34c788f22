/* SPDX-License-Identifier: Apache-2.0
 *
 * acls.c -- chooses the cell whose ACLs count, and has them copied to the other cells.
 *
 * That is the root cell, the first one in the map.  If it is lost, a survivor's copies replace the
 * originals, because they are normally newer than a backup.  But a survivor that was down or cut
 * off may have missed a revocation, and the copies don't show which of them is the newest.
 */
#include "lockd/mover/internal.h"

enum {
    /* The mover gives up after copying the ACLs to one cell this many times in a row.  One copy may
     * not suffice, because clients can change ACLs meanwhile. */
    ACL_COPIES_MAX = 3,
};

bool mover_root_is_lost(struct mover *m)
{
    return m->in_force.map.cells_count > 0 && mover_peer(m, m->in_force.map.cells[0].id)->lost;
}

/* Returns the cell that the operator has chosen, or NULL.  It may be leaving the group. */
static const struct peer *chosen_source(struct mover *m)
{
    const struct group_cell *cell = group_cell_by_name(&m->change.target.map, m->goal.acls_from);
    cell = cell != NULL ? cell : group_cell_by_name(&m->in_force.map, m->goal.acls_from);
    const struct peer *peer = cell == NULL ? NULL : mover_peer(m, cell->id);
    return peer != NULL && peer->cell.presence == MOVER_PRESENT && mover_root_is_lost(m) ? peer
                                                                                         : NULL;
}

/* Returns the cell whose ACLs are authoritative: by default, the first cell in the current map that
 * hasn't been lost or replaced.  Returns NULL if that cell is down, because no other cell is sure
 * to have the newest ACLs.  If the current map has no such cell, returns the first cell of the new
 * map. */
static const struct peer *source_of_acls(struct mover *m)
{
    const struct group_map *map = &m->in_force.map;
    const struct peer *chosen = chosen_source(m);
    if (chosen != NULL) {
        return chosen;
    }
    for (uint32_t i = 0; i < map->cells_count; i++) {
        const struct peer *peer = mover_peer(m, map->cells[i].id);
        if (!peer->lost) {
            return mover_live_peer(m, peer->cell.id);
        }
    }
    return mover_peer(m, m->change.target.map.cells[0].id);
}

bool mover_align_acls(struct mover *m, const struct peer *peer)
{
    const struct peer *source = source_of_acls(m);
    if (source == NULL || source->cell.report.acls_digest == peer->cell.report.acls_digest) {
        return false;
    }
    m->remembered.copies = m->remembered.copied_to == peer->cell.id ? m->remembered.copies + 1 : 1;
    m->remembered.copied_to = peer->cell.id;
    if (m->goal.kind == MOVER_FINISH) {
        mover_end(m, MOVER_REFUSED, "the ACLs of %.*s differ from those of %.*s",
                  SHOWN(peer->cell.name), SHOWN(source->cell.name));
    } else if (m->remembered.copies > ACL_COPIES_MAX) {
        mover_end(m, MOVER_REFUSED,
                  "the ACLs of %.*s still differ from those of %.*s after they were copied; "
                  "repeat the command while no client is changing them",
                  SHOWN(peer->cell.name), SHOWN(source->cell.name));
    } else {
        mover_note(m, "copying the ACLs of %.*s to %.*s", SHOWN(source->cell.name),
                   SHOWN(peer->cell.name));
        mover_copy_acls(m, source, peer);
    }
    return true;
}

static const struct peer *survivor_unlike(const struct mover *m, const struct peer *source)
{
    for (uint32_t i = 0; i < m->change.count; i++) {
        const struct peer *peer = m->change.peers[i];
        if (peer->member && peer->cell.report.membership == GROUP_MEMBER &&
            peer->cell.report.acls_digest != source->cell.report.acls_digest) {
            return peer;
        }
    }
    return NULL;
}

bool mover_refuse_unclear_acls(struct mover *m)
{
    if (!mover_root_is_lost(m) || chosen_source(m) != NULL || m->goal.kind == MOVER_FINISH) {
        return false;
    }
    if (m->goal.acls_from.size > 0) {
        mover_end(m, MOVER_REFUSED, "--acls-from needs a surviving or restored member, not %.*s",
                  SHOWN(m->goal.acls_from));
        return true;
    }
    const struct peer *source = source_of_acls(m);
    const struct peer *other = source == NULL ? NULL : survivor_unlike(m, source);
    if (other != NULL) {
        mover_end(m, MOVER_REFUSED,
                  "the root cell is lost, and the ACLs of %.*s and %.*s differ, so one of them may "
                  "have missed a revocation; add --acls-from with the cell that has kept running",
                  SHOWN(source->cell.name), SHOWN(other->cell.name));
    }
    return other != NULL;
}

/* Returns the restored cell whose backup has the newest map.  `first` wins a tie. */
static const struct peer *latest_backup(const struct mover *m, const struct peer *first)
{
    for (uint32_t i = 0; i < m->change.count; i++) {
        const struct peer *peer = m->change.peers[i];
        if (peer->cell.report.membership == GROUP_RESTORED &&
            peer->cell.report.epoch > first->cell.report.epoch) {
            first = peer;
        }
    }
    return first;
}

void mover_note_replaced_acls(struct mover *m)
{
    const struct peer *source = source_of_acls(m);
    if (!mover_root_is_lost(m) || m->goal.acls_from.size > 0 || source == NULL) {
        return;
    }
    const struct peer *root = mover_peer(m, m->change.target.map.cells[0].id);
    const struct peer *other = source == root ? latest_backup(m, root) : root;
    if (source->cell.report.acls_digest == other->cell.report.acls_digest) {
        return;
    }
    if (source == root) {
        mover_note(m,
                   "the group will keep the access lists of %.*s, although the backup of %.*s is "
                   "later; to keep those instead, interrupt this command, and add --acls-from %.*s",
                   SHOWN(root->cell.name), SHOWN(other->cell.name), SHOWN(other->cell.name));
    } else if (mover_map_lists(root, source->cell.id)) { /* Else the survivor is the younger. */
        mover_note(m,
                   "the group will keep the access lists of %.*s, not the backup's; if %.*s was "
                   "down or cut off when the backup was made, interrupt this command, and add "
                   "--acls-from %.*s",
                   SHOWN(source->cell.name), SHOWN(source->cell.name), SHOWN(root->cell.name));
    }
}
