/* SPDX-License-Identifier: Apache-2.0
 *
 * openrpc.c -- prints the OpenRPC description of the client protocol, from the tables of fields
 * by which its messages are parsed and printed (libclient/shared/wire/fields.h).
 *
 * docs/openrpc.json is a copy of the output, for readers and for cross builds, which may be unable
 * to run this program.  After a change of a table:
 *
 *     ninja -C build tools/openrpc.json && cp build/tools/openrpc.json docs/
 */
#include "libclient/shared/wire/requests/params.h"

#include <assert.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    SERVER_ERROR = -32000, /* The code of all errors that JSON-RPC doesn't define. */
    ONE_LINE_MAX = 240,    /* A value of at most this many bytes is printed on one line. */
    INDENT = 2,
};

/* Who writes a message.  Objects of a client may have no unknown members; those of a server may
 * gain members in later versions. */
enum sender { CLIENT, SERVER };

static json_t *schemas; /* components.schemas: objects that have a C struct of their own. */

static void set(json_t *object, const char *key, json_t *value)
{
    const int failed = json_object_set_new(object, key, value);
    assert(!failed);
}

static void append(json_t *array, json_t *value)
{
    const int failed = json_array_append_new(array, value);
    assert(!failed);
}

static json_t *reference(const char *section, const char *name)
{
    return json_pack("{s:s+++}", "$ref", "#/components/", section, "/", name);
}

/* ------------------------------------------------------------------- values */

static json_t *schema_of_object(const struct wire_table *table, enum sender sender);
static json_t *schema_of_value(const struct wire_field *field, enum sender sender);

/* A string's bounds are in bytes, and JSON Schema counts characters, so some strings within the
 * schema's bounds are too long. */
static json_t *bounded(json_t *schema, const struct wire_field *field, const char *min_key,
                       const char *max_key)
{
    if (field->min != 0) {
        set(schema, min_key, json_integer((json_int_t)field->min));
    }
    if (field->max != 0) {
        set(schema, max_key, json_integer((json_int_t)field->max));
    }
    return schema;
}

static json_t *schema_of_words(const struct wire_words *words)
{
    json_t *list = json_array();
    for (uint32_t i = 0; i < words->count; i++) {
        if (words->words[i] != NULL) {
            append(list, json_string(words->words[i]));
        }
    }
    return json_pack("{s:s,s:o}", "type", "string", words->extensible ? "examples" : "enum", list);
}

static json_t *schema_of_base64(void)
{
    return json_pack("{s:s,s:s}", "type", "string", "contentEncoding", "base64");
}

/* An operation of a transaction has `op` and the parameters of that method. */
static json_t *schema_of_operation(void)
{
    json_t *choices = json_array();
    for (size_t i = 0; i < WIRE_OP_METHODS; i++) {
        json_t *schema = schema_of_object(wire_method_params(wire_op_methods[i]), CLIENT);
        set(json_object_get(schema, "properties"), "op",
            json_pack("{s:s,s:s}", "const", wire_op_name(wire_op_methods[i]), "description",
                      wire_method_params(wire_op_methods[i])->doc));
        append(json_object_get(schema, "required"), json_string("op"));
        append(choices, schema);
    }
    return json_pack("{s:o}", "oneOf", choices);
}

/* Adds a nested object to `schemas`, under the name of its struct, and refers to it. */
static json_t *schema_of_nested(const struct wire_table *table, enum sender sender)
{
    if (table->bare) {
        return schema_of_value(&table->fields[0], sender);
    }
    const bool is_operation = table->select != NULL;
    const char *name = is_operation ? "operation" : strchr(table->record_name, '_') + 1;
    json_t *schema = is_operation ? schema_of_operation() : schema_of_object(table, sender);
    const json_t *known = json_object_get(schemas, name);
    if (strcmp(name, "reply") == 0 || (known != NULL && !json_equal(known, schema))) {
        return schema; /* The table has only some members of that struct. */
    }
    set(schemas, name, schema);
    return reference("schemas", name);
}

