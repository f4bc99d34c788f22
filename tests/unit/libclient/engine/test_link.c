/* SPDX-License-Identifier: Apache-2.0
 *
 * test_link.c -- the one connection: finding the master, staying with a slow one, leaving a
 * silent one.
 */
#include "tests/unit/libclient/engine/support.h"

static void test_follows_the_master(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1:7401");
    struct outcome o = {.times = 0};
    begin_session(w, &o);
    connect_link(w);
    struct wire_request r = expect(w, OP_CELL_STATUS);
    reply_status(w, &r, false, "[fe80::1]:7402", 65537);
    assert_string_equal(engine_request(w->engine)->address, "[fe80::1]:7402");
    connect_to_master(w);
    r = expect(w, OP_SESSION_OPEN);
    /* The master is deposed before it answers. */
    const char *back = "10.0.0.1:7401";
    reply(w, &r,
          (struct wire_reply){.error = WIRE_NOT_MASTER,
                              .master = {.chars = back, .size = strlen(back)},
                              .master_id = 1});
    assert_string_equal(engine_request(w->engine)->address, back);
    connect_to_master(w);
    r = expect(w, OP_SESSION_OPEN);
    reply_ok(w, &r);
    assert_int_equal(o.rc, LOCKD_OK);
    world_free(w);
}

/* During an election the client keeps probing a follower over one connection.  It ignores
 * the follower's hints to the old master, which has failed. */
static void test_waits_for_an_election(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct lockd_session *s = open_session(w);
    char dead[64];
    snprintf(dead, sizeof dead, "%s", engine_request(w->engine)->address);
    advance(w, 2000);
    lose_link(w);
    /* The connection was stable, so the client first reconnects. */
    assert_string_equal(engine_request(w->engine)->address, dead);
    refuse_link(w);
    const uint64_t killed_ms = w->now_ms;
    connect_link(w);
    const uint64_t link = w->link;
    for (int i = 0; i < 5; i++) {
        const struct wire_request r = expect(w, OP_CELL_STATUS);
        reply_status(w, &r, false, dead, 65537);
        assert_int_equal(engine_request(w->engine)->link, link);
        advance(w, 50);
    }
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    reply_status(w, &r, true, NULL, 131073);
    assert_true(w->now_ms - killed_ms <= 250);
    struct outcome o = {.times = 0};
    put(w, s, &o);
    expect(w, OP_NODE_PUT);
    world_free(w);
}

/* A client doesn't stay long with a follower that is cut off from all masters. */
static void test_leaves_isolated_follower(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct outcome outcomes[3] = {{.times = 0}};
    uint64_t since_ms = w->now_ms;
    for (int ms = 0; ms < 12000; ms++) {
        if (ms % 4000 == 0) { /* Each call times out after five seconds. */
            begin_session(w, &outcomes[ms / 4000]);
        }
        struct wire_request r;
        const uint64_t link = engine_request(w->engine)->link;
        if (link != 0 && link != w->link) {
            connect_link(w);
            since_ms = w->now_ms;
        }
        while (w->link == engine_request(w->engine)->link && next_request(w, &r)) {
            reply_status(w, &r, false, NULL, 65537);
        }
        assert_true(w->now_ms - since_ms <= 3100); /* Three pauses. */
        advance(w, 1);
    }
    world_free(w);
}

static void answer_all(struct world *w)
{
    struct wire_request r;
    while (next_request(w, &r)) {
        reply_ok(w, &r);
    }
}

/* When a connection breaks, the client reconnects to the same master, even if the connection
 * was new.  The shortest lease may not last for a round of all endpoints.  If connections keep
 * breaking, the pauses grow. */
