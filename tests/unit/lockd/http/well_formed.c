/* SPDX-License-Identifier: Apache-2.0
 *
 * well_formed.c -- see well_formed.h.
 */
#include "tests/unit/lockd/http/well_formed.h"

#include <ctype.h>
#include <string.h>

enum { DEPTH_MAX = 32 };

/* An element that is open. */
struct tag {
    const char *name;
    size_t size;
};

static size_t name_size(const char *at)
{
    size_t size = 0;
    while (isalnum((unsigned char)at[size]) || at[size] == '-') {
        size++;
    }
    return size;
}

/* The size of an entity such as "&#160;"; 0: there is none. */
static size_t entity_size(const char *at)
{
    const char *start = at + 1 + (at[1] == '#');
    const size_t size = name_size(start);
    return size > 0 && start[size] == ';' ? (size_t)(start - at) + size + 1 : 0;
}

/* Skips attributes, each with a value in double quotes.  Returns the '>' or "/>" behind them;
 * NULL: they are malformed. */
static const char *skip_attributes(const char *at)
{
    while (*at == ' ' && at[1] != '/') {
        const size_t size = name_size(at + 1);
        at += 1 + size;
        if (size == 0 || strncmp(at, "=\"", 2) != 0) {
            return NULL;
        }
        for (at += 2; *at != '"'; at++) {
            if (*at == '\0' || *at == '<' || (*at == '&' && entity_size(at) == 0)) {
                return NULL;
            }
        }
        at++;
    }
    at += *at == ' ';
    return *at == '>' || strncmp(at, "/>", 2) == 0 ? at : NULL;
}

/* Opens or closes the element at `at`, and returns what follows the tag; NULL: it is malformed.
 */
static const char *read_tag(const char *at, struct tag open[DEPTH_MAX], size_t *depth)
{
    const bool ends = at[1] == '/';
    const struct tag tag = {at + 1 + ends, name_size(at + 1 + ends)};
    at = ends ? tag.name + tag.size : skip_attributes(tag.name + tag.size);
    if (tag.size == 0 || at == NULL) {
        return NULL;
    }
    if (ends) {
        const struct tag *last = *depth > 0 ? &open[*depth - 1] : NULL;
        if (last == NULL || last->size != tag.size ||
            strncmp(last->name, tag.name, tag.size) != 0) {
            return NULL;
        }
        (*depth)--;
    } else if (*at == '>') {
        if (*depth == DEPTH_MAX) {
            return NULL;
        }
        open[(*depth)++] = tag;
    }
    at += *at == '/';
    return *at == '>' ? at + 1 : NULL;
}

const char *find_malformed(const char *page)
{
    static const char doctype[] = "<!DOCTYPE html>\n";
    struct tag open[DEPTH_MAX];
    size_t depth = 0;
    if (strncmp(page, doctype, sizeof doctype - 1) != 0) {
        return page;
    }
    for (const char *at = page + sizeof doctype - 1; *at != '\0';) {
        const char *next = at + 1;
        if (*at == '<') {
            next = read_tag(at, open, &depth);
        } else if (*at == '&') {
            next = entity_size(at) > 0 ? at + entity_size(at) : NULL;
        } else if ((unsigned char)*at < ' ' && *at != '\n' && *at != '\t') {
            next = NULL;
        }
        if (next == NULL) {
            return at;
        }
        at = next;
    }
    return depth == 0 ? NULL : open[depth - 1].name;
}
