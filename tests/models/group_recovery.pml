/* SPDX-License-Identifier: Apache-2.0
 *
 * group_recovery.pml -- a group that loses cells, and an operator who recovers it.
 *
 * The operator removes cells as lost, readmits cells restored from any backup, restores the whole
 * group, confirms waiting cells, and adds and removes cells in good order.  Commands overlap, and
 * may pause or stop before any order.  Stewards replace the unfinished changes.  A lost cell may
 * return at any moment, and a drill or any other cell may answer at its address.
 *
 * The properties:
 *   1. No cell serves a name while another cell's leases for it may last.
 *   2. No counter exceeds the line, and a name's fencing tokens rise from cell to cell.
 *   3. Only a cell that the operator gave up retires.
 *   4. From every state, all members regain standing if they restart and reach each other.  While
 *      a change is unfinished, they may need the other cells of their maps too.  A cell that a
 *      sealed map omits may then have to wait, and all may if a cell bars a member.
 *   5. Each map that comes into force has a higher epoch than the last, so clients follow it.
 *
 * The operator keeps three promises:
 *   - The lost cells are stopped when the mover's wait begins.
 *   - After a restore without survivors, one member of the old group never starts again.
 *   - A survivor is still a member, and no seal gives up a cell that the operator confirms.
 *
 * Standing only lets a cell do more, so cells stop only where a promise or property 4 says so, and
 * answers arrive at once or never.  A repeated SEAL or OPEN is refused, so each is sent once.  A
 * new cell starts with standing, as if it weren't armed.
 *
 * Largest bounds: 3 runs of a mover with 3 cell ids, and 2 runs with 4.
 *
 * Left out: replicas (see group_standing.pml); ports; migrations and ASSIGN (see group_owner.pml);
 * a survey that overlaps other steps; a lost cell that isn't armed; clock skew; the library; format
 * levels.
 *
 * The code is stricter in two points: an operator's mover always waits, and a steward never does.
 *
 * The steps in the code:
 *
 *     survey, command, finish     mover_survey(), mover_make_target(), mover_apply_finish()
 *     seal, prepare_open, open    check_seal(), mover_counter_floor(), order_open()
 *     marks, bars and the wait    order_mark(), mark_bar_omitted(), mover_await_lost_leases()
 *     the question                gate_admits_question(), steward/questions.c
 *     RETIRES                     lease_group_is_given_up_by()
 */
#ifndef FOUNDERS /* Cells of the first map. */
#define FOUNDERS 2
#endif
#ifndef IDS /* The founders, and the cells that are restored or join later: up to 4. */
#define IDS 3
#endif
#ifndef CHANGES /* Runs of a mover, the operator's or a steward's. */
#define CHANGES 2
#endif
#ifndef PLANNED /* 1: cells also join and leave in good order. */
#define PLANNED 1
#endif
#ifndef OWNER /* The founder that has the name at first. */
#define OWNER 0
#endif
#ifndef MOVES /* Migrations, which only raise a counter here. */
#define MOVES 0
#endif
#ifndef LATE_MARKS /* 1: a MARK may arrive again at any later time. */
#define LATE_MARKS 0
#endif
#ifndef ONLY /* Checks only the property with this number; 0: all. */
#define ONLY 0
#endif

/* Broken variants: spin -DBROKEN=NAME.  The first have the rules of release 0.4.0. */
#define link_ignores_id 1
#define serves_after_timeout 2
#define seal_without_mark 3
#define readmitted_at_once 4
#define steward_without_standing 5
#define floor_over_line 6
#define move_over_line 7
#define epoch_without_clock 8
/* These break one detail. */
#define any_yes_suffices 9
#define yes_keeps_mark 10
#define mark_never_voided 11
#define yes_needs_standing 12
#define older_map_is_no 13
#define sealed_map_not_asked 14
#define sealed_epoch_compared 15
#define leaver_gives_standing 16
#define leaver_is_survivor 17
#define new_seal_lifts_bar 18
#define seal_bars_whole_mark 19
#define barred_cell_kept 20
#define restore_trusts_bars 21
#define late_seal_readmits 22
#define steward_without_marks 23
#define seal_over_unseen_seal 24
#define sealed_cell_added 25
/* In these, the operator breaks a promise. */
#define lost_cell_runs 26
#define all_old_cells_return 27
#define given_up_cell_survives 28
#define confirmed_during_removal 29
#include "common.h"

