/* SPDX-License-Identifier: Apache-2.0
 *
 * Cache leases over lost connections and masters, and sessions that expire in the meantime.
 */
#include "tests/unit/lockd/core/caching.h"

enum { R1 = 71, R2 = 72, W1 = 81, OTHER = 555 };

static struct received_invalidations received;

static struct cell *start(uint32_t count, uint32_t *ret_master)
{
    struct cell *cell = record_from(&received, cell_start(count));
    *ret_master = await_master(cell);
    return cell;
}

static struct cell *start_cached(uint32_t count, uint32_t *ret_master)
{
    struct cell *cell = start(count, ret_master);
    put(cell, *ret_master, 1, "/ls/test/x", "one");
    assert_int_equal(open_cache(cell, *ret_master, 2, R1), CACHE_LEASE);
    assert_true(may_cache(cell, *ret_master, 3, R1, "/ls/test/x"));
    return cell;
}

/* ------------------------------------------------------------------ connections */

static void test_a_lease_is_renewed_over_its_connection_only(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = start_cached(1, &m);
    assert_int_equal(renew_cache(cell, m, 10, R1, OTHER), 0);
    assert_int_equal(renew_cache(cell, m, 11, R1, client_of(R1)), CACHE_LEASE);
    const uint64_t renewed_ms = answer_to(cell, 11)->at_ms;
    put(cell, m, 12, "/ls/test/x", "two");
    pass(cell, renewed_ms + CACHE_LEASE - 1 - cell->now_ms);
    assert_true(is_open(cell, 12));
    pass(cell, 1);
    assert_int_equal(outcome_of(cell, 12), SERVICE_DONE);
    cell_free(cell);
}

static void test_a_short_session_has_a_short_cache_lease(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = start(1, &m);
    struct wire_request request = cache_request_of(OP_SESSION_OPEN, 1, R1);
    request.lease_ms = 2000;
    submit(cell, m, &request);
    settle(cell);
    assert_int_equal(reply_to(cell, 1)->cache_ms, 2000);
    /* A cache lease never outlasts the lease of its session. */
    pass(cell, 500);
    assert_int_equal(begin_cache(cell, m, 2, R1, client_of(R1))->cache_ms, 1500);
    cell_free(cell);
}

static void test_cache_begin_acknowledges(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = start_cached(1, &m);
    put(cell, m, 10, "/ls/test/x", "two");
    const struct service_reply *begun = begin_cache(cell, m, 11, R1, client_of(R1));
    assert_int_equal(begun->cache_ms, CACHE_LEASE);
    assert_int_equal(begun->cache_number, received.invalidations[0].number);
    assert_int_equal(outcome_of(cell, 10), SERVICE_DONE);
    assert_int_equal(status_of(cell, m).report.cached, 0);
    cell_free(cell);
}

/* A cache.begin may arrive late, from a connection that the client no longer uses. */
static void test_names_of_another_connection_stay_cached(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = start_cached(1, &m);
    const uint64_t answered_ms = answer_to(cell, 2)->at_ms;
    pass(cell, 100);
    assert_int_equal(begin_cache(cell, m, 10, R1, OTHER)->cache_ms, CACHE_LEASE);
    assert_false(may_cache(cell, m, 11, R1, "/ls/test/y")); /* The cache is no longer bound to
                                                             * this connection. */
    assert_true(ask_cached(cell, m, OP_NODE_GET, 12, R1, OTHER, "/ls/test/y")->cached);
    put(cell, m, 13, "/ls/test/x", "two");
    assert_int_equal(received.count, 0); /* The old connection receives no invalidation. */
    pass(cell, answered_ms + CACHE_LEASE - 1 - cell->now_ms);
    assert_true(is_open(cell, 13));
    pass(cell, 1);
    assert_int_equal(outcome_of(cell, 13), SERVICE_DONE);
    assert_int_equal(status_of(cell, m).report.cached, 1);
    cell_free(cell);
}

