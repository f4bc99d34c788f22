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
 *
 * Backups of a group are folders (see set.h), and have the group's name and its root cell's id.
 * The last one that contains a cell is never deleted, because that cell may have been lost.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_BACKUP_FOLDER_H
#define TOOLS_LOCKCTL_COMMANDS_BACKUP_FOLDER_H

#include "tools/lockctl/commands/backup/file.h"

#include <dirent.h>
#include <limits.h>

struct backup_folder {
    const char *path; /* Borrowed. */
    DIR *entries;
    bool of_group; /* The folder holds group backups. */
    /* The newest group backup that backup_folder_trim() has kept for a former cell, or "". */
    char spared[NAME_MAX + 1];
    char file[PATH_MAX]; /* The path for backup_begin(); after backup_folder_name(), the final
                            one. */
};

/* Creates the folder if it is missing, but not its parents.  Locks it, and deletes what a
 * killed run has left.  Returns false, with errno set, on failure; EWOULDBLOCK means that
 * another run has the lock. */
bool backup_folder_open(struct backup_folder *ret_folder, const char *path);

/* Sets `file` to the path of the next backup.  Returns false, with errno set, on failure. */
bool backup_folder_name(struct backup_folder *f, const struct backup_facts *facts);

/* Deletes all backups of the cell except the newest `keep`, which is at least 1.  Call it once
 * the new backup is on disk.  Returns false, with errno set, on failure. */
bool backup_folder_trim(struct backup_folder *f, const struct backup_facts *facts,
                        uint64_t keep);

/* Closes the folder.  Also accepts a zeroed struct. */
void backup_folder_close(struct backup_folder *f);

#endif
