/* SPDX-License-Identifier: Apache-2.0 */
#include "lockd/core/requests/txn.h"

#include "lockd/core/access/access.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/exceeded.h"
#include "lockd/core/requests/reads.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* -------------------------------------------------------------- kept memory */

struct kept_bytes {
    struct kept_bytes *next;
    size_t size;
    uint64_t data[]; /* The element type aligns the data for any struct. */
};

void *keep_bytes(struct service *s, size_t size)
{
    struct kept_bytes *kept = table_new(s, 1, sizeof *kept + size);
    kept->next = s->kept;
    kept->size = size;
    s->kept = kept;
    return kept->data;
}

struct bytes keep_copy(struct service *s, struct bytes bytes)
{
    uint8_t *copy = bytes.size == 0 ? NULL : keep_bytes(s, bytes.size);
    if (copy != NULL) {
        memcpy(copy, bytes.data, bytes.size);
    }
    return bytes_of(copy, bytes.size);
}

void kept_recycle(struct service *s)
{
    while (s->kept != NULL) {
        struct kept_bytes *kept = s->kept;
        s->kept = kept->next;
        table_free(s, kept, 1, sizeof *kept + kept->size);
    }
}

void txn_free(struct service *s)
{
    kept_recycle(s);
    if (s->txn_body != NULL) {
        table_free(s, s->txn_body, s->batch_bytes, 1);
    }
}

/* ----------------------------------------------------------------- requests */

bool guard_path(const struct service *s, const struct lease_guard *named,
                struct lease_guard *ret_guard)
{
    *ret_guard = *named;
    return named->path.data == NULL ||
           (name_path(s, named->path, /* prefix= */ false, &ret_guard->path) &&
            (ret_guard->path.data != NULL ||
             (ret_guard->path.data = named->path.data) != NULL));
}

static const struct wire_request *operation_at(const struct wire_txn *txn, uint32_t index)
{
    return index < txn->then_count ? &txn->then[index] : &txn->otherwise[index - txn->then_count];
}

static bool needs_ephemeral_level(const struct wire_request *request)
{
    bool needs = request->parents || request->replace ||
                 (request->method == OP_LOCK_ACQUIRE && request->ephemeral);
    if (request->method == OP_NODE_TXN) {
        const struct wire_txn *txn = &request->txn;
        for (uint32_t i = 0; i < txn->then_count + txn->otherwise_count; i++) {
            needs = needs || operation_at(txn, i)->parents;
        }
    }
    return needs;
}

bool needs_newer_members(const struct service *s, const struct wire_request *request)
{
    if (request->method == OP_SESSION_BIND) {
        return s->level < PAXOS_LEVEL_GROUPS;
    }
    if (request->method == OP_SESSION_END) {
        return s->level < PAXOS_LEVEL_ENDING;
    }
    if (s->level < PAXOS_LEVEL_EPHEMERAL && needs_ephemeral_level(request)) {
        return true;
    }
    return LEASE_COMMAND_VERSION - s->versions_back < LEASE_VERSION_TRANSACTIONS &&
           (request->method == OP_NODE_TXN || request->guard.path.data != NULL ||
            request->ttl_ms != 0 || request->sequential || request->places != 0 ||
            request->sets_quota ||
            (request->kind == LEASE_DIRECTORY &&
             (request->method == OP_NODE_PUT || request->content.size > 0)));
}

bool txn_grows(const struct service *s, const struct wire_request *request)
{
    const struct wire_txn *txn = &request->txn;
    for (uint32_t i = 0; i < txn->then_count + txn->otherwise_count; i++) {
        const struct wire_request *operation = operation_at(txn, i);
        if ((operation_is(operation->method, OP_GROWS) &&
             !access_may_revoke(s, request->caller.principal, operation)) ||
            (operation->method == OP_NODE_GET && request->session != 0)) {
            return true;
        }
    }
    return false;
}

enum { CHANGED_MAX = 1024 * 1024 }; /* A command of this weight fills an entry. */

/* A short command can create or delete many directories or claims.  Each costs a row, and an event
 * with its path. */
static uint64_t parents_bytes(const struct service *s, const struct lease_command *command)
{
    enum { DIRECTORY_BYTES = 256 };
    const uint64_t directories = command->parents ? lease_missing_parents(s->state, command->path)
                                                  : lease_further_deletions(s->state, command);
    return directories * (DIRECTORY_BYTES + command->path.size);
}

