/* SPDX-License-Identifier: Apache-2.0
 *
 * routes.c -- keeps one route (a client connection) for each other cell that this master sends
 * messages to, and reports the routes' failures.  routes.h has the contract.
 */
#include "lockd/cells/routes.h"

#include "lockd/os/clock.h"
#include "lockd/os/recent.h"
#include "lockd/os/trace.h"

#include <stdlib.h>

enum { TARGETS_MAX = 2 * GROUP_CELLS_MAX }; /* The cells of the current and the next map. */

struct target {
    uint64_t cell;
    char name[GROUP_NAME_MAX + 1];
    struct route *route;
    uint64_t used_ms;
    enum route_state logged;
    uint64_t logged_ms;
};

struct routes {
    struct ev_loop *ev;
    struct routes_handler handler;
    ev_timer check;
    struct target targets[TARGETS_MAX];
    uint32_t count;
};

static void remove_target(struct routes *all, struct target *t)
{
    route_free(t->route);
    *t = all->targets[--all->count];
    if (all->count == 0) {
        ev_timer_stop(all->ev, &all->check);
    }
}

/* Returns the index of the cell's entry in `all->targets`, or `all->count` if it has none. */
static uint32_t index_of(const struct routes *all, uint64_t cell)
{
    uint32_t i = 0;
    while (i < all->count && all->targets[i].cell != cell) {
        i++;
    }
    return i;
}

/* -------------------------------------------------------------------- checks */

/* Logs each change in the state of the connection to one other cell.  With `repeats`, repeats the
 * warning every RECENT_MS. */
static void log_state(const struct routes *all, struct target *t, uint64_t now_ms, bool repeats)
{
    const enum route_state state = route_state(t->route);
    if (all->handler.failed_event == NULL ||
        (state == t->logged && (!repeats || now_ms - t->logged_ms < RECENT_MS))) {
        return;
    }
    t->logged = state;
    t->logged_ms = now_ms;
    if (state == ROUTE_WORKS) {
        trace_event(TRACE_INFO, all->handler.works_event, trace_text("cell", t->name));
    } else {
        trace_event(TRACE_WARN, all->handler.failed_event, trace_text("cell", t->name),
                    trace_text("reason", route_why(t->route)));
    }
}

static void check_target(struct routes *all, struct target *t, uint64_t now_ms)
{
    const bool failed = route_check(t->route, now_ms) && all->handler.answered == NULL;
    log_state(all, t, now_ms, /* repeats= */ failed);
    if (failed) {
        const enum route_state state = route_state(t->route);
        all->handler.failed(all->handler.context, t->cell,
                            /* refused= */ state == ROUTE_REFUSED || state == ROUTE_LOCKED_OUT,
                            route_why(t->route));
    }
}

static bool fits(const struct routes *all, const struct target *t, const struct group_cell *cell)
{
    const struct route_access access = all->handler.access(all->handler.context);
    return route_fits(t->route, cell, &access);
}

static bool is_outdated(const struct routes *all, const struct target *t)
{
    if (all->handler.map == NULL) {
        return false;
    }
    const struct group_map *map = all->handler.map(all->handler.context);
    const struct group_cell *cell = map == NULL ? NULL : group_cell_by_id(map, t->cell);
    return cell == NULL || !fits(all, t, cell);
}

static void on_check(struct ev_loop *ev, ev_timer *timer, int events)
{
    (void)ev;
    (void)events;
    struct routes *all = timer->data;
    const uint64_t now_ms = clock_boottime_ms();
    for (uint32_t i = all->count; i-- > 0;) {
        struct target *t = &all->targets[i];
        if (is_outdated(all, t) || now_ms - t->used_ms >= ROUTES_UNUSED_MS) {
            remove_target(all, t);
        } else {
            check_target(all, t, now_ms);
        }
    }
}

/* ------------------------------------------------------------------ lifetime */

struct routes *routes_new(struct ev_loop *ev, const struct routes_handler *handler)
{
    struct routes *all = calloc(1, sizeof *all);
    if (all != NULL) {
        all->ev = ev;
        all->handler = *handler;
        /* No client waits for the failure of a read, so an idle master needn't wake as often. */
        const double every_s =
            (handler->answered != NULL ? ROUTE_SILENT_MS : ROUTES_CHECK_MS) / 1000.0;
        ev_timer_init(&all->check, on_check, every_s, every_s);
        all->check.data = all;
    }
    return all;
}

void routes_free(struct routes *all)
{
    while (all != NULL && all->count > 0) {
        remove_target(all, &all->targets[0]);
    }
    free(all);
}

/* ------------------------------------------------------------------ messages */

/* Adds a route (a client connection) to a cell.  Returns NULL if memory runs out, or if the table
 * is still full of cells from an old shard map; on_check() soon removes those. */
static struct target *add_target(struct routes *all, const struct group_cell *cell)
{
    const struct route_access access = all->handler.access(all->handler.context);
    const struct route_reader reader = {all->handler.answered, all->handler.context,
                                        all->handler.raw};
    struct route *route =
        all->count < TARGETS_MAX ? route_new(all->ev, cell, &access, reader) : NULL;
    if (route == NULL) {
        return NULL;
    }
    if (all->count == 0) {
        ev_timer_again(all->ev, &all->check);
    }
    struct target *t = &all->targets[all->count++];
    *t = (struct target){.cell = cell->id, .route = route};
    memcpy(t->name, cell->name.data, cell->name.size);
    return t;
}

static struct target *use_target(struct routes *all, const struct group_cell *cell)
{
    const uint32_t i = index_of(all, cell->id);
    struct target *t = i < all->count ? &all->targets[i] : add_target(all, cell);
    if (t != NULL) {
        t->used_ms = clock_boottime_ms();
    }
    return t;
}

void routes_send(struct routes *all, const struct group_cell *to, struct bytes message)
{
    struct target *t = use_target(all, to);
    if (t != NULL) {
        route_send(t->route, t->used_ms, message);
    }
}

void routes_ask(struct routes *all, const struct group_cell *to,
                const struct route_question *question)
{
    const uint32_t i = index_of(all, to->id);
    if (i < all->count && !fits(all, &all->targets[i], to)) {
        remove_target(all, &all->targets[i]);
    }
    struct target *t = use_target(all, to);
    if (t != NULL) {
        route_ask(t->route, t->used_ms, question);
    }
}

void routes_flush(struct routes *all)
{
    const uint64_t now_ms = clock_boottime_ms();
    for (uint32_t i = 0; i < all->count; i++) {
        route_flush(all->targets[i].route, now_ms);
    }
}

/* ----------------------------------------------------------------- failures */

const char *routes_warning(const struct routes *all, uint32_t at)
{
    for (uint32_t i = 0; all != NULL && i < all->count; i++) {
        const struct route *route = all->targets[i].route;
        if (route_state(route) != ROUTE_WORKS && at-- == 0) {
            return route_why(route);
        }
    }
    return NULL;
}

bool routes_link(const struct routes *all, uint32_t at, struct route_link *ret_link)
{
    if (all == NULL || at >= all->count) {
        return false;
    }
    const struct target *t = &all->targets[at];
    *ret_link = (struct route_link){t->cell, t->name, route_state(t->route), route_why(t->route)};
    return true;
}

const char *routes_heard(struct routes *all, uint64_t cell)
{
    const uint32_t i = all == NULL ? 0 : index_of(all, cell);
    if (all == NULL || i == all->count) {
        return NULL;
    }
    struct route *route = all->targets[i].route;
    route_heard(route);
    return route_state(route) == ROUTE_LOCKED_OUT ? route_why(route) : NULL;
}
