/* SPDX-License-Identifier: Apache-2.0
 *
 * status.c -- prints and parses the result of cell.status.
 */
#include "libclient/shared/wire/members.h"

/* ----------------------------------------------------------------- printing */

static void put_member(struct wire_buffer *b, const struct wire_member *member)
{
    WIRE_PUT(b, "{\"id\":");
    wire_put_number(b, member->id);
    PUT_STRING(b, "peer", member->peer);
    if (member->client.size > 0) {
        PUT_STRING(b, "client", member->client);
    }
    PUT_BOOL(b, "heard", member->heard);
    if (member->heard) {
        PUT_NUMBER(b, "heard_ms_ago", member->heard_ms_ago);
    }
    if (member->learner) {
        PUT_BOOL(b, "learner", true);
    }
    if (member->durable_slot > 0) {
        PUT_NUMBER(b, "durable_slot", member->durable_slot);
        PUT_NUMBER(b, "behind", member->behind);
        PUT_NUMBER(b, "disk_ms", member->disk_ms);
    }
    if (member->low_space) {
        PUT_BOOL(b, "low_space", true);
    }
    if (member->low_memory) {
        PUT_BOOL(b, "low_memory", true);
    }
    WIRE_PUT(b, "}");
}

static void put_counts(struct wire_buffer *b, const struct wire_status *s)
{
    PUT_NUMBER(b, "nodes", s->nodes);
    PUT_NUMBER(b, "content_bytes", s->content_bytes);
    PUT_NUMBER(b, "memory_bytes", s->memory_bytes);
    PUT_NUMBER(b, "sessions", s->sessions);
    PUT_NUMBER(b, "locks_held", s->locks_held);
    PUT_NUMBER(b, "locks_waiting", s->locks_waiting);
    PUT_NUMBER(b, "locks_delayed", s->locks_delayed);
    PUT_NUMBER(b, "opens", s->opens);
    PUT_NUMBER(b, "watches", s->watches);
    PUT_NUMBER(b, "history_bytes", s->history_bytes);
    PUT_NUMBER(b, "history_floor", s->history_floor);
    PUT_NUMBER(b, "history_max", s->history_max);
    PUT_NUMBER(b, "cached", s->cached);
    PUT_NUMBER(b, "held", s->held);
    if (s->backup_ms_ago != 0) {
        PUT_NUMBER(b, "backup_ms_ago", s->backup_ms_ago);
    }
    if (s->stretch_ms != 0) {
        PUT_NUMBER(b, "stretch_ms", s->stretch_ms);
    }
    if (s->reservations != 0) {
        PUT_NUMBER(b, "reservations", s->reservations);
        PUT_NUMBER(b, "reserved_ms", s->reserved_ms);
        PUT_STRING(b, "reserved_home", s->reserved_home);
    }
    if (s->decisions != 0) {
        PUT_NUMBER(b, "decisions", s->decisions);
    }
}

/* Members that are printed only in unusual states. */
static void put_exceptions(struct wire_buffer *b, const struct wire_status *s)
{
    if (s->low_memory) {
        PUT_BOOL(b, "low_memory", true);
    }
    if (s->stateless) {
        PUT_BOOL(b, "stateless", true);
    }
    if (s->receiving != 0) {
        PUT_NUMBER(b, "receiving", s->receiving);
    }
    if (s->closed_ms != 0) {
        PUT_NUMBER(b, "closed_ms", s->closed_ms);
    }
    if (s->changing) {
        PUT_BOOL(b, "changing", true);
    }
}

