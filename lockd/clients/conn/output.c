/* SPDX-License-Identifier: Apache-2.0
 *
 * output.c -- sends the output of connections.
 *
 * Replies are printed into the connection's own buffer, and sent together at the end of the
 * turn, with one system call.  An event for many clients is printed once and shared.
 * References mark its place within the connection's own output:
 *
 *     own      |---------------|-----|------|----------|
 *     pieces                   ^     ^      ^
 *                           shared  shared  shared
 */
#include "lockd/clients/conn/internal.h"

#include "lockd/os/clock.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>

/* ------------------------------------------------------------- shared bytes */

struct conn_shared {
    struct conns *all;
    struct wire_buffer bytes;
    uint32_t references;
};

struct conn_shared *conn_shared_new(struct conns *all, struct wire_buffer *bytes)
{
    struct conn_shared *shared = bytes->failed ? NULL : malloc(sizeof *shared);
    if (shared == NULL) {
        wire_buffer_free(bytes);
        return NULL;
    }
    *shared = (struct conn_shared){.all = all, .bytes = *bytes, .references = 1};
    *bytes = (struct wire_buffer){.data = NULL};
    all->buffered += shared->bytes.capacity;
    return shared;
}

void conn_shared_release(struct conn_shared *shared)
{
    if (shared == NULL) {
        return;
    }
    assert(shared->references > 0);
    if (--shared->references == 0) {
        shared->all->buffered -= shared->bytes.capacity;
        wire_buffer_free(&shared->bytes);
        free(shared);
    }
}

/* ------------------------------------------------------------------- pieces */

static bool reserve_piece(struct conn *c)
{
    if (c->pieces_first > 0 && c->pieces_first >= c->pieces_count / 2) {
        c->pieces_count -= c->pieces_first;
        memmove(c->pieces, c->pieces + c->pieces_first, c->pieces_count * sizeof *c->pieces);
        c->pieces_first = 0;
    }
    if (c->pieces_count < c->pieces_capacity) {
        return true;
    }
    const size_t capacity = c->pieces_capacity == 0 ? 8 : 2 * c->pieces_capacity;
    struct conn_piece *pieces = realloc(c->pieces, capacity * sizeof *pieces);
    if (pieces == NULL) {
        return false;
    }
    c->all->buffered += (capacity - c->pieces_capacity) * sizeof *pieces;
    c->pieces = pieces;
    c->pieces_capacity = capacity;
    return true;
}

static bool put_piece(struct conn *c, struct conn_shared *shared)
{
    if (!reserve_piece(c)) {
        return false;
    }
    c->pieces[c->pieces_count++] = (struct conn_piece){.shared = shared, .at = c->out.size};
    c->shared_unsent += shared->bytes.size;
    shared->references++;
    return true;
}

static void drop_piece(struct conn *c)
{
    assert(c->pieces_first < c->pieces_count);
    conn_shared_release(c->pieces[c->pieces_first++].shared);
    c->shared_sent = 0;
}

void conn_mark_dirty(struct conn *c)
{
    if (!c->dirty && c->state != CONN_DEAD) {
        c->dirty = true;
        list_push_back(&c->all->dirty, &c->dirty_at);
    }
}

static void unmark_dirty(struct conn *c)
{
    if (c->dirty) {
        c->dirty = false;
        list_unlink(&c->dirty_at);
    }
}

void conn_drop_output(struct conn *c)
{
    unmark_dirty(c);
    while (c->pieces_first < c->pieces_count) {
        drop_piece(c);
    }
    c->all->buffered -= c->out.capacity + c->pieces_capacity * sizeof *c->pieces;
    free(c->pieces);
    wire_buffer_free(&c->out);
    c->out_sent = 0;
    c->pieces = NULL;
    c->pieces_first = c->pieces_count = c->pieces_capacity = 0;
    c->shared_unsent = 0;
}

/* ------------------------------------------------------------------ sending */

