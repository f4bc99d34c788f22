/* SPDX-License-Identifier: Apache-2.0
 *
 * test_watch.c -- watches: setting in pages, resuming after lost connections and fail-overs,
 * slow programs, and freeing in any state.
 */
#include "tests/unit/libclient/engine/support.h"

enum { EVENTS_MAX = 4096 };

/* The events that a watch has reported. */
struct reported {
    uint64_t revisions[EVENTS_MAX];
    enum lockd_change changes[EVENTS_MAX];
    size_t count;
    char content[16];
    bool free_next; /* Free the watch within the callback. */
    struct world *world;
};

static void on_told(void *context, struct lockd_watch *watch, const struct lockd_event *event)
{
    struct reported *t = context;
    assert_true(t->count < EVENTS_MAX);
    t->revisions[t->count] = event->revision;
    t->changes[t->count++] = event->change;
    if (event->content != NULL) {
        snprintf(t->content, sizeof t->content, "%s", (const char *)event->content);
    }
    if (t->free_next) {
        engine_watch_free(watch, t->world->now_ms);
    }
}

static struct lockd_watch *watch(struct world *w, struct reported *t, struct outcome *o)
{
    const struct lockd_watch_options options = {
        .size = sizeof options, .content = true, .told = on_told, .context = t};
    struct lockd_watch *watch = NULL;
    assert_int_equal(
        engine_watch(w->engine, w->now_ms, "/ls/local/f", &options, 5000, done, o, &watch),
        LOCKD_OK);
    flush(w);
    return watch;
}

/* Expects a request that sets one watch. */
static struct wire_watch expect_add(struct world *w, struct wire_request *ret_request)
{
    *ret_request = expect(w, OP_WATCH_ADD);
    assert_int_equal(ret_request->watches_count, 1);
    return ret_request->watches[0];
}

/* Sets a watch at revision 10. */
static struct lockd_watch *watch_set(struct world *w, struct reported *t, uint64_t *ret_id)
{
    struct outcome o = {.times = 0};
    struct wire_request r;
    struct lockd_watch *set = watch(w, t, &o);
    if (w->link == 0) {
        connect_to_master(w);
    }
    *ret_id = expect_add(w, &r).watch;
    reply_ok(w, &r);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_OK);
    return set;
}

static void notify_written(struct world *w, uint64_t id, uint64_t revision)
{
    notify_event(w, id,
                 (struct wire_event){.change = WIRE_WRITTEN,
                                     .revision = revision,
                                     .count = 1,
                                     .first_revision = revision,
                                     .instance = 7,
                                     .generation = 2,
                                     .size = 1,
                                     .wants_content = true,
                                     .has_content = true,
                                     .content = {.chars = "x", .size = 1}});
}

static void notify_gap(struct world *w, uint64_t id, uint64_t revision)
{
    notify_event(
        w, id,
        (struct wire_event){
            .change = WIRE_GAP, .revision = revision, .first_revision = revision, .count = 1});
}

static void test_events_and_progress(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reported t = {.count = 0};
    struct outcome o = {.times = 0};
    struct wire_request r;
    struct lockd_watch *set = watch(w, &t, &o);
    connect_to_master(w);
    const struct wire_watch entry = expect_add(w, &r);
    assert_int_equal(entry.scope, WIRE_SCOPE_NODE);
    assert_int_equal(entry.watched, WIRE_WATCHED_ALL);
    assert_int_equal(entry.from, LEASE_ANY);
    assert_int_equal(entry.if_instance, LEASE_ANY);
    assert_true(entry.content && !entry.old);
    assert_false(engine_watch_current(set));
    const uint64_t id = entry.watch;
    reply_ok(w, &r);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.revision, 10);
    assert_true(engine_watch_current(set));
    assert_int_equal(engine_watch_revision(set), 10);
    notify_written(w, id, 11);
    notify_written(w, id + 1, 12); /* For an unknown id. */
    notify_written(w, id, 13);
    assert_int_equal(t.count, 2);
    assert_int_equal(t.revisions[1], 13);
    assert_string_equal(t.content, "x");
    notify_progress(w, 20);
    assert_int_equal(engine_watch_revision(set), 20);
    assert_ptr_equal(engine_watch_after(w->engine, NULL), set);
    assert_null(engine_watch_after(w->engine, set));
    engine_watch_free(set, w->now_ms);
    r = expect(w, OP_WATCH_REMOVE);
    assert_int_equal(r.unwatch_count, 1);
    assert_int_equal(r.removed_watches[0], id);
    notify_written(w, id, 21); /* It was sent before the removal. */
    reply_ok(w, &r);
    assert_int_equal(t.count, 2);
    world_free(w);
}

