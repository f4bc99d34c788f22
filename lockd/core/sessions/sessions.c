/* SPDX-License-Identifier: Apache-2.0
 *
 * sessions.c -- KeepAlives, and what the keeper learns from applied commands.
 *
 * A client counts its lease from when it sent the KeepAlive, and the master from when it
 * answered, so the client's lease ends first (Chubby, 2.8).  That holds only while no other
 * replica is master.  So a KeepAlive waits, as a read does, for a confirmation round that
 * began after it arrived.  It is answered from the state after that round:
 *
 *     read --> round confirmed --> session there:     a full lease from now on
 *                             '--> expiry proposed:   waits for its outcome
 *                             '--> session not there: it has ended
 *                             '--> session ending:    refused, as if it had ended
 *
 * A KeepAlive usually shares the round of the next heartbeat.  It starts a round of its own
 * only when its session is running out of time.
 */
#include "lockd/core/sessions/sessions.h"

#include "lockd/core/access/budgets.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/exceeded.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/base/read_queue.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/commands/cell_clock.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/commands/due.h"
#include "lockd/core/commands/stretch.h"
#include "lockd/core/sessions/waiting.h"

#include "paxos/base/pure.h"

enum { KEEPALIVES_FIRST = 256 }; /* Initial size of the queue of KeepAlives. */

/* A KeepAlive or CACHE_BEGIN that waits for its confirmation round. */
struct pending_keepalive {
    uint64_t client;
    uint64_t tag;
    uint64_t round;
    uint64_t session;
    uint8_t op;   /* 0: the client has disconnected. */
    bool reading; /* The keeper doesn't expire the session until this is answered. */
    uint8_t secret_size;
    uint8_t secret[LEASE_SECRET_MAX];
};

/* In the order of their rounds, which is the order of arrival. */
struct keepalive_queue {
    struct pending_keepalive *waiting; /* Ring of `capacity`. */
    uint32_t capacity;
    uint32_t first;
    uint32_t count;
    uint32_t arrived; /* Since the last turn. */
};

/* ------------------------------------------------------------------- secret */

bool session_denies(const struct service *s, const struct wire_request *request)
{
    struct lease_session session;
    return lease_session_get(s->state, request->session, &session) &&
           !(lease_session_has_secret(s->state, request->session, request->secret) &&
             bytes_equal(session.principal, request->caller.principal));
}

/* --------------------------------------------------------- queue of KeepAlives */

static struct pending_keepalive *keepalive_at(const struct keepalive_queue *q, uint32_t index)
{
    assert(index < q->count);
    return &q->waiting[((uint64_t)q->first + index) % q->capacity];
}

/* One for each possible session.  A KeepAlive is usually answered before the next one. */
static uint64_t keepalives_max(const struct service *s)
{
    const uint64_t sessions = s->config.limits.sessions;
    return sessions < KEEPALIVES_FIRST ? KEEPALIVES_FIRST : sessions;
}

static void grow_keepalives(struct service *s)
{
    struct keepalive_queue *q = s->keepalives;
    const uint32_t capacity = q->capacity == 0 ? KEEPALIVES_FIRST : 2 * q->capacity;
    struct pending_keepalive *waiting = table_new(s, capacity, sizeof *waiting);
    for (uint32_t i = 0; i < q->count; i++) {
        waiting[i] = *keepalive_at(q, i);
    }
    table_free(s, q->waiting, q->capacity, sizeof *q->waiting);
    q->waiting = waiting;
    q->capacity = capacity;
    q->first = 0;
}

/* Appends a KeepAlive; NULL: too many are waiting. */
static struct pending_keepalive *push_keepalive(struct service *s)
{
    struct keepalive_queue *q = s->keepalives;
    if (q->count >= keepalives_max(s)) {
        return NULL;
    }
    if (q->count == q->capacity) {
        grow_keepalives(s);
    }
    q->count++;
    q->arrived++;
    return keepalive_at(q, q->count - 1);
}

static void drop_keepalive(struct keepalive_queue *q)
{
    q->first = q->first + 1 == q->capacity ? 0 : q->first + 1;
    q->count--;
}

/* ---------------------------------------------------------------- KeepAlives */

/* Is less than a third of the lease left?  The client sends a KeepAlive every third, so two
 * were lost. */
static bool runs_out(const struct service *s, uint64_t now_ms,
                     const struct lease_session *session)
{
    return keeper_lease_left_ms(s->keeper, session->id, now_ms) < session->lease_ms / 3;
}

