/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/agents/agents_internal.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/checks/audit.h"
#include "tests/sim/clients/workload.h"
#include "tests/sim/faults/fail_alloc.h"
#include "tests/sim/world/sometimes.h"

enum {
    DOWNTIME_US_MAX = 3000000, /* Before a killed process starts again. */
    JUMP_MS_MAX = 100000,      /* Of the time of day. */
    STARVED_AT_MAX = 5,        /* Which allocation of a call fails, at most. */
};

static void on_thaw(struct world *w, const struct event *event);

uint64_t agent_stopped_until_us(const struct world *w, uint32_t agent)
{
    const struct agent *a = &w->agents->all[agent];
    return a->stopped_until_us > w->now_us ? a->stopped_until_us : 0;
}

void agents_starve(struct world *w)
{
    struct agents *all = w->agents;
    if (!w->healed && chance_percent(&all->rng, all->starve_percent)) {
        starve_begin((uint32_t)rng_between(&all->rng, 1, STARVED_AT_MAX));
    }
}

/* ------------------------------------------------------------- start and kill */

void agent_start(struct world *w, uint32_t agent)
{
    struct agent *a = &w->agents->all[agent];
    struct rng *rng = &w->agents->rng;
    char endpoints[PLAN_REPLICAS_MAX * 8] = "";
    const uint32_t first = w->plan.nearby ? w->plan.founders : 0;
    for (uint32_t i = 0, at = 0; i < w->plan.replicas; i++) {
        at += (uint32_t)snprintf(endpoints + at, sizeof endpoints - at, "%sr%u:1",
                                 i == 0 ? "" : ",", (first + i) % w->plan.replicas + 1);
    }
    const bool is_behind = plan_is_behind(&w->plan.front, agent);
    const struct engine_config config = {.endpoints = is_behind ? LINKS_FRONT : endpoints,
                                         .label = "sim",
                                         .drift_ppm = PLAN_DRIFT_PPM,
                                         .connect_ms = 1000,
                                         .tls = w->plan.tls,
                                         .log = w->plan.inquiries ? agent_logged : NULL,
                                         .log_context = (void *)(uintptr_t)agent,
                                         .seed = rng_next(rng)};
    const enum lockd_rc rc = engine_new(&config, &a->engine);
    assert(rc == LOCKD_OK);
    (void)rc;
    a->timer_us = WORLD_NEVER;
    a->only_watches = agent > 0 && chance_percent(rng, 20);
}

void agent_kill(struct world *w, uint32_t agent)
{
    struct agent *a = &w->agents->all[agent];
    if (w->tracing) {
        world_trace(w, WORLD_AGENT + agent, "down", "killed");
    }
    calls_killed(w, agent);
    memset(a->seats, 0, sizeof a->seats);
    memset(a->watches, 0, sizeof a->watches);
    memset(a->observers, 0, sizeof a->observers);
    agent_hang_up(w, a);
    engine_free(a->engine);
    a->engine = NULL;
    a->run_id++;
    a->event_revision = 0;
    a->seen_revision = 0;
}

/* One of the process's threads takes a random action. */
static void act(struct world *w, uint32_t agent)
{
    struct agents *all = w->agents;
    const uint64_t what = rng_below(&all->rng, 100);
    if (w->plan.inquiries && chance_percent(&all->rng, 15)) {
        inquiry_use(w, agent);
    } else if (w->plan.nearby && chance_percent(&all->rng, 20)) {
        read_use(w, agent, /* seat= */ 0);
    } else if (what < 10) {
        agent_watch_use(w, agent, (uint32_t)rng_below(&all->rng, AGENT_WATCHES));
    } else if (what < 13) {
        agent_observer_use(w, agent, (uint32_t)rng_below(&all->rng, AGENT_OBSERVERS));
    } else if (!all->all[agent].only_watches) {
        seat_use(w, agent, (uint32_t)rng_below(&all->rng, all->seats));
    }
}

/* Stops the clocks of the agent's machine, as in a virtual machine that is paused. */
static void freeze(struct world *w, uint32_t agent)
{
    struct agent *a = &w->agents->all[agent];
    sometimes(agent_frozen);
    clock_freeze(&a->clock, w->now_us, /* frozen= */ true);
    a->frozen_us = w->now_us;
    world_at(w, a->stopped_until_us - 1, (struct event){.run = on_thaw, .a = agent});
}

/* The machine runs again, just before the process handles the events that it missed.  With wild
 * clocks, the client doesn't always notice the pause. */
