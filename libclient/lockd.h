/* SPDX-License-Identifier: Apache-2.0
 *
 * lockd.h -- the C library of lockd: sessions, locks, elections, events and small files.
 *
 * A *client* finds the master of a cell and sends its calls there over one connection.  A
 * *session* belongs to a client and outlives connections and masters: the library renews its
 * lease with KeepAlives and reports its state.  A session holds *locks*.
 *
 * There are two ways to drive a client:
 *
 *   - With a thread of its own, after lockd_client_start().  Every function may then be called
 *     from any thread.  Synchronous forms block until their deadline at most.  Callbacks run on
 *     the client's thread.
 *   - By hand, from the program's event loop.  Poll lockd_fd() for lockd_events(), no longer
 *     than lockd_timeout_ms(), then call lockd_process().  Only one thread at a time may use
 *     the client.  Callbacks run inside lockd_process().  Synchronous forms return
 *     LOCKD_E_INVALID, because nothing would drive the client while they block.
 *
 * If the cell is in a *group* (docs/groups.md), the client sends each call to the cell that has
 * its name, and follows a directory that moves.  Every function works as with one cell, unless
 * its comment says otherwise.
 *
 * Every call has a deadline and ends in one of three ways: success, a definite failure (the
 * request was not executed), or LOCKD_E_UNKNOWN (it may have been executed).  The cell executes
 * a call of a session at most once, however often the library has to retry it.
 *
 * An asynchronous form returns LOCKD_OK once the call has begun.  `done`, which may be NULL,
 * is then called exactly once, later, and never from within the function itself.  With any
 * other return value nothing was begun, and `done` is not called.  Timeouts are in
 * milliseconds, or LOCKD_FOR_EVER.
 *
 * A lock does not stop a process that was paused, lost its session meanwhile, and goes on as if
 * it still held the lock.  Check lockd_lock_valid_for_ms() before each use, and let the
 * resource refuse tokens lower than the highest that it has accepted (lockd_fence.h).
 *
 * Callbacks run one at a time, without any lock of the library held.  A callback may call any
 * asynchronous function.  It may free the client, and the session, lock, watch or observer that
 * it is about.  Synchronous forms return LOCKD_E_INVALID there.  The library sends KeepAlives
 * between callbacks, so a single callback must take much less time than a lease.
 *
 * lockd_client_free(), lockd_session_free(), lockd_watch_free() and lockd_observer_free(), when
 * called on another thread, wait until a running callback has returned.  Don't free an object
 * on which another thread still waits, for instance in lockd_watch_next().  The client is the
 * exception: freeing it ends such waits.
 *
 * A client belongs to the process that made it.  In a child after fork(), every call fails at
 * once with LOCKD_E_FORKED, and sessions and locks appear as lost.  Nothing that the child
 * does reaches the cell or disturbs the parent's client.  The child makes a client of its own.
 * It may free its copy of the parent's client, which also closes its copies of the
 * descriptors.  Special cases:
 *
 *   - A client that was not used before the fork may be used by parent, child or both.
 *   - If a callback forks on the client's own thread, the child ends when that callback
 *     returns.
 *   - Before Linux 4.14 the library can't detect that it runs in a child.  There a child may
 *     only call lockd_client_abandon().
 *
 * The library has no global state, installs no signal handler and raises no SIGPIPE.
 */
#ifndef LOCKD_H
#define LOCKD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#define LOCKD_API __attribute__((visibility("default")))
#else
#define LOCKD_API
#endif

struct lockd_client;
struct lockd_session;
struct lockd_lock;
struct lockd_handle;
struct lockd_watch;
struct lockd_observer;

/* As a timeout: no deadline. */
#define LOCKD_FOR_EVER (-1)

/* ------------------------------------------------------------------ errors */

#define LOCKD_RC_MAP(X)                                                                        \
    X(LOCKD_OK, 0, "ok")                                                                       \
    X(LOCKD_E_UNKNOWN, 1, "it may or may not have been executed")                              \
    X(LOCKD_E_UNAVAILABLE, 2, "no master could be reached in time; not executed")              \
    X(LOCKD_E_TIMEOUT, 3, "not acquired in time")                                              \
    X(LOCKD_E_EXPIRED, 4, "the session has ended")                                             \
    X(LOCKD_E_CONFLICT, 5,                                                                     \
      "the generation is another one, or the lock has another number of places")               \
    X(LOCKD_E_LOCKED, 6, "the lock is held or awaited by others")                              \
    X(LOCKD_E_NOT_HELD, 7, "the lock is not held any more")                                    \
    X(LOCKD_E_CANCELLED, 8, "cancelled before it was granted")                                 \
    X(LOCKD_E_NO_NODE, 9, "there is no such node")                                             \
    X(LOCKD_E_EXISTS, 10, "the node exists")                                                   \
    X(LOCKD_E_NOT_EMPTY, 11, "the directory is not empty")                                     \
    X(LOCKD_E_WRONG_KIND, 12, "a directory where a file is needed, or the other way round")    \
    X(LOCKD_E_STALE, 13,                                                                       \
      "the node was deleted and made again, or the token is not the newest")                   \
    X(LOCKD_E_BAD_NAME, 14, "the name is not valid in this cell")                              \
    X(LOCKD_E_DENIED, 15, "not allowed")                                                       \
    X(LOCKD_E_TOO_LARGE, 16, "a limit on the size is exceeded")                                \
    X(LOCKD_E_OVERLOADED, 17,                                                                  \
      "the cell has too much to do, or a limit is reached; not executed")                      \
    X(LOCKD_E_CLOSED, 18, "the client or session was closed meanwhile")                        \
    X(LOCKD_E_INVALID, 19, "the call is wrong; nothing was done")                              \
    X(LOCKD_E_NO_MEMORY, 20, "out of memory")                                                  \
    X(LOCKD_E_SYSTEM, 21, "the operating system refused; see errno")                           \
    X(LOCKD_E_PROTOCOL, 22, "the server answered what the library does not understand")        \
    X(LOCKD_E_LOCK_DELAY, 23, "the lock is closed after its holder failed")                    \
    X(LOCKD_E_NO_ACL, 24, "there is no ACL of this name")                                      \
    X(LOCKD_E_TOO_OLD, 25, "no replica that answered has a state as new as asked for")         \
    X(LOCKD_E_FORKED, 26,                                                                      \
      "the client belongs to the process that made it; after fork() make a new one")

