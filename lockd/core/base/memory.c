/* SPDX-License-Identifier: Apache-2.0
 *
 * memory.c -- tables and other memory of the service, from the allocator of its owner.
 */
#include "lockd/core/base/core.h"

#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

enum { BUCKETS_FIRST = 64 }; /* Initial size of a hash table. */

void *table_new(struct service *s, size_t count, size_t size)
{
    assert(count > 0 && count <= SIZE_MAX / size);
    void *table = s->allocator.allocate(s->allocator.context, count * size);
    if (table == NULL) {
        s->allocator.exhausted(s->allocator.context);
    }
    return table;
}

void table_free(struct service *s, void *table, size_t count, size_t size)
{
    if (table != NULL) {
        s->allocator.release(s->allocator.context, table, count * size);
    }
}

void *table_grow(struct service *s, void *table, size_t used, size_t *capacity, size_t wanted,
                 size_t size)
{
    assert(used <= *capacity);
    if (wanted <= *capacity) {
        return table;
    }
    size_t larger = *capacity == 0 ? wanted : *capacity;
    while (larger < wanted) {
        larger *= 2;
    }
    void *grown = table_new(s, larger, size);
    if (used > 0) {
        memcpy(grown, table, used * size);
    }
    table_free(s, table, *capacity, size);
    *capacity = larger;
    return grown;
}

void *module_new(struct service *s, size_t size)
{
    void *module = table_new(s, 1, size);
    memset(module, 0, size);
    return module;
}

void module_free(struct service *s, void *module, size_t size)
{
    table_free(s, module, 1, size);
}

/* --------------------------------------------------------------- hash tables */

static void *allocate_buckets(void *s, size_t size)
{
    return module_new(s, size);
}

static void release_buckets(void *s, void *first, size_t size)
{
    table_free(s, first, 1, size);
}

struct hash_allocator table_allocator(struct service *s)
{
    return (struct hash_allocator){allocate_buckets, release_buckets, s};
}

void table_insert(struct service *s, struct hash_table *t, struct hash_link *link,
                  hash_function *hash)
{
    (void)hash_table_reserve(t, BUCKETS_FIRST, hash, table_allocator(s));
    hash_table_add(t, link, hash(s, link));
}

void table_remove(const struct service *s, struct hash_table *t, struct hash_link *link,
                  hash_function *hash)
{
    hash_table_remove(t, link, hash(s, link));
}

void table_end(struct service *s, struct hash_table *t)
{
    assert(t->count == 0);
    table_free(s, t->first, t->buckets, sizeof *t->first);
    *t = (struct hash_table){.buckets = 0};
}

uint64_t table_hash_path(const struct service *s, struct bytes path)
{
    return path.size == 0 ? 0 : hash64_seeded(path.data, path.size, s->config.paxos.seed);
}

uint64_t table_hash_pair(const struct service *s, uint64_t a, uint64_t b)
{
    const uint64_t key[2] = {a, b};
    return hash64_seeded(key, sizeof key, s->config.paxos.seed);
}
