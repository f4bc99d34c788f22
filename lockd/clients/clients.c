/* SPDX-License-Identifier: Apache-2.0
 *
 * clients.c -- the loop's side of all workers; see clients.h.
 */
#include "lockd/clients/internal.h"

#include "lockd/os/clock.h"
#include "lockd/os/memory.h"
#include "paxos/base/min_max.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static uint64_t new_number(struct clients *all, const struct worker *w, uint32_t port)
{
    return ++all->number_last << (WORKER_BITS + PORT_BITS) | w->index << PORT_BITS | port;
}

uint32_t clients_port(const struct clients *all, uint64_t client)
{
    const uint32_t port = client & ((1 << PORT_BITS) - 1);
    const struct identity *identity =
        port == CONN_PORT_PEERS ? identities_find(&all->identities, client) : NULL;
    return identity != NULL ? identity->port : port;
}

const char *clients_port_principal(const struct clients *all, uint64_t client)
{
    return all->principals[clients_port(all, client)];
}

const char *clients_principal(const struct clients *all, uint64_t client)
{
    const struct identity *identity = identities_find(&all->identities, client);
    return identity_is_own(identity) ? identity->principal
                                     : clients_port_principal(all, client);
}

struct identities *clients_identities(struct clients *all)
{
    return &all->identities;
}

/* ------------------------------------------------------------------- requests */

static void on_request(void *context, uint64_t now_ms, uint64_t client, uint64_t tag,
                       const struct wire_request *request)
{
    const struct worker *w = context;
    const struct conns_handler *handler = &w->all->handler;
    handler->request(handler->context, now_ms, client, tag, request);
}

static void on_packet(void *context, uint64_t now_ms, uint64_t client,
                      const struct conn_packet *packet)
{
    const struct worker *w = context;
    w->all->handler.packet(w->all->handler.context, now_ms, client, packet);
}

static void on_gone(void *context, uint64_t client)
{
    struct worker *w = context;
    w->count--;
    place_remove(w->all, client);
    identities_remove(&w->all->identities, client);
    w->all->handler.forget(w->all->handler.context, client);
}

static void on_refused(void *context, uint64_t client, enum operation method,
                       enum wire_error error)
{
    const struct worker *w = context;
    const struct conns_handler *handler = &w->all->handler;
    if (handler->refused != NULL) {
        handler->refused(handler->context, client, method, error);
    }
}

static void on_slow(void *context, uint64_t client, bool slow)
{
    const struct worker *w = context;
    w->all->handler.slow(w->all->handler.context, client, slow);
}

static void on_crowded(void *context, uint64_t client, int excess)
{
    const struct worker *w = context;
    place_decide(w->all, client, excess);
}

static void on_buffers(void *context, const struct conn_buffers *use)
{
    struct worker *w = context;
    w->buffers = *use;
}

static void on_overdrawn(void *context, uint64_t client)
{
    const struct worker *w = context;
    place_log_overdrawn(w->all, client);
}

static void on_identified(void *context, uint64_t client, const struct certified *who)
{
    const struct worker *w = context;
    struct identity *identity = identities_add(&w->all->identities, client);
    memcpy(identity->principal, who->principal, sizeof identity->principal);
    memcpy(identity->replica, who->replica, sizeof identity->replica);
    clients_recount(w->all, client);
}

static void on_forwarded(void *context, uint64_t client, const struct conn_forwarded *who)
{
    const struct worker *w = context;
    struct clients *all = w->all;
    struct identity *identity = identities_add(&all->identities, client);
    identity->via = who->via;
    identity->port = who->port;
    identity->is_bound = who->is_bound;
    if (all->principals[who->port] == NULL) {
        all->principals[who->port] = conns_port_principal(all->config, who->port);
    }
    place_set_host(all, client, who->address);
    on_identified(context, client, &who->who);
    all->handler.forwarded(all->handler.context, client, who);
}

struct conns_handler worker_inline_handler(struct worker *w)
{
    return (struct conns_handler){.request = on_request,
                                  .packet = on_packet,
                                  .forget = on_gone,
                                  .identified = on_identified,
                                  .forwarded = on_forwarded,
                                  .refused = on_refused,
                                  .slow = on_slow,
                                  .crowded = w->all->handler.standing != NULL ? on_crowded : NULL,
                                  .buffers = on_buffers,
                                  .overdrawn = on_overdrawn,
                                  .context = w};
}

