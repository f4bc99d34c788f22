/* SPDX-License-Identifier: Apache-2.0
 *
 * An operator's tool, such as lockctl, on a raw engine (see `enum engine_use`).  Each run of it
 * has different endpoints, and makes a few calls, one at a time.
 *
 * The cell can't recognise a repeated raw request.  So each request about one session names a
 * different one, which doesn't exist, and the replicas' replies show how often it was executed.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/world/sometimes.h"

enum { THINK_US_MAX = 600000, TIMEOUT_MS_MAX = 4000, EXIT_PERCENT = 25, LATE_MS = 2 };

/* The endpoints that a run of the tool may get; a repeated value is more likely. */
static const enum { LOCAL_SOCKET, ONE_PORT, ALL_PORTS } reaches[] = {LOCAL_SOCKET, ONE_PORT,
                                                                     ALL_PORTS, ALL_PORTS};
static const enum { STATUS, END, LIST_ONE, LIST_LOCK, LIST_PRINCIPAL, LIST_PAGE, LIST_ALL }
actions[] = {STATUS, END, END, LIST_ONE, LIST_LOCK, LIST_PRINCIPAL, LIST_PAGE, LIST_ALL};

static struct bytes text_of(const char *text)
{
    return (struct bytes){.chars = text, .size = strlen(text)};
}

/* ------------------------------------------------------------------ the client */

static void start(struct world *w)
{
    struct tool *t = &w->agents->tool;
    struct agent *a = &w->agents->all[AGENT_TOOL];
    const unsigned reach = reaches[rng_below(&t->rng, sizeof reaches / sizeof *reaches)];
    const uint32_t one = (uint32_t)rng_between(&t->rng, 1, w->plan.replicas);
    char endpoints[PLAN_REPLICAS_MAX * 8];
    int size =
        snprintf(endpoints, sizeof endpoints, reach == LOCAL_SOCKET ? "unix:/r%u" : "r%u:1", one);
    for (uint32_t i = 1; reach == ALL_PORTS && i <= w->plan.replicas; i++) {
        if (i != one) {
            size += snprintf(endpoints + size, sizeof endpoints - (size_t)size, ",r%u:1", i);
        }
    }
    const bool stays = reach != ALL_PORTS && chance_percent(&t->rng, 50);
    const struct engine_config config = {.endpoints = endpoints,
                                         .label = "tool",
                                         .connect_ms = 1000,
                                         .tls = w->plan.tls,
                                         .seed = rng_next(&t->rng),
                                         .use = stays ? ENGINE_RAW_REPLICA : ENGINE_RAW_MASTER};
    const enum lockd_rc rc = engine_new(&config, &a->engine);
    assert(rc == LOCKD_OK);
    (void)rc;
    a->timer_us = WORLD_NEVER;
    t->identified = chance_percent(&t->rng, 70);
}

static void check_executions(struct world *w, uint64_t number)
{
    const struct tool_call *call = &w->agents->tool.calls[number];
    if (call->executions > (call->not_executed ? 0 : 1)) {
        world_fail(w, "raw", "request %" PRIu64 " of the tool was executed %s", number,
                   call->not_executed ? "although it was reported as unavailable" : "twice");
    }
}

static void on_done(void *context, const struct lockd_answer *answer)
{
    struct world *w = context;
    struct tool *t = &w->agents->tool;
    t->deadline_ms = 0;
    t->calls[t->calls_count].not_executed = answer->rc == LOCKD_E_UNAVAILABLE;
    check_executions(w, t->calls_count);
    sometimes_if(answer->rc != LOCKD_OK && t->calls[t->calls_count].executions > 0,
                 tool_reply_lost);
}

