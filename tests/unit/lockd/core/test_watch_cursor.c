/* SPDX-License-Identifier: Apache-2.0
 *
 * A watch resumes exactly after the event whose cursor it is given, or starts with a gap.
 */
#include "tests/unit/lockd/core/watching.h"

static struct watch_cursor cursor_of(const struct received_event *received)
{
    const struct service_event *e = &received->event;
    assert_int_not_equal(e->cursor_cell, 0);
    return (struct watch_cursor){e->cursor_cell, e->revision, e->cursor_index};
}

/* Sets watch 1 on everything.  An empty cursor starts now. */
static void resume(struct watching *w, uint32_t index, uint64_t tag, struct watch_cursor cursor)
{
    struct wire_watch watch = watch_of(1, "/ls/test", WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL);
    watch.has_cursor = true;
    watch.cursor = cursor;
    set_one(w, index, 5, tag, &watch);
}

/* Creates three nodes in one revision. */
static void put_with_parents(struct watching *w, uint32_t index, uint64_t tag)
{
    struct wire_request request = request_of(OP_NODE_PUT, tag, 0);
    request.name = bytes_of(W("a/b/c"), strlen(W("a/b/c")));
    request.parents = true;
    submit(w->cell, index, &request);
    settle(w->cell);
    assert_int_equal(outcome_of(w->cell, tag), SERVICE_DONE);
}

static void a_new_master_resumes_within_a_revision(void **state)
{
    (void)state;
    struct watching *w = watching_new(cell_start(3));
    uint32_t m = await_master(w->cell);
    w->base = revision_of(w, m);
    resume(w, m, 1, (struct watch_cursor){0});
    const struct service_reply *first = reply_to(w->cell, 1);
    const struct watch_cursor begin = {first->cursor_cell, first->revision, WHOLE_REVISION};
    put_with_parents(w, m, 2);
    put(w, m, 3, W("d"), "");
    expect(w, "1+1 created a, 1+1 created a/b, 1+1 created a/b/c, 1+2 created d");
    replica_stop(&w->cell->replica[m]);
    m = await_master(w->cell);

    static const char *const rest[] = {"1+1 created a/b, 1+1 created a/b/c, 1+2 created d",
                                       "1+1 created a/b/c, 1+2 created d", "1+2 created d", ""};
    for (uint32_t i = 0; i < 4; i++) {
        resume(w, m, 10 + i, cursor_of(&w->received[i]));
        expect(w, rest[i]);
        assert_int_equal(reply_to(w->cell, 10 + i)->cursor_cell, 0);
    }
    resume(w, m, 20, begin);
    expect(w, "1+1 created a, 1+1 created a/b, 1+1 created a/b/c, 1+2 created d");
    watching_free(w);
}

static void a_cursor_from_another_history_starts_with_a_gap(void **state)
{
    (void)state;
    uint32_t m;
    struct watching *w = start(&m);
    w->base = revision_of(w, m);
    resume(w, m, 1, (struct watch_cursor){0});
    put(w, m, 2, W("a"), "");
    put(w, m, 3, W("b"), "");
    expect(w, "1+1 created a, 1+2 created b");
    const struct watch_cursor own = cursor_of(&w->received[0]);
    const struct watch_cursor wrong[] = {{own.cell + 1, own.revision, own.index},
                                         {own.cell, own.revision + 2, 1},
                                         {own.cell, own.revision + 2, WHOLE_REVISION}};
    for (uint32_t i = 0; i < 3; i++) {
        resume(w, m, 10 + i, wrong[i]);
        expect(w, "1+2 gap");
    }
    const struct watch_cursor after_gap = cursor_of(&w->received[w->count - 1]);
    put(w, m, 4, W("c"), "");
    resume(w, m, 20, after_gap);
    expect(w, "1+3 created c, 1+3 created c");
    watching_free(w);
}

static void a_slow_client_receives_each_change(void **state)
{
    (void)state;
    uint32_t m;
    struct watching *w = start(&m);
    open_session(w->cell, m, 1, 11);
    open_session(w->cell, m, 2, 12);
    w->base = revision_of(w, m);
    resume(w, m, 3, (struct watch_cursor){0});
    service_slow(w->cell->replica[m].s, 5, true);
    acquire(w->cell, m, 4, 11, W("a"));
    acquire(w->cell, m, 5, 12, W("a"));
    settle(w->cell);
    release(w->cell, m, 6, 11, W("a"), reply_to(w->cell, 4)->token);
    settle(w->cell);
    service_slow(w->cell->replica[m].s, 5, false);
    put(w, m, 7, W("b"), "");
    expect(w, "1+1 created a, 1+1 granted a, 1+2 contended a, 1+3 released a, 1+3 granted a, "
              "1+4 created b");
    watching_free(w);
}

static void progress_advances_the_cursor_and_other_watches_get_none(void **state)
{
    (void)state;
    uint32_t m;
    struct watching *w = start(&m);
    w->base = revision_of(w, m);
    const struct wire_watch plain = watch_of(2, W("a"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL);
    set_one(w, m, 5, 1, &plain);
    put(w, m, 2, W("a"), "");
    put(w, m, 3, W("b"), "");
    pass(w->cell, SERVICE_PROGRESS_MS);
    expect(w, "2+1 created a, +2 progress");
    assert_int_equal(reply_to(w->cell, 1)->cursor_cell, 0);
    assert_int_equal(w->received[0].event.cursor_cell, 0);
    assert_int_equal(w->received[1].event.cursor_cell, 0);

    resume(w, m, 4, (struct watch_cursor){0});
    pass(w->cell, SERVICE_PROGRESS_MS);
    put(w, m, 5, W("c"), "");
    expect(w, "+2 progress, 1+3 created c");
    resume(w, m, 6, cursor_of(&w->received[2]));
    expect(w, "1+3 created c");
    watching_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_master_resumes_within_a_revision),
        cmocka_unit_test(a_cursor_from_another_history_starts_with_a_gap),
        cmocka_unit_test(a_slow_client_receives_each_change),
        cmocka_unit_test(progress_advances_the_cursor_and_other_watches_get_none),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
