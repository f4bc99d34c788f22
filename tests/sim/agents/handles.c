/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>
#include <string.h>

#include "tests/sim/agents/agents_internal.h"

void seat_handle_drop(struct world *w, struct agent *a, struct seat_handle *seat_handle)
{
    if (seat_handle->handle != NULL) {
        engine_handle_free(seat_handle->handle, agent_now_ms(w, a));
    }
    *seat_handle = (struct seat_handle){.handle = NULL};
}

static void open_handle(struct world *w, uint32_t agent, uint32_t seat, uint32_t index)
{
    struct agent *a = &w->agents->all[agent];
    struct seat_handle *seat_handle = &a->seats[seat].handles[index];
    struct rng *rng = &w->agents->rng;
    uint32_t name = NAME_HANDLES + (uint32_t)rng_below(rng, NAME_HANDLES_END - NAME_HANDLES);
    const bool creates = chance_percent(rng, 80);
    struct lockd_open_options options = {
        .size = sizeof options,
        .create = !creates                 ? 0
                  : name == NAME_DIRECTORY ? LOCKD_DIRECTORY
                                           : LOCKD_FILE,
        .ephemeral = creates && name < NAME_EPHEMERALS_END,
        .exclusive = creates && chance_percent(rng, 10),
    };
    char text[AGENT_NAME_MAX];
    name = orders_vary_open(w, name, &options);
    *seat_handle = (struct seat_handle){.name = name, .opening = true};
    void *context = agent_call_begin(w, agent, seat, index, CALL_OPEN_HANDLE);
    agent_call_newest(w)->name = name;
    const int timeout_ms = (int)rng_between(rng, 200, 6000);
    agent_call_within(w, timeout_ms);
    const enum lockd_rc rc = engine_open(
        a->seats[seat].session, agent_now_ms(w, a), agent_name(agent_names[name], text),
        &options, timeout_ms, agent_call_done, context, &seat_handle->handle);
    agent_call_begun(w, rc);
    if (rc != LOCKD_OK) {
        *seat_handle = (struct seat_handle){.handle = NULL};
    }
}

static void close_handle(struct world *w, uint32_t agent, uint32_t seat, uint32_t index)
{
    struct agent *a = &w->agents->all[agent];
    struct seat_handle *seat_handle = &a->seats[seat].handles[index];
    seat_handle->closing = true;
    void *context = agent_call_begin(w, agent, seat, index, CALL_CLOSE_HANDLE);
    const enum lockd_rc rc = engine_close_handle(seat_handle->handle, agent_now_ms(w, a), 4000,
                                                 agent_call_done, context);
    agent_call_begun(w, rc);
    if (rc != LOCKD_OK) {
        seat_handle_drop(w, a, seat_handle);
    }
}

static void call_handle(struct world *w, uint32_t agent, uint32_t seat, uint32_t index)
{
    static const struct {
        enum operation method;
        enum call_kind kind;
    } calls[] = {{OP_NODE_GET, CALL_HANDLE_READ},
                 {OP_NODE_STAT, CALL_HANDLE_READ},
                 {OP_NODE_PUT, CALL_HANDLE_PUT},
                 {OP_NODE_PUT, CALL_HANDLE_PUT},
                 {OP_NODE_DELETE, CALL_HANDLE_DELETE}};
    struct agent *a = &w->agents->all[agent];
    const struct seat_handle *seat_handle = &a->seats[seat].handles[index];
    struct rng *rng = &w->agents->rng;
    const uint64_t which = rng_below(rng, sizeof calls / sizeof *calls);
    const bool writes = calls[which].kind == CALL_HANDLE_PUT;
    char content[16];
    void *context = agent_call_begin(w, agent, seat, index, calls[which].kind);
    agent_call_newest(w)->instance = engine_handle_instance(seat_handle->handle);
    agent_call_newest(w)->is_get = calls[which].method == OP_NODE_GET;
    const bool may_cache = calls[which].kind == CALL_HANDLE_READ && a->seats[seat].caches;
    const int size = snprintf(content, sizeof content, "s%u", w->agents->calls_count);
    const struct wire_request request = {
        .method = calls[which].method,
        .cache = may_cache && chance_percent(rng, 60),
        .has_content = writes,
        .content = {.chars = content, .size = writes ? (size_t)size : 0},
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
    agent_call_begun(w, engine_handle_call(seat_handle->handle, agent_now_ms(w, a), &request,
                                           (int)rng_between(rng, 200, 6000), agent_call_done,
                                           context));
}

void seat_handle_use(struct world *w, uint32_t agent, uint32_t seat, uint32_t index)
{
    struct agent *a = &w->agents->all[agent];
    struct seat_handle *seat_handle = &a->seats[seat].handles[index];
    struct rng *rng = &w->agents->rng;
    if (seat_handle->handle == NULL) {
        open_handle(w, agent, seat, index);
    } else if (seat_handle->opening || seat_handle->closing) {
        if (agent_abandons(w)) {
            seat_handle_drop(w, a, seat_handle);
        }
    } else if (engine_handle_instance(seat_handle->handle) == 0 || chance_percent(rng, 5)) {
        seat_handle_drop(w, a, seat_handle); /* Closed in the background. */
    } else if (chance_percent(rng, 20)) {
        close_handle(w, agent, seat, index);
    } else {
        call_handle(w, agent, seat, index);
    }
}
