/* SPDX-License-Identifier: Apache-2.0
 *
 * calls_txn.c -- the functions of lockd.h for writes with options and for transactions.
 *
 * These functions check all arguments before anything is sent, and translate them into
 * requests.
 */
#include "libclient/driver/client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---------------------------------------------------------------- operations */

/* The members of struct lockd_op, besides `type` and `name`. */
enum txn_member {
    KIND = 1,
    CONTENT = 2,
    GENERATION = 4,
    INSTANCE = 8,
    LOCK = 16,
    TTL = 32,
    SEQUENTIAL = 64,
    ACL = 128,
    OWNER = 256,
    PARENTS = 512,
};

static const struct {
    enum operation method;
    unsigned members; /* The bits of `enum txn_member` that the type may have. */
} types[] = {
    [LOCKD_PUT] = {OP_NODE_PUT, KIND | CONTENT | GENERATION | INSTANCE | LOCK | TTL | PARENTS},
    [LOCKD_CREATE] = {OP_NODE_CREATE, KIND | CONTENT | LOCK | TTL | SEQUENTIAL | PARENTS},
    [LOCKD_DELETE] = {OP_NODE_DELETE, GENERATION | INSTANCE | LOCK | OWNER},
    [LOCKD_SET_ACL] = {OP_NODE_SET_ACL, GENERATION | INSTANCE | LOCK | ACL},
    [LOCKD_GET] = {OP_NODE_GET, INSTANCE},
};

enum { TYPES = sizeof types / sizeof types[0] };

static unsigned members_of(const struct lockd_op *o)
{
    const bool has_generation =
        o->generation_given || (o->if_generation != 0 && o->if_generation != LOCKD_ANY);
    return (o->kind != 0 ? KIND : 0U) |
           (o->content != NULL || o->content_size != 0 ? CONTENT : 0U) |
           (has_generation ? GENERATION : 0U) | (o->if_instance != 0 ? INSTANCE : 0U) |
           (o->if_lock != NULL || o->if_held != NULL ? LOCK : 0U) |
           (o->ttl_ms != 0 ? TTL : 0U) | (o->sequential ? SEQUENTIAL : 0U) |
           (o->acl != NULL ? ACL : 0U) | (o->owner != NULL ? OWNER : 0U) |
           (o->parents ? PARENTS : 0U);
}

/* Returns why the operation has a member that its type doesn't use; NULL: it has none. */
static const char *unused_member_fault(const struct lockd_op *o)
{
    static const struct {
        enum txn_member member;
        const char *fault;
    } faults[] = {
        {KIND, "kind is only for a put or create"},
        {CONTENT, "content is only for a put or create"},
        {GENERATION, "if_generation is only for a put, delete or set_acl"},
        {INSTANCE, "if_instance isn't allowed in a create"},
        {LOCK, "if_lock and if_held aren't allowed in a get"},
        {TTL, "ttl_ms is only for a put or create"},
        {SEQUENTIAL, "sequential is only for a create"},
        {ACL, "acl is only for a set_acl"},
        {OWNER, "owner is only for a delete"},
        {PARENTS, "parents is only for a put or create"},
    };
    const unsigned unused = members_of(o) & ~types[o->type].members;
    for (size_t i = 0; unused != 0 && i < sizeof faults / sizeof faults[0]; i++) {
        if ((unused & faults[i].member) != 0) {
            return faults[i].fault;
        }
    }
    return NULL;
}

/* A generation without `generation_given` is refused, because the write would silently ignore
 * it. */
static enum lockd_rc check_numbers(const struct lockd_op *o)
{
    if (o->if_generation != LOCKD_ANY && o->if_generation != 0 && !o->generation_given) {
        return invalid("if_generation requires generation_given");
    }
    if (o->if_generation != LOCKD_ANY && o->if_generation > WIRE_NUMBER_MAX) {
        return invalid("if_generation must be below 2^53, or LOCKD_ANY");
    }
    return o->if_instance > WIRE_NUMBER_MAX ? invalid("if_instance must be below 2^53") : LOCKD_OK;
}