/* The watch resumes after the last complete revision.  If the last one may be incomplete, it
 * resumes before that, and skips the events already received. */
static void test_resume(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reported t = {.count = 0};
    struct wire_request r;
    uint64_t id;
    struct lockd_watch *set = watch_set(w, &t, &id);
    lose_link(w);
    assert_false(engine_watch_current(set));
    reconnect_to_master(w);
    struct wire_watch entry = expect_add(w, &r);
    assert_int_equal(entry.from, 10);
    assert_int_not_equal(entry.watch, id);
    id = entry.watch;
    notify_written(w, id, 12); /* Events may arrive before the answer. */
    reply_ok_at(w, &r, 30);
    notify_written(w, id, 14);
    notify_written(w, id, 14);
    lose_link(w);
    reconnect_to_master(w);
    entry = expect_add(w, &r);
    assert_int_equal(entry.from, 13);
    reply_ok_at(w, &r, 30);
    for (int i = 0; i < 3; i++) {
        notify_written(w, entry.watch, 14);
    }
    notify_written(w, entry.watch, 15);
    assert_int_equal(t.count, 5);
    assert_int_equal(t.revisions[3], 14);
    assert_int_equal(t.revisions[4], 15);
    notify_progress(w, 40);
    lose_link(w);
    reconnect_to_master(w);
    entry = expect_add(w, &r);
    assert_int_equal(entry.from, 40);
    world_free(w);
}

static void test_gap(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reported t = {.count = 0};
    struct wire_request r;
    uint64_t id;
    watch_set(w, &t, &id);
    lose_link(w);
    reconnect_to_master(w);
    id = expect_add(w, &r).watch;
    notify_gap(w, id, 50);
    reply_ok_at(w, &r, 60);
    notify_written(w, id, 55);
    notify_gap(w, id, 5); /* The cell was restored from an older state. */
    assert_int_equal(t.count, 3);
    assert_int_equal(t.changes[0], LOCKD_GAP);
    assert_int_equal(t.revisions[0], 50);
    assert_int_equal(t.changes[2], LOCKD_GAP);
    lose_link(w);
    reconnect_to_master(w);
    assert_int_equal(expect_add(w, &r).from, 5);
    world_free(w);
}

/* A wiped cell can't know that the watch's revision isn't one of its own. */
static void test_new_cell(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reported t = {.count = 0};
    struct wire_request r;
    uint64_t id;
    watch_set(w, &t, &id);
    lose_link(w);
    reconnect_to_new_cell(w);
    assert_int_equal(expect_add(w, &r).from, LEASE_ANY);
    reply_ok_at(w, &r, 60);
    assert_int_equal(t.count, 1);
    assert_int_equal(t.changes[0], LOCKD_GAP);
    assert_int_equal(t.revisions[0], 60);
    world_free(w);
}

