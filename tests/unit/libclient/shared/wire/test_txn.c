/* SPDX-License-Identifier: Apache-2.0
 *
 * test_txn.c -- transactions, guarded writes, files that expire and quotas: which parameters
 * are refused, and with which message.
 */
#include "tests/unit/libclient/shared/wire/support.h"

#include <stdlib.h>

#define REQUEST(method, params)                                                                \
    "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"" method "\",\"params\":{" params "}}"
#define SECRET "00112233445566778899aabbccddeeff"
#define SESSION "\"session\":\"0123456789abcdef-" SECRET "\""
#define COMMAND SESSION ",\"request\":7"
#define TXN(params) REQUEST("node.txn", params)
#define GET "{\"op\":\"get\",\"name\":\"a\"}"
#define IF(condition) TXN("\"if\":[" condition "],\"then\":[" GET "]")
#define THEN(operation) TXN("\"then\":[" GET "," operation "]")
#define PUT(more) REQUEST("node.put", "\"name\":\"a\",\"content\":\"\"" more)
#define CREATE(more) REQUEST("node.create", "\"name\":\"a\"," more)
#define PARTNER(cell) "{\"cell\":\"00000000000000" cell "\"," SESSION "}"
#define SESSIONS(list) TXN("\"then\":[" GET "],\"sessions\":[" list "]," COMMAND)
#define CONFIGURE(params) REQUEST("cell.configure", params)

