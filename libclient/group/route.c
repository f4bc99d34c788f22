/* SPDX-License-Identifier: Apache-2.0
 *
 * route.c -- chooses the cell for a name, and moves a call to that cell's engine.
 *
 * A name is routed to the cell given by a cached redirect (a routing hint) if there is one, or else
 * to its default cell in the map.  A call is routed when it begins, and again after each wait.  A
 * command stays with its cell while that cell may have executed it, because only that cell can
 * recognize a retry as a duplicate.
 */
#include "libclient/group/internal.h"

/* ----------------------------------------- the name by which a call is routed */

struct bytes route_path_of(struct bytes name)
{
    static const char prefix[] = "/ls/";
    const size_t size = sizeof prefix - 1;
    if (name.size < size || memcmp(name.chars, prefix, size) != 0) {
        return bytes_of(NULL, 0);
    }
    struct bytes path = bytes_of(name.chars + size, name.size - size);
    (void)group_cut(&path, '/');
    return path;
}

struct bytes group_top_of(struct bytes name)
{
    return group_top(route_path_of(name));
}

/* Returns the path by which a transaction is routed: `home` if it is set, and otherwise normally
 * the path of the first operation.  A cell that doesn't store this path answers `moved`. */
static struct bytes name_in_txn(const struct wire_request *r)
{
    if (r->txn.coordinating_name.size > 0) {
        return r->txn.coordinating_name;
    }
    if (r->txn.then_count > 0) {
        return r->txn.then[0].name;
    }
    return r->txn.otherwise_count > 0 ? r->txn.otherwise[0].name : r->name;
}

struct bytes route_name(const struct call *c)
{
    if (c->fixed_cell) {
        return (struct bytes){.chars = NULL};
    }
    return c->request.method == OP_NODE_TXN ? name_in_txn(&c->request) : c->request.name;
}

/* -------------------------------------------------------------- routing hints */

/* Makes the client send this cell's sequential reads to the master until the master has answered
 * once.  A directory may have migrated away from this cell and back, and a lagging follower may
 * still have its old data.  Normally the client avoids old data by demanding the newest revision
 * that it has seen from the cell.  That doesn't help here, because the client saw the directory's
 * newer data at another cell, which counts its own revisions. */
static void require_confirmation(struct engine *e)
{
    e->in_group.must_confirm = true;
    e->in_group.confirm_after = e->slots.ids;
    e->group->rerouted = true;
}

void route_changed(struct group *g)
{
    for (uint32_t i = 0; i < group_engines_count(g); i++) {
        require_confirmation(group_engine_at(g, i));
    }
}

/* Returns whether a routing hint (a cached redirect) is valid for this top-level name.  A hint for
 * acl/ or the root directory is valid only until the group's map changes.  Every cell answers from
 * its own copy of these nodes, so no redirect would ever correct an outdated hint. */
static bool applies(const struct hint *hint, const struct group_map *map, struct bytes top,
                    uint64_t hash)
{
    return hint->cell != 0 && hint->name_hash == hash &&
           (map == NULL || map->epoch == hint->epoch || group_is_sharded(top));
}

/* `to` must be the client's engine (its connection and queues) for `cell`.  If the group's map
 * doesn't list that cell yet, any engine will do. */
void route_hint(struct engine *to, struct bytes name, uint64_t cell)
{
    const struct bytes top = group_top_of(name);
    const uint64_t hash = group_hash(top);
    const struct group_map *map = group_map_of(to);
    struct hint *hint = &to->group->hints[hash % GROUP_HINTS];
    const bool is_known = applies(hint, map, top, hash);
    if (is_known ? hint->cell == cell : map != NULL && group_default_cell(map, top)->id == cell) {
        return;
    }
    if (hint->cell != 0 && !is_known) {
        route_changed(to->group);
    }
    *hint = (struct hint){.name_hash = hash, .cell = cell, .epoch = map != NULL ? map->epoch : 0};
    require_confirmation(to);
}

/* Returns whether the cell to which a name was last redirected (`hinted`) is unreachable, while the
 * name's default cell (`placed`) may be reachable.  The redirect is then worth forgetting, because
 * the name may have migrated to its default cell since. */
