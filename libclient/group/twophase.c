/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase.c -- the client's side of a cross-cell transaction: one whose top-level names may be
 * stored in different cells.
 *
 * The client sends the transaction to one of these cells, the coordinator, whose master runs the
 * two-phase commit.  The request's `home` identifies the coordinator by one of the transaction's
 * names, and the call is routed by that name.  Any of the cells would be correct.  All clients
 * choose the one with the lowest id, so that competing transactions conflict at that cell before
 * they hold up any names in other cells.
 *
 * A single write whose guard (a lock that must be held for the write to take effect) is under a
 * different top-level name is also sent as such a transaction.
 */
#include "libclient/group/internal.h"

#include <stdlib.h>

/* --------------------------------------- the top-level names of a transaction */

static bool have_same_top(struct bytes a, struct bytes b)
{
    return bytes_equal(group_top_of(a), group_top_of(b));
}

/* Returns true if no earlier path in the transaction has the same first component as `name`.  `end`
 * is the position of the iterator just after it has yielded `name`. */
static bool is_first_of_top(const struct wire_request *txn, struct bytes name, uint32_t end)
{
    struct bytes other;
    uint32_t at = 0;
    while (wire_txn_next_name(txn, &at, &other) && !have_same_top(name, other)) {
    }
    return at == end;
}

bool request_next_top(const struct wire_request *txn, uint32_t *at, struct bytes *ret_name)
{
    while (wire_txn_next_name(txn, at, ret_name)) {
        if (is_first_of_top(txn, *ret_name, *at)) {
            return true;
        }
    }
    return false;
}

bool request_needs_twophase(const struct wire_request *r)
{
    if (r->method != OP_NODE_TXN) {
        return false;
    }
    struct bytes first, name;
    uint32_t at = 0;
    if (!wire_txn_next_name(r, &at, &first)) {
        return false;
    }
    bool differs = false;
    while (wire_txn_next_name(r, &at, &name)) {
        if (!group_is_sharded(group_top_of(name))) {
            return false;
        }
        differs = differs || !have_same_top(first, name);
    }
    return differs && group_is_sharded(group_top_of(first));
}

bool request_guard_needs_twophase(const struct wire_request *r)
{
    return r->guard.path.data != NULL && !have_same_top(r->name, r->guard.path) &&
           group_is_sharded(group_top_of(r->name)) &&
           group_is_sharded(group_top_of(r->guard.path));
}

/* --------------------------------------------------- choosing the coordinator */

struct bytes twophase_call_coordinating_name(const struct call *c)
{
    struct bytes chosen = route_name(c), name;
    if (group_map_of(c->engine) == NULL) {
        return chosen;
    }
    uint64_t lowest = 0;
    for (uint32_t at = 0; request_next_top(&c->request, &at, &name);) {
        const uint64_t id = route_cell_of_name(c->engine->group, name)->id;
        if (lowest == 0 || id < lowest) {
            lowest = id;
            chosen = name;
        }
    }
    return chosen;
}

bool twophase_call_try_next_coordinator(struct call *c)
{
    const struct bytes refused = route_name(c);
    struct bytes name;
    uint32_t at = 0;
    while (request_next_top(&c->request, &at, &name) && !have_same_top(name, refused)) {
    }
    if (!request_next_top(&c->request, &at, &name)) {
        return false;
    }
    c->request.txn.coordinating_name = name;
    return true;
}

/* ---------------------------------- the client's sessions at the participants */

/* Returns whether a write's guard (its condition that a lock is held) requires the caller's own
 * session to be the holder, as opposed to naming a fencing token. */
static bool is_own_lock(const struct lease_guard *guard)
{
    return guard->path.data != NULL && guard->token == 0;
}

static bool depend_on_session(const struct wire_request *operations, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (is_own_lock(&operations[i].guard)) {
            return true;
        }
    }
    return false;
}

static bool needs_sessions(const struct wire_request *request)
{
    for (uint32_t i = 0; i < request->txn.conditions_count; i++) {
        if (is_own_lock(&request->txn.conditions[i].guard)) {
            return true;
        }
    }
    return depend_on_session(request->txn.then, request->txn.then_count) ||
           depend_on_session(request->txn.otherwise, request->txn.otherwise_count);
}

/* Adds the client's open sessions at other cells to a cross-cell transaction, if its participants
 * need them.  They do if the transaction is conditional on a lock that the client holds, or deletes
 * a locked node, which only the holder may do.  The sessions at all other cells are added, since
 * the coordinator may know better than the client which cell stores a name. */
