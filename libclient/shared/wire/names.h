/* SPDX-License-Identifier: Apache-2.0
 *
 * names.h -- the names of the client protocol, each defined once.
 *
 * The daemon, the library and the tools use them from here.  The methods and the words of their
 * parameters are in lease/api/.  docs/reference/protocol/ is the specification.
 */
#ifndef LIBCLIENT_SHARED_WIRE_NAMES_H
#define LIBCLIENT_SHARED_WIRE_NAMES_H

#include "lease/api/operation.h"

/* Errors: enum, JSON-RPC code, `data.code`, default message.  The first four are defined by
 * JSON-RPC; all others have the code -32000. */
#define WIRE_ERROR_MAP(X)                                                                      \
    X(WIRE_PARSE_ERROR, -32700, "parse_error", "the line is not valid JSON")                   \
    X(WIRE_INVALID_REQUEST, -32600, "invalid_request",                                         \
      "the line is not a JSON-RPC 2.0 request")                                                \
    X(WIRE_METHOD_NOT_FOUND, -32601, "method_not_found", "there is no such method")            \
    X(WIRE_INVALID_PARAMS, -32602, "invalid_params", "a parameter is missing or wrong")        \
    X(WIRE_NOT_MASTER, -32000, "not_master", "this replica is not the master")                 \
    X(WIRE_SESSION_EXPIRED, -32000, "session_expired", "the session has ended")                \
    X(WIRE_CONFLICT, -32000, "conflict", "the generation is another one")                      \
    X(WIRE_LOCKED, -32000, "locked", "the lock is held")                                       \
    X(WIRE_NOT_HELD, -32000, "not_held", "the lock is not held with this token")               \
    X(WIRE_CANCELLED, -32000, "cancelled", "the request was cancelled before it was granted")  \
    X(WIRE_LOCK_DELAY, -32000, "lock_delay", "the lock is closed after its holder failed")     \
    X(WIRE_STALE_HANDLE, -32000, "stale_handle", "the node was deleted and made again")        \
    X(WIRE_NO_NODE, -32000, "no_node", "there is no such node")                                \
    X(WIRE_EXISTS, -32000, "exists", "the node exists")                                        \
    X(WIRE_NOT_EMPTY, -32000, "not_empty", "the directory is not empty")                       \
    X(WIRE_WRONG_KIND, -32000, "wrong_kind",                                                   \
      "the node is a directory where a file is needed, "                                       \
      "or the other way round")                                                                \
    X(WIRE_BAD_NAME, -32000, "bad_name", "the name is not valid")                              \
    X(WIRE_DENIED, -32000, "denied", "not allowed")                                            \
    X(WIRE_NO_ACL, -32000, "no_acl", "there is no ACL of this name")                           \
    X(WIRE_TOO_OLD, -32000, "too_old", "the state here is older than asked for")               \
    X(WIRE_NOT_POSSIBLE, -32000, "not_possible", "the members don't allow it as they are")     \
    X(WIRE_TOO_LARGE, -32000, "too_large", "a size limit is exceeded")                  \
    X(WIRE_OVERLOADED, -32000, "overloaded",                                                   \
      "too much is waiting, or a limit of the cell is "                                        \
      "reached; not executed")                                                                 \
    X(WIRE_OLD_EPOCH, -32000, "old_epoch", "the request names an older mastership")            \
    X(WIRE_UNKNOWN_OUTCOME, -32000, "unknown_outcome", "it may or may not have been executed") \
    X(WIRE_UNAVAILABLE, -32000, "unavailable", "no master can be reached")                     \
    X(WIRE_MOVED, -32000, "moved", "another cell of the group has this name; not executed")    \
    X(WIRE_PAUSED, -32000, "paused", "the name can't be used for a moment; not executed")

/* Notifications, which a server sends without a request. */
#define WIRE_NOTICE_MAP(X)                                                                     \
    X(WIRE_WATCH_EVENT, "watch.event")                                                         \
    X(WIRE_WATCH_PROGRESS, "watch.progress")                                                   \
    X(WIRE_WATCH_END, "watch.end")                                                             \
    X(WIRE_CACHE_INVALIDATE, "cache.invalidate")                                               \
    X(WIRE_CLIENT_LEAVE, "client.leave")

/* What happened to a node: member `kind` of an event. */
#define WIRE_CHANGE_MAP(X)                                                                     \
    X(WIRE_CREATED, "created")                                                                 \
    X(WIRE_WRITTEN, "written")                                                                 \
    X(WIRE_DELETED, "deleted")                                                                 \
    X(WIRE_ACL_CHANGED, "acl_changed")                                                         \
    X(WIRE_GRANTED, "granted")                                                                 \
    X(WIRE_RELEASED, "released")                                                               \
    X(WIRE_CONTENDED, "contended")                                                             \
    X(WIRE_GAP, "gap")                                                                         \
    X(WIRE_MOVED_AWAY, "moved") /* Ends the watch: another cell of the group has its name. */

enum wire_notice {
    WIRE_NO_NOTICE,
#define WIRE_NOTICE_ENUM(notice, name) notice,
    WIRE_NOTICE_MAP(WIRE_NOTICE_ENUM)
#undef WIRE_NOTICE_ENUM
};

enum wire_change {
    WIRE_NO_CHANGE,
#define WIRE_CHANGE_ENUM(change, name) change,
    WIRE_CHANGE_MAP(WIRE_CHANGE_ENUM)
#undef WIRE_CHANGE_ENUM
};

enum wire_error {
    WIRE_OK,
#define WIRE_ERROR_ENUM(error, code, name, text) error,
    WIRE_ERROR_MAP(WIRE_ERROR_ENUM)
#undef WIRE_ERROR_ENUM
};

#endif
