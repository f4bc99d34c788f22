/* SPDX-License-Identifier: Apache-2.0
 *
 * map.c -- reads and refreshes the group's map, which lists the cells and determines each
 * name's default cell.
 *
 * Every cell stores the map as a file.  The map only tells the client where to ask first, and a
 * cell refuses a name that it doesn't store.  An outdated map is therefore safe, and any
 * replica of any cell may supply it, even one without a master.  Among maps that share a
 * cell, the client keeps the one with the highest epoch.  stranger.c decides about the others.
 *
 * The client reads the map immediately when a cell reports a higher epoch.  While a cell is
 * unreachable, keeps answering `paused`, or redirects to an unknown cell, the client polls the
 * cells in rotation, with exponential backoff.
 */
#include "libclient/group/internal.h"

#include <stdlib.h>

enum {
    /* If the search for a cell's master takes longer than this, the client checks whether the
     * group's map of cells has changed. */
    UNREACHABLE_MS = 500,
    READ_PAUSE_MS = 50, /* The first backoff after a read that returned no newer map. */
    READ_PAUSE_DOUBLINGS = 6,
    /* The timeout of a read of the map, in multiples of the timeout for connecting. */
    READ_CONNECT_TIMES = 2,
};

const struct group_map *group_map_of(const struct engine *e)
{
    return e->group == NULL || e->group->copy == NULL ? NULL : &e->group->copy->map;
}

bool group_awaits_map(const struct engine *e)
{
    const struct group *g = e->group;
    return g != NULL && !g->first_read_done && (g->refresh_due || g->read != NULL);
}

void group_refresh_map(struct engine *e)
{
    if (e->group != NULL && !e->config.only_given && e->group->newest_epoch > 0) {
        e->group->refresh_due = true;
    }
}

static uint64_t epoch_of(const struct group *g)
{
    return g->copy == NULL ? 0 : g->copy->map.epoch;
}

void group_note_epoch(struct engine *e, uint64_t epoch)
{
    struct group *g = e->group;
    if (g == NULL || epoch <= epoch_of(g)) {
        return;
    }
    if (epoch > g->newest_epoch) {
        g->newest_epoch = epoch;
        g->next_read_ms = 0;
    }
    g->source = e;
    group_refresh_map(e);
}

/* ------------------------------------------------------------ reading the map */

struct wire_request map_request(void)
{
    struct wire_request request = request_for(OP_NODE_GET, "/ls/local/" GROUP_FILE);
    request.level = WIRE_STALE;
    return request;
}

struct map_copy *map_parse(const struct group *g, struct bytes text)
{
    struct map_copy *copy = text.size == 0 ? NULL : malloc(sizeof *copy + text.size);
    if (copy == NULL) {
        return NULL;
    }
    memcpy(copy->text, text.chars, text.size);
    if (!group_map_parse(bytes_of(copy->text, text.size), &copy->map) ||
        (g->copy != NULL && !bytes_equal(copy->map.name, g->copy->map.name))) {
        free(copy);
        return NULL;
    }
    return copy;
}

static void reroute_all(struct group *g, uint64_t now_ms)
{
    for (uint32_t i = 0; i < group_engines_count(g); i++) {
        group_reroute(group_engine_at(g, i), now_ms);
    }
}

void map_adopt(struct group *g, uint64_t now_ms, struct map_copy *copy)
{
    if (g->copy != NULL) {
        route_changed(g);
    }
    if (g->roll_call.is_running) {
        roll_call_end(g, now_ms);
    }
    free(g->copy);
    g->copy = copy;
    for (uint32_t i = 0; i < group_engines_count(g); i++) {
        const uint64_t id = group_engine_at(g, i)->in_group.cell_id;
        g->has_met_member = g->has_met_member || group_cell_by_id(&copy->map, id) != NULL;
    }
    g->first_read_done = true;
    g->fruitless_reads = 0;
    g->newest_epoch = copy->map.epoch > g->newest_epoch ? copy->map.epoch : g->newest_epoch;
    g->refresh_due = g->newest_epoch > copy->map.epoch;
    LOG(g->entry_engine, LOCKD_INFO, "the group has a new map");
    for (uint32_t i = 0; i < group_engines_count(g); i++) {
        engine_adopt_map(group_engine_at(g, i), now_ms);
    }
    for (struct list *at = g->group_sessions.next; at != &g->group_sessions; at = at->next) {
        group_session_set_dirty(LIST_ELEMENT(at, struct lockd_session, at));
    }
    reroute_all(g, now_ms);
}

static void on_read(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct engine *e = c->engine;
    struct map_copy *copy = map_parse(e->group, reply->content);
    const bool is_newer = copy != NULL && copy->map.epoch > epoch_of(e->group);
    const bool is_unrelated = is_newer && stranger_is_unrelated(e, &copy->map);
    call_end(c, now_ms, is_newer && !is_unrelated ? LOCKD_OK : LOCKD_E_TOO_OLD);
    if (is_newer && !is_unrelated) {
        map_adopt(e->group, now_ms, copy);
        return;
    }
    free(copy);
    if (is_unrelated) {
        e->group->source = NULL;
    }
    /* The cell may have been readmitted since the client connected, so inspect it again. */
    if (is_unrelated && (e->link.state == LINK_READY || e->link.state == LINK_REPLICA)) {
        link_leave(e, now_ms, "its group shares no cell with this client's map");
    }
}

