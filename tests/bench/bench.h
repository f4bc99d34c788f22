/* SPDX-License-Identifier: Apache-2.0
 *
 * bench.h -- measures one operation, repeated many times.
 *
 * Run by hand, a benchmark prints how long the operation takes on this machine.
 * tests/bench/bench-check.sh instead counts the instructions of bench_measured() with valgrind.
 * The count must be the same in every run.  So an operation may not depend on the clock or on
 * chance: pass times and seeds as constants.
 */
#ifndef TESTS_BENCH_BENCH_H
#define TESTS_BENCH_BENCH_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

struct bench {
    const char *name;               /* One word: the key of its line in `baseline`. */
    uint32_t count;                 /* Operations measured, after some more to warm up. */
    void (*prepare)(void *context); /* Runs before each, not measured; may be NULL. */
    void (*run)(void *context);
    void *context;
};

/* Measures the operation, and prints a line with its name, count and times. */
void bench(const struct bench *b);

/* tests/bench/bench-check.sh passes these names to valgrind.  It counts instructions within the
 * first, and writes the count when the second is called. */
void bench_measured(void (*run)(void *context), void *context);
void bench_print(const struct bench *b, uint64_t *times_ns);

#endif
