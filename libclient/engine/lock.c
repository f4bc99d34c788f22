/* SPDX-License-Identifier: Apache-2.0
 *
 * lock.c -- acquire, cancel, release.
 *
 *             acquire            granted             release
 *     IDLE ------------> ACQUIRING ------> HELD -------------> RELEASING
 *      ^                     |              ^                      |
 *      +---- not granted ----+              +-- not executed ------+
 *      +---- released, unknown, or the session has ended ----------+
 *
 * When an acquire times out, or the program cancels it or frees the lock, the client sends
 * lock.cancel under a request id of its own.  The lock may have been granted before that, so
 * only the outcome of the acquire counts.  The client repeats the acquire after the
 * cancellation until it has that outcome.  If the lock was granted but the program no longer
 * waits for it, the call goes on as the release.
 */
#include "libclient/engine/internal.h"

#include "paxos/base/min_max.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum {
    SEQUENCER_EXTRA = 160, /* For the mode, the token and a longer form of the name. */
};

/* -------------------------------------------------------------------- locks */

static struct lockd_lock *lock_new(struct lockd_session *s, const char *name,
                                   enum lease_mode mode)
{
    const size_t name_size = strlen(name) + 1;
    const size_t sequencer_size = name_size + SEQUENCER_EXTRA;
    struct lockd_lock *lock = calloc(1, sizeof *lock + name_size + sequencer_size);
    if (lock == NULL) {
        return NULL;
    }
    memcpy(lock->name, name, name_size);
    lock->sequencer = lock->name + name_size;
    lock->sequencer_size = sequencer_size;
    lock->session = s;
    lock->mode = mode;
    lock->state = LOCK_IDLE;
    lock->handle = ++s->last_handle;
    list_init(&lock->at);
    list_init(&lock->held_at);
    list_init(&lock->name_at);
    list_push_back(&s->locks, &lock->at);
    return lock;
}

/* Also removes the references to the lock from its call and from an untaken answer. */
void lock_destroy(struct lockd_lock *lock)
{
    if (lock->answer != NULL) {
        lock->answer->public.lock = NULL;
        lock->answer->public.rc = LOCKD_E_CLOSED;
    }
    if (lock->call != NULL) {
        lock->call->lock = NULL;
    }
    location_clear(lock->session, &lock->location);
    deletions_remove_lock(lock);
    list_remove(&lock->held_at);
    list_remove(&lock->at);
    free(lock);
}

/* After its session has ended, a lock stays in `held`, where engine_lock_next() finds it. */
static void set_not_held(struct lockd_lock *lock)
{
    lock->state = LOCK_IDLE;
    lock->call = NULL;
    if (session_alive(lock->session)) {
        list_remove(&lock->held_at);
    }
}

/* Whether the cell may count it as held.  A lock can be released during a delete. */
static bool is_releasable(const struct lockd_lock *lock)
{
    return lock->state == LOCK_HELD && session_usable(lock->session);
}

/* ------------------------------------------------------------------ acquire */

static const struct call_kind lock_acquiring, lock_cancelling, lock_releasing;

static struct wire_request acquire_request(const struct lockd_lock *lock,
                                           const struct acquire_arguments *arguments,
                                           int timeout_ms)
{
    const struct lockd_lock_options *o = arguments->options;
    struct wire_request r = request_for(OP_LOCK_ACQUIRE, lock->name);
    r.content = arguments->value; /* For the PUT that follows; not sent with this request. */
    r.if_instance = arguments->if_instance;
    r.mode = lock->mode;
    r.places = o != NULL ? o->places : 0;
    r.wait_ms = timeout_ms < 0 ? WIRE_FOR_EVER : (uint64_t)timeout_ms;
    r.ephemeral = o != NULL && o->ephemeral;
    r.parents = o != NULL && o->parents;
    r.create = o != NULL && (o->create || o->ephemeral || o->parents);
    r.delay_ms = o != NULL ? o->delay_ms : 0;
    r.handle = lock->handle;
    return r;
}

