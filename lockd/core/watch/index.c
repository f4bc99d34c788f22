/* SPDX-License-Identifier: Apache-2.0
 *
 * index.c -- finds the watches of a name, of a client, and of a change.
 *
 *     targets (path, scope) ---> target ---.     by_id (watcher, number) --.
 *                                          v                               v
 *     interests (watcher, target) ------> interest ---------------------> watch
 *                                                                          ^
 *     watchers (client) -------> watcher ----------------------------------'
 *
 * A change of /a/b/c looks up the targets /a/b/c and /a/b.  Only if there are watches of
 * subtrees does it look up /a and the root.  A shared walk then visits the interests of each
 * target.  The queue looks up those of the watchers that it serves.
 *
 * A walk detaches the interests of watchers that aren't its members when it meets them.  So a
 * watcher leaves a walk in constant time, and each interest costs the walk one more step at
 * most, however many watches it has and however many changes follow.
 */
#include "lockd/core/watch/watch.h"

#include "lockd/core/base/core.h"

#include "paxos/base/list.h"
#include "paxos/base/pure.h"

static_assert(sizeof(struct watch) <= 96 && sizeof(struct interest) <= 64,
              "a million watches take 160 MB at most, besides targets");

/* ------------------------------------------------------------------ targets */

struct target_key {
    struct bytes path;
    uint8_t scope;
};

static uint64_t hash_of_target(const void *context, const struct hash_link *link)
{
    (void)context;
    return HASH_ELEMENT(link, const struct target, by_path)->hash;
}

static bool is_target(const struct hash_link *link, const void *key)
{
    const struct target *target = HASH_ELEMENT(link, const struct target, by_path);
    const struct target_key *wanted = key;
    return target->scope == wanted->scope &&
           bytes_equal(wanted->path, bytes_of(target->path, target->path_size));
}

static struct target *target_find(const struct service *s, struct bytes path, uint64_t hash,
                                  uint8_t scope)
{
    const struct target_key key = {.path = path, .scope = scope};
    struct hash_link *link = hash_table_find(&s->watches->targets, hash, is_target, &key);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct target, by_path);
}

static struct target *target_make(struct service *s, struct bytes path, uint8_t scope)
{
    assert(path.size <= LEASE_PATH_MAX);
    assert(scope >= WIRE_SCOPE_NODE && scope <= WIRE_SCOPE_SUBTREE);
    const uint64_t hash = table_hash_path(s, path);
    struct target *target = target_find(s, path, hash, scope);
    if (target == NULL) {
        target = table_new(s, 1, sizeof *target + path.size);
        *target =
            (struct target){.hash = hash, .path_size = (uint16_t)path.size, .scope = scope};
        if (path.size > 0) {
            memcpy(target->path, path.data, path.size);
        }
        table_insert(s, &s->watches->targets, &target->by_path, hash_of_target);
        s->watches->scopes[scope]++;
    }
    return target;
}

static void target_unref(struct service *s, struct target *target)
{
    if (--target->count > 0) {
        return;
    }
    s->watches->scopes[target->scope]--;
    table_remove(s, &s->watches->targets, &target->by_path, hash_of_target);
    table_free(s, target, 1, sizeof *target + target->path_size);
}

/* ---------------------------------------------------------------- interests */

static uint64_t hash_of_interest(const void *context, const struct hash_link *link)
{
    const struct interest *interest = HASH_ELEMENT(link, const struct interest, by_both);
    return table_hash_pair(context, interest->watcher->serial, interest->target->hash);
}

static bool is_interest(const struct hash_link *link, const void *key)
{
    const struct interest *interest = HASH_ELEMENT(link, const struct interest, by_both);
    const void *const *wanted = key;
    return interest->watcher == wanted[0] && interest->target == wanted[1];
}

struct interest *interest_find(const struct service *s, const struct watcher *c,
                               const struct target *target)
{
    const void *const key[2] = {c, target};
    struct hash_link *link = hash_table_find(
        &s->watches->interests, table_hash_pair(s, c->serial, target->hash), is_interest, key);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct interest, by_both);
}

