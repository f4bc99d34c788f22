/* SPDX-License-Identifier: Apache-2.0
 *
 * zk_loops.c -- counts and times the operations of zkbench's workloads.
 */
#include "tests/peers/zk_loops.h"

#include "tests/peers/measure.h"

#include <stdint.h>

bool prints_latency;
static struct latencies latencies;
static void (*begin)(struct client *c);
static long begun;
static long begun_max;
static long finished;

static void begin_next(struct client *c)
{
    if (begun < begun_max) {
        begun++;
        c->begun_ms = prints_latency ? now_ms() : 0;
        begin(c);
    }
}

void record_latency(const struct client *c)
{
    if (prints_latency) {
        latencies_add(&latencies, now_ms() - c->begun_ms);
    }
}

void finish(int rc, const void *context)
{
    require(rc, "an operation failed");
    finished++;
    begin_next((struct client *)context);
}

static void start_loops(void (*operation)(struct client *c), long count)
{
    begin = operation;
    begun = 0;
    finished = 0;
    begun_max = count;
    for (int i = 0; i < client_count; i++) {
        begin_next(&clients[i]);
    }
}

static void finish_loops(void)
{
    while (finished < begun) {
        loop_once(TICK_MS);
    }
}

void run_loops(void (*operation)(struct client *c), long count)
{
    start_loops(operation, count);
    finish_loops();
}

double measure_loops(void (*operation)(struct client *c), double warm_up_ms, long seconds)
{
    start_loops(operation, INT64_MAX);
    loop_for(warm_up_ms);
    latencies.count = 0;
    const long before = finished;
    const double start_ms = now_ms();
    loop_for((double)seconds * 1e3);
    const double rate = (double)(finished - before) * 1e3 / (now_ms() - start_ms);
    begun_max = begun;
    finish_loops();
    return prints_latency ? latencies_median_us(&latencies) : rate;
}
