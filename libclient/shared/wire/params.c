/* SPDX-License-Identifier: Apache-2.0
 *
 * params.c -- parses the parameters of a request.
 *
 * One table lists every parameter with its parser and the methods that take it.  Any other
 * parameter is refused by name: ignoring a misspelled `if_generation` would turn a
 * compare-and-set into an overwrite.
 */
#include "libclient/shared/wire/params.h"

#include <assert.h>
#include <string.h>

static uint32_t clipped(uint64_t number)
{
    return number < UINT32_MAX ? (uint32_t)number : UINT32_MAX;
}

/* -------------------------------------------------------------------- nodes */

static bool take_name(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return wire_param_text(p, name, value, &p->request.name);
}

static bool take_after(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return wire_param_text(p, name, value, &p->request.after);
}

static bool take_kind(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    struct wire_text word;
    return (wire_json_text(value, &word) && wire_kind_of(word, &p->request.kind)) ||
           wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be \"file\" or \"directory\"",
                       name);
}

static bool take_if_generation(struct wire_parse *p, const char *name,
                               const struct wire_value *value)
{
    return wire_param_number(p, name, value, &p->request.if_generation);
}

static bool take_if_instance(struct wire_parse *p, const char *name,
                             const struct wire_value *value)
{
    return wire_param_number(p, name, value, &p->request.if_instance);
}

static bool take_limit(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    uint64_t limit = 0;
    if (!wire_param_positive(p, name, value, &limit)) {
        return false;
    }
    p->request.limit = clipped(limit);
    return true;
}

/* `name` is one of wire_right_name(). */
static bool take_acl(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    unsigned right = 0;
    while (strcmp(wire_right_name(right), name) != 0) {
        right++;
    }
    struct wire_text *acl = &p->request.acl[right];
    return (wire_json_text(value, acl) && acl->size <= WIRE_ACL_NAME_MAX) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be the name of an ACL, of at most %d bytes, or \"\" for "
                       "anyone",
                       name, WIRE_ACL_NAME_MAX);
}

static bool take_content_once(struct wire_parse *p)
{
    if (p->request.has_content) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "send either \"content\" or \"content_base64\", not both");
    }
    p->request.has_content = true;
    return true;
}

static bool take_content(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return take_content_once(p) && wire_param_text(p, name, value, &p->request.content);
}

bool wire_take_base64(struct wire_parse *p, const char *name, const struct wire_value *value,
                      struct wire_text *ret_content)
{
    struct wire_text text;
    if (!wire_param_text(p, name, value, &text)) {
        return false;
    }
    /* The first part of the block is reserved for the id, which is copied last. */
    char *contents = p->contents;
    if (contents == NULL) {
        char *scratch = wire_scratch(p->memory, WIRE_ID_MAX + wire_base64_bound(text.size));
        if (scratch == NULL) {
            return wire_refuse(p, WIRE_OVERLOADED, "out of memory; not executed");
        }
        contents = scratch + WIRE_ID_MAX;
    } else {
        p->contents += wire_base64_bound(text.size);
    }
    ret_content->data = contents;
    return wire_base64_decode(text, contents, &ret_content->size) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be base64 of the standard alphabet, padded, without white "
                       "space",
                       name);
}

static bool take_content_base64(struct wire_parse *p, const char *name,
                                const struct wire_value *value)
{
    return take_content_once(p) && wire_take_base64(p, name, value, &p->request.content);
}

static bool take_ttl_ms(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    uint64_t *ttl_ms = &p->request.ttl_ms;
    if (!wire_json_number(value, ttl_ms) ||
        (*ttl_ms != 0 && (*ttl_ms < WIRE_TTL_MS_MIN || *ttl_ms > WIRE_TTL_MS_MAX))) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"%s\" must be an integer from %llu to %llu, or 0 for a file that "
                           "doesn't expire",
                           name, (unsigned long long)WIRE_TTL_MS_MIN,
                           (unsigned long long)WIRE_TTL_MS_MAX);
    }
    *ttl_ms = *ttl_ms == 0 ? WIRE_NO_TTL : *ttl_ms;
    return true;
}