static void test_reconnects_to_the_master(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2,10.0.0.3");
    open_session(w);
    char master[64];
    snprintf(master, sizeof master, "%s", engine_request(w->engine)->address);
    for (uint32_t broken = 0; broken < 8; broken++) {
        const uint64_t longest_ms = UINT64_C(50) << (broken < 5 ? broken : 5);
        lose_link(w);
        const uint64_t lost_ms = w->now_ms;
        assert_int_equal(engine_request(w->engine)->link, 0);
        reconnect_to_master(w);
        assert_string_equal(engine_request(w->engine)->address, master);
        assert_true(w->now_ms - lost_ms <= longest_ms + 10);
        assert_true(w->now_ms - lost_ms >= longest_ms * 2 / 5);
        answer_all(w);
    }
    for (uint32_t i = 0; i < 10; i++) { /* This connection is stable. */
        advance(w, 100);
        answer_all(w);
    }
    lose_link(w);
    assert_int_not_equal(engine_request(w->engine)->link, 0);
    assert_string_equal(engine_request(w->engine)->address, master);
    connect_to_master(w);
    lose_link(w);
    const uint64_t lost_ms = w->now_ms;
    reconnect_to_master(w);
    assert_true(w->now_ms - lost_ms <= 60);
    /* The master refuses the connection, so the client tries another endpoint. */
    lose_link(w);
    while (engine_request(w->engine)->link == 0) {
        advance(w, 10);
    }
    refuse_link(w);
    assert_string_not_equal(engine_request(w->engine)->address, master);
    world_free(w);
}

static void test_leaves_silent_master(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct outcome o = {.times = 0};
    struct lockd_session *s = begin_session(w, &o);
    char first[64];
    snprintf(first, sizeof first, "%s", engine_request(w->engine)->address);
    connect_link(w);
    expect(w, OP_CELL_STATUS);
    advance(w, 999);
    assert_string_equal(engine_request(w->engine)->address, first);
    advance(w, 1);
    assert_string_not_equal(engine_request(w->engine)->address, first);
    connect_to_master(w);
    struct wire_request r = expect(w, OP_SESSION_OPEN);
    reply_ok(w, &r);
    assert_int_equal(engine_session_state(s), LOCKD_SAFE);

    /* The master falls silent while an answer is due.  The client sends a probe, and then
     * tries the next endpoint. */
    struct outcome written = {.times = 0};
    put(w, s, &written);
    expect(w, OP_NODE_PUT);
    const uint64_t link = w->link;
    advance(w, 299);
    expect_nothing(w);
    advance(w, 1);
    expect(w, OP_CELL_STATUS);
    advance(w, 299);
    assert_int_equal(engine_request(w->engine)->link, link);
    advance(w, 1);
    assert_int_not_equal(engine_request(w->engine)->link, link);
    assert_int_equal(written.times, 0);
    connect_to_master(w);
    r = expect(w, OP_NODE_PUT);
    reply_ok(w, &r);
    assert_int_equal(written.rc, LOCKD_OK);
    world_free(w);
}

/* The master answers probes, so the client waits for its slow answer. */
static void test_stays_with_slow_master(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct lockd_session *s = open_session(w);
    struct outcome o = {.times = 0};
    const uint64_t link = w->link;
    put(w, s, &o);
    const struct wire_request slow = expect(w, OP_NODE_PUT);
    char id[64];
    memcpy(id, slow.id.chars, slow.id.size);
    struct wire_request held = slow;
    held.id.chars = id;
    for (int i = 0; i < 2; i++) {
        advance(w, 300);
        const struct wire_request r = expect(w, OP_CELL_STATUS);
        reply_status(w, &r, true, NULL, 65537);
    }
    reply_ok(w, &held);
    assert_int_equal(w->link, link);
    assert_int_equal(o.rc, LOCKD_OK);
    world_free(w);
}

static void test_keepalive_not_answered(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    open_session(w);
    const uint64_t link = w->link;
    advance(w, 4000);
    expect(w, OP_SESSION_KEEPALIVE);
    for (int i = 0; i < 9; i++) { /* Only probes are answered. */
        advance(w, 300);
        const struct wire_request r = expect(w, OP_CELL_STATUS);
        reply_status(w, &r, true, NULL, 65537);
    }
    advance(w, 299);
    assert_int_equal(engine_request(w->engine)->link, link);
    advance(w, 1);
    assert_int_not_equal(engine_request(w->engine)->link, link);
    connect_to_master(w);
    expect(w, OP_SESSION_KEEPALIVE);
    world_free(w);
}

/* Replies as replica `id`, with a list of two members: itself and `other`. */
static void reply_members(struct world *w, const struct wire_request *to, bool serving,
                          uint64_t id, const char *other)
{
    const struct bytes zero = {.chars = "0000000000000000", .size = 16};
    const char *self = engine_request(w->engine)->address;
    const struct wire_member members[] = {
        {.id = id, .client = {.chars = self, .size = strlen(self)}},
        {.id = id + 1, .client = {.chars = other, .size = strlen(other)}}};
    const struct wire_status status = {.role = {.chars = "follower", .size = 8},
                                       .replica = id,
                                       .serving = serving,
                                       .epoch = 65537,
                                       .slot_applied = id,
                                       .cell_id = zero,
                                       .digest = zero,
                                       .members = members,
                                       .members_count = 2};
    reply(w, to, (struct wire_reply){.status = &status});
}

