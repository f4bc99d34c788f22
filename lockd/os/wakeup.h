/* SPDX-License-Identifier: Apache-2.0
 *
 * wakeup.h -- wakes an event loop from another thread.
 *
 * Unlike an ev_async, it doesn't cut short the interval in which the loop gathers input.
 */
#ifndef LOCKD_OS_WAKEUP_H
#define LOCKD_OS_WAKEUP_H

#include <ev.h>
#include <stdatomic.h>
#include <stdbool.h>

struct wakeup {
    ev_io io;
    atomic_bool pending;
    void (*on_wake)(void *context); /* Called by the loop after wakeup_signal(); may be NULL. */
    void *context;
};

/* Leaves `on_wake` and `context` as they are. */
__attribute__((warn_unused_result)) bool wakeup_open(struct wakeup *wakeup);
void wakeup_close(struct wakeup *wakeup);

/* The thread that runs `loop` calls these. */
void wakeup_start(struct wakeup *wakeup, struct ev_loop *loop);
void wakeup_stop(struct wakeup *wakeup, struct ev_loop *loop);

/* The loop polls once more after this call.  Any thread may call it. */
void wakeup_signal(struct wakeup *wakeup);

#endif
