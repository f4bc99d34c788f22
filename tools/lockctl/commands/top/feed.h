/* SPDX-License-Identifier: Apache-2.0
 *
 * feed.h -- polls the cell on a thread of its own.
 *
 * Waiting for a replica that is down may take seconds.  Meanwhile the user can still quit, or
 * resize the window.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TOP_FEED_H
#define TOOLS_LOCKCTL_COMMANDS_TOP_FEED_H

#include "tools/lockctl/commands/top/data.h"

#include <pthread.h>

struct top_feed {
    const struct lockctl *ctl;
    struct cell *cell;
    struct survey *survey;
    uint64_t interval_ms;
    int fd;        /* Readable when top_feed_next() has something. */
    int to_reader; /* Carries pointers to the thread's samples. */
    int stop[2];   /* Closed at the end. */
    pthread_t thread;
};

/* Starts the thread.  Set the first four members before the call.  Signals that are blocked
 * now stay blocked in the thread.  Returns false, with errno set, on failure. */
bool top_feed_start(struct top_feed *feed);

/* Returns the next sample, which the caller frees, or NULL if none is ready. */
struct top_data *top_feed_next(const struct top_feed *feed);

/* Stops the thread.  Returns false if the thread still waits for a replica; the process must
 * then exit without cleaning up what the thread uses. */
bool top_feed_end(struct top_feed *feed);

#endif
