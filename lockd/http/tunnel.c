/* SPDX-License-Identifier: Apache-2.0
 *
 * tunnel.c -- see tunnel.h.
 *
 * Each direction has one buffer, and reads only while that is empty.  So backpressure passes
 * through, and one turn of the loop encrypts no more than READ_SIZE bytes.
 */
#include "lockd/http/tunnel.h"

#include "libclient/shared/wire/wire.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { READ_SIZE = 64 * 1024 };

/* One of the two sockets. */
struct side {
    ev_io io;
    struct wire_buffer unsent; /* For this socket. */
    bool at_end;               /* Nothing more will be read from it. */
};

struct tunnel {
    struct tunnel_config config;
    struct side outer, inner;
    ev_timer linger;
    bool begun;                  /* The first byte has shown whether the connection uses TLS. */
    struct tls_stream *stream;   /* NULL: it doesn't. */
    struct handshake_step *step; /* Not NULL: only the handshake thread may use `stream`. */
};

static bool would_block(void)
{
    return errno == EAGAIN || errno == EINTR;
}

/* False: the socket has failed. */
static bool flush(struct side *side)
{
    struct wire_buffer *b = &side->unsent;
    const ssize_t sent = b->size == 0 ? 0 : send(side->io.fd, b->data, b->size, MSG_NOSIGNAL);
    if (sent > 0) {
        b->size -= (size_t)sent;
        memmove(b->data, b->data + sent, b->size);
    }
    return !b->failed && (sent >= 0 || would_block());
}

static size_t receive(struct side *side, char *ret_data, size_t room)
{
    const ssize_t got = recv(side->io.fd, ret_data, room, /* flags= */ 0);
    side->at_end = got == 0 || (got < 0 && !would_block());
    return got > 0 ? (size_t)got : 0;
}

static void watch(struct tunnel *t, struct side *side, bool reads)
{
    const int events = (reads && !side->at_end ? EV_READ : 0) |
                       (side->unsent.size > 0 ? EV_WRITE : 0);
    ev_io_stop(t->config.loop, &side->io);
    ev_io_modify(&side->io, events);
    if (events != 0) {
        ev_io_start(t->config.loop, &side->io);
    }
}

/* Sends what it can, and decides what to wait for.  May free the tunnel. */
static void advance(struct tunnel *t)
{
    const bool has_stream = t->stream != NULL && t->step == NULL;
    const bool failed = has_stream && tls_stream_state(t->stream) == TLS_FAILED;
    if (has_stream) {
        size_t size = 0;
        const void *sealed = tls_stream_output(t->stream, &size);
        wire_append(&t->outer.unsent, sealed, size);
        tls_stream_sent(t->stream, size);
        t->outer.at_end |= tls_stream_state(t->stream) == TLS_ENDED;
    }
    if (!flush(&t->inner)) { /* libmicrohttpd has refused the request, and may have told why. */
        wire_buffer_free(&t->inner.unsent);
        t->outer.at_end = true;
    }
    if (!flush(&t->outer) || failed || (t->inner.at_end && t->outer.unsent.size == 0)) {
        t->config.ended(t->config.owner, failed ? tls_stream_why(t->stream) : NULL);
        return;
    }
    if (t->outer.at_end && t->inner.unsent.size == 0) {
        (void)shutdown(t->inner.io.fd, SHUT_WR);
    }
    watch(t, &t->outer, t->step == NULL && t->inner.unsent.size == 0 && t->outer.unsent.size == 0);
    watch(t, &t->inner, t->step == NULL && t->outer.unsent.size == 0);
}

static void on_handshake_step(void *owner, const void *content, size_t size)
{
    struct tunnel *t = owner;
    t->step = NULL;
    wire_append(&t->inner.unsent, content, size);
    advance(t);
}

static void take_from_outer(struct tunnel *t)
{
    char data[HANDSHAKE_STEP_BYTES_MAX], content[sizeof data + TLS_HELD_MAX];
    const size_t size = receive(&t->outer, data, sizeof data);
    if (size == 0) {
        return;
    }
    if (!t->begun && data[0] == TLS_FIRST_BYTE) {
        t->stream = tls_stream_accept(t->config.certificates);
        if (t->stream == NULL) {
            t->outer.at_end = true;
            return;
        }
        tls_stream_allow_no_certificate(t->stream); /* Probes have none. */
    }
    t->begun = true;
    if (t->stream == NULL) {
        wire_append(&t->inner.unsent, data, size);
    } else if (tls_stream_state(t->stream) == TLS_HANDSHAKING) {
        t->step = handshake_begin(t->config.handshakes, t->stream, data, size, t);
        t->outer.at_end = t->step == NULL;
    } else {
        wire_append(&t->inner.unsent, content, tls_stream_receive(t->stream, data, size, content));
    }
}

static void take_from_inner(struct tunnel *t)
{
    char data[READ_SIZE];
    const size_t size = receive(&t->inner, data, sizeof data);
    if (t->stream == NULL) {
        wire_append(&t->outer.unsent, data, size);
    } else if (!tls_stream_send(t->stream, data, size)) {
        t->inner.at_end = true;
    } else if (t->inner.at_end) {
        tls_stream_end(t->stream);
    }
}

static void on_ready(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop;
    struct tunnel *t = io->data;
    if ((events & EV_READ) != 0) {
        (io == &t->outer.io ? take_from_outer : take_from_inner)(t);
    }
    advance(t);
}

static void on_lingered(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    const struct tunnel *t = timer->data;
    t->config.ended(t->config.owner, /* failure= */ NULL);
}

/* --------------------------------------------------------------------- life */

struct handshake_thread *tunnel_handshakes_new(struct ev_loop *loop)
{
    return handshake_thread_new(loop, on_handshake_step);
}

struct tunnel *tunnel_new(const struct tunnel_config *config, int fd, int *ret_inner)
{
    struct tunnel *t = calloc(1, sizeof *t);
    int pair[2];
    if (t == NULL || socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC,
                                /* protocol= */ 0, pair) != 0) {
        free(t);
        tls_context_release(config->certificates);
        close(fd);
        return NULL;
    }
    t->config = *config;
    ev_io_init(&t->outer.io, on_ready, fd, EV_READ);
    ev_io_init(&t->inner.io, on_ready, pair[0], EV_READ);
    ev_timer_init(&t->linger, on_lingered, TUNNEL_LINGER_S, /* repeat= */ 0.0);
    t->outer.io.data = t->inner.io.data = t->linger.data = t;
    ev_io_start(config->loop, &t->outer.io);
    ev_io_start(config->loop, &t->inner.io);
    *ret_inner = pair[1];
    return t;
}

static void close_side(struct tunnel *t, struct side *side)
{
    ev_io_stop(t->config.loop, &side->io);
    close(side->io.fd);
    wire_buffer_free(&side->unsent);
}

void tunnel_free(struct tunnel *t)
{
    if (t == NULL) {
        return;
    }
    close_side(t, &t->outer);
    close_side(t, &t->inner);
    ev_timer_stop(t->config.loop, &t->linger);
    if (t->step != NULL) {
        handshake_abandon(t->step);
    } else {
        tls_stream_free(t->stream);
    }
    tls_context_release(t->config.certificates);
    free(t);
}

void tunnel_linger(struct tunnel *t)
{
    ev_timer_start(t->config.loop, &t->linger);
}

const struct tls_stream *tunnel_stream(const struct tunnel *t)
{
    return t->stream;
}
