/* SPDX-License-Identifier: Apache-2.0
 *
 * test_mover_duplicates.c -- a readmission deletes only those restored copies that are outdated,
 * unless the operator allows more.
 */
#include "tests/unit/tools/mover_stories.h"

static void assert_content(const struct cell *cell, const char *expected)
{
    struct lease_stat stat;
    struct bytes content;
    assert_int_equal(lease_get(cell->l, text("n0"), &stat, &content), LEASE_OK);
    assert_true(bytes_equal(content, text(expected)));
}

static void assert_served(const struct world *w, const char *expected)
{
    assert_content(&w->cells[owner(w, "n0")], expected);
}

static void restore_open(struct world *w, unsigned cell, struct lease_state *backup)
{
    restore(w, cell, backup);
    open_locks(&w->cells[cell]);
    w->cells[cell].down = false;
}

static struct mover_goal giving_up(struct world *w, unsigned cell)
{
    struct mover_goal goal = removing(w, cell);
    goal.lost = w->cells[cell].down = true;
    return goal;
}

static struct mover_goal discarding(struct mover_goal goal)
{
    goal.discards_duplicates = true;
    return goal;
}

static void create_again(struct world *w)
{
    must(w->cells[owner(w, "n0")].l, put("n0", "again"));
}

/* The group has given b up, and with it n0.  Then b was restored. */
static void restore_after_giving_up(struct world *w)
{
    form(w, 3, NAMES);
    succeed(w, goal_of(w, MOVER_MOVE, "n0", B));
    struct lease_state *backup = back_up(w, B);
    succeed(w, giving_up(w, B));
    restore_open(w, B, backup);
}

/* b was replaced from a backup that lacks n0, and then restored from a later one that has it. */
static void restore_after_replacing(struct world *w)
{
    form(w, 3, NAMES);
    succeed(w, goal_of(w, MOVER_PIN, "n0", A));
    struct lease_state *earlier = back_up(w, B);
    succeed(w, goal_of(w, MOVER_MOVE, "n0", B));
    struct lease_state *later = back_up(w, B);
    restore_open(w, B, earlier);
    succeed(w, adding(w, B));
    restore_open(w, B, later);
}

/* After the backup of b, n0 moved to a cell that joined, and was then given up. */
static void restore_after_giving_up_another(struct world *w)
{
    form(w, 3, NAMES);
    succeed(w, goal_of(w, MOVER_MOVE, "n0", B));
    struct lease_state *backup = back_up(w, B);
    succeed(w, adding(w, D));
    succeed(w, goal_of(w, MOVER_PIN, "n0", A));
    succeed(w, goal_of(w, MOVER_MOVE, "n0", D));
    succeed(w, giving_up(w, D));
    restore_open(w, B, backup);
}

/* n0 is lost in a second recovery.  The first one's clock was so far ahead that the second one
 * hardly raises the counters. */
static void restore_after_two_recoveries(struct world *w)
{
    form(w, 4, 0);
    w->clock_ahead_ms = MOVER_LOST_MS - 1000;
    succeed(w, giving_up(w, C));
    must(w->cells[owner(w, "n0")].l, put("n0", "n0"));
    succeed(w, goal_of(w, MOVER_PIN, "n0", B));
    struct lease_state *backup = back_up(w, B);
    succeed(w, goal_of(w, MOVER_PIN, "n0", D));
    w->clock_ahead_ms = 0;
    succeed(w, giving_up(w, D));
    succeed(w, goal_of(w, MOVER_PIN, "n0", A));
    restore_open(w, B, backup);
}

static void (*const mishaps[])(struct world *) = {restore_after_giving_up, restore_after_replacing,
                                                  restore_after_giving_up_another};

enum { MISHAPS = sizeof mishaps / sizeof mishaps[0] };

static void test_a_name_that_was_created_again_is_refused_at_once(void **state)
{
    (void)state;
    for (size_t i = 0; i < MISHAPS; i++) {
        struct world w;
        mishaps[i](&w);
        create_again(&w);
        restore(&w, B, back_up(&w, B)); /* Its locks are closed. */
        const uint64_t seals = w.steps[GROUP_SEAL];
        expect(&w, adding(&w, B), MOVER_REFUSED, "n0: both");
        assert_null(strstr(w.notes, "waiting"));
        assert_int_equal(w.steps[GROUP_SEAL], seals);
        open_locks(&w.cells[B]);
        expect(&w, discarding(adding(&w, B)), MOVER_DONE, "n0: keeping the copy");
        assert_quiet(&w, A, 3);
        assert_served(&w, "again");
        world_end(&w);
    }
}

static void test_a_loss_shows_although_the_clocks_differ(void **state)
{
    (void)state;
    struct world w;
    restore_after_two_recoveries(&w);
    create_again(&w);
    expect(&w, adding(&w, B), MOVER_REFUSED, "n0: both");
    world_end(&w);
}

