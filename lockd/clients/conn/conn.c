/* SPDX-License-Identifier: Apache-2.0
 *
 * conn.c -- opens and closes connections, and enforces their deadlines.
 */
#include "lockd/clients/conn/forward.h"

#include "lockd/os/clock.h"
#include "lockd/os/large_pages.h"
#include "lockd/os/memory.h"
#include "lockd/os/handshake_thread.h"
#include "lockd/os/trace.h"
#include "paxos/base/hash.h"
#include "paxos/base/hash_table_malloc.h"
#include "paxos/base/min_max.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

enum { BUCKETS_FIRST = 64 };

/* ----------------------------------------------------------- one connection */

static uint64_t hash_of_conn(const void *context, const struct hash_link *link)
{
    (void)context;
    return hash64(&HASH_ELEMENT(link, const struct conn, by_number)->number, sizeof(uint64_t));
}

static bool has_number(const struct hash_link *link, const void *number)
{
    return HASH_ELEMENT(link, const struct conn, by_number)->number == *(const uint64_t *)number;
}

struct conn *conn_find(const struct conns *all, uint64_t client)
{
    struct hash_link *link =
        hash_table_find(&all->table, hash64(&client, sizeof client), has_number, &client);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct conn, by_number);
}

void conn_hold(struct conn *c)
{
    if (!c->held) {
        c->held = true;
        ev_io_stop(c->all->loop, &c->reader);
        list_push_back(&c->all->held, &c->held_at);
    }
}

void conn_defer(struct conn *c)
{
    c->deferred = true;
    c->all->deferred_count++;
    conn_hold(c);
}

static void unhold(struct conn *c)
{
    if (c->held) {
        c->all->deferred_count -= c->deferred;
        c->held = c->deferred = false;
        list_unlink(&c->held_at);
    }
}

void conn_drop_input(struct conn *c)
{
    c->all->buffered -= c->in_capacity;
    free(c->in);
    c->in = NULL;
    c->in_size = c->in_capacity = c->in_scanned = 0;
    c->line_ms = 0;
}

void conn_linger(struct conn *c, uint64_t now_ms)
{
    if (c->state != CONN_DEAD) {
        c->state = CONN_LINGERING;
        c->use = CONN_PARSES;
        if (c->forward != NULL) {
            conn_forward_wake(c->all, c->forward);
        }
        c->end_ms = now_ms + CONN_LINGER_MS;
        conn_drop_input(c);
        conn_unmark(c);
        ev_io_start(c->all->loop, &c->reader);
    }
}

void conn_address(const struct conn *c, char ret_address[ADDRESS_MAX])
{
    struct address from = {.size = sizeof from.storage};
    ret_address[0] = '\0';
    if (c->forward != NULL && c->forward->rule.is_link) {
        memcpy(ret_address, c->forward->address, ADDRESS_MAX);
    } else if (getpeername(c->fd, (struct sockaddr *)&from.storage, &from.size) == 0) {
        address_format(&from, ret_address);
    }
}

void conn_log_refusal(const struct conn *c, uint64_t now_ms, const char *reason)
{
    char from[ADDRESS_MAX];
    conn_address(c, from);
    const bool logged = recent_was_logged_from(&c->all->refused, now_ms, from, reason);
    trace_event(logged ? TRACE_DEBUG : TRACE_WARN, "client.refused",
                trace_text("from", from[0] != '\0' ? from : "?"),
                trace_text("principal", c->principal), trace_text("reason", reason));
}

void conn_await_request(struct conn *c)
{
    c->no_request = true;
    list_push_back(&c->all->without_request, &c->no_request_at);
}

void conn_mark_requested(struct conn *c)
{
    if (c->no_request) {
        c->no_request = false;
        list_unlink(&c->no_request_at);
    }
}

/* Thousands of connections may end together, and closing a socket takes long. */
static void close_sockets(struct conns *all, uint32_t closed_max)
{
    for (; all->closed < closed_max && !list_empty(&all->closing); all->closed++) {
        struct conn *c = LIST_ELEMENT(all->closing.next, struct conn, dirty_at);
        close(c->reader.fd);
        list_remove(&c->dirty_at);
        list_push_back(&all->dead, &c->dirty_at);
    }
}

