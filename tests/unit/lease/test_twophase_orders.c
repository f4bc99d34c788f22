/* SPDX-License-Identifier: Apache-2.0
 *
 * How reservations begin and end: late, repeated and wrong messages, the coordinator's
 * decision, and changes of the group.
 */
#include "tests/unit/lease/twophase_scene.h"

/* -------------------------------------------------------------- participant */

static void an_order_must_quote_its_reservation(void **state)
{
    struct cell *cell = participant_of(state);
    const struct voted other = reserve(cell, 1, WRITES(put("b/g", "other")));
    const struct voted voted = reserve(cell, 2, WRITES(put("b/f", "new")));
    const struct voted wrong[] = {
        {.id = voted.id, .reservation = 0},
        {.id = voted.id, .reservation = voted.reservation + 1},
        {.id = voted.id, .reservation = other.reservation},
        {.id = {COORDINATOR, 1, 2}, .reservation = voted.reservation},
        {.id = {PARTICIPANT, 0, 2}, .reservation = voted.reservation},
    };
    const uint64_t digest = lease_digest(cell->l);
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        assert_ok(cell, commit_of(wrong[i]));
        assert_ok(cell, abort_of(wrong[i]));
    }
    assert_run(LEASE_PAUSED, cell,
               decision_of(voted, LEASE_OK)); /* Only a coordinator decides. */
    assert_int_equal(lease_digest(cell->l), digest);

    assert_ok(cell, commit_of(voted));
    assert_ok(cell, commit_of(voted));
    assert_int_equal(stat_of(cell, "b/f").content_generation, 2);
}

static void a_repeated_prepare_changes_nothing(void **state)
{
    struct cell *cell = participant_of(state);
    const struct lease_command share = WRITES(put("b/new", "1"));
    const struct voted voted = reserve(cell, 1, share);
    const uint64_t digest = lease_digest(cell->l);
    assert_int_equal(run(cell, reserve_at(cell, voted.id, share)).results.size, 0);
    assert_int_equal(lease_digest(cell->l), digest);
}

static void a_late_prepare_is_not_committed_again(void **state)
{
    struct cell *cell = participant_of(state);
    const struct lease_command share = WRITES(put("b/f", "new"));
    const struct voted first = reserve(cell, 1, share);
    assert_ok(cell, commit_of(first));
    const struct voted late = reserve(cell, 1, share);
    assert_ok(cell, commit_of(first));
    assert_counts(cell, 1, 0);
    assert_ok(cell, abort_of(late));
    assert_int_equal(stat_of(cell, "b/f").content_generation, 2);
}

/* A correct coordinator never commits a branch that a vote refused, but such a COMMIT must not
 * stop the replicas. */
static void a_list_that_the_vote_has_refused_is_never_executed(void **state)
{
    struct cell *cell = participant_of(state), *coordinator = coordinator_of(state);
    for (int succeeded = 0; succeeded < 2; succeeded++) {
        const struct lease_command good[] = {put("b/f", "new"), get("b/f")};
        const struct lease_command bad[] = {put("b/f", "new"), delete_any("b/missing")};
        const struct voted voted =
            reserve(cell, 1, txn(NONE, succeeded ? bad : good, 2, succeeded ? good : bad, 2));
        assert_ok(cell, order_of(TWOPHASE_COMMIT, voted.id, voted.reservation, succeeded));
        assert_counts(cell, 0, 0);
        assert_content(cell, "b/f", "old");
    }
    const struct voted own = start_txn(coordinator, 1, WRITES(delete_any("a/missing")));
    assert_run(LEASE_PAUSED, coordinator, decision_of(own, LEASE_OK));
    assert_counts(coordinator, 0, 0);
}

