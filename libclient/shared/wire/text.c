/* SPDX-License-Identifier: Apache-2.0
 *
 * text.c -- buffers, JSON strings and numbers, base64, and the names of the protocol.
 *
 * Replies are printed straight into the connection's output buffer.  No tree is built, nothing
 * is allocated unless the buffer grows, and text is copied in runs.
 */
#include "libclient/shared/wire/text.h"

#include <assert.h>
#include <endian.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { BUFFER_FIRST = 4096 };

void wire_buffer_free(struct wire_buffer *b)
{
    free(b->data);
    *b = (struct wire_buffer){.data = NULL};
}

char *wire_grow(struct wire_buffer *b, size_t size)
{
    assert(b->size <= b->capacity);
    if (b->failed) {
        return NULL;
    }
    if (b->capacity - b->size < size) {
        size_t capacity = b->capacity < BUFFER_FIRST ? BUFFER_FIRST : b->capacity;
        while (capacity - b->size < size && capacity <= SIZE_MAX / 2) {
            capacity *= 2;
        }
        char *data = capacity - b->size < size ? NULL : realloc(b->data, capacity);
        if (data == NULL) {
            b->failed = true;
            return NULL;
        }
        b->data = data;
        b->capacity = capacity;
    }
    return b->data + b->size;
}

void wire_append(struct wire_buffer *b, const void *data, size_t size)
{
    char *at = size == 0 ? NULL : wire_reserve(b, size);
    if (at != NULL) {
        memcpy(at, data, size);
        b->size += size;
    }
}

void wire_printf(struct wire_buffer *b, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    const int size = vsnprintf(NULL, 0, format, arguments);
    va_end(arguments);
    if (size < 0) {
        b->failed = true;
        return;
    }
    char *at = wire_reserve(b, (size_t)size + 1); /* With the NUL, which isn't part of the text. */
    if (at != NULL) {
        va_start(arguments, format);
        vsnprintf(at, (size_t)size + 1, format, arguments);
        va_end(arguments);
        b->size += (size_t)size;
    }
}

enum { DIGITS_MAX = 20 /* Of a uint64_t. */ };

/* The number of decimal digits of `value`. */
static size_t count_digits(uint64_t value)
{
#define POWERS(p) (p), (p) * 10, (p) * 100, (p) * 1000, (p) * 10000
    static const uint64_t powers_of_ten[DIGITS_MAX] = {
        POWERS(UINT64_C(1)), POWERS(UINT64_C(100000)), POWERS(UINT64_C(10000000000)),
        POWERS(UINT64_C(1000000000000000))};
#undef POWERS
    /* 1233 / 4096 is about log10(2), so the estimate is exact or one too low. */
    const size_t estimate = (size_t)(64 - __builtin_clzll(value | 1)) * 1233 / 4096;
    return estimate + ((value | 1) >= powers_of_ten[estimate]);
}

/* Kept out of line, so that wire_put_number() needs no stack frame. */
static __attribute__((noinline)) void grow_and_put_number(struct wire_buffer *b, uint64_t value)
{
    if (wire_grow(b, DIGITS_MAX) != NULL) {
        wire_put_number(b, value);
    }
}

/* Prints two digits at a time, because numbers are half of the work of printing a reply. */
void wire_put_number(struct wire_buffer *b, uint64_t value)
{
#define DECADE(d) d "0" d "1" d "2" d "3" d "4" d "5" d "6" d "7" d "8" d "9"
    static const char pairs[] = DECADE("0") DECADE("1") DECADE("2") DECADE("3") DECADE("4")
        DECADE("5") DECADE("6") DECADE("7") DECADE("8") DECADE("9");
#undef DECADE
    if (b->failed || b->capacity - b->size < DIGITS_MAX) {
        grow_and_put_number(b, value);
        return;
    }
    b->size += count_digits(value);
    char *at = b->data + b->size;
    for (; value >= 100; value /= 100) {
        at -= 2;
        memcpy(at, &pairs[2 * (value % 100)], 2);
    }
    if (value >= 10) {
        memcpy(at - 2, &pairs[2 * value], 2);
    } else {
        at[-1] = (char)('0' + value);
    }
}