static enum lockd_rc begin_acquire(struct lockd_lock *lock, uint64_t now_ms,
                                   const struct acquire_arguments *arguments, int timeout_ms,
                                   lockd_done *done, void *context)
{
    struct engine *e = lock->session->engine;
    struct answer *answer = answer_new(done, context);
    const struct wire_request request = acquire_request(lock, arguments, timeout_ms);
    struct call *c =
        answer == NULL ? NULL : call_new(e, &lock_acquiring, lock->session, &request, answer);
    if (c == NULL) {
        answer_free(answer);
        return LOCKD_E_NO_MEMORY;
    }
    c->lock = lock;
    c->waits = timeout_ms != 0;
    lock->call = c;
    lock->state = LOCK_ACQUIRING;
    deletions_begin_or_defer(
        lock, c, deadline_after(now_ms, timeout_ms == 0 ? ENGINE_TRY_TIMEOUT_MS : timeout_ms));
    return LOCKD_OK;
}

static enum lockd_rc check_options(struct engine *e, const struct lockd_lock_options *o)
{
    if (o->delay_ms > LEASE_DELAY_MS_MAX) {
        return engine_refuse(e, LOCKD_E_INVALID, "options->delay_ms must be at most 60000");
    }
    if (o->places > LEASE_PLACES_MAX) {
        return engine_refuse(e, LOCKD_E_INVALID, "options->places must be at most 10000");
    }
    if (o->mode != 0 && o->places != 0) {
        return invalid("options->mode must be 0 if places is set");
    }
    return o->mode != 0 && o->mode != LOCKD_EXCLUSIVE && o->mode != LOCKD_SHARED
               ? invalid("options->mode must be LOCKD_EXCLUSIVE, LOCKD_SHARED or 0")
               : LOCKD_OK;
}

/* With places, the mode is left out. */
static enum lease_mode mode_of(const struct lockd_lock_options *o)
{
    if (o != NULL && o->places > 0) {
        return LEASE_MODE_NONE;
    }
    return o != NULL && o->mode == LOCKD_SHARED ? LEASE_SHARED : LEASE_EXCLUSIVE;
}

static enum lockd_rc check_acquire(const struct lockd_session *s,
                                   const struct acquire_arguments *arguments)
{
    if (arguments->name == NULL) {
        return INVALID_NULL(name);
    }
    enum lockd_rc rc =
        arguments->options != NULL ? check_options(s->engine, arguments->options) : LOCKD_OK;
    rc = rc == LOCKD_OK ? check_name(arguments->name) : rc;
    return rc == LOCKD_OK ? session_check_usable(s) : rc;
}

