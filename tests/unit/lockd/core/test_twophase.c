/* SPDX-License-Identifier: Apache-2.0
 *
 * The masters drive a cross-cell transaction to its end, whichever messages or masters are
 * lost.
 */
#include "tests/unit/lockd/core/twophase.h"

enum { SESSION = 11, VOTE_TIMEOUT_MS = 2300 };

static void a_txn_is_answered_after_two_rounds(void **state)
{
    (void)state;
    struct scene *s = scene_start(3);
    const uint64_t east = slot_of(s->east), west = slot_of(s->west);
    const struct wire_request request = about(OP_NODE_TXN, "");
    const uint32_t master = await_master(s->east);
    for (uint32_t i = 0; i < 3; i++) {
        s->east->delay_ms[master][i] = 5;
    }
    submit_both(s->east, request, EAST_FILE, WEST_FILE, "new");
    settle(s->east);
    /* PREPARE is sent without waiting for the coordinator's own log entry. */
    carry(s, TWOPHASE_PREPARE);
    carry(s, TWOPHASE_VOTE);
    assert_int_equal(slot_of(s->east), east);
    pass(s->east, 10);
    assert_int_equal(outcome_of(s->east, request.caller.tag), SERVICE_DONE);
    assert_int_equal(slot_of(s->east), east + 2);
    assert_int_equal(slot_of(s->west), west + 1);

    struct lease_txn_result results = lease_txn_result(bytes_of(s->results, s->results_size));
    assert_true(results.succeeded && results.count == 2);
    for (int i = 0; i < 2; i++) {
        struct lease_op_result result;
        lease_next_result(&results, &result);
        assert_true(result.stat.size == 3 && result.stat.revision == 0);
    }
    carry(s, TWOPHASE_COMMIT);
    carry(s, TWOPHASE_DONE);
    assert_ended(s, "new");
    scene_free(s);
}

static void a_refusal_of_one_cell_is_the_outcome(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    const struct wire_request request = about(OP_NODE_TXN, "");
    submit_both(s->east, request, EAST_FILE, "/ls/g/w/missing/f", "new");
    settle(s->east);
    carry(s, TWOPHASE_PREPARE);
    carry(s, TWOPHASE_VOTE);
    assert_refused(s->east, request.caller.tag, LEASE_NO_PARENT);
    assert_int_equal(lease_txn_result(bytes_of(s->results, s->results_size)).index, 1);
    carry(s, TWOPHASE_ABORT);

    const struct wire_request astray = about(OP_NODE_TXN, "");
    submit_both(s->east, astray, WEST_FILE, EAST_FILE, "new");
    settle(s->east);
    assert_refused(s->east, astray.caller.tag, LEASE_MOVED);
    assert_int_equal(answer_to(s->east, astray.caller.tag)->directions.cell, id_of(s->west));
    assert_int_equal(s->count, 0);
    assert_ended(s, "old");
    scene_free(s);
}

static void only_replicas_and_administrators_relay(void **state)
{
    (void)state;
    struct scene *s = scene_start(3);
    const uint32_t master = await_master(s->west);
    struct twophase_message ping = {
        .step = TWOPHASE_PING, .from = s->east_id, .to = id_of(s->west)};
    struct relay relay = relay_of(ping);
    assert_int_equal(relay_to(s->west, master, "q", &relay), SERVICE_DONE); /* No ACLs yet. */
    make_directory(s->west, "/ls/west/acl");
    put(s->west, master, next_tag(), "/ls/west/acl/admins", "p");
    struct wire_request protect = about(OP_NODE_SET_ACL, "/ls/west/acl");
    protect.acl[LEASE_WRITE] = word("admins");
    protect.acl[LEASE_CHANGE] = word("admins");
    assert_int_equal(execute(s->west, &protect)->reply.outcome, SERVICE_DONE);

    static const struct {
        const char *principal;
        bool may;
    } rows[] = {{"lockd://east/replica/1", true},
                {"p", true},
                {LEASE_ROOT, true},
                {"q", false},
                {"", false},
                {"lockd://north/replica/1", false},
                {"lockd://g/replica/1", false},
                {"lockd://east/client/1", false},
                {"lockd://east/replica/", false},
                {"lockd://east", false},
                {"lockd:/east/replica/1", false},
                {"spiffe://east/replica/1", false}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        s->count = 0;
        assert_int_equal(relay_to(s->west, master, rows[i].principal, &relay),
                         rows[i].may ? SERVICE_DONE : SERVICE_REFUSED);
        settle(s->west);
        assert_int_equal(s->count, rows[i].may);
    }
    assert_int_equal(relay_to(s->west, (master + 1) % 3, "p", &relay), SERVICE_NOT_MASTER);
    relay.size--;
    assert_int_equal(relay_to(s->west, master, "p", &relay), SERVICE_BAD_ORDER);
    for (ping.step = TWOPHASE_DECIDE; ping.step <= TWOPHASE_STEP_LAST; ping.step++) {
        /* DECIDE and FORGET exist only in the coordinator's log, and must not be accepted as
         * messages. */
        relay = relay_of(ping);
        assert_int_equal(relay_to(s->west, master, "p", &relay), SERVICE_BAD_ORDER);
    }
    scene_free(s);
}

