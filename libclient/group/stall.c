/* SPDX-License-Identifier: Apache-2.0
 *
 * stall.c -- keeps a call that waits for another cell from holding up the rest of its session.
 *
 * A call *stalls* when it needs a cell that doesn't answer, or a name that such a cell's
 * transaction has reserved.  That lasts as long as the outage.  Two mechanisms that keep a
 * session's commands in order would then stop the session's other commands too:
 *
 *   - The per-name FIFO (name_fifo.c) holds back later commands to the same top-level name.  But a
 *     program can rely on the order of two calls only if it began the second without waiting for
 *     the first.  So a stalled call *steps aside*, out of its FIFOs, if a thread or task is waiting
 *     for its result.  If that wait is interrupted, the call ends, because the task's next call
 *     must not be executed before it.  A pipelined call keeps its place.
 *   - The cell pauses all later commands of the session until the client gives up the request
 *     number of the paused command.  The client can't do that while an earlier attempt may still
 *     arrive.  So it *withdraws* the number with lock.cancel, and learns the outcome from the next
 *     attempt.
 */
#include "libclient/group/internal.h"

enum {
    /* A cell suggests a delay of this length or more if it can't expect the pause to end soon.  For
     * a migration, or a transaction that is making progress, the delay is shorter. */
    STALL_RETRY_MS = 100,
    /* During an outage, cross-cell transactions can keep displacing each other, and each is told of
     * only a short pause.  So one that has been paused for this long stalls too. */
    STALL_TRANSACTION_MS = 500,
};

bool stall_note_pause(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    if (c->stalls_at_ms == 0 && request_needs_twophase(&c->request)) {
        c->stalls_at_ms = c->sent_ms + STALL_TRANSACTION_MS;
    }
    return reply->retry_ms >= STALL_RETRY_MS || (c->stalls_at_ms != 0 && now_ms >= c->stalls_at_ms);
}

/* ------------------------------------------------------------- stepping aside */

bool call_is_independent(const struct call *c)
{
    const struct answer *a = c->answer;
    if (a == NULL || a->done == NULL) {
        return a == NULL || c->kind->must_arrive;
    }
    return a->done == c->engine->config.blocking_done ||
           program_session(c->session)->is_awaited != NULL;
}

/* Returns whether the wait for an asynchronous call was interrupted.  Releases and cancellations
 * must reach the cell regardless. */
static bool is_abandoned(const struct call *c)
{
    const struct answer *a = c->answer;
    lockd_is_awaited *is_awaited = program_session(c->session)->is_awaited;
    return is_awaited != NULL && a != NULL && a->done != NULL &&
           a->done != c->engine->config.blocking_done && !c->kind->must_arrive && !c->cancelling &&
           !is_awaited(a->context);
}

static void step_aside(struct call *c)
{
    if (name_fifo_is_first(c) && call_is_independent(c)) {
        c->stepped_aside = true;
        name_fifo_leave(c);
    }
}

void stall_on_unreachable(struct engine *e)
{
    for (struct list *at = e->sessions.next; at != &e->sessions; at = at->next) {
        const struct list *unsent = &LIST_ELEMENT(at, struct lockd_session, at)->queue.unsent;
        /* Stepping aside may append calls to this list, but removes none. */
        for (struct list *next = unsent->next; next != unsent; next = next->next) {
            struct call *c = LIST_ELEMENT(next, struct call, at);
            if (name_fifo_holds_up_other_names(c)) {
                step_aside(c);
            }
        }
    }
}

bool stall_ends_abandoned(struct call *c, uint64_t now_ms)
{
    if (!c->stepped_aside || !is_abandoned(c)) {
        return false;
    }
    c->deadline_ms = now_ms;
    call_pause_until(c, now_ms);
    call_tick(c, now_ms); /* At once, so that the next command acknowledges its number. */
    return true;
}

/* ----------------------------------------------- withdrawing a request number */

static const struct call_kind withdrawal = {.overtakes = true, .must_arrive = true};

/* The cancellation gives the request number an outcome, so a later command to the same top-level
 * name that the cell may have received could overtake `c`.  The number then stays in use. */
static void withdraw(struct call *c)
{
    if (!c->maybe_executed || c->cancelling || c->withdrawn == c->request.request ||
        request_needs_twophase(&c->request) || name_fifo_has_in_flight(c)) {
        return;
    }
    struct wire_request request = request_for(OP_LOCK_CANCEL, /* name= */ NULL);
    request.cancel = c->request.request;
    struct call *cancel = call_new(c->engine, &withdrawal, c->session, &request, NULL);
    if (cancel != NULL) {
        c->withdrawn = c->request.request;
        call_begin(cancel, TIMER_NEVER);
    }
}

bool reply_confirms_withdrawal(const struct call *c, const struct wire_reply *reply)
{
    return reply->error == WIRE_CANCELLED && c->withdrawn != 0 &&
           c->withdrawn == c->request.request && !c->cancelling;
}

void stall_on_refused(struct call *c)
{
    if (c->session == NULL) {
        unapplied_on_stall(c);
    } else if (operation_is(c->request.method, OP_IS_COMMAND)) {
        step_aside(c);
        withdraw(c);
    }
}

/* ---------------------------------------------------------- naming the cause */

void group_explain_wait(struct call *c)
{
    const struct call *first = name_fifo_blocker(c);
    if (first == NULL || c->answer == NULL) {
        return;
    }
    const struct answer *cause = first->answer;
    if (cause != NULL && cause->public.epoch != 0) {
        JOIN(c->answer->detail, "it is queued behind an earlier call of this session: ",
             cause->detail);
        c->answer->public.epoch = cause->public.epoch;
    } else if (engine_is_searching(first->engine)) {
        JOIN(c->answer->detail, "it is queued behind an earlier call of this session to the cell ",
             first->engine->cell, ": ", first->engine->trouble);
    }
}

const char *engine_lock_refusal(const struct lockd_lock *lock)
{
    struct call *c = lock->call;
    if (c == NULL || c->answer == NULL || c->engine->group == NULL) {
        return "";
    }
    group_explain_wait(c);
    return c->answer->public.epoch != 0 ? c->answer->detail : "";
}
