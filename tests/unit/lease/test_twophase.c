/* SPDX-License-Identifier: Apache-2.0
 *
 * Which commands a reservation (a cell's prepared share of a cross-cell transaction) blocks,
 * and which it lets through.
 */
#include "tests/unit/lease/twophase_scene.h"

static struct lease_command locking(uint64_t session, uint64_t request, const char *path)
{
    struct lease_command command = acquire(session, request, path, LEASE_EXCLUSIVE);
    command.create = true;
    return command;
}

static struct lease_condition held(const char *path, uint64_t token)
{
    return (struct lease_condition){.test = LEASE_IF_HELD, .guard = guard(path, token)};
}

/* -------------------------------------------------------------------- names */

static void a_reservation_forbids_related_names(void **state)
{
    const enum lease_rc ok = LEASE_OK, paused = LEASE_PAUSED;
    const struct {
        struct lease_command command;
        enum lease_rc if_written, if_read; /* The result if the reservation writes b/d, or only
                                            * reads it. */
    } rows[] = {
        {put_directory("b/d", "x"), paused, paused},
        {put("b/d/f", "x"), paused, paused},
        {put("b/d/new", "x"), paused, paused},
        {numbered(create("b/d/n", LEASE_FILE, "")), paused, paused},
        {delete_any("b/d/f"), paused, paused},
        {put_directory("b", "x"), paused, paused},
        {set_acl("b", "", "", ""), paused, paused},
        {set_acl("", "", "", ""), paused, paused},
        {locking(1, 1, "b/d"), paused, paused},
        {locking(1, 1, "b/d/f"), paused, ok},
        {locking(1, 1, "b/d/new"), paused, paused},
        {open_node(1, 1, "b/d"), paused, paused},
        {open_node(1, 1, "b"), paused, ok},
        {open_ephemeral(1, 1, "b/d/new", LEASE_FILE), paused, paused},
        {guarded(guard("b/d", 1), put("b/f", "x")), paused, LEASE_NOT_HELD},
        {ASKS(exists("b/d")), paused, ok},
        {ASKS(exists("b")), paused, ok},
        {WRITES(get("b/d/f")), paused, ok},
        {ASKS(condition(LEASE_IF_FREE, "b/d", 0)), paused, paused},
        {txn(NONE, NONE, ELSE(delete_any("b/d/f"))), paused, paused},
        {locking(1, 1, "b"), ok, ok},
        {put("b/f", "x"), ok, ok},
        {put("b/d.", "x"), ok, ok}, /* These sort just before and after the names below it. */
        {put("b/d0", "x"), ok, ok},
        {numbered(create("b/n", LEASE_FILE, "")), ok, ok},
        {put("d", "x"), ok, ok},
        {set_quota("b/d", NULL, 0, 0), ok, ok},
    };
    static uint8_t shares[2][64];
    struct writer w[2] = {writer_over(shares[0], 64), writer_over(shares[1], 64)};
    const struct lease_command operations[2] = {put_directory("b/d", "new"), get("b/d")};
    for (int read = 0; read < 2; read++) {
        lease_txn_body_begin(&w[read], 0, 1, 0);
        lease_operation_encode(&operations[read], &w[read]);
    }
    for (size_t i = 0; i < 2 * sizeof rows / sizeof *rows; i++) {
        /* The cell is reused instead of calling scene_renew(), which would overwrite the
         * buffers that the table's transactions point into. */
        struct cell *cell = participant_of(state);
        struct lease_state *before = loaded(&cell->heap, cell->l);
        reserve(cell, 1,
                (struct lease_command){.txn_body = bytes_of(shares[i % 2], w[i % 2].size)});
        const enum lease_rc rc = run(cell, rows[i / 2].command).rc;
        if (rc != (i % 2 == 0 ? rows[i / 2].if_written : rows[i / 2].if_read)) {
            fail_msg("row %zu, column %zu: %s", i / 2, i % 2, lease_rc_text(rc));
        }
        lease_free(cell->l);
        cell->l = before;
    }
}

