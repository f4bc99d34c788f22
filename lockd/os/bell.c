/* SPDX-License-Identifier: Apache-2.0
 *
 * bell.c -- see bell.h.
 */
#include "lockd/os/bell.h"

#include <sys/eventfd.h>
#include <unistd.h>

static void on_ring(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop;
    (void)events;
    struct bell *bell = io->data;
    eventfd_t count;
    eventfd_read(io->fd, &count);
    atomic_store(&bell->rung, false);
    if (bell->heard != NULL) {
        bell->heard(bell->context);
    }
}

bool bell_open(struct bell *bell)
{
    ev_io_init(&bell->io, on_ring, eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC), EV_READ);
    bell->io.data = bell;
    atomic_store(&bell->rung, false);
    return bell->io.fd >= 0;
}

void bell_close(struct bell *bell)
{
    if (bell->io.fd >= 0) {
        close(bell->io.fd);
    }
}

void bell_start(struct bell *bell, struct ev_loop *loop)
{
    ev_io_start(loop, &bell->io);
}

void bell_stop(struct bell *bell, struct ev_loop *loop)
{
    ev_io_stop(loop, &bell->io);
}

void bell_ring(struct bell *bell)
{
    if (!atomic_exchange(&bell->rung, true)) {
        eventfd_write(bell->io.fd, 1);
    }
}
