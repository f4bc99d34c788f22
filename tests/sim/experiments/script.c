/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/experiments/script.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/cell/net.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/clients/operator.h"
#include "tests/sim/clients/workload.h"
#include "tests/sim/faults/nemesis.h"
#include "tests/sim/faults/points.h"
#include "tests/sim/world/run.h"

enum {
    POLL_US = 1000,
    OPERATOR_RETRY_MS = 100,
    TIMEOUT_MS = 25000, /* Longer than two fail-overs take. */
    GRACE_MS = 20000,
    PENDING_MAX = 8,
    LANES_END_WITHIN_S = 60,
    MASTER_WITHIN_S = 10,
    OPS_AT_LEAST = 5,
    OPS_WITHIN_S = 30,
};

struct pending {
    uint32_t call;
    enum lockd_rc expect;
};

struct lane {
    uint32_t next;     /* Index of the next step; SCRIPT_STEPS_MAX: the lane has ended. */
    uint64_t ended_us; /* When the previous step ended. */
    uint32_t barrier;  /* The last barrier that it reached. */
    bool waits;        /* The next step begins only after all pending calls. */
    struct pending pending[PENDING_MAX];
    uint32_t pending_count;
};

/* A process runs one world at a time. */
static struct {
    const struct scenario *scenario;
    struct lane lanes[SCRIPT_LANES];
} script;

/* -------------------------------------------------------------------- agents */

static int timeout_ms(const struct script_step *s)
{
    return s->ms == 0 ? TIMEOUT_MS : (int)s->ms;
}

static void open_session(struct world *w, uint32_t agent, const struct script_step *s)
{
    struct agent *a = &w->agents->all[agent];
    struct seat *seat = &a->seats[0];
    const struct lockd_session_options options = {
        .size = sizeof options, .lease_ms = s->ms, .grace_ms = GRACE_MS};
    if (a->engine == NULL) {
        agent_start(w, agent);
    }
    *seat = (struct seat){.opening = true};
    void *context = agent_call_begin(w, agent, 0, 0, CALL_OPEN);
    agent_call_begun(w, engine_session_open(a->engine, agent_now_ms(w, a), &options, TIMEOUT_MS,
                                            agent_call_done, context, &seat->session));
}

static void close_session(struct world *w, uint32_t agent, const struct script_step *s)
{
    (void)s;
    struct agent *a = &w->agents->all[agent];
    a->seats[0].closing = true;
    void *context = agent_call_begin(w, agent, 0, 0, CALL_CLOSE);
    agent_call_begun(w, engine_session_close(a->seats[0].session, agent_now_ms(w, a),
                                             TIMEOUT_MS, agent_call_done, context));
}

static void acquire(struct world *w, uint32_t agent, const struct script_step *s)
{
    struct agent *a = &w->agents->all[agent];
    struct seat_lock *seat_lock = &a->seats[0].locks[s->number];
    const bool leads = s->verb == SCRIPT_CAMPAIGN;
    const struct lockd_lock_options options = {.size = sizeof options,
                                               .mode = LOCKD_EXCLUSIVE,
                                               .create = true,
                                               .delay_ms = s->delay_ms};
    char name[AGENT_NAME_MAX], value[16];
    agent_name(agent_names[s->name], name);
    *seat_lock = (struct seat_lock){.name = s->name, .asking = true, .leads = leads};
    void *context =
        agent_call_begin(w, agent, 0, s->number, leads ? CALL_CAMPAIGN : CALL_ACQUIRE);
    agent_call_newest(w)->mode = LEASE_EXCLUSIVE;
    const int size = snprintf(value, sizeof value, "s%u", w->agents->calls_count);
    agent_call_begun(w, leads ? engine_campaign(a->seats[0].session, agent_now_ms(w, a), name,
                                                value, (size_t)size, &options, timeout_ms(s),
                                                agent_call_done, context, &seat_lock->lock)
                              : engine_acquire(a->seats[0].session, agent_now_ms(w, a), name,
                                               &options, timeout_ms(s), agent_call_done,
                                               context, &seat_lock->lock));
}

