/* SPDX-License-Identifier: Apache-2.0
 *
 * Watches: which events a client receives, in which order, and which gaps.
 */
#include "tests/unit/lockd/core/watching.h"

/* -------------------------------------------------------------------- scopes */

/* d and d/f exist.  Each revision has one change: d/f is written, locked, awaited, handed
 * over and released, then d/g and d/g/h are created, then d/f is deleted. */
static const struct {
    const char *name;
    enum wire_scope scope;
    uint32_t watched;
    const char *received; /* The revisions that the watch reports. */
} scope_cases[] = {
    {W("d/f"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL, "1234458"},
    {W("d/f"), WIRE_SCOPE_NODE, WIRE_WATCH_CONTENT, "1"},
    {W("d/f"), WIRE_SCOPE_NODE, WIRE_WATCH_LOCK, "2445"},
    {W("d/f"), WIRE_SCOPE_NODE, WIRE_WATCH_CONFLICT, "3"},
    {W("d/f"), WIRE_SCOPE_NODE, WIRE_WATCH_DELETE, "8"},
    {W("d/f"), WIRE_SCOPE_NODE, WIRE_WATCH_CHILD, ""},
    {W("d/f"), WIRE_SCOPE_NODE, WIRE_WATCH_ACL, ""},
    {W("d/f"), WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL, "1234458"},
    {W("d/f"), WIRE_SCOPE_CHILDREN, WIRE_WATCHED_ALL, ""},
    {W("d"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL, "68"},
    {W("d"), WIRE_SCOPE_NODE, WIRE_WATCH_CONTENT, ""},
    {W("d"), WIRE_SCOPE_CHILDREN, WIRE_WATCHED_ALL, "12344568"},
    {W("d"), WIRE_SCOPE_CHILDREN, WIRE_WATCH_CHILD, "68"},
    {W("d"), WIRE_SCOPE_CHILDREN, WIRE_WATCH_DELETE, "8"},
    {W("d"), WIRE_SCOPE_CHILDREN, WIRE_WATCH_CONTENT, "1"},
    {W("d"), WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL, "123445678"},
    {W("d"), WIRE_SCOPE_SUBTREE, WIRE_WATCH_CHILD, "678"},
    {W("d"), WIRE_SCOPE_SUBTREE, WIRE_WATCH_CONTENT, "17"},
    {W("d/g"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL, "7"},
    {W("d/g/h"), WIRE_SCOPE_NODE, WIRE_WATCH_CONTENT, "7"},
    {"/ls/local", WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL, "123445678"},
    {"/ls/local", WIRE_SCOPE_CHILDREN, WIRE_WATCHED_ALL, ""},
    {"/ls/local", WIRE_SCOPE_NODE, WIRE_WATCHED_ALL, ""},
    {W("dd"), WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL, ""},
    {W("none/at/all"), WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL, ""},
};

enum { SCOPE_CASES = sizeof scope_cases / sizeof *scope_cases };

static void change_all(struct watching *w, uint32_t m)
{
    put(w, m, 20, W("d/f"), "2");
    acquire(w->cell, m, 21, 11, W("d/f"));
    settle(w->cell);
    acquire(w->cell, m, 22, 12, W("d/f"));
    settle(w->cell);
    release(w->cell, m, 23, 11, W("d/f"), reply_to(w->cell, 21)->token);
    settle(w->cell);
    release(w->cell, m, 24, 12, W("d/f"), reply_to(w->cell, 22)->token);
    settle(w->cell);
    ask(w->cell, m, OP_NODE_CREATE, 9, 25, W("d/g"), NULL);
    settle(w->cell);
    put(w, m, 26, W("d/g/h"), "1");
    ask(w->cell, m, OP_NODE_DELETE, 9, 27, W("d/f"), NULL);
    settle(w->cell);
    assert_int_equal(outcome_of(w->cell, 27), SERVICE_DONE);
}

static void invalidation_of(const struct watching *w, uint64_t watch, char ret_told[32])
{
    size_t used = 0;
    for (uint32_t i = 0; i < w->count; i++) {
        const struct service_event *e = &w->received[i].event;
        if (e->kind == SERVICE_EVENT_CHANGE && e->watch == watch) {
            assert_int_equal(e->client, 1 + watch % 3);
            assert_true(used < 31 && e->revision - w->base < 10);
            ret_told[used++] = (char)('0' + (e->revision - w->base));
        }
    }
    ret_told[used] = '\0';
}

static void scopes(void **state)
{
    (void)state;
    uint32_t m;
    struct watching *w = start(&m);
    open_session(w->cell, m, 1, 11);
    open_session(w->cell, m, 2, 12);
    ask(w->cell, m, OP_NODE_CREATE, 9, 3, W("d"), NULL);
    put(w, m, 4, W("d/f"), "1");
    w->base = revision_of(w, m);
    for (uint32_t i = 0; i < SCOPE_CASES; i++) {
        const struct wire_watch watch =
            watch_of(i, scope_cases[i].name, scope_cases[i].scope, scope_cases[i].watched);
        set_one(w, m, 1 + i % 3, 100 + i, &watch);
    }
    change_all(w, m);
    for (uint32_t i = 0; i < SCOPE_CASES; i++) {
        char received[32];
        invalidation_of(w, i, received);
        if (strcmp(received, scope_cases[i].received) != 0) {
            fail_msg("%s, scope %d, kinds %u: %s instead of %s", scope_cases[i].name,
                     (int)scope_cases[i].scope, scope_cases[i].watched, received,
                     scope_cases[i].received);
        }
    }
    watching_free(w);
}

/* ------------------------------------------------------------------- stories */

/* All watches share one copy of a change, and each reports it once.  The events are in the
 * same output as the reply to the client that made the change. */
static void reported_once_and_shared(void **state)
{
    (void)state;
    uint32_t m;
    struct watching *w = start(&m);
    w->base = revision_of(w, m);
    struct wire_watch watch = watch_of(1, W("f"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL);
    watch.content = true;
    watch.old = true;
    set_one(w, m, 1, 1, &watch);
    set_one(w, m, 2, 2, &watch);
    assert_int_equal(reply_to(w->cell, 1)->revision, w->base);
    put(w, m, 3, W("f"), "a");
    expect(w, "1+1 created f =a <, 1+1 created f =a <");
    put(w, m, 4, W("f"), "b");
    expect(w, "1+2 written f =b <a, 1+2 written f =b <a");
    for (uint32_t i = 0; i < w->count; i += 2) {
        assert_ptr_equal(w->received[i].event.change, w->received[i + 1].event.change);
        assert_int_not_equal(w->received[i].event.client, w->received[i + 1].event.client);
    }

    watch.watch = 2; /* Sets another watch, and then that one again with another scope. */
    watch.content = false;
    watch.old = false;
    set_one(w, m, 1, 5, &watch);
    watch.watch = 1;
    watch.scope = WIRE_SCOPE_CHILDREN;
    set_one(w, m, 2, 6, &watch);
    put(w, m, 7, W("f"), "c");
    expect(w, "2+3 written f, 1+3 written f =c <b");
    assert_int_equal(status_of(w->cell, m).report.watches, 3);
    watching_free(w);
}

static void removed(void **state)
{
    (void)state;
    uint32_t m;
    struct watching *w = start(&m);
    w->base = revision_of(w, m);
    const struct wire_watch watches[] = {
        watch_of(1, W("f"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL),
        watch_of(2, W("f"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL),
    };
    submit_watches(w, m, 1, 1, watches, 2);
    remove_watch(w, m, 1, 2, 2); /* The watch is not set yet. */
    remove_watch(w, m, 2, 3, 1); /* The watch belongs to another client. */
    turn(w->cell, m);
    assert_int_equal(outcome_of(w->cell, 2), SERVICE_DONE);
    settle(w->cell);
    put(w, m, 4, W("f"), "a");
    expect(w, "1+1 created f");
    remove_watch(w, m, 1, 5, 1);
    put(w, m, 6, W("f"), "b");
    expect(w, "");
    assert_int_equal(status_of(w->cell, m).report.watches, 0);
    watching_free(w);
}

/* A watch from an earlier revision first reports the later changes, then new ones. */
static void resumed(void **state)
{
    (void)state;
    uint32_t m;
    struct watching *w = start(&m);
    w->base = revision_of(w, m);
    struct wire_watch watch = watch_of(1, W("f"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL);
    set_one(w, m, 1, 1, &watch);
    put(w, m, 2, W("f"), "a");
    put(w, m, 3, W("g"), "a");
    put(w, m, 4, W("f"), "b");
    ask(w->cell, m, OP_NODE_DELETE, 9, 5, W("g"), NULL);
    settle(w->cell);
    expect(w, "1+1 created f, 1+3 written f");

    watch = watch_of(2, "/ls/test", WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL);
    watch.from = w->base + 1;
    watch.content = true;
    set_one(w, m, 1, 6, &watch);
    assert_int_equal(reply_to(w->cell, 6)->revision, w->base + 1);
    expect(w, "2+2 created g =a, 2+3 written f =b, 2+4 deleted g =");
    put(w, m, 7, W("f"), "c");
    expect(w, "1+5 written f, 2+5 written f =c");
    watching_free(w);
}

/* A watch of one instance ends when that is deleted. */
static void pinned(void **state)
{
    (void)state;
    uint32_t m;
    struct watching *w = start(&m);
    ask(w->cell, m, OP_NODE_CREATE, 9, 1, W("d"), NULL);
    settle(w->cell);
    w->base = revision_of(w, m);
    struct wire_watch watch = watch_of(1, W("d"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL);
    watch.if_instance = reply_to(w->cell, 1)->stat.instance;
    set_one(w, m, 1, 2, &watch);
    put(w, m, 3, W("d/f"), "a");
    ask(w->cell, m, OP_NODE_DELETE, 9, 4, W("d/f"), NULL);
    settle(w->cell);
    ask(w->cell, m, OP_NODE_DELETE, 9, 5, W("d"), NULL);
    settle(w->cell);
    ask(w->cell, m, OP_NODE_CREATE, 9, 6, W("d"), NULL);
    put(w, m, 7, W("d/f"), "a");
    expect(w, "1+1 created d/f, 1+2 deleted d/f, 1+3 deleted d");

    watch.watch = 2; /* The old instance was deleted before the watch was set. */
    set_one(w, m, 1, 8, &watch);
    watch.watch = 3; /* The new instance, from a revision of the old one on. */
    watch.if_instance = reply_to(w->cell, 6)->stat.instance;
    watch.from = w->base;
    set_one(w, m, 1, 9, &watch);
    expect(w, "3+5 created d/f");
    ask(w->cell, m, OP_NODE_DELETE, 9, 10, W("d/f"), NULL);
    settle(w->cell);
    expect(w, "3+6 deleted d/f");
    watching_free(w);
}

/* There is a gap for what the history no longer has, and for revisions that don't exist. */
static void gaps(void **state)
{
    (void)state;
    struct cell *cell = cell_new(1);
    cell->history_bytes = 4096;
    replica_start(cell, 0);
    const uint32_t m = await_master(cell);
    struct watching *w = watching_new(cell);
    const uint64_t from = revision_of(w, m);
    for (uint32_t i = 0; i < 400; i++) {
        put(w, m, 1000 + i, W("f"), "a");
    }
    const uint64_t floor = lease_history_floor(service_state(cell->replica[m].s));
    assert_true(floor > from);
    w->base = floor;
    struct wire_watch watch = watch_of(1, W("none"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL);
    watch.from = from;
    set_one(w, m, 1, 1, &watch);
    expect(w, "1+0 gap");
    assert_int_equal(reply_to(cell, 1)->revision, floor);
    w->base = revision_of(w, m);
    watch.watch = 2;
    watch.from = w->base + 100;
    set_one(w, m, 1, 2, &watch);
    expect(w, "2+0 gap");
    put(w, m, 3, W("none"), "a");
    expect(w, "2+1 created none, 1+1 created none");

    /* The client is slow until the history no longer has its revision. */
    service_slow(cell->replica[m].s, 1, true);
    for (uint32_t i = 0; i < 400; i++) {
        put(w, m, 2000 + i, W("none"), "a");
    }
    expect(w, "");
    w->base = lease_history_floor(service_state(cell->replica[m].s));
    service_slow(cell->replica[m].s, 1, false);
    turn(cell, m);
    uint32_t gap_count = 0, received = 0;
    for (; w->read < w->count; w->read++) {
        const struct service_event *e = &w->received[w->read].event;
        gap_count += e->kind == SERVICE_EVENT_GAP;
        received += e->kind == SERVICE_EVENT_CHANGE ? e->count : 0;
        assert_true(e->kind == SERVICE_EVENT_CHANGE ? e->first_revision > w->base
                                                    : e->revision == w->base);
    }
    assert_int_equal(gap_count, 2);
    assert_int_equal(received, 2 * (revision_of(w, m) - w->base)); /* Both watches report all
                                                                    * other changes. */
    watching_free(w);
}

/* A client that reads slowly receives fewer events later.  Consecutive changes of one node
 * are coalesced. */
static void slow_and_coalesced(void **state)
{
    (void)state;
    uint32_t m;
    struct watching *w = start(&m);
    struct service *s = w->cell->replica[m].s;
    open_session(w->cell, m, 1, 11);
    put(w, m, 2, W("f"), "0");
    w->base = revision_of(w, m);
    struct wire_watch watch =
        watch_of(1, "/ls/test", WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL);
    watch.content = true;
    watch.old = true;
    set_one(w, m, 3, 3, &watch);
    set_one(w, m, 4, 4, &watch);
    service_slow(s, 3, true);
    service_slow(s, 4, true);
    put(w, m, 5, W("f"), "1");
    put(w, m, 6, W("f"), "2");
    put(w, m, 7, W("f"), "3");
    put(w, m, 8, W("g"), "x");
    put(w, m, 9, W("f"), "4");
    acquire(w->cell, m, 10, 11, W("f"));
    settle(w->cell);
    release(w->cell, m, 11, 11, W("f"), reply_to(w->cell, 10)->token);
    settle(w->cell);
    expect(w, "");
    service_slow(s, 3, false);
    service_slow(s, 4, false);
    w->cell->replica[m].more = true;
    settle(w->cell);
    assert_ptr_equal(w->received[0].event.change, w->received[1].event.change);
    /* The first revision of a watch is never coalesced. */
    expect(w, "1+1 written f =1 <0, 1+1 written f =1 <0, "
              "1+3 written f x2 from +2 =3 <1, 1+3 written f x2 from +2 =3 <1, "
              "1+4 created g =x <, 1+4 created g =x <, "
              "1+5 written f =4 <3, 1+5 written f =4 <3, "
              "1+7 released f x2 from +6 = <, 1+7 released f x2 from +6 = <");
    put(w, m, 12, W("f"), "5");
    expect(w, "1+8 written f =5 <4, 1+8 written f =5 <4");
    watching_free(w);
}

/* Before a reply that shows a later state, a client that is behind receives its events. */
static void events_before_a_reply(void **state)
{
    (void)state;
    uint32_t m;
    struct watching *w = start(&m);
    struct service *s = w->cell->replica[m].s;
    w->base = revision_of(w, m);
    const struct wire_watch watch =
        watch_of(1, "/ls/test", WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL);
    set_one(w, m, 1, 1, &watch);
    service_slow(s, 1, true);
    put(w, m, 2, W("f"), "1");
    open_session(w->cell, m, 3, 11); /* These replies show no state of a node. */
    keepalive(w->cell, m, 4, 11);
    settle(w->cell);
    expect(w, "");
    ask(w->cell, m, OP_NODE_GET, 1, 5, W("f"), NULL);
    settle(w->cell);
    put(w, m, 6, W("f"), "2");
    expect(w, "");
    assert_null(answer_to(w->cell, 5));
    service_slow(s, 1, false);
    turn(w->cell, m);
    expect(w, "1+1 created f");
    assert_string_equal(answer_to(w->cell, 5)->content, "1");
    settle(w->cell);
    expect(w, "1+2 written f");

    service_slow(s, 1, true);
    put_many(w, m, 20500, 1100); /* More events than a client may receive in one turn. */
    ask(w->cell, m, OP_NODE_PUT, 1, 7, W("f"), "3");
    settle(w->cell);
    service_slow(s, 1, false);
    while (answer_to(w->cell, 7) == NULL) {
        turn(w->cell, m);
    }
    assert_int_equal(w->count - w->read, 20500 + 1);
    assert_int_equal(w->received[w->count - 1].event.kind, SERVICE_EVENT_CHANGE);
    assert_int_equal(w->received[w->count - 1].event.revision, reply_to(w->cell, 7)->revision);
    w->read = w->count;
    put(w, m, 8, W("f"), "4");
    w->base = revision_of(w, m);
    expect(w, "1+0 written f");
    watching_free(w);
}

/* A client whose watches are quiet gets a sign of life every five seconds, even if nothing
 * happens in the whole cell. */
static void progress(void **state)
{
    (void)state;
    uint32_t m;
    struct watching *w = start(&m);
    put(w, m, 9, W("g"), "");
    w->base = revision_of(w, m);
    const struct wire_watch watch =
        watch_of(1, W("f"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL);
    set_one(w, m, 1, 1, &watch);
    set_one(w, m, 2, 2, &watch);
    pass(w->cell, SERVICE_PROGRESS_MS - 100);
    expect(w, "");
    pass(w->cell, 100);
    expect(w, "+0 progress, +0 progress");
    pass(w->cell, SERVICE_PROGRESS_MS);
    expect(w, "+0 progress, +0 progress");

    /* An event is a sign of life, too. */
    pass(w->cell, SERVICE_PROGRESS_MS / 2);
    put(w, m, 4, W("f"), "");
    expect(w, "1+1 created f, 1+1 created f");
    pass(w->cell, SERVICE_PROGRESS_MS - 100);
    expect(w, "");
    pass(w->cell, 100);
    expect(w, "+1 progress, +1 progress");

    /* A client that is behind must not be told that it has everything. */
    service_slow(w->cell->replica[m].s, 2, true);
    put(w, m, 5, W("f"), "");
    expect(w, "1+2 written f");
    pass(w->cell, SERVICE_PROGRESS_MS);
    expect(w, "+2 progress");
    service_slow(w->cell->replica[m].s, 2, false);
    w->cell->replica[m].more = true;
    settle(w->cell);
    expect(w, "1+2 written f");
    watching_free(w);
}

/* -------------------------------------------------------------------- ends */

static void mastership_lost(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    struct watching *w = watching_new(cell);
    pass(cell, 300);
    w->base = revision_of(w, m);
    const struct wire_watch watches[] = {
        watch_of(1, W("f"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL),
        watch_of(2, W("g"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL),
    };
    submit_watches(w, m, 1, 1, watches, 2);
    submit_watches(w, m, 2, 2, watches, 1);
    submit_watches(w, (m + 1) % 3, 3, 3, watches, 1);
    settle(cell);
    assert_int_equal(outcome_of(cell, 3), SERVICE_NOT_MASTER);
    service_slow(cell->replica[m].s, 3, true); /* A client without watches gets no events. */
    service_hand_over(cell->replica[m].s, cell->now_ms);
    submit_watches(w, m, 1, 4, watches, 1);
    pass(cell, 400);
    assert_int_equal(outcome_of(cell, 4), SERVICE_NOT_MASTER);
    assert_int_equal(w->count, 2);
    for (uint32_t i = 0; i < 2; i++) {
        assert_int_equal(w->received[i].event.kind, SERVICE_EVENT_END);
        assert_int_not_equal(w->received[i].event.master, m + 1);
    }
    assert_int_equal(w->received[0].event.client + w->received[1].event.client, 3);
    w->read = 2;

    /* Sets the watch again at the next master, from the last revision seen. */
    const uint32_t n = await_master(cell);
    assert_int_not_equal(n, m);
    put(w, n, 5, W("f"), "");
    struct wire_watch again = watches[0];
    again.from = w->base;
    set_one(w, n, 1, 6, &again);
    expect(w, "1+1 created f");
    watching_free(w);
}

static void forgotten(void **state)
{
    (void)state;
    uint32_t m;
    struct watching *w = start(&m);
    w->base = revision_of(w, m);
    const struct wire_watch watch =
        watch_of(1, W("f"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL);
    set_one(w, m, 1, 1, &watch);
    set_one(w, m, 2, 2, &watch);
    submit_watches(w, m, 3, 3, &watch, 1);
    service_disconnected(w->cell->replica[m].s, 1);
    service_disconnected(w->cell->replica[m].s, 3);
    put(w, m, 4, W("f"), "");
    assert_null(answer_to(w->cell, 3));
    expect(w, "1+1 created f");
    assert_int_equal(w->received[0].event.client, 2);
    watching_free(w);
}

static void refused(void **state)
{
    (void)state;
    struct cell *cell = cell_new(1);
    cell->watches_max = 3;
    replica_start(cell, 0);
    const uint32_t m = await_master(cell);
    struct watching *w = watching_new(cell);
    struct wire_watch watches[WIRE_WATCHES_MAX + 1];
    for (uint32_t i = 0; i <= WIRE_WATCHES_MAX; i++) {
        watches[i] = watch_of(i, W("f"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL);
    }
    submit_watches(w, m, 1, 1, watches, WIRE_WATCHES_MAX + 1);
    submit_watches(w, m, 1, 2, watches, 2);
    submit_watches(w, m, 1, 3, watches + 2, 2);
    watches[5].name = bytes_of("/ls/other/f", 11);
    submit_watches(w, m, 1, 4, watches + 5, 1);
    submit_watches(w, m, 1, 5, watches, 0);
    settle(cell);
    assert_int_equal(outcome_of(cell, 1), SERVICE_TOO_LARGE);
    assert_int_equal(outcome_of(cell, 2), SERVICE_DONE);
    assert_int_equal(outcome_of(cell, 3), SERVICE_OVERLOADED);
    assert_int_equal(outcome_of(cell, 4), SERVICE_BAD_NAME);
    assert_int_equal(outcome_of(cell, 5), SERVICE_DONE);
    assert_int_equal(status_of(cell, m).report.watches, 2);
    watching_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(scopes),
        cmocka_unit_test(reported_once_and_shared),
        cmocka_unit_test(removed),
        cmocka_unit_test(resumed),
        cmocka_unit_test(pinned),
        cmocka_unit_test(gaps),
        cmocka_unit_test(slow_and_coalesced),
        cmocka_unit_test(events_before_a_reply),
        cmocka_unit_test(progress),
        cmocka_unit_test(mastership_lost),
        cmocka_unit_test(forgotten),
        cmocka_unit_test(refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
