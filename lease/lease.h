/* SPDX-License-Identifier: Apache-2.0
 *
 * lease.h -- the replicated state of a cell: its files, sessions, locks and recent history.
 *
 * The state is a function of the log alone: the same log gives the same state, byte for byte,
 * on every replica. Clients change it only through lease_apply(), which uses no clock, no
 * connection, no randomness and no iteration order of a hash map. What depends on time, such
 * as the expiry of a session, arrives as a command that the master's keeper proposes.
 *
 * The state is a set of *records*. Each node, session, claim on a lock, stored outcome, opener
 * of an ephemeral node, timer, quota and chunk of history is a record, and all counters
 * together are one. A record has a key and an encoding. It is the unit of the digest, of the
 * store's tables and of a snapshot, so these three can't disagree about the state.
 */
#ifndef LEASE_LEASE_H
#define LEASE_LEASE_H

#include "lease/api/group_order.h"
#include "lease/command.h"
#include "lease/types.h"

struct lease_state;

/* A new state, with only the root directory. All memory comes from `allocator`, which is
 * copied. */
struct lease_state *lease_new(const struct lease_allocator *allocator,
                              const struct lease_limits *limits);
void lease_free(struct lease_state *l);

/* ----------------------------------------------------------------- changes */

/* The place of a command in the log, and the master that proposed it. */
struct lease_at {
    uint64_t slot;
    uint32_t position; /* In the batch, from 1. */
    uint64_t epoch;    /* Of the master that first proposed the entry. */
    uint64_t wall_ms;  /* Wall clock of the proposing master; for display only. */
};

struct lease_result {
    enum lease_rc rc;
    enum group_verdict verdict; /* GROUP: whether the order was executed, or why not. */
    uint64_t revision;      /* Of the cell, after the command. */
    struct lease_stat stat; /* The node after a successful PUT, CREATE, OPEN or SET_ACL. After
                             * LEASE_CONFLICT the unchanged node, if the principal may read it.
                             * Otherwise all zero. */

    /* TWOPHASE_START, RESERVE: the number of the transaction's reservation; 0: it has none. */
    uint64_t reservation;

    uint64_t token;    /* Of the holding, if an ACQUIRE is granted. */
    uint64_t session;  /* SESSION_OPEN: the id of the new session. */
    uint32_t lease_ms; /* SESSION_OPEN: the granted lease. */
    bool created;      /* PUT, ACQUIRE or OPEN created the node. */
    bool was_ending;   /* SESSION_END, SESSION_EXPIRE, and with LEASE_NO_SESSION: an operator
                        * had ended the session before. */
    /* SESSION_CLOSE, also a retry with LEASE_NO_SESSION: the session has ended, but later entries
     * will clear its holdings. lease_settled() then reports LEASE_REQUEST_CLOSE. */
    bool unfinished;

    /* Where the outcome was decided: for a retry the place of the first execution, for an
     * acquire that had to wait the place of its end, otherwise the command's own place. */
    uint64_t slot;
    uint32_t position;

    /* Borrowed until the next lease_apply(). */
    union {
        struct bytes results; /* A transaction that was executed, or refused by one of its
                               * operations: what lease_txn_result() reads. */
        struct bytes vote;    /* RESERVE, and a TWOPHASE_START that has made a reservation: an
                               * encoded struct twophase_vote. */
        struct bytes content; /* GET within a transaction: the node's content. */
        struct bytes znode_reply; /* ZNODE of a session: the reply's packet, without a length. */
    };
};

/* The result of an operation of a transaction. */
struct lease_op_result {
    struct lease_stat stat; /* All zero for a DELETE, and for a GET of a missing node. */
    bool created;           /* PUT, CREATE. */
    struct bytes content;   /* GET. */
};

/* The three lists of a transaction: its conditions, and its two branches of operations. */
enum lease_section {
    LEASE_SECTION_NONE = 0,
    LEASE_SECTION_IF = 1,
    LEASE_SECTION_THEN = 2,
    LEASE_SECTION_ELSE = 3,
};

struct lease_txn_result {
    bool succeeded; /* All conditions held. */
    /* The section of the condition or operation that refused the transaction, and its index
     * there, from 0. LEASE_SECTION_NONE: the transaction was executed. */
    enum lease_section refused;
    uint32_t index;
    uint32_t count; /* Results that follow: one for each operation. */
    struct reader reader;
};

