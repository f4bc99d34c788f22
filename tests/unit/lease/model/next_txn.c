/* SPDX-License-Identifier: Apache-2.0
 *
 * next_txn.c -- the generator for transactions and guards.  There are few names, so most operations
 * meet what others have left.
 */
#include "tests/unit/lease/model/run.h"

#include <inttypes.h>
#include <stdlib.h>

enum { CONDITIONS_MAX = 3, OPERATIONS_MAX = 8, TRIES = 8 };

static const char *const words[] = {"", "p", "q", "p\nq", "*", "ppppp"};

static const char *path_of(struct run *run, const struct model_node *node)
{
    return node->path.size == 0
               ? ""
               : run_format(run, "%.*s", (int)node->path.size, (const char *)node->path.data);
}

static const char *numbered_prefix(struct run *run, const char *path)
{
    return path[0] != '\0' && one_in(run, 2) ? run_format(run, "%s/", path) : path;
}

static bool has_number(const char *path)
{
    const size_t size = strlen(path);
    return size >= LEASE_SEQUENCE_DIGITS &&
           strspn(path + size - LEASE_SEQUENCE_DIGITS, "0123456789") == LEASE_SEQUENCE_DIGITS;
}

/* Of an existing node, of the workload, or one that a numbered node has or may get. */
static const char *any_name(struct run *run, const struct model *m)
{
    if (one_in(run, 3)) {
        return path_of(run, &m->nodes[below(run, m->count)]);
    }
    const char *path = any_path(run);
    if (one_in(run, 8)) {
        const uint64_t number = (m->instances < 2 ? 0 : m->instances - 2) + below(run, 8);
        return run_format(run, "%s%016" PRIu64, numbered_prefix(run, path), number);
    }
    return path;
}

static uint64_t any_number(struct run *run, uint64_t fitting)
{
    return one_in(run, 8) ? below(run, 3) : one_in(run, 6) ? fitting : LEASE_ANY;
}

/* Mostly of a lock that is held. */
static struct lease_guard any_guard(struct run *run)
{
    const struct model *m = &run->m;
    const char *path = any_name(run, m);
    for (uint32_t i = 0; i < m->claims_count; i++) {
        if (m->claims[i].held && one_in(run, 2)) {
            path = path_of(run, model_find_instance(m, m->claims[i].instance));
        }
    }
    const struct model_node *node = model_find(m, text(path));
    const bool fitting = node != NULL && node->token != 0 && !one_in(run, 4);
    return guard(path, one_in(run, 2) ? 0 : fitting ? node->token : 1 + below(run, 9));
}

static struct lease_condition any_condition(struct run *run)
{
    const enum lease_test test = (enum lease_test)(LEASE_IF_EXISTS + below(run, LEASE_IF_HELD));
    if (test == LEASE_IF_HELD) {
        return (struct lease_condition){.test = test, .guard = any_guard(run)};
    }
    struct lease_condition c = condition(test, any_name(run, &run->m), /* number= */ 0);
    const struct model_node *node = model_find(&run->m, c.path);
    if (test == LEASE_IF_GENERATION || test == LEASE_IF_INSTANCE) {
        c.number = node == NULL || one_in(run, 3) ? below(run, 3)
                   : test == LEASE_IF_INSTANCE    ? node->instance
                                                  : node->content_generation;
    } else if (test == LEASE_IF_CONTENT) {
        c.content = text(ANY(run, words));
    }
    return c;
}

static struct lease_command any_write(struct run *run, const char *path, bool creates)
{
    const enum lease_kind kind = one_in(run, 3) ? LEASE_DIRECTORY : LEASE_FILE;
    struct lease_command c =
        create(path, kind, kind == LEASE_FILE || one_in(run, 3) ? ANY(run, words) : "");
    if (kind == LEASE_FILE && one_in(run, 5)) {
        c.ttl_ms = one_in(run, 2) ? LEASE_TTL_NONE : LEASE_TTL_MS_MIN;
    }
    if (!creates) {
        c.type = LEASE_CMD_PUT;
    } else if (has_number(path) && one_in(run, 2)) { /* The next number may be taken. */
        c = numbered(at_path(bytes_of(path, strlen(path) - LEASE_SEQUENCE_DIGITS), c));
    } else if (strlen(path) < 100 && one_in(run, 3)) {
        c = numbered(at_path(text(numbered_prefix(run, path)), c));
    }
    return c;
}

