/* SPDX-License-Identifier: Apache-2.0
 *
 * test_json.c -- which texts are accepted as JSON: RFC 8259, production by production, and the
 * limits that its section 9 leaves to implementations.  docs/reference/protocol/ lists them.
 */
#include "tests/unit/libclient/shared/wire/support.h"

#include <stdlib.h>

#define HEAD "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"cell.status\",\"params\":{\"x\":"
#define TAIL "}}"

/* Sends the text as the value of a parameter that no method has.  If the text is JSON, the
 * refusal names that parameter; otherwise it is a parse error. */
static bool is_value(struct bytes value)
{
    const size_t head = sizeof HEAD - 1;
    const size_t size = head + value.size + sizeof TAIL - 1;
    char *line = malloc(size);
    assert_non_null(line);
    memcpy(line, HEAD, head);
    memcpy(line + head, value.chars, value.size);
    memcpy(line + head + value.size, TAIL, sizeof TAIL - 1);

    struct wire_memory memory = {.root = NULL};
    struct wire_request request;
    struct wire_refusal refusal;
    assert_false(wire_parse_request(&memory, bytes_of(line, size), &request, &refusal));
    wire_memory_free(&memory);
    free(line);
    if (refusal.error == WIRE_INVALID_PARAMS) {
        assert_non_null(strstr(refusal.detail, "\"x\""));
        return true;
    }
    assert_int_equal(refusal.error, WIRE_PARSE_ERROR);
    return false;
}

/* The size is stored too, because a literal may contain a NUL. */
#define JSON(text)                                                                             \
    {                                                                                          \
        (text), sizeof(text) - 1, true                                                         \
    }
#define NOT_JSON(text)                                                                         \
    {                                                                                          \
        (text), sizeof(text) - 1, false                                                        \
    }

struct value_case {
    const char *text;
    size_t size;
    bool json;
};

static void check(const struct value_case *cases, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (is_value(bytes_of(cases[i].text, cases[i].size)) != cases[i].json) {
            fail_msg("%s is %s", cases[i].text, cases[i].json ? "refused" : "taken");
        }
    }
}

#define CHECK(cases) check((cases), sizeof(cases) / sizeof *(cases))

/* Section 2: white space is space, tab, line feed and carriage return, and nothing else.  Line
 * feeds are not tested, because they end the line. */
static void white_space(void **state)
{
    (void)state;
    static const struct value_case cases[] = {
        JSON(" 1"),
        JSON("1 "),
        JSON("\t1\r"),
        JSON(" [ 1 , 2 ] "),
        JSON("{ \"a\" : 1 }"),
        NOT_JSON(""),
        NOT_JSON(" "),
        NOT_JSON("\f1"),
        NOT_JSON("\v1"),
        NOT_JSON("1\0"),
        NOT_JSON("\xc2\xa0"
                 "1"),
        NOT_JSON("\xef\xbb\xbf"
                 "1"),
        NOT_JSON("1 2"),
        NOT_JSON("/**/1"),
        NOT_JSON("1 // one"),
        NOT_JSON("1 # one"),
    };
    CHECK(cases);
}

/* Section 3: three names, in lower case. */
static void literal_names(void **state)
{
    (void)state;
    static const struct value_case cases[] = {
        JSON("true"),          JSON("false"),         JSON("null"),      NOT_JSON("True"),
        NOT_JSON("FALSE"),     NOT_JSON("nul"),       NOT_JSON("nulll"), NOT_JSON("undefined"),
        NOT_JSON("Infinity"),  NOT_JSON("-Infinity"), NOT_JSON("NaN"),   NOT_JSON("a"),
        NOT_JSON("truefalse"),
    };
    CHECK(cases);
}

/* Section 4.  The RFC only recommends unique names.  Here they are required, because two
 * parsers may each use a different one of two equal names. */
static void objects(void **state)
{
    (void)state;
    static const struct value_case cases[] = {
        JSON("{}"),
        JSON("{\"\":1}"),
        JSON("{\"a\":1,\"b\":{}}"),
        JSON("{\"a\":1,\"A\":1}"),
        JSON("{\"a\":{\"a\":1}}"),
        NOT_JSON("{"),
        NOT_JSON("{\"a\"}"),
        NOT_JSON("{\"a\":}"),
        NOT_JSON("{:1}"),
        NOT_JSON("{a:1}"),
        NOT_JSON("{'a':1}"),
        NOT_JSON("{1:1}"),
        NOT_JSON("{null:1}"),
        NOT_JSON("{\"a\" 1}"),
        NOT_JSON("{\"a\"=1}"),
        NOT_JSON("{\"a\":1,}"),
        NOT_JSON("{,\"a\":1}"),
        NOT_JSON("{\"a\":1 \"b\":2}"),
        NOT_JSON("{\"a\":1;\"b\":2}"),
        NOT_JSON("{\"a\":1]"),
        NOT_JSON("{\"a\":1,\"a\":1}"),
        NOT_JSON("{\"a\":1,\"\\u0061\":2}"),
        NOT_JSON("{\"a\\u0000\":1}"),
    };
    CHECK(cases);
}

