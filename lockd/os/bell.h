/* SPDX-License-Identifier: Apache-2.0
 *
 * bell.h -- wakes an event loop from another thread.
 *
 * Unlike an ev_async, it doesn't cut short the interval in which the loop gathers input.
 */
#ifndef LOCKD_OS_BELL_H
#define LOCKD_OS_BELL_H

#include <ev.h>
#include <stdatomic.h>
#include <stdbool.h>

struct bell {
    ev_io io;
    atomic_bool rung;
    void (*heard)(void *context); /* Called by the loop after rings; may be NULL. */
    void *context;
};

/* Leaves `heard` and `context` as they are. */
__attribute__((warn_unused_result)) bool bell_open(struct bell *bell);
void bell_close(struct bell *bell);

/* The thread that runs `loop` calls these. */
void bell_start(struct bell *bell, struct ev_loop *loop);
void bell_stop(struct bell *bell, struct ev_loop *loop);

/* The loop polls once more after this call.  Any thread may call it. */
void bell_ring(struct bell *bell);

#endif
