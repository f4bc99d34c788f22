/* SPDX-License-Identifier: Apache-2.0
 *
 * test_mover.c -- the mover's goals and refusals, and directories that are hard to move.
 */
#include "tests/unit/tools/mover_fixture.h"

enum { NAMES = 12, HOLDER = 7, PARTNER = 8 };

static void test_life_of_a_group(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, NAMES);
    assert_balanced(&w, A, 3);
    const unsigned from_b = first_in(&w, B);
    char name[NAME_SIZE];
    snprintf(name, sizeof name, "%s", name_of(from_b));

    succeed(&w, through(C, goal_of(&w, MOVER_MOVE, name, C)));
    assert_int_equal(owner(&w, name), C);
    succeed(&w, goal_of(&w, MOVER_PIN, name, A));
    assert_int_equal(owner(&w, name), A);
    succeed(&w, goal_of(&w, MOVER_PIN, "future", B));
    assert_int_equal(owner(&w, "future"), B);
    succeed(&w, rebalancing(&w));
    assert_int_equal(w.totals.moved + w.totals.changes, 0);
    succeed(&w, goal_of(&w, MOVER_UNPIN, name, A));
    assert_int_equal(owner(&w, name), B);

    /* The root leaves, and the pin still names its cell. */
    const uint64_t of_root = look(&w.cells[A]).names_count;
    succeed(&w, removing(&w, A));
    assert_int_equal(w.totals.moved, of_root);
    assert_int_equal(look(&w.cells[A]).membership, GROUP_FORMER);
    assert_int_equal(owner(&w, "future"), B);
    assert_balanced(&w, B, 2);
    succeed(&w, adding(&w, A));
    assert_balanced(&w, B, 3);

    struct mover_goal drain = adding(&w, B);
    drain.has_weight = true;
    succeed(&w, drain);
    succeed(&w, adding(&w, B));
    assert_int_equal(look(&w.cells[B]).names_count, 0);
    world_end(&w);
}