/* Section 5. */
static void arrays(void **state)
{
    (void)state;
    static const struct value_case cases[] = {
        JSON("[]"),        JSON("[1]"),        JSON("[1,\"a\",null,[],{}]"),
        NOT_JSON("["),     NOT_JSON("]"),      NOT_JSON("[1,]"),
        NOT_JSON("[,1]"),  NOT_JSON("[1,,2]"), NOT_JSON("[1 2]"),
        NOT_JSON("[1;2]"), NOT_JSON("[1}"),    NOT_JSON("[1]]"),
        NOT_JSON("(1)"),
    };
    CHECK(cases);
}

/* Section 6: [ minus ] int [ frac ] [ exp ].  Numbers beyond the range of a double, and
 * integers of more than 64 bits, are refused.  Numbers closer to 0 than any double become 0. */
static void numbers(void **state)
{
    (void)state;
    static const struct value_case cases[] = {
        JSON("0"),
        JSON("-0"),
        JSON("10"),
        JSON("-7"),
        JSON("0.5"),
        JSON("1.50"),
        JSON("1e5"),
        JSON("1E+5"),
        JSON("0e0"),
        JSON("1.25e-05"),
        JSON("1e308"),
        JSON("1e-999"),
        JSON("9007199254740992"),
        JSON("9223372036854775807"),
        JSON("-9223372036854775808"),
        NOT_JSON("9223372036854775808"),
        NOT_JSON("-9223372036854775809"),
        NOT_JSON("1e999"),
        NOT_JSON("-1e999"),
        NOT_JSON("+1"),
        NOT_JSON("-"),
        NOT_JSON("--1"),
        NOT_JSON("- 1"),
        NOT_JSON("01"),
        NOT_JSON("-01"),
        NOT_JSON("00"),
        NOT_JSON(".5"),
        NOT_JSON("-.5"),
        NOT_JSON("1."),
        NOT_JSON("1.e5"),
        NOT_JSON("1e"),
        NOT_JSON("1e+"),
        NOT_JSON("1e1.5"),
        NOT_JSON("1.2.3"),
        NOT_JSON("0x10"),
        NOT_JSON("1_000"),
        NOT_JSON("1,5"),
        NOT_JSON("1f"),
        NOT_JSON("\xd9\xa1"), /* An Arabic digit. */
    };
    CHECK(cases);
}

/* Section 7: characters and escapes in strings.  U+0000 is refused, because many programs take
 * it for the end of the string. */
static void strings(void **state)
{
    (void)state;
    static const struct value_case cases[] = {
        JSON("\"\""),
        JSON("\" !#[]~\""),
        JSON("\"/\""),
        JSON("\"'\""),
        JSON("\"\x7f\""),
        JSON("\"\\\"\\\\\\/\\b\\f\\n\\r\\t\""),
        JSON("\"\\u0001\\u00e9\\uABCD\\uabcd\\uffff\""),
        JSON("\"\\\\u0000\""),
        NOT_JSON("\""),
        NOT_JSON("\"a"),
        NOT_JSON("'a'"),
        NOT_JSON("\"a\"b\""),
        NOT_JSON("\"\t\""),
        NOT_JSON("\"\r\""),
        NOT_JSON("\"\x1f\""),
        NOT_JSON("\"\0\""),
        NOT_JSON("\"\\\""),
        NOT_JSON("\"\\a\""),
        NOT_JSON("\"\\v\""),
        NOT_JSON("\"\\0\""),
        NOT_JSON("\"\\'\""),
        NOT_JSON("\"\\x41\""),
        NOT_JSON("\"\\N\""),
        NOT_JSON("\"\\U0041\""),
        NOT_JSON("\"\\u\""),
        NOT_JSON("\"\\u004\""),
        NOT_JSON("\"\\u004g\""),
        NOT_JSON("\"\\u+041\""),
        NOT_JSON("\"\\u 041\""),
        NOT_JSON("\"\\u0000\""),
    };
    CHECK(cases);
}

