/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase_isolation.pml -- two transactions with different coordinators compete with each
 * other, with readers and writers, with a cache, with the next holder of a lock, and with a
 * migration.
 *
 * Each of three cells has one name.  twophase_commit.pml shows that all cells follow the
 * coordinator's decision, so that is assumed here.  A transaction that was aborted is tried
 * again, without a bound.
 *
 *                     name 0                name 1                  name 2
 *     transaction 0   coordinator, writes   reads, tests its lock   writes
 *     transaction 1   reads                 writes                  coordinator, writes
 *
 * The properties:
 *
 *   - What a transaction has read in each cell is still true when it commits.
 *   - A linearizable read, cached or not, shows all transactions that have committed.  So no reader
 *     sees half of one.
 *   - Transaction 0 doesn't commit after a client has found the holding over, and then a name
 *     without the transaction's change.
 *
 * Left out: numbers and masters, which twophase_commit.pml has; names below others; the branch
 * `else`; quotas, rights and numbered names; events; fairness between transactions.
 *
 * The steps in the code:
 *
 *     MAY_RESERVE, MAY_WRITE   lease_reserved_against()
 *     MAY_READ                 parked_take()
 *     holders                  lock_serve_queue(), reserved_lock_lost(), find_voting()
 *     voting_is_over           twophase_voting_over(), try_to_decide()
 */
#ifndef WRITTEN /* The set of names that plain writes change. */
#define WRITTEN 7
#endif

/* Broken variants: spin -DBROKEN=NAME. */
#define reads_dont_wait 1
#define writes_dont_wait 2
#define read_names_not_reserved 3
#define conflict_ignored 4
#define reserved_lock_granted 5
#define lock_reads_dont_wait 6
#define cache_not_dropped 7
#define cached_while_proposed 8
#define cached_while_reserved 9
#define frozen_while_reserved 10
#define reserved_while_frozen 11
#define released_while_voting 12
#define late_vote_counts 13
#include "common.h"

#define WRITES(t, c) (c == t || c == 2)
#define LOCK 1 /* The name that has the lock, is cached and migrates. */

/* A value is the set of transactions that have written it, and a bit that plain writes flip. */
#define PLAIN 4
byte value[3];
byte truth[3]; /* The values after all transactions that have committed. */

/* ABORTED: a reservation of an earlier attempt, or from a late PREPARE. */
mtype = { PROPOSED, RESERVED, COMMITTED, ABORTED };
typedef Txn {
    bool has_committed;
    mtype share[3]; /* The state of each cell's share; 0: the cell has none. */
    byte read[3]
};
Txn txn[2];

mtype = { HELD, FREE, GRANTED };
mtype lock = HELD;
bool end_is_known; /* A client has learnt that the holding is over. */
bool is_too_late;  /* That client has then read a name without transaction 0's change. */
bool voting_is_over; /* The time for the votes on this attempt of transaction 0 has passed. */

bool is_cached, is_frozen;
byte cached, parcel;

hidden byte i;

#define RESERVES(t, c)                                                                         \
    (txn[t].share[c] != 0 && txn[t].share[c] != PROPOSED &&                                    \
     (WRITES(t, c) || !IS(read_names_not_reserved)))
#define IS_RESERVED(c) (RESERVES(0, c) || RESERVES(1, c))
#define MAY_CHANGE(c) (RESERVES(0, c) && WRITES(0, c) || RESERVES(1, c) && WRITES(1, c))
#define IS_FROZEN(c) (c == LOCK && is_frozen)

/* ---------------------------------------------------------------- the transactions */

#define MAY_PROPOSE(t, c) (c != LOCK || !is_cached || !WRITES(t, c) || IS(cache_not_dropped))
#define MAY_RESERVE(t, c)                                                                      \
    ((!RESERVES(1 - t, c) || IS(conflict_ignored)) &&                                          \
     (!IS_FROZEN(c) || IS(reserved_while_frozen)))
#define HAS_VOTES(t)                                                                           \
    (txn[t].share[0] == RESERVED && txn[t].share[1] == RESERVED &&                             \
     txn[t].share[2] == RESERVED)

/* If the lock isn't held, the transaction can't commit its writes. */
inline reserve(t, c)
{
    if
    :: txn[t].has_committed || t == 0 && c == LOCK && lock != HELD ||
       t == 0 && voting_is_over && !IS(late_vote_counts) ->
        txn[t].share[c] = ABORTED
    :: else -> txn[t].share[c] = RESERVED; txn[t].read[c] = value[c]
    fi
}

inline execute(t, c)
{
    value[c] = (WRITES(t, c) -> value[c] | BIT(t) : value[c]);
    txn[t].share[c] = 0
}

