/* SPDX-License-Identifier: Apache-2.0
 *
 * fields_print.c -- prints a record as JSON, as its table describes it; see fields.h.
 *
 * Everything is appended to the caller's buffer in one pass.  The order of members is that of
 * the rows, so equal messages are equal bytes.  Clients must not rely on that.
 */
#include "libclient/shared/wire/fields_print.h"

#include "libclient/shared/wire/text.h"

#include <assert.h>

/* -------------------------------------------------------------------- values */

void wire_emit_word(struct wire_buffer *b, const struct wire_words *words, uint64_t value)
{
    wire_put_plain_string(b, wire_word(wire_word_of(words, value)));
}

void wire_emit_content(struct wire_buffer *b, const struct wire_field *field,
                       struct bytes content)
{
    if (wire_plain_run(content.chars, content.size) == content.size) { /* The usual case. */
        wire_emit_key(b, field);
        wire_put_plain_string(b, content);
    } else if (wire_is_text(content)) {
        wire_emit_key(b, field);
        wire_put_string(b, content);
    } else {
        wire_put_comma(b);
        WIRE_PUT(b, "\"");
        wire_append(b, field->name, field->name_size);
        WIRE_PUT(b, WIRE_BASE64_SUFFIX "\":");
        wire_put_base64(b, content);
    }
}

void wire_emit_object(const struct wire_output *out, const struct wire_table *table,
                      const void *record)
{
    struct wire_output nested = {.buffer = out->buffer, .start = out->start};
    WIRE_PUT(out->buffer, "{");
    wire_print_members(&nested, table, record);
    WIRE_PUT(out->buffer, "}");
}

void wire_emit_list(struct wire_output *out, const struct wire_field *field, const void *record)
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
            wire_emit_value(out, &table->fields[0], element);
        } else {
            wire_emit_object(out, table, element);
        }
    }
    WIRE_PUT(b, "]");
    out->left_out += count - i;
}

/* ------------------------------------------------------------------- members */

void wire_print_members(struct wire_output *out, const struct wire_table *table, const void *record)
{
    if (table->print_members != NULL) {
        table->print_members(out, record);
        return;
    }
    for (uint32_t row = 0; row < table->count; row++) {
        const struct wire_field *field = &table->fields[row];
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

void wire_print_member(struct wire_output *out, const struct wire_field *field, const void *record)
{
    wire_emit_member(out, field, record);
}

void wire_print_key(struct wire_buffer *b, const struct wire_field *field)
{
    wire_emit_key(b, field);
}

void wire_print_object(struct wire_buffer *b, const struct wire_table *table, const void *record)
{
    wire_emit_object(&(struct wire_output){.buffer = b, .start = b->size}, table, record);
}
