/* SPDX-License-Identifier: Apache-2.0
 *
 * client.h -- a client: an engine, its driver, and the rules for threads and forks.
 *
 * The mutex guards everything.  It is unlocked while a callback runs.  *The client's thread* is
 * the one that runs the callbacks: the library's own thread, or the one that calls
 * lockd_process().
 *
 * A forked child has a copy of the client, but only the thread that forked.  Another thread may
 * have held the mutex at the fork, with the engine half changed.  The epoll instance, the timer
 * and the connection still belong to the parent.  So every function checks for a fork before it
 * uses any of them, and again after each callback, which may have forked.  The exception is a
 * client that wasn't used before the fork: each process may use its copy.
 */
#ifndef LIBCLIENT_DRIVER_CLIENT_H
#define LIBCLIENT_DRIVER_CLIENT_H

#include "libclient/driver/driver.h"
#include "libclient/driver/fork_stamp.h"
#include "libclient/engine/engine.h"
#include "libclient/shared/invalid.h"

#include <pthread.h>

struct lockd_client {
    struct fork_stamp made_here;  /* Clear in a forked child. */
    bool used;                   /* client_lock() has succeeded before. */
    bool plain_names;            /* The option `environment`; constant. */
    pthread_mutex_t mutex;
    pthread_cond_t
        changed;           /* Signalled after each callback, and when `blocking_calls` falls. */
    pthread_cond_t turned; /* Signalled after each turn, for waits in events.c. */
    struct engine *engine;
    pthread_t thread; /* The library's own, or the last one that drove the client. */
    uint64_t acting_for; /* The caller whose callback is running; 0: none. */
    bool threaded;
    bool processing;         /* In lockd_process(), or in a turn of the library's thread. */
    bool calling;            /* A callback is running. */
    bool is_behind;          /* The last turn had no time for all callbacks. */
    bool freeing;            /* lockd_client_free() was called. */
    bool freed_inside;       /* It was called within a callback. */
    uint32_t blocking_calls; /* Synchronous calls under way. */
    struct driver driver;    /* Last, because it ends with a large buffer. */
};

static inline bool client_is_forked(const struct lockd_client *client)
{
    return !fork_stamp_is_set(&client->made_here) && client->used;
}

/* In a forked child: takes over the copy of an unused client.  False: it was used. */
bool client_adopt(struct lockd_client *client);

/* Identifies the calling thread, or the one for which a callback acts.  It is no address. */
uint64_t client_caller(const struct lockd_client *client);

/* Locks the client for a call of the engine, and reads the clock: what is valid at
 * client->driver.looked_ms was valid during the call.  The matching client_apply_and_unlock()
 * also applies what the engine requests.  False in a forked child: nothing is locked. */
__attribute__((warn_unused_result)) static inline bool client_lock(struct lockd_client *client)
{
    if (!fork_stamp_is_set(&client->made_here) && !client_adopt(client)) {
        return false;
    }
    pthread_mutex_lock(&client->mutex);
    client->used = true;
    engine_set_caller(client->engine, client_caller(client));
    driver_look(&client->driver, client->engine);
    return true;
}

/* Sends what the engine requests, on the caller's thread.  The client's thread is only needed
 * for callbacks. */
void client_apply(struct lockd_client *client);
void client_apply_and_unlock(struct lockd_client *client);

/* Whether the caller is the client's thread, within a callback or a turn. */
bool client_is_inside(const struct lockd_client *client);

/* Waits until no callback runs, except the caller's own.  The client must be locked. */
void client_await_quiet(struct lockd_client *client);

/* For accessors, which don't change what the engine requests. */
static inline void client_unlock(struct lockd_client *client)
{
    pthread_mutex_unlock(&client->mutex);
}

static inline struct lockd_client *client_of_session(const struct lockd_session *session)
{
    return engine_owner(engine_of_session(session));
}

static inline struct lockd_client *client_of_lock(const struct lockd_lock *lock)
{
    return engine_owner(engine_of_lock(lock));
}

/* Copies options, which begin with their size.  A program built with an older header passes
 * fewer members; the others become 0.  False: the size is invalid. */
bool client_copy_options(void *ret_options, size_t size, const void *given);

#define CLIENT_WRONG_SIZE "size must be set to sizeof the structure"
#define INVALID_OPTIONS_SIZE invalid("options->" CLIENT_WRONG_SIZE)
#define CLIENT_NO_SEQUENCER " must be NAME:MODE:TOKEN, as lockd_lock_sequencer() returns it"

/* Room for a full name (names.c): /ls/CELL/ and the longest path that a cell accepts. */
enum { CLIENT_PATH_MAX = 1024 };
struct client_name {
    char text[sizeof "/ls/" + ENGINE_CELL_MAX + CLIENT_PATH_MAX + 1];
};

struct client_named_request {
    struct wire_request request;
    struct client_name name;
};

/* Return the name, or the request, with a full name in place of a plain one if the client accepts
 * plain names.  The result may point into `full`.  A name that is NULL stays NULL.  With
 * `is_prefix`, a slash at the end of the name is kept. */
const char *client_full_name(const struct lockd_client *client, const char *name,
                             struct client_name *full);
struct bytes client_full_text(const struct lockd_client *client, struct bytes name,
                              bool is_prefix, struct client_name *full);
const struct wire_request *client_full_request(const struct lockd_client *client,
                                               const struct wire_request *request,
                                               struct client_named_request *full);

/* A synchronous call, on the caller's stack (blocking.c). */
struct blocking_call {
    struct lockd_client *client;
    pthread_cond_t answered;
    struct lockd_answer *answer;
};

