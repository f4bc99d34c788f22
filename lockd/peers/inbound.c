/* SPDX-License-Identifier: Apache-2.0
 *
 * inbound.c -- see inbound.h.
 */
#include "lockd/peers/inbound.h"

#include "lockd/os/certificates.h"
#include "lockd/os/clock.h"
#include "lockd/os/recent.h"
#include "lockd/os/handshake_thread.h"
#include "lockd/os/trace.h"
#include "paxos/base/hash.h"
#include "paxos/base/list.h"
#include "paxos/codec.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { PEEK_EVERY_MS = 20 };

struct inbound {
    struct list at;
    struct inbounds *all;
    ev_io io;          /* Started after the first byte; see await_first_byte(). */
    ev_timer peek;     /* Until the first byte. */
    ev_timer deadline; /* For the hello. */
    int fd;            /* -1: closed, to be freed. */
    bool begun;        /* Its first byte has shown whether it uses TLS. */
    struct tls_stream *tls; /* NULL: it doesn't. */
    enum inbound_proof proof; /* Known with the hello. */
    struct handshake_step *step; /* Not NULL: only another thread may use `tls`. */
    paxos_id peer;     /* 0: no hello yet, or replaced by a newer connection. */
    struct address address;
    char from[ADDRESS_MAX];
    uint8_t *data;
    size_t size, capacity;
};

struct inbounds {
    struct ev_loop *loop;
    struct inbound_handler handler;
    struct list list;
    uint32_t count;
    struct recent refused;
    char cell[STORE_CELL_MAX];
    char ancestors[HELLO_REFUSAL_MAX];
    paxos_id replica;
    bool tls_only;
    struct handshake_thread *handshake_thread; /* NULL: there was no connection with TLS. */
    char *sealed; /* Encrypted input, and behind it its content. */
    struct paxos_decoded decoded; /* Too large for a stack frame in a hot path. */
};

/* Returns the level for logging a refusal.  `from` 0: it isn't known which replica it is. */
static enum trace_level level_of(struct inbounds *all, paxos_id from, const char *reason)
{
    char who[ADDRESS_MAX];
    snprintf(who, sizeof who, "%u", from);
    return recent_was_logged(&all->refused, clock_boottime_ms(), who, reason) ? TRACE_DEBUG
                                                                              : TRACE_WARN;
}

/* Closes the connection.  The outermost caller frees the struct with free_inbound(). */
static void end_inbound(struct inbound *in, enum trace_level level, const char *reason)
{
    if (in->fd < 0) {
        return;
    }
    trace_event(level, in->peer == 0 ? "peer.refused" : "peer.ended",
                trace_number("replica", in->peer), trace_text("from", in->from),
                trace_text("reason", reason));
    ev_io_stop(in->all->loop, &in->io);
    ev_timer_stop(in->all->loop, &in->peek);
    ev_timer_stop(in->all->loop, &in->deadline);
    close(in->fd);
    in->fd = -1;
}

/* Sends what a handshake or a refusal has to say.  That is little, and the socket has room. */
static void send_tls(struct inbound *in)
{
    size_t size = 0;
    const void *output = tls_stream_output(in->tls, &size);
    const ssize_t sent = size > 0 ? send(in->fd, output, size, MSG_NOSIGNAL | MSG_DONTWAIT) : 0;
    tls_stream_sent(in->tls, size);
    (void)sent;
}

/* Closes a new connection, and sends the reason without blocking.  Otherwise the log of the
 * connecting replica would only show a closed connection. */
static void refuse(struct inbound *in, enum trace_level level, const char *reason)
{
    char line[HELLO_REFUSAL_MAX + 1];
    const int size = snprintf(line, sizeof line, "%s\n", reason);
    assert(size > 0 && (size_t)size < sizeof line);
    if (in->tls == NULL) {
        (void)send(in->fd, line, (size_t)size, MSG_NOSIGNAL | MSG_DONTWAIT);
    } else if (tls_stream_send(in->tls, line, (size_t)size)) {
        tls_stream_end(in->tls);
        send_tls(in);
    }
    end_inbound(in, level, reason);
}

