/* SPDX-License-Identifier: Apache-2.0
 *
 * call.c -- a request from its submission to its result, and the queues in which calls wait
 * to be sent.
 *
 * The program gets exactly one result per call.  After that the call may go on in the
 * background, to undo what it has started at the cell.
 */
#include "libclient/engine/internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum {
    RETRY_MS = 25,       /* First pause after a refusal. */
    RETRY_DOUBLINGS = 5, /* How often the pause doubles. */
};

static_assert((int)ENGINE_CALLS_MAX == (int)SLOTS_MAX, "each call can have a slot");

bool call_is_levelled(const struct call *c)
{
    return operation_is(c->request.method, OP_HAS_LEVEL);
}

bool call_is_replica_read(const struct call *c)
{
    return call_is_levelled(c) &&
           (c->request.level == WIRE_SEQUENTIAL || c->request.level == WIRE_STALE);
}

/* Whether the request carries an id by which the cell recognizes a retry. */
static bool is_numbered(const struct call *c)
{
    return c->session != NULL && operation_is(c->request.method, OP_IS_NUMBERED);
}

/* session.open may be repeated too.  If an earlier attempt has opened another session, that
 * one holds nothing and expires. */
bool call_may_repeat(const struct call *c)
{
    return c->session != NULL ||
           (!operation_is(c->request.method, OP_IS_NUMBERED) && c->kind != &call_raw);
}

struct call *call_of_id(struct engine *e, uint64_t wire_id)
{
    struct call *c = slots_find(&e->slots, wire_id);
    return c != NULL && c->wire_id == wire_id ? c : NULL;
}

/* ------------------------------------------------------------------- queues */

void call_queue_init(struct call_queue *queue, struct lockd_session *session)
{
    list_init(&queue->unsent);
    list_init(&queue->sent);
    list_init(&queue->paused);
    list_init(&queue->runnable);
    queue->session = session;
    queue->in_flight = 0;
}

void call_queue_wake(struct engine *e, struct call_queue *queue)
{
    if (!list_empty(&queue->unsent) && !list_linked(&queue->runnable)) {
        list_push_back(&e->runnable, &queue->runnable);
    }
}

/* The queue's next call; NULL: none that may be sent now. */
static struct call *call_queue_next(const struct call_queue *queue)
{
    if (list_empty(&queue->unsent) ||
        (queue->session != NULL && !session_sends(queue->session))) {
        return NULL;
    }
    struct call *c = LIST_ELEMENT(queue->unsent.next, struct call, at);
    const bool full = queue->session != NULL && queue->in_flight >= ENGINE_SESSION_WINDOW;
    return full && !c->kind->overtakes ? NULL : c;
}

static void send_if_admitted(struct call *c, uint64_t now_ms)
{
    if (c->engine->group == NULL || group_admits(c, now_ms)) {
        call_send(c, now_ms);
    }
}

/* Commands that a busy cell can't take yet wait better here than in the socket.  There they
 * would delay KeepAlives, and the cell would refuse them to reach those.  Each refusal costs a
 * call a random pause, and a few in a row cost its deadline. */
static bool has_sent_enough(const struct engine *e, uint64_t now_ms)
{
    return link_unsent(&e->link) >= ENGINE_OUTPUT_HIGH ||
           e->command_bytes_due >= ENGINE_COMMAND_BYTES ||
           (e->commands_due >= ENGINE_OVERLOAD_COMMANDS && now_ms < e->overloaded_until_ms);
}

/* Whether the session may have ended, which would leave the outcome of a sent call unknown.  After
 * a pause of the process, a call may come before the timer that puts its session in jeopardy.  The
 * queue is woken when the session is renewed or closed. */
static bool may_have_ended(const struct lockd_session *s, uint64_t now_ms)
{
    return s != NULL && (now_ms >= s->valid_until_ms || s->is_unconfirmed) && s->closing == NULL;
}

