/* SPDX-License-Identifier: Apache-2.0
 *
 * prefetch.c -- see prefetch.h.
 */
#include "lease/state/prefetch.h"

#include "paxos/base/prefetch.h"
#include "paxos/base/pure.h"

enum {
    SUBTREE_LEVELS = 6,
    SUBTREE_MAX = 512,
    SESSION_SIZE = sizeof(struct session) + CACHE_LINE, /* With a usual label and principal. */
    NODE_READ_SIZE = sizeof(struct node) - offsetof(struct node, parent) + 16, /* With a name. */
    SESSIONS_IN_CACHE = 16 * 1024, /* So few are used often enough to stay there. */
};

struct subtree {
    struct record *records[SUBTREE_MAX];
    uint32_t count;
    uint64_t last_id;
};

/* Loads the records of `size` bytes in a small subtree that has `record` or its successor. */
static void load_subtree(const struct record *record, size_t size, struct subtree *t)
{
    const struct tree_link *link = &record->by_key;
    link = link->child[1] != NULL ? tree_next(link) : link;
    for (int level = 0; level < SUBTREE_LEVELS && tree_parent(link) != NULL; level++) {
        link = tree_parent(link);
    }
    t->records[0] = tree_entry(link, struct record, by_key);
    t->count = 1;
    t->last_id = record->key.id;
    for (uint32_t i = 0; i < t->count; i++) {
        const struct record *parent = t->records[i];
        t->last_id = parent->key.id > t->last_id ? parent->key.id : t->last_id;
        /* The walk has passed everything to the left of an earlier record. */
        for (int side = parent->key.id < record->key.id; side < 2; side++) {
            if (parent->by_key.child[side] != NULL && t->count < SUBTREE_MAX) {
                t->records[t->count] = record_by_key(parent->by_key.child[side]);
                prefetch(t->records[t->count++], size);
            }
        }
    }
}

static void prefetch_session(const struct lease_state *l, uint64_t id)
{
    const struct hash_link *link = *session_bucket(l, id);
    if (link != NULL) {
        prefetch(HASH_ELEMENT(link, const struct session, by_id), SESSION_SIZE);
    }
}

uint64_t prefetch_claims(const struct lease_state *l, const struct record *record)
{
    const bool loads_sessions = l->counts.sessions > SESSIONS_IN_CACHE;
    const struct claim *firsts[SUBTREE_MAX];
    uint32_t count = 0;
    struct subtree t;
    load_subtree(record, sizeof(struct claim), &t);
    for (uint32_t i = 0; i < t.count; i++) {
        const struct claim *claim = claim_of(t.records[i]);
        if (claim->prev == NULL) {
            firsts[count++] = claim;
            prefetch(&claim->node->parent, NODE_READ_SIZE);
            __builtin_prefetch(loads_sessions ? session_bucket(l, claim->session) : NULL);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        prefetch(firsts[i]->node->lock, sizeof(struct lock));
        if (loads_sessions) {
            prefetch_session(l, firsts[i]->session);
        }
    }
    return t.last_id;
}

uint64_t prefetch_sessions(const struct record *record)
{
    struct subtree t;
    load_subtree(record, SESSION_SIZE, &t);
    return t.last_id;
}
