/* SPDX-License-Identifier: Apache-2.0
 *
 * uring_none.c -- for builds without liburing.
 */
#include "lockd/os/uring.h"

#include <stdlib.h>

struct uring *uring_new(void)
{
    return NULL;
}

void uring_free(struct uring *uring)
{
    (void)uring;
}

void uring_receive(struct uring *uring, struct socket_call *calls, uint32_t count)
{
    (void)uring;
    (void)calls;
    (void)count;
    abort();
}

void uring_send(struct uring *uring, struct socket_call *calls, uint32_t count,
                const struct msghdr *messages, int flags)
{
    (void)uring;
    (void)calls;
    (void)count;
    (void)messages;
    (void)flags;
    abort();
}
