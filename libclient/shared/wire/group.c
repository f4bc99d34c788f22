/* SPDX-License-Identifier: Apache-2.0
 *
 * group.c -- what requests and replies have only in a group of cells.
 */
#include "libclient/shared/wire/params.h"

enum { HEX_DIGITS = 16 };

/* ------------------------------------------------------------------ tickets */

void wire_put_ticket(struct wire_buffer *b, struct wire_ticket ticket)
{
    char digits[2 * HEX_DIGITS];
    hex_encode_u64(ticket.number, digits);
    hex_encode_u64(ticket.secret, digits + HEX_DIGITS);
    wire_put_comma(b);
    WIRE_PUT(b, "\"ticket\":");
    wire_put_string(b, wire_text_of(digits, sizeof digits));
}

static bool ticket_of(const struct wire_value *value, struct wire_ticket *ret_ticket)
{
    struct wire_text text;
    return wire_json_text(value, &text) && text.size == 2 * (size_t)HEX_DIGITS &&
           wire_hex_decode(wire_text_of(text.data, HEX_DIGITS), &ret_ticket->number) &&
           wire_hex_decode(wire_text_of(text.data + HEX_DIGITS, HEX_DIGITS),
                           &ret_ticket->secret) &&
           ret_ticket->number != 0;
}

/* --------------------------------------------------------------- parameters */

bool wire_take_ticket(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    /* Don't repeat the secret in the message, because refusals are logged. */
    return ticket_of(value, &p->request.ticket) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be that of the error \"moved\": %d hexadecimal digits",
                       name, 2 * HEX_DIGITS);
}

/* `name` is "cell" or "partner". */
bool wire_take_binding(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    const bool is_cell = strcmp(name, "cell") == 0;
    uint64_t *id = is_cell ? &p->request.cell : &p->request.partner;
    struct wire_text text;
    return (wire_json_text(value, &text) && wire_hex_decode(text, id) && *id != 0) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be the id of a %s: %d hexadecimal digits, not all 0", name,
                       is_cell ? "cell" : "session", HEX_DIGITS);
}

bool wire_check_binding(struct wire_parse *p)
{
    return (p->request.cell == 0) == (p->request.partner == 0) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"cell\" and \"partner\" go together; leave both out to end the "
                       "binding");
}

void wire_put_binding(struct wire_buffer *b, const struct wire_request *request)
{
    if (request->cell != 0 || request->partner != 0) {
        wire_put_comma(b);
        WIRE_PUT(b, "\"cell\":");
        wire_put_hex(b, request->cell);
        WIRE_PUT(b, ",\"partner\":");
        wire_put_hex(b, request->partner);
    }
}

/* ------------------------------------------------ transactions between cells */

bool wire_take_home(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return wire_param_text(p, name, value, &p->request.home);
}

bool wire_take_sessions(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    p->partners = value;
    return (wire_is(value, WIRE_TYPE_ARRAY) && wire_count(value) <= WIRE_PARTNERS_MAX) ||
           wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be a list of at most %d sessions",
                       name, WIRE_PARTNERS_MAX);
}

static bool partner_of(const struct wire_value *object, struct wire_partner *ret_partner)
{
    struct wire_text cell, key;
    return wire_is(object, WIRE_TYPE_OBJECT) && object->count == 2 &&
           wire_json_text(wire_member(object, "cell"), &cell) &&
           wire_hex_decode(cell, &ret_partner->cell) && ret_partner->cell != 0 &&
           wire_json_text(wire_member(object, "session"), &key) &&
           wire_session_of(key, &ret_partner->session, &ret_partner->secret);
}

static bool take_partners(struct wire_parse *p, struct wire_partner *partners)
{
    const uint32_t count = wire_count(p->partners);
    const struct wire_value *item = wire_first(p->partners);
    for (uint32_t i = 0; i < count; i++, item = wire_next(item)) {
        /* Don't repeat the secret in the message, because refusals are logged. */
        if (!partner_of(item, &partners[i])) {
            return wire_refuse(p, WIRE_INVALID_PARAMS,
                               "sessions[%u] must have only \"cell\", the id of a cell, and "
                               "\"session\", what session.open gave there",
                               i);
        }
        for (uint32_t before = 0; before < i; before++) {
            if (partners[before].cell == partners[i].cell) {
                return wire_refuse(
                    p, WIRE_INVALID_PARAMS,
                    "sessions[%u] has the cell of sessions[%u]; send one session "
                    "for each cell",
                    i, before);
            }
        }
    }
    p->request.partners = partners;
    p->request.partners_count = count;
    return p->request.has_session ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"sessions\" goes only with the parameter \"session\"");
}

static bool check_home(struct wire_parse *p)
{
    struct wire_text name;
    for (uint32_t at = 0; wire_txn_next_name(&p->request, &at, &name);) {
        if (wire_text_is(p->request.home, name.data, name.size)) {
            return true;
        }
    }
    return wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"home\" must be one of the transaction's names, in the same spelling");
}

bool wire_finish_span(struct wire_parse *p, struct wire_partner *partners)
{
    return (wire_count(p->partners) == 0 || take_partners(p, partners)) &&
           (p->request.home.data == NULL || check_home(p));
}

void wire_put_span(struct wire_buffer *b, const struct wire_request *txn)
{
    if (txn->home.size > 0) {
        WIRE_PUT(b, ",\"home\":");
        wire_put_string(b, txn->home);
    }
    if (txn->partners_count == 0) {
        return;
    }
    WIRE_PUT(b, ",\"sessions\":[");
    for (uint32_t i = 0; i < txn->partners_count; i++) {
        wire_put_comma(b);
        WIRE_PUT(b, "{\"cell\":");
        wire_put_hex(b, txn->partners[i].cell);
        WIRE_PUT(b, ",");
        wire_put_session(b, txn->partners[i].session, txn->partners[i].secret);
        WIRE_PUT(b, "}");
    }
    WIRE_PUT(b, "]");
}
