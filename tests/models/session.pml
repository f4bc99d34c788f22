/* SPDX-License-Identifier: Apache-2.0
 *
 * session.pml -- a session, its KeepAlives, fail-over, and the lock-delay that it leaves.
 *
 * Burrows, *The Chubby lock service* (Chubby), 2.4, 2.8 and 2.9.  A client holds a lock; its
 * master may be deposed, and whoever was master goes on as if nothing had happened.
 *
 * The properties: the client has given its session up before the cell does, and nobody else
 * is granted the lock within the lock-delay, by the clock of who has lost it.  An operator may
 * end the session.  No master that has applied that mark renews the lease or delays the expiry.
 *
 * Largest bound: 3 masters, leases of 6 ticks.
 *
 * Left out: stretched leases; more than one waiter.
 *
 * The steps in the code:
 *
 *     send_keepalive, receive_answer   on_keepalive() in libclient/engine/session.c
 *     answer_keepalive                 keepalive_request(), keeper_keepalive_answered()
 *     expire, elect                    keeper_due(), due_propose(); keeper_begin()
 *     end_session, refuse_keepalive    machine_session_end(), answer_keepalive()
 */
#ifndef LEASE /* In ticks, as is the lock-delay. */
#define LEASE 3
#endif
#ifndef MASTERS /* One after the other. */
#define MASTERS 2
#endif
#define DELAY 2

/* Broken variants: spin -DBROKEN=NAME. */
#define client_lease_from_receipt 1
#define client_lease_undrifted 2
#define keepalive_without_round 3
#define keepalive_while_expiring 4
#define default_lease_after_election 5
#define expiry_unguarded 6
#define lock_delay_forgotten 7
#define delay_without_drift 8
#define lease_goes_on_after_election 9
#define ended_at_once 10
#define ending_forgotten 11
#define ending_not_waited_out 12
#define ending_held_by_keepalives 13
#include "common.h"

/* As in lease.pml: a slow clock misses one tick in PERIOD. */
#define PERIOD (LEASE + 1)
#define DRIFT 1
#define COUNT_DOWN(span) span = (span > 0 -> span - 1 : 0)

#if BROKEN == client_lease_undrifted
#define CLIENT_LEASE LEASE
#else
#define CLIENT_LEASE (LEASE - DRIFT)
#endif
#if BROKEN == delay_without_drift
#define KEEPER_DELAY DELAY
#else
#define KEEPER_DELAY (DELAY + DRIFT)
#endif

/* What the log has made of it. */
mtype = { LIVES, DELAYED, GRANTED }; /* The session; its lock; and that to somebody else. */
mtype state = LIVES;
byte since;    /* The client's clock since the session expired; no more than DELAY. */
byte ended;    /* The first master in whose state the session has expired. */
byte elected;  /* The newest master: only what it says is chosen. */
byte marker = MASTERS; /* The master under which an operator has ended the session. */

/* The client. */
byte valid = CLIENT_LEASE; /* It believes in its session for so long. */
byte asked;                /* What a KeepAlive on its way would give: it counts from sending. */
mtype = { IDLE, SENT, READ, CONFIRMED, ANSWERED };
mtype keepalive = IDLE;
byte reader; /* The master that has read it. */
bool delays; /* That master doesn't judge the session until it has answered. */

/* The keeper of each master. */
byte due[MASTERS] = LEASE;     /* The session's time is over then. */
bool expiring[MASTERS];  /* It has proposed so. */
byte delay_due[MASTERS]; /* The same of the lock-delay. */

#if BROKEN == lease_goes_on_after_election
byte logged = LEASE; /* What is left of the lease that began when the session was opened. */
#endif

byte tick;
bool client_slow, masters_slow;
hidden byte i;

#define SAFE assert(state == LIVES || valid == 0) /* Whoever believes is right. */

/* The mark is in the log, so later masters have it.  A deposed one doesn't. */
#if BROKEN == ending_forgotten
#define IS_ENDING(m) (m == marker)
#else
#define IS_ENDING(m) (m >= marker)
#endif

inline expire(under)
{
    state = DELAYED;
    ended = under;
    since = 0;
    for (i : elected .. MASTERS - 1) {
        delay_due[i] = KEEPER_DELAY
    }
    SAFE
}

/* A new master knows the log alone.  An expiry that the old one had proposed is carried
 * forward before its own first entry, or never in force.  Leases begin again.  The
 * lock-delay may too, but lasts at least as long as this replica has counted as a follower. */