static void refuse_stranger(struct inbound *in, const char *reason)
{
    refuse(in, level_of(in->all, /* from= */ 0, reason), reason);
}

static void refuse_version(struct inbound *in, const char *what, size_t version, int supported)
{
    char reason[96];
    snprintf(reason, sizeof reason,
             "version %zu of the %s isn't supported; this replica has %d", version, what,
             supported);
    refuse(in, TRACE_WARN, reason);
}

static void free_inbound(struct inbound *in)
{
    struct inbounds *all = in->all;
    const paxos_id peer = in->peer;
    assert(in->fd < 0);
    list_remove(&in->at);
    all->count--;
    if (in->step != NULL) {
        handshake_abandon(in->step);
    } else {
        tls_stream_free(in->tls);
    }
    free(in->data);
    free(in);
    if (peer != 0) {
        all->handler.ended(all->handler.context, peer);
    }
}

/* A replica that connects again has given up its older connection, even if that still looks
 * open here. */
static void end_older(struct inbounds *all, const struct inbound *newest)
{
    LIST_FOR_EACH(in, &all->list, struct inbound, at) {
        if (in != newest && in->peer == newest->peer) {
            end_inbound(in, TRACE_INFO, "it has connected again");
            in->peer = 0; /* The replica is still connected, so handler.ended() isn't called. */
            free_inbound(in);
        }
    }
}

/* Does the certificate name another replica than the hello? */
static bool is_impostor(const struct inbound *in, paxos_id from)
{
    char uri[CERTIFICATES_URI_MAX];
    certificates_uri(in->all->cell, from, uri);
    return in->tls != NULL && !tls_stream_has_uri(in->tls, uri);
}

/* Returns the number of bytes used.  0: more are needed, or the connection has ended. */
static size_t process_hello(struct inbound *in)
{
    struct hello hello;
    size_t size = 0;
    switch (hello_decode(bytes_of(in->data, in->size), &hello, &size)) {
    case HELLO_MORE:
        return 0;
    case HELLO_DAMAGED:
        end_inbound(in, TRACE_WARN, "its input is not a replica's hello");
        return 0;
    case HELLO_VERSION_UNKNOWN:
        refuse_version(in, "hello", size, HELLO_VERSION);
        return 0;
    case HELLO_DECODED:
        break;
    }
    in->proof = in->tls == NULL                                         ? INBOUND_PLAIN
                : tls_stream_is_read_only(in->tls, /* ret_uri= */ NULL) ? INBOUND_READ_ONLY
                                                                        : INBOUND_CERTIFICATE;
    const char *refusal =
        is_impostor(in, hello.from)
            ? "the connecting replica's certificate names a different replica; see its \"peer_tls\""
            : in->all->handler.hello(in->all->handler.context, &hello, in->proof);
    if (refusal != NULL && strcmp(refusal, INBOUND_GUEST) == 0) {
        in->peer = hello.from;
        end_older(in->all, in);
        return size;
    }
    if (refusal != NULL) {
        const enum trace_level level = level_of(in->all, hello.from, refusal);
        trace_event(level, "peer.hello", trace_number("replica", hello.from),
                    trace_text("cell", hello.cell), trace_number("to", hello.to),
                    trace_text("from", in->from));
        refuse(in, level, refusal);
        return 0;
    }
    ev_timer_stop(in->all->loop, &in->deadline);
    in->peer = hello.from;
    trace_event(TRACE_INFO, "peer.accepted", trace_number("replica", in->peer),
                trace_text("from", in->from), trace_text("tls", in->tls != NULL ? "yes" : "no"),
                trace_text("client", hello.clients_count == 0 ? "" : hello.clients[0].address));
    end_older(in->all, in);
    return size;
}

