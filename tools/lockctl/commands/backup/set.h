/* SPDX-License-Identifier: Apache-2.0
 *
 * set.h -- the folder of a group backup, which has a file CELL.backup for each cell.
 *
 * The folder has a temporary name until all its files are complete and on disk.  If lockctl fails,
 * or a signal ends it, the folder is deleted.  There can be one unfinished folder at a time.  The
 * functions that return false set errno.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_BACKUP_SET_H
#define TOOLS_LOCKCTL_COMMANDS_BACKUP_SET_H

#include <limits.h>
#include <stdbool.h>

#define SET_SUFFIX ".backup"

/* Creates the unfinished folder beside `path`.  EEXIST: `path` exists, and isn't an empty folder.
 */
bool set_begin(const char *path);

/* Returns the path of a cell's file in the unfinished folder. */
void set_file(const char *cell, char ret_path[PATH_MAX]);

/* Renames the folder to `path`.  That and the path given to set_begin() must share a parent. */
bool set_publish(const char *path);

/* Deletes the folder, unless it was published. */
void set_end(void);

/* Deletes an unfinished folder, which fails if it has files that lockctl didn't write. */
bool set_remove(int parent, const char *name);

#endif
