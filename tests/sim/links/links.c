/* SPDX-License-Identifier: Apache-2.0 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "tests/sim/checks/audit.h"
#include "tests/sim/links/links_internal.h"
#include "tests/sim/world/sometimes.h"

enum {
    STALL_US_MAX = 4000000,
    DEADLINE_SPREAD_US =
        1500, /* The KeepAlive arrives within this range around its deadline. */
    DEADLINE_LEASE_MS_MAX = 5000, /* Longer leases would delay the agent too much. */
};

/* Replaces the system call, from which the gateway draws keys and session ids, so that these
 * depend only on the seed. */
ssize_t getrandom(void *buffer, size_t size, unsigned flags)
{
    (void)flags;
    struct world *w = world_current;
    assert(w != NULL);
    struct rng *rng = w->links != NULL ? &w->links->rng : &w->chance;
    uint8_t *at = buffer;
    for (size_t i = 0; i < size; i++) {
        at[i] = (uint8_t)(rng_next(rng) >> 32);
    }
    return (ssize_t)size;
}

/* ----------------------------------------------------------------------- up */

/* Returns "path" of "/ls/CELL/path", and "" for the root. */
static struct bytes path_of(struct world *w, struct bytes name)
{
    const char *slash = name.size > 4 ? memchr(name.chars + 4, '/', name.size - 4) : NULL;
    const size_t skipped = slash == NULL ? name.size : (size_t)(slash - name.chars) + 1;
    return audit_keep(w, bytes_of(name.chars + skipped, name.size - skipped));
}

static void add_watches(struct world *w, struct agent_link *c, struct pending_request *q,
                        const struct wire_request *wire)
{
    q->watches = sim_allocate((wire->watches_count + 1) * sizeof *q->watches);
    q->watches_count = wire->watches_count;
    for (uint32_t i = 0; i < wire->watches_count; i++) {
        const struct wire_watch *watch = &wire->watches[i];
        q->watches[i] = watch->watch;
        if (w->tracing) {
            world_trace(w, c->replica + 1U, "watch",
                        "<- agent %u  %" PRIu64 " %.*s  scope %d, kinds %x, from %" PRIu64
                        ", instance %" PRIu64,
                        c->agent, watch->watch, (int)watch->name.size, watch->name.chars,
                        (int)watch->scope, (unsigned)watch->watched, watch->from,
                        watch->if_instance);
        }
        link_watches_add(w, &c->watches, watch, path_of(w, watch->name),
                         agent_principal(w, c->agent));
    }
}

static void note_request(struct world *w, struct agent_link *c, struct pending_request *q,
                         const struct wire_request *wire)
{
    q->names_node = wire->name.size > 0;
    q->asks_leader = wire->leader;
    if (q->names_node && (c->watches.count > 0 || q->asks_leader)) {
        q->path = path_of(w, wire->name);
    }
    if (wire->method == OP_WATCH_ADD) {
        add_watches(w, c, q, wire);
    }
    q->removes_watches = wire->method == OP_WATCH_REMOVE;
    for (uint32_t i = 0; i < wire->unwatch_count; i++) {
        link_watches_remove(&c->watches, wire->removed_watches[i]);
    }
    if (wire->method == OP_SESSION_KEEPALIVE) {
        audit_kept_alive(w, wire->session);
    }
}

static void step_request(struct world *w, struct replica *r, uint64_t link,
                         const struct wire_request *wire)
{
    struct links *l = w->links;
    struct agent_link *c = link_at(w, link);
    if (c->pending_count == c->pending_capacity) {
        c->pending_capacity = c->pending_capacity == 0 ? 16 : c->pending_capacity * 2;
        c->pending = sim_resize(c->pending, c->pending_capacity * sizeof *c->pending);
    }
    struct pending_request *q = &c->pending[c->pending_count++];
    *q =
        (struct pending_request){.tag = ++l->last_tag,
                                 .session = wire->has_session ? wire->session : 0,
                                 .request = wire->request,
                                 .arrived_while_paused = wire->method == OP_SESSION_KEEPALIVE &&
                                                         r->resumed_us == w->now_us,
                                 .id_size = wire->id.size};
    memcpy(q->id, wire->id.chars, wire->id.size);
    note_request(w, c, q, wire);
    if (w->tracing) {
        world_trace(w, r->index + 1U, "asked",
                    "<- agent %u  %s %.*s  session %016" PRIx64 " request %" PRIu64, c->agent,
                    operation_name(wire->method), (int)wire->name.size,
                    wire->name.size == 0 ? "" : wire->name.chars, q->session, q->request);
    }
    struct wire_request request;
    gateway_request(l->gateways[c->replica], wire,
                    wire_caller_of(link, q->tag, agent_principal(w, c->agent)), &request);
    q->min_revision = request.min_revision;
    if (c->agent == AGENT_TOOL) {
        q->tool = tool_arrived(w, r, &request);
    }
    replica_request(w, r, &request);
}

