/* SPDX-License-Identifier: Apache-2.0
 *
 * mover.h -- the mover: the state machine that changes the shard map of a group of cells and
 * migrates directories between them.  It does so by sending requests, called "orders", to the
 * cells, each of which answers with a report of its state.  It runs in `lockctl group`, and in
 * masters that finish the work of a mover that has stopped (lockd/steward/).
 *
 * The mover does no I/O, and keeps no persistent state: it derives the next step from the cells'
 * reports.  So it may be destroyed at any point, a new mover with the same goal finishes the work,
 * and several may run at once.  The caller performs the actions that it returns:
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
#ifndef LOCKD_MOVER_MOVER_H
#define LOCKD_MOVER_MOVER_H

#include "lease/api/group_order.h"
#include "lease/api/group_recovery.h"

enum {
    MOVER_TIMEOUT_MS_DEFAULT = 30000,
    MOVER_BIND_MS_DEFAULT = 60000,
    /* How long a client's lease can remain valid, at most, after its cell has stopped. */
    MOVER_LOST_MS = 60000,
};

/* Expands a struct bytes to the two printf arguments that "%.*s" takes. */
#define SHOWN(bytes) (int)(bytes).size, (bytes).size == 0 ? "" : (const char *)(bytes).data

/* What the mover is to achieve.  Names in backquotes are members of struct mover_goal.  Except for
 * MOVER_SHOW, the mover first finishes any interrupted map change or migration that is in its
 * way. */
enum mover_goal_kind {
    /* Read the group's state without changing it.  If `name` isn't empty, also find the cell that
     * has this top-level name. */
    MOVER_SHOW,
    /* Create the group `group_name`, with the cell at `entry` as its first cell.  `cell`, `id` and
     * `endpoints` describe that cell. */
    MOVER_CREATE,
    /* Add the cell described by `cell`, `id` and `endpoints` to the group, readmit it after a
     * restore, or update its entry in the map.  Then rebalance. */
    MOVER_ADD,
    /* Migrate all names out of `cell`, and remove it from the map.  With `lost`, abandon the cell's
     * data instead of migrating it. */
    MOVER_REMOVE,
    MOVER_PIN,   /* Pin the top-level `name` to `cell` in the map, and migrate it there. */
    MOVER_UNPIN, /* Unpin the top-level `name`, and migrate it to the cell that it hashes to. */
    MOVER_MOVE,  /* Migrate the top-level `name` to `cell` without changing the map. */
    MOVER_REBALANCE, /* Migrate every top-level name to the cell given by the map. */
    /* For the master of the cell `id`: complete committed migrations and the abandoned map change
     * `finish.change`, and publish the cell's `endpoints` unless they are empty.  This goal starts
     * no migration, and ends at the first obstacle instead of competing with other movers. */
    MOVER_FINISH,
};

/* The task of a mover.  The byte strings and arrays must stay valid until mover_destroy().  A
 * duration of 0 selects the default. */
struct mover_goal {
    enum mover_goal_kind kind;
    /* The endpoints of any cell of the group, which the mover contacts first. */
    struct bytes entry;
    struct bytes group_name; /* MOVER_CREATE: the name of the new group. */
    struct bytes name;       /* The top-level name to show, pin, unpin or migrate. */
    /* The name of the cell that the goal concerns: the new group's first cell, the cell to add or
     * remove, or a migration's destination. */
    struct bytes cell;
    uint64_t id; /* MOVER_CREATE, MOVER_ADD: the id of `cell`. */
    /* MOVER_CREATE, MOVER_ADD: the endpoints of `cell`, to be published in the map. */
    struct bytes endpoints;
    /* Whether `weight` is set.  If not, a member keeps its weight, and a new cell gets weight 1. */
    bool has_weight;
    uint32_t weight;
    /* MOVER_ADD: the cell was restored from a backup made before it joined the group.  It is to
     * replace the member of the same name, although its own state doesn't mention the group. */
    bool restored;
    /* MOVER_ADD, and MOVER_REMOVE with `lost`: further cells that have failed.  A map change needs
     * every cell, so all failures must be handled together.  `lost_cells` has the names of cells to
     * give up.  `restored_cells` has the new ids and endpoints of cells that were restored from
     * backups and are to be readmitted.  A restored cell that answers at its old endpoints needn't
     * be listed. */
    const struct bytes *lost_cells;
    const struct group_cell *restored_cells;
    uint32_t lost_count, restored_count; /* The arrays' lengths; at most GROUP_CELLS_MAX. */

    /* The operator confirms that every member of the group has failed.  Without this, cells
     * restored from backups are readmitted only if a surviving member answers.  The reason is that
     * a backup's shard map may lack cells that joined later and are still running. */
    bool no_survivor;
    /* The operator allows a readmission to delete copies of top-level names that might be current.
     * Of two backups with one epoch, the cell that this goal lists first keeps the name. */
    bool discards_duplicates;
    /* If the root cell is lost: the name of the cell whose ACLs the group keeps.  If this is empty,
     * the survivors must have equal ACLs. */
    struct bytes acls_from;

    bool lost; /* MOVER_REMOVE: the cell has stopped permanently, and its data is abandoned. */
    uint64_t wall_ms; /* The Unix time at the first mover_next(). */
    uint64_t above;   /* The counters of all members are to exceed this number. */
    /* How long to wait for a lost cell's leases to expire.  Default: MOVER_LOST_MS. */
    uint32_t lost_ms;

    struct {
        /* The epoch of the abandoned change's map; 0 if there is none.  Later changes may have a
         * living mover, and are left alone. */
        uint64_t change;
        /* The members that this change's map omits are lost; see group_nonce_gives_up(). */
        bool gives_up;
        uint64_t epoch; /* The epoch of the map whose endpoints are outdated. */
    } finish;

