/* SPDX-License-Identifier: Apache-2.0
 *
 * Ephemeral locks, their implicit directories, and an OPEN that replaces an ephemeral file.
 */
#include "tests/unit/lease/parents_fixture.h"

#define LOCK "users/42/lock"
#define HELD "users~ users/42~ users/42/lock~"

static int cell_setup(void **state)
{
    *state = lone_cell(LEASE_LIMITS_DEFAULT);
    return 0;
}

static int cell_teardown(void **state)
{
    lone_cell_free(*state);
    return 0;
}

#define cell_test(test) cmocka_unit_test_setup_teardown(test, cell_setup, cell_teardown)

/* -------------------------------------------------------------------- locks */

static void it_goes_with_its_last_claim(void **state)
{
    struct cell *cell = *state;
    const uint64_t first = run(cell, ephemeral_lock(1, 1, LOCK)).token;
    assert_ok(cell, put(LOCK, "leader"));
    assert_run(LEASE_WAITING, cell, plain_lock(2, 1, LOCK));
    assert_ok(cell, release(1, 2, LOCK, first));
    assert_tree(cell, HELD);
    const uint64_t second = stat_of(cell, LOCK).lock_token;
    assert_ok(cell, release(2, 2, LOCK, second));
    assert_string_equal(last_events(cell), "]" LOCK " -" LOCK " -users/42 -users");
    assert_run(LEASE_NOT_HELD, cell, guarded(guard(LOCK, second), put("f", "")));
    assert_true(run(cell, ephemeral_lock(1, 3, LOCK)).token > second);
    assert_ok(cell, close_session(1, 4));
    assert_tree(cell, "");
}

static void a_lock_delay_keeps_it(void **state)
{
    struct cell *cell = *state;
    struct lease_command command = ephemeral_lock(1, 1, LOCK);
    command.delay_ms = 1000;
    assert_ok(cell, command);
    assert_ok(cell, expire_session(1, 0));
    assert_run(LEASE_LOCK_DELAY, cell, try_acquire(2, 1, LOCK, LEASE_EXCLUSIVE));
    assert_ok(cell, delay_over(stat_of(cell, LOCK).instance, 1, 0));
    assert_tree(cell, "");
}

static void permanent_nodes_stay(void **state)
{
    struct cell *cell = *state;
    assert_ok(cell, with_parents(put("users/file", "data")));
    assert_ok(cell, ephemeral_lock(1, 1, "users/file"));
    assert_ok(cell, ephemeral_lock(1, 2, LOCK));
    assert_ok(cell, close_session(1, 3));
    assert_tree(cell, "users users/file");
}

static void a_full_cell_refuses_only_new_locks(void **state)
{
    (void)state;
    struct lease_limits limits = LEASE_LIMITS_DEFAULT;
    limits.nodes = 2;
    struct cell *cell = lone_cell(limits);
    assert_ok(cell, put("old", ""));
    assert_run(LEASE_LIMIT, cell, ephemeral_lock(1, 1, "new"));
    assert_ok(cell, ephemeral_lock(1, 2, "old"));
    lone_cell_free(cell);
}

static void a_restored_cell_has_none(void **state)
{
    struct cell *cell = *state;
    const uint64_t token = run(cell, ephemeral_lock(1, 1, LOCK)).token;
    restore(cell, /* opens_locks= */ false);
    const uint64_t epoch = lease_position(cell->l).epoch;
    assert_ok(cell, open_session(1));
    struct lease_command try = ephemeral_lock(1, 1, LOCK);
    try.wait = false;
    assert_run(LEASE_LOCK_DELAY, cell, try);
    assert_tree(cell, "");
    assert_run(LEASE_WAITING, cell, ephemeral_lock(1, 2, LOCK));
    assert_run(LEASE_CANCELLED, cell, cancel(1, 3, 2));
    assert_tree(cell, "");
    assert_run(LEASE_WAITING, cell, ephemeral_lock(1, 4, LOCK));
    assert_ok(cell, time_out(1, 4, epoch));
    assert_tree(cell, "");
    assert_run(LEASE_WAITING, cell, ephemeral_lock(1, 5, LOCK));
    assert_ok(cell, delay_over(0, 0, epoch));
    assert_true(stat_of(cell, LOCK).lock_token > token);
}

