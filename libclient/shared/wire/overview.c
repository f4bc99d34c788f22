/* SPDX-License-Identifier: Apache-2.0
 *
 * overview.c -- prints and parses the result of cell.overview.
 */
#include "libclient/shared/wire/members.h"

/* ----------------------------------------------------------------- printing */

/* No lock is printed beyond this size.  The last one and the rest of the reply must still fit
 * into the line. */
enum { LOCKS_BYTES_MAX = WIRE_LINE_MAX - 16384 };

static void put_owner(struct wire_buffer *b, uint64_t session, struct wire_text label,
                      struct wire_text principal)
{
    WIRE_PUT(b, "{\"session\":");
    wire_put_hex(b, session);
    PUT_STRING(b, "label", label);
    if (principal.size > 0) {
        PUT_STRING(b, "principal", principal);
    }
}

static void put_claim(struct wire_buffer *b, const struct wire_overview_claim *claim)
{
    put_owner(b, claim->session, claim->label, claim->principal);
    PUT_STRING(b, "mode", wire_word(wire_mode_name(claim->mode)));
    PUT_NUMBER(b, "for_ms", claim->for_ms);
    if (claim->delayed) {
        PUT_BOOL(b, "delayed", true);
    }
    WIRE_PUT(b, "}");
}

static void put_lock(struct wire_buffer *b, const struct wire_overview_lock *lock)
{
    WIRE_PUT(b, "{\"name\":");
    wire_put_string(b, lock->name);
    PUT_NUMBER(b, "holders", lock->holders);
    PUT_NUMBER(b, "waiters", lock->waiters);
    if (lock->has_holder) {
        WIRE_PUT(b, ",\"holder\":");
        put_claim(b, &lock->holder);
    }
    WIRE_PUT(b, ",\"queue\":[");
    for (uint32_t i = 0; i < lock->queue_count; i++) {
        wire_put_comma(b);
        put_claim(b, &lock->queue[i]);
    }
    WIRE_PUT(b, "]}");
}

/* Prints as many locks as fit into a line.  False: some are missing. */
static bool put_locks(struct wire_buffer *b, const struct wire_overview_lock *locks,
                      uint32_t locks_count, size_t from)
{
    uint32_t count = 0;
    while (count < locks_count && b->size - from <= LOCKS_BYTES_MAX) {
        wire_put_comma(b);
        put_lock(b, &locks[count]);
        count++;
    }
    WIRE_PUT(b, "]");
    return count == locks_count;
}

static void put_sessions(struct wire_buffer *b, const struct wire_overview *o)
{
    WIRE_PUT(b, ",\"sessions\":[");
    for (uint32_t i = 0; i < o->sessions_count; i++) {
        const struct wire_overview_session *session = &o->sessions[i];
        wire_put_comma(b);
        put_owner(b, session->session, session->label, session->principal);
        PUT_NUMBER(b, "lease_ms", session->lease_ms);
        PUT_NUMBER(b, "left_ms", session->left_ms);
        PUT_NUMBER(b, "held", session->held);
        PUT_NUMBER(b, "waiting", session->waiting);
        WIRE_PUT(b, "}");
    }
    WIRE_PUT(b, "]");
}

static void put_masters(struct wire_buffer *b, const struct wire_overview *o)
{
    WIRE_PUT(b, ",\"masters\":[");
    for (uint32_t i = 0; i < o->masters_count; i++) {
        wire_put_comma(b);
        WIRE_PUT(b, "{\"epoch\":");
        wire_put_number(b, o->masters[i].epoch);
        PUT_NUMBER(b, "replica", o->masters[i].replica);
        PUT_NUMBER(b, "since_ms", o->masters[i].since_ms);
        WIRE_PUT(b, "}");
    }
    WIRE_PUT(b, "]");
}

static void put_totals(struct wire_buffer *b, const struct wire_overview *o)
{
    WIRE_PUT(b, ",\"totals\":{\"counted_ms\":");
    wire_put_number(b, o->counted_ms);
    PUT_NUMBER(b, "reads", o->reads);
    PUT_NUMBER(b, "writes", o->writes);
    PUT_NUMBER(b, "keepalives", o->keepalives);
    PUT_NUMBER(b, "events", o->events);
    WIRE_PUT(b, "}");
}

static void put_quotas(struct wire_buffer *b, const struct wire_overview *o)
{
    WIRE_PUT(b, ",\"quotas\":[");
    for (uint32_t i = 0; i < o->quotas_count; i++) {
        wire_put_comma(b);
        wire_put_quota(b, &o->quotas[i]);
    }
    WIRE_PUT(b, "]");
    if (o->quotas_next != 0) {
        PUT_NUMBER(b, "quotas_next", o->quotas_next);
    }
}

