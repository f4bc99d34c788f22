/* SPDX-License-Identifier: Apache-2.0
 *
 * A watch in a group ends when its name is elsewhere, and gets a gap when it was.
 */
#include "tests/unit/lockd/core/grouping.h"
#include "tests/unit/lockd/core/watching.h"

/* Compares the events since the last call, without their revisions, which jump. */
static void expect_kinds(struct watching *w, const char *expected)
{
    char text[512] = "";
    size_t used = 0;
    for (; w->read < w->count; w->read++) {
        const struct received_event *received = &w->received[w->read];
        const enum service_event_kind kind = received->event.kind;
        used +=
            (size_t)snprintf(text + used, sizeof text - used, "%s%d %s", used == 0 ? "" : ", ",
                             (int)received->event.watch,
                             kind == SERVICE_EVENT_MOVED      ? "moved"
                             : kind == SERVICE_EVENT_GAP      ? "gap"
                             : kind == SERVICE_EVENT_PROGRESS ? "progress"
                                                              : change_text(received->change));
        assert_true(used < sizeof text);
    }
    assert_string_equal(text, expected);
}

static void watch_from(struct watching *w, uint64_t id, const char *name, uint64_t from)
{
    struct wire_watch watch = watch_of(id, name, WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL);
    watch.from = from;
    set_one(w, 0, 5, next_tag(), &watch);
}

static uint64_t watches_at(const struct cell *cell)
{
    return status_of(cell, 0).report.watches;
}

static void end(struct watching *w, struct pair *p)
{
    watching_free(w);
    cell_free(p->west);
}

static void a_watch_ends_when_its_name_leaves(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    struct watching *w = watching_new(p.east);
    watch_from(w, 1, "/ls/g/d/f", LEASE_ANY);
    watch_from(w, 2, "/ls/g/dd", LEASE_ANY);
    service_slow(p.east->replica[0].s, 5, true);
    put(w, 0, 1, "/ls/g/d/f", "last");
    move(p.east, p.west);
    expect_kinds(w, "");
    service_slow(p.east->replica[0].s, 5, false);
    put(w, 0, 2, "/ls/g/dd", "");
    expect_kinds(w, "1 written, 1 moved, 2 created");
    assert_int_equal(watches_at(p.east), 1);

    /* No gap comes for a revision of the other cell. */
    watch_from(w, 1, "/ls/g/d/f", UINT64_C(1) << 50);
    expect_kinds(w, "1 moved");
    assert_int_equal(watches_at(p.east), 1);
    end(w, &p);
}

static void a_watch_resumes_over_two_moves(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    struct watching *w = watching_new(p.east);
    const uint64_t before = revision_of(w, 0);
    put(w, 0, 1, "/ls/g/d/f", "before");
    move(p.east, p.west);
    try_name(p.west, OP_NODE_PUT, "/ls/g/d/f");
    move(p.west, p.east);
    put(w, 0, 2, "/ls/g/d/f", "after");
    watch_from(w, 1, "/ls/g/d", before);
    expect_kinds(w, "1 written, 1 gap, 1 gap, 1 written");
    assert_true(bytes_equal(w->received[1].event.top, word("d")));
    assert_int_equal(w->received[0].instance, w->received[3].instance);
    end(w, &p);
}

/* The other cell may close the file, and this one wouldn't know. */
static void contents_are_withheld_after_a_move(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    make_directory(p.east, "/ls/g/acl");
    make_directory(p.west, "/ls/g/acl");
    struct watching *w = watching_new(p.east);
    struct wire_watch watch = watch_of(1, "/ls/g/d", WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL);
    watch.from = revision_of(w, 0);
    watch.content = true;
    set_one(w, 0, 5, next_tag(), &watch);
    service_slow(p.east->replica[0].s, 5, true);
    put(w, 0, 1, "/ls/g/d/f", "secret");
    move(p.east, p.west);
    service_slow(p.east->replica[0].s, 5, false);
    put(w, 0, 2, "/ls/g/x", "");
    expect_kinds(w, "1 written, 1 moved");
    assert_string_equal(w->received[0].content, "");

    /* Back in this cell, the file's present list decides. */
    move(p.west, p.east);
    set_one(w, 0, 5, next_tag(), &watch);
    expect_kinds(w, "1 written, 1 gap, 1 gap");
    assert_string_equal(w->received[2].content, "secret");
    end(w, &p);
}

/* History has dropped the event of the move before the client could receive it. */
static void a_gap_does_not_hide_a_move(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    struct watching *w = watching_new(p.east);
    struct wire_request shorten = request_of(OP_CELL_CONFIGURE, 1, 0);
    shorten.history_bytes = 1;
    execute(p.east, &shorten);
    watch_from(w, 1, "/ls/g/d", LEASE_ANY);
    service_slow(p.east->replica[0].s, 5, true);
    move(p.east, p.west);
    const uint64_t moved = revision_of(w, 0);
    p.east->unchecked = true;
    while (status_of(p.east, 0).report.history_floor < moved) {
        put_many(w, 0, 500, 1);
    }
    expect_kinds(w, "");
    service_slow(p.east->replica[0].s, 5, false);
    put(w, 0, 2, "/ls/g/x", "");
    expect_kinds(w, "1 moved");
    end(w, &p);
}

