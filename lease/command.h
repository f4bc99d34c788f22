/* SPDX-License-Identifier: Apache-2.0
 *
 * command.h -- the commands that change the replicated state, as bytes in the log.
 *
 * An entry of the log holds a batch of commands, one after the other. Each begins with its
 * length, so that a reader can skip it.
 *
 *     u32 length of what follows | u8 version | u8 type | u64 session |
 *     [ u64 request id | u64 acknowledged up to | u8 count, ranges | ]
 *     u8 length, principal | arguments by type
 *
 * `session` is 0 for one-shot commands. They have no request id and acknowledge nothing. The
 * highest bit of `type` is `caps_history`.
 *
 * An entry that can't be decoded stops the replica. Each command was checked before it was
 * proposed, so the entry comes from a newer version or is damaged in a way that no checksum
 * found.
 */
#ifndef LEASE_COMMAND_H
#define LEASE_COMMAND_H

#include "lease/types.h"

/* The versions of commands. A cell uses the newest that all its members support. A replica
 * still applies the older ones from its log, as they were applied before:
 *
 *     3  a PUT repeats the old content of the file in history
 *     4  it refers to that content by revision, if history has it
 *     5  events have principals, and an ACL can include others
 *     6  transactions, conditions on locks, semaphores (`places`), files that expire, quotas,
 *        numbered names, directories with content
 *     7  ephemeral locks, missing directories are created (`parents`), an OPEN can `replace`,
 *        a PUT that is guarded by the lock of its own node needs no right to read
 *     8  a RELEASE or CLOSE doesn't wait for the decision of a cross-cell transaction
 *     9  an entry ends or grants a limited number of claims, and later entries do the rest */
enum {
    LEASE_VERSION_MIN = 3,
    LEASE_VERSION_SHARED_OLD_CONTENT = 4,
    LEASE_VERSION_PRINCIPALS = 5,
    LEASE_VERSION_TRANSACTIONS = 6,
    LEASE_VERSION_EPHEMERAL = 7,
    LEASE_VERSION_PROMPT_RELEASE = 8,
    LEASE_VERSION_STEPS = 9,
    LEASE_COMMAND_VERSION = LEASE_VERSION_STEPS,
};

enum {
    LEASE_COMMAND_HEAD = 4 /* Bytes of the length field. */
};

enum lease_command_type {
    LEASE_CMD_PUT = 1,    /* Write a whole file; create it if it is missing. */
    LEASE_CMD_CREATE = 2, /* Create a file or a directory that must not exist. */
    LEASE_CMD_DELETE = 3, /* Delete a file or an empty directory. */
    LEASE_CMD_SESSION_OPEN = 4,
    LEASE_CMD_SESSION_CLOSE = 5,  /* From the client: end the session and free its locks. */
    LEASE_CMD_SESSION_EXPIRE = 6, /* From the keeper: the session's lease is over. */
    LEASE_CMD_ACQUIRE = 7,
    LEASE_CMD_RELEASE = 8,
    LEASE_CMD_CANCEL = 9,      /* From the client: cancel a request of the same session. */
    LEASE_CMD_TIMEOUT = 10,    /* From the keeper: an acquire has reached its wait limit. */
    LEASE_CMD_OPEN = 11,       /* Open a node for a handle of the session; may create it. */
    LEASE_CMD_CLOSE = 12,      /* Close a node that a handle has open. */
    LEASE_CMD_DELAY_OVER = 13, /* From the keeper: the lock-delay of a failed holder is over. */
    LEASE_CMD_STRETCH = 14,    /* From the master: set the ceiling for stretched leases. */
    LEASE_CMD_SET_ACL = 15,    /* Change the names of a node's ACLs. */
    LEASE_CMD_CONFIGURE = 16,  /* Change a setting of the cell. */
    LEASE_CMD_TXN = 17,        /* Execute one of two branches of operations atomically. */
    LEASE_CMD_GET = 18,        /* Read a node; only an operation of TXN. */
    LEASE_CMD_SET_QUOTA = 19,  /* From an operator: limit a directory or a principal. */
    LEASE_CMD_NODE_OLD = 20,   /* From the keeper: a file's time to live has expired. */
    LEASE_CMD_CLOCK = 21,      /* From the master: advance the cell's clock. */
    /* From PAXOS_LEVEL_GROUPS on; see lease/group/group.h. */
    LEASE_CMD_GROUP = 22, /* Execute `order`, a step of a migration or of a map change. */
    LEASE_CMD_BIND = 23,  /* Name the session in another cell that inherits this session's locks
                           * if they migrate there. */
    /* From PAXOS_LEVEL_TWOPHASE on; see lease/twophase/twophase.h. */
    /* Starts a transaction with several top-level names at its coordinator, which must serve
     * `path`. `txn_body` is the coordinator's own share of the transaction. */
    LEASE_CMD_TWOPHASE_START = 24,
    /* A participant prepares its share, `txn_body`, for the PREPARE in `message`. */
    LEASE_CMD_RESERVE = 25,
    /* Applies the DECIDE, COMMIT, ABORT or FORGET in `message`. */
    LEASE_CMD_TWOPHASE_STEP = 26,
    /* From PAXOS_LEVEL_ENDING on. */
    LEASE_CMD_SESSION_END = 27, /* From an operator: begin to end a client's session. */
    /* From PAXOS_LEVEL_ZNODES on; see lease/znode/znode.h. */
    LEASE_CMD_ZNODE = 28,
    /* From LEASE_VERSION_STEPS on. */
    LEASE_CMD_CLEANUP = 29, /* From the master: continue what earlier entries have left over. */
};

