/* SPDX-License-Identifier: Apache-2.0
 *
 * inquiry.c -- asks the replica that has refused this one for its cell's ancestors.
 *
 * The refusal itself can't name them: a recovery revokes the old replicas' certificates, so their
 * connections end in the TLS handshake.  The inquiry therefore has a plain connection of its own.
 * Refusals repeat, so a failed inquiry needs no timer or retry.
 */
#include "lockd/peers/peer_internal.h"

#include "lockd/os/clock.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

void inquiry_end(struct peer *p)
{
    if (p->inquiry.begun_ms != 0) {
        ev_io_stop(p->all->loop, &p->inquiry.io);
        close(p->inquiry.io.fd);
        p->inquiry.begun_ms = 0;
    }
}

static void on_readable(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop;
    (void)events;
    struct peer *p = io->data;
    char line[HELLO_REFUSAL_MAX + 1] = "";
    const ssize_t got = recv(io->fd, line, sizeof line - 1, MSG_DONTWAIT);
    if (got < 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    inquiry_end(p);
    p->all->handler.ancestors_of(p->all->handler.context, p->id, line);
}

static void on_connected(struct ev_loop *loop, ev_io *io, int events)
{
    (void)events;
    const char question = HELLO_ANCESTORS;
    if (send(io->fd, &question, 1, MSG_NOSIGNAL | MSG_DONTWAIT) != 1) {
        inquiry_end(io->data);
        return;
    }
    ev_io_stop(loop, io);
    ev_io_set(io, io->fd, EV_READ);
    ev_set_cb(io, on_readable);
    ev_io_start(loop, io);
}

void inquiry_begin(struct peer *p)
{
    const uint64_t now_ms = clock_boottime_ms();
    if (p->inquiry.begun_ms != 0 && now_ms < p->inquiry.begun_ms + PEER_CONNECT_MS) {
        return;
    }
    inquiry_end(p);
    const struct address *to = &p->resolved;
    const int fd = socket(to->storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return;
    }
    p->inquiry.begun_ms = now_ms;
    ev_io_init(&p->inquiry.io, on_connected, fd, EV_WRITE);
    p->inquiry.io.data = p;
    if (connect(fd, (const struct sockaddr *)&to->storage, to->size) == 0 || errno == EINPROGRESS) {
        ev_io_start(p->all->loop, &p->inquiry.io);
    } else {
        inquiry_end(p);
    }
}