void wire_put_status(struct wire_buffer *b, const struct wire_status *s)
{
    WIRE_PUT(b, "\"version\":");
    wire_put_string(b, s->version);
    PUT_STRING(b, "cell", s->cell);
    PUT_STRING(b, "cell_id", s->cell_id);
    if (s->group.size > 0) {
        PUT_STRING(b, "group", s->group);
        PUT_NUMBER(b, "group_epoch", s->group_epoch);
    }
    if (s->group_sealed) {
        PUT_BOOL(b, "group_sealed", true);
    }
    if (s->group_restored) {
        PUT_BOOL(b, "group_restored", true);
    }
    if (s->group_removed) {
        PUT_BOOL(b, "group_removed", true);
    }
    PUT_NUMBER(b, "replica", s->replica);
    PUT_STRING(b, "role", s->role);
    PUT_BOOL(b, "serving", s->serving);
    if (s->master > 0) {
        PUT_NUMBER(b, "master_id", s->master);
    }
    if (s->master_address.size > 0) {
        PUT_STRING(b, "master", s->master_address);
    }
    PUT_NUMBER(b, "epoch", s->epoch);
    PUT_NUMBER(b, "revision", s->revision);
    if (s->has_age) {
        PUT_NUMBER(b, "age_ms", s->age_ms);
    }
    PUT_NUMBER(b, "slot_chosen", s->slot_chosen);
    PUT_NUMBER(b, "slot_applied", s->slot_applied);
    PUT_NUMBER(b, "slot_last", s->slot_last);
    PUT_NUMBER(b, "slot_tables", s->slot_tables);
    PUT_NUMBER(b, "log_first", s->log_first);
    put_counts(b, s);
    PUT_STRING(b, "digest", s->digest);
    PUT_BOOL(b, "low_space", s->low_space);
    if (s->survives_known) {
        PUT_NUMBER(b, "survives", s->survives);
    }
    put_exceptions(b, s);
    PUT_NUMBER(b, "level", s->level);
    PUT_NUMBER(b, "members_number", s->members_number);
    WIRE_PUT(b, ",\"members\":[");
    for (uint32_t i = 0; i < s->members_count; i++) {
        wire_put_comma(b);
        put_member(b, &s->members[i]);
    }
    WIRE_PUT(b, "]");
    if (s->warnings_count > 0) {
        WIRE_PUT(b, ",\"warnings\":[");
        for (uint32_t i = 0; i < s->warnings_count; i++) {
            wire_put_comma(b);
            wire_put_string(b, s->warnings[i]);
        }
        WIRE_PUT(b, "]");
    }
}

/* ------------------------------------------------------------------ parsing */

static bool take_member(struct wire_input *in, const struct wire_value *object,
                        struct wire_member *ret_member)
{
    *ret_member = (struct wire_member){.id = 0};
    return wire_take_number(in, object, "id", &ret_member->id) &&
           wire_take_text(in, object, "peer", &ret_member->peer) &&
           wire_maybe_text(in, object, "client", &ret_member->client) &&
           wire_take_bool(in, object, "heard", &ret_member->heard) &&
           wire_maybe_number(in, object, "heard_ms_ago", &ret_member->heard_ms_ago) &&
           wire_maybe_bool(in, object, "learner", &ret_member->learner) &&
           wire_maybe_number(in, object, "durable_slot", &ret_member->durable_slot) &&
           wire_maybe_number(in, object, "behind", &ret_member->behind) &&
           wire_maybe_number(in, object, "disk_ms", &ret_member->disk_ms) &&
           wire_maybe_bool(in, object, "low_space", &ret_member->low_space) &&
           wire_maybe_bool(in, object, "low_memory", &ret_member->low_memory);
}

static bool take_members(struct wire_input *in, const struct wire_value *result,
                         struct wire_status *ret_status)
{
    const struct wire_value *members = wire_member(result, "members");
    if (!wire_is(members, WIRE_TYPE_ARRAY)) {
        return wire_refuse_member(in, "members");
    }
    const size_t count = wire_count(members);
    struct wire_member *array = wire_take_scratch(in, count * sizeof *array);
    const struct wire_value *member = wire_first(members);
    for (size_t i = 0; i < count; i++, member = wire_next(member)) {
        if (!take_member(in, member, &array[i])) {
            return false;
        }
    }
    ret_status->members = array;
    ret_status->members_count = (uint32_t)count;
    return true;
}

static bool take_warnings(struct wire_input *in, const struct wire_value *result,
                          struct wire_status *ret_status)
{
    const struct wire_value *warnings = wire_member(result, "warnings");
    if (warnings == NULL) {
        return true;
    }
    if (!wire_is(warnings, WIRE_TYPE_ARRAY)) {
        return wire_refuse_member(in, "warnings");
    }
    const size_t count = wire_count(warnings);
    struct wire_text *array = wire_take_scratch(in, count * sizeof *array);
    const struct wire_value *warning = wire_first(warnings);
    for (size_t i = 0; i < count; i++, warning = wire_next(warning)) {
        if (!wire_is(warning, WIRE_TYPE_STRING)) {
            return wire_refuse_member(in, "warnings");
        }
        array[i] = warning->text;
    }
    ret_status->warnings = array;
    ret_status->warnings_count = (uint32_t)count;
    return true;
}

