/* SPDX-License-Identifier: Apache-2.0
 *
 * fields_parse.c -- fills a record from JSON values, as its table describes it; see fields.h.
 *
 * Texts are borrowed from the parsed line.  Lists, structs behind pointers and decoded base64 are
 * stored in one scratch block, whose size wire_scratch_size() computes from the same table.
 */
#include "libclient/shared/wire/fields.h"

#include "libclient/shared/wire/json.h"

#include <assert.h>
#include <stdio.h>

void wire_store(void *record, struct wire_location at, uint64_t value)
{
    void *member = wire_at(record, at);
    if (at.size == sizeof(uint64_t)) {
        *(uint64_t *)member = value;
    } else if (at.size == sizeof(uint32_t)) {
        *(uint32_t *)member = (uint32_t)value;
    } else if (at.size == sizeof(uint16_t)) {
        *(uint16_t *)member = (uint16_t)value;
    } else {
        *(uint8_t *)member = (uint8_t)value;
    }
}

bool wire_refuse_member(struct wire_input *in, const char *name)
{
    in->refused = name;
    return false;
}

/* ----------------------------------------------------------- finding members */

/* The members of an object that a row may still match.  lockd prints members in the order of the
 * rows, so the parser usually finds a row's member at `first`, and then drops it from the range. */
struct members {
    const struct wire_value *first, *end;
};

static struct members members_of(const struct wire_value *object)
{
    return wire_is(object, WIRE_TYPE_OBJECT)
               ? (struct members){.first = wire_first(object), .end = wire_next(object)}
               : (struct members){.first = NULL};
}

/* The value of a CONTENT row in base64; NULL: there is none. */
static const struct wire_value *find_base64(const struct wire_field *field, struct members in)
{
    enum { SUFFIX = sizeof WIRE_BASE64_SUFFIX - 1 };
    for (const struct wire_value *value = in.first; value != in.end; value = wire_next(value)) {
        if (value->name.size == (size_t)field->name_size + SUFFIX &&
            memcmp(value->name.chars, field->name, field->name_size) == 0 &&
            memcmp(value->name.chars + field->name_size, WIRE_BASE64_SUFFIX, SUFFIX) == 0) {
            return value;
        }
    }
    return NULL;
}

/* The value of a row; NULL: there is none. */
static inline const struct wire_value *find_value(const struct wire_field *field,
                                                  struct members in)
{
    const struct wire_value *base64 =
        field->type == WIRE_FIELD_CONTENT ? find_base64(field, in) : NULL;
    if (base64 != NULL) {
        return base64;
    }
    for (const struct wire_value *value = in.first; value != in.end; value = wire_next(value)) {
        if (value->name.size == field->name_size && value->name.chars[0] == field->name[0] &&
            memcmp(value->name.chars, field->name, field->name_size) == 0) {
            return value;
        }
    }
    return NULL;
}

/* ---------------------------------------------------------- the scratch block */

static size_t aligned(size_t size)
{
    return (size + sizeof(uint64_t) - 1) / sizeof(uint64_t) * sizeof(uint64_t);
}

void *wire_take_scratch(struct wire_input *in, size_t size)
{
    char *at = in->scratch;
    in->scratch += aligned(size);
    return at;
}

static size_t list_size(const struct wire_table *table, const struct wire_value *array)
{
    const uint32_t count = wire_count(array);
    size_t size = aligned((size_t)count * table->record_size);
    const struct wire_value *element = wire_first(array);
    for (uint32_t i = 0; i < count && !table->bare; i++, element = wire_next(element)) {
        size += wire_scratch_size(table, element);
    }
    return size;
}

