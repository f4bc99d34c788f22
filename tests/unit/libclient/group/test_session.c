/* SPDX-License-Identifier: Apache-2.0
 *
 * test_session.c -- a group session: its per-cell sessions, its bindings, and the locations of
 * its locks.
 */
#include "tests/unit/libclient/group/fixture.h"

#define LOCK "/ls/local/e/l"

enum { FOR_GOOD_MS = 70000 }; /* Longer than a lease and the grace period. */

/* Makes the cell `from` request a binding to `to`.  Returns the client's session.bind. */
static const struct wire_request *request_binding(struct cells *g, enum cell_index from,
                                                  enum cell_index to)
{
    g->of[from].bind = g->of[to].id;
    const struct wire_request *r = awaited(g, from, OP_SESSION_BIND);
    assert_int_equal(r->cell, g->of[to].id);
    assert_int_equal(r->partner, g->of[to].session);
    return r;
}

static void confirm_unbinding(struct cells *g, enum cell_index i)
{
    const struct wire_request *r = awaited(g, i, OP_SESSION_BIND);
    assert_int_equal(r->cell, 0);
    answer_ok(g, i, r);
}

/* Answers lock.list with one holder. */
static void show_holder(struct cells *g, enum cell_index i, const struct wire_request *to,
                        uint64_t session)
{
    const struct wire_claim claim = {
        .held = true, .mode = LEASE_SHARED, .session = session, .handle = 1, .token = 110};
    const struct wire_lock lock = {.name = text_of(LOCK), .claims = &claim, .claims_count = 1};
    answer(g, i, to, (struct wire_reply){.locks = &lock, .locks_count = 1});
}

static void assert_never_left_safe(struct cells *g)
{
    assert_int_equal(g->of[EAST].w.states_count, 1);
    assert_int_equal(g->of[EAST].w.states[0], LOCKD_SAFE);
}

static void test_cell_sessions_share_the_handle_numbers(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *first = hold_at(g, EAST, s, LOCK);
    struct lockd_lock *second = hold_at(g, WEST, s, "/ls/local/w/l");
    assert_int_equal(g->of[WEST].kept[0].request.handle, 2);
    assert_ptr_equal(engine_lock_next(s, NULL), first);
    assert_ptr_equal(engine_lock_next(s, first), second);
    assert_ptr_equal(engine_of_lock(second), g->entry_engine);
    assert_string_equal(engine_session_id(s), "000000000000c001");
}

static void test_cell_becomes_a_group_under_a_holder(void **state)
{
    struct cells *g = *state;
    g->epoch = 0;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, EAST, s, LOCK);
    g->epoch = 1;
    write_to(g, s, "/ls/local/w/f", NULL);
    answer_moved(g, EAST, got(g, EAST, OP_NODE_PUT), WEST);
    answer_ok(g, WEST, awaited(g, WEST, OP_NODE_PUT));
    assert_true(engine_lock_held(lock));
    g->of[EAST].expired = g->of[EAST].session;
    pass(g, LEASE_MS / 2);
    assert_int_equal(engine_session_state(s), LOCKD_EXPIRED);
}

static void test_entry_cell_may_be_down(void **state)
{
    struct cells *g = *state;
    struct lockd_session *idle = session_in(g, /* cache= */ false);
    cut(g, EAST, /* down= */ true);
    pass(g, FOR_GOOD_MS);
    assert_never_left_safe(g);
    assert_true(engine_session_valid_until_ms(idle) > g->now_ms);
    struct lockd_session *s = session_in(g, /* cache= */ false);
    assert_int_equal(engine_session_state(s), LOCKD_SAFE);
    hold_at(g, NORTH, s, "/ls/local/n/l");
}

static void test_idle_cell_session_is_replaced(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    hold_at(g, EAST, s, LOCK);
    write_to(g, s, "/ls/local/w/f", &o);
    const struct wire_request *r = got(g, WEST, OP_NODE_PUT);
    answer(g, WEST, r, (struct wire_reply){.error = WIRE_SESSION_EXPIRED});
    const struct wire_request *again = awaited(g, WEST, OP_NODE_PUT);
    assert_int_not_equal(again->session, r->session);

    cut(g, WEST, /* down= */ false);
    answer(g, WEST, awaited(g, WEST, OP_NODE_PUT),
           (struct wire_reply){.error = WIRE_SESSION_EXPIRED});
    assert_outcome(&o, LOCKD_E_UNKNOWN);
    assert_never_left_safe(g);
}

