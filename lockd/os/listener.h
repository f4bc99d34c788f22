/* SPDX-License-Identifier: Apache-2.0
 *
 * listener.h -- accepts connections on a port or a local socket.
 *
 * When the process has run out of descriptors, accept() fails but leaves the connection in the
 * queue, and the event loop would spin.  So the listener has a spare descriptor.  It gives that
 * up to accept the connection and close it, so that the client sees the end instead of a hang.
 * Then it pauses for LISTENER_PAUSE_MS.
 *
 * While whoever takes the connections is `busy`, they stay in the kernel's queue.
 */
#ifndef LOCKD_OS_LISTENER_H
#define LOCKD_OS_LISTENER_H

#include <ev.h>

#include "lockd/config/address.h"
#include "lockd/config/config.h"

enum {
    LISTENER_PAUSE_MS = 100,
    LISTENER_BUSY_MS = 1, /* Interval between calls of `busy`. */
    LISTENER_BATCH = 16,  /* Accepted in one callback, at most. */
};

struct listener;

/* Takes ownership of `fd`, which is non-blocking and close-on-exec, and sends small messages at
 * once. */
typedef void listener_accepted(void *context, int fd, const struct address *from);
typedef bool listener_busy(const void *context);

/* Opens `text` ("host:port").  The lookup of a host name may block for a while.  NULL:
 * `ret_error` has the reason. */
struct listener *listener_open(struct ev_loop *loop, const char *text,
                               listener_accepted *accepted, void *context,
                               char ret_error[CONFIG_ERROR_MAX]);

/* Opens a local socket to which only the user of this process can connect.  A socket file
 * without a listening process is replaced; one that is in use is not. */
struct listener *listener_open_local(struct ev_loop *loop, const char *path,
                                     listener_accepted *accepted, void *context,
                                     char ret_error[CONFIG_ERROR_MAX]);

/* Returns a second listener on the port of `first`, for another loop.  NULL: out of memory or
 * descriptors. */
struct listener *listener_share(struct ev_loop *loop, const struct listener *first,
                                listener_accepted *accepted, void *context);

/* The address, with the actual port if port 0 was configured. */
void listener_address(const struct listener *l, char ret_text[ADDRESS_MAX]);

/* Can only programs on this machine connect? */
bool listener_is_local(const struct listener *l);

/* Limits the size of the TCP segments of connections that are made from now on. */
void listener_limit_segments(const struct listener *l, int bytes);

/* The kernel keeps a new connection until its first byte arrives, or for at least `seconds`. */
void listener_await_input(const struct listener *l, int seconds);

void listener_set_busy(struct listener *l, listener_busy *busy); /* Optional. */
void listener_start(struct listener *l);
void listener_close(struct listener *l); /* Takes NULL. */

/* Sets the options that all TCP sockets of the daemon have: small messages are sent at once. */
void listener_socket_options(int fd);

#endif
