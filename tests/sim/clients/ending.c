/* SPDX-License-Identifier: Apache-2.0
 *
 * An operator who ends sessions, in a cell or in the cells of a group.  It has a generator of
 * its own, so seeds without it run as if it didn't exist.
 */
#include "tests/sim/clients/operator.h"

#include <inttypes.h>
#include <string.h>

enum { SEEDS_PERCENT = 15, PAUSE_US_MIN = 1000000, PAUSE_US_MAX = 10000000, IDLE_PERCENT = 15 };

static void ask(struct world *w, struct replica *master, enum operation op, uint64_t session)
{
    const struct bytes root = bytes_of(LEASE_ROOT, strlen(LEASE_ROOT));
    replica_request(w, master,
                    &(struct wire_request){.caller.client = OPERATOR_CLIENT,
                                           .method = op,
                                           .caller.principal = root,
                                           .target_session = session,
                                           .if_generation = LEASE_ANY,
                                           .if_instance = LEASE_ANY});
}

/* Returns the id of a random session, preferably one that holds or awaits a lock; 0 if there is
 * none. */
static uint64_t any_session(const struct lease_state *l, struct rng *rng)
{
    const bool may_be_idle = chance_percent(rng, IDLE_PERCENT);
    uint64_t chosen = 0, count = 0;
    struct lease_session session;
    for (uint64_t id = 0; (id = lease_session_next(l, id)) != 0;) {
        if (lease_session_get(l, id, &session) &&
            (may_be_idle || session.held + session.waiting > 0) &&
            rng_below(rng, ++count) == 0) {
            chosen = id;
        }
    }
    return chosen;
}

/* Event: the operator ends a session.  `a` is the state of the random generator.  The event
 * repeats only if `b` is 0. */
static void on_end(struct world *w, const struct event *event)
{
    struct rng rng = {.state = event->a};
    struct replica *master = replica_master(w);
    if (w->healed) {
        return;
    }
    const uint64_t session = master != NULL && master->state == REPLICA_UP
                                 ? any_session(service_state(master->service), &rng)
                                 : 0;
    if (session != 0) {
        world_trace(w, WORLD_ITSELF, "operator", "ends session %016" PRIx64, session);
        ask(w, master, OP_SESSION_END, session);
    }
    if (session != 0 && master->state == REPLICA_UP) { /* The master may die in any turn. */
        ask(w, master, OP_SESSION_LIST, /* session= */ 0);
    }
    if (event->b == 0) {
        const uint64_t pause_us = rng_between(&rng, PAUSE_US_MIN, PAUSE_US_MAX);
        world_at(w, w->now_us + pause_us, (struct event){.run = on_end, .a = rng_next(&rng)});
    }
}

bool ending_is_drawn(uint64_t seed)
{
    struct rng rng = {.state = seed ^ UINT64_C(0x656e64696e67)};
    return chance_percent(&rng, SEEDS_PERCENT);
}

void ending_start(struct world *w)
{
    world_at(w, w->now_us + PAUSE_US_MAX / 2, (struct event){.run = on_end, .a = w->seed});
}

void ending_strike(struct world *w)
{
    world_at(w, w->now_us, (struct event){.run = on_end, .a = w->seed ^ w->now_us, .b = 1});
}
