/* SPDX-License-Identifier: Apache-2.0
 *
 * tls.c -- TLS between the socket of a connection and everything else.
 *
 *     socket --> read.c --> conn_tls_open() --> lines
 *     socket <-- output.c <-- conn_tls_seal() <-- replies
 *
 * A handshake costs as much as hundreds of requests.  So another thread runs it, and clients
 * that are connected don't notice a flood of new ones.  Only a connection that has sent
 * something gets a stream, which is the part that needs memory.  The numbers of streams that
 * are with the thread, and that wait for their clients, are limited:
 *
 *     readable --> shaking --> (thread) --> awaited --> readable --> ... --> OPEN
 */
#include "lockd/clients/conn/internal.h"

#include "lockd/os/certificates.h"
#include "lockd/os/clock.h"
#include "lockd/os/handshake_thread.h"
#include "lockd/os/trace.h"
#include "paxos/base/min_max.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

enum {
    SEAL_MAX = CONN_READ_SIZE, /* Bytes of output that are encrypted at once. */
    STEPS_MAX = 64,            /* Handshakes that the thread has to do, at most. */
};

/* ------------------------------------------------------------------- queues */

static void leave_queue(struct conn *c)
{
    struct conns *all = c->all;
    if (c->queued || c->awaited) {
        list_unlink(&c->shaking_at);
    }
    all->awaited_count -= c->awaited;
    c->queued = c->awaited = false;
}

/* Handshakes that have begun come first: each frees a slot for another. */
void conn_tls_queue(struct conn *c)
{
    struct conns *all = c->all;
    leave_queue(c);
    ev_io_stop(all->loop, &c->reader);
    c->queued = true;
    if (c->tls != NULL) {
        list_push_front(&all->shaking, &c->shaking_at);
    } else {
        list_push_back(&all->shaking, &c->shaking_at);
    }
}

static void await_client(struct conn *c)
{
    struct conns *all = c->all;
    c->awaited = true;
    all->awaited_count++;
    list_push_back(&all->awaited, &c->shaking_at);
    ev_io_start(all->loop, &c->reader);
}

static bool has_stalled(const struct conn *c, uint64_t now_ms)
{
    return now_ms - c->active_ms >= CONN_STALLED_MS;
}

/* The queue must not be empty. */
static struct conn *first_in(const struct list *queue)
{
    return LIST_ELEMENT(queue->next, struct conn, shaking_at);
}

/* Can the first handshake of the queue continue?  A new one needs a slot. */
static bool can_continue(const struct conns *all, uint64_t now_ms)
{
    return !list_empty(&all->shaking) &&
           (first_in(&all->shaking)->tls != NULL || all->awaited_count < CONN_HANDSHAKES_MAX ||
            has_stalled(first_in(&all->awaited), now_ms));
}

/* --------------------------------------------------------------- handshakes */

static void on_step(void *owner, const void *content, size_t size);

bool conn_tls_begin(struct conn *c, struct tls_context *context, uint64_t now_ms)
{
    struct conns *all = c->all;
    if (all->content == NULL) {
        all->content = malloc(CONN_READ_SIZE + TLS_HELD_MAX);
    }
    if (all->handshake_thread == NULL) {
        all->handshake_thread = handshake_thread_new(all->loop, on_step);
    }
    c->tls_context = context;
    c->state = CONN_SHAKING;
    c->line_ms = now_ms;
    return all->content != NULL && all->handshake_thread != NULL;
}

static void update_sealed(struct conn *c);

void conn_tls_connect(struct conn *c, const char *uri, struct tls_ticket *ticket, uint64_t now_ms)
{
    if (conn_tls_begin(c, c->tls_context, now_ms)) {
        c->tls = tls_stream_connect(c->tls_context, /* host= */ NULL, uri, ticket);
    }
    if (c->tls == NULL) {
        conn_kill(c, "out of memory");
        return;
    }
    update_sealed(c);
    await_client(c);
}

static void count_buffer(struct conn *c, size_t *counted, size_t bytes)
{
    const size_t before = *counted;
    *counted = bytes;
    c->all->buffered += bytes - before;
    if (bytes > before) {
        conns_note_growth(c->all, bytes);
    }
}

/* An unfinished record is input like an unfinished line. */
static void count_record(struct conn *c, bool is_held)
{
    count_buffer(c, &c->record_bytes, is_held ? TLS_HELD_MAX : 0);
}

