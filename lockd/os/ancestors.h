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
 * store, as ANCESTORS_PREPARED, and takes its place once a store of that cell exists.
 */
#ifndef LOCKD_OS_ANCESTORS_H
#define LOCKD_OS_ANCESTORS_H

#include <stdbool.h>
#include <stdint.h>

#define ANCESTORS_PREPARED "ancestors.new"

enum {
    ANCESTORS_MAX = 8,           /* Older ones are forgotten. */
    ANCESTORS_ID_BYTES = 16 + 1, /* With the blank or the terminator behind it. */
    ANCESTORS_BYTES = ANCESTORS_MAX * ANCESTORS_ID_BYTES,
};

/* The file's line without the checksum. */
struct ancestors {
    char ids[ANCESTORS_ID_BYTES + ANCESTORS_BYTES];
};

/* Durably prepares the version in which `cell` replaces `parent` (0: unknown), and the cells that
 * the file has listed so far.  False: see errno. */
bool ancestors_prepare(const char *data_dir, uint64_t cell, uint64_t parent);

/* First puts the prepared version in place if it belongs to `cell`, the cell of the store in
 * data_dir (0: none).  A missing file has no ids.  False: see errno, which is EBADMSG if the file
 * is damaged. */
bool ancestors_read(const char *data_dir, uint64_t cell, struct ancestors *ret_file);

/* Returns the cell's ancestors as a line; "" if the file belongs to a different cell. */
const char *ancestors_of(const struct ancestors *file, uint64_t cell);

bool ancestors_include(const char *line, uint64_t cell);

#endif