/* Reads `results`. */
struct lease_txn_result lease_txn_result(struct bytes results);
void lease_next_result(struct lease_txn_result *results, struct lease_op_result *ret_result);

/* The size of the results that a retry of this request would return; 0: none are stored. */
size_t lease_stored_results(const struct lease_state *l, uint64_t session, uint64_t request);

/* The outcome of an acquire that had to wait: LEASE_OK (granted), LEASE_CANCELLED, LEASE_LOCKED
 * or LEASE_LOCK_DELAY (timed out), LEASE_DENIED (the principal lost its right meanwhile),
 * LEASE_NO_NODE (the node was deleted) or LEASE_NO_SESSION (the session ended). */
struct lease_settled {
    uint64_t session;
    uint64_t request;
    struct lease_result result;
};

/* In struct lease_settled: the holdings of a session that was closed earlier are cleared. */
#define LEASE_REQUEST_CLOSE UINT64_MAX

/* Have earlier entries left work for LEASE_CMD_CLEANUP? See lease/state/leftover.h. */
bool lease_has_leftovers(const struct lease_state *l);

/* How many ephemeral directories and claims the command may delete with its node, if it is applied
 * now. They cost no steps, so the master must limit their number in an entry. */
uint32_t lease_further_deletions(const struct lease_state *l, const struct lease_command *command);

/* Call for an entry that the master of `epoch` made itself: its first entry, or a no-op that
 * fills a hole. From here on, entries of lower epochs are not in force. So of an old master's
 * open slots only a prefix without gaps takes effect. */
void lease_begin_epoch(struct lease_state *l, uint64_t slot, uint64_t epoch);

/* Must the commands of an entry of `epoch` be applied? False if a newer master has begun. */
bool lease_in_force(const struct lease_state *l, uint64_t epoch);

/* Applies one command, which lease_command_decode() must have accepted. */
void lease_apply(struct lease_state *l, const struct lease_at *at,
                 const struct lease_command *command, struct lease_result *ret_result);

/* The waiting acquires that the last lease_apply() ended, in order. Borrowed until the next
 * lease_apply(). */
const struct lease_settled *lease_settled(const struct lease_state *l, uint32_t *ret_count);

/* A lock-delay (Chubby, 2.4) begins when the session of a holder expires. Until a command ends
 * it, the lock is not granted to new holders, and the node is not deleted. Other sessions that
 * share the lock still hold it. */
struct lease_delay {
    uint64_t instance; /* The instance of the node. */
    uint64_t number;   /* The number of the failed claim; never used again. */
    uint32_t delay_ms;
};

/* The lock-delays that the last lease_apply() started, in order. One with `delay_ms` 0 has instead
 * left for another cell, or was deleted with its node. Borrowed until the next lease_apply(). */
const struct lease_delay *lease_delays_begun(const struct lease_state *l, uint32_t *ret_count);

/* A file that is deleted when it was not written for a time; see lease/state/timer.h. */
struct lease_timer {
    uint64_t instance;
    uint64_t generation; /* Of the content. */
    uint64_t left_ms;    /* What is left of its time; 0: the timer has ended. */
};

/* The timers that the last lease_apply() began, renewed or ended, in order. Borrowed until the
 * next lease_apply(). */
const struct lease_timer *lease_timers_changed(const struct lease_state *l,
                                               uint32_t *ret_count);

/* For the keeper of a new master: visits at most `count` timers from that of `instance` on,
 * except expired ones. Returns the instance to continue with; 0: none is left. */
uint64_t lease_timers_visit(const struct lease_state *l, uint64_t instance, uint32_t count,
                            void (*visit)(void *context, const struct lease_timer *timer),
                            void *context);
bool lease_has_timers(const struct lease_state *l);
uint64_t lease_clock_ms(const struct lease_state *l); /* The cell's clock. */

/* Call at the end of each entry, also if it is not in force. `commands` is how many commands
 * were applied. Slots come in order, without a gap. */
void lease_slot_done(struct lease_state *l, uint64_t slot, uint32_t commands);