static bool reserve(struct inbound *in, size_t capacity)
{
    if (capacity <= in->capacity) {
        return true;
    }
    uint8_t *data = realloc(in->data, capacity);
    if (data == NULL) {
        end_inbound(in, TRACE_WARN, "out of memory");
        return false;
    }
    in->data = data;
    in->capacity = capacity;
    return true;
}

static size_t process_side_message(struct inbound *in, struct bytes input)
{
    struct reader r = reader_over(input);
    const size_t size = PAXOS_FRAME_HEAD + (size_t)read_u32(&r);
    if (size < INBOUND_SIDE_HEAD || size > INBOUND_SIDE_HEAD + INBOUND_SIDE_MAX) {
        end_inbound(in, TRACE_WARN, "a frame is damaged");
        return 0;
    }
    if (input.size < size) {
        return 0;
    }
    const struct bytes message = bytes_of(input.data + INBOUND_SIDE_HEAD, size - INBOUND_SIDE_HEAD);
    (void)read_u8(&r);
    if (read_u64(&r) != hash64(message.data, message.size)) {
        end_inbound(in, TRACE_WARN, "a frame is damaged");
        return 0;
    }
    in->all->handler.side_message(in->all->handler.context, in->peer, message);
    return size;
}

static size_t process_frame(struct inbound *in, uint64_t now_ms, struct bytes input)
{
    static_assert((int)INBOUND_SIDE_MAX < (int)PAXOS_FRAME_MAX, "reserve_frame() makes room");
    if (input.size > PAXOS_FRAME_HEAD && input.data[PAXOS_FRAME_HEAD] == INBOUND_SIDE) {
        return process_side_message(in, input);
    }
    struct paxos_decoded *decoded = &in->all->decoded;
    size_t size = 0;
    switch (paxos_frame_decode(input, decoded, &size)) {
    case PAXOS_DECODED:
        break;
    case PAXOS_DECODE_MORE:
        return 0;
    case PAXOS_DECODE_VERSION:
        refuse_version(in, "frames", size, PAXOS_FRAME_VERSION);
        return 0;
    case PAXOS_DECODE_DAMAGED:
        end_inbound(in, TRACE_WARN, "a frame is damaged");
        return 0;
    }
    if (decoded->message.from != in->peer) {
        end_inbound(in, TRACE_WARN, "a frame's sender differs from the one in the hello");
        return 0;
    }
    if (in->proof != INBOUND_READ_ONLY || paxos_disarm(&decoded->message)) {
        in->all->handler.message(in->all->handler.context, now_ms, &decoded->message);
    }
    return size;
}

static void process_input(struct inbound *in, uint64_t now_ms)
{
    size_t at = in->peer == 0 ? process_hello(in) : 0;
    size_t used = 1;
    while (in->fd >= 0 && in->peer != 0 && used > 0) {
        used = process_frame(in, now_ms, bytes_of(in->data + at, in->size - at));
        at += used;
    }
    if (in->fd >= 0 && at > 0) {
        in->size -= at;
        memmove(in->data, in->data + at, in->size);
    }
}

/* Makes room for the rest of a frame whose beginning has arrived. */
static bool reserve_frame(struct inbound *in)
{
    if (in->peer != 0 && in->size >= PAXOS_FRAME_HEAD) {
        struct reader r = reader_over(bytes_of(in->data, in->size));
        const size_t need = PAXOS_FRAME_HEAD + (size_t)read_u32(&r);
        /* The decoder refuses longer frames. */
        if (need > in->capacity && need <= PAXOS_FRAME_MAX + PAXOS_FRAME_HEAD) {
            return reserve(in, need);
        }
    }
    return true;
}

