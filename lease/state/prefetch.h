/* SPDX-License-Identifier: Apache-2.0
 *
 * prefetch.h -- loads records into the processor's cache ahead of a long walk.
 *
 * A walk from claim to claim would wait for memory at each claim, node, lock and session in turn.
 * Loading a small subtree breadth-first lets those waits overlap, which is twice as fast.
 */
#ifndef LEASE_STATE_PREFETCH_H
#define LEASE_STATE_PREFETCH_H

#include "lease/state/lock.h"

/* Both load about a hundred records from `record` on, and return the highest `key.id` among them.
 * The first also loads the claims' nodes and locks, and the sessions of the first claims. */
uint64_t prefetch_claims(const struct lease_state *l, const struct record *record);
uint64_t prefetch_sessions(const struct record *record);

#endif
