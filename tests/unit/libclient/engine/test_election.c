/* SPDX-License-Identifier: Apache-2.0
 *
 * test_election.c -- campaigns and observers, also over fail-overs.
 */
#include "tests/unit/libclient/engine/support.h"

#include "libclient/engine/internal.h"
#include "tests/sim/faults/fail_alloc.h"

/* ----------------------------------------------------------------- campaigns */

static struct lockd_lock *campaign(struct world *w, struct lockd_session *s, int timeout_ms,
                                   struct outcome *o)
{
    struct lockd_lock *lock = NULL;
    assert_int_equal(
        engine_campaign(s, w->now_ms, "/ls/local/e", "me", 2, NULL, timeout_ms, done, o, &lock),
        LOCKD_OK);
    flush(w);
    return lock;
}

static void test_campaign(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct outcome o = {.times = 0};
    struct lockd_lock *lock = campaign(w, s, 2000, &o);
    struct wire_request r = expect(w, OP_LOCK_ACQUIRE);
    assert_true(r.create);
    assert_int_equal(r.mode, LEASE_EXCLUSIVE);
    reply_ok(w, &r);
    assert_int_equal(o.times, 0);
    assert_false(engine_lock_held(lock)); /* The value isn't written yet. */
    r = expect(w, OP_NODE_PUT);
    assert_int_equal(r.name.size, 11);
    assert_memory_equal(r.content.chars, "me", 2);
    assert_int_equal(r.request, 2);
    assert_int_equal(r.ack_floor, 1);
    reply_ok(w, &r);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_ptr_equal(o.lock, lock);
    assert_true(engine_lock_held(lock));
    assert_int_equal(engine_lock_token(lock), 110);

    assert_int_equal(engine_proclaim(lock, w->now_ms, "still", 5, 1000, done, &o), LOCKD_OK);
    r = expect(w, OP_NODE_PUT);
    assert_memory_equal(r.content.chars, "still", 5);
    reply_ok(w, &r);
    assert_int_equal(engine_release(lock, w->now_ms, 1000, done, &o), LOCKD_OK);
    assert_int_equal(engine_proclaim(lock, w->now_ms, "late", 4, 1000, done, &o),
                     LOCKD_E_NOT_HELD);
    r = expect(w, OP_LOCK_RELEASE);
    reply_ok(w, &r);
    world_free(w);
}

/* The connection breaks after a proclaim and a release were sent.  The cell may have refused
 * the proclaim for now, and executed the release.  So the proclaim isn't repeated, or it would
 * overwrite the next leader's value.  The release acknowledges it. */
static void test_proclaim_lost_before_release(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct outcome campaigned = {.times = 0}, proclaimed = {.times = 0},
                   released = {.times = 0};
    struct lockd_lock *lock = campaign(w, s, 2000, &campaigned);
    struct wire_request r = expect(w, OP_LOCK_ACQUIRE);
    reply_ok(w, &r);
    r = expect(w, OP_NODE_PUT);
    reply_ok(w, &r);
    assert_int_equal(engine_proclaim(lock, w->now_ms, "still", 5, 9000, done, &proclaimed),
                     LOCKD_OK);
    r = expect(w, OP_NODE_PUT);
    const uint64_t request = r.request;
    assert_int_equal(engine_release(lock, w->now_ms, 9000, done, &released), LOCKD_OK);
    expect(w, OP_LOCK_RELEASE);
    lose_link(w);
    reconnect_to_master(w);
    assert_int_equal(proclaimed.times, 1);
    assert_int_equal(proclaimed.rc, LOCKD_E_UNKNOWN);
    r = expect(w, OP_LOCK_RELEASE);
    assert_int_equal(r.ack_floor, request);
    reply_ok(w, &r);
    assert_int_equal(released.rc, LOCKD_OK);
    world_free(w);
}

