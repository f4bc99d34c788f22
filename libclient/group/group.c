/* SPDX-License-Identifier: Apache-2.0
 *
 * group.c -- the state that a client shares among the cells of a group: its lifetime, one
 * engine for each cell, and the update that runs after any change.
 *
 * An engine is tied to the *name* of a cell.  A cell that was restored from a backup has a new
 * id and perhaps new endpoints, but keeps its engine.
 *
 * A reply at one engine can move calls to other engines and affect any group session.  The code
 * that handles the reply only sets flags.  group_update() acts on these flags before control
 * returns to the driver, when no caller still has a pointer to a call or a per-cell session.
 */
#include "libclient/group/internal.h"

#include "lease/api/group_backup.h"

#include <stdlib.h>

static struct bytes name_of(const struct engine *e)
{
    return bytes_of(e->cell, strlen(e->cell));
}

/* ------------------------------------- creating and freeing the group's state */

bool group_prepare(struct call *c)
{
    twophase_call_wrap(c);
    return c->session == NULL || name_fifo_attach(c);
}

static void wrap_all(const struct list *calls)
{
    for (struct list *at = calls->next; at != calls; at = at->next) {
        twophase_call_wrap(LIST_ELEMENT(at, struct call, at));
    }
}

/* Creates the group's state when the client discovers that its cell is in a group, and converts
 * the existing sessions into group sessions.  Returns false if out of memory. */
static bool begin(struct engine *entry_engine, uint64_t now_ms)
{
    struct group *g = calloc(1, sizeof *g);
    if (g == NULL || !timers_reserve(&entry_engine->timers)) {
        free(g);
        return false;
    }
    g->entry_engine = entry_engine;
    /* Until now, one cell has answered all of the client's requests.  If there were any replies,
     * some may have been about names that will now be routed to other cells. */
    g->rerouted = entry_engine->newest_revision > 0;
    g->poll_ms = TIMER_NEVER;
    g->timer.kind = TIMER_GROUP;
    g->round_robin = (uint32_t)random_between(&entry_engine->endpoints, 0, GROUP_CELLS_MAX - 1);
    list_init(&g->group_sessions);
    list_init(&g->dirty);
    list_init(&g->ended);
    list_init(&g->unapplied.idle);
    entry_engine->group = g;
    wrap_all(&entry_engine->common.paused);
    wrap_all(&entry_engine->common.unsent);
    for (struct list *at = entry_engine->sessions.next, *next; at != &entry_engine->sessions;
         at = next) {
        struct lockd_session *s = LIST_ELEMENT(at, struct lockd_session, at);
        next = at->next;
        if (session_alive(s)) {
            group_session_convert(s, now_ms);
        }
    }
    return true;
}

void group_expect(struct engine *e, uint64_t now_ms, const struct wire_request *request)
{
    if (e->group == NULL &&
        (request_needs_twophase(request) || request_guard_needs_twophase(request))) {
        e->in_group.expects_twophase = true;
        if (e->in_group.group_epoch != 0) {
            /* begin() fails only if memory runs out.  Ignore that here, because starting the
             * request will then fail for the same reason. */
            (void)begin(e, now_ms);
        }
    }
}

static void free_ended_cell_sessions(struct group *g, uint64_t now_ms)
{
    while (!list_empty(&g->ended)) {
        struct lockd_session *cs =
            LIST_ELEMENT(g->ended.next, struct lockd_session, cell_session.at);
        list_remove(&cs->cell_session.at);
        session_destroy(cs, now_ms);
    }
}

void group_close(struct engine *entry_engine, uint64_t now_ms)
{
    struct group *g = entry_engine->group;
    for (struct list *at = g->group_sessions.next; at != &g->group_sessions; at = at->next) {
        session_end(LIST_ELEMENT(at, struct lockd_session, at), now_ms, LOCKD_CLOSED);
    }
    free_ended_cell_sessions(g, now_ms);
    roll_call_end(g, now_ms);
    for (uint32_t i = 0; i < group_engines_count(g); i++) {
        struct engine *e = group_engine_at(g, i);
        if (e->in_group.take != NULL) {
            call_end(e->in_group.take, now_ms, LOCKD_E_CLOSED);
        }
        engine_close(e, now_ms);
    }
    timers_set(&entry_engine->timers, &g->timer, TIMER_NEVER);
}

void group_destroy_sessions(struct engine *entry_engine)
{
    struct group *g = entry_engine->group;
    while (!list_empty(&g->group_sessions)) {
        session_destroy(LIST_ELEMENT(g->group_sessions.next, struct lockd_session, at),
                        /* now_ms= */ 0);
    }
}

void group_free(struct engine *entry_engine)
{
    struct group *g = entry_engine->group;
    while (g->others_count > 0) {
        engine_free(g->others[--g->others_count]);
    }
    assert(g->name_fifos.count == 0);
    timers_forget(&entry_engine->timers, &g->timer);
    unapplied_free(g);
    free(g->name_fifos.first);
    free(g->copy);
    free(g);
    entry_engine->group = NULL;
}

/* --------------------------------------------------- one engine for each cell */

