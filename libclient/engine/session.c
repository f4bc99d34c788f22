/* SPDX-License-Identifier: Apache-2.0
 *
 * session.c -- sessions: opening, leases, KeepAlives, closing.
 *
 * The client relies on a session until its local lease expires.  It counts the lease from
 * when it *sent* the KeepAlive, and shortens it by the assumed drift.  The cell counts the
 * full lease from when it *answered*.  So the lease expires at the client first, however
 * long the network delays a message (Chubby, 2.8).
 *
 *     sent                answered
 *      |---------------------|
 *      |<---- (1 - drift) x lease ---->| client
 *                            |<------------- lease ------------->| cell
 *
 * The states SAFE, LEASE_LOW and JEOPARDY of lockd.h follow from the end of this lease and
 * the time alone.
 */
#include "libclient/engine/internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "libclient/engine/block.h"
#include "paxos/base/min_max.h"

enum {
    LEASE_MS_DEFAULT = 12000,
    LEASE_MS_MIN = 1000,
    LEASE_MS_MAX = 60000,
    GRACE_MS_DEFAULT = 45000,
    KEEPALIVES_PER_LEASE = 3,
    TIMEOUTS_PER_LEASE = 4, /* After lease / 4 without an answer to a KeepAlive, the client
                             * leaves the endpoint. */
    RETRIES_PER_LEASE = 24, /* A refused KeepAlive is repeated after at most lease / 24. */
    DOUBTS_PER_LEASE = 4,   /* See engine_paused(). */
};

/* -------------------------------------------------------------------- state */

bool session_alive(const struct lockd_session *s)
{
    return s->state != LOCKD_EXPIRED && s->state != LOCKD_CLOSED;
}

static bool is_open(const struct lockd_session *s)
{
    return session_alive(s) && s->state != LOCKD_OPENING;
}

bool session_usable(const struct lockd_session *s)
{
    return session_alive(s) && s->closing == NULL;
}

enum lockd_rc session_check_usable(const struct lockd_session *s)
{
    if (session_usable(s)) {
        return LOCKD_OK;
    }
    return s->state == LOCKD_EXPIRED ? LOCKD_E_EXPIRED : LOCKD_E_CLOSED;
}

/* In jeopardy calls are sent only if the session is being closed, because that doesn't rely
 * on the lease. */
bool session_sends(const struct lockd_session *s)
{
    return s->state == LOCKD_SAFE || s->state == LOCKD_LEASE_LOW ||
           (s->state == LOCKD_JEOPARDY && s->closing != NULL);
}

static enum lockd_severity severity_of(enum lockd_state state)
{
    const bool is_bad =
        state == LOCKD_LEASE_LOW || state == LOCKD_JEOPARDY || state == LOCKD_EXPIRED;
    return is_bad ? LOCKD_WARNING : LOCKD_INFO;
}

/* Queues the new state for the program.  If the queue is full, it replaces the last one. */
static void report_state(struct lockd_session *s)
{
    if (s->changed == NULL) {
        return;
    }
    const uint32_t capacity = sizeof s->unreported / sizeof s->unreported[0];
    s->unreported_count -= s->unreported_count == capacity ? 1 : 0;
    s->unreported[s->unreported_count++] = s->state;
    event_push(s->engine, &s->event);
}

bool session_is_in_trouble(const struct lockd_session *s)
{
    return severity_of(s->state) == LOCKD_WARNING;
}

/* The program may begin its work now, so a warning that has overtaken the grant is repeated. */
void session_grant_taken(struct lockd_session *s)
{
    s->was_granted = true;
    if (s->has_overtaken && s->unreported_count == 0 && session_is_in_trouble(s)) {
        report_state(s);
    }
}

void session_set_state(struct lockd_session *s, enum lockd_state state)
{
    if (s->state != state) {
        s->state = state;
        s->has_overtaken = false;
        LOG(s->engine, s->cell_session.parent != NULL ? LOCKD_DEBUG : severity_of(state),
            "session ", s->id_text[0] != 0 ? s->id_text : "without an id", ": ",
            lockd_state_text(state));
        report_state(s);
        call_queue_wake(s->engine, &s->queue);
    }
}

