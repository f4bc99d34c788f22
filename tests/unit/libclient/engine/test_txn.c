/* SPDX-License-Identifier: Apache-2.0
 *
 * test_txn.c -- transactions, and replies to writes and acquires with options.
 */
#include <stdbool.h>
#include <stdlib.h>

/* Number of the next allocation to fail, counted from now; 0: none. */
static int fail_after;

static bool fails(void)
{
    return fail_after > 0 && --fail_after == 0;
}

static void *failing_calloc(size_t count, size_t size)
{
    return fails() ? NULL : calloc(count, size);
}

static void *failing_realloc(void *block, size_t size)
{
    return fails() ? NULL : realloc(block, size);
}

#define calloc failing_calloc
#define realloc failing_realloc
#include "libclient/engine/answer.c"
#include "libclient/engine/call.c"
#undef calloc
#undef realloc

#include "tests/unit/libclient/engine/support.h"

#define TEXT(literal) ((struct bytes){.chars = (literal), .size = sizeof(literal) - 1})

static struct bytes text_at(const char *text)
{
    return (struct bytes){.chars = text, .size = strlen(text)};
}

static void assert_text(struct bytes text, const char *expected)
{
    assert_int_equal(text.size, strlen(expected));
    assert_memory_equal(text.chars, expected, text.size);
}

/* The result of a transaction, kept after the callback. */
struct committed {
    int times;
    struct lockd_answer *answer;
};

static void committed(void *context, const struct lockd_answer *answer)
{
    struct committed *o = context;
    o->times++;
    o->answer = lockd_answer_keep(answer);
}

static struct wire_request operation(enum operation method, const char *name,
                                     const char *content)
{
    return (struct wire_request){.method = method,
                                 .name = text_at(name),
                                 .has_content = content != NULL,
                                 .content = text_at(content == NULL ? "" : content),
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY};
}

/* If the file is missing: writes and reads.  Otherwise: reads two files. */
static enum lockd_rc commit(struct world *w, struct lockd_session *session, struct committed *o)
{
    /* Everything is overwritten as soon as the call has begun. */
    char name[] = "/ls/local/f";
    char sequencer_name[] = "/ls/local/l";
    char content[] = "new";
    struct lease_condition conditions[] = {
        {.test = LEASE_IF_MISSING, .path = text_at(name)},
        {.test = LEASE_IF_HELD,
         .guard = {.path = text_at(sequencer_name), .mode = LEASE_EXCLUSIVE, .token = 9}},
        {.test = LEASE_IF_CONTENT, .path = text_at(name), .content = text_at(content)},
    };
    struct wire_request then[] = {operation(OP_NODE_PUT, name, content),
                                  operation(OP_NODE_GET, name, NULL),
                                  operation(OP_NODE_DELETE, name, NULL)};
    struct wire_request otherwise[] = {operation(OP_NODE_GET, name, NULL),
                                       operation(OP_NODE_GET, sequencer_name, NULL)};
    then[0].guard =
        (struct lease_guard){.path = text_at(sequencer_name), .mode = LEASE_SHARED, .token = 5};
    const struct wire_request txn = {.method = OP_NODE_TXN,
                                     .if_generation = LEASE_ANY,
                                     .if_instance = LEASE_ANY,
                                     .txn.conditions = conditions,
                                     .txn.conditions_count = 3,
                                     .txn.then = then,
                                     .txn.then_count = 3,
                                     .txn.otherwise = otherwise,
                                     .txn.otherwise_count = 2};
    const enum lockd_rc rc =
        engine_call(w->engine, w->now_ms, session, &txn, 5000, committed, o);
    memset(name, 'X', sizeof name);
    memset(sequencer_name, 'X', sizeof sequencer_name);
    memset(content, 'X', sizeof content);
    memset(conditions, 'X', sizeof conditions);
    memset(then, 'X', sizeof then);
    memset(otherwise, 'X', sizeof otherwise);
    return rc;
}

