/* SPDX-License-Identifier: Apache-2.0
 *
 * reply.c -- what a reply means for the call that it answers.
 *
 * Most errors are outcomes.  They follow from the replicated state, so a retry would get the
 * same error.  Other errors only refuse one attempt.  If an earlier attempt may have been
 * executed, they don't settle the call.  It is then retried, and ends with LOCKD_E_UNKNOWN
 * at its deadline.
 */
#include "libclient/engine/internal.h"

#include "libclient/group/all_cells.h"

#include <assert.h>
#include <string.h>

enum effect {
    OUTCOME,        /* The result of the call. */
    REFUSED,        /* This attempt wasn't executed.  Also the result of the call, unless an
                     * earlier attempt may have been executed. */
    NOT_MASTER,     /* Not executed, because this replica isn't the master. */
    MAYBE_EXECUTED, /* This attempt may have been executed. */
    TOO_OLD,        /* The replica's state is too old for a read.  Another one may be newer. */
};

struct meaning {
    enum effect effect;
    enum lockd_rc rc;
};

static struct meaning meaning_of(enum wire_error error)
{
    switch (error) {
    case WIRE_OK:
        return (struct meaning){OUTCOME, LOCKD_OK};
    case WIRE_PARSE_ERROR:
    case WIRE_INVALID_REQUEST:
    case WIRE_METHOD_NOT_FOUND:
        return (struct meaning){OUTCOME, LOCKD_E_PROTOCOL};
    case WIRE_INVALID_PARAMS:
    case WIRE_NOT_POSSIBLE: /* Not in this cell, or not before all replicas are upgraded. */
        return (struct meaning){OUTCOME, LOCKD_E_INVALID};
    case WIRE_NOT_MASTER:
    case WIRE_UNAVAILABLE:
        return (struct meaning){NOT_MASTER, LOCKD_E_UNAVAILABLE};
    case WIRE_SESSION_EXPIRED:
        return (struct meaning){REFUSED, LOCKD_E_EXPIRED};
    case WIRE_CONFLICT:
        return (struct meaning){OUTCOME, LOCKD_E_CONFLICT};
    case WIRE_LOCKED:
        return (struct meaning){OUTCOME, LOCKD_E_LOCKED};
    case WIRE_NOT_HELD:
        return (struct meaning){OUTCOME, LOCKD_E_NOT_HELD};
    case WIRE_CANCELLED:
        return (struct meaning){OUTCOME, LOCKD_E_CANCELLED};
    case WIRE_LOCK_DELAY:
        return (struct meaning){OUTCOME, LOCKD_E_LOCK_DELAY};
    case WIRE_STALE_HANDLE:
        return (struct meaning){OUTCOME, LOCKD_E_STALE};
    case WIRE_NO_NODE:
        return (struct meaning){OUTCOME, LOCKD_E_NO_NODE};
    case WIRE_EXISTS:
        return (struct meaning){OUTCOME, LOCKD_E_EXISTS};
    case WIRE_NOT_EMPTY:
        return (struct meaning){OUTCOME, LOCKD_E_NOT_EMPTY};
    case WIRE_WRONG_KIND:
        return (struct meaning){OUTCOME, LOCKD_E_WRONG_KIND};
    case WIRE_BAD_NAME:
        return (struct meaning){REFUSED, LOCKD_E_BAD_NAME};
    case WIRE_DENIED:
        return (struct meaning){OUTCOME, LOCKD_E_DENIED};
    case WIRE_NO_ACL:
        return (struct meaning){OUTCOME, LOCKD_E_NO_ACL};
    case WIRE_MOVED: /* Only for calls that aren't routed, such as a cancellation. */
        return (struct meaning){OUTCOME, LOCKD_E_UNAVAILABLE};
    case WIRE_TOO_OLD:
        return (struct meaning){TOO_OLD, LOCKD_E_TOO_OLD};
    case WIRE_TOO_LARGE:
        return (struct meaning){REFUSED, LOCKD_E_TOO_LARGE};
    case WIRE_OVERLOADED:
        return (struct meaning){REFUSED, LOCKD_E_OVERLOADED};
    case WIRE_OLD_EPOCH:
    case WIRE_PAUSED:
        return (struct meaning){REFUSED, LOCKD_E_UNAVAILABLE};
    case WIRE_UNKNOWN_OUTCOME:
        return (struct meaning){MAYBE_EXECUTED, LOCKD_E_UNKNOWN};
    }
    assert(false);
    return (struct meaning){MAYBE_EXECUTED, LOCKD_E_UNKNOWN};
}

static struct meaning meaning_of_reply(const struct wire_reply *reply)
{
    if (reply->error == WIRE_METHOD_NOT_FOUND && reply->method == OP_NODE_TXN) {
        return meaning_of(WIRE_NOT_POSSIBLE); /* All replicas may have an older build. */
    }
    return meaning_of(reply->error);
}