static void test_operator_ends_all_cell_sessions_by_an_idle_one(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, EAST, s, LOCK);
    write_to(g, s, "/ls/local/w/f", &o);
    assert_false(engine_session_was_ended(s));
    answer(g, WEST, got(g, WEST, OP_NODE_PUT),
           (struct wire_reply){.error = WIRE_SESSION_EXPIRED, .ending = true});
    assert_outcome(&o, LOCKD_E_EXPIRED);
    assert_int_equal(engine_session_state(s), LOCKD_EXPIRED);
    assert_true(engine_session_was_ended(s));
    assert_false(engine_lock_held(lock));
}

static void test_refused_cell_session_fails_its_calls(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    g->of[WEST].refuses_sessions = true;
    write_to(g, s, "/ls/local/w/f", &o);
    assert_outcome(&o, LOCKD_E_DENIED);
    assert_never_left_safe(g);
}

static void test_cell_session_with_a_lock_decides_the_lease(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, EAST, s, LOCK);
    hold_at(g, WEST, s, "/ls/local/w/l");
    cut(g, WEST, /* down= */ true);
    pass(g, LEASE_MS);
    assert_int_equal(engine_session_state(s), LOCKD_JEOPARDY);
    assert_true(engine_lock_valid_until_ms(lock) <= g->now_ms);
    pass(g, FOR_GOOD_MS);
    assert_int_equal(engine_session_state(s), LOCKD_EXPIRED);
    const size_t keepalives = g->of[EAST].keepalives;
    pass(g, LEASE_MS);
    assert_int_equal(g->of[EAST].keepalives, keepalives);
}

static void test_binding_counts_before_its_reply(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    hold_at(g, EAST, s, LOCK);
    request_binding(g, EAST, WEST);
    g->of[WEST].expired = g->of[WEST].session;
    pass(g, LEASE_MS / 2);
    assert_int_equal(engine_session_state(s), LOCKD_EXPIRED);
}

static void test_paused_acquire_binds(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = wait_for(g, s, LOCK, 1000, NULL);
    answer_paused(g, EAST, got(g, EAST, OP_LOCK_ACQUIRE), g->of[WEST].id);
    answer_ok(g, EAST, got(g, EAST, OP_SESSION_BIND));
    answer_ok(g, EAST, awaited(g, EAST, OP_LOCK_ACQUIRE));
    assert_true(engine_lock_held(lock));
    g->of[EAST].bind = g->of[WEST].id;
    g->of[WEST].expired = g->of[WEST].session;
    pass(g, LEASE_MS / 2);
    assert_false(engine_lock_held(lock));
}

/* With its older lease, WEST could free the lock while the program still relies on it. */
static void test_binding_renews_an_older_destination_session(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, EAST, s, LOCK);
    pass(g, LEASE_MS / 12);
    write_to(g, s, "/ls/local/w/f", NULL);
    answer_ok(g, WEST, got(g, WEST, OP_NODE_PUT));
    pass(g, LEASE_MS / 4);
    const uint64_t promised_ms = engine_lock_valid_until_ms(lock);
    wait_for(g, s, "/ls/local/e/other", 1000, NULL);
    answer_paused(g, EAST, got(g, EAST, OP_LOCK_ACQUIRE), g->of[WEST].id);
    pass(g, 0);
    got(g, EAST, OP_SESSION_BIND);
    assert_true(engine_lock_valid_until_ms(lock) >= promised_ms);
}

static void test_binding_waits_for_a_shorter_lease(void **state)
{
    struct cells *g = *state;
    g->of[WEST].lease_ms = LEASE_MS / 4;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, EAST, s, LOCK);
    g->of[EAST].bind = g->of[WEST].id;
    uint64_t until_ms = 0;
    for (int i = 0; i < LEASE_MS / 100; i++) {
        assert_true(engine_lock_valid_until_ms(lock) >= until_ms);
        until_ms = engine_lock_valid_until_ms(lock);
        assert_true(until_ms > g->now_ms);
        pass(g, 100);
    }
    got(g, EAST, OP_SESSION_BIND);
    assert_true(g->of[WEST].keepalives < 15);
    assert_never_left_safe(g);
}

/* After the binding has ended, the client finds the lock at WEST. */
static void find_at_west(struct cells *g)
{
    g->of[EAST].bind = 0;
    confirm_unbinding(g, EAST);
    show_holder(g, WEST, awaited(g, WEST, OP_LOCK_LIST), g->of[WEST].session);
}

