/* SPDX-License-Identifier: Apache-2.0
 *
 * test_cache.c -- a session's cache: filling, invalidation, and when it is invalid.
 */
#include "tests/unit/libclient/engine/caching.h"

#define F "/ls/local/f"
#define G "/ls/local/g"

static void test_hit(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    assert_false(is_cached(w, s, F));
    fill(w, s, F, "one", 11, 0);

    struct lockd_answer *a = cached(w, s, OP_NODE_GET, F);
    assert_non_null(a);
    assert_string_equal(a->content, "one");
    assert_int_equal(a->content_size, 3);
    assert_true(a->cached && a->has_stat);
    assert_int_equal(a->rc, LOCKD_OK);
    assert_int_equal(a->level, LOCKD_LINEARIZABLE);
    assert_int_equal(a->stat.generation, 11);
    assert_int_equal(a->stat.lock_token, 0);
    assert_int_equal(a->stat.lock_generation, 0);
    lockd_answer_free(a);

    /* The answer to a get also answers a stat. */
    a = cached(w, s, OP_NODE_STAT, F);
    assert_non_null(a);
    assert_null(a->content);
    assert_int_equal(a->stat.generation, 11);
    lockd_answer_free(a);

    /* An asynchronous read is also answered without a request. */
    struct outcome o = {.times = 0};
    begin_read(w, s, OP_NODE_GET, F, &o);
    assert_int_equal(o.times, 1);
    assert_string_equal(o.content, "one");
    expect_nothing(w);
    world_free(w);
}

static void test_absence(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    struct outcome o = {.times = 0};
    begin_read(w, s, OP_NODE_STAT, F, &o);
    const struct wire_request r = expect(w, OP_NODE_STAT);
    reply(w, &r, absent_reply(12, 0));
    assert_int_equal(o.rc, LOCKD_E_NO_NODE);
    for (int get = 0; get < 2; get++) {
        struct lockd_answer *a = cached(w, s, get == 1 ? OP_NODE_GET : OP_NODE_STAT, F);
        assert_non_null(a);
        assert_int_equal(a->rc, LOCKD_E_NO_NODE);
        assert_int_equal(a->revision, 12);
        lockd_answer_free(a);
    }
    invalidate_name(w, SESSION_ID, 1, "/ls/test/f");
    assert_false(is_cached(w, s, F));
    world_free(w);
}

static void test_not_granted(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    struct outcome o = {.times = 0};
    begin_read(w, s, OP_NODE_GET, F, &o);
    struct wire_request r = expect(w, OP_NODE_GET);
    struct wire_reply plain = cacheable_reply(&r, "one", 11, 0);
    plain.cached = false;
    reply(w, &r, plain);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_false(is_cached(w, s, F));

    /* The answer to a stat doesn't answer a get. */
    begin_read(w, s, OP_NODE_STAT, F, &o);
    r = expect(w, OP_NODE_STAT);
    reply(w, &r, cacheable_reply(&r, "", 11, 0));
    assert_false(is_cached(w, s, F));
    struct lockd_answer *a = cached(w, s, OP_NODE_STAT, F);
    assert_non_null(a);
    lockd_answer_free(a);
    fill(w, s, F, "one", 11, 0);
    assert_true(is_cached(w, s, F));

    /* Errors other than "no such node" aren't cached. */
    begin_read(w, s, OP_NODE_GET, G, &o);
    r = expect(w, OP_NODE_GET);
    struct wire_reply denied = absent_reply(12, 0);
    denied.error = WIRE_DENIED;
    reply(w, &r, denied);
    assert_int_equal(o.rc, LOCKD_E_DENIED);
    assert_false(is_cached(w, s, G));
    world_free(w);
}

static void test_wrong_calls(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *plain = open_session(w);
    struct lockd_session *s = open_caching(w, CACHE_MS);
    struct wire_request r = read_request(OP_NODE_GET, F);
    assert_int_equal(engine_call(w->engine, w->now_ms, plain, &r, 5000, NULL, NULL),
                     LOCKD_E_INVALID);
    assert_int_equal(engine_call(w->engine, w->now_ms, NULL, &r, 5000, NULL, NULL),
                     LOCKD_E_INVALID);
    r.level = WIRE_LEASE;
    assert_int_equal(engine_call(w->engine, w->now_ms, s, &r, 5000, NULL, NULL),
                     LOCKD_E_INVALID);
    r = read_request(OP_NODE_LIST, F);
    assert_int_equal(engine_call(w->engine, w->now_ms, s, &r, 5000, NULL, NULL),
                     LOCKD_E_INVALID);
    r.cache = false;
    assert_int_equal(engine_call(w->engine, w->now_ms, s, &r, 5000, NULL, NULL),
                     LOCKD_E_INVALID);
    world_free(w);
}

