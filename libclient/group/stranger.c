/* SPDX-License-Identifier: Apache-2.0
 *
 * stranger.c -- decides whether the client leaves its map for an unrelated one.
 *
 * Two maps are *related* if they share a cell id, and their epochs then order them.  A map that
 * shares none belongs to a group that was restored or recreated, or to a restore drill, and its
 * epoch proves nothing.  The client adopts it only if no cell of its own map answers any more.
 *
 * A *stranger* is a cell whose id the client's map doesn't list.  If a stranger reports that it is
 * a member of a group, the client *inspects* it before it uses the connection: it reads that cell's
 * map, and sends nothing else.  A drill therefore receives no KeepAlive and no write.
 *
 * An unrelated map starts a *roll call*: a cell.status for each cell of the client's map, which
 * makes every engine search its endpoints.  Any replica that reports an id of the map ends it, even
 * one without a master.  The client is *orphaned* once the roll call has lasted ORPHANED_POLLS and
 * tried every endpoint.  It keeps its map even then, until it inspects a serving master that either
 * has a higher epoch, or belongs to the cell at the program's endpoints.
 */
#include "libclient/group/internal.h"

#include "lease/api/group_backup.h"

#include <stdlib.h>

enum {
    /* 5 s.  The roll call counts polls, so that a pause of the process doesn't pass for silence. */
    ORPHANED_POLLS = 10,
    ROLL_CALL_PAUSE_MS = 2000, /* From an answered roll call to the next one. */
    STRANGER_GONE_MS = 60000,  /* A roll call ends this long after the last unrelated map. */
};

static bool is_listed(const struct engine *e)
{
    return group_cell_by_id(group_map_of(e), e->in_group.cell_id) != NULL;
}

bool stranger_is_unrelated(const struct engine *source, const struct group_map *map)
{
    const struct group_map *own = group_map_of(source);
    const struct group *g = source->group;
    if (own == NULL || is_listed(source)) {
        return false;
    }
    /* The client has had only the backup's map, from a restored cell that is now readmitted. */
    if (!g->has_met_member && group_cell_by_id(map, g->restored_cell_id) != NULL) {
        return false;
    }
    for (uint32_t i = 0; i < map->cells_count; i++) {
        if (group_cell_by_id(own, map->cells[i].id) != NULL) {
            return false;
        }
    }
    return true;
}

/* -------------------------------------------------------------- the roll call */

static void on_roll_call_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    (void)now_ms;
    (void)rc;
    struct engine *e = c->engine;
    e->in_group.roll_call = NULL;
    e->in_group.is_called = true;
    e->group->roll_call.is_answered |= link_connected(&e->link) && is_listed(e);
}

static const struct call_kind roll_call = {.ended = on_roll_call_ended};

static void call_cell(struct engine *e)
{
    if (e == NULL || e->in_group.roll_call != NULL) {
        return;
    }
    const struct wire_request request = request_for(OP_CELL_STATUS, /* name= */ NULL);
    e->in_group.roll_call =
        call_new(e, &roll_call, /* session= */ NULL, &request, /* answer= */ NULL);
    if (e->in_group.roll_call != NULL) {
        e->in_group.rounds_before = e->link.rounds;
        call_begin(e->in_group.roll_call, TIMER_NEVER);
    }
}

/* Includes the program's endpoints, whose cell the map may no longer list. */
static void call_cells(struct group *g)
{
    const struct group_map *map = &g->copy->map;
    call_cell(g->entry_engine);
    for (uint32_t i = 0; i < map->cells_count; i++) {
        call_cell(group_engine_of_cell(g->entry_engine, &map->cells[i]));
    }
}

static void note_unrelated_map(struct group *g, uint64_t now_ms)
{
    struct roll_call *r = &g->roll_call;
    if (!r->is_running && now_ms >= r->next_ms) {
        *r = (struct roll_call){.is_running = true};
        for (uint32_t i = 0; i < group_engines_count(g); i++) {
            group_engine_at(g, i)->in_group.is_called = false;
        }
        call_cells(g);
    }
    r->until_ms = now_ms + STRANGER_GONE_MS;
}

void roll_call_poll(struct group *g)
{
    if (g->roll_call.is_running) {
        g->roll_call.polls++;
        call_cells(g);
    }
}

void roll_call_end(struct group *g, uint64_t now_ms)
{
    for (uint32_t i = 0; i < group_engines_count(g); i++) {
        struct call *c = group_engine_at(g, i)->in_group.roll_call;
        if (c != NULL) {
            call_end(c, now_ms, LOCKD_E_CANCELLED);
        }
    }
    g->roll_call = (struct roll_call){.next_ms = now_ms + ROLL_CALL_PAUSE_MS};
}

void roll_call_update(struct group *g, uint64_t now_ms)
{
    const struct roll_call *r = &g->roll_call;
    if (r->is_running && (r->is_answered || now_ms >= r->until_ms)) {
        roll_call_end(g, now_ms);
    }
}

/* Returns whether the roll call has tried all endpoints of the cell, or reached a stranger that it
 * may use, such as a restored cell. */
static bool was_searched(const struct engine *e)
{
    return e->in_group.is_called ||
           (e->in_group.roll_call != NULL &&
            e->link.rounds >= e->in_group.rounds_before + e->endpoints.count);
}

