/* SPDX-License-Identifier: Apache-2.0
 *
 * thread.c -- the thread that serves a part of the connections.
 *
 *     poll --> callbacks
 *      ^           |
 *      '-- on_prepare: replies from the loop, send, read, requests to the loop
 *
 * It runs the part's own event loop, and exists only while clients are busy.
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
    struct part *p = context;
    put_message(p->requests, CLIENTS_REQUEST, client, tag);
    parcel_put_request(p->requests, request);
    p->tells = true;
}

static void on_gone(void *context, uint64_t client)
{
    struct part *p = context;
    put_message(p->requests, CLIENTS_GONE, client, 0);
    p->tells = true;
}

static void on_identified(void *context, uint64_t client, const struct certified *who)
{
    struct part *p = context;
    put_message(p->requests, CLIENTS_IDENTIFIED, client, 0);
    struct certified *copy = channel_add(p->requests, sizeof *copy);
    *copy = *who;
    p->tells = true;
}

static void on_refused(void *context, uint64_t client, enum operation method,
                       enum wire_error error)
{
    struct part *p = context;
    put_message(p->requests, CLIENTS_REFUSED, client, (uint64_t)method << 32 | error);
    p->tells = true;
}

static void on_slow(void *context, uint64_t client, bool slow)
{
    struct part *p = context;
    put_message(p->requests, CLIENTS_SLOW, client, slow);
    p->tells = true;
}

/* ---------------------------------------------------------------------- turns */

/* Without a message for a while, the loop couldn't know up to when all input is read. */
static void on_tick(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    struct part *p = timer->data;
    p->tells = true;
}

static bool is_full(const struct part *p)
{
    return channel_unread(p->requests) > CLIENTS_REQUESTS_BYTES;
}

static void read_requests(struct part *p)
{
    atomic_store(&p->full, is_full(p));
    /* Asked again, because the loop may have taken them before it could see `full`. */
    conns_pause(p->conns, is_full(p));
    conns_read(p->conns);
    conns_resume(p->conns);
}

static void tell_turned(struct part *p)
{
    put_message(p->requests, CLIENTS_TURNED, 0, conns_heard_ms(p->conns));
    channel_send(p->requests);
    p->tells = false;
}

static void on_prepare(struct ev_loop *loop, ev_prepare *prepare, int events)
{
    (void)events;
    struct part *p = prepare->data;
    part_take_replies(p);
    conns_flush(p->conns);
    read_requests(p);
    const uint64_t now_ms = clock_boottime_ms();
    if (p->tells) {
        tell_turned(p);
    }
    conns_flush(p->conns); /* Reading has printed refusals. */
    if (conns_has_deferred(p->conns)) {
        bell_ring(&p->wake); /* The next turn begins at once. */
        clients_gather(loop, 0);
    } else {
        clients_gather(loop, conns_active_clients(p->conns, now_ms));
    }
    conns_polling(p->conns, now_ms);
    if (atomic_load(&p->recalled)) {
        ev_break(loop, EVBREAK_ALL);
    }
}

static void *run(void *argument)
{
    struct part *p = argument;
    char name[16];
    snprintf(name, sizeof name, "lockd-io-%u", p->index + 1);
    pthread_setname_np(pthread_self(), name);
    conns_adopt(p->conns,
                &(struct conns_handler){.request = on_request,
                                        .forget = on_gone,
                                        .identified = on_identified,
                                        .refused = on_refused,
                                        .slow = on_slow,
                                        .context = p});
    ev_run(p->loop, /* flags= */ 0);
    channel_send(p->requests);
    atomic_store(&p->ended, true);
    bell_ring(&p->all->news);
    return NULL;
}

/* ----------------------------------------------------------- the loop's side */

static void stop_watchers(struct part *p)
{
    ev_prepare_stop(p->loop, &p->prepare);
    bell_stop(&p->wake, p->loop);
    ev_timer_stop(p->loop, &p->tick);
}

bool part_lend(struct part *p)
{
    sigset_t all, before;
    ev_embed_stop(p->all->loop, &p->embed);
    ev_prepare_init(&p->prepare, on_prepare);
    ev_timer_init(&p->tick, on_tick, CLIENTS_TICK_MS / 1000.0, CLIENTS_TICK_MS / 1000.0);
    p->prepare.data = p->tick.data = p;
    ev_now_update(p->loop);
    ev_prepare_start(p->loop, &p->prepare);
    bell_start(&p->wake, p->loop);
    ev_timer_start(p->loop, &p->tick);
    atomic_store(&p->recalled, false);
    atomic_store(&p->ended, false);
    p->heard_ms = conns_heard_ms(p->conns);
    p->cpu_ns = 0;
    p->has_more = false;
    sigfillset(&all); /* The loop's thread handles signals. */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    p->away = pthread_create(&p->thread, NULL, run, p) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (!p->away) {
        stop_watchers(p);
        ev_embed_start(p->all->loop, &p->embed);
    }
    return p->away;
}

void part_recall(struct part *p)
{
    atomic_store(&p->recalled, true);
    bell_ring(&p->wake);
}

void part_join(struct part *p)
{
    pthread_join(p->thread, NULL);
    stop_watchers(p);
    const struct conns_handler handler = part_home_handler(p);
    conns_adopt(p->conns, &handler);
    channel_send(p->replies);
    part_take_replies(p);
    p->away = false;
    conns_pause(p->conns, p->all->paused);
    ev_embed_start(p->all->loop, &p->embed);
}