inline commit(t)
{
    assert(t != 0 || !is_too_late);
    txn[t].has_committed = true;
    for (i : 0 .. 2) {
        assert(txn[t].read[i] == truth[i]);
        truth[i] = (WRITES(t, i) -> truth[i] | BIT(t) : truth[i]);
        txn[t].share[i] = COMMITTED;
        txn[t].read[i] = 0
    }
    execute(t, 2 * t)
}

inline abort(t)
{
    for (i : 0 .. 2) {
        txn[t].share[i] = (txn[t].share[i] == RESERVED -> ABORTED : txn[t].share[i]);
        txn[t].read[i] = 0
    }
    voting_is_over = voting_is_over && t != 0
}

#define SHARE_STEPS(t, c)                                                                      \
    :: d_step { txn[t].share[c] == 0 && MAY_PROPOSE(t, c) -> txn[t].share[c] = PROPOSED }      \
    :: d_step { txn[t].share[c] == PROPOSED && MAY_RESERVE(t, c) -> reserve(t, c) }            \
    :: d_step { txn[t].share[c] == PROPOSED || txn[t].share[c] == ABORTED ->                   \
                txn[t].share[c] = 0 }                                                          \
    :: d_step { txn[t].share[c] == COMMITTED -> execute(t, c) }

active [2] proctype masters()
{
end:
    do
    SHARE_STEPS(_pid, 0) SHARE_STEPS(_pid, 1) SHARE_STEPS(_pid, 2)
    :: d_step { HAS_VOTES(_pid) -> commit(_pid) }
    :: d_step { abort(_pid) }
    od
}

/* ------------------------------------------------------------ other clients */

inline observe(c, shown)
{
    assert(shown == truth[c]);
    is_too_late = is_too_late || end_is_known && WRITES(0, c) && !IN(0, shown)
}

#define MAY_READ(c) (!MAY_CHANGE(c) || IS(reads_dont_wait))
#define MAY_WRITE(c)                                                                           \
    ((!IS_RESERVED(c) || IS(writes_dont_wait)) && !IS_FROZEN(c) && (c != LOCK || !is_cached))

#define NAME_STEPS(c)                                                                          \
    :: d_step { MAY_READ(c) -> observe(c, value[c]) }                                          \
    :: d_step { IN(c, WRITTEN) && MAY_WRITE(c) ->                                              \
                value[c] = value[c] ^ PLAIN;                                                   \
                truth[c] = truth[c] ^ PLAIN }

active proctype clients()
{
end:
    do
    NAME_STEPS(0) NAME_STEPS(1) NAME_STEPS(2)
    od
}

/* The holder's session ends whatever is reserved.  A release also tells its client that the holding
 * is over.  A reservation of an earlier attempt (ABORTED) could only delay it. */
active proctype holders()
{
end:
    do
    :: d_step { lock == HELD -> lock = FREE }
    :: d_step { lock == HELD && txn[0].share[LOCK] == RESERVED -> voting_is_over = true }
    :: d_step { lock == HELD &&
                (txn[0].share[LOCK] != RESERVED || voting_is_over || IS(released_while_voting)) ->
                lock = FREE;
                end_is_known = true }
    :: d_step { lock == FREE && (!IS_RESERVED(LOCK) || IS(reserved_lock_granted)) ->
                lock = GRANTED;
                end_is_known = true }
    :: d_step { lock != HELD && MAY_READ(LOCK) &&
                (!RESERVES(0, LOCK) || IS(lock_reads_dont_wait)) -> end_is_known = true }
    od
}

active proctype cache()
{
end:
    do
    :: d_step { !is_cached && !is_frozen && !IS_RESERVED(LOCK) &&
                (txn[1].share[LOCK] != PROPOSED || IS(cached_while_proposed)) ->
                is_cached = true;
                cached = value[LOCK] }
    /* The answer is right, because the transaction hasn't committed yet. */
    :: d_step { IS(cached_while_reserved) && txn[1].share[LOCK] == RESERVED ->
                is_cached = true;
                cached = value[LOCK] }
    :: d_step { is_cached -> observe(LOCK, cached) }
    :: d_step { is_cached -> is_cached = false; cached = 0 }
    od
}

/* A migration carries the directory to its new cell, but no reservations. */
active proctype mover()
{
end:
    do
    :: d_step { !is_frozen && !is_cached && (!IS_RESERVED(LOCK) || IS(frozen_while_reserved)) ->
                is_frozen = true;
                parcel = value[LOCK] }
    :: d_step { is_frozen -> is_frozen = false; parcel = 0 }
    :: d_step { is_frozen ->
                is_frozen = false;
                value[LOCK] = parcel;
                parcel = 0;
                for (i : 0 .. 1) {
                    txn[i].share[LOCK] = (txn[i].share[LOCK] == COMMITTED -> 0
                                                                            : txn[i].share[LOCK])
                }
                skip }
    od
}
