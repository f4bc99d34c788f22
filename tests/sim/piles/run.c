/* SPDX-License-Identifier: Apache-2.0
 *
 * The world has no audit, because the model and the invariants cost as much as the whole state at
 * each step.  The replicas' digests are compared, and their invariants are checked twice.
 */
#include "tests/sim/piles/run.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cell/net.h"
#include "tests/sim/cell/replica.h"
#include "tests/sim/piles/floods.h"

enum {
    REPLICAS = 3,
    SLOTS_MAX = 1 << 20,
    RESTART_US = 2 * 1000 * 1000,
    STALL_US = 1500 * 1000, /* Shorter than PLAN_DISK_STALL_MS. */
    LONG_LOG_BYTES = 64 << 20,
    SHORT_LOG_BYTES = 100 * 1000,
};

enum trouble {
    NO_TROUBLE,
    MASTER_DIES_MIDWAY,
    FOLLOWER_LAGS,
    MASTER_DIES_BEFORE,
    ALL_DIE_MIDWAY,
    FOLLOWER_NEEDS_SNAPSHOT,
    DISK_STALLS,
    TROUBLES,
};

static const char *const trouble_texts[TROUBLES] = {
    [NO_TROUBLE] = "no fault",
    [MASTER_DIES_MIDWAY] = "the master dies midway",
    [FOLLOWER_LAGS] = "a follower catches up from the log",
    [MASTER_DIES_BEFORE] = "a new master takes over the pile",
    [ALL_DIE_MIDWAY] = "all replicas restart midway",
    [FOLLOWER_NEEDS_SNAPSHOT] = "a follower needs a snapshot",
    [DISK_STALLS] = "the master's disk stalls",
};

/* Static, so that it is valid after longjmp(). */
static struct {
    struct world world;
    enum trouble trouble;
    bool is_flood;
    struct replica *lagging;
    uint64_t digests[SLOTS_MAX]; /* 0: no replica has applied the slot. */
} run;

/* -------------------------------------------------------------------- host */

void host_pass(void)
{
    const uint64_t until_us = run.world.now_us + WORLD_MS;
    while (world_step(&run.world, until_us)) {
    }
}

uint64_t host_now_ms(void)
{
    return run.world.now_us / WORLD_MS;
}

const struct service *host_master(void)
{
    const struct replica *master = replica_master(&run.world);
    return master != NULL ? master->service : NULL;
}

struct service *host_begin_input(void)
{
    return service_of(replica_master(&run.world));
}

void host_end_input(void)
{
    replica_wake(&run.world, replica_master(&run.world));
}

struct meter *host_meter(uint32_t index)
{
    return index < REPLICAS ? &run.world.replicas[index]->meter : NULL;
}

void host_fail(const char *check, const char *text)
{
    world_fail(&run.world, check, "%s", text);
}

/* Its machine stays up, because a new boot would set its clock back. */
static void restart(struct replica *r)
{
    replica_crash(&run.world, r, /* dark= */ false);
    replica_boot_later(&run.world, r, RESTART_US);
}

static void stop_follower(const struct replica *master)
{
    run.lagging = run.world.replicas[(master->index + 1) % REPLICAS];
    replica_crash(&run.world, run.lagging, /* dark= */ false);
}

void host_reached(enum piles_moment moment)
{
    struct world *w = &run.world;
    struct replica *master = replica_master(w);
    const bool lags = run.trouble == FOLLOWER_LAGS || run.trouble == FOLLOWER_NEEDS_SNAPSHOT;
    if (moment == PILES_BUILT || moment == PILES_GONE) {
        service_check(master->service);
    }
    if (lags && moment == PILES_EMPTY) {
        stop_follower(master);
    } else if (lags && moment == (run.trouble == FOLLOWER_LAGS ? PILES_GONE : PILES_BUILT)) {
        replica_boot_later(w, run.lagging, 0);
    } else if ((run.trouble == MASTER_DIES_BEFORE && moment == PILES_BUILT) ||
               (run.trouble == MASTER_DIES_MIDWAY && moment == PILES_ENDING)) {
        restart(master);
    } else if (run.trouble == ALL_DIE_MIDWAY && moment == PILES_ENDING) {
        for (uint32_t i = 0; i < REPLICAS; i++) {
            restart(w->replicas[i]);
        }
    } else if (run.trouble == DISK_STALLS && moment == PILES_ENDING) {
        disk_stall(&master->disk, w->now_us + STALL_US);
    }
}

/* ------------------------------------------------------------------- hooks */