void wire_put_hex(struct wire_buffer *b, uint64_t value)
{
    char *at = wire_reserve(b, HEX_U64_DIGITS + 2);
    if (at != NULL) {
        b->size += HEX_U64_DIGITS + 2;
        at[0] = at[HEX_U64_DIGITS + 1] = '"';
        hex_encode_u64(value, at + 1);
    }
}

bool wire_hex_decode(struct bytes text, uint64_t *ret_value)
{
    return text.size == HEX_U64_DIGITS && hex_decode_u64(text.chars, ret_value);
}

/* ------------------------------------------------------------------ strings */

static bool plain_byte(unsigned char c)
{
    return c >= 0x20 && c < 0x7f && c != '"' && c != '\\';
}

/* The compiler compares sixteen bytes at once if the processor can.  The bytes are signed, so
 * those beyond ASCII also compare as less than a space. */
typedef signed char bytes16 __attribute__((vector_size(16)));

size_t wire_plain_run(const char *data, size_t size)
{
    size_t at = 0;
    for (bytes16 v; size - at >= sizeof v; at += sizeof v) {
        uint64_t found[2]; /* All bits are set in each byte that is not plain. */
        memcpy(&v, data + at, sizeof v);
        v = (v < 0x20) | (v == '"') | (v == '\\') | (v == 0x7f);
        memcpy(found, &v, sizeof v);
        if (found[0] != 0) {
            return at + (size_t)__builtin_ctzll(le64toh(found[0])) / 8;
        }
        if (found[1] != 0) {
            return at + 8 + (size_t)__builtin_ctzll(le64toh(found[1])) / 8;
        }
    }
    while (at < size && plain_byte((unsigned char)data[at])) {
        at++;
    }
    return at;
}

static void put_escape(struct wire_buffer *b, unsigned char c)
{
    if (c >= 0x80) {
        WIRE_PUT(b, "\\ufffd");
        return;
    }
    switch (c) {
    case '"':
        WIRE_PUT(b, "\\\"");
        return;
    case '\\':
        WIRE_PUT(b, "\\\\");
        return;
    case '\n':
        WIRE_PUT(b, "\\n");
        return;
    case '\r':
        WIRE_PUT(b, "\\r");
        return;
    case '\t':
        WIRE_PUT(b, "\\t");
        return;
    default: {
        const char text[6] = {'\\', 'u', '0', '0', hex_digit(c >> 4), hex_digit(c)};
        wire_append(b, text, sizeof text);
    }
    }
}

void wire_put_plain_string(struct wire_buffer *b, struct bytes text)
{
    char *at = wire_reserve(b, text.size + 2);
    if (at != NULL) {
        at[0] = at[text.size + 1] = '"';
        b->size += text.size + 2;
        if (text.size > 0) {
            memcpy(at + 1, text.chars, text.size);
        }
    }
}

void wire_put_string(struct wire_buffer *b, struct bytes text)
{
    size_t at = wire_plain_run(text.chars, text.size);
    if (at == text.size) { /* The usual case. */
        wire_put_plain_string(b, text);
        return;
    }
    WIRE_PUT(b, "\"");
    size_t from = 0;
    while (at < text.size) {
        at += wire_plain_run(text.chars + at, text.size - at);
        if (at == text.size) {
            break;
        }
        const unsigned char c = (unsigned char)text.chars[at];
        uint32_t point;
        const size_t size = c < 0x80 ? 1 : wire_utf8_size(text.chars + at, text.size - at, &point);
        if (size == 0 || c < 0x20 || c == '"' || c == '\\') {
            wire_append(b, text.chars + from, at - from);
            put_escape(b, c);
            from = at + 1;
        }
        at += size == 0 ? 1 : size;
    }
    if (from < text.size) {
        wire_append(b, text.chars + from, text.size - from);
    }
    WIRE_PUT(b, "\"");
}

