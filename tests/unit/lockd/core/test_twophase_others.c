/* SPDX-License-Identifier: Apache-2.0
 *
 * How a cross-cell transaction affects other requests: reads, caches, writes and migrations.
 */
#include "tests/unit/lockd/core/twophase.h"

enum { CACHE = 21, RANKED_REFUSALS = 4, READ_TIMEOUT_MS = 1100 };

/* Runs a transaction until the coordinator has committed and answered.  Returns the COMMIT,
 * which west hasn't received yet. */
static struct relay commit_at_coordinator(struct scene *s)
{
    const uint64_t tag = prepare_both(s, 0);
    carry(s, TWOPHASE_VOTE);
    assert_int_equal(outcome_of(s->east, tag), SERVICE_DONE);
    return intercept(s, TWOPHASE_COMMIT);
}

static uint64_t read_west(struct scene *s, enum operation op, const char *name,
                          enum wire_level level)
{
    struct wire_request request = about(op, name);
    request.level = level;
    execute(s->west, &request);
    return request.caller.tag;
}

/* -------------------------------------------------------------------- reads */

static void strong_reads_wait_for_the_decision(void **state)
{
    (void)state;
    static const struct {
        const char *name;
        enum operation op;
        enum wire_level level;
        bool waits;
    } rows[] = {
        {WEST_FILE, OP_NODE_GET, WIRE_LINEARIZABLE, true},
        {WEST_FILE, OP_NODE_GET, WIRE_LEASE, true},
        {WEST_FILE, OP_NODE_GET, WIRE_SEQUENTIAL, false},
        {WEST_FILE, OP_NODE_GET, WIRE_STALE, false},
        {WEST_FILE, OP_NODE_STAT, WIRE_LINEARIZABLE, true},
        {WEST_FILE, OP_NODE_GET_ACL, WIRE_LINEARIZABLE, true},
        {"/ls/g/w", OP_NODE_LIST, WIRE_LINEARIZABLE, true},
        {"/ls/g", OP_NODE_LIST, WIRE_LINEARIZABLE, true},
        {"/ls/g/w/other", OP_NODE_GET, WIRE_LINEARIZABLE, false},
    };
    enum { ROWS = sizeof rows / sizeof *rows };
    struct scene *s = scene_start(3);
    const struct relay commit = commit_at_coordinator(s);
    uint64_t tags[ROWS];
    for (size_t i = 0; i < ROWS; i++) {
        tags[i] = read_west(s, rows[i].op, rows[i].name, rows[i].level);
        assert_int_equal(is_open(s->west, tags[i]), rows[i].waits);
    }
    hand_over(s, commit);
    for (size_t i = 0; i < ROWS; i++) {
        assert_false(is_open(s->west, tags[i]));
        if (i < 4) {
            assert_string_equal(answer_to(s->west, tags[i])->content,
                                rows[i].waits ? "new" : "old");
        }
    }
    scene_free(s);
}

static void a_commit_waits_for_company_unless_a_read_needs_it(void **state)
{
    (void)state;
    for (int read_first = 0; read_first <= 1; read_first++) {
        struct scene *s = scene_start(3);
        const struct relay commit = commit_at_coordinator(s);
        uint64_t tag =
            read_first ? read_west(s, OP_NODE_GET, WEST_FILE, WIRE_LINEARIZABLE) : 0;
        relay_to(s->west, await_master(s->west), LEASE_ROOT, &commit);
        settle(s->west);
        if (!read_first) {
            assert_file(s->west, "w/f", "old");
            tag = read_west(s, OP_NODE_GET, WEST_FILE, WIRE_LINEARIZABLE);
        }
        assert_string_equal(answer_to(s->west, tag)->content, "new");
        scene_free(s);
    }
}

static void a_read_does_not_wait_for_ever(void **state)
{
    (void)state;
    struct scene *s = scene_start(3);
    commit_at_coordinator(s);
    const uint64_t late = read_west(s, OP_NODE_GET, WEST_FILE, WIRE_LINEARIZABLE);
    pass(s->west, READ_TIMEOUT_MS);
    assert_paused(s->west, late, LEASE_PAUSE_UNDECIDED);

    /* The reservation is overdue, so further reads don't wait at all. */
    assert_paused(s->west, read_west(s, OP_NODE_GET, WEST_FILE, WIRE_LINEARIZABLE),
                  LEASE_PAUSE_UNDECIDED);
    scene_free(s);
}