/* A client's certificate may come from the same CA. */
static void check_certificate(struct inbound *in)
{
    char beginning[CERTIFICATES_URI_MAX], names[TLS_NAMES_MAX], reason[HELLO_REFUSAL_MAX];
    snprintf(beginning, sizeof beginning, "lockd://%s/replica/", in->all->cell);
    if (!tls_stream_has_uri_below(in->tls, beginning)) {
        snprintf(reason, sizeof reason,
                 "the certificate doesn't name a replica of this cell; it names %s",
                 tls_stream_names(in->tls, names));
        refuse_stranger(in, reason);
    }
}

static void take_content(struct inbound *in, const void *content, size_t size)
{
    if (in->fd >= 0 && size > 0 && reserve_frame(in) && reserve(in, in->size + size)) {
        memcpy(in->data + in->size, content, size);
        in->size += size;
        /* Read the clock after receiving.  A promise that an acceptor makes "from now on" must
         * not begin before the message that asked for it was sent. */
        process_input(in, clock_boottime_ms());
    }
}

/* The stream has decrypted `content`. */
static void on_decrypted(struct inbound *in, const void *content, size_t size)
{
    const enum tls_state state = tls_stream_state(in->tls);
    send_tls(in);
    take_content(in, content, size);
    if (state == TLS_FAILED) {
        const char *why = tls_stream_why(in->tls);
        end_inbound(in, level_of(in->all, /* from= */ 0, why), why);
    } else if (state == TLS_ENDED) {
        end_inbound(in, TRACE_INFO, "end of input");
    }
}

/* The thread has given the stream back. */
static void on_step(void *owner, const void *content, size_t size)
{
    struct inbound *in = owner;
    const enum tls_state state = tls_stream_state(in->tls);
    in->step = NULL;
    ev_io_start(in->all->loop, &in->io);
    if (state == TLS_READY || state == TLS_ENDED) {
        check_certificate(in);
    }
    if (in->fd >= 0) {
        on_decrypted(in, content, size);
    }
    if (in->fd < 0) {
        free_inbound(in);
    }
}

/* `size` encrypted bytes have arrived. */
static void take_sealed(struct inbound *in, size_t size)
{
    struct inbounds *all = in->all;
    char *content = all->sealed + INBOUND_READ_SIZE;
    if (tls_stream_state(in->tls) != TLS_HANDSHAKING) {
        on_decrypted(in, content, tls_stream_receive(in->tls, all->sealed, size, content));
        return;
    }
    in->step = handshake_begin(all->handshake_thread, in->tls, all->sealed, size, in);
    if (in->step == NULL) {
        end_inbound(in, TRACE_WARN, "out of memory");
    } else {
        ev_io_stop(all->loop, &in->io);
    }
}

/* Receives into `at`, and reports the end of the connection.  Returns the number of bytes. */
static size_t receive(struct inbound *in, void *at, size_t room, int flags)
{
    const ssize_t got = recv(in->fd, at, room, flags | MSG_DONTWAIT);
    if (got == 0) {
        end_inbound(in, TRACE_INFO, "end of input");
    } else if (got < 0 && errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR) {
        end_inbound(in, TRACE_INFO, strerror(errno));
    }
    return got > 0 ? (size_t)got : 0;
}

static void take_plain(struct inbound *in)
{
    assert(in->size < in->capacity);
    const size_t got = receive(in, in->data + in->size, in->capacity - in->size, /* flags= */ 0);
    if (got > 0) {
        in->size += got;
        process_input(in, clock_boottime_ms()); /* See take_content(). */
    }
}

static void pass_on_link(struct inbound *in, struct tls_context *context)
{
    const struct inbound_handler *handler = &in->all->handler;
    const int fd = in->fd;
    uint8_t first = 0;
    if (receive(in, &first, 1, /* flags= */ 0) == 1) {
        ev_timer_stop(in->all->loop, &in->deadline);
        in->fd = -1;
        handler->link(handler->context, fd, &in->address, context);
    }
}