void keepalive_request(struct service *s, uint64_t now_ms,
                       const struct wire_request *request)
{
    if (request->session == 0) {
        refuse_request(s, request, LEASE_NO_SESSION);
        return;
    }
    if (request->secret.size > LEASE_SECRET_MAX) {
        reply_to(s, request, SERVICE_TOO_LARGE);
        return;
    }
    if (s->epoch == 0 || s->closing) {
        reply_to(s, request, SERVICE_NOT_MASTER);
        return;
    }
    if (session_denies(s, request)) {
        read_denied(s, now_ms, request);
        return;
    }
    const bool begins = request->method == OP_CACHE_BEGIN; /* Writers may wait for it. */
    struct lease_session session;
    const bool exists = lease_session_get(s->state, request->session, &session) && !session.ended;
    const bool urgent = begins || (exists && !keeper_expiring(s->keeper, request->session) &&
                                   runs_out(s, now_ms, &session));
    /* Otherwise KeepAlives that overlap would postpone the end forever. */
    const bool may_renew = !begins && !(exists && session.ending);
    uint64_t round = 0;
    if (paxos_confirm(s->paxos, now_ms, urgent, &round) != PAXOS_OK) {
        reply_to(s, request, SERVICE_NOT_MASTER);
        return;
    }
    struct pending_keepalive *k = push_keepalive(s);
    if (k == NULL) {
        exceeded_set(s, reply_to(s, request, SERVICE_OVERLOADED), SERVICE_LIMIT_METHOD_QUEUE,
                     keepalives_max(s));
        return;
    }
    *k = (struct pending_keepalive){
        .client = request->caller.client,
        .tag = request->caller.tag,
        .round = round,
        .session = request->session,
        .op = (uint8_t)request->method,
        .reading = may_renew && keeper_keepalive_read(s->keeper, request->session),
        .secret_size = (uint8_t)request->secret.size,
    };
    if (request->secret.size > 0) {
        memcpy(k->secret, request->secret.data, request->secret.size);
    }
}

/* Renews the lease.  The client counts it from when it sent the KeepAlive. */
static void renew_lease(struct service *s, const struct pending_keepalive *k,
                        const struct lease_session *session)
{
    const uint64_t left_ms = keeper_lease_left_ms(s->keeper, session->id, s->now_ms);
    const uint32_t lease_ms = stretch_grant(s, session->lease_ms, left_ms);
    keeper_keepalive_answered(s->keeper, session->id, lease_ms, s->now_ms);
    struct service_reply *reply = reply_from_state(s, k->client, k->tag, k->op, LEASE_OK);
    reply->lease_ms = lease_ms;
    reply->cache_ms = cache_lease(s, k->client, session->id);
    hook_session_renewed(s, session->id, reply);
}

static void answer_keepalive(struct service *s, const struct pending_keepalive *k)
{
    struct lease_session session;
    if (!lease_session_get(s->state, k->session, &session) || session.ended) {
        const struct pending asker = {.client = k->client, .tag = k->tag, .op = k->op};
        if (k->op != 0 && !waiting_defer(s, &asker, k->session)) {
            reply_from_state(s, k->client, k->tag, k->op, LEASE_NO_SESSION);
        }
        return;
    }
    const bool expiring = keeper_expiring(s->keeper, k->session);
    const bool allowed =
        lease_session_has_secret(s->state, k->session, bytes_of(k->secret, k->secret_size));
    if (k->op == OP_CACHE_BEGIN && allowed && !session.ending) {
        cache_begun(s, &session, reply_from_state(s, k->client, k->tag, k->op, LEASE_OK));
        return;
    }
    if (k->op != 0 && allowed && !expiring && !session.ending) {
        renew_lease(s, k, &session);
        return;
    }
    if (k->reading) {
        /* Grants no lease, but the keeper may expire the session again. */
        keeper_keepalive_answered(s->keeper, k->session, /* lease_ms= */ 0, s->now_ms);
    }
    if (k->op != 0 && !allowed) {
        reply_from_state(s, k->client, k->tag, k->op, LEASE_DENIED);
    } else if (k->op != 0 && session.ending) {
        reply_from_state(s, k->client, k->tag, k->op, LEASE_NO_SESSION)->ending = true;
    } else if (k->op != 0) {
        const struct pending asker = {.client = k->client, .tag = k->tag, .op = k->op};
        waiting_add(s, &asker, k->session, /* request= */ 0, LEASE_SHARED, bytes_of(NULL, 0));
    }
}

/* One round may confirm a KeepAlive of every session.  A turn answers more than it has read, so
 * that the queue shrinks under any load. */
bool keepalives_answer(struct service *s, uint64_t confirmed)
{
    struct keepalive_queue *q = s->keepalives;
    const uint32_t most = REPLIES_STEP + q->arrived;
    q->arrived = 0;
    for (uint32_t i = 0; q->count > 0 && keepalive_at(q, 0)->round <= confirmed; i++) {
        if (i == most) {
            return false;
        }
        answer_keepalive(s, keepalive_at(q, 0));
        drop_keepalive(q);
    }
    return true;
}

void keepalives_forget(struct service *s)
{
    for (uint32_t i = 0; i < s->keepalives->count; i++) {
        struct pending_keepalive *k = keepalive_at(s->keepalives, i);
        if (has_disconnected(s, k->client)) {
            k->op = 0;
        }
    }
}

static void keepalives_lost(struct service *s)
{
    struct keepalive_queue *q = s->keepalives;
    for (; q->count > 0; drop_keepalive(q)) {
        const struct pending_keepalive *k = keepalive_at(q, 0);
        if (k->op != 0) {
            reply_not_master(s, k->client, k->tag, k->op);
        }
    }
}

