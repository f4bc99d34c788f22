/* SPDX-License-Identifier: Apache-2.0
 *
 * index.c -- the tables of client caches: names, caches, queues.
 *
 * An entry says that a session has cached a name.  It is in three indexes:
 *
 *     the list of the name        for a command, which must find all sessions that cached it
 *     the list of the session     because the names of a session are freed together
 *     `entries`                   so that no name is recorded twice for a session
 *
 * All sessions share one copy of the name.
 *
 * A name is removed from the table with its last use, but its memory is freed only after the
 * turn, because events borrow it.
 */
#include "lockd/core/cache/cache.h"

#include "lockd/core/base/core.h"
#include "lockd/core/cache/caches.h"

#include "paxos/base/list.h"
#include "paxos/base/pure.h"

/* ------------------------------------------------------------------ buckets */

static uint64_t hash_of_name(const void *context, const struct hash_link *link)
{
    (void)context;
    return HASH_ELEMENT(link, const struct cached_name, by_path)->hash;
}

static bool is_name(const struct hash_link *link, const void *key)
{
    const struct cached_name *name = HASH_ELEMENT(link, const struct cached_name, by_path);
    return bytes_equal(*(const struct bytes *)key, bytes_of(name->path, name->path_size));
}

static uint64_t entry_hash(const struct service *s, const struct client_cache *c,
                           const struct cached_name *name)
{
    return table_hash_pair(s, c->session, name->hash);
}

static uint64_t hash_of_entry(const void *context, const struct hash_link *link)
{
    const struct service *s = context;
    const struct cache_entry *entry = HASH_ELEMENT(link, const struct cache_entry, by_both);
    return entry_hash(s, entry->cache, entry->name);
}

static bool is_entry(const struct hash_link *link, const void *key)
{
    const struct cache_entry *entry = HASH_ELEMENT(link, const struct cache_entry, by_both);
    const struct cache_entry *wanted = key;
    return entry->cache == wanted->cache && entry->name == wanted->name;
}

static uint64_t hash_of_cache(const void *context, const struct hash_link *link)
{
    const struct service *s = context;
    return table_hash_pair(
        s, HASH_ELEMENT(link, const struct client_cache, by_session)->session, 0);
}

static bool has_session(const struct hash_link *link, const void *key)
{
    return HASH_ELEMENT(link, const struct client_cache, by_session)->session ==
           *(const uint64_t *)key;
}

static uint64_t hash_of_queue(const void *context, const struct hash_link *link)
{
    const struct service *s = context;
    const struct command_queue *queue = HASH_ELEMENT(link, const struct command_queue, by_key);
    return table_hash_pair(s, queue->key, queue->one_shot);
}

static bool is_queue(const struct hash_link *link, const void *key)
{
    const struct command_queue *queue = HASH_ELEMENT(link, const struct command_queue, by_key);
    const struct command_queue *wanted = key;
    return queue->key == wanted->key && queue->one_shot == wanted->one_shot;
}

/* -------------------------------------------------------------------- names */

struct cached_name *cached_name_find(const struct service *s, struct bytes path)
{
    if (s->caches->names.count == 0) {
        return NULL;
    }
    struct hash_link *link =
        hash_table_find(&s->caches->names, table_hash_path(s, path), is_name, &path);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct cached_name, by_path);
}

struct cached_name *cached_name_make(struct service *s, struct bytes path)
{
    assert(path.size <= LEASE_PATH_MAX);
    struct cached_name *name = cached_name_find(s, path);
    if (name == NULL) {
        name = table_new(s, 1, sizeof *name + path.size);
        *name = (struct cached_name){.hash = table_hash_path(s, path),
                                     .path_size = (uint16_t)path.size};
        if (path.size > 0) {
            memcpy(name->path, path.data, path.size);
        }
        table_insert(s, &s->caches->names, &name->by_path, hash_of_name);
        s->caches->names_bytes += path.size;
    }
    return name;
}

