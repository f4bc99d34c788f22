/* SPDX-License-Identifier: Apache-2.0
 *
 * Lock-delays and stretched leases, which the master counts, in a whole cell.
 */
#include "tests/unit/lockd/core/requests.h"

enum { DELAY = 2000, DELAY_DRIFT = DELAY + DELAY / 100 };

static void acquire_delayed(struct cell *cell, uint32_t m, uint64_t tag, uint64_t session)
{
    struct wire_request request = acquire_of(tag, session, "/ls/test/lock");
    request.delay_ms = DELAY;
    submit(cell, m, &request);
    settle(cell);
    assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
}

static void try_lock(struct cell *cell, uint32_t m, uint64_t tag, uint64_t session)
{
    struct wire_request request = acquire_of(tag, session, "/ls/test/lock");
    request.wait_ms = 0;
    request.handle = tag;
    submit(cell, m, &request);
    settle(cell);
}

/* The last refusal because of a lock-delay, with copies of what it borrowed. */
struct seen {
    uint64_t left_ms;
    uint64_t holder;
    char label[16];
    uint64_t listed_ms;
};

static void see(void *context, uint32_t index, const struct service_output *output)
{
    struct seen *seen = context;
    (void)index;
    for (uint32_t i = 0; i < output->replies_count; i++) {
        const struct service_reply *reply = &output->replies[i];
        if (reply->rc == LEASE_LOCK_DELAY && reply->holder != NULL) {
            seen->left_ms = reply->left_ms;
            seen->holder = reply->holder->session;
            snprintf(seen->label, sizeof seen->label, "%.*s", (int)reply->holder->label.size,
                     (const char *)reply->holder->label.data);
        }
        for (uint32_t j = 0; j < reply->locks_count; j++) {
            for (uint32_t k = 0; k < reply->locks[j].claims_count; k++) {
                assert_true(reply->locks[j].claims[k].delayed ||
                            reply->locks[j].left_ms[k] == 0);
                seen->listed_ms += reply->locks[j].left_ms[k];
            }
        }
    }
}

/* The lock stays closed for the whole lock-delay after its holder has failed.  Then the next
 * waiter gets it. */
static void closed_and_opened(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    struct seen seen = {0};
    cell->look = see;
    cell->look_context = &seen;
    const uint32_t m = await_master(cell);
    uint64_t tag = 100;
    open_session(cell, m, 1, 11);
    open_session(cell, m, 2, 12);
    acquire_delayed(cell, m, 3, 11);
    struct wire_request request = acquire_of(4, 12, "/ls/test/lock");
    request.delay_ms = LEASE_DELAY_MS_MAX + 1;
    submit(cell, m, &request);
    settle(cell);
    assert_int_equal(outcome_of(cell, 4), SERVICE_TOO_LARGE);
    while (session_exists(cell, m, 11)) {
        keep_session_alive(cell, m, &tag, 12, 1);
    }
    const uint64_t at_ms = cell->now_ms; /* The session may have expired up to a third of a
                                          * lease earlier. */
    try_lock(cell, m, 5, 12);
    assert_refused(cell, 5, LEASE_LOCK_DELAY);
    assert_int_equal(seen.holder, 11);
    assert_string_equal(seen.label, "a test");
    assert_in_range(seen.left_ms, DELAY_DRIFT - LEASE / 3, DELAY_DRIFT);
    request = request_of(OP_LOCK_LIST, 6, 0);
    submit(cell, m, &request);
    settle(cell);
    assert_int_equal(seen.listed_ms, seen.left_ms);

    ask(cell, m, OP_NODE_DELETE, 1, 9, "/ls/test/lock", NULL);
    settle(cell);
    assert_refused(cell, 9, LEASE_LOCKED);

    acquire(cell, m, 7, 12, "/ls/test/lock");
    struct wire_request limited = acquire_of(8, 12, "/ls/test/lock");
    limited.handle = 8;
    limited.wait_ms = 500;
    submit(cell, m, &limited);
    settle(cell);
    keep_session_alive(cell, m, &tag, 12, 600);
    assert_refused(cell, 8, LEASE_LOCK_DELAY);
    while (answer_to(cell, 7) == NULL) {
        keep_session_alive(cell, m, &tag, 12, 1);
    }
    assert_in_range(answer_to(cell, 7)->at_ms, at_ms + seen.left_ms - 600, at_ms + DELAY_DRIFT);
    assert_true(reply_to(cell, 7)->token > reply_to(cell, 3)->token);
    cell_free(cell);
}