static void test_refusals_change_nothing(void **state)
{
    (void)state;
    struct world w;
    form(&w, 2, NAMES);
    const uint64_t seals = w.steps[GROUP_SEAL];
    static const struct {
        enum mover_goal_kind kind;
        unsigned entry, id;
        enum mover_outcome outcome;
        const char *name, *cell, *words;
    } cases[] = {
        {MOVER_CREATE, A, A, MOVER_REFUSED, "other", "a", "belongs to the group prod"},
        {MOVER_CREATE, D, D, MOVER_REFUSED, "d", "d", "a different name"},
        {MOVER_CREATE, D, D, MOVER_REFUSED, "local", "d", "\"local\""},
        {MOVER_CREATE, D, D, MOVER_REFUSED, "a b", "d", "no space"},
        {MOVER_ADD, A, D, MOVER_REFUSED, "", "local", "\"local\""},
        {MOVER_ADD, A, D, MOVER_REFUSED, "", "prod", "different name from the group"},
        {MOVER_ADD, A, D, MOVER_REFUSED, "", "b", "another cell named b"},
        {MOVER_ADD, A, B, MOVER_REFUSED, "", "x", "knows this cell as b"},
        {MOVER_ADD, C, D, MOVER_NOT_FOUND, "", "d", "isn't in a group"},
        {MOVER_REMOVE, A, D, MOVER_NOT_FOUND, "", "d", "no cell d"},
        {MOVER_MOVE, A, D, MOVER_NOT_FOUND, "n1", "d", "no cell d"},
        {MOVER_MOVE, A, B, MOVER_NOT_FOUND, "n", "b", "no top-level name n"},
        {MOVER_MOVE, A, B, MOVER_REFUSED, "n1/x", "b", "top-level"},
        {MOVER_PIN, A, B, MOVER_REFUSED, "acl", "b", "every cell"},
        {MOVER_PIN, A, B, MOVER_REFUSED, "x\npin a y", "b", "top-level"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct mover_goal goal = goal_of(&w, cases[i].kind, cases[i].name, cases[i].id);
        goal.cell = text(cases[i].cell);
        expect(&w, through(cases[i].entry, goal), cases[i].outcome, cases[i].words);
    }
    struct mover_goal lost = removing(&w, B);
    lost.lost = true;
    expect(&w, lost, MOVER_REFUSED, "isn't lost");

    must(w.cells[D].l, put("n3", ""));
    expect(&w, adding(&w, D), MOVER_REFUSED, "top-level name n3");
    w.cells[B].down = true;
    expect(&w, adding(&w, C), MOVER_UNREACHABLE, "the cell b");
    w.cells[B].down = false;
    assert_int_equal(w.steps[GROUP_SEAL], seals);

    /* Another group may have the same name. */
    w.watched = 0;
    succeed(&w, through(C, goal_of(&w, MOVER_CREATE, "prod", C)));
    expect(&w, adding(&w, C), MOVER_REFUSED, "another group");
    expect(&w, through(C, removing(&w, C)), MOVER_REFUSED, "last cell");
    assert_quiet(&w, A, 2);
    world_end(&w);
}

static void create_clash(struct world *w, struct cell *to, const struct group_order *order)
{
    if (order->step == GROUP_SEAL && to == &w->cells[C] && !has(to, "n3")) {
        must(to->l, put("n3", "its own"));
    }
}

static void test_joiner_that_fails_late_is_released(void **state)
{
    (void)state;
    struct world w;
    form(&w, 2, NAMES);
    w.before = create_clash;
    expect(&w, adding(&w, C), MOVER_REFUSED, "top-level name n3");
    assert_balanced(&w, A, 2);
    assert_false(lease_in_group(w.cells[C].l));
    assert_true(has(&w.cells[C], "n3"));

    must(w.cells[D].l, put(GROUP_FILE, ""));
    expect(&w, adding(&w, D), MOVER_REFUSED, GROUP_FILE);
    assert_balanced(&w, A, 2);
    world_end(&w);
}

/* A cell of weight 0 can create a name again as long as it has a placement override for it. */
static void create_in_leaver(struct world *w, struct cell *to, const struct group_order *order)
{
    if (order->step == GROUP_SEAL && to == &w->cells[A]) {
        must(w->cells[B].l, put("n0", "n0"));
        w->before = NULL;
    }
}

static void test_leaver_with_a_late_name_is_emptied_again(void **state)
{
    (void)state;
    struct world w;
    form(&w, 2, 1);
    struct mover_goal drain = adding(&w, B);
    drain.has_weight = true;
    succeed(&w, drain);
    succeed(&w, goal_of(&w, MOVER_MOVE, "n0", B));
    must(w.cells[B].l, delete_any("n0"));
    w.before = create_in_leaver;
    succeed(&w, removing(&w, B));
    assert_balanced(&w, A, 1);
    world_end(&w);
}

static void test_moves_while_the_root_is_down(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, NAMES);
    char name[NAME_SIZE];
    snprintf(name, sizeof name, "%s", name_of(first_in(&w, B)));
    w.cells[A].down = true;
    succeed(&w, through(B, goal_of(&w, MOVER_MOVE, name, C)));

    const struct mover_goal show = through(B, goal_of(&w, MOVER_SHOW, "", A));
    struct mover *m = mover_create(&show);
    while (act(&w, m, UINT64_MAX) == NULL) {
    }
    assert_int_equal(mover_cell(m, w.cells[A].id)->presence, MOVER_SILENT);
    assert_int_equal(mover_cell(m, w.cells[B].id)->misplaced, 0);
    assert_int_equal(mover_cell(m, w.cells[C].id)->misplaced, 1);
    mover_destroy(m);

    expect(&w, through(C, rebalancing(&w)), MOVER_UNREACHABLE, "the cell a");
    assert_int_equal(owner(&w, name), B);
    world_end(&w);
}

