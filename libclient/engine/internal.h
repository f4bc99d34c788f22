/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the parts of the engine.
 *
 *     engine.c        lifetime, the interface to the driver, timers, events
 *     link.c          the one connection: find the master, supervise it, leave it
 *     silence.c       when to probe a silent connection, and when to leave it
 *     endpoints.c     which endpoint to try next
 *     nearby.c        a second connection, for weak reads at a nearby read replica
 *     forwarding.c    whether to go to the master directly, or through a follower
 *     input.c         received bytes, split into replies and notifications
 *     call.c          a request from its submission to its result
 *     request.c       checks and copies what the program requests
 *     reply.c         what a reply means for the call that it answers
 *     raw.c           requests of operators' tools, whose replies the engine only passes on
 *     txn.c           the results of a transaction
 *     session.c       leases, KeepAlives, the states of a session
 *     cache.c         a session's cache: binding, lease, invalidation
 *     lock.c          acquire, cancel, release
 *     deletion.c      deletes of nodes on which the session has claims
 *     election.c      campaign, proclaim
 *     handle.c        open, close, and calls for one instance of a node
 *     watch.c         watches: states, events, resuming
 *     watch_pages.c   setting and removing many watches per request
 *     observer.c      the current leader, from a read and the events after it
 *     log.c           log lines
 *     group/          a group of cells; see group/group.h
 */
#ifndef LIBCLIENT_ENGINE_INTERNAL_H
#define LIBCLIENT_ENGINE_INTERNAL_H

#include "libclient/engine/acks.h"
#include "libclient/engine/bulk.h"
#include "libclient/engine/cache_table.h"
#include "libclient/engine/call.h"
#include "libclient/engine/deletion.h"
#include "libclient/engine/endpoints.h"
#include "libclient/engine/engine.h"
#include "libclient/group/group.h"
#include "libclient/group/types.h"
#include "libclient/engine/link.h"
#include "libclient/engine/silence.h"
#include "libclient/engine/nearby.h"
#include "libclient/engine/watch.h"
#include "libclient/shared/invalid.h"
#include "paxos/base/hash_table.h"

enum {
    ENGINE_CACHING_CHAINS = 256, /* Hash chains of sessions with a cache. */
    ENGINE_LOG_LINES_MAX = 100,  /* Untaken log lines; further ones are dropped. */
};

enum timer_kind { TIMER_CALL = 1, TIMER_SESSION, TIMER_LINK, TIMER_WATCH, TIMER_GROUP };

/* A session's cache of what it has read; see cache.c. */
struct cache {
    struct list at;     /* In engine->caching, in the chain for the session's id. */
    struct call *begin; /* cache.begin.  NULL: the session has no cache. */
    struct call *ack;   /* cache.ack. */
    bool bound;        /* The master sends this session's invalidations over this connection. */
    uint64_t lease_ms; /* As last granted; 0: none. */
    uint64_t valid_until_ms; /* The cache may answer before this time. */
    uint64_t received;     /* Highest number of an invalidation received on this connection. */
    uint64_t acknowledged; /* Highest number acknowledged on this connection. */
    struct cache_table table;
};

struct lockd_session {
    struct engine *engine;
    struct list at; /* In engine->sessions. */
    struct timer timer;
    struct call_queue queue;
    struct acks acks;
    struct list locks;    /* All locks, in order of creation. */
    struct list held;     /* Held locks, in order of their grants. */
    struct list handles;  /* All handles. */
    struct list opened;   /* Open handles, in the order in which they were opened. */
    struct call *opening; /* NULL once the call has ended. */
    struct call *closing;
    struct call *keepalive;
    enum lockd_state state;
    bool was_ended; /* By an operator. */
    uint64_t id;
    char id_text[WIRE_SESSION_ID + 1];
    char secret[WIRE_SECRET];
    uint64_t lease_ms; /* As last granted. */
    uint64_t grace_ms;
    uint64_t renewed_ms;       /* When the request was sent that last renewed the lease. */
    uint64_t renewed_link;     /* The number of the connection that last renewed it. */
    bool is_unconfirmed;       /* The cell was replaced after the last renewal. */
    uint64_t valid_until_ms;   /* The lease is valid before this time, by the client's count. */
    uint64_t doubted_ms;       /* The lease then ends at `doubted_until_ms`, unless the cell
                                * has answered; TIMER_NEVER: there is no doubt. */
    uint64_t doubted_until_ms; /* Its end if this machine was paused. */
    uint64_t next_keepalive_ms;
    uint64_t last_request;
    uint64_t last_handle;
    size_t outstanding; /* Calls that have a request id or may still get one. */
    struct hash_table lock_names; /* Of struct lock_name. */
    struct cache cache;
    uint32_t requested_lease_ms;        /* The lease that the program asked for. */
    lockd_is_awaited *is_awaited;       /* The program's option, or NULL. */
    bool wants_cache;                   /* The program asked for a cache. */
    bool is_group_session;              /* This is the program's session in a group of cells. */
    struct group_session group_session; /* Used only if `is_group_session`. */
    struct cell_session cell_session;   /* Used only by a per-cell session of a group. */