#define CHECK(property, holds) assert(ONLY != 0 && ONLY != property || (holds))

#define UNUSED 0 /* No cell has this id yet. */
#define ALONE 1
#define MEMBER 2
#define RESTORED 3
#define FORMER 4

/* A map is known by the change that proposed it.  Sets of cells are bit sets of their ids. */
#define NO_MAP 0
#define FIRST_MAP 1
#define LAST_MAP (CHANGES + 1)
#define NOBODY IDS
#define DRILL 6 /* The id of a restored copy that has formed a group of its own. */

typedef Cell {
    unsigned role : 3;
    unsigned map : 3;    /* In force. */
    bit standing;
    bit has; /* The name. */
    unsigned newest : 3; /* The sealed map, or else the map in force. */
    unsigned mark : 5;
    unsigned barred : 5; /* The lost cells of all seals since the last OPEN. */
    unsigned yes : 5; /* The cells whose yes has arrived since this cell lost its standing. */
    unsigned counter : 6
};
Cell cell[IDS];

#define IDLE 0 /* Not begun, or ended. */
#define MARK 1
#define WAIT 2
#define SEAL 3
#define OPEN 4

typedef Change {
    unsigned epoch : 6;
    unsigned ids : 5;     /* Of the new map. */
    unsigned parts : 5;   /* The cells that take part. */
    unsigned lost : 5;    /* What MARK names. */
    unsigned dropped : 5; /* The lost cells, or all old cells if none has survived. */
    unsigned step : 3;
    bit opened;
    bit doomed; /* The mover will send no OPEN, but its other orders may still arrive. */
    bit no_survivor;
    unsigned base : 3;    /* The newest map in force that the mover has seen. */
    unsigned steward : 3; /* The cell that runs the mover, or NOBODY for the operator. */
    unsigned to_mark : 5;
    unsigned to_seal : 5;
    unsigned quiet : 5; /* The cells whose leases end with the wait. */
    unsigned holder : 3;
    bit must_wait;
    unsigned floor : 6
};
Change change[LAST_MAP + 1];

byte begun = FIRST_MAP;  /* The last change that has begun. */
byte latest = FIRST_MAP; /* The last map that came into force, outside given-up cells. */
byte used;               /* The ids that were issued. */
byte destroyed;
byte given_up; /* By a map that came into force. */
byte leases;   /* The cells whose clients may still hold the name's lock. */
byte clock;    /* The wall clock, in the unit of epochs. */
byte line = 1;
byte token = 1; /* The name's last fencing token, ... */
byte issuer;    /* ... and the cell that issued it. */
byte moves;

/* Scratch variables, which keep no value between steps. */
hidden byte i, j, n, set, base, sealed, barred, fresh, highest;
hidden byte unfinished, stands, stood, yeses, restored, absent, has_survivor;

#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define EPOCH(map) change[map].epoch
#define LISTS(map, c) IN(c, change[map].ids)
#define SEALED(c) (cell[c].newest != cell[c].map)
#define EXISTS(c) IN(c, used & ~destroyed)
#define SERVES(c) (cell[c].role == MEMBER && cell[c].has && cell[c].standing)

/* Follows every step: a cell that may grant the lock does so. */
inline grant()
{
    for (i : 0 .. IDS - 1) {
        CHECK(2, cell[i].counter <= line || IS(floor_over_line)); /* Its tokens must fall. */
        if
        :: SERVES(i) ->
            CHECK(1, (leases & ~BIT(i)) == 0);
            CHECK(2, issuer == i || cell[i].counter > token);
            leases = leases | BIT(i);
            issuer = i;
            token = cell[i].counter;
            for (j : FIRST_MAP + 1 .. LAST_MAP) {
                change[j].quiet = change[j].quiet & ~BIT(i)
            }
        :: else
        fi
    }
    skip
}

