/* SPDX-License-Identifier: Apache-2.0
 *
 * reply.c -- prints and parses the JSON-RPC envelope of a reply.  The tables of results.c
 * describe what is inside.
 *
 * An error code that this client doesn't know counts as WIRE_UNKNOWN_OUTCOME, because the
 * request may have been executed.
 */
#include "libclient/shared/wire/fields.h"

#include "libclient/shared/wire/json.h"

#include <assert.h>

/* ----------------------------------------------------------------- printing */

/* Prints `"error":{` with its members up to the brace that opens `data`. */
static void put_error_head(struct wire_buffer *b, const struct wire_reply *reply)
{
    const int code = wire_error_code(reply->error);
    assert(code < 0);
    WIRE_PUT(b, ",\"error\":{\"code\":-");
    wire_put_number(b, (uint64_t)-code);
    WIRE_PUT(b, ",\"message\":");
    wire_put_string(b, reply->message.size > 0 ? reply->message
                                               : wire_word(wire_error_text(reply->error)));
    WIRE_PUT(b, ",\"data\":{");
}

void wire_print_reply(struct wire_buffer *b, const struct wire_reply *reply)
{
    struct wire_output out = {.buffer = b, .start = b->size};
    assert(reply->id.size > 0 && reply->id.size <= WIRE_ID_MAX);
    WIRE_PUT(b, "{\"jsonrpc\":\"2.0\",\"id\":");
    wire_append(b, reply->id.chars, reply->id.size);
    if (reply->error == WIRE_OK) {
        WIRE_PUT(b, ",\"result\":{");
        wire_print_members(&out, wire_method_result(reply->method), reply);
        WIRE_PUT(b, "}}\n");
    } else {
        put_error_head(b, reply);
        wire_print_members(&out, &wire_error_data_table, reply);
        WIRE_PUT(b, "}}}\n");
    }
}

void wire_print_refusal(struct wire_buffer *b, const struct wire_refusal *refusal)
{
    assert(refusal->error != WIRE_OK);
    wire_print_reply(b, &(struct wire_reply){.id = wire_word(refusal->id),
                                             .error = refusal->error,
                                             .message = wire_word(refusal->detail)});
}

/* ------------------------------------------------------------------ parsing */

static enum wire_error error_of(struct bytes word)
{
#define ERROR_MATCH(id, code, name, text)                                                      \
    if (WIRE_TEXT_IS(word, name)) {                                                            \
        return id;                                                                             \
    }
    WIRE_ERROR_MAP(ERROR_MATCH)
#undef ERROR_MATCH
    return WIRE_UNKNOWN_OUTCOME;
}

/* Other JSON-RPC servers and proxies send only JSON-RPC's own codes, without `data.code`. */
static enum wire_error error_of_code(const struct wire_value *code)
{
    switch (wire_is(code, WIRE_TYPE_INTEGER) ? code->integer : 0) {
    case -32700:
        return WIRE_PARSE_ERROR;
    case -32600:
        return WIRE_INVALID_REQUEST;
    case -32601:
        return WIRE_METHOD_NOT_FOUND;
    case -32602:
        return WIRE_INVALID_PARAMS;
    default:
        return WIRE_UNKNOWN_OUTCOME;
    }
}

/* Parses which error it is, and its message.  False: see `ret_detail`. */
static bool parse_error_head(const struct wire_value *error, struct wire_reply *reply,
                             char ret_detail[WIRE_DETAIL_MAX])
{
    const struct wire_value *code = wire_member(error, "code");
    struct bytes word;
    if (!wire_is(code, WIRE_TYPE_INTEGER)) {
        return wire_refuse_line("code", ret_detail);
    }
    reply->error = wire_json_text(wire_member(wire_member(error, "data"), "code"), &word)
                       ? error_of(word)
                       : error_of_code(code);
    return wire_json_text(wire_member(error, "message"), &reply->message) ||
           wire_refuse_line("message", ret_detail);
}

bool wire_parse_reply(struct wire_memory *m, enum operation method, struct bytes line,
                      struct wire_reply *ret_reply, char ret_detail[WIRE_DETAIL_MAX])
{
    struct wire_json json;
    if (wire_json_load(m, line, &json, ret_detail) != WIRE_OK) {
        return false;
    }
    const struct wire_value *result = wire_member(json.root, "result");
    const struct wire_value *error = wire_member(json.root, "error");
    const bool is_error = wire_is(error, WIRE_TYPE_OBJECT);
    if (!wire_json_id(&json)) {
        return wire_refuse_line("id", ret_detail);
    }
    if (wire_is(result, WIRE_TYPE_OBJECT) == is_error) {
        return wire_refuse_line("result", ret_detail);
    }
    struct wire_reply reply = {.method = method};
    if (is_error && !parse_error_head(error, &reply, ret_detail)) {
        return false;
    }
    const struct wire_table *table =
        is_error ? &wire_error_data_table : wire_method_result(method);
    const struct wire_value *object = is_error ? wire_member(error, "data") : result;
    char *id = wire_parse_message(m, table, object, &reply, ret_detail);
    if (id == NULL) {
        return false;
    }
    /* The id's text may be in the caller's line, which the reply must not depend on. */
    reply.id = bytes_of(memcpy(id, json.id.chars, json.id.size), json.id.size);
    *ret_reply = reply;
    return true;
}

/* All releases refuse an unknown parameter with these words, and with no code of its own. */
bool wire_is_unsupported(const struct wire_reply *reply)
{
    static const char unknown[] = " has no parameter ";
    return reply->error == WIRE_NOT_POSSIBLE || reply->error == WIRE_METHOD_NOT_FOUND ||
           (reply->error == WIRE_INVALID_PARAMS && reply->message.size > 0 &&
            memmem(reply->message.chars, reply->message.size, unknown, strlen(unknown)) != NULL);
}
