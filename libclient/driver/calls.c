/* SPDX-License-Identifier: Apache-2.0
 *
 * calls.c -- the functions of lockd.h for sessions, locks and files.  They wrap those of the
 * engine, in a synchronous and an asynchronous form.
 */
#include "libclient/driver/client.h"

#include <stdalign.h>
#include <stdio.h>
#include <string.h>

/* A program built with an older header leaves the padding of its struct as it is. */
static_assert(offsetof(struct lockd_lock_options, places) % alignof(size_t) == 0,
              "a new member doesn't lie in the padding after the old ones");

/* Milliseconds from now until `until_ms`; 0: it has passed.  The client must be locked. */
static uint64_t left_ms(const struct lockd_client *client, uint64_t until_ms)
{
    const uint64_t now_ms = client->driver.looked_ms;
    return until_ms > now_ms ? until_ms - now_ms : 0;
}

/* ---------------------------------------------------------------- sessions */

enum lockd_rc lockd_session_open_async(struct lockd_client *client,
                                       const struct lockd_session_options *options,
                                       int timeout_ms, lockd_done *done, void *context,
                                       struct lockd_session **ret_session)
{
    struct lockd_session_options o;
    if (!client_copy_options(&o, sizeof o, options)) {
        return INVALID_OPTIONS_SIZE;
    }
    return CLIENT_ASYNC(client, engine_session_open(client->engine, driver_now_ms(), &o,
                                                    timeout_ms, done, context, ret_session));
}

enum lockd_rc lockd_session_open(struct lockd_client *client,
                                 const struct lockd_session_options *options, int timeout_ms,
                                 struct lockd_session **ret_session)
{
    struct lockd_session_options o;
    struct lockd_session *session = NULL;
    if (ret_session == NULL) {
        return INVALID_NULL(ret_session);
    }
    if (!client_copy_options(&o, sizeof o, options)) {
        return INVALID_OPTIONS_SIZE;
    }
    return CLIENT_SYNC_OBJECT(client,
                              engine_session_open(client->engine, driver_now_ms(), &o,
                                                  timeout_ms, blocking_done, &call, &session),
                              session, engine_session_free, ret_session);
}

enum lockd_rc lockd_session_close_async(struct lockd_session *session, int timeout_ms,
                                        lockd_done *done, void *context)
{
    return CLIENT_ASYNC(
        client_of_session(session),
        engine_session_close(session, driver_now_ms(), timeout_ms, done, context));
}

enum lockd_rc lockd_session_close(struct lockd_session *session, int timeout_ms)
{
    return CLIENT_SYNC(
        client_of_session(session),
        engine_session_close(session, driver_now_ms(), timeout_ms, blocking_done, &call), NULL);
}

void lockd_session_free(struct lockd_session *session)
{
    if (session != NULL) {
        struct lockd_client *client = client_of_session(session);
        if (client_lock(client)) {
            client_await_quiet(client);
            engine_session_free(session, driver_now_ms());
            client_apply_and_unlock(client);
        }
    }
}

enum lockd_state lockd_session_state(const struct lockd_session *session)
{
    return CLIENT_READ(client_of_session(session), engine_session_state(session),
                       LOCKD_EXPIRED);
}

uint64_t lockd_session_valid_for_ms(const struct lockd_session *session)
{
    return CLIENT_READ(client_of_session(session),
                       left_ms(locked, engine_session_valid_until_ms(session)), 0);
}

const char *lockd_session_id(const struct lockd_session *session)
{
    return CLIENT_READ(client_of_session(session), engine_session_id(session), "");
}

bool lockd_session_was_ended(const struct lockd_session *session)
{
    return CLIENT_READ(client_of_session(session), engine_session_was_ended(session), false);
}

/* ------------------------------------------------------------------- locks */

enum lockd_rc lockd_acquire_async(struct lockd_session *session, const char *name,
                                  const struct lockd_lock_options *options, int timeout_ms,
                                  lockd_done *done, void *context, struct lockd_lock **ret_lock)
{
    struct lockd_lock_options o;
    if (!client_copy_options(&o, sizeof o, options)) {
        return INVALID_OPTIONS_SIZE;
    }
    struct client_name full;
    name = client_full_name(client_of_session(session), name, &full);
    return CLIENT_ASYNC(client_of_session(session),
                        engine_acquire(session, driver_now_ms(), name, &o, timeout_ms, done,
                                       context, ret_lock));
}

