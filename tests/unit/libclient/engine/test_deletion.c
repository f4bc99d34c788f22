/* SPDX-License-Identifier: Apache-2.0
 *
 * test_deletion.c -- a session deletes a node on which it has claims.
 */
#include "tests/unit/libclient/engine/support.h"

enum { ONE = 1, OTHER = 2 }; /* Threads. */

/* Of the node that hold() locks, with the cell spelled differently. */
static struct wire_request delete_request(void)
{
    return (struct wire_request){.method = OP_NODE_DELETE,
                                 .name = {.chars = "/ls/test/l", .size = 10},
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY};
}

struct scene {
    struct world *w;
    struct lockd_session *s;
    struct lockd_lock *lock; /* Held by ONE. */
    struct outcome deleted;
};

static int set_up(void **state)
{
    struct scene *x = calloc(1, sizeof *x);
    assert_non_null(x);
    x->w = world_new("10.0.0.1");
    x->s = open_session(x->w);
    engine_set_caller(x->w->engine, ONE);
    x->lock = hold(x->w, x->s);
    *state = x;
    return 0;
}

static int tear_down(void **state)
{
    struct scene *x = *state;
    world_free(x->w);
    free(x);
    return 0;
}

static struct wire_request submit(struct scene *x, uint64_t caller, struct wire_request r)
{
    engine_set_caller(x->w->engine, caller);
    assert_int_equal(engine_call(x->w->engine, x->w->now_ms, x->s, &r, 500, done, &x->deleted),
                     LOCKD_OK);
    return expect(x->w, r.method);
}

/* The cell can't execute it, and the program learns why. */
static void assert_refused(struct scene *x, const struct wire_request *r)
{
    assert_int_equal(r->if_instance, WIRE_NUMBER_MAX);
    reply_error(x->w, r, WIRE_STALE_HANDLE);
    assert_int_equal(x->deleted.rc, LOCKD_E_LOCKED);
}

static void test_lock_of_another_thread_stays(void **state)
{
    struct scene *x = *state;
    const struct wire_request r = submit(x, OTHER, delete_request());
    assert_true(engine_lock_held(x->lock));
    assert_refused(x, &r);
    assert_true(engine_lock_held(x->lock));
}

static void test_own_lock_ends_before_the_delete(void **state)
{
    struct scene *x = *state;
    const struct wire_request r = submit(x, ONE, delete_request());
    assert_int_equal(r.if_instance, LEASE_ANY);
    assert_int_equal(engine_lock_valid_until_ms(x->lock), 0);
    reply_ok(x->w, &r);
    assert_int_equal(engine_lock_valid_until_ms(x->lock), 0);
    assert_null(engine_lock_next(x->s, NULL));
    expect_nothing(x->w);
}

static void test_refused_delete_keeps_the_lock(void **state)
{
    struct scene *x = *state;
    const struct wire_request r = submit(x, ONE, delete_request());
    reply_error(x->w, &r, WIRE_CONFLICT);
    assert_true(engine_lock_valid_until_ms(x->lock) > x->w->now_ms);
    assert_ptr_equal(engine_lock_next(x->s, NULL), x->lock);
}

static void test_guard_or_owner_names_the_lock(void **state)
{
    struct scene *x = *state;
    struct wire_request guarded = delete_request(), owned = delete_request();
    guarded.guard = (struct lease_guard){
        .path = guarded.name, .mode = LEASE_EXCLUSIVE, .token = engine_lock_token(x->lock)};
    owned.handle = ONE;
    const struct wire_request requests[] = {guarded, owned};
    for (size_t i = 0; i < 2; i++) {
        const struct wire_request r = submit(x, OTHER, requests[i]);
        assert_false(engine_lock_held(x->lock));
        reply_error(x->w, &r, WIRE_DENIED);
    }
}

static void test_transaction_counts_by_its_list(void **state)
{
    struct scene *x = *state;
    const struct wire_request op = delete_request();
    const struct wire_request txn = {
        .method = OP_NODE_TXN, .txn.otherwise = &op, .txn.otherwise_count = 1};
    struct wire_request r = submit(x, ONE, txn);
    assert_false(engine_lock_held(x->lock));
    reply_ok(x->w, &r);
    assert_true(engine_lock_held(x->lock));

    r = submit(x, OTHER, txn);
    assert_int_equal(r.txn.otherwise[0].if_instance, WIRE_NUMBER_MAX);
    reply(x->w, &r,
          (struct wire_reply){.error = WIRE_STALE_HANDLE,
                              .refused_part = {.chars = "else", .size = 4}});
    assert_int_equal(x->deleted.rc, LOCKD_E_LOCKED);

    static const struct wire_result result;
    r = submit(x, ONE, txn);
    reply(x->w, &r,
          (struct wire_reply){.has_position = true, .results = &result, .results_count = 1});
    assert_int_equal(x->deleted.rc, LOCKD_OK);
    assert_false(engine_lock_held(x->lock));
}

/* In an event loop, the first task cleans up before or after the grant to the second arrives.
 */
static void test_next_task_of_the_thread_keeps_its_lock(void **state)
{
    struct scene *x = *state;
    struct outcome o = {.times = 0};
    const struct lockd_lock *next = acquire(x->w, x->s, LOCKD_FOR_EVER, &o);
    struct wire_request waiting = expect(x->w, OP_LOCK_ACQUIRE);
    char id[24];
    memcpy(id, waiting.id.chars, waiting.id.size);
    waiting.id.chars = id;
    waiting.name = delete_request().name;
    engine_lock_free(x->lock, x->w->now_ms);
    (void)expect(x->w, OP_LOCK_RELEASE);
    struct wire_request r = submit(x, ONE, delete_request());
    assert_refused(x, &r);
    reply_ok(x->w, &waiting);
    r = submit(x, ONE, delete_request());
    assert_refused(x, &r);
    assert_true(engine_lock_held(next));
}

