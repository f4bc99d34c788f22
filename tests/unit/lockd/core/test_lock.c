/* SPDX-License-Identifier: Apache-2.0
 *
 * Locks in a whole cell: holders, waiters and their answers, over lost masters and lost
 * replies.
 */
#include "tests/unit/lockd/core/requests.h"

/* -------------------------------------------------------------------- locks */

/* A cell with the sessions 11 and 12. */
static struct cell *cell_of_two(uint32_t replicas, uint32_t *ret_master)
{
    struct cell *cell = cell_start(replicas);
    *ret_master = await_master(cell);
    open_session(cell, *ret_master, 1, 11);
    open_session(cell, *ret_master, 2, 12);
    return cell;
}

static void locks(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = cell_of_two(1, &m);
    acquire(cell, m, 3, 11, "/ls/test/lock");
    acquire(cell, m, 4, 12, "/ls/local/lock");
    struct wire_request request = acquire_of(5, 12, "/ls/test/lock");
    request.wait_ms = 0;
    request.handle = 2;
    submit(cell, m, &request);
    settle(cell);
    const struct service_reply *first = reply_to(cell, 3);
    assert_int_equal(first->outcome, SERVICE_DONE);
    assert_string_equal(answer_to(cell, 3)->content, "lock:exclusive");
    assert_true(first->token > 0 && first->created);
    assert_null(answer_to(cell, 4));
    assert_refused(cell, 5, LEASE_LOCKED);

    release(cell, m, 6, 12, "/ls/test/lock", first->token);
    release(cell, m, 7, 11, "/ls/test/lock", first->token);
    settle(cell);
    assert_refused(cell, 6, LEASE_NOT_HELD);
    assert_int_equal(outcome_of(cell, 7), SERVICE_DONE);
    const struct service_reply *second = reply_to(cell, 4);
    assert_int_equal(second->outcome, SERVICE_DONE); /* The release and the grant are in the
                                                      * same command. */
    assert_int_equal(second->slot, reply_to(cell, 7)->slot);
    assert_int_equal(second->position, reply_to(cell, 7)->position);
    assert_true(second->token > first->token);
    assert_string_equal(answer_to(cell, 4)->content, "lock:exclusive");
    cell_free(cell);
}

static void cancels_and_limits(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = cell_of_two(1, &m);
    acquire(cell, m, 3, 11, "/ls/test/lock");
    acquire(cell, m, 4, 12, "/ls/test/lock");
    struct wire_request request = acquire_of(5, 12, "/ls/test/lock");
    request.handle = 2;
    request.wait_ms = 300;
    submit(cell, m, &request);
    settle(cell);
    request = request_of(OP_LOCK_CANCEL, 6, 12);
    request.cancel = 4;
    submit(cell, m, &request);
    settle(cell);
    assert_refused(cell, 4, LEASE_CANCELLED);
    assert_non_null(answer_to(cell, 6));

    pass(cell, 200); /* A retry joins the wait and doesn't restart its timeout. */
    request = acquire_of(7, 12, "/ls/test/lock");
    request.handle = 2;
    request.request = 5;
    request.caller.client = 2;
    request.wait_ms = 300;
    submit(cell, m, &request);
    pass(cell, 99);
    assert_int_equal(outcome_of(cell, 5), SERVICE_UNKNOWN); /* The retry replaced this
                                                             * request. */
    assert_null(answer_to(cell, 7));
    pass(cell, 1);
    assert_refused(cell, 7, LEASE_LOCKED);
    assert_int_equal(status_of(cell, m).counts.waiting, 0);

    /* Another command under the same request number is answered like a retry. */
    acquire(cell, m, 8, 12, "/ls/test/lock");
    settle(cell);
    request = request_of(OP_NODE_PUT, 9, 12);
    request.name = bytes_of("/ls/test/f", 10);
    request.request = 8;
    submit(cell, m, &request);
    settle(cell);
    assert_int_equal(outcome_of(cell, 8), SERVICE_UNKNOWN);
    release(cell, m, 10, 11, "/ls/test/lock", reply_to(cell, 3)->token);
    settle(cell);
    assert_int_equal(outcome_of(cell, 9), SERVICE_DONE);
    assert_int_equal(status_of(cell, m).counts.nodes, 2);
    cell_free(cell);
}

