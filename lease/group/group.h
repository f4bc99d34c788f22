/* SPDX-License-Identifier: Apache-2.0
 *
 * group.h -- the interface through which the daemon reads the sharding state of its cell.
 *
 * A group is a set of cells that shard one namespace by top-level name (the first component of a
 * path).  Two log commands change the sharding state.  LEASE_CMD_GROUP carries an "order"
 * (lease/api/group_order.h) from the "mover", the program that changes the shard map and migrates
 * directories.  LEASE_CMD_BIND links a session to the session that inherits its locks in another
 * cell.
 *
 * In a group, every command that names a node can have three more results:
 *
 *     LEASE_MOVED               Another cell serves the name.  Stored as the request's outcome.
 *     LEASE_PAUSED              Retry later.  Not stored, so the same request may be sent again.
 *     LEASE_SEVERAL_TOP_NAMES   Only a cross-cell transaction may use several top-level names.
 */
#ifndef LEASE_GROUP_GROUP_H
#define LEASE_GROUP_GROUP_H

#include "lease/lease.h"
#include "lease/api/group_order.h"

/* Returns true if this cell has a group's map, or is in the middle of joining a group.  If it
 * returns false, callers can skip all functions below except lease_group_query() and
 * lease_group_report(). */
bool lease_in_group(const struct lease_state *l);

/* Returns the group's shard map that is in force in this cell, or NULL if there is none.  The
 * pointer is valid until the state changes. */
const struct group_map *lease_group_map(const struct lease_state *l);

/* The reasons for which a request gets LEASE_PAUSED. */
enum lease_pause {
    LEASE_PAUSE_NONE = 0,
    /* The directory is frozen for a migration.  Or the request would overtake an earlier request of
     * its session that got LEASE_PAUSED or LEASE_MOVED, and that the client has neither resent nor
     * acknowledged. */
    LEASE_PAUSE_MOVING,
    /* The directory is about to migrate, so the client must first bind its session to a session in
     * the destination cell. */
    LEASE_PAUSE_UNBOUND,
    /* The top-level name doesn't exist, and can't be created during the current map change. */
    LEASE_PAUSE_SEALED,
    /* This cell was restored from a backup, and the group hasn't readmitted it yet. */
    LEASE_PAUSE_RESTORED,
    /* A cross-cell transaction has reserved a name that the request needs, or has conflicted with
     * the request. */
    LEASE_PAUSE_RESERVED,
    LEASE_PAUSE_SILENT, /* Another cell that the cross-cell transaction needs doesn't answer. */
    /* The cross-cell transaction that reserves the name has been undecided for a long time, or the
     * cell has too many reservations. */
    LEASE_PAUSE_UNDECIDED,
    /* The name is kept free for another request, which has been refused for longer and would
     * otherwise starve; see struct twophase_rank. */
    LEASE_PAUSE_OUTRANKED,
    LEASE_PAUSE_LAST = LEASE_PAUSE_OUTRANKED,
};

/* Whether this cell serves a name and, if not, where or when the client should retry. */
struct lease_placement {
    enum lease_rc rc; /* LEASE_OK if this cell serves the name; else LEASE_MOVED or LEASE_PAUSED. */
    enum lease_pause pause;
    uint64_t cell;    /* The id of the cell that serves the name; 0 with LEASE_PAUSED. */
    uint64_t bind_to; /* With LEASE_PAUSE_UNBOUND: the cell to bind the session to. */
    uint64_t epoch;   /* The epoch (version) of this cell's map; 0 if it has none. */
    /* With LEASE_MOVED, unless ticket.number is 0: the directory is in transit, and the client
     * completes the migration by sending this ticket to `cell`. */
    struct group_ticket ticket;
    /* With LEASE_PAUSE_RESERVED: the number of a reservation that blocks the request. */
    uint64_t reservation;
    bool cacheable; /* With LEASE_OK: whether clients may cache what they read at this path. */
};

/* Decides whether this cell may answer a read of `path`.  A directory that is frozen for a
 * migration may still be read. */
struct lease_placement lease_group_placement(const struct lease_state *l, struct bytes path);

/* Returns the details (cell to ask, or reason for the pause) after lease_apply() has refused this
 * command with LEASE_MOVED or LEASE_PAUSED.  If a resent request got its stored LEASE_MOVED again,
 * the name may have come back since, so `cell` may be this cell.  It is 0 if the command names no
 * node. */
struct lease_placement lease_group_refusal(const struct lease_state *l,
                                           const struct lease_command *command);

/* Returns the id of the cell to which the client should bind this session, because directories are
 * about to migrate there.  Returns 0 if no binding is needed, so the client may end an existing
 * one. */
uint64_t lease_group_bind_target(const struct lease_state *l, uint64_t session);

/* What a client needs to merge this cell's listing of the root directory with the other cells'
 * listings, while directories migrate between them. */
struct lease_migrations {
    uint64_t count; /* Increases whenever a top-level name arrives or leaves, or the map changes. */
    /* A top-level name that has left this cell but may not have reached its destination; empty if
     * there is none. */
    struct bytes in_transit;
    /* The cell was restored from a backup, so its names may have migrated or been deleted since. */
    bool stale;
};

struct lease_migrations lease_group_migrations(const struct lease_state *l);

/* The unfinished migration steps that this cell's master must undo after a timeout, in case the
 * mover (the program that drives migrations) has died. */
struct lease_group_pending {
    uint64_t frozen;    /* The number of the migration whose directory is frozen; 0 if none is. */
    uint32_t freeze_ms; /* How long the directory may stay frozen before the master thaws it. */
    bool announced;     /* Directories are announced for migration; GROUP_WITHDRAW cancels that. */
};

struct lease_group_pending lease_group_pending(const struct lease_state *l);

enum { LEASE_GROUP_REPORT_MAX = GROUP_MESSAGE_MAX - GROUP_PIECE_MAX };

/* Encodes the report with which this cell answers an order that it has just executed.  `verdict`
 * comes from the command's result, and `cell` is this cell's id.  `w` needs room for
 * LEASE_GROUP_REPORT_MAX bytes. */
void lease_group_report(const struct lease_state *l, uint64_t cell, enum group_verdict verdict,
                        struct writer *w);

/* Executes a query (a read-only order), and encodes the report that answers it.  `cell` is this
 * cell's id.  `w` needs room for GROUP_MESSAGE_MAX bytes. */
void lease_group_query(const struct lease_state *l, uint64_t cell, const struct group_order *query,
                       struct writer *w);

#endif
