/* SPDX-License-Identifier: Apache-2.0
 *
 * json.c -- parses a line of JSON, strictly, into a list of values.
 *
 * plain.c reads nearly every line.  jansson reads the others, and its tree is then turned into
 * the same list.  So errors are reported in one place, and code that reads values doesn't
 * depend on the parser that was used.
 *
 * Before jansson runs, scan() limits the depth of the line, because jansson is recursive.  It
 * also finds the text of the id, which the reply must repeat exactly.  That text is used only
 * if jansson accepts the line, because scan() may find a wrong one in a line that is not JSON.
 */
#include "libclient/shared/wire/json.h"

#include "paxos/base/min_max.h"
#include "paxos/base/prefetch.h"

#include <assert.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void wire_memory_reset(struct wire_memory *m)
{
    json_decref(m->root);
    m->root = NULL;
}

void wire_memory_free(struct wire_memory *m)
{
    wire_memory_reset(m);
    free(m->scratch);
    free(m->values);
    free(m->line);
    *m = (struct wire_memory){.root = NULL};
}

void wire_memory_prefetch(const struct wire_memory *m)
{
    enum { SHORT_LINE = 512, SHORT_LINE_VALUES = 32 };
    prefetch(m->line, min_of(m->line_capacity, SHORT_LINE));
    prefetch(m->values, min_of(m->values_count, SHORT_LINE_VALUES) * sizeof *m->values);
    prefetch(m->scratch, min_of(m->scratch_capacity, CACHE_LINE));
}

char *wire_scratch(struct wire_memory *m, size_t size)
{
    if (m->scratch_capacity < size) {
        char *scratch = realloc(m->scratch, size);
        if (scratch == NULL) {
            return NULL;
        }
        m->scratch = scratch;
        m->scratch_capacity = size;
    }
    return m->scratch;
}

/* --------------------------------------------------------------------- scan */

/* Returns the index of the quote that ends the string whose first byte is at `from`, or the
 * line's size. */
static size_t string_end(struct bytes line, size_t from)
{
    size_t at = from;
    while (at < line.size) {
        const char *quote = memchr(line.chars + at, '"', line.size - at);
        if (quote == NULL) {
            return line.size;
        }
        const size_t end = (size_t)(quote - line.chars);
        size_t backslashes = 0;
        while (backslashes < end - at && line.chars[end - 1 - backslashes] == '\\') {
            backslashes++;
        }
        if (backslashes % 2 == 0) {
            return end;
        }
        at = end + 1;
    }
    return line.size;
}

static bool is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static struct bytes trimmed(struct bytes text)
{
    while (text.size > 0 && is_space(text.chars[0])) {
        text.chars++;
        text.size--;
    }
    while (text.size > 0 && is_space(text.chars[text.size - 1])) {
        text.size--;
    }
    return text;
}

/* Finds the text of the top-level member "id".  False: the line nests too deep. */
static bool scan(struct bytes line, struct bytes *ret_id)
{
    size_t depth = 0;
    size_t value_from = 0; /* Start of the id's value, while the scan is within it; else 0. */
    bool id_key = false;   /* The last string was the top-level key "id". */
    char before = 0;       /* The last byte that was not white space. */
    *ret_id = bytes_of(NULL, 0);

    for (size_t at = 0; at < line.size; at++) {
        const char c = line.chars[at];
        if (is_space(c)) {
            continue;
        }
        if (c == '"') {
            const size_t end = string_end(line, at + 1);
            id_key = depth == 1 && (before == '{' || before == ',') &&
                     WIRE_TEXT_IS(bytes_of(line.chars + at + 1, end - at - 1), "id");
            at = end;
        } else if (c == '{' || c == '[') {
            if (++depth > WIRE_DEPTH_MAX) {
                return false;
            }
        } else if (c == ':' && id_key) {
            value_from = at + 1;
            id_key = false;
        } else if (c == ',' || c == '}' || c == ']') {
            if (depth == 1 && value_from != 0) {
                *ret_id = trimmed(bytes_of(line.chars + value_from, at - value_from));
                value_from = 0;
            }
            depth -= c != ',' && depth > 0;
        }
        before = c;
    }
    return true;
}

/* --------------------------------------------------------------------- load */

/* jansson's own messages are not used, because they quote the line. */
static const char *syntax_error_text(enum json_error_code code)
{
    static const struct {
        enum json_error_code code;
        const char *text;
    } table[] = {
        {json_error_invalid_utf8, "is not valid UTF-8"},
        {json_error_premature_end_of_input, "ends too early"},
        {json_error_end_of_input_expected, "goes on after the end of the request; write one "
                                           "message a line"},
        {json_error_duplicate_key, "names a member twice"},
        {json_error_numeric_overflow, "has a number that is out of range"},
        {json_error_null_character, "has \\u0000 in a string; send such bytes as "
                                    "content_base64"},
        {json_error_null_byte_in_key, "has \\u0000 in the name of a member"},
    };
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        if (table[i].code == code) {
            return table[i].text;
        }
    }
    return "is not JSON";
}

