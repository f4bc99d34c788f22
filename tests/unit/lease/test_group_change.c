/* SPDX-License-Identifier: Apache-2.0
 *
 * The map of a group changes, and cells are restored.
 */
#include "tests/unit/lease/group_fixture.h"

#define OLD_RESTORED "cell old 9 1 a:1\ncell new 2 0 b:1\n"
#define NEW_RESTORED "cell old 1 1 a:1\ncell new 9 0 b:1\n"

static void test_alone(void **state)
{
    struct cells *c = *state;
    must(c->old.l, put(GROUP_FILE, "a user's own"));
    const uint64_t digest = lease_digest(c->old.l);
    assert_verdict(GROUP_NO_MEMBER, &c->old, .step = GROUP_TAKE, .ticket = {1, 1});
    assert_int_equal(tell(&c->old, seal_order(1, ALL_OLD)), GROUP_FILE_EXISTS);
    assert_int_equal(tell(&c->old, seal_order(1, "cell new 2 1 b:1\n")), GROUP_NO_MEMBER);
    assert_int_equal(tell(&c->old, seal_order(1, "cell old 1 0 a:1\n")), GROUP_MALFORMED);
    assert_false(lease_in_group(c->old.l));
    assert_int_equal(lease_digest(c->old.l), digest);
}

static void test_joiner_gives_up(void **state)
{
    struct cells *c = *state;
    assert_int_equal(tell(&c->new, seal_order(1, ALL_OLD)), GROUP_DONE);
    assert_rc(LEASE_PAUSED, &c->new, put("mine", ""));
    assert_int_equal(tell(&c->new, seal_order(2, "cell old 1 1 a:1\n")), GROUP_DONE);
    assert_done(&c->new, .step = GROUP_OPEN, .open.seal = c->new.report.seal);
    assert_false(lease_in_group(c->new.l));
    assert_rc(LEASE_OK, &c->new, put("mine", ""));
}

static void test_sealed_serves_what_exists(void **state)
{
    struct cells *c = *state;
    must(c->old.l, create("acl", LEASE_DIRECTORY, ""));
    must(c->old.l, put("gone", ""));
    seal_both(c, ALL_NEW);
    assert_rc(LEASE_OK, &c->old, put("web/more", ""));
    assert_rc(LEASE_OK, &c->old, put("acl/admins", "me"));
    assert_rc(LEASE_PAUSED, &c->old, put("fresh", ""));
    assert_int_equal(placement_of(&c->old, "fresh").pause, LEASE_PAUSE_SEALED);
    assert_moved(&c->new, "web", OLD);
    assert_verdict(GROUP_SEALED, &c->old, .step = GROUP_ANNOUNCE, .name = text("web"),
                   .peer = NEW);

    assert_done(&c->old, .step = GROUP_NAMES);
    assert_true(bytes_equal(c->old.report.names, text("gone\nweb\n")));
    assert_done(&c->old, .step = GROUP_NAMES, .names.after = text("gone"));
    assert_true(bytes_equal(c->old.report.names, text("web\n")));
    must(c->old.l, delete_any("gone"));
    assert_rc(LEASE_PAUSED, &c->old, put("gone", ""));
}

static void test_names_change_hands(void **state)
{
    struct cells *c = *state;
    const struct lease_result before = must(c->old.l, put("again", ""));
    must(c->old.l, delete_any("again"));
    seal_both(c, ALL_NEW);
    assert_int_equal(assign(&c->old, "web", NEW), GROUP_OWNED);
    assert_int_equal(assign(&c->old, "web", OLD), GROUP_DONE);
    assert_int_equal(assign(&c->new, "web", OLD), GROUP_DONE);
    open_both(c, /* adopt= */ 0);

    assert_moved(&c->new, "web", OLD);
    assert_moved(&c->old, "again", NEW);
    const struct lease_result after = must(c->new.l, put("again", ""));
    assert_true(after.revision > before.revision);
    assert_true(after.stat.instance > before.stat.instance);

    /* The next map drops these placement overrides. */
    must(c->old.l, delete_any("web/lock"));
    must(c->old.l, delete_any("web"));
    assert_served(&c->old, "web");
    seal_both(c, ALL_NEW);
    open_both(c, /* adopt= */ 0);
    assert_moved(&c->old, "web", NEW);
    assert_served(&c->new, "web");
}

