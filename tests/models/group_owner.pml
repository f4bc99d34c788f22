/* SPDX-License-Identifier: Apache-2.0
 *
 * group_owner.pml -- which of three cells of a group has one top-level name.
 *
 * The name is created, written, deleted and moved.  The map changes, cells join and leave, and
 * a cell is lost, or restored from any earlier state.  docs/internals/groups.md has the rules.
 *
 * Movers are not processes here.  An order of a move can be executed at any time, and any
 * number of times, once some mover could have sent it.  Each change of the map is a run of a
 * mover of its own, which may stop for good before any order.
 *
 * The properties:
 *   - At most one cell serves the name or may create it.
 *   - That cell's next token is above all that the name has had.
 *   - It has the last write, unless the cell that had the name was lost or restored.  Only a
 *     restore or a loss can bring a deleted name back.
 *   - From every state, one undisturbed mover ends with the name served, and `moved` leads
 *     there from every member.
 *   - No map that was ever in force makes a living member take itself for given up.
 *
 * The file `searches` has the bounds: up to 4 freezes, 3 changes of the map and 1 failure, in
 * several combinations.  A failure is a cell that is lost or restored, and may hit the root cell.
 *
 * Left out: a second failure; a move together with two changes and a failure; maps of one cell, and
 * so the creation of a group; weights and pins, for which the mover picks any cell; announcements,
 * pieces, ACLs and quotas; clocks (the floor of a restored or lost cell is assumed to be above that
 * cell's revisions).
 *
 * The steps in the code:
 *
 *     SERVES                            lease_group_placement()
 *     freeze, expect, give, take        lease/group/migration.c; mover_migrate()
 *     MAY_SEAL, assign, open, back_up   check_seal(), order_assign(), order_open();
 *                                       group_restored()
 *     GIVEN_UP_BY                       lease_group_is_given_up_by()
 *     IS_LEFT_BEHIND, leave             leaving_order()
 *     send_order, read_names, settle    mover_change(), on_copies(), mover_settle()
 *
 * The variant `leaver_opens_first` shows why OPEN goes to a remaining member before a leaving one.
 * A name was deleted in the leaving cell.  That cell opens the new map, and the mover dies.  The
 * next mover finds a map in force without that cell, and so doesn't read that cell's revision.
 * Another cell then creates the name with a lower token.
 */
#ifndef MOVES /* FREEZE orders that succeed. */
#define MOVES 1
#endif
#ifndef TICKETS /* EXPECT orders that succeed. */
#define TICKETS MOVES
#endif
#ifndef CHANGES /* Attempts to change the map. */
#define CHANGES 1
#endif
#ifndef FAILURES /* Cells that are lost or restored: 0 or 1. */
#define FAILURES 0
#endif
#ifndef FOUNDERS /* Cells of the first map: 2 or 3. */
#define FOUNDERS 3
#endif

/* Broken variants: spin -DBROKEN=NAME. */
#define take_without_ticket 1
#define give_to_any_peer 2
#define full_dropped_alone 3
#define ack_before_take 4
#define mark_dropped_at_ack 5
#define take_without_mark 6
#define take_without_floor 7
#define open_without_floor 8
#define open_before_all_seals 9
#define open_keeps_marks 10
#define open_of_any_seal 11
#define joiner_opens_first 12
#define joiner_clash_ignored 13
#define sealed_creates 14
#define sealed_moves 15
#define sealed_takes 16
#define sealed_refuses_old_ticket 17
#define seal_during_move 18
#define seal_from_old_map 19
#define leaver_counts_as_lost 20
#define leaver_keeps_names 21
#define restored_trusts_map 22
#define restored_copy_kept 23
#define restored_copy_wins 24
#define leaver_opens_first 25
#define leaver_is_given_up 26
#define leaves_by_next_map 27
#include "common.h"

/* The id of cell c is c, and c + 3 after its restore. */
#define NOBODY 7
#define CELL(id) ((id) % 3)
#define CELLS(ids) (((ids) | (ids) >> 3) & 7)
#define BACKUP 3 /* Its place in cell[]. */
#define EMPTY 4  /* A place that stays empty. */
#define HERE 6   /* A mark is this, NOBODY, or the id of the cell that the name is at. */

#define ALONE 0
#define MEMBER 1
#define FORMER 2
#define RESTORED 3
#define LOST 4