static bool is_dead_end(const struct group *g, const struct group_cell *hinted,
                        const struct group_cell *placed)
{
    if (g->unreachable == NULL || group_find_engine(g, hinted) != g->unreachable) {
        return false;
    }
    const struct engine *other = group_find_engine(g, placed);
    return other == NULL || !engine_is_searching(other);
}

const struct group_cell *route_cell_of_name(struct group *g, struct bytes name)
{
    const struct group_map *map = &g->copy->map;
    const struct bytes top = group_top_of(name);
    const uint64_t hash = group_hash(top);
    struct hint *hint = &g->hints[hash % GROUP_HINTS];
    const struct group_cell *placed = group_default_cell(map, top);
    const struct group_cell *hinted =
        applies(hint, map, top, hash) ? group_cell_by_id(map, hint->cell) : NULL;
    if (hinted != NULL && is_dead_end(g, hinted, placed)) {
        hint->cell = 0;
        route_changed(g);
        return placed;
    }
    return hinted != NULL ? hinted : placed;
}

struct engine *group_engine_of_name(struct engine *e, struct bytes name)
{
    return group_map_of(e) == NULL
               ? e->entry_engine
               : group_engine_of_cell(e, route_cell_of_name(e->group, name));
}

/* ----------------------------------------------- moving calls between engines */

/* Returns whether the call must not move to another cell: it isn't routed by name, is being
 * cancelled, may already have been executed, or belongs to a session that is ending. */
static bool must_stay(const struct call *c)
{
    const bool is_command = operation_is(c->request.method, OP_IS_COMMAND);
    return route_name(c).size == 0 || c->partner != NULL || c->cancelling ||
           (is_command && call_maybe_received(c)) ||
           (c->session != NULL && !session_usable(program_session(c->session)));
}

/* Moves the call to the engine and per-cell session of the cell that stores its name.  Returns
 * false if either can't be created now. */
static bool move_to_its_engine(struct call *c)
{
    if (request_needs_twophase(&c->request)) {
        c->request.txn.coordinating_name = twophase_call_coordinating_name(c);
    }
    struct engine *to = name_fifo_engine(c);
    to = to != NULL ? to : group_engine_of_name(c->engine, route_name(c));
    if (to == NULL) {
        return false;
    }
    struct lockd_session *cs = NULL;
    if (c->session != NULL &&
        (cs = cell_session_ensure(program_session(c->session), to)) == NULL) {
        return false;
    }
    const bool upgrades =
        to->in_group.must_confirm && call_is_levelled(c) && c->request.level == WIRE_SEQUENTIAL;
    if (upgrades) {
        call_require_master(c);
    }
    if (to == c->engine && cs == c->session) {
        return true;
    }
    location_on_refused(c);
    return call_move(c, to, cs);
}

void group_enqueue(struct call *c, bool front)
{
    const struct engine *from = c->engine;
    from->group->changed = true;
    /* Clear the text of the last refusal, since the call may now fail for a different reason.  A
     * release is retried until its very deadline, so it keeps the text while it stays connected. */
    if (c->answer != NULL && !(c->kind->must_arrive && from->link.state == LINK_READY)) {
        c->answer->detail[0] = 0;
        c->answer->public.epoch = 0;
    }
    if (!must_stay(c)) {
        /* If the call can't be moved to the right cell's queue now, it is sent to the cell that it
         * is already assigned to.  That cell refuses it, and the client then tries to route it
         * again. */
        (void)move_to_its_engine(c);
    }
    call_enqueue(c, front && c->engine == from);
    if (c->session != NULL && c->session->is_group_session) {
        group_session_set_dirty(c->session);
    }
}

void route_rescue(struct call *c, uint64_t now_ms)
{
    struct lockd_session *s = program_session(c->session);
    if (c->partner != NULL || c->cancelling || !call_move(c, s->engine, s)) {
        return;
    }
    location_on_refused(c);
    /* Retry with a backoff, so that a cell that refuses every new session isn't flooded. */
    call_retry(c, now_ms);
}

void route_block(struct call *c)
{
    call_pause_until(c, TIMER_NEVER);
    c->blocked = true;
}

