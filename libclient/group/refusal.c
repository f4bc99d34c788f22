/* SPDX-License-Identifier: Apache-2.0
 *
 * refusal.c -- retries a call after a cell has refused it with the error `moved` (another cell
 * stores the name) or `paused` (the name is temporarily unavailable).
 *
 * The cell stores `moved` as the final outcome of the request number, and so will never execute
 * that request.  The call therefore goes to the other cell as a new request.
 *
 * The cell doesn't store `paused`.  If an earlier attempt got no reply, that attempt may still
 * be executed, so the call then keeps its cell and its request number.
 *
 * The client acknowledges a paused command, because until then the cell pauses the session's later
 * commands, also those to other directories.  After `moved`, a sequential or stale read becomes
 * linearizable.
 */
#include "libclient/group/internal.h"

#include <stdlib.h>
#include <string.h>

enum {
    /* The client follows this many consecutive redirects without a backoff.  A longer chain
     * suggests that the cells are redirecting to each other. */
    HOPS_AT_ONCE = 2,
    PAUSE_MS_FIRST = 4, /* The first backoff, which doubles with each refusal. */
    /* The backoff stops doubling at this value, so that it adds at most this much to the time for
     * which a migrating directory is unavailable. */
    PAUSE_MS_SHORT = 32,
    /* The number of retries whose backoff is at most PAUSE_MS_SHORT.  Together these retries take
     * longer than a migration may, by default, pause the writes to a directory. */
    SHORT_PAUSES = 40,
    /* The backoff once a call has been refused more than SHORT_PAUSES times. */
    PAUSE_MS_LONG = 500,
    /* A refused call is normally retried only if there is time for the reply before its deadline.
     * This margin is added to the estimate of that time. */
    REPLY_MARGIN_MS = 10,
    ROUND_TRIP_MS_MAX = 250,
    /* The timeout of group.take, the request that completes a migration at its destination, in
     * multiples of the timeout for connecting. */
    TAKE_CONNECT_TIMES = 4,
};

uint64_t group_pause_ms(struct engine *e, uint32_t refusals)
{
    uint64_t ms = PAUSE_MS_FIRST;
    for (uint32_t i = 1; i < refusals && ms < PAUSE_MS_SHORT; i++) {
        ms *= 2;
    }
    ms = refusals > SHORT_PAUSES ? PAUSE_MS_LONG : ms;
    return random_between(&e->endpoints, ms / 2, ms);
}

/* ------------------------------------- completing a migration with group.take */

static void on_take_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    (void)now_ms;
    (void)rc;
    c->engine->in_group.take = NULL;
}

static const struct call_kind group_take = {.urgent = true, .ended = on_take_ended};

/* Sends group.take, which asks a migration's destination cell to start serving the directory.  The
 * ticket proves that the source cell has handed the directory over.  No call waits for the reply:
 * if group.take fails, the destination redirects calls back to the source, which supplies the
 * ticket again. */
static void take(struct engine *e, uint64_t now_ms, struct group_ticket ticket)
{
    if (e->in_group.take != NULL) {
        return;
    }
    struct wire_request request = request_for(OP_GROUP_TAKE, /* name= */ NULL);
    request.ticket = ticket;
    e->in_group.take =
        call_new(e, &group_take, /* session= */ NULL, &request, /* answer= */ NULL);
    if (e->in_group.take != NULL) {
        call_begin(e->in_group.take,
                   now_ms + TAKE_CONNECT_TIMES * (uint64_t)e->config.connect_ms);
    }
}

bool group_follow(struct engine *e, uint64_t now_ms, struct bytes name,
                  const struct wire_reply *reply)
{
    if (e->config.only_given || e->group == NULL) {
        return false;
    }
    group_note_epoch(e, reply->group_epoch);
    if (reply->cell == 0) {
        return true;
    }
    const struct group_map *map = group_map_of(e);
    const struct group_cell *cell = map == NULL ? NULL : group_cell_by_id(map, reply->cell);
    struct engine *to = cell == NULL ? NULL : group_engine_of_cell(e, cell);
    route_hint(to != NULL ? to : e, name, reply->cell);
    if (cell == NULL) {
        group_refresh_map(e);
    } else if (to != NULL && reply->ticket.number != 0) {
        take(to, now_ms, reply->ticket);
    }
    return true;
}

