/* SPDX-License-Identifier: Apache-2.0
 *
 * reservations.c -- prints and parses the member `reservations` of cell.overview.
 */
#include "libclient/shared/wire/members.h"

/* ----------------------------------------------------------------- printing */

static void put_reservation(struct wire_buffer *b, const struct wire_reservation *r)
{
    WIRE_PUT(b, "{\"home\":");
    wire_put_string(b, r->home);
    PUT_NUMBER(b, "for_ms", r->for_ms);
    PUT_STRING(b, "label", r->label);
    if (r->principal.size > 0) {
        PUT_STRING(b, "principal", r->principal);
    }
    WIRE_PUT(b, ",\"names\":[");
    for (uint32_t i = 0; i < r->names_count; i++) {
        wire_put_comma(b);
        WIRE_PUT(b, "{\"name\":");
        wire_put_string(b, r->names[i].name);
        PUT_BOOL(b, "written", r->names[i].written);
        WIRE_PUT(b, "}");
    }
    WIRE_PUT(b, "]");
    if (r->more_names > 0) {
        PUT_NUMBER(b, "more_names", r->more_names);
    }
    WIRE_PUT(b, "}");
}

void wire_put_reservations(struct wire_buffer *b, const struct wire_overview *o)
{
    if (o->reservations_count == 0) {
        return;
    }
    WIRE_PUT(b, ",\"reservations\":[");
    for (uint32_t i = 0; i < o->reservations_count; i++) {
        wire_put_comma(b);
        put_reservation(b, &o->reservations[i]);
    }
    WIRE_PUT(b, "]");
}

/* ------------------------------------------------------------------ parsing */

static bool take_names(struct wire_input *in, const struct wire_value *object,
                       struct wire_reservation *r)
{
    const struct wire_value *array = wire_member(object, "names");
    if (!wire_is(array, WIRE_TYPE_ARRAY)) {
        return wire_refuse_member(in, "names");
    }
    r->names_count = wire_count(array);
    struct wire_reserved_name *names = wire_take_scratch(in, r->names_count * sizeof *names);
    r->names = names;
    const struct wire_value *value = wire_first(array);
    for (uint32_t i = 0; i < r->names_count; i++, value = wire_next(value)) {
        if (!wire_take_text(in, value, "name", &names[i].name) ||
            !wire_take_bool(in, value, "written", &names[i].written)) {
            return false;
        }
    }
    return true;
}

static bool take_reservation(struct wire_input *in, const struct wire_value *object,
                             struct wire_reservation *ret_reservation)
{
    struct wire_reservation *r = ret_reservation;
    *r = (struct wire_reservation){.for_ms = 0};
    return wire_take_text(in, object, "home", &r->home) &&
           wire_take_number(in, object, "for_ms", &r->for_ms) &&
           wire_take_text(in, object, "label", &r->label) &&
           wire_maybe_text(in, object, "principal", &r->principal) &&
           wire_maybe_number(in, object, "more_names", &r->more_names) &&
           take_names(in, object, r);
}

bool wire_take_reservations(struct wire_input *in, const struct wire_value *result,
                            struct wire_overview *o)
{
    const struct wire_value *array = wire_member(result, "reservations");
    if (array == NULL) {
        return true;
    }
    if (!wire_is(array, WIRE_TYPE_ARRAY)) {
        return wire_refuse_member(in, "reservations");
    }
    o->reservations_count = wire_count(array);
    struct wire_reservation *all = wire_take_scratch(in, o->reservations_count * sizeof *all);
    o->reservations = all;
    const struct wire_value *value = wire_first(array);
    for (uint32_t i = 0; i < o->reservations_count; i++, value = wire_next(value)) {
        if (!take_reservation(in, value, &all[i])) {
            return false;
        }
    }
    return true;
}

size_t wire_reservations_scratch(const struct wire_value *result)
{
    const struct wire_value *array = wire_member(result, "reservations");
    const uint32_t count = wire_count(array);
    size_t room = count * sizeof(struct wire_reservation);
    const struct wire_value *value = wire_first(array);
    for (uint32_t i = 0; i < count; i++, value = wire_next(value)) {
        room += wire_count(wire_member(value, "names")) * sizeof(struct wire_reserved_name);
    }
    return room;
}
