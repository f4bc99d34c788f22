/* SPDX-License-Identifier: Apache-2.0
 *
 * fields_print.h -- the inline half of fields_print.c: whether and how one row is printed.
 *
 * The compiler evaluates these functions for a constant table, and leaves only the code that a
 * hand-written printer would have.
 */
#ifndef LIBCLIENT_SHARED_WIRE_FIELDS_PRINT_H
#define LIBCLIENT_SHARED_WIRE_FIELDS_PRINT_H

#include "libclient/shared/wire/fields.h"
#include "libclient/shared/wire/text.h"

#include <assert.h>

/* For helpers that run for every member of every message. */
#define WIRE_INLINE static inline __attribute__((always_inline))

WIRE_INLINE struct bytes wire_field_text(const struct wire_field *field, const void *record)
{
    const struct bytes *text = wire_at(record, field->member);
    return bytes_of(text->data, text->size);
}

/* The struct of an OBJECT or INLINE row. */
WIRE_INLINE const void *wire_nested_record(const struct wire_field *field, const void *record)
{
    const void *member = wire_at(record, field->member);
    return field->by_pointer ? *(const void *const *)member : member;
}

/* Whether an OPTIONAL row has a value to print. */
WIRE_INLINE bool wire_is_set(const struct wire_field *field, const void *record)
{
    if (field->flag.size != 0) {
        return wire_load(record, field->flag) != 0;
    }
    switch (field->type) {
    case WIRE_FIELD_NUMBER:
    case WIRE_FIELD_HEX:
    case WIRE_FIELD_BOOL:
    case WIRE_FIELD_ENUM:
        return wire_load(record, field->member) != field->unset;
    case WIRE_FIELD_TEXT:
    case WIRE_FIELD_BASE64:
    case WIRE_FIELD_CONTENT:
        return wire_field_text(field, record).size > 0;
    case WIRE_FIELD_OBJECT:
    case WIRE_FIELD_INLINE:
        return wire_nested_record(field, record) != NULL;
    case WIRE_FIELD_LIST:
        return wire_load(record, field->count) > 0;
    case WIRE_FIELD_CONSTANT:
    case WIRE_FIELD_CUSTOM:
        break;
    }
    return true;
}

WIRE_INLINE bool wire_is_printed(const struct wire_output *out, const struct wire_field *field,
                                 const void *record)
{
    return (field->presence != WIRE_OPTIONAL || wire_is_set(field, record) ||
            (field->reports_cut && out->left_out > 0)) &&
           (field->with.size == 0 || wire_load(record, field->with) != 0) &&
           (field->when == NULL || field->when(record)) &&
           (field->print_when == NULL || field->print_when(record));
}

/* Print the values whose code is too long to be inline. */
void wire_emit_word(struct wire_buffer *b, const struct wire_words *words, uint64_t value);
void wire_emit_content(struct wire_buffer *b, const struct wire_field *field,
                       struct bytes content);
void wire_emit_object(const struct wire_output *out, const struct wire_table *table,
                      const void *record);
void wire_emit_list(struct wire_output *out, const struct wire_field *field, const void *record);

WIRE_INLINE void wire_emit_key(struct wire_buffer *b, const struct wire_field *field)
{
    enum { PUNCTUATION = sizeof ",\"\":" - 1 };
    char *at = wire_reserve(b, WIRE_KEY_MAX);
    if (at != NULL) {
        const size_t is_first = at[-1] == '{';
        memcpy(at, field->key + is_first, WIRE_KEY_MAX);
        b->size += field->name_size + PUNCTUATION - is_first;
    }
}

WIRE_INLINE void wire_emit_value(struct wire_output *out, const struct wire_field *field,
                                 const void *record)
{
    struct wire_buffer *b = out->buffer;
    switch (field->type) {
    case WIRE_FIELD_NUMBER:
        wire_put_number(b, wire_load(record, field->member));
        break;
    case WIRE_FIELD_HEX:
        wire_put_hex(b, wire_load(record, field->member));
        break;
    case WIRE_FIELD_BOOL:
        if (wire_load(record, field->member) != 0 || (field->reports_cut && out->left_out > 0)) {
            WIRE_PUT(b, "true");
        } else {
            WIRE_PUT(b, "false");
        }
        break;
    case WIRE_FIELD_ENUM:
        wire_emit_word(b, field->words, wire_load(record, field->member));
        break;
    case WIRE_FIELD_TEXT:
        wire_put_string(b, wire_field_text(field, record));
        break;
    case WIRE_FIELD_BASE64:
        wire_put_base64(b, wire_field_text(field, record));
        break;
    case WIRE_FIELD_OBJECT:
        wire_emit_object(out, field->table, wire_nested_record(field, record));
        break;
    case WIRE_FIELD_LIST:
        wire_emit_list(out, field, record);
        break;
    case WIRE_FIELD_CONSTANT:
        wire_append(b, field->constant, strlen(field->constant));
        break;
    case WIRE_FIELD_CUSTOM:
        field->codec->print(b, field, record);
        break;
    case WIRE_FIELD_CONTENT:
    case WIRE_FIELD_INLINE:
        assert(false && "wire_emit_member() prints the types that aren't one name with one value");
    }
}

WIRE_INLINE void wire_emit_member(struct wire_output *out, const struct wire_field *field,
                                  const void *record)
{
    if (field->type == WIRE_FIELD_INLINE) {
        wire_print_members(out, field->table, wire_nested_record(field, record));
    } else if (field->type == WIRE_FIELD_CONTENT) {
        wire_emit_content(out->buffer, field, wire_field_text(field, record));
    } else {
        wire_emit_key(out->buffer, field);
        wire_emit_value(out, field, record);
    }
}

/* Does what wire_print_members() does, with some 40 instructions less for each row if `table` is
 * defined in the caller's file. */
WIRE_INLINE void wire_print_unrolled(struct wire_output *out, const struct wire_table *table,
                                     const void *record)
{
    const uint32_t count = table->count;
#pragma GCC unroll 16
    for (uint32_t i = 0; i < count; i++) {
        const struct wire_field *field = &table->fields[i];
        if (!wire_is_printed(out, field, record)) {
            continue;
        }
        if (field->print != NULL) {
            field->print(out, field, record);
        } else {
            wire_emit_member(out, field, record);
        }
    }
}

/* Defines a table for a frequent message, whose printer is unrolled.  The variable arguments
 * initialise the struct wire_table. */
#define WIRE_HOT_TABLE(storage, name, ...)                                                     \
    storage const struct wire_table name;                                                      \
    static void name##_print(struct wire_output *out, const void *record)                      \
    {                                                                                          \
        wire_print_unrolled(out, &name, record);                                               \
    }                                                                                          \
    storage const struct wire_table name = {.print_members = name##_print, __VA_ARGS__}

#endif
