/* SPDX-License-Identifier: Apache-2.0
 *
 * model_session.c -- sessions and their outcomes, and the execution of commands.
 *
 * The limit on outcomes is not modelled, because no test that uses the model reaches it.
 */
#include "tools/check/model.h"

#include "paxos/base/min_max.h"

#include <assert.h>
#include <stdlib.h>

/* ----------------------------------------------------------------- sessions */

static struct model_session *find_session(const struct model *m, uint64_t id)
{
    for (uint32_t i = m->sessions_count; i > 0; i--) {
        if (m->sessions[i - 1].id == id) {
            return &m->sessions[i - 1];
        }
    }
    return NULL;
}

const struct model_session *model_session(const struct model *m, uint64_t id)
{
    return find_session(m, id);
}

bool model_session_lives(const struct model *m, uint64_t id)
{
    const struct model_session *s = find_session(m, id);
    return s != NULL && !s->over;
}

uint64_t model_counted_sessions(const struct model *m)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < m->sessions_count; i++) {
        count += !m->sessions[i].over || m->sessions[i].left_slot != 0;
    }
    return count;
}

static const struct model_outcome *outcome_in(const struct model_session *s, uint64_t request)
{
    for (uint32_t i = s->outcomes_count; i > 0; i--) {
        if (s->outcomes[i - 1].request == request) {
            return &s->outcomes[i - 1];
        }
    }
    return NULL;
}

const struct model_outcome *model_outcome(const struct model *m, uint64_t session,
                                          uint64_t request)
{
    const struct model_session *s = find_session(m, session);
    return s == NULL ? NULL : outcome_in(s, request);
}

static void add_outcome(struct model_session *s, const struct model_outcome *outcome)
{
    assert(s != NULL);
    s->outcomes =
        alloc_grow(s->outcomes, s->outcomes_count, &s->outcomes_capacity, sizeof *s->outcomes);
    s->outcomes[s->outcomes_count++] = *outcome;
}

void model_settle(struct model_step *step, const struct model_claim *claim, enum lease_rc rc,
                  uint64_t token)
{
    add_outcome(find_session(step->m, claim->session),
                &(struct model_outcome){
                    .request = claim->request, .rc = rc, .token = token, .index = step->index});
}

void model_drop_outcomes(struct model *m, uint64_t session, uint32_t count)
{
    struct model_session *s = find_session(m, session);
    if (s != NULL) {
        s->outcomes_count = count;
    }
}

static void acknowledge(struct model_session *s, const struct lease_command *c)
{
    s->ack_floor = c->ack_floor > s->ack_floor ? c->ack_floor : s->ack_floor;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < s->acks_count; i++) {
        if (s->acks[i].last > s->ack_floor) {
            s->acks[kept++] = s->acks[i];
        }
    }
    s->acks_count = kept;
    for (uint32_t i = 0; i < c->acks_count; i++) {
        s->acks = alloc_grow(s->acks, s->acks_count, &s->acks_capacity, sizeof *s->acks);
        s->acks[s->acks_count++] = c->acks[i];
    }
}

static bool acknowledged(const struct model_session *s, uint64_t request)
{
    assert(s != NULL);
    bool found = request <= s->ack_floor;
    for (uint32_t i = 0; i < s->acks_count && !found; i++) {
        found = request >= s->acks[i].first && request <= s->acks[i].last;
    }
    return found;
}

/* ------------------------------------------------------------------ commands */

static enum lease_rc cancel(struct model_step *step, struct model_session *s,
                            struct model_outcome *outcome)
{
    const struct lease_command *c = step->command;
    const struct model_claim *claim =
        model_find_waiter(step->m, c->session, c->target.request);
    if (claim != NULL) {
        model_end_wait(step, claim, LEASE_CANCELLED);
        return LEASE_CANCELLED;
    }
    if (acknowledged(s, c->target.request)) {
        return LEASE_ACKNOWLEDGED;
    }
    const struct model_outcome *stored = outcome_in(s, c->target.request);
    if (stored != NULL) {
        outcome->token = stored->token;
        outcome->stat = stored->stat;
        outcome->created = stored->created;
        return stored->rc;
    }
    if (c->target.request != c->request) {
        add_outcome(s, &(struct model_outcome){.request = c->target.request,
                                               .rc = LEASE_CANCELLED,
                                               .index = step->index});
    }
    return LEASE_CANCELLED;
}

static void clear_session(struct model_step *step, struct model_session *s)
{
    model_end_session_uses(step, s->id, s->failed);
    s->left_slot = model_has_holdings(step->m, s->id) ? step->index.slot : 0;
}

