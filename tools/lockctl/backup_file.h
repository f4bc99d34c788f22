/* SPDX-License-Identifier: Apache-2.0
 *
 * backup_file.h -- writes the state of a cell to an SQLite file.
 *
 *     backup  facts about the snapshot, by name
 *     state   the rows of the state, as every replica stores them
 *     nodes   files and directories, for people
 *
 * The file has a temporary name until it is complete, verified and on disk.  docs/storage.md
 * describes the format.
 */
#ifndef TOOLS_LOCKCTL_BACKUP_FILE_H
#define TOOLS_LOCKCTL_BACKUP_FILE_H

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
    bool wrapped;     /* The rows belong to a wrapper (lease/wrapper.h). */
    uint64_t total;   /* Sum of the checksums of all pieces. */
    uint64_t made_ms; /* Unix time. */
};

/* Creates the temporary file.  NULL: failed.  If a function here fails, it writes the reason to
 * `ret_why`. */
struct backup_file *backup_begin(const char *path, char ret_why[BACKUP_WHY_MAX]);

/* Deletes all rows, to start again with another snapshot. */
bool backup_restart(struct backup_file *f, char ret_why[BACKUP_WHY_MAX]);

/* Stores the rows of a piece.  Its data must match the checksum. */
bool backup_add(struct backup_file *f, const void *data, size_t size, uint64_t checksum,
                char ret_why[BACKUP_WHY_MAX]);
uint64_t backup_rows(const struct backup_file *f);

/* The highest level whose states this build can load. */
uint8_t backup_max_level(void);

struct backup_result {
    uint64_t revision; /* 0: not known. */
    bool loaded;       /* Otherwise only the checksums are verified. */
};

/* After the last piece: verifies the state by loading it as a replica does, and gives the file
 * its name.  A state above backup_max_level() is kept even if it can't be loaded. */
bool backup_finish(struct backup_file *f, const struct backup_facts *facts,
                   struct backup_result *ret_result, char ret_why[BACKUP_WHY_MAX]);

/* Frees `f`, and deletes the file unless it is finished.  Takes NULL. */
void backup_end(struct backup_file *f);

#endif
