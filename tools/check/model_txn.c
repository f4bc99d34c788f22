/* SPDX-License-Identifier: Apache-2.0
 *
 * model_txn.c -- transactions, and writes that depend on a lock.
 *
 * The operations of a transaction are simply executed, one after the other. If one is refused,
 * the state from before the first one is put back.
 */
#include "tools/check/model.h"

#include <assert.h>
#include <stdlib.h>

/* -------------------------------------------------------------------- guards */

bool model_guard_holds(const struct model *m, const struct lease_guard *guard, uint64_t session)
{
    const struct model_node *node = model_find(m, guard->path);
    for (uint32_t i = 0; node != NULL && i < m->claims_count; i++) {
        const struct model_claim *claim = &m->claims[i];
        const bool meant = guard->token == 0 ? claim->session == session
                                             : model_token(m, claim) == guard->token &&
                                                   claim->mode == guard->mode;
        const bool shares = claim->mode == LEASE_SHARED && claim->places == 0;
        if (claim->instance == node->instance && claim->held && meant &&
            (shares || model_session_lives(m, claim->session))) {
            return true;
        }
    }
    return false;
}

/* ---------------------------------------------------------------- conditions */

/* All locks are closed for a while after model_new_cell(), also those of missing nodes. */
static bool is_locked(const struct model *m, const struct model_node *node)
{
    bool locked = m->closed_ms > 0;
    for (uint32_t i = 0; node != NULL && i < m->claims_count; i++) {
        locked |= m->claims[i].instance == node->instance &&
                  (m->claims[i].held || m->claims[i].delayed);
    }
    return locked;
}

static bool is_met(const struct model *m, const struct lease_condition *c, uint64_t session)
{
    const struct model_node *node = model_find(m, c->path);
    switch (c->test) {
    case LEASE_IF_EXISTS:
        return node != NULL;
    case LEASE_IF_MISSING:
        return node == NULL;
    case LEASE_IF_GENERATION: /* That of a missing node is 0.  A directory without content has
                               * none. */
        return node == NULL ? c->number == 0
                            : c->number > 0 && c->number == node->content_generation;
    case LEASE_IF_INSTANCE:
        return node != NULL && c->number == node->instance;
    case LEASE_IF_CONTENT:
        return node != NULL && node->content_generation > 0 &&
               bytes_equal(c->content, node->content);
    case LEASE_IF_LOCKED:
        return is_locked(m, node);
    case LEASE_IF_FREE:
        return !is_locked(m, node);
    case LEASE_IF_HELD:
        return model_guard_holds(m, &c->guard, session);
    }
    return false;
}

/* ------------------------------------------------------------------- results */

void model_results_begin(struct writer *w, bool succeeded, enum lease_section refused,
                         uint32_t index, uint32_t count)
{
    write_u8(w, succeeded);
    write_u8(w, (uint8_t)refused);
    write_u8(w, (uint8_t)index);
    write_u8(w, (uint8_t)count);
}

void model_result_encode(struct writer *w, const struct lease_op_result *result)
{
    const struct lease_stat *stat = &result->stat;
    write_u8(w, result->created);
    write_u8(w, (uint8_t)stat->kind);
    write_u64(w, stat->instance);
    write_u64(w, stat->content_generation);
    write_u64(w, stat->lock_generation);
    write_u64(w, stat->acl_generation);
    write_u64(w, stat->checksum);
    write_u64(w, stat->revision);
    write_u64(w, stat->modified_wall_ms);
    write_u64(w, stat->size);
    write_u64(w, stat->children);
    write_u64(w, stat->lock_token);
    write_u8(w, stat->ephemeral);
    write_bytes(w, result->content);
}

/* --------------------------------------------------------------- transactions */

/* The decoded conditions and operations of a transaction. */
struct txn_body {
    struct lease_condition conditions[LEASE_TXN_MAX];
    struct lease_command operations[LEASE_TXN_MAX]; /* `then`, followed by `otherwise`. */
    uint32_t conditions_count, then, otherwise;
};

static void read_body(const struct lease_command *txn, struct txn_body *ret_body)
{
    struct lease_txn_reader body = lease_txn_reader_of(txn);
    *ret_body = (struct txn_body){
        .conditions_count = body.conditions, .then = body.then, .otherwise = body.otherwise};
    for (uint32_t i = 0; i < body.conditions; i++) {
        lease_next_condition(&body, &ret_body->conditions[i]);
    }
    for (uint32_t i = 0; i < body.then + body.otherwise; i++) {
        lease_next_operation(&body, &ret_body->operations[i]);
    }
}

