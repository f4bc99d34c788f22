/* SPDX-License-Identifier: Apache-2.0
 *
 * test_pauses.c -- which readings of the clocks show a pause, and how long it seems to be.
 */
#include "libclient/shared/clock/pauses.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#define MS INT64_C(1000000)

enum { EVENTS_MAX = 8, BRACKET = 60 };

/* A machine whose counter runs at 2.1 GHz. */
struct machine {
    struct pauses pauses;
    struct pauses_reading now;
    double ticks;
};

static struct machine machine_new(void)
{
    struct machine m = {.ticks = 1e12};
    m.now = (struct pauses_reading){.ns = 5000000 * MS, .wall_ns = 1700000000000 * MS};
    return m;
}

static void run(struct machine *m, int64_t clock_ms, double counter_ms)
{
    m->now.ns += clock_ms * MS;
    m->ticks += counter_ms * 2.1e6;
}

static uint64_t look(struct machine *m)
{
    m->now.ticks_before = (uint64_t)m->ticks;
    m->now.ticks_after = m->now.ticks_before + BRACKET;
    return pauses_judge_ms(&m->pauses, &m->now);
}

/* After a second in which nothing happens, each event is followed by a look. */
struct event {
    int64_t clock_ms;   /* What passes on the steady clock. */
    int64_t counter_ms; /* ... and on the counter. */
    int64_t set_ms;     /* How far the time of day is set forward. */
    uint64_t found_ms;  /* The pause that must be noticed, within 1 %. */
};

static const struct {
    const char *what;
    struct event events[EVENTS_MAX];
} cases[] = {
    {"nothing happens", {{1000, 1000, 0, 0}, {1, 1, 0, 0}, {20000, 20000, 0, 0}}},
    {"no program looks for a month", {{2592000000, 2592000000, 0, 0}, {5000, 5000, 0, 0}}},
    {"the machine is paused", {{10, 30010, 0, 30000}, {1000, 1000, 0, 0}}},
    {"it is paused for a moment", {{5, 305, 0, 300}, {1000, 1000, 0, 0}}},
    {"it is paused after a long idle time", {{20000, 21000, 0, 1000}, {1000, 1000, 0, 0}}},
    {"it is paused again and again",
     {{500, 1000, 0, 500},
      {500, 500, 0, 0},
      {500, 1000, 0, 500},
      {500, 500, 0, 0},
      {500, 1500, 0, 1000}}},
    {"the counter is a little fast",
     {{10000, 10040, 0, 0}, {10000, 10040, 0, 0}, {10000, 10040, 0, 0}}},
    {"the counter stops, as in a migration",
     {{5000, 1000, 0, 0}, {200, 200, 0, 0}, {10, 5010, 0, 5000}}},
    {"the time of day is set right after a migration",
     {{10, 10, 25000, 25000}, {1000, 1000, 0, 0}}},
    {"the time of day is set forward a little", {{10, 10, 900, 0}, {10, 10, 900, 0}}},
    {"the time of day is set back", {{10, 10, -3600000, 0}, {1000, 1000, 0, 0}}},
    {"the time of day is set back and forth",
     {{10, 10, -5000, 0}, {10, 10, 5000, 5000}, {10, 10, -5000, 0}}},
    {"both witnesses show a pause", {{10, 30010, 29000, 30000}, {1000, 1000, 0, 0}}},
};

static void each_case_is_judged(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct machine m = machine_new();
        assert_int_equal(look(&m), 0);
        run(&m, 1000, 1000);
        assert_int_equal(look(&m), 0);
        for (size_t j = 0; j < EVENTS_MAX && cases[i].events[j].clock_ms > 0; j++) {
            const struct event *e = &cases[i].events[j];
            run(&m, e->clock_ms, (double)e->counter_ms);
            m.now.wall_ns += e->set_ms * MS;
            const uint64_t found_ms = look(&m);
            if (found_ms < e->found_ms - e->found_ms / 100 ||
                found_ms > e->found_ms + e->found_ms / 100) {
                fail_msg("%s: a pause of %llu ms is found after event %zu, not of %llu ms",
                         cases[i].what, (unsigned long long)found_ms, j,
                         (unsigned long long)e->found_ms);
            }
        }
    }
}