static bool ttl_valid(int64_t ttl_ms)
{
    return ttl_ms == 0 || ttl_ms == LOCKD_FOR_EVER ||
           (ttl_ms >= (int64_t)LEASE_TTL_MS_MIN && ttl_ms <= (int64_t)LEASE_TTL_MS_MAX);
}

/* Like invalid(), for a limit, which the client also logs. */
static enum lockd_rc refuse(struct lockd_client *client, const char *limit)
{
    if (client_lock(client)) {
        engine_refuse(client->engine, LOCKD_E_INVALID, limit);
        client_apply_and_unlock(client);
    }
    return invalid(limit);
}

/* Here and for conditions, a reason begins with the member.  The caller adds the structure. */
static enum lockd_rc check_op(const struct lockd_op *o)
{
    if (o->type == 0 || (unsigned)o->type >= TYPES) {
        return invalid("type must be a value of enum lockd_op_type, such as LOCKD_PUT");
    }
    const char *unused = unused_member_fault(o);
    if (unused != NULL) {
        return invalid(unused);
    }
    if (o->name == NULL) {
        return INVALID_NULL(name);
    }
    if (o->content == NULL && o->content_size != 0) {
        return invalid("content is NULL, but content_size isn't 0");
    }
    if (o->if_lock != NULL && o->if_held != NULL) {
        return invalid("if_lock and if_held are both set; set only one");
    }
    if (o->kind != 0 && o->kind != LOCKD_FILE && o->kind != LOCKD_DIRECTORY) {
        return invalid("kind must be LOCKD_FILE, LOCKD_DIRECTORY or 0");
    }
    if (o->ttl_ms != 0 && o->kind == LOCKD_DIRECTORY) {
        return invalid("ttl_ms is only for a file, but kind is LOCKD_DIRECTORY");
    }
    return o->acl == NULL && o->type == LOCKD_SET_ACL ? INVALID_NULL(acl) : check_numbers(o);
}

/* `fault` is the reason if `sequencer` isn't one. */
static enum lockd_rc guard_of_sequencer(const char *sequencer, const char *fault,
                                        struct lease_guard *ret_guard)
{
    return wire_parse_sequencer(client_text(sequencer), &ret_guard->path, &ret_guard->mode,
                                &ret_guard->token)
               ? LOCKD_OK
               : invalid(fault);
}

/* `fault` is the reason if the lock isn't this client's. */
static enum lockd_rc guard_of_lock(const struct lockd_client *client, const struct lockd_lock *lock,
                                   const char *fault, struct lease_guard *ret_guard)
{
    if (client_of_lock(lock) != client) {
        return invalid(fault);
    }
    const char *sequencer = lockd_lock_sequencer(lock);
    if (*sequencer == 0) {
        return client_is_forked(client) ? LOCKD_E_FORKED : LOCKD_E_NOT_HELD;
    }
    return guard_of_sequencer(sequencer, "the cell's sequencer is malformed", ret_guard);
}

static enum lockd_rc op_request(struct lockd_client *client, const struct lockd_op *given,
                                struct wire_request *ret_request)
{
    struct lockd_op o;
    const enum lockd_rc rc =
        client_copy_options(&o, sizeof o, given) ? check_op(&o) : invalid(CLIENT_WRONG_SIZE);
    if (rc != LOCKD_OK) {
        return rc;
    }
    if (!ttl_valid(o.ttl_ms)) {
        return refuse(client, "ttl_ms must be from 1000 to 315360000000 (10 years), or "
                              "LOCKD_FOR_EVER");
    }
    struct wire_request r = client_request(types[o.type].method, o.name);
    r.has_content = o.type == LOCKD_PUT || o.content != NULL;
    r.content = (struct bytes){.chars = o.content == NULL && r.has_content ? "" : o.content,
                               .size = o.content_size};
    if (o.kind == LOCKD_DIRECTORY) {
        r.kind = LEASE_DIRECTORY;
    } else if (o.type == LOCKD_CREATE) {
        r.kind = LEASE_FILE;
    }
    r.if_generation = o.generation_given ? o.if_generation : LEASE_ANY;
    r.if_instance = o.if_instance != 0 ? o.if_instance : LEASE_ANY;
    r.ttl_ms = o.ttl_ms == LOCKD_FOR_EVER ? LEASE_TTL_NONE : (uint64_t)o.ttl_ms;
    r.sequential = o.sequential;
    r.parents = o.parents;
    r.handle = (uintptr_t)o.owner;
    if (o.acl != NULL) {
        client_acl_request(o.acl, &r);
    }
    *ret_request = r;
    if (o.if_held != NULL) {
        return guard_of_sequencer(o.if_held, "if_held" CLIENT_NO_SEQUENCER, &ret_request->guard);
    }
    return o.if_lock == NULL ? LOCKD_OK
                             : guard_of_lock(client, o.if_lock,
                                             "if_lock belongs to a different client; use if_held",
                                             &ret_request->guard);
}