static void on_applied(void *context, const struct paxos_entry *entry, bool in_force,
                       uint64_t digest)
{
    const struct replica *r = context;
    (void)in_force;
    if (entry->slot >= SLOTS_MAX) {
        world_fail(&run.world, "bounded", "slot %" PRIu64 " is too high", entry->slot);
    }
    if (run.digests[entry->slot] != 0 && run.digests[entry->slot] != digest) {
        world_fail(&run.world, "digest", "replica %u has a different state after slot %" PRIu64,
                   r->index + 1, entry->slot);
    }
    run.digests[entry->slot] = digest;
    world_mix(&run.world, digest);
}

static void configure(struct world *w, struct service_config *config)
{
    (void)w;
    piles_configure(config);
    config->observe = on_applied;
}

static void on_reply(struct world *w, struct replica *r, const struct service_reply *reply)
{
    (void)w;
    (void)r;
    piles_reply(reply);
}

static void on_event(struct world *w, struct replica *r, const struct service_event *event)
{
    (void)w;
    (void)r;
    piles_event(event);
}

static void on_zookeeper(struct world *w, struct replica *r, const struct zookeeper_output *output)
{
    (void)w;
    (void)r;
    piles_zookeeper(output);
}

static void before_turn(struct world *w, struct replica *r)
{
    (void)w;
    if (run.is_flood) {
        floods_report_memory(r->index, r->service);
    }
}

/* -------------------------------------------------------------------- seed */

static bool have_caught_up(struct world *w)
{
    const struct replica *master = replica_master(w);
    for (uint32_t i = 0; i < REPLICAS; i++) {
        if (master == NULL || !replica_is_up(w->replicas[i]) ||
            lease_digest(service_state(w->replicas[i]->service)) !=
                lease_digest(service_state(master->service))) {
            return false;
        }
    }
    return true;
}

static void play(struct pile_order order, char *figures, size_t size)
{
    if (run.is_flood) {
        snprintf(figures, size, "%.1f MiB stay free", (double)floods_play(order.kind) / (1 << 20));
        return;
    }
    const struct piles_result played = piles_play(&order, 1);
    piles_describe(&played, figures, size);
    piles_judge(&played);
}

static void live(struct world *w, struct pile_order order, struct run_result *result)
{
    char figures[256];
    net_start(w);
    replicas_start(w);
    play(order, figures, sizeof figures);
    run_until(w, have_caught_up, 5, "a replica has a different state from the master");
    printf("seed %" PRIu64 "  %s\n  %s\n", w->seed, result->plan, figures);
    fflush(stdout);
    result->good = true;
    result->virtual_us = w->now_us;
    result->trace_hash = w->trace_hash;
    result->events = w->events_run;
    result->slots = replica_master(w)->status.chosen;
    replicas_stop(w);
    net_stop(w);
    world_free(w);
}

void piles_run_seed(uint64_t seed, const struct run_options *options, struct run_result *ret_result)
{
    static const struct world_hooks hooks = {.configure = configure,
                                             .reply = on_reply,
                                             .event = on_event,
                                             .zookeeper = on_zookeeper,
                                             .before_turn = before_turn};
    struct world *w = &run.world;
    const uint32_t kinds = options->floods ? floods_kinds() : piles_kinds();
    const uint32_t kind = (uint32_t)((seed - 1) % kinds);
    memset(&run, 0, sizeof run);
    run.is_flood = options->floods;
    if (options->profile == PROFILE_SWARM) {
        run.trouble = (enum trouble)((kind + (seed - 1) / kinds) % TROUBLES);
    }
    world_init(w, seed, options->tracing);
    w->hooks = &hooks;
    w->plan = (struct plan){
        .founders = REPLICAS,
        .replicas = REPLICAS,
        .delay_us_min = 50,
        .delay_us_max = 200,
        .sync_us_min = 100,
        .sync_us_max = 1000,
        .turn_delay_us_max = 200,
        .unchecked = true,
        .log_bytes = run.trouble == FOLLOWER_NEEDS_SNAPSHOT ? SHORT_LOG_BYTES : LONG_LOG_BYTES,
    };
    *ret_result = (struct run_result){.good = false};
    snprintf(ret_result->plan, sizeof ret_result->plan, "%s; %s",
             (run.is_flood ? floods_kind_name : piles_kind_name)(kind), trouble_texts[run.trouble]);
    if (options->tracing) {
        world_trace_head(w, ret_result->plan);
    }
    world_current = w;
    if (setjmp(w->escape) == 0) {
        live(w, (struct pile_order){kind, options->piles_percent}, ret_result);
    } else {
        snprintf(ret_result->check, sizeof ret_result->check, "%s", run.world.failed_check);
        memcpy(ret_result->text, run.world.failure, sizeof ret_result->text);
    }
    world_current = NULL;
}
