/* SPDX-License-Identifier: Apache-2.0
 *
 * reply.c -- parses a server's line as the reply to a request.
 *
 * An error code that this client doesn't know counts as WIRE_UNKNOWN_OUTCOME, because the
 * request may have been executed.
 */
#include "libclient/shared/wire/members.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

struct parse {
    struct wire_input in;
    struct wire_reply reply;
};

/* -------------------------------------------------------- parts of a result */

bool wire_read_stat(struct wire_input *in, const struct wire_value *object,
                    struct wire_stat *ret_stat)
{
    const struct wire_value *stat = wire_member(object, "stat");
    struct wire_text kind;
    if (!wire_is(stat, WIRE_TYPE_OBJECT)) {
        return wire_refuse_member(in, "stat");
    }
    if (!wire_take_text(in, stat, "kind", &kind) || !wire_kind_of(kind, &ret_stat->kind)) {
        return wire_refuse_member(in, "kind");
    }
    return wire_take_number(in, stat, "instance", &ret_stat->instance) &&
           wire_take_number(in, stat, "generation", &ret_stat->generation) &&
           wire_take_number(in, stat, "lock_generation", &ret_stat->lock_generation) &&
           wire_take_number(in, stat, "acl_generation", &ret_stat->acl_generation) &&
           wire_take_hex(in, stat, "checksum", &ret_stat->checksum) &&
           wire_take_number(in, stat, "revision", &ret_stat->revision) &&
           wire_take_number(in, stat, "modified_ms", &ret_stat->modified_ms) &&
           wire_take_number(in, stat, "size", &ret_stat->size) &&
           wire_maybe_number(in, stat, "children", &ret_stat->children) &&
           wire_maybe_number(in, stat, "lock_token", &ret_stat->lock_token) &&
           wire_maybe_bool(in, stat, "ephemeral", &ret_stat->ephemeral);
}

static bool take_stat_of_reply(struct parse *p, const struct wire_value *object)
{
    p->reply.has_stat = true;
    return wire_read_stat(&p->in, object, &p->reply.stat);
}

static bool take_more_stat(struct parse *p, const struct wire_value *result)
{
    return wire_maybe_text(&p->in, result, "owner", &p->reply.owner) &&
           wire_read_quota(&p->in, result, "owner_quota", &p->reply.owner_quota) &&
           wire_maybe_number(&p->in, result, "ttl_ms", &p->reply.ttl_ms) &&
           wire_read_quota(&p->in, result, "quota", &p->reply.quota);
}

static bool take_position(struct parse *p, const struct wire_value *object)
{
    if (!wire_json_pair(wire_member(object, "index"), &p->reply.slot, &p->reply.position)) {
        return wire_refuse_member(&p->in, "index");
    }
    p->reply.has_position = true;
    return wire_take_number(&p->in, object, "epoch", &p->reply.epoch) &&
           wire_take_number(&p->in, object, "revision", &p->reply.revision) &&
           wire_maybe_number(&p->in, object, "group_epoch", &p->reply.group_epoch);
}

/* Parses what put_level() of print_reply.c prints.  Without a level the read was
 * linearizable. */
static bool take_level(struct parse *p, const struct wire_value *object)
{
    const struct wire_value *level = wire_member(object, "level");
    struct wire_text word;
    if (level != NULL &&
        !(wire_json_text(level, &word) && wire_level_of(word, &p->reply.level))) {
        return wire_refuse_member(&p->in, "level");
    }
    p->reply.has_age = wire_member(object, "age_ms") != NULL;
    p->reply.cached = wire_member(object, "cached") != NULL;
    return wire_maybe_number(&p->in, object, "age_ms", &p->reply.age_ms) &&
           wire_maybe_number(&p->in, object, "cached", &p->reply.cache_number);
}

static bool take_acl(struct parse *p, const struct wire_value *result)
{
    const struct wire_value *acl = wire_member(result, "acl");
    for (unsigned i = 0; i < WIRE_RIGHTS; i++) {
        if (!wire_take_text(&p->in, acl, wire_right_name(i), &p->reply.acl[i])) {
            return false;
        }
    }
    p->reply.has_acl = true;
    return true;
}

