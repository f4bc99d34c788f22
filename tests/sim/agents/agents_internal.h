/* SPDX-License-Identifier: Apache-2.0
 *
 * What the agents' source files share; agents.h lists them.
 */
#ifndef TESTS_SIM_AGENTS_AGENTS_INTERNAL_H
#define TESTS_SIM_AGENTS_AGENTS_INTERNAL_H

#include "tests/sim/agents/agents.h"
#include "tests/sim/checks/stream.h"

/* The names that all agents share: locks, then elections, then nodes opened through handles,
 * then a lock with places, then the ephemeral locks of orders.c.
 * Of the nodes with handles, the first three are ephemeral (a directory, a file in it, another
 * file) and two are permanent.  "a" and "b" are also files of the clients in workload.c. */
enum {
    NAME_LOCKS = 0,
    NAME_ELECTIONS = 3,
    NAME_HANDLES = 5,
    NAME_HANDLES_END = 10,
    NAME_PLACES = 10,
    NAME_ORDERS = 11,
    NAME_UNTOUCHED = NAME_ORDERS, /* Below AGENTS_UNTOUCHED. */
    NAME_ORDERS_DIRECTORY = 15,   /* Only opened. */
    NAMES = 16,
    NAME_DIRECTORY = NAME_HANDLES,
    NAME_EPHEMERALS_END = NAME_HANDLES + 3,
};
extern const char *const agent_names[NAMES];

enum { AGENT_NAME_MAX = 32, SEAT_FILES = 3 };

/* A lock that a seat holds or is acquiring. */
struct seat_lock {
    struct lockd_lock *lock;
    uint32_t name;
    uint32_t call; /* Number of the acquire or release under way; 0: none. */
    bool asking, releasing;
    bool leads; /* The lock of an election. */
};

/* A handle that a seat has open or is opening. */
struct seat_handle {
    struct lockd_handle *handle;
    uint32_t name;
    uint32_t call; /* Number of the open or close under way; 0: none. */
    bool opening, closing;
    uint32_t masters; /* audit_masters() when it was opened. */
};

struct agent_watch {
    struct lockd_watch *watch;
    uint32_t call; /* Number of the call that sets it; 0: it has ended. */
    struct stream stream;
    uint64_t from; /* First revision that was asked for; LEASE_ANY: the current one. */
    bool asking, polled, content, old;
    uint32_t masters; /* audit_masters() at its last event. */
};

struct agent_observer {
    struct lockd_observer *observer;
    uint32_t name;
    bool polled;
    uint64_t revision, token; /* As last reported, like `value`. */
    struct bytes value;
};

struct agent;

struct seat {
    struct lockd_session *session;
    struct seat_lock locks[SEAT_LOCKS];
    struct seat_handle handles[SEAT_HANDLES];
    uint32_t call; /* Number of the call that opens the session; 0: it has ended. */
    bool opening, closing;
    bool leaked_lock;  /* An allocation failed when a lock was freed: the cell may keep it. */
    bool must_survive; /* The session may not expire any more. */
    bool caches;       /* The session may cache what it reads. */
    uint32_t last_read;
    enum lockd_state state;
    struct history_index seen; /* The highest index of any answer. */
};

enum call_kind {
    CALL_OPEN,
    CALL_CLOSE,
    CALL_ACQUIRE,
    CALL_CAMPAIGN,
    CALL_RELEASE,
    CALL_PROCLAIM,
    CALL_PUT,
    CALL_GET,
    CALL_FILE, /* Creates, deletes or lists.  Its outcome is not checked here. */
    CALL_CHECK,
    CALL_OPEN_HANDLE,
    CALL_CLOSE_HANDLE,
    CALL_HANDLE_READ,
    CALL_HANDLE_PUT,
    CALL_HANDLE_DELETE,
    CALL_WATCH,
    CALL_READ,
    CALL_RIGHTS,
    CALL_WRITE, /* With options. */
    CALL_COMMIT,
    CALL_INQUIRY,
};