static void a_waiting_read_ends_with_its_client_or_the_mastership(void **state)
{
    (void)state;
    struct scene *s = scene_start(3);
    commit_at_coordinator(s);
    const uint32_t master = await_master(s->west);
    const uint64_t gone = read_west(s, OP_NODE_GET, WEST_FILE, WIRE_LINEARIZABLE);
    service_disconnected(s->west->replica[master].s, /* client= */ 1);
    pass(s->west, READ_TIMEOUT_MS);
    assert_true(is_open(s->west, gone));

    run_both(s, SEVERAL_TICKS_MS);
    commit_at_coordinator(s);
    const uint64_t deposed = read_west(s, OP_NODE_GET, WEST_FILE, WIRE_LINEARIZABLE);
    s->west->replica[master].cut = true;
    pass(s->west, READ_TIMEOUT_MS);
    assert_int_equal(outcome_of(s->west, deposed), SERVICE_NOT_MASTER);
    scene_free(s);
}

static void waiting_reads_are_limited(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    commit_at_coordinator(s);
    for (uint32_t i = 0; i < s->west->reads_max; i++) {
        assert_true(is_open(s->west, read_west(s, OP_NODE_GET, WEST_FILE, WIRE_LEASE)));
    }
    assert_paused(s->west, read_west(s, OP_NODE_GET, WEST_FILE, WIRE_LEASE),
                  LEASE_PAUSE_UNDECIDED);
    scene_free(s);
}

/* ------------------------------------------------------------------- caches */

static void a_participant_reserves_when_its_caches_have_dropped(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    open_cache(s->west, 0, 1, CACHE);
    assert_true(may_cache(s->west, 0, 2, CACHE, WEST_FILE));
    prepare_both(s, 0);
    assert_invalidated(&s->received, CACHE, 0, "/w/f");
    assert_int_equal(reserved_in(s->west) + s->count, 0);
    acknowledge_all(s->west, 0, 3, CACHE);
    carry(s, TWOPHASE_VOTE);
    carry(s, TWOPHASE_COMMIT);
    assert_true(may_cache(s->west, 0, 4, CACHE, WEST_FILE));
    assert_ended(s, "new");
    scene_free(s);
}

static void a_txn_that_waits_for_a_vote_is_reported_as_held(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    open_cache(s->west, 0, 1, CACHE);
    assert_true(may_cache(s->west, 0, 2, CACHE, WEST_FILE));
    const uint64_t tag = prepare_both(s, 0);
    assert_int_equal(s->held_tag, 0);
    pass(s->east, SEVERAL_TICKS_MS);
    assert_int_equal(s->held_tag, tag);
    scene_free(s);
}

static void a_coordinator_that_waits_for_caches_reserves_nothing_elsewhere(void **state)
{
    (void)state;
    for (int acknowledges = 0; acknowledges < 2; acknowledges++) {
        struct scene *s = scene_start(1);
        open_cache(s->east, 0, 1, CACHE);
        assert_true(may_cache(s->east, 0, 2, CACHE, EAST_FILE));
        const uint64_t tag = write_both(s, 0, "new");
        assert_int_equal(reserved_in(s->east) + s->count, 0);
        if (acknowledges) {
            acknowledge_all(s->east, 0, 3, CACHE);
        } else {
            run_both(s, CACHE_LEASE + 100);
        }
        run_both(s, 50);
        assert_ended(s, reply_to(s->east, tag)->rc == LEASE_PAUSED ? "old" : "new");
        assert_true(!acknowledges || outcome_of(s->east, tag) == SERVICE_DONE);
        scene_free(s);
    }
}

static void nothing_near_a_reservation_is_cached(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    open_cache(s->west, 0, 1, CACHE);
    const struct wire_request operations[] = {about(OP_NODE_PUT, EAST_FILE),
                                              about(OP_NODE_GET, WEST_FILE)};
    const struct wire_txn txn = {.then = operations, .then_count = 2};
    struct wire_request request = about(OP_NODE_TXN, "");
    request.txn = txn;
    execute(s->east, &request);
    carry(s, TWOPHASE_PREPARE);
    /* The share only reads, so these reads don't wait. */
    assert_false(may_cache(s->west, 0, 2, CACHE, WEST_FILE));
    assert_false(may_cache(s->west, 0, 3, CACHE, "/ls/g/w"));
    assert_true(may_cache(s->west, 0, 4, CACHE, "/ls/g/w/other"));
    carry(s, TWOPHASE_VOTE);
    assert_int_equal(outcome_of(s->east, request.caller.tag), SERVICE_DONE);
    /* A participant that writes nothing gets ABORT, even if the transaction commits. */
    carry(s, TWOPHASE_ABORT);
    assert_int_equal(lease_twophase_counts(state_of(s->east)).decisions, 0);
    assert_true(may_cache(s->west, 0, 5, CACHE, WEST_FILE));
    scene_free(s);
}

