/* SPDX-License-Identifier: Apache-2.0
 *
 * Sessions in a whole cell: KeepAlives and expiry.
 */
#include "tests/unit/lockd/core/requests.h"

/* ----------------------------------------------------------------- sessions */

static void life_of_a_session(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    assert_int_equal(reply_to(cell, 1)->lease_ms, LEASE);

    uint64_t tag = 100;
    keep_session_alive(cell, m, &tag, 11, 5 * LEASE);
    assert_int_equal(reply_to(cell, tag)->lease_ms, LEASE);

    const struct wire_request close = request_of(OP_SESSION_CLOSE, 2, 11);
    submit(cell, m, &close);
    keepalive(cell, m, 3, 11);
    pass(cell, 100);
    assert_int_equal(outcome_of(cell, 2), SERVICE_DONE);
    assert_refused(cell, 3, LEASE_NO_SESSION);
    keepalive(cell, m, 4, 11);
    pass(cell, 100);
    assert_refused(cell, 4, LEASE_NO_SESSION);
    cell_free(cell);
}

/* The secret is checked for each request of a session.  Denied requests are not executed. */
static void secrets(void **state)
{
    (void)state;
    static const enum operation ops[] = {
        OP_SESSION_KEEPALIVE, OP_SESSION_CLOSE, OP_LOCK_ACQUIRE, OP_LOCK_RELEASE,
        OP_LOCK_CANCEL,       OP_NODE_PUT,      OP_NODE_CREATE,  OP_NODE_DELETE,
    };
    enum { OPS = sizeof ops / sizeof *ops };
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    const uint64_t slot = status_of(cell, m).position.slot;
    for (uint32_t i = 0; i < OPS; i++) {
        struct wire_request request = request_of(ops[i], 10 + i, 11);
        request.name = bytes_of("/ls/test/f", 10);
        request.secret = bytes_of("secreT", 6);
        submit(cell, m, &request);
        request.caller.tag = 30 + i; /* A request of an unknown session. */
        request.session = 12;
        submit(cell, m, &request);
        request.caller.tag = 50 + i;
        request.session = 11;
        request.secret = bytes_of(NULL, 0);
        submit(cell, m, &request);
    }
    pass(cell, 200);
    for (uint32_t i = 0; i < OPS; i++) {
        assert_refused(cell, 10 + i, LEASE_DENIED);
        assert_refused(cell, 30 + i, LEASE_NO_SESSION);
        assert_refused(cell, 50 + i, LEASE_DENIED);
    }
    assert_true(session_exists(cell, m, 11));
    assert_int_equal(status_of(cell, m).counts.nodes, 1);
    assert_int_equal(status_of(cell, m).position.slot, slot + 1); /* Only the requests of the
                                                                   * unknown session reached
                                                                   * the log. */
    cell_free(cell);
}

/* Requests that no state could accept are refused at once. */
static void malformed(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    struct wire_request request = acquire_of(2, 0, "/ls/test/f");
    submit(cell, m, &request);
    request = acquire_of(3, 11, "/ls/test/f");
    request.request = 0;
    submit(cell, m, &request);
    keepalive(cell, m, 4, 0);
    request = acquire_of(5, 11, "/ls/other/f");
    submit(cell, m, &request);
    static char large[LEASE_LABEL_MAX + 1];
    request = request_of(OP_SESSION_OPEN, 6, 12);
    request.label = bytes_of(large, sizeof large);
    submit(cell, m, &request);
    request = request_of(OP_SESSION_KEEPALIVE, 7, 11);
    request.secret = bytes_of(large, sizeof large);
    submit(cell, m, &request);
    request = acquire_of(8, 11, "/ls/test/f");
    request.acks_count = LEASE_ACK_RANGES_MAX + 1;
    submit(cell, m, &request);
    turn(cell, m);
    assert_refused(cell, 2, LEASE_NO_SESSION);
    assert_refused(cell, 3, LEASE_ACKNOWLEDGED);
    assert_refused(cell, 4, LEASE_NO_SESSION);
    assert_int_equal(outcome_of(cell, 5), SERVICE_BAD_NAME);
    assert_int_equal(outcome_of(cell, 6), SERVICE_TOO_LARGE);
    assert_int_equal(outcome_of(cell, 7), SERVICE_TOO_LARGE);
    assert_int_equal(outcome_of(cell, 8), SERVICE_TOO_LARGE);
    cell_free(cell);
}

