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
#include "paxos/base/cursor.h"

enum {
    WIRE_WATCHES_MAX = 1000,       /* In one watch.add or watch.remove. */
    WIRE_INVALIDATE_MAX = 1000,    /* Names in one cache.invalidate; a longer list is split. */
    WIRE_READ_WAIT_MS_MAX = 60000, /* How long a sequential read may wait for its revision. */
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

/* The client's session in another cell of the group. */
struct wire_partner {
    uint64_t cell, session;
    struct bytes secret;
};

/* The operations of `then` are executed if all conditions hold, and else those of `otherwise`.  An
 * operation is a NODE_PUT, NODE_CREATE, NODE_DELETE, NODE_SET_ACL or NODE_GET without an id, a
 * caller, a session or a level. */
struct wire_txn {
    const struct lease_condition *conditions;
    const struct wire_request *then;
    const struct wire_request *otherwise;
    uint32_t conditions_count, then_count, otherwise_count;

    /* The rest matters only in a group, for a transaction with several top-level names. */
    uint32_t partners_count; /* At most GROUP_CELLS_MAX. */
    const struct wire_partner *partners;
    /* The cell that serves this name coordinates the transaction, and any other cell replies
     * LEASE_MOVED.  Empty: the first operation's name. */
    struct bytes coordinating_name;
};

/* The sender of a request, as the server has determined it.  No table has a row for these members,
 * so a client can't set them. */
struct wire_caller {
    uint64_t client; /* Identifies the connection. */
    uint64_t tag;    /* Returned in the reply; the core doesn't interpret it. */
    struct bytes principal;
    bool identified; /* A certificate or a credential has given the principal. */
};

static inline struct wire_caller wire_caller_of(uint64_t client, uint64_t tag,
                                                const char *principal)
{
    return (struct wire_caller){
        .client = client, .tag = tag, .principal = bytes_of(principal, strlen(principal))};
}

/* A request of any method.  The method's table says which members it has, and what they are called
 * in JSON.  A member that is 0 or NULL is not given, unless its comment names a different value for
 * that.  Names are full names, and all strings and lists are borrowed. */
struct wire_request {
    struct wire_caller caller;
    struct bytes id; /* As JSON text: a number, a string or null. */
    enum operation method;

    /* Nodes. */
    enum lease_kind kind; /* Of a new node.  NODE_OPEN without a kind requires that it exists. */
    struct bytes name;
    /* GROUP_ORDER, GROUP_QUERY: an encoded struct group_order.  GROUP_RELAY: an encoded message.
     * ZNODE_ORDER, ZNODE_QUERY: see lease/znode/operator.h. */
    struct bytes content;
    bool has_content; /* `content` is printed, even if it is empty. */
    bool sequential;  /* NODE_CREATE: add a number to the name, which may end with a slash. */
    bool ephemeral;
    bool parents; /* Also create the missing directories above a new node. */
    bool replace; /* NODE_OPEN: take over an existing ephemeral file, and write `content`. */
    bool create;  /* LOCK_ACQUIRE: create a missing node. */
    bool at_root; /* In a group: only the root cell may execute it on acl/ or the root. */
    bool leader;  /* NODE_GET: also report the leader of this election. */
    uint64_t if_generation; /* LEASE_ANY: no condition.  NODE_SET_ACL: the ACL generation. */
    uint64_t if_instance;   /* LEASE_ANY: no condition. */
    struct lease_guard guard;
    uint64_t ttl_ms; /* May be LEASE_TTL_NONE. */
    /* NODE_SET_ACL: the name of the ACL for each right; "" permits everyone.  A right whose `data`
     * is NULL keeps its ACL. */
    struct bytes acl[LEASE_RIGHTS];
    struct wire_txn txn; /* NODE_TXN. */

    /* Lists. */
    struct bytes after;   /* NODE_LIST: the last name of the previous page. */
    uint64_t page_cursor; /* Locks, sessions, quotas: what the previous page returned. */
    uint32_t limit;
    uint32_t skip; /* LOCK_LIST with a name: claims to skip. */

    /* Reads. */
    uint64_t min_revision; /* WIRE_SEQUENTIAL: the newest revision that the client has seen... */
    uint64_t read_wait_ms; /* ...and how long the replica may wait until it has applied that. */
    uint64_t max_age_ms;   /* Refuse if the state is older, or its age is unknown. */
    enum wire_level level;

    /* Sessions.  A request with a wrong secret is refused with LEASE_DENIED, and not executed.
     * SESSION_OPEN has no key in JSON; the gateway puts the new session's key here. */
    bool has_session; /* `session` and `secret` are printed. */
    bool cache;       /* SESSION_OPEN: the session has a cache.  A read: it caches the answer. */
    uint64_t session;
    struct bytes secret;
    uint64_t request;   /* A command's number, by which the cell recognises a retry. */
    uint64_t ack_floor; /* The outcomes up to this number, and those in `acks`, have arrived. */
    struct lease_range acks[LEASE_ACK_RANGES_MAX];
    uint32_t acks_count;
    uint64_t lease_ms;       /* SESSION_OPEN. */
    struct bytes label;      /* SESSION_OPEN. */
    uint64_t cache_number;   /* CACHE_ACK: the last invalidation that is done. */
    uint64_t target_session; /* The session to end, or the only session to list. */

    /* Locks.  LOCK_CHECK has its sequencer in `name`, `mode` and `token`. */
    uint64_t wait_ms; /* LOCK_ACQUIRE: 0 is a try; WIRE_FOR_EVER if not given. */
    uint64_t places;  /* The capacity of a semaphore; see wire_request_mode(). */
    uint64_t delay_ms;
    uint64_t handle;
    uint64_t token;
    uint64_t cancel; /* LOCK_CANCEL: `request` of the acquire. */
    enum lease_mode mode;

    /* Watches. */
    uint32_t watches_count;
    const struct wire_watch *watches;
    const uint64_t *removed_watches;
    uint32_t unwatch_count; /* Elements of `removed_watches`. */

    /* Members and settings of the cell. */
    bool read_replica; /* MEMBER_ADD.  MEMBER_PROMOTE: set by the server, from the certificate. */
    bool sets_quota;   /* CELL_CONFIGURE sets a quota, and not `history_bytes`. */
    uint64_t replica;  /* The member to change, or the master's successor. */
    struct bytes address; /* MEMBER_ADD: "HOST:PORT" for the new member's peers. */
    uint64_t history_bytes;
    /* The principal whose quota to set, in place of the directory `name`, or whose sessions to
     * list. */
    struct bytes owner;
    uint64_t quota_nodes, quota_bytes; /* LEASE_QUOTA_NONE: no limit. */
    struct bytes credential;           /* CLIENT_IDENTIFY; without it, the client only asks. */

    /* CELL_BACKUP. */
    uint64_t part_slot; /* The snapshot to continue, at `part_at`; 0: begin a new one. */
    struct paxos_cursor part_at;
    uint8_t max_level;      /* The highest cell level that the client can load. */
    uint32_t stored_age_ms; /* Requests no piece, but reports a good backup of this age. */

    /* Groups. */
    uint64_t cell, partner; /* SESSION_BIND: another cell and a session there; both 0: unbind. */
    struct group_ticket ticket; /* GROUP_TAKE. */
};

/* A lock is exclusive by default, but the holders of a semaphore share it. */
static inline enum lease_mode wire_request_mode(const struct wire_request *request)
{
    return request->mode == LEASE_SHARED || request->places != 0 ? LEASE_SHARED : LEASE_EXCLUSIVE;
}

#endif