/* A log entry, as lease_apply_entry() needs it. */
struct lease_entry {
    uint64_t slot;
    uint64_t epoch;
    uint64_t wall_ms;
    bool self_made; /* A master's own entry, which begins an epoch and has no commands. */
    struct bytes commands;
};

/* Applies a whole entry with the functions above. Calls `applied`, unless that is NULL, after
 * each command. False: the entry is malformed, and a part of it may have been applied. */
bool lease_apply_entry(struct lease_state *l, const struct lease_entry *entry,
                       void (*applied)(void *context, const struct lease_at *at,
                                       const struct lease_command *command,
                                       const struct lease_result *result),
                       void *context);

/* ----------------------------------------------------------------- queries */

/* How far the state has advanced. The index of a read is (slot, position). */
struct lease_position {
    uint64_t slot;     /* The last slot that is applied. */
    uint32_t position; /* How many commands of that slot are applied. */
    uint64_t revision;
    uint64_t epoch; /* Entries of lower epochs are not in force. */
};

struct lease_position lease_position(const struct lease_state *l);

struct lease_counts {
    uint64_t nodes;
    uint64_t sessions;
    uint64_t caching; /* Sessions with a cache. */
    uint64_t held;    /* Claims that hold a lock. */
    uint64_t waiting;
    uint64_t delayed;
    uint64_t delayable; /* Holders and waiters that have asked for a lock-delay. */
    uint64_t opens; /* Openers of ephemeral nodes. */
    uint64_t quotas; /* Of principals. */
    uint64_t history_bytes;
    uint64_t content_bytes;
    uint64_t memory_bytes; /* Allocated and not yet released. */

    /* How often it happened since this struct lease_state was made, for metrics. Not part of
     * the replicated state. */
    uint64_t sessions_opened;
    uint64_t sessions_closed;
    uint64_t sessions_expired;
    uint64_t locks_granted;
    uint64_t locks_released;
    uint64_t locks_lost; /* The holder's session expired. */
    uint64_t changes;    /* Of records, which is a measure of the work done. */
};

struct lease_counts lease_counts(const struct lease_state *l);

/* How many different combinations of access lists and owner the nodes with a list have. */
uint64_t lease_acl_sets(const struct lease_state *l);

/* Sum modulo 2^64 of all records' hashes. Every change updates it. */
uint64_t lease_digest(const struct lease_state *l);

/* Returns a node's metadata and, for a file, its content, which is borrowed until the next
 * change. */
enum lease_rc lease_get(const struct lease_state *l, struct bytes path,
                        struct lease_stat *ret_stat, struct bytes *ret_content);

/* A limit, and how much of it is used. */
struct lease_quota {
    uint64_t nodes, bytes; /* LEASE_QUOTA_NONE: no limit. */
    uint64_t used_nodes, used_bytes;
    struct bytes principal; /* Whom it limits. Borrowed until the next change. Empty: it limits
                             * the directory at `path`. */
    uint8_t path[LEASE_PATH_MAX];
    uint16_t path_size;
    uint64_t key[2]; /* Zero it before the first lease_quota_next(). */
};

bool lease_has_quota(const struct lease_state *l, struct bytes principal);

/* The quota because of which the last lease_apply() has refused its command. False: none. */
bool lease_quota_refusing(const struct lease_state *l, struct lease_quota *ret_quota);

/* Which quota forbids `principal` to write `bytes` bytes at the path? False: none. */
bool lease_quota_forbidding(const struct lease_state *l, struct bytes path,
                            struct bytes principal, uint64_t bytes,
                            struct lease_quota *ret_quota);

/* Moves on to the next quota. False: there are no more. */
bool lease_quota_next(const struct lease_state *l, struct lease_quota *quota);

/* Where a node comes from, and how it may end. */
struct lease_origin {
    struct bytes owner; /* The principal that created it; empty: not known. Borrowed until the
                         * next change. */
    uint64_t ttl_ms;    /* It is deleted when it was not written for so long; 0: never. */
    /* With `ttl_ms`: at most this much of that time is left. 0: it has run out, and only a claim
     * or an opener keeps the file. */
    uint64_t ttl_left_ms;
    uint64_t node_key;  /* The `instance` of its struct lease_timer. */
    bool has_quota;     /* It has a quota, or its owner has: see lease_get_more(). */
};

enum lease_rc lease_get_stat(const struct lease_state *l, struct bytes path,
                             struct lease_stat *ret_stat, struct lease_origin *ret_origin);