/* A migration raises the counter, once the line has risen far enough. */
inline move(c)
{
    moves++;
    cell[c].counter = cell[c].counter + 2;
    line = (IS(move_over_line) -> line : MAX(line, cell[c].counter))
}

/* -------------------------------------------------------------------- marks */

/* Change `k` can no longer seal cell `c`. */
inline refuse_seal(k, c)
{
    if
    :: IN(c, change[k].to_seal) ->
        change[k].to_seal = change[k].to_seal & ~BIT(c);
        change[k].doomed = 1
    :: else
    fi
}

/* The number of the old mark is void, so no SEAL that quotes it will succeed. */
inline replace_mark(c, marked)
{
    cell[c].mark = marked;
    for (j : FIRST_MAP + 1 .. LAST_MAP) {
        if
        :: change[j].lost != 0 && !IN(c, change[j].to_mark) && !IS(seal_without_mark) ->
            refuse_seal(j, c)
        :: else
        fi
    }
    skip
}

#define COVERS(c, ids) (((ids) & ~(cell[c].mark | cell[c].barred)) == 0)
inline order_mark(c, k)
{
    if
    :: cell[c].newest != NO_MAP && !COVERS(c, change[k].lost) -> replace_mark(c, change[k].lost)
    :: else
    fi
}

/* ------------------------------------------------------------- the question */

#define ASKED(c) ((change[cell[c].map].ids | change[cell[c].newest].ids) & ~BIT(c))
#define NEEDED(c)                                                                              \
    (IS(sealed_map_not_asked) && cell[c].role == MEMBER -> change[cell[c].map].ids & ~BIT(c)   \
                                                         : ASKED(c))

/* Any cell may answer at the address of a cell in the map.  The link then compares the id. */
#define HEARS(c, d, ids) (c != d && (IN(d, ids) || IS(link_ignores_id)))

#define OWN_EPOCH(c) EPOCH((IS(sealed_epoch_compared) -> cell[c].newest : cell[c].map))
#define MAP_IS_YES(c, d)                                                                       \
    (LISTS(cell[d].newest, c) ||                                                               \
     !SEALED(d) && EPOCH(cell[d].map) < OWN_EPOCH(c) && !IS(older_map_is_no))
#define MARKED(c, d) (IN(c, cell[d].mark) && !IS(yes_keeps_mark) && !IS(seal_without_mark))
#define BARRED(c, d) IN(c, cell[d].barred)
#define VOIDS(c, d)                                                                            \
    (MARKED(c, d) && !BARRED(c, d) && LISTS(cell[d].newest, c) && !IS(mark_never_voided))
#define MAY_GIVE_STANDING(d)                                                                   \
    (cell[d].role == MEMBER && (LISTS(cell[d].newest, d) || IS(leaver_gives_standing)))
#define IS_YES(c, d) (!MARKED(c, d) && !BARRED(c, d) && MAP_IS_YES(c, d))
#define ALL_AGREE(c, yes) ((NEEDED(c) & ~(yes)) == 0 && !IS(yes_needs_standing))

inline gain_standing(c)
{
    cell[c].standing = 1;
    cell[c].yes = 0
}

inline ask(c, d)
{
    if
    :: VOIDS(c, d) -> replace_mark(d, 0)
    :: IS_YES(c, d) && (cell[d].standing && MAY_GIVE_STANDING(d) || IS(any_yes_suffices)) ->
        gain_standing(c)
    :: else -> cell[c].yes = cell[c].yes | BIT(d)
    fi
}

/* A sealed and empty cell doesn't retire.  Its steward takes it out of the group, to the same
 * effect, but only by a map that is at least as new as the seal. */
#define RETIRES(d, c)                                                                          \
    (cell[c].role == MEMBER && EPOCH(cell[d].map) > EPOCH(cell[c].map) &&                      \
     !LISTS(cell[d].map, c) && (cell[c].has || EPOCH(cell[d].map) >= EPOCH(cell[c].newest)))
inline retire(c, m)
{
    CHECK(3, IN(c, given_up) || !cell[c].has && !LISTS(latest, c));
    cell[c].role = FORMER;
    cell[c].map = m;
    cell[c].newest = m;
    cell[c].has = 0
}