/* A line, and a part of its refusal; NULL: it is accepted. */
static const struct {
    const char *line;
    const char *refusal;
} lines[] = {
    /* Writes that depend on a lock. */
    {PUT(",\"if_held\":\"/ls/a/l:exclusive:7\""), NULL},
    {PUT(",\"if_lock\":\"/ls/a/l\"," COMMAND), NULL},
    {PUT(",\"if_lock\":\"/ls/a/l\""),
     "\"if_lock\" names a lock of the request's own session; without one, send \"if_held\""},
    {PUT(",\"if_lock\":7"), "\"if_lock\" must be a string"},
    {PUT(",\"if_held\":\"/ls/a/l\""), "\"if_held\" must be what lock.acquire gave"},
    {PUT(",\"if_held\":\"/ls/a/l:exclusive:0\""), "\"if_held\" must be"},
    {PUT(",\"if_held\":\"l:shared:1\",\"if_lock\":\"l\"," COMMAND), "not both"},
    {PUT(",\"if_lock\":\"l\",\"if_held\":\"l:shared:1\"," COMMAND), "not both"},
    {CREATE("\"kind\":\"file\",\"if_held\":\"l:shared:1\""), NULL},
    {REQUEST("node.delete", "\"name\":\"a\",\"if_held\":\"l:shared:1\""), NULL},
    {REQUEST("node.set_acl", "\"name\":\"a\",\"read\":\"\",\"if_held\":\"l:shared:1\""), NULL},
    {REQUEST("node.get", "\"name\":\"a\",\"if_held\":\"l:shared:1\""),
     "node.get has no parameter \"if_held\""},

    /* Files that expire, directories with content, numbered names. */
    {PUT(",\"ttl_ms\":1000"), NULL},
    {PUT(",\"ttl_ms\":315360000000"), NULL},
    {PUT(",\"ttl_ms\":0"), NULL},
    {PUT(",\"ttl_ms\":999"), "\"ttl_ms\" must be an integer from 1000 to 315360000000, or 0"},
    {PUT(",\"ttl_ms\":315360000001"), "\"ttl_ms\" must be"},
    {PUT(",\"ttl_ms\":\"1h\""), "\"ttl_ms\" must be"},
    {PUT(",\"kind\":\"directory\""), NULL},
    {PUT(",\"kind\":\"file\""), NULL},
    {PUT(",\"kind\":\"directory\",\"ttl_ms\":1000"), "\"ttl_ms\" applies only to files"},
    {CREATE("\"kind\":\"directory\",\"content\":\"x\",\"sequential\":true"), NULL},
    {CREATE("\"kind\":\"directory\",\"ttl_ms\":1000"), "\"ttl_ms\" applies only to files"},
    {CREATE("\"kind\":\"file\",\"sequential\":1"), "\"sequential\" must be true or false"},
    {PUT(",\"sequential\":true"), "node.put has no parameter \"sequential\""},

    /* Quotas. */
    {CONFIGURE("\"history_bytes\":1048576"), NULL},
    {CONFIGURE("\"name\":\"/ls/a\",\"nodes\":0,\"bytes\":7"), NULL},
    {CONFIGURE("\"principal\":\"web\",\"nodes\":9"), NULL},
    {CONFIGURE("\"name\":\"\",\"nodes\":9"), "\"name\" is empty"},
    {CONFIGURE("\"principal\":\"web\""), NULL},
    {CONFIGURE(""), "\"history_bytes\" or, for a quota, one of \"name\" and \"principal\""},
    {CONFIGURE("\"nodes\":7"), "one of \"name\" and \"principal\""},
    {CONFIGURE("\"name\":\"a\",\"principal\":\"web\""), "one of \"name\" and \"principal\""},
    {CONFIGURE("\"name\":\"a\",\"history_bytes\":1048576"), "one of \"name\""},
    {CONFIGURE("\"history_bytes\":1048576,\"nodes\":7"),
     "\"nodes\" and \"bytes\" require \"name\" or \"principal\""},
    {CONFIGURE("\"name\":\"a\",\"nodes\":-1"), "\"nodes\" must be an integer from 0"},
    {CONFIGURE("\"name\":\"a\",\"bytes\":1.5"), "\"bytes\" must be an integer from 0"},
    {CONFIGURE("\"principal\":\"\""), "\"principal\" must be a principal"},
    {CONFIGURE("\"principal\":\"*\""), "\"principal\" must be a principal"},
    {CONFIGURE("\"principal\":\"a b\""), "\"principal\" must be a principal"},
    {CONFIGURE("\"principal\":7"), "\"principal\" must be a principal"},

    /* Lists. */
    {TXN("\"then\":[" GET "]"), NULL},
    {TXN("\"else\":[" GET "]"), NULL},
    {TXN("\"if\":[],\"then\":[],\"else\":[" GET "]," COMMAND), NULL},
    {TXN(""), "needs an operation in \"then\" or \"else\""},
    {TXN("\"if\":[{\"name\":\"a\",\"exists\":true}]"), "needs an operation in"},
    {TXN("\"then\":" GET), "\"then\" must be a list"},
    {TXN("\"if\":null,\"then\":[" GET "]"), "\"if\" must be a list"},
    {TXN("\"name\":\"a\",\"then\":[" GET "]"), "node.txn has no parameter \"name\""},
    {TXN("\"then\":[" GET "]," SESSION), "node.txn with \"session\" needs the parameter"},

    /* Between cells. */
    {TXN("\"home\":\"a\",\"then\":[" GET "]"), NULL},
    {TXN("\"home\":\"l\",\"if\":[{\"held\":\"l:shared:1\"}],\"else\":[" GET "]"), NULL},
    {TXN("\"home\":\"l\",\"then\":[{\"op\":\"delete\",\"name\":\"a\",\"if_held\":\"l:shared:"
         "1\"}]"),
     NULL},
    {TXN("\"home\":\"b\",\"then\":[" GET "]"),
     "\"home\" must be one of the transaction's names"},
    {TXN("\"home\":\"\",\"then\":[" GET "]"), "\"home\" must be one of"},
    {TXN("\"home\":7,\"then\":[" GET "]"), "\"home\" must be a string"},
    {PUT(",\"home\":\"a\""), "node.put has no parameter \"home\""},
    {SESSIONS(""), NULL},
    {SESSIONS(PARTNER("0a") "," PARTNER("0b")), NULL},
    {SESSIONS(PARTNER("0a") "," PARTNER("0a")), "sessions[1] has the cell of sessions[0]"},
    {SESSIONS(PARTNER("00")), "sessions[0]: \"cell\" must be the id of a cell"},
    {SESSIONS(PARTNER("0a") ",7"), "sessions[1]: a session in another cell must be an object"},
    {SESSIONS("{" SESSION "}"), "sessions[0]: a session in another cell needs the member \"cell\""},
    {SESSIONS("{" COMMAND "}"),
     "sessions[0]: a session in another cell has no member \"request\""},
    {SESSIONS("{\"cell\":\"000000000000000a\"," COMMAND "}"),
     "sessions[0]: a session in another cell has no member \"request\""},
    {SESSIONS("{\"cell\":\"000000000000000a\",\"session\":\"" SECRET "\"}"),
     "sessions[0]: \"session\" must be what session.open gave"},
    {SESSIONS("0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0"),
     "at most 32"},
    {TXN("\"then\":[" GET "],\"sessions\":{}," COMMAND), "\"sessions\" must be a list"},
    {TXN("\"then\":[" GET "],\"sessions\":[" PARTNER("0a") "]"),
     "\"sessions\" requires the parameter \"session\""},

    /* Conditions. */
    {IF("{\"name\":\"a\",\"exists\":true}"), NULL},
    {IF("{\"exists\":false,\"name\":\"a\"}"), NULL},
    {IF("{\"name\":\"a\",\"generation\":0}"), NULL},
    {IF("{\"name\":\"a\",\"instance\":1}"), NULL},
    {IF("{\"name\":\"a\",\"content\":\"x\"}"), NULL},
    {IF("{\"name\":\"a\",\"content_base64\":\"AA==\"}"), NULL},
    {IF("{\"name\":\"a\",\"locked\":true}"), NULL},
    {IF("{\"held\":\"l:shared:1\"}"), NULL},
    {TXN("\"if\":[{\"lock\":\"l\"}],\"then\":[" GET "]," COMMAND), NULL},
    {IF("7"), "if[0]: a condition must be an object"},
    {IF("{}"), "if[0]: a condition has \"name\" and one of"},
    {IF("{\"name\":\"a\"}"), "a condition has \"name\" and one of"},
    {IF("{\"exists\":true}"), "a condition has \"name\" and one of"},
    {IF("{\"name\":\"a\",\"held\":\"l:shared:1\"}"), "or only \"held\" or \"lock\""},
    {IF("{\"name\":\"a\",\"exists\":true,\"locked\":true}"), "tests one thing"},
    {IF("{\"name\":\"a\",\"content\":\"\",\"content_base64\":\"\"}"), "not both"},
    {IF("{\"name\":\"a\",\"exists\":true},{\"name\":7,\"exists\":true}"),
     "if[1]: \"name\" must be a string"},
    {IF("{\"name\":\"a\",\"exists\":1}"), "\"exists\" must be true or false"},
    {IF("{\"name\":\"a\",\"instance\":0}"), "\"instance\" must be an integer from 1"},
    {IF("{\"name\":\"a\",\"generation\":\"1\"}"), "\"generation\" must be an integer"},
    {IF("{\"name\":\"a\",\"content_base64\":\"A\"}"), "\"content_base64\" must be base64"},
    {IF("{\"held\":\"l\"}"), "\"held\" must be what lock.acquire gave"},
    {IF("{\"lock\":\"l\"}"), "\"lock\" names a lock of the request's own session; without one, "
                             "send \"held\""},
    {IF("{\"name\":\"a\",\"exist\":true}"),
     "if[0]: a condition has no member \"exist\"; did you mean \"exists\"?"},
    {IF("{\"name\":\"a\",\"if_generation\":1}"), "no member \"if_generation\""},

    /* Operations. */
    {THEN(
         "{\"op\":\"put\",\"name\":\"a\",\"content\":\"x\",\"if_generation\":1,\"if_instance\":"
         "2,\"ttl_ms\":0,\"if_held\":\"l:shared:1\"}"),
     NULL},
    {THEN("{\"name\":\"a/\",\"kind\":\"file\",\"sequential\":true,\"op\":\"create\"}"), NULL},
    {THEN("{\"op\":\"delete\",\"name\":\"a\",\"if_generation\":1}"), NULL},
    {THEN("{\"op\":\"set_acl\",\"name\":\"a\",\"read\":\"\"}"), NULL},
    {THEN("{\"op\":\"get\",\"name\":\"a\",\"if_instance\":4}"), NULL},
    {TXN("\"then\":[{\"op\":\"delete\",\"name\":\"a\",\"if_lock\":\"l\"}]," COMMAND), NULL},
    {THEN("{\"op\":\"delete\",\"name\":\"a\",\"if_lock\":\"l\"}"),
     "then[1]: \"if_lock\" names a lock of the request's own session"},
    {THEN("\"put\""), "then[1]: an operation is an object with \"op\""},
    {THEN("{\"name\":\"a\"}"), "then[1]: an operation is an object with \"op\""},
    {THEN("{\"op\":7,\"name\":\"a\"}"), "an operation is an object with \"op\""},
    {THEN("{\"op\":\"putt\",\"name\":\"a\"}"),
     "then[1]: \"op\" must be put, create, delete, set_acl or get, not \"putt\"; did you mean "
     "\"put\"?"},
    {THEN("{\"op\":\"node.put\",\"name\":\"a\"}"), "did you mean \"put\"?"},
    {THEN("{\"op\":\"set-acl\",\"name\":\"a\"}"), "did you mean \"set_acl\"?"},
    {THEN("{\"op\":\"\",\"name\":\"a\"}"), "not \"\""},
    {THEN("{\"op\":\"list\",\"name\":\"a\"}"), "not \"list\""},
    {THEN("{\"op\":\"txn\",\"then\":[]}"), "not \"txn\""},
    {THEN("{\"op\":\"get\"}"), "then[1]: node.get needs the parameter \"name\""},
    {THEN("{\"op\":\"create\",\"name\":\"a\"}"), "node.create needs the parameter \"kind\""},
    {THEN("{\"op\":\"put\",\"name\":\"a\"}"), "needs the parameter \"content\""},
    {THEN("{\"op\":\"put\",\"name\":\"a\",\"content\":\"\",\"contnt\":\"\"}"),
     "node.put has no parameter \"contnt\""},
    {THEN("{\"op\":\"put\",\"name\":\"a\",\"content\":\"\"," COMMAND "}"),
     "\"session\" applies to the whole transaction"},
    {THEN("{\"op\":\"delete\",\"name\":\"a\",\"request\":1}"),
     "\"request\" applies to the whole transaction"},
    {THEN("{\"op\":\"get\",\"name\":\"a\",\"level\":\"stale\"}"),
     "\"level\" isn't allowed in an operation of a transaction"},
    {THEN("{\"op\":\"get\",\"name\":\"a\",\"cache\":true}"), "\"cache\" isn't allowed in"},
    {TXN("\"then\":[" GET "],\"else\":[{\"op\":\"get\"}]"), "else[0]: "},
};

