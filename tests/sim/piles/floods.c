/* SPDX-License-Identifier: Apache-2.0
 *
 * floods.c -- the phases of a flood, and their checks.
 */
#include "tests/sim/piles/floods.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lockd/core/access/budgets.h"
#include "paxos/base/min_max.h"
#include "tests/sim/piles/flood_kinds.h"

enum {
    RESERVE = 32 << 20,
    ROOM = 16 << 20,     /* What the first replica's service has beyond the reserve. */
    ROOM_STEP = 1 << 20, /* Each further replica has this much more. */
    CONNECTION_BYTES = 32 * 1024,
    REFUSED_STEPS = 40, /* After this many, the flood ends. */
    STEPS_MAX = 4000,
    RECOVERY_MS = 10000,
    BYSTANDERS = 2,
};

static struct {
    uint64_t empty_bytes; /* Of a new service; mostly queues, whose pages it hasn't touched. */
    uint64_t least_free;
    struct client *root, *small;
    uint32_t visits;           /* Of the small user. */
    uint64_t connection_bytes; /* Of the greedy user, on each replica. */
    unsigned full;             /* The replicas that accept no more connections, by bit. */
} flood;

uint32_t floods_kinds(void)
{
    uint32_t count = 0;
    while (flood_kinds[count].name != NULL &&
           (LOCKD_ZOOKEEPER || !flood_kinds[count].is_zookeeper)) {
        count++;
    }
    return count;
}

const char *floods_kind_name(uint32_t kind)
{
    return flood_kinds[kind].name;
}

/* ------------------------------------------------------------------ memory */

bool flood_connect(void)
{
    flood.connection_bytes += flood.full == 0 ? CONNECTION_BYTES : 0;
    return flood.full == 0;
}

void flood_close_connections(void)
{
    flood.connection_bytes = 0;
}

static void report_connections(uint32_t index, struct service *s)
{
    const bool is_full = service_set_connections(s, PILE_TEXT("greedy0"), flood.connection_bytes);
    flood.full = (flood.full & ~(1U << index)) | (unsigned)is_full << index;
    if (service_has_too_many_connections(s)) {
        flood.connection_bytes -= CONNECTION_BYTES;
    }
}

void floods_report_memory(uint32_t index, struct service *s)
{
    const struct meter *meter = host_meter(index);
    flood.empty_bytes = flood.empty_bytes != 0 ? flood.empty_bytes : meter->allocated;
    const uint64_t limit = flood.empty_bytes + RESERVE + ROOM + (uint64_t)index * ROOM_STEP;
    const uint64_t peak = meter->peak_bytes + flood.connection_bytes;
    if (peak > limit) {
        piles_fail("memory", "replica %u exceeds its limit by %" PRIu64 " bytes", index + 1,
                   peak - limit);
    }
    flood.least_free = min_of(flood.least_free, limit - peak);

    const uint64_t free_bytes = limit - meter->allocated - flood.connection_bytes;
    service_set_reserve(s, RESERVE);
    service_set_free(s, PAXOS_MEMORY_LOW, free_bytes);
    service_set_shortages(s, (free_bytes < RESERVE ? PAXOS_MEMORY_LOW : 0) |
                                 (free_bytes < RESERVE / 2 ? PAXOS_MEMORY_CRITICAL : 0) |
                                 (free_bytes < RESERVE / 4 ? PAXOS_MEMORY_EXHAUSTED : 0));
    report_connections(index, s);
}

/* --------------------------------------------------------------- bystanders */

/* Returns false if the cell refuses the request.  A new master may have dropped it instead. */
static bool is_served(struct client *c, struct wire_request request)
{
    const uint32_t refused = c->refused;
    client_send(c, request);
    clients_drain();
    return c->refused == refused;
}

static bool can_write(struct client *c)
{
    char name[64];
    const int size = snprintf(name, sizeof name, "/ls/local/of-%s", c->principal);
    return is_served(c, (struct wire_request){.method = OP_NODE_PUT,
                                              .name = bytes_of(name, (size_t)size),
                                              .content = PILE_TEXT("x")});
}

