/* SPDX-License-Identifier: Apache-2.0
 *
 * calls_txn.c -- the functions of lockd.h for writes with options and for transactions.
 *
 * These functions check all arguments before anything is sent, and translate them into
 * requests.
 */
#include "libclient/driver/client.h"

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

/* Whether the operation's generation and instance are in range.  A generation without
 * `generation_given` is refused, because the write would silently ignore it. */
static bool numbers_valid(const struct lockd_op *o)
{
    const bool generation_valid =
        o->if_generation == LOCKD_ANY ||
        o->if_generation <= (o->generation_given ? WIRE_NUMBER_MAX : UINT64_C(0));
    return generation_valid && o->if_instance <= WIRE_NUMBER_MAX;
}

static bool ttl_valid(int64_t ttl_ms)
{
    return ttl_ms == 0 || ttl_ms == LOCKD_FOR_EVER ||
           (ttl_ms >= (int64_t)WIRE_TTL_MS_MIN && ttl_ms <= (int64_t)WIRE_TTL_MS_MAX);
}

static enum lockd_rc refuse(struct lockd_client *client, const char *limit)
{
    if (client_lock(client)) {
        engine_refuse(client->engine, LOCKD_E_INVALID, limit);
        client_apply_and_unlock(client);
    }
    return LOCKD_E_INVALID;
}

static bool op_valid(const struct lockd_op *o)
{
    const unsigned members = members_of(o);
    const unsigned type = (unsigned)o->type;
    return type != 0 && type < TYPES && (members & ~types[type].members) == 0 &&
           o->name != NULL && (o->content != NULL || o->content_size == 0) &&
           (o->if_lock == NULL || o->if_held == NULL) &&
           (o->kind == 0 || o->kind == LOCKD_FILE || o->kind == LOCKD_DIRECTORY) &&
           (o->ttl_ms == 0 || o->kind != LOCKD_DIRECTORY) &&
           (o->acl != NULL || o->type != LOCKD_SET_ACL) && numbers_valid(o);
}

static enum lockd_rc guard_of_sequencer(const char *sequencer, struct wire_guard *ret_guard)
{
    return wire_parse_sequencer(client_text(sequencer), &ret_guard->name, &ret_guard->mode,
                                &ret_guard->token)
               ? LOCKD_OK
               : LOCKD_E_INVALID;
}

static enum lockd_rc guard_of_lock(const struct lockd_client *client,
                                   const struct lockd_lock *lock, struct wire_guard *ret_guard)
{
    if (client_of_lock(lock) != client) {
        return LOCKD_E_INVALID;
    }
    const char *sequencer = lockd_lock_sequencer(lock);
    if (*sequencer == 0) {
        return client_is_forked(client) ? LOCKD_E_FORKED : LOCKD_E_NOT_HELD;
    }
    return guard_of_sequencer(sequencer, ret_guard);
}

static enum lockd_rc op_request(struct lockd_client *client, const struct lockd_op *given,
                                struct wire_request *ret_request)
{
    struct lockd_op o;
    if (given == NULL || !client_copy_options(&o, sizeof o, given) || !op_valid(&o)) {
        return LOCKD_E_INVALID;
    }
    if (!ttl_valid(o.ttl_ms)) {
        return refuse(client, "ttl_ms must be from 1000 to 315360000000 (10 years), or "
                              "LOCKD_FOR_EVER");
    }
    struct wire_request r = client_request(types[o.type].method, o.name);
    r.has_content = o.type == LOCKD_PUT || o.content != NULL;
    r.content = (struct wire_text){.data = o.content == NULL && r.has_content ? "" : o.content,
                                   .size = o.content_size};
    if (o.kind == LOCKD_DIRECTORY) {
        r.kind = WIRE_DIRECTORY;
    } else if (o.type == LOCKD_CREATE) {
        r.kind = WIRE_FILE;
    }
    r.if_generation = o.generation_given ? o.if_generation : WIRE_ANY;
    r.if_instance = o.if_instance != 0 ? o.if_instance : WIRE_ANY;
    r.ttl_ms = o.ttl_ms == LOCKD_FOR_EVER ? WIRE_NO_TTL : (uint64_t)o.ttl_ms;
    r.sequential = o.sequential;
    r.parents = o.parents;
    r.handle = (uintptr_t)o.owner;
    if (o.acl != NULL) {
        client_acl_request(o.acl, &r);
    }
    *ret_request = r;
    if (o.if_held != NULL) {
        return guard_of_sequencer(o.if_held, &ret_request->guard);
    }
    return o.if_lock != NULL ? guard_of_lock(client, o.if_lock, &ret_request->guard) : LOCKD_OK;
}

/* --------------------------------------------------------------- conditions */

static bool condition_valid(const struct lockd_condition *c)
{
    const bool has_number = c->test == LOCKD_IF_GENERATION || c->test == LOCKD_IF_INSTANCE;
    const bool has_content = c->test == LOCKD_IF_CONTENT;
    return c->test >= LOCKD_IF_EXISTS && c->test <= LOCKD_IF_LOCK &&
           (c->name != NULL) == (c->test != LOCKD_IF_LOCK) &&
           (c->lock != NULL) == (c->test == LOCKD_IF_LOCK) &&
           c->number <= (has_number ? WIRE_NUMBER_MAX : UINT64_C(0)) &&
           (c->number != 0 || c->test != LOCKD_IF_INSTANCE) &&
           (c->content != NULL || c->content_size == 0) && (c->content == NULL || has_content);
}

