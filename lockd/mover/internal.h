/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the state and the functions shared by the files of the mover, the state machine
 * that changes a group's shard map and migrates directories by sending "orders" to cells.
 *
 * After goal.c has validated its goal, the mover works in rounds.  Each round reads the state of
 * all cells again, and then acts:
 *
 *     survey.c       reads the reports and maps of all cells
 *     settle.c       completes or cancels the migrations that it finds in progress
 *     decide.c       compares the group with the goal (target.c), and chooses between
 *       change.c       a map change, after the checks in prepare.c, lost.c and duplicates.c, and
 *       window.c       a batch of migrations, each done by migrate.c
 *     acls.c         makes the cells' ACLs equal
 *     finish.c       the rules of the goal MOVER_FINISH
 *
 * The code is in continuation-passing style.  Each "step" function ends either by calling the next
 * step, or with exactly one call, such as mover_send() or mover_retry(), that sets an action for
 * the caller and the step to run after it.
 */
#ifndef LOCKD_MOVER_INTERNAL_H
#define LOCKD_MOVER_INTERNAL_H

#include "lockd/mover/mover.h"

enum {
    /* The most cells that the mover can track at once: those that the operator named, those of the
     * current, the next and one older shard map, and the cell that is contacted first. */
    MOVER_PEERS_MAX = 4 * GROUP_CELLS_MAX + 1,
    MOVER_TEXT_MAX = 1024,
    /* A recovery raises the epoch by at least this much, even if clocks differ.  A readmission can
     * therefore tell whether a cell was lost since the backup. */
    RECOVERY_EPOCHS_MIN = 1000,
};

/* If counters are over the line, a lost cell is assumed to be at most this far ahead of the other
 * cells.  It equals months of writes at full speed. */
#define LOST_LEAD_MAX (UINT64_C(1) << 40)

#define MOVER_PRINTF(at) __attribute__((format(printf, at, (at) + 1)))

typedef void mover_step(struct mover *m);

struct name_buffer {
    uint8_t data[GROUP_TOP_MAX];
};

/* What the mover knows about one cell in the current round (one pass of reading all cells and then
 * acting).  The byte strings in `cell` point into the buffers at the end of this struct. */
struct peer {
    struct mover_cell cell;
    /* The mover can't continue without this cell, so queries to it are resent until it answers. */
    bool needed;
    /* The cell is gone permanently: the operator says so, or a restored cell replaces it. */
    bool lost;
    /* The group's current shard map lists this cell, though the cell itself may not have switched
     * to that map yet. */
    bool member;
    /* In the new map, this cell replaces a member that has the same name but a different id. */
    bool is_successor;
    bool is_namesake; /* The cell is MOVER_FOREIGN, but its group has this group's name. */
    /* The number that the cell gave to this mover's map change, or 0 if the change hasn't begun
     * there.  Each later request of the change must include this number. */
    uint64_t seal;
    /* Bits of enum group_adopt.  They select the migrations that can't finish, and whose directory
     * this cell keeps.  When the cell switches to the new map, it recreates each such directory
     * from the serialised copy that it stores. */
    uint8_t adopt;
    /* During a map change: where the operator's command names the cell, counted from 0. */
    uint32_t position;
    bool has_recovery; /* The cell has reported `recovery`, so it can mark cells. */
    struct group_recovery recovery;
    uint64_t surveyed_sealed_epoch; /* From the report after which the cell's maps were read. */
    uint64_t mark; /* The number of the mark that this mover's SEAL quotes; 0: none. */
    /* The ids in the cell's own map.  In a restored cell, that is the map of its backup. */
    uint64_t map_ids[GROUP_CELLS_MAX];
    uint32_t map_ids_count;
    uint8_t name[GROUP_NAME_MAX], endpoints[GROUP_ENDPOINTS_MAX];
    struct name_buffer outgoing, incoming;
};

struct held_map {
    struct group_map map; /* The parsed form of `text`.  Its epoch is 0 if no map is held. */
    size_t size;
    uint8_t text[GROUP_MAP_MAX];
};

/* Where a copy of a top-level directory was found: in a running member, in a cell restored from a
 * backup, in the data of an outgoing or incoming migration, or in a cell that is joining.  If a
 * directory has several copies, the one that comes first in this enum survives. */
enum copy_rank { COPY_LIVE, COPY_RESTORED, COPY_OUTGOING, COPY_INCOMING, COPY_JOINING };