/* The rows' conditions are ignored, so the sum may be more than parsing takes. */
size_t wire_scratch_size(const struct wire_table *table, const struct wire_value *object)
{
    if (table->pointer_free) {
        return 0;
    }
    const struct members all = members_of(object);
    size_t size = 0;
    for (uint32_t row = 0; row < table->count; row++) {
        const struct wire_field *field = &table->fields[row];
        if (field->type == WIRE_FIELD_BASE64) {
            size += aligned(wire_base64_bound(wire_length(find_value(field, all))));
        } else if (field->type == WIRE_FIELD_CONTENT) {
            size += aligned(wire_base64_bound(wire_length(find_base64(field, all))));
        } else if (field->type == WIRE_FIELD_LIST) {
            size += list_size(field->table, find_value(field, all));
        } else if (field->table != NULL) {
            const bool is_inline = field->type == WIRE_FIELD_INLINE;
            size += field->by_pointer ? aligned(field->table->record_size) : 0;
            size += wire_scratch_size(field->table, is_inline ? object : find_value(field, all));
        }
    }
    return size;
}

/* -------------------------------------------------------------------- values */

static bool is_in_bounds(const struct wire_field *field, uint64_t number)
{
    return number >= field->min && (field->max == 0 || number <= field->max);
}

static bool parse_word(const struct wire_words *words, const struct wire_value *value,
                       uint64_t *ret_number)
{
    struct bytes text;
    if (!wire_json_text(value, &text)) {
        return false;
    }
    for (uint32_t i = 0; i < words->count; i++) {
        const char *word = words->words[i];
        if (word != NULL && wire_text_is(text, word, strlen(word))) {
            *ret_number = i;
            return true;
        }
    }
    *ret_number = 0;
    return words->extensible;
}

static bool parse_base64(struct wire_input *in, const struct wire_value *value,
                         struct bytes *ret_bytes)
{
    struct bytes text;
    if (!wire_json_text(value, &text)) {
        return false;
    }
    char *bytes = wire_take_scratch(in, wire_base64_bound(text.size));
    ret_bytes->chars = bytes;
    return wire_base64_decode(text, bytes, &ret_bytes->size);
}

static void *take_zeroed(struct wire_input *in, size_t size)
{
    return memset(wire_take_scratch(in, size), 0, size);
}

/* The struct of an OBJECT or INLINE row.  If the record only points to it, it is created. */
static void *make_nested(struct wire_input *in, const struct wire_field *field, void *record)
{
    void **member = wire_at(record, field->member);
    if (!field->by_pointer) {
        return member;
    }
    *member = take_zeroed(in, field->table->record_size);
    return *member;
}

static bool parse_list(struct wire_input *in, const struct wire_field *field,
                       const struct wire_value *array, void *record)
{
    const struct wire_table *table = field->table;
    if (!wire_is(array, WIRE_TYPE_ARRAY) || !is_in_bounds(field, array->count)) {
        return false;
    }
    char *element = take_zeroed(in, (size_t)array->count * table->record_size);
    *(void **)wire_at(record, field->member) = element;
    wire_store(record, field->count, array->count);
    const struct wire_value *value = wire_first(array);
    for (uint32_t i = 0; i < array->count; i++) {
        const bool parsed = table->bare ? wire_parse_value(in, &table->fields[0], value, element)
                                        : wire_is(value, WIRE_TYPE_OBJECT) &&
                                              wire_parse_members(in, table, value, element);
        if (!parsed) {
            return false;
        }
        value = wire_next(value);
        element += table->record_size;
    }
    return true;
}

static bool store(void *record, const struct wire_field *field, uint64_t number)
{
    wire_store(record, field->member, number);
    return true;
}

/* Inline, because parse_rows() runs it for every member of every reply. */
static inline __attribute__((always_inline)) bool parse_value(struct wire_input *in,
                                                              const struct wire_field *field,
                                                              const struct wire_value *value,
                                                              void *record)
{
    void *member = wire_at(record, field->member);
    struct bytes text;
    uint64_t number;
    if (field->flag.size != 0) {
        wire_store(record, field->flag, true);
    }
    switch (field->type) {
    case WIRE_FIELD_NUMBER:
        return wire_json_number(value, &number) && is_in_bounds(field, number) &&
               store(record, field, number);
    case WIRE_FIELD_HEX:
        return wire_json_text(value, &text) && wire_hex_decode(text, member) &&
               is_in_bounds(field, wire_load(record, field->member));
    case WIRE_FIELD_BOOL:
        return wire_is_bool(value) && store(record, field, wire_is(value, WIRE_TYPE_TRUE));
    case WIRE_FIELD_ENUM:
        return parse_word(field->words, value, &number) && store(record, field, number);
    case WIRE_FIELD_TEXT:
        return wire_json_text(value, member) && is_in_bounds(field, value->text.size);
    case WIRE_FIELD_BASE64:
        return parse_base64(in, value, member);
    case WIRE_FIELD_CONTENT:
        return value->name.size > field->name_size ? parse_base64(in, value, member)
                                                   : wire_json_text(value, member);
    case WIRE_FIELD_OBJECT:
    case WIRE_FIELD_INLINE:
        return wire_is(value, WIRE_TYPE_OBJECT) &&
               wire_parse_members(in, field->table, value, make_nested(in, field, record));
    case WIRE_FIELD_LIST:
        return parse_list(in, field, value, record);
    case WIRE_FIELD_CONSTANT:
        return true;
    case WIRE_FIELD_CUSTOM:
        return field->codec->parse(value, field, record);
    }
    assert(false && "there is no other type");
    return false;
}

