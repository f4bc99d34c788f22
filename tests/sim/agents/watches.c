/* SPDX-License-Identifier: Apache-2.0
 *
 * Agents' watches and observers.  The events that a watch receives, over all connections and
 * masters, are compared with the events of the log.  So is the leader that an observer reports.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/faults/fail_alloc.h"
#include "tests/sim/world/sometimes.h"

/* --------------------------------------------------------------------- watches */

static struct agent_watch *watch_of(struct world *w, uintptr_t context)
{
    return &w->agents->all[context / AGENT_WATCHES].watches[context % AGENT_WATCHES];
}

static struct bytes path_of(const char *name)
{
    const char *slash = strchr(name + 4, '/');
    return slash == NULL ? bytes_of("", 0) : bytes_of(slash + 1, strlen(slash + 1));
}

/* Converts the library's event to the model's.  Both number changes, kinds and modes as the
 * protocol does. */
static struct received_event told_of(const struct lockd_event *e, const struct agent_watch *v)
{
    const bool of_lock = e->change == LOCKD_GRANTED || e->change == LOCKD_RELEASED ||
                         e->change == LOCKD_CONTENDED;
    return (struct received_event){
        .event = {.revision = e->revision,
                  .change = (enum lease_change)e->change,
                  .kind = (enum lease_kind)e->kind,
                  .instance = e->instance,
                  .path = path_of(e->name),
                  .generation = e->generation,
                  .session = strtoull(e->session, NULL, 16),
                  .mode = of_lock ? (enum lease_mode)e->mode : 0,
                  .token = e->token,
                  .delay_ms = (uint32_t)e->delay_ms,
                  .ephemeral = e->ephemeral,
                  .failed = e->failed,
                  .content_size = (uint32_t)e->size,
                  .principal = bytes_of(e->principal, strlen(e->principal)),
                  .has_content = e->content != NULL,
                  .content = bytes_of(e->content, e->content_size),
                  .has_old = e->old_content != NULL,
                  .old = bytes_of(e->old_content, e->old_size)},
        .first_revision = e->first_revision,
        .count = (uint32_t)e->count,
        .content = v->content,
        .old = v->old,
        /* links_watch.c checks whether the cell could leave it out. */
        .old_gone = e->old_content == NULL && world_current->plan.history_bytes > 0,
    };
}

static void on_gap(struct world *w, uint32_t agent, struct agent_watch *v, uint64_t revision)
{
    const bool ahead = v->from != LEASE_ANY && v->from > revision;
    if (!links_told_gap(w, agent)) { /* links_watch.c checks whether the cell may send one. */
        world_fail(w, "gap",
                   "the library reported a gap up to %" PRIu64
                   " to agent %u, and no replica sent one",
                   revision, agent);
    }
    v->stream.begun = v->stream.begun && !ahead;
    stream_gap(w, &v->stream, revision, "an agent");
    v->from = LEASE_ANY;
}

static void take_event(struct world *w, uint32_t agent, struct agent_watch *v,
                       const struct lockd_event *e)
{
    struct agent *a = &w->agents->all[agent];
    if (e->change == LOCKD_GAP) {
        on_gap(w, agent, v, e->revision);
        return;
    }
    const struct received_event told = told_of(e, v);
    stream_take(w, &v->stream, &told, "an agent");
    sometimes_if(v->masters != 0 && audit_masters(w) > v->masters, watch_over_failover);
    v->masters = audit_masters(w);
    a->event_revision = e->revision > a->event_revision ? e->revision : a->event_revision;
    if (e->content != NULL) {
        agent_call_told(w, bytes_of(e->content, e->content_size));
    }
}

static void on_event(void *context, struct lockd_watch *watch, const struct lockd_event *event)
{
    struct world *w = world_current;
    struct agent_watch *v = watch_of(w, (uintptr_t)context);
    if (v->watch == watch) {
        take_event(w, (uint32_t)((uintptr_t)context / AGENT_WATCHES), v, event);
    }
}

static void drop_watch(struct world *w, uint32_t agent, struct agent_watch *v)
{
    if (v->watch != NULL) {
        engine_watch_free(v->watch, agent_now_ms(w, &w->agents->all[agent]));
    }
    *v = (struct agent_watch){.watch = NULL};
}

void agent_watch_set(struct world *w, uint32_t agent, uint32_t index,
                     const struct lockd_answer *answer)
{
    struct agent_watch *v = &w->agents->all[agent].watches[index];
    v->asking = false;
    if (answer->rc != LOCKD_OK) {
        drop_watch(w, agent, v);
    } else if (!v->stream.begun) {
        stream_begin(w, &v->stream, answer->revision);
    }
}