static bool take_sequential(struct wire_parse *p, const char *name,
                            const struct wire_value *value)
{
    return wire_param_bool(p, name, value, &p->request.sequential);
}

/* ----------------------------------------------------------------- sessions */

static bool take_session(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    struct wire_text text;
    p->request.has_session = true;
    /* Don't repeat the secret in the message, because refusals are logged. */
    return (wire_json_text(value, &text) &&
            wire_session_of(text, &p->request.session, &p->request.secret)) ||
           wire_refuse(
               p, WIRE_INVALID_PARAMS,
               "\"%s\" must be what session.open gave: %d and %d hexadecimal digits with "
               "a hyphen between",
               name, WIRE_SESSION_ID, WIRE_SECRET);
}

static bool take_request(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return wire_param_positive(p, name, value, &p->request.request);
}

/* Parses one [first, last] of "ack".  It must begin after `above`, where the range before it
 * ends. */
static bool take_range(const struct wire_value *value, uint64_t above,
                       struct wire_range *ret_range)
{
    return wire_json_pair(value, &ret_range->first, &ret_range->last) &&
           ret_range->first > above && ret_range->first <= ret_range->last;
}

static bool take_ack(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    struct wire_request *r = &p->request;
    const uint32_t count = wire_count(value);
    const struct wire_value *item = wire_first(value);
    if (count == 0 || !wire_json_number(item, &r->ack_floor)) {
        return wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be [floor, [first, last], ...]",
                           name);
    }
    if (count - 1 > WIRE_ACK_RANGES_MAX) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"%s\" holds at most %d ranges; send the others with a later "
                           "request",
                           name, WIRE_ACK_RANGES_MAX);
    }
    uint64_t above = r->ack_floor;
    for (uint32_t i = 1; i < count; i++) {
        struct wire_range *range = &r->acks[r->acks_count];
        item = wire_next(item);
        if (!take_range(item, above, range)) {
            return wire_refuse(p, WIRE_INVALID_PARAMS,
                               "\"%s\" must be [floor, [first, last], ...], ascending, each "
                               "range above the one before it",
                               name);
        }
        above = range->last;
        r->acks_count++;
    }
    return true;
}

static bool take_lease_ms(struct wire_parse *p, const char *name,
                          const struct wire_value *value)
{
    return wire_param_range(p, name, value, WIRE_LEASE_MS_MIN, WIRE_LEASE_MS_MAX,
                            &p->request.lease_ms);
}

/* Labels are shown on terminals, so a control character must not break the line. */
static bool is_label(struct wire_text text)
{
    for (size_t i = 0; i < text.size; i++) {
        if ((unsigned char)text.data[i] < 0x20) {
            return false;
        }
    }
    return text.size <= WIRE_LABEL_MAX && wire_is_text(text);
}

static bool take_label(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return (wire_json_text(value, &p->request.label) && is_label(p->request.label)) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be a string of at most %d bytes without control "
                       "characters",
                       name, WIRE_LABEL_MAX);
}

static bool take_cache_number(struct wire_parse *p, const char *name,
                              const struct wire_value *value)
{
    return wire_param_positive(p, name, value, &p->request.cache_number);
}

/* -------------------------------------------------------------------- locks */

static bool take_mode(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    struct wire_text word;
    return (wire_json_text(value, &word) && wire_mode_of(word, &p->request.mode)) ||
           wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be \"exclusive\" or \"shared\"",
                       name);
}

static bool take_wait_ms(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    uint64_t *wait_ms = &p->request.wait_ms;
    return (wire_json_number(value, wait_ms) && *wait_ms <= WIRE_WAIT_MS_MAX) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be an integer from 0, which is a try, to %u; leave it out "
                       "to wait for ever",
                       name, WIRE_WAIT_MS_MAX);
}

static bool take_create(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return wire_param_bool(p, name, value, &p->request.create);
}

static bool take_ephemeral(struct wire_parse *p, const char *name,
                           const struct wire_value *value)
{
    return wire_param_bool(p, name, value, &p->request.ephemeral);
}

static bool take_places(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return wire_param_range(p, name, value, 1, WIRE_PLACES_MAX, &p->request.places);
}

