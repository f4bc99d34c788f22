/* SPDX-License-Identifier: Apache-2.0
 *
 * client.c -- the lifetime of a client, and the two ways to drive it.
 *
 * A turn is a driver_turn(), followed by the callbacks for its events.  The library's own
 * thread runs a turn whenever the epoll descriptor is readable.  Without that thread, the
 * program's event loop does so by calling lockd_process().
 */
#include "libclient/driver/client.h"

#include "libclient/driver/fork_gate.h"
#include "libclient/driver/options.h"
#include "libclient/driver/raw.h"
#include "paxos/base/prefetch.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

enum {
    CALLBACKS_MS = 20, /* Per turn, so that callbacks don't delay KeepAlives. */
};

/* ------------------------------------------------------------ creating and freeing */

bool client_copy_options(void *ret_options, size_t size, const void *given)
{
    size_t given_size = size;
    memset(ret_options, 0, size);
    if (given != NULL) {
        memcpy(&given_size, given, sizeof given_size);
        memcpy(ret_options, given, given_size < size ? given_size : size);
    }
    memcpy(ret_options, &size, sizeof size);
    return given_size >= sizeof given_size;
}

static void default_label(char *label, size_t size)
{
    char host[65] = "?";
    (void)gethostname(host, sizeof host - 1); /* A label may be cut or unknown. */
    snprintf(label, size, "%s@%s:%ld", program_invocation_short_name, host, (long)getpid());
}

static uint64_t random_seed(void)
{
    uint64_t seed = 0;
    if (getrandom(&seed, sizeof seed, GRND_NONBLOCK) != (ssize_t)sizeof seed) {
        seed = driver_now_ms() << 20 ^ (uint64_t)getpid(); /* Good enough for jitter. */
    }
    return seed;
}

static enum lockd_rc make_engine(struct lockd_client *client,
                                 const struct lockd_client_options *o, enum engine_use use,
                                 lockd_done *notified, void *context)
{
    char label[LEASE_LABEL_MAX + 1];
    default_label(label, sizeof label);
    const struct engine_config config = {
        .endpoints = o->endpoints,
        .label = o->label != NULL ? o->label : label,
        .drift_ppm = o->drift_ppm,
        .connect_ms = o->connect_ms,
        .only_given = o->only_given,
        .tls = o->ca != NULL,
        .seed = random_seed(),
        .log = o->log,
        .log_context = o->log_context,
        .owner = client,
        .use = use,
        .notified = notified,
        .notified_context = context,
        .blocking_done = blocking_done,
    };
    return engine_new(&config, &client->engine);
}

/* NULL stays NULL.  False: out of memory. */
static bool copy_text(const char *text, char **ret_copy)
{
    *ret_copy = text != NULL ? strdup(text) : NULL;
    return text == NULL || *ret_copy != NULL;
}

static enum lockd_rc make_driver(struct lockd_client *client, const struct lockd_client_options *o,
                                 struct connection_tls *tls)
{
    const bool copied =
        copy_text(o->tls_name, &tls->name) && copy_text(o->credential, &tls->credential);
    return copied ? driver_init(&client->driver, client->engine) : LOCKD_E_NO_MEMORY;
}

static void init_turned(struct lockd_client *client)
{
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&client->turned, &attributes);
    pthread_condattr_destroy(&attributes);
}

static void free_memory(struct lockd_client *client)
{
    engine_free(client->engine);
    driver_free_memory(&client->driver);
    free(client);
}

enum lockd_rc lockd_client_new(const struct lockd_client_options *options,
                               struct lockd_client **ret_client)
{
    return client_new_for(options, ENGINE_ORDINARY, /* notified= */ NULL, /* context= */ NULL,
                          ret_client);
}