static json_t *schema_of_value(const struct wire_field *field, enum sender sender)
{
    switch (field->type) {
    case WIRE_FIELD_NUMBER:
        return bounded(json_pack("{s:s,s:i}", "type", "integer", "minimum", 0), field, "minimum",
                       "maximum");
    case WIRE_FIELD_HEX:
        return json_pack("{s:s,s:s}", "type", "string", "pattern", "^[0-9a-f]{16}$");
    case WIRE_FIELD_BOOL:
        return json_pack("{s:s}", "type", "boolean");
    case WIRE_FIELD_ENUM:
        return schema_of_words(field->words);
    case WIRE_FIELD_TEXT:
    case WIRE_FIELD_CONTENT:
        return bounded(json_pack("{s:s}", "type", "string"), field, "minLength", "maxLength");
    case WIRE_FIELD_BASE64:
        return schema_of_base64();
    case WIRE_FIELD_OBJECT:
    case WIRE_FIELD_INLINE:
        return schema_of_nested(field->table, sender);
    case WIRE_FIELD_LIST:
        return bounded(json_pack("{s:s,s:o}", "type", "array", "items",
                                 schema_of_nested(field->table, sender)),
                       field, "minItems", "maxItems");
    case WIRE_FIELD_CONSTANT:
        return json_pack("{s:o}", "const", json_loads(field->constant, JSON_DECODE_ANY, NULL));
    case WIRE_FIELD_CUSTOM:
        return json_loads(field->codec->schema, /* flags= */ 0, /* error= */ NULL);
    }
    abort();
}

/* ------------------------------------------------------------------ objects */

/* A client must send a REQUIRED member.  A server always sends a REQUIRED or UNPARSED one, unless
 * the row has a condition. */
static bool is_required(const struct wire_field *f, enum sender sender)
{
    const bool conditional =
        f->with.size != 0 || f->when != NULL || f->print_when != NULL || f->parse_when != NULL;
    return (f->presence == WIRE_REQUIRED || f->presence == WIRE_UNPARSED) &&
           (sender == CLIENT || !conditional);
}

/* Takes over `schema`.  Rows of the same name are alternatives of one member. */
static void add_member(json_t *members, const char *name, const char *doc, bool required,
                       json_t *schema)
{
    json_t *member = json_pack("{s:s,s:s,s:b,s:o}", "name", name, "description", doc, "required",
                               required, "schema", schema);
    const json_t *earlier = json_object_get(members, name);
    assert(earlier == NULL || json_equal(json_object_get(earlier, "schema"), schema));
    set(members, name, member);
}

/* A content is two members, of which a message has at most one. */
static void add_content(json_t *members, const struct wire_field *field, enum sender sender,
                        bool required)
{
    json_t *other = json_pack("s+", field->name, WIRE_BASE64_SUFFIX);
    json_t *doc = json_sprintf("%s%s", field->doc,
                               required ? " Either this or its base64 form is required." : "");
    json_t *other_doc = json_sprintf("In place of `%s`, for bytes that aren't text.", field->name);
    add_member(members, field->name, json_string_value(doc), /* required= */ false,
               schema_of_value(field, sender));
    add_member(members, json_string_value(other), json_string_value(other_doc),
               /* required= */ false, schema_of_base64());
    json_decref(other);
    json_decref(doc);
    json_decref(other_doc);
}

/* Adds a content descriptor to `members`, under its name, for each row.  `nested`: the table
 * describes an object within a message, so an operation if it is a method's table. */
static void add_rows(json_t *members, const struct wire_table *table, enum sender sender,
                     bool nested, bool may_be_required)
{
    for (uint32_t i = 0; i < table->count; i++) {
        const struct wire_field *field = &table->fields[i];
        const bool required = may_be_required && is_required(field, sender);
        if (field->type == WIRE_FIELD_INLINE) {
            add_rows(members, field->table, sender, nested, required);
        } else if (field->type == WIRE_FIELD_CONTENT) {
            add_content(members, field, sender, required);
        } else if (!(nested && field->not_in_operation)) {
            add_member(members, field->name, field->doc, required, schema_of_value(field, sender));
        }
    }
}

static json_t *members_of(const struct wire_table *table, enum sender sender, bool nested)
{
    json_t *members = json_object();
    add_rows(members, table, sender, nested, /* may_be_required= */ true);
    return members;
}

static json_t *schema_of_object(const struct wire_table *table, enum sender sender)
{
    json_t *members = members_of(table, sender, /* nested= */ true);
    json_t *properties = json_object(), *required = json_array(), *member;
    const char *name;
    json_object_foreach (members, name, member) {
        json_t *schema = json_incref(json_object_get(member, "schema"));
        if (json_object_get(schema, "$ref") != NULL) { /* A reference may have no siblings. */
            schema = json_pack("{s:[o]}", "allOf", schema);
        }
        set(schema, "description", json_incref(json_object_get(member, "description")));
        set(properties, name, schema);
        if (json_is_true(json_object_get(member, "required"))) {
            append(required, json_string(name));
        }
    }
    json_decref(members);
    return json_pack("{s:s,s:o,s:o,s:o*}", "type", "object", "properties", properties, "required",
                     required, "additionalProperties", sender == CLIENT ? json_false() : NULL);
}

/* ------------------------------------------------------------------ methods */