static enum lease_rc refuse(struct model *m, enum lease_rc rc, bool succeeded,
                            enum lease_section section, uint32_t index,
                            struct model_outcome *outcome)
{
    uint8_t room[4];
    struct writer w = writer_over(room, sizeof room);
    model_results_begin(&w, succeeded, section, index, /* count= */ 0);
    outcome->results = history_copy(&m->kept, bytes_of(room, w.size));
    return rc;
}

/* A sequencer shows whether a lock is held, so that needs the right to read the lock.  The own
 * session may always be asked about. */
static bool may_test(const struct model *m, const struct lease_condition *c,
                     struct bytes principal)
{
    if (c->test == LEASE_IF_HELD) {
        return c->guard.token == 0 || model_may(m, c->guard.path, principal, LEASE_READ);
    }
    return model_may(m, c->path, principal, LEASE_READ);
}

/* What the operations may change. */
struct saved {
    struct model counts; /* Its pointers aren't used. */
    struct model_node *nodes;
    struct model_claim *claims;
    struct model_open *opens;
    struct model_quota *quotas;
    uint32_t outcomes;
};

static void *copy_array(const void *array, uint32_t count, size_t size)
{
    void *copy = alloc_zeroed((size_t)count + 1, size);
    return count == 0 ? copy : memcpy(copy, array, count * size);
}

static struct saved save(const struct model *m, uint64_t session)
{
    const struct model_session *s = model_session(m, session);
    return (struct saved){
        .counts = *m,
        .nodes = copy_array(m->nodes, m->count, sizeof *m->nodes),
        .claims = copy_array(m->claims, m->claims_count, sizeof *m->claims),
        .opens = copy_array(m->opens, m->opens_count, sizeof *m->opens),
        .quotas = copy_array(m->quotas, m->quotas_count, sizeof *m->quotas),
        .outcomes = s == NULL ? 0 : s->outcomes_count,
    };
}

static void put_back_array(void *array, const void *copy, uint32_t count, size_t size)
{
    if (count > 0) {
        memcpy(array, copy, count * size);
    }
}

/* The arrays may have grown, but never shrink. */
static void put_back(struct model *m, const struct saved *saved, uint64_t session)
{
    m->count = saved->counts.count;
    m->claims_count = saved->counts.claims_count;
    m->opens_count = saved->counts.opens_count;
    m->quotas_count = saved->counts.quotas_count;
    m->events_count = saved->counts.events_count;
    m->steps = saved->counts.steps;
    m->revision = saved->counts.revision;
    m->instances = saved->counts.instances;
    put_back_array(m->nodes, saved->nodes, m->count, sizeof *m->nodes);
    put_back_array(m->claims, saved->claims, m->claims_count, sizeof *m->claims);
    put_back_array(m->opens, saved->opens, m->opens_count, sizeof *m->opens);
    put_back_array(m->quotas, saved->quotas, m->quotas_count, sizeof *m->quotas);
    model_drop_outcomes(m, session, saved->outcomes);
}

static void free_saved(const struct saved *saved)
{
    free(saved->nodes);
    free(saved->claims);
    free(saved->opens);
    free(saved->quotas);
}

static enum lease_rc get(const struct model *m, const struct lease_command *c,
                         struct lease_op_result *result)
{
    const struct model_node *node = model_find(m, c->path);
    if (c->if_instance != LEASE_ANY && (node == NULL || model_is_other(node, c->if_instance))) {
        return LEASE_STALE_INSTANCE;
    }
    if (node != NULL) {
        result->stat = model_stat(m, node);
        result->content = node->content;
    }
    return LEASE_OK;
}

static enum lease_rc execute(struct model_step *step, struct lease_op_result *result)
{
    const struct model *m = step->m;
    const struct lease_command *c = step->command;
    if (c->type == LEASE_CMD_GET) {
        return get(m, c, result);
    }
    if (c->type == LEASE_CMD_SET_ACL) {
        return model_set_acl(step, &result->stat);
    }
    const enum lease_rc rc = model_execute_file(step, &result->stat, &result->created);
    result->created |= c->type == LEASE_CMD_CREATE;
    return rc;
}

/* Directories from which an operation has deleted something. */
static void remove_unused_directories(struct model_step *step,
                                      const struct lease_command *operations, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct model_node *directory =
            model_find(step->m, model_parent_path(operations[i].path));
        if (operations[i].type == LEASE_CMD_DELETE && directory != NULL) {
            model_remove_unused(step, directory->instance);
        }
    }
}

