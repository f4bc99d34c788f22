/* SPDX-License-Identifier: Apache-2.0
 *
 * The views of the web console, on a plain state: what changes between their steps, their limits,
 * and properties that hold for any text.  tests/process/console/ has their contents.
 */
#include <stdio.h>

#include "tests/unit/lease/support.h"

#include "lockd/http/views/internal.h"
#include "paxos/base/rng.h"
#include "tests/unit/lockd/http/well_formed.h"

static struct heap heap;
static struct lease_state *l;

static int set_up(void **state)
{
    (void)state;
    heap = heap_new();
    l = state_new(&heap, LEASE_LIMITS_DEFAULT);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    lease_free(l);
    return 0;
}

static bool lists_ann(void *context, struct bytes acl)
{
    (void)context;
    return lease_acl_lists(l, acl, text("ann"));
}

static const struct view_source *source(void)
{
    static const struct wire_status own = {.cell = BYTES_LITERAL("c"), .serving = true};
    static const uint64_t left_ms[VIEW_ROWS] = {0};
    static struct view_source made;
    made = (struct view_source){.state = l,
                                .reader = {.is_listed = lists_ann},
                                .frame = {.principal = "ann", .has_views = true},
                                .now_ms = 1000000,
                                .own = &own,
                                .status = &own,
                                .left_ms = left_ms};
    return &made;
}

/* Prints and frees the view.  The page is valid until the next call. */
static const char *finish(struct view *v, unsigned *ret_status)
{
    static struct wire_buffer page;
    wire_buffer_free(&page);
    const struct view_result result = view_print(v, source(), &page);
    view_free(v);
    wire_append(&page, "", 1);
    assert_false(page.failed);
    if (!result.is_download && result.status != 303 && find_malformed(page.data) != NULL) {
        fail_msg("malformed at: %.80s", find_malformed(page.data));
    }
    *ret_status = result.status;
    return page.data;
}

static const char *complete(struct view *v)
{
    unsigned status = 0;
    while (view_search(v, source())) {
    }
    return finish(v, &status);
}

static const char *show(struct view_url url)
{
    return complete(view_new(&url));
}

static uint64_t take(uint64_t session, const char *path, uint64_t request)
{
    struct lease_command c =
        with_ack(request - 1, acquire(session, request, path, LEASE_EXCLUSIVE));
    c.create = true;
    const struct lease_result result = apply(l, c);
    assert_true(result.rc == LEASE_OK || result.rc == LEASE_WAITING);
    return result.token;
}

/* Locks that make a search take several steps. */
static void add_crowd(uint64_t session, uint32_t count)
{
    must(l, open_session(session));
    for (uint32_t i = 1; i <= count; i++) {
        char path[32];
        snprintf(path, sizeof path, "crowd-%d-%d", (int)session, (int)i);
        (void)take(session, path, i);
    }
}

/* ------------------------------------------------------------ between steps */

/* A holds x, for which B waits.  Later B holds y, for which A waits.  But never both at once. */
static void a_cycle_that_never_existed_is_no_deadlock(void **state)
{
    enum { A = 1, B = 2 };
    (void)state;
    must(l, open_session(A));
    must(l, open_session(B));
    const uint64_t token = take(A, "x", 1);
    add_crowd(3, 2 * VIEW_STEP);
    (void)take(B, "y", 1);
    (void)take(B, "x", 2);
    struct view *v = view_new(&(struct view_url){.path = "/deadlocks"});
    assert_true(view_search(v, source()));
    must(l, release(A, 2, "x", token));
    (void)take(A, "y", 3);
    assert_non_null(strstr(complete(v), "No deadlock was found"));

    (void)take(A, "z", 4);
    (void)take(B, "z", 3);
    assert_non_null(
        strstr(show((struct view_url){.path = "/deadlocks"}), "A deadlock of 2 sessions"));
}

