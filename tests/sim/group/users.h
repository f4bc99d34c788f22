/* SPDX-License-Identifier: Apache-2.0
 *
 * users.h -- the clients of a group: processes on the real engine, with clocks that drift.
 *
 *     users.c     starts, stops and kills processes, and drives their engines
 *     ops.c       the record of each call; checks that writes take effect once and in order
 *     files.c     begins writes and reads
 *     answers.c   checks answers and caches against the ledger
 *     copies.c    writes an ACL, and checks the cells' copies
 *     holds.c     sessions, locks, elections and handles, and what a client assumes of them
 *     stalls.c    checks that a call that waits for a reservation holds up no other thread
 *     watchers.c  watches and observers
 */
#ifndef TESTS_SIM_GROUP_USERS_H
#define TESTS_SIM_GROUP_USERS_H

#include "libclient/engine/engine.h"
#include "tests/sim/group/ledger.h"

enum {
    USER_SEATS = 2,
    SEAT_HOLDS = 3,
    USER_WATCHES = 2,
    NAME_SIZE = PATH_SIZE + 16,
    CONTENT_SIZE = 32,
    /* Clients create nodes with sequence numbers only while a top-level name has fewer nodes
     * than this. */
    NUMBERED_MAX = 40,
};

/* The name of a file whose ACL sometimes denies writes. */
#define PROTECTED "protected"

#define WORKLOAD_MAP(X)                                                                        \
    X(WORK_WRITES, "writes")                                                                   \
    X(WORK_TXNS, "transactions")                                                               \
    X(WORK_NAMES, "names")                                                                     \
    X(WORK_TIMERS, "ttl")                                                                      \
    X(WORK_QUOTAS, "quotas")                                                                   \
    X(WORK_READS, "reads")                                                                     \
    X(WORK_CACHES, "caches")                                                                   \
    X(WORK_SEQUENTIAL, "sequential")                                                           \
    X(WORK_LISTS, "lists")                                                                     \
    X(WORK_ACLS, "ACLs")                                                                       \
    X(WORK_TRANSFERS, "transfers")                                                             \
    X(WORK_LOCKS, "locks")                                                                     \
    X(WORK_ELECTIONS, "elections")                                                             \
    X(WORK_HANDLES, "handles")                                                                 \
    X(WORK_WATCHES, "watches")                                                                 \
    X(WORK_OBSERVERS, "observers")

enum work {
#define WORKLOAD_ENUM(name, text) name,
    WORKLOAD_MAP(WORKLOAD_ENUM)
#undef WORKLOAD_ENUM
        WORKLOADS
};

/* A lock or a handle that a simulated client holds or has requested. */
struct hold {
    struct lockd_lock *lock;
    struct lockd_handle *handle;
    struct node *node;
    struct op *op; /* The pending acquire, open, release or close. */
    bool exclusive, elects, ephemeral;
    bool ending;
    const struct op *opened; /* The call that has opened the handle. */
    uint64_t keep_until_us;
    uint64_t token,
        /* The lock's token, and the latest end of its validity that the program has read. */
        relied_until_ms;
};

/* A slot for one session of a simulated client, with that session's locks and handles. */
struct seat {
    struct lockd_session *session;
    /* The id of the call that opened the session, which identifies the session. */
    uint64_t first_op;
    bool caches, closing;
    bool settled; /* No fault can have affected the session. */
    struct hold holds[SEAT_HOLDS];
    /* For each top-level name, the id of the session's latest call that took effect there. */
    uint64_t last_effect[TOPS];
};

struct watcher {
    struct user *user;
    uint32_t index; /* The index among the watches of all clients. */
    struct lockd_watch *watch;
    struct node *node;
    bool subtree, is_set;
    uint64_t since_us;    /* When the watch was requested. */
    uint64_t complete_us; /* The watch must report all changes after this time. */
};

/* The connection of a client's entry engine, or of one of its subengines. */
struct uplink {
    uint64_t number; /* The engine's number for this link. */
    uint64_t connection;
    uint32_t cell;
    bool connected;
};

struct user {
    struct group *group;
    uint32_t index;
    uint32_t process;      /* Identifies the current process; unique within the run. */
    struct engine *engine; /* NULL while no process is running. */
    struct clock clock;
    uint32_t entry_cell; /* The cell whose endpoints the client was given. */
    const char *prefix;  /* The cell name that the client puts after "/ls/". */
    bool predates_group; /* The client may not have learned yet that its cell is in a group. */
    uint64_t timer_us;
    uint64_t stopped_until_us;
    uint64_t cut_until_us[CELLS_MAX];
    struct uplink uplinks[1 + ENGINE_SUBENGINES_MAX];
    uint32_t open_ops, open_txns;
    uint64_t closed_us; /* When the client last started closing a session. */

