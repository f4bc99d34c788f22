/* SPDX-License-Identifier: Apache-2.0
 *
 * test_page.c -- the web page: its structure, what it shows of each sample, and that names stay
 * text.
 */
#include "lockd/http/page/html.h"
#include "tests/unit/lockd/http/samples.h"
#include "tests/unit/lockd/http/well_formed.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

enum { PAGE_SIZE_MAX = 200 * 1024, WORDS = 10 };

/* The page with a NUL behind it, as a string to search.  The caller frees `b`. */
static const char *draw(struct wire_buffer *b, const struct page *page)
{
    page_print(b, page);
    wire_append(b, "", 1);
    assert_false(b->failed);
    assert_int_equal(strlen(b->data), b->size - 1);
    return b->data;
}

static unsigned count(const char *page, const char *part)
{
    unsigned found = 0;
    while ((page = strstr(page, part)) != NULL) {
        found++;
        page += strlen(part);
    }
    return found;
}

/* -------------------------------------------------------------------- structure */

static void every_page_is_complete(void **state)
{
    (void)state;
    for (size_t i = 0; i < SAMPLES; i++) {
        const struct sample *s = &samples()[i];
        struct wire_buffer b = {.data = NULL};
        const char *page = draw(&b, &s->page);
        const char *malformed = find_malformed(page);
        if (malformed != NULL) {
            fail_msg("%s: malformed at: %.60s", s->name, malformed);
        }
        if (b.size > PAGE_SIZE_MAX) {
            fail_msg("%s: %zu bytes", s->name, b.size);
        }
        assert_int_equal(count(page, "<html lang=\"en\">"), 1);
        assert_int_equal(count(page, "<h1>"), 1);
        /* A screen reader can name each cell by its column and row. */
        assert_int_equal(count(page, "<th>"), 0);
        assert_int_equal(count(page, "<td><th"), 0);
        /* The page loads nothing, and runs nothing. */
        assert_int_equal(count(page, "<script") + count(page, " src=") + count(page, "url("),
                         0);
        assert_int_equal(count(page, "http-equiv=\"refresh\""), s->page.still ? 0 : 1);
        wire_buffer_free(&b);
    }
}

/* Parts that the page of a sample has, and parts that it must not have. */
static const struct {
    const char *sample;
    const char *has[WORDS];
    const char *lacks[WORDS];
} contents[] = {
    {"healthy",
     {"<title>healthy \xe2\x80\x93 orders", "<header class=\"healthy\"", "All is well",
      "scheduler-1", "Failures it survives</dt><dd>1 <small>of 1<",
      "title=\"2026-12-13 03:00:00 UTC\">9&#160;days</time> ago", "4,211"},
     {"What is wrong", "no contact", "Quotas"}},
    {"weak",
     {"<title>weak \xe2\x80\x93 orders", "stops if one more replica fails",
      "<code>lockctl member replace 3 NEW HOST:PORT</code>", "no contact",
      "Sessions about to expire</h2>\n<p>These", "3 changes within an hour",
      "expires in 12 days", "nearly full",
      "<td>9,001 <small>of 10,000</small></td><td>3.0&#160;MiB</td>",
      "&lt;b&gt;batch</bdi></th><td>17</td><td>1.0&#160;MiB <small>of "
      "64&#160;MiB</small></td>"},
     {"All is well"}},
    {"no-master",
     {"<title>no master", "<code>lockctl health</code>", "has no contact with this replica",
      "Age of this state"},
     {"Failures it survives", "Sessions about to expire", "Slowest disk write"}},
    {"follower",
     {"<title>follower", "follows replica 1", "<a class=\"go\" href=\"http://10.0.0.1:7600/\">",
      "only the master knows"},
     {"is down", "down</h1>", "Sessions about to expire"}},
    {"forming", {"<title>forming", "What it waits for"}, {"Locks", "Counts"}},
    {"stateless", {"is fetching the snapshot of slot 880"}, {"Locks", "Counts", "<a class=\"go\""}},
    {"denied",
     {"hidden from this page", "principal <code>http</code>", "can't show 48 of them"},
     {NULL}},
    {"unknown", {"can't show 48 of them", "Resume refreshing"}, {"hidden from this page"}},
    {"crowded",
     {"the first of 10,000", "30,000 requests wait", "&lt;script&gt;", "[U+202E]"},
     {"<script", " onmouseover=\"", "<h1>healthy", "\xe2\x80\xae", "\x1b"}},
};

