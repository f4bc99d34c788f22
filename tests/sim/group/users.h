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
    NUMBERED_MAX = 40, /* Names below a top-level name, up to which clients number new ones. */
};

/* The name of a file whose ACL denies writes at times. */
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

/* A lock or a handle. */
struct hold {
    struct lockd_lock *lock;
    struct lockd_handle *handle;
    struct node *node;
    struct op *op; /* The acquire, open, release or close that is under way. */
    bool exclusive, elects, ephemeral;
    bool ending;
    uint64_t keep_until_us;
    uint64_t token, promised_ms; /* The latest end of its validity that the program has read. */
};

/* One thread's place for a session. */
struct seat {
    struct lockd_session *session;
    uint64_t first_op; /* Of this session. */
    bool caches, closing;
    bool settled; /* No fault can have hurt the session. */
    struct hold holds[SEAT_HOLDS];
    uint64_t last_effect[TOPS]; /* The latest call that took effect there. */
};

struct watcher {
    struct user *user;
    uint32_t index; /* Among all watches. */
    struct lockd_watch *watch;
    struct node *node;
    bool subtree, is_set;
    uint64_t since_us;    /* When it was requested. */
    uint64_t complete_us; /* It must report all changes after this time. */
};

/* The connection of an engine, or of one of its siblings. */
struct uplink {
    uint64_t number; /* The engine's. */
    uint64_t connection;
    uint32_t cell;
    bool connected;
};

struct user {
    struct group *group;
    uint32_t index;
    uint32_t process;      /* Unique in the seed. */
    struct engine *engine; /* NULL: no process runs. */
    struct clock clock;
    uint32_t home;       /* The cell whose endpoints it was given. */
    const char *prefix;  /* Of its names. */
    bool predates_group; /* No answer may have shown it yet that its cell is in a group. */
    uint64_t timer_us;
    uint64_t stopped_until_us;
    uint64_t cut_until_us[CELLS_MAX];
    struct uplink uplinks[1 + ENGINE_SUBENGINES_MAX];
    uint32_t open_ops, open_txns;
    uint64_t closed_us; /* When it last began to close a session. */

    struct seat seats[USER_SEATS];
    struct watcher watchers[USER_WATCHES];
    struct lockd_observer *observer;
    struct node *observed;
    uint64_t observing_us;            /* Since when. */
    uint64_t leader_token, last_term; /* As last reported; the second is never 0 again. */
    uint64_t next_lock; /* The cursor in the list of all locks. */
};

/* A call of the library. */
struct op {
    uint64_t id;
    struct user *user;
    struct seat *seat; /* NULL: it has no session. */
    uint64_t first_op; /* Of that session. */
    const char *what;
    void (*ended)(struct op *op, const struct lockd_answer *answer); /* May be NULL. */
    struct node *node;
    struct hold *hold;
    struct txn *txn; /* Owned. */
    uint64_t begun_us, ended_us;
    int timeout_ms;
    bool settled; /* The group was, when it began. */
    bool over;
    enum lockd_rc rc;

    uint32_t writes;  /* Nodes that get its content if it succeeds. */
    uint32_t effects; /* Nodes that have got it. */
    bool overtaken;   /* A later write of its session took effect first. */
    bool may_linger;  /* It may have taken effect although it fails. */
    bool may_be_bad;  /* It may end with LOCKD_E_BAD_NAME. */
    bool unordered;   /* A client that knows of no group pipelines later writes behind it. */
    bool contends;    /* It may have to wait for transactions. */
    uint64_t if_generation, if_instance; /* Or WIRE_ANY. */
    struct node *guard;
    uint64_t token; /* Of the guard, or of a sequencer. */
    uint32_t known; /* A sequential read: the version that the process had received. */
    uint64_t cursor; /* A list of all locks: where its page begins. */
    bool sequential;
    char content[CONTENT_SIZE];
};

struct users {
    struct user all[USERS_MAX];
    uint32_t processes;
    struct op **ops; /* By id - 1. */
    uint64_t ops_count;
    uint32_t answered, failed, unknown;
    const struct op *copied; /* The latest write of the ACL that has succeeded. */
    struct top *focus;       /* Not NULL: the present action prefers this name. */
    uint64_t storm_until_us;
    bool calm; /* They begin nothing more. */
};