static bool is_orphaned(const struct group *g)
{
    const struct roll_call *r = &g->roll_call;
    bool orphaned = r->is_running && !r->is_answered && r->polls >= ORPHANED_POLLS;
    for (uint32_t i = 0; orphaned && i < g->copy->map.cells_count; i++) {
        const struct group_cell *cell = &g->copy->map.cells[i];
        const struct engine *e = group_find_engine(g, cell);
        /* The map of a group backup has no addresses to try. */
        orphaned = e == NULL ? group_endpoints_detached(cell->endpoints) : was_searched(e);
    }
    return orphaned;
}

/* ------------------------------------------------------ inspecting a stranger */

/* Forgets all that the client has learned from the cells of its map.  Its sessions expire, also
 * those that hold nothing, because the new group's data may be older than what they have read. */
static void start_again(struct group *g, uint64_t now_ms)
{
    LOG(g->entry_engine, LOCKD_WARNING,
        "no cell of the group's map answers; the client starts again with an unrelated map");
    for (struct list *at = g->group_sessions.next; at != &g->group_sessions; at = at->next) {
        struct lockd_session *s = LIST_ELEMENT(at, struct lockd_session, at);
        if (session_alive(s) && s->state != LOCKD_OPENING) {
            session_end(s, now_ms, LOCKD_EXPIRED);
        }
    }
    for (uint32_t i = 0; i < group_engines_count(g); i++) {
        engine_cell_replaced(group_engine_at(g, i));
    }
    memset(g->hints, 0, sizeof g->hints);
    g->newest_epoch = 0;
}

/* Acts on the map of the inspected cell, and takes ownership of it.  Returns the reason if the
 * client must leave the connection, otherwise NULL. */
static const char *judge(struct engine *e, uint64_t now_ms, struct map_copy *copy)
{
    struct group *g = e->group;
    struct inspection *inspection = &e->in_group.inspection;
    const bool is_newer = copy->map.epoch > g->copy->map.epoch;
    const bool is_unrelated = stranger_is_unrelated(e, &copy->map);
    if (is_unrelated) {
        note_unrelated_map(g, now_ms);
        inspection->is_successor = is_orphaned(g) && inspection->has_master &&
                                   (is_newer || e->in_group.cell_id == g->given_cell_id);
    }
    if (is_unrelated ? inspection->is_successor && inspection->is_master : is_newer) {
        if (is_unrelated) {
            start_again(g, now_ms);
        }
        map_adopt(g, now_ms, copy);
        return NULL;
    }
    free(copy);
    return is_unrelated && !inspection->is_successor
               ? "its group shares no cell with this client's map; the client changes to that "
                 "group only if none of its own cells answers"
               : NULL;
}

static void on_inspected(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct engine *e = c->engine;
    const uint64_t link = e->link.number;
    struct map_copy *copy = reply->error == WIRE_OK ? map_parse(e->group, reply->content) : NULL;
    call_end(c, now_ms, LOCKD_OK);
    const char *why = copy != NULL ? judge(e, now_ms, copy)
                                   : "this client's map doesn't list its cell, and it has "
                                     "returned no map of the same group";
    if (e->link.number != link || e->link.state != LINK_PROBING) {
        return;
    }
    if (why != NULL) {
        link_leave(e, now_ms, why);
    } else {
        call_detach(e->link.probe);
        call_send(e->link.probe, now_ms);
    }
}

static void on_inspection_lost(struct call *c, uint64_t now_ms)
{
    call_end(c, now_ms, LOCKD_E_UNAVAILABLE);
}

static void on_inspection_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    (void)now_ms;
    (void)rc;
    c->engine->in_group.inspection.read = NULL;
}

static const struct call_kind inspection_read = {.upkeep = true,
                                                 .urgent = true,
                                                 .answered = on_inspected,
                                                 .lost = on_inspection_lost,
                                                 .ended = on_inspection_ended};

enum stranger_step stranger_note_status(struct engine *e, uint64_t now_ms,
                                        const struct wire_status *status)
{
    struct group *g = e->group;
    struct inspection *inspection = &e->in_group.inspection;
    if (status->group_restored && g->copy == NULL) {
        g->restored_cell_id = e->in_group.cell_id;
    }
    if (g->copy == NULL || is_listed(e)) {
        g->roll_call.is_answered = true;
        g->has_met_member = g->has_met_member || g->copy != NULL;
        return STRANGER_NONE;
    }
    /* The cell may join a drill at any moment, and would then execute the requests that it has
     * paused.  A client that knows no other cell stays, so that operators can work there. */
    if (status->group_restored && g->has_met_member) {
        return STRANGER_RESTORED;
    }
    if (e->link.state != LINK_PROBING || e->in_group.cell_id == 0 || status->group_epoch == 0 ||
        status->group_restored || status->group_removed || status->group_given_up) {
        return STRANGER_NONE;
    }
    if (endpoints_is_given(&e->endpoints)) {
        g->given_cell_id = e->in_group.cell_id;
    }
    const bool is_master = status->serving && !status->group_waiting;
    const bool has_master =
        is_master || (!status->serving && status->master != 0 && status->master != status->replica);
    if (inspection->link == e->link.number && inspection->is_master == is_master &&
        inspection->has_master == has_master) {
        return inspection->is_successor ? STRANGER_PENDING : STRANGER_NONE;
    }
    const struct wire_request request = map_request();
    struct call *read =
        call_new(e, &inspection_read, /* session= */ NULL, &request, /* answer= */ NULL);
    if (read == NULL) {
        return STRANGER_NO_MEMORY;
    }
    *inspection = (struct inspection){
        .read = read, .link = e->link.number, .is_master = is_master, .has_master = has_master};
    read->fixed_cell = true;
    call_send(read, now_ms);
    return STRANGER_PENDING;
}