/* Returns the request of another thread, which has `create`.  `id` stores its id. */
static struct wire_request wait_behind(struct scene *x, struct outcome *o, char id[24])
{
    const struct lockd_lock_options create = {.size = sizeof create, .create = true};
    engine_set_caller(x->w->engine, OTHER);
    assert_int_equal(engine_acquire(x->s, x->w->now_ms, "/ls/local/l", &create, LOCKD_FOR_EVER,
                                    done, o, NULL),
                     LOCKD_OK);
    struct wire_request waiting = expect(x->w, OP_LOCK_ACQUIRE);
    memcpy(id, waiting.id.chars, waiting.id.size);
    waiting.id.chars = id;
    return waiting;
}

static void test_waiter_creates_the_node_again(void **state)
{
    struct scene *x = *state;
    struct outcome o = {.times = 0};
    char id[24];
    struct wire_request waiting = wait_behind(x, &o, id);
    struct wire_request r = submit(x, ONE, delete_request());
    assert_int_equal(r.if_instance, LEASE_ANY);
    reply_error(x->w, &waiting, WIRE_NO_NODE);
    reply_ok(x->w, &r);
    r = expect(x->w, OP_LOCK_ACQUIRE);
    assert_true(r.request > waiting.request && r.wait_ms == WIRE_FOR_EVER);
    reply_ok(x->w, &r);
    assert_int_equal(o.times, 1);
    assert_true(engine_lock_held(o.lock));
}

static void test_waiter_of_a_closing_session_ends_as_closed(void **state)
{
    struct scene *x = *state;
    struct outcome o = {.times = 0};
    char id[24];
    struct wire_request waiting = wait_behind(x, &o, id);
    (void)submit(x, ONE, delete_request());
    assert_int_equal(engine_session_close(x->s, x->w->now_ms, 500, NULL, NULL), LOCKD_OK);
    (void)expect(x->w, OP_SESSION_CLOSE);
    reply_error(x->w, &waiting, WIRE_NO_NODE);
    assert_int_equal(o.rc, LOCKD_E_CLOSED);
}

/* Either would let a repeated delete end the next holding. */
static void test_release_and_acquire_wait_for_the_delete(void **state)
{
    struct scene *x = *state;
    struct outcome o = {.times = 0};
    struct wire_request r = submit(x, ONE, delete_request());
    reply(x->w, &r, (struct wire_reply){.error = WIRE_OVERLOADED, .retry_ms = 20});
    assert_int_equal(engine_release(x->lock, x->w->now_ms, 1000, done, &o), LOCKD_OK);
    (void)acquire(x->w, x->s, LOCKD_FOR_EVER, &o);
    expect_nothing(x->w);
    advance(x->w, 50);
    r = expect(x->w, OP_NODE_DELETE);
    reply_error(x->w, &r, WIRE_LOCKED);
    (void)expect(x->w, OP_LOCK_RELEASE);
    (void)expect(x->w, OP_LOCK_ACQUIRE);
}

static void test_unknown_delete_is_cancelled(void **state)
{
    struct scene *x = *state;
    struct outcome o = {.times = 0};
    const uint64_t number = submit(x, ONE, delete_request()).request;
    advance(x->w, 500);
    assert_int_equal(x->deleted.rc, LOCKD_E_UNKNOWN);
    (void)acquire(x->w, x->s, LOCKD_FOR_EVER, &o);
    (void)expect(x->w, OP_CELL_STATUS); /* The connection has been silent. */
    const struct wire_request r = expect(x->w, OP_LOCK_CANCEL);
    assert_true(r.cancel == number && r.ack_floor < number);
    expect_nothing(x->w);
    reply_error(x->w, &r, WIRE_CANCELLED);
    (void)expect(x->w, OP_LOCK_RELEASE);
    (void)expect(x->w, OP_LOCK_ACQUIRE);
    assert_false(engine_lock_held(x->lock));
    assert_int_equal(x->deleted.times, 1);
}

static void test_deferred_acquire_ends_with_the_session(void **state)
{
    struct scene *x = *state;
    struct outcome o = {.times = 0};
    (void)submit(x, ONE, delete_request());
    (void)acquire(x->w, x->s, LOCKD_FOR_EVER, &o);
    engine_close(x->w->engine, x->w->now_ms);
    flush(x->w);
    assert_int_equal(x->deleted.rc, LOCKD_E_UNKNOWN);
    assert_int_equal(o.rc, LOCKD_E_CLOSED);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_lock_of_another_thread_stays),
        TEST(test_own_lock_ends_before_the_delete),
        TEST(test_refused_delete_keeps_the_lock),
        TEST(test_guard_or_owner_names_the_lock),
        TEST(test_transaction_counts_by_its_list),
        TEST(test_next_task_of_the_thread_keeps_its_lock),
        TEST(test_waiter_creates_the_node_again),
        TEST(test_waiter_of_a_closing_session_ends_as_closed),
        TEST(test_release_and_acquire_wait_for_the_delete),
        TEST(test_unknown_delete_is_cancelled),
        TEST(test_deferred_acquire_ends_with_the_session),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