static void answer(struct inbound *in, const char *line)
{
    uint8_t question = 0; /* If it stayed unread, closing would reset the connection. */
    if (receive(in, &question, 1, /* flags= */ 0) == 1) {
        refuse(in, TRACE_DEBUG, line);
    }
}

static void answer_with_role(struct inbound *in)
{
    const char *role = in->all->handler.role(in->all->handler.context);
    char line[HELLO_REFUSAL_MAX] = "no";
    if (role != NULL) {
        snprintf(line, sizeof line, "%s %s %u", role, in->all->cell, in->all->replica);
    }
    answer(in, line);
}

/* Decides by the first byte what the connection is for, and whether it uses TLS. */
static void begin(struct inbound *in, uint8_t first)
{
    struct inbounds *all = in->all;
    struct tls_context *context = all->handler.certificates(all->handler.context);
    in->begun = true;
    if (first == HELLO_QUESTION) {
        answer_with_role(in);
        return;
    }
    if (first == HELLO_ANCESTORS) {
        answer(in, all->ancestors);
        return;
    }
    if (first != TLS_FIRST_BYTE && first != HELLO_LINK_TLS) {
        if (all->tls_only) {
            refuse_stranger(in, "this cell requires TLS between its replicas; see \"peer_tls\" in "
                                "lockd.conf(5)");
        } else if (first == HELLO_LINK_PLAIN) {
            pass_on_link(in, /* context= */ NULL);
        }
        return;
    }
    if (context == NULL) {
        refuse_stranger(in, "this replica has no \"peer_tls\", so it doesn't speak TLS");
        return;
    }
    if (first == HELLO_LINK_TLS) {
        pass_on_link(in, context);
        return;
    }
    if (all->handshake_thread == NULL) {
        all->handshake_thread = handshake_thread_new(all->loop, on_step);
    }
    in->tls = all->handshake_thread != NULL ? tls_stream_accept(context) : NULL;
    if (in->tls == NULL) {
        end_inbound(in, TRACE_WARN, "out of memory or descriptors");
    }
}

/* The loop must never poll a link.  libev removes a stopped descriptor from its epoll set only at
 * the next event, when the link's thread may be closing it.  The listener awaits the first byte, so
 * few connections need the timer. */
static void await_first_byte(struct inbound *in)
{
    uint8_t first = 0;
    if (receive(in, &first, 1, MSG_PEEK) == 1) {
        ev_timer_stop(in->all->loop, &in->peek);
        begin(in, first);
    }
    if (in->fd < 0) {
        free_inbound(in);
    } else if (in->begun) {
        ev_io_start(in->all->loop, &in->io);
    } else {
        ev_timer_again(in->all->loop, &in->peek);
    }
}

static void on_peek(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    await_first_byte(timer->data);
}

static void on_readable(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop;
    struct inbound *in = io->data;
    if ((events & EV_ERROR) != 0) { /* libev has stopped the watcher, so nothing more is read. */
        end_inbound(in, TRACE_WARN, "the kernel can't watch its socket");
    } else if (in->tls != NULL) {
        const bool in_handshake = tls_stream_state(in->tls) == TLS_HANDSHAKING;
        const size_t room = in_handshake ? (size_t)HANDSHAKE_STEP_BYTES_MAX : INBOUND_READ_SIZE;
        const size_t got = receive(in, in->all->sealed, room, /* flags= */ 0);
        if (got > 0) {
            take_sealed(in, got);
        }
    } else if (reserve_frame(in)) {
        take_plain(in);
    }
    if (in->fd < 0) {
        free_inbound(in);
    }
}

static void on_deadline(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    struct inbound *in = timer->data;
    if (in->peer != 0) {
        end_inbound(in, TRACE_INFO, "it wasn't known as a member when it connected");
    } else {
        end_inbound(in, TRACE_WARN, "it sent no hello in time");
    }
    free_inbound(in);
}