void twophase_call_add_sessions(struct call *c)
{
    struct wire_partner *partners = c->engine->group->txn_sessions;
    uint32_t count = 0;
    if (c->session == NULL || !(deletion_may_end_locks(c) || needs_sessions(&c->request))) {
        return;
    }
    FOR_EACH_CELL_SESSION(cs, program_session(c->session))
    {
        const struct group_cell *cell = cell_of_engine(cs->engine);
        if (cs != c->session && cs->state != LOCKD_OPENING && cell != NULL) {
            partners[count++] = (struct wire_partner){
                .cell = cell->id,
                .session = cs->id,
                .secret = {.chars = cs->secret, .size = sizeof cs->secret}};
        }
    }
    c->request.txn.partners = partners;
    c->request.txn.partners_count = count;
    if (!c->maybe_executed || c->opened_count == 0) {
        c->opened_count = program_session(c->session)->group_session.opened_count;
    }
}

static bool any_omits(const struct list *calls, const struct lockd_session *omitted)
{
    for (const struct list *at = calls->next; at != calls; at = at->next) {
        const struct call *c = LIST_ELEMENT(at, const struct call, at);
        if (c->opened_count != 0 && c->opened_count < omitted->cell_session.opened_number &&
            call_maybe_received(c)) {
            return true;
        }
    }
    return false;
}

bool twophase_omits_session(const struct lockd_session *omitted)
{
    FOR_EACH_CELL_SESSION(cs, omitted->cell_session.parent)
    {
        const struct call_queue *q = &cs->queue;
        if (any_omits(&q->sent, omitted) || any_omits(&q->paused, omitted) ||
            any_omits(&q->unsent, omitted)) {
            return true;
        }
    }
    return false;
}

/* ------------------------------------- the results of a committed transaction */

/* Corrects the revision in an operation's result, if the operation may have run in a cell other
 * than the coordinator.  The result arrives with the coordinator's revision, which may be higher
 * than any in the node's cell.  The program must not start a watch from such a revision.  So the
 * result gets the node's own revision instead, or 0 if that is unknown. */
static void localize(const struct call *c, const struct wire_request *operation,
                     struct lockd_answer *result)
{
    if (!have_same_top(operation->name, route_name(c))) {
        result->revision = result->has_stat ? result->stat.revision : 0;
    }
}

void twophase_call_committed(struct call *c, uint64_t now_ms,
                             const struct wire_request *operations, uint32_t count)
{
    for (size_t i = 0; i < c->answer->public.results_count; i++) {
        localize(c, &operations[i], (struct lockd_answer *)c->answer->public.results[i]);
    }
    unapplied_note(c, now_ms, operations, count);
}

/* ------------------------------------------------------ refusals and timeouts */

/* Returns whether the reply may be from a version of lockd that predates cross-cell transactions.
 * Such a cell refuses the request's new parameters while parsing, with only the generic error for
 * invalid parameters. */
static bool may_be_from_older_build(const struct wire_reply *reply)
{
    return reply->error == WIRE_INVALID_PARAMS && !reply->has_position;
}

bool twophase_call_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    /* If a refusal has no log position, it didn't go through the log.  So it doesn't reveal whether
     * an earlier, unanswered attempt was committed. */
    const bool settles_nothing = reply->error != WIRE_OK && !reply->has_position &&
                                 c->maybe_executed && error_is_outcome(reply->error);
    if (settles_nothing) {
        call_explain_refusal(c, reply->message);
        call_end(c, now_ms, LOCKD_E_UNKNOWN);
        return true;
    }
    if (may_be_from_older_build(reply)) {
        char refusal[sizeof c->answer->detail];
        answer_detail(c->answer, reply->message);
        JOIN(refusal, c->answer->detail);
        JOIN(c->answer->detail, refusal, "; if the cell ", c->engine->cell,
             " runs an older lockd, in which a request stays within one top-level directory, ",
             "upgrade all cells of the group");
        c->answer->public.unsupported = wire_is_unsupported(reply);
        call_end(c, now_ms, LOCKD_E_INVALID);
        return true;
    }
    return false;
}