/* When the lease counts as low: half of it has passed without a renewal. */
static uint64_t low_ms(const struct lockd_session *s)
{
    return s->renewed_ms + (s->valid_until_ms - s->renewed_ms) / 2;
}

static uint64_t next_change_ms(const struct lockd_session *s)
{
    switch (s->state) {
    case LOCKD_SAFE:
        return low_ms(s);
    case LOCKD_LEASE_LOW:
        return s->valid_until_ms;
    case LOCKD_JEOPARDY:
        return s->valid_until_ms + s->grace_ms;
    case LOCKD_OPENING:
    case LOCKD_EXPIRED:
    case LOCKD_CLOSED:
        break;
    }
    return TIMER_NEVER;
}

static uint64_t keepalive_timer_ms(const struct lockd_session *s)
{
    const struct link *l = &s->engine->link;
    switch (s->keepalive->state) {
    case CALL_IDLE:
        return s->next_keepalive_ms;
    case CALL_SENT: /* It may still be behind a long request. */
        return max_of(s->keepalive->sent_ms, link_is_uploading(l) ? l->received_ms : 0) +
               s->lease_ms / TIMEOUTS_PER_LEASE;
    case CALL_UNSENT:
    case CALL_PAUSED:
        break;
    }
    return TIMER_NEVER;
}

void session_set_timer(struct lockd_session *s)
{
    uint64_t at_ms = TIMER_NEVER;
    if (s->cell_session.parent != NULL) {
        group_session_set_dirty(s->cell_session.parent);
    }
    if (is_open(s)) {
        at_ms = min_of(next_change_ms(s), min_of(keepalive_timer_ms(s), s->doubted_ms));
    }
    timers_set(&s->engine->timers, &s->timer, at_ms);
}

static void tick_keepalive(struct lockd_session *s, uint64_t now_ms)
{
    struct call *k = s->keepalive;
    if (keepalive_timer_ms(s) > now_ms) {
        return;
    }
    if (k->state == CALL_SENT) {
        link_leave(s->engine, now_ms, "a KeepAlive was not answered in time");
    } else {
        call_enqueue(k, /* front= */ false);
    }
}

/* Sets the state to what is left of the lease. */
static void spend_lease(struct lockd_session *s, uint64_t now_ms)
{
    if (s->state == LOCKD_SAFE && now_ms >= low_ms(s)) {
        session_set_state(s, LOCKD_LEASE_LOW);
    }
    if (s->state == LOCKD_LEASE_LOW && now_ms >= s->valid_until_ms) {
        session_set_state(s, LOCKD_JEOPARDY);
    }
}

void session_tick(struct lockd_session *s, uint64_t now_ms)
{
    if (s->is_group_session) {
        group_session_update(s, now_ms);
        return;
    }
    assert(is_open(s));
    if (now_ms >= s->doubted_ms) {
        s->valid_until_ms = min_of(s->valid_until_ms, s->doubted_until_ms);
        s->doubted_ms = TIMER_NEVER;
    }
    spend_lease(s, now_ms);
    if (s->state == LOCKD_JEOPARDY && now_ms >= s->valid_until_ms + s->grace_ms) {
        session_end(s, now_ms, LOCKD_EXPIRED);
        return;
    }
    tick_keepalive(s, now_ms);
    session_set_timer(s);
}

/* -------------------------------------------------------------------- lease */

/* Short enough for the session's lease and for that of its cache. */
static uint64_t keepalive_interval_ms(const struct lockd_session *s)
{
    const uint64_t cache_ms = cache_lease_ms(s);
    return (cache_ms < s->lease_ms ? cache_ms : s->lease_ms) / KEEPALIVES_PER_LEASE;
}

void session_keepalive_sooner(struct lockd_session *s, uint64_t sent_ms)
{
    const uint64_t at_ms = sent_ms + keepalive_interval_ms(s);
    if (at_ms < s->next_keepalive_ms) {
        s->next_keepalive_ms = at_ms;
        session_set_timer(s);
    }
}

void session_keepalive_now(struct lockd_session *s)
{
    if (is_open(s) && s->keepalive->state == CALL_IDLE) {
        call_enqueue(s->keepalive, /* front= */ false);
        session_set_timer(s);
    }
}