/* Disconnected clients get no answer, but their waits continue, and a retry can join them. */
static void forgotten_waiters(void **state)
{
    (void)state;
    enum { WAITERS = 400 };
    uint32_t m;
    struct cell *cell = cell_of_two(1, &m);
    static char name[300] = "/ls/test/";
    memset(name + 9, 'n', 200);
    acquire(cell, m, 3, 11, name);
    for (uint32_t i = 0; i < WAITERS; i++) {
        struct wire_request request = acquire_of(100 + i, 12, name);
        request.handle = i;
        request.mode = LEASE_SHARED;
        request.caller.client = 10 + i % 7;
        submit(cell, m, &request);
        if (i % 20 == 19) {
            pass(cell, SERVICE_PROPOSE_DELAY_MS);
        }
    }
    for (uint32_t client = 10; client < 14; client++) {
        service_disconnected(cell->replica[m].s, client);
    }
    struct wire_request retry = acquire_of(900, 12, name);
    retry.request = 100;
    retry.handle = 0;
    submit(cell, m, &retry);
    settle(cell);
    release(cell, m, 4, 11, name, reply_to(cell, 3)->token);
    settle(cell);
    for (uint32_t i = 0; i < WAITERS; i++) {
        const struct answer *answer = answer_to(cell, 100 + i);
        assert_int_equal(answer == NULL, i % 7 < 4);
        if (answer != NULL) {
            assert_int_equal(answer->reply.outcome, SERVICE_DONE);
            assert_int_equal(strlen(answer->content), 200 + strlen(":shared"));
        }
    }
    assert_int_equal(outcome_of(cell, 900), SERVICE_DONE);
    assert_int_equal(status_of(cell, m).counts.held, WAITERS);
    cell_free(cell);
}

static void lists(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = cell_of_two(1, &m);
    static const char *const names[] = {"/ls/test/a", "/ls/test/b", "/ls/test/c"};
    for (uint32_t i = 0; i < 3; i++) {
        acquire(cell, m, 10 + 2 * i, 11, names[i]);
        acquire(cell, m, 11 + 2 * i, 12, names[i]);
    }
    ask(cell, m, OP_NODE_PUT, 1, 3, "/ls/test/free", "x");
    settle(cell);

    struct wire_request list = request_of(OP_LOCK_LIST, 20, 0);
    submit(cell, m, &list);
    list.caller.tag = 21;
    list.limit = 3;
    submit(cell, m, &list);
    list.caller.tag = 22;
    list.limit = 1;
    list.skip = 1;
    list.name = bytes_of("/ls/test/b", 10);
    submit(cell, m, &list);
    list.caller.tag = 23;
    list.skip = 0;
    submit(cell, m, &list);
    list.caller.tag = 24;
    list.name = bytes_of("/ls/test/free", 13);
    submit(cell, m, &list);
    list.caller.tag = 25;
    list.name = bytes_of("/ls/test/none", 13);
    submit(cell, m, &list);
    settle(cell);
    assert_string_equal(answer_to(cell, 20)->content, "a=1+1 b=1+1 c=1+1");
    assert_false(reply_to(cell, 20)->more);
    assert_string_equal(answer_to(cell, 21)->content, "a=1+1 b=1+0...");
    assert_true(reply_to(cell, 21)->more);
    assert_string_equal(answer_to(cell, 22)->content, "b=0+1");
    assert_false(reply_to(cell, 22)->more);
    assert_string_equal(answer_to(cell, 23)->content, "b=1+0...");
    assert_true(reply_to(cell, 23)->more);
    assert_string_equal(answer_to(cell, 24)->content, "free=0+0");
    assert_refused(cell, 25, LEASE_NO_NODE);

    list = request_of(OP_LOCK_LIST, 26, 0);
    list.page_cursor = reply_to(cell, 21)->next_cursor;
    submit(cell, m, &list);
    settle(cell);
    assert_string_equal(answer_to(cell, 26)->content, "c=1+1");

    /* More lists than one turn answers. */
    cell->reads_max = 64;
    list.page_cursor = 0;
    for (uint32_t i = 0; i < 60; i++) {
        list.caller.tag = 100 + i;
        submit(cell, m, &list);
    }
    settle(cell);
    for (uint32_t i = 0; i < 60; i++) {
        assert_int_equal(reply_to(cell, 100 + i)->locks_count, 3);
    }
    cell_free(cell);
}

