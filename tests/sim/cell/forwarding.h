/* SPDX-License-Identifier: Apache-2.0
 *
 * forwarding.h -- holds, forwards and dismisses a replica's connections, by the real rules of
 * lockd/core/replica/forward.h.  It does the work of lockd/clients/conn/forward.c and link.c.
 *
 * A transport (links/, or group/tcp.c) carries the bytes.  A follower's link is one more of its
 * connections, so the link has the same faults as a client's, and the master's side has the same
 * checks.  The link also stalls while the network between the two replicas is cut or clogged.
 */
#ifndef TESTS_SIM_CELL_FORWARDING_H
#define TESTS_SIM_CELL_FORWARDING_H

#include "libclient/shared/wire/wire.h"
#include "tests/sim/cell/replica.h"

/* Connections have the transport's numbers.  `w` is the world of the replicas. */
struct forwarding_transport {
    uint64_t (*dial)(struct world *w, uint64_t client, uint32_t master); /* Returns the link. */
    void (*send_up)(struct world *w, uint64_t link, struct bytes line);
    void (*hang_up)(struct world *w, uint64_t link); /* The follower closes its end. */
    void (*send_down)(struct world *w, uint64_t connection, struct bytes line);
    void (*resume)(struct world *w, uint64_t connection); /* Offers the waiting lines again. */
    void (*close)(struct world *w, uint64_t connection);  /* The accepting replica closes it. */
};

/* The state of one connection at the replica that accepts it. */
struct forwarding;

/* `is_bound`: the listener forwards.  `client`: the connection whose link this is, or NULL.  The
 * caller frees the result when the world ends. */
struct forwarding *forwarding_new(struct world *w, struct replica *r,
                                  const struct forwarding_transport *transport,
                                  uint64_t connection, bool is_bound, struct forwarding *client);
void forwarding_free(struct forwarding *f);

enum forwarding_verdict {
    FORWARDING_NOT_YET, /* Offer the line again at `resume`. */
    FORWARDING_HANDLED,
    FORWARDING_FOR_SERVICE,
};

/* Offers the connection's next line, which has its newline. */
enum forwarding_verdict forwarding_take(struct forwarding *f, struct bytes line);

/* The accepting replica has noticed that the connection is closed. */
void forwarding_closed(struct forwarding *f);

/* Remove the replicas' addresses if the client has come through a listener that forwards. */
void forwarding_adapt_reply(const struct forwarding *f, struct wire_reply *reply);
void forwarding_adapt_event(const struct forwarding *f, struct wire_notification *event);

/* What arrives at the follower's end of a link. */
void forwarding_link_connected(struct forwarding *link);
void forwarding_link_received(struct forwarding *link, struct bytes data);
void forwarding_link_lost(struct forwarding *link);

/* When to try again to deliver the link's bytes; 0: they pass now. */
uint64_t forwarding_link_blocked_until_us(const struct forwarding *link);

/* Call after each turn of a replica, and when its process has ended. */
void forwarding_turned(struct world *w, struct replica *r);
void forwarding_crashed(struct replica *r);

/* May a replica that is shutting down end? */
static inline bool forwarding_is_drained(const struct replica *r)
{
    return r->forwarded == NULL;
}

#endif
