/* SPDX-License-Identifier: Apache-2.0
 *
 * test_forwarding.c -- when a client asks a follower to forward it, and when it goes directly.
 *
 * Replica N advertises 10.0.0.N:7400.  The client is given only GATE, unless a test says otherwise.
 */
#include "tests/unit/libclient/engine/support.h"

#define GATE "gate:7400"

static const char *const advertised[] = {NULL, "10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"};

/* What a status says.  Each master has its own epoch. */
struct view {
    uint64_t replica, master;
    bool is_old, has_no_addresses, is_other_cell, hears_master;
};

static struct bytes text(const char *string)
{
    return (struct bytes){.chars = string, .size = string == NULL ? 0 : strlen(string)};
}

static void reply_view(struct world *w, const struct wire_request *to, struct view v)
{
    struct wire_member members[3];
    for (uint64_t id = 1; id <= 3; id++) {
        members[id - 1] =
            (struct wire_member){.id = id,
                                 .client = text(v.has_no_addresses ? NULL : advertised[id]),
                                 .heard = v.hears_master};
    }
    const struct wire_status status = {
        .cell = text("test"),
        .cell_id = text(v.is_other_cell ? "0000000000000002" : "0000000000000001"),
        .role = text("follower"),
        .digest = text("0000000000000000"),
        .replica = v.replica,
        .serving = v.replica == v.master,
        .master = v.master,
        .master_address = text(v.has_no_addresses ? NULL : advertised[v.master]),
        .epoch = 65536 * v.master + v.master,
        .level = v.is_old ? 10 : 11,
        .members = members,
        .members_count = 3};
    reply(w, to, (struct wire_reply){.status = &status});
}

static void answer_probe(struct world *w, struct view v)
{
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    reply_view(w, &r, v);
}

static void expect_address(struct world *w, const char *address)
{
    assert_string_equal(engine_request(w->engine)->address, address);
}

static void connect_at(struct world *w, const char *address, struct view v)
{
    expect_address(w, address);
    connect_link(w);
    answer_probe(w, v);
}

static void await_attempt(struct world *w)
{
    while (engine_request(w->engine)->link == 0) {
        advance(w, 1);
    }
}

static void grant(struct world *w, uint64_t via, uint64_t master)
{
    const struct wire_request r = expect(w, OP_CLIENT_FORWARD);
    reply(w, &r, (struct wire_reply){.master_id = master, .via = via});
    answer_probe(w, (struct view){.replica = master, .master = master});
}

static void complete(struct world *w, enum operation method, const struct outcome *o)
{
    const struct wire_request r = expect(w, method);
    reply_ok(w, &r);
    assert_int_equal(o->times, 1);
    assert_int_equal(o->rc, LOCKD_OK);
}

/* Answers KeepAlives and probes as `master` until the client leaves, or for `limit_ms`.  Returns
 * the time that has passed. */
static uint64_t serve(struct world *w, uint64_t master, uint64_t limit_ms)
{
    const uint64_t since_ms = w->now_ms;
    while (w->link != 0 && w->now_ms - since_ms < limit_ms) {
        advance(w, 50);
        for (struct wire_request r; w->link != 0 && next_request(w, &r);) {
            if (r.method == OP_CELL_STATUS) {
                reply_view(w, &r, (struct view){.replica = master, .master = master});
            } else {
                reply_ok(w, &r);
            }
        }
    }
    return w->now_ms - since_ms;
}

static const struct view follower = {.replica = 2, .master = 1};

/* A client with a session, whose first attempt at the master is about to fail. */
static struct world *world_in_trial(struct outcome *o)
{
    struct world *w = world_new(GATE);
    begin_session(w, o);
    connect_at(w, GATE, follower);
    expect_address(w, advertised[1]);
    return w;
}

static void finish_forwarded(struct world *w, const struct outcome *o)
{
    connect_at(w, GATE, follower);
    grant(w, /* via= */ 2, /* master= */ 1);
    complete(w, OP_SESSION_OPEN, o);
}

/* A client with a session, which replica 2 forwards to replica 1. */
static struct world *world_forwarded(void)
{
    struct outcome o = {.times = 0};
    struct world *w = world_in_trial(&o);
    advance(w, 100);
    finish_forwarded(w, &o);
    return w;
}

