/* SPDX-License-Identifier: Apache-2.0
 *
 * Commands that create the missing directories above their node.
 */
#include "tests/unit/lease/parents_fixture.h"

static struct lease_command put_p(const char *path)
{
    return with_parents(put(path, "x"));
}

enum { CREATORS = 6 };

/* Each kind of command that can create a node. */
static struct lease_command creator(int index, const char *path)
{
    const struct lease_command commands[CREATORS] = {
        put_p(path),
        with_parents(create(path, LEASE_FILE, "x")),
        with_parents(create(path, LEASE_DIRECTORY, "")),
        with_parents(plain_lock(1, 1, path)),
        with_parents(open_ephemeral(1, 1, path, LEASE_FILE)),
        WRITES(put_p(path)),
    };
    return commands[index];
}

static void parents_are_permanent_and_come_first(void **state)
{
    (void)state;
    for (int i = 0; i < CREATORS; i++) {
        struct cell *cell = lone_cell(LEASE_LIMITS_DEFAULT);
        const struct lease_command command = creator(i, "a/b/f");
        assert_int_equal(run(cell, command).revision, 1);
        assert_string_equal(last_events(cell), command.type == LEASE_CMD_ACQUIRE
                                                   ? "+a +a/b +a/b/f [a/b/f"
                                                   : "+a +a/b +a/b/f");
        assert_ok(cell, close_session(1, 2));
        assert_tree(cell, command.ephemeral ? "a a/b" : "a a/b a/b/f");
        lone_cell_free(cell);
    }
}

static void limits_count_all_new_nodes(void **state)
{
    (void)state;
    for (int i = 0; i < 2 * CREATORS; i++) {
        const bool by_quota = i >= CREATORS;
        struct lease_limits limits = LEASE_LIMITS_DEFAULT;
        limits.nodes = by_quota ? limits.nodes : 5;
        struct cell *cell = lone_cell(limits);
        assert_ok(cell, put_directory("q", ""));
        assert_ok(cell, set_quota("q", NULL, by_quota ? 3 : LEASE_QUOTA_NONE, LEASE_QUOTA_NONE));
        assert_run(by_quota ? LEASE_QUOTA : LEASE_LIMIT, cell, creator(i % CREATORS, "q/a/b/c/f"));
        assert_tree(cell, "q");
        struct lease_quota quota;
        assert_int_equal(lease_quota_forbidding(cell->l, text("q/a/b/c/f"), text(""), 0, &quota),
                         by_quota);
        assert_ok(cell, by(2, 1, creator(i % CREATORS, "q/a/b/f")));
        lone_cell_free(cell);
    }
}

static void a_refusal_leaves_nothing(void **state)
{
    (void)state;
    struct lease_limits limits = LEASE_LIMITS_DEFAULT;
    limits.claims = limits.opens = 0;
    struct cell *cell = lone_cell(limits);
    assert_ok(cell, put("file", ""));
    assert_run(LEASE_NO_PARENT, cell, put("a/f", ""));
    assert_run(LEASE_NOT_A_DIRECTORY, cell, put_p("file/a/f"));
    assert_run(LEASE_BAD_PATH, cell, put_p("a/b/../f"));
    assert_run(LEASE_NO_NODE, cell, with_parents(put_if("a/f", "", 3, LEASE_ANY)));
    assert_run(LEASE_NOT_HELD, cell, guarded(guard("file", 7), put_p("a/f")));
    assert_run(LEASE_NO_NODE, cell, with_parents(acquire(1, 1, "a/f", LEASE_SHARED)));
    assert_run(LEASE_NO_NODE, cell, with_parents(open_node(1, 2, "a/f")));
    assert_run(LEASE_LIMIT, cell, ephemeral_lock(1, 3, "a/f"));
    assert_run(LEASE_LIMIT, cell, with_parents(open_ephemeral(1, 4, "a/f", LEASE_FILE)));
    assert_run(LEASE_NO_NODE, cell, WRITES(put_p("a/b/f"), delete_any("none")));
    assert_run(LEASE_NOT_A_DIRECTORY, cell, WRITES(put_p("a/b"), put_p("a/b/c/f")));
    assert_run(LEASE_EXISTS, cell, WRITES(put_p("a/b/f"), create("a/b", LEASE_DIRECTORY, "")));
    assert_ok(cell, txn(IF(missing("file")), THEN(put_p("a/f")), NONE));
    assert_tree(cell, "file");
    assert_int_equal(lease_position(cell->l).revision, 1);
    lone_cell_free(cell);
}

