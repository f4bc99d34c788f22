/* SPDX-License-Identifier: Apache-2.0
 *
 * calls.c -- see calls.h.
 */
#include "tools/lockctl/commands/tree/calls.h"

void calls_begin(struct calls *calls, struct lockctl *ctl)
{
    *calls = (struct calls){.ctl = ctl};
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

void call_init(struct tree_call *call, struct calls *calls)
{
    call->calls = calls;
    call->rc = LOCKD_OK;
    call->answer = NULL;
    atomic_init(&call->done, false);
    pthread_mutex_lock(&calls->mutex);
    calls->running++;
    pthread_mutex_unlock(&calls->mutex);
}

/* Ends a call, on either thread.  The main thread may free the call as soon as `done` is
 * set. */
static void finish(struct tree_call *call, enum lockd_rc rc, struct lockd_answer *answer)
{
    struct calls *calls = call->calls;
    pthread_mutex_lock(&calls->mutex);
    calls->running--;
    call->rc = rc;
    call->answer = answer;
    atomic_store_explicit(&call->done, true, memory_order_release);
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
    if (atomic_load_explicit(&call->done, memory_order_acquire)) {
        return;
    }
    pthread_mutex_lock(&call->calls->mutex);
    while (!call->done) {
        pthread_cond_wait(&call->calls->any_done, &call->calls->mutex);
    }
    pthread_mutex_unlock(&call->calls->mutex);
}

void call_clear(struct tree_call *call)
{
    lockd_answer_free(call->answer);
    call->answer = NULL;
}
