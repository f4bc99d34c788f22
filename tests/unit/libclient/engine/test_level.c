/* SPDX-License-Identifier: Apache-2.0
 *
 * test_level.c -- reads at lower consistency levels: which replica receives them, with which
 * conditions, and which answers are accepted.  Also ACLs, local sockets and log lines.
 */
#include "tests/unit/libclient/engine/caching.h"

#define F "/ls/local/f"

static struct wire_request levelled(enum wire_level level)
{
    struct wire_request r = read_request(OP_NODE_GET, F);
    r.cache = false;
    r.level = level;
    return r;
}

static void begin_level(struct world *w, enum wire_level level, int timeout_ms,
                        struct outcome *o)
{
    const struct wire_request r = levelled(level);
    *o = (struct outcome){.times = 0};
    assert_int_equal(engine_call(w->engine, w->now_ms, NULL, &r, timeout_ms, done, o),
                     LOCKD_OK);
    flush(w);
}

static void reply_at(struct world *w, const struct wire_request *to, uint64_t revision)
{
    struct wire_reply r = cacheable_reply(to, "hello", revision, 0);
    r.cached = false;
    r.level = to->level;
    r.has_age = to->level == WIRE_SEQUENTIAL || to->level == WIRE_STALE;
    r.age_ms = 40;
    reply(w, to, r);
}

/* Connects to a replica that isn't the master. */
static void connect_to_replica(struct world *w, const char *master)
{
    connect_link(w);
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    reply_status(w, &r, /* serving= */ false, master, 65537);
}

/* For reads that any replica may answer, the client stays with the first one, ... */
static void test_any_replica(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct outcome o;
    begin_level(w, WIRE_STALE, 5000, &o);
    connect_to_replica(w, "10.0.0.9:7400");
    struct wire_request r = expect(w, OP_NODE_GET);
    assert_int_equal(r.level, WIRE_STALE);
    assert_false(r.has_session || r.cache);
    reply_at(w, &r, 11);
    assert_int_equal(o.rc, LOCKD_OK);
    const uint64_t link = w->link;
    begin_level(w, WIRE_SEQUENTIAL, 5000, &o);
    r = expect(w, OP_NODE_GET);
    reply_at(w, &r, 11);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_int_equal(w->link, link);

    /* ... until a call needs the master. */
    struct outcome written = {.times = 0};
    put(w, NULL, &written);
    r = expect(w, OP_CELL_STATUS);
    begin_level(w, WIRE_STALE, 5000, &o); /* The replica still answers reads meanwhile. */
    struct saved_request stale;
    expect_and_save(w, OP_NODE_GET, &stale);
    reply_at(w, &stale.r, 11);
    assert_int_equal(o.rc, LOCKD_OK);
    world_free(w);
}

/* A call needs the master while a probe of the silent replica is under way. */
static void test_master_needed_during_probe(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o;
    struct outcome written = {.times = 0};
    begin_level(w, WIRE_STALE, 5000, &o);
    connect_to_replica(w, NULL);
    expect(w, OP_NODE_GET);
    advance(w, 300);
    expect(w, OP_CELL_STATUS);
    put(w, NULL, &written);
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    reply_status(w, &r, /* serving= */ true, NULL, 65537);
    expect(w, OP_NODE_PUT);
    world_free(w);
}

static void test_moves_to_the_master(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o;
    struct outcome written = {.times = 0};
    begin_level(w, WIRE_STALE, 5000, &o);
    connect_to_replica(w, NULL);
    struct wire_request r = expect(w, OP_NODE_GET);
    reply_at(w, &r, 11);
    put(w, NULL, &written);
    r = expect(w, OP_CELL_STATUS);
    reply_status(w, &r, /* serving= */ false, "10.0.0.9:7400", 65537);
    assert_string_equal(engine_request(w->engine)->address, "10.0.0.9:7400");
    connect_to_master(w);
    r = expect(w, OP_NODE_PUT);
    reply_ok_at(w, &r, 12);
    assert_int_equal(written.rc, LOCKD_OK);
    begin_level(w, WIRE_STALE, 5000, &o);
    r = expect(w, OP_NODE_GET);
    reply_at(w, &r, 12);
    assert_int_equal(o.rc, LOCKD_OK);
    world_free(w);
}