static void test_acls_come_from_the_root_before_a_cell_joins(void **state)
{
    (void)state;
    struct world w;
    form(&w, 2, NAMES);
    must(w.cells[A].l, create("acl", LEASE_DIRECTORY, ""));
    const struct mover_goal goal = adding(&w, C);
    struct mover *m = mover_create(&goal);
    while (w.copies == 0) {
        assert_null(act(&w, m, UINT64_MAX));
    }
    mover_destroy(m);
    assert_true(has(&w.cells[C], "acl") && !lease_in_group(w.cells[C].l));
    succeed(&w, adding(&w, C));
    assert_int_equal(w.copies, 2);
    assert_balanced(&w, A, 3);

    must(w.cells[A].l, delete_any("acl")); /* The fixture's copy never deletes. */
    expect(&w, rebalancing(&w), MOVER_REFUSED, "still differ");
    world_end(&w);
}

/* ------------------------------------------------- directories that resist */

/* Returns the goal that moves all names from a to b. */
static struct mover_goal prepare_to_empty_a(struct world *w, unsigned names)
{
    form(w, 2, names);
    for (unsigned i = 0; i < names; i++) {
        char name[NAME_SIZE];
        snprintf(name, sizeof name, "%s", name_of(i));
        succeed(w, goal_of(w, MOVER_MOVE, name, A));
    }
    memset(w->steps, 0, sizeof w->steps);
    must(w->cells[A].l, open_session(HOLDER));
    must(w->cells[B].l, open_session(PARTNER));
    return removing(w, A);
}

static void bind_when_probed_again(struct world *w, struct cell *to,
                                   const struct group_order *order)
{
    if (order->step == GROUP_PROBE && w->steps[GROUP_PROBE] == 3 * (uint64_t)NAMES) {
        assert_int_equal(look(to).announced_count, NAMES);
        assert_int_equal(w->steps[GROUP_FREEZE], 0);
        must(to->l, (struct lease_command){.type = LEASE_CMD_BIND,
                                           .session = HOLDER,
                                           .request = NAMES + 1,
                                           .bind.cell = w->cells[B].id,
                                           .bind.partner = PARTNER});
    }
}

static void test_holders_share_one_wait(void **state)
{
    (void)state;
    struct world w;
    const struct mover_goal goal = prepare_to_empty_a(&w, NAMES);
    for (unsigned i = 0; i < NAMES; i++) {
        must(w.cells[A].l, acquire(HOLDER, i + 1, name_of(i), LEASE_EXCLUSIVE));
    }
    w.before = bind_when_probed_again;
    succeed(&w, goal);
    assert_int_equal(w.steps[GROUP_FREEZE], NAMES);
    assert_int_equal(lease_counts(w.cells[B].l).held, NAMES);
    world_end(&w);
}

static void test_names_that_cannot_move_hold_up_no_others(void **state)
{
    (void)state;
    static char content[LEASE_CONTENT_MAX + 1];
    enum { MANY = 3 * GROUP_ANNOUNCED_MAX };
    struct world w;
    form(&w, 1, MANY);
    memset(content, 'x', LEASE_CONTENT_MAX);
    must(w.cells[A].l, create("big", LEASE_DIRECTORY, ""));
    must(w.cells[A].l, create("large", LEASE_DIRECTORY, ""));
    for (unsigned i = 0; i <= GROUP_MIGRATION_BYTES_MAX / LEASE_CONTENT_MAX; i++) {
        char path[32];
        snprintf(path, sizeof path, "big/%u", i);
        must(w.cells[A].l, put(path, content));
        snprintf(path, sizeof path, "large/%u", i % 3);
        must(w.cells[A].l, put(path, content));
    }
    must(w.cells[A].l, open_session(HOLDER));
    must(w.cells[A].l, acquire(HOLDER, 1, "n1", LEASE_EXCLUSIVE));
    must(w.cells[A].l, acquire(HOLDER, 2, "n700", LEASE_EXCLUSIVE));
    run(&w, adding(&w, B));

    const uint64_t begin_ms = w.now_ms;
    expect(&w, removing(&w, A), MOVER_INCOMPLETE, "3 names could not move");
    assert_non_null(strstr(w.notes, "big stays in a: it has more than"));
    assert_non_null(strstr(w.notes, "n1 stays in a: its holder label has"));
    assert_in_range(w.now_ms - begin_ms, MOVER_BIND_MS_DEFAULT, 2 * MOVER_BIND_MS_DEFAULT - 1);
    assert_int_equal(look(&w.cells[A]).names_count, 3);
    assert_true(has(&w.cells[B], "large/2"));
    assert_quiet(&w, A, 2);
    world_end(&w);
}

