/* SPDX-License-Identifier: Apache-2.0
 *
 * parse.c -- parses the parameters of a request by its method's table, and words the refusals.
 *
 * Unlike the parser of replies, this one refuses unknown members: ignoring a misspelled
 * `if_generation` would turn a compare-and-set into an overwrite.  A refusal never repeats a
 * value, because values may be secrets and refusals are logged.
 */
#include "libclient/shared/wire/requests/params.h"

#include "libclient/shared/nearest.h"

#include <assert.h>
#include <inttypes.h>
#include <stdalign.h>
#include <stdarg.h>
#include <stdio.h>

enum {
    QUOTED_MAX = 64, /* Bytes of a client's word that a refusal repeats. */
    ROWS_MAX = 64,   /* Rows of a table: each has a bit in a uint64_t. */
};

/* ----------------------------------------------------------------- refusals */

bool wire_refuse_as(struct wire_parse *p, enum wire_error error, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(p->refusal.detail, sizeof p->refusal.detail, format, arguments);
    va_end(arguments);
    p->refusal.error = error;
    return false;
}

__attribute__((format(printf, 2, 3))) static void extend_refusal(struct wire_parse *p,
                                                                 const char *format, ...)
{
    const size_t size = strlen(p->refusal.detail);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(p->refusal.detail + size, sizeof p->refusal.detail - size, format, arguments);
    va_end(arguments);
}

int wire_quoted_size(struct bytes word)
{
    return (int)wire_clip(word, QUOTED_MAX);
}

bool wire_suggest(struct wire_parse *p, struct bytes typed, const char *const *words,
                  size_t count)
{
    char copy[NEAREST_SIZE_MAX + 1] = "";
    if (typed.size <= NEAREST_SIZE_MAX) { /* A longer word resembles none. */
        memcpy(copy, typed.chars, typed.size);
    }
    struct nearest nearest = {.typed = copy};
    for (size_t i = 0; i < count; i++) {
        nearest_consider(&nearest, words[i]);
    }
    if (nearest.word != NULL) {
        extend_refusal(p, "; did you mean \"%s\"?", nearest.word);
    }
    return false;
}

static void describe_words(struct wire_parse *p, const struct wire_words *words)
{
    const char *separator = "";
    for (uint32_t i = 0; i < words->count; i++) {
        if (words->words[i] != NULL) {
            extend_refusal(p, "%s\"%s\"", separator, words->words[i]);
            separator = i + 2 == words->count ? " or " : ", ";
        }
    }
}

/* Describes a string or list, and how many bytes or elements it may have. */
static void describe_size(struct wire_parse *p, const struct wire_field *field, const char *noun,
                          const char *unit)
{
    extend_refusal(p, "%s", field->expected != NULL ? field->expected : noun);
    if (field->min != 0) {
        extend_refusal(p, " of %" PRIu64 " to %" PRIu64 " %s", field->min, field->max, unit);
    } else if (field->max != 0) {
        extend_refusal(p, " of at most %" PRIu64 " %s", field->max, unit);
    }
}

bool wire_refuse_value(struct wire_parse *p, const struct wire_field *field)
{
    wire_refuse(p, "\"%s\" must be ", field->name);
    if (field->type == WIRE_FIELD_TEXT || field->type == WIRE_FIELD_CONTENT) {
        describe_size(p, field, "a string", "bytes");
    } else if (field->type == WIRE_FIELD_LIST) {
        describe_size(p, field, "a list", "elements");
    } else if (field->type == WIRE_FIELD_ENUM) {
        describe_words(p, field->words);
    } else if (field->type == WIRE_FIELD_BOOL) {
        extend_refusal(p, "true or false");
    } else if (field->expected != NULL) {
        extend_refusal(p, "%s", field->expected);
    } else if (field->max != 0) {
        extend_refusal(p, "an integer from %" PRIu64 " to %" PRIu64, field->min, field->max);
    } else {
        extend_refusal(p, "an integer from %" PRIu64 " to 2^53 - 1", field->min);
    }
    extend_refusal(p, "%s", field->hint != NULL ? field->hint : "");
    return false;
}

