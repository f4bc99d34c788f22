/* SPDX-License-Identifier: Apache-2.0
 *
 * sockets.c -- see sockets.h.
 */
#include "lockd/os/sockets.h"

#include "lockd/os/uring.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

enum { BATCH_MIN = 3 }; /* Fewer calls are cheaper one by one. */

struct sockets {
    struct uring *uring;                   /* NULL: each call is made by itself. */
    struct msghdr messages[SOCKETS_MAX]; /* For the calls in progress. */
};

struct sockets *sockets_new(bool together)
{
    struct sockets *s = calloc(1, sizeof *s);
    if (s != NULL && together) {
        s->uring = uring_new();
    }
    return s;
}

void sockets_free(struct sockets *s)
{
    if (s != NULL) {
        uring_free(s->uring);
    }
    free(s);
}

bool sockets_batched(const struct sockets *s)
{
    return s->uring != NULL;
}

static ssize_t result_of(ssize_t moved)
{
    return moved < 0 ? -errno : moved;
}

/* Later calls are made one by one. */
static void abandon_uring(struct sockets *s)
{
    uring_free(s->uring);
    s->uring = NULL;
}

void sockets_receive(struct sockets *s, struct socket_call *calls, uint32_t count)
{
    assert(count <= SOCKETS_MAX);
    if (s->uring != NULL && count >= BATCH_MIN) {
        if (!uring_receive(s->uring, calls, count)) {
            abandon_uring(s);
        }
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct iovec *into = calls[i].vectors;
        calls[i].result =
            result_of(recv(calls[i].fd, into->iov_base, into->iov_len, MSG_DONTWAIT));
    }
}

void sockets_send(struct sockets *s, struct socket_call *calls, uint32_t count)
{
    const int flags = MSG_NOSIGNAL | MSG_DONTWAIT;
    assert(count <= SOCKETS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        /* msg_iovlen is a size_t in glibc, and an int in musl. */
        assert(calls[i].vectors_count <= UINT16_MAX);
        s->messages[i] = (struct msghdr){.msg_iov = calls[i].vectors,
                                         .msg_iovlen = (uint16_t)calls[i].vectors_count};
    }
    if (s->uring != NULL && count >= BATCH_MIN) {
        if (!uring_send(s->uring, calls, count, s->messages, flags)) {
            abandon_uring(s);
        }
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        calls[i].result = result_of(sendmsg(calls[i].fd, &s->messages[i], flags));
    }
}
