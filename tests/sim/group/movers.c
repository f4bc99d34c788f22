/* SPDX-License-Identifier: Apache-2.0
 *
 * Operators, and the processes of `lockctl group` that they run.  A process runs the real
 * mover, the state machine that drives migrations and changes of the map, and sends each of its
 * orders to a cell over a new connection.
 */
#include "tests/sim/group/disasters.h"
#include "tests/sim/group/users.h"

enum {
    ANSWER_US = 2000000, /* After this time, the mover is told that its order got no answer. */
    RETRY_US = 50000,
    LATE_US_MAX = 12000000,
    LATE_PERCENT = 2, /* The percentage of orders that are delayed. */
    REPEATED_PERCENT = 6,
    /* The percentage of commands that name the same directory as the previous one. */
    AGAIN_PERCENT = 40,
    /* The percentage of THAW and DROP orders that arrive several steps of a migration late. */
    LATE_UNDO_PERCENT = 50,
    GOAL_TIMEOUT_MS = 5000,
    BIND_MS = 8000,
    /* Copying the ACLs takes one step for the directory and one for the file. */
    COPY_STEPS = 2,
    GOAL_WITHIN_S = 120,
    ACTIONS_MAX = 1000, /* The limit of a mover's actions without a wait. */
};

struct mover_process {
    struct mover *mover; /* NULL while no mover is running. */
    struct mover_goal goal;
    /* Incremented with each action, so that events of earlier actions can be ignored. */
    uint64_t step;
    uint64_t connection; /* The connection of the order that awaits its report, or 0. */
    enum operation method;
    struct cell *copy_from, *copy_to;
    uint32_t copy_steps; /* The remaining steps of copying the ACLs. */
    uint64_t stopped_until_us;
    /* If `fatal_count` isn't 0, the process dies when it has sent that many `fatal_step`s. */
    enum group_step fatal_step;
    uint32_t fatal_count;
    enum mover_outcome outcome; /* The outcome of the last mover. */
    char text[400];
};

struct movers {
    struct mover_process all[MOVERS_MAX];
    const struct top *last_top; /* The top-level name in the last command that had one. */
    struct wire_buffer line;
    struct wire_memory memory;
    uint8_t order[GROUP_MESSAGE_MAX];
};

static void proceed(struct group *g, uint32_t who);

/* ------------------------------------------------------------------ orders */

static uint64_t blocked_until_us(struct group *g, uint32_t who, uint32_t cell, bool to_client)
{
    (void)cell;
    return to_client ? g->movers->all[who].stopped_until_us : 0;
}

static void on_connected(struct group *g, uint32_t who, uint64_t what)
{
    (void)g;
    (void)who;
    (void)what;
}

static void hang_up(struct group *g, struct mover_process *p)
{
    if (p->connection != 0) {
        tcp_close(g, p->connection);
    }
    p->connection = 0;
    p->step++;
}

/* Event: a mover's wait has ended, or its order got no answer.  `a` is the process, and `b` its
 * step. */
static void on_timer(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    struct mover_process *p = &g->movers->all[event->a];
    if (p->step != event->b) {
        return;
    }
    if (p->stopped_until_us > w->now_us) {
        world_at(w, p->stopped_until_us, *event);
        return;
    }
    if (p->connection != 0) {
        mover_receive(p->mover, w->now_us / WORLD_MS, /* report= */ NULL);
    }
    proceed(g, (uint32_t)event->a);
}

static void on_lost(struct group *g, uint32_t who, uint64_t what, const char *why)
{
    (void)why;
    group_after(g, RETRY_US, (struct event){.run = on_timer, .a = who, .b = what});
}

