/* SPDX-License-Identifier: Apache-2.0
 *
 * session_update.c -- derives a group session's lease and state from its per-cell sessions, and
 * opens and closes these as needed.
 *
 * The program's lease is the shortest among the per-cell sessions that a lock or an ephemeral
 * handle depends on.  If there is no such session, it is the longest lease of all.  If even
 * that lease isn't renewed in time, the client opens a *fallback session* at another cell.  A
 * group session that holds nothing therefore lives as long as any cell is reachable.
 */
#include "libclient/group/internal.h"

enum {
    /* A group session consists of ordinary sessions in single cells.  While it waits for one of
     * those sessions or for a connection, the client updates it at this interval. */
    POLL_MS = 100,
    LOOKUP_MS = 100, /* Interval between attempts to find the cell that has a lock or handle. */
    /* If none of a group session's cells responds, the client tries to keep it alive by opening a
     * session at another cell.  This is the interval between attempts, each of which tries a
     * different cell. */
    FALLBACK_MS = 500,
    /* A lease counts as overdue for renewal when this percentage of it has passed. */
    OVERDUE_PERCENT = 40,
};

static bool has_calls(const struct lockd_session *cs)
{
    return !list_empty(&cs->queue.unsent) || !list_empty(&cs->queue.sent) ||
           !list_empty(&cs->queue.paused);
}

/* ---------------------------------------------------- closing a group session */

/* Returns whether a per-cell session that is being closed still has unfinished calls.  The close
 * request doesn't count, nor do the session's internal calls for its lease and its cache. */
static bool has_other_calls(const struct lockd_session *cs)
{
    const struct call *const own[] = {cs->closing, cs->keepalive, cs->cache.begin,
                                      cs->cache.ack};
    size_t own_count = 0;
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
        own_count += own[i] != NULL ? 1 : 0;
    }
    return cs->outstanding > own_count;
}

/* Closes all per-cell sessions, and completes the group session's close when none is left.
 * Doesn't wait for an unreachable cell at which the session holds nothing and has no calls; the
 * session there is left to expire. */
static void close_cell_sessions(struct lockd_session *s, uint64_t now_ms)
{
    locations_stop_lookups(s);
    for (struct lockd_session *cs = cell_session_after(s, NULL), *next; cs != NULL; cs = next) {
        next = cell_session_after(s, cs);
        const bool has_begun =
            cs->closing != NULL ||
            (cs->state != LOCKD_OPENING &&
             session_begin_close(cs, now_ms, TIMER_NEVER, /* answer= */ NULL));
        if (cs->state == LOCKD_OPENING ||
            (has_begun && !cell_session_is_essential(cs) && !cell_session_is_healthy(cs) &&
             !has_other_calls(cs))) {
            session_end(cs, now_ms, LOCKD_CLOSED);
        }
    }
    if (list_empty(&s->group_session.cell_sessions)) {
        call_end(s->closing, now_ms, s->group_session.close_rc);
    }
}

/* ---------------------------------- the lease and state that the program sees */

/* Returns the per-cell session that determines the group session's lease.  Among the sessions that
 * a lock or handle depends on, that is the one with the shortest lease.  If there are none, it is
 * the session with the longest lease.  Stores the group session's state in `ret_state`.  Returns
 * NULL if no per-cell session is open. */
static const struct lockd_session *lease_source(const struct lockd_session *s,
                                                enum lockd_state *ret_state)
{
    const struct lockd_session *worst = NULL, *best = NULL;
    enum lockd_state worst_state = LOCKD_SAFE, best_state = LOCKD_JEOPARDY;
    static_assert(LOCKD_SAFE < LOCKD_LEASE_LOW && LOCKD_LEASE_LOW < LOCKD_JEOPARDY, "by rank");
    FOR_EACH_CELL_SESSION(cs, s)
    {
        if (cs->state == LOCKD_OPENING) {
            continue;
        }
        best = best == NULL || cs->valid_until_ms > best->valid_until_ms ? cs : best;
        best_state = cs->state < best_state ? cs->state : best_state;
        if (cell_session_is_essential(cs)) {
            worst = worst == NULL || cs->valid_until_ms < worst->valid_until_ms ? cs : worst;
            worst_state = cs->state > worst_state ? cs->state : worst_state;
        }
    }
    *ret_state = worst != NULL ? worst_state : best_state;
    return worst != NULL ? worst : best;
}

/* Sets the lease expiry time that the program sees, and remembers the highest value reported so
 * far.  While `lease_capped` is set, the expiry time can't exceed that value. */
