/* SPDX-License-Identifier: Apache-2.0
 *
 * uring.c -- see uring.h.
 */
#include "lockd/os/uring.h"

#include <errno.h>
#include <liburing.h>
#include <stdlib.h>

struct uring {
    struct io_uring uring;
};

struct uring *uring_new(void)
{
    struct uring *uring = calloc(1, sizeof *uring);
    /* Completions are processed only when this thread asks for them, so nothing interrupts
     * it. */
    const unsigned flags = IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN;
    if (uring != NULL && io_uring_queue_init(SOCKETS_MAX, &uring->uring, flags) != 0) {
        free(uring);
        return NULL;
    }
    return uring;
}

void uring_free(struct uring *uring)
{
    if (uring != NULL) {
        io_uring_queue_exit(&uring->uring);
    }
    free(uring);
}

static void take_results(struct uring *uring, struct socket_call *calls, uint32_t *done)
{
    struct io_uring_cqe *end = NULL;
    unsigned head = 0;
    unsigned count = 0;
    io_uring_for_each_cqe(&uring->uring, head, end)
    {
        calls[io_uring_cqe_get_data64(end)].result = end->res;
        count++;
    }
    io_uring_cq_advance(&uring->uring, count);
    *done += count;
}

/* Submits the prepared calls and waits until all have ended. */
static bool run(struct uring *uring, struct socket_call *calls, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        calls[i].result = -EIO;
    }
    uint32_t done = 0;
    while (done < count) {
        const int rc = io_uring_submit_and_wait(&uring->uring, count - done);
        take_results(uring, calls, &done);
        if (rc < 0 && rc != -EINTR && rc != -EAGAIN && rc != -EBUSY) {
            return false;
        }
    }
    return true;
}

bool uring_receive(struct uring *uring, struct socket_call *calls, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct iovec *into = calls[i].vectors;
        struct io_uring_sqe *call = io_uring_get_sqe(&uring->uring);
        io_uring_prep_recv(call, calls[i].fd, into->iov_base, into->iov_len, MSG_DONTWAIT);
        io_uring_sqe_set_data64(call, i);
    }
    return run(uring, calls, count);
}

bool uring_send(struct uring *uring, struct socket_call *calls, uint32_t count,
                const struct msghdr *messages, int flags)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct iovec *from = calls[i].vectors;
        struct io_uring_sqe *call = io_uring_get_sqe(&uring->uring);
        if (calls[i].vectors_count == 1) {
            io_uring_prep_send(call, calls[i].fd, from->iov_base, from->iov_len, flags);
        } else {
            io_uring_prep_sendmsg(call, calls[i].fd, &messages[i], (unsigned)flags);
        }
        io_uring_sqe_set_data64(call, i);
    }
    return run(uring, calls, count);
}