/* Contents and revisions are one bit each, so writes need no bound.  A copy is `current` if it
 * has the last write.  A revision is `high` if no token of the name is above it. */
typedef Cell {
    unsigned id : 3;
    unsigned standing : 3;
    unsigned map : 3;  /* The change whose map is in force. */
    unsigned seal : 3; /* The change that sealed the cell last. */
    bit sealed;
    unsigned mark : 3;
    bit assigned; /* The mark is of this seal. */
    bit has;
    bit has_own; /* It is ALONE, and has a node of this name that isn't the group's. */
    bit current;
    bit high;
    unsigned outgoing : 3; /* A move. */
    unsigned given : 3;    /* A ticket; 0: the outgoing move is frozen. */
    unsigned incoming : 3; /* A ticket. */
    bit is_full
};
Cell cell[5];

typedef Move {
    unsigned from : 3;
    unsigned to : 3;
    unsigned epoch : 3;
    bit current; /* Of the parcel. */
    bit high;
    bit over /* A mover can have seen that O has it neither frozen nor given. */
};
Move move[MOVES + 1];

/* The last order that a mover can have sent with a ticket. */
#define FULL 0
#define GIVE 1
#define TAKE 2
#define ACK 3

typedef Ticket {
    unsigned number : 3; /* Of its move. */
    unsigned issuer : 3;
    unsigned order : 2
};
Ticket ticket[TICKETS + 1];

#define SEAL 0
#define NAMES 1
#define ASSIGN 2
#define OPEN 3
#define DONE 4

/* What a cell has of the name.  The highest rank wins. */
#define FULL_PARCEL 1
#define GIVEN_PARCEL 2
#define RESTORED_COPY (IS(restored_copy_wins) -> 5 : 3)
#define LIVE_COPY 4

typedef Change {
    unsigned epoch : 3; /* The next map. */
    unsigned ids : 6;
    unsigned place : 3;
    bit opened; /* At some cell. */

    unsigned base : 3;  /* The newest map in force that the mover has seen. */
    unsigned cells : 6; /* The ids that it seals. */
    unsigned step : 3;
    unsigned todo : 3; /* The cells that haven't had this step. */
    unsigned holder : 3;
    unsigned rank : 3;
    unsigned stale : 3; /* Restored cells with a copy. */
    bit high            /* The floor. */
};
#define LAST (CHANGES + 1) /* The undisturbed mover's.  Change 0 is the first map. */
Change change[CHANGES + 2];

byte moves, tickets, changes;
bit backed_up, failed;
bit ended = 1; /* Also before the group is founded. */

bit exists = 1;   /* By the last write. */
bit may_lose;     /* The cell that had the name has failed. */
bit may_come_back; /* The name was missing at some time after a failure. */

hidden byte i, c, k, n, hops;

#define LIVES(id_) (cell[CELL(id_)].id == (id_) && cell[CELL(id_)].standing != LOST)
#define EPOCH(c) (cell[c].standing == ALONE -> 0 : change[cell[c].map].epoch)
#define PLACE(c) change[cell[c].map].place
#define FROZEN(c) (cell[c].outgoing != 0 && cell[c].given == 0)
#define COMING(c) move[ticket[cell[c].incoming].number]

/* ------------------------------------------------------------------ clients */

#define MAY_CREATE(c)                                                                          \
    ((!cell[c].sealed || IS(sealed_creates)) &&                                                \
     (cell[c].mark == HERE || cell[c].mark == NOBODY && PLACE(c) == cell[c].id))
#define SERVES(c) (cell[c].standing == MEMBER && (cell[c].has || MAY_CREATE(c)))

#define GIVEN_UP_BY(c, k)                                                                      \
    (cell[c].standing == MEMBER && change[k].opened && change[k].epoch > EPOCH(c) &&           \
     !IN(cell[c].id, change[k].ids) &&                                                         \
     (!cell[c].sealed || cell[c].has || IS(leaver_is_given_up)))

inline check_owner()
{
    for (i : 0 .. LAST) {
        assert(!GIVEN_UP_BY(0, i) && !GIVEN_UP_BY(1, i) && !GIVEN_UP_BY(2, i))
    }
    assert(SERVES(0) + SERVES(1) + SERVES(2) <= 1);
    for (c : 0 .. 2) {
        if
        :: SERVES(c) ->
            assert(cell[c].high);
            assert(may_lose || (cell[c].has -> cell[c].current || may_come_back : !exists))
        :: else
        fi
    }
    skip
}