/* The connection is lost before the grant, and twice before the answer to the write. */
static void test_campaign_over_fail_overs(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct outcome o = {.times = 0};
    struct lockd_lock *lock = campaign(w, s, LOCKD_FOR_EVER, &o);
    struct wire_request r = expect(w, OP_LOCK_ACQUIRE);
    lose_link(w);
    reconnect_to_master(w);
    r = expect(w, OP_LOCK_ACQUIRE);
    assert_int_equal(r.request, 1);
    reply_ok(w, &r);
    for (int i = 0; i < 2; i++) {
        r = expect(w, OP_NODE_PUT);
        assert_int_equal(r.request, 2);
        lose_link(w);
        reconnect_to_master(w);
    }
    r = expect(w, OP_NODE_PUT);
    reply_ok(w, &r);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_true(engine_lock_held(lock));
    world_free(w);
}

/* If the value can't be written, the lock is released. */
static void test_campaign_that_fails(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct outcome o = {.times = 0};
    struct lockd_lock *lock = campaign(w, s, 2000, &o);
    struct wire_request r = expect(w, OP_LOCK_ACQUIRE);
    reply_ok(w, &r);
    r = expect(w, OP_NODE_PUT);
    reply_error(w, &r, WIRE_DENIED);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_E_DENIED);
    assert_null(o.lock);
    r = expect(w, OP_LOCK_RELEASE);
    assert_int_equal(r.token, 110);
    assert_int_equal(r.ack_floor, 2);
    reply_ok(w, &r);
    assert_false(engine_lock_held(lock));

    /* The campaign is cancelled, or times out, while the write is under way. */
    for (int i = 0; i < 2; i++) {
        lock = campaign(w, s, 500, &o);
        r = expect(w, OP_LOCK_ACQUIRE);
        reply_ok(w, &r);
        r = expect(w, OP_NODE_PUT);
        const uint64_t put = r.request;
        if (i == 0) {
            assert_int_equal(engine_acquire_cancel(lock, w->now_ms), LOCKD_OK);
        }
        for (int j = 0; j < 12; j++) {
            advance(w, 250);
            while (next_request(w, &r) && r.method == OP_CELL_STATUS) {
                reply_status(w, &r, true, NULL, 65537);
            }
            if (r.method == OP_LOCK_RELEASE) {
                break;
            }
        }
        assert_int_equal(r.method, OP_LOCK_RELEASE);
        assert_int_equal(o.times, 2 + i);
        assert_int_equal(o.rc, i == 0 ? LOCKD_E_CANCELLED : LOCKD_E_UNKNOWN);
        assert_int_equal(r.ack_floor, put); /* The cell never executes the write after this. */
        reply_ok(w, &r);
    }
    world_free(w);
}

/* The lock is granted while the campaign is being cancelled. */
static void test_campaign_cancelled(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct outcome o = {.times = 0};
    struct lockd_lock *lock = campaign(w, s, 2000, &o);
    struct wire_request r = expect(w, OP_LOCK_ACQUIRE);
    assert_int_equal(engine_acquire_cancel(lock, w->now_ms), LOCKD_OK);
    reply_ok(w, &r);
    assert_int_equal(o.rc, LOCKD_E_CANCELLED);
    r = expect(w, OP_LOCK_CANCEL);
    reply_ok(w, &r);
    r = expect(w, OP_LOCK_RELEASE);
    reply_ok(w, &r);

    /* The lock is freed while the write is under way. */
    lock = campaign(w, s, 2000, &o);
    r = expect(w, OP_LOCK_ACQUIRE);
    reply_ok(w, &r);
    expect(w, OP_NODE_PUT);
    engine_lock_free(lock, w->now_ms);
    r = expect(w, OP_LOCK_RELEASE);
    assert_int_equal(o.times, 2);
    assert_int_equal(o.rc, LOCKD_E_UNKNOWN);
    reply_ok(w, &r);
    expect_nothing(w);
    world_free(w);
}

/* If the session has expired, the campaign fails. */
static void test_campaign_without_session(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct outcome o = {.times = 0};
    struct lockd_lock *lock = campaign(w, s, LOCKD_FOR_EVER, &o);
    struct wire_request r = expect(w, OP_LOCK_ACQUIRE);
    reply_ok(w, &r);
    r = expect(w, OP_NODE_PUT);
    reply_error(w, &r, WIRE_SESSION_EXPIRED);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_E_EXPIRED);
    assert_false(engine_lock_held(lock));
    world_free(w);
}

