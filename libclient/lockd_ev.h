/* SPDX-License-Identifier: Apache-2.0
 *
 * lockd_ev.h -- drives a client from a libev loop.
 *
 * "Adapters" in lockd.h has the rules that all adapters share.
 */
#ifndef LOCKD_EV_H
#define LOCKD_EV_H

#include "lockd.h"

#include <ev.h>

#ifdef __cplusplus
extern "C" {
#endif

/* =============================================================================================
 * lockd_loop(3), continued
 */

/* # The adapter for libev
 *
 * Include lockd_ev.h and link libev.  docs/examples/loop_ev.c is a complete program.
 *
 *     struct lockd_ev adapter;
 *     lockd_ev_start(loop, &adapter, client);
 *     ev_run(loop, 0);
 *     lockd_ev_stop(loop, &adapter);
 *     lockd_client_free(client);
 */

/* The state of the adapter.  The program allocates it, and it is in use from start to stop. */
struct lockd_ev {
    ev_io io; /* The watcher of the client's descriptor. */
};

/* Internal: the watcher's callback.  A callback in lockd_process() may free the client and the
 * adapter, so this function must not touch them afterwards. */
static inline void lockd_ev_ready(struct ev_loop *loop, ev_io *io, int revents)
{
    (void)loop;
    (void)revents;
    lockd_process((struct lockd_client *)io->data);
}

/* Lets the loop drive the client. */
static inline void lockd_ev_start(struct ev_loop *loop, struct lockd_ev *adapter,
                                  struct lockd_client *client)
{
    ev_io_init(&adapter->io, lockd_ev_ready, lockd_fd(client), EV_READ);
    adapter->io.data = client;
    ev_io_start(loop, &adapter->io);
}

/* Removes the client from the loop.  Call it before the client is freed. */
static inline void lockd_ev_stop(struct ev_loop *loop, struct lockd_ev *adapter)
{
    ev_io_stop(loop, &adapter->io);
}

#ifdef __cplusplus
}
#endif

#endif