/* ------------------------------------------------------------------ the keeper */

void sessions_begin(struct service *s)
{
    keeper_begin(s->keeper, s->state, s->now_ms);
    stretch_begin(s);
    clock_begin(s);
}

void sessions_lost(struct service *s)
{
    keepalives_lost(s);
    waiting_lost(s);
    keeper_end(s->keeper);
    due_lost(s);
}

/* Answers the KeepAlive that waited for the outcome of the expiry. */
static void session_over(struct service *s, uint64_t session, const struct lease_at *at,
                         const struct lease_result *result)
{
    keeper_session_closed(s->keeper, session);
    cache_session_over(s, session);
    struct ended_wait wait;
    if (waiting_end(s, session, /* request= */ 0, &wait)) {
        struct lease_result over = *result;
        over.rc = LEASE_NO_SESSION;
        commands_answer(s, &wait.asker, at, &over);
    }
}

/* The first request sets the timeout.  A retry that joins it may carry another one. */
static void wait_begun(struct service *s, const struct lease_command *command)
{
    uint32_t wait_ms;
    if (lease_waiting(s->state, command->session, command->request, &wait_ms)) {
        keeper_wait_begun(s->keeper, command->session, command->request, wait_ms, s->now_ms);
    }
}

void sessions_applied(struct service *s, const struct lease_at *at,
                      const struct lease_command *command, const struct lease_result *result)
{
    assert(s->epoch != 0);
    uint32_t timers;
    const struct lease_timer *timer = lease_timers_changed(s->state, &timers);
    for (; timers > 0; timers--, timer++) {
        keeper_timer_changed(s->keeper, timer, s->now_ms);
    }
    switch (command->type) {
    case LEASE_CMD_SESSION_OPEN:
        budgets_session_applied(s, command);
        if (result->rc == LEASE_OK) {
            keeper_session_opened(s->keeper, result->session, result->lease_ms, s->now_ms);
        }
        return;
    case LEASE_CMD_SESSION_CLOSE:
        /* Under the number of another request, it only gets the outcome of that one. */
        if (result->rc == LEASE_OK && result->slot == at->slot &&
            result->position == at->position) {
            session_over(s, command->session, at, result);
        }
        return;
    case LEASE_CMD_SESSION_EXPIRE:
        if (result->rc == LEASE_OK) {
            session_over(s, command->target.session, at, result);
        }
        return;
    case LEASE_CMD_ACQUIRE:
        if (result->rc == LEASE_WAITING) {
            wait_begun(s, command);
        }
        return;
    case LEASE_CMD_STRETCH:
        stretch_applied(s, result->rc);
        return;
    case LEASE_CMD_CLOCK:
        clock_applied(s);
        return;
    case LEASE_CMD_CLEANUP:
        due_cleaned_up(s);
        return;
    case LEASE_CMD_NODE_OLD:
        if (result->rc == LEASE_OK) {
            keeper_timer_over(s->keeper, command->node_old.instance, command->node_old.generation);
        }
        return;
    case LEASE_CMD_PUT:
    case LEASE_CMD_CREATE:
    case LEASE_CMD_DELETE:
    case LEASE_CMD_RELEASE:
    case LEASE_CMD_CANCEL:
    case LEASE_CMD_TIMEOUT:
    case LEASE_CMD_OPEN:
    case LEASE_CMD_CLOSE:
    case LEASE_CMD_DELAY_OVER:
    case LEASE_CMD_CONFIGURE:
    case LEASE_CMD_SET_ACL:
    case LEASE_CMD_TXN:
    case LEASE_CMD_GET:
    case LEASE_CMD_SET_QUOTA:
    case LEASE_CMD_GROUP:
    case LEASE_CMD_BIND:
    case LEASE_CMD_TWOPHASE_START:
    case LEASE_CMD_RESERVE:
    case LEASE_CMD_TWOPHASE_STEP:
    case LEASE_CMD_SESSION_END:
    case LEASE_CMD_ZNODE:
        return;
    }
    assert(false && "a command of lease/");
}

bool keepalives_wait(const struct service *s)
{
    return s->keepalives->count > 0;
}

void sessions_check(const struct service *s)
{
    const struct keepalive_queue *q = s->keepalives;
    assert(q->count <= q->capacity);
    if (s->epoch != 0) {
        keeper_check(s->keeper, s->state);
    } else {
        assert(q->count == 0);
    }
    for (uint32_t i = 1; i < q->count; i++) {
        assert(keepalive_at(q, i - 1)->round <= keepalive_at(q, i)->round);
    }
}

/* ----------------------------------------------------------------------- life */

void sessions_init(struct service *s)
{
    s->keepalives = module_new(s, sizeof *s->keepalives);
}

void sessions_free(struct service *s)
{
    struct keepalive_queue *q = s->keepalives;
    table_free(s, q->waiting, q->capacity, sizeof *q->waiting);
    module_free(s, q, sizeof *q);
}
