/* SPDX-License-Identifier: Apache-2.0
 *
 * driver.c -- lets the chaos test use liblockd; tests/process/harness/drivers.py has the protocol.
 *
 * It holds one lock at a time, and has contents in `text` instead of base64.
 */
#include <lockd.h>

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct lockd_client *client;
static struct lockd_session *session;
static struct lockd_lock *lock;
static uint32_t lease_ms;
static int timeout_ms;

static const char *text_of(const json_t *request, const char *member)
{
    return json_string_value(json_object_get(request, member));
}

static int number_of(const json_t *request, const char *member)
{
    return (int)json_integer_value(json_object_get(request, member));
}

static enum lockd_rc start(const json_t *request)
{
    const struct lockd_client_options options = {.size = sizeof options, .environment = true};
    lease_ms = (uint32_t)number_of(request, "lease_ms");
    timeout_ms = number_of(request, "timeout_ms");
    const enum lockd_rc rc = lockd_client_new(&options, &client);
    return rc == LOCKD_OK ? lockd_client_start(client) : rc;
}

static enum lockd_rc acquire(const json_t *request, json_t *result)
{
    const struct lockd_session_options lease = {.size = sizeof lease, .lease_ms = lease_ms};
    const struct lockd_lock_options options = {
        .size = sizeof options,
        .parents = true,
        .create = true,
        .places = (uint64_t)number_of(request, "places"),
        .mode = json_is_true(json_object_get(request, "shared")) ? LOCKD_SHARED : LOCKD_EXCLUSIVE};
    lockd_lock_free(lock);
    lock = NULL;
    if (session != NULL && lockd_session_state(session) == LOCKD_EXPIRED) {
        lockd_session_free(session);
        session = NULL;
    }
    enum lockd_rc rc =
        session != NULL ? LOCKD_OK : lockd_session_open(client, &lease, timeout_ms, &session);
    if (rc == LOCKD_OK) {
        rc = lockd_acquire(session, text_of(request, "name"), &options,
                           number_of(request, "wait_ms"), &lock);
    }
    if (rc == LOCKD_OK) {
        json_object_set_new(result, "token", json_integer((json_int_t)lockd_lock_token(lock)));
    }
    return rc == LOCKD_OK && lockd_lock_token(lock) == 0 ? LOCKD_E_EXPIRED : rc;
}

/* Writes under the lock. */
static enum lockd_rc put(const json_t *request)
{
    const char *content = text_of(request, "text");
    const struct lockd_op op = {.size = sizeof op,
                                .type = LOCKD_PUT,
                                .name = text_of(request, "name"),
                                .content = content,
                                .content_size = strlen(content),
                                .if_lock = lock};
    return lockd_write(client, session, &op, timeout_ms, /* ret_answer= */ NULL);
}

static enum lockd_rc get(const json_t *request, json_t *result)
{
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc =
        lockd_get(client, text_of(request, "name"), /* options= */ NULL, timeout_ms, &answer);
    if (rc == LOCKD_OK) {
        json_object_set_new(result, "text", json_stringn(answer->content, answer->content_size));
    }
    lockd_answer_free(answer);
    return rc;
}

static enum lockd_rc execute(const json_t *request, json_t *result)
{
    const char *op = text_of(request, "op");
    if (strcmp(op, "valid") == 0) {
        json_object_set_new(result, "valid", json_boolean(lockd_lock_valid_for_ms(lock) > 0));
        return LOCKD_OK;
    }
    return strcmp(op, "connect") == 0 ? start(request)
           : strcmp(op, "lock") == 0  ? acquire(request, result)
           : strcmp(op, "put") == 0   ? put(request)
           : strcmp(op, "get") == 0   ? get(request, result)
                                      : lockd_release(lock, timeout_ms);
}

int main(void)
{
    char line[4096];
    while (fgets(line, sizeof line, stdin) != NULL) {
        json_t *request = json_loads(line, 0, /* error= */ NULL), *result = json_object();
        const enum lockd_rc rc = execute(request, result);
        json_t *reply = json_pack("{s:O}", "id", json_object_get(request, "id"));
        if (rc == LOCKD_OK) {
            json_object_set(reply, "result", result);
        } else {
            const char *code = rc == LOCKD_E_UNKNOWN ? "unknown_outcome" : "failed";
            json_object_set_new(reply, "error", json_string(code));
        }
        json_dumpf(reply, stdout, JSON_COMPACT);
        puts("");
        fflush(stdout);
        json_decref(reply);
        json_decref(result);
        json_decref(request);
    }
    if (session != NULL) {
        (void)lockd_session_close(session, timeout_ms);
    }
    lockd_client_free(client);
    return EXIT_SUCCESS;
}