void conn_tls_free(struct conn *c)
{
    count_record(c, /* is_held= */ false);
    leave_queue(c);
    if (c->step != NULL) {
        handshake_abandon(c->step);
        c->step = NULL;
        c->tls = NULL;
    }
    if (c->tls != NULL && conn_unsent(c) == 0 && conn_tls_end(c)) {
        size_t size = 0;
        const void *end = tls_stream_output(c->tls, &size);
        const ssize_t sent = send(c->fd, end, size, MSG_NOSIGNAL | MSG_DONTWAIT);
        (void)sent; /* The connection ends anyway. */
    }
    tls_stream_free(c->tls);
    tls_context_release(c->tls_context);
    c->tls = NULL;
    c->tls_context = NULL;
    c->sealed = 0;
    count_buffer(c, &c->sealed_bytes, /* bytes= */ 0);
}

static void update_sealed(struct conn *c)
{
    (void)tls_stream_output(c->tls, &c->sealed);
    if (c->sealed > 0) {
        conn_mark_dirty(c);
    }
}

/* Finds out who the client is.  False: it is refused. */
static bool identify(struct conn *c, uint64_t now_ms)
{
    struct conns *all = c->all;
    char name[TLS_NAME_MAX], error[CERTIFICATES_PROBLEM_MAX];
    struct certified who;
    if (!conn_judge(c)) { /* The files may have changed since the handshake began. */
        return false;
    }
    if (!tls_stream_name(c->tls, 0, name)) {
        return true; /* The port demands no certificate. */
    }
    if (conn_is_link(c)) {
        conn_link_send_origin(c);
    }
    if (c->port == CONN_PORT_PEERS) {
        return c->state == CONN_OPEN; /* The certificate is a replica's, and not the client's. */
    }
    if (c->zookeeper && certificates_admit_to_znodes(c->tls, error)) {
        return true; /* Its subject becomes an identity, and it gets no principal. */
    }
    if (c->zookeeper || !certificates_identify(all->config, c->tls, &who, error)) {
        conn_log_refusal(c, now_ms, error);
        conn_refuse_all(c, now_ms, WIRE_DENIED, error);
        return false;
    }
    if (who.principal[0] != '\0' || who.replica[0] != '\0') {
        c->stranger = false;
        conn_set_user(c, who.replica[0] != '\0' ? who.replica : who.principal);
        all->handler.identified(all->handler.context, c->number, &who);
    }
    return true;
}

static void on_shaken(struct conn *c, uint64_t now_ms, const void *content, size_t size)
{
    c->state = CONN_OPEN;
    c->line_ms = 0;
    ev_io_start(c->all->loop, &c->reader);
    if (!identify(c, now_ms)) {
        return;
    }
    if (size > 0) {
        memcpy(c->all->content, content, size);
        conn_on_received(c, c->all->content, (ssize_t)size);
    }
    if (c->state == CONN_OPEN && !c->held && conn_tls_is_over(c)) {
        conn_on_received(c, NULL, 0);
    }
}

/* After a fail-over, thousands of clients may wait for their handshakes.  Those that have given
 * up must not cost the time that the others need. */