/* Sends urgent calls first, then watches, then one call of each queue in turn. */
void call_queues_pump(struct engine *e, uint64_t now_ms)
{
    struct call *c;
    while ((c = call_queue_next(&e->urgent)) != NULL) {
        call_send(c, now_ms);
    }
    list_remove(&e->urgent.runnable);
    watches_pump(e, now_ms);
    while (!list_empty(&e->runnable) && !has_sent_enough(e, now_ms)) {
        struct call_queue *queue = LIST_ELEMENT(e->runnable.next, struct call_queue, runnable);
        list_remove(&queue->runnable);
        c = call_queue_next(queue);
        if (c != NULL && !may_have_ended(queue->session, now_ms) && !bulk_holds_back(c)) {
            send_if_admitted(c, now_ms);
            call_queue_wake(e, queue);
        }
    }
}

void call_queues_pump_replica_reads(struct engine *e, uint64_t now_ms)
{
    struct call *c;
    while (link_unsent(&e->link) < ENGINE_OUTPUT_HIGH &&
           (c = call_queue_next(&e->replica_reads)) != NULL) {
        send_if_admitted(c, now_ms);
    }
}

/* Whether the queue begins with an acquire that the cell may already have in a lock's queue. */
static bool repeats_wait(const struct call_queue *queue)
{
    const struct call *next = call_queue_next(queue);
    return next != NULL && next->waits && next->maybe_executed;
}

/* Repeated acquires come last, because they keep their places in the locks' queues anyway. */
void call_queues_wake_all(struct engine *e)
{
    call_queue_wake(e, &e->common);
    call_queue_wake(e, &e->replica_reads);
    for (struct list *at = e->sessions.next; at != &e->sessions; at = at->next) {
        call_queue_wake(e, &LIST_ELEMENT(at, struct lockd_session, at)->queue);
    }
    for (struct list *at = e->sessions.next; at != &e->sessions; at = at->next) {
        struct call_queue *queue = &LIST_ELEMENT(at, struct lockd_session, at)->queue;
        if (repeats_wait(queue)) {
            list_remove(&queue->runnable);
            list_push_back(&e->runnable, &queue->runnable);
        }
    }
}

/* Whether the socket has taken the whole request.  Without its end, the cell can't execute
 * it. */
static bool was_sent_whole(const struct call *c)
{
    const struct link *l = &c->engine->link;
    return c->line_end <= l->out_before + l->out_sent;
}

static void call_queue_lost(struct call_queue *queue, uint64_t now_ms)
{
    while (!list_empty(&queue->sent)) {
        struct call *c = LIST_ELEMENT(queue->sent.prev, struct call, at);
        const bool sent_whole = was_sent_whole(c);
        if (c->kind->lost != NULL) {
            c->kind->lost(c, now_ms);
        } else if (sent_whole && (!call_may_repeat(c) || election_proclaim_too_late(c))) {
            call_end(c, now_ms, LOCKD_E_UNKNOWN);
        } else {
            c->maybe_executed |= sent_whole;
            call_enqueue(c, /* front= */ true);
            if (sent_whole && c->behind_moved != 0) {
                late_copy_cancel(c);
            }
        }
    }
}

void call_queues_lost(struct engine *e, uint64_t now_ms)
{
    call_queue_lost(&e->urgent, now_ms);
    call_queue_lost(&e->common, now_ms);
    call_queue_lost(&e->replica_reads, now_ms);
    for (struct list *at = e->sessions.next; at != &e->sessions; at = at->next) {
        call_queue_lost(&LIST_ELEMENT(at, struct lockd_session, at)->queue, now_ms);
    }
    assert(e->in_flight == 0 && e->answers_due == 0 && e->one_shots == 0);
}

static void expire_calls(const struct list *calls, uint64_t now_ms, bool also_acquires)
{
    for (struct list *at = calls->next; at != calls; at = at->next) {
        struct call *c = LIST_ELEMENT(at, struct call, at);
        if (c->deadline_ms != TIMER_NEVER ||
            (also_acquires && c->request.method == OP_LOCK_ACQUIRE)) {
            c->deadline_ms = now_ms;
            call_set_timer(c);
        }
    }
}

