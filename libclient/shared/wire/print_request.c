/* SPDX-License-Identifier: Apache-2.0
 *
 * print_request.c -- prints requests.
 *
 * Parameters that have the server's default value are left out.
 */
#include "libclient/shared/wire/text.h"

#include <assert.h>
#include <string.h>

#define PARAM_NUMBER(b, key, value)                                                            \
    do {                                                                                       \
        wire_put_comma(b);                                                                     \
        WIRE_PUT(b, "\"" key "\":");                                                           \
        wire_put_number(b, value);                                                             \
    } while (0)
#define PARAM_STRING(b, key, value)                                                            \
    do {                                                                                       \
        wire_put_comma(b);                                                                     \
        WIRE_PUT(b, "\"" key "\":");                                                           \
        wire_put_string(b, value);                                                             \
    } while (0)
#define PARAM_TRUE(b, key)                                                                     \
    do {                                                                                       \
        wire_put_comma(b);                                                                     \
        WIRE_PUT(b, "\"" key "\":true");                                                       \
    } while (0)
/* Leaves the parameter out if it has its default value. */
#define PARAM_UNLESS(b, key, value, default_value)                                             \
    do {                                                                                       \
        if ((value) != (default_value)) {                                                      \
            PARAM_NUMBER(b, key, value);                                                       \
        }                                                                                      \
    } while (0)