/* A lock with places opens when the first lock-delay is over, not the last one. */
static void places(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    struct seen seen = {0};
    cell->look = see;
    cell->look_context = &seen;
    const uint32_t m = await_master(cell);
    for (uint64_t session = 11; session <= 12; session++) {
        open_session(cell, m, session, session);
        struct wire_request request = acquire_of(10 + session, session, "/ls/test/lock");
        request.mode = LEASE_SHARED;
        request.places = 2;
        request.delay_ms = session == 11 ? 2 * DELAY : DELAY;
        submit(cell, m, &request);
        settle(cell);
        assert_int_equal(outcome_of(cell, 10 + session), SERVICE_DONE);
    }
    pass(cell, LEASE + 1);
    assert_false(session_exists(cell, m, 11) || session_exists(cell, m, 12));
    open_session(cell, m, 1, 13);
    struct wire_request request = acquire_of(2, 13, "/ls/test/lock");
    request.mode = LEASE_SHARED;
    request.places = 2;
    request.wait_ms = 0;
    submit(cell, m, &request);
    settle(cell);
    assert_refused(cell, 2, LEASE_LOCK_DELAY);
    assert_int_equal(seen.holder, 12);
    uint64_t tag = 100;
    keep_session_alive(cell, m, &tag, 13, seen.left_ms);
    request.caller.tag = request.request = 3;
    submit(cell, m, &request);
    settle(cell);
    assert_int_equal(outcome_of(cell, 3), SERVICE_DONE);
    cell_free(cell);
}

/* A new master counts the whole lock-delay again, and the next one doesn't shorten that. */
static void over_two_masters(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    acquire_delayed(cell, m, 2, 11);
    pass(cell, LEASE + 100);
    assert_false(session_exists(cell, m, 11));
    uint64_t begun_ms = 0;
    for (uint32_t i = 0; i < 2; i++) {
        pass(cell, DELAY / 4);
        cell->replica[m].cut = true;
        const uint32_t n = await_master(cell);
        begun_ms = i == 0 ? cell->now_ms : begun_ms;
        pass(cell, 600);
        cell->replica[m].cut = false;
        m = n;
        open_session(cell, m, 10 + i, 20 + i);
        try_lock(cell, m, 20 + i, 20 + i);
        assert_refused(cell, 20 + i, LEASE_LOCK_DELAY);
    }
    uint64_t tag = 100;
    acquire(cell, m, 30, 21, "/ls/test/lock");
    while (answer_to(cell, 30) == NULL) {
        keep_session_alive(cell, m, &tag, 21, 1);
    }
    assert_int_equal(outcome_of(cell, 30), SERVICE_DONE);
    assert_true(answer_to(cell, 30)->at_ms >= begun_ms + DELAY_DRIFT);
    cell_free(cell);
}

static uint32_t transfer(struct cell *cell, uint32_t old)
{
    const struct wire_request request = request_of(OP_CELL_TRANSFER, 99, /* session= */ 0);
    submit(cell, old, &request);
    pass(cell, 10);
    const uint32_t m = await_master(cell);
    assert_int_not_equal(m, old);
    return m;
}

static bool is_delayed(const struct cell *cell, uint32_t index)
{
    return lease_counts(service_state(cell->replica[index].s)).delayed > 0;
}