static void test_each_failed_trial_leads_back(void **state)
{
    (void)state;
    enum { REFUSES, DROPS, STALLS, CLOSES, UNTRUSTED, OTHER_CELL, WAYS };
    for (int way = 0; way < WAYS; way++) {
        struct outcome o = {.times = 0};
        struct world *w = world_in_trial(&o);
        if (way == REFUSES) {
            refuse_link(w);
        } else if (way == DROPS) {
            advance(w, 100);
        } else if (way == UNTRUSTED) {
            engine_refused(w->engine, w->now_ms, engine_request(w->engine)->link, "wrong name");
        } else if (way == OTHER_CELL) {
            connect_at(w, advertised[1],
                       (struct view){.replica = 1, .master = 1, .is_other_cell = true});
        } else {
            connect_link(w);
            way == STALLS ? advance(w, 250) : lose_link(w);
        }
        finish_forwarded(w, &o);
        world_free(w);
    }
}

static void test_trial_reaches_a_different_replica(void **state)
{
    (void)state;
    struct outcome o = {.times = 0};
    struct world *w = world_in_trial(&o);
    connect_at(w, advertised[1], (struct view){.replica = 3, .master = 1});
    grant(w, /* via= */ 3, /* master= */ 1);
    complete(w, OP_SESSION_OPEN, &o);
    world_free(w);
}

static void test_asks_at_once_without_an_address(void **state)
{
    (void)state;
    static const char *const endpoints[] = {GATE, "unix:/run/lockd.sock"};
    for (size_t i = 0; i < 2; i++) {
        struct world *w = world_new(endpoints[i]);
        struct outcome o = {.times = 0};
        begin_session(w, &o);
        connect_at(w, endpoints[i],
                   (struct view){.replica = 2, .master = 1, .has_no_addresses = i == 0});
        grant(w, /* via= */ 2, /* master= */ 1);
        complete(w, OP_SESSION_OPEN, &o);
        world_free(w);
    }
}

static void test_prefers_a_mapped_port_of_the_master(void **state)
{
    (void)state;
    struct world *w = world_new("gate:1,gate:2");
    struct outcome o = {.times = 0};
    begin_session(w, &o);
    const bool is_first = strcmp(engine_request(w->engine)->address, "gate:1") == 0;
    connect_at(w, is_first ? "gate:1" : "gate:2", follower);
    refuse_link(w);
    connect_at(w, is_first ? "gate:2" : "gate:1", (struct view){.replica = 1, .master = 1});
    complete(w, OP_SESSION_OPEN, &o);
    world_free(w);
}

static void test_old_cell_is_not_asked(void **state)
{
    (void)state;
    struct world *w = world_new(GATE);
    struct outcome o = {.times = 0};
    begin_session(w, &o);
    connect_at(w, GATE, (struct view){.replica = 2, .master = 1, .is_old = true});
    advance(w, 999);
    expect_address(w, advertised[1]);
    world_free(w);
}

/* The balancer first closes a connection and then stalls one.  No learned address is tried. */
static void test_failover_behind_a_balancer(void **state)
{
    (void)state;
    struct world *w = world_forwarded();
    assert_null(engine_spare(w->engine));
    serve(w, /* master= */ 1, 2000);
    lose_link(w);
    expect_address(w, GATE);
    connect_link(w);
    lose_link(w);
    await_attempt(w);
    expect_address(w, GATE);
    connect_link(w);
    advance(w, 100);
    assert_int_equal(w->link, 0);
    await_attempt(w);
    connect_at(w, GATE, (struct view){.replica = 3, .master = 1});
    advance(w, 400); /* The request is held. */
    grant(w, /* via= */ 3, /* master= */ 2);
    assert_int_equal(serve(w, /* master= */ 2, 5000), 5000);
    world_free(w);
}

static void test_first_reaches_the_master_behind_a_balancer(void **state)
{
    (void)state;
    struct world *w = world_new(GATE);
    struct outcome o = {.times = 0};
    begin_session(w, &o);
    connect_at(w, GATE, (struct view){.replica = 1, .master = 1});
    complete(w, OP_SESSION_OPEN, &o);
    serve(w, /* master= */ 1, 2000);
    lose_link(w);
    connect_link(w);
    lose_link(w);
    await_attempt(w);
    connect_at(w, GATE, follower);
    expect(w, OP_CLIENT_FORWARD);
    world_free(w);
}