struct engine *group_find_engine(const struct group *g, const struct group_cell *cell)
{
    for (uint32_t i = 0; i < group_engines_count(g); i++) {
        if (bytes_equal(name_of(group_engine_at(g, i)), cell->name)) {
            return group_engine_at(g, i);
        }
    }
    return NULL;
}

const struct group_cell *cell_of_engine(const struct engine *e)
{
    const struct group_map *map = group_map_of(e);
    return map == NULL ? NULL : group_cell_by_name(map, name_of(e));
}

static void copy_endpoints(const struct group_cell *cell,
                           char ret_text[GROUP_ENDPOINTS_MAX + 1])
{
    memcpy(ret_text, cell->endpoints.data, cell->endpoints.size);
    ret_text[cell->endpoints.size] = 0;
}

/* Creates the engine (a connection and its queues) for a further cell of the group's map.  Returns
 * an error text, or NULL on success. */
static const char *add_subengine(struct group *g, const struct group_cell *cell)
{
    static_assert((int)GROUP_NAME_MAX < (int)ENGINE_CELL_MAX, "an engine holds the name");
    struct engine *entry_engine = g->entry_engine, *e = NULL;
    char endpoints[GROUP_ENDPOINTS_MAX + 1];
    if (g->others_count == ENGINE_OTHER_CELLS_MAX) {
        return "this client has used too many cells of the group; create a new client";
    }
    if (group_endpoints_detached(cell->endpoints)) {
        return "the cell was restored from a group backup, and hasn't been readmitted; run "
               "`lockctl group add`";
    }
    copy_endpoints(cell, endpoints);
    struct engine_config config = entry_engine->config;
    config.endpoints = endpoints;
    config.label = entry_engine->label;
    config.seed = group_mix(config.seed + cell->seed);
    const enum lockd_rc rc =
        endpoints_name_local(endpoints) ? LOCKD_E_INVALID : engine_new(&config, &e);
    if (rc != LOCKD_OK) {
        return rc == LOCKD_E_INVALID ? "the group's map has malformed endpoints for a cell; "
                                       "correct them with lockctl group"
                                     : "out of memory";
    }
    engine_add_subengine(entry_engine, e);
    memcpy(e->cell, cell->name.data, cell->name.size);
    e->group = g;
    /* An assumption until the cell answers, which its voters may never do at a far site. */
    e->nearby.cell_has_read_replica = entry_engine->nearby.cell_has_read_replica;
    e->in_group.must_confirm = g->rerouted;
    e->in_group.endpoints_hash = group_hash(cell->endpoints);
    endpoints_disown(&e->endpoints);
    g->others[g->others_count++] = e;
    e->in_group.index = g->others_count;
    return NULL;
}

struct engine *group_engine_of_cell(struct engine *e, const struct group_cell *cell)
{
    struct group *g = e->group;
    struct engine *found = group_find_engine(g, cell);
    if (found != NULL || g->entry_engine->closed) {
        return found;
    }
    const char *why = add_subengine(g, cell);
    if (why != NULL) {
        JOIN(g->entry_engine->trouble, why);
        return NULL;
    }
    return group_engine_at(g, group_engines_count(g) - 1);
}

static const char superseded_text[] =
    "its cell doesn't have the id that the group's map names; if it was restored, readmit it "
    "with lockctl group add";

/* Returns whether the engine is connected to a cell that has been replaced by a new cell of the
 * same name.  That can happen because a cell keeps running after it is removed from the group.  The
 * connected cell counts as replaced if the client's map of the group lists a different id for the
 * name, and is newer than the last map of which that cell was a member. */
static bool is_superseded(const struct engine *e)
{
    const struct group_cell *cell = cell_of_engine(e);
    return cell != NULL && e->in_group.cell_id != 0 && e->in_group.cell_id != cell->id &&
           e->in_group.group_epoch < group_map_of(e)->epoch;
}

void engine_adopt_map(struct engine *e, uint64_t now_ms)
{
    const struct group_cell *cell = cell_of_engine(e);
    if (cell != NULL && e->in_group.endpoints_hash != group_hash(cell->endpoints)) {
        char endpoints[GROUP_ENDPOINTS_MAX + 1];
        copy_endpoints(cell, endpoints);
        endpoints_offer(&e->endpoints, endpoints);
        e->in_group.endpoints_hash = group_hash(cell->endpoints);
    }
    if (link_connected(&e->link) && is_superseded(e)) {
        link_leave(e, now_ms, superseded_text);
    }
}

bool engine_is_searching(const struct engine *e)
{
    const struct call *read = e->group->read;
    const size_t own_calls = read != NULL && read->engine == e ? 1 : 0;
    return e->link.state != LINK_READY && e->link.state != LINK_REPLICA &&
           (e->program_calls > own_calls || e->live_sessions > 0 || e->watches.wanted > 0);
}

const char *group_trouble(const struct engine *entry_engine)
{
    for (uint32_t i = 0; i < group_engines_count(entry_engine->group); i++) {
        const struct engine *e = group_engine_at(entry_engine->group, i);
        if (engine_is_searching(e) && e->trouble[0] != 0) {
            return e->trouble;
        }
    }
    return NULL;
}