/* What only few nodes have, or only few readers want. */
struct lease_more {
    struct bytes owner; /* The principal that created it; empty: not known. Borrowed until the
                         * next change. */
    uint64_t ttl_ms;    /* It is deleted when it was not written for so long; 0: never. */
    bool has_quota;     /* Of a directory. */
    struct lease_quota quota;
    bool has_owner_quota;
    struct lease_quota owner_quota;
};

enum lease_rc lease_get_more(const struct lease_state *l, struct bytes path,
                             struct lease_more *ret_more);

/* The path of the directory that contains the node at `path`; of the root, the root. */
struct bytes lease_directory_of(struct bytes path);

/* How many directories are missing above `path`, which may be the prefix of a numbered name. */
uint32_t lease_missing_parents(const struct lease_state *l, struct bytes path);

/* Lists the children of a directory as `principal` may see them, in byte order of their names.
 * The list begins after the name `after` ("" for the first page) and has at most `limit`
 * children, never more than LEASE_LIST_MAX. `ret_more` is true if others follow. */
enum lease_rc lease_list(const struct lease_state *l, struct bytes path, struct bytes after,
                         uint32_t limit, struct bytes principal,
                         struct lease_child *ret_children, uint32_t *ret_count, bool *ret_more);

/* ------------------------------------------------------------------ rights */

/* Does `principal` have this right on the node at `path`? Returns LEASE_OK, LEASE_DENIED or
 * LEASE_BAD_PATH. If the node is missing, the nearest existing directory above it decides. So
 * LEASE_DENIED reveals neither whether the node exists nor what else is wrong with the path,
 * and LEASE_OK doesn't mean that the node exists. */
enum lease_rc lease_check_right(const struct lease_state *l, struct bytes path,
                                struct bytes principal, enum lease_right right);

/* May the command's principal execute it? LEASE_OK, LEASE_DENIED or LEASE_BAD_PATH. */
enum lease_rc lease_check_command(const struct lease_state *l,
                                  const struct lease_command *command);

/* True if no node names an ACL. Every principal may then do everything, and callers can skip
 * the checks: a cell without access control doesn't pay for them. */
bool lease_has_no_acls(const struct lease_state *l);

/* Does the present ACL of this name list the principal? Always true for the empty name and for
 * LEASE_ROOT. Used for events, whose nodes may be deleted. */
bool lease_acl_lists(const struct lease_state *l, struct bytes acl, struct bytes principal);

/* The same, and adds the cost to `*work`: one for each line read, and more for long lines and
 * for those that include a list.  A long list is read only by the first check after a change. */
bool lease_acl_search(const struct lease_state *l, struct bytes acl, struct bytes principal,
                      uint64_t *work);

/* Does the ACL list the principal, by files that only administrators can change?  Those have
 * the one ACL for LEASE_WRITE and LEASE_CHANGE that the directory acl/ has for both.  Unlike
 * above, the empty name lists no principal, and LEASE_ROOT is no exception. */
bool lease_guarded_acl_lists(const struct lease_state *l, struct bytes acl,
                             struct bytes principal);

/* The name of the ACL by which lease_check_right() decides. The path must be valid. */
struct bytes lease_acl_at(const struct lease_state *l, struct bytes path, enum lease_right right);

/* The names of a node's ACLs, borrowed until the next change. */
enum lease_rc lease_acl(const struct lease_state *l, struct bytes path,
                        struct bytes ret_names[LEASE_RIGHTS]);

struct lease_session {
    uint64_t id;
    uint32_t lease_ms;
    uint64_t opened_wall_ms;
    struct bytes label; /* Borrowed until the next change. */
    struct bytes principal;
    uint32_t held;    /* Claims that hold a lock. */
    uint32_t waiting; /* Claims that wait for a lock. */
    uint32_t results; /* Stored outcomes: the client has not acknowledged them. */
    uint32_t opens;   /* Its openers of ephemeral nodes. */
    uint64_t ack_floor; /* For a ZooKeeper session: the xid of its last write; 0: unknown. */
    bool cache;       /* The client may cache what it reads. */
    /* An operator has ended it. Its commands get LEASE_NO_SESSION, and no master may renew its
     * lease. It holds its locks until it expires. */
    bool ending;
    /* It was closed or has expired, and remains only until its holdings are cleared. `ending` is
     * set too. */
    bool ended;
};

