/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries the messages between the masters of different cells.
 *
 * Each replica sends to the replica that it assumes to be the other cell's master.  That may be
 * a stale master, or one that is stopped and gets the message seconds later.  A refusal or a
 * dead process makes the sender try another replica, and report the failure after several
 * tries.
 */
#include "tests/sim/group/group.h"

enum {
    TRIES_MAX = 4,
    FOLLOWS_HINT_PERCENT = 70,
    DIAL_TIMEOUT_US = 1000000,
    LATE_US_MAX = 12000000,
    SHUFFLED_US_MAX = 600000,
    LOSSY_PERCENT = 35,
    STALE_PERCENT = 50,
    NOTICED_PERCENT = 30, /* The percentage of lost messages whose sender notices the loss. */
};

/* The link from one cell to another. */
struct route {
    enum relay_trouble trouble;
    uint64_t troubled_until_us;
    uint64_t last_at_us;
    /* For each sending replica, the index of the replica that it assumes to be master. */
    uint32_t masters[CELL_REPLICAS_MAX];
};

struct relays {
    struct route routes[CELLS_MAX][CELLS_MAX];
};

/* A message in transit between two cells. */
struct envelope {
    struct cell *from, *to;
    uint32_t sender, receiver; /* Indexes of replicas. */
    uint64_t run_id;           /* Identifies the sender's process. */
    uint64_t cell;             /* The id of the cell that the sender has addressed. */
    uint32_t tries;
    bool is_copy; /* The sender isn't told if this message is refused or lost. */
    size_t size;
    uint8_t message[];
};

static struct route *route_of(const struct envelope *l)
{
    return &l->from->group->relays->routes[l->from->index][l->to->index];
}

static struct envelope *copy_envelope(const struct envelope *l)
{
    return memcpy(sim_allocate(sizeof *l + l->size), l, sizeof *l + l->size);
}

static bool is_troubled(const struct cell *from, const struct cell *to, enum relay_trouble trouble)
{
    const struct route *route = &from->group->relays->routes[from->index][to->index];
    return route->trouble == trouble && !from->world.healed &&
           route->troubled_until_us > from->world.now_us;
}

bool relays_lose(const struct cell *from, const struct cell *to)
{
    return is_troubled(from, to, RELAY_CUT) ||
           (is_troubled(from, to, RELAY_LOSSY) && draw_percent(from->group, LOSSY_PERCENT));
}

static uint64_t any_delay_us(struct group *g)
{
    return draw_between(g, g->plan.delay_us_min, g->plan.delay_us_max);
}

static void trace(const struct envelope *l, struct world *w, uint32_t replica, const char *what)
{
    struct twophase_message m;
    if (w->tracing && twophase_message_decode(bytes_of(l->message, l->size), &m)) {
        world_trace(w, replica + 1, what,
                    "%c%u -> %c%u  %s twophase %" PRIu64 ".%" PRIu64 ", reservation %" PRIu64
                    "%s",
                    l->from->world.letter, l->sender + 1, l->to->world.letter, l->receiver + 1,
                    twophase_step_text(m.step), m.id.epoch, m.id.number, m.reservation,
                    l->is_copy ? " (copy)" : "");
    }
}

/* -------------------------------------------------------------- the sender */

static void post(struct envelope *l);

/* Event: the sender learns that its message wasn't accepted.  `a` is 1 if the link is cut. */
static void on_returned(struct world *w, const struct event *event)
{
    struct envelope *l = event->data;
    struct replica *r = w->replicas[l->sender];
    if (r->run_id == l->run_id && replica_postpone(w, r, event)) {
        return;
    }
    if (r->run_id != l->run_id) {
        free(l);
        return;
    }
    const struct replica *master = replica_master(&l->to->world);
    uint32_t *assumed = &route_of(l)->masters[l->sender];
    if (*assumed == l->receiver) {
        *assumed = master != NULL && draw_percent(l->to->group, FOLLOWS_HINT_PERCENT)
                       ? master->index
                       : (l->receiver + 1) % l->to->world.plan.replicas;
    }
    if (++l->tries < TRIES_MAX && event->a == 0) {
        post(l);
        return;
    }
    const uint64_t cell = l->cell;
    sometimes(relay_fails);
    trace(l, w, l->sender, "fails");
    free(l);
    replica_relay_failed(w, r, cell);
}

static void send_back(struct envelope *l, uint64_t delay_us, bool is_cut)
{
    struct world *w = &l->from->world;
    if (l->is_copy) {
        free(l);
    } else {
        world_at(w, w->now_us + delay_us,
                 (struct event){.run = on_returned, .data = l, .a = is_cut});
    }
}

/* ------------------------------------------------------------ the receiver */

static void on_arrived(struct world *w, const struct event *event)
{
    struct envelope *l = event->data;
    struct group *g = group_of(w);
    struct replica *r = w->replicas[l->receiver];
    if (!replica_is_up(r)) {
        send_back(l, r->dark ? DIAL_TIMEOUT_US : any_delay_us(g), /* is_cut= */ false);
        return;
    }
    if (r->state == REPLICA_PAUSED && !l->is_copy) {
        /* The sender times out, but the message stays in the paused receiver's socket. */
        send_back(copy_envelope(l), DIAL_TIMEOUT_US, /* is_cut= */ true);
        l->is_copy = true;
    }
    if (replica_postpone(w, r, event)) {
        return;
    }
    char principal[LEASE_PRINCIPAL_MAX];
    snprintf(principal, sizeof principal, "lockd://%s/replica/%u", l->from->name,
             l->sender + 1);
    const bool is_stale = r->status.serving && r != replica_master(w);
    trace(l, w, l->receiver, "relayed");
    const enum service_outcome outcome =
        replica_relayed(w, r, bytes_of_string(principal), bytes_of(l->message, l->size));
    sometimes_if(is_stale && outcome == SERVICE_DONE, relay_at_stale_master);
    if (outcome == SERVICE_BAD_ORDER) {
        world_fail(w, "codec", "%s can't decode a message of %s", l->to->name, l->from->name);
    }
    if (outcome == SERVICE_DONE) {
        free(l);
    } else {
        send_back(l, any_delay_us(g), /* is_cut= */ outcome != SERVICE_NOT_MASTER);
    }
}

