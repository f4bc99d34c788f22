/* SPDX-License-Identifier: Apache-2.0
 *
 * sessions.c -- the parameters of session.list and session.end, and the list itself.
 */
#include "libclient/shared/wire/members.h"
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

/* ----------------------------------------------------------------- printing */

static void put_lock(struct wire_buffer *b, const struct wire_session_lock *lock)
{
    WIRE_PUT(b, "{\"name\":");
    wire_put_string(b, lock->name);
    PUT_BOOL(b, "held", lock->held);
    PUT_STRING(b, "mode", wire_word(wire_mode_name(lock->mode)));
    if (lock->delay_ms != 0) {
        PUT_NUMBER(b, "lock_delay_ms", lock->delay_ms);
    }
    WIRE_PUT(b, "}");
}

static void put_session(struct wire_buffer *b, const struct wire_session *session)
{
    WIRE_PUT(b, "{\"session\":");
    wire_put_hex(b, session->session);
    PUT_STRING(b, "label", session->label);
    PUT_STRING(b, "principal", session->principal);
    PUT_NUMBER(b, "opened_ms", session->opened_ms);
    PUT_NUMBER(b, "lease_ms", session->lease_ms);
    PUT_NUMBER(b, "left_ms", session->left_ms);
    if (session->renewed_ms_ago != WIRE_ANY) {
        PUT_NUMBER(b, "renewed_ms_ago", session->renewed_ms_ago);
    }
    PUT_BOOL(b, "ending", session->ending);
    PUT_NUMBER(b, "held", session->held);
    PUT_NUMBER(b, "waiting", session->waiting);
    PUT_NUMBER(b, "opens", session->opens);
    WIRE_PUT(b, ",\"locks\":[");
    for (uint32_t i = 0; i < session->locks_count; i++) {
        wire_put_comma(b);
        put_lock(b, &session->locks[i]);
    }
    WIRE_PUT(b, "]}");
}

void wire_put_sessions(struct wire_buffer *b, const struct wire_sessions *list)
{
    WIRE_PUT(b, "\"sessions\":[");
    for (uint32_t i = 0; i < list->count; i++) {
        wire_put_comma(b);
        put_session(b, &list->sessions[i]);
    }
    WIRE_PUT(b, "]");
    PUT_BOOL(b, "more", list->next != 0);
    if (list->next != 0) {
        WIRE_PUT(b, ",\"next\":");
        wire_put_hex(b, list->next);
    }
}

/* ------------------------------------------------------------------ parsing */

static bool take_lock(struct wire_input *in, const struct wire_value *object,
                      struct wire_session_lock *ret_lock)
{
    struct wire_text mode;
    *ret_lock = (struct wire_session_lock){.held = false};
    if (!wire_take_text(in, object, "mode", &mode) || !wire_mode_of(mode, &ret_lock->mode)) {
        return wire_refuse_member(in, "mode");
    }
    return wire_take_text(in, object, "name", &ret_lock->name) &&
           wire_take_bool(in, object, "held", &ret_lock->held) &&
           wire_maybe_number(in, object, "lock_delay_ms", &ret_lock->delay_ms);
}

static bool take_session(struct wire_input *in, const struct wire_value *object,
                         struct wire_session *ret)
{
    const struct wire_value *array = wire_member(object, "locks");
    if (!wire_is(array, WIRE_TYPE_ARRAY)) {
        return wire_refuse_member(in, "locks");
    }
    const uint32_t count = wire_count(array);
    struct wire_session_lock *locks = wire_take_scratch(in, count * sizeof *locks);
    *ret =
        (struct wire_session){.renewed_ms_ago = WIRE_ANY, .locks = locks, .locks_count = count};
    const struct wire_value *lock = wire_first(array);
    for (uint32_t i = 0; i < count; i++, lock = wire_next(lock)) {
        if (!take_lock(in, lock, &locks[i])) {
            return false;
        }
    }
    return wire_take_hex(in, object, "session", &ret->session) &&
           wire_take_text(in, object, "label", &ret->label) &&
           wire_take_text(in, object, "principal", &ret->principal) &&
           wire_take_number(in, object, "opened_ms", &ret->opened_ms) &&
           wire_take_number(in, object, "lease_ms", &ret->lease_ms) &&
           wire_take_number(in, object, "left_ms", &ret->left_ms) &&
           wire_maybe_number(in, object, "renewed_ms_ago", &ret->renewed_ms_ago) &&
           wire_take_bool(in, object, "ending", &ret->ending) &&
           wire_take_number(in, object, "held", &ret->held) &&
           wire_take_number(in, object, "waiting", &ret->waiting) &&
           wire_take_number(in, object, "opens", &ret->opens);
}

bool wire_read_sessions(struct wire_input *in, const struct wire_value *result,
                        const struct wire_sessions **ret_list)
{
    const struct wire_value *array = wire_member(result, "sessions");
    if (!wire_is(array, WIRE_TYPE_ARRAY)) {
        return wire_refuse_member(in, "sessions");
    }
    struct wire_sessions *list = wire_take_scratch(in, sizeof *list);
    struct wire_session *sessions = wire_take_scratch(in, wire_count(array) * sizeof *sessions);
    *list = (struct wire_sessions){.sessions = sessions, .count = wire_count(array)};
    *ret_list = list;
    const struct wire_value *session = wire_first(array);
    for (uint32_t i = 0; i < list->count; i++, session = wire_next(session)) {
        if (!take_session(in, session, &sessions[i])) {
            return false;
        }
    }
    bool more = false;
    return wire_take_bool(in, result, "more", &more) &&
           (!more || wire_take_hex(in, result, "next", &list->next));
}

size_t wire_sessions_scratch(const struct wire_value *result)
{
    const struct wire_value *array = wire_member(result, "sessions");
    const uint32_t count = wire_count(array);
    size_t room = sizeof(struct wire_sessions) + count * sizeof(struct wire_session);
    const struct wire_value *session = wire_first(array);
    for (uint32_t i = 0; i < count; i++, session = wire_next(session)) {
        room += wire_count(wire_member(session, "locks")) * sizeof(struct wire_session_lock);
    }
    return room;
}