static void test_parameters(void **state)
{
    (void)state;
    struct wire_memory memory = {.root = NULL};
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        struct wire_request request;
        struct wire_refusal refusal = {.error = WIRE_OK};
        const char *detail = refusal.detail;
        const bool ok = wire_parse_request(&memory, text(lines[i].line), &request, &refusal);
        if (ok != (lines[i].refusal == NULL)) {
            fail_msg("%s: %s", lines[i].line, ok ? "accepted" : detail);
        }
        if (!ok) {
            assert_int_equal(refusal.error, WIRE_INVALID_PARAMS);
            if (strstr(detail, lines[i].refusal) == NULL) {
                fail_msg("%s: \"%s\" does not contain \"%s\"", lines[i].line, detail,
                         lines[i].refusal);
            }
            assert_null(strstr(detail, "0011")); /* Refusals are logged. */
        }
    }
    wire_memory_free(&memory);
}

/* Appends a list with `count` times the same element. */
static void put_list(struct wire_buffer *b, const char *name, const char *element,
                     uint32_t count)
{
    wire_printf(b, "%s\"%s\":[", b->data[b->size - 1] == '{' ? "" : ",", name);
    for (uint32_t i = 0; i < count; i++) {
        wire_printf(b, "%s%s", i == 0 ? "" : ",", element);
    }
    wire_append(b, "]", 1);
}