static uint64_t any_from(struct rng *rng, const struct model *m)
{
    const uint64_t kind = rng_below(rng, 100);
    return kind < 65   ? LEASE_ANY
           : kind < 95 ? rng_below(rng, m->revision + 1)
                       : m->revision + rng_between(rng, 1, 20);
}

/* The node's current instance, or 0 for any. */
static uint64_t any_instance(struct rng *rng, const struct model *m, struct bytes path)
{
    const struct model_node *node = model_find(m, path);
    return node != NULL && chance_percent(rng, 20) ? node->instance : 0;
}

/* `from` is as in struct agent_watch and overrides the options. */
static void start_watch(struct world *w, uint32_t agent, uint32_t index, const char *path,
                        struct lockd_watch_options options, uint64_t from, int timeout_ms)
{
    struct agent *a = &w->agents->all[agent];
    struct agent_watch *v = &a->watches[index];
    *v = (struct agent_watch){
        .stream.scope = {.path = bytes_of(path, strlen(path)),
                         .of = (enum scope_of)options.scope,
                         .watched = options.watched,
                         .if_instance = options.instance == 0 ? LEASE_ANY : options.instance},
        .stream.principal =
            bytes_of(agent_principal(w, agent), strlen(agent_principal(w, agent))),
        .from = from,
        .asking = true,
        .polled = options.told == NULL,
        .content = options.content,
        .old = options.old_content,
    };
    options.size = sizeof options;
    options.context = (void *)(uintptr_t)(agent * AGENT_WATCHES + index);
    options.from_given = from != LEASE_ANY;
    options.from = options.from_given ? from : 0;
    if (options.from_given) {
        stream_begin(w, &v->stream, from);
    }
    char name[AGENT_NAME_MAX];
    void *context = agent_call_begin(w, agent, 0, index, CALL_WATCH);
    const enum lockd_rc rc =
        engine_watch(a->engine, agent_now_ms(w, a), agent_name(path, name), &options,
                     timeout_ms, agent_call_done, context, &v->watch);
    agent_call_begun(w, rc);
    if (rc != LOCKD_OK) {
        *v = (struct agent_watch){.watch = NULL};
    }
}

static void start_random_watch(struct world *w, uint32_t agent, uint32_t index)
{
    static const char *const paths[] = {"",     "",  "a",   "b", "d",  "l1",  "t",
                                        "boss", "p", "t/e", "e", "s0", "a//b"};
    struct rng *rng = &w->agents->rng;
    const char *path = paths[rng_below(rng, sizeof paths / sizeof *paths)];
    struct lockd_watch_options options = {
        .scope = (enum lockd_scope)rng_between(rng, 1, 3),
        .watched = chance_percent(rng, 60) ? LOCKD_WATCH_ALL
                                           : (unsigned)rng_between(rng, 1, LOCKD_WATCH_ALL),
        .content = chance_percent(rng, 50),
        .old_content = chance_percent(rng, 30),
    };
    if (options.scope == LOCKD_SCOPE_NODE) {
        options.instance = any_instance(rng, audit_model(w), bytes_of(path, strlen(path)));
    }
    const uint64_t from = any_from(rng, audit_model(w));
    options.told = chance_percent(rng, 20) ? NULL : on_event;
    start_watch(w, agent, index, path, options, from, (int)rng_between(rng, 1000, 8000));
}

void agent_watch_all(struct world *w, uint32_t agent, uint32_t index)
{
    const struct lockd_watch_options options = {.scope = LOCKD_SCOPE_SUBTREE,
                                                .watched = LOCKD_WATCH_ALL,
                                                .content = true,
                                                .told = on_event};
    start_watch(w, agent, index, "", options, LEASE_ANY, 25000);
}

static void poll_watch(struct world *w, uint32_t agent, struct agent_watch *v)
{
    struct lockd_event *event;
    while (v->polled && v->watch != NULL &&
           (event = engine_watch_next(v->watch, agent_now_ms(w, &w->agents->all[agent]))) !=
               NULL) {
        take_event(w, agent, v, event);
        lockd_event_free(event);
    }
}

void agent_watch_use(struct world *w, uint32_t agent, uint32_t index)
{
    struct agent_watch *v = &w->agents->all[agent].watches[index];
    if (v->watch == NULL) {
        start_random_watch(w, agent, index);
    } else if (v->asking) {
        if (agent_abandons(w)) {
            drop_watch(w, agent, v);
        }
    } else {
        poll_watch(w, agent, v);
        if (chance_percent(&w->agents->rng, 2)) {
            drop_watch(w, agent, v);
        }
    }
}

/* A watch may not report a revision before it has reported all events below it.  Further events
 * of the revision itself may still be on their way. */