enum lockd_rc lockd_acquire(struct lockd_session *session, const char *name,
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
    struct client_name full;
    name = client_full_name(client_of_session(session), name, &full);
    return CLIENT_SYNC_LOCK(client_of_session(session),
                            engine_acquire(session, driver_now_ms(), name, &o, timeout_ms,
                                           blocking_done, &call, /* ret_lock= */ NULL),
                            ret_lock);
}

enum lockd_rc lockd_acquire_cancel(struct lockd_lock *lock)
{
    return CLIENT_ASYNC(client_of_lock(lock), engine_acquire_cancel(lock, driver_now_ms()));
}

enum lockd_rc lockd_release_async(struct lockd_lock *lock, int timeout_ms, lockd_done *done,
                                  void *context)
{
    return CLIENT_ASYNC(client_of_lock(lock),
                        engine_release(lock, driver_now_ms(), timeout_ms, done, context));
}

enum lockd_rc lockd_release(struct lockd_lock *lock, int timeout_ms)
{
    return CLIENT_SYNC(client_of_lock(lock),
                       engine_release(lock, driver_now_ms(), timeout_ms, blocking_done, &call),
                       NULL);
}

void lockd_lock_free(struct lockd_lock *lock)
{
    if (lock != NULL) {
        struct lockd_client *client = client_of_lock(lock);
        if (client_lock(client)) {
            engine_lock_free(lock, driver_now_ms());
            client_apply_and_unlock(client);
        }
    }
}

const char *lockd_lock_name(const struct lockd_lock *lock)
{
    return engine_lock_name(lock); /* Constant, so the client needn't be locked. */
}

bool lockd_lock_held(const struct lockd_lock *lock)
{
    return CLIENT_READ(client_of_lock(lock), engine_lock_held(lock), false);
}

void lockd_lock_refusal(const struct lockd_lock *lock, char *text, size_t size)
{
    struct lockd_client *client = client_of_lock(lock);
    const bool is_locked = client_lock(client);
    snprintf(text, size, "%s", is_locked ? engine_lock_refusal(lock) : "");
    if (is_locked) {
        client_unlock(client);
    }
}

uint64_t lockd_lock_token(const struct lockd_lock *lock)
{
    return CLIENT_READ(client_of_lock(lock), engine_lock_token(lock), 0);
}

const char *lockd_lock_sequencer(const struct lockd_lock *lock)
{
    return CLIENT_READ(client_of_lock(lock), engine_lock_sequencer(lock), "");
}

uint64_t lockd_lock_valid_for_ms(const struct lockd_lock *lock)
{
    return CLIENT_READ(client_of_lock(lock), left_ms(locked, engine_lock_valid_until_ms(lock)),
                       0);
}

struct lockd_lock *lockd_lock_next(const struct lockd_session *session,
                                   const struct lockd_lock *lock)
{
    return CLIENT_READ(client_of_session(session), engine_lock_next(session, lock), NULL);
}

/* ------------------------------------------------------------------- files */

struct bytes client_text(const char *text)
{
    return (struct bytes){.chars = text, .size = text == NULL ? 0 : strlen(text)};
}

struct wire_request client_request(enum operation method, const char *name)
{
    return (struct wire_request){.method = method,
                                 .name = client_text(name),
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY};
}

void client_clear_answer(struct lockd_answer **ret_answer)
{
    if (ret_answer != NULL) {
        *ret_answer = NULL;
    }
}

static enum lockd_rc check_call(const struct lockd_client *client,
                                const struct lockd_session *session,
                                const struct wire_request *request)
{
    if (session != NULL && client_of_session(session) != client) {
        return invalid("session belongs to a different client");
    }
    const bool needs_name = request->method != OP_NODE_TXN && request->method != OP_LOCK_LIST &&
                            !operation_is(request->method, OP_IS_ADMIN);
    return needs_name && request->name.data == NULL ? INVALID_NULL(name) : LOCKD_OK;
}

