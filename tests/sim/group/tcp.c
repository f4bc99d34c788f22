/* SPDX-License-Identifier: Apache-2.0
 *
 * Connections between clients or movers and the replicas of any cell.  Bytes arrive in order,
 * and pass through the daemon's wire code and gateway.
 */
#include "lockd/gateway/gateway.h"
#include "tests/sim/cell/forwarding.h"
#include "tests/sim/cell/front.h"
#include "tests/sim/clients/operator.h"
#include "tests/sim/group/group.h"

enum { STALL_US_MAX = 3000000, TRACED_MAX = 900 };

/* One direction of a connection.  Each delivery event has the offset up to which the bytes have
 * arrived. */
struct stream {
    struct wire_buffer bytes;
    size_t taken, arrived;
    uint64_t last_at_us;
};

/* The JSON-RPC id of a request that hasn't been answered yet. */
struct unanswered {
    uint64_t tag;
    size_t size;
    char id[WIRE_ID_MAX];
};

struct connection {
    const struct tcp_client *client;
    uint32_t who;
    uint64_t what;
    uint64_t number;
    struct cell *cell;
    struct replica *replica;
    uint64_t run_id; /* Identifies the replica's process; 0 until connected. */
    bool client_closed, replica_closed;
    bool broken; /* Nothing more reaches the client. */
    bool is_link; /* A follower has the client's part. */
    struct forwarding *forwarding;
    struct stream up, down;
    struct unanswered *unanswered;
    uint32_t unanswered_count;
};

struct tcp {
    struct connection **all; /* All connections, indexed by number - 1. */
    uint64_t count;
    uint64_t last_tag;
    struct gateway *gateways[CELLS_MAX][CELL_REPLICAS_MAX];
    uint64_t busy_until_us[CELLS_MAX][CELL_REPLICAS_MAX];
    uint32_t front_turns[CELLS_MAX];
    struct wire_memory memory;
};

static const struct forwarding_transport transport;

static struct connection *connection_at(struct group *g, uint64_t number)
{
    assert(number >= 1 && number <= g->tcp->count);
    return g->tcp->all[number - 1];
}

static uint64_t arrival_us(struct group *g, struct stream *s, uint64_t late_us)
{
    const uint64_t at_us =
        g->world.now_us + late_us + draw_between(g, g->plan.delay_us_min, g->plan.delay_us_max);
    s->last_at_us = at_us > s->last_at_us ? at_us : s->last_at_us;
    return s->last_at_us;
}

/* Returns whether the connection is blocked in this direction.  If so, reschedules the event
 * for the end of the block. */
static bool is_blocked(struct world *w, const struct connection *c, const struct event *event,
                       bool to_client)
{
    const uint64_t until_us =
        c->is_link ? forwarding_link_blocked_until_us(c->forwarding)
                   : c->client->blocked_until_us(group_of(w), c->who, c->cell->index, to_client);
    if (until_us > w->now_us) {
        world_at(w, until_us, *event);
    }
    return until_us > w->now_us;
}

static void trace_line(struct group *g, const struct connection *c, const char *what,
                       struct bytes line)
{
    static const char version[] = "{\"jsonrpc\":\"2.0\",";
    const size_t size = line.size - (sizeof version - 1);
    world_trace(&g->world, c->client->actor + c->who, what, "%c%u  %.*s", c->cell->world.letter,
                c->replica->index + 1, (int)(size < TRACED_MAX ? size : TRACED_MAX),
                line.chars + sizeof version - 1);
}

/* ----------------------------------------------------------- to the client */

static void on_reset(struct world *w, const struct event *event)
{
    struct connection *c = connection_at(group_of(w), event->a);
    if (c->client_closed || is_blocked(w, c, event, /* to_client= */ true)) {
        return;
    }
    if (c->is_link) {
        forwarding_link_lost(c->forwarding);
    } else {
        c->client->lost(group_of(w), c->who, c->what,
                        c->run_id == 0 ? "Connection refused" : "Connection reset by peer");
    }
}

static void reset(struct group *g, struct connection *c)
{
    world_at(&g->world, arrival_us(g, &c->down, 0),
             (struct event){.run = on_reset, .a = c->number});
    c->broken = true;
}

