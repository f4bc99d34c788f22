/* SPDX-License-Identifier: Apache-2.0
 *
 * heap_walk.h -- visits the first elements of a heap in order, without changing it:
 *
 *     const struct heap_link *room[100];
 *     struct heap_walk walk = heap_walk_begin(&heap, before, room, 100);
 *     while ((link = heap_walk_next(&walk)) != NULL) {...}
 *
 * The cost depends on the number of steps, not on the size of the heap.  The heap must not
 * change meanwhile.
 */
#ifndef PAXOS_BASE_HEAP_WALK_H
#define PAXOS_BASE_HEAP_WALK_H

#include "paxos/base/heap.h"

/* The visited elements are the top of the heap's tree.  `next` has the elements just below
 * them, as a heap of its own, because the first of these is the next in order. */
struct heap_walk {
    const struct heap *heap;
    heap_order *before;
    const struct heap_link **next;
    size_t count;
    size_t steps_left;
};

static inline void heap_walk_add(struct heap_walk *w, const struct heap_link *link)
{
    size_t at = w->count++;
    while (at > 0 && w->before(link, w->next[(at - 1) / 2])) {
        w->next[at] = w->next[(at - 1) / 2];
        at = (at - 1) / 2;
    }
    w->next[at] = link;
}

/* Removes the first of the next elements. */
static inline void heap_walk_drop(struct heap_walk *w)
{
    const struct heap_link *last = w->next[--w->count];
    size_t at = 0;
    size_t child;
    while ((child = at * 2 + 1) < w->count) {
        if (child + 1 < w->count && w->before(w->next[child + 1], w->next[child])) {
            child++;
        }
        if (!w->before(w->next[child], last)) {
            break;
        }
        w->next[at] = w->next[child];
        at = child;
    }
    w->next[at] = last;
}

/* The walk has at most `room` - 1 steps, because each adds at most one to the next elements. It
 * borrows `next`, an array of `room` elements. */
static inline struct heap_walk heap_walk_begin(const struct heap *h, heap_order *before,
                                               const struct heap_link **next, size_t room)
{
    struct heap_walk w = {.heap = h, .before = before, .next = next, .steps_left = room - 1};
    if (h->count > 0) {
        heap_walk_add(&w, h->links[0]);
    }
    return w;
}

/* True if there are elements that heap_walk_next() has not returned yet. */
static inline bool heap_walk_more(const struct heap_walk *w)
{
    return w->count > 0;
}

/* NULL: there is no other element, or no step left.  heap_walk_more() tells. */
static inline const struct heap_link *heap_walk_next(struct heap_walk *w)
{
    if (w->count == 0 || w->steps_left == 0) {
        return NULL;
    }
    w->steps_left--;
    const struct heap_link *link = w->next[0];
    heap_walk_drop(w);
    for (size_t position = link->position * 2; position <= link->position * 2 + 1; position++) {
        if (position <= w->heap->count) {
            heap_walk_add(w, w->heap->links[position - 1]);
        }
    }
    return link;
}

#endif