static bool has_left(const struct conn *c)
{
    char byte;
    return recv(c->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
}

/* Gives what the client has sent to the thread. */
static void continue_handshake(struct conn *c, uint64_t now_ms)
{
    struct conns *all = c->all;
    const ssize_t got = recv(c->fd, all->read_buffer, HANDSHAKE_STEP_BYTES_MAX, MSG_DONTWAIT);
    if (got <= 0 && (got == 0 || (errno != EAGAIN && errno != EINTR))) {
        conn_kill(c, got == 0 ? "end of input" : strerror(errno));
        return;
    }
    if (c->tls == NULL && has_left(c)) {
        conn_kill(c, "end of input");
        return;
    }
    if (got > 0 && c->tls == NULL && all->read_buffer[0] != TLS_FIRST_BYTE) {
        conn_log_refusal(c, now_ms, "it doesn't speak TLS, which this port requires");
        conn_refuse_all(c, now_ms, WIRE_DENIED,
                        "this port requires TLS; give the client the file of a CA, such as lockctl "
                        "--ca FILE");
        return;
    }
    c->active_ms = now_ms;
    if (got <= 0) {
        await_client(c);
        return;
    }
    if (c->sealed > 0) { /* To send the rest, the loop would need the stream meanwhile. */
        conn_kill(c, "the client doesn't read the answers to its handshake");
        return;
    }
    if (c->tls == NULL) {
        c->tls = tls_stream_accept(c->tls_context);
        if (c->tls != NULL && c->port != CONN_PORT_PEERS &&
            all->config->listeners[c->port].tls.client_cert_optional) {
            tls_stream_allow_no_certificate(c->tls);
        }
    }
    if (c->tls != NULL) {
        c->step = handshake_begin(all->handshake_thread, c->tls, all->read_buffer, (size_t)got, c);
    }
    if (c->step == NULL) {
        conn_kill(c, "out of memory");
    }
}

/* The thread has given the stream back. */
static void on_step(void *owner, const void *content, size_t size)
{
    struct conn *c = owner;
    const uint64_t now_ms = clock_boottime_ms();
    c->step = NULL;
    c->active_ms = now_ms;
    if (tls_stream_state(c->tls) == TLS_HANDSHAKING) {
        await_client(c);
    } else if (tls_stream_state(c->tls) == TLS_FAILED && conn_is_link(c)) {
        conn_kill(c, tls_stream_why(c->tls));
    } else if (tls_stream_state(c->tls) == TLS_FAILED) {
        conn_log_refusal(c, now_ms, tls_stream_why(c->tls));
        conn_linger(c, now_ms);
    } else {
        on_shaken(c, now_ms, content, size);
    }
    if (c->tls != NULL) {
        update_sealed(c);
        count_record(c, c->state == CONN_OPEN && tls_stream_holds_input(c->tls));
    }
}

void conns_shake_hands(struct conns *all)
{
    const uint64_t now_ms = list_empty(&all->shaking) ? 0 : clock_boottime_ms();
    while (can_continue(all, now_ms) &&
           handshake_steps_pending(all->handshake_thread) < STEPS_MAX) {
        struct conn *c = first_in(&all->shaking);
        if (c->tls == NULL && all->awaited_count >= CONN_HANDSHAKES_MAX) {
            conn_kill(first_in(&all->awaited),
                      "its handshake has stalled, and other clients are waiting");
        }
        leave_queue(c);
        continue_handshake(c, now_ms);
    }
}

/* -------------------------------------------------------------------- bytes */

bool conn_tls_is_over(const struct conn *c)
{
    return c->tls != NULL && tls_stream_state(c->tls) != TLS_READY;
}

ssize_t conn_tls_open(struct conn *c, const char *sealed, size_t size, char **ret_at)
{
    struct conns *all = c->all;
    const size_t got = tls_stream_receive(c->tls, sealed, size, all->content);
    update_sealed(c); /* The other side may have asked for new keys. */
    count_record(c, tls_stream_holds_input(c->tls));
    *ret_at = all->content;
    if (got > 0 && c->in_size > 0) {
        const size_t needed = c->in_size + got;
        if (needed > c->in_capacity && !conn_reserve_input(c, 2 * needed)) {
            return -EAGAIN;
        }
        *ret_at = memcpy(c->in + c->in_size, all->content, got);
    }
    return got > 0 ? (ssize_t)got : -EAGAIN;
}

/* Encrypts one record, rather than one for each reply. */
static bool seal_output(struct conn *c)
{
    struct conns *all = c->all;
    struct iovec vectors[CONN_VECTORS];
    const size_t count = conn_gather(c, vectors);
    size_t size = 0;
    const char *from = all->read_buffer;
    for (size_t i = 0; i < count && size < SEAL_MAX; i++) {
        const size_t room = SEAL_MAX - size;
        const size_t taken = vectors[i].iov_len < room ? vectors[i].iov_len : room;
        if (count == 1) {
            from = vectors[i].iov_base;
        } else {
            memcpy(all->read_buffer + size, vectors[i].iov_base, taken);
        }
        size += taken;
    }
    if (size > 0 && !tls_stream_send(c->tls, from, size)) {
        return false;
    }
    conn_mark_sent(c, size);
    return true;
}

struct iovec conn_tls_seal(struct conn *c)
{
    const enum tls_state state = tls_stream_state(c->tls);
    if (c->sealed == 0 && conn_unsent(c) > 0 &&
        (state == TLS_HANDSHAKING || state == TLS_FAILED || !seal_output(c))) {
        conn_kill(c, "TLS failed");
        return (struct iovec){.iov_base = NULL};
    }
    struct iovec out = {.iov_base = NULL};
    out.iov_base = (void *)tls_stream_output(c->tls, &out.iov_len);
    c->sealed = out.iov_len;
    return out;
}

void conn_tls_sent(struct conn *c, size_t size)
{
    const size_t held = max_of(c->sealed_bytes, c->sealed); /* It is freed only as a whole. */
    tls_stream_sent(c->tls, size);
    c->sealed -= size;
    count_buffer(c, &c->sealed_bytes, c->sealed > 0 ? held : 0);
}

bool conn_tls_end(struct conn *c)
{
    if (c->tls == NULL) {
        return false;
    }
    const size_t before = c->sealed;
    tls_stream_end(c->tls);
    update_sealed(c);
    return c->sealed > before;
}
