/* SPDX-License-Identifier: Apache-2.0
 *
 * read.c -- decides which connections are read, and when.
 *
 * Readable connections are collected until there are SOCKETS_MAX of them, or the loop's turn
 * begins.  Then they are read together, with one system call, each into a small slice of one
 * buffer.  A turn has limited time for this.  Connections that were not read are deferred to
 * the next turn, in the order in which they became readable.
 */
#include "lockd/clients/conn/internal.h"

#include "lockd/os/clock.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

/* ----------------------------------------------------------- time of a turn */

uint64_t conns_read_at(struct conns *all)
{
    all->read_ms = clock_boottime_ms();
    all->turn_ms = all->turn_ms == 0 ? all->read_ms : all->turn_ms;
    return all->read_ms;
}

static uint64_t turn_ms(const struct conns *all)
{
    return all->turn_ms == 0 ? 0 : all->read_ms - all->turn_ms;
}

bool conns_turn_is_over(const struct conns *all)
{
    return turn_ms(all) >= CONN_TURN_MS || all->overdrawn > all->buffered_max / 8;
}

/* True if no time is left even for connections with little input. */
static bool turn_is_long_over(const struct conns *all)
{
    return turn_ms(all) / 2 >= CONN_TURN_MS;
}

/* True if the connection must wait for another turn, after those that already do.  One with
 * little input needn't, so that a KeepAlive or a status request doesn't wait for megabytes of
 * other input. */
static bool must_wait_for_turn(const struct conn *c)
{
    int bytes = 0;
    if (c->state != CONN_OPEN || (c->all->deferred_count == 0 && !conns_turn_is_over(c->all))) {
        return false;
    }
    return c->in_size > 0 || turn_is_long_over(c->all) || ioctl(c->fd, FIONREAD, &bytes) != 0 ||
           bytes > CONN_SMALL_INPUT;
}

/* ---------------------------------------------------------------- receiving */

/* Returns where to put the next input: after the unfinished line, or else into `shared`, which
 * all connections use.  Encrypted input always goes there.  iov_base is NULL if the connection
 * is dead. */
static struct iovec room_for_input(struct conn *c, char *shared, size_t size)
{
    if (c->in_size == 0 || c->tls != NULL) {
        return (struct iovec){.iov_base = shared, .iov_len = size};
    }
    if (c->in_capacity - c->in_size < CONN_SMALL_BUFFER / 2 &&
        !conn_reserve_input(c, c->in_size * 2 + CONN_SMALL_BUFFER / 2)) {
        return (struct iovec){.iov_base = NULL};
    }
    return (struct iovec){.iov_base = c->in + c->in_size,
                          .iov_len = c->in_capacity - c->in_size};
}

static void on_end_of_input(struct conn *c)
{
    if (conn_is_link(c)) {
        const bool has_failed = c->tls != NULL && tls_stream_state(c->tls) == TLS_FAILED;
        conn_kill(c, has_failed ? tls_stream_why(c->tls) : "it has closed the connection");
        return;
    }
    if (c->state == CONN_LINGERING ||
        (c->tags.count == 0 && conn_unsent(c) == 0 && !conn_has_partner(c))) {
        conn_kill(c, "end of input");
        return;
    }
    if (conn_has_partner(c)) {
        conn_relay_end_of_input(c);
    }
    ev_io_stop(c->all->loop, &c->reader);
    conn_drop_input(c);
    conn_unmark(c);
    c->state = CONN_ENDING;
}

void conn_on_received(struct conn *c, char *at, ssize_t got)
{
    if (got == -EAGAIN || got == -EINTR) {
        return;
    }
    if (got <= 0) {
        conns_read_at(c->all); /* Ends use up the turn's time too. */
        if (got == 0) {
            on_end_of_input(c);
        } else {
            conn_kill(c, strerror((int)-got));
        }
        return;
    }
    if (c->state != CONN_OPEN) {
        return; /* LINGERING: input is read and discarded. */
    }
    /* Read the clock after receiving.  A decision made at `now_ms` must not be older than the
     * request that asks for it. */
    const uint64_t now_ms = conns_read_at(c->all);
    c->active_ms = now_ms;
    if (!conn_is_link(c)) {
        crowd_on_input(&c->all->crowd, &c->in_crowd, now_ms);
    }
    if (c->in_size == 0) {
        conn_handle_input(c, now_ms, at, (size_t)got);
    } else {
        c->in_size += (size_t)got;
        conn_handle_input(c, now_ms, c->in, c->in_size);
    }
}

/* Buffers input that was received in a batch, until a turn has time for the connection. */
static void defer_slice(struct conn *c, const char *slice, size_t got)
{
    if (c->in_size == 0) {
        conn_buffer_rest(c, c->all->read_ms, slice, got);
    } else {
        c->in_size += got;
    }
    if (c->state == CONN_OPEN) {
        c->in_scanned = 0;
        conn_defer(c);
    }
}

/* Handles input as it came from the socket, which had room for `size` bytes.  `late`: this turn
 * has no time left for it. */
