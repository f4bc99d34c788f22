/* SPDX-License-Identifier: Apache-2.0
 *
 * wakeup.c -- see wakeup.h.
 */
#include "lockd/os/wakeup.h"

#include <sys/eventfd.h>
#include <unistd.h>

static void on_ring(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop;
    (void)events;
    struct wakeup *wakeup = io->data;
    eventfd_t count;
    eventfd_read(io->fd, &count);
    atomic_store(&wakeup->pending, false);
    if (wakeup->on_wake != NULL) {
        wakeup->on_wake(wakeup->context);
    }
}

bool wakeup_open(struct wakeup *wakeup)
{
    ev_io_init(&wakeup->io, on_ring, eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC), EV_READ);
    wakeup->io.data = wakeup;
    atomic_store(&wakeup->pending, false);
    return wakeup->io.fd >= 0;
}

void wakeup_close(struct wakeup *wakeup)
{
    if (wakeup->io.fd >= 0) {
        close(wakeup->io.fd);
    }
}

void wakeup_start(struct wakeup *wakeup, struct ev_loop *loop)
{
    ev_io_start(loop, &wakeup->io);
}

void wakeup_stop(struct wakeup *wakeup, struct ev_loop *loop)
{
    ev_io_stop(loop, &wakeup->io);
}

void wakeup_signal(struct wakeup *wakeup)
{
    if (!atomic_exchange(&wakeup->pending, true)) {
        eventfd_write(wakeup->io.fd, 1);
    }
}
