/* SPDX-License-Identifier: Apache-2.0
 *
 * wrapper.h -- a state of any level, wrapped in a valid state of level 3.
 *
 * An old `lockctl backup` loads the rows that it receives, and keeps them only if they are a
 * state that it supports.  It accepts a wrapper, which has
 *
 *     counters   the true revision, and the highest epoch, which marks a wrapper
 *     stand-ins  for each node, one with its name, kind and revision, and a file's content
 *     carriers   sessions whose acknowledged ranges encode all true rows, except that content
 *     seals      a session after the carriers of each piece, which sets the piece's digest
 *
 * The first piece has the digest of the true state, and the others have 0.  So each piece can
 * be wrapped alone, although the client receives the digest of all pieces with the first one.
 *
 * No cell reaches the highest epoch, so no client can make a state look like a wrapper.  No
 * build can make a cell of the wrapper itself, because a new cell needs a higher epoch.
 *
 * Releases depend on this format: never change it.  docs/internals/storage.md says when a replica
 * sends a wrapper.
 *
 * Files keep their size in a wrapper.  All else grows by a third, and each node by about 150 bytes
 * more, and the old lockctl needs memory for all of that.  A piece is read up to three times.  An
 * old `lockd restore` refuses a wrapper with a failed assertion instead of a helpful message.
 *
 * Reserved files as carriers could collide with the names of users, and would appear in a backup's
 * table `nodes`.  A wrapper without stand-ins would break queries of that table.
 */
#ifndef LEASE_LOADER_WRAPPER_H
#define LEASE_LOADER_WRAPPER_H

#include "lease/state/record.h"

enum {
    WRAPPER_CARRIER_BYTES = 12 * 1024, /* What one carrier holds. */
    WRAPPER_CARRIERS_MAX = 255,        /* The most carriers in one piece. */
};

/* Reads a row in the encoding of snapshot pieces.  It is borrowed from the input. */
static inline struct lease_row wrapper_read_row(struct reader *r)
{
    const struct bytes key = read_short(r);
    return (struct lease_row){.key = key, .value = read_bytes(r)};
}

/* ---------------------------------------------------------------- wrapping */

/* A piece of a snapshot. */
struct wrapper_source {
    struct bytes rows;
    uint32_t number; /* The piece's index, from 0. */
    uint64_t digest; /* The digest of the whole state. */
    uint32_t level;  /* The cell's level. */
};

/* Room that suffices for wrapping `size` bytes of rows. */
static inline size_t wrapper_bound(size_t size)
{
    return 4 * size + 1024;
}

/* Writes the wrapper's rows for a piece, in the encoding of pieces.  False: the piece is
 * malformed, or `w` has too little room. */
__attribute__((warn_unused_result)) bool wrapper_wrap(const struct wrapper_source *source,
                                                      struct writer *w);

/* -------------------------------------------------------------- unwrapping */

/* Is this the first row of a wrapper?  If so, `ret_level` is the level of the true state. */
bool wrapper_begins(const struct lease_row *row, uint32_t *ret_level);

/* Too large for a stack.  The caller sets the first three members, and zeroes the others. */
struct unwrapper {
    /* Returns the value of the wrapper's row with this key, borrowed until the next call;
     * empty: there is none. */
    struct bytes (*find)(void *context, struct bytes key);
    bool (*visit)(void *context, const struct lease_row *row);
    void *context;

    size_t size;
    uint8_t carried[WRAPPER_CARRIERS_MAX * WRAPPER_CARRIER_BYTES]; /* Since the last seal. */
    uint8_t value[RECORD_VALUE_MAX];
};

/* Takes each row of a wrapper, in order of the keys, and visits the true rows in their order.
 * Only their digest shows whether they are complete.  False: the wrapper is malformed, or
 * `visit` has returned false. */
__attribute__((warn_unused_result)) bool wrapper_unwrap(struct unwrapper *u,
                                                        const struct lease_row *row);

#endif
