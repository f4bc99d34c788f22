/* SPDX-License-Identifier: Apache-2.0
 *
 * cache_table.c -- see cache_table.h.
 *
 * The hash leaves out the cell's name.  So all names of a node are in the same chain.
 */
#include "libclient/engine/cache_table.h"

#include "paxos/base/hash_table_malloc.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum { BUCKETS_FIRST = 64 };

struct cached_name {
    struct hash_link by_name;
    struct cached_name *older, *newer;
    uint64_t hash;
    struct answer *get;  /* NULL: not cached. */
    struct answer *stat; /* NULL: not cached. */
    size_t bytes;        /* Including the answers. */
    size_t size;         /* Of `name`. */
    size_t below;        /* Offset in `name` of the part after "/ls/<cell>". */
    char name[];
};

/* ---------------------------------------------------------------------- names */

/* Returns the offset of the part after "/ls/<cell>". */
static size_t below_cell(struct bytes name)
{
    static const char prefix[] = "/ls/";
    const size_t prefix_size = sizeof prefix - 1;
    if (name.size < prefix_size || memcmp(name.chars, prefix, prefix_size) != 0) {
        return name.size;
    }
    const char *slash = memchr(name.chars + prefix_size, '/', name.size - prefix_size);
    return slash == NULL ? name.size : (size_t)(slash - name.chars);
}

/* Hashes eight bytes at a time.  Names come from the program itself, so collisions could
 * only slow down that program. */
static uint64_t hash_of(const char *data, size_t size)
{
    const uint64_t factor = UINT64_C(0x9e3779b97f4a7c15);
    uint64_t hash = size * factor;
    while (size > 0) {
        uint64_t word = 0;
        const size_t taken = size < sizeof word ? size : sizeof word;
        memcpy(&word, data, taken);
        hash = (hash ^ word) * factor;
        hash ^= hash >> 32;
        data += taken;
        size -= taken;
    }
    return hash;
}

static uint64_t hash_below(struct bytes name, size_t below)
{
    return hash_of(name.chars + below, name.size - below);
}

static struct cached_name *name_of(struct hash_link *link)
{
    return link == NULL ? NULL : HASH_ELEMENT(link, struct cached_name, by_name);
}

static bool same_name(const struct cached_name *n, uint64_t hash, struct bytes name)
{
    return n->hash == hash && n->size == name.size &&
           memcmp(n->name, name.chars, name.size) == 0;
}

static bool same_node(const struct cached_name *n, uint64_t hash, struct bytes name,
                      size_t below)
{
    const size_t size = name.size - below;
    return n->hash == hash && n->size - n->below == size &&
           memcmp(n->name + n->below, name.chars + below, size) == 0;
}

static struct cached_name *find_name(const struct cache_table *table, struct bytes name)
{
    const uint64_t hash = hash_below(name, below_cell(name));
    struct cached_name *n = name_of(hash_table_bucket(&table->names, hash));
    while (n != NULL && !same_name(n, hash, name)) {
        n = name_of(n->by_name.next);
    }
    return n;
}

/* ----------------------------------------------------------------------- table */

static uint64_t hash_of_link(const void *context, const struct hash_link *link)
{
    (void)context;
    return HASH_ELEMENT(link, const struct cached_name, by_name)->hash;
}

/* NULL: out of memory. */
static struct cached_name *add_name(struct cache_table *table, struct bytes name)
{
    if (!hash_table_reserve(&table->names, BUCKETS_FIRST, hash_of_link, HASH_MALLOC)) {
        return NULL;
    }
    struct cached_name *n = calloc(1, sizeof *n + name.size);
    if (n == NULL) {
        return NULL;
    }
    memcpy(n->name, name.chars, name.size);
    n->size = name.size;
    n->below = below_cell(name);
    n->hash = hash_below(name, n->below);
    n->older = table->newest;
    *(table->newest != NULL ? &table->newest->newer : &table->oldest) = n;
    table->newest = n;
    hash_table_add(&table->names, &n->by_name, n->hash);
    return n;
}

static void remove_name(struct cache_table *table, struct cached_name *n)
{
    hash_table_remove(&table->names, &n->by_name, n->hash);
    *(n->older != NULL ? &n->older->newer : &table->oldest) = n->newer;
    *(n->newer != NULL ? &n->newer->older : &table->newest) = n->older;
    table->bytes -= n->bytes;
    answer_free(n->get);
    answer_free(n->stat);
    free(n);
}

void cache_table_clear(struct cache_table *table)
{
    while (table->oldest != NULL) {
        remove_name(table, table->oldest);
    }
    assert(table->names.count == 0 && table->bytes == 0);
}

void cache_table_end(struct cache_table *table)
{
    cache_table_clear(table);
    free(table->names.first);
    *table = (struct cache_table){.bytes = 0};
}

void cache_table_drop(struct cache_table *table, struct bytes name)
{
    const size_t below = below_cell(name);
    const uint64_t hash = hash_below(name, below);
    struct cached_name *next;
    for (struct cached_name *n = name_of(hash_table_bucket(&table->names, hash)); n != NULL;
         n = next) {
        next = name_of(n->by_name.next);
        if (same_node(n, hash, name, below)) {
            remove_name(table, n);
        }
    }
}

/* -------------------------------------------------------------------- answers */

static void set_bytes(struct cache_table *table, struct cached_name *n)
{
    const size_t bytes = sizeof *n + n->size + answer_bytes(n->get) + answer_bytes(n->stat);
    table->bytes += bytes - n->bytes;
    n->bytes = bytes;
}

void cache_table_put(struct cache_table *table, struct bytes name, bool is_get,
                     struct answer *answer)
{
    struct cached_name *n = answer == NULL ? NULL : find_name(table, name);
    if (n == NULL && answer != NULL) {
        n = add_name(table, name);
    }
    if (n == NULL) {
        answer_free(answer);
        return;
    }
    /* Both are dropped, because the other answer may describe an older state. */
    answer_free(n->get);
    answer_free(n->stat);
    n->get = is_get ? answer : NULL;
    n->stat = is_get ? NULL : answer;
    set_bytes(table, n);
    while (table->names.count > CACHED_NAMES_MAX || table->bytes > CACHED_BYTES_MAX) {
        remove_name(table, table->oldest);
    }
}

struct answer **cache_table_lookup(struct cache_table *table, struct bytes name,
                                   bool is_get, uint64_t if_instance)
{
    struct cached_name *n = find_name(table, name);
    if (n == NULL) {
        return NULL;
    }
    const struct answer *either = n->get != NULL ? n->get : n->stat;
    const bool is_absent = either->public.rc == LOCKD_E_NO_NODE;
    if (if_instance != LEASE_ANY && (is_absent || either->public.stat.instance != if_instance)) {
        return NULL; /* The cell decides which error this is. */
    }
    if (is_absent) {
        return n->get != NULL ? &n->get : &n->stat;
    }
    if (!is_get && n->stat == NULL) {
        n->stat = answer_copy(n->get, /* content= */ false);
        set_bytes(table, n);
    }
    struct answer **entry = is_get ? &n->get : &n->stat;
    return *entry != NULL ? entry : NULL;
}

void cache_table_check(const struct cache_table *table)
{
    size_t count = 0;
    size_t bytes = 0;
    for (const struct cached_name *n = table->oldest; n != NULL; n = n->newer) {
        assert(n->get != NULL || n->stat != NULL);
        assert(n->newer != NULL ? n->newer->older == n : table->newest == n);
        bytes += n->bytes;
        count++;
    }
    assert(count == table->names.count && bytes == table->bytes);
}