/* Applies the rate limit, as the daemon's loop does. */
static bool is_admitted(struct world *w, struct replica *r, uint64_t link,
                        const struct wire_request *wire, size_t size)
{
    const char *principal = agent_principal(w, link_at(w, link)->agent);
    const struct limits_request request = {.principal = bytes_of(principal, strlen(principal)),
                                           .client = link,
                                           .op = wire->method,
                                           .bytes = size};
    struct limits_refusal refusal;
    if (r->limits == NULL || w->healed ||
        limits_admit(r->limits, replica_now_ms(w, r), &request, &refusal)) {
        return true;
    }
    sometimes(rate_limited);
    w->links->buffer.size = 0;
    wire_print_reply(&w->links->buffer, &(struct wire_reply){.id = wire->id,
                                                             .method = wire->method,
                                                             .error = WIRE_OVERLOADED,
                                                             .retry_ms = refusal.retry_ms});
    link_send_down(w, link);
    return false;
}

static void step_lines(struct world *w, struct replica *r, uint64_t link, size_t end)
{
    const uint64_t run_id = r->run_id;
    for (;;) {
        struct agent_link *c = link_at(w, link);
        const char *from = c->up.data + c->up.taken;
        const char *newline = end > c->up.taken ? memchr(from, '\n', end - c->up.taken) : NULL;
        if (newline == NULL || r->run_id != run_id || c->replica_closed) {
            return;
        }
        const struct bytes line = {.chars = from, .size = (size_t)(newline - from)};
        const enum forwarding_verdict verdict =
            forwarding_take(c->forwarding, (struct bytes){.chars = from, .size = line.size + 1});
        if (verdict == FORWARDING_NOT_YET) {
            return;
        }
        c->up.taken += line.size + 1;
        if (verdict == FORWARDING_HANDLED) {
            continue;
        }
        struct wire_request request;
        struct wire_refusal refusal;
        if (!wire_parse_request(&w->links->memory, line, &request, &refusal)) {
            world_fail(w, "codec", "a client's line is refused: %s (%.*s)", refusal.detail,
                       (int)(line.size > 200 ? 200 : line.size), line.chars);
        }
        if (!odd_answer(w, link, &request) && is_admitted(w, r, link, &request, line.size)) {
            step_request(w, r, link, &request);
        }
        wire_memory_reset(&w->links->memory);
    }
}

void links_on_up(struct world *w, const struct event *event)
{
    struct agent_link *c = link_at(w, event->a);
    struct replica *r = w->replicas[c->replica];
    const uint64_t cut_us = link_cut_until_us(w, c);
    if (c->replica_closed || c->silent) {
        return;
    }
    if (cut_us > w->now_us) {
        world_at(w, cut_us, *event);
    } else if (!replica_is_up(r) || r->run_id != c->run_id) {
        if (replica_is_up(r) || !r->dark) {
            link_reset(w, event->a);
        }
    } else if (!replica_postpone(w, r, event)) {
        c->up.arrived = event->b > c->up.arrived ? event->b : c->up.arrived;
        step_lines(w, r, event->a, event->b);
    }
}

/* ---------------------------------------------------------------------- down */

static void take_pending(struct world *w, struct agent_link *c,
                         const struct service_reply *reply, struct pending_request *ret_pending)
{
    for (uint32_t i = 0; i < c->pending_count; i++) {
        if (c->pending[i].tag == reply->tag) {
            *ret_pending = c->pending[i];
            c->pending[i] = c->pending[--c->pending_count];
            return;
        }
    }
    world_fail(w, "reply", "replica %u answers a request twice, or one that was never sent",
               c->replica + 1);
}

/* True: the reply is lost. */
static bool lose_reply(struct world *w, uint64_t link, bool of_session)
{
    struct links *l = w->links;
    struct agent_link *c = link_at(w, link);
    if (c->silent || c->torn) {
        return true;
    }
    const bool chosen = of_session && ++l->session_replies == w->plan.lose_answer;
    if (chosen || (!w->healed && chance_ppm(&l->rng, l->reset_ppm))) {
        link_break(w, link);
        return true;
    }
    if (!w->healed && chance_ppm(&l->rng, l->stall_ppm)) {
        c->down.stalled_until_us = w->now_us + rng_below(&l->rng, STALL_US_MAX);
    }
    return false;
}

