/* SPDX-License-Identifier: Apache-2.0
 *
 * late_copy.c -- keeps a pipelined command that a lost connection delivers late from overtaking an
 * earlier command that got `moved`.
 *
 * After `moved`, a cell refuses the session's later commands only until the client acknowledges
 * that request.  On one connection, the acknowledgement travels behind those commands.  On a new
 * connection, it can pass them:
 *
 *     1. The client pipelines A and B, and loses the connection.  The network still has B.
 *     2. The directory leaves the cell.  The client retries A, gets `moved`, and acknowledges it.
 *     3. The directory returns before A has reached it, and the cell receives and executes B.
 *
 * So the client first cancels the request number of B with lock.cancel, and withholds the
 * acknowledgement of A until the cell has answered.  A itself continues at the other cell
 * meanwhile.  The next attempt of B returns either the outcome of the first one or `cancelled`.
 *
 * The cell can't do this alone.  A command carries only some of the client's acknowledgements, so
 * the cell can't tell a late copy from a retry.
 */
#include "libclient/group/internal.h"

/* The cell stores a limited number of outcomes for a session, so withheld acknowledgements could
 * be the reason why it refuses a cancellation.  After this many retries, they are sent anyway. */
enum { RETRIES_MAX = 8 };

static void on_cancellation_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    (void)now_ms;
    (void)rc;
    struct cell_session *state = &c->session->cell_session;
    if (--state->cancellations == 0) {
        state->withheld = (struct lease_range){0};
    }
}

static const struct call_kind cancellation = {
    .overtakes = true, .must_arrive = true, .ended = on_cancellation_ended};

void late_copy_cancel(struct call *c)
{
    if (c->behind_moved == 0 || c->withdrawn == c->request.request || !session_alive(c->session)) {
        return;
    }
    struct wire_request request = request_for(OP_LOCK_CANCEL, /* name= */ NULL);
    request.cancel = c->request.request;
    struct call *cancel = call_new(c->engine, &cancellation, c->session, &request, NULL);
    if (cancel == NULL) {
        return;
    }
    struct cell_session *state = &c->session->cell_session;
    struct lease_range *withheld = &state->withheld;
    state->cancellations++;
    if (withheld->first == 0 || c->behind_moved < withheld->first) {
        withheld->first = c->behind_moved;
    }
    withheld->last = c->behind_moved > withheld->last ? c->behind_moved : withheld->last;
    c->withdrawn = c->request.request;
    call_begin(cancel, TIMER_NEVER);
}

void late_copy_on_moved(const struct call *c)
{
    for (struct call *later = name_fifo_next(c); later != NULL; later = name_fifo_next(later)) {
        if (later->session != c->session || !call_maybe_received(later)) {
            continue;
        }
        later->behind_moved = later->behind_moved != 0 ? later->behind_moved : c->request.request;
        if (later->maybe_executed) {
            late_copy_cancel(later);
        }
    }
}

bool late_copy_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    const bool is_undecided = reply->error == WIRE_UNKNOWN_OUTCOME && !reply->has_position;
    if (c->kind != &cancellation) {
        if (is_undecided) { /* For example, a follower has lost its connection to the master. */
            late_copy_cancel(c);
        }
        c->behind_moved = 0;
        return false;
    }
    if (c->retries >= RETRIES_MAX) {
        c->session->cell_session.withheld = (struct lease_range){0};
    } else if (is_undecided) {
        call_retry(c, now_ms); /* reply.c would end it. */
        return true;
    }
    return false;
}
