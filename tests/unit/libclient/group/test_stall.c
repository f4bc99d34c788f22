/* SPDX-License-Identifier: Apache-2.0
 *
 * test_stall.c -- calls that wait for a reservation or a silent cell, and the session's other
 * calls.
 */
#include "tests/unit/libclient/group/fixture.h"

#define RESERVED "/ls/local/w/reserved"
#define OTHER "/ls/local/w/other"
#define LOCK "/ls/local/w/l"
#define CAUSE "it is reserved"

enum { FOR_GOOD_MS = 200000 }; /* Several leases and grace periods. */

/* The context of a call that a thread may be waiting for. */
struct thread {
    struct outcome outcome;
    bool interrupted;
};

static bool is_awaited(void *context)
{
    return !((struct thread *)context)->interrupted;
}

static struct lockd_session *session_of_threads(struct cells *g)
{
    const struct lockd_session_options options = {
        .size = sizeof options, .lease_ms = LEASE_MS, .is_awaited = is_awaited};
    struct lockd_session *s = NULL;
    assert_int_equal(
        engine_session_open(g->entry_engine, g->now_ms, &options, 5000, NULL, NULL, &s), LOCKD_OK);
    settle(g);
    return s;
}

static void answer_reserved(struct cells *g, const struct wire_request *to)
{
    reply(&g->of[WEST].w, to,
          (struct wire_reply){.error = WIRE_PAUSED,
                              .message = text_of(CAUSE),
                              .retry_ms = 100,
                              .has_position = true,
                              .epoch = 65537,
                              .group_epoch = g->epoch});
    pass(g, 2);
}

static const struct wire_request *got_put(struct cells *g, const char *name)
{
    const struct wire_request *r = awaited(g, WEST, OP_NODE_PUT);
    assert_text(r->name, name);
    return r;
}

static void write_to_both(struct cells *g, struct lockd_session *s, struct outcome *o)
{
    const struct wire_request puts[] = {named(OP_NODE_PUT, "/ls/local/e/f"),
                                        named(OP_NODE_PUT, RESERVED)};
    submit(g, s,
           (struct wire_request){.method = OP_NODE_TXN, .txn.then = puts, .txn.then_count = 2}, o);
}

static void test_standby_outwaits_its_cell(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = wait_for(g, s, LOCK, LOCKD_FOR_EVER, &o);
    const struct wire_request *first = got(g, WEST, OP_LOCK_ACQUIRE);
    cut(g, WEST, /* down= */ true);
    pass(g, FOR_GOOD_MS);
    g->of[WEST].down = false;
    const struct wire_request *second = awaited(g, WEST, OP_LOCK_ACQUIRE);
    assert_int_not_equal(second->session, first->session);

    /* After a shorter cut, it is the cell that has ended the session. */
    cut(g, WEST, /* down= */ false);
    answer(g, WEST, awaited(g, WEST, OP_LOCK_ACQUIRE),
           (struct wire_reply){.error = WIRE_SESSION_EXPIRED});
    const struct wire_request *third = awaited(g, WEST, OP_LOCK_ACQUIRE);
    assert_int_not_equal(third->session, second->session);
    assert_int_equal(o.times, 0);
    answer_ok(g, WEST, third);
    assert_outcome(&o, LOCKD_OK);
    assert_true(engine_lock_valid_until_ms(lock) > g->now_ms);
}

/* The lock may have migrated to the session at NORTH, where nothing would release it. */
static void test_standby_with_a_binding_ends_its_session(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    wait_for(g, s, LOCK, LOCKD_FOR_EVER, &o);
    got(g, WEST, OP_LOCK_ACQUIRE);
    g->of[WEST].bind = g->of[NORTH].id;
    answer_ok(g, WEST, awaited(g, WEST, OP_SESSION_BIND));
    g->of[WEST].expired = g->of[WEST].session;
    pass(g, LEASE_MS / 2);
    assert_int_equal(engine_session_state(s), LOCKD_EXPIRED);
    assert_outcome(&o, LOCKD_E_UNKNOWN);
}

static void test_other_threads_pass_a_stalled_write(void **state)
{
    struct cells *g = *state;
    struct thread first = {0}, second = {0};
    struct lockd_session *s = session_of_threads(g);
    struct lockd_lock *lock = hold_at(g, WEST, s, LOCK);
    write_to(g, s, RESERVED, &first.outcome);
    write_to(g, s, OTHER, &second.outcome);
    engine_lock_free(lock, g->now_ms);
    const struct wire_request *refused = got_put(g, RESERVED);
    answer_reserved(g, refused);
    const struct wire_request *other = got(g, WEST, OP_NODE_PUT);
    assert_text(other->name, OTHER);
    assert_true(other->ack_floor >= refused->request);
    answer_ok(g, WEST, other);
    answer_ok(g, WEST, got(g, WEST, OP_LOCK_RELEASE));
    answer_ok(g, WEST, got_put(g, RESERVED));
    assert_outcome(&first.outcome, LOCKD_OK);
}

