/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- what the files of the mover share.
 *
 * The mover works in rounds, and a round trusts nothing that an earlier one has read:
 *
 *     survey.c   reads the reports and maps of all cells
 *     settle.c   ends the moves that are under way
 *     decide.c   compares the group with the goal (target.c), and chooses one of
 *       change.c   a change of the map, after the checks of prepare.c
 *       window.c   moves, each by migrate.c
 *
 * All of it is written as steps.  A step ends with one call that names the next step, such as
 * mover_send() or mover_retry(), or it calls the next step itself.
 */
#ifndef TOOLS_LOCKCTL_GROUP_MOVER_INTERNAL_H
#define TOOLS_LOCKCTL_GROUP_MOVER_INTERNAL_H

#include "tools/lockctl/group/mover/mover.h"

enum {
    /* The cells of the goal, of two maps and of an older one, and the entry. */
    MOVER_PEERS_MAX = 4 * GROUP_CELLS_MAX + 1,
    MOVER_TEXT_MAX = 1024,
};

#define MOVER_PRINTF(at) __attribute__((format(printf, at, (at) + 1)))

typedef void mover_step(struct mover *m);

struct name_buffer {
    uint8_t data[GROUP_TOP_MAX];
};

/* A cell in this round.  The byte strings of `cell` point into the peer itself. */
struct peer {
    struct mover_cell cell;
    bool needed;   /* The survey waits for it. */
    bool lost;     /* The goal says so, or a restored cell takes its place. */
    bool member;   /* The map in force names it.  It may not have opened that map yet. */
    bool is_successor; /* The target gives it the name of a member with another id. */
    uint64_t seal; /* Ours. */
    uint8_t adopt; /* For its OPEN. */
    uint8_t name[GROUP_NAME_MAX], endpoints[GROUP_ENDPOINTS_MAX];
    struct name_buffer outgoing, incoming;
};

struct held_map {
    struct group_map map; /* Its epoch is 0 if there is none. */
    size_t size;
    uint8_t text[GROUP_MAP_MAX];
};

/* Of several copies of a name, the first in this order stays. */
enum copy_rank { COPY_LIVE, COPY_RESTORED, COPY_OUTGOING, COPY_INCOMING, COPY_JOINING };

struct copy {
    struct bytes name; /* In a page of its list. */
    enum copy_rank rank;
    struct peer *at; /* The cell in which this copy was found. */
    struct peer *to; /* For a migration: the destination cell. */
    struct peer *owner; /* During a map change: the cell whose copy of this name survives. */
    uint64_t default_cell; /* In a change: the cell in which the target places the name. */
};

struct copy_list {
    struct copy *copies;
    size_t count, capacity;
    struct name_page *pages;
};

/* A directory that is announced, or is about to be. */
struct window_slot {
    const struct copy *copy;
    bool announced;
    unsigned thaws;
    uint64_t unbound_ms; /* Since when a holder is awaited; 0: none is. */
};

enum migration_result {
    MIGRATION_DONE,
    MIGRATION_THAWED,
    MIGRATION_REFUSED, /* See `verdict`. */
};

struct mover {
    struct mover_goal goal;
    struct group_cell goal_cell; /* The cell of CREATE or ADD; else its id is 0. */
    struct mover_totals totals;
    uint64_t now_ms; /* Never 0. */
    uint64_t random;

    /* mover.c */
    struct mover_action action, note;
    bool has_action;
    mover_step *then, *on_answer;
    struct group_order order; /* The last one. */
    struct peer *asked;       /* Its receiver. */
    bool awaited, until_answered;    /* Its answer is not in yet; silence repeats it. */
    bool answered;
    uint64_t sent_ms;
    unsigned repeats;
    struct group_report report; /* The answer, if `answered`. */
    uint8_t data[GROUP_PIECE_MAX];
    char *notes; /* Each ends with a zero byte. */
    size_t notes_size, notes_capacity, notes_read;
    char text[MOVER_TEXT_MAX];
    enum mover_outcome outcome;
    uint64_t blocked_ms; /* The first retry since the last progress; 0: there was none. */
    unsigned retries;
    uint64_t noted_ms;

    /* What the round has read. */
    struct peer peers[MOVER_PEERS_MAX];
    uint32_t peers_count;
    struct held_map in_force, sealed;
    uint64_t highest_epoch;
    struct copy_list names;

    struct group_report looked; /* The survey's last LOOK; only its numbers are valid. */
    struct group_map parsed;    /* Room for a map that is being examined or built. */

    struct {
        struct peer *peer;
        uint32_t next;
        struct group_migration migration;
    } settle;

    struct {
        struct peer *peers[MOVER_PEERS_MAX];
        uint32_t count, next;
        struct bytes only; /* Empty: all names. */
        struct name_buffer after;
        mover_step *then;
    } listing;

    /* What outlasts a round. */
    struct {
        bool cell_lost;         /* The goal gives up a cell that a map has named. */
        bool cell_seen;         /* A map has named the goal's cell. */
        uint64_t leases_end_ms; /* Those of the lost cells; 0: the wait hasn't begun. */
        unsigned misses;        /* Rounds that haven't found the goal's name. */
        unsigned copies;        /* Of ACLs to `copied_to`, in a row. */
        uint64_t copied_to;
        uint64_t closed_ms; /* Since when the mover waits for closed locks. */
        uint64_t abandoned; /* A joining cell that can't join, for this reason: */
        char refusal[MOVER_TEXT_MAX];
        uint32_t kept_count;
        uint64_t kept[GROUP_CELLS_MAX]; /* Cells that were to leave, but have names. */
        struct copy_list skipped;       /* Only names. */
    } remembered;