static void on_received(struct group *g, uint32_t who, uint64_t what, struct bytes data)
{
    struct movers *m = g->movers;
    struct mover_process *p = &m->all[who];
    struct wire_reply reply;
    struct group_report report;
    char detail[WIRE_DETAIL_MAX];
    data.size--;
    if (!wire_parse_reply(&m->memory, p->method, data, &reply, detail)) {
        world_fail(&g->world, "codec", "the reply to an order is refused: %s", detail);
    }
    if (reply.error != WIRE_OK) {
        on_lost(g, who, what, "");
        return;
    }
    if (!group_report_decode(reply.content, &report)) {
        world_fail(&g->world, "codec", "a report can't be decoded");
    }
    if (g->world.tracing) {
        world_trace(&g->world, WORLD_MOVER + who, "report",
                    "%s; standing %d, epoch %" PRIu64 ", seal %" PRIu64 " of epoch %" PRIu64
                    ", out %d, in %d",
                    group_verdict_text(report.verdict), (int)report.membership, report.epoch,
                    report.seal, report.sealed_epoch, (int)report.outgoing.phase,
                    (int)report.incoming.phase);
    }
    large_reported(g, &p->goal, &report);
    mover_receive(p->mover, g->world.now_us / WORLD_MS, &report);
    wire_memory_reset(&m->memory);
    proceed(g, who);
}

static const struct tcp_client client = {.blocked_until_us = blocked_until_us,
                                         .connected = on_connected,
                                         .received = on_received,
                                         .lost = on_lost,
                                         .principal = LEASE_ROOT,
                                         .actor = WORLD_MOVER};

/* Sends a request to the cell over a new connection, and returns that connection. */
static uint64_t send_request(struct group *g, uint32_t who, struct cell *c,
                             struct wire_request request, uint64_t late_us)
{
    struct movers *m = g->movers;
    const struct replica *master = replica_master(&c->world);
    const uint64_t connection = tcp_dial(
        g, &client, who, m->all[who].step, c,
        master != NULL ? master->index : (uint32_t)draw_below(g, c->world.plan.replicas));
    request.id = text_of_string("1");
    m->line.size = 0;
    wire_print_request(&m->line, &request);
    tcp_send(g, connection, (struct bytes){.chars = m->line.data, .size = m->line.size}, late_us);
    return connection;
}

void movers_send(struct group *g, struct cell *c, const struct wire_request *request)
{
    tcp_close(g, send_request(g, /* who= */ 0, c, *request, /* late_us= */ 0));
}

static bool is_faulty(struct group *g, uint32_t percent)
{
    return g->plan.mover_faults && !g->world.healed && draw_percent(g, percent);
}

static void trace_order(struct group *g, uint32_t who, const struct cell *c,
                        const struct group_order *order)
{
    const struct group_raw_order raw = group_order_to_raw(order), *o = &raw;
    world_trace(&g->world, WORLD_MOVER + who, "order",
                "%c  %s %.*s  number %" PRIu64 ", amount %" PRIu64 ", ticket %" PRIu64,
                c->world.letter, group_step_text(o->step), (int)o->name.size,
                o->name.size == 0 ? "" : (const char *)o->name.data, o->number, o->amount,
                o->ticket.number);
}

static void send_order(struct group *g, uint32_t who, const struct mover_action *action)
{
    struct movers *m = g->movers;
    struct mover_process *p = &m->all[who];
    struct cell *c = cell_at(g, action->endpoints, /* ret_replica= */ NULL);
    struct writer w = writer_over(m->order, sizeof m->order);
    group_order_encode(&action->order, &w);
    if (g->world.tracing) {
        trace_order(g, who, c, &action->order);
    }
    p->method = group_is_query(action->order.step) ? OP_GROUP_QUERY : OP_GROUP_ORDER;
    const struct wire_request request = {.method = p->method,
                                         .has_content = true,
                                         .content = bytes_of(m->order, w.size),
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY};
    const bool may_be_late = p->method == OP_GROUP_ORDER;
    const bool undoes = action->order.step == GROUP_THAW || action->order.step == GROUP_DROP;
    uint64_t late_us =
        may_be_late && is_faulty(g, LATE_PERCENT) ? draw_below(g, LATE_US_MAX / 2) : 0;
    if (undoes && g->plan.mover_faults && draw_percent(g, LATE_UNDO_PERCENT)) {
        late_us += draw_below(g, 15 * (uint64_t)g->plan.delay_us_max);
    }
    p->connection = send_request(g, who, c, request, late_us);
    while (may_be_late && is_faulty(g, REPEATED_PERCENT)) {
        tcp_close(g, send_request(g, who, c, request,
                                  draw_below(g, LATE_US_MAX >> draw_below(g, 8))));
    }
    group_after(g, ANSWER_US, (struct event){.run = on_timer, .a = who, .b = p->step});
}

