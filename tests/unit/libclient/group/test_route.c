/* SPDX-License-Identifier: Apache-2.0
 *
 * test_route.c -- calls in a group: the map, `moved`, `paused`, and their order.
 */
#include "tests/unit/libclient/group/fixture.h"

static void test_first_call_waits_for_the_map(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    write_to(g, NULL, "/ls/prod/w/f", &o);
    answer_ok(g, WEST, got(g, WEST, OP_NODE_PUT));
    assert_outcome(&o, LOCKD_OK);
    assert_quiet(g);
    assert_int_equal(engine_subengines_count(g->entry_engine), 1);
}

static void test_transaction_goes_by_its_names(void **state)
{
    struct cells *g = *state;
    const struct wire_request operation = named(OP_NODE_PUT, "/ls/local/n/f");
    submit(g, NULL,
           (struct wire_request){.method = OP_NODE_TXN, .txn.then = &operation,
                                 .txn.then_count = 1}, NULL);
    got(g, NORTH, OP_NODE_TXN);
}

static void test_moved_is_a_new_request_after_the_ticket(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    write_to(g, s, "/ls/local/e/f", &o);
    answer(g, EAST, got(g, EAST, OP_NODE_PUT),
           (struct wire_reply){.error = WIRE_MOVED,
                               .cell = g->of[WEST].id,
                               .group_epoch = 1,
                               .ticket = {.number = 3, .secret = 4}});
    assert_int_equal(got(g, WEST, OP_GROUP_TAKE)->ticket.secret, 4);
    const struct wire_request *r = got(g, WEST, OP_NODE_PUT);
    assert_int_equal(r->session, g->of[WEST].session);
    answer_ok(g, WEST, r);
    assert_outcome(&o, LOCKD_OK);

    write_to(g, s, "/ls/local/e/g", NULL);
    got(g, WEST, OP_NODE_PUT);
    write_to(g, s, "/ls/local/acl", NULL);
    assert_int_equal(got(g, EAST, OP_NODE_PUT)->ack_floor, 1);
}

static void test_redirect_loop_backs_off(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    submit(g, NULL, named(OP_NODE_STAT, "/ls/local/e"), &o);
    answer_moved(g, EAST, got(g, EAST, OP_NODE_STAT), WEST);
    answer_moved(g, WEST, got(g, WEST, OP_NODE_STAT), EAST);
    answer_moved(g, EAST, got(g, EAST, OP_NODE_STAT), WEST);
    assert_quiet(g);
    awaited(g, WEST, OP_NODE_STAT);
    cut(g, EAST, /* down= */ true);
    cut(g, WEST, /* down= */ true);
    pass(g, 5000);
    assert_outcome(&o, LOCKD_E_UNAVAILABLE);
    assert_non_null(strstr(o.detail, "Connection refused"));
}

static void test_unanswered_command_stays_with_its_cell(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    write_to(g, s, "/ls/local/e/f", &o);
    const uint64_t number = got(g, EAST, OP_NODE_PUT)->request;
    cut(g, EAST, /* down= */ false);
    answer_paused(g, EAST, awaited(g, EAST, OP_NODE_PUT), /* bind= */ 0);
    assert_int_equal(awaited(g, EAST, OP_NODE_PUT)->request, number);
    publish_map(g, "west");
    cut(g, EAST, /* down= */ true);
    pass(g, 5000);
    assert_quiet(g);
    assert_outcome(&o, LOCKD_E_UNKNOWN);
}

static void test_paused_until_the_deadline(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct cell *east = &g->of[EAST];
    write_to(g, s, "/ls/local/e/f", &o);
    for (uint64_t number = 1; o.times == 0; pass(g, 1)) {
        if (east->taken < east->kept_count) {
            const struct wire_request *r = got(g, EAST, OP_NODE_PUT);
            /* Acknowledged, so commands to other directories aren't blocked. */
            assert_int_equal(r->ack_floor, number - 1);
            assert_int_equal(r->request, number++);
            answer_paused(g, EAST, r, /* bind= */ 0);
        }
    }
    assert_outcome(&o, LOCKD_E_UNAVAILABLE);
    assert_string_equal(o.detail, "it is moving");
}

