/* SPDX-License-Identifier: Apache-2.0
 *
 * txn.c -- executes transactions within one cell, and checks guards: the locks that a write
 * requires to be held.
 *
 * A transaction is executed in four steps, of which only the last changes the state:
 *
 *     rights        are checked for all conditions and operations, in both branches
 *     conditions    choose one of the two branches, `then` or `else`
 *     plan          checks each operation of that branch, given the effects of those before it
 *     execution     applies the operations, none of which can be refused any more
 *
 * All changes of a transaction have the same revision. Rights are those from before the
 * transaction.
 *
 * The results are stored with the outcome, so a retry returns the same contents. The master limits
 * the transactions in a log entry so that they return about 1 MiB of content. Otherwise a thousand
 * clients that read a large file could stall all replicas for a second.
 */
#include "lease/machine/txn.h"
#include "lease/machine/machine.h"
#include "lease/state/lock.h"
#include "lease/state/outcome.h"
#include "lease/state/quota.h"
#include "paxos/base/pure.h"

/* ----------------------------------------------------------------- guards */

enum lease_rc guard_check(const struct lease_state *l, const struct lease_guard *guard,
                          const struct session *session)
{
    if (guard->path.data == NULL) {
        return LEASE_OK;
    }
    if (guard->token != 0) {
        const enum lease_rc rc = lease_check_token(l, guard->path, guard->mode, guard->token);
        return rc == LEASE_OK || rc == LEASE_BAD_PATH ? rc : LEASE_NOT_HELD;
    }
    struct node *node = NULL;
    const enum lease_rc rc = node_find(l, guard->path, &node);
    if (rc == LEASE_BAD_PATH) {
        return rc;
    }
    return rc == LEASE_OK && session != NULL && session_holds(session, node->record.key.id)
               ? LEASE_OK
               : LEASE_NOT_HELD;
}

/* A guard with a fencing token reveals whether another session holds the lock, so it needs the
 * right to read the lock's node. A guard on the session's own lock needs no right. */
enum lease_rc guard_check_right(const struct lease_state *l, const struct lease_guard *guard,
                                struct bytes principal, unsigned version,
                                struct granted *granted)
{
    if (guard->path.data == NULL) {
        return LEASE_OK;
    }
    return guard->token == 0
               ? lease_path_check(guard->path)
               : acl_check_path(l, guard->path, principal, LEASE_READ, version, granted);
}

/* -------------------------------------------------------------- conditions */

bool txn_is_met(const struct lease_state *l, const struct lease_condition *c,
                const struct session *session)
{
    if (c->test == LEASE_IF_HELD) {
        return guard_check(l, &c->guard, session) == LEASE_OK;
    }
    struct node *node = NULL;
    const bool exists = node_find(l, c->path, &node) == LEASE_OK;
    const bool locked =
        locks_closed(l) || (exists && node->lock != NULL &&
                            node->lock->held_count + node->lock->delayed_count > 0);
    switch (c->test) {
    case LEASE_IF_EXISTS:
        return exists;
    case LEASE_IF_MISSING:
        return !exists;
    case LEASE_IF_GENERATION:
        return exists ? c->number != 0 && c->number == node->content_generation
                      : c->number == 0;
    case LEASE_IF_INSTANCE:
        return exists && c->number == node_instance(node);
    case LEASE_IF_CONTENT:
        return exists && node_has_content(node) && bytes_equal(c->content, node_content(node));
    case LEASE_IF_LOCKED:
        return locked;
    case LEASE_IF_FREE:
        return !locked;
    case LEASE_IF_HELD:
        break;
    }
    assert(/* a decoded condition has a valid test */ false);
    return false;
}

/* ----------------------------------------------------------------- results */

/* The encoding of a transaction's results:
 *
 *     u8 flags | u8 refused section | u8 index in that section | u8 number of results |
 *     for each result: u8 flags, [stat], [u32 size, content] */
enum { RESULT_SUCCEEDED = 1, RESULT_CREATED = 1, RESULT_STAT = 2, RESULT_CONTENT = 4 };

