/* SPDX-License-Identifier: Apache-2.0
 *
 * Drives an agent's engine, as liblockd's driver does: gives it connections and timers, and runs
 * its callbacks.
 */
#include <assert.h>

#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/agents/callbacks.h"
#include "tests/sim/faults/fail_alloc.h"
#include "tests/sim/world/sometimes.h"

enum { SETTLE_MAX = 100000 }; /* Requests and events of an engine without time passing. */

static uint32_t engines_count(const struct agent *a)
{
    assert(engine_subengines_count(a->engine) < CONNECTIONS);
    return 1 + engine_subengines_count(a->engine);
}

static struct engine *engine_of(const struct agent *a, uint32_t connection)
{
    return connection == CONNECTION_MAIN ? a->engine : engine_subengine(a->engine, 0);
}

static void hang_up(struct world *w, struct agent_connection *c)
{
    if (c->link != 0) {
        link_close(w, c->link);
    }
    c->link = 0;
    c->connected = false;
}

void agent_hang_up(struct world *w, struct agent *a)
{
    for (uint32_t i = 0; i < CONNECTIONS; i++) {
        hang_up(w, &a->connections[i]);
        a->connections[i].engine_link = 0;
    }
}

void agent_logged(void *context, enum lockd_severity severity, const char *text)
{
    struct world *w = world_current;
    const uint32_t agent = (uint32_t)(uintptr_t)context;
    for (const unsigned char *at = (const unsigned char *)text; *at != 0; at++) {
        if (*at < ' ') {
            world_fail(w, "calls", "agent %u logs a control character: %s", agent, text);
        }
    }
    if (w->tracing) {
        world_trace(w, WORLD_AGENT + agent, "logs", "severity %d  %s", (int)severity, text);
    }
}

/* -------------------------------------------------------- the engine's requests */

/* Does the next thing that a connection's engine requests.  Returns false if nothing was left. */
static bool carry_out_request(struct world *w, uint32_t agent, uint32_t connection)
{
    struct agent *a = &w->agents->all[agent];
    struct agent_connection *c = &a->connections[connection];
    struct engine *e = engine_of(a, connection);
    const struct engine_request *request = engine_request(e);
    if (request->link != c->engine_link) {
        hang_up(w, c);
        c->engine_link = request->link;
        if (request->link != 0) {
            c->link = link_dial(w, agent, request->address);
        }
        return true;
    }
    if (c->connected && request->output.size > 0) {
        const size_t size = link_room(w, c->link, request->output.size);
        link_send(w, c->link, request->output.chars, size);
        engine_sent(e, agent_now_ms(w, a), c->engine_link, size);
        return true;
    }
    return false;
}

static bool do_next(struct world *w, uint32_t agent)
{
    const struct agent *a = &w->agents->all[agent];
    for (uint32_t i = 0; i < engines_count(a); i++) {
        if (carry_out_request(w, agent, i)) {
            return true;
        }
    }
    return callbacks_run_next(a->engine);
}

void agent_settle(struct world *w, uint32_t agent)
{
    const struct agent *a = &w->agents->all[agent];
    for (uint32_t i = 0; do_next(w, agent); i++) {
        if (i == SETTLE_MAX) {
            world_fail(w, "bounded", "the engine of agent %u never runs out of work", agent);
        }
    }
    engine_check(a->engine);
    agent_watches_check(w, agent);
    for (uint32_t i = 0; i < engines_count(a); i++) {
        const uint64_t wake_at_ms = engine_request(engine_of(a, i))->wake_at_ms;
        const uint64_t at_us = wake_at_ms == ENGINE_NEVER
                                   ? WORLD_NEVER
                                   : clock_when_us(&a->clock, w->now_us, wake_at_ms);
        if (at_us < a->timer_us) {
            agent_tick_at(w, agent, at_us);
        }
    }
}

/* ----------------------------------------------------------------------- timers */

static void on_tick(struct world *w, const struct event *event)
{
    const uint32_t agent = (uint32_t)event->a;
    struct agent *a = &w->agents->all[agent];
    if (a->engine == NULL || event->b != a->run_id || a->timer_us > w->now_us) {
        return;
    }
    if (agent_stopped_until_us(w, agent) != 0) {
        agent_tick_at(w, agent, a->stopped_until_us);
        return;
    }
    a->timer_us = WORLD_NEVER;
    for (uint32_t i = 0; i < engines_count(a); i++) {
        engine_tick(engine_of(a, i), agent_now_ms(w, a));
    }
    agent_settle(w, agent);
    calls_check_late(w, agent);
}

void agent_tick_at(struct world *w, uint32_t agent, uint64_t at_us)
{
    struct agent *a = &w->agents->all[agent];
    a->timer_us = at_us;
    world_at(w, at_us, (struct event){.run = on_tick, .a = agent, .b = a->run_id});
}

/* ----------------------------------------------------------- called by the links */

static uint32_t connection_of(const struct agent *a, uint64_t link)
{
    const uint32_t i = a->connections[CONNECTION_MAIN].link == link ? CONNECTION_MAIN
                                                                    : CONNECTION_NEARBY;
    assert(a->connections[i].link == link);
    return i;
}

void agent_accepted(struct world *w, uint32_t agent, uint64_t link)
{
    const struct agent *a = &w->agents->all[agent];
    const uint32_t i = connection_of(a, link);
    engine_accepted(engine_of(a, i), agent_now_ms(w, a), a->connections[i].engine_link);
    agent_settle(w, agent);
}

void agent_connected(struct world *w, uint32_t agent, uint64_t link)
{
    struct agent *a = &w->agents->all[agent];
    const uint32_t i = connection_of(a, link);
    a->connections[i].connected = true;
    engine_connected(engine_of(a, i), agent_now_ms(w, a), a->connections[i].engine_link);
    agent_settle(w, agent);
}

void agent_lost(struct world *w, uint32_t agent, uint64_t link, const char *why)
{
    struct agent *a = &w->agents->all[agent];
    const uint32_t i = connection_of(a, link);
    sometimes_if(i == CONNECTION_NEARBY && a->connections[i].connected, nearby_lost);
    hang_up(w, &a->connections[i]);
    engine_lost(engine_of(a, i), agent_now_ms(w, a), a->connections[i].engine_link, why);
    agent_settle(w, agent);
}

void agent_refused(struct world *w, uint32_t agent, uint64_t link, const char *why)
{
    struct agent *a = &w->agents->all[agent];
    const uint32_t i = connection_of(a, link);
    hang_up(w, &a->connections[i]);
    engine_refused(engine_of(a, i), agent_now_ms(w, a), a->connections[i].engine_link, why);
    agent_settle(w, agent);
}

void agent_received(struct world *w, uint32_t agent, uint64_t link, const void *data, size_t size)
{
    const struct agent *a = &w->agents->all[agent];
    const uint32_t i = connection_of(a, link);
    sometimes_if(i == CONNECTION_NEARBY, nearby_answers);
    agents_starve(w);
    engine_received(engine_of(a, i), agent_now_ms(w, a), a->connections[i].engine_link, data, size);
    (void)starve_end();
    agent_settle(w, agent);
}
