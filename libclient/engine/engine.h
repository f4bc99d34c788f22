/* SPDX-License-Identifier: Apache-2.0
 *
 * engine.h -- the client of a cell as a pure state machine.
 *
 * The engine decides and the driver acts.  The engine opens no socket, reads no clock,
 * starts no thread and resolves no name.  The driver passes in the time and the bytes
 * received, and the engine returns what to do:
 *
 *     calls, bytes received, ticks ---> engine ---> engine_request(): which
 *                                          |         connection, bytes to send,
 *                                          |         when to call engine_tick()
 *                                          '-------> engine_event(): results of calls
 *                                                    and changes of state
 *
 * After each call the driver reads engine_request() and carries out the request:
 *
 *   1. `link` is the number of the requested connection: 1, 2, 3, ..., or 0 for none.
 *      If the driver has another connection, it closes that and connects to
 *      `address`, resolving the name again each time.  It reports engine_connected(),
 *      or engine_lost() with a reason, also when the connection ends later.  The
 *      engine ignores reports about any other link, so a driver may be slow to notice
 *      a change.
 *   2. Once connected, it sends as much of `output` as the socket takes and reports
 *      engine_sent().  It passes received bytes to engine_received(), in pieces of any
 *      size.
 *   3. It calls engine_tick() no later than `wake_at_ms`.
 *   4. While engine_event() returns true, it calls the callback named in the event.
 *      The engine itself calls none, so a callback may call any engine function.
 *
 * The engine decides how long a connection attempt may take: when the time is up, it
 * requests another link.  There is at most one connection, which all sessions and calls
 * share.
 *
 * In a group of cells, the engine that the program created is the *entry engine*.  It creates a
 * *subengine*, with a connection of its own, for each other cell that it uses.  The driver
 * treats each subengine as in 1 to 3.  A call of any engine may change the request of any other,
 * so the driver reads all requests after each call.  Only the entry engine has events, and takes
 * the program's calls.  A subengine also has the second connection over which a cell's weak
 * reads go to a nearby read replica, whether the cell is in a group or not.
 *
 * The engine is deterministic: the same configuration and seed, with the same calls at the
 * same times, give the same output byte for byte.  `now_ms` never decreases, and it
 * includes the time for which the host was suspended.  Not thread-safe.  Memory comes from
 * malloc().  When there is none, either the call returns LOCKD_E_NO_MEMORY and changes
 * nothing, or the engine drops the connection.  A call that returns LOCKD_E_INVALID also records
 * its reason for the calling thread (invalid.h).
 *
 * Unlike the daemon's core, the engine uses the heap.  A fixed block for all possible sessions
 * would waste megabytes in a program that wants one lock, and few programs would pass an allocator.
 */
#ifndef LIBCLIENT_ENGINE_ENGINE_H
#define LIBCLIENT_ENGINE_ENGINE_H

#include "libclient/lockd.h"
#include "libclient/shared/wire/wire.h"

enum {
    ENGINE_ENDPOINTS_MAX = 32,  /* Configured and learned. */
    ENGINE_OTHER_CELLS_MAX = 63, /* Other cells of a group that one client may ever use. */
    /* One for each other cell, and one for the weak reads of each cell. */
    ENGINE_SUBENGINES_MAX = 2 * ENGINE_OTHER_CELLS_MAX + 1,
    ENGINE_ADDRESS_MAX = 272,   /* "host:port" or "unix:/path", with the NUL. */
    ENGINE_LOCAL_PATH_MAX = 107,
    ENGINE_ERROR_TEXT_MAX = 448,
    ENGINE_CELL_MAX = 64, /* A cell's name, with the NUL. */
    ENGINE_LOG_MAX = 512,
    ENGINE_DRIFT_PPM_LIMIT = 500000,  /* The assumed drift must be lower. */
    ENGINE_CALLS_MAX = 1 << 20,       /* Unfinished calls per client. */
    ENGINE_SESSIONS_MAX = 100 * 1000, /* Per client. */
    ENGINE_OUTPUT_HIGH = 256 * 1024,  /* Unsent bytes at which further calls wait. */
    ENGINE_SESSION_WINDOW = 100,      /* Unanswered calls per session, without waiting
                                       * acquires.  Below the number of outcomes that the
                                       * cell stores. */
    /* Calls wait while this many bytes of commands are unanswered... */
    ENGINE_COMMAND_BYTES = 768 * 1024,
    /* ...or this many commands, for ENGINE_OVERLOAD_MS after the cell has asked for a retry. */
    ENGINE_OVERLOAD_COMMANDS = 256,
    ENGINE_OVERLOAD_MS = 10000,
    ENGINE_WATCHES_MAX = 1 << 20, /* Per client. */
    ENGINE_WATCH_EVENTS = 1024,   /* Untaken events per watch.  At the limit the cell removes
                                   * the watch; it is set again when all are taken. */
    ENGINE_TRY_TIMEOUT_MS = 1000, /* For an acquire with timeout 0 to reach the cell. */
    ENGINE_CANCEL_TIMEOUT_MS =
        3000, /* For the cell to confirm the cancellation of an acquire. */
};

