/* SPDX-License-Identifier: Apache-2.0
 *
 * test_raw.c -- raw engines, and endpoints from which a client can't get to the master.
 */
#include "tests/unit/libclient/engine/support.h"

#define SOCKET "unix:/run/lockd/lockd.sock"

static const struct wire_request transfer = {.method = OP_CELL_TRANSFER},
                                 removal = {.method = OP_MEMBER_REMOVE, .replica = 3};

static struct world *raw_world(const char *endpoints, enum engine_use use,
                               struct outcome *notes)
{
    struct world *w = world_new(endpoints);
    const struct engine_config config = {.endpoints = endpoints,
                                         .connect_ms = 1000,
                                         .only_given = use == ENGINE_RAW_REPLICA,
                                         .use = use,
                                         .notified = notes != NULL ? done : NULL,
                                         .notified_context = notes};
    engine_free(w->engine);
    assert_int_equal(engine_new(&config, &w->engine), LOCKD_OK);
    return w;
}

static void send_transfer(struct world *w, struct outcome *o)
{
    *o = (struct outcome){.times = 0};
    assert_int_equal(engine_send(w->engine, w->now_ms, &transfer, 10000, done, o), LOCKD_OK);
}

static void test_repeats_only_what_was_refused(void **state)
{
    (void)state;
    struct outcome o = {.times = 0}, notes = {.times = 0};
    struct world *w = raw_world("10.0.0.1", ENGINE_RAW_MASTER, &notes);
    assert_int_equal(engine_send(w->engine, w->now_ms, &removal, 10000, done, &o), LOCKD_OK);
    connect_to_master(w);
    struct wire_request r = expect(w, OP_MEMBER_REMOVE);
    reply(w, &r,
          (struct wire_reply){.error = WIRE_NOT_MASTER,
                              .master = {.chars = "10.0.0.2:7400", .size = 13}});
    assert_int_equal(notes.times, 1); /* The end of the connection. */
    connect_to_master(w);
    (void)expect(w, OP_MEMBER_REMOVE);
    assert_int_equal(o.times, 0);
    lose_link(w);
    assert_int_equal(o.rc, LOCKD_E_UNKNOWN);
    world_free(w);
}

static void test_transfer_stays_with_its_master(void **state)
{
    (void)state;
    struct outcome o;
    struct world *w = raw_world("10.0.0.1", ENGINE_RAW_MASTER, /* notes= */ NULL);
    send_transfer(w, &o);
    connect_to_master(w);
    const struct wire_request r = expect(w, OP_CELL_TRANSFER);
    reply_error(w, &r, WIRE_NOT_MASTER);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_E_UNAVAILABLE);
    world_free(w);
}

static void test_passes_a_suspended_replica(void **state)
{
    (void)state;
    struct outcome o;
    struct world *w = raw_world("10.0.0.1,10.0.0.2", ENGINE_RAW_MASTER, /* notes= */ NULL);
    send_transfer(w, &o);
    const uint64_t link = engine_request(w->engine)->link;
    engine_accepted(w->engine, w->now_ms, link);
    advance(w, 1000);
    assert_int_equal(engine_request(w->engine)->link, link + 1);
    world_free(w);
}

static void test_one_replica(void **state)
{
    (void)state;
    struct outcome o;
    struct world *w = raw_world("10.0.0.1", ENGINE_RAW_REPLICA, /* notes= */ NULL);
    send_transfer(w, &o);
    refuse_link(w);
    advance(w, 0);
    assert_int_equal(o.rc, LOCKD_E_UNAVAILABLE);
    assert_string_equal(engine_last_error(w->engine), "10.0.0.1:7400: Connection refused");

    send_transfer(w, &o);
    connect_link(w);
    const struct wire_request r = expect(w, OP_CELL_TRANSFER);
    reply_error(w, &r, WIRE_NOT_MASTER);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_non_null(strstr(o.content, "\"error\""));
    world_free(w);
}

