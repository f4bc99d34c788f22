/* SPDX-License-Identifier: Apache-2.0
 *
 * ancestors.h -- remembers which cells a recovered or restored cell has replaced.
 *
 * The file `ancestors` in data_dir has one line of cell ids, in hex and separated by blanks: the id
 * of the cell that was made there, and then its *ancestors*, newest first.  The line ends with a
 * blank and the hash64() of the ids.  The replica names the ancestors to old members that return;
 * see lockd/core/replica/orphan.h.
 *
 * The file must change together with the store.  So its next version is written before the new
 * store, as `ancestors.ID` with the new cell's id, and takes its place once that store exists.
 */
#ifndef LOCKD_OS_ANCESTORS_H
#define LOCKD_OS_ANCESTORS_H

#include <stdbool.h>
#include <stdint.h>

#define ANCESTORS_FILE "ancestors"

enum {
    ANCESTORS_MAX = 8,           /* Older ones are forgotten. */
    ANCESTORS_ID_BYTES = 16 + 1, /* With the blank or the terminator behind it. */
    ANCESTORS_BYTES = ANCESTORS_MAX * ANCESTORS_ID_BYTES,
};

/* The file's line without the checksum. */
struct ancestors {
    char ids[ANCESTORS_ID_BYTES + ANCESTORS_BYTES];
};

/* A new cell and the one that it replaces. */
struct descent {
    uint64_t cell;
    uint64_t parent;       /* 0: unknown. */
    bool is_parent_unused; /* Its store was never started, so it is the first to be forgotten. */
};

/* Durably prepares the version in which the new cell replaces its parent, and the cells that the
 * file has listed so far.  False: see errno. */
bool ancestors_prepare(const char *data_dir, struct descent descent);

/* First puts the version in place that was prepared for `cell`, the cell of the store in data_dir.
 * A missing file has no ids.  False: see errno, which is EBADMSG if the file is damaged. */
bool ancestors_read(const char *data_dir, uint64_t cell, struct ancestors *ret_file);

/* Returns the cell's ancestors as a line; "" if the file belongs to a different cell. */
const char *ancestors_of(const struct ancestors *file, uint64_t cell);

bool ancestors_include(const char *line, uint64_t cell);

#endif
