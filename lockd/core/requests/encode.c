/* SPDX-License-Identifier: Apache-2.0
 *
 * encode.c -- see encode.h.
 */
#include "lockd/core/requests/encode.h"

#include "lockd/core/base/core.h"
#include "lockd/core/base/names.h"

#include "paxos/base/pure.h"

static enum lease_command_type command_type(enum operation op)
{
    static const uint8_t types[] = {
#define COMMAND_TYPE(operation, name, command, traits) [operation] = (command),
        OPERATION_MAP(COMMAND_TYPE)
#undef COMMAND_TYPE
    };
    if (op == OP_NODE_GET) {
        return LEASE_CMD_GET; /* Only in a transaction. */
    }
    assert(operation_is(op, OP_IS_COMMAND));
    return (enum lease_command_type)types[op];
}

static bool has_impossible_ttl(const struct wire_request *request)
{
    return request->ttl_ms != 0 && request->ttl_ms != LEASE_TTL_NONE &&
           (request->ttl_ms < LEASE_TTL_MS_MIN || request->ttl_ms > LEASE_TTL_MS_MAX);
}

bool request_is_too_large(const struct wire_request *request)
{
    return has_impossible_ttl(request) ||
           (request->content.size > LEASE_CONTENT_MAX && request->method != OP_GROUP_ORDER) ||
           request->caller.principal.size > LEASE_PRINCIPAL_MAX ||
           request->label.size > LEASE_LABEL_MAX || request->secret.size > LEASE_SECRET_MAX ||
           request->acks_count > LEASE_ACK_RANGES_MAX ||
           request->delay_ms > LEASE_DELAY_MS_MAX ||
           request->acl[LEASE_READ].size > LEASE_ACL_NAME_MAX ||
           request->acl[LEASE_WRITE].size > LEASE_ACL_NAME_MAX ||
           request->acl[LEASE_CHANGE].size > LEASE_ACL_NAME_MAX;
}

/* Adds the session, the request number and the acknowledged outcomes.  One-shot commands have
 * none of these. */
static void add_session(struct lease_command *command, const struct wire_request *request)
{
    command->session = request->session;
    command->request = request->request;
    command->ack_floor = request->ack_floor;
    command->acks_count = request->acks_count;
    for (uint32_t i = 0; i < request->acks_count; i++) {
        command->acks[i] = request->acks[i];
    }
}

static void describe_session(struct lease_command *command,
                             const struct wire_request *request)
{
    assert(request->session != 0);
    command->target.session = request->session;
    command->lease_ms = (uint32_t)request->lease_ms;
    command->label = request->label;
    command->cache = request->cache;
    lease_secret_hash(request->secret, command->secret_hash);
}

void encode_command(const struct wire_request *request, struct bytes path,
                    struct lease_command *ret_command)
{
    *ret_command = (struct lease_command){
        .type = request->sets_quota ? LEASE_CMD_SET_QUOTA : command_type(request->method),
        .principal = request->caller.principal,
        .path = path,
        .kind = request->kind,
        .ephemeral = request->ephemeral,
        .parents = request->parents && request->method != OP_NODE_DELETE &&
                   request->method != OP_NODE_SET_ACL,
        .replace = request->replace && request->ephemeral && request->kind == LEASE_FILE,
        .content = request->content,
        .if_generation = request->if_generation,
        .if_instance = request->if_instance,
        .mode = wire_request_mode(request),
        .handle = request->handle,
        .wait = request->wait_ms != 0,
        .create = request->create,
        .wait_ms = request->wait_ms == WIRE_FOR_EVER ? 0 : (uint32_t)request->wait_ms,
        .delay_ms = (uint32_t)request->delay_ms,
        .token = request->token,
        .history_bytes = request->history_bytes,
        .owner = request->owner,
        .quota_nodes = request->quota_nodes,
        .quota_bytes = request->quota_bytes,
        .places = (uint32_t)request->places,
        .ttl_ms = request->kind == LEASE_DIRECTORY ? 0 : request->ttl_ms,
        .sequential = request->sequential,
        .acl = {request->acl[LEASE_READ], request->acl[LEASE_WRITE],
                request->acl[LEASE_CHANGE]},
    };
    if (request->method == OP_SESSION_BIND) {
        ret_command->bind.cell = request->cell;
        ret_command->bind.partner = request->partner;
    } else {
        ret_command->target.session = request->target_session;
        ret_command->target.request = request->cancel;
    }
    if (request->method == OP_SESSION_OPEN) {
        describe_session(ret_command, request);
    } else if (request->session != 0) {
        add_session(ret_command, request);
    }
}

/* ------------------------------------------------------------- transactions */

static bool encode_condition(const struct service *s, const struct lease_condition *named,
                             struct writer *w, struct bytes *ret_name)
{
    struct lease_condition condition = *named;
    *ret_name = named->test == LEASE_IF_HELD ? named->guard.path : named->path;
    const bool valid = named->test == LEASE_IF_HELD
                           ? guard_path(s, &named->guard, &condition.guard)
                           : name_path(s, named->path, /* prefix= */ false, &condition.path);
    if (valid) {
        lease_condition_encode(&condition, w);
    }
    return valid;
}

static enum service_outcome encode_operation(const struct service *s,
                                             const struct wire_request *request,
                                             struct writer *w, struct bytes *ret_name)
{
    struct bytes path;
    struct lease_guard guard;
    *ret_name = request->name;
    if (!name_path(s, request->name, request->sequential, &path)) {
        return SERVICE_BAD_NAME;
    }
    if (!guard_path(s, &request->guard, &guard)) {
        *ret_name = request->guard.path;
        return SERVICE_BAD_NAME;
    }
    if (request_is_too_large(request)) {
        return SERVICE_TOO_LARGE;
    }
    struct lease_command operation;
    encode_command(request, path, &operation);
    operation.guard = guard;
    lease_operation_encode(&operation, w);
    return SERVICE_DONE;
}

enum service_outcome encode_txn(struct service *s, const struct wire_request *request,
                                struct bytes *ret_body, struct bytes *ret_name)
{
    const struct wire_txn *txn = &request->txn;
    *ret_name = bytes_of(NULL, 0);
    if (txn->conditions_count + txn->then_count + txn->otherwise_count > LEASE_TXN_MAX) {
        return SERVICE_TOO_LARGE;
    }
    if (s->txn_body == NULL) {
        s->txn_body = table_new(s, s->batch_bytes, 1);
    }
    struct writer w = writer_over(s->txn_body, s->batch_bytes);
    lease_txn_body_begin(&w, txn->conditions_count, txn->then_count, txn->otherwise_count);
    for (uint32_t i = 0; i < txn->conditions_count; i++) {
        if (!encode_condition(s, &txn->conditions[i], &w, ret_name)) {
            return SERVICE_BAD_NAME;
        }
    }
    enum service_outcome outcome = SERVICE_DONE;
    for (uint32_t i = 0; i < txn->then_count && outcome == SERVICE_DONE; i++) {
        outcome = encode_operation(s, &txn->then[i], &w, ret_name);
    }
    for (uint32_t i = 0; i < txn->otherwise_count && outcome == SERVICE_DONE; i++) {
        outcome = encode_operation(s, &txn->otherwise[i], &w, ret_name);
    }
    *ret_body = bytes_of(w.data, w.size);
    return outcome == SERVICE_DONE && w.failed ? SERVICE_TOO_LARGE : outcome;
}

void encode_free(struct service *s)
{
    if (s->txn_body != NULL) {
        table_free(s, s->txn_body, s->batch_bytes, 1);
    }
}