static void test_writes_wait_for_a_lost_connection(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = start_cached(1, &m);
    put(cell, m, 10, "/ls/test/x", "two");
    service_disconnected(cell->replica[m].s, client_of(R1));
    cell->replica[m].more = true;
    ask(cell, m, OP_NODE_PUT, 2, 11, "/ls/test/x", "three");
    settle(cell);
    assert_true(is_open(cell, 10) && is_open(cell, 11));
    assert_int_equal(renew_cache(cell, m, 12, R1, client_of(R1)), 0);
    pass(cell, CACHE_LEASE);
    assert_int_equal(outcome_of(cell, 10), SERVICE_DONE);
    assert_int_equal(outcome_of(cell, 11), SERVICE_DONE);
    assert_int_equal(begin_cache(cell, m, 13, R1, client_of(R1))->cache_ms, CACHE_LEASE);
    assert_true(may_cache(cell, m, 14, R1, "/ls/test/x"));
    cell_free(cell);
}

static void test_an_ended_session_has_no_cache(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = start_cached(1, &m);
    put(cell, m, 10, "/ls/test/x", "two");
    assert_true(is_open(cell, 10));
    const struct wire_request close = cache_request_of(OP_SESSION_CLOSE, 11, R1);
    submit(cell, m, &close);
    settle(cell);
    assert_int_equal(outcome_of(cell, 11), SERVICE_DONE);
    assert_int_equal(outcome_of(cell, 10), SERVICE_DONE);
    assert_int_equal(status_of(cell, m).report.cached, 0);
    cell_free(cell);
}

/* If the lease is renewed after it was over, the client uses its cache again.  So it must
 * receive the invalidations from the time between, and before the renewal. */
static void test_invalidations_precede_a_late_renewal(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = start_cached(1, &m);
    assert_true(may_cache(cell, m, 4, R1, "/ls/test/y"));
    pass(cell, CACHE_LEASE);
    assert_false(may_cache(cell, m, 5, R1, "/ls/test/z"));
    put(cell, m, 10, "/ls/test/x", "two");
    assert_int_equal(outcome_of(cell, 10), SERVICE_DONE); /* The write doesn't wait, because
                                                           * the lease is over. */
    assert_invalidated(&received, R1, 0, "/x");
    assert_int_equal(renew_cache(cell, m, 11, R1, client_of(R1)), CACHE_LEASE);
    put(cell, m, 12, "/ls/test/y", "one");
    assert_invalidated(&received, R1, 1, "/y"); /* The session has still cached y. */
    assert_true(is_open(cell, 12));
    acknowledge_all(cell, m, 13, R1);
    assert_int_equal(outcome_of(cell, 12), SERVICE_DONE);
    cell_free(cell);
}

/* Otherwise a client that renews its lease but never acknowledges would block all writers. */
static void test_without_acknowledgement_the_lease_ends(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = start_cached(1, &m);
    put(cell, m, 10, "/ls/test/x", "two");
    const uint64_t asked_ms = cell->now_ms;
    uint64_t tag = 20;
    while (is_open(cell, 10)) {
        renew_cache(cell, m, ++tag, R1, client_of(R1));
        pass(cell, CACHE_LEASE / 3);
        assert_true(cell->now_ms < asked_ms + 2 * CACHE_LEASE);
    }
    assert_int_equal(outcome_of(cell, 10), SERVICE_DONE);
    cell_free(cell);
}

/* ---------------------------------------------------------------------- masters */

/* Cuts the master off.  Returns the next one. */
static uint32_t depose(struct cell *cell, uint32_t master)
{
    cell->replica[master].cut = true;
    return await_master(cell);
}

static void test_a_new_master_waits_for_all_caches(void **state)
{
    (void)state;
    uint32_t old;
    struct cell *cell = start_cached(3, &old);
    open_cache(cell, old, 5, R2);
    const uint32_t m = depose(cell, old);
    const uint64_t serves_ms = cell->now_ms;
    put(cell, m, 10, "/ls/test/other", "");
    ask(cell, m, OP_NODE_GET, 1, 11, "/ls/test/x", "");
    settle(cell);
    assert_true(is_open(cell, 10));
    assert_int_equal(outcome_of(cell, 11), SERVICE_DONE); /* Reads don't wait. */
    assert_int_equal(begin_cache(cell, m, 12, R1, client_of(R1))->cache_ms, CACHE_LEASE);
    assert_true(may_cache(cell, m, 13, R1, "/ls/test/x"));
    begin_cache(cell, m, 14, R1, client_of(R1)); /* A repeated cache.begin counts once. */
    assert_true(is_open(cell, 10));
    begin_cache(cell, m, 15, R2, client_of(R2));
    assert_int_equal(outcome_of(cell, 10), SERVICE_DONE);
    assert_true(cell->now_ms < serves_ms + 1000);
    cell_free(cell);
}