/* Returns the reason why a transaction with so many elements is refused; "": it isn't. */
static const char *reason_of(uint32_t conditions, uint32_t then, uint32_t otherwise,
                             const char *operation)
{
    static struct wire_refusal refusal;
    struct wire_buffer b = {.data = NULL};
    struct wire_memory memory = {.root = NULL};
    struct wire_request request;
    wire_printf(&b, "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"node.txn\",\"params\":{");
    put_list(&b, "if", "{\"name\":\"a\",\"exists\":true}", conditions);
    put_list(&b, "then", operation, then);
    put_list(&b, "else", operation, otherwise);
    wire_append(&b, "}}", 2);
    const bool ok =
        wire_parse_request(&memory, bytes_of(b.data, b.size), &request, &refusal);
    if (ok) {
        assert_int_equal(request.txn.conditions_count, conditions);
        assert_int_equal(request.txn.then_count, then);
        assert_int_equal(request.txn.otherwise_count, otherwise);
    }
    wire_buffer_free(&b);
    wire_memory_free(&memory);
    return ok ? "" : refusal.detail;
}

static void test_long_lists(void **state)
{
    (void)state;
    assert_string_equal(reason_of(40, 44, 44, GET), "");
    assert_string_equal(reason_of(0, LEASE_TXN_MAX, 0, GET), "");
    assert_string_equal(reason_of(40, 44, 45, GET),
                        "a transaction has at most 128 conditions and operations, not 129");
    /* No element is looked at. */
    assert_string_equal(reason_of(0, 0, 300000, "0"),
                        "a transaction has at most 128 conditions and operations, not 300000");
}