static void on_down(struct world *w, const struct event *event)
{
    struct connection *c = connection_at(group_of(w), event->a);
    const size_t from = c->down.taken;
    if (!c->client_closed && event->b > from &&
        !is_blocked(w, c, event, /* to_client= */ true)) {
        c->down.taken = event->b;
        const struct bytes data = {.chars = c->down.bytes.data + from, .size = event->b - from};
        if (c->is_link) {
            forwarding_link_received(c->forwarding, data);
        } else {
            c->client->received(group_of(w), c->who, c->what, data);
        }
    }
}

/* Sends the line that starts at offset `from` of the connection's output to the client, or
 * loses it. */
static void send_down(struct group *g, struct connection *c, size_t from)
{
    struct wire_buffer *b = &c->down.bytes;
    const bool faulty = !g->world.healed && chance_ppm(&g->world.chance, g->plan.break_ppm);
    if (faulty && !c->broken && draw_percent(g, 70)) {
        reset(g, c);
    }
    if (g->world.tracing) {
        trace_line(g, c, c->broken ? "loses" : "gets",
                   (struct bytes){.chars = b->data + from, .size = b->size - from - 1});
    }
    if (!c->broken) {
        const uint64_t late_us =
            large_stall_left_us(c->cell, c->replica) + (faulty ? draw_below(g, STALL_US_MAX) : 0);
        world_at(&g->world, arrival_us(g, &c->down, late_us),
                 (struct event){.run = on_down, .a = c->number, .b = b->size});
    }
}

static struct connection *connection_of(struct world *w, const struct replica *r,
                                        uint64_t client)
{
    struct connection *c = connection_at(group_of(w), client);
    if (c->replica != r || c->replica_closed) {
        world_fail(w, "reply", "replica %u of %s sends on a closed connection", r->index + 1,
                   c->cell->name);
    }
    return c;
}

static struct gateway *gateway_of(const struct connection *c)
{
    return c->cell->group->tcp->gateways[c->cell->index][c->replica->index];
}

void tcp_reply(struct world *w, struct replica *r, const struct service_reply *reply)
{
    if (reply->client == OPERATOR_CLIENT) {
        return;
    }
    struct connection *c = connection_of(w, r, reply->client);
    uint32_t at = 0;
    while (at < c->unanswered_count && c->unanswered[at].tag != reply->tag) {
        at++;
    }
    if (at == c->unanswered_count) {
        world_fail(w, "reply", "replica %u of %s answers a request twice", r->index + 1,
                   c->cell->name);
    }
    const size_t from = c->down.bytes.size;
    struct wire_reply wire;
    gateway_reply(gateway_of(c), reply, c->client->principal, &wire);
    wire.id = (struct bytes){.chars = c->unanswered[at].id, .size = c->unanswered[at].size};
    forwarding_adapt_reply(c->forwarding, &wire);
    wire_print_reply(&c->down.bytes, &wire);
    c->unanswered[at] = c->unanswered[--c->unanswered_count];
    send_down(group_of(w), c, from);
}

void tcp_event(struct world *w, struct replica *r, const struct service_event *event)
{
    struct connection *c = connection_of(w, r, event->client);
    const size_t from = c->down.bytes.size;
    struct wire_notification wire;
    gateway_event(gateway_of(c), event, c->client->principal, &wire);
    forwarding_adapt_event(c->forwarding, &wire);
    wire_print_notification(&c->down.bytes, &wire);
    send_down(group_of(w), c, from);
}

/* ---------------------------------------------------------- to the replica */

static void pass_line(struct group *g, struct connection *c, struct bytes line)
{
    struct tcp *t = g->tcp;
    struct wire_request wire;
    struct wire_refusal refusal;
    if (g->world.tracing) {
        trace_line(g, c, "asks", line);
    }
    if (!wire_parse_request(&t->memory, line, &wire, &refusal)) {
        world_fail(&g->world, "codec", "a client's line is refused: %s", refusal.detail);
    }
    c->unanswered =
        sim_resize(c->unanswered, (c->unanswered_count + 1) * sizeof *c->unanswered);
    struct unanswered *u = &c->unanswered[c->unanswered_count++];
    u->tag = ++t->last_tag;
    u->size = wire.id.size;
    memcpy(u->id, wire.id.chars, wire.id.size);
    struct wire_request request;
    gateway_request(gateway_of(c), &wire, wire_caller_of(c->number, u->tag, c->client->principal),
                    &request);
    replica_request(&c->cell->world, c->replica, &request);
    wire_memory_reset(&t->memory);
}

