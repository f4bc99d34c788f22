/* SPDX-License-Identifier: Apache-2.0
 *
 * steady.h -- the clock by which leases are measured.
 *
 * A lease is safe only if the clocks of its two sides run at nearly the same rate.  The
 * kernel's CLOCK_MONOTONIC and CLOCK_BOOTTIME don't: a time daemon that corrects the time of
 * day slews them too, chrony by up to 8 %.  CLOCK_MONOTONIC_RAW isn't slewed, but it stops
 * while the machine is suspended.  The steady clock is its time plus the time for which the
 * machine was suspended.
 *
 * Timers of the kernel run on slewed clocks.  Wait for a difference of two steady times, not
 * for a time, and look at the steady clock when the timer expires.
 */
#ifndef LIBCLIENT_SHARED_CLOCK_STEADY_H
#define LIBCLIENT_SHARED_CLOCK_STEADY_H

#include <stdint.h>

/* Nanoseconds since the machine started.  Never decreases, also between threads.  Only this
 * machine's processes can compare it. */
int64_t steady_ns(void);

/* How much CLOCK_REALTIME is ahead of the steady clock, as of the last call of steady_ns().
 * Changes when the time of day is set, but not when it is slewed or the machine suspended. */
int64_t steady_to_wall_ns(void);

#endif