static struct lease_command any_acl_change(struct run *run, const char *path)
{
    static const char *const lists[] = {NULL, NULL, NULL, NULL, "", "", "a", "b"};
    const char *read = ANY(run, lists), *write = ANY(run, lists), *change = ANY(run, lists);
    return set_acl(path, read, write, change);
}

static struct lease_command any_operation(struct run *run, const struct model *m, bool may_read)
{
    const char *path = any_name(run, m);
    const struct model_node *node = model_find(m, text(path));
    const uint64_t kind = below(run, 9 + may_read);
    struct lease_command c = kind < 5   ? any_write(run, path, /* creates= */ kind < 2)
                             : kind < 8 ? delete_any(path)
                             : kind < 9 ? any_acl_change(run, path)
                                        : get(path);
    if (c.type != LEASE_CMD_CREATE) {
        c.if_instance = any_number(run, node == NULL ? LEASE_ANY : node->instance);
    }
    if (c.type != LEASE_CMD_CREATE && c.type != LEASE_CMD_GET) {
        c.if_generation = any_number(run, node == NULL                  ? LEASE_ANY
                                          : c.type == LEASE_CMD_SET_ACL ? node->acl_generation
                                                                        : node->content_generation);
    }
    return c.type != LEASE_CMD_GET && one_in(run, 8) ? guarded(any_guard(run), c) : c;
}

/* ---------------------------------------------------------------- branches */

static void *copy_array(const void *array, uint32_t count, size_t size)
{
    void *copy = alloc_zeroed((size_t)count + 1, size);
    return count == 0 ? copy : memcpy(copy, array, count * size);
}

/* A copy of the model on which operations can be tried, without events, outcomes and openers. */
static struct model draft_of(const struct model *m)
{
    struct model draft = {.limits = m->limits, .revision = m->revision, .instances = m->instances};
    draft.nodes = copy_array(m->nodes, m->count, sizeof *m->nodes);
    draft.capacity = draft.count = m->count;
    draft.quotas = copy_array(m->quotas, m->quotas_count, sizeof *m->quotas);
    draft.quotas_capacity = draft.quotas_count = m->quotas_count;
    return draft;
}

/* If the operation is likely to succeed in the transaction, executes it on the draft. */
static bool try_operation(const struct run *run, struct model *draft, uint64_t session,
                          struct lease_command c)
{
    const struct model *m = &run->m;
    const struct model_node *node = model_find(m, c.path);
    if (!model_may_command(m, &c) ||
        (c.guard.path.data != NULL && !model_guard_holds(m, &c.guard, session))) {
        return false;
    }
    if (c.type == LEASE_CMD_DELETE && node != NULL &&
        model_claimed_by_others(m, node->instance, session)) {
        return false;
    }
    struct model_outcome outcome;
    c.guard = (struct lease_guard){.token = 0};
    model_command(draft, &(struct history_entry){.command = &c}, &outcome);
    return outcome.rc == LEASE_OK;
}

/* Most operations can be executed after those before them, or few branches would succeed. */
static uint32_t any_branch(struct run *run, uint64_t session, const char *principal,
                           struct lease_command ret_operations[OPERATIONS_MAX])
{
    const uint32_t count = (uint32_t)below(run, one_in(run, 3) ? OPERATIONS_MAX + 1 : 4);
    struct model draft = draft_of(&run->m);
    for (uint32_t i = 0; i < count; i++) {
        for (int tries = 0; tries < TRIES; tries++) {
            ret_operations[i] = any_operation(run, &draft, /* may_read= */ true);
            if (one_in(run, 32) ||
                try_operation(run, &draft, session, as(principal, ret_operations[i]))) {
                break;
            }
        }
    }
    model_free(&draft);
    return count;
}

/* ------------------------------------------------------------ transactions */

static bool same_guard(const struct lease_guard *a, const struct lease_guard *b)
{
    return (a->path.data == NULL) == (b->path.data == NULL) && bytes_equal(a->path, b->path) &&
           a->token == b->token && a->mode == b->mode;
}

