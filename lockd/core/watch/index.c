/* SPDX-License-Identifier: Apache-2.0
 *
 * index.c -- finds the watches of a name, of a client, and of a change.
 *
 * A watch is in three indexes.  A change finds it by name, and a WATCH_REMOVE by client and
 * number.  The list of the client's watches serves to remove them together:
 *
 *     by_id (client, number) ----.
 *                                v
 *     watchers (client) -----> watch ---> next of the client
 *                                ^
 *     names (path) --> scope ----'
 *
 * A change of /a/b/c looks up /a/b/c and /a/b.  Only if there are watches of subtrees does
 * it look up /a and the root.  Watches of the same name share one copy of it.
 */
#include "lockd/core/watch/watch.h"

#include "lockd/core/chain.h"
#include "lockd/core/core.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

static_assert(sizeof(struct watch) <= 104, "a million watches take 100 MB, besides names");

/* ------------------------------------------------------------------ buckets */

static uint64_t hash_of_name(const void *context, const struct hash_link *link)
{
    (void)context;
    return HASH_ELEMENT(link, const struct watched_name, by_path)->hash;
}

static bool is_name(const struct hash_link *link, const void *key)
{
    const struct watched_name *name = HASH_ELEMENT(link, const struct watched_name, by_path);
    return bytes_equal(*(const struct bytes *)key, bytes_of(name->path, name->path_size));
}

static struct watched_name *find_name(const struct service *s, struct bytes path)
{
    struct hash_link *link =
        hash_table_find(&s->watches->names, table_hash_path(s, path), is_name, &path);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct watched_name, by_path);
}

static uint64_t hash_of_watch(const void *context, const struct hash_link *link)
{
    const struct service *s = context;
    const struct watch *w = HASH_ELEMENT(link, const struct watch, by_id);
    return table_hash_pair(s, w->watcher->client, w->id);
}

static bool is_watch(const struct hash_link *link, const void *key)
{
    const struct watch *w = HASH_ELEMENT(link, const struct watch, by_id);
    const uint64_t *wanted = key;
    return w->watcher->client == wanted[0] && w->id == wanted[1];
}

static uint64_t client_hash(uint64_t client)
{
    return hash64(&client, sizeof client);
}

static uint64_t hash_of_watcher(const void *context, const struct hash_link *link)
{
    (void)context;
    return client_hash(HASH_ELEMENT(link, const struct watcher, by_client)->client);
}

static bool is_watcher(const struct hash_link *link, const void *key)
{
    return HASH_ELEMENT(link, const struct watcher, by_client)->client ==
           *(const uint64_t *)key;
}

/* ----------------------------------------------------------------- watchers */

struct watcher *watcher_find(const struct service *s, uint64_t client)
{
    struct hash_link *link =
        hash_table_find(&s->watches->watchers, client_hash(client), is_watcher, &client);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct watcher, by_client);
}

struct watcher *watcher_make(struct service *s, uint64_t client)
{
    struct watcher *c = watcher_find(s, client);
    if (c == NULL) {
        c = table_new(s, 1, sizeof *c);
        *c = (struct watcher){.client = client, .quiet_ms = s->now_ms};
        list_push_back(&s->watches->quiet, &c->quiet);
        table_insert(s, &s->watches->watchers, &c->by_client, hash_of_watcher);
    }
    return c;
}

void watcher_free(struct service *s, struct watcher *c)
{
    assert(c->count == 0 && c->behind_link == NULL);
    list_remove(&c->quiet);
    table_remove(s, &s->watches->watchers, &c->by_client, hash_of_watcher);
    table_free(s, c, 1, sizeof *c);
}

void watcher_not_quiet(const struct service *s, struct watcher *c)
{
    if (c->quiet_ms != s->now_ms) {
        c->quiet_ms = s->now_ms;
        list_remove(&c->quiet);
        list_push_back(&s->watches->quiet, &c->quiet);
    }
}

void watchers_each(struct service *s, void (*visit)(struct service *s, struct watcher *c))
{
    struct hash_walk walk = {.table = &s->watches->watchers};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        visit(s, HASH_ELEMENT(link, struct watcher, by_client));
    }
}

