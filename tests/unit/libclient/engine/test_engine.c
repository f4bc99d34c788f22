/* SPDX-License-Identifier: Apache-2.0
 *
 * test_engine.c -- the results of calls when connections, replies or the cell fail.
 */
#include "libclient/engine/endpoints.h"
#include "tests/unit/libclient/engine/support.h"

static void test_one_shot(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome a = {.times = 0};
    struct outcome b = {.times = 0};
    put(w, NULL, &a);
    connect_to_master(w);
    struct wire_request r = expect(w, OP_NODE_PUT);
    assert_false(r.has_session);
    lose_link(w);
    assert_int_equal(a.times, 1);
    assert_int_equal(a.rc, LOCKD_E_UNKNOWN);

    /* The first attempt certainly wasn't executed, so the command is sent again. */
    put(w, NULL, &b);
    reconnect_to_master(w);
    r = expect(w, OP_NODE_PUT);
    reply_error(w, &r, WIRE_UNAVAILABLE);
    advance(w, 50);
    r = expect(w, OP_CELL_STATUS);
    reply_status(w, &r, true, NULL, 65537);
    r = expect(w, OP_NODE_PUT);
    reply_error(w, &r, WIRE_UNKNOWN_OUTCOME);
    assert_int_equal(b.times, 1);
    assert_int_equal(b.rc, LOCKD_E_UNKNOWN);
    world_free(w);
}

/* The socket takes the request after its deadline, so the cell may execute it. */
static void test_unsent_at_deadline(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome first = {.times = 0}, late = {.times = 0};
    put(w, NULL, &first);
    connect_to_master(w);
    const struct wire_request r = expect(w, OP_NODE_PUT);
    reply_ok(w, &r);

    const struct wire_request request = {.method = OP_NODE_DELETE,
                                         .name = {.chars = "/ls/local/f", .size = 11},
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY};
    assert_int_equal(engine_call(w->engine, w->now_ms, /* session= */ NULL, &request,
                                 /* timeout_ms= */ 10, done, &late),
                     LOCKD_OK);
    w->now_ms += 10;
    engine_tick(w->engine, w->now_ms);
    flush(w);
    expect(w, OP_NODE_DELETE);
    assert_int_equal(late.rc, LOCKD_E_UNKNOWN);
    world_free(w);
}

/* A request that was sent only in part certainly wasn't executed. */
static void test_half_sent(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o = {.times = 0};
    put(w, NULL, &o);
    connect_to_master(w);
    lose_link(w); /* The whole request was sent, so the outcome is unknown. */
    assert_int_equal(o.rc, LOCKD_E_UNKNOWN);

    o.times = 0;
    put(w, NULL, &o);
    while (engine_request(w->engine)->link == 0) {
        advance(w, 10);
    }
    connect_link(w);
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    const struct bytes zero = {.chars = "0000000000000000", .size = 16};
    const struct wire_status status = {
        .serving = true, .epoch = 65537, .cell_id = zero, .digest = zero};
    struct wire_buffer b = {.data = NULL};
    wire_print_reply(&b,
                     &(struct wire_reply){.id = r.id, .method = r.method, .status = &status});
    engine_received(w->engine, w->now_ms, w->link, b.data, b.size);
    wire_buffer_free(&b);
    const size_t size = engine_request(w->engine)->output.size;
    assert_true(size > 1);
    engine_sent(w->engine, w->now_ms, w->link, size - 1);
    engine_lost(w->engine, w->now_ms, w->link, "gone");
    w->link = 0;
    flush(w);
    assert_int_equal(o.times, 0);
    reconnect_to_master(w);
    const struct wire_request again = expect(w, OP_NODE_PUT);
    reply_ok(w, &again);
    assert_int_equal(o.rc, LOCKD_OK);
    world_free(w);
}