enum lockd_rc error_rc(enum wire_error error)
{
    return meaning_of(error).rc;
}

bool error_is_outcome(enum wire_error error)
{
    return meaning_of(error).effect == OUTCOME;
}

/* The cell's "not executed" is only about the attempt that it has refused. */
void call_explain_refusal(struct call *c, struct bytes message)
{
    if (c->answer == NULL) {
        return;
    }
    answer_detail(c->answer, message);
    if (c->maybe_executed) {
        char last[sizeof c->answer->detail];
        JOIN(last, c->answer->detail);
        JOIN(c->answer->detail,
             "an earlier attempt may have been executed; the last one: ", last);
    }
}

bool error_is_not_master(enum wire_error error)
{
    return meaning_of(error).effect == NOT_MASTER;
}

/* The program has freed the lock or handle, but the cell must still receive the request. */
static bool in_background(const struct call *c)
{
    return c->kind->must_arrive && c->lock == NULL && c->handle == NULL;
}

static void succeed(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    if (c->kind->succeeded != NULL) {
        c->kind->succeeded(c, now_ms, reply);
    } else if (c->request.method == OP_LOCK_LIST && c->request.name.size > 0 &&
               reply->locks_count > 0 && reply->locks->more) {
        /* The protocol has `next` only for the list of all locks. */
        struct wire_reply page = *reply;
        page.more = true;
        page.next_instance = (uint64_t)c->request.skip + reply->locks->claims_count;
        call_end_with(c, now_ms, LOCKD_OK, &page);
    } else if (reply->group_epoch == 0 || c->answer == NULL) {
        call_end_with(c, now_ms, LOCKD_OK, reply);
    } else if (!root_list_take_over(c, now_ms, reply) &&
               !lock_list_take_over(c, now_ms, reply)) {
        c->answer = answer_fill(c->answer, LOCKD_OK, reply);
        if (!acl_copies_take_over(c, now_ms, reply)) {
            call_end(c, now_ms, c->answer->public.rc);
        }
    }
}

void call_fail(struct call *c, uint64_t now_ms, enum lockd_rc rc,
               const struct wire_reply *reply)
{
    if (c->kind->failed != NULL) {
        c->kind->failed(c, now_ms, rc, reply);
    } else {
        call_end_with(c, now_ms, rc, reply);
    }
}

static void on_session_expired(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct lockd_session *s = c->session;
    if (s->closing == c) {
        /* An earlier attempt may have closed it, with the reply lost. */
        const bool may_be_closed = c->maybe_executed && !reply->ending;
        program_session(s)->was_ended |= reply->ending;
        call_end_with(c, now_ms, may_be_closed ? LOCKD_OK : LOCKD_E_EXPIRED, reply);
        return;
    }
    if (s->cell_session.parent != NULL) {
        /* The call ends with its per-cell session, or is retried in the next one. */
        call_enqueue(c, /* front= */ true);
    } else {
        call_end_with(c, now_ms, c->maybe_executed ? LOCKD_E_UNKNOWN : LOCKD_E_EXPIRED, reply);
    }
    session_refused(s, now_ms, reply);
}

/* Whether the cell has suggested when to retry, and that is before the deadline. */
static bool can_retry_in_time(const struct call *c, uint64_t now_ms,
                              const struct wire_reply *reply)
{
    return reply->retry_ms > 0 && now_ms + reply->retry_ms < c->deadline_ms;
}

/* Whether the replicated state has reached a limit.  It remembers the outcome of a session's
 * request, so it has executed no earlier attempt either.  A refusal with a time to retry isn't
 * remembered.  A name that is invalid was so in every attempt. */
static bool is_settled(const struct call *c, const struct wire_reply *reply)
{
    return reply->error == WIRE_BAD_NAME ||
           (reply->error == WIRE_OVERLOADED && reply->has_position && reply->retry_ms == 0 &&
            c->session != NULL);
}

/* Whether the cell has returned the same refusal from its log twice.  It is then the stored
 * outcome, which no retry changes.  A late cancellation gets its target's outcome. */
static bool is_stored_refusal(struct call *c, const struct wire_reply *reply)
{
    if (!in_background(c) || !reply->has_position || reply->error == WIRE_PAUSED ||
        reply->error == WIRE_OLD_EPOCH) {
        return false;
    }
    const bool is_same = c->refused_at != 0 && c->refused_at == reply->slot;
    c->refused_at = reply->slot;
    return is_same;
}

