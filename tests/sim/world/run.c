/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/world/run.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "paxos/describe.h"
#include "tests/sim/agents/agents.h"
#include "tests/sim/cell/net.h"
#include "tests/sim/cell/replica.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/checks/epilogue.h"
#include "tests/sim/clients/operator.h"
#include "tests/sim/clients/workload.h"
#include "tests/sim/faults/nemesis.h"
#include "tests/sim/group/groups.h"
#include "tests/sim/world/sometimes.h"
#include "tests/sim/piles/run.h"
#include "tests/sim/zookeeper/zookeeper.h"
#include "tools/check/check.h"

enum {
    MASTER_WITHIN_S = 10,  /* After the end of the faults. */
    OPS_DONE_MIN = 20,     /* Ops that must succeed after the faults ... */
    LOCKS_GRANTED_MIN = 1, /* ... and locks that must be granted. */
    DONE_WITHIN_S = 30,
    DONE_STRETCHED_WITHIN_S = 120, /* A dead client's stretched lease may hold locks so long. */
    CONVERGED_WITHIN_S = 10,
    SETTLED_S = 6,          /* From then on no session that is safe may be lost. */
    MASTER_CHANGES_MAX = 1, /* After the faults. */
    NOTIFIED_WITHIN_S = 30, /* Some clients are stopped for a part of this time. */
    EXPIRED_WITHIN_S = 30,  /* Sessions whose clients were killed. */
    EXPIRED_STRETCHED_WITHIN_S = 120,
    FILES_EXPIRED_WITHIN_S = 120, /* Four times as long as any may live. */
};

/* "1: master, chosen 12, applied 12, last 12; 2: ..." */
static const char *describe_replicas(struct world *w, char *text, size_t size)
{
    size_t length = 0;
    for (uint32_t i = 0; i < w->plan.replicas && length < size; i++) {
        const struct replica *r = w->replicas[i];
        const uint64_t applied =
            r->service == NULL ? 0 : lease_position(service_state(r->service)).slot;
        length +=
            (size_t)snprintf(text + length, size - length,
                             "%s%u: %s, chosen %" PRIu64 ", applied %" PRIu64 ", last %" PRIu64,
                             i == 0 ? "" : "; ", i + 1,
                             r->service == NULL ? "down" : paxos_describe_role(r->status.role),
                             r->status.chosen, applied, r->status.last);
    }
    return text;
}

static void trace_claims(struct world *w)
{
    const struct model *m = audit_model(w);
    for (uint32_t i = 0; w->tracing && i < m->claims_count; i++) {
        const struct model_claim *claim = &m->claims[i];
        const struct bytes path = model_find_instance(m, claim->instance)->path;
        world_trace(w, 0, "claim", "%.*s  session %016" PRIx64 " request %" PRIu64 "  %s",
                    (int)path.size, (const char *)path.data, claim->session, claim->request,
                    claim->held      ? "holds"
                    : claim->delayed ? "failed"
                                     : "waits");
    }
}

void run_until(struct world *w, bool (*holds)(struct world *w), uint32_t within_s,
               const char *what)
{
    const uint64_t deadline_us = w->now_us + within_s * WORLD_SECOND;
    while (!holds(w)) {
        if (!world_step(w, deadline_us)) {
            char text[WORLD_FAILURE_MAX / 2];
            trace_claims(w);
            world_fail(w, "liveness", "after %u s %s (%s)", within_s, what,
                       describe_replicas(w, text, sizeof text));
        }
        audit_step(w);
    }
}

static bool master_serves(struct world *w)
{
    const struct replica *master = replica_master(w);
    return master != NULL && !world_hurt(w, master->index);
}

static bool enough_done(struct world *w)
{
    return workload_done_since_heal(w) >= OPS_DONE_MIN &&
           agents_granted_since_heal(w) >= LOCKS_GRANTED_MIN;
}

static bool all_notified(struct world *w)
{
    return agents_caught_up(w);
}

static bool all_ended(struct world *w)
{
    return workload_ended(w) && agents_ended(w);
}

/* Neither fail-overs nor clients that disconnect before their reply may keep a session alive
 * after its lease. */
static bool no_sessions(struct world *w)
{
    const struct replica *master = replica_master(w);
    return master != NULL && lease_counts(service_state(master->service)).sessions == 0;
}

static bool files_expired(struct world *w)
{
    return audit_files_expired(w);
}

