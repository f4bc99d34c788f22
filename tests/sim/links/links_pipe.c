/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries bytes between agents and replicas, and injects the faults of connections.
 */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cell/net.h"
#include "tests/sim/clients/workload.h"
#include "tests/sim/faults/points.h"
#include "tests/sim/links/links_internal.h"
#include "tests/sim/world/sometimes.h"

enum {
    UNREAD_BYTES_SMALL = 700,
    UNREAD_BYTES_USUAL = 128 * 1024,
    SLOWER_US_MAX = 900000,
    OVERTAKEN_US_MAX = 600000,
    HALF_OPEN_US_MIN = 2000000, /* Until the replica notices that the agent has gone. */
    HALF_OPEN_US_MAX = 20000000,
    HANDSHAKE_US_MAX = 3000000, /* At a replica with many handshakes in its queue. */
};

static void on_dialled(struct world *w, const struct event *event);
static void on_down(struct world *w, const struct event *event);
static void on_lost(struct world *w, const struct event *event);

void links_draw(struct world *w, bool calm)
{
    struct links *l = w->links;
    l->reset_ppm =
        calm || chance_percent(&l->rng, 40) ? 0 : (uint32_t)rng_below(&l->rng, 200000);
    l->stall_ppm =
        calm || chance_percent(&l->rng, 60) ? 0 : (uint32_t)rng_below(&l->rng, 100000);
    l->silent_ppm =
        calm || chance_percent(&l->rng, 60) ? 0 : (uint32_t)rng_below(&l->rng, 200000);
    l->deadline_ppm =
        calm || chance_percent(&l->rng, 70) ? 0 : (uint32_t)rng_below(&l->rng, 50000);
    l->unread_bytes_max =
        calm || chance_percent(&l->rng, 60) ? UNREAD_BYTES_USUAL : UNREAD_BYTES_SMALL;
    if (!calm) {
        l->tear_ppm = chance_percent(&l->rng, 60) ? 0 : (uint32_t)rng_below(&l->rng, 50000);
        l->single_bytes_ppm =
            chance_percent(&l->rng, 70) ? 0 : (uint32_t)rng_below(&l->rng, 300000);
        l->half_open_ppm =
            chance_percent(&l->rng, 60) ? 0 : (uint32_t)rng_below(&l->rng, 800000);
        l->slow_ppm = chance_percent(&l->rng, 60) ? 0 : (uint32_t)rng_below(&l->rng, 500000);
        l->garble_ppm = chance_percent(&l->rng, 75) ? 0 : (uint32_t)rng_below(&l->rng, 20000);
        l->odd_ppm = chance_percent(&l->rng, 80) ? 0 : (uint32_t)rng_below(&l->rng, 30000);
        l->overtake_ppm =
            chance_percent(&l->rng, 60) ? 0 : (uint32_t)rng_below(&l->rng, 500000);
    }
    if (!calm && w->plan.tls) {
        l->refused_ppm = chance_percent(&l->rng, 40) ? 0 : (uint32_t)rng_below(&l->rng, 900000);
    }
}

/* --------------------------------------------------------------------- pipes */

static void push(struct pipe *p, const void *data, size_t size)
{
    if (p->size + size > p->capacity) {
        p->capacity = 2 * (p->size + size);
        p->data = sim_resize(p->data, p->capacity);
    }
    memcpy(p->data + p->size, data, size);
    p->size += size;
}

static uint64_t arrival_us(struct world *w, struct pipe *p)
{
    uint64_t at_us = w->now_us + net_delay_us(w, &w->links->rng);
    at_us += w->healed ? 0 : p->slower_us;
    at_us = at_us > p->last_at_us ? at_us : p->last_at_us;
    at_us = at_us > p->stalled_until_us ? at_us : p->stalled_until_us;
    p->last_at_us = at_us;
    return at_us;
}

/* Breaks the connection in the middle of the data that is being sent.  Returns how many bytes
 * still arrive. */
static size_t tear(struct world *w, uint64_t link, size_t size)
{
    struct links *l = w->links;
    link_at(w, link)->torn = true;
    sometimes(line_torn);
    link_reset(w, link);
    return rng_below(&l->rng, size);
}

/* May replace one of the last `size` bytes by one that is invalid in any line. */
static void garble(struct world *w, struct pipe *p, size_t size)
{
    static const unsigned char never[] = {0x00, 0x01, 0x1f, 0xc0, 0xff};
    struct rng *rng = &w->links->rng;
    char *at = p->data + p->size - size + rng_below(rng, size);
    if (!w->healed && chance_ppm(rng, w->links->garble_ppm) && *at != '\n') {
        *at = (char)never[rng_below(rng, sizeof never)];
        sometimes(line_garbled);
    }
}