struct copy {
    /* The top-level name.  Its bytes are stored in the `pages` of the enclosing struct
     * copy_list. */
    struct bytes name;
    enum copy_rank rank;
    uint64_t instance;  /* The node's instance number, which a migration keeps; 0: unknown. */
    struct peer *at;    /* The cell in which this copy of the directory was found. */
    struct peer *to;    /* For a migration: the destination cell. */
    struct peer *owner; /* During a map change: the cell that keeps the directory. */
    /* During a map change: the id of the cell to which the new map assigns the name. */
    uint64_t default_cell;
};

struct copy_list {
    struct copy *copies;
    size_t count, capacity;
    struct name_page *pages;
};

/* One directory in the current batch of migrations.  Its migration has been announced to the source
 * cell, or is about to be. */
struct window_slot {
    const struct copy *copy;
    bool announced;
    bool large; /* The directory is large, and both cells can migrate it. */
    unsigned thaws;
    /* When the mover began to wait for a lock holder to open a session at the destination cell; 0
     * if it hasn't had to wait. */
    uint64_t unbound_ms;
};

/* The order in which cells switch to the new shard map (GROUP_OPEN).  When a cell switches, it
 * raises its revision above the revisions that all cells have reported.  The cells that stay in the
 * group go first, because their revisions must exceed those of a departing cell before it
 * leaves. */
enum open_turn { OPEN_STAYING, OPEN_LEAVING, OPEN_NEW, OPEN_TURNS };

enum migration_result {
    MIGRATION_DONE,
    MIGRATION_THAWED,
    MIGRATION_REFUSED, /* A cell refused; `migration.verdict` has the reason. */
};

struct mover {
    struct mover_goal goal;
    /* The cell that MOVER_CREATE or MOVER_ADD is about.  For other goals its id is 0. */
    struct group_cell goal_cell;
    struct mover_totals totals;
    /* The current time that the caller passed in, plus 1.  The offset lets 0 mean "never" in the
     * timestamps below. */
    uint64_t now_ms;
    uint64_t start_ms; /* `now_ms` when the Unix time was `goal.wall_ms`. */
    uint64_t random;

    /* The caller's next action, and the state of the request in flight.  mover.c manages these
     * members. */
    struct mover_action action, note;
    bool has_action;
    mover_step *then, *on_answer;
    struct group_order order; /* The request that was last sent to a cell. */
    struct peer *asked;       /* The cell to which `order` was sent. */
    bool awaited;             /* The caller has yet to pass the answer to mover_receive(). */
    bool until_answered;      /* If no answer comes, `order` is sent again. */
    bool answered;
    uint64_t sent_ms;
    unsigned repeats;
    /* The cell's answer to `order`; valid only if `answered` is true. */
    struct group_report report;
    uint8_t data[GROUP_PIECE_MAX];
    char *notes; /* The queued progress messages, one NUL-terminated string after another. */
    size_t notes_size, notes_capacity, notes_read;
    char text[MOVER_TEXT_MAX];
    enum mover_outcome outcome;
    const struct mover_cell *silent; /* The cell whose silence has ended the mover, or NULL. */
    /* When the current series of retries began; 0 if there was no retry since the last progress. */
    uint64_t blocked_ms;
    unsigned retries;
    uint64_t noted_ms;
    /* While the mover waits for lost cells' leases: when it last began to query those cells, and
     * when the next survey is due. */
    uint64_t watched_ms, survey_at_ms;

    /* What the mover has read from the cells since it last started over. */
    struct peer peers[MOVER_PEERS_MAX];
    uint32_t peers_count;
    struct held_map in_force, sealed;
    uint64_t sealed_known_epoch; /* `seal_known_epoch` of the cell that has `sealed`. */
    uint64_t highest_epoch;
    struct copy_list names;

    /* The answer to GROUP_LOOK (a status query) from the cell whose shard maps are being read.  Use
     * only its numeric members: its byte strings point to memory that has been reused. */
    struct group_report looked;
    struct group_map parsed; /* Scratch space for a map that is being examined or built. */

    struct {
        struct peer *peer;
        uint32_t next;
        struct group_migration migration;
    } settle;

    struct {
        struct peer *peers[MOVER_PEERS_MAX];
        uint32_t count, next;
        struct bytes only; /* The one name to look for; empty to list all names. */
        struct name_buffer after;
        mover_step *then;
    } listing;

