/* SPDX-License-Identifier: Apache-2.0
 *
 * wrapped.h -- turns the pieces of a snapshot into those of a wrapper (lease/load/wrapper.h).
 *
 * Wrapping can make a piece too large for one reply, so it is sent in slices, and read and
 * wrapped again for each.  The replica remembers nothing between two requests: the client's
 * position in the wrapper has all that is needed.
 */
#ifndef LOCKD_CORE_WRAPPED_H
#define LOCKD_CORE_WRAPPED_H

#include "paxos/types.h"

/* A position in a wrapper.  All zero: its beginning. */
struct wrapped_cursor {
    struct paxos_cursor source; /* Where the piece of the snapshot begins. */
    uint32_t number;            /* Of that piece, from 0. */
    uint8_t slice;              /* Of that piece, from 0. */
    uint64_t total;             /* Sum of the checksums of all earlier slices. */
};

/* False: `at` isn't a position in a wrapper. */
bool wrapped_cursor_decode(const struct paxos_cursor *at, struct wrapped_cursor *ret_cursor);

/* Replaces `piece`, which was read at `place->source`, by the slice at `cursor`.  Its data is in
 * `room`, which needs wrapper_bound() bytes.  False: there is no such slice. */
__attribute__((warn_unused_result)) bool
wrapped_slice(const struct wrapped_cursor *cursor, struct paxos_part *piece, struct writer room);

#endif