static bool take_content(struct parse *p, const struct wire_value *result)
{
    p->reply.has_content = true;
    return wire_take_content(&p->in, result, "content", "content_base64", &p->reply.content);
}

static bool take_child(struct parse *p, const struct wire_value *entry,
                       struct wire_child *ret_child)
{
    struct wire_text kind;
    *ret_child = (struct wire_child){.name = {.data = NULL}};
    if (!wire_take_text(&p->in, entry, "name", &ret_child->name) ||
        !wire_maybe_bool(&p->in, entry, "denied", &ret_child->denied)) {
        return false;
    }
    if (!ret_child->denied) {
        return wire_read_stat(&p->in, entry, &ret_child->stat);
    }
    return (wire_json_text(wire_member(entry, "kind"), &kind) &&
            wire_kind_of(kind, &ret_child->stat.kind)) ||
           wire_refuse_member(&p->in, "kind");
}

static bool take_entries(struct parse *p, const struct wire_value *result)
{
    const struct wire_value *entries = wire_member(result, "entries");
    if (!wire_is(entries, WIRE_TYPE_ARRAY)) {
        return wire_refuse_member(&p->in, "entries");
    }
    const size_t count = wire_count(entries);
    struct wire_child *children = wire_take_scratch(&p->in, count * sizeof *children);
    const struct wire_value *entry = wire_first(entries);
    for (size_t i = 0; i < count; i++, entry = wire_next(entry)) {
        if (!take_child(p, entry, &children[i])) {
            return false;
        }
    }
    p->reply.children = children;
    p->reply.children_count = (uint32_t)count;
    return wire_take_bool(&p->in, result, "more", &p->reply.more);
}

/* -------------------------------------------------------- sessions and locks */

static bool take_session_key(struct parse *p, const struct wire_value *result)
{
    struct wire_text text;
    return (wire_json_text(wire_member(result, "session"), &text) &&
            wire_session_of(text, &p->reply.session, &p->reply.secret)) ||
           wire_refuse_member(&p->in, "session");
}

static bool take_claim(struct parse *p, const struct wire_value *object,
                       struct wire_claim *ret_claim)
{
    struct wire_input *in = &p->in;
    struct wire_text mode;
    *ret_claim = (struct wire_claim){.held = false};
    if (!wire_take_text(in, object, "mode", &mode) || !wire_mode_of(mode, &ret_claim->mode)) {
        return wire_refuse_member(in, "mode");
    }
    return wire_take_bool(in, object, "held", &ret_claim->held) &&
           wire_maybe_bool(in, object, "delayed", &ret_claim->delayed) &&
           wire_maybe_number(in, object, "places", &ret_claim->places) &&
           wire_take_hex(in, object, "session", &ret_claim->session) &&
           wire_take_text(in, object, "label", &ret_claim->label) &&
           wire_take_number(in, object, "handle", &ret_claim->handle) &&
           (!(ret_claim->held || ret_claim->delayed) ||
            wire_take_number(in, object, "token", &ret_claim->token)) &&
           wire_maybe_number(in, object, "lock_delay_ms", &ret_claim->delay_ms) &&
           wire_maybe_number(in, object, "left_ms", &ret_claim->left_ms) &&
           wire_take_number(in, object, "since_ms", &ret_claim->since_ms);
}

static bool take_lock(struct parse *p, const struct wire_value *object,
                      struct wire_lock *ret_lock)
{
    const struct wire_value *array = wire_member(object, "claims");
    *ret_lock = (struct wire_lock){.name = {.data = NULL}};
    if (!wire_is(array, WIRE_TYPE_ARRAY)) {
        return wire_refuse_member(&p->in, "claims");
    }
    const size_t count = wire_count(array);
    struct wire_claim *claims = wire_take_scratch(&p->in, count * sizeof *claims);
    const struct wire_value *claim = wire_first(array);
    for (size_t i = 0; i < count; i++, claim = wire_next(claim)) {
        if (!take_claim(p, claim, &claims[i])) {
            return false;
        }
    }
    ret_lock->claims = claims;
    ret_lock->claims_count = (uint32_t)count;
    return wire_take_text(&p->in, object, "name", &ret_lock->name) &&
           wire_take_number(&p->in, object, "instance", &ret_lock->instance) &&
           wire_take_bool(&p->in, object, "more", &ret_lock->more);
}