static enum lockd_rc condition_of(const struct lockd_client *client,
                                  const struct lockd_condition *given,
                                  struct wire_condition *ret_condition)
{
    static const enum wire_test tests[] = {
        [LOCKD_IF_EXISTS] = WIRE_IF_EXISTS,
        [LOCKD_IF_MISSING] = WIRE_IF_MISSING,
        [LOCKD_IF_GENERATION] = WIRE_IF_GENERATION,
        [LOCKD_IF_INSTANCE] = WIRE_IF_INSTANCE,
        [LOCKD_IF_CONTENT] = WIRE_IF_CONTENT,
        [LOCKD_IF_LOCKED] = WIRE_IF_LOCKED,
        [LOCKD_IF_FREE] = WIRE_IF_FREE,
        [LOCKD_IF_HELD] = WIRE_IF_HELD,
        [LOCKD_IF_LOCK] = WIRE_IF_HELD,
    };
    struct lockd_condition c;
    if (!client_copy_options(&c, sizeof c, given) || !condition_valid(&c)) {
        return LOCKD_E_INVALID;
    }
    *ret_condition = (struct wire_condition){.test = tests[c.test], .number = c.number};
    if (c.test == LOCKD_IF_LOCK) {
        return guard_of_lock(client, c.lock, &ret_condition->guard);
    }
    if (c.test == LOCKD_IF_HELD) {
        return guard_of_sequencer(c.name, &ret_condition->guard);
    }
    ret_condition->name = client_text(c.name);
    ret_condition->content =
        (struct wire_text){.data = c.content == NULL ? "" : c.content, .size = c.content_size};
    return LOCKD_OK;
}

/* -------------------------------------------------------------- transactions */

/* An array of the program's structs, each of which begins with its own size.  A program that
 * was built with a different lockd.h may have a different size, but all elements of one array
 * must agree. */
struct sized_array {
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

/* Describes the `count` structs at `first` as an array.  Returns false if an element's size is
 * invalid or differs from the first one's. */
static bool array_of(const void *first, size_t count, struct sized_array *ret_array)
{
    *ret_array = (struct sized_array){.first = first, .count = count};
    if (count == 0) {
        return true;
    }
    if (first == NULL) {
        return false;
    }
    ret_array->stride = size_at(first);
    for (size_t i = 1; i < count && ret_array->stride >= sizeof(size_t); i++) {
        if (size_at(ret_array->first + i * ret_array->stride) != ret_array->stride) {
            return false;
        }
    }
    return ret_array->stride >= sizeof(size_t);
}

static const void *array_at(const struct sized_array *a, size_t i)
{
    return a->first + i * a->stride;
}

/* A transaction, translated into a request.  `memory` holds its conditions and operations. */
struct translation {
    struct wire_request request;
    void *memory;
};

static enum lockd_rc translate(struct lockd_client *client, const struct sized_array *conditions,
                               const struct sized_array *then,
                               const struct sized_array *otherwise, struct translation *t)
{
    const size_t operations = then->count + otherwise->count;
    struct wire_request *operation = calloc(
        1, operations * sizeof *operation + conditions->count * sizeof(struct wire_condition));
    if (operation == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    struct wire_condition *condition = (struct wire_condition *)(operation + operations);
    t->memory = operation;
    t->request = client_request(OP_NODE_TXN, /* name= */ NULL);
    t->request.conditions = condition;
    t->request.conditions_count = (uint32_t)conditions->count;
    t->request.then = operation;
    t->request.then_count = (uint32_t)then->count;
    t->request.otherwise = operation + then->count;
    t->request.otherwise_count = (uint32_t)otherwise->count;
    enum lockd_rc rc = LOCKD_OK;
    for (size_t i = 0; i < conditions->count && rc == LOCKD_OK; i++) {
        rc = condition_of(client, array_at(conditions, i), &condition[i]);
    }
    for (size_t i = 0; i < operations && rc == LOCKD_OK; i++) {
        const void *op =
            i < then->count ? array_at(then, i) : array_at(otherwise, i - then->count);
        rc = op_request(client, op, &operation[i]);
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
    if (given == NULL || !client_copy_options(&txn, sizeof txn, given)) {
        return LOCKD_E_INVALID;
    }
    /* Check each count first, because their sum could overflow. */
    if (txn.conditions_count > WIRE_TXN_MAX || txn.then_count > WIRE_TXN_MAX ||
        txn.otherwise_count > WIRE_TXN_MAX ||
        txn.conditions_count + txn.then_count + txn.otherwise_count > WIRE_TXN_MAX) {
        return refuse(client,
                      "a transaction has at most 128 conditions and operations; split it");
    }
    if (!array_of(txn.conditions, txn.conditions_count, &conditions) ||
        !array_of(txn.then, txn.then_count, &then) ||
        !array_of(txn.otherwise, txn.otherwise_count, &otherwise) ||
        then.count + otherwise.count == 0) {
        return LOCKD_E_INVALID;
    }
    return translate(client, &conditions, &then, &otherwise, t);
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
    const enum lockd_rc rc = op_request(client, op, ret_request);
    return rc == LOCKD_OK && ret_request->method == OP_NODE_GET ? LOCKD_E_INVALID : rc;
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