/* Nothing is noticed until the counter's rate is known. */
static void the_rate_is_measured(void **state)
{
    (void)state;
    struct machine m = machine_new();
    assert_int_equal(look(&m), 0);
    run(&m, 100, 20100); /* A pause while it is measured makes the counter seem fast. */
    assert_int_equal(look(&m), 0);
    for (int i = 0; i < 3; i++) {
        run(&m, 150, 150);
        assert_int_equal(look(&m), 0);
    }
    run(&m, 10, 1010);
    assert_in_range(look(&m), 990, 1010);
    assert_int_equal(m.pauses.witness, PAUSES_COUNTER);
    assert_in_range(m.pauses.witness_ms - m.pauses.clock_ms, 990, 1010);
}

/* The thread is interrupted between its reads of the counter and of the clock. */
static void an_interrupted_reading_is_no_pause(void **state)
{
    (void)state;
    struct machine m = machine_new();
    for (int i = 0; i < 200; i++) {
        const int64_t late_ms = i % 5 == 0 ? 80 : 0;
        run(&m, 150, 150);
        m.now.ticks_before = (uint64_t)m.ticks;
        const bool clock_first = i % 2 == 0;
        run(&m, clock_first ? 0 : late_ms, (double)late_ms);
        m.now.ticks_after = (uint64_t)m.ticks + BRACKET;
        assert_int_equal(pauses_judge_ms(&m.pauses, &m.now), 0);
        run(&m, clock_first ? late_ms : 0, 0);
    }
    run(&m, 10, 3010);
    assert_in_range(look(&m), 2900, 3100);
}

static void a_counter_that_goes_backwards_is_ignored(void **state)
{
    (void)state;
    struct machine m = machine_new();
    (void)look(&m);
    run(&m, 1000, 1000);
    (void)look(&m);
    run(&m, 10, -2000);
    assert_int_equal(look(&m), 0);
    for (int i = 0; i < 20; i++) {
        run(&m, 1000, i % 2 == 0 ? 1000 : 60000);
        assert_int_equal(look(&m), 0);
    }
}

/* A witness that reports one pause after the other is ignored in the end.  The other one isn't.
 */
static void a_witness_that_never_stops_is_ignored(void **state)
{
    (void)state;
    struct machine m = machine_new();
    uint64_t last_ms = look(&m);
    int found = 0;
    for (int i = 0; i < 1000; i++) {
        run(&m, 200, i % 2 == 0 ? 200 : 1200);
        last_ms = look(&m);
        found += last_ms > 0;
    }
    assert_in_range(found, 3, 15);
    assert_int_equal(last_ms, 0);
    m.now.wall_ns += 7000 * MS;
    assert_int_equal(look(&m), 7000);
    for (int i = 0; i < 30; i++) {
        run(&m, 1000, 1000);
        m.now.wall_ns += 7000 * MS;
        last_ms = look(&m);
    }
    assert_int_equal(last_ms, 0);
}

/* However many there are. */
static void rare_pauses_are_all_noticed(void **state)
{
    (void)state;
    struct machine m = machine_new();
    (void)look(&m);
    for (int i = 0; i < 100; i++) {
        for (int j = 0; j < 30; j++) {
            run(&m, 1000, 1000);
            assert_int_equal(look(&m), 0);
        }
        run(&m, 10, 2010);
        assert_in_range(look(&m), 1950, 2050);
    }
}

/* On this machine, whatever it is. */
static void real_clocks_show_no_pause(void **state)
{
    (void)state;
    struct pauses pauses = {.clock_ms = 0};
    for (int i = 0; i < 2000000; i++) {
        (void)pauses_look_ms(&pauses); /* It may really be paused. */
    }
    assert_true(pauses.doubts[PAUSES_COUNTER].times <= 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_case_is_judged),
        cmocka_unit_test(the_rate_is_measured),
        cmocka_unit_test(an_interrupted_reading_is_no_pause),
        cmocka_unit_test(a_counter_that_goes_backwards_is_ignored),
        cmocka_unit_test(a_witness_that_never_stops_is_ignored),
        cmocka_unit_test(rare_pauses_are_all_noticed),
        cmocka_unit_test(real_clocks_show_no_pause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