static bool take_delay_ms(struct wire_parse *p, const char *name,
                          const struct wire_value *value)
{
    return wire_param_range(p, name, value, 0, WIRE_DELAY_MS_MAX, &p->request.delay_ms);
}

static bool take_handle(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return wire_param_number(p, name, value, &p->request.handle);
}

static bool take_token(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return wire_param_number(p, name, value, &p->request.token);
}

static bool take_cancel(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return wire_param_positive(p, name, value, &p->request.cancel);
}

static bool take_after_instance(struct wire_parse *p, const char *name,
                                const struct wire_value *value)
{
    return wire_param_positive(p, name, value, &p->request.after_instance);
}

static bool take_skip(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    uint64_t skip = 0;
    if (!wire_param_number(p, name, value, &skip)) {
        return false;
    }
    p->request.skip = clipped(skip);
    return true;
}

static bool take_sequencer(struct wire_parse *p, const char *name,
                           const struct wire_value *value)
{
    struct wire_request *r = &p->request;
    struct wire_text text;
    return (wire_json_text(value, &text) &&
            wire_parse_sequencer(text, &r->name, &r->mode, &r->token)) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be what lock.acquire gave: NAME:MODE:TOKEN", name);
}

/* ---------------------------------------------------------------- the table */

/* A set of operations: some by their bits, and all that have one of some traits. */
enum { TRAITS_SHIFT = 48 };
#define OF(operation) OPERATION_BIT(operation)
#define HAS(traits) ((uint64_t)(traits) << TRAITS_SHIFT)
#define BIT(parameter) (UINT64_C(1) << (parameter))

#define OPERATION_FITS(operation, name, command, traits)                                       \
    static_assert((int)(operation) < TRAITS_SHIFT && (traits) >> (64 - TRAITS_SHIFT) == 0,     \
                  "a set has 64 bits");
OPERATION_MAP(OPERATION_FITS)
#undef OPERATION_FITS

/* Macros, because an enum has only 32 bits. */
#define ORDERS (OF(OP_GROUP_ORDER) | OF(OP_GROUP_QUERY) | OF(OP_GROUP_RELAY))
#define WITH_CONTENT (OF(OP_NODE_PUT) | OF(OP_NODE_CREATE) | OF(OP_NODE_OPEN) | ORDERS)
#define LISTS (OF(OP_NODE_LIST) | OF(OP_LOCK_LIST) | OF(OP_CELL_OVERVIEW) | OF(OP_SESSION_LIST))

enum {
    WITH_IF_GENERATION = OF(OP_NODE_PUT) | OF(OP_NODE_DELETE) | OF(OP_NODE_SET_ACL),
    WITH_GUARD = WITH_IF_GENERATION | OF(OP_NODE_CREATE),
    OPEN_OR_CLOSE = OF(OP_NODE_OPEN) | OF(OP_NODE_CLOSE),
    WITH_IF_INSTANCE =
        WITH_IF_GENERATION | OPEN_OR_CLOSE | OF(OP_LOCK_ACQUIRE) | OF(OP_LOCK_LIST),
    WITH_HANDLE = OPEN_OR_CLOSE | OF(OP_LOCK_ACQUIRE) | OF(OP_LOCK_RELEASE),
    MEMBER_CHANGES = OF(OP_MEMBER_ADD) | OF(OP_MEMBER_REMOVE),
};

