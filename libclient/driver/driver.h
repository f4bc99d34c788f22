/* SPDX-License-Identifier: Apache-2.0
 *
 * driver.h -- connects an engine to sockets, a timer and epoll.
 *
 * Everything is registered with one epoll descriptor, which never changes:
 *
 *     driver.epoll ---+--- the engine's channel: its connection, and with TLS a spare one
 *                     +--- a channel for each subengine: other cells, nearby read replicas
 *                     +--- a timer, for the earliest engine_request.wake_at_ms
 *                     +--- an eventfd, for driver_wake()
 *
 * So it is enough to poll that one descriptor, in the library's own thread or in the program's
 * event loop.  All times are those of the steady clock (libclient/shared/clock/steady.h).
 */
#ifndef LIBCLIENT_DRIVER_DRIVER_H
#define LIBCLIENT_DRIVER_DRIVER_H

#include "libclient/shared/clock/pauses.h"
#include "libclient/driver/channel.h"

struct driver {
    int epoll, timer, wake;
    uint32_t subchannels_count;
    bool woken;        /* driver_wake() was called since the last turn that saw it. */
    uint64_t armed_ms; /* The timer expires before that; ENGINE_NEVER: not set. */
    struct pauses pauses;
    uint64_t looked_ms; /* When driver_look() was last called. */
    struct engine_channel entry_channel;
    struct engine_channel
        *subchannels[ENGINE_SUBENGINES_MAX]; /* One for each subengine; owned. */
    struct channel_shared shared;
};

/* Milliseconds of the steady clock. */
uint64_t driver_now_ms(void);

/* Reads the clock, and tells the engine if this machine may have been paused.  Call it before
 * anything that relies on a lease. */
void driver_look(struct driver *d, struct engine *e);

/* LOCKD_E_SYSTEM: see errno. */
enum lockd_rc driver_init(struct driver *d, struct engine *entry_engine);
void driver_free(struct driver *d);

/* Takes ownership of what `tls` points to. */
void driver_use_tls(struct driver *d, const struct connection_tls *tls);

/* Frees only memory, in addition to driver_free() or driver_abandon(). */
void driver_free_memory(struct driver *d);

/* Frees the driver in a forked child, whatever the parent was doing at the fork.  Only closes
 * the child's descriptors, because epoll, timer and connection still belong to the parent. */
void driver_abandon(struct driver *d);

/* In a forked child, for a driver that has made no connection: opens new descriptors.  The
 * epoll descriptor keeps its number. */
enum lockd_rc driver_renew(struct driver *d);

/* The earliest time at which the engine or a subengine needs a tick. */
uint64_t driver_wake_at_ms(struct engine *e);

/* Carries out the requests of the engine and its subengines, as far as that is possible without
 * blocking. */
void driver_apply(struct driver *d, struct engine *e);

/* Processes what is ready, without blocking, then calls driver_apply().  Call driver_look()
 * first. */
void driver_turn(struct driver *d, struct engine *e);

/* Makes the epoll descriptor readable, until the next driver_turn(). */
void driver_wake(struct driver *d);

#endif