static void take_packet(struct worker *w, struct batch *batch, uint64_t now_ms, uint64_t client)
{
    struct conn_packet packet = *(const struct conn_packet *)batch_read(batch, sizeof packet);
    packet.bytes = take_bytes(batch, packet.bytes.size);
    packet.peer = packet.kind == CONN_REQUEST ? NULL : batch_read(batch, sizeof *packet.peer);
    on_packet(w, now_ms, client, &packet);
}

static void take_message(struct worker *w, struct batch *batch, uint64_t now_ms)
{
    const struct worker_message *m = batch_read(batch, sizeof *m);
    struct wire_request request;
    switch (m->kind) {
    case CLIENTS_REQUEST:
        message_unpack_request(batch, &request);
        on_request(w, now_ms, m->client, m->tag, &request);
        return;
    case CLIENTS_PACKET:
        take_packet(w, batch, now_ms, m->client);
        return;
    case CLIENTS_IDENTIFIED:
        on_identified(w, m->client, batch_read(batch, sizeof(struct certified)));
        return;
    case CLIENTS_FORWARDED:
        on_forwarded(w, m->client, batch_read(batch, sizeof(struct conn_forwarded)));
        return;
    case CLIENTS_GONE:
        on_gone(w, m->client);
        return;
    case CLIENTS_REFUSED:
        on_refused(w, m->client, m->refused.method, m->refused.error);
        return;
    case CLIENTS_SLOW:
        on_slow(w, m->client, m->slow);
        return;
    case CLIENTS_CROWDED:
        on_crowded(w, m->client, m->excess);
        return;
    case CLIENTS_BUFFERS:
        on_buffers(w, batch_read(batch, sizeof(struct conn_buffers)));
        return;
    case CLIENTS_OVERDRAWN:
        on_overdrawn(w, m->client);
        return;
    case CLIENTS_TURNED:
        w->heard_ms = m->heard_ms;
        return;
    case CLIENTS_ACCEPT:
    case CLIENTS_REPLY:
    case CLIENTS_EVENT:
    case CLIENTS_TELL:
    case CLIENTS_NOTIFY:
    case CLIENTS_PACKETS:
    case CLIENTS_EXTEND:
    case CLIENTS_PLACE:
    case CLIENTS_CLOSE:
    case CLIENTS_REVOKE:
    case CLIENTS_MASTER:
        break;
    }
    assert(false && "the thread sends no other message");
}

/* Takes what the worker's thread has sent, until the turn has no time left.  True: that was all. */
static bool take_requests(struct worker *w, uint64_t begun_ms)
{
    uint64_t now_ms = begun_ms;
    while (now_ms - begun_ms < CONN_TURN_MS) {
        struct batch *batch = channel_receive(w->requests);
        if (batch == NULL) {
            return true;
        }
        /* Read after receiving, as for a socket. */
        now_ms = clock_boottime_ms();
        while (batch->read < batch->size) {
            take_message(w, batch, now_ms);
        }
        channel_release(w->requests, batch);
        now_ms = clock_boottime_ms();
    }
    return false;
}

static void read_threaded(struct worker *w, uint64_t now_ms)
{
    const bool ended = atomic_load(&w->ended); /* Then all it has sent is there. */
    w->has_more = w->all->paused || !take_requests(w, now_ms);
    if (atomic_load(&w->full) && !w->all->paused) {
        wakeup_signal(&w->wake);
    }
    if (ended && !w->has_more) {
        worker_join_thread(w);
    }
}

void clients_read(struct clients *all)
{
    const uint64_t now_ms = clock_boottime_ms();
    for (uint32_t i = 0; i < all->workers_count; i++) {
        struct worker *w = &all->workers[i];
        if (!w->threaded) {
            conns_read(w->conns);
        } else {
            read_threaded(w, now_ms);
        }
    }
}

bool clients_resume(struct clients *all)
{
    bool requests = false;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        requests |= !all->workers[i].threaded && conns_resume(all->workers[i].conns);
    }
    return requests;
}

bool clients_have_more(const struct clients *all)
{
    for (uint32_t i = 0; i < all->workers_count; i++) {
        const struct worker *w = &all->workers[i];
        if (w->threaded ? w->has_more && !all->paused : conns_has_deferred(w->conns)) {
            return true;
        }
    }
    return false;
}

