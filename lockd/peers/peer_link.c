/* SPDX-License-Identifier: Apache-2.0
 *
 * peer_link.c -- the connection that this replica opens to another one.
 *
 *    timer expired     address known       connected      TLS agreed
 *     WAITING -> RESOLVING ---> CONNECTING ---> SHAKING ---> CONNECTED
 *        ^            |              |             |             |
 *        '------------+--------------+-------------+-------------'
 *              failed, refused, or broken: after a backoff
 *
 * Without TLS there is no state SHAKING.  While the cell moves to TLS, a peer that doesn't
 * answer a handshake is tried without TLS next time, and with it again as soon as it connects
 * to this replica that way.
 *
 * The backoff is jittered, and doubles each time.  There is none after a connection that has
 * lasted for PEER_STEADY_MS.  It also ends early when the peer connects to this replica, or
 * closes such a connection, because then the peer's state has changed.  If its port then
 * refuses connections, no replica is running there.  Paxos is notified at once, so that a
 * killed master soon has a successor.
 */
#include "lockd/peers/peer_internal.h"

#include "lockd/os/certificates.h"
#include "lockd/os/clock.h"
#include "lockd/os/listener.h"
#include "lockd/os/trace.h"
#include "paxos/base/hash.h"
#include "paxos/codec.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    OUT_BUFFER_KEPT = 4 * 1024 * 1024, /* A larger output buffer is freed when it is empty. */
    CHECK_MS = 500,                    /* Interval between checks for a stall. */
    RECEIVE_MAX = 4096,                /* Bytes received at once: nothing but refusals. */
    SEAL_MAX = 256 * 1024,             /* Bytes encrypted at once. */
};

/* ---------------------------------------------------------------- connecting */

static void set_timer(struct peer *p, uint64_t after_ms, uint64_t repeat_ms)
{
    ev_timer_stop(p->all->loop, &p->timer);
    ev_timer_set(&p->timer, (double)after_ms / 1000.0, (double)repeat_ms / 1000.0);
    ev_timer_start(p->all->loop, &p->timer);
}

/* Empties the output queue, and frees its buffer if that is large. */
static void reset_output(struct peer *p)
{
    p->out_size = p->out_sent = 0;
    if (p->out_capacity > OUT_BUFFER_KEPT) {
        free(p->out);
        p->out = NULL;
        p->out_capacity = 0;
    }
}

static void close_socket(struct peer *p)
{
    ev_io_stop(p->all->loop, &p->reader);
    ev_io_stop(p->all->loop, &p->writer);
    if (p->fd >= 0) {
        close(p->fd);
        p->fd = -1;
    }
    tls_stream_free(p->tls);
    p->tls = NULL;
    /* A frame that was sent in part can't be continued on another connection. */
    reset_output(p);
}

static void dial_after_backoff(struct peer *p)
{
    const uint64_t wait_ms = rng_between(&p->all->rng, p->backoff_ms / 2, p->backoff_ms);
    trace_event(TRACE_DEBUG, "peer.backoff", trace_number("replica", p->id),
                trace_number("wait_ms", wait_ms));
    p->backoff_ms *= 2;
    if (p->backoff_ms > PEER_BACKOFF_MS_MAX) {
        p->backoff_ms = PEER_BACKOFF_MS_MAX;
    }
    p->state = PEER_WAITING;
    set_timer(p, wait_ms, /* repeat_ms= */ 0);
}

void peer_link_dial(struct peer *p)
{
    p->has_hung_up = false;
    p->state = PEER_WAITING;
    set_timer(p, /* after_ms= */ 0, /* repeat_ms= */ 0);
}

/* Has TLS failed because the two sides aren't members of one cell?  A certificate that has merely
 * expired shows nothing of the kind. */
static bool tls_denies_membership(const struct tls_stream *tls)
{
    if (tls == NULL || tls_stream_state(tls) != TLS_FAILED) {
        return false;
    }
    const enum tls_fault fault = tls_stream_fault(tls);
    return fault == TLS_FAULT_OWN_REFUSED || fault == TLS_FAULT_UNTRUSTED ||
           fault == TLS_FAULT_WRONG_NAME;
}