enum lockd_rc lock_acquire(struct lockd_session *session, uint64_t now_ms,
                           const struct acquire_arguments *arguments, int timeout_ms,
                           lockd_done *done, void *context, struct lockd_lock **ret_lock)
{
    enum lockd_rc rc = done == NULL && ret_lock == NULL
                           ? invalid("done and ret_lock are both NULL; one must receive the lock")
                           : check_acquire(session, arguments);
    if (rc != LOCKD_OK) {
        return rc;
    }
    struct lockd_lock *lock = lock_new(session, arguments->name, mode_of(arguments->options));
    if (lock == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    lock->is_campaign = arguments->is_campaign;
    const void *owner = arguments->options != NULL ? arguments->options->owner : NULL;
    lock->owner = owner != NULL ? (uintptr_t)owner : session->engine->caller;
    rc = deletions_add_lock(lock)
             ? begin_acquire(lock, now_ms, arguments, timeout_ms, done, context)
             : LOCKD_E_NO_MEMORY;
    if (rc != LOCKD_OK) {
        lock_destroy(lock);
        return rc;
    }
    if (ret_lock != NULL) {
        lock->owned = true;
        *ret_lock = lock;
    }
    link_update(session->engine, now_ms);
    return LOCKD_OK;
}

enum lockd_rc engine_acquire(struct lockd_session *session, uint64_t now_ms, const char *name,
                             const struct lockd_lock_options *options, int timeout_ms,
                             lockd_done *done, void *context, struct lockd_lock **ret_lock)
{
    const struct acquire_arguments arguments = {
        .name = name, .if_instance = LEASE_ANY, .options = options};
    return lock_acquire(session, now_ms, &arguments, timeout_ms, done, context, ret_lock);
}

static bool take_sequencer(struct lockd_lock *lock, const struct wire_reply *reply)
{
    if (reply->token == 0 || reply->sequencer.size >= lock->sequencer_size) {
        return false;
    }
    memcpy(lock->sequencer, reply->sequencer.chars, reply->sequencer.size);
    lock->sequencer[reply->sequencer.size] = 0;
    lock->token = reply->token;
    return true;
}

/* The program doesn't get the granted lock.  The call goes on as the release. */
static void become_release(struct call *c, uint64_t token)
{
    struct wire_request release = request_for(OP_LOCK_RELEASE, /* name= */ NULL);
    release.name = c->request.name;
    release.handle = c->request.handle;
    release.token = token;
    if (c->partner != NULL) {
        c->partner->partner = NULL;
        c->partner = NULL;
    }
    c->cancelling = c->cancelled_by_program = false;
    c->deadline_ms = TIMER_NEVER;
    call_become(c, &lock_releasing, &release);
}

static void on_acquired(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct lockd_lock *lock = c->lock;
    if (lock == NULL) {
        become_release(c, reply->token);
        return;
    }
    if (!take_sequencer(lock, reply)) {
        call_reply_malformed(c, now_ms,
                             "the reply to lock.acquire lacks a proper token or sequencer");
        return;
    }
    if (lock->session->is_group_session) {
        location_on_granted(c);
    }
    if (lock->is_campaign) {
        election_granted(c, now_ms);
    } else {
        lock_hold(c, now_ms, reply);
    }
}

void lock_hold(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct lockd_lock *lock = c->lock;
    lock->state = LOCK_HELD;
    lock->call = NULL;
    lock->owned = true;
    list_push_back(&lock->session->held, &lock->held_at);
    c->lock = NULL;
    c->answer->public.lock = lock;
    lock->answer = answer_fill(c->answer, LOCKD_OK, reply);
    c->answer = lock->answer;
    call_end(c, now_ms, LOCKD_OK);
}

void lock_not_acquired(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    (void)now_ms;
    (void)rc;
    struct lockd_lock *lock = c->lock;
    c->lock = NULL;
    if (lock != NULL) {
        set_not_held(lock);
        location_clear(lock->session, &lock->location);
        deletions_remove_lock(lock);
        if (!lock->owned) {
            lock_destroy(lock);
        }
    }
}

void lock_give_back(struct call *c, enum lockd_rc rc)
{
    const uint64_t token = c->lock->token;
    lock_not_acquired(c, /* now_ms= */ 0, rc);
    call_report(c, rc);
    become_release(c, token);
}

/* ------------------------------------------------------------------- cancel */

/* Sends a cancellation.  The acquire then has ENGINE_CANCEL_TIMEOUT_MS to get its outcome. */
static void begin_cancel(struct call *c, uint64_t now_ms)
{
    struct wire_request request = request_for(OP_LOCK_CANCEL, /* name= */ NULL);
    request.cancel = c->request.request;
    c->cancelling = true;
    c->deadline_ms = c->answer != NULL ? now_ms + ENGINE_CANCEL_TIMEOUT_MS : TIMER_NEVER;
    call_set_timer(c);
    /* If there is no memory for a cancellation, a later grant is released. */
    c->partner = call_new(c->engine, &lock_cancelling, c->session, &request, NULL);
    if (c->partner != NULL) {
        c->partner->partner = c;
        if (c->state != CALL_SENT) {
            call_enqueue(c, /* front= */ true); /* Paused until the cancellation has ended. */
        }
        call_begin(c->partner, TIMER_NEVER);
    }
}

enum lockd_rc engine_acquire_cancel(struct lockd_lock *lock, uint64_t now_ms)
{
    struct call *c = lock->call;
    if (lock->state != LOCK_ACQUIRING) {
        return LOCKD_E_NOT_HELD;
    }
    struct engine *e = c->engine;
    c->cancelled_by_program = true;
    if (lock->token != 0) { /* Granted; a campaign is writing its value. */
        lock_give_back(c, LOCKD_E_CANCELLED);
    } else if (!call_maybe_received(c)) {
        call_end(c, now_ms, LOCKD_E_CANCELLED);
    } else if (!c->cancelling) {
        begin_cancel(c, now_ms);
    }
    link_update(e, now_ms);
    return LOCKD_OK;
}

/* Reports that the program doesn't hold the lock.  The call goes on in the background. */
static void continue_without_lock(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    lock_not_acquired(c, now_ms, rc);
    call_continue_in_background(c, rc);
}

/* Only the cell's reply shows whether the lock was busy, so the call exceeds its timeout for that
 * reply.  It waits through a failover, but gives up during an outage. */
static void on_acquire_deadline(struct call *c, uint64_t now_ms)
{
    if (!call_maybe_received(c)) {
        call_end(c, now_ms, LOCKD_E_UNAVAILABLE);
        return;
    }
    if (!c->cancelling) {
        begin_cancel(c, now_ms);
        c->overtime_until_ms = c->deadline_ms;
    }
    if (now_ms < c->overtime_until_ms) {
        c->deadline_ms = min_of(c->overtime_until_ms, silence_outage_at_ms(c->engine, now_ms));
    }
    if (now_ms < c->deadline_ms) {
        call_set_timer(c);
    } else {
        continue_without_lock(c, now_ms, LOCKD_E_UNKNOWN);
    }
}

/* The holder, a lock of the same session, has deleted the node.  The acquire creates it again.
 */
static void acquire_again(struct call *c)
{
    const bool waits = c->waits;
    c->lock->evicted = false;
    call_become(c, &lock_acquiring, &c->request);
    c->waits = waits;
}

/* The cell uses the same errors for an acquire that was cancelled, for one whose wait timed
 * out, and for a failed try. */
static void on_refused(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                       const struct wire_reply *reply)
{
    if (rc == LOCKD_E_NO_NODE && c->lock != NULL && c->lock->evicted && c->request.create) {
        rc = c->cancelling ? LOCKD_E_CANCELLED : session_check_usable(c->lock->session);
        if (rc == LOCKD_OK) {
            acquire_again(c);
            return;
        }
    }
    if (rc == LOCKD_E_CANCELLED || (rc == LOCKD_E_LOCKED && c->waits)) {
        rc = c->cancelled_by_program ? LOCKD_E_CANCELLED : LOCKD_E_TIMEOUT;
    }
    call_end_with(c, now_ms, rc, reply);
}

static const struct call_kind lock_acquiring = {.succeeded = on_acquired,
                                                .failed = on_refused,
                                                .timed_out = on_acquire_deadline,
                                                .ended = lock_not_acquired};
static const struct call_kind lock_cancelling = {.overtakes = true, .must_arrive = true};

/* ------------------------------------------------------------------ release */

/* NULL: out of memory. */
static struct call *release_call(struct lockd_lock *lock, struct answer *answer)
{
    struct wire_request request = request_for(OP_LOCK_RELEASE, lock->name);
    request.handle = lock->handle;
    request.token = lock->token;
    location_hint_route(lock->session, &lock->location, lock->name);
    return call_new(lock->session->engine, &lock_releasing, lock->session, &request, answer);
}

enum lockd_rc engine_release(struct lockd_lock *lock, uint64_t now_ms, int timeout_ms,
                             lockd_done *done, void *context)
{
    if (!is_releasable(lock)) {
        return LOCKD_E_NOT_HELD;
    }
    struct answer *answer = answer_new(done, context);
    struct call *c = answer == NULL ? NULL : release_call(lock, answer);
    if (c == NULL) {
        answer_free(answer);
        return LOCKD_E_NO_MEMORY;
    }
    c->lock = lock;
    lock->call = c;
    lock->state = LOCK_RELEASING;
    list_remove(&lock->held_at);
    deletions_begin_or_defer(lock, c, deadline_after(now_ms, timeout_ms));
    link_update(c->engine, now_ms);
    return LOCKD_OK;
}

/* Whether the release has failed and the lock is still held. */
static bool stays_held(const struct lockd_lock *lock, enum lockd_rc rc)
{
    return session_usable(lock->session) && rc != LOCKD_OK && rc != LOCKD_E_UNKNOWN &&
           rc != LOCKD_E_NOT_HELD && rc != LOCKD_E_NO_NODE && rc != LOCKD_E_STALE;
}

static void on_release_deadline(struct call *c, uint64_t now_ms)
{
    const enum lockd_rc rc = call_abandoned_rc(c, LOCKD_E_UNAVAILABLE);
    if (rc == LOCKD_E_UNKNOWN || c->lock == NULL) {
        continue_without_lock(c, now_ms, rc);
    } else {
        call_end(c, now_ms, rc);
    }
}

static void on_release_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    struct lockd_lock *lock = c->lock;
    (void)now_ms;
    c->lock = NULL;
    if (lock != NULL) {
        set_not_held(lock);
        if (stays_held(lock, rc)) {
            lock->state = LOCK_HELD;
            if (!lock->delete_pending) {
                list_push_back(&lock->session->held, &lock->held_at);
            }
        } else {
            location_clear(lock->session, &lock->location);
            deletions_remove_lock(lock);
        }
    }
}

