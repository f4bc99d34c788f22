/* SPDX-License-Identifier: Apache-2.0
 *
 * uring_none.c -- for builds without liburing.
 */
#include "lockd/os/uring.h"

#include <stddef.h>

struct uring *uring_new(void)
{
    return NULL;
}

void uring_free(struct uring *uring)
{
    (void)uring;
}

bool uring_receive(struct uring *uring, struct socket_call *calls, uint32_t count)
{
    (void)uring;
    (void)calls;
    (void)count;
    return false;
}

bool uring_send(struct uring *uring, struct socket_call *calls, uint32_t count,
                const struct msghdr *messages, int flags)
{
    (void)uring;
    (void)calls;
    (void)count;
    (void)messages;
    (void)flags;
    return false;
}
