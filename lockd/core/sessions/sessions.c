/* SPDX-License-Identifier: Apache-2.0
 *
 * sessions.c -- KeepAlives, and the expiry of sessions.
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
 *
 * The keeper finds expired sessions, but a session ends only when the command for its expiry
 * is applied.  The keeper is asked only after all input of a turn, as of the time up to which
 * all input is known, and only if the turn can propose its commands.  These usually bypass the
 * queue.  Under load, when the queue doesn't become empty, they are queued like others.
 *
 * The same path takes LEASE_CMD_CLEANUP, one at a time, while the state has leftovers.
 */
#include "lockd/core/sessions/sessions.h"

#include "lockd/core/access/budgets.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/commands/cell_clock.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/exceeded.h"
#include "lockd/core/group/gate.h"
#include "lockd/core/group/group.h"
#include "lockd/core/requests/reads.h"
#include "lockd/core/commands/stretch.h"
#include "lockd/core/sessions/waiting.h"

#include "paxos/base/pure.h"

enum {
    KEEPALIVES_FIRST = 256,                 /* Initial size of the queue of KeepAlives. */
    KEEPER_BYTES = 64 * KEEPER_BATCH + 256, /* Size of the due commands of one turn. */
    DUE_MAX = KEEPER_BATCH + 4, /* With one each for stretched leases, clock, group, cleanup. */
    POSTPONED_MS = 20,          /* Retry delay for postponed commands of the keeper. */
    /* A turn that comes this much later than requested extends all deadlines.  Turns under a
     * flood stay below it, or their delays would add up and postpone every expiry. */
    AWAY_MS = 250,
};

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

/* Commands from the keeper on their way into the log.  Those in [first, count) are not proposed
 * yet.  The keeper returns no others before they are. */
struct due_commands {
    struct lease_command *commands; /* DUE_MAX elements. */
    uint32_t first;
    uint32_t count;
    uint8_t *bytes;    /* Buffer for the encoded commands, of KEEPER_BYTES. */
    bool cleans_up;    /* A LEASE_CMD_CLEANUP is not applied yet. */
    bool blocked;      /* The keeper was not asked because nothing could be proposed. */
    uint64_t again_ms; /* Don't ask the keeper before this time: a command was postponed. */
    uint64_t slot;     /* The last slot in which a command of the keeper was proposed. */
    uint32_t queued;   /* Length of the queue up to the keeper's last command; 0: none is
                        * queued. */
};

struct sessions {
    struct keepalive_queue keepalives;
    struct due_commands due;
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
    struct keepalive_queue *q = &s->sessions->keepalives;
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
    struct keepalive_queue *q = &s->sessions->keepalives;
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
    if (s->in_group) {
        group_direct_session(s, session->id, reply);
    }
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
    struct keepalive_queue *q = &s->sessions->keepalives;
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
    for (uint32_t i = 0; i < s->sessions->keepalives.count; i++) {
        struct pending_keepalive *k = keepalive_at(&s->sessions->keepalives, i);
        if (has_disconnected(s, k->client)) {
            k->op = 0;
        }
    }
}

