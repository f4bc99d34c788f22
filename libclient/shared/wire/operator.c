/* SPDX-License-Identifier: Apache-2.0
 *
 * operator.c -- requests of operators, and client.identify.
 */
#include "libclient/shared/address/host_port.h"
#include "libclient/shared/wire/params.h"

#include <assert.h>

/* ------------------------------------------------------- places in a snapshot */

void wire_put_place(struct wire_buffer *b, const struct wire_snapshot_cursor *place)
{
    assert(place->size <= WIRE_CURSOR_MAX);
    char digits[2 * WIRE_CURSOR_MAX];
    hex_encode(place->bytes, place->size, digits);
    wire_put_string(b, wire_text_of(digits, 2 * (size_t)place->size));
}

static bool place_of(const struct wire_value *value, struct wire_snapshot_cursor *ret_place)
{
    struct wire_text text;
    if (!wire_json_text(value, &text) || text.size % 2 != 0 || text.size / 2 > WIRE_CURSOR_MAX) {
        return false;
    }
    *ret_place = (struct wire_snapshot_cursor){.size = (uint8_t)(text.size / 2)};
    return hex_decode(text.data, ret_place->size, ret_place->bytes);
}

/* --------------------------------------------------------------- parameters */

bool wire_take_replica(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    uint64_t *replica = &p->request.replica;
    return (wire_json_number(value, replica) && *replica > 0 && *replica <= WIRE_REPLICA_MAX) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be the id of a replica, an integer from 1 to %d", name,
                       WIRE_REPLICA_MAX);
}

bool wire_take_history(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    uint64_t *bytes = &p->request.history_bytes;
    return (wire_json_number(value, bytes) && *bytes >= WIRE_HISTORY_MIN &&
            *bytes <= WIRE_HISTORY_MAX) ||
           wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be an integer from %d to %d", name,
                       WIRE_HISTORY_MIN, WIRE_HISTORY_MAX);
}

/* Is it "HOST:PORT", without blanks?  A wrong address would stay in the cell until the member
 * is removed. */
static bool is_address(struct wire_text text)
{
    const struct host_port address = host_port_split_last(text.data, text.size);
    return address.host_end > 0 && address.port > 0 && host_port_is_printable(address, "/") &&
           text.size <= WIRE_ADDRESS_MAX;
}

/* The quota of a principal that no client can have would limit none. */
static bool is_principal(struct wire_text text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] <= ' ' || text.data[i] > '~' || text.data[i] == '#') {
            return false;
        }
    }
    return text.size > 0 && text.size <= WIRE_PRINCIPAL_MAX && !WIRE_TEXT_IS(text, "*");
}

bool wire_take_principal(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return (wire_json_text(value, &p->request.principal) &&
            is_principal(p->request.principal)) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be a principal: 1 to %d printable characters without "
                       "blanks and #",
                       name, WIRE_PRINCIPAL_MAX);
}

/* `name` is "nodes" or "bytes". */
bool wire_take_quota(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return wire_param_number(p, name, value,
                             strcmp(name, "nodes") == 0 ? &p->request.quota_nodes
                                                        : &p->request.quota_bytes);
}

bool wire_check_configure(struct wire_parse *p)
{
    struct wire_request *r = &p->request;
    if (r->method != OP_CELL_CONFIGURE) {
        return true;
    }
    const int subjects =
        (r->history_bytes != 0) + (r->name.data != NULL) + (r->principal.data != NULL);
    r->sets_quota = r->history_bytes == 0;
    if (subjects != 1) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "%s needs the parameter \"history_bytes\" or, for a quota, one of "
                           "\"name\" and \"principal\"",
                           operation_name(r->method));
    }
    if (r->name.data != NULL && r->name.size == 0) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"name\" is empty; the root directory is /ls/local");
    }
    return r->sets_quota || (r->quota_nodes == WIRE_ANY && r->quota_bytes == WIRE_ANY) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"nodes\" and \"bytes\" go only with \"name\" or \"principal\", "
                       "whose quota they are");
}

bool wire_take_address(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return (wire_json_text(value, &p->request.address) && is_address(p->request.address)) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be HOST:PORT, where the other replicas find it, of at most "
                       "%d bytes",
                       name, WIRE_ADDRESS_MAX);
}

bool wire_take_slot(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return (wire_json_number(value, &p->request.slot) && p->request.slot > 0) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be that of the snapshot's first piece; leave it out to "
                       "begin",
                       name);
}

bool wire_take_at(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return place_of(value, &p->request.at) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be \"next\" of the piece before, hexadecimal digits", name);
}

bool wire_take_max_level(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    uint64_t level = 0;
    if (!wire_json_number(value, &level) || level == 0 || level > UINT8_MAX) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"%s\" must be a level of a cell, an integer from 1 to %d", name,
                           UINT8_MAX);
    }
    p->request.max_level = (uint8_t)level;
    return true;
}

bool wire_take_stored_age(struct wire_parse *p, const char *name,
                          const struct wire_value *value)
{
    uint64_t age_ms = 0;
    if (!wire_json_number(value, &age_ms) || age_ms == 0 || age_ms > WIRE_AGE_MS_MAX) {
        return wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be an integer from 1 to %u",
                           name, WIRE_AGE_MS_MAX);
    }
    p->request.stored_age_ms = (uint32_t)age_ms;
    return true;
}

bool wire_take_credential(struct wire_parse *p, const char *name,
                          const struct wire_value *value)
{
    /* The server decides whether it is a credential, and never repeats it. */
    return (wire_json_text(value, &p->request.credential) && p->request.credential.size > 0 &&
            p->request.credential.size <= WIRE_CREDENTIAL_MAX) ||
           wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be a string of 1 to %d bytes", name,
                       WIRE_CREDENTIAL_MAX);
}

bool wire_check_backup(struct wire_parse *p)
{
    const struct wire_request *r = &p->request;
    if (r->stored_age_ms != 0 && (r->slot != 0 || r->max_level != 0)) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"stored_age_ms\" goes alone: a report requests no piece");
    }
    return r->at.size == 0 || r->slot != 0 ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"at\" goes only with \"slot\": a place is one of a snapshot");
}