/* Section 8: only valid UTF-8, and only complete surrogate pairs in escapes.  The RFC leaves
 * the handling of others open. */
static void characters(void **state)
{
    (void)state;
    static const struct value_case cases[] = {
        JSON("\"\xc2\x80\""),         /* The lowest character of two bytes, ... */
        JSON("\"\xe0\xa0\x80\""),     /* ... of three, ... */
        JSON("\"\xf0\x90\x80\x80\""), /* ... and of four. */
        JSON("\"\xf4\x8f\xbf\xbf\""), /* U+10FFFF. */
        JSON("\"\xef\xbf\xbe\""),     /* U+FFFE is no character, but UTF-8. */
        JSON("\"\\ud800\\udc00\""),   /* U+10000. */
        JSON("\"\\udbff\\udfff\""),   /* U+10FFFF. */
        NOT_JSON("\"\x80\""),         /* A continuation byte alone. */
        NOT_JSON("\"\xc3\""),         /* No continuation byte. */
        NOT_JSON("\"\xe2\x82\""),
        NOT_JSON("\"\xf0\x9f\x94\""),
        NOT_JSON("\"\xc3(\""),
        NOT_JSON("\"\xc0\x80\""), /* Overlong forms. */
        NOT_JSON("\"\xc1\xbf\""),
        NOT_JSON("\"\xe0\x9f\xbf\""),
        NOT_JSON("\"\xf0\x8f\xbf\xbf\""),
        NOT_JSON("\"\xed\xa0\x80\""), /* Surrogates. */
        NOT_JSON("\"\xed\xbf\xbf\""),
        NOT_JSON("\"\xf4\x90\x80\x80\""), /* Above U+10FFFF. */
        NOT_JSON("\"\xf8\x88\x80\x80\x80\""),
        NOT_JSON("\"\xfe\xff\""),
        NOT_JSON("\"\xe9\""), /* ISO 8859-1. */
        NOT_JSON("\"\\ud800\""),
        NOT_JSON("\"\\udc00\""),
        NOT_JSON("\"\\ud800a\""),
        NOT_JSON("\"\\ud800\\u0041\""),
        NOT_JSON("\"\\ud800\\ud800\""),
        NOT_JSON("\"\\udc00\\ud800\""),
    };
    CHECK(cases);
}

/* Section 9: limits of depth and length.  The value itself is two levels deep. */
static void depth_and_size(void **state)
{
    (void)state;
    static char text[WIRE_LINE_MAX];
    for (size_t levels = 1; levels < 20; levels++) {
        memset(text, '[', levels);
        memset(text + levels, ']', levels);
        assert_int_equal(is_value(bytes_of(text, 2 * levels)),
                         levels + 2 <= WIRE_DEPTH_MAX);
    }
    const size_t room = WIRE_LINE_MAX - 1 - (sizeof HEAD - 1) - (sizeof TAIL - 1);
    memset(text, 'a', sizeof text);
    text[0] = text[room - 1] = '"';
    assert_true(is_value(bytes_of(text, room))); /* WIRE_LINE_MAX with the newline. */
}

/* Section 2: any value is a JSON text, but a message must be an object, one per line. */
static void whole_lines(void **state)
{
    (void)state;
    static const struct {
        const char *line;
        enum wire_error error;
    } cases[] = {
        {"1", WIRE_INVALID_REQUEST},      {"\"a\"", WIRE_INVALID_REQUEST},
        {" true ", WIRE_INVALID_REQUEST}, {"[]", WIRE_INVALID_REQUEST},
        {"{}", WIRE_INVALID_REQUEST},     {"", WIRE_PARSE_ERROR},
        {"{} {}", WIRE_PARSE_ERROR},      {"{},", WIRE_PARSE_ERROR},
        {"}", WIRE_PARSE_ERROR},          {"\xff\xfe{}", WIRE_PARSE_ERROR},
    };
    struct wire_memory memory = {.root = NULL};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct wire_request request;
        struct wire_refusal refusal;
        assert_false(wire_parse_request(&memory, text(cases[i].line), &request, &refusal));
        assert_int_equal(refusal.error, cases[i].error);
    }
    wire_memory_free(&memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(white_space), cmocka_unit_test(literal_names),
        cmocka_unit_test(objects),     cmocka_unit_test(arrays),
        cmocka_unit_test(numbers),     cmocka_unit_test(strings),
        cmocka_unit_test(characters),  cmocka_unit_test(depth_and_size),
        cmocka_unit_test(whole_lines),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