/* However often the master changes, the lock-delay ends at twice its length. */
static void over_many_masters(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    acquire_delayed(cell, m, 2, 11);
    while (!is_delayed(cell, m)) {
        pass(cell, 1);
    }
    const uint64_t over_ms = cell->now_ms + 2 * DELAY_DRIFT;
    while (cell->now_ms + DELAY / 4 < over_ms) {
        m = transfer(cell, m);
        pass(cell, DELAY / 5);
    }
    pass(cell, over_ms - 1 - cell->now_ms);
    assert_true(is_delayed(cell, m));
    pass(cell, 100); /* A follower has learned of the expiry with the next heartbeat. */
    assert_false(is_delayed(cell, m));
    cell_free(cell);
}

/* ------------------------------------------------------------- all locks closed */

/* After a restore all locks are closed.  Each new master counts the whole delay again. */
static void all_closed(void **state)
{
    (void)state;
    struct cell *cell = cell_restored(3, DELAY);
    uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    try_lock(cell, m, 2, 11);
    assert_refused(cell, 2, LEASE_LOCK_DELAY);
    assert_in_range(reply_to(cell, 2)->left_ms, DELAY_DRIFT - 500, DELAY_DRIFT);
    assert_in_range(status_of(cell, m).report.closed_ms, DELAY_DRIFT - 500, DELAY_DRIFT);
    assert_int_equal(status_of(cell, (m + 1) % 3).report.closed_ms, DELAY);

    uint64_t tag = 100;
    keep_session_alive(cell, m, &tag, 11, DELAY / 2);
    cell->replica[m].cut = true;
    m = await_master(cell);
    const uint64_t begun_ms = cell->now_ms;
    acquire(cell, m, 3, 11, "/ls/test/lock");
    while (answer_to(cell, 3) == NULL) {
        keep_session_alive(cell, m, &tag, 11, 1);
    }
    assert_int_equal(outcome_of(cell, 3), SERVICE_DONE);
    assert_in_range(answer_to(cell, 3)->at_ms, begun_ms + DELAY_DRIFT - 50,
                    begun_ms + DELAY_DRIFT + 500);
    assert_int_equal(status_of(cell, m).report.closed_ms, 0);
    cell_free(cell);
}

/* ------------------------------------------------------------------- stretch */

static uint32_t lease_after(struct cell *cell, uint32_t m, uint64_t *tag, uint64_t session)
{
    keepalive(cell, m, ++*tag, session);
    settle(cell);
    pass(cell, 110); /* The round of the next heartbeat answers it at the latest. */
    const uint32_t lease_ms = reply_to(cell, *tag)->lease_ms;
    cell->answers_count = 0;
    return lease_ms;
}

/* Passes a second in which this many new sessions send a KeepAlive each. */
static void second_of(struct cell *cell, uint32_t m, uint64_t *tag, uint32_t sessions)
{
    const uint64_t first = cell->now_ms * 1000;
    for (uint32_t i = 0; i < sessions; i++) {
        struct wire_request request = request_of(OP_SESSION_OPEN, /* tag= */ 0, first + i);
        request.lease_ms = LEASE;
        submit(cell, m, &request);
    }
    pass(cell, LEASE / 3);
    for (uint32_t i = 0; i < sessions; i++) {
        keepalive(cell, m, ++*tag, first + i);
        *tag = *tag > 3000 ? 1000 : *tag;
    }
    pass(cell, 1000 - LEASE / 3);
    cell->answers_count = 0;
}

static void open_long(struct cell *cell, uint32_t m, uint64_t session, uint32_t lease_ms)
{
    struct wire_request request = request_of(OP_SESSION_OPEN, session, session);
    request.lease_ms = lease_ms;
    submit(cell, m, &request);
    settle(cell);
    assert_int_equal(outcome_of(cell, session), SERVICE_DONE);
}

