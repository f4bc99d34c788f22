/* SPDX-License-Identifier: Apache-2.0
 *
 * test_plain.c -- compares plain.c with jansson.
 *
 * jansson must accept every line that plain.c accepts, with the same values.  And plain.c must
 * accept the lines that clients and servers usually write.
 */
#include "libclient/shared/wire/json.h"
#include "tests/unit/libclient/shared/wire/support.h"

#include <stdlib.h>

enum { LINE_MAX_HERE = 1024, MUTATIONS = 20000 };

static const char *const plain_lines[] = {
    "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"node.get\",\"params\":{\"name\":\"/ls/local/"
    "a\"}}",
    " { \"id\" : \"a\\/b\" , \"a\" : [ ] , \"b\" : { } , \"c\" : [ 0 , -7 , [ 1 , 2 ] ] } \t\r",
    "{\"id\":null,\"content\":\"one\\ntwo\\t\\\"three\\\" \\\\ "
    "\\r\",\"on\":true,\"off\":false}",
    "{\"name\":\"/ls/local/Stra\xc3\x9f"
    "e \xe2\x82\xac \xf0\x9f\x94\x92 \x7f\",\"id\":999999999999999}",
    "{\"jsonrpc\":\"2.0\",\"id\":12,\"method\":\"lock.acquire\",\"params\":{\"name\":\"a\","
    "\"session\":"
    "\"0123456789abcdef-0123456789abcdef0123456789abcdef\",\"request\":4,\"ack\":[1,[3,3]]}}",
    "{\"jsonrpc\":\"2.0\",\"id\":3,\"result\":{\"stat\":{\"kind\":\"file\",\"size\":1},"
    "\"index\":[7,1]}}",
    /* Names that the filter for repeated names can't tell apart, and the deepest nesting. */
    "{\"ab\":{\"ab\":1,\"ac\":2},\"ac\":{\"id\":3},\"\":4}",
    "{\"a\":[[[[[[[[[[[[[[1]]]]]]]]]]]]]]}",
};

/* Valid or not, plain.c must leave these lines to jansson. */
static const char *const other_lines[] = {
    "",
    "7",
    "[]",
    "{",
    "{}}",
    "{} {}",
    "{\"a\":1,}",
    "{\"a\":1 \"b\":2}",
    "{,\"a\":1}",
    "{\"a\":[1,]}",
    "{\"a\":1,\"a\":2}",
    "{\"ab\":1,\"ac\":{\"b\":2},\"d\":3,\"ac\":4}",
    "{\"/\":1,\"\\/\":2}",
    "{\"\":1,\"\":2}",
    "{\"a\":01}",
    "{\"a\":-}",
    "{\"a\":1.5}",
    "{\"a\":1e3}",
    "{\"a\":1000000000000000}",
    "{\"a\":\"\\u0041\"}",
    "{\"a\":\"\\x\"}",
    "{\"a\":\"\t\"}",
    "{\"a\":\"\xc0\x80\"}",
    "{\"a\":\"\xed\xa0\x80\"}",
    "{\"a\":\"",
    "{\"a\":\"\\",
    "{\"a\":tru}",
    "{\"a\":truer}",
    "{\"a\":[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]}",
    "{\"a\":[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]}",
};

static void assert_same_value(const struct wire_value *a, const struct wire_value *b)
{
    assert_int_equal(a->type, b->type);
    assert_int_equal(a->count, b->count);
    assert_int_equal(a->span, b->span);
    assert_true(same(a->name, b->name));
    if (a->type == WIRE_TYPE_STRING) {
        assert_true(same(a->text, b->text));
    } else if (a->type == WIRE_TYPE_INTEGER) {
        assert_int_equal(a->integer, b->integer);
    }
}

/* False: plain.c doesn't accept the line. */
static bool compare(struct wire_memory *plain, struct wire_memory *other, struct bytes line)
{
    struct bytes id = {.chars = NULL};
    struct wire_json json;
    char detail[WIRE_DETAIL_MAX];
    if (!wire_plain_load(plain, line, &id)) {
        return false;
    }
    assert_int_equal(wire_jansson_load(other, line, &json, detail), WIRE_OK);
    assert_int_equal(plain->values_count, other->values_count);
    for (uint32_t i = 0; i < plain->values_count; i++) {
        assert_same_value(&plain->values[i], &other->values[i]);
    }
    assert_true(same(id, json.id));
    wire_memory_reset(other);
    return true;
}

static void test_plain_and_other_lines(void **state)
{
    (void)state;
    struct wire_memory plain = {.root = NULL}, other = {.root = NULL};
    for (size_t i = 0; i < sizeof plain_lines / sizeof plain_lines[0]; i++) {
        assert_true(compare(&plain, &other, text(plain_lines[i])));
    }
    for (size_t i = 0; i < sizeof other_lines / sizeof other_lines[0]; i++) {
        assert_false(compare(&plain, &other, text(other_lines[i])));
    }
    assert_false(compare(&plain, &other, bytes_of("{\"a\":\"\0\"}", 9)));
    assert_false(compare(&plain, &other, bytes_of("{}\0", 3)));
    wire_memory_free(&plain);
    wire_memory_free(&other);
}

static void test_mutated_lines(void **state)
{
    (void)state;
    struct rng rng = {.state = 7};
    struct wire_memory plain = {.root = NULL}, other = {.root = NULL};
    uint32_t taken = 0;
    for (uint32_t i = 0; i < MUTATIONS; i++) {
        const char *from = plain_lines[i % (sizeof plain_lines / sizeof plain_lines[0])];
        size_t size = strlen(from);
        char *line = malloc(LINE_MAX_HERE);
        assert_non_null(line);
        memcpy(line, from, size);
        mutate(&rng, line, &size);
        line = realloc(line, size + 1); /* So that a sanitizer detects an overrun. */
        assert_non_null(line);
        taken += compare(&plain, &other, bytes_of(line, size));
        free(line);
    }
    assert_in_range(taken, MUTATIONS / 10, MUTATIONS);
    wire_memory_free(&plain);
    wire_memory_free(&other);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_plain_and_other_lines),
        cmocka_unit_test(test_mutated_lines),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
