/* SPDX-License-Identifier: Apache-2.0
 *
 * A process of `lockctl backup --group`.  It runs the real search for a cut, sends the queries over
 * the network, and takes a snapshot from the tables on a master's disk.  The snapshots of a cut
 * must have the right sum of all accounts, and each directory exactly once.
 */
#include "lease/group/backup.h"
#include "lockd/mover/cut.h"
#include "tests/sim/group/txns.h"

enum {
    SEEDS_PER_RUN = 3, /* One seed in this many has backups. */
    PAUSE_US_MAX = 1500000,
    /* In this percentage of a faulty run's backups, the holds don't work at all. */
    UNHELD_PERCENT = 40,
    UNHELD_PIN_US_MAX = 600000, /* Long enough for transactions to reach a later cell's tables. */
};

struct cuts {
    struct cut cut;
    struct cell *cells[GROUP_CELLS_MAX]; /* In the order of the map. */
    struct lease_state *snapshots[GROUP_CELLS_MAX];
    uint32_t count;
    bool is_unheld;
    bool is_last, is_over;
    uint64_t step;       /* Incremented with each action, so that older events can be ignored. */
    uint64_t connection; /* Of the query that awaits its answer, or 0. */
    struct wire_buffer line;
    struct wire_memory memory;
};

static void proceed(struct group *g);
static void on_begin(struct world *w, const struct event *event);

/* ------------------------------------------------------------------ checks */

/* No client deletes a top-level directory.  But one that an ephemeral lock has created as its
 * parent ends with its last child. */
static bool exists_since(const struct node *directory, uint64_t since_us)
{
    bool exists = false;
    for (size_t i = 1; i < directory->versions_count; i++) {
        const struct version *version = &directory->versions[i];
        if (version->exists) {
            exists = exists || version->at_us < since_us;
        } else if (directory->versions[i - 1].stat.ephemeral) {
            exists = false;
        }
    }
    return exists;
}

static void check_directories(struct group *g)
{
    const struct cuts *b = g->cuts;
    for (const struct top *t = g->ledger->tops; t < g->ledger->tops + TOPS; t++) {
        uint32_t copies = 0;
        for (uint32_t i = 0; i < b->count; i++) {
            struct lease_stat stat;
            struct bytes content;
            copies += lease_get(b->snapshots[i], bytes_of_string(t->name), &stat, &content) !=
                      LEASE_NO_NODE;
        }
        const bool must_exist = t < g->ledger->tops + TOP_DIRECTORIES && g->losses == 0 &&
                                exists_since(t->nodes[0], b->cut.held_since_ms * WORLD_MS);
        if (copies > 1 || (copies == 0 && must_exist)) {
            world_fail(&g->world, "cut", "a backup has %u copies of %s", copies, t->name);
        }
    }
}

static void check_cut(struct group *g)
{
    const struct cuts *b = g->cuts;
    int64_t sum = 0;
    check_directories(g);
    for (uint32_t i = 0; i < b->count; i++) {
        struct lease_state *l = b->snapshots[i];
        const struct group_activity activity = lease_group_activity(l);
        if (activity.reservations > 0 || activity.number != b->cut.notes[i].number) {
            world_fail(&g->world, "cut", "the snapshot of %s isn't idle", b->cells[i]->name);
        }
        sum += bank_sum(g, l);
        lease_group_detach(l, /* backup= */ 1, /* wall_ms= */ 1);
        lease_convert_to_new_cell(l, /* floor= */ 1, lease_position(l).epoch, CLOSED_MS);
        lease_check(l);
    }
    if (g->losses == 0 && sum != g->ledger->total) {
        world_fail(&g->world, "cut", "a backup's accounts have %" PRId64 " instead of %" PRId64,
                   sum, g->ledger->total);
    }
    sometimes_if(b->count > 1, group_backed_up);
}

/* ----------------------------------------------------------------- actions */

/* Event: a wait has ended, or a query got no answer.  `b` is the step. */
static void on_timer(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    if (g->cuts != NULL && g->cuts->step == event->b) {
        if (g->cuts->connection != 0) {
            cut_answered(&g->cuts->cut, /* report= */ NULL);
        }
        proceed(g);
    }
}

static uint64_t blocked_until_us(struct group *g, uint32_t who, uint32_t cell, bool to_client)
{
    (void)g, (void)who, (void)cell, (void)to_client;
    return 0;
}

static void on_connected(struct group *g, uint32_t who, uint64_t what)
{
    (void)g, (void)who, (void)what;
}

static void on_lost(struct group *g, uint32_t who, uint64_t what, const char *why)
{
    (void)who, (void)why;
    group_after(g, 0, (struct event){.run = on_timer, .b = what});
}

static void on_received(struct group *g, uint32_t who, uint64_t what, struct bytes data)
{
    (void)who, (void)what;
    struct cuts *b = g->cuts;
    struct wire_reply reply;
    struct group_report report;
    char detail[WIRE_DETAIL_MAX];
    data.size--;
    if (!wire_parse_reply(&b->memory, OP_GROUP_QUERY, data, &reply, detail) ||
        (reply.error == WIRE_OK &&
         !group_report_decode(reply.content, &report))) {
        world_fail(&g->world, "codec", "the answer to a hold can't be decoded");
    }
    cut_answered(&b->cut, reply.error == WIRE_OK ? &report : NULL);
    wire_memory_reset(&b->memory);
    proceed(g);
}