    /* The facts that the mover keeps when it starts over and reads all cells again. */
    struct {
        bool cell_lost; /* A map listed a cell that the operator has declared lost. */
        /* The cell that the operator wants to remove has appeared in a shard map, so it did
         * exist. */
        bool cell_seen;
        /* The time by which all leases granted by lost cells will have expired; 0 until the mover
         * starts to wait for them. */
        uint64_t leases_end_ms;
        /* When that wait began: a hash of the lost cells' ids, the epoch in force, the marks. */
        uint64_t lost, epoch;
        struct seen_mark {
            uint64_t cell, number;
        } marks[MOVER_PEERS_MAX];
        uint32_t marks_count;
        bool has_used_acls_from; /* A change of this mover has replaced the lost root cell. */
        bool has_checked_copies; /* The mover has looked for duplicates in restored cells. */
        bool deletes_copies;     /* It has found some that a change deletes. */
        unsigned misses; /* How many searches have failed to find `goal.name`. */
        unsigned copies; /* How many times in a row the ACLs were copied to the cell `copied_to`. */
        uint64_t copied_to;
        /* A cell that was restored from a backup grants no locks at first.  This is when the mover
         * began to wait for that period to end; 0 if it isn't waiting. */
        uint64_t closed_ms;
        /* The id of a cell that turned out to be unable to join, or 0.  `refusal` has the
         * reason. */
        uint64_t abandoned;
        char refusal[MOVER_TEXT_MAX];
        uint32_t kept_count;
        /* The ids of cells that were to leave the group but still have names. */
        uint64_t kept[GROUP_CELLS_MAX];
        /* The top-level names that couldn't be migrated.  Only `name` is set in each element. */
        struct copy_list skipped;
    } remembered;

    /* How many times in a row a cell has refused a request because of a cross-cell transaction. */
    unsigned reserved_waits;

    struct {
        struct held_map target;
        /* The cells that take part in the map change, in the sequence in which they are
         * contacted. */
        struct peer *peers[MOVER_PEERS_MAX];
        uint32_t count, next;
        size_t next_copy;
        enum open_turn open_turn;
        uint64_t floor;
        uint8_t lost[GROUP_MARKED_MAX * sizeof(uint64_t)]; /* The data of GROUP_MARK. */
        mover_step *on_copies;
        uint8_t assignments[GROUP_PIECE_MAX / 8]; /* A cell executes them in one turn. */
    } change;

    struct {
        size_t next_copy, done;
        /* The source and destination of the current batch; NULL if no batch is in progress. */
        struct peer *from, *to;
        struct window_slot slots[GROUP_ANNOUNCED_MAX];
        uint32_t count, next;
        /* The mover migrates directories in batches.  In each pass over a batch, it first announces
         * the migrations to the source cell, and then asks which directories are ready.  This flag
         * is true while it asks. */
        bool probing;
        /* In this pass over the batch, at least one directory was migrated or skipped. */
        bool advanced;
        unsigned idle_turns, busy;
        struct group_size size; /* Of the large directory that is being examined. */
        uint64_t checked_ms; /* When the destination last answered a check. */
    } window;

    struct {
        struct peer *from, *to;
        struct bytes name;
        uint64_t number, frozen_ms, took_ms;
        struct group_ticket ticket;
        uint32_t piece, pieces;
        bool large;
        enum migration_result result;
        enum group_verdict verdict;
        mover_step *then;
    } migration;
};

/* ----------------------------------------------------------------- mover.c */

/* Sends the request `order` to a cell, resends it until the cell answers, and then runs `then`.  If
 * a cell with a different id answers, the mover starts over instead.  The byte strings in `order`
 * must stay valid until the answer. */
void mover_send(struct mover *m, struct peer *to, struct group_order order, mover_step *then);

/* Sends `order` to a cell once, and then runs `then` whether or not an answer came.  `then` must
 * check `m->answered`, and that `m->report.cell` is the expected cell. */
void mover_send_once(struct mover *m, struct peer *to, struct group_order order, mover_step *then);

void mover_wait(struct mover *m, uint64_t wait_ms, mover_step *then);
void mover_copy_acls(struct mover *m, const struct peer *from, const struct peer *to);

/* Starts over, reading all cells again, after a random backoff.  If the mover has made no progress
 * for `goal.timeout_ms`, it fails instead, with the formatted text as the reason. */
MOVER_PRINTF(2) void mover_retry(struct mover *m, const char *format, ...);