/* False: there is no such session. */
bool lease_session_get(const struct lease_state *l, uint64_t session,
                       struct lease_session *ret_session);

/* The label of the last session that has ended.  Borrowed until the next change. */
struct bytes lease_ended_label(const struct lease_state *l);

/* Is this the secret that the session was opened with? False also if there is no such
 * session. */
bool lease_session_has_secret(const struct lease_state *l, uint64_t session,
                              struct bytes secret);

/* The lowest session id above `after`; 0: there is none. */
uint64_t lease_session_next(const struct lease_state *l, uint64_t after);

/* Like lease_session_next(), but only for sessions with a cache. O(log n). */
uint64_t lease_caching_next(const struct lease_state *l, uint64_t after);

/* The longest lease that a master may have granted to a session with `lease_ms`. Masters under
 * load stretch leases of the default length or more, up to a ceiling. They don't stretch
 * shorter ones. */
uint32_t lease_granted_ms_max(const struct lease_state *l, uint32_t lease_ms);
uint32_t
lease_stretch_ms(const struct lease_state *l); /* The ceiling; 0: no lease is stretched. */

/* A claim on a lock. It holds the lock, waits for it, or is delayed. */
struct lease_claim {
    bool held;
    bool delayed; /* Its session expired while it held the lock, and its lock-delay runs. */
    enum lease_mode mode;
    uint32_t places; /* How many the lock has; 0: it isn't limited so. */
    uint64_t session;
    uint64_t handle;
    uint64_t request;       /* The request id of the acquire. */
    uint64_t node_key;      /* The node's instance, unless it came from another cell. */
    uint64_t number;        /* Unique in the cell; (node_key, number) names a lock-delay. */
    uint64_t token;         /* Of the holding; 0 while it waits. */
    uint64_t since_wall_ms; /* When it was granted, failed or queued; for display only. */
    uint32_t delay_ms;      /* The full lock-delay, not what is left of it; 0 while it waits. */
    uint32_t wait_ms;       /* The wait limit of a waiter; 0: none. */
    struct bytes label;     /* The label of its session; borrowed until the next change. */
    struct bytes principal; /* Its session's; the same. Empty: not known. */
};

/* The claims on a node: the holders, then the delayed claims, then the waiters in the order in
 * which they will be served. Skips the first `skip` claims and returns at most `limit`. */
enum lease_rc lease_claims(const struct lease_state *l, struct bytes path, uint32_t skip,
                           uint32_t limit, struct lease_claim *ret_claims, uint32_t *ret_count,
                           bool *ret_more);

/* The same, but continues behind `last`, a claim of this node that an earlier call returned and
 * that may have ended since.  The cost doesn't depend on the number of claims before it. */
enum lease_rc lease_claims_after(const struct lease_state *l, struct bytes path,
                                 const struct lease_claim *last, uint32_t limit,
                                 struct lease_claim *ret_claims, uint32_t *ret_count,
                                 bool *ret_more);

/* How many claims one of these two may pass besides those that it returns. */
uint32_t lease_claims_passed(const struct lease_state *l, struct bytes path, uint32_t skip);

/* Visits the first `limit` claims of a session, in the order of their nodes. `only`, unless
 * NULL, is the path of the one node whose claims count. `path` is borrowed for the call. */
void lease_session_claims(const struct lease_state *l, uint64_t session,
                          const struct bytes *only, uint32_t limit,
                          void (*visit)(void *context, struct bytes path,
                                        const struct lease_claim *claim),
                          void *context);

/* Returns the lowest instance above `after` of a node that has claims, and writes the node's
 * path below /ls/<cell>/ to `path`. 0: there is none. */
uint64_t lease_locked_next(const struct lease_state *l, uint64_t after,
                           uint8_t path[LEASE_PATH_MAX], size_t *ret_path_size);

/* A lock as an operator looks at it. */
struct lease_lock {
    uint8_t path[LEASE_PATH_MAX];
    uint16_t path_size;
    uint32_t held; /* How many claims hold it, and how many wait. */
    uint32_t waiting;
    /* The claim that has held the lock for longest. If none holds it, one whose lock-delay
     * runs. */
    bool has_holder;
    struct lease_claim holder;
    struct lease_claim waiters[LEASE_WAITERS_SHOWN]; /* The first ones. */
    uint32_t waiters_count;
};

