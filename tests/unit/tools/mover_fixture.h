/* SPDX-License-Identifier: Apache-2.0
 *
 * mover_fixture.h -- cells that are only replicated states, and movers that run against them.
 *
 * A cell's endpoints are its name.  No master thaws or withdraws anything here, so a mover must
 * clear up all that another has left.
 */
#ifndef TESTS_UNIT_TOOLS_MOVER_FIXTURE_H
#define TESTS_UNIT_TOOLS_MOVER_FIXTURE_H

#include <stdio.h>

#include "lease/group/group.h"
#include "lockd/mover/mover.h"
#include "paxos/base/rng.h"
#include "tests/unit/lease/reload.h"

enum { A, B, C, D, CELLS };
enum { NAME_SIZE = 16, NOTES_SIZE = 4096, WATCHED_MAX = 16, ACTIONS_MAX = 2000000 };

#define WALL_MS UINT64_C(1800000000000) /* The Unix time at which a world begins. */

static const char *const cell_names[CELLS] = {"a", "b", "c", "d"};

struct cell {
    struct heap heap;
    struct lease_state *l;
    uint64_t id;
    bool down;
    bool is_waiting;
    bool has_no_marks; /* The cell is below PAXOS_LEVEL_STEPS. */
};

struct world {
    struct cell cells[CELLS];
    unsigned names;   /* The files n0, n1 and so on; each has its name as content. */
    unsigned watched; /* This many of the files are checked never to have two cells. */
    uint64_t now_ms, last_id;
    uint64_t clock_ahead_ms; /* Of the next movers' machine. */
    struct rng rng;
    unsigned loss_percent; /* The chance of losing an order, and of losing its answer. */
    bool lists_no_instances; /* The cells answer like release 0.4.0. */
    uint64_t orders, steps[GROUP_STEP_LAST + 1], copies;
    void (*before)(struct world *w, struct cell *to, const struct group_order *order);
    char notes[NOTES_SIZE]; /* The mover's first progress messages, and its final message. */
    struct mover_totals totals;
};

static inline void world_begin(struct world *w)
{
    *w = (struct world){.rng = {1}};
    for (struct cell *cell = w->cells; cell < w->cells + CELLS; cell++) {
        cell->heap = heap_new();
        cell->l = state_new(&cell->heap, LEASE_LIMITS_DEFAULT);
        cell->id = ++w->last_id;
    }
}

static inline void world_end(struct world *w)
{
    for (struct cell *cell = w->cells; cell < w->cells + CELLS; cell++) {
        lease_check(cell->l);
        lease_free(cell->l);
    }
}

/* Valid until the next call. */
static inline const char *name_of(unsigned number)
{
    static char name[NAME_SIZE];
    snprintf(name, sizeof name, "n%u", number);
    return name;
}

static inline bool has(const struct cell *cell, const char *name)
{
    struct lease_stat stat;
    struct bytes content;
    return lease_get(cell->l, text(name), &stat, &content) == LEASE_OK;
}

/* The member that serves the name, or would create it; CELLS: there is none. */
static inline unsigned owner(const struct world *w, const char *name)
{
    unsigned found = CELLS;
    for (unsigned i = 0; i < CELLS; i++) {
        const struct cell *cell = &w->cells[i];
        if (!cell->down && lease_group_map(cell->l) != NULL &&
            lease_group_placement(cell->l, text(name)).rc == LEASE_OK) {
            assert_int_equal(found, CELLS);
            found = i;
        }
    }
    return found;
}

/* The report is valid until the next call. */
static inline struct group_report tell(struct cell *cell, const struct group_order *order)
{
    static uint8_t encoded[GROUP_MESSAGE_MAX], answer[GROUP_MESSAGE_MAX];
    struct writer in = writer_over(encoded, sizeof encoded),
                  out = writer_over(answer, sizeof answer);
    if (group_is_query(order->step)) {
        lease_group_query(cell->l, cell->id, order, &out);
    } else {
        group_order_encode(order, &in);
        const struct lease_command command = {.type = LEASE_CMD_GROUP,
                                              .group.cell = cell->id,
                                              .order = bytes_of(encoded, in.size)};
        const enum group_verdict verdict = must(cell->l, command).verdict;
        lease_group_report(cell->l, cell->id, verdict, &out);
    }
    struct group_report report;
    assert_true(group_report_decode(bytes_of(answer, out.size), &report));
    if (order->step == GROUP_LOOK && !cell->has_no_marks) {
        struct group_recovery recovery = lease_group_recovery(cell->l);
        recovery.is_waiting = cell->is_waiting;
        group_recovery_encode(&recovery, &in);
        report.recovery = bytes_of(encoded, in.size);
    }
    return report;
}