/* Increases the backoff after a read of the map has failed or returned nothing newer. */
static void on_fruitless_read(struct group *g, uint64_t now_ms)
{
    const uint64_t pause_ms = (uint64_t)READ_PAUSE_MS << g->fruitless_reads;
    g->fruitless_reads += g->fruitless_reads < READ_PAUSE_DOUBLINGS ? 1 : 0;
    g->next_read_ms =
        now_ms + random_between(&g->entry_engine->endpoints, pause_ms / 2, pause_ms);
    if (!g->first_read_done) {
        g->first_read_done = true;
        /* Release the calls that were waiting for the first read of the group's map.  Without a
         * map, they go to the cell that the program connected to.  That cell will answer them, or
         * refuse them with a reason. */
        reroute_all(g, now_ms);
    }
}

static void on_read_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    struct group *g = c->engine->group;
    g->read = NULL;
    if (rc != LOCKD_OK) {
        on_fruitless_read(g, now_ms);
    }
}

static const struct call_kind map_read = {.succeeded = on_read, .ended = on_read_ended};

/* Chooses the cell from which to read the map: the one that has reported a newer map, or else
 * the next in rotation that isn't known to be unreachable.  Connected cells get no preference,
 * since a connected cell may be the one whose map is outdated. */
static struct engine *choose_source(struct group *g)
{
    struct engine *shown = g->source;
    g->source = NULL;
    if (shown != NULL || g->copy == NULL) {
        return shown != NULL ? shown : g->entry_engine;
    }
    const struct group_map *map = &g->copy->map;
    for (uint32_t tries = 0; tries <= map->cells_count; tries++) {
        /* One extra position in the rotation stands for the cell whose endpoints the program gave,
         * which may not be in the map. */
        const uint32_t i = g->round_robin++ % (map->cells_count + 1);
        struct engine *e = i == map->cells_count
                               ? g->entry_engine
                               : group_engine_of_cell(g->entry_engine, &map->cells[i]);
        if (e != NULL && !engine_is_searching(e)) {
            return e;
        }
    }
    struct engine *e =
        group_engine_of_cell(g->entry_engine, &map->cells[g->round_robin++ % map->cells_count]);
    return e != NULL ? e : g->entry_engine;
}

bool group_reads_map(const struct call *c)
{
    return c->kind == &map_read;
}

static bool wants_read(const struct group *g)
{
    return g->refresh_due && g->read == NULL && !g->entry_engine->closed;
}

void map_update(struct group *g, uint64_t now_ms)
{
    if (!wants_read(g) || now_ms < g->next_read_ms) {
        return;
    }
    struct engine *e = choose_source(g);
    const struct wire_request request = map_request();
    g->read = call_new(e, &map_read, /* session= */ NULL, &request, /* answer= */ NULL);
    if (g->read == NULL) {
        on_fruitless_read(g, now_ms);
        return;
    }
    g->refresh_due = false;
    g->read->fixed_cell = true;
    call_begin(g->read, now_ms + READ_CONNECT_TIMES * (uint64_t)e->config.connect_ms);
}

/* ------------------------------------------------ detecting unreachable cells */

bool engine_is_unreachable(const struct engine *e, uint64_t now_ms)
{
    return engine_is_searching(e) && now_ms - e->endpoints.since_ms >= UNREACHABLE_MS;
}

void map_set_timer(struct group *g, uint64_t now_ms)
{
    if (g->entry_engine->closed || g->entry_engine->config.only_given) {
        return;
    }
    for (uint32_t i = 0; i < group_engines_count(g) && g->poll_ms == TIMER_NEVER; i++) {
        if (engine_is_searching(group_engine_at(g, i))) {
            g->poll_ms = now_ms + UNREACHABLE_MS;
        }
    }
    const uint64_t next_read_ms = wants_read(g) ? g->next_read_ms : TIMER_NEVER;
    timers_set(&g->entry_engine->timers, &g->timer,
               next_read_ms < g->poll_ms ? next_read_ms : g->poll_ms);
}

void group_tick(struct engine *entry_engine, uint64_t now_ms)
{
    struct group *g = entry_engine->group;
    /* group_update() sets the timer again. */
    timers_set(&entry_engine->timers, &g->timer, TIMER_NEVER);
    if (now_ms < g->poll_ms) {
        return;
    }
    g->poll_ms = TIMER_NEVER;
    roll_call_poll(g);
    for (uint32_t i = 0; i < group_engines_count(g); i++) {
        struct engine *e = group_engine_at(g, i);
        if (engine_is_unreachable(e, now_ms)) {
            group_refresh_map(e);
            g->unreachable = e;
            group_reroute(e, now_ms);
            g->unreachable = NULL;
            stall_on_unreachable(e);
        }
    }
}