static void a_right_that_is_lost_during_a_search_hides_the_page(void **state)
{
    (void)state;
    must(l, create("acl", LEASE_DIRECTORY, ""));
    must(l, put("acl/team", "ann"));
    must(l, put("f", "first secret"));
    must(l, set_acl("f", "team", "", ""));
    must(l, put("f", "second secret"));
    assert_non_null(strstr(show((struct view_url){.path = "/history/f"}), "secret"));
    struct view *v = view_new(&(struct view_url){.path = "/history/f"});
    assert_true(view_search(v, source()));
    must(l, put("acl/team", "bob"));
    const char *page = complete(v);
    assert_null(strstr(page, "secret"));
    assert_non_null(strstr(page, "You may not read this name"));
}

static void a_search_that_is_cut_short_continues_by_its_link(void **state)
{
    (void)state;
    char after[32] = "";
    unsigned pages = 0, status = 0;
    add_crowd(1, 3 * VIEW_STEP);
    (void)take(1, "needle", 3 * VIEW_STEP + 1);
    for (bool found = false; !found; pages++) {
        struct view *v = view_new(&(struct view_url){"/locks", .q = "NEEDLE", .after = after});
        const bool cut = view_search(v, source()) && view_cut_short(v);
        const char *page = finish(v, &status);
        found = strstr(page, "lock/needle") != NULL;
        assert_int_equal(cut, !found);
        assert_int_equal(strstr(page, "Search further") != NULL, cut);
        if (cut) {
            assert_int_equal(sscanf(strstr(page, "after="), "after=%31[0-9]", after), 1);
        }
    }
    assert_int_equal(pages, 4);
}

/* ----------------------------------------------------------------- any text */

static void fill(struct rng *rng, char *ret_text, size_t size, const char *const *pieces,
                 size_t count)
{
    size_t used = 0;
    for (uint64_t left = rng_below(rng, size); left > 0; left--) {
        const char *piece = pieces[rng_below(rng, count)];
        if (used + strlen(piece) < size) {
            memcpy(ret_text + used, piece, strlen(piece));
            used += strlen(piece);
        }
    }
    ret_text[used] = '\0';
}

static void any_url_and_content_gives_a_well_formed_page(void **state)
{
    static const char *const pieces[] = {"a", "/", "<", "\"", "'", "&", "1", ".", "\n", "\xff",
                                         "{", "]", ":", "\\", " ", "\x01", "\xe2\x80\xae", "-"};
    static const char *const views[] = {"/files/",    "/history/", "/lock/",    "/session/",
                                        "/deadlocks", "/locks",    "/sessions", "/group"};
    static const char *const shows[] = {NULL, NULL, "text", "json", "hex", "raw", "locks", "<"};
    enum { PIECES = sizeof pieces / sizeof pieces[0] };
    (void)state;
    struct rng rng = {.state = 1};
    unsigned shown = 0, status = 0;
    for (uint64_t i = 1; i <= 3000; i++) {
        char name[4], content[64], label[8], q[5], after[4], path[32];
        fill(&rng, name, sizeof name, pieces, PIECES);
        fill(&rng, content, sizeof content, pieces, PIECES);
        fill(&rng, label, sizeof label, pieces, PIECES);
        fill(&rng, q, sizeof q, pieces, PIECES);
        fill(&rng, after, sizeof after, pieces, PIECES);
        if (lease_path_check(text(name)) == LEASE_OK && i < 600) {
            struct lease_command opening = open_session(i);
            opening.label = text(label);
            must(l, opening);
            (void)apply(l, acquire(i, 1, name, LEASE_EXCLUSIVE));
            (void)apply(l, put(name, content));
        }
        const uint64_t view = rng_below(&rng, 8);
        snprintf(path, sizeof path, "%s%s", views[view], view < 4 ? name : "");
        struct view *v = view_new(&(struct view_url){.path = path,
                                                     .q = i % 3 == 0 ? q : NULL,
                                                     .show = shows[rng_below(&rng, 8)],
                                                     .after = i % 5 == 0 ? after : NULL,
                                                     .revision = i % 7 == 0 ? after : NULL});
        while (view_search(v, source())) {
        }
        assert_null(strstr(finish(v, &status), "<script"));
        shown += status == 200;
    }
    assert_true(shown > 500);
}

