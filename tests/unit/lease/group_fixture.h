/* SPDX-License-Identifier: Apache-2.0
 *
 * group_fixture.h -- the states of two cells, and helpers that send them a mover's orders.
 *
 * After each order the state is checked, and replaced by one that is loaded from its rows.
 */
#ifndef TESTS_UNIT_LEASE_GROUP_FIXTURE_H
#define TESTS_UNIT_LEASE_GROUP_FIXTURE_H

#include <stdio.h>

#include "lease/group/group.h"
#include "tests/unit/lease/reload.h"

enum { OLD = 1, NEW = 2, RESTORED = 9, SECRET = 77 };

/* The cells of maps in which all names belong in the old cell, or in the new one. */
#define ALL_OLD "cell old 1 1 a:1\ncell new 2 0 b:1\n"
#define ALL_NEW "cell old 1 0 a:1\ncell new 2 1 b:1\n"

struct cell {
    struct heap heap;
    struct lease_state *l;
    uint64_t id;
    bool reloads;
    struct group_report report; /* After the last order or query. */
    uint8_t answer[GROUP_MESSAGE_MAX];
};

struct cells {
    struct cell old, new;
    uint64_t epoch;
};

static inline struct lease_command order_command(const struct cell *cell,
                                                 struct group_order order)
{
    static uint8_t space[GROUP_MESSAGE_MAX];
    struct writer w = writer_over(space, sizeof space);
    order.cell = order.cell == 0 ? cell->id : order.cell;
    group_order_encode(&order, &w);
    assert_false(w.failed);
    return (struct lease_command){
        .type = LEASE_CMD_GROUP, .group.cell = cell->id, .order = bytes_of(space, w.size)};
}

static inline enum group_verdict tell(struct cell *cell, struct group_order order)
{
    struct writer w = writer_over(cell->answer, sizeof cell->answer);
    if (group_is_query(order.step)) {
        lease_group_query(cell->l, cell->id, &order, &w);
    } else {
        const struct lease_result result = must(cell->l, order_command(cell, order));
        lease_group_report(cell->l, cell->id, result.verdict, &w);
        lease_check(cell->l);
        if (cell->reloads) {
            reload(&cell->heap, &cell->l);
        }
    }
    assert_true(group_report_decode(bytes_of(cell->answer, w.size), &cell->report));
    return cell->report.verdict;
}

#define ORDER(...) ((struct group_order){__VA_ARGS__})
#define assert_verdict(verdict, cell, ...)                                                     \
    assert_int_equal(tell(cell, ORDER(__VA_ARGS__)), verdict)
#define assert_done(cell, ...) assert_verdict(GROUP_DONE, cell, __VA_ARGS__)

/* ----------------------------------------------------------------- changes */

static inline struct group_order seal_order(uint64_t epoch, const char *cells)
{
    static char map[256];
    snprintf(map, sizeof map, "group prod\nepoch %u\n%s", (unsigned)epoch, cells);
    return ORDER(.step = GROUP_SEAL, .seal.map = text(map), .seal.known_epoch = epoch - 1,
                 .seal.nonce = epoch);
}

static inline void seal_both(struct cells *c, const char *cells)
{
    c->epoch++;
    assert_int_equal(tell(&c->old, seal_order(c->epoch, cells)), GROUP_DONE);
    assert_int_equal(tell(&c->new, seal_order(c->epoch, cells)), GROUP_DONE);
}

static inline enum group_verdict assign(struct cell *cell, const char *name, uint64_t holder)
{
    uint8_t space[64];
    struct writer w = writer_over(space, sizeof space);
    write_u64(&w, holder);
    write_u8(&w, (uint8_t)strlen(name));
    write_raw(&w, name, strlen(name));
    return tell(cell, ORDER(.step = GROUP_ASSIGN, .assign.seal = cell->report.seal,
                            .assign.entries = bytes_of(space, w.size)));
}

static inline void open_both(struct cells *c, uint8_t adopt)
{
    assert_done(&c->old, .step = GROUP_LOOK);
    assert_done(&c->new, .step = GROUP_LOOK);
    const uint64_t a = c->old.report.highest, b = c->new.report.highest;
    struct cell *const both[] = {&c->old, &c->new};
    for (int i = 0; i < 2; i++) {
        assert_done(both[i], .step = GROUP_OPEN, .open.seal = both[i]->report.seal,
                    .open.revision_floor = a > b ? a : b, .open.adopt = adopt);
    }
}

/* The cell is lost, and its state becomes that of a new cell whose locks are open again. */
static inline void restore(struct cell *cell, bool opens_locks)
{
    lease_convert_to_new_cell(cell->l, UINT64_C(1) << 50, /* epoch= */ 0,
                              /* closed_ms= */ 1000);
    cell->id = RESTORED;
    lease_check(cell->l);
    if (opens_locks) {
        must(cell->l, delay_over(0, 0, lease_position(cell->l).epoch));
    }
}

