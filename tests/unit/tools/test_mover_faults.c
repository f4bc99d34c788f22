/* SPDX-License-Identifier: Apache-2.0
 *
 * test_mover_faults.c -- movers that die after any order, lose answers or run side by side, and
 * cells that are lost or restored at any point of a move.
 */
#include "tests/unit/tools/mover_stories.h"

enum { SEEDS = 60 };

/* A removal that has ended finds no such cell. */
static void finish(struct world *w, struct mover_goal goal)
{
    const int outcome = run(w, goal);
    if (outcome != MOVER_DONE && (goal.kind != MOVER_REMOVE || outcome != MOVER_NOT_FOUND)) {
        fail_msg("outcome %d: %s", outcome, w->notes);
    }
}

static void test_repeating_finishes_after_any_order(void **state)
{
    (void)state;
    for (size_t i = 0; i < STORIES; i++) {
        int outcome = KILLED;
        for (uint64_t orders = 1; outcome == KILLED; orders++) {
            struct world w;
            const struct mover_goal goal = stories[i].prepare(&w);
            outcome = run_for(&w, goal, orders);
            finish(&w, goal);
            assert_balanced(&w, stories[i].member, stories[i].cells);
            assert_true(look(&w.cells[B]).highest > FLOOR || !goal.lost);
            world_end(&w);
        }
        assert_int_equal(outcome, MOVER_DONE);
    }
}

static void test_a_plain_move_finishes_an_interrupted_add(void **state)
{
    (void)state;
    int outcome = KILLED;
    for (uint64_t orders = 1; outcome == KILLED; orders++) {
        struct world w;
        const struct mover_goal goal = add_story(&w);
        const uint64_t seals = w.steps[GROUP_SEAL];
        outcome = run_for(&w, goal, orders);
        const bool begun = w.steps[GROUP_SEAL] > seals;
        succeed(&w, rebalancing(&w));
        w.names = begun ? w.names : NAMES;
        assert_balanced(&w, A, begun ? 3 : 2);
        world_end(&w);
    }
}

/* The map that b has kept lists only a, and the change that brings b back completes the removal of
 * a.  With weight 0, b can leave again in a single change. */
static struct mover_goal return_story(struct world *w, uint32_t weight)
{
    form(w, 2, NAMES);
    succeed(w, removing(w, B));
    succeed(w, adding(w, C));
    /* Two seals belong to the change that drains a, and two more to the one that removes it. */
    die_after(w, removing(w, A), GROUP_SEAL, 4);
    struct mover_goal goal = through(C, adding(w, B));
    goal.has_weight = true;
    goal.weight = weight;
    return goal;
}

static void test_a_former_member_returns_as_the_last_cell_it_knew_leaves(void **state)
{
    (void)state;
    int outcome = KILLED;
    for (uint64_t orders = 1; outcome == KILLED; orders++) {
        struct world w;
        const struct mover_goal goal = return_story(&w, /* weight= */ 1);
        outcome = run_for(&w, goal, orders);
        succeed(&w, goal);
        assert_balanced(&w, B, 2);
        world_end(&w);
    }
}

static void test_a_half_returned_member_is_removed_again(void **state)
{
    (void)state;
    int outcome = KILLED;
    for (uint64_t orders = 1; outcome == KILLED; orders++) {
        struct world w;
        die_after(&w, return_story(&w, /* weight= */ 0), GROUP_OPEN, 1);
        const struct mover_goal goal = through(C, removing(&w, B));
        outcome = run_for(&w, goal, orders);
        finish(&w, goal);
        if (strstr(w.notes, "finish it through that cell") != NULL) {
            finish(&w, through(B, goal));
        }
        assert_balanced(&w, C, 1);
        assert_int_equal(look(&w.cells[B]).seal, 0);
        world_end(&w);
    }
}

static void test_two_movers_that_lose_messages(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct world w;
        const size_t story = seed % STORIES;
        const struct mover_goal goal = stories[story].prepare(&w);
        struct mover *movers[2] = {mover_create(&goal), mover_create(&goal)};
        const struct mover_action *ends[2] = {NULL, NULL};
        w.rng = (struct rng){seed};
        w.loss_percent = 10;
        while (ends[0] == NULL || ends[1] == NULL) {
            const size_t i = rng_below(&w.rng, 2);
            ends[i] = ends[i] != NULL ? ends[i] : act(&w, movers[i], /* wait_ms_max= */ 20);
        }
        assert_true(ends[0]->outcome == MOVER_DONE || ends[1]->outcome == MOVER_DONE);
        mover_destroy(movers[0]);
        mover_destroy(movers[1]);
        w.loss_percent = 0;
        finish(&w, goal);
        assert_balanced(&w, stories[story].member, stories[story].cells);
        world_end(&w);
    }
}