/* One call of the library, which must end exactly once. */
struct call {
    uint32_t agent, seat,
        item; /* `item` is the index of the seat_lock, seat_handle or watch. */
    uint64_t run_id;
    enum call_kind kind;
    bool ended;
    enum lockd_rc rc;
    uint64_t begun_us, ended_us; /* True time. */
    uint64_t deadline_ms;        /* By the agent's clock; 0: none. */
    uint32_t name;               /* Index of agent_names[], if the call is about one. */

    /* What the client had seen when the call began. */
    struct history_index seen;         /* The highest index of the seat's answers. */
    uint64_t event_revision;           /* The highest revision of the agent's events. */
    uint64_t seen_revision;            /* The same of its answers, except stale ones. */
    struct history_index acknowledged; /* The highest index that any client had been sent. */

    /* Writes. */
    struct history_index effect; /* Where the log applied it; slot 0: nowhere so far. */
    uint64_t instance;           /* Through a handle: the instance that it is pinned to. */
    uint32_t masters_at_event;   /* audit_masters() at the write's event; 0: none came. */

    /* Locks: the token acquired or held; CHECK: token and mode of the sequencer, and the
     * answer. */
    uint64_t token;
    enum lease_mode mode;
    bool valid;

    /* Reads. */
    uint32_t file;      /* PUT, GET: one of SEAT_FILES, from 1; 0: another. */
    uint32_t content;   /* GET: number of the call that wrote the content; 0: no file. */
    uint32_t read_name; /* One of the names in reads.c, from 1; 0: not a read of them. */
    enum history_type read_type;
    bool is_get; /* HANDLE_READ: a get, not a stat. */
};

/* When a replica first sent a client an answer from this index.  Both fields ascend. */
struct acknowledged {
    uint64_t at_us;
    struct history_index index;
};

/* The connections of the entry engine and of its only possible subengine. */
enum { CONNECTION_MAIN, CONNECTION_NEARBY, CONNECTIONS };

struct agent_connection {
    uint64_t link;        /* Its number in links.h; 0: none. */
    uint64_t engine_link; /* The engine's number of it; 0: none. */
    bool connected;
};

struct agent {
    struct engine *engine; /* NULL: the process is dead. */
    uint64_t run_id;
    struct clock clock;
    struct agent_connection connections[CONNECTIONS];
    bool only_watches; /* It opens no sessions. */
    uint64_t stopped_until_us;
    uint64_t frozen_us; /* When the clock was last stopped. */
    uint64_t timer_us;
    struct seat seats[SEATS_MAX];
    struct agent_watch watches[AGENT_WATCHES];
    struct agent_observer observers[AGENT_OBSERVERS];
    uint64_t event_revision; /* The highest revision of any event. */
    uint64_t seen_revision;  /* The same of any answer to a read, except stale ones. */
    struct {
        uint32_t name;
        enum lease_mode mode;
        uint64_t token; /* 0: none. */
    } sequencer;        /* Of the lock granted last. */
};

enum { TOOL_CALLS_MAX = 1024 };

struct tool_call {
    uint32_t executions;
    bool not_executed; /* The engine has reported that. */
};

struct tool {
    struct rng rng;
    bool identified;           /* This run has a certificate. */
    uint64_t deadline_ms;      /* Of the newest call; 0: it has ended. */
    char name[AGENT_NAME_MAX]; /* The newest call borrows it. */
    struct tool_call calls[TOOL_CALLS_MAX]; /* By number, from 1. */
    uint32_t calls_count;
};

struct resource;