static enum lease_rc end_session(struct model_step *step, struct model_session *s, bool failed)
{
    assert(s != NULL);
    s->over = true;
    s->failed = failed;
    s->over_slot = step->index.slot;
    clear_session(step, s);
    return LEASE_OK;
}

/* The ended session whose holdings have waited longest for a cleanup; NULL: none has any. */
static struct model_session *next_to_clear(const struct model *m)
{
    struct model_session *next = NULL;
    for (struct model_session *s = m->sessions; s < m->sessions + m->sessions_count; s++) {
        if (s->left_slot != 0 && (next == NULL || s->left_slot < next->left_slot ||
                                  (s->left_slot == next->left_slot && s->id < next->id))) {
            next = s;
        }
    }
    return next;
}

static enum lease_rc clean_up(struct model_step *step)
{
    model_serve_queues(step);
    struct model_session *s;
    while (model_has_steps(step->m) && (s = next_to_clear(step->m)) != NULL) {
        step->cause = s->principal;
        clear_session(step, s);
    }
    model_remove_closed_openers(step->m);
    return LEASE_OK;
}

static enum lease_rc mark_ending(struct model_step *step)
{
    struct model_session *s = find_session(step->m, step->command->target.session);
    if (s == NULL || s->over) {
        return LEASE_NO_SESSION;
    }
    s->ending_slot = s->ending_slot != 0 ? s->ending_slot : step->index.slot;
    return LEASE_OK;
}

static enum lease_rc open_session(struct model *m, uint64_t id, struct bytes principal)
{
    if (model_session_lives(m, id)) {
        return LEASE_EXISTS;
    }
    if (model_counted_sessions(m) >= m->limits.sessions) {
        return LEASE_LIMIT;
    }
    m->sessions =
        alloc_grow(m->sessions, m->sessions_count, &m->sessions_capacity, sizeof *m->sessions);
    m->sessions[m->sessions_count++] = (struct model_session){.id = id, .principal = principal};
    return LEASE_OK;
}

/* Executes a command that a master proposed itself.  It has no effect unless its entry belongs
 * to the epoch in which the master decided on it. */
static enum lease_rc execute_from_master(struct model_step *step)
{
    struct model *m = step->m;
    const struct lease_command *c = step->command;
    if (c->epoch != step->epoch) {
        return LEASE_OLD_EPOCH;
    }
    if (c->type == LEASE_CMD_STRETCH) {
        m->stretch_ms = c->stretch_ms;
        return LEASE_OK;
    }
    if (c->type == LEASE_CMD_DELAY_OVER) {
        return model_end_lock_delay(step);
    }
    if (c->type == LEASE_CMD_NODE_OLD) {
        return model_node_old(step);
    }
    if (c->type == LEASE_CMD_CLOCK) {
        return model_advance_clock(m, c->clock_ms);
    }
    if (c->type == LEASE_CMD_CLEANUP) {
        return clean_up(step);
    }
    if (!model_session_lives(m, c->target.session)) {
        return LEASE_NO_SESSION;
    }
    step->cause = model_session(m, c->target.session)->principal;
    return c->type == LEASE_CMD_SESSION_EXPIRE
               ? end_session(step, find_session(m, c->target.session), /* failed= */ true)
               : model_end_timed_out_wait(step);
}

static enum lease_rc execute(struct model_step *step, struct model_session *s,
                             struct model_outcome *outcome)
{
    const struct lease_command *c = step->command;
    if (!model_may_command(step->m, c)) {
        return LEASE_DENIED;
    }
    if (c->guard.path.data != NULL && !model_guard_holds(step->m, &c->guard, step->session)) {
        return LEASE_NOT_HELD;
    }
    switch (c->type) {
    case LEASE_CMD_PUT:
    case LEASE_CMD_CREATE:
    case LEASE_CMD_DELETE:
        return model_execute_file(step, &outcome->stat, &outcome->created);
    case LEASE_CMD_TXN:
        return model_txn(step, outcome);
    case LEASE_CMD_SET_QUOTA:
        return model_set_quota(step);
    case LEASE_CMD_ACQUIRE:
        return model_acquire(step, outcome);
    case LEASE_CMD_RELEASE:
        return model_release(step);
    case LEASE_CMD_OPEN:
        return model_open(step, outcome);
    case LEASE_CMD_CLOSE:
        return model_close(step);
    case LEASE_CMD_CANCEL:
        return cancel(step, s, outcome);
    case LEASE_CMD_SESSION_CLOSE:
        return end_session(step, s, /* failed= */ false);
    case LEASE_CMD_SESSION_OPEN:
        return open_session(step->m, c->target.session, c->principal);
    case LEASE_CMD_SESSION_END:
        return mark_ending(step);
    case LEASE_CMD_SET_ACL:
        return model_set_acl(step, &outcome->stat);
    case LEASE_CMD_SESSION_EXPIRE:
    case LEASE_CMD_TIMEOUT:
    case LEASE_CMD_DELAY_OVER:
    case LEASE_CMD_STRETCH:
    case LEASE_CMD_NODE_OLD:
    case LEASE_CMD_CLOCK:
    case LEASE_CMD_CLEANUP:
    case LEASE_CMD_GROUP:
    case LEASE_CMD_BIND:
    case LEASE_CMD_TWOPHASE_START:
    case LEASE_CMD_RESERVE:
    case LEASE_CMD_TWOPHASE_STEP:
        return execute_from_master(step);
    case LEASE_CMD_GET: /* Only a part of a transaction. */
    case LEASE_CMD_CONFIGURE:
    case LEASE_CMD_ZNODE:
        break; /* The model has neither history nor znodes. */
    }
    return LEASE_OK;
}