void call_queue_give_up(const struct call_queue *queue, uint64_t now_ms)
{
    expire_calls(&queue->unsent, now_ms, /* also_acquires= */ false);
    expire_calls(&queue->paused, now_ms, /* also_acquires= */ false);
}

void call_queue_give_up_waiting(const struct call_queue *queue, uint64_t now_ms)
{
    expire_calls(&queue->unsent, now_ms, /* also_acquires= */ true);
    expire_calls(&queue->paused, now_ms, /* also_acquires= */ true);
}

void call_queues_give_up(struct engine *e, uint64_t now_ms)
{
    call_queue_give_up(&e->common, now_ms);
    call_queue_give_up(&e->replica_reads, now_ms);
    for (struct list *at = e->sessions.next; at != &e->sessions; at = at->next) {
        call_queue_give_up(&LIST_ELEMENT(at, struct lockd_session, at)->queue, now_ms);
    }
}

/* -------------------------------------------------------------------- calls */

/* A session's calls share its queue, which keeps them in order. */
static struct call_queue *queue_of(const struct call *c)
{
    struct engine *e = c->engine;
    if (c->kind->urgent) {
        return &e->urgent;
    }
    if (c->session != NULL && c->request.method != OP_SESSION_OPEN) {
        return &c->session->queue;
    }
    return call_is_replica_read(c) ? &e->replica_reads : &e->common;
}

const struct call_kind call_plain = {.upkeep = false};

/* With a slot reserved for each call, sending a call can't fail. */
static bool reserve(struct engine *e, struct lockd_session *session)
{
    return e->calls_count < ENGINE_CALLS_MAX && slots_reserve(&e->slots, e->calls_count + 1) &&
           (session == NULL || acks_reserve(&session->acks, session->outstanding + 1));
}

/* Updates the counters when a call comes to its engine, session and queue, or leaves them. */
static void count_call(struct call *c, bool comes)
{
    struct engine *e = c->engine;
    const size_t one = comes ? 1 : (size_t)-1;
    e->calls_count += one;
    e->program_calls += c->kind->upkeep || c->queue == &e->nearby.lent ? 0 : one;
    e->replica_reads_count += c->queue == &e->replica_reads ? one : 0;
    if (c->session != NULL) {
        c->session->outstanding += one;
    }
}

struct call *call_new(struct engine *e, const struct call_kind *kind,
                      struct lockd_session *session, const struct wire_request *arguments,
                      struct answer *answer)
{
    if (!reserve(e, session)) {
        return NULL;
    }
    struct call *c = calloc(1, sizeof *c + request_bytes(arguments));
    if (c == NULL || !timers_reserve(&e->timers)) {
        free(c);
        return NULL;
    }
    request_copy(&c->request, arguments, c->data);
    c->kind = kind;
    c->engine = e;
    c->session = session;
    c->state = CALL_IDLE;
    c->deadline_ms = TIMER_NEVER;
    c->timer.kind = TIMER_CALL;
    c->queue = queue_of(c);
    list_init(&c->at);
    list_init(&c->watches);
    count_call(c, /* comes= */ true);
    if (e->group != NULL && !group_prepare(c)) {
        call_free(c);
        return NULL;
    }
    c->answer = answer;
    if (answer != NULL) {
        answer->caller = e->entry_engine->caller;
    }
    return c;
}

bool call_move(struct call *c, struct engine *e, struct lockd_session *session)
{
    if (!reserve(e, session) || !timers_reserve(&e->timers)) {
        return false;
    }
    call_detach(c);
    call_acknowledge(c);
    count_call(c, /* comes= */ false);
    timers_forget(&c->engine->timers, &c->timer);
    c->engine = e;
    c->session = session;
    c->queue = queue_of(c);
    c->wire_id = 0;
    c->maybe_executed = c->too_old = false;
    count_call(c, /* comes= */ true);
    return true;
}

void call_change_queue(struct call *c, struct call_queue *queue)
{
    call_detach(c);
    count_call(c, /* comes= */ false);
    c->queue = queue;
    count_call(c, /* comes= */ true);
}

