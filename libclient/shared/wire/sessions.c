/* SPDX-License-Identifier: Apache-2.0
 *
 * sessions.c -- the parameters of session.list and session.end.
 */
#include "libclient/shared/wire/params.h"

/* --------------------------------------------------------------- parameters */

/* `name` is "session_id" or "after".  The message doesn't repeat the value, because that may be
 * a key with its secret, and refusals are logged. */
bool wire_take_session_id(struct wire_parse *p, const char *name,
                          const struct wire_value *value)
{
    uint64_t *id =
        strcmp(name, "after") == 0 ? &p->request.after_instance : &p->request.subject;
    struct wire_text text;
    return (wire_json_text(value, &text) && wire_hex_decode(text, id) && *id != 0) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be the id of a session: %d hexadecimal digits, not all 0",
                       name, WIRE_SESSION_ID);
}

bool wire_check_session_list(struct wire_parse *p)
{
    const struct wire_request *r = &p->request;
    if (r->name.data != NULL && r->name.size == 0) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"name\" is empty; leave it out to list all sessions");
    }
    return r->subject == 0 || r->after_instance == 0 ||
           wire_refuse(p, WIRE_INVALID_PARAMS, "\"after\" goes only without \"session_id\"");
}

void wire_put_session_params(struct wire_buffer *b, const struct wire_request *request)
{
    if (request->subject != 0) {
        wire_put_comma(b);
        WIRE_PUT(b, "\"session_id\":");
        wire_put_hex(b, request->subject);
    }
    if (request->principal.data != NULL) {
        wire_put_comma(b);
        WIRE_PUT(b, "\"principal\":");
        wire_put_string(b, request->principal);
    }
    if (request->after_instance != 0) {
        wire_put_comma(b);
        WIRE_PUT(b, "\"after\":");
        wire_put_hex(b, request->after_instance);
    }
}