void conn_kill(struct conn *c, const char *reason)
{
    struct conns *all = c->all;
    if (c->state == CONN_DEAD) {
        return;
    }
    trace_event(TRACE_DEBUG, "client.closed", trace_number("client", c->number),
                trace_text("reason", reason));
    ev_io_stop(all->loop, &c->reader);
    ev_io_stop(all->loop, &c->writer);
    if (c->forward != NULL) {
        conn_forward_end(c, reason);
    }
    conn_word_end(c);
    free(c->credential);
    conn_tls_free(c);
    conn_drop_output(c);
    unhold(c);
    conn_unmark(c);
    conn_unready(c);
    conn_mark_requested(c);
    conn_leave_spare(c);
    c->fd = -1;
    c->state = CONN_DEAD;
    if (!c->zookeeper) {
        tags_release_all(all->tags, &c->tags);
    }
    conn_drop_input(c);
    hash_table_remove(&all->table, &c->by_number, hash64(&c->number, sizeof c->number));
    list_unlink(&c->open_at);
    list_remove(&c->unjudged_at);
    list_push_back(&all->closing, &c->dirty_at);
    close_sockets(all, CONN_CLOSES_TURN);
    if (conn_is_link(c)) {
        atomic_fetch_sub(&all->links, 1);
    } else {
        all->handler.forget(all->handler.context, c->number);
    }
}

static void free_closed(struct conns *all)
{
    LIST_FOR_EACH(c, &all->dead, struct conn, dirty_at) {
        free(c);
    }
    list_init(&all->dead);
}

/* ---------------------------------------------------------------- deadlines */

/* How long the connection may be idle while no request is outstanding. */
static uint64_t idle_ms(const struct conn *c)
{
    const uint64_t configured_ms = c->all->config->idle_deadline_ms;
    return c->used_session && configured_ms < CONN_SESSION_IDLE_MS ? CONN_SESSION_IDLE_MS
                                                                   : configured_ms;
}

/* The reason for closing the connection now, or NULL. */
static const char *reason_to_close(const struct conn *c, uint64_t now_ms)
{
    const struct config *config = c->all->config;
    if (c->state == CONN_LINGERING) {
        return now_ms >= c->end_ms && !conn_word_is_on_its_way(c) ? "refused" : NULL;
    }
    if (conn_is_link(c)) {
        return NULL; /* It ends with its client, or at the master. */
    }
    if (c->held && conn_unsent(c) == 0) {
        return NULL; /* The client waits for this replica. */
    }
    if (!c->held && c->line_ms != 0 && now_ms - c->line_ms >= config->line_deadline_ms) {
        return c->state == CONN_SHAKING ? "no TLS handshake in time"
               : c->zookeeper           ? "only a part of a packet has arrived in time"
                                        : "half a line";
    }
    if (conn_has_partner(c)) { /* Only the master knows whether requests are outstanding. */
        return conn_unsent(c) > 0 && now_ms - c->active_ms >= CONN_SESSION_IDLE_MS ? "idle" : NULL;
    }
    if (c->use == CONN_UNKNOWN && now_ms - c->active_ms >= config->line_deadline_ms) {
        return "no origin in time";
    }
    if (c->tags.count == 0 && now_ms - c->active_ms >= idle_ms(c)) {
        return "idle";
    }
    return NULL;
}

/* A ZooKeeper client on a slow link trusts its session while old replies keep arriving.  Its pings
 * wait unread meanwhile, so only their number shows that it lives. */
static void report_unread_pings(struct conn *c)
{
    int unread = 0;
    if (ioctl(c->fd, FIONREAD, &unread) == 0 && unread > 0 && unread != c->unread) {
        c->all->handler.slow(c->all->handler.context, c->number, /* slow= */ true);
    }
    c->unread = unread;
}

