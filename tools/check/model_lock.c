/* SPDX-License-Identifier: Apache-2.0
 *
 * model_lock.c -- locks, waiters and lock-delays.
 *
 * One array contains the claims on all locks, in the order of the acquires.  Every look-up
 * searches it from the front.
 */
#include "tools/check/model.h"

/* -------------------------------------------------------------------- queues */

/* The numbers of claims on a node that are held, delayed and waiting. */
struct queue {
    uint32_t held, delayed, waiting;
    uint32_t places; /* For which all of them ask; 0: for the whole lock. */
    bool exclusive;  /* A holder has exclusive mode. */
    bool closed;    /* All locks of the cell are closed. */
};

static struct queue queue_of(const struct model *m, uint64_t instance)
{
    struct queue q = {.closed = m->closed_ms > 0};
    for (uint32_t i = 0; i < m->claims_count; i++) {
        const struct model_claim *claim = &m->claims[i];
        if (claim->instance == instance) {
            q.held += claim->held;
            q.delayed += claim->delayed;
            q.waiting += !claim->held && !claim->delayed;
            q.places = claim->places;
            q.exclusive |= claim->held && claim->mode == LEASE_EXCLUSIVE;
        }
    }
    return q;
}

/* A failed holder closes the whole lock for its lock-delay, but only one place. */
static bool compatible(struct queue q, enum lease_mode mode)
{
    if (q.places > 0) {
        return !q.closed && q.held + q.delayed < q.places;
    }
    return !q.closed && q.delayed == 0 &&
           (q.held == 0 || (mode == LEASE_SHARED && !q.exclusive));
}

static enum lease_rc refusal(struct queue q)
{
    return q.closed || (q.held == 0 && q.delayed > 0) ? LEASE_LOCK_DELAY : LEASE_LOCKED;
}

bool model_held(const struct model *m, uint64_t instance)
{
    return queue_of(m, instance).held > 0;
}

uint64_t model_token(const struct model *m, const struct model_claim *claim)
{
    return claim->places > 0 ? claim->token : model_find_instance(m, claim->instance)->token;
}

bool model_claimed_by_others(const struct model *m, uint64_t instance, uint64_t session)
{
    const struct queue q = queue_of(m, instance);
    if (m->version >= LEASE_VERSION_STEPS && q.held + q.waiting > LEASE_OWN_CLAIMS_MAX) {
        return true;
    }
    for (uint32_t i = 0; i < m->claims_count; i++) {
        const struct model_claim *claim = &m->claims[i];
        if (claim->instance == instance && (claim->session != session || claim->delayed)) {
            return true;
        }
    }
    return false;
}

struct model_claim *model_find_waiter(const struct model *m, uint64_t session, uint64_t request)
{
    for (uint32_t i = 0; i < m->claims_count; i++) {
        struct model_claim *claim = &m->claims[i];
        if (!claim->held && !claim->delayed && claim->session == session &&
            claim->request == request) {
            return claim;
        }
    }
    return NULL;
}

static void drop(struct model *m, const struct model_claim *claim)
{
    const size_t at = (size_t)(claim - m->claims);
    m->claims_count--;
    memmove(&m->claims[at], &m->claims[at + 1], (m->claims_count - at) * sizeof *claim);
}

/* Adds the event of a change to a claim. */
static void add_event(struct model_step *step, const struct model_claim *claim,
                      enum lease_change change, bool failed)
{
    const struct model_node *node = model_find_instance(step->m, claim->instance);
    const struct lease_event event = {
        .change = change,
        .session = claim->session,
        .mode = claim->mode,
        .token = change == LEASE_CONTENDED ? 0 : model_token(step->m, claim),
        .failed = failed,
        .delay_ms = failed ? claim->delay_ms : 0};
    model_add_event(step, node, &event);
}

static void grant(struct model_step *step, struct model_claim *claim)
{
    struct model_node *node = model_find_instance(step->m, claim->instance);
    if (claim->places > 0) {
        node->lock_generation++; /* Each of them has a holding of its own. */
    } else if (queue_of(step->m, claim->instance).held == 0) {
        node->token = step->revision;
        node->lock_generation++;
    }
    claim->held = true;
    add_event(step, claim, LEASE_GRANTED, /* failed= */ false);
}