static void only_readers_share_a_name(void **state)
{
    struct cell *cell = participant_of(state);
    const struct voted first = reserve(cell, 1, WRITES(get("b/f"), put("b/g", "1")));
    const struct voted second = reserve(cell, 2, ASKS(exists("b/f")));
    const struct voted refused = offer(cell, 3, ASKS(exists("b/g")));
    assert_int_equal(refused.vote.rc, LEASE_PAUSED);
    assert_int_equal(refused.vote.pause, LEASE_PAUSE_RESERVED);
    assert_int_equal(refused.reservation, 0);

    assert_ok(cell, commit_of(first));
    assert_int_equal(offer(cell, 4, WRITES(put("b/f", "2"))).vote.rc, LEASE_PAUSED);
    assert_ok(cell, abort_of(second));
    reserve(cell, 4, WRITES(put("b/f", "2")));
}

static void each_name_is_listed_once(void **state)
{
    struct cell *cell = participant_of(state);
    reserve(cell, 1,
            txn(IF(exists("b/f"), exists("b/g")), THEN(put("b/f", "1")),
                ELSE(get("b/g"), numbered(create("b/d/n", LEASE_FILE, "")))));
    struct lease_reservation r;
    assert_true(lease_reservation_next(cell->l, 0, &r));
    assert_true(!r.is_coordinator && bytes_equal(r.coordinator, text("c1")));
    assert_true(bytes_equal(r.label, text("client")));
    assert_int_equal(r.names, 3);
    static const char *const paths[] = {"b/f", "b/d", "b/g"};
    for (uint32_t i = 0; i < 3; i++) {
        const struct lease_reserved_name name = lease_reserved_name(cell->l, r.number, i);
        assert_true(bytes_equal(name.path, text(paths[i])));
        assert_int_equal(name.written, i < 2);
    }
}

/* -------------------------------------------------------------------- locks */

/* Sets up a lock that loses its holder while it is reserved: session 1 holds b/f, session 2
 * waits, a reservation reads b/f, and then session 1 ends. */
static struct voted lose_holder(struct cell *cell)
{
    const uint64_t token = run(cell, locking(1, 1, "b/f")).token;
    assert_run(LEASE_WAITING, cell, locking(2, 1, "b/f"));
    const struct voted voted = reserve(
        cell, 1, txn(IF(held("b/f", token), exists("b/d")), THEN(put("b/g", "1")), NONE));
    assert_int_equal(voted.vote.unmet[0], 0);
    assert_run(LEASE_PAUSED, cell, release(1, 2, "b/f", token));
    assert_int_equal(lease_reserved(cell->l, text("b/d"), TWOPHASE_READS), 0);
    assert_ok(cell, expire_session(1, /* epoch= */ 0));
    assert_int_equal(stat_of(cell, "b/f").lock_token, 0);
    return voted;
}

static void a_lock_is_granted_only_after_the_decision(void **state)
{
    for (int commits = 0; commits < 2; commits++) {
        struct cell *cell = participant_of(state);
        const struct voted voted = lose_holder(cell);
        reload(&cell->heap, &cell->l);
        assert_int_equal(lease_reserved(cell->l, text("b/d"), TWOPHASE_READS),
                         voted.reservation);

        assert_ok(cell, commits ? commit_of(voted) : abort_of(voted));
        uint32_t count;
        const struct lease_settled *settled = lease_settled(cell->l, &count);
        assert_true(count == 1 && settled->session == 2 && settled->result.rc == LEASE_OK);
        assert_content(cell, "b/g", commits ? "1" : "old");
        scene_renew(state);
    }
}

static void the_last_waiter_of_a_reserved_lock_can_leave(void **state)
{
    const struct lease_command ends[] = {cancel(2, 2, 1), time_out(2, 1, /* epoch= */ 0),
                                         close_session(2, 2)};
    for (size_t i = 0; i < sizeof ends / sizeof *ends; i++) {
        struct cell *cell = participant_of(state);
        const struct voted voted = lose_holder(cell);
        run(cell, ends[i]);
        assert_int_equal(lease_counts(cell->l).waiting, 0);
        assert_ok(cell, commit_of(voted));
        scene_renew(state);
    }
}