static void a_commit_does_not_wait_for_the_caches_of_an_old_master(void **state)
{
    (void)state;
    struct scene *s = scene_start(3);
    open_cache(s->west, await_master(s->west), 1, CACHE);
    const struct relay commit = commit_at_coordinator(s);
    fail_over(s->west);
    hand_over(s, commit);
    assert_file(s->west, "w/f", "new");
    scene_free(s);
}

/* --------------------------------------------------------------- precedence */

static uint64_t write_west(struct scene *s)
{
    struct wire_request request = about(OP_NODE_PUT, WEST_FILE);
    request.caller.client = 2;
    request.content = word("plain");
    execute(s->west, &request);
    return request.caller.tag;
}

/* Ends the undecided transaction, then runs another one to its end, and returns that one's tag. */
static uint64_t next_twophase(struct scene *s)
{
    carry_all(s);
    const uint64_t tag = write_both(s, 0, "next");
    carry_all(s);
    return tag;
}

static void a_write_that_keeps_losing_gets_its_turn(void **state)
{
    (void)state;
    for (uint32_t refusals = RANKED_REFUSALS - 1; refusals <= RANKED_REFUSALS; refusals++) {
        struct scene *s = scene_start(1);
        prepare_both(s, 0);
        for (uint32_t i = 0; i < refusals; i++) {
            assert_paused(s->west, write_west(s), LEASE_PAUSE_RESERVED);
        }
        if (refusals == RANKED_REFUSALS) {
            assert_paused(s->east, next_twophase(s), LEASE_PAUSE_OUTRANKED);
            assert_int_equal(outcome_of(s->west, write_west(s)), SERVICE_DONE);
        }
        assert_int_equal(outcome_of(s->east, next_twophase(s)), SERVICE_DONE);
        scene_free(s);
    }
}

/* Uses enough requests that some keys collide in the master's table of refusal counters. */
static void the_refusals_of_each_request_are_counted(void **state)
{
    (void)state;
    enum { REQUESTS = 200 };
    struct scene *s = scene_start(1);
    prepare_both(s, 0);
    for (uint32_t refusals = 1; refusals < RANKED_REFUSALS; refusals++) {
        for (uint32_t i = 0; i < REQUESTS; i++) {
            struct wire_request request = about(OP_NODE_PUT, EAST_FILE);
            request.caller.client = 1000 + i;
            assert_int_equal(execute(s->east, &request)->reply.retry_ms, 1U << refusals);
        }
    }
    scene_free(s);
}

static void a_freeze_gets_its_turn_for_a_moment(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    announce(s->east, s->west);
    prepare_both(s, 0);
    const uint64_t tag = send_order(s->east, OP_GROUP_ORDER, freeze_of(s->west, 800));
    settle(s->east);
    struct group_report report;
    assert_true(group_report_decode(
        bytes_of(s->east->report, reply_to(s->east, tag)->content.size), &report));
    assert_int_equal(report.verdict, GROUP_RESERVED);
    assert_paused(s->east, next_twophase(s), LEASE_PAUSE_OUTRANKED);
    run_both(s, 150); /* The program that drove the migration doesn't retry. */
    assert_int_equal(outcome_of(s->east, next_twophase(s)), SERVICE_DONE);
    scene_free(s);
}

/* Two coordinators have each reserved a name that the other one needs. */
static void crossing_txns_are_refused_at_once(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    struct wire_request request = about(OP_NODE_TXN, "");
    submit_both(s->west, request, WEST_FILE, EAST_FILE, "never");
    settle(s->west);
    carry_all(s);

    request.caller.tag = next_tag();
    submit_both(s->west, request, WEST_FILE, EAST_FILE, "west");
    settle(s->west);
    const uint64_t tag = write_both(s, 0, "east");
    const struct relay first = intercept(s, TWOPHASE_PREPARE);
    carry(s, TWOPHASE_PREPARE);
    hand_over(s, first);
    carry_all(s);
    assert_paused(s->east, tag, LEASE_PAUSE_RESERVED);
    assert_paused(s->west, request.caller.tag, LEASE_PAUSE_RESERVED);
    assert_ended(s, "old");
    scene_free(s);
}

