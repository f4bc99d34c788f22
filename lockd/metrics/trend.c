/* SPDX-License-Identifier: Apache-2.0
 *
 * trend.c -- see trend.h.
 */
#include "lockd/metrics/trend.h"

#include "paxos/base/min_max.h"

#include <string.h>

static uint32_t value_of(uint64_t number)
{
    return (uint32_t)min_of(number, TREND_NONE - 1);
}

static void measure(const struct histogram *before, const struct histogram *after,
                    uint32_t *ret_mean_us, uint32_t *ret_p99_us)
{
    const uint64_t count = histogram_count(after) - histogram_count(before);
    *ret_mean_us = *ret_p99_us = TREND_NONE;
    if (count == 0) {
        return;
    }
    unsigned at = 0;
    for (uint64_t within = 0; at + 1 < HISTOGRAM_BOUNDS; at++) {
        within += after->counts[at] - before->counts[at];
        if (within >= count - count / 100) {
            break;
        }
    }
    *ret_mean_us = value_of((after->sum_us - before->sum_us) / count);
    *ret_p99_us = value_of(histogram_bound_us(at));
}

void trend_add(struct trend *trend, const struct trend_totals *before,
               const struct trend_totals *after)
{
    const uint64_t steps =
        max_of(1, (after->now_ms - before->now_ms + TREND_STEP_MS / 2) / TREND_STEP_MS);
    uint32_t sample[TREND_SERIES] = {
        [TREND_READS] = value_of((after->reads - before->reads) / steps),
        [TREND_WRITES] = value_of((after->writes - before->writes) / steps),
    };
    measure(&before->latencies, &after->latencies, &sample[TREND_LATENCY_MEAN_US],
            &sample[TREND_LATENCY_P99_US]);
    measure(&before->syncs, &after->syncs, &sample[TREND_SYNC_MEAN_US], &sample[TREND_SYNC_P99_US]);
    for (uint64_t i = 0; i < min_of(steps, TREND_SAMPLES); i++) {
        if (trend->count == TREND_SAMPLES) {
            memmove(trend->samples, trend->samples + 1, --trend->count * sizeof sample);
        }
        memcpy(trend->samples[trend->count++], sample, sizeof sample);
    }
}
