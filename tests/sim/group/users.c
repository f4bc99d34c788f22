/* SPDX-License-Identifier: Apache-2.0
 *
 * The simulated client processes: starts, stops and kills them, drives their engines, and
 * chooses their next actions.
 */
#include "tests/sim/group/txns.h"

#include "tests/sim/agents/callbacks.h"
#include "tests/sim/faults/fail_alloc.h"

enum {
    /* The limit of an engine's requests and events without time passing. */
    SETTLE_MAX = 100000,
    OPEN_OPS_MAX = 40,
    BURST_ACTIONS = 60,
    INTERFERING_ACTIONS = 2,
    RECENT_OPS = 30,
    ABANDONED_PERCENT = 40,
    ABANDONED_READS = 4,
    RESTART_PERCENT = 5,
    FROZEN_PERCENT = 25, /* The percentage of stops in which the client's clock stops too. */
    STARVED_AT_MAX = 5,  /* The failing allocation is one of the first this many. */
};

/* Returns one of the client's engines: 0 is the entry engine, and its subengines follow. */
static struct engine *engine_at(const struct user *u, uint64_t at)
{
    return at == 0 ? u->engine : engine_subengine(u->engine, (uint32_t)at - 1);
}

struct bytes user_name(const struct user *u, const struct node *n, char name[NAME_SIZE])
{
    snprintf(name, NAME_SIZE, "/ls/%s/%s", u->prefix, n->path);
    return text_of_string(name);
}

struct node *user_node(const struct user *u, const char *name)
{
    const char *slash = strlen(name) > 4 ? strchr(name + 4, '/') : NULL;
    return ledger_node(u->group, bytes_of_string(slash == NULL ? name : slash + 1));
}

/* ------------------------------------------------------------- connections */

static void hang_up(struct user *u, struct uplink *link)
{
    if (link->connection != 0) {
        tcp_close(u->group, link->connection);
    }
    link->connection = 0;
    link->connected = false;
}

static uint64_t blocked_until_us(struct group *g, uint32_t who, uint32_t cell, bool to_client)
{
    const struct user *u = &g->users->all[who];
    return to_client && u->stopped_until_us > u->cut_until_us[cell] ? u->stopped_until_us
                                                                    : u->cut_until_us[cell];
}

static void on_connected(struct group *g, uint32_t who, uint64_t what)
{
    struct user *u = &g->users->all[who];
    u->uplinks[what].connected = true;
    engine_connected(engine_at(u, what), user_now_ms(u), u->uplinks[what].number);
    user_settle(u);
}

static void on_received(struct group *g, uint32_t who, uint64_t what, struct bytes data)
{
    struct user *u = &g->users->all[who];
    if (!g->world.healed && chance_ppm(&g->world.chance, g->plan.starve_ppm)) {
        starve_begin((uint32_t)draw_between(g, 1, STARVED_AT_MAX));
    }
    engine_received(engine_at(u, what), user_now_ms(u), u->uplinks[what].number, data.chars,
                    data.size);
    (void)starve_end();
    user_settle(u);
}

static void on_lost(struct group *g, uint32_t who, uint64_t what, const char *why)
{
    struct user *u = &g->users->all[who];
    hang_up(u, &u->uplinks[what]);
    engine_lost(engine_at(u, what), user_now_ms(u), u->uplinks[what].number, why);
    user_settle(u);
}

static const struct tcp_client client = {.blocked_until_us = blocked_until_us,
                                         .connected = on_connected,
                                         .received = on_received,
                                         .lost = on_lost,
                                         .uses_front = true,
                                         .principal = "user",
                                         .actor = WORLD_CLIENT};

/* ------------------------------------------------------- driving an engine */

/* Does the next thing that an engine requests.  Returns false if nothing was left. */
static bool carry_out_request(struct user *u)
{
    for (uint32_t i = 0; i <= engine_subengines_count(u->engine); i++) {
        const struct engine_request *request = engine_request(engine_at(u, i));
        struct uplink *link = &u->uplinks[i];
        if (request->link != link->number) {
            hang_up(u, link);
            link->number = request->link;
            if (request->link != 0) {
                uint32_t replica;
                const struct cell *c =
                    cell_at(u->group, bytes_of_string(request->address), &replica);
                link->cell = c->index;
                link->connection = tcp_dial(u->group, &client, u->index, i, c, replica);
            }
            return true;
        }
        if (link->connected && request->output.size > 0) {
            tcp_send(u->group, link->connection, request->output, /* late_us= */ 0);
            engine_sent(engine_at(u, i), user_now_ms(u), link->number, request->output.size);
            return true;
        }
    }
    return false;
}

