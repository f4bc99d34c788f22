/* SPDX-License-Identifier: Apache-2.0
 *
 * line.c -- see line.h.
 */
#include "lockd/audit/line.h"

#include "lease/api/group_order.h"
#include "lease/znode/operator.h"
#include "libclient/shared/wire/text.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* Each node has one name in the log, so that a search for it finds everything.  A name that is
 * longer than any valid one is cut off. */
static struct bytes only_name(const char *cell, struct bytes name, bool any_cell,
                              char ret_name[AUDIT_NAME_MAX])
{
    static const char names[] = "/ls/";
    const size_t head = sizeof names - 1;
    const bool is_full = name.size > head && memcmp(name.chars, names, head) == 0;
    const struct bytes alias =
        group_top(is_full ? bytes_of(name.chars + head, name.size - head) : bytes_of(NULL, 0));
    if (alias.size > 0 && (any_cell || group_is_word(alias, "local"))) {
        const size_t cell_size = strlen(cell);
        const struct bytes path =
            bytes_of(name.chars + head + alias.size, name.size - head - alias.size);
        const size_t path_size = wire_clip(path, AUDIT_NAME_MAX - head - cell_size);
        memcpy(ret_name, names, head);
        memcpy(ret_name + head, cell, cell_size);
        memcpy(ret_name + head + cell_size, path.chars, path_size);
        name = bytes_of(ret_name, head + cell_size + path_size);
    }
    name.size = wire_clip(name, AUDIT_NAME_MAX);
    return name;
}

static void print_session(struct wire_buffer *b, uint64_t session)
{
    WIRE_PUT(b, ",\"session\":");
    wire_put_hex(b, session);
}

static void print_packet(struct wire_buffer *b, const struct audit_entry *e)
{
    PUT_STRING(b, "method", wire_word(e->zk_method));
    if (e->zk_op != NULL) {
        PUT_NUMBER(b, "place", e->index);
        PUT_STRING(b, "op", wire_word(e->zk_op));
    }
    if (e->path.size > 0) {
        PUT_STRING(b, "path", e->path);
    }
}

void audit_print(struct wire_buffer *b, const char *cell, const struct audit_entry *e)
{
    WIRE_PUT(b, "{\"time\":\"");
    wire_append(b, e->time, strlen(e->time));
    WIRE_PUT(b, "\"");
    PUT_NUMBER(b, "replica", e->replica);
    PUT_STRING(b, "from", wire_word(e->from));
    if (e->via != 0) {
        PUT_NUMBER(b, "via", e->via);
    }
    if (e->principal[0] != '\0') {
        PUT_STRING(b, "principal", wire_word(e->principal));
    }
    if (e->method != OP_NONE) {
        PUT_STRING(b, "method", wire_word(operation_name(e->method)));
    }
    if (e->zk_method != NULL) {
        print_packet(b, e);
    }
    if (e->name.size > 0) {
        char name[AUDIT_NAME_MAX];
        PUT_STRING(b, "name", only_name(cell, e->name, e->any_cell, name));
    }
    PUT_STRING(b, "result", wire_word(e->result));
    if (e->session != 0) {
        print_session(b, e->session);
    }
    if (e->mode != LEASE_MODE_NONE) {
        PUT_STRING(b, "mode", wire_word(wire_mode_name(e->mode)));
    }
    if (e->scope != WIRE_NO_SCOPE) {
        PUT_STRING(b, "scope", wire_word(wire_scope_name(e->scope)));
    }
    if (e->token != 0) {
        PUT_NUMBER(b, "token", e->token);
    }
    if (e->revision != 0) {
        PUT_NUMBER(b, "revision", e->revision);
    }
    if (e->zxid != 0) {
        PUT_NUMBER(b, "zxid", e->zxid);
    }
    if (e->if_generation != LEASE_ANY) {
        PUT_NUMBER(b, "if_generation", e->if_generation);
    }
    if (e->if_instance != LEASE_ANY) {
        PUT_NUMBER(b, "if_instance", e->if_instance);
    }
    if (e->section != NULL) {
        PUT_STRING(b, "part", wire_word(e->section));
        PUT_NUMBER(b, "place", e->index);
    }
    if (e->op != OP_NONE) {
        PUT_STRING(b, "op", wire_word(operation_name(e->op) + sizeof "node." - 1));
    }
    wire_append(b, e->details.chars, e->details.size);
    if (e->verdict != NULL) {
        PUT_STRING(b, "verdict", wire_word(e->verdict));
    }
    if (e->dropped != 0) {
        PUT_NUMBER(b, "dropped", e->dropped);
    }
    WIRE_PUT(b, "}\n");
}

static void print_acl(struct wire_buffer *b, const struct bytes acl[LEASE_RIGHTS])
{
    if (acl[0].data != NULL) {
        PUT_STRING(b, "read", acl[0]);
    }
    if (acl[1].data != NULL) {
        PUT_STRING(b, "write", acl[1]);
    }
    if (acl[2].data != NULL) {
        PUT_STRING(b, "change", acl[2]);
    }
}

