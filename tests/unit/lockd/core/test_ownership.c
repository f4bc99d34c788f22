/* SPDX-License-Identifier: Apache-2.0
 *
 * Who got and lost sessions and locks, as the master reports it for its log.
 */
#include "tests/unit/lockd/core/requests.h"

struct story {
    char text[4096];
    uint32_t lines;
    uint64_t omitted;
    uint32_t replicas; /* That reported anything, as a set. */
};

static void read_ownership(void *context, uint32_t index, const struct service_output *output)
{
    static const char *const kinds[] = {NULL,      "opened",  "closed",   "ending",
                                        "expired", "granted", "released", "lost"};
    struct story *story = context;
    for (uint32_t i = 0; i < output->ownership_count; i++) {
        const struct service_ownership *ownership = &output->ownership[i];
        char line[128];
        assert_int_equal(ownership->label.size, 6);
        assert_memory_equal(ownership->label.data, "a test", 6);
        snprintf(line, sizeof line, "%s %d%s%.*s%s, ", kinds[ownership->kind],
                 (int)ownership->session, ownership->path.size > 0 ? " " : "",
                 (int)ownership->path.size, (const char *)ownership->path.data,
                 ownership->closed         ? " (closed)"
                 : ownership->delay_ms > 0 ? " (delay)"
                                           : "");
        if (strlen(story->text) + strlen(line) < sizeof story->text) {
            strcat(story->text, line);
        }
        story->lines++;
        story->omitted += ownership->omitted;
        story->replicas |= UINT32_C(1) << index;
    }
}

static void expect_story(struct story *story, const char *text)
{
    assert_string_equal(story->text, text);
    story->text[0] = '\0';
}

static void the_master_tells_who_got_and_lost_what(void **state)
{
    (void)state;
    struct story story = {.lines = 0};
    struct cell *cell = cell_start(3);
    cell->look = read_ownership;
    cell->look_context = &story;
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    open_session(cell, m, 2, 12);
    open_session(cell, m, 3, 13);
    struct wire_request request = acquire_of(4, 11, "/ls/test/lock");
    request.delay_ms = 500;
    submit(cell, m, &request);
    acquire(cell, m, 5, 12, "/ls/test/lock");
    acquire(cell, m, 6, 13, "/ls/test/other");
    settle(cell);
    expect_story(&story,
                 "opened 11, opened 12, opened 13, granted 11 lock, granted 13 other, ");

    release(cell, m, 7, 13, "/ls/test/other", reply_to(cell, 6)->token);
    settle(cell);
    expect_story(&story, "released 13 other, ");

    /* Only session 12 stays alive, and gets the lock after the lock-delay. */
    for (uint64_t tag = 20; tag < 30; tag++) {
        keepalive(cell, m, tag, 12);
        pass(cell, LEASE / 4);
    }
    expect_story(&story, "expired 11, lost 11 lock (delay), expired 13, granted 12 lock, ");
    request = request_of(OP_SESSION_CLOSE, 30, 12);
    submit(cell, m, &request);
    settle(cell);
    expect_story(&story, "closed 12, released 12 lock (closed), ");
    assert_int_equal(story.replicas, UINT32_C(1) << m);
    cell_free(cell);
}

/* A busy cell doesn't fill the log, and losses still appear in it. */
static void lines_are_limited(void **state)
{
    (void)state;
    enum { LOCKS = 200 };
    struct story story = {.lines = 0};
    struct cell *cell = cell_start(1);
    cell->look = read_ownership;
    cell->look_context = &story;
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    for (uint32_t i = 0; i < LOCKS; i++) {
        char name[32];
        snprintf(name, sizeof name, "/ls/test/%u", i);
        acquire(cell, m, 100 + i, 11, name);
    }
    settle(cell);
    assert_int_equal(story.lines, 20);
    pass(cell, 2 * LEASE);
    assert_int_equal(story.lines, 40);
    assert_non_null(strstr(story.text, "expired 11, lost 11 0, "));
    assert_int_equal(story.omitted, 0); /* They are reported with the next line. */
    open_session(cell, m, 2, 12);
    assert_int_equal(story.lines, 41);
    assert_int_equal(story.omitted, LOCKS - 19);
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_master_tells_who_got_and_lost_what),
        cmocka_unit_test(lines_are_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