static void test_invalidated(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    fill(w, s, F, "one", 11, 0);
    fill(w, s, "/ls/test/f", "one", 11, 0);
    fill(w, s, G, "two", 11, 0);
    fill(w, s, "/ls/local", "root", 11, 0);
    invalidate_name(w, SESSION_ID, 1, "/ls/test/f");
    assert_false(is_cached(w, s, F));
    assert_false(is_cached(w, s, "/ls/test/f"));
    assert_true(is_cached(w, s, G));
    struct saved_request first;
    expect_and_save(w, OP_CACHE_ACK, &first);
    assert_true(first.r.has_session && first.r.session == SESSION_ID);
    assert_int_equal(first.r.cache_number, 1);

    /* Only one acknowledgement is under way.  The next one covers all invalidations received
     * since. */
    const struct bytes names[] = {text("/ls/test"), text("/ls/test/none")};
    invalidate(w, SESSION_ID, 2, names, 2);
    assert_false(is_cached(w, s, "/ls/local"));
    invalidate(w, SESSION_ID, 3, NULL, 0);
    assert_false(is_cached(w, s, G));
    invalidate(w, SESSION_ID + 1, 4, NULL, 0); /* For another session. */
    expect_nothing(w);
    reply_ok(w, &first.r);
    struct saved_request second;
    expect_and_save(w, OP_CACHE_ACK, &second);
    assert_int_equal(second.r.cache_number, 3);
    reply_ok(w, &second.r);
    expect_nothing(w);
    world_free(w);
}

/* A reply from before an invalidation arrives after it.  Its number shows that. */
static void test_overtaken(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    struct outcome a = {.times = 0};
    struct outcome b = {.times = 0};
    begin_read(w, s, OP_NODE_GET, F, &a);
    begin_read(w, s, OP_NODE_GET, G, &b);
    struct saved_request f;
    expect_and_save(w, OP_NODE_GET, &f);
    struct saved_request g;
    expect_and_save(w, OP_NODE_GET, &g);
    invalidate_name(w, SESSION_ID, 5, "/ls/test/f");
    reply(w, &f.r, cacheable_reply(&f.r, "old", 11, 4));
    assert_string_equal(a.content,
                        "old"); /* Correct: it was current after the call had begun. */
    assert_false(is_cached(w, s, F));
    reply(w, &g.r, cacheable_reply(&g.r, "new", 12, 5));
    assert_true(is_cached(w, s, G));
    invalidate_name(w, SESSION_ID, 6, "/ls/test/g");
    assert_false(is_cached(w, s, G));
    world_free(w);
}

static void test_reconnect(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    struct outcome o = {.times = 0};
    fill(w, s, F, "one", 11, 0);
    invalidate_name(w, SESSION_ID, 7, "/ls/test/g"); /* Its acknowledgement is lost. */
    begin_read(w, s, OP_NODE_GET, G, &o);
    lose_link(w);
    assert_false(is_cached(w, s, F));
    assert_int_equal(engine_cache_until_ms(s), 0);

    reconnect_to_master(w);
    struct saved_request begin;
    expect_and_save(w, OP_CACHE_BEGIN, &begin);
    assert_int_equal(begin.r.session, SESSION_ID);
    assert_true(begin.r.has_session);
    const uint64_t sent_ms = w->now_ms;
    struct saved_request g;
    expect_and_save(w, OP_NODE_GET, &g);
    expect_nothing(w);
    /* An answer from before cache.begin isn't cached: the master may not have recorded it. */
    reply(w, &g.r, cacheable_reply(&g.r, "two", 12, 0));
    assert_int_equal(o.rc, LOCKD_OK);
    advance(w, 200);
    reply_begun(w, &begin.r, CACHE_MS, 2);
    assert_int_equal(engine_cache_until_ms(s), sent_ms + CACHE_HERE_MS);
    assert_false(is_cached(w, s, G));
    assert_false(is_cached(w, s, F));
    fill(w, s, F, "three", 13, 2);
    assert_true(is_cached(w, s, F));
    begin_read(w, s, OP_NODE_GET, G, &o);
    const struct wire_request late = expect(w, OP_NODE_GET);
    reply(w, &late,
          cacheable_reply(&late, "two", 13, 1)); /* Too low for this master's numbers. */
    assert_false(is_cached(w, s, G));
    world_free(w);
}