/* RFC 3629: no overlong forms, no surrogates, nothing above U+10FFFF. */
size_t wire_utf8_size(const char *text, size_t left, uint32_t *ret_point)
{
    const unsigned char *const at = (const unsigned char *)text;
    const unsigned char lead = at[0];
    const size_t length = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2;
    if (lead < 0xc2 || lead > 0xf4 || left < length) {
        return 0;
    }
    uint32_t point = lead & (0x7fU >> length);
    for (size_t i = 1; i < length; i++) {
        if ((at[i] & 0xc0) != 0x80) {
            return 0;
        }
        point = point << 6 | (at[i] & 0x3fU);
    }
    static const uint32_t lowest[5] = {0, 0, 0x80, 0x800, 0x10000};
    if (point < lowest[length] || point > 0x10ffff || (point >= 0xd800 && point <= 0xdfff)) {
        return 0;
    }
    *ret_point = point;
    return length;
}

bool wire_is_text(struct bytes bytes)
{
    size_t at = 0;
    while (at < bytes.size) {
        at += wire_plain_run(bytes.chars + at, bytes.size - at);
        if (at == bytes.size) {
            break;
        }
        const unsigned char c = (unsigned char)bytes.chars[at];
        if (c < 0x80) {
            if ((c < 0x20 && c != '\t' && c != '\r' && c != '\n') || c == 0x7f) {
                return false;
            }
            at++;
            continue;
        }
        uint32_t point = 0;
        const size_t length = wire_utf8_size(bytes.chars + at, bytes.size - at, &point);
        if (length == 0 || point < 0xa0) { /* U+0080 to U+009F are control characters too. */
            return false;
        }
        at += length;
    }
    return true;
}

size_t wire_clip(struct bytes text, size_t size_max)
{
    if (text.size <= size_max) {
        return text.size;
    }
    size_t size = size_max;
    while (size > 0 && ((unsigned char)text.chars[size] & 0xc0) == 0x80) {
        size--;
    }
    return size;
}

/* ------------------------------------------------------------------- base64 */

enum { PADDING = 64 }; /* Index of '=' in the alphabet. */
static const char alphabet[] =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/=";

/* The value of each character plus one; 0: not in the alphabet. */
static const uint8_t sextets[256] = {
    ['A'] = 1,  ['B'] = 2,  ['C'] = 3,  ['D'] = 4,  ['E'] = 5,  ['F'] = 6,  ['G'] = 7,
    ['H'] = 8,  ['I'] = 9,  ['J'] = 10, ['K'] = 11, ['L'] = 12, ['M'] = 13, ['N'] = 14,
    ['O'] = 15, ['P'] = 16, ['Q'] = 17, ['R'] = 18, ['S'] = 19, ['T'] = 20, ['U'] = 21,
    ['V'] = 22, ['W'] = 23, ['X'] = 24, ['Y'] = 25, ['Z'] = 26, ['a'] = 27, ['b'] = 28,
    ['c'] = 29, ['d'] = 30, ['e'] = 31, ['f'] = 32, ['g'] = 33, ['h'] = 34, ['i'] = 35,
    ['j'] = 36, ['k'] = 37, ['l'] = 38, ['m'] = 39, ['n'] = 40, ['o'] = 41, ['p'] = 42,
    ['q'] = 43, ['r'] = 44, ['s'] = 45, ['t'] = 46, ['u'] = 47, ['v'] = 48, ['w'] = 49,
    ['x'] = 50, ['y'] = 51, ['z'] = 52, ['0'] = 53, ['1'] = 54, ['2'] = 55, ['3'] = 56,
    ['4'] = 57, ['5'] = 58, ['6'] = 59, ['7'] = 60, ['8'] = 61, ['9'] = 62, ['+'] = 63,
    ['/'] = 64,
};