    /* Changes of state not yet reported, oldest first.  `event` links the session itself
     * into the queue of events. */
    lockd_state_changed *changed;
    void *context;
    struct event_node event;
    enum lockd_state unreported[8];
    uint32_t unreported_count;
    bool was_granted;   /* The program has taken the grant of a lock. */
    bool has_overtaken; /* The current state was reported ahead of earlier events. */
};

enum lock_state {
    LOCK_IDLE = 1, /* Not held, as far as the client can tell. */
    LOCK_ACQUIRING,
    LOCK_HELD,
    LOCK_RELEASING,
};

struct lockd_lock {
    struct lockd_session *session;
    struct list at;        /* In session->locks. */
    struct list held_at;   /* In session->held. */
    struct call *call;     /* While ACQUIRING or RELEASING. */
    struct answer *answer; /* The untaken answer that refers to this lock. */
    enum lock_state state;
    bool owned;       /* The program has a pointer to it. */
    bool is_campaign; /* The lock counts as held only once the value is written. */
    /* See deletion.h. */
    struct lock_name *lock_name; /* NULL while IDLE. */
    struct list name_at;
    uint64_t owner;
    bool owner_unclear; /* Several tasks have this `owner`. */
    bool delete_pending; /* A delete may end the lock, or may have ended it. */
    bool deleted;        /* `delete_pending` stays set for good. */
    bool may_remain;    /* With `deleted`: the outcome is unknown. */
    bool evicted;       /* While ACQUIRING: the holder's delete may end the wait. */
    uint64_t handle;
    uint64_t token;
    struct location location;
    enum lease_mode mode;
    char *sequencer; /* In the same block, after the name. */
    size_t sequencer_size;
    char name[];
};

struct acquire_arguments {
    const char *name;
    uint64_t if_instance; /* LEASE_ANY: any instance. */
    const struct lockd_lock_options *options;
    bool is_campaign;
    struct bytes value; /* For a campaign. */
};

enum handle_state {
    HANDLE_IDLE = 1, /* Not open, as far as the client can tell. */
    HANDLE_OPENING,
    HANDLE_OPEN,
    HANDLE_CLOSING,
};

struct lockd_handle {
    struct lockd_session *session;
    struct list at;      /* In session->handles. */
    struct list open_at; /* In session->opened, while OPEN. */
    struct call *call;   /* While OPENING or CLOSING. */
    enum handle_state state;
    uint64_t number; /* Identifies the opener to the cell. */
    uint64_t instance;
    struct location location;
    bool ephemeral; /* The cell lists this handle among the node's openers. */
    char name[];
};

/* Identifies a leader and its value.  {0, 0}: there is no leader. */
struct term {
    uint64_t token;
    uint64_t written; /* Revision at which the value was written. */
};

struct lockd_observer {
    struct engine *engine;
    struct list at;            /* In engine->observers. */
    struct lockd_watch *watch; /* Begins after the first read. */
    struct call *call;         /* The read under way; NULL: none. */
    bool lacks_read;           /* A read is needed, but memory ran out. */
    bool watching;             /* `watch` has begun. */
    bool has_failed;           /* It has reported an error, so it reports nothing else. */
    uint64_t read_revision;    /* Of the last read, which includes all events up to it. */
    uint64_t event_revision;   /* Of the newest event. */
    uint64_t holder_token;     /* Of the current exclusive holder; 0: none. */
    uint64_t granted;          /* The newest token in an event since the last gap; 0: none. */
    uint64_t written;          /* The revision of the newest write in such an event; 0: none. */
    uint64_t searched;         /* The token that `watch` was to find in history; 0: none. */
    uint64_t known_token;      /* The holder that a read or a write has shown last; 0: none. */
    uint64_t known_generation; /* Of the file at that time. */
    bool reported_any;
    struct term reported;      /* What the program has taken last. */
    struct lockd_leader *next; /* Not taken yet; NULL: none. */
    struct term next_term;     /* Identifies `next`. */
    lockd_observed *observed;
    void *context;
    struct event_node event;
    char name[];
};

