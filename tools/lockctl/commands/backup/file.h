/* SPDX-License-Identifier: Apache-2.0
 *
 * file.h -- writes the state of a cell to an SQLite file.
 *
 *     backup  facts about the snapshot, by name
 *     state   the rows of the state, as every replica stores them
 *     paths   files and directories, with the keys of the rows that have their content
 *     nodes   a view of both, for people
 *
 * The file has a temporary name until it is complete, verified and on disk.
 * docs/internals/storage.md describes the format.  A backup for standard output is completed in a
 * scratch file first.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_BACKUP_FILE_H
#define TOOLS_LOCKCTL_COMMANDS_BACKUP_FILE_H

#include "lease/api/group_map.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { BACKUP_WHY_MAX = 512 };

struct backup_file;

/* What the replica reports about the snapshot besides its rows. */
struct backup_facts {
    char cell[256]; /* The cell's name. */
    char cell_id[17];
    uint64_t slot;
    uint32_t position;
    uint64_t digest;
    uint64_t members_number;
    uint64_t level;   /* Of the cell; 0: not known. */
    bool wrapped;     /* The rows belong to a wrapper (lease/loader/wrapper.h). */
    uint64_t total;   /* Sum of the checksums of all pieces. */
    uint64_t made_ms; /* Unix time. */
    bool maybe_old;   /* No master has confirmed that it has all earlier writes. */
    /* In a group backup: its id, which isn't 0, and the activity number that the state must have;
     * see lockd/mover/cut.h. */
    uint64_t group_backup, activity;
};

/* The group to which a saved state belongs. */
struct backup_group {
    char name[GROUP_NAME_MAX + 1];
    uint64_t epoch;
    uint32_t count; /* 0: the state has no map. */
    char cells[GROUP_CELLS_MAX][GROUP_NAME_MAX + 1];
};

/* Creates the temporary file.  `path` "-" is standard output.  NULL: failed.  If a function
 * here fails, it writes the reason to `ret_why`. */
struct backup_file *backup_begin(const char *path, char ret_why[BACKUP_WHY_MAX]);

/* The backup fails before less than this and its own size is free on its disk.  A store there
 * may need as much for a second copy of the state.  0: no limit. */
void backup_leave_free(struct backup_file *f, uint64_t bytes);

/* Changes the name that the file will get, within its folder.  False: out of memory. */
bool backup_rename(struct backup_file *f, const char *path);

/* Deletes all rows, to start again with another snapshot. */
bool backup_restart(struct backup_file *f, char ret_why[BACKUP_WHY_MAX]);

/* Stores the rows of a piece.  Its data must match the checksum. */
bool backup_add(struct backup_file *f, const void *data, size_t size, uint64_t checksum,
                char ret_why[BACKUP_WHY_MAX]);
uint64_t backup_rows(const struct backup_file *f);

/* The highest level whose states this build can load. */
uint8_t backup_max_level(void);

/* An empty state, with an allocator that deletes `unfinished` (or NULL) and exits if it fails.
 */
struct new_file;
struct lease_state *backup_new_state(struct new_file *unfinished);

void backup_describe_group(const struct lease_state *l, struct backup_group *ret_group);

/* Can a cell have this name? */
bool backup_is_name(const char *text);

struct backup_result {
    uint64_t revision; /* 0: not known. */
    uint64_t rows;
    bool loaded;  /* Otherwise only the checksums are verified. */
    bool durable; /* False: it went into a pipe or a device, and nothing more is known. */
    struct backup_group group;
};

/* After the last piece: verifies the state by loading it as a replica does, and gives the file
 * its name, or copies it to standard output.  A state above backup_max_level() is kept even if
 * it can't be loaded. */
bool backup_finish(struct backup_file *f, const struct backup_facts *facts,
                   struct backup_result *ret_result, char ret_why[BACKUP_WHY_MAX]);

/* Frees `f`, and deletes the file unless it is finished.  Takes NULL. */
void backup_end(struct backup_file *f);

#endif
