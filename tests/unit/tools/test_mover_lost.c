/* SPDX-License-Identifier: Apache-2.0
 *
 * A change that gives up cells waits for their leases, and exceeds their counters and epochs.
 */
#include "lease/group/backup.h"
#include "tests/unit/tools/mover_stories.h"

enum { BRIEF_MS = 600 };

static uint64_t line_of(const struct world *w)
{
    return group_line(WALL_MS + w->now_ms);
}

static struct mover_goal giving_up(struct world *w, unsigned cell, unsigned entry)
{
    struct mover_goal goal = through(entry, removing(w, cell));
    goal.lost = w->cells[cell].down = true;
    return goal;
}

/* What a master does before it tells a marked cell that it is a member. */
static void void_mark_halfway(struct world *w, struct cell *to, const struct group_order *order)
{
    (void)order;
    if (w->now_ms > MOVER_LOST_MS / 2 && to == &w->cells[C]) {
        tell(to, &(struct group_order){.step = GROUP_MARK, .cell = to->id});
        w->before = NULL;
    }
}

static void test_a_cell_that_runs_during_the_wait_is_not_given_up(void **state)
{
    (void)state;
    for (int readmits = 0; readmits < 2; readmits++) {
        struct world w;
        const struct mover_goal goal = (readmits ? readmit_story : lost_story)(&w);
        const uint64_t seals = w.steps[GROUP_SEAL];
        w.before = void_mark_halfway;
        expect(&w, goal, MOVER_REFUSED, "the cell a ran during the wait");
        assert_int_equal(w.steps[GROUP_SEAL], seals);
        assert_true(w.now_ms < MOVER_LOST_MS);
        succeed(&w, goal);
        world_end(&w);
    }
}

static void run_briefly(struct world *w, struct cell *to, const struct group_order *order)
{
    (void)to;
    (void)order;
    w->cells[A].down = w->now_ms < 35000 || w->now_ms > 35000 + BRIEF_MS;
}

static void test_the_mover_notices_a_brief_run_without_marks(void **state)
{
    (void)state;
    struct world w;
    const struct mover_goal goal = lost_story(&w);
    const uint64_t seals = w.steps[GROUP_SEAL];
    w.cells[B].has_no_marks = w.cells[C].has_no_marks = true;
    w.before = run_briefly;
    expect(&w, goal, MOVER_REFUSED, "the cell a ran during the wait");
    assert_int_equal(w.steps[GROUP_SEAL], seals);
    world_end(&w);
}

static void test_a_readmission_waits_a_minute_from_the_command(void **state)
{
    (void)state;
    for (int is_old = 0; is_old < 2; is_old++) {
        struct world w;
        const struct mover_goal goal = readmit_story(&w);
        const uint64_t begin_ms = w.now_ms;
        w.cells[B].has_no_marks = w.cells[C].has_no_marks = is_old;
        succeed(&w, goal);
        assert_true(w.now_ms - begin_ms >= MOVER_LOST_MS);
        assert_int_equal(w.steps[GROUP_MARK], is_old ? 0 : 2);
        world_end(&w);
    }
}

static void test_counters_reach_the_line_and_never_pass_it(void **state)
{
    (void)state;
    struct world w;
    succeed(&w, lost_story(&w));
    assert_true(look(&w.cells[B]).highest > line_of(&w) - GROUP_LINE_PER_SECOND);
    assert_true(look(&w.cells[B]).epoch >= WALL_MS + MOVER_LOST_MS);
    must(w.cells[owner(&w, "n0")].l, put("n0", "n0"));
    for (unsigned i = 0; i < 20; i++) {
        succeed(&w, through(B, goal_of(&w, i < 10 ? MOVER_MOVE : MOVER_PIN, "n0", B + i % 2)));
        assert_true(look(&w.cells[B + i % 2]).highest <= line_of(&w));
    }
    world_end(&w);
}

static void test_counters_that_are_far_over_the_line_still_rise(void **state)
{
    (void)state;
    struct world w;
    struct mover_goal goal = lost_story(&w);
    goal.above = FLOOR + (UINT64_C(1) << 45);
    succeed(&w, goal);
    const uint64_t highest = look(&w.cells[C]).highest, begin_ms = w.now_ms;
    assert_true(highest > goal.above);
    succeed(&w, through(B, goal_of(&w, MOVER_PIN, "n0", C)));
    assert_true(w.now_ms - begin_ms < 1000);
    succeed(&w, giving_up(&w, C, B));
    assert_true(look(&w.cells[B]).highest > highest + (UINT64_C(1) << 39));
    world_end(&w);
}

