/* SPDX-License-Identifier: Apache-2.0
 *
 * test_steady.c -- the steady clock, on kernel clocks that are slewed, set and suspended.
 */
#include "libclient/shared/clock/steady.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#define MS INT64_C(1000000)
#define SECOND (1000 * MS)

enum { READ_NS = 30 }; /* How long each read of a clock takes. */

static int64_t raw_ns, monotonic_ns, wall_ahead_ns;
static int64_t suspended_ns = -5 * SECOND; /* A time namespace can make CLOCK_BOOTTIME lower. */
static int64_t rate_ppm;                   /* How much faster the slewed clocks run. */
static unsigned reads;

static void pass(int64_t ns)
{
    raw_ns += ns;
    monotonic_ns += ns + ns * rate_ppm / 1000000;
}

static struct timespec timespec_of(int64_t ns)
{
    return (struct timespec){.tv_sec = ns / SECOND, .tv_nsec = ns % SECOND};
}

/* Replaces the function of the C library.  The coarse clocks advance every 4 ms. */
int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    const int64_t coarse_ns = monotonic_ns - monotonic_ns % (4 * MS);
    reads++;
    pass(READ_NS);
    switch (clock) {
    case CLOCK_MONOTONIC_RAW:
        *ret_time = timespec_of(raw_ns);
        return 0;
    case CLOCK_MONOTONIC:
        *ret_time = timespec_of(monotonic_ns);
        return 0;
    case CLOCK_MONOTONIC_COARSE:
        *ret_time = timespec_of(coarse_ns);
        return 0;
    case CLOCK_BOOTTIME:
        *ret_time = timespec_of(monotonic_ns + suspended_ns);
        return 0;
    case CLOCK_REALTIME_COARSE:
        *ret_time = timespec_of(coarse_ns + wall_ahead_ns + suspended_ns);
        return 0;
    default: /* For cmocka. */
        return (int)syscall(SYS_clock_gettime, clock, ret_time);
    }
}

/* What happens between two readings, and what they must show of it. */
static const struct {
    const char *what;
    int64_t passes_ms;
    int64_t slewed_ppm;
    int64_t suspended_ms;
    int64_t set_ms; /* How far the time of day is set forward. */
} steps[] = {
    {.what = "nothing special", .passes_ms = 5000},
    {.what = "the clock is slewed forward", .passes_ms = 60000, .slewed_ppm = 83333},
    {.what = "the clock is slewed backward", .passes_ms = 60000, .slewed_ppm = -83333},
    {.what = "the machine is suspended", .passes_ms = 10, .suspended_ms = 3600000},
    {.what = "it is suspended briefly", .passes_ms = 1, .suspended_ms = 20},
    {.what = "the time of day is set forward", .passes_ms = 10, .set_ms = 86400000},
    {.what = "the time of day is set back", .passes_ms = 10, .set_ms = -86400000},
    {.what = "it is set while the machine is suspended",
     .passes_ms = 10,
     .suspended_ms = 30000,
     .set_ms = 2000},
    {.what = "all of it while the clock is slewed",
     .passes_ms = 1000,
     .slewed_ppm = 83333,
     .suspended_ms = 700,
     .set_ms = -50},
    {.what = "a long time passes", .passes_ms = INT64_C(86400000) * 365},
};

static void assert_near(int64_t ns, int64_t expected_ns, const char *what, const char *when)
{
    const int64_t off_ns = ns - expected_ns;
    if (off_ns < -2000 || off_ns > 2000) { /* Rounding, and the time for reading. */
        fail_msg("%s is wrong by %lld ns after %s", what, (long long)off_ns, when);
    }
}

static void it_counts_all_time_and_nothing_else(void **state)
{
    (void)state;
    raw_ns = monotonic_ns = 1000 * SECOND;
    wall_ahead_ns = 1700000000 * SECOND;
    int64_t before_ns = steady_ns();
    int64_t wall_before_ns = steady_to_wall_ns();
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        rate_ppm = steps[i].slewed_ppm;
        pass(steps[i].passes_ms * MS);
        suspended_ns += steps[i].suspended_ms * MS;
        wall_ahead_ns += steps[i].set_ms * MS;
        const int64_t ns = steady_ns();
        const int64_t wall_ns = steady_to_wall_ns();
        assert_near(ns - before_ns, (steps[i].passes_ms + steps[i].suspended_ms) * MS,
                    "the time", steps[i].what);
        assert_near(wall_ns - wall_before_ns, steps[i].set_ms * MS,
                    "the step of the time of day", steps[i].what);
        before_ns = ns;
        wall_before_ns = wall_ns;
    }
}

static void it_never_decreases(void **state)
{
    (void)state;
    int64_t last_ns = steady_ns();
    for (int i = 0; i < 1000000; i++) { /* Ticks fall between any two reads. */
        rate_ppm = i % 3 == 0 ? 83333 : -83333;
        suspended_ns += i % 1000 == 0 ? i : 0;
        const int64_t ns = steady_ns();
        assert_true(ns > last_ns);
        last_ns = ns;
    }
}

/* Most calls read three clocks: one that is exact, and two that cost almost nothing. */
static void it_is_cheap(void **state)
{
    (void)state;
    (void)steady_ns();
    reads = 0;
    for (int i = 0; i < 10000; i++) {
        (void)steady_ns();
    }
    assert_in_range(reads, 30000, 31000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_counts_all_time_and_nothing_else),
        cmocka_unit_test(it_never_decreases),
        cmocka_unit_test(it_is_cheap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