static void samples_show_what_matters(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof contents / sizeof contents[0]; i++) {
        struct wire_buffer b = {.data = NULL};
        const char *page = draw(&b, sample(contents[i].sample));
        for (size_t k = 0; k < WORDS; k++) {
            const char *has = contents[i].has[k], *lacks = contents[i].lacks[k];
            if (has != NULL && strstr(page, has) == NULL) {
                fail_msg("%s lacks: %s", contents[i].sample, has);
            }
            if (lacks != NULL && strstr(page, lacks) != NULL) {
                fail_msg("%s has: %s", contents[i].sample, lacks);
            }
        }
        wire_buffer_free(&b);
    }
}

/* Of 10,000 locks, the page shows the first ones. */
static void tables_are_short(void **state)
{
    (void)state;
    struct wire_buffer b = {.data = NULL};
    const char *page = draw(&b, sample("crowded"));
    const unsigned rows = count(page, "<tr");
    assert_in_range(rows, 3 * PAGE_ROWS_MAX, 3 * PAGE_ROWS_MAX + 15);
    wire_buffer_free(&b);
}

/* If all texts have the worst characters, the rows end, and the page still does properly. */
static void the_page_has_a_limit(void **state)
{
    (void)state;
    static char worst[1024];
    memset(worst, 1, sizeof worst);
    const struct bytes name = {.chars = worst, .size = sizeof worst};
    struct wire_overview_lock locks[WIRE_OVERVIEW_MAX];
    struct bytes warnings[20];
    for (size_t i = 0; i < WIRE_OVERVIEW_MAX; i++) {
        locks[i] = (struct wire_overview_lock){.name = name, .has_holder = true};
        locks[i].holder.label = name;
    }
    for (size_t i = 0; i < 20; i++) {
        warnings[i] = name;
    }
    struct wire_status status = *sample("weak")->status;
    struct wire_overview overview = *sample("weak")->overview;
    struct page page = *sample("weak");
    page.status = &status;
    page.overview = &overview;
    status.warnings = warnings;
    status.warnings_count = 20;
    overview.held = overview.awaited = locks;
    overview.held_count = overview.awaited_count = WIRE_OVERVIEW_MAX;
    struct wire_buffer b = {.data = NULL};
    assert_null(find_malformed(draw(&b, &page)));
    assert_in_range(b.size, PAGE_BYTES_MAX, PAGE_SIZE_MAX);
    wire_buffer_free(&b);
}

static void reservations_are_shown_as_text(void **state)
{
    (void)state;
    const struct wire_reserved_name names[] = {{wire_word("/ls/g/<a>"), true},
                                               {wire_word("/ls/g/b"), false}};
    const struct wire_reservation reservation = {.home = wire_word("east"),
                                                 .label = wire_word("<script>"),
                                                 .principal = wire_word("<i>"),
                                                 .names = names,
                                                 .names_count = 2,
                                                 .more_names = 5};
    struct wire_status status = *sample("healthy")->status;
    struct wire_overview overview = *sample("healthy")->overview;
    struct page page = *sample("healthy");
    page.status = &status;
    page.overview = &overview;
    struct wire_buffer b = {.data = NULL};
    assert_int_equal(count(draw(&b, &page), "Reserved"), 0);
    wire_buffer_free(&b);

    status.reservations = 3;
    overview.reservations = &reservation;
    overview.reservations_count = 1;
    const char *text = draw(&b, &page);
    const char *const parts[] = {"&lt;a&gt;</bdi> <small>written",
                                 "g/b</bdi> <small>read",
                                 "and 5 more",
                                 "&lt;script&gt;",
                                 "&lt;i&gt;",
                                 ">east<",
                                 "Not shown: 2."};
    assert_null(find_malformed(text));
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        assert_int_equal(count(text, parts[i]), 1);
    }
    wire_buffer_free(&b);
}

/* ------------------------------------------------------------------------- text */

#define TEXT(literal)                                                                          \
    {                                                                                          \
        .chars = (literal), .size = sizeof(literal) - 1                                         \
    }

