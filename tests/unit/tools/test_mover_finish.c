/* SPDX-License-Identifier: Apache-2.0
 *
 * test_mover_finish.c -- what a master's mover does with the work of a mover that has died, and
 * what it leaves to operators and living movers.
 */
#include "tests/unit/tools/mover_stories.h"

/* Does what the timeouts of the sources do. */
static void withdraw_all(struct world *w)
{
    for (struct cell *cell = w->cells; cell < w->cells + CELLS; cell++) {
        tell(cell, &(struct group_order){.step = GROUP_WITHDRAW, .cell = cell->id});
    }
}

static void assert_all_served(struct world *w, unsigned names)
{
    for (unsigned i = 0; i < names; i++) {
        const unsigned cell = owner(w, name_of(i));
        assert_int_not_equal(cell, CELLS);
        assert_true(has(&w->cells[cell], name_of(i)));
    }
}

static void test_a_master_finishes_after_any_order(void **state)
{
    (void)state;
    for (size_t i = 0; i < STORIES; i++) {
        int outcome = KILLED;
        for (uint64_t orders = 1; outcome == KILLED; orders++) {
            struct world w;
            const struct mover_goal goal = stories[i].prepare(&w);
            const unsigned master = goal.kind == MOVER_CREATE ? A : B;
            const uint64_t seals = w.steps[GROUP_SEAL];
            outcome = run_for(&w, goal, orders);
            if (w.steps[GROUP_SEAL] > seals) {
                withdraw_all(&w);
                /* Only the operator can finish a recovery that hasn't sealed all survivors. */
                if (w.steps[GROUP_MARK] > 0 && w.steps[GROUP_SEAL] == seals + 1) {
                    expect(&w, finishing(&w, master), MOVER_REFUSED, "only an operator");
                    succeed(&w, goal);
                }
                succeed(&w, finishing(&w, master));
                assert_int_equal(w.totals.moved, 0);
                assert_quiet(&w, master, lease_group_map(w.cells[master].l)->cells_count);
                assert_all_served(&w, w.names);
                assert_true(look(&w.cells[B]).highest > FLOOR || !goal.lost);
            }
            world_end(&w);
        }
    }
}

static void test_the_joining_of_a_silent_cell_is_withdrawn(void **state)
{
    (void)state;
    for (uint64_t seals = 1; seals <= 3; seals++) {
        struct world w;
        die_after(&w, add_story(&w), GROUP_SEAL, seals);
        w.cells[C].down = true;
        succeed(&w, finishing(&w, B));
        assert_quiet(&w, A, 2);
        assert_all_served(&w, NAMES);
        world_end(&w);
    }
}

static void test_a_cell_with_outdated_acls_does_not_join(void **state)
{
    (void)state;
    struct world w;
    die_after(&w, add_story(&w), GROUP_SEAL, 3);
    must(w.cells[A].l, create("acl", LEASE_DIRECTORY, ""));
    succeed(&w, finishing(&w, A));
    assert_quiet(&w, A, 2);
    assert_int_equal(look(&w.cells[C]).seal, 0);
    world_end(&w);
}

static void test_a_new_member_that_may_serve_is_awaited(void **state)
{
    (void)state;
    struct world w;
    die_after(&w, add_story(&w), GROUP_OPEN, 1);
    w.cells[C].down = true;
    expect(&w, finishing(&w, B), MOVER_UNREACHABLE, "the cell c doesn't answer");
    w.cells[C].down = false;
    succeed(&w, finishing(&w, B));
    assert_quiet(&w, A, 3);
    world_end(&w);
}

static void test_a_silent_leaver_is_not_given_up(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, NAMES);
    struct mover_goal emptying = adding(&w, C);
    emptying.has_weight = true;
    succeed(&w, emptying);
    die_after(&w, removing(&w, C), GROUP_SEAL, 1);
    w.cells[C].down = true;
    expect(&w, finishing(&w, A), MOVER_UNREACHABLE, "the cell c doesn't answer");
    world_end(&w);
}

static void test_the_work_of_a_living_mover_is_left_alone(void **state)
{
    (void)state;
    struct world w;
    const struct mover_goal pin = pin_story(&w), before = finishing(&w, A);
    die_after(&w, pin, GROUP_SEAL, 2);
    succeed(&w, before);
    assert_int_equal(w.totals.changes, 0);

    die_after(&w, pin, GROUP_FULL, 1);
    const unsigned source = owner(&w, "n0");
    struct mover_goal publishing = finishing(&w, A);
    publishing.endpoints = text("d");
    succeed(&w, publishing);
    assert_int_equal(w.totals.changes, 0);
    assert_int_equal(look(&w.cells[source]).outgoing.phase, GROUP_PENDING);
    world_end(&w);
}

static void test_endpoints_are_published_only_over_the_map_that_was_read(void **state)
{
    (void)state;
    struct world w;
    const struct mover_goal pin = pin_story(&w);
    struct mover_goal goal = finishing(&w, A);
    goal.endpoints = text("d");
    succeed(&w, pin);
    succeed(&w, goal);
    assert_int_equal(w.totals.changes, 0);
    world_end(&w);
}

static void test_a_cell_that_was_given_up_changes_nothing(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, NAMES);
    die_after(&w, goal_of(&w, MOVER_PIN, "n0", A), GROUP_SEAL, 3);
    w.cells[C].down = true;
    struct mover_goal lost = removing(&w, C);
    lost.lost = true;
    succeed(&w, lost);
    w.cells[C].down = false;
    w.watched = 0;
    expect(&w, finishing(&w, C), MOVER_REFUSED, "doesn't list this cell");
    assert_quiet(&w, A, 2);
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_master_finishes_after_any_order),
        cmocka_unit_test(test_the_joining_of_a_silent_cell_is_withdrawn),
        cmocka_unit_test(test_a_cell_with_outdated_acls_does_not_join),
        cmocka_unit_test(test_a_new_member_that_may_serve_is_awaited),
        cmocka_unit_test(test_a_silent_leaver_is_not_given_up),
        cmocka_unit_test(test_the_work_of_a_living_mover_is_left_alone),
        cmocka_unit_test(test_endpoints_are_published_only_over_the_map_that_was_read),
        cmocka_unit_test(test_a_cell_that_was_given_up_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