enum lockd_rc client_execute(struct lockd_client *client, struct lockd_session *session,
                             const struct wire_request *request, int timeout_ms,
                             struct lockd_answer **ret_answer)
{
    struct client_named_request full;
    client_clear_answer(ret_answer);
    const enum lockd_rc rc = check_call(client, session, request);
    if (rc != LOCKD_OK) {
        return rc;
    }
    request = client_full_request(client, request, &full);
    return CLIENT_SYNC(client,
                       engine_call(client->engine, driver_now_ms(), session, request,
                                   timeout_ms, blocking_done, &call),
                       ret_answer);
}

enum lockd_rc client_execute_async(struct lockd_client *client, struct lockd_session *session,
                                   const struct wire_request *request, int timeout_ms,
                                   lockd_done *done, void *context)
{
    struct client_named_request full;
    const enum lockd_rc rc = check_call(client, session, request);
    if (rc != LOCKD_OK) {
        return rc;
    }
    request = client_full_request(client, request, &full);
    return CLIENT_ASYNC(client, engine_call(client->engine, client->driver.looked_ms, session,
                                            request, timeout_ms, done, context));
}

struct wire_request client_put_request(const char *name, const void *content, size_t size,
                                       uint64_t if_generation)
{
    struct wire_request r = client_request(OP_NODE_PUT, name);
    r.has_content = true;
    r.content = (struct bytes){.chars = content, .size = size};
    r.if_generation = if_generation;
    return r;
}

enum lockd_rc lockd_put_async(struct lockd_client *client, struct lockd_session *session,
                              const char *name, const void *content, size_t size,
                              uint64_t if_generation, int timeout_ms, lockd_done *done,
                              void *context)
{
    const struct wire_request r = client_put_request(name, content, size, if_generation);
    return client_execute_async(client, session, &r, timeout_ms, done, context);
}

enum lockd_rc lockd_put(struct lockd_client *client, struct lockd_session *session,
                        const char *name, const void *content, size_t size,
                        uint64_t if_generation, int timeout_ms,
                        struct lockd_answer **ret_answer)
{
    const struct wire_request r = client_put_request(name, content, size, if_generation);
    return client_execute(client, session, &r, timeout_ms, ret_answer);
}

static struct wire_request create_request(const char *name, enum lockd_kind kind)
{
    struct wire_request r = client_request(OP_NODE_CREATE, name);
    r.kind = kind == LOCKD_DIRECTORY ? LEASE_DIRECTORY : LEASE_FILE;
    return r;
}

enum lockd_rc lockd_create_async(struct lockd_client *client, struct lockd_session *session,
                                 const char *name, enum lockd_kind kind, int timeout_ms,
                                 lockd_done *done, void *context)
{
    const struct wire_request r = create_request(name, kind);
    return client_execute_async(client, session, &r, timeout_ms, done, context);
}

enum lockd_rc lockd_create(struct lockd_client *client, struct lockd_session *session,
                           const char *name, enum lockd_kind kind, int timeout_ms,
                           struct lockd_answer **ret_answer)
{
    const struct wire_request r = create_request(name, kind);
    return client_execute(client, session, &r, timeout_ms, ret_answer);
}

static struct wire_request delete_request(const char *name, uint64_t if_generation)
{
    struct wire_request r = client_request(OP_NODE_DELETE, name);
    r.if_generation = if_generation;
    return r;
}

enum lockd_rc lockd_delete_async(struct lockd_client *client, struct lockd_session *session,
                                 const char *name, uint64_t if_generation, int timeout_ms,
                                 lockd_done *done, void *context)
{
    const struct wire_request r = delete_request(name, if_generation);
    return client_execute_async(client, session, &r, timeout_ms, done, context);
}

enum lockd_rc lockd_delete(struct lockd_client *client, struct lockd_session *session,
                           const char *name, uint64_t if_generation, int timeout_ms,
                           struct lockd_answer **ret_answer)
{
    const struct wire_request r = delete_request(name, if_generation);
    return client_execute(client, session, &r, timeout_ms, ret_answer);
}