/* The old master ends all watches, and names the new master. */
static void test_end(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct reported t = {.count = 0};
    struct wire_request r;
    uint64_t id;
    struct lockd_watch *set = watch_set(w, &t, &id);
    const char *master = strcmp(engine_request(w->engine)->address, "10.0.0.1:7400") == 0
                             ? "10.0.0.2:7400"
                             : "10.0.0.1:7400";
    const struct wire_notification end = {.notice = WIRE_WATCH_END,
                                          .master = {.chars = master, .size = strlen(master)},
                                          .master_id = 2};
    notify(w, &end);
    assert_false(engine_watch_current(set));
    assert_string_equal(engine_request(w->engine)->address, master);
    connect_to_master(w);
    id = expect_add(w, &r).watch;
    reply_ok(w, &r);
    assert_true(engine_watch_current(set));

    /* No new master is known, so the client probes the same replica, which is elected again. */
    const struct wire_notification lost = {.notice = WIRE_WATCH_END};
    notify(w, &lost);
    notify_written(w, id, 12);
    assert_int_equal(t.count, 0);
    while (!next_request(w, &r)) {
        advance(w, 10);
    }
    assert_int_equal(r.method, OP_CELL_STATUS);
    reply_status(w, &r, /* serving= */ true, NULL, 131073);
    assert_int_not_equal(expect_add(w, &r).watch, id);
    world_free(w);
}

/* The replica is deposed, elected again, sets a watch, and is deposed again.  All that happens
 * before the client receives the first watch.end. */
static void test_end_twice(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reported t = {.count = 0};
    struct outcome o = {.times = 0};
    struct wire_request r;
    uint64_t id;
    watch_set(w, &t, &id);
    struct lockd_watch *second = watch(w, &t, &o);
    expect_add(w, &r);
    const struct wire_notification end = {.notice = WIRE_WATCH_END};
    notify(w, &end);
    reply_ok(w, &r);
    notify(w, &end);
    assert_false(engine_watch_current(second));
    while (!next_request(w, &r)) {
        advance(w, 10);
    }
    reply_status(w, &r, /* serving= */ true, NULL, 131073);
    assert_int_equal(expect(w, OP_WATCH_ADD).watches_count, 2);
    world_free(w);
}

/* Many watches are set in pages, each watch once.  Only a few pages are unanswered at a
 * time. */
static void test_pages(void **state)
{
    (void)state;
    enum { COUNT = 5500 };
    struct world *w = world_new("10.0.0.1");
    struct reported t = {.count = 0};
    struct outcome o = {.times = 0};
    struct wire_request r;
    for (int i = 0; i < COUNT; i++) {
        watch(w, &t, &o);
    }
    connect_to_master(w);
    for (int round = 0; round < 2; round++) {
        uint32_t set = 0;
        int pages = 0;
        while (next_request(w, &r)) {
            assert_int_equal(r.method, OP_WATCH_ADD);
            assert_int_equal(r.watches_count, set < 5000 ? 1000 : 500);
            set += r.watches_count;
            pages++;
            reply_ok(w, &r);
        }
        assert_int_equal(pages, 6);
        assert_int_equal(set, COUNT);
        lose_link(w);
        reconnect_to_master(w);
    }
    assert_int_equal(o.times, COUNT);
    /* Without answers, only four pages are sent. */
    int under_way = 0;
    while (next_request(w, &r)) {
        under_way++;
    }
    assert_int_equal(under_way, 4);
    world_free(w);
}