static void rights_are_those_of_the_nearest_directory(void **state)
{
    (void)state;
    struct cell *cell = lone_cell(LEASE_LIMITS_DEFAULT);
    assert_ok(cell, WRITES(put_p("acl/none"), with_parents(put("acl/app", "app")),
                           with_parents(put_directory("top/app", "")),
                           set_acl("top/app", "app", "app", "none"),
                           set_acl("top", "none", "none", "none")));
    assert_run(LEASE_DENIED, cell, as("app", put_p("top/other/f")));
    assert_run(LEASE_DENIED, cell, as("eve", put_p("top/app/a/f")));
    assert_run(LEASE_DENIED, cell, as("app", WRITES(delete_any("top/app"), put_p("top/app/a/f"))));
    assert_ok(cell, as("app", put_p("top/app/a/f")));
    struct bytes names[LEASE_RIGHTS];
    struct lease_more more;
    assert_int_equal(lease_acl(cell->l, text("top/app/a"), names), LEASE_OK);
    assert_true(bytes_equal(names[LEASE_WRITE], text("app")));
    assert_true(bytes_equal(names[LEASE_CHANGE], text("none")));
    assert_int_equal(lease_get_more(cell->l, text("top/app/a"), &more), LEASE_OK);
    assert_true(bytes_equal(more.owner, text("app")));
    lone_cell_free(cell);
}

static void a_number_is_the_instance(void **state)
{
    (void)state;
    struct cell *cell = lone_cell(LEASE_LIMITS_DEFAULT);
    assert_ok(cell, with_parents(numbered(create("a/b/", LEASE_FILE, ""))));
    assert_ok(cell, WRITES(with_parents(numbered(create("c/n", LEASE_FILE, ""))),
                           put_if("c/n0000000000000006", "", 1, 6)));
    assert_tree(cell, "a a/b a/b/0000000000000004 c c/n0000000000000006");
    lone_cell_free(cell);
}

static void operations_share_and_recreate_parents(void **state)
{
    (void)state;
    struct cell *cell = lone_cell(LEASE_LIMITS_DEFAULT);
    assert_ok(cell, set_quota("", NULL, 4, LEASE_QUOTA_NONE));
    assert_ok(cell, WRITES(put_p("a/b/f"), put("a/b/g", "")));
    assert_ok(cell, WRITES(delete_any("a/b/f"), delete_any("a/b/g"), delete_any("a/b"),
                           put_p("a/b/c/f")));
    assert_string_equal(last_events(cell), "-a/b/f -a/b/g -a/b +a/b +a/b/c +a/b/c/f");
    lone_cell_free(cell);
}

static void the_largest_transaction(void **state)
{
    (void)state;
    static char paths[LEASE_TXN_MAX][LEASE_PATH_MAX + 1];
    static struct lease_command puts[LEASE_TXN_MAX];
    for (int i = 0; i < LEASE_TXN_MAX; i++) {
        int size = snprintf(paths[i], sizeof paths[i], "%016d", i);
        for (int depth = 1; depth < LEASE_DEPTH_MAX; depth++) {
            size += snprintf(paths[i] + size, sizeof paths[i] - (size_t)size, "/%015d", depth);
        }
        puts[i] = put_p(paths[i]);
    }
    struct cell *cell = lone_cell(LEASE_LIMITS_DEFAULT);
    assert_int_equal(lease_missing_parents(cell->l, puts[0].path), LEASE_DEPTH_MAX - 1);
    assert_ok(cell, txn(NONE, puts, LEASE_TXN_MAX, NONE));
    reload(&cell->heap, &cell->l);
    assert_int_equal(lease_counts(cell->l).nodes, 1 + LEASE_TXN_MAX * LEASE_DEPTH_MAX);
    lone_cell_free(cell);
}