static void test_learns_endpoints(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o = {.times = 0};
    begin_session(w, &o);
    connect_link(w);
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    reply_members(w, &r, /* serving= */ false, 1, "10.0.0.2:7400");
    lose_link(w);
    assert_string_equal(engine_request(w->engine)->address, "10.0.0.2:7400");
    world_free(w);
}

/* If the endpoints belong to two cells, the client stays with the one that has its session. */
static void test_two_cells(void **state)
{
    (void)state;
    static const struct bytes zero = {.chars = "0000000000000000", .size = 16};
    const struct wire_status other = {.cell = {.chars = "tests", .size = 5},
                                      .role = {.chars = "master", .size = 6},
                                      .serving = true,
                                      .epoch = 131073,
                                      .cell_id = zero,
                                      .digest = zero};
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct lockd_session *session = open_session(w);
    char ours[64];
    snprintf(ours, sizeof ours, "%s", engine_request(w->engine)->address);
    advance(w, 2000);
    lose_link(w);
    refuse_link(w);
    connect_link(w);
    assert_string_not_equal(engine_request(w->engine)->address, ours);
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    reply(w, &r, (struct wire_reply){.status = &other});
    assert_non_null(strstr(engine_last_error(w->engine), "it belongs to another cell"));
    reconnect_to_master(w);
    assert_string_equal(engine_request(w->engine)->address, ours);
    assert_int_equal(engine_session_state(session), LOCKD_SAFE);
    world_free(w);
}

/* Only a cell that has gone back to an old copy of its store has no newer master for long. */
static void test_avoids_older_master(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    (void)open_session(w);
    lose_link(w);
    const uint64_t began_ms = w->now_ms;
    struct wire_request r;
    do {
        while (engine_request(w->engine)->link == 0) {
            advance(w, 10);
        }
        connect_link(w);
        r = expect(w, OP_CELL_STATUS);
        reply_status(w, &r, /* serving= */ true, /* master= */ NULL, /* epoch= */ 1);
    } while (strstr(engine_last_error(w->engine), "older than one already seen") != NULL);
    assert_true(next_request(w, &r));
    assert_int_equal(r.method, OP_SESSION_KEEPALIVE);
    assert_in_range(w->now_ms - began_ms, 10000, 12000);
    world_free(w);
}

/* Answers KeepAlives until the client requests the list of members.  Returns that request;
 * OP_NONE: there was none in time. */
static struct wire_request wait_for_members_request(struct world *w, uint64_t longest_ms)
{
    const uint64_t until_ms = w->now_ms + longest_ms;
    while (w->now_ms < until_ms) {
        struct wire_request r;
        advance(w, 100);
        while (next_request(w, &r)) {
            if (r.method == OP_CELL_STATUS) {
                return r;
            }
            reply_ok(w, &r);
        }
    }
    return (struct wire_request){.method = OP_NONE};
}

/* All members are replaced one by one.  Each time the only replica that the client knows lists
 * a new one, and is then removed. */
static void test_all_members_are_replaced(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    const struct lockd_session *s = open_session(w);
    char next[64];
    for (uint64_t id = 1; id < 100; id++) {
        const uint64_t since_ms = w->now_ms;
        struct wire_request r = wait_for_members_request(w, 70000);
        assert_int_equal(r.method, OP_CELL_STATUS);
        assert_true(w->now_ms - since_ms >= 30000);
        snprintf(next, sizeof next, "10.0.0.%u:7400", (unsigned)id + 1);
        reply_members(w, &r, /* serving= */ true, id, next);
        lose_link(w); /* The connection was stable, so the client first reconnects. */
        refuse_link(w);
        while (strcmp(engine_request(w->engine)->address, next) != 0) {
            assert_true(w->now_ms - since_ms < 80000);
            if (engine_request(w->engine)->link == 0) {
                advance(w, 10);
            } else {
                refuse_link(w);
            }
        }
        connect_link(w);
        r = expect(w, OP_CELL_STATUS);
        reply_members(w, &r, /* serving= */ true, id + 1, next);
        assert_int_equal(engine_session_state(s), LOCKD_SAFE);
    }
    world_free(w);
}

