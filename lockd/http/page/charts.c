/* SPDX-License-Identifier: Apache-2.0
 *
 * charts.c -- small charts of the last minutes, as SVG.
 *
 * The labels are HTML, because the drawing is stretched to the width of its card.
 */
#include "lockd/http/page/internal.h"

#include "paxos/base/min_max.h"

#include <inttypes.h>

enum { HEIGHT = 100, LINES = 2 };

static void put_rate(struct wire_buffer *b, uint64_t count)
{
    const double rate = (double)count * 1000 / TREND_STEP_MS;
    if (rate < 10) {
        wire_printf(b, "%.2g", rate);
    } else {
        html_count(b, (uint64_t)rate);
    }
    HTML(b, "/s");
}

static void put_microseconds(struct wire_buffer *b, uint64_t us)
{
    if (us < 10000) {
        wire_printf(b, "%.2g&#160;ms", (double)us / 1000);
    } else {
        html_duration(b, us / 1000);
    }
}

static const struct chart {
    const char *title;
    void (*print)(struct wire_buffer *b, uint64_t value);
    uint64_t top_min;
    struct {
        const char *name;
        enum trend_series series;
    } lines[LINES];
} charts[] = {
    {"Requests", put_rate, 20, {{"reads", TREND_READS}, {"writes", TREND_WRITES}}},
    {"Latency",
     put_microseconds,
     1000,
     {{"mean", TREND_LATENCY_MEAN_US}, {"99&#160;% within", TREND_LATENCY_P99_US}}},
    {"Disk syncs",
     put_microseconds,
     1000,
     {{"mean", TREND_SYNC_MEAN_US}, {"99&#160;% within", TREND_SYNC_P99_US}}},
};

/* The top of the scale: 1, 2 or 5 times a power of ten, and no less than any value. */
static uint64_t top_of(const struct trend *trend, const struct chart *chart)
{
    uint64_t most = chart->top_min, power = 1;
    for (uint32_t i = 0; i < trend->count; i++) {
        for (int line = 0; line < LINES; line++) {
            const uint32_t value = trend->samples[i][chart->lines[line].series];
            most = value == TREND_NONE ? most : max_of(most, value);
        }
    }
    while (10 * power < most) {
        power *= 10;
    }
    return most <= 2 * power ? 2 * power : most <= 5 * power ? 5 * power : 10 * power;
}

/* A lone sample is a line of no length, whose round ends make a dot. */
static void put_line(struct wire_buffer *b, const struct trend *trend, enum trend_series series,
                     uint64_t top)
{
    bool drawing = false;
    for (uint32_t i = 0; i < trend->count; i++) {
        const uint32_t value = trend->samples[i][series];
        if (value != TREND_NONE) {
            wire_printf(b, drawing ? "L%" PRIu32 " %" PRIu64 : "M%" PRIu32 " %" PRIu64 "h0",
                        TREND_SAMPLES - trend->count + i + 1,
                        HEIGHT - ((uint64_t)value * HEIGHT + top / 2) / top);
        }
        drawing = value != TREND_NONE;
    }
}

static void put_chart(struct wire_buffer *b, const struct trend *trend, const struct chart *chart)
{
    const uint64_t top = top_of(trend, chart);
    wire_printf(b, "<figure>\n<figcaption>%s <small>0 to ", chart->title);
    chart->print(b, top);
    wire_printf(b,
                "</small></figcaption>\n<svg viewBox=\"0 0 %d %d\" preserveAspectRatio=\"none\" "
                "aria-hidden=\"true\">",
                TREND_SAMPLES, HEIGHT);
    for (int line = LINES; line-- > 0;) {
        wire_printf(b, "<path class=\"line%d\" d=\"", line);
        put_line(b, trend, chart->lines[line].series, top);
        HTML(b, "\"/>");
    }
    HTML(b, "</svg>\n<p>Now: ");
    for (int line = 0; line < LINES; line++) {
        const uint32_t latest =
            trend->count == 0 ? TREND_NONE
                              : trend->samples[trend->count - 1][chart->lines[line].series];
        wire_printf(b, "<span class=\"line%d\">%s <b>", line, chart->lines[line].name);
        if (latest == TREND_NONE) {
            HTML(b, "\xe2\x80\x93");
        } else {
            chart->print(b, latest);
        }
        HTML(b, "</b></span> ");
    }
    HTML(b, "</p>\n</figure>\n");
}

void page_put_charts(struct wire_buffer *b, const struct page *page)
{
    if (page->trend == NULL) {
        return;
    }
    wire_printf(b,
                "<section>\n<h2>The last %d minutes <small>at replica %" PRIu64
                "</small></h2>\n<div class=\"charts\">\n",
                TREND_SAMPLES * TREND_STEP_MS / 60000, page->status->replica);
    for (size_t i = 0; i < sizeof charts / sizeof charts[0]; i++) {
        put_chart(b, page->trend, &charts[i]);
    }
    HTML(b, "</div>\n</section>\n");
}