static bool line_denies_membership(const char *line)
{
    static const char *const denials[] = {HELLO_OTHER_NAME, HELLO_OTHER_REPLICA, HELLO_REMOVED,
                                          HELLO_NO_MEMBER};
    for (size_t i = 0; i < sizeof denials / sizeof denials[0]; i++) {
        if (strncmp(line, denials[i], strlen(denials[i])) == 0) {
            return true;
        }
    }
    return false;
}

static void on_denied(struct peer *p)
{
    p->may_descend = p->tls == NULL || tls_stream_fault(p->tls) != TLS_FAULT_UNTRUSTED;
    if (p->all->handler.refuses(p->all->handler.context, p->id) && p->may_descend) {
        inquiry_begin(p);
    }
}

static void on_dial_failed(struct peer *p, const char *reason)
{
    assert(p->state != PEER_CONNECTED);
    p->failing_ms = p->failing_ms != 0 ? p->failing_ms : clock_boottime_ms();
    if (strncmp(p->failure, reason, sizeof p->failure - 1) != 0) {
        snprintf(p->failure, sizeof p->failure, "%s", reason);
        trace_event(TRACE_WARN, "peer.unreachable", trace_number("replica", p->id),
                    trace_text("address", p->address), trace_text("reason", reason));
    }
    if (tls_denies_membership(p->tls)) {
        on_denied(p);
    }
    close_socket(p);
    dial_after_backoff(p);
}

static void on_dial_error(struct peer *p, int error)
{
    on_dial_failed(p, strerror(error));
    if (error == ECONNREFUSED && !p->is_guess) {
        p->all->handler.gone(p->all->handler.context, clock_boottime_ms(), p->id);
    }
}

/* Sends what TLS has to say, which is little: the socket has room for it. */
static void flush_tls(struct peer *p)
{
    size_t size = 0;
    const void *output = tls_stream_output(p->tls, &size);
    const ssize_t sent = size > 0 ? send(p->fd, output, size, MSG_NOSIGNAL | MSG_DONTWAIT) : 0;
    tls_stream_sent(p->tls, sent > 0 ? (size_t)sent : 0);
}

/* Like recv(), for the content of a connection with or without TLS. */
static ssize_t receive(struct peer *p, char ret_text[RECEIVE_MAX + TLS_HELD_MAX])
{
    char sealed[RECEIVE_MAX];
    if (p->tls == NULL) {
        return recv(p->fd, ret_text, RECEIVE_MAX, MSG_DONTWAIT);
    }
    const ssize_t got = recv(p->fd, sealed, sizeof sealed, MSG_DONTWAIT);
    if (got <= 0) {
        return got;
    }
    const size_t size = tls_stream_receive(p->tls, sealed, (size_t)got, ret_text);
    errno = EAGAIN;
    return size > 0                                ? (ssize_t)size
           : tls_stream_state(p->tls) == TLS_READY ? -1 /* For instance a new key. */
                                                   : 0;
}

/* A peer that refuses this replica sends the reason before it closes the connection (hello.h).
 * Logs the reason once.  The connection is still retried, because the reason may not last.
 * False: there was none. */
static bool log_refusal(struct peer *p, const char *text, ssize_t got)
{
    char line[HELLO_REFUSAL_MAX];
    size_t size = 0;
    while (got > 0 && size < (size_t)got && size < sizeof line - 1 && text[size] >= ' ' &&
           text[size] <= '~') {
        line[size] = text[size];
        size++;
    }
    line[size] = '\0';
    if (size > 0 && strcmp(line, p->refusal) != 0) {
        memcpy(p->refusal, line, size + 1);
        trace_event(TRACE_WARN, "peer.refuses", trace_number("replica", p->id),
                    trace_text("address", p->address), trace_text("reason", line));
    }
    return size > 0;
}