static bool take_state(struct wire_input *in, const struct wire_value *r, struct wire_status *s)
{
    return wire_take_text(in, r, "version", &s->version) &&
           wire_take_text(in, r, "cell", &s->cell) &&
           wire_take_text(in, r, "cell_id", &s->cell_id) &&
           wire_maybe_text(in, r, "group", &s->group) &&
           wire_maybe_number(in, r, "group_epoch", &s->group_epoch) &&
           wire_maybe_bool(in, r, "group_sealed", &s->group_sealed) &&
           wire_maybe_bool(in, r, "group_restored", &s->group_restored) &&
           wire_maybe_bool(in, r, "group_removed", &s->group_removed) &&
           wire_take_number(in, r, "replica", &s->replica) &&
           wire_take_text(in, r, "role", &s->role) &&
           wire_take_bool(in, r, "serving", &s->serving) &&
           wire_maybe_number(in, r, "master_id", &s->master) &&
           wire_maybe_text(in, r, "master", &s->master_address) &&
           wire_take_number(in, r, "epoch", &s->epoch) &&
           wire_take_number(in, r, "revision", &s->revision) &&
           wire_take_number(in, r, "slot_chosen", &s->slot_chosen) &&
           wire_take_number(in, r, "slot_applied", &s->slot_applied) &&
           wire_take_number(in, r, "slot_last", &s->slot_last) &&
           wire_take_number(in, r, "slot_tables", &s->slot_tables) &&
           wire_take_number(in, r, "log_first", &s->log_first) &&
           wire_take_text(in, r, "digest", &s->digest) &&
           wire_take_bool(in, r, "low_space", &s->low_space) &&
           wire_maybe_bool(in, r, "low_memory", &s->low_memory) &&
           wire_maybe_number(in, r, "age_ms", &s->age_ms) &&
           wire_maybe_number(in, r, "survives", &s->survives) &&
           wire_maybe_number(in, r, "level", &s->level) &&
           wire_maybe_number(in, r, "members_number", &s->members_number);
}

/* Older replicas don't send the optional members.  A client must still find its master while a
 * cell is being upgraded. */
static bool take_counts(struct wire_input *in, const struct wire_value *r,
                        struct wire_status *s)
{
    return wire_take_number(in, r, "nodes", &s->nodes) &&
           wire_take_number(in, r, "content_bytes", &s->content_bytes) &&
           wire_take_number(in, r, "memory_bytes", &s->memory_bytes) &&
           wire_maybe_number(in, r, "sessions", &s->sessions) &&
           wire_maybe_number(in, r, "locks_held", &s->locks_held) &&
           wire_maybe_number(in, r, "locks_waiting", &s->locks_waiting) &&
           wire_maybe_number(in, r, "locks_delayed", &s->locks_delayed) &&
           wire_maybe_number(in, r, "opens", &s->opens) &&
           wire_maybe_number(in, r, "watches", &s->watches) &&
           wire_maybe_number(in, r, "history_bytes", &s->history_bytes) &&
           wire_maybe_number(in, r, "history_max", &s->history_max) &&
           wire_maybe_number(in, r, "history_floor", &s->history_floor) &&
           wire_maybe_number(in, r, "cached", &s->cached) &&
           wire_maybe_number(in, r, "held", &s->held) &&
           wire_maybe_number(in, r, "backup_ms_ago", &s->backup_ms_ago) &&
           wire_maybe_number(in, r, "stretch_ms", &s->stretch_ms) &&
           wire_maybe_number(in, r, "reservations", &s->reservations) &&
           wire_maybe_number(in, r, "reserved_ms", &s->reserved_ms) &&
           wire_maybe_text(in, r, "reserved_home", &s->reserved_home) &&
           wire_maybe_number(in, r, "decisions", &s->decisions);
}

static bool take_exceptions(struct wire_input *in, const struct wire_value *r,
                            struct wire_status *s)
{
    return wire_maybe_bool(in, r, "stateless", &s->stateless) &&
           wire_maybe_number(in, r, "receiving", &s->receiving) &&
           wire_maybe_number(in, r, "closed_ms", &s->closed_ms) &&
           wire_maybe_bool(in, r, "changing", &s->changing);
}

bool wire_take_status(struct wire_input *in, const struct wire_value *r,
                      const struct wire_status **ret_status)
{
    struct wire_status *s = wire_take_scratch(in, sizeof *s);
    *s = (struct wire_status){.replica = 0};
    *ret_status = s;
    s->survives_known = wire_member(r, "survives") != NULL;
    s->has_age = wire_member(r, "age_ms") != NULL;
    return take_members(in, r, s) && take_state(in, r, s) && take_counts(in, r, s) &&
           take_exceptions(in, r, s) && take_warnings(in, r, s);
}

bool wire_is_forming(const struct wire_status *status)
{
    return WIRE_TEXT_IS(status->role, "forming");
}