static void interest_link(struct interest **list, struct interest *interest,
                          enum walk_kind kind)
{
    LIST_THIN_PUSH_FRONT(list, interest, in[kind].next, in[kind].link);
}

static void interest_unlink(struct interest *interest, enum walk_kind kind)
{
    LIST_THIN_REMOVE(interest, in[kind].next, in[kind].link);
}

static struct interest *interest_make(struct service *s, struct watcher *c,
                                      struct target *target)
{
    struct interest *interest = interest_find(s, c, target);
    if (interest == NULL) {
        interest = table_new(s, 1, sizeof *interest);
        *interest = (struct interest){.watcher = c, .target = target};
        target->count++;
        table_insert(s, &s->watches->interests, &interest->by_both, hash_of_interest);
        const bool swept = c->state == WATCHER_BOARDING || c->state == WATCHER_SWEPT;
        interest_link(&target->interests[WALK_LIVE], interest, WALK_LIVE);
        interest_link(swept ? &target->interests[WALK_SWEEP] : &c->detached[WALK_SWEEP],
                      interest, WALK_SWEEP);
    }
    return interest;
}

static void interest_free(struct service *s, struct interest *interest)
{
    table_remove(s, &s->watches->interests, &interest->by_both, hash_of_interest);
    interest_unlink(interest, WALK_LIVE);
    interest_unlink(interest, WALK_SWEEP);
    target_unref(s, interest->target);
    table_free(s, interest, 1, sizeof *interest);
}

void interest_detach(struct interest *interest, enum walk_kind kind)
{
    interest_unlink(interest, kind);
    interest_link(&interest->watcher->detached[kind], interest, kind);
}

bool interests_attach(struct service *s, struct watcher *c, enum walk_kind kind, int64_t steps)
{
    for (; c->detached[kind] != NULL && steps > 0; steps--) {
        struct interest *interest = c->detached[kind];
        interest_unlink(interest, kind);
        interest_link(&interest->target->interests[kind], interest, kind);
        s->watches->steps++;
    }
    return c->detached[kind] == NULL;
}

/* ------------------------------------------------------------------ watches */

struct watch_key {
    const struct watcher *watcher;
    uint64_t id;
};

static uint64_t hash_of_watch(const void *context, const struct hash_link *link)
{
    const struct watch *w = HASH_ELEMENT(link, const struct watch, by_id);
    return table_hash_pair(context, w->interest->watcher->serial, w->id);
}

static bool is_watch(const struct hash_link *link, const void *key)
{
    const struct watch *w = HASH_ELEMENT(link, const struct watch, by_id);
    const struct watch_key *wanted = key;
    return w->id == wanted->id && w->interest->watcher == wanted->watcher;
}

struct watch *watch_find(const struct service *s, uint64_t client, uint64_t id)
{
    const struct watch_key key = {.watcher = watcher_find(s, client), .id = id};
    if (key.watcher == NULL) {
        return NULL;
    }
    struct hash_link *link = hash_table_find(
        &s->watches->by_id, table_hash_pair(s, key.watcher->serial, id), is_watch, &key);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct watch, by_id);
}

struct watch *watch_make(struct service *s, struct watcher *c, uint64_t id,
                         enum wire_scope scope, struct bytes path)
{
    struct watch *w = table_new(s, 1, sizeof *w);
    *w = (struct watch){.interest = interest_make(s, c, target_make(s, path, (uint8_t)scope)),
                        .id = id};
    table_insert(s, &s->watches->by_id, &w->by_id, hash_of_watch);
    LIST_THIN_PUSH_FRONT(&w->interest->watches, w, next, link);
    LIST_THIN_PUSH_FRONT(&c->watches, w, client_next, client_link);
    c->count++;
    return w;
}

void watch_free(struct service *s, struct watch *w)
{
    struct watcher *c = w->interest->watcher;
    if (c->next_watch == w) {
        c->next_watch = c->chore != CHORE_NONE ? w->client_next : NULL;
    }
    watch_budget_remove(s, w);
    table_remove(s, &s->watches->by_id, &w->by_id, hash_of_watch);
    LIST_THIN_REMOVE(w, next, link);
    LIST_THIN_REMOVE(w, client_next, client_link);
    c->count--;
    if (w->interest->watches == NULL) {
        interest_free(s, w->interest);
    }
    table_free(s, w, 1, sizeof *w);
}