static void test_lock_follows_its_directory(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, EAST, s, LOCK);
    answer_ok(g, EAST, request_binding(g, EAST, WEST));
    find_at_west(g);
    cut(g, EAST, /* down= */ true);
    pass(g, FOR_GOOD_MS);
    assert_never_left_safe(g);
    assert_string_equal(engine_session_id(s), "000000000000c101");
    assert_int_equal(engine_proclaim(lock, g->now_ms, "v", 1, 1000, NULL, NULL), LOCKD_OK);
    const struct wire_request *r = got(g, WEST, OP_NODE_PUT);
    assert_text(r->guard.path, LOCK);
    answer_ok(g, WEST, r);
    assert_int_equal(engine_release(lock, g->now_ms, 1000, NULL, NULL), LOCKD_OK);
    assert_int_equal(got(g, WEST, OP_LOCK_RELEASE)->session, g->of[WEST].session);
}

static void test_old_cell_stops_before_the_binding_ends(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, EAST, s, LOCK);
    answer_ok(g, EAST, request_binding(g, EAST, WEST));
    cut(g, EAST, /* down= */ true);
    show_holder(g, WEST, awaited(g, WEST, OP_LOCK_LIST), g->of[WEST].session);
    pass(g, FOR_GOOD_MS);
    assert_never_left_safe(g);
    assert_true(engine_lock_valid_until_ms(lock) > g->now_ms);
}

/* The session may have expired at EAST before the migration, and another shared holder may have
 * the same token. */
static void test_lock_of_another_session_proves_nothing(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, EAST, s, LOCK);
    answer_ok(g, EAST, request_binding(g, EAST, WEST));
    cut(g, EAST, /* down= */ true);
    pass(g, LEASE_MS);
    g->of[WEST].taken = g->of[WEST].kept_count;
    show_holder(g, WEST, awaited(g, WEST, OP_LOCK_LIST), /* session= */ 77);
    assert_true(engine_lock_valid_until_ms(lock) <= g->now_ms);
    show_holder(g, WEST, awaited(g, WEST, OP_LOCK_LIST), g->of[WEST].session);
    assert_true(engine_lock_valid_until_ms(lock) > g->now_ms);
}

static void test_unreachable_destination_leaves_half_a_lease(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, EAST, s, LOCK);
    g->of[WEST].down = true;
    g->of[EAST].bind = g->of[WEST].id;
    for (int i = 0; i < 2 * LEASE_MS / 100; i++) {
        pass(g, 100);
        assert_true(engine_lock_valid_until_ms(lock) + 100 >= g->now_ms + LEASE_MS / 2);
    }
}

static void test_expired_destination_session_costs_no_lock(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    hold_at(g, EAST, s, LOCK);
    answer_ok(g, EAST, request_binding(g, EAST, WEST));
    cut(g, WEST, /* down= */ true);
    confirm_unbinding(g, EAST);
    const struct wire_request *early = got(g, EAST, OP_LOCK_LIST);
    /* This lookup began before the binding ended. */
    show_holder(g, EAST, early, g->of[EAST].session);
    show_holder(g, EAST, awaited(g, EAST, OP_LOCK_LIST), g->of[EAST].session);
    pass(g, FOR_GOOD_MS);
    assert_never_left_safe(g);
    assert_quiet(g);
}

static void test_second_move_before_the_first_is_noticed(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    hold_at(g, EAST, s, LOCK);
    answer_ok(g, EAST, request_binding(g, EAST, WEST));
    answer_ok(g, WEST, request_binding(g, WEST, NORTH));
    g->of[NORTH].expired = g->of[NORTH].session;
    pass(g, LEASE_MS / 2);
    assert_int_equal(engine_session_state(s), LOCKD_EXPIRED);
}

static void test_grant_that_arrives_after_the_move(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = wait_for(g, s, LOCK, LOCKD_FOR_EVER, NULL);
    const struct wire_request *r = got(g, EAST, OP_LOCK_ACQUIRE);
    answer_ok(g, EAST, request_binding(g, EAST, WEST));
    find_at_west(g);
    answer_ok(g, EAST, r);
    assert_true(engine_lock_held(lock));
    g->of[WEST].expired = g->of[WEST].session;
    pass(g, LEASE_MS / 2);
    assert_false(engine_lock_held(lock));
}