/* --------------------------------------------------------------- processes */

static void end(struct group *g, struct mover_process *p)
{
    hang_up(g, p);
    mover_destroy(p->mover);
    p->mover = NULL;
    p->stopped_until_us = 0;
    p->fatal_count = 0;
}

static void finish(struct group *g, uint32_t who, const struct mover_action *action)
{
    struct mover_process *p = &g->movers->all[who];
    p->outcome = action->outcome;
    snprintf(p->text, sizeof p->text, "%s",
             action->outcome == MOVER_DONE ? "done" : action->text);
    world_trace(&g->world, WORLD_MOVER + who, "ends", "%s", p->text);
    if (p->goal.lost && p->outcome == MOVER_DONE && g->disasters == NULL) {
        sometimes(cell_given_up);
        cell_at(g, p->goal.endpoints, /* ret_replica= */ NULL)->fate = CELL_GIVEN_UP;
    }
    const bool refused = p->outcome == MOVER_REFUSED || p->outcome == MOVER_NOT_FOUND;
    if (g->settled && !group_works(g, WORK_ACLS) && p->outcome != MOVER_DONE && !refused) {
        world_fail(&g->world, "liveness", "without faults, a mover fails: %s", p->text);
    }
    end(g, p);
}

/* Event: performs the next step of copying the ACLs.  `a` is the process, and `b` its step. */
static void on_copy(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    struct mover_process *p = &g->movers->all[event->a];
    if (p->step == event->b) {
        copies_repair(p->copy_from, p->copy_to);
        group_after(g, 8 * (uint64_t)g->plan.delay_us_max + RETRY_US,
                    (struct event){.run = --p->copy_steps > 0 ? on_copy : on_timer,
                                   .a = event->a,
                                   .b = event->b});
    }
}

static void proceed(struct group *g, uint32_t who)
{
    struct mover_process *p = &g->movers->all[who];
    hang_up(g, p);
    for (uint32_t i = 0; i < ACTIONS_MAX; i++) {
        const struct mover_action *action =
            mover_next(p->mover, g->world.now_us / WORLD_MS, rng_next(&g->world.chance));
        switch (action->kind) {
        case MOVER_SEND:
            send_order(g, who, action);
            if (p->fatal_count > 0 && action->order.step == p->fatal_step &&
                --p->fatal_count == 0) {
                world_trace(&g->world, WORLD_MOVER + who, "down", "killed");
                end(g, p);
            }
            return;
        case MOVER_WAIT:
            world_at(&g->world, action->until_ms * WORLD_MS,
                     (struct event){.run = on_timer, .a = who, .b = p->step});
            return;
        case MOVER_NOTE:
            world_trace(&g->world, WORLD_MOVER + who, "note", "%s", action->text);
            if (g->disasters != NULL && strstr(action->text, "lock of the lost cell") != NULL) {
                disasters_wait_begun(g);
            }
            break;
        case MOVER_COPY_ACLS:
            p->copy_from = cell_at(g, action->source, /* ret_replica= */ NULL);
            p->copy_to = cell_at(g, action->endpoints, /* ret_replica= */ NULL);
            p->copy_steps = COPY_STEPS;
            on_copy(&g->world, &(struct event){.a = who, .b = p->step});
            return;
        case MOVER_END:
            finish(g, who, action);
            return;
        }
    }
    world_fail(&g->world, "bounded", "mover %u never waits", who);
}