void cached_name_unref(struct service *s, struct cached_name *name)
{
    while (name != NULL) {
        assert(name->uses > 0);
        if (--name->uses > 0) {
            return;
        }
        assert(name->entries == NULL && name->marks == NULL && name->awaited == 0);
        assert(name->absent_link == NULL && name->awaited_absent_names == 0);
        struct cached_name *directory = name->directory;
        name->directory = NULL;
        table_remove(s, &s->caches->names, &name->by_path, hash_of_name);
        s->caches->names_bytes -= name->path_size;
        name->by_path.next = s->caches->unused;
        s->caches->unused = &name->by_path;
        name = directory;
    }
}

void caches_recycle(struct service *s)
{
    while (s->caches->unused != NULL) {
        struct cached_name *name = HASH_ELEMENT(s->caches->unused, struct cached_name, by_path);
        s->caches->unused = name->by_path.next;
        table_free(s, name, 1, sizeof *name + name->path_size);
    }
    s->caches->swept = 0;
    s->caches->visits = CACHE_VISITS_TURN;
}

/* -------------------------------------------------------------------- caches */

struct client_cache *client_cache_find(const struct service *s, uint64_t session)
{
    if (s->caches->caches_by_session.count == 0) {
        return NULL;
    }
    struct hash_link *link = hash_table_find(
        &s->caches->caches_by_session, table_hash_pair(s, session, 0), has_session, &session);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct client_cache, by_session);
}

struct client_cache *client_cache_new(struct service *s, uint64_t session)
{
    struct caches *all = s->caches;
    assert(client_cache_find(s, session) == NULL);
    struct client_cache *c = table_new(s, 1, sizeof *c);
    *c = (struct client_cache){.session = session, .current = true, .lease_over = true};
    c->owed_end = &c->owed;
    table_insert(s, &all->caches_by_session, &c->by_session, hash_of_cache);
    client_index_resize(s, &all->clients, all->caches_by_session.buckets);

    LIST_THIN_PUSH_FRONT(&all->all, c, all_next, all_link);
    all->all_count++;
    return c;
}

void client_cache_bind(struct service *s, struct client_cache *c, uint64_t client)
{
    assert(!c->bound);
    c->client = client;
    c->bound = true;
    client_index_add(&s->caches->clients, &c->by_client, client);
}

void client_cache_unbind(struct client_cache *c)
{
    if (!c->bound) {
        return;
    }
    client_index_remove(&c->by_client);
    c->bound = false;
    c->unsent = NULL; /* Without a connection nothing can be sent. */
}

struct client_cache *client_cache_of_client(const struct service *s, uint64_t client)
{
    struct client_link *link = client_index_next(&s->caches->clients, client, NULL);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct client_cache, by_client);
}

void client_cache_replace(struct service *s, struct client_cache *c)
{
    assert(c->current);
    client_cache_unbind(c);
    table_remove(s, &s->caches->caches_by_session, &c->by_session, hash_of_cache);
    c->current = false;
}

void client_caches_remove_all(struct service *s)
{
    struct caches *all = s->caches;
    all->caches_by_session.count = 0;
    table_end(s, &all->caches_by_session);
    client_index_free(s, &all->clients);
    all->clients = (struct client_index){0};
    for (struct client_cache *c = all->all, *next; c != NULL; c = next) {
        next = c->all_next;
        c->current = c->bound = c->sending = false;
        c->unsent = NULL;
        client_cache_remove(s, c);
    }
}

void client_cache_free(struct service *s, struct client_cache *c)
{
    assert(c->entries == NULL && c->owed == NULL && c->count == 0 && !c->sending);
    if (c->current) {
        client_cache_replace(s, c);
    }
    LIST_THIN_REMOVE(c, all_next, all_link);
    s->caches->all_count--;
    s->caches->swept++;
    table_free(s, c, 1, sizeof *c);
}

/* --------------------------------------------------------------------- entries */

struct cache_entry *cache_entry_find(const struct service *s, const struct client_cache *c,
                                     const struct cached_name *name)
{
    if (s->caches->entries.count == 0) {
        return NULL;
    }
    const struct cache_entry key = {.cache = (struct client_cache *)c,
                                    .name = (struct cached_name *)name};
    struct hash_link *link =
        hash_table_find(&s->caches->entries, entry_hash(s, c, name), is_entry, &key);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct cache_entry, by_both);
}