static void release(struct world *w, uint32_t agent, const struct script_step *s)
{
    struct agent *a = &w->agents->all[agent];
    struct seat_lock *seat_lock = &a->seats[0].locks[s->number];
    seat_lock->releasing = true;
    void *context = agent_call_begin(w, agent, 0, s->number, CALL_RELEASE);
    agent_call_begun(w, engine_release(seat_lock->lock, agent_now_ms(w, a), TIMEOUT_MS,
                                       agent_call_done, context));
}

static void call_file(struct world *w, uint32_t agent, const struct script_step *s)
{
    struct agent *a = &w->agents->all[agent];
    const bool puts = s->verb == SCRIPT_PUT;
    const bool makes = s->verb == SCRIPT_MKDIR;
    char name[AGENT_NAME_MAX], content[16];
    agent_name(agent_names[s->name], name);
    void *context = agent_call_begin(w, agent, 0, 0,
                                     makes || s->alone ? CALL_FILE
                                     : puts            ? CALL_PUT
                                                       : CALL_GET);
    const int size = snprintf(content, sizeof content, "s%u", w->agents->calls_count);
    const struct wire_request request = {
        .method = puts    ? OP_NODE_PUT
                  : makes ? OP_NODE_CREATE
                          : OP_NODE_GET,
        .name = {.chars = name, .size = strlen(name)},
        .kind = makes ? LEASE_DIRECTORY : LEASE_FILE,
        .has_content = puts,
        .content = {.chars = content, .size = puts ? (size_t)size : 0},
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
    agent_call_begun(w, engine_call(a->engine, agent_now_ms(w, a),
                                    (puts || makes) && !s->alone ? a->seats[0].session : NULL,
                                    &request, TIMEOUT_MS, agent_call_done, context));
}

static struct bytes text_of(const char *text)
{
    return (struct bytes){.chars = text, .size = strlen(text)};
}

static void commit(struct world *w, uint32_t agent, const struct script_step *s)
{
    struct agent *a = &w->agents->all[agent];
    char name[AGENT_NAME_MAX], lock[AGENT_NAME_MAX], content[16];
    void *context = agent_call_begin(w, agent, 0, 0, CALL_COMMIT);
    snprintf(content, sizeof content, "s%u", w->agents->calls_count);
    agent_name(agent_names[s->name], name);
    agent_name(agent_names[a->seats[0].locks[s->number].name], lock);
    const struct wire_request operations[] = {{.method = OP_NODE_PUT,
                                               .name = text_of(name),
                                               .kind = LEASE_FILE,
                                               .has_content = true,
                                               .content = text_of(content),
                                               .guard = {.path = text_of(lock)},
                                               .if_generation = LEASE_ANY,
                                               .if_instance = LEASE_ANY},
                                              {.method = OP_NODE_CREATE,
                                               .name = text_of("/ls/local/n-"),
                                               .kind = LEASE_FILE,
                                               .sequential = true,
                                               .if_generation = LEASE_ANY,
                                               .if_instance = LEASE_ANY}};
    const struct wire_request request = {.method = OP_NODE_TXN,
                                         .txn.then = operations,
                                         .txn.then_count = 2,
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY};
    agent_call_begun(w, engine_call(a->engine, agent_now_ms(w, a), a->seats[0].session,
                                    &request, TIMEOUT_MS, agent_call_done, context));
}

static void open_node(struct world *w, uint32_t agent, const struct script_step *s)
{
    struct agent *a = &w->agents->all[agent];
    struct seat_handle *seat_handle = &a->seats[0].handles[s->number];
    const struct lockd_open_options options = {
        .size = sizeof options,
        .create = s->name == NAME_DIRECTORY ? LOCKD_DIRECTORY : LOCKD_FILE,
        .ephemeral = true};
    char name[AGENT_NAME_MAX];
    *seat_handle = (struct seat_handle){.name = s->name, .opening = true};
    void *context = agent_call_begin(w, agent, 0, s->number, CALL_OPEN_HANDLE);
    agent_call_newest(w)->name = s->name;
    agent_call_begun(w,
                     engine_open(a->seats[0].session, agent_now_ms(w, a),
                                 agent_name(agent_names[s->name], name), &options, TIMEOUT_MS,
                                 agent_call_done, context, &seat_handle->handle));
}

static void close_node(struct world *w, uint32_t agent, const struct script_step *s)
{
    struct agent *a = &w->agents->all[agent];
    struct seat_handle *seat_handle = &a->seats[0].handles[s->number];
    seat_handle->closing = true;
    void *context = agent_call_begin(w, agent, 0, s->number, CALL_CLOSE_HANDLE);
    agent_call_begun(w, engine_close_handle(seat_handle->handle, agent_now_ms(w, a), TIMEOUT_MS,
                                            agent_call_done, context));
}

static void watch(struct world *w, uint32_t agent, const struct script_step *s)
{
    agent_watch_all(w, agent, s->number);
}

/* The verbs that begin a call. */
static void (*const calls[SCRIPT_VERBS])(struct world *w, uint32_t agent,
                                         const struct script_step *s) = {
    [SCRIPT_OPEN_SESSION] = open_session,
    [SCRIPT_CLOSE_SESSION] = close_session,
    [SCRIPT_ACQUIRE] = acquire,
    [SCRIPT_CAMPAIGN] = acquire,
    [SCRIPT_RELEASE] = release,
    [SCRIPT_PUT] = call_file,
    [SCRIPT_GET] = call_file,
    [SCRIPT_MKDIR] = call_file,
    [SCRIPT_COMMIT] = commit,
    [SCRIPT_OPEN_NODE] = open_node,
    [SCRIPT_CLOSE_NODE] = close_node,
    [SCRIPT_WATCH] = watch,
};

void script_call(struct world *w, const struct script_step *s)
{
    assert(calls[s->verb] != NULL);
    calls[s->verb](w, s->lane, s);
    agent_settle(w, s->lane);
}

static void run_agent_step(struct world *w, struct lane *lane, const struct script_step *s)
{
    const struct agent *a = &w->agents->all[s->lane];
    if (s->verb == SCRIPT_KILL) {
        agent_kill(w, s->lane);
        return;
    }
    if (s->verb == SCRIPT_DISCONNECT) {
        if (a->connections[CONNECTION_MAIN].link != 0) {
            link_break(w, a->connections[CONNECTION_MAIN].link);
        }
        return;
    }
    assert(calls[s->verb] != NULL && lane->pending_count < PENDING_MAX);
    calls[s->verb](w, s->lane, s);
    lane->pending[lane->pending_count++] =
        (struct pending){.call = w->agents->calls_count, .expect = s->expect};
    agent_settle(w, s->lane);
}

/* ------------------------------------------------------------------ director */

static void on_unmute(struct world *w, const struct event *event)
{
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        w->net->links[event->a][i].cut = false;
    }
}

