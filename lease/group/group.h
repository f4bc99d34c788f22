/* SPDX-License-Identifier: Apache-2.0
 *
 * group.h -- what the replicated state knows about its group, for the daemon's core.
 *
 * The state changes by LEASE_CMD_GROUP, which has an order of lease/api/group_order.h, and by
 * LEASE_CMD_BIND.  In a cell of a group, every command that names a node may also end with
 *
 *     LEASE_MOVED    another cell has the name.  Stored as the outcome, like any refusal.
 *     LEASE_PAUSED   not now.  Nothing is stored, so the same request may come again.
 *     LEASE_SEVERAL_TOP_NAMES   only LEASE_CMD_TWOPHASE_START may have several top-level names.
 */
#ifndef LEASE_GROUP_GROUP_H
#define LEASE_GROUP_GROUP_H

#include "lease/lease.h"
#include "lease/api/group_order.h"

/* Is a map in force, or is the cell sealed?  If not, callers can skip all other functions but
 * lease_group_query() and lease_group_report(). */
bool lease_in_group(const struct lease_state *l);

/* The map in force; NULL: there is none.  Borrowed until the next change. */
const struct group_map *lease_group_map(const struct lease_state *l);

enum lease_pause {
    LEASE_PAUSE_NONE = 0,
    LEASE_PAUSE_MOVING,    /* The directory is frozen, or an earlier request of the session was
                            * paused or moved, and is neither repeated nor acknowledged. */
    LEASE_PAUSE_UNBOUND,   /* The session must be bound to `cell` first. */
    LEASE_PAUSE_SEALED,    /* The top-level name doesn't exist, and the map is being changed. */
    LEASE_PAUSE_RESTORED,  /* No map names this cell yet. */
    LEASE_PAUSE_RESERVED,  /* A transaction between cells has a name, or was in the way. */
    LEASE_PAUSE_SILENT,    /* Another cell of the transaction doesn't answer. */
    LEASE_PAUSE_UNDECIDED, /* The reservation in the way is old, or there are too many. */
    LEASE_PAUSE_OUTRANKED, /* Another request has precedence; see struct twophase_rank. */
    LEASE_PAUSE_LAST = LEASE_PAUSE_OUTRANKED,
};

/* Where a name is. */
struct lease_placement {
    enum lease_rc rc; /* LEASE_OK: here.  LEASE_MOVED or LEASE_PAUSED. */
    enum lease_pause pause;
    uint64_t cell;              /* MOVED: the cell to ask. */
    uint64_t bind_to; /* With LEASE_PAUSE_UNBOUND: the cell to bind the session to. */
    uint64_t epoch;             /* Of this cell's map. */
    struct group_ticket ticket; /* MOVED: if its number isn't 0, send it to that cell first. */
    uint64_t reservation; /* LEASE_PAUSE_RESERVED: the number of one that is in the way. */
    bool cacheable;             /* OK: clients may cache what they read there. */
};

/* May a read of this path be answered here?  A frozen directory may be read. */
struct lease_placement lease_group_placement(const struct lease_state *l, struct bytes path);

/* Why the last lease_apply() returned LEASE_MOVED or LEASE_PAUSED for this command.  If a
 * stored LEASE_MOVED is returned again, `cell` may be this cell, or 0 if the command names no
 * node. */
struct lease_placement lease_group_refusal(const struct lease_state *l,
                                           const struct lease_command *command);

/* The cell to which the session is to be bound; 0: none, so it may end its binding. */
uint64_t lease_group_bind_target(const struct lease_state *l, uint64_t session);

/* For a list of the root directory. */
struct lease_migrations {
    uint64_t count;     /* Grows whenever a name arrives or leaves. */
    struct bytes in_transit; /* A name that has left, and may not have arrived; empty: none. */
    bool stale;         /* The cell is restored, so its names may be anywhere, or deleted. */
};

struct lease_migrations lease_group_migrations(const struct lease_state *l);

/* What the master must end if the mover doesn't go on. */
struct lease_group_pending {
    uint64_t frozen;    /* The number for GROUP_THAW; 0: no directory is frozen. */
    uint32_t freeze_ms; /* How long it may be. */
    bool announced;     /* There is something for GROUP_WITHDRAW. */
};

struct lease_group_pending lease_group_pending(const struct lease_state *l);

/* Writes the report after an order.  The verdict is `verdict` of the command's result.  `cell` is
 * the id of this cell.  `w` needs room for LEASE_GROUP_REPORT_MAX bytes. */
enum { LEASE_GROUP_REPORT_MAX = GROUP_MESSAGE_MAX - GROUP_PIECE_MAX };
void lease_group_report(const struct lease_state *l, uint64_t cell, enum group_verdict verdict,
                        struct writer *w);

/* Writes the report that answers a query.  `w` needs room for GROUP_MESSAGE_MAX bytes. */
void lease_group_query(const struct lease_state *l, uint64_t cell,
                       const struct group_order *query, struct writer *w);

#endif
