/* SPDX-License-Identifier: Apache-2.0
 *
 * request.c -- parses a client's line as a request.
 *
 * This file parses the envelope and has the functions that the parsers of parameters share.
 * params.c parses the parameters.  Both refuse an unknown member by name.
 */
#include "libclient/shared/wire/params.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { QUOTED_MAX = 64 /* Bytes of a client's word that a refusal repeats. */ };

bool wire_refuse(struct wire_parse *p, enum wire_error error, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(p->refusal.detail, sizeof p->refusal.detail, format, arguments);
    va_end(arguments);
    p->refusal.error = error;
    return false;
}

int wire_quoted_size(struct wire_text word)
{
    return (int)wire_clip(word, QUOTED_MAX);
}

/* --------------------------------------------------------------- common types */

bool wire_param_text(struct wire_parse *p, const char *name, const struct wire_value *value,
                     struct wire_text *ret_text)
{
    return wire_json_text(value, ret_text) ||
           wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be a string", name);
}

bool wire_param_bool(struct wire_parse *p, const char *name, const struct wire_value *value,
                     bool *ret_bool)
{
    *ret_bool = wire_is(value, WIRE_TYPE_TRUE);
    return wire_is_bool(value) ||
           wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be true or false", name);
}

bool wire_param_number(struct wire_parse *p, const char *name, const struct wire_value *value,
                       uint64_t *ret_number)
{
    return wire_json_number(value, ret_number) ||
           wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be an integer from 0 to 2^53 - 1",
                       name);
}

bool wire_param_positive(struct wire_parse *p, const char *name, const struct wire_value *value,
                         uint64_t *ret_number)
{
    return (wire_json_number(value, ret_number) && *ret_number > 0) ||
           wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be an integer from 1 to 2^53 - 1",
                       name);
}

bool wire_param_range(struct wire_parse *p, const char *name, const struct wire_value *value,
                      uint64_t min, uint64_t max, uint64_t *ret_number)
{
    return (wire_json_number(value, ret_number) && *ret_number >= min && *ret_number <= max) ||
           wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be an integer from %llu to %llu",
                       name, (unsigned long long)min, (unsigned long long)max);
}

/* ----------------------------------------------------------------- envelope */

static bool take_id(struct wire_parse *p, const struct wire_json *json)
{
    if (wire_member(json->root, "id") == NULL) {
        return wire_refuse(p, WIRE_INVALID_REQUEST,
                           "there is no \"id\": notifications are not served, because they "
                           "have no reply");
    }
    if (json->id.size == 0) {
        return wire_refuse(p, WIRE_INVALID_REQUEST, "write the member \"id\" without escapes");
    }
    if (!wire_json_id(json)) {
        return wire_refuse(
            p, WIRE_INVALID_REQUEST,
            "\"id\" must be a string or a number below 2^53, of at most %d bytes", WIRE_ID_MAX);
    }
    memcpy(p->refusal.id, json->id.data, json->id.size);
    p->refusal.id[json->id.size] = 0;
    return true;
}

static bool take_method(struct wire_parse *p, const struct wire_value *method)
{
    struct wire_text name;
    if (!wire_json_text(method, &name)) {
        return wire_refuse(p, WIRE_INVALID_REQUEST, "\"method\" must be a string");
    }
#define METHOD_MATCH(id, word, command, traits)                                                \
    if (WIRE_TEXT_IS(name, word)) {                                                            \
        p->request.method = id;                                                                \
        return true;                                                                           \
    }
    OPERATION_MAP(METHOD_MATCH)
#undef METHOD_MATCH
    return wire_refuse(p, WIRE_METHOD_NOT_FOUND, "there is no method \"%.*s\"",
                       wire_quoted_size(name), name.data);
}

static bool take_envelope(struct wire_parse *p, const struct wire_value *root)
{
    static const char *const members[] = {"jsonrpc", "id", "method", "params"};
    const size_t members_count = sizeof members / sizeof members[0];
    assert(root != NULL); /* take_id() found the id in it. */
    const struct wire_value *value = wire_first(root);
    for (uint32_t left = root->count; left > 0; left--, value = wire_next(value)) {
        size_t i = 0;
        while (i < members_count &&
               !wire_text_is(value->name, members[i], strlen(members[i]))) {
            i++;
        }
        if (i == members_count) {
            return wire_refuse(p, WIRE_INVALID_REQUEST, "a request has no member \"%.*s\"",
                               wire_quoted_size(value->name), value->name.data);
        }
    }
    struct wire_text version;
    if (!wire_json_text(wire_member(root, "jsonrpc"), &version) ||
        !WIRE_TEXT_IS(version, "2.0")) {
        return wire_refuse(p, WIRE_INVALID_REQUEST, "\"jsonrpc\" must be \"2.0\"");
    }
    return take_method(p, wire_member(root, "method"));
}

static bool parse(struct wire_parse *p, struct wire_text line)
{
    struct wire_json json;
    const enum wire_error error = wire_json_load(p->memory, line, &json, p->refusal.detail);
    if (error != WIRE_OK) {
        p->refusal.error = error;
        return false;
    }
    /* The id first, so that every later refusal can contain it. */
    if (!take_id(p, &json) || !take_envelope(p, json.root)) {
        return false;
    }
    const struct wire_value *params = wire_member(json.root, "params");
    if (params != NULL && !wire_is(params, WIRE_TYPE_OBJECT)) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"params\" must be an object: parameters go by "
                           "name");
    }
    if (!wire_take_params(p, params)) {
        return false;
    }
    char *id = wire_scratch(p->memory, WIRE_ID_MAX);
    if (id == NULL) {
        return wire_refuse(p, WIRE_OVERLOADED, "out of memory; not executed");
    }
    memcpy(id, json.id.data, json.id.size);
    p->request.id = wire_text_of(id, json.id.size);
    return true;
}

struct wire_request wire_request_of(enum operation method)
{
    return (struct wire_request){.method = method,
                                 .if_generation = WIRE_ANY,
                                 .if_instance = WIRE_ANY,
                                 .quota_nodes = WIRE_ANY,
                                 .quota_bytes = WIRE_ANY,
                                 .mode = WIRE_EXCLUSIVE,
                                 .wait_ms = WIRE_FOR_EVER};
}

bool wire_parse_request(struct wire_memory *m, struct wire_text line,
                        struct wire_request *ret_request, struct wire_refusal *ret_refusal)
{
    struct wire_parse p = {
        .memory = m, .request = wire_request_of(OP_NONE), .refusal = {.id = "null"}};
    if (!parse(&p, line)) {
        assert(p.refusal.error != WIRE_OK && p.refusal.detail[0] != 0);
        *ret_refusal = p.refusal;
        ret_refusal->method = p.request.method;
        return false;
    }
    assert(p.request.method != OP_NONE && p.request.id.size > 0);
    *ret_request = p.request;
    return true;
}