static void a_holder_deletes_its_node_although_it_has_expired(void **state)
{
    struct cell *cell = participant_of(state);
    struct lease_command lock = locking(1, 1, "b/f");
    lock.delay_ms = 1000;
    assert_ok(cell, lock);
    const struct voted voted = reserve(cell, 1, by(1, 0, WRITES(delete_any("b/f"))));
    assert_ok(cell, expire_session(1, /* epoch= */ 0));
    assert_int_equal(lease_counts(cell->l).delayed, 1);
    assert_ok(cell, commit_of(voted));
    uint32_t count = 0;
    const struct lease_delay *gone = lease_delays_begun(cell->l, &count);
    assert_true(count == 1 && gone->delay_ms == 0);
    assert_content(cell, "b/f", NULL);
}

static struct lease_command passing(struct voted voted, struct lease_command command)
{
    command.release.voting_over = voted.reservation;
    return command;
}

static void a_release_passes_a_reservation_whose_voting_is_over(void **state)
{
    for (int commits = 0; commits < 2; commits++) {
        struct cell *cell = participant_of(state);
        const uint64_t token = run(cell, locking(1, 1, "b/f")).token;
        const struct lease_command command = release(1, 2, "b/f", token);
        assert_run(LEASE_WAITING, cell, locking(2, 1, "b/f"));
        const struct voted first = reserve(
            cell, 1, txn(IF(held("b/f", token), exists("b/d")), THEN(put("b/g", "1")), NONE));
        const struct voted second = reserve(cell, 2, ASKS(exists("b/f")));
        assert_run(LEASE_PAUSED, cell, passing(first, command));
        struct lease_command old = passing(second, command);
        old.versions_back = LEASE_COMMAND_VERSION - LEASE_VERSION_EPHEMERAL;
        assert_run(LEASE_PAUSED, cell, old);
        assert_ok(cell, passing(second, command));

        reload(&cell->heap, &cell->l);
        assert_int_equal(lease_reserved(cell->l, text("b/d"), TWOPHASE_READS), first.reservation);
        assert_run(LEASE_PAUSED, cell, locking(1, 3, "b/f"));
        assert_ok(cell, abort_of(second));
        assert_int_equal(lease_counts(cell->l).held, 0);
        assert_ok(cell, commits ? commit_of(first) : abort_of(first));
        assert_int_equal(lease_counts(cell->l).held, 1);
        assert_content(cell, "b/g", commits ? "1" : "old");
        scene_renew(state);
    }
}

static void a_release_below_a_reserved_directory_does_not_wait(void **state)
{
    struct cell *cell = participant_of(state);
    const uint64_t token = run(cell, locking(1, 1, "b/d/f")).token;
    const struct voted voted = reserve(cell, 1, WRITES(put_directory("b/d", "new")));
    struct lease_command command = release(1, 2, "b/d/f", token);
    command.versions_back = LEASE_COMMAND_VERSION - LEASE_VERSION_EPHEMERAL;
    assert_run(LEASE_PAUSED, cell, command);
    assert_ok(cell, release(1, 2, "b/d/f", token));
    assert_ok(cell, commit_of(voted));
}

static void a_released_ephemeral_lock_stays_for_the_commit(void **state)
{
    for (int deletes = 0; deletes < 2; deletes++) {
        struct cell *cell = participant_of(state);
        struct lease_command lock = locking(1, 1, "b/implicit/lock");
        lock.ephemeral = lock.parents = true;
        const uint64_t token = run(cell, lock).token;
        const struct lease_command operation =
            deletes ? delete_any("b/implicit/lock") : put("b/implicit/lock", "1");
        const struct voted voted = reserve(cell, 1, by(1, 0, WRITES(operation)));
        assert_int_equal(voted.vote.then.rc, LEASE_OK);
        assert_ok(cell, passing(voted, release(1, 2, "b/implicit/lock", token)));
        reload(&cell->heap, &cell->l);
        assert_content(cell, "b/implicit/lock", "");
        assert_ok(cell, commit_of(voted));
        assert_content(cell, "b/implicit/lock", NULL);
        assert_content(cell, "b/implicit", NULL);
        scene_renew(state);
    }
}

