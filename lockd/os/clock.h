/* SPDX-License-Identifier: Apache-2.0
 *
 * clock.h -- the two clocks of the daemon.
 */
#ifndef LOCKD_OS_CLOCK_H
#define LOCKD_OS_CLOCK_H

#include <stdint.h>

/* Milliseconds since the machine started, including the time for which it was suspended.  All
 * deadlines use this clock, because it never goes back and can't be set or slewed. */
uint64_t clock_boottime_ms(void);
uint64_t clock_boottime_us(void); /* The same in microseconds, to measure short times. */

/* Unix time in milliseconds, for log lines and modification times.  Only a cell made by
 * boot_recover() or boot_restore() depends on it, for its first numbers. */
uint64_t clock_wall_ms(void);

/* The processor time that the calling thread has used. */
uint64_t clock_thread_us(void);

enum { CLOCK_TEXT_MAX = 32 };

/* Writes Unix time as UTC: 2026-11-21T10:00:00.123Z. */
void clock_format(uint64_t wall_ms, char ret_text[CLOCK_TEXT_MAX]);

#endif
