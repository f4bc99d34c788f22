/* SPDX-License-Identifier: Apache-2.0
 *
 * handshake_thread.c -- see handshake_thread.h.
 */
#include "lockd/os/handshake_thread.h"

#include "lockd/os/large_pages.h"
#include "lockd/os/wakeup.h"
#include "paxos/base/list.h"

#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

struct handshake_step {
    struct list at;
    void *owner; /* NULL: it was abandoned.  Only the loop uses this. */
    struct tls_stream *stream;
    size_t received_size, content_size;
    char bytes[]; /* What was received, and behind it the content. */
};

struct handshake_thread {
    struct ev_loop *loop;
    handshake_done *done;
    struct wakeup wakeup; /* Steps have ended. */
    size_t count;
    pthread_t thread;
    bool has_thread;

    pthread_mutex_t lock; /* Protects all fields below. */
    pthread_cond_t changed;
    struct list begun, ended;
    bool stop;
};

/* -------------------------------------------------------------------- thread */

static void run_step(struct handshake_step *step)
{
    step->content_size = tls_stream_receive(step->stream, step->bytes, step->received_size,
                                            step->bytes + step->received_size);
}

static void *run(void *argument)
{
    struct handshake_thread *s = argument;
    pthread_setname_np(pthread_self(), "lockd-tls");
    pthread_mutex_lock(&s->lock);
    while (!s->stop) {
        struct handshake_step *step = LIST_FRONT(&s->begun, struct handshake_step, at);
        if (step == NULL) {
            pthread_cond_wait(&s->changed, &s->lock);
            pthread_mutex_unlock(&s->lock);
            large_pages_merge_free_blocks();
            pthread_mutex_lock(&s->lock);
            continue;
        }
        list_remove(&step->at);
        pthread_mutex_unlock(&s->lock);
        run_step(step);
        pthread_mutex_lock(&s->lock);
        list_push_back(&s->ended, &step->at);
        wakeup_signal(&s->wakeup);
    }
    pthread_mutex_unlock(&s->lock);
    return NULL;
}

static bool start_thread(struct handshake_thread *s)
{
    sigset_t all, before;
    sigfillset(&all); /* The loop's thread handles signals. */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    s->has_thread = pthread_create(&s->thread, NULL, run, s) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return s->has_thread;
}

/* ---------------------------------------------------------------------- loop */

static void free_step(struct handshake_thread *s, struct handshake_step *step)
{
    if (step->owner == NULL) {
        tls_stream_free(step->stream);
    }
    free(step);
    s->count--;
}

static void on_ended(void *context)
{
    struct handshake_thread *s = context;
    struct list ended;
    list_init(&ended);
    pthread_mutex_lock(&s->lock);
    list_splice(&ended, &s->ended);
    pthread_mutex_unlock(&s->lock);
    LIST_FOR_EACH(step, &ended, struct handshake_step, at) {
        if (step->owner != NULL) { /* This may abandon later steps. */
            s->done(step->owner, step->bytes + step->received_size, step->content_size);
        }
        free_step(s, step);
    }
}

struct handshake_thread *handshake_thread_new(struct ev_loop *loop, handshake_done *done)
{
    struct handshake_thread *s = calloc(1, sizeof *s);
    if (s == NULL) {
        return NULL;
    }
    s->loop = loop;
    s->done = done;
    list_init(&s->begun);
    list_init(&s->ended);
    s->wakeup.on_wake = on_ended;
    s->wakeup.context = s;
    if (!wakeup_open(&s->wakeup)) {
        free(s);
        return NULL;
    }
    pthread_mutex_init(&s->lock, NULL);
    pthread_cond_init(&s->changed, NULL);
    wakeup_start(&s->wakeup, loop);
    return s;
}

static void free_all(struct handshake_thread *s, const struct list *steps)
{
    LIST_FOR_EACH(step, steps, struct handshake_step, at) {
        assert(step->owner == NULL);
        free_step(s, step);
    }
}

void handshake_thread_free(struct handshake_thread *s)
{
    if (s == NULL) {
        return;
    }
    if (s->has_thread) {
        pthread_mutex_lock(&s->lock);
        s->stop = true;
        pthread_cond_signal(&s->changed);
        pthread_mutex_unlock(&s->lock);
        pthread_join(s->thread, NULL);
    }
    free_all(s, &s->begun);
    free_all(s, &s->ended);
    wakeup_stop(&s->wakeup, s->loop);
    wakeup_close(&s->wakeup);
    pthread_cond_destroy(&s->changed);
    pthread_mutex_destroy(&s->lock);
    free(s);
}

void handshake_thread_tidy(struct handshake_thread *s)
{
    if (s != NULL) {
        pthread_mutex_lock(&s->lock);
        pthread_cond_signal(&s->changed);
        pthread_mutex_unlock(&s->lock);
    }
}

struct handshake_step *handshake_begin(struct handshake_thread *s, struct tls_stream *stream,
                                       const void *received, size_t size, void *owner)
{
    assert(size <= HANDSHAKE_STEP_BYTES_MAX);
    struct handshake_step *step = malloc(sizeof *step + size + size + TLS_HELD_MAX);
    if (step == NULL) {
        return NULL;
    }
    *step = (struct handshake_step){.owner = owner, .stream = stream, .received_size = size};
    memcpy(step->bytes, received, size);
    s->count++;
    const bool waits = s->has_thread || start_thread(s);
    if (!waits) {
        run_step(step); /* Slower, but no client is turned away. */
    }
    pthread_mutex_lock(&s->lock);
    if (waits) {
        list_push_back(&s->begun, &step->at);
        pthread_cond_signal(&s->changed);
    } else {
        list_push_back(&s->ended, &step->at);
        wakeup_signal(&s->wakeup);
    }
    pthread_mutex_unlock(&s->lock);
    return step;
}

void handshake_abandon(struct handshake_step *step)
{
    step->owner = NULL;
}

size_t handshake_steps_pending(const struct handshake_thread *s)
{
    return s->count;
}