/* ------------------------------------------------------------------ watches */

static struct watch **scope_first(struct watched_name *name, uint8_t scope)
{
    assert(scope >= SERVICE_SCOPE_NODE && scope <= SERVICE_SCOPE_SUBTREE);
    return &name->watches[scope - SERVICE_SCOPE_NODE];
}

static struct watched_name *name_make(struct service *s, struct bytes path)
{
    assert(path.size <= LEASE_PATH_MAX);
    struct watched_name *name = find_name(s, path);
    if (name == NULL) {
        name = table_new(s, 1, sizeof *name + path.size);
        *name = (struct watched_name){.hash = table_hash_path(s, path),
                                      .path_size = (uint16_t)path.size};
        if (path.size > 0) {
            memcpy(name->path, path.data, path.size);
        }
        table_insert(s, &s->watches->names, &name->by_path, hash_of_name);
    }
    return name;
}

static void name_unref(struct service *s, struct watched_name *name)
{
    if (--name->count > 0) {
        return;
    }
    table_remove(s, &s->watches->names, &name->by_path, hash_of_name);
    table_free(s, name, 1, sizeof *name + name->path_size);
}

struct watch *watch_find(const struct service *s, uint64_t client, uint64_t id)
{
    const uint64_t key[2] = {client, id};
    struct hash_link *link =
        hash_table_find(&s->watches->by_id, table_hash_pair(s, client, id), is_watch, key);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct watch, by_id);
}

struct watch *watch_make(struct service *s, struct watcher *c, uint64_t id,
                         enum service_scope scope, struct bytes path)
{
    struct watches *all = s->watches;
    assert(watch_find(s, c->client, id) == NULL);
    struct watch *w = table_new(s, 1, sizeof *w);
    *w = (struct watch){
        .watcher = c, .name = name_make(s, path), .id = id, .scope = (uint8_t)scope};
    table_insert(s, &all->by_id, &w->by_id, hash_of_watch);
    CHAIN_ADD(scope_first(w->name, w->scope), w, name_next, name_link);
    w->name->count++;
    CHAIN_ADD(&c->watches, w, client_next, client_link);
    c->count++;
    all->subtrees += scope == SERVICE_SCOPE_SUBTREE;
    return w;
}

void watch_free(struct service *s, struct watch *w)
{
    struct watches *all = s->watches;
    table_remove(s, &all->by_id, &w->by_id, hash_of_watch);
    CHAIN_REMOVE(w, name_next, name_link);
    CHAIN_REMOVE(w, client_next, client_link);
    w->watcher->count--;
    all->subtrees -= w->scope == SERVICE_SCOPE_SUBTREE;
    name_unref(s, w->name);
    table_free(s, w, 1, sizeof *w);
}

/* ------------------------------------------------------------------- changes */

/* The bits of enum service_watched that a change matches for a watch of the node itself. */
static uint32_t kinds_of_node(const struct lease_event *event)
{
    switch (event->change) {
    case LEASE_CREATED:
        return event->kind == LEASE_FILE ? SERVICE_WATCH_CONTENT : 0;
    case LEASE_WRITTEN:
        return SERVICE_WATCH_CONTENT;
    case LEASE_DELETED:
        return SERVICE_WATCH_DELETE;
    case LEASE_ACL_CHANGED:
        return SERVICE_WATCH_ACL;
    case LEASE_GRANTED:
    case LEASE_RELEASED:
        return SERVICE_WATCH_LOCK;
    case LEASE_CONTENDED:
        return SERVICE_WATCH_CONFLICT;
    case LEASE_RELOCATED: /* It concerns no single node. */
        break;
    }
    return 0;
}

/* The same for a watch of the node's directory. */
static uint32_t kinds_of_child(const struct lease_event *event)
{
    return event->change == LEASE_CREATED || event->change == LEASE_DELETED
               ? SERVICE_WATCH_CHILD
               : 0;
}