static const struct call_kind lock_releasing = {
    .must_arrive = true, .timed_out = on_release_deadline, .ended = on_release_ended};

/* The cell may still have a lock whose delete had an unknown outcome.  Without memory for this
 * release, the program's own one frees it. */
void lock_after_deletes(struct lockd_lock *lock)
{
    lock->delete_pending = lock->deleted;
    if (lock->state != LOCK_HELD) {
        return;
    }
    if (!lock->deleted) {
        list_push_back(&lock->session->held, &lock->held_at);
        return;
    }
    struct call *c = lock->may_remain ? release_call(lock, /* answer= */ NULL) : NULL;
    if (c != NULL) {
        lock->may_remain = false;
        call_begin(c, TIMER_NEVER);
    }
    if (!lock->may_remain) {
        location_clear(lock->session, &lock->location);
    }
}

/* The program frees the lock while it is being acquired. */
static void abandon_acquire(struct call *c, uint64_t now_ms)
{
    const uint64_t token = c->lock->token;
    c->lock->call = NULL;
    c->lock = NULL;
    if (token != 0) { /* Granted; a campaign is writing its value. */
        call_report(c, call_abandoned_rc(c, LOCKD_E_CLOSED));
        become_release(c, token);
        return;
    }
    if (!call_maybe_received(c)) {
        call_end(c, now_ms, LOCKD_E_CLOSED);
        return;
    }
    call_continue_in_background(c, LOCKD_E_UNKNOWN);
    if (!c->cancelling) {
        begin_cancel(c, now_ms);
    }
}

