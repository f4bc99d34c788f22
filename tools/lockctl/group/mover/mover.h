/* SPDX-License-Identifier: Apache-2.0
 *
 * mover.h -- changes the map of a group, and moves directories between its cells.
 *
 * The mover is pure, except that it uses the heap.  It stores nothing: it reads the cells'
 * reports and goes on from there.  So it may be destroyed at any point, a new one with the same
 * goal finishes the work, and several may run at once.
 *
 *     struct mover *m = mover_create(&goal);
 *     for (;;) {
 *         const struct mover_action *a = mover_next(m, now_ms(), random_u64());
 *         MOVER_SEND:       send a->order to the master at a->endpoints; mover_receive(m, ...)
 *         MOVER_WAIT:       sleep until a->until_ms
 *         MOVER_NOTE:       print a->text
 *         MOVER_COPY_ACLS:  copy acl/ from a->source to a->endpoints
 *         MOVER_END:        break
 *     }
 */
#ifndef TOOLS_LOCKCTL_GROUP_MOVER_MOVER_H
#define TOOLS_LOCKCTL_GROUP_MOVER_MOVER_H

#include "lease/api/group_order.h"

enum {
    MOVER_PATIENCE_MS_DEFAULT = 30000,
    MOVER_BIND_MS_DEFAULT = 60000,
    MOVER_LOST_MS = 60000, /* No lease of a cell that has stopped lasts longer. */
};

/* The two arguments of "%.*s" for a struct bytes. */
#define SHOWN(bytes) (int)(bytes).size, (bytes).size == 0 ? "" : (const char *)(bytes).data

/* Every aim but MOVER_SHOW first finishes an interrupted change of the map and interrupted
 * moves, as far as it needs to. */
enum mover_goal_kind {
    MOVER_SHOW,      /* Only reads.  `name`, if not empty: a top-level name to look for. */
    MOVER_CREATE,    /* The cell at `entry` becomes the root of the group `name`.  Needs `cell`,
                      * `id` and `endpoints`. */
    MOVER_ADD,       /* Adds, readmits or changes `cell`, then as MOVER_REBALANCE.  Needs `id`
                      * and `endpoints`. */
    MOVER_REMOVE,    /* Empties `cell` and takes it out of the map.  See `lost`. */
    MOVER_PIN,       /* Pins `name` to `cell`, and moves it there. */
    MOVER_UNPIN,     /* Removes the pin of `name`, and moves it to its place. */
    MOVER_MOVE,      /* Moves `name` to `cell`.  The map stays as it is. */
    MOVER_REBALANCE, /* Moves every name to its place. */
};

/* Byte strings are borrowed until mover_destroy().  A duration of 0 means the default. */
struct mover_goal {
    enum mover_goal_kind kind;
    struct bytes entry; /* The endpoints of any cell of the group. */
    struct bytes group_name; /* MOVER_CREATE: the name of the new group. */
    struct bytes name;  /* The top-level name to show, pin, unpin or migrate. */
    struct bytes cell;      /* The name of a cell. */
    uint64_t id;            /* Its id. */
    struct bytes endpoints; /* Its endpoints, for the map. */
    bool has_weight;        /* False: a member keeps its weight, and a new cell gets 1. */
    uint32_t weight;
    bool restored; /* ADD: the cell replaces the member of its name even if it is in no group,
                    * because its backup is from before that member joined. */
    /* ADD, and REMOVE with `lost`: further cells that have failed, since no change is possible
     * while one is missing.  With id 0 the cell of that name is lost.  Else it is readmitted
     * with this id and these endpoints, if it is a restored one.  A restored cell that answers
     * at its endpoints in the map need not be listed. */
    const struct bytes *lost_cells;
    const struct group_cell *restored_cells;
    uint32_t lost_count, restored_count; /* At most GROUP_CELLS_MAX. */

    /* No member has survived.  Without this, restored cells are readmitted only if one answers,
     * because their own maps may lack cells that still serve. */
    bool no_survivor;

