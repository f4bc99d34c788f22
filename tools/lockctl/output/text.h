/* SPDX-License-Identifier: Apache-2.0
 *
 * text.h -- helpers for the texts of the protocol.
 */
#ifndef TOOLS_LOCKCTL_OUTPUT_TEXT_H
#define TOOLS_LOCKCTL_OUTPUT_TEXT_H

#include "libclient/shared/wire/wire.h"

#include <string.h>

static inline struct wire_text text_of(const char *text)
{
    return (struct wire_text){.data = text, .size = strlen(text)};
}

static inline bool text_equals(struct wire_text a, struct wire_text b)
{
    return a.size == b.size && memcmp(a.data, b.data, a.size) == 0;
}

/* Returns what follows /ls/CELL in a node's full name, which is the same for "local" and for
 * the cell's own name. */
static inline struct wire_text below_cell(struct wire_text name)
{
    const size_t prefix = strlen("/ls/");
    const char *slash =
        name.size > prefix ? memchr(name.data + prefix, '/', name.size - prefix) : NULL;
    return slash == NULL ? (struct wire_text){.data = "", .size = 0}
                         : (struct wire_text){.data = slash,
                                              .size = name.size - (size_t)(slash - name.data)};
}

/* Returns the precision with which to print the text by "%.*s". */
static inline int width(struct wire_text text)
{
    return (int)text.size;
}

#endif