static void stretched(void **state)
{
    (void)state;
    struct cell *cell = cell_new(3);
    cell->keepalives_busy = 100;
    for (uint32_t i = 0; i < 3; i++) {
        replica_start(cell, i);
    }
    uint32_t m = await_master(cell);
    uint64_t tag = 1000;
    open_long(cell, m, 100, 12000);
    open_long(cell, m, 101, 30000);
    open_long(cell, m, 102, 11000);
    second_of(cell, m, &tag, 20);
    assert_int_equal(lease_after(cell, m, &tag, 100), 12000);
    assert_int_equal(status_of(cell, m).report.stretch_ms, 0);

    second_of(cell, m, &tag, 150);
    second_of(cell, m, &tag, 20);
    assert_int_equal(status_of(cell, m).report.stretch_ms, 24000);
    assert_int_equal(lease_after(cell, m, &tag, 100), 24000);
    assert_int_equal(lease_after(cell, m, &tag, 101), 30000);
    assert_int_equal(lease_after(cell, m, &tag, 102), 11000);

    cell->replica[m].cut = true; /* The next master uses the replicated ceiling. */
    const uint32_t n = await_master(cell);
    const uint64_t begun_ms = cell->now_ms;
    pass(cell, 600);
    assert_int_equal(status_of(cell, n).report.stretch_ms, 24000);
    keepalive(cell, n, ++tag, 101);
    pass(cell, 12000);
    assert_false(session_exists(cell, n, 102));
    assert_true(session_exists(cell, n, 100)); /* The old master may have granted it the
                                                * stretched lease. */
    assert_int_equal(lease_after(cell, n, &tag, 100), 24000);

    /* After a whole lease without load, shorter leases are granted.  The ceiling is lowered
     * once all longer leases have run out. */
    while (cell->now_ms < begun_ms + 26000) {
        pass(cell, 500);
    }
    const uint64_t granted_ms = cell->now_ms;
    assert_int_equal(lease_after(cell, n, &tag, 100), 12000);
    assert_int_equal(status_of(cell, n).report.stretch_ms, 24000);
    assert_true(granted_ms < begun_ms + 12600 + 24000);
    while (status_of(cell, n).report.stretch_ms != 0) {
        pass(cell, 100);
        assert_true(cell->now_ms < begun_ms + 60000);
        if ((cell->now_ms - granted_ms) % 4000 < 100) {
            lease_after(cell, n, &tag, 100);
        }
    }
    assert_true(cell->now_ms >= begun_ms + 12600 + 24000);
    assert_true(session_exists(cell, n, 100));
    cell_free(cell);
}

/* Otherwise one client could delay the expiry of all sessions. */
static void early_keepalives_stretch_no_lease(void **state)
{
    (void)state;
    struct cell *cell = cell_new(1);
    cell->keepalives_busy = 100;
    replica_start(cell, 0);
    const uint32_t m = await_master(cell);
    open_long(cell, m, 100, 12000);
    for (uint64_t tag = 1000; tag < 4000; tag++) {
        keepalive(cell, m, tag, 100);
        pass(cell, 1);
    }
    assert_int_equal(status_of(cell, m).report.stretch_ms, 0);
    cell_free(cell);
}

/* Late turns also count as load.  Leases are stretched up to the maximum. */
static void late_turns(void **state)
{
    (void)state;
    struct cell *cell = cell_new(1);
    cell->keepalives_busy = 1000000;
    replica_start(cell, 0);
    const uint32_t m = await_master(cell);
    uint64_t tag = 1000;
    open_long(cell, m, 100, 12000);
    uint32_t stretch_ms = 0;
    for (uint32_t i = 0; i < 200; i++) {
        keepalive(cell, m, ++tag, 100);
        settle(cell);
        cell->now_ms = cell->replica[m].wake_at_ms + 150;
        settle(cell);
        assert_true(status_of(cell, m).report.stretch_ms >= stretch_ms);
        stretch_ms = (uint32_t)status_of(cell, m).report.stretch_ms;
    }
    assert_int_equal(stretch_ms, LEASE_SESSION_MS_MAX);
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(closed_and_opened),
        cmocka_unit_test(over_many_masters),
        cmocka_unit_test(over_two_masters),
        cmocka_unit_test(all_closed),
        cmocka_unit_test(stretched),
        cmocka_unit_test(late_turns),
        cmocka_unit_test(places),
        cmocka_unit_test(early_keepalives_stretch_no_lease),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