/* ----------------------------------------------------------- lost messages */

static void each_lost_message_is_made_up_for(void **state)
{
    (void)state;
    static const enum twophase_step steps[] = {TWOPHASE_PREPARE, TWOPHASE_VOTE, TWOPHASE_COMMIT,
                                               TWOPHASE_DONE};
    for (size_t lost = 0; lost < sizeof steps / sizeof *steps; lost++) {
        struct scene *s = scene_start(1);
        const uint64_t tag = write_both(s, 0, "new");
        for (size_t i = 0; i < lost; i++) {
            carry(s, steps[i]);
        }
        intercept(s, steps[lost]);
        run_both(s, SEVERAL_TICKS_MS);
        /* A participant doesn't store its vote, so a lost VOTE aborts the transaction. */
        const bool aborts = steps[lost] == TWOPHASE_VOTE;
        assert_int_equal(reply_to(s->east, tag)->rc, aborts ? LEASE_PAUSED : LEASE_OK);
        assert_ended(s, aborts ? "old" : "new");
        scene_free(s);
    }
}

static void a_late_prepare_is_aborted(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    write_both(s, 0, "new");
    const struct relay prepare = intercept(s, TWOPHASE_PREPARE);
    hand_over(s, prepare);
    hand_over(s, prepare);
    carry(s, TWOPHASE_VOTE);
    const struct relay commit = intercept(s, TWOPHASE_COMMIT);
    hand_over(s, commit);
    intercept(s, TWOPHASE_DONE); /* So the coordinator still has the decision. */
    put(s->west, 0, next_tag(), WEST_FILE, "later");

    for (int is_forgotten = 0; is_forgotten < 2; is_forgotten++) {
        hand_over(s, prepare);
        carry(s, TWOPHASE_VOTE);
        carry(s, TWOPHASE_ABORT);
        assert_int_equal(reserved_in(s->west), 0);
        run_both(s, SEVERAL_TICKS_MS);
    }
    assert_file(s->west, "w/f", "later");
    scene_free(s);
}

static void a_release_waits_only_while_votes_may_count(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    open_session(s->west, 0, next_tag(), SESSION);
    const struct wire_request lock = acquire_of(next_tag(), SESSION, WEST_FILE);
    const uint64_t token = execute(s->west, &lock)->reply.token;
    prepare_both(s, 0);
    struct wire_request request = request_of(OP_LOCK_RELEASE, next_tag(), SESSION);
    request.name = word(WEST_FILE);
    request.token = token;
    for (uint64_t ms = 0; ms <= 3000; ms += 100) {
        request.caller.tag = next_tag();
        const enum lease_rc rc = execute(s->west, &request)->reply.rc;
        assert_true(ms >= 2400 || rc == LEASE_PAUSED);
        assert_true(ms < 2900 || rc == LEASE_OK);
        keepalive(s->west, 0, /* tag= */ 1 + ms, SESSION);
        pass(s->west, 100);
    }
    assert_int_equal(reserved_in(s->west), 1);
    scene_free(s);
}

/* The coordinator's timer tick comes only after the vote. */
static void a_late_vote_does_not_count(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    const uint64_t tag = prepare_both(s, 0);
    const struct relay vote = intercept(s, TWOPHASE_VOTE);
    pass(s->east, 1900);
    s->count = 0;
    s->east->now_ms += 100;
    hand_over(s, vote);
    assert_refused(s->east, tag, LEASE_PAUSED);
    assert_ended(s, "old");
    scene_free(s);
}

static void a_participant_never_decides_alone(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    prepare_both(s, 0);
    carry(s, TWOPHASE_VOTE);
    intercept(s, TWOPHASE_COMMIT);
    pass(s->west, 5000);
    assert_int_equal(reserved_in(s->west), 1);
    s->count = 1;
    carry(s, TWOPHASE_ASK);
    carry(s, TWOPHASE_COMMIT);
    assert_ended(s, "new");
    scene_free(s);
}

static void only_older_txns_are_presumed_aborted(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    const uint64_t epoch = lease_position(state_of(s->east)).epoch;
    for (uint64_t i = 0; i < 3; i++) {
        hand_over(s, relay_of((struct twophase_message){.step = TWOPHASE_ASK,
                                                        .from = id_of(s->west),
                                                        .to = s->east_id,
                                                        .id = {s->east_id, epoch - 1 + i, 99},
                                                        .reservation = 7}));
        if (i < 2) {
            const struct relay answer = intercept(s, TWOPHASE_ABORT);
            assert_int_equal(message_of(&answer).reservation, 7);
        }
        assert_int_equal(s->count, 0);
    }
    scene_free(s);
}