static void thaw(struct cell *cell)
{
    const struct group_order order = {
        .step = GROUP_THAW, .cell = cell->id, .migration = look(cell).outgoing.number};
    assert_int_equal(tell(cell, &order).verdict, GROUP_DONE);
}

static void thaw_twice(struct world *w, struct cell *to, const struct group_order *order)
{
    if ((order->step == GROUP_READ && w->steps[GROUP_READ] == 1) ||
        (order->step == GROUP_GIVE && w->steps[GROUP_GIVE] == 1)) {
        thaw(to);
    }
}

static void be_slow(struct world *w, struct cell *to, const struct group_order *order)
{
    if (order->step == GROUP_GIVE) {
        w->now_ms += GROUP_FREEZE_MS_DEFAULT;
        thaw(to);
    }
}

/* An earlier copy of GROUP_GIVE has arrived, and the masters have done the rest. */
static void finish_first(struct world *w, struct cell *to, const struct group_order *order)
{
    if (order->step == GROUP_GIVE) {
        struct cell *other = &w->cells[to == &w->cells[A] ? B : A];
        tell(to, order);
        tell(other,
             &(struct group_order){.step = GROUP_TAKE, .cell = other->id, .ticket = order->ticket});
        tell(to, &(struct group_order){
                     .step = GROUP_ACK, .cell = to->id, .migration = order->migration});
    }
}

static void test_move_that_others_finish_counts(void **state)
{
    (void)state;
    struct world w;
    prepare_to_empty_a(&w, 1);
    w.before = finish_first;
    succeed(&w, goal_of(&w, MOVER_MOVE, "n0", B));
    assert_int_equal(w.totals.moved, 1);
    assert_quiet(&w, A, 2);
    world_end(&w);
}

static void change_acls(struct world *w, struct cell *to, const struct group_order *order)
{
    (void)to;
    if (order->step == GROUP_FULL) {
        must(w->cells[A].l, create("acl", LEASE_DIRECTORY, ""));
        w->before = NULL;
    }
}

static void test_thawed_and_refused_moves(void **state)
{
    (void)state;
    struct world w;
    const struct mover_goal goal = prepare_to_empty_a(&w, 1);
    w.before = thaw_twice;
    succeed(&w, goal_of(&w, MOVER_MOVE, "n0", B));
    assert_int_equal(w.steps[GROUP_FREEZE], 3);
    assert_int_equal(w.totals.longest_pause_ms, 7); /* Seven orders, and no wait. */

    w.before = be_slow;
    expect(&w, goal_of(&w, MOVER_MOVE, "n0", A), MOVER_INCOMPLETE, "--max-pause");
    assert_quiet(&w, A, 2);

    w.before = change_acls;
    succeed(&w, goal_of(&w, MOVER_MOVE, "n0", A));
    assert_int_equal(w.steps[GROUP_THAW], 1);
    assert_int_equal(w.copies, 1);
    succeed(&w, goal);
    world_end(&w);
}

static void bind_holder(struct world *w, uint64_t request, uint64_t partner)
{
    must(w->cells[A].l, (struct lease_command){.type = LEASE_CMD_BIND,
                                               .session = HOLDER,
                                               .request = request,
                                               .bind.cell = w->cells[B].id,
                                               .bind.partner = partner});
}