/* Plays a follower for 5 ms.  It has last received something from the master at `heard_ms`;
 * ENGINE_NEVER: just now. */
static void answer_probe(struct world *w, uint64_t replica, uint64_t master, uint64_t heard_ms)
{
    const struct wire_member member = {
        .id = master,
        .heard = true,
        .heard_ms_ago = heard_ms < w->now_ms ? w->now_ms - heard_ms : 0};
    const struct wire_status status = {.replica = replica,
                                       .master = master,
                                       .master_address = {.chars = "h:1", .size = 3},
                                       .members = &member,
                                       .members_count = 1};
    struct wire_request r;
    if (engine_request(w->engine)->link != w->link && engine_request(w->engine)->link != 0) {
        connect_link(w);
    }
    if (next_request(w, &r)) {
        reply(w, &r, (struct wire_reply){.status = &status});
    }
    advance(w, 5);
}

/* Replica 1 follows replica 2, for a second or until the call ends. */
static void follow(struct world *w, const struct outcome *o, uint64_t heard_ms)
{
    for (const uint64_t end_ms = w->now_ms + 1000; o->times == 0 && w->now_ms < end_ms;) {
        answer_probe(w, /* replica= */ 1, /* master= */ 2, heard_ms);
    }
}

static void test_socket_of_a_follower(void **state)
{
    (void)state;
    struct world *w = raw_world(SOCKET, ENGINE_COMMAND, /* notes= */ NULL);
    struct outcome o = {.times = 0};
    begin_session(w, &o);
    follow(w, &o, /* heard_ms= */ w->now_ms); /* The master may have died. */
    assert_int_equal(o.times, 0);
    follow(w, &o, /* heard_ms= */ ENGINE_NEVER);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_E_UNAVAILABLE);
    assert_non_null(strstr(o.detail, "that is replica 2 at h:1; use"));
    world_free(w);
}

static void test_program_waits_at_a_follower(void **state)
{
    (void)state;
    struct world *w = world_new(SOCKET);
    struct outcome o = {.times = 0};
    begin_session(w, &o);
    follow(w, &o, /* heard_ms= */ ENGINE_NEVER);
    assert_int_equal(o.times, 0);
    assert_non_null(strstr(engine_last_error(w->engine), "that is replica 2 at h:1; use"));
    world_free(w);
}

/* The master moves to the first socket while the client is on its way to the second. */
static void test_master_moves_between_sockets(void **state)
{
    (void)state;
    struct world *w = raw_world("unix:/a,unix:/b", ENGINE_COMMAND, /* notes= */ NULL);
    struct outcome o = {.times = 0};
    begin_session(w, &o);
    const uint64_t first_link = engine_request(w->engine)->link;
    while (engine_request(w->engine)->link == first_link) {
        answer_probe(w, /* replica= */ 1, /* master= */ 2, /* heard_ms= */ ENGINE_NEVER);
    }
    while (o.times == 0 && engine_request(w->engine)->link == first_link + 1) {
        answer_probe(w, /* replica= */ 2, /* master= */ 1, /* heard_ms= */ ENGINE_NEVER);
    }
    assert_int_equal(o.times, 0);
    world_free(w);
}

static void test_dead_replica_hides_no_refusal(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct outcome o = {.times = 0};
    begin_session(w, &o);
    engine_refused(w->engine, w->now_ms, engine_request(w->engine)->link, "no certificate");
    refuse_link(w);
    assert_non_null(strstr(engine_last_error(w->engine), "no certificate"));
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_repeats_only_what_was_refused),
        cmocka_unit_test(test_transfer_stays_with_its_master),
        cmocka_unit_test(test_passes_a_suspended_replica),
        cmocka_unit_test(test_one_replica),
        cmocka_unit_test(test_socket_of_a_follower),
        cmocka_unit_test(test_program_waits_at_a_follower),
        cmocka_unit_test(test_master_moves_between_sockets),
        cmocka_unit_test(test_dead_replica_hides_no_refusal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
