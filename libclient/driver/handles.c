/* SPDX-License-Identifier: Apache-2.0
 *
 * handles.c -- the functions of lockd.h for handles and elections.  They wrap those of the
 * engine, in a synchronous and an asynchronous form.
 */
#include "libclient/driver/client.h"

static struct lockd_client *client_of_handle(const struct lockd_handle *handle)
{
    return engine_owner(engine_of_handle(handle));
}

/* ------------------------------------------------------------- open and close */

enum lockd_rc lockd_open_async(struct lockd_session *session, const char *name,
                               const struct lockd_open_options *options, int timeout_ms,
                               lockd_done *done, void *context,
                               struct lockd_handle **ret_handle)
{
    struct lockd_open_options o;
    if (!client_copy_options(&o, sizeof o, options)) {
        return INVALID_OPTIONS_SIZE;
    }
    struct client_name full;
    name = client_full_name(client_of_session(session), name, &full);
    return CLIENT_ASYNC(
        client_of_session(session),
        engine_open(session, driver_now_ms(), name, &o, timeout_ms, done, context, ret_handle));
}

enum lockd_rc lockd_open(struct lockd_session *session, const char *name,
                         const struct lockd_open_options *options, int timeout_ms,
                         struct lockd_handle **ret_handle)
{
    struct lockd_open_options o;
    struct lockd_handle *handle = NULL;
    if (ret_handle == NULL) {
        return INVALID_NULL(ret_handle);
    }
    if (!client_copy_options(&o, sizeof o, options)) {
        return INVALID_OPTIONS_SIZE;
    }
    struct client_name full;
    name = client_full_name(client_of_session(session), name, &full);
    return CLIENT_SYNC_OBJECT(client_of_session(session),
                              engine_open(session, driver_now_ms(), name, &o, timeout_ms,
                                          blocking_done, &call, &handle),
                              handle, engine_handle_free, ret_handle);
}

enum lockd_rc lockd_close_async(struct lockd_handle *handle, int timeout_ms, lockd_done *done,
                                void *context)
{
    return CLIENT_ASYNC(
        client_of_handle(handle),
        engine_close_handle(handle, driver_now_ms(), timeout_ms, done, context));
}

enum lockd_rc lockd_close(struct lockd_handle *handle, int timeout_ms)
{
    return CLIENT_SYNC(
        client_of_handle(handle),
        engine_close_handle(handle, driver_now_ms(), timeout_ms, blocking_done, &call), NULL);
}

void lockd_handle_free(struct lockd_handle *handle)
{
    if (handle != NULL) {
        struct lockd_client *client = client_of_handle(handle);
        if (client_lock(client)) {
            engine_handle_free(handle, driver_now_ms());
            client_apply_and_unlock(client);
        }
    }
}

const char *lockd_handle_name(const struct lockd_handle *handle)
{
    return engine_handle_name(handle); /* Constant, so the client needn't be locked. */
}

uint64_t lockd_handle_instance(const struct lockd_handle *handle)
{
    return CLIENT_READ(client_of_handle(handle), engine_handle_instance(handle), 0);
}

struct lockd_handle *lockd_handle_next(const struct lockd_session *session,
                                       const struct lockd_handle *handle)
{
    return CLIENT_READ(client_of_session(session), engine_handle_next(session, handle), NULL);
}

/* ---------------------------------------------------------------------- use */

static enum lockd_rc execute_async(struct lockd_handle *handle,
                                   const struct wire_request *request, int timeout_ms,
                                   lockd_done *done, void *context)
{
    return CLIENT_ASYNC(
        client_of_handle(handle),
        engine_handle_call(handle, driver_now_ms(), request, timeout_ms, done, context));
}

static enum lockd_rc execute(struct lockd_handle *handle, const struct wire_request *request,
                             int timeout_ms, struct lockd_answer **ret_answer)
{
    client_clear_answer(ret_answer);
    return CLIENT_SYNC(
        client_of_handle(handle),
        engine_handle_call(handle, driver_now_ms(), request, timeout_ms, blocking_done, &call),
        ret_answer);
}