/* Renews the lease after the answer to a request that was sent at `sent_ms`. */
static void extend(struct lockd_session *s, uint64_t sent_ms, uint64_t now_ms,
                   uint64_t lease_ms)
{
    const uint64_t until_ms =
        sent_ms + lease_ms * (1000000 - s->engine->config.drift_ppm) / 1000000;
    s->lease_ms = lease_ms;
    s->renewed_link = s->engine->link.number;
    s->is_unconfirmed = false;
    s->doubted_ms = TIMER_NEVER;
    s->next_keepalive_ms = sent_ms + keepalive_interval_ms(s);
    if (until_ms > s->valid_until_ms) {
        s->renewed_ms = sent_ms;
        s->valid_until_ms = until_ms;
    }
    if (s->valid_until_ms > now_ms) {
        session_set_state(s, now_ms >= low_ms(s) ? LOCKD_LEASE_LOW : LOCKD_SAFE);
        call_queue_wake(s->engine, &s->queue); /* The lease may have lapsed in the same state. */
    } else if (s->state == LOCKD_OPENING) {
        session_set_state(s, LOCKD_JEOPARDY);
    }
    session_set_timer(s);
}

static bool is_lease(uint64_t lease_ms)
{
    return lease_ms > 0 && lease_ms <= UINT32_MAX;
}

static void on_opened(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct lockd_session *s = c->session;
    assert(s->state == LOCKD_OPENING && s->opening == c);
    if (reply->secret.size != WIRE_SECRET || !is_lease(reply->lease_ms)) {
        call_reply_malformed(c, now_ms, "the reply to session.open lacks a proper session");
        return;
    }
    s->id = reply->session;
    print_session_id(s->id_text, s->id);
    memcpy(s->secret, reply->secret.chars, WIRE_SECRET);
    cache_session_opened(s, c->sent_ms, reply->cache_ms);
    extend(s, c->sent_ms, now_ms, reply->lease_ms);
    if (s->cell_session.parent != NULL) {
        cell_session_on_opened(s, now_ms, reply);
    }
    call_end_with(c, now_ms, LOCKD_OK, reply);
}

static void on_open_refused(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                            const struct wire_reply *reply)
{
    if (c->session->cell_session.parent != NULL) {
        cell_session_on_refused(c->session, now_ms, rc, reply);
    } else {
        call_end_with(c, now_ms, rc, reply);
    }
}

void session_renewed(struct lockd_session *s, uint64_t now_ms, const struct wire_reply *reply)
{
    if (reply->error == WIRE_OK && is_lease(reply->lease_ms)) {
        cache_renewed(s, s->keepalive->sent_ms, reply->cache_ms);
        extend(s, s->keepalive->sent_ms, now_ms, reply->lease_ms);
    } else if (reply->error == WIRE_SESSION_EXPIRED && s->closing != NULL && !reply->ending) {
        call_end(s->closing, now_ms, LOCKD_OK); /* Closed, as requested. */
    } else if (reply->error == WIRE_SESSION_EXPIRED || reply->error == WIRE_DENIED) {
        engine_note_refusal(s->engine, reply);
        session_refused(s, now_ms, reply);
    } else {
        const uint64_t pause_ms = s->lease_ms / RETRIES_PER_LEASE;
        s->next_keepalive_ms =
            now_ms + random_between(&s->engine->endpoints, pause_ms / 2, pause_ms);
        session_set_timer(s);
    }
}

static void on_keepalive(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    call_detach(c);
    if (error_is_not_master(reply->error)) {
        call_enqueue(c, /* front= */ true);
        link_refused(c->engine, now_ms, reply->master);
    } else {
        session_renewed(c->session, now_ms, reply);
    }
}

static void doubt(struct lockd_session *s, uint64_t now_ms, uint64_t until_ms)
{
    const bool already = s->doubted_ms != TIMER_NEVER;
    s->doubted_until_ms = already ? min_of(s->doubted_until_ms, until_ms) : until_ms;
    s->doubted_ms = already ? s->doubted_ms : now_ms + s->lease_ms / DOUBTS_PER_LEASE;
}

/* The answer to a request that was sent before the pause may renew a lease that is over.  Once
 * the request is sent again, that answer matches nothing. */