static void no_read_finds_a_closed_node_that_a_reservation_keeps(void **state)
{
    struct cell *cell = participant_of(state);
    const uint64_t instance = run(cell, open_ephemeral(1, 1, "b/e", LEASE_FILE)).stat.instance;
    const struct voted voted = reserve(cell, 1, ASKS(exists("b/e")));
    assert_run(LEASE_PAUSED, cell, close_node(1, 2, "b/e", instance));
    assert_ok(cell, passing(voted, close_node(1, 2, "b/e", instance)));
    assert_int_equal(lease_reserved(cell->l, text("b/e"), TWOPHASE_READS), voted.reservation);
    assert_ok(cell, commit_of(voted));
    assert_content(cell, "b/e", NULL);
}

static void a_session_counts_only_with_its_secret_and_principal(void **state)
{
    struct cell *cell = participant_of(state);
    assert_ok(cell, as("p", open_proven(3)));
    assert_ok(cell, as("p", locking(3, 1, "b/f")));
    const struct {
        const char *principal;
        uint64_t session, secret_hash;
        uint8_t unmet;
    } rows[] = {{"p", 3, 3, 0}, {"p", 3, 4, 1}, {"q", 3, 3, 1}, {"p", 9, 9, 1}, {"p", 0, 0, 1}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct twophase_message m = {.step = TWOPHASE_PREPARE,
                                           .to = PARTICIPANT,
                                           .id = twophase_number(1 + i),
                                           .principal = text(rows[i].principal),
                                           .session = rows[i].session,
                                           .secret_hash = {rows[i].secret_hash}};
        struct lease_command command =
            reserve_at(cell, m.id, as(rows[i].principal, ASKS(held("b/f", 0))));
        command.message = encoded_message(m);
        assert_int_equal(voted_by(m.id, run(cell, command)).vote.unmet[0], rows[i].unmet);
    }
}

/* -------------------------------------------------------- nodes that end alone */

static void ephemeral_nodes_stay_until_the_last_reservation_ends(void **state)
{
    struct cell *cell = participant_of(state);
    assert_ok(cell, open_ephemeral(1, 1, "b/e", LEASE_DIRECTORY));
    assert_ok(cell, open_ephemeral(1, 2, "b/e/f", LEASE_FILE));
    const struct voted file = reserve(cell, 1, ASKS(exists("b/e/f")));
    const struct voted same = reserve(cell, 2, ASKS(exists("b/e/f")));
    const struct voted sibling = reserve(cell, 3, WRITES(put("b/e/g", "1")));
    assert_ok(cell, close_session(1, 3));
    assert_ok(cell, abort_of(file));
    assert_content(cell, "b/e/f", "");
    assert_ok(cell, commit_of(same));
    assert_content(cell, "b/e/f", NULL);
    assert_content(cell, "b/e", "");
    assert_ok(cell, abort_of(sibling));
    assert_content(cell, "b/e", NULL);
}

/* Several reservations can read the same name.  If a new one always arrived before the last had
 * ended, a deferred deletion or grant would never happen. */
