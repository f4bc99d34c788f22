/* SPDX-License-Identifier: Apache-2.0
 *
 * plain.c -- parses a line in the plain form (value.h) in one pass.
 *
 * This parser reports no errors: it leaves every line that it doesn't accept to jansson.  So it
 * must accept only lines that jansson accepts, and with the same result.  test_plain.c compares
 * the two.
 *
 * It works on a copy of the line that ends with a NUL.  No rule accepts a NUL, so no step has
 * to check for the end of the line.  Escapes are decoded in place.  Each take_...() function
 * returns the position after what it has parsed, or NULL if that is not in the plain form.
 *
 * The parser exists because jansson's allocations would take a quarter of a busy master's time, and
 * jansson's allocator is global to the process, so a library can't replace it.  It is incomplete on
 * purpose, so that jansson alone decides what to refuse.
 */
#include "libclient/shared/wire/value.h"

#include <stdlib.h>

enum {
    DIGITS_MAX = 15,   /* Every number with this many digits is below 2^53. */
    MEMBERS_MAX = 64,  /* Of an object.  A name may be compared with all before it. */
    VALUES_FIRST = 64, /* Initial capacity; more than most lines need. */
};

struct plain {
    struct wire_memory *memory;
    const char *end;
    struct bytes id; /* Points into the copy. */
};

inline struct wire_value *wire_value_add(struct wire_memory *m, enum wire_type type,
                                         struct bytes name)
{
    if (m->values_count == m->values_capacity) {
        const uint32_t capacity =
            m->values_capacity == 0 ? VALUES_FIRST : 2 * m->values_capacity;
        struct wire_value *values = realloc(m->values, capacity * sizeof *values);
        if (values == NULL) {
            return NULL;
        }
        m->values = values;
        m->values_capacity = capacity;
    }
    struct wire_value *value = &m->values[m->values_count++];
    *value = (struct wire_value){.type = type, .span = 1, .name = name};
    return value;
}

static char *skip_blanks(char *at)
{
    while (*at <= ' ' && (*at == ' ' || *at == '\t' || *at == '\r' || *at == '\n')) {
        at++;
    }
    return at;
}

/* ------------------------------------------------------------------ scalars */

/* Decodes a backslash followed by `c`; 0: not in the plain form. */
static char unescaped(char c)
{
    switch (c) {
    case '"':
    case '\\':
    case '/':
        return c;
    case 'n':
        return '\n';
    case 'r':
        return '\r';
    case 't':
        return '\t';
    default:
        return 0;
    }
}

/* Continues a string at its first byte that isn't plain, and adds the rest to `text`. */
static char *take_string_rest(const struct plain *p, char *at, struct bytes *text)
{
    char *to = at;
    while (*at != '"') {
        if (*at == '\\') {
            *to = unescaped(at[1]);
            if (*to++ == 0) {
                return NULL;
            }
            at += 2;
            continue;
        }
        uint32_t point;
        const size_t left = (size_t)(p->end - at);
        size_t size = wire_plain_run(at, left);
        if (size == 0) {
            size = *at == 0x7f ? 1 : wire_utf8_size(at, left, &point);
        }
        if (size == 0) {
            return NULL;
        }
        if (to != at) {
            memmove(to, at, size);
        }
        to += size;
        at += size;
    }
    text->size = (size_t)(to - text->chars);
    return at + 1;
}

static inline char *take_string(const struct plain *p, char *at, struct bytes *ret_text)
{
    if (*at++ != '"') {
        return NULL;
    }
    const size_t size = wire_plain_run(at, (size_t)(p->end - at));
    *ret_text = bytes_of(at, size);
    return at[size] == '"' ? at + size + 1 : take_string_rest(p, at + size, ret_text);
}

static char *take_integer(char *at, int64_t *ret_integer)
{
    const bool negative = *at == '-';
    const char *const first = at + negative;
    int64_t number = 0;
    for (at += negative; *at >= '0' && *at <= '9'; at++) {
        if (at - first == DIGITS_MAX) {
            return NULL;
        }
        number = number * 10 + (*at - '0');
    }
    *ret_integer = negative ? -number : number;
    return at > first && (*first != '0' || at == first + 1) ? at : NULL;
}

static char *take_word(char *at, const char *word)
{
    return strncmp(at, word, strlen(word)) == 0 ? at + strlen(word) : NULL;
}

/* ---------------------------------------------------- arrays, objects, lines */

static char *take_parts(struct plain *p, char *at, char close, uint32_t depth);