static void send_request(struct world *w)
{
    struct tool *t = &w->agents->tool;
    struct agent *a = &w->agents->all[AGENT_TOOL];
    const uint64_t number = ++t->calls_count;
    const unsigned action = actions[rng_below(&t->rng, sizeof actions / sizeof *actions)];
    struct wire_request request = {.method = action == STATUS ? OP_CELL_STATUS
                                             : action == END  ? OP_SESSION_END
                                                              : OP_SESSION_LIST,
                                   .if_generation = LEASE_ANY,
                                   .if_instance = LEASE_ANY};
    if (action == END || action == LIST_ONE) {
        request.target_session = number;
    } else if (action == LIST_LOCK) {
        request.name = text_of(agent_name("l1", t->name));
    } else if (action == LIST_PRINCIPAL) {
        request.owner = text_of(agent_principal(w, 1));
    } else if (action == LIST_PAGE) {
        request.limit = 1;
    }
    const uint64_t timeout_ms = rng_between(&t->rng, 1, TIMEOUT_MS_MAX);
    t->deadline_ms = agent_now_ms(w, a) + timeout_ms;
    const enum lockd_rc rc =
        engine_send(a->engine, agent_now_ms(w, a), &request, (int)timeout_ms, on_done, w);
    assert(rc == LOCKD_OK);
    (void)rc;
    agent_settle(w, AGENT_TOOL);
}

static void on_think(struct world *w, const struct event *event)
{
    struct tool *t = &w->agents->tool;
    struct agent *a = &w->agents->all[AGENT_TOOL];
    const bool is_over = w->agents->quiesced || t->calls_count + 1 == TOOL_CALLS_MAX;
    if (t->deadline_ms != 0 && agent_now_ms(w, a) > t->deadline_ms + LATE_MS) {
        world_fail(w, "raw", "request %u of the tool outlasts its timeout", t->calls_count);
    }
    if (a->engine != NULL &&
        (is_over || (t->deadline_ms == 0 && chance_percent(&t->rng, EXIT_PERCENT)))) {
        agent_kill(w, AGENT_TOOL);
    }
    if (is_over) {
        return;
    }
    if (a->engine == NULL) {
        start(w);
    }
    if (t->deadline_ms == 0) {
        send_request(w);
    }
    world_at(w, w->now_us + rng_between(&t->rng, THINK_US_MAX / 10, THINK_US_MAX), *event);
}

void tool_start(struct world *w)
{
    w->agents->tool.rng.state = w->seed ^ UINT64_C(0x746f6f6c);
    world_at(w, w->now_us, (struct event){.run = on_think});
}

/* ------------------------------------------------------------ at the replicas */

struct tool_request tool_arrived(struct world *w, const struct replica *r,
                                 struct wire_request *request)
{
    const struct lease_state *l = service_state(r->service);
    const struct bytes list = bytes_of(w->plan.operators, strlen(w->plan.operators));
    request->caller.identified = w->agents->tool.identified;
    return (struct tool_request){
        .number = request->target_session,
        .may_operate = lease_has_no_acls(l) ||
                       (request->caller.identified &&
                        lease_acl_lists(l, list, request->caller.principal))};
}

static void check_own(struct world *w, const struct replica *r,
                      const struct wire_session *listed)
{
    const char *name = agent_principal(w, AGENT_TOOL);
    const struct bytes principal = bytes_of(name, strlen(name));
    if (!bytes_equal(listed->principal, principal)) {
        world_fail(w, "rights", "replica %u lists another principal's session", r->index + 1);
    }
}

void tool_answered(struct world *w, const struct replica *r, struct tool_request request,
                   const struct service_reply *reply)
{
    if (reply->outcome != SERVICE_DONE && reply->outcome != SERVICE_REFUSED) {
        return;
    }
    if (request.number != 0) {
        w->agents->tool.calls[request.number].executions++;
        check_executions(w, request.number);
    }
    if (reply->op == OP_SESSION_END && reply->rc != LEASE_DENIED) {
        sometimes_if(!lease_has_no_acls(service_state(r->service)), operator_admitted);
        if (!request.may_operate) {
            world_fail(w, "rights", "replica %u takes a client for an operator", r->index + 1);
        }
    }
    for (uint32_t i = 0;
         !request.may_operate && reply->sessions != NULL && i < reply->sessions->sessions_count;
         i++) {
        check_own(w, r, &reply->sessions->sessions[i]);
    }
}