static void on_sweep(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    struct conns *all = timer->data;
    const uint64_t now_ms = clock_boottime_ms();
    const int64_t wall_s = (int64_t)(clock_wall_ms() / 1000);
    LIST_FOR_EACH(c, &all->open, struct conn, open_at) {
        conn_recheck(c, wall_s);
        const char *reason = reason_to_close(c, now_ms);
        if (reason != NULL) {
            if (c->zookeeper && c->state != CONN_LINGERING) { /* Nothing tells such a client. */
                conn_log_refusal(c, now_ms, reason);
            }
            conn_kill(c, reason);
        } else if (c->zookeeper && c->slow) {
            report_unread_pings(c);
        } else if (c->state != CONN_SHAKING && c->in_size == 0 && conn_unsent(c) == 0 &&
                   now_ms - c->active_ms > 1000) {
            conn_drop_input(c); /* So ten thousand idle sessions need little memory. */
            conn_drop_output(c);
            if (c->tls != NULL) {
                tls_stream_trim(c->tls);
            }
        }
    }
    conns_report_buffers(all);
}

/* ---------------------------------------------------------- all connections */

/* How many descriptors the other replicas and the store leave for clients. */
static uint64_t descriptors_left(const struct config *config)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) {
        return UINT32_MAX;
    }
    const uint64_t all = limit.rlim_cur;
    const uint64_t own =
        min_of(max_of(all / 8, CONN_RESERVED_MIN), min_of(all / 2, CONN_RESERVED_MAX));
    const uint64_t reserved = own + (uint64_t)config->io_threads * CONN_RESERVED_THREAD;
    return all > reserved ? all - reserved : 1;
}

struct conns *conns_new(struct ev_loop *loop, const struct config *config, uint32_t workers,
                        const struct conns_handler *handler)
{
    struct conns *all = calloc(1, sizeof *all);
    if (all == NULL) {
        return NULL;
    }
    all->loop = loop;
    all->config = config;
    const uint64_t left = descriptors_left(config), most = min_of(left, config->clients_max);
    all->clients_max = (uint32_t)((most + workers - 1) / workers);
    all->replica_max = (uint32_t)most;
    all->spare_max = (uint32_t)max_of(min_of((left - most) / workers, CONN_SPARE_PLACES_MAX),
                                      CONN_SPARE_PLACES_MIN);
    all->buffered_max = config->buffered_max / workers;
    all->handler = *handler;
    all->turn = 1;
    list_init(&all->open);
    list_init(&all->dirty);
    list_init(&all->held);
    list_init(&all->dead);
    list_init(&all->closing);
    list_init(&all->without_request);
    list_init(&all->spare);
    list_init(&all->asking);
    list_init(&all->shaking);
    list_init(&all->awaited);
    list_init(&all->unjudged);
    list_init(&all->forward_due);
    list_init(&all->forward_steady);
    all->tags = tags_new();
    all->read_buffer = malloc(CONN_READ_SIZE);
    all->slices = malloc((size_t)SOCKETS_MAX * CONN_SLICE);
    all->sockets = sockets_new(config->io_uring);
    ev_timer_init(&all->sweep, on_sweep, CONN_SWEEP_MS / 1000.0, CONN_SWEEP_MS / 1000.0);
    all->sweep.data = all;
    ev_timer_start(loop, &all->sweep);
    if (all->tags == NULL || all->read_buffer == NULL || all->slices == NULL ||
        all->sockets == NULL) {
        conns_free(all);
        return NULL;
    }
    return all;
}

uint32_t conns_max(const struct conns *all)
{
    return all->clients_max;
}

void conns_adopt(struct conns *all, const struct conns_handler *handler)
{
    all->handler = *handler;
    /* Only the thread that made them may use them. */
    sockets_free(all->sockets);
    all->sockets = sockets_new(all->config->io_uring);
    if (all->sockets == NULL) {
        memory_exhausted();
    }
}

void conns_free(struct conns *all)
{
    if (all == NULL) {
        return;
    }
    LIST_FOR_EACH(c, &all->open, struct conn, open_at) {
        conn_kill(c, "shutdown");
    }
    conns_forward_free(all);
    close_sockets(all, UINT32_MAX);
    free_closed(all);
    handshake_thread_free(all->handshake_thread);
    for (uint32_t i = 0; i < CONN_PORTS_MAX; i++) {
        tls_context_release(all->revoking[i]);
    }
    while (all->spares_count > 0) {
        wire_buffer_free(&all->spares[--all->spares_count]);
    }
    ev_timer_stop(all->loop, &all->sweep);
    conn_shared_release(all->event);
    wire_buffer_free(&all->notice);
    wire_memory_free(&all->memory);
    tags_free(all->tags);
    sockets_free(all->sockets);
    free(all->table.first);
    free(all->slices);
    free(all->read_buffer);
    free(all->content);
    free(all);
}