enum lockd_rc {
#define LOCKD_RC_ENUM(name, value, text) name = (value),
    LOCKD_RC_MAP(LOCKD_RC_ENUM)
#undef LOCKD_RC_ENUM
};

/* The text of LOCKD_RC_MAP; static. */
LOCKD_API const char *lockd_strerror(enum lockd_rc rc);

/* The version of the loaded library, such as "1.2.3". */
LOCKD_API const char *lockd_version(void);

/* ----------------------------------------------------------------- clients */

enum lockd_severity { LOCKD_DEBUG = 1, LOCKD_INFO, LOCKD_WARNING };

/* Receives a log message, meant for people: one line without a newline, borrowed until the
 * callback returns.  It runs like every other callback. */
typedef void lockd_logged(void *context, enum lockd_severity severity, const char *text);

/* Set `size` to sizeof.  A member that is zero has its default. */
struct lockd_client_options {
    size_t size;
    /* Replicas of one cell as "host:port,host:port,..."; default 127.0.0.1:7400.  Copied.
     *
     * One running replica is enough: the client learns the addresses of the cell's other
     * members from it, and keeps them up to date.  So the program can outlive every replica
     * that is listed here.
     *
     * "unix:/path" is the local socket of a replica.  The client then stays with that replica.
     * If another one is the master, calls that need the master end with LOCKD_E_UNAVAILABLE,
     * and lockd_client_trouble() names the master. */
    const char *endpoints;
    /* Shown by `lockctl locks`.  Default program@host:pid. */
    const char *label;
    uint32_t drift_ppm;  /* Largest clock drift that leases allow for; default 10,000. */
    uint32_t connect_ms; /* How long one endpoint may take to answer; default 1,000. */
    lockd_logged *log;   /* NULL: nothing is logged. */
    void *log_context;
    /* Connect only to `endpoints`, not to addresses that the cell reports.  For a program that
     * reaches the cell by other addresses, through tunnels for instance.  In a group, a call
     * for a name of another cell then ends with LOCKD_E_UNAVAILABLE. */
    bool only_given;
    /* TLS.  Paths of PEM files; copied.  With `ca` the client uses TLS for every endpoint but
     * local sockets, and accepts only replicas with a certificate from one of these CAs that is
     * valid for the host to which it connects.  Changed files are used from the next connection
     * on. */
    const char *ca;
    const char *cert, *key; /* This client's own; both or none. */
    /* The replicas' certificates must be valid for this name instead of the host.  For a
     * program that reaches them by other names, through tunnels for instance. */
    const char *tls_name;
    /* A credential, which `lockctl credential create` prints: the path of its file; copied.  It
     * shows who this client is, and is only sent over TLS or to a local socket.  The file is
     * read for each connection, so another credential in it is used from the next one on. */
    const char *credential;
};

LOCKD_API enum lockd_rc lockd_client_new(const struct lockd_client_options *options,
                                         struct lockd_client **ret_client);

/* After LOCKD_E_INVALID: writes what is wrong with the options, such as "ca.pem: No such file
 * or directory", or "" if nothing is.  The text is cut to `size` bytes, including the NUL. */
LOCKD_API void lockd_client_check(const struct lockd_client_options *options, char *text,
                                  size_t size);

/* Gives the client a thread.  Call it at most once, before driving the client by hand. */
LOCKD_API enum lockd_rc lockd_client_start(struct lockd_client *client);

/* Ends all calls, with LOCKD_E_CLOSED or LOCKD_E_UNKNOWN, and frees the client with its
 * sessions and locks.  Sessions that were not closed end at the cell when their lease
 * expires.  Takes NULL.
 *
 * `done` is called for every call that was under way, before this function returns.  Within a
 * callback, that happens after the callback has returned. */
LOCKD_API void lockd_client_free(struct lockd_client *client);

/* For a child after fork(): frees its copy of the parent's client and sends nothing.
 * lockd_client_free() does the same there. */
LOCKD_API void lockd_client_abandon(struct lockd_client *client);

/* Writes why the last attempt to reach a master failed, such as "10.0.0.1:7400: Connection
 * refused", or why the cell has denied a session's KeepAlive or a watch, or "".  The text is
 * cut to `size` bytes, including the NUL. */
LOCKD_API void lockd_client_trouble(const struct lockd_client *client, char *text, size_t size);

/* For driving the client by hand.  lockd_fd() returns an epoll descriptor that stays the same
 * as long as the client exists.  It is readable whenever there is something to do, also when a
 * deadline has passed.  So lockd_events() is always POLLIN, and a loop needs lockd_timeout_ms()
 * only if it has to pass some timeout anyway.
 *
 * In a child after fork() lockd_process() does nothing, and lockd_events() is 0, because the
 * descriptor still reports the parent's work. */
LOCKD_API int lockd_fd(const struct lockd_client *client);
LOCKD_API short lockd_events(const struct lockd_client *client);   /* For poll(2). */
LOCKD_API int lockd_timeout_ms(const struct lockd_client *client); /* -1: no timeout. */
LOCKD_API void lockd_process(struct lockd_client *client);

/* ----------------------------------------------------------------- answers */

enum lockd_kind { LOCKD_FILE = 1, LOCKD_DIRECTORY = 2 };
enum lockd_mode { LOCKD_EXCLUSIVE = 1, LOCKD_SHARED = 2 };

struct lockd_stat {
    enum lockd_kind kind;
    uint64_t instance, generation, lock_generation, acl_generation;
    uint64_t checksum, revision, modified_ms, size, children;
    /* Token of the current holding; 0: not locked.  In an answer from the cache, this and
     * lock_generation are 0, because locks are never cached. */
    uint64_t lock_token;
    /* The node is deleted when it is no longer open, locked or awaited, and has no children. */
    bool ephemeral;
};

struct lockd_entry {
    const char *name;
    struct lockd_stat stat;
    bool denied; /* You may not read this node: only stat.kind is set. */
};

/* How new the state must be from which a read is answered. */
enum lockd_level {
    /* The state contains every write that was acknowledged to any client before the call. */
    LOCKD_LINEARIZABLE = 0,
    /* The same, as long as clocks drift no more than the cell assumes.  Saves the master a
     * round trip to a majority.  Acts as LOCKD_LINEARIZABLE where the cell's leases are not
     * firm (lease_reads). */
    LOCKD_LEASE = 1,
    /* Any replica answers, but never from a state older than this client has already seen. */
    LOCKD_SEQUENTIAL = 2,
    /* Any replica answers, from whatever state it has. */
    LOCKD_STALE = 3,
};

