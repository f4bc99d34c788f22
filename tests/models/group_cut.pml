/* SPDX-License-Identifier: Apache-2.0
 *
 * group_cut.pml -- a backup takes one snapshot in each cell, while transactions and migrations run.
 *
 * The property: the snapshots of a confirmed cut have each transaction in both cells or in neither,
 * and the directory in exactly one cell.  twophase_commit.pml and group_owner.pml show that those
 * protocols work, so only their order of steps is here.  A snapshot comes from the cell's tables,
 * which lag behind its state.
 *
 * Left out: holds, because the property must not depend on them; changes of the map, which are
 * numbered and reported like migrations.  The code is lockd/mover/cut.c.
 */

/* Broken variants: spin -DBROKEN=NAME. */
#define cut_unconfirmed 1
#define cut_ignores_reservations 2
#define cut_ignores_migrations 3
#define cut_takes_old_snapshot 4
#define cut_confirmed_early 5
#include "common.h"

#define STARTS 2 /* Transactions and migrations together. */

byte slot[2], number[2], commits[2];
bool reserved[2], migrates[2], has[2];

byte tables_slot[2], tables_commits[2];
bool tables_has[2];

byte starts;
mtype = { IDLE, HALF_RESERVED, RESERVED, DECIDED, FROZEN, FULL, GIVEN, TAKEN, THAWED };
mtype txn = IDLE, migration = IDLE;
bit first, coordinator, source;

inline issue(c) { number[c]++; slot[c]++ }

inline start_txn(c)
{
    starts++; txn = HALF_RESERVED; first = c; reserved[c] = true; issue(c)
}

inline decide(c)
{
    txn = DECIDED; coordinator = c; reserved[c] = false; commits[c]++; slot[c]++
}

inline checkpoint(c)
{
    tables_slot[c] = slot[c]; tables_commits[c] = commits[c]; tables_has[c] = has[c]
}

active proctype cells()
{
    d_step { has[0] = true; tables_has[0] = true };
end:
    do
    :: d_step { txn == IDLE && starts < STARTS -> start_txn(0) }
    :: d_step { txn == IDLE && starts < STARTS -> start_txn(1) }
    :: d_step { txn == HALF_RESERVED -> txn = RESERVED; reserved[1 - first] = true;
                issue(1 - first) }
    :: d_step { txn == HALF_RESERVED -> txn = IDLE; reserved[first] = false; slot[first]++ }
    :: d_step { txn == RESERVED -> decide(0) }
    :: d_step { txn == RESERVED -> decide(1) }
    :: d_step { txn == DECIDED -> txn = IDLE; reserved[1 - coordinator] = false;
                commits[1 - coordinator]++; slot[1 - coordinator]++ }

    :: d_step { migration == IDLE && starts < STARTS ->
                starts++; migration = FROZEN; migrates[source] = true; issue(source) }
    :: d_step { migration == FROZEN -> migration = FULL; migrates[1 - source] = true;
                issue(1 - source) }
    :: d_step { migration == FULL -> migration = THAWED; migrates[source] = false; slot[source]++ }
    :: d_step { migration == THAWED -> migration = IDLE; migrates[1 - source] = false;
                slot[1 - source]++ }
    :: d_step { migration == FULL -> migration = GIVEN; has[source] = false; slot[source]++ }
    :: d_step { migration == GIVEN -> migration = TAKEN; has[1 - source] = true;
                migrates[1 - source] = false; slot[1 - source]++ }
    :: d_step { migration == TAKEN -> migration = IDLE; migrates[source] = false; slot[source]++;
                source = 1 - source }

    :: d_step { checkpoint(0) }
    :: d_step { checkpoint(1) }
    od
}

byte noted_slot[2], noted_number[2], saved_commits[2];
bool saved_has[2];

/* A step that can't proceed is an attempt that fails. */
#define NOTE(c)                                                                                    \
    d_step { (!reserved[c] || IS(cut_ignores_reservations)) &&                                     \
             (!migrates[c] || IS(cut_ignores_migrations)) ->                                       \
             noted_slot[c] = slot[c]; noted_number[c] = number[c] }
#define PIN(c)                                                                                     \
    d_step { tables_slot[c] >= noted_slot[c] || IS(cut_takes_old_snapshot) ->                      \
             saved_commits[c] = tables_commits[c]; saved_has[c] = tables_has[c] }
#define CONFIRM(c) (number[c] == noted_number[c] || IS(cut_unconfirmed))

active proctype backup()
{
end_0: has[0] || starts > 0;
#if IS(cut_confirmed_early)
end_1: NOTE(0);
end_2: PIN(0);
end_3: CONFIRM(0);
end_4: NOTE(1);
end_5: PIN(1);
#else
end_1: NOTE(0);
end_2: NOTE(1);
end_3: PIN(0);
end_4: PIN(1);
end_5: CONFIRM(0);
#endif
end_6: CONFIRM(1);
    assert(saved_commits[0] == saved_commits[1] && saved_has[0] != saved_has[1])
}
