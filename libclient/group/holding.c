/* SPDX-License-Identifier: Apache-2.0
 *
 * holding.c -- the cells in which a lock or an opener may be.
 *
 * A holding depends on the leases of the parts at all these cells.  Its set begins as the cell
 * that got the request, and grows with each binding that can carry it further.  That includes
 * the time before the reply, which may come long after the grant.
 *
 * Only a read shrinks the set: a cell that has the name has the holding too, and only bindings
 * from there on can carry it away.  That holds if no binding began or ended during the read,
 * and if no part of the set may have expired.  If one may, the read must show the holding
 * itself.  So a lock survives when the cell that it has left is shut down.
 */
#include "libclient/group/internal.h"

enum {
    CLAIMS_PAGE = 100,
};

static bool is_spread(const struct holding *h)
{
    return (h->cells & (h->cells - 1)) != 0;
}

/* A request at a single cell ends with its part, as unknown.  Nothing depends on it. */
static void count(struct lockd_session *s, const struct holding *h, size_t one)
{
    s->whole.spread += is_spread(h) ? one : 0;
    if (h->granted || is_spread(h)) {
        FOR_EACH_PART(p, s)
        {
            p->part.holdings += (h->cells & set_of(p->engine)) != 0 ? one : 0;
        }
        whole_touch(s);
    }
}

static void set(struct lockd_session *s, struct holding *h, uint64_t cells, bool granted)
{
    count(s, h, (size_t)-1);
    h->cells = cells;
    h->granted = granted;
    count(s, h, 1);
}

static void stop_check(struct lockd_session *s, struct holding *h)
{
    if (h->check != NULL) {
        call_free(h->check);
        h->check = NULL;
        s->whole.checks--;
    }
}

void holding_clear(struct lockd_session *s, struct holding *h)
{
    if (h->cells != 0) {
        stop_check(s, h);
        set(s, h, /* cells= */ 0, /* granted= */ false);
    }
}

/* ------------------------------------------------------------------ requests */

/* NULL: the call requests no holding, or the program has given it up. */
static struct holding *holding_of(const struct call *c)
{
    if (c->request.method == OP_LOCK_ACQUIRE && c->lock != NULL) {
        return &c->lock->holding;
    }
    return c->request.method == OP_NODE_OPEN && c->handle != NULL ? &c->handle->holding : NULL;
}

bool holding_requested(struct call *c)
{
    struct holding *h = holding_of(c);
    if (h == NULL || c->maybe_executed) {
        return true;
    }
    if (binding_dangles(c->session)) {
        return false;
    }
    holding_refused(c);
    part_lend_id(c->session);
    set(c->session->part.whole, h, binding_reach(c->session), /* granted= */ false);
    return true;
}

void holding_refused(struct call *c)
{
    struct holding *h = holding_of(c);
    if (h != NULL && !c->maybe_executed) {
        holding_clear(session_whole(c->session), h);
    }
}

void holding_granted(struct call *c)
{
    struct holding *h = holding_of(c);
    assert(h != NULL && (h->cells & set_of(c->engine)) != 0);
    set(c->session->part.whole, h, h->cells, /* granted= */ true);
}

void holding_guide(struct lockd_session *s, const struct holding *h, const char *name)
{
    FOR_EACH_PART(p, s)
    {
        const struct group_cell *cell =
            h->cells == set_of(p->engine) ? cell_of_member(p->engine) : NULL;
        if (cell != NULL) {
            route_hint(p->engine, (struct wire_text){.data = name, .size = strlen(name)},
                       cell->id);
        }
    }
}

/* ------------------------------------------------------------------- walking */

/* A lock or a handle. */
struct owner {
    struct lockd_session *whole;
    struct lockd_lock *lock;
    struct lockd_handle *handle;
    struct holding *holding;
    const struct call *call;
};

static struct owner lock_as_owner(struct lockd_lock *l)
{
    return (struct owner){
        .whole = l->session, .lock = l, .holding = &l->holding, .call = l->call};
}

static struct owner handle_as_owner(struct lockd_handle *h)
{
    return (struct owner){
        .whole = h->session, .handle = h, .holding = &h->holding, .call = h->call};
}

static struct owner owner_of(const struct call *check)
{
    return check->request.method == OP_LOCK_LIST ? lock_as_owner(check->lock)
                                                 : handle_as_owner(check->handle);
}

typedef void visitor(const struct owner *o, const void *context);

static void walk(struct lockd_session *s, visitor *visit, const void *context)
{
    for (struct list *at = s->locks.next; at != &s->locks; at = at->next) {
        const struct owner o = lock_as_owner(LIST_ELEMENT(at, struct lockd_lock, at));
        visit(&o, context);
    }
    for (struct list *at = s->handles.next; at != &s->handles; at = at->next) {
        const struct owner o = handle_as_owner(LIST_ELEMENT(at, struct lockd_handle, at));
        visit(&o, context);
    }
}

static void adopt(const struct owner *o, const void *context)
{
    (void)context;
    const bool is_requested = o->call != NULL && holding_of(o->call) != NULL;
    const bool is_held = o->lock != NULL
                             ? o->lock->state != LOCK_IDLE
                             : o->handle->state != HANDLE_IDLE && o->handle->ephemeral;
    if (is_requested ? call_maybe_received(o->call) : is_held) {
        set(o->whole, o->holding, set_of(o->whole->engine), /* granted= */ !is_requested);
    }
}

void holdings_adopt(struct lockd_session *s)
{
    walk(s, adopt, /* context= */ NULL);
}