/* Creates, writes or deletes the name, with a new token. */
inline write(at, remains)
{
    for (i : 0 .. 3) {
        cell[i].current = 0;
        cell[i].high = 0
    }
    for (i : 0 .. MOVES) {
        move[i].current = 0;
        move[i].high = 0
    }
    for (i : 0 .. LAST) {
        change[i].high = 0
    }
    cell[at].has = remains;
    cell[at].current = remains;
    cell[at].high = 1;
    exists = remains;
    may_come_back = failed && (may_come_back || !remains)
}

/* ------------------------------------------------------------------- a move */

#define MAY_MOVE(c) (cell[c].standing == MEMBER && (!cell[c].sealed || IS(sealed_moves)))

#define MAY_FREEZE(o, n)                                                                       \
    (moves < MOVES && MAY_MOVE(o) && cell[o].has && cell[o].outgoing == 0 &&                   \
     IN(cell[n].id, change[cell[o].map].ids))
inline freeze(o, peer)
{
    moves++;
    cell[o].outgoing = moves;
    move[moves].from = cell[o].id;
    move[moves].to = cell[peer].id;
    move[moves].epoch = EPOCH(o);
    move[moves].current = cell[o].current;
    move[moves].high = cell[o].high
}

#define MAY_ACK(o)                                                                             \
    (ticket[cell[o].given].order == ACK && move[cell[o].outgoing].from == cell[o].id)

/* THAW and ACK. */
inline end_outgoing(o)
{
    if
    :: IS(mark_dropped_at_ack) && cell[o].given != 0 -> cell[o].mark = NOBODY
    :: else
    fi;
    move[cell[o].outgoing].over = 1;
    cell[o].outgoing = 0;
    cell[o].given = 0
}

/* In the broken variant, another mover has announced the name to a different cell than this
 * mover fills, and GIVE doesn't compare them. */
#define MAY_EXPECT(n, m)                                                                       \
    (tickets < TICKETS && m <= moves && MAY_MOVE(n) && EPOCH(n) == move[m].epoch &&            \
     !cell[n].has && cell[n].incoming == 0 &&                                                  \
     (IS(give_to_any_peer) -> move[m].from != cell[n].id : move[m].to == cell[n].id))
inline expect(at, m)
{
    tickets++;
    cell[at].incoming = tickets;
    ticket[tickets].number = m;
    ticket[tickets].issuer = cell[at].id
}

#define MAY_GIVE(o, t)                                                                         \
    (ticket[t].order == GIVE && FROZEN(o) && cell[o].outgoing == ticket[t].number)
inline give(o, t)
{
    cell[o].has = 0;
    cell[o].current = 0;
    cell[o].given = t;
    cell[o].mark = move[cell[o].outgoing].to;
    may_lose = may_lose || !LIVES(ticket[t].issuer);
    ticket[t].order = (IS(ack_before_take) -> ACK : TAKE)
}

inline end_incoming(at)
{
    cell[at].incoming = 0;
    cell[at].is_full = 0
}

/* A mover or a client sends TAKE.  A client doesn't name the cell's id. */
#define HAS_TICKET(n, t)                                                                       \
    (cell[n].is_full &&                                                                        \
     (IS(take_without_ticket) -> ticket[cell[n].incoming].number == ticket[t].number           \
                              : cell[n].incoming == t))
#define TAKE_REFUSED(n, t)                                                                     \
    (cell[n].standing == LOST || cell[n].standing == RESTORED ||                               \
     cell[n].sealed && (HAS_TICKET(n, t) -> !IS(sealed_takes) : IS(sealed_refuses_old_ticket)))
#define GIVER(t) CELL(move[ticket[t].number].from)
#define TAKER(t) CELL(move[ticket[t].number].to)
inline take(at, t)
{
    if
    :: HAS_TICKET(at, t) ->
        assert(!cell[at].has);
        cell[at].has = 1;
        cell[at].current = COMING(at).current;
        cell[at].high = cell[at].high || COMING(at).high && !IS(take_without_floor);
        cell[at].mark = (IS(take_without_mark) -> NOBODY : HERE);
        end_incoming(at)
    :: else
    fi;
    ticket[t].order = (cell[at].id == move[ticket[t].number].to -> ACK : ticket[t].order)
}

#define MAY_DROP(n)                                                                            \
    (cell[n].incoming != 0 && (!cell[n].is_full || COMING(n).over || IS(full_dropped_alone)))