static void a_share_must_have_only_this_cells_names(void **state)
{
    struct cell *cell = participant_of(state);
    const struct voted moved = offer(cell, 1, WRITES(put("b/f", ""), put("c/f", "")));
    assert_int_equal(moved.vote.rc, LEASE_MOVED);
    assert_true(moved.vote.cell == COORDINATOR && bytes_equal(moved.vote.top, text("c")));

    const struct lease_command unplaced[] = {put("acl/x", ""), put(GROUP_FILE, ""), get(""),
                                             put("b//f", ""),
                                             numbered(create("b", LEASE_FILE, ""))};
    for (size_t i = 0; i < sizeof unplaced / sizeof *unplaced; i++) {
        const struct lease_command share = txn(NONE, &unplaced[i], 1, NONE);
        assert_int_equal(run(cell, reserve_at(cell, twophase_number(1), share)).results.size,
                         0);
        assert_run(LEASE_SEVERAL_TOP_NAMES, coordinator_of(state), start_at("a", 1, share));
    }
    const struct lease_command share = WRITES(put("b/f", ""));
    const struct twophase_id stranger = {.coordinator = 7, .number = 1};
    assert_int_equal(voted_by(stranger, run(cell, reserve_at(cell, stranger, share))).vote.rc,
                     LEASE_PAUSED);
    assert_int_equal(
        run(cell, reserve_at(coordinator_of(state), twophase_number(1), share)).results.size,
        0);
    assert_counts(cell, 0, 0);
}

/* --------------------------------------------------------------------- coordinator */

static struct lease_command request_five(void)
{
    return by(1, 5, WRITES(put("a/f", "new")));
}

static void names_of_one_cell_need_no_reservation(void **state)
{
    struct cell *coordinator = coordinator_of(state);
    const struct lease_command both = WRITES(put("a/f", "new"), put("c", "new"));
    assert_run(LEASE_SEVERAL_TOP_NAMES, coordinator, both);
    assert_ok(coordinator, start_at("a", 0, both));
    assert_content(coordinator, "c", "new");
    assert_run(LEASE_MOVED, coordinator, start_at("b", 0, both));
    assert_run(LEASE_PAUSED, coordinator,
               start_at("a", 0, WRITES(put("a/f", ""), put("b/f", ""))));
}

static void a_retry_joins_the_txn_or_gets_its_outcome(void **state)
{
    struct cell *coordinator = coordinator_of(state);
    const struct voted voted = start_txn(coordinator, 1, request_five());
    const struct lease_result joined = run(coordinator, start_at("a", 2, request_five()));
    assert_true(joined.rc == LEASE_WAITING && joined.reservation == voted.reservation);
    assert_ok(coordinator,
              commit_of(voted)); /* Only DECIDE ends the coordinator's reservation. */
    assert_ok(coordinator, abort_of(voted));
    assert_counts(coordinator, 1, 0);

    const struct lease_result decided = run(coordinator, decision_of(voted, LEASE_OK));
    assert_run(LEASE_PAUSED, coordinator, decision_of(voted, LEASE_OK));
    struct lease_command refused = start_at("a", 3, request_five());
    /* A retry gets the stored outcome even if the master would refuse a new request. */
    refused.twophase.refusal = LEASE_PAUSED;
    const struct lease_result again = run(coordinator, refused);
    assert_same_result(&again, &decided);
    assert_int_equal(again.results.size, 4);
    assert_int_equal(stat_of(coordinator, "a/f").content_generation, 2);

    struct lease_decision d;
    assert_true(lease_decision_find(coordinator->l, voted.id, &d));
    assert_true(d.succeeded && d.count == 1 && d.participants[0].reservation == 77);
    assert_ok(coordinator, forget_of(d.number + 1));
    assert_counts(coordinator, 0, 1);
    assert_ok(coordinator, forget_of(d.number));
    assert_counts(coordinator, 0, 0);
}

static void only_a_refusal_is_stored_of_an_abort(void **state)
{
    struct cell *coordinator = coordinator_of(state);
    const struct voted first = start_txn(coordinator, 1, request_five());
    assert_run(LEASE_PAUSED, coordinator, decision_of(first, LEASE_PAUSED));
    const struct voted second = start_txn(coordinator, 2, request_five());
    assert_run(LEASE_QUOTA, coordinator, decision_of(second, LEASE_QUOTA));
    assert_run(LEASE_QUOTA, coordinator, start_at("a", 3, request_five()));
    assert_content(coordinator, "a/f", "old");
    assert_counts(coordinator, 0, 0);
}

