/* SPDX-License-Identifier: Apache-2.0
 *
 * clients.c -- the loop's side of all parts; see clients.h.
 */
#include "lockd/clients/internal.h"

#include "lockd/os/clock.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static uint64_t new_number(struct clients *all, const struct part *p, uint32_t port)
{
    return ++all->number_last << (PART_BITS + PORT_BITS) | p->index << PORT_BITS | port;
}

uint32_t clients_port(uint64_t client)
{
    return client & ((1 << PORT_BITS) - 1);
}

const char *clients_port_principal(const struct clients *all, uint64_t client)
{
    return all->principals[clients_port(client)];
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
    const struct part *p = context;
    const struct conns_handler *handler = &p->all->handler;
    handler->request(handler->context, now_ms, client, tag, request);
}

static void on_gone(void *context, uint64_t client)
{
    struct part *p = context;
    p->count--;
    identities_remove(&p->all->identities, client);
    p->all->handler.forget(p->all->handler.context, client);
}

static void on_refused(void *context, uint64_t client, enum operation method,
                       enum wire_error error)
{
    const struct part *p = context;
    const struct conns_handler *handler = &p->all->handler;
    if (handler->refused != NULL) {
        handler->refused(handler->context, client, method, error);
    }
}

static void on_slow(void *context, uint64_t client, bool slow)
{
    const struct part *p = context;
    p->all->handler.slow(p->all->handler.context, client, slow);
}

static void on_identified(void *context, uint64_t client, const struct certified *who)
{
    const struct part *p = context;
    struct identity *identity = identities_add(&p->all->identities, client);
    memcpy(identity->principal, who->principal, sizeof identity->principal);
    memcpy(identity->replica, who->replica, sizeof identity->replica);
}

struct conns_handler part_home_handler(struct part *p)
{
    return (struct conns_handler){.request = on_request,
                                  .forget = on_gone,
                                  .identified = on_identified,
                                  .refused = on_refused,
                                  .slow = on_slow,
                                  .context = p};
}

static void take_message(struct part *p, struct batch *batch, uint64_t now_ms)
{
    const struct message *m = batch_read(batch, sizeof *m);
    struct wire_request request;
    switch (m->kind) {
    case CLIENTS_REQUEST:
        parcel_take_request(batch, &request);
        on_request(p, now_ms, m->client, m->number, &request);
        return;
    case CLIENTS_IDENTIFIED:
        on_identified(p, m->client, batch_read(batch, sizeof(struct certified)));
        return;
    case CLIENTS_GONE:
        on_gone(p, m->client);
        return;
    case CLIENTS_REFUSED:
        on_refused(p, m->client, (enum operation)(m->number >> 32),
                   (enum wire_error)(m->number & UINT32_MAX));
        return;
    case CLIENTS_SLOW:
        on_slow(p, m->client, m->number != 0);
        return;
    case CLIENTS_TURNED:
        p->heard_ms = m->number;
        return;
    case CLIENTS_ACCEPT:
    case CLIENTS_REPLY:
    case CLIENTS_EVENT:
    case CLIENTS_TELL:
    case CLIENTS_NOTIFY:
    case CLIENTS_EXTEND:
    case CLIENTS_CLOSE:
    case CLIENTS_REVOKE:
        break;
    }
    assert(false && "the thread sends no other message");
}

/* Takes what the part's thread has sent, until the turn has no time left.  True: that was all.
 */
static bool take_requests(struct part *p, uint64_t begun_ms)
{
    uint64_t now_ms = begun_ms;
    while (now_ms - begun_ms < CONN_TURN_MS) {
        struct batch *batch = channel_receive(p->requests);
        if (batch == NULL) {
            return true;
        }
        /* Read after receiving, as for a socket. */
        now_ms = clock_boottime_ms();
        while (batch->read < batch->size) {
            take_message(p, batch, now_ms);
        }
        channel_release(p->requests, batch);
        now_ms = clock_boottime_ms();
    }
    return false;
}

static void read_away(struct part *p, uint64_t now_ms)
{
    const bool ended = atomic_load(&p->ended); /* Then all it has sent is there. */
    p->has_more = p->all->paused || !take_requests(p, now_ms);
    if (atomic_load(&p->full) && !p->all->paused) {
        bell_ring(&p->wake);
    }
    if (ended && !p->has_more) {
        part_join(p);
    }
}