enum lockd_rc client_new_for(const struct lockd_client_options *options, enum engine_use use,
                             lockd_done *notified, void *context,
                             struct lockd_client **ret_client)
{
    struct lockd_client_options o;
    struct connection_tls tls;
    enum lockd_rc rc =
        ret_client == NULL ? INVALID_NULL(ret_client) : client_options_load(options, &o, &tls);
    if (rc != LOCKD_OK) {
        return rc;
    }
    struct lockd_client *client = calloc(1, sizeof *client);
    if (client == NULL) {
        connection_tls_free(&tls);
        return LOCKD_E_NO_MEMORY;
    }
    client->plain_names = o.environment;
    rc = fork_stamp_init(&client->made_here) ? make_engine(client, &o, use, notified, context)
                                             : LOCKD_E_NO_MEMORY;
    if (rc == LOCKD_OK) {
        rc = make_driver(client, &o, &tls);
    }
    driver_use_tls(&client->driver, &tls); /* free_memory() frees it. */
    if (rc != LOCKD_OK) {
        const int error = errno;
        free_memory(client);
        errno = error;
        return rc;
    }
    pthread_mutex_init(&client->mutex, NULL);
    pthread_cond_init(&client->changed, NULL);
    init_turned(client);
    *ret_client = client;
    return LOCKD_OK;
}

static void destroy(struct lockd_client *client)
{
    driver_free(&client->driver);
    pthread_cond_destroy(&client->changed);
    pthread_cond_destroy(&client->turned);
    pthread_mutex_destroy(&client->mutex);
    free_memory(client);
}

void lockd_client_abandon(struct lockd_client *client)
{
    if (client == NULL) {
        return;
    }
    fork_stamp_clear(&client->made_here); /* In case the fork went undetected. */
    driver_abandon(&client->driver);
    if (client->calling && pthread_equal(pthread_self(), client->thread) != 0) {
        client->freeing = true; /* end_in_child() frees it when the callback returns. */
    } else if (pthread_mutex_trylock(&client->mutex) == 0) {
        free_memory(client);
    } /* Otherwise another thread was changing the engine at the fork, and it can't be freed. */
}

/* For a callback that has forked and returns in the child. */
static void end_in_child(struct lockd_client *client)
{
    client->calling = false;
    if (client->freeing) {
        lockd_client_abandon(client);
    }
}

/* ------------------------------------------------------- locking and unlocking */

bool client_adopt(struct lockd_client *client)
{
    /* Another thread may have locked the client at the fork, for its first use. */
    if (client->used || pthread_mutex_trylock(&client->mutex) != 0) {
        return false;
    }
    const bool renewed = driver_renew(&client->driver) == LOCKD_OK;
    if (renewed) {
        fork_stamp_set(&client->made_here);
    }
    pthread_mutex_unlock(&client->mutex);
    return renewed;
}

bool client_is_inside(const struct lockd_client *client)
{
    return client->threaded ? pthread_equal(pthread_self(), client->thread) != 0
                            : client->processing;
}

/* The next thread usually gets the pthread_t of one that has ended, whose lock may still be in
 * use.  The id of its clock is derived from the kernel's id, and takes no system call. */
uint64_t client_caller(const struct lockd_client *client)
{
    if (client->acting_for != 0 && client_is_inside(client)) {
        return client->acting_for;
    }
    clockid_t clock = 0;
    (void)pthread_getcpuclockid(pthread_self(), &clock);
    return UINT64_C(1) << 63 | (uint32_t)clock;
}

void client_apply(struct lockd_client *client)
{
    driver_apply(&client->driver, client->engine);
    if (engine_request(client->engine)->events) {
        driver_wake(&client->driver);
    }
}

void client_apply_and_unlock(struct lockd_client *client)
{
    const bool inside = client->processing && client_is_inside(client);
    if (client->threaded && !inside) {
        client_apply(client);
    } else if (!inside) {
        driver_wake(&client->driver);
    }
    pthread_mutex_unlock(&client->mutex);
}

void client_await_quiet(struct lockd_client *client)
{
    while (client->calling && client->threaded && !client_is_inside(client)) {
        pthread_cond_wait(&client->changed, &client->mutex);
    }
}

/* ------------------------------------------------------------ turns, callbacks */

static void discard(const struct engine_event *event)
{
    lockd_answer_free(event->answer);
    lockd_event_free(event->happened);
    lockd_leader_free(event->leader);
}