struct agents {
    struct rng rng;
    uint32_t count, seats;
    uint32_t stop_percent, kill_percent;
    uint32_t stop_us_max;
    uint32_t think_us_max;
    uint32_t abandon_percent; /* How often a seat abandons what is still under way. */
    uint32_t starve_percent;  /* How often an allocation fails during a call. */
    struct agent all[AGENT_TOOL + 1];
    struct tool tool;
    struct call *calls; /* By number, from 1. */
    uint32_t calls_count, calls_capacity;
    uint32_t open; /* Calls that have not ended. */
    uint32_t granted_since_heal;
    bool quiesced;                 /* Agents begin nothing more. */
    bool timely;                   /* audit_timely() */
    uint64_t highest_token[NAMES]; /* With which each lock was used. */
    struct resource *resource;
    uint32_t caching_percent; /* Share of sessions with a cache. */
    uint32_t root;            /* The agent that is the principal `root`, from 1; 0: none. */
    struct history_op *reads; /* Of all agents. */
    uint32_t reads_count, reads_capacity;
    struct acknowledged *acknowledged;
    uint32_t acknowledged_count, acknowledged_capacity;
};

static inline uint64_t agent_now_ms(const struct world *w, const struct agent *a)
{
    return clock_ms(&a->clock, w->now_us);
}

/* Decides whether an allocation fails during the next call of the library. */
void agents_starve(struct world *w);

/* Decides whether to abandon an operation that is under way. */
static inline bool agent_abandons(struct world *w)
{
    return chance_percent(&w->agents->rng, w->agents->abandon_percent);
}

/* "/ls/local/PATH", and the same in another cell. */
const char *agent_name(const char *path, char text[AGENT_NAME_MAX]);
const char *agents_name_in(const char *cell, const char *path, char text[AGENT_NAME_MAX]);
struct bytes agent_path(uint32_t name);

/* ---------------------------------------------------------------- agents.c */

/* Starts the process. */
void agent_start(struct world *w, uint32_t agent);

/* Kills the process as kill -9 does: no callback runs, and all its calls end. */
void agent_kill(struct world *w, uint32_t agent);

/* ---------------------------------------------------------------- driver.c */

/* Carries out what the engine requests and delivers its events, until none are left. */
void agent_settle(struct world *w, uint32_t agent);

/* Lets the engine run its timers at this time, instead of the one that it requested. */
void agent_tick_at(struct world *w, uint32_t agent, uint64_t at_us);

/* Closes the agent's connections without telling its engine. */
void agent_hang_up(struct world *w, struct agent *a);

/* Checks and traces a line of the engine's log.  The context is the agent's index. */
void agent_logged(void *context, enum lockd_severity severity, const char *text);

/* ------------------------------------------------------------------ tool.c */

void tool_start(struct world *w);

/* ----------------------------------------------------------------- calls.c */

/* Records a new call.  Returns the context for its callback, which is its number. */
void *agent_call_begin(struct world *w, uint32_t agent, uint32_t seat, uint32_t item,
                       enum call_kind kind);
struct call *agent_call_newest(struct world *w);
const char *agent_call_name(enum call_kind kind);

/* Sets the deadline of the newest call from its timeout; a negative one is for ever. */
void agent_call_within(struct world *w, int timeout_ms);

/* Records what the library returned for the newest call.  Unless that is LOCKD_OK, the call
 * has ended without a callback. */
void agent_call_begun(struct world *w, enum lockd_rc rc);

/* The callback of all calls. */
void agent_call_done(void *context, const struct lockd_answer *answer);

/* Records that an event carried content that one of the calls wrote. */
void agent_call_told(struct world *w, struct bytes content);

/* Fails the world if a call is past its deadline.  Call after the engine's timers ran. */
void calls_check_late(struct world *w, uint32_t agent);

/* Ends all calls of a process that was killed. */
void calls_killed(struct world *w, uint32_t agent);

/* ----------------------------------------------------------------- seats.c */

/* Takes the seat's next random action. */
void seat_use(struct world *w, uint32_t agent, uint32_t seat);
void seat_lock_drop(struct world *w, struct agent *a, struct seat *s,
                    struct seat_lock *seat_lock);

/* ----------------------------------------------------------------- reads.c */

/* Begins random reads; or gets one of the seats' files at a level that is current. */
void read_use(struct world *w, uint32_t agent, uint32_t seat);
void read_file(struct world *w, uint32_t agent, uint32_t seat, uint32_t file, int timeout_ms);

/* Checks the answer of a GET or READ, and records it for the history. */
void agent_read(struct world *w, uint32_t number, const struct lockd_answer *answer);

