/* SPDX-License-Identifier: Apache-2.0
 *
 * uring.h -- io_uring, for sockets.c alone.
 *
 * uring.c needs liburing.  A build without it has uring_none.c instead.
 */
#ifndef LOCKD_OS_URING_H
#define LOCKD_OS_URING_H

#include "lockd/os/sockets.h"

#include <sys/socket.h>

struct uring;

struct uring *uring_new(void);       /* NULL: this kernel or this build doesn't offer it. */
void uring_free(struct uring *uring); /* Takes NULL. */

/* Make up to SOCKETS_MAX calls, and return when all have ended.  None of them blocks.  Call i
 * of uring_send() sends messages[i].  False: the ring has failed, and may only be freed.  Calls
 * whose outcome is unknown then have the result -EIO. */
bool uring_receive(struct uring *uring, struct socket_call *calls, uint32_t count);
bool uring_send(struct uring *uring, struct socket_call *calls, uint32_t count,
                const struct msghdr *messages, int flags);

#endif
