/* SPDX-License-Identifier: Apache-2.0
 *
 * lanes.h -- a FIFO queue for each client that has items, served round robin.
 */
#ifndef LOCKD_CORE_REQUESTS_LANES_H
#define LOCKD_CORE_REQUESTS_LANES_H

#include "lockd/core/base/core.h"
#include "paxos/base/list.h"

/* The caller embeds this in its items, and owns them. */
struct lane_item {
    struct lane_item *next;
};

struct lane {
    struct hash_link by_client;
    struct list at;
    uint64_t client;
    size_t spent; /* Since it has come to the front. */
    struct lane_item *first, *last;
};

struct lanes {
    struct hash_table by_client;
    struct list order; /* The lane at the front is served next. */
    size_t share;
};

/* A lane stays at the front until its items have cost `share`. */
void lanes_init(struct lanes *all, size_t share);
bool lanes_has(const struct service *s, const struct lanes *all, uint64_t client);
void lanes_push(struct service *s, struct lanes *all, uint64_t client, struct lane_item *item);

/* NULL: there is no item.  lanes_pop() removes that item. */
struct lane_item *lanes_front(const struct lanes *all);
void lanes_pop(struct service *s, struct lanes *all, size_t cost);

/* Removes the client's lane, and returns the chain of its items, or NULL. */
struct lane_item *lanes_remove(struct service *s, struct lanes *all, uint64_t client);
void lanes_end(struct service *s, struct lanes *all); /* There must be no item. */

#endif