static const struct parameter {
    const char *name;
    bool (*take)(struct wire_parse *p, const char *name, const struct wire_value *value);
    uint64_t accepted_by;
    uint64_t required_by;
} parameters[] = {
    /* Those that an operation requires come first. */
    {"name", take_name,
     HAS(OP_NAMES_NODE) | OF(OP_LOCK_LIST) | OF(OP_CELL_CONFIGURE) | OF(OP_SESSION_LIST),
     HAS(OP_NAMES_NODE)},
    {"kind", take_kind, OF(OP_NODE_CREATE) | OF(OP_NODE_PUT), OF(OP_NODE_CREATE)},
    {"if_instance", take_if_instance,
     HAS(OP_HAS_LEVEL) | OF(OP_NODE_GET) /* In a transaction, too. */ | WITH_IF_INSTANCE,
     OF(OP_NODE_CLOSE)},
    {"number", take_cache_number, OF(OP_CACHE_ACK), OF(OP_CACHE_ACK)},
    {"session", take_session, HAS(OP_IS_NUMBERED | OP_IS_UPKEEP | OP_IS_CACHED),
     HAS(OP_IS_OWNED | OP_IS_UPKEEP)},
    {"request", take_request, HAS(OP_IS_NUMBERED), HAS(OP_IS_OWNED)},
    {"token", take_token, OF(OP_LOCK_RELEASE), OF(OP_LOCK_RELEASE)},
    {"cancel", take_cancel, OF(OP_LOCK_CANCEL), OF(OP_LOCK_CANCEL)},
    {"sequencer", take_sequencer, OF(OP_LOCK_CHECK), OF(OP_LOCK_CHECK)},
    {"watches", wire_take_watches, OF(OP_WATCH_ADD), OF(OP_WATCH_ADD)},
    {"watches", wire_take_unwatch, OF(OP_WATCH_REMOVE), OF(OP_WATCH_REMOVE)},
    {"replica", wire_take_replica, MEMBER_CHANGES, MEMBER_CHANGES},
    {"address", wire_take_address, OF(OP_MEMBER_ADD), OF(OP_MEMBER_ADD)},
    {"ticket", wire_take_ticket, OF(OP_GROUP_TAKE), OF(OP_GROUP_TAKE)},
    {"session_id", wire_take_session_id, OF(OP_SESSION_END) | OF(OP_SESSION_LIST),
     OF(OP_SESSION_END)},
    /* The others. */
    {"content", take_content, WITH_CONTENT, 0},
    {"content_base64", take_content_base64, WITH_CONTENT, 0},
    {"ttl_ms", take_ttl_ms, OF(OP_NODE_CREATE) | OF(OP_NODE_PUT), 0},
    {"sequential", take_sequential, OF(OP_NODE_CREATE), 0},
    {"if_held", wire_take_if_held, WITH_GUARD, 0},
    {"if_lock", wire_take_if_lock, WITH_GUARD, 0},
    {"if", wire_take_list, OF(OP_NODE_TXN), 0},
    {"then", wire_take_list, OF(OP_NODE_TXN), 0},
    {"else", wire_take_list, OF(OP_NODE_TXN), 0},
    {"create", take_kind, OF(OP_NODE_OPEN), 0},
    {"ephemeral", take_ephemeral, OF(OP_NODE_OPEN), 0},
    {"if_generation", take_if_generation, WITH_IF_GENERATION, 0},
    {"after", take_after, OF(OP_NODE_LIST), 0},
    {"after", take_after_instance, OF(OP_LOCK_LIST), 0},
    {"after", wire_take_session_id, OF(OP_SESSION_LIST), 0},
    {"quotas_after", take_after_instance, OF(OP_CELL_OVERVIEW), 0},
    {"skip", take_skip, OF(OP_LOCK_LIST), 0},
    {"limit", take_limit, LISTS, 0},
    {"level", wire_take_level, HAS(OP_HAS_LEVEL), 0},
    {"min_revision", wire_take_min_revision, HAS(OP_HAS_LEVEL), 0},
    {"wait_ms", wire_take_read_wait_ms, HAS(OP_HAS_LEVEL), 0},
    {"max_age_ms", wire_take_max_age_ms, HAS(OP_HAS_LEVEL), 0},
    {"cache", wire_take_cache, HAS(OP_IS_CACHED) | OF(OP_SESSION_OPEN), 0},
    {"read", take_acl, OF(OP_NODE_SET_ACL), 0},
    {"write", take_acl, OF(OP_NODE_SET_ACL), 0},
    {"change", take_acl, OF(OP_NODE_SET_ACL), 0},
    {"ack", take_ack, HAS(OP_IS_NUMBERED), 0},
    {"lease_ms", take_lease_ms, OF(OP_SESSION_OPEN), 0},
    {"label", take_label, OF(OP_SESSION_OPEN), 0},
    {"mode", take_mode, OF(OP_LOCK_ACQUIRE), 0},
    {"wait_ms", take_wait_ms, OF(OP_LOCK_ACQUIRE), 0},
    {"create", take_create, OF(OP_LOCK_ACQUIRE), 0},
    {"places", take_places, OF(OP_LOCK_ACQUIRE), 0},
    {"lock_delay_ms", take_delay_ms, OF(OP_LOCK_ACQUIRE), 0},
    {"handle", take_handle, WITH_HANDLE, 0},
    {"to", wire_take_replica, OF(OP_CELL_TRANSFER), 0},
    {"history_bytes", wire_take_history, OF(OP_CELL_CONFIGURE), 0},
    {"principal", wire_take_principal, OF(OP_CELL_CONFIGURE) | OF(OP_SESSION_LIST), 0},
    {"nodes", wire_take_quota, OF(OP_CELL_CONFIGURE), 0},
    {"bytes", wire_take_quota, OF(OP_CELL_CONFIGURE), 0},
    {"slot", wire_take_slot, OF(OP_CELL_BACKUP), 0},
    {"at", wire_take_at, OF(OP_CELL_BACKUP), 0},
    {"max_level", wire_take_max_level, OF(OP_CELL_BACKUP), 0},
    {"stored_age_ms", wire_take_stored_age, OF(OP_CELL_BACKUP), 0},
    {"credential", wire_take_credential, OF(OP_CLIENT_IDENTIFY), 0},
    {"cell", wire_take_binding, OF(OP_SESSION_BIND), 0},
    {"partner", wire_take_binding, OF(OP_SESSION_BIND), 0},
    {"home", wire_take_home, OF(OP_NODE_TXN), 0},
    {"sessions", wire_take_sessions, OF(OP_NODE_TXN), 0},
};