static void put_ack(struct wire_buffer *b, const struct wire_request *r)
{
    assert(r->acks_count <= WIRE_ACK_RANGES_MAX);
    wire_put_comma(b);
    WIRE_PUT(b, "\"ack\":[");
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

/* Credential, request id and acks: the same for every command of a session. */
static void put_session(struct wire_buffer *b, const struct wire_request *r)
{
    if (!r->has_session) {
        return;
    }
    assert(r->secret.size == WIRE_SECRET);
    wire_put_comma(b);
    wire_put_session(b, r->session, r->secret);
    PARAM_UNLESS(b, "request", r->request, 0);
    if (r->ack_floor > 0 || r->acks_count > 0) {
        put_ack(b, r);
    }
}

static void put_content(struct wire_buffer *b, const struct wire_request *r)
{
    if (r->has_content) {
        wire_put_comma(b);
        wire_put_content(b, r->content);
    }
}

static void put_sequencer(struct wire_buffer *b, const char *key, struct wire_text name,
                          enum wire_mode mode, uint64_t token)
{
    struct wire_buffer text = {.data = NULL};
    wire_append(&text, name.data, name.size);
    WIRE_PUT(&text, ":");
    wire_append(&text, wire_mode_name(mode), strlen(wire_mode_name(mode)));
    WIRE_PUT(&text, ":");
    wire_put_number(&text, token);
    wire_put_comma(b);
    wire_put_string(b, wire_word(key));
    WIRE_PUT(b, ":");
    wire_put_string(b, wire_text_of(text.data, text.size));
    b->failed = b->failed || text.failed;
    wire_buffer_free(&text);
}

static void put_conditions(struct wire_buffer *b, const struct wire_request *r)
{
    PARAM_UNLESS(b, "if_generation", r->if_generation, WIRE_ANY);
    PARAM_UNLESS(b, "if_instance", r->if_instance, WIRE_ANY);
}

/* Parameters that all reads share. */
static void put_level(struct wire_buffer *b, const struct wire_request *r)
{
    PARAM_UNLESS(b, "if_instance", r->if_instance, WIRE_ANY);
    if (r->level != WIRE_LINEARIZABLE) {
        PARAM_STRING(b, "level", wire_word(wire_level_name(r->level)));
    }
    PARAM_UNLESS(b, "min_revision", r->min_revision, 0);
    PARAM_UNLESS(b, "wait_ms", r->read_wait_ms, 0);
    PARAM_UNLESS(b, "max_age_ms", r->max_age_ms, 0);
    if (r->cache) {
        PARAM_TRUE(b, "cache");
    }
}

/* What only few writes have. */
static void put_options(struct wire_buffer *b, const struct wire_request *r)
{
    if (r->guard.name.data != NULL && r->guard.token == 0) {
        PARAM_STRING(b, "if_lock", r->guard.name);
    } else if (r->guard.name.data != NULL) {
        put_sequencer(b, "if_held", r->guard.name, r->guard.mode, r->guard.token);
    }
    if (r->ttl_ms != 0) {
        PARAM_NUMBER(b, "ttl_ms", r->ttl_ms == WIRE_NO_TTL ? 0 : r->ttl_ms);
    }
    if (r->sequential) {
        PARAM_TRUE(b, "sequential");
    }
}

static void put_acl(struct wire_buffer *b, const struct wire_request *r)
{
    for (unsigned i = 0; i < WIRE_RIGHTS; i++) {
        if (r->acl[i].data != NULL) {
            wire_put_comma(b);
            wire_put_string(b, wire_word(wire_right_name(i)));
            WIRE_PUT(b, ":");
            wire_put_string(b, r->acl[i]);
        }
    }
}

static void put_after(struct wire_buffer *b, struct wire_text after)
{
    if (after.size > 0) {
        PARAM_STRING(b, "after", after);
    }
}

static void put_acquire(struct wire_buffer *b, const struct wire_request *r)
{
    if (r->mode != WIRE_MODE_NONE && r->places == 0) {
        PARAM_STRING(b, "mode", wire_word(wire_mode_name(r->mode)));
    }
    PARAM_UNLESS(b, "wait_ms", r->wait_ms, WIRE_FOR_EVER);
    if (r->create) {
        PARAM_TRUE(b, "create");
    }
    PARAM_UNLESS(b, "places", r->places, 0);
    PARAM_UNLESS(b, "lock_delay_ms", r->delay_ms, 0);
    PARAM_UNLESS(b, "handle", r->handle, 0);
    PARAM_UNLESS(b, "if_instance", r->if_instance, WIRE_ANY);
}

static void put_open(struct wire_buffer *b, const struct wire_request *r)
{
    if (r->kind != WIRE_KIND_NONE) {
        PARAM_STRING(b, "create", wire_word(wire_kind_name(r->kind)));
    }
    if (r->ephemeral) {
        PARAM_TRUE(b, "ephemeral");
    }
    put_content(b, r);
    PARAM_UNLESS(b, "if_instance", r->if_instance, WIRE_ANY);
    PARAM_UNLESS(b, "handle", r->handle, 0);
}

static void put_kinds(struct wire_buffer *b, uint32_t watched)
{
    WIRE_PUT(b, ",\"kinds\":[");
#define PUT_KIND(id, bit, word)                                                                \
    if ((watched & (bit)) != 0) {                                                              \
        WIRE_PUT(b, "\"" word "\",");                                                          \
    }
    WIRE_WATCHED_MAP(PUT_KIND)
#undef PUT_KIND
    if (!b->failed) {
        b->size--; /* Remove the last comma. */
    }
    WIRE_PUT(b, "]");
}

static void put_watch(struct wire_buffer *b, const struct wire_watch *w)
{
    assert(w->watched != 0);
    WIRE_PUT(b, "{");
    PARAM_NUMBER(b, "watch", w->watch);
    PARAM_STRING(b, "name", w->name);
    if (w->scope != WIRE_SCOPE_NODE) {
        PARAM_STRING(b, "scope", wire_word(wire_scope_name(w->scope)));
    }
    if (w->watched != WIRE_WATCHED_ALL) {
        put_kinds(b, w->watched);
    }
    PARAM_UNLESS(b, "from", w->from, WIRE_ANY);
    PARAM_UNLESS(b, "if_instance", w->if_instance, WIRE_ANY);
    if (w->content) {
        PARAM_TRUE(b, "content");
    }
    if (w->old) {
        PARAM_TRUE(b, "old_content");
    }
    if (w->each) {
        PARAM_TRUE(b, "each");
    }
    WIRE_PUT(b, "}");
}

static void put_watches(struct wire_buffer *b, const struct wire_request *r)
{
    assert(r->watches_count > 0 && r->watches_count <= WIRE_WATCHES_MAX);
    WIRE_PUT(b, "\"watches\":[");
    for (uint32_t i = 0; i < r->watches_count; i++) {
        wire_put_comma(b);
        put_watch(b, &r->watches[i]);
    }
    WIRE_PUT(b, "]");
}

static void put_unwatch(struct wire_buffer *b, const struct wire_request *r)
{
    assert(r->unwatch_count > 0 && r->unwatch_count <= WIRE_WATCHES_MAX);
    WIRE_PUT(b, "\"watches\":[");
    for (uint32_t i = 0; i < r->unwatch_count; i++) {
        wire_put_comma(b);
        wire_put_number(b, r->removed_watches[i]);
    }
    WIRE_PUT(b, "]");
}

/* What a write has as a request and as an operation of a transaction. */
static void put_write(struct wire_buffer *b, const struct wire_request *r)
{
    if (r->method == OP_NODE_CREATE ||
        (r->method == OP_NODE_PUT && r->kind == WIRE_DIRECTORY)) {
        PARAM_STRING(b, "kind", wire_word(wire_kind_name(r->kind)));
    }
    if (r->method == OP_NODE_SET_ACL) {
        put_acl(b, r);
    }
    put_content(b, r);
    put_conditions(b, r);
    put_options(b, r);
}

static void put_condition(struct wire_buffer *b, const struct wire_condition *c)
{
    wire_put_comma(b);
    WIRE_PUT(b, "{");
    if (c->test == WIRE_IF_HELD && c->guard.token == 0) {
        PARAM_STRING(b, "lock", c->guard.name);
    } else if (c->test == WIRE_IF_HELD) {
        put_sequencer(b, "held", c->guard.name, c->guard.mode, c->guard.token);
    } else {
        PARAM_STRING(b, "name", c->name);
    }
    switch (c->test) {
    case WIRE_IF_EXISTS:
    case WIRE_IF_MISSING:
        PUT_BOOL(b, "exists", c->test == WIRE_IF_EXISTS);
        break;
    case WIRE_IF_GENERATION:
        PUT_NUMBER(b, "generation", c->number);
        break;
    case WIRE_IF_INSTANCE:
        PUT_NUMBER(b, "instance", c->number);
        break;
    case WIRE_IF_CONTENT:
        WIRE_PUT(b, ",");
        wire_put_content(b, c->content);
        break;
    case WIRE_IF_LOCKED:
    case WIRE_IF_FREE:
        PUT_BOOL(b, "locked", c->test == WIRE_IF_LOCKED);
        break;
    case WIRE_IF_HELD:
        break;
    }
    WIRE_PUT(b, "}");
}

static void put_operations(struct wire_buffer *b, const struct wire_request *operations,
                           uint32_t count)
{
    static const char node[] = "node.";
    WIRE_PUT(b, "[");
    for (uint32_t i = 0; i < count; i++) {
        const struct wire_request *r = &operations[i];
        wire_put_comma(b);
        WIRE_PUT(b, "{");
        PARAM_STRING(b, "op", wire_word(operation_name(r->method) + sizeof node - 1));
        PARAM_STRING(b, "name", r->name);
        put_write(b, r);
        WIRE_PUT(b, "}");
    }
    WIRE_PUT(b, "]");
}

static void put_txn(struct wire_buffer *b, const struct wire_request *r)
{
    wire_put_comma(b);
    if (r->conditions_count > 0) {
        WIRE_PUT(b, "\"if\":[");
        for (uint32_t i = 0; i < r->conditions_count; i++) {
            put_condition(b, &r->conditions[i]);
        }
        WIRE_PUT(b, "],");
    }
    WIRE_PUT(b, "\"then\":");
    put_operations(b, r->then, r->then_count);
    if (r->otherwise_count > 0) {
        WIRE_PUT(b, ",\"else\":");
        put_operations(b, r->otherwise, r->otherwise_count);
    }
    wire_put_span(b, r);
}

static void put_configure(struct wire_buffer *b, const struct wire_request *r)
{
    if (!r->sets_quota) {
        PARAM_NUMBER(b, "history_bytes", r->history_bytes);
        return;
    }
    if (r->principal.data != NULL) {
        PARAM_STRING(b, "principal", r->principal);
    }
    PARAM_UNLESS(b, "nodes", r->quota_nodes, WIRE_ANY);
    PARAM_UNLESS(b, "bytes", r->quota_bytes, WIRE_ANY);
}

static void put_params(struct wire_buffer *b, const struct wire_request *r)
{
    /* Send an empty name, so that the server refuses it.  In lock.list an empty name means all
     * locks, and is left out. */
    if (r->method != OP_LOCK_CHECK &&
        (r->name.size > 0 || (r->name.data != NULL && r->method != OP_LOCK_LIST))) {
        PARAM_STRING(b, "name", r->name);
    }
    put_session(b, r);
    switch (r->method) {
    case OP_NODE_PUT:
    case OP_NODE_CREATE:
    case OP_NODE_DELETE:
    case OP_NODE_SET_ACL:
        put_write(b, r);
        break;
    case OP_NODE_TXN:
        put_txn(b, r);
        break;
    case OP_NODE_LIST:
        put_after(b, r->after);
        PARAM_UNLESS(b, "limit", r->limit, 0);
        put_level(b, r);
        break;
    case OP_LOCK_LIST:
        PARAM_UNLESS(b, "after", r->after_instance, 0);
        PARAM_UNLESS(b, "skip", r->skip, 0);
        PARAM_UNLESS(b, "limit", r->limit, 0);
        PARAM_UNLESS(b, "if_instance", r->if_instance, WIRE_ANY);
        break;
    case OP_SESSION_OPEN:
        PARAM_UNLESS(b, "lease_ms", r->lease_ms, 0);
        if (r->label.size > 0) {
            PARAM_STRING(b, "label", r->label);
        }
        if (r->cache) {
            PARAM_TRUE(b, "cache");
        }
        break;
    case OP_LOCK_ACQUIRE:
        put_acquire(b, r);
        break;
    case OP_LOCK_RELEASE:
        PARAM_UNLESS(b, "handle", r->handle, 0);
        PARAM_NUMBER(b, "token", r->token);
        break;
    case OP_LOCK_CANCEL:
        PARAM_NUMBER(b, "cancel", r->cancel);
        break;
    case OP_NODE_GET:
    case OP_NODE_STAT:
    case OP_NODE_GET_ACL:
        put_level(b, r);
        break;
    case OP_CACHE_ACK:
        PARAM_NUMBER(b, "number", r->cache_number);
        break;
    case OP_NODE_OPEN:
        put_open(b, r);
        break;
    case OP_NODE_CLOSE:
        PARAM_NUMBER(b, "if_instance", r->if_instance);
        PARAM_UNLESS(b, "handle", r->handle, 0);
        break;
    case OP_LOCK_CHECK:
        put_sequencer(b, "sequencer", r->name, r->mode, r->token);
        break;
    case OP_WATCH_ADD:
        put_watches(b, r);
        break;
    case OP_WATCH_REMOVE:
        put_unwatch(b, r);
        break;
    case OP_MEMBER_ADD:
        PARAM_NUMBER(b, "replica", r->replica);
        PARAM_STRING(b, "address", r->address);
        break;
    case OP_MEMBER_REMOVE:
        PARAM_NUMBER(b, "replica", r->replica);
        break;
    case OP_CELL_TRANSFER:
        PARAM_UNLESS(b, "to", r->replica, 0);
        break;
    case OP_CELL_OVERVIEW:
        PARAM_UNLESS(b, "limit", r->limit, 0);
        PARAM_UNLESS(b, "quotas_after", r->after_instance, 0);
        break;
    case OP_CELL_CONFIGURE:
        put_configure(b, r);
        break;
    case OP_CELL_BACKUP:
        PARAM_UNLESS(b, "max_level", r->max_level, 0);
        PARAM_UNLESS(b, "stored_age_ms", r->stored_age_ms, 0);
        PARAM_UNLESS(b, "slot", r->slot, 0);
        if (r->at.size > 0) {
            wire_put_comma(b);
            WIRE_PUT(b, "\"at\":");
            wire_put_place(b, &r->at);
        }
        break;
    case OP_CLIENT_IDENTIFY:
        if (r->credential.size > 0) {
            PARAM_STRING(b, "credential", r->credential);
        }
        break;
    case OP_SESSION_BIND:
        wire_put_binding(b, r);
        break;
    case OP_SESSION_LIST:
    case OP_SESSION_END:
        wire_put_session_params(b, r);
        PARAM_UNLESS(b, "limit", r->limit, 0);
        break;
    case OP_GROUP_TAKE:
        wire_put_ticket(b, r->ticket);
        break;
    case OP_GROUP_ORDER:
    case OP_GROUP_QUERY:
    case OP_GROUP_RELAY:
        wire_put_comma(b);
        wire_put_content(b, r->content);
        break;
    case OP_SESSION_KEEPALIVE:
    case OP_SESSION_CLOSE:
    case OP_CACHE_BEGIN:
    case OP_CELL_STATUS:
        break;
    case OP_NONE:
    default:
        assert(false);
    }
}

void wire_print_request(struct wire_buffer *b, const struct wire_request *request)
{
    assert(request->method != OP_NONE);
    assert(request->id.size > 0 && request->id.size <= WIRE_ID_MAX);
    const char *method = operation_name(request->method);
    WIRE_PUT(b, "{\"jsonrpc\":\"2.0\",\"id\":");
    wire_append(b, request->id.data, request->id.size);
    WIRE_PUT(b, ",\"method\":\"");
    wire_append(b, method, strlen(method));
    WIRE_PUT(b, "\",\"params\":{");
    put_params(b, request);
    WIRE_PUT(b, "}}\n");
}