/* Grants the lock to waiters from the front of the queue while their modes are compatible. */
static void grant_waiters(struct model_step *step, uint64_t instance)
{
    struct model *m = step->m;
    uint32_t served = 0;
    for (uint32_t i = 0; i < m->claims_count; i++) {
        struct model_claim *claim = &m->claims[i];
        if (claim->instance != instance || claim->held || claim->delayed) {
            continue;
        }
        if (!compatible(queue_of(m, instance), claim->mode) || (served > 0 && !model_has_steps(m))) {
            return;
        }
        m->steps += served++ > 0;
        const struct model_session *s = model_session(m, claim->session);
        const bool ending = s->ending_slot != 0 || s->over;
        if (ending ||
            !model_may(m, model_find_instance(m, instance)->path, s->principal, LEASE_WRITE)) {
            model_settle(step, claim, ending ? LEASE_NO_SESSION : LEASE_DENIED, /* token= */ 0);
            drop(m, claim);
            m->denied_waiting += !ending;
            m->ended_waiting += ending;
            i--; /* The next claim has moved to this index. */
            continue;
        }
        grant(step, claim);
        model_settle(step, claim, LEASE_OK, model_token(m, claim));
    }
}

void model_remove_unused(struct model_step *step, uint64_t instance)
{
    const struct model_node *node = model_find_instance(step->m, instance);
    const struct queue q = queue_of(step->m, instance);
    if (node != NULL && (node->ephemeral || node->expired) && node->children == 0 &&
        q.held + q.delayed + q.waiting == 0 && !model_is_open(step->m, instance)) {
        model_remove_node(step, node);
    }
}

void model_end_node_uses(struct model_step *step, uint64_t instance)
{
    struct model *m = step->m;
    for (uint32_t i = 0; i < m->claims_count;) {
        const struct model_claim claim = m->claims[i];
        if (claim.instance != instance) {
            i++;
            continue;
        }
        if (claim.held) {
            add_event(step, &claim, LEASE_RELEASED, /* failed= */ false);
        } else {
            model_settle(step, &claim, LEASE_NO_NODE, /* token= */ 0);
        }
        drop(m, &m->claims[i]);
    }
    model_close_node(m, instance);
}

/* ------------------------------------------------------------------ commands */

static bool may_add_claim(const struct model *m)
{
    return m->claims_count < m->limits.claims;
}

static bool may_add_waiter(const struct model *m, struct queue q, uint64_t session)
{
    uint32_t waiting = 0;
    for (uint32_t i = 0; i < m->claims_count; i++) {
        const struct model_claim *claim = &m->claims[i];
        waiting += claim->session == session && !claim->held && !claim->delayed;
    }
    return may_add_claim(m) && q.waiting < m->limits.waiters && waiting < LEASE_WAITING_MAX;
}

static struct model_claim *add_claim(struct model_step *step, uint64_t instance)
{
    struct model *m = step->m;
    const struct lease_command *c = step->command;
    m->claims = alloc_grow(m->claims, m->claims_count, &m->claims_capacity, sizeof *m->claims);
    m->claims[m->claims_count] = (struct model_claim){.instance = instance,
                                                      .session = c->session,
                                                      .handle = c->handle,
                                                      .request = c->request,
                                                      .number = ++m->claims_made,
                                                      .mode = c->mode,
                                                      .delay_ms = c->delay_ms,
                                                      .places = c->places,
                                                      .token = step->revision};
    return &m->claims[m->claims_count++];
}

static enum lease_rc acquire_now(struct model_step *step, uint64_t instance,
                                 struct model_outcome *outcome)
{
    struct model_claim *claim = add_claim(step, instance);
    grant(step, claim);
    outcome->token = model_token(step->m, claim);
    return LEASE_OK;
}

static enum lease_rc start_waiting(struct model_step *step, uint64_t instance)
{
    add_event(step, add_claim(step, instance), LEASE_CONTENDED, /* failed= */ false);
    return LEASE_WAITING;
}