static void test_order_across_a_pause_and_a_move(void **state)
{
    struct cells *g = *state;
    static const char *const names[] = {"/ls/local/e/0", "/ls/local/e/1", "/ls/local/e/2",
                                        "/ls/local/e/3"};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    for (size_t i = 0; i < 3; i++) {
        write_to(g, s, names[i], NULL);
    }
    const struct wire_request *first = got(g, EAST, OP_NODE_PUT);
    /* The commands are sent one at a time, because the directory might arrive between two of
     * them. */
    assert_quiet(g);
    answer_ok(g, EAST, first);
    const struct wire_request *second = got(g, EAST, OP_NODE_PUT);
    const struct wire_request *third = got(g, EAST, OP_NODE_PUT);
    answer_paused(g, EAST, second, /* bind= */ 0);
    write_to(g, s, names[3], NULL);
    write_to(g, s, "/ls/local/w/other", NULL);
    got(g, WEST, OP_NODE_PUT);
    assert_quiet(g);
    answer_moved(g, EAST, third, NORTH);
    for (size_t i = 1; i < 4; i++) {
        const struct wire_request *r = awaited(g, NORTH, OP_NODE_PUT);
        assert_text(r->name, names[i]);
        answer_ok(g, NORTH, r);
    }
    assert_quiet(g);
}

/* The cell pauses the first write behind the second's old request number, while the client's
 * FIFO blocks the second behind the first.  The client must break this deadlock. */
static void test_returning_command_is_not_blocked(void **state)
{
    struct cells *g = *state;
    struct outcome first = {.times = 0}, second = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    write_to(g, s, "/ls/local/e/0", NULL);
    write_to(g, s, "/ls/local/e/1", &first);
    write_to(g, s, "/ls/local/e/2", &second);
    answer_ok(g, EAST, got(g, EAST, OP_NODE_PUT));
    cut(g, EAST, /* down= */ false);
    answer_moved(g, EAST, awaited(g, EAST, OP_NODE_PUT), WEST);
    answer(g, EAST, got(g, EAST, OP_LOCK_CANCEL), (struct wire_reply){.error = WIRE_MOVED});
    answer_moved(g, WEST, got(g, WEST, OP_NODE_PUT), EAST);
    answer_paused(g, EAST, got(g, EAST, OP_NODE_PUT), /* bind= */ 0);
    answer_paused(g, EAST, awaited(g, EAST, OP_NODE_PUT), /* bind= */ 0);
    assert_outcome(&second, LOCKD_E_UNKNOWN);
    const struct wire_request *r = awaited(g, EAST, OP_NODE_PUT);
    assert_int_equal(r->ack_floor, r->request - 1);
    answer_ok(g, EAST, r);
    assert_outcome(&first, LOCKD_OK);
}

static void test_waiter_queues_again_with_its_deadline(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = wait_for(g, s, "/ls/local/e/l", 9000, &o);
    const struct wire_request *r = got(g, EAST, OP_LOCK_ACQUIRE);
    write_to(g, s, "/ls/local/e/f", NULL);
    answer_ok(g, EAST, got(g, EAST, OP_NODE_PUT));
    pass(g, 2000);
    answer_moved(g, EAST, r, WEST);
    r = got(g, WEST, OP_LOCK_ACQUIRE);
    assert_int_equal(r->wait_ms, 7000);

    assert_int_equal(engine_acquire_cancel(lock, g->now_ms), LOCKD_OK);
    const struct wire_request *cancel = got(g, WEST, OP_LOCK_CANCEL);
    assert_int_equal(cancel->cancel, r->request);
    answer_moved(g, WEST, r, NORTH);
    answer_moved(g, WEST, cancel, NORTH);
    assert_outcome(&o, LOCKD_E_CANCELLED);
    pass(g, 1000);
    assert_quiet(g);
}