/* While the client finds no master, the replicas that it probes answer reads that need none. */
static void test_without_a_master(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct outcome written = {.times = 0};
    struct outcome o;
    put(w, NULL, &written);
    begin_level(w, WIRE_STALE, 5000, &o);
    connect_link(w);
    struct wire_request r = expect(w, OP_CELL_STATUS);
    expect_nothing(w); /* The other end may not be a replica at all. */
    reply_status(w, &r, /* serving= */ false, "10.0.0.9:7400", 65537);
    r = expect(w, OP_NODE_GET);
    assert_int_equal(engine_request(w->engine)->link, w->link);
    reply_at(w, &r, 11);
    assert_int_equal(o.rc, LOCKD_OK);
    /* The client then tries the address named as the master's, which is down. */
    assert_string_equal(engine_request(w->engine)->address, "10.0.0.9:7400");
    refuse_link(w);
    begin_level(w, WIRE_STALE, 5000, &o);
    while (engine_request(w->engine)->link == 0) {
        advance(w, 10);
    }
    connect_to_replica(w, NULL);
    r = expect(w, OP_NODE_GET);
    reply_at(w, &r, 11);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_int_equal(written.times, 0);
    world_free(w);
}

/* A follower of a cell with a new id is behind the client.  Only the master can show whether the
 * cell was wiped, or the follower is left over from an earlier cell. */
static void test_follower_of_a_new_cell(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o;
    begin_level(w, WIRE_SEQUENTIAL, 5000, &o);
    connect_to_replica(w, NULL);
    struct wire_request r = expect(w, OP_NODE_GET);
    reply_at(w, &r, 11);
    lose_link(w);
    begin_level(w, WIRE_SEQUENTIAL, 5000, &o);
    await_link_request(w);
    connect_link(w);
    r = expect(w, OP_CELL_STATUS);
    const struct bytes id = {.chars = "0000000000000002", .size = 16};
    const struct wire_status status = {
        .cell_id = id, .digest = id, .master = 2, .master_address = BYTES_LITERAL("10.0.0.9:7400")};
    reply(w, &r, (struct wire_reply){.status = &status});
    expect_nothing(w);
    assert_string_equal(engine_request(w->engine)->address, "10.0.0.9:7400");
    reconnect_to_new_cell(w);
    r = expect(w, OP_NODE_GET);
    assert_int_equal(r.min_revision, 0);
    world_free(w);
}

static void test_cell_is_forming(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o;
    begin_level(w, WIRE_STALE, 5000, &o);
    connect_link(w);
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    const struct bytes zero = {.chars = "0000000000000000", .size = 16};
    const struct wire_status status = {
        .role = {.chars = "forming", .size = 7}, .cell_id = zero, .digest = zero};
    reply(w, &r, (struct wire_reply){.status = &status});
    expect_nothing(w);
    advance(w, 100);
    (void)expect(w, OP_CELL_STATUS);
    expect_nothing(w);
    world_free(w);
}

/* If a replica refuses such a read, the client leaves it. */
static void test_read_refused(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o;
    begin_level(w, WIRE_STALE, 5000, &o);
    connect_to_replica(w, NULL);
    struct wire_request r = expect(w, OP_NODE_GET);
    reply_error(w, &r, WIRE_NOT_MASTER);
    assert_int_equal(w->link, 0);
    assert_int_equal(o.times, 0);

    /* During a search for the master, it sends that replica no more reads. */
    struct outcome written = {.times = 0};
    put(w, NULL, &written);
    while (engine_request(w->engine)->link == 0) {
        advance(w, 10);
    }
    connect_to_replica(w, NULL);
    r = expect(w, OP_NODE_GET);
    reply_error(w, &r, WIRE_UNAVAILABLE);
    expect_nothing(w);
    world_free(w);
}

