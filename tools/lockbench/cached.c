/* SPDX-License-Identifier: Apache-2.0
 *
 * cached.c -- one thread reads a file from a session's cache.
 *
 * The client has another thread, which keeps the session alive and receives invalidations.
 * Reading the clock twice costs about as much as a read from the cache, so only the first
 * read of each batch is timed.
 */
#include "tools/lockbench/clients.h"

#include <stdlib.h>

#define NAME BENCH_FOLDER "/cached"

enum { BATCH = 64 };

static bool make_file(const struct solo *s, const struct settings *settings)
{
    const struct sizes *sizes = &settings->value_bytes;
    char *value = values_new_pool(settings);
    if (value == NULL || !solo_make_folder(s)) {
        free(value);
        return false;
    }
    const enum lockd_rc rc = lockd_put(s->client, s->session, NAME, value, sizes->of[0].bytes,
                                       LOCKD_ANY, CALL_TIMEOUT_MS, /* ret_answer= */ NULL);
    free(value);
    return rc == LOCKD_OK || bench_fail_call(s->client, "put " NAME, rc);
}

static void read_one(const struct solo *s, struct result *r)
{
    const struct lockd_read_options options = {.size = sizeof options, .session = s->session};
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc = lockd_get(s->client, NAME, &options, CALL_TIMEOUT_MS, &answer);
    if (rc == LOCKD_OK) {
        r->missed += !answer->cached;
        r->ops++;
    } else {
        r->failures[rc]++;
    }
    lockd_answer_free(answer);
}

static void read_until(const struct solo *s, struct result *r, uint64_t until_us)
{
    for (uint64_t now = bench_now_us(); now < until_us && !bench_interrupted();) {
        read_one(s, r);
        histogram_add(&r->latencies, bench_now_us() - now);
        for (int i = 1; i < BATCH; i++) {
            read_one(s, r);
        }
        now = bench_now_us();
    }
}

static void measure(const struct solo *s, struct run *run)
{
    read_until(s, &run->result, bench_now_us() + (uint64_t)(run->settings->warmup * 1e6));
    run->result = (struct result){.ops = 0};
    meter_begin(run);
    read_until(s, &run->result, bench_now_us() + (uint64_t)(run->settings->seconds * 1e6));
    meter_end(run);
}

bool cached_run(struct run *run)
{
    struct solo s = {.client = NULL};
    const bool ready = solo_open(&s, run->endpoints, /* cache= */ true) &&
                       make_file(&s, run->settings);
    if (ready) {
        measure(&s, run);
    }
    solo_close(&s);
    return ready && (!bench_interrupted() || bench_fail("interrupted"));
}
