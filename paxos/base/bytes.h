/* SPDX-License-Identifier: Apache-2.0
 *
 * bytes.h -- a view of bytes, and a writer and a reader that check their bounds.
 *
 * Everything that is stored or sent is encoded with these, field by field and
 * big-endian, so no format depends on the layout of a C struct.  When a writer or
 * reader runs out of space, it sets `failed`.  From then on it writes nothing or reads
 * zeros, so callers need to check only once, at the end.
 */
#ifndef PAXOS_BASE_BYTES_H
#define PAXOS_BASE_BYTES_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Text or binary data, not necessarily followed by a NUL.  Borrowed, never owned.  `data` may be
 * NULL when `size` is 0. */
struct bytes {
    union {
        const uint8_t *data;
        const char *chars; /* The same pointer, for functions that take text. */
    };
    size_t size;
};

/* Initialises a struct bytes with a string literal, without its NUL. */
#define BYTES_LITERAL(literal) {.chars = "" literal, .size = sizeof(literal) - 1}

static inline struct bytes bytes_of(const void *data, size_t size)
{
    return (struct bytes){.data = data, .size = size};
}

static inline bool bytes_equal(struct bytes a, struct bytes b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

/* Lexicographic by byte.  A prefix sorts before longer strings. */
static inline int bytes_compare(struct bytes a, struct bytes b)
{
    const size_t shorter = a.size < b.size ? a.size : b.size;
    const int order = shorter == 0 ? 0 : memcmp(a.data, b.data, shorter);
    if (order != 0) {
        return order;
    }
    return (a.size > b.size) - (a.size < b.size);
}

/* Converts to or from big-endian.  A loop over the bytes is slower: gcc -O2 doesn't merge it. */
static inline uint64_t bytes_big_endian(uint64_t value)
{
    return __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__ ? value : __builtin_bswap64(value);
}

struct writer {
    uint8_t *data;
    size_t capacity;
    size_t size;
    bool failed;
};

static inline struct writer writer_over(void *data, size_t capacity)
{
    return (struct writer){.data = data, .capacity = capacity};
}

/* Adds `size` bytes for the caller to fill in.  Returns NULL if there is no room. */
static inline uint8_t *write_reserve(struct writer *w, size_t size)
{
    if (w->failed || w->capacity - w->size < size) {
        w->failed = true;
        return NULL;
    }
    uint8_t *at = w->data + w->size;
    w->size += size;
    return at;
}

static inline void write_uint(struct writer *w, uint64_t value, unsigned bytes)
{
    assert(bytes >= 1 && bytes <= 8);
    uint8_t *at = write_reserve(w, bytes);
    if (at != NULL) {
        const uint64_t stored = bytes_big_endian(value << (64 - 8 * bytes));
        memcpy(at, &stored, bytes);
    }
}

static inline void write_u8(struct writer *w, uint8_t value)
{
    write_uint(w, value, 1);
}

static inline void write_u16(struct writer *w, uint16_t value)
{
    write_uint(w, value, 2);
}

static inline void write_u32(struct writer *w, uint32_t value)
{
    write_uint(w, value, 4);
}

static inline void write_u64(struct writer *w, uint64_t value)
{
    write_uint(w, value, 8);
}

static inline void write_raw(struct writer *w, const void *data, size_t size)
{
    uint8_t *at = write_reserve(w, size);
    if (at != NULL && size > 0) {
        memcpy(at, data, size);
    }
}

/* Writes a length of four bytes, then the bytes. */
static inline void write_bytes(struct writer *w, struct bytes bytes)
{
    write_u32(w, (uint32_t)bytes.size);
    write_raw(w, bytes.data, bytes.size);
}

struct reader {
    const uint8_t *data;
    size_t size;
    size_t at;
    bool failed;
};

static inline struct reader reader_over(struct bytes bytes)
{
    return (struct reader){.data = bytes.data, .size = bytes.size};
}

static inline size_t read_left(const struct reader *r)
{
    return r->failed ? 0 : r->size - r->at;
}

/* True if exactly the whole input was read. */
static inline bool read_done(const struct reader *r)
{
    return !r->failed && r->at == r->size;
}

static inline const uint8_t *read_raw(struct reader *r, size_t size)
{
    if (r->failed || r->size - r->at < size) {
        r->failed = true;
        return NULL;
    }
    const uint8_t *at = r->data + r->at;
    r->at += size;
    return at;
}

static inline uint64_t read_uint(struct reader *r, unsigned bytes)
{
    assert(bytes >= 1 && bytes <= 8);
    const uint8_t *at = read_raw(r, bytes);
    uint64_t stored = 0;
    if (at != NULL) {
        memcpy(&stored, at, bytes);
    }
    return bytes_big_endian(stored) >> (64 - 8 * bytes);
}

static inline uint8_t read_u8(struct reader *r)
{
    return (uint8_t)read_uint(r, 1);
}

static inline uint16_t read_u16(struct reader *r)
{
    return (uint16_t)read_uint(r, 2);
}

static inline uint32_t read_u32(struct reader *r)
{
    return (uint32_t)read_uint(r, 4);
}

static inline uint64_t read_u64(struct reader *r)
{
    return read_uint(r, 8);
}

/* Reads a length of four bytes, then that many bytes.  They are borrowed from the input. */
static inline struct bytes read_bytes(struct reader *r)
{
    const size_t size = read_u32(r);
    const uint8_t *data = read_raw(r, size);
    return data == NULL ? bytes_of(NULL, 0) : bytes_of(data, size);
}

#endif