/* ------------------------------------------------------------- silent cells */

static void a_silent_cell_costs_one_timeout(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    const uint64_t tag = write_both(s, 0, "new");
    pass(s->east, VOTE_TIMEOUT_MS);
    assert_paused(s->east, tag, LEASE_PAUSE_SILENT);
    assert_non_null(strstr(s->detail, "needs the cell west"));
    const struct relay late = intercept(s, TWOPHASE_PREPARE);
    s->count = 0;

    greet(s);
    hand_over(s, late);
    carry(s, TWOPHASE_VOTE);
    carry(s, TWOPHASE_ABORT);
    assert_ended(s, "old");
    scene_free(s);
}

static void a_failed_link_needs_no_timeout(void **state)
{
    (void)state;
    for (int refused = 0; refused < 2; refused++) {
        struct scene *s = scene_start(1);
        const uint64_t tag = write_both(s, 0, "new");
        intercept(s, TWOPHASE_PREPARE);
        service_relay_failed(s->east->replica[0].s, s->east->now_ms, id_of(s->west), refused,
                             "the reason");
        s->east->replica[0].more = true;
        settle(s->east);
        const enum service_outcome expected = refused ? SERVICE_NOT_POSSIBLE : SERVICE_REFUSED;
        assert_int_equal(outcome_of(s->east, tag), expected);
        assert_non_null(strstr(s->detail, "not executed: the reason"));
        pass(s->east, 100);
        assert_int_equal(outcome_of(s->east, write_both(s, 0, "new")), expected);
        carry(s, TWOPHASE_PING);
        carry(s, TWOPHASE_PONG);
        prepare_both(s, 0);
        assert_ended(s, "new");
        scene_free(s);
    }
}

/* ------------------------------------------------------------------ retries */

static void open_long_session(struct cell *cell)
{
    struct wire_request request = request_of(OP_SESSION_OPEN, next_tag(), SESSION);
    request.lease_ms = LONG_LEASE;
    assert_int_equal(execute(cell, &request)->reply.outcome, SERVICE_DONE);
}

static void a_retry_takes_the_place_of_its_request(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    open_long_session(s->east);
    const uint64_t first = prepare_both(s, SESSION);
    const uint64_t second = write_both(s, SESSION, "new");
    assert_int_equal(outcome_of(s->east, first), SERVICE_UNKNOWN);
    carry(s, TWOPHASE_VOTE);
    assert_int_equal(outcome_of(s->east, second), SERVICE_DONE);
    assert_ended(s, "new");
    scene_free(s);
}

static void a_retry_gets_its_outcome_while_a_cell_is_silent(void **state)
{
    (void)state;
    for (int refused = 0; refused < 2; refused++) {
        struct scene *s = scene_start(1);
        open_long_session(s->east);
        prepare_both(s, SESSION);
        carry(s, TWOPHASE_VOTE);
        const size_t size = s->results_size;
        s->results_size = 0;
        service_relay_failed(s->east->replica[0].s, s->east->now_ms, id_of(s->west), refused,
                             "down");
        assert_int_equal(outcome_of(s->east, write_both(s, SESSION, "new")), SERVICE_DONE);
        assert_int_equal(s->results_size, size);
        assert_ended(s, "new");
        scene_free(s);
    }
}

/* A retry's PREPARE reaches the participant before the coordinator's log shows that the request
 * is a retry. */
static void a_retry_is_not_executed_again(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    open_long_session(s->east);
    prepare_both(s, SESSION);
    carry_all(s);
    assert_int_equal(outcome_of(s->east, write_both(s, SESSION, "again")), SERVICE_DONE);
    assert_ended(s, "new");
    scene_free(s);
}

static void the_client_is_not_needed_but_its_session_is(void **state)
{
    (void)state;
    for (int closes = 0; closes < 2; closes++) {
        struct scene *s = scene_start(1);
        open_long_session(s->east);
        const uint64_t tag = prepare_both(s, SESSION);
        if (closes) {
            const struct wire_request end = request_of(OP_SESSION_CLOSE, 6, SESSION);
            execute(s->east, &end);
        } else {
            service_disconnected(s->east->replica[0].s, /* client= */ 1);
        }
        assert_ended(s, closes ? "old" : "new");
        assert_true(closes ? reply_to(s->east, tag)->rc == LEASE_NO_SESSION
                           : is_open(s->east, tag));
        scene_free(s);
    }
}

/* -------------------------------------------------------------- new masters */

