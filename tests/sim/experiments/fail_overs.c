/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/experiments/fail_overs.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/clients/operator.h"
#include "tests/sim/experiments/latency_cell.h"
#include "tests/sim/experiments/script.h"

enum {
    DELAY_US_MAX = 1000, /* One way. */
    SYNC_US_MAX = 5000,
    SLOW_DISK_US = 30000,
    PROBES = 4,
    PROBE_US = 100,  /* From a probe to the replicas. */
    THINK_US = 2000, /* Of a probe. */
    SESSION_MS = 12000,
    LOADED_MS = 100,      /* The shortest time under load before the first death. */
    STEADY_MS = 1000,     /* Until the client trusts its connection. */
    RESTART_MS_MAX = 100, /* Of a replica that is restarted at once. */
    HISTORY_BYTES = 20000,
    WITHIN_S = 30,
    TRANSFER_WRITES = 60, /* One each millisecond, from shortly before a transfer. */
};

/* ------------------------------------------------------------------ the client */

static bool is_answered(struct world *w)
{
    return w->agents->open == 0;
}

static void await_answer(struct world *w)
{
    run_until(w, is_answered, WITHIN_S, "the client gets no answer");
    const enum lockd_rc rc = w->agents->calls[w->agents->calls_count].rc;
    if (rc != LOCKD_OK) {
        world_fail(w, "script", "the client's call returned `%s'", lockd_strerror(rc));
    }
}

static void begin_write(struct world *w)
{
    script_call(w, &(struct script_step){.verb = SCRIPT_PUT});
}

static void write_once(struct world *w)
{
    begin_write(w);
    await_answer(w);
}

/* ---------------------------------------------------------------------- deaths */

static bool has_master(struct world *w)
{
    return probes_master(w) != NULL;
}

static struct replica *master_of(struct world *w)
{
    run_until(w, has_master, WITHIN_S, "no master serves");
    return w->replicas[probes_master(w)->index];
}

/* Returns the replica that will campaign first when the master dies. */
static struct replica *behind_master(struct world *w)
{
    const uint32_t master = master_of(w)->index;
    return w->replicas[(master + 1) % w->plan.replicas];
}

static void kill_master(struct world *w)
{
    replica_crash(w, master_of(w), /* dark= */ false);
    write_once(w);
}

static void lose_machine(struct world *w)
{
    replica_crash(w, master_of(w), /* dark= */ true);
    write_once(w);
}

static void restart_master(struct world *w)
{
    struct replica *master = master_of(w);
    replica_crash(w, master, /* dark= */ false);
    replica_boot_later(w, master, rng_below(&w->chance, RESTART_MS_MAX * WORLD_MS));
    write_once(w);
}

static void restart_three_masters(struct world *w)
{
    for (int i = 0; i < 3; i++) {
        restart_master(w);
    }
}

static void kill_two_masters(struct world *w)
{
    kill_master(w);
    kill_master(w);
}

/* Returns the replica whose ballot another replica has promised, or NULL. */
static struct replica *candidate_of(struct world *w)
{
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        const struct replica *r = w->replicas[i];
        const paxos_id id = r->status.promised.id;
        if (replica_is_up(r) && id != i + 1 && replica_is_up(w->replicas[id - 1])) {
            return w->replicas[id - 1];
        }
    }
    return NULL;
}

static bool has_candidate(struct world *w)
{
    return candidate_of(w) != NULL;
}

static void kill_master_and_candidate(struct world *w)
{
    replica_crash(w, master_of(w), /* dark= */ false);
    begin_write(w);
    run_until(w, has_candidate, WITHIN_S, "no replica campaigns");
    replica_crash(w, candidate_of(w), /* dark= */ false);
    await_answer(w);
}

static void slow_successor_down(struct world *w)
{
    w->plan.slower_us[behind_master(w)->index] = SLOW_DISK_US;
}

static void kill_successor(struct world *w)
{
    replica_crash(w, behind_master(w), /* dark= */ false);
}

static void kill_master_and_lock(struct world *w)
{
    replica_crash(w, master_of(w), /* dark= */ false);
    script_call(w, &(struct script_step){.verb = SCRIPT_ACQUIRE});
    await_answer(w);
}

/* Every write must succeed, although the client can't repeat one whose outcome is unknown. */
static void transfer_during_writes(struct world *w)
{
    const uint32_t first = w->agents->calls_count + 1;
    const struct replica *old = master_of(w);
    for (uint32_t i = 0; i < TRANSFER_WRITES; i++) {
        if (i == TRANSFER_WRITES / 10) {
            operator_transfer(w, 0);
        }
        script_call(w, &(struct script_step){.verb = SCRIPT_PUT, .alone = true});
        calm_run_for(w, 1);
    }
    await_answer(w);
    for (uint32_t i = first; i <= w->agents->calls_count; i++) {
        if (w->agents->calls[i].rc != LOCKD_OK) {
            world_fail(w, "script", "call %u returned `%s' in a planned transfer", i,
                       lockd_strerror(w->agents->calls[i].rc));
        }
    }
    if (master_of(w) == old) {
        world_fail(w, "script", "the master has not changed");
    }
}

static void transfer_with_lock(struct world *w)
{
    script_call(w, &(struct script_step){.verb = SCRIPT_ACQUIRE});
    await_answer(w);
    transfer_during_writes(w);
    script_call(w, &(struct script_step){.verb = SCRIPT_RELEASE});
    await_answer(w);
}