enum { PARAMETERS = sizeof parameters / sizeof parameters[0] };
static_assert(PARAMETERS <= 64, "each is a bit of its set");

/* The bits that stand for the operation in the table's sets.  In a transaction it has neither a
 * session nor a level of its own. */
static uint64_t bits_of(enum operation operation, bool in_txn)
{
    return OF(operation) |
           HAS(operation_traits(operation) & (in_txn ? (unsigned)OP_NAMES_NODE : ~0U));
}

/* Returns the index of the parameter of this name, or PARAMETERS.  `method` is of bits_of(). */
static unsigned find_parameter(uint64_t method, struct wire_text name)
{
    unsigned i = 0;
    while (i < PARAMETERS &&
           ((parameters[i].accepted_by & method) == 0 ||
            !wire_text_is(name, parameters[i].name, strlen(parameters[i].name)))) {
        i++;
    }
    return i;
}

/* ------------------------------------------------------ checks across parameters */

static bool check_node(struct wire_parse *p)
{
    const struct wire_request *r = &p->request;
    if ((OF(r->method) & (OF(OP_NODE_PUT) | ORDERS)) != 0 && !r->has_content) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "%s needs the parameter \"content\" or \"content_base64\"",
                           operation_name(r->method));
    }
    if (r->kind == WIRE_DIRECTORY && r->has_content && r->method == OP_NODE_OPEN) {
        return wire_refuse(
            p, WIRE_INVALID_PARAMS,
            "node.open makes directories without content; write it with node.put");
    }
    if (r->kind == WIRE_DIRECTORY && r->ttl_ms != 0) {
        return wire_refuse(p, WIRE_INVALID_PARAMS, "\"ttl_ms\" goes only with files");
    }
    if (r->method == OP_NODE_OPEN && r->kind == WIRE_KIND_NONE &&
        (r->ephemeral || r->has_content)) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"%s\" goes only with \"create\": it describes the new node",
                           r->ephemeral ? "ephemeral" : "content");
    }
    return true;
}

/* Without a request id the cell could not recognise a retried command.  Without a session a
 * request id means nothing. */
static bool check_session(struct wire_parse *p, bool has_ack)
{
    const struct wire_request *r = &p->request;
    if (r->has_session && operation_is(r->method, OP_IS_NUMBERED) && r->request == 0) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "%s with \"session\" needs the parameter \"request\"",
                           operation_name(r->method));
    }
    if (!r->has_session && (r->request != 0 || has_ack)) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"%s\" goes only with the parameter \"session\"",
                           r->request != 0 ? "request" : "ack");
    }
    if (r->method == OP_LOCK_CANCEL && r->cancel == r->request) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"cancel\" names another request, not this one");
    }
    return true;
}