/* `text` has the `got` bytes that were received last; there may be none. */
static void end_connection(struct peer *p, const char *reason, const char *text, ssize_t got)
{
    assert(p->state == PEER_CONNECTED);
    /* With TLS 1.3, the refusal of this side's certificate arrives after the handshake. */
    const bool is_denied = tls_denies_membership(p->tls);
    if (is_denied) {
        text = tls_stream_why(p->tls);
        got = (ssize_t)strlen(text);
    }
    const bool refused = log_refusal(p, text, got);
    if (is_denied || (refused && line_denies_membership(p->refusal))) {
        on_denied(p);
    }
    trace_event(refused ? TRACE_DEBUG : TRACE_WARN, "peer.disconnected",
                trace_number("replica", p->id), trace_text("address", p->address),
                trace_text("reason", reason));
    close_socket(p);
    if (clock_boottime_ms() - p->connected_ms >= PEER_STEADY_MS) {
        p->backoff_ms = PEER_BACKOFF_MS_MIN;
        peer_link_dial(p);
    } else if (p->has_hung_up) {
        peer_link_dial(p); /* Both connections have ended, so its process probably has. */
    } else {
        /* The peer accepts connections and closes them, as it does when it refuses the
         * hello. */
        dial_after_backoff(p);
    }
}

static void on_broken(struct peer *p, const char *reason)
{
    char text[RECEIVE_MAX + TLS_HELD_MAX];
    const ssize_t got = receive(p, text);
    end_connection(p, reason, text, got);
}

/* Detects a dead host even while nothing is sent. */
static void set_options(int fd)
{
    const int on = 1;
    const int idle_s = 5;
    const int interval_s = 1;
    const int probes = 3;
    const unsigned stall_ms = PEER_STALL_MS;
    listener_socket_options(fd);
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &stall_ms, sizeof stall_ms);
}

static void send_hello(struct peer *p);

/* Returns this replica's certificates if the next connection uses TLS, else NULL. */
static struct tls_context *certificates(const struct peer *p)
{
    const struct peers *all = p->all;
    return p->plain && !all->config.tls_only ? NULL
                                             : all->handler.certificates(all->handler.context);
}

static void begin_tls(struct peer *p, struct tls_context *context)
{
    char uri[CERTIFICATES_URI_MAX];
    certificates_uri(p->all->config.config->cell, p->id, uri);
    p->tls = tls_stream_connect(context, /* host= */ NULL, uri, /* ticket= */ NULL);
    if (p->tls == NULL) {
        on_dial_failed(p, "out of memory");
        return;
    }
    p->state = PEER_SHAKING;
    flush_tls(p);
    ev_io_stop(p->all->loop, &p->writer);
    ev_io_start(p->all->loop, &p->reader);
    set_timer(p, PEER_CONNECT_MS, /* repeat_ms= */ 0);
}

static void on_connected(struct peer *p);

static void continue_tls(struct peer *p)
{
    char sealed[RECEIVE_MAX], none[RECEIVE_MAX + TLS_HELD_MAX];
    const ssize_t got = recv(p->fd, sealed, sizeof sealed, MSG_DONTWAIT);
    if (got < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) {
        return;
    }
    if (got > 0) {
        (void)tls_stream_receive(p->tls, sealed, (size_t)got, none);
        flush_tls(p);
    }
    const enum tls_state state = tls_stream_state(p->tls);
    if (got > 0 && state == TLS_READY) {
        on_connected(p);
    } else if (got <= 0 || state != TLS_HANDSHAKING) {
        /* A replica without TLS answers with text, or only closes the connection. */
        p->plain = got <= 0 || (sealed[0] >= ' ' && sealed[0] <= '~');
        on_dial_failed(p, got > 0
                              ? tls_stream_why(p->tls)
                              : "it closed the connection when this replica began with TLS");
    }
}

static void on_connected(struct peer *p)
{
    struct ev_loop *loop = p->all->loop;
    p->state = PEER_CONNECTED;
    p->plain = false;
    p->failure[0] = '\0';
    p->failing_ms = 0;
    p->connected_ms = p->progress_ms = clock_boottime_ms();
    trace_event(p->refusal[0] == '\0' ? TRACE_INFO : TRACE_DEBUG, "peer.connected",
                trace_number("replica", p->id), trace_text("address", p->address),
                trace_text("tls", p->tls != NULL ? "yes" : "no"));
    ev_io_stop(loop, &p->writer);
    ev_io_start(loop, &p->reader);
    set_timer(p, CHECK_MS, CHECK_MS);
    send_hello(p);
}