/* If a page is refused, each of its watches is set alone. */
static void test_refused(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reported t = {.count = 0};
    struct outcome outcomes[3] = {{.times = 0}};
    struct lockd_watch *watches[3];
    struct wire_request r;
    for (int i = 0; i < 3; i++) {
        watches[i] = watch(w, &t, &outcomes[i]);
    }
    connect_to_master(w);
    r = expect(w, OP_WATCH_ADD);
    assert_int_equal(r.watches_count, 3);
    reply_error(w, &r, WIRE_BAD_NAME);
    for (int i = 0; i < 3; i++) {
        expect_add(w, &r);
        if (i == 1) {
            reply_error(w, &r, WIRE_BAD_NAME);
        } else {
            reply_ok(w, &r);
        }
    }
    assert_int_equal(outcomes[0].rc, LOCKD_OK);
    assert_int_equal(outcomes[1].times, 1);
    assert_int_equal(outcomes[1].rc, LOCKD_E_BAD_NAME);
    assert_true(engine_watch_current(watches[2]));
    engine_watch_free(watches[1], w->now_ms);
    expect_nothing(w);

    /* After a watch has been set once, a refusal is retried. */
    lose_link(w);
    reconnect_to_master(w);
    r = expect(w, OP_WATCH_ADD);
    assert_int_equal(r.watches_count, 2); /* Set before, so they share a page again. */
    reply_error(w, &r, WIRE_OVERLOADED);
    expect_nothing(w);
    advance(w, 1000);
    r = expect(w, OP_WATCH_ADD);
    assert_int_equal(r.watches_count, 2);
    reply_ok(w, &r);
    assert_true(engine_watch_current(watches[0]) && engine_watch_current(watches[2]));
    world_free(w);
}

/* An overloaded cell suggests when to retry.  A new watch waits for that, unless its deadline is
 * earlier. */
static void test_overloaded(void **state)
{
    (void)state;
    enum { SOON = 40, LATE = 600000 };
    struct world *w = world_new("10.0.0.1");
    struct reported t = {.count = 0};
    struct outcome outcomes[2] = {{.times = 0}};
    struct wire_request r;
    for (int i = 0; i < 2; i++) {
        (void)watch(w, &t, &outcomes[i]);
        if (i == 0) {
            connect_to_master(w);
        }
        expect_add(w, &r);
        reply(w, &r, (struct wire_reply){.error = WIRE_OVERLOADED, .retry_ms = SOON});
        advance(w, SOON - 1);
        expect_nothing(w);
        advance(w, SOON + 1);
        expect_add(w, &r);
        assert_int_equal(outcomes[i].times, 0);
        if (i == 0) {
            reply_ok(w, &r);
        } else {
            reply(w, &r, (struct wire_reply){.error = WIRE_OVERLOADED, .retry_ms = LATE});
        }
        assert_int_equal(outcomes[i].times, 1);
    }
    assert_int_equal(outcomes[0].rc, LOCKD_OK);
    assert_int_equal(outcomes[1].rc, LOCKD_E_OVERLOADED);
    world_free(w);
}

/* If the program takes events slowly, the queue fills up.  The rest comes from the cell's
 * history later. */
static void test_full_queue(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct outcome o = {.times = 0};
    struct wire_request r;
    struct lockd_watch *set = NULL;
    assert_int_equal(
        engine_watch(w->engine, w->now_ms, "/ls/local/f", NULL, 5000, done, &o, &set),
        LOCKD_OK);
    connect_to_master(w);
    uint64_t id = expect_add(w, &r).watch;
    reply_ok(w, &r);
    for (uint64_t i = 0; i < ENGINE_WATCH_EVENTS; i++) {
        notify_written(w, id, 11 + i);
    }
    expect_nothing(w);
    const uint64_t last = 10 + ENGINE_WATCH_EVENTS;
    notify_written(w, id, last + 1);
    r = expect(w, OP_WATCH_REMOVE);
    assert_int_equal(r.removed_watches[0], id);
    notify_written(w, id, last + 2);
    notify_progress(w, last + 9);
    reply_ok(w, &r);
    assert_false(engine_watch_current(set));
    for (uint64_t i = 0; i < ENGINE_WATCH_EVENTS; i++) {
        expect_nothing(w);
        struct lockd_event *event = engine_watch_next(set, w->now_ms);
        assert_non_null(event);
        assert_int_equal(event->revision, 11 + i);
        assert_int_equal(engine_watch_revision(set), 11 + i);
        lockd_event_free(event);
    }
    const struct wire_watch entry = expect_add(w, &r);
    assert_int_equal(entry.from, last - 1); /* The event of `last` is skipped. */
    assert_null(engine_watch_next(set, w->now_ms));
    notify_written(w, entry.watch, last);
    notify_written(w, entry.watch, last + 1);
    reply_ok_at(w, &r, last + 9);
    struct lockd_event *event = engine_watch_next(set, w->now_ms);
    assert_int_equal(event->revision, last + 1);
    lockd_event_free(event);
    assert_null(engine_watch_next(set, w->now_ms));
    assert_true(engine_watch_current(set));
    world_free(w);
}