static bool same_operation(const struct lease_command *a, const struct lease_command *b)
{
    bool same = a->type == b->type && bytes_equal(a->path, b->path) &&
                bytes_equal(a->content, b->content) && a->sequential == b->sequential &&
                (a->kind == LEASE_DIRECTORY) == (b->kind == LEASE_DIRECTORY) &&
                a->if_instance == b->if_instance && a->ttl_ms == b->ttl_ms &&
                (a->type == LEASE_CMD_GET || a->if_generation == b->if_generation) &&
                same_guard(&a->guard, &b->guard);
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        same &= (a->acl[right].data == NULL) == (b->acl[right].data == NULL) &&
                bytes_equal(a->acl[right], b->acl[right]);
    }
    return same;
}

/* The model reads a body with the decoder of lease/, so it can't notice an error in the codec. */
static void check_body(const struct lease_command *command,
                       const struct lease_condition *conditions,
                       const struct lease_command *operations)
{
    struct lease_txn_reader body = lease_txn_reader_of(command);
    for (const struct lease_condition *x = conditions; x < conditions + body.conditions; x++) {
        struct lease_condition c;
        lease_next_condition(&body, &c);
        assert_true(c.test == x->test && bytes_equal(c.path, x->path) && c.number == x->number &&
                    bytes_equal(c.content, x->content) && same_guard(&c.guard, &x->guard));
    }
    for (uint32_t i = 0; i < body.then + body.otherwise; i++) {
        struct lease_command c;
        lease_next_operation(&body, &c);
        assert_true(same_operation(&c, &operations[i]));
    }
}

static struct lease_command any_txn(struct run *run, uint64_t session, const char *principal)
{
    struct lease_condition conditions[CONDITIONS_MAX];
    struct lease_command operations[2 * OPERATIONS_MAX];
    const uint32_t count = one_in(run, 2) ? 1 + (uint32_t)below(run, CONDITIONS_MAX) : 0;
    for (uint32_t i = 0; i < count; i++) {
        conditions[i] = any_condition(run);
    }
    const uint32_t then = any_branch(run, session, principal, operations);
    const uint32_t otherwise = any_branch(run, session, principal, operations + then);
    const struct lease_command c =
        txn(conditions, count, operations, then, operations + then, otherwise);
    const struct lease_txn_reader body = lease_txn_reader_of(&c);
    assert_true(body.conditions == count && body.then == then && body.otherwise == otherwise);
    check_body(&c, conditions, operations);
    return c;
}

/* Locks for guards and conditions, and ephemeral directories for operations to empty. */
static struct lease_command any_use(struct run *run)
{
    const char *path = any_name(run, &run->m);
    const struct model_node *node = model_find(&run->m, text(path));
    const uint64_t kind = below(run, 4);
    return kind < 1   ? try_acquire(0, 0, path, LEASE_EXCLUSIVE)
           : kind < 2 ? release(0, 0, path, node == NULL ? 1 : node->token)
           : kind < 3 ? open_ephemeral(0, 0, path, LEASE_DIRECTORY)
                      : close_node(0, 0, path, node == NULL ? 1 : node->instance);
}

struct lease_command next_txn_command(struct run *run)
{
    const uint64_t client = below(run, run->clients_count), kind = below(run, 64);
    const char *principal = run->workload->principals[client];
    if (!model_session_lives(&run->m, run->sessions[client])) {
        return run_open_session(run, client);
    }
    if (run->last.type == LEASE_CMD_TXN && run->last.session != 0 && one_in(run, 4)) {
        return run->last; /* A retry. */
    }
    if (kind < 1) {
        return any_quota(run, any_name(run, &run->m), /* nodes_max= */ 7, /* bytes_max= */ 11);
    }
    if (kind < 9) {
        return run_request(run, run->sessions[client], any_use(run));
    }
    const uint64_t session = one_in(run, 4) ? 0 : run->sessions[client];
    const struct lease_command c = kind < 21 ? any_operation(run, &run->m, /* may_read= */ false)
                                             : any_txn(run, session, principal);
    return session == 0 ? as(principal, c) : run_request(run, session, c);
}
