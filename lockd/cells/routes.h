/* SPDX-License-Identifier: Apache-2.0
 *
 * routes.h -- carries a master's two-phase commit messages to the masters of the other cells of
 * its group.
 *
 *     routes_send() ... routes_flush() --> a route for each cell --> group.relay at its master
 *
 * A *route* is a client connection to one cell, created for the first message to that cell.  It
 * is closed when it has been idle, when the endpoints or certificates change, or when this
 * replica stops being master.  Closing a route drops its messages.  A message is also dropped
 * if it times out or finds the queue full.  The service retransmits whatever still matters.
 *
 * A set whose handler has `answered` asks questions instead (routes_ask()).  Its failures fail no
 * request of a client, because cells that use no cross-cell transactions needn't reach each other.
 *
 * Nothing here blocks.  All functions must be called on the event loop's thread.
 */
#ifndef LOCKD_CELLS_ROUTES_H
#define LOCKD_CELLS_ROUTES_H

#include "lockd/cells/route.h"

enum {
    /* The interval at which the connections to other cells are checked for failures. */
    ROUTES_CHECK_MS = 50,
    ROUTES_UNUSED_MS = 60000, /* A connection is closed after this long without a message. */
};

struct routes_handler {
    /* Returns the current shard map, or NULL if the cell has none or this replica isn't the
     * master.  Routes to other cells than the map's are closed.  Without this callback, a route may
     * lead to any cell. */
    const struct group_map *(*map)(void *context);
    struct route_access (*access)(void *context);
    /* Reports that messages to a cell are failing; service_relay_failed() explains the
     * arguments.  Called repeatedly while the failure lasts, and only from the event loop's
     * watchers, never from within a routes_*() call. */
    void (*failed)(void *context, uint64_t cell, bool refused, const char *why);
    /* NULL for a set that carries messages.  Called only from the event loop's watchers. */
    void (*answered)(void *context, uint64_t cell, uint32_t tag, struct bytes content);
    bool raw; /* See struct route_reader. */
    /* The events that the log shows when a route begins to fail, and when it works again.
     * NULL: the set logs nothing. */
    const char *failed_event, *works_event;
    void *context;
};

struct routes;

/* Creates an empty set of connections to other cells.  Returns NULL if memory runs out. */
struct routes *routes_new(struct ev_loop *ev, const struct routes_handler *handler);
void routes_free(struct routes *all); /* `all` may be NULL. */

/* Queues a copy of the message for the cell `to`.  routes_flush() sends it. */
void routes_send(struct routes *all, const struct group_cell *to, struct bytes message);

/* Queues a question to the cell `to`; see route_ask(). */
void routes_ask(struct routes *all, const struct group_cell *to,
                const struct route_question *question);

/* Writes the queued messages to the sockets, for each cell whose master has been found. */
void routes_flush(struct routes *all);

/* Returns a text that explains why messages to another cell are failing.  `at` selects one of the
 * failing cells, counted from 0.  Returns NULL if there are no more.  `all` may be NULL. */
const char *routes_warning(const struct routes *all, uint32_t at);

struct route_link {
    uint64_t id;      /* The other cell's id. */
    const char *cell; /* The other cell's name. */
    enum route_state state;
    const char *why; /* Unless the state is ROUTE_WORKS: the cause, and what to do about it. */
};

/* Describes route number `at`, counted from 0.  Returns false if there are no more.  The strings
 * are valid until the event loop continues.  `all` may be NULL. */
bool routes_link(const struct routes *all, uint32_t at, struct route_link *ret_link);

/* Call for each message that arrives from another cell.  If this replica can't send its answer to
 * that cell, for example because TLS fails or access is denied (ROUTE_LOCKED_OUT), returns the
 * reason as text.  Otherwise returns NULL. `all` may be NULL. */
const char *routes_heard(struct routes *all, uint64_t cell);

#endif