enum lease_longest {
    LEASE_LONGEST_HELD,    /* In the order in which their holdings began. */
    LEASE_LONGEST_AWAITED, /* In the order in which their first waiters began to wait. */
};

/* Answers whether the ACL of this name lists the principal for which a query is made. */
struct lease_reader {
    void *context;
    bool (*is_listed)(void *context, struct bytes acl);
};

/* Returns the locks that are held or awaited for longest, of those that the reader may read,
 * and how many they are: at most `limit`. The cost doesn't depend on the number of locks. After
 * LEASE_LONGEST_STEPS locks, `ret_partial` is true: there may be others. */
uint32_t lease_longest(const struct lease_state *l, enum lease_longest which,
                       const struct lease_reader *reader, uint32_t limit,
                       struct lease_lock *ret_locks, bool *ret_partial);

/* Does the session hold or await a lock that the reader may read? Each lock that is looked at
 * takes one of `steps`; without any left, the answer is no. */
bool lease_session_shown(const struct lease_state *l, uint64_t session,
                         const struct lease_reader *reader, uint32_t *steps);

/* For how many places do the claims on this lock ask? 0: none, or for the whole lock. */
uint32_t lease_places(const struct lease_state *l, struct bytes path);

/* Would an acquire in this mode have to wait now? False if the node is missing. */
bool lease_acquire_would_wait(const struct lease_state *l, struct bytes path,
                              enum lease_mode mode);

/* Does the acquire (session, request) still wait? `ret_wait_ms` is its full wait limit; 0:
 * none. */
bool lease_waiting(const struct lease_state *l, uint64_t session, uint64_t request,
                   uint32_t *ret_wait_ms);

/* Would this command only join an acquire that waits? Its acknowledgements don't count while
 * the session is far from its limits for outcomes. */
bool lease_joins_wait(const struct lease_state *l, const struct lease_command *command);

/* Visits all waiting acquires but those of ended sessions, in no particular order, for the keeper
 * of a new master. */
void lease_waiting_visit(const struct lease_state *l,
                         void (*visit)(void *context, uint64_t session, uint64_t request,
                                       uint32_t wait_ms),
                         void *context);

/* A place in the order of all claims.  Zero is the beginning. */
struct lease_claim_place {
    uint64_t instance, number;
};

/* Looks at the next `count` claims, and visits those that wait or are in their lock-delay.
 * False: no claim is left. */
bool lease_claims_visit(const struct lease_state *l, struct lease_claim_place *place,
                        uint32_t count,
                        void (*wait)(void *context, uint64_t session, uint64_t request,
                                     uint32_t wait_ms),
                        void (*delay)(void *context, const struct lease_delay *delay),
                        void *context);

/* Is the lock held in this mode under this token (CheckSequencer in Chubby, 2.4)? LEASE_OK if
 * so, else LEASE_NOT_HELD, LEASE_NO_NODE or another refusal of the path. */
enum lease_rc lease_check_token(const struct lease_state *l, struct bytes path,
                                enum lease_mode mode, uint64_t token);

/* Visits all running lock-delays, for the keeper of a new master. While all locks are closed,
 * there is a single one, with instance 0 and number 0. */
void lease_delays_visit(const struct lease_state *l,
                        void (*visit)(void *context, const struct lease_delay *delay),
                        void *context);

/* ----------------------------------------------------------------- effects */

/* What a command may change of a node. */
enum lease_effect {
    LEASE_CHANGES_NODE = 1,       /* Content, metadata or ACLs. */
    LEASE_CHANGES_EXISTENCE = 2,  /* It may be created or deleted. */
    LEASE_CHANGES_VISIBILITY = 4, /* Which principals may see that a child is missing. */
};

/* Earlier commands that aren't applied yet may change the state on which the effects depend.
 * The caller knows these commands, so it answers the two questions. */