static void report_lease(struct lockd_session *s, uint64_t now_ms, uint64_t until_ms)
{
    struct group_session *state = &s->group_session;
    if (until_ms > state->reported_until_ms && !state->lease_capped) {
        state->reported_until_ms = until_ms;
        state->reported_at_ms = now_ms;
    }
    s->valid_until_ms =
        until_ms < state->reported_until_ms ? until_ms : state->reported_until_ms;
}

/* Updates the group session's lease and state.  Returns the time at which the state must be
 * checked again, or TIMER_NEVER while a per-cell session is open, since that session's timer
 * triggers the updates. */
static uint64_t update_state(struct lockd_session *s, uint64_t now_ms)
{
    enum lockd_state state;
    const struct lockd_session *cs = lease_source(s, &state);
    if (cs != NULL) {
        report_lease(s, now_ms, cs->valid_until_ms);
    } else if (s->state == LOCKD_OPENING) {
        return TIMER_NEVER;
    } else if (now_ms >= s->valid_until_ms + s->grace_ms) {
        session_end(s, now_ms, LOCKD_EXPIRED);
        return TIMER_NEVER;
    } else if (now_ms < s->valid_until_ms) {
        return s->valid_until_ms;
    }
    if (s->state == LOCKD_SAFE && state == LOCKD_JEOPARDY) {
        session_set_state(s, LOCKD_LEASE_LOW);
    }
    session_set_state(s, state);
    return cs != NULL ? TIMER_NEVER : s->valid_until_ms + s->grace_ms;
}

/* Returns the time at which the group session must open a session at another cell to stay alive.
 * That is when all its leases are overdue for renewal, which is well before the last one expires.
 * Returns TIMER_NEVER if a lock or handle depends on one of its per-cell sessions, because a new
 * session couldn't replace that one. */
static uint64_t fallback_due_ms(const struct lockd_session *s)
{
    uint64_t due_ms = 0;
    FOR_EACH_CELL_SESSION(cs, s)
    {
        if (cell_session_is_essential(cs)) {
            return TIMER_NEVER;
        }
        const uint64_t at_ms = cs->renewed_ms + cs->lease_ms * OVERDUE_PERCENT / 100;
        if (cs->state == LOCKD_SAFE && cell_of_engine(cs->engine) != NULL && at_ms > due_ms) {
            due_ms = at_ms;
        }
    }
    return due_ms;
}

/* Chooses the cell for an additional session that keeps the group session alive.  Prefers a
 * connected cell, then the cell whose endpoints the program gave, then any other.  Returns NULL if
 * the group session already has a session at every cell. */
static struct engine *choose_fallback_engine(const struct lockd_session *s)
{
    struct group *g = s->engine->group;
    const struct group_map *map = group_map_of(g->entry_engine);
    for (uint32_t i = 0; map != NULL && i < group_engines_count(g); i++) {
        struct engine *e = group_engine_at(g, i);
        if (e->link.state == LINK_READY && cell_of_engine(e) != NULL &&
            cell_session_at(s, e) == NULL) {
            return e;
        }
    }
    if (cell_session_at(s, g->entry_engine) == NULL &&
        (map == NULL || cell_of_engine(g->entry_engine) != NULL)) {
        return g->entry_engine;
    }
    for (uint32_t i = 0; map != NULL && i < map->cells_count; i++) {
        struct engine *e = group_engine_of_cell(
            g->entry_engine, &map->cells[(g->round_robin + i) % map->cells_count]);
        if (e != NULL && cell_session_at(s, e) == NULL) {
            return e;
        }
    }
    return NULL;
}

/* Returns whether a migration may need this per-cell session.  That is so if it may inherit locks
 * from the client's session at another cell, or if another cell has asked the client to have a
 * session here. */
static bool is_destination(const struct lockd_session *cs)
{
    const struct group_cell *cell = cell_of_engine(cs->engine);
    FOR_EACH_CELL_SESSION(other, cs->cell_session.parent)
    {
        if ((cell != NULL && other->cell_session.requested_cell == cell->id) ||
            (other != cs && (binding_reachable_cells(other) & cell_bit(cs->engine)) != 0)) {
            return true;
        }
    }
    return false;
}

/* Ends the unused per-cell sessions that are still trying to open, or whose cell has left the
 * group. */