/* Whether the call is a write by which an election's winner publishes its value. */
static bool is_leader_write(const struct call *c)
{
    return c->request.method == OP_NODE_PUT && (c->lock != NULL || c->request.token != 0);
}

/* Makes a leader's write conditional on the token of its term.  Outside a group this is
 * unnecessary, because the write fails once the lock's session has ended.  In a group, the client
 * has a session at each cell.  It might send the write in a different session from the one that
 * held the lock, and that session may have won a later term. */
static void guard_leader_write(struct call *c)
{
    struct wire_request *r = &c->request;
    if (is_leader_write(c) && r->guard.path.data == NULL) {
        r->guard = (struct lease_guard){.path = r->name,
                                        .mode = LEASE_EXCLUSIVE,
                                        .token = r->token != 0 ? r->token : c->lock->token};
    }
}

bool route_retry_leader_write(struct call *c, const struct wire_reply *reply)
{
    if (reply->error != WIRE_DENIED || !is_leader_write(c) || c->request.guard.token == 0 ||
        c->cancelling || !session_usable(program_session(c->session))) {
        return false;
    }
    c->request.guard = (struct lease_guard){.path = c->request.name};
    call_become(c, c->kind, &c->request);
    return true;
}

bool group_admits(struct call *c, uint64_t now_ms)
{
    if (route_name(c).size == 0) {
        return true;
    }
    if (group_awaits_map(c->engine)) {
        route_block(c);
        return false;
    }
    if (call_is_levelled(c) && c->request.level == WIRE_SEQUENTIAL &&
        unapplied_concerns_read(c, now_ms)) {
        call_require_master(c);
        group_enqueue(c, /* front= */ false);
        return false;
    }
    if (stall_ends_abandoned(c, now_ms) || unapplied_delays(c, now_ms)) {
        return false;
    }
    if (c->session != NULL && now_ms < c->session->cell_session.quiet_until_ms &&
        operation_is(c->request.method, OP_IS_COMMAND)) {
        call_pause_until(c, c->session->cell_session.quiet_until_ms);
        return false;
    }
    if ((c->session != NULL && c->session->is_group_session) || !location_on_request(c)) {
        call_retry(c, now_ms);
        return false;
    }
    if (!name_fifo_admits(c)) {
        location_on_refused(c);
        route_block(c);
        return false;
    }
    guard_leader_write(c);
    if (request_needs_twophase(&c->request)) {
        twophase_call_add_sessions(c);
    }
    return true;
}

/* Returns whether the client must choose a cell for a waiting call again.  It must if route_block()
 * has paused the call, or if the call's name now belongs to a different cell. */
static bool needs_route(struct call *c)
{
    if (c->blocked) {
        return true;
    }
    if (must_stay(c)) {
        return false;
    }
    const struct bytes name =
        request_needs_twophase(&c->request) ? twophase_call_coordinating_name(c) : route_name(c);
    const struct engine *to = group_engine_of_name(c->engine, name);
    return to != NULL && to != c->engine;
}

/* Moves the calls that must be routed again from the list `calls` to `ret_taken`. */
static void take_out(struct list *calls, struct list *ret_taken)
{
    for (struct list *at = calls->next, *next; at != calls; at = next) {
        next = at->next;
        if (needs_route(LIST_ELEMENT(at, struct call, at))) {
            list_remove(at);
            list_push_back(ret_taken, at);
        }
    }
}

static void reroute_queue(struct call_queue *queue)
{
    struct list taken;
    list_init(&taken);
    take_out(&queue->paused, &taken);
    take_out(&queue->unsent, &taken);
    while (!list_empty(&taken)) {
        group_enqueue(LIST_ELEMENT(taken.next, struct call, at), /* front= */ false);
    }
}

void group_reroute(struct engine *e, uint64_t now_ms)
{
    (void)now_ms;
    if (e->entry_engine->closed) {
        return;
    }
    watches_reroute(e);
    reroute_queue(&e->common);
    reroute_queue(&e->replica_reads);
    for (struct list *at = e->sessions.next; at != &e->sessions; at = at->next) {
        reroute_queue(&LIST_ELEMENT(at, struct lockd_session, at)->queue);
    }
}
