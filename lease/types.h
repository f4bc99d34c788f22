/* SPDX-License-Identifier: Apache-2.0
 *
 * types.h -- the types, limits and result codes that lease/ shares with its callers.
 */
#ifndef LEASE_TYPES_H
#define LEASE_TYPES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lease/api/types.h"

enum {
    LEASE_COMPONENT_MAX = 255,      /* Bytes of one name in a path. */
    LEASE_PATH_MAX = 1024,          /* Bytes of a path below /ls/<cell>/. */
    LEASE_DEPTH_MAX = 64,           /* Components of a path. */
    LEASE_CONTENT_MAX = 256 * 1024, /* Bytes of a file. */
    LEASE_ACL_LISTS_MAX = 32,       /* ACLs that one check of a right reads. */
    LEASE_LIST_MAX = 1000,          /* Names in one page of a list. */
    LEASE_WAITERS_SHOWN = 3,        /* Of a lock, in struct lease_lock. */
    LEASE_LONGEST_STEPS = 4096,     /* Locks that lease_longest() looks at. */
    LEASE_SECRET_MAX = 64,          /* Bytes of a session's secret. */
    LEASE_OUTCOMES_MAX = 256,       /* Outcomes that a session may leave unacknowledged. */
    LEASE_WAITING_MAX = 1024,       /* Acquires of a session that may wait at the same time. */
    LEASE_OWN_CLAIMS_MAX = 4096,    /* Claims of a session that one of its commands may delete. */
    LEASE_STEPS = 2048,             /* Of one log entry; see lease/state/leftover.h. */
    LEASE_SESSION_MS_DEFAULT = 12000, /* A session's lease. */
    LEASE_EVENT_CONTENT_MAX = 4096,   /* Bytes of content that an event may include. */
    LEASE_TXN_READS_MAX = 256 * 1024, /* Bytes of content that a transaction may return. */
    /* Bytes of content that all transactions of a log entry may return. The master proposes
     * less, so the limit is reached only if files grow before the entry is applied. */
    LEASE_ENTRY_READS_MAX = 8 * 1024 * 1024,
    /* A session with this many bytes of unacknowledged transaction results is refused more. */
    LEASE_RESULTS_BYTES_MAX = 1024 * 1024,
    LEASE_NUMBER_TRIES_MAX = 20, /* Numbers tried for a numbered name, if they are in use. */
    LEASE_CLOCK_STEP_MS = 10000, /* How far one LEASE_CMD_CLOCK may advance the cell's clock. */
};

/* Numbers that clients see stay below this, so that every JSON reader reads them exactly. A
 * counter that would reach it stops the replica. */
#define LEASE_NUMBER_MAX (UINT64_C(1) << 53)

/* The limits of a cell. All replicas must have the same ones, because lease_apply() decides by
 * them. The daemon always uses LEASE_LIMITS_DEFAULT. */
struct lease_limits {
    uint64_t nodes;         /* Files and directories, the root included. */
    uint64_t content_bytes; /* Bytes of all files together. */
    uint64_t sessions;
    uint64_t claims;        /* Of all locks together. */
    uint32_t waiters;       /* Of one lock. */
    uint64_t opens;         /* Openers of all ephemeral nodes together. */
    uint64_t history_bytes; /* Bytes of events; the oldest are dropped first. */
    uint32_t steps;         /* For tests; 0: LEASE_STEPS. */
};

static inline uint32_t lease_limits_steps(const struct lease_limits *limits)
{
    return limits->steps != 0 ? limits->steps : LEASE_STEPS;
}

#define LEASE_LIMITS_DEFAULT                                                                   \
    ((struct lease_limits){.nodes = 4000000,                                                   \
                           .content_bytes = UINT64_C(8) << 30,                                 \
                           .sessions = 200000,                                                 \
                           .claims = 4000000,                                                  \
                           .waiters = 100000,                                                  \
                           .opens = 4000000,                                                   \
                           .history_bytes = UINT64_C(64) << 20})

/* This principal may do everything. It belongs to a replica's local socket, never to a listener
 * on a network. */
#define LEASE_ROOT "root"

/* Can clients have this principal? ACLs have one on each line, so it has 1 to LEASE_PRINCIPAL_MAX
 * printable characters without blanks and '#'. It is neither "*" nor LEASE_ROOT. */
static inline bool lease_principal_valid(struct bytes name)
{
    for (size_t i = 0; i < name.size; i++) {
        if (name.data[i] <= ' ' || name.data[i] > '~' || name.data[i] == '#') {
            return false;
        }
    }
    return name.size > 0 && name.size <= LEASE_PRINCIPAL_MAX &&
           !bytes_equal(name, bytes_of("*", 1)) &&
           !bytes_equal(name, bytes_of(LEASE_ROOT, sizeof LEASE_ROOT - 1));
}

