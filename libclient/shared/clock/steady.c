/* SPDX-License-Identifier: Apache-2.0
 *
 * steady.c -- see steady.h.
 *
 * The time for which the machine was suspended is CLOCK_BOOTTIME - CLOCK_MONOTONIC.  Reading
 * both each time would triple the cost.  But each suspension also moves CLOCK_REALTIME against
 * CLOCK_MONOTONIC, and slewing doesn't.  That distance is the same on the coarse clocks, which
 * cost next to nothing.  So the rest is read again only when the distance has changed.
 */
#include "libclient/shared/clock/steady.h"

#include <stdatomic.h>
#include <time.h>

enum {
    READS = 8,
    /* A shorter suspension is ignored.  In sandboxes whose coarse clocks are as fine as the
     * other clocks, the distance differs slightly at each reading. */
    JITTER_NS = 1000000,
};

/* Threads that notice the same change store the same values, except for rounding. */
static _Atomic int64_t distance_ns = INT64_MIN / 2; /* CLOCK_REALTIME - CLOCK_MONOTONIC */
static _Atomic int64_t suspended_ns = INT64_MIN;    /* As of that distance.  Never decreases. */
static _Atomic int64_t to_wall_ns; /* The distance without the suspended time. */

static int64_t read_ns(clockid_t clock)
{
    struct timespec now = {0};
    (void)clock_gettime(clock, &now);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

/* Returns CLOCK_REALTIME - CLOCK_MONOTONIC by the coarse clocks.  The kernel advances both at
 * the same time.  If that happens between the two reads, the result is wrong by a tick. */
static int64_t read_distance_ns(void)
{
    const int64_t wall_ns = read_ns(CLOCK_REALTIME_COARSE);
    return wall_ns - read_ns(CLOCK_MONOTONIC_COARSE);
}

/* Returns the total time for which the machine was suspended.  The time between the two reads
 * makes a sample too small, never too large, so the largest sample is the best. */
static int64_t read_suspended_ns(void)
{
    int64_t most_ns = atomic_load(&suspended_ns);
    for (int i = 0; i < READS; i++) {
        const int64_t boottime_ns = read_ns(CLOCK_BOOTTIME);
        const int64_t difference_ns = boottime_ns - read_ns(CLOCK_MONOTONIC);
        most_ns = difference_ns > most_ns ? difference_ns : most_ns;
    }
    return most_ns;
}

/* Reads the distance and the suspended time again, until the distance is stable.  Where the
 * coarse clocks are as fine as the others, as in some sandboxes, it never is.  The last result
 * is good enough there. */
static void update(void)
{
    int64_t new_distance_ns = 0;
    int64_t new_ns = 0;
    for (int i = 0; i < READS && (i == 0 || read_distance_ns() != new_distance_ns); i++) {
        new_distance_ns = read_distance_ns();
        new_ns = read_suspended_ns();
    }
    int64_t old_ns = atomic_load(&suspended_ns);
    while (old_ns < new_ns && !atomic_compare_exchange_weak(&suspended_ns, &old_ns, new_ns)) {
    }
    atomic_store(&to_wall_ns, new_distance_ns - new_ns);
    atomic_store(&distance_ns, new_distance_ns);
}

int64_t steady_ns(void)
{
    const int64_t raw_ns = read_ns(CLOCK_MONOTONIC_RAW);
    const int64_t moved_ns = read_distance_ns() - atomic_load(&distance_ns);
    if (moved_ns > JITTER_NS || moved_ns < -JITTER_NS) {
        update();
    }
    return raw_ns + atomic_load(&suspended_ns);
}

int64_t steady_to_wall_ns(void)
{
    return atomic_load(&to_wall_ns);
}