uint16_t txn_reads_kib(const struct service *s, const struct lease_command *command)
{
    if (!lease_command_is_txn(command)) {
        return (uint16_t)(min_of(parents_bytes(s, command), CHANGED_MAX) / 1024);
    }
    struct lease_txn_reader body = lease_txn_reader_of(command);
    uint64_t changed = 0;
    uint64_t size = lease_stored_results(s->state, command->session, command->request);
    for (uint32_t i = 0; i < body.conditions; i++) {
        struct lease_condition condition;
        lease_next_condition(&body, &condition);
    }
    for (uint32_t i = 0; i < body.then + body.otherwise; i++) {
        struct lease_command operation;
        struct lease_stat stat;
        struct bytes content;
        lease_next_operation(&body, &operation);
        if (operation.type == LEASE_CMD_GET &&
            lease_get(s->state, operation.path, &stat, &content) == LEASE_OK) {
            size += content.size;
        }
        changed += parents_bytes(s, &operation);
    }
    /* Cap the estimate at the limit, because a transaction that would return more is refused. */
    return (uint16_t)((min_of(size, LEASE_TXN_READS_MAX) + min_of(changed, CHANGED_MAX)) / 1024);
}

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
    if (commands_too_large(request)) {
        return SERVICE_TOO_LARGE;
    }
    struct lease_command operation;
    commands_make(request, path, &operation);
    operation.guard = guard;
    lease_operation_encode(&operation, w);
    return SERVICE_DONE;
}

enum service_outcome txn_encode(struct service *s, const struct wire_request *request,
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

/* ------------------------------------------------------------------ replies */

/* Returns whether the results match the numbers of conditions and operations in the encoded
 * transaction.  A client may reuse an old request id for a different transaction.  It then
 * receives the old outcome, whose results don't apply to the new operations. */
static bool results_fit(struct bytes encoded, struct bytes results)
{
    const struct lease_command txn = {.txn_body = encoded};
    const struct lease_txn_reader body = lease_txn_reader_of(&txn);
    const struct lease_txn_result result = lease_txn_result(results);
    const uint32_t operations = result.succeeded ? body.then : body.otherwise;
    switch (result.refused) {
    case LEASE_SECTION_NONE:
        return result.count == operations;
    case LEASE_SECTION_IF:
        return result.index < body.conditions;
    case LEASE_SECTION_THEN:
        return result.index < body.then;
    case LEASE_SECTION_ELSE:
        return result.index < body.otherwise;
    }
    return false;
}

/* Finds the operation that caused a transaction's refusal.  Returns false if no operation did. */
static bool find_refused(const struct lease_command *txn, struct bytes results,
                         struct lease_command *ret_operation)
{
    const struct lease_txn_result result = lease_txn_result(results);
    if (results.size == 0 || result.refused < LEASE_SECTION_THEN) {
        return false;
    }
    struct lease_txn_reader body = lease_txn_reader_of(txn);
    struct lease_condition condition;
    for (uint32_t i = 0; i < body.conditions; i++) {
        lease_next_condition(&body, &condition);
    }
    uint32_t skipped = result.index + (result.refused == LEASE_SECTION_ELSE ? body.then : 0);
    do {
        lease_next_operation(&body, ret_operation);
    } while (skipped-- > 0);
    return true;
}

bool txn_refused_get(const struct service_reply *reply)
{
    const struct lease_command txn = {.txn_body = reply->txn_body};
    struct lease_command refused;
    return reply->results.size > 0 && results_fit(reply->txn_body, reply->results) &&
           find_refused(&txn, reply->results, &refused) && refused.type == LEASE_CMD_GET;
}

/* Finds the quota that refused the command.  For a retry, whose stored outcome doesn't name the
 * quota, finds one that would refuse the same operation now.  Returns false if there is none
 * any more. */
static bool find_quota(const struct service *s, const struct lease_command *command,
                       struct bytes results, struct lease_quota *ret_quota)
{
    struct lease_command refused = *command;
    return lease_quota_refusing(s->state, ret_quota) ||
           ((!lease_command_is_txn(command) || find_refused(command, results, &refused)) &&
            lease_quota_forbidding(s->state, refused.path, refused.principal,
                                   refused.content.size, ret_quota));
}

/* Adds the refusing quota to the reply.  The quota's principal is copied, because a later
 * command in the same turn may remove the quota. */
static void explain_quota(struct service *s, const struct lease_command *command,
                          struct service_reply *reply)
{
    struct lease_quota *quota = keep_bytes(s, sizeof *quota);
    if (!find_quota(s, command, reply->results, quota)) {
        return;
    }
    if (quota->principal.size > 0) {
        quota->principal = keep_copy(s, quota->principal);
    }
    reply->quota = quota;
}

void txn_explain(struct service *s, const struct lease_command *command,
                 const struct lease_result *result, struct service_reply *reply)
{
    if (lease_command_is_txn(command)) {
        reply->txn_body = lease_full_txn_body(command);
        if (result->results.size > 0 && results_fit(reply->txn_body, result->results)) {
            reply->results = keep_copy(s, result->results);
        }
    } else if (command->type == LEASE_CMD_CREATE && command->sequential) {
        reply->numbered = command->path;
    } else if (command->type == LEASE_CMD_ACQUIRE && result->rc == LEASE_OTHER_PLACES) {
        reply->places = lease_places(s->state, command->path);
    }
    /* Don't look for the quota of a cross-cell transaction, because another cell's quota may
     * have refused it. */
    if (result->rc == LEASE_QUOTA &&
        (command->type != LEASE_CMD_TWOPHASE_START || command->twophase.number == 0)) {
        explain_quota(s, command, reply);
    } else if (result->rc != LEASE_OK) {
        exceeded_by_command(s, command, reply);
    }
}
