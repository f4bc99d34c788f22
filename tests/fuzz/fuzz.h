/* SPDX-License-Identifier: Apache-2.0
 *
 * fuzz.h -- what the fuzz targets share.
 *
 * A target is one function that takes any bytes as input and asserts what must hold for all
 * inputs.  libFuzzer calls it with generated inputs (tools/dev/faults/fuzz.sh), replay.c with
 * those in corpus/.  A target must not keep state between calls, so that every input can be
 * reproduced alone.
 */
#ifndef TESTS_FUZZ_FUZZ_H
#define TESTS_FUZZ_FUZZ_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "paxos/base/bytes.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Takes a choice from the next byte; 0 at the end of the input. */
static inline uint32_t pick(struct reader *r, uint32_t below)
{
    return read_u8(r) % below;
}

/* Takes a number, which is often very small or very large: bugs are found at the limits. */
static inline uint64_t pick_number(struct reader *r)
{
    const uint8_t form = read_u8(r);
    if (form < 0xe0) {
        return form % 32;
    }
    return form < 0xf0 ? read_u64(r) : UINT64_MAX >> (form % 16 * 4);
}

/* Takes at most `max` bytes.  They are borrowed from the input. */
static inline struct bytes pick_bytes(struct reader *r, size_t max)
{
    size_t size = read_u8(r);
    size = size < max ? size : max;
    size = size < read_left(r) ? size : read_left(r);
    return bytes_of(read_raw(r, size), size);
}

/* Takes the bytes up to the next 0, or all.  malloc'ed with their exact size and a NUL. */
static inline char *pick_string(struct reader *r)
{
    const size_t left = read_left(r);
    char *text = strndup(left > 0 ? (const char *)r->data + r->at : "", left);
    assert(text != NULL);
    (void)read_raw(r, strlen(text) + (strlen(text) < left));
    return text;
}

/* Takes all that is left.  It is borrowed from the input. */
static inline struct bytes pick_rest(struct reader *r)
{
    const size_t size = read_left(r);
    return bytes_of(size > 0 ? read_raw(r, size) : (const uint8_t *)"", size);
}

static inline struct bytes word(const char *text)
{
    return bytes_of(text, strlen(text));
}

/* Is it a message: not empty, and ended within its buffer? */
static inline bool is_message(const char *text, size_t room)
{
    return text[0] != 0 && memchr(text, 0, room) != NULL;
}

/* An allocator for lease/ and the service.  `context` counts the bytes in use, so that a target
 * can assert that all were freed. */
static inline void *fuzz_allocate(void *context, size_t size)
{
    *(size_t *)context += size;
    return malloc(size);
}

static inline void fuzz_release(void *context, void *memory, size_t size)
{
    assert(*(size_t *)context >= size);
    *(size_t *)context -= size;
    free(memory);
}

static inline __attribute__((noreturn)) void fuzz_exhausted(void *context)
{
    (void)context;
    abort();
}

#define FUZZ_ALLOCATOR(used)                                                                   \
    ((struct lease_allocator){fuzz_allocate, fuzz_release, fuzz_exhausted, (used)})

#endif