static void execute_command(struct model *m, const struct history_entry *entry,
                            struct model_outcome *ret_outcome)
{
    const struct lease_command *c = entry->command;
    struct model_step step = {.m = m,
                              .command = c,
                              .index = entry->index,
                              .epoch = entry->epoch,
                              .wall_ms = entry->wall_ms,
                              .revision = m->revision + 1,
                              .session = c->session,
                              .cause = c->principal};
    *ret_outcome = (struct model_outcome){.request = c->request, .index = entry->index};
    if (c->session == 0) {
        ret_outcome->rc = execute(&step, NULL, ret_outcome);
        return;
    }
    struct model_session *s = find_session(m, c->session);
    if (s == NULL || s->over || s->ending_slot != 0) {
        ret_outcome->rc = LEASE_NO_SESSION;
        return;
    }
    if (!bytes_equal(c->principal, s->principal)) {
        ret_outcome->rc = LEASE_DENIED;
        return;
    }
    acknowledge(s, c);
    if (acknowledged(s, c->request)) {
        ret_outcome->rc = LEASE_ACKNOWLEDGED;
        return;
    }
    const struct model_outcome *stored = outcome_in(s, c->request);
    if (stored != NULL) {
        *ret_outcome = *stored;
        return;
    }
    if (model_find_waiter(m, c->session, c->request) != NULL) {
        ret_outcome->rc = LEASE_WAITING;
        return;
    }
    ret_outcome->rc = execute(&step, s, ret_outcome);
    if (ret_outcome->rc != LEASE_WAITING) {
        add_outcome(s, ret_outcome);
    }
}

void model_command(struct model *m, const struct history_entry *entry,
                   struct model_outcome *ret_outcome)
{
    m->version = LEASE_COMMAND_VERSION - entry->command->versions_back;
    model_enter_slot(m, entry->index.slot);
    execute_command(m, entry, ret_outcome);
    m->version = LEASE_COMMAND_VERSION;
}

/* Removes the ephemeral nodes that have no children.  There must be no claims or openers. */
static void remove_ephemerals(struct model_step *step)
{
    struct model *m = step->m;
    for (uint32_t i = 0; i < m->count;) {
        const uint32_t before = m->count;
        model_remove_unused(step, m->nodes[i].instance);
        i = m->count == before ? i + 1 : 0;
    }
}

void model_new_cell(struct model *m, uint64_t floor, uint32_t closed_ms)
{
    const uint64_t revision = max_of(m->revision, floor);
    const uint32_t events = m->events_count;
    for (uint32_t i = 0; i < m->sessions_count; i++) {
        m->sessions[i].over = true;
        m->sessions[i].left_slot = 0;
    }
    m->claims_count = 0;
    m->opens_count = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        m->nodes[i].expired = false; /* The old cell may have written it later. */
    }
    remove_ephemerals(&(struct model_step){.m = m});
    m->events_count = events; /* No watch reports these removals. */
    m->revision = revision;
    m->instances = max_of(m->instances, floor);
    m->stretch_ms = 0;
    m->closed_ms = closed_ms;
    for (uint32_t i = 0; i < m->count; i++) {
        struct model_node *node = &m->nodes[i];
        if (node->content_generation > 0) {
            node->content_generation = max_of(node->content_generation, revision);
        }
        node->lock_generation = max_of(node->lock_generation, revision);
        node->acl_generation = max_of(node->acl_generation, revision);
    }
}

void model_free_sessions(struct model *m)
{
    for (uint32_t i = 0; i < m->sessions_count; i++) {
        free(m->sessions[i].acks);
        free(m->sessions[i].outcomes);
    }
    free(m->sessions);
    free(m->claims);
    free(m->opens);
}