static void a_decision_aborts_a_request_that_is_over(void **state)
{
    const struct {
        struct lease_command between;
        enum lease_rc decided, retried;
    } rows[] = {
        {close_session(1, 6), LEASE_NO_SESSION, LEASE_NO_SESSION},
        {expire_session(1, /* epoch= */ 0), LEASE_NO_SESSION, LEASE_NO_SESSION},
        {with_ack(5, by(1, 6, put("a/g", ""))), LEASE_ACKNOWLEDGED, LEASE_ACKNOWLEDGED},
        {cancel(1, 6, 5), LEASE_PAUSED, LEASE_CANCELLED},
        {by(1, 5, delete_any("a/missing")), LEASE_PAUSED, LEASE_NO_NODE},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct cell *coordinator = coordinator_of(state);
        const struct voted voted = start_txn(coordinator, 1, request_five());
        run(coordinator, rows[i].between);
        assert_run(rows[i].decided, coordinator, decision_of(voted, LEASE_OK));
        assert_run(rows[i].retried, coordinator, start_at("a", 2, request_five()));
        assert_content(coordinator, "a/f", "old");
        assert_counts(coordinator, 0, 0);
        scene_renew(state);
    }
}

static void only_its_own_master_commits_a_txn(void **state)
{
    struct cell *coordinator = coordinator_of(state);
    const struct voted voted = start_txn(coordinator, 1, request_five());
    const uint64_t slot = lease_position(coordinator->l).slot + 1;
    lease_begin_epoch(coordinator->l, slot, /* epoch= */ 1);
    lease_slot_done(coordinator->l, slot, 0);
    assert_run(LEASE_PAUSED, coordinator, decision_of(voted, LEASE_OK));
    assert_content(coordinator, "a/f", "old");
    assert_counts(coordinator, 0, 0);
}

static void a_party_must_be_in_the_map(void **state)
{
    struct cell *coordinator = coordinator_of(state);
    const struct voted voted = start_txn(coordinator, 1, request_five());
    const struct twophase_decision decision = {.count = 1, .participants = {{7, 1}}};
    assert_run(LEASE_PAUSED, coordinator,
               decide_of(voted.id, voted.reservation, /* succeeded= */ true, &decision));
    assert_content(coordinator, "a/f", "old");
}

/* ---------------------------------------------------------------- the group */

#define BOTH_CELLS "cell c1 1 1 h:1\ncell c2 2 1 h:1\n"

static void a_directory_is_either_frozen_or_reserved(void **state)
{
    struct cell *cell = participant_of(state);
    const struct voted voted = reserve(cell, 1, ASKS(exists("b/d/f")));
    assert_done(cell, .step = GROUP_ANNOUNCE, .name = text("b"), .peer = COORDINATOR);
    assert_verdict(GROUP_RESERVED, cell, .step = GROUP_FREEZE, .name = text("b"));
    assert_ok(cell, abort_of(voted));

    reserve(cell, 2, WRITES(put("d", "")));
    freeze(cell, coordinator_of(state), "b");
    const struct voted refused = offer(cell, 3, ASKS(exists("b/d/f")));
    assert_true(refused.vote.rc == LEASE_PAUSED && refused.vote.pause == LEASE_PAUSE_MOVING);
}

static void a_seal_waits_for_missing_names(void **state)
{
    struct cell *cell = participant_of(state);
    const struct voted present = reserve(cell, 1, WRITES(put("b/new", "1")));
    const struct voted absent = reserve(cell, 2, ASKS(missing("d")));
    assert_int_equal(tell(cell, seal_order(2, BOTH_CELLS)), GROUP_RESERVED);
    assert_ok(cell, abort_of(absent));
    assert_int_equal(tell(cell, seal_order(2, BOTH_CELLS)), GROUP_DONE);

    assert_int_equal(offer(cell, 3, ASKS(missing("d"))).vote.pause, LEASE_PAUSE_SEALED);
    assert_done(cell, .step = GROUP_OPEN, .open.seal = cell->report.seal,
                .open.revision_floor = 100);
    assert_ok(cell, commit_of(present));
    assert_content(cell, "b/new", "1");
}