/* OpenRPC wants the required parameters first. */
static json_t *params_of(const struct wire_table *table, enum sender sender)
{
    json_t *members = members_of(table, sender, /* nested= */ false);
    json_t *params = json_array(), *optional = json_array(), *member;
    const char *name;
    json_object_foreach (members, name, member) {
        const bool required = json_is_true(json_object_get(member, "required"));
        append(required ? params : optional, json_incref(member));
    }
    json_array_extend(params, optional);
    json_decref(optional);
    json_decref(members);
    return params;
}

/* The errors of a method must differ in their codes, so one entry stands for all with -32000. */
static json_t *method_of(enum operation method)
{
    const struct wire_table *params = wire_method_params(method);
    /* This and params_of() both add to `schemas`, so the compiler must not choose their order. */
    json_t *result = schema_of_object(wire_method_result(method), SERVER);
    return json_pack("{s:s,s:s,s:s,s:o,s:{s:s,s:o},s:[o,o]}", "name", operation_name(method),
                     "summary", params->doc, "paramStructure", "by-name", "params",
                     params_of(params, CLIENT), "result", "name", "result", "schema", result,
                     "errors", reference("errors", wire_error_name(WIRE_INVALID_PARAMS)),
                     reference("errors", "server_error"));
}

/* OpenRPC describes a notification as a method without a result. */
static json_t *notification_of(enum wire_notice notice)
{
    const struct wire_table *params = wire_notice_params(notice);
    return json_pack("{s:s,s:s,s:s,s:s,s:o}", "name", wire_notice_name(notice), "summary",
                     params->doc, "x-sent-by", "server", "paramStructure", "by-name", "params",
                     params_of(params, SERVER));
}

static json_t *all_methods(void)
{
    json_t *methods = json_array();
#define ADD_METHOD(operation, name, command, traits) append(methods, method_of(operation));
    OPERATION_MAP(ADD_METHOD)
#define ADD_NOTIFICATION(notice, name) append(methods, notification_of(notice));
    WIRE_NOTICE_MAP(ADD_NOTIFICATION)
    return methods;
}

static json_t *all_errors(void)
{
    json_t *errors = json_object();
    set(errors, "server_error",
        json_pack("{s:i,s:s}", "code", SERVER_ERROR, "message",
                  "any of the errors in components.errors that have this code"));
#define ADD_ERROR(error, code, name, text)                                                     \
    set(errors, name,                                                                          \
        json_pack("{s:i,s:s,s:{s:s}}", "code", code, "message", text, "data", "code", name));
    WIRE_ERROR_MAP(ADD_ERROR)
    return errors;
}

/* ----------------------------------------------------------------- printing */

/* Prints short values on one line, so that a member of a message is one line of the file. */
static void print(json_t *value, int indent)
{
    char *line = json_dumps(value, JSON_ENCODE_ANY);
    assert(line != NULL);
    const bool is_object = json_is_object(value);
    const size_t count = is_object ? json_object_size(value) : json_array_size(value);
    const bool fits = count == 0 || strlen(line) <= ONE_LINE_MAX;
    fputs(fits ? line : is_object ? "{" : "[", stdout);
    free(line);
    if (fits) {
        return;
    }
    void *member = json_object_iter(value);
    for (size_t i = 0; i < count; i++, member = json_object_iter_next(value, member)) {
        printf("%s\n%*s", i == 0 ? "" : ",", indent + INDENT, "");
        if (is_object) {
            printf("\"%s\": ", json_object_iter_key(member));
        }
        print(is_object ? json_object_iter_value(member) : json_array_get(value, i),
              indent + INDENT);
    }
    printf("\n%*s%s", indent, "", is_object ? "}" : "]");
}

int main(void)
{
    schemas = json_object();
    json_t *methods = all_methods();
    set(schemas, "error_data", schema_of_object(&wire_error_data_table, SERVER));
    json_t *document = json_pack(
        "{s:s,s:{s:s,s:s,s:s,s:{s:s}},s:o,s:{s:o,s:o}}", "openrpc", "1.3.2", "info", "title",
        "lockd", "version", LOCKD_VERSION, "description",
        "The client protocol of lockd: JSON-RPC 2.0 over TCP or TLS, one message a line. "
        "This file is generated from the tables by which lockd parses and prints messages; "
        "docs/reference/protocol/ is the specification, and has the rules that concern several "
        "members.\n\n"
        "Integers are at most 2^53 - 1, and the lengths of strings count bytes. A server refuses "
        "unknown parameters; a client must ignore unknown members. Methods without a result are "
        "notifications from the server. The `data` of every error has the schema `error_data`; "
        "decide by its `code`, not by the message.",
        "license", "name", "Apache-2.0", "methods", methods, "components", "schemas", schemas,
        "errors", all_errors());
    assert(document != NULL);
    print(document, /* indent= */ 0);
    json_decref(document);
    return puts("") == EOF || fflush(stdout) != 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}
