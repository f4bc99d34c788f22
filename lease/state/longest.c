/* SPDX-License-Identifier: Apache-2.0
 *
 * longest.c -- see longest.h.
 */
#include "lease/state/longest.h"

#include "paxos/base/heap_walk.h"
#include "paxos/base/pure.h"

/* ------------------------------------------------------------------- order */

static uint64_t instance_of(const struct lock *lock)
{
    return lock->first->node->record.key.id;
}

/* Tokens grow. One command can begin the holdings of several locks. */
static bool held_before(const struct heap_link *left, const struct heap_link *right)
{
    const struct lock *a = HEAP_ELEMENT(left, const struct lock, by_holding);
    const struct lock *b = HEAP_ELEMENT(right, const struct lock, by_holding);
    return a->token != b->token ? a->token < b->token : instance_of(a) < instance_of(b);
}

/* The numbers of claims grow, and are unique in the cell. */
static bool awaited_before(const struct heap_link *left, const struct heap_link *right)
{
    const struct lock *a = HEAP_ELEMENT(left, const struct lock, by_waiting);
    const struct lock *b = HEAP_ELEMENT(right, const struct lock, by_waiting);
    return a->first_waiting->record.key.sub < b->first_waiting->record.key.sub;
}

/* ----------------------------------------------------------------- changes */

static void add(struct lease_state *l, struct lock_order *order, struct heap_link *link,
                heap_order *before)
{
    if (order->heap.count == order->capacity) {
        order->heap.links =
            memory_grow(l, order->heap.links, &order->capacity, sizeof *order->heap.links);
    }
    heap_insert(&order->heap, link, before);
}

void longest_add_held(struct lease_state *l, struct lock *lock)
{
    add(l, &l->held, &lock->by_holding, held_before);
}

void longest_remove_held(struct lease_state *l, struct lock *lock)
{
    heap_remove(&l->held.heap, &lock->by_holding, held_before);
}

void longest_add_awaited(struct lease_state *l, struct lock *lock)
{
    add(l, &l->awaited, &lock->by_waiting, awaited_before);
}

void longest_remove_awaited(struct lease_state *l, struct lock *lock)
{
    heap_remove(&l->awaited.heap, &lock->by_waiting, awaited_before);
}

void longest_release(struct lease_state *l)
{
    memory_release(l, l->held.heap.links, l->held.capacity * sizeof *l->held.heap.links);
    memory_release(l, l->awaited.heap.links,
                   l->awaited.capacity * sizeof *l->awaited.heap.links);
}

/* ----------------------------------------------------------------- queries */

/* The claim to show as the holder. Claims are granted in the order of the list, so it is the
 * first one that holds the lock. Only the first claims are searched: if more of them have
 * failed, the first of these is shown. */
static const struct claim *holder_of(const struct lock *lock)
{
    enum { CLAIMS_CHECKED = 64 };
    const struct claim *claim = lock->first;
    for (int i = 0; i < CLAIMS_CHECKED && claim != NULL && claim->state != CLAIM_WAITS; i++) {
        if (claim->state == CLAIM_HELD) {
            return claim;
        }
        claim = claim->next;
    }
    return lock->first->state == CLAIM_WAITS ? NULL : lock->first;
}

static inline void view_lock(const struct lease_state *l, const struct lock *lock,
                             struct lease_lock *ret_lock)
{
    const struct claim *holder = holder_of(lock);
    ret_lock->path_size = (uint16_t)node_path(lock->first->node, ret_lock->path);
    ret_lock->held = lock->held_count;
    ret_lock->waiting = lock->waiting_count;
    ret_lock->has_holder = holder != NULL;
    if (holder != NULL) {
        ret_lock->holder = claim_view(l, holder);
    }
    ret_lock->waiters_count = 0;
    for (const struct claim *claim = lock->first_waiting;
         claim != NULL && ret_lock->waiters_count < LEASE_WAITERS_SHOWN; claim = claim->next) {
        ret_lock->waiters[ret_lock->waiters_count++] = claim_view(l, claim);
    }
}

/* A wrapper, so that lease_longest() can inline view_lock().  That saves 3 % of its work. */
void longest_view_lock(const struct lease_state *l, const struct lock *lock,
                       struct lease_lock *ret_lock)
{
    view_lock(l, lock, ret_lock);
}

static bool may_read(const struct lease_reader *reader, const struct node *node)
{
    return reader->is_listed(reader->context, acls_name(node->acls, LEASE_READ));
}

uint32_t lease_longest(const struct lease_state *l, enum lease_longest which,
                       const struct lease_reader *reader, uint32_t limit,
                       struct lease_lock *ret_locks, bool *ret_partial)
{
    const struct heap_link *room[LEASE_LONGEST_STEPS];
    const bool held = which == LEASE_LONGEST_HELD;
    struct heap_walk walk =
        heap_walk_begin(held ? &l->held.heap : &l->awaited.heap,
                        held ? held_before : awaited_before, room, LEASE_LONGEST_STEPS);
    const struct heap_link *link = NULL;
    uint32_t count = 0;
    while (count < limit && (link = heap_walk_next(&walk)) != NULL) {
        const struct lock *lock = held ? HEAP_ELEMENT(link, const struct lock, by_holding)
                                       : HEAP_ELEMENT(link, const struct lock, by_waiting);
        if (may_read(reader, lock->first->node)) {
            view_lock(l, lock, &ret_locks[count]);
            count++;
        }
    }
    *ret_partial = count < limit && heap_walk_more(&walk);
    return count;
}

bool lease_session_shown(const struct lease_state *l, uint64_t id,
                         const struct lease_reader *reader, uint32_t *steps)
{
    const struct session *session = session_find(l, id);
    const struct claim *claim = session == NULL ? NULL : claim_first(session);
    while (claim != NULL && *steps > 0) {
        --*steps;
        if (may_read(reader, claim->node)) {
            return true;
        }
        struct tree_link *next = tree_next(&claim->by_handle);
        claim = next == NULL ? NULL : claim_by_handle(next);
    }
    return false;
}

/* ------------------------------------------------------------------- check */

static void check_order(const struct lock_order *order, heap_order *before)
{
    assert(order->heap.count <= order->capacity);
    for (size_t i = 0; i < order->heap.count; i++) {
        assert(order->heap.links[i]->position == i + 1);
        assert(i == 0 || before(order->heap.links[(i + 1) / 2 - 1], order->heap.links[i]));
    }
}

size_t longest_check(const struct lease_state *l, uint64_t held, uint64_t awaited)
{
    check_order(&l->held, held_before);
    check_order(&l->awaited, awaited_before);
    assert(l->held.heap.count == held);
    assert(l->awaited.heap.count == awaited);
    return (l->held.capacity + l->awaited.capacity) * sizeof(struct heap_link *);
}