/* --------------------------------------------------------------- conditions */

static enum lockd_rc check_condition(const struct lockd_condition *c)
{
    const bool tests_lock = c->test == LOCKD_IF_LOCK;
    if (c->test < LOCKD_IF_EXISTS || c->test > LOCKD_IF_LOCK) {
        return invalid("test must be a value of enum lockd_test, such as LOCKD_IF_EXISTS");
    }
    if ((c->name == NULL) != tests_lock) {
        return tests_lock ? invalid("name must be NULL for LOCKD_IF_LOCK") : INVALID_NULL(name);
    }
    if ((c->lock != NULL) != tests_lock) {
        return tests_lock ? INVALID_NULL(lock) : invalid("lock is only for LOCKD_IF_LOCK");
    }
    if (c->number != 0 && c->test != LOCKD_IF_GENERATION && c->test != LOCKD_IF_INSTANCE) {
        return invalid("number is only for LOCKD_IF_GENERATION and LOCKD_IF_INSTANCE");
    }
    if (c->number > WIRE_NUMBER_MAX || (c->number == 0 && c->test == LOCKD_IF_INSTANCE)) {
        return invalid("number must be below 2^53, and not 0 for LOCKD_IF_INSTANCE");
    }
    if (c->content == NULL && c->content_size != 0) {
        return invalid("content is NULL, but content_size isn't 0");
    }
    return c->content != NULL && c->test != LOCKD_IF_CONTENT
               ? invalid("content is only for LOCKD_IF_CONTENT")
               : LOCKD_OK;
}

static enum lockd_rc condition_of(const struct lockd_client *client,
                                  const struct lockd_condition *given,
                                  struct lease_condition *ret_condition)
{
    static const enum lease_test tests[] = {
        [LOCKD_IF_EXISTS] = LEASE_IF_EXISTS,
        [LOCKD_IF_MISSING] = LEASE_IF_MISSING,
        [LOCKD_IF_GENERATION] = LEASE_IF_GENERATION,
        [LOCKD_IF_INSTANCE] = LEASE_IF_INSTANCE,
        [LOCKD_IF_CONTENT] = LEASE_IF_CONTENT,
        [LOCKD_IF_LOCKED] = LEASE_IF_LOCKED,
        [LOCKD_IF_FREE] = LEASE_IF_FREE,
        [LOCKD_IF_HELD] = LEASE_IF_HELD,
        [LOCKD_IF_LOCK] = LEASE_IF_HELD,
    };
    struct lockd_condition c;
    const enum lockd_rc rc =
        client_copy_options(&c, sizeof c, given) ? check_condition(&c) : invalid(CLIENT_WRONG_SIZE);
    if (rc != LOCKD_OK) {
        return rc;
    }
    *ret_condition = (struct lease_condition){.test = tests[c.test], .number = c.number};
    if (c.test == LOCKD_IF_LOCK) {
        return guard_of_lock(client, c.lock,
                             "lock belongs to a different client; use LOCKD_IF_HELD",
                             &ret_condition->guard);
    }
    if (c.test == LOCKD_IF_HELD) {
        return guard_of_sequencer(c.name, "name" CLIENT_NO_SEQUENCER, &ret_condition->guard);
    }
    ret_condition->path = client_text(c.name);
    ret_condition->content =
        (struct bytes){.chars = c.content == NULL ? "" : c.content, .size = c.content_size};
    return LOCKD_OK;
}

