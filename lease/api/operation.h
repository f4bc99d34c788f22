/* SPDX-License-Identifier: Apache-2.0
 *
 * operation.h -- what clients can request: one row for each operation.
 *
 * The wire protocol, the library, the gateway and the core all take the operations and their
 * traits from this table.
 */
#ifndef LEASE_API_OPERATION_H
#define LEASE_API_OPERATION_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

/* Bits of `traits`. */
enum operation_trait {
    OP_IS_READ = 1,      /* Answered from the replicated state, after a confirmation round. */
    OP_HAS_LEVEL = 2,    /* The client chooses how new that state must be. */
    OP_IS_CACHED = 4,    /* A session may cache the answer. */
    OP_IS_COMMAND = 8,   /* Executed through the log. */
    OP_IS_NUMBERED = 16, /* A command that a session numbers, so that it takes effect once. */
    OP_IS_OWNED = 32,    /* Exists only within a session. */
    OP_IS_UPKEEP = 64,   /* Renews a session or its cache. */
    OP_IS_ADMIN = 128,   /* Concerns the cell and its replicas, not the replicated state. */
    OP_NAMES_NODE = 256, /* Requires the name of a node. */
    OP_GROWS = 512,      /* Needs space, so it is refused when disk or memory are low. */
    OP_MAY_GROW = 1024,  /* Like OP_GROWS, if the request may create the node. */
    OP_FREES = 2048,     /* May free what others wait for, so it is never refused for load. */
    OP_IS_LARGE = 4096,  /* The reply can be much larger than the request. */
    OP_NEEDS_RESERVE = 8192, /* Needs little space: refused only when that is critical. */
    OP_IS_EXTENSION = 16384, /* Only for groups or znodes; see lockd/core/extensions.c. */

    OP_WRITES = OP_IS_COMMAND | OP_IS_NUMBERED | OP_NAMES_NODE,
    OP_OF_SESSION = OP_IS_COMMAND | OP_IS_NUMBERED | OP_IS_OWNED,
    OP_ORDERS = OP_IS_COMMAND | OP_IS_EXTENSION,
    OP_QUERIES = OP_IS_READ | OP_IS_LARGE | OP_IS_EXTENSION,
};