static void on_thaw(struct world *w, const struct event *event)
{
    const uint32_t agent = (uint32_t)event->a;
    struct agent *a = &w->agents->all[agent];
    if (a->stopped_until_us > w->now_us + 1) { /* It was stopped for longer meanwhile. */
        world_at(w, a->stopped_until_us - 1, *event);
        return;
    }
    clock_freeze(&a->clock, w->now_us, /* frozen= */ false);
    if (a->engine != NULL && (!w->plan.wild || chance_percent(&w->agents->rng, 50))) {
        const uint64_t paused_us = w->now_us - a->frozen_us;
        engine_paused(a->engine, agent_now_ms(w, a), paused_us / WORLD_MS + 1,
                      /* certain= */ true);
        agent_settle(w, agent);
    }
}

static void on_think(struct world *w, const struct event *event)
{
    struct agents *all = w->agents;
    const uint32_t agent = (uint32_t)event->a;
    struct agent *a = &all->all[agent];
    uint64_t wait_us = rng_between(&all->rng, all->think_us_max / 10, all->think_us_max);
    if (all->quiesced) {
        return;
    }
    if (agent_stopped_until_us(w, agent) != 0) {
        world_at(w, a->stopped_until_us, *event);
        return;
    }
    if (a->engine == NULL) {
        agent_start(w, agent);
    }
    act(w, agent);
    if (chance_percent(&all->rng, 1)) { /* The time of day is set forward. */
        engine_paused(a->engine, agent_now_ms(w, a), rng_below(&all->rng, JUMP_MS_MAX),
                      /* certain= */ false);
    }
    agent_settle(w, agent);
    if (!w->healed && chance_percent(&all->rng, all->stop_percent)) {
        a->stopped_until_us = w->now_us + rng_below(&all->rng, all->stop_us_max);
        if (a->stopped_until_us > w->now_us &&
            chance_percent(&all->rng, w->plan.wild ? 50 : 15)) {
            freeze(w, agent);
        }
    } else if (!w->healed && chance_percent(&all->rng, all->kill_percent)) {
        agent_kill(w, agent);
        wait_us = rng_below(&all->rng, DOWNTIME_US_MAX);
    }
    world_at(w, w->now_us + wait_us, *event);
}

/* ----------------------------------------- what clients assume to be valid */

static void check_lock(struct world *w, const struct agent *a, uint64_t session,
                       const struct seat_lock *seat_lock)
{
    if (seat_lock->lock != NULL &&
        engine_lock_valid_until_ms(seat_lock->lock) > agent_now_ms(w, a)) {
        audit_believes_held(w, session, agent_path(seat_lock->name),
                            engine_lock_token(seat_lock->lock));
    }
}

static void check_seat(struct world *w, const struct agent *a, const struct seat *s)
{
    /* A program that closes its session no longer relies on it or on its locks. */
    if (s->session == NULL || s->closing ||
        engine_session_valid_until_ms(s->session) <= agent_now_ms(w, a)) {
        return;
    }
    const uint64_t session = strtoull(engine_session_id(s->session), NULL, 16);
    audit_believes(w, session);
    for (uint32_t i = 0; i < SEAT_LOCKS; i++) {
        check_lock(w, a, session, &s->locks[i]);
    }
}

void agents_check_validity(struct world *w)
{
    const struct agents *all = w->agents;
    for (uint32_t i = 0; all->timely && i < all->count; i++) {
        const struct agent *a = &all->all[i];
        /* While the machine is paused, its programs rely on nothing. */
        for (uint32_t j = 0; a->engine != NULL && !a->clock.frozen && j < all->seats; j++) {
            check_seat(w, a, &a->seats[j]);
        }
    }
}

/* --------------------------------------------------------------- phases of a run */

