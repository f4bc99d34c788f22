/* SPDX-License-Identifier: Apache-2.0
 *
 * test_mover_twophase.c -- the mover and the reservations of transactions between cells.
 */
#include "lease/twophase/twophase.h"
#include "tests/unit/lease/txn_commands.h"
#include "tests/unit/tools/mover_fixture.h"

enum { NAMES = 12, REFUSALS = 5 };

static struct {
    struct cell *cell;
    enum group_step step;
    unsigned refusals; /* This many more orders of that step find the reservation. */
} plot;

static void apply_message(struct cell *cell, struct lease_command command,
                          struct twophase_message message)
{
    uint8_t space[256];
    struct writer w = writer_over(space, sizeof space);
    twophase_message_encode(&message, &w);
    command.content = bytes_of(space, w.size);
    must(cell->l, command);
}

static void reserve(struct cell *cell, const struct cell *coordinator, const char *name)
{
    struct lease_command command = txn(NONE, THEN(put(name, name)), NONE);
    command.type = LEASE_CMD_RESERVE;
    apply_message(cell, command,
                  (struct twophase_message){
                      .step = TWOPHASE_PREPARE, .to = cell->id, .id = {coordinator->id, 0, 1}});
    assert_int_equal(lease_twophase_counts(cell->l).reservations, 1);
}

static void commit_in_time(struct world *w, struct cell *to, const struct group_order *order)
{
    (void)w;
    struct lease_reservation r;
    if (to == plot.cell && order->step == plot.step && lease_reservation_next(to->l, 0, &r) &&
        plot.refusals-- == 0) {
        apply_message(to, (struct lease_command){.type = LEASE_CMD_TWOPHASE_STEP},
                      (struct twophase_message){.step = TWOPHASE_COMMIT,
                                                .id = r.id,
                                                .reservation = r.number,
                                                .succeeded = true});
    }
}

static void plan_commit(struct world *w, unsigned cell, enum group_step step)
{
    plot.cell = &w->cells[cell];
    plot.step = step;
    plot.refusals = REFUSALS;
    w->before = commit_in_time;
}

/* A name that doesn't exist, and would be in this cell. */
static unsigned missing_in(const struct world *w, unsigned cell)
{
    unsigned number = w->names;
    while (owner(w, name_of(number)) != cell) {
        number++;
    }
    return number;
}

static void test_a_move_waits_for_the_decision(void **state)
{
    (void)state;
    struct world w;
    char name[NAME_SIZE];
    form(&w, 2, NAMES);
    snprintf(name, sizeof name, "%s", name_of(first_in(&w, B)));
    reserve(&w.cells[B], &w.cells[A], name);
    expect(&w, goal_of(&w, MOVER_MOVE, name, A), MOVER_CONTENDED, "transaction between cells");
    assert_int_equal(owner(&w, name), B);

    plan_commit(&w, B, GROUP_FREEZE);
    const uint64_t begin_ms = w.now_ms;
    succeed(&w, goal_of(&w, MOVER_MOVE, name, A));
    assert_int_equal(owner(&w, name), A);
    /* The cell keeps new transactions away only for a moment, so the mover doesn't back off. */
    assert_true(w.now_ms - begin_ms < UINT64_C(25) * REFUSALS);
    assert_quiet(&w, A, 2);
    world_end(&w);
}

static void test_a_change_finds_the_name_that_a_txn_creates(void **state)
{
    (void)state;
    struct world w;
    char name[NAME_SIZE];
    form(&w, 2, NAMES);
    snprintf(name, sizeof name, "%s", name_of(missing_in(&w, B)));
    reserve(&w.cells[B], &w.cells[A], name);
    plan_commit(&w, B, GROUP_SEAL);
    succeed(&w, removing(&w, B));
    assert_true(has(&w.cells[A], name));
    assert_balanced(&w, A, 1);
    world_end(&w);
}

static void test_lost_coordinators_hold_up_no_change(void **state)
{
    (void)state;
    struct world w;
    char name[NAME_SIZE];
    form(&w, 3, NAMES);
    snprintf(name, sizeof name, "%s", name_of(missing_in(&w, A)));
    reserve(&w.cells[A], &w.cells[C], name);
    w.cells[B].down = true;
    w.cells[C].down = true;
    struct mover_goal goal = removing(&w, B);
    goal.lost = true;
    const struct bytes also_lost = text("c");
    goal.lost_cells = &also_lost;
    goal.lost_count = 1;
    succeed(&w, goal);
    assert_int_equal(lease_twophase_counts(w.cells[A].l).reservations, 0);
    assert_false(has(&w.cells[A], name));
    assert_quiet(&w, A, 1);
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_move_waits_for_the_decision),
        cmocka_unit_test(test_a_change_finds_the_name_that_a_txn_creates),
        cmocka_unit_test(test_lost_coordinators_hold_up_no_change),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
