/* SPDX-License-Identifier: Apache-2.0
 *
 * error.c -- error messages about the configuration, with their line and column.
 *
 * jansson doesn't store the positions of values.  So after an error, the text is searched for
 * the member's name.
 */
#include "lockd/config/internal.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

struct position {
    uint32_t line; /* 0: not found. */
    uint32_t column;
};

/* Returns the offset after the closing quote of the string that opens at `at`. */
static size_t skip_string(const struct source *source, size_t at)
{
    assert(source->text[at] == '"');
    for (at++; at < source->size && source->text[at] != '"'; at++) {
        if (source->text[at] == '\\') {
            at++;
        }
    }
    return at + 1;
}

/* Is the string that ends before `end` the name of a member? */
static bool ends_key(const struct source *source, size_t end)
{
    while (end < source->size && strchr(" \t\r\n", source->text[end]) != NULL) {
        end++;
    }
    return end < source->size && source->text[end] == ':';
}

static bool is_text(const struct source *source, size_t first, size_t end, const char *text)
{
    const size_t size = strlen(text);
    return end <= source->size && end - first == size + 2 &&
           memcmp(source->text + first + 1, text, size) == 0;
}

static struct position position_of(const struct source *source, size_t offset)
{
    struct position position = {.line = 1, .column = 1};
    for (size_t i = 0; i < offset; i++) {
        position.column++;
        if (source->text[i] == '\n') {
            position.line++;
            position.column = 1;
        }
    }
    return position;
}

/* Finds member `key` of the top-level object or, with `parent`, of that object's member
 * `parent`.  The text must be valid JSON. */
static struct position locate(const struct source *source, const char *parent, const char *key)
{
    const int depth_wanted = parent == NULL ? 1 : 2;
    bool inside = parent == NULL;
    int depth = 0;
    for (size_t at = 0; at < source->size;) {
        const char c = source->text[at];
        if (c == '"') {
            const size_t end = skip_string(source, at);
            const bool is_key = ends_key(source, end);
            if (is_key && depth == depth_wanted && inside && is_text(source, at, end, key)) {
                return position_of(source, at);
            }
            if (is_key && depth == 1 && parent != NULL) {
                inside = is_text(source, at, end, parent);
            }
            at = end;
            continue;
        }
        depth += c == '{' || c == '[';
        depth -= c == '}' || c == ']';
        at++;
    }
    return (struct position){0};
}

bool config_refuse(const struct source *source, const char *parent, const char *key,
                   const char *format, ...)
{
    const struct position position =
        key == NULL ? (struct position){0} : locate(source, parent, key);
    int size = position.line == 0
                   ? snprintf(source->error, CONFIG_ERROR_MAX, "%s: ", source->path)
                   : snprintf(source->error, CONFIG_ERROR_MAX, "%s:%u:%u: ", source->path,
                              position.line, position.column);
    if (size < 0 || size >= CONFIG_ERROR_MAX) {
        size = 0;
    }
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(source->error + size, (size_t)(CONFIG_ERROR_MAX - size), format, arguments);
    va_end(arguments);
    return false;
}