static void test_seals_void_each_other(void **state)
{
    struct cells *c = *state;
    assert_int_equal(tell(&c->old, seal_order(2, ALL_NEW)), GROUP_DONE);
    const uint64_t first = c->old.report.seal;
    assert_int_equal(tell(&c->old, seal_order(2, ALL_NEW)), GROUP_DONE);
    assert_int_equal(c->old.report.seal, first);
    assert_int_equal(tell(&c->old, seal_order(2, ALL_OLD)), GROUP_OUTDATED);

    struct group_order uninformed = seal_order(3, ALL_OLD);
    uninformed.seal.known_epoch = 0;
    assert_int_equal(tell(&c->old, uninformed), GROUP_OUTDATED);
    assert_verdict(GROUP_OTHER_GROUP, &c->old, .step = GROUP_SEAL, .seal.known_epoch = 1,
                   .seal.map = text("group test\nepoch 3\n" ALL_OLD));
    assert_int_equal(tell(&c->old, seal_order(3, ALL_OLD)), GROUP_DONE);
    assert_verdict(GROUP_OUTDATED, &c->old, .step = GROUP_OPEN, .open.seal = first);
    assert_verdict(GROUP_OUTDATED, &c->old, .step = GROUP_ASSIGN, .assign.seal = first);
    assert_done(&c->old, .step = GROUP_OPEN, .open.seal = c->old.report.seal);
    assert_int_equal(lease_group_map(c->old.l)->epoch, 3);
}

static void test_no_seal_during_a_move(void **state)
{
    struct cells *c = *state;
    const uint64_t number = freeze(&c->old, &c->new, "web");
    assert_int_equal(tell(&c->old, seal_order(2, ALL_NEW)), GROUP_BUSY);
    const struct group_ticket ticket = fill(&c->old, &c->new);
    assert_done(&c->old, .step = GROUP_GIVE, .migration = number, .peer = NEW, .ticket = ticket);
    assert_int_equal(tell(&c->old, seal_order(2, ALL_NEW)), GROUP_BUSY);
    /* The old cell is to leave, but isn't lost. */
    assert_int_equal(tell(&c->new, seal_order(2, "cell new 2 1 b:1\n")), GROUP_BUSY);
}

static void test_former_member_forwards(void **state)
{
    struct cells *c = *state;
    seal_both(c, "cell new 2 1 b:1\n");
    assert_verdict(GROUP_OWNED, &c->old, .step = GROUP_OPEN, .open.seal = c->old.report.seal);
    must(c->old.l, delete_any("web/lock"));
    must(c->old.l, delete_any("web"));
    open_both(c, /* adopt= */ 0);
    assert_int_equal(c->old.report.membership, GROUP_FORMER);
    assert_rc(LEASE_MOVED, &c->old, put("web", ""));
    assert_rc(LEASE_OK, &c->new, put("web", ""));
}

/* The cell refuses the map of `cells` while it has a lock that can't move, and then grants none. */
static void assert_hands_root_over(struct cell *cell, const char *cells)
{
    static const char *const names[] = {"", "acl", "acl/team"};
    must(cell->l, create("acl", LEASE_DIRECTORY, ""));
    must(cell->l, put("acl/team", ""));
    must(cell->l, open_session(1));
    for (uint64_t i = 0; i < 3; i++) {
        const uint64_t token = must(cell->l, acquire(1, 2 * i + 1, names[i], LEASE_SHARED)).token;
        assert_int_equal(tell(cell, seal_order(2, cells)), GROUP_ROOT_LOCKED);
        must(cell->l, release(1, 2 * i + 2, names[i], token));
    }
    assert_int_equal(tell(cell, seal_order(2, cells)), GROUP_DONE);
    assert_rc(LEASE_PAUSED, cell, acquire(1, 7, "acl/team", LEASE_SHARED));
}

static void test_root_leaves_without_locks(void **state)
{
    struct cells *c = *state;
    assert_hands_root_over(&c->old, "cell new 2 1 b:1\n");

    /* A map that keeps the root cell doesn't concern these locks. */
    assert_int_equal(tell(&c->old, seal_order(3, ALL_NEW)), GROUP_DONE);
    assert_rc(LEASE_OK, &c->old, acquire(1, 7, "acl/team", LEASE_SHARED));
    assert_int_equal(tell(&c->old, seal_order(4, ALL_OLD)), GROUP_DONE);
}

/* A client may have an outdated map, in which another cell is the root cell. */
static void test_only_the_root_cell_locks_the_root(void **state)
{
    struct cells *c = *state;
    must(c->new.l, open_session(1));
    assert_rc(LEASE_OK, &c->new, create("acl", LEASE_DIRECTORY, ""));
    assert_rc(LEASE_MOVED, &c->new, acquire(1, 1, "acl", LEASE_EXCLUSIVE));

    seal_both(c, "cell old 1 1 a:1\n");
    open_both(c, /* adopt= */ 0);
    must(c->new.l, open_session(2));
    assert_rc(LEASE_MOVED, &c->new, acquire(2, 1, "", LEASE_EXCLUSIVE));
}