static void test_deadline(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome unsent = {.times = 0};
    put(w, NULL, &unsent);
    refuse_link(w);
    refuse_until(w, w->now_ms + 5000);
    assert_int_equal(unsent.times, 1);
    assert_int_equal(unsent.rc, LOCKD_E_UNAVAILABLE);
    assert_string_equal(unsent.detail, "10.0.0.1:7400: Connection refused");
    assert_int_equal(engine_request(w->engine)->link, 0); /* No longer needed. */

    struct lockd_session *s = open_session(w);
    struct outcome lost = {.times = 0};
    put(w, s, &lost);
    struct wire_request r = expect(w, OP_NODE_PUT);
    const uint64_t given_up = r.request;
    const uint64_t until_ms = w->now_ms + 5000;
    for (int i = 0; i < 4 * 4; i++) {
        advance(w, 250);
        while (next_request(w, &r)) {
            if (r.method == OP_CELL_STATUS) {
                reply_status(w, &r, true, NULL, 65537);
            } else {
                reply_ok(w, &r);
            }
        }
    }
    assert_int_equal(lost.times, 0);
    while (w->now_ms < until_ms) {
        advance(w, 250);
        while (next_request(w, &r)) {
            reply_status(w, &r, true, NULL, 65537);
        }
    }
    assert_int_equal(lost.rc, LOCKD_E_UNKNOWN);
    /* The next request acknowledges the abandoned one, so the cell never executes it. */
    while (next_request(w, &r)) {
        assert_int_not_equal(r.method, OP_NODE_PUT);
    }
    put(w, s, &lost);
    r = expect(w, OP_NODE_PUT);
    assert_int_equal(r.ack_floor, given_up);
    world_free(w);
}

/* Some errors only refuse one attempt.  They are the call's result only if no earlier attempt
 * may have been executed. */
static void test_refusals(void **state)
{
    (void)state;
    static const struct {
        enum wire_error error;
        bool lost_before;
        int times; /* 0: retried. */
        enum lockd_rc rc;
    } cases[] = {
        {WIRE_OVERLOADED, false, 1, LOCKD_E_OVERLOADED},
        {WIRE_OVERLOADED, true, 0, LOCKD_OK},
        {WIRE_SESSION_EXPIRED, false, 1, LOCKD_E_EXPIRED},
        {WIRE_SESSION_EXPIRED, true, 1, LOCKD_E_UNKNOWN},
        {WIRE_NO_NODE, false, 1, LOCKD_E_NO_NODE},
        {WIRE_NO_NODE, true, 1, LOCKD_E_NO_NODE}, /* The stored outcome. */
        {WIRE_CONFLICT, true, 1, LOCKD_E_CONFLICT},
        {WIRE_NOT_MASTER, false, 0, LOCKD_OK},
        {WIRE_NOT_MASTER, true, 0, LOCKD_OK},
        {WIRE_UNAVAILABLE, true, 0, LOCKD_OK},
        {WIRE_UNKNOWN_OUTCOME, false, 0, LOCKD_OK},
        {WIRE_DENIED, false, 1, LOCKD_E_DENIED},
        {WIRE_BAD_NAME, false, 1, LOCKD_E_BAD_NAME},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = world_new("10.0.0.1");
        struct lockd_session *s = open_session(w);
        struct outcome o = {.times = 0};
        put(w, s, &o);
        struct wire_request r = expect(w, OP_NODE_PUT);
        if (cases[i].lost_before) {
            lose_link(w);
            reconnect_to_master(w);
            r = expect(w, OP_NODE_PUT);
        }
        reply_error(w, &r, cases[i].error);
        assert_int_equal(o.times, cases[i].times);
        if (cases[i].times > 0) {
            assert_int_equal(o.rc, cases[i].rc);
        }
        world_free(w);
    }
}

/* The cell doesn't remember its refusal of a session with too many outcomes, so an earlier attempt
 * that is still under way may be executed later. */
static void test_refusal_without_outcome(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o = {.times = 0};
    put(w, open_session(w), &o);
    expect(w, OP_NODE_PUT);
    lose_link(w);
    reconnect_to_master(w);
    const struct wire_request r = expect(w, OP_NODE_PUT);
    reply(w, &r,
          (struct wire_reply){.error = WIRE_OVERLOADED, .has_position = true, .retry_ms = 60000});
    assert_int_equal(o.times, 0);
    advance(w, 10000);
    assert_int_equal(o.rc, LOCKD_E_UNKNOWN);
    world_free(w);
}

