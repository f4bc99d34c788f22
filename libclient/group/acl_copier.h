/* SPDX-License-Identifier: Apache-2.0
 *
 * copier.h -- makes one cell's copies of some nodes equal to the originals; see copier.c.
 */
#ifndef LIBCLIENT_GROUP_ACL_COPIER_H
#define LIBCLIENT_GROUP_ACL_COPIER_H

#include "libclient/group/fanout.h"

/* What a command has done to one node.  A client that may not read the node copies this. */
struct copied_change {
    char *name;
    enum { COPIED_KEPT, COPIED_WRITTEN, COPIED_DELETED } effect;
    enum wire_kind kind;               /* This and the next four: if WRITTEN. */
    struct wire_text content;          /* `data` NULL: a directory was created without any. */
    uint64_t ttl_ms;                   /* As in the request. */
    uint64_t instance, generation;     /* Of the original, after the command. */
    struct wire_text acl[WIRE_RIGHTS]; /* `data` NULL: not set. */
};

/* `why` is NULL if the cell has the copies. */
typedef void copier_ended(void *context, uint64_t now_ms, const char *cell, const char *why);

/* Borrowed until the copier has ended. */
struct copier_task {
    struct engine *origin;         /* Its cell has executed the command. */
    struct copied_change *changes; /* In byte order of their names. */
    uint32_t count;
    uint64_t deadline_ms;
    copier_ended *ended;
    void *context;
};

/* Calls `ended` once, perhaps before it returns.  `target` NULL: the cell can't be used. */
void acl_copier_begin(const struct copier_task *task, uint64_t now_ms, struct engine *target,
                      const char *cell);

#endif