static void on_socket_connected(struct peer *p)
{
    struct tls_context *context = certificates(p);
    if (context != NULL) {
        begin_tls(p, context);
    } else {
        on_connected(p);
    }
}

void peer_link_upgrade(struct peer *p)
{
    p->plain = false;
    if (p->state == PEER_CONNECTED && p->tls == NULL && certificates(p) != NULL) {
        peer_link_redial(p);
    }
}

void peer_link_redial(struct peer *p)
{
    if (p->state == PEER_SHAKING || p->state == PEER_CONNECTED) {
        close_socket(p);
        peer_link_dial(p);
    }
}

void peer_link_revoke(struct peer *p, const struct tls_context *context)
{
    const bool is_ready = p->state == PEER_CONNECTED && p->tls != NULL;
    const char *refusal = is_ready ? tls_stream_judge(p->tls, context).refusal : NULL;
    if (refusal != NULL) {
        end_connection(p, refusal, /* text= */ NULL, /* got= */ 0);
    }
}

static void connect_to(struct peer *p, const struct address *address)
{
    struct ev_loop *loop = p->all->loop;
    p->resolved = *address;
    p->fd = socket(address->storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC,
                   IPPROTO_TCP);
    if (p->fd < 0) {
        on_dial_error(p, errno);
        return;
    }
    set_options(p->fd);
    ev_io_set(&p->reader, p->fd, EV_READ);
    ev_io_set(&p->writer, p->fd, EV_WRITE);
    p->state = PEER_CONNECTING;
    if (connect(p->fd, (const struct sockaddr *)&address->storage, address->size) == 0) {
        on_socket_connected(p);
    } else if (errno == EINPROGRESS) {
        set_timer(p, PEER_CONNECT_MS, /* repeat_ms= */ 0);
        ev_io_start(loop, &p->writer);
    } else {
        on_dial_error(p, errno);
    }
}

/* Looks names up again for each attempt, because the replica may have moved. */
static void dial(struct peer *p)
{
    struct address address;
    assert(p->state == PEER_WAITING && p->fd < 0);
    if (address_numeric(p->address, &address)) {
        connect_to(p, &address);
        return;
    }
    p->state = PEER_RESOLVING;
    if (!resolver_ask(p->all->resolver, p->address, p->id)) {
        on_dial_failed(p, "out of memory");
    }
}

/* Dials the address that has worked, and after a failure the next one of the name. */
static void connect_to_one(struct peer *p, const struct addrinfo *list)
{
    const struct addrinfo *last = list;
    while (last != NULL && (last->ai_addrlen != p->resolved.size ||
                            memcmp(last->ai_addr, &p->resolved.storage, p->resolved.size) != 0)) {
        last = last->ai_next;
    }
    const bool has_worked = last != NULL && p->failing_ms == 0;
    const struct addrinfo *next = last != NULL && last->ai_next != NULL ? last->ai_next : list;
    const struct addrinfo *chosen = has_worked ? last : next;
    struct address address = {.size = chosen->ai_addrlen};
    memcpy(&address.storage, chosen->ai_addr, chosen->ai_addrlen);
    p->is_guess = !has_worked && list->ai_next != NULL;
    connect_to(p, &address);
}

void peer_link_resolved(void *context, uint64_t ticket, const char *error,
                        const struct addrinfo *list)
{
    struct peer *p = peer_find(context, (paxos_id)ticket);
    if (p == NULL) {
        return; /* No longer a member. */
    }
    assert(p->state == PEER_RESOLVING);
    if (error != NULL) {
        on_dial_failed(p, error);
    } else {
        connect_to_one(p, list);
    }
}

const struct address *peers_route(struct peers *all, paxos_id id, struct tls_context **ret_tls)
{
    static const struct address unknown = {.size = 0};
    const struct peer *p = id != 0 ? peer_find(all, id) : NULL;
    const bool is_plain = p == NULL || (p->state == PEER_CONNECTED && p->tls == NULL);
    *ret_tls = is_plain ? NULL : all->handler.certificates(all->handler.context);
    return p != NULL ? &p->resolved : &unknown;
}

/* ------------------------------------------------------------------- sending */