/* The ACLs of a node, one for each right.  Each is the name of a file below /ls/<cell>/acl/
 * that lists principals; "" allows everyone. */
struct lockd_acl {
    /* Read content, metadata, names of children and of ACLs, lock claims and events. */
    const char *read;
    /* Write and delete the node, lock it, create children. */
    const char *write;
    /* Set these three names. */
    const char *change;
};

/* A holder or waiter of a lock, or a former holder whose session expired. */
struct lockd_claim {
    bool held;
    bool delayed; /* Its session expired: the lock stays closed for `left_ms` more. */
    uint16_t places; /* How many may hold the lock; 0: it isn't limited so. */
    enum lockd_mode mode;
    const char *session;
    const char *label;
    uint64_t token;    /* If held or delayed. */
    uint64_t since_ms; /* Unix time at which it was granted, requested, or failed. */
    uint64_t delay_ms; /* If held or delayed: its lock-delay. */
    uint64_t left_ms;  /* If delayed. */
};

struct lockd_claims {
    const char *name;
    /* Holders, then delayed claims, then waiters in FIFO order. */
    const struct lockd_claim *claims;
    size_t count;
    bool more;
};

/* A limit of a directory or a principal, and how much of it is used. */
struct lockd_quota {
    const char *name;      /* The directory; "" for a principal. */
    const char *principal; /* "" for a directory. */
    uint64_t nodes, bytes; /* LOCKD_ANY: no limit. */
    uint64_t used_nodes, used_bytes;
};

/* The outcome of a call.  In a callback it is borrowed until the callback returns.  From a
 * synchronous form it is yours: free it with lockd_answer_free(), on any thread, even after the
 * client was freed.  Treat it as read-only, because other callers may share it. */
struct lockd_answer {
    enum lockd_rc rc;
    const char *detail; /* An explanation from the cell; may be "". */
    uint64_t epoch, revision, slot, position;
    bool has_stat; /* get, stat, put, create, open, and LOCKD_E_CONFLICT of a write. */
    struct lockd_stat stat;
    bool created;        /* put, open. */
    const void *content; /* get; followed by a NUL. */
    size_t content_size;
    const struct lockd_entry *entries; /* list. */
    size_t entries_count;
    bool more;                        /* list, locks: there is another page. */
    const struct lockd_claims *locks; /* locks. */
    size_t locks_count;
    uint64_t next; /* locks: pass it to lockd_locks() for the next page. */
    /* acquire, campaign with LOCKD_OK: the lock, yours until lockd_lock_free(). */
    struct lockd_lock *lock;
    bool valid;             /* check: the lock is held as the sequencer states. */
    enum lockd_level level; /* Reads: the level at which it was answered. */
    bool has_age;           /* Reads below linearizable: age_ms is known. */
    /* The state contains everything that was acknowledged this long before the answer. */
    uint64_t age_ms;
    bool cached;                 /* Reads: it came from the session's cache. */
    const struct lockd_acl *acl; /* get_acl. */
    uint64_t left_ms;            /* LOCKD_E_LOCK_DELAY: how long the lock stays closed. */
    /* LOCKD_E_LOCK_DELAY: the holder that failed; NULL: not known. */
    const struct lockd_claim *holder;
    const char *name; /* create of a numbered node: its whole name; else "". */
    /* stat: the principal that created the node ("": not known), and after how long without a
     * write the file expires (0: never).  In an answer from the cache, neither these nor the
     * quotas are set. */
    const char *owner;
    uint64_t ttl_ms;
    /* stat: the quota of the directory.  LOCKD_E_OVERLOADED: the quota that is reached, so a
     * retry has the same outcome until there is room.  NULL: none, or not known. */
    const struct lockd_quota *quota;
    const struct lockd_quota *owner_quota; /* stat: that of the node's owner; NULL: none. */
    /* acquire, campaign with LOCKD_E_CONFLICT: the places that the lock has; 0: none. */
    uint64_t places;
    /* commit: all conditions held, so `then` was executed; otherwise `otherwise` was.  Each
     * operation has a result, with `created`, `stat`, `content` and `name` as it would have by
     * itself.  A get of a missing node has LOCKD_E_NO_NODE.  The results are parts of this
     * answer: neither free nor keep one by itself. */
    bool succeeded;
    const struct lockd_answer *const *results;
    size_t results_count;
    /* commit, if a part refused the whole transaction: "if", "then" or "else", and which one of
     * that part, from 0; else "". */
    const char *refused_part;
    size_t refused_place;
};

/* Frees what the answer points at, but not `lock`.  Takes NULL. */
LOCKD_API void lockd_answer_free(struct lockd_answer *answer);

/* For callbacks that pass the answer on, for instance to another thread: returns the same
 * answer, which is then also yours until lockd_answer_free(). */
LOCKD_API struct lockd_answer *lockd_answer_keep(const struct lockd_answer *answer);

typedef void lockd_done(void *context, const struct lockd_answer *answer);

/* ---------------------------------------------------------------- sessions */

/*            opened              half the lease without an answer
 *   OPENING --------> SAFE <-----------------------------------> LEASE_LOW
 *      |                ^                                            |
 *      | refused        | a KeepAlive is answered                    | the local lease expires
 *      v                |                                            v
 *   EXPIRED <------------------ the grace period is over --------- JEOPARDY
 *
 * A session also becomes EXPIRED, from any state, when the cell reports that it has ended.
 *
 * The local lease counts from when the client *sent* the KeepAlive that was answered, so it
 * expires here before it expires at the cell.
 *
 * In a group, a session has a lease at each cell that it uses.  Its state is the worst of those
 * that have its locks or ephemeral nodes, and it expires with any of them.  A lease that guards
 * nothing is replaced without notice.  So a write may succeed after the session has lost a lock,
 * unless it has `if_lock`. */
enum lockd_state {
    LOCKD_OPENING = 1,
    LOCKD_SAFE,
    LOCKD_LEASE_LOW,
    LOCKD_JEOPARDY, /* Calls wait.  Do nothing that relies on the session: it may have ended. */
    LOCKD_EXPIRED,  /* Final: all its locks are lost. */
    LOCKD_CLOSED,   /* Final: closed by this program. */
};