static bool is_survivor(const struct cell *c)
{
    return c->fate == CELL_ALIVE && c->report.membership == GROUP_MEMBER &&
           !lease_group_is_leaving(c->state);
}

/* NULL: there is none. */
static const struct cell *first_survivor(const struct group *g)
{
    for (const struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        if (is_survivor(c)) {
            return c;
        }
    }
    return NULL;
}

/* Returns the name of the cell whose ACLs the operator keeps if the root cell is lost. */
static struct bytes source_of_acls(const struct group *g)
{
    const struct cell *c = first_survivor(g);
    return c != NULL ? bytes_of_string(c->name) : bytes_of(NULL, 0);
}

static void launch(struct group *g, uint32_t who, struct mover_goal goal)
{
    static const char *const kinds[] = {"show", "create", "add",  "remove",
                                        "pin",  "unpin",  "move", "rebalance"};
    struct mover_process *p = &g->movers->all[who];
    const struct bytes name = goal.kind == MOVER_CREATE ? goal.group_name : goal.name;
    world_trace(&g->world, WORLD_MOVER + who, "begins", "%s%s %.*s %.*s, weight %d",
                kinds[goal.kind], goal.lost ? " --lost" : "", (int)name.size,
                name.size == 0 ? "" : (const char *)name.data, (int)goal.cell.size,
                goal.cell.size == 0 ? "" : (const char *)goal.cell.data,
                goal.has_weight ? (int)goal.weight : -1);
    sometimes_if(movers_running(g) != NULL, movers_overlap);
    p->goal = goal;
    /* The operator passes --no-survivor only if it is true.  Giving a survivor's endpoints isn't
     * enough, because that cell may be lost and restored while the command runs. */
    p->goal.no_survivor = g->disasters != NULL ? goal.no_survivor : first_survivor(g) == NULL;
    p->outcome = MOVER_CONTENDED;
    snprintf(p->text, sizeof p->text, "killed");
    p->goal.discards_duplicates = true;
    p->goal.acls_from = g->disasters != NULL ? bytes_of(NULL, 0) : source_of_acls(g);
    p->goal.wall_ms = g->world.now_us / WORLD_MS;
    p->mover = mover_create(&p->goal);
    assert(p->mover != NULL);
    proceed(g, who);
}

static struct mover_goal goal_of(struct group *g, enum mover_goal_kind kind, const struct cell *c)
{
    struct mover_goal goal = {.kind = kind,
                              .entry = bytes_of_string(cells_any_member(g)->endpoints),
                              .timeout_ms = GOAL_TIMEOUT_MS,
                              .lost_ms = CLOSED_MS,
                              .bind_ms = BIND_MS};
    if (kind == MOVER_CREATE) {
        goal.group_name = bytes_of_string(GROUP_NAME);
    }
    if (c != NULL) {
        goal.cell = bytes_of_string(c->name);
        goal.id = c->id;
        goal.endpoints = bytes_of_string(c->endpoints);
    }
    if (kind == MOVER_REMOVE && c != NULL && c->fate != CELL_ALIVE) {
        goal.lost = true;
    }
    large_allow(g, &goal);
    return goal;
}

const char *movers_running(struct group *g)
{
    for (uint32_t i = 0; i < MOVERS_MAX; i++) {
        if (g->movers->all[i].mover != NULL) {
            return "a mover still runs";
        }
    }
    return NULL;
}

