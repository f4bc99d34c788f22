/* SPDX-License-Identifier: Apache-2.0
 *
 * shares.h -- how much of a budget each user has, so that a shortage can fall on its cause.
 *
 *     whole --+-- principal --+-- host --+-- connection
 *             |               |          '-- connection
 *             '-- principal   '-- host
 *
 * The amount of a share includes those of its parts.  Each budget chooses its own levels.  A change
 * takes logarithmic time, and the largest part of any share is known at once.
 */
#ifndef PAXOS_BASE_SHARES_H
#define PAXOS_BASE_SHARES_H

#include "paxos/base/bytes.h"
#include "paxos/base/hash_table.h"
#include "paxos/base/heap.h"
#include "paxos/base/min_max.h"

enum {
    SHARE_NAME_MAX = 64,        /* Longer names are truncated. */
    SHARES_RESERVE = 64,        /* The reserve is the limit divided by this. */
    SHARES_FOR_OPERATORS = 1024 /* The same for the further reserve of operators. */
};

struct share {
    struct hash_link by_name;
    struct heap_link in_whole;
    struct share *whole; /* NULL: this is the whole budget. */
    struct heap parts;   /* The largest first, and the newest among equals. */
    size_t parts_capacity;
    uint64_t amount;
    uint64_t serial, hash;
    uint8_t name_size;
    uint8_t name[SHARE_NAME_MAX];
};

/* Zero-initialise it and set `allocator`, which must never return NULL.  Don't move it. */
struct shares {
    struct share whole;
    struct hash_table by_name;
    struct hash_allocator allocator;
    uint64_t serial;
    size_t bytes; /* Allocated. */
};

/* Finds or creates a part of `whole`.  Call share_add() on a new part, or on a part of that. */
struct share *share_make(struct shares *all, struct share *whole, struct bytes name);
void share_add(struct share *share, uint64_t amount);

/* Frees the shares that have nothing left.  Returns `share`, or NULL if it was freed. */
struct share *share_subtract(struct shares *all, struct share *share, uint64_t amount);
void shares_clear(struct shares *all); /* Frees all memory. */

/* NULL: there is no such part.  `whole` may be NULL. */
struct share *share_find(const struct shares *all, const struct share *whole, struct bytes name);

/* The parts in the order of a heap: `at` 0 is the largest, and the two largest below `at` are at
 * 2 * at + 1 and 2 * at + 2.  NULL: there are fewer. */
static inline struct share *share_part(const struct share *whole, size_t at)
{
    return at < whole->parts.count ? HEAP_ELEMENT(whole->parts.links[at], struct share, in_whole)
                                   : NULL;
}

/* Follows the largest parts down to a share without parts. */
struct share *share_largest_leaf(struct share *share);

static inline uint64_t share_amount(const struct share *share) /* Takes NULL. */
{
    return share == NULL ? 0 : share->amount;
}

static inline struct bytes share_name(const struct share *share)
{
    return bytes_of(share->name, share->name_size);
}

/* For shares that are named by a number, such as that of a client. */
struct share *share_make_numbered(struct shares *all, struct share *whole, uint64_t number);
uint64_t share_number(const struct share *share);

/* The name for a host: HOST:PORT without the port. */
struct bytes share_host(struct bytes address);

/* A request for more of a budget from which nothing can be taken back. */
struct share_request {
    uint64_t limit, used, wanted;
    uint64_t user; /* What the user has. */
    uint64_t part; /* What the requesting host or connection of that user has. */
    bool is_operator;
};

/* Any request up to the limit is admitted.  The reserve beyond it is for smaller users: each may
 * have SHARES_RESERVE times what is left of it, so the largest is refused first, and none can empty
 * it.  Small parts of a large user get half of the reserve in the same way. */
bool shares_admit(const struct share_request *request);

enum { BUDGET_BUFFERS_MIN = 4 * 1024 * 1024 };

/* Lowers a limit for buffers to the memory that is available for them, but not below that. */
static inline uint64_t budget_fit(uint64_t limit, uint64_t available)
{
    return min_of(limit, max_of(available, BUDGET_BUFFERS_MIN));
}

#endif