static void test_a_repeated_command_raises_the_counters_that_a_master_has_left_low(void **state)
{
    (void)state;
    struct world w;
    struct mover_goal goal = readmit_story(&w);
    succeed(&w, goal);
    goal.above = FLOOR + (UINT64_C(1) << 45);
    succeed(&w, goal);
    assert_true(look(&w.cells[A]).highest > goal.above && look(&w.cells[C]).highest > goal.above);
    expect(&w, giving_up(&w, C, B), MOVER_DONE, "are ahead of this machine's clock");
    world_end(&w);
}

static void stall_while_unpacking(struct world *w, struct cell *to, const struct group_order *order)
{
    if (order->step == GROUP_OPEN && order->open.adopt != 0) {
        to->down = w->now_ms < MOVER_LOST_MS + 2 * MOVER_TIMEOUT_MS_DEFAULT;
    }
}

static void test_a_recovery_outwaits_the_unpacking_of_a_directory(void **state)
{
    (void)state;
    struct world w;
    form(&w, 2, NAMES);
    succeed(&w, goal_of(&w, MOVER_MOVE, "n0", A));
    die_after(&w, goal_of(&w, MOVER_MOVE, "n0", B), GROUP_GIVE, 1);
    struct mover_goal goal = giving_up(&w, B, A);
    goal.freeze_ms = 2 * MOVER_TIMEOUT_MS_DEFAULT;
    w.before = stall_while_unpacking;
    succeed(&w, goal);
    assert_true(w.now_ms >= MOVER_LOST_MS + 2 * MOVER_TIMEOUT_MS_DEFAULT);
    assert_int_equal(owner(&w, "n0"), A);
    world_end(&w);
}

static void test_no_name_moves_into_a_waiting_cell(void **state)
{
    (void)state;
    struct world w;
    form(&w, 2, NAMES);
    succeed(&w, goal_of(&w, MOVER_MOVE, "n0", A));
    w.cells[B].is_waiting = true;
    expect(&w, goal_of(&w, MOVER_MOVE, "n0", B), MOVER_UNREACHABLE, "b waits for its group");
    assert_int_equal(owner(&w, "n0"), A);
    world_end(&w);
}

static void test_a_waiting_cell_becomes_the_default_of_no_served_name(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, NAMES);
    succeed(&w, goal_of(&w, MOVER_PIN, "n0", A));
    w.cells[B].is_waiting = true;
    const uint64_t seals = w.steps[GROUP_SEAL];
    expect(&w, goal_of(&w, MOVER_PIN, "n0", B), MOVER_UNREACHABLE, "b waits for its group");
    expect(&w, removing(&w, A), MOVER_UNREACHABLE, "b waits for its group");
    assert_int_equal(w.steps[GROUP_SEAL], seals);
    succeed(&w, goal_of(&w, MOVER_PIN, "n0", C));
    succeed(&w, removing(&w, B));
    world_end(&w);
}

static void confirm_on_request(struct world *w, struct cell *to, const struct group_order *order)
{
    (void)w;
    to->is_waiting = to->is_waiting && order->step != GROUP_CONFIRM;
}

static void test_a_waiting_cell_is_a_survivor_only_if_it_is_named(void **state)
{
    (void)state;
    struct world w;
    form(&w, 2, NAMES);
    restore(&w, A, back_up(&w, A));
    open_locks(&w.cells[A]);
    w.cells[B].is_waiting = true;
    w.before = confirm_on_request;
    expect(&w, adding(&w, A), MOVER_REFUSED, "the cell b at b waits for its group");
    assert_int_equal(w.steps[GROUP_MARK], 0);
    succeed(&w, through(B, adding(&w, A)));
    assert_balanced(&w, A, 2);
    world_end(&w);
}

static void test_the_operator_chooses_among_different_acls(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, NAMES);
    must(w.cells[C].l, create("acl", LEASE_DIRECTORY, ""));
    struct mover_goal goal = giving_up(&w, A, B);
    expect(&w, goal, MOVER_REFUSED, "the ACLs of b and c differ");
    goal.acls_from = text("a");
    expect(&w, goal, MOVER_REFUSED, "surviving or restored member, not a");
    assert_int_equal(w.steps[GROUP_MARK] + w.copies, 0);
    goal.acls_from = text("c");
    expect(&w, goal, MOVER_DONE, "copying the ACLs of c to b");
    world_end(&w);
}

