/* SPDX-License-Identifier: Apache-2.0
 *
 * window.c -- how many requests of a connection may be outstanding.
 *
 * A connection whose window is full isn't read, so TCP slows its client down.  But a KeepAlive
 * or a probe may wait behind the unread requests.  So a full connection has a deadline, and is
 * read nevertheless while it is *overdue*:
 *
 *     the window fills              the deadline is CONN_OVERDUE_MS later
 *     a request is taken            it moves by the time for its bytes at CONN_DRAIN_BYTES
 *     a reply, without a session    it begins again, so a bulk load is refused only in a stall
 *     all input is taken            it ends
 *
 * The commands of an overdue connection are taken up to a second, larger window, and refused
 * beyond it.
 */
#include "lockd/clients/conn/internal.h"

#include <assert.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

enum {
    AHEAD_MS = 25,             /* An overdue connection is read this far beyond its deadline. */
    BEHIND_MS = 1000,          /* It never has to make up for more than this. */
    DEEP_BYTES = 64 * 1024,    /* Unread input that is more than a session of liblockd sends. */
    REPLY_ROOM = 1024 * 1024,  /* The largest file, encoded, in a buffer that has just doubled. */
    RECEIVE_BYTES = 64 * 1024, /* The receive buffer for each RECEIVE_US of the round trip. */
    RECEIVE_US = 2000,
    RECEIVE_BYTES_MAX = 512 * 1024,
};

/* Without a limit, the kernel would buffer up to 32 MiB of requests in front of a KeepAlive.
 * The limit also bounds the client's congestion window, and with that its send buffer. */
void conn_limit_receive_buffer(int fd)
{
    struct tcp_info info;
    socklen_t size = sizeof info;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0) {
        const uint64_t wanted = (uint64_t)RECEIVE_BYTES * (1 + info.tcpi_rtt / RECEIVE_US);
        const int bytes = wanted < RECEIVE_BYTES_MAX ? (int)wanted : RECEIVE_BYTES_MAX;
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes);
    }
}

static uint32_t outstanding(const struct conn *c)
{
    assert(c->tags.patient <= c->tags.count);
    return c->tags.count - c->tags.patient;
}

static bool is_full(const struct conn *c)
{
    return outstanding(c) >= c->all->config->requests_max ||
           c->tags.command_bytes >= CONN_COMMAND_BYTES;
}

/* Expected large replies count as unsent output.  Otherwise requests_max large files could be
 * sent before it shows that the client doesn't read.  Replies to writes don't count.  They are
 * small and may wait for a disk, and KeepAlives must not wait for them.  The expectation may be far
 * too low, so a reader also takes no more than would fit into the buffers at the largest size. */
static bool has_room_for_replies(const struct conn *c)
{
    const bool may_overflow = (uint64_t)c->tags.large * REPLY_ROOM >= c->all->buffered_max &&
                              c->tags.command_bytes == 0;
    return !may_overflow && conn_unsent(c) + c->tags.large * c->reply_bytes < CONN_OUTPUT_PAUSE;
}

bool conn_takes_requests(const struct conn *c)
{
    if (c->has_asked) {
        return false;
    }
    if (c->use >= CONN_WAITS) {
        return c->use == CONN_RELAYS && conn_may_relay(c);
    }
    if (c->all->paused) {
        return false;
    }
    if (!c->overdue) {
        return !is_full(c) && has_room_for_replies(c);
    }
    return c->deep ? conn_unsent(c) < CONN_OUTPUT_PAUSE : has_room_for_replies(c);
}

bool conn_must_refuse(const struct conn *c, enum operation method)
{
    if (operation_is(method, OP_FREES)) {
        return false;
    }
    if (operation_is(method, OP_IS_LARGE) && !has_room_for_replies(c)) {
        return true;
    }
    return operation_is(method, OP_IS_COMMAND) &&
           (outstanding(c) >= c->all->config->requests_max + CONN_OVERDUE_REQUESTS ||
            c->tags.command_bytes >= 2 * (size_t)CONN_COMMAND_BYTES);
}

/* ----------------------------------------------------------------- deadline */

static bool has_deep_input(const struct conn *c)
{
    int bytes = 0;
    return ioctl(c->fd, FIONREAD, &bytes) == 0 && c->in_size + (size_t)bytes >= DEEP_BYTES;
}

/* Transactions may fill the room for replies before the window.  Their clients are refused only
 * if much input waits, because a refusal can change the order of a session's commands. */
void conn_check_deadline(struct conn *c, uint64_t now_ms)
{
    if (c->zookeeper) {
        return; /* Its requests can't be refused, and a ping is answered only after them anyway. */
    }
    if (conn_unsent(c) >= CONN_OUTPUT_PAUSE || (!is_full(c) && c->tags.command_bytes == 0)) {
        return; /* The client doesn't read, or waits only for large reads. */
    }
    if (c->due_us == 0) {
        c->due_us = (now_ms + CONN_OVERDUE_MS) * 1000;
    } else if (now_ms >= c->due_us / 1000) {
        c->overdue = true;
        c->deep =
            c->deep || (c->tags.large > 0 && c->tags.command_bytes > 0 && has_deep_input(c));
        if (now_ms - c->due_us / 1000 > BEHIND_MS) {
            c->due_us = (now_ms - BEHIND_MS) * 1000;
        }
    }
}

void conn_on_taken(struct conn *c, uint64_t now_ms, size_t bytes)
{
    const uint64_t latest_us = (now_ms + CONN_OVERDUE_MS) * 1000;
    const uint64_t due_us = c->due_us + (uint64_t)bytes * 1000000 / CONN_DRAIN_BYTES;
    c->due_us = due_us < latest_us ? due_us : latest_us;
    c->overdue = c->overdue && c->due_us / 1000 < now_ms + AHEAD_MS;
}

static void end_deadline(struct conn *c)
{
    c->due_us = 0;
    c->overdue = c->deep = false;
}

/* While the disk stalls, replies to reads and KeepAlives don't count as progress. */
void conn_on_answered(struct conn *c, bool was_command)
{
    if (was_command ? !c->used_session : c->tags.command_bytes == 0) {
        end_deadline(c);
    }
}

void conn_on_drained(struct conn *c)
{
    if (c->in_size == 0 && !is_full(c)) {
        end_deadline(c);
    }
}