static void test_leaves_a_follower_that_holds_it(void **state)
{
    (void)state;
    struct outcome o = {.times = 0};
    struct world *w = world_in_trial(&o);
    refuse_link(w);
    for (uint64_t hold_ms = 500; hold_ms <= 2000; hold_ms *= 2) {
        await_attempt(w);
        connect_at(w, GATE, follower);
        advance(w, hold_ms - 1);
        assert_int_not_equal(w->link, 0);
        advance(w, 1);
        assert_int_equal(w->link, 0);
    }
    await_attempt(w);
    assert_string_not_equal(engine_request(w->engine)->address, GATE);
    world_free(w);
}

static void test_awaits_replies_when_dismissed(void **state)
{
    (void)state;
    for (int is_notified = 0; is_notified < 2; is_notified++) {
        struct world *w = world_forwarded();
        struct outcome slow = {.times = 0}, next = {.times = 0};
        put(w, /* session= */ NULL, &slow);
        struct wire_request held = expect(w, OP_NODE_PUT);
        char id[64];
        held.id.chars = memcpy(id, held.id.chars, held.id.size);
        if (is_notified) {
            notify(w, &(struct wire_notification){.notice = WIRE_CLIENT_LEAVE});
            put(w, /* session= */ NULL, &next);
        } else {
            put(w, /* session= */ NULL, &next);
            const struct wire_request r = expect(w, OP_NODE_PUT);
            reply(w, &r,
                  (struct wire_reply){
                      .error = WIRE_NOT_MASTER, .master = text(advertised[3]), .master_id = 3});
        }
        advance(w, 1000);
        expect_nothing(w);
        reply_ok(w, &held);
        assert_true(slow.times == 1 && slow.rc == LOCKD_OK);
        connect_at(w, GATE, (struct view){.replica = 2, .master = 3});
        grant(w, /* via= */ 2, /* master= */ 3);
        complete(w, OP_NODE_PUT, &next);
        world_free(w);
    }
}

/* The trial met a dead master, which says nothing about the next one. */
static void test_returns_soon_after_a_failover(void **state)
{
    (void)state;
    struct outcome o = {.times = 0}, written = {.times = 0};
    struct world *w = world_in_trial(&o);
    refuse_link(w);
    connect_at(w, GATE, follower);
    grant(w, /* via= */ 2, /* master= */ 3);
    complete(w, OP_SESSION_OPEN, &o);
    advance(w, 2000);
    put(w, /* session= */ NULL, &written);
    expect_address(w, GATE); /* Leaving now would make the outcome unknown. */
    complete(w, OP_NODE_PUT, &written);
    connect_at(w, advertised[3], (struct view){.replica = 3, .master = 3});
    assert_int_equal(serve(w, /* master= */ 3, 100000), 100000);
    world_free(w);
}

/* A client with a cache, whose trial is due with the next reply. */
static struct world *world_caching(struct view view)
{
    const struct lockd_session_options options = {
        .size = sizeof options, .lease_ms = LEASE_MS, .cache = true};
    struct outcome o = {.times = 0};
    struct lockd_session *session = NULL;
    struct world *w = world_new(GATE);
    assert_int_equal(engine_session_open(w->engine, w->now_ms, &options, 5000, done, &o, &session),
                     LOCKD_OK);
    connect_at(w, GATE, view);
    if (!view.has_no_addresses) {
        refuse_link(w);
        connect_at(w, GATE, view);
    }
    const struct wire_request r = expect(w, OP_CLIENT_FORWARD);
    reply(w, &r, (struct wire_reply){.master_id = 3, .via = 2});
    answer_probe(w, (struct view){
                        .replica = 3, .master = 3, .has_no_addresses = view.has_no_addresses});
    complete(w, OP_SESSION_OPEN, &o);
    advance(w, 2000);
    return w;
}

/* Otherwise the master would delay all writes to the cached names until the cache lease ends. */
static void test_trial_first_empties_the_caches(void **state)
{
    (void)state;
    struct outcome written = {.times = 0};
    struct world *w = world_caching(follower);
    put(w, /* session= */ NULL, &written);
    complete(w, OP_NODE_PUT, &written);
    const struct wire_request r = expect(w, OP_CACHE_BEGIN);
    expect_address(w, GATE);
    reply(w, &r, (struct wire_reply){.has_position = true, .cache_ms = 3000});
    expect_address(w, advertised[3]);
    world_free(w);
}

