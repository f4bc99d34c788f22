/* SPDX-License-Identifier: Apache-2.0
 *
 * The samples for the console's charts.
 */
#include "lockd/metrics/trend.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void a_sample_has_only_what_happened_in_its_step(void **state)
{
    (void)state;
    struct trend trend = {.count = 0};
    struct trend_totals before = {.now_ms = 5000, .reads = 1000, .writes = 7};
    histogram_add(&before.latencies, 9000000);
    histogram_add(&before.syncs, 800);
    struct trend_totals after = before;
    after.now_ms += TREND_STEP_MS;
    after.reads += 200;
    for (int i = 0; i < 200; i++) {
        histogram_add(&after.latencies, i < 197 ? 100 : i == 197 ? 2000 : 40000);
    }
    trend_add(&trend, &before, &after);
    const uint32_t expected[TREND_SERIES] = {200, 0, 508, 2500, TREND_NONE, TREND_NONE};
    assert_int_equal(trend.count, 1);
    assert_memory_equal(trend.samples[0], expected, sizeof expected);
}

static void a_stall_is_spread_over_its_steps_and_old_samples_go(void **state)
{
    (void)state;
    struct trend trend = {.count = 0};
    const struct trend_totals start = {.now_ms = 0};
    trend_add(&trend, &start, &(struct trend_totals){.now_ms = UINT64_C(1000) * TREND_STEP_MS});
    trend_add(&trend, &start,
              &(struct trend_totals){.now_ms = UINT64_C(3) * TREND_STEP_MS, .writes = 30});
    assert_int_equal(trend.count, TREND_SAMPLES);
    for (uint32_t i = 0; i < TREND_SAMPLES; i++) {
        assert_int_equal(trend.samples[i][TREND_WRITES], i < TREND_SAMPLES - 3 ? 0 : 10);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_sample_has_only_what_happened_in_its_step),
        cmocka_unit_test(a_stall_is_spread_over_its_steps_and_old_samples_go),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