/* ----------------------------------------------------- retrying refused calls */

/* Ends a refused call instead of retrying it, if the program has cancelled or abandoned it or
 * is closing its session.  Returns whether the call was ended. */
static bool ends_here(struct call *c, uint64_t now_ms)
{
    const struct wire_reply none = {.method = c->request.method};
    if (c->cancelling) {
        call_fail(c, now_ms, LOCKD_E_CANCELLED, &none);
    } else if ((c->session != NULL && !session_usable(program_session(c->session)) &&
                c != c->session->closing) ||
               (c->request.method == OP_NODE_OPEN && c->handle == NULL)) {
        call_end(c, now_ms, LOCKD_E_CLOSED);
    } else {
        return false;
    }
    return true;
}

/* Counts a refusal and returns the backoff before the retry, with jitter to keep competing clients
 * apart.  A cross-cell transaction waits only as long as the master suggests, for two reasons.  The
 * master already increases that delay with each refusal.  Also, once a request has been refused
 * several times, the master briefly holds back competing requests, and a longer backoff would miss
 * that window. */
static uint64_t pause_after(struct call *c, const struct wire_reply *reply)
{
    const uint64_t half_ms = reply->retry_ms / 2;
    const uint64_t cells_ms =
        reply->retry_ms == 0 ? 0
                             : random_between(&c->engine->endpoints, reply->retry_ms - half_ms,
                                              reply->retry_ms + half_ms);
    c->refusals++;
    if (cells_ms > 0 && request_needs_twophase(&c->request)) {
        return cells_ms;
    }
    const uint64_t own_ms = group_pause_ms(c->engine, c->refusals);
    return cells_ms > own_ms ? cells_ms : own_ms;
}

/* Estimates how long the reply to the next attempt may take.  The estimate is the duration of the
 * last attempt, plus an equal allowance for delays, plus a fixed margin.  The allowance is at most
 * ROUND_TRIP_MS_MAX: a slower attempt was waiting for another transaction or cell, and the cell
 * limits such waits. */
static uint64_t reply_margin_ms(const struct call *c, uint64_t now_ms)
{
    const uint64_t took_ms = now_ms - c->sent_ms;
    return took_ms + (took_ms < ROUND_TRIP_MS_MAX ? took_ms : (uint64_t)ROUND_TRIP_MS_MAX) +
           REPLY_MARGIN_MS;
}

/* Without memory, a later error only lacks this text. */
static void keep_refusal(struct call *c, struct bytes message)
{
    free(c->last_refusal);
    c->last_refusal = message.size > 0 ? malloc(message.size + 1) : NULL;
    if (c->last_refusal != NULL) {
        memcpy(c->last_refusal, message.chars, message.size);
        c->last_refusal[message.size] = 0;
    }
}

void refusal_call_timed_out(struct call *c)
{
    if (c->state == CALL_SENT && c->refusals > 0 && c->last_refusal != NULL && c->answer != NULL &&
        c->answer->detail[0] == 0) {
        JOIN(c->answer->detail, "the last attempt got no answer in time; an earlier one: ",
             c->last_refusal);
    }
}

/* Schedules the retry of a refused call.  Skips the retry if its reply couldn't arrive before the
 * call's deadline, because an unanswered retry would leave the outcome unknown.  The call then
 * times out with the cell's reason for the refusal.  The retry is never skipped if the call must
 * reach the cell eventually, or may already have been executed. */
