/* SPDX-License-Identifier: Apache-2.0
 *
 * calls.c -- see calls.h.
 */
#include "tools/lockctl/commands/tree/calls.h"

enum {
    /* A replica works on 64 requests of a connection at a time.  Another 64 can be in
     * transit. */
    CALLS_MAX = 128,
    /* Bytes of content in flight.  More would not be faster, and on a slow line the last call
     * would reach its timeout. */
    CALLS_BYTES_MAX = 1024 * 1024,
};

void calls_begin(struct calls *calls, struct lockctl *ctl, struct node_batch *batch)
{
    *calls = (struct calls){.ctl = ctl, .batch = batch};
    list_init(&calls->window);
    pthread_mutex_init(&calls->mutex, NULL);
    pthread_cond_init(&calls->any_done, NULL);
}

void calls_end(struct calls *calls)
{
    pthread_mutex_lock(&calls->mutex);
    const bool unfinished = calls->running > 0;
    pthread_mutex_unlock(&calls->mutex);
    if (unfinished) {
        lockd_client_free(calls->ctl->client);
        calls->ctl->client = NULL;
    }
    pthread_cond_destroy(&calls->any_done);
    pthread_mutex_destroy(&calls->mutex);
}

void calls_add(struct calls *calls, struct tree_call *call, size_t bytes)
{
    call->bytes = bytes;
    list_push_back(&calls->window, &call->at);
    calls->window_count++;
    calls->window_bytes += bytes;
}

bool calls_are_full(const struct calls *calls)
{
    return calls->window_count >= CALLS_MAX || calls->window_bytes >= CALLS_BYTES_MAX;
}

struct tree_call *calls_next(struct calls *calls, enum calls_until until)
{
    struct tree_call *call = LIST_FRONT(&calls->window, struct tree_call, at);
    if (call == NULL || calls->batch->stopped ||
        (until == CALLS_UNTIL_ROOM && !calls_are_full(calls))) {
        return NULL;
    }
    call_wait(call);
    list_remove(&call->at);
    calls->window_count--;
    calls->window_bytes -= call->bytes;
    return call;
}

void call_init(struct tree_call *call, struct calls *calls)
{
    call->calls = calls;
    call->rc = LOCKD_OK;
    call->answer = NULL;
    atomic_init(&call->is_running, true);
    pthread_mutex_lock(&calls->mutex);
    calls->running++;
    pthread_mutex_unlock(&calls->mutex);
}

/* Ends a call, on either thread.  The main thread may free the call as soon as `is_running` is
 * false. */
static void finish(struct tree_call *call, enum lockd_rc rc, struct lockd_answer *answer)
{
    struct calls *calls = call->calls;
    pthread_mutex_lock(&calls->mutex);
    calls->running--;
    call->rc = rc;
    call->answer = answer;
    atomic_store_explicit(&call->is_running, false, memory_order_release);
    pthread_cond_signal(&calls->any_done);
    pthread_mutex_unlock(&calls->mutex);
}

void call_done(void *context, const struct lockd_answer *answer)
{
    finish(context, answer->rc, lockd_answer_keep(answer));
}

void call_begun(struct tree_call *call, enum lockd_rc rc)
{
    if (rc != LOCKD_OK) {
        finish(call, rc, /* answer= */ NULL);
    }
}

void call_wait(struct tree_call *call)
{
    if (!atomic_load_explicit(&call->is_running, memory_order_acquire)) {
        return;
    }
    pthread_mutex_lock(&call->calls->mutex);
    while (call->is_running) {
        pthread_cond_wait(&call->calls->any_done, &call->calls->mutex);
    }
    pthread_mutex_unlock(&call->calls->mutex);
}

void call_clear(struct tree_call *call)
{
    lockd_answer_free(call->answer);
    call->answer = NULL;
}