struct writer txn_begin_results(struct lease_state *l, size_t size)
{
    if (l->results_capacity < size) {
        memory_release(l, l->results, l->results_capacity);
        l->results = memory_allocate(l, size);
        l->results_capacity = (uint32_t)size;
    }
    return writer_over(l->results, size);
}

void txn_end_results(struct lease_state *l, const struct writer *w,
                     struct lease_result *ret_result)
{
    assert(!w->failed);
    l->results_size = (uint32_t)w->size;
    ret_result->results = bytes_of(l->results, l->results_size);
}

void txn_write_head(struct writer *w, bool succeeded, enum lease_section refused,
                    uint32_t index, uint32_t count)
{
    write_u8(w, succeeded ? RESULT_SUCCEEDED : 0);
    write_u8(w, (uint8_t)refused);
    write_u8(w, (uint8_t)index);
    write_u8(w, (uint8_t)count);
}

struct lease_op_result txn_result_of(const struct lease_command *operation,
                                     const struct lease_result *result)
{
    struct bytes content = bytes_of(NULL, 0);
    if (operation->type == LEASE_CMD_GET && result->stat.content_generation > 0) {
        content = result->content.size > 0 ? result->content : bytes_of("", 0);
    }
    return (struct lease_op_result){
        .stat = result->stat, .created = result->created, .content = content};
}

void txn_write_result(struct writer *w, const struct lease_op_result *result)
{
    const bool has_stat = result->stat.instance != 0;
    const bool has_content = result->content.data != NULL;
    write_u8(w, (uint8_t)((result->created ? RESULT_CREATED : 0) |
                          (has_stat ? RESULT_STAT : 0) | (has_content ? RESULT_CONTENT : 0)));
    if (has_stat) {
        stat_encode(&result->stat, w);
    }
    if (has_content) {
        write_bytes(w, result->content);
    }
}

static enum lease_rc refuse(struct lease_state *l, enum lease_rc rc, bool succeeded,
                            enum lease_section section, uint32_t index,
                            struct lease_result *ret_result)
{
    struct writer w = txn_begin_results(l, RESULTS_HEAD);
    txn_write_head(&w, succeeded, section, index, /* count= */ 0);
    txn_end_results(l, &w, ret_result);
    return rc;
}

struct lease_txn_result lease_txn_result(struct bytes results)
{
    struct lease_txn_result result = {.reader = reader_over(results)};
    result.succeeded = read_u8(&result.reader) == RESULT_SUCCEEDED;
    result.refused = (enum lease_section)read_u8(&result.reader);
    result.index = read_u8(&result.reader);
    result.count = read_u8(&result.reader);
    return result;
}

void lease_next_result(struct lease_txn_result *results, struct lease_op_result *ret_result)
{
    const uint8_t flags = read_u8(&results->reader);
    *ret_result = (struct lease_op_result){.created = (flags & RESULT_CREATED) != 0};
    if ((flags & RESULT_STAT) != 0) {
        ret_result->stat = stat_decode(&results->reader);
    }
    if ((flags & RESULT_CONTENT) != 0) {
        ret_result->content = read_bytes(&results->reader);
    }
}

/* ------------------------------------------------------------------ rights */

/* The paths that the operations of one branch have deleted so far. */
struct deleted {
    struct bytes paths[LEASE_TXN_MAX];
    uint32_t count;
};

/* Checks an operation on or below a path that the transaction has deleted before. A node that
 * is created again inherits its directory's ACLs, and so do the nodes created below it. The
 * deleted node's ACLs grant nothing there, so the principal needs the right in the directory,
 * too. */
static enum lease_rc check_recreation(const struct lease_state *l,
                                      const struct lease_command *operation,
                                      const struct deleted *deleted, struct granted *granted)
{
    enum lease_rc rc = LEASE_OK;
    for (uint32_t i = 0; i < deleted->count && rc == LEASE_OK; i++) {
        if (deleted->paths[i].size > 0 &&
            lease_is_at_or_below(operation->path, deleted->paths[i])) {
            struct lease_command in_directory = *operation;
            in_directory.path = lease_directory_of(deleted->paths[i]);
            in_directory.sequential = false;
            rc = machine_check_op(l, &in_directory, granted);
        }
    }
    return rc;
}