/* May delay the agent's next KeepAlive until the lease of its session is about to end. */
static void delay_to_deadline(struct world *w, const struct replica *r, uint32_t agent,
                              uint32_t lease_ms)
{
    struct links *l = w->links;
    if (!w->healed && lease_ms <= DEADLINE_LEASE_MS_MAX &&
        chance_ppm(&l->rng, l->deadline_ppm)) {
        const uint64_t deadline_us =
            clock_when_us(&r->clock, w->now_us, replica_now_ms(w, r) + lease_ms);
        l->requests_held_until_us[agent] =
            deadline_us - DEADLINE_SPREAD_US / 2 + rng_below(&l->rng, DEADLINE_SPREAD_US);
    }
}

static void check_reply(struct world *w, struct replica *r, struct agent_link *c,
                        const struct pending_request *q, const struct service_reply *reply)
{
    const bool done = reply->outcome == SERVICE_DONE;
    audit_answered(w, r, q->session, q->request, reply);
    audit_read(w, r, agent_principal(w, c->agent), q->min_revision, reply);
    if (c->agent == AGENT_TOOL) {
        tool_answered(w, r, q->tool, reply);
    }
    if (q->asks_leader && done) {
        inquiry_check_leader(w, q->path, reply);
    }
    for (uint32_t i = 0; i < q->watches_count; i++) {
        link_watch_answered(w, &c->watches, q->watches[i], done, reply->revision);
    }
    if (q->names_node && q->path.data != NULL && (done || reply->outcome == SERVICE_REFUSED)) {
        link_watches_check_order(w, &c->watches, reply->revision, &q->path, "a reply");
    }
}

void links_reply(struct world *w, struct replica *r, const struct service_reply *reply)
{
    struct links *l = w->links;
    struct agent_link *c = link_at(w, reply->client);
    struct pending_request q;
    if (c->replica_closed || c->replica != r->index) {
        world_fail(w, "reply", "replica %u answers on a closed connection", r->index + 1);
    }
    take_pending(w, c, reply, &q);
    check_reply(w, r, c, &q, reply);
    free(q.watches);
    if (w->tracing) {
        world_trace(w, r->index + 1U, "reply",
                    "agent %u  session %016" PRIx64 " request %" PRIu64
                    "  %s, rc %d, at [%" PRIu64 ",%u] revision %" PRIu64 " token %" PRIu64,
                    c->agent, q.session, q.request, service_outcome_text(reply->outcome),
                    (int)reply->rc, reply->slot, reply->position, reply->revision,
                    reply->token);
    }
    world_mix(w, reply->slot << 16 | reply->position);
    if (lose_reply(w, reply->client, q.session != 0)) {
        return;
    }
    if (reply->op == OP_SESSION_KEEPALIVE && reply->outcome == SERVICE_DONE) {
        delay_to_deadline(w, r, c->agent, reply->lease_ms);
    }
    if (reply->op == OP_CACHE_BEGIN) {
        /* The master has forgotten which names it granted before.  A client that received such
         * a grant later would keep it. */
        link_release_reply(w, reply->client);
    }
    l->buffer.size = 0;
    struct wire_reply wire;
    gateway_reply(l->gateways[r->index], reply, agent_principal(w, c->agent), &wire);
    wire.id = (struct bytes){.chars = q.id, .size = q.id_size};
    forwarding_adapt_reply(c->forwarding, &wire);
    wire_print_reply(&l->buffer, &wire);
    if (!link_hold_reply(w, reply->client, reply->cached)) {
        link_send_down(w, reply->client);
    }
}

static bool removing_watches(const struct agent_link *c)
{
    for (uint32_t i = 0; i < c->pending_count; i++) {
        if (c->pending[i].removes_watches) {
            return true;
        }
    }
    return false;
}

