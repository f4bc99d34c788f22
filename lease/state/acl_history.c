/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_history.c -- see acl_history.h.
 */
#include "lease/state/acl_history.h"

#include "paxos/base/pure.h"

struct key {
    enum { BY_INSTANCE, BY_NAME, BY_MOVED_NAME } kind;
    uint64_t instance; /* BY_INSTANCE; else 0. */
    struct bytes path; /* Else; it points into the event. */
};

enum { EVENT_KEYS_MAX = 2 };

struct acl_change {
    struct tree_link by_key; /* In lease_state.acl_changes. */
    struct key key;
    const struct chunk *chunk;
    uint32_t offset; /* The event's offset in the chunk. */
};

/* ------------------------------------------------------------------- index */

static struct acl_change *change_of(const struct tree_link *link)
{
    return link == NULL ? NULL : tree_entry(link, struct acl_change, by_key);
}

static int compare_key(const void *wanted, const struct tree_link *link)
{
    const struct key *a = wanted, *b = &change_of(link)->key;
    return a->kind != b->kind       ? tree_compare_numbers(a->kind, b->kind)
           : a->kind == BY_INSTANCE ? tree_compare_numbers(a->instance, b->instance)
                                    : bytes_compare(a->path, b->path);
}

static struct acl_change *change_find(const struct lease_state *l, const struct key *key)
{
    return change_of(tree_find(&l->acl_changes, key, compare_key));
}

static void change_remove(struct lease_state *l, struct acl_change *change)
{
    tree_remove(&l->acl_changes, &change->by_key);
    memory_release(l, change, sizeof *change);
}

static struct lease_event event_at(const struct chunk *chunk, uint32_t *offset)
{
    struct lease_event event;
    const bool decoded = event_decode(chunk_events(chunk), offset, &event);
    assert(decoded);
    return event;
}

/* Returns how many keys the event at `*offset` has, and moves `*offset` past it. */
static uint32_t keys_at(const struct chunk *chunk, uint32_t *offset,
                        struct key ret_keys[EVENT_KEYS_MAX])
{
    const struct lease_event event = event_at(chunk, offset);
    if (event.change == LEASE_RELOCATED) {
        ret_keys[0] = (struct key){.kind = BY_MOVED_NAME, .path = event.path};
        return 1;
    }
    ret_keys[0] = (struct key){.kind = BY_INSTANCE, .instance = event.instance};
    ret_keys[1] = (struct key){.kind = BY_NAME, .path = event.path};
    return event.change == LEASE_ACL_CHANGED ? 2 : 0;
}

/* Returns the offset of the next event. */
static uint32_t index_event(struct lease_state *l, const struct chunk *chunk, uint32_t offset)
{
    struct key keys[EVENT_KEYS_MAX];
    uint32_t end = offset;
    for (uint32_t i = keys_at(chunk, &end, keys); i-- > 0;) {
        struct acl_change *change = change_find(l, &keys[i]);
        if (change == NULL) {
            change = memory_allocate(l, sizeof *change);
            change->key = keys[i];
            tree_insert(&l->acl_changes, &keys[i], &change->by_key, compare_key);
        }
        change->key = keys[i]; /* The earlier event's chunk is dropped first. */
        change->chunk = chunk;
        change->offset = offset;
    }
    return end;
}

void acl_history_add(struct lease_state *l, struct chunk *chunk, uint32_t offset)
{
    (void)index_event(l, chunk, offset);
    chunk->changes_acls = true;
}

void acl_history_load(struct lease_state *l, struct chunk *chunk)
{
    for (uint32_t at = 0; chunk->changes_acls && at < chunk->size;) {
        at = index_event(l, chunk, at);
    }
}

void acl_history_drop(struct lease_state *l, const struct chunk *chunk)
{
    for (uint32_t at = 0; chunk->changes_acls && at < chunk->size;) {
        struct key keys[EVENT_KEYS_MAX];
        for (uint32_t i = keys_at(chunk, &at, keys); i-- > 0;) {
            struct acl_change *change = change_find(l, &keys[i]);
            if (change != NULL && change->chunk == chunk) {
                change_remove(l, change);
            }
        }
    }
}

void acl_history_release(struct lease_state *l)
{
    while (l->acl_changes.root != NULL) {
        change_remove(l, change_of(l->acl_changes.root));
    }
}

