/* SPDX-License-Identifier: Apache-2.0
 *
 * group_write.pml -- a client pipelines writes to a directory that moves between two cells.
 *
 * The client has a session at each cell.  It may lose its connection with all replies on it.
 * It then repeats its requests, while the cell still reads those on the old connection.
 *
 * The properties: a write takes effect at most once, and after all earlier ones.
 *
 * Largest bound: 3 writes, 3 freezes, 2 lost connections; with the step `release`, 2 freezes.
 *
 * Left out: more than one top-level name; acquires that wait; sessions that end.
 *
 * The step `decide` is overtakes() in the code, and `rewind` is refusal_moved() and
 * refusal_paused().  The step `withdraw` is withdraw() and refusal_withdrawn().
 *
 * After a refusal, this client waits for all replies and then repeats all writes together.  The
 * library repeats them one by one, and so must acknowledge a `moved` while later writes are
 * unanswered.  The step `release` is that, as in libclient/group/late_copy.c.  The client then
 * sends no further write in that round.
 */
#ifndef WRITES
#define WRITES 3
#endif
#ifndef FREEZES /* Each ends with a thaw or a move. */
#define FREEZES 2
#endif
#ifndef RECONNECTS
#define RECONNECTS 1
#endif
#ifndef DETOURS /* Times that the client follows `moved`. */
#define DETOURS 3
#endif
#ifndef RELEASES /* Whether the step `release` exists. */
#define RELEASES 1
#endif

/* Broken variants: spin -DBROKEN=NAME. */
#define moved_without_log 1
#define moved_not_remembered 2
#define unanswered_sent_elsewhere 3
#define paused_sent_elsewhere 4
#define paused_overtaken 5
#define moved_overtaken 6
#define overtaker_forgotten 7
#define moved_acknowledged_early 8
#define withdrawn_before_later 9
#define late_copy_not_cancelled 10
#include "common.h"

mtype = { RESTING, FROZEN, GIVEN };
mtype phase = RESTING;
byte owner, freezes;
byte executed; /* How many writes have taken effect. */

/* A request's number is a round and a write.  A round ends when the client follows `moved` or
 * withdraws a write, and it then acknowledges all numbers of that round. */
mtype = { UNSENT, SENT, DONE, PAUSED, MOVED, CANCELLED };
typedef Session {
    byte round;            /* The earlier ones are acknowledged. */
    mtype outcome[WRITES]; /* DONE, MOVED, CANCELLED or 0. */
    byte deferred;         /* The set of writes that were paused or moved. */
    bool released          /* The first `moved` is acknowledged. */
};
Session session[2];

/* The client. */
mtype call[WRITES] = UNSENT;
byte target, round, reconnects;
byte last_sent; /* The last write that was sent in this round. */
bool draining; /* A write was refused, so nothing is sent until all are answered. */

chan requests = [WRITES] of { byte, byte, byte }; /* Cell, round, write. */
chan old_requests = [RECONNECTS * WRITES + 1] of { byte, byte, byte };
chan replies = [WRITES] of { byte, mtype };

hidden byte i, c, r, w, answer;

#define PLACE(c) (owner != c || phase == GIVEN -> MOVED : (phase == FROZEN -> PAUSED : DONE))

/* ---------------------------------------------------------------- the cells */

/* A write is paused while an earlier one that was refused has no outcome, or has `moved`. */
inline decide()
{
    answer = PLACE(c);
    for (i : 0 .. WRITES - 1) {
        if
        :: i < w && IN(i, session[c].deferred) &&
           (session[c].outcome[i] == MOVED
                -> answer != MOVED && !IS(moved_overtaken) && !session[c].released
                : session[c].outcome[i] == 0 && !IS(paused_overtaken)) ->
            answer = 0
        :: else
        fi
    }
    if
    :: answer == DONE ->
        assert(w == executed);
        executed++
    :: answer != DONE && (answer != 0 || !IS(overtaker_forgotten)) ->
        session[c].deferred = session[c].deferred | BIT(w)
    :: else
    fi;
    answer = (answer == 0 -> PAUSED : answer);
    if
    :: answer == DONE || answer == MOVED && !IS(moved_not_remembered) ->
        session[c].outcome[w] = answer
    :: else
    fi
}

inline acknowledge(at, below)
{
    session[at].round = below;
    session[at].deferred = 0;
    session[at].released = false;
    for (i : 0 .. WRITES - 1) {
        session[at].outcome[i] = 0
    }
    skip
}

