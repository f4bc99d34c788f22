/* SPDX-License-Identifier: Apache-2.0
 *
 * thread.c -- the thread that serves a worker's connections.
 *
 *     poll --> callbacks
 *      ^           |
 *      '-- on_prepare: replies from the loop, send, read, requests to the loop
 *
 * It runs the worker's own event loop, and exists only while clients are busy.
 */
#include "lockd/clients/internal.h"

#include "lockd/os/clock.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

/* ------------------------------------------------------- callbacks of the part */

static void on_request(void *context, uint64_t now_ms, uint64_t client, uint64_t tag,
                       const struct wire_request *request)
{
    (void)now_ms;
    struct worker *w = context;
    put_message(w->requests, CLIENTS_REQUEST, client)->tag = tag;
    message_pack_request(w->requests, request);
    w->has_news = true;
}

static void on_packet(void *context, uint64_t now_ms, uint64_t client,
                      const struct conn_packet *packet)
{
    (void)now_ms;
    struct worker *w = context;
    put_message(w->requests, CLIENTS_PACKET, client);
    put_bytes(w->requests, bytes_of(packet, sizeof *packet));
    put_bytes(w->requests, packet->bytes);
    put_bytes(w->requests, bytes_of(packet->peer, packet->peer == NULL ? 0 : sizeof *packet->peer));
    w->has_news = true;
}

static void on_gone(void *context, uint64_t client)
{
    struct worker *w = context;
    put_message(w->requests, CLIENTS_GONE, client);
    w->has_news = true;
}

static void on_identified(void *context, uint64_t client, const struct certified *who)
{
    struct worker *w = context;
    put_message(w->requests, CLIENTS_IDENTIFIED, client);
    struct certified *copy = channel_add(w->requests, sizeof *copy);
    *copy = *who;
    w->has_news = true;
}

static void on_forwarded(void *context, uint64_t client, const struct conn_forwarded *who)
{
    struct worker *w = context;
    put_message(w->requests, CLIENTS_FORWARDED, client);
    struct conn_forwarded *copy = channel_add(w->requests, sizeof *copy);
    *copy = *who;
    w->has_news = true;
}

static void on_refused(void *context, uint64_t client, enum operation method,
                       enum wire_error error)
{
    struct worker *w = context;
    struct worker_message *message = put_message(w->requests, CLIENTS_REFUSED, client);
    message->refused.method = method;
    message->refused.error = error;
    w->has_news = true;
}

static void on_slow(void *context, uint64_t client, bool slow)
{
    struct worker *w = context;
    put_message(w->requests, CLIENTS_SLOW, client)->slow = slow;
    w->has_news = true;
}

static void on_crowded(void *context, uint64_t client, int excess)
{
    struct worker *w = context;
    put_message(w->requests, CLIENTS_CROWDED, client)->excess = excess;
    w->has_news = true;
}

static void on_buffers(void *context, const struct conn_buffers *use)
{
    struct worker *w = context;
    put_message(w->requests, CLIENTS_BUFFERS, /* client= */ 0);
    put_bytes(w->requests, bytes_of(use, sizeof *use));
    w->has_news = true;
}

static void on_overdrawn(void *context, uint64_t client)
{
    struct worker *w = context;
    put_message(w->requests, CLIENTS_OVERDRAWN, client);
    w->has_news = true;
}

/* ---------------------------------------------------------------------- turns */

/* Without a message for a while, the loop couldn't know up to when all input is read. */
static void on_tick(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    struct worker *w = timer->data;
    w->has_news = true;
}

static bool is_full(const struct worker *w)
{
    return channel_unread(w->requests) > CLIENTS_REQUESTS_BYTES;
}

static void read_requests(struct worker *w)
{
    atomic_store(&w->full, is_full(w));
    /* Asked again, because the loop may have taken them before it could see `full`. */
    conns_pause(w->conns, is_full(w));
    conns_read(w->conns);
    conns_resume(w->conns);
}