static void test_short_pause_keeps_the_order_of_threads(void **state)
{
    struct cells *g = *state;
    struct thread first = {0}, second = {0};
    struct lockd_session *s = session_of_threads(g);
    write_to(g, s, RESERVED, &first.outcome);
    write_to(g, s, OTHER, &second.outcome);
    answer_paused(g, WEST, got_put(g, RESERVED), /* bind= */ 0);
    answer_ok(g, WEST, got_put(g, RESERVED));
    got_put(g, OTHER);
}

static void test_pipelined_write_keeps_its_place_and_is_named(void **state)
{
    struct cells *g = *state;
    struct outcome first = {0}, released = {0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct lockd_lock *lock = hold_at(g, WEST, s, LOCK);
    write_to(g, s, RESERVED, &first);
    assert_int_equal(engine_release(lock, g->now_ms, 20, done, &released), LOCKD_OK);
    answer_reserved(g, got_put(g, RESERVED));
    assert_non_null(strstr(engine_lock_refusal(lock), CAUSE));
    pass(g, 20);
    assert_quiet(g);
    assert_outcome(&released, LOCKD_E_UNAVAILABLE);
    assert_string_equal(released.detail,
                        "it is queued behind an earlier call of this session: " CAUSE);
    assert_string_equal(engine_last_error(g->entry_engine), released.detail);
    assert_true(engine_lock_held(lock));
}

static void test_interrupted_write_is_not_retried(void **state)
{
    struct cells *g = *state;
    struct thread t = {0};
    write_to(g, session_of_threads(g), RESERVED, &t.outcome);
    answer_reserved(g, got_put(g, RESERVED));
    t.interrupted = true;
    pass(g, 200);
    assert_quiet(g);
    assert_outcome(&t.outcome, LOCKD_E_UNAVAILABLE);
}

static void test_unanswered_retry_still_names_the_cause(void **state)
{
    struct cells *g = *state;
    struct outcome o = {0};
    write_to(g, session_in(g, /* cache= */ false), RESERVED, &o);
    answer_reserved(g, got_put(g, RESERVED));
    got_put(g, RESERVED);
    pass(g, 5000);
    assert_outcome(&o, LOCKD_E_UNKNOWN);
    assert_string_equal(o.detail, "the last attempt got no answer in time; an earlier one: " CAUSE);
}

static void test_stalled_release_shows_why_and_holds_up_nothing(void **state)
{
    struct cells *g = *state;
    struct thread releasing = {.interrupted = true}, writing = {0};
    struct lockd_session *s = session_of_threads(g);
    struct lockd_lock *lock = hold_at(g, WEST, s, RESERVED);
    assert_int_equal(engine_release(lock, g->now_ms, LOCKD_FOR_EVER, done, &releasing), LOCKD_OK);
    assert_string_equal(engine_lock_refusal(lock), "");
    answer_reserved(g, got(g, WEST, OP_LOCK_RELEASE));
    write_to(g, s, OTHER, &writing.outcome);
    answer_ok(g, WEST, got(g, WEST, OP_NODE_PUT));
    const struct wire_request *again = awaited(g, WEST, OP_LOCK_RELEASE);
    assert_string_equal(engine_lock_refusal(lock), CAUSE);
    answer_ok(g, WEST, again);
    assert_outcome(&releasing.outcome, LOCKD_OK);
}

/* Returns a write's second attempt, which is refused and then cancelled.  The first got no
 * reply. */
static const struct wire_request *withdraw(struct cells *g, struct outcome *o)
{
    write_to(g, session_in(g, /* cache= */ false), RESERVED, o);
    got_put(g, RESERVED);
    cut(g, WEST, /* down= */ false);
    const struct wire_request *second = got_put(g, RESERVED);
    answer_reserved(g, second);
    const struct wire_request *cancel = got(g, WEST, OP_LOCK_CANCEL);
    assert_int_equal(cancel->cancel, second->request);
    answer(g, WEST, cancel, (struct wire_reply){.error = WIRE_CANCELLED});
    return second;
}

static void test_unanswered_write_gives_up_its_number(void **state)
{
    struct cells *g = *state;
    struct outcome o = {0};
    const uint64_t number = withdraw(g, &o)->request;
    const struct wire_request *third = got_put(g, RESERVED);
    assert_int_equal(third->request, number);
    answer(g, WEST, third, (struct wire_reply){.error = WIRE_CANCELLED});
    const struct wire_request *fourth = got_put(g, RESERVED);
    assert_true(fourth->ack_floor >= number);
    answer_ok(g, WEST, fourth);
    assert_outcome(&o, LOCKD_OK);
}

static void test_withdrawal_that_comes_too_late_repeats_nothing(void **state)
{
    struct cells *g = *state;
    struct outcome o = {0};
    const uint64_t number = withdraw(g, &o)->request;
    const struct wire_request *third = got_put(g, RESERVED);
    assert_int_equal(third->request, number);
    answer_ok(g, WEST, third);
    pass(g, 1000);
    assert_quiet(g);
    assert_outcome(&o, LOCKD_OK);
}

static void test_number_stays_while_a_pipelined_write_could_overtake(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    write_to(g, s, OTHER, NULL);
    write_to(g, s, RESERVED, NULL);
    write_to(g, s, OTHER, NULL);
    answer_ok(g, WEST, got_put(g, OTHER));
    got_put(g, RESERVED);
    got_put(g, OTHER);
    cut(g, WEST, /* down= */ false);
    answer_reserved(g, got_put(g, RESERVED));
    got_put(g, RESERVED);
}

static void test_other_threads_pass_a_transaction_at_a_dead_cell(void **state)
{
    struct cells *g = *state;
    struct thread first = {0}, second = {0}, third = {0};
    struct lockd_session *s = session_of_threads(g);
    cut(g, EAST, /* down= */ true);
    write_to(g, s, "/ls/local/e/f", &first.outcome);
    write_to_both(g, s, &second.outcome);
    write_to(g, s, OTHER, &third.outcome);
    pass(g, 1500);
    answer_ok(g, WEST, got(g, WEST, OP_NODE_PUT));
    assert_outcome(&third.outcome, LOCKD_OK);
    assert_int_equal(second.outcome.times, 0);
}

static void test_other_threads_pass_a_transaction_that_is_paused_again_and_again(void **state)
{
    struct cells *g = *state;
    struct thread first = {0}, second = {0};
    struct lockd_session *s = session_of_threads(g);
    write_to_both(g, s, &first.outcome);
    write_to(g, s, OTHER, &second.outcome);
    for (int i = 0; i < 2; i++) {
        const struct wire_request *txn = awaited(g, EAST, OP_NODE_TXN);
        pass(g, 300);
        answer_paused(g, EAST, txn, /* bind= */ 0);
    }
    answer_ok(g, WEST, got_put(g, OTHER));
    assert_outcome(&second.outcome, LOCKD_OK);
    assert_int_equal(first.outcome.times, 0);
}

/* Commits a transaction, and begins a write that must wait until WEST has applied it. */
static void write_after_commit(struct cells *g, struct lockd_session *s, struct outcome *o)
{
    const struct wire_result results[2] = {{.has_stat = false}};
    write_to_both(g, s, /* o= */ NULL);
    answer(g, EAST, got(g, EAST, OP_NODE_TXN),
           (struct wire_reply){.succeeded = true, .results = results, .results_count = 2,
                               .group_epoch = g->epoch});
    write_to(g, s, OTHER, o);
}

static void test_threads_pass_a_stalled_barrier(void **state)
{
    struct cells *g = *state;
    struct thread t = {0};
    write_after_commit(g, session_of_threads(g), &t.outcome);
    answer_reserved(g, got(g, WEST, OP_NODE_STAT));
    got(g, WEST, OP_NODE_PUT);
}

static void test_pipelined_write_waits_for_a_stalled_barrier(void **state)
{
    struct cells *g = *state;
    struct outcome o = {0};
    write_after_commit(g, session_in(g, /* cache= */ false), &o);
    while (o.times == 0) {
        answer_reserved(g, awaited(g, WEST, OP_NODE_STAT));
    }
    assert_non_null(strstr(o.detail, "has reserved names near"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        GROUP_TEST(test_standby_outwaits_its_cell),
        GROUP_TEST(test_standby_with_a_binding_ends_its_session),
        GROUP_TEST(test_other_threads_pass_a_stalled_write),
        GROUP_TEST(test_short_pause_keeps_the_order_of_threads),
        GROUP_TEST(test_pipelined_write_keeps_its_place_and_is_named),
        GROUP_TEST(test_interrupted_write_is_not_retried),
        GROUP_TEST(test_unanswered_retry_still_names_the_cause),
        GROUP_TEST(test_stalled_release_shows_why_and_holds_up_nothing),
        GROUP_TEST(test_unanswered_write_gives_up_its_number),
        GROUP_TEST(test_withdrawal_that_comes_too_late_repeats_nothing),
        GROUP_TEST(test_number_stays_while_a_pipelined_write_could_overtake),
        GROUP_TEST(test_other_threads_pass_a_transaction_at_a_dead_cell),
        GROUP_TEST(test_other_threads_pass_a_transaction_that_is_paused_again_and_again),
        GROUP_TEST(test_threads_pass_a_stalled_barrier),
        GROUP_TEST(test_pipelined_write_waits_for_a_stalled_barrier),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