/* All healthy replicas have applied every slot that any replica has applied, and the master
 * has no later entry in its log.  Followers may still store old votes for later slots. */
static bool converged(struct world *w)
{
    const paxos_slot last = audit_last(w);
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        const struct replica *r = w->replicas[i];
        if (world_hurt(w, i)) {
            continue;
        }
        if (!replica_is_up(r) || lease_position(service_state(r->service)).slot != last ||
            r->status.chosen != last || (r->status.serving && r->status.last != last)) {
            return false;
        }
    }
    return true;
}

static void check_states(struct world *w)
{
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        const struct replica *r = w->replicas[i];
        if (world_hurt(w, i)) {
            continue;
        }
        const struct lease_state *l = service_state(r->service);
        lease_check(l);
        if (lease_digest(l) != audit_digest(w, audit_last(w))) {
            world_fail(w, "digest", "the final state of replica %u differs", i + 1);
        }
        audit_tables(w, &r->disk);
    }
}

/* With wild clocks a deposed master may believe in its lease and answer reads from an old
 * state.  So reads count as begun at time 0: their order is checked, but not their age. */
static void allow_stale_reads(struct history *h)
{
    for (uint32_t i = 0; i < h->ops_count; i++) {
        if (!history_writes(h->ops[i].request.type)) {
            h->ops[i].invoked_us = 0;
        }
    }
}

static void check_history(struct world *w)
{
    struct history *h = workload_history(w);
    struct check_violation violation;
    audit_log(w, h);
    const uint32_t workload_ops = h->ops_count;
    reads_add_to(w, h);
    if (!plan_reads_current(&w->plan)) {
        allow_stale_reads(h);
    }
    if (!history_check(h, &violation)) {
        world_fail(w, violation.rule, "%s", violation.text);
    }
    h->ops_count = workload_ops; /* The blind check collects the agents' ops itself. */
}

void run_conclude(struct world *w)
{
    workload_quiesce(w);
    agents_calm(w);
    run_until(w, all_notified, NOTIFIED_WITHIN_S, "a client has not received all its events");
    agents_quiesce(w);
    run_until(w, all_ended, CONVERGED_WITHIN_S, "an op has not ended");
    run_until(w, no_sessions,
              w->plan.keepalives_busy > 0 ? EXPIRED_STRETCHED_WITHIN_S : EXPIRED_WITHIN_S,
              "a session still exists whose client has ended");
    run_until(w, files_expired, FILES_EXPIRED_WITHIN_S,
              "a file still exists although it wasn't written for its time");
    run_until(w, converged, CONVERGED_WITHIN_S, "the replicas have not converged");
    check_states(w);
    check_history(w);
}

static void step_until(struct world *w, uint64_t until_us)
{
    while (w->now_us < until_us && world_step(w, until_us)) {
        audit_step(w);
    }
}

/* G18: after the faults, with a connected majority, the cell recovers within time limits and
 * stays healthy until `quiet_us`. */
static void live_well(struct world *w, uint64_t quiet_us)
{
    nemesis_end(w);
    run_until(w, master_serves, MASTER_WITHIN_S, "no master serves");
    run_until(w, enough_done,
              w->plan.keepalives_busy > 0 ? DONE_STRETCHED_WITHIN_S : DONE_WITHIN_S,
              "too few ops of clients have succeeded");
    const uint32_t masters = audit_masters(w);
    if (w->plan.faults != 0) { /* Agents may still wait on connections that a fault broke. */
        step_until(w, w->now_us + SETTLED_S * WORLD_SECOND);
    }
    agents_forbid_expiry(w);
    step_until(w, quiet_us);
    if (audit_masters(w) > masters + MASTER_CHANGES_MAX) {
        world_fail(w, "liveness", "the master changed %u times after the faults had ended",
                   audit_masters(w) - masters);
    }
    agents_calm(w);
    run_until(w, agents_answered, DONE_WITHIN_S,
              "a call has not ended that waits for no other client");
    run_until(w, agents_know_claims, DONE_WITHIN_S,
              "a session has a claim that its program has given up");
    run_conclude(w);
    epilogue_play(w);
}

