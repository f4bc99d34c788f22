/* SPDX-License-Identifier: Apache-2.0
 *
 * binding.c -- bindings: telling a cell which session at another cell inherits a session's
 * locks when a directory migrates.
 *
 * Before a directory migrates, its cell asks each session that holds something in it to bind to
 * a session at the destination cell.  The client opens that *destination session* (`partner` in
 * the protocol) and sends session.bind.  The client treats a binding as in effect from the
 * moment it makes that request until the cell has confirmed a different binding.  During that
 * time, the locks and ephemeral handles of the per-cell session may pass to the destination
 * session without notice.
 *
 * The client ends a binding when the cell no longer requests it.  It also ends the binding when
 * the destination cell is unreachable, so that locks that haven't migrated don't depend on that
 * cell.
 *
 * The program may rely on a lock until the end of the lease that it last read, which came from
 * the source cell.  A binding therefore begins only when the destination session's lease lasts
 * at least that long.  It also waits for cross-cell transactions that test the client's own locks,
 * and were sent without the destination session.
 */
#include "libclient/group/internal.h"

enum {
    /* Before a migration, the source cell may refuse a call with `paused`, and ask the client to
     * name a session that will inherit its locks (session.bind).  Until the call is retried,
     * KeepAlive replies may omit that demand, which would normally cancel it.  So the client treats
     * the demand as valid for at least this long.  This is also the delay before a failed
     * session.bind is repeated. */
    REQUEST_LASTS_MS = 250,
};

/* Returns a bit mask of the cells to which this session's locks may migrate.  These are the cells
 * named in its confirmed and its pending session.bind request. */
static uint64_t destination_mask(const struct lockd_session *cs)
{
    return cs->cell_session.bound_mask | cs->cell_session.pending_mask;
}

bool binding_exists(const struct lockd_session *cs)
{
    return destination_mask(cs) != 0;
}

uint64_t binding_reachable_cells(const struct lockd_session *cs)
{
    uint64_t reachable = cell_bit(cs->engine) | destination_mask(cs);
    for (uint64_t before = cell_bit(cs->engine); before != reachable;) {
        before = reachable;
        FOR_EACH_CELL_SESSION(other, cs->cell_session.parent)
        {
            reachable |=
                (reachable & cell_bit(other->engine)) != 0 ? destination_mask(other) : 0;
        }
    }
    return reachable;
}

bool binding_dangles(const struct lockd_session *cs)
{
    const uint64_t reachable = binding_reachable_cells(cs);
    FOR_EACH_CELL_SESSION(other, cs->cell_session.parent)
    {
        if (other->cell_session.dangling && (reachable & cell_bit(other->engine)) != 0) {
            return true;
        }
    }
    return false;
}

void bindings_on_session_end(struct lockd_session *cs)
{
    FOR_EACH_CELL_SESSION(other, cs->cell_session.parent)
    {
        other->cell_session.dangling |= (destination_mask(other) & cell_bit(cs->engine)) != 0;
    }
}

void binding_requested(struct call *c, uint64_t now_ms, uint64_t cell)
{
    struct lockd_session *cs = c->session;
    if (cs == NULL || cs->cell_session.parent == NULL || c->engine->config.only_given ||
        (cell == 0 && (cs->cell_session.requested_cell == 0 ||
                       c->sent_ms < cs->cell_session.requested_ms + REQUEST_LASTS_MS))) {
        return;
    }
    cs->cell_session.requested_cell = cell;
    if (c->request.method != OP_SESSION_KEEPALIVE) {
        cs->cell_session.requested_ms = now_ms;
    }
    const struct group_map *map = group_map_of(c->engine);
    if (cell != 0 && (map == NULL || group_cell_by_id(map, cell) == NULL)) {
        group_refresh_map(c->engine);
    }
    group_session_set_dirty(cs->cell_session.parent);
}

/* ------------------------------------------------------- sending session.bind */

/* Returns whether the session that would inherit this session's locks at the destination cell
 * is still open. */
static bool destination_is_open(const struct lockd_session *cs)
{
    FOR_EACH_CELL_SESSION(other, cs->cell_session.parent)
    {
        if (cell_bit(other->engine) == cs->cell_session.bound_mask) {
            return other->id == cs->cell_session.bound_session;
        }
    }
    return false;
}

static void on_bind_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    struct lockd_session *cs = c->session, *s = cs->cell_session.parent;
    cs->cell_session.bind = NULL;
    if (!session_alive(cs)) {
        return;
    }
    if (rc == LOCKD_OK) {
        cs->cell_session.bound_session = c->request.partner;
        cs->cell_session.bound_cell = c->request.cell;
        cs->cell_session.bound_mask = cs->cell_session.pending_mask;
    } else {
        cs->cell_session.requested_cell = 0;
        cs->cell_session.next_bind_ms = now_ms + REQUEST_LASTS_MS;
    }
    cs->cell_session.pending_mask = 0;
    cs->cell_session.dangling = cs->cell_session.bound_session != 0 && !destination_is_open(cs);
    s->group_session.binding_changes++;
    s->group_session.next_lookup_ms = 0;
    group_session_set_dirty(s);
}