/* ------------------------------------------------------- a change of the map */

#define OLD_IDS(k) change[change[k].base].ids
#define OLD_CELLS(k) CELLS(OLD_IDS(k) & change[k].cells)
#define FIRST(set) (IN(0, set) -> 0 : (IN(1, set) -> 1 : 2))
#define PREFER(set) c = ((c & (set)) != 0 -> c & (set) : c)

/* Sets `c` to the cell that gets the next order.  Old members come before joining and restored
 * cells, and at OPEN those that stay come before one that leaves. */
inline next_cell()
{
    n = change[k].step == OPEN;
    c = change[k].todo;
    PREFER((n && IS(joiner_opens_first) -> ~OLD_CELLS(k) : OLD_CELLS(k)));
    PREFER((n && !IS(leaver_opens_first) -> CELLS(change[k].ids) : 7));
    c = FIRST(c)
}

/* The mover has looked at the cells, and plans a map of `members`.  A member's name stands for
 * the id that the cell has now, so this also readmits a restored cell. */
inline begin_change(seen, members, placed)
{
    change[k].base = seen;
    change[k].place = cell[placed].id;
    change[k].holder = NOBODY;
    for (c : 0 .. 2) {
        if
        :: IN(c, members | CELLS(OLD_IDS(k))) && cell[c].standing != LOST ->
            change[k].cells = change[k].cells | BIT(cell[c].id);
            change[k].ids = change[k].ids | IN(c, members) << cell[c].id;
            n = change[cell[c].seal].epoch;
            n = (n > change[seen].epoch -> n : change[seen].epoch);
            change[k].epoch = (n >= change[k].epoch -> n + 1 : change[k].epoch)
        :: else
        fi
    }
    change[k].todo = CELLS(change[k].cells)
}

/* A parcel is an orphan if its other cell is lost. */
#define ORPHAN(peer) (!IN(peer, (IS(leaver_counts_as_lost) -> change[k].ids : change[k].cells)))
#define BUSY(c)                                                                                \
    (cell[c].standing != RESTORED && !IS(seal_during_move) &&                                  \
     (cell[c].outgoing != 0 && !(cell[c].given != 0 && ORPHAN(move[cell[c].outgoing].to)) ||   \
      cell[c].incoming != 0 && !(cell[c].is_full && ORPHAN(COMING(c).from))))
#define MAY_SEAL(c)                                                                            \
    (change[k].epoch > change[cell[c].seal].epoch && !BUSY(c) &&                               \
     (EPOCH(c) <= change[change[k].base].epoch || IS(seal_from_old_map)))

#define COPY_RANK(c) (cell[c].standing == RESTORED -> RESTORED_COPY : LIVE_COPY)
#define RANK(c)                                                                                \
    (cell[c].has || cell[c].has_own && IN(cell[c].id, change[k].ids)                           \
         -> COPY_RANK(c)                                                                       \
         : (cell[c].given != 0 -> GIVEN_PARCEL : (cell[c].is_full -> FULL_PARCEL : 0)))

/* Joiners are asked last, so the others' copies are known by then. */
#define CLASHES(c)                                                                             \
    (cell[c].has_own && IN(cell[c].id, change[k].ids) && change[k].rank != 0 &&                \
     !IS(joiner_clash_ignored))
#define LEAVES_WITH_NAME(c)                                                                    \
    (RANK(c) != 0 && !IN(cell[c].id, change[k].ids) && !IS(leaver_keeps_names))

inline read_names()
{
    n = RANK(c);
    if
    :: n > change[k].rank ->
        change[k].rank = n;
        change[k].holder = cell[c].id
    :: else
    fi;
    change[k].stale = change[k].stale | (cell[c].has && cell[c].standing == RESTORED) << c;
    for (i : 0 .. 2) { /* The wall clock stands in for a lost cell. */
        change[k].high = change[k].high || cell[i].high && (i == c || cell[i].standing == LOST)
    }
    skip
}

#define IS_ASSIGNED(c)                                                                         \
    (change[k].holder != NOBODY &&                                                             \
     (cell[c].id == change[k].holder                                                           \
          -> change[k].holder != change[k].place                                               \
          : cell[c].id == change[k].place ||                                                   \
                IN(c, change[k].stale) && !IS(restored_copy_kept)))
