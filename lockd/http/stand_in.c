/* SPDX-License-Identifier: Apache-2.0
 *
 * stand_in.c -- see stand_in.h.
 */
#include "lockd/http/stand_in.h"

#include "lockd/os/clock.h"
#include "lockd/os/wakeup.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

enum { TICK_MS = 500 };

struct stand_in {
    struct ev_loop *watched;
    ev_timer tick;
    uint32_t ticks_left;
    _Atomic uint64_t turned_ms; /* When `watched` last ran; 0: no stall is expected. */

    pthread_t thread;
    struct ev_loop *own;
    struct wakeup stop;
    struct http *http;
};

static void on_tick(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)events;
    struct stand_in *s = timer->data;
    s->ticks_left--;
    atomic_store(&s->turned_ms, s->ticks_left > 0 ? clock_boottime_ms() : 0);
    if (s->ticks_left == 0) {
        ev_timer_stop(loop, timer);
    }
}

void stand_in_expect_stall(struct stand_in *s)
{
    s->ticks_left = STAND_IN_EXPECTS_MS / TICK_MS;
    atomic_store(&s->turned_ms, clock_boottime_ms());
    ev_timer_again(s->watched, &s->tick);
}

static bool stands_by(const void *context)
{
    const struct stand_in *s = context;
    const uint64_t turned_ms = atomic_load(&s->turned_ms);
    const uint64_t stalled_ms = clock_boottime_ms() - turned_ms;
    return turned_ms == 0 || stalled_ms < STAND_IN_AFTER_MS || stalled_ms >= STAND_IN_UNTIL_MS;
}

static void on_stop(void *loop)
{
    ev_break(loop, EVBREAK_ALL);
}

static void *run(void *loop)
{
    pthread_setname_np(pthread_self(), "lockd-stand-in");
    ev_run(loop, /* flags= */ 0);
    return NULL;
}

static void free_parts(struct stand_in *s)
{
    http_close(s->http);
    if (s->own != NULL) {
        ev_loop_destroy(s->own);
    }
    free(s);
}

struct stand_in *stand_in_new(struct ev_loop *loop, struct http *http,
                              http_answer_request *answer)
{
    struct stand_in *s = calloc(1, sizeof *s);
    if (s == NULL) {
        return NULL;
    }
    const struct http_handler handler = {.answer = answer, .stands_by = stands_by, .context = s};
    s->watched = loop;
    ev_timer_init(&s->tick, on_tick, 0.0, TICK_MS / 1000.0);
    s->tick.data = s;
    s->own = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    s->http = s->own == NULL ? NULL : http_share(s->own, http, &handler);
    s->stop.on_wake = on_stop;
    s->stop.context = s->own;
    if (s->http != NULL && wakeup_open(&s->stop)) {
        wakeup_start(&s->stop, s->own);
        http_start(s->http);
        if (pthread_create(&s->thread, NULL, run, s->own) == 0) {
            return s;
        }
        wakeup_close(&s->stop);
    }
    free_parts(s);
    return NULL;
}

void stand_in_free(struct stand_in *s)
{
    if (s == NULL) {
        return;
    }
    wakeup_signal(&s->stop);
    pthread_join(s->thread, NULL);
    wakeup_close(&s->stop);
    ev_timer_stop(s->watched, &s->tick);
    free_parts(s);
}
