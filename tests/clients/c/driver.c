/* SPDX-License-Identifier: Apache-2.0
 *
 * driver.c -- lets tests use liblockd; tests/process/harness/drivers.py has the protocol.
 *
 * It holds one lock at a time, and has contents in `text` instead of base64.
 */
#include <lockd.h>

#include <dirent.h>
#include <jansson.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static struct lockd_client *client;
static struct lockd_session *session;
static struct lockd_lock *lock;
static _Atomic int lock_request; /* The id of the request that has acquired `lock`. */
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

static void on_changed(void *context, struct lockd_session *changed, enum lockd_state state)
{
    (void)context;
    (void)changed;
    if ((state == LOCKD_JEOPARDY || state == LOCKD_EXPIRED) && lock_request != 0) {
        printf("{\"lost\":%d}\n", lock_request);
        fflush(stdout);
    }
}

/* Replaces a session that has expired. */
static enum lockd_rc need_session(void)
{
    const struct lockd_session_options options = {
        .size = sizeof options, .lease_ms = lease_ms, .changed = on_changed};
    if (session != NULL && lockd_session_state(session) == LOCKD_EXPIRED) {
        lockd_lock_free(lock);
        lockd_session_free(session);
        lock = NULL;
        session = NULL;
    }
    return session != NULL ? LOCKD_OK : lockd_session_open(client, &options, timeout_ms, &session);
}

static enum lockd_rc acquire(const json_t *request, json_t *result)
{
    const struct lockd_lock_options options = {
        .size = sizeof options,
        .parents = true,
        .create = true,
        .places = (uint64_t)number_of(request, "places"),
        .mode = json_is_true(json_object_get(request, "shared")) ? LOCKD_SHARED : LOCKD_EXCLUSIVE};
    lockd_lock_free(lock);
    lock = NULL;
    lock_request = 0;
    enum lockd_rc rc = need_session();
    if (rc == LOCKD_OK) {
        rc = lockd_acquire(session, text_of(request, "name"), &options,
                           number_of(request, "wait_ms"), &lock);
    }
    if (rc == LOCKD_OK) {
        json_object_set_new(result, "token", json_integer((json_int_t)lockd_lock_token(lock)));
        json_object_set_new(result, "sequencer", json_string(lockd_lock_sequencer(lock)));
        lock_request = number_of(request, "id");
    }
    return rc == LOCKD_OK && lockd_lock_token(lock) == 0 ? LOCKD_E_EXPIRED : rc;
}

/* A guard means the lock.  Without one, a write is repeated if its session has expired. */
static enum lockd_rc put(const json_t *request, json_t *result)
{
    const char *content = text_of(request, "text");
    const bool is_guarded = json_object_get(request, "guard") != NULL;
    const struct lockd_op op = {.size = sizeof op,
                                .type = LOCKD_PUT,
                                .name = text_of(request, "name"),
                                .content = content,
                                .content_size = strlen(content),
                                .parents = true,
                                .if_lock = is_guarded ? lock : NULL};
    struct lockd_answer *answer = NULL;
    enum lockd_rc rc = is_guarded ? LOCKD_OK : need_session();
    rc = rc == LOCKD_OK ? lockd_write(client, session, &op, timeout_ms, &answer) : rc;
    if (rc == LOCKD_E_EXPIRED && !is_guarded && need_session() == LOCKD_OK) {
        rc = lockd_write(client, session, &op, timeout_ms, /* ret_answer= */ NULL);
    }
    json_object_set_new(result, "detail", json_string(answer != NULL ? answer->detail : ""));
    lockd_answer_free(answer);
    return rc;
}

static int count_threads(void)
{
    int count = 0;
    DIR *tasks = opendir("/proc/self/task");
    for (const struct dirent *task; tasks != NULL && (task = readdir(tasks)) != NULL;) {
        count += task->d_name[0] != '.';
    }
    if (tasks != NULL) {
        closedir(tasks);
    }
    return count;
}

/* The habit "close".  The kernel may list a thread for a moment after its end. */
static enum lockd_rc close_client(json_t *result)
{
    const enum lockd_rc rc = need_session();
    lockd_client_free(client);
    client = NULL;
    session = NULL;
    for (int i = 0; i < 1000 && count_threads() > 1; i++) {
        usleep(10000);
    }
    json_object_set_new(result, "faults",
                        count_threads() == 1 ? json_array() : json_pack("[s]", "threads run"));
    return rc;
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
           : strcmp(op, "put") == 0   ? put(request, result)
           : strcmp(op, "habit") == 0 ? close_client(result)
           : strcmp(op, "get") == 0   ? get(request, result)
                                      : lockd_release(lock, timeout_ms);
}

static const char *code_of(enum lockd_rc rc)
{
    return rc == LOCKD_E_UNKNOWN                             ? "unknown_outcome"
           : rc == LOCKD_E_UNAVAILABLE                       ? "unavailable"
           : rc == LOCKD_E_TIMEOUT || rc == LOCKD_E_LOCKED   ? "locked"
           : rc == LOCKD_E_NOT_HELD || rc == LOCKD_E_EXPIRED ? "not_held"
           : rc == LOCKD_E_DENIED                            ? "denied"
                                                             : "failed";
}

/* Frees the request. */
static void *answer_request(void *request)
{
    json_t *result = json_object(), *id = json_object_get(request, "id");
    const enum lockd_rc rc = execute(request, result);
    json_t *reply = rc == LOCKD_OK ? json_pack("{s:O,s:O}", "id", id, "result", result)
                                   : json_pack("{s:O,s:s,s:O*}", "id", id, "error", code_of(rc),
                                               "message", json_object_get(result, "detail"));
    char *text = json_dumps(reply, JSON_COMPACT);
    puts(text);
    fflush(stdout);
    free(text);
    json_decref(reply);
    json_decref(result);
    json_decref(request);
    return NULL;
}

int main(void)
{
    char *line = NULL;
    for (size_t room = 0; getline(&line, &room, stdin) > 0;) {
        json_t *request = json_loads(line, 0, /* error= */ NULL);
        pthread_t thread;
        if (json_object_get(request, "parallel") == NULL) {
            answer_request(request);
        } else if (pthread_create(&thread, /* attributes= */ NULL, answer_request, request) == 0) {
            pthread_detach(thread);
        }
    }
    free(line);
    if (session != NULL) {
        (void)lockd_session_close(session, timeout_ms);
    }
    lockd_client_free(client);
    return EXIT_SUCCESS;
}
