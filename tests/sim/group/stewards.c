/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the real steward in each replica.  Its calls to other cells share the faults of the links
 * between cells, and its orders may arrive late, after its process has died.
 */
#include "lockd/steward/steward.h"
#include "tests/sim/group/group.h"

enum { LATE_PERCENT = 3, LATE_US_MAX = 8000000 };

struct host {
    struct cell *cell;
    struct replica *replica;
    uint64_t run_id; /* The process that `steward` belongs to. */
    struct steward *steward;
    char principal[40];
    struct tcp_client client;
};

struct stewards {
    struct host hosts[CELLS_MAX * CELL_REPLICAS_MAX];
    struct rng chance; /* Its own, so that an idle steward changes no other random choice. */
    struct wire_buffer line;
    struct wire_memory memory;
};

/* A call that awaits its answer, and then the answer on its way to the steward. */
struct exchange {
    struct host *host;
    uint64_t run_id, connection;
    uint32_t number;
    enum operation method;
    size_t size;
    uint8_t content[];
};

static struct host *host_of(struct world *w, const struct replica *r)
{
    const struct cell *c = (struct cell *)w;
    return &c->group->stewards->hosts[c->index * CELL_REPLICAS_MAX + r->index];
}

/* ------------------------------------------------------------------- calls */

static void on_answer(struct world *w, const struct event *event)
{
    struct exchange *x = event->data;
    struct replica *r = x->host->replica;
    if (r->run_id == x->run_id && replica_postpone(w, r, event)) {
        return;
    }
    if (r->run_id == x->run_id) {
        steward_answer(x->host->steward, replica_now_ms(w, r), x->number,
                       bytes_of(x->content, x->size));
        replica_wake(w, r);
    }
    free(x);
}

static void on_received(struct group *g, uint32_t who, uint64_t what, struct bytes data)
{
    (void)who;
    struct stewards *all = g->stewards;
    const struct exchange *call = (const struct exchange *)(uintptr_t)what;
    struct wire_reply reply;
    char detail[WIRE_DETAIL_MAX];
    data.size--;
    if (!wire_parse_reply(&all->memory, call->method, data, &reply, detail)) {
        world_fail(&g->world, "codec", "the reply to a steward is refused: %s", detail);
    }
    if (reply.error == WIRE_OK || reply.error == WIRE_DENIED) {
        struct exchange *x = sim_allocate(sizeof *x + reply.content.size);
        *x = *call;
        x->size = reply.error == WIRE_OK ? reply.content.size : 0;
        if (x->size > 0) {
            memcpy(x->content, reply.content.chars, x->size);
        }
        world_at(&call->host->cell->world, g->world.now_us,
                 (struct event){.run = on_answer, .data = x});
    }
    wire_memory_reset(&all->memory);
}

static uint64_t never_blocked(struct group *g, uint32_t who, uint32_t cell, bool to_client)
{
    (void)g;
    (void)who;
    (void)cell;
    (void)to_client;
    return 0;
}

static void on_connected(struct group *g, uint32_t who, uint64_t what)
{
    (void)g;
    (void)who;
    (void)what;
}

static void on_lost(struct group *g, uint32_t who, uint64_t what, const char *why)
{
    (void)why;
    on_connected(g, who, what);
}

static void on_hang_up(struct world *w, const struct event *event)
{
    struct exchange *x = event->data;
    tcp_close(group_of(w), x->connection);
    free(x);
}

static void send_call(void *context, const struct steward_call *call)
{
    struct host *h = context;
    struct group *g = h->cell->group;
    struct stewards *all = g->stewards;
    struct cell *to = cell_at(g, call->to.endpoints, /* ret_replica= */ NULL);
    const struct replica *master = replica_master(&to->world);
    if (master == NULL || to->id != call->to.id || relays_lose(h->cell, to)) {
        return;
    }
    const struct wire_request request = {
        .method = call->method,
        .id = text_of_string("1"),
        .has_content = true,
        .content = call->order,
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY};
    struct exchange *x = sim_allocate(sizeof *x);
    *x = (struct exchange){
        .host = h, .run_id = h->run_id, .number = call->number, .method = call->method};
    x->connection = tcp_dial(g, &h->client, /* who= */ 0, (uintptr_t)x, to, master->index);
    all->line.size = 0;
    wire_print_request(&all->line, &request);
    const bool is_late =
        g->plan.link_faults && !g->world.healed && chance_percent(&all->chance, LATE_PERCENT);
    tcp_send(g, x->connection, (struct bytes){.chars = all->line.data, .size = all->line.size},
             is_late ? rng_below(&all->chance, LATE_US_MAX) : 0);
    group_after(g, relays_lose(to, h->cell) ? 0 : STEWARD_ANSWER_MS * WORLD_MS,
                (struct event){.run = on_hang_up, .data = x});
}