static void try_later(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    const uint64_t at_ms = now_ms + pause_after(c, reply);
    const uint64_t margin_ms = reply_margin_ms(c, now_ms);
    const bool continues = c->kind->must_arrive || c->maybe_executed;
    call_explain_refusal(c, reply->message);
    keep_refusal(c, reply->message);
    if (c->answer != NULL) {
        c->answer->public.epoch = reply->epoch; /* Shows the program that a master has answered. */
    }
    if (c->refusals > SHORT_PAUSES) {
        group_refresh_map(c->engine);
    }
    call_pause_until(c,
                     continues || at_ms + margin_ms < c->deadline_ms ? at_ms : c->deadline_ms);
}

/* Fails a call that was redirected to another cell, because the client is configured to use only
 * the endpoints that the program gave it. */
static void refuse_to_leave(struct call *c, uint64_t now_ms)
{
    static const char why[] = ENGINE_ONLY_GIVEN;
    const struct wire_reply reply = {.method = c->request.method,
                                     .error = WIRE_MOVED,
                                     .message = {.chars = why, .size = sizeof why - 1}};
    call_fail(c, now_ms, LOCKD_E_UNAVAILABLE, &reply);
}

void refusal_moved(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    late_copy_on_moved(c);
    call_detach(c);
    c->maybe_executed = false;
    call_acknowledge(c);
    location_on_refused(c);
    if (now_ms - c->sent_ms >= PAUSE_MS_LONG) {
        /* The cell took a long time to answer, for example because the call was waiting for a lock.
         * So this redirect comes from a new migration, and the backoff starts over. */
        c->refusals = c->hops = 0;
    }
    if (!group_follow(c->engine, now_ms, route_name(c), reply)) {
        if (!request_needs_twophase(&c->request) || !twophase_call_try_next_coordinator(c)) {
            refuse_to_leave(c, now_ms);
        } else if (!ends_here(c, now_ms)) {
            group_enqueue(c, /* front= */ false);
        }
        return;
    }
    if (ends_here(c, now_ms)) {
        return;
    }
    if (call_is_replica_read(c)) {
        /* Retry the read at the master, because a follower of the new cell might not have the
         * name yet. */
        call_require_master(c);
    }
    if (++c->hops <= HOPS_AT_ONCE &&
        group_engine_of_name(c->engine, route_name(c)) != c->engine) {
        group_enqueue(c, /* front= */ false);
    } else {
        try_later(c, now_ms, reply);
    }
}

/* Stops the session from sending commands for one round trip, but at most PAUSE_MS_SHORT, after the
 * error `paused`.  Once a cell has refused a command, it also refuses the later ones that are
 * already on their way, to keep them in order.  Each of those refusals has the same effect, so a
 * session that never stopped sending would be refused forever. */
static void keep_quiet(const struct call *c, uint64_t now_ms)
{
    if (c->session == NULL || !operation_is(c->request.method, OP_IS_COMMAND) ||
        request_needs_twophase(&c->request)) {
        return;
    }
    const uint64_t trip_ms = now_ms - c->sent_ms + 1;
    const uint64_t until_ms = now_ms + (trip_ms < PAUSE_MS_SHORT ? trip_ms : PAUSE_MS_SHORT);
    struct cell_session *state = &c->session->cell_session;
    state->quiet_until_ms = until_ms > state->quiet_until_ms ? until_ms : state->quiet_until_ms;
}

void refusal_paused(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    keep_quiet(c, now_ms);
    call_detach(c);
    c->hops = 0;
    if (!operation_is(c->request.method, OP_IS_COMMAND)) {
        c->maybe_executed = false;
    }
    if (!c->maybe_executed) {
        location_on_refused(c);
        if (ends_here(c, now_ms)) {
            return;
        }
    }
    if (stall_note_pause(c, now_ms, reply)) {
        stall_on_refused(c);
    }
    name_fifo_renumber(c, now_ms);
    try_later(c, now_ms, reply);
}

void refusal_withdrawn(struct call *c, uint64_t now_ms)
{
    call_detach(c);
    c->maybe_executed = false;
    call_acknowledge(c);
    location_on_refused(c);
    if (!ends_here(c, now_ms)) {
        group_enqueue(c, /* front= */ false);
    }
}