void session_paused(struct lockd_session *s, uint64_t now_ms, uint64_t paused_ms, bool certain)
{
    if (is_open(s)) {
        const uint64_t until_ms = end_after_pause(s->valid_until_ms, now_ms, paused_ms);
        if (certain) {
            s->valid_until_ms = until_ms;
            spend_lease(s, now_ms);
        } else {
            doubt(s, now_ms, until_ms);
        }
        cache_paused(s, now_ms, paused_ms);
        call_enqueue(s->keepalive, /* front= */ false);
        session_set_timer(s);
    } else if (s->state == LOCKD_OPENING && s->opening->state == CALL_SENT) {
        call_enqueue(s->opening, /* front= */ true);
    }
}

/* ----------------------------------------------------------------- open, end */

void session_open_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    c->session->opening = NULL;
    if (rc != LOCKD_OK) {
        session_end(c->session, now_ms, LOCKD_EXPIRED);
    }
}

void session_close_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    c->session->closing = NULL;
    if (c->session->cell_session.parent != NULL) {
        cell_session_on_closed(c->session, rc);
    }
    session_end(c->session, now_ms, rc == LOCKD_E_EXPIRED ? LOCKD_EXPIRED : LOCKD_CLOSED);
}

static const struct call_kind session_keepalive = {
    .upkeep = true, .urgent = true, .answered = on_keepalive};
static const struct call_kind session_open = {
    .succeeded = on_opened, .failed = on_open_refused, .ended = session_open_ended};
static const struct call_kind session_close = {.ended = session_close_ended};

struct lockd_session *session_alloc(struct engine *e, uint32_t lease_ms,
                                    const struct lockd_session_options *options)
{
    struct lockd_session *s = calloc(1, sizeof *s);
    if (s == NULL || !timers_reserve(&e->timers)) {
        free(s);
        return NULL;
    }
    s->requested_lease_ms = lease_ms;
    s->engine = e;
    s->state = LOCKD_OPENING;
    s->timer.kind = TIMER_SESSION;
    s->doubted_ms = TIMER_NEVER;
    s->event.kind = EVENT_STATE;
    s->grace_ms = GRACE_MS_DEFAULT;
    if (options != NULL) {
        s->grace_ms = options->grace_ms > 0 ? options->grace_ms : GRACE_MS_DEFAULT;
        s->wants_cache = options->cache;
        s->is_awaited = options->is_awaited;
        s->changed = options->changed;
        s->context = options->context;
    }
    call_queue_init(&s->queue, s);
    list_init(&s->at);
    list_init(&s->locks);
    list_init(&s->held);
    list_init(&s->handles);
    list_init(&s->opened);
    list_init(&s->event.at);
    list_init(&s->cache.at);
    list_init(&s->group_session.cell_sessions);
    list_init(&s->group_session.dirty);
    list_init(&s->cell_session.at);
    return s;
}

/* Allocates the calls that the session needs throughout.  False: out of memory. */
static bool make_calls(struct lockd_session *s, uint32_t lease_ms, bool cache)
{
    const struct wire_request keepalive = request_for(OP_SESSION_KEEPALIVE, /* name= */ NULL);
    struct wire_request opening = request_for(OP_SESSION_OPEN, /* name= */ NULL);
    opening.lease_ms = lease_ms;
    opening.label =
        (struct bytes){.chars = s->engine->label, .size = strlen(s->engine->label)};
    opening.cache = cache;
    s->keepalive = call_new(s->engine, &session_keepalive, s, &keepalive, /* answer= */ NULL);
    s->opening = call_new(s->engine, &session_open, s, &opening, /* answer= */ NULL);
    return s->keepalive != NULL && s->opening != NULL && (!cache || cache_init(s));
}

struct lockd_session *session_make(struct engine *e, uint32_t lease_ms,
                                   const struct lockd_session_options *options,
                                  struct answer *answer)
{
    struct lockd_session *s = session_alloc(e, lease_ms, options);
    if (s == NULL) {
        return NULL;
    }
    if (!make_calls(s, lease_ms, options != NULL && options->cache)) {
        cache_free(s);
        call_free(s->opening);
        call_free(s->keepalive);
        timers_forget(&e->timers, &s->timer);
        acks_free(&s->acks);
        free(s);
        return NULL;
    }
    s->opening->answer = answer;
    if (answer != NULL) {
        answer->caller = e->entry_engine->caller;
    }
    list_push_back(&e->sessions, &s->at);
    e->sessions_count++;
    e->live_sessions++;
    return s;
}