static enum lease_rc acquire_missing(struct model_step *step, struct model_outcome *outcome)
{
    struct model *m = step->m;
    const struct lease_command *c = step->command;
    if (c->if_instance != LEASE_ANY) {
        return LEASE_STALE_INSTANCE;
    }
    if (!c->create) {
        return LEASE_NO_NODE;
    }
    const struct queue q = queue_of(m, 0); /* 0 is no node, so only `closed` matters. */
    if (q.closed && !c->wait) {
        return refusal(q);
    }
    const enum lease_rc rc = model_allow_new(step, c->path, /* bytes= */ 0);
    if (rc != LEASE_OK) {
        return rc;
    }
    if (!(q.closed ? may_add_waiter(m, q, c->session) : may_add_claim(m))) {
        return LEASE_LIMIT;
    }
    model_make_parents(step, c->path, /* implicit= */ c->ephemeral);
    const struct model_node *node =
        model_make_node(step, c->path, LEASE_FILE, bytes_of(NULL, 0), c->ephemeral);
    outcome->created = true;
    return q.closed ? start_waiting(step, node->instance)
                    : acquire_now(step, node->instance, outcome);
}

enum lease_rc model_acquire(struct model_step *step, struct model_outcome *outcome)
{
    struct model *m = step->m;
    const struct lease_command *c = step->command;
    const enum lease_rc parents = model_check_way(step, c->path);
    if (parents != LEASE_OK) {
        return c->if_instance != LEASE_ANY                ? LEASE_STALE_INSTANCE
               : parents == LEASE_NO_PARENT && !c->create ? LEASE_NO_NODE
                                                          : parents;
    }
    const struct model_node *node = model_find(m, c->path);
    if (node == NULL) {
        return acquire_missing(step, outcome);
    }
    if (model_is_other(node, c->if_instance)) {
        return LEASE_STALE_INSTANCE;
    }
    const uint64_t instance = node->instance;
    for (uint32_t i = 0; i < m->claims_count; i++) {
        const struct model_claim *claim = &m->claims[i];
        if (claim->instance == instance && claim->session == c->session &&
            claim->handle == c->handle) {
            return LEASE_OWNED;
        }
    }
    const struct queue q = queue_of(m, instance);
    if (q.held + q.delayed + q.waiting > 0 && q.places != c->places) {
        return LEASE_OTHER_PLACES;
    }
    if (q.waiting == 0 && compatible(q, c->mode)) {
        return may_add_claim(m) ? acquire_now(step, instance, outcome) : LEASE_LIMIT;
    }
    if (!c->wait) {
        return refusal(q);
    }
    if (!may_add_waiter(m, q, c->session)) {
        return LEASE_LIMIT;
    }
    return start_waiting(step, instance);
}

enum lease_rc model_release(struct model_step *step)
{
    struct model *m = step->m;
    const struct lease_command *c = step->command;
    const struct model_node *node = model_find(m, c->path);
    for (uint32_t i = 0; node != NULL && i < m->claims_count; i++) {
        const struct model_claim *claim = &m->claims[i];
        if (claim->instance == node->instance && claim->session == c->session &&
            claim->handle == c->handle && claim->held && model_token(m, claim) == c->token) {
            const uint64_t instance = node->instance;
            add_event(step, claim, LEASE_RELEASED, /* failed= */ false);
            drop(m, claim);
            grant_waiters(step, instance);
            model_remove_unused(step, instance);
            return LEASE_OK;
        }
    }
    return LEASE_NOT_HELD;
}

void model_end_wait(struct model_step *step, const struct model_claim *claim, enum lease_rc rc)
{
    const uint64_t instance = claim->instance;
    model_settle(step, claim, rc, /* token= */ 0);
    drop(step->m, claim);
    grant_waiters(step, instance);
    model_remove_unused(step, instance);
}

enum lease_rc model_end_timed_out_wait(struct model_step *step)
{
    const struct lease_command *c = step->command;
    const struct model_claim *claim =
        model_find_waiter(step->m, c->target.session, c->target.request);
    if (claim != NULL) {
        model_end_wait(step, claim, refusal(queue_of(step->m, claim->instance)));
    }
    return LEASE_OK;
}

