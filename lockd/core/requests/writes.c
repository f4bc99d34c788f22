/* SPDX-License-Identifier: Apache-2.0
 *
 * writes.c -- see writes.h.
 */
#include "lockd/core/requests/writes.h"

#include "lockd/core/access/access.h"
#include "lockd/core/access/budgets.h"
#include "lockd/core/access/shortage.h"
#include "lockd/core/base/exceeded.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/base/names.h"
#include "lockd/core/base/read_queue.h"
#include "lockd/core/base/resumption.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/requests/encode.h"
#include "lockd/core/sessions/locks.h"
#include "lockd/core/sessions/sessions.h"

#include "paxos/base/pure.h"

/* ------------------------------------------------------------------- checks */

/* Refuses what no state could accept.  There is no session 0.  Request ids begin at 1, so
 * request 0 counts as acknowledged.  Closing a node requires its instance. */
static enum lease_rc check_write(const struct wire_request *request)
{
    if (request->session == 0 && operation_is(request->method, OP_IS_OWNED)) {
        return LEASE_NO_SESSION;
    }
    if (request->session != 0 && request->request == 0) {
        return LEASE_ACKNOWLEDGED;
    }
    return request->method == OP_NODE_CLOSE && request->if_instance == LEASE_ANY
               ? LEASE_STALE_INSTANCE
               : LEASE_OK;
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

/* Does the request need a command that some replicas of the cell don't support yet? */
static bool needs_newer_members(const struct service *s, const struct wire_request *request)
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

/* May a transaction need more space?  A GET within a session counts, because its result is stored
 * until the client acknowledges it.  A revocation doesn't. */
static bool txn_grows(const struct service *s, const struct wire_request *request)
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

/* Is there no such node?  An earlier command that isn't applied yet may delete it, but a new
 * node for a lock is small. */
static bool is_missing(const struct service *s, struct bytes path)
{
    struct lease_stat stat;
    struct bytes content;
    return lease_get(s->state, path, &stat, &content) == LEASE_NO_NODE;
}

/* Which shortages forbid the request?  None forbids one that frees space or takes a right away, or
 * that clients need to keep their sessions, locks and open nodes. */
static unsigned forbidden_by(const struct service *s, const struct wire_request *request,
                             struct bytes path)
{
    const enum operation op = request->method;
    const bool creates = op == OP_NODE_OPEN ? request->kind != LEASE_KIND_NONE : request->create;
    if (access_may_revoke(s, request->caller.principal, request)) {
        return 0;
    }
    const bool grows = operation_is(op, OP_GROWS) || request->replace ||
                       (op == OP_NODE_TXN && txn_grows(s, request)) ||
                       (creates && operation_is(op, OP_MAY_GROW) && is_missing(s, path));
    if (hook_needs_space(s, request, path, grows)) {
        return PAXOS_DISK_LOW | PAXOS_MEMORY_LOW;
    }
    if (shortage_counts_acls(s, request)) {
        return PAXOS_MEMORY_LOW;
    }
    return operation_is(op, OP_NEEDS_RESERVE) ? PAXOS_DISK_CRITICAL | PAXOS_MEMORY_CRITICAL : 0;
}

/* False: the request is answered, or will be. */
static bool admit(struct service *s, const struct wire_request *request, struct bytes path)
{
    if (request_is_too_large(request)) {
        reply_to(s, request, SERVICE_TOO_LARGE);
        return false;
    }
    if (s->epoch == 0 || s->closing) {
        reply_to(s, request, SERVICE_NOT_MASTER);
        return false;
    }
    if (hook_redirects_write(s, request, path)) {
        return false;
    }
    if (s->cell_shortages != 0 && shortage_refuses(s, request, forbidden_by(s, request, path))) {
        return false;
    }
    if (request->method != OP_SESSION_OPEN && request->session != 0 && session_denies(s, request)) {
        read_denied(s, s->now_ms, request);
        return false;
    }
    if (needs_newer_members(s, request)) {
        reply_to(s, request, SERVICE_NOT_POSSIBLE)->members_rc = PAXOS_OLD_LEVEL;
        return false;
    }
    return true;
}

/* ------------------------------------------------------ the path of a write */

/* False: the request is refused, for one of its names or for its size. */
static bool build(struct service *s, const struct wire_request *request, struct bytes path,
                  struct lease_command *ret_command)
{
    encode_command(request, path, ret_command);
    commands_stamp(s, ret_command);
    enum service_outcome outcome = SERVICE_DONE;
    struct bytes refused = request->guard.path;
    if (!guard_path(s, &request->guard, &ret_command->guard)) {
        outcome = SERVICE_BAD_NAME;
    } else if (request->method == OP_NODE_TXN) {
        outcome = encode_txn(s, request, &ret_command->txn_body, &refused);
    }
    if (outcome == SERVICE_BAD_NAME) {
        name_refuse(s, request, refused, /* quote= */ true);
    } else if (outcome != SERVICE_DONE) {
        /* The request is borrowed only for this call. */
        struct service_reply *reply = reply_to(s, request, outcome);
        reply->refused_path = keep_copy(s, refused);
        exceeded_by_name(s, refused, reply);
    }
    return outcome == SERVICE_DONE;
}

static void open_session(struct service *s, const struct wire_request *request,
                         const struct lease_command *open)
{
    if (!budgets_admit_session(s, open, request->caller.identified)) {
        /* The same final error as from the state machine. */
        exceeded_set(s,
                     reply_from_state(s, request->caller.client, request->caller.tag,
                                      request->method, LEASE_LIMIT),
                     service_has_no_right(s, open->principal) ? SERVICE_LIMIT_NO_RIGHT
                                                              : SERVICE_LIMIT_SESSION_SHARE,
                     s->config.limits.sessions);
    } else if (commands_queue(s, request, open) != QUEUE_REFUSED) {
        budgets_session_queued(s, open);
    }
}

void write_request(struct service *s, const struct wire_request *request, struct bytes path)
{
    struct lease_command command;
    if (!admit(s, request, path) || !build(s, request, path, &command) ||
        hook_takes_command(s, request, &command)) {
        return;
    }
    if (request->method == OP_SESSION_OPEN) {
        open_session(s, request, &command);
    } else if (request->method != OP_LOCK_ACQUIRE || !locks_join(s, request, &command)) {
        commands_queue(s, request, &command);
    }
}

void write_numbered(struct service *s, const struct wire_request *request, struct bytes path)
{
    const enum lease_rc rc = check_write(request);
    if (rc != LEASE_OK) {
        refuse_request(s, request, rc);
    } else if (s->interrupted.count > 0 && !resumption_admits(s, request)) {
        reply_to(s, request, SERVICE_NOT_MASTER);
    } else {
        write_request(s, request, path);
    }
}
