/* SPDX-License-Identifier: Apache-2.0
 *
 * test_watch.c -- parameters of watch.add and watch.remove, and notifications.
 */
#include "tests/unit/libclient/shared/wire/sample_notifications.h"
#include "tests/unit/libclient/shared/wire/support.h"

#include <stdlib.h>

#define ADD(watches)                                                                           \
    "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"watch.add\",\"params\":{\"watches\":" watches  \
    "}}"
#define REMOVE(watches)                                                                        \
    "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"watch.remove\",\"params\":{"                   \
    "\"watches\":" watches "}}"
#define ONE(more) ADD("[{\"watch\":1,\"name\":\"n\"" more "}]")

/* A line, and a part of its refusal; NULL: it is accepted. */
static const struct {
    const char *line;
    const char *refusal;
} lines[] = {
    {ONE(""), NULL},
    {ONE(",\"scope\":\"node\",\"kinds\":[\"content\",\"child\",\"acl\",\"lock\",\"delete\","
         "\"conflict\"],\"from\":0,\"if_instance\":1,\"content\":true,\"old_content\":false"),
     NULL},
    {ONE(",\"scope\":\"children\""), NULL},
    {ONE(",\"scope\":\"tree\""), "\"scope\" must be \"node\", \"children\" or \"subtree\""},
    {ONE(",\"scope\":1"), "\"scope\""},
    {ONE(",\"kinds\":[]"), "\"kinds\" must be a list of at least one word"},
    {ONE(",\"kinds\":\"lock\""), "\"kinds\" must be a list"},
    {ONE(",\"kinds\":{\"lock\":1}"), "\"kinds\" must be a list"},
    {ONE(",\"kinds\":[\"lock\",\"lock\"]"), "at most once"},
    {ONE(",\"kinds\":[\"locks\"]"), "content, child, acl, lock, delete, conflict"},
    {ONE(",\"kinds\":[1]"), "\"kinds\""},
    {ONE(",\"from\":-1"), "\"from\""},
    {ONE(",\"from\":9007199254740992"), "\"from\""},
    {ONE(",\"if_instance\":0"), "\"if_instance\""},
    {ONE(",\"if_instance\":4,\"scope\":\"subtree\""), "requires the scope \"node\""},
    {ONE(",\"content\":1"), "\"content\" must be true or false"},
#define CURSOR(cell, revision, index)                                                          \
    {ONE(",\"cursor\":\"000000000000000" cell revision index "\""), "a cursor that a watch has"}
    CURSOR("1", "0000000000000001", "000000000000001"),
    CURSOR("0", "0000000000000001", "0000000000000001"),
    CURSOR("1", "0020000000000000", "0000000000000001"),
    CURSOR("1", "0000000000000001", "0000000100000000"),
    CURSOR("1", "0000000000000000", "0000000000000001"),
    CURSOR("1", "000000000000000x", "0000000000000001"),
    {ONE(",\"old_content\":null"), "\"old_content\" must be true or false"},
    {ONE(",\"kind\":[\"lock\"]"), "a watch has no member \"kind\""},
    {ADD("[{\"name\":\"n\"}]"), "a watch needs the member \"watch\""},
    {ADD("[{\"watch\":1}]"), "a watch needs the member \"name\""},
    {ADD("[{\"watch\":0,\"name\":\"n\"}]"), "\"watch\" must be an integer from 1"},
    {ADD("[{\"watch\":1,\"name\":2}]"), "\"name\" must be a string"},
    {ADD("[]"), "\"watches\" must be a list of 1 to 1000"},
    {ADD("{}"), "\"watches\" must be a list of 1 to 1000"},
    {ADD("7"), "\"watches\" must be a list of 1 to 1000"},
    {ADD("[7]"), "a watch must be an object"},
    {ADD("[{\"watch\":1,\"name\":\"n\"},{\"watch\":2,\"name\":\"n\"}]"), NULL},
    {ADD("[{\"watch\":3,\"name\":\"n\"},{\"watch\":2,\"name\":\"n\"},{\"watch\":3,"
         "\"name\":\"m\"}]"),
     "\"watches\" names watch 3 twice"},
    {"{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"watch.add\"}",
     "watch.add needs the parameter \"watches\""},
    {REMOVE("[1,9007199254740991]"), NULL},
    {REMOVE("[]"), "\"watches\" must be a list of 1 to 1000"},
    {REMOVE("[0]"), "\"watches\" must be a list of integers from 1"},
    {REMOVE("[\"1\"]"), "\"watches\" must be a list of integers from 1"},
    {REMOVE("[5,4,5]"), "\"watches\" names watch 5 twice"},
    {"{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"watch.remove\"}",
     "watch.remove needs the parameter \"watches\""},
};

static void test_what_is_refused(void **state)
{
    (void)state;
    struct wire_memory memory = {.root = NULL};
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        struct wire_request request;
        struct wire_refusal refusal = {.detail = ""};
        const bool read = wire_parse_request(&memory, text(lines[i].line), &request, &refusal);
        if (read != (lines[i].refusal == NULL) ||
            (!read && strstr(refusal.detail, lines[i].refusal) == NULL)) {
            fail_msg("%s: \"%s\"", lines[i].line, refusal.detail);
        }
        if (!read) {
            assert_int_equal(refusal.error, WIRE_INVALID_PARAMS);
            assert_string_equal(refusal.id, "1");
        }
    }
    wire_memory_free(&memory);
}