static void test_a_backup_may_have_newer_acls_than_a_cell_that_was_down(void **state)
{
    (void)state;
    struct world w;
    form(&w, 2, NAMES);
    must(w.cells[A].l, create("acl", LEASE_DIRECTORY, ""));
    restore(&w, A, back_up(&w, A));
    open_locks(&w.cells[A]);
    struct mover_goal goal = through(B, adding(&w, A));
    assert_int_equal(run_for(&w, goal, 40), KILLED);
    assert_non_null(strstr(w.notes, "add --acls-from a"));
    goal.acls_from = text("a");
    expect(&w, goal, MOVER_DONE, "copying the ACLs of a to b");
    assert_null(strstr(w.notes, "had no effect"));
    expect(&w, goal, MOVER_DONE, "--acls-from had no effect");
    world_end(&w);
}

/* The removal of b has reached only c. */
static void test_the_acls_may_come_from_a_cell_that_is_leaving(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, /* names= */ 0);
    struct mover_goal goal = adding(&w, B);
    goal.has_weight = true;
    succeed(&w, goal);
    die_after(&w, removing(&w, B), GROUP_SEAL, 3);
    assert_true(lease_group_is_leaving(w.cells[B].l));
    must(w.cells[B].l, create("acl", LEASE_DIRECTORY, ""));
    goal = giving_up(&w, A, C);
    goal.acls_from = text("b");
    expect(&w, goal, MOVER_DONE, "copying the ACLs of b to c");
    world_end(&w);
}

/* Restores a backup from before the cell's joining, as `lockd restore --group` does. */
static void restore_as_member(struct world *w, unsigned index, struct lease_state *backup)
{
    const struct bytes name = text(cell_names[index]);
    const struct group_cell lost = {.name = name, .id = w->cells[index].id, .endpoints = name};
    assert_true(lease_group_assume(backup, text("prod"), &lost, /* wall_ms= */ 1));
    restore(w, index, backup);
    open_locks(&w->cells[index]);
}

static void test_nobody_is_advised_to_keep_acls_from_before_the_group(void **state)
{
    (void)state;
    struct world w;
    form(&w, 0, NAMES);
    struct lease_state *backup = back_up(&w, A);
    succeed(&w, goal_of(&w, MOVER_CREATE, "prod", A));
    succeed(&w, adding(&w, B));
    must(w.cells[B].l, create("acl", LEASE_DIRECTORY, ""));
    restore_as_member(&w, A, backup);
    expect(&w, through(B, adding(&w, A)), MOVER_DONE, "copying the ACLs of b to a");
    assert_null(strstr(w.notes, "--acls-from"));
    world_end(&w);
}

static void test_the_root_is_not_guessed_if_no_backup_has_the_map(void **state)
{
    (void)state;
    struct world w;
    form(&w, 0, NAMES);
    must(w.cells[B].l, put("own", ""));
    restore_as_member(&w, A, back_up(&w, A));
    restore_as_member(&w, B, back_up(&w, B));
    struct mover_goal goal = through(B, adding(&w, A));
    goal.no_survivor = true;
    expect(&w, goal, MOVER_REFUSED, "the root cell is unknown");
    succeed(&w, through(A, goal));
    succeed(&w, adding(&w, B));
    assert_int_equal(assert_quiet(&w, A, 2)->cells[0].id, w.cells[A].id);
    world_end(&w);
}

/* The operator readmits A alone, and then doesn't count it as a survivor. */
static void test_a_group_is_not_restarted_twice(void **state)
{
    (void)state;
    struct world w;
    form(&w, 0, NAMES);
    struct lease_state *early = back_up(&w, A);
    succeed(&w, goal_of(&w, MOVER_CREATE, "prod", A));
    succeed(&w, adding(&w, B));
    restore_as_member(&w, A, early);
    restore(&w, B, back_up(&w, B));
    open_locks(&w.cells[B]);
    struct mover_goal goal = adding(&w, A);
    expect(&w, goal, MOVER_REFUSED, "even one that you have just readmitted");
    goal.no_survivor = true;
    expect(&w, goal, MOVER_DONE, "interrupt this if any cell serves the group");

    goal = through(B, adding(&w, B));
    goal.no_survivor = true;
    goal.lost_cells = (struct bytes[]){text(cell_names[A])};
    goal.lost_count = 1;
    expect(&w, goal, MOVER_REFUSED, "already serves a group prod");
    goal = through(B, removing(&w, A));
    goal.lost = goal.no_survivor = true;
    expect(&w, goal, MOVER_REFUSED, "already serves a group prod");
    goal = adding(&w, B);
    goal.discards_duplicates = true;
    succeed(&w, goal);
    assert_quiet(&w, A, 2);
    world_end(&w);
}

