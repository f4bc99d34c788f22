/* SPDX-License-Identifier: Apache-2.0
 *
 * forwarding.h -- whether the link goes to the master directly, or asks a follower to forward it.
 *
 * Every connection begins with cell.status.  The reply shows that the replica is alive, belongs to
 * the right cell and can forward, and how long a new connection takes.  A held client.forward would
 * show none of that, and would look like a load balancer that stalls on a dead replica.
 *
 * If a follower names the master, the client makes a *trial*: a direct attempt with a timeout of a
 * few round trips.  After a failed trial it returns to the follower and sends client.forward.
 *
 *                 the master answers at its advertised address
 *       UNKNOWN -----------------------------------------------> DIRECT
 *        |   ^                                                     |
 *        |   | from time to time                                   | that address fails, while a
 *        v   |                                                     | follower hears from the master
 *       RELAYED <--------------------------------------------------+
 *
 * A DIRECT client searches with the usual timeouts, so a failover doesn't make it add links to a
 * new master's load.  A RELAYED client makes no trial during a failover.  It makes one later, when
 * no reply is outstanding: soon if the last trial may only have met a dead master, and otherwise at
 * growing intervals.
 *
 * This part decides, and link.c changes the link's state.
 */
#ifndef LIBCLIENT_ENGINE_FORWARDING_H
#define LIBCLIENT_ENGINE_FORWARDING_H

#include "libclient/engine/engine.h"

struct call;

enum forwarding_way { WAY_UNKNOWN, WAY_DIRECT, WAY_RELAYED };

enum forwarding_request { FORWARDING_UNASKED, FORWARDING_GRANTED, FORWARDING_REFUSED };

struct forwarding {
    struct call *call; /* client.forward. */
    enum forwarding_way way;
    bool supported;    /* The last status had a format level with forwarding. */
    uint64_t setup_ms; /* From the start of a connection to its first status, as last seen. */
    uint64_t master;   /* The last one that a status named, and its advertised address. */
    char master_address[ENGINE_ADDRESS_MAX];
    char cell_id[24];

    /* The current connection. */
    enum forwarding_request request;
    uint64_t asked_for; /* The master that the replica named when it was asked; 0: none. */
    uint64_t via;       /* The replica that forwards it; 0: none. */
    uint64_t begun_ms;
    bool has_status;
    bool is_trial;

    /* The current search. */
    uint32_t setbacks; /* Weighted count of the endpoints that it has left. */
    uint32_t stalls;   /* Attempts that timed out. */
    uint32_t holds;    /* Requests to be forwarded that timed out. */
    bool is_barred;    /* A replica has refused to forward, for a reason that will last. */
    char refusal[WIRE_DETAIL_MAX]; /* The last one; "": none. */

    /* The return to a direct connection. */
    uint64_t trial_epoch; /* The newest epoch known at the last trial; 0: it was evaluated. */
    uint32_t misses;      /* Trials in a row that failed although the master was alive. */
    uint64_t return_ms;   /* When the next trial is due. */
    uint64_t drain_ms;    /* Until when new calls wait for that trial; 0: they don't. */
    bool has_emptied;     /* During that wait, the master was told to forget the caches. */
};

enum forwarding_step {
    FORWARDING_SEARCH, /* Follow the replica's hint, or else as for WAIT. */
    FORWARDING_WAIT,   /* Probe this replica again, or go on with the round. */
    FORWARDING_TRY,    /* Connect to the current endpoint, which has changed. */
    FORWARDING_ASK,    /* Call forwarding_ask(), and probe. */
    FORWARDING_LEAVE,  /* This replica doesn't lead to the master. */
};

/* False: out of memory. */
bool forwarding_init(struct engine *e);

/* Call when a connection attempt begins. */
void forwarding_begin(struct engine *e, uint64_t now_ms);

/* The timeout for the link's current state, which is `usual_ms` without forwarding. */
uint64_t forwarding_timeout_ms(const struct engine *e, bool accepted, uint64_t usual_ms);
/* Call when that timeout has passed. */
void forwarding_timed_out(struct engine *e);

/* Whether a trial has led to a different cell from the follower's, even one of the same name. */
bool forwarding_is_astray(const struct engine *e, const struct wire_status *status);

/* Call with each status of the client's cell, in place of endpoints_members(). */
void forwarding_note_status(struct engine *e, uint64_t now_ms, const struct wire_status *status);

/* What to do at a replica that isn't the serving master. */
enum forwarding_step forwarding_at_follower(struct engine *e, uint64_t now_ms,
                                            const struct wire_status *status);
/* What to do when the master has refused a call.  `master` is its hint.  Never ASK. */
enum forwarding_step forwarding_at_deposed(struct engine *e, uint64_t now_ms,
                                           struct bytes master);

void forwarding_ask(struct engine *e, uint64_t now_ms);

/* Whether the replica at the other end can't forward this client, now or later. */
bool forwarding_is_ruled_out(const struct engine *e);

/* Call before the link drops a connection to go on with the search.  True: that was a trial, and
 * the current endpoint is the one to connect to at once.  False: call endpoints_next(). */
bool forwarding_next(struct engine *e, uint64_t now_ms, bool failed);

/* Call when the link becomes READY, with the master's status; or REPLICA, with NULL. */
void forwarding_found(struct engine *e, uint64_t now_ms, const struct wire_status *status);

/* Call in state READY on a forwarded connection, before sending calls.  SEARCH: send them.  WAIT:
 * don't.  TRY: no reply is outstanding, and a trial begins. */
enum forwarding_step forwarding_return(struct engine *e, uint64_t now_ms);

#endif