/* Removes the tags from the first pre element, and the lines that begin with `unwanted`. */
static void read_block(const char *page, const char *unwanted, char *ret_text)
{
    const char *end = strstr(page, "</pre>");
    bool skips = false;
    for (const char *at = strstr(page, "<pre"); at < end; at++) {
        if (*at == '<') {
            skips = strncmp(at, unwanted, strlen(unwanted)) == 0 || (skips && at[1] != 'i' &&
                                                                     at[1] != 'd' && at[1] != 's');
            at = strchr(at, '>');
        } else if (!skips && strchr(" \n+-", *at) == NULL) {
            *ret_text++ = *at;
        }
    }
    *ret_text = '\0';
}

static void remove_blanks(const char *from, char *ret_text)
{
    for (; *from != '\0'; from++) {
        *ret_text = *from;
        ret_text += strchr(" \n", *from) == NULL;
    }
    *ret_text = '\0';
}

/* The contents are so short that the diff leaves out no line. */
static void a_diff_has_both_contents(void **state)
{
    static const char *const lines[] = {"a\n", "b\n", "a b\n", "c"};
    (void)state;
    struct rng rng = {.state = 1};
    unsigned checked = 0;
    for (int i = 0; i < 2000; i++) {
        char contents[2][16], shown[64], expected[16];
        struct wire_buffer b = {.data = NULL};
        fill(&rng, contents[0], sizeof contents[0], lines, 4);
        fill(&rng, contents[1], sizeof contents[1], lines, 4);
        diff_put(&b, text(contents[0]), text(contents[1]));
        wire_append(&b, "", 1);
        const bool whole = strstr(b.data, "more") == NULL && strstr(b.data, "<small") == NULL;
        for (int side = 0; side < 2 && whole; side++, checked++) {
            read_block(b.data, side == 0 ? "<ins" : "<del", shown);
            remove_blanks(contents[side], expected);
            assert_string_equal(shown, expected);
        }
        wire_buffer_free(&b);
    }
    assert_true(checked > 2000);
}

static void a_diff_is_minimal_and_marks_the_word(void **state)
{
    (void)state;
    struct wire_buffer b = {.data = NULL};
    diff_put(&b, text("x\nsame\nport = 8080;\n"), text("same\nport = 8081;\n"));
    wire_append(&b, "", 1);
    assert_non_null(strstr(b.data, "<del>- x</del><span class=\"same\">  same</span>"
                                   "<del>- port = <mark>8080</mark>;</del>"
                                   "<ins>+ port = <mark>8081</mark>;</ins>"));
    wire_buffer_free(&b);
}

/* ------------------------------------------------------------------- limits */

static void the_largest_contents_make_pages_of_a_limited_size(void **state)
{
    static char content[LEASE_CONTENT_MAX + 1];
    static const char *const shows[] = {"", "text", "json", "hex"};
    (void)state;
    for (const char *c = "[\n\x1f"; *c != '\0'; c++) {
        memset(content, *c, LEASE_CONTENT_MAX);
        must(l, put("f", content));
        for (size_t i = 0; i < 4; i++) {
            const char *page = show((struct view_url){"/files/f", .show = shows[i]});
            assert_true(strlen(page) < 2200000 && strstr(page, "<pre") != NULL);
        }
    }
    for (int i = 0; i < 30; i++) {
        for (int at = 0; at < LEASE_EVENT_CONTENT_MAX; at++) {
            content[at] = (char)(at % 2 == 0 ? '\n' : 'a' + i % 2);
        }
        content[LEASE_EVENT_CONTENT_MAX] = '\0';
        must(l, put("f", content));
    }
    const char *page = show((struct view_url){.path = "/history/f"});
    assert_in_range(strlen(page), VIEW_ROWS_BYTES, 2 * VIEW_ROWS_BYTES);
    assert_non_null(strstr(page, "Next page"));
}

int main(void)
{
#define WITH_STATE(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        WITH_STATE(a_cycle_that_never_existed_is_no_deadlock),
        WITH_STATE(a_right_that_is_lost_during_a_search_hides_the_page),
        WITH_STATE(a_search_that_is_cut_short_continues_by_its_link),
        WITH_STATE(any_url_and_content_gives_a_well_formed_page),
        cmocka_unit_test(a_diff_has_both_contents),
        cmocka_unit_test(a_diff_is_minimal_and_marks_the_word),
        WITH_STATE(the_largest_contents_make_pages_of_a_limited_size),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