static void new_readers_do_not_put_off_a_deletion_or_a_grant(void **state)
{
    struct cell *cell = participant_of(state);
    assert_ok(cell, open_ephemeral(1, 1, "b/e", LEASE_FILE));
    assert_ok(cell, open_ephemeral(1, 2, "b/empty", LEASE_DIRECTORY));
    const struct voted first = reserve(cell, 1, ASKS(exists("b/e"), exists("b/empty/x")));
    assert_ok(cell, close_session(1, 3));
    assert_int_equal(offer(cell, 2, ASKS(exists("b/e"))).vote.rc, LEASE_PAUSED);
    assert_int_equal(offer(cell, 3, ASKS(exists("b/empty/y"))).vote.rc, LEASE_PAUSED);
    assert_ok(cell, abort_of(reserve(cell, 4, ASKS(exists("b/f"), exists("b")))));
    assert_ok(cell, abort_of(first));
    assert_content(cell, "b/e", NULL);
    reserve(cell, 5, ASKS(exists("b/e"), exists("b/empty/y")));

    /* A waiter that could share the lock reaches the head of the queue. */
    assert_ok(cell, open_proven(3));
    assert_ok(cell, open_proven(4));
    assert_ok(cell, acquire(2, 1, "b/g", LEASE_SHARED));
    assert_run(LEASE_WAITING, cell, acquire(3, 1, "b/g", LEASE_EXCLUSIVE));
    assert_run(LEASE_WAITING, cell, acquire(4, 1, "b/g", LEASE_SHARED));
    const struct voted reader = reserve(cell, 6, ASKS(exists("b/g")));
    assert_ok(cell, close_session(3, 2));
    assert_int_equal(offer(cell, 7, ASKS(exists("b/g"))).vote.rc, LEASE_PAUSED);
    assert_ok(cell, abort_of(reader));
    reserve(cell, 8, ASKS(exists("b/g")));
}

static void an_expired_file_stays_if_the_txn_writes_it(void **state)
{
    for (int commits = 0; commits < 2; commits++) {
        struct cell *cell = participant_of(state);
        struct lease_command timed = put("b/f", "timed");
        timed.ttl_ms = LEASE_TTL_MS_MIN;
        const struct lease_stat stat = run(cell, timed).stat;
        const struct voted voted = reserve(cell, 1, WRITES(put("b/f", "new")));
        assert_ok(cell, node_old(stat));
        assert_content(cell, "b/f", "timed");
        assert_ok(cell, commits ? commit_of(voted) : abort_of(voted));
        assert_content(cell, "b/f", commits ? "new" : NULL);
        scene_renew(state);
    }
}

static uint64_t first_instance(struct bytes results)
{
    struct lease_txn_result all = lease_txn_result(results);
    struct lease_op_result first;
    lease_next_result(&all, &first);
    return first.stat.instance;
}

static void a_numbered_name_is_the_one_of_the_vote(void **state)
{
    struct cell *cell = participant_of(state);
    char taken[32];
    snprintf(taken, sizeof taken, "b/d/n%016u",
             (unsigned)run(cell, put("b/probe", "")).stat.instance + 2);
    assert_ok(cell, open_ephemeral(1, 1, taken, LEASE_FILE));

    /* The next number is taken by a node that may be gone at the decision. */
    const struct lease_command share = WRITES(numbered(create("b/d/n", LEASE_FILE, "")));
    struct voted voted = offer(cell, 1, share);
    voted = voted.vote.rc == LEASE_PAUSED ? reserve(cell, 2, share) : voted;
    const uint64_t instance = first_instance(voted.vote.then.results);
    assert_ok(cell, close_session(1, 2));
    assert_true(run(cell, put("b/later", "")).stat.instance > instance);
    assert_int_equal(first_instance(run(cell, commit_of(voted)).results), instance);
}

/* ------------------------------------------------------------ rights, quotas */

static void rights_are_those_of_the_vote(void **state)
{
    struct cell *cell = participant_of(state);
    assert_ok(cell, WRITES(put_directory("acl", ""), put("acl/x", "p"), put("acl/y", "")));
    assert_ok(cell, set_acl("b/f", NULL, "x", NULL));
    const struct voted denied = offer(cell, 1, as("q", WRITES(get("b/g"), put("b/f", "q"))));
    assert_int_equal(denied.vote.rc, LEASE_DENIED);
    assert_int_equal(lease_txn_result(denied.vote.refusal.results).index, 1);
    assert_counts(cell, 0, 0);

    const struct voted voted =
        reserve(cell, 2, as("p", WRITES(put("b/f", "p"), set_acl("b/g", "y", NULL, NULL))));
    assert_ok(cell, WRITES(put("acl/x", "q"), delete_any("acl/y")));
    assert_ok(cell, commit_of(voted));
    assert_content(cell, "b/f", "p");
    assert_int_equal(stat_of(cell, "b/g").acl_generation, 1);
}