static void test_another_group_at_a_lost_cells_address_is_no_obstacle(void **state)
{
    (void)state;
    struct world w;
    form(&w, 0, NAMES);
    struct lease_state *early = back_up(&w, A);
    succeed(&w, goal_of(&w, MOVER_CREATE, "prod", A));
    succeed(&w, adding(&w, B));
    restore(&w, A, early);
    restore(&w, B, back_up(&w, B));
    open_locks(&w.cells[A]);
    open_locks(&w.cells[B]);
    succeed(&w, goal_of(&w, MOVER_CREATE, "test", A));
    struct mover_goal goal = through(B, adding(&w, B));
    goal.no_survivor = true;
    goal.lost_cells = (struct bytes[]){text(cell_names[A])};
    goal.lost_count = 1;
    assert_int_equal(run_for(&w, goal, 20), KILLED); /* The fixture's checks assume one group. */
    assert_non_null(strstr(w.notes, "until no client holds a lock"));
    world_end(&w);
}

static void test_a_later_backup_than_the_roots_is_pointed_out(void **state)
{
    (void)state;
    struct world w;
    form(&w, 1, NAMES);
    struct lease_state *backup = back_up(&w, A);
    succeed(&w, adding(&w, B));
    must(w.cells[B].l, create("acl", LEASE_DIRECTORY, ""));
    restore(&w, A, backup);
    restore(&w, B, back_up(&w, B));
    open_locks(&w.cells[A]);
    open_locks(&w.cells[B]);
    struct mover_goal goal = through(B, adding(&w, A));
    goal.no_survivor = true;
    assert_int_equal(run_for(&w, goal, 40), KILLED);
    assert_non_null(strstr(w.notes, "add --acls-from b"));
    world_end(&w);
}

/* A cell whose backup predates the group serves its old names until it is readmitted. */
static void test_holders_in_a_deleted_copy_lose_their_sessions(void **state)
{
    (void)state;
    enum { HOLDER = 1, OPENER, WAITER, UNAFFECTED };
    struct world w;
    form(&w, 0, NAMES);
    must(w.cells[A].l, create("dir", LEASE_DIRECTORY, ""));
    struct lease_state *l = back_up(&w, A);
    succeed(&w, goal_of(&w, MOVER_CREATE, "prod", A));
    succeed(&w, adding(&w, B));
    succeed(&w, goal_of(&w, MOVER_PIN, "dir", B));
    succeed(&w, goal_of(&w, MOVER_PIN, "n0", A));
    restore(&w, A, l);
    open_locks(&w.cells[A]);
    for (uint64_t id = HOLDER; id <= UNAFFECTED; id++) {
        must(l, open_session(id));
    }
    must(l, try_acquire(HOLDER, 1, "dir", LEASE_EXCLUSIVE));
    must(l, open_ephemeral(OPENER, 1, "dir/file", LEASE_FILE));
    assert_int_equal(apply(l, acquire(WAITER, 1, "dir", LEASE_EXCLUSIVE)).rc, LEASE_WAITING);
    must(l, try_acquire(UNAFFECTED, 1, "n0", LEASE_EXCLUSIVE));
    struct mover_goal goal = through(B, adding(&w, A));
    goal.restored = true;
    succeed(&w, goal);
    for (uint64_t id = HOLDER; id <= UNAFFECTED; id++) {
        struct lease_session session;
        assert_true(lease_session_get(l, id, &session));
        assert_int_equal(session.ending, id <= OPENER);
    }
    world_end(&w);
}

/* B opens the map without A, and is lost.  Then A comes back. */
static void test_a_second_recovery_does_not_keep_a_barred_cell(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, NAMES);
    die_after(&w, giving_up(&w, A, B), GROUP_OPEN, 1);
    w.watched = 0;
    w.cells[A].down = false;
    expect(&w, giving_up(&w, B, C), MOVER_REFUSED, "may already have given up the cell a");
    world_end(&w);
}

static void test_a_leaving_cell_is_no_survivor(void **state)
{
    (void)state;
    struct world w;
    form(&w, 2, 0);
    struct lease_state *backup = back_up(&w, A);
    die_after(&w, removing(&w, B), GROUP_OPEN, 3);
    assert_true(lease_group_is_leaving(w.cells[B].l));
    restore(&w, A, backup);
    open_locks(&w.cells[A]);
    expect(&w, through(B, adding(&w, A)), MOVER_REFUSED, "--no-survivor");
    world_end(&w);
}