/* In jeopardy the write waits until the session is safe again. */
static void test_campaign_in_jeopardy(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_session *s = open_session(w);
    struct outcome o = {.times = 0};
    struct lockd_lock *lock = campaign(w, s, LOCKD_FOR_EVER, &o);
    struct wire_request r = expect(w, OP_LOCK_ACQUIRE);
    reply_ok(w, &r);
    expect(w, OP_NODE_PUT);
    lose_link(w);
    refuse_until(w, w->now_ms + 12000);
    assert_int_equal(engine_session_state(s), LOCKD_JEOPARDY);
    assert_int_equal(o.times, 0);
    reconnect_to_master(w);
    r = expect(w, OP_SESSION_KEEPALIVE);
    expect_nothing(w);
    reply_ok(w, &r);
    r = expect(w, OP_NODE_PUT);
    reply_ok(w, &r);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_true(engine_lock_held(lock));
    world_free(w);
}

/* ----------------------------------------------------------------- observers */

/* The reported leaders, as "token=value;..." */
struct reports {
    char text[512];
    bool free_next;
    struct world *world;
};

static void observed(void *context, struct lockd_observer *observer,
                     const struct lockd_leader *leader)
{
    struct reports *reports = context;
    const size_t size = strlen(reports->text);
    snprintf(reports->text + size, sizeof reports->text - size, "%llu=%.*s;",
             (unsigned long long)leader->token, (int)leader->size, (const char *)leader->value);
    if (reports->free_next) {
        engine_observer_free(observer, reports->world->now_ms);
    }
}

static struct lockd_observer *observe(struct world *w, struct reports *reports)
{
    struct lockd_observer *o = NULL;
    assert_int_equal(engine_observe(w->engine, w->now_ms, "/ls/local/e", observed, reports, &o),
                     LOCKD_OK);
    flush(w);
    return o;
}

/* Replies with the file at `revision`.  `changed` is the revision of its last change, which may
 * be one of its access lists if `acl_generation` isn't 0. */
static void reply_file_with_acl(struct world *w, const struct wire_request *r,
                                uint64_t revision, uint64_t token, uint64_t changed,
                                const char *content, uint64_t acl_generation)
{
    reply(w, r,
          (struct wire_reply){.has_position = true,
                              .revision = revision,
                              .has_stat = true,
                              .stat = {.kind = LEASE_FILE,
                                       .instance = 7,
                                       .lock_token = token,
                                       .acl_generation = acl_generation,
                                       .revision = changed,
                                       .size = strlen(content)},
                              .has_content = true,
                              .content = {.chars = content, .size = strlen(content)}});
}

static void reply_file(struct world *w, const struct wire_request *r, uint64_t revision,
                       uint64_t token, uint64_t written, const char *content)
{
    reply_file_with_acl(w, r, revision, token, written, content, /* acl_generation= */ 0);
}

static void event_of(struct world *w, uint64_t id, enum wire_change change, uint64_t revision,
                     uint64_t token, const char *content)
{
    const size_t size = content == NULL ? 0 : strlen(content);
    notify_event(w, id,
                 (struct wire_event){.change = change,
                                     .revision = revision,
                                     .first_revision = revision,
                                     .count = 1,
                                     .instance = 7,
                                     .generation = 2,
                                     .size = change == WIRE_WRITTEN ? size + 1 : 0,
                                     .session = 1,
                                     .mode = LEASE_EXCLUSIVE,
                                     .token = token,
                                     .wants_content = true,
                                     .has_content = content != NULL,
                                     .content = {.chars = content, .size = size}});
}

/* Begins to observe at revision 10, without a leader.  Returns the id of the watch. */
static uint64_t observe_no_leader(struct world *w, struct reports *reports)
{
    struct wire_request r;
    observe(w, reports);
    connect_to_master(w);
    r = expect(w, OP_NODE_GET);
    reply(w, &r,
          (struct wire_reply){.error = WIRE_NO_NODE, .has_position = true, .revision = 10});
    assert_string_equal(reports->text, "0=;");
    r = expect(w, OP_WATCH_ADD);
    assert_int_equal(r.watches[0].from, 10);
    const uint64_t id = r.watches[0].watch;
    reply_ok(w, &r);
    reports->text[0] = 0;
    return id;
}