/* On a new connection, cache.begin is sent before an unanswered KeepAlive. */
static void test_begin_is_sent_first(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    (void)open_caching(w, CACHE_MS);
    advance(w, 1000);
    (void)expect(w, OP_SESSION_KEEPALIVE);
    lose_link(w);
    reconnect_to_master(w);
    struct saved_request begin;
    expect_and_save(w, OP_CACHE_BEGIN, &begin);
    struct saved_request k;
    expect_and_save(w, OP_SESSION_KEEPALIVE, &k);
    reply_keepalive(w, &k.r, LEASE_MS,
                    0); /* From before the cache is bound, so without a cache lease. */
    expect_nothing(w);
    reply_begun(w, &begin.r, CACHE_MS, 0);
    /* The cache lease is short, so the next KeepAlive is due early. */
    advance(w, 1000);
    (void)expect(w, OP_SESSION_KEEPALIVE);
    world_free(w);
}

/* The replica loses its mastership and wins it again, over the same connection. */
static void test_deposed(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    struct outcome o = {.times = 0};
    fill(w, s, F, "one", 11, 0);
    invalidate_name(w, SESSION_ID, 9, "/ls/test/none");
    struct saved_request ack;
    expect_and_save(w, OP_CACHE_ACK, &ack);
    begin_read(w, s, OP_NODE_GET, G, &o);
    struct saved_request g;
    expect_and_save(w, OP_NODE_GET, &g);
    reply_error(w, &ack.r, WIRE_NOT_MASTER);
    assert_false(is_cached(w, s, F));
    reply_error(w, &g.r, WIRE_NOT_MASTER);
    advance(w, 50);
    const struct wire_request probe = expect(w, OP_CELL_STATUS);
    reply_status(w, &probe, /* serving= */ true, NULL, 131073);
    struct saved_request begin;
    expect_and_save(w, OP_CACHE_BEGIN, &begin); /* The old acknowledgement isn't sent. */
    struct saved_request again;
    expect_and_save(w, OP_NODE_GET, &again);
    reply_begun(w, &begin.r, CACHE_MS, 0);
    reply(w, &again.r, cacheable_reply(&again.r, "two", 12, 0));
    assert_int_equal(o.rc, LOCKD_OK);
    assert_true(is_cached(w, s, G));
    expect_nothing(w);
    world_free(w);
}

/* The master was deposed and elected again without the client noticing.  Its answers to
 * KeepAlives then contain no cache lease. */
static void test_unnoticed_reelection(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    fill(w, s, F, "one", 11, 0);
    advance(w, 1000);
    const struct wire_request k = expect(w, OP_SESSION_KEEPALIVE);
    reply_keepalive(w, &k, LEASE_MS, 0);
    assert_false(is_cached(w, s, F));
    const struct wire_request begin = expect(w, OP_CACHE_BEGIN);
    reply_begun(w, &begin, CACHE_MS, 0);
    fill(w, s, F, "two", 12, 0);
    assert_true(is_cached(w, s, F));

    /* If cache.begin is refused, it is sent again after the next KeepAlive. */
    advance(w, 1000);
    const struct wire_request next = expect(w, OP_SESSION_KEEPALIVE);
    reply_keepalive(w, &next, LEASE_MS, 0);
    const struct wire_request refused = expect(w, OP_CACHE_BEGIN);
    reply_error(w, &refused, WIRE_OVERLOADED);
    expect_nothing(w);
    advance(w, LEASE_MS / 3);
    const struct wire_request third = expect(w, OP_SESSION_KEEPALIVE);
    reply_keepalive(w, &third, LEASE_MS, 0);
    (void)expect(w, OP_CACHE_BEGIN);
    assert_false(is_cached(w, s, F));
    world_free(w);
}