struct bytes cache_principal(const struct service *s, const struct client_cache *c)
{
    struct lease_session session;
    return lease_session_get(s->state, c->session, &session) ? session.principal : bytes_of("", 0);
}

static uint64_t share_bytes(const struct cached_name *name)
{
    return name->path_size > CACHED_NAME_BYTES ? name->path_size : CACHED_NAME_BYTES;
}

enum { MEMORY_PER_SHARE_BYTE = 2 }; /* A name also has an entry, and links. */

uint64_t caches_bytes(const struct service *s)
{
    return MEMORY_PER_SHARE_BYTE * s->caches->shares.whole.amount;
}

uint64_t caches_bytes_of(const struct service *s, struct bytes principal)
{
    const struct shares *users = &s->caches->shares;
    return MEMORY_PER_SHARE_BYTE * share_amount(share_find(users, &users->whole, principal));
}

struct bytes caches_largest_user(const struct service *s)
{
    const struct share *largest = share_part(&s->caches->shares.whole, 0);
    return largest != NULL ? share_name(largest) : bytes_of("", 0);
}

void cache_entry_new(struct service *s, struct client_cache *c, struct cached_name *name)
{
    struct caches *all = s->caches;
    assert(cache_entry_find(s, c, name) == NULL);
    struct cache_entry *entry = table_new(s, 1, sizeof *entry);
    *entry = (struct cache_entry){.cache = c, .name = name};
    table_insert(s, &all->entries, &entry->by_both, hash_of_entry);
    LIST_THIN_PUSH_FRONT(&name->entries, entry, name_next, name_link);
    LIST_THIN_PUSH_FRONT(&c->entries, entry, cache_next, cache_link);
    name->uses++;
    if (c->count++ == 0) {
        c->share = share_make(&all->shares, &all->shares.whole, cache_principal(s, c));
    }
    share_add(c->share, share_bytes(name));
    all->count++;
}

static void remove_from_indexes(struct service *s, struct cache_entry *entry)
{
    table_remove(s, &s->caches->entries, &entry->by_both, hash_of_entry);
    LIST_THIN_REMOVE(entry, name_next, name_link);
    LIST_THIN_REMOVE(entry, cache_next, cache_link);
    if (entry->name->entries == NULL && entry->name->absent_link != NULL) {
        LIST_THIN_REMOVE(entry->name, absent_next, absent_link);
    }
}

void cache_entry_invalidate(struct service *s, struct cache_entry *entry)
{
    struct client_cache *c = entry->cache;
    s->caches->swept++;
    remove_from_indexes(s, entry);
    entry->cache_next = NULL;
    *c->owed_end = entry;
    c->owed_end = &entry->cache_next;
    if (c->unsent == NULL && c->bound) {
        c->unsent = entry;
    }
}

void cache_entry_free(struct service *s, struct cache_entry *entry)
{
    struct client_cache *c = entry->cache;
    s->caches->swept++;
    if (entry->name_link != NULL) {
        remove_from_indexes(s, entry);
    } else {
        assert(c->owed == entry);
        c->owed = entry->cache_next;
        c->owed_end = c->owed == NULL ? &c->owed : c->owed_end;
        c->unsent = c->unsent == entry ? entry->cache_next : c->unsent;
    }
    (void)share_subtract(&s->caches->shares, c->share, share_bytes(entry->name));
    c->share = --c->count > 0 ? c->share : NULL;
    s->caches->count--;
    cached_name_unref(s, entry->name);
    table_free(s, entry, 1, sizeof *entry);
}

/* -------------------------------------------------------------------- queues */

struct command_queue *command_queue_find(const struct service *s, uint64_t key, bool one_shot)
{
    if (s->caches->queues.count == 0) {
        return NULL;
    }
    const struct command_queue wanted = {.key = key, .one_shot = one_shot};
    struct hash_link *link = hash_table_find(
        &s->caches->queues, table_hash_pair(s, key, one_shot), is_queue, &wanted);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct command_queue, by_key);
}