size_t conn_gather(const struct conn *c, struct iovec vectors[CONN_VECTORS])
{
    size_t count = 0;
    size_t own = c->out_sent;
    size_t skip = c->shared_sent;
    size_t i = c->pieces_first;
    for (; i < c->pieces_count && count + 2 <= CONN_VECTORS; i++) {
        const struct conn_piece *piece = &c->pieces[i];
        const struct wire_buffer *bytes = &piece->shared->bytes;
        if (piece->at > own) {
            vectors[count++] =
                (struct iovec){.iov_base = c->out.data + own, .iov_len = piece->at - own};
            own = piece->at;
        }
        vectors[count++] =
            (struct iovec){.iov_base = bytes->data + skip, .iov_len = bytes->size - skip};
        skip = 0;
    }
    if (i == c->pieces_count && count < CONN_VECTORS && c->out.size > own) {
        vectors[count++] =
            (struct iovec){.iov_base = c->out.data + own, .iov_len = c->out.size - own};
    }
    return count;
}

/* The connection's own bytes up to the next piece come first, then that piece, and so on. */
void conn_mark_sent(struct conn *c, size_t sent)
{
    while (sent > 0) {
        const struct conn_piece *piece =
            c->pieces_first < c->pieces_count ? &c->pieces[c->pieces_first] : NULL;
        const size_t own = (piece != NULL ? piece->at : c->out.size) - c->out_sent;
        const size_t own_sent = sent < own ? sent : own;
        c->out_sent += own_sent;
        sent -= own_sent;
        if (sent == 0) {
            break;
        }
        assert(piece != NULL);
        const size_t left = piece->shared->bytes.size - c->shared_sent;
        const size_t piece_sent = sent < left ? sent : left;
        c->shared_sent += piece_sent;
        c->shared_unsent -= piece_sent;
        sent -= piece_sent;
        if (piece_sent == left) {
            drop_piece(c);
        }
    }
}

/* A connection has a buffer only while it has unsent output, because most have none. */
static void borrow_buffer(struct conn *c)
{
    struct conns *all = c->all;
    if (c->out.data == NULL && all->spares_count > 0) {
        c->out = all->spares[--all->spares_count];
        all->spares_bytes -= c->out.capacity;
    }
}

static void return_buffer(struct conn *c)
{
    struct conns *all = c->all;
    const size_t spare = all->spares_bytes + c->out.capacity;
    if (all->spares_count == CONN_SPARES || spare > CONN_SPARE_BYTES ||
        c->pieces_capacity * sizeof *c->pieces > CONN_SMALL_BUFFER) {
        conn_drop_output(c);
    } else if (c->out.data != NULL) {
        all->spares[all->spares_count++] = c->out;
        all->spares_bytes = spare;
        c->out = (struct wire_buffer){.data = NULL};
    }
}

/* Called when all output is sent. */
static void on_output_empty(struct conn *c, uint64_t now_ms)
{
    assert(c->pieces_first == c->pieces_count);
    c->out.size = c->out_sent = 0;
    c->pieces_first = c->pieces_count = 0;
    return_buffer(c);
    if (c->has_word && c->state == CONN_OPEN && c->tags.count == 0) {
        conn_linger(c, now_ms);
    }
    if (conn_is_link(c)) {
        conn_link_drained(c);
    } else if (c->state == CONN_ENDING && c->tags.count == 0 && !conn_has_partner(c)) {
        conn_kill(c, "end of input");
    } else if (c->state == CONN_LINGERING && c->tags.count == 0) {
        /* Closing now could reset the connection while more input is on its way, and the client
         * would lose the error reply.  So only the sending side is shut down. */
        if (!conn_tls_end(c)) {
            shutdown(c->fd, SHUT_WR);
        }
    }
}

static void compact_output(struct conn *c)
{
    if (c->out_sent >= CONN_OUTPUT_PAUSE && c->out_sent >= c->out.size / 2) {
        memmove(c->out.data, c->out.data + c->out_sent, c->out.size - c->out_sent);
        c->out.size -= c->out_sent;
        for (size_t i = c->pieces_first; i < c->pieces_count; i++) {
            c->pieces[i].at -= c->out_sent;
        }
        c->out_sent = 0;
    }
}

/* Tells the handler when the client begins to read events too slowly, and when it has caught
 * up. */
static void report_slow(struct conn *c, bool slow)
{
    if (slow != c->slow && c->state != CONN_DEAD && !conn_is_link(c)) {
        c->slow = slow;
        c->all->handler.slow(c->all->handler.context, c->number, slow);
    }
}

/* The events of ZooKeeper's clients aren't shared here, so they wait in the service as soon as the
 * socket is full. */
