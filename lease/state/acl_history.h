/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_history.h -- finds the later events that decide who may read the contents in an event.
 *
 * The present state can't tell that once a node is deleted or has moved.  So an index has the
 * newest LEASE_ACL_CHANGED of each instance and of each name, and the newest LEASE_RELOCATED of
 * each top-level name.  It is derived from the chunks, so it has no rows.
 */
#ifndef LEASE_STATE_ACL_HISTORY_H
#define LEASE_STATE_ACL_HISTORY_H

#include "lease/state/history.h"

static inline bool acl_history_indexes(enum lease_change change)
{
    return change == LEASE_ACL_CHANGED || change == LEASE_RELOCATED;
}

/* Indexes the event at `offset`, which must be of such a kind, and the newest so far. */
void acl_history_add(struct lease_state *l, struct chunk *chunk, uint32_t offset);

/* Indexes the events of a chunk that was loaded. */
void acl_history_load(struct lease_state *l, struct chunk *chunk);

/* Call it before a chunk leaves history. */
void acl_history_drop(struct lease_state *l, const struct chunk *chunk);

void acl_history_release(struct lease_state *l);

/* Asserts that the index matches the chunks.  Returns its size in bytes. */
uint64_t acl_history_check(const struct lease_state *l);

#endif
