/* SPDX-License-Identifier: Apache-2.0
 *
 * location.c -- tracks the cells in which a lock, or an open handle of an ephemeral node, may
 * be.
 *
 * A migration can move a lock or handle to another cell without notice, so the client keeps a mask
 * of the possible cells, and depends on its session's lease at each of them.  The mask starts as
 * the cell that received the request, and grows with each *binding* along which the lock could
 * migrate.  A binding (binding.c) names the session at another cell that inherits a session's
 * locks.  Tracking starts before the reply, which may arrive long after the grant.
 *
 * Only a read, the *lookup*, shrinks the mask: the cell that stores the name also has the lock, and
 * only bindings from that cell onward can move it away.  That conclusion is valid if no binding
 * began or ended during the read, and no session in the mask may have expired.  If one may have
 * expired, the reply must list the lock's holder explicitly.  Lookups let a lock survive when a
 * cell that it has migrated away from is shut down.
 *
 * One flag for the whole session, cleared when a binding ends, wouldn't do.  The source cell may be
 * shut down before the client's next KeepAlive, and could then never confirm that end.
 *
 * A lock is looked up with lock.list, which names the holder's session.  lock.check would also
 * accept the token of another shared holder.  No read names the openers of an ephemeral node, so
 * the lookup of a handle must succeed before any session in its mask may have expired.
 */
#include "libclient/group/internal.h"

enum {
    /* The page size of a lock.list request that searches for a lock's cell: the number of holders
     * and waiters in one reply. */
    CLAIMS_PAGE = 100,
};

/* Returns whether the lock or handle may be in more than one cell. */
static bool is_ambiguous(const struct location *loc)
{
    return (loc->cells & (loc->cells - 1)) != 0;
}

/* Updates the session's counters for one lock or handle: `delta` is 1 to add it, or -1 to remove
 * it.  `ambiguous_locations` counts those that may be in several cells.  `dependents` counts, for
 * each cell, those that need the session at that cell.  It omits a request that isn't granted yet
 * and can be in only one cell.  If the session there ends, that request just ends with an unknown
 * outcome. */
static void add_to_counters(struct lockd_session *s, const struct location *loc, size_t delta)
{
    s->group_session.ambiguous_locations += is_ambiguous(loc) ? delta : 0;
    if (loc->granted || is_ambiguous(loc)) {
        FOR_EACH_CELL_SESSION(cs, s)
        {
            cs->cell_session.dependents += (loc->cells & cell_bit(cs->engine)) != 0 ? delta : 0;
        }
        group_session_set_dirty(s);
    }
}

static void set_location(struct lockd_session *s, struct location *loc, uint64_t cells,
                         bool granted)
{
    add_to_counters(s, loc, (size_t)-1);
    loc->cells = cells;
    loc->granted = granted;
    add_to_counters(s, loc, 1);
}

static void stop_lookup(struct lockd_session *s, struct location *loc)
{
    if (loc->lookup != NULL) {
        call_free(loc->lookup);
        loc->lookup = NULL;
        s->group_session.lookups--;
    }
}

void location_clear(struct lockd_session *s, struct location *loc)
{
    if (loc->cells != 0) {
        stop_lookup(s, loc);
        set_location(s, loc, /* cells= */ 0, /* granted= */ false);
    }
}

/* ----------------------------------------- tracking acquire and open requests */

/* Returns the record of which cells may have the lock or handle that the call requests.  NULL if
 * the call isn't an acquire or open, or the program has abandoned it. */
static struct location *location_of(const struct call *c)
{
    if (c->request.method == OP_LOCK_ACQUIRE && c->lock != NULL) {
        return &c->lock->location;
    }
    return c->request.method == OP_NODE_OPEN && c->handle != NULL ? &c->handle->location : NULL;
}

bool location_on_request(struct call *c)
{
    struct location *loc = location_of(c);
    if (loc == NULL || c->maybe_executed) {
        return true;
    }
    if (binding_dangles(c->session)) {
        return false;
    }
    location_on_refused(c);
    cell_session_expose_id(c->session);
    set_location(c->session->cell_session.parent, loc, binding_reachable_cells(c->session),
                 /* granted= */ false);
    return true;
}

void location_on_refused(struct call *c)
{
    struct location *loc = location_of(c);
    if (loc != NULL && !c->maybe_executed) {
        location_clear(program_session(c->session), loc);
    }
}

void location_on_granted(struct call *c)
{
    struct location *loc = location_of(c);
    assert(loc != NULL && (loc->cells & cell_bit(c->engine)) != 0);
    set_location(c->session->cell_session.parent, loc, loc->cells, /* granted= */ true);
}

void location_hint_route(struct lockd_session *s, const struct location *loc, const char *name)
{
    FOR_EACH_CELL_SESSION(cs, s)
    {
        const struct group_cell *cell =
            loc->cells == cell_bit(cs->engine) ? cell_of_engine(cs->engine) : NULL;
        if (cell != NULL) {
            route_hint(cs->engine, (struct bytes){.chars = name, .size = strlen(name)},
                       cell->id);
        }
    }
}

