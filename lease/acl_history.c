/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_history.c -- see acl_history.h.
 */
#include "lease/acl_history.h"

#include "paxos/base/pure.h"

struct acl_change {
    struct tree_link by_instance; /* In lease_state.acl_changes. */
    uint64_t instance;
    const struct chunk *chunk;
    uint32_t offset; /* Of the event in the chunk. */
};

static struct acl_change *change_of(const struct tree_link *link)
{
    return link == NULL ? NULL : tree_entry(link, struct acl_change, by_instance);
}

static int compare_instance(const void *key, const struct tree_link *link)
{
    return tree_compare_numbers(*(const uint64_t *)key, change_of(link)->instance);
}

static struct acl_change *change_find(const struct lease_state *l, uint64_t instance)
{
    return change_of(tree_find(&l->acl_changes, &instance, compare_instance));
}

static void change_remove(struct lease_state *l, struct acl_change *change)
{
    tree_remove(&l->acl_changes, &change->by_instance);
    memory_release(l, change, sizeof *change);
}

/* Returns the event at `*offset`, and moves `*offset` past it. */
static struct lease_event event_at(const struct chunk *chunk, uint32_t *offset)
{
    struct lease_event event;
    const bool decoded = event_decode(chunk_events(chunk), offset, &event);
    assert(decoded);
    return event;
}

void acl_history_add(struct lease_state *l, struct chunk *chunk, uint32_t offset)
{
    uint32_t end = offset;
    const struct lease_event event = event_at(chunk, &end);
    assert(event.change == LEASE_ACL_CHANGED);
    struct acl_change *change = change_find(l, event.instance);
    if (change == NULL) {
        change = memory_allocate(l, sizeof *change);
        change->instance = event.instance;
        tree_insert(&l->acl_changes, &event.instance, &change->by_instance, compare_instance);
    }
    change->chunk = chunk;
    change->offset = offset;
    chunk->changes_acls = true;
}

void acl_history_load(struct lease_state *l, struct chunk *chunk)
{
    for (uint32_t at = 0; chunk->changes_acls && at < chunk->size;) {
        const uint32_t offset = at;
        if (event_at(chunk, &at).change == LEASE_ACL_CHANGED) {
            acl_history_add(l, chunk, offset);
        }
    }
}

void acl_history_drop(struct lease_state *l, const struct chunk *chunk)
{
    for (uint32_t at = 0; chunk->changes_acls && at < chunk->size;) {
        struct acl_change *change = change_find(l, event_at(chunk, &at).instance);
        if (change != NULL && change->chunk == chunk) {
            change_remove(l, change);
        }
    }
}

void acl_history_release(struct lease_state *l)
{
    while (l->acl_changes.root != NULL) {
        change_remove(l, change_of(l->acl_changes.root));
    }
}

struct bytes lease_history_last_acl(const struct lease_state *l, uint64_t instance)
{
    const struct acl_change *change = change_find(l, instance);
    if (change == NULL) {
        return bytes_of(NULL, 0);
    }
    uint32_t offset = change->offset;
    return event_at(change->chunk, &offset).acl_read;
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
            const struct lease_event event = event_at(chunk, &at);
            if (event.change == LEASE_ACL_CHANGED) {
                const struct acl_change *change = change_find(l, event.instance);
                assert(change != NULL && change->chunk->last >= chunk->last);
                assert(change->chunk != chunk || change->offset >= offset);
                unmatched -= change->chunk == chunk && change->offset == offset;
            }
        }
    }
    assert(unmatched == 0);
    return size;
}