static const struct death {
    const char *name;
    uint32_t replicas;
    uint32_t gap_ms_max;
    void (*cause)(struct world *w);   /* Returns when the client was served. */
    void (*prepare)(struct world *w); /* Before the load; may be NULL. */
} deaths[] = {
    {"the master is killed", 3, 80, kill_master, NULL},
    {"... and restarts within 100 ms", 3, 80, restart_master, NULL},
    {"... three in a row", 3, 400, restart_three_masters, NULL},
    {"... and the next one's syncs take 30 ms", 3, 300, kill_master, slow_successor_down},
    {"the master's machine is lost", 3, 700, lose_machine, NULL},
    {"the master is killed", 5, 80, kill_master, NULL},
    {"... two in a row", 5, 150, kill_two_masters, NULL},
    {"... and the next one is dead already", 5, 80, kill_master, kill_successor},
    {"... and the next one dies in its election", 5, 100, kill_master_and_candidate, NULL},
    {"the master's machine is lost", 5, 700, lose_machine, NULL},
};

/* The same, for a client behind a load balancer. */
static const struct balanced_death {
    struct death death;
    bool forwards; /* As in struct plan_front. */
} balanced_deaths[] = {
    {{"balanced, ports forward: the master is killed", 3, 300, kill_master_and_lock, NULL}, true},
    {{"... hands over during 60 ms of writes", 3, 400, transfer_with_lock, NULL}, true},
    {{"balanced, client asks: the master is killed", 3, 300, kill_master_and_lock, NULL}, false},
    {{"... hands over during 60 ms of writes", 3, 400, transfer_with_lock, NULL}, false},
};

enum {
    DIRECT_DEATHS = sizeof deaths / sizeof *deaths,
    DEATHS = DIRECT_DEATHS + sizeof balanced_deaths / sizeof *balanced_deaths,
};

/* ------------------------------------------------------------------------ runs */

struct trial {
    const struct death *death;
    struct plan_front front;
    uint64_t gap_us;
};

static void set(struct world *w, void *context)
{
    const struct trial *trial = context;
    const uint32_t delay_us = (uint32_t)rng_between(&w->chance, 100, DELAY_US_MAX);
    const uint32_t sync_us = (uint32_t)rng_between(&w->chance, 500, SYNC_US_MAX);
    w->plan = (struct plan){
        .founders = trial->death->replicas,
        .replicas = trial->death->replicas,
        .delay_us_min = delay_us / 4,
        .delay_us_max = delay_us,
        .sync_us_min = sync_us / 4,
        .sync_us_max = sync_us,
        .timeout_us = WORLD_SECOND,
        .history_bytes = HISTORY_BYTES,
        .actors = 1,
        .front = trial->front,
    };
}

static void live(struct world *w, void *context)
{
    struct trial *trial = context;
    script_call(w, &(struct script_step){.verb = SCRIPT_OPEN_SESSION, .ms = SESSION_MS});
    await_answer(w);
    calm_run_for(w, STEADY_MS);
    if (trial->death->prepare != NULL) {
        trial->death->prepare(w);
    }
    probes_start(w);
    for (uint32_t i = 0; i < PROBES; i++) {
        probes_add(w, PROBE_PUT, /* site= */ 0, PROBE_US, THINK_US);
    }
    calm_run_for(w, LOADED_MS + (uint32_t)rng_below(&w->chance, PLAN_HEARTBEAT_MS));
    const uint64_t begun_us = w->now_us;
    trial->death->cause(w);
    trial->gap_us = w->now_us - begun_us;
    probes_stop(w);
}

/* Runs one kind of death, and prints its row of the table.  Returns false if a check failed or
 * a gap is too long. */
static bool run_death(uint32_t number, uint64_t first, uint64_t last, bool tracing)
{
    const struct balanced_death *balanced =
        number > DIRECT_DEATHS ? &balanced_deaths[number - 1 - DIRECT_DEATHS] : NULL;
    const struct death *death = balanced != NULL ? &balanced->death : &deaths[number - 1];
    const struct plan_front front = {.clients = balanced != NULL,
                                     .balances = true,
                                     .forwards = balanced != NULL && balanced->forwards,
                                     .drops = true};
    const uint32_t count = (uint32_t)(last - first + 1);
    uint64_t *gaps_us = sim_allocate(count * sizeof *gaps_us);
    uint32_t worst = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct trial trial = {.death = death, .front = front};
        struct run_result result;
        run_world(first + i, tracing, &(struct play){set, live, &trial}, &result);
        if (!result.good) {
            printf("scenario %u, seed %" PRIu64 " FAILED  %s: %s\n", number, first + i,
                   result.check, result.text);
            free(gaps_us);
            return false;
        }
        gaps_us[i] = trial.gap_us;
        worst = gaps_us[i] > gaps_us[worst] ? i : worst;
    }
    const struct probes_result gaps = probes_sum_up(gaps_us, count);
    const bool good = gaps.worst_us <= death->gap_ms_max * WORLD_MS;
    printf("| %u | %u | %s | %" PRIu64 " | %" PRIu64 "%s | %" PRIu64 " |\n", number,
           death->replicas, death->name, gaps.median_us / WORLD_MS, gaps.worst_us / WORLD_MS,
           good ? "" : " TOO LONG", first + worst);
    free(gaps_us);
    return good;
}

int fail_overs_run(uint64_t first, uint64_t last, uint32_t only, bool tracing)
{
    if (only > DEATHS) {
        fprintf(stderr, "locksim: --fail-overs has the scenarios 1 to %d\n", (int)DEATHS);
        return EXIT_FAILURE;
    }
    bool good = true;
    printf("| scenario | replicas | what happens | median, ms | worst | its seed |\n"
           "|---|---|---|---|---|---|\n");
    for (uint32_t number = 1; number <= DEATHS; number++) {
        if (only == 0 || only == number) {
            good &= run_death(number, first, last, tracing);
        }
    }
    return good ? EXIT_SUCCESS : EXIT_FAILURE;
}
