/* SPDX-License-Identifier: Apache-2.0
 *
 * test_session.c -- sessions: leases, KeepAlives, jeopardy, expiry, closing.
 */
#include "tests/unit/libclient/engine/support.h"

static void test_open_and_keepalive(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o = {.times = 0};
    struct lockd_session *s = begin_session(w, &o);
    assert_string_equal(engine_request(w->engine)->address, "10.0.0.1:7400");
    connect_to_master(w);
    struct wire_request r = expect(w, OP_SESSION_OPEN);
    assert_int_equal(r.lease_ms, LEASE_MS);
    const uint64_t sent_ms = w->now_ms;
    advance(w, 290);
    reply_ok(w, &r);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_string_equal(engine_session_id(s), "5f00000000000001");
    /* The lease less the drift, from when the request was sent. */
    assert_int_equal(engine_session_valid_until_ms(s), sent_ms + 11880);

    advance(w, 4000 - 290 - 1);
    expect_nothing(w);
    advance(w, 1);
    r = expect(w, OP_SESSION_KEEPALIVE);
    assert_int_equal(r.session, SESSION_ID);
    assert_memory_equal(r.secret.chars, CREDENTIAL_SECRET, WIRE_SECRET);
    advance(w, 290);
    reply_ok(w, &r);
    assert_int_equal(engine_session_valid_until_ms(s), sent_ms + 4000 + 11880);
    assert_int_equal(w->states_count, 1);
    assert_int_equal(w->states[0], LOCKD_SAFE);
    world_free(w);
}

static void test_jeopardy_and_back(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct lockd_session *s = open_session(w);
    struct lockd_lock *lock = hold(w, s);
    const uint64_t from_ms = w->now_ms;
    lose_link(w);
    refuse_until(w, from_ms + 5940 - 1);
    assert_int_equal(engine_session_state(s), LOCKD_SAFE);
    refuse_until(w, from_ms + 5940);
    assert_int_equal(engine_session_state(s), LOCKD_LEASE_LOW);
    refuse_until(w, from_ms + 11880);
    assert_int_equal(engine_session_state(s), LOCKD_JEOPARDY);
    assert_true(engine_lock_valid_until_ms(lock) <= w->now_ms);

    /* A call waits for the session, a KeepAlive does not. */
    struct outcome o = {.times = 0};
    put(w, s, &o);
    reconnect_to_master(w);
    struct wire_request r = expect(w, OP_SESSION_KEEPALIVE);
    expect_nothing(w);
    reply_ok(w, &r);
    assert_int_equal(engine_session_state(s), LOCKD_SAFE);
    r = expect(w, OP_NODE_PUT);
    reply_ok(w, &r);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_true(engine_lock_held(lock));
    assert_int_equal(w->states_count, 4);
    world_free(w);
}

static void test_grace_ends(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct lockd_lock *lock = hold(w, s);
    struct outcome waiting = {.times = 0};
    struct outcome never_sent = {.times = 0};
    const uint64_t from_ms = w->now_ms;
    acquire(w, s, LOCKD_FOR_EVER, &waiting);
    expect(w, OP_LOCK_ACQUIRE);
    lose_link(w);
    acquire(w, s, LOCKD_FOR_EVER, &never_sent);
    refuse_until(w, from_ms + 11880 + 45000 - 1);
    assert_int_equal(engine_session_state(s), LOCKD_JEOPARDY);
    refuse_until(w, from_ms + 11880 + 45000);
    assert_int_equal(engine_session_state(s), LOCKD_EXPIRED);
    assert_int_equal(waiting.times, 1);
    assert_int_equal(waiting.rc, LOCKD_E_UNKNOWN);
    assert_int_equal(never_sent.rc, LOCKD_E_EXPIRED);
    assert_false(engine_lock_held(lock));
    assert_int_equal(engine_lock_token(lock), 0);
    assert_ptr_equal(engine_lock_next(s, NULL), lock);
    assert_null(engine_lock_next(s, lock));
    assert_int_equal(engine_request(w->engine)->link, 0);
    world_free(w);
}

static void test_cell_reports_expired(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct lockd_lock *lock = hold(w, s);
    advance(w, 4000);
    const struct wire_request r = expect(w, OP_SESSION_KEEPALIVE);
    reply_error(w, &r, WIRE_SESSION_EXPIRED);
    assert_int_equal(engine_session_state(s), LOCKD_EXPIRED);
    assert_int_equal(engine_session_valid_until_ms(s), 0);
    assert_false(engine_lock_held(lock));
    struct outcome o = {.times = 0};
    assert_int_equal(engine_acquire(s, w->now_ms, "/ls/local/l", NULL, 0, done, &o, NULL),
                     LOCKD_E_EXPIRED);
    world_free(w);
}

/* The lease counts from when the request was sent, so a late answer may come after its end. */
static void test_late_answer(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    const struct lockd_session_options options = {
        .size = sizeof options, .lease_ms = 1000, .changed = changed, .context = w};
    struct lockd_session *s = NULL;
    struct outcome o = {.times = 0};
    assert_int_equal(engine_session_open(w->engine, w->now_ms, &options, 5000, done, &o, &s),
                     LOCKD_OK);
    connect_to_master(w);
    struct wire_request r = expect(w, OP_SESSION_OPEN);
    const uint64_t sent_ms = w->now_ms;
    char id[64];
    memcpy(id, r.id.chars, r.id.size);
    struct wire_request opening = r;
    opening.id.chars = id;
    for (int i = 0; i < 3; i++) { /* The master is slow, but answers probes. */
        advance(w, 300);
        r = expect(w, OP_CELL_STATUS);
        reply_status(w, &r, true, NULL, 65537);
    }
    advance(w, 90);
    reply_ok(w, &opening);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_int_equal(engine_session_valid_until_ms(s), sent_ms + 990);
    assert_int_equal(engine_session_state(s), LOCKD_JEOPARDY);
    advance(w, 0);
    r = expect(w, OP_SESSION_KEEPALIVE);
    reply_ok(w, &r);
    assert_int_equal(engine_session_state(s), LOCKD_SAFE);
    world_free(w);
}