void wire_put_overview(struct wire_buffer *b, const struct wire_overview *o)
{
    const size_t from = b->size;
    WIRE_PUT(b, "\"replica\":");
    wire_put_number(b, o->replica);
    PUT_NUMBER(b, "now_ms", o->now_ms);
    put_masters(b, o);
    if (o->has_totals) {
        put_totals(b, o);
    }
    if (o->has_sessions) {
        put_sessions(b, o);
    }
    if (o->quotas_count > 0) {
        put_quotas(b, o);
    }
    wire_put_reservations(b, o);
    WIRE_PUT(b, ",\"awaited\":[");
    bool all = put_locks(b, o->awaited, o->awaited_count, from);
    WIRE_PUT(b, ",\"held\":[");
    all = put_locks(b, o->held, o->held_count, from) && all;
    if (o->partial || !all) {
        PUT_BOOL(b, "partial", true);
    }
}

/* ------------------------------------------------------------------ parsing */

static bool take_owner(struct wire_input *in, const struct wire_value *object,
                       uint64_t *ret_session, struct wire_text *ret_label,
                       struct wire_text *ret_principal)
{
    return wire_take_hex(in, object, "session", ret_session) &&
           wire_take_text(in, object, "label", ret_label) &&
           wire_maybe_text(in, object, "principal", ret_principal);
}

static bool take_claim(struct wire_input *in, const struct wire_value *object,
                       struct wire_overview_claim *ret_claim)
{
    struct wire_text mode;
    *ret_claim = (struct wire_overview_claim){.session = 0};
    if (!wire_take_text(in, object, "mode", &mode) || !wire_mode_of(mode, &ret_claim->mode)) {
        return wire_refuse_member(in, "mode");
    }
    return take_owner(in, object, &ret_claim->session, &ret_claim->label,
                      &ret_claim->principal) &&
           wire_take_number(in, object, "for_ms", &ret_claim->for_ms) &&
           wire_maybe_bool(in, object, "delayed", &ret_claim->delayed);
}

/* The array `name` of an object, and memory for its elements.  False: it is missing. */
static bool take_array(struct wire_input *in, const struct wire_value *object, const char *name,
                       size_t element_size, const struct wire_value **ret_first,
                       void **ret_elements, uint32_t *ret_count)
{
    const struct wire_value *array = wire_member(object, name);
    if (!wire_is(array, WIRE_TYPE_ARRAY)) {
        return wire_refuse_member(in, name);
    }
    *ret_first = wire_first(array);
    *ret_count = wire_count(array);
    *ret_elements = wire_take_scratch(in, *ret_count * element_size);
    return true;
}

static bool take_lock(struct wire_input *in, const struct wire_value *object,
                      struct wire_overview_lock *ret_lock)
{
    const struct wire_value *value = NULL;
    void *queue = NULL;
    *ret_lock = (struct wire_overview_lock){.holders = 0};
    if (!wire_take_text(in, object, "name", &ret_lock->name) ||
        !wire_take_number(in, object, "holders", &ret_lock->holders) ||
        !wire_take_number(in, object, "waiters", &ret_lock->waiters) ||
        !take_array(in, object, "queue", sizeof(struct wire_overview_claim), &value, &queue,
                    &ret_lock->queue_count)) {
        return false;
    }
    struct wire_overview_claim *claims = queue;
    ret_lock->queue = claims;
    for (uint32_t i = 0; i < ret_lock->queue_count; i++, value = wire_next(value)) {
        if (!take_claim(in, value, &claims[i])) {
            return false;
        }
    }
    const struct wire_value *holder = wire_member(object, "holder");
    ret_lock->has_holder = holder != NULL;
    return holder == NULL || take_claim(in, holder, &ret_lock->holder);
}

static bool take_locks(struct wire_input *in, const struct wire_value *result, const char *name,
                       const struct wire_overview_lock **ret_locks, uint32_t *ret_count)
{
    const struct wire_value *value = NULL;
    void *elements = NULL;
    if (!take_array(in, result, name, sizeof(struct wire_overview_lock), &value, &elements,
                    ret_count)) {
        return false;
    }
    struct wire_overview_lock *locks = elements;
    *ret_locks = locks;
    for (uint32_t i = 0; i < *ret_count; i++, value = wire_next(value)) {
        if (!take_lock(in, value, &locks[i])) {
            return false;
        }
    }
    return true;
}