/* Calls mover_retry() after a cell has refused the last request, and passes on the cell's
 * reason. */
void mover_retry_refused(struct mover *m);

/* Handles the verdict GROUP_RESERVED (a cross-cell transaction is in the way): runs `again` after a
 * short wait, during which the cell admits no new conflicting transaction.  Returns false, and does
 * nothing, for any other verdict or after too many such waits in a row. */
bool mover_await_twophase(struct mover *m, enum group_verdict verdict, mover_step *again);

/* Records progress, which resets the timeout and backoff of mover_retry(). */
void mover_progress(struct mover *m);

MOVER_PRINTF(3)
void mover_end(struct mover *m, enum mover_outcome outcome, const char *format, ...);
void mover_done(struct mover *m);
void mover_out_of_memory(struct mover *m);

/* Ends the mover with MOVER_REFUSED and a formatted message, and evaluates to false. */
#define REFUSE(m, ...) (mover_end(m, MOVER_REFUSED, __VA_ARGS__), false)

MOVER_PRINTF(2) void mover_note(struct mover *m, const char *format, ...);

/* Returns true if no progress message was queued in the last `interval_ms`. */
bool mover_note_due(const struct mover *m, uint64_t interval_ms);

/* ---------------------------------------------------------------- survey.c */

void mover_survey(struct mover *m);

/* Waits for `peer`, a cell that didn't answer the query for its state.  Sends the query again, and
 * this time retries until `peer` answers or the timeout expires. */
void mover_await(struct mover *m, struct peer *peer);

/* Adds `cell` to `m->peers`, and resumes reading the cells' state so as to include it. */
void mover_survey_also(struct mover *m, const struct group_cell *cell);

/* Returns the element of `m->peers` for the cell with this id, or NULL if there is none. */
struct peer *mover_peer(struct mover *m, uint64_t id);

/* Returns true if the cell's own map lists this id. */
bool mover_map_lists(const struct peer *peer, uint64_t id);

/* Like mover_peer(), but also returns NULL if the cell hasn't answered, or if it was restored from
 * a backup and hasn't been readmitted to the group yet. */
struct peer *mover_live_peer(struct mover *m, uint64_t id);

/* Returns the next map if a map change is unfinished, else the map in force, or NULL if no cell has
 * a map. */
const struct group_map *mover_newest_map(const struct mover *m);

/* ----------------------------------------------------------------- names.c */

/* Reads the top-level names of the cells in `listing.peers` into `m->names`, and then runs `then`.
 * If `only` isn't empty, looks for just that name.  The mover starts over if a cell refuses, or
 * reports that this mover's map change is no longer in progress there. */
void mover_list(struct mover *m, struct bytes only, mover_step *then);

/* Appends an element to the list, and duplicates the bytes of its name.  Returns false if out of
 * memory. */
bool copy_list_add(struct copy_list *list, struct copy copy);

/* Sorts the list by name.  Of the elements with the same name, the preferred one comes first. */
void copy_list_sort(struct copy_list *list);

/* Returns true if the list, which must be sorted, contains `name`. */
bool copy_list_has(const struct copy_list *list, struct bytes name);
void copy_list_clear(struct copy_list *list);

/* ---------------------------------------------------------------- finish.c */

/* Returns true if the newest map still lists the cell whose master runs this mover. */
bool mover_may_finish(const struct mover *m);

/* Returns true if the goal MOVER_FINISH calls for a map change now. */
bool mover_has_change_to_finish(const struct mover *m);

/* Turns `map`, a copy of the newest map, into the target of MOVER_FINISH. */
void mover_apply_finish(struct mover *m, struct group_map *map);

/* ------------------------------------------------------------------ lost.c */

/* Returns true if the target map gives up or replaces a cell. */
bool mover_recovers(const struct mover *m);

/* Returns false if the target map gives up no cell, or if the leases of those cells have expired.
 * Otherwise takes the next step toward that, and the caller must return at once. */
bool mover_await_lost_leases(struct mover *m);

/* Returns the epoch for the target map. */
uint64_t mover_next_epoch(const struct mover *m);

/* Returns the number above which all cells must raise their counters when they open the map. */
uint64_t mover_counter_floor(const struct mover *m);

/* Returns false if a cell may raise its counters to `counter` now.  Otherwise waits for the clock
 * and starts over, and the caller must return at once. */
bool mover_await_line(struct mover *m, uint64_t counter);