static void test_never_goes_backwards(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o;
    begin_level(w, WIRE_SEQUENTIAL, 400, &o);
    connect_to_replica(w, NULL);
    struct wire_request r = expect(w, OP_NODE_GET);
    assert_int_equal(r.min_revision, 0);
    assert_int_equal(r.read_wait_ms,
                     350); /* An eighth of the time is for the answer to arrive. */
    reply_at(w, &r, 20);
    assert_int_equal(o.revision, 20);

    /* The revision of a stale read doesn't count for later reads, ... */
    begin_level(w, WIRE_STALE, 5000, &o);
    r = expect(w, OP_NODE_GET);
    assert_int_equal(r.min_revision, 0);
    reply_at(w, &r, 30);
    assert_int_equal(o.revision, 30);
    begin_level(w, WIRE_SEQUENTIAL, LOCKD_FOR_EVER, &o);
    r = expect(w, OP_NODE_GET);
    assert_int_equal(r.min_revision, 20);
    assert_int_equal(r.read_wait_ms, 1000); /* After that the client tries another replica. */
    /* ... and may be lower than theirs. */
    struct outcome stale;
    struct saved_request s;
    reply_at(w, &r, 25);
    assert_int_equal(o.revision, 25);
    begin_level(w, WIRE_STALE, 5000, &stale);
    expect_and_save(w, OP_NODE_GET, &s);
    reply_at(w, &s.r, 7);
    assert_int_equal(stale.revision, 7);

    /* An answer that is too old is ignored, and the read repeated. */
    begin_level(w, WIRE_SEQUENTIAL, 5000, &o);
    r = expect(w, OP_NODE_GET);
    assert_int_equal(r.min_revision, 25);
    reply_at(w, &r, 24);
    assert_int_equal(o.times, 0);
    advance(w, 50);
    r = expect(w, OP_NODE_GET);
    reply_at(w, &r, 25);
    assert_int_equal(o.revision, 25);
    world_free(w);
}

static void test_too_old(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct outcome o;
    struct wire_request asked = levelled(WIRE_STALE);
    asked.max_age_ms = 500;
    o = (struct outcome){.times = 0};
    assert_int_equal(engine_call(w->engine, w->now_ms, NULL, &asked, 1000, done, &o), LOCKD_OK);
    connect_to_replica(w, NULL);
    const uint64_t link = w->link;
    char first[ENGINE_ADDRESS_MAX];
    snprintf(first, sizeof first, "%s", engine_request(w->engine)->address);
    const uint64_t since_ms = w->now_ms;
    while (engine_request(w->engine)->link == link) { /* The replica may catch up soon. */
        assert_true(w->now_ms < since_ms + 500);
        const struct wire_request r = expect(w, OP_NODE_GET);
        assert_int_equal(r.max_age_ms, 500);
        reply_error(w, &r, WIRE_TOO_OLD);
        advance(w, engine_request(w->engine)->link == link ? 100 : 0);
    }
    assert_true(w->now_ms >= since_ms + 200);
    assert_string_not_equal(engine_request(w->engine)->address, first);
    connect_to_replica(w, NULL);
    advance(w, 200);
    struct wire_request r = expect(w, OP_NODE_GET);
    reply_error(w, &r, WIRE_TOO_OLD);
    for (int i = 0; o.times == 0 && i < 100; i++) {
        if (engine_request(w->engine)->link != w->link) {
            connect_to_replica(w, NULL);
        }
        advance(w, 20);
    }
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_E_TOO_OLD);
    world_free(w);
}

struct received {
    enum lockd_level level;
    bool has_age;
    uint64_t age_ms;
    bool denied;
    char acl[3][16];
};

static void receive(void *context, const struct lockd_answer *answer)
{
    struct received *s = context;
    s->level = answer->level;
    s->has_age = answer->has_age;
    s->age_ms = answer->age_ms;
    s->denied = answer->entries_count > 0 && answer->entries[0].denied;
    if (answer->acl != NULL) {
        snprintf(s->acl[0], sizeof s->acl[0], "%s", answer->acl->read);
        snprintf(s->acl[1], sizeof s->acl[1], "%s", answer->acl->write);
        snprintf(s->acl[2], sizeof s->acl[2], "%s", answer->acl->change);
    }
}