static const struct call_kind session_bind = {
    .overtakes = true, .must_arrive = true, .ended = on_bind_ended};

/* Sends a session.bind request for `cs`.  If locks of `cs` then migrate to the cell of the session
 * `destination`, that session inherits them.  A NULL `destination` revokes an earlier
 * session.bind. */
static void bind(struct lockd_session *cs, const struct lockd_session *destination)
{
    struct wire_request request = request_for(OP_SESSION_BIND, /* name= */ NULL);
    request.cell = destination != NULL ? cs->cell_session.requested_cell : 0;
    request.partner = destination != NULL ? destination->id : 0;
    cs->cell_session.bind =
        call_new(cs->engine, &session_bind, cs, &request, /* answer= */ NULL);
    if (cs->cell_session.bind == NULL) {
        return;
    }
    if (destination != NULL) {
        cs->cell_session.pending_mask = cell_bit(destination->engine);
        cs->cell_session.was_bound = true;
        cs->cell_session.parent->group_session.binding_changes++;
        locations_widen(cs);
    }
    call_begin(cs->cell_session.bind, TIMER_NEVER);
}

/* Returns the session at a migration's destination cell that should inherit the locks of `cs`.
 * Starts opening that session if necessary.  Returns NULL if the cell of `cs` hasn't asked for such
 * a session, or if the session isn't open and healthy yet. */
static const struct lockd_session *choose_destination(struct lockd_session *cs)
{
    const struct group_map *map = group_map_of(cs->engine);
    const struct group_cell *cell =
        map == NULL ? NULL : group_cell_by_id(map, cs->cell_session.requested_cell);
    struct engine *e = cell == NULL ? NULL : group_engine_of_cell(cs->engine, cell);
    const struct lockd_session *destination =
        e == NULL || e == cs->engine ? NULL : cell_session_ensure(cs->cell_session.parent, e);
    const bool is_fit = destination != NULL && cell_session_is_healthy(destination) &&
                        session_usable(destination) && !binding_dangles(destination);
    return is_fit ? destination : NULL;
}

/* Returns whether every session that could inherit the locks of `cs` has a long enough lease.
 * Those sessions are `destination` and any session that further migrations could pass the locks to.
 * The client has told the program when its lease ends, and the program may rely on its locks until
 * then.  So none of these leases may end earlier.  Starts renewing the leases that are too
 * short. */
static bool covers_reported_lease(const struct lockd_session *cs,
                                  const struct lockd_session *destination)
{
    struct group_session *state = &cs->cell_session.parent->group_session;
    const uint64_t reachable =
        cs->cell_session.dependents > 0
            ? binding_reachable_cells(destination) & ~cell_bit(cs->engine)
            : 0;
    bool covers = true;
    FOR_EACH_CELL_SESSION(other, cs->cell_session.parent)
    {
        if ((reachable & cell_bit(other->engine)) == 0 ||
            other->valid_until_ms >= state->reported_until_ms) {
            continue;
        }
        covers = false;
        if (cell_session_is_healthy(other)) {
            struct call *keepalive = other->keepalive;
            /* Stop extending the lease that the program sees, so that the lease of `other` can
             * catch up with it.  If the cell of `other` grants shorter leases, it would otherwise
             * never catch up. */
            state->lease_capped = true;
            if (keepalive->state == CALL_IDLE && keepalive->sent_ms < state->reported_at_ms) {
                call_enqueue(keepalive, /* front= */ false);
            }
        }
    }
    return covers;
}

bool bindings_update(struct lockd_session *s, uint64_t now_ms)
{
    bool is_busy = false;
    s->group_session.lease_capped = false;
    FOR_EACH_CELL_SESSION(cs, s)
    {
        if (cs->cell_session.requested_cell == 0 && !binding_exists(cs)) {
            continue;
        }
        is_busy = true;
        const struct lockd_session *destination = choose_destination(cs);
        if (destination == NULL && cs->cell_session.requested_cell != 0 &&
            cs->cell_session.dependents > 0 &&
            s->group_session.reported_until_ms > now_ms + s->requested_lease_ms / 2) {
            /* The session at the migration's destination cell is still being opened.  It can
             * inherit the locks only if its lease lasts at least as long as the lease that the
             * client has reported to the program.  So stop extending the reported lease, to let the
             * new session's first lease catch up. */
            s->group_session.lease_capped = true;
        }
        const bool differs =
            destination == NULL
                ? cs->cell_session.bound_session != 0
                : cs->cell_session.bound_session != destination->id ||
                      cs->cell_session.bound_cell != cs->cell_session.requested_cell;
        if (differs && cs->cell_session.bind == NULL &&
            now_ms >= cs->cell_session.next_bind_ms &&
            (destination == NULL ||
             (!twophase_omits_session(destination) && covers_reported_lease(cs, destination)))) {
            bind(cs, destination);
        }
    }
    return is_busy;
}
