/* SPDX-License-Identifier: Apache-2.0
 *
 * Agents' requests that need no session: who leads an election, and whether the cell is healthy.
 */
#include <inttypes.h>
#include <string.h>

#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/world/sometimes.h"

void inquiry_use(struct world *w, uint32_t agent)
{
    struct agent *a = &w->agents->all[agent];
    struct rng *rng = &w->agents->rng;
    const int timeout_ms = (int)rng_between(rng, 200, 4000);
    char name[AGENT_NAME_MAX];
    struct wire_request request = {
        .method = OP_CELL_STATUS, .if_generation = LEASE_ANY, .if_instance = LEASE_ANY};
    if (chance_percent(rng, 75)) {
        agent_name(agent_names[rng_between(rng, NAME_ELECTIONS, NAME_HANDLES - 1)], name);
        request.method = OP_NODE_GET;
        request.name = (struct bytes){.chars = name, .size = strlen(name)};
        request.leader = true;
    }
    void *context = agent_call_begin(w, agent, 0, 0, CALL_INQUIRY);
    agent_call_within(w, timeout_ms);
    agent_call_begun(w, engine_call(a->engine, agent_now_ms(w, a), /* session= */ NULL, &request,
                                    timeout_ms, agent_call_done, context));
}

void inquiry_check_leader(struct world *w, struct bytes path, const struct service_reply *reply)
{
    const uint64_t token = leader_token_at(w, path, reply->revision, reply->slot);
    if (reply->token != token) {
        world_fail(w, "leader",
                   "a get of %.*s reports the leader's token %" PRIu64 " at revision %" PRIu64
                   "; it is %" PRIu64,
                   (int)path.size, (const char *)path.data, reply->token, reply->revision, token);
    }
    sometimes_if(token != 0, leader_read);
}

void inquiry_answered(struct world *w, uint32_t number, const struct lockd_answer *answer)
{
    const struct lockd_health *health = answer->health;
    if (health == NULL) {
        return;
    }
    if (health->verdict == LOCKD_WEAK && health->problems_count == 0) {
        world_fail(w, "calls", "call %u finds the cell weak, but names no problem", number);
    }
    sometimes_if(health->verdict == LOCKD_WEAK, health_weak);
}
