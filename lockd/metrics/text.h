/* SPDX-License-Identifier: Apache-2.0
 *
 * text.h -- prints metrics for Prometheus and others.
 *
 *     metrics_family(&t, METRICS_COUNTER, "lockd_watch_gaps_total", "Gaps in watches.");
 *     metrics_value(&t, 12, "");
 *
 * There are two formats, which differ little: OpenMetrics 1.0.0, and the older text format
 * 0.0.4.  Samples of a family follow it at once.
 */
#ifndef LOCKD_METRICS_TEXT_H
#define LOCKD_METRICS_TEXT_H

#include "libclient/shared/wire/wire.h"
#include "paxos/base/histogram.h"

enum metrics_type { METRICS_GAUGE, METRICS_COUNTER, METRICS_HISTOGRAM };

/* Set `out` and `openmetrics`, and zero the rest. */
struct metrics_text {
    struct wire_buffer *out;
    bool openmetrics;
    const char *name; /* Of the present family. */
};

/* The format that the client prefers, by its Accept header; NULL: it has none. */
bool metrics_wants_openmetrics(const char *accept);

/* The content type of the format. */
const char *metrics_content_type(bool openmetrics);

/* `name` and `help` are constants.  The names of counters end in "_total". */
void metrics_family(struct metrics_text *t, enum metrics_type type, const char *name,
                    const char *help);

/* Prints a sample.  `labels` is a format for `name="value",...`, and is empty if there are none.
 * Values of labels must not need escaping. */
__attribute__((format(printf, 3, 4))) void metrics_value(struct metrics_text *t, double value,
                                                         const char *labels, ...);
__attribute__((format(printf, 3, 4))) void metrics_histogram(struct metrics_text *t,
                                                             const struct histogram *h,
                                                             const char *labels, ...);

void metrics_end(struct metrics_text *t);

#endif