struct lease_effects {
    void *context;
    /* May an earlier command create or delete this node? */
    bool (*may_create_or_delete)(void *context, struct bytes path);
    /* Are all earlier commands of the session applied? With `whole`, the answer must also cover
     * all nodes that the session has open or claims. */
    bool (*is_settled)(void *context, uint64_t session, bool whole);
    /* The command may change this node; `effects` are bits of enum lease_effect. */
    void (*changes)(void *context, struct bytes path, unsigned effects);
    /* The same for every node. */
    void (*changes_all)(void *context, unsigned effects);
    /* How many more nodes of ending sessions may be visited; NULL: any number. Beyond that, the
     * end of a session is reported with `changes_all`. */
    uint32_t *visits;
};

/* Reports the nodes that the command may change when it is applied, perhaps too many, but never
 * too few. A node may be reported more than once. False: that depends on earlier commands of
 * the session, which aren't applied yet. */
bool lease_effects(const struct lease_state *l, const struct lease_command *command,
                   const struct lease_effects *effects);

/* ----------------------------------------------------------------- history */

/* A change of one node. All its byte strings are borrowed until the next change of the
 * state. */
struct lease_event {
    uint64_t revision;
    enum lease_change change;
    enum lease_kind kind; /* Of the node. */
    uint64_t instance;
    uint64_t parent;      /* CREATED, DELETED: the instance of its directory. */
    struct bytes path;    /* Below /ls/<cell>/, at the time of the change. */
    uint64_t wall_ms;     /* Wall clock of the proposing master; for display only. */
    uint64_t generation;  /* CREATED, WRITTEN: of the new content. */
    uint64_t session;     /* GRANTED, RELEASED, CONTENDED: of the claim. */
    enum lease_mode mode; /* GRANTED, RELEASED, CONTENDED: of the claim. */
    uint64_t token;       /* GRANTED, RELEASED: of the holding. */
    uint32_t delay_ms;    /* RELEASED by expiry: the lock-delay that began; else 0. */
    bool ephemeral;
    bool failed;           /* RELEASED: the holder's session expired. */
    bool has_content;      /* CREATED, WRITTEN of a file: `content` is the new content. False if
                            * that is larger than LEASE_EVENT_CONTENT_MAX. */
    bool has_old;          /* WRITTEN, DELETED of a file: `old` is the content before. False if
                            * that was too large, or if `old_revision` is set. */
    uint64_t old_revision; /* WRITTEN: if not 0, the event of this revision has the content
                            * before. lease_history_fetch_old() fetches it. */
    uint32_t content_size; /* CREATED, WRITTEN: size of the new content, included or not. */
    struct bytes acl_read; /* The name of the node's read ACL at that time; for ACL_CHANGED the
                            * new one. Only principals that this ACL lists when the event is
                            * sent receive it. */
    struct bytes content;
    struct bytes old;
    /* The principal that caused the change; GRANTED, RELEASED, CONTENDED: that of the claim's
     * session. What the cell does itself when a session ends has the principal of that session.
     * Empty for commands below LEASE_VERSION_PRINCIPALS. */
    struct bytes principal;
};

/* The oldest events are dropped when history is larger than this. */
uint64_t lease_history_bytes_max(const struct lease_state *l);

/* History has every event above this revision. It may lack events at or below it. */
uint64_t lease_history_floor(const struct lease_state *l);

/* A position between two events. Valid until the next change of the state; the one after an
 * event that was read, as long as that event's revision is above the floor. */
struct lease_history_place {
    const void *chunk;
    uint32_t offset;
};

/* The place before the first event above `revision`, which must not be below the floor. The
 * cost is logarithmic in the size of the history. */
struct lease_history_place lease_history_seek(const struct lease_state *l, uint64_t revision);

/* Returns the event after `place`, and moves `place` past it. Events come in the order in which
 * they happened. False: there are no more. */
bool lease_history_next(const struct lease_state *l, struct lease_history_place *place,
                        struct lease_event *ret_event);

/* Sets `event->old` from the event at `old_revision`, if history still has that. Costs one
 * lease_history_seek(). */
void lease_history_fetch_old(const struct lease_state *l, struct lease_event *event);

enum { LEASE_GUARDS_MAX = 4 };

/* Names of ACLs, borrowed until the next change. */
struct lease_guards {
    uint32_t count;
    struct bytes acls[LEASE_GUARDS_MAX];
};