static void test_caches_stay_if_there_is_nothing_to_try(void **state)
{
    (void)state;
    struct outcome written = {.times = 0};
    struct world *w =
        world_caching((struct view){.replica = 2, .master = 1, .has_no_addresses = true});
    put(w, /* session= */ NULL, &written);
    complete(w, OP_NODE_PUT, &written);
    expect_nothing(w);
    expect_address(w, GATE);
    world_free(w);
}

static void test_trials_become_rare(void **state)
{
    (void)state;
    struct world *w = world_forwarded();
    for (uint64_t longest_ms = 30000; longest_ms <= 240000; longest_ms *= 2) {
        assert_in_range(serve(w, /* master= */ 1, 2 * longest_ms), longest_ms / 2,
                        longest_ms + LEASE_MS / 2);
        expect_address(w, advertised[1]);
        advance(w, 100);
        connect_at(w, GATE, follower);
        grant(w, /* via= */ 2, /* master= */ 1);
    }
    world_free(w);
}

/* A client that has reached its master asks only if a follower still hears from that master. */
static void test_direct_client_loses_its_master(void **state)
{
    (void)state;
    for (int is_alive = 0; is_alive < 2; is_alive++) {
        struct outcome o = {.times = 0};
        struct world *w = world_in_trial(&o);
        connect_at(w, advertised[1], (struct view){.replica = 1, .master = 1});
        complete(w, OP_SESSION_OPEN, &o);
        lose_link(w);
        bool has_asked = false;
        for (int ms = 0; ms < 1000 && !has_asked; ms++) {
            const struct engine_request *wanted = engine_request(w->engine);
            if (wanted->link != w->link) {
                strcmp(wanted->address, advertised[1]) == 0 ? refuse_link(w) : connect_link(w);
            }
            struct wire_request r;
            if (w->link != 0 && next_request(w, &r)) {
                has_asked = r.method == OP_CLIENT_FORWARD;
                if (r.method == OP_CELL_STATUS) {
                    reply_view(w, &r,
                               (struct view){.replica = 2, .master = 1, .hears_master = is_alive});
                }
            }
            advance(w, 1);
        }
        assert_int_equal(has_asked, is_alive);
        world_free(w);
    }
}

/* Without forwarding the direct way is the only one, so it gets the usual timeout. */
static void test_refusal_is_reported(void **state)
{
    (void)state;
    struct outcome o = {.times = 0};
    struct world *w = world_in_trial(&o);
    refuse_link(w);
    connect_at(w, GATE, follower);
    const struct wire_request r = expect(w, OP_CLIENT_FORWARD);
    reply(w, &r, (struct wire_reply){.error = WIRE_NOT_POSSIBLE, .message = text("plain link")});
    answer_probe(w, follower);
    lose_link(w);
    assert_string_not_equal(engine_request(w->engine)->address, GATE);
    const uint64_t link = engine_request(w->engine)->link;
    advance(w, 999);
    assert_int_equal(engine_request(w->engine)->link, link);
    refuse_until(w, w->now_ms + 5000);
    assert_int_equal(o.rc, LOCKD_E_UNAVAILABLE);
    assert_non_null(strstr(o.detail, "not forwarded: plain link"));
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_failed_trial_leads_back),
        cmocka_unit_test(test_trial_reaches_a_different_replica),
        cmocka_unit_test(test_asks_at_once_without_an_address),
        cmocka_unit_test(test_prefers_a_mapped_port_of_the_master),
        cmocka_unit_test(test_old_cell_is_not_asked),
        cmocka_unit_test(test_failover_behind_a_balancer),
        cmocka_unit_test(test_first_reaches_the_master_behind_a_balancer),
        cmocka_unit_test(test_leaves_a_follower_that_holds_it),
        cmocka_unit_test(test_awaits_replies_when_dismissed),
        cmocka_unit_test(test_returns_soon_after_a_failover),
        cmocka_unit_test(test_trial_first_empties_the_caches),
        cmocka_unit_test(test_caches_stay_if_there_is_nothing_to_try),
        cmocka_unit_test(test_trials_become_rare),
        cmocka_unit_test(test_direct_client_loses_its_master),
        cmocka_unit_test(test_refusal_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