/* Property 4: the cells of `set` restart, and reach only each other.  This changes no state. */
inline check_restart()
{
    n = change[latest].ids; /* The cells that must regain standing. */
    set = 0;
    unfinished = 0;
    for (i : 0 .. IDS - 1) {
        set = set | (LISTS(latest, i) -> ASKED(i) : 0);
        unfinished = unfinished || EPOCH(cell[i].newest) > EPOCH(latest);
        n = (cell[i].barred & change[latest].ids -> 0 : n)
    }
    set = change[latest].ids | (unfinished -> set : 0);
    for (i : 0 .. IDS - 1) {
        n = (unfinished && SEALED(i) -> n & change[cell[i].newest].ids : n)
    }
    stands = 0;
    do
    :: stood = stands;
       for (i : 0 .. IDS - 1) {
           yeses = 0;
           for (j : 0 .. IDS - 1) {
               if
               :: IN(i, set) && IN(j, set & ASKED(i)) && MAP_IS_YES(i, j) &&
                  !BARRED(i, j) && (!MARKED(i, j) || VOIDS(i, j)) ->
                   yeses = yeses | BIT(j);
                   stands = stands | (IN(j, stands) && MAY_GIVE_STANDING(j)) << i
               :: else
               fi
           }
           stands = stands | (IN(i, set) && ALL_AGREE(i, yeses)) << i
       }
       if
       :: stood == stands -> break
       :: else
       fi
    od;
    for (i : 0 .. IDS - 1) {
        CHECK(4, !IN(i, n) || (set & destroyed) != 0 || cell[i].role != FORMER && IN(i, stands) ||
                 cell[i].role != MEMBER && SEALED(i))
    }
    skip
}

/* ------------------------------------------------- the operator's promises */

/* Sets `set` to the cells that are given up, or will be by an OPEN that is on its way. */
inline find_given_up()
{
    set = given_up;
    for (i : 0 .. IDS - 1) {
        j = cell[i].newest;
        set = set | (SEALED(i) && change[j].step == OPEN -> change[j].dropped : 0)
    }
    skip
}

/* Sets `n` if change `k` has a cell of the latest map, and of each map whose OPEN is on its way. */
#define KEEPS(m, k)                                                                            \
    ((change[m].ids & change[k].parts) != 0 || IS(leaver_is_survivor) && change[m].lost == 0)
inline check_survivors(k)
{
    n = KEEPS(latest, k);
    for (i : 0 .. IDS - 1) {
        n = n && (change[cell[i].newest].step != OPEN || KEEPS(cell[i].newest, k))
    }
    n = n || change[k].no_survivor || IS(given_up_cell_survives)
}

/* The operator has made sure that the cells of `change[k].dropped` are stopped, and has ended
 * every command whose map has none of this change's cells.  A stopped cell's steward ends too. */
inline stop_dropped(k)
{
    for (i : 0 .. IDS - 1) {
        if
        :: IN(i, change[k].dropped) && !IS(lost_cell_runs) ->
            cell[i].standing = 0;
            cell[i].yes = 0
        :: else
        fi
    }
    for (j : FIRST_MAP + 1 .. LAST_MAP) {
        if
        :: j != k && change[j].step != IDLE && change[j].step != OPEN &&
           (change[j].steward == NOBODY -> (change[j].ids & change[k].parts) == 0
                                         : IN(change[j].steward, change[k].dropped)) ->
            change[j].doomed = 1;
            change[j].to_seal = (change[j].step == SEAL -> change[j].to_seal : 0)
        :: else
        fi
    }
    skip
}

/* After a restore without survivors, one cell of the old group never starts again. */
inline destroy(k, victim)
{
    n = IN(victim, change[latest].ids & ~change[k].parts);
    for (i : 0 .. IDS - 1) {
        n = n && (change[cell[i].newest].step != OPEN || LISTS(cell[i].newest, victim))
    }
    change[k].dropped = (n -> used & ~change[k].parts : change[k].dropped);
    destroyed = destroyed | (n && !IS(all_old_cells_return)) << victim
}