/* A new connection may have a different principal from the session's.  Its requests are then
 * denied, whatever became of earlier attempts.  A KeepAlive tells that from a stored outcome. */
static void test_denied_after_reconnecting(void **state)
{
    (void)state;
    for (int same_principal = 0; same_principal <= 1; same_principal++) {
        struct world *w = world_new("10.0.0.1");
        const struct wire_reply denied = {.error = WIRE_DENIED, .has_position = true};
        struct outcome o = {.times = 0};
        put(w, open_session(w), &o);
        expect(w, OP_NODE_PUT);
        lose_link(w);
        reconnect_to_master(w);
        struct wire_request r = expect(w, OP_NODE_PUT);
        reply(w, &r, denied);
        assert_int_equal(o.times, 0);
        r = expect(w, OP_SESSION_KEEPALIVE);
        if (same_principal) {
            reply_ok(w, &r);
            advance(w, 200);
            r = expect(w, OP_NODE_PUT);
        }
        reply(w, &r, denied);
        assert_int_equal(o.times, 1);
        assert_int_equal(o.rc, same_principal ? LOCKD_E_DENIED : LOCKD_E_UNKNOWN);
        world_free(w);
    }
}

/* An overloaded cell suggests when to retry.  The call waits for that unless its deadline is
 * earlier. */
static void test_overloaded(void **state)
{
    (void)state;
    const struct wire_reply overloaded = {.error = WIRE_OVERLOADED, .retry_ms = 700};
    struct world *w = world_new("10.0.0.1");
    struct outcome o = {.times = 0};
    put(w, NULL, &o);
    connect_to_master(w);
    struct wire_request r = expect(w, OP_NODE_PUT);
    reply(w, &r, overloaded);
    advance(w, overloaded.retry_ms - 1);
    assert_false(next_request(w, &r));
    advance(w, overloaded.retry_ms);
    r = expect(w, OP_NODE_PUT);
    assert_int_equal(o.times, 0);
    advance(w, 200);
    reply(w, &r, (struct wire_reply){.error = WIRE_OVERLOADED, .retry_ms = 60000});
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_E_OVERLOADED);
    world_free(w);
}

/* After a refusal, each reply lets one more command out. */
static void test_overloaded_window(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o = {.times = 0};
    put(w, NULL, &o);
    connect_to_master(w);
    struct wire_request r = expect(w, OP_NODE_PUT);
    reply(w, &r, (struct wire_reply){.error = WIRE_OVERLOADED, .retry_ms = 700});
    for (unsigned i = 0; i < ENGINE_OVERLOAD_COMMANDS; i++) {
        put(w, NULL, &o);
        r = expect(w, OP_NODE_PUT);
    }
    put(w, NULL, &o);
    put(w, NULL, &o);
    expect_nothing(w);
    reply_ok(w, &r);
    expect(w, OP_NODE_PUT);
    expect_nothing(w);
    world_free(w);
}

/* Large commands wait in the client, even if the socket takes them. */
static void test_window_of_bytes(void **state)
{
    (void)state;
    enum { PUTS = 12 };
    static char content[ENGINE_COMMAND_BYTES / PUTS];
    memset(content, 'x', sizeof content);
    const struct wire_request large = {.method = OP_NODE_PUT,
                                       .name = {.chars = "/ls/local/f", .size = 11},
                                       .has_content = true,
                                       .content = {.chars = content, .size = sizeof content},
                                       .if_generation = LEASE_ANY,
                                       .if_instance = LEASE_ANY};
    struct world *w = world_new("10.0.0.1");
    struct outcome o = {.times = 0};
    struct wire_request r;
    struct lockd_session *other = open_session(w);
    for (unsigned i = 0; i < 2 * PUTS; i++) {
        assert_int_equal(engine_call(w->engine, w->now_ms, NULL, &large, 5000, done, &o),
                         LOCKD_OK);
    }
    /* The speed of the link is unknown, and then low.  Small commands pass. */
    for (unsigned i = 0; i < 2; i++) {
        struct wire_request first = expect(w, OP_NODE_PUT);
        char id[32];
        first.id.chars = memcpy(id, first.id.chars, first.id.size);
        expect_nothing(w);
        put(w, other, &o);
        r = expect(w, OP_NODE_PUT);
        w->now_ms += i == 0 ? 900 : 1;
        reply_ok(w, &r);
        reply_ok(w, &first);
    }
    unsigned sent = 0;
    while (next_request(w, &r)) {
        sent++;
    }
    assert_in_range(sent, PUTS - 2, PUTS);
    world_free(w);
}