static void drop_unused_cell_sessions(struct lockd_session *s, uint64_t now_ms)
{
    for (struct lockd_session *cs = cell_session_after(s, NULL), *next; cs != NULL; cs = next) {
        next = cell_session_after(s, cs);
        if ((cs->state != LOCKD_OPENING && cell_of_engine(cs->engine) != NULL) ||
            cell_session_is_essential(cs) || has_calls(cs) || is_destination(cs)) {
            continue;
        }
        /* Close the session properly if possible.  If it were left to expire, then after a
         * fail-over the cell's new master would hold up writes until the session's cached data had
         * expired. */
        if (!cell_session_is_healthy(cs) ||
            !session_begin_close(cs, now_ms, now_ms + cs->engine->config.connect_ms,
                                 /* answer= */ NULL)) {
            session_end(cs, now_ms, LOCKD_CLOSED);
        }
    }
}

static bool has_opening_cell_session(const struct lockd_session *s)
{
    FOR_EACH_CELL_SESSION(cs, s)
    {
        if (cs->state == LOCKD_OPENING) {
            return true;
        }
    }
    return false;
}

/* Stops trying to open a group session if every cell has failed for a reason that retrying can't
 * fix, such as an untrusted certificate.  It does so by making the open call time out at once.
 * Call this function when no cell is left to try. */
static void give_up_if_refused(struct lockd_session *s, uint64_t now_ms)
{
    bool refused = s->opening != NULL && s->opening->deadline_ms != TIMER_NEVER;
    FOR_EACH_CELL_SESSION(cs, s)
    {
        refused = refused && engine_is_refused(cs->engine);
    }
    if (refused && !list_empty(&s->group_session.cell_sessions)) {
        s->opening->deadline_ms = now_ms;
        call_set_timer(s->opening);
    }
}

/* Does the periodic work of an open group session, and returns when it must run again.  Retries the
 * calls for which no per-cell session could be created.  Tells cells which sessions inherit
 * migrating locks, and finds out where locks have migrated.  If all leases are overdue for renewal,
 * opens a session at another cell to stay alive.  Otherwise drops unused sessions. */
static uint64_t maintain_cell_sessions(struct lockd_session *s, uint64_t now_ms)
{
    /* Retry the calls for which no session could be created at their cell.  Only such calls wait in
     * the queue of `s` itself. */
    while (!list_empty(&s->queue.unsent)) {
        call_retry(LIST_ELEMENT(s->queue.unsent.next, struct call, at), now_ms);
    }
    const bool binds = bindings_update(s, now_ms);
    if (s->group_session.ambiguous_locations > 0 && now_ms >= s->group_session.next_lookup_ms) {
        s->group_session.next_lookup_ms = now_ms + LOOKUP_MS;
        locations_look_up(s, now_ms);
    }
    uint64_t due_ms = fallback_due_ms(s);
    if (s->group_session.next_fallback_ms == 0 &&
        !list_empty(&s->group_session.cell_sessions)) {
        /* The session was opened before the client learned that its cell is part of a group.  Give
         * that cell FALLBACK_MS to respond before trying to open a session at another cell. */
        s->group_session.next_fallback_ms = now_ms + FALLBACK_MS;
    }
    if (now_ms < due_ms) {
        drop_unused_cell_sessions(s, now_ms);
    } else {
        if (now_ms >= s->group_session.next_fallback_ms) {
            struct engine *e = choose_fallback_engine(s);
            const bool is_made = e != NULL && cell_session_ensure(s, e) != NULL;
            s->group_session.next_fallback_ms = now_ms + (is_made ? FALLBACK_MS : POLL_MS);
            if (e == NULL) {
                give_up_if_refused(s, now_ms);
            }
        }
        due_ms = s->group_session.next_fallback_ms;
    }
    const bool polls =
        binds || s->group_session.ambiguous_locations > 0 || has_opening_cell_session(s);
    return polls && now_ms + POLL_MS < due_ms ? now_ms + POLL_MS : due_ms;
}

void group_session_update(struct lockd_session *s, uint64_t now_ms)
{
    uint64_t at_ms = now_ms + POLL_MS;
    if (s->closing != NULL) {
        close_cell_sessions(s, now_ms);
    } else {
        at_ms = maintain_cell_sessions(s, now_ms);
    }
    list_remove(&s->group_session.dirty);
    const uint64_t change_ms = session_alive(s) ? update_state(s, now_ms) : TIMER_NEVER;
    at_ms = change_ms < at_ms ? change_ms : at_ms;
    timers_set(&s->engine->timers, &s->timer, session_alive(s) ? at_ms : TIMER_NEVER);
}