/* -------------------------------------------------------------------- access */

void client_acl_request(const struct lockd_acl *acl, struct wire_request *request)
{
    request->acl[0] = client_text(acl->read);
    request->acl[1] = client_text(acl->write);
    request->acl[2] = client_text(acl->change);
}

/* False: `acl` is NULL. */
static bool acl_request(const char *name, const struct lockd_acl *acl, uint64_t if_generation,
                        struct wire_request *ret_request)
{
    *ret_request = client_request(OP_NODE_SET_ACL, name);
    ret_request->if_generation = if_generation;
    if (acl == NULL) {
        return false;
    }
    client_acl_request(acl, ret_request);
    return true;
}

enum lockd_rc lockd_set_acl_async(struct lockd_client *client, struct lockd_session *session,
                                  const char *name, const struct lockd_acl *acl,
                                  uint64_t if_generation, int timeout_ms, lockd_done *done,
                                  void *context)
{
    struct wire_request r;
    return acl_request(name, acl, if_generation, &r)
               ? client_execute_async(client, session, &r, timeout_ms, done, context)
               : INVALID_NULL(acl);
}

enum lockd_rc lockd_set_acl(struct lockd_client *client, struct lockd_session *session,
                            const char *name, const struct lockd_acl *acl,
                            uint64_t if_generation, int timeout_ms,
                            struct lockd_answer **ret_answer)
{
    struct wire_request r;
    client_clear_answer(ret_answer);
    return acl_request(name, acl, if_generation, &r)
               ? client_execute(client, session, &r, timeout_ms, ret_answer)
               : INVALID_NULL(acl);
}

/* ------------------------------------------------------- lock.list and lock.check */

/* `next` is where the next page begins: an instance, or with a name the number of claims to
 * skip. */
static struct wire_request locks_request(const char *name, uint64_t next)
{
    struct wire_request r = client_request(OP_LOCK_LIST, name);
    if (name == NULL) {
        r.page_cursor = next;
    } else {
        r.skip = next < UINT32_MAX ? (uint32_t)next : UINT32_MAX;
    }
    return r;
}

enum lockd_rc lockd_locks_async(struct lockd_client *client, const char *name, uint64_t next,
                                int timeout_ms, lockd_done *done, void *context)
{
    const struct wire_request r = locks_request(name, next);
    return client_execute_async(client, NULL, &r, timeout_ms, done, context);
}

enum lockd_rc lockd_locks(struct lockd_client *client, const char *name, uint64_t next,
                          int timeout_ms, struct lockd_answer **ret_answer)
{
    const struct wire_request r = locks_request(name, next);
    return client_execute(client, NULL, &r, timeout_ms, ret_answer);
}

/* False: not a sequencer. */
static bool check_request(const char *sequencer, struct wire_request *ret_request)
{
    *ret_request = client_request(OP_LOCK_CHECK, NULL);
    return sequencer != NULL && wire_parse_sequencer(client_text(sequencer), &ret_request->name,
                                                     &ret_request->mode, &ret_request->token);
}

enum lockd_rc lockd_check_async(struct lockd_client *client, const char *sequencer,
                                int timeout_ms, lockd_done *done, void *context)
{
    struct wire_request r;
    return check_request(sequencer, &r)
               ? client_execute_async(client, NULL, &r, timeout_ms, done, context)
               : invalid("sequencer" CLIENT_NO_SEQUENCER);
}

enum lockd_rc lockd_check(struct lockd_client *client, const char *sequencer, int timeout_ms,
                          bool *ret_valid)
{
    struct wire_request r;
    struct lockd_answer *answer = NULL;
    if (ret_valid == NULL) {
        return INVALID_NULL(ret_valid);
    }
    if (!check_request(sequencer, &r)) {
        return invalid("sequencer" CLIENT_NO_SEQUENCER);
    }
    const enum lockd_rc rc = client_execute(client, NULL, &r, timeout_ms, &answer);
    if (rc == LOCKD_OK) {
        *ret_valid = answer->valid;
    }
    lockd_answer_free(answer);
    return rc;
}