static void keepalives_lost(struct service *s)
{
    struct keepalive_queue *q = &s->sessions->keepalives;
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
    struct due_commands *due = &s->sessions->due;
    due->first = 0;
    due->again_ms = 0;
    due->slot = 0;
    due->queued = 0;
    due->cleans_up = false;
    due->count = 0; /* The next master gives each session its full lease again. */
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
        s->sessions->due.cleans_up = false;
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

/* ------------------------------------------------------- the keeper's commands */

void sessions_add_away(struct service *s, uint64_t late_ms)
{
    if (s->epoch == 0 || late_ms == 0) {
        return;
    }
    stretch_late(s, late_ms);
    if (late_ms > AWAY_MS) {
        keeper_extend_all(s->keeper, late_ms);
        orders_add_away(s, late_ms);
    }
}

/* Would a batch proposed now get a slot, as far as this can be known? */
static bool window_open(const struct service *s)
{
    struct paxos_status status;
    paxos_status(s->paxos, s->now_ms, &status);
    return status.last < status.chosen + PAXOS_WINDOW;
}

static bool is_cleanup_due(const struct service *s)
{
    return !s->sessions->due.cleans_up && lease_has_leftovers(s->state) &&
           s->level >= PAXOS_LEVEL_STEPS;
}

/* When the keeper has a command, the ceiling for leases or the clock must change, a move is
 * overdue, or work is left over. */
static uint64_t due_at_ms(const struct service *s)
{
    if (is_cleanup_due(s)) {
        return 0;
    }
    const uint64_t keeper_ms = keeper_next_ms(s->keeper);
    const uint64_t stretch_ms = stretch_wake_ms(s);
    const uint64_t clock_ms = clock_wake_ms(s);
    const uint64_t orders_ms = s->in_group ? orders_wake_ms(s) : UINT64_MAX;
    uint64_t at_ms = keeper_ms < stretch_ms ? keeper_ms : stretch_ms;
    at_ms = at_ms < clock_ms ? at_ms : clock_ms;
    return at_ms < orders_ms ? at_ms : orders_ms;
}

/* Sessions are judged as of this time. */
static uint64_t judged_ms(const struct service *s)
{
    return s->heard_ms < s->now_ms ? s->heard_ms : s->now_ms;
}

/* May the command be proposed now? */
static bool is_admitted(struct service *s, struct lease_command *command)
{
    return (command->type != LEASE_CMD_NODE_OLD || clock_is_known(s)) &&
           cache_admit_due(s, command);
}

void sessions_admit(struct service *s)
{
    struct due_commands *due = &s->sessions->due;
    uint32_t admitted = due->first;
    uint32_t deletions = 0;
    for (uint32_t i = due->first; i < due->count; i++) {
        if (s->in_group && orders_defer(s, &due->commands[i])) {
            continue;
        }
        const uint32_t further = lease_further_deletions(s->state, &due->commands[i]);
        deletions += further;
        if (further > 0 && deletions > LEASE_STEPS) {
            keeper_postpone(s->keeper, &due->commands[i]); /* Until the next turn. */
        } else if (is_admitted(s, &due->commands[i])) {
            due->commands[admitted++] = due->commands[i];
        } else {
            if (due->commands[i].type == LEASE_CMD_CLEANUP) {
                due->cleans_up = false;
            } else {
                keeper_postpone(s->keeper, &due->commands[i]);
            }
            due->again_ms = s->now_ms + POSTPONED_MS;
        }
    }
    due->count = admitted;
}

/* Has the queue room for all commands that may be due? */
static bool queue_has_room(const struct service *s)
{
    return commands_room(s) >= caches_held(s) + DUE_MAX && cache_has_room(s, KEEPER_BYTES);
}

/* Appends the keeper's commands to the queue.  Those before them have been checked against
 * client caches. */
static void queue_due_commands(struct service *s)
{
    struct due_commands *due = &s->sessions->due;
    for (; due->first < due->count; due->first++) {
        const struct lease_command *command = &due->commands[due->first];
        const struct pending pending = {.since_ms = s->now_ms,
                                        .size = (uint32_t)lease_command_size(command)};
        commands_push(s, &pending, command);
        due->queued = commands_unproposed(s);
    }
}

void sessions_queue_proposed(struct service *s, uint32_t count, uint64_t slot)
{
    struct due_commands *due = &s->sessions->due;
    if (due->queued > count) {
        due->queued -= count;
    } else if (due->queued > 0) {
        due->queued = 0;
        due->slot = slot;
        intents_proposed(s, slot);
    }
}

static void ask_keeper(struct service *s)
{
    struct due_commands *due = &s->sessions->due;
    due->first = 0;
    due->again_ms = 0;
    keeper_load_timers(s->keeper, s->state, s->now_ms);
    due->count = keeper_due(s->keeper, judged_ms(s), s->epoch, due->commands);
    due->count += stretch_due(s, &due->commands[due->count]);
    due->count += clock_due(s, &due->commands[due->count]);
    due->count += orders_due(s, &due->commands[due->count]);
    if (is_cleanup_due(s)) {
        due->commands[due->count++] =
            (struct lease_command){.type = LEASE_CMD_CLEANUP, .epoch = s->epoch};
        due->cleans_up = true;
    }
    for (uint32_t i = 0; i < due->count; i++) {
        due->commands[i].versions_back = s->versions_back;
    }
}

void sessions_ask_keeper(struct service *s)
{
    struct due_commands *due = &s->sessions->due;
    due->blocked = false;
    if (s->epoch == 0 || s->closing || s->now_ms < due->again_ms || gate_is_waiting(s)) {
        return;
    }
    if (judged_ms(s) < due_at_ms(s)) {
        /* The sessions whose expiry was postponed are alive after all. */
        intents_free(s, intents_take_postponed(s));
        return;
    }
    const bool queues = commands_unproposed(s) > 0;
    if (due->first < due->count || due->queued > 0 || !window_open(s) ||
        (queues && !queue_has_room(s))) {
        due->blocked = true; /* Whatever makes room causes a turn. */
        return;
    }
    struct intent *postponed = intents_take_postponed(s);
    ask_keeper(s);
    sessions_admit(s);
    intents_free(s, postponed);
    if (queues) {
        queue_due_commands(s);
    }
}

/* Encodes the next batch of the keeper's commands: as many as one entry may hold. */
static struct bytes encode_batch(struct service *s, uint32_t *ret_count)
{
    const struct due_commands *due = &s->sessions->due;
    const size_t room = s->batch_bytes < KEEPER_BYTES ? s->batch_bytes : KEEPER_BYTES;
    struct writer w = writer_over(due->bytes, room);
    uint32_t end = due->first;
    while (end < due->count && lease_command_size(&due->commands[end]) <= room - w.size) {
        lease_command_encode(&due->commands[end++], &w);
    }
    assert(!w.failed && end > due->first);
    *ret_count = end - due->first;
    return bytes_of(w.data, w.size);
}

void sessions_propose(struct service *s, uint64_t wall_ms)
{
    struct due_commands *due = &s->sessions->due;
    while (s->epoch != 0 && due->first < due->count) {
        uint32_t count;
        const struct bytes bytes = encode_batch(s, &count);
        paxos_slot slot;
        if (paxos_propose(s->paxos, s->now_ms, wall_ms, bytes, &slot) != PAXOS_OK) {
            return;
        }
        due->first += count;
        due->slot = slot;
    }
    if (due->first == due->count && due->queued == 0) {
        intents_proposed(s, due->slot);
    }
}

void sessions_retry_postponed(struct service *s)
{
    s->sessions->due.again_ms = 0;
}

uint64_t sessions_proposed_slot(const struct service *s)
{
    return s->sessions->due.slot;
}

bool keepalives_wait(const struct service *s)
{
    return s->sessions->keepalives.count > 0;
}

uint64_t sessions_wake_ms(const struct service *s)
{
    const struct due_commands *due = &s->sessions->due;
    const bool asks_keeper =
        s->epoch != 0 && !s->closing && !due->blocked && !gate_is_waiting(s);
    const uint64_t due_ms = asks_keeper ? due_at_ms(s) : UINT64_MAX;
    const uint64_t unheard_ms = s->now_ms - judged_ms(s);
    const uint64_t at_ms = due_ms < UINT64_MAX - unheard_ms ? due_ms + unheard_ms : UINT64_MAX;
    return at_ms > due->again_ms ? at_ms : due->again_ms;
}

void sessions_check(const struct service *s)
{
    const struct keepalive_queue *q = &s->sessions->keepalives;
    const struct due_commands *due = &s->sessions->due;
    assert(q->count <= q->capacity);
    assert(due->first <= due->count && due->count <= DUE_MAX);
    assert(due->queued <= commands_unproposed(s));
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
    struct sessions *all = module_new(s, sizeof *all);
    s->sessions = all;
    all->due.commands = table_new(s, DUE_MAX, sizeof *all->due.commands);
    all->due.bytes = table_new(s, KEEPER_BYTES, 1);
}

void sessions_free(struct service *s)
{
    struct sessions *all = s->sessions;
    const struct keepalive_queue *q = &all->keepalives;
    table_free(s, q->waiting, q->capacity, sizeof *q->waiting);
    table_free(s, all->due.commands, DUE_MAX, sizeof *all->due.commands);
    table_free(s, all->due.bytes, KEEPER_BYTES, 1);
    module_free(s, all, sizeof *all);
}
