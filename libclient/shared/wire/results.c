/* SPDX-License-Identifier: Apache-2.0
 *
 * results.c -- the result of node.txn, and quotas, which several results contain.
 */
#include "libclient/shared/wire/members.h"

#include <string.h>

/* ------------------------------------------------------------------- quotas */

void wire_put_quota(struct wire_buffer *b, const struct wire_quota *quota)
{
    WIRE_PUT(b, "{");
    if (quota->name.size > 0) {
        WIRE_PUT(b, "\"name\":");
        wire_put_string(b, quota->name);
    }
    if (quota->principal.size > 0) {
        wire_put_comma(b);
        WIRE_PUT(b, "\"principal\":");
        wire_put_string(b, quota->principal);
    }
    if (quota->nodes != WIRE_ANY) {
        wire_put_comma(b);
        WIRE_PUT(b, "\"nodes\":");
        wire_put_number(b, quota->nodes);
    }
    if (quota->bytes != WIRE_ANY) {
        wire_put_comma(b);
        WIRE_PUT(b, "\"bytes\":");
        wire_put_number(b, quota->bytes);
    }
    wire_put_comma(b);
    WIRE_PUT(b, "\"used_nodes\":");
    wire_put_number(b, quota->used_nodes);
    PUT_NUMBER(b, "used_bytes", quota->used_bytes);
    WIRE_PUT(b, "}");
}

bool wire_take_quota_of(struct wire_input *in, const struct wire_value *object,
                        struct wire_quota *ret_quota)
{
    *ret_quota = (struct wire_quota){.nodes = WIRE_ANY, .bytes = WIRE_ANY};
    return wire_take_number(in, object, "used_nodes", &ret_quota->used_nodes) &&
           wire_take_number(in, object, "used_bytes", &ret_quota->used_bytes) &&
           wire_maybe_text(in, object, "name", &ret_quota->name) &&
           wire_maybe_text(in, object, "principal", &ret_quota->principal) &&
           wire_maybe_number(in, object, "nodes", &ret_quota->nodes) &&
           wire_maybe_number(in, object, "bytes", &ret_quota->bytes);
}

bool wire_read_quota(struct wire_input *in, const struct wire_value *object, const char *name,
                     const struct wire_quota **ret_quota)
{
    const struct wire_value *value = wire_member(object, name);
    if (value == NULL) {
        return true;
    }
    struct wire_quota *quota = wire_take_scratch(in, sizeof *quota);
    *ret_quota = quota;
    return wire_take_quota_of(in, value, quota);
}

/* ------------------------------------------------------------------ results */

/* The contents of a transaction have 256 KiB in all.  As base64 they take no more than a third
 * more, so they fit into a line with 128 results, whatever is in them.  As a string they could
 * take twice their size. */
static void put_content(struct wire_buffer *b, struct wire_text content)
{
    size_t escapes = 0;
    for (size_t at = 0; at < content.size; at++) {
        const char c = content.data[at];
        escapes += c == '"' || c == '\\' || c == '\n' || c == '\r' || c == '\t';
    }
    if (escapes > content.size / 3) {
        WIRE_PUT(b, "\"content_base64\":");
        wire_put_base64(b, content);
    } else {
        wire_put_content(b, content);
    }
}

void wire_put_results(struct wire_buffer *b, const struct wire_reply *reply)
{
    if (reply->succeeded) {
        WIRE_PUT(b, "\"succeeded\":true");
    } else {
        WIRE_PUT(b, "\"succeeded\":false");
    }
    WIRE_PUT(b, ",\"results\":[");
    for (uint32_t i = 0; i < reply->results_count; i++) {
        const struct wire_result *result = &reply->results[i];
        wire_put_comma(b);
        WIRE_PUT(b, "{");
        if (result->has_stat) {
            wire_put_stat(b, &result->stat);
        }
        if (result->created) {
            wire_put_comma(b);
            WIRE_PUT(b, "\"created\":true");
        }
        if (result->name.size > 0) {
            wire_put_comma(b);
            WIRE_PUT(b, "\"name\":");
            wire_put_string(b, result->name);
        }
        if (result->has_content) {
            wire_put_comma(b);
            put_content(b, result->content);
        }
        WIRE_PUT(b, "}");
    }
    WIRE_PUT(b, "]");
}

size_t wire_results_scratch(const struct wire_value *result)
{
    const struct wire_value *results = wire_member(result, "results");
    const struct wire_value *item = wire_first(results);
    size_t size = 0;
    for (uint32_t left = wire_count(results); left > 0; left--, item = wire_next(item)) {
        size += sizeof(struct wire_result) +
                wire_base64_bound(wire_length(wire_member(item, "content_base64")));
    }
    return size;
}

static bool read_result(struct wire_input *in, const struct wire_value *item,
                        struct wire_result *ret_result)
{
    if (!wire_is(item, WIRE_TYPE_OBJECT)) {
        return wire_refuse_member(in, "results");
    }
    *ret_result = (struct wire_result){
        .has_stat = wire_member(item, "stat") != NULL,
        .has_content =
            wire_member(item, "content") != NULL || wire_member(item, "content_base64") != NULL,
    };
    return (!ret_result->has_stat || wire_read_stat(in, item, &ret_result->stat)) &&
           wire_maybe_bool(in, item, "created", &ret_result->created) &&
           wire_maybe_text(in, item, "name", &ret_result->name) &&
           (!ret_result->has_content ||
            wire_take_content(in, item, "content", "content_base64", &ret_result->content));
}

bool wire_read_results(struct wire_input *in, const struct wire_value *result,
                       struct wire_reply *reply)
{
    const struct wire_value *results = wire_member(result, "results");
    if (!wire_is(results, WIRE_TYPE_ARRAY)) {
        return wire_refuse_member(in, "results");
    }
    struct wire_result *items = wire_take_scratch(in, results->count * sizeof *items);
    const struct wire_value *item = wire_first(results);
    for (uint32_t i = 0; i < results->count; i++, item = wire_next(item)) {
        if (!read_result(in, item, &items[i])) {
            return false;
        }
    }
    reply->results = items;
    reply->results_count = results->count;
    return wire_take_bool(in, result, "succeeded", &reply->succeeded);
}
