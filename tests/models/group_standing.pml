/* SPDX-License-Identifier: Apache-2.0
 *
 * group_standing.pml -- how the replicas of one cell pass standing to each other.
 *
 * group_recovery.pml treats standing as one bit of a cell, which a cell that has stopped doesn't
 * have.  This model shows that the replicas implement such a bit.  Each replica keeps the local
 * time as of which its cell had standing.  The cell starts with standing, and no other cell ever
 * answers, so lost standing must stay lost.
 *
 * The properties:
 *   1. No master has standing once all replicas have been stopped at the same time.
 *   2. No master has standing after VALID + CONTACT ticks without a majority.  Until it steps
 *      down, a master and a minority can renew each other's standing.
 *   3. A failover keeps standing: a new master has it after one round in which a voter has
 *      answered with standing.
 *
 * Left out: ballots and two masters at once; read replicas, which pass nothing on; clock drift;
 * the question to other cells.
 */
#ifndef REPLICAS
#define REPLICAS 3
#endif
#ifndef VALID /* Ticks for which standing lasts. */
#define VALID 2
#endif
#define CONTACT 1 /* Ticks after which a master without a majority steps down. */

/* Broken variants: spin -DBROKEN=NAME. */
#define standing_survives_restart 1
#define stamp_of_earlier_run 2
#define standing_from_receipt 3
#define expired_standing_renewed 4
#define standing_not_passed_up 5
#include "common.h"

#define NOBODY REPLICAS
#define GAP_MAX (VALID + CONTACT)

/* Times are kept as the ticks that are left of standing as of that time. */
byte standing[REPLICAS] = VALID;
byte stamp[REPLICAS];     /* The replica's last stamp that a master has received. */
byte heartbeat[REPLICAS]; /* The stamp in a heartbeat with standing that is on its way ... */
byte in_flight;           /* ... to these replicas. */
byte running = BIT(REPLICAS) - 1;

byte master = NOBODY;
byte contact; /* Ticks until the master steps down. */
byte round;   /* The start of its current round. */
byte answers; /* The replicas that have answered that round. */
bool offered; /* One of them had standing. */

byte gap;  /* Ticks since a majority last elected or confirmed a master. */
bool lost; /* The cell must not have standing any more. */

hidden byte i;

#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define COUNT_DOWN(span) span = (span > 0 -> span - 1 : 0)

inline end_round()
{
    round = 0;
    answers = 0;
    offered = false
}

inline step_down()
{
    master = NOBODY;
    contact = 0;
    end_round()
}

/* A heartbeat that is on its way may still reach the next run of the process, which ignores a
 * stamp from before its start. */
inline stop(r)
{
    running = running & ~BIT(r);
    lost = lost || running == 0;
    standing[r] = (IS(standing_survives_restart) -> standing[r] : 0);
    stamp[r] = (IS(stamp_of_earlier_run) -> stamp[r] : 0);
    heartbeat[r] = (IS(stamp_of_earlier_run) -> heartbeat[r] : 0);
    in_flight = in_flight & ~((heartbeat[r] == 0) << r);
    if
    :: master == r -> step_down()
    :: else
    fi
}

inline send_heartbeat(r)
{
    heartbeat[r] = stamp[r];
    in_flight = in_flight | BIT(r)
}

inline receive_heartbeat(r)
{
    standing[r] = (IS(standing_from_receipt) -> VALID : MAX(standing[r], heartbeat[r]));
    heartbeat[r] = 0;
    in_flight = in_flight & ~BIT(r)
}

/* The answer was sent after the round began, so its delay only makes the round older. */
inline answer(r)
{
    answers = answers | BIT(r);
    stamp[r] = VALID;
    if
    :: standing[r] > 0 ->
        offered = true;
        standing[master] = MAX(standing[master], (IS(standing_not_passed_up) -> 0 : round))
    :: else
    fi
}

inline confirm_round()
{
    if
    :: standing[master] > 0 || IS(expired_standing_renewed) ->
        standing[master] = MAX(standing[master], round)
    :: else
    fi;
    assert(!offered || standing[master] > 0);
    contact = CONTACT;
    gap = 0;
    end_round()
}

inline pass_time()
{
    for (i : 0 .. REPLICAS - 1) {
        COUNT_DOWN(standing[i]);
        COUNT_DOWN(stamp[i]);
        COUNT_DOWN(heartbeat[i])
    }
    COUNT_DOWN(round);
    if
    :: contact == 0 -> step_down()
    :: else -> contact--
    fi;
    gap = (gap < GAP_MAX -> gap + 1 : gap);
    lost = lost || gap == GAP_MAX
}

#define RUNS IN(me, running)
#define FOLLOWS (RUNS && master != NOBODY && master != me)

active [REPLICAS] proctype replica()
{
#define me _pid
end:
    do
    :: d_step { RUNS -> stop(me) }
    :: d_step { !RUNS -> running = running | BIT(me) }
    :: d_step { RUNS && MAJORITY(running) && master != me ->
                step_down();
                master = me;
                contact = CONTACT;
                gap = 0 }
    :: d_step { master == me -> end_round(); round = VALID; answers = BIT(me) }
    :: d_step { master == me && round > 0 && MAJORITY(answers) -> confirm_round() }
    :: d_step { master == me && standing[me] > 0 -> assert(!lost) }
    :: d_step { FOLLOWS && standing[master] > 0 -> send_heartbeat(me) }
    :: d_step { RUNS && IN(me, in_flight) -> receive_heartbeat(me) }
    :: d_step { FOLLOWS && answers != 0 && !IN(me, answers) -> answer(me) }
    od
#undef me
}

active proctype time()
{
end:
    do
    :: d_step { true -> pass_time() }
    od
}