static bool take_locks(struct parse *p, const struct wire_value *result)
{
    const struct wire_value *array = wire_member(result, "locks");
    if (!wire_is(array, WIRE_TYPE_ARRAY)) {
        return wire_refuse_member(&p->in, "locks");
    }
    const size_t count = wire_count(array);
    struct wire_lock *locks = wire_take_scratch(&p->in, count * sizeof *locks);
    const struct wire_value *lock = wire_first(array);
    for (size_t i = 0; i < count; i++, lock = wire_next(lock)) {
        if (!take_lock(p, lock, &locks[i])) {
            return false;
        }
    }
    p->reply.locks = locks;
    p->reply.locks_count = (uint32_t)count;
    return wire_take_bool(&p->in, result, "more", &p->reply.more) &&
           (!p->reply.more ||
            wire_take_number(&p->in, result, "next", &p->reply.next_instance));
}

/* What take_locks() takes from the scratch block. */
static size_t scratch_for_locks(const struct wire_value *locks)
{
    const size_t count = wire_count(locks);
    size_t room = count * sizeof(struct wire_lock);
    const struct wire_value *lock = wire_first(locks);
    for (size_t i = 0; i < count; i++, lock = wire_next(lock)) {
        const struct wire_value *claims = wire_member(lock, "claims");
        room += wire_count(claims) * sizeof(struct wire_claim);
    }
    return room;
}

/* ------------------------------------------------------------------- replies */

static bool take_result(struct parse *p, enum operation method, const struct wire_value *result)
{
    p->reply.method = method;
    switch (method) {
    case OP_NODE_GET:
        return take_content(p, result) && take_stat_of_reply(p, result) &&
               take_level(p, result) && take_position(p, result);
    case OP_NODE_PUT:
    case OP_NODE_OPEN:
        return take_stat_of_reply(p, result) &&
               wire_take_bool(&p->in, result, "created", &p->reply.created) &&
               take_position(p, result);
    case OP_NODE_CREATE:
    case OP_NODE_SET_ACL:
        return take_stat_of_reply(p, result) &&
               wire_maybe_text(&p->in, result, "name", &p->reply.name) &&
               take_position(p, result);
    case OP_NODE_STAT:
        return take_stat_of_reply(p, result) && take_more_stat(p, result) &&
               take_level(p, result) && take_position(p, result);
    case OP_NODE_TXN:
        return wire_read_results(&p->in, result, &p->reply) && take_position(p, result);
    case OP_NODE_LIST:
        return take_entries(p, result) &&
               wire_maybe_number(&p->in, result, "moves", &p->reply.moves) &&
               wire_maybe_text(&p->in, result, "given", &p->reply.given) &&
               take_level(p, result) && take_position(p, result);
    case OP_NODE_GET_ACL:
        return take_acl(p, result) && take_level(p, result) && take_position(p, result);
    case OP_NODE_DELETE:
    case OP_CELL_CONFIGURE:
    case OP_SESSION_CLOSE:
    case OP_LOCK_RELEASE:
    case OP_LOCK_CANCEL:
    case OP_NODE_CLOSE:
    case OP_WATCH_ADD:
    case OP_WATCH_REMOVE:
    case OP_SESSION_BIND:
    case OP_SESSION_END:
    case OP_GROUP_TAKE:
        return take_position(p, result);
    case OP_GROUP_ORDER:
    case OP_GROUP_QUERY:
        return take_content(p, result) && take_position(p, result);
    case OP_CACHE_ACK:
    case OP_GROUP_RELAY:
        return true; /* No member is needed. */
    case OP_SESSION_OPEN:
        return take_session_key(p, result) &&
               wire_take_number(&p->in, result, "lease_ms", &p->reply.lease_ms) &&
               wire_maybe_number(&p->in, result, "cache_ms", &p->reply.cache_ms) &&
               take_position(p, result);
    case OP_SESSION_KEEPALIVE:
        return wire_take_number(&p->in, result, "lease_ms", &p->reply.lease_ms) &&
               wire_maybe_number(&p->in, result, "cache_ms", &p->reply.cache_ms) &&
               (wire_member(result, "bind") == NULL ||
                wire_read_directions(&p->in, result, &p->reply)) &&
               take_position(p, result);
    case OP_CACHE_BEGIN:
        return wire_take_number(&p->in, result, "number", &p->reply.cache_number) &&
               wire_maybe_number(&p->in, result, "cache_ms", &p->reply.cache_ms) &&
               take_position(p, result);
    case OP_LOCK_ACQUIRE:
        return wire_take_number(&p->in, result, "token", &p->reply.token) &&
               wire_take_text(&p->in, result, "sequencer", &p->reply.sequencer) &&
               take_position(p, result);
    case OP_LOCK_LIST:
        return take_locks(p, result) && take_position(p, result);
    case OP_SESSION_LIST:
        return wire_read_sessions(&p->in, result, &p->reply.sessions) &&
               take_position(p, result);
    case OP_LOCK_CHECK:
        return wire_take_bool(&p->in, result, "valid", &p->reply.valid) &&
               take_position(p, result);
    case OP_MEMBER_ADD:
    case OP_MEMBER_REMOVE:
        return wire_take_number(&p->in, result, "members_number", &p->reply.members_number);
    case OP_CELL_TRANSFER:
        return true;
    case OP_CELL_BACKUP:
        return wire_take_part(&p->in, result, &p->reply.part);
    case OP_CLIENT_IDENTIFY:
        return wire_take_text(&p->in, result, "principal", &p->reply.principal) &&
               wire_take_text(&p->in, result, "identity", &p->reply.identity) &&
               wire_maybe_bool(&p->in, result, "operator", &p->reply.is_operator);
    case OP_CELL_STATUS:
        return wire_take_status(&p->in, result, &p->reply.status);
    case OP_CELL_OVERVIEW:
        return wire_take_overview(&p->in, result, &p->reply.overview);
    case OP_NONE:
    default:
        assert(false);
        return false;
    }
}