static void a_new_map_concerns_missing_names(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    struct watching *w = watching_new(p.east);
    const uint64_t before = revision_of(w, 0);
    watch_from(w, 1, "/ls/g/d", LEASE_ANY);
    watch_from(w, 2, "/ls/g/stays", LEASE_ANY);
    watch_from(w, 3, "/ls/g/w/x", LEASE_ANY);
    watch_from(w, 4, "/ls/g/acl", LEASE_ANY);
    change_map(&p, "pin west w\n");
    expect_kinds(w, "3 moved, 2 gap");

    put(w, 0, 1, "/ls/g/new", "");
    put(w, 0, 2, "/ls/g/d", NULL);
    expect_kinds(w, "1 written");
    watch_from(w, 5, "/ls/g/new", before);
    expect_kinds(w, "5 gap, 5 created");
    watch_from(w, 6, "/ls/g/d", before);
    expect_kinds(w, "6 written");

    /* While the cell is sealed, no progress is reported for a missing name. */
    seal_both(&p, "");
    watch_from(w, 7, "/ls/g/paused", LEASE_ANY);
    pass(p.east, SERVICE_PROGRESS_MS);
    expect_kinds(w, "7 moved, 2 moved, 0 progress");
    end(w, &p);
}

static void the_root_has_no_watch_of_its_children(void **state)
{
    (void)state;
    struct pair p = pair_start(1);
    struct watching *w = watching_new(p.east);
    const struct wire_watch watches[] = {
        watch_of(1, "/ls/local", WIRE_SCOPE_NODE, WIRE_WATCH_ACL),
        watch_of(2, "/ls/local", WIRE_SCOPE_CHILDREN, WIRE_WATCH_ACL),
        watch_of(3, "/ls/local", WIRE_SCOPE_SUBTREE, WIRE_WATCH_ACL),
    };
    make_directory(p.east, "/ls/test/d");
    submit_watches(w, 0, 5, 1, watches, 3);
    change_map(&p, "");
    expect_kinds(w, "3 moved, 2 moved");
    set_one(w, 0, 5, 2, &watches[0]);
    submit_watches(w, 0, 5, 3, &watches[1], 1);
    submit_watches(w, 0, 5, 4, &watches[2], 1);
    settle(p.east);
    assert_refused(p.east, 3, LEASE_SEVERAL_TOP_NAMES);
    assert_refused(p.east, 4, LEASE_SEVERAL_TOP_NAMES);
    assert_int_equal(watches_at(p.east), 1);
    end(w, &p);
}

static void a_watch_with_a_cursor_is_redirected_like_a_read(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    struct watching *w = watching_new(p.east), *west = watching_new(p.west);
    struct wire_watch watch = watch_of(1, "/ls/g/d", WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL);
    watch.has_cursor = true;
    set_one(w, 0, 5, 1, &watch);
    watch.cursor = (struct watch_cursor){
        reply_to(p.east, 1)->cursor_cell, reply_to(p.east, 1)->revision, WHOLE_REVISION};
    move(p.east, p.west);
    expect_kinds(w, "1 moved");
    assert_int_equal(w->received[0].event.cursor_cell, 0);

    submit_watches(w, 0, 5, 2, &watch, 1);
    settle(p.east);
    assert_refused(p.east, 2, LEASE_MOVED);
    assert_int_equal(answer_to(p.east, 2)->directions.cell, id_of(p.west));
    expect_kinds(w, "");
    assert_int_equal(watches_at(p.east), 0);
    set_one(west, 0, 5, 3, &watch);
    expect_kinds(west, "1 gap");
    watching_free(w);
    watching_free(west);
}

static void a_redirection_that_waits_for_events_keeps_its_endpoints(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    struct watching *w = watching_new(p.east);
    move(p.east, p.west);
    watch_from(w, 1, "/ls/g/x", LEASE_ANY);
    service_slow(p.east->replica[0].s, 5, true);
    put(w, 0, 1, "/ls/g/x", "");
    struct wire_request read = about(OP_NODE_GET, "/ls/g/d/f");
    read.caller.client = 5;
    assert_null(execute(p.east, &read));
    service_slow(p.east->replica[0].s, 5, false);
    put(w, 0, 2, "/ls/g/y", "");
    assert_refused(p.east, read.caller.tag, LEASE_MOVED);
    assert_string_equal(answer_to(p.east, read.caller.tag)->content, "w:1");
    end(w, &p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_watch_ends_when_its_name_leaves),
        cmocka_unit_test(a_watch_resumes_over_two_moves),
        cmocka_unit_test(contents_are_withheld_after_a_move),
        cmocka_unit_test(a_gap_does_not_hide_a_move),
        cmocka_unit_test(a_new_map_concerns_missing_names),
        cmocka_unit_test(a_watch_with_a_cursor_is_redirected_like_a_read),
        cmocka_unit_test(a_redirection_that_waits_for_events_keeps_its_endpoints),
        cmocka_unit_test(the_root_has_no_watch_of_its_children),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