/* The same with a callback. */
static void test_full_queue_with_callback(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reported t = {.count = 0};
    struct wire_request r;
    uint64_t id;
    watch_set(w, &t, &id);
    struct wire_buffer b = {.data = NULL};
    const struct wire_event event = {.change = WIRE_DELETED,
                                     .count = 1,
                                     .instance = 7,
                                     .kind = LEASE_FILE,
                                     .name = {.chars = "/ls/local/f", .size = 11}};
    for (uint64_t i = 0; i < 2 * ENGINE_WATCH_EVENTS; i++) {
        struct wire_event next = event;
        next.revision = next.first_revision = 11 + i;
        wire_print_event_head(&b, id);
        wire_print_event_tail(&b, &next);
    }
    engine_received(w->engine, w->now_ms, w->link, b.data, b.size);
    wire_buffer_free(&b);
    flush(w);
    assert_int_equal(t.count, ENGINE_WATCH_EVENTS);
    advance(w, 0);
    expect(w, OP_WATCH_REMOVE);
    assert_int_equal(expect_add(w, &r).from, 9 + ENGINE_WATCH_EVENTS);
    world_free(w);
}

static void test_free_in_each_state(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reported t = {.count = 0, .world = w};
    struct outcome o = {.times = 0};
    struct wire_request r;
    uint64_t id;
    /* Before it is sent. */
    engine_watch_free(watch(w, &t, &o), w->now_ms);
    flush(w);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_E_CLOSED);
    assert_int_equal(engine_request(w->engine)->link, 0);
    /* While it is being set. */
    struct lockd_watch *set = watch(w, &t, &o);
    connect_to_master(w);
    id = expect_add(w, &r).watch;
    engine_watch_free(set, w->now_ms);
    notify_written(w, id, 11);
    expect_nothing(w);
    reply_ok(w, &r);
    r = expect(w, OP_WATCH_REMOVE);
    assert_int_equal(r.removed_watches[0], id);
    assert_int_equal(o.times, 2);
    /* Within its callback, with an untaken event. */
    set = watch_set(w, &t, &id);
    t.free_next = true;
    struct wire_buffer b = {.data = NULL};
    const struct wire_event event = {.change = WIRE_DELETED,
                                     .revision = 12,
                                     .count = 1,
                                     .first_revision = 12,
                                     .instance = 7,
                                     .kind = LEASE_FILE,
                                     .name = {.chars = "/ls/local/f", .size = 11}};
    for (int i = 0; i < 2; i++) {
        wire_print_event_head(&b, id);
        wire_print_event_tail(&b, &event);
    }
    engine_received(w->engine, w->now_ms, w->link, b.data, b.size);
    wire_buffer_free(&b);
    flush(w);
    assert_int_equal(t.count, 1);
    r = expect(w, OP_WATCH_REMOVE);
    assert_int_equal(r.removed_watches[0], id);
    /* After the connection is lost. */
    t.free_next = false;
    set = watch_set(w, &t, &id);
    lose_link(w);
    engine_watch_free(set, w->now_ms);
    flush(w);
    assert_int_equal(engine_request(w->engine)->link, 0);
    world_free(w);
}

