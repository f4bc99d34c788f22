/* SPDX-License-Identifier: Apache-2.0
 *
 * clock.c -- see clock.h.
 */
#include "lockd/os/clock.h"

#include "libclient/shared/clock/steady.h"

#include <assert.h>
#include <stdio.h>
#include <time.h>

uint64_t clock_boottime_us(void)
{
    return (uint64_t)steady_ns() / 1000;
}

uint64_t clock_boottime_ms(void)
{
    return (uint64_t)steady_ns() / 1000000;
}

uint64_t clock_wall_ms(void)
{
    struct timespec now = {0};
    const int rc = clock_gettime(CLOCK_REALTIME, &now);
    assert(rc == 0);
    (void)rc;
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

void clock_format(uint64_t wall_ms, char ret_text[CLOCK_TEXT_MAX])
{
    const time_t seconds = (time_t)(wall_ms / 1000);
    struct tm utc = {0};
    gmtime_r(&seconds, &utc);
    const size_t size = strftime(ret_text, CLOCK_TEXT_MAX, "%Y-%m-%dT%H:%M:%S", &utc);
    snprintf(ret_text + size, CLOCK_TEXT_MAX - size, ".%03uZ", (unsigned)(wall_ms % 1000));
}

uint64_t clock_thread_us(void)
{
    struct timespec used = {.tv_sec = 0};
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return (uint64_t)used.tv_sec * 1000000 + (uint64_t)used.tv_nsec / 1000;
}