static void create_before_seal(struct world *w, struct cell *to, const struct group_order *order)
{
    (void)to;
    if (order->step == GROUP_SEAL) {
        create_again(w);
        w->before = NULL;
    }
}

static void test_a_name_that_is_created_at_the_last_moment(void **state)
{
    (void)state;
    for (size_t i = 0; i < MISHAPS; i++) {
        struct world w;
        mishaps[i](&w);
        w.before = create_before_seal;
        expect(&w, adding(&w, B), MOVER_REFUSED, "--discard-duplicates");
        if (mishaps[i] == restore_after_giving_up) {
            assert_quiet(&w, A, 2);
        } else {
            assert_non_null(strstr(w.notes, "no top-level name can be created"));
        }
        (void)run(&w, finishing(&w, A));
        assert_content(&w.cells[B], "n0");

        must(w.cells[has(&w.cells[A], "n0") ? A : C].l, delete_any("n0"));
        succeed(&w, adding(&w, B));
        assert_served(&w, "n0");
        world_end(&w);
    }
}

static void test_a_master_that_finishes_the_change_deletes_nothing(void **state)
{
    (void)state;
    struct world w;
    restore_after_giving_up(&w);
    w.before = create_before_seal;
    die_after(&w, adding(&w, B), GROUP_SEAL, 3);
    expect(&w, finishing(&w, A), MOVER_DONE, "wasn't readmitted");
    assert_quiet(&w, A, 2);
    assert_content(&w.cells[B], "n0");
    assert_served(&w, "again");
    world_end(&w);
}

static void test_giving_another_cell_up_readmits_under_the_same_rule(void **state)
{
    (void)state;
    struct world w;
    restore_after_replacing(&w);
    create_again(&w);
    expect(&w, giving_up(&w, C), MOVER_REFUSED, "n0: both a and b");
    assert_content(&w.cells[B], "n0");
    succeed(&w, discarding(giving_up(&w, C)));
    assert_quiet(&w, A, 2);
    assert_served(&w, "again");
    world_end(&w);
}

static void test_an_outdated_copy_needs_no_consent(void **state)
{
    (void)state;
    struct world w;
    expect(&w, readmit_story(&w), MOVER_DONE, "keeping the copy in c, and deleting");
    assert_balanced(&w, A, 3);
    world_end(&w);
}

static void test_a_name_that_was_deleted_on_purpose_needs_no_consent(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, NAMES);
    succeed(&w, goal_of(&w, MOVER_PIN, "n0", B));
    struct lease_state *backup = back_up(&w, B);
    succeed(&w, goal_of(&w, MOVER_PIN, "n0", A));
    must(w.cells[A].l, delete_any("n0"));
    create_again(&w);
    restore_open(&w, B, backup);
    succeed(&w, adding(&w, B));
    assert_served(&w, "again");
    world_end(&w);
}

static void test_the_group_may_have_its_copy_from_an_older_backup(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, NAMES);
    succeed(&w, goal_of(&w, MOVER_PIN, "n0", A));
    succeed(&w, goal_of(&w, MOVER_MOVE, "n0", B));
    struct lease_state *earlier = back_up(&w, B);
    must(w.cells[B].l, put("n0", "newer"));
    struct lease_state *later = back_up(&w, B);
    restore_open(&w, B, earlier);
    succeed(&w, adding(&w, B));
    restore_open(&w, B, later);
    expect(&w, adding(&w, B), MOVER_REFUSED, "n0: both a and b");
    assert_content(&w.cells[B], "newer");
    world_end(&w);
}

static void test_the_group_may_have_its_copy_from_another_cells_older_backup(void **state)
{
    (void)state;
    struct world w;
    form(&w, 2, NAMES);
    succeed(&w, goal_of(&w, MOVER_PIN, "n0", A));
    struct lease_state *earlier = back_up(&w, A);
    succeed(&w, goal_of(&w, MOVER_PIN, "n0", B));
    must(w.cells[B].l, put("n0", "newer"));
    struct lease_state *later = back_up(&w, B);
    succeed(&w, goal_of(&w, MOVER_PIN, "n0", A));
    restore_open(&w, A, earlier);
    succeed(&w, adding(&w, A));
    restore_open(&w, B, later);
    expect(&w, adding(&w, B), MOVER_REFUSED, "n0: both a and b");
    assert_content(&w.cells[B], "newer");
    world_end(&w);
}

static void test_cells_that_list_no_instance_numbers(void **state)
{
    (void)state;
    struct world w;
    restore_after_giving_up(&w);
    create_again(&w);
    w.lists_no_instances = true;
    expect(&w, adding(&w, B), MOVER_REFUSED, "n0: both");
    world_end(&w);

    const struct mover_goal goal = readmit_story(&w);
    w.lists_no_instances = true;
    succeed(&w, goal);
    assert_balanced(&w, A, 3);
    world_end(&w);
}