static void spread(const struct owner *o, const void *context)
{
    const struct lockd_session *p = context;
    struct holding *h = o->holding;
    if ((h->cells & set_of(p->engine)) != 0) {
        set(o->whole, h, h->cells | binding_reach(p), h->granted);
    }
}

void holdings_spread(struct lockd_session *p)
{
    walk(p->part.whole, spread, p);
}

static void stop(const struct owner *o, const void *context)
{
    (void)context;
    stop_check(o->whole, o->holding);
}

void holdings_stop_locating(struct lockd_session *s)
{
    if (s->whole.checks > 0) {
        walk(s, stop, /* context= */ NULL);
    }
}

/* ------------------------------------------------------------------ locating */

static bool all_valid(const struct owner *o, uint64_t now_ms)
{
    FOR_EACH_PART(p, o->whole)
    {
        if ((o->holding->cells & set_of(p->engine)) != 0 &&
            (now_ms >= p->valid_until_ms || p->doubted_ms != TIMER_NEVER)) {
            return false;
        }
    }
    return true;
}

/* Whether the reply shows the holding, as one of this part. */
static bool shows(const struct owner *o, const struct lockd_session *p,
                  const struct wire_reply *reply)
{
    if (o->lock == NULL) {
        return false; /* No read names the openers of a node. */
    }
    for (uint32_t i = 0; reply->locks_count > 0 && i < reply->locks[0].claims_count; i++) {
        const struct wire_claim *claim = &reply->locks[0].claims[i];
        if (claim->held && claim->session == p->id && claim->token == o->lock->token &&
            claim->handle == o->lock->handle) {
            return true;
        }
    }
    return false;
}

static bool has_more_holders(const struct wire_reply *reply)
{
    const struct wire_lock *lock = reply->locks_count > 0 ? &reply->locks[0] : NULL;
    return lock != NULL && lock->more && lock->claims_count > 0 &&
           lock->claims[lock->claims_count - 1].held;
}

/* The cell of `c` has the name.  False: the next page of claims must show more. */
static bool found(const struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    const struct owner o = owner_of(c);
    struct holding *h = o.holding;
    struct lockd_session *p = part_at(o.whole, c->engine);
    const bool is_possible = p != NULL && (h->cells & set_of(c->engine)) != 0;
    if (!h->granted) {
        /* If the name has left, the reply to the request shows whether it has taken a grant. */
        if (is_possible && o.call->engine == c->engine && all_valid(&o, now_ms)) {
            set(o.whole, h, h->cells & binding_reach(p), /* granted= */ false);
        }
    } else if (is_possible && (all_valid(&o, now_ms) || shows(&o, p, reply))) {
        set(o.whole, h, h->cells & binding_reach(p), /* granted= */ true);
        part_lend_id(p);
    } else if (all_valid(&o, now_ms)) {
        set(o.whole, h, /* cells= */ 0, /* granted= */ false); /* Its node was deleted. */
    } else {
        return !is_possible || o.lock == NULL || !has_more_holders(reply);
    }
    return true;
}

static void on_checked(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                       const struct wire_reply *reply)
{
    const struct lockd_session *s = owner_of(c).whole;
    const bool has_name = rc == LOCKD_OK || rc == LOCKD_E_NO_NODE || rc == LOCKD_E_DENIED ||
                          rc == LOCKD_E_WRONG_KIND || rc == LOCKD_E_STALE;
    if (has_name && c->bindings == s->whole.bindings && !found(c, now_ms, reply)) {
        c->request.skip += reply->locks[0].claims_count;
        call_enqueue(c, /* front= */ false);
    } else {
        call_end(c, now_ms, rc);
    }
}

static void on_check_succeeded(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    on_checked(c, now_ms, LOCKD_OK, reply);
}

static void on_check_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    const struct owner o = owner_of(c);
    (void)now_ms;
    (void)rc;
    o.holding->check = NULL;
    o.whole->whole.checks--;
    whole_touch(o.whole);
}

static const struct call_kind holding_check = {
    .succeeded = on_check_succeeded, .failed = on_checked, .ended = on_check_ended};

/* Where to begin the search.  NULL: it would be of no use now. */
static struct engine *place_to_ask(const struct owner *o)
{
    struct engine *e = NULL;
    bool all_sound = true, is_bound = false;
    FOR_EACH_PART(p, o->whole)
    {
        if ((o->holding->cells & set_of(p->engine)) != 0) {
            e = part_is_sound(p) ? p->engine : e;
            all_sound = all_sound && part_is_sound(p);
            is_bound = is_bound || binding_exists(p);
        }
    }
    return all_sound && is_bound ? NULL : e;
}

static void locate(const struct owner *o, const void *context)
{
    const uint64_t *now_ms = context;
    struct holding *h = o->holding;
    struct engine *e = is_spread(h) && h->check == NULL ? place_to_ask(o) : NULL;
    if (e == NULL) {
        return;
    }
    struct wire_request request = o->lock != NULL ? request_for(OP_LOCK_LIST, o->lock->name)
                                                  : request_for(OP_NODE_STAT, o->handle->name);
    request.limit = o->lock != NULL ? CLAIMS_PAGE : 0;
    h->check = call_new(e, &holding_check, /* session= */ NULL, &request, /* answer= */ NULL);
    if (h->check != NULL) {
        o->whole->whole.checks++;
        h->check->lock = o->lock;
        h->check->handle = o->handle;
        h->check->bindings = o->whole->whole.bindings;
        h->check->deadline_ms = *now_ms + e->config.connect_ms;
        call_enqueue(h->check, /* front= */ false);
    }
}

void holdings_locate(struct lockd_session *s, uint64_t now_ms)
{
    walk(s, locate, &now_ms);
}
