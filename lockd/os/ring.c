/* SPDX-License-Identifier: Apache-2.0
 *
 * ring.c -- see ring.h.
 */
#include "lockd/os/ring.h"

#include <errno.h>
#include <liburing.h>
#include <stdlib.h>

struct ring {
    struct io_uring uring;
};

struct ring *ring_new(void)
{
    struct ring *ring = calloc(1, sizeof *ring);
    /* Completions are processed only when this thread asks for them, so nothing interrupts
     * it. */
    const unsigned flags = IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN;
    if (ring != NULL && io_uring_queue_init(SOCKETS_MAX, &ring->uring, flags) != 0) {
        free(ring);
        return NULL;
    }
    return ring;
}

void ring_free(struct ring *ring)
{
    if (ring != NULL) {
        io_uring_queue_exit(&ring->uring);
    }
    free(ring);
}

static void take_results(struct ring *ring, struct socket_call *calls, uint32_t *done)
{
    struct io_uring_cqe *end = NULL;
    unsigned head = 0;
    unsigned count = 0;
    io_uring_for_each_cqe(&ring->uring, head, end)
    {
        calls[io_uring_cqe_get_data64(end)].result = end->res;
        count++;
    }
    io_uring_cq_advance(&ring->uring, count);
    *done += count;
}

/* Submits the prepared calls and waits until all have ended. */
static void run(struct ring *ring, struct socket_call *calls, uint32_t count)
{
    uint32_t done = 0;
    while (done < count) {
        const int rc = io_uring_submit_and_wait(&ring->uring, count - done);
        if (rc < 0 && rc != -EINTR && rc != -EAGAIN && rc != -EBUSY) {
            abort(); /* It is unknown what was sent. */
        }
        take_results(ring, calls, &done);
    }
}

void ring_receive(struct ring *ring, struct socket_call *calls, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct iovec *into = calls[i].vectors;
        struct io_uring_sqe *call = io_uring_get_sqe(&ring->uring);
        io_uring_prep_recv(call, calls[i].fd, into->iov_base, into->iov_len, MSG_DONTWAIT);
        io_uring_sqe_set_data64(call, i);
    }
    run(ring, calls, count);
}

void ring_send(struct ring *ring, struct socket_call *calls, uint32_t count,
               const struct msghdr *messages, int flags)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct iovec *from = calls[i].vectors;
        struct io_uring_sqe *call = io_uring_get_sqe(&ring->uring);
        if (calls[i].vectors_count == 1) {
            io_uring_prep_send(call, calls[i].fd, from->iov_base, from->iov_len, flags);
        } else {
            io_uring_prep_sendmsg(call, calls[i].fd, &messages[i], (unsigned)flags);
        }
        io_uring_sqe_set_data64(call, i);
    }
    run(ring, calls, count);
}