/* -------------------------------------------------------------------- space */

static void a_shortage_refuses_new_txns_and_no_commit(void **state)
{
    (void)state;
    static const struct {
        bool is_coordinator;
        unsigned shortage;
        enum service_outcome outcome;
    } rows[] = {{false, PAXOS_DISK_LOW, SERVICE_LOW_SPACE},
                {false, PAXOS_MEMORY_LOW, SERVICE_LOW_MEMORY},
                {true, PAXOS_DISK_LOW, SERVICE_LOW_SPACE}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct scene *s = scene_start(1);
        struct cell *cell = rows[i].is_coordinator ? s->east : s->west;
        const uint64_t open = prepare_both(s, 0);
        service_set_shortages(cell->replica[0].s, rows[i].shortage);
        assert_int_equal(outcome_of(s->east, next_twophase(s)), rows[i].outcome);
        assert_int_equal(outcome_of(s->east, open), SERVICE_DONE);
        assert_ended(s, "new");
        scene_free(s);
    }
}

/* The coordinator stores a session's results, even if the first name is in another cell. */
static void a_full_coordinator_refuses_to_store_the_results_of_reads(void **state)
{
    (void)state;
    enum { SESSION = 1 };
    static const struct {
        unsigned shortage;
        uint64_t session;
        const char *home;
        enum service_outcome outcome;
        enum lease_rc rc;
    } rows[] = {
        {PAXOS_DISK_LOW, SESSION, EAST_FILE, SERVICE_LOW_SPACE, LEASE_OK},
        {PAXOS_DISK_LOW, SESSION, WEST_FILE, SERVICE_REFUSED, LEASE_MOVED},
        {PAXOS_DISK_LOW, 0, EAST_FILE, SERVICE_DONE, LEASE_OK},
        {0, SESSION, EAST_FILE, SERVICE_DONE, LEASE_OK},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct scene *s = scene_start(1);
        open_session(s->east, 0, next_tag(), SESSION);
        service_set_shortages(s->east->replica[0].s, rows[i].shortage);
        struct wire_request gets[] = {about(OP_NODE_GET, WEST_FILE), about(OP_NODE_GET, EAST_FILE)};
        struct wire_request request = request_of(OP_NODE_TXN, next_tag(), rows[i].session);
        request.request = rows[i].session == 0 ? 0 : 1;
        request.txn = (struct wire_txn){
            .then = gets, .then_count = 2, .coordinating_name = word(rows[i].home)};
        submit(s->east, 0, &request);
        settle_delayed(s->east);
        carry_all(s);
        const struct service_reply *reply = reply_to(s->east, request.caller.tag);
        if (reply->outcome != rows[i].outcome || reply->rc != rows[i].rc) {
            fail_msg("row %zu: %s, %s", i, service_outcome_text(reply->outcome),
                     lease_rc_text(reply->rc));
        }
        scene_free(s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(strong_reads_wait_for_the_decision),
        cmocka_unit_test(a_commit_waits_for_company_unless_a_read_needs_it),
        cmocka_unit_test(a_read_does_not_wait_for_ever),
        cmocka_unit_test(a_waiting_read_ends_with_its_client_or_the_mastership),
        cmocka_unit_test(waiting_reads_are_limited),
        cmocka_unit_test(a_participant_reserves_when_its_caches_have_dropped),
        cmocka_unit_test(a_txn_that_waits_for_a_vote_is_reported_as_held),
        cmocka_unit_test(a_coordinator_that_waits_for_caches_reserves_nothing_elsewhere),
        cmocka_unit_test(nothing_near_a_reservation_is_cached),
        cmocka_unit_test(a_commit_does_not_wait_for_the_caches_of_an_old_master),
        cmocka_unit_test(a_write_that_keeps_losing_gets_its_turn),
        cmocka_unit_test(the_refusals_of_each_request_are_counted),
        cmocka_unit_test(a_freeze_gets_its_turn_for_a_moment),
        cmocka_unit_test(crossing_txns_are_refused_at_once),
        cmocka_unit_test(a_shortage_refuses_new_txns_and_no_commit),
        cmocka_unit_test(a_full_coordinator_refuses_to_store_the_results_of_reads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
