/* SPDX-License-Identifier: Apache-2.0
 *
 * group_session.c -- the group session: the program's session in a group of cells.
 *
 * The group session owns the locks and handles, a single counter for their ids, and the state that
 * the program sees.  It sends nothing itself.  For each cell that it uses it has a per-cell session
 * (cell_session.c), and session_update.c derives its lease from theirs.
 *
 * A session that was opened before the client discovered the group is converted in place, so
 * the program's pointer stays valid.
 */
#include "libclient/group/internal.h"

#include <stdlib.h>

void group_session_set_dirty(struct lockd_session *s)
{
    if (session_alive(s) && !list_linked(&s->group_session.dirty)) {
        list_push_back(&s->engine->group->dirty, &s->group_session.dirty);
    }
}

/* Marks a session as a group session and adds it to the group's list. */
static void register_group_session(struct lockd_session *s)
{
    struct group *g = s->engine->group;
    s->is_group_session = true;
    list_push_back(&g->group_sessions, &s->at);
    g->group_sessions_count++;
    group_session_set_dirty(s);
}

/* Handles the timeout of a call that opens or closes a group session.  The call takes its result
 * and error text from the underlying per-cell sessions. */
static void on_local_call_deadline(struct call *c, uint64_t now_ms)
{
    const struct lockd_session *s = c->session;
    enum lockd_rc rc = LOCKD_E_UNAVAILABLE;
    FOR_EACH_CELL_SESSION(cs, s)
    {
        const struct call *own = c == s->opening ? cs->opening : cs->closing;
        const char *why = cs->engine->trouble;
        rc = own != NULL ? call_abandoned_rc(own, rc) : rc;
        /* Normally the last cell's error text is reported.  But the program may have connected to
         * the local socket of a follower.  The errors at other cells are then only consequences of
         * the first cell's error, so keep the first error text. */
        const bool keeps = c->answer != NULL && c->answer->detail[0] != 0 &&
                           endpoints_is_local(&s->engine->endpoints);
        if (c->answer != NULL && why[0] != 0 && !keeps) {
            answer_detail(c->answer, (struct bytes){.chars = why, .size = strlen(why)});
        }
    }
    call_end(c, now_ms, rc);
}

static const struct call_kind group_session_opening = {
    .upkeep = true, .timed_out = on_local_call_deadline, .ended = session_open_ended};
static const struct call_kind group_session_closing = {
    .upkeep = true, .timed_out = on_local_call_deadline, .ended = session_close_ended};

/* Creates the call that represents the opening or closing of a group session.  The call is
 * never sent; it only holds the program's answer and deadline.  Returns NULL if out of
 * memory. */
static struct call *new_local_call(struct lockd_session *s, const struct call_kind *kind,
                                   uint64_t deadline_ms, struct answer *answer)
{
    const struct wire_request none = request_for(OP_SESSION_KEEPALIVE, /* name= */ NULL);
    struct call *c = call_new(s->engine, kind, s, &none, answer);
    if (c != NULL) {
        c->deadline_ms = deadline_ms;
        call_set_timer(c);
    }
    return c;
}

struct lockd_session *group_session_open(struct engine *entry_engine, uint64_t deadline_ms,
                                         const struct lockd_session_options *options,
                                         uint32_t lease_ms, struct answer *answer)
{
    struct lockd_session *s = session_alloc(entry_engine, lease_ms, options);
    if (s == NULL) {
        return NULL;
    }
    register_group_session(s);
    s->opening = new_local_call(s, &group_session_opening, deadline_ms, answer);
    if (s->opening == NULL) {
        session_destroy(s, /* now_ms= */ 0);
        return NULL;
    }
    return s;
}

void group_session_on_end(struct lockd_session *s, uint64_t now_ms)
{
    list_remove(&s->group_session.dirty);
    locations_stop_lookups(s);
    if (s->closing != NULL) {
        call_end(s->closing, now_ms, LOCKD_E_UNKNOWN);
    }
    for (struct lockd_session *cs; (cs = cell_session_after(s, NULL)) != NULL;) {
        session_end(cs, now_ms, s->state);
    }
}

void group_session_on_destroy(struct lockd_session *s)
{
    for (struct id_copy *copy = s->group_session.ids, *next; copy != NULL; copy = next) {
        next = copy->next;
        free(copy);
    }
    unapplied_disown(s->engine->group, s);
    s->engine->group->group_sessions_count--;
}

size_t group_sessions_count(const struct engine *entry_engine)
{
    return entry_engine->group->group_sessions_count;
}

/* ------------------------ converting an ordinary session into a group session */

/* Makes a call belong to the per-cell session `cs`.  Accepts NULL for the call. */
static void hand_over_call(struct call *c, struct lockd_session *cs)
{
    if (c != NULL) {
        c->queue = c->queue == &c->session->queue ? &cs->queue : c->queue;
        c->session = cs;
    }
}

static void hand_over_calls(struct list *from, struct list *to, struct lockd_session *cs)
{
    list_splice(to, from);
    for (struct list *at = to->next; at != to; at = at->next) {
        hand_over_call(LIST_ELEMENT(at, struct call, at), cs);
    }
}

