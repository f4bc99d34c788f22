/* SPDX-License-Identifier: Apache-2.0
 *
 * client_index.h -- finds the elements that belong to a client.
 *
 * A client may have many of them.  Each is removed in constant time.
 */
#ifndef LOCKD_CORE_BASE_CLIENT_INDEX_H
#define LOCKD_CORE_BASE_CLIENT_INDEX_H

#include "lockd/core/base/core.h"
#include "paxos/base/hash.h"
#include "paxos/base/list.h"

struct client_link {
    struct list list;
    uint64_t client;
};

/* Zero-initialise. */
struct client_index {
    struct list *heads; /* One for each bucket. */
    size_t buckets;     /* A power of two, or 0. */
};

static inline void client_index_add(const struct client_index *index, struct client_link *link,
                                    uint64_t client)
{
    link->client = client;
    list_push_front(&index->heads[hash64(&client, sizeof client) & (index->buckets - 1)],
                    &link->list);
}

static inline void client_index_remove(struct client_link *link)
{
    list_remove(&link->list);
}

/* Returns the client's element after `link`, or its first for NULL.  NULL: there is none. */
static inline struct client_link *client_index_next(const struct client_index *index,
                                                    uint64_t client,
                                                    const struct client_link *link)
{
    if (index->buckets == 0) {
        return NULL;
    }
    const struct list *head =
        &index->heads[hash64(&client, sizeof client) & (index->buckets - 1)];
    struct list *at = link == NULL ? head->next : link->list.next;
    while (at != head && LIST_ELEMENT(at, struct client_link, list)->client != client) {
        at = at->next;
    }
    return at == head ? NULL : LIST_ELEMENT(at, struct client_link, list);
}

/* Gives the index `buckets` buckets, a power of two. */
static inline void client_index_resize(struct service *s, struct client_index *index,
                                       size_t buckets)
{
    const struct client_index old = *index;
    if (buckets == old.buckets) {
        return;
    }
    index->buckets = buckets;
    index->heads = table_new(s, buckets, sizeof *index->heads);
    for (size_t i = 0; i < buckets; i++) {
        list_init(&index->heads[i]);
    }
    for (size_t i = 0; i < old.buckets; i++) {
        while (!list_empty(&old.heads[i])) {
            struct client_link *link =
                LIST_ELEMENT(old.heads[i].prev, struct client_link, list);
            list_remove(&link->list);
            client_index_add(index, link, link->client);
        }
    }
    table_free(s, old.heads, old.buckets, sizeof *old.heads);
}

static inline void client_index_free(struct service *s, struct client_index *index)
{
    table_free(s, index->heads, index->buckets, sizeof *index->heads);
}

#endif