/* Operation, method in JSON, command in the log (of enum lease_command_type), traits. */
#define OPERATION_MAP(X)                                                                       \
    X(OP_NODE_GET, "node.get", 0,                                                              \
      OP_IS_READ | OP_HAS_LEVEL | OP_IS_CACHED | OP_NAMES_NODE | OP_IS_LARGE)                  \
    X(OP_NODE_PUT, "node.put", LEASE_CMD_PUT, OP_WRITES | OP_GROWS)                            \
    X(OP_NODE_CREATE, "node.create", LEASE_CMD_CREATE, OP_WRITES | OP_GROWS)                   \
    X(OP_NODE_LIST, "node.list", 0, OP_IS_READ | OP_HAS_LEVEL | OP_NAMES_NODE | OP_IS_LARGE)   \
    X(OP_NODE_STAT, "node.stat", 0, OP_IS_READ | OP_HAS_LEVEL | OP_IS_CACHED | OP_NAMES_NODE)  \
    X(OP_NODE_DELETE, "node.delete", LEASE_CMD_DELETE, OP_WRITES)                              \
    X(OP_SESSION_OPEN, "session.open", LEASE_CMD_SESSION_OPEN,                                 \
      OP_IS_COMMAND | OP_NEEDS_RESERVE)                                                        \
    X(OP_SESSION_KEEPALIVE, "session.keepalive", 0, OP_IS_UPKEEP)                              \
    X(OP_SESSION_CLOSE, "session.close", LEASE_CMD_SESSION_CLOSE, OP_OF_SESSION | OP_FREES)    \
    X(OP_LOCK_ACQUIRE, "lock.acquire", LEASE_CMD_ACQUIRE,                                      \
      OP_OF_SESSION | OP_NAMES_NODE | OP_MAY_GROW)                                             \
    X(OP_LOCK_RELEASE, "lock.release", LEASE_CMD_RELEASE,                                      \
      OP_OF_SESSION | OP_NAMES_NODE | OP_FREES)                                                \
    X(OP_LOCK_CANCEL, "lock.cancel", LEASE_CMD_CANCEL, OP_OF_SESSION | OP_FREES)               \
    X(OP_LOCK_LIST, "lock.list", 0, OP_IS_READ | OP_IS_LARGE)                                  \
    X(OP_LOCK_CHECK, "lock.check", 0, OP_IS_READ)                                              \
    X(OP_NODE_OPEN, "node.open", LEASE_CMD_OPEN, OP_OF_SESSION | OP_NAMES_NODE | OP_MAY_GROW)  \
    X(OP_NODE_CLOSE, "node.close", LEASE_CMD_CLOSE, OP_OF_SESSION | OP_NAMES_NODE | OP_FREES)  \
    X(OP_WATCH_ADD, "watch.add", 0, 0)                                                         \
    X(OP_WATCH_REMOVE, "watch.remove", 0, 0)                                                   \
    X(OP_NODE_GET_ACL, "node.get_acl", 0, OP_IS_READ | OP_HAS_LEVEL | OP_NAMES_NODE)           \
    X(OP_NODE_SET_ACL, "node.set_acl", LEASE_CMD_SET_ACL, OP_WRITES)                           \
    X(OP_CACHE_BEGIN, "cache.begin", 0, OP_IS_UPKEEP)                                          \
    X(OP_CACHE_ACK, "cache.ack", 0, OP_IS_UPKEEP)                                              \
    X(OP_MEMBER_ADD, "member.add", 0, OP_IS_ADMIN)                                             \
    X(OP_MEMBER_REMOVE, "member.remove", 0, OP_IS_ADMIN)                                       \
    X(OP_CELL_TRANSFER, "cell.transfer", 0, OP_IS_ADMIN)                                       \
    X(OP_CELL_BACKUP, "cell.backup", 0, OP_IS_ADMIN | OP_IS_LARGE)                             \
    X(OP_CELL_STATUS, "cell.status", 0, OP_IS_ADMIN)                                           \
    X(OP_CELL_OVERVIEW, "cell.overview", 0, OP_IS_LARGE)                                       \
    X(OP_CELL_CONFIGURE, "cell.configure", LEASE_CMD_CONFIGURE, OP_IS_COMMAND)                 \
    X(OP_CLIENT_IDENTIFY, "client.identify", 0, OP_IS_ADMIN)                                   \
    X(OP_NODE_TXN, "node.txn", LEASE_CMD_TXN,                                                  \
      OP_IS_COMMAND | OP_IS_NUMBERED | OP_MAY_GROW | OP_IS_LARGE)                              \
    X(OP_SESSION_BIND, "session.bind", LEASE_CMD_BIND, OP_OF_SESSION | OP_FREES)               \
    X(OP_GROUP_TAKE, "group.take", LEASE_CMD_GROUP, OP_ORDERS | OP_FREES)                      \
    X(OP_GROUP_ORDER, "group.order", LEASE_CMD_GROUP, OP_ORDERS | OP_FREES)                    \
    X(OP_GROUP_QUERY, "group.query", 0, OP_QUERIES)                                            \
    X(OP_GROUP_RELAY, "group.relay", 0, 0)                                                     \
    X(OP_SESSION_LIST, "session.list", 0, OP_IS_READ | OP_IS_LARGE)                            \
    X(OP_SESSION_END, "session.end", LEASE_CMD_SESSION_END, OP_IS_COMMAND | OP_FREES)          \
    X(OP_CLIENT_FORWARD, "client.forward", 0, OP_IS_ADMIN)                                     \
    X(OP_MEMBER_PROMOTE, "member.promote", 0, OP_IS_ADMIN)                                     \
    X(OP_ZNODE_ORDER, "znode.order", LEASE_CMD_ZNODE, OP_ORDERS)                               \
    X(OP_ZNODE_QUERY, "znode.query", 0, OP_QUERIES)

enum operation {
    OP_NONE,
#define OPERATION_ENUM(operation, name, command, traits) operation,
    OPERATION_MAP(OPERATION_ENUM)
#undef OPERATION_ENUM
};

/* The operation's bit in a set of operations. */
#define OPERATION_BIT(operation) (UINT64_C(1) << (operation))

static inline unsigned operation_traits(enum operation operation)
{
    static const uint16_t traits_of[] = {
#define OPERATION_TRAITS(operation, name, command, traits) [operation] = (traits),
        OPERATION_MAP(OPERATION_TRAITS)
#undef OPERATION_TRAITS
    };
    static_assert(sizeof traits_of / sizeof traits_of[0] <= 64, "OPERATION_BIT() has 64 bits");
    assert(operation < sizeof traits_of / sizeof traits_of[0]);
    return traits_of[operation];
}

/* True if the operation has at least one of these traits. */
static inline bool operation_is(enum operation operation, unsigned traits)
{
    return (operation_traits(operation) & traits) != 0;
}

/* The method in JSON; "" for OP_NONE. */
static inline const char *operation_name(enum operation operation)
{
    static const char *const names[] = {[OP_NONE] = "",
#define OPERATION_NAME(operation, name, command, traits) [operation] = (name),
                                        OPERATION_MAP(OPERATION_NAME)
#undef OPERATION_NAME
    };
    assert(operation < sizeof names / sizeof names[0]);
    return names[operation];
}

#endif
