/* SPDX-License-Identifier: Apache-2.0
 *
 * events.c -- the functions of lockd.h for watches and observers.  They wrap those of the
 * engine.
 */
#include "libclient/driver/client.h"

static struct lockd_client *client_of_watch(const struct lockd_watch *watch)
{
    return engine_owner(engine_of_watch(watch));
}

static struct lockd_client *client_of_observer(const struct lockd_observer *observer)
{
    return engine_owner(engine_of_observer(observer));
}

/* ------------------------------------------------------------------- waiting */

static struct timespec time_after(int timeout_ms)
{
    struct timespec at;
    clock_gettime(CLOCK_MONOTONIC, &at);
    at.tv_sec += timeout_ms / 1000;
    at.tv_nsec += timeout_ms % 1000 * 1000000L;
    if (at.tv_nsec >= 1000000000L) {
        at.tv_sec++;
        at.tv_nsec -= 1000000000L;
    }
    return at;
}

/* Waits until `ready` returns true, `timeout_ms` have passed, or the client is freed.  Unless
 * the timeout is 0, this needs the library's thread, and a caller on another one. */
static enum lockd_rc wait_until(struct lockd_client *client, int timeout_ms,
                                bool (*ready)(void *context), void *context)
{
    const struct timespec deadline = time_after(timeout_ms > 0 ? timeout_ms : 0);
    int error = 0;
    struct blocking_call call;
    if (timeout_ms == 0) { /* Works without a thread that drives the client. */
        if (!client_lock(client)) {
            return LOCKD_E_FORKED;
        }
        const bool is_ready = ready(context);
        client_apply_and_unlock(client);
        return is_ready ? LOCKD_OK : LOCKD_E_TIMEOUT;
    }
    enum lockd_rc rc = blocking_begin(&call, client);
    if (rc != LOCKD_OK) {
        return rc;
    }
    while (!ready(context) && error == 0 && !client->freeing) {
        error = timeout_ms < 0
                    ? pthread_cond_wait(&client->turned, &client->mutex)
                    : pthread_cond_timedwait(&client->turned, &client->mutex, &deadline);
    }
    rc = ready(context) ? LOCKD_OK : client->freeing ? LOCKD_E_CLOSED : LOCKD_E_TIMEOUT;
    blocking_leave(&call);
    return rc;
}

/* ------------------------------------------------------------------- watches */

enum lockd_rc lockd_watch_async(struct lockd_client *client, const char *name,
                                const struct lockd_watch_options *options, int timeout_ms,
                                lockd_done *done, void *context, struct lockd_watch **ret_watch)
{
    struct lockd_watch_options o;
    if (!client_copy_options(&o, sizeof o, options)) {
        return INVALID_OPTIONS_SIZE;
    }
    struct client_name full;
    name = client_full_name(client, name, &full);
    return CLIENT_ASYNC(client, engine_watch(client->engine, driver_now_ms(), name, &o,
                                             timeout_ms, done, context, ret_watch));
}

enum lockd_rc lockd_watch(struct lockd_client *client, const char *name,
                          const struct lockd_watch_options *options, int timeout_ms,
                          struct lockd_watch **ret_watch)
{
    struct lockd_watch_options o;
    struct lockd_watch *watch = NULL;
    if (ret_watch == NULL) {
        return INVALID_NULL(ret_watch);
    }
    if (!client_copy_options(&o, sizeof o, options)) {
        return INVALID_OPTIONS_SIZE;
    }
    struct client_name full;
    name = client_full_name(client, name, &full);
    return CLIENT_SYNC_OBJECT(client,
                              engine_watch(client->engine, driver_now_ms(), name, &o,
                                           timeout_ms, blocking_done, &call, &watch),
                              watch, engine_watch_free, ret_watch);
}

struct awaited_event {
    struct lockd_watch *watch;
    struct lockd_event *event;
};

static bool take_event(void *context)
{
    struct awaited_event *a = context;
    if (a->event == NULL) {
        a->event = engine_watch_next(a->watch, driver_now_ms());
    }
    return a->event != NULL;
}

enum lockd_rc lockd_watch_next(struct lockd_watch *watch, int timeout_ms,
                               struct lockd_event **ret_event)
{
    struct awaited_event a = {.watch = watch};
    if (ret_event == NULL) {
        return INVALID_NULL(ret_event);
    }
    const enum lockd_rc rc = wait_until(client_of_watch(watch), timeout_ms, take_event, &a);
    if (rc == LOCKD_OK) {
        *ret_event = a.event;
    }
    return rc;
}

void lockd_watch_free(struct lockd_watch *watch)
{
    if (watch != NULL) {
        struct lockd_client *client = client_of_watch(watch);
        if (client_lock(client)) {
            client_await_quiet(client);
            engine_watch_free(watch, driver_now_ms());
            client_apply_and_unlock(client);
        }
    }
}

const char *lockd_watch_name(const struct lockd_watch *watch)
{
    return engine_watch_name(watch); /* Constant, so the client needn't be locked. */
}

uint64_t lockd_watch_revision(const struct lockd_watch *watch)
{
    return CLIENT_READ(client_of_watch(watch), engine_watch_revision(watch), 0);
}

bool lockd_watch_current(const struct lockd_watch *watch)
{
    return CLIENT_READ(client_of_watch(watch), engine_watch_current(watch), false);
}

struct lockd_watch *lockd_watch_after(const struct lockd_client *client,
                                      const struct lockd_watch *watch)
{
    return CLIENT_READ(engine_owner(client->engine), engine_watch_after(client->engine, watch),
                       NULL);
}

/* ----------------------------------------------------------------- observers */

enum lockd_rc lockd_observe(struct lockd_client *client, const char *name,
                            lockd_observed *observed, void *context,
                            struct lockd_observer **ret_observer)
{
    struct client_name full;
    name = client_full_name(client, name, &full);
    return CLIENT_ASYNC(client, engine_observe(client->engine, driver_now_ms(), name, observed,
                                               context, ret_observer));
}

struct awaited_leader {
    struct lockd_observer *observer;
    struct lockd_leader *leader;
};

static bool take_leader(void *context)
{
    struct awaited_leader *a = context;
    if (a->leader == NULL) {
        a->leader = engine_observer_next(a->observer, driver_now_ms());
    }
    return a->leader != NULL;
}

enum lockd_rc lockd_observer_next(struct lockd_observer *observer, int timeout_ms,
                                  struct lockd_leader **ret_leader)
{
    struct awaited_leader a = {.observer = observer};
    if (ret_leader == NULL) {
        return INVALID_NULL(ret_leader);
    }
    const enum lockd_rc rc =
        wait_until(client_of_observer(observer), timeout_ms, take_leader, &a);
    if (rc == LOCKD_OK) {
        *ret_leader = a.leader;
    }
    return rc;
}

void lockd_observer_free(struct lockd_observer *observer)
{
    if (observer != NULL) {
        struct lockd_client *client = client_of_observer(observer);
        if (client_lock(client)) {
            client_await_quiet(client);
            engine_observer_free(observer, driver_now_ms());
            client_apply_and_unlock(client);
        }
    }
}