/* ---------------------------------------------------------------- the link */

/* Event: resumes a stopped master, which processes this message before anything else. */
static void on_arrived_first(struct world *w, const struct event *event)
{
    const struct envelope *l = event->data;
    replica_resume_with(w, w->replicas[l->receiver],
                        &(struct event){.run = on_arrived, .data = event->data});
}

/* Sometimes also delivers the message to a deposed master that still assumes that it leads. */
static void post_to_stale_master(const struct envelope *l)
{
    struct world *w = &l->to->world;
    const struct replica *master = replica_master(w);
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        const struct replica *r = w->replicas[i];
        if (r != master && replica_is_up(r) && r->status.serving &&
            draw_percent(l->to->group, STALE_PERCENT)) {
            struct envelope *copy = copy_envelope(l);
            copy->is_copy = true;
            copy->receiver = i;
            world_at(w, w->now_us + any_delay_us(l->to->group),
                     (struct event){.run = on_arrived_first, .data = copy});
        }
    }
}

static void post_copy(const struct envelope *l)
{
    struct group *g = l->from->group;
    struct envelope *copy = copy_envelope(l);
    copy->is_copy = true;
    if (draw_percent(g, 30)) {
        copy->receiver = (uint32_t)draw_below(g, l->to->world.plan.replicas);
    }
    world_at(&l->to->world,
             g->world.now_us + any_delay_us(g) +
                 draw_below(g, LATE_US_MAX >> draw_below(g, 12)),
             (struct event){.run = on_arrived, .data = copy});
}

static void post(struct envelope *l)
{
    struct group *g = l->from->group;
    struct route *route = route_of(l);
    uint64_t at_us = g->world.now_us + any_delay_us(g);
    l->receiver = route->masters[l->sender];
    while (!g->world.healed && g->plan.copied_percent > 0 &&
           draw_percent(g, g->plan.copied_percent)) {
        post_copy(l);
    }
    if (relays_lose(l->from, l->to)) {
        trace(l, &l->from->world, l->sender, "loses");
        l->is_copy = !draw_percent(g, NOTICED_PERCENT);
        send_back(l, draw_below(g, DIAL_TIMEOUT_US), /* is_cut= */ true);
        return;
    }
    if (is_troubled(l->from, l->to, RELAY_SHUFFLED)) {
        at_us += draw_below(g, SHUFFLED_US_MAX >> draw_below(g, 8));
    } else {
        at_us = route->last_at_us = at_us > route->last_at_us ? at_us : route->last_at_us;
    }
    world_at(&l->to->world, at_us, (struct event){.run = on_arrived, .data = l});
}

void relays_send(struct world *w, struct replica *r, const struct service_relay *relay)
{
    struct cell *c = (struct cell *)w;
    const struct group_map *map = lease_group_map(service_state(r->service));
    const struct group_cell *named = map == NULL ? NULL : group_cell_by_id(map, relay->cell);
    struct twophase_message message;
    if (!twophase_message_decode(relay->message, &message)) {
        world_fail(w, "codec", "a message of %s can't be decoded", c->name);
    }
    if (named == NULL) {
        return; /* The map has changed in the same turn. */
    }
    struct envelope *l = sim_allocate(sizeof *l + relay->message.size);
    *l = (struct envelope){.from = c,
                           .to = cell_at(c->group, named->endpoints, /* ret_replica= */ NULL),
                           .sender = r->index,
                           .run_id = r->run_id,
                           .cell = relay->cell,
                           .size = relay->message.size};
    memcpy(l->message, relay->message.data, l->size);
    sometimes_if(message.step == TWOPHASE_ASK, twophase_asked_for);
    faults_aim_at_twophase(c, l->to, message.step, /* is_applied= */ false);
    if (message.step == TWOPHASE_VOTE || message.step == TWOPHASE_ASK ||
        message.step == TWOPHASE_COMMIT) {
        post_to_stale_master(l);
    }
    post(l);
}

void relays_trouble(const struct cell *from, const struct cell *to, enum relay_trouble trouble,
                    uint64_t for_us)
{
    static const char *const texts[] = {"cut", "lossy", "shuffled"};
    struct group *g = from->group;
    struct route *route = &g->relays->routes[from->index][to->index];
    world_trace(&g->world, WORLD_ITSELF, "link", "%c -> %c is %s for %" PRIu64 " ms",
                from->world.letter, to->world.letter, texts[trouble], for_us / WORLD_MS);
    route->trouble = trouble;
    route->troubled_until_us = g->world.now_us + for_us;
}

void relays_start(struct group *g)
{
    g->relays = sim_allocate(sizeof *g->relays);
    memset(g->relays, 0, sizeof *g->relays);
}

void relays_stop(struct group *g)
{
    free(g->relays);
}
