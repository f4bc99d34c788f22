/* SPDX-License-Identifier: Apache-2.0
 *
 * test_nearby.c -- the second connection, over which weak reads go to a nearby read replica.
 */
#include "tests/unit/libclient/engine/caching.h"

#define MASTER "10.0.0.1:7400"
#define NEAR "10.9.0.4:7400"
#define TEXT(string) ((struct bytes){.chars = (string), .size = strlen(string)})

/* Each connection has a world.  `near` drives the subengine, once there is one. */
struct site {
    struct world *main;
    struct world near;
    struct outcome read;
};

static void answer_status(struct world *w, uint64_t replica, const char *cell_id, uint64_t age_ms)
{
    const struct wire_member members[] = {
        {.id = 1, .peer = TEXT("p:1"), .client = TEXT(MASTER)},
        {.id = 4, .peer = TEXT("p:4"), .client = TEXT(NEAR), .read_replica = true},
    };
    const struct wire_status status = {.version = TEXT("1"),
                                       .cell = TEXT("test"),
                                       .cell_id = TEXT(cell_id),
                                       .replica = replica,
                                       .role = TEXT("follower"),
                                       .serving = replica == 1,
                                       .master = 1,
                                       .master_address = TEXT(MASTER),
                                       .epoch = 65537,
                                       .has_age = true,
                                       .age_ms = age_ms,
                                       .digest = TEXT(cell_id),
                                       .members = members,
                                       .members_count = 2};
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    reply(w, &r, (struct wire_reply){.status = &status});
}

#define OURS "00000000000000aa"

static void start_read(struct site *s, enum wire_level level, uint64_t max_age_ms, int timeout_ms)
{
    struct wire_request r = read_request(OP_NODE_GET, "/ls/local/f");
    r.cache = false;
    r.level = level;
    r.max_age_ms = max_age_ms;
    s->read = (struct outcome){.times = 0};
    assert_int_equal(
        engine_call(s->main->engine, s->main->now_ms, NULL, &r, timeout_ms, done, &s->read),
        LOCKD_OK);
    flush(s->main);
}

static void answer_with(struct world *w, const struct wire_request *to, uint64_t revision,
                        uint64_t age_ms)
{
    struct wire_reply r = cacheable_reply(to, "hello", revision, 0);
    r.cached = false;
    r.level = to->level;
    r.has_age = to->level != WIRE_LINEARIZABLE;
    r.age_ms = age_ms;
    reply(w, to, r);
}

/* The waiting read must arrive at `w`, whose answer ends it. */
static void finish_at(struct site *s, struct world *w, uint64_t revision)
{
    flush(s->main);
    assert_int_equal(s->read.times, 0);
    const struct wire_request r = expect(w, OP_NODE_GET);
    answer_with(w, &r, revision, 40);
    expect_nothing(s->main);
    assert_int_equal(s->read.times, 1);
    assert_int_equal(s->read.rc, LOCKD_OK);
    assert_int_equal(s->read.revision, revision);
}

static void read_at(struct site *s, struct world *w)
{
    start_read(s, WIRE_STALE, 0, 5000);
    finish_at(s, w, 10);
}

static void pass_time(struct site *s, uint64_t ms)
{
    for (; ms > 0; ms -= 10) {
        s->near.now_ms = s->main->now_ms += 10;
        advance(&s->near, 0);
        advance(s->main, 0);
    }
}

/* A client that has written revision 10 at the master. */
static void begin_site(struct site *s, const char *endpoints)
{
    struct outcome written = {.times = 0};
    *s = (struct site){.main = world_new(endpoints)};
    put(s->main, NULL, &written);
    while (strcmp(engine_request(s->main->engine)->address, MASTER) != 0) {
        connect_link(s->main);
        answer_status(s->main, 4, OURS, 0);
    }
    connect_link(s->main);
    answer_status(s->main, 1, OURS, 0);
    const struct wire_request r = expect(s->main, OP_NODE_PUT);
    reply_ok(s->main, &r);
    assert_int_equal(engine_subengines_count(s->main->engine), 0);
}

static void connect_near(struct site *s, const char *address)
{
    assert_int_equal(engine_subengines_count(s->main->engine), 1);
    s->near.engine = engine_subengine(s->main->engine, 0);
    s->near.now_ms = s->main->now_ms;
    assert_string_equal(engine_request(s->near.engine)->address, address);
    connect_link(&s->near);
}