/* Without a limit, the kernel would buffer megabytes for each client that never reads.  Output
 * in this process is counted. */
static void limit_send_buffer(int fd)
{
    const int bytes = CONN_OUTPUT_PAUSE;
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof bytes);
}

/* Lets the kernel detect a client whose machine or network is gone.  Otherwise a connection
 * that only waits for replies or notifications would stay open forever. */
static void detect_dead_client(int fd)
{
    const int on = 1;
    const int idle_s = CONN_PROBE_S;
    const int interval_s = CONN_PROBE_S / 3;
    const unsigned unacknowledged_ms = CONN_SESSION_IDLE_MS;
    /* If one of these fails, a dead client is only detected later. */
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &unacknowledged_ms,
                     sizeof unacknowledged_ms);
}

void conns_close(struct conns *all, uint64_t client, const char *reason)
{
    struct conn *c = conn_find(all, client);
    if (c != NULL) {
        conn_kill(c, reason);
    }
}

void conns_extend_deadline(struct conns *all, uint64_t client, uint64_t tag)
{
    struct conn *c = conn_find(all, client);
    struct bytes id;
    if (c != NULL && c->tags.patient < CONN_WAITING_MAX &&
        tags_find(all->tags, tag, client, &id)) {
        tags_be_patient(all->tags, &c->tags, tag);
    }
}

struct conn *conn_new(struct conns *all, uint64_t number, int fd)
{
    struct conn *c = NULL;
    close_sockets(all, all->closed + 1); /* So that the limit holds for descriptors too. */
    if (!hash_table_reserve(&all->table, BUCKETS_FIRST, hash_of_conn, HASH_MALLOC) ||
        (c = calloc(1, sizeof *c)) == NULL) {
        return NULL;
    }
    c->number = number;
    c->all = all;
    c->fd = fd;
    c->state = CONN_OPEN;
    c->active_ms = clock_boottime_ms();
    c->admitted_until_s = INT64_MAX;
    list_init(&c->unjudged_at);
    list_init(&c->spare_at);
    list_init(&c->asking_at);
    detect_dead_client(fd);
    limit_send_buffer(fd);
    ev_io_init(&c->reader, conn_on_readable, fd, EV_READ);
    ev_io_init(&c->writer, conn_on_writable, fd, EV_WRITE);
    c->reader.data = c;
    c->writer.data = c;
    hash_table_add(&all->table, &c->by_number, hash64(&number, sizeof number));
    list_push_back(&all->open, &c->open_at);
    return c;
}

static enum conn_use first_use(const struct config *config, uint32_t port)
{
    if (port == CONN_PORT_PEERS) {
        return CONN_UNKNOWN;
    }
    return port < config->listeners_count && config->listeners[port].forward ? CONN_UNASKED
                                                                             : CONN_PARSES;
}

void conns_accept(struct conns *all, uint64_t client, const struct conn_accepted *accepted)
{
    char name[ADDRESS_MAX];
    address_format(&accepted->from, name);
    const bool zookeeper = conns_is_zookeeper(all->config, accepted->port);
    const enum conn_room room = conns_find_room(all, accepted->from.storage.ss_family == AF_UNIX);
    struct conn *c = room != CONN_NO_ROOM ? conn_new(all, client, accepted->fd) : NULL;
    if (c == NULL) {
        conns_refuse_socket(all, accepted->fd, accepted->tls == NULL && !zookeeper, name);
        close(accepted->fd);
        tls_context_release(accepted->tls);
        all->handler.forget(all->handler.context, client);
        return;
    }
    conn_limit_receive_buffer(c->fd);
    c->principal = accepted->principal;
    c->port = accepted->port;
    c->use = first_use(all->config, c->port);
    c->zookeeper = zookeeper;
    c->stranger = c->principal[0] == '\0';
    c->reply_bytes = CONN_REPLY_ASSUMED;
    conn_set_user(c, c->principal);
    conn_set_host(c, name);
    if (room == CONN_ROOM) {
        conn_await_request(c);
    } else {
        conn_enter_spare(c);
    }
    if (room == CONN_ROOM && all->handler.crowded != NULL) {
        all->handler.crowded(all->handler.context, client, /* excess= */ 0);
    }
    ev_io_start(all->loop, &c->reader);
    trace_event(TRACE_DEBUG, "client.connected", trace_number("client", c->number),
                trace_text("from", name), trace_text("principal", c->principal));
    if (accepted->tls != NULL && !conn_tls_begin(c, accepted->tls, c->active_ms)) {
        conn_kill(c, "out of memory");
    }
    /* Nothing that it sends can give it another principal, so it needn't keep a spare place. */
    if (c->lacks_place && accepted->tls == NULL) {
        conn_ask_for_place(c);
        conns_ask_for_places(all);
    }
}