static void send_through(struct world *w, uint64_t link, struct pipe *p, const void *data,
                         size_t size, void (*run)(struct world *w, const struct event *event))
{
    struct rng *rng = &w->links->rng;
    if (link_at(w, link)->torn) {
        return;
    }
    if (!w->healed && chance_ppm(rng, w->links->tear_ppm)) {
        size = tear(w, link, size);
    }
    if (size == 0) {
        return;
    }
    push(p, data, size);
    if (p == &link_at(w, link)->down) {
        garble(w, p, size);
    }
    if (chance_percent(rng, 20)) { /* Arrives in two parts. */
        const uint64_t cut = p->size - rng_below(rng, size);
        world_at(w, arrival_us(w, p), (struct event){.run = run, .a = link, .b = cut});
    }
    world_at(w, arrival_us(w, p), (struct event){.run = run, .a = link, .b = p->size});
}

/* --------------------------------------------------------------- begin and end */

static void draw_link(struct links *l, struct agent_link *c)
{
    c->silent = chance_ppm(&l->rng, l->silent_ppm);
    c->half_open = chance_ppm(&l->rng, l->half_open_ppm);
    c->single_bytes = chance_ppm(&l->rng, l->single_bytes_ppm);
    if (chance_ppm(&l->rng, l->slow_ppm)) {
        struct pipe *p = chance_percent(&l->rng, 70) ? &c->down : &c->up;
        p->slower_us = rng_below(&l->rng, SLOWER_US_MAX);
    }
}

uint64_t link_cut_until_us(const struct world *w, const struct agent_link *c)
{
    return c->client != 0 ? forwarding_link_blocked_until_us(c->forwarding)
                          : workload_cut_until_us(w, c->replica);
}

/* A stopped agent doesn't stop its follower. */
static uint64_t stopped_until_us(const struct world *w, const struct agent_link *c)
{
    return c->client != 0 ? 0 : agent_stopped_until_us(w, c->agent);
}

static void report_loss(struct world *w, uint64_t link, const char *why)
{
    const struct agent_link *c = link_at(w, link);
    if (c->client != 0) {
        forwarding_link_lost(c->forwarding);
    } else {
        agent_lost(w, c->agent, link, why);
    }
}

uint64_t link_open(struct world *w, struct agent_link c, bool is_bound)
{
    struct links *l = w->links;
    if (l->count == l->capacity) {
        l->capacity = l->capacity == 0 ? 64 : l->capacity * 2;
        l->all = sim_resize(l->all, l->capacity * sizeof *l->all);
    }
    const uint64_t link = LINKS_FIRST + l->count;
    c.forwarding = forwarding_new(w, w->replicas[c.replica], &links_transport, link, is_bound,
                                  c.client != 0 ? link_at(w, c.client)->forwarding : NULL);
    l->all[l->count++] = c;
    if (!w->healed) {
        draw_link(l, &l->all[l->count - 1]);
    }
    world_at(w, w->now_us + 2 * net_delay_us(w, &l->rng),
             (struct event){.run = on_dialled, .a = link});
    return link;
}

/* Event: the handshake of connection `a` is over.  If the replica has died meanwhile, the first
 * request finds that out. */
static void on_handshake(struct world *w, const struct event *event)
{
    const struct agent_link *c = link_at(w, event->a);
    const uint64_t stopped_us = stopped_until_us(w, c);
    if (c->agent_closed) {
        return;
    }
    if (stopped_us > w->now_us) {
        world_at(w, stopped_us, *event);
    } else if (!w->healed && chance_ppm(&w->links->rng, w->links->refused_ppm)) {
        sometimes(handshake_refused);
        agent_refused(w, c->agent, event->a, "its certificate isn't trusted");
    } else {
        agent_connected(w, c->agent, event->a);
    }
}

static void begin_handshake(struct world *w, uint64_t link)
{
    struct rng *rng = &w->links->rng;
    uint64_t at_us = w->now_us + 2 * net_delay_us(w, rng);
    if (!w->healed && w->plan.faults != 0 && chance_percent(rng, 10)) {
        at_us += rng_below(rng, HANDSHAKE_US_MAX);
    }
    world_at(w, at_us, (struct event){.run = on_handshake, .a = link});
    agent_accepted(w, link_at(w, link)->agent, link);
}