static void hand_over_lease(struct lockd_session *s, struct lockd_session *cs)
{
    cs->state = s->state;
    cs->id = s->id;
    memcpy(cs->id_text, s->id_text, sizeof cs->id_text);
    memcpy(cs->secret, s->secret, sizeof cs->secret);
    cs->lease_ms = s->lease_ms;
    cs->grace_ms = s->grace_ms;
    cs->renewed_ms = s->renewed_ms;
    cs->renewed_link = s->renewed_link;
    cs->valid_until_ms = s->valid_until_ms;
    cs->doubted_ms = s->doubted_ms;
    cs->doubted_until_ms = s->doubted_until_ms;
    cs->next_keepalive_ms = s->next_keepalive_ms;
}

/* Moves the lease, request numbers, cache and calls of session `s` to the new per-cell session
 * `cs`, which replaces `s` among the sessions of that cell. */
static void hand_over(struct lockd_session *s, struct lockd_session *cs)
{
    hand_over_lease(s, cs);
    cs->last_request = s->last_request;
    cs->outstanding = s->outstanding;
    cs->acks = s->acks;
    cs->opening = s->opening;
    cs->closing = s->closing;
    cs->keepalive = s->keepalive;
    cs->cache = s->cache;
    cs->queue.in_flight = s->queue.in_flight;
    list_init(&cs->cache.at);
    list_push_back(&s->cache.at, &cs->cache.at);
    list_remove(&s->cache.at);
    list_push_back(&s->at, &cs->at);
    list_remove(&s->at);
    list_remove(&s->queue.runnable);
    hand_over_calls(&s->queue.sent, &cs->queue.sent, cs);
    hand_over_calls(&s->queue.paused, &cs->queue.paused, cs);
    hand_over_calls(&s->queue.unsent, &cs->queue.unsent, cs);
    struct call *const others[] = {cs->opening, cs->keepalive, cs->cache.begin, cs->cache.ack};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        hand_over_call(others[i], cs);
    }
    s->outstanding = s->queue.in_flight = 0;
    s->acks = (struct acks){.floor = 0};
    s->opening = s->closing = s->keepalive = NULL;
    s->cache = (struct cache){.begin = NULL};
    list_init(&s->cache.at);
    call_queue_wake(cs->engine, &cs->queue);
}

/* Moves the program's pending open or close from a per-cell session to the group session `s`.
 * Creates a call in `*ret_own`, and transfers to it the deadline of the call `from` and the
 * `answer` in which the program receives the result.  Does nothing if `from` is NULL.  Returns
 * false if out of memory. */
static bool take_answer(struct lockd_session *s, const struct call_kind *kind,
                        struct call *from, struct call **ret_own)
{
    if (from == NULL) {
        return true;
    }
    *ret_own = new_local_call(s, kind, from->deadline_ms, from->answer);
    if (*ret_own == NULL) {
        return false;
    }
    from->answer = NULL;
    from->deadline_ms = TIMER_NEVER;
    call_set_timer(from);
    return true;
}

/* Each session keeps its commands in order with one FIFO for each top-level name.  This function
 * adds `calls`, which began before the client discovered the group, to those FIFOs.  It skips
 * blocking acquires that the cell may already have received.  Returns false if out of memory. */
static bool join_fifos(const struct list *calls)
{
    for (struct list *at = calls->next; at != calls; at = at->next) {
        struct call *c = LIST_ELEMENT(at, struct call, at);
        if (!group_prepare(c)) {
            return false;
        }
        if (c->fifo_entries != NULL && !(c->waits && call_maybe_received(c))) {
            name_fifo_join(c);
        }
    }
    return true;
}

void group_session_convert(struct lockd_session *s, uint64_t now_ms)
{
    struct lockd_session *cs =
        session_alloc(s->engine, s->requested_lease_ms, /* options= */ NULL);
    if (cs == NULL) {
        session_end(s, now_ms, LOCKD_EXPIRED);
        return;
    }
    hand_over(s, cs);
    const bool has_memory = deletions_join_group(s, cs);
    s->group_session.reported_until_ms = s->valid_until_ms;
    s->group_session.reported_at_ms = now_ms;
    register_group_session(s);
    cell_session_attach(s, cs);
    session_set_timer(cs);
    locations_init(s);
    if (!has_memory || !take_answer(s, &group_session_opening, cs->opening, &s->opening) ||
        !take_answer(s, &group_session_closing, cs->closing, &s->closing) ||
        !join_fifos(&cs->queue.sent) || !join_fifos(&cs->queue.paused) ||
        !join_fifos(&cs->queue.unsent)) {
        session_end(s, now_ms, LOCKD_EXPIRED);
    }
}

/* ---------------------------------------------------- closing a group session */

bool group_session_close(struct lockd_session *s, uint64_t deadline_ms, struct answer *answer)
{
    s->closing = new_local_call(s, &group_session_closing, deadline_ms, answer);
    group_session_set_dirty(s);
    return s->closing != NULL;
}

/* -------------------------------------------------------- the per-cell caches */

struct lockd_session *group_session_cache_of(struct lockd_session *s, struct bytes name)
{
    return cell_session_at(s, group_engine_of_name(s->engine, name));
}

uint64_t group_session_cache_until_ms(const struct lockd_session *s)
{
    uint64_t until_ms = engine_session_valid_until_ms(s);
    FOR_EACH_CELL_SESSION(cs, s)
    {
        if (cs->cache.table.names.count > 0 && engine_cache_until_ms(cs) < until_ms) {
            until_ms = engine_cache_until_ms(cs);
        }
    }
    return until_ms;
}
