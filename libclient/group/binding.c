/* SPDX-License-Identifier: Apache-2.0
 *
 * binding.c -- telling a cell which part takes over if a directory moves.
 *
 * Before a directory moves, its cell requests that each session with something in it be bound
 * to a session at the new cell, its partner.  The client opens that part and sends
 * session.bind.  A binding counts from when that request is made until the cell has confirmed
 * another.  In this time, whatever the part holds may pass to the partner without notice.
 *
 * The client ends a binding when the cell no longer requests it.  It also ends it when the
 * partner's cell is in trouble, so that the locks that haven't moved don't depend on that cell.
 *
 * The program may rely on a lock until the time that it has last read, which came from the old
 * cell's lease.  So a binding begins only when the partner's lease lasts as long.
 */
#include "libclient/group/internal.h"

enum {
    /* After a request for a binding, the paused call gets this time to come again.  Until it
     * has, KeepAlives show no need for the binding. */
    REQUEST_LASTS_MS = 250,
};

static uint64_t bound_set(const struct lockd_session *p)
{
    return p->part.partner_set | p->part.bind_set;
}

bool binding_exists(const struct lockd_session *p)
{
    return bound_set(p) != 0;
}

uint64_t binding_reach(const struct lockd_session *p)
{
    uint64_t reach = set_of(p->engine) | bound_set(p);
    for (uint64_t before = set_of(p->engine); before != reach;) {
        before = reach;
        FOR_EACH_PART(other, p->part.whole)
        {
            reach |= (reach & set_of(other->engine)) != 0 ? bound_set(other) : 0;
        }
    }
    return reach;
}

bool binding_dangles(const struct lockd_session *p)
{
    const uint64_t reach = binding_reach(p);
    FOR_EACH_PART(other, p->part.whole)
    {
        if (other->part.dangling && (reach & set_of(other->engine)) != 0) {
            return true;
        }
    }
    return false;
}

void bindings_part_ended(struct lockd_session *p)
{
    FOR_EACH_PART(other, p->part.whole)
    {
        other->part.dangling |= (bound_set(other) & set_of(p->engine)) != 0;
    }
}

void binding_requested(struct call *c, uint64_t now_ms, uint64_t cell)
{
    struct lockd_session *p = c->session;
    if (p == NULL || p->part.whole == NULL || c->engine->config.only_given ||
        (cell == 0 &&
         (p->part.wanted == 0 || c->sent_ms < p->part.wanted_ms + REQUEST_LASTS_MS))) {
        return;
    }
    p->part.wanted = cell;
    if (c->request.method != OP_SESSION_KEEPALIVE) {
        p->part.wanted_ms = now_ms;
    }
    const struct group_map *map = group_map_of(c->engine);
    if (cell != 0 && (map == NULL || group_cell_by_id(map, cell) == NULL)) {
        group_doubt_map(c->engine);
    }
    whole_touch(p->part.whole);
}

/* ---------------------------------------------------------------- session.bind */

/* Whether the part's partner is still a part of the whole. */
static bool partner_lives(const struct lockd_session *p)
{
    FOR_EACH_PART(other, p->part.whole)
    {
        if (set_of(other->engine) == p->part.partner_set) {
            return other->id == p->part.partner;
        }
    }
    return false;
}

static void on_bind_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    struct lockd_session *p = c->session, *s = p->part.whole;
    p->part.bind = NULL;
    if (!session_alive(p)) {
        return;
    }
    if (rc == LOCKD_OK) {
        p->part.partner = c->request.partner;
        p->part.partner_cell = c->request.cell;
        p->part.partner_set = p->part.bind_set;
    } else {
        p->part.wanted = 0;
        p->part.bind_ms = now_ms + REQUEST_LASTS_MS;
    }
    p->part.bind_set = 0;
    p->part.dangling = p->part.partner != 0 && !partner_lives(p);
    s->whole.bindings++;
    s->whole.locate_ms = 0;
    whole_touch(s);
}

static const struct call_kind session_bind = {
    .overtakes = true, .must_arrive = true, .ended = on_bind_ended};

/* `partner` NULL: ends the binding. */
static void bind(struct lockd_session *p, const struct lockd_session *partner)
{
    struct wire_request request = request_for(OP_SESSION_BIND, /* name= */ NULL);
    request.cell = partner != NULL ? p->part.wanted : 0;
    request.partner = partner != NULL ? partner->id : 0;
    p->part.bind = call_new(p->engine, &session_bind, p, &request, /* answer= */ NULL);
    if (p->part.bind == NULL) {
        return;
    }
    if (partner != NULL) {
        p->part.bind_set = set_of(partner->engine);
        p->part.was_bound = true;
        p->part.whole->whole.bindings++;
        holdings_spread(p);
    }
    call_begin(p->part.bind, TIMER_NEVER);
}

/* Opens it if necessary.  NULL: the part isn't to be bound now. */
static const struct lockd_session *choose_partner(struct lockd_session *p)
{
    const struct group_map *map = group_map_of(p->engine);
    const struct group_cell *cell = map == NULL ? NULL : group_cell_by_id(map, p->part.wanted);
    struct engine *e = cell == NULL ? NULL : group_engine_of_cell(p->engine, cell);
    const struct lockd_session *partner =
        e == NULL || e == p->engine ? NULL : part_for(p->part.whole, e);
    const bool is_fit = partner != NULL && part_is_sound(partner) && session_usable(partner) &&
                        !binding_dangles(partner);
    return is_fit ? partner : NULL;
}

/* Whether all leases in the partner's reach last as long as the program may rely on what `p`
 * holds.  Renews those that don't. */
static bool covers_promise(const struct lockd_session *p, const struct lockd_session *partner)
{
    struct whole *whole = &p->part.whole->whole;
    const uint64_t reach =
        p->part.holdings > 0 ? binding_reach(partner) & ~set_of(p->engine) : 0;
    bool covers = true;
    FOR_EACH_PART(other, p->part.whole)
    {
        if ((reach & set_of(other->engine)) == 0 ||
            other->valid_until_ms >= whole->promised_ms) {
            continue;
        }
        covers = false;
        if (part_is_sound(other)) {
            struct call *keepalive = other->keepalive;
            whole->keeps_promise = true; /* Or a shorter lease would never catch up. */
            if (keepalive->state == CALL_IDLE && keepalive->sent_ms < whole->promised_at_ms) {
                call_enqueue(keepalive, /* front= */ false);
            }
        }
    }
    return covers;
}

bool bindings_update(struct lockd_session *s, uint64_t now_ms)
{
    bool is_busy = false;
    s->whole.keeps_promise = false;
    FOR_EACH_PART(p, s)
    {
        if (p->part.wanted == 0 && !binding_exists(p)) {
            continue;
        }
        is_busy = true;
        const struct lockd_session *partner = choose_partner(p);
        if (partner == NULL && p->part.wanted != 0 && p->part.holdings > 0 &&
            s->whole.promised_ms > now_ms + s->whole.lease_ms / 2) {
            s->whole.keeps_promise = true; /* The partner that is being opened must cover it. */
        }
        const bool differs = partner == NULL ? p->part.partner != 0
                                             : p->part.partner != partner->id ||
                                                   p->part.partner_cell != p->part.wanted;
        if (differs && p->part.bind == NULL && now_ms >= p->part.bind_ms &&
            (partner == NULL || covers_promise(p, partner))) {
            bind(p, partner);
        }
    }
    return is_busy;
}
