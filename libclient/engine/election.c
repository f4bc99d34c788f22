/* SPDX-License-Identifier: Apache-2.0
 *
 * election.c -- campaign and proclaim.
 *
 * A campaign is one call in two steps.  It acquires the lock, and then writes the value.
 * The program holds the lock only after both:
 *
 *     ACQUIRE --granted--> PUT --done--> held
 *        |                  |
 *        | not granted      +--failed, cancelled, too late--> RELEASE
 *        v
 *      ended
 *
 * The requests belong to one session.  So they take effect in this order, each at most
 * once, even if connections or masters are lost in between.  The release also acknowledges
 * the write, so the cell never executes a late copy of the write after the release.
 */
#include "libclient/engine/internal.h"

#include <string.h>

#define NO_VALUE "value is NULL, but size isn't 0"

enum lockd_rc engine_campaign(struct lockd_session *session, uint64_t now_ms, const char *name,
                              const void *value, size_t size,
                              const struct lockd_lock_options *options, int timeout_ms,
                              lockd_done *done, void *context, struct lockd_lock **ret_lock)
{
    struct lockd_lock_options o = {.size = sizeof o};
    if (options != NULL) {
        o = *options;
    }
    if (value == NULL && size > 0) {
        return invalid(NO_VALUE);
    }
    if (o.mode == LOCKD_SHARED || o.places > 0) {
        return invalid(o.places > 0 ? "options->places must be 0 in an election"
                                    : "options->mode must be LOCKD_EXCLUSIVE in an election");
    }
    if (!content_fits(size)) {
        return LOCKD_E_TOO_LARGE;
    }
    o.create = true;
    const struct acquire_arguments arguments = {
        .name = name,
        .if_instance = LEASE_ANY,
        .options = &o,
        .is_campaign = true,
        .value = {.chars = size == 0 ? "" : value, .size = size},
    };
    return lock_acquire(session, now_ms, &arguments, timeout_ms, done, context, ret_lock);
}

static void on_write_failed(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                            const struct wire_reply *reply)
{
    (void)now_ms;
    c->answer = answer_fill(c->answer, rc, reply);
    lock_give_back(c, rc);
}

static void on_write_deadline(struct call *c, uint64_t now_ms)
{
    (void)now_ms;
    lock_give_back(c, call_abandoned_rc(c, LOCKD_E_UNAVAILABLE));
}

static const struct call_kind campaign_write = {.succeeded = lock_hold,
                                                .failed = on_write_failed,
                                                .timed_out = on_write_deadline,
                                                .ended = lock_not_acquired};

/* The call goes on as the write of the value. */
static void become_put(struct call *c, uint64_t now_ms)
{
    struct wire_request put = request_for(OP_NODE_PUT, /* name= */ NULL);
    put.name = c->request.name;
    put.has_content = true;
    put.content = c->request.content;
    put.handle = c->request.handle; /* For the release that may follow. */
    if (c->deadline_ms < now_ms + ENGINE_CANCEL_TIMEOUT_MS) {
        c->deadline_ms = now_ms + ENGINE_CANCEL_TIMEOUT_MS; /* Leave time for the write. */
    }
    call_become(c, &campaign_write, &put);
}

void election_granted(struct call *c, uint64_t now_ms)
{
    if (c->cancelling) {
        lock_give_back(c, c->cancelled_by_program ? LOCKD_E_CANCELLED : LOCKD_E_TIMEOUT);
    } else {
        become_put(c, now_ms);
    }
}

/* A refused proclaim is repeated after a pause.  If the lock has been released by then, the
 * proclaim would overwrite the next leader's value.  The same can happen after a lost
 * connection, because the refusal may have been lost with it. */
bool election_proclaim_too_late(const struct call *c)
{
    const struct wire_request *r = &c->request;
    if (r->method != OP_NODE_PUT || r->token == 0) {
        return false;
    }
    const struct lockd_session *s = program_session(c->session);
    const struct lockd_lock *lock = engine_lock_next(s, /* lock= */ NULL);
    while (lock != NULL && (lock->handle != r->handle || lock->token != r->token)) {
        lock = engine_lock_next(s, lock);
    }
    return lock == NULL;
}

enum lockd_rc engine_proclaim(struct lockd_lock *lock, uint64_t now_ms, const void *value,
                              size_t size, int timeout_ms, lockd_done *done, void *context)
{
    if (!engine_lock_held(lock)) {
        return LOCKD_E_NOT_HELD;
    }
    if (value == NULL && size > 0) {
        return invalid(NO_VALUE);
    }
    struct wire_request request = request_for(OP_NODE_PUT, lock->name);
    request.has_content = true;
    request.content = (struct bytes){.chars = size == 0 ? "" : value, .size = size};
    /* Not sent.  They identify the lock for election_proclaim_too_late(). */
    request.handle = lock->handle;
    request.token = lock->token;
    location_hint_route(lock->session, &lock->location, lock->name);
    return engine_call(lock->session->engine, now_ms, lock->session, &request, timeout_ms, done,
                       context);
}