struct engine {
    struct engine_config config;
    char *label;
    struct link link;
    struct timers timers;
    struct slots slots; /* Calls that were sent. */
    const struct call *newest_sent; /* For engine_prefetch(); NULL: it is no longer SENT. */
    struct call_queue urgent;
    struct call_queue common;
    struct call_queue replica_reads;
    struct list runnable; /* Queues that may have a call to send. */
    struct list sessions;
    struct list observers;
    struct engine_watches watches;
    struct list events;                         /* Of struct event_node. */
    struct position newest_position;            /* In any answer, except to stale reads. */
    uint64_t newest_revision; /* In any event or answer, except to stale reads.  Other reads
                               * must not return an older state. */
    size_t log_lines;         /* Not taken yet. */
    size_t sessions_count;    /* Including ended ones that aren't freed yet. */
    size_t live_sessions;     /* Neither expired nor closed. */
    size_t calls_count;
    size_t program_calls;       /* Unfinished calls, except for upkeep and in `nearby.lent`. */
    size_t replica_reads_count; /* Those of `program_calls` in the queue `replica_reads`. */
    size_t in_flight;           /* Sent and unanswered calls. */
    size_t answers_due;         /* Those of `in_flight` that aren't waiting acquires. */
    size_t one_shots;           /* Those of `in_flight` that must not be repeated. */
    size_t commands_due;        /* Those of `answers_due` that are commands... */
    size_t command_bytes_due;   /* ...and the size of their lines. */
    struct bulk bulk;
    uint64_t overloaded_until_ms; /* See ENGINE_OVERLOAD_MS. */
    uint64_t caller;              /* Used only in the entry engine; see engine_set_caller(). */
    bool closed;
    struct wire_memory memory;
    struct engine_request request; /* The last one returned by engine_request(). */
    /* The engine that the program created, which has the queue of events.  Outside a group, and
     * in the entry engine, this points to the engine itself. */
    struct engine *entry_engine;
    struct group *group;        /* NULL: in no group. */
    struct group_engine in_group;
    struct nearby nearby;
    struct engine *nearby_of; /* The engine whose second connection this one has; NULL: none. */
    uint32_t subengines_count;

    /* Large arrays that most calls don't use.  engine_prefetch() loads everything before them. */
    struct endpoints endpoints;
    /* In the entry engine: all other engines, in the order of their creation. */
    struct engine *subengines[ENGINE_SUBENGINES_MAX];
    struct list caching[ENGINE_CACHING_CHAINS]; /* Sessions with a cache, by id. */
    char trouble[ENGINE_ERROR_TEXT_MAX];
    bool trouble_is_reply;      /* See engine_was_turned_away(). */
    char cell[ENGINE_CELL_MAX]; /* Name of the cell found first; "": none yet. */
};

static inline uint64_t deadline_after(uint64_t now_ms, int timeout_ms)
{
    return timeout_ms < 0 ? TIMER_NEVER : now_ms + (uint64_t)timeout_ms;
}

/* Returns the session as the program knows it: for a per-cell session its group session,
 * otherwise `s` itself. */
static inline struct lockd_session *program_session(struct lockd_session *s)
{
    return s->cell_session.parent != NULL ? s->cell_session.parent : s;
}

/* When a lease ends after a pause that the clock didn't count. */
static inline uint64_t end_after_pause(uint64_t until_ms, uint64_t now_ms, uint64_t paused_ms)
{
    if (until_ms <= now_ms) {
        return until_ms;
    }
    return until_ms - now_ms > paused_ms ? until_ms - paused_ms : now_ms;
}

