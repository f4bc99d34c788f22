/* SPDX-License-Identifier: Apache-2.0
 *
 * backup.h -- what a backup of a whole group, and its restore, need from a cell's state.
 */
#ifndef LEASE_GROUP_BACKUP_H
#define LEASE_GROUP_BACKUP_H

#include "lease/api/group_backup.h"
#include "lease/group/group.h"

/* Returns the cell's cross-cell activity, without `tables_slot`. */
struct group_activity lease_group_activity(const struct lease_state *l);

/* Removes every address of the live group from a state that was loaded from the group backup with
 * the id `backup`.  The state must have a map.  Call lease_convert_to_new_cell() next. */
void lease_group_detach(struct lease_state *l, uint64_t backup, uint64_t wall_ms);

/* For a state whose cell has joined `group` since.  Gives it a map of epoch 1 with `cell` alone, so
 * that it is restored like any member.  Returns false if that map isn't valid, or a user's node has
 * its name.  Call lease_convert_to_new_cell() next. */
bool lease_group_assume(struct lease_state *l, struct bytes group, const struct group_cell *cell,
                        uint64_t wall_ms);

#endif