/* ------------------------------------------------------------ duplicates.c */

/* Returns true if the map change takes in a cell that was restored from a backup. */
bool mover_readmits(const struct mover *m);

/* Checks whether the map change would delete a restored copy in `m->names` that might be
 * current.  If so, calls mover_reject(), and returns true. */
bool mover_refuse_deletions(struct mover *m);

/* Reports the restored copies in `m->names` that the map change is about to delete, and
 * remembers whether there are any. */
void mover_note_deletions(struct mover *m);

/* ------------------------------------------------------------------ acls.c */

/* Makes sure that the cell gets the group's ACLs.  Returns false if it already has them.  Otherwise
 * returns true, and the caller must return at once.  In that case the mover has the ACLs copied to
 * the cell and then starts over, or it fails if they have been copied too many times already. */
bool mover_align_acls(struct mover *m, const struct peer *peer);

/* Ends the mover, and returns true, if the root cell is lost and the operator must choose which
 * cell's ACLs to keep. */
bool mover_refuse_unclear_acls(struct mover *m);

/* Returns true if the current map lists a root cell that the change gives up or replaces. */
bool mover_root_is_lost(struct mover *m);

/* Tells the operator if the ACLs of a backup may be newer than those that the group keeps. */
void mover_note_replaced_acls(struct mover *m);

/* ---------------------------------------------------------- the other files */

/* The mover's first step: validates `m->goal`, and starts reading the cells' state. */
void mover_check_goal(struct mover *m);
void mover_settle(struct mover *m);
void mover_decide(struct mover *m);

/* Computes the next shard map on the way to the goal, gives it the next unused epoch, and stores it
 * in `change.target`.  Sets `lost` on the cells that this map abandons as permanently failed.
 * Returns false if the mover has ended instead, or must first read another cell's state.  The
 * caller must then return at once. */
bool mover_make_target(struct mover *m);
bool mover_target_in_force(const struct mover *m);

/* Removes the cell from the map.  If that leaves only cells of weight 0, gives the first one weight
 * 1, so that the map stays valid. */
void map_drop_cell(struct group_map *map, const struct group_cell *cell);

/* Returns true if the cell is one of `change.peers`. */
bool mover_is_in_change(const struct mover *m, uint64_t cell);

/* Returns true if the cell is joining the group from outside.  Any top-level names in such a cell
 * don't belong to the group yet. */
bool mover_is_joining(const struct peer *peer);
bool mover_is_left_sealed(const struct peer *peer);

/* Starts changing the shard map to `change.target`, once the preconditions in prepare.c hold. */
void mover_prepare_change(struct mover *m);

/* Handles a cell that the mover needs but can't use.  If the cell just hasn't answered, the mover
 * waits for it.  Otherwise the mover stops, with advice for the operator. */
void mover_handle_absent(struct mover *m, struct peer *peer);

/* Starts over shortly, because names are to move to a cell that waits for its group.  Fails after
 * `goal.timeout_ms`. */
void mover_await_standing(struct mover *m, const struct peer *peer);

/* Lists the top-level directories of all cells in the map change.  Fills `m->names` with one
 * element for each copy of a directory, sorts it, and runs `then`.  The list includes the
 * serialised copies left by migrations that are committed but can't finish, because a cell was lost
 * or restored from a backup. */
void mover_list_copies(struct mover *m, mover_step *then);

/* Gives up on a cell that can't enter the group, for the formatted reason.  The mover starts over,
 * and leaves the cell out of the next map.  If the cell was to replace a member, no map change can
 * do without it, so the mover fails. */
MOVER_PRINTF(3)
void mover_reject(struct mover *m, const struct peer *peer, const char *format, ...);

/* Checks whether a joining cell has a top-level name that already exists in the group.  If so,
 * gives up on adding that cell, and returns true. */
bool mover_abandon_clashing(struct mover *m);

/* Performs the map change in its three phases (see change.c) on the cells in `change.peers`, all of
 * which must have answered since the mover last started over. */
void mover_change(struct mover *m);

/* Migrates each directory in `m->names` from its cell `at` to its cell `to`, then starts over by
 * reading all cells again. */
void mover_migrate_all(struct mover *m);

/* Makes one attempt to migrate a directory, whose migration must already be announced to the source
 * cell.  Then runs `then`, which finds the outcome in `m->migration.result`. */
void mover_migrate(struct mover *m, const struct copy *copy, bool large, mover_step *then);

#endif