/* Contents of all elements are decoded side by side, whatever their order. */
static void test_contents(void **state)
{
    (void)state;
    static const char line[] =
        TXN("\"else\":[{\"op\":\"put\",\"name\":\"a\",\"content_base64\":\"BQYH\"}],"
            "\"then\":[{\"op\":\"put\",\"name\":\"a\",\"content_base64\":\"AwQ=\"},"
            "{\"op\":\"create\",\"name\":\"a\",\"kind\":\"file\",\"content_base64\":\"\"}],"
            "\"if\":[{\"name\":\"a\",\"content_base64\":\"AQ==\"},"
            "{\"name\":\"a\",\"content_base64\":\"Ag==\"}]");
    struct wire_memory memory = {.root = NULL};
    struct wire_request r;
    struct wire_refusal refusal;
    assert_true(wire_parse_request(&memory, text(line), &r, &refusal));
    assert_text(r.txn.conditions[0].content, "\1");
    assert_text(r.txn.conditions[1].content, "\2");
    assert_text(r.txn.then[0].content, "\3\4");
    assert_text(r.txn.then[1].content, "");
    assert_text(r.txn.otherwise[0].content, "\5\6\7");
    assert_text(r.id, "1");
    wire_memory_free(&memory);
}

/* The longest result fits into a line, so that the client accepts it. */
static void test_longest_result(void **state)
{
    (void)state;
    enum { CONTENT = 256 * 1024, NAME = 1100 };
    static const char worst[] = "\"\\\n\r\t";
    char *content = malloc(CONTENT);
    assert_non_null(content);
    char name[NAME];
    for (size_t i = 0; i < CONTENT; i++) {
        content[i] = worst[i % 5];
    }
    memset(name, '"', sizeof name);
    struct wire_result results[LEASE_TXN_MAX];
    for (size_t i = 0; i < LEASE_TXN_MAX; i++) {
        results[i] = (struct wire_result){
            .has_stat = true,
            .stat = {.kind = LEASE_DIRECTORY,
                     .instance = WIRE_NUMBER_MAX,
                     .content_generation = WIRE_NUMBER_MAX,
                     .lock_generation = WIRE_NUMBER_MAX,
                     .acl_generation = WIRE_NUMBER_MAX,
                     .revision = WIRE_NUMBER_MAX,
                     .modified_wall_ms = WIRE_NUMBER_MAX,
                     .size = WIRE_NUMBER_MAX,
                     .children = WIRE_NUMBER_MAX,
                     .lock_token = WIRE_NUMBER_MAX,
                     .ephemeral = true},
            .created = true,
            .name = bytes_of(name, sizeof name),
        };
    }
    results[0].has_content = true;
    results[0].content = bytes_of(content, CONTENT);
    const struct wire_reply reply = {.id = text("1"),
                                     .method = OP_NODE_TXN,
                                     .has_position = true,
                                     .succeeded = true,
                                     .results = results,
                                     .results_count = LEASE_TXN_MAX};
    struct wire_buffer b = {.data = NULL};
    struct wire_memory memory = {.root = NULL};
    struct wire_reply got;
    char detail[WIRE_DETAIL_MAX] = "";
    wire_print_reply(&b, &reply);
    if (!wire_parse_reply(&memory, OP_NODE_TXN, line_of(&b), &got, detail)) {
        fail_msg("%zu bytes: %s", b.size, detail);
    }
    assert_true(same(got.results[0].content, results[0].content));
    wire_buffer_free(&b);
    wire_memory_free(&memory);
    free(content);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_parameters),
        cmocka_unit_test(test_long_lists),
        cmocka_unit_test(test_contents),
        cmocka_unit_test(test_longest_result),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