/* A mover that hasn't seen the removal of A seals A, which still lists itself. */
static void test_no_map_is_derived_from_a_seal_that_can_never_open(void **state)
{
    (void)state;
    char map[160];
    struct world w;
    const struct mover_goal goal = lost_story(&w);
    const uint64_t known_epoch = look(&w.cells[A]).epoch;
    succeed(&w, goal);
    snprintf(map, sizeof map,
             "group prod\nepoch %llu\ncell a %016llx 1 a\ncell b %016llx 1 b\ncell c %016llx 1 c\n",
             (unsigned long long)look(&w.cells[B]).epoch + 1, (unsigned long long)w.cells[A].id,
             (unsigned long long)w.cells[B].id, (unsigned long long)w.cells[C].id);
    const struct group_order seal = {
        .step = GROUP_SEAL,
        .cell = w.cells[A].id,
        .seal = {.map = text(map), .nonce = 3, .known_epoch = known_epoch}};
    assert_int_equal(tell(&w.cells[A], &seal).verdict, GROUP_DONE);
    w.watched = 0;
    w.cells[A].down = false;
    succeed(&w, rebalancing(&w));
    assert_quiet(&w, B, 2);
    world_end(&w);
}

/* A mover that hasn't seen the removal of B seals B again, with a higher epoch. */
static void test_a_removed_cell_can_leave_although_its_seal_is_newer(void **state)
{
    (void)state;
    char map[160];
    struct world w;
    form(&w, 2, 0);
    die_after(&w, removing(&w, B), GROUP_OPEN, 3);
    const uint64_t epoch = look(&w.cells[A]).epoch;
    struct group_order seal = {.step = GROUP_SEAL, .cell = w.cells[B].id, .seal.nonce = 3};
    for (uint64_t known_epoch = epoch - 1; known_epoch <= epoch; known_epoch++) {
        snprintf(map, sizeof map, "group prod\nepoch %llu\ncell a %016llx 1 a\n",
                 (unsigned long long)(known_epoch < epoch ? epoch + 1 : epoch),
                 (unsigned long long)w.cells[A].id);
        seal.seal.map = text(map);
        seal.seal.known_epoch = known_epoch;
        assert_int_equal(tell(&w.cells[B], &seal).verdict, GROUP_DONE);
    }
    const struct group_order open = {
        .step = GROUP_OPEN, .cell = w.cells[B].id, .open.seal = look(&w.cells[B]).seal};
    assert_int_equal(tell(&w.cells[B], &open).membership, GROUP_FORMER);
    assert_int_equal(look(&w.cells[B]).epoch, epoch);
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_cell_that_runs_during_the_wait_is_not_given_up),
        cmocka_unit_test(test_the_mover_notices_a_brief_run_without_marks),
        cmocka_unit_test(test_a_readmission_waits_a_minute_from_the_command),
        cmocka_unit_test(test_counters_reach_the_line_and_never_pass_it),
        cmocka_unit_test(test_counters_that_are_far_over_the_line_still_rise),
        cmocka_unit_test(test_a_repeated_command_raises_the_counters_that_a_master_has_left_low),
        cmocka_unit_test(test_a_recovery_outwaits_the_unpacking_of_a_directory),
        cmocka_unit_test(test_no_name_moves_into_a_waiting_cell),
        cmocka_unit_test(test_a_waiting_cell_becomes_the_default_of_no_served_name),
        cmocka_unit_test(test_a_waiting_cell_is_a_survivor_only_if_it_is_named),
        cmocka_unit_test(test_the_operator_chooses_among_different_acls),
        cmocka_unit_test(test_a_backup_may_have_newer_acls_than_a_cell_that_was_down),
        cmocka_unit_test(test_the_acls_may_come_from_a_cell_that_is_leaving),
        cmocka_unit_test(test_nobody_is_advised_to_keep_acls_from_before_the_group),
        cmocka_unit_test(test_the_root_is_not_guessed_if_no_backup_has_the_map),
        cmocka_unit_test(test_a_group_is_not_restarted_twice),
        cmocka_unit_test(test_another_group_at_a_lost_cells_address_is_no_obstacle),
        cmocka_unit_test(test_a_later_backup_than_the_roots_is_pointed_out),
        cmocka_unit_test(test_holders_in_a_deleted_copy_lose_their_sessions),
        cmocka_unit_test(test_a_second_recovery_does_not_keep_a_barred_cell),
        cmocka_unit_test(test_a_leaving_cell_is_no_survivor),
        cmocka_unit_test(test_no_map_is_derived_from_a_seal_that_can_never_open),
        cmocka_unit_test(test_a_removed_cell_can_leave_although_its_seal_is_newer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
