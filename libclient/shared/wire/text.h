/* SPDX-License-Identifier: Apache-2.0
 *
 * text.h -- prints and parses JSON strings, numbers and base64, for this folder and for the
 * lines of the audit log.  wire.h is the interface of the protocol.
 */
#ifndef LIBCLIENT_SHARED_WIRE_TEXT_H
#define LIBCLIENT_SHARED_WIRE_TEXT_H

#include "libclient/shared/wire/wire.h"
#include "paxos/base/hex.h"

#include <string.h>

/* The slow path of wire_reserve(). */
char *wire_grow(struct wire_buffer *b, size_t size);

/* Makes room for `size` more bytes and returns where they begin; NULL: out of memory.  The caller
 * adds what it has written to `b->size`. */
static inline char *wire_reserve(struct wire_buffer *b, size_t size)
{
    return !b->failed && b->capacity - b->size >= size ? b->data + b->size : wire_grow(b, size);
}

/* Inline, because copying a few bytes of constant size is cheaper than a call. */
static inline void wire_put_literal(struct wire_buffer *b, const char *literal, size_t size)
{
    if (!b->failed && b->capacity - b->size >= size) {
        memcpy(b->data + b->size, literal, size);
        b->size += size;
    } else {
        wire_append(b, literal, size);
    }
}

/* Appends a string literal without its NUL. */
#define WIRE_PUT(buffer, literal) wire_put_literal((buffer), (literal), sizeof(literal) - 1)

/* Print `,"key":value`.  The first member of an object has no comma, and is printed without
 * these macros. */
#define PUT_NUMBER(b, key, value)                                                              \
    do {                                                                                       \
        WIRE_PUT(b, ",\"" key "\":");                                                          \
        wire_put_number(b, value);                                                             \
    } while (0)
#define PUT_STRING(b, key, value)                                                              \
    do {                                                                                       \
        WIRE_PUT(b, ",\"" key "\":");                                                          \
        wire_put_string(b, value);                                                             \
    } while (0)

static inline bool wire_text_is(struct bytes text, const char *word, size_t word_size)
{
    return text.size == word_size &&
           (word_size == 0 || memcmp(text.chars, word, word_size) == 0);
}

/* Does `text` equal a string literal? */
#define WIRE_TEXT_IS(text, literal) wire_text_is((text), (literal), sizeof(literal) - 1)

/* Separates the members of an object or the elements of an array: prints a comma, unless the
 * next one is the first. */
static inline void wire_put_comma(struct wire_buffer *b)
{
    if (!b->failed && b->size > 0 && b->data[b->size - 1] != '{' &&
        b->data[b->size - 1] != '[') {
        WIRE_PUT(b, ",");
    }
}

void wire_put_number(struct wire_buffer *b, uint64_t value);

/* Prints sixteen hexadecimal digits in quotes. */
void wire_put_hex(struct wire_buffer *b, uint64_t value);

/* Parses sixteen lower-case hexadecimal digits.  False: `text` is something else. */
bool wire_hex_decode(struct bytes text, uint64_t *ret_value);

/* The number of bytes at the start that are printable ASCII other than '"' and '\\'. */
size_t wire_plain_run(const char *data, size_t size);

/* The size of the UTF-8 character of two to four bytes at the start of `text`; 0: there is
 * none. */
size_t wire_utf8_size(const char *text, size_t left, uint32_t *ret_point);

/* Prints a JSON string with its quotes.  A byte that isn't UTF-8 becomes U+FFFD: labels and
 * principals can come from other cells in binary messages, and must not break a reply. */
void wire_put_string(struct wire_buffer *b, struct bytes text);

/* Prints a JSON string whose text needs no escapes. */
void wire_put_plain_string(struct wire_buffer *b, struct bytes text);

/* Prints bytes as a JSON string of padded standard base64. */
void wire_put_base64(struct wire_buffer *b, struct bytes bytes);

/* The most bytes that `size` characters of base64 can decode to. */
static inline size_t wire_base64_bound(size_t size)
{
    return size / 4 * 3;
}

/* Decodes into `ret_bytes`, which has room for wire_base64_bound() bytes.  Each content has
 * only one valid encoding: standard alphabet, padded, no white space, unused bits zero.  False:
 * `text` is something else. */
bool wire_base64_decode(struct bytes text, char *ret_bytes, size_t *ret_size);

static inline struct bytes wire_word(const char *word)
{
    return bytes_of(word, strlen(word));
}

/* "file" or "directory", "exclusive" or "shared". */
const char *wire_kind_name(enum lease_kind kind);
const char *wire_mode_name(enum lease_mode mode);

/* The size of the longest prefix of UTF-8 `text` that has at most `size_max` bytes and does not
 * end within a character. */
size_t wire_clip(struct bytes text, size_t size_max);

#endif