/* The operator confirms no cell that a seal gives up, and first ends the commands that would. */
inline confirm(c)
{
    find_given_up();
    for (i : 0 .. IDS - 1) {
        n = change[cell[i].newest].dropped | cell[i].barred;
        set = set | (IS(confirmed_during_removal) -> 0 : n)
    }
    if
    :: !IN(c, set) ->
        gain_standing(c);
        for (j : FIRST_MAP + 1 .. LAST_MAP) {
            if
            :: IN(c, change[j].dropped) && change[j].step != IDLE && change[j].step != OPEN ->
                change[j].doomed = 1;
                change[j].to_seal = 0
            :: else
            fi
        }
    :: else
    fi;
    skip
}

/* ---------------------------------------------------------------- the mover */

/* Reads the maps of `cells`.  Unused ids among them stand for cells restored from `backup`, or
 * for new cells if that is NO_MAP. */
inline survey(cells, backup)
{
    fresh = cells & ~used;
    base = (fresh != 0 -> backup : NO_MAP);
    sealed = NO_MAP;
    barred = 0;
    for (i : 0 .. IDS - 1) {
        if
        :: IN(i, cells & used) ->
            base = (EPOCH(cell[i].map) > EPOCH(base) -> cell[i].map : base);
            sealed = (EPOCH(cell[i].newest) > EPOCH(sealed) -> cell[i].newest : sealed);
            barred = barred | cell[i].barred
        :: else
        fi
    }
    sealed = (EPOCH(sealed) > EPOCH(base) -> sealed : base)
}
#define KNOWN (change[base].ids | change[sealed].ids)

/* The next map must omit a given-up member, even if a late SEAL has listed it.  It must also omit a
 * cell that an older change has left sealed, whose OPEN may still arrive. */
#define IS_OUTSIDE(c)                                                                          \
    (cell[c].role == MEMBER                                                                    \
         -> !LISTS(base, c) && !(IS(late_seal_readmits) && LISTS(sealed, c))                   \
         : SEALED(c) && !IN(c, KNOWN) && !IS(sealed_cell_added))

/* An absent cell may have opened the map that gave a barred cell up, and served its names. */
#define MAY_KEEP(cells, absent) ((absent) == 0 || (barred & (cells)) == 0 || IS(barred_cell_kept))

inline begin_change(k, cells, members, missing, by)
{
    begun = k;
    change[k].parts = cells;
    change[k].ids = members;
    change[k].lost = missing;
    change[k].dropped = missing;
    change[k].base = base;
    change[k].steward = by;
    change[k].to_seal = cells;
    change[k].to_mark = (change[k].lost != 0 -> cells : 0);
    change[k].step = (change[k].lost != 0 -> MARK : SEAL);
    change[k].epoch = EPOCH(sealed) + 1
}

#define IS_SURVIVOR(c)                                                                         \
    (cell[c].role == MEMBER && (LISTS(cell[c].newest, c) || IS(leaver_is_survivor)))

/* Any command of the operator: the cells that take no part are lost. */
inline command(k, cells, backup, leaver)
{
    survey(cells, backup);
    n = (fresh & (fresh + used + 1)) == 0 && (cells & destroyed) == 0; /* Lowest ids first. */
    n = n && (fresh == 0 -> backup == NO_MAP
                          : change[backup].opened || PLANNED && backup == NO_MAP);
    set = 0; /* The members. */
    has_survivor = 0;
    restored = (backup == NO_MAP -> 0 : fresh);
    for (i : 0 .. IDS - 1) {
        if
        :: IN(i, cells & used) ->
            set = set | (cell[i].role == MEMBER) << i;
            has_survivor = has_survivor || IS_SURVIVOR(i);
            restored = restored | (cell[i].role == RESTORED) << i;
            n = n && !IS_OUTSIDE(i)
        :: else
        fi
    }
    n = n && (has_survivor || set == 0 && restored != 0);
    n = n && (PLANNED || (KNOWN & ~cells) != 0 || base != sealed);
    if
    :: leaver != NOBODY ->
        n = n && IN(leaver, set) && set != BIT(leaver) && !cell[leaver].has && fresh == 0 &&
            (KNOWN & ~cells) == 0
    :: else
    fi;
    if
    :: n && MAY_KEEP(cells, KNOWN & ~cells) ->
        begin_change(k, cells, cells & ~BIT(leaver), KNOWN & ~cells, NOBODY);
        change[k].no_survivor = set == 0;
        used = used | fresh;
        for (i : 0 .. IDS - 1) {
            if
            :: IN(i, fresh) ->
                cell[i].role = (backup == NO_MAP -> ALONE : RESTORED);
                cell[i].map = backup;
                cell[i].newest = backup;
                cell[i].standing = 1 /* It may not be armed yet. */
            :: else
            fi
        }
    :: else
    fi;
    skip
}

