/* SPDX-License-Identifier: Apache-2.0
 *
 * explain.c -- see explain.h.
 */
#include "lockd/core/requests/explain.h"

#include "lease/twophase/message.h"
#include "lockd/core/base/exceeded.h"

#include "paxos/base/pure.h"

/* Many waits of a session can end at once, and leave more outcomes than its client could foresee.
 * The client receives them before the refusal, so its retry acknowledges them. */
enum { OUTCOMES_RETRY_MS = 1 };

/* ------------------------------------------------------------- transactions */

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

/* Was the transaction in this reply refused because of one of its GETs? */
static bool txn_refused_get(const struct service_reply *reply)
{
    const struct lease_command txn = {.txn_body = reply->txn_body};
    struct lease_command refused;
    return reply->results.size > 0 && results_fit(reply->txn_body, reply->results) &&
           find_refused(&txn, reply->results, &refused) && refused.type == LEASE_CMD_GET;
}

/* ------------------------------------------------------------------- limits */

/* Transactions and reservations add to the counts, so neither need be at its limit.  The one
 * that is nearer to it has refused the command. */
static void find_space(struct service *s, const struct lease_command *c,
                       struct service_reply *reply)
{
    const struct lease_limits *limits = &s->config.limits;
    const struct lease_counts counts = lease_counts(s->state);
    const uint64_t bytes = counts.content_bytes + c->content.size + c->txn_body.size;
    if (bytes > limits->content_bytes || (double)bytes / (double)limits->content_bytes >
                                             (double)counts.nodes / (double)limits->nodes) {
        exceeded_set(s, reply, SERVICE_LIMIT_CONTENT, limits->content_bytes);
    } else {
        exceeded_set(s, reply, SERVICE_LIMIT_NODES, limits->nodes);
    }
}

static void find_count(struct service *s, const struct lease_command *c,
                       struct service_reply *reply)
{
    const struct lease_limits *limits = &s->config.limits;
    const struct lease_counts counts = lease_counts(s->state);
    const bool acquires = c->type == LEASE_CMD_ACQUIRE;
    struct lease_session session;
    struct lease_stat stat;
    struct bytes content;
    if (c->type == LEASE_CMD_SESSION_OPEN) {
        exceeded_set(s, reply, SERVICE_LIMIT_SESSIONS, limits->sessions);
    } else if (c->type == LEASE_CMD_OPEN && counts.opens >= limits->opens) {
        exceeded_set(s, reply, SERVICE_LIMIT_OPENS, limits->opens);
    } else if (acquires && counts.held + counts.delayed + counts.waiting >= limits->claims) {
        exceeded_set(s, reply, SERVICE_LIMIT_CLAIMS, limits->claims);
    } else if (acquires && lease_session_get(s->state, c->session, &session) &&
               session.waiting >= LEASE_WAITING_MAX) {
        exceeded_set(s, reply, SERVICE_LIMIT_WAITS, LEASE_WAITING_MAX);
    } else if (acquires && lease_get(s->state, c->path, &stat, &content) == LEASE_OK) {
        exceeded_set(s, reply, SERVICE_LIMIT_WAITERS, limits->waiters);
    } else {
        find_space(s, c, reply);
    }
}

static void find_outcomes(struct service *s, const struct lease_command *c,
                          struct service_reply *reply)
{
    struct lease_session session;
    if (lease_command_is_txn(c) && lease_session_get(s->state, c->session, &session) &&
        session.results < LEASE_OUTCOMES_MAX) {
        exceeded_set(s, reply, SERVICE_LIMIT_RESULTS, LEASE_RESULTS_BYTES_MAX);
    } else {
        exceeded_set(s, reply, SERVICE_LIMIT_OUTCOMES, LEASE_OUTCOMES_MAX);
    }
}

void explain_limit(struct service *s, const struct lease_command *command,
                   struct service_reply *reply)
{
    const bool is_twophase = command == NULL || command->type == LEASE_CMD_TWOPHASE_START;
    if (reply->rc == LEASE_OUTCOMES_FULL && command != NULL) {
        find_outcomes(s, command, reply);
        reply->retry_ms = OUTCOMES_RETRY_MS;
    } else if (reply->rc == LEASE_TOO_LARGE && txn_refused_get(reply)) {
        exceeded_set(s, reply, SERVICE_LIMIT_READS, LEASE_TXN_READS_MAX);
    } else if (reply->rc == LEASE_TOO_LARGE && is_twophase) {
        exceeded_set(s, reply, SERVICE_LIMIT_SHARE, TWOPHASE_SHARE_MAX);
    } else if (reply->rc == LEASE_LIMIT && txn_refused_get(reply)) {
        exceeded_set(s, reply, SERVICE_LIMIT_ENTRY_READS, LEASE_ENTRY_READS_MAX);
    } else if (reply->rc == LEASE_LIMIT && is_twophase) {
        exceeded_set_both(s, reply, SERVICE_LIMIT_TWOPHASE_SPACE, s->config.limits.nodes,
                          s->config.limits.content_bytes);
    } else if (reply->rc == LEASE_LIMIT) {
        find_count(s, command, reply);
    }
}

/* ------------------------------------------------------------------- quotas */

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

/* ------------------------------------------------------------------ replies */

void explain_outcome(struct service *s, const struct lease_command *command,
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
        explain_limit(s, command, reply);
    }
}
