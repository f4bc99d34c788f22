/* SPDX-License-Identifier: Apache-2.0
 *
 * group.h -- lockctl backup --group.  Each function prints its result or the reason for a failure.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_BACKUP_GROUP_H
#define TOOLS_LOCKCTL_COMMANDS_BACKUP_GROUP_H

#include "tools/lockctl/commands/backup/folder.h"
#include "tools/lockctl/lockctl.h"

struct group_backup_target {
    const char *path; /* Of the new folder.  With --keep, it is `folder->file`. */
    struct backup_folder *folder; /* NULL without --keep. */
    uint64_t keep;
    uint64_t free_min; /* See backup_leave_free(). */
};

/* Saves all cells of the group at --endpoints. */
enum exit_code group_backup_make(const struct lockctl *ctl,
                                 const struct group_backup_target *target);

/* Checks that a folder has an intact file for every cell, and that all belong to one backup. */
enum exit_code group_backup_verify(const struct lockctl *ctl, const char *path);

#endif
