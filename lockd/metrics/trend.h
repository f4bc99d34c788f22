/* SPDX-License-Identifier: Apache-2.0
 *
 * trend.h -- the last minutes of a replica's work, for the charts of the web console.
 */
#ifndef LOCKD_METRICS_TREND_H
#define LOCKD_METRICS_TREND_H

#include "paxos/base/histogram.h"

enum { TREND_STEP_MS = 2000, TREND_SAMPLES = 150 };

#define TREND_NONE UINT32_MAX /* Nothing happened in the step, so there is no duration. */

enum trend_series {
    TREND_READS, /* In a step. */
    TREND_WRITES,
    TREND_LATENCY_MEAN_US,
    TREND_LATENCY_P99_US, /* The bound of the histogram's bucket. */
    TREND_SYNC_MEAN_US,
    TREND_SYNC_P99_US,
    TREND_SERIES
};

struct trend {
    uint32_t samples[TREND_SAMPLES][TREND_SERIES]; /* The oldest first. */
    uint32_t count;
};

/* What a replica has counted since its start. */
struct trend_totals {
    uint64_t now_ms;
    uint64_t reads, writes;
    struct histogram latencies, syncs;
};

/* Adds the sample for the time between two totals.  That may be longer than a step, if the replica
 * was stalled. */
void trend_add(struct trend *trend, const struct trend_totals *before,
               const struct trend_totals *after);

#endif