static void update_slow(struct conn *c, bool after_send)
{
    const size_t pause = c->packets > 0 && (after_send || c->slow) ? 0 : CONN_EVENTS_PAUSE;
    report_slow(c, conn_unsent(c) > (c->slow ? pause / 2 : pause));
}

/* `sent` is the number of sent bytes, or a negative errno. */
static void on_sent(struct conn *c, ssize_t sent, uint64_t now_ms)
{
    if (sent < 0 && sent != -EAGAIN && sent != -EINTR) {
        conn_kill(c, strerror((int)-sent));
        return;
    }
    if (c->tls != NULL) {
        conn_tls_sent(c, sent > 0 ? (size_t)sent : 0);
    } else if (sent > 0) {
        conn_mark_sent(c, (size_t)sent);
    }
    if (sent > 0) {
        c->active_ms = now_ms;
        crowd_on_output(&c->all->crowd, &c->in_crowd);
    }
    update_slow(c, /* after_send= */ true);
    if (conn_unsent(c) == 0) {
        ev_io_stop(c->all->loop, &c->writer);
        on_output_empty(c, now_ms);
    } else {
        compact_output(c);
        if (!ev_is_active(&c->writer)) {
            conns_note_growth(c->all, c->out.capacity);
        }
        ev_io_start(c->all->loop, &c->writer);
    }
}

/* Sends the output of as many connections as fit into one system call, and counts them. */
static uint32_t send_some(struct conns *all)
{
    struct conn *senders[SOCKETS_MAX];
    struct socket_call calls[SOCKETS_MAX];
    uint32_t count = 0;
    for (size_t used = 0;
         !list_empty(&all->dirty) && count < SOCKETS_MAX && used < CONN_VECTORS;) {
        struct conn *c = LIST_ELEMENT(all->dirty.next, struct conn, dirty_at);
        unmark_dirty(c);
        if (c->state == CONN_DIALING) {
            conn_link_connected(c);
            continue;
        }
        if (c->out.failed) {
            conn_kill(c, "out of memory");
            continue;
        }
        struct iovec *vectors = all->vectors + used;
        size_t vectors_count = 1;
        if (c->tls == NULL) {
            vectors_count = conn_gather(c, vectors);
        } else {
            vectors[0] = conn_tls_seal(c);
            if (c->state == CONN_DEAD) {
                continue;
            }
        }
        senders[count] = c;
        calls[count++] = (struct socket_call){
            .fd = c->fd, .vectors = vectors, .vectors_count = vectors_count};
        used += vectors_count;
    }
    sockets_send(all->sockets, calls, count);
    const uint64_t now_ms = clock_boottime_ms();
    for (uint32_t i = 0; i < count; i++) {
        on_sent(senders[i], calls[i].result, now_ms);
    }
    return count;
}

void conns_send(struct conns *all)
{
    for (uint32_t sent = 0; sent < CONN_SENDS_TURN && !list_empty(&all->dirty);) {
        sent += send_some(all);
    }
}

/* The socket accepts output again.  It is sent at the end of the turn. */
void conn_on_writable(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop;
    (void)events;
    conn_mark_dirty(io->data);
}

/* ----------------------------------------------------------------- printing */

static bool buffers_are_full(const struct conn *c)
{
    const struct conns *all = c->all;
    return c->stranger
               ? all->buffered > all->buffered_max / 2 && conn_unsent(c) > CONN_SMALL_BUFFER
               : all->buffered > all->buffered_max && conn_unsent(c) > CONN_OUTPUT_PAUSE &&
                     !conn_may_overdraw(c);
}

void conn_append(struct conn *c, const char *lines, size_t size)
{
    if (c->state == CONN_LINGERING) {
        return; /* The error that ends the connection must be its last line. */
    }
    borrow_buffer(c);
    const size_t capacity = c->out.capacity;
    wire_append(&c->out, lines, lines != NULL ? size : 0);
    c->all->buffered += c->out.capacity - capacity;
    c->out.failed = c->out.failed || lines == NULL || buffers_are_full(c);
    conn_mark_dirty(c);
}

/* Called after printing into the connection's buffer.  `capacity` is its former capacity. */
static void on_printed(struct conn *c, size_t capacity)
{
    struct conns *all = c->all;
    all->buffered += c->out.capacity - capacity;
    conn_mark_dirty(c);
    if (conn_unsent(c) > all->config->output_max_bytes) {
        conn_kill(c, "too much unread output");
    } else if (buffers_are_full(c)) {
        conn_kill_overdrawn(c);
    } else {
        update_slow(c, /* after_send= */ false);
    }
}