static inline struct group_report look(struct cell *cell)
{
    return tell(cell, &(struct group_order){.step = GROUP_LOOK});
}

/* ------------------------------------------------------------------ movers */

static inline struct cell *cell_at(struct world *w, struct bytes endpoints)
{
    assert_int_equal(endpoints.size, 1);
    assert_in_range(endpoints.data[0], 'a', 'a' + CELLS - 1);
    return &w->cells[endpoints.data[0] - 'a'];
}

static inline void deliver(struct world *w, struct mover *m, const struct mover_action *action)
{
    struct cell *cell = cell_at(w, action->endpoints);
    w->orders++;
    w->steps[action->order.step]++;
    if (w->before != NULL) {
        w->before(w, cell, &action->order);
    }
    w->now_ms++;
    if (cell->down || rng_below(&w->rng, 100) < w->loss_percent) {
        mover_receive(m, w->now_ms, NULL);
        return;
    }
    struct group_order order = action->order;
    if (order.step == GROUP_NAMES && w->lists_no_instances) {
        order.names.instances = false;
    }
    const struct group_report report = tell(cell, &order);
    for (unsigned i = 0; i < w->watched && !group_is_query(action->order.step); i++) {
        owner(w, name_of(i));
    }
    mover_receive(m, w->now_ms, rng_below(&w->rng, 100) < w->loss_percent ? NULL : &report);
}

static inline void keep_note(struct world *w, const char *note)
{
    const size_t used = strlen(w->notes);
    if (used + strlen(note) + 2 <= sizeof w->notes) {
        snprintf(w->notes + used, sizeof w->notes - used, "%s\n", note);
    }
}

/* Performs one action of the mover, waiting at most `wait_ms_max`.  Returns the final action, or
 * NULL if the mover hasn't ended. */
static inline const struct mover_action *act(struct world *w, struct mover *m,
                                             uint64_t wait_ms_max)
{
    const struct mover_action *action = mover_next(m, w->now_ms, rng_next(&w->rng));
    if (action->kind == MOVER_SEND) {
        deliver(w, m, action);
    } else if (action->kind == MOVER_WAIT) {
        const uint64_t wait_ms =
            action->until_ms > w->now_ms ? action->until_ms - w->now_ms : 0;
        w->now_ms += wait_ms < wait_ms_max ? wait_ms : wait_ms_max;
    } else if (action->kind == MOVER_COPY_ACLS) {
        w->copies++;
        if (has(cell_at(w, action->source), "acl")) {
            must(cell_at(w, action->endpoints)->l, create("acl", LEASE_DIRECTORY, ""));
        }
    } else {
        keep_note(w, action->text);
    }
    return action->kind == MOVER_END ? action : NULL;
}

enum { KILLED = -1 };

/* Returns the outcome, or KILLED if the mover hasn't ended after this many orders. */
static inline int run_for(struct world *w, struct mover_goal goal, uint64_t orders)
{
    goal.wall_ms = WALL_MS + w->now_ms + w->clock_ahead_ms;
    struct mover *m = mover_create(&goal);
    assert_non_null(m);
    const uint64_t last = w->orders + orders;
    const struct mover_action *end = NULL;
    w->notes[0] = 0;
    for (unsigned actions = 0; end == NULL && w->orders < last; actions++) {
        assert_true(actions < ACTIONS_MAX);
        end = act(w, m, UINT64_MAX);
    }
    const int outcome = end == NULL ? KILLED : (int)end->outcome;
    w->totals = mover_totals(m);
    mover_destroy(m);
    return outcome;
}

static inline int run(struct world *w, struct mover_goal goal)
{
    return run_for(w, goal, ACTIONS_MAX);
}

/* Runs a mover, and asserts its outcome and that one of its messages contains `words`. */
static inline void expect(struct world *w, struct mover_goal goal, enum mover_outcome outcome,
                          const char *words)
{
    const int got = run(w, goal);
    if (got != (int)outcome || strstr(w->notes, words) == NULL) {
        fail_msg("outcome %d instead of %d with \"%s\":\n%s", got, (int)outcome, words,
                 w->notes);
    }
}