inline execute()
{
    if
    :: r > session[c].round -> acknowledge(c, r)
    :: else
    fi;
    if
    :: r < session[c].round -> answer = 0
    :: else ->
        if
        :: IS(moved_without_log) && PLACE(c) == MOVED -> answer = MOVED
        :: else ->
            if
            :: session[c].outcome[w] != 0 -> answer = session[c].outcome[w]
            :: else -> decide()
            fi
        fi
    fi
}

active proctype cells()
{
end:
    do
    :: d_step { nempty(requests) -> requests ? c, r, w; execute(); replies ! w, answer }
    :: d_step { nempty(old_requests) -> old_requests ? c, r, w; execute() }
    /* Any other request of the session may have the acknowledgements. */
    :: d_step { session[1 - target].round < round -> acknowledge(1 - target, round) }

    :: d_step { phase == RESTING && freezes < FREEZES -> phase = FROZEN; freezes++ }
    :: d_step { phase == FROZEN -> phase = RESTING }
    :: d_step { phase == FROZEN -> phase = GIVEN }
    :: d_step { phase == GIVEN -> phase = RESTING; owner = 1 - owner }
    od
}

/* --------------------------------------------------------------- the client */

/* Sets `w` to the first write in this state, or to WRITES. */
inline find(state)
{
    w = WRITES;
    for (i : 0 .. WRITES - 1) {
        w = (w == WRITES && call[i] == state -> i : w)
    }
    skip
}

/* All writes that aren't done are to be sent again, in their order. */
inline rewind(follows)
{
    draining = false;
    for (i : 0 .. WRITES - 1) {
        call[i] = (call[i] == DONE -> DONE : UNSENT)
    }
    round = round + follows;
    last_sent = (follows -> 0 : last_sent);
    target = (follows -> 1 - target : target)
}

/* The client cancels the paused write `w`.  Unless a copy on an old connection was faster, it then
 * repeats the write under a new number. */
inline withdraw()
{
    if
    :: session[target].outcome[w] == 0 ->
        session[target].outcome[w] = CANCELLED;
        round++;
        last_sent = 0
    :: else
    fi;
    rewind(false)
}

/* The client cancels the writes behind the first one that got `moved`, and then acknowledges that
 * one.  The cell refuses those writes until then, so one step suffices. */
inline release()
{
    find(MOVED);
    if
    :: w < WRITES && session[target].round == round ->
        for (i : 0 .. WRITES - 1) {
            if
            :: i > w && i <= last_sent && session[target].outcome[i] == 0 &&
               !IS(late_copy_not_cancelled) -> session[target].outcome[i] = CANCELLED
            :: else
            fi
        }
        session[target].released = true
    :: else
    fi
}

inline reconnect()
{
    reconnects++;
    do
    :: nempty(requests) -> requests ? c, r, w; old_requests ! c, r, w
    :: empty(requests) -> break
    od;
    do
    :: nempty(replies) -> replies ? w, answer
    :: empty(replies) -> break
    od;
    skip
}

active proctype client()
{
#define ANSWERED (len(requests) == 0 && len(replies) == 0)
end:
    do
    :: d_step { !draining ->
                find(UNSENT);
                if
                :: w < WRITES && (w <= last_sent || !session[target].released) ->
                    call[w] = SENT;
                    last_sent = (w > last_sent -> w : last_sent);
                    requests ! target, round, w
                :: else
                fi }
    :: d_step { nempty(replies) ->
                replies ? w, answer;
                call[w] = answer;
                draining = draining || answer != DONE;
                session[target].released = session[target].released ||
                                           answer == MOVED && IS(moved_acknowledged_early) }

    /* Without a lost connection, the acknowledgement travels behind the later writes. */
    :: d_step { RELEASES && draining && reconnects > 0 && ANSWERED -> release() }

    /* If the first refusal is `moved`, no write behind it can have been executed.  After
     * `paused`, a copy on the old connection may be. */
    :: d_step { draining && ANSWERED && round < DETOURS ->
                find(PAUSED);
                r = w;
                find(MOVED);
                r = w < r || IS(paused_sent_elsewhere);
                rewind(r) }
    :: d_step { draining && ANSWERED && round < DETOURS && reconnects > 0 ->
                find(MOVED);
                r = w;
                find(PAUSED);
                if
                :: w < r && (w == last_sent || IS(withdrawn_before_later)) -> withdraw()
                :: else
                fi }
    :: d_step { reconnects < RECONNECTS -> reconnect(); rewind(IS(unanswered_sent_elsewhere)) }
    od
}