static void test_close(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct lockd_lock *lock = hold(w, s);
    struct outcome o = {.times = 0};
    assert_int_equal(engine_session_close(s, w->now_ms, 1000, done, &o), LOCKD_OK);
    assert_false(engine_lock_held(lock));
    assert_int_equal(engine_session_valid_until_ms(s), 0);
    assert_int_equal(engine_session_close(s, w->now_ms, 1000, done, &o), LOCKD_E_CLOSED);
    struct wire_request r = expect(w, OP_SESSION_CLOSE);
    assert_int_equal(r.ack_floor, 1); /* The acquire's outcome is known. */
    assert_int_equal(r.request, 2);
    lose_link(w);
    reconnect_to_master(w);
    /* The first request has closed the session, and its reply was lost. */
    r = expect(w, OP_SESSION_CLOSE);
    assert_int_equal(r.request, 2);
    reply_error(w, &r, WIRE_SESSION_EXPIRED);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_int_equal(engine_session_state(s), LOCKD_CLOSED);
    engine_session_free(s, w->now_ms);
    flush(w);
    world_free(w);
}

/* A master that is deposed refuses all calls, one by one.  The next one must receive them in
 * the order in which the program made them. */
static void test_refused_calls_keep_their_order(void **state)
{
    (void)state;
    enum { PUTS = 4 };
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct lockd_session *s = open_session(w);
    struct outcome o[PUTS] = {{.times = 0}};
    char ids[PUTS][WIRE_ID_MAX];
    struct wire_request r[PUTS];
    for (int i = 0; i < PUTS; i++) {
        put(w, s, &o[i]);
        r[i] = expect(w, OP_NODE_PUT);
        memcpy(ids[i], r[i].id.chars, r[i].id.size);
        r[i].id.chars = ids[i];
    }
    for (int i = 0; i < PUTS - 1; i++) { /* The last answer is lost with the connection. */
        reply_error(w, &r[i], WIRE_NOT_MASTER);
    }
    if (w->link != 0) {
        lose_link(w);
    }
    reconnect_to_master(w);
    for (uint64_t i = 1; i <= PUTS; i++) {
        struct wire_request again = expect(w, OP_NODE_PUT);
        assert_int_equal(again.request, i);
    }
    world_free(w);
}

static void test_many_sessions(void **state)
{
    (void)state;
    enum { COUNT = 1000 };
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *sessions[COUNT];
    struct outcome outcomes[COUNT] = {{.times = 0}};
    struct wire_request r;
    for (int i = 0; i < COUNT; i++) {
        const struct lockd_session_options options = {.size = sizeof options};
        assert_int_equal(engine_session_open(w->engine, w->now_ms, &options, 5000, done,
                                             &outcomes[i], &sessions[i]),
                         LOCKD_OK);
    }
    connect_to_master(w);
    for (int i = 0; i < COUNT; i++) {
        r = expect(w, OP_SESSION_OPEN);
        reply_ok(w, &r);
    }
    int keepalives = 0;
    for (int i = 0; i < 59; i++) {
        advance(w, 200);
        while (next_request(w, &r)) {
            assert_int_equal(r.method, OP_SESSION_KEEPALIVE);
            reply_ok(w, &r);
            keepalives++;
        }
    }
    assert_int_equal(keepalives, 2 * COUNT);
    for (int i = 0; i < COUNT; i++) {
        assert_int_equal(engine_session_state(sessions[i]), LOCKD_SAFE);
        engine_session_free(sessions[i], w->now_ms);
    }
    world_free(w);
}

/* The cancellation of an acquire joins the queue between two refusals. */
static void test_a_cancellation_keeps_the_order(void **state)
{
    (void)state;
    enum { PUTS = 3 };
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct lockd_session *s = open_session(w);
    struct outcome o[PUTS] = {{.times = 0}}, acquired = {.times = 0};
    char ids[PUTS][WIRE_ID_MAX];
    struct wire_request r[PUTS];
    struct lockd_lock *lock = acquire(w, s, LOCKD_FOR_EVER, &acquired);
    (void)expect(w, OP_LOCK_ACQUIRE);
    for (int i = 0; i < PUTS; i++) {
        put(w, s, &o[i]);
        r[i] = expect(w, OP_NODE_PUT);
        memcpy(ids[i], r[i].id.chars, r[i].id.size);
        r[i].id.chars = ids[i];
    }
    reply_error(w, &r[0], WIRE_NOT_MASTER);
    assert_int_equal(engine_acquire_cancel(lock, w->now_ms), LOCKD_OK);
    reply_error(w, &r[1], WIRE_NOT_MASTER);
    if (w->link != 0) {
        lose_link(w);
    }
    reconnect_to_master(w);
    uint64_t last = 0;
    for (struct wire_request again; next_request(w, &again);) {
        if (again.method == OP_NODE_PUT) {
            assert_true(again.request > last);
            last = again.request;
        }
    }
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_open_and_keepalive),
        cmocka_unit_test(test_jeopardy_and_back),
        cmocka_unit_test(test_grace_ends),
        cmocka_unit_test(test_cell_reports_expired),
        cmocka_unit_test(test_late_answer),
        cmocka_unit_test(test_close),
        cmocka_unit_test(test_many_sessions),
        cmocka_unit_test(test_a_cancellation_keeps_the_order),
        cmocka_unit_test(test_refused_calls_keep_their_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
