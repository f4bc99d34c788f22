/* SPDX-License-Identifier: Apache-2.0
 *
 * ring.h -- io_uring, for sockets.c alone.
 *
 * ring.c needs liburing.  A build without it has ring_none.c instead.
 */
#ifndef LOCKD_OS_RING_H
#define LOCKD_OS_RING_H

#include "lockd/os/sockets.h"

#include <sys/socket.h>

struct ring;

struct ring *ring_new(void);       /* NULL: this kernel or this build doesn't offer it. */
void ring_free(struct ring *ring); /* Takes NULL. */

/* Make up to SOCKETS_MAX calls, and return when all have ended.  None of them blocks.  Call i
 * of ring_send() sends messages[i]. */
void ring_receive(struct ring *ring, struct socket_call *calls, uint32_t count);
void ring_send(struct ring *ring, struct socket_call *calls, uint32_t count,
               const struct msghdr *messages, int flags);

#endif
