/* SPDX-License-Identifier: Apache-2.0
 *
 * route.h -- a *route* carries this master's two-phase commit messages to the master of one
 * other cell.
 *
 * A route is an ordinary client of that cell.  liblockd's engine finds the master, pipelines the
 * messages in order, and repeats unanswered ones after a fail-over.  liblockd's driver provides the
 * sockets, TLS and name resolution.  The route adds a bound on the queue, and classifies failures.
 *
 * A route that has a `struct route_reader` carries no messages, but requests that have an answer:
 * reads of that cell's shard map, the orders of the steward (lockd/steward/), and the questions of
 * the web console.
 */
#ifndef LOCKD_CELLS_ROUTE_H
#define LOCKD_CELLS_ROUTE_H

#include <ev.h>

#include "lease/api/group_map.h"
#include "lease/api/operation.h"
#include "libclient/shared/tls/tls.h"

enum {
    /* A message that the other cell hasn't acknowledged within this time is dropped. */
    ROUTE_MESSAGE_MS = 2000,
    /* The limit for the total size of the unacknowledged messages to one cell. */
    ROUTE_QUEUE_BYTES = 32 * 1024 * 1024,
    /* A cell that acknowledges no message for this long is reported as silent.  A usual
     * fail-over takes less time. */
    ROUTE_SILENT_MS = 1000,
    /* The interval between attempts to connect after a failure that needs an operator, such as a
     * failed TLS handshake or denied access. */
    ROUTE_LOCKOUT_MS = 500,
    ROUTE_WHY_MAX = 512,
};

/* The identity and TLS settings with which this replica connects to other cells.  The strings
 * `self` and `obstacle` must outlive the route. */
struct route_access {
    const char *self;                      /* The name of this replica's own cell. */
    const struct tls_source *certificates; /* NULL: connect without TLS. */
    /* The name that the other cells' certificates must have.  If empty, each certificate must
     * name the host of its endpoint. */
    const char *tls_name;
    const char *credential; /* The path of the credential file; "": none. */
    /* A configuration error that prevents all connections, as text for the operator; NULL if
     * there is none. */
    const char *obstacle;
};

enum route_state {
    ROUTE_WORKS = 0,
    ROUTE_SILENT,     /* No master of the other cell answers. */
    /* The other cell's master receives the messages, but refuses them until an operator acts. */
    ROUTE_REFUSED,
    /* Until an operator acts, the messages don't reach the other cell's two-phase commit code: for
     * example, the TLS handshake fails or this replica is denied access. */
    ROUTE_LOCKED_OUT,
    /* Only cells with other ids answer at the endpoints, such as a restored cell or a drill. */
    ROUTE_STRANGER,
};

/* Receives the answers to route_ask().  `content` is borrowed for the call, and is empty if the
 * other cell has refused the request. */
struct route_reader {
    void (*answered)(void *context, uint64_t cell, uint32_t tag, struct bytes content);
    void *context;
    /* `content` is the whole line of the reply, which may be an error, or is empty as soon as no
     * master can be reached.  Only such a reader may ask for OP_CELL_STATUS. */
    bool raw;
};

struct route;

/* Creates a route (this master's client connection) to the cell, without connecting yet.  Returns
 * NULL if memory runs out. */
struct route *route_new(struct ev_loop *ev, const struct group_cell *cell,
                        const struct route_access *access, struct route_reader reader);
void route_free(struct route *r);

/* Returns whether the route was created with the other cell's current endpoints and this replica's
 * current certificates.  If not, the route must be replaced. */
bool route_fits(const struct route *r, const struct group_cell *cell,
                const struct route_access *access);

void route_send(struct route *r, uint64_t now_ms, struct bytes message);

struct route_question {
    uint32_t tag;
    /* OP_GROUP_ORDER or OP_GROUP_QUERY with an encoded `order`, OP_CELL_STATUS, or OP_NODE_GET to
     * read the map at any replica whose state is at most `max_age_ms` old. */
    enum operation method;
    struct bytes order;
    uint32_t max_age_ms;
};

/* The answer comes from the event loop with the same tag, or not at all. */
void route_ask(struct route *r, uint64_t now_ms, const struct route_question *question);

void route_flush(struct route *r, uint64_t now_ms);

/* Call when a message arrives from the cell that `r` connects to.  The message proves that the cell
 * takes part in transactions again, so this function clears the state ROUTE_REFUSED. */
void route_heard(struct route *r);

/* Records a failure if queued messages have waited too long for the other cell to answer.  Returns
 * true if any message has failed since the last check.  Call this function at short intervals. */
bool route_check(struct route *r, uint64_t now_ms);

enum route_state route_state(const struct route *r);

/* Returns a text for the operator that explains why messages to the other cell last failed, and
 * what to do about it. */
const char *route_why(const struct route *r);

#endif