#define ENGINE_NEVER UINT64_MAX
#define ENGINE_LOCAL "unix:" /* Prefix of a local socket's path. */

struct engine;

/* What an engine is for.  The raw ones serve operators' tools: they take only engine_send(), and
 * stay with their cell even if it is part of a group. */
enum engine_use {
    ENGINE_ORDINARY,
    ENGINE_COMMAND,     /* The same for a command line, where a user waits: calls end early if the
                         * client can't get to the master.  So do those of the raw engines. */
    ENGINE_RAW_MASTER,  /* Finds and follows the master, as an ordinary engine does. */
    ENGINE_RAW_REPLICA, /* Uses the replica at its one endpoint, whatever its role.  If the
                         * connection fails, its calls end at once. */
};

/* The error for an endpoint at which a cell without `only_cell_id` answers. */
#define ENGINE_STRANGER "it belongs to a different cell from the one in the group's map"

struct engine_config {
    const char *endpoints; /* "host[:port],unix:/path,..."; copied. */
    const char *label;     /* For the sessions; copied, cut to LEASE_LABEL_MAX bytes. */
    uint32_t drift_ppm;    /* Assumed clock drift; below 500,000. */
    uint32_t connect_ms;   /* Timeout of a connection attempt; at least 1. */
    bool only_given;       /* Learn no other endpoints from the cell. */
    const char *only_cell; /* Use only the cell of this name, and not its group; copied.  NULL:
                            * the first cell that answers.  No endpoint may be local then. */
    uint64_t only_cell_id; /* With `only_cell`: the id that the cell must have; 0: any. */
    bool tls;              /* New connections are expensive, for the replica too. */
    uint64_t seed;         /* For jitter. */
    lockd_logged *log;     /* NULL: no log. */
    void *log_context;
    void *owner; /* Returned by engine_owner(). */
    enum engine_use use;
    /* For a raw engine: gets the line of each notification as the content of an answer, and an
     * answer without content when a connection ends.  NULL: they are dropped. */
    lockd_done *notified;
    void *notified_context;
    lockd_done *blocking_done; /* The `done` of the driver's synchronous calls, or NULL. */
};

/* What is wrong with a list of endpoints, without repeating any of it; NULL: nothing.
 * `ret_number` is the endpoint's place in the list, from 1 on; 0: it is about all. */
const char *engine_check_endpoints(const char *endpoints, uint32_t *ret_number);

/* LOCKD_E_INVALID: an invalid number, or endpoints that are missing, malformed or too many. */
enum lockd_rc engine_new(const struct engine_config *config, struct engine **ret_engine);

/* Ends every call and session, and queues the events for that.  After this the engine
 * accepts no new calls and requests no connection. */
void engine_close(struct engine *e, uint64_t now_ms);

/* Also frees its sessions, locks and untaken events.  Takes NULL. */
void engine_free(struct engine *e);

void *engine_owner(const struct engine *e);

/* -------------------------------------------------------- driver interface */

struct engine_request {
    uint64_t link;           /* The requested connection; 0: none. */
    const char *address;     /* "host:port", with an IPv6 host in brackets, or "unix:/path". */
    struct bytes output; /* To send once connected. */
    uint64_t wake_at_ms;     /* Latest time for engine_tick(); ENGINE_NEVER: none. */
    bool events;             /* engine_event() has an event. */
};