/* A restored cell may know the session, and a wiped one doesn't.  Either outcome is known. */
static void test_call_to_a_new_cell(void **state)
{
    (void)state;
    for (unsigned is_wiped = 0; is_wiped < 2; is_wiped++) {
        struct world *w = world_new("10.0.0.1");
        struct outcome o = {.times = 0};
        struct lockd_session *s = open_session(w);
        lose_link(w);
        put(w, s, &o);
        reconnect_to_new_cell(w);
        struct wire_request r = expect(w, OP_SESSION_KEEPALIVE);
        expect_nothing(w);
        if (is_wiped) {
            reply_error(w, &r, WIRE_SESSION_EXPIRED);
        } else {
            reply_ok(w, &r);
            r = expect(w, OP_NODE_PUT);
            reply_ok(w, &r);
        }
        assert_int_equal(o.times, 1);
        assert_int_equal(o.rc, is_wiped ? LOCKD_E_EXPIRED : LOCKD_OK);
        world_free(w);
    }
}

/* The connection may have died unnoticed, and would leave the outcome unknown. */
static void test_one_shot_after_a_freeze(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o = {.times = 0};
    open_session(w);
    const uint64_t old_link = w->link;
    w->now_ms += 40000;
    put(w, /* session= */ NULL, &o);
    assert_int_not_equal(engine_request(w->engine)->link, old_link);
    expect_nothing(w);
    assert_int_equal(o.times, 0);
    world_free(w);
}

static void test_reads(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o = {.times = 0};
    const struct wire_request get = {.method = OP_NODE_GET,
                                     .name = {.chars = "/ls/local/f", .size = 11},
                                     .if_generation = LEASE_ANY,
                                     .if_instance = LEASE_ANY};
    assert_int_equal(engine_call(w->engine, w->now_ms, NULL, &get, 5000, done, &o), LOCKD_OK);
    connect_to_master(w);
    for (int i = 0; i < 3; i++) {
        expect(w, OP_NODE_GET);
        lose_link(w);
        reconnect_to_master(w);
    }
    const struct wire_request r = expect(w, OP_NODE_GET);
    reply_ok(w, &r);
    assert_int_equal(o.times, 1);
    assert_string_equal(o.content, "hello");
    world_free(w);
}

/* The id may be anywhere in the reply.  Other members and strings that look like it are
 * ignored. */
static void test_any_order_of_members(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct outcome o = {.times = 0};
    put(w, s, &o);
    const struct wire_request r = expect(w, OP_NODE_PUT);
    char line[512];
    const int size = snprintf(
        line, sizeof line,
        "{\"jsonrpc\":\"2.0\",\"method\":\"id\",\"params\":{\"id\":%.*s}}\n"
        "\n{\"error\":{\"code\":-32000,\"message\":\"\\\"id\\\":7,\",\"data\":{\"id\":3,"
        "\"code\":\"no_node\"}}, \"jsonrpc\":\"2.0\", \"id\" : %.*s}\n",
        (int)r.id.size, r.id.chars, (int)r.id.size, r.id.chars);
    for (int i = 0; i < size; i++) { /* Byte by byte. */
        engine_received(w->engine, w->now_ms, w->link, line + i, 1);
    }
    flush(w);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_E_NO_NODE);
    world_free(w);
}