static void test_defaults(void **state)
{
    (void)state;
    struct wire_memory memory = {.root = NULL};
    struct wire_request r;
    struct wire_refusal refusal;
    assert_true(wire_parse_request(&memory, text(ONE("")), &r, &refusal));
    assert_int_equal(r.watches_count, 1);
    assert_int_equal(r.watches[0].scope, WIRE_SCOPE_NODE);
    assert_int_equal(r.watches[0].watched, WIRE_WATCHED_ALL);
    assert_true(r.watches[0].from == LEASE_ANY);
    assert_true(r.watches[0].if_instance == LEASE_ANY);
    assert_false(r.watches[0].content);
    assert_false(r.watches[0].old);
    wire_memory_free(&memory);
}

/* The largest list of watches is parsed as it was printed.  One more is refused. */
static void test_largest_list(void **state)
{
    (void)state;
    enum { COUNT = WIRE_WATCHES_MAX };
    struct wire_watch *watches = calloc(COUNT + 1, sizeof *watches);
    assert_non_null(watches);
    for (uint32_t i = 0; i <= COUNT; i++) {
        watches[i] = (struct wire_watch){.watch = COUNT + 1 - i,
                                         .name = BYTES_LITERAL("/ls/local/n"),
                                         .scope = WIRE_SCOPE_CHILDREN,
                                         .watched = 1U << i % 6,
                                         .from = i,
                                         .if_instance = LEASE_ANY,
                                         .content = i % 2 == 0,
                                         .old = i % 3 == 0};
    }
    const struct wire_request sent = {.id = BYTES_LITERAL("\"page\""),
                                      .method = OP_WATCH_ADD,
                                      .watches = watches,
                                      .watches_count = COUNT};
    struct wire_memory memory = {.root = NULL};
    struct wire_buffer b = {.data = NULL};
    struct wire_request got;
    struct wire_refusal refusal;
    wire_print_request(&b, &sent);
    assert_true(wire_parse_request(&memory, line_of(&b), &got, &refusal));
    assert_text(got.id, "\"page\"");
    assert_int_equal(got.watches_count, COUNT);
    for (uint32_t i = 0; i < COUNT; i++) {
        assert_int_equal(got.watches[i].watch, watches[i].watch);
        assert_int_equal(got.watches[i].watched, watches[i].watched);
        assert_int_equal(got.watches[i].from, i);
        assert_int_equal(got.watches[i].content, watches[i].content);
        assert_int_equal(got.watches[i].old, watches[i].old);
    }
    /* Insert one more as text, because wire_print_request() would not print it. */
    b.size -= 4;
    WIRE_PUT(&b, ",{\"watch\":5000,\"name\":\"n\"}]}}");
    assert_false(wire_parse_request(&memory, bytes_of(b.data, b.size), &got, &refusal));
    assert_non_null(strstr(refusal.detail, "1 to 1000"));
    wire_buffer_free(&b);
    wire_memory_free(&memory);
    free(watches);
}

/* ------------------------------------------------------------ notifications */

#define NOTICE(method, params)                                                                 \
    "{\"jsonrpc\":\"2.0\",\"method\":\"" method "\",\"params\":{" params "}}"
#define EVENT(event) NOTICE("watch.event", "\"watch\":1,\"event\":{" event "}")
#define NODE "\"name\":\"n\",\"node_kind\":\"file\",\"instance\":1,\"modified_ms\":2"

/* Unknown notifications and members, from newer cells, are ignored.  Invalid ones are refused.
 */