static void mute(struct world *w, const struct replica *master, uint32_t for_ms)
{
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        w->net->links[master->index][i].cut = i != master->index;
    }
    world_at(w, w->now_us + for_ms * WORLD_MS,
             (struct event){.run = on_unmute, .a = master->index});
}

static void kill_for(struct world *w, struct replica *r, uint32_t ms)
{
    if (replica_is_up(r)) {
        replica_crash(w, r, /* dark= */ false);
        replica_boot_later(w, r, ms * WORLD_MS);
    }
}

static void kill_all_for(struct world *w, uint32_t ms)
{
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        kill_for(w, w->replicas[i], ms + i);
    }
}

static const struct paxos_member *member_of(const struct world *w, uint32_t id)
{
    const struct paxos_members *members = audit_members(w);
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->member[i].id == id) {
            return &members->member[i];
        }
    }
    return NULL;
}

/* Repeats the request until it has taken effect.  False: it has not yet. */
static bool change_members(struct world *w, const struct script_step *s)
{
    const struct paxos_member *member = member_of(w, s->number);
    const bool adds = s->verb == SCRIPT_ADD || s->verb == SCRIPT_AWAIT_VOTE;
    const bool done = s->verb == SCRIPT_AWAIT_VOTE ? member != NULL && !member->learner
                                                   : (member != NULL) == adds;
    if (!done && s->verb != SCRIPT_AWAIT_VOTE &&
        w->now_us / WORLD_MS % OPERATOR_RETRY_MS == 0) {
        operator_change(w, adds, s->number);
    }
    return done;
}

