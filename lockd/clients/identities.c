/* SPDX-License-Identifier: Apache-2.0
 *
 * identities.c -- see identities.h.
 */
#include "lockd/clients/identities.h"

#include <stdlib.h>

#include "lockd/os/memory.h"

struct identity *identities_find(const struct identities *all, uint64_t client)
{
    struct identity *found = NULL;
    if (all->table != NULL) {
        HASH_FIND(hh, all->table, &client, sizeof client, found);
    }
    return found;
}

struct identity *identities_add(struct identities *all, uint64_t client)
{
    struct identity *identity = identities_find(all, client);
    if (identity == NULL) {
        identity = calloc(1, sizeof *identity);
        if (identity == NULL) {
            memory_exhausted();
        }
        identity->client = client;
        HASH_ADD(hh, all->table, client, sizeof identity->client, identity);
    }
    return identity;
}

void identities_remove(struct identities *all, uint64_t client)
{
    struct identity *identity = identities_find(all, client);
    if (identity != NULL) {
        HASH_DELETE(hh, all->table, identity);
        free(identity);
    }
}

void identities_free(struct identities *all)
{
    struct identity *identity = NULL;
    struct identity *next = NULL;
    HASH_ITER(hh, all->table, identity, next)
    {
        HASH_DELETE(hh, all->table, identity);
        free(identity);
    }
}