static void test_a_new_master_waits_one_lease_at_most(void **state)
{
    (void)state;
    uint32_t old;
    struct cell *cell = start_cached(3, &old);
    const uint32_t m = depose(cell, old);
    const uint64_t serves_ms = cell->now_ms;
    put(cell, m, 10, "/ls/test/x", "two");
    pass(cell, CACHE_LEASE - 2);
    assert_true(is_open(cell, 10));
    pass(cell, 3);
    assert_int_equal(outcome_of(cell, 10), SERVICE_DONE);
    assert_true(cell->now_ms <= serves_ms + CACHE_LEASE + 2);
    cell_free(cell);
}

static void test_without_caches_a_new_master_does_not_wait(void **state)
{
    (void)state;
    uint32_t old;
    struct cell *cell = start_cached(3, &old);
    const struct wire_request close = cache_request_of(OP_SESSION_CLOSE, 5, R1);
    submit(cell, old, &close);
    settle(cell);
    pass(cell, 500); /* The other replicas apply the close. */
    open_session(cell, old, 6, W1);
    const uint32_t m = depose(cell, old);
    put(cell, m, 10, "/ls/test/x", "two");
    assert_int_equal(outcome_of(cell, 10), SERVICE_DONE);
    cell_free(cell);
}

static void test_held_commands_end_with_the_mastership(void **state)
{
    (void)state;
    uint32_t old;
    struct cell *cell = start_cached(3, &old);
    put(cell, old, 10, "/ls/test/x", "two");
    assert_true(is_open(cell, 10));
    const uint32_t m = depose(cell, old);
    pass(cell, 100);
    assert_int_equal(outcome_of(cell, 10), SERVICE_NOT_MASTER);
    assert_int_equal(held_count(cell, old), 0);
    assert_int_equal(status_of(cell, old).report.cached, 0);
    pass(cell, CACHE_LEASE);
    ask(cell, m, OP_NODE_GET, 1, 11, "/ls/test/x", "");
    settle(cell);
    assert_string_equal(answer_to(cell, 11)->content, "one"); /* The write was never
                                                               * proposed. */
    cell_free(cell);
}

static void test_a_clean_shutdown_waits_for_held_commands(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = start_cached(1, &m);
    put(cell, m, 10, "/ls/test/x", "two");
    service_hand_over(cell->replica[m].s, cell->now_ms);
    cell->replica[m].more = true;
    settle(cell);
    assert_true(is_open(cell, 10));
    acknowledge_all(cell, m, 11, R1);
    assert_int_equal(outcome_of(cell, 10), SERVICE_DONE);
    pass(cell, 1000);
    assert_true(service_idle(cell->replica[m].s));
    cell_free(cell);
}

/* ----------------------------------------------------------------------- keeper */

static void open_ephemeral(struct cell *cell, uint32_t m, uint64_t tag, const char *name)
{
    struct wire_request make = request_of(OP_NODE_OPEN, tag, W1);
    make.name = bytes_of(name, strlen(name));
    make.ephemeral = true;
    submit(cell, m, &make);
    settle(cell);
    assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
}

static void test_an_expiry_waits_for_caches(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = start_cached(1, &m);
    open_session(cell, m, 5, W1);
    open_ephemeral(cell, m, 6, "/ls/test/e");
    assert_true(may_cache(cell, m, 7, R1, "/ls/test/e"));
    assert_true(may_cache(cell, m, 8, R1, "/ls/test"));
    pass(cell, LEASE);
    assert_invalidated(&received, R1, 0, "/ /e");
    assert_true(session_exists(cell, m, W1));
    pass(cell, 200);
    assert_true(session_exists(cell, m, W1));
    assert_int_equal(received.count, 1);
    acknowledge_all(cell, m, 9, R1);
    pass(cell, 1);
    assert_false(session_exists(cell, m, W1));
    assert_true(may_cache(cell, m, 10, R1, "/ls/test/e"));
    assert_refused(cell, 10, LEASE_NO_NODE);
    cell_free(cell);
}

