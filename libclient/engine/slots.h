/* SPDX-License-Identifier: Apache-2.0
 *
 * slots.h -- ids on the wire for calls and watches.
 *
 * The lower bits of an id are a slot, an index that leads to the call or watch without a
 * search.  The upper bits are a count, so an id doesn't recur soon.  A late message with an
 * earlier id can therefore be recognised.
 */
#ifndef LIBCLIENT_ENGINE_SLOTS_H
#define LIBCLIENT_ENGINE_SLOTS_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

enum { SLOT_BITS = 20, SLOTS_MAX = 1 << SLOT_BITS };

struct slots {
    void **items; /* By slot; NULL: free. */
    uint32_t *free;
    uint32_t capacity;
    uint32_t free_count;
    uint64_t ids; /* Ids assigned so far. */
};

static inline uint32_t slots_used(const struct slots *s)
{
    return s->capacity - s->free_count;
}

/* Makes room for `count` items in total, at most one more than before.  Returns false if that
 * is too many, or if out of memory. */
static inline bool slots_reserve(struct slots *s, size_t count)
{
    if (count <= s->capacity) {
        return true;
    }
    if (count > SLOTS_MAX) {
        return false;
    }
    const uint32_t capacity = s->capacity == 0 ? 16 : s->capacity * 2;
    void **items = realloc(s->items, capacity * sizeof *items);
    if (items == NULL) {
        return false;
    }
    s->items = items;
    uint32_t *unused = realloc(s->free, capacity * sizeof *unused);
    if (unused == NULL) {
        return false;
    }
    s->free = unused;
    for (uint32_t i = capacity; i > s->capacity; i--) {
        s->free[s->free_count++] = i - 1;
        s->items[i - 1] = NULL;
    }
    s->capacity = capacity;
    return true;
}

static inline void slots_free(struct slots *s)
{
    free(s->items);
    free(s->free);
}

/* Stores an item, and returns its slot.  slots_reserve() must have made room. */
static inline uint32_t slots_take(struct slots *s, void *item)
{
    assert(s->free_count > 0);
    const uint32_t slot = s->free[--s->free_count];
    assert(s->items[slot] == NULL);
    s->items[slot] = item;
    return slot;
}

static inline void slots_give_back(struct slots *s, uint32_t slot)
{
    assert(s->items[slot] != NULL);
    s->items[slot] = NULL;
    s->free[s->free_count++] = slot;
}

/* Returns a new id for the item in `slot`.  Ids stay below 2^53, so JSON numbers hold them. */
static inline uint64_t slots_new_id(struct slots *s, uint32_t slot)
{
    s->ids = (s->ids + 1) & ((UINT64_C(1) << (53 - SLOT_BITS)) - 1);
    return s->ids << SLOT_BITS | slot;
}

/* Returns the item in the id's slot, or NULL.  The item may have a different id by now. */
static inline void *slots_find(const struct slots *s, uint64_t id)
{
    const uint64_t slot = id & (SLOTS_MAX - 1);
    return slot < s->capacity ? s->items[slot] : NULL;
}

#endif