static enum wire_error refuse_syntax(const json_error_t *error,
                                     char ret_detail[WIRE_DETAIL_MAX])
{
    const enum json_error_code code = json_error_code(error);
    if (code == json_error_out_of_memory) {
        snprintf(ret_detail, WIRE_DETAIL_MAX, "out of memory; not executed");
        return WIRE_OVERLOADED;
    }
    snprintf(ret_detail, WIRE_DETAIL_MAX, "the line %s (near byte %d)", syntax_error_text(code),
             error->position);
    return WIRE_PARSE_ERROR;
}

static bool add_value(struct wire_memory *m, struct bytes name, json_t *json);

/* Adds the elements of an array or object to the list.  False: out of memory. */
static bool add_parts(struct wire_memory *m, json_t *json)
{
    const char *name;
    size_t i;
    json_t *part;
    json_object_foreach(json, name, part)
    {
        if (!add_value(m, wire_word(name), part)) {
            return false;
        }
    }
    json_array_foreach(json, i, part)
    {
        if (!add_value(m, bytes_of(NULL, 0), part)) {
            return false;
        }
    }
    return true;
}

/* Adds a value and everything in it to the list.  Names and texts still point into jansson's
 * tree. */
static bool add_value(struct wire_memory *m, struct bytes name, json_t *json)
{
    static const enum wire_type types[] = {
        [JSON_OBJECT] = WIRE_TYPE_OBJECT, [JSON_ARRAY] = WIRE_TYPE_ARRAY,
        [JSON_STRING] = WIRE_TYPE_STRING, [JSON_INTEGER] = WIRE_TYPE_INTEGER,
        [JSON_REAL] = WIRE_TYPE_REAL,     [JSON_TRUE] = WIRE_TYPE_TRUE,
        [JSON_FALSE] = WIRE_TYPE_FALSE,   [JSON_NULL] = WIRE_TYPE_NULL,
    };
    struct wire_value *value = wire_value_add(m, types[json_typeof(json)], name);
    if (value == NULL) {
        return false;
    }
    if (json_is_string(json)) {
        value->text = bytes_of(json_string_value(json), json_string_length(json));
    } else if (json_is_integer(json)) {
        value->integer = json_integer_value(json);
    } else if (json_is_real(json)) {
        value->real = json_real_value(json);
    }
    value->count = (uint32_t)(json_object_size(json) + json_array_size(json));
    const uint32_t at = m->values_count - 1;
    const bool added = add_parts(m, json);
    m->values[at].span = m->values_count - at;
    return added;
}

enum wire_error wire_json_load(struct wire_memory *m, struct bytes line,
                               struct wire_json *ret_json, char ret_detail[WIRE_DETAIL_MAX])
{
    wire_memory_reset(m);
    if (line.size >= WIRE_LINE_MAX) {
        snprintf(ret_detail, WIRE_DETAIL_MAX, "the line is longer than %d bytes",
                 WIRE_LINE_MAX);
        return WIRE_TOO_LARGE;
    }
    if (wire_plain_load(m, line, &ret_json->id)) {
        ret_json->root = m->values;
        return WIRE_OK;
    }
    return wire_jansson_load(m, line, ret_json, ret_detail);
}

enum wire_error wire_jansson_load(struct wire_memory *m, struct bytes line,
                                  struct wire_json *ret_json, char ret_detail[WIRE_DETAIL_MAX])
{
    if (line.size > 0 && memchr(line.chars, 0, line.size) != NULL) {
        snprintf(ret_detail, WIRE_DETAIL_MAX, "the line has a byte 0");
        return WIRE_PARSE_ERROR;
    }
    struct bytes id;
    if (!scan(line, &id)) {
        snprintf(ret_detail, WIRE_DETAIL_MAX, "the line nests deeper than %d levels",
                 WIRE_DEPTH_MAX);
        return WIRE_PARSE_ERROR;
    }
    json_error_t error;
    /* JSON_DECODE_ANY, so that a scalar is refused below: it is valid JSON, but no request. */
    m->root = json_loadb(line.size > 0 ? line.chars : "", line.size,
                         JSON_REJECT_DUPLICATES | JSON_DECODE_ANY, &error);
    if (m->root == NULL) {
        return refuse_syntax(&error, ret_detail);
    }
    if (json_is_array((json_t *)m->root)) {
        snprintf(ret_detail, WIRE_DETAIL_MAX,
                 "batches are not served: pipelining does their "
                 "work, so write one request a line");
        return WIRE_INVALID_REQUEST;
    }
    if (!json_is_object((json_t *)m->root)) {
        snprintf(ret_detail, WIRE_DETAIL_MAX, "the line must be one JSON object");
        return WIRE_INVALID_REQUEST;
    }
    m->values_count = 0;
    if (!add_value(m, bytes_of(NULL, 0), m->root)) {
        snprintf(ret_detail, WIRE_DETAIL_MAX, "out of memory; not executed");
        return WIRE_OVERLOADED;
    }
    *ret_json = (struct wire_json){.root = m->values, .id = id};
    return WIRE_OK;
}