/* Rights are checked for both branches, including the one that won't be executed. So a missing
 * right shows up the first time that a transaction is used, and not only when a condition
 * fails. */
enum lease_rc txn_find_denied(const struct lease_state *l, const struct lease_command *c,
                              enum lease_section *ret_section, uint32_t *ret_index)
{
    struct lease_txn_reader body = lease_txn_reader_of(c);
    const unsigned version = lease_command_version(c);
    struct granted granted;
    granted.count = 0;
    enum lease_rc rc = LEASE_OK;
    *ret_section = LEASE_SECTION_IF;
    for (uint32_t i = 0; i < body.conditions && rc == LEASE_OK; i++) {
        struct lease_condition condition;
        lease_next_condition(&body, &condition);
        *ret_index = i;
        rc = condition.test == LEASE_IF_HELD
                 ? guard_check_right(l, &condition.guard, c->principal, version, &granted)
                 : acl_check_path(l, condition.path, c->principal, LEASE_READ, version,
                                  &granted);
    }
    struct deleted deleted;
    deleted.count = 0;
    for (uint32_t i = 0; i < body.then + body.otherwise && rc == LEASE_OK; i++) {
        struct lease_command operation;
        lease_next_operation(&body, &operation);
        *ret_section = i < body.then ? LEASE_SECTION_THEN : LEASE_SECTION_ELSE;
        *ret_index = i < body.then ? i : i - body.then;
        deleted.count = *ret_index == 0 ? 0 : deleted.count;
        rc = machine_check_op(l, &operation, &granted);
        rc = rc == LEASE_OK ? check_recreation(l, &operation, &deleted, &granted) : rc;
        if (operation.type == LEASE_CMD_DELETE) {
            deleted.paths[deleted.count++] = operation.path;
        }
    }
    return rc;
}

enum lease_rc txn_check_rights(const struct lease_state *l, const struct lease_command *c)
{
    enum lease_section section;
    uint32_t index;
    return txn_find_denied(l, c, &section, &index);
}

/* --------------------------------------------------------------- execution */

/* Executes a GET within a transaction: returns the node's metadata and content, or zeroes if
 * the node is missing. */
enum lease_rc machine_get(struct lease_state *l, const struct lease_at *at,
                          const struct lease_command *c, struct session *session,
                          struct lease_result *ret_result)
{
    (void)at;
    (void)session;
    struct node *node = NULL;
    if (node_find(l, c->path, &node) == LEASE_OK) {
        node_stat(node, &ret_result->stat);
        ret_result->content = node_content(node);
    }
    return LEASE_OK;
}

static void execute(struct lease_state *l, const struct lease_at *at,
                    const struct lease_command *c, struct session *session, struct writer *w)
{
    struct lease_result result = {.created = c->type == LEASE_CMD_CREATE};
    const enum lease_rc rc = machine_execute_op(l, at, c, session, &result);
    assert(rc == LEASE_OK); /* The plan has already checked this operation. */
    (void)rc;
    const struct lease_op_result op_result = txn_result_of(c, &result);
    txn_write_result(w, &op_result);
}

/* Returns the `then` branch if `succeeded`, and otherwise the `else` branch. The reader `body`
 * must be positioned at the transaction's first operation. */
static struct txn_list choose_list(struct lease_txn_reader body, bool succeeded)
{
    struct lease_command skipped;
    for (uint32_t i = 0; i < body.then && !succeeded; i++) {
        lease_next_operation(&body, &skipped);
    }
    return (struct txn_list){
        .next = body, .count = succeeded ? body.then : body.otherwise, .succeeded = succeeded};
}

struct txn_list txn_list_of(const struct lease_command *c, bool succeeded)
{
    struct lease_txn_reader body = lease_txn_reader_of(c);
    struct lease_condition skipped;
    for (uint32_t i = 0; i < body.conditions; i++) {
        lease_next_condition(&body, &skipped);
    }
    return choose_list(body, succeeded);
}

