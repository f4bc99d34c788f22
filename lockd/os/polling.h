/* SPDX-License-Identifier: Apache-2.0
 *
 * polling.h -- decides when a thread should poll for events instead of sleeping.
 *
 * Polling pays only if the events come soon, and if the processor would be idle otherwise.  A
 * thread that yields to a busy one waits for a whole time slice, while a sleeping one would
 * have preempted it.  So after a long yield there is a pause without polling.  The pauses grow
 * while that happens often.
 */
#ifndef LOCKD_OS_POLLING_H
#define LOCKD_OS_POLLING_H

#include <stdbool.h>
#include <stdint.h>

enum {
    POLLING_PAUSE_US_MIN = 1000,
    POLLING_PAUSE_US_MAX = 60 * 1000 * 1000,
};

/* Set `window_us`, and leave the other fields 0. */
struct polling {
    uint32_t window_us; /* How long to poll; 0: never. */
    uint64_t until_us;
    uint64_t pause_us; /* Length of the last pause; shrinks while polling goes well. */
    uint64_t paused_until_us;
};

/* Should the thread poll from now on, for an event that last took `expected_us`? */
bool polling_begins(struct polling *p, uint64_t now_us, uint64_t expected_us);

/* Should it continue, after it has yielded from `before_us` until now? */
bool polling_continues(struct polling *p, uint64_t before_us, uint64_t now_us);

#endif