/* Event: the timer of client `a` expires.  `b` is the process that set it. */
static void on_tick(struct world *w, const struct event *event)
{
    struct user *u = &group_of(w)->users->all[event->a];
    if (u->engine == NULL || event->b != u->process || u->timer_us > w->now_us) {
        return;
    }
    if (u->stopped_until_us > w->now_us) {
        u->timer_us = u->stopped_until_us;
        world_at(w, u->timer_us, *event);
        return;
    }
    u->timer_us = WORLD_NEVER;
    for (uint32_t i = 0; i <= engine_subengines_count(u->engine); i++) {
        if (engine_request(engine_at(u, i))->wake_at_ms <= user_now_ms(u)) {
            engine_tick(engine_at(u, i), user_now_ms(u));
        }
    }
    user_settle(u);
}

void user_settle(struct user *u)
{
    struct world *w = &u->group->world;
    for (uint32_t i = 0; carry_out_request(u) || callbacks_run_next(u->engine); i++) {
        if (i == SETTLE_MAX) {
            world_fail(w, "bounded", "the engine of client %u never runs out of work",
                       u->index);
        }
    }
    if (!u->group->plan.measuring) {
        engine_check(u->engine);
        holds_check(u->group);
    }
    uint64_t wake_at_ms = ENGINE_NEVER;
    for (uint32_t i = 0; i <= engine_subengines_count(u->engine); i++) {
        const uint64_t at_ms = engine_request(engine_at(u, i))->wake_at_ms;
        wake_at_ms = at_ms < wake_at_ms ? at_ms : wake_at_ms;
    }
    const uint64_t at_us = wake_at_ms == ENGINE_NEVER
                               ? WORLD_NEVER
                               : clock_when_us(&u->clock, w->now_us, wake_at_ms);
    if (at_us < u->timer_us) {
        u->timer_us = at_us;
        world_at(w, at_us, (struct event){.run = on_tick, .a = u->index, .b = u->process});
    }
}

/* --------------------------------------------------------------- processes */

void user_start(struct group *g, uint32_t user)
{
    struct user *u = &g->users->all[user];
    const struct cell *entry_cell = cells_any_member(g);
    char label[16];
    u->process = ++g->users->processes;
    u->entry_cell = entry_cell->index;
    u->predates_group = cells_map(g) == NULL;
    u->prefix = entry_cell->report.membership == GROUP_MEMBER && draw_percent(g, 50)
                    ? GROUP_NAME
                    : "local";
    u->timer_us = WORLD_NEVER;
    snprintf(label, sizeof label, "p%u", u->process);
    const struct engine_config config = {.endpoints = entry_cell->endpoints,
                                         .label = label,
                                         .drift_ppm = PLAN_DRIFT_PPM,
                                         .connect_ms = 1000,
                                         .seed = rng_next(&g->world.chance)};
    world_trace(&g->world, WORLD_CLIENT + user, "starts", "as %s at %s", label,
                entry_cell->name);
    const enum lockd_rc rc = engine_new(&config, &u->engine);
    assert(rc == LOCKD_OK);
    for (const struct top *t = g->ledger->tops; t < g->ledger->tops + TOPS; t++) {
        for (uint32_t i = 0; i < t->nodes_count; i++) {
            t->nodes[i]->known[user] = 0;
        }
    }
}

void user_kill(struct group *g, uint32_t user)
{
    struct user *u = &g->users->all[user];
    if (u->engine == NULL) {
        return;
    }
    world_trace(&g->world, WORLD_CLIENT + user, "down", "killed");
    for (uint32_t i = 0; i <= ENGINE_SUBENGINES_MAX; i++) {
        hang_up(u, &u->uplinks[i]);
    }
    ops_killed(u);
    engine_free(u->engine);
    *u = (struct user){
        .group = g, .index = user, .clock = u->clock, .stopped_until_us = u->stopped_until_us};
}

void user_close(struct group *g, uint32_t user)
{
    struct user *u = &g->users->all[user];
    if (u->engine != NULL && u->stopped_until_us <= g->world.now_us) {
        engine_close(u->engine, user_now_ms(u));
        user_settle(u);
        if (u->open_ops > 0) {
            world_fail(&g->world, "calls", "a call of client %u outlives the client", user);
        }
        user_kill(g, user);
    }
}

/* Event: the paused machine of client `a` resumes, just before the process handles what it has
 * missed. */
static void on_thaw(struct world *w, const struct event *event)
{
    struct user *u = &group_of(w)->users->all[event->a];
    const uint64_t paused_us = w->now_us - u->clock.since_us;
    clock_freeze(&u->clock, w->now_us, /* frozen= */ false);
    if (u->engine != NULL) {
        engine_paused(u->engine, user_now_ms(u), paused_us / WORLD_MS + 1, /* certain= */ true);
        user_settle(u);
    }
}

