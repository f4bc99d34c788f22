/* SPDX-License-Identifier: Apache-2.0
 *
 * text.h -- helpers for the texts of the protocol.
 */
#ifndef TOOLS_LOCKCTL_OUTPUT_TEXT_H
#define TOOLS_LOCKCTL_OUTPUT_TEXT_H

#include "libclient/shared/wire/wire.h"

#include <string.h>

static inline struct bytes text_of(const char *text)
{
    return (struct bytes){.chars = text, .size = strlen(text)};
}

static inline bool text_equals(struct bytes a, struct bytes b)
{
    return a.size == b.size && memcmp(a.chars, b.chars, a.size) == 0;
}

/* Returns what follows /ls/CELL in a node's full name, which is the same for "local" and for
 * the cell's own name. */
static inline struct bytes below_cell(struct bytes name)
{
    const size_t prefix = strlen("/ls/");
    const char *slash =
        name.size > prefix ? memchr(name.chars + prefix, '/', name.size - prefix) : NULL;
    return slash == NULL ? (struct bytes){.chars = "", .size = 0}
                         : (struct bytes){.chars = slash,
                                          .size = name.size - (size_t)(slash - name.chars)};
}

/* Returns the precision with which to print the text by "%.*s". */
static inline int width(struct bytes text)
{
    return (int)text.size;
}

#endif