/* To find the locks concerned, use lockd_lock_next(). */
typedef void lockd_state_changed(void *context, struct lockd_session *session,
                                 enum lockd_state state);

struct lockd_session_options {
    size_t size;
    uint32_t lease_ms;            /* 1,000 to 60,000; default 12,000. */
    uint32_t grace_ms;            /* How long jeopardy may last before the session counts as
                                   * expired; default 45,000. */
    lockd_state_changed *changed; /* NULL: poll lockd_session_state(). */
    void *context;
    /* Cache what this session reads: content, metadata, and the absence of nodes.  Reads that
     * name the session in lockd_read_options are then answered from memory while the cell's
     * cache lease lasts, which is some seconds.  They never return stale data: a write to a
     * cached name waits until this session has dropped it, or until the cache lease is over.
     * Costs about one KeepAlive a second. */
    bool cache;
};

LOCKD_API enum lockd_rc lockd_session_open(struct lockd_client *client,
                                           const struct lockd_session_options *options,
                                           int timeout_ms, struct lockd_session **ret_session);
/* Sets `*ret_session` at once, in state OPENING.  The session is yours until
 * lockd_session_free(), even if opening fails.  On another thread than the client's, `changed`
 * may be called before this function returns. */
LOCKD_API enum lockd_rc lockd_session_open_async(struct lockd_client *client,
                                                 const struct lockd_session_options *options,
                                                 int timeout_ms, lockd_done *done,
                                                 void *context,
                                                 struct lockd_session **ret_session);

/* Releases all locks of the session and ends it at the cell.  Calls that were not sent yet end
 * with LOCKD_E_CLOSED.  LOCKD_OK: the session has ended and holds nothing.  (If the reply was
 * lost, the session may have expired instead.)  Whatever the outcome, the library stops
 * renewing the session.  Free it afterwards. */
LOCKD_API enum lockd_rc lockd_session_close(struct lockd_session *session, int timeout_ms);
LOCKD_API enum lockd_rc lockd_session_close_async(struct lockd_session *session, int timeout_ms,
                                                  lockd_done *done, void *context);
/* Frees the session and its locks.  A session that was not closed ends at the cell when
 * its lease expires. */
LOCKD_API void lockd_session_free(struct lockd_session *session);

LOCKD_API enum lockd_state lockd_session_state(const struct lockd_session *session);
LOCKD_API const char *lockd_state_text(enum lockd_state state);
/* For how many milliseconds the session is certain to live, given `drift_ppm`;
 * 0: not certain. */
LOCKD_API uint64_t lockd_session_valid_for_ms(const struct lockd_session *session);
/* 16 hexadecimal digits, or "" while the session is being opened.  The text lasts as long as
 * the session.  In a group each cell has an id of its own for the session, and this is the one
 * of a cell that has its locks. */
LOCKD_API const char *lockd_session_id(const struct lockd_session *session);

/* ------------------------------------------------------------------- locks */

struct lockd_lock_options {
    size_t size;
    enum lockd_mode mode; /* Default exclusive. */
    bool create;          /* Create the file if it is missing. */
    /* The lock-delay: if this session expires while it holds the lock, the cell grants the lock
     * to no other for this long.  At most 60,000; default 0. */
    uint32_t delay_ms;
    /* How many sessions may hold the lock at once, up to 10,000.  All that ask for it must name
     * the same number, or get LOCKD_E_CONFLICT.  `mode` must be 0 then, and counts as shared.
     * Each holder has a token of its own.  0: the lock has no places. */
    uint64_t places;
};

/* Waits up to `timeout_ms` for the lock.  0 is a try: it fails with LOCKD_E_LOCKED if it would
 * have to wait.  LOCKD_E_TIMEOUT means that the cell has confirmed that it won't grant this
 * request any more.  While the lock is closed after a failed holder, LOCKD_E_LOCK_DELAY may
 * take the place of either.
 *
 * `timeout_ms` also limits how long the library looks for a master (LOCKD_E_UNAVAILABLE); a
 * try looks for one second.  If the cell does not confirm the end of the wait within three
 * more seconds, the call ends with LOCKD_E_UNKNOWN.  The library then goes on in the
 * background, as long as the session lives: it cancels the request, and releases the lock if
 * it was granted. */
LOCKD_API enum lockd_rc lockd_acquire(struct lockd_session *session, const char *name,
                                      const struct lockd_lock_options *options, int timeout_ms,
                                      struct lockd_lock **ret_lock);
/* With `ret_lock` the lock object exists at once, not held yet, and is yours until
 * lockd_lock_free(), whatever the outcome.  With NULL the answer contains it if the lock is
 * granted; `done` is then required. */
LOCKD_API enum lockd_rc lockd_acquire_async(struct lockd_session *session, const char *name,
                                            const struct lockd_lock_options *options,
                                            int timeout_ms, lockd_done *done, void *context,
                                            struct lockd_lock **ret_lock);
/* Ends an acquire that is under way with LOCKD_E_CANCELLED, unless the lock was granted first.
 * `done` receives the outcome. */
LOCKD_API enum lockd_rc lockd_acquire_cancel(struct lockd_lock *lock);

/* Releases the lock.  It counts as not held from this call on.  After a definite failure it is
 * held again, and the call may be repeated.  After LOCKD_E_UNKNOWN the library goes on
 * releasing it in the background.  Free the lock object afterwards. */
LOCKD_API enum lockd_rc lockd_release(struct lockd_lock *lock, int timeout_ms);
LOCKD_API enum lockd_rc lockd_release_async(struct lockd_lock *lock, int timeout_ms,
                                            lockd_done *done, void *context);
/* Frees the lock object in any state.  In the background it releases a lock that is held, and
 * cancels an acquire.  Takes NULL. */
LOCKD_API void lockd_lock_free(struct lockd_lock *lock);

LOCKD_API const char *lockd_lock_name(const struct lockd_lock *lock);
LOCKD_API bool lockd_lock_held(const struct lockd_lock *lock);
/* The fencing token, for resources to check; 0 while not held. */
LOCKD_API uint64_t lockd_lock_token(const struct lockd_lock *lock);
/* The same as "NAME:MODE:TOKEN"; "" while not held. */
LOCKD_API const char *lockd_lock_sequencer(const struct lockd_lock *lock);
/* For how many milliseconds the lock is certain to be held; 0: don't rely on it.  The exception
 * is a node that the session itself deletes: the lock ends with it. */