/* Deletes the ephemeral directories that the transaction's DELETEs have left empty and unused. */
static void delete_abandoned(struct lease_state *l, const struct lease_at *at,
                             struct lease_txn_reader operations, uint32_t count)
{
    for (; count > 0; count--) {
        struct lease_command operation;
        struct node *directory = NULL;
        lease_next_operation(&operations, &operation);
        if (operation.type == LEASE_CMD_DELETE &&
            node_find(l, lease_directory_of(operation.path), &directory) == LEASE_OK) {
            node_delete_if_abandoned(l, at, directory);
        }
    }
}

void txn_execute(struct lease_state *l, const struct lease_at *at, struct txn_list list,
                 struct session *session, size_t read_bytes, struct lease_result *ret_result)
{
    struct writer w =
        txn_begin_results(l, RESULTS_HEAD + list.count * (size_t)RESULT_MAX + read_bytes);
    txn_write_head(&w, list.succeeded, LEASE_SECTION_NONE, /* index= */ 0, list.count);
    l->is_txn = true;
    struct lease_txn_reader next = list.next;
    for (uint32_t i = 0; i < list.count; i++) {
        struct lease_command operation;
        lease_next_operation(&next, &operation);
        execute(l, at, &operation, session, &w);
    }
    l->is_txn = false;
    delete_abandoned(l, at, list.next, list.count);
    txn_end_results(l, &w, ret_result);
}

enum lease_rc machine_txn(struct lease_state *l, const struct lease_at *at,
                          const struct lease_command *c, struct session *session,
                          struct lease_result *ret_result)
{
    enum lease_section section;
    uint32_t index = 0;
    enum lease_rc rc = txn_find_denied(l, c, &section, &index);
    if (rc != LEASE_OK) {
        return refuse(l, rc, /* succeeded= */ false, section, index, ret_result);
    }
    struct lease_txn_reader body = lease_txn_reader_of(c);
    bool succeeded = true;
    for (uint32_t i = 0; i < body.conditions; i++) {
        struct lease_condition condition;
        lease_next_condition(&body, &condition);
        succeeded = succeeded && txn_is_met(l, &condition, session);
    }
    const struct txn_list list = choose_list(body, succeeded);

    struct plan plan;
    plan_begin(&plan, l, session);
    struct lease_txn_reader next = list.next;
    for (index = 0; index < list.count && rc == LEASE_OK; index++) {
        struct lease_command operation;
        lease_next_operation(&next, &operation);
        rc = guard_check(l, &operation.guard, session);
        rc = rc == LEASE_OK ? plan_operation(&plan, &operation) : rc;
    }
    const size_t read_bytes = plan.read_bytes;
    l->entry_reads += rc == LEASE_OK ? read_bytes : 0;
    plan_end(&plan);
    if (rc != LEASE_OK) {
        return refuse(l, rc, succeeded, succeeded ? LEASE_SECTION_THEN : LEASE_SECTION_ELSE,
                      index - 1, ret_result);
    }
    txn_execute(l, at, list, session, read_bytes, ret_result);
    return LEASE_OK;
}

/* ----------------------------------------------------------------- effects */

bool txn_deletes(const struct lease_command *c)
{
    struct lease_txn_reader body = txn_list_of(c, /* succeeded= */ true).next;
    struct lease_command operation = {.type = LEASE_CMD_GET};
    for (uint32_t i = 0; i < body.then + body.otherwise && operation.type != LEASE_CMD_DELETE;
         i++) {
        lease_next_operation(&body, &operation);
    }
    return operation.type == LEASE_CMD_DELETE;
}

bool effects_txn(const struct effects_context *f, const struct lease_command *c)
{
    /* If the transaction deletes anything, a PUT may create a node again that exists now. */
    const bool may_recreate = txn_deletes(c);
    struct lease_txn_reader body = txn_list_of(c, /* succeeded= */ true).next;
    struct lease_command operation;
    for (uint32_t i = 0; i < body.then + body.otherwise; i++) {
        lease_next_operation(&body, &operation);
        if (operation.type == LEASE_CMD_PUT && may_recreate) {
            effects_add_creation(f, &operation);
        } else if (operation.type != LEASE_CMD_GET) {
            lease_effects(f->l, &operation, f->caller);
        }
    }
    return true;
}