void twophase_call_timed_out(struct call *c)
{
    const struct engine *e = c->engine;
    if (!request_needs_twophase(&c->request) || !call_maybe_received(c) ||
        c->answer->detail[0] != 0) {
        return;
    }
    if (c->state == CALL_SENT) {
        JOIN(c->answer->detail, "the cell ", e->cell,
             " hasn't answered in time; it may be waiting for another cell of the transaction");
    } else {
        JOIN(c->answer->detail, "the cell ", e->cell, " hasn't answered",
             e->trouble[0] != 0 ? ": " : "", e->trouble);
    }
}

/* -------------------------------- single writes that are sent as transactions */

/* Handles the reply for a single write that was sent as a transaction.  Converts it into the answer
 * that a plain write would have received. */
static void on_write_succeeded(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    if (!reply->succeeded || reply->results_count != 1) {
        call_reply_malformed(c, now_ms, "the reply to node.txn lacks the result of the write");
        return;
    }
    const struct wire_result *result = &reply->results[0];
    struct wire_reply plain = *reply;
    plain.method = c->wrapped->method;
    plain.succeeded = false;
    plain.results_count = 0;
    plain.has_stat = result->has_stat;
    plain.stat = result->stat;
    plain.created = result->created && plain.method == OP_NODE_PUT;
    plain.name = result->name;
    unapplied_note(c, now_ms, c->wrapped, /* count= */ 1);
    c->answer = answer_fill(c->answer, LOCKD_OK, &plain);
    localize(c, c->wrapped, &c->answer->public);
    call_end(c, now_ms, c->answer->public.rc);
}

/* Removes the prefix "then[0], NAME: " from a transaction's error message, because the program
 * requested a single write and knows of no transaction.  NAME may have any "/ls/<cell>/"
 * prefix. */
static struct bytes without_operation_prefix(struct bytes message,
                                             struct bytes name)
{
    static const char prefix[] = "then[0], ";
    const size_t size = sizeof prefix - 1;
    if (message.size < size || memcmp(message.chars, prefix, size) != 0) {
        return message;
    }
    const struct bytes rest = route_path_of(
        (struct bytes){.chars = message.chars + size, .size = message.size - size});
    const struct bytes path = route_path_of(name);
    if (rest.size < path.size + 2 || memcmp(rest.data, path.data, path.size) != 0 ||
        memcmp(rest.data + path.size, ": ", 2) != 0) {
        return message;
    }
    return bytes_of(rest.data + path.size + 2, rest.size - path.size - 2);
}

static void on_write_failed(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                            const struct wire_reply *reply)
{
    struct wire_reply plain = *reply;
    plain.refused_part = (struct bytes){.chars = NULL};
    plain.message = without_operation_prefix(
        reply->message, rc == LOCKD_E_NOT_HELD ? c->wrapped->guard.path : c->wrapped->name);
    call_end_with(c, now_ms, rc, &plain);
}

static const struct call_kind wrapped_write = {.succeeded = on_write_succeeded,
                                               .failed = on_write_failed};

/* Turns a write into a transaction if it requires a lock that may be in another cell.  If memory
 * runs out, the write is sent unchanged, and the cell refuses it. */
void twophase_call_wrap(struct call *c)
{
    if (c->kind != &call_plain || !request_guard_needs_twophase(&c->request) ||
        call_maybe_received(c)) {
        return;
    }
    c->wrapped = malloc(sizeof *c->wrapped);
    if (c->wrapped == NULL) {
        return;
    }
    call_acknowledge(c);
    *c->wrapped = c->request;
    c->request = request_for(OP_NODE_TXN, /* name= */ NULL);
    c->request.txn.then = c->wrapped;
    c->request.txn.then_count = 1;
    c->kind = &wrapped_write;
}

/* Resends a refused write as a transaction, with a new request number.  This applies if the write
 * requires a lock in a different top-level directory, and the cell refused it for that reason.
 * Does nothing if a later command for the write's top-level directory is queued, because that
 * command would overtake the write. */
bool twophase_call_wrap_refused(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    if (reply->error != WIRE_BAD_NAME || c->kind != &call_plain || c->maybe_executed ||
        !request_guard_needs_twophase(&c->request) || name_fifo_has_later(c) ||
        (c->session != NULL && !session_usable(program_session(c->session)))) {
        return false;
    }
    call_detach(c);
    if (c->fifo_entries != NULL) {
        name_fifo_detach(c);
    }
    if (group_prepare(c) && c->wrapped != NULL) {
        call_begin(c, c->deadline_ms);
    } else {
        call_end(c, now_ms, LOCKD_E_NO_MEMORY);
    }
    return true;
}
