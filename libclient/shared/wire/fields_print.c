/* SPDX-License-Identifier: Apache-2.0
 *
 * fields_print.c -- prints a record as JSON, as its table describes it; see fields.h.
 *
 * Everything is appended to the caller's buffer in one pass.  The order of members is that of
 * the rows, so equal messages are equal bytes.  Clients must not rely on that.
 */
#include "libclient/shared/wire/fields.h"

#include "libclient/shared/wire/text.h"

#include <assert.h>

/* The helpers for one member are inlined into the loop of wire_print_members(), which runs for
 * every member of every reply. */
#define INLINE static inline __attribute__((always_inline))

static struct wire_text text_of(const struct wire_field *field, const void *record)
{
    return *(const struct wire_text *)wire_at(record, field->member);
}

/* The struct of an OBJECT or INLINE row. */
static const void *nested_record(const struct wire_field *field, const void *record)
{
    const void *member = wire_at(record, field->member);
    return field->by_pointer ? *(const void *const *)member : member;
}

/* ---------------------------------------------------------------- conditions */

/* Whether an OPTIONAL row has a value to print. */
INLINE bool is_set(const struct wire_field *field, const void *record)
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
        return text_of(field, record).size > 0;
    case WIRE_FIELD_OBJECT:
    case WIRE_FIELD_INLINE:
        return nested_record(field, record) != NULL;
    case WIRE_FIELD_LIST:
        return wire_load(record, field->count) > 0;
    case WIRE_FIELD_CONSTANT:
    case WIRE_FIELD_CUSTOM:
        break;
    }
    return true;
}

INLINE bool is_printed(const struct wire_output *out, const struct wire_field *field,
                       const void *record)
{
    return (field->presence != WIRE_OPTIONAL || is_set(field, record) ||
            (field->reports_cut && out->left_out > 0)) &&
           (field->with.size == 0 || wire_load(record, field->with) != 0) &&
           (field->when == NULL || field->when(record)) &&
           (field->print_when == NULL || field->print_when(record));
}

/* -------------------------------------------------------------------- values */

INLINE void put_key(struct wire_buffer *b, const struct wire_field *field)
{
    enum { PUNCTUATION = sizeof ",\"\":" - 1 };
    char *at = wire_reserve(b, WIRE_KEY_MAX);
    if (at != NULL) {
        const size_t is_first = at[-1] == '{';
        memcpy(at, field->key + is_first, WIRE_KEY_MAX);
        b->size += field->name_size + PUNCTUATION - is_first;
    }
}

static void put_word(struct wire_buffer *b, const struct wire_words *words, uint64_t value)
{
    assert(value < words->count);
    while (words->words[value] == NULL) {
        value++;
    }
    wire_put_plain_string(b, wire_word(words->words[value]));
}

static void put_content(struct wire_buffer *b, const struct wire_field *field,
                        struct wire_text content)
{
    if (wire_plain_run(content.data, content.size) == content.size) { /* The usual case. */
        put_key(b, field);
        wire_put_plain_string(b, content);
    } else if (wire_is_text(content)) {
        put_key(b, field);
        wire_put_string(b, content);
    } else {
        wire_put_comma(b);
        WIRE_PUT(b, "\"");
        wire_append(b, field->name, field->name_size);
        WIRE_PUT(b, WIRE_BASE64_SUFFIX "\":");
        wire_put_base64(b, content);
    }
}

static void put_object(const struct wire_output *out, const struct wire_table *table,
                       const void *record)
{
    struct wire_output nested = {.buffer = out->buffer, .start = out->start};
    WIRE_PUT(out->buffer, "{");
    wire_print_members(&nested, table, record);
    WIRE_PUT(out->buffer, "}");
}

static void put_list(struct wire_output *out, const struct wire_field *field,
                     const void *record);

INLINE void put_value(struct wire_output *out, const struct wire_field *field,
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
        put_word(b, field->words, wire_load(record, field->member));
        break;
    case WIRE_FIELD_TEXT:
        wire_put_string(b, text_of(field, record));
        break;
    case WIRE_FIELD_BASE64:
        wire_put_base64(b, text_of(field, record));
        break;
    case WIRE_FIELD_OBJECT:
        put_object(out, field->table, nested_record(field, record));
        break;
    case WIRE_FIELD_LIST:
        put_list(out, field, record);
        break;
    case WIRE_FIELD_CONSTANT:
        wire_append(b, field->constant, strlen(field->constant));
        break;
    case WIRE_FIELD_CUSTOM:
        field->codec->print(b, field, record);
        break;
    case WIRE_FIELD_CONTENT:
    case WIRE_FIELD_INLINE:
        assert(false && "put_member() prints the types that aren't one name with one value");
    }
}

static void put_list(struct wire_output *out, const struct wire_field *field,
                     const void *record)
{
    struct wire_buffer *b = out->buffer;
    const struct wire_table *table = field->table;
    const char *elements = *(const char *const *)wire_at(record, field->member);
    const size_t cut_at = field->cut_at_bytes != 0 ? field->cut_at_bytes : SIZE_MAX;
    const uint32_t count = (uint32_t)wire_load(record, field->count);
    uint32_t i = 0;
    WIRE_PUT(b, "[");
    for (; i < count && b->size - out->start <= cut_at; i++) {
        const void *element = elements + (size_t)i * table->record_size;
        wire_put_comma(b);
        if (table->bare) {
            put_value(out, &table->fields[0], element);
        } else {
            put_object(out, table, element);
        }
    }
    WIRE_PUT(b, "]");
    out->left_out += count - i;
}

/* ------------------------------------------------------------------- members */

INLINE void put_member(struct wire_output *out, const struct wire_field *field,
                       const void *record)
{
    if (field->type == WIRE_FIELD_INLINE) {
        wire_print_members(out, field->table, nested_record(field, record));
    } else if (field->type == WIRE_FIELD_CONTENT) {
        put_content(out->buffer, field, text_of(field, record));
    } else {
        put_key(out->buffer, field);
        put_value(out, field, record);
    }
}

void wire_print_members(struct wire_output *out, const struct wire_table *table,
                        const void *record)
{
    const struct wire_field *end = table->fields + table->count;
    for (const struct wire_field *field = table->fields; field < end; field++) {
        if (!is_printed(out, field, record)) {
            continue;
        }
        if (field->print != NULL) {
            field->print(out, field, record);
        } else {
            put_member(out, field, record);
        }
    }
}

void wire_print_member(struct wire_output *out, const struct wire_field *field,
                       const void *record)
{
    put_member(out, field, record);
}

void wire_print_key(struct wire_buffer *b, const struct wire_field *field)
{
    put_key(b, field);
}

void wire_print_object(struct wire_buffer *b, const struct wire_table *table,
                       const void *record)
{
    put_object(&(struct wire_output){.buffer = b, .start = b->size}, table, record);
}