struct command_queue *command_queue_make(struct service *s, uint64_t key, bool one_shot)
{
    struct command_queue *queue = command_queue_find(s, key, one_shot);
    if (queue == NULL) {
        queue = table_new(s, 1, sizeof *queue);
        *queue = (struct command_queue){.key = key, .one_shot = one_shot};
        queue->held_end = &queue->held;
        table_insert(s, &s->caches->queues, &queue->by_key, hash_of_queue);
    }
    return queue;
}

void command_queue_free_if_empty(struct service *s, struct command_queue *queue)
{
    if (queue->held == NULL && queue->in_flight == 0) {
        table_remove(s, &s->caches->queues, &queue->by_key, hash_of_queue);
        table_free(s, queue, 1, sizeof *queue);
    }
}

void command_queues_each(struct service *s,
                         void (*visit)(struct service *s, struct command_queue *queue))
{
    struct hash_walk walk = {.table = &s->caches->queues};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        visit(s, HASH_ELEMENT(link, struct command_queue, by_key));
    }
}

/* --------------------------------------------------------------------- life */

void cache_index_free(struct service *s)
{
    struct caches *all = s->caches;
    assert(all->all == NULL);
    caches_recycle(s);
    table_end(s, &all->names);
    table_end(s, &all->entries);
    table_end(s, &all->caches_by_session);
    table_end(s, &all->queues);
    client_index_free(s, &all->clients);
    table_free(s, all->everything, 1, sizeof *all->everything);
    table_free(s, all->sent_names, all->sent_names_capacity, sizeof *all->sent_names);
}

/* Checks the counters of a name. */
static void check_name(const struct service *s, const struct cached_name *name)
{
    uint32_t entries = 0;
    uint32_t marks = 0;
    uint32_t existence = 0;
    uint32_t sight = 0;
    uint32_t absent = 0;
    for (const struct cache_entry *entry = name->entries; entry != NULL;
         entry = entry->name_next) {
        assert(*entry->name_link == entry && cache_entry_find(s, entry->cache, name) == entry);
        entries++;
    }
    for (const struct mark *m = name->marks; m != NULL; m = m->name_next) {
        assert(m->name == name && *m->name_link == m);
        marks++;
        existence += m->existence;
        sight += m->sight;
    }
    for (const struct cached_name *n = name->absent; n != NULL; n = n->absent_next) {
        assert(n->directory == name && *n->absent_link == n && n->entries != NULL);
        absent++;
    }
    assert(existence == name->existence && sight == name->sight);
    assert(entries + marks + absent + name->awaited <= name->uses && name->uses > 0);
}

static uint32_t check_cache(const struct client_cache *c)
{
    uint32_t count = 0;
    for (const struct cache_entry *entry = c->entries; entry != NULL;
         entry = entry->cache_next) {
        assert(entry->cache == c && *entry->cache_link == entry && entry->number == 0);
        count++;
    }
    bool sent = true;
    uint64_t number = 0;
    for (const struct cache_entry *entry = c->owed; entry != NULL; entry = entry->cache_next) {
        assert(entry->cache == c && entry->name_link == NULL);
        sent = sent && entry != c->unsent;
        if (c->bound) {
            assert(sent == (entry->number != 0) && (!sent || entry->number >= number));
        }
        number = entry->number;
        count++;
    }
    assert(count == c->count && *c->owed_end == NULL);
    return count;
}

void cache_index_check(const struct service *s)
{
    uint32_t names = 0;
    uint64_t counted = 0; /* The sum of all `awaited_absent_names`. */
    uint64_t expected = 0;
    struct hash_walk walk = {.table = &s->caches->names};
    for (const struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        const struct cached_name *n = HASH_ELEMENT(link, const struct cached_name, by_path);
        check_name(s, n);
        names++;
        counted += n->awaited_absent_names;
        expected += n->directory == NULL ? 0 : n->awaited;
    }
    assert(names == s->caches->names.count && counted == expected);
    uint32_t count = 0;
    for (const struct client_cache *c = s->caches->all; c != NULL; c = c->all_next) {
        assert(*c->all_link == c);
        assert(c->current == (client_cache_find(s, c->session) == c));
        assert(!c->bound || (c->current && c->by_client.client == c->client));
        count += check_cache(c);
    }
    assert(count == s->caches->count && s->caches->entries.count <= count);
}