/* -------------------------------- visiting all locks and handles of a session */

/* A common view of a lock or a handle.  Exactly one of `lock` and `handle` is set. */
struct lock_or_handle {
    struct lockd_session *session;
    struct lockd_lock *lock;
    struct lockd_handle *handle;
    struct location *location;
    const struct call *call;
};

static struct lock_or_handle from_lock(struct lockd_lock *l)
{
    return (struct lock_or_handle){
        .session = l->session, .lock = l, .location = &l->location, .call = l->call};
}

static struct lock_or_handle from_handle(struct lockd_handle *h)
{
    return (struct lock_or_handle){
        .session = h->session, .handle = h, .location = &h->location, .call = h->call};
}

/* Returns the lock or handle that the call `lookup` is trying to locate. */
static struct lock_or_handle from_lookup(const struct call *lookup)
{
    return lookup->request.method == OP_LOCK_LIST ? from_lock(lookup->lock)
                                                  : from_handle(lookup->handle);
}

typedef void visitor(const struct lock_or_handle *item, const void *context);

/* Calls `visit` for each lock and each handle of a group session. */
static void walk(struct lockd_session *s, visitor *visit, const void *context)
{
    for (struct list *at = s->locks.next; at != &s->locks; at = at->next) {
        const struct lock_or_handle item = from_lock(LIST_ELEMENT(at, struct lockd_lock, at));
        visit(&item, context);
    }
    for (struct list *at = s->handles.next; at != &s->handles; at = at->next) {
        const struct lock_or_handle item =
            from_handle(LIST_ELEMENT(at, struct lockd_handle, at));
        visit(&item, context);
    }
}

static void init_location(const struct lock_or_handle *item, const void *context)
{
    (void)context;
    const bool is_requested = item->call != NULL && location_of(item->call) != NULL;
    const bool is_held = item->lock != NULL
                             ? item->lock->state != LOCK_IDLE
                             : item->handle->state != HANDLE_IDLE && item->handle->ephemeral;
    if (is_requested ? call_maybe_received(item->call) : is_held) {
        set_location(item->session, item->location, cell_bit(item->session->engine),
                     /* granted= */ !is_requested);
    }
}

void locations_init(struct lockd_session *s)
{
    walk(s, init_location, /* context= */ NULL);
}

static void widen(const struct lock_or_handle *item, const void *context)
{
    const struct lockd_session *cs = context;
    struct location *loc = item->location;
    if ((loc->cells & cell_bit(cs->engine)) != 0) {
        set_location(item->session, loc, loc->cells | binding_reachable_cells(cs),
                     loc->granted);
    }
}

void locations_widen(struct lockd_session *cs)
{
    walk(cs->cell_session.parent, widen, cs);
}

static void stop(const struct lock_or_handle *item, const void *context)
{
    (void)context;
    stop_lookup(item->session, item->location);
}

void locations_stop_lookups(struct lockd_session *s)
{
    if (s->group_session.lookups > 0) {
        walk(s, stop, /* context= */ NULL);
    }
}

/* ------------------------------ looking up the cell that has a lock or handle */

/* Returns whether the session's lease is certainly valid at every cell that may have the lock
 * or handle. */
static bool all_leases_valid(const struct lock_or_handle *item, uint64_t now_ms)
{
    FOR_EACH_CELL_SESSION(cs, item->session)
    {
        if ((item->location->cells & cell_bit(cs->engine)) != 0 &&
            (now_ms >= cs->valid_until_ms || cs->doubted_ms != TIMER_NEVER)) {
            return false;
        }
    }
    return true;
}

/* Returns whether a reply to lock.list shows that the per-cell session `cs` holds this lock. */
static bool shows_lock(const struct lock_or_handle *item, const struct lockd_session *cs,
                       const struct wire_reply *reply)
{
    if (item->lock == NULL) {
        /* The item is an open handle, and no request can list a node's open handles. */
        return false;
    }
    for (uint32_t i = 0; reply->locks_count > 0 && i < reply->locks[0].claims_count; i++) {
        const struct wire_claim *claim = &reply->locks[0].claims[i];
        if (claim->held && claim->session == cs->id && claim->token == item->lock->token &&
            claim->handle == item->lock->handle) {
            return true;
        }
    }
    return false;
}

/* Returns whether the next page of a reply to lock.list may contain further holders. */
static bool has_more_holders(const struct wire_reply *reply)
{
    const struct wire_lock *lock = reply->locks_count > 0 ? &reply->locks[0] : NULL;
    return lock != NULL && lock->more && lock->claims_count > 0 &&
           lock->claims[lock->claims_count - 1].held;
}