/* engine.c */
/* Makes a new engine known to the driver.  The caller still owns it. */
void engine_add_subengine(struct engine *entry_engine, struct engine *e);
/* Records why the current endpoint doesn't serve, and logs it. */
void engine_set_trouble(struct engine *e, const char *why);
/* Records it without logging it: only one call has failed. */
void engine_note_trouble(struct engine *e, const char *why);
/* The same if the cell refuses what the client goes on trying, or can't do without. */
void engine_note_refusal(struct engine *e, const struct wire_reply *reply);

#define ENGINE_ONLY_GIVEN                                                                      \
    "another cell of the group stores this name, but this client is restricted to the "        \
    "endpoints that it was given; lift the restriction, or give it only that cell's endpoints"
/* Record the newest state that an answer, or an event, has shown. */
void engine_note_position(struct engine *e, const struct position *position);
void engine_note_revision(struct engine *e, uint64_t revision);
/* Call when the master's cell has a new id, because it was restored or wiped.  It may not know the
 * sessions, and its revisions and tokens may have begun again. */
void engine_cell_replaced(struct engine *e);
/* Queues an event, unless it is queued already. */
void event_push(struct engine *e, struct event_node *node);
/* Like call_report(), for a result without a call. */
void answer_report(struct engine *e, struct answer *a, enum lockd_rc rc);

/* input.c */
void input_received(struct engine *e, uint64_t now_ms, const void *data, size_t size);

/* raw.c */
static inline bool engine_is_raw(const struct engine *e)
{
    return e->config.use == ENGINE_RAW_MASTER || e->config.use == ENGINE_RAW_REPLICA;
}
extern const struct call_kind call_raw;
void raw_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply,
                  struct bytes line);
/* Passes a notification to the program.  An empty line: the connection has ended. */
void raw_notify(struct engine *e, struct bytes line);

/* session.c */
/* A session in no list and without calls.  NULL: out of memory. */
struct lockd_session *session_alloc(struct engine *e, uint32_t lease_ms,
                                    const struct lockd_session_options *options);
/* A session of the engine, whose `opening` hasn't begun.  NULL: out of memory. */
struct lockd_session *session_make(struct engine *e, uint32_t lease_ms,
                                   const struct lockd_session_options *options,
                                  struct answer *answer);
/* Sends session.close for an open session.  False: out of memory. */
bool session_begin_close(struct lockd_session *s, uint64_t now_ms, uint64_t deadline_ms,
                         struct answer *answer);
/* `ended` of the calls that open and close a session. */
void session_open_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc);
void session_close_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc);
void session_set_state(struct lockd_session *s, enum lockd_state state);
bool session_is_in_trouble(const struct lockd_session *s);
void session_grant_taken(struct lockd_session *s);
/* Neither expired nor closed. */
bool session_alive(const struct lockd_session *s);
/* Whether the program may start calls in this session. */
bool session_usable(const struct lockd_session *s);
/* LOCKD_OK if it is usable, otherwise the reason why not. */
enum lockd_rc session_check_usable(const struct lockd_session *s);
/* Whether its calls may be sent. */
bool session_sends(const struct lockd_session *s);
void session_tick(struct lockd_session *s, uint64_t now_ms);
/* See engine_paused(). */
void session_paused(struct lockd_session *s, uint64_t now_ms, uint64_t paused_ms, bool certain);
void session_set_timer(struct lockd_session *s);
/* What the answer to a KeepAlive, or to a cache request, means for the session. */
void session_renewed(struct lockd_session *s, uint64_t now_ms, const struct wire_reply *reply);
/* After a request sent at `sent_ms` brought a shorter cache lease: sends the next KeepAlive
 * earlier if necessary. */
void session_keepalive_sooner(struct lockd_session *s, uint64_t sent_ms);
/* Sends a KeepAlive now, unless one is under way. */
void session_keepalive_now(struct lockd_session *s);
void session_end(struct lockd_session *s, uint64_t now_ms, enum lockd_state state);
/* Ends the session because the cell has refused one of its requests with `reply`. */
void session_refused(struct lockd_session *s, uint64_t now_ms, const struct wire_reply *reply);
void session_destroy(struct lockd_session *s, uint64_t now_ms);

