/* SPDX-License-Identifier: Apache-2.0
 *
 * exceeded.c -- see exceeded.h.
 */
#include "lockd/core/base/exceeded.h"

#include "lease/twophase/message.h"
#include "lockd/core/requests/txn.h"

#include "paxos/base/pure.h"

/* Many waits of a session can end at once, and leave more outcomes than its client could foresee.
 * The client receives them before the refusal, so its retry acknowledges them. */
enum { OUTCOMES_RETRY_MS = 1 };

static void set_both(struct service *s, struct service_reply *reply, enum service_limit limit,
                     uint64_t value, uint64_t bytes)
{
    struct service_exceeded *exceeded = keep_bytes(s, sizeof *exceeded);
    *exceeded = (struct service_exceeded){.limit = limit, .value = value, .bytes = bytes};
    reply->exceeded = exceeded;
}

void exceeded_set(struct service *s, struct service_reply *reply, enum service_limit limit,
                  uint64_t value)
{
    set_both(s, reply, limit, value, /* bytes= */ 0);
}

/* ----------------------------------------------------------------- commands */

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

void exceeded_by_command(struct service *s, const struct lease_command *command,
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
        set_both(s, reply, SERVICE_LIMIT_TWOPHASE_SPACE, s->config.limits.nodes,
                 s->config.limits.content_bytes);
    } else if (reply->rc == LEASE_LIMIT) {
        find_count(s, command, reply);
    }
}

/* ----------------------------------------------------------------- requests */

void exceeded_by_queue(struct service *s, struct service_reply *reply)
{
    if (operation_is(reply->op, OP_IS_READ)) {
        exceeded_set(s, reply, SERVICE_LIMIT_READ_QUEUE, s->config.reads_max);
    } else if (operation_is(reply->op, OP_IS_NUMBERED) || reply->op == OP_SESSION_OPEN) {
        set_both(s, reply, SERVICE_LIMIT_COMMAND_QUEUE, s->config.queue_commands_max,
                 s->config.queue_bytes_max);
    }
}

void exceeded_by_name(struct service *s, struct bytes name, struct service_reply *reply)
{
    enum { BEFORE_PATH = 3 }; /* Slashes in "/ls/CELL/". */
    size_t slashes = 0, path = 0, component = 0;
    for (size_t i = 0; i < name.size && component <= LEASE_COMPONENT_MAX; i++) {
        path += slashes >= BEFORE_PATH;
        slashes += name.data[i] == '/';
        component = name.data[i] == '/' ? 0 : component + 1;
    }
    if (component > LEASE_COMPONENT_MAX) {
        exceeded_set(s, reply, SERVICE_LIMIT_COMPONENT, LEASE_COMPONENT_MAX);
    } else if (path > LEASE_PATH_MAX) {
        exceeded_set(s, reply, SERVICE_LIMIT_PATH, LEASE_PATH_MAX);
    } else if (slashes >= BEFORE_PATH + LEASE_DEPTH_MAX) {
        exceeded_set(s, reply, SERVICE_LIMIT_DEPTH, LEASE_DEPTH_MAX);
    }
}