/* What happened to a node, as history records it. One command can cause several changes, of
 * several nodes. They have the same revision. */
enum lease_change {
    LEASE_CREATED = 1,
    LEASE_WRITTEN = 2, /* The content was written. */
    LEASE_DELETED = 3,
    LEASE_ACL_CHANGED = 4,
    LEASE_GRANTED = 5,   /* A claim began to hold the lock. */
    LEASE_RELEASED = 6,  /* The lock lost a holder: by release, deletion or session end. */
    LEASE_CONTENDED = 7, /* A claim began to wait for the lock. */
    /* In a group: this top-level name has migrated into or out of the cell, with everything
     * below it. An empty path means that a new map is in force, so any missing name may now
     * belong to a different cell. The event's instance is the highest so far. Only this event
     * may be more than one revision above the previous one. */
    LEASE_RELOCATED = 8,
};

/* The result of a command or a query: LEASE_OK or a refusal. There are no codes for internal
 * failures, such as lack of memory, because these stop the replica. */
#define LEASE_RC_MAP(X)                                                                        \
    X(LEASE_OK, 0, "ok")                                                                       \
    X(LEASE_NO_NODE, 1, "there is no such node")                                               \
    X(LEASE_NO_PARENT, 2, "the directory that should hold it does not exist")                  \
    X(LEASE_EXISTS, 3, "the node exists")                                                      \
    X(LEASE_CONFLICT, 4, "the node has a different generation")                                \
    X(LEASE_NOT_EMPTY, 5, "the directory is not empty")                                        \
    X(LEASE_NOT_A_FILE, 6, "the node is a directory")                                          \
    X(LEASE_NOT_A_DIRECTORY, 7, "the node is a file")                                          \
    X(LEASE_STALE_INSTANCE, 8, "the node was deleted and made again")                          \
    X(LEASE_IS_ROOT, 9, "the root can't be created or deleted")                                \
    X(LEASE_LIMIT, 10, "a limit of the cell is reached")                                       \
    X(LEASE_BAD_PATH, 11, "the path is not valid")                                             \
    X(LEASE_TOO_LARGE, 12, "the content is larger than a file may be")                         \
    X(LEASE_NO_SESSION, 13, "the session has ended or never existed")                          \
    X(LEASE_WAITING, 14, "the lock is awaited; the outcome comes later")                       \
    X(LEASE_LOCKED, 15, "the lock is held or awaited by others")                               \
    X(LEASE_NOT_HELD, 16, "the lock is not held with this token by this session and handle")   \
    X(LEASE_OWNED, 17, "this session and handle hold or await the lock already")               \
    X(LEASE_CANCELLED, 18, "the request was cancelled before it was granted")                  \
    X(LEASE_ACKNOWLEDGED, 19, "the outcome of this request was acknowledged and forgotten")    \
    X(LEASE_OUTCOMES_FULL, 20, "too many outcomes of the session are not acknowledged")        \
    X(LEASE_OLD_EPOCH, 21, "decided under an older mastership")                                \
    X(LEASE_DENIED, 22, "not allowed")                                                         \
    X(LEASE_LOCK_DELAY, 23, "the lock is closed after its holder failed")                      \
    X(LEASE_NO_ACL, 24, "there is no ACL of this name")                                        \
    X(LEASE_OTHER_PLACES, 25, "the semaphore has a different number of places")                \
    X(LEASE_QUOTA, 26, "a quota is reached")                                                   \
    X(LEASE_MOVED, 27, "another cell of the group has this name")                              \
    X(LEASE_PAUSED, 28, "the name can't be used for a moment; not executed")                   \
    X(LEASE_SEVERAL_TOP_NAMES, 29, "in a group, these top-level names can't be in one request")

enum lease_rc {
#define LEASE_RC_ENUM(name, value, text) name = (value),
    LEASE_RC_MAP(LEASE_RC_ENUM)
#undef LEASE_RC_ENUM
        LEASE_RC_LAST = LEASE_SEVERAL_TOP_NAMES,
};

/* The allocator that lease/ uses. If `allocate` returns NULL, lease/ calls `exhausted`, which
 * stops the replica and does not return. */
struct lease_allocator {
    void *(*allocate)(void *context, size_t size);
    void (*release)(void *context, void *memory, size_t size);
    __attribute__((noreturn)) void (*exhausted)(void *context);
    void *context;
};

#endif
