/* SPDX-License-Identifier: Apache-2.0
 *
 * test_polling.c -- when a thread polls instead of sleeping.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lockd/os/polling.h"

enum { WINDOW_US = 500, FAST_US = 200, TIME_SLICE_US = 3000, SECOND_US = 1000000 };

static void polls_for_one_window(void **state)
{
    (void)state;
    struct polling p = {.window_us = WINDOW_US};
    assert_true(polling_begins(&p, 1000, FAST_US));
    assert_true(polling_continues(&p, 1498, 1499));
    assert_false(polling_continues(&p, 1499, 1500));
    assert_true(polling_begins(&p, 1501, FAST_US));
}

static void sleeps_if_the_event_comes_later(void **state)
{
    (void)state;
    struct polling p = {.window_us = WINDOW_US}, off = {.window_us = 0};
    assert_false(polling_begins(&p, 1000, WINDOW_US));
    assert_false(polling_begins(&off, 1000, /* expected_us= */ 0));
}

/* Begins a write each millisecond, for a minute.  One in `busy_every` of those that poll loses
 * the processor for a time slice.  Returns how many have polled. */
static uint32_t count_polls(struct polling *p, uint64_t *now_us, uint32_t busy_every)
{
    uint32_t polls = 0;
    for (uint32_t write = 0; write < 60000; write++, *now_us += 1000) {
        if (polling_begins(p, *now_us, FAST_US) && ++polls % busy_every == 0) {
            assert_false(polling_continues(p, *now_us, *now_us + TIME_SLICE_US));
        }
    }
    return polls;
}

static void a_busy_machine_ends_polling_for_a_while(void **state)
{
    (void)state;
    struct polling p = {.window_us = WINDOW_US};
    uint64_t now_us = SECOND_US;
    assert_in_range(count_polls(&p, &now_us, 100), 55000, 60000);
    assert_in_range(count_polls(&p, &now_us, 10), 1, 200);
    assert_in_range(count_polls(&p, &now_us, 1), 1, 3);
    now_us += POLLING_PAUSE_US_MAX;
    assert_in_range(count_polls(&p, &now_us, 1000), 55000, 60000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(polls_for_one_window),
        cmocka_unit_test(sleeps_if_the_event_comes_later),
        cmocka_unit_test(a_busy_machine_ends_polling_for_a_while),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