void engine_lock_free(struct lockd_lock *lock, uint64_t now_ms)
{
    if (lock == NULL) {
        return;
    }
    struct engine *e = lock->session->engine;
    if (lock->state == LOCK_ACQUIRING) {
        abandon_acquire(lock->call, now_ms);
    } else if (is_releasable(lock)) {
        struct call *c = release_call(lock, NULL);
        if (c == NULL) {
            /* Out of memory: the lock stays held, and the struct allocated, until the
             * session ends. */
            list_remove(&lock->held_at);
            return;
        }
        deletions_begin_or_defer(lock, c, TIMER_NEVER);
    }
    lock_destroy(lock);
    link_update(e, now_ms);
}

/* ---------------------------------------------------------------- accessors */

struct engine *engine_of_lock(const struct lockd_lock *lock)
{
    return lock->session->engine;
}

const char *engine_lock_name(const struct lockd_lock *lock)
{
    return lock->name;
}

bool engine_lock_held(const struct lockd_lock *lock)
{
    return is_releasable(lock) && !lock->delete_pending;
}

uint64_t engine_lock_token(const struct lockd_lock *lock)
{
    return engine_lock_held(lock) ? lock->token : 0;
}

const char *engine_lock_sequencer(const struct lockd_lock *lock)
{
    return engine_lock_held(lock) ? lock->sequencer : "";
}

uint64_t engine_lock_valid_until_ms(const struct lockd_lock *lock)
{
    return engine_lock_held(lock) ? engine_session_valid_until_ms(lock->session) : 0;
}

struct lockd_lock *engine_lock_next(const struct lockd_session *session,
                                    const struct lockd_lock *lock)
{
    const struct list *next = lock == NULL ? session->held.next : lock->held_at.next;
    const bool is_listed = lock == NULL || list_linked(&lock->held_at);
    return !is_listed || next == &session->held
               ? NULL
               : LIST_ELEMENT(next, struct lockd_lock, held_at);
}
