/* SPDX-License-Identifier: Apache-2.0
 *
 * members.c -- typed access to the members of a server's line; see members.h.
 */
#include "libclient/shared/wire/members.h"

#include <stdio.h>

bool wire_refuse_member(struct wire_input *in, const char *name)
{
    snprintf(in->detail, WIRE_DETAIL_MAX, "the server's line lacks a proper \"%s\"", name);
    return false;
}

void *wire_take_scratch(struct wire_input *in, size_t size)
{
    char *at = in->at;
    in->at += size;
    return at;
}

bool wire_take_number(struct wire_input *in, const struct wire_value *object, const char *name,
                      uint64_t *ret_number)
{
    return wire_json_number(wire_member(object, name), ret_number) ||
           wire_refuse_member(in, name);
}

bool wire_take_text(struct wire_input *in, const struct wire_value *object, const char *name,
                    struct wire_text *ret_text)
{
    return wire_json_text(wire_member(object, name), ret_text) || wire_refuse_member(in, name);
}

bool wire_take_bool(struct wire_input *in, const struct wire_value *object, const char *name,
                    bool *ret_bool)
{
    const struct wire_value *value = wire_member(object, name);
    if (!wire_is_bool(value)) {
        return wire_refuse_member(in, name);
    }
    *ret_bool = wire_is(value, WIRE_TYPE_TRUE);
    return true;
}

bool wire_take_hex(struct wire_input *in, const struct wire_value *object, const char *name,
                   uint64_t *ret_number)
{
    struct wire_text text;
    return (wire_json_text(wire_member(object, name), &text) &&
            wire_hex_decode(text, ret_number)) ||
           wire_refuse_member(in, name);
}

bool wire_maybe_number(struct wire_input *in, const struct wire_value *object, const char *name,
                       uint64_t *ret_number)
{
    return wire_member(object, name) == NULL || wire_take_number(in, object, name, ret_number);
}

bool wire_maybe_text(struct wire_input *in, const struct wire_value *object, const char *name,
                     struct wire_text *ret_text)
{
    return wire_member(object, name) == NULL || wire_take_text(in, object, name, ret_text);
}

bool wire_maybe_bool(struct wire_input *in, const struct wire_value *object, const char *name,
                     bool *ret_bool)
{
    return wire_member(object, name) == NULL || wire_take_bool(in, object, name, ret_bool);
}

bool wire_take_content(struct wire_input *in, const struct wire_value *object, const char *name,
                       const char *name_base64, struct wire_text *ret_content)
{
    const struct wire_value *base64 = wire_member(object, name_base64);
    if (base64 == NULL) {
        return wire_take_text(in, object, name, ret_content);
    }
    struct wire_text text;
    if (!wire_json_text(base64, &text)) {
        return wire_refuse_member(in, name_base64);
    }
    char *bytes = wire_take_scratch(in, wire_base64_bound(text.size));
    ret_content->data = bytes;
    return wire_base64_decode(text, bytes, &ret_content->size) ||
           wire_refuse_member(in, name_base64);
}