void agent_watches_check(struct world *w, uint32_t agent)
{
    struct agent *a = &w->agents->all[agent];
    for (uint32_t i = 0; i < AGENT_WATCHES; i++) {
        struct agent_watch *v = &a->watches[i];
        if (v->watch == NULL || v->asking || v->polled) {
            continue;
        }
        const uint64_t revision = engine_watch_revision(v->watch);
        const struct lease_event *owed =
            revision == 0 ? NULL : stream_owes(w, &v->stream, revision - 1, NULL);
        if (owed != NULL) {
            world_fail(w, "event-order",
                       "a watch of agent %u is at revision %" PRIu64 " without change %d of "
                       "%.*s at revision %" PRIu64,
                       agent, revision, (int)owed->change, (int)owed->path.size,
                       (const char *)owed->path.data, owed->revision);
        }
    }
}

/* ------------------------------------------------------------------- observers */

/* Who leads an election, according to the events of its file. */
struct leadership {
    uint64_t token, session; /* Of the lock's first holder. */
    uint32_t holders;
    struct bytes value;
    bool proclaimed; /* The holder itself wrote the value. */
    enum lease_mode mode;
};

static void add_event(struct leadership *r, const struct model_event *happened)
{
    const struct lease_event *e = &happened->event;
    if (e->change == LEASE_GRANTED) {
        if (r->holders++ == 0) {
            *r = (struct leadership){
                .token = e->token, .session = e->session, .holders = 1, .mode = e->mode};
        }
    } else if (e->change == LEASE_RELEASED) {
        r->holders--;
    } else if (e->change == LEASE_WRITTEN && r->holders > 0) {
        r->proclaimed = happened->by == r->session;
        r->value = e->content;
    }
}

static struct leadership leadership_at(const struct world *w, struct bytes path,
                                       uint64_t revision)
{
    const struct model *m = audit_model(w);
    struct leadership leadership = {.token = 0};
    for (uint32_t i = 0; i < m->events_count && m->events[i].event.revision <= revision; i++) {
        if (bytes_equal(m->events[i].event.path, path)) {
            add_event(&leadership, &m->events[i]);
        }
    }
    return leadership;
}

static bool has_leader(const struct leadership *r)
{
    return r->holders > 0 && r->proclaimed && r->mode == LEASE_EXCLUSIVE;
}

uint64_t leader_token_at(const struct world *w, struct bytes path, uint64_t revision, uint64_t slot)
{
    const struct leadership leadership = leadership_at(w, path, revision);
    if (!has_leader(&leadership)) {
        return 0;
    }
    /* A token is invalid from the end of its session on, even if the release follows later. */
    const uint64_t over_slot = model_session(audit_model(w), leadership.session)->over_slot;
    return over_slot != 0 && over_slot <= slot ? 0 : leadership.token;
}

/* With places, each holder has a token of its own. */
static bool holds_place(const struct world *w, const struct call *call, uint64_t revision)
{
    const struct model *m = audit_model(w);
    bool holds = false;
    for (uint32_t i = 0; i < m->events_count && m->events[i].event.revision <= revision; i++) {
        const struct lease_event *e = &m->events[i].event;
        if (e->token == call->token && bytes_equal(e->path, agent_path(call->name))) {
            holds = e->change == LEASE_GRANTED;
        }
    }
    return holds && call->mode == LEASE_SHARED;
}

bool sequencer_valid(const struct world *w, const struct call *call, uint64_t revision)
{
    if (call->name == NAME_PLACES) {
        return holds_place(w, call, revision);
    }
    const struct leadership leadership = leadership_at(w, agent_path(call->name), revision);
    const bool shared = leadership.mode == LEASE_SHARED;
    return leadership.holders > 0 && leadership.token == call->token &&
           shared == (call->mode == LEASE_SHARED);
}

static void drop_observer(struct world *w, uint32_t agent, struct agent_observer *s)
{
    engine_observer_free(s->observer, agent_now_ms(w, &w->agents->all[agent]));
    *s = (struct agent_observer){.observer = NULL};
}

static void take_leader(struct world *w, uint32_t agent, struct agent_observer *s,
                        const struct lockd_leader *leader)
{
    if (leader->rc != LOCKD_OK) { /* Its last report. */
        drop_observer(w, agent, s);
        return;
    }
    const struct bytes value = bytes_of(leader->value, leader->size);
    const struct leadership leadership =
        leadership_at(w, agent_path(s->name), leader->revision);
    const bool leads = has_leader(&leadership);
    if (leader->revision < s->revision) {
        world_fail(w, "leader",
                   "an observer of %s went back from revision %" PRIu64 " to %" PRIu64,
                   agent_names[s->name], s->revision, leader->revision);
    }
    if (leader->token != (leads ? leadership.token : 0) ||
        (leads && !bytes_equal(value, leadership.value))) {
        world_fail(w, "leader",
                   "an observer of %s reported leader `%.*s' with token %" PRIu64
                   " at revision %" PRIu64 "; the leader is `%.*s' with token %" PRIu64,
                   agent_names[s->name], (int)leader->size, (const char *)leader->value,
                   leader->token, leader->revision, leads ? (int)leadership.value.size : 0,
                   (const char *)leadership.value.data, leads ? leadership.token : 0);
    }
    sometimes_if(s->token != 0 && leader->token > s->token, leader_changes);
    sometimes_if(s->token != 0 && leader->token == 0, leader_none);
    s->revision = leader->revision;
    s->token = leader->token;
    s->value = audit_keep(w, value);
}