static void check_request(const struct wire_request *r)
{
    assert_int_equal(r->txn.conditions_count, 3);
    assert_int_equal(r->txn.conditions[0].test, LEASE_IF_MISSING);
    assert_text(r->txn.conditions[0].path, "/ls/local/f");
    assert_text(r->txn.conditions[1].guard.path, "/ls/local/l");
    assert_int_equal(r->txn.conditions[1].guard.token, 9);
    assert_text(r->txn.conditions[2].content, "new");
    assert_int_equal(r->txn.then_count, 3);
    assert_int_equal(r->txn.then[0].method, OP_NODE_PUT);
    assert_text(r->txn.then[0].content, "new");
    assert_text(r->txn.then[0].guard.path, "/ls/local/l");
    assert_text(r->txn.then[2].name, "/ls/local/f");
    assert_int_equal(r->txn.otherwise_count, 2);
    assert_text(r->txn.otherwise[1].name, "/ls/local/l");
}

static void reply_results(struct world *w, const struct wire_request *r, bool succeeded,
                          uint32_t count)
{
    static const struct wire_result then[] = {
        {.has_stat = true,
         .stat = {.kind = LEASE_FILE, .instance = 7, .content_generation = 1},
         .created = true,
         .name = {.chars = "/ls/local/f0000000000000007", .size = 27}},
        {.has_stat = true,
         .stat = {.kind = LEASE_FILE, .instance = 7, .content_generation = 1},
         .has_content = true,
         .content = {.chars = "new", .size = 3}},
        {.has_stat = false},
    };
    static const struct wire_result otherwise[] = {
        {.has_stat = true, .stat = {.kind = LEASE_FILE}, .has_content = true},
        {.has_stat = false},
    };
    reply(w, r,
          (struct wire_reply){.has_position = true,
                              .epoch = 65537,
                              .revision = 12,
                              .slot = 10,
                              .position = 1,
                              .succeeded = succeeded,
                              .results = succeeded ? then : otherwise,
                              .results_count = count});
}

/* A transaction of a session is repeated at each master, under its number. */
static void test_repeated(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct committed o = {.times = 0};
    assert_int_equal(commit(w, s, &o), LOCKD_OK);
    struct wire_request r = expect(w, OP_NODE_TXN);
    check_request(&r);
    const uint64_t number = r.request;
    for (int i = 0; i < 3; i++) {
        lose_link(w);
        reconnect_to_master(w);
        r = expect(w, OP_NODE_TXN);
        check_request(&r);
        assert_int_equal(r.request, number);
    }
    assert_int_equal(o.times, 0);
    reply_results(w, &r, /* succeeded= */ true, 3);
    assert_int_equal(o.times, 1);
    world_free(w);

    /* The answer outlives the client. */
    const struct lockd_answer *a = o.answer;
    assert_int_equal(a->rc, LOCKD_OK);
    assert_true(a->succeeded);
    assert_int_equal(a->results_count, 3);
    assert_int_equal(a->results[0]->rc, LOCKD_OK);
    assert_true(a->results[0]->created);
    assert_int_equal(a->results[0]->stat.instance, 7);
    assert_int_equal(a->results[0]->revision, 12);
    assert_string_equal(a->results[0]->name, "/ls/local/f0000000000000007");
    assert_null(a->results[0]->content);
    assert_string_equal(a->results[1]->content, "new");
    assert_string_equal(a->results[1]->name, "");
    assert_int_equal(a->results[1]->content_size, 3);
    assert_int_equal(a->results[2]->rc, LOCKD_OK); /* A delete has no metadata. */
    assert_false(a->results[2]->has_stat);
    lockd_answer_free(o.answer);
}

static void test_not_succeeded(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct committed o = {.times = 0};
    assert_int_equal(commit(w, NULL, &o), LOCKD_OK);
    connect_to_master(w);
    const struct wire_request r = expect(w, OP_NODE_TXN);
    reply_results(w, &r, /* succeeded= */ false, 2);
    assert_int_equal(o.answer->rc, LOCKD_OK);
    assert_false(o.answer->succeeded);
    assert_int_equal(o.answer->results_count, 2);
    assert_string_equal(o.answer->results[0]->content, "");
    assert_int_equal(o.answer->results[1]->rc, LOCKD_E_NO_NODE);
    lockd_answer_free(o.answer);
    world_free(w);
}