/* One reply may exceed output_max_bytes, because the protocol has no pages. */
void conn_add_output(struct conn *c, struct bytes bytes, bool continues)
{
    if (!continues && conn_unsent(c) > c->all->config->output_max_bytes) {
        conn_kill(c, "too much unread output");
    } else if (bytes.size > 0) {
        conn_append(c, (const char *)bytes.data, bytes.size);
        update_slow(c, /* after_send= */ false);
    }
}

static void report_refusal(const struct conn *c, enum operation method, enum wire_error error)
{
    const struct conns_handler *handler = &c->all->handler;
    if (handler->refused != NULL) {
        handler->refused(handler->context, c->number, method, error);
    }
}

void conn_refuse(struct conn *c, const struct wire_refusal *refusal)
{
    report_refusal(c, refusal->method, refusal->error);
    borrow_buffer(c);
    const size_t capacity = c->out.capacity;
    wire_print_refusal(&c->out, refusal);
    on_printed(c, capacity);
}

void conn_refuse_overdue(struct conn *c, const struct wire_request *request)
{
    static const char message[] = "this connection sends more than its share; not executed";
    const struct wire_reply reply = {.id = request->id,
                                     .method = request->method,
                                     .error = WIRE_OVERLOADED,
                                     .message = {.chars = message, .size = sizeof message - 1},
                                     .retry_ms = CONN_OVERDUE_MS};
    report_refusal(c, reply.method, reply.error);
    borrow_buffer(c);
    const size_t capacity = c->out.capacity;
    wire_print_reply(&c->out, &reply);
    on_printed(c, capacity);
}

void conn_refuse_all(struct conn *c, uint64_t now_ms, enum wire_error error, const char *detail)
{
    if (c->zookeeper) { /* That protocol has no place for a reason. */
        conn_end_packets(c, now_ms);
        return;
    }
    struct wire_refusal refusal = {.error = error, .id = "null"};
    snprintf(refusal.detail, sizeof refusal.detail, "%s", detail);
    conn_refuse(c, &refusal);
    conn_linger(c, now_ms);
}

struct wire_buffer *conn_reply_begin(struct conns *all, uint64_t client, uint64_t tag,
                                     struct bytes *ret_id)
{
    struct conn *c = conn_find(all, client);
    if (c == NULL || !tags_find(all->tags, tag, client, ret_id)) {
        return NULL;
    }
    borrow_buffer(c);
    all->buffered -= c->out.capacity; /* conn_reply_end() adds it again. */
    all->reply_at = c->out.size;
    return &c->out;
}

/* Expects the next large reply to be about as large as the largest recent one.  Before the
 * first reply, reply_bytes is CONN_REPLY_ASSUMED. */
static void expect_reply_size(struct conn *c, size_t bytes)
{
    const size_t before = c->has_replied ? c->reply_bytes - c->reply_bytes / 32 : 0;
    c->reply_bytes = bytes > before ? bytes : before;
    c->has_replied = true;
}

void conn_reply_end(struct conns *all, uint64_t client, uint64_t tag)
{
    struct conn *c = conn_find(all, client);
    assert(c != NULL);
    const uint32_t large = c->tags.large;
    const size_t command_bytes = c->tags.command_bytes;
    tags_release(all->tags, &c->tags, tag);
    if (c->due_us != 0) {
        conn_on_answered(c, /* was_command= */ c->tags.command_bytes < command_bytes);
    }
    if (c->tags.large < large) {
        expect_reply_size(c, c->out.size - all->reply_at);
    }
    on_printed(c, /* capacity= */ 0);
}

void conn_notify(struct conns *all, uint64_t client, struct bytes head,
                 struct conn_shared *shared)
{
    struct conn *c = conn_find(all, client);
    if (c == NULL || c->state == CONN_LINGERING) {
        return; /* The error that ends the connection must be its last line. */
    }
    borrow_buffer(c);
    const size_t capacity = c->out.capacity;
    wire_append(&c->out, head.chars, head.size);
    if (head.data == NULL || (shared != NULL && !put_piece(c, shared))) {
        c->out.failed = true;
    }
    on_printed(c, capacity);
}