static void open_ephemeral(struct cells *g, struct lockd_session *s)
{
    const struct lockd_open_options options = {
        .size = sizeof options, .create = LOCKD_FILE, .ephemeral = true};
    struct lockd_handle *h = NULL;
    assert_int_equal(engine_open(s, g->now_ms, LOCK, &options, 1000, NULL, NULL, &h), LOCKD_OK);
    answer_ok(g, EAST, got(g, EAST, OP_NODE_OPEN));
}

static void test_opener_follows_its_directory(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    open_ephemeral(g, s);
    answer_ok(g, EAST, request_binding(g, EAST, WEST));
    cut(g, EAST, /* down= */ true);
    answer_ok(g, WEST, awaited(g, WEST, OP_NODE_STAT));
    pass(g, FOR_GOOD_MS);
    assert_never_left_safe(g);
    g->of[WEST].expired = g->of[WEST].session;
    pass(g, LEASE_MS / 2);
    assert_int_equal(engine_session_state(s), LOCKD_EXPIRED);
}

static void test_node_of_another_opener_proves_nothing(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    open_ephemeral(g, s);
    answer_ok(g, EAST, request_binding(g, EAST, WEST));
    cut(g, EAST, /* down= */ true);
    pass(g, LEASE_MS);
    g->of[WEST].taken = g->of[WEST].kept_count;
    answer_ok(g, WEST, awaited(g, WEST, OP_NODE_STAT));
    assert_int_equal(engine_session_state(s), LOCKD_JEOPARDY);
}

static void test_session_at_a_removed_cell_is_closed(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    write_to(g, s, "/ls/local/w/f", NULL);
    const struct wire_request *r = got(g, WEST, OP_NODE_PUT);
    snprintf(g->map, sizeof g->map, "group prod\nepoch 2\ncell east c0 1 east:7400\n");
    g->epoch = 2;
    answer_moved(g, WEST, r, EAST);
    answer_ok(g, EAST, got(g, EAST, OP_NODE_PUT));
    const struct wire_request *closing = awaited(g, WEST, OP_SESSION_CLOSE);

    /* The cell rejoins before its per-cell session has ended, and the entry cell goes down. */
    publish_map(g, "east");
    submit(g, NULL, named(OP_NODE_STAT, "/ls/local/w"), NULL);
    answer_moved(g, EAST, got(g, EAST, OP_NODE_STAT), WEST);
    answer_ok(g, WEST, awaited(g, WEST, OP_NODE_STAT));
    cut(g, EAST, /* down= */ true);
    write_to(g, s, "/ls/local/w/f", NULL);
    assert_quiet(g);
    answer_ok(g, WEST, closing);
    assert_int_not_equal(awaited(g, WEST, OP_NODE_PUT)->session, closing->session);
    assert_never_left_safe(g);
}

/* The per-cell session may live on at EAST, and a migration would pass its lock to the
 * destination session. */
static void test_unfinished_release_of_a_bound_session(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, EAST, s, LOCK);
    answer_ok(g, EAST, request_binding(g, EAST, WEST));
    engine_lock_free(lock, g->now_ms);
    cut(g, EAST, /* down= */ true);
    pass(g, FOR_GOOD_MS);
    assert_int_equal(engine_session_state(s), LOCKD_EXPIRED);
}

/* EAST stops while its session is still bound, but the lock is known to have left it. */
static void test_release_at_another_cell_outlasts_a_bound_session(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, EAST, s, LOCK);
    answer_ok(g, EAST, request_binding(g, EAST, WEST));
    cut(g, EAST, /* down= */ true);
    show_holder(g, WEST, awaited(g, WEST, OP_LOCK_LIST), g->of[WEST].session);
    assert_int_equal(engine_release(lock, g->now_ms, 2 * FOR_GOOD_MS, done, &o), LOCKD_OK);
    got(g, WEST, OP_LOCK_RELEASE);
    pass(g, FOR_GOOD_MS);
    assert_never_left_safe(g);
    assert_int_equal(o.times, 0);
}

static void test_release_that_an_ended_cell_session_may_have_executed(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, EAST, s, LOCK);
    answer_ok(g, EAST, request_binding(g, EAST, WEST));
    assert_int_equal(engine_release(lock, g->now_ms, 2 * FOR_GOOD_MS, done, &o), LOCKD_OK);
    got(g, EAST, OP_LOCK_RELEASE);
    g->of[EAST].bind = 0;
    const struct wire_request *unbind = awaited(g, EAST, OP_SESSION_BIND);
    answer_ok(g, EAST, unbind);
    answer_ok(g, WEST, awaited(g, WEST, OP_LOCK_LIST));
    cut(g, EAST, /* down= */ true);
    pass(g, 2 * FOR_GOOD_MS);
    assert_outcome(&o, LOCKD_E_UNKNOWN);
    assert_false(engine_lock_held(lock));
}