static void test_without_session(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct committed o = {.times = 0};
    assert_int_equal(commit(w, NULL, &o), LOCKD_OK);
    connect_to_master(w);
    expect(w, OP_NODE_TXN);
    lose_link(w);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.answer->rc, LOCKD_E_UNKNOWN);
    assert_int_equal(o.answer->results_count, 0);
    lockd_answer_free(o.answer);
    world_free(w);
}

/* A program relies on a result for each operation. */
static void test_missing_result(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct committed o = {.times = 0};
    assert_int_equal(commit(w, s, &o), LOCKD_OK);
    struct wire_request r = expect(w, OP_NODE_TXN);
    reply_results(w, &r, /* succeeded= */ true, 2);
    assert_int_equal(o.times, 0);
    advance(w, 100);
    r = expect(w, OP_NODE_TXN);
    reply_results(w, &r, /* succeeded= */ true, 3);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.answer->rc, LOCKD_OK);
    lockd_answer_free(o.answer);
    world_free(w);
}

static void test_refused_part(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct committed o = {.times = 0};
    assert_int_equal(commit(w, s, &o), LOCKD_OK);
    const struct wire_request r = expect(w, OP_NODE_TXN);
    reply(w, &r,
          (struct wire_reply){.error = WIRE_NO_NODE,
                              .message = TEXT("then[2]: there is no such node"),
                              .has_position = true,
                              .refused_part = TEXT("then"),
                              .refused_place = 2});
    assert_int_equal(o.answer->rc, LOCKD_E_NO_NODE);
    assert_string_equal(o.answer->refused_part, "then");
    assert_int_equal(o.answer->refused_place, 2);
    assert_string_equal(o.answer->detail, "then[2]: there is no such node");
    lockd_answer_free(o.answer);
    world_free(w);
}

/* --------------------------------------------------------------------- memory */

static void test_no_memory_to_begin(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct committed o = {.times = 0};
    int failures = 0;
    enum lockd_rc rc;
    do {
        fail_after = ++failures;
        rc = commit(w, s, &o);
        assert_true(rc == LOCKD_OK || rc == LOCKD_E_NO_MEMORY);
        if (rc != LOCKD_OK) {
            expect_nothing(w);
        }
    } while (rc != LOCKD_OK);
    fail_after = 0;
    assert_int_equal(failures, 3); /* The answer's, the call's, and then none. */
    const struct wire_request r = expect(w, OP_NODE_TXN);
    reply_results(w, &r, /* succeeded= */ true, 3);
    assert_int_equal(o.times, 1);
    lockd_answer_free(o.answer);
    world_free(w);
}

/* The cell has executed it, so it has not failed. */
static void test_no_memory_for_results(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct committed o = {.times = 0};
    assert_int_equal(commit(w, s, &o), LOCKD_OK);
    const struct wire_request r = expect(w, OP_NODE_TXN);
    fail_after = 1;
    reply_results(w, &r, /* succeeded= */ true, 3);
    assert_int_equal(fail_after, 0);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.answer->rc, LOCKD_E_UNKNOWN);
    assert_int_equal(o.answer->results_count, 0);
    lockd_answer_free(o.answer);
    world_free(w);
}

/* ---------------------------------------------------------------------- sizes */

static enum lockd_rc commit_files(struct world *w, uint32_t count, char byte, size_t size)
{
    char *content = malloc(size);
    assert_non_null(content);
    memset(content, byte, size);
    struct wire_request puts[LEASE_TXN_MAX];
    for (uint32_t i = 0; i < count; i++) {
        puts[i] = operation(OP_NODE_PUT, "/ls/local/f", "");
        puts[i].content = (struct bytes){.chars = content, .size = size};
    }
    const struct wire_request txn =
        {.method = OP_NODE_TXN, .txn.then = puts, .txn.then_count = count};
    const enum lockd_rc rc = engine_call(w->engine, w->now_ms, NULL, &txn, 5000, NULL, NULL);
    free(content);
    return rc;
}