/* The request for the list of members doesn't shorten the timeout for silence. */
static void test_members_request_unanswered(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    open_session(w);
    const uint64_t link = w->link;
    assert_int_equal(wait_for_members_request(w, 70000).method, OP_CELL_STATUS);
    advance(w, 450);
    assert_int_equal(engine_request(w->engine)->link, link);
    advance(w, 200);
    assert_int_not_equal(engine_request(w->engine)->link, link);
    world_free(w);
}

static void test_only_given_endpoints(void **state)
{
    (void)state;
    const struct engine_config config = {.endpoints = "10.0.0.1",
                                         .label = "test",
                                         .drift_ppm = 10000,
                                         .connect_ms = 1000,
                                         .only_given = true};
    struct world *w = world_new("10.0.0.1");
    engine_free(w->engine);
    assert_int_equal(engine_new(&config, &w->engine), LOCKD_OK);
    struct outcome o = {.times = 0};
    begin_session(w, &o);
    connect_link(w);
    struct wire_request r = expect(w, OP_CELL_STATUS);
    reply_members(w, &r, /* serving= */ true, 1, "10.0.0.2:7400");
    r = expect(w, OP_SESSION_OPEN);
    reply_ok(w, &r);
    assert_int_equal(wait_for_members_request(w, 70000).method, OP_NONE);
    lose_link(w);
    for (int i = 0; i < 5; i++) {
        while (engine_request(w->engine)->link == 0) {
            advance(w, 10);
        }
        assert_string_equal(engine_request(w->engine)->address, "10.0.0.1:7400");
        refuse_link(w);
    }
    world_free(w);
}

/* The master is suspended, and the client leaves it.  The followers haven't noticed, and still
 * name it.  The client returns to it within the shortest lease. */
static void test_returns_to_suspended_master(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct lockd_session *s = open_session(w);
    char master[64];
    snprintf(master, sizeof master, "%s", engine_request(w->engine)->address);
    struct outcome o = {.times = 0};
    put(w, s, &o);
    while (strcmp(engine_request(w->engine)->address, master) == 0) {
        advance(w, 10);
    }
    const uint64_t left_ms = w->now_ms;
    connect_link(w);
    while (strcmp(engine_request(w->engine)->address, master) != 0) {
        struct wire_request r;
        if (next_request(w, &r)) {
            reply_status(w, &r, /* serving= */ false, master, 65537);
        } else {
            advance(w, 10);
        }
    }
    assert_true(w->now_ms - left_ms <= 300);
    /* It is still suspended.  Its timeout is shorter than that of a new endpoint. */
    const uint64_t link = engine_request(w->engine)->link;
    advance(w, 300);
    assert_int_not_equal(engine_request(w->engine)->link, link);
    world_free(w);
}

struct silence {
    uint64_t epoch, quiet_ms;
};

/* Masters fall silent one after the other.  `quiet_ms` is the timeout for each. */
static void fall_silent(const struct silence *cases, size_t count)
{
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct lockd_session *s = open_session(w);
    struct outcome o = {.times = 0};
    put(w, s, &o);
    for (size_t i = 0; i < count; i++) {
        struct wire_request r;
        if (i > 0) {
            connect_link(w);
            r = expect(w, OP_CELL_STATUS);
            reply_status(w, &r, /* serving= */ true, NULL, cases[i].epoch);
        }
        expect(w, OP_NODE_PUT);
        const uint64_t link = w->link;
        advance(w, cases[i].quiet_ms - 1);
        expect_nothing(w);
        advance(w, 1);
        expect(w, OP_CELL_STATUS);
        advance(w, cases[i].quiet_ms - 1);
        assert_int_equal(engine_request(w->engine)->link, link);
        advance(w, 1);
        assert_int_not_equal(engine_request(w->engine)->link, link);
        while (engine_request(w->engine)->link == 0) {
            advance(w, 1);
        }
    }
    world_free(w);
}

/* If the search leads back to the same master, its timeout doubles.  A new master begins with
 * the shortest one. */
static void test_timeout_for_silence_doubles(void **state)
{
    (void)state;
    static const struct silence same[] = {{65537, 300}, {65537, 600}, {65537, 1000}};
    static const struct silence others[] = {
        {65537, 300}, {65537, 600}, {131073, 300}, {131073, 600}};
    fall_silent(same, 3);
    fall_silent(others, 4);
}