static void test_deadline(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reported t = {.count = 0};
    struct outcome o = {.times = 0};
    struct lockd_watch *set = watch(w, &t, &o);
    refuse_until(w, w->now_ms + 5000);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_E_UNAVAILABLE);
    assert_int_equal(engine_request(w->engine)->link, 0);
    assert_false(engine_watch_current(set));
    assert_ptr_equal(engine_watch_after(w->engine, NULL), set);
    engine_close(w->engine, w->now_ms);
    world_free(w);
}

/* If there are only watches, the client still probes a silent master, and leaves it. */
static void test_silent_master(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct reported t = {.count = 0};
    struct wire_request r;
    uint64_t id;
    watch_set(w, &t, &id);
    /* Progress notifications make a probe unnecessary.  The test ends before the client
     * requests the list of members. */
    for (int i = 0; i < 4; i++) {
        advance(w, 5000);
        notify_progress(w, 10);
        expect_nothing(w);
    }
    const uint64_t link = w->link;
    advance(w, 6000 - 1);
    expect_nothing(w);
    advance(w, 1);
    r = expect(w, OP_CELL_STATUS);
    advance(w, 299);
    assert_int_equal(engine_request(w->engine)->link, link);
    advance(w, 1);
    reconnect_to_master(w);
    expect_add(w, &r);
    world_free(w);
}

/* The client leaves a replica that sends malformed events. */
static void test_malformed_event(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1,10.0.0.2");
    struct reported t = {.count = 0};
    uint64_t id;
    watch_set(w, &t, &id);
    const uint64_t link = w->link;
    const char *line = "{\"jsonrpc\":\"2.0\",\"method\":\"watch.event\",\"params\":7}\n";
    engine_received(w->engine, w->now_ms, w->link, line, strlen(line));
    flush(w);
    assert_int_not_equal(engine_request(w->engine)->link, link);
    world_free(w);
}

/* Waits until the client sets the watch again.  Returns how long that took. */
static uint64_t wait_for_add(struct world *w, struct wire_request *ret_request)
{
    const uint64_t since_ms = w->now_ms;
    for (;;) {
        if (!next_request(w, ret_request)) {
            assert_true(w->now_ms - since_ms < 60000);
            advance(w, 10);
        } else if (ret_request->method == OP_WATCH_ADD) {
            return w->now_ms - since_ms;
        } else {
            reply_status(w, ret_request, /* serving= */ true, NULL, 65537);
        }
    }
}

/* After the right to read is revoked, the pauses between attempts grow.  Once it is granted
 * again, they start from the shortest. */
static void test_denied(void **state)
{
    (void)state;
    struct world *w = world_new("10.0.0.1");
    struct reported t = {.count = 0};
    struct wire_request r;
    uint64_t id = 0;
    watch_set(w, &t, &id);
    for (int times = 0; times < 2; times++) {
        lose_link(w);
        reconnect_to_master(w);
        (void)wait_for_add(w, &r);
        for (uint32_t refused = 0; refused < 9; refused++) {
            const uint64_t longest_ms = UINT64_C(1000) << (refused < 5 ? refused : 5);
            reply_error(w, &r, WIRE_DENIED);
            const uint64_t pause_ms = wait_for_add(w, &r);
            assert_true(pause_ms >= longest_ms / 2 && pause_ms <= longest_ms + 10);
        }
        reply_ok(w, &r);
    }
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_events_and_progress),
        cmocka_unit_test(test_resume),
        cmocka_unit_test(test_gap),
        cmocka_unit_test(test_new_cell),
        cmocka_unit_test(test_end),
        cmocka_unit_test(test_end_twice),
        cmocka_unit_test(test_pages),
        cmocka_unit_test(test_refused),
        cmocka_unit_test(test_overloaded),
        cmocka_unit_test(test_denied),
        cmocka_unit_test(test_full_queue),
        cmocka_unit_test(test_full_queue_with_callback),
        cmocka_unit_test(test_free_in_each_state),
        cmocka_unit_test(test_deadline),
        cmocka_unit_test(test_silent_master),
        cmocka_unit_test(test_malformed_event),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
