/* SPDX-License-Identifier: Apache-2.0
 *
 * support.h -- helpers of the tests of the client protocol.
 */
#ifndef TESTS_UNIT_LIBCLIENT_SHARED_WIRE_SUPPORT_H
#define TESTS_UNIT_LIBCLIENT_SHARED_WIRE_SUPPORT_H

#include "libclient/shared/wire/text.h"
#include "libclient/shared/wire/wire.h"
#include "paxos/base/rng.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

static inline struct bytes text(const char *word)
{
    return bytes_of(word, strlen(word));
}

static inline bool same(struct bytes a, struct bytes b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.chars, b.chars, a.size) == 0);
}

static inline void assert_text(struct bytes actual, const char *expected)
{
    if (!same(actual, text(expected))) {
        fail_msg("\"%.*s\" instead of \"%s\"", (int)actual.size, actual.chars, expected);
    }
}

/* The line without its newline, which must be the only one. */
static inline struct bytes line_of(const struct wire_buffer *b)
{
    assert_false(b->failed);
    assert_true(b->size > 1);
    assert_ptr_equal(memchr(b->data, '\n', b->size), b->data + b->size - 1);
    return bytes_of(b->data, b->size - 1);
}

/* Changes, inserts or removes one to four bytes.  The line must have room for four more. */
static inline void mutate(struct rng *rng, char *line, size_t *size)
{
    static const char special[] = "{}[]\":,\\0123456789eE+-.ntu \t\r\x00\x7f\x80\xc0\xe0\xff";
    for (uint64_t left = rng_between(rng, 1, 4); left > 0 && *size > 0; left--) {
        const size_t at = (size_t)rng_below(rng, *size);
        const char c = rng_below(rng, 2) == 0 ? special[rng_below(rng, sizeof special)]
                                              : (char)rng_below(rng, 256);
        switch (rng_below(rng, 3)) {
        case 0:
            line[at] = c;
            break;
        case 1:
            memmove(line + at + 1, line + at, *size - at);
            line[at] = c;
            *size += 1;
            break;
        default:
            memmove(line + at, line + at + 1, *size - at - 1);
            *size -= 1;
        }
    }
}

#endif
