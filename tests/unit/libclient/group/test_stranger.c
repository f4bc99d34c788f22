/* SPDX-License-Identifier: Apache-2.0
 *
 * test_stranger.c -- a client that meets a restored or recreated group, or a restore drill.
 */
#include "lease/api/group_backup.h"
#include "libclient/group/group.h"
#include "tests/unit/libclient/group/fixture.h"

enum { EPOCH = 5, ORPHANED_MS = 5000, RETURN_MS = 8000, LONG_MS = 30000, NEW_ID = 0xd0 };

#define CLOCK_EPOCH ((UINT64_C(1) << 41) + 1)
#define NAME "/ls/local/w/f" /* The old map assigns it to WEST. */

static int setup(void **state)
{
    struct cells *g = *state = cells_new(/* only_given= */ false);
    g->epoch = EPOCH - 1;
    publish_map(g, "east");
    write_to(g, /* session= */ NULL, NAME, NULL);
    answer_ok(g, WEST, got(g, WEST, OP_NODE_PUT));
    return 0;
}

/* Replaces the cell at an address by one with a new id, whose map has only that cell and `more`. */
static void replace(struct cells *g, enum cell_index i, uint64_t epoch, const char *more)
{
    static char map[256];
    struct cell *c = &g->of[i];
    snprintf(map, sizeof map, "group prod\nepoch %llu\ncell %s %016x 1 %s\n%s",
             (unsigned long long)epoch, c->name, NEW_ID, c->address, more);
    c->id = NEW_ID;
    c->other_map = map;
    c->other_epoch = epoch;
    c->keepalives = 0;
    cut(g, i, /* down= */ false);
}

static void cut_all(struct cells *g, bool down)
{
    for (enum cell_index i = EAST; i < CELLS; i++) {
        cut(g, i, down);
    }
}

/* Begins a read that outlasts the test. */
static void read_at(struct cells *g, const char *name, enum wire_level level)
{
    struct wire_request r = named(OP_NODE_STAT, name);
    r.level = level;
    assert_int_equal(engine_call(g->entry_engine, g->now_ms, NULL, &r, 10 * LONG_MS, NULL, NULL),
                     LOCKD_OK);
}

static void assert_stays(struct cells *g)
{
    read_at(g, "/ls/local/e/f", WIRE_LINEARIZABLE);
    pass(g, LONG_MS);
    assert_int_equal(group_map_of(g->entry_engine)->cells_count, CELLS);
    assert_int_equal(group_map_of(g->entry_engine)->epoch, EPOCH);
}

static void follows(struct cells *g, uint64_t epoch)
{
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, WEST, s, NAME);
    read_at(g, "/ls/local/e/f", WIRE_LINEARIZABLE);
    answer(g, EAST, got(g, EAST, OP_NODE_STAT), (struct wire_reply){.has_stat = true,
                                                                    .stat.kind = LEASE_FILE});
    cut_all(g, /* down= */ true);
    replace(g, EAST, epoch, "");
    read_at(g, NAME, WIRE_SEQUENTIAL);
    pass(g, ORPHANED_MS - 1000);
    assert_quiet(g);
    assert_true(engine_lock_held(lock));
    pass(g, RETURN_MS - ORPHANED_MS + 1000);
    assert_int_equal(got(g, EAST, OP_NODE_STAT)->min_revision, 0);
    assert_int_equal(group_map_of(g->entry_engine)->epoch, epoch);
    assert_int_equal(engine_session_state(s), LOCKD_EXPIRED);
    assert_false(engine_lock_held(lock));
    assert_int_equal(g->of[EAST].keepalives, 0);
    hold_at(g, EAST, session_in(g, /* cache= */ false), NAME);
}

static void test_follows_a_lower_epoch(void **state)
{
    follows(*state, 1);
}

static void test_follows_the_same_epoch(void **state)
{
    follows(*state, EPOCH);
}

static void test_follows_an_epoch_from_the_clock(void **state)
{
    follows(*state, CLOCK_EPOCH);
}

static void without_master(struct wire_status *status)
{
    status->serving = false;
}

/* The client has never used NORTH. */
static void test_stays_while_one_replica_answers(void **state)
{
    struct cells *g = *state;
    session_in(g, /* cache= */ false);
    cut(g, WEST, /* down= */ true);
    g->of[NORTH].edit_status = without_master;
    replace(g, EAST, CLOCK_EPOCH, "");
    assert_stays(g);
    assert_quiet(g);
    assert_int_equal(g->of[EAST].keepalives, 0);

    cut(g, NORTH, /* down= */ true);
    pass(g, 2 * RETURN_MS);
    got(g, EAST, OP_NODE_STAT);
}

static void test_stays_through_a_short_outage(void **state)
{
    struct cells *g = *state;
    cut_all(g, /* down= */ true);
    replace(g, EAST, CLOCK_EPOCH, "");
    read_at(g, NAME, WIRE_LINEARIZABLE);
    pass(g, 2000);
    g->now_ms += LONG_MS; /* The process is paused. */
    pass(g, 1000);
    cut(g, WEST, /* down= */ false);
    assert_stays(g);
    got(g, WEST, OP_NODE_STAT);
}

static void restored(struct wire_status *status)
{
    status->group_restored = true;
}

static void removed(struct wire_status *status)
{
    status->group_removed = true;
}

static void given_up(struct wire_status *status)
{
    status->group_given_up = true;
}

static void waiting(struct wire_status *status)
{
    status->group_waiting = true;
}

static void follower(struct wire_status *status)
{
    status->serving = false;
    status->master = 2;
}