/* The lowest instance above `last` that has claims; 0: there is none. */
static uint64_t next_claimed(const struct model *m, uint64_t last)
{
    uint64_t next = 0;
    for (uint32_t i = 0; i < m->claims_count; i++) {
        const uint64_t instance = m->claims[i].instance;
        if (instance > last && (next == 0 || instance < next)) {
            next = instance;
        }
    }
    return next;
}

/* Each node that is removed takes a step. */
static void serve_in_steps(struct model_step *step, uint64_t instance)
{
    const uint32_t nodes = step->m->count;
    grant_waiters(step, instance);
    model_remove_unused(step, instance);
    step->m->steps += nodes - step->m->count;
}

void model_serve_queues(struct model_step *step)
{
    struct model *m = step->m;
    for (uint64_t at = next_claimed(m, 0); at != 0 && model_has_steps(m);
         at = next_claimed(m, at)) {
        const struct model_claim *first = m->claims;
        while (first < m->claims + m->claims_count &&
               (first->instance != at || first->held || first->delayed)) {
            first++;
        }
        if (first < m->claims + m->claims_count && compatible(queue_of(m, at), first->mode)) {
            step->cause = model_session(m, first->session)->principal;
            m->steps++;
            serve_in_steps(step, at);
        }
    }
}

enum lease_rc model_end_lock_delay(struct model_step *step)
{
    struct model *m = step->m;
    const struct lease_command *c = step->command;
    if (c->delay_over.instance == 0) {
        if (m->closed_ms > 0) {
            m->closed_ms = 0;
            model_serve_queues(step);
        }
        return LEASE_OK;
    }
    for (uint32_t i = 0; i < m->claims_count; i++) {
        const struct model_claim *claim = &m->claims[i];
        if (claim->delayed && claim->instance == c->delay_over.instance &&
            claim->number == c->delay_over.claim) {
            step->cause = claim->principal;
            drop(m, claim);
            grant_waiters(step, c->delay_over.instance);
            model_remove_unused(step, c->delay_over.instance);
            break;
        }
    }
    return LEASE_OK;
}

/* ------------------------------------------------------------ end of a session */

/* The session's first claim by instance and handle, except delayed ones; NULL: it has none. */
static struct model_claim *first_claim(const struct model *m, uint64_t session)
{
    struct model_claim *first = NULL;
    for (uint32_t i = 0; i < m->claims_count; i++) {
        struct model_claim *claim = &m->claims[i];
        if (claim->session == session && !claim->delayed &&
            (first == NULL || claim->instance < first->instance ||
             (claim->instance == first->instance && claim->handle < first->handle))) {
            first = claim;
        }
    }
    return first;
}

static void end_claim(struct model_step *step, struct model_claim *claim, bool failed)
{
    if (claim->held) {
        add_event(step, claim, LEASE_RELEASED, failed);
    }
    if (claim->held && failed && claim->delay_ms > 0) {
        claim->held = false;
        claim->delayed = true;
        if (step->m->version >= LEASE_VERSION_PRINCIPALS) {
            claim->principal = model_session(step->m, claim->session)->principal;
        }
    } else {
        drop(step->m, claim);
    }
}

/* All claims of the session on a node end before the lock is granted to waiters, so the session
 * doesn't get the lock again. */
void model_end_session_uses(struct model_step *step, uint64_t session, bool failed)
{
    struct model *m = step->m;
    struct model_claim *claim = first_claim(m, session);
    while (claim != NULL && model_has_steps(m)) {
        const uint64_t instance = claim->instance;
        do {
            end_claim(step, claim, failed);
            m->steps++;
            claim = first_claim(m, session);
        } while (claim != NULL && claim->instance == instance && model_has_steps(m));
        serve_in_steps(step, instance);
        claim = first_claim(m, session);
    }
    model_close_session(step, session);
}

bool model_has_holdings(const struct model *m, uint64_t session)
{
    bool found = first_claim(m, session) != NULL;
    for (uint32_t i = 0; i < m->opens_count; i++) {
        found |= m->opens[i].session == session;
    }
    return found;
}