static void take_input(struct conn *c, char *at, ssize_t got, size_t size, bool late)
{
    const bool is_drained = got < (ssize_t)size;
    if (c->tls != NULL && c->state == CONN_OPEN && got > 0) {
        got = conn_tls_open(c, at, (size_t)got, &at);
    }
    if (late && c->state == CONN_OPEN && got > 0) {
        defer_slice(c, at, (size_t)got);
    } else {
        conn_on_received(c, at, got);
    }
    if (c->state != CONN_OPEN || c->held) {
        return;
    }
    if (conn_tls_is_over(c)) {
        on_end_of_input(c);
    } else if (!is_drained) {
        conn_defer(c);
    } else {
        conn_unmark(c);
        if (c->due_us != 0) {
            conn_on_drained(c);
        }
        if (got > 0 && c->taken <= CONN_FEW) {
            c->all->few_ms = c->all->read_ms;
        }
    }
}

/* How much more input should be read at once, after `size` bytes that filled their room.  A
 * long line needn't be assembled from many slices.  Nor should a TLS record, which has up to 16
 * KiB. */
static size_t more_wanted(const struct conn *c, const char *input, size_t size)
{
    if (c->tls == NULL && c->in_size > 0) {
        return 0;
    }
    const bool is_long =
        c->tls == NULL ? memchr(input, '\n', size) == NULL : c->in_size >= CONN_SLICE;
    if (is_long) {
        return CONN_READ_SIZE - size;
    }
    return c->tls != NULL || size < CONN_MORE ? CONN_MORE : 0;
}

/* `has_time`: this turn has time to read more. */
static void on_input(struct conn *c, struct iovec room, ssize_t got, bool has_time)
{
    struct conns *all = c->all;
    const size_t size = got > 0 ? (size_t)got : 0;
    const size_t wanted =
        size == room.iov_len && has_time ? more_wanted(c, room.iov_base, size) : 0;
    if (wanted == 0) {
        take_input(c, room.iov_base, got, room.iov_len, !has_time && turn_is_long_over(all));
        return;
    }
    if (room.iov_base != all->read_buffer) {
        memcpy(all->read_buffer, room.iov_base, size);
    }
    const ssize_t more = recv(c->fd, all->read_buffer + size, wanted, MSG_DONTWAIT);
    /* The next read returns the end of input, or an error, again. */
    take_input(c, all->read_buffer, more > 0 ? got + more : got, size + wanted,
               /* late= */ false);
}

void conn_read(struct conn *c)
{
    if (conn_tls_is_over(c)) {
        on_end_of_input(c);
        return;
    }
    struct iovec room = room_for_input(c, c->all->read_buffer, CONN_MORE);
    struct socket_call call = {.fd = c->fd, .vectors = &room, .vectors_count = 1};
    if (room.iov_base != NULL) {
        sockets_receive(c->all->sockets, &call, 1);
        on_input(c, room, call.result, /* has_time= */ true);
    }
}

void conns_read(struct conns *all)
{
    struct conn *readers[SOCKETS_MAX];
    struct iovec rooms[SOCKETS_MAX];
    struct socket_call calls[SOCKETS_MAX];
    uint32_t count = 0;
    const uint32_t ready = all->ready_count;
    all->ready_count = 0;
    for (uint32_t i = 0; i < ready; i++) {
        struct conn *c = all->ready[i];
        c->ready = false;
        rooms[count] = room_for_input(c, all->slices + (size_t)count * CONN_SLICE, CONN_SLICE);
        if (rooms[count].iov_base != NULL) {
            readers[count] = c;
            calls[count] =
                (struct socket_call){.fd = c->fd, .vectors = &rooms[count], .vectors_count = 1};
            count++;
        }
    }
    sockets_receive(all->sockets, calls, count);
    for (uint32_t i = 0; i < count; i++) {
        on_input(readers[i], rooms[i], calls[i].result, !conns_turn_is_over(all));
    }
}

void conn_unready(struct conn *c)
{
    struct conns *all = c->all;
    for (uint32_t i = 0; c->ready; i++) {
        assert(i < all->ready_count);
        if (all->ready[i] == c) {
            all->ready[i] = all->ready[--all->ready_count];
            c->ready = false;
        }
    }
}

/* Queues the connection to be read together with others. */
void conn_on_readable(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop;
    struct conn *c = io->data;
    struct conns *all = c->all;
    if ((events & EV_ERROR) != 0) {
        conn_kill(c, "the kernel can't watch its socket");
        return;
    }
    all->readable++;
    if (c->ready) {
        return; /* The sweep of a worker polls its loop a second time before the turn. */
    }
    if (c->state == CONN_SHAKING) {
        conn_tls_queue(c);
        return;
    }
    if (must_wait_for_turn(c)) {
        conn_defer(c);
        return;
    }
    c->ready = true;
    all->ready[all->ready_count++] = c;
    if (all->ready_count == SOCKETS_MAX) {
        conns_read(all);
    }
}