static void ask(struct group *g, struct cut_action action)
{
    static const struct tcp_client client = {.blocked_until_us = blocked_until_us,
                                             .connected = on_connected,
                                             .received = on_received,
                                             .lost = on_lost,
                                             .principal = LEASE_ROOT,
                                             .actor = WORLD_MOVER};
    struct cuts *b = g->cuts;
    struct cell *c = b->cells[action.cell];
    uint8_t room[LEASE_GROUP_REPORT_MAX];
    struct writer w = writer_over(room, sizeof room);
    if (b->is_unheld && action.query.hold.duration_ms > 0) {
        action.query.hold.duration_ms = 1;
    }
    group_order_encode(&action.query, &w);
    const struct replica *master = replica_master(&c->world);
    b->connection =
        tcp_dial(g, &client, /* who= */ 0, b->step, c, master != NULL ? master->index : 0);
    b->line.size = 0;
    wire_print_request(&b->line, &(struct wire_request){.method = OP_GROUP_QUERY,
                                                        .id = text_of_string("1"),
                                                        .has_content = true,
                                                        .content = bytes_of(room, w.size),
                                                        .if_generation = LEASE_ANY,
                                                        .if_instance = LEASE_ANY});
    tcp_send(g, b->connection, (struct bytes){.chars = b->line.data, .size = b->line.size},
             /* late_us= */ 0);
    world_at(&g->world, action.until_ms * WORLD_MS, (struct event){.run = on_timer, .b = b->step});
}

/* Without a master, takes the tables of a replica that may lag. */
static void pin(struct group *g, uint32_t index)
{
    struct cuts *b = g->cuts;
    struct cell *c = b->cells[index];
    const struct replica *master = replica_master(&c->world);
    const struct disk *disk = &(master != NULL ? master : c->world.replicas[0])->disk;
    const bool has_rows = c->fate == CELL_ALIVE && disk->applied_slot > 0;
    b->snapshots[index] = has_rows ? cell_load_state(c, disk) : NULL;
    cut_pinned(&b->cut, has_rows ? disk->applied_slot : 0);
    const uint64_t us_max = b->is_unheld ? UNHELD_PIN_US_MAX : 4 * (uint64_t)g->plan.delay_us_max;
    group_after(g, draw_between(g, g->plan.delay_us_min, us_max),
                (struct event){.run = on_timer, .b = b->step});
}

static void end(struct group *g, const struct cut_action *action)
{
    struct cuts *b = g->cuts;
    world_trace(&g->world, WORLD_ITSELF, "cut", "obstacle %d in cell %u, after a pause of %" PRIu64
                " ms", (int)action->obstacle, action->cell, b->cut.paused_ms);
    sometimes_if(action->obstacle == CUT_DISTURBED, cut_disturbed);
    if (action->kind == CUT_DONE) {
        check_cut(g);
    }
    for (uint32_t i = 0; i < b->count; i++) {
        lease_free(b->snapshots[i]);
        b->snapshots[i] = NULL;
    }
    b->is_over = b->is_last && action->kind == CUT_DONE;
    if (!b->is_over) {
        group_after(g, draw_below(g, PAUSE_US_MAX), (struct event){.run = on_begin});
    }
}

static void proceed(struct group *g)
{
    struct cuts *b = g->cuts;
    if (b->connection != 0) {
        tcp_close(g, b->connection);
    }
    b->connection = 0;
    b->step++;
    const struct cut_action action = cut_next(&b->cut, g->world.now_us / WORLD_MS);
    if (action.kind == CUT_ASK) {
        ask(g, action);
    } else if (action.kind == CUT_PIN) {
        pin(g, action.cell);
    } else if (action.kind == CUT_WAIT) {
        world_at(&g->world, action.until_ms * WORLD_MS,
                 (struct event){.run = on_timer, .b = b->step});
    } else {
        end(g, &action);
    }
}

static void on_begin(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    struct cuts *b = g->cuts;
    const struct group_map *map = lease_group_map(cells_any_member(g)->state);
    if (map == NULL) {
        group_after(g, PAUSE_US_MAX, *event);
        return;
    }
    b->count = map->cells_count;
    for (uint32_t i = 0; i < b->count; i++) {
        b->cells[i] = cell_at(g, map->cells[i].endpoints, /* ret_replica= */ NULL);
    }
    b->is_unheld = !w->healed && draw_percent(g, UNHELD_PERCENT);
    cut_begin(&b->cut, map);
    proceed(g);
}

/* ---------------------------------------------------------- start and stop */

void cuts_start(struct group *g)
{
    if (g->world.seed % SEEDS_PER_RUN == 0 && !g->settled) {
        g->cuts = sim_allocate(sizeof *g->cuts);
        memset(g->cuts, 0, sizeof *g->cuts);
        group_after(g, 0, (struct event){.run = on_begin});
    }
}

const char *cuts_missing(struct group *g)
{
    struct cuts *b = g->cuts;
    if (b != NULL && !b->is_over) {
        b->is_last = true;
        return "no backup of the group finds a cut";
    }
    if (b != NULL) {
        wire_buffer_free(&b->line);
        wire_memory_free(&b->memory);
        free(b);
        g->cuts = NULL;
    }
    return NULL;
}