struct matching {
    void (*visit)(void *context, struct watch *w, uint32_t kinds, bool is_child);
    void *context;
};

static void visit_scope(const struct matching *m, struct watched_name *name, uint8_t scope,
                        uint32_t kinds, bool is_child)
{
    for (struct watch *w = *scope_first(name, scope), *next; w != NULL; w = next) {
        next = w->name_next;
        m->visit(m->context, w, kinds, is_child);
    }
}

/* Visits the watches of the directories above.  To a watch of the parent directory itself,
 * the change is one of a child.  To watches of children and subtrees, it is also a change of
 * the node. */
static void match_above(const struct service *s, const struct matching *m, struct bytes path,
                        uint32_t own, uint32_t child)
{
    bool is_parent = true;
    while (path.size > 0 && (is_parent || s->watches->subtrees > 0)) {
        path = lease_directory_of(path);
        struct watched_name *name = find_name(s, path);
        if (name != NULL && is_parent) {
            visit_scope(m, name, SERVICE_SCOPE_NODE, child, /* is_child= */ true);
            visit_scope(m, name, SERVICE_SCOPE_CHILDREN, own | child, /* is_child= */ true);
        }
        if (name != NULL) {
            visit_scope(m, name, SERVICE_SCOPE_SUBTREE, own | child, /* is_child= */ true);
        }
        is_parent = false;
    }
}

void watch_match(const struct service *s, const struct lease_event *event,
                 void (*visit)(void *context, struct watch *w, uint32_t kinds, bool is_child),
                 void *context)
{
    if (s->watches->by_id.count == 0) {
        return;
    }
    const struct matching m = {.visit = visit, .context = context};
    const uint32_t own = kinds_of_node(event);
    struct watched_name *name = find_name(s, event->path);
    if (name != NULL) {
        visit_scope(&m, name, SERVICE_SCOPE_NODE, own, /* is_child= */ false);
        visit_scope(&m, name, SERVICE_SCOPE_SUBTREE, own, /* is_child= */ false);
    }
    match_above(s, &m, event->path, own, kinds_of_child(event));
}

/* --------------------------------------------------------------------- life */

void watch_index_free(struct service *s)
{
    struct watches *all = s->watches;
    table_end(s, &all->names);
    table_end(s, &all->by_id);
    table_end(s, &all->watchers);
}

/* Asserts that each watch of the client is found by its number and its name. */
static uint32_t check_watches(const struct service *s, const struct watcher *c)
{
    uint32_t count = 0;
    for (const struct watch *w = c->watches; w != NULL; w = w->client_next) {
        assert(w->watcher == c && *w->client_link == w && *w->name_link == w);
        assert(watch_find(s, c->client, w->id) == w);
        assert(find_name(s, bytes_of(w->name->path, w->name->path_size)) == w->name);
        count++;
    }
    assert(count == c->count);
    return count;
}

void watchers_check(const struct service *s)
{
    const struct watches *all = s->watches;
    uint32_t watches = 0;
    uint32_t watchers = 0;
    struct hash_walk walk = {.table = &all->watchers};
    for (const struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        const struct watcher *c = HASH_ELEMENT(link, const struct watcher, by_client);
        assert(c->count > 0 || (c->slow && c->behind_link == NULL));
        assert(!c->in_sweep || (c->behind_link != NULL && all->sweep.running && !c->slow));
        assert(!c->urgent);
        watches += check_watches(s, c);
        watchers++;
    }
    assert(watches == all->by_id.count && watchers == all->watchers.count);
    uint64_t quiet_ms = 0;
    for (const struct list *at = all->quiet.next; at != &all->quiet; at = at->next) {
        const struct watcher *c = LIST_ELEMENT(at, const struct watcher, quiet);
        assert(c->quiet_ms >= quiet_ms && c->quiet_ms <= s->now_ms);
        quiet_ms = c->quiet_ms;
        watchers--;
    }
    assert(watchers == 0);
    assert(watches == 0 || s->epoch != 0);
    assert(watches == 0 || all->notified <= lease_position(s->state).revision);
}