/* LOCKD_OK: the client is locked. */
enum lockd_rc blocking_begin(struct blocking_call *call, struct lockd_client *client);

/* Unlock the client.  `rc` is the result of the engine's function.  If it is LOCKD_OK, they
 * wait for the answer first.  The second form returns the answer's lock. */
enum lockd_rc blocking_end(struct blocking_call *call, enum lockd_rc rc,
                           struct lockd_answer **ret_answer);
enum lockd_rc blocking_end_with_lock(struct blocking_call *call, enum lockd_rc rc,
                                     struct lockd_lock **ret_lock);

/* The same in two steps.  The client stays locked in between, so that the caller can store or
 * free an object.  If blocking_may_free() returns false, the client is being freed, and frees
 * the object itself. */
enum lockd_rc blocking_await(struct blocking_call *call, enum lockd_rc rc);
bool blocking_may_free(struct blocking_call *call);
void blocking_leave(struct blocking_call *call);

/* Marks the events of synchronous calls, and is never called.  deliver() passes the answer to
 * the blocking_call. */
void blocking_done(void *context, const struct lockd_answer *answer);

/* The patterns of the functions in lockd.h.  `client` is evaluated once.  `begin` calls a
 * function of the engine that begins a call.
 *
 *     CLIENT_READ           returns a value of the engine, or `if_forked` in a forked child
 *     CLIENT_ASYNC          only begins the call
 *     CLIENT_SYNC           also waits for its answer; `begin` passes `blocking_done, &call`
 *     CLIENT_SYNC_LOCK      returns the lock in the answer
 *     CLIENT_SYNC_OBJECT    returns `object`, which `begin` sets, or frees it after a failure
 */
#define CLIENT_READ(client, value, if_forked)                                                  \
    __extension__({                                                                            \
        struct lockd_client *const locked = (client);                                          \
        __typeof__(value) result = (if_forked);                                                \
        if (client_lock(locked)) {                                                             \
            result = (value);                                                                  \
            client_unlock(locked);                                                             \
        }                                                                                      \
        result;                                                                                \
    })
#define CLIENT_ASYNC(client, begin)                                                            \
    __extension__({                                                                            \
        struct lockd_client *const locked = (client);                                          \
        enum lockd_rc result = LOCKD_E_FORKED;                                                 \
        if (client_lock(locked)) {                                                             \
            result = (begin);                                                                  \
            client_apply_and_unlock(locked);                                                   \
        }                                                                                      \
        result;                                                                                \
    })
#define CLIENT_SYNC_UNTIL(end, client, begin, ret_value)                                       \
    __extension__({                                                                            \
        struct blocking_call call;                                                             \
        enum lockd_rc result = blocking_begin(&call, (client));                                \
        if (result == LOCKD_OK) {                                                              \
            result = end(&call, (begin), (ret_value));                                         \
        }                                                                                      \
        result;                                                                                \
    })
#define CLIENT_SYNC(client, begin, ret_answer)                                                 \
    CLIENT_SYNC_UNTIL(blocking_end, client, begin, ret_answer)
#define CLIENT_SYNC_LOCK(client, begin, ret_lock)                                              \
    CLIENT_SYNC_UNTIL(blocking_end_with_lock, client, begin, ret_lock)
#define CLIENT_SYNC_OBJECT(client, begin, object, free_object, ret_object)                     \
    __extension__({                                                                            \
        struct blocking_call call;                                                             \
        enum lockd_rc result = blocking_begin(&call, (client));                                \
        if (result == LOCKD_OK) {                                                              \
            result = blocking_await(&call, (begin));                                           \
            if (result == LOCKD_OK) {                                                          \
                *(ret_object) = (object);                                                      \
            } else if ((object) != NULL && blocking_may_free(&call)) {                         \
                free_object((object), driver_now_ms());                                        \
            }                                                                                  \
            blocking_leave(&call);                                                             \
        }                                                                                      \
        result;                                                                                \
    })

struct bytes client_text(const char *text); /* Takes NULL. */

/* A request with these members set, and no conditions. */
struct wire_request client_request(enum operation method, const char *name);
struct wire_request client_put_request(const char *name, const void *content, size_t size,
                                       uint64_t if_generation);

/* Copies the names of the ACLs into a request. */
void client_acl_request(const struct lockd_acl *acl, struct wire_request *request);

/* Sets `*ret_answer` to NULL, so that the caller may free it even if there is no answer. */
void client_clear_answer(struct lockd_answer **ret_answer);

/* Have the cell execute a request.  `session` may be NULL. */
enum lockd_rc client_execute(struct lockd_client *client, struct lockd_session *session,
                             const struct wire_request *request, int timeout_ms,
                             struct lockd_answer **ret_answer);
enum lockd_rc client_execute_async(struct lockd_client *client, struct lockd_session *session,
                                   const struct wire_request *request, int timeout_ms,
                                   lockd_done *done, void *context);

/* Copies the options of a read into its request.  `*ret_session` is the session whose cache may
 * answer the read or store its answer; NULL: none. */
enum lockd_rc client_read_options(struct lockd_client *client,
                                  const struct lockd_read_options *options,
                                  struct wire_request *request,
                                  struct lockd_session **ret_session);

/* Answers such a read from the session's cache.  `session` may be NULL.  False: the cache has
 * no valid answer. */
bool client_answer_from_cache(struct lockd_session *session, const struct wire_request *request,
                              enum lockd_rc *ret_rc, struct lockd_answer **ret_answer);

#endif