/* False: try again later. */
static bool run_director_step(struct world *w, const struct script_step *s)
{
    struct replica *master = replica_master(w);
    if (s->verb == SCRIPT_COUNT) {
        w->points->counting = true;
    } else if (master == NULL) {
        return false;
    } else if (s->verb == SCRIPT_BURST) {
        workload_burst(w, master->index);
    } else if (s->verb == SCRIPT_KILL_MASTER) {
        kill_for(w, master, s->ms);
    } else if (s->verb == SCRIPT_KILL_FOLLOWER) {
        kill_for(w, w->replicas[(master->index + 1) % w->plan.replicas], s->ms);
    } else if (s->verb == SCRIPT_KILL_ALL) {
        kill_all_for(w, s->ms);
    } else if (s->verb == SCRIPT_SHUT_DOWN_MASTER) {
        replica_leave(w, master, s->ms * WORLD_MS);
    } else if (s->verb == SCRIPT_PAUSE_MASTER) {
        replica_pause(w, master, s->ms * WORLD_MS);
    } else if (s->verb == SCRIPT_MUTE_MASTER) {
        mute(w, master, s->ms);
    } else if (s->verb == SCRIPT_TRANSFER) {
        operator_transfer(w, 0);
    } else if (s->verb == SCRIPT_ADD || s->verb == SCRIPT_AWAIT_VOTE ||
               s->verb == SCRIPT_REMOVE) {
        return change_members(w, s);
    } else {
        assert(s->verb == SCRIPT_AWAIT_MASTER);
    }
    return true;
}

/* --------------------------------------------------------------------- lanes */

/* True: no call of the lane is pending.  Fails the world if one ended with another result than
 * expected. */
static bool calls_ended(struct world *w, struct lane *lane)
{
    while (lane->pending_count > 0) {
        const struct pending *p = &lane->pending[lane->pending_count - 1];
        const struct call *c = &w->agents->calls[p->call];
        if (!c->ended) {
            return false;
        }
        if (c->rc != p->expect) {
            world_fail(w, "script", "call %u (kind %d) returned `%s', expected `%s'", p->call,
                       (int)c->kind, lockd_strerror(c->rc), lockd_strerror(p->expect));
        }
        lane->pending_count--;
        lane->ended_us = w->now_us;
    }
    return true;
}

/* The lane's first step at or after index `from`. */
static uint32_t find_step(const struct scenario *scenario, uint32_t lane, uint32_t from)
{
    for (; from < SCRIPT_STEPS_MAX && scenario->steps[from].verb != SCRIPT_END; from++) {
        if (scenario->steps[from].lane == lane) {
            return from;
        }
    }
    return SCRIPT_STEPS_MAX;
}

static bool all_reached(uint32_t barrier)
{
    const struct script_step *steps = script.scenario->steps;
    for (uint32_t i = 0; i < SCRIPT_STEPS_MAX && steps[i].verb != SCRIPT_END; i++) {
        if (steps[i].verb == SCRIPT_BARRIER && steps[i].number == barrier &&
            script.lanes[steps[i].lane].barrier < barrier) {
            return false;
        }
    }
    return true;
}