void call_require_master(struct call *c)
{
    c->request.level = WIRE_LINEARIZABLE;
    c->request.min_revision = c->request.read_wait_ms = c->request.max_age_ms = 0;
    call_change_queue(c, queue_of(c));
}

void call_set_timer(struct call *c)
{
    const uint64_t retry_ms = c->state == CALL_PAUSED ? c->retry_ms : TIMER_NEVER;
    timers_set(&c->engine->timers, &c->timer,
               retry_ms < c->deadline_ms ? retry_ms : c->deadline_ms);
}

void call_pause_until(struct call *c, uint64_t retry_ms)
{
    call_detach(c);
    c->retry_ms = retry_ms;
    c->state = CALL_PAUSED;
    list_push_back(&c->queue->paused, &c->at);
    call_set_timer(c);
}

/* Sends an acquire that was paused until its cancellation was answered.  The reply then
 * contains the acquire's outcome. */
static void resume_partner(struct call *partner)
{
    partner->partner = NULL;
    if (partner->state == CALL_PAUSED && partner->retry_ms == TIMER_NEVER) {
        call_enqueue(partner, /* front= */ true);
    }
}

void call_free(struct call *c)
{
    if (c == NULL) {
        return;
    }
    struct engine *e = c->engine;
    assert(list_empty(&c->watches) && c->deletion == NULL);
    call_detach(c);
    if (c->partner != NULL) {
        resume_partner(c->partner);
    }
    if (c->twin != NULL) {
        c->twin->twin = NULL;
    }
    if (c->fifo_entries != NULL) {
        name_fifo_detach(c);
    }
    count_call(c, /* comes= */ false);
    timers_forget(&e->timers, &c->timer);
    answer_free(c->answer);
    if (c->wrapped != NULL) {
        free(c->wrapped);
    }
    if (c->last_refusal != NULL) {
        free(c->last_refusal);
    }
    free(c);
}

/* In a group, the call first goes to the cell that has its name. */
static void route(struct call *c, bool front)
{
    if (c->engine->group != NULL) {
        group_enqueue(c, front);
    } else {
        call_enqueue(c, front);
    }
}

void call_begin(struct call *c, uint64_t deadline_ms)
{
    c->deadline_ms = deadline_ms;
    if (c->fifo_entries != NULL) {
        name_fifo_join(c);
    }
    route(c, /* front= */ c->kind->overtakes);
}

/* The front of the queue, but behind calls of the session, or relays, that were sent before
 * this one.  A deposed master refuses each by itself, and the next one must receive them in
 * their order. */
static struct list *front_for(const struct call *c)
{
    struct list *unsent = &c->queue->unsent;
    struct list *at = unsent;
    const bool ordered = c->queue->session != NULL || c->request.method == OP_GROUP_RELAY;
    while (ordered && at->next != unsent) {
        const struct call *next = LIST_ELEMENT(at->next, struct call, at);
        if ((next->wire_id == 0 && !next->kind->overtakes) || next->wire_id > c->wire_id) {
            break;
        }
        at = at->next;
    }
    return at;
}

void call_enqueue(struct call *c, bool front)
{
    if (c->partner != NULL && !c->kind->overtakes) {
        call_pause_until(c, TIMER_NEVER); /* The cancellation must arrive first. */
        return;
    }
    call_detach(c);
    c->state = CALL_UNSENT;
    if (front) {
        list_push_front(front_for(c), &c->at);
    } else {
        list_push_back(&c->queue->unsent, &c->at);
    }
    call_queue_wake(c->engine, c->queue);
    call_set_timer(c);
}

/* Updates the counters when a call becomes sent, or stops being so. */
static void count_sent(struct call *c, bool sent)
{
    struct engine *e = c->engine;
    const size_t one = sent ? 1 : (size_t)-1;
    if (sent || e->newest_sent == c) {
        e->newest_sent = sent ? c : NULL;
    }
    e->in_flight += one;
    e->answers_due += c->waits ? 0 : one;
    e->commands_due += c->command_bytes > 0 ? one : 0;
    e->command_bytes_due += c->command_bytes * one;
    if (c->command_bytes >= BULK_BYTES) {
        bulk_count(c, sent);
    }
    e->one_shots += call_may_repeat(c) ? 0 : one;
    c->queue->in_flight += c->waits ? 0 : (uint32_t)one;
}