static void on_dialled(struct world *w, const struct event *event)
{
    struct agent_link *c = link_at(w, event->a);
    const struct replica *r = w->replicas[c->replica];
    const uint64_t cut_us = link_cut_until_us(w, c);
    if (c->agent_closed) {
        return;
    }
    const uint64_t stopped_us = stopped_until_us(w, c);
    if (cut_us > w->now_us || stopped_us > w->now_us) {
        world_at(w, cut_us > stopped_us ? cut_us : stopped_us, *event);
    } else if (replica_is_up(r) && !c->unreachable) {
        c->run_id = r->run_id;
        if (c->client != 0) {
            forwarding_link_connected(c->forwarding);
        } else if (w->plan.tls) {
            begin_handshake(w, event->a);
        } else {
            agent_connected(w, c->agent, event->a);
        }
    } else if (c->unreachable ? !w->plan.front.drops : !r->dark) {
        report_loss(w, event->a, "Connection refused");
    }
}

void link_reset(struct world *w, uint64_t link)
{
    struct agent_link *c = link_at(w, link);
    if (!c->agent_closed) {
        world_at(w, arrival_us(w, &c->down), (struct event){.run = on_lost, .a = link});
    }
}

static void on_lost(struct world *w, const struct event *event)
{
    struct agent_link *c = link_at(w, event->a);
    const uint64_t stopped_us = stopped_until_us(w, c);
    if (c->agent_closed) {
        return;
    }
    if (stopped_us > w->now_us) {
        world_at(w, stopped_us, *event);
        return;
    }
    report_loss(w, event->a, "Connection reset by peer");
}

void link_break(struct world *w, uint64_t link)
{
    link_reset(w, link);
    link_at(w, link)->silent = true;
}

void link_close(struct world *w, uint64_t link)
{
    struct agent_link *c = link_at(w, link);
    if (!c->agent_closed) {
        c->agent_closed = true;
        uint64_t at_us = arrival_us(w, &c->up);
        if (c->half_open) {
            sometimes(end_unheard);
            at_us += rng_between(&w->links->rng, HALF_OPEN_US_MIN, HALF_OPEN_US_MAX);
        }
        world_at(w, at_us, (struct event){.run = links_on_replica_closed, .a = link});
    }
}

void links_on_replica_closed(struct world *w, const struct event *event)
{
    struct agent_link *c = link_at(w, event->a);
    struct replica *r = w->replicas[c->replica];
    if (c->replica_closed || (replica_is_up(r) && replica_postpone(w, r, event))) {
        return;
    }
    c->replica_closed = true;
    forwarding_closed(c->forwarding);
    while (c->pending_count > 0) {
        free(c->pending[--c->pending_count].watches);
    }
    link_watches_end(&c->watches);
    if (replica_is_up(r) && c->run_id == r->run_id) {
        replica_forget(w, r, event->a);
    }
}

/* ----------------------------------------------------------------------- up */

size_t link_room(struct world *w, uint64_t link, size_t size)
{
    return link_at(w, link)->single_bytes ? 1 : size;
}

void link_send(struct world *w, uint64_t link, const void *data, size_t size)
{
    struct agent_link *c = link_at(w, link);
    if (points_at_line(w)) {
        link_break(w, link);
        return;
    }
    const uint64_t requests_held_until_us = w->links->requests_held_until_us[c->agent];
    if (requests_held_until_us > c->up.stalled_until_us) {
        c->up.stalled_until_us = requests_held_until_us;
    }
    send_through(w, link, &c->up, data, size, links_on_up);
}

void links_hold_requests(struct world *w, uint32_t replica, uint64_t until_us)
{
    struct links *l = w->links;
    for (uint64_t i = 0; i < l->count; i++) {
        if (l->all[i].replica == replica && !l->all[i].agent_closed) {
            l->all[i].up.stalled_until_us = until_us;
        }
    }
}

/* ---------------------------------------------------------------------- down */

void links_hold_replies(struct world *w, uint32_t replica, uint64_t until_us)
{
    w->links->replies_held_until_us[replica] = until_us;
}

void link_send_down(struct world *w, uint64_t link)
{
    struct links *l = w->links;
    struct agent_link *c = link_at(w, link);
    if (points_at_line(w)) {
        link_break(w, link);
        return;
    }
    const uint64_t replies_held_until_us = l->replies_held_until_us[c->replica];
    if (replies_held_until_us > c->down.stalled_until_us) {
        c->down.stalled_until_us = replies_held_until_us;
    }
    send_through(w, link, &c->down, l->buffer.data, l->buffer.size, on_down);
    if (!c->slow && c->down.size - c->down.taken > l->unread_bytes_max) {
        world_at(w, w->now_us, (struct event){.run = links_on_unread_changed, .a = link});
    }
}

