/* SPDX-License-Identifier: Apache-2.0
 *
 * cut.h -- finds a *cut* of a group: one snapshot in each cell, such that the snapshots together
 * contain every cross-cell transaction, migration and map change completely or not at all.
 *
 *     SETTLE    hold new migrations, and wait until no migration or map change is under way
 *     DRAIN     hold new transactions too, wait until no cell has a reservation, and note each
 *               cell's activity number
 *     PIN       begin a snapshot in each cell, at or after the slot of its note
 *     CONFIRM   read the numbers again
 *     RELEASE   end the holds
 *
 * If no number has changed, each cell was idle from its note to its confirmation.  All notes
 * precede all confirmations, so all cells were idle simultaneously, and each snapshot differs from
 * its cell's state at that time only by operations within that cell.  This needs neither clocks nor
 * holds: a hold that expires or is lost only makes the attempt fail.
 * tests/models/group_cut.pml checks the argument.
 *
 * Like the mover, this code does no I/O.  The caller performs each action of cut_next(), and
 * reports the result with cut_answered() or cut_pinned().
 */
#ifndef LOCKD_MOVER_CUT_H
#define LOCKD_MOVER_CUT_H

#include "lease/api/group_backup.h"

/* Why an attempt has failed.  Of several obstacles, the one that comes first here is reported. */
enum cut_obstacle {
    CUT_NEWER_MAP,   /* The cell has a newer map.  Begin again with that map. */
    CUT_REPLACED,    /* A cell with a different id answers, or one that isn't a member. */
    CUT_SILENT,      /* The cell's master didn't answer. */
    CUT_MAP_CHANGE,  /* A change of the map is unfinished. */
    CUT_MIGRATION,   /* A migration is unfinished. */
    CUT_RESERVED,    /* A cross-cell transaction is undecided. */
    CUT_SLOW,        /* The master's checkpoint or answer came too late. */
    CUT_NO_SNAPSHOT, /* The master can't begin a snapshot, as when an older one is being read. */
    CUT_DISTURBED,   /* The cell has begun something despite the holds. */
    CUT_NO_OBSTACLE,
};

enum cut_action_kind {
    CUT_ASK,  /* Send `query` to the cell's master. */
    CUT_PIN,  /* Request the first piece of a new snapshot from the cell's master. */
    CUT_WAIT, /* Sleep until `until_ms`. */
    CUT_DONE, /* The snapshots of the latest CUT_PIN actions are a cut. */
    /* The attempt has failed, and its holds are released; see `obstacle`.  Continue to retry. */
    CUT_FAILED,
};

struct cut_action {
    enum cut_action_kind kind;
    uint32_t cell; /* An index in the map's cells.  CUT_FAILED: the cell with the obstacle. */
    enum cut_obstacle obstacle;
    struct group_order query;
    uint64_t until_ms; /* CUT_ASK, CUT_PIN: when to stop waiting for the answer. */
};

struct cut_note {
    uint64_t id;
    uint64_t number, slot; /* The cell was idle with this activity number at this slot. */
};

struct cut_finding {
    enum cut_obstacle obstacle;
    uint32_t cell;
};

/* The caller may read `paused_ms` and `notes`. */
struct cut {
    uint64_t paused_ms; /* The longest time for which an attempt has held transactions. */
    struct cut_note notes[GROUP_CELLS_MAX];

    uint64_t epoch;
    uint32_t count;
    enum { CUT_SETTLE, CUT_DRAIN, CUT_PINNING, CUT_CONFIRM, CUT_RELEASE } phase;
    uint32_t next;    /* The cell to ask next in this round. */
    uint32_t rounds;  /* Of this attempt's DRAIN. */
    struct cut_finding found, result; /* Of this round, and of the last one that counts. */
    uint64_t hold_ms; /* The limit for this attempt's hold. */
    uint64_t held_since_ms;
    uint64_t resume_ms; /* Nothing is sent before this time. */
};

void cut_begin(struct cut *ret_cut, const struct group_map *map);
struct cut_action cut_next(struct cut *c, uint64_t now_ms);

/* The result of CUT_ASK.  `report` is NULL if no answer came. */
void cut_answered(struct cut *c, const struct group_report *report);

/* The result of CUT_PIN: the snapshot's slot, or 0 if there is no snapshot. */
void cut_pinned(struct cut *c, uint64_t slot);

#endif