    struct seat seats[USER_SEATS];
    struct watcher watchers[USER_WATCHES];
    struct lockd_observer *observer;
    struct node *observed;
    uint64_t observing_us; /* When the observer was started. */
    /* The leader's token as last reported (0 for no leader), and the last token that wasn't
     * 0. */
    uint64_t leader_token, last_term;
    uint64_t next_lock; /* The cursor in the list of all locks. */
};

/* The record of one call that a simulated client makes to the library. */
struct op {
    uint64_t id;
    struct user *user;
    struct seat *seat; /* NULL for a call without a session. */
    uint64_t first_op; /* The `first_op` of the call's session. */
    const char *what;
    void (*ended)(struct op *op, const struct lockd_answer *answer); /* May be NULL. */
    struct node *node;
    struct hold *hold;
    struct txn *txn; /* Owned. */
    uint64_t begun_us, ended_us;
    uint64_t unobstructed_us; /* Since when the call's name has been available, or 0. */
    int timeout_ms;
    bool settled; /* The group was free of faults when the call began. */
    bool over;
    uint64_t original_cell, original_revision; /* A write of an ACL: where it took effect. */
    enum lockd_rc rc;

    uint32_t writes;  /* How many writes must take effect if the call succeeds. */
    uint32_t effects; /* How many of its writes have taken effect. */
    bool overtaken;   /* A later write of its session took effect first. */
    bool may_linger;  /* The call may have taken effect even though it fails. */
    bool may_be_bad;  /* The call may end with LOCKD_E_BAD_NAME. */
    /* Later writes may overtake this call, because a client that doesn't know of the group
     * pipelines them behind it. */
    bool unordered;
    bool cancelled;                      /* The program has cancelled the acquire. */
    bool contends;                       /* The call may have to wait for transactions. */
    uint64_t if_generation, if_instance; /* The write's conditions, or LEASE_ANY. */
    struct node *guard;
    uint64_t token; /* The token of the guard, or of a sequencer that is checked. */
    /* For a sequential read: the newest version that the process had received. */
    uint32_t known;
    uint32_t watcher_index; /* For setting a watch: its index in the client's `watchers`. */
    uint64_t cursor;        /* For a list of all locks: where the page begins. */
    bool sequential;
    char content[CONTENT_SIZE];
};

struct users {
    struct user all[USERS_MAX];
    uint32_t processes;
    struct op **ops; /* All calls, indexed by id - 1. */
    uint64_t ops_count;
    uint32_t answered, failed, unknown;
    const struct op *copied; /* The latest successful write of the ACL. */
    struct top *focus;       /* If not NULL, the current action prefers this top-level name. */
    uint64_t storm_until_us;
    bool calm; /* The clients start no more calls. */
};

static inline uint64_t user_now_ms(const struct user *u)
{
    return clock_ms(&u->clock, u->group->world.now_us);
}

static inline bool group_works(const struct group *g, enum work workload)
{
    return (g->plan.workloads >> workload & 1) != 0;
}

/* Returns whether clients use ephemeral locks, `parents` and `replace`.  If not, these draw no
 * random number. */
static inline bool group_has_orders(const struct group *g)
{
    enum { ONE_IN = 3 };
    return g->world.seed % ONE_IN == 0;
}

static inline bool draw_order(struct group *g, uint32_t percent)
{
    return group_has_orders(g) && draw_percent(g, percent);
}

/* ----------------------------------------------------------------- users.c */

void users_start(struct group *g);
void users_stop(struct group *g);

/* Makes the clients act at random until `calm` is set. */
void users_work(struct group *g);

/* Makes a random client send a burst of calls to this top-level name, as fast as the steps of a
 * migration follow each other. */
void users_burst(struct group *g, struct bytes top);

/* Makes a random client add files to this top-level directory at once. */
void users_enlarge(struct group *g, const struct top *t);

/* Makes clients read and write the nodes of a pending transaction. */
void users_interfere(struct group *g);

/* Returns a client that has a pending transaction, or else a random one. */
uint32_t users_in_txn(struct group *g);

void user_start(struct group *g, uint32_t user);
void user_kill(struct group *g, uint32_t user);
void user_close(struct group *g, uint32_t user); /* Like lockd_client_free(). */
void user_stop(struct group *g, uint32_t user, uint64_t for_us);
void user_cut(struct group *g, uint32_t user, uint32_t cell, uint64_t for_us);

/* Call after each call into the engine.  Carries out the engine's requests, and runs its
 * callbacks. */
void user_settle(struct user *u);

