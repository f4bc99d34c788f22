/* SPDX-License-Identifier: Apache-2.0
 *
 * test_text.c -- base64, escapes, UTF-8 and numbers of the client protocol.
 */
#include "paxos/base/rng.h"
#include "tests/unit/libclient/shared/wire/support.h"

#include <stdio.h>

static void test_base64_all_lengths(void **state)
{
    (void)state;
    struct rng rng = {.state = 1};
    struct wire_buffer b = {.data = NULL};
    for (size_t size = 0; size <= 600; size++) {
        char bytes[600], back[602];
        for (size_t i = 0; i < size; i++) {
            bytes[i] = (char)rng_next(&rng);
        }
        b.size = 0;
        wire_put_base64(&b, bytes_of(bytes, size));
        assert_int_equal(b.size, 2 + (size + 2) / 3 * 4);
        size_t back_size = 0;
        assert_true(wire_base64_bound(b.size - 2) <= sizeof back);
        assert_true(wire_base64_decode(bytes_of(b.data + 1, b.size - 2), back, &back_size));
        assert_true(same(bytes_of(back, back_size), bytes_of(bytes, size)));
    }
    wire_buffer_free(&b);
}

static void test_base64_is_strict(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        const char *bytes; /* NULL: refused. */
    } table[] = {
        {"", ""},         {"Zg==", "f"},        {"Zm8=", "fo"},
        {"Zm9v", "foo"},  {"Zm9vYg==", "foob"}, {"Zg", NULL},
        {"Zg=", NULL},    {"Zh==", NULL},       {"Zm9=", NULL},
        {"Z===", NULL},   {"====", NULL},       {"Zg==Zg==", NULL},
        {"Zm9v\n", NULL}, {"Zm9 ", NULL},       {"Zm-_", NULL},
        {"=Zm9", NULL},   {"Zg=v", NULL},       {"Zm\x80v", NULL},
    };
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        char bytes[16];
        size_t size = 0;
        const bool ok = wire_base64_decode(text(table[i].text), bytes, &size);
        assert_int_equal(ok, table[i].bytes != NULL);
        if (ok) {
            assert_text(bytes_of(bytes, size), table[i].bytes);
        }
    }
    /* The bytes after the text are valid base64, but must not be read. */
    char bytes[16];
    size_t size = 0;
    assert_false(wire_base64_decode(bytes_of("Zm9vYmFy", 7), bytes, &size));
}

static void test_what_is_text(void **state)
{
    (void)state;
    static const struct {
        struct bytes bytes;
        bool is;
    } table[] = {
        {BYTES_LITERAL(""), true},
        {BYTES_LITERAL("plain text, and enough of it \"\\"), true},
        {BYTES_LITERAL("a\tb\r\n"), true},
        {BYTES_LITERAL("\xc3\xa9\xe2\x82\xac\xf0\x9f\x94\x92"), true},
        {BYTES_LITERAL("\xc2\xa0"), true},
        {BYTES_LITERAL("\xf4\x8f\xbf\xbf"), true},
        {BYTES_LITERAL("12345678\0"), false},
        {BYTES_LITERAL("12345678\x1b[0m"), false},
        {BYTES_LITERAL("1234567\x7f"), false},
        {BYTES_LITERAL("\xc2\x80"), false},
        {BYTES_LITERAL("\xc2\x9f"), false},
        {BYTES_LITERAL("\xc0\xaf"), false},
        {BYTES_LITERAL("\xc1\xbf"), false},
        {BYTES_LITERAL("\xe0\x9f\xbf"), false},
        {BYTES_LITERAL("\xed\xa0\x80"), false},
        {BYTES_LITERAL("\xf0\x8f\xbf\xbf"), false},
        {BYTES_LITERAL("\xf4\x90\x80\x80"), false},
        {BYTES_LITERAL("\xf5\x80\x80\x80"), false},
        {BYTES_LITERAL("\xe2\x82"), false},
        {BYTES_LITERAL("\xe2\x82 "), false},
        {BYTES_LITERAL("\x80"), false},
        {BYTES_LITERAL("\xff"), false},
    };
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        if (wire_is_text(table[i].bytes) != table[i].is) {
            fail_msg("row %zu", i);
        }
    }
}

/* A string with any ASCII byte at any position is parsed as it was printed. */
static void test_escapes(void **state)
{
    (void)state;
    struct wire_memory memory = {.root = NULL};
    struct wire_buffer b = {.data = NULL};
    for (unsigned byte = 1; byte < 0x80; byte++) {
        for (size_t at = 0; at < 17; at++) {
            char name[17];
            memset(name, 'x', sizeof name);
            name[at] = (char)byte;
            b.size = 0;
            WIRE_PUT(
                &b,
                "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"node.get\",\"params\":{\"name\":");
            wire_put_string(&b, bytes_of(name, sizeof name));
            WIRE_PUT(&b, "}}");
            struct wire_request got;
            struct wire_refusal refusal;
            assert_true(
                wire_parse_request(&memory, bytes_of(b.data, b.size), &got, &refusal));
            assert_true(same(got.name, bytes_of(name, sizeof name)));
        }
    }
    wire_buffer_free(&b);
    wire_memory_free(&memory);
}

static void test_numbers(void **state)
{
    (void)state;
    static const struct {
        uint64_t number;
        const char *text;
    } table[] = {{0, "0"}, {9, "9"}, {10, "10"}, {UINT64_MAX, "18446744073709551615"}};
    struct wire_buffer b = {.data = NULL};
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        b.size = 0;
        wire_put_number(&b, table[i].number);
        assert_text(bytes_of(b.data, b.size), table[i].text);
    }
    wire_buffer_free(&b);
}

/* The number of digits is estimated from the number of bits, so both kinds of boundary count. */
static void test_numbers_around_powers(void **state)
{
    (void)state;
    static const uint64_t bases[] = {2, 10};
    struct wire_buffer b = {.data = NULL};
    for (size_t i = 0; i < sizeof bases / sizeof bases[0]; i++) {
        for (uint64_t power = 1, last = 0; last <= UINT64_MAX / bases[i]; power *= bases[i]) {
            for (uint64_t number = power - 1; number <= power + 1; number++) {
                char expected[sizeof "18446744073709551615"];
                snprintf(expected, sizeof expected, "%llu", (unsigned long long)number);
                b.size = 0;
                wire_put_number(&b, number);
                assert_text(bytes_of(b.data, b.size), expected);
            }
            last = power;
        }
    }
    wire_buffer_free(&b);
}

static void test_a_printed_string_is_always_utf8(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"a\xc3\xbc\xe2\x82\xac", "\"a\xc3\xbc\xe2\x82\xac\""},
        {"a\xffz", "\"a\\ufffdz\""},
        {"\xe2\x82", "\"\\ufffd\\ufffd\""},
        {"\xc3\"", "\"\\ufffd\\\"\""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct wire_buffer b = {.data = NULL};
        wire_put_string(&b, wire_word(rows[i][0]));
        assert_true(same(bytes_of(b.data, b.size), wire_word(rows[i][1])));
        wire_buffer_free(&b);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_printed_string_is_always_utf8),
        cmocka_unit_test(test_base64_all_lengths),
        cmocka_unit_test(test_base64_is_strict),
        cmocka_unit_test(test_what_is_text),
        cmocka_unit_test(test_escapes),
        cmocka_unit_test(test_numbers),
        cmocka_unit_test(test_numbers_around_powers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