/* The next read goes to the master, and makes the client find the read replica. */
static void find_near(struct site *s)
{
    read_at(s, s->main);
    connect_near(s, NEAR);
    answer_status(&s->near, 4, OURS, 0);
    read_at(s, &s->near);
}

static void end_site(struct site *s)
{
    world_free(s->main);
    wire_buffer_free(&s->near.sent);
    wire_memory_free(&s->near.memory);
}

static int setup(void **state)
{
    static struct site s;
    begin_site(&s, NEAR);
    find_near(&s);
    *state = &s;
    return 0;
}

static int teardown(void **state)
{
    end_site(*state);
    return 0;
}

static void test_listed_after_a_voter(void **state)
{
    (void)state;
    struct site s;
    begin_site(&s, MASTER "," NEAR);
    read_at(&s, s.main);
    assert_int_equal(engine_subengines_count(s.main->engine), 0);
    end_site(&s);
}

static void test_only_weak_reads(void **state)
{
    (void)state;
    struct site s = {.main = world_new(NEAR)};
    start_read(&s, WIRE_STALE, 0, 5000);
    connect_link(s.main);
    answer_status(s.main, 4, OURS, 0);
    finish_at(&s, s.main, 10);
    assert_int_equal(engine_subengines_count(s.main->engine), 0);
    end_site(&s);
}

/* A read replica of a different cell is skipped, and a voter under an alias ends the round. */
static void test_candidates(void **state)
{
    (void)state;
    struct site s;
    begin_site(&s, "other:1,alias:1," NEAR);
    read_at(&s, s.main);
    connect_near(&s, "other:1");
    answer_status(&s.near, 4, "00000000000000bb", 0);
    connect_near(&s, "alias:1");
    answer_status(&s.near, 1, OURS, 0);
    read_at(&s, s.main);
    assert_int_equal(engine_request(s.near.engine)->link, 0);
    end_site(&s);
}

static void test_credential(void **state)
{
    (void)state;
    struct site s;
    begin_site(&s, NEAR);
    engine_set_credential(s.main->engine, "secret");
    read_at(&s, s.main);
    connect_near(&s, NEAR);
    expect(&s.near, OP_CLIENT_IDENTIFY);
    end_site(&s);
}

static void test_reads_own_writes(void **state)
{
    struct site *s = *state;
    struct outcome written = {.times = 0};
    put(s->main, NULL, &written);
    struct wire_request r = expect(s->main, OP_NODE_PUT);
    reply_ok_at(s->main, &r, 20);
    start_read(s, WIRE_SEQUENTIAL, 0, 5000);
    r = expect(&s->near, OP_NODE_GET);
    assert_int_equal(r.min_revision, 20);
    answer_with(&s->near, &r, 25, 40);
    start_read(s, WIRE_SEQUENTIAL, 0, 5000);
    flush(s->main);
    assert_int_equal(expect(&s->near, OP_NODE_GET).min_revision, 25);
    engine_close(s->main->engine, s->main->now_ms);
    s->read.times = 0;
    flush(s->main);
    assert_int_equal(s->read.rc, LOCKD_E_CLOSED);
    assert_int_equal(engine_request(s->near.engine)->link, 0);
}

static void test_write_overtakes_local_read(void **state)
{
    struct site *s = *state;
    struct outcome written = {.times = 0};
    start_read(s, WIRE_SEQUENTIAL, 0, 5000);
    put(s->main, NULL, &written);
    struct wire_request r = expect(s->main, OP_NODE_PUT);
    reply_ok_at(s->main, &r, 20);
    r = expect(&s->near, OP_NODE_GET);
    answer_with(&s->near, &r, 19, 40);
    finish_at(s, s->main, 20);
    read_at(s, &s->near);
}

