/* SPDX-License-Identifier: Apache-2.0
 *
 * duplicates.c -- decides whether a map change may delete a restored cell's copy of a top-level
 * name that another cell has too.  Without the operator's consent, the copy must be outdated.
 *
 * Two copies with one instance number are the same node, which has moved between the two cells, so
 * the later copy is the current one.  A running cell has the later copy, and so has the backup with
 * the higher epoch.  Two backups of one epoch have no known order.
 *
 * Otherwise a client has created the name again, after the old node was deleted or lost.  If no
 * cell was lost between the two copies, the old node was deleted on purpose.
 *
 * Neither rule holds if the group has lost any cell since the backup, because the group's copy of
 * the same node may then come from an older backup.
 */
#include "lockd/mover/internal.h"

#include "paxos/base/min_max.h"

#include <inttypes.h>

/* How many deleted copies are reported.  A refusal reports all, for the operator to act on. */
enum { DELETIONS_SHOWN_MAX = 20 };

static bool awaits_readmission(const struct peer *peer)
{
    return (peer->cell.report.membership == GROUP_RESTORED || peer->is_successor) && !peer->member;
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

/* Returns true if the group has removed or replaced the restored cell since its backup. */
static bool has_lost_its_place(const struct mover *m, const struct peer *peer)
{
    const struct group_cell *member = group_cell_by_name(&m->in_force.map, peer->cell.name);
    return peer->cell.report.membership == GROUP_RESTORED && !peer->member &&
           (member == NULL || !mover_map_lists(peer, member->id));
}

static uint64_t distance(uint64_t a, uint64_t b)
{
    return max_of(a, b) - min_of(a, b);
}

/* A recovery shows as a jump in the map's epoch.  In release 0.4.0, it showed only in the instance
 * numbers.  Those jumped by LOST_LEAD_MAX, less whatever lead the lost cell had. */
static bool are_parted_by_loss(const struct mover *m, const struct copy *a, const struct copy *b)
{
    const bool is_created_again =
        a->instance != 0 && b->instance != 0 && a->instance != b->instance;
    const uint64_t epochs = distance(a->at->cell.report.epoch, b->at->cell.report.epoch);
    return has_lost_its_place(m, a->at) || has_lost_its_place(m, b->at) ||
           epochs >= RECOVERY_EPOCHS_MIN ||
           (is_created_again && distance(a->instance, b->instance) >= LOST_LEAD_MAX / 2);
}

static bool are_unordered(const struct copy *a, const struct copy *b)
{
    return a->rank == COPY_RESTORED && b->rank == COPY_RESTORED && awaits_readmission(a->at) &&
           a->at->cell.report.epoch == b->at->cell.report.epoch;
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

bool mover_refuse_deletions(struct mover *m)
{
    const struct peer *refused = NULL;
    bool unordered = false;
    for (size_t i = 0; i < m->names.count && !m->goal.discards_duplicates; i++) {
        const struct copy *copy = &m->names.copies[i], *kept = superseding(m, copy);
        if (kept == NULL || !(are_unordered(kept, copy) || are_parted_by_loss(m, kept, copy))) {
            continue;
        }
        if (refused == NULL) {
            /* Leaving out a cell that replaces no member lets the others be readmitted. */
            refused = awaits_readmission(kept->at) && !kept->at->is_successor ? kept->at : copy->at;
        }
        unordered = unordered || are_unordered(kept, copy);
        if (m->goal.kind != MOVER_FINISH) {
            mover_note(m, "%.*s: both %.*s and %.*s have this name; the copy in %.*s would be lost",
                       SHOWN(copy->name), SHOWN(kept->at->cell.name), SHOWN(copy->at->cell.name),
                       SHOWN(copy->at->cell.name));
        }
    }
    if (refused == NULL) {
        return false;
    }
    if (refused->is_successor && refused->cell.report.seal != 0) {
        mover_note(m, "no top-level name can be created until %.*s is readmitted",
                   SHOWN(refused->cell.name));
    }
    mover_reject(m, refused,
                 "the cell %.*s wasn't readmitted: that would delete restored data which may be "
                 "the only or the newest copy. %s --discard-duplicates",
                 SHOWN(refused->cell.name),
                 !unordered ? "To keep the data, save the group's copies with lockctl export "
                              "(files with lockctl get), delete them with lockctl rm -r, and "
                              "repeat the command. To delete the data, add"
                 : m->goal.kind == MOVER_REMOVE
                     ? "Give the cell with the newest backup as --endpoints, and add"
                     : "In lockctl group add, name the cell with the newest backup first, and add");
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
    m->remembered.deletes_copies |= count > 0;
    if (count > DELETIONS_SHOWN_MAX) {
        mover_note(m, "deleting %" PRIu64 " more such copies", count - DELETIONS_SHOWN_MAX);
    }
}
