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

#endif