/* ------------------------------------------------------------- lost cells */

/* Stops a migration of n0 from b to c after this many orders.  Returns false if it had ended. */
static bool interrupt_move(struct world *w, uint64_t orders)
{
    form(w, 3, NAMES);
    succeed(w, goal_of(w, MOVER_MOVE, "n0", B));
    return run_for(w, goal_of(w, MOVER_MOVE, "n0", C), orders) == KILLED;
}

static void test_restore_of_either_or_both_cells_during_a_move(void **state)
{
    (void)state;
    for (unsigned which = 1; which <= 3; which++) {
        bool interrupted = true;
        for (uint64_t orders = 8; interrupted; orders++) {
            struct world w;
            interrupted = interrupt_move(&w, orders);
            for (unsigned cell = B; cell <= C; cell++) {
                if ((which & cell) != 0) {
                    restore(&w, cell, back_up(&w, cell));
                    open_locks(&w.cells[cell]);
                }
            }
            expect(&w, rebalancing(&w), MOVER_REFUSED, "was restored");
            succeed(&w, adding(&w, which == C ? C : B));
            assert_balanced(&w, A, 3);
            world_end(&w);
        }
    }
}

/* One command readmits both, also if the newest map of the survivor lacks the leaving cell. */
static void test_restore_of_two_cells_during_a_removal(void **state)
{
    (void)state;
    bool is_member = true;
    for (uint64_t orders = 8; is_member; orders++) {
        struct world w;
        form(&w, 3, NAMES);
        (void)run_for(&w, removing(&w, C), orders);
        for (unsigned cell = A; cell <= C; cell++) {
            const struct group_map *map = lease_group_map(w.cells[cell].l);
            is_member = is_member && map != NULL && map->cells_count == 3;
        }
        for (unsigned cell = B; is_member && cell <= C; cell++) {
            restore(&w, cell, back_up(&w, cell));
            open_locks(&w.cells[cell]);
        }
        if (is_member) {
            succeed(&w, adding(&w, B));
            succeed(&w, removing(&w, C));
            assert_balanced(&w, A, 2);
        }
        world_end(&w);
    }
}

/* The name survives whenever the other cell has the directory or its complete payload. */
static void test_loss_of_either_cell_during_a_move(void **state)
{
    (void)state;
    for (unsigned lost = B; lost <= C; lost++) {
        bool interrupted = true;
        for (uint64_t orders = 8; interrupted; orders++) {
            struct world w;
            interrupted = interrupt_move(&w, orders);
            struct cell *other = &w.cells[B + C - lost];
            const struct group_report report = look(other);
            const bool whole = has(other, "n0") || report.outgoing.phase == GROUP_COMMITTED ||
                               report.incoming.phase == GROUP_COMMITTED;
            struct mover_goal goal = removing(&w, lost);
            const uint64_t begin_ms = w.now_ms;
            goal.lost = w.cells[lost].down = true;
            succeed(&w, goal);
            assert_true(w.now_ms - begin_ms >= MOVER_LOST_MS);
            assert_quiet(&w, A, 2);
            assert_int_equal(has(&w.cells[owner(&w, "n0")], "n0"), whole);

            w.watched = 0;
            w.cells[lost].down = false;
            expect(&w, adding(&w, lost), MOVER_REFUSED, "removed as lost");
            world_end(&w);
        }
    }
}

static void open_locks_later(struct world *w, struct cell *to, const struct group_order *order)
{
    assert_int_not_equal(order->step, GROUP_SEAL);
    if (to == &w->cells[B] && w->now_ms > 2 * (uint64_t)MOVER_LOST_MS) {
        open_locks(to);
        w->before = NULL;
    }
}

static void test_one_cell_restored_and_another_lost(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, 0);
    restore(&w, B, back_up(&w, B));
    w.cells[C].down = true;
    w.before = open_locks_later;
    struct mover_goal goal = adding(&w, B);
    expect(&w, goal, MOVER_UNREACHABLE, "the cell c");
    const struct bytes also_lost = text("c");
    goal.lost_cells = &also_lost;
    goal.lost_count = 1;
    expect(&w, goal, MOVER_DONE, "waiting for the locks of b");
    assert_non_null(strstr(w.notes, "lock of the lost cell"));
    assert_true(look(&w.cells[A]).highest > FLOOR);
    assert_quiet(&w, A, 2);
    world_end(&w);
}

