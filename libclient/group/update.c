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
    WATCH_MS = 100,  /* Between updates of a whole that waits for a part or a connection. */
    LOCATE_MS = 100, /* Between searches for its holdings. */
    ANCHOR_MS = 500, /* Between attempts to open an anchor, each at another cell. */
};

static bool has_calls(const struct lockd_session *p)
{
    return !list_empty(&p->queue.unsent) || !list_empty(&p->queue.sent) ||
           !list_empty(&p->queue.paused);
}

/* ------------------------------------------------------------------- closing */

/* Whether a call besides the close itself is unfinished. */
static bool has_other_calls(const struct lockd_session *p)
{
    const size_t own = p->cache.begin != NULL ? 4 : 2; /* With the KeepAlive and the cache's. */
    return p->outstanding > own;
}

/* The close doesn't wait for a cell in trouble at which nothing is left.  That part expires. */
static void close_parts(struct lockd_session *s, uint64_t now_ms)
{
    holdings_stop_locating(s);
    for (struct lockd_session *p = part_after(s, NULL), *next; p != NULL; p = next) {
        next = part_after(s, p);
        const bool has_begun =
            p->closing != NULL ||
            (p->state != LOCKD_OPENING &&
             session_begin_close(p, now_ms, TIMER_NEVER, /* answer= */ NULL));
        if (p->state == LOCKD_OPENING ||
            (has_begun && !part_matters(p) && !part_is_sound(p) && !has_other_calls(p))) {
            session_end(p, now_ms, LOCKD_CLOSED);
        }
    }
    if (list_empty(&s->whole.parts)) {
        call_end(s->closing, now_ms, s->whole.close_rc);
    }
}

/* -------------------------------------------------------------------- update */

/* The part whose lease is that of the whole.  NULL: none is open. */
static const struct lockd_session *deciding_part(const struct lockd_session *s,
                                                 enum lockd_state *ret_state)
{
    const struct lockd_session *worst = NULL, *best = NULL;
    enum lockd_state worst_state = LOCKD_SAFE, best_state = LOCKD_JEOPARDY;
    static_assert(LOCKD_SAFE < LOCKD_LEASE_LOW && LOCKD_LEASE_LOW < LOCKD_JEOPARDY, "by rank");
    FOR_EACH_PART(p, s)
    {
        if (p->state == LOCKD_OPENING) {
            continue;
        }
        best = best == NULL || p->valid_until_ms > best->valid_until_ms ? p : best;
        best_state = p->state < best_state ? p->state : best_state;
        if (part_matters(p)) {
            worst = worst == NULL || p->valid_until_ms < worst->valid_until_ms ? p : worst;
            worst_state = p->state > worst_state ? p->state : worst_state;
        }
    }
    *ret_state = worst != NULL ? worst_state : best_state;
    return worst != NULL ? worst : best;
}

static void promise(struct lockd_session *s, uint64_t now_ms, uint64_t until_ms)
{
    struct whole *whole = &s->whole;
    if (until_ms > whole->promised_ms && !whole->keeps_promise) {
        whole->promised_ms = until_ms;
        whole->promised_at_ms = now_ms;
    }
    s->valid_until_ms = until_ms < whole->promised_ms ? until_ms : whole->promised_ms;
}