static void test_follows_only_a_serving_member(void **state)
{
    void (*const edits[])(struct wire_status *) = {restored, removed,  given_up,
                                                   waiting,  follower, without_master};
    for (size_t i = 0; i < 2 * sizeof edits / sizeof edits[0]; i++) {
        teardown_cells(state);
        setup(state);
        struct cells *g = *state;
        cut_all(g, /* down= */ true);
        g->of[EAST].edit_status = edits[i / 2];
        replace(g, EAST, i % 2 == 0 ? 1 : CLOCK_EPOCH, "");
        assert_stays(g);
        g->of[EAST].edit_status = NULL;
        pass(g, 2 * RETURN_MS);
        assert_int_equal(group_map_of(g->entry_engine)->cells_count, 1);
    }
}

static void test_lower_epoch_counts_only_at_given_endpoints(void **state)
{
    struct cells *g = *state;
    cut_all(g, /* down= */ true);
    replace(g, WEST, 1, "");
    read_at(g, NAME, WIRE_LINEARIZABLE);
    assert_stays(g);
    replace(g, WEST, CLOCK_EPOCH, "");
    awaited(g, WEST, OP_NODE_STAT);
}

/* A cell that was lost and replaced comes back, while the group is down. */
static void test_older_map_of_its_own_group_is_refused(void **state)
{
    struct cells *g = *state;
    cut_all(g, /* down= */ true);
    replace(g, EAST, EPOCH - 1, "cell west 00000000000000c1 1 west:7400\n");
    assert_stays(g);
    assert_quiet(g);
}

static void test_newer_map_of_its_own_group_needs_no_wait(void **state)
{
    struct cells *g = *state;
    cut_all(g, /* down= */ true);
    replace(g, EAST, CLOCK_EPOCH, "cell west 00000000000000c1 0 west:7400\n");
    read_at(g, "/ls/local/e/f", WIRE_LINEARIZABLE);
    pass(g, 200);
    got(g, EAST, OP_NODE_STAT);
    assert_int_equal(group_map_of(g->entry_engine)->epoch, CLOCK_EPOCH);
}

/* The cell would execute a retry of the request as soon as a drill has readmitted it. */
static void test_restored_cell_gets_no_request(void **state)
{
    struct cells *g = *state;
    cut(g, WEST, /* down= */ true);
    g->of[WEST].edit_status = restored;
    replace(g, WEST, EPOCH, "");
    read_at(g, NAME, WIRE_LINEARIZABLE);
    pass(g, RETURN_MS);
    assert_quiet(g);
}

/* The map of the backup has only the id of the lost cell. */
static void test_client_of_a_restored_cell_follows_it_into_its_group(void **state)
{
    struct cells *g = *state = cells_new(/* only_given= */ false);
    struct cell *east = &g->of[EAST];
    east->edit_status = restored;
    east->other_map = "group prod\nepoch 1\ncell east 00000000000000d0 1 east:7400\n";
    east->other_epoch = 1;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    pass(g, 1000);
    assert_int_equal(group_map_of(g->entry_engine)->epoch, 1);

    east->edit_status = NULL;
    east->other_map = NULL;
    publish_map(g, "east");
    cut(g, EAST, /* down= */ false);
    pass(g, 2 * RETURN_MS);
    assert_int_equal(group_map_of(g->entry_engine)->cells_count, CELLS);
    assert_int_equal(engine_session_state(s), LOCKD_SAFE);
}

/* The map of a group backup has no addresses, so the client can't call its other cells. */
static void test_client_of_a_restored_cell_follows_a_second_restore(void **state)
{
    struct cells *g = *state = cells_new(/* only_given= */ false);
    struct cell *east = &g->of[EAST];
    east->edit_status = restored;
    east->other_map = "group prod\nepoch 2\n"
                      "cell east 00000000000000c0 1 " GROUP_DETACHED "0000000000000001\n"
                      "cell west 00000000000000c1 0 " GROUP_DETACHED "0000000000000001\n"
                      "pin west w\n";
    east->other_epoch = 2;
    session_in(g, /* cache= */ false);
    read_at(g, NAME, WIRE_LINEARIZABLE);
    pass(g, 1000);
    assert_non_null(strstr(engine_last_error(g->entry_engine), "hasn't been readmitted"));

    east->edit_status = NULL;
    replace(g, EAST, CLOCK_EPOCH, "");
    pass(g, 2 * RETURN_MS);
    assert_int_equal(group_map_of(g->entry_engine)->epoch, CLOCK_EPOCH);
}

#define TEST_OF_MAP(f) cmocka_unit_test_setup_teardown(f, setup, teardown_cells)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_OF_MAP(test_follows_a_lower_epoch),
        TEST_OF_MAP(test_follows_the_same_epoch),
        TEST_OF_MAP(test_follows_an_epoch_from_the_clock),
        TEST_OF_MAP(test_stays_while_one_replica_answers),
        TEST_OF_MAP(test_stays_through_a_short_outage),
        TEST_OF_MAP(test_follows_only_a_serving_member),
        TEST_OF_MAP(test_restored_cell_gets_no_request),
        TEST_OF_MAP(test_lower_epoch_counts_only_at_given_endpoints),
        TEST_OF_MAP(test_older_map_of_its_own_group_is_refused),
        TEST_OF_MAP(test_newer_map_of_its_own_group_needs_no_wait),
        cmocka_unit_test_teardown(test_client_of_a_restored_cell_follows_it_into_its_group,
                                  teardown_cells),
        cmocka_unit_test_teardown(test_client_of_a_restored_cell_follows_a_second_restore,
                                  teardown_cells),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