/* Like client_read_options().  If a cache is used, it must be that of the handle's session. */
static enum lockd_rc read_options(struct lockd_handle *handle,
                                  const struct lockd_read_options *options,
                                  struct wire_request *request,
                                  struct lockd_session **ret_session)
{
    const enum lockd_rc rc =
        client_read_options(client_of_handle(handle), options, request, ret_session);
    const bool foreign =
        rc == LOCKD_OK && *ret_session != NULL && *ret_session != engine_handle_session(handle);
    return foreign ? invalid("options->session must be the handle's session, or NULL") : rc;
}

static enum lockd_rc read_async(struct lockd_handle *handle, enum operation method,
                                const struct lockd_read_options *options, int timeout_ms,
                                lockd_done *done, void *context)
{
    struct wire_request r = client_request(method, /* name= */ NULL);
    struct lockd_session *session = NULL;
    const enum lockd_rc rc = read_options(handle, options, &r, &session);
    return rc != LOCKD_OK ? rc : execute_async(handle, &r, timeout_ms, done, context);
}

static enum lockd_rc read_sync(struct lockd_handle *handle, enum operation method,
                               const struct lockd_read_options *options, int timeout_ms,
                               struct lockd_answer **ret_answer)
{
    struct wire_request r = client_request(method, lockd_handle_name(handle));
    struct lockd_session *session = NULL;
    client_clear_answer(ret_answer);
    enum lockd_rc rc = read_options(handle, options, &r, &session);
    if (rc != LOCKD_OK) {
        return rc;
    }
    r.if_instance = session != NULL ? lockd_handle_instance(handle) : LEASE_ANY;
    if (client_answer_from_cache(session, &r, &rc, ret_answer)) {
        return rc;
    }
    return execute(handle, &r, timeout_ms, ret_answer);
}

enum lockd_rc lockd_handle_get_async(struct lockd_handle *handle,
                                     const struct lockd_read_options *options, int timeout_ms,
                                     lockd_done *done, void *context)
{
    return read_async(handle, OP_NODE_GET, options, timeout_ms, done, context);
}

enum lockd_rc lockd_handle_get(struct lockd_handle *handle,
                               const struct lockd_read_options *options, int timeout_ms,
                               struct lockd_answer **ret_answer)
{
    return read_sync(handle, OP_NODE_GET, options, timeout_ms, ret_answer);
}

enum lockd_rc lockd_handle_stat_async(struct lockd_handle *handle,
                                      const struct lockd_read_options *options, int timeout_ms,
                                      lockd_done *done, void *context)
{
    return read_async(handle, OP_NODE_STAT, options, timeout_ms, done, context);
}

enum lockd_rc lockd_handle_stat(struct lockd_handle *handle,
                                const struct lockd_read_options *options, int timeout_ms,
                                struct lockd_answer **ret_answer)
{
    return read_sync(handle, OP_NODE_STAT, options, timeout_ms, ret_answer);
}

enum lockd_rc lockd_handle_put_async(struct lockd_handle *handle, const void *content,
                                     size_t size, uint64_t if_generation, int timeout_ms,
                                     lockd_done *done, void *context)
{
    const struct wire_request r =
        client_put_request(/* name= */ NULL, content, size, if_generation);
    return execute_async(handle, &r, timeout_ms, done, context);
}

enum lockd_rc lockd_handle_put(struct lockd_handle *handle, const void *content, size_t size,
                               uint64_t if_generation, int timeout_ms,
                               struct lockd_answer **ret_answer)
{
    const struct wire_request r =
        client_put_request(/* name= */ NULL, content, size, if_generation);
    return execute(handle, &r, timeout_ms, ret_answer);
}

enum lockd_rc lockd_handle_delete_async(struct lockd_handle *handle, int timeout_ms,
                                        lockd_done *done, void *context)
{
    const struct wire_request r = client_request(OP_NODE_DELETE, /* name= */ NULL);
    return execute_async(handle, &r, timeout_ms, done, context);
}

