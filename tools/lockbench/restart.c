/* SPDX-License-Identifier: Apache-2.0
 *
 * restart.c -- how long a cell with many files takes to restart.
 *
 * All replicas are killed and started again.  The time ends when a client that starts at the
 * same time has read a file.
 */
#include "tools/lockbench/clients.h"

#include <signal.h>
#include <stdlib.h>

#define FOLDER BENCH_FOLDER "/restart"

enum {
    CLIENTS = 16,       /* They make the files. */
    RESTART_MS = 300000 /* Timeout of one restart. */
};

static bool make_files(const struct run *run)
{
    const struct settings *s = run->settings;
    struct clients clients = {.epoll = -1};
    char *pool = values_new_pool(s);
    struct fill fill = {.clients = &clients,
                        .folder = FOLDER,
                        .nodes = s->nodes,
                        .sizes = &s->value_bytes,
                        .pool = pool};
    rng_seed(&fill.rng, s->seed);
    const bool ok = pool != NULL && clients_open(&clients, run->endpoints, CLIENTS) &&
                    clients_make_folder(&clients) && fill_make(&fill);
    clients_close(&clients);
    free(pool);
    return ok;
}

static void kill_all(struct cell *c)
{
    for (uint32_t i = 0; i < c->count; i++) {
        kill(c->pids[i], SIGKILL); /* Without waiting, so that no replica reacts to the loss
                                    * of another one. */
    }
    for (uint32_t i = 0; i < c->count; i++) {
        cell_kill_replica(c, i);
    }
}

static bool start_all(struct cell *c)
{
    for (uint32_t i = 0; i < c->count; i++) {
        if (!cell_start_replica(c, i)) {
            return false;
        }
    }
    return true;
}

/* Reads a file with a new client. */
static bool read_one(const struct run *run)
{
    struct solo s = {.client = NULL};
    char name[64];
    bool ok = solo_start(&s, run->endpoints);
    if (ok) {
        const enum lockd_rc rc = lockd_get(s.client, fill_name(FOLDER, 0, name),
                                           /* options= */ NULL, RESTART_MS,
                                           /* ret_answer= */ NULL);
        ok = rc == LOCKD_OK || bench_fail_call(s.client, "the first read", rc);
    }
    solo_close(&s);
    return ok;
}

static bool run_trial(struct run *run)
{
    if (!cell_await_synced(run->cell)) {
        return false;
    }
    kill_all(run->cell);
    const uint64_t begun_us = bench_now_us();
    if (!start_all(run->cell) || !read_one(run)) {
        return false;
    }
    histogram_add(&run->result.latencies, bench_now_us() - begun_us);
    run->result.ops++;
    return true;
}

bool restart_run(struct run *run)
{
    bool ok = make_files(run);
    meter_begin(run);
    for (uint32_t i = 0; ok && i < run->settings->trials; i++) {
        ok = run_trial(run);
    }
    ok = ok && cell_await_synced(run->cell); /* Measure memory when all have caught up. */
    meter_end(run);
    return ok;
}