void call_detach(struct call *c)
{
    list_remove(&c->at);
    if (c->state == CALL_SENT) {
        slots_give_back(&c->engine->slots, c->slot);
        count_sent(c, /* sent= */ false);
        call_queue_wake(c->engine, c->queue);
    }
    c->state = CALL_IDLE;
    c->blocked = false;
}

static void add_session(struct call *c)
{
    struct lockd_session *s = c->session;
    struct wire_request *r = &c->request;
    r->has_session = true;
    r->session = s->id;
    r->secret = (struct bytes){.chars = s->secret, .size = sizeof s->secret};
    if (is_numbered(c)) {
        if (r->request == 0) {
            r->request = ++s->last_request;
        }
        acks_fill(&s->acks, r);
        if (s->cell_session.withheld.first != 0) {
            acks_withhold(r, s->cell_session.withheld);
        }
    }
}

/* Requests a state no older than the newest one seen.  The replica may wait for that state
 * until the deadline, less an eighth of the time for the answer to arrive.  It may wait at
 * most connect_ms, so that the client can try another replica. */
static void add_min_revision(struct call *c, uint64_t now_ms)
{
    const uint64_t left_ms = c->deadline_ms > now_ms ? c->deadline_ms - now_ms : 0;
    const uint64_t wait_ms = left_ms - left_ms / 8;
    const uint64_t limit_ms = c->engine->config.connect_ms < WIRE_READ_WAIT_MS_MAX
                                  ? c->engine->config.connect_ms
                                  : (uint64_t)WIRE_READ_WAIT_MS_MAX;
    c->request.min_revision = c->engine->newest_revision;
    c->request.read_wait_ms = wait_ms < limit_ms ? wait_ms : limit_ms;
}

void call_send(struct call *c, uint64_t now_ms)
{
    struct engine *e = c->engine;
    struct link *l = &e->link;
    assert(c->state == CALL_UNSENT || c->state == CALL_IDLE);
    call_detach(c);
    c->slot = slots_take(&e->slots, c);
    c->wire_id = slots_new_id(&e->slots, c->slot);
    char id[24];
    char *id_end = id + sizeof id;
    const char *id_at = digits(id_end, c->wire_id);
    c->request.id = (struct bytes){.chars = id_at, .size = (size_t)(id_end - id_at)};
    if (c->session != NULL && c->request.method != OP_SESSION_OPEN) {
        add_session(c);
    }
    if (c->request.method == OP_LOCK_ACQUIRE && c->waits && c->deadline_ms != TIMER_NEVER) {
        c->request.wait_ms = c->deadline_ms > now_ms ? c->deadline_ms - now_ms : 1;
    }
    if (call_is_replica_read(c) && c->request.level == WIRE_SEQUENTIAL) {
        add_min_revision(c, now_ms);
    }
    const size_t line_begin = l->out.size;
    wire_print_request(&l->out, &c->request);
    const bool counts = !c->waits && operation_is(c->request.method, OP_IS_COMMAND);
    c->command_bytes = counts ? l->out.size - line_begin : 0;
    c->request.id = (struct bytes){.chars = NULL};
    c->line_end = l->out_before + l->out.size;
    c->sent_ms = now_ms;
    c->state = CALL_SENT;
    list_push_back(&c->queue->sent, &c->at);
    count_sent(c, /* sent= */ true);
    call_set_timer(c);
    silence_request_sent(e, now_ms);
    if (c->request.method == OP_SESSION_KEEPALIVE) {
        session_set_timer(c->session);
    }
}

/* ------------------------------------------------------------------ the end */

