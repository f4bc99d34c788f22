/* SPDX-License-Identifier: Apache-2.0
 *
 * blocking.c -- synchronous calls: a thread waits until the client's own thread has the answer.
 */
#include "libclient/driver/client.h"

#include <assert.h>

void blocking_done(void *context, const struct lockd_answer *answer)
{
    (void)context;
    (void)answer;
    assert(false); /* deliver() handles these events without a callback. */
}

enum lockd_rc blocking_begin(struct blocking_call *call, struct lockd_client *client)
{
    if (!client_lock(client)) {
        return LOCKD_E_FORKED;
    }
    if (!client->threaded || client_is_inside(client)) {
        const char *reason =
            client->threaded
                ? "a synchronous function can't wait within a callback; use its _async form, or a "
                  "timeout_ms of 0 for the next event"
                : "client has no thread, which a synchronous function needs; call "
                  "lockd_client_start() first, or use the _async form";
        pthread_mutex_unlock(&client->mutex);
        return invalid(reason);
    }
    *call = (struct blocking_call){.client = client};
    pthread_cond_init(&call->answered, NULL);
    client->blocking_calls++;
    return LOCKD_OK;
}

static struct lockd_answer *wait_for_answer(struct blocking_call *call)
{
    client_apply(call->client);
    while (call->answer == NULL) {
        pthread_cond_wait(&call->answered, &call->client->mutex);
    }
    if (call->answer->rc == LOCKD_E_INVALID) {
        (void)invalid(call->answer->detail);
    }
    return call->answer;
}

void blocking_leave(struct blocking_call *call)
{
    struct lockd_client *client = call->client;
    pthread_cond_destroy(&call->answered);
    client->blocking_calls--;
    if (client->freeing) {
        pthread_cond_broadcast(&client->changed);
    }
    client_apply_and_unlock(client);
}

enum lockd_rc blocking_end(struct blocking_call *call, enum lockd_rc rc,
                           struct lockd_answer **ret_answer)
{
    struct lockd_answer *answer = NULL;
    if (rc == LOCKD_OK) {
        answer = wait_for_answer(call);
        rc = answer->rc;
    }
    blocking_leave(call);
    if (ret_answer != NULL) {
        *ret_answer = answer;
    } else {
        lockd_answer_free(answer);
    }
    return rc;
}

enum lockd_rc blocking_end_with_lock(struct blocking_call *call, enum lockd_rc rc,
                                     struct lockd_lock **ret_lock)
{
    struct lockd_answer *answer = NULL;
    rc = blocking_end(call, rc, &answer);
    if (rc == LOCKD_OK) {
        *ret_lock = answer->lock;
    }
    lockd_answer_free(answer);
    return rc;
}

enum lockd_rc blocking_await(struct blocking_call *call, enum lockd_rc rc)
{
    if (rc == LOCKD_OK) {
        struct lockd_answer *answer = wait_for_answer(call);
        rc = answer->rc;
        lockd_answer_free(answer);
    }
    return rc;
}

bool blocking_may_free(struct blocking_call *call)
{
    if (!call->client->freeing) {
        client_await_quiet(call->client);
    }
    return !call->client->freeing;
}
