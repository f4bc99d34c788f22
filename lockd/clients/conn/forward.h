/* SPDX-License-Identifier: Apache-2.0
 *
 * forward.h -- the state of a connection that is to reach the master.
 *
 *     client <--> conn | conn <------ link ------> conn --> service
 *                 follower                         master
 *
 *     forward.c  carries out the decisions of lockd/core/replica/forward.h
 *     link.c     the follower's end of a link: dials, and copies lines
 *     admit.c    the master's end: turns the link into a client
 *
 * Both ends of a link are ordinary connections, with the same batches, threads, TLS and limits.
 * A link begins with one plain byte, by which the peer port tells it from a connection for Paxos.
 * After the TLS handshake, if any, the follower sends the client's origin (origin.h).  The master
 * answers with *control lines*, which begin with '#' and never reach the client:
 *
 *     #accepted            the client's lines may follow
 *     #refused ERROR TEXT  the master closes the link
 *     #identified          once, as soon as the client has a principal; no control line follows
 *
 * Only whole lines are copied, so that the follower can put lines of its own between them.  It
 * adds nothing to a ZooKeeper client's bytes, so those are copied as they come.
 *
 * Closing a connection never closes its partner at once, because that may be in the same batch of
 * system calls.  conns_forward() does it later in the turn.
 */
#ifndef LOCKD_CLIENTS_CONN_FORWARD_H
#define LOCKD_CLIENTS_CONN_FORWARD_H

#include "lockd/clients/conn/internal.h"

#define CONTROL_ACCEPTED "#accepted"
#define CONTROL_REFUSED "#refused "
#define CONTROL_IDENTIFIED "#identified"

/* Shared by a client's connection and its link, and freed after both have ended.  At the master,
 * the link itself is `client`. */
struct conn_forward {
    struct list at; /* In conns.forward_due or conns.forward_steady. */
    struct forward rule;
    struct conn *client, *link; /* NULL: it has ended, or there is none. */
    bool asked;                 /* The client has sent client.forward. */
    bool identified;            /* CONTROL_IDENTIFIED has passed. */
    bool link_ended;            /* The link has ended, and no other one may follow. */
    paxos_id dialed;            /* The master to which the last link led. */
    /* Why that link has failed.  WIRE_OK: it hasn't. */
    enum wire_error error;
    char detail[WIRE_DETAIL_MAX];
    /* At the master: */
    paxos_id via;
    char address[ADDRESS_MAX];  /* The client's. */
    struct tls_stream *vouched; /* The client's certificate; NULL: none. */
};

/* forward.c */

/* Returns the state for a new connection in state HELD, or NULL after closing the connection. */
struct conn_forward *conn_forward_begin(struct conn *c, bool is_link, uint64_t now_ms);

/* Makes conns_forward() look at it in this turn or the next. */
void conn_forward_wake(struct conns *all, struct conn_forward *f);

/* link.c */

/* Opens a link to the master.  On failure it reports that to f->rule. */
void conn_link_dial(struct conn_forward *f, uint64_t now_ms);

/* Gives up the link that is being dialed, because this replica has no room for it. */
void conn_link_refuse_for_room(struct conn_forward *f);

/* admit.c */

/* Refuses a link that isn't accepted yet, with `overloaded`. */
void conn_refuse_link(struct conn *c, const char *detail);

/* The master serves now, so it tells the follower that it may pass on the client's lines. */
void conn_admit_link(struct conn_forward *f);

#endif