static size_t unsent(const struct peer *p)
{
    size_t sealed = 0;
    if (p->tls != NULL) {
        (void)tls_stream_output(p->tls, &sealed);
    }
    return p->out_size - p->out_sent + sealed;
}

/* Encrypts the next part of the output, if nothing is left of the last one, and sends it. */
static ssize_t send_with_tls(struct peer *p)
{
    size_t size = 0;
    const void *output = tls_stream_output(p->tls, &size);
    if (size == 0) {
        const size_t left = p->out_size - p->out_sent;
        const size_t chunk = left < SEAL_MAX ? left : (size_t)SEAL_MAX;
        if (!tls_stream_send(p->tls, p->out + p->out_sent, chunk)) {
            errno = EPROTO;
            return -1;
        }
        p->out_sent += chunk;
        output = tls_stream_output(p->tls, &size);
    }
    const ssize_t sent = send(p->fd, output, size, MSG_NOSIGNAL | MSG_DONTWAIT);
    tls_stream_sent(p->tls, sent > 0 ? (size_t)sent : 0);
    return sent;
}

static ssize_t send_chunk(struct peer *p)
{
    if (p->tls != NULL) {
        return send_with_tls(p);
    }
    const ssize_t sent = send(p->fd, p->out + p->out_sent, p->out_size - p->out_sent,
                              MSG_NOSIGNAL | MSG_DONTWAIT);
    p->out_sent += sent > 0 ? (size_t)sent : 0;
    return sent;
}

static void send_output(struct peer *p)
{
    ssize_t sent = 0;
    do {
        sent = send_chunk(p);
    } while (sent > 0 && p->tls != NULL && unsent(p) > 0);
    if (sent < 0 && errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR) {
        on_broken(p, strerror(errno));
        return;
    }
    if (sent > 0) {
        p->progress_ms = clock_boottime_ms();
    }
    if (unsent(p) > 0) {
        ev_io_start(p->all->loop, &p->writer);
        return;
    }
    ev_io_stop(p->all->loop, &p->writer);
    reset_output(p);
}

/* Returns room for `size` more bytes in the queue, or NULL. */
static uint8_t *reserve(struct peer *p, size_t size)
{
    if (unsent(p) + size > p->all->config.config->peer_queue_max_bytes) {
        return NULL;
    }
    /* Move the unsent output only if it is at most half of the buffer.  Otherwise it would be
     * moved again and again for a slow peer. */
    const size_t left = p->out_size - p->out_sent;
    if (p->out_size + size > p->out_capacity && p->out_sent > 0 && p->out_sent >= left) {
        memmove(p->out, p->out + p->out_sent, left);
        p->out_size -= p->out_sent;
        p->out_sent = 0;
    }
    if (p->out_size + size > p->out_capacity) {
        const size_t doubled = 2 * p->out_capacity;
        const size_t needed = p->out_size + size;
        const size_t capacity = doubled > needed ? doubled : needed;
        uint8_t *out = realloc(p->out, capacity);
        if (out == NULL) {
            return NULL;
        }
        p->out = out;
        p->out_capacity = capacity;
    }
    return p->out + p->out_size;
}

static void send_hello(struct peer *p)
{
    const struct peers *all = p->all;
    const struct config *config = all->config.config;
    struct hello hello = {.from = config->replica, .to = p->id, .build = HELLO_BUILD};
    snprintf(hello.cell, sizeof hello.cell, "%s", config->cell);
    static_assert((int)CONFIG_LISTENERS_MAX <= (int)HELLO_CLIENTS_MAX,
                  "every port is announced");
    memcpy(hello.clients, all->config.clients,
           all->config.clients_count * sizeof *all->config.clients);
    hello.clients_count = all->config.clients_count;

    uint8_t *at = reserve(p, HELLO_MAX);
    if (at == NULL) {
        on_broken(p, "out of memory");
        return;
    }
    struct writer w = writer_over(at, HELLO_MAX);
    hello_encode(&hello, &w);
    assert(!w.failed);
    p->out_size += w.size;
    send_output(p);
}

/* Queues the bytes that were written to what reserve() has returned. */
static void add_output(struct peer *p, size_t size)
{
    if (unsent(p) == 0) {
        p->progress_ms = clock_boottime_ms(); /* A stall is counted from here. */
    }
    p->out_size += size;
}