static void observed(void *context, struct lockd_observer *observer,
                     const struct lockd_leader *leader)
{
    struct world *w = world_current;
    const uint32_t agent = (uint32_t)((uintptr_t)context / AGENT_OBSERVERS);
    struct agent_observer *s =
        &w->agents->all[agent].observers[(uintptr_t)context % AGENT_OBSERVERS];
    if (s->observer == observer) {
        take_leader(w, agent, s, leader);
    }
}

static void poll_observer(struct world *w, uint32_t agent, struct agent_observer *s)
{
    const uint64_t now_ms = agent_now_ms(w, &w->agents->all[agent]);
    struct lockd_leader *leader;
    while (s->polled && s->observer != NULL &&
           (leader = engine_observer_next(s->observer, now_ms)) != NULL) {
        take_leader(w, agent, s, leader);
        lockd_leader_free(leader);
    }
}

void agent_observer_use(struct world *w, uint32_t agent, uint32_t index)
{
    struct agent *a = &w->agents->all[agent];
    struct agent_observer *s = &a->observers[index];
    if (s->observer != NULL) {
        poll_observer(w, agent, s);
        if (s->observer != NULL && chance_percent(&w->agents->rng, 2)) {
            drop_observer(w, agent, s);
        }
        return;
    }
    char name[AGENT_NAME_MAX];
    *s = (struct agent_observer){.name = NAME_ELECTIONS + index,
                                 .polled = chance_percent(&w->agents->rng, 20)};
    agents_starve(w);
    const enum lockd_rc rc =
        engine_observe(a->engine, agent_now_ms(w, a), agent_name(agent_names[s->name], name),
                       s->polled ? NULL : observed,
                       (void *)(uintptr_t)(agent * AGENT_OBSERVERS + index), &s->observer);
    if (rc != LOCKD_OK && !(starve_end() && rc == LOCKD_E_NO_MEMORY)) {
        world_fail(w, "calls", "an observer can't be made: %s", lockd_strerror(rc));
    }
    (void)starve_end();
}

/* ------------------------------------------------------------------ caught up? */

static bool observer_is_caught_up(struct world *w, uint32_t agent, struct agent_observer *s)
{
    poll_observer(w, agent, s);
    const struct leadership leadership = leadership_at(w, agent_path(s->name), UINT64_MAX);
    const bool leads = has_leader(&leadership);
    const bool caught_up =
        s->observer == NULL || (s->token == (leads ? leadership.token : 0) &&
                                (!leads || bytes_equal(s->value, leadership.value)));
    if (!caught_up && w->tracing) {
        world_trace(w, WORLD_AGENT + agent, "leader",
                    "observer of %s has token %" PRIu64 "; the leader has %" PRIu64,
                    agent_names[s->name], s->token, leads ? leadership.token : 0);
    }
    return caught_up;
}

static bool watch_is_caught_up(struct world *w, uint32_t agent, struct agent_watch *v)
{
    if (v->watch == NULL) {
        return true;
    }
    poll_watch(w, agent, v);
    /* Without the right to read, the client can't set the watch again after a fail-over. */
    const bool may =
        model_may(audit_model(w), v->stream.scope.path, v->stream.principal, LEASE_READ);
    const bool current = !may || (!v->asking && engine_watch_current(v->watch));
    const struct lease_event *owed = may ? stream_owes(w, &v->stream, UINT64_MAX, NULL) : NULL;
    if ((!current || owed != NULL) && w->tracing) {
        world_trace(w, WORLD_AGENT + agent, "behind",
                    "watch of `%.*s' is %s; first missing revision: %" PRIu64,
                    (int)v->stream.scope.path.size, (const char *)v->stream.scope.path.data,
                    current ? "current" : "not current", owed == NULL ? 0 : owed->revision);
    }
    return current && owed == NULL;
}

bool agent_is_caught_up(struct world *w, uint32_t agent)
{
    struct agent *a = &w->agents->all[agent];
    bool caught_up = true;
    for (uint32_t i = 0; i < AGENT_WATCHES; i++) {
        caught_up = watch_is_caught_up(w, agent, &a->watches[i]) && caught_up;
    }
    for (uint32_t i = 0; i < AGENT_OBSERVERS; i++) {
        caught_up = observer_is_caught_up(w, agent, &a->observers[i]) && caught_up;
    }
    return caught_up;
}