static void test_leader_writes_under_the_token_of_its_term(void **state)
{
    struct cells *g = *state;
    struct outcome won = {.times = 0}, proclaimed = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = NULL;
    assert_int_equal(
        engine_campaign(s, g->now_ms, "/ls/local/e/l", "me", 2, NULL, 9000, done, &won, &lock),
        LOCKD_OK);
    answer_ok(g, EAST, got(g, EAST, OP_LOCK_ACQUIRE));
    const struct wire_request *campaign = got(g, EAST, OP_NODE_PUT);
    answer_ok(g, EAST, campaign);
    assert_outcome(&won, LOCKD_OK);
    assert_int_equal(campaign->guard.token, engine_lock_token(lock));

    assert_int_equal(engine_proclaim(lock, g->now_ms, "new", 3, 9000, done, &proclaimed), LOCKD_OK);
    answer_moved(g, EAST, got(g, EAST, OP_NODE_PUT), WEST);
    const struct wire_request *first = got(g, WEST, OP_NODE_PUT);
    assert_int_equal(first->guard.token, engine_lock_token(lock));

    /* A leader that may not read its lock can only name the lock, and tries that once. */
    answer(g, WEST, first, (struct wire_reply){.error = WIRE_DENIED});
    const struct wire_request *second = got(g, WEST, OP_NODE_PUT);
    assert_true(second->request > first->request && second->guard.token == 0);
    assert_text(second->guard.path, "/ls/local/e/l");
    answer(g, WEST, second, (struct wire_reply){.error = WIRE_DENIED});
    assert_outcome(&proclaimed, LOCKD_E_DENIED);
}

static void test_restored_cell_is_found_at_new_endpoints(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    write_to(g, NULL, "/ls/local/w/f", NULL);
    answer_ok(g, WEST, got(g, WEST, OP_NODE_PUT));
    cut(g, EAST, /* down= */ true);
    g->of[WEST].id = 0xdd;
    snprintf(g->of[WEST].address, sizeof g->of[WEST].address, "elsewhere:7400");
    cut(g, WEST, /* down= */ false);
    publish_map(g, "east");
    write_to(g, NULL, "/ls/local/w/f", &o);
    answer_ok(g, WEST, awaited(g, WEST, OP_NODE_PUT));
    assert_outcome(&o, LOCKD_OK);
}

static void test_hint_to_a_dead_cell_is_dropped(void **state)
{
    struct cells *g = *state;
    write_to(g, NULL, "/ls/local/e/f", NULL);
    answer_moved(g, EAST, got(g, EAST, OP_NODE_PUT), WEST);
    answer_ok(g, WEST, got(g, WEST, OP_NODE_PUT));
    cut(g, WEST, /* down= */ true);
    write_to(g, NULL, "/ls/local/e/f", NULL);
    awaited(g, EAST, OP_NODE_PUT);
}

static void test_sequential_reads(void **state)
{
    struct cells *g = *state;
    struct wire_request read = named(OP_NODE_STAT, "/ls/local/w/f");
    read.level = WIRE_SEQUENTIAL;
    write_to(g, NULL, "/ls/local/e/f", NULL);
    reply_ok_at(&g->of[EAST].w, got(g, EAST, OP_NODE_PUT), 900);
    submit(g, NULL, read, NULL);
    const struct wire_request *r = got(g, WEST, OP_NODE_STAT);
    assert_int_equal(r->min_revision, 0); /* EAST's revision means nothing here. */
    answer_moved(g, WEST, r, NORTH);
    r = got(g, NORTH, OP_NODE_STAT);
    assert_int_equal(r->level, WIRE_LINEARIZABLE);
    submit(g, NULL, read, NULL);
    assert_int_equal(got(g, NORTH, OP_NODE_STAT)->level, WIRE_LINEARIZABLE);
    reply_ok_at(&g->of[NORTH].w, r, 950);
    submit(g, NULL, read, NULL);
    r = got(g, NORTH, OP_NODE_STAT);
    assert_int_equal(r->level, WIRE_SEQUENTIAL);
    assert_int_equal(r->min_revision, 950);
}

