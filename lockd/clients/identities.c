/* SPDX-License-Identifier: Apache-2.0
 *
 * identities.c -- see identities.h.
 */
#include "lockd/clients/identities.h"

#include <stdlib.h>

#include "lockd/os/memory.h"
#include "paxos/base/hash.h"
#include "paxos/base/hash_table_malloc.h"

enum { BUCKETS_FIRST = 64 };

static struct identity *identity_at(const struct hash_link *link)
{
    return HASH_ELEMENT(link, struct identity, by_client);
}

static uint64_t hash_of_identity(const void *context, const struct hash_link *link)
{
    (void)context;
    return hash64(&identity_at(link)->client, sizeof(uint64_t));
}

static bool has_client(const struct hash_link *link, const void *client)
{
    return identity_at(link)->client == *(const uint64_t *)client;
}

struct identity *identities_find(const struct identities *all, uint64_t client)
{
    if (all->table.count == 0) {
        return NULL; /* Saves each request the hash, where no client identifies itself. */
    }
    const struct hash_link *link =
        hash_table_find(&all->table, hash64(&client, sizeof client), has_client, &client);
    return link == NULL ? NULL : identity_at(link);
}

struct identity *identities_add(struct identities *all, uint64_t client)
{
    struct identity *identity = identities_find(all, client);
    if (identity == NULL) {
        identity = calloc(1, sizeof *identity);
        if (identity == NULL ||
            !hash_table_reserve(&all->table, BUCKETS_FIRST, hash_of_identity, HASH_MALLOC)) {
            memory_exhausted();
        }
        identity->client = client;
        hash_table_add(&all->table, &identity->by_client, hash64(&client, sizeof client));
    }
    return identity;
}

void identities_remove(struct identities *all, uint64_t client)
{
    struct identity *identity = identities_find(all, client);
    if (identity != NULL) {
        hash_table_remove(&all->table, &identity->by_client, hash64(&client, sizeof client));
        free(identity);
    }
}

void identities_free(struct identities *all)
{
    struct hash_walk walk = {.table = &all->table};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        free(identity_at(link));
    }
    free(all->table.first);
    all->table = (struct hash_table){.buckets = 0};
}