bool wire_parse_value(struct wire_input *in, const struct wire_field *field,
                      const struct wire_value *value, void *record)
{
    return parse_value(in, field, value, record);
}

/* ------------------------------------------------------------------- members */

static bool is_parsed(const struct wire_field *field, const struct wire_value *object,
                      const void *record)
{
    return field->presence != WIRE_UNPARSED && (field->when == NULL || field->when(record)) &&
           (field->parse_when == NULL || field->parse_when(record, object));
}

static bool parse_rows(struct wire_input *in, const struct wire_table *table,
                       const struct wire_value *object, struct members *rest, void *record);

static bool parse_row(struct wire_input *in, const struct wire_field *field,
                      const struct wire_value *object, struct members *rest, void *record)
{
    if (field->type == WIRE_FIELD_INLINE) {
        if (field->presence == WIRE_OPTIONAL && find_value(field, *rest) == NULL) {
            return true;
        }
        if (field->flag.size != 0) {
            wire_store(record, field->flag, true);
        }
        return parse_rows(in, field->table, object, rest, make_nested(in, field, record));
    }
    const struct wire_value *value = find_value(field, *rest);
    if (value == NULL) {
        if (field->unset != 0) {
            wire_store(record, field->member, field->unset);
        }
        return field->presence != WIRE_REQUIRED;
    }
    if (value == rest->first) {
        rest->first = wire_next(value);
    }
    return parse_value(in, field, value, record);
}

static bool parse_rows(struct wire_input *in, const struct wire_table *table,
                       const struct wire_value *object, struct members *rest, void *record)
{
    for (uint32_t row = 0; row < table->count; row++) {
        const struct wire_field *field = &table->fields[row];
        if (is_parsed(field, object, record) && !parse_row(in, field, object, rest, record)) {
            /* If a nested table has named a member, that name is more precise. */
            return in->refused == NULL && wire_refuse_member(in, field->name);
        }
    }
    return table->finish == NULL || table->finish(in, object, record);
}

bool wire_parse_members(struct wire_input *in, const struct wire_table *table,
                        const struct wire_value *object, void *record)
{
    struct members rest = members_of(object);
    return parse_rows(in, table, object, &rest, record);
}

/* ------------------------------------------------------------- a server's line */

bool wire_refuse_line(const char *name, char ret_detail[WIRE_DETAIL_MAX])
{
    snprintf(ret_detail, WIRE_DETAIL_MAX, "the server's line has no valid member \"%s\"", name);
    return false;
}

char *wire_parse_message(struct wire_memory *m, const struct wire_table *table,
                         const struct wire_value *object, void *record,
                         char ret_detail[WIRE_DETAIL_MAX])
{
    const size_t size = wire_scratch_size(table, object);
    struct wire_input in = {.scratch = wire_scratch(m, size + WIRE_ID_MAX)};
    if (in.scratch == NULL) {
        snprintf(ret_detail, WIRE_DETAIL_MAX, "out of memory");
        return NULL;
    }
    if (!wire_parse_members(&in, table, object, record)) {
        wire_refuse_line(in.refused, ret_detail);
        return NULL;
    }
    assert(in.scratch <= m->scratch + size);
    return in.scratch;
}
