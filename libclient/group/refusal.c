/* SPDX-License-Identifier: Apache-2.0
 *
 * refusal.c -- what a call does after `moved` or `paused`.
 *
 * `moved` is an outcome: the cell has stored it for the request's number, and has executed no
 * attempt.  So the call goes to the other cell as a new request.
 *
 * `paused` isn't stored.  If an earlier attempt got no reply, that one may still be executed.
 * The call then stays with its cell and its number.
 */
#include "libclient/group/internal.h"

enum {
    HOPS_AT_ONCE = 2,    /* After more `moved` in a row, the cells may point at each other. */
    PAUSE_MS_FIRST = 4,  /* Doubles. */
    PAUSE_MS_SHORT = 32, /* A move stops writes for this long at most beyond its own time. */
    SHORT_PAUSES = 40,   /* They outlast the longest time for which a directory is frozen. */
    PAUSE_MS_LONG = 500,
    REPLY_MARGIN_MS = 10, /* Besides two round trips, for the reply to the last attempt. */
    ROUND_TRIP_MS_MAX = 250,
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

/* ---------------------------------------------------------------------- take */

static void on_take_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    (void)now_ms;
    (void)rc;
    c->engine->in_group.take = NULL;
}

static const struct call_kind group_take = {.urgent = true, .ended = on_take_ended};

/* Nothing waits for the reply.  If the cell doesn't have the name afterwards, it sends the call
 * back, and the old cell repeats the ticket. */
static void take(struct engine *e, uint64_t now_ms, struct wire_ticket ticket)
{
    if (e->in_group.take != NULL) {
        return;
    }
    struct wire_request request = request_for(OP_GROUP_TAKE, /* name= */ NULL);
    request.ticket = ticket;
    e->in_group.take =
        call_new(e, &group_take, /* session= */ NULL, &request, /* answer= */ NULL);
    if (e->in_group.take != NULL) {
        call_begin(e->in_group.take, now_ms + 4 * (uint64_t)e->config.connect_ms);
    }
}

bool group_follow(struct engine *e, uint64_t now_ms, struct wire_text name,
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

/* --------------------------------------------------------------------- calls */

/* Ends a call that wasn't executed, if the program doesn't want it any more. */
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

/* The jitter keeps competing clients apart.  For a transaction between cells, the master makes
 * the pause grow.  It also keeps the names free for a client that has lost several times, which
 * a longer pause of the client's own would miss. */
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

/* How long the reply to another attempt may take.  If this one took long, it has waited for a
 * reservation or another cell, and the cell limits that time. */
static uint64_t reply_margin_ms(const struct call *c, uint64_t now_ms)
{
    const uint64_t took_ms = now_ms - c->sent_ms;
    return took_ms + (took_ms < ROUND_TRIP_MS_MAX ? took_ms : (uint64_t)ROUND_TRIP_MS_MAX) +
           REPLY_MARGIN_MS;
}

/* An attempt that is unanswered at the deadline would make the outcome unknown.  So the call
 * rather ends with the cell's reason. */
static void try_later(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    const uint64_t at_ms = now_ms + pause_after(c, reply);
    const uint64_t margin_ms = reply_margin_ms(c, now_ms);
    const bool continues = c->kind->must_arrive || c->maybe_executed;
    call_explain_refusal(c, reply->message);
    if (c->refusals > SHORT_PAUSES) {
        group_refresh_map(c->engine);
    }
    call_pause_until(c,
                     continues || at_ms + margin_ms < c->deadline_ms ? at_ms : c->deadline_ms);
}

static void refuse_to_leave(struct call *c, uint64_t now_ms)
{
    static const char why[] = "another cell of the group has this name, and this client may "
                              "only use the endpoints that it was given; allow it others, or "
                              "give it those of that cell";
    const struct wire_reply reply = {.method = c->request.method,
                                     .error = WIRE_MOVED,
                                     .message = {.data = why, .size = sizeof why - 1}};
    call_fail(c, now_ms, LOCKD_E_UNAVAILABLE, &reply);
}

void refusal_moved(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    call_detach(c);
    c->maybe_executed = false;
    call_acknowledge(c);
    location_on_refused(c);
    if (now_ms - c->sent_ms >= PAUSE_MS_LONG) {
        c->refusals = c->hops = 0; /* It has waited for a lock, and this is another move. */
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
        call_require_master(c); /* Another follower might not have the name yet. */
    }
    if (++c->hops <= HOPS_AT_ONCE &&
        group_engine_of_name(c->engine, route_name(c)) != c->engine) {
        group_enqueue(c, /* front= */ false);
    } else {
        try_later(c, now_ms, reply);
    }
}

/* The cell also pauses each command that was sent before this refusal arrived, and then each
 * that is sent before theirs arrive.  So a busy session is quiet for a round trip, which ends
 * the chain. */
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
    name_fifo_renumber(c, now_ms);
    try_later(c, now_ms, reply);
}