static void test_a_replica_that_predates_the_joining_is_not_believed(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct wire_request read = named(OP_NODE_STAT, "/ls/local/w/f");
    read.level = WIRE_SEQUENTIAL;
    submit(g, NULL, read, &o);
    const struct wire_request *r = got(g, WEST, OP_NODE_STAT);
    assert_int_equal(r->level, WIRE_SEQUENTIAL);
    reply(&g->of[WEST].w, r,
          (struct wire_reply){.error = WIRE_NO_NODE, .has_position = true, .epoch = 65537});
    assert_int_equal(got(g, WEST, OP_NODE_STAT)->level, WIRE_LINEARIZABLE);
    assert_int_equal(o.times, 0);
}

static void test_only_given_stays(void **state)
{
    struct cells *g = cells_new(/* only_given= */ true);
    struct outcome o = {.times = 0};
    (void)state;
    write_to(g, session_in(g, /* cache= */ false), "/ls/local/w/f", &o);
    answer_moved(g, EAST, got(g, EAST, OP_NODE_PUT), WEST);
    assert_outcome(&o, LOCKD_E_UNAVAILABLE);
    assert_non_null(strstr(o.detail, "restricted to the endpoints"));
    assert_int_equal(engine_subengines_count(g->entry_engine), 0);
    cells_free(g);
}

static void test_close_ends_calls_at_all_cells(void **state)
{
    struct cells *g = *state;
    struct outcome sent = {.times = 0}, held = {.times = 0}, read = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    write_to(g, s, "/ls/local/w/f", &sent);
    write_to(g, s, "/ls/local/w/g", &held);
    submit(g, NULL, named(OP_NODE_STAT, "/ls/local/n"), &read);
    engine_close(g->entry_engine, g->now_ms);
    settle(g);
    assert_outcome(&sent, LOCKD_E_UNKNOWN);
    assert_outcome(&held, LOCKD_E_CLOSED);
    assert_outcome(&read, LOCKD_E_CLOSED);
}

/* The map must not lead the client to a local socket, where it may have a different principal
 * and uses no TLS. */
static void test_map_leads_to_no_local_socket(void **state)
{
    struct cells *g = *state;
    snprintf(g->of[WEST].address, sizeof g->of[WEST].address, "west:7400, unix:/w.sock");
    publish_map(g, "east");
    submit(g, NULL, named(OP_NODE_STAT, "/ls/local/w"), NULL);
    assert_int_equal(engine_subengines_count(g->entry_engine), 0);
    assert_non_null(strstr(engine_last_error(g->entry_engine), "malformed endpoints"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        GROUP_TEST(test_first_call_waits_for_the_map),
        GROUP_TEST(test_transaction_goes_by_its_names),
        GROUP_TEST(test_moved_is_a_new_request_after_the_ticket),
        GROUP_TEST(test_redirect_loop_backs_off),
        GROUP_TEST(test_unanswered_command_stays_with_its_cell),
        GROUP_TEST(test_paused_until_the_deadline),
        GROUP_TEST(test_order_across_a_pause_and_a_move),
        GROUP_TEST(test_returning_command_is_not_blocked),
        GROUP_TEST(test_waiter_queues_again_with_its_deadline),
        GROUP_TEST(test_leader_writes_under_the_token_of_its_term),
        GROUP_TEST(test_restored_cell_is_found_at_new_endpoints),
        GROUP_TEST(test_hint_to_a_dead_cell_is_dropped),
        GROUP_TEST(test_sequential_reads),
        GROUP_TEST(test_a_replica_that_predates_the_joining_is_not_believed),
        GROUP_TEST(test_only_given_stays),
        GROUP_TEST(test_close_ends_calls_at_all_cells),
        GROUP_TEST(test_map_leads_to_no_local_socket),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