void agents_start(struct world *w)
{
    struct agents *all = sim_allocate(sizeof *all);
    *all = (struct agents){
        .rng = {.state = w->seed * UINT64_C(0x9e3779b97f4a7c15) ^ 0x6167656e7473},
        .timely = audit_timely(w)};
    w->agents = all;
    const bool calm = w->plan.faults == 0;
    all->count = (uint32_t)rng_between(&all->rng, 1, AGENTS_MAX);
    all->seats = (uint32_t)rng_between(&all->rng, 1, SEATS_MAX);
    all->stop_percent =
        calm || chance_percent(&all->rng, 40) ? 0 : (uint32_t)rng_below(&all->rng, 6);
    all->kill_percent =
        calm || chance_percent(&all->rng, 60) ? 0 : (uint32_t)rng_below(&all->rng, 4);
    all->stop_us_max = (w->plan.keepalives_busy > 0 ? 25 : 8) * (uint32_t)WORLD_SECOND;
    all->think_us_max = (uint32_t)rng_between(&all->rng, 50000, 500000);
    all->abandon_percent =
        chance_percent(&all->rng, 50) ? 0 : (uint32_t)rng_below(&all->rng, 20);
    all->starve_percent =
        calm || chance_percent(&all->rng, 75) ? 0 : (uint32_t)rng_between(&all->rng, 1, 10);
    all->caching_percent =
        chance_percent(&all->rng, 30) ? 0 : (uint32_t)rng_between(&all->rng, 20, 100);
    all->root =
        chance_percent(&all->rng, 60) ? 0 : (uint32_t)rng_between(&all->rng, 1, all->count);
    const uint32_t drift_ppm_max = w->plan.wild ? 500000 : PLAN_DRIFT_PPM / 2;
    if (w->plan.actors > 0) {
        all->count = w->plan.actors;
        all->seats = 1;
        all->abandon_percent = all->starve_percent = all->caching_percent = 0;
    }
    for (uint32_t i = 0; i < all->count; i++) {
        all->all[i].clock =
            (struct clock){.base_us = rng_below(&all->rng, UINT64_C(1) << 40),
                           .rate_ppm = (int32_t)rng_below(&all->rng, 2 * drift_ppm_max + 1) -
                                       (int32_t)drift_ppm_max};
        if (w->plan.actors == 0) {
            world_at(w, rng_below(&all->rng, WORLD_SECOND),
                     (struct event){.run = on_think, .a = i});
        }
    }
    resource_start(w);
    if (w->plan.operators != NULL) {
        tool_start(w);
    }
}

void agents_stop_all(struct world *w, uint64_t until_us)
{
    for (uint32_t i = 0; i < w->agents->count; i++) {
        struct agent *a = &w->agents->all[i];
        /* A process that is stopped for longer has postponed its work until that time. */
        a->stopped_until_us = until_us > a->stopped_until_us ? until_us : a->stopped_until_us;
    }
}

void agents_heal(struct world *w)
{
    for (uint32_t i = 0; w->plan.wild && i < w->agents->count; i++) {
        struct agent *a = &w->agents->all[i];
        clock_freeze(&a->clock, w->now_us, /* frozen= */ false);
        a->clock.rate_ppm = 0;
        agent_tick_at(w, i, w->now_us); /* The timer was set at the old rate. */
    }
}

/* With wild clocks, a session's lease may end before its client assumes so. */
void agents_forbid_expiry(struct world *w)
{
    for (uint32_t i = 0; !w->plan.wild && i < w->agents->count; i++) {
        struct agent *a = &w->agents->all[i];
        for (uint32_t j = 0; a->stopped_until_us <= w->now_us && j < w->agents->seats; j++) {
            struct seat *s = &a->seats[j];
            s->must_survive = s->session != NULL &&
                              engine_session_valid_until_ms(s->session) > agent_now_ms(w, a);
        }
    }
}

void agents_calm(struct world *w)
{
    w->agents->quiesced = true;
}

bool agents_caught_up(struct world *w)
{
    bool caught_up = true;
    for (uint32_t i = 0; i < w->agents->count; i++) {
        caught_up = caught_up && (w->agents->all[i].engine == NULL || agent_is_caught_up(w, i));
    }
    return caught_up;
}

void agents_quiesce(struct world *w)
{
    struct agents *all = w->agents;
    all->quiesced = true;
    for (uint32_t i = 0; i < all->count; i++) {
        struct agent *a = &all->all[i];
        a->stopped_until_us = 0;
        if (a->engine != NULL) {
            engine_close(a->engine, agent_now_ms(w, a));
            misuse_closed(w, a);
            agent_settle(w, i);
        }
    }
}

bool agents_ended(const struct world *w)
{
    return w->agents->open == 0;
}

uint32_t agents_granted_since_heal(const struct world *w)
{
    return w->agents->granted_since_heal;
}

void agents_stop(struct world *w)
{
    struct agents *all = w->agents;
    for (uint32_t i = 0; i < all->count; i++) {
        engine_free(all->all[i].engine);
    }
    engine_free(all->all[AGENT_TOOL].engine);
    resource_stop(w);
    free(all->calls);
    free(all->reads);
    free(all->acknowledged);
    free(all);
    w->agents = NULL;
}