    unsigned reserved_waits; /* In a row; see mover_await_twophase(). */

    struct {
        struct held_map target;
        struct peer *peers[MOVER_PEERS_MAX]; /* In the order of their seals. */
        uint32_t count, next;
        size_t next_copy;
        uint64_t floor;
        mover_step *on_copies;
        uint8_t assignments[GROUP_PIECE_MAX];
    } change;

    struct {
        size_t next_copy, done;
        struct peer *from, *to; /* NULL: nothing is announced. */
        struct window_slot slots[GROUP_ANNOUNCED_MAX];
        uint32_t count, next;
        bool probing;  /* The turn has announced all. */
        bool advanced; /* A name has left the window in this turn. */
        unsigned idle_turns, busy;
        uint64_t announced_ms;
    } window;

    struct {
        struct peer *from, *to;
        struct bytes name;
        uint64_t number, frozen_ms, took_ms;
        struct group_ticket ticket;
        uint32_t piece, pieces;
        enum migration_result result;
        enum group_verdict verdict;
        mover_step *then;
    } migration;
};

/* ----------------------------------------------------------------- mover.c */

/* Repeats the order until the cell answers.  If another cell does, a new round begins.  The
 * order's byte strings must stay valid so long. */
void mover_send(struct mover *m, struct peer *to, struct group_order order, mover_step *then);

/* Sends it once.  `then` must look at `answered`, and at the id in the report. */
void mover_send_once(struct mover *m, struct peer *to, struct group_order order, mover_step *then);

void mover_wait(struct mover *m, uint64_t wait_ms, mover_step *then);
void mover_copy_acls(struct mover *m, const struct peer *from, const struct peer *to);

/* Begins a new round after a backoff.  The text is the reason, should patience run out. */
MOVER_PRINTF(2) void mover_retry(struct mover *m, const char *format, ...);
void mover_retry_refused(struct mover *m); /* The reason is the last verdict. */

/* After GROUP_RESERVED, the cell begins no new transaction there for a moment.  So `again`
 * follows soon.  False: the verdict is another one, or has come too often. */
bool mover_await_twophase(struct mover *m, enum group_verdict verdict, mover_step *again);

void mover_progress(struct mover *m); /* Renews the patience. */

MOVER_PRINTF(3)
void mover_end(struct mover *m, enum mover_outcome outcome, const char *format, ...);
void mover_done(struct mover *m);
void mover_out_of_memory(struct mover *m);

MOVER_PRINTF(2) void mover_note(struct mover *m, const char *format, ...);

/* Has there been no note for `interval_ms`? */
bool mover_note_due(const struct mover *m, uint64_t interval_ms);

/* ---------------------------------------------------------- survey.c */

void mover_survey(struct mover *m);

/* Goes on with the survey, and waits for this silent cell. */
void mover_await(struct mover *m, struct peer *peer);

/* Goes on with the survey, and includes this cell. */
void mover_survey_also(struct mover *m, const struct group_cell *cell);

struct peer *mover_peer(struct mover *m, uint64_t id); /* NULL: there is none. */

/* The peer, if it answers and its state is its own: it isn't restored.  Else NULL. */
struct peer *mover_live_peer(struct mover *m, uint64_t id);

/* The sealed map, or else the one in force; NULL: there is neither. */
const struct group_map *mover_newest_map(const struct mover *m);

/* ----------------------------------------------------------- names.c */

/* Reads the names of `listing.peers` into `names`: all, or if `only` isn't empty, that one.  A
 * cell that this round has sealed must still have that seal. */
void mover_list(struct mover *m, struct bytes only, mover_step *then);

/* Copies the name.  False: out of memory. */
bool copy_list_add(struct copy_list *list, struct copy copy);
void copy_list_sort(struct copy_list *list); /* By name, then by rank. */
bool copy_list_has(const struct copy_list *list, struct bytes name); /* It must be sorted. */
void copy_list_clear(struct copy_list *list);

/* ------------------------------------------------------------- other parts */

void mover_check_goal(struct mover *m); /* The first step. */
void mover_settle(struct mover *m);
void mover_decide(struct mover *m);

/* Writes the map that the goal requires next into `change.target`, with the epoch that a change
 * would have, and marks the lost peers.  False: the mover has ended, or waits for a cell. */
bool mover_make_target(struct mover *m);
bool mover_target_in_force(const struct mover *m);

/* Does the cell come with names that aren't the group's yet? */
bool mover_is_joining(const struct peer *peer);
bool mover_is_left_sealed(const struct peer *peer);

/* Changes the map to the target, or first does what that needs. */
void mover_prepare_change(struct mover *m);

/* Copies the group's ACLs to the peer if they differ, and begins a new round.  False: there was
 * nothing to do, and the step goes on. */
bool mover_align_acls(struct mover *m, const struct peer *peer);

/* Ends the mover, or waits, because a cell that is needed isn't present. */
void mover_handle_absent(struct mover *m, struct peer *peer);

/* Lists and sorts the copies in `change.peers`, orphan parcels included. */
void mover_list_copies(struct mover *m, mover_step *then);

/* If a joining cell has one of the group's names, abandons it and returns true. */
bool mover_abandon_clashing(struct mover *m);

/* Seals, assigns and opens.  `change.peers` must all be present. */
void mover_change(struct mover *m);

/* Moves each of `names` from `at` to `to`, then begins a new round. */
void mover_migrate_all(struct mover *m);

/* Moves an announced directory.  `then` finds the result in `carry.end`. */
void mover_migrate(struct mover *m, const struct copy *copy, mover_step *then);

#endif