/* A KeepAlive that has reached the replica, but not the service, may be in time. */
static void sessions_expire_as_of_what_is_heard(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    service_heard(cell->replica[m].s, cell->now_ms + LEASE / 2);
    pass(cell, 3 * LEASE);
    assert_true(session_exists(cell, m, 11));
    assert_true(cell->replica[m].wake_at_ms > cell->now_ms); /* It doesn't turn all the time. */
    service_heard(cell->replica[m].s, cell->now_ms);
    pass(cell, 100);
    assert_false(session_exists(cell, m, 11));
    cell_free(cell);
}

/* ---------------------------------------------------------------- KeepAlives */

/* A KeepAlive waits for the round of the next heartbeat.  It starts one of its own only when
 * the lease is running out. */
static void keepalives_share_rounds(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    pass(cell, 300);
    open_session(cell, m, 1, 11);
    uint64_t waited = 0;
    for (uint32_t i = 0; i < 10; i++) {
        const uint64_t asked_ms = cell->now_ms;
        keepalive(cell, m, 10 + i, 11);
        pass(cell, 113);
        waited += answer_to(cell, 10 + i)->at_ms - asked_ms;
        assert_true(answer_to(cell, 10 + i)->at_ms - asked_ms <= 100);
    }
    assert_true(waited > 200);

    pass(cell, 2 * LEASE / 3);
    for (uint32_t i = 0; i < 3; i++) {
        keepalive(cell, m, 30 + i, 11);
        settle(cell);
        assert_non_null(answer_to(cell, 30)); /* The first is answered at once. */
        if (i > 0) {
            assert_null(answer_to(cell, 30 + i)); /* The others wait for the heartbeat. */
        }
    }
    cell_free(cell);
}

/* A deposed master renews no lease. */
static void a_keepalive_waits_for_its_round(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    cell->replica[m].cut = true;
    keepalive(cell, m, 2, 11);
    pass(cell, 300);
    assert_null(answer_to(cell, 2));
    const uint32_t n = await_master(cell);
    assert_int_not_equal(n, m);
    pass(cell, 300);
    assert_int_equal(outcome_of(cell, 2), SERVICE_NOT_MASTER);
    cell_free(cell);
}

/* A KeepAlive that was read in time keeps its session alive until it is answered. */
static void a_received_keepalive_is_not_late(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    pass(cell, 300);
    open_session(cell, m, 1, 11);
    open_session(cell, m, 2, 12);
    pass(cell, LEASE - 100);
    cell->replica[m].cut = true;
    pass(cell, 50);
    keepalive(cell, m, 3, 11);
    pass(cell, 200);
    assert_true(session_exists(cell, m, 11)); /* The lease has run out by now. */
    assert_null(answer_to(cell, 3));
    cell->replica[m].cut = false;
    pass(cell, 150);
    assert_int_equal(outcome_of(cell, 3), SERVICE_DONE);
    assert_true(session_exists(cell, m, 11));
    assert_false(session_exists(cell, m, 12));
    pass(cell, LEASE - 160);
    assert_true(session_exists(cell, m, 11));
    pass(cell, 200);
    assert_false(session_exists(cell, m, 11));
    cell_free(cell);
}

/* The KeepAlive of a disconnected client grants no lease, and the session can still expire. */
static void a_forgotten_keepalive(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    pass(cell, 310);
    open_session(cell, m, 1, 11);
    pass(cell, LEASE / 2);
    keepalive(cell, m, 2, 11);
    service_disconnected(cell->replica[m].s, 1);
    pass(cell, LEASE / 2 - 10);
    assert_null(answer_to(cell, 2));
    assert_true(session_exists(cell, m, 11));
    pass(cell, 200);
    assert_false(session_exists(cell, m, 11));
    cell_free(cell);
}

/* ------------------------------------------------------------------- expiry */