/* Checks an answer that a handle gave from the session's cache. */
void agent_read_cached(struct world *w, uint32_t agent, uint32_t name, bool is_get,
                       const struct lockd_answer *answer);

struct lease_stat agent_stat(const struct lockd_stat *stat);

/* ------------------------------------------------------------- inquiries.c */

/* Asks for the leader of an election, or for the cell's health. */
void inquiry_use(struct world *w, uint32_t agent);

void inquiry_answered(struct world *w, uint32_t number, const struct lockd_answer *answer);

/* ---------------------------------------------------------------- writes.c */

/* Writes with options, or commits a transaction. */
void write_use(struct world *w, uint32_t agent, uint32_t seat);

/* Compares the answer to a transaction with the results of the model. */
void agent_committed(struct world *w, uint32_t number, const struct lockd_answer *answer);

/* ---------------------------------------------------------------- orders.c */

/* In a plan with `orders`, these functions sometimes change a call that an agent is about to
 * make.  In other plans they draw no random number. */

/* Returns the index of the name to lock, which may be `name`. */
uint32_t orders_vary_lock(struct world *w, uint32_t name, struct lockd_lock_options *options);

/* The same for the name to open. */
uint32_t orders_vary_open(struct world *w, uint32_t name, struct lockd_open_options *options);

/* Returns a path among the ephemeral locks to write or read, or NULL. */
const char *orders_any_path(struct world *w);

/* Returns whether a write should create missing directories. */
bool orders_want_parents(struct world *w);

/* Returns a permanent node without children among the ephemeral locks, or NULL.  Deleting it
 * lets directories become implicit again. */
const struct model_node *orders_any_litter(struct world *w);

/* ---------------------------------------------------------------- acls.c */

/* Changes an ACL, or the ACLs that a node names. */
void rights_use(struct world *w, uint32_t agent, uint32_t seat);

/* ---------------------------------------------------------------- misuse.c */

/* Makes calls that the library must refuse: with wrong arguments, ... */
void seat_misuse(struct world *w, uint32_t agent, uint32_t seat);

/* ... in a session that has ended, with this result, ... */
void misuse_ended(struct world *w, const struct agent *a, struct lockd_session *s,
                  enum lockd_rc rc);

/* ... and on a closed client. */
void misuse_closed(struct world *w, const struct agent *a);

/* ---------------------------------------------------------------- handles.c */

/* Takes the next random action with a seat's handle. */
void seat_handle_use(struct world *w, uint32_t agent, uint32_t seat, uint32_t index);
void seat_handle_drop(struct world *w, struct agent *a, struct seat_handle *seat_handle);

/* ----------------------------------------------------------------- watches.c */

/* Takes the next random action with a watch, or with an observer. */
void agent_watch_use(struct world *w, uint32_t agent, uint32_t index);
void agent_observer_use(struct world *w, uint32_t agent, uint32_t index);

/* Watches the whole tree from the current revision on. */
void agent_watch_all(struct world *w, uint32_t agent, uint32_t index);

/* The call that sets the watch has ended. */
void agent_watch_set(struct world *w, uint32_t agent, uint32_t index,
                     const struct lockd_answer *answer);

/* Fails the world if a watch reports a revision before all events up to it. */
void agent_watches_check(struct world *w, uint32_t agent);

/* Have all watches and observers received everything that happened? */
bool agent_is_caught_up(struct world *w, uint32_t agent);

/* The token of the election's leader at this revision and slot; 0: it had none. */
uint64_t leader_token_at(const struct world *w, struct bytes path, uint64_t revision,
                         uint64_t slot);

/* Was the sequencer that a CHECK asks about valid at this revision? */
bool sequencer_valid(const struct world *w, const struct call *call, uint64_t revision);

/* -------------------------------------------------------------- resource.c */

void resource_start(struct world *w);
void resource_stop(struct world *w);

/* A lock's holder accesses the resource.  The access arrives now or after a while. */
void resource_use(struct world *w, uint32_t name, uint64_t token);

#endif