void clients_read(struct clients *all)
{
    const uint64_t now_ms = clock_boottime_ms();
    for (uint32_t i = 0; i < all->parts_count; i++) {
        struct part *p = &all->parts[i];
        if (!p->away) {
            conns_read(p->conns);
        } else {
            read_away(p, now_ms);
        }
    }
}

bool clients_resume(struct clients *all)
{
    bool requests = false;
    for (uint32_t i = 0; i < all->parts_count; i++) {
        requests |= !all->parts[i].away && conns_resume(all->parts[i].conns);
    }
    return requests;
}

bool clients_have_more(const struct clients *all)
{
    for (uint32_t i = 0; i < all->parts_count; i++) {
        const struct part *p = &all->parts[i];
        if (p->away ? p->has_more && !all->paused : conns_has_deferred(p->conns)) {
            return true;
        }
    }
    return false;
}

uint64_t clients_heard_ms(const struct clients *all)
{
    uint64_t heard_ms = UINT64_MAX;
    for (uint32_t i = 0; i < all->parts_count; i++) {
        const struct part *p = &all->parts[i];
        const uint64_t part_ms = p->away ? p->heard_ms : conns_heard_ms(p->conns);
        heard_ms = part_ms < heard_ms ? part_ms : heard_ms;
    }
    return heard_ms;
}

void clients_pause(struct clients *all, bool paused)
{
    all->paused = paused;
    for (uint32_t i = 0; i < all->parts_count; i++) {
        if (!all->parts[i].away) {
            conns_pause(all->parts[i].conns, paused);
        }
    }
}

/* ---------------------------------------------------------------------- turns */

/* Each turn has a fixed cost.  With many active clients, a few requests arrive at any moment.
 * Without a delay each turn would handle only those, and all clients would wait longer.  With
 * few active clients there is no delay. */
void clients_gather(struct ev_loop *loop, uint32_t active)
{
    uint32_t delay_us = active < CLIENTS_CROWD ? 0 : active * CLIENTS_GATHER_US;
    if (delay_us > CLIENTS_GATHER_MAX_US) {
        delay_us = CLIENTS_GATHER_MAX_US;
    }
    ev_set_io_collect_interval(loop, delay_us * 1e-6);
}

void clients_flush(struct clients *all)
{
    for (uint32_t i = 0; i < all->parts_count; i++) {
        struct part *p = &all->parts[i];
        if (p->away) {
            channel_send(p->replies);
        } else {
            conns_flush(p->conns);
        }
    }
    const uint64_t now_ms = clock_boottime_ms();
    clients_balance(all, now_ms);
    uint32_t active = 0;
    for (uint32_t i = 0; i < all->parts_count; i++) {
        if (!all->parts[i].away) {
            active += conns_active_clients(all->parts[i].conns, now_ms);
            conns_polling(all->parts[i].conns, now_ms);
        }
    }
    clients_gather(all->loop, active);
    all->crowd = active >= CLIENTS_CROWD;
}

bool clients_are_crowd(const struct clients *all)
{
    return all->crowd;
}

bool clients_drained(const struct clients *all)
{
    for (uint32_t i = 0; i < all->parts_count; i++) {
        if (all->parts[i].away || !conns_drained(all->parts[i].conns)) {
            return false;
        }
    }
    return true;
}

uint32_t clients_max(const struct clients *all)
{
    uint32_t max = 0;
    for (uint32_t i = 0; i < all->parts_count; i++) {
        max += all->parts[i].limit;
    }
    return max;
}

bool clients_use_batches(const struct clients *all)
{
    return all->batches;
}

/* --------------------------------------------------------------- accept, open */

static uint32_t filled(const struct part *p)
{
    return p->count < p->limit ? p->count : p->limit;
}

/* The part with the fewest connections.  If all are full, they take turns, because each may
 * have idle clients that can make room. */
static uint32_t next_part(const struct clients *all)
{
    const struct part *next = &all->parts[all->next % all->parts_count];
    for (uint32_t i = 1; i < all->parts_count; i++) {
        const struct part *p = &all->parts[(all->next + i) % all->parts_count];
        next = filled(p) < filled(next) ? p : next;
    }
    return next->index;
}