inline assign()
{
    cell[c].assigned = 1;
    if
    :: cell[c].id == change[k].holder -> cell[c].mark = HERE
    :: else ->
        cell[c].mark = change[k].holder;
        cell[c].has = 0;
        cell[c].current = 0
    fi
}

inline open()
{
    cell[c].high = cell[c].high || change[k].high && !IS(open_without_floor);
    cell[c].mark = (cell[c].assigned || IS(open_keeps_marks) -> cell[c].mark : NOBODY);
    if
    :: cell[c].id == change[k].holder && change[k].rank == GIVEN_PARCEL && cell[c].given != 0 ->
        cell[c].has = 1;
        cell[c].current = move[cell[c].outgoing].current
    :: cell[c].id == change[k].holder && change[k].rank == FULL_PARCEL && cell[c].is_full ->
        cell[c].has = 1;
        cell[c].current = COMING(c).current
    :: cell[c].has_own && IN(cell[c].id, change[k].ids) -> /* As if it were created now. */
        assert(!exists || may_lose);
        cell[c].has_own = 0;
        cell[c].has = 1;
        cell[c].current = 1;
        exists = 1
    :: else
    fi;
    cell[c].outgoing = 0;
    cell[c].given = 0;
    end_incoming(c);
    cell[c].sealed = 0;
    cell[c].assigned = 0;
    if
    :: IN(cell[c].id, change[k].ids) -> cell[c].standing = MEMBER
    :: !IN(cell[c].id, change[k].ids) && cell[c].standing != ALONE -> cell[c].standing = FORMER
    :: else
    fi;
    cell[c].map = k;
    change[k].opened = 1
}

/* Sends the next order of change `k`.  If it is refused, the mover may try it again. */
inline send_order()
{
    next_cell();
    n = cell[c].sealed && (cell[c].seal == k || IS(open_of_any_seal) && change[k].step == OPEN);
    if
    :: change[k].step == DONE || cell[c].standing == LOST || !IN(cell[c].id, change[k].cells) ->
        c = NOBODY
    :: else ->
        if
        :: change[k].step == SEAL && MAY_SEAL(c) ->
            cell[c].seal = k;
            cell[c].sealed = 1;
            cell[c].assigned = 0;
            if
            :: IS(open_before_all_seals) && k != LAST && cell[c].id == change[k].place ->
                cell[c].high = 1;
                open()
            :: else
            fi
        :: change[k].step == NAMES && n && !CLASHES(c) && !LEAVES_WITH_NAME(c) -> read_names()
        :: change[k].step == ASSIGN && n && IS_ASSIGNED(c) -> assign()
        :: change[k].step == OPEN && n -> open()
        :: else -> c = NOBODY
        fi
    fi;
    if
    :: c != NOBODY -> change[k].todo = change[k].todo & ~BIT(c)
    :: else
    fi;
    do
    :: change[k].todo == 0 && change[k].step != DONE ->
        change[k].step++;
        for (i : 0 .. 2) {
            n = IN(i, CELLS(change[k].cells)) && (change[k].step != ASSIGN || IS_ASSIGNED(i));
            change[k].todo = change[k].todo | n << i
        }
    :: else -> break
    od;
    if
    :: change[k].step == DONE -> /* States that differ only in these are the same. */
        change[k].base = 0;
        change[k].cells = 0;
        change[k].holder = 0;
        change[k].rank = 0;
        change[k].stale = 0;
        change[k].high = 0
    :: else
    fi
}

/* A mover has died before the OPEN of a cell that map `k` omits.  That cell's master reads the map
 * in another cell, and ends the change in its own. */
#define IS_LEFT_BEHIND(c, k)                                                                   \
    (cell[c].sealed && (cell[c].standing == ALONE || cell[c].standing == MEMBER) &&            \
     !cell[c].has && cell[c].outgoing == 0 && cell[c].incoming == 0 &&                         \
     (change[k].opened || IS(leaves_by_next_map) && cell[c].seal == k) &&                      \
     change[k].epoch >= change[cell[c].seal].epoch && !IN(cell[c].id, change[k].ids))
inline leave(at, by)
{
    cell[at].seal = by;
    cell[at].map = by;
    cell[at].sealed = 0;
    cell[at].assigned = 0;
    cell[at].mark = NOBODY;
    cell[at].standing = (cell[at].standing == MEMBER -> FORMER : ALONE);
    change[by].opened = change[by].opened || cell[at].standing == FORMER
}

/* ----------------------------------------------------------------- failures */

