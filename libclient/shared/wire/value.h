/* SPDX-License-Identifier: Apache-2.0
 *
 * value.h -- a parsed JSON line as a list of values, in the order of the text:
 *
 *     {"id":7,"params":{"name":"a","ack":[3]}}
 *
 *     object       span 5, count 2
 *       id         7
 *       params     object, span 3, count 2
 *         name     "a"
 *         ack      array, span 2 ...
 *
 * The list is reused for every line, so parsing normally allocates nothing.  All functions but
 * wire_next() accept NULL for a missing value, and treat it as empty.  Private to
 * libclient/shared/wire/.
 */
#ifndef LIBCLIENT_SHARED_WIRE_VALUE_H
#define LIBCLIENT_SHARED_WIRE_VALUE_H

#include "libclient/shared/wire/text.h"

enum wire_type {
    WIRE_TYPE_NULL,
    WIRE_TYPE_FALSE,
    WIRE_TYPE_TRUE,
    WIRE_TYPE_INTEGER,
    WIRE_TYPE_REAL,
    WIRE_TYPE_STRING,
    WIRE_TYPE_ARRAY,
    WIRE_TYPE_OBJECT,
};

struct wire_value {
    enum wire_type type;
    uint32_t count;        /* ARRAY, OBJECT: the number of its direct elements. */
    uint32_t span;         /* Distance in the list to the next value of the same level. */
    struct bytes name; /* For a member of an object. */
    union {
        int64_t integer;
        double real;
        struct bytes text;
    };
};

static inline bool wire_is(const struct wire_value *value, enum wire_type type)
{
    return value != NULL && value->type == type;
}

static inline bool wire_is_bool(const struct wire_value *value)
{
    return wire_is(value, WIRE_TYPE_TRUE) || wire_is(value, WIRE_TYPE_FALSE);
}

/* The number of elements of an array; 0 for any other value. */
static inline uint32_t wire_count(const struct wire_value *value)
{
    return wire_is(value, WIRE_TYPE_ARRAY) ? value->count : 0;
}

/* The size in bytes of a string; 0 for any other value. */
static inline size_t wire_length(const struct wire_value *value)
{
    return wire_is(value, WIRE_TYPE_STRING) ? value->text.size : 0;
}

/* Iterate over the elements of an array or object, of which there are `count`. */
static inline const struct wire_value *wire_first(const struct wire_value *parent)
{
    return parent == NULL ? NULL : parent + 1;
}

static inline const struct wire_value *wire_next(const struct wire_value *value)
{
    return value + value->span;
}

/* The member of this name; NULL: there is none, or `object` is not an object. */
static inline const struct wire_value *wire_member(const struct wire_value *object,
                                                   const char *name)
{
    const size_t size = strlen(name);
    const uint32_t count = wire_is(object, WIRE_TYPE_OBJECT) ? object->count : 0;
    const struct wire_value *member = wire_first(object);
    for (uint32_t i = 0; i < count; i++, member = wire_next(member)) {
        if (member->name.size == size && memcmp(member->name.chars, name, size) == 0) {
            return member;
        }
    }
    return NULL;
}

/* Appends a value to the list; NULL: out of memory.  The values before it may move. */
struct wire_value *wire_value_add(struct wire_memory *m, enum wire_type type,
                                  struct bytes name);

/* Parses a line in one pass if it is in the plain form, which clients and servers usually
 * write.  In the plain form the only numbers are integers of up to 15 digits, strings have no
 * \b, \f or \u escapes, and objects have at most 64 members.  `ret_id` is the text of the
 * top-level member "id".  False: the line is in another form or not valid; wire_jansson_load()
 * finds out. */
bool wire_plain_load(struct wire_memory *m, struct bytes line, struct bytes *ret_id);

#endif
