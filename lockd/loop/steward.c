/* SPDX-License-Identifier: Apache-2.0
 *
 * steward.c -- hosts the steward (lockd/steward/steward.h): carries its calls to the other cells of
 * the group, and logs its notes.
 *
 * The steward has connections of its own, because a cell that denies it closes them, and must still
 * answer the reads of its map.
 */
#include "lockd/loop/internal.h"

#include "lockd/os/clock.h"
#include "lockd/os/trace.h"

#include <sys/random.h>

static void on_answered(void *context, uint64_t cell, uint32_t tag, struct bytes content)
{
    (void)cell;
    const struct loop *l = context;
    steward_answer(l->steward, clock_boottime_ms(), tag, content);
}

static void send_call(void *context, const struct steward_call *call)
{
    struct loop *l = context;
    const struct routes_handler handler = {.access = loop_route_access,
                                           .answered = on_answered,
                                           .failed_event = "steward.link_failed",
                                           .works_event = "steward.link_works",
                                           .context = l};
    const struct route_question question = {
        .tag = call->number, .method = call->method, .order = call->order};
    l->steward_routes = l->steward_routes != NULL ? l->steward_routes : routes_new(l->ev, &handler);
    if (l->steward_routes != NULL) {
        routes_ask(l->steward_routes, &call->to, &question);
        routes_flush(l->steward_routes);
    }
}

static const char *address_of(void *context, paxos_id replica)
{
    const struct loop *l = context;
    return peers_client_address(l->peers, replica, &l->addresses[loop_port_in_map(l)]);
}

static void note(void *context, bool failed, const char *text)
{
    (void)context;
    if (failed) {
        trace_event(TRACE_WARN, "steward.stopped", trace_text("reason", text));
    } else {
        trace_event(TRACE_INFO, "steward.worked", trace_text("result", text));
    }
}

void loop_run_steward(struct loop *l, uint64_t now_ms, uint64_t wall_ms)
{
    if (l->steward == NULL && lease_in_group(service_state(l->service))) {
        const struct steward_host host = {
            .send = send_call, .address = address_of, .note = note, .context = l};
        uint64_t seed;
        if (getrandom(&seed, sizeof seed, /* flags= */ 0) == (ssize_t)sizeof seed) {
            l->steward = steward_create(l->service, &host, seed);
        }
    }
    if (l->steward == NULL) {
        return;
    }
    steward_run(l->steward, now_ms, wall_ms);
    if (l->steward_routes != NULL && !steward_is_active(l->steward)) {
        routes_free(l->steward_routes);
        l->steward_routes = NULL;
    }
}

/* Routes to cells outside the map stay open for a while, but don't count. */
bool loop_group_link(const struct loop *l, uint32_t at, struct route_link *ret_link)
{
    const struct group_map *map = lease_group_map(service_state(l->service));
    for (uint32_t i = 0; map != NULL && routes_link(l->steward_routes, i, ret_link); i++) {
        if (group_cell_by_id(map, ret_link->id) != NULL && at-- == 0) {
            return true;
        }
    }
    return false;
}