static void test_a_keepalive_stops_a_postponed_expiry(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = start_cached(1, &m);
    open_session(cell, m, 5, W1);
    open_ephemeral(cell, m, 6, "/ls/test/e");
    assert_true(may_cache(cell, m, 7, R1, "/ls/test/e"));
    pass(cell, LEASE + 100);
    assert_invalidated(&received, R1, 0, "/e");
    assert_false(may_cache(cell, m, 8, R1, "/ls/test/e"));
    keepalive(cell, m, 9, W1);
    pass(cell, 150);
    assert_int_equal(outcome_of(cell, 9), SERVICE_DONE);
    acknowledge_all(cell, m, 10, R1);
    pass(cell, 300);
    assert_true(session_exists(cell, m, W1));
    assert_true(may_cache(cell, m, 11, R1, "/ls/test/e")); /* No command that may delete the
                                                            * node is under way. */
    assert_int_equal(reply_to(cell, 11)->rc, LEASE_OK);
    cell_free(cell);
}

static void test_nothing_is_cached_during_an_expiry(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = start_cached(1, &m);
    open_session(cell, m, 5, W1);
    open_ephemeral(cell, m, 6, "/ls/test/e");
    pass(cell, LEASE - 5);
    cell->replica[m].stalled = true;
    assert_true(may_cache(cell, m, 7, R1, "/ls/test/other"));
    pass(cell, 50);
    assert_true(session_exists(cell, m, W1));
    assert_false(may_cache(cell, m, 8, R1, "/ls/test/e"));
    assert_false(may_cache(cell, m, 9, R1, "/ls/test"));
    cell->replica[m].stalled = false;
    pass(cell, 5);
    assert_false(session_exists(cell, m, W1));
    assert_true(may_cache(cell, m, 10, R1, "/ls/test/e"));
    assert_refused(cell, 10, LEASE_NO_NODE);
    cell_free(cell);
}

static void test_an_expiry_waits_one_lease_at_most(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = start_cached(1, &m);
    const uint64_t answered_ms = answer_to(cell, 2)->at_ms;
    open_session(cell, m, 5, W1);
    open_ephemeral(cell, m, 6, "/ls/test/e");
    assert_true(may_cache(cell, m, 7, R1, "/ls/test/e"));
    pass(cell, answered_ms + CACHE_LEASE - 1 - cell->now_ms);
    assert_true(session_exists(cell, m, W1));
    pass(cell, 50);
    assert_false(session_exists(cell, m, W1));
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_lease_is_renewed_over_its_connection_only),
        cmocka_unit_test(test_a_short_session_has_a_short_cache_lease),
        cmocka_unit_test(test_cache_begin_acknowledges),
        cmocka_unit_test(test_names_of_another_connection_stay_cached),
        cmocka_unit_test(test_writes_wait_for_a_lost_connection),
        cmocka_unit_test(test_an_ended_session_has_no_cache),
        cmocka_unit_test(test_invalidations_precede_a_late_renewal),
        cmocka_unit_test(test_without_acknowledgement_the_lease_ends),
        cmocka_unit_test(test_a_new_master_waits_for_all_caches),
        cmocka_unit_test(test_a_new_master_waits_one_lease_at_most),
        cmocka_unit_test(test_without_caches_a_new_master_does_not_wait),
        cmocka_unit_test(test_held_commands_end_with_the_mastership),
        cmocka_unit_test(test_a_clean_shutdown_waits_for_held_commands),
        cmocka_unit_test(test_an_expiry_waits_for_caches),
        cmocka_unit_test(test_a_keepalive_stops_a_postponed_expiry),
        cmocka_unit_test(test_nothing_is_cached_during_an_expiry),
        cmocka_unit_test(test_an_expiry_waits_one_lease_at_most),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
