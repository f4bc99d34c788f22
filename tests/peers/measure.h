/* SPDX-License-Identifier: Apache-2.0
 *
 * measure.h -- the clock, arguments and latencies of the C programs in this folder.  Each
 * function exits if it fails.
 */
#ifndef TESTS_PEERS_MEASURE_H
#define TESTS_PEERS_MEASURE_H

#include <err.h>
#include <stdlib.h>
#include <time.h>

enum { SECONDS_MAX = 3600, LATENCIES_MAX = 1 << 22 };

/* The first LATENCIES_MAX latencies of a run. */
struct latencies {
    size_t count;
    double ms[LATENCIES_MAX];
};

static inline double now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

static inline long number(const char *text, long min, long max)
{
    char *end = NULL;
    const long result = strtol(text, &end, 10);
    if (end == text || *end != '\0' || result < min || result > max) {
        errx(64, "%s isn't a number from %ld to %ld", text, min, max);
    }
    return result;
}

static inline void latencies_add(struct latencies *l, double ms)
{
    if (l->count < LATENCIES_MAX) {
        l->ms[l->count++] = ms;
    }
}

static inline int latencies_compare(const void *left, const void *right)
{
    const double a = *(const double *)left;
    const double b = *(const double *)right;
    return (a > b) - (a < b);
}

static inline double latencies_median_us(struct latencies *l)
{
    if (l->count == 0) {
        errx(1, "no operation has completed");
    }
    qsort(l->ms, l->count, sizeof *l->ms, latencies_compare);
    return l->ms[l->count / 2] * 1e3;
}

#endif