/* Sessions and locks on existing nodes go on when disk or memory are low. */
static void locks_when_space_is_low(void **state)
{
    (void)state;
    static const struct {
        unsigned low, critical;
        enum service_outcome refusal;
    } shortages[] = {
        {PAXOS_DISK_LOW, PAXOS_DISK_LOW | PAXOS_DISK_CRITICAL, SERVICE_LOW_SPACE},
        {PAXOS_MEMORY_LOW, PAXOS_MEMORY_LOW | PAXOS_MEMORY_CRITICAL, SERVICE_LOW_MEMORY},
    };
    for (size_t i = 0; i < sizeof shortages / sizeof shortages[0]; i++) {
        struct cell *cell = cell_start(1);
        const uint32_t m = await_master(cell);
        open_session(cell, m, 1, 11);
        acquire(cell, m, 2, 11, "/ls/test/a");
        settle(cell);
        service_set_shortages(cell->replica[m].s, shortages[i].low);
        open_session(cell, m, 3, 12);
        acquire(cell, m, 4, 11, "/ls/test/new");
        acquire(cell, m, 5, 12, "/ls/test/a"); /* It may create the node, but needn't. */
        keepalive(cell, m, 6, 11);
        release(cell, m, 7, 11, "/ls/test/a", reply_to(cell, 2)->token);
        pass(cell, 100);
        assert_int_equal(outcome_of(cell, 4), shortages[i].refusal);
        assert_int_equal(outcome_of(cell, 5), SERVICE_DONE);
        assert_int_equal(outcome_of(cell, 6), SERVICE_DONE);
        assert_int_equal(outcome_of(cell, 7), SERVICE_DONE);

        /* The reserve is for sessions, but it isn't endless. */
        service_set_shortages(cell->replica[m].s, shortages[i].critical);
        struct wire_request request = request_of(OP_SESSION_OPEN, 8, 13);
        submit(cell, m, &request);
        acquire(cell, m, 9, 11, "/ls/test/a");
        request = request_of(OP_SESSION_CLOSE, 10, 12);
        submit(cell, m, &request);
        pass(cell, 100);
        assert_int_equal(outcome_of(cell, 8), shortages[i].refusal);
        assert_int_equal(outcome_of(cell, 9), SERVICE_DONE);
        assert_int_equal(outcome_of(cell, 10), SERVICE_DONE);
        cell_free(cell);
    }
}

/* Which replicas are short of what, by bits, and does the master then refuse growth? */
static void shortages_of_followers(void **state)
{
    (void)state;
    static const struct {
        uint32_t replicas, low;
        unsigned shortage;
        enum service_outcome outcome;
    } cases[] = {
        {3, 1, PAXOS_DISK_LOW, SERVICE_DONE},
        {3, 2, PAXOS_DISK_LOW, SERVICE_LOW_SPACE},
        {4, 1, PAXOS_DISK_LOW, SERVICE_DONE},
        {4, 2, PAXOS_DISK_LOW, SERVICE_LOW_SPACE}, /* The other two are no majority. */
        {5, 2, PAXOS_DISK_LOW, SERVICE_DONE},
        {3, 1, PAXOS_MEMORY_LOW, SERVICE_LOW_MEMORY},
        {5, 1, PAXOS_MEMORY_LOW, SERVICE_LOW_MEMORY},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct cell *cell = cell_start(cases[i].replicas);
        const uint32_t m = await_master(cell);
        for (uint32_t k = 1; k <= cases[i].low; k++) {
            service_set_shortages(cell->replica[(m + k) % cases[i].replicas].s,
                                  cases[i].shortage);
        }
        pass(cell, 300);
        ask(cell, m, OP_NODE_PUT, 1, 1, "/ls/test/f", "x");
        settle(cell);
        assert_int_equal(outcome_of(cell, 1), cases[i].outcome);

        for (uint32_t k = 1; k <= cases[i].low; k++) {
            service_set_shortages(cell->replica[(m + k) % cases[i].replicas].s, 0);
        }
        pass(cell, 300);
        ask(cell, m, OP_NODE_PUT, 1, 2, "/ls/test/f", "x");
        settle(cell);
        assert_int_equal(outcome_of(cell, 2), SERVICE_DONE);
        cell_free(cell);
    }
}