/* Returns when the state changes by itself.  While a part is open, its timer sees to that. */
static uint64_t update_state(struct lockd_session *s, uint64_t now_ms)
{
    enum lockd_state state;
    const struct lockd_session *p = deciding_part(s, &state);
    if (p != NULL) {
        promise(s, now_ms, p->valid_until_ms);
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
    return p != NULL ? TIMER_NEVER : s->valid_until_ms + s->grace_ms;
}

/* From when on the whole needs an anchor: after a KeepAlive is due, and before a lease is low.
 */
static uint64_t anchor_due_ms(const struct lockd_session *s)
{
    uint64_t due_ms = 0;
    FOR_EACH_PART(p, s)
    {
        if (part_matters(p)) {
            return TIMER_NEVER;
        }
        const uint64_t at_ms = p->renewed_ms + p->lease_ms * 2 / 5;
        if (p->state == LOCKD_SAFE && cell_of_member(p->engine) != NULL && at_ms > due_ms) {
            due_ms = at_ms;
        }
    }
    return due_ms;
}

/* A connected cell, else the home, else the next in turn.  NULL: all have a part. */
static struct engine *choose_anchor(const struct lockd_session *s)
{
    struct group *g = s->engine->group;
    const struct group_map *map = group_map_of(g->home);
    for (uint32_t i = 0; map != NULL && i < members_count(g); i++) {
        struct engine *e = member_at(g, i);
        if (e->link.state == LINK_READY && cell_of_member(e) != NULL && part_at(s, e) == NULL) {
            return e;
        }
    }
    if (part_at(s, g->home) == NULL && (map == NULL || cell_of_member(g->home) != NULL)) {
        return g->home;
    }
    for (uint32_t i = 0; map != NULL && i < map->cells_count; i++) {
        struct engine *e =
            group_engine_of_cell(g->home, &map->cells[(g->turn + i) % map->cells_count]);
        if (e != NULL && part_at(s, e) == NULL) {
            return e;
        }
    }
    return NULL;
}

static bool is_partner(const struct lockd_session *p)
{
    const struct group_cell *cell = cell_of_member(p->engine);
    FOR_EACH_PART(other, p->part.whole)
    {
        if ((cell != NULL && other->part.wanted == cell->id) ||
            (other != p && (binding_reach(other) & set_of(p->engine)) != 0)) {
            return true;
        }
    }
    return false;
}

/* Gives up parts without a purpose that still try to open, or whose cell has left the group. */
static void drop_spare_parts(struct lockd_session *s, uint64_t now_ms)
{
    for (struct lockd_session *p = part_after(s, NULL), *next; p != NULL; p = next) {
        next = part_after(s, p);
        if ((p->state != LOCKD_OPENING && cell_of_member(p->engine) != NULL) ||
            part_matters(p) || has_calls(p) || is_partner(p)) {
            continue;
        }
        /* If it only expired, a new master there would wait for its cache. */
        if (!part_is_sound(p) ||
            !session_begin_close(p, now_ms, now_ms + p->engine->config.connect_ms,
                                 /* answer= */ NULL)) {
            session_end(p, now_ms, LOCKD_CLOSED);
        }
    }
}

static bool is_opening_parts(const struct lockd_session *s)
{
    FOR_EACH_PART(p, s)
    {
        if (p->state == LOCKD_OPENING) {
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
    FOR_EACH_PART(p, s)
    {
        refused = refused && engine_is_refused(p->engine);
    }
    if (refused && !list_empty(&s->whole.parts)) {
        s->opening->deadline_ms = now_ms;
        call_set_timer(s->opening);
    }
}

/* Returns when it must be called again. */
static uint64_t tend_parts(struct lockd_session *s, uint64_t now_ms)
{
    while (!list_empty(&s->queue.unsent)) { /* No part could take them. */
        call_retry(LIST_ELEMENT(s->queue.unsent.next, struct call, at), now_ms);
    }
    const bool binds = bindings_update(s, now_ms);
    if (s->whole.spread > 0 && now_ms >= s->whole.locate_ms) {
        s->whole.locate_ms = now_ms + LOCATE_MS;
        holdings_locate(s, now_ms);
    }
    uint64_t due_ms = anchor_due_ms(s);
    if (s->whole.anchor_ms == 0 && !list_empty(&s->whole.parts)) {
        s->whole.anchor_ms = now_ms + ANCHOR_MS; /* It was a session before the group began. */
    }
    if (now_ms < due_ms) {
        drop_spare_parts(s, now_ms);
    } else {
        if (now_ms >= s->whole.anchor_ms) {
            struct engine *e = choose_anchor(s);
            const bool is_made = e != NULL && part_for(s, e) != NULL;
            s->whole.anchor_ms = now_ms + (is_made ? ANCHOR_MS : WATCH_MS);
            if (e == NULL) {
                give_up_if_refused(s, now_ms);
            }
        }
        due_ms = s->whole.anchor_ms;
    }
    const bool watches = binds || s->whole.spread > 0 || is_opening_parts(s);
    return watches && now_ms + WATCH_MS < due_ms ? now_ms + WATCH_MS : due_ms;
}

void whole_update(struct lockd_session *s, uint64_t now_ms)
{
    uint64_t at_ms = now_ms + WATCH_MS;
    if (s->closing != NULL) {
        close_parts(s, now_ms);
    } else {
        at_ms = tend_parts(s, now_ms);
    }
    list_remove(&s->whole.touched);
    const uint64_t change_ms = session_alive(s) ? update_state(s, now_ms) : TIMER_NEVER;
    at_ms = change_ms < at_ms ? change_ms : at_ms;
    timers_set(&s->engine->timers, &s->timer, session_alive(s) ? at_ms : TIMER_NEVER);
}
