/* SPDX-License-Identifier: Apache-2.0
 *
 * request.h -- a client's request, in the one form that clients, the parser and the core use.
 *
 * A new member takes a line in struct wire_request, a row in its method's table
 * (libclient/shared/wire/requests/), and the code that acts on it.
 */
#ifndef LEASE_API_REQUEST_H
#define LEASE_API_REQUEST_H

#include "lease/api/group_order.h"
#include "lease/api/operation.h"
#include "lease/api/types.h"
#include "lease/api/watch_cursor.h"

enum {
    WIRE_WATCHES_MAX = 1000,       /* In one watch.add or watch.remove. */
    WIRE_INVALIDATE_MAX = 1000,    /* Names in one cache.invalidate; a longer list is split. */
    WIRE_READ_WAIT_MS_MAX = 60000, /* How long a sequential read may wait for its revision. */
    WIRE_CURSOR_MAX = 32,          /* Bytes of a cursor in a snapshot. */
};

/* `wait_ms` of an acquire that waits forever.  The member is left out of the JSON then. */
#define WIRE_FOR_EVER UINT64_MAX
#define WIRE_WAIT_MS_MAX UINT32_MAX /* Longest limited wait of an acquire. */
#define WIRE_AGE_MS_MAX UINT32_MAX  /* Highest `max_age_ms` of a read. */

/* How recent the state must be that answers a read. */
#define WIRE_LEVEL_MAP(X)                                                                      \
    /* As of the request's arrival or later; takes a confirmation round. */                    \
    X(WIRE_LINEARIZABLE, "linearizable")                                                       \
    /* The same guarantee, without a round while the master has a firm lease. */               \
    X(WIRE_LEASE, "lease")                                                                     \
    /* From any replica, at `min_revision` or later. */                                        \
    X(WIRE_SEQUENTIAL, "sequential")                                                           \
    /* From any replica, whatever its state. */                                                \
    X(WIRE_STALE, "stale")

/* The nodes that a watch covers. */
#define WIRE_SCOPE_MAP(X)                                                                      \
    X(WIRE_SCOPE_NODE, "node")         /* The node of this name, whichever instance it is. */  \
    X(WIRE_SCOPE_CHILDREN, "children") /* The direct children of the named node. */            \
    X(WIRE_SCOPE_SUBTREE, "subtree")   /* The named node and everything below it. */

/* The changes that a watch reports: enum, bit, name. */
#define WIRE_WATCHED_MAP(X)                                                                    \
    X(WIRE_WATCH_CONTENT, 1, "content") /* A file was created or written. */                   \
    /* A node was created or deleted in a directory in scope; with WIRE_SCOPE_CHILDREN, in the \
     * named directory. */                                                                     \
    X(WIRE_WATCH_CHILD, 2, "child")                                                            \
    X(WIRE_WATCH_ACL, 4, "acl")                                                                \
    X(WIRE_WATCH_LOCK, 8, "lock") /* A lock was granted, released or lost. */                  \
    X(WIRE_WATCH_DELETE, 16, "delete")                                                         \
    X(WIRE_WATCH_CONFLICT, 32, "conflict") /* A session began to wait for a lock. */

enum wire_level {
#define WIRE_LEVEL_ENUM(level, name) level,
    WIRE_LEVEL_MAP(WIRE_LEVEL_ENUM)
#undef WIRE_LEVEL_ENUM
};

enum wire_scope {
    WIRE_NO_SCOPE,
#define WIRE_SCOPE_ENUM(scope, name) scope,
    WIRE_SCOPE_MAP(WIRE_SCOPE_ENUM)
#undef WIRE_SCOPE_ENUM
};

enum wire_watched {
#define WIRE_WATCHED_ENUM(watched, bit, name) watched = (bit),
    WIRE_WATCHED_MAP(WIRE_WATCHED_ENUM)
#undef WIRE_WATCHED_ENUM
        WIRE_WATCHED_ALL = 63,
};

/* A request for notifications of changes.  A watch belongs to the connection over which it was
 * set, and ends with that connection or with the replica's mastership.  It reports each change at
 * most once, in the order of revisions.  A gap event reports that changes are left out. */
struct wire_watch {
    uint64_t watch;    /* Chosen by the client.  It replaces an older watch with this number. */
    struct bytes name; /* The full name. */
    enum wire_scope scope;
    uint32_t watched;     /* Bits of enum wire_watched. */
    uint64_t from;        /* Report changes above this revision; LEASE_ANY: from now on. */
    uint64_t if_instance; /* WIRE_SCOPE_NODE: report only this instance; LEASE_ANY: any. */
    bool content, old;    /* Include the new, or the old, content in events. */
    bool each;            /* Never coalesce changes. */
    /* Events carry cursors and are never coalesced.  A name that the cell doesn't serve refuses
     * the request. */
    bool has_cursor;
    struct watch_cursor cursor; /* Unless it is empty, it replaces `from`. */
};

/* A position in a snapshot.  In JSON each byte is two hexadecimal digits. */
struct wire_snapshot_cursor {
    /* 0 means the start of the snapshot.  In a piece's `next` it means that no piece follows. */
    uint8_t size;
    uint8_t bytes[WIRE_CURSOR_MAX];
};

/* The client's session in another cell of the group. */
struct wire_partner {
    uint64_t cell, session;
    struct bytes secret;
};

#endif