static void call_back(struct lockd_client *client, const struct engine_event *event)
{
    client->calling = true;
    client->acting_for = event->caller;
    pthread_mutex_unlock(&client->mutex);
    if (event->changed != NULL) {
        event->changed(event->context, event->session, event->state);
    }
    if (event->done != NULL) {
        event->done(event->context, event->answer);
    }
    if (event->told != NULL) {
        event->told(event->context, event->watch, event->happened);
    }
    if (event->ready != NULL) {
        event->ready(event->context, event->watch);
    }
    if (event->observed != NULL) {
        event->observed(event->context, event->observer, event->leader);
    }
    if (event->logged != NULL) {
        event->logged(event->context, event->severity, event->text);
    }
    discard(event);
    if (client_is_forked(client)) {
        return;
    }
    pthread_mutex_lock(&client->mutex);
    client->calling = false;
    client->acting_for = 0;
    pthread_cond_broadcast(&client->changed);
}

/* Calls the callbacks for all events, until `until_ms`.  The client must be locked.  False:
 * there are more events, or this is a child that a callback forked. */
static bool deliver(struct lockd_client *client, uint64_t until_ms)
{
    struct engine_event event;
    bool late = false;
    while (!late && engine_event(client->engine, &event)) {
        if (event.done == blocking_done) {
            struct blocking_call *call = event.context;
            call->answer = event.answer;
            pthread_cond_signal(&call->answered);
        } else if (event.done != NULL || event.changed != NULL || event.told != NULL ||
                   event.ready != NULL || event.observed != NULL || event.logged != NULL) {
            call_back(client, &event);
            if (client_is_forked(client)) {
                return false;
            }
            late = driver_now_ms() >= until_ms;
        } else {
            discard(&event);
        }
    }
    pthread_cond_broadcast(&client->turned);
    return !late;
}

/* Processes what is ready, then its callbacks, then what these request.  Lock the client and
 * call driver_look() first, as client_lock() does. */
static void turn(struct lockd_client *client)
{
    const uint64_t until_ms = client->driver.looked_ms + CALLBACKS_MS;
    bool all;
    client->processing = true;
    engine_prefetch(client->engine);
    driver_turn(&client->driver, client->engine);
    if (client->is_behind) {
        engine_put_states_first(client->engine);
    }
    do {
        all = deliver(client, until_ms);
        if (client_is_forked(client)) {
            return;
        }
        driver_apply(&client->driver, client->engine);
    } while (all && !client->freeing && engine_request(client->engine)->events);
    client->is_behind = !all;
    if (!all) {
        driver_wake(&client->driver); /* For the remaining events. */
    }
    client->processing = false;
}

/* Ends all calls, delivers their results, and waits for synchronous callers to return.  The
 * client must be locked. */
static void close_all(struct lockd_client *client)
{
    client->processing = true;
    engine_close(client->engine, driver_now_ms());
    (void)deliver(client, ENGINE_NEVER);
    while (!client_is_forked(client) && client->blocking_calls > 0) {
        pthread_cond_wait(&client->changed, &client->mutex);
    }
}

/* Returns when the client is freed, or in a child that a callback forked. */
static void run(struct lockd_client *client)
{
    struct pollfd ready = {.fd = client->driver.epoll, .events = POLLIN};
    pthread_mutex_lock(&client->mutex);
    while (!client->freeing) {
        pthread_mutex_unlock(&client->mutex);
        (void)poll(&ready, 1, -1);
        pthread_mutex_lock(&client->mutex);
        driver_look(&client->driver, client->engine);
        turn(client);
        if (client_is_forked(client)) {
            return;
        }
    }
    close_all(client);
}

/* If a callback has freed the client, no thread joins this one, so it cleans up itself. */
static void *run_and_clean(void *context)
{
    struct lockd_client *client = context;
    run(client);
    if (client_is_forked(client)) {
        end_in_child(client);
        return NULL; /* This is the child's only thread. */
    }
    const bool freed_inside = client->freed_inside;
    pthread_mutex_unlock(&client->mutex);
    if (freed_inside) {
        pthread_detach(pthread_self());
        destroy(client);
    }
    fork_gate_end_thread();
    return NULL;
}

enum lockd_rc lockd_client_start(struct lockd_client *client)
{
    sigset_t all, before;
    if (!client_lock(client)) {
        return LOCKD_E_FORKED;
    }
    if (client->threaded || client->processing) {
        const char *reason = client->threaded
                                 ? "client already has a thread; call lockd_client_start() once"
                                 : "client is within lockd_process(), so it can't get a thread";
        pthread_mutex_unlock(&client->mutex);
        return invalid(reason);
    }
    /* Signals are for the application's threads. */
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    const int error = pthread_create(&client->thread, NULL, run_and_clean, client);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    client->threaded = error == 0;
    pthread_mutex_unlock(&client->mutex);
    errno = error;
    return error == 0 ? LOCKD_OK : LOCKD_E_SYSTEM;
}