static void expiry(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    open_session(cell, m, 2, 12);
    acquire(cell, m, 3, 11, "/ls/test/a");
    acquire(cell, m, 4, 11, "/ls/test/b");
    acquire(cell, m, 5, 12, "/ls/test/a");
    acquire(cell, m, 6, 12, "/ls/test/b");
    settle(cell);
    assert_int_equal(outcome_of(cell, 3), SERVICE_DONE);
    assert_null(answer_to(cell, 5));

    pass(cell, LEASE / 2);
    keepalive(cell, m, 7, 12);
    pass(cell, LEASE / 2 - 1);
    assert_true(session_exists(cell, m, 11));
    assert_null(answer_to(cell, 5));
    pass(cell, 1);
    assert_false(session_exists(cell, m, 11)); /* All locks of the session are released in the
                                                * same command. */
    const struct service_reply *a = reply_to(cell, 5);
    const struct service_reply *b = reply_to(cell, 6);
    assert_int_equal(a->outcome, SERVICE_DONE);
    assert_int_equal(b->outcome, SERVICE_DONE);
    assert_int_equal(a->slot, b->slot);
    assert_int_equal(a->position, b->position);
    assert_true(a->token > reply_to(cell, 3)->token);
    assert_string_equal(answer_to(cell, 5)->content, "a:exclusive");

    acquire(cell, m, 8, 11, "/ls/test/c");
    release(cell, m, 9, 11, "/ls/test/a", reply_to(cell, 3)->token);
    settle(cell);
    assert_refused(cell, 8, LEASE_NO_SESSION);
    assert_refused(cell, 9, LEASE_NO_SESSION);
    cell_free(cell);
}

/* Sessions expire even if the queue is never empty. */
static void expiry_under_load(void **state)
{
    (void)state;
    enum { LARGE = 200 * 1024, PUTS = 12, STEP_MS = 20 };
    static char content[LARGE + 1];
    memset(content, 'x', LARGE);
    struct cell *cell = cell_new(1);
    cell->bytes_max = 64 * LARGE;
    cell->value_max = SERVICE_BATCH_BYTES;
    replica_start(cell, 0);
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    for (uint64_t tag = 100; cell->now_ms < 3 * LEASE + SERVICE_QUEUE_MS; tag += PUTS) {
        for (uint32_t i = 0; i < PUTS; i++) {
            ask(cell, m, OP_NODE_PUT, 1, tag + i, "/ls/test/f", content);
        }
        for (uint32_t i = 0; i < 2; i++) {
            turn(cell, m);
            sync_disk(cell, m);
        }
        cell->now_ms += STEP_MS;
    }
    assert_false(session_exists(cell, m, 11));
    cell_free(cell);
}

/* While an expiry is proposed, KeepAlives wait for its outcome. */
static void a_keepalive_while_expiring(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    pass(cell, 300);
    open_session(cell, m, 1, 11);
    pass(cell, LEASE - 30);
    for (uint32_t i = 0; i < 3; i++) {
        cell->replica[i].stalled = true; /* Confirmation rounds work without the disks. */
    }
    pass(cell, 60);
    keepalive(cell, m, 2, 11);
    keepalive(cell, m, 3, 11);
    pass(cell, 300);
    assert_true(session_exists(cell, m, 11));
    assert_int_equal(outcome_of(cell, 2), SERVICE_UNKNOWN); /* The later KeepAlive replaced
                                                             * this one. */
    assert_null(answer_to(cell, 3));
    for (uint32_t i = 0; i < 3; i++) {
        cell->replica[i].stalled = false;
    }
    pass(cell, 5);
    assert_refused(cell, 3, LEASE_NO_SESSION);
    cell_free(cell);
}

/* Cuts masters off until replica `index` is master.  Each master answers KeepAlives of the
 * session. */
static void await_mastership_of(struct cell *cell, uint32_t index, uint64_t *tag,
                                uint64_t session)
{
    for (uint32_t tries = 0; tries < 50; tries++) {
        const uint32_t m = await_master(cell);
        if (m == index) {
            return;
        }
        keep_session_alive(cell, m, tag, session, LEASE);
        cell->replica[m].cut = true;
        pass(cell, 600);
        await_master(cell);
        cell->replica[m].cut = false;
    }
    fail_msg("it is never its turn");
}

/* An expiry that was proposed has no effect once its mastership is lost.  The next
 * mastership restarts every lease, even if it belongs to the same replica. */
static void an_expiry_is_lost_with_its_master(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    pass(cell, 300);
    open_session(cell, m, 1, 11);
    pass(cell, LEASE - 30);
    cell->replica[m].cut = true;
    pass(cell, 60); /* The expiry is proposed, but reaches no other replica. */
    keepalive(cell, m, 2, 11);
    pass(cell, 600);
    assert_int_equal(outcome_of(cell, 2), SERVICE_NOT_MASTER);

    const uint32_t n = await_master(cell);
    assert_true(session_exists(cell, n, 11));
    cell->replica[m].cut = false;
    uint64_t tag = 10;
    await_mastership_of(cell, m, &tag, 11);
    keep_session_alive(cell, m, &tag, 11, 2 * LEASE);
    pass(cell, LEASE + 10);
    assert_false(session_exists(cell, m, 11));
    cell_free(cell);
}