void links_event(struct world *w, struct replica *r, const struct service_event *event)
{
    struct links *l = w->links;
    struct agent_link *c = event->client < LINKS_FIRST ? NULL : link_at(w, event->client);
    if (c == NULL || c->replica_closed || c->replica != r->index) {
        world_fail(w, "event", "replica %u sends an event to a closed connection",
                   r->index + 1);
    }
    if (w->tracing) {
        world_trace(w, r->index + 1U, "event",
                    "agent %u  kind %d, watch %" PRIu64 ", change %d of revision %" PRIu64
                    " (from %" PRIu64 ", %u)",
                    c->agent, (int)event->kind, event->watch,
                    event->change == NULL ? 0 : (int)event->change->change, event->revision,
                    event->first_revision, event->count);
    }
    world_mix(w, event->watch << 32 | event->revision);
    l->gap_agents[c->agent] |= event->kind == SERVICE_EVENT_GAP;
    if (event->kind == SERVICE_EVENT_INVALIDATE) {
        sometimes(cache_invalidated);
    } else {
        audit_told(w, r, agent_principal(w, c->agent), event);
        link_watches_event(
            w, r, &c->watches, event,
            (struct link_state){.was_slow = c->was_slow, .removing = removing_watches(c)});
    }
    if (c->silent) {
        return;
    }
    l->buffer.size = 0;
    struct wire_notification wire;
    gateway_event(l->gateways[r->index], event, agent_principal(w, c->agent), &wire);
    forwarding_adapt_event(c->forwarding, &wire);
    wire_print_notification(&l->buffer, &wire);
    link_send_down(w, event->client);
    sometimes_if(c->held_reply.size > 0 && event->kind == SERVICE_EVENT_INVALIDATE,
                 cache_overtaken);
    link_release_reply(w, event->client);
}

bool links_told_gap(const struct world *w, uint32_t agent)
{
    return w->links->gap_agents[agent];
}

/* Does what conn.c does when a client reads too slowly. */
void links_on_unread_changed(struct world *w, const struct event *event)
{
    struct agent_link *c = link_at(w, event->a);
    struct replica *r = w->replicas[c->replica];
    if (c->replica_closed || !replica_is_up(r) || r->run_id != c->run_id ||
        replica_postpone(w, r, event)) {
        return;
    }
    const size_t unread = c->down.size - c->down.taken;
    const bool slow =
        unread > (c->slow ? w->links->unread_bytes_max / 2 : w->links->unread_bytes_max);
    if (slow != c->slow) {
        c->slow = slow;
        c->was_slow |= slow;
        replica_slow(w, r, event->a, slow);
    }
}

/* ---------------------------------------------------------------------- expiry */

/* Before a replica ends a session, it must process all KeepAlives that arrived in time. */
void links_expiry_proposed(struct world *w, const struct replica *r, uint64_t session)
{
    const struct links *l = w->links;
    for (uint64_t i = 0; i < l->count; i++) {
        const struct agent_link *c = &l->all[i];
        for (uint32_t j = 0;
             c->replica == r->index && c->run_id == r->run_id && j < c->pending_count; j++) {
            if (c->pending[j].arrived_while_paused && c->pending[j].session == session) {
                world_fail(w, "judged",
                           "replica %u ends session %016" PRIx64
                           ", whose KeepAlive arrived while the replica was stopped",
                           r->index + 1, session);
            }
        }
    }
}

/* ------------------------------------------------------------------------ life */

static const char *client_address(void *context, paxos_id replica, const char *principal)
{
    static const char *const addresses[PLAN_REPLICAS_MAX] = {"r1:1", "r2:1", "r3:1", "r4:1",
                                                             "r5:1", "r6:1", "r7:1", "r8:1"};
    (void)context;
    (void)principal; /* The address doesn't depend on it. */
    return addresses[replica - 1];
}

void links_start(struct world *w)
{
    struct links *l = sim_allocate(sizeof *l);
    *l = (struct links){.rng = {.state = w->seed * UINT64_C(0x9e3779b97f4a7c15) ^ 0x6c696e6b}};
    w->links = l;
    links_draw(w, w->plan.faults == 0);
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        const struct gateway_config config = {
            .cell = "sim", .self = (paxos_id)(i + 1), .client_address = client_address};
        l->gateways[i] = gateway_new(&config);
        assert(l->gateways[i] != NULL);
    }
}

void links_stop(struct world *w)
{
    struct links *l = w->links;
    for (uint64_t i = 0; i < l->count; i++) {
        forwarding_free(l->all[i].forwarding);
        free(l->all[i].up.data);
        free(l->all[i].down.data);
        wire_buffer_free(&l->all[i].held_reply);
        while (l->all[i].pending_count > 0) {
            free(l->all[i].pending[--l->all[i].pending_count].watches);
        }
        free(l->all[i].pending);
        link_watches_end(&l->all[i].watches);
    }
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        gateway_free(l->gateways[i]);
    }
    wire_memory_free(&l->memory);
    wire_buffer_free(&l->buffer);
    free(l->all);
    free(l);
    w->links = NULL;
}