/* Only shared holders can share the places of a lock, so "mode" may be left out. */
static bool check_places(struct wire_parse *p, const struct wire_value *params)
{
    struct wire_request *r = &p->request;
    if (r->places == 0) {
        return true;
    }
    if (wire_member(params, "mode") != NULL && r->mode != WIRE_SHARED) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"places\" goes only with the mode \"shared\", because several "
                           "can hold the lock");
    }
    r->mode = WIRE_SHARED;
    return true;
}

static bool check_lock_list(struct wire_parse *p)
{
    const struct wire_request *r = &p->request;
    if (r->method != OP_LOCK_LIST) {
        return true;
    }
    if (r->name.data != NULL && r->name.size == 0) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"name\" is empty; leave it out to list all locks");
    }
    if (r->name.size > 0 && r->after_instance > 0) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"after\" goes only without \"name\"; with it, \"skip\" does");
    }
    if (r->name.size == 0 && r->if_instance != WIRE_ANY) {
        return wire_refuse(p, WIRE_INVALID_PARAMS, "\"if_instance\" goes only with \"name\"");
    }
    if (r->name.size == 0 && r->skip > 0) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"skip\" goes only with \"name\"; without it, \"after\" does");
    }
    return true;
}

static bool refuse_unknown(struct wire_parse *p, struct wire_text name)
{
    const enum operation method = p->request.method;
    const unsigned i = find_parameter(bits_of(method, /* in_txn= */ false), name);
    if (i == PARAMETERS) {
        return wire_refuse(p, WIRE_INVALID_PARAMS, "%s has no parameter \"%.*s\"",
                           operation_name(method), wire_quoted_size(name), name.data);
    }
    /* Only an operation of a transaction comes here. */
    return wire_refuse(p, WIRE_INVALID_PARAMS,
                       (parameters[i].accepted_by & HAS(OP_IS_NUMBERED)) != 0
                           ? "\"%s\" goes with the whole transaction, not with an operation"
                           : "\"%s\" doesn't go with an operation of a transaction, which "
                             "reads the newest state",
                       parameters[i].name);
}

bool wire_take_params(struct wire_parse *p, const struct wire_value *params)
{
    const enum operation method = p->request.method;
    const uint64_t bits = bits_of(method, p->txn != NULL);
    uint64_t seen = 0;
    bool has_ack = false;
    const struct wire_value *value = wire_first(params);
    for (uint32_t left = params == NULL ? 0 : params->count; left > 0; left--) {
        if (p->txn != NULL && WIRE_TEXT_IS(value->name, "op")) {
            value = wire_next(value);
            continue;
        }
        const unsigned i = find_parameter(bits, value->name);
        if (i == PARAMETERS) {
            return refuse_unknown(p, value->name);
        }
        if (!parameters[i].take(p, parameters[i].name, value)) {
            return false;
        }
        seen |= BIT(i);
        has_ack = has_ack || parameters[i].take == take_ack;
        value = wire_next(value);
    }
    for (unsigned i = 0; parameters[i].required_by != 0; i++) {
        if ((parameters[i].required_by & bits) != 0 && (seen & BIT(i)) == 0) {
            return wire_refuse(p, WIRE_INVALID_PARAMS, "%s needs the parameter \"%s\"",
                               operation_name(method), parameters[i].name);
        }
    }
    return check_node(p) && check_session(p, has_ack) &&
           (p->request.guard.name.data == NULL ||
            wire_check_guard(p, &p->request.guard, "if_lock", "if_held")) &&
           check_places(p, params) && check_lock_list(p) && wire_check_backup(p) &&
           wire_check_configure(p) && (method != OP_NODE_TXN || wire_take_txn(p)) &&
           (method != OP_SESSION_BIND || wire_check_binding(p)) &&
           (method != OP_SESSION_LIST || wire_check_session_list(p)) &&
           (!operation_is(method, OP_HAS_LEVEL) || wire_check_read(p, params));
}