    bool lost;        /* REMOVE: the cell has stopped for good, and its names are given up. */
    uint64_t revision_floor;   /* Above every revision and instance that a lost cell has issued. */
    uint32_t lost_ms; /* The wait for its leases.  Default: MOVER_LOST_MS. */

    uint32_t freeze_ms;   /* The longest pause of a directory's writes. */
    uint32_t bind_ms;     /* How long a directory's holders may take to bind. */
    uint32_t timeout_ms; /* How long a cell may be silent, or another mover in the way. */
};

enum mover_action_kind {
    MOVER_SEND,
    MOVER_WAIT,
    MOVER_NOTE,
    MOVER_COPY_ACLS, /* Two cells' ACLs differ.  If they still do afterwards, the mover fails.
                      */
    MOVER_END,
};

enum mover_outcome {
    MOVER_DONE,
    MOVER_INCOMPLETE,  /* Some names could not move; notes have named them. */
    MOVER_REFUSED,     /* The goal doesn't fit the group. */
    MOVER_NOT_FOUND,   /* There is no such group, cell, name or pin. */
    MOVER_UNREACHABLE, /* A cell that is needed was silent for `timeout_ms`. */
    MOVER_CONTENDED,   /* Other movers were in the way for `timeout_ms`. */
    MOVER_NO_MEMORY,
};

/* Borrowed until the next call of mover_next() or mover_receive(). */
struct mover_action {
    enum mover_action_kind kind;
    struct bytes endpoints;   /* SEND, COPY_ACLS: of the cell. */
    struct bytes cell;        /* SEND, COPY_ACLS: its name; empty if that isn't known yet. */
    uint64_t id;              /* SEND, COPY_ACLS: its id; 0 if that isn't known yet. */
    struct group_order order; /* SEND.  group_is_query() tells the method. */
    struct bytes source;      /* COPY_ACLS: the endpoints of the cell whose ACLs are right. */
    uint64_t source_id;
    bool joining;      /* COPY_ACLS: the cell is no member yet; delete nothing of it. */
    uint64_t until_ms; /* WAIT. */
    enum mover_outcome outcome; /* END. */
    const char *text;           /* NOTE; END unless DONE.  One line, without its newline. */
};

struct mover;

/* NULL: out of memory. */
struct mover *mover_create(const struct mover_goal *goal);

/* `random` is fresh for each call; secrets of tickets are made of it.  After MOVER_SEND, call
 * mover_receive() first.  After MOVER_END, every call returns MOVER_END again. */
const struct mover_action *mover_next(struct mover *m, uint64_t now_ms, uint64_t random);

/* The answer to the last MOVER_SEND, borrowed for the call.  NULL: none came in time, and the
 * order may still be executed, even much later.  A report to an earlier order must be dropped.
 */
void mover_receive(struct mover *m, uint64_t now_ms, const struct group_report *report);

struct mover_totals {
    uint64_t moved, skipped;   /* Names. */
    uint64_t changes;          /* Of the map. */
    uint64_t longest_pause_ms; /* From sending a FREEZE to the answer to its TAKE. */
};

struct mover_totals mover_totals(const struct mover *m);

/* ------------------------------------------- what MOVER_SHOW has found, after MOVER_DONE */

enum mover_presence {
    MOVER_UNASKED,
    MOVER_PRESENT,
    MOVER_SILENT,
    MOVER_REPLACED, /* A cell with another id answers at its endpoints. */
    MOVER_FOREIGN,  /* It has the map of another group. */
};

struct mover_cell {
    uint64_t id;
    struct bytes name, endpoints;
    enum mover_presence presence;
    struct group_report report; /* The last one, unless it is silent.  Without `data`. */
    uint64_t misplaced;         /* How many of its names the map places elsewhere. */
    bool has_name;              /* It has the goal's `name`. */
};

/* The newest map in force in any cell, and that of a change under way.  NULL: there is none. */
const struct group_map *mover_map_in_force(const struct mover *m);
const struct group_map *mover_map_sealed(const struct mover *m);

/* Never NULL for a cell of those maps. */
const struct mover_cell *mover_cell(const struct mover *m, uint64_t id);

void mover_destroy(struct mover *m);

#endif