/* Writes a node's full name, as this client spells it, into `name`, and returns it. */
struct bytes user_name(const struct user *u, const struct node *n, char name[NAME_SIZE]);

/* Returns the ledger's node for a full name. */
struct node *user_node(const struct user *u, const char *name);

/* ------------------------------------------------------------------- ops.c */

/* Creates the record of a call.  Pass op_done() and the record to the engine, and the engine's
 * return code to op_begun(). */
struct op *op_new(struct user *u, struct seat *seat, const char *what, struct node *n);
bool op_begun(struct op *op, enum lockd_rc rc);
void op_done(void *context, const struct lockd_answer *answer);

/* Returns the call that writes this content, or NULL if there is none. */
struct op *op_of_content(struct group *g, struct bytes content);

/* Call when a command has written this content to the node, before the ledger adds the new
 * version.  Checks that the write was allowed to take effect. */
void op_took_effect(struct cell *c, struct bytes content, const struct node *n);

/* Records that the call takes effect now.  `tops` is the mask of the top-level names that it
 * writes. */
void op_committed(struct op *op, uint32_t tops);

_Noreturn void op_fail(const struct op *op, const char *check, const char *what);

void ops_killed(struct user *u);
const char *ops_open(struct group *g);

/* ----------------------------------------------------------------- files.c */

/* Starts a random call of this workload.  `seat` must have a session. */
void files_act(struct user *u, struct seat *seat, enum work workload);

/* Returns the node with this name in a random permanent directory. */
struct node *files_node(struct group *g, const char *name);
struct node *files_child(struct group *g, const struct node *directory, const char *name);

/* Returns a random directory that clients create and delete. */
struct node *files_any_directory(struct group *g);

/* Returns a random file that any client may write and delete. */
struct node *files_any(struct group *g);

/* Writes several files that no other workload creates. */
void files_enlarge(struct user *u, struct seat *seat, const struct top *t);

void files_make_directory(struct user *u, struct seat *seat, struct node *n);

/* Reads the node at the consistency level of this workload. */
void files_get(struct user *u, struct seat *seat, enum work workload, struct node *n);

/* --------------------------------------------------------------- answers.c */

void answers_check_read(struct op *op, const struct lockd_answer *answer);
void answers_check_write(struct op *op, const struct lockd_answer *answer);
void answers_check_delete(struct op *op, const struct lockd_answer *answer);
void answers_check_root(struct op *op, const struct lockd_answer *answer);
void answers_check_caches(struct group *g, const struct node *n);

/* ---------------------------------------------------------------- copies.c */

void copies_act(struct user *u, struct seat *seat);
void copies_check(struct group *g);

/* Performs one step of copying the ACLs from `source` to `c`, as `lockctl group` does for
 * MOVER_COPY_ACLS. */
void copies_repair(const struct cell *source, struct cell *c);

/* ----------------------------------------------------------------- holds.c */

/* Opens the seat's session if necessary, and occasionally closes it.  Returns whether the
 * session can be used now. */
bool holds_maintain_session(struct user *u, struct seat *seat);
void holds_act(struct user *u, struct seat *seat, enum work workload);

/* Chooses a lock that the call's session holds, so that the call can delete its node, and
 * stores it in the call's `hold`.  Returns false if there is none.  Call holds_deleted() when
 * the call has ended. */
bool holds_choose_for_delete(struct op *op);
void holds_deleted(struct op *op);

/* Closes the sessions that have locked or opened this node.  Returns false if there are
 * none. */
bool holds_close_holders(struct group *g, const struct node *n);

/* Checks that the clients really hold all locks and ephemeral nodes that they currently rely
 * on. */
void holds_check(struct group *g);

/* Returns whether the process has recently closed a session.  If the close overtakes a
 * migration, the session's locks count as those of a failed holder. */
bool holds_closed_lately(const struct group *g, uint32_t process);

/* The first function releases all locks and handles, and the second closes all sessions.  Call
 * each until it returns NULL, which means that the cells have none left. */
const char *holds_give_up(struct group *g);
const char *holds_close_sessions(struct group *g);

/* ---------------------------------------------------------------- stalls.c */

void stalls_start(struct group *g);

/* Returns the option `is_awaited` for the seat's session. */
lockd_is_awaited *stalls_option(const struct seat *seat);

/* Returns whether a thread waits for the call, so that later calls may overtake it. */
bool stalls_is_awaited(const struct op *op);

/* -------------------------------------------------------------- watchers.c */

void watchers_act(struct user *u, enum work workload);

/* Describes a change that a watch or observer hasn't received yet.  Returns NULL if all are up
 * to date. */
const char *watchers_behind(struct group *g);

#endif