/* The cache lease counts from when the request was sent, less the drift. */
static void test_lease(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    const uint64_t opened_ms = w->now_ms;
    assert_int_equal(engine_cache_until_ms(s), opened_ms + CACHE_HERE_MS);
    fill(w, s, F, "one", 11, 0);
    advance(w, 1000);
    const struct wire_request k = expect(w, OP_SESSION_KEEPALIVE);
    const uint64_t sent_ms = w->now_ms;
    advance(w, 250);
    reply_keepalive(w, &k, LEASE_MS, CACHE_MS);
    assert_int_equal(engine_cache_until_ms(s), sent_ms + CACHE_HERE_MS);
    /* The next KeepAlive isn't answered in time.  The cache is then invalid, but not lost. */
    w->now_ms = sent_ms + CACHE_HERE_MS - 1;
    assert_true(is_cached(w, s, F));
    w->now_ms++;
    assert_false(is_cached(w, s, F));
    struct outcome o = {.times = 0};
    begin_read(w, s, OP_NODE_GET, F, &o);
    assert_int_equal(o.times, 0);
    (void)expect(w, OP_NODE_GET);
    engine_tick(w->engine, w->now_ms);
    const struct wire_request late = expect(w, OP_SESSION_KEEPALIVE);
    reply_keepalive(w, &late, LEASE_MS, CACHE_MS);
    assert_true(is_cached(w, s, F));
    world_free(w);
}

/* The cache is never valid for longer than the session. */
static void test_session_over(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    fill(w, s, F, "one", 11, 0);
    advance(w, 1000);
    struct wire_request k = expect(w, OP_SESSION_KEEPALIVE);
    reply_keepalive(w, &k, LEASE_MS, 4 * LEASE_MS);
    const uint64_t valid_ms = engine_session_valid_until_ms(s);
    assert_int_equal(engine_cache_until_ms(s), valid_ms);
    w->now_ms = valid_ms;
    assert_false(is_cached(w, s, F));
    engine_tick(w->engine, w->now_ms);
    assert_int_equal(engine_session_state(s), LOCKD_JEOPARDY);

    /* Reads of a session in jeopardy wait, like its other calls. */
    struct outcome o = {.times = 0};
    begin_read(w, s, OP_NODE_GET, G, &o);
    k = expect(w, OP_SESSION_KEEPALIVE);
    expect_nothing(w);
    reply_error(w, &k, WIRE_SESSION_EXPIRED);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_E_EXPIRED);
    assert_int_equal(engine_session_state(s), LOCKD_EXPIRED);
    assert_null(cached(w, s, OP_NODE_GET, F));
    assert_int_equal(engine_cache_until_ms(s), 0);
    const struct wire_request r = read_request(OP_NODE_GET, F);
    assert_int_equal(engine_call(w->engine, w->now_ms, s, &r, 5000, NULL, NULL),
                     LOCKD_E_EXPIRED);
    invalidate_name(w, SESSION_ID, 1, "/ls/test/f"); /* The session has ended. */
    world_free(w);
}

static void test_closing(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    struct outcome o = {.times = 0};
    fill(w, s, F, "one", 11, 0);
    assert_int_equal(engine_session_close(s, w->now_ms, 5000, done, &o), LOCKD_OK);
    assert_int_equal(engine_cache_until_ms(s), 0);
    assert_false(is_cached(w, s, F));
    const struct wire_request r = expect(w, OP_SESSION_CLOSE);
    reply_ok(w, &r);
    assert_int_equal(o.rc, LOCKD_OK);
    world_free(w);
}

static void test_cell_without_caches(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, 0);
    assert_int_equal(engine_cache_until_ms(s), 0);
    fill(w, s, F, "one", 11, 0); /* Without a lease the cache is invalid. */
    assert_false(is_cached(w, s, F));
    advance(w, LEASE_MS / 3 - 1);
    expect_nothing(w);
    advance(w, 1);
    struct wire_request k = expect(w, OP_SESSION_KEEPALIVE);
    reply_keepalive(w, &k, LEASE_MS, 0);
    /* Perhaps only the last master didn't track the cache, so the client tries once. */
    struct wire_request begin = expect(w, OP_CACHE_BEGIN);
    reply_begun(w, &begin, 0, 0);
    advance(w, LEASE_MS / 3);
    k = expect(w, OP_SESSION_KEEPALIVE);
    reply_keepalive(w, &k, LEASE_MS, 0);
    expect_nothing(w);
    world_free(w);
}

