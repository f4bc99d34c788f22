/* SPDX-License-Identifier: Apache-2.0
 *
 * Lines of the audit log are valid JSON of a limited size, whatever clients write.
 */
#include "lockd/audit/line.h"
#include "lease/api/group_order.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define NAME(text)                                                                             \
    {                                                                                          \
        .chars = (text), .size = sizeof(text) - 1                                               \
    }
#define HEAD "{\"time\":\"T\",\"replica\":3,\"from\":\"h:1\",\"principal\":\"p\""

static const struct {
    struct audit_entry entry;
    const char *line;
} lines[] = {
    {{.method = OP_NODE_PUT, .name = NAME("/ls/a/motd"), .result = "ok", .revision = 7},
     ",\"method\":\"node.put\",\"name\":\"/ls/a/motd\",\"result\":\"ok\",\"revision\":7}\n"},
    /* A node has only one name. */
    {{.method = OP_NODE_GET, .name = NAME("/ls/local/motd"), .result = "denied"},
     ",\"method\":\"node.get\",\"name\":\"/ls/a/motd\",\"result\":\"denied\"}\n"},
    {{.method = OP_NODE_LIST, .name = NAME("/ls/local"), .result = "ok"},
     ",\"method\":\"node.list\",\"name\":\"/ls/a\",\"result\":\"ok\"}\n"},
    {{.method = OP_NODE_LIST, .name = NAME("/ls/locals"), .result = "bad_name"},
     ",\"method\":\"node.list\",\"name\":\"/ls/locals\",\"result\":\"bad_name\"}\n"},
    {{.method = OP_NODE_GET, .name = NAME("\"},\n{\"\\\x01\x7f\xc3\xbc"), .result = "bad_name"},
     ",\"method\":\"node.get\",\"name\":\"\\\"},\\n{\\\"\\\\\\u0001\x7f\xc3\xbc\","
     "\"result\":\"bad_name\"}\n"},
    {{.method = OP_LOCK_ACQUIRE,
      .name = NAME("/ls/a/l"),
      .result = "ok",
      .session = 0x5f,
      .mode = LEASE_SHARED,
      .token = 8,
      .dropped = 2},
     ",\"method\":\"lock.acquire\",\"name\":\"/ls/a/l\",\"result\":\"ok\","
     "\"session\":\"000000000000005f\",\"mode\":\"shared\",\"token\":8,\"dropped\":2}\n"},
    {{.method = OP_WATCH_ADD,
      .name = NAME("/ls/a"),
      .result = "ok",
      .scope = WIRE_SCOPE_SUBTREE},
     ",\"method\":\"watch.add\",\"name\":\"/ls/a\",\"result\":\"ok\",\"scope\":\"subtree\"}\n"},
    /* In a group, the name of any cell means the group. */
    {{.method = OP_NODE_GET, .name = NAME("/ls/west/d"), .any_cell = true, .result = "moved"},
     ",\"method\":\"node.get\",\"name\":\"/ls/a/d\",\"result\":\"moved\"}\n"},
    {{.method = OP_GROUP_ORDER, .result = "ok", .verdict = "why"},
     ",\"method\":\"group.order\",\"result\":\"ok\",\"verdict\":\"why\"}\n"},
    {{.result = "parse_error"}, ",\"result\":\"parse_error\"}\n"},
};

/* Returns the printed line, which the caller frees. */
static char *print(struct audit_entry entry)
{
    struct wire_buffer b = {.data = NULL};
    entry.time = "T";
    entry.replica = 3;
    entry.from = "h:1";
    entry.principal = "p";
    audit_print(&b, "a", &entry);
    assert_in_range(b.size, 1, AUDIT_LINE_MAX);
    wire_append(&b, "", 1);
    return b.data;
}

static void text_is_escaped(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        struct audit_entry entry = lines[i].entry;
        entry.if_generation = entry.if_instance = LEASE_ANY;
        char *line = print(entry);
        assert_memory_equal(line, HEAD, sizeof HEAD - 1);
        assert_string_equal(line + sizeof HEAD - 1, lines[i].line);
        free(line);
    }
}

static void conditions_are_shown(void **state)
{
    (void)state;
    char *line = print((struct audit_entry){
        .method = OP_NODE_PUT, .result = "conflict", .if_generation = 0, .if_instance = 9});
    assert_non_null(strstr(line, "\"conflict\",\"if_generation\":0,\"if_instance\":9}\n"));
    free(line);
}

static void long_names_are_cut_between_characters(void **state)
{
    (void)state;
    static const char *const heads[] = {"", "x", "/ls/local/", "/ls/local/x"};
    char name[4 * AUDIT_NAME_MAX];
    for (size_t i = 0; i < sizeof heads / sizeof heads[0]; i++) {
        const size_t head = strlen(heads[i]);
        memcpy(name, heads[i], head);
        for (size_t at = head; at + 1 < sizeof name; at += 2) {
            memcpy(name + at, "\xc3\xbc", 2);
        }
        char *line = print((struct audit_entry){.name = {.chars = name, .size = sizeof name - 1},
                                                .result = "bad_name"});
        const char *end = strstr(line, "\",\"result\"");
        assert_non_null(end);
        assert_memory_equal(end - 2, "\xc3\xbc", 2);
        free(line);
    }
    memset(name, '\x01', sizeof name); /* Takes the most space. */
    free(print((struct audit_entry){.name = {.chars = name, .size = sizeof name},
                                    .result = "bad_name"}));
}

