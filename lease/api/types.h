/* SPDX-License-Identifier: Apache-2.0
 *
 * types.h -- the values and limits that the protocol and the replicated state have in common.
 *
 * The log and the store contain the numbers of these enums, so they never change.  A `path` is a
 * full name (/ls/CELL/PATH) in a request, and only the part below the cell in a command.
 */
#ifndef LEASE_API_TYPES_H
#define LEASE_API_TYPES_H

#include "paxos/base/bytes.h"

enum {
    LEASE_PRINCIPAL_MAX = 64,     /* Bytes of a principal's name. */
    LEASE_ACL_NAME_MAX = 64,      /* Bytes of an ACL's name. */
    LEASE_LABEL_MAX = 128,        /* Bytes of a session's label, for display only. */
    LEASE_ACK_RANGES_MAX = 16,    /* Ranges of acknowledged request ids in one command. */
    LEASE_SESSION_MS_MIN = 1000,  /* A session's lease. */
    LEASE_SESSION_MS_MAX = 60000,
    LEASE_DELAY_MS_MAX = 60000,   /* The longest lock-delay. */
    LEASE_PLACES_MAX = 10000,     /* The largest capacity of a semaphore. */
    LEASE_TXN_MAX = 128,          /* Conditions and operations of a transaction together. */
    LEASE_SEQUENCE_DIGITS = 16,   /* Digits at the end of a numbered name. */
};

/* The range of a file's time to live: how long it exists without being written. */
#define LEASE_TTL_MS_MIN UINT64_C(1000)
#define LEASE_TTL_MS_MAX (UINT64_C(3650) * 24 * 3600 * 1000)

/* A number that is absent: no condition, no limit, or not known. */
#define LEASE_ANY UINT64_MAX

/* In ttl_ms: the file doesn't expire. */
#define LEASE_TTL_NONE UINT64_MAX

/* In quota_nodes and quota_bytes: no limit. */
#define LEASE_QUOTA_NONE LEASE_ANY

enum lease_kind {
    LEASE_KIND_NONE = 0, /* In a request: not given. */
    LEASE_FILE = 1,
    LEASE_DIRECTORY = 2,
};

/* The mode of a claim. Locks are advisory (Chubby, 2.4). */
enum lease_mode {
    LEASE_MODE_NONE = 0, /* In a request: not given. */
    LEASE_EXCLUSIVE = 1,
    LEASE_SHARED = 2,
};

/* What a principal may do with a node (Chubby, 2.2). For each right, a node names an ACL. The
 * empty name gives the right to every principal, a name without a file only to LEASE_ROOT. A
 * new node takes the names of its directory.
 *
 * An ACL is a file below acl/. It lists principals, one a line. "*" is any principal, and "#"
 * begins a comment. The line "list NAME" includes all principals of the ACL NAME, or none if
 * that has no file. A check reads at most LEASE_ACL_LISTS_MAX ACLs, each once, and those named
 * first come first. Further ones give no right. */
enum lease_right {
    LEASE_READ = 0,   /* Read content, metadata, ACL names and lock; list children; watch. */
    LEASE_WRITE = 1,  /* Write or delete it, create children, acquire its lock in any mode. */
    LEASE_CHANGE = 2, /* Change the names of its ACLs. */
};

enum {
    LEASE_RIGHTS = 3,
};

/* The metadata of a node. */
struct lease_stat {
    enum lease_kind kind;
    uint64_t instance;           /* Unique: a node that is created again gets a higher one. */
    uint64_t content_generation; /* Grows with each write; from 1. For a directory 0. */
    uint64_t lock_generation;    /* Grows with each new holding of the lock; from 0. */
    uint64_t acl_generation;     /* Grows with each change of the ACL names; from 0. */
    uint64_t checksum;           /* Of the content. */
    uint64_t revision;           /* Of the cell, when content or ACLs last changed. */
    uint64_t modified_wall_ms;   /* Wall clock of the proposing master; for display only. */
    uint64_t size;               /* Bytes of content. */
    uint64_t children;           /* How many a directory has. */
    uint64_t lock_token;         /* Of the present holding; 0: the lock is not held. */
    bool ephemeral;              /* Deleted as soon as it has no opener, claim or child. */
};

/* An element of a directory's listing. */
struct lease_child {
    struct bytes name; /* Borrowed until the next change. */
    struct lease_stat stat;
    bool denied; /* The principal may not read it: only `stat.kind` is set. */
};

/* Request ids from `first` to `last`, both included. */
struct lease_range {
    uint64_t first, last;
};

/* A *guard* makes a write depend on a lock: the write is refused unless the lock is held. */
struct lease_guard {
    struct bytes path; /* The lock's node. If `data` is NULL, the write has no guard. */
    /* The fencing token under which the lock must be held; 0: the write's own session must
     * hold the lock. */
    uint64_t token;
    enum lease_mode mode; /* The mode in which the lock must be held; 0 if `token` is 0. */
};

enum lease_test {
    LEASE_IF_EXISTS = 1,
    LEASE_IF_MISSING = 2,
    LEASE_IF_GENERATION = 3, /* The content has this generation; 0: the node is missing. */
    LEASE_IF_INSTANCE = 4,
    LEASE_IF_CONTENT = 5,
    LEASE_IF_LOCKED = 6, /* The lock is held, or closed after a holder failed. */
    LEASE_IF_FREE = 7,   /* The opposite of LEASE_IF_LOCKED; true for a missing node. */
    LEASE_IF_HELD = 8,   /* The lock is held as the condition's `guard` specifies. */
};

/* A condition of a transaction. */
struct lease_condition {
    enum lease_test test;
    struct bytes path;
    uint64_t number;          /* The value for LEASE_IF_GENERATION and LEASE_IF_INSTANCE. */
    struct bytes content;     /* The value for LEASE_IF_CONTENT. */
    struct lease_guard guard; /* The lock for LEASE_IF_HELD, which doesn't use `path`. */
};

#endif
