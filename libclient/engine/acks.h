/* SPDX-License-Identifier: Apache-2.0
 *
 * acks.h -- the request ids whose outcomes the cell may forget.
 *
 * The cell stores the outcome of each request until the client acknowledges its id, and
 * never executes an acknowledged id afterwards.  So the client acknowledges an id when it
 * has the outcome, or when it has given the request up for good.
 *
 * Usually one number is enough, the floor: all ids up to it are acknowledged.  Ranges above
 * the floor are needed while an older request, such as a waiting acquire, is still
 * unanswered.
 */
#ifndef LIBCLIENT_ENGINE_ACKS_H
#define LIBCLIENT_ENGINE_ACKS_H

#include "libclient/shared/wire/wire.h"

struct acks {
    uint64_t floor;
    struct lease_range *ranges; /* Above the floor, ascending, not adjacent. */
    size_t count;
    size_t capacity;
    size_t next; /* Index of the first range that the next request carries. */
};

/* Reserves room for `outstanding` unacknowledged ids: at most one range lies between two of
 * them.  False: out of memory. */
bool acks_reserve(struct acks *a, size_t outstanding);
void acks_free(struct acks *a);

/* Acknowledges an id, which must not be acknowledged yet. */
void acks_add(struct acks *a, uint64_t id);

/* Writes the floor and as many ranges as fit into a request.  If there are more, the
 * following requests carry the others in turn. */
void acks_fill(struct acks *a, struct wire_request *request);

/* Removes the ids in `withheld` from the acknowledgements that acks_fill() has put into the
 * request.  If the ranges then no longer fit, the highest is left out too. */
void acks_withhold(struct wire_request *request, struct lease_range withheld);

#endif