static void tell_turned(struct worker *w)
{
    put_message(w->requests, CLIENTS_TURNED, /* client= */ 0)->heard_ms = conns_heard_ms(w->conns);
    channel_send(w->requests);
    w->has_news = false;
}

static void on_prepare(struct ev_loop *loop, ev_prepare *prepare, int events)
{
    (void)events;
    struct worker *w = prepare->data;
    worker_take_replies(w);
    conns_flush(w->conns);
    read_requests(w);
    const uint64_t now_ms = clock_boottime_ms();
    if (w->has_news) {
        tell_turned(w);
    }
    conns_flush(w->conns); /* Reading has printed refusals. */
    /* A later step of forwarding waits for the tick. */
    if (conns_has_deferred(w->conns) || conns_wake_ms(w->conns) <= now_ms) {
        wakeup_signal(&w->wake); /* The next turn begins at once. */
        clients_gather(loop, 0);
    } else {
        clients_gather(loop, conns_crowd(w->conns, now_ms).ready);
    }
    conns_polling(w->conns, now_ms);
    if (atomic_load(&w->stop_requested)) {
        ev_break(loop, EVBREAK_ALL);
    }
}

static void *run(void *argument)
{
    struct worker *w = argument;
    const bool asks = w->all->handler.standing != NULL;
    char name[16];
    snprintf(name, sizeof name, "lockd-io-%u", w->index + 1);
    pthread_setname_np(pthread_self(), name);
    conns_adopt(w->conns,
                &(struct conns_handler){.request = on_request,
                                        .packet = on_packet,
                                        .forget = on_gone,
                                        .identified = on_identified,
                                        .forwarded = on_forwarded,
                                        .refused = on_refused,
                                        .slow = on_slow,
                                        .crowded = asks ? on_crowded : NULL,
                                        .buffers = on_buffers,
                                        .overdrawn = on_overdrawn,
                                        .context = w});
    ev_run(w->loop, /* flags= */ 0);
    channel_send(w->requests);
    atomic_store(&w->ended, true);
    wakeup_signal(&w->all->news);
    return NULL;
}

/* ----------------------------------------------------------- the loop's side */

static void stop_watchers(struct worker *w)
{
    ev_prepare_stop(w->loop, &w->prepare);
    wakeup_stop(&w->wake, w->loop);
    ev_timer_stop(w->loop, &w->tick);
}

bool worker_start_thread(struct worker *w)
{
    sigset_t all, before;
    ev_embed_stop(w->all->loop, &w->embed);
    ev_prepare_init(&w->prepare, on_prepare);
    ev_timer_init(&w->tick, on_tick, CLIENTS_TICK_MS / 1000.0, CLIENTS_TICK_MS / 1000.0);
    w->prepare.data = w->tick.data = w;
    ev_now_update(w->loop);
    ev_prepare_start(w->loop, &w->prepare);
    wakeup_start(&w->wake, w->loop);
    ev_timer_start(w->loop, &w->tick);
    atomic_store(&w->stop_requested, false);
    atomic_store(&w->ended, false);
    w->heard_ms = conns_heard_ms(w->conns);
    w->cpu_ns = 0;
    w->has_more = false;
    sigfillset(&all); /* The loop's thread handles signals. */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    w->threaded = pthread_create(&w->thread, NULL, run, w) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (!w->threaded) {
        stop_watchers(w);
        ev_embed_start(w->all->loop, &w->embed);
    }
    return w->threaded;
}

void worker_stop_thread(struct worker *w)
{
    atomic_store(&w->stop_requested, true);
    wakeup_signal(&w->wake);
}

void worker_join_thread(struct worker *w)
{
    pthread_join(w->thread, NULL);
    stop_watchers(w);
    const struct conns_handler handler = worker_inline_handler(w);
    conns_adopt(w->conns, &handler);
    channel_send(w->replies);
    worker_take_replies(w);
    w->threaded = false;
    conns_pause(w->conns, w->all->paused);
    ev_embed_start(w->all->loop, &w->embed);
}