static void live(struct world *w, void *context)
{
    const struct run_options *options = context;
    const uint64_t end_us = options->seconds * WORLD_SECOND;
    nemesis_start(w);
    epilogue_start(w);
    if (w->plan.unbounded) {
        step_until(w, end_us);
        check_history(w);
    } else {
        step_until(w, end_us * 3 / 4);
        live_well(w, end_us - 2 * WORLD_SECOND);
    }
    /* Where reads may be stale, the blind check can't order them. */
    if (plan_reads_current(&w->plan) && (options->blind || w->seed % BLIND_ONE_IN == 0)) {
        blind_judge(w);
    }
}

static void report(struct world *w, struct run_result *ret_result)
{
    const struct workload_counts counts = workload_counts(w);
    ret_result->virtual_us = w->now_us;
    ret_result->events = w->events_run;
    ret_result->trace_hash = w->trace_hash;
    ret_result->slots = audit_last(w);
    ret_result->ops = counts.ops;
    ret_result->answered = counts.answered;
    ret_result->failed = counts.failed;
    ret_result->unknown = counts.unknown;
    ret_result->masters = audit_masters(w);
    memcpy(ret_result->sometimes, sometimes_met, sizeof ret_result->sometimes);
    memcpy(ret_result->table, table_counts, sizeof ret_result->table);
    ret_result->blind = blind_counts;
}

static void draw(struct world *w, void *context)
{
    const struct run_options *options = context;
    plan_draw(&w->plan, &w->chance, options->profile);
    if (options->profile == PROFILE_SWARM) {
        plan_draw_operator(&w->plan, w->seed);
        plan_draw_slow_disk(&w->plan, w->seed);
        plan_choose_orders(&w->plan, w->seed);
        plan_choose_rate_limit(&w->plan, w->seed);
        plan_choose_clients(&w->plan, w->seed);
    }
    if (options->profile == PROFILE_SWARM && !options->full) {
        plan_draw_upgrade(&w->plan, w->seed);
    }
    w->plan.steps = options->profile == PROFILE_SWARM ? plan_draw_steps(w->seed) : 0;
    if (options->profile == PROFILE_SWARM && w->plan.old_level == 0) {
        w->plan.front = plan_draw_front(w->seed);
    }
    w->plan.lose_answer = options->profile == PROFILE_LOSE ? w->seed : 0;
    w->plan.full = options->full;
    if (options->full && options->profile == PROFILE_SWARM) {
        nemesis_disk_draw(&w->plan, w->seed);
    }
}

void run_world(uint64_t seed, bool tracing, const struct play *play,
               struct run_result *ret_result)
{
    static struct world world; /* Static, so that it is valid after longjmp(). */
    struct world *w = &world;
    *ret_result = (struct run_result){.good = false};
    memset(sometimes_met, 0, sizeof sometimes_met);
    blind_counts = (struct check_blind_counts){0};
    table_reset();
    world_init(w, seed, tracing);
    play->set(w, play->context);
    plan_describe(&w->plan, ret_result->plan, sizeof ret_result->plan);
    if (tracing) {
        world_trace_head(w, ret_result->plan);
    }
    world_current = w;
    if (setjmp(w->escape) == 0) {
        net_start(w);
        audit_start(w);
        replicas_start(w);
        workload_start(w);
        links_start(w);
        agents_start(w);
        operator_start(w);
        quotas_start(w);
        if (w->plan.ends_sessions) {
            ending_start(w);
        }
        play->live(w, play->context);
        report(w, ret_result);
        ret_result->good = true;
        operator_stop(w);
        agents_stop(w);
        links_stop(w);
        workload_stop(w);
        replicas_stop(w);
        audit_stop(w);
        net_stop(w);
        world_free(w);
    } else {
        /* The process is about to report the failure and exit, so memory isn't freed. */
        report(w, ret_result);
        replicas_remove_files(w);
        snprintf(ret_result->check, sizeof ret_result->check, "%s", w->failed_check);
        snprintf(ret_result->text, sizeof ret_result->text, "%s", w->failure);
    }
    world_current = NULL;
}

void run_seed(uint64_t seed, const struct run_options *options, struct run_result *ret_result)
{
    if (options->group) {
        (options->disasters ? disasters_run_seed : group_run_seed)(seed, options, ret_result);
        return;
    }
    if (options->piles_percent > 0 || options->floods) {
        piles_run_seed(seed, options, ret_result);
        return;
    }
    if (options->zookeeper) {
        zoo_run_seed(seed, options, ret_result);
        return;
    }
    struct run_options copy = *options;
    const struct play play = {.set = draw, .live = live, .context = &copy};
    run_world(seed, options->tracing, &play, ret_result);
}