/* cache.c */
/* Gives the session a cache.  False: out of memory. */
bool cache_init(struct lockd_session *s);
void cache_free(struct lockd_session *s);
/* The session has an id.  With a cache lease, its cache is also bound to this connection. */
void cache_session_opened(struct lockd_session *s, uint64_t sent_ms, uint64_t cache_ms);
/* After the answer to a KeepAlive that was sent at `sent_ms`. */
void cache_renewed(struct lockd_session *s, uint64_t sent_ms, uint64_t cache_ms);
void cache_ended(struct lockd_session *s);
void cache_paused(struct lockd_session *s, uint64_t now_ms, uint64_t paused_ms);
/* The cache lease for which KeepAlives must be frequent enough; TIMER_NEVER: none. */
uint64_t cache_lease_ms(const struct lockd_session *s);
/* Caches the reply to a read, if it may be cached. */
void cache_fill(struct call *c, const struct wire_reply *reply);
/* Returns a copy of a cached answer, owned by the caller.  NULL: not cached, not valid any
 * more, or out of memory. */
struct answer *cache_answer(struct lockd_session *s, uint64_t now_ms,
                            const struct wire_request *arguments);
void caches_invalidated(struct engine *e, const struct wire_notification *n);
/* The connection is lost, or its replica is no longer the master.  Drops all caches. */
void caches_unlinked(struct engine *e);
/* Connected to a master: binds all caches to this connection. */
void caches_rebind(struct engine *e);
/* Drops all caches, and sends cache.begin at once, so that the master forgets their names too. */
void caches_empty(struct engine *e, uint64_t now_ms);

/* txn.c */
extern const struct call_kind call_txn;

/* lock.c */
void lock_destroy(struct lockd_lock *lock);
enum lockd_rc lock_acquire(struct lockd_session *session, uint64_t now_ms,
                           const struct acquire_arguments *arguments, int timeout_ms,
                           lockd_done *done, void *context, struct lockd_lock **ret_lock);
/* The lock is held from now on.  Reports that to the program. */
void lock_hold(struct call *c, uint64_t now_ms, const struct wire_reply *reply);
/* The call for the lock has ended without the lock. */
void lock_not_acquired(struct call *c, uint64_t now_ms, enum lockd_rc rc);
/* The lock was granted but the program doesn't get it.  Reports `rc`.  The call goes on as
 * the release. */
void lock_give_back(struct call *c, enum lockd_rc rc);
/* The session's deletes of the lock's node have ended.  The lock is held again, unless one
 * may have been executed. */
void lock_after_deletes(struct lockd_lock *lock);

/* election.c */
/* The campaign's lock is granted.  Writes the value, or releases the lock. */
void election_granted(struct call *c, uint64_t now_ms);
/* Whether the call is a proclaim for a lock that has been released since. */
bool election_proclaim_too_late(const struct call *c);

/* handle.c */
/* Ends the reads of the session's handles.  Their commands end with the session's queue. */
void handles_end(struct lockd_session *s, uint64_t now_ms, enum lockd_rc rc);
void handle_destroy(struct lockd_handle *handle);

/* observer.c */
/* False: out of memory.  The cell must send the event again. */
bool observer_event(struct lockd_observer *o, const struct wire_event *event);
/* Forgets the leaders, because a different one may get the same token. */
void observers_cell_replaced(struct engine *e);
/* Takes the newest leader.  NULL: the program has it already. */
struct lockd_leader *observer_take(struct lockd_observer *o);
void observer_destroy(struct lockd_observer *o, uint64_t now_ms);

/* log.c */
/* Writes the strings one after the other into the array `ret_text`.  Cuts them if they are too
 * long. */
#define JOIN(ret_text, ...)                                                                    \
    join_strings((ret_text), sizeof(ret_text), (const char *const[]){__VA_ARGS__, NULL})
void join_strings(char *ret_text, size_t size, const char *const *parts);
/* Writes a number's digits so that they end at `end`.  Returns their start. */
static inline char *digits(char *end, uint64_t number)
{
    do {
        *--end = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    return end;
}

struct log_line {
    struct event_node event;
    enum lockd_severity severity;
    char text[];
};

/* Makes a log line of the strings.  Does nothing if the program has set no log callback. */
#define LOG(engine, severity, ...)                                                             \
    log_parts((engine), (severity), (const char *const[]){__VA_ARGS__, NULL})
void log_parts(struct engine *e, enum lockd_severity severity, const char *const *parts);
void log_take(struct engine *e, struct log_line *line, struct engine_event *ret_event);

#endif