static void test_numbers_that_have_overtaken_the_clock(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, NAMES);
    struct lease_state *backup = back_up(&w, B);
    restore(&w, A, back_up(&w, A));
    open_locks(&w.cells[A]);
    succeed(&w, adding(&w, A));
    /* Only b and c see these moves, and both are restored with the clock that a had. */
    struct lease_state *other_backup = back_up(&w, C);
    for (unsigned i = 0; i < 40; i++) {
        succeed(&w, goal_of(&w, MOVER_MOVE, "n0", B + i % 2));
    }
    const uint64_t issued = look(&w.cells[C]).highest;
    restore(&w, B, backup);
    restore(&w, C, other_backup);
    open_locks(&w.cells[B]);
    open_locks(&w.cells[C]);
    succeed(&w, adding(&w, B));
    assert_true(look(&w.cells[B]).highest > issued);
    world_end(&w);
}

static void test_backup_from_before_the_cell_joined(void **state)
{
    (void)state;
    struct world w;
    form(&w, 0, NAMES);
    struct lease_state *backup = back_up(&w, A);
    succeed(&w, goal_of(&w, MOVER_CREATE, "prod", A));
    succeed(&w, adding(&w, B));
    assert_true(w.totals.moved > 0);
    restore(&w, A, backup);
    open_locks(&w.cells[A]);
    struct mover_goal goal = through(B, adding(&w, A));
    expect(&w, goal, MOVER_REFUSED, "--restored");
    goal.restored = true;
    expect(&w, goal, MOVER_DONE, "lock of the lost cell");
    assert_int_equal(w.totals.moved, 0);
    assert_balanced(&w, A, 2);
    world_end(&w);
}

static void test_backup_from_before_another_cell_joined(void **state)
{
    (void)state;
    struct world w;
    form(&w, 1, NAMES);
    struct lease_state *backup = back_up(&w, A);
    succeed(&w, adding(&w, B));
    restore(&w, A, backup);
    open_locks(&w.cells[A]);
    expect(&w, adding(&w, A), MOVER_REFUSED, "--no-survivor");
    succeed(&w, through(B, adding(&w, A)));
    assert_balanced(&w, A, 2);

    for (unsigned cell = A; cell <= B; cell++) {
        restore(&w, cell, back_up(&w, cell));
        open_locks(&w.cells[cell]);
    }
    struct mover_goal goal = adding(&w, A);
    expect(&w, goal, MOVER_REFUSED, "--no-survivor");
    goal.no_survivor = true;
    succeed(&w, goal);
    assert_balanced(&w, A, 2);
    world_end(&w);
}

static void test_a_restored_entry_cell_is_named_in_messages(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, NAMES);
    restore(&w, A, back_up(&w, A));
    restore(&w, B, back_up(&w, B));
    open_locks(&w.cells[B]);
    expect(&w, through(A, adding(&w, B)), MOVER_REFUSED, "waiting for the locks of a, which");
    open_locks(&w.cells[A]);
    succeed(&w, through(A, adding(&w, B)));
    assert_balanced(&w, A, 3);
    world_end(&w);
}

static void test_a_copy_does_not_replace_a_cell_that_lives(void **state)
{
    (void)state;
    struct world w;
    form(&w, 2, NAMES);
    restore(&w, D, loaded(&w.cells[D].heap, w.cells[B].l));
    struct mover_goal goal = adding(&w, D);
    goal.cell = text("b");
    expect(&w, goal, MOVER_REFUSED, "still answers");
    open_locks(&w.cells[D]);
    w.cells[B].down = true;
    succeed(&w, goal);
    assert_balanced(&w, A, 2);
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_repeating_finishes_after_any_order),
        cmocka_unit_test(test_a_plain_move_finishes_an_interrupted_add),
        cmocka_unit_test(test_a_former_member_returns_as_the_last_cell_it_knew_leaves),
        cmocka_unit_test(test_a_half_returned_member_is_removed_again),
        cmocka_unit_test(test_two_movers_that_lose_messages),
        cmocka_unit_test(test_restore_of_either_or_both_cells_during_a_move),
        cmocka_unit_test(test_loss_of_either_cell_during_a_move),
        cmocka_unit_test(test_restore_of_two_cells_during_a_removal),
        cmocka_unit_test(test_one_cell_restored_and_another_lost),
        cmocka_unit_test(test_numbers_that_have_overtaken_the_clock),
        cmocka_unit_test(test_backup_from_before_the_cell_joined),
        cmocka_unit_test(test_backup_from_before_another_cell_joined),
        cmocka_unit_test(test_a_restored_entry_cell_is_named_in_messages),
        cmocka_unit_test(test_a_copy_does_not_replace_a_cell_that_lives),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
