/* SPDX-License-Identifier: Apache-2.0
 *
 * forward.h -- decides what a replica does with a connection that is to reach the master.
 *
 * The daemon and the simulator move the bytes.  They keep one view of the master, and one struct
 * forward for each connection, on which they call forward_step() after every change.
 *
 *                          +--> DIALING --> RELAYING --+
 *                          |     |   |                 |
 *     OFF --> HELD --------+ <---'   v                 v
 *                          +------> FAILED ------> DISMISSED --> closed
 *                          |                           ^
 *                          +------> LOCAL -------------+
 *
 * A follower opens a *link* to the master for each client.  It passes on nothing of the client
 * until the master has accepted the link, so it can safely dial again, or dial another master.
 * Afterward the connection is bound to that master, because its credential, watches and cache
 * exist only there.  When the master changes, the connection is *dismissed*: the replica refuses
 * new requests itself, relays the replies that the old master still sends, and then closes.  So
 * each request has either its outcome or a refusal, unless the old master has failed.
 *
 * The replica never answers in the master's name, and never repeats a request.  To the master and
 * the client it is therefore only a slow network, and no guarantee depends on it.
 */
#ifndef LOCKD_CORE_REPLICA_FORWARD_H
#define LOCKD_CORE_REPLICA_FORWARD_H

#include "paxos/paxos.h"

enum {
    FORWARD_HOLD_LEASES = 4,   /* Master leases for which a connection waits for a master. */
    FORWARD_LINGER_LEASES = 3, /* A deposed master has answered everything after two. */
    FORWARD_LEASE_MS_MIN = 500, /* A shorter master lease counts as this long ... */
    FORWARD_LEASE_MS_MAX = 2000, /* ... and a longer one as this. */
    FORWARD_RETRY_MS = 10,      /* The first pause between two dials of one master; it doubles. */
};

/* What a replica knows of the master.  Must be zeroed before its first update. */
struct forward_view {
    paxos_id self;
    paxos_id master; /* Another replica that this one follows; 0: none. */
    bool serving;    /* This replica serves clients as the master. */
    bool supported;  /* All members run a build that accepts links. */
    bool stopping;
    uint32_t lease_ms;
    uint64_t lost_ms; /* Without `master` and `serving`: since when. */
};

enum forward_state {
    FORWARD_OFF,
    FORWARD_HELD,      /* Waits for a master, or before it dials again.  Isn't read. */
    FORWARD_DIALING,   /* Waits until the master accepts the link.  Isn't read. */
    FORWARD_RELAYING,  /* Lines are copied in both directions. */
    FORWARD_LOCAL,     /* This replica is the master, and serves the connection itself. */
    FORWARD_FAILED,    /* No master can be reached.  This replica answers as a follower. */
    FORWARD_DISMISSED, /* New requests are refused.  Replies are still delivered. */
};

/* One connection.  Must be zeroed before use. */
struct forward {
    enum forward_state state;
    paxos_id master;   /* The one that was dialed last. */
    uint32_t failures; /* Failed dials of that master. */
    bool is_link;      /* The connection is a follower's link, so it isn't forwarded again. */
    uint64_t dial_ms;  /* HELD: the earliest time to dial that master again. */
    uint64_t until_ms; /* HELD, DIALING: when it fails.  DISMISSED: when it is closed. */
};

/* What the caller must do.  With any action but DISMISS, it first closes the connection's link. */
enum forward_action {
    FORWARD_NOTHING,
    FORWARD_HOLD,    /* Stop reading the connection. */
    FORWARD_DIAL,    /* Open a link to `master`. */
    FORWARD_SERVE,   /* Read the connection again, and pass its requests to the service. */
    FORWARD_FAIL,    /* Refuse client.forward, or, if the client didn't ask, do as for SERVE. */
    FORWARD_DISMISS, /* If the client has asked to be forwarded, send client.leave. */
    FORWARD_CLOSE,
};

/* `lease_ms` is the master lease.  True: the view has changed, so step all connections. */
bool forward_view_update(struct forward_view *view, const struct paxos_status *status,
                         paxos_id self, uint32_t lease_ms, bool stopping, uint64_t now_ms);

/* Call it when a connection asks to be forwarded, or sends its first request to a listener that
 * forwards, or turns out to be a link. */
void forward_begin(struct forward *f, const struct forward_view *view, bool is_link,
                   uint64_t now_ms);

/* Holds a new connection no longer than with the shortest master lease.  A client of ZooKeeper
 * may wait at one server until its session has expired, even if the others have a master. */
void forward_hold_briefly(struct forward *f, uint64_t now_ms);

/* What became of the link in state DIALING.  A link that was lost may succeed next time; one that
 * the master has refused won't.  If a link ends in a later state, close the connection. */
void forward_link_accepted(struct forward *f);
void forward_link_lost(struct forward *f, uint64_t now_ms);
void forward_link_refused(struct forward *f);

/* Call it after each of the functions above, and at forward_wake_ms(). */
enum forward_action forward_step(struct forward *f, const struct forward_view *view,
                                 uint64_t now_ms);

/* UINT64_MAX: only a change of the view or the link needs a step. */
uint64_t forward_wake_ms(const struct forward *f, const struct forward_view *view);

#endif