uint64_t clients_wake_ms(const struct clients *all)
{
    uint64_t wake_ms = UINT64_MAX;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        const struct worker *w = &all->workers[i];
        wake_ms = w->threaded ? wake_ms : min_of(wake_ms, conns_wake_ms(w->conns));
    }
    return wake_ms;
}

uint64_t clients_heard_ms(const struct clients *all)
{
    uint64_t heard_ms = UINT64_MAX;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        const struct worker *w = &all->workers[i];
        const uint64_t worker_ms = w->threaded ? w->heard_ms : conns_heard_ms(w->conns);
        heard_ms = worker_ms < heard_ms ? worker_ms : heard_ms;
    }
    return heard_ms;
}

void clients_pause(struct clients *all, bool paused)
{
    all->paused = paused;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        if (!all->workers[i].threaded) {
            conns_pause(all->workers[i].conns, paused);
        }
    }
}

/* ---------------------------------------------------------------------- turns */

/* Each turn has a fixed cost.  With many active clients, a few requests arrive at any moment.
 * Without a delay each turn would handle only those, and all clients would wait longer.  With
 * few active clients there is no delay.  Those that wait for replies don't count: a delay would
 * gather nothing from them, but hold up the votes that their replies need. */
void clients_gather(struct ev_loop *loop, uint32_t ready)
{
    uint32_t delay_us = ready < CLIENTS_CROWD ? 0 : ready * CLIENTS_GATHER_US;
    if (delay_us > CLIENTS_GATHER_MAX_US) {
        delay_us = CLIENTS_GATHER_MAX_US;
    }
    ev_set_io_collect_interval(loop, delay_us * 1e-6);
}

void clients_flush(struct clients *all)
{
    for (uint32_t i = 0; i < all->workers_count; i++) {
        struct worker *w = &all->workers[i];
        if (w->threaded) {
            channel_send(w->replies);
        } else {
            conns_flush(w->conns);
        }
    }
    const uint64_t now_ms = clock_boottime_ms();
    clients_balance(all, now_ms);
    uint32_t active = 0, ready = 0;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        if (!all->workers[i].threaded) {
            const struct crowd_count count = conns_crowd(all->workers[i].conns, now_ms);
            active += count.active;
            ready += count.ready;
            conns_polling(all->workers[i].conns, now_ms);
        }
    }
    clients_gather(all->loop, ready);
    all->crowd = active >= CLIENTS_CROWD;
}

bool clients_are_crowd(const struct clients *all)
{
    return all->crowd;
}

bool clients_drained(const struct clients *all)
{
    for (uint32_t i = 0; i < all->workers_count; i++) {
        if (all->workers[i].threaded || !conns_drained(all->workers[i].conns)) {
            return false;
        }
    }
    return true;
}

uint32_t clients_max(const struct clients *all)
{
    uint32_t max = 0;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        max += all->workers[i].limit;
    }
    return max;
}

uint32_t clients_links(const struct clients *all)
{
    uint32_t links = 0;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        links += conns_links(all->workers[i].conns);
    }
    return links;
}

bool clients_use_batches(const struct clients *all)
{
    return all->batches;
}

/* --------------------------------------------------------------- accept, open */

static uint32_t filled(const struct worker *w)
{
    return w->count < w->limit ? w->count : w->limit;
}

/* The worker with the fewest connections.  If all are full, they take turns, because each may have
 * idle clients that can make room. */
static uint32_t next_worker(const struct clients *all)
{
    const struct worker *next = &all->workers[all->next % all->workers_count];
    for (uint32_t i = 1; i < all->workers_count; i++) {
        const struct worker *w = &all->workers[(all->next + i) % all->workers_count];
        next = filled(w) < filled(next) ? w : next;
    }
    return next->index;
}

bool clients_are_busy(const struct clients *all)
{
    const struct worker *w = &all->workers[next_worker(all)];
    return w->threaded && w->count >= w->limit && atomic_load(&w->accepts) >= CLIENTS_ACCEPTS_MAX;
}

