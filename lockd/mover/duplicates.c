/* SPDX-License-Identifier: Apache-2.0
 *
 * duplicates.c -- decides whether a map change may delete a restored cell's copy of a top-level
 * name that another cell has too.  Without the operator's consent, the copy must be outdated.
 *
 * While the map lists a cell, no other cell can create that cell's names.  So if the map still
 * lists the cell from which the backup was taken, the name has moved between the two cells, and the
 * later copy is the current one.  A running cell has the later copy, and so has the backup with the
 * higher epoch.  Two backups of one epoch have no known order.
 *
 * If the map no longer lists that cell, the group may have given the name up, and a client may have
 * created it again.  The two copies are then unrelated.
 */
#include "lockd/mover/internal.h"

#include <inttypes.h>

/* How many deleted copies are reported.  A refusal reports all, for the operator to act on. */
enum { DELETIONS_SHOWN_MAX = 20 };

static bool awaits_readmission(const struct peer *peer)
{
    return peer->cell.report.membership == GROUP_RESTORED && !peer->member;
}

bool mover_readmits(const struct mover *m)
{
    for (uint32_t i = 0; i < m->change.count; i++) {
        if (awaits_readmission(m->change.peers[i])) {
            return true;
        }
    }
    return false;
}

/* Returns true if the group has removed or replaced the cell since the backup was taken. */
static bool has_lost_its_place(const struct mover *m, const struct peer *restored)
{
    const struct group_cell *member = group_cell_by_name(&m->in_force.map, restored->cell.name);
    for (uint32_t i = 0; member != NULL && i < restored->map_ids_count; i++) {
        if (restored->map_ids[i] == member->id) {
            return false;
        }
    }
    return true;
}

/* Returns the copy that supersedes `copy` if that is a restored cell's copy, and NULL otherwise. */
static const struct copy *superseding(const struct mover *m, const struct copy *copy)
{
    const struct copy *kept = copy;
    while (kept > m->names.copies && bytes_equal(kept[-1].name, copy->name)) {
        kept--;
    }
    return kept->at != copy->at && awaits_readmission(copy->at) ? kept : NULL;
}

/* Returns the cell whose readmission would delete `copy` although it may not be outdated, or
 * NULL. */
static const struct peer *endangering(const struct mover *m, const struct copy *copy)
{
    const struct copy *kept = superseding(m, copy);
    if (kept == NULL) {
        return NULL;
    }
    const bool both_restored = awaits_readmission(kept->at);
    if (both_restored && has_lost_its_place(m, kept->at)) {
        return kept->at;
    }
    const bool unordered = both_restored && copy->rank == COPY_RESTORED &&
                           copy->at->cell.report.epoch == kept->at->cell.report.epoch;
    return unordered || has_lost_its_place(m, copy->at) ? copy->at : NULL;
}

bool mover_refuse_deletions(struct mover *m)
{
    const struct peer *refused = NULL;
    bool between_backups = false;
    for (size_t i = 0; i < m->names.count && !m->goal.discards_duplicates; i++) {
        const struct copy *copy = &m->names.copies[i];
        const struct peer *cause = endangering(m, copy);
        if (cause == NULL) {
            continue;
        }
        const struct peer *kept = superseding(m, copy)->at;
        refused = refused != NULL ? refused : cause;
        between_backups = between_backups || awaits_readmission(kept);
        if (m->goal.kind != MOVER_FINISH) {
            mover_note(m, "%.*s: both %.*s and %.*s have this name; the copy in %.*s would be lost",
                       SHOWN(copy->name), SHOWN(kept->cell.name), SHOWN(copy->at->cell.name),
                       SHOWN(copy->at->cell.name));
        }
    }
    if (refused == NULL) {
        return false;
    }
    mover_reject(m, refused,
                 "the cell %.*s wasn't readmitted: that would delete restored data which may be "
                 "the only or the newest copy. %s --discard-duplicates",
                 SHOWN(refused->cell.name),
                 between_backups
                     ? "Of two restored copies, lockctl group add keeps the one in the cell that "
                       "you name first. So name the cell with the newest backup first, and add"
                     : "To keep the data, save the group's copies with lockctl export, delete them "
                       "with lockctl rm -r, and repeat the command. To delete the data, add");
    return true;
}

void mover_note_deletions(struct mover *m)
{
    uint64_t count = 0;
    for (size_t i = 0; i < m->names.count; i++) {
        const struct copy *copy = &m->names.copies[i];
        const struct copy *kept = superseding(m, copy);
        if (kept != NULL && ++count <= DELETIONS_SHOWN_MAX) {
            mover_note(m, "%.*s: keeping the copy in %.*s, and deleting the restored one in %.*s",
                       SHOWN(copy->name), SHOWN(kept->at->cell.name), SHOWN(copy->at->cell.name));
        }
    }
    if (count > DELETIONS_SHOWN_MAX) {
        mover_note(m, "deleting %" PRIu64 " more such copies", count - DELETIONS_SHOWN_MAX);
    }
}