enum lockd_rc engine_session_open(struct engine *e, uint64_t now_ms,
                                  const struct lockd_session_options *options, int timeout_ms,
                                  lockd_done *done, void *context,
                                  struct lockd_session **ret_session)
{
    const uint32_t asked_ms = options == NULL ? 0 : options->lease_ms;
    const uint32_t lease_ms = asked_ms == 0 ? (uint32_t)LEASE_MS_DEFAULT : asked_ms;
    if (ret_session == NULL) {
        return INVALID_NULL(ret_session);
    }
    if (lease_ms < LEASE_MS_MIN || lease_ms > LEASE_MS_MAX) {
        return engine_refuse(e, LOCKD_E_INVALID, "options->lease_ms must be from 1000 to 60000");
    }
    if (e->closed) {
        return LOCKD_E_CLOSED;
    }
    if ((e->group != NULL ? group_sessions_count(e) : e->sessions_count) >=
        ENGINE_SESSIONS_MAX) {
        return engine_refuse(e, LOCKD_E_OVERLOADED,
                             "a client has at most 100000 sessions; free some");
    }
    struct answer *answer = answer_new(done, context);
    const uint64_t deadline_ms = deadline_after(now_ms, timeout_ms);
    struct lockd_session *s =
        answer == NULL     ? NULL
        : e->group != NULL ? group_session_open(e, deadline_ms, options, lease_ms, answer)
                           : session_make(e, lease_ms, options, answer);
    if (s == NULL) {
        answer_free(answer);
        return LOCKD_E_NO_MEMORY;
    }
    if (e->group == NULL) {
        call_begin(s->opening, deadline_ms);
    }
    *ret_session = s;
    link_update(e, now_ms);
    return LOCKD_OK;
}

static void end_calls(struct list *calls, uint64_t now_ms, enum lockd_rc if_not_executed)
{
    while (!list_empty(calls)) {
        struct call *c = LIST_ELEMENT(calls->next, struct call, at);
        call_end(c, now_ms, call_abandoned_rc(c, if_not_executed));
    }
}

/* Ends the calls that certainly weren't executed. */
static void end_unexecuted(struct list *calls, uint64_t now_ms)
{
    struct list *at = calls->next;
    while (at != calls) {
        struct call *c = LIST_ELEMENT(at, struct call, at);
        const bool ends = !c->maybe_executed;
        if (ends) {
            call_end(c, now_ms, LOCKD_E_CLOSED);
        }
        at = ends ? calls->next : at->next; /* Ending a call may have ended others too. */
    }
}

void session_end(struct lockd_session *s, uint64_t now_ms, enum lockd_state state)
{
    assert(state == LOCKD_EXPIRED || state == LOCKD_CLOSED);
    if (!session_alive(s)) {
        return;
    }
    const enum lockd_rc rc = state == LOCKD_EXPIRED ? LOCKD_E_EXPIRED : LOCKD_E_CLOSED;
    s->valid_until_ms = 0;
    cache_ended(s);
    session_set_state(s, state);
    session_set_timer(s);
    if (s->is_group_session) {
        group_session_on_end(s, now_ms);
    } else {
        s->engine->live_sessions--;
        call_detach(s->keepalive);
    }
    if (s->cell_session.parent != NULL) {
        cell_session_on_end(s, now_ms);
    }
    if (s->opening != NULL) {
        call_end(s->opening, now_ms, call_abandoned_rc(s->opening, rc));
    }
    handles_end(s, now_ms, rc);
    end_calls(&s->queue.sent, now_ms, rc);
    end_calls(&s->queue.paused, now_ms, rc);
    /* Last, because ending a call can queue another. */
    end_calls(&s->queue.unsent, now_ms, rc);
}

/* An operator ends a group session by ending any of its per-cell sessions, even one that no
 * lock depends on. */