static void test_answer_has_level_and_age(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct received s = {.age_ms = 0};
    struct wire_request asked = levelled(WIRE_LEASE);
    assert_int_equal(engine_call(w->engine, w->now_ms, NULL, &asked, 1000, receive, &s),
                     LOCKD_OK);
    connect_to_master(w); /* Only the master has the lease. */
    struct wire_request r = expect(w, OP_NODE_GET);
    assert_int_equal(r.level, WIRE_LEASE);
    reply_at(w, &r, 11);
    assert_int_equal(s.level, LOCKD_LEASE);
    assert_false(s.has_age);
    asked = levelled(WIRE_SEQUENTIAL);
    assert_int_equal(engine_call(w->engine, w->now_ms, NULL, &asked, 1000, receive, &s),
                     LOCKD_OK);
    r = expect(w, OP_NODE_GET);
    reply_at(w, &r, 11);
    assert_int_equal(s.level, LOCKD_SEQUENTIAL);
    assert_true(s.has_age);
    assert_int_equal(s.age_ms, 40);

    asked.method = OP_NODE_LIST;
    asked.level = WIRE_LINEARIZABLE;
    assert_int_equal(engine_call(w->engine, w->now_ms, NULL, &asked, 1000, receive, &s),
                     LOCKD_OK);
    r = expect(w, OP_NODE_LIST);
    const struct lease_child child = {
        .name = text("secret"), .stat = {.kind = LEASE_FILE}, .denied = true};
    reply(w, &r,
          (struct wire_reply){.has_position = true,
                              .revision = 11,
                              .slot = 11,
                              .children = &child,
                              .children_count = 1});
    assert_true(s.denied);
    assert_int_equal(s.level, LOCKD_LINEARIZABLE);
    world_free(w);
}

static void test_acl(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct received s = {.age_ms = 0};
    struct outcome o = {.times = 0};
    struct wire_request asked = read_request(OP_NODE_GET_ACL, F);
    asked.cache = false;
    assert_int_equal(engine_call(w->engine, w->now_ms, NULL, &asked, 1000, receive, &s),
                     LOCKD_OK);
    connect_to_master(w);
    struct wire_request r = expect(w, OP_NODE_GET_ACL);
    reply_ok(w, &r);
    assert_string_equal(s.acl[0], "");
    assert_string_equal(s.acl[1], "admins");
    assert_string_equal(s.acl[2], "");

    /* A right that is left out isn't sent.  An empty one is. */
    struct lockd_session *session = open_session(w);
    char name[] = "those-who-may-change-what-others-may"; /* Copied. */
    asked.method = OP_NODE_SET_ACL;
    asked.acl[0] = (struct bytes){.chars = "", .size = 0};
    asked.acl[2] = (struct bytes){.chars = name, .size = strlen(name)};
    asked.if_generation = 4;
    assert_int_equal(engine_call(w->engine, w->now_ms, session, &asked, 1000, done, &o),
                     LOCKD_OK);
    memset(name, 'x', strlen(name));
    lose_link(w);
    reconnect_to_master(w);
    r = expect(w, OP_NODE_SET_ACL);
    assert_true(r.has_session);
    assert_int_not_equal(r.request, 0);
    assert_non_null(r.acl[0].chars);
    assert_int_equal(r.acl[0].size, 0);
    assert_null(r.acl[1].chars);
    assert_int_equal(r.acl[2].size, strlen(name));
    assert_memory_equal(r.acl[2].chars, "those-who-may-change-what-others-may", strlen(name));
    assert_int_equal(r.if_generation, 4);
    reply_error(w, &r, WIRE_NO_ACL);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_E_NO_ACL);

    const char torn[] = {'a', (char)0xc3, 0};
    asked.acl[1] = (struct bytes){.chars = torn, .size = 2};
    assert_int_equal(engine_call(w->engine, w->now_ms, session, &asked, 1000, done, &o),
                     LOCKD_E_BAD_NAME);
    world_free(w);
}