/* A table without a `noun` has the parameters of a method, and its record is a request. */
static const char *method_name(const void *record)
{
    return operation_name(((const struct wire_request *)record)->method);
}

static bool refuse_unknown(struct wire_parse *p, const struct wire_table *table,
                           struct bytes name, const void *record)
{
    if (table->noun == NULL) {
        return wire_refuse(p, "%s has no parameter \"%.*s\"", method_name(record),
                           wire_quoted_size(name), name.chars);
    }
    wire_refuse(p, "%s has no member \"%.*s\"", table->noun, wire_quoted_size(name), name.chars);
    const char *names[ROWS_MAX];
    for (uint32_t i = 0; i < table->count; i++) {
        names[i] = table->fields[i].name;
    }
    return wire_suggest(p, name, names, table->count);
}

static bool refuse_missing(struct wire_parse *p, const struct wire_table *table,
                           const struct wire_field *field, const void *record)
{
    if (table->noun != NULL) {
        return wire_refuse(p, "%s needs the member \"%s\"", table->noun, field->name);
    }
    wire_refuse(p, "%s needs the parameter \"%s\"", method_name(record), field->name);
    if (field->type == WIRE_FIELD_CONTENT) {
        extend_refusal(p, " or \"%s" WIRE_BASE64_SUFFIX "\"", field->name);
    }
    return false;
}

static bool refuse_in_operation(struct wire_parse *p, const struct wire_field *field)
{
    const bool of_txn = wire_find_field(&OP_NODE_TXN_params, wire_word(field->name)) != NULL;
    return wire_refuse(p,
                       of_txn ? "\"%s\" applies to the whole transaction, not to an operation"
                              : "\"%s\" isn't allowed in an operation of a transaction, which "
                                "reads the newest state",
                       field->name);
}

/* ------------------------------------------------------------------- memory */

/* Allocates the scratch block for all lists and decoded contents of the request, when the first
 * of them needs it.  The block can't grow later, because it would move.  It begins with room for
 * the request's id. */
static bool reserve_scratch(struct wire_parse *p)
{
    if (p->input.scratch != NULL) {
        return true;
    }
    const size_t padding = alignof(max_align_t); /* At most, for a list or a content. */
    const struct wire_table *table = wire_method_params(p->request.method);
    size_t size = WIRE_ID_MAX + wire_base64_bound(p->line_size) + padding;
    for (uint32_t row = 0; row < table->count; row++) {
        const struct wire_field *f = &table->fields[row];
        const uint32_t count = wire_count(wire_member(p->params, f->name));
        if (f->type == WIRE_FIELD_LIST && count <= f->max) { /* A longer list is refused. */
            size += padding + count * (f->table->record_size + padding);
        }
    }
    char *scratch = wire_scratch(p->memory, size);
    if (scratch == NULL) {
        return wire_refuse_as(p, WIRE_OVERLOADED, "out of memory; not executed");
    }
    p->input.scratch = scratch + WIRE_ID_MAX;
    return true;
}

/* ------------------------------------------------------------------- values */

static bool take_value(struct wire_parse *p, const struct wire_field *field,
                       const struct wire_value *value, void *record)
{
    if (field->take != NULL) {
        return field->take(p, field, value, record);
    }
    if (field->type == WIRE_FIELD_CONTENT && value->name.size > field->name_size) {
        return reserve_scratch(p) &&
               (wire_parse_value(&p->input, field, value, record) ||
                wire_refuse(p,
                            "\"%s" WIRE_BASE64_SUFFIX "\" must be base64 of the standard alphabet, "
                            "padded, without white space",
                            field->name));
    }
    assert(field->type != WIRE_FIELD_LIST); /* Its `take` calls wire_take_list(). */
    return (wire_parse_value(&p->input, field, value, record) &&
            (field->is_valid == NULL || field->is_valid(value->text))) ||
           wire_refuse_value(p, field);
}