void session_refused(struct lockd_session *s, uint64_t now_ms, const struct wire_reply *reply)
{
    struct lockd_session *program = program_session(s);
    if (reply->ending && session_alive(program)) {
        LOG(s->engine, LOCKD_WARNING, "session ", s->id_text, ": an operator has ended it");
        program->was_ended = true;
    }
    session_end(s, now_ms, LOCKD_EXPIRED);
    if (reply->ending && session_usable(program)) {
        session_end(program, now_ms, LOCKD_EXPIRED);
    }
}

/* The client has no session id yet, so it can't send session.close.  If the cell has opened
 * the session, the session expires. */
static enum lockd_rc close_unopened(struct lockd_session *s, uint64_t now_ms,
                                    struct answer *answer)
{
    session_end(s, now_ms, LOCKD_CLOSED);
    answer_report(s->engine, answer, LOCKD_OK);
    link_update(s->engine, now_ms);
    return LOCKD_OK;
}

bool session_begin_close(struct lockd_session *s, uint64_t now_ms, uint64_t deadline_ms,
                         struct answer *answer)
{
    const struct wire_request request = request_for(OP_SESSION_CLOSE, /* name= */ NULL);
    s->closing = call_new(s->engine, &session_close, s, &request, answer);
    if (s->closing == NULL) {
        return false;
    }
    end_unexecuted(&s->queue.unsent, now_ms);
    end_unexecuted(&s->queue.paused, now_ms);
    call_begin(s->closing, deadline_ms);
    return true;
}

enum lockd_rc engine_session_close(struct lockd_session *session, uint64_t now_ms,
                                   int timeout_ms, lockd_done *done, void *context)
{
    struct lockd_session *s = session;
    const enum lockd_rc rc = session_check_usable(s);
    if (rc != LOCKD_OK) {
        return rc;
    }
    struct answer *answer = answer_new(done, context);
    if (answer == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    if (s->state == LOCKD_OPENING) {
        return close_unopened(s, now_ms, answer);
    }
    const uint64_t deadline_ms = deadline_after(now_ms, timeout_ms);
    if (s->is_group_session ? !group_session_close(s, deadline_ms, answer)
                            : !session_begin_close(s, now_ms, deadline_ms, answer)) {
        answer_free(answer);
        return LOCKD_E_NO_MEMORY;
    }
    link_update(s->engine, now_ms);
    return LOCKD_OK;
}

void session_destroy(struct lockd_session *s, uint64_t now_ms)
{
    struct engine *e = s->engine;
    s->changed = NULL;
    session_end(s, now_ms, LOCKD_CLOSED);
    while (!list_empty(&s->locks)) {
        lock_destroy(LIST_ELEMENT(s->locks.next, struct lockd_lock, at));
    }
    while (!list_empty(&s->handles)) {
        handle_destroy(LIST_ELEMENT(s->handles.next, struct lockd_handle, at));
    }
    assert(list_empty(&s->queue.unsent) && list_empty(&s->queue.sent));
    cache_free(s);
    call_free(s->keepalive);
    assert(s->outstanding == 0);
    timers_forget(&e->timers, &s->timer);
    list_remove(&s->event.at);
    list_remove(&s->queue.runnable);
    list_remove(&s->at);
    acks_free(&s->acks);
    assert(s->lock_names.count == 0);
    free(s->lock_names.first);
    if (s->is_group_session) {
        group_session_on_destroy(s);
    } else {
        e->sessions_count--;
    }
    free(s);
}

void engine_session_free(struct lockd_session *session, uint64_t now_ms)
{
    if (session != NULL) {
        struct engine *e = session->engine;
        session_destroy(session, now_ms);
        link_update(e, now_ms);
    }
}

/* ---------------------------------------------------------------- accessors */

struct engine *engine_of_session(const struct lockd_session *session)
{
    return session->engine;
}

enum lockd_state engine_session_state(const struct lockd_session *session)
{
    return session->state;
}

const char *engine_session_id(const struct lockd_session *session)
{
    return session->group_session.reported_id != NULL ? session->group_session.reported_id
                                                      : session->id_text;
}

bool engine_session_was_ended(const struct lockd_session *session)
{
    return session->was_ended;
}

uint64_t engine_session_valid_until_ms(const struct lockd_session *session)
{
    return session->closing == NULL ? session->valid_until_ms : 0;
}