static void test_malformed_reply(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct lockd_session *s = open_session(w);
    struct outcome o = {.times = 0};
    put(w, s, &o);
    const struct wire_request r = expect(w, OP_NODE_PUT);
    char line[128];
    const int size =
        snprintf(line, sizeof line, "{\"jsonrpc\":\"2.0\",\"id\":%.*s,\"result\":{}}\n",
                 (int)r.id.size, r.id.chars);
    engine_received(w->engine, w->now_ms, w->link, line, (size_t)size);
    advance(w, 100);
    expect(w, OP_NODE_PUT); /* It may have been executed, so it is repeated for its outcome. */
    const uint64_t link = w->link;
    const char *no_id = "{\"jsonrpc\":\"2.0\",\"id\":null,\"error\":{\"code\":-32700}}\n";
    engine_received(w->engine, w->now_ms, w->link, no_id, strlen(no_id));
    flush(w);
    assert_int_not_equal(engine_request(w->engine)->link, link);
    world_free(w);
}

/* An invalid byte must not end an id.  The shortened id could match another call, and the
 * right call would never end. */
static void test_malformed_id(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct lockd_session *s = open_session(w);
    struct outcome o = {.times = 0};
    put(w, s, &o);
    expect(w, OP_NODE_PUT);
    const uint64_t link = w->link;
    const char *malformed = "{\"jsonrpc\":\"2.0\",\"id\":1\x01,\"result\":{}}\n";
    engine_received(w->engine, w->now_ms, w->link, malformed, strlen(malformed));
    flush(w);
    assert_int_not_equal(engine_request(w->engine)->link, link);
    world_free(w);
}

static void test_close_engine(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct outcome sent = {.times = 0};
    struct outcome unsent = {.times = 0};
    put(w, s, &sent);
    lose_link(w);
    put(w, NULL, &unsent);
    engine_close(w->engine, w->now_ms);
    flush(w);
    assert_int_equal(sent.times, 1);
    assert_int_equal(sent.rc, LOCKD_E_UNKNOWN);
    assert_int_equal(unsent.rc, LOCKD_E_CLOSED);
    assert_int_equal(engine_session_state(s), LOCKD_CLOSED);
    assert_int_equal(engine_request(w->engine)->link, 0);
    assert_int_equal(engine_request(w->engine)->wake_at_ms, ENGINE_NEVER);
    world_free(w);
}

/* A master that is too busy, or holds back the requests of a principal, is no missing master.
 */
static void test_late_answer(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o = {.times = 0};
    const struct wire_request r = {.method = OP_NODE_GET,
                                   .name = {.chars = "/ls/local/f", .size = 11},
                                   .if_generation = LEASE_ANY,
                                   .if_instance = LEASE_ANY};
    assert_int_equal(engine_call(w->engine, w->now_ms, NULL, &r, 200, done, &o), LOCKD_OK);
    connect_to_master(w);
    expect(w, OP_NODE_GET);
    advance(w, 200);
    assert_int_equal(o.rc, LOCKD_E_UNAVAILABLE);
    assert_non_null(strstr(engine_last_error(w->engine), "10.0.0.1:7400: no answer in time"));
    world_free(w);
}

