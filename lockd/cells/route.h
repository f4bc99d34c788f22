/* SPDX-License-Identifier: Apache-2.0
 *
 * route.h -- the way to the master of one other cell.
 *
 * A route is a client of that cell.  liblockd's engine finds the master, pipelines the messages
 * in their order, and repeats unanswered ones after a fail-over.  liblockd's driver has the
 * sockets, TLS and name resolution.  The route adds a bound on the queue, and judges failures.
 */
#ifndef LOCKD_CELLS_ROUTE_H
#define LOCKD_CELLS_ROUTE_H

#include <ev.h>

#include "libclient/shared/tls/tls.h"
#include "lease/api/group_map.h"

enum {
    ROUTE_MESSAGE_MS = 2000,              /* An older message is dropped. */
    ROUTE_QUEUE_BYTES = 32 * 1024 * 1024, /* Of the messages without a receipt. */
    ROUTE_SILENT_MS = 1000,               /* Longer than a usual fail-over. */
    ROUTE_LOCKOUT_MS = 500,               /* Between attempts at a cell that locks it out. */
    ROUTE_WHY_MAX = 512,
};

/* How this replica connects.  `self` and `obstacle` must outlive the route. */
struct route_access {
    const char *self;                      /* The name of its own cell. */
    const struct tls_source *certificates; /* NULL: connections are plain. */
    const char *tls_name;   /* "": certificates must name the endpoints' hosts. */
    const char *credential; /* The path of its file; "": none. */
    const char *obstacle;   /* Why it can't connect at all; NULL: it can. */
};

enum route_state {
    ROUTE_WORKS = 0,
    ROUTE_SILENT,     /* No master of the cell answers. */
    ROUTE_REFUSED,    /* Its master can't use the messages until an operator acts. */
    ROUTE_LOCKED_OUT, /* The same, and the messages don't even reach its service. */
};

struct route;

/* NULL: out of memory. */
struct route *route_new(struct ev_loop *ev, const struct group_cell *cell,
                        const struct route_access *access);
void route_free(struct route *r);

/* Was it made for these endpoints and certificates? */
bool route_fits(const struct route *r, const struct group_cell *cell,
                const struct route_access *access);

void route_send(struct route *r, uint64_t now_ms, struct bytes message);
void route_flush(struct route *r, uint64_t now_ms);

/* A message from that cell has arrived, so an older ROUTE_REFUSED is over. */
void route_heard(struct route *r);

/* Call it at short intervals.  True: messages have failed since the last call. */
bool route_check(struct route *r, uint64_t now_ms);

enum route_state route_state(const struct route *r);

/* The cause of that state and the next step, for people. */
const char *route_why(const struct route *r);

#endif