void wire_put_base64(struct wire_buffer *b, struct bytes bytes)
{
    char *out = wire_reserve(b, bytes.size / 3 * 4 + 4 + 2);
    if (out == NULL) {
        return;
    }
    const unsigned char *in = (const unsigned char *)bytes.chars;
    size_t at = 0;
    *out++ = '"';
    for (; bytes.size - at >= 3; at += 3) {
        const uint32_t group = (uint32_t)in[at] << 16 | (uint32_t)in[at + 1] << 8 | in[at + 2];
        *out++ = alphabet[group >> 18];
        *out++ = alphabet[group >> 12 & 63];
        *out++ = alphabet[group >> 6 & 63];
        *out++ = alphabet[group & 63];
    }
    const size_t left = bytes.size - at;
    if (left > 0) {
        const uint32_t group =
            (uint32_t)in[at] << 16 | (left == 2 ? (uint32_t)in[at + 1] << 8 : 0);
        *out++ = alphabet[group >> 18];
        *out++ = alphabet[group >> 12 & 63];
        *out++ = alphabet[left == 2 ? group >> 6 & 63 : PADDING];
        *out++ = '=';
    }
    *out++ = '"';
    b->size = (size_t)(out - b->data);
    assert(b->size <= b->capacity);
}

bool wire_base64_decode(struct bytes text, char *ret_bytes, size_t *ret_size)
{
    if (text.size % 4 != 0) {
        return false;
    }
    const unsigned char *in = (const unsigned char *)text.chars;
    char *out = ret_bytes;
    for (size_t at = 0; at < text.size; at += 4) {
        const bool last = at + 4 == text.size;
        const unsigned padding = !last || in[at + 3] != '=' ? 0 : in[at + 2] != '=' ? 1 : 2;
        uint32_t group = 0;
        for (unsigned i = 0; i < 4; i++) {
            const bool padded = i + padding >= 4;
            const uint8_t sextet = padded ? 1 : sextets[in[at + i]];
            if (sextet == 0) {
                return false;
            }
            group = group << 6 | (uint32_t)(sextet - 1);
        }
        if ((group & ((UINT32_C(1) << 8 * padding) - 1)) != 0) {
            return false;
        }
        for (unsigned i = 0; i < 3 - padding; i++) {
            *out++ = (char)(group >> (16 - 8 * i));
        }
    }
    *ret_size = (size_t)(out - ret_bytes);
    return true;
}

/* -------------------------------------------------------------------- names */

#define NAME(id, word) [id] = word,

const char *wire_notice_name(enum wire_notice notice)
{
    static const char *const names[] = {[WIRE_NO_NOTICE] = "", WIRE_NOTICE_MAP(NAME)};
    assert((size_t)notice < sizeof names / sizeof names[0]);
    return names[notice];
}

const char *wire_scope_name(enum wire_scope scope)
{
    static const char *const names[] = {[WIRE_NO_SCOPE] = "", WIRE_SCOPE_MAP(NAME)};
    assert((size_t)scope < sizeof names / sizeof names[0]);
    return names[scope];
}

const char *wire_change_name(enum wire_change change)
{
    static const char *const names[] = {[WIRE_NO_CHANGE] = "", WIRE_CHANGE_MAP(NAME)};
    assert((size_t)change < sizeof names / sizeof names[0]);
    return names[change];
}

#undef NAME

static const struct {
    const char *name;
    const char *text;
    int code;
} errors[] = {[WIRE_OK] = {"ok", "ok", 0},
#define ERROR_ROW(id, number, word, sentence)                                                  \
    [id] = {.name = word, .text = sentence, .code = number},
              WIRE_ERROR_MAP(ERROR_ROW)
#undef ERROR_ROW
};

const char *wire_error_name(enum wire_error error)
{
    assert((size_t)error < sizeof errors / sizeof errors[0]);
    return errors[error].name;
}

const char *wire_error_text(enum wire_error error)
{
    assert((size_t)error < sizeof errors / sizeof errors[0]);
    return errors[error].text;
}

int wire_error_code(enum wire_error error)
{
    assert((size_t)error < sizeof errors / sizeof errors[0]);
    return errors[error].code;
}