static inline void succeed(struct world *w, struct mover_goal goal)
{
    expect(w, goal, MOVER_DONE, "");
}

/* ------------------------------------------------------------------- goals */

static inline struct mover_goal goal_of(const struct world *w, enum mover_goal_kind kind,
                                        const char *name, unsigned cell)
{
    return (struct mover_goal){.kind = kind,
                               .entry = text("a"),
                               .group_name = text(kind == MOVER_CREATE ? name : ""),
                               .name = text(kind == MOVER_CREATE ? "" : name),
                               .cell = text(cell_names[cell]),
                               .id = w->cells[cell].id,
                               .endpoints = text(cell_names[cell])};
}

static inline struct mover_goal through(unsigned entry, struct mover_goal goal)
{
    goal.entry = text(cell_names[entry]);
    return goal;
}

static inline struct mover_goal adding(const struct world *w, unsigned cell)
{
    return goal_of(w, MOVER_ADD, "", cell);
}

static inline struct mover_goal removing(const struct world *w, unsigned cell)
{
    return goal_of(w, MOVER_REMOVE, "", cell);
}

static inline struct mover_goal rebalancing(const struct world *w)
{
    return goal_of(w, MOVER_REBALANCE, "", A);
}

/* The first `members` cells form a group with this many names. */
static inline void form(struct world *w, unsigned members, unsigned names)
{
    world_begin(w);
    for (; w->names < names; w->names++) {
        must(w->cells[A].l, put(name_of(w->names), name_of(w->names)));
    }
    w->watched = names <= WATCHED_MAX ? names : 0;
    for (unsigned i = 0; i < members; i++) {
        succeed(w, i == A ? goal_of(w, MOVER_CREATE, "prod", A) : adding(w, i));
    }
}

/* Returns the first test name that this cell serves. */
static inline unsigned first_in(const struct world *w, unsigned cell)
{
    unsigned number = 0;
    while (owner(w, name_of(number)) != cell) {
        number++;
        assert_true(number < w->names);
    }
    return number;
}

/* The cell is lost, and comes back from this copy of its state, which it then owns. */
static inline void restore(struct world *w, unsigned index, struct lease_state *backup)
{
    struct cell *cell = &w->cells[index];
    lease_free(cell->l);
    cell->l = backup;
    cell->id = ++w->last_id;
    lease_convert_to_new_cell(cell->l, /* floor= */ 1 << 30, /* epoch= */ 0,
                              /* closed_ms= */ 1000);
}

static inline struct lease_state *back_up(struct world *w, unsigned index)
{
    return loaded(&w->cells[index].heap, w->cells[index].l);
}

static inline void open_locks(struct cell *cell)
{
    must(cell->l, delay_over(0, 0, lease_position(cell->l).epoch));
}

/* Asserts that all members have the same map with this many cells, and nothing is under way. */
static inline const struct group_map *assert_quiet(struct world *w, unsigned member,
                                                   unsigned cells)
{
    const struct group_map *map = lease_group_map(w->cells[member].l);
    assert_non_null(map);
    assert_int_equal(map->cells_count, cells);
    for (uint32_t i = 0; i < map->cells_count; i++) {
        const struct group_report report = look(cell_at(w, map->cells[i].endpoints));
        assert_int_equal(report.cell, map->cells[i].id);
        assert_int_equal(report.membership, GROUP_MEMBER);
        assert_int_equal(report.epoch, map->epoch);
        assert_int_equal(report.seal + report.announced_count, 0);
        assert_int_equal(report.outgoing.phase, GROUP_IDLE);
        assert_int_equal(report.incoming.phase, GROUP_IDLE);
    }
    return map;
}

/* Also asserts that every name is in its default cell, and only there. */
static inline void assert_balanced(struct world *w, unsigned member, unsigned cells)
{
    const struct group_map *map = assert_quiet(w, member, cells);
    for (unsigned i = 0; i < w->names; i++) {
        const char *name = name_of(i);
        const struct cell *default_cell =
            cell_at(w, group_default_cell(map, text(name))->endpoints);
        struct lease_stat stat;
        struct bytes content;
        assert_int_equal(owner(w, name), default_cell - w->cells);
        assert_int_equal(lease_get(default_cell->l, text(name), &stat, &content), LEASE_OK);
        assert_true(bytes_equal(content, text(name)));
    }
}

#endif