/* The steward of cell `c` reaches `cells`, and replaces an abandoned change.  It withdraws absent
 * joiners, and keeps a cell that answers and has the name. */
inline finish(k, cells, c)
{
    survey(cells, NO_MAP);
    set = change[sealed].ids & cells;
    absent = change[base].ids & ~cells;
    n = 0;
    has_survivor = 0;
    for (i : 0 .. IDS - 1) {
        n = n || IN(i, cells) && SEALED(i);
        has_survivor = has_survivor || IN(i, cells) && IS_SURVIVOR(i);
        set = set | (IN(i, cells) && cell[i].has) << i;
        fresh = fresh | (IN(i, cells) && IS_OUTSIDE(i)) << i
    }
    n = n && IN(c, cells & change[base].ids) && (cells & (~KNOWN | destroyed | fresh)) == 0;
    if
    :: absent != 0 -> /* Only if the abandoned change gave them up. */
        n = n && base != sealed && (absent & ~change[sealed].lost) == 0 &&
            (change[sealed].ids & ~cells) == 0 && has_survivor && MAY_KEEP(cells, absent)
    :: else
    fi;
    if
    :: n ->
        begin_change(k, cells, set, absent, c)
    :: else
    fi
}

/* The operator's mover sends MARK.  A steward only looks for the mark. */
inline see_mark(k, c)
{
    if
    :: change[k].steward == NOBODY -> order_mark(c, k)
    :: else
    fi;
    if
    :: cell[c].newest == NO_MAP || COVERS(c, change[k].lost) || IS(steward_without_marks) ->
        change[k].to_mark = change[k].to_mark & ~BIT(c);
        change[k].must_wait = change[k].must_wait ||
                              cell[c].newest != NO_MAP && (change[k].lost & ~cell[c].barred) != 0
    :: else
    fi
}

/* Between two readings, the clock advances by more than all changes can add to an epoch. */
inline begin_seals(k)
{
    clock = clock + (IS(epoch_without_clock) -> 0 : CHANGES + 2);
    change[k].epoch = MAX(EPOCH(k), clock);
    change[k].step = SEAL
}

/* Old cells never ask restored ones, so without a survivor the bars prove nothing. */
#define SKIPS_WAIT(k)                                                                          \
    (!change[k].must_wait && (!change[k].no_survivor || IS(restore_trusts_bars)) ||            \
     IS(readmitted_at_once) && change[k].ids >> FOUNDERS != 0)
inline begin_wait(k, victim)
{
    check_survivors(k);
    n = n || change[k].steward != NOBODY;
    if
    :: n && change[k].no_survivor -> destroy(k, victim)
    :: else
    fi;
    if
    :: n ->
        if
        :: change[k].steward == NOBODY || change[k].must_wait -> stop_dropped(k)
        :: else
        fi;
        if
        :: SKIPS_WAIT(k) -> begin_seals(k)
        :: else ->
            change[k].step = WAIT;
            change[k].quiet = leases
        fi;
        change[k].must_wait = 0
    :: else
    fi
}

inline end_wait(k)
{
    leases = leases & ~change[k].quiet;
    line++;
    change[k].quiet = 0;
    begin_seals(k)
}

#define MAY_SEAL(k, c)                                                                         \
    (EPOCH(k) > EPOCH(cell[c].newest) && EPOCH(cell[c].map) <= EPOCH(change[k].base))