static void test_observe(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reports reports = {.text = ""};
    const uint64_t id = observe_no_leader(w, &reports);
    event_of(w, id, WIRE_CREATED, 11, 0, "");
    event_of(w, id, WIRE_GRANTED, 11, 11, NULL);
    assert_string_equal(reports.text, "");
    event_of(w, id, WIRE_WRITTEN, 12, 0, "a");
    event_of(w, id, WIRE_WRITTEN, 13, 0, "a2");
    event_of(w, id, WIRE_RELEASED, 14, 11, NULL);
    event_of(w, id, WIRE_WRITTEN, 15, 0, "not by a leader");
    event_of(w, id, WIRE_GRANTED, 16, 16, NULL);
    event_of(w, id, WIRE_WRITTEN, 17, 0, "b");
    /* When the lock passes to the next holder, value "b" is never reported with its token. */
    event_of(w, id, WIRE_RELEASED, 18, 16, NULL);
    event_of(w, id, WIRE_GRANTED, 18, 18, NULL);
    event_of(w, id, WIRE_WRITTEN, 19, 0, "c");
    event_of(w, id, WIRE_DELETED, 20, 0, NULL);
    assert_string_equal(reports.text, "11=a;11=a2;0=;16=b;0=;18=c;0=;");
    world_free(w);
}

/* The first read shows a holder that hasn't written its value yet. */
static void test_observe_before_write(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reports reports = {.text = ""};
    struct wire_request r;
    observe(w, &reports);
    connect_to_master(w);
    r = expect(w, OP_NODE_GET);
    reply_file(w, &r, 30, 25, 20, "old");
    assert_string_equal(reports.text, "0=;");
    r = expect(w, OP_WATCH_ADD);
    const uint64_t id = r.watches[0].watch;
    event_of(w, id, WIRE_WRITTEN, 20, 0, "old"); /* The read included it. */
    reply_ok(w, &r);
    event_of(w, id, WIRE_WRITTEN, 31, 0, "new");
    assert_string_equal(reports.text, "0=;25=new;");
    world_free(w);
}

/* The last change of the file came after the grant, but may be one of its access lists.  Then
 * the events since the grant show whether the holder has written the file. */