static enum wire_error error_of(struct wire_text word)
{
#define ERROR_MATCH(id, code, name, text)                                                      \
    if (WIRE_TEXT_IS(word, name)) {                                                            \
        return id;                                                                             \
    }
    WIRE_ERROR_MAP(ERROR_MATCH)
#undef ERROR_MATCH
    return WIRE_UNKNOWN_OUTCOME;
}

/* Other JSON-RPC servers and proxies send only JSON-RPC's own codes, without `data.code`. */
static enum wire_error error_of_code(const struct wire_value *code)
{
    switch (wire_is(code, WIRE_TYPE_INTEGER) ? code->integer : 0) {
    case -32700:
        return WIRE_PARSE_ERROR;
    case -32600:
        return WIRE_INVALID_REQUEST;
    case -32601:
        return WIRE_METHOD_NOT_FOUND;
    case -32602:
        return WIRE_INVALID_PARAMS;
    default:
        return WIRE_UNKNOWN_OUTCOME;
    }
}

static bool take_error(struct parse *p, enum operation method, const struct wire_value *error)
{
    const struct wire_value *data = wire_member(error, "data");
    struct wire_text word;
    p->reply.method = method;
    if (!wire_is(wire_member(error, "code"), WIRE_TYPE_INTEGER)) {
        return wire_refuse_member(&p->in, "code");
    }
    if (!wire_take_text(&p->in, error, "message", &p->reply.message)) {
        return false;
    }
    p->reply.error = wire_json_text(wire_member(data, "code"), &word)
                         ? error_of(word)
                         : error_of_code(wire_member(error, "code"));
    if (wire_member(data, "index") != NULL && !take_position(p, data)) {
        return false;
    }
    if (wire_member(data, "stat") != NULL && !take_stat_of_reply(p, data)) {
        return false;
    }
    if (!take_level(p, data)) {
        return false;
    }
    const struct wire_value *holder = wire_member(data, "holder");
    if (holder != NULL) {
        struct wire_claim *claim = wire_take_scratch(&p->in, sizeof *claim);
        p->reply.holder = claim;
        if (!take_claim(p, holder, claim)) {
            return false;
        }
    }
    return wire_maybe_number(&p->in, data, "retry_ms", &p->reply.retry_ms) &&
           wire_maybe_number(&p->in, data, "left_ms", &p->reply.left_ms) &&
           wire_maybe_bool(&p->in, data, "ending", &p->reply.ending) &&
           wire_maybe_number(&p->in, data, "places", &p->reply.places) &&
           wire_read_quota(&p->in, data, "quota", &p->reply.quota) &&
           wire_maybe_text(&p->in, data, "part", &p->reply.refused_part) &&
           wire_maybe_number(&p->in, data, "place", &p->reply.refused_place) &&
           wire_maybe_text(&p->in, data, "master", &p->reply.master) &&
           wire_maybe_number(&p->in, data, "master_id", &p->reply.master_id) &&
           ((p->reply.error != WIRE_MOVED && p->reply.error != WIRE_PAUSED) ||
            wire_read_directions(&p->in, data, &p->reply));
}