/* -------------------------------------------------------------- transactions */

/* An array of the program's structs, each of which begins with its own size.  A program that
 * was built with a different lockd.h may have a different size, but all elements of one array
 * must agree. */
struct sized_array {
    const char *member; /* For reasons, such as "txn->then". */
    const char *first;
    size_t count;
    size_t stride;
};

static size_t size_at(const void *element)
{
    size_t size;
    memcpy(&size, element, sizeof size);
    return size;
}

/* Returns `rc`, the result of checking element `i`, and adds the element to its reason. */
static enum lockd_rc in_element(const struct sized_array *a, size_t i, enum lockd_rc rc)
{
    if (rc != LOCKD_E_INVALID) {
        return rc;
    }
    char path[sizeof "txn->conditions[18446744073709551615]."];
    snprintf(path, sizeof path, "%s[%zu].", a->member, i);
    return invalid_within(path, rc);
}

/* Describes the `count` structs at `first` as an array.  It is invalid if an element's size is
 * invalid or differs from the first one's. */
static enum lockd_rc array_of(const char *member, const void *first, size_t count,
                              struct sized_array *ret_array)
{
    *ret_array = (struct sized_array){.member = member, .first = first, .count = count};
    if (count == 0) {
        return LOCKD_OK;
    }
    if (first == NULL) {
        return invalid_within(member, invalid(" is NULL, but its count isn't 0"));
    }
    ret_array->stride = size_at(first);
    if (ret_array->stride < sizeof(size_t)) {
        return in_element(ret_array, 0, invalid(CLIENT_WRONG_SIZE));
    }
    for (size_t i = 1; i < count; i++) {
        if (size_at(ret_array->first + i * ret_array->stride) != ret_array->stride) {
            return in_element(ret_array, i, invalid(CLIENT_WRONG_SIZE ", in every element"));
        }
    }
    return LOCKD_OK;
}

static const void *array_at(const struct sized_array *a, size_t i)
{
    return a->first + i * a->stride;
}

/* A transaction, translated into a request.  `memory` holds its operations, its conditions, and
 * their full names if the client accepts plain ones. */
struct translation {
    struct wire_request request;
    void *memory;
};

