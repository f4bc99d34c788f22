/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_copier.h -- makes one cell's copies of ACL nodes equal to the originals, which are in the
 * first cell of the group's map (the root cell).  acl_copier.c describes the algorithm.
 */
#ifndef LIBCLIENT_GROUP_ACL_COPIER_H
#define LIBCLIENT_GROUP_ACL_COPIER_H

#include "libclient/group/fanout.h"

/* The one reason for a failure that the masters don't repair. */
#define ACL_COPIER_NOT_ROOT "the write went to a cell that is no longer the root cell"

/* Describes how a command has changed a node that other cells keep copies of.  The client normally
 * reads the node and writes its state to the copies.  If the client lacks the right to read the
 * node, it applies this change to the copies instead. */
struct copied_change {
    char *name;
    enum { COPIED_KEPT, COPIED_WRITTEN, COPIED_DELETED } effect;
    /* The node's kind.  The members from here to `generation` are valid only for
     * COPIED_WRITTEN. */
    enum lease_kind kind;
    /* The written content; `data` is NULL for a directory that was created without content. */
    struct bytes content;
    uint64_t ttl_ms;               /* The time to live that the request specified. */
    uint64_t instance, generation; /* The original node's instance and version after the command. */
    /* The new ACL name for each access right.  `data` is NULL if the command didn't change that
     * right's ACL. */
    struct bytes acl[LEASE_RIGHTS];
};

/* Called when the changed ACL nodes have been copied to one cell, or the copy has failed.  `why` is
 * the reason for the failure, or NULL if that cell's copies are up to date. */
typedef void copier_ended(void *context, uint64_t now_ms, const char *cell, const char *why);

/* The changes of ACL nodes that must be copied to other cells.  The caller must keep this struct
 * alive until `ended` has been called. */
struct copier_task {
    struct engine *origin;         /* The engine of the cell that executed the command. */
    struct copied_change *changes; /* One change for each node, sorted bytewise by name. */
    uint32_t count;
    bool parents; /* The command may also have created directories above these nodes. */
    uint64_t deadline_ms;
    copier_ended *ended;
    void *context;
};

/* Starts copying the task's changes to the cell of `target`.  Calls the task's `ended` exactly
 * once, possibly before returning.  If `target` is NULL, the client can't use that cell, and
 * `ended` reports a failure. */
void acl_copier_begin(const struct copier_task *task, uint64_t now_ms, struct engine *target,
                      const char *cell);

#endif
