/* SPDX-License-Identifier: Apache-2.0
 *
 * block.h -- fills a block of memory that holds a struct and everything it points to.
 *
 * `*at` is the first unused byte of the block.  Structs must come before strings, so that
 * they are aligned.
 */
#ifndef LIBCLIENT_ENGINE_BLOCK_H
#define LIBCLIENT_ENGINE_BLOCK_H

#include <string.h>

#include "libclient/shared/wire/wire.h"
#include "paxos/base/hex.h"

static inline void *block_take(char **at, size_t size)
{
    char *taken = *at;
    *at += size;
    return taken;
}

/* Copies the text, and adds a NUL. */
static inline const char *block_text(char **at, struct bytes text)
{
    char *copy = block_take(at, text.size + 1);
    if (text.size > 0) {
        memcpy(copy, text.chars, text.size);
    }
    copy[text.size] = 0;
    return copy;
}

/* Writes a session's public id in hexadecimal digits, with a NUL.  Returns `ret_text`. */
static inline char *print_session_id(char ret_text[WIRE_SESSION_ID + 1], uint64_t id)
{
    hex_encode_u64(id, ret_text);
    ret_text[WIRE_SESSION_ID] = 0;
    return ret_text;
}

#endif