static void test_observe_changed_acl(void **state)
{
    (void)state;
    static const struct {
        enum wire_change change; /* After the grant. */
        uint64_t revision;
        const char *reported, *then;
    } rows[] = {
        {WIRE_NO_CHANGE, 0, "0=;", "0=;25=new;"},
        {WIRE_WRITTEN, 26, "25=old;", "25=old;25=new;"},
        /* History doesn't have the grant any more. */
        {WIRE_GAP, 27, "25=old;", "25=old;25=new;"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct world *w = world_new("10.0.0.1");
        struct reports reports = {.text = ""};
        observe(w, &reports);
        connect_to_master(w);
        struct wire_request r = expect(w, OP_NODE_GET);
        reply_file_with_acl(w, &r, 30, 25, 28, "old", /* acl_generation= */ 1);
        assert_string_equal(reports.text, "");
        r = expect(w, OP_WATCH_ADD);
        const uint64_t id = r.watches[0].watch;
        assert_int_equal(r.watches[0].from, 24);
        char add_id[32]; /* The next request overwrites it. */
        struct wire_request add = {.method = r.method,
                                   .id = {.chars = add_id, .size = r.id.size}};
        assert_true(r.id.size <= sizeof add_id);
        memcpy(add_id, r.id.chars, r.id.size);
        advance(w, 50);
        r = expect(w, OP_NODE_GET); /* An answer before the watch is set doesn't count. */
        reply_file_with_acl(w, &r, 30, 25, 28, "old", /* acl_generation= */ 1);
        assert_string_equal(reports.text, "");
        if (rows[i].change != WIRE_GAP) {
            event_of(w, id, WIRE_GRANTED, 25, 25, NULL);
        }
        if (rows[i].change != WIRE_NO_CHANGE) {
            event_of(w, id, rows[i].change, rows[i].revision, 0, "old");
        }
        reply_ok(w, &add);
        advance(w, 100);
        r = expect(w, OP_NODE_GET);
        reply_file_with_acl(w, &r, 30, 25, 28, "old", /* acl_generation= */ 1);
        assert_string_equal(reports.text, rows[i].reported);
        event_of(w, id, WIRE_WRITTEN, 31, 0, "new");
        assert_string_equal(reports.text, rows[i].then);
        expect_nothing(w);
        world_free(w);
    }
}

/* The file is read again after an event without its content, a gap, and a coalesced event.  If
 * the answer is too old, the read is repeated. */
static void test_observe_reads_again(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reports reports = {.text = ""};
    struct wire_request r;
    const uint64_t id = observe_no_leader(w, &reports);
    event_of(w, id, WIRE_GRANTED, 11, 11, NULL);
    event_of(w, id, WIRE_WRITTEN, 12, 0, NULL);
    r = expect(w, OP_NODE_GET);
    event_of(w, id, WIRE_WRITTEN, 13, 0, "small");
    reply_file(w, &r, 12, 11, 12, "large");
    assert_string_equal(reports.text, "");
    advance(w, 50);
    r = expect(w, OP_NODE_GET);
    reply_file(w, &r, 13, 11, 13, "small");
    assert_string_equal(reports.text, "11=small;");

    notify_event(w, id,
                 (struct wire_event){
                     .change = WIRE_GAP, .revision = 40, .first_revision = 40, .count = 1});
    r = expect(w, OP_NODE_GET);
    reply_file(w, &r, 41, 11, 13, "small"); /* The same leader. */
    event_of(w, id, WIRE_WRITTEN, 41, 0, "old news");
    notify_event(w, id,
                 (struct wire_event){.change = WIRE_RELEASED,
                                     .revision = 45,
                                     .instance = 7,
                                     .first_revision = 42,
                                     .count = 3,
                                     .session = 1,
                                     .mode = LEASE_EXCLUSIVE,
                                     .token = 43});
    r = expect(w, OP_NODE_GET);
    reply_file(w, &r, 45, 0, 44, "gone");
    assert_string_equal(reports.text, "11=small;0=;");
    world_free(w);
}

/* The gap hides a grant.  Without a read, the next write would count as the former leader's. */
static void test_observe_without_memory_for_a_read(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reports reports = {.text = ""};
    const uint64_t id = observe_no_leader(w, &reports);
    event_of(w, id, WIRE_GRANTED, 11, 11, NULL);
    event_of(w, id, WIRE_WRITTEN, 12, 0, "old");
    const struct wire_notification gap = {
        .notice = WIRE_WATCH_EVENT, .watch = id, .event = {.change = WIRE_GAP, .revision = 40}};
    starve_begin(1);
    watches_notified(w->engine, w->now_ms, &gap);
    assert_true(starve_end());
    event_of(w, id, WIRE_WRITTEN, 41, 0, "new");
    assert_string_equal(reports.text, "11=old;");

    struct wire_request r = expect(w, OP_WATCH_REMOVE);
    reply_ok(w, &r);
    r = expect(w, OP_WATCH_ADD);
    assert_true(r.watches[0].from <= 12);
    const uint64_t again = r.watches[0].watch;
    reply_ok(w, &r);
    notify_event(w, again, (struct wire_event){.change = WIRE_GAP, .revision = 41});
    r = expect(w, OP_NODE_GET);
    reply_file(w, &r, 41, 40, 41, "new");
    assert_string_equal(reports.text, "11=old;40=new;");
    world_free(w);
}

/* After a fail-over the observer resumes where it was.  It is then freed within its callback,
 * and another one during its first read. */
static void test_observe_over_fail_over(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reports reports = {.text = "", .world = w};
    struct wire_request r;
    uint64_t id = observe_no_leader(w, &reports);
    event_of(w, id, WIRE_GRANTED, 11, 11, NULL);
    event_of(w, id, WIRE_WRITTEN, 12, 0, "a");
    lose_link(w);
    reconnect_to_master(w);
    r = expect(w, OP_WATCH_ADD);
    id = r.watches[0].watch;
    assert_int_equal(r.watches[0].from, 11);
    event_of(w, id, WIRE_WRITTEN, 12, 0, "a");
    event_of(w, id, WIRE_RELEASED, 13, 11, NULL);
    reply_ok(w, &r);
    reports.free_next = true;
    event_of(w, id, WIRE_GRANTED, 14, 14, NULL);
    event_of(w, id, WIRE_WRITTEN, 15, 0, "b");
    assert_string_equal(reports.text, "11=a;0=;14=b;");
    r = expect(w, OP_WATCH_REMOVE);
    engine_observer_free(observe(w, &reports), w->now_ms); /* While it reads. */
    world_free(w);
}

/* A wiped cell is at a lower revision, and its leader has the token of the earlier one. */
static void test_observe_new_cell(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reports reports = {.text = ""};
    const uint64_t id = observe_no_leader(w, &reports);
    event_of(w, id, WIRE_GRANTED, 11, 11, NULL);
    event_of(w, id, WIRE_WRITTEN, 12, 0, "a");
    event_of(w, id, WIRE_CONTENDED, 50, 0, NULL);
    lose_link(w);
    reconnect_to_new_cell(w);
    struct wire_request r = expect(w, OP_WATCH_ADD);
    reply_ok_at(w, &r, 12);
    r = expect(w, OP_NODE_GET);
    reply_file(w, &r, 12, 11, 12, "b");
    assert_string_equal(reports.text, "11=a;11=b;");
    world_free(w);
}

/* A final error is reported once, and ends the observer's reads. */
static void test_observe_refused(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_observer *o = NULL;
    assert_int_equal(engine_observe(w->engine, w->now_ms, "/ls/other/e", NULL, NULL, &o),
                     LOCKD_OK);
    connect_to_master(w);
    struct wire_request r = expect(w, OP_NODE_GET);
    reply_error(w, &r, WIRE_OVERLOADED); /* Not final. */
    advance(w, 50);
    r = expect(w, OP_NODE_GET);
    reply_error(w, &r, WIRE_BAD_NAME);
    struct lockd_leader *leader = engine_observer_next(o, w->now_ms);
    assert_non_null(leader);
    assert_int_equal(leader->rc, LOCKD_E_BAD_NAME);
    lockd_leader_free(leader);
    advance(w, 5000);
    assert_null(engine_observer_next(o, w->now_ms));
    engine_observer_free(o, w->now_ms);
    world_free(w);
}

/* Without a callback, the program polls and gets only the newest leader. */
static void test_observe_by_polling(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct lockd_observer *o = NULL;
    assert_int_equal(engine_observe(w->engine, w->now_ms, "/ls/local/e", NULL, NULL, &o),
                     LOCKD_OK);
    connect_to_master(w);
    assert_null(engine_observer_next(o, w->now_ms));
    struct wire_request r = expect(w, OP_NODE_GET);
    reply_file(w, &r, 30, 25, 28, "a");
    r = expect(w, OP_WATCH_ADD);
    reply_ok(w, &r);
    event_of(w, r.watches[0].watch, WIRE_WRITTEN, 31, 0, "b");
    struct lockd_leader *leader = engine_observer_next(o, w->now_ms);
    assert_non_null(leader);
    assert_int_equal(leader->token, 25);
    assert_int_equal(leader->revision, 31);
    assert_string_equal(leader->value, "b");
    lockd_leader_free(leader);
    assert_null(engine_observer_next(o, w->now_ms));
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_campaign),
        cmocka_unit_test(test_proclaim_lost_before_release),
        cmocka_unit_test(test_campaign_over_fail_overs),
        cmocka_unit_test(test_campaign_that_fails),
        cmocka_unit_test(test_campaign_cancelled),
        cmocka_unit_test(test_campaign_without_session),
        cmocka_unit_test(test_campaign_in_jeopardy),
        cmocka_unit_test(test_observe),
        cmocka_unit_test(test_observe_before_write),
        cmocka_unit_test(test_observe_changed_acl),
        cmocka_unit_test(test_observe_reads_again),
        cmocka_unit_test(test_observe_without_memory_for_a_read),
        cmocka_unit_test(test_observe_over_fail_over),
        cmocka_unit_test(test_observe_new_cell),
        cmocka_unit_test(test_observe_refused),
        cmocka_unit_test(test_observe_by_polling),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