/* ------------------------------------------------------------------ changes */

/* The bits of enum wire_watched that a change matches for a watch of the node itself. */
static uint32_t kinds_of_node(const struct lease_event *event)
{
    switch (event->change) {
    case LEASE_CREATED:
        return event->kind == LEASE_FILE ? WIRE_WATCH_CONTENT : 0;
    case LEASE_WRITTEN:
        return WIRE_WATCH_CONTENT;
    case LEASE_DELETED:
        return WIRE_WATCH_DELETE;
    case LEASE_ACL_CHANGED:
        return WIRE_WATCH_ACL;
    case LEASE_GRANTED:
    case LEASE_RELEASED:
        return WIRE_WATCH_LOCK;
    case LEASE_CONTENDED:
        return WIRE_WATCH_CONFLICT;
    case LEASE_RELOCATED: /* It concerns no single node. */
        break;
    }
    return 0;
}

/* The same for a watch of the node's directory. */
static uint32_t kinds_of_child(const struct lease_event *event)
{
    return event->change == LEASE_CREATED || event->change == LEASE_DELETED
               ? WIRE_WATCH_CHILD
               : 0;
}

static inline void match_scope(const struct service *s, struct change *change,
                               struct bytes path, uint64_t hash, uint8_t scope, uint32_t kinds)
{
    struct target *target =
        s->watches->scopes[scope] == 0 ? NULL : target_find(s, path, hash, scope);
    if (target != NULL) {
        assert(change->matches_count < MATCHES_MAX);
        change->matches[change->matches_count++] = (struct match){
            .target = target, .kinds = kinds, .is_child = path.size < change->event.path.size};
    }
}

/* To a watch of the parent directory itself, the change is one of a child.  To watches of
 * children and subtrees, it is also a change of the node. */
void change_match(struct service *s, struct change *change)
{
    change->matches_count = 0;
    if (change->event.change == LEASE_RELOCATED) {
        return;
    }
    const uint32_t own = kinds_of_node(&change->event);
    const uint32_t child = kinds_of_child(&change->event);
    struct bytes path = change->event.path;
    uint64_t hash = table_hash_path(s, path);
    match_scope(s, change, path, hash, WIRE_SCOPE_NODE, own);
    match_scope(s, change, path, hash, WIRE_SCOPE_SUBTREE, own);
    const bool subtrees = s->watches->scopes[WIRE_SCOPE_SUBTREE] > 0;
    for (bool is_parent = true; path.size > 0 && (is_parent || subtrees); is_parent = false) {
        path = lease_directory_of(path);
        hash = table_hash_path(s, path);
        if (is_parent && child != 0) {
            match_scope(s, change, path, hash, WIRE_SCOPE_NODE, child);
        }
        if (is_parent) {
            match_scope(s, change, path, hash, WIRE_SCOPE_CHILDREN, own | child);
        }
        match_scope(s, change, path, hash, WIRE_SCOPE_SUBTREE, own | child);
        s->watches->steps += !is_parent + path.size / STEP_HASHED_BYTES;
    }
}

/* --------------------------------------------------------------------- life */

void watch_index_free(struct service *s)
{
    struct watches *all = s->watches;
    table_end(s, &all->targets);
    table_end(s, &all->interests);
    table_end(s, &all->by_id);
    table_end(s, &all->watchers);
    shares_clear(&all->counts);
    shares_clear(&all->sizes);
    shares_clear(&all->queued);
}

/* Asserts that each watch of the client is found by its number and its name. */
void watch_index_check(const struct service *s, const struct watcher *c)
{
    uint32_t count = 0;
    for (const struct watch *w = c->watches; w != NULL; w = w->client_next) {
        const struct target *target = w->interest->target;
        const struct watch *found = watch_find(s, c->client, w->id);
        assert(*w->client_link == w && *w->link == w);
        assert(found == w);
        assert(interest_find(s, c, target) == w->interest);
        assert(target_find(s, watch_path(w), target->hash, target->scope) == target);
        count++;
    }
    assert(count == c->count);
}