inline seal(k, c)
{
    change[k].to_seal = change[k].to_seal & ~BIT(c);
    cell[c].barred = change[k].lost | (IS(new_seal_lifts_bar) -> 0 : cell[c].barred) |
                     (IS(seal_bars_whole_mark) && change[k].lost != 0 -> cell[c].mark : 0);
    cell[c].newest = k;
    for (j : FIRST_MAP + 1 .. LAST_MAP) { /* A recovery quotes the seal that it has seen. */
        if
        :: change[j].lost != 0 && !IS(seal_over_unseen_seal) -> refuse_seal(j, c)
        :: else
        fi
    }
    skip
}

/* All cells are sealed.  The name stays where it is, or else goes to the youngest cell. */
inline prepare_open(k)
{
    highest = 0;
    n = NOBODY;
    for (i : 0 .. IDS - 1) {
        highest = (IN(i, change[k].parts) -> MAX(highest, cell[i].counter) : highest);
        n = (IN(i, change[k].parts) && cell[i].has -> i : n);
        change[k].holder = (LISTS(k, i) -> i : change[k].holder)
    }
    change[k].holder = (n == NOBODY -> change[k].holder : n);
    change[k].floor = (change[k].lost == 0 -> highest : line);
#if BROKEN == floor_over_line
    change[k].floor = (change[k].lost == 0 -> highest : MAX(line, highest + 8));
#endif
    change[k].doomed = !LISTS(k, change[k].holder);
    change[k].step = (change[k].doomed -> SEAL : OPEN);
    change[k].to_mark = 0
}

/* The cells that may open next: staying ones, then leaving ones, then new ones. */
#define OLD(k) (change[k].parts & change[change[k].base].ids)
#define TURN(k)                                                                                \
    (OLD(k) & change[k].ids -> OLD(k) & change[k].ids : (OLD(k) -> OLD(k) : change[k].parts))

inline open(k, c)
{
    if
    :: latest != k && LISTS(k, c) && (!IN(c, given_up) || EPOCH(k) > EPOCH(latest)) ->
        CHECK(5, EPOCH(k) > EPOCH(latest));
        latest = k;
        given_up = (given_up | change[k].dropped) & ~change[k].ids
    :: else
    fi;
    change[k].opened = 1;
    change[k].parts = change[k].parts & ~BIT(c);
    cell[c].map = k;
    cell[c].role = (LISTS(k, c) -> MEMBER : FORMER);
    cell[c].has = c == change[k].holder;
    cell[c].counter = MAX(cell[c].counter, change[k].floor);
    cell[c].barred = 0;
    replace_mark(c, 0)
}

/* Ends the changes that can do no more, so that states which differ only in them are the same. */
inline end_changes()
{
    for (j : FIRST_MAP + 1 .. LAST_MAP) {
        n = 0;
        for (i : 0 .. IDS - 1) {
            n = n || IN(i, change[j].parts) && cell[i].newest == j
        }
        if
        :: change[j].step == OPEN && !n || change[j].doomed && change[j].to_seal == 0 ->
            change[j].step = IDLE;
            change[j].doomed = 0;
            change[j].no_survivor = 0;
            change[j].must_wait = 0;
            change[j].parts = 0;
            change[j].base = 0;
            change[j].steward = (LATE_MARKS -> change[j].steward : 0);
            change[j].to_mark = 0;
            change[j].quiet = 0;
            change[j].holder = 0;
            change[j].floor = 0
        :: else
        fi
    }
    skip
}

/* -------------------------------------------------------------------- steps */

#define ALL_IDS ((1 << IDS) - 1)

/* Sets `x` to any cell for which `test` holds, and blocks if there is none. */
#define OPTION(x, test, id) :: test(id) -> x = id
#define TWO_OPTIONS(x, test) OPTION(x, test, 0) OPTION(x, test, 1)
#if IDS == 2
#define PICK(x, test) if TWO_OPTIONS(x, test) fi
#elif IDS == 3
#define PICK(x, test) if TWO_OPTIONS(x, test) OPTION(x, test, 2) fi
#else
#define PICK(x, test) if TWO_OPTIONS(x, test) OPTION(x, test, 2) OPTION(x, test, 3) fi
#endif

#define me _pid
#define MAY_ASK(d)                                                                             \
    (EXISTS(d) && HEARS(me, d, ASKED(me)) &&                                                   \
     (VOIDS(me, d) || !cell[me].standing && IS_YES(me, d)))