static void run_goal(struct group *g, struct mover_goal goal)
{
    const struct mover_process *p = &g->movers->all[0];
    launch(g, /* who= */ 0, goal);
    group_run_until(g, movers_running, GOAL_WITHIN_S);
    /* An operator who has named a leaving cell follows the advice to name a survivor. */
    if (strstr(p->text, "give a cell that has survived") != NULL && first_survivor(g) != NULL &&
        !is_survivor(cell_at(g, goal.entry, /* ret_replica= */ NULL))) {
        goal.entry = bytes_of_string(first_survivor(g)->endpoints);
        launch(g, /* who= */ 0, goal);
        group_run_until(g, movers_running, GOAL_WITHIN_S);
    }
    const bool was_removed = p->goal.lost && p->outcome == MOVER_NOT_FOUND;
    if (p->outcome != MOVER_DONE && !was_removed) {
        world_fail(&g->world, "liveness", "after the faults, a mover fails: %s", p->text);
    }
}

void movers_run_goal(struct group *g, enum mover_goal_kind kind, const struct cell *cell)
{
    run_goal(g, goal_of(g, kind, cell));
}

void movers_launch(struct group *g, const struct mover_goal *goal, enum group_step fatal_step,
                   uint32_t fatal_count)
{
    struct mover_process *p = &g->movers->all[0];
    p->fatal_step = fatal_step;
    p->fatal_count = fatal_count;
    launch(g, /* who= */ 0, *goal);
}

const char *movers_failure(const struct group *g)
{
    const struct mover_process *p = &g->movers->all[0];
    return p->outcome == MOVER_DONE ? NULL : p->text;
}

void movers_move(struct group *g, const char *top, const struct cell *to)
{
    struct mover_goal goal = goal_of(g, MOVER_MOVE, to);
    goal.name = bytes_of_string(top);
    run_goal(g, goal);
}

/* --------------------------------------------------------------- operators */

/* Finds the command that creates the group, readmits a restored cell or removes a lost one.
 * Returns false if nothing needs repair, or a restore is still to come. */
static bool find_repair(struct group *g, enum mover_goal_kind *ret_kind, struct cell **ret_cell)
{
    *ret_kind = MOVER_CREATE;
    *ret_cell = &g->cells[0];
    if (cells_map(g) == NULL) {
        return true;
    }
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        struct cell *c = &g->cells[i];
        if (c->fate == CELL_ALIVE ? c->report.membership == GROUP_RESTORED
                                  : c->fate == CELL_LOST && c->backup.applied_slot == 0) {
            *ret_kind = c->fate == CELL_ALIVE ? MOVER_ADD : MOVER_REMOVE;
            *ret_cell = c;
            return true;
        }
    }
    return false;
}

void movers_repair(struct group *g)
{
    enum mover_goal_kind kind;
    struct cell *c;
    if (find_repair(g, &kind, &c)) {
        movers_run_goal(g, kind, c);
    }
}

static struct mover_goal any_goal(struct group *g)
{
    static const enum mover_goal_kind kinds[] = {
        MOVER_MOVE,      MOVER_MOVE, MOVER_MOVE,  MOVER_MOVE, MOVER_MOVE,
        MOVER_MOVE,      MOVER_MOVE, MOVER_PIN,   MOVER_PIN,  MOVER_UNPIN,
        MOVER_REBALANCE, MOVER_ADD,  MOVER_REMOVE};
    struct cell *c = &g->cells[draw_below(g, g->plan.cells)];
    enum mover_goal_kind kind = kinds[draw_below(g, sizeof kinds / sizeof *kinds)];
    if (c->fate != CELL_ALIVE || c->id == 0) {
        kind = MOVER_REBALANCE;
    } else if (group_cell_by_id(cells_map(g), c->id) == NULL) {
        kind = MOVER_ADD;
    }
    struct mover_goal goal =
        goal_of(g, kind, kind == MOVER_REBALANCE || kind == MOVER_UNPIN ? NULL : c);
    if (kind == MOVER_MOVE || kind == MOVER_PIN || kind == MOVER_UNPIN) {
        const struct top **top = &g->movers->last_top;
        *top = *top != NULL && draw_percent(g, AGAIN_PERCENT) ? *top : ledger_any_top(g);
        goal.name = bytes_of_string((*top)->name);
    }
    goal.has_weight = kind == MOVER_ADD && draw_percent(g, 50);
    goal.weight = goal.has_weight ? (uint32_t)draw_between(g, 1, 3) : 0;
    large_vary(g, &goal);
    return goal;
}