static void on_up(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    struct connection *c = connection_at(g, event->a);
    const struct replica *r = c->replica;
    if (c->replica_closed || is_blocked(w, c, event, /* to_client= */ false)) {
        return;
    }
    if (c->run_id == 0 && replica_is_up(r)) {
        c->run_id = r->run_id; /* The client sent without waiting for the connection. */
    }
    if (r->run_id != c->run_id || !replica_is_up(r)) {
        if (replica_is_up(r) || !r->dark) {
            reset(g, c);
        }
    } else if (!replica_postpone(w, c->replica, event)) {
        c->up.arrived = event->b > c->up.arrived ? event->b : c->up.arrived;
        while (c->up.taken < event->b && r->run_id == c->run_id) {
            const char *from = c->up.bytes.data + c->up.taken;
            const char *end = memchr(from, '\n', event->b - c->up.taken);
            const size_t size = (size_t)(end - from);
            const enum forwarding_verdict verdict =
                forwarding_take(c->forwarding, (struct bytes){.chars = from, .size = size + 1});
            if (verdict == FORWARDING_NOT_YET) {
                return;
            }
            c->up.taken += size + 1;
            if (verdict == FORWARDING_FOR_SERVICE) {
                pass_line(g, c, (struct bytes){.chars = from, .size = size});
            }
        }
    }
}

/* Returns when the replica finishes a request that arrives at `at_us`.  A replica processes one
 * request at a time, each for `request_us`. */
static uint64_t after_work_us(struct group *g, const struct connection *c, uint64_t at_us)
{
    uint64_t *busy_until_us = &g->tcp->busy_until_us[c->cell->index][c->replica->index];
    *busy_until_us = (at_us > *busy_until_us ? at_us : *busy_until_us) + g->plan.request_us;
    return *busy_until_us;
}

void tcp_send(struct group *g, uint64_t connection, struct bytes data, uint64_t late_us)
{
    struct connection *c = connection_at(g, connection);
    const size_t from = c->up.bytes.size;
    wire_append(&c->up.bytes, data.chars, data.size);
    for (const char *end = data.chars;
         (end = memchr(end, '\n', data.size - (size_t)(end - data.chars))) != NULL;) {
        end++;
        const uint64_t at_us = arrival_us(g, &c->up, late_us);
        world_at(&c->cell->world, g->plan.request_us == 0 ? at_us : after_work_us(g, c, at_us),
                 (struct event){
                     .run = on_up, .a = connection, .b = from + (size_t)(end - data.chars)});
    }
}

/* -------------------------------------------- opening and closing connections */

static void on_dialled(struct world *w, const struct event *event)
{
    struct connection *c = connection_at(group_of(w), event->a);
    if (c->client_closed || is_blocked(w, c, event, /* to_client= */ true)) {
        return;
    }
    if (replica_is_up(c->replica)) {
        c->run_id = c->run_id == 0 ? c->replica->run_id : c->run_id;
        if (c->is_link) {
            forwarding_link_connected(c->forwarding);
        } else {
            c->client->connected(group_of(w), c->who, c->what);
        }
    } else if (!c->replica->dark) {
        on_reset(w, event);
    }
}

/* `forwarded` is the connection whose link this is, or NULL. */
static uint64_t open_connection(struct group *g, struct connection c, bool is_bound,
                                struct forwarding *forwarded)
{
    struct tcp *t = g->tcp;
    struct connection *made = sim_allocate(sizeof *made);
    *made = c;
    made->number = ++t->count;
    made->is_link = forwarded != NULL;
    made->forwarding =
        forwarding_new(&c.cell->world, c.replica, &transport, made->number, is_bound, forwarded);
    t->all = sim_resize(t->all, t->count * sizeof(struct connection *));
    t->all[t->count - 1] = made;
    group_after(g, 2 * draw_between(g, g->plan.delay_us_min, g->plan.delay_us_max),
                (struct event){.run = on_dialled, .a = made->number});
    return made->number;
}

uint64_t tcp_dial(struct group *g, const struct tcp_client *client, uint32_t who, uint64_t what,
                  const struct cell *c, uint32_t replica)
{
    const bool is_behind = client->uses_front && plan_is_behind(&g->plan.front, who);
    if (is_behind) {
        replica = front_choose(&g->cells[c->index].world, &g->plan.front,
                               &g->tcp->front_turns[c->index]);
    }
    return open_connection(g,
                           (struct connection){.client = client,
                                               .who = who,
                                               .what = what,
                                               .cell = &g->cells[c->index],
                                               .replica = c->world.replicas[replica]},
                           /* is_bound= */ is_behind && g->plan.front.forwards,
                           /* forwarded= */ NULL);
}

