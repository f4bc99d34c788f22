/* SPDX-License-Identifier: Apache-2.0
 *
 * update.c -- what a whole does about its parts: its state, anchors, and closing.
 *
 * The whole has the worst lease of the parts that matter.  While none does, it has the best
 * lease of all.  If that isn't renewed in time, it opens a part at another cell, an *anchor*.
 * So a session that holds nothing lives as long as any cell does.
 */
#include "libclient/group/internal.h"

enum {
    POLL_MS = 100,     /* Between updates of a whole that waits for a part or a connection. */
    LOOKUP_MS = 100,   /* Between searches for its holdings. */
    FALLBACK_MS = 500, /* Between attempts to open an anchor, each at another cell. */
};

static bool has_calls(const struct lockd_session *cs)
{
    return !list_empty(&cs->queue.unsent) || !list_empty(&cs->queue.sent) ||
           !list_empty(&cs->queue.paused);
}

/* ------------------------------------------------------------------- closing */

/* Whether a call besides the close itself is unfinished. */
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

/* The close doesn't wait for a cell in trouble at which nothing is left.  That part expires. */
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

/* -------------------------------------------------------------------- update */

/* The part whose lease is that of the whole.  NULL: none is open. */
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

/* Returns when the state changes by itself.  While a part is open, its timer sees to that. */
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

/* From when on the whole needs an anchor: after a KeepAlive is due, and before a lease is low.
 */
static uint64_t fallback_due_ms(const struct lockd_session *s)
{
    uint64_t due_ms = 0;
    FOR_EACH_CELL_SESSION(cs, s)
    {
        if (cell_session_is_essential(cs)) {
            return TIMER_NEVER;
        }
        const uint64_t at_ms = cs->renewed_ms + cs->lease_ms * 2 / 5;
        if (cs->state == LOCKD_SAFE && cell_of_engine(cs->engine) != NULL && at_ms > due_ms) {
            due_ms = at_ms;
        }
    }
    return due_ms;
}

/* A connected cell, else the home, else the next in turn.  NULL: all have a part. */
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

/* Gives up parts without a purpose that still try to open, or whose cell has left the group. */
static void drop_unused_cell_sessions(struct lockd_session *s, uint64_t now_ms)
{
    for (struct lockd_session *cs = cell_session_after(s, NULL), *next; cs != NULL; cs = next) {
        next = cell_session_after(s, cs);
        if ((cs->state != LOCKD_OPENING && cell_of_engine(cs->engine) != NULL) ||
            cell_session_is_essential(cs) || has_calls(cs) || is_destination(cs)) {
            continue;
        }
        /* If it only expired, a new master there would wait for its cache. */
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

/* Call it when there is no further cell to try.  If none lets this client in, the opening of the
 * session times out now. */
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

/* Returns when it must be called again. */
static uint64_t maintain_cell_sessions(struct lockd_session *s, uint64_t now_ms)
{
    while (!list_empty(&s->queue.unsent)) { /* No part could take them. */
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
        s->group_session.next_fallback_ms =
            now_ms + FALLBACK_MS; /* It was a session before the group began. */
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