static void test_cell_joins_without_locks(void **state)
{
    struct cells *c = *state;
    assert_hands_root_over(&c->new, ALL_OLD);
}

static void test_restored_serves_nothing(void **state)
{
    struct cells *c = *state;
    must(c->old.l, put("kept", ""));
    struct lease_state *backup = loaded(&c->old.heap, c->old.l);
    move(&c->old, &c->new, "web");
    lease_free(c->old.l);
    c->old.l = backup;
    restore(&c->old, /* opens_locks= */ false);
    assert_int_equal(placement_of(&c->old, "kept").pause, LEASE_PAUSE_RESTORED);
    assert_rc(LEASE_PAUSED, &c->old, put("web/lock", ""));
    assert_int_equal(tell(&c->old, seal_order(2, OLD_RESTORED)), GROUP_LOCKS_CLOSED);

    must(c->old.l, delay_over(0, 0, lease_position(c->old.l).epoch));
    seal_both(c, OLD_RESTORED);
    assert_rc(LEASE_PAUSED, &c->old, put("web/lock", ""));
    assert_int_equal(assign(&c->old, "web", NEW), GROUP_DONE);
    assert_int_equal(assign(&c->new, "web", NEW), GROUP_DONE);
    open_both(c, /* adopt= */ 0);
    assert_moved(&c->old, "web", NEW);
    assert_rc(LEASE_OK, &c->old, put("kept", ""));
}

/* Seals both cells after one was restored.  The `live` cell has a committed migration with
 * the lost one, which blocks the seal unless the order declares it an orphan. */
static void seal_with_orphan(struct cells *c, struct cell *live, const char *cells,
                             uint8_t orphans)
{
    struct group_order order = seal_order(c->epoch + 1, cells);
    assert_int_equal(tell(live, order), GROUP_BUSY);
    order.seal.orphans = orphans;
    assert_int_equal(tell(live, order), GROUP_DONE);
    seal_both(c, cells);
}

static void test_given_to_a_lost_cell(void **state)
{
    struct cells *c = *state;
    const uint64_t generation = stat_of(&c->old, "web/lock").content_generation;
    struct lease_state *backup = loaded(&c->new.heap, c->new.l);
    const struct group_ticket ticket = give(&c->old, &c->new, "web");
    lease_free(c->new.l);
    c->new.l = backup;
    restore(&c->new, /* opens_locks= */ true);
    assert_verdict(GROUP_NO_MEMBER, &c->new, .step = GROUP_TAKE, .ticket = ticket);

    seal_with_orphan(c, &c->old, NEW_RESTORED, GROUP_ADOPT_OUTGOING);
    open_both(c, GROUP_ADOPT_OUTGOING);
    assert_served(&c->old, "web");
    assert_true(stat_of(&c->old, "web/lock").content_generation > generation);
    assert_int_equal(c->old.report.outgoing.phase, GROUP_IDLE);
}

static void test_full_from_a_lost_cell(void **state)
{
    struct cells *c = *state;
    struct lease_state *backup = loaded(&c->old.heap, c->old.l);
    const struct group_ticket ticket = give(&c->old, &c->new, "web");
    lease_free(c->old.l);
    c->old.l = backup;
    restore(&c->old, /* opens_locks= */ true);

    seal_with_orphan(c, &c->new, OLD_RESTORED, GROUP_ADOPT_INCOMING);
    assert_verdict(GROUP_SEALED, &c->new, .step = GROUP_TAKE, .ticket = ticket);
    open_both(c, /* adopt= */ 0);
    assert_done(&c->new, .step = GROUP_TAKE, .ticket = ticket);
    assert_moved(&c->new, "web", RESTORED);
    assert_served(&c->old, "web");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_alone, two_cells, free_cells),
        cmocka_unit_test_setup_teardown(test_joiner_gives_up, two_cells, free_cells),
        group_test(test_sealed_serves_what_exists),
        group_test(test_names_change_hands),
        group_test(test_seals_void_each_other),
        group_test(test_no_seal_during_a_move),
        group_test(test_former_member_forwards),
        group_test(test_root_leaves_without_locks),
        group_test(test_only_the_root_cell_locks_the_root),
        cmocka_unit_test_setup_teardown(test_cell_joins_without_locks, two_cells, free_cells),
        group_test(test_restored_serves_nothing),
        group_test(test_given_to_a_lost_cell),
        group_test(test_full_from_a_lost_cell),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
