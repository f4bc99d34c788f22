/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_history.h -- for each node, the newest LEASE_ACL_CHANGED that history has.
 *
 * It tells who may read the earlier contents of a node, also after the node is deleted.  The index
 * is derived from the chunks, so it has no rows.
 */
#ifndef LEASE_ACL_HISTORY_H
#define LEASE_ACL_HISTORY_H

#include "lease/history.h"

/* Indexes the event at `offset`, which must be a LEASE_ACL_CHANGED and the newest so far. */
void acl_history_add(struct lease_state *l, struct chunk *chunk, uint32_t offset);

/* Indexes the events of a chunk that was loaded. */
void acl_history_load(struct lease_state *l, struct chunk *chunk);

/* Call it before a chunk leaves history. */
void acl_history_drop(struct lease_state *l, const struct chunk *chunk);

void acl_history_release(struct lease_state *l);

/* Asserts that the index matches the chunks.  Returns its size in bytes. */
uint64_t acl_history_check(const struct lease_state *l);

#endif
