/* SPDX-License-Identifier: Apache-2.0
 *
 * cache_table.h -- a session's cached answers, by name.
 *
 * For each name the table stores the answer to a get, to a stat, or to both.  The answer may
 * also be that there is no such node.
 *
 * Lookups use the name as the program wrote it.  Invalidation ignores the cell's name in it,
 * since /ls/local/x and /ls/prod/x may be the same node.
 */
#ifndef LIBCLIENT_ENGINE_CACHE_TABLE_H
#define LIBCLIENT_ENGINE_CACHE_TABLE_H

#include "libclient/engine/answer.h"
#include "paxos/base/hash_table.h"

enum {
    /* Per session.  Beyond that the oldest names are dropped. */
    CACHED_NAMES_MAX = 10000,
    CACHED_BYTES_MAX = 64 * 1024 * 1024,
};

struct cached_name;

/* Empty when zero-initialised. */
struct cache_table {
    struct hash_table names;
    struct cached_name *oldest, *newest;
    size_t bytes;
};

void cache_table_clear(struct cache_table *table);
void cache_table_end(struct cache_table *table); /* Also frees the table's memory. */

/* Drops the cached answers for the node `name`, whatever cell name they were cached under. */
void cache_table_drop(struct cache_table *table, struct bytes name);

/* Stores the answer to a get or a stat of `name`, and drops the previous ones.  Takes
 * ownership of `answer`, which may be NULL.  Without memory nothing is stored. */
void cache_table_put(struct cache_table *table, struct bytes name, bool is_get,
                     struct answer *answer);

/* Finds the answer to a get or a stat of `name`.  Unless `if_instance` is LEASE_ANY, the
 * answer must be about that instance.  NULL: not cached. */
struct answer **cache_table_lookup(struct cache_table *table, struct bytes name,
                                   bool is_get, uint64_t if_instance);

void cache_table_check(const struct cache_table *table);

#endif