bool clients_are_busy(const struct clients *all)
{
    const struct part *p = &all->parts[next_part(all)];
    return p->away && p->count >= p->limit && atomic_load(&p->accepts) >= CLIENTS_ACCEPTS_MAX;
}

void clients_accept(struct clients *all, const struct conn_accepted *accepted)
{
    assert(accepted->port < CONN_PORTS_MAX);
    all->principals[accepted->port] = accepted->principal;
    struct part *p = &all->parts[next_part(all)];
    all->next = p->index + 1;
    const uint64_t client = new_number(all, p, accepted->port);
    p->count++;
    if (all->handler.accepted != NULL) {
        all->handler.accepted(all->handler.context, client, &accepted->from);
    }
    if (p->away) {
        atomic_fetch_add(&p->accepts, 1);
        put_message(p->replies, CLIENTS_ACCEPT, client, 0);
        struct conn_accepted *copy = channel_add(p->replies, sizeof *copy);
        *copy = *accepted;
    } else {
        conns_accept(p->conns, client, accepted);
    }
}

/* Embedded loops have no timers of their own. */
static void on_sweep(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    struct clients *all = timer->data;
    for (uint32_t i = 0; i < all->parts_count; i++) {
        if (!all->parts[i].away) {
            ev_run(all->parts[i].loop, EVRUN_NOWAIT);
        }
    }
}

static void wake_loop(void *context)
{
    struct part *p = context;
    bell_ring(&p->all->news);
}

/* Also waits if the thread is far behind.  At home, the loop would do that work itself. */
static void wake_thread(void *context)
{
    struct part *p = context;
    bell_ring(&p->wake);
    while (channel_unread(p->replies) > CLIENTS_REPLIES_BYTES && !atomic_load(&p->ended)) {
        usleep(CLIENTS_WAIT_US);
    }
}

static bool open_part(struct clients *all, struct part *p)
{
    const struct conns_handler handler = part_home_handler(p);
    const bool opened = bell_open(&p->wake);
    p->loop = all->threads ? ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV) : all->loop;
    p->requests = channel_new(wake_loop, p);
    p->replies = channel_new(wake_thread, p);
    p->conns =
        p->loop != NULL ? conns_new(p->loop, all->config, all->parts_count, &handler) : NULL;
    if (!opened || p->conns == NULL || p->requests == NULL || p->replies == NULL) {
        return false;
    }
    p->limit = conns_max(p->conns);
    if (all->threads) {
        ev_embed_init(&p->embed, NULL, p->loop);
        ev_embed_start(all->loop, &p->embed);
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
    all->parts_count = all->threads ? config->io_threads : 1;
    bool opened = bell_open(&all->news);
    ev_timer_init(&all->sweep, on_sweep, CONN_SWEEP_MS / 1000.0, CONN_SWEEP_MS / 1000.0);
    all->sweep.data = all;
    if (all->threads) {
        bell_start(&all->news, loop);
        ev_timer_start(loop, &all->sweep);
    }
    for (uint32_t i = 0; i < all->parts_count; i++) {
        struct part *p = &all->parts[i];
        p->all = all;
        p->index = i;
        opened = opened && open_part(all, p);
    }
    if (!opened) {
        const int error = errno;
        clients_free(all);
        errno = error;
        return NULL;
    }
    all->batches = conns_use_batches(all->parts[0].conns);
    return all;
}

void clients_end_threads(struct clients *all)
{
    all->keep_home = true;
    for (uint32_t i = 0; i < all->parts_count; i++) {
        if (all->parts[i].away) {
            part_recall(&all->parts[i]);
        }
    }
}

static void close_part(struct part *p)
{
    if (p->away) {
        part_join(p);
        conns_flush(p->conns);
    }
    conns_free(p->conns);
    bell_close(&p->wake);
    channel_free(p->requests);
    channel_free(p->replies);
    if (p->all->threads && p->loop != NULL) {
        ev_embed_stop(p->all->loop, &p->embed);
        ev_loop_destroy(p->loop);
    }
}

void clients_free(struct clients *all)
{
    if (all == NULL) {
        return;
    }
    clients_end_threads(all);
    for (uint32_t i = 0; i < all->parts_count; i++) {
        close_part(&all->parts[i]);
    }
    identities_free(&all->identities);
    bell_stop(&all->news, all->loop);
    bell_close(&all->news);
    ev_timer_stop(all->loop, &all->sweep);
    free(all);
}