/* A longer line would end the connection, again and again. */
static void test_too_long(void **state)
{
    (void)state;
    enum { FULL = 256 * 1024 };
    static const struct {
        uint32_t count;
        size_t size;
        char byte;
        enum lockd_rc rc;
    } cases[] = {
        {1, FULL + 1, 'x', LOCKD_E_TOO_LARGE},
        {1, FULL, '"', LOCKD_OK}, /* Twice as long in JSON. */
        {2, FULL, '"', LOCKD_E_TOO_LARGE},
        {2, FULL, 0, LOCKD_OK}, /* A third longer. */
        {3, FULL, 'x', LOCKD_E_TOO_LARGE},
        {LEASE_TXN_MAX, 5 * 1024, 'x', LOCKD_OK},
        {LEASE_TXN_MAX, 6 * 1024, 'x', LOCKD_E_TOO_LARGE},
    };
    struct world *w = world_new("10.0.0.1");
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_int_equal(commit_files(w, cases[i].count, cases[i].byte, cases[i].size),
                         cases[i].rc);
    }
    connect_to_master(w);
    for (int i = 0; i < 3; i++) {
        const struct wire_request r = expect(w, OP_NODE_TXN);
        reply_ok(w, &r);
    }
    assert_true(w->sent.size > 2 * FULL);
    world_free(w);
}

/* --------------------------------------------------------------------- reasons */

static const struct wire_quota quota = {.name = {.chars = "/ls/local/d", .size = 11},
                                        .nodes = 3,
                                        .bytes = LEASE_ANY,
                                        .used_nodes = 3,
                                        .used_bytes = 70};

/* A quota is decided by the state.  To repeat the request would change nothing. */
static void test_quota(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct committed o = {.times = 0};
    assert_int_equal(commit(w, s, &o), LOCKD_OK);
    struct wire_request r = expect(w, OP_NODE_TXN);
    lose_link(w);
    reconnect_to_master(w);
    r = expect(w, OP_NODE_TXN);
    reply(w, &r,
          (struct wire_reply){.error = WIRE_OVERLOADED, .has_position = true, .quota = &quota});
    assert_int_equal(o.times, 1);
    assert_int_equal(o.answer->rc, LOCKD_E_OVERLOADED);
    assert_string_equal(o.answer->quota->name, "/ls/local/d");
    assert_string_equal(o.answer->quota->principal, "");
    assert_int_equal(o.answer->quota->nodes, 3);
    assert_true(o.answer->quota->bytes == LOCKD_ANY);
    assert_int_equal(o.answer->quota->used_bytes, 70);
    lockd_answer_free(o.answer);

    /* The cell may no longer know which quota it was. */
    assert_int_equal(commit(w, s, &o), LOCKD_OK);
    expect(w, OP_NODE_TXN);
    lose_link(w);
    reconnect_to_master(w);
    r = expect(w, OP_NODE_TXN);
    reply(w, &r, (struct wire_reply){.error = WIRE_OVERLOADED, .has_position = true});
    assert_int_equal(o.times, 2);
    assert_int_equal(o.answer->rc, LOCKD_E_OVERLOADED);
    lockd_answer_free(o.answer);
    world_free(w);
}

/* A cell of which some, or all, replicas have an older build. */
static void test_not_possible(void **state)
{
    (void)state;
    static const enum wire_error errors[] = {WIRE_NOT_POSSIBLE, WIRE_METHOD_NOT_FOUND};
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        struct committed o = {.times = 0};
        assert_int_equal(commit(w, s, &o), LOCKD_OK);
        const struct wire_request r = expect(w, OP_NODE_TXN);
        reply(w, &r, (struct wire_reply){.error = errors[i], .message = TEXT("upgrade first")});
        assert_int_equal(o.answer->rc, LOCKD_E_INVALID);
        assert_string_equal(o.answer->detail, "upgrade first");
        lockd_answer_free(o.answer);
    }
    world_free(w);
}