void clients_accept(struct clients *all, const struct conn_accepted *accepted)
{
    assert(accepted->port < CONN_PORTS_MAX);
    all->principals[accepted->port] = accepted->principal;
    struct worker *w = &all->workers[next_worker(all)];
    all->next = w->index + 1;
    const uint64_t client = new_number(all, w, accepted->port);
    w->count++;
    place_add(all, client, accepted);
    if (all->handler.accepted != NULL) {
        all->handler.accepted(all->handler.context, client, &accepted->from);
    }
    if (w->threaded) {
        atomic_fetch_add(&w->accepts, 1);
        put_message(w->replies, CLIENTS_ACCEPT, client);
        struct conn_accepted *copy = channel_add(w->replies, sizeof *copy);
        *copy = *accepted;
    } else {
        conns_accept(w->conns, client, accepted);
    }
}

/* Embedded loops have no timers of their own. */
static void on_sweep(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    struct clients *all = timer->data;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        if (!all->workers[i].threaded) {
            ev_run(all->workers[i].loop, EVRUN_NOWAIT);
        }
    }
}

static void wake_loop(void *context)
{
    struct worker *w = context;
    wakeup_signal(&w->all->news);
}

/* Also waits if the thread is far behind.  Without a thread, the loop would do that work itself. */
static void wake_thread(void *context)
{
    struct worker *w = context;
    wakeup_signal(&w->wake);
    while (channel_unread(w->replies) > CLIENTS_REPLIES_BYTES && !atomic_load(&w->ended)) {
        usleep(CLIENTS_WAIT_US);
    }
}

static bool open_worker(struct clients *all, struct worker *w)
{
    const struct conns_handler handler = worker_inline_handler(w);
    const bool opened = wakeup_open(&w->wake);
    w->loop = all->threads ? ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV) : all->loop;
    w->requests = channel_new(wake_loop, w);
    w->replies = channel_new(wake_thread, w);
    w->conns =
        w->loop != NULL ? conns_new(w->loop, all->config, all->workers_count, &handler) : NULL;
    if (!opened || w->conns == NULL || w->requests == NULL || w->replies == NULL) {
        return false;
    }
    w->limit = conns_max(w->conns);
    if (all->threads) {
        ev_embed_init(&w->embed, NULL, w->loop);
        ev_embed_start(all->loop, &w->embed);
    }
    return true;
}

struct clients *clients_new(struct ev_loop *loop, const struct config *config,
                            const struct conns_handler *handler)
{
    struct clients *all = calloc(1, sizeof *all);
    if (all == NULL) {
        return NULL;
    }
    assert(config->io_threads <= CONFIG_IO_THREADS_MAX);
    all->loop = loop;
    all->config = config;
    all->handler = *handler;
    all->threads = config->io_threads > 0;
    all->workers_count = all->threads ? config->io_threads : 1;
    bool opened = wakeup_open(&all->news);
    ev_timer_init(&all->sweep, on_sweep, CONN_SWEEP_MS / 1000.0, CONN_SWEEP_MS / 1000.0);
    all->sweep.data = all;
    if (all->threads) {
        wakeup_start(&all->news, loop);
        ev_timer_start(loop, &all->sweep);
    }
    for (uint32_t i = 0; i < all->workers_count; i++) {
        struct worker *w = &all->workers[i];
        w->all = all;
        w->index = i;
        w->shares.allocator = MEMORY_ALLOCATOR;
        opened = opened && open_worker(all, w);
    }
    if (!opened) {
        const int error = errno;
        clients_free(all);
        errno = error;
        return NULL;
    }
    all->batches = conns_use_batches(all->workers[0].conns);
    return all;
}

void clients_end_threads(struct clients *all)
{
    all->threads_ended = true;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        if (all->workers[i].threaded) {
            worker_stop_thread(&all->workers[i]);
        }
    }
}

static void close_worker(struct worker *w)
{
    if (w->threaded) {
        worker_join_thread(w);
        conns_flush(w->conns);
    }
    conns_free(w->conns);
    wakeup_close(&w->wake);
    channel_free(w->requests);
    channel_free(w->replies);
    if (w->all->threads && w->loop != NULL) {
        ev_embed_stop(w->all->loop, &w->embed);
        ev_loop_destroy(w->loop);
    }
}

void clients_free(struct clients *all)
{
    if (all == NULL) {
        return;
    }
    clients_end_threads(all);
    for (uint32_t i = 0; i < all->workers_count; i++) {
        close_worker(&all->workers[i]);
    }
    places_free(all);
    identities_free(&all->identities);
    wakeup_stop(&all->news, all->loop);
    wakeup_close(&all->news);
    ev_timer_stop(all->loop, &all->sweep);
    free(all);
}