static inline uint64_t user_now_ms(const struct user *u)
{
    return clock_ms(&u->clock, u->group->world.now_us);
}

static inline bool group_works(const struct group *g, enum work workload)
{
    return (g->plan.workloads >> workload & 1) != 0;
}

/* ----------------------------------------------------------------- users.c */

void users_start(struct group *g);
void users_stop(struct group *g);

/* The clients act at random, until `calm` is set. */
void users_work(struct group *g);

/* Lets a client use this name many times in a row, as fast as the steps of a move follow. */
void users_rush(struct group *g, struct bytes top);

/* Lets clients use the nodes of a transaction that is under way. */
void users_meddle(struct group *g);

/* A client that has a transaction under way, or else any. */
uint32_t users_in_txn(struct group *g);

void user_start(struct group *g, uint32_t user);
void user_kill(struct group *g, uint32_t user);
void user_close(struct group *g, uint32_t user); /* As lockd_client_free(). */
void user_stop(struct group *g, uint32_t user, uint64_t for_us);
void user_cut(struct group *g, uint32_t user, uint32_t cell, uint64_t for_us);

/* Call after calls of the engine.  Does what it requests, and runs its callbacks. */
void user_settle(struct user *u);

/* Writes the whole name of a node. */
struct wire_text user_name(const struct user *u, const struct node *n, char name[NAME_SIZE]);

/* The node of a whole name. */
struct node *user_node(const struct user *u, const char *name);

/* ------------------------------------------------------------------- ops.c */

/* Pass op_done() and the result to the engine, and its return code to op_begun(). */
struct op *op_new(struct user *u, struct seat *seat, const char *what, struct node *n);
bool op_begun(struct op *op, enum lockd_rc rc);
void op_done(void *context, const struct lockd_answer *answer);

/* The call that has this content.  NULL: there is none. */
struct op *op_of_content(struct group *g, struct bytes content);

/* A command has written this content to the node.  Call before the ledger has the new version.
 */
void op_took_effect(struct cell *c, struct bytes content, const struct node *n);

/* The call takes effect now, and writes below this set of top-level names. */
void op_committed(struct op *op, uint32_t tops);

_Noreturn void op_fail(const struct op *op, const char *check, const char *what);

void ops_killed(struct user *u);
const char *ops_open(struct group *g);

/* ----------------------------------------------------------------- files.c */

/* A random call.  `seat` has a session. */
void files_act(struct user *u, struct seat *seat, enum work workload);

/* The node of this name in a random lasting directory. */
struct node *files_node(struct group *g, const char *name);
struct node *files_child(struct group *g, const struct node *directory, const char *name);

/* A file that any client may write and delete. */
struct node *files_any(struct group *g);

void files_make_directory(struct user *u, struct seat *seat, struct node *n);

/* Reads the node at the level of this workload. */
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

/* Takes one step of what `lockctl group` does for MOVER_COPY_ACLS. */
void copies_repair(const struct cell *source, struct cell *c);

/* ----------------------------------------------------------------- holds.c */

/* Opens, closes or frees the session at times.  True: it can be used. */
bool holds_tend_session(struct user *u, struct seat *seat);
void holds_act(struct user *u, struct seat *seat, enum work workload);

/* Sets `hold` of the call to a lock of its session, whose node it may then delete.  False:
 * there is none.  Call holds_deleted() when the call has ended. */
bool holds_doom(struct op *op);
void holds_deleted(struct op *op);

/* Closes the sessions that have locked or opened this node.  False: there is none. */
bool holds_desert(struct group *g, const struct node *n);

/* Checks all that clients assume to hold now. */
void holds_check(struct group *g);

/* Has the process just closed a session?  If that overtakes a move, its holders count as
 * failed. */
bool holds_closed_lately(const struct group *g, uint32_t process);

/* These give up all locks and handles, and close all sessions.  Call each until it returns
 * NULL, which means that the cells have none left. */
const char *holds_give_up(struct group *g);
const char *holds_close_sessions(struct group *g);

/* -------------------------------------------------------------- watchers.c */

void watchers_act(struct user *u, enum work workload);

/* NULL if each watch and observer has received everything. */
const char *watchers_behind(struct group *g);

#endif