/* Executes all operations or none.  `ret_index`: the one that was refused. */
static enum lease_rc execute_all(const struct model_step *txn,
                                 const struct lease_command *operations, uint32_t count,
                                 struct writer *results, uint32_t *ret_index)
{
    struct model *m = txn->m;
    const struct saved saved = save(m, txn->session);
    struct model_step step = *txn;
    enum lease_rc rc = LEASE_OK;
    uint64_t bytes_read = 0;
    bool held[LEASE_TXN_MAX]; /* Guards look at the state before the transaction. */
    for (uint32_t i = 0; i < count; i++) {
        const struct lease_guard *guard = &operations[i].guard;
        held[i] = guard->path.data == NULL || model_guard_holds(m, guard, txn->session);
    }
    step.in_txn = true;
    for (uint32_t i = 0; i < count && rc == LEASE_OK; i++) {
        struct lease_op_result result = {.created = false};
        step.command = &operations[i];
        rc = held[i] ? execute(&step, &result) : LEASE_NOT_HELD;
        bytes_read += result.content.size;
        rc = rc == LEASE_OK && bytes_read > LEASE_TXN_READS_MAX ? LEASE_TOO_LARGE : rc;
        if (rc == LEASE_OK) {
            model_result_encode(results, &result);
        }
        *ret_index = i;
    }
    if (rc == LEASE_OK) {
        step.in_txn = false;
        remove_unused_directories(&step, operations, count);
    } else {
        put_back(m, &saved, txn->session);
    }
    free_saved(&saved);
    return rc;
}

static bool is_at_or_below(struct bytes path, struct bytes top)
{
    return path.size >= top.size && memcmp(path.data, top.data, top.size) == 0 &&
           (path.size == top.size || path.data[top.size] == '/');
}

/* Where an earlier operation of the list deletes a node, it may be created again, with the ACLs
 * of its directory.  So what follows needs the right there, too. */
static bool may_operate(const struct model *m, const struct lease_command *operations,
                        uint32_t index)
{
    bool may = model_may_command(m, &operations[index]);
    for (uint32_t i = 0; i < index && may; i++) {
        if (operations[i].type == LEASE_CMD_DELETE &&
            is_at_or_below(operations[index].path, operations[i].path)) {
            struct lease_command again = operations[index];
            again.path = model_parent_path(operations[i].path);
            again.sequential = false;
            may = model_may_command(m, &again);
        }
    }
    return may;
}

/* All rights are checked first, also those for the operations that won't be executed. */
static enum lease_rc check_rights(const struct model_step *step, const struct txn_body *body,
                                  struct model_outcome *outcome)
{
    struct model *m = step->m;
    for (uint32_t i = 0; i < body->conditions_count; i++) {
        if (!may_test(m, &body->conditions[i], step->command->principal)) {
            return refuse(m, LEASE_DENIED, /* succeeded= */ false, LEASE_SECTION_IF, i, outcome);
        }
    }
    for (uint32_t i = 0; i < body->then + body->otherwise; i++) {
        const bool then = i < body->then;
        const uint32_t index = then ? i : i - body->then;
        if (!may_operate(m, &body->operations[then ? 0 : body->then], index)) {
            return refuse(m, LEASE_DENIED, /* succeeded= */ false,
                          then ? LEASE_SECTION_THEN : LEASE_SECTION_ELSE, index, outcome);
        }
    }
    return LEASE_OK;
}

enum lease_rc model_txn(struct model_step *step, struct model_outcome *outcome)
{
    enum { RESULTS_MAX = 4 + LEASE_TXN_MAX * MODEL_RESULT_MAX + LEASE_TXN_READS_MAX };
    static struct txn_body body; /* Too large for the stack. */
    struct model *m = step->m;
    read_body(step->command, &body);
    enum lease_rc rc = check_rights(step, &body, outcome);
    if (rc != LEASE_OK) {
        return rc;
    }
    bool succeeded = true;
    for (uint32_t i = 0; i < body.conditions_count; i++) {
        succeeded &= is_met(m, &body.conditions[i], step->session);
    }
    const uint32_t count = succeeded ? body.then : body.otherwise;
    struct writer w = writer_over(alloc_zeroed(RESULTS_MAX, 1), RESULTS_MAX);
    uint32_t index = 0;
    model_results_begin(&w, succeeded, LEASE_SECTION_NONE, /* index= */ 0, count);
    rc = execute_all(step, &body.operations[succeeded ? 0 : body.then], count, &w, &index);
    if (rc == LEASE_OK) {
        assert(!w.failed);
        outcome->results = history_copy(&m->kept, bytes_of(w.data, w.size));
    } else {
        refuse(m, rc, succeeded, succeeded ? LEASE_SECTION_THEN : LEASE_SECTION_ELSE, index,
               outcome);
    }
    free(w.data);
    return rc;
}