inline copy(to, from)
{
    cell[to].id = cell[from].id;
    cell[to].standing = cell[from].standing;
    cell[to].map = cell[from].map;
    cell[to].seal = cell[from].seal;
    cell[to].sealed = 0;
    cell[to].mark = cell[from].mark;
    cell[to].assigned = 0;
    cell[to].has = cell[from].has;
    cell[to].has_own = cell[from].has_own;
    cell[to].current = cell[from].current;
    cell[to].outgoing = cell[from].outgoing;
    cell[to].given = cell[from].given;
    cell[to].incoming = cell[from].incoming;
    cell[to].is_full = cell[from].is_full
}

/* A restore keeps no seal, no mark, no frozen directory and no parcel with pieces missing. */
inline back_up(from)
{
    backed_up = 1;
    copy(BACKUP, from);
    cell[BACKUP].mark = NOBODY;
    cell[BACKUP].outgoing = (cell[from].given != 0 -> cell[from].outgoing : 0);
    cell[BACKUP].incoming = (cell[from].is_full -> cell[from].incoming : 0)
}

/* Until TAKE, a name that was given depends on both cells. */
#define ON_ITS_WAY(n) (cell[n].is_full && ticket[cell[n].incoming].order >= TAKE)
inline fail(at)
{
    failed = 1;
    may_come_back = !exists;
    may_lose = cell[at].has;
    for (i : 0 .. 2) {
        may_lose = may_lose || ON_ITS_WAY(i) && (i == at || COMING(i).from == at)
    }
    skip
}

/* The wall clock puts the revision above the lost cell's own, so `high` stays. */
inline restore()
{
    c = cell[BACKUP].id;
    fail(c);
    copy(c, BACKUP);
    cell[c].id = c + 3;
    if
    :: cell[c].standing != ALONE && !IS(restored_trusts_map) -> cell[c].standing = RESTORED
    :: else
    fi;
    copy(BACKUP, EMPTY)
}

inline lose(at)
{
    fail(at);
    copy(at, EMPTY);
    cell[at].id = at;
    cell[at].standing = LOST
}

/* ---------------------------------------------------- the undisturbed mover */

inline settle()
{
    for (c : 0 .. 2) {
        k = cell[c].given;
        n = TAKER(k);
        if
        :: FROZEN(c) -> end_outgoing(c)
        :: k != 0 && cell[c].standing != RESTORED && LIVES(move[cell[c].outgoing].to) &&
           !TAKE_REFUSED(n, k) ->
            take(n, k);
            end_outgoing(c)
        :: else
        fi
    }
    for (c : 0 .. 2) {
        if
        :: MAY_DROP(c) && (!cell[c].is_full || LIVES(COMING(c).from)) -> end_incoming(c)
        :: else
        fi
    }
    skip
}

/* Sets `newest` to the newest map in force, and changes the map if one of its cells is sealed,
 * lost or restored.  The next map keeps all cells but a lost one, and a joiner that may
 * clash. */
hidden byte newest, members, unfinished;
inline finish_change()
{
    newest = 0;
    for (c : 0 .. 2) {
        newest = (EPOCH(c) > change[newest].epoch -> cell[c].map : newest)
    }
    members = 0;
    unfinished = 0;
    for (c : 0 .. 2) {
        if
        :: IN(c, CELLS(change[newest].ids)) ->
            members = members | (cell[c].standing != LOST && !cell[c].has_own) << c;
            unfinished = unfinished || cell[c].sealed || cell[c].standing != MEMBER ||
                         !IN(cell[c].id, change[newest].ids)
        :: else
        fi
    }
    if
    :: unfinished ->
        k = LAST;
        begin_change(newest, members, FIRST(members));
        for (hops : 1 .. 12) {
            send_order()
        }
        assert(change[k].step == DONE);
        newest = k
    :: else
    fi
}

inline follow_moved()
{
    for (i : 0 .. 2) {
        c = i;
        for (hops : 1 .. 3) {
            if
            :: IN(i, CELLS(change[newest].ids)) && !SERVES(c) ->
                n = (cell[c].mark == NOBODY -> PLACE(c) : cell[c].mark);
                assert(hops < 3 && LIVES(n));
                c = CELL(n)
            :: else
            fi
        }
    }
    skip
}

/* -------------------------------------------------------------------- steps */