static const struct {
    struct wire_request request;
    const char *details;
} details[] = {
    {{.method = OP_NODE_PUT, .content = NAME("secret")}, ""},
    {{.method = OP_NODE_SET_ACL, .acl = {NAME("a\"b"), {.chars = NULL}, NAME("")}},
     ",\"read\":\"a\\\"b\",\"change\":\"\""},
    {{.method = OP_NODE_SET_ACL, .acl = {{.chars = NULL}, NAME("w"), {.chars = NULL}}},
     ",\"write\":\"w\""},
    {{.method = OP_MEMBER_ADD, .replica = 4, .address = NAME("h:4")},
     ",\"member\":4,\"address\":\"h:4\""},
    {{.method = OP_MEMBER_REMOVE, .replica = 4}, ",\"member\":4"},
    {{.method = OP_CELL_TRANSFER, .replica = 2}, ",\"to\":2"},
    {{.method = OP_CELL_TRANSFER}, ""},
    {{.method = OP_CELL_CONFIGURE, .history_bytes = 5}, ",\"history_bytes\":5"},
    {{.method = OP_SESSION_END, .target_session = 5}, ",\"session\":\"0000000000000005\""},
    {{.method = OP_CELL_CONFIGURE, .sets_quota = true, .quota_nodes = 0, .quota_bytes = 7},
     ",\"nodes\":0,\"bytes\":7"},
    {{.method = OP_CELL_CONFIGURE,
      .sets_quota = true,
      .owner = NAME("web"),
      .quota_nodes = LEASE_ANY,
      .quota_bytes = LEASE_ANY},
     ",\"owner\":\"web\""},
    {{.method = OP_NODE_PUT,
      .content = NAME("secret"),
      .ttl_ms = 5000,
      .guard = {.path = NAME("/ls/local/l"), .mode = LEASE_SHARED, .token = 7}},
     ",\"if_held\":\"/ls/a/l:shared:7\",\"ttl_ms\":5000"},
    {{.method = OP_NODE_DELETE, .guard = {.path = NAME("/ls/local/l")}},
     ",\"if_lock\":\"/ls/a/l\""},
    {{.method = OP_LOCK_ACQUIRE, .places = 3}, ",\"places\":3"},
    {{.method = OP_LOCK_ACQUIRE, .parents = true, .ephemeral = true},
     ",\"parents\":true,\"ephemeral\":true"},
    {{.method = OP_NODE_OPEN, .ephemeral = true, .replace = true}, ",\"replace\":true"},
};

/* The longest line is that of a guarded set_acl with two long names and three of ACLs. */
static void the_longest_line_has_a_limit(void **state)
{
    (void)state;
    char name[4 * AUDIT_NAME_MAX];
    memset(name, '\x01', sizeof name);
    const struct bytes worst = {.chars = name, .size = sizeof name};
    const struct bytes acl = {.chars = name, .size = LEASE_ACL_NAME_MAX};
    struct wire_buffer b = {.data = NULL};
    audit_print_details(
        &b, "a",
        &(struct wire_request){
            .method = OP_NODE_SET_ACL,
            .acl = {acl, acl, acl},
            .guard = {.path = worst, .mode = LEASE_EXCLUSIVE, .token = WIRE_NUMBER_MAX}});
    free(print((struct audit_entry){.method = OP_NODE_TXN,
                                    .name = worst,
                                    .result = "unknown_outcome",
                                    .section = "then",
                                    .index = 127,
                                    .op = OP_NODE_SET_ACL,
                                    .details = {.chars = b.data, .size = b.size}}));
    wire_buffer_free(&b);
}

static void rare_parameters_are_details(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof details / sizeof details[0]; i++) {
        struct wire_buffer b = {.data = NULL};
        audit_print_details(&b, "a", &details[i].request);
        wire_append(&b, "", 1);
        assert_string_equal(b.data, details[i].details);
        wire_buffer_free(&b);
    }
}

static void orders_show_only_step_and_name(void **state)
{
    (void)state;
    uint8_t room[256];
    struct writer w = writer_over(room, sizeof room);
    group_order_encode(&(struct group_order){.step = GROUP_PIECE,
                                             .ticket = {.number = 1, .secret = 2},
                                             .name = bytes_of("web", 3),
                                             .piece.data = bytes_of("private", 7)},
                       &w);
    const struct wire_request requests[] = {
        {.method = OP_GROUP_ORDER, .content = bytes_of(room, w.size)},
        {.method = OP_GROUP_ORDER, .content = NAME("malformed")},
        {.method = OP_GROUP_TAKE, .ticket = {.number = 1, .secret = 2}},
    };
    struct wire_buffer b = {.data = NULL};
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        audit_print_details(&b, "g", &requests[i]);
    }
    wire_append(&b, "", 1);
    assert_string_equal(b.data, ",\"step\":\"piece\",\"name\":\"/ls/g/web\"");
    wire_buffer_free(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(text_is_escaped),
        cmocka_unit_test(orders_show_only_step_and_name),
        cmocka_unit_test(conditions_are_shown),
        cmocka_unit_test(long_names_are_cut_between_characters),
        cmocka_unit_test(the_longest_line_has_a_limit),
        cmocka_unit_test(rare_parameters_are_details),
    };
    return cmocka_run_group_tests_name("line", tests, NULL, NULL);
}
