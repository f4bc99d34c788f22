/* SPDX-License-Identifier: Apache-2.0
 *
 * longest.h -- the locks in the order in which their holdings or their queues began.
 *
 * An operator looks first at the locks that have been held or awaited longest. Two heaps find
 * them without a pass over all locks. A new entry is the last in the order, so adding one costs
 * O(1). The heaps are an index: they are neither stored nor part of the digest.
 *
 * A semaphore (a lock with `places`) is ordered by its first holder, whose time counts from its
 * acquire, because that is the revision that its fencing token records.
 *
 * One list of all claims by age wouldn't do: thousands of waiters for one lock would hide all other
 * locks.
 */
#ifndef LEASE_STATE_LONGEST_H
#define LEASE_STATE_LONGEST_H

#include "lease/state/lock.h"

/* Call these when the lock has got its first holder, and its token; and when it has lost the
 * last one. The token may change only in between. */
void longest_add_held(struct lease_state *l, struct lock *lock);
void longest_remove_held(struct lease_state *l, struct lock *lock);

/* Call these after `first_waiting` was set, and before it changes. */
void longest_add_awaited(struct lease_state *l, struct lock *lock);
void longest_remove_awaited(struct lease_state *l, struct lock *lock);

void longest_release(struct lease_state *l); /* Both heaps. */

/* The lock with its oldest holder and its first waiters. */
void longest_view_lock(const struct lease_state *l, const struct lock *lock,
                       struct lease_lock *ret_lock);

/* L20  One heap has exactly the locks that are held, the other those with waiters. Returns the
 *      memory of both. */
size_t longest_check(const struct lease_state *l, uint64_t held, uint64_t awaited);

#endif
