/* SPDX-License-Identifier: Apache-2.0
 *
 * Native clients that flood the master with puts, so that its backlog fills.  Each sends one burst
 * over a connection of its own, and some hang up at once.  A put's content is its number.
 */
#include "tests/sim/zookeeper/internal.h"

#define FLOODED "/ls/local/flooded"
#define FIRST_CLIENT (UINT64_C(1) << 32) /* Above the numbers of ZooKeeper's connections. */

enum {
    PUTS_MAX = 1500,
    LARGE_BYTES = 12000, /* Such a put is bulk even if it comes alone. */
    EVERY_US_MAX = 10000000,
    CLIENTS_MAX = 4, /* At the same time. */
};

static void send_put(struct zoo *z, struct replica *master, uint32_t first, size_t size)
{
    static uint8_t content[LARGE_BYTES];
    struct zoo_flood *f = &z->flood;
    f->puts = zoo_grow(f->puts, f->count, sizeof *f->puts);
    f->puts[f->count].first = first;
    struct writer w = writer_over(content, sizeof content);
    write_u32(&w, f->count);
    replica_request(&z->world, master,
                    &(struct wire_request){.caller.client = FIRST_CLIENT + first,
                                           .caller.tag = f->count++,
                                           .method = OP_NODE_PUT,
                                           .caller.principal = ZK_TEXT(LEASE_ROOT),
                                           .name = ZK_TEXT(FLOODED),
                                           .content = bytes_of(content, size),
                                           .if_generation = LEASE_ANY,
                                           .if_instance = LEASE_ANY});
}

/* The master may die in any of its turns. */
static void send_burst(struct zoo *z, struct replica *master)
{
    const uint32_t first = z->flood.count;
    const bool is_large = zoo_percent(z, 20);
    uint64_t left = is_large || zoo_percent(z, 30) ? 1 : rng_between(&z->rng, 1, PUTS_MAX);
    for (; left > 0 && master->state == REPLICA_UP; left--) {
        send_put(z, master, first, is_large ? LARGE_BYTES : sizeof(uint32_t));
    }
    if (master->state == REPLICA_UP && zoo_percent(z, 20)) {
        replica_forget(&z->world, master, FIRST_CLIENT + first);
    }
}

static void on_flood(struct world *w, const struct event *event)
{
    struct zoo *z = zoo_of(w);
    struct replica *master = replica_master(w);
    if (w->healed) {
        return;
    }
    for (uint64_t left = rng_between(&z->rng, 1, CLIENTS_MAX); left > 0 && master != NULL; left--) {
        send_burst(z, master);
    }
    world_at(w, w->now_us + rng_below(&z->rng, EVERY_US_MAX), *event);
}

void zoo_flood_start(struct zoo *z)
{
    world_at(&z->world, rng_below(&z->rng, EVERY_US_MAX), (struct event){.run = on_flood});
}

void zoo_flood_applied(struct zoo *z, struct bytes content)
{
    struct reader r = reader_over(content);
    const uint32_t number = read_u32(&r);
    struct zoo_put *put = &z->flood.puts[number], *first = &z->flood.puts[put->first];
    if (put->is_refused || number < first->next) {
        world_fail(&z->world, "flood", "put %u takes effect after %s", number,
                   put->is_refused ? "its refusal" : "itself or a later one of its client");
    }
    put->is_applied = true;
    first->next = number + 1;
}

void zoo_flood_reply(struct zoo *z, const struct service_reply *reply)
{
    struct zoo_put *put = &z->flood.puts[reply->tag];
    put->is_refused = reply->outcome != SERVICE_DONE && reply->outcome != SERVICE_UNKNOWN;
    if (put->is_answered || (reply->outcome == SERVICE_DONE ? !put->is_applied
                                                            : put->is_refused && put->is_applied)) {
        world_fail(&z->world, "flood", "put %" PRIu64 " wrongly gets the reply \"%s\"", reply->tag,
                   service_outcome_text(reply->outcome));
    }
    put->is_answered = true;
    sometimes_if(reply->outcome == SERVICE_OVERLOADED, zk_flood_refused);
}