/* ------------------------------------------------------------------- moves */

static inline struct lease_command bind_to(uint64_t session, uint64_t request, uint64_t cell,
                                           uint64_t partner)
{
    return (struct lease_command){.type = LEASE_CMD_BIND,
                                  .session = session,
                                  .request = request,
                                  .bind.cell = cell,
                                  .bind.partner = partner};
}

/* Announces and freezes the directory, and returns the number of the migration. */
static inline uint64_t freeze(struct cell *from, const struct cell *to, const char *name)
{
    assert_done(from, .step = GROUP_ANNOUNCE, .name = text(name), .peer = to->id);
    assert_done(from, .step = GROUP_FREEZE, .name = text(name));
    return from->report.outgoing.number;
}

/* Copies the payload of the frozen directory to the cell `to`, but doesn't send FULL. */
static inline struct group_ticket copy(struct cell *from, struct cell *to)
{
    assert_done(from, .step = GROUP_LOOK);
    const struct group_migration move = from->report.outgoing;
    assert_done(to, .step = GROUP_EXPECT, .name = move.name, .peer = from->id,
                .migration = move.number, .expect.epoch = from->report.epoch,
                .ticket.secret = SECRET);
    const struct group_ticket ticket = to->report.incoming.ticket;
    for (uint32_t i = 0; i < move.pieces; i++) {
        assert_done(from, .step = GROUP_READ, .migration = move.number, .read.index = i);
        assert_done(to, .step = GROUP_PIECE, .ticket = ticket, .piece.index = i,
                    .piece.data = from->report.piece);
    }
    return ticket;
}

static inline struct group_ticket fill(struct cell *from, struct cell *to)
{
    const struct group_ticket ticket = copy(from, to);
    assert_done(to, .step = GROUP_FULL, .ticket = ticket);
    return ticket;
}

static inline struct group_ticket give(struct cell *from, struct cell *to, const char *name)
{
    const uint64_t number = freeze(from, to, name);
    const struct group_ticket ticket = fill(from, to);
    assert_done(from, .step = GROUP_GIVE, .migration = number, .peer = to->id, .ticket = ticket);
    return ticket;
}

static inline void move(struct cell *from, struct cell *to, const char *name)
{
    const struct group_ticket ticket = give(from, to, name);
    assert_done(to, .step = GROUP_TAKE, .ticket = ticket);
    assert_done(from, .step = GROUP_ACK, .migration = from->report.outgoing.number);
}

/* ----------------------------------------------------------------- looking */

static inline struct lease_placement placement_of(const struct cell *cell, const char *path)
{
    return lease_group_placement(cell->l, text(path));
}

#define assert_served(cell, path) assert_int_equal(placement_of(cell, path).rc, LEASE_OK)
#define assert_moved(at, path, to)                                                                 \
    do {                                                                                           \
        assert_int_equal(placement_of(at, path).rc, LEASE_MOVED);                                  \
        assert_int_equal(placement_of(at, path).cell, to);                                         \
    } while (0)
#define assert_rc(expected, cell, command)                                                     \
    assert_int_equal(apply((cell)->l, command).rc, expected)

/* Returns the metadata of a node, with instance 0 if the node is missing. */
static inline struct lease_stat stat_of(const struct cell *cell, const char *path)
{
    struct lease_stat stat = {0};
    struct bytes content;
    lease_get(cell->l, text(path), &stat, &content);
    return stat;
}

/* -------------------------------------------------------------------- life */

static inline int two_cells(void **state)
{
    struct cells *c = calloc(1, sizeof *c);
    struct cell *const both[] = {&c->old, &c->new};
    for (int i = 0; i < 2; i++) {
        both[i]->heap = heap_new();
        both[i]->l = state_new(&both[i]->heap, LEASE_LIMITS_DEFAULT);
        both[i]->id = i == 0 ? OLD : NEW;
        both[i]->reloads = true;
    }
    *state = c;
    return 0;
}

/* A group in which the old cell has web/ and web/lock. */
static inline int group_of_two(void **state)
{
    two_cells(state);
    struct cells *c = *state;
    must(c->old.l, create("web", LEASE_DIRECTORY, ""));
    must(c->old.l, put("web/lock", "first"));
    seal_both(c, ALL_OLD);
    open_both(c, /* adopt= */ 0);
    return 0;
}

static inline int free_cells(void **state)
{
    struct cells *c = *state;
    lease_free(c->old.l);
    lease_free(c->new.l);
    const size_t used = c->old.heap.used + c->new.heap.used;
    free(c);
    return used == 0 ? 0 : 1;
}

#define group_test(test) cmocka_unit_test_setup_teardown(test, group_of_two, free_cells)

#endif