struct inbounds *inbounds_new(struct ev_loop *loop, const struct inbound_handler *handler,
                              const char *cell, paxos_id replica, bool tls_only)
{
    struct inbounds *all = calloc(1, sizeof *all);
    char *sealed = malloc(INBOUND_READ_SIZE + INBOUND_READ_SIZE + TLS_HELD_MAX);
    if (all == NULL || sealed == NULL) {
        free(all);
        free(sealed);
        return NULL;
    }
    list_init(&all->list);
    all->sealed = sealed;
    all->loop = loop;
    all->handler = *handler;
    all->replica = replica;
    all->tls_only = tls_only;
    snprintf(all->cell, sizeof all->cell, "%s", cell);
    return all;
}

void inbounds_set_ancestors(struct inbounds *all, const char *line)
{
    snprintf(all->ancestors, sizeof all->ancestors, "%s", line);
}

void inbounds_demand_tls(struct inbounds *all)
{
    all->tls_only = true;
}

void inbounds_revoke(struct inbounds *all, const struct tls_context *context)
{
    LIST_FOR_EACH(in, &all->list, struct inbound, at) {
        const bool is_ready =
            in->tls != NULL && in->step == NULL && tls_stream_state(in->tls) == TLS_READY;
        const char *refusal = is_ready ? tls_stream_judge(in->tls, context).refusal : NULL;
        if (refusal != NULL) {
            end_inbound(in, TRACE_WARN, refusal);
            free_inbound(in);
        }
    }
}

void inbounds_free(struct inbounds *all)
{
    if (all == NULL) {
        return;
    }
    LIST_FOR_EACH(in, &all->list, struct inbound, at) {
        end_inbound(in, TRACE_DEBUG, "shutdown");
        in->peer = 0;
        free_inbound(in);
    }
    handshake_thread_free(all->handshake_thread);
    free(all->sealed);
    free(all);
}

/* Idle connections without a hello must not keep the members out.  A silent one goes first, so
 * that a crowd of links doesn't end a member's handshake. */
static void end_oldest_unidentified(struct inbounds *all)
{
    struct inbound *oldest = NULL;
    uint32_t silent = 0;
    LIST_FOR_EACH(in, &all->list, struct inbound, at) {
        silent += !in->begun;
    }
    LIST_FOR_EACH(in, &all->list, struct inbound, at) {
        if (oldest == NULL && in->peer == 0 && (!in->begun || silent < INBOUND_MAX / 2)) {
            oldest = in;
        }
    }
    if (oldest != NULL) {
        end_inbound(oldest, TRACE_WARN, "it sent no hello, and other connections are waiting");
        free_inbound(oldest);
    }
}

void inbounds_accept(struct inbounds *all, int fd, const struct address *from)
{
    if (all->count >= INBOUND_MAX) {
        end_oldest_unidentified(all);
    }
    struct inbound *in = all->count < INBOUND_MAX ? calloc(1, sizeof *in) : NULL;
    uint8_t *data = in == NULL ? NULL : malloc(INBOUND_READ_SIZE);
    if (data == NULL) {
        trace_event(TRACE_WARN, "peer.turned_away",
                    trace_text("reason", "too many connections to the peer port"));
        free(in);
        close(fd);
        return;
    }
    in->all = all;
    in->fd = fd;
    in->data = data;
    in->capacity = INBOUND_READ_SIZE;
    in->address = *from;
    address_format(from, in->from);
    ev_io_init(&in->io, on_readable, fd, EV_READ);
    ev_set_priority(&in->io, 1); /* Handled before clients. */
    ev_timer_init(&in->deadline, on_deadline, INBOUND_HELLO_MS / 1000.0, 0.0);
    ev_timer_init(&in->peek, on_peek, 0.0, PEEK_EVERY_MS / 1000.0);
    in->io.data = in;
    in->peek.data = in;
    in->deadline.data = in;
    ev_timer_start(all->loop, &in->deadline);
    list_push_back(&all->list, &in->at);
    all->count++;
    await_first_byte(in);
}