/* The holder binds at every second probe.  The first attempt lasts long, and the holder ends it. */
static void unbind_late(struct world *w, struct cell *to, const struct group_order *order)
{
    (void)to;
    if (order->step == GROUP_PROBE && w->steps[GROUP_PROBE] % 2 == 0) {
        bind_holder(w, w->orders + 1, PARTNER);
    } else if (order->step == GROUP_READ && w->steps[GROUP_READ] == 1) {
        w->now_ms += MOVER_BIND_MS_DEFAULT;
        bind_holder(w, w->orders + 1, /* partner= */ 0);
    }
}

static void test_an_attempt_is_no_wait_for_a_holder(void **state)
{
    (void)state;
    struct world w;
    prepare_to_empty_a(&w, 1);
    must(w.cells[A].l, acquire(HOLDER, 1, "n0", LEASE_EXCLUSIVE));
    w.before = unbind_late;
    succeed(&w, goal_of(&w, MOVER_MOVE, "n0", B));
    assert_int_equal(w.steps[GROUP_FREEZE], 2);
    world_end(&w);
}

/* The source doesn't answer the first FREEZE for long, and the holder's binding ends meanwhile. */
static void stall_and_unbind(struct world *w, struct cell *to, const struct group_order *order)
{
    const bool is_first_freeze = order->step == GROUP_FREEZE && w->steps[GROUP_FREEZE] == 1;
    to->down = is_first_freeze;
    if (order->step == GROUP_PROBE && w->steps[GROUP_PROBE] % 2 == 0) {
        bind_holder(w, w->orders + 1, PARTNER);
    } else if (is_first_freeze) {
        w->now_ms += MOVER_TIMEOUT_MS_DEFAULT / 2;
        bind_holder(w, w->orders + 1, /* partner= */ 0);
    }
}

static void test_a_stall_is_no_wait_for_a_holder(void **state)
{
    (void)state;
    struct world w;
    prepare_to_empty_a(&w, 1);
    must(w.cells[A].l, acquire(HOLDER, 1, "n0", LEASE_EXCLUSIVE));
    w.before = stall_and_unbind;
    struct mover_goal goal = goal_of(&w, MOVER_MOVE, "n0", B);
    goal.bind_ms = MOVER_TIMEOUT_MS_DEFAULT / 4;
    succeed(&w, goal);
    assert_int_equal(w.steps[GROUP_FREEZE], 3);
    world_end(&w);
}

/* TEST_MOVER_NAMES sets the size for a measurement. */
static void test_orders_are_linear_in_the_names(void **state)
{
    (void)state;
    enum { ORDERS_OF_A_MOVE = 10 };
    const char *size = getenv("TEST_MOVER_NAMES");
    const unsigned names = size != NULL ? (unsigned)strtoul(size, NULL, 10) : 2000;
    struct world w;
    form(&w, 1, names);
    succeed(&w, adding(&w, B));
    print_message("# %u names: %u moved with %u orders\n", names, (unsigned)w.totals.moved,
                  (unsigned)w.orders);
    assert_true(w.orders < ORDERS_OF_A_MOVE * w.totals.moved + names / 100 + 50);
    assert_balanced(&w, A, 2);
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_life_of_a_group),
        cmocka_unit_test(test_refusals_change_nothing),
        cmocka_unit_test(test_joiner_that_fails_late_is_released),
        cmocka_unit_test(test_leaver_with_a_late_name_is_emptied_again),
        cmocka_unit_test(test_moves_while_the_root_is_down),
        cmocka_unit_test(test_acls_come_from_the_root_before_a_cell_joins),
        cmocka_unit_test(test_holders_share_one_wait),
        cmocka_unit_test(test_names_that_cannot_move_hold_up_no_others),
        cmocka_unit_test(test_thawed_and_refused_moves),
        cmocka_unit_test(test_an_attempt_is_no_wait_for_a_holder),
        cmocka_unit_test(test_a_stall_is_no_wait_for_a_holder),
        cmocka_unit_test(test_move_that_others_finish_counts),
        cmocka_unit_test(test_orders_are_linear_in_the_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