static void on_release_reply(struct world *w, const struct event *event)
{
    link_release_reply(w, event->a);
}

bool link_hold_reply(struct world *w, uint64_t link, bool cacheable)
{
    struct links *l = w->links;
    struct agent_link *c = link_at(w, link);
    if (!cacheable || w->healed || c->held_reply.size > 0 ||
        !chance_ppm(&l->rng, l->overtake_ppm)) {
        return false;
    }
    wire_append(&c->held_reply, l->buffer.data, l->buffer.size);
    world_at(w, w->now_us + rng_below(&l->rng, OVERTAKEN_US_MAX),
             (struct event){.run = on_release_reply, .a = link});
    return true;
}

void link_release_reply(struct world *w, uint64_t link)
{
    struct agent_link *c = link_at(w, link);
    if (c->held_reply.size == 0) {
        return;
    }
    w->links->buffer.size = 0;
    wire_append(&w->links->buffer, c->held_reply.data, c->held_reply.size);
    c->held_reply.size = 0;
    if (!c->silent && !c->replica_closed) {
        link_send_down(w, link);
    }
}

/* Delivers the bytes up to `end` as the agent reads them. */
static void deliver(struct world *w, uint64_t link, uint64_t end)
{
    for (;;) {
        struct agent_link *c = link_at(w, link);
        const size_t from = c->down.taken;
        if (c->agent_closed || from >= end) {
            return;
        }
        sometimes_if(c->single_bytes, bytes_single);
        c->down.taken = c->single_bytes ? from + 1 : end;
        agent_received(w, c->agent, link, c->down.data + from, c->down.taken - from);
    }
}

/* A follower reads its link only while it runs and its client keeps up, so the master notices
 * a slow client. */
static void deliver_to_follower(struct world *w, const struct event *event)
{
    struct agent_link *c = link_at(w, event->a), *client = link_at(w, c->client);
    c->down.arrived = event->b > c->down.arrived ? event->b : c->down.arrived;
    if (replica_postpone(w, w->replicas[client->replica], event)) {
        return;
    }
    if (client->down.size - client->down.taken > w->links->unread_bytes_max) {
        sometimes(forward_backpressure);
        client->paused = event->a;
        return;
    }
    forwarding_link_received(
        c->forwarding,
        (struct bytes){.chars = c->down.data + c->down.taken, .size = event->b - c->down.taken});
    c->down.taken = event->b;
}

static void on_down(struct world *w, const struct event *event)
{
    struct agent_link *c = link_at(w, event->a);
    const uint64_t cut_us = link_cut_until_us(w, c);
    const uint64_t stopped_us = stopped_until_us(w, c);
    if (c->agent_closed || c->silent || event->b <= c->down.taken) {
        return;
    }
    if (cut_us > w->now_us || stopped_us > w->now_us) {
        world_at(w, cut_us > stopped_us ? cut_us : stopped_us, *event);
        return;
    }
    if (c->slow) {
        world_at(w, w->now_us, (struct event){.run = links_on_unread_changed, .a = event->a});
    }
    if (c->paused != 0) {
        const size_t arrived = link_at(w, c->paused)->down.arrived;
        world_at(w, w->now_us, (struct event){.run = on_down, .a = c->paused, .b = arrived});
        c->paused = 0;
    }
    if (c->client != 0) {
        deliver_to_follower(w, event);
    } else {
        deliver(w, event->a, event->b);
    }
}

/* ---------------------------------------------------------------------- healing */

void links_heal(struct world *w)
{
    struct links *l = w->links;
    memset(l->requests_held_until_us, 0, sizeof l->requests_held_until_us);
    memset(l->replies_held_until_us, 0, sizeof l->replies_held_until_us);
    for (uint64_t i = 0; i < l->count; i++) {
        struct agent_link *c = &l->all[i];
        if (c->agent_closed || c->run_id == 0) {
            continue;
        }
        c->up.stalled_until_us = c->down.stalled_until_us = 0;
        c->up.last_at_us = c->down.last_at_us = 0;
        world_at(w, arrival_us(w, &c->up),
                 (struct event){.run = links_on_up, .a = LINKS_FIRST + i, .b = c->up.size});
        world_at(w, arrival_us(w, &c->down),
                 (struct event){.run = on_down, .a = LINKS_FIRST + i, .b = c->down.size});
    }
}