static bool take_sessions(struct wire_input *in, const struct wire_value *result,
                          struct wire_overview *o)
{
    const struct wire_value *value = NULL;
    void *elements = NULL;
    o->has_sessions = wire_member(result, "sessions") != NULL;
    if (!o->has_sessions) {
        return true;
    }
    if (!take_array(in, result, "sessions", sizeof(struct wire_overview_session), &value,
                    &elements, &o->sessions_count)) {
        return false;
    }
    struct wire_overview_session *sessions = elements;
    o->sessions = sessions;
    for (uint32_t i = 0; i < o->sessions_count; i++, value = wire_next(value)) {
        struct wire_overview_session *s = &sessions[i];
        *s = (struct wire_overview_session){.session = 0};
        if (!take_owner(in, value, &s->session, &s->label, &s->principal) ||
            !wire_take_number(in, value, "lease_ms", &s->lease_ms) ||
            !wire_take_number(in, value, "left_ms", &s->left_ms) ||
            !wire_take_number(in, value, "held", &s->held) ||
            !wire_take_number(in, value, "waiting", &s->waiting)) {
            return false;
        }
    }
    return true;
}

static bool take_masters(struct wire_input *in, const struct wire_value *result,
                         struct wire_overview *o)
{
    const struct wire_value *value = NULL;
    void *elements = NULL;
    if (!take_array(in, result, "masters", sizeof(struct wire_overview_master), &value,
                    &elements, &o->masters_count)) {
        return false;
    }
    struct wire_overview_master *masters = elements;
    o->masters = masters;
    for (uint32_t i = 0; i < o->masters_count; i++, value = wire_next(value)) {
        masters[i] = (struct wire_overview_master){.epoch = 0};
        if (!wire_take_number(in, value, "epoch", &masters[i].epoch) ||
            !wire_take_number(in, value, "replica", &masters[i].replica) ||
            !wire_take_number(in, value, "since_ms", &masters[i].since_ms)) {
            return false;
        }
    }
    return true;
}

static bool take_quotas(struct wire_input *in, const struct wire_value *result,
                        struct wire_overview *o)
{
    const struct wire_value *value = NULL;
    void *elements = NULL;
    if (wire_member(result, "quotas") == NULL) {
        return true;
    }
    if (!take_array(in, result, "quotas", sizeof(struct wire_quota), &value, &elements,
                    &o->quotas_count)) {
        return false;
    }
    struct wire_quota *quotas = elements;
    o->quotas = quotas;
    for (uint32_t i = 0; i < o->quotas_count; i++, value = wire_next(value)) {
        if (!wire_take_quota_of(in, value, &quotas[i])) {
            return false;
        }
    }
    return wire_maybe_number(in, result, "quotas_next", &o->quotas_next);
}

static bool take_totals(struct wire_input *in, const struct wire_value *result,
                        struct wire_overview *o)
{
    const struct wire_value *totals = wire_member(result, "totals");
    o->has_totals = totals != NULL;
    return totals == NULL || (wire_take_number(in, totals, "counted_ms", &o->counted_ms) &&
                              wire_take_number(in, totals, "reads", &o->reads) &&
                              wire_take_number(in, totals, "writes", &o->writes) &&
                              wire_take_number(in, totals, "keepalives", &o->keepalives) &&
                              wire_take_number(in, totals, "events", &o->events));
}

bool wire_take_overview(struct wire_input *in, const struct wire_value *result,
                        const struct wire_overview **ret_overview)
{
    struct wire_overview *o = wire_take_scratch(in, sizeof *o);
    *o = (struct wire_overview){.replica = 0};
    *ret_overview = o;
    return wire_take_number(in, result, "replica", &o->replica) &&
           wire_take_number(in, result, "now_ms", &o->now_ms) &&
           wire_maybe_bool(in, result, "partial", &o->partial) && take_masters(in, result, o) &&
           take_totals(in, result, o) && take_sessions(in, result, o) &&
           take_quotas(in, result, o) && wire_take_reservations(in, result, o) &&
           take_locks(in, result, "awaited", &o->awaited, &o->awaited_count) &&
           take_locks(in, result, "held", &o->held, &o->held_count);
}

static size_t scratch_for_locks(const struct wire_value *locks)
{
    const uint32_t count = wire_count(locks);
    size_t room = count * sizeof(struct wire_overview_lock);
    const struct wire_value *lock = wire_first(locks);
    for (uint32_t i = 0; i < count; i++, lock = wire_next(lock)) {
        room += wire_count(wire_member(lock, "queue")) * sizeof(struct wire_overview_claim);
    }
    return room;
}

size_t wire_overview_scratch(const struct wire_value *result)
{
    return sizeof(struct wire_overview) + scratch_for_locks(wire_member(result, "awaited")) +
           scratch_for_locks(wire_member(result, "held")) +
           wire_count(wire_member(result, "sessions")) * sizeof(struct wire_overview_session) +
           wire_count(wire_member(result, "masters")) * sizeof(struct wire_overview_master) +
           wire_count(wire_member(result, "quotas")) * sizeof(struct wire_quota) +
           wire_reservations_scratch(result);
}