/* --------------------------------------------------------- processing replies */

const char *group_status(struct engine *e, uint64_t now_ms, const struct wire_status *status)
{
    if (e->config.only_cell != NULL) {
        return NULL;
    }
    const bool begins =
        e->group == NULL && (!e->config.only_given || e->in_group.expects_twophase);
    if (begins && !begin(e, now_ms)) {
        return "out of memory";
    }
    /* A cell that was given up has adopted a map that is newer than any that lists it. */
    e->in_group.group_epoch = status->group_epoch - (status->group_given_up ? 1 : 0);
    if (e->config.only_given) {
        return NULL;
    }
    if (!group_parse_number(status->cell_id, 16,
                            &e->in_group.cell_id)) {
        e->in_group.cell_id = 0;
    }
    const enum stranger_step step = stranger_note_status(e, now_ms, status);
    if (step != STRANGER_NONE) {
        return step == STRANGER_NO_MEMORY  ? "out of memory"
               : step == STRANGER_RESTORED ? superseded_text
                                           : NULL;
    }
    group_note_epoch(e, status->group_epoch);
    return is_superseded(e) ? superseded_text : NULL;
}

/* Returns whether this reply makes it safe to read from the cell's followers again after a
 * migration.  The reply must reflect the master's newest state, and answer a request that was sent
 * after `must_confirm` was set.  Later sequential reads demand at least this reply's revision, so a
 * lagging follower can't answer them with data from before the migration. */
static bool confirms(const struct call *c, const struct wire_reply *reply)
{
    return reply->has_position && !call_is_replica_read(c) && reply->error != WIRE_MOVED &&
           reply->error != WIRE_PAUSED && !c->maybe_executed && !c->kind->upkeep &&
           c->wire_id >> SLOT_BITS > c->engine->in_group.confirm_after;
}

/* A lagging replica may not know yet that its cell has joined the group.  It then rejects paths
 * under "/ls/<group>", and calls a name missing instead of redirecting the client. */
static bool may_predate_joining(const struct call *c, const struct wire_reply *reply)
{
    return reply->error == WIRE_BAD_NAME ||
           (c->request.level == WIRE_SEQUENTIAL && reply->has_position && reply->group_epoch == 0 &&
            group_map_of(c->engine) != NULL);
}

bool group_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct engine *e = c->engine;
    if (e->group == NULL) {
        const uint64_t wire_id = c->wire_id;
        if (!begin(e, now_ms)) {
            link_leave(e, now_ms, "out of memory");
            return true;
        }
        if (call_of_id(e, wire_id) == NULL) {
            /* begin() ran out of memory while converting the call's session, and has ended both the
             * session and the call. */
            return true;
        }
    }
    if (c == e->in_group.inspection.read) {
        return false;
    }
    group_note_epoch(e, reply->group_epoch);
    e->in_group.must_confirm = e->in_group.must_confirm && !confirms(c, reply);
    name_fifo_answered(c, reply);
    if (late_copy_answered(c, now_ms, reply)) {
        return true;
    }
    if (reply->bind != 0 ||
        (reply->error == WIRE_OK && c->request.method == OP_SESSION_KEEPALIVE)) {
        binding_requested(c, now_ms, reply->bind);
    }
    const bool is_routed = route_name(c).size > 0;
    if (is_routed && call_is_replica_read(c) && may_predate_joining(c, reply)) {
        call_detach(c);
        call_require_master(c);
        group_enqueue(c, /* front= */ false);
        return true;
    }
    if (reply->error == WIRE_MOVED && is_routed) {
        refusal_moved(c, now_ms, reply);
        return true;
    }
    if (reply->error == WIRE_PAUSED && (is_routed || !c->kind->upkeep) && c != e->group->read) {
        refusal_paused(c, now_ms, reply);
        return true;
    }
    if (reply_confirms_withdrawal(c, reply)) {
        refusal_withdrawn(c, now_ms);
        return true;
    }
    if (route_retry_leader_write(c, reply)) {
        return true;
    }
    return request_needs_twophase(&c->request) ? twophase_call_answered(c, now_ms, reply)
                                      : twophase_call_wrap_refused(c, now_ms, reply);
}

/* -------------------------------------------------------- the deferred update */

void group_update(struct engine *e, uint64_t now_ms)
{
    struct group *g = e->group;
    if (g->updating) {
        g->changed = true;
        return;
    }
    g->updating = true;
    do {
        while (!list_empty(&g->dirty)) {
            group_session_update(
                LIST_ELEMENT(g->dirty.next, struct lockd_session, group_session.dirty), now_ms);
        }
        free_ended_cell_sessions(g, now_ms);
        roll_call_update(g, now_ms);
        map_update(g, now_ms);
        g->changed = false;
        for (uint32_t i = 0; i < group_engines_count(g); i++) {
            link_update_alone(group_engine_at(g, i), now_ms);
        }
    } while (g->changed || !list_empty(&g->dirty));
    map_set_timer(g, now_ms);
    g->updating = false;
}