static bool can_lock_and_watch(struct client *c)
{
    const struct bytes name = PILE_TEXT("/ls/local/of-small");
    const struct wire_watch watch = {.watch = ++flood.visits,
                                     .name = name,
                                     .scope = WIRE_SCOPE_NODE,
                                     .watched = WIRE_WATCHED_ALL,
                                     .from = LEASE_ANY,
                                     .if_instance = LEASE_ANY};
    const struct wire_request acquire = {.method = OP_LOCK_ACQUIRE,
                                         .name = name,
                                         .mode = LEASE_SHARED,
                                         .handle = flood.visits,
                                         .session = c->number,
                                         .request = 1};
    return is_served(c, acquire) &&
           is_served(c, (struct wire_request){
                            .method = OP_WATCH_ADD, .watches = &watch, .watches_count = 1});
}

static void visit(const struct flood_kind *kind)
{
    const bool is_content = can_write(flood.small) && can_lock_and_watch(flood.small);
    if (!is_content && flood.least_free >= RESERVE / 4) {
        piles_fail("bystander", "%s: a small user is refused before the last stage", kind->name);
    }
    if (!can_write(flood.root)) {
        piles_fail("bystander", "%s: root is refused", kind->name);
    }
}

/* ------------------------------------------------------------------ phases */

static void add_clients(struct flood *f, struct pile *pile)
{
    flood.root = clients_add(pile, 1);
    flood.small = clients_add(pile, 1);
    f->clients = clients_add(pile, f->kind->clients);
    snprintf(flood.root->principal, sizeof flood.root->principal, LEASE_ROOT);
    snprintf(flood.small->principal, sizeof flood.small->principal, "small");
    flood.root->may_be_refused = flood.small->may_be_refused = true;
    client_open_session(flood.small, LEASE_SESSION_MS_MAX);
    for (uint32_t i = 0; i < f->kind->clients; i++) {
        struct client *c = &f->clients[i];
        snprintf(c->principal, sizeof c->principal, "greedy%u", i % f->kind->principals);
        (f->kind->is_zookeeper ? client_connect_zookeeper : client_open_session)(
            c, LEASE_SESSION_MS_MAX);
    }
    clients_drain();
}

/* Returns the number of refusals since the last call. */
static uint32_t take_refusals(struct flood *f)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < f->kind->clients; i++) {
        count += f->clients[i].refused;
        f->clients[i].refused = 0;
    }
    return count;
}

/* Continues after the first refusals, because refused requests may take memory too. */
static void rise(struct flood *f)
{
    for (uint32_t steps = 0, refused_steps = 0; refused_steps < REFUSED_STEPS; steps++) {
        if (steps == STEPS_MAX) {
            piles_fail("memory", "%s: the flood is never refused", f->kind->name);
        }
        for (uint32_t i = 0; i < f->kind->step; i++, f->count++) {
            f->kind->add(flood_client(f, f->count), f->count);
        }
        clients_drain();
        const uint32_t refusals = take_refusals(f);
        refused_steps += refusals >= f->kind->step || (f->kind->is_zookeeper && refusals > 0);
        visit(f->kind);
    }
}

static void recede(struct flood *f)
{
    uint64_t epoch;
    do {
        epoch = clients_epoch();
        f->kind->end(f);
        clients_drain();
        if (take_refusals(f) > 0) {
            piles_fail("recovery", "%s: a request that frees memory is refused", f->kind->name);
        }
    } while (epoch != clients_epoch());
    for (const uint64_t deadline_ms = host_now_ms() + RECOVERY_MS; !can_write(f->clients);) {
        if (host_now_ms() > deadline_ms) {
            piles_fail("recovery", "%s: the shortage outlasts the flood", f->kind->name);
        }
    }
}

uint64_t floods_play(uint32_t kind)
{
    static struct pile pile;
    static struct kind traits;
    struct flood f = {.kind = &flood_kinds[kind]};
    traits = (struct kind){.name = f.kind->name, .traits = EACH | CACHES};
    pile = (struct pile){.kind = &traits};
    memset(&flood, 0, sizeof flood);
    flood.least_free = UINT64_MAX;
    clients_start(f.kind->clients + BYSTANDERS);
    clients_await_level();
    host_reached(PILES_EMPTY);
    add_clients(&f, &pile);
    visit(f.kind);
    if (f.kind->prepare != NULL) {
        f.kind->prepare(f.clients);
        clients_drain();
    }
    for (uint32_t i = 0; i < f.kind->clients; i++) {
        f.clients[i].may_be_refused = true;
    }
    rise(&f);
    host_reached(PILES_BUILT);
    clients_drain();
    rise(&f); /* A new master must refuse it too. */
    host_reached(PILES_ENDING);
    clients_drain();
    recede(&f);
    host_reached(PILES_GONE);
    clients_disconnect_all();
    clients_drain();
    clients_stop();
    return flood.least_free;
}