void lockd_client_free(struct lockd_client *client)
{
    if (client == NULL) {
        return;
    }
    if (!client_lock(client)) {
        lockd_client_abandon(client);
        return;
    }
    client->freeing = true;
    if (client_is_inside(client)) {
        client->freed_inside = true; /* The code that called the callback frees the client. */
        pthread_mutex_unlock(&client->mutex);
        return;
    }
    if (client->threaded) {
        driver_wake(&client->driver);
        pthread_mutex_unlock(&client->mutex);
        pthread_join(client->thread, NULL);
    } else {
        client->thread = pthread_self();
        close_all(client);
        if (client_is_forked(client)) {
            end_in_child(client);
            return;
        }
        pthread_mutex_unlock(&client->mutex);
    }
    destroy(client);
}

void lockd_client_trouble(const struct lockd_client *client, char *text, size_t size)
{
    struct lockd_client *locked = engine_owner(client->engine); /* The client, not const. */
    if (!client_lock(locked)) {
        snprintf(text, size, "%s", lockd_strerror(LOCKD_E_FORKED));
        return;
    }
    snprintf(text, size, "%s", engine_last_error(locked->engine));
    client_unlock(locked);
}

bool client_is_refused(struct lockd_client *client)
{
    return CLIENT_READ(client, engine_is_refused(client->engine), /* if_forked= */ false);
}

bool client_was_turned_away(struct lockd_client *client)
{
    return CLIENT_READ(client, engine_was_turned_away(client->engine), /* if_forked= */ false);
}

bool client_is_unroutable(struct lockd_client *client)
{
    return CLIENT_READ(client, client->driver.shared.unroutable, /* if_forked= */ false);
}

enum tls_fault client_tls_fault(struct lockd_client *client)
{
    return CLIENT_READ(client, client->driver.shared.fault, /* if_forked= */ TLS_FAULT_NONE);
}

void client_set_tls_advice(struct lockd_client *client,
                           const char *(*advice)(enum tls_fault fault))
{
    client->driver.shared.advice = advice;
}

enum lockd_rc client_send_raw(struct lockd_client *client, const struct wire_request *request,
                              int timeout_ms, lockd_done *done, void *context)
{
    return CLIENT_ASYNC(client, engine_send(client->engine, driver_now_ms(), request,
                                            timeout_ms, done, context));
}

/* ----------------------------------------------------------- without a thread */

int lockd_fd(const struct lockd_client *client)
{
    if (!fork_stamp_is_set(&client->made_here)) {
        (void)client_adopt((struct lockd_client *)client); /* Before a loop registers it. */
    }
    return client->driver.epoll;
}

short lockd_events(const struct lockd_client *client)
{
    return client_is_forked(client) ? 0 : POLLIN;
}

int lockd_timeout_ms(const struct lockd_client *client)
{
    if (client->threaded || client_is_forked(client)) {
        return -1;
    }
    const uint64_t wake_at_ms = driver_wake_at_ms(client->engine);
    const uint64_t now_ms = driver_now_ms();
    if (client->driver.woken || engine_request(client->engine)->events ||
        wake_at_ms <= now_ms) {
        return 0;
    }
    if (wake_at_ms == ENGINE_NEVER) {
        return -1;
    }
    const uint64_t left_ms = wake_at_ms - now_ms;
    return left_ms < INT32_MAX ? (int)left_ms : INT32_MAX;
}

void lockd_process(struct lockd_client *client)
{
    /* The small members of the client, its driver and its connection are adjacent. */
    prefetch(client, offsetof(struct lockd_client, driver.entry_channel.connection.address));
    if (!client_lock(client)) {
        return;
    }
    if (client->threaded || client->processing) {
        pthread_mutex_unlock(&client->mutex);
        return;
    }
    client->thread = pthread_self();
    turn(client);
    const bool freeing = client->freeing;
    if (freeing && !client_is_forked(client)) {
        close_all(client);
    }
    if (client_is_forked(client)) {
        end_in_child(client);
        return;
    }
    pthread_mutex_unlock(&client->mutex);
    if (freeing) {
        destroy(client);
    }
}
