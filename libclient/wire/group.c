/* SPDX-License-Identifier: Apache-2.0
 *
 * group.c -- what requests and replies have only in a group of cells.
 */
#include "libclient/wire/members.h"
#include "libclient/wire/params.h"

enum { HEX_DIGITS = 16 };

/* ------------------------------------------------------------------ tickets */

void wire_put_ticket(struct wire_buffer *b, struct wire_ticket ticket)
{
    char digits[2 * HEX_DIGITS];
    wire_hex_digits(ticket.number, digits);
    wire_hex_digits(ticket.secret, digits + HEX_DIGITS);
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

/* ------------------------------------------------------------------ replies */

void wire_put_directions(struct wire_buffer *b, const struct wire_reply *reply)
{
    if (reply->cell != 0) {
        wire_put_comma(b);
        WIRE_PUT(b, "\"cell\":");
        wire_put_hex(b, reply->cell);
    }
    if (reply->bind != 0) {
        wire_put_comma(b);
        WIRE_PUT(b, "\"bind\":");
        wire_put_hex(b, reply->bind);
    }
    if (reply->group_epoch != 0) {
        wire_put_comma(b);
        WIRE_PUT(b, "\"group_epoch\":");
        wire_put_number(b, reply->group_epoch);
    }
    if (reply->ticket.number != 0) {
        wire_put_ticket(b, reply->ticket);
    }
}

static bool maybe_id(struct wire_input *in, const struct wire_value *object, const char *name,
                     uint64_t *ret_id)
{
    return wire_member(object, name) == NULL || wire_take_hex(in, object, name, ret_id);
}

bool wire_read_directions(struct wire_input *in, const struct wire_value *object,
                          struct wire_reply *reply)
{
    const struct wire_value *ticket = wire_member(object, "ticket");
    return maybe_id(in, object, "cell", &reply->cell) &&
           maybe_id(in, object, "bind", &reply->bind) &&
           wire_maybe_number(in, object, "group_epoch", &reply->group_epoch) &&
           (ticket == NULL || ticket_of(ticket, &reply->ticket) ||
            wire_refuse_member(in, "ticket"));
}