/* The most that parsing takes from the scratch block. */
static size_t scratch_needed(enum operation method, const struct wire_json *json)
{
    const struct wire_value *result = wire_member(json->root, "result");
    const struct wire_value *base64 = wire_member(result, "content_base64");
    const struct wire_value *data = wire_member(result, "data");
    return sizeof(struct wire_status) + sizeof(struct wire_claim) +
           sizeof(struct wire_snapshot_piece) + 2 * sizeof(struct wire_quota) +
           (method == OP_NODE_TXN ? wire_results_scratch(result) : 0) +
           (method == OP_CELL_OVERVIEW ? wire_overview_scratch(result) : 0) +
           (method == OP_SESSION_LIST ? wire_sessions_scratch(result) : 0) +
           wire_count(wire_member(result, "members")) * sizeof(struct wire_member) +
           wire_count(wire_member(result, "warnings")) * sizeof(struct wire_text) +
           wire_count(wire_member(result, "entries")) * sizeof(struct wire_child) +
           scratch_for_locks(wire_member(result, "locks")) +
           wire_base64_bound(wire_length(base64)) + wire_base64_bound(wire_length(data)) +
           WIRE_ID_MAX;
}

static bool parse(struct parse *p, struct wire_memory *m, enum operation method,
                  const struct wire_json *json)
{
    p->in.at = wire_scratch(m, scratch_needed(method, json));
    if (p->in.at == NULL) {
        snprintf(p->in.detail, WIRE_DETAIL_MAX, "out of memory");
        return false;
    }
    const struct wire_value *result = wire_member(json->root, "result");
    const struct wire_value *error = wire_member(json->root, "error");
    if (!wire_json_id(json)) {
        return wire_refuse_member(&p->in, "id");
    }
    if (wire_is(result, WIRE_TYPE_OBJECT) == wire_is(error, WIRE_TYPE_OBJECT)) {
        return wire_refuse_member(&p->in, "result");
    }
    if (!(wire_is(error, WIRE_TYPE_OBJECT) ? take_error(p, method, error)
                                           : take_result(p, method, result))) {
        return false;
    }
    char *id = wire_take_scratch(&p->in, json->id.size);
    memcpy(id, json->id.data, json->id.size);
    p->reply.id = wire_text_of(id, json->id.size);
    assert(p->in.at <= m->scratch + m->scratch_capacity);
    return true;
}

bool wire_parse_reply(struct wire_memory *m, enum operation method, struct wire_text line,
                      struct wire_reply *ret_reply, char ret_detail[WIRE_DETAIL_MAX])
{
    struct wire_json json;
    if (wire_json_load(m, line, &json, ret_detail) != WIRE_OK) {
        return false;
    }
    struct parse p = {.in = {.detail = ret_detail}, .reply = {.error = WIRE_OK}};
    if (!parse(&p, m, method, &json)) {
        return false;
    }
    *ret_reply = p.reply;
    return true;
}