static const struct {
    struct bytes text;
    const char *html;
} texts[] = {
    {TEXT(""), ""},
    {TEXT("/ls/a/b-c_d"), "/ls/a/b-c_d"},
    {TEXT("<b>&amp;\"'"), "&lt;b&gt;&amp;amp;&#34;&#39;"},
    {TEXT("a\tb\r\nc"), "a b  c"},
    {TEXT("a\0b\x1b\x7f"), "a[U+0000]b[U+001B][U+007F]"},
    {TEXT("\xc2\x9b\xc2\xad\xc2\xa0"), "[U+009B][U+00AD]\xc2\xa0"},
    {TEXT("\xe2\x80\xaeon\xe2\x81\xa6\xd8\x9c"), "[U+202E]on[U+2066][U+061C]"},
    {TEXT("\xd7\xa9\xe2\x80\x8d\xf0\x9f\x94\x92"), "\xd7\xa9\xe2\x80\x8d\xf0\x9f\x94\x92"},
    {TEXT("\xef\xbb\xbf\xef\xbf\xbf\xf3\xa0\x81\x81"), "[U+FEFF][U+FFFF][U+E0041]"},
    /* Malformed: a stray byte, an overlong slash, a surrogate, beyond the last, cut short. */
    {TEXT("\xff."), "\xef\xbf\xbd."},
    {TEXT("\xc0\xaf"), "\xef\xbf\xbd\xef\xbf\xbd"},
    {TEXT("\xed\xa0\x80"), "\xef\xbf\xbd\xef\xbf\xbd\xef\xbf\xbd"},
    {TEXT("\xf4\x90\x80\x80"), "\xef\xbf\xbd\xef\xbf\xbd\xef\xbf\xbd\xef\xbf\xbd"},
    {TEXT("<\xe2\x80"), "&lt;\xef\xbf\xbd\xef\xbf\xbd"},
};

static void assert_html(struct wire_buffer *b, const char *expected)
{
    wire_append(b, "", 1);
    assert_string_equal(b->data, expected);
    wire_buffer_free(b);
}

static void text_stays_text(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct wire_buffer b = {.data = NULL};
        html_text(&b, texts[i].text);
        assert_html(&b, texts[i].html);
    }
}

/* ---------------------------------------------------------------------- amounts */

static const struct {
    void (*print)(struct wire_buffer *b, uint64_t amount);
    uint64_t amount;
    const char *html;
} amounts[] = {
    {html_count, 0, "0"},
    {html_count, 999, "999"},
    {html_count, 1000, "1,000"},
    {html_count, 12045007, "12,045,007"},
    {html_bytes, 1023, "1023&#160;bytes"},
    {html_bytes, 1024, "1.0&#160;KiB"},
    {html_bytes, 10 << 10, "10&#160;KiB"},
    {html_bytes, (1 << 20) - 1, "1.0&#160;MiB"},
    {html_bytes, UINT64_C(3) << 39, "1.5&#160;TiB"},
    {html_duration, 999, "999&#160;ms"},
    {html_duration, 1999, "1.9&#160;s"},
    {html_duration, 119999, "119&#160;s"},
    {html_duration, 120000, "2&#160;min"},
    {html_duration, 2 * 60 * 60000, "2&#160;h"},
    {html_duration, UINT64_C(1000) * 24 * 60 * 60000, "1,000&#160;days"},
};

static void amounts_are_short(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof amounts / sizeof amounts[0]; i++) {
        struct wire_buffer b = {.data = NULL};
        amounts[i].print(&b, amounts[i].amount);
        assert_html(&b, amounts[i].html);
    }
}

static void times_have_their_moment(void **state)
{
    (void)state;
    struct wire_buffer b = {.data = NULL};
    html_since(&b, 1797908400000, 180000);
    assert_html(&b, "<time datetime=\"2026-12-22T02:57:00Z\" title=\"2026-12-22 02:57:00 UTC\">"
                    "3&#160;min</time>");
    html_since(&b, /* now_ms= */ 0, 180000);
    assert_html(&b, "3&#160;min");
    html_since(&b, UINT64_MAX, 180000);
    assert_html(&b, "3&#160;min");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_page_is_complete),
        cmocka_unit_test(samples_show_what_matters),
        cmocka_unit_test(tables_are_short),
        cmocka_unit_test(the_page_has_a_limit),
        cmocka_unit_test(text_stays_text),
        cmocka_unit_test(amounts_are_short),
        cmocka_unit_test(times_have_their_moment),
        cmocka_unit_test(reservations_are_shown_as_text),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
