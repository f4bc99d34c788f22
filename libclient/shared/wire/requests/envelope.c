/* SPDX-License-Identifier: Apache-2.0
 *
 * envelope.c -- parses and prints the JSON-RPC envelope of a request.
 *
 * params.h explains the tables by which its parameters are parsed and printed.
 */
#include "libclient/shared/wire/requests/params.h"

#include <assert.h>
#include <string.h>

const struct wire_table *wire_method_params(enum operation method)
{
#define METHOD_PARAMS(operation, name, command, traits) [operation] = &operation##_params,
    static const struct wire_table *const tables[] = {OPERATION_MAP(METHOD_PARAMS)};
#undef METHOD_PARAMS
    assert(method != OP_NONE && (size_t)method < sizeof tables / sizeof tables[0]);
    return tables[method];
}

/* ------------------------------------------------------------------ parsing */

static bool take_id(struct wire_parse *p, const struct wire_json *json)
{
    if (wire_member(json->root, "id") == NULL) {
        return wire_refuse_as(p, WIRE_INVALID_REQUEST,
                              "there is no \"id\": notifications are not served, because they "
                              "have no reply");
    }
    if (json->id.size == 0) {
        return wire_refuse_as(p, WIRE_INVALID_REQUEST, "write the member \"id\" without escapes");
    }
    if (!wire_json_id(json)) {
        return wire_refuse_as(p, WIRE_INVALID_REQUEST,
                              "\"id\" must be a string or a number below 2^53, of at most %d bytes",
                              WIRE_ID_MAX);
    }
    memcpy(p->refusal.id, json->id.chars, json->id.size);
    p->refusal.id[json->id.size] = 0;
    return true;
}

static bool take_method(struct wire_parse *p, const struct wire_value *method)
{
    struct bytes name;
    if (!wire_json_text(method, &name)) {
        return wire_refuse_as(p, WIRE_INVALID_REQUEST, "\"method\" must be a string");
    }
#define METHOD_MATCH(id, word, command, traits)                                                    \
    if (WIRE_TEXT_IS(name, word)) {                                                                \
        p->request.method = id;                                                                    \
        return true;                                                                               \
    }
    OPERATION_MAP(METHOD_MATCH)
#undef METHOD_MATCH
    return wire_refuse_as(p, WIRE_METHOD_NOT_FOUND, "there is no method \"%.*s\"",
                          wire_quoted_size(name), name.chars);
}

static bool take_envelope(struct wire_parse *p, const struct wire_value *root)
{
    static const char *const members[] = {"jsonrpc", "id", "method", "params"};
    const size_t members_count = sizeof members / sizeof members[0];
    assert(root != NULL); /* take_id() found the id in it. */
    const struct wire_value *value = wire_first(root);
    for (uint32_t left = root->count; left > 0; left--, value = wire_next(value)) {
        size_t i = 0;
        while (i < members_count && !wire_text_is(value->name, members[i], strlen(members[i]))) {
            i++;
        }
        if (i == members_count) {
            return wire_refuse_as(p, WIRE_INVALID_REQUEST, "a request has no member \"%.*s\"",
                                  wire_quoted_size(value->name), value->name.chars);
        }
    }
    struct bytes version;
    if (!wire_json_text(wire_member(root, "jsonrpc"), &version) || !WIRE_TEXT_IS(version, "2.0")) {
        return wire_refuse_as(p, WIRE_INVALID_REQUEST, "\"jsonrpc\" must be \"2.0\"");
    }
    return take_method(p, wire_member(root, "method"));
}

static bool parse(struct wire_parse *p, struct bytes line)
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
    p->params = wire_member(json.root, "params");
    if (p->params != NULL && !wire_is(p->params, WIRE_TYPE_OBJECT)) {
        return wire_refuse(p, "\"params\" must be an object: parameters are passed by name");
    }
    if (!wire_take_members(p, wire_method_params(p->request.method), p->params, &p->request)) {
        return false;
    }
    char *id = wire_scratch(p->memory, WIRE_ID_MAX);
    if (id == NULL) {
        return wire_refuse_as(p, WIRE_OVERLOADED, "out of memory; not executed");
    }
    memcpy(id, json.id.chars, json.id.size);
    p->request.id = bytes_of(id, json.id.size);
    return true;
}

struct wire_request wire_request_of(enum operation method)
{
    return (struct wire_request){.method = method,
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY,
                                 .quota_nodes = LEASE_ANY,
                                 .quota_bytes = LEASE_ANY,
                                 .mode = LEASE_EXCLUSIVE,
                                 .wait_ms = WIRE_FOR_EVER};
}

bool wire_parse_request(struct wire_memory *m, struct bytes line,
                        struct wire_request *ret_request, struct wire_refusal *ret_refusal)
{
    struct wire_parse p = {.memory = m,
                           .line_size = line.size,
                           .request = wire_request_of(OP_NONE),
                           .refusal = {.id = "null"}};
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

/* ----------------------------------------------------------------- printing */

void wire_print_request(struct wire_buffer *b, const struct wire_request *request)
{
    assert(request->id.size > 0 && request->id.size <= WIRE_ID_MAX);
    const struct wire_table *params = wire_method_params(request->method);
    struct wire_output out = {.buffer = b, .start = b->size};
    WIRE_PUT(b, "{\"jsonrpc\":\"2.0\",\"id\":");
    wire_append(b, request->id.chars, request->id.size);
    WIRE_PUT(b, ",\"method\":");
    wire_put_plain_string(b, wire_word(operation_name(request->method)));
    WIRE_PUT(b, ",\"params\":{");
    if (params->count > 0) {
        params->print_members(&out, request);
    }
    WIRE_PUT(b, "}}\n");
}