static void refused(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                    const struct wire_reply *reply)
{
    if (reply->error == WIRE_OVERLOADED && reply->retry_ms > 0) {
        c->engine->overloaded_until_ms = now_ms + ENGINE_OVERLOAD_MS;
    }
    if (reply->error == WIRE_SESSION_EXPIRED && c->session != NULL) {
        on_session_expired(c, now_ms, reply);
    } else if (!is_stored_refusal(c, reply) &&
               ((c->maybe_executed && !is_settled(c, reply)) ||
                can_retry_in_time(c, now_ms, reply) ||
                (in_background(c) && rc == LOCKD_E_OVERLOADED))) {
        call_retry_after(c, now_ms, reply->retry_ms);
    } else if (c->deletion == NULL || !deletion_answered(c, now_ms, reply)) {
        call_fail(c, now_ms, rc, reply);
    }
}

/* Whether the request to cancel has ended, and so is acknowledged.  The cell then stores
 * `unknown_outcome` as the outcome of the cancellation, so no retry would get another answer. */
static bool is_needless_cancel(const struct call *c)
{
    return c->request.method == OP_LOCK_CANCEL && c->partner == NULL && in_background(c);
}

static void apply_effect(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct engine *e = c->engine;
    const struct meaning m = meaning_of_reply(reply);
    switch (m.effect) {
    case OUTCOME:
        if (c->deletion != NULL && deletion_answered(c, now_ms, reply)) {
            break;
        }
        if (m.rc == LOCKD_OK) {
            succeed(c, now_ms, reply);
        } else {
            call_fail(c, now_ms, m.rc, reply);
        }
        break;
    case REFUSED:
        refused(c, now_ms, m.rc, reply);
        break;
    case NOT_MASTER:
        e->link.answers_reads = e->link.answers_reads && !call_is_replica_read(c);
        call_enqueue(c, /* front= */ true);
        link_refused(e, now_ms, reply->master);
        break;
    case MAYBE_EXECUTED:
        c->maybe_executed = true;
        if (call_may_repeat(c) && !is_needless_cancel(c)) {
            call_retry(c, now_ms);
        } else {
            call_end_with(c, now_ms, LOCKD_E_UNKNOWN, reply);
        }
        break;
    case TOO_OLD:
        c->too_old = true;
        call_retry(c, now_ms);
        link_too_old(e, now_ms);
        break;
    }
}

bool call_is_behind(const struct call *c, const struct wire_reply *reply)
{
    return call_is_levelled(c) && c->request.level != WIRE_STALE && reply->has_position &&
           reply->revision < c->engine->newest_revision;
}

static void note_position(struct engine *e, const struct wire_reply *reply)
{
    if (reply->has_position && reply->level != WIRE_STALE) {
        engine_note_position(e, &(struct position){.epoch = reply->epoch,
                                                   .revision = reply->revision,
                                                   .slot = reply->slot,
                                                   .index = reply->position});
    }
}

/* Whether `denied` may only mean that this connection has a different principal from the
 * session's, and so reveals nothing about an earlier attempt.  The reply to a KeepAlive decides
 * that: it either renews the session on this connection, or ends the session. */
static bool may_deny_connection(const struct call *c, const struct wire_reply *reply)
{
    return reply->error == WIRE_DENIED && c->maybe_executed && c->session != NULL &&
           operation_is(c->request.method, OP_IS_NUMBERED) &&
           c->session->renewed_link != c->engine->link.number;
}

void call_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct engine *e = c->engine;
    if (c->command_bytes >= BULK_BYTES) {
        bulk_answered(c, now_ms);
    }
    if (may_deny_connection(c, reply)) {
        session_keepalive_now(c->session);
        call_retry(c, now_ms);
        return;
    }
    if ((e->group != NULL ||
         (reply_shows_group(reply, e->config.only_given) && e->config.only_cell == NULL)) &&
        group_answered(c, now_ms, reply)) {
        return;
    }
    if (c->kind->answered != NULL) {
        c->kind->answered(c, now_ms, reply);
        return;
    }
    if (call_is_behind(c, reply)) {
        nearby_note_overtaken(e, now_ms);
        call_retry(c, now_ms);
        return;
    }
    note_position(e, reply);
    if (c->request.cache && c->session != NULL) {
        cache_fill(c, reply);
    }
    apply_effect(c, now_ms, reply);
}

void call_reply_malformed(struct call *c, uint64_t now_ms, const char *detail)
{
    struct engine *e = c->engine;
    engine_set_trouble(e, detail);
    if (c->kind->upkeep) {
        link_leave(e, now_ms, detail);
        return;
    }
    const enum lockd_rc rc = call_abandoned_rc(c, LOCKD_E_PROTOCOL);
    if ((rc == LOCKD_E_UNKNOWN && call_may_repeat(c)) || c->observer != NULL) {
        c->maybe_executed = true;
        call_retry(c, now_ms);
        return;
    }
    if (c->answer != NULL) {
        answer_detail(c->answer, (struct bytes){.chars = detail, .size = strlen(detail)});
    }
    call_end(c, now_ms, rc);
}