enum lockd_rc call_abandoned_rc(const struct call *c, enum lockd_rc if_not_executed)
{
    /* What is in the link's output will still be sent, unless the client is closed. */
    const bool may_arrive = c->state == CALL_SENT && (!c->engine->closed || was_sent_whole(c));
    const bool is_command = operation_is(c->request.method, OP_IS_COMMAND);
    return (c->maybe_executed || may_arrive) && is_command ? LOCKD_E_UNKNOWN : if_not_executed;
}

bool call_maybe_received(const struct call *c)
{
    return c->maybe_executed || c->state == CALL_SENT;
}

void call_acknowledge(struct call *c)
{
    if (is_numbered(c) && c->request.request != 0) {
        acks_add(&c->session->acks, c->request.request);
        c->request.request = c->withdrawn = c->behind_moved = 0;
    }
}

void call_report(struct call *c, enum lockd_rc rc)
{
    struct answer *a = c->answer;
    c->answer = NULL;
    if (a != NULL) {
        answer_report(c->engine, a, rc);
    }
}

void call_continue_in_background(struct call *c, enum lockd_rc rc)
{
    c->deadline_ms = TIMER_NEVER;
    call_set_timer(c);
    call_report(c, rc);
}

void call_become(struct call *c, const struct call_kind *kind,
                 const struct wire_request *request)
{
    call_detach(c);
    call_acknowledge(c);
    c->kind = kind;
    c->request = *request;
    c->wire_id = 0;
    c->waits = c->maybe_executed = false;
    c->refusals = c->hops = 0;
    if (c->fifo_entries != NULL) {
        name_fifo_join(c);
    }
    call_enqueue(c, /* front= */ false);
}

void call_end(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    if (c->deletion != NULL && deletion_lingers(c, now_ms, rc)) {
        return;
    }
    call_detach(c);
    call_acknowledge(c);
    if (c->kind->ended != NULL) {
        c->kind->ended(c, now_ms, rc);
    }
    call_report(c, rc);
    call_free(c);
}

void call_end_with(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                   const struct wire_reply *reply)
{
    if (c->answer != NULL) {
        c->answer = answer_fill(c->answer, rc, reply);
        rc = c->answer->public.rc;
    }
    call_end(c, now_ms, rc);
}

/* --------------------------------------------------------------------- time */

void call_retry(struct call *c, uint64_t now_ms)
{
    call_retry_after(c, now_ms, 0);
}

void call_retry_after(struct call *c, uint64_t now_ms, uint64_t least_ms)
{
    const uint32_t doublings = c->retries < RETRY_DOUBLINGS ? c->retries : RETRY_DOUBLINGS;
    const uint64_t usual_ms = (uint64_t)RETRY_MS << doublings;
    const uint64_t pause_ms = usual_ms < 2 * least_ms ? 2 * least_ms : usual_ms;
    c->retries++;
    call_pause_until(c, now_ms + random_between(&c->engine->endpoints, pause_ms / 2, pause_ms));
}

void call_tick(struct call *c, uint64_t now_ms)
{
    if (c->deadline_ms <= now_ms && c->blocked) {
        group_explain_wait(c);
    }
    if (c->deadline_ms > now_ms) {
        assert(c->state == CALL_PAUSED && c->retry_ms <= now_ms);
        if (election_proclaim_too_late(c)) {
            call_end(c, now_ms, call_abandoned_rc(c, LOCKD_E_NOT_HELD));
        } else {
            route(c, /* front= */ true);
        }
    } else if (c->kind->timed_out != NULL) {
        c->kind->timed_out(c, now_ms);
    } else {
        if (c->state == CALL_SENT) {
            engine_note_trouble(c->engine, "no answer in time; it may be busy, or be delaying "
                                           "requests above a limit of this principal");
        } else {
            link_explain_wait(c->engine);
        }
        if (c->engine->group != NULL) {
            twophase_call_timed_out(c);
            refusal_call_timed_out(c);
        }
        call_end(c, now_ms,
                 call_abandoned_rc(c, c->too_old ? LOCKD_E_TOO_OLD : LOCKD_E_UNAVAILABLE));
    }
}