LOCKD_API uint64_t lockd_lock_valid_for_ms(const struct lockd_lock *lock);
/* Iterates over the locks that a session holds, in the order in which they were granted:
 * returns the one after `lock`, or the first for NULL.  For a session that has ended, these are
 * the locks that it held until then. */
LOCKD_API struct lockd_lock *lockd_lock_next(const struct lockd_session *session,
                                             const struct lockd_lock *lock);

/* Asks the cell whether the lock is held now, in the sequencer's mode and under its token.
 * Linearizable; needs no session.  The result is `*ret_valid`, or `valid` of the answer. */
LOCKD_API enum lockd_rc lockd_check(struct lockd_client *client, const char *sequencer,
                                    int timeout_ms, bool *ret_valid);
LOCKD_API enum lockd_rc lockd_check_async(struct lockd_client *client, const char *sequencer,
                                          int timeout_ms, lockd_done *done, void *context);

/* --------------------------------------------------------------- elections */

/* An election is a file.  Its leader is the session that holds the file's lock and has written
 * its content since the lock was granted.  So any tool that can read and watch files can follow
 * it.  The lock's token is the leader's term.
 *
 * lockd_campaign() waits until the lock is granted, then writes `value`.  The file is created
 * if it is missing, and the lock must be exclusive.  LOCKD_OK: the session leads, as long as
 * lockd_lock_held() and lockd_lock_valid_for_ms() of the lock confirm it.  After any other
 * outcome it doesn't lead, and the library releases the lock, if need be in the background.
 * With `ret_lock` the lock object exists at once, as with lockd_acquire_async().
 * lockd_acquire_cancel() ends a campaign. */
LOCKD_API enum lockd_rc lockd_campaign(struct lockd_session *session, const char *name,
                                       const void *value, size_t size,
                                       const struct lockd_lock_options *options, int timeout_ms,
                                       struct lockd_lock **ret_lock);
LOCKD_API enum lockd_rc lockd_campaign_async(struct lockd_session *session, const char *name,
                                             const void *value, size_t size,
                                             const struct lockd_lock_options *options,
                                             int timeout_ms, lockd_done *done, void *context,
                                             struct lockd_lock **ret_lock);
/* Writes a new value for the leader.  LOCKD_E_NOT_HELD: it doesn't lead any more. */
LOCKD_API enum lockd_rc lockd_proclaim(struct lockd_lock *lock, const void *value, size_t size,
                                       int timeout_ms);
LOCKD_API enum lockd_rc lockd_proclaim_async(struct lockd_lock *lock, const void *value,
                                             size_t size, int timeout_ms, lockd_done *done,
                                             void *context);
/* The same as lockd_release(). */
LOCKD_API enum lockd_rc lockd_resign(struct lockd_lock *lock, int timeout_ms);
LOCKD_API enum lockd_rc lockd_resign_async(struct lockd_lock *lock, int timeout_ms,
                                           lockd_done *done, void *context);

/* The leader of an election at a revision. */
struct lockd_leader {
    enum lockd_rc rc; /* LOCKD_OK, or why this name can't be observed: then this is
                       * the last report. */
    uint64_t revision;
    uint64_t token;    /* The leader's term; 0: there is no leader. */
    const void *value; /* Followed by a NUL. */
    size_t size;
};

/* Receives the present leader first, then every change in order, including "no leader".
 * Changes that come faster than callbacks run may be skipped, but never the newest.  `leader`
 * is borrowed until the callback returns. */
typedef void lockd_observed(void *context, struct lockd_observer *observer,
                            const struct lockd_leader *leader);

/* Observes an election.  The observer exists at once and is yours until lockd_observer_free().
 * It continues after a fail-over; while no master can be reached it reports nothing.  If
 * `observed` is NULL, use lockd_observer_next(). */
LOCKD_API enum lockd_rc lockd_observe(struct lockd_client *client, const char *name,
                                      lockd_observed *observed, void *context,
                                      struct lockd_observer **ret_observer);
/* Waits for the next report: LOCKD_OK, or LOCKD_E_TIMEOUT.  With a timeout of 0 it
 * works everywhere, also in callbacks and in clients driven by hand.  Free the
 * result with lockd_leader_free(). */
LOCKD_API enum lockd_rc lockd_observer_next(struct lockd_observer *observer, int timeout_ms,
                                            struct lockd_leader **ret_leader);
LOCKD_API void lockd_leader_free(struct lockd_leader *leader);
LOCKD_API void lockd_observer_free(struct lockd_observer *observer); /* Takes NULL. */

/* ------------------------------------------------------------------- files */

#define LOCKD_ANY UINT64_MAX /* For if_generation: no condition. */

/* NULL in place of the options means that all members are zero. */
struct lockd_read_options {
    size_t size;
    enum lockd_level level; /* Default linearizable. */
    uint32_t max_age_ms;    /* LOCKD_SEQUENTIAL, LOCKD_STALE: refuse a state that may be
                             * older.  0: any.  LOCKD_E_TOO_OLD if no replica has a newer one
                             * before the deadline. */
    /* A session of the same client, opened with `cache`.  Linearizable lockd_get() and
     * lockd_stat_node() are then answered from its cache, or else their answer is added to it.
     * An answer from the cache needs no message and does not block.  So it also works with
     * synchronous forms in callbacks and in clients driven by hand. */
    struct lockd_session *session;
};

/* Names begin with /ls/<cell>/ or /ls/local/.
 *
 * Writes take a session or NULL.  A write of a session is executed at most once, and the
 * library retries it across fail-overs.  A write without a session is not retried once it may
 * have been executed: if the connection breaks, it ends with LOCKD_E_UNKNOWN.  `if_generation`
 * is the generation that the node must have, or LOCKD_ANY; with lockd_put(), 0 means that the
 * file must not exist.
 *
 * Reads are retried until the deadline.  At every level but LOCKD_STALE, an answer never
 * has a lower revision than an earlier one.  A client that only reads at LOCKD_SEQUENTIAL
 * and LOCKD_STALE stays with the first replica that it reaches; once a call needs the
 * master, it reads there.
 *
 * In a group, revisions belong to a cell: compare only those of one top-level directory.  A
 * session's writes keep their order within such a directory, also while it moves.
 *
 * `ret_answer` may be NULL.  Otherwise it receives an answer, even after a failure, or NULL if
 * the call could not begin. */