void user_stop(struct group *g, uint32_t user, uint64_t for_us)
{
    struct user *u = &g->users->all[user];
    if (u->stopped_until_us <= g->world.now_us) {
        world_trace(&g->world, WORLD_CLIENT + user, "stop", "for %" PRIu64 " ms",
                    for_us / WORLD_MS);
        u->stopped_until_us = g->world.now_us + for_us;
        if (for_us > 0 && draw_percent(g, FROZEN_PERCENT)) {
            clock_freeze(&u->clock, g->world.now_us, /* frozen= */ true);
            holds_check(g); /* The program forgets how long its locks were valid. */
            group_after(g, for_us - 1, (struct event){.run = on_thaw, .a = user});
        }
    }
}

void user_cut(struct group *g, uint32_t user, uint32_t cell, uint64_t for_us)
{
    struct user *u = &g->users->all[user];
    if (u->cut_until_us[cell] <= g->world.now_us) {
        world_trace(&g->world, WORLD_CLIENT + user, "cut off", "from %s for %" PRIu64 " ms",
                    g->cells[cell].name, for_us / WORLD_MS);
        u->cut_until_us[cell] = g->world.now_us + for_us;
        const bool breaks =
            u->engine != NULL && u->stopped_until_us <= g->world.now_us && draw_percent(g, 50);
        for (uint32_t i = 0; breaks && i <= engine_subengines_count(u->engine); i++) {
            if (u->uplinks[i].connected && u->uplinks[i].cell == cell) {
                on_lost(g, user, i, "No route to host");
            }
        }
    }
}

static void act(struct user *u)
{
    static const enum work weighted[] = {
        WORK_WRITES,    WORK_WRITES,    WORK_WRITES,     WORK_TXNS,       WORK_NAMES,
        WORK_NAMES,     WORK_TIMERS,    WORK_QUOTAS,     WORK_READS,      WORK_READS,
        WORK_CACHES,    WORK_CACHES,    WORK_LISTS,      WORK_LOCKS,      WORK_LOCKS,
        WORK_LOCKS,     WORK_ELECTIONS, WORK_HANDLES,    WORK_HANDLES,    WORK_WATCHES,
        WORK_OBSERVERS, WORK_ACLS,      WORK_SEQUENTIAL, WORK_SEQUENTIAL, WORK_TXNS,
        WORK_TXNS,      WORK_TRANSFERS, WORK_TRANSFERS,  WORK_TRANSFERS};
    struct group *g = u->group;
    struct seat *seat = &u->seats[draw_below(g, 1 + u->process % USER_SEATS)];
    enum work workload;
    do {
        workload = weighted[draw_below(g, sizeof weighted / sizeof *weighted)];
    } while (!group_works(g, workload));
    if (workload >= WORK_WATCHES) {
        watchers_act(u, workload);
    } else if (!holds_maintain_session(u, seat)) {
        return;
    } else if (workload >= WORK_LOCKS) {
        holds_act(u, seat, workload);
    } else if (workload == WORK_ACLS) {
        copies_act(u, seat);
    } else if (u->open_ops < OPEN_OPS_MAX) {
        files_act(u, seat, workload);
    }
}

static void on_think(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    struct user *u = &g->users->all[event->a];
    if (g->users->calm) {
        return;
    }
    if (u->engine != NULL && g->cells[u->entry_cell].fate != CELL_ALIVE &&
        g->cells[u->entry_cell].backup.applied_slot == 0 &&
        (w->healed || draw_percent(g, RESTART_PERCENT))) {
        /* The client restarts with the endpoints of a cell that exists. */
        user_kill(g, u->index);
    }
    if (u->stopped_until_us <= w->now_us) {
        if (u->engine == NULL) {
            user_start(g, u->index);
        }
        act(u);
        user_settle(u);
    }
    group_after(g, draw_below(g, g->plan.think_us_max), *event);
}

/* Event: the next action of a burst.  `a` encodes the client and the top-level name, and `b` is
 * the number of actions left. */
static void on_burst(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    struct user *u = &g->users->all[event->a / TOPS];
    if (g->users->calm || u->engine == NULL || u->stopped_until_us > w->now_us ||
        event->b == 0) {
        return;
    }
    g->users->focus = &g->ledger->tops[event->a % TOPS];
    act(u);
    g->users->focus = NULL;
    user_settle(u);
    group_after(g, draw_below(g, g->plan.delay_us_max),
                (struct event){.run = on_burst, .a = event->a, .b = event->b - 1});
}