/* Event: operator `a` starts a command.  `b` is 1 for an extra command outside the operator's
 * schedule. */
static void on_operate(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    enum mover_goal_kind kind;
    struct cell *c;
    if (w->healed) {
        return;
    }
    if (g->movers->all[event->a].mover == NULL && g->cells[0].id != 0) {
        launch(g, (uint32_t)event->a,
               find_repair(g, &kind, &c) ? goal_of(g, kind, c) : any_goal(g));
    }
    /* Each further operator runs commands less often; otherwise no change would ever finish. */
    if (event->b == 0) {
        group_after(g, draw_below(g, g->plan.operate_us_max * (1 + 4 * event->a)), *event);
    }
}

void movers_abandon(struct group *g)
{
    static const enum group_step steps[] = {GROUP_SEAL, GROUP_OPEN, GROUP_OPEN, GROUP_FULL,
                                            GROUP_GIVE, GROUP_TAKE};
    struct mover_process *p = &g->movers->all[0];
    p->fatal_step = steps[draw_below(g, sizeof steps / sizeof *steps)];
    const bool changes_map = p->fatal_step <= GROUP_OPEN;
    p->fatal_count = changes_map ? (uint32_t)draw_between(g, 1, 2 * g->plan.cells - 1) : 1;
    launch(g, /* who= */ 0,
           changes_map ? goal_of(g, MOVER_REMOVE, cells_any_member(g)) : any_goal(g));
    group_run_until(g, movers_running, GOAL_WITHIN_S);
}

void movers_start_rival(struct group *g)
{
    if (g->plan.operators > 1) {
        group_after(g, 0,
                    (struct event){.run = on_operate, .a = g->plan.operators - 1, .b = 1});
    }
}

void movers_operate(struct group *g)
{
    for (uint32_t i = 0; i < g->plan.operators; i++) {
        group_after(g, draw_between(g, WORLD_SECOND, 4 * WORLD_SECOND),
                    (struct event){.run = on_operate, .a = i});
    }
}

/* Returns a random mover process that is running and not stopped, or NULL. */
static struct mover_process *any_running(struct group *g)
{
    const uint64_t first = draw_below(g, MOVERS_MAX);
    for (uint32_t i = 0; i < MOVERS_MAX; i++) {
        struct mover_process *p = &g->movers->all[(first + i) % MOVERS_MAX];
        if (p->mover != NULL && p->stopped_until_us <= g->world.now_us) {
            return p;
        }
    }
    return NULL;
}

void movers_kill_one(struct group *g)
{
    struct mover_process *p = any_running(g);
    if (p != NULL) {
        world_trace(&g->world, WORLD_MOVER + (unsigned)(p - g->movers->all), "down", "killed");
        end(g, p);
    }
}

void movers_stop_one(struct group *g, uint64_t for_us)
{
    struct mover_process *p = any_running(g);
    if (p != NULL) {
        world_trace(&g->world, WORLD_MOVER + (unsigned)(p - g->movers->all), "stop",
                    "for %" PRIu64 " ms", for_us / WORLD_MS);
        sometimes_if(for_us > 2 * WORLD_SECOND, mover_resumes);
        p->stopped_until_us = g->world.now_us + for_us;
    }
}

void movers_start(struct group *g)
{
    g->movers = sim_allocate(sizeof *g->movers);
    memset(g->movers, 0, sizeof *g->movers);
}

void movers_stop(struct group *g)
{
    assert(movers_running(g) == NULL);
    wire_buffer_free(&g->movers->line);
    wire_memory_free(&g->movers->memory);
    free(g->movers);
}