/* Valid until the next call of anything but an accessor. */
const struct engine_request *engine_request(struct engine *e);

/* Returns the number of subengines, which never decreases. */
uint32_t engine_subengines_count(const struct engine *entry_engine);

/* Returns the engine of one of the client's further connections.  A subengine keeps its index, is
 * freed with its entry engine, and accepts only the functions of this section.  On the entry
 * engine, engine_set_credential(), engine_paused() and engine_close() also cover all
 * subengines.  Each engine numbers its links independently. */
struct engine *engine_subengine(const struct engine *entry_engine, uint32_t index);

/* The replica has accepted the connection, and TLS begins.  After a fail-over, thousands of
 * clients may be before this one, so this may take longer than connecting. */
void engine_accepted(struct engine *e, uint64_t now_ms, uint64_t link);

/* The address to which the client connects next when it loses its master.  NULL: it knows no
 * other replica, or has neither sessions nor watches that would wait for it. */
const char *engine_spare(const struct engine *e);

/* Sent before all requests of the next connection, to show who this client is.  "": none. */
void engine_set_credential(struct engine *e, const char *credential);

/* The connection can be used. */
void engine_connected(struct engine *e, uint64_t now_ms, uint64_t link);

/* The connection attempt failed, or the connection ended.  `why` completes a sentence, such
 * as "Connection refused". */
void engine_lost(struct engine *e, uint64_t now_ms, uint64_t link, const char *why);

/* The same, for a reason that only people can remove, such as a certificate that is not
 * trusted.  If this client has never reached a cell, and no endpoint is left, its calls end at
 * once. */
void engine_refused(struct engine *e, uint64_t now_ms, uint64_t link, const char *why);

/* The socket took the first `size` bytes of the output.  The cell may or may not receive
 * them. */
void engine_sent(struct engine *e, uint64_t now_ms, uint64_t link, size_t size);

void engine_received(struct engine *e, uint64_t now_ms, uint64_t link, const void *data,
                     size_t size);

/* Optional: loads what a reply will need into the processor's cache.  Call it before reading the
 * socket, so that the cache misses overlap with each other and with the system call. */
void engine_prefetch(const struct engine *e);

/* Runs the timers that are due. */
void engine_tick(struct engine *e, uint64_t now_ms);

/* This machine was paused for `paused_ms` before `now_ms`, while its clock stood still.  All
 * leases end that much earlier, until the cell answers a request that is sent after this call.
 * KeepAlives are sent at once.
 *
 * `certain` is false if there may have been no pause.  Then programs must notice nothing of a
 * false alarm, so the cell gets a quarter of the lease to answer before that ends earlier. */
void engine_paused(struct engine *e, uint64_t now_ms, uint64_t paused_ms, bool certain);

/* ------------------------------------------------------------------ events */

/* An event names at most one callback, with its arguments:
 *
 *     done      a call has ended            answer
 *     changed   a session's state changed   session, state
 *     told      a watch has an event        watch, happened
 *     ready     a watch has events again    watch
 *     observed  the leader changed          observer, leader
 *     logged    there is a log line         severity, text
 *
 * If the program didn't set this callback, all of them are NULL. */
struct engine_event {
    lockd_done *done;
    void *context;               /* First argument of the callback. */
    uint64_t caller;             /* That began the call; 0: the event isn't an answer. */
    struct lockd_answer *answer; /* Owned by the caller: lockd_answer_free(). */
    lockd_state_changed *changed;
    struct lockd_session *session;
    enum lockd_state state;
    lockd_watched *told;
    lockd_watch_ready *ready;
    struct lockd_watch *watch;
    struct lockd_event *happened; /* Owned by the caller: lockd_event_free(). */
    lockd_observed *observed;
    struct lockd_observer *observer;
    struct lockd_leader *leader; /* Owned by the caller: lockd_leader_free(). */
    lockd_logged *logged;
    enum lockd_severity severity;
    char text[ENGINE_LOG_MAX];
};

/* Takes the next event, in the order in which they occurred.  False: there is none.  No
 * event refers to a freed session or lock. */
bool engine_event(struct engine *e, struct engine_event *ret_event);

/* For a program that is behind with its events: bad states of sessions that have had a lock
 * overtake the other events, so that a holder learns in time that it must stop. */
