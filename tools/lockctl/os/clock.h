/* SPDX-License-Identifier: Apache-2.0
 *
 * clock.h -- the time, and pauses.
 */
#ifndef TOOLS_LOCKCTL_OS_CLOCK_H
#define TOOLS_LOCKCTL_OS_CLOCK_H

#include "libclient/shared/clock/steady.h"

#include <stdint.h>
#include <time.h>

static inline uint64_t clock_us(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

/* Returns the time for deadlines, by the clock that measures leases. */
static inline uint64_t clock_now_ms(void)
{
    return (uint64_t)steady_ns() / 1000000;
}

/* Sleeps for `ms`, less than a second, or until a signal is handled. */
static inline void clock_sleep_ms(long ms)
{
    nanosleep(&(struct timespec){.tv_nsec = ms * 1000000}, NULL);
}

/* Returns the time until `at_ms`, or 0 if it has passed.  UINT64_MAX means never, in both. */
static inline uint64_t clock_until_ms(uint64_t at_ms)
{
    const uint64_t now_ms = clock_now_ms();
    return at_ms == UINT64_MAX ? UINT64_MAX : at_ms > now_ms ? at_ms - now_ms : 0;
}

#endif
