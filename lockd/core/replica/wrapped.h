/* SPDX-License-Identifier: Apache-2.0
 *
 * wrapped.h -- turns the pieces of a snapshot into pieces of a wrapper (lease/loader/wrapper.h).
 *
 * Wrapping can make a piece too large for one reply.  So the piece is sent in slices, and is
 * read and wrapped again for each slice.  The replica remembers nothing between two requests:
 * the client's cursor contains all that is needed.
 */
#ifndef LOCKD_CORE_REPLICA_WRAPPED_H
#define LOCKD_CORE_REPLICA_WRAPPED_H

#include "paxos/types.h"

/* A position in a wrapper.  All zero: its beginning. */
struct wrapped_cursor {
    struct paxos_cursor source; /* Where the piece of the snapshot begins. */
    uint32_t number;            /* The index of that piece, from 0. */
    uint8_t slice;              /* The index of the slice within the piece, from 0. */
    uint64_t total;             /* Sum of the checksums of all earlier slices. */
};

/* Decodes a client's cursor.  Returns false if `at` isn't a position in a wrapper. */
bool wrapped_cursor_decode(const struct paxos_cursor *at, struct wrapped_cursor *ret_cursor);

/* Replaces `piece`, which was read at `cursor->source`, by the slice at `cursor`.  The slice's
 * data is written to `room`, which needs wrapper_bound() bytes.  Returns false if there is no
 * such slice. */
__attribute__((warn_unused_result)) bool
wrapped_slice(const struct wrapped_cursor *cursor, struct paxos_part *piece, struct writer room);

#endif