struct lease_command {
    enum lease_command_type type;

    uint8_t versions_back; /* Its version is LEASE_COMMAND_VERSION less this number. Not 0 in a
                            * cell in which some members run an older build. */
    bool caps_history;     /* Replicas lack space, so its events displace old ones. From
                            * LEASE_VERSION_STEPS on. */

    /* (session, request) identifies a request, which takes effect at most once. Once the client
     * has acknowledged its outcome, the outcome is deleted and the request is never executed
     * again. */
    uint64_t session;   /* 0: a one-shot command, SESSION_OPEN, or a command of the master. */
    uint64_t request;   /* From 1; 0 if `session` is 0. */
    uint64_t ack_floor; /* All request ids up to this one are acknowledged. */
    struct lease_range acks[LEASE_ACK_RANGES_MAX]; /* Also acknowledged, in ascending order. */
    uint32_t acks_count;

    struct bytes principal;
    struct bytes path;    /* Below /ls/<cell>/, without a leading slash; "" is the root. */
    enum lease_kind kind; /* CREATE: of the new node. PUT: what to write; 0: a file. OPEN: to
                             * find or create; 0: any kind, and the node must exist. */
    bool ephemeral;       /* OPEN, ACQUIRE: a node that it creates is ephemeral. */
    bool parents;         /* PUT, CREATE, OPEN, ACQUIRE: if it creates the node, it also creates
                           * the missing directories above it. */
    bool replace;         /* OPEN of an ephemeral file: if that exists, write `content` to it and
                           * become its only opener. */
    bool sequential;      /* CREATE: the number of the new instance is added to the path. */
    bool cache;           /* SESSION_OPEN: the client may cache what it reads. */
    union {
        /* PUT, CREATE, and OPEN of a file: the node's new content. Directories have content
         * only from LEASE_VERSION_TRANSACTIONS on. */
        struct bytes content;
        struct bytes order; /* GROUP: an encoded struct group_order. */
        /* TWOPHASE_START, unless `twophase.number` is 0: the body of the whole transaction
         * without file contents, by which the reply interprets the results. */
        struct bytes outline;
        struct bytes message; /* RESERVE, TWOPHASE_STEP: an encoded struct twophase_message. */
        struct bytes packet;  /* ZNODE: a client's request, or an enum znode_order. */
    };
    uint64_t if_generation; /* PUT, DELETE: the expected content generation; for PUT, 0 means
                             * that the file must not exist. SET_ACL: the expected ACL
                             * generation. Or LEASE_ANY. */
    uint64_t if_instance;   /* PUT, DELETE, ACQUIRE, OPEN, SET_ACL: the expected instance, or
                             * LEASE_ANY. For OPEN, 0 means that the node must not exist. CLOSE:
                             * the instance, never LEASE_ANY. */