uint64_t acl_history_check(const struct lease_state *l)
{
    uint64_t unmatched = 0;
    for (struct tree_link *link = tree_first(&l->acl_changes); link != NULL;
         link = tree_next(link)) {
        unmatched++;
    }
    const uint64_t size = unmatched * sizeof(struct acl_change);
    for (struct tree_link *link = tree_first(&l->records[RECORD_HISTORY]); link != NULL;
         link = tree_next(link)) {
        const struct chunk *chunk = chunk_of(record_by_key(link));
        for (uint32_t at = 0; chunk->changes_acls && at < chunk->size;) {
            const uint32_t offset = at;
            struct key keys[EVENT_KEYS_MAX];
            for (uint32_t i = keys_at(chunk, &at, keys); i-- > 0;) {
                const struct acl_change *change = change_find(l, &keys[i]);
                assert(change != NULL && change->chunk->last >= chunk->last);
                assert(change->chunk != chunk || change->offset >= offset);
                unmatched -= change->chunk == chunk && change->offset == offset;
            }
        }
    }
    assert(unmatched == 0);
    return size;
}

/* ------------------------------------------------------------------ guards */

/* No file can have this name, so it lists only root. */
static struct bytes only_root(void)
{
    return bytes_of("/", 1);
}

static void add_guard(struct lease_guards *guards, const struct lease_event *event,
                      struct bytes acl)
{
    bool known = acl.size == 0 || bytes_equal(acl, event->acl_read);
    for (uint32_t i = 0; i < guards->count && !known; i++) {
        known = bytes_equal(acl, guards->acls[i]);
    }
    if (!known && guards->count < LEASE_GUARDS_MAX) {
        guards->acls[guards->count++] = acl;
    } else if (!known) {
        guards->acls[0] = only_root();
    }
}

/* Looks up the indexed ACL change for `key`.  Returns false if there is none, or if it is older
 * than `event`. */
static bool find_later(const struct lease_state *l, const struct key *key,
                       const struct lease_event *event, struct lease_event *ret_later)
{
    const struct acl_change *change = change_find(l, key);
    if (change == NULL) {
        return false;
    }
    uint32_t offset = change->offset;
    *ret_later = event_at(change->chunk, &offset);
    return ret_later->revision >= event->revision;
}

/* The event's node is deleted or has moved.  A later node of its name, or a directory above it,
 * may have been closed and be gone as well. */
static void add_guards_of_gone(const struct lease_state *l, const struct lease_event *event,
                               struct lease_guards *guards)
{
    struct lease_event later;
    if (find_later(l, &(struct key){.kind = BY_INSTANCE, .instance = event->instance}, event,
                   &later)) {
        add_guard(guards, event, later.acl_read);
    }
    const struct node *node = l->root;
    for (struct bytes rest = event->path; rest.size > 0;) {
        const struct bytes name = path_next(&rest);
        const struct bytes path =
            bytes_of(event->path.data, (size_t)(name.data - event->path.data) + name.size);
        /* This cell doesn't see which lists a node gets in another one. */
        if (node == l->root && node_child(l->root, bytes_of("acl", 3)) != NULL &&
            find_later(l, &(struct key){.kind = BY_MOVED_NAME, .path = path}, event, &later)) {
            add_guard(guards, event, only_root());
        }
        node = node != NULL && node->kind == LEASE_DIRECTORY ? node_child(node, name) : NULL;
        if (find_later(l, &(struct key){.kind = BY_NAME, .path = path}, event, &later) &&
            (node == NULL || node_instance(node) != later.instance)) {
            add_guard(guards, event, later.acl_read);
        }
    }
}

void lease_history_guards(const struct lease_state *l, const struct lease_event *event,
                          struct lease_guards *ret_guards)
{
    ret_guards->count = 0;
    if (lease_has_no_acls(l) && l->acl_changes.root == NULL) {
        return;
    }
    const struct node *node = acl_nearest(l, event->path);
    add_guard(ret_guards, event, acls_name(node->acls, LEASE_READ));
    if (node_instance(node) != event->instance && l->acl_changes.root != NULL) {
        add_guards_of_gone(l, event, ret_guards);
    }
}