/* The old master may just have granted the whole lease. */
static void a_new_master_gives_the_whole_lease(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    uint32_t m = await_master(cell);
    pass(cell, 300);
    struct wire_request request = request_of(OP_SESSION_OPEN, 1, 11);
    request.lease_ms = 3 * LEASE;
    submit(cell, m, &request);
    pass(cell, 2 * LEASE);
    replica_stop(&cell->replica[m]);
    m = await_master(cell);
    pass(cell, 3 * LEASE - 10);
    assert_true(session_exists(cell, m, 11));
    pass(cell, 20);
    assert_false(session_exists(cell, m, 11));
    cell_free(cell);
}

/* More sessions than fit into one entry. */
static void many_expire(void **state)
{
    (void)state;
    enum { SESSIONS = 700 };
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    for (uint64_t i = 1; i <= SESSIONS; i++) {
        struct wire_request request = request_of(OP_SESSION_OPEN, i, 1000 + i);
        request.lease_ms = LEASE;
        submit(cell, m, &request);
        if (i % 100 == 0) {
            settle(cell);
        }
    }
    settle(cell);
    assert_int_equal(status_of(cell, m).counts.sessions, SESSIONS);
    pass(cell, LEASE - 1);
    assert_int_equal(status_of(cell, m).counts.sessions, SESSIONS);
    pass(cell, 2);
    assert_int_equal(status_of(cell, m).counts.sessions, 0);
    cell_free(cell);
}

/* If the event loop was blocked, leases are extended by that time, and sessions expire only
 * after all input was processed. */
static void blocked_event_loop(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    open_session(cell, m, 2, 12);
    pass(cell, LEASE - 200);
    cell->now_ms += 400;
    keepalive(cell, m, 3, 11); /* The KeepAlive arrived while the loop was blocked. */
    settle(cell);
    assert_true(session_exists(cell, m, 11));
    assert_true(session_exists(cell, m, 12));
    pass(cell, 400);
    assert_int_equal(outcome_of(cell, 3), SERVICE_DONE);
    assert_true(session_exists(cell, m, 11));
    assert_false(session_exists(cell, m, 12)); /* The lease was extended only by the time of the
                                                * blockage. */
    cell_free(cell);
}

/* Under a flood every turn is a little late.  That doesn't add up to a longer lease. */
static void long_turns_delay_no_expiry(void **state)
{
    (void)state;
    enum { LATE_MS = 80 };
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    for (const uint64_t end_ms = cell->now_ms + LEASE; cell->now_ms <= end_ms;) {
        cell->now_ms = cell->replica[m].wake_at_ms + LATE_MS;
        settle(cell);
    }
    assert_false(session_exists(cell, m, 11));
    cell_free(cell);
}

/* It gets the stored outcome of that request, which is a success. */
static void a_close_under_a_used_number_keeps_the_deadline(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    acquire(cell, m, 2, 11, "/ls/test/a");
    struct wire_request closing = request_of(OP_SESSION_CLOSE, 3, 11);
    closing.request = 2;
    submit(cell, m, &closing);
    settle(cell);
    assert_true(session_exists(cell, m, 11));
    pass(cell, UINT64_C(2) * LEASE);
    assert_false(session_exists(cell, m, 11));
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(life_of_a_session),
        cmocka_unit_test(sessions_expire_as_of_what_is_heard),
        cmocka_unit_test(secrets),
        cmocka_unit_test(malformed),
        cmocka_unit_test(keepalives_share_rounds),
        cmocka_unit_test(a_keepalive_waits_for_its_round),
        cmocka_unit_test(a_received_keepalive_is_not_late),
        cmocka_unit_test(a_forgotten_keepalive),
        cmocka_unit_test(expiry),
        cmocka_unit_test(a_close_under_a_used_number_keeps_the_deadline),
        cmocka_unit_test(a_keepalive_while_expiring),
        cmocka_unit_test(an_expiry_is_lost_with_its_master),
        cmocka_unit_test(a_new_master_gives_the_whole_lease),
        cmocka_unit_test(many_expire),
        cmocka_unit_test(expiry_under_load),
        cmocka_unit_test(blocked_event_loop),
        cmocka_unit_test(long_turns_delay_no_expiry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
