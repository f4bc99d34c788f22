/* SPDX-License-Identifier: Apache-2.0
 *
 * folder.h -- a folder that keeps the newest backups of a cell.
 *
 *     prod.000042.20260203T040506Z.3fa2c1d4e5f60718.backup
 *     cell number time             id of the cell
 *
 * The number orders the backups, so a wrong clock can't make a new one seem old.  Only regular
 * files with such a name, and with the name and id of the new backup's cell, are ever deleted.
 * So a cell that was set up again, and is empty, doesn't displace the backups of the lost one.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_BACKUP_FOLDER_H
#define TOOLS_LOCKCTL_COMMANDS_BACKUP_FOLDER_H

#include "tools/lockctl/commands/backup/file.h"

#include <dirent.h>
#include <limits.h>

struct backup_folder {
    const char *path; /* Borrowed. */
    DIR *entries;
    char file[PATH_MAX]; /* The path for backup_begin(); after backup_folder_name(), the final
                            one. */
};

/* Makes the folder if it is missing, but not its parents.  Locks it, and deletes what a killed
 * run has left.  False: see errno, which is EWOULDBLOCK if another run has the lock. */
bool backup_folder_open(struct backup_folder *ret_folder, const char *path);

/* Sets `file` to the path of the next backup.  False: see errno. */
bool backup_folder_name(struct backup_folder *f, const struct backup_facts *facts);

/* Once the new backup is on disk: deletes all of its cell but the newest `keep`, which is at
 * least
 * 1.  False: see errno. */
bool backup_folder_trim(struct backup_folder *f, const struct backup_facts *facts,
                        uint64_t keep);

/* Also takes one that is all 0. */
void backup_folder_close(struct backup_folder *f);

#endif