void engine_put_states_first(struct engine *e);

/* ------------------------------------------------------------------- calls */

/* Identifies the thread that makes the next calls.  It is the owner of their locks and deletes,
 * unless they name one. */
void engine_set_caller(struct engine *e, uint64_t caller);

/* Returns `rc` for a call that exceeds a limit of the library.  Such a call has no answer, so
 * this logs `limit`, which names the limit and its value. */
enum lockd_rc engine_refuse(struct engine *e, enum lockd_rc rc, const char *limit);

/* These implement the functions of lockd.h with the same names; see there.  A negative
 * timeout means LOCKD_FOR_EVER. */
enum lockd_rc engine_session_open(struct engine *e, uint64_t now_ms,
                                  const struct lockd_session_options *options, int timeout_ms,
                                  lockd_done *done, void *context,
                                  struct lockd_session **ret_session);
enum lockd_rc engine_session_close(struct lockd_session *session, uint64_t now_ms,
                                   int timeout_ms, lockd_done *done, void *context);
void engine_session_free(struct lockd_session *session, uint64_t now_ms);

enum lockd_rc engine_acquire(struct lockd_session *session, uint64_t now_ms, const char *name,
                             const struct lockd_lock_options *options, int timeout_ms,
                             lockd_done *done, void *context, struct lockd_lock **ret_lock);
enum lockd_rc engine_acquire_cancel(struct lockd_lock *lock, uint64_t now_ms);
enum lockd_rc engine_release(struct lockd_lock *lock, uint64_t now_ms, int timeout_ms,
                             lockd_done *done, void *context);
void engine_lock_free(struct lockd_lock *lock, uint64_t now_ms);

enum lockd_rc engine_campaign(struct lockd_session *session, uint64_t now_ms, const char *name,
                              const void *value, size_t size,
                              const struct lockd_lock_options *options, int timeout_ms,
                              lockd_done *done, void *context, struct lockd_lock **ret_lock);
enum lockd_rc engine_proclaim(struct lockd_lock *lock, uint64_t now_ms, const void *value,
                              size_t size, int timeout_ms, lockd_done *done, void *context);

enum lockd_rc engine_open(struct lockd_session *session, uint64_t now_ms, const char *name,
                          const struct lockd_open_options *options, int timeout_ms,
                          lockd_done *done, void *context, struct lockd_handle **ret_handle);
enum lockd_rc engine_close_handle(struct lockd_handle *handle, uint64_t now_ms, int timeout_ms,
                                  lockd_done *done, void *context);
void engine_handle_free(struct lockd_handle *handle, uint64_t now_ms);
/* Like engine_call() and engine_acquire(), but only for the instance that is open. */
enum lockd_rc engine_handle_call(struct lockd_handle *handle, uint64_t now_ms,
                                 const struct wire_request *arguments, int timeout_ms,
                                 lockd_done *done, void *context);
enum lockd_rc engine_handle_acquire(struct lockd_handle *handle, uint64_t now_ms,
                                    const struct lockd_lock_options *options, int timeout_ms,
                                    lockd_done *done, void *context,
                                    struct lockd_lock **ret_lock);

enum lockd_rc engine_watch(struct engine *e, uint64_t now_ms, const char *name,
                           const struct lockd_watch_options *options, int timeout_ms,
                           lockd_done *done, void *context, struct lockd_watch **ret_watch);
void engine_watch_free(struct lockd_watch *watch, uint64_t now_ms);
/* Takes the next event of a watch that was created without `told`.  NULL: there is none. */
struct lockd_event *engine_watch_next(struct lockd_watch *watch, uint64_t now_ms);

enum lockd_rc engine_observe(struct engine *e, uint64_t now_ms, const char *name,
                             lockd_observed *observed, void *context,
                             struct lockd_observer **ret_observer);
void engine_observer_free(struct lockd_observer *observer, uint64_t now_ms);
struct lockd_leader *engine_observer_next(struct lockd_observer *observer, uint64_t now_ms);