static void growth_counts_until_the_decision(void **state)
{
    /* b/ has 4 nodes and 9 bytes, and p owns none.  Each quota leaves room for one file. */
    const struct lease_command quotas[] = {
        set_quota("b", NULL, 5, LEASE_QUOTA_NONE), set_quota("b", NULL, LEASE_QUOTA_NONE, 12),
        set_quota("", "p", 1, LEASE_QUOTA_NONE), set_quota("", "p", LEASE_QUOTA_NONE, 3)};
    for (size_t i = 0; i < 2 * sizeof quotas / sizeof *quotas; i++) {
        struct cell *cell = participant_of(state);
        cell->reloads = false; /* Reloading the state would recount the reserved space. */
        const bool is_set_later = i % 2 == 1;
        assert_ok(cell, is_set_later ? put("b/f", "old") : quotas[i / 2]);
        const struct voted voted =
            reserve(cell, 1, as("p", txn(NONE, NONE, ELSE(put("b/d/new", "22")))));
        assert_int_equal(voted.vote.otherwise.rc, LEASE_OK);
        assert_ok(cell, quotas[i / 2]);
        assert_run(LEASE_QUOTA, cell, as("p", put("b/new", "22")));
        reload(&cell->heap, &cell->l);
        assert_run(LEASE_QUOTA, cell, as("p", put("b/new", "22")));
        assert_ok(cell, abort_of(voted));
        assert_ok(cell, as("p", put("b/new", "22")));
        scene_renew(state);
    }
}

static void a_lowered_quota_does_not_stop_a_commit(void **state)
{
    struct cell *cell = participant_of(state);
    const struct voted voted =
        reserve(cell, 1, WRITES(put("b/new", "1"), put("b/f", "longer")));
    assert_ok(cell, set_quota("b", NULL, 0, 0));
    assert_ok(cell, commit_of(voted));
    assert_content(cell, "b/f", "longer");
}

static void growth_counts_against_the_limits_of_the_cell(void **state)
{
    for (int of_nodes = 0; of_nodes < 2; of_nodes++) {
        const struct lease_counts counts = lease_counts(participant_of(state)->l);
        struct lease_limits limits = LEASE_LIMITS_DEFAULT;
        limits.nodes = of_nodes ? counts.nodes + 1 : limits.nodes;
        limits.content_bytes = of_nodes ? limits.content_bytes : counts.content_bytes + 3;
        struct twophase_group *g = scene_new(limits);
        const struct voted voted = reserve(&g->cell[1], 1, WRITES(put("b/new", "22")));
        assert_run(LEASE_LIMIT, &g->cell[1], put("b/other", "22"));
        assert_ok(&g->cell[1], commit_of(voted));
        twophase_group_free(g);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        scene_test(a_reservation_forbids_related_names),
        scene_test(only_readers_share_a_name),
        scene_test(each_name_is_listed_once),
        scene_test(a_lock_is_granted_only_after_the_decision),
        scene_test(the_last_waiter_of_a_reserved_lock_can_leave),
        scene_test(a_holder_deletes_its_node_although_it_has_expired),
        scene_test(a_release_passes_a_reservation_whose_voting_is_over),
        scene_test(a_release_below_a_reserved_directory_does_not_wait),
        scene_test(a_released_ephemeral_lock_stays_for_the_commit),
        scene_test(no_read_finds_a_closed_node_that_a_reservation_keeps),
        scene_test(a_session_counts_only_with_its_secret_and_principal),
        scene_test(ephemeral_nodes_stay_until_the_last_reservation_ends),
        scene_test(new_readers_do_not_put_off_a_deletion_or_a_grant),
        scene_test(an_expired_file_stays_if_the_txn_writes_it),
        scene_test(a_numbered_name_is_the_one_of_the_vote),
        scene_test(rights_are_those_of_the_vote),
        scene_test(growth_counts_until_the_decision),
        scene_test(a_lowered_quota_does_not_stop_a_commit),
        scene_test(growth_counts_against_the_limits_of_the_cell),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