static void a_seal_aborts_what_a_lost_coordinator_has_in_the_way(void **state)
{
    struct cell *cell = participant_of(state);
    reserve(cell, 1, WRITES(put("d", "1")));
    struct group_order order = seal_order(2, BOTH_CELLS);
    order.seal.lost_cell = COORDINATOR; /* A cell of the next map isn't lost. */
    assert_int_equal(tell(cell, order), GROUP_RESERVED);
    order = seal_order(2, "cell c2 2 1 h:1\n");
    assert_int_equal(tell(cell, order), GROUP_RESERVED);
    order.seal.lost_cell = COORDINATOR;
    assert_int_equal(tell(cell, order), GROUP_DONE);
    assert_counts(cell, 0, 0);
    assert_content(cell, "d", NULL);
}

static void a_coordinator_leaves_only_without_txns(void **state)
{
    struct cell *coordinator = coordinator_of(state);
    const struct group_order leave = seal_order(2, "cell c2 2 1 h:1\n");
    const struct voted voted = start_txn(coordinator, 1, request_five());
    assert_int_equal(tell(coordinator, leave), GROUP_RESERVED);
    assert_ok(coordinator, decision_of(voted, LEASE_OK));
    assert_int_equal(tell(coordinator, leave), GROUP_RESERVED);
    assert_ok(coordinator, forget_of(voted.reservation));
    assert_int_equal(tell(coordinator, leave), GROUP_DONE);
    assert_run(LEASE_PAUSED, coordinator, start_at("a", 2, WRITES(put("a/f", ""))));
}

static void a_restored_cell_keeps_only_its_decisions(void **state)
{
    struct cell *coordinator = coordinator_of(state);
    assert_ok(coordinator, decision_of(start_txn(coordinator, 1, request_five()), LEASE_OK));
    assert_ok(coordinator, open_ephemeral(2, 1, "a/e", LEASE_FILE));
    assert_ok(coordinator, acquire(2, 2, "a/f", LEASE_EXCLUSIVE));
    assert_run(LEASE_WAITING, coordinator, acquire(1, 6, "a/f", LEASE_EXCLUSIVE));
    start_txn(coordinator, 2, WRITES(put("a/e", "1"), put("a/f", "newer")));
    assert_ok(coordinator, close_session(2, 3));

    restore(coordinator, /* opens_locks= */ true);
    reload(&coordinator->heap, &coordinator->l);
    assert_counts(coordinator, 0, 1);
    assert_content(coordinator, "a/e", NULL);
    assert_content(coordinator, "a/f", "new");
    assert_run(LEASE_PAUSED, coordinator, start_at("a", 3, WRITES(put("a/f", ""))));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        scene_test(an_order_must_quote_its_reservation),
        scene_test(a_repeated_prepare_changes_nothing),
        scene_test(a_late_prepare_is_not_committed_again),
        scene_test(a_list_that_the_vote_has_refused_is_never_executed),
        scene_test(a_share_must_have_only_this_cells_names),
        scene_test(names_of_one_cell_need_no_reservation),
        scene_test(a_retry_joins_the_txn_or_gets_its_outcome),
        scene_test(only_a_refusal_is_stored_of_an_abort),
        scene_test(a_decision_aborts_a_request_that_is_over),
        scene_test(only_its_own_master_commits_a_txn),
        scene_test(a_party_must_be_in_the_map),
        scene_test(a_directory_is_either_frozen_or_reserved),
        scene_test(a_seal_waits_for_missing_names),
        scene_test(a_seal_aborts_what_a_lost_coordinator_has_in_the_way),
        scene_test(a_coordinator_leaves_only_without_txns),
        scene_test(a_restored_cell_keeps_only_its_decisions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