/* ------------------------------------------------------------- typed access */

bool wire_json_number(const struct wire_value *value, uint64_t *ret_number)
{
    if (!wire_is(value, WIRE_TYPE_INTEGER) || value->integer < 0 ||
        (uint64_t)value->integer > WIRE_NUMBER_MAX) {
        return false;
    }
    *ret_number = (uint64_t)value->integer;
    return true;
}

bool wire_json_pair(const struct wire_value *value, uint64_t *ret_first, uint64_t *ret_last)
{
    return wire_count(value) == 2 && wire_json_number(wire_first(value), ret_first) &&
           wire_json_number(wire_next(wire_first(value)), ret_last);
}

bool wire_json_text(const struct wire_value *value, struct bytes *ret_text)
{
    if (!wire_is(value, WIRE_TYPE_STRING)) {
        return false;
    }
    *ret_text = value->text;
    return true;
}

bool wire_json_id(const struct wire_json *json)
{
    const struct wire_value *id = wire_member(json->root, "id");
    if (json->id.size == 0 || json->id.size > WIRE_ID_MAX) {
        return false;
    }
    if (wire_is(id, WIRE_TYPE_INTEGER) || wire_is(id, WIRE_TYPE_REAL)) {
        const double number = id->type == WIRE_TYPE_REAL ? id->real : (double)id->integer;
        return number >= -(double)WIRE_NUMBER_MAX && number <= (double)WIRE_NUMBER_MAX;
    }
    return wire_is(id, WIRE_TYPE_STRING) || wire_is(id, WIRE_TYPE_NULL);
}

static bool mode_of(struct bytes word, enum lease_mode *ret_mode)
{
    if (WIRE_TEXT_IS(word, "exclusive")) {
        *ret_mode = LEASE_EXCLUSIVE;
        return true;
    }
    if (WIRE_TEXT_IS(word, "shared")) {
        *ret_mode = LEASE_SHARED;
        return true;
    }
    return false;
}

static bool is_hex(struct bytes text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (hex_value(text.chars[i]) < 0) {
            return false;
        }
    }
    return true;
}

bool wire_session_of(struct bytes text, uint64_t *ret_session,
                     struct bytes *ret_secret)
{
    if (text.size != WIRE_SESSION_KEY || text.chars[WIRE_SESSION_ID] != '-') {
        return false;
    }
    uint64_t session = 0;
    const struct bytes secret = bytes_of(text.chars + WIRE_SESSION_ID + 1, WIRE_SECRET);
    if (!wire_hex_decode(bytes_of(text.chars, WIRE_SESSION_ID), &session) || session == 0 ||
        !is_hex(secret)) {
        return false;
    }
    *ret_session = session;
    *ret_secret = secret;
    return true;
}

/* --------------------------------------------------------------- sequencers */

/* A token has only one valid form: no sign, no space, no leading zero. */
static bool parse_token(struct bytes text, uint64_t *ret_token)
{
    uint64_t token = 0;
    if (text.size == 0 || text.size > 16 || text.chars[0] == '0') {
        return false;
    }
    for (size_t i = 0; i < text.size; i++) {
        if (text.chars[i] < '0' || text.chars[i] > '9') {
            return false;
        }
        token = token * 10 + (uint64_t)(text.chars[i] - '0');
    }
    *ret_token = token;
    return token <= WIRE_NUMBER_MAX;
}

/* Cuts off the field after the last colon, because names may contain colons too. */
static bool cut_field(struct bytes *text, struct bytes *ret_field)
{
    for (size_t at = text->size; at > 0; at--) {
        if (text->chars[at - 1] == ':') {
            *ret_field = bytes_of(text->chars + at, text->size - at);
            text->size = at - 1;
            return true;
        }
    }
    return false;
}

bool wire_parse_sequencer(struct bytes text, struct bytes *ret_name,
                          enum lease_mode *ret_mode, uint64_t *ret_token)
{
    struct bytes token_field;
    struct bytes mode_field;
    enum lease_mode mode = LEASE_MODE_NONE;
    uint64_t token = 0;
    if (!cut_field(&text, &token_field) || !parse_token(token_field, &token) ||
        !cut_field(&text, &mode_field) || !mode_of(mode_field, &mode) || text.size == 0) {
        return false;
    }
    *ret_name = text;
    *ret_mode = mode;
    *ret_token = token;
    return true;
}