static void test_endpoints(void **state)
{
    (void)state;
    static const struct {
        const char *endpoints;
        uint32_t number;
        const char *fault; /* What its message must contain; NULL: it is accepted. */
        const char *address;
    } cases[] = {
        {"a", 0, NULL, "a:7400"},
        {"a:1", 0, NULL, "a:1"},
        {" a:1\r\n", 0, NULL, "a:1"},
        {",a , ", 0, NULL, "a:7400"},
        {"[::1]", 0, NULL, "[::1]:7400"},
        {"[fe80::1%eth0]:2", 0, NULL, "[fe80::1%eth0]:2"},
        {"[10.0.0.1]:2", 0, NULL, "[10.0.0.1]:2"},
        {"\tunix:/a b ", 0, NULL, "unix:/a b"},
        {"", 0, "there is none", NULL},
        {" ,\r,", 0, "there is none", NULL},
        {"a:0", 1, "the port", NULL},
        {"a,b:65536", 2, "the port", NULL},
        {"a:x", 1, "the port", NULL},
        {"a:", 1, "the port", NULL},
        {"a:1/", 1, "the port", NULL},
        {"[::1]7400", 1, "the port", NULL},
        {"a:1 b:1", 1, "commas", NULL},
        {"a:1,b c", 2, "commas", NULL},
        {"http://user:password@a:1", 1, "http://", NULL},
        {"::1", 1, "needs brackets", NULL},
        {"a:1:2", 1, "needs brackets", NULL},
        {"[::1", 1, "without ]", NULL},
        {"[]:1", 1, "no host", NULL},
        {":1", 1, "no host", NULL},
        {"[10.0.0.1:7400]", 1, "goes in brackets", NULL},
        {"[\"10.0.0.1:7400\"]", 1, "quotes", NULL},
        {"10.0.0.1:7400;10.0.0.2:7400", 1, "with commas", NULL},
        {"[a:1,b:1]", 1, "without ]", NULL},
        {"\"a\"", 1, "quotes", NULL},
        {"a/b", 1, "path", NULL},
        {"unix:", 1, "absolute path", NULL},
        {"unix:/", 1, "absolute path", NULL},
        {"unix:lockd.sock", 1, "absolute path", NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint32_t number = 99;
        struct endpoints all;
        const char *fault = engine_check_endpoints(cases[i].endpoints, &number);
        const bool good = endpoints_init(&all, cases[i].endpoints, /* only_given= */ false, 1);
        if (number != cases[i].number || good != (cases[i].fault == NULL) ||
            (cases[i].fault == NULL ? fault != NULL
                                    : fault == NULL || strstr(fault, cases[i].fault) == NULL)) {
            fail_msg("\"%s\": %u, %s", cases[i].endpoints, number, fault);
        }
        if (good) {
            assert_string_equal(endpoints_address(&all), cases[i].address);
        }
    }
}

static void test_many_endpoints(void **state)
{
    (void)state;
    uint32_t number;
    char list[ENGINE_ENDPOINTS_MAX * 4 + 8] = "";
    for (int i = 0; i < ENGINE_ENDPOINTS_MAX; i++) {
        sprintf(list + strlen(list), "a%d,", i);
    }
    assert_null(engine_check_endpoints(list, &number));
    strcat(list, "a0"); /* Again. */
    assert_null(engine_check_endpoints(list, &number));
    strcat(list, "0");
    assert_non_null(engine_check_endpoints(list, &number));
    assert_int_equal(number, 0);
}

static void test_invalid_arguments(void **state)
{
    (void)state;
    struct engine *e = NULL;
    const struct engine_config config = {.endpoints = "a:0", .connect_ms = 1};
    assert_int_equal(engine_new(&config, &e), LOCKD_E_INVALID);
    struct world *w = world_new("a,b:1,[::1],[::1]:2");
    struct lockd_session *s = open_session(w);
    const struct lockd_session_options options = {.size = sizeof options, .lease_ms = 999};
    assert_int_equal(engine_session_open(w->engine, w->now_ms, &options, 0, NULL, NULL, &s),
                     LOCKD_E_INVALID);
    assert_int_equal(engine_acquire(s, w->now_ms, "/ls/\xff", NULL, 0, done, NULL, NULL),
                     LOCKD_E_BAD_NAME);
    assert_int_equal(engine_acquire(s, w->now_ms, "/ls/a", NULL, 0, NULL, NULL, NULL),
                     LOCKD_E_INVALID);
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_shot),
        cmocka_unit_test(test_unsent_at_deadline),
        cmocka_unit_test(test_half_sent),
        cmocka_unit_test(test_deadline),
        cmocka_unit_test(test_refusals),
        cmocka_unit_test(test_refusal_without_outcome),
        cmocka_unit_test(test_denied_after_reconnecting),
        cmocka_unit_test(test_overloaded),
        cmocka_unit_test(test_window_of_bytes),
        cmocka_unit_test(test_one_shot_after_a_freeze),
        cmocka_unit_test(test_call_to_a_new_cell),
        cmocka_unit_test(test_overloaded_window),
        cmocka_unit_test(test_reads),
        cmocka_unit_test(test_any_order_of_members),
        cmocka_unit_test(test_malformed_reply),
        cmocka_unit_test(test_malformed_id),
        cmocka_unit_test(test_close_engine),
        cmocka_unit_test(test_late_answer),
        cmocka_unit_test(test_endpoints),
        cmocka_unit_test(test_many_endpoints),
        cmocka_unit_test(test_invalid_arguments),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