static void older_versions_lack_the_flags(void **state)
{
    (void)state;
    struct lease_command ephemeral = ephemeral_lock(1, 1, "f");
    ephemeral.parents = false;
    for (int i = 0; i < CREATORS + 2; i++) {
        const struct lease_command command = i < CREATORS    ? creator(i, "a/f")
                                             : i == CREATORS ? ephemeral
                                                             : replacing(1, 1, "f", "");
        uint8_t space[256];
        struct writer w = writer_over(space, sizeof space);
        lease_command_encode(&command, &w);
        space[LEASE_COMMAND_HEAD] = LEASE_VERSION_EPHEMERAL - 1;
        struct reader r = reader_over(bytes_of(space, w.size));
        struct lease_command decoded;
        assert_false(lease_command_decode(&r, &decoded));
    }
}

/* ---------------------------------------------------- cross-cell transactions */

static void a_share_reserves_its_missing_parents(void **state)
{
    struct cell *cell = participant_of(state);
    const struct voted voted = reserve(cell, 1, WRITES(put_p("b/x/y/f"), get("b/x")));
    struct lease_txn_result results = lease_txn_result(voted.vote.then.results);
    struct lease_op_result file, directory;
    lease_next_result(&results, &file);
    lease_next_result(&results, &directory);
    assert_ok(cell, commit_of(voted));
    assert_int_equal(stat_of(cell, "b/x/y/f").instance, file.stat.instance);
    assert_int_equal(stat_of(cell, "b/x").instance, directory.stat.instance);

    const struct voted second = reserve(cell, 2, WRITES(put_p("b/m/n/f")));
    assert_run(LEASE_PAUSED, cell, put_p("b/m/other/f"));
    assert_run(LEASE_PAUSED, cell, put("b/m/f", ""));
    assert_run(LEASE_PAUSED, cell, set_quota("b/m", NULL, 1, 1));
    assert_run(LEASE_PAUSED, cell, ephemeral_lock(1, 1, "b/m/lock"));
    assert_run(LEASE_PAUSED, cell, acquire(2, 1, "b/m", LEASE_SHARED));
    assert_int_equal(offer(cell, 3, WRITES(put_p("b/m/f"))).vote.rc, LEASE_PAUSED);
    assert_ok(cell, put_p("b/other/f"));
    assert_ok(cell, abort_of(second));
    assert_content(cell, "b/m", NULL);
}

static void a_share_reserves_room_for_its_parents(void **state)
{
    struct cell *cell = participant_of(state);
    assert_ok(cell, set_quota("b/d", NULL, 5, LEASE_QUOTA_NONE));
    const struct voted voted = reserve(cell, 1, WRITES(put_p("b/d/x/y/f")));
    assert_ok(cell, put("b/d/1", ""));
    assert_run(LEASE_QUOTA, cell, put("b/d/2", ""));
    assert_ok(cell, abort_of(voted));
    assert_ok(cell, put_p("b/d/2/3/4"));
}

/* The directory that is created again belongs to the share's principal. */
static void a_share_reserves_room_for_parents_that_it_deletes(void **state)
{
    struct cell *cell = participant_of(state);
    assert_ok(cell, create("b/x", LEASE_DIRECTORY, ""));
    assert_ok(cell, set_quota("", "alice", 2, LEASE_QUOTA_NONE));
    reserve(cell, 1, as("alice", WRITES(delete_any("b/x"), put_p("b/x/f"))));
    assert_run(LEASE_QUOTA, cell, as("alice", put("b/other", "")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(parents_are_permanent_and_come_first),
        cmocka_unit_test(limits_count_all_new_nodes),
        cmocka_unit_test(a_refusal_leaves_nothing),
        cmocka_unit_test(rights_are_those_of_the_nearest_directory),
        cmocka_unit_test(a_number_is_the_instance),
        cmocka_unit_test(operations_share_and_recreate_parents),
        cmocka_unit_test(the_largest_transaction),
        cmocka_unit_test(older_versions_lack_the_flags),
        scene_test(a_share_reserves_its_missing_parents),
        scene_test(a_share_reserves_room_for_its_parents),
        scene_test(a_share_reserves_room_for_parents_that_it_deletes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