void audit_print_guard(struct wire_buffer *b, const char *cell, const struct lease_guard *guard)
{
    char name[AUDIT_NAME_MAX], sequencer[AUDIT_NAME_MAX + 64];
    if (guard->path.data == NULL) {
        return;
    }
    const struct bytes lock = only_name(cell, guard->path, /* any_cell= */ false, name);
    if (guard->token == 0) {
        PUT_STRING(b, "if_lock", lock);
        return;
    }
    const int size =
        snprintf(sequencer, sizeof sequencer, "%.*s:%s:%llu", (int)lock.size, lock.chars,
                 wire_mode_name(guard->mode), (unsigned long long)guard->token);
    assert(size > 0 && (size_t)size < sizeof sequencer);
    PUT_STRING(b, "if_held", bytes_of(sequencer, (size_t)size));
}

static void print_quota(struct wire_buffer *b, const struct wire_request *request)
{
    if (request->owner.size > 0) {
        PUT_STRING(b, "owner", request->owner);
    }
    if (request->quota_nodes != LEASE_ANY) {
        PUT_NUMBER(b, "nodes", request->quota_nodes);
    }
    if (request->quota_bytes != LEASE_ANY) {
        PUT_NUMBER(b, "bytes", request->quota_bytes);
    }
}

/* The rest of an order may contain the secret of a ticket, or the contents of files. */
static void print_order(struct wire_buffer *b, const char *cell, struct bytes encoded)
{
    struct group_order order;
    if (!group_order_decode(encoded, &order)) {
        return;
    }
    PUT_STRING(b, "step", wire_word(group_step_text(order.step)));
    const struct bytes top = order.name;
    if (top.size > 0 && wire_is_text(top)) {
        char name[AUDIT_NAME_MAX];
        snprintf(name, sizeof name, "/ls/%s/%.*s", cell, (int)top.size, top.chars);
        PUT_STRING(b, "name", wire_word(name));
    }
}

/* The rest of an order has the data of znodes, and the hashes of passwords. */
static void print_znode_order(struct wire_buffer *b, const struct wire_request *request)
{
    static const char *const steps[] = {
        [ZNODE_IMPORT_BEGIN] = "begin", [ZNODE_IMPORT_ADD] = "add", [ZNODE_IMPORT_END] = "end"};
    const struct bytes encoded = request->content;
    struct znode_query query;
    if (request->method == OP_ZNODE_ORDER && znode_order_is_import(encoded)) {
        PUT_STRING(b, "step", wire_word(steps[encoded.data[0]]));
    } else if (request->method == OP_ZNODE_QUERY && znode_query_decode(encoded, &query) &&
               zk_path_valid(query.path)) {
        struct bytes path = query.path;
        path.size = wire_clip(path, LEASE_PATH_MAX);
        PUT_STRING(b, "path", path);
    }
}

const char *audit_verdict(struct bytes report)
{
    struct group_report decoded;
    return group_report_decode(report, &decoded) &&
                   decoded.verdict != GROUP_DONE
               ? group_verdict_text(decoded.verdict)
               : NULL;
}

void audit_print_details(struct wire_buffer *b, const char *cell,
                         const struct wire_request *request)
{
    audit_print_guard(b, cell, &request->guard);
    if (request->ttl_ms != 0) {
        PUT_NUMBER(b, "ttl_ms", request->ttl_ms == LEASE_TTL_NONE ? 0 : request->ttl_ms);
    }
    if (request->places != 0) {
        PUT_NUMBER(b, "places", request->places);
    }
    if (request->parents) {
        WIRE_PUT(b, ",\"parents\":true");
    }
    if (request->method == OP_LOCK_ACQUIRE && request->ephemeral) {
        WIRE_PUT(b, ",\"ephemeral\":true");
    }
    if (request->replace) {
        WIRE_PUT(b, ",\"replace\":true");
    }
    if (request->method == OP_NODE_SET_ACL) {
        print_acl(b, request->acl);
    } else if (request->method == OP_MEMBER_ADD) {
        PUT_NUMBER(b, "member", request->replica);
        PUT_STRING(b, "address", request->address);
        if (request->read_replica) {
            WIRE_PUT(b, ",\"read_replica\":true");
        }
    } else if (request->method == OP_MEMBER_REMOVE || request->method == OP_MEMBER_PROMOTE) {
        PUT_NUMBER(b, "member", request->replica);
    } else if (request->method == OP_CELL_TRANSFER && request->replica != 0) {
        PUT_NUMBER(b, "to", request->replica);
    } else if (request->stored_age_ms != 0) {
        PUT_NUMBER(b, "stored_age_ms", request->stored_age_ms);
    } else if (request->method == OP_CELL_CONFIGURE && request->sets_quota) {
        print_quota(b, request);
    } else if (request->method == OP_CELL_CONFIGURE) {
        PUT_NUMBER(b, "history_bytes", request->history_bytes);
    } else if (request->method == OP_GROUP_ORDER || request->method == OP_GROUP_QUERY) {
        print_order(b, cell, request->content);
    } else if (request->method == OP_ZNODE_ORDER || request->method == OP_ZNODE_QUERY) {
        print_znode_order(b, request);
    } else if (request->method == OP_SESSION_END) {
        print_session(b, request->target_session);
    } else if (request->method == OP_SESSION_BIND && request->cell != 0) {
        WIRE_PUT(b, ",\"cell\":");
        wire_put_hex(b, request->cell);
        WIRE_PUT(b, ",\"partner\":");
        wire_put_hex(b, request->partner);
    }
}