void users_burst(struct group *g, struct bytes top)
{
    const uint64_t at = (uint64_t)(ledger_node(g, top)->top - g->ledger->tops);
    group_after(g, 0,
                (struct event){.run = on_burst,
                               .a = draw_below(g, g->plan.users) * TOPS + at,
                               .b = BURST_ACTIONS});
}

/* Event: client `a` adds files to the top-level directory with the index `b`. */
static void on_enlarge(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    struct user *u = &g->users->all[event->a];
    if (g->users->calm || u->engine == NULL || u->stopped_until_us > w->now_us) {
        return;
    }
    if (holds_maintain_session(u, &u->seats[0])) {
        files_enlarge(u, &u->seats[0], &g->ledger->tops[event->b]);
    }
    user_settle(u);
}

void users_enlarge(struct group *g, const struct top *t)
{
    group_after(g, 0,
                (struct event){.run = on_enlarge,
                               .a = draw_below(g, g->plan.users),
                               .b = (uint64_t)(t - g->ledger->tops)});
}

/* Event: a client accesses a node of the pending transaction whose call has the id `a`.  `b` is
 * 1 if the sessions that held the node of its last condition have been closed. */
static void on_interfere(struct world *w, const struct event *event)
{
    static const enum work levels[] = {WORK_READS, WORK_READS, WORK_CACHES, WORK_SEQUENTIAL};
    struct group *g = group_of(w);
    const struct txn *t = g->users->ops[event->a - 1]->txn;
    const struct txn_list *list = &t->then;
    struct node *n = list->steps[draw_below(g, list->count)].node;
    enum work level = levels[draw_below(g, sizeof levels / sizeof *levels)];
    struct user *u = &g->users->all[draw_below(g, g->plan.users)];
    if (g->users->calm || u->engine == NULL || u->stopped_until_us > w->now_us) {
        return;
    }
    if (event->b == 1) {
        n = t->tests[t->tests_count - 1].node;
        level = WORK_CACHES;
    } else if (t->tests_count > 0 && draw_percent(g, ABANDONED_PERCENT) &&
               holds_close_holders(g, t->tests[t->tests_count - 1].node)) {
        for (uint64_t i = 1; i <= ABANDONED_READS; i++) {
            group_after(g, i * g->plan.delay_us_max,
                        (struct event){.run = on_interfere, .a = event->a, .b = 1});
        }
    }
    if (holds_maintain_session(u, &u->seats[0])) {
        files_get(u, &u->seats[0], level, n);
    }
    user_settle(u);
    if (draw_percent(g, 20)) {
        group_after(g, 0,
                    (struct event){.run = on_burst,
                                   .a = (uint64_t)u->index * TOPS +
                                        (uint64_t)(n->top - g->ledger->tops),
                                   .b = INTERFERING_ACTIONS});
    }
}

/* Returns a recent call that is a pending transaction, or NULL. */
static const struct op *open_txn(const struct users *all)
{
    for (uint64_t i = all->ops_count; i > 0 && i + RECENT_OPS > all->ops_count; i--) {
        if (all->ops[i - 1]->txn != NULL && !all->ops[i - 1]->over) {
            return all->ops[i - 1];
        }
    }
    return NULL;
}

void users_interfere(struct group *g)
{
    const struct op *op = open_txn(g->users);
    if (op != NULL) {
        group_after(g, draw_below(g, g->plan.delay_us_max),
                    (struct event){.run = on_interfere, .a = op->id});
    }
}

uint32_t users_in_txn(struct group *g)
{
    const struct op *op = open_txn(g->users);
    return op != NULL ? op->user->index : (uint32_t)draw_below(g, g->plan.users);
}

void users_work(struct group *g)
{
    stalls_start(g);
    for (uint32_t i = 0; i < g->plan.users; i++) {
        group_after(g, draw_below(g, g->plan.think_us_max),
                    (struct event){.run = on_think, .a = i});
    }
}

void users_start(struct group *g)
{
    g->users = sim_allocate(sizeof *g->users);
    memset(g->users, 0, sizeof *g->users);
    for (uint32_t i = 0; i < g->plan.users; i++) {
        g->users->all[i] =
            (struct user){.group = g,
                          .index = i,
                          .clock = {.base_us = draw_below(g, UINT64_C(1) << 40),
                                    .rate_ppm = (int32_t)draw_below(g, PLAN_DRIFT_PPM + 1) -
                                                PLAN_DRIFT_PPM / 2}};
    }
}

void users_stop(struct group *g)
{
    for (uint32_t i = 0; i < g->plan.users; i++) {
        engine_free(g->users->all[i].engine);
    }
    for (uint64_t i = 0; i < g->users->ops_count; i++) {
        free(g->users->ops[i]->txn);
        free(g->users->ops[i]);
    }
    free(g->users->ops);
    free(g->users);
}