/* While a one-shot command is unanswered, the full timeout applies. */
static void test_silence_and_one_shots(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o = {.times = 0};
    put(w, NULL, &o);
    connect_to_master(w);
    expect(w, OP_NODE_PUT);
    advance(w, 999);
    expect_nothing(w);
    advance(w, 1);
    expect(w, OP_CELL_STATUS);
    advance(w, 999);
    assert_int_equal(o.times, 0);
    advance(w, 1);
    assert_int_equal(o.rc, LOCKD_E_UNKNOWN);
    world_free(w);
}

/* The connection fails for a reason that only people can remove. */
static void misfit_link(struct world *w, const char *why)
{
    const struct engine_request *request = engine_request(w->engine);
    assert_int_not_equal(request->link, 0);
    engine_refused(w->engine, w->now_ms, request->link, why);
    deliver(w);
}

/* With a wrong certificate or CA, a new client's calls end when all endpoints were tried. */
static void test_no_endpoint_fits(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct outcome o = {.times = 0};
    put(w, /* session= */ NULL, &o);
    misfit_link(w, "its certificate has expired");
    advance(w, 1);
    assert_int_equal(o.times, 0); /* The other one may fit. */
    refuse_link(w);
    advance(w, 100);
    assert_int_equal(o.times, 0); /* It may come back. */
    while (o.times == 0 && w->now_ms < 5000000) {
        if (engine_request(w->engine)->link != 0) {
            misfit_link(w, "its certificate has expired");
        }
        advance(w, 1);
    }
    assert_int_equal(o.rc, LOCKD_E_UNAVAILABLE);
    assert_non_null(strstr(engine_last_error(w->engine), "its certificate has expired"));
    world_free(w);
}

/* A client that has worked before keeps its calls: the certificates may be in replacement. */
static void test_misfits_of_a_cell_that_worked(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    lose_link(w);
    struct outcome o = {.times = 0};
    put(w, s, &o);
    for (int ms = 0; ms < 1000; ms++) {
        if (engine_request(w->engine)->link != 0) {
            misfit_link(w, "its certificate was revoked");
        }
        advance(w, 1);
    }
    assert_int_equal(o.times, 0);
    world_free(w);
}

/* The spare address is where the client goes when its master is lost. */
static void test_spare_is_tried_next(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2,10.0.0.3");
    assert_null(engine_spare(w->engine));
    struct lockd_session *s = open_session(w);
    assert_non_null(engine_spare(w->engine));
    char spare[64];
    snprintf(spare, sizeof spare, "%s", engine_spare(w->engine));
    assert_string_not_equal(spare, engine_request(w->engine)->address);
    advance(w, 2000);
    lose_link(w);
    assert_string_equal(engine_spare(w->engine), spare); /* It is kept until it is used. */
    refuse_link(w);
    assert_string_equal(engine_request(w->engine)->address, spare);
    connect_link(w);
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    reply_status(w, &r, true, NULL, 131073);
    assert_string_not_equal(engine_spare(w->engine), spare);
    (void)s;
    world_free(w);
}

/* Thousands of handshakes may be before this one, so it has more time than a connection. */
static void test_handshakes_take_longer(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct outcome o = {.times = 0};
    begin_session(w, &o);
    const uint64_t link = engine_request(w->engine)->link;
    advance(w, 500);
    engine_accepted(w->engine, w->now_ms, link);
    advance(w, 3900);
    assert_int_equal(engine_request(w->engine)->link, link);
    advance(w, 200);
    assert_int_not_equal(engine_request(w->engine)->link, link);
    world_free(w);
}

/* With TLS, a busy new master isn't left early: every new connection adds to its load.  Later
 * it is left as soon as without TLS. */