#define MAY_RETIRE(d) (EXISTS(d) && HEARS(me, d, change[cell[me].map].ids) && RETIRES(d, me))

active [IDS] proctype master() provided (EXISTS(me))
{
    byte other;
end:
    do
    :: atomic {
           if
           :: PICK(other, MAY_ASK); d_step { ask(me, other) }
           :: PICK(other, MAY_RETIRE); d_step { n = cell[other].map; retire(me, n) }
           :: d_step { HEARS(me, DRILL, ASKED(me)) && cell[me].role == MEMBER ->
                       retire(me, NO_MAP) }
           :: d_step { !cell[me].standing &&
                       (ALL_AGREE(me, cell[me].yes) || IS(serves_after_timeout)) ->
                       gain_standing(me) }
           :: d_step { !cell[me].standing && !IN(me, given_up) -> confirm(me) }
           :: d_step { moves < MOVES && SERVES(me) -> move(me) }
           fi;
           d_step { end_changes(); grant(); other = 0 }
       }
    od
}
#undef me

#define me (_pid - IDS + FIRST_MAP + 1)
#define ANY(c) true
#define HAS_STEWARD(c)                                                                         \
    (begun == me - 1 && EXISTS(c) && cell[c].role == MEMBER &&                                 \
     (cell[c].standing || IS(steward_without_standing)))
#define TO_MARK(c) (change[me].step == MARK && IN(c, change[me].to_mark & ~destroyed))
#define TO_MARK_AGAIN(c) (LATE_MARKS && change[me].steward == NOBODY && LISTS(me, c))
#define TO_SEAL(c)                                                                             \
    (change[me].step == SEAL && IN(c, change[me].to_seal & ~destroyed) && MAY_SEAL(me, c))
#define TO_OPEN(c) (change[me].step == OPEN && cell[c].newest == me && IN(c, TURN(me) & ~destroyed))

/* A choice of cells that the mover would refuse changes nothing. */
active [CHANGES] proctype mover() provided (used != 0)
{
    byte at, cells, backup;
end:
    do
    :: atomic {
           if
           :: begun == me - 1 ->
              select (cells : 1 .. ALL_IDS);
              if
              :: (cells & ~used) != 0 -> select (backup : NO_MAP .. begun); at = NOBODY
              :: (cells & ~used) == 0 -> at = NOBODY
              :: (cells & ~used) == 0 && PLANNED -> PICK(at, ANY)
              fi;
              skip;
              d_step { command(me, cells, backup, at) }
           :: PICK(at, HAS_STEWARD);
              select (cells : 1 .. ALL_IDS);
              skip;
              d_step { finish(me, cells, at) }
           :: PICK(at, TO_MARK); d_step { see_mark(me, at) }
           :: PICK(at, TO_MARK_AGAIN); d_step { order_mark(at, me) }
           :: change[me].step == MARK && change[me].to_mark == 0 ->
              if
              :: change[me].no_survivor -> PICK(at, ANY)
              :: else
              fi;
              d_step { begin_wait(me, at) }
           :: d_step { change[me].step == WAIT -> end_wait(me) }
           :: PICK(at, TO_SEAL);
              d_step { seal(me, at);
                       if
                       :: change[me].to_seal == 0 && !change[me].doomed -> prepare_open(me)
                       :: else
                       fi }
           :: PICK(at, TO_OPEN); d_step { open(me, at) }
           fi;
           d_step { end_changes(); grant(); at = 0; cells = 0; backup = 0 }
       }
    od
}
#undef me

active proctype world()
{
    d_step {
        used = BIT(FOUNDERS) - 1;
        change[FIRST_MAP].epoch = 1;
        change[FIRST_MAP].ids = used;
        change[FIRST_MAP].opened = 1;
        for (i : 0 .. FOUNDERS - 1) {
            cell[i].role = MEMBER;
            cell[i].map = FIRST_MAP;
            cell[i].newest = FIRST_MAP;
            cell[i].standing = 1;
            cell[i].counter = 1
        }
        cell[OWNER].has = 1;
        issuer = OWNER;
        leases = BIT(OWNER)
    };
end:
    do
    :: d_step { check_restart() }
    od
}