static void test_close_closes_every_cell_session(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    hold_at(g, WEST, s, "/ls/local/w/l");
    write_to(g, s, "/ls/local/n/f", NULL);
    answer_ok(g, NORTH, got(g, NORTH, OP_NODE_PUT));
    cut(g, NORTH, /* down= */ true); /* Nothing is left there, so the close doesn't wait. */
    assert_int_equal(engine_session_close(s, g->now_ms, 5000, done, &o), LOCKD_OK);
    answer_ok(g, EAST, got(g, EAST, OP_SESSION_CLOSE));
    assert_int_equal(o.times, 0);
    answer_ok(g, WEST, got(g, WEST, OP_SESSION_CLOSE));
    assert_outcome(&o, LOCKD_OK);
    assert_int_equal(engine_session_state(s), LOCKD_CLOSED);
}

static void test_close_reports_that_an_operator_came_first(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    hold_at(g, EAST, s, LOCK);
    assert_int_equal(engine_session_close(s, g->now_ms, 5000, done, &o), LOCKD_OK);
    answer(g, EAST, got(g, EAST, OP_SESSION_CLOSE),
           (struct wire_reply){.error = WIRE_SESSION_EXPIRED, .ending = true});
    assert_outcome(&o, LOCKD_E_EXPIRED);
    assert_true(engine_session_was_ended(s));
}

static void test_each_cell_session_has_a_cache(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ true);
    struct wire_request read = named(OP_NODE_STAT, "/ls/local/w/f");
    struct lockd_answer *cached = NULL;
    read.cache = true;
    submit(g, s, read, NULL);
    answer(g, WEST, got(g, WEST, OP_NODE_STAT),
           (struct wire_reply){.has_stat = true, .stat.kind = LEASE_FILE, .cached = true});
    cut(g, EAST, /* down= */ true);
    assert_true(engine_cached(s, &read, &cached));
    assert_true(engine_cache_until_ms(s) > g->now_ms);
    lockd_answer_free(cached);
    engine_paused(g->entry_engine, g->now_ms, LEASE_MS, /* certain= */ true);
    assert_true(engine_cache_until_ms(s) <= g->now_ms);
    cut(g, WEST, /* down= */ true);
    assert_false(engine_cached(s, &read, &cached));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        GROUP_TEST(test_cell_sessions_share_the_handle_numbers),
        GROUP_TEST(test_cell_becomes_a_group_under_a_holder),
        GROUP_TEST(test_entry_cell_may_be_down),
        GROUP_TEST(test_idle_cell_session_is_replaced),
        GROUP_TEST(test_operator_ends_all_cell_sessions_by_an_idle_one),
        GROUP_TEST(test_refused_cell_session_fails_its_calls),
        GROUP_TEST(test_cell_session_with_a_lock_decides_the_lease),
        GROUP_TEST(test_binding_counts_before_its_reply),
        GROUP_TEST(test_paused_acquire_binds),
        GROUP_TEST(test_binding_renews_an_older_destination_session),
        GROUP_TEST(test_binding_waits_for_a_shorter_lease),
        GROUP_TEST(test_lock_follows_its_directory),
        GROUP_TEST(test_old_cell_stops_before_the_binding_ends),
        GROUP_TEST(test_lock_of_another_session_proves_nothing),
        GROUP_TEST(test_unreachable_destination_leaves_half_a_lease),
        GROUP_TEST(test_expired_destination_session_costs_no_lock),
        GROUP_TEST(test_second_move_before_the_first_is_noticed),
        GROUP_TEST(test_grant_that_arrives_after_the_move),
        GROUP_TEST(test_opener_follows_its_directory),
        GROUP_TEST(test_node_of_another_opener_proves_nothing),
        GROUP_TEST(test_session_at_a_removed_cell_is_closed),
        GROUP_TEST(test_unfinished_release_of_a_bound_session),
        GROUP_TEST(test_release_at_another_cell_outlasts_a_bound_session),
        GROUP_TEST(test_release_that_an_ended_cell_session_may_have_executed),
        GROUP_TEST(test_close_closes_every_cell_session),
        GROUP_TEST(test_close_reports_that_an_operator_came_first),
        GROUP_TEST(test_each_cell_session_has_a_cache),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