static inline char *take_value(struct plain *p, char *at, struct wire_value *value, uint32_t depth)
{
    switch (*at) {
    case '"':
        value->type = WIRE_TYPE_STRING;
        return take_string(p, at, &value->text);
    case '{':
        value->type = WIRE_TYPE_OBJECT;
        return take_parts(p, at, '}', depth);
    case '[':
        value->type = WIRE_TYPE_ARRAY;
        return take_parts(p, at, ']', depth);
    case 't':
        value->type = WIRE_TYPE_TRUE;
        return take_word(at, "true");
    case 'f':
        value->type = WIRE_TYPE_FALSE;
        return take_word(at, "false");
    case 'n':
        return take_word(at, "null");
    default:
        value->type = WIRE_TYPE_INTEGER;
        return take_integer(at, &value->integer);
    }
}

/* Whether no earlier member has this name.  `seen` is a Bloom filter of their names, which saves
 * most of the searches. */
static bool is_new(const struct wire_value *object, struct bytes name, uint64_t *seen)
{
    const size_t hash = name.size == 0 ? 0 : name.size * 7 + (unsigned char)name.chars[0];
    const uint64_t bit = UINT64_C(1) << hash % 64;
    if ((*seen & bit) == 0) {
        *seen |= bit;
        return true;
    }
    const struct wire_value *member = wire_first(object);
    for (uint32_t i = 0; i < object->count; i++, member = wire_next(member)) {
        if (wire_text_is(member->name, name.chars, name.size)) {
            return false;
        }
    }
    return true;
}

/* Parses a member of `object` up to its value. */
static char *take_name(const struct plain *p, char *at, const struct wire_value *object,
                       uint64_t *seen, struct bytes *ret_name)
{
    at = take_string(p, at, ret_name);
    if (at == NULL || object->count == MEMBERS_MAX || !is_new(object, *ret_name, seen)) {
        return NULL;
    }
    at = skip_blanks(at);
    return *at == ':' ? skip_blanks(at + 1) : NULL;
}

/* Parses the elements of the last value, an array or object that ends with `close`. */
static char *take_parts(struct plain *p, char *at, char close, uint32_t depth)
{
    struct wire_memory *m = p->memory;
    const uint32_t parent = m->values_count - 1;
    uint64_t seen = 0;
    for (at = skip_blanks(at + 1); *at != close; at = skip_blanks(at)) {
        struct wire_value *value = wire_value_add(m, WIRE_TYPE_NULL, bytes_of(NULL, 0));
        if (value == NULL || depth >= WIRE_DEPTH_MAX ||
            (m->values[parent].count > 0 && *at++ != ',')) {
            return NULL;
        }
        at = skip_blanks(at);
        char *const from =
            close == '}' ? take_name(p, at, &m->values[parent], &seen, &value->name) : at;
        if (from == NULL) {
            return NULL;
        }
        const bool is_id = depth == 1 && WIRE_TEXT_IS(value->name, "id");
        at = take_value(p, from, value, depth + 1);
        if (at == NULL) {
            return NULL;
        }
        if (is_id) {
            p->id = bytes_of(from, (size_t)(at - from));
        }
        m->values[parent].count++;
    }
    m->values[parent].span = m->values_count - parent;
    return at + 1;
}

static bool copy_line(struct wire_memory *m, struct bytes line)
{
    if (m->line_capacity <= line.size) {
        char *copy = realloc(m->line, line.size + 1);
        if (copy == NULL) {
            return false;
        }
        m->line = copy;
        m->line_capacity = line.size + 1;
    }
    memcpy(m->line, line.chars, line.size);
    m->line[line.size] = 0;
    return true;
}

bool wire_plain_load(struct wire_memory *m, struct bytes line, struct bytes *ret_id)
{
    m->values_count = 0;
    if (line.size == 0 || !copy_line(m, line)) {
        return false;
    }
    struct plain p = {.memory = m, .end = m->line + line.size};
    char *at = skip_blanks(m->line);
    if (*at != '{' || wire_value_add(m, WIRE_TYPE_OBJECT, bytes_of(NULL, 0)) == NULL) {
        return false;
    }
    at = take_parts(&p, at, '}', /* depth= */ 1);
    if (at == NULL) {
        return false;
    }
    /* Take the id from the line itself, because escapes were decoded in the copy. */
    *ret_id =
        p.id.size == 0 ? p.id : bytes_of(line.chars + (p.id.chars - m->line), p.id.size);
    return skip_blanks(at) == p.end;
}