bool conns_use_batches(const struct conns *all)
{
    return sockets_batched(all->sockets);
}

void conns_pause(struct conns *all, bool paused)
{
    all->paused = paused;
}

/* True if this turn has taken enough requests of connections that had to wait.  Short turns
 * cost throughput, so they are short only while there are clients that send little. */
static bool has_resumed_enough(const struct conns *all)
{
    const bool only_busy = all->read_ms - all->few_ms >= CONN_FEW_MS;
    return all->resumed >= (only_busy ? CONN_BUSY_REQUESTS : CONN_TURN_REQUESTS);
}

bool conns_resume(struct conns *all)
{
    all->requests = false;
    conns_judge(all);
    conns_shake_hands(all);
    conns_ask_for_places(all);
    conns_forward(all);
    /* At least one continues in each turn, even if connections with little input have used it
     * up. */
    bool any = all->resumed > 0;
    const uint64_t now_ms = list_empty(&all->held) ? 0 : clock_boottime_ms();
    LIST_FOR_EACH(c, &all->held, struct conn, held_at) {
        if (any && (conns_turn_is_over(all) || has_resumed_enough(all))) {
            break;
        }
        if (!all->paused && !conn_takes_requests(c)) {
            conn_unmark(c); /* It waits for replies. */
            conn_check_deadline(c, now_ms);
        }
        if (!conn_takes_requests(c) || !conn_has_share(c)) {
            continue;
        }
        any = true;
        /* A mark may outlast the deferral.  If its client is idle, only this read removes it. */
        const bool must_read = c->deferred || c->marked;
        const uint32_t before = all->taken;
        unhold(c);
        conn_handle_held(c, conns_read_at(all));
        if ((must_read || conn_tls_is_over(c)) && !c->held && c->state == CONN_OPEN) {
            conn_read(c);
        }
        if (!c->held && (c->state == CONN_OPEN || c->state == CONN_LINGERING)) {
            ev_io_start(all->loop, &c->reader);
        }
        all->resumed += all->taken - before;
    }
    return all->requests;
}

struct crowd_count conns_crowd(struct conns *all, uint64_t now_ms)
{
    return crowd_count(&all->crowd, now_ms);
}

bool conns_has_deferred(const struct conns *all)
{
    LIST_FOR_EACH(c, &all->held, struct conn, held_at) {
        if (conn_takes_requests(c)) {
            return true;
        }
    }
    return false;
}

void conns_flush(struct conns *all)
{
    conns_send(all);
    if (all->overdraft_max != 0) {
        conns_shed_buffers(all);
    }
    close_sockets(all, CONN_CLOSES_TURN);
    free_closed(all);
    all->unmerged += all->closed;
    if (all->unmerged >= CONN_CLOSES_TURN) {
        all->unmerged = 0;
        large_pages_merge_free_blocks();
        handshake_thread_tidy(all->handshake_thread);
    }
    all->closed = 0;
    all->turn_ms = 0;
    all->turn++;
    all->taken = all->resumed = 0;
}

bool conns_drained(const struct conns *all)
{
    LIST_FOR_EACH(c, &all->open, struct conn, open_at) {
        if (conn_unsent(c) > 0) {
            return false;
        }
    }
    return conns_forward_drained(all);
}