/* Sends any request about files, or lock.list or lock.check.  `method` is OP_NODE_*,
 * OP_LOCK_LIST or OP_LOCK_CHECK.  The engine copies the members of `arguments` that the
 * method uses, and sets those about the session itself (session, secret, request, acks).
 *
 * `handle` of a delete is its `owner`, as in struct lockd_op.
 *
 * The daemon also sends OP_GROUP_RELAY, whose content must fit into a line.
 *
 * `session` is NULL for reads and one-shot writes.  For a read with `cache` set, it is the
 * session whose cache stores the answer.  The cache may also answer such a read at once;
 * `done` is still called through engine_event(). */
enum lockd_rc engine_call(struct engine *e, uint64_t now_ms, struct lockd_session *session,
                          const struct wire_request *arguments, int timeout_ms,
                          lockd_done *done, void *context);

/* Sends any request from a raw engine.  What the request points at must stay valid until the
 * call ends.  It is only repeated if a replica has refused it for not being the master; a
 * transfer never is.
 *
 *     LOCKD_OK              the answer's content is the line of the reply, which may be an error
 *     LOCKD_E_UNAVAILABLE   it was not executed; see engine_last_error()
 *     any other             it was sent, and no valid reply came */
enum lockd_rc engine_send(struct engine *e, uint64_t now_ms, const struct wire_request *request,
                          int timeout_ms, lockd_done *done, void *context);

/* Answers a get or a stat from the session's cache, also checking `if_instance`.  False:
 * the cache has no answer.
 *
 * The answer was true at any time before engine_cache_until_ms() since which the engine hasn't
 * changed.  The caller must have read the clock at such a time, or discard the answer.  The
 * caller owns the answer, which never changes: lockd_answer_free(). */
bool engine_cached(struct lockd_session *session, const struct wire_request *arguments,
                   struct lockd_answer **ret_answer);
/* The session's cache is valid before this time; 0: it isn't valid. */
uint64_t engine_cache_until_ms(const struct lockd_session *session);

/* --------------------------------------------------------------- accessors */

struct engine *engine_of_session(const struct lockd_session *session);
struct engine *engine_of_lock(const struct lockd_lock *lock);

enum lockd_state engine_session_state(const struct lockd_session *session);
const char *engine_session_id(const struct lockd_session *session);
bool engine_session_was_ended(const struct lockd_session *session);
/* The session's lease is valid before this time; 0: it isn't valid. */
uint64_t engine_session_valid_until_ms(const struct lockd_session *session);

const char *engine_lock_name(const struct lockd_lock *lock);
bool engine_lock_held(const struct lockd_lock *lock);
const char *engine_lock_refusal(const struct lockd_lock *lock); /* Valid until the next call. */
uint64_t engine_lock_token(const struct lockd_lock *lock);
const char *engine_lock_sequencer(const struct lockd_lock *lock);
uint64_t engine_lock_valid_until_ms(const struct lockd_lock *lock);
struct lockd_lock *engine_lock_next(const struct lockd_session *session,
                                    const struct lockd_lock *lock);

struct engine *engine_of_handle(const struct lockd_handle *handle);
struct lockd_session *engine_handle_session(const struct lockd_handle *handle);
const char *engine_handle_name(const struct lockd_handle *handle);
uint64_t engine_handle_instance(const struct lockd_handle *handle);
struct lockd_handle *engine_handle_next(const struct lockd_session *session,
                                        const struct lockd_handle *handle);
struct engine *engine_of_watch(const struct lockd_watch *watch);
const char *engine_watch_name(const struct lockd_watch *watch);
uint64_t engine_watch_revision(const struct lockd_watch *watch);
bool engine_watch_current(const struct lockd_watch *watch);
struct lockd_watch *engine_watch_after(const struct engine *e, const struct lockd_watch *watch);
struct engine *engine_of_observer(const struct lockd_observer *observer);

/* Why the engine last failed to reach a master; "": no failure. */
const char *engine_last_error(const struct engine *e);

/* Whether that failure was the response of a running server: it has too many connections, or its
 * port isn't for clients. */
bool engine_was_turned_away(const struct engine *e);

/* Whether the last attempt at each endpoint ended with engine_refused(); or, except for
 * ENGINE_ORDINARY, at a follower from which this client can't get to the master. */
bool engine_is_refused(const struct engine *e);

/* For tests: asserts the invariants that hold between two calls. */
void engine_check(const struct engine *e);

#endif
