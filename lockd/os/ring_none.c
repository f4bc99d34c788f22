/* SPDX-License-Identifier: Apache-2.0
 *
 * ring_none.c -- for builds without liburing.
 */
#include "lockd/os/ring.h"

#include <stdlib.h>

struct ring *ring_new(void)
{
    return NULL;
}

void ring_free(struct ring *ring)
{
    (void)ring;
}

void ring_receive(struct ring *ring, struct socket_call *calls, uint32_t count)
{
    (void)ring;
    (void)calls;
    (void)count;
    abort();
}

void ring_send(struct ring *ring, struct socket_call *calls, uint32_t count,
               const struct msghdr *messages, int flags)
{
    (void)ring;
    (void)calls;
    (void)count;
    (void)messages;
    (void)flags;
    abort();
}