static enum lockd_rc translate(struct lockd_client *client, const struct sized_array *conditions,
                               const struct sized_array *then,
                               const struct sized_array *otherwise, struct translation *t)
{
    const size_t operations = then->count + otherwise->count;
    const size_t names = client->plain_names ? operations + conditions->count : 0;
    struct wire_request *operation = calloc(
        1, operations * sizeof *operation + conditions->count * sizeof(struct lease_condition) +
               names * sizeof(struct client_name));
    if (operation == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    struct lease_condition *condition = (struct lease_condition *)(operation + operations);
    t->memory = operation;
    t->request = client_request(OP_NODE_TXN, /* name= */ NULL);
    t->request.txn.conditions = condition;
    t->request.txn.conditions_count = (uint32_t)conditions->count;
    t->request.txn.then = operation;
    t->request.txn.then_count = (uint32_t)then->count;
    t->request.txn.otherwise = operation + then->count;
    t->request.txn.otherwise_count = (uint32_t)otherwise->count;
    enum lockd_rc rc = LOCKD_OK;
    for (size_t i = 0; i < conditions->count && rc == LOCKD_OK; i++) {
        rc = condition_of(client, array_at(conditions, i), &condition[i]);
        rc = in_element(conditions, i, rc);
    }
    for (size_t i = 0; i < operations && rc == LOCKD_OK; i++) {
        const struct sized_array *list = i < then->count ? then : otherwise;
        const size_t place = i < then->count ? i : i - then->count;
        rc = in_element(list, place, op_request(client, array_at(list, place), &operation[i]));
    }
    struct client_name *full = (struct client_name *)(condition + conditions->count);
    for (size_t i = 0; i < names && rc == LOCKD_OK; i++) {
        const bool is_operation = i < operations;
        struct bytes *name =
            is_operation ? &operation[i].name : &condition[i - operations].path;
        *name = client_full_text(client, *name, is_operation && operation[i].sequential, &full[i]);
    }
    return rc;
}

/* Checks the program's transaction and translates it into `t`.  The caller frees `t->memory`,
 * even after a failure. */
static enum lockd_rc txn_request(struct lockd_client *client, const struct lockd_txn *given,
                                 struct translation *t)
{
    struct lockd_txn txn;
    struct sized_array conditions;
    struct sized_array then;
    struct sized_array otherwise;
    t->memory = NULL;
    if (given == NULL) {
        return INVALID_NULL(txn);
    }
    if (!client_copy_options(&txn, sizeof txn, given)) {
        return invalid("txn->" CLIENT_WRONG_SIZE);
    }
    /* Check each count first, because their sum could overflow. */
    if (txn.conditions_count > LEASE_TXN_MAX || txn.then_count > LEASE_TXN_MAX ||
        txn.otherwise_count > LEASE_TXN_MAX ||
        txn.conditions_count + txn.then_count + txn.otherwise_count > LEASE_TXN_MAX) {
        return refuse(client,
                      "txn must have at most 128 conditions and operations; split it");
    }
    enum lockd_rc rc =
        array_of("txn->conditions", txn.conditions, txn.conditions_count, &conditions);
    if (rc == LOCKD_OK) {
        rc = array_of("txn->then", txn.then, txn.then_count, &then);
    }
    if (rc == LOCKD_OK) {
        rc = array_of("txn->otherwise", txn.otherwise, txn.otherwise_count, &otherwise);
    }
    if (rc != LOCKD_OK) {
        return rc;
    }
    return then.count + otherwise.count == 0
               ? invalid("txn->then_count and txn->otherwise_count are 0; add an operation")
               : translate(client, &conditions, &then, &otherwise, t);
}

enum lockd_rc lockd_commit_async(struct lockd_client *client, struct lockd_session *session,
                                 const struct lockd_txn *txn, int timeout_ms, lockd_done *done,
                                 void *context)
{
    struct translation t;
    enum lockd_rc rc = txn_request(client, txn, &t);
    if (rc == LOCKD_OK) {
        rc = client_execute_async(client, session, &t.request, timeout_ms, done, context);
    }
    free(t.memory);
    return rc;
}

enum lockd_rc lockd_commit(struct lockd_client *client, struct lockd_session *session,
                           const struct lockd_txn *txn, int timeout_ms,
                           struct lockd_answer **ret_answer)
{
    struct translation t;
    client_clear_answer(ret_answer);
    enum lockd_rc rc = txn_request(client, txn, &t);
    if (rc == LOCKD_OK) {
        rc = client_execute(client, session, &t.request, timeout_ms, ret_answer);
    }
    free(t.memory);
    return rc;
}

/* ------------------------------------------------------------- single writes */

static enum lockd_rc write_request(struct lockd_client *client, const struct lockd_op *op,
                                   struct wire_request *ret_request)
{
    const enum lockd_rc rc =
        op == NULL ? INVALID_NULL(op) : invalid_within("op->", op_request(client, op, ret_request));
    return rc == LOCKD_OK && ret_request->method == OP_NODE_GET
               ? invalid("op->type is LOCKD_GET, which is only for transactions; use lockd_get()")
               : rc;
}

enum lockd_rc lockd_write_async(struct lockd_client *client, struct lockd_session *session,
                                const struct lockd_op *op, int timeout_ms, lockd_done *done,
                                void *context)
{
    struct wire_request r;
    const enum lockd_rc rc = write_request(client, op, &r);
    return rc == LOCKD_OK ? client_execute_async(client, session, &r, timeout_ms, done, context)
                          : rc;
}

enum lockd_rc lockd_write(struct lockd_client *client, struct lockd_session *session,
                          const struct lockd_op *op, int timeout_ms,
                          struct lockd_answer **ret_answer)
{
    struct wire_request r;
    client_clear_answer(ret_answer);
    const enum lockd_rc rc = write_request(client, op, &r);
    return rc == LOCKD_OK ? client_execute(client, session, &r, timeout_ms, ret_answer) : rc;
}