static void count_node_row(void *context, const struct lease_row *row)
{
    enum { NODE_ROW = 2 };
    *(uint32_t *)context += row->key.data[0] == NODE_ROW;
}

static void a_cycle_between_checkpoints_writes_no_node(void **state)
{
    struct cell *cell = *state;
    lease_rows_mark_stored(cell->l);
    must(cell->l, release(1, 2, LOCK, must(cell->l, ephemeral_lock(1, 1, LOCK)).token));
    uint32_t rows = 0;
    lease_rows_visit(cell->l, count_node_row, &rows);
    assert_int_equal(rows, 0);
}

/* ----------------------------------------------------- implicit directories */

static void what_makes_a_directory_permanent(void **state)
{
    (void)state;
    struct lease_command open_directory = open_node(2, 2, "users/42");
    open_directory.kind = LEASE_DIRECTORY;
    const struct {
        struct lease_command command;
        bool is_operation;
        const char *left;
    } rows[] = {
        {put("users/42/f", ""), true, "users users/42 users/42/f"},
        {put("users/f", ""), true, "users users/f"},
        {with_parents(put("users/7/f", "")), true, "users users/7 users/7/f"},
        {put_directory("users/42", "x"), true, "users users/42"},
        {create("users/42", LEASE_DIRECTORY, ""), true, "users users/42"},
        {create("users", LEASE_DIRECTORY, "x"), true, "users"},
        {set_acl("users/42", "", "", ""), true, "users users/42"},
        {set_quota("users/42", NULL, 9, 9), false, "users users/42"},
        {plain_lock(2, 2, "users/f"), false, "users users/f"},
        {open_directory, false, "users users/42"},
        {put(LOCK, "x"), true, ""},
        {set_acl(LOCK, "", "", ""), true, ""},
        {set_quota("users", NULL, LEASE_QUOTA_NONE, LEASE_QUOTA_NONE), false, ""},
        {open_ephemeral(2, 2, "users/42/f", LEASE_FILE), false, ""},
        {plain_lock(2, 2, "users"), false, ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        for (int in_txn = 0; in_txn <= rows[i].is_operation; in_txn++) {
            struct cell *cell = lone_cell(LEASE_LIMITS_DEFAULT);
            assert_ok(cell, ephemeral_lock(1, 1, LOCK));
            assert_ok(cell, open_node(2, 1, "users"));
            assert_ok(cell, in_txn ? WRITES(rows[i].command) : rows[i].command);
            assert_ok(cell, close_session(1, 2));
            assert_ok(cell, close_session(2, 3));
            assert_tree(cell, rows[i].left);
            lone_cell_free(cell);
        }
    }
}

static void a_directory_is_created_once(void **state)
{
    struct cell *cell = *state;
    const struct lease_command mkdir = create("users", LEASE_DIRECTORY, "");
    assert_ok(cell, ephemeral_lock(1, 1, LOCK));
    assert_run(LEASE_EXISTS, cell, create("users", LEASE_FILE, ""));
    assert_run(LEASE_EXISTS, cell, WRITES(mkdir, mkdir));
    assert_run(LEASE_EXISTS, cell, WRITES(put("users/42/f", ""), mkdir));
    assert_tree(cell, HELD);
    assert_ok(cell, mkdir);
    assert_run(LEASE_EXISTS, cell, mkdir);
}

static void an_opened_directory_stays_ephemeral(void **state)
{
    struct cell *cell = *state;
    assert_ok(cell, open_ephemeral(1, 1, "d", LEASE_DIRECTORY));
    assert_run(LEASE_EXISTS, cell, create("d", LEASE_DIRECTORY, ""));
    assert_ok(cell, WRITES(put("d/f", ""), put_directory("d", "x"), delete_any("d/f")));
    assert_ok(cell, close_session(1, 2));
    assert_tree(cell, "");
}

/* ------------------------------------------------------------------- groups */

static void a_reservation_keeps_a_directory_implicit(void **state)
{
    struct cell *cell = participant_of(state);
    const uint64_t token = run(cell, ephemeral_lock(1, 1, "b/x/y/lock")).token;
    const struct voted voted = reserve(cell, 1, WRITES(create("b/x", LEASE_DIRECTORY, "")));
    assert_run(LEASE_PAUSED, cell, set_quota("b/x/y", NULL, 9, 9));
    assert_ok(cell, commit_of(voted));
    assert_below(cell, "b/x", "b/x/y~ b/x/y/lock~");

    const struct voted aborted = reserve(cell, 2, WRITES(put("b/x/y/f", "")));
    assert_ok(cell, release(1, 2, "b/x/y/lock", token));
    assert_below(cell, "b/x", "b/x/y~");
    assert_ok(cell, abort_of(aborted));
    assert_below(cell, "b/x", "");
}

static void a_replace_waits_for_a_reader_above(void **state)
{
    struct cell *cell = participant_of(state);
    assert_ok(cell, replacing(1, 1, "b/d/service", "old"));
    reserve(cell, 1, WRITES(get("b/d")));
    assert_run(LEASE_PAUSED, cell, replacing(2, 1, "b/d/service", "new"));
}

/* The open would make the directory that the share has read permanent. */
static void an_open_waits_for_a_reader_above(void **state)
{
    struct cell *cell = participant_of(state);
    assert_ok(cell, ephemeral_lock(1, 1, "b/x/y/lock"));
    reserve(cell, 1, WRITES(get("b/x")));
    struct lease_command open = open_ephemeral(2, 1, "b/x/y", LEASE_DIRECTORY);
    open.ephemeral = false;
    assert_run(LEASE_PAUSED, cell, open);
}

static void a_lock_migrates_with_its_directories(void **state)
{
    struct cells *c = *state;
    assert_ok(&c->old, open_session(1));
    assert_ok(&c->new, open_session(2));
    assert_ok(&c->old, bind_to(1, 1, NEW, 2));
    const uint64_t token = run(&c->old, ephemeral_lock(1, 2, "web/a/b/lock")).token;
    const uint64_t number = freeze(&c->old, &c->new, "web");
    const struct group_ticket ticket = copy(&c->old, &c->new);
    struct lease_command full = order_command(&c->new, ORDER(.step = GROUP_FULL, .ticket = ticket));
    full.versions_back = LEASE_COMMAND_VERSION - LEASE_VERSION_TRANSACTIONS;
    assert_int_equal(run(&c->new, full).verdict, GROUP_MALFORMED);
    assert_done(&c->new, .step = GROUP_FULL, .ticket = ticket);
    assert_done(&c->old, .step = GROUP_GIVE, .migration = number, .peer = NEW, .ticket = ticket);
    assert_done(&c->new, .step = GROUP_TAKE, .ticket = ticket);
    assert_tree(&c->old, GROUP_FILE);
    assert_ok(&c->new, create("web/a", LEASE_DIRECTORY, ""));
    assert_ok(&c->new, release(2, 1, "web/a/b/lock", token));
    assert_below(&c->new, "web", "web/a web/lock");
    assert_true(run(&c->new, ephemeral_lock(2, 2, "web/a/b/lock")).token > token);
}

static void a_lock_without_holder_ends_with_the_migration(void **state)
{
    struct cells *c = *state;
    assert_ok(&c->old, open_session(1));
    assert_ok(&c->old, open_session(3));
    assert_ok(&c->old, bind_to(1, 1, NEW, /* a session that has ended= */ 2));
    assert_ok(&c->old, ephemeral_lock(1, 2, "web/a/lock"));
    assert_run(LEASE_WAITING, &c->old, ephemeral_lock(3, 1, "web/a/lock"));
    move(&c->old, &c->new, "web");
    assert_tree(&c->old, GROUP_FILE);
    assert_below(&c->new, "web", "web/lock");
}

/* ------------------------------------------------------------------ replace */

static void the_file_belongs_to_the_last_session(void **state)
{
    struct cell *cell = *state;
    const struct lease_result first = run(cell, replacing(1, 1, "service", "first"));
    assert_true(first.created);
    const struct lease_result second = run(cell, replacing(2, 1, "service", "second"));
    assert_false(second.created);
    assert_int_equal(second.stat.instance, first.stat.instance);
    assert_string_equal(last_events(cell), "=service");
    assert_ok(cell, close_node(1, 2, "service", first.stat.instance));
    assert_ok(cell, expire_session(1, 0));
    assert_content(cell, "service", "second");
    assert_ok(cell, replacing(3, 1, "service", "third"));
    assert_ok(cell, expire_session(3, 0)); /* Session 2 is still alive. */
    assert_tree(cell, "");
}

static void what_is_never_replaced(void **state)
{
    struct cell *cell = *state;
    assert_ok(cell, put("permanent", "old"));
    assert_ok(cell, open_ephemeral(1, 1, "d", LEASE_DIRECTORY));
    assert_ok(cell, replacing(1, 2, "d/f", "old"));
    assert_ok(cell, plain_lock(1, 3, "d/f"));
    assert_run(LEASE_EXISTS, cell, replacing(2, 1, "permanent", "new"));
    assert_run(LEASE_NOT_A_FILE, cell, replacing(2, 2, "d", "new"));
    assert_run(LEASE_LOCKED, cell, replacing(2, 3, "d/f", "new"));
    assert_ok(cell, set_quota("d", NULL, LEASE_QUOTA_NONE, 3));
    assert_run(LEASE_QUOTA, cell, replacing(1, 4, "d/f", "longer"));
    assert_content(cell, "d/f", "old");
    assert_ok(cell, replacing(1, 5, "d/f", "own"));
    assert_int_not_equal(stat_of(cell, "d/f").lock_token, 0);

    assert_ok(cell, with_parents(put("acl/none", "")));
    assert_ok(cell, WRITES(set_acl("permanent", "", "none", ""), set_acl("d/f", "", "none", "")));
    assert_run(LEASE_DENIED, cell, replacing(1, 6, "d/f", "new"));
    assert_run(LEASE_DENIED, cell, replacing(1, 7, "permanent", "new"));
}

static void a_replace_needs_room_only_for_a_first_opener(void **state)
{
    (void)state;
    struct lease_limits limits = LEASE_LIMITS_DEFAULT;
    limits.opens = 1;
    struct cell *cell = lone_cell(limits);
    assert_ok(cell, replacing(1, 1, "service", "old"));
    assert_ok(cell, replacing(2, 1, "service", "new"));
    assert_ok(cell, ephemeral_lock(1, 2, "lock"));
    assert_run(LEASE_LIMIT, cell, replacing(1, 3, "lock", "new"));
    lone_cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cell_test(it_goes_with_its_last_claim),
        cell_test(a_lock_delay_keeps_it),
        cell_test(permanent_nodes_stay),
        cmocka_unit_test(a_full_cell_refuses_only_new_locks),
        cell_test(a_restored_cell_has_none),
        cell_test(a_cycle_between_checkpoints_writes_no_node),
        cmocka_unit_test(what_makes_a_directory_permanent),
        cell_test(a_directory_is_created_once),
        cell_test(an_opened_directory_stays_ephemeral),
        scene_test(a_reservation_keeps_a_directory_implicit),
        scene_test(a_replace_waits_for_a_reader_above),
        scene_test(an_open_waits_for_a_reader_above),
        group_test(a_lock_migrates_with_its_directories),
        group_test(a_lock_without_holder_ends_with_the_migration),
        cell_test(the_file_belongs_to_the_last_session),
        cell_test(what_is_never_replaced),
        cmocka_unit_test(a_replace_needs_room_only_for_a_first_opener),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