/* False: try again later. */
static bool run_step(struct world *w, struct lane *lane, const struct script_step *s)
{
    if (s->verb == SCRIPT_BARRIER) {
        lane->barrier = s->number > lane->barrier ? s->number : lane->barrier;
        return all_reached(s->number);
    }
    if (s->lane == SCRIPT_DIRECTOR) {
        return run_director_step(w, s);
    }
    run_agent_step(w, lane, s);
    return true;
}

/* True: the lane took a step. */
static bool advance(struct world *w, uint32_t number)
{
    struct lane *lane = &script.lanes[number];
    if (!calls_ended(w, lane) && lane->waits) {
        return false;
    }
    if (lane->next == SCRIPT_STEPS_MAX) {
        return false;
    }
    const struct script_step *s = &script.scenario->steps[lane->next];
    if (w->now_us < lane->ended_us + s->wait_ms * WORLD_MS || !run_step(w, lane, s)) {
        return false;
    }
    lane->ended_us = w->now_us;
    lane->waits = !s->async;
    lane->next = find_step(script.scenario, number, lane->next + 1);
    return true;
}

static bool lanes_ended(struct world *w)
{
    bool all = true;
    for (uint32_t i = 0; i < SCRIPT_LANES; i++) {
        struct lane *lane = &script.lanes[i];
        all = all && lane->next == SCRIPT_STEPS_MAX && calls_ended(w, lane);
    }
    return all;
}

static void on_poll(struct world *w, const struct event *event)
{
    for (uint32_t i = 0; i < SCRIPT_LANES; i++) {
        while (advance(w, i)) {
        }
    }
    if (!lanes_ended(w)) {
        world_at(w, w->now_us + POLL_US, *event);
    }
}

/* ---------------------------------------------------------------- the scenario */

void script_plan(struct plan *plan, const struct scenario *scenario)
{
    *plan = (struct plan){
        .founders = 3,
        .replicas = scenario->replicas > 0 ? scenario->replicas : 3,
        .firm = true,
        .clients = scenario->clients,
        .delay_us_min = 100,
        .delay_us_max = 2000,
        .sync_us_min = 100,
        .sync_us_max = scenario->sync_us_max > 0 ? scenario->sync_us_max : 1000,
        .start_us = {0, 3 * WORLD_MS, 7 * WORLD_MS + scenario->late_ms * WORLD_MS},
        .slower_us = {0, 0, scenario->slow_ms * WORLD_MS},
        .clock_base_ms = {90000, 1, UINT64_C(1) << 32, 5},
        .rate_ppm = {PLAN_DRIFT_PPM / 2, 0, -PLAN_DRIFT_PPM / 2},
        .think_us_max = 100 * WORLD_MS,
        .pipeline_max = scenario->pipeline_max > 0 ? scenario->pipeline_max : 1,
        .timeout_us = 2 * WORLD_SECOND,
        .keepalives_busy = scenario->keepalives_busy,
        .log_bytes = scenario->log_bytes,
        .log_suffices = scenario->log_bytes == 0 && scenario->replicas == 0,
        .actors = SCRIPT_DIRECTOR,
        .front = scenario->front,
    };
}

static bool master_serves(struct world *w)
{
    return replica_master(w) != NULL;
}

static bool clients_work(struct world *w)
{
    return workload_done_since_heal(w) >= OPS_AT_LEAST;
}

void script_play(struct world *w, const struct scenario *scenario)
{
    memset(&script, 0, sizeof script);
    script.scenario = scenario;
    for (uint32_t i = 0; i < SCRIPT_LANES; i++) {
        script.lanes[i].next = find_step(scenario, i, 0);
    }
    on_poll(w, &(struct event){.run = on_poll});
    run_until(w, lanes_ended, LANES_END_WITHIN_S, "the script has not ended");
    w->points->counting = false;
    nemesis_end(w);
    run_until(w, master_serves, MASTER_WITHIN_S, "no master serves");
    run_until(w, clients_work, OPS_WITHIN_S, "clients get nothing done");
    run_conclude(w);
}