static void test_notifications_of_others(void **state)
{
    (void)state;
    static const struct {
        const char *line;
        bool read;
        enum wire_notice notice;
    } table[] = {
        {NOTICE("watch.progress", "\"revision\":1,\"new\":2"), true, WIRE_WATCH_PROGRESS},
        {NOTICE("watch.progress", "\"revision\":-1"), false, WIRE_NO_NOTICE},
        {NOTICE("watch.progress", ""), false, WIRE_NO_NOTICE},
        {NOTICE("cell.moved", "\"to\":1"), true, WIRE_NO_NOTICE},
        {"{\"jsonrpc\":\"2.0\",\"method\":\"cell.moved\"}", true, WIRE_NO_NOTICE},
        {"{\"jsonrpc\":\"2.0\",\"method\":\"watch.event\"}", false, WIRE_NO_NOTICE},
        {"{\"jsonrpc\":\"2.0\",\"method\":7}", false, WIRE_NO_NOTICE},
        {"{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"watch.end\"}", false, WIRE_NO_NOTICE},
        {"[]", false, WIRE_NO_NOTICE},
        {NOTICE("watch.end", "\"code\":\"not_master\",\"master\":1"), false, WIRE_NO_NOTICE},
        {EVENT("\"kind\":\"gap\",\"revision\":3"), true, WIRE_WATCH_EVENT},
        {EVENT("\"kind\":\"gap\""), false, WIRE_NO_NOTICE},
        {EVENT("\"kind\":\"renamed\",\"revision\":3"), true, WIRE_NO_NOTICE},
        {EVENT("\"kind\":\"deleted\",\"revision\":3," NODE), true, WIRE_WATCH_EVENT},
        {EVENT("\"kind\":\"deleted\",\"revision\":3,\"principal\":\"p\"," NODE), true,
         WIRE_WATCH_EVENT},
        {EVENT("\"kind\":\"deleted\",\"revision\":3,\"principal\":7," NODE), false,
         WIRE_NO_NOTICE},
        {EVENT("\"kind\":\"deleted\",\"revision\":3"), false, WIRE_NO_NOTICE},
        {EVENT("\"kind\":\"written\",\"revision\":3," NODE), false, WIRE_NO_NOTICE},
        {EVENT("\"kind\":\"written\",\"revision\":3,\"generation\":1,\"size\":0," NODE), true,
         WIRE_WATCH_EVENT},
        {EVENT("\"kind\":\"deleted\",\"revision\":3,\"old_content_base64\":\"A\"," NODE), false,
         WIRE_NO_NOTICE},
        {EVENT("\"kind\":\"deleted\",\"revision\":3,\"old_content\":5," NODE), false,
         WIRE_NO_NOTICE},
        {EVENT("\"kind\":\"granted\",\"revision\":3," NODE), false, WIRE_NO_NOTICE},
        {EVENT("\"kind\":\"contended\",\"revision\":3,\"session\":\"0123456789abcdef\","
               "\"mode\":\"shared\"," NODE),
         true, WIRE_WATCH_EVENT},
        {EVENT("\"kind\":\"granted\",\"revision\":3,\"session\":\"0123456789abcdef\","
               "\"mode\":\"shared\"," NODE),
         false, WIRE_NO_NOTICE},
    };
    struct wire_memory memory = {.root = NULL};
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        struct wire_notification got;
        char detail[WIRE_DETAIL_MAX] = "";
        const bool read = wire_parse_notification(&memory, text(table[i].line), &got, detail);
        if (read != table[i].read || (read && got.notice != table[i].notice)) {
            fail_msg("%s: %s", table[i].line, detail);
        }
        assert_true(read || detail[0] != 0);
    }
    wire_memory_free(&memory);
}

/* As docs/reference/protocol/ shows them. */
static void test_how_they_look(void **state)
{
    (void)state;
    struct wire_buffer b = {.data = NULL};
    wire_print_notification(&b, &notifications[11]);
    assert_text(line_of(&b),
                "{\"jsonrpc\":\"2.0\",\"method\":\"watch.event\",\"params\":{\"watch\":1,"
                "\"event\":{\"kind\":\"released\",\"revision\":24,\"name\":\"/ls/a/\\\"b\\\"\","
                "\"node_kind\":\"directory\",\"instance\":4,\"modified_ms\":1700000000000,"
                "\"session\":\"0000000000000001\",\"mode\":\"shared\",\"token\":23,"
                "\"failed\":true,\"lock_delay_ms\":60000}}}");
    b.size = 0;
    wire_print_notification(&b, &notifications[6]);
    assert_text(
        line_of(&b),
        "{\"jsonrpc\":\"2.0\",\"method\":\"watch.event\",\"params\":{\"watch\":1,"
        "\"event\":{\"kind\":\"written\",\"revision\":20,\"first_revision\":11,"
        "\"count\":4,\"name\":\"/ls/a/\\\"b\\\"\",\"node_kind\":\"file\",\"instance\":4,"
        "\"modified_ms\":1700000000000,\"generation\":5,\"size\":9000,"
        "\"content_omitted\":true,\"old_content\":\"was\"}}}");
    b.size = 0;
    wire_print_notification(&b, &notifications[2]);
    assert_text(line_of(&b),
                "{\"jsonrpc\":\"2.0\",\"method\":\"watch.end\",\"params\":{\"code\":"
                "\"not_master\",\"master\":\"127.0.0.1:7401\",\"master_id\":2}}");
    b.size = 0;
    wire_print_notification(&b, &notifications[3]);
    assert_text(line_of(&b),
                "{\"jsonrpc\":\"2.0\",\"method\":\"watch.event\",\"params\":{\"watch\":7,"
                "\"event\":{\"kind\":\"gap\",\"revision\":88}}}");
    wire_buffer_free(&b);
}

static void test_words(void **state)
{
    (void)state;
    assert_string_equal(wire_notice_name(WIRE_WATCH_PROGRESS), "watch.progress");
    assert_string_equal(wire_scope_name(WIRE_SCOPE_SUBTREE), "subtree");
    assert_string_equal(wire_change_name(WIRE_GAP), "gap");
    assert_string_equal(wire_change_name(WIRE_NO_CHANGE), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_what_is_refused),
        cmocka_unit_test(test_defaults),
        cmocka_unit_test(test_largest_list),
        cmocka_unit_test(test_notifications_of_others),
        cmocka_unit_test(test_how_they_look),
        cmocka_unit_test(test_words),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