/* Sequential reads then use the main connection for a while, so that the retry succeeds. */
static void test_local_read_overtakes_master(void **state)
{
    struct site *s = *state;
    struct site other = {.main = s->main};
    struct saved_request linearizable;
    start_read(&other, WIRE_LINEARIZABLE, 0, 5000);
    expect_and_save(s->main, OP_NODE_GET, &linearizable);
    start_read(s, WIRE_SEQUENTIAL, 0, 5000);
    finish_at(s, &s->near, 30);
    answer_with(s->main, &linearizable.r, 29, 0);
    assert_int_equal(other.read.times, 0);
    start_read(s, WIRE_SEQUENTIAL, 0, 5000);
    finish_at(s, s->main, 31);
    pass_time(s, 30);
    finish_at(&other, s->main, 31);
    pass_time(s, 1000);
    start_read(s, WIRE_SEQUENTIAL, 0, 5000);
    finish_at(s, &s->near, 31);
}

static void test_max_age(void **state)
{
    struct site *s = *state;
    start_read(s, WIRE_STALE, 20, 5000);
    const struct wire_request r = expect(&s->near, OP_NODE_GET);
    assert_int_equal(r.max_age_ms, 20);
    reply_error(&s->near, &r, WIRE_TOO_OLD);
    finish_at(s, s->main, 10);
    read_at(s, &s->near);
}

static void test_down_and_back(void **state)
{
    struct site *s = *state;
    start_read(s, WIRE_STALE, 0, 5000);
    lose_link(&s->near);
    finish_at(s, s->main, 10);
    read_at(s, s->main);
    assert_int_equal(engine_request(s->near.engine)->link, 0);
    pass_time(s, 250);
    find_near(s);
}

/* The master gets half of the time. */
static void test_silent(void **state)
{
    struct site *s = *state;
    start_read(s, WIRE_STALE, 0, 500);
    pass_time(s, 240);
    expect_nothing(s->main);
    pass_time(s, 10);
    finish_at(s, s->main, 10);
}

/* A read with a short deadline still reveals the silence. */
static void test_deadline(void **state)
{
    struct site *s = *state;
    start_read(s, WIRE_STALE, 0, 20);
    pass_time(s, 20);
    assert_int_equal(s->read.rc, LOCKD_E_UNAVAILABLE);
    pass_time(s, 180);
    read_at(s, s->main);
}

static void cut_off(struct site *s)
{
    start_read(s, WIRE_STALE, 0, 5000);
    const struct wire_request r = expect(&s->near, OP_NODE_GET);
    answer_with(&s->near, &r, 10, 6000);
    finish_at(s, s->main, 10);
    read_at(s, s->main);
}

static void test_cut_off_and_back(void **state)
{
    struct site *s = *state;
    cut_off(s);
    pass_time(s, 250);
    read_at(s, s->main);
    answer_status(&s->near, 4, OURS, 40);
    read_at(s, &s->near);
}

static void test_whole_site_cut_off(void **state)
{
    struct site *s = *state;
    cut_off(s);
    lose_link(s->main);
    start_read(s, WIRE_STALE, 0, 5000);
    const struct wire_request r = expect(&s->near, OP_NODE_GET);
    answer_with(&s->near, &r, 10, 9000);
    flush(s->main);
    assert_int_equal(s->read.times, 1);
    assert_int_equal(s->read.rc, LOCKD_OK);
}

/* Both connections close when idle, and a weak read opens only the second one again. */
static void test_idle(void **state)
{
    struct site *s = *state;
    pass_time(s, 31000);
    assert_int_equal(engine_request(s->near.engine)->link, 0);
    start_read(s, WIRE_STALE, 0, 5000);
    assert_int_equal(engine_request(s->main->engine)->link, 0);
    connect_near(s, NEAR);
    answer_status(&s->near, 4, OURS, 0);
    finish_at(s, &s->near, 10);
}

#define AT_FAR_SITE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_listed_after_a_voter),
        cmocka_unit_test(test_only_weak_reads),
        cmocka_unit_test(test_candidates),
        cmocka_unit_test(test_credential),
        AT_FAR_SITE(test_reads_own_writes),
        AT_FAR_SITE(test_write_overtakes_local_read),
        AT_FAR_SITE(test_local_read_overtakes_master),
        AT_FAR_SITE(test_max_age),
        AT_FAR_SITE(test_down_and_back),
        AT_FAR_SITE(test_silent),
        AT_FAR_SITE(test_deadline),
        AT_FAR_SITE(test_cut_off_and_back),
        AT_FAR_SITE(test_whole_site_cut_off),
        AT_FAR_SITE(test_idle),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