void peers_send(struct peers *all, const struct paxos_message *message)
{
    struct peer *p = peer_find(all, message->to);
    if (p == NULL || p->state != PEER_CONNECTED) {
        return;
    }
    const size_t size = paxos_frame_size(message);
    uint8_t *at = reserve(p, size);
    if (at == NULL) {
        trace_event(TRACE_WARN, "peer.queue_full", trace_number("replica", p->id),
                    trace_number("queued", unsent(p)));
        return;
    }
    struct writer w = writer_over(at, size);
    paxos_frame_encode(message, &w);
    assert(!w.failed && w.size == size);
    add_output(p, size);
}

bool peers_send_side(struct peers *all, paxos_id to, struct bytes message)
{
    struct peer *p = peer_find(all, to);
    const size_t size = INBOUND_SIDE_HEAD + message.size;
    if (p == NULL || p->state != PEER_CONNECTED || p->build != HELLO_BUILD ||
        unsent(p) >= PEER_SIDE_BACKLOG || message.size > INBOUND_SIDE_MAX) {
        return false;
    }
    uint8_t *at = reserve(p, size);
    if (at == NULL) {
        return false;
    }
    struct writer w = writer_over(at, size);
    write_u32(&w, (uint32_t)(size - PAXOS_FRAME_HEAD));
    write_u8(&w, INBOUND_SIDE);
    write_u64(&w, hash64(message.data, message.size));
    write_raw(&w, message.data, message.size);
    add_output(p, size);
    peers_flush(all);
    return true;
}

void peers_flush(struct peers *all)
{
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        struct peer *p = &all->peer[i];
        if (p->id != 0 && p->state == PEER_CONNECTED && unsent(p) > 0 &&
            !ev_is_active(&p->writer)) {
            send_output(p);
        }
    }
}

/* -------------------------------------------------------------------- events */

static void on_writable(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop;
    (void)events;
    struct peer *p = io->data;
    if (p->state == PEER_CONNECTED) {
        send_output(p);
        return;
    }
    assert(p->state == PEER_CONNECTING);
    int error = 0;
    socklen_t size = sizeof error;
    if (getsockopt(p->fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0) {
        error = errno;
    }
    if (error != 0) {
        on_dial_error(p, error);
    } else {
        on_socket_connected(p);
    }
}

static void on_readable(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop;
    (void)events;
    struct peer *p = io->data;
    if (p->state == PEER_SHAKING) {
        continue_tls(p);
        return;
    }
    char text[RECEIVE_MAX + TLS_HELD_MAX];
    const ssize_t got = receive(p, text);
    if (got >= 0) { /* The only data that a peer sends here is a refusal. */
        end_connection(p, "the peer closed the connection", text, got);
    } else if (errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR) {
        end_connection(p, strerror(errno), text, got);
    }
}

static void on_timer(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    struct peer *p = timer->data;
    switch (p->state) {
    case PEER_WAITING:
        dial(p);
        break;
    case PEER_RESOLVING:
        break;
    case PEER_CONNECTING:
    case PEER_SHAKING:
        on_dial_failed(p, "the connection timed out");
        break;
    case PEER_CONNECTED:
        if (clock_boottime_ms() - p->connected_ms >= PEER_STEADY_MS) {
            p->backoff_ms = PEER_BACKOFF_MS_MIN;
            p->refusal[0] = '\0';
        }
        if (unsent(p) > 0 && clock_boottime_ms() - p->progress_ms >= PEER_STALL_MS) {
            on_broken(p, "the peer has received nothing for too long");
        }
        break;
    }
}

/* ----------------------------------------------------------------- lifecycle */

void peer_link_init(struct peer *p)
{
    p->fd = -1;
    p->state = PEER_WAITING;
    p->backoff_ms = PEER_BACKOFF_MS_MIN;
    ev_init(&p->reader, on_readable);
    ev_init(&p->writer, on_writable);
    ev_init(&p->timer, on_timer);
    p->reader.data = p->writer.data = p->timer.data = p;
}

void peer_link_free(struct peer *p)
{
    close_socket(p);
    ev_timer_stop(p->all->loop, &p->timer);
    free(p->out);
}