static void free_buffers(struct connection *c)
{
    wire_buffer_free(&c->up.bytes);
    wire_buffer_free(&c->down.bytes);
    free(c->unanswered);
    c->unanswered = NULL;
}

static void close_at_replica(struct world *w, struct connection *c)
{
    struct replica *r = c->replica;
    const bool was_open = !c->replica_closed;
    c->replica_closed = true;
    forwarding_closed(c->forwarding);
    if (was_open && replica_is_up(r) && r->run_id == c->run_id) {
        replica_forget(w, r, c->number);
    }
}

static void on_closed(struct world *w, const struct event *event)
{
    struct connection *c = connection_at(group_of(w), event->a);
    struct replica *r = c->replica;
    if (is_blocked(w, c, event, /* to_client= */ false) || replica_postpone(w, r, event)) {
        return;
    }
    free_buffers(c);
    close_at_replica(w, c);
}

void tcp_close(struct group *g, uint64_t connection)
{
    struct connection *c = connection_at(g, connection);
    assert(!c->client_closed);
    c->client_closed = true;
    world_at(&c->cell->world, arrival_us(g, &c->up, 0),
             (struct event){.run = on_closed, .a = connection});
}

/* --------------------------------------------------------------- forwarding */

static uint64_t dial_link(struct world *w, uint64_t client, uint32_t master)
{
    const struct connection *c = connection_at(group_of(w), client);
    return open_connection(
        group_of(w),
        (struct connection){
            .client = c->client, .who = c->who, .cell = c->cell, .replica = w->replicas[master]},
        /* is_bound= */ false, c->forwarding);
}

static void relay_up(struct world *w, uint64_t link, struct bytes line)
{
    tcp_send(group_of(w), link, line, /* late_us= */ 0);
}

static void hang_up(struct world *w, uint64_t link)
{
    tcp_close(group_of(w), link);
}

static void relay_down(struct world *w, uint64_t connection, struct bytes line)
{
    struct connection *c = connection_at(group_of(w), connection);
    const size_t from = c->down.bytes.size;
    wire_append(&c->down.bytes, line.chars, line.size);
    send_down(group_of(w), c, from);
}

static void resume(struct world *w, uint64_t connection)
{
    const size_t arrived = connection_at(group_of(w), connection)->up.arrived;
    world_at(w, w->now_us, (struct event){.run = on_up, .a = connection, .b = arrived});
}

static void end_connection(struct world *w, uint64_t connection)
{
    struct connection *c = connection_at(group_of(w), connection);
    reset(group_of(w), c);
    close_at_replica(w, c);
}

static const struct forwarding_transport transport = {.dial = dial_link,
                                                      .send_up = relay_up,
                                                      .hang_up = hang_up,
                                                      .send_down = relay_down,
                                                      .resume = resume,
                                                      .close = end_connection};

/* --------------------------------------------------------------------- life */

static const char *client_address(void *context, paxos_id replica, const char *principal)
{
    const struct cell *c = context;
    (void)principal;
    return c->addresses[replica - 1];
}

void tcp_start(struct group *g)
{
    g->tcp = sim_allocate(sizeof *g->tcp);
    *g->tcp = (struct tcp){.count = 0};
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        for (uint32_t j = 0; j < CELL_REPLICAS_MAX; j++) {
            const struct gateway_config config = {.cell = g->cells[i].name,
                                                  .self = (paxos_id)(j + 1),
                                                  .client_address = client_address,
                                                  .context = &g->cells[i]};
            g->tcp->gateways[i][j] = gateway_new(&config);
            assert(g->tcp->gateways[i][j] != NULL);
        }
    }
}

void tcp_stop(struct group *g)
{
    struct tcp *t = g->tcp;
    for (uint64_t i = 0; i < t->count; i++) {
        free_buffers(t->all[i]);
        forwarding_free(t->all[i]->forwarding);
        free(t->all[i]);
    }
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        for (uint32_t j = 0; j < CELL_REPLICAS_MAX; j++) {
            gateway_free(t->gateways[i][j]);
        }
    }
    wire_memory_free(&t->memory);
    free(t->all);
    free(t);
}
