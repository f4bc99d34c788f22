/* SPDX-License-Identifier: Apache-2.0
 *
 * timeline.h -- pairs the events of a lock: who waited from when, and held it for how long.
 *
 * The history records when a wait begins, but neither its end nor which wait a grant belongs to.
 * The queue is FIFO, so waits and grants are matched from the newest to the oldest.  A wait that is
 * left over has timed out or was cancelled, at an unknown time.
 */
#ifndef LOCKD_HTTP_VIEWS_TIMELINE_H
#define LOCKD_HTTP_VIEWS_TIMELINE_H

#include "lease/lease.h"

enum {
    TIMELINE_EVENTS = 120,
    TIMELINE_CLAIMS = 30,
    TIMELINE_TURNS = TIMELINE_EVENTS + TIMELINE_CLAIMS
};

/* How many turns timeline_shorten() keeps. */
enum { TIMELINE_HOLDERS = 10, TIMELINE_WAITERS = 10, TIMELINE_GAVE_UP = 5, TIMELINE_PAST = 20 };

/* One session's turn at the lock.  A time of 0 isn't known. */
struct timeline_turn {
    uint64_t session, token;
    uint64_t asked_ms, granted_ms, ended_ms;
    enum { TURN_WAITS, TURN_GAVE_UP, TURN_HOLDS, TURN_RELEASED, TURN_LOST } state;
    enum lease_mode mode;
    uint8_t principal_size;
    uint8_t principal[LEASE_PRINCIPAL_MAX];
};

/* Zero-initialise. */
struct timeline {
    struct timeline_event {
        enum lease_change change;
        uint64_t revision, wall_ms;
        bool delays; /* RELEASED: a lock-delay has begun. */
        bool matched;
        struct timeline_turn turn;
    } events[TIMELINE_EVENTS]; /* The newest first. */
    uint32_t events_count;
    struct timeline_turn turns[TIMELINE_TURNS]; /* The one that began last comes first. */
    uint32_t turns_count;
};

/* Takes the lock's events, the newest first, and ignores other changes.  False: it is full. */
bool timeline_add(struct timeline *t, const struct lease_event *event);

/* Makes the turns.  `claims` are at most TIMELINE_CLAIMS of the lock's present ones, from the
 * first on.  `still_waits` decides about the waiters behind them. */
void timeline_finish(struct timeline *t, const struct lease_claim *claims, uint32_t count,
                     bool (*still_waits)(void *context, uint64_t session, uint64_t since_ms),
                     void *context);

/* Keeps the oldest holders and waiters, and the newest of the turns that are over.  So clients that
 * retry can't displace the holder for which they wait.  Returns true if it has dropped any. */
bool timeline_shorten(struct timeline *t);

#endif