static void test_patience_with_tls(void **state)
{
    (void)state;
    const struct engine_config config = {
        .endpoints = "10.0.0.1,10.0.0.2", .label = "test", .connect_ms = 1000, .tls = true};
    struct world *w = world_new("10.0.0.1");
    engine_free(w->engine);
    assert_int_equal(engine_new(&config, &w->engine), LOCKD_OK);
    struct outcome o = {.times = 0};
    struct lockd_session *s = begin_session(w, &o);
    connect_link(w);
    struct wire_request r = expect(w, OP_CELL_STATUS);
    const uint64_t link = w->link;
    advance(w, 3900);
    assert_int_equal(engine_request(w->engine)->link, link);
    reply_status(w, &r, /* serving= */ true, NULL, 65537);
    r = expect(w, OP_SESSION_OPEN);
    reply_ok(w, &r);
    put(w, s, &o);
    r = expect(w, OP_NODE_PUT);
    advance(w, 3900);
    expect_nothing(w);
    reply_ok(w, &r);
    advance(w, 1100);
    while (next_request(w, &r)) { /* KeepAlives may wait. */
    }
    put(w, s, &o);
    expect(w, OP_NODE_PUT);
    advance(w, 300);
    expect(w, OP_CELL_STATUS);
    assert_int_equal(engine_request(w->engine)->link, link);
    advance(w, 300);
    assert_int_not_equal(engine_request(w->engine)->link, link);
    world_free(w);
}

/* Loses the connection, and finds a master of this epoch. */
static void fail_over(struct world *w, uint64_t epoch)
{
    lose_link(w);
    while (engine_request(w->engine)->link == 0) {
        advance(w, 1);
    }
    connect_link(w);
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    reply_status(w, &r, /* serving= */ true, NULL, epoch);
}

/* Pauses grow if connections to one master keep breaking, but not if masters keep dying. */
static void test_masters_die_in_a_row(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2,10.0.0.3");
    open_session(w);
    fail_over(w, 2 << 16 | 2);
    const uint64_t begun_ms = w->now_ms;
    for (uint64_t round = 3; round < 9; round++) {
        fail_over(w, round << 16 | 1);
    }
    assert_int_equal(w->now_ms, begun_ms);
    world_free(w);
}

static void test_repeated_acquires_come_last(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *waiter = open_session(w), *writer = open_session(w);
    struct outcome o = {.times = 0};
    acquire(w, waiter, /* timeout_ms= */ -1, &o);
    expect(w, OP_LOCK_ACQUIRE);
    lose_link(w);
    put(w, writer, &o);
    reconnect_to_master(w);
    expect(w, OP_NODE_PUT);
    expect(w, OP_LOCK_ACQUIRE);
    world_free(w);
}

/* Whether a client with so many waiters stays with a new master that is silent for 2 s. */
static bool stays_with(uint32_t waiters)
{
    struct world *w = world_new("10.0.0.1");
    struct outcome o = {.times = 0};
    struct lockd_session *sessions[300];
    for (uint32_t i = 0; i < waiters; i++) {
        w->states_count = 0;
        sessions[i] = open_session(w);
    }
    for (uint32_t i = 0; i < waiters; i++) {
        acquire(w, sessions[i], /* timeout_ms= */ -1, &o);
    }
    put(w, sessions[0], &o);
    fail_over(w, 2 << 16 | 2);
    const uint64_t link = w->link;
    advance(w, 2000);
    const bool stays = engine_request(w->engine)->link == link;
    world_free(w);
    return stays;
}

/* A new master needs time for the repeated requests of all clients. */
static void test_patience_with_many_calls(void **state)
{
    (void)state;
    assert_false(stays_with(10));
    assert_true(stays_with(300));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_follows_the_master),
        cmocka_unit_test(test_waits_for_an_election),
        cmocka_unit_test(test_leaves_isolated_follower),
        cmocka_unit_test(test_reconnects_to_the_master),
        cmocka_unit_test(test_leaves_silent_master),
        cmocka_unit_test(test_stays_with_slow_master),
        cmocka_unit_test(test_keepalive_not_answered),
        cmocka_unit_test(test_learns_endpoints),
        cmocka_unit_test(test_two_cells),
        cmocka_unit_test(test_avoids_older_master),
        cmocka_unit_test(test_all_members_are_replaced),
        cmocka_unit_test(test_members_request_unanswered),
        cmocka_unit_test(test_only_given_endpoints),
        cmocka_unit_test(test_returns_to_suspended_master),
        cmocka_unit_test(test_timeout_for_silence_doubles),
        cmocka_unit_test(test_silence_and_one_shots),
        cmocka_unit_test(test_no_endpoint_fits),
        cmocka_unit_test(test_misfits_of_a_cell_that_worked),
        cmocka_unit_test(test_spare_is_tried_next),
        cmocka_unit_test(test_handshakes_take_longer),
        cmocka_unit_test(test_patience_with_tls),
        cmocka_unit_test(test_masters_die_in_a_row),
        cmocka_unit_test(test_repeated_acquires_come_last),
        cmocka_unit_test(test_patience_with_many_calls),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
