/* SPDX-License-Identifier: Apache-2.0
 *
 * hash_table.h -- a hash table with chaining.
 *
 * Elements embed their links.  Call hash_table_reserve() before hash_table_add(), unless the
 * table has a fixed array of buckets.  If clients choose the keys, the hash function must be
 * seeded, so that no client can fill a single bucket.
 */
#ifndef PAXOS_BASE_HASH_TABLE_H
#define PAXOS_BASE_HASH_TABLE_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct hash_link {
    struct hash_link *next;
};

/* Zero-initialise. */
struct hash_table {
    struct hash_link **first; /* The first link of each bucket. */
    size_t buckets;           /* A power of two; 0: there are none yet. */
    size_t count;
};

/* The element of `type` whose field `member` is `link`.  `link` must not be NULL. */
#define HASH_ELEMENT(link, type, member)                                                       \
    ((type *)(void *)((char *)(link)-offsetof(type, member)))

/* Returns the element's hash. */
typedef uint64_t hash_function(const void *context, const struct hash_link *link);

/* Returns whether the element has this key. */
typedef bool hash_is(const struct hash_link *link, const void *key);

/* The source of a table's array of buckets.  hash_table_malloc.h has one that uses libc. */
struct hash_allocator {
    void *(*allocate)(void *context, size_t size); /* Zeroed memory; NULL: there is none. */
    void (*release)(void *context, void *memory, size_t size); /* `memory` may be NULL. */
    void *context; /* Also passed to the hash function. */
};

/* The first element of the bucket for this hash; NULL: none. */
static inline struct hash_link *hash_table_bucket(const struct hash_table *t, uint64_t hash)
{
    return t->count == 0 ? NULL : t->first[hash & (t->buckets - 1)];
}

/* Returns NULL if there is none. */
static inline struct hash_link *hash_table_find(const struct hash_table *t, uint64_t hash,
                                                hash_is *is, const void *key)
{
    struct hash_link *link = hash_table_bucket(t, hash);
    while (link != NULL && !is(link, key)) {
        link = link->next;
    }
    return link;
}

static inline bool hash_table_full(const struct hash_table *t)
{
    return t->count >= t->buckets;
}

/* The table must have buckets. */
static inline void hash_table_add(struct hash_table *t, struct hash_link *link, uint64_t hash)
{
    struct hash_link **first = &t->first[hash & (t->buckets - 1)];
    link->next = *first;
    *first = link;
    t->count++;
}

static inline void hash_table_remove(struct hash_table *t, struct hash_link *link,
                                     uint64_t hash)
{
    struct hash_link **at = &t->first[hash & (t->buckets - 1)];
    while (*at != link) {
        at = &(*at)->next;
    }
    *at = link->next;
    assert(t->count > 0);
    t->count--;
}

/* Iterates over all elements.  To begin, set `table` and leave the other fields 0.  The current
 * element may be removed, others may not. */
struct hash_walk {
    const struct hash_table *table;
    size_t bucket;
    struct hash_link *next;
};

static inline struct hash_link *hash_table_next(struct hash_walk *walk)
{
    while (walk->next == NULL && walk->bucket < walk->table->buckets) {
        walk->next = walk->table->first[walk->bucket++];
    }
    struct hash_link *link = walk->next;
    walk->next = link == NULL ? NULL : link->next;
    return link;
}

/* Moves all elements into a new array of `buckets`, a power of two.  Without memory for the array,
 * the table stays as it is. */
static inline void hash_table_resize(struct hash_table *t, size_t buckets, hash_function *hash,
                                     struct hash_allocator allocator)
{
    struct hash_link **first = allocator.allocate(allocator.context, buckets * sizeof *first);
    if (first == NULL) {
        return;
    }
    const struct hash_table old = *t;
    *t = (struct hash_table){.first = first, .buckets = buckets};
    struct hash_walk walk = {.table = &old};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        hash_table_add(t, link, hash(allocator.context, link));
    }
    allocator.release(allocator.context, old.first, old.buckets * sizeof *first);
}

/* Makes room for one more element: a new table gets `buckets_first` buckets, a power of two, and
 * a full one twice as many as it has.  Without memory, the chains of a full table just get longer.
 * False: the table has no buckets at all, so nothing can be added. */
static inline bool hash_table_reserve(struct hash_table *t, size_t buckets_first,
                                      hash_function *hash, struct hash_allocator allocator)
{
    if (hash_table_full(t)) {
        hash_table_resize(t, t->buckets == 0 ? buckets_first : 2 * t->buckets, hash, allocator);
    }
    return t->buckets > 0;
}

#endif