/* Narrows down which cells may have a lock or handle, using the reply to the lookup `c`.  The reply
 * must come from the cell that now stores the node.  Returns false if the caller must first read
 * the next page of the lock's holders. */
static bool narrow(const struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    const struct lock_or_handle item = from_lookup(c);
    struct location *loc = item.location;
    struct lockd_session *cs = cell_session_at(item.session, c->engine);
    const bool is_possible = cs != NULL && (loc->cells & cell_bit(c->engine)) != 0;
    if (!loc->granted) {
        /* The acquire or open request is still unanswered.  Shrink the mask of possible cells only
         * if the node is still in the cell that got the request.  Otherwise the request may have
         * been granted just before the node migrated, and only its reply can show that. */
        if (is_possible && item.call->engine == c->engine && all_leases_valid(&item, now_ms)) {
            set_location(item.session, loc, loc->cells & binding_reachable_cells(cs),
                         /* granted= */ false);
        }
    } else if (is_possible &&
               (all_leases_valid(&item, now_ms) || shows_lock(&item, cs, reply))) {
        set_location(item.session, loc, loc->cells & binding_reachable_cells(cs),
                     /* granted= */ true);
        cell_session_expose_id(cs);
    } else if (all_leases_valid(&item, now_ms)) {
        /* The lock or handle can't have migrated to the cell that now serves this name.  A name
         * changes its cell only by a migration, or by being deleted and created again, so the node
         * must have been deleted. */
        set_location(item.session, loc, /* cells= */ 0, /* granted= */ false);
    } else {
        return !is_possible || item.lock == NULL || !has_more_holders(reply);
    }
    return true;
}

static void on_looked_up(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                         const struct wire_reply *reply)
{
    const struct lockd_session *s = from_lookup(c).session;
    const bool has_name = rc == LOCKD_OK || rc == LOCKD_E_NO_NODE || rc == LOCKD_E_DENIED ||
                          rc == LOCKD_E_WRONG_KIND || rc == LOCKD_E_STALE;
    if (has_name && c->binding_changes == s->group_session.binding_changes &&
        !narrow(c, now_ms, reply)) {
        c->request.skip += reply->locks[0].claims_count;
        call_enqueue(c, /* front= */ false);
    } else {
        call_end(c, now_ms, rc);
    }
}

static void on_lookup_succeeded(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    on_looked_up(c, now_ms, LOCKD_OK, reply);
}

static void on_lookup_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    const struct lock_or_handle item = from_lookup(c);
    (void)now_ms;
    (void)rc;
    item.location->lookup = NULL;
    item.session->group_session.lookups--;
    group_session_set_dirty(item.session);
}

static const struct call_kind location_lookup = {
    .succeeded = on_lookup_succeeded, .failed = on_looked_up, .ended = on_lookup_ended};

/* Chooses which cell to ask first whether it has a lock or handle (`item`) that may have migrated.
 * Returns the engine of a cell that may have the item and in which the client's session is healthy,
 * or NULL if there is none.  Also returns NULL if the item can still migrate and the sessions are
 * healthy in all cells that may have it, because the answer could become outdated immediately. */
static struct engine *engine_to_ask(const struct lock_or_handle *item)
{
    struct engine *e = NULL;
    bool all_healthy = true, is_bound = false;
    FOR_EACH_CELL_SESSION(cs, item->session)
    {
        if ((item->location->cells & cell_bit(cs->engine)) != 0) {
            e = cell_session_is_healthy(cs) ? cs->engine : e;
            all_healthy = all_healthy && cell_session_is_healthy(cs);
            is_bound = is_bound || binding_exists(cs);
        }
    }
    return all_healthy && is_bound ? NULL : e;
}

static void look_up(const struct lock_or_handle *item, const void *context)
{
    const uint64_t *now_ms = context;
    struct location *loc = item->location;
    struct engine *e = is_ambiguous(loc) && loc->lookup == NULL ? engine_to_ask(item) : NULL;
    if (e == NULL) {
        return;
    }
    struct wire_request request = item->lock != NULL
                                      ? request_for(OP_LOCK_LIST, item->lock->name)
                                      : request_for(OP_NODE_STAT, item->handle->name);
    request.limit = item->lock != NULL ? CLAIMS_PAGE : 0;
    loc->lookup =
        call_new(e, &location_lookup, /* session= */ NULL, &request, /* answer= */ NULL);
    if (loc->lookup != NULL) {
        item->session->group_session.lookups++;
        loc->lookup->lock = item->lock;
        loc->lookup->handle = item->handle;
        loc->lookup->binding_changes = item->session->group_session.binding_changes;
        loc->lookup->deadline_ms = *now_ms + e->config.connect_ms;
        call_enqueue(loc->lookup, /* front= */ false);
    }
}

void locations_look_up(struct lockd_session *s, uint64_t now_ms)
{
    walk(s, look_up, &now_ms);
}