static const char *address_of(void *context, paxos_id replica)
{
    const struct host *h = context;
    return h->cell->addresses[replica - 1];
}

static void note(void *context, bool failed, const char *text)
{
    const struct host *h = context;
    world_trace(&h->cell->world, h->replica->index + 1U, "steward", "%s", text);
    sometimes_if(!failed && strstr(text, "in force") != NULL, steward_changes_map);
}

/* ------------------------------------------------------------------- hooks */

void stewards_run(struct world *w, struct replica *r)
{
    struct host *h = host_of(w, r);
    struct group *g = group_of(w);
    if (h->run_id != r->run_id) {
        steward_destroy(h->steward);
        h->steward = NULL;
    }
    if (h->steward == NULL && g->plan.stewards && lease_in_group(service_state(r->service))) {
        const struct steward_host host = {send_call, address_of, note, h};
        h->cell = (struct cell *)w;
        h->replica = r;
        h->run_id = r->run_id;
        snprintf(h->principal, sizeof h->principal, "lockd://%s/replica/%u", h->cell->name,
                 r->index + 1);
        h->client = (struct tcp_client){.blocked_until_us = never_blocked,
                                        .connected = on_connected,
                                        .received = on_received,
                                        .lost = on_lost,
                                        .principal = h->principal,
                                        .actor = WORLD_MOVER + MOVERS_MAX};
        h->steward = steward_create(r->service, &host, rng_next(&g->stewards->chance));
        assert(h->steward != NULL);
    }
    if (h->steward != NULL) {
        steward_run(h->steward, replica_now_ms(w, r), w->now_us / WORLD_MS);
    }
}

uint64_t stewards_wake_ms(struct world *w, struct replica *r)
{
    const struct host *h = host_of(w, r);
    return h->steward == NULL ? UINT64_MAX : steward_wake_ms(h->steward);
}

void stewards_reply(struct world *w, struct replica *r, const struct service_reply *reply)
{
    const struct cell *c = (struct cell *)w;
    const bool was_executed = reply->op == OP_GROUP_ORDER && reply->outcome == SERVICE_DONE;
    sometimes_if(was_executed && c->report.seal == 0 && c->report.membership != GROUP_MEMBER,
                 steward_leaves);
    sometimes_if(was_executed && c->report.seal == 0 && c->report.outgoing.phase == GROUP_IDLE &&
                     c->report.membership == GROUP_MEMBER,
                 steward_takes);
    steward_reply(host_of(w, r)->steward, replica_now_ms(w, r), reply);
}

/* ------------------------------------------------------------------ checks */

/* Only an operator may readmit a cell, or decide that it is lost. */
static bool needs_operator(const struct group *g)
{
    const struct group_map *map = cells_map(g);
    for (const struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        const struct group_cell *member =
            map == NULL ? NULL : group_cell_by_name(map, bytes_of_string(c->name));
        const bool has_failed = c->fate != CELL_ALIVE || c->report.membership == GROUP_RESTORED ||
                                (member != NULL && member->id != c->id);
        if (has_failed && (member != NULL || c->fate == CELL_ALIVE)) {
            return true;
        }
    }
    return false;
}

const char *stewards_unfinished(struct group *g)
{
    if (!g->plan.stewards || needs_operator(g)) {
        return NULL;
    }
    for (const struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        const struct group_report *report = &c->report;
        if (c->fate != CELL_ALIVE) {
            continue;
        }
        if (report->seal != 0) {
            return "no master has ended a change of the map";
        }
        if (report->outgoing.phase != GROUP_IDLE || report->incoming.phase != GROUP_IDLE) {
            return "no master has ended a migration";
        }
    }
    return copies_unequal(g);
}

void stewards_start(struct group *g)
{
    g->stewards = sim_allocate(sizeof *g->stewards);
    memset(g->stewards, 0, sizeof *g->stewards);
    g->stewards->chance.state = group_mix(g->world.seed);
}

void stewards_stop(struct group *g)
{
    for (uint32_t i = 0; i < CELLS_MAX * CELL_REPLICAS_MAX; i++) {
        steward_destroy(g->stewards->hosts[i].steward);
    }
    wire_buffer_free(&g->stewards->line);
    wire_memory_free(&g->stewards->memory);
    free(g->stewards);
}
