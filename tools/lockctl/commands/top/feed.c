/* SPDX-License-Identifier: Apache-2.0
 *
 * feed.c -- see feed.h.
 */
#include "tools/lockctl/commands/top/feed.h"

#include "tools/lockctl/os/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

enum { END_MS = 200 /* How long top_feed_end() waits for the thread. */ };

/* Waits until `at_ms`.  Returns false if the reader wants no more samples. */
static bool wait_until(const struct top_feed *feed, uint64_t at_ms)
{
    struct pollfd stop = {.fd = feed->stop[0], .events = POLLIN};
    uint64_t left_ms;
    do {
        left_ms = clock_until_ms(at_ms);
        if (poll(&stop, 1, (int)left_ms) > 0) {
            return false;
        }
    } while (left_ms > 0);
    return true;
}

/* The thread's function.  The reader owns a sample once its pointer is written to the pipe. */
static void *run(void *context)
{
    struct top_feed *feed = context;
    struct top_totals totals = {.replica = 0};
    uint64_t next_ms = clock_now_ms();
    while (wait_until(feed, next_ms)) {
        next_ms = clock_now_ms() + feed->interval_ms;
        struct top_data *data =
            top_data_take(feed->ctl, feed->cell, feed->survey, /* once= */ false, &totals);
        if (data != NULL &&
            write(feed->to_reader, &data, sizeof data) != (ssize_t)sizeof data) {
            top_data_free(data);
        }
    }
    return NULL;
}

bool top_feed_start(struct top_feed *feed)
{
    int pipe_fds[2];
    if (pipe2(pipe_fds, O_CLOEXEC | O_NONBLOCK) != 0) {
        return false;
    }
    feed->fd = pipe_fds[0];
    feed->to_reader = pipe_fds[1];
    if (pipe2(feed->stop, O_CLOEXEC) != 0) {
        return false;
    }
    errno = pthread_create(&feed->thread, /* attributes= */ NULL, run, feed);
    return errno == 0;
}

struct top_data *top_feed_next(const struct top_feed *feed)
{
    struct top_data *data = NULL;
    return read(feed->fd, &data, sizeof data) == (ssize_t)sizeof data ? data : NULL;
}

bool top_feed_end(struct top_feed *feed)
{
    struct timespec until;
    close(feed->stop[1]);
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_nsec += END_MS * 1000000L;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    if (pthread_timedjoin_np(feed->thread, /* ret_value= */ NULL, &until) != 0) {
        pthread_detach(feed->thread);
        return false;
    }
    for (struct top_data *data; (data = top_feed_next(feed)) != NULL;) {
        top_data_free(data);
    }
    close(feed->stop[0]);
    close(feed->fd);
    close(feed->to_reader);
    return true;
}