static void a_new_coordinator_aborts_what_is_undecided(void **state)
{
    (void)state;
    struct scene *s = scene_start(3);
    prepare_both(s, 0);
    const struct relay vote = intercept(s, TWOPHASE_VOTE);
    fail_over(s->east);
    settle(s->east);
    assert_int_equal(reserved_in(s->east), 0);
    hand_over(s, vote);
    carry(s, TWOPHASE_ABORT);
    assert_ended(s, "old");
    scene_free(s);
}

static void a_new_coordinator_repeats_its_decisions(void **state)
{
    (void)state;
    struct scene *s = scene_start(3);
    prepare_both(s, 0);
    carry(s, TWOPHASE_VOTE);
    intercept(s, TWOPHASE_COMMIT);
    fail_over(s->east);
    settle(s->east);
    carry(s, TWOPHASE_COMMIT);
    assert_ended(s, "new");
    scene_free(s);
}

static void a_restarted_participant_asks_at_once(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    prepare_both(s, 0);
    carry(s, TWOPHASE_VOTE);
    intercept(s, TWOPHASE_COMMIT);
    replica_stop(&s->west->replica[0]);
    replica_start(s->west, 0);
    /* It asks as soon as it is master, even while it holds its clients back. */
    while (status_of(s->west, 0).paxos.role != PAXOS_MASTER) {
        pass(s->west, 1);
    }
    carry(s, TWOPHASE_ASK);
    carry(s, TWOPHASE_COMMIT);
    assert_ended(s, "new");
    scene_free(s);
}

static void a_coordinator_that_was_given_up_commits_nothing(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    const uint64_t tag = prepare_both(s, 0);
    char map[128];
    snprintf(map, sizeof map, "group g\nepoch 9\ncell west %016llx 1 w:1\n",
             (unsigned long long)id_of(s->west));
    service_map_read(s->east->replica[0].s, s->east->now_ms, id_of(s->west), word(map));
    s->east->replica[0].more = true;
    settle(s->east);
    assert_int_equal(reserved_in(s->east), 0);
    carry(s, TWOPHASE_VOTE);
    assert_int_equal(reply_to(s->east, tag)->rc, LEASE_PAUSED);
    assert_file(s->east, "d/f", "old");
    scene_free(s);
}

/* The next master finds the old master's DECIDE only if a follower has stored it. */
static void a_deposed_coordinator_reports_what_it_knows(void **state)
{
    (void)state;
    enum { UNDECIDED, DECIDE_LOST, DECIDE_SENT };
    for (int when = UNDECIDED; when <= DECIDE_SENT; when++) {
        struct scene *s = scene_start(3);
        const uint64_t tag = prepare_both(s, 0);
        const uint32_t old = await_master(s->east);
        for (uint32_t i = 0; i < 3; i++) {
            s->east->delay_ms[i][old] = LOST;
            s->east->delay_ms[old][i] = when == DECIDE_SENT ? 0 : LOST;
        }
        if (when != UNDECIDED) {
            carry(s, TWOPHASE_VOTE);
        }
        s->east->replica[old].cut = true;
        pass(s->east, 1500);
        assert_int_equal(outcome_of(s->east, tag),
                         when == UNDECIDED ? SERVICE_NOT_MASTER : SERVICE_UNKNOWN);
        assert_ended(s, when == DECIDE_SENT ? "new" : "old");
        scene_free(s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_txn_is_answered_after_two_rounds),
        cmocka_unit_test(a_refusal_of_one_cell_is_the_outcome),
        cmocka_unit_test(only_replicas_and_administrators_relay),
        cmocka_unit_test(each_lost_message_is_made_up_for),
        cmocka_unit_test(a_late_prepare_is_aborted),
        cmocka_unit_test(a_release_waits_only_while_votes_may_count),
        cmocka_unit_test(a_late_vote_does_not_count),
        cmocka_unit_test(a_participant_never_decides_alone),
        cmocka_unit_test(only_older_txns_are_presumed_aborted),
        cmocka_unit_test(a_silent_cell_costs_one_timeout),
        cmocka_unit_test(a_failed_link_needs_no_timeout),
        cmocka_unit_test(a_retry_takes_the_place_of_its_request),
        cmocka_unit_test(a_retry_gets_its_outcome_while_a_cell_is_silent),
        cmocka_unit_test(a_retry_is_not_executed_again),
        cmocka_unit_test(the_client_is_not_needed_but_its_session_is),
        cmocka_unit_test(a_new_coordinator_aborts_what_is_undecided),
        cmocka_unit_test(a_new_coordinator_repeats_its_decisions),
        cmocka_unit_test(a_restarted_participant_asks_at_once),
        cmocka_unit_test(a_coordinator_that_was_given_up_commits_nothing),
        cmocka_unit_test(a_deposed_coordinator_reports_what_it_knows),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