inline elect(carried)
{
    if
    :: carried && expiring[elected] && state == LIVES -> expire(elected + 1)
    :: else
    fi;
    elected++;
#if BROKEN == default_lease_after_election
    due[elected] = LEASE - 2;
#elif BROKEN == lease_goes_on_after_election
    due[elected] = logged; /* The log doesn't say that the old master has renewed the lease. */
#elif BROKEN == ending_not_waited_out
    due[elected] = (marker < elected -> 0 : LEASE);
#else
    due[elected] = LEASE;
#endif
#if BROKEN == lock_delay_forgotten
    delay_due[elected] = 0
#else
    if
    :: carried -> delay_due[elected] = KEEPER_DELAY
    :: else
    fi;
    skip
#endif
}

inline send_keepalive()
{
    keepalive = SENT;
    asked = CLIENT_LEASE
}

/* The answer gives a full lease from now on, and comes when it comes. */
inline answer_keepalive()
{
    assert(reader < marker);
    keepalive = ANSWERED;
    due[reader] = LEASE
}

/* The refusal may be lost, so the client relies on its lease as before. */
inline refuse_keepalive()
{
    keepalive = IDLE;
    asked = 0;
    reader = 0
}

inline end_session()
{
    marker = elected;
#if BROKEN == ended_at_once
    expire(elected)
#endif
}

inline receive_answer()
{
#if BROKEN == client_lease_from_receipt
    valid = CLIENT_LEASE;
#else
    valid = (asked > valid -> asked : valid);
#endif
    keepalive = IDLE;
    asked = 0;
    reader = 0;
    SAFE
}

inline pass_time()
{
    if
    :: tick != 0 || !client_slow ->
        COUNT_DOWN(valid);
        COUNT_DOWN(asked);
        since = (state == DELAYED && since < DELAY -> since + 1 : since)
    :: else
    fi;
#if BROKEN == lease_goes_on_after_election
    COUNT_DOWN(logged);
#endif
    for (i : 0 .. MASTERS - 1) {
        if
        :: tick != 0 || !masters_slow ->
            COUNT_DOWN(due[i]);
            COUNT_DOWN(delay_due[i])
        :: else
        fi
    }
    tick = (tick + 1) % PERIOD
}

#define IS_READING(m) ((keepalive == READ || keepalive == CONFIRMED) && reader == m && delays)

#if BROKEN == ending_held_by_keepalives
#define MAY_DELAY(m) true
#else
#define MAY_DELAY(m) !IS_ENDING(m)
#endif

#if BROKEN == keepalive_without_round
#define ROUND_OF(m) true
#else
#define ROUND_OF(m) (elected == m)
#endif
#if BROKEN == keepalive_while_expiring
#define MAY_ANSWER(m) true
#else
#define MAY_ANSWER(m) !expiring[m]
#endif
#if BROKEN == expiry_unguarded
#define IN_FORCE(m) true
#else
#define IN_FORCE(m) (elected == m)
#endif

active [MASTERS] proctype master()
{
    byte me = _pid;
end:
    do
    /* A KeepAlive is read, a round that begins then is confirmed, and the session is there
     * in the state as it is here. */
    :: d_step { me <= elected && keepalive == SENT && MAY_ANSWER(me) ->
                keepalive = READ;
                reader = me;
                delays = MAY_DELAY(me);
                assert(me < marker || !delays) }
    :: d_step { keepalive == READ && reader == me && ROUND_OF(me) -> keepalive = CONFIRMED }
    :: d_step { keepalive == CONFIRMED && reader == me && MAY_ANSWER(me) &&
                (state == LIVES || me < ended) && !IS_ENDING(me) -> answer_keepalive() }
    :: d_step { keepalive == CONFIRMED && reader == me && IS_ENDING(me) -> refuse_keepalive() }

    /* The session's time is over, by this clock; who is being answered is not judged. */
    :: d_step { me <= elected && due[me] == 0 && !expiring[me] && !IS_READING(me) ->
                expiring[me] = true }
    :: d_step { expiring[me] && state == LIVES && IN_FORCE(me) -> expire(elected) }

    /* So is the lock-delay, and whoever waited has the lock. */
    :: d_step { me == elected && state == DELAYED && delay_due[me] == 0 ->
                assert(since >= DELAY);
                state = GRANTED }
    od
}

active proctype world()
{
    if
    :: client_slow = true
    :: masters_slow = true
    fi;
end:
    do
    :: d_step { state != GRANTED -> pass_time() }
    :: d_step { elected < MASTERS - 1 -> elect(true) }
    :: d_step { elected < MASTERS - 1 -> elect(false) }
    :: d_step { marker == MASTERS && state == LIVES -> end_session() }

    /* The client asks, and asks anew when it has lost patience or its connection. */
    :: d_step { valid > 0 -> send_keepalive(); reader = 0 }
    :: d_step { keepalive == ANSWERED -> receive_answer() }
    od
}