/* What needs nothing but the cell's state. */
active [3] proctype master() provided (!ended)
{
#define me _pid
end:
    do
    :: d_step { SERVES(me) && !FROZEN(me) -> write(me, 1) }
    :: d_step { SERVES(me) && !FROZEN(me) && cell[me].has -> write(me, 0) }
    :: d_step { MAY_FREEZE(me, (me + 1) % 3) -> freeze(me, (me + 1) % 3) }
    :: d_step { MAY_FREEZE(me, (me + 2) % 3) -> freeze(me, (me + 2) % 3) }
    :: d_step { FROZEN(me) || MAY_ACK(me) -> end_outgoing(me) }
    :: d_step { MAY_DROP(me) -> end_incoming(me) }
#if FAILURES
    :: d_step { !backed_up && !failed -> back_up(me) }
    :: d_step { backed_up && !failed && cell[BACKUP].id == me -> restore() }
    :: d_step { !backed_up && !failed -> lose(me) }
#endif
    od
#undef me
}

#if MOVES > 0
active [MOVES] proctype orders_of_move() provided (!ended)
{
    byte m = _pid - 2;
end:
    do
    :: d_step { MAY_EXPECT(0, m) -> expect(0, m) }
    :: d_step { MAY_EXPECT(1, m) -> expect(1, m) }
    :: d_step { MAY_EXPECT(2, m) -> expect(2, m) }
    od
}

active [TICKETS] proctype orders_with_ticket() provided (!ended)
{
    byte t = _pid - 2 - MOVES;
end:
    do
    :: d_step { cell[CELL(ticket[t].issuer)].incoming == t && ticket[t].order == FULL ->
                cell[CELL(ticket[t].issuer)].is_full = 1;
                ticket[t].order = GIVE }
    :: d_step { MAY_GIVE(GIVER(t), t) -> give(GIVER(t), t) }
    :: d_step { ticket[t].order >= TAKE && !TAKE_REFUSED(TAKER(t), t) -> take(TAKER(t), t) }
    od
}
#endif

#if CHANGES > 0
/* The mover may have looked so long ago that any earlier map is the newest that it has seen.
 * It adds or removes at most one cell, and keeps two. */
#define PLANS(seen, members, placed)                                                           \
    (seen < me && change[seen].opened && IN(placed, members) && COUNT(members) >= 2 &&         \
     COUNT(members ^ CELLS(change[seen].ids)) <= 1 && (members & LOST_CELLS) == 0)
#define LOST_CELLS (IS_LOST(0) | IS_LOST(1) << 1 | IS_LOST(2) << 2)
#define IS_LOST(c) (cell[c].standing == LOST)

active [CHANGES] proctype mover() provided (!ended)
{
    byte me = _pid - 2 - MOVES - TICKETS;
    byte map, set, at;
end:
    do
    :: atomic {
           changes == me - 1 ->
           select (map : 0 .. CHANGES);
           select (set : 3 .. 7);
           select (at : 0 .. 2);
           d_step {
               if
               :: PLANS(map, set, at) ->
                   changes++;
                   k = me;
                   begin_change(map, set, at)
               :: else
               fi;
               map = 0;
               set = 0;
               at = 0
           }
       }
    :: d_step { changes >= me && change[me].step != DONE -> k = me; send_order() }
    :: d_step { IS_LEFT_BEHIND(0, me) -> leave(0, me) }
    :: d_step { IS_LEFT_BEHIND(1, me) -> leave(1, me) }
    :: d_step { IS_LEFT_BEHIND(2, me) -> leave(2, me) }
    od
}
#endif

/* The first map places the name at cell 0 or 1.  Cell 2 may be ALONE, and have such a node. */
inline found(placed, own)
{
    change[0].epoch = 1;
    change[0].ids = BIT(FOUNDERS) - 1;
    change[0].place = placed;
    change[0].opened = 1;
    for (c : 0 .. 2) {
        cell[c].id = c;
        cell[c].standing = (c < FOUNDERS -> MEMBER : ALONE);
        cell[c].mark = NOBODY
    }
    cell[2].has_own = own;
    write(placed, 1)
}

active proctype world()
{
    if
    :: d_step { found(0, 0) }
    :: d_step { CHANGES > 0 -> found(1, 0) }
    :: d_step { FOUNDERS == 2 -> found(0, 1) }
    fi;
    ended = 0;
    d_step {
        check_owner();
        ended = 1;
        settle();
        finish_change();
        check_owner();
        follow_moved()
    }
end:
    false
}
