/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/experiments/latency_cell.h"

#include <stdio.h>

#include "tests/sim/cell/net.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/clients/operator.h"

enum {
    TO_REPLICA_US = 100, /* From a client to the replica at its own site. */
    MASTER_WITHIN_S = 10,
    TRANSFER_MS = 500,
    SETTLED_MS = 2000,
    HISTORY_BYTES = 20000, /* Small, because checkers scan all of it again and again. */
};

struct calm_context {
    const struct calm *calm;
    void (*live)(struct world *w, void *context);
    void *context;
};

static void set(struct world *w, void *context)
{
    const struct calm *calm = ((const struct calm_context *)context)->calm;
    w->plan = (struct plan){
        .founders = calm->replicas,
        .replicas = calm->replicas,
        .sync_us_min = calm->sync_us,
        .sync_us_max = calm->sync_us,
        .timeout_us = WORLD_SECOND,
        .log_bytes = calm->log_bytes,
        .history_bytes = HISTORY_BYTES,
        .actors = 1, /* An agent without a script, which does nothing. */
    };
}

void calm_run_for(struct world *w, uint32_t ms)
{
    const uint64_t until_us = w->now_us + ms * WORLD_MS;
    while (world_step(w, until_us)) {
        audit_step(w);
    }
}

static bool serves(struct world *w)
{
    return replica_master(w) != NULL;
}

static void make_master(struct world *w, uint32_t index)
{
    run_until(w, serves, MASTER_WITHIN_S, "no master serves");
    while (replica_master(w) == NULL || replica_master(w)->index != index) {
        operator_transfer(w, index + 1);
        calm_run_for(w, TRANSFER_MS);
    }
}

static void add_clients(struct world *w, const struct calm *calm, enum probe_kind kind,
                        uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        probes_add(w, kind, calm->clients, TO_REPLICA_US, calm->think_us);
    }
}

static void live(struct world *w, void *context)
{
    const struct calm_context *run = context;
    const struct calm *calm = run->calm;
    for (uint32_t i = 0; i < calm->replicas; i++) {
        for (uint32_t j = 0; j < calm->replicas; j++) {
            w->net->links[i][j].slower_us = calm->round_trip_ms[i][j] * WORLD_MS / 2;
        }
    }
    make_master(w, calm->master);
    probes_start(w);
    add_clients(w, calm, PROBE_PUT, calm->puts);
    add_clients(w, calm, PROBE_GET, calm->gets);
    add_clients(w, calm, PROBE_LOCK, calm->locks);
    calm_run_for(w, SETTLED_MS);
    run->live(w, run->context);
    probes_stop(w);
}

bool calm_run(const struct calm *calm, bool tracing,
              void (*then)(struct world *w, void *context), void *context)
{
    struct calm_context run = {.calm = calm, .live = then, .context = context};
    const struct play play = {.set = set, .live = live, .context = &run};
    struct run_result result;
    run_world(calm->seed, tracing, &play, &result);
    if (!result.good) {
        printf("%s: %s: %s\n", calm->name, result.check, result.text);
    }
    return result.good;
}

void calm_results(struct world *w, struct calm_result *ret_result)
{
    for (uint32_t kind = 0; kind < PROBE_KINDS; kind++) {
        ret_result->of[kind] = probes_result(w, (enum probe_kind)kind);
    }
}

void calm_measure(struct world *w, uint32_t ms, struct calm_result *ret_result)
{
    const uint32_t masters = audit_masters(w);
    probes_begin(w);
    calm_run_for(w, ms);
    calm_results(w, ret_result);
    ret_result->masters = audit_masters(w) - masters;
}