    /* The arguments that identify what the command concerns. `type` selects the member. */
    union {
        struct {
            /* The `number` of the transaction's struct twophase_id. 0 if this cell serves all
             * the names, and so executes the transaction at once. */
            uint64_t number;
            /* If `refusal` is LEASE_PAUSED: the id of the participant that doesn't answer, or 0
             * if the cause is that a different request has precedence. */
            uint64_t silent_cell;
            /* LEASE_OK, or the LEASE_PAUSED or LEASE_TOO_LARGE with which the master refuses
             * the request. A refused request is still logged, because it may be a retry whose
             * outcome is already stored. */
            enum lease_rc refusal;
        } twophase; /* For LEASE_CMD_TWOPHASE_START. */
        struct {
            /* The session that a SESSION_OPEN, SESSION_EXPIRE, SESSION_END, TIMEOUT or ZNODE
             * concerns. The proposer chooses a new session's id at random. */
            uint64_t session;
            uint64_t request; /* CANCEL, TIMEOUT: the request id of the acquire to end. */
        } target;
        struct {
            uint64_t instance; /* The locked node; 0: all locks. */
            uint64_t claim;    /* The number of the failed holder's claim. */
        } delay_over;
        struct {
            uint64_t instance;   /* The file that has expired. */
            uint64_t generation; /* The file is deleted only at this content generation. */
        } node_old;
        struct {
            /* This cell's id, which the replicated state lacks until the cell joins a group. */
            uint64_t cell;
        } group;
        struct {
            uint64_t cell;    /* The cell to which the locks may migrate; 0: end the binding. */
            uint64_t partner; /* The session in that cell that then owns the locks. */
        } bind;
        struct {
            /* The transactions of this cell's reservations up to this number accept no more
             * votes, so the command may pass them; see lease/twophase/twophase.h. */
            uint64_t voting_over;
        } release; /* For RELEASE and CLOSE, from LEASE_VERSION_PROMPT_RELEASE on. */
    };

    uint64_t epoch;          /* SESSION_EXPIRE, TIMEOUT, DELAY_OVER, STRETCH, CLEANUP: of the
                               * master that decided it. */
    uint64_t secret_hash[2]; /* SESSION_OPEN: see lease_secret_hash(). */
    uint32_t lease_ms;       /* SESSION_OPEN: the requested lease; 0: the default. */
    uint32_t stretch_ms;     /* STRETCH: the new ceiling for stretched leases; 0: none. */
    struct bytes label;      /* SESSION_OPEN: program, host and pid, for display only. */

    struct lease_guard guard; /* PUT, CREATE, DELETE, SET_ACL: this lock must be held. */
    /* PUT or CREATE of a file: its time to live, after which it is deleted unless it was
     * written again. 0 keeps the file's setting, and LEASE_TTL_NONE removes it. */
    uint64_t ttl_ms;

    union {
        /* TXN, TWOPHASE_START, RESERVE: the encoded conditions and operations; see struct
         * lease_txn_reader. */
        struct bytes txn_body;
        struct bytes identities; /* ZNODE: who the client has authenticated as. */
    };

    uint64_t history_bytes; /* CONFIGURE: the new size of history; 0: the default. */

    struct bytes owner;   /* SET_QUOTA: the principal to limit. If `data` is NULL, it limits the
                           * directory at `path`. */
    uint64_t quota_nodes; /* SET_QUOTA: the limits, or LEASE_QUOTA_NONE. */
    uint64_t quota_bytes;
    uint64_t clock_ms; /* CLOCK: the new time of the cell. */

    struct bytes acl[LEASE_RIGHTS]; /* SET_ACL: the new names. If `data` is NULL, that name
                                     * stays. */

    enum lease_mode mode; /* ACQUIRE. */
    uint64_t handle;      /* ACQUIRE, RELEASE, OPEN, CLOSE: (session, handle) is the owner. */
    bool wait;            /* ACQUIRE: wait if the lock isn't free; false: refuse at once. */
    bool create;          /* ACQUIRE: create the file if it is missing. */
    uint32_t wait_ms;     /* ACQUIRE with `wait`: the wait limit; 0: none. */
    uint32_t delay_ms;    /* ACQUIRE: the lock-delay if this holder's session expires. */
    uint64_t token;       /* RELEASE: the fencing token of the holding to end. */
    /* ACQUIRE in mode SHARED: the capacity of a semaphore, that is, how many may hold the lock
     * at once. 0: any number may, but not together with an exclusive holder. */
    uint32_t places;
};

/* What the command does can depend on its version. */
static inline unsigned lease_command_version(const struct lease_command *command)
{
    return LEASE_COMMAND_VERSION - command->versions_back;
}

