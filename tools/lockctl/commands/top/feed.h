/* SPDX-License-Identifier: Apache-2.0
 *
 * feed.h -- asks the cell again and again, on a thread of its own.
 *
 * A replica that is down may take seconds.  Meanwhile the user can still leave, or change the
 * size of the window.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TOP_FEED_H
#define TOOLS_LOCKCTL_COMMANDS_TOP_FEED_H

#include "tools/lockctl/commands/top/data.h"

#include <pthread.h>

struct top_feed {
    const struct lockctl *ctl;
    struct cell *cell;
    uint64_t interval_ms;
    int fd;        /* Readable when top_feed_next() has something. */
    int to_reader; /* Pointers to data that the thread has taken. */
    int stop[2];   /* Closed at the end. */
    pthread_t thread;
};

/* Set the first three members.  Signals that are blocked now stay blocked in the thread. False:
 * failed, and `errno` is set. */
bool top_feed_start(struct top_feed *feed);

/* The next data; NULL: none are ready.  The caller frees them. */
struct top_data *top_feed_next(const struct top_feed *feed);

/* False: the thread still waits for a replica, so the process must end without cleaning up what
 * the thread uses. */
bool top_feed_end(struct top_feed *feed);

#endif
