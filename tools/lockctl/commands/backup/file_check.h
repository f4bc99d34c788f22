/* SPDX-License-Identifier: Apache-2.0
 *
 * file_check.h -- verifies a backup without a cell.
 *
 * The check first loads the state as `lockd restore` does.  Then it checks the rest of the
 * file, which a restore ignores.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_BACKUP_FILE_CHECK_H
#define TOOLS_LOCKCTL_COMMANDS_BACKUP_FILE_CHECK_H

#include "lockd/store/store.h"
#include "tools/lockctl/commands/backup/file.h"

enum backup_verdict {
    BACKUP_GOOD,
    BACKUP_BAD,     /* The file is damaged, or isn't a backup. */
    BACKUP_MISSING, /* There is no such file. */
    BACKUP_DENIED,  /* This user may not read the file. */
    /* The file can't be read or is newer than this build, or the clock is behind the backup's
     * time. */
    BACKUP_UNKNOWN,
};

struct backup_summary {
    struct store_backup head;
    uint64_t revision;
    uint64_t nodes, znodes;
    uint64_t file_bytes;
    uint64_t group_backup; /* The id of the group backup to which the file belongs; 0: none. */
    struct backup_group group;
};

/* Verifies a backup; the `file` "-" is standard input.  `now_ms` is the Unix time.  Sets
 * `ret_summary` if the backup is good, and otherwise `ret_why`. */
enum backup_verdict backup_check(const char *file, uint64_t now_ms,
                                 struct backup_summary *ret_summary,
                                 char ret_why[BACKUP_WHY_MAX]);

/* What a new backup would replace. */
enum backup_occupant {
    OCCUPANT_NONE,   /* No content: no file, an empty one, or a symbolic link. */
    OCCUPANT_BACKUP, /* A backup, even a damaged one. */
    /* A store or its WAL, also behind a symbolic link.  Or any name that a replica uses in the
     * folder of its store, even if that file doesn't exist yet. */
    OCCUPANT_STORE,
    OCCUPANT_OTHER, /* Any other file, or one that can't be read. */
};

/* Which state a backup contains. */
struct backup_origin {
    char cell_id[17]; /* "": the file isn't a backup, or its id can't be read. */
    uint64_t slot, position;
    bool of_group; /* It is one file of a group backup. */
};

/* Would a new folder at `path` take the name of a file that a replica needs? */
bool backup_folder_obstructs(const char *path);

/* Identifies a file without verifying it. */
enum backup_occupant backup_identify(const char *path, struct backup_origin *ret_origin);

#endif