/* ---------------------------------------------------------------- fail-over */

/* Locks and waits survive the master.  A retry receives the outcome of the lost reply, and
 * the next master serves the waiters. */
static void over_a_lost_master(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = cell_of_two(3, &m);
    acquire(cell, m, 3, 11, "/ls/test/lock");
    settle(cell);
    acquire(cell, m, 4, 12, "/ls/test/lock");
    pass(cell, SERVICE_PROPOSE_DELAY_MS);
    const struct service_reply first = *reply_to(cell, 3);
    cell->replica[m].cut = true;
    const uint32_t n = await_master(cell);
    pass(cell, 600);
    assert_int_equal(outcome_of(cell, 4), SERVICE_UNKNOWN); /* The lock may still be granted. */

    struct wire_request request = acquire_of(13, 11, "/ls/test/lock");
    request.request = 3;
    submit(cell, n, &request);
    request = acquire_of(14, 12, "/ls/test/lock");
    request.request = 4;
    submit(cell, n, &request);
    pass(cell, SERVICE_PROPOSE_DELAY_MS);
    assert_int_equal(outcome_of(cell, 13), SERVICE_DONE);
    assert_int_equal(reply_to(cell, 13)->token, first.token);
    assert_int_equal(reply_to(cell, 13)->slot, first.slot);
    assert_int_equal(reply_to(cell, 13)->position, first.position);
    assert_string_equal(answer_to(cell, 13)->content, "lock:exclusive");
    assert_null(answer_to(cell, 14));

    release(cell, n, 5, 11, "/ls/test/lock", first.token);
    settle(cell);
    assert_int_equal(outcome_of(cell, 5), SERVICE_DONE);
    assert_int_equal(outcome_of(cell, 14), SERVICE_DONE);
    assert_true(reply_to(cell, 14)->token > first.token);
    cell_free(cell);
}

/* So writes don't wait behind all waiters after a fail-over. */
static void a_retry_joins_a_wait_without_a_slot(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = cell_of_two(1, &m);
    acquire(cell, m, 3, 11, "/ls/test/lock");
    acquire(cell, m, 4, 12, "/ls/test/lock");
    settle(cell);
    const uint64_t slot = status_of(cell, m).position.slot;
    struct wire_request retry = acquire_of(5, 12, "/ls/test/lock");
    retry.request = 4;
    submit(cell, m, &retry);
    pass(cell, SERVICE_PROPOSE_DELAY_MS);
    assert_int_equal(status_of(cell, m).position.slot, slot);
    assert_int_equal(outcome_of(cell, 4), SERVICE_UNKNOWN);

    /* With many outcomes, the acknowledgements of a retry count. */
    for (uint64_t tag = 100; tag < 120; tag++) {
        release(cell, m, tag, 12, "/ls/test/lock", /* token= */ 1);
    }
    settle(cell);
    const uint64_t later = status_of(cell, m).position.slot;
    retry.caller.tag = 9;
    retry.acks[0] = (struct lease_range){100, 119};
    retry.acks_count = 1;
    submit(cell, m, &retry);
    pass(cell, SERVICE_PROPOSE_DELAY_MS);
    assert_int_equal(status_of(cell, m).position.slot, later + 1);

    /* The log answers a retry that acknowledges its own number, and all after that. */
    for (uint64_t tag = 6; tag <= 7; tag++) {
        retry.caller.tag = tag;
        retry.ack_floor = tag == 6 ? 4 : 0;
        submit(cell, m, &retry);
        pass(cell, SERVICE_PROPOSE_DELAY_MS);
        assert_refused(cell, tag, LEASE_ACKNOWLEDGED);
    }
    release(cell, m, 8, 11, "/ls/test/lock", reply_to(cell, 3)->token);
    settle(cell);
    assert_int_equal(outcome_of(cell, 9), SERVICE_DONE);
    cell_free(cell);
}