enum lockd_rc lockd_handle_delete(struct lockd_handle *handle, int timeout_ms,
                                  struct lockd_answer **ret_answer)
{
    const struct wire_request r = client_request(OP_NODE_DELETE, /* name= */ NULL);
    return execute(handle, &r, timeout_ms, ret_answer);
}

enum lockd_rc lockd_handle_acquire_async(struct lockd_handle *handle,
                                         const struct lockd_lock_options *options,
                                         int timeout_ms, lockd_done *done, void *context,
                                         struct lockd_lock **ret_lock)
{
    struct lockd_lock_options o;
    if (!client_copy_options(&o, sizeof o, options)) {
        return INVALID_OPTIONS_SIZE;
    }
    return CLIENT_ASYNC(client_of_handle(handle),
                        engine_handle_acquire(handle, driver_now_ms(), &o, timeout_ms, done,
                                              context, ret_lock));
}

enum lockd_rc lockd_handle_acquire(struct lockd_handle *handle,
                                   const struct lockd_lock_options *options, int timeout_ms,
                                   struct lockd_lock **ret_lock)
{
    struct lockd_lock_options o;
    if (ret_lock == NULL) {
        return INVALID_NULL(ret_lock);
    }
    if (!client_copy_options(&o, sizeof o, options)) {
        return INVALID_OPTIONS_SIZE;
    }
    return CLIENT_SYNC_LOCK(client_of_handle(handle),
                            engine_handle_acquire(handle, driver_now_ms(), &o, timeout_ms,
                                                  blocking_done, &call, /* ret_lock= */ NULL),
                            ret_lock);
}

/* --------------------------------------------------------------- elections */

enum lockd_rc lockd_campaign_async(struct lockd_session *session, const char *name,
                                   const void *value, size_t size,
                                   const struct lockd_lock_options *options, int timeout_ms,
                                   lockd_done *done, void *context,
                                   struct lockd_lock **ret_lock)
{
    struct lockd_lock_options o;
    if (!client_copy_options(&o, sizeof o, options)) {
        return INVALID_OPTIONS_SIZE;
    }
    struct client_name full;
    name = client_full_name(client_of_session(session), name, &full);
    return CLIENT_ASYNC(client_of_session(session),
                        engine_campaign(session, driver_now_ms(), name, value, size, &o,
                                        timeout_ms, done, context, ret_lock));
}

enum lockd_rc lockd_campaign(struct lockd_session *session, const char *name, const void *value,
                             size_t size, const struct lockd_lock_options *options,
                             int timeout_ms, struct lockd_lock **ret_lock)
{
    struct lockd_lock_options o;
    if (ret_lock == NULL) {
        return INVALID_NULL(ret_lock);
    }
    if (!client_copy_options(&o, sizeof o, options)) {
        return INVALID_OPTIONS_SIZE;
    }
    struct client_name full;
    name = client_full_name(client_of_session(session), name, &full);
    return CLIENT_SYNC_LOCK(client_of_session(session),
                            engine_campaign(session, driver_now_ms(), name, value, size, &o,
                                            timeout_ms, blocking_done, &call,
                                            /* ret_lock= */ NULL),
                            ret_lock);
}

enum lockd_rc lockd_proclaim_async(struct lockd_lock *lock, const void *value, size_t size,
                                   int timeout_ms, lockd_done *done, void *context)
{
    return CLIENT_ASYNC(client_of_lock(lock), engine_proclaim(lock, driver_now_ms(), value,
                                                              size, timeout_ms, done, context));
}

enum lockd_rc lockd_proclaim(struct lockd_lock *lock, const void *value, size_t size,
                             int timeout_ms)
{
    return CLIENT_SYNC(
        client_of_lock(lock),
        engine_proclaim(lock, driver_now_ms(), value, size, timeout_ms, blocking_done, &call),
        NULL);
}

enum lockd_rc lockd_resign_async(struct lockd_lock *lock, int timeout_ms, lockd_done *done,
                                 void *context)
{
    return lockd_release_async(lock, timeout_ms, done, context);
}

enum lockd_rc lockd_resign(struct lockd_lock *lock, int timeout_ms)
{
    return lockd_release(lock, timeout_ms);
}