/* On a local socket the client follows no hints, but reports the master's address. */
static void test_local(void **state)
{
    (void)state;
    struct world *w = world_new("unix:/run/lockd/lockd.sock");
    struct outcome o = {.times = 0};
    assert_string_equal(engine_request(w->engine)->address, "");
    put(w, NULL, &o);
    assert_string_equal(engine_request(w->engine)->address, "unix:/run/lockd/lockd.sock");
    connect_link(w);
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    reply_status(w, &r, /* serving= */ false, "10.0.0.2:7400", 65537);
    assert_string_equal(engine_last_error(w->engine),
                        "unix:/run/lockd/lockd.sock: it is not a serving master; that is "
                        "10.0.0.2:7400");
    while (o.times == 0) {
        assert_true(w->link == 0 || strcmp(engine_request(w->engine)->address,
                                           "unix:/run/lockd/lockd.sock") == 0);
        advance(w, 100);
        if (engine_request(w->engine)->link != w->link &&
            engine_request(w->engine)->link != 0) {
            connect_link(w);
        }
    }
    assert_int_equal(o.rc, LOCKD_E_UNAVAILABLE);
    world_free(w);

    static const char *const wrong[] = {"unix:", "unix:lockd.sock", "unix:/a,unix:b"};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct engine *e = NULL;
        const struct engine_config config = {.endpoints = wrong[i], .connect_ms = 1000};
        assert_int_equal(engine_new(&config, &e), LOCKD_E_INVALID);
    }
    char path[200] = "unix:/";
    memset(path + 6, 'x', ENGINE_LOCAL_PATH_MAX - 1);
    struct engine *e = NULL;
    const struct engine_config config = {.endpoints = path, .connect_ms = 1000};
    assert_int_equal(engine_new(&config, &e), LOCKD_OK);
    engine_free(e);
    strcat(path, "x");
    assert_int_equal(engine_new(&config, &e), LOCKD_E_INVALID);
}

struct lines {
    int count[4];
    char last[ENGINE_LOG_MAX];
};

static void log_line(void *context, enum lockd_severity severity, const char *line)
{
    struct lines *l = context;
    l->count[severity]++;
    snprintf(l->last, sizeof l->last, "%s", line);
}

static void test_log(void **state)
{
    (void)state;
    struct lines l = {.last = ""};
    struct world *w = world_new("10.0.0.1");
    engine_free(w->engine);
    const struct engine_config config = {.endpoints = "10.0.0.1",
                                         .connect_ms = 1000,
                                         .seed = 7,
                                         .log = log_line,
                                         .log_context = &l};
    assert_int_equal(engine_new(&config, &w->engine), LOCKD_OK);
    struct outcome o = {.times = 0};
    put(w, NULL, &o);
    refuse_link(w);
    assert_int_equal(l.count[LOCKD_DEBUG], 1);
    assert_string_equal(l.last, "10.0.0.1:7400: Connection refused");
    reconnect_to_master(w);
    assert_int_equal(l.count[LOCKD_INFO], 1);
    assert_string_equal(l.last, "10.0.0.1:7400: it is the master");
    lose_link(w);
    assert_int_equal(l.count[LOCKD_WARNING], 1);
    (void)open_session(w);
    assert_string_equal(l.last, "session 5f00000000000001: safe");

    /* The number of untaken lines is limited. */
    for (int i = 0; i < 1000; i++) {
        engine_lost(w->engine, w->now_ms, engine_request(w->engine)->link, "gone");
        w->now_ms += 2000;
        engine_tick(w->engine, w->now_ms);
    }
    w->link = 0;
    const int before = l.count[LOCKD_DEBUG];
    deliver(w);
    assert_in_range(l.count[LOCKD_DEBUG] - before, 1, 100);
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_replica),
        cmocka_unit_test(test_master_needed_during_probe),
        cmocka_unit_test(test_moves_to_the_master),
        cmocka_unit_test(test_without_a_master),
        cmocka_unit_test(test_follower_of_a_new_cell),
        cmocka_unit_test(test_cell_is_forming),
        cmocka_unit_test(test_read_refused),
        cmocka_unit_test(test_never_goes_backwards),
        cmocka_unit_test(test_too_old),
        cmocka_unit_test(test_answer_has_level_and_age),
        cmocka_unit_test(test_acl),
        cmocka_unit_test(test_local),
        cmocka_unit_test(test_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