    uint32_t freeze_ms; /* The longest that a migration may pause the writes to its directory. */
    /* How long to wait for a directory's lock holders to open sessions at the destination cell. */
    uint32_t bind_ms;
    /* How long to keep trying while a cell doesn't answer or another mover interferes. */
    uint32_t timeout_ms;
};

enum mover_action_kind {
    MOVER_SEND,
    MOVER_WAIT,
    MOVER_NOTE,
    /* Copy the access control lists from one cell to another, because they differ.  If they keep
     * differing, the mover fails. */
    MOVER_COPY_ACLS,
    MOVER_END,
};

enum mover_outcome {
    MOVER_DONE,
    MOVER_INCOMPLETE, /* Some names couldn't be migrated; MOVER_NOTE actions have reported which. */
    MOVER_REFUSED,    /* The goal is invalid, or impossible in the group's present state. */
    MOVER_NOT_FOUND,  /* The goal names a group, cell or top-level name that doesn't exist. */
    MOVER_UNREACHABLE, /* A required cell didn't answer for the goal's `timeout_ms`. */
    MOVER_CONTENDED,   /* Other movers kept interfering for the goal's `timeout_ms`. */
    MOVER_NO_MEMORY,
};

/* What the caller of mover_next() must do next.  The action and its strings are valid until the
 * next call of mover_next() or mover_receive(). */
struct mover_action {
    enum mover_action_kind kind;
    /* MOVER_SEND, MOVER_COPY_ACLS: the endpoints of the receiving cell.  MOVER_END: this and the
     * next two members describe the cell whose silence has ended the mover, if there is one. */
    struct bytes endpoints;
    struct bytes cell;      /* The name of the receiving cell; empty if it isn't known yet. */
    uint64_t id;            /* The id of the receiving cell; 0 if it isn't known yet. */
    /* MOVER_SEND: the request for the cell.  Send it with the RPC method group.query if
     * group_is_query(order.step) is true, and otherwise with group.order. */
    struct group_order order;
    /* MOVER_SEND: the mover only checks that the lost cell `id` has no master at any endpoint.  The
     * caller may find that out in a faster way, and pass a report that has only `cell`. */
    bool is_watch;
    struct bytes source; /* MOVER_COPY_ACLS: the endpoints of the cell to copy from. */
    uint64_t source_id;
    /* MOVER_COPY_ACLS: the receiving cell isn't a member yet, so its own access lists must not be
     * overwritten or deleted. */
    bool joining;
    bool is_former; /* With `joining`: it has left a group, so its lists are only old copies. */
    uint64_t until_ms;          /* MOVER_WAIT: the time at which to call mover_next() again. */
    enum mover_outcome outcome; /* MOVER_END: whether the goal was reached, or why not. */
    /* MOVER_NOTE: a progress message.  MOVER_END: the error message, unless the outcome is
     * MOVER_DONE.  One line, without a newline. */
    const char *text;
};

struct mover;

/* Creates a mover for this goal.  Returns NULL if out of memory. */
struct mover *mover_create(const struct mover_goal *goal);

/* Advances the mover, and returns the action that the caller must perform.  Pass a fresh `random`
 * number each time, because the secret that authorises the last step of a migration is made from
 * it.  After MOVER_SEND, call mover_receive() before calling this again.  After MOVER_END, every
 * call returns MOVER_END. */
const struct mover_action *mover_next(struct mover *m, uint64_t now_ms, uint64_t random);

/* Passes the mover the cell's answer to the last MOVER_SEND action.  The mover copies `report`.
 * Pass NULL if no answer came in time.  The cell may then still execute the request, which is
 * harmless, but the caller must discard the late answer. */
void mover_receive(struct mover *m, uint64_t now_ms, const struct group_report *report);

struct mover_totals {
    uint64_t moved, skipped; /* How many top-level names were migrated, and how many couldn't be. */
    uint64_t changes;        /* The number of completed map changes. */
    /* The longest time for which a migration paused a directory's writes, as seen by the mover. */
    uint64_t longest_pause_ms;
};

struct mover_totals mover_totals(const struct mover *m);

/* ------------------------------------------------ the results of MOVER_SHOW */

enum mover_presence {
    MOVER_UNASKED,
    MOVER_PRESENT,
    MOVER_SILENT,
    MOVER_REPLACED, /* A cell with a different id answers at this cell's endpoints. */
    MOVER_FOREIGN,  /* The cell answers, but has the map of a different group. */
};

struct mover_cell {
    uint64_t id;
    struct bytes name, endpoints;
    enum mover_presence presence;
    /* The cell's latest report of its state, without `data`.  Not valid if the cell hasn't
     * answered. */
    struct group_report report;
    /* How many of this cell's top-level names the map assigns to another cell. */
    uint64_t misplaced;
    bool is_waiting; /* The cell serves no client, because it lacks standing. */
    bool has_name; /* This cell stores the top-level name `goal.name`. */
};

/* mover_map_in_force() returns the newest shard map that any cell is using.  mover_map_sealed()
 * returns the map that an unfinished map change would install.  Each returns NULL if there is no
 * such map. */
const struct group_map *mover_map_in_force(const struct mover *m);
const struct group_map *mover_map_sealed(const struct mover *m);

/* Returns what the mover knows about the cell with this id.  Never NULL for a cell that is listed
 * in mover_map_in_force() or mover_map_sealed(). */
const struct mover_cell *mover_cell(const struct mover *m, uint64_t id);

void mover_destroy(struct mover *m);

#endif