/* An acquire that must wait shares a slot with the release for which it waits. */
static void an_acquire_shares_the_slot_of_the_release(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = cell_of_two(1, &m);
    acquire(cell, m, 3, 11, "/ls/test/lock");
    settle(cell);
    const uint64_t last = status_of(cell, m).paxos.last;
    acquire(cell, m, 4, 12, "/ls/test/lock");
    settle(cell);
    assert_int_equal(status_of(cell, m).paxos.last, last);
    release(cell, m, 5, 11, "/ls/test/lock", reply_to(cell, 3)->token);
    settle(cell);
    assert_int_equal(outcome_of(cell, 4), SERVICE_DONE);
    assert_int_equal(status_of(cell, m).paxos.last, last + 1);

    /* If no release comes soon, the acquire gets a slot of its own. */
    acquire(cell, m, 6, 11, "/ls/test/lock");
    pass(cell, SERVICE_PROPOSE_DELAY_MS - 1);
    assert_int_equal(status_of(cell, m).counts.waiting, 0);
    pass(cell, 1);
    assert_int_equal(status_of(cell, m).counts.waiting, 1);
    cell_free(cell);
}

/* The acquire was proposed here and chosen under another master.  It waits for its lock, but
 * this replica can't report the outcome. */
static void an_acquire_chosen_under_another_master(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = cell_of_two(3, &m);
    acquire(cell, m, 3, 11, "/ls/test/lock");
    pass(cell, 150);
    acquire(cell, m, 4, 12, "/ls/test/lock");
    cell->now_ms += SERVICE_PROPOSE_DELAY_MS;
    turn(cell, m);
    while (cell->mail_count > 0) {
        deliver(cell);
    }
    cell->replica[m].cut = true;
    settle(cell);
    await_master(cell);
    cell->replica[m].cut = false;
    pass(cell, 300);
    assert_int_equal(outcome_of(cell, 4), SERVICE_UNKNOWN);
    assert_int_equal(status_of(cell, m).counts.waiting, 1);
    cell_free(cell);
}

static void hand_over_with_waiters(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    pass(cell, 300);
    open_session(cell, m, 1, 11);
    open_session(cell, m, 2, 12);
    acquire(cell, m, 3, 11, "/ls/test/lock");
    acquire(cell, m, 4, 12, "/ls/test/lock");
    keepalive(cell, m, 5, 11);
    service_hand_over(cell->replica[m].s, cell->now_ms);
    keepalive(cell, m, 6, 11);
    pass(cell, 400);
    assert_int_equal(outcome_of(cell, 3), SERVICE_DONE);
    assert_int_equal(outcome_of(cell, 4), SERVICE_UNKNOWN);
    assert_int_equal(outcome_of(cell, 5), SERVICE_DONE);
    assert_int_equal(outcome_of(cell, 6), SERVICE_NOT_MASTER);
    assert_true(service_idle(cell->replica[m].s));
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(locks),
        cmocka_unit_test(cancels_and_limits),
        cmocka_unit_test(forgotten_waiters),
        cmocka_unit_test(lists),
        cmocka_unit_test(locks_when_space_is_low),
        cmocka_unit_test(shortages_of_followers),
        cmocka_unit_test(over_a_lost_master),
        cmocka_unit_test(an_acquire_shares_the_slot_of_the_release),
        cmocka_unit_test(an_acquire_chosen_under_another_master),
        cmocka_unit_test(hand_over_with_waiters),
        cmocka_unit_test(a_retry_joins_a_wait_without_a_slot),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
