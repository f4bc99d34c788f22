/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_sync.h -- keeps a cell's acl/ and its root directory's lists equal to the root cell's.
 *
 * The code is pure, except that it uses the heap.  A master runs one *pass* after another:
 *
 *     acl_sync_begin();
 *     while (acl_sync_next() asks for a request) {
 *         send the request;
 *         acl_sync_receive();
 *     }
 *
 * A pass costs one small query if neither cell's ACLs have changed.
 */
#ifndef LOCKD_STEWARD_ACL_SYNC_H
#define LOCKD_STEWARD_ACL_SYNC_H

#include "lease/group/group.h"

enum acl_sync_step {
    ACL_SYNC_ASK_ROOT,   /* Send the query to the root cell. */
    ACL_SYNC_ASK_OWN,    /* Send the order to this cell. */
    ACL_SYNC_EQUAL,      /* The pass is over.  The copies equal a state that the root had in it. */
    ACL_SYNC_UNFINISHED, /* The pass is over, and the copies may differ. */
};

struct acl_sync;

/* Create one for each mastership: until its first ACL_SYNC_EQUAL, it copies a difference at once.
 * Later it first leaves a client a second to do so.  Returns NULL if out of memory. */
struct acl_sync *acl_sync_create(void);
void acl_sync_destroy(struct acl_sync *sync);

/* Starts a pass, and abandons an unfinished one, whose answer must not be passed on any more.
 * `own` is this cell's state. */
void acl_sync_begin(struct acl_sync *sync, const struct lease_state *own, uint64_t now_ms);

/* Returns what to do next.  The caller fills in `ret_order->cell`.  The order's data is valid
 * until the next call of any of these functions. */
enum acl_sync_step acl_sync_next(struct acl_sync *sync, const struct lease_state *own,
                                 struct group_order *ret_order);

/* Takes the answer to the last request, or NULL if there was none. */
void acl_sync_receive(struct acl_sync *sync, const struct group_report *report);

#endif