/* The ACLs besides `acl_read` that must all list a principal before it may have the contents in
 * an event: the read ACL that decides for the name now and, if the node is gone, the last ones
 * that were given since to it, and to other gone nodes of its name or above it.  If these are
 * too many, or the node has left for another cell, one of them lists only root. */
void lease_history_guards(const struct lease_state *l, const struct lease_event *event,
                          struct lease_guards *ret_guards);

/* ----------------------------------------------------------------- records */

/* A record as a row of the store. If `value.data` is NULL, the row is to be deleted. */
struct lease_row {
    struct bytes key;
    struct bytes value;
};

/* Bytes and number of all rows that changed since the last lease_rows_mark_stored(). */
uint64_t lease_rows_bytes(const struct lease_state *l);
uint64_t lease_rows_count(const struct lease_state *l);

/* The part of those rows that replace a stored row.  The others are new or deleted. */
struct lease_updates {
    uint64_t count;
    uint64_t bytes;
};
struct lease_updates lease_rows_updated(const struct lease_state *l);

/* Visits each record that changed since the last lease_rows_mark_stored() once, with its
 * present encoding. The row is borrowed for the call of `visit`. lease_rows_mark_stored() then
 * counts all of them as stored. */
void lease_rows_visit(const struct lease_state *l,
                      void (*visit)(void *context, const struct lease_row *row), void *context);
void lease_rows_mark_stored(struct lease_state *l);

/* Does both for one changed row, which must exist. Its value continues with `ret_tail`, such as a
 * file's content, which is borrowed until the next change. The rest of the row is borrowed until
 * the next call with `l`. */
void lease_row_take(struct lease_state *l, struct lease_row *ret_row, struct bytes *ret_tail);

/* Visits every record, in order of the keys, for a snapshot. */
void lease_rows_all(const struct lease_state *l,
                    void (*visit)(void *context, const struct lease_row *row), void *context);

/* Load a new state from its rows. Pass each row to lease_row_load(), in order of the keys. It
 * returns false if the row is malformed or contradicts the rows before it.
 *
 * lease_loaded() ends the load. The rows are the state after command `position` of `slot`, and
 * `digest` was its digest. It returns false if the rows together are not a valid state. */
__attribute__((warn_unused_result)) bool lease_row_load(struct lease_state *l,
                                                        const struct lease_row *row);
__attribute__((warn_unused_result)) bool lease_loaded(struct lease_state *l, uint64_t slot,
                                                      uint32_t position, uint64_t digest);

/* Call if the stored row of this key is damaged: the next checkpoint then contains it, although the
 * record has not changed.  False: there is no such record. */
bool lease_row_rewrite(struct lease_state *l, struct bytes key);

/* --------------------------------------------------------------- new cells */

/* Turns the state of a lost cell, or of a backup, into that of a new cell. The old cell may
 * have executed more commands after this state. The new cell must never use a number that a
 * client has received from the old one. So revision and instances continue from `floor`, unless
 * they are higher already. The generations of nodes continue from the new revision. `epoch` is
 * the highest that the old cell can have had; its entries are no longer in force.
 *
 * All sessions end, with their claims, openers and outcomes, and history begins empty. Clients
 * of the old cell may still assume that they hold locks. So no lock is granted for `closed_ms`,
 * until a LEASE_CMD_DELAY_OVER of instance 0 applies.
 *
 * No store has a row of the new state: lease_rows_visit() visits all records. */
void lease_convert_to_new_cell(struct lease_state *l, uint64_t floor, uint64_t epoch,
                               uint32_t closed_ms);

/* The whole time for which the new cell's locks are closed, not what is left of it; 0: they are
 * open. */
uint32_t lease_closed_ms(const struct lease_state *l);

/* Describes a stored row in one line of text, for lockdump. Defined in lease/describe.c. */
const char *lease_row_describe(const struct lease_row *row, char *text, size_t size);

/* The same for the events of a row. Begin at offset 0: each call returns an event and moves
 * `offset` past it. False: there are no more, or the next is malformed. */
bool lease_row_next_event(const struct lease_row *row, uint32_t *offset,
                          struct lease_event *ret_event);
const char *lease_event_describe(const struct lease_event *event, char *text, size_t size);

/* Asserts the invariants L1 to L27 of lease/state/invariants.c. O(size of the state). */
void lease_check(const struct lease_state *l);

#endif