/* n0 moves from `older` to `newer` between their backups.  Then both are restored. */
static void restore_both(struct world *w, unsigned older, unsigned newer, enum mover_goal_kind move)
{
    form(w, 3, NAMES);
    succeed(w, goal_of(w, MOVER_MOVE, "n0", older));
    struct lease_state *backup = back_up(w, older);
    succeed(w, goal_of(w, move, "n0", newer));
    must(w->cells[newer].l, put("n0", "newer"));
    restore_open(w, older, backup);
    restore_open(w, newer, back_up(w, newer));
}

static void test_the_backup_with_the_higher_epoch_keeps_the_name(void **state)
{
    (void)state;
    for (unsigned older = B; older <= C; older++) {
        struct world w;
        restore_both(&w, older, B + C - older, MOVER_PIN);
        succeed(&w, adding(&w, older));
        assert_served(&w, "newer");
        world_end(&w);
    }
}

static void test_the_operator_orders_backups_of_one_epoch(void **state)
{
    (void)state;
    for (unsigned newer = B; newer <= C; newer++) {
        struct world w;
        restore_both(&w, B + C - newer, newer, MOVER_MOVE);
        expect(&w, adding(&w, B), MOVER_REFUSED, "newest backup first");
        assert_content(&w.cells[newer], "newer");
        succeed(&w, discarding(adding(&w, newer)));
        assert_served(&w, "newer");
        world_end(&w);
    }
}

static void test_a_cell_that_was_given_up_may_have_the_newer_copy(void **state)
{
    (void)state;
    struct world w;
    restore_both(&w, B, C, MOVER_PIN);
    succeed(&w, giving_up(&w, C));
    assert_served(&w, "n0");
    w.cells[C].down = false;
    expect(&w, adding(&w, C), MOVER_REFUSED, "n0: both");
    assert_content(&w.cells[C], "newer");
    world_end(&w);
}

static void test_a_removal_prefers_the_cell_at_its_endpoints(void **state)
{
    (void)state;
    struct world w;
    restore_both(&w, B, C, MOVER_MOVE);
    const struct group_cell entry = {
        .name = text("c"), .id = w.cells[C].id, .endpoints = text("c")};
    struct mover_goal goal = through(C, giving_up(&w, A));
    goal.no_survivor = true;
    goal.restored_cells = &entry;
    goal.restored_count = 1;
    expect(&w, goal, MOVER_REFUSED, "newest backup as --endpoints");
    succeed(&w, discarding(goal));
    assert_served(&w, "newer");
    world_end(&w);
}

static void stall_while_deleting(struct world *w, struct cell *to, const struct group_order *order)
{
    if (order->step == GROUP_ASSIGN && order->assign.restored) {
        to->down = w->now_ms < MOVER_LOST_MS + 2 * MOVER_TIMEOUT_MS_DEFAULT;
    }
}

static void test_a_readmission_outwaits_the_deletion_of_a_large_copy(void **state)
{
    (void)state;
    struct world w;
    struct mover_goal goal = readmit_story(&w);
    goal.freeze_ms = 2 * MOVER_TIMEOUT_MS_DEFAULT;
    w.before = stall_while_deleting;
    succeed(&w, goal);
    assert_true(w.now_ms >= MOVER_LOST_MS + 2 * MOVER_TIMEOUT_MS_DEFAULT);
    assert_balanced(&w, A, 3);
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_name_that_was_created_again_is_refused_at_once),
        cmocka_unit_test(test_a_name_that_is_created_at_the_last_moment),
        cmocka_unit_test(test_a_master_that_finishes_the_change_deletes_nothing),
        cmocka_unit_test(test_giving_another_cell_up_readmits_under_the_same_rule),
        cmocka_unit_test(test_an_outdated_copy_needs_no_consent),
        cmocka_unit_test(test_a_name_that_was_deleted_on_purpose_needs_no_consent),
        cmocka_unit_test(test_the_group_may_have_its_copy_from_an_older_backup),
        cmocka_unit_test(test_a_loss_shows_although_the_clocks_differ),
        cmocka_unit_test(test_the_group_may_have_its_copy_from_another_cells_older_backup),
        cmocka_unit_test(test_cells_that_list_no_instance_numbers),
        cmocka_unit_test(test_the_backup_with_the_higher_epoch_keeps_the_name),
        cmocka_unit_test(test_the_operator_orders_backups_of_one_epoch),
        cmocka_unit_test(test_a_cell_that_was_given_up_may_have_the_newer_copy),
        cmocka_unit_test(test_a_removal_prefers_the_cell_at_its_endpoints),
        cmocka_unit_test(test_a_readmission_outwaits_the_deletion_of_a_large_copy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
