/* SPDX-License-Identifier: Apache-2.0
 *
 * sessions.c -- the parameters that every command of a session has, and the parameters of the
 * methods for sessions and their caches.
 */
#include "libclient/shared/wire/requests/params.h"

#include <assert.h>

#define WIRE_RECORD struct wire_request

/* ----------------------------------------------------------------- commands */

bool wire_has_ack(const void *request)
{
    const struct wire_request *r = request;
    return r->ack_floor > 0 || r->acks_count > 0;
}

static void print_ack(struct wire_buffer *b, const struct wire_field *field, const void *request)
{
    const struct wire_request *r = request;
    (void)field;
    assert(r->acks_count <= LEASE_ACK_RANGES_MAX);
    WIRE_PUT(b, "[");
    wire_put_number(b, r->ack_floor);
    for (uint32_t i = 0; i < r->acks_count; i++) {
        WIRE_PUT(b, ",[");
        wire_put_number(b, r->acks[i].first);
        WIRE_PUT(b, ",");
        wire_put_number(b, r->acks[i].last);
        WIRE_PUT(b, "]");
    }
    WIRE_PUT(b, "]");
}

bool wire_take_ack(struct wire_parse *p, const struct wire_field *field,
                   const struct wire_value *value, void *request)
{
    struct wire_request *r = request;
    const uint32_t count = wire_count(value);
    const struct wire_value *element = wire_first(value);
    if (count == 0 || !wire_json_number(element, &r->ack_floor)) {
        return wire_refuse(p, "\"%s\" must be [floor, [first, last], ...]", field->name);
    }
    if (count - 1 > LEASE_ACK_RANGES_MAX) {
        return wire_refuse(p,
                           "\"%s\" holds at most %d ranges; send the others with a later request",
                           field->name, LEASE_ACK_RANGES_MAX);
    }
    for (uint64_t above = r->ack_floor; r->acks_count < count - 1; r->acks_count++) {
        struct lease_range *range = &r->acks[r->acks_count];
        element = wire_next(element);
        if (!wire_json_pair(element, &range->first, &range->last) || range->first <= above ||
            range->first > range->last) {
            return wire_refuse(p,
                               "\"%s\" must be [floor, [first, last], ...], ascending, each "
                               "range above the one before it",
                               field->name);
        }
        above = range->last;
    }
    return true;
}

const struct wire_codec wire_ack_codec = {
    .print = print_ack,
    .schema = "{\"type\":\"array\",\"minItems\":1,\"items\":[{\"type\":\"integer\"}],"
              "\"additionalItems\":{\"type\":\"array\",\"minItems\":2,\"maxItems\":2,"
              "\"items\":{\"type\":\"integer\"}}}",
};

/* Without a request number the cell could not recognise a retried command.  Without a session a
 * request number means nothing. */
bool wire_check_command(struct wire_parse *p)
{
    const struct wire_request *r = &p->request;
    if (r->has_session) {
        return r->request != 0 ||
               wire_refuse(p, "%s with \"session\" needs the parameter \"request\"",
                           operation_name(r->method));
    }
    return (r->request == 0 && wire_member(p->params, "ack") == NULL) ||
           wire_refuse(p, "\"%s\" goes only with the parameter \"session\"",
                       r->request != 0 ? "request" : "ack");
}

/* ------------------------------------------------------- a client's own session */

/* Labels are shown on terminals, so a control character must not break the line. */
static bool is_label(struct bytes text)
{
    for (size_t i = 0; i < text.size; i++) {
        if ((unsigned char)text.chars[i] < ' ') {
            return false;
        }
    }
    return wire_is_text(text);
}

WIRE_PARAMS(OP_SESSION_OPEN, "Opens a session.", /* check= */ NULL,
    WIRE_FIELD(NUMBER, lease_ms, "lease_ms", OPTIONAL, "The session's lease; by default 12,000.",
               .min = LEASE_SESSION_MS_MIN, .max = LEASE_SESSION_MS_MAX),
    WIRE_FIELD(TEXT, label, "label", OPTIONAL, "Identifies the client in lists, for people.",
               .max = LEASE_LABEL_MAX, .is_valid = is_label, .hint = " without control characters"),
    WIRE_FIELD(BOOL, cache, "cache", OPTIONAL, "The session has a cache."));

WIRE_PARAMS(OP_SESSION_KEEPALIVE, "Renews a session's lease.", /* check= */ NULL,
    PARAM_SESSION(REQUIRED));

WIRE_PARAMS(OP_SESSION_CLOSE, "Ends a session, releases its locks and closes its nodes.",
    /* check= */ NULL,
    PARAMS_COMMAND(REQUIRED));

static bool check_bind(struct wire_parse *p, const struct wire_value *params, void *record)
{
    const struct wire_request *r = record;
    (void)params;
    return (r->cell == 0) == (r->partner == 0) ||
           wire_refuse(p,
                       "\"cell\" and \"partner\" go together; leave both out to end the binding");
}

WIRE_PARAMS(OP_SESSION_BIND,
    "Names the session that inherits this one's locks and handles if they migrate to another cell.",
    check_bind,
    PARAMS_COMMAND(REQUIRED),
    PARAM_ID("cell", cell, "cell", OPTIONAL, "The other cell; without it, the binding ends."),
    PARAM_ID("session", partner, "partner", OPTIONAL, "The session_id of the session there."));

WIRE_PARAMS(OP_CACHE_BEGIN, "Binds a session's empty cache to this connection.", /* check= */ NULL,
    PARAM_SESSION(REQUIRED));

WIRE_PARAMS(OP_CACHE_ACK, "Confirms that a session's cache has dropped invalidated nodes.",
    /* check= */ NULL,
    PARAM_SESSION(REQUIRED),
    WIRE_FIELD(NUMBER, cache_number, "number", REQUIRED,
               "All invalidations up to this number are done.", .min = 1));

/* ---------------------------------------------------- sessions of other clients */

/* Could a client have this principal?  A quota or filter for any other would match nothing. */
bool wire_is_principal(struct bytes text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.chars[i] <= ' ' || text.chars[i] > '~' || text.chars[i] == '#') {
            return false;
        }
    }
    return !WIRE_TEXT_IS(text, "*");
}

static bool check_list(struct wire_parse *p, const struct wire_value *params, void *record)
{
    const struct wire_request *r = record;
    (void)params;
    if (r->name.data != NULL && r->name.size == 0) {
        return wire_refuse(p, "\"name\" is empty; leave it out to list all sessions");
    }
    return r->target_session == 0 || r->page_cursor == 0 ||
           wire_refuse(p, "\"after\" goes only without \"session_id\"");
}

WIRE_PARAMS(OP_SESSION_LIST, "Lists sessions in the order of their ids.", check_list,
    PARAM_STRING(name, "name", "List only the sessions that hold or await this lock."),
    PARAM_ID("session", target_session, "session_id", OPTIONAL, "List only this session."),
    PARAM_PRINCIPAL("List only the sessions of this principal."),
    PARAM_ID("session", page_cursor, "after", OPTIONAL, "`next` of the previous page."),
    PARAM_LIMIT("The most sessions to list; a page has at most 250."));

WIRE_PARAMS(OP_SESSION_END, "For operators: lets a session expire after its last lease.",
    /* check= */ NULL,
    PARAM_ID("session", target_session, "session_id", REQUIRED, "The session to end."));