bool wire_take_clipped(struct wire_parse *p, const struct wire_field *field,
                       const struct wire_value *value, void *record)
{
    uint64_t number = 0;
    if (!wire_json_number(value, &number) || number < field->min) {
        return wire_refuse_value(p, field);
    }
    wire_store(record, field->member, number < UINT32_MAX ? number : UINT32_MAX);
    return true;
}

bool wire_take_list(struct wire_parse *p, const struct wire_field *field,
                    const struct wire_value *value, void *record, wire_taker *take)
{
    const uint32_t count = wire_count(value);
    if (!wire_is(value, WIRE_TYPE_ARRAY) || count < field->min || count > field->max) {
        return wire_refuse_value(p, field);
    }
    if (!reserve_scratch(p)) {
        return false;
    }
    const size_t size = field->table->record_size;
    char *elements = memset(wire_take_scratch(&p->input, count * size), 0, count * size);
    *(void **)wire_at(record, field->member) = elements;
    const struct wire_value *element = wire_first(value);
    for (uint32_t i = 0; i < count; i++, element = wire_next(element)) {
        if (!take(p, field->table, element, elements + i * size)) {
            return false;
        }
        wire_store(record, field->count, i + 1);
    }
    return true;
}

bool wire_take_element(struct wire_parse *p, const struct wire_table *table,
                       const struct wire_value *value, void *record)
{
    if (table->bare) {
        return take_value(p, table->fields, value, record);
    }
    return wire_is(value, WIRE_TYPE_OBJECT) ? wire_take_members(p, table, value, record)
                                            : wire_refuse(p, "%s must be an object", table->noun);
}

/* ------------------------------------------------------------------ objects */

const struct wire_field *wire_find_field(const struct wire_table *table, struct bytes name)
{
    for (uint32_t i = 0; i < table->count; i++) {
        const struct wire_field *f = &table->fields[i];
        if (f->name_size == name.size && memcmp(f->name, name.chars, name.size) == 0) {
            return f;
        }
    }
    const size_t stem = name.size - strlen(WIRE_BASE64_SUFFIX);
    for (uint32_t i = 0; i < table->count; i++) {
        const struct wire_field *f = &table->fields[i];
        if (f->type == WIRE_FIELD_CONTENT && f->name_size == stem &&
            memcmp(f->name, name.chars, stem) == 0 &&
            WIRE_TEXT_IS(bytes_of(name.chars + stem, name.size - stem), WIRE_BASE64_SUFFIX)) {
            return f;
        }
    }
    return NULL;
}

bool wire_take_members(struct wire_parse *p, const struct wire_table *table,
                       const struct wire_value *object, void *record)
{
    uint64_t seen = 0; /* A bit for each row. */
    assert(table->count <= ROWS_MAX);
    const struct wire_value *value = wire_first(object);
    for (uint32_t left = object == NULL ? 0 : object->count; left > 0;
         left--, value = wire_next(value)) {
        const struct wire_field *field = wire_find_field(table, value->name);
        if (field == NULL && p->in_operation && WIRE_TEXT_IS(value->name, "op")) {
            continue; /* This member has selected the table. */
        }
        if (field == NULL) {
            return refuse_unknown(p, table, value->name, record);
        }
        if (field->not_in_operation && p->in_operation) {
            return refuse_in_operation(p, field);
        }
        const uint64_t bit = UINT64_C(1) << (field - table->fields);
        if ((seen & bit) != 0) { /* Only a content has two names. */
            return wire_refuse(p, "send either \"%s\" or \"%s" WIRE_BASE64_SUFFIX "\", not both",
                               field->name, field->name);
        }
        seen |= bit;
        if (!take_value(p, field, value, record)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < table->count; i++, seen >>= 1) {
        const struct wire_field *field = &table->fields[i];
        if ((seen & 1) == 0 && field->presence == WIRE_REQUIRED) {
            return refuse_missing(p, table, field, record);
        }
        if ((seen & 1) == 0 && field->unset != 0) {
            wire_store(record, field->member, field->unset);
        }
    }
    return table->check == NULL || table->check(p, object, record);
}