LOCKD_API enum lockd_rc lockd_get(struct lockd_client *client, const char *name,
                                  const struct lockd_read_options *options, int timeout_ms,
                                  struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_get_async(struct lockd_client *client, const char *name,
                                        const struct lockd_read_options *options,
                                        int timeout_ms, lockd_done *done, void *context);
LOCKD_API enum lockd_rc lockd_stat_node(struct lockd_client *client, const char *name,
                                        const struct lockd_read_options *options,
                                        int timeout_ms, struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_stat_node_async(struct lockd_client *client, const char *name,
                                              const struct lockd_read_options *options,
                                              int timeout_ms, lockd_done *done, void *context);
/* Lists a directory in the byte order of names, from the first name after `after` (NULL:
 * from the start).  `limit` is the largest number of entries; 0: as many as the cell
 * returns at once, at most 1,000.  If answer->more is set, pass the last name as `after`
 * for the next page.  The root of a group has the names of all cells, so all must be up. */
LOCKD_API enum lockd_rc lockd_list(struct lockd_client *client, const char *name,
                                   const char *after, uint32_t limit,
                                   const struct lockd_read_options *options, int timeout_ms,
                                   struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_list_async(struct lockd_client *client, const char *name,
                                         const char *after, uint32_t limit,
                                         const struct lockd_read_options *options,
                                         int timeout_ms, lockd_done *done, void *context);
LOCKD_API enum lockd_rc lockd_put(struct lockd_client *client, struct lockd_session *session,
                                  const char *name, const void *content, size_t size,
                                  uint64_t if_generation, int timeout_ms,
                                  struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_put_async(struct lockd_client *client,
                                        struct lockd_session *session, const char *name,
                                        const void *content, size_t size,
                                        uint64_t if_generation, int timeout_ms,
                                        lockd_done *done, void *context);
LOCKD_API enum lockd_rc lockd_create(struct lockd_client *client, struct lockd_session *session,
                                     const char *name, enum lockd_kind kind, int timeout_ms,
                                     struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_create_async(struct lockd_client *client,
                                           struct lockd_session *session, const char *name,
                                           enum lockd_kind kind, int timeout_ms,
                                           lockd_done *done, void *context);
LOCKD_API enum lockd_rc lockd_delete(struct lockd_client *client, struct lockd_session *session,
                                     const char *name, uint64_t if_generation, int timeout_ms,
                                     struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_delete_async(struct lockd_client *client,
                                           struct lockd_session *session, const char *name,
                                           uint64_t if_generation, int timeout_ms,
                                           lockd_done *done, void *context);
/* Lists the claims on one lock, or on all locks if `name` is NULL, in pages.  `next` is 0 for
 * the first page, and then answer->next of the page before. */
LOCKD_API enum lockd_rc lockd_locks(struct lockd_client *client, const char *name,
                                    uint64_t next, int timeout_ms,
                                    struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_locks_async(struct lockd_client *client, const char *name,
                                          uint64_t next, int timeout_ms, lockd_done *done,
                                          void *context);

/* The ACLs of a node.  The right `read` or `change` allows reading their names, `change` allows
 * setting them.  Members of `acl` that are NULL stay as they are.  `if_generation` is
 * stat.acl_generation or LOCKD_ANY.  A name must be "" or that of an existing file below
 * /ls/<cell>/acl/ (else LOCKD_E_NO_ACL).  Those files are read and written like any other, with
 * one principal on each line; the line "list NAME" includes those of another ACL. */
LOCKD_API enum lockd_rc lockd_get_acl(struct lockd_client *client, const char *name,
                                      const struct lockd_read_options *options, int timeout_ms,
                                      struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_get_acl_async(struct lockd_client *client, const char *name,
                                            const struct lockd_read_options *options,
                                            int timeout_ms, lockd_done *done, void *context);
LOCKD_API enum lockd_rc lockd_set_acl(struct lockd_client *client,
                                      struct lockd_session *session, const char *name,
                                      const struct lockd_acl *acl, uint64_t if_generation,
                                      int timeout_ms, struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_set_acl_async(struct lockd_client *client,
                                            struct lockd_session *session, const char *name,
                                            const struct lockd_acl *acl, uint64_t if_generation,
                                            int timeout_ms, lockd_done *done, void *context);

/* ------------------------------------------------------------ transactions */

enum lockd_op_type { LOCKD_PUT = 1, LOCKD_CREATE, LOCKD_DELETE, LOCKD_SET_ACL, LOCKD_GET };

/* A write with all its options, or a read within a transaction.  Set `size` to sizeof.  Members
 * that the type doesn't use must be zero. */
struct lockd_op {
    size_t size;
    enum lockd_op_type type;
    const char *name;
    /* create: what to create.  put: LOCKD_DIRECTORY writes the content of a directory, which
     * can have some besides its children.  Default file. */
    enum lockd_kind kind;
    const void *content; /* put, create. */
    size_t content_size;
    bool generation_given; /* put, delete, set_acl: `if_generation` is a condition. */
    uint64_t if_generation;
    uint64_t if_instance; /* The same; 0: any. */
    /* The operation depends on a lock: either this one, which must be held, or the one that a
     * sequencer stands for.  If that holding is over, the operation ends with LOCKD_E_NOT_HELD
     * and changes nothing.  So what a former holder still sends does no harm.  The lock belongs
     * to a session of the same client, but not necessarily to the one that writes. */
    const struct lockd_lock *if_lock;
    const char *if_held;
    /* put, create of a file: delete it when it was not written for this long, from 1,000 on. 0:
     * as it is.  LOCKD_FOR_EVER: never. */
    int64_t ttl_ms;
    /* create: add a number to the name, which the cell gives only once.  Later nodes have
     * higher numbers.  `name` of the answer is the whole name. */
    bool sequential;
    const struct lockd_acl *acl; /* set_acl. */
};

/* Executes a single write: lockd_put(), lockd_create(), lockd_delete() or lockd_set_acl() with
 * more options. */
LOCKD_API enum lockd_rc lockd_write(struct lockd_client *client, struct lockd_session *session,
                                    const struct lockd_op *op, int timeout_ms,
                                    struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_write_async(struct lockd_client *client,
                                          struct lockd_session *session,
                                          const struct lockd_op *op, int timeout_ms,
                                          lockd_done *done, void *context);

enum lockd_test {
    LOCKD_IF_EXISTS = 1,
    LOCKD_IF_MISSING,
    LOCKD_IF_GENERATION, /* `number` is the generation of the content; 0: the node is missing.
                          */
    LOCKD_IF_INSTANCE,   /* `number` is the instance. */
    LOCKD_IF_CONTENT,
    LOCKD_IF_LOCKED, /* The lock is held, or closed after a holder failed. */
    LOCKD_IF_FREE,
    LOCKD_IF_HELD, /* `name` is a sequencer, and that holding is in force. */
    /* The same for `lock`.  If the client itself finds that it is no longer held, the
     * transaction isn't sent, and ends with LOCKD_E_NOT_HELD. */
    LOCKD_IF_LOCK,
};

/* Set `size` to sizeof.  Members that the test doesn't use must be zero. */
struct lockd_condition {
    size_t size;
    enum lockd_test test;
    const char *name;
    uint64_t number;
    const void *content;
    size_t content_size;
    const struct lockd_lock *lock;
};

/* From one operation on, and at most 128 conditions and operations in all, with about 700 KiB
 * of names and content.  In each list, all elements have the same `size`. */
struct lockd_txn {
    size_t size;
    const struct lockd_condition *conditions;
    size_t conditions_count;
    const struct lockd_op *then; /* Executed if all conditions hold. */
    size_t then_count;
    const struct lockd_op *otherwise; /* Executed if not. */
    size_t otherwise_count;
};

/* Executes a transaction: all operations of one list, one after the other, or none.  Its
 * changes have one revision.  LOCKD_OK also if the conditions did not hold: see `succeeded`. */
LOCKD_API enum lockd_rc lockd_commit(struct lockd_client *client, struct lockd_session *session,
                                     const struct lockd_txn *txn, int timeout_ms,
                                     struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_commit_async(struct lockd_client *client,
                                           struct lockd_session *session,
                                           const struct lockd_txn *txn, int timeout_ms,
                                           lockd_done *done, void *context);

/* ----------------------------------------------------------------- handles */

/* A handle pins one instance of a node.  If the node is deleted and created again, calls with
 * the handle fail with LOCKD_E_STALE.  A handle belongs to a session and ends with it.
 *
 * An ephemeral node exists as long as a session has it open, holds or awaits its lock, or
 * it has children. */
struct lockd_open_options {
    size_t size;
    enum lockd_kind create; /* What to create if the node is missing; 0: it must exist. */
    bool ephemeral;         /* Create it as an ephemeral node. */
    bool exclusive;         /* Fail with LOCKD_E_EXISTS if the node exists. */
    const void *content;    /* Content of a new file. */
    size_t content_size;
};

/* Opens a node.  Without `create`, opening a permanent node is only a read; every other open is
 * a command of the session.  With the asynchronous form the handle exists at once and is yours
 * until lockd_handle_free(), whatever the outcome. */
LOCKD_API enum lockd_rc lockd_open(struct lockd_session *session, const char *name,
                                   const struct lockd_open_options *options, int timeout_ms,
                                   struct lockd_handle **ret_handle);
LOCKD_API enum lockd_rc lockd_open_async(struct lockd_session *session, const char *name,
                                         const struct lockd_open_options *options,
                                         int timeout_ms, lockd_done *done, void *context,
                                         struct lockd_handle **ret_handle);
/* Closes the handle, so that it no longer keeps an ephemeral node alive.  Free it
 * afterwards. */
LOCKD_API enum lockd_rc lockd_close(struct lockd_handle *handle, int timeout_ms);
LOCKD_API enum lockd_rc lockd_close_async(struct lockd_handle *handle, int timeout_ms,
                                          lockd_done *done, void *context);
/* Frees a handle in any state.  If it is open, it is closed in the background.  Takes NULL. */
LOCKD_API void lockd_handle_free(struct lockd_handle *handle);

LOCKD_API const char *lockd_handle_name(const struct lockd_handle *handle);
/* 0: the handle is not open. */
LOCKD_API uint64_t lockd_handle_instance(const struct lockd_handle *handle);
/* Iterates over the open handles of a session: returns the one after `handle`, or the
 * first for NULL. */
LOCKD_API struct lockd_handle *lockd_handle_next(const struct lockd_session *session,
                                                 const struct lockd_handle *handle);

/* Like the functions of the same name without a handle, but for the instance that was
 * opened, and as calls of the handle's session.  `session` in the options must be that
 * session or NULL. */
LOCKD_API enum lockd_rc lockd_handle_get(struct lockd_handle *handle,
                                         const struct lockd_read_options *options,
                                         int timeout_ms, struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_handle_get_async(struct lockd_handle *handle,
                                               const struct lockd_read_options *options,
                                               int timeout_ms, lockd_done *done, void *context);
LOCKD_API enum lockd_rc lockd_handle_stat(struct lockd_handle *handle,
                                          const struct lockd_read_options *options,
                                          int timeout_ms, struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_handle_stat_async(struct lockd_handle *handle,
                                                const struct lockd_read_options *options,
                                                int timeout_ms, lockd_done *done,
                                                void *context);
LOCKD_API enum lockd_rc lockd_handle_put(struct lockd_handle *handle, const void *content,
                                         size_t size, uint64_t if_generation, int timeout_ms,
                                         struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_handle_put_async(struct lockd_handle *handle, const void *content,
                                               size_t size, uint64_t if_generation,
                                               int timeout_ms, lockd_done *done, void *context);
LOCKD_API enum lockd_rc lockd_handle_delete(struct lockd_handle *handle, int timeout_ms,
                                            struct lockd_answer **ret_answer);
LOCKD_API enum lockd_rc lockd_handle_delete_async(struct lockd_handle *handle, int timeout_ms,
                                                  lockd_done *done, void *context);
LOCKD_API enum lockd_rc lockd_handle_acquire(struct lockd_handle *handle,
                                             const struct lockd_lock_options *options,
                                             int timeout_ms, struct lockd_lock **ret_lock);
LOCKD_API enum lockd_rc lockd_handle_acquire_async(struct lockd_handle *handle,
                                                   const struct lockd_lock_options *options,
                                                   int timeout_ms, lockd_done *done,
                                                   void *context, struct lockd_lock **ret_lock);

/* ------------------------------------------------------------------ events */

enum lockd_scope {
    LOCKD_SCOPE_NODE = 1,     /* The node of this name, whichever instance it is. */
    LOCKD_SCOPE_CHILDREN = 2, /* Its direct children. */
    LOCKD_SCOPE_SUBTREE = 3,  /* The node and everything below it. */
};

/* The kinds of changes to report, as bits of lockd_watch_options.watched. */
enum lockd_watch_kinds {
    LOCKD_WATCH_CONTENT = 1, /* A file was created or written. */
    LOCKD_WATCH_CHILD = 2,   /* A node was created or deleted in a directory in scope. */
    LOCKD_WATCH_ACL = 4,
    LOCKD_WATCH_LOCK = 8, /* A lock was granted, released or lost. */
    LOCKD_WATCH_DELETE = 16,
    LOCKD_WATCH_CONFLICT = 32, /* A session began to wait for a lock. */
    LOCKD_WATCH_ALL = 63,
};

enum lockd_change {
    LOCKD_CREATED = 1,
    LOCKD_WRITTEN,
    LOCKD_DELETED,
    LOCKD_ACL_CHANGED,
    LOCKD_GRANTED,
    LOCKD_RELEASED,
    LOCKD_CONTENDED,
    LOCKD_GAP, /* Changes up to `revision` may be missing: read the nodes again.
                * Later changes follow. */
};

/* A change of a node.  One command has one revision, but can cause several events.  If the
 * program or the network is too slow, an event may stand for `count` changes of one node, from
 * `first_revision` to `revision`; it then describes the newest. */
struct lockd_event {
    enum lockd_change change;
    uint64_t revision, first_revision, count;
    const char *name; /* The whole name.  "" for LOCKD_GAP, which sets none of
                       * the following members. */
    enum lockd_kind kind;
    bool ephemeral;
    uint64_t instance;
    uint64_t modified_ms; /* Unix time. */
    uint64_t generation;  /* CREATED, WRITTEN of a file: of its content. */
    uint64_t size;        /* CREATED, WRITTEN of a file: bytes of content. */
    const char *session;  /* GRANTED, RELEASED, CONTENDED: the session's id; else "". */
    enum lockd_mode mode; /* GRANTED, RELEASED, CONTENDED. */
    uint64_t token;       /* GRANTED, RELEASED. */
    bool failed;          /* RELEASED: the session expired while it held the lock.  DELETED: the
                           * file had not been written for its time. */
    uint64_t delay_ms;    /* RELEASED, if `failed`: how long the lock stays closed. */
    /* Followed by a NUL.  NULL unless the watch requested it and the cell stored it, which it
     * does up to 4 KiB. */
    const void *content;
    size_t content_size;
    /* The previous content, under the same conditions.  Also NULL if the cell dropped it from
     * its history before it sent the event. */
    const void *old_content;
    size_t old_size;
    /* Who caused the change: the principal of the client or, for a change of a lock, of the
     * session.  "" if the cell didn't store it, because a replica had an older build. */
    const char *principal;
};

/* Receives every change exactly once, in the order of revisions, across connections and
 * masters.  If changes were lost, a LOCKD_GAP takes their place.  `event` is borrowed until
 * the callback returns. */
typedef void lockd_watched(void *context, struct lockd_watch *watch,
                           const struct lockd_event *event);

/* Reports that lockd_watch_next() has an event again, after it had none.  Call it until it
 * returns LOCKD_E_TIMEOUT.  That may happen at the first call, too. */
typedef void lockd_watch_ready(void *context, struct lockd_watch *watch);

struct lockd_watch_options {
    size_t size;
    enum lockd_scope scope; /* Default: the node. */
    unsigned watched;       /* Default: all. */
    bool from_given;        /* Report the changes above revision `from`. */
    uint64_t from;          /* Unused without `from_given`: then changes count from when the
                             * watch is set. */
    uint64_t instance;      /* Report only this instance of the node; 0: any. */
    bool content, old_content;
    lockd_watched *told; /* NULL: use lockd_watch_next(). */
    void *context;
    lockd_watch_ready *ready; /* Only without `told`. */
};

/* Watches a node; needs no session.  LOCKD_OK: the watch is set, and reports the changes above
 * `revision` of the answer.  With the asynchronous form the watch exists at once and is yours
 * until lockd_watch_free(), whatever the outcome. */
LOCKD_API enum lockd_rc lockd_watch(struct lockd_client *client, const char *name,
                                    const struct lockd_watch_options *options, int timeout_ms,
                                    struct lockd_watch **ret_watch);
LOCKD_API enum lockd_rc lockd_watch_async(struct lockd_client *client, const char *name,
                                          const struct lockd_watch_options *options,
                                          int timeout_ms, lockd_done *done, void *context,
                                          struct lockd_watch **ret_watch);
/* Waits for the next event of a watch without `told`: LOCKD_OK, or LOCKD_E_TIMEOUT.  With a
 * timeout of 0 it works everywhere, also in callbacks and in clients driven by hand.  Free the
 * result with lockd_event_free(). */
LOCKD_API enum lockd_rc lockd_watch_next(struct lockd_watch *watch, int timeout_ms,
                                         struct lockd_event **ret_event);
LOCKD_API void lockd_event_free(struct lockd_event *event);
/* Ends the watch and frees it.  Takes NULL. */
LOCKD_API void lockd_watch_free(struct lockd_watch *watch);

LOCKD_API const char *lockd_watch_name(const struct lockd_watch *watch);
/* The revision up to which events were delivered.  Events of this revision itself may be
 * incomplete, because one command can cause several and the connection can break between them;
 * the rest then follows later.  So a program that stores this revision to resume from it passes
 * one less as `from`, and skips the events that it has already handled. */
LOCKD_API uint64_t lockd_watch_revision(const struct lockd_watch *watch);
/* False while the watch is not set at a master.  Changes that happen meanwhile
 * are reported later. */
LOCKD_API bool lockd_watch_current(const struct lockd_watch *watch);
/* Iterates over the watches of a client: returns the one after `watch`, or the
 * first for NULL. */
LOCKD_API struct lockd_watch *lockd_watch_after(const struct lockd_client *client,
                                                const struct lockd_watch *watch);

#ifdef __cplusplus
}
#endif

#endif