/* A handle is for one instance.  The cached answer for its name may be about another. */
static void test_instance_must_match(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    struct lockd_answer *answer = NULL;
    struct outcome o = {.times = 0};
    fill(w, s, F, "one", 11, 0);
    struct wire_request r = read_request(OP_NODE_GET, F);
    r.if_instance = 7;
    assert_true(engine_cached(s, &r, &answer));
    lockd_answer_free(answer);
    r.if_instance = 6;
    assert_false(engine_cached(s, &r, &answer));
    assert_int_equal(engine_call(w->engine, w->now_ms, s, &r, 5000, done, &o), LOCKD_OK);
    const struct wire_request asked = expect(w, OP_NODE_GET);
    assert_int_equal(asked.if_instance, 6);
    reply_error(w, &asked, WIRE_STALE_HANDLE);
    assert_int_equal(o.rc, LOCKD_E_STALE);
    assert_true(is_cached(w, s, F));

    /* If the node is cached as absent, only the cell knows the right error for a handle. */
    begin_read(w, s, OP_NODE_GET, G, &o);
    const struct wire_request g = expect(w, OP_NODE_GET);
    reply(w, &g, absent_reply(12, 0));
    r = read_request(OP_NODE_STAT, G);
    assert_true(engine_cached(s, &r, &answer));
    lockd_answer_free(answer);
    r.if_instance = 7;
    assert_false(engine_cached(s, &r, &answer));
    world_free(w);
}

static void test_handle(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    struct lockd_handle *h = NULL;
    struct outcome o = {.times = 0};
    assert_int_equal(engine_open(s, w->now_ms, F, NULL, 5000, done, &o, &h), LOCKD_OK);
    const struct wire_request opening = expect(w, OP_NODE_STAT);
    assert_false(opening.cache);
    reply_ok(w, &opening);
    assert_int_equal(o.rc, LOCKD_OK);
    const struct wire_request r = read_request(OP_NODE_GET, "");
    assert_int_equal(engine_handle_call(h, w->now_ms, &r, 5000, done, &o), LOCKD_OK);
    const struct wire_request asked = expect(w, OP_NODE_GET);
    assert_int_equal(asked.if_instance, 7);
    assert_true(asked.cache && asked.has_session);
    reply(w, &asked, cacheable_reply(&asked, "one", 11, 0));
    assert_int_equal(engine_handle_call(h, w->now_ms, &r, 5000, done, &o), LOCKD_OK);
    flush(w);
    assert_int_equal(o.times, 3);
    expect_nothing(w);
    world_free(w);
}

/* A shared answer never changes, and stays valid until its owner frees it. */
static void test_shared_answers(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_caching(w, CACHE_MS);
    fill(w, s, F, "one", 11, 0);
    struct lockd_answer *a = cached(w, s, OP_NODE_GET, F);
    struct lockd_answer *b = cached(w, s, OP_NODE_GET, F);
    assert_ptr_equal(a, b); /* The answer is only copied ... */
    assert_int_equal(a->revision, 11);
    fill(w, s, G, "two", 15, 0);
    struct lockd_answer *c = cached(w, s, OP_NODE_GET, F);
    assert_int_equal(c->revision, 15);
    assert_int_equal(c->slot, 15);
    assert_int_equal(a->revision, 11); /* ... if it would change. */
    assert_string_equal(c->content, "one");
    lockd_answer_free(b);
    lockd_answer_free(c);
    fill(w, s, "/ls/local/h", "three", 16, 0);
    struct lockd_answer *d = cached(w, s, OP_NODE_GET, F);
    assert_ptr_equal(c, d); /* It has no other owner, so it is updated in place. */
    assert_int_equal(d->revision, 16);
    invalidate(w, SESSION_ID, 1, NULL, 0);
    assert_string_equal(d->content, "one");
    engine_session_free(s, w->now_ms);
    world_free(w);
    assert_string_equal(a->content, "one");
    assert_int_equal(a->revision, 11);
    lockd_answer_free(a);
    lockd_answer_free(d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_hit),
        cmocka_unit_test(test_absence),
        cmocka_unit_test(test_not_granted),
        cmocka_unit_test(test_wrong_calls),
        cmocka_unit_test(test_invalidated),
        cmocka_unit_test(test_overtaken),
        cmocka_unit_test(test_reconnect),
        cmocka_unit_test(test_begin_is_sent_first),
        cmocka_unit_test(test_deposed),
        cmocka_unit_test(test_unnoticed_reelection),
        cmocka_unit_test(test_lease),
        cmocka_unit_test(test_session_over),
        cmocka_unit_test(test_closing),
        cmocka_unit_test(test_cell_without_caches),
        cmocka_unit_test(test_instance_must_match),
        cmocka_unit_test(test_handle),
        cmocka_unit_test(test_shared_answers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