/* Returns whether the command has the argument `release`. */
static inline bool lease_command_is_prompt(const struct lease_command *command)
{
    return (command->type == LEASE_CMD_RELEASE || command->type == LEASE_CMD_CLOSE) &&
           lease_command_version(command) >= LEASE_VERSION_PROMPT_RELEASE;
}

/* Returns whether the command has a `txn_body`: it is a transaction, or one cell's share of a
 * cross-cell transaction. */
static inline bool lease_command_is_txn(const struct lease_command *command)
{
    return command->type == LEASE_CMD_TXN || command->type == LEASE_CMD_TWOPHASE_START ||
           command->type == LEASE_CMD_RESERVE;
}

/* Returns the body of the transaction that the command's results refer to. For a cross-cell
 * transaction that is the outline of the whole, and not this cell's share. */
static inline struct bytes lease_full_txn_body(const struct lease_command *command)
{
    return command->type == LEASE_CMD_TWOPHASE_START && command->twophase.number != 0
               ? command->outline
               : command->txn_body;
}

/* Returns the body of a transaction without conditions or operations: three counts of 0. */
static inline struct bytes lease_empty_txn_body(void)
{
    return bytes_of("\0\0", 3);
}

size_t lease_command_size(const struct lease_command *command);
void lease_command_encode(const struct lease_command *command, struct writer *w);

/* Reads the next command of a batch. Its byte strings are borrowed from the batch. False: it is
 * malformed or of an unknown version, and `ret_command` has no meaning. */
__attribute__((warn_unused_result)) bool
lease_command_decode(struct reader *r, struct lease_command *ret_command);

/* ------------------------------------------------------------ transactions */

static inline struct bytes lease_condition_path(const struct lease_condition *condition)
{
    return condition->test == LEASE_IF_HELD ? condition->guard.path : condition->path;
}

/* Reads a transaction's *body*: the conditions and operations in its command's `txn_body`. If
 * all conditions hold, the branch `then` is executed, and otherwise the branch `else`.
 *
 *     u8 conditions | u8 operations of then | u8 operations of else | each of these in turn
 *
 * An operation is encoded like a command without a head, and is a PUT, CREATE, DELETE, SET_ACL
 * or GET. */
struct lease_txn_reader {
    struct reader reader;
    const struct lease_command *txn;
    uint32_t conditions;
    uint32_t then;
    uint32_t otherwise;
};

/* Write a transaction's body: first the counts, then each condition, then each operation. */
void lease_txn_body_begin(struct writer *w, uint32_t conditions, uint32_t then,
                          uint32_t otherwise);
void lease_condition_encode(const struct lease_condition *condition, struct writer *w);
void lease_operation_encode(const struct lease_command *operation, struct writer *w);

/* Returns whether the command's `txn_body` is well-formed, as lease_command_decode() requires. */
bool lease_txn_body_valid(const struct lease_command *txn);

/* Read the body of a transaction that lease_command_decode() has accepted: first each
 * condition, then each operation. An operation inherits the session, principal and version of
 * its transaction. */
struct lease_txn_reader lease_txn_reader_of(const struct lease_command *txn);
void lease_next_condition(struct lease_txn_reader *body, struct lease_condition *ret_condition);
void lease_next_operation(struct lease_txn_reader *body, struct lease_command *ret_operation);

/* LEASE_OK if a node can have this path, else LEASE_BAD_PATH. A path is a list of names joined
 * by single slashes. A name has 1 to 255 bytes of UTF-8 without control characters, and is not
 * "." or "..". */
enum lease_rc lease_path_check(struct bytes path);

/* Is `path` equal to `top`, or below it? */
static inline bool lease_is_at_or_below(struct bytes path, struct bytes top)
{
    return top.size == 0 ||
           (path.size >= top.size && memcmp(path.data, top.data, top.size) == 0 &&
            (path.size == top.size || path.data[top.size] == '/'));
}

/* The hash of a session's secret. The log has only this, not the secret. */
void lease_secret_hash(struct bytes secret, uint64_t ret_hash[2]);

/* One line of text, for traces and lockdump; at most `size` bytes with the NUL. Defined in
 * lease/describe.c, the only file of lease/ that formats text. */
const char *lease_command_describe(const struct lease_command *command, char *text,
                                   size_t size);
const char *lease_rc_text(enum lease_rc rc);

#endif