static void test_stat(void **state)
{
    (void)state;
    const struct wire_quota of_owner = {
        .principal = TEXT("ann"), .nodes = LEASE_ANY, .bytes = 100, .used_nodes = 1};
    struct world *w = world_new("10.0.0.1");
    struct committed o = {.times = 0};
    const struct wire_request stat = operation(OP_NODE_STAT, "/ls/local/d", NULL);
    assert_int_equal(engine_call(w->engine, w->now_ms, NULL, &stat, 5000, committed, &o),
                     LOCKD_OK);
    connect_to_master(w);
    const struct wire_request r = expect(w, OP_NODE_STAT);
    reply(w, &r,
          (struct wire_reply){.has_position = true,
                              .has_stat = true,
                              .stat = {.kind = LEASE_DIRECTORY},
                              .owner = TEXT("ann"),
                              .ttl_ms = 5000,
                              .quota = &quota,
                              .owner_quota = &of_owner});
    assert_string_equal(o.answer->owner, "ann");
    assert_int_equal(o.answer->ttl_ms, 5000);
    assert_int_equal(o.answer->quota->used_nodes, 3);
    assert_string_equal(o.answer->owner_quota->principal, "ann");
    assert_int_equal(o.answer->owner_quota->bytes, 100);
    lockd_answer_free(o.answer);
    world_free(w);
}

/* -------------------------------------------------------------------- places */

static void test_places(void **state)
{
    (void)state;
    static const struct lockd_lock_options wrong[] = {
        {.places = LEASE_PLACES_MAX + 1},
        {.places = 2, .mode = LOCKD_SHARED},
        {.places = 2, .mode = LOCKD_EXCLUSIVE},
        {.places = UINT64_C(1) << 32},
    };
    const struct lockd_lock_options two = {.places = 2};
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct committed o = {.times = 0};
    struct lockd_lock *lock = NULL;
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        assert_int_equal(
            engine_acquire(s, w->now_ms, "/ls/local/l", &wrong[i], 0, committed, &o, &lock),
            LOCKD_E_INVALID);
    }
    assert_int_equal(
        engine_campaign(s, w->now_ms, "/ls/local/l", "x", 1, &two, 0, committed, &o, &lock),
        LOCKD_E_INVALID);
    expect_nothing(w);
    assert_int_equal(engine_acquire(s, w->now_ms, "/ls/local/l", &two, 0, committed, &o, NULL),
                     LOCKD_OK);
    struct wire_request r = expect(w, OP_LOCK_ACQUIRE);
    assert_int_equal(r.places, 2);
    reply(w, &r,
          (struct wire_reply){.error = WIRE_CONFLICT, .has_position = true, .places = 3});
    assert_int_equal(o.answer->rc, LOCKD_E_CONFLICT);
    assert_int_equal(o.answer->places, 3);
    lockd_answer_free(o.answer);

    /* The lock is in use without places. */
    assert_int_equal(engine_acquire(s, w->now_ms, "/ls/local/l", &two, 0, committed, &o, NULL),
                     LOCKD_OK);
    r = expect(w, OP_LOCK_ACQUIRE);
    reply(w, &r, (struct wire_reply){.error = WIRE_CONFLICT, .has_position = true});
    assert_int_equal(o.answer->rc, LOCKD_E_CONFLICT);
    assert_int_equal(o.answer->places, 0);
    lockd_answer_free(o.answer);
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_repeated),
        cmocka_unit_test(test_not_succeeded),
        cmocka_unit_test(test_without_session),
        cmocka_unit_test(test_missing_result),
        cmocka_unit_test(test_refused_part),
        cmocka_unit_test(test_no_memory_to_begin),
        cmocka_unit_test(test_no_memory_for_results),
        cmocka_unit_test(test_too_long),
        cmocka_unit_test(test_quota),
        cmocka_unit_test(test_not_possible),
        cmocka_unit_test(test_stat),
        cmocka_unit_test(test_places),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
