/* SPDX-License-Identifier: Apache-2.0
 *
 * heap.h -- a binary heap: O(log n) to insert and remove, O(1) to find the first.
 *
 * Elements embed their links.  The owner allocates the array and keeps room in it for every
 * element that may be inserted, so that inserting can't fail.
 */
#ifndef PAXOS_BASE_HEAP_H
#define PAXOS_BASE_HEAP_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>

struct heap_link {
    size_t position; /* Index in the array, from 1; 0: not in the heap. */
};

struct heap {
    struct heap_link **links;
    size_t count;
};

/* Returns whether `a` comes before `b`.  No two elements may be equal. */
typedef bool heap_order(const struct heap_link *a, const struct heap_link *b);

/* The element of `type` whose field `member` is `link`.  `link` must not be NULL. */
#define HEAP_ELEMENT(link, type, member)                                                       \
    ((type *)(void *)((char *)(link)-offsetof(type, member)))

static inline void heap_put(struct heap *h, size_t position, struct heap_link *link)
{
    h->links[position - 1] = link;
    link->position = position;
}

static inline void heap_rise(struct heap *h, struct heap_link *link, heap_order *before)
{
    size_t position = link->position;
    while (position > 1 && before(link, h->links[position / 2 - 1])) {
        heap_put(h, position, h->links[position / 2 - 1]);
        position /= 2;
    }
    heap_put(h, position, link);
}

static inline void heap_sink(struct heap *h, struct heap_link *link, heap_order *before)
{
    size_t position = link->position;
    while (position * 2 <= h->count) {
        size_t child = position * 2;
        if (child < h->count && before(h->links[child], h->links[child - 1])) {
            child++;
        }
        if (!before(h->links[child - 1], link)) {
            break;
        }
        heap_put(h, position, h->links[child - 1]);
        position = child;
    }
    heap_put(h, position, link);
}

static inline void heap_insert(struct heap *h, struct heap_link *link, heap_order *before)
{
    assert(link->position == 0);
    link->position = ++h->count;
    heap_rise(h, link, before);
}

/* Does nothing if the element is not in the heap. */
static inline void heap_remove(struct heap *h, struct heap_link *link, heap_order *before)
{
    if (link->position == 0) {
        return;
    }
    struct heap_link *last = h->links[--h->count];
    if (last != link) {
        heap_put(h, link->position, last);
        heap_rise(h, last, before);
        heap_sink(h, last, before);
    }
    link->position = 0;
}

/* NULL: the heap is empty. */
static inline struct heap_link *heap_first(const struct heap *h)
{
    return h->count == 0 ? NULL : h->links[0];
}

#endif
