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

#include "lease/api/group_order.h"
#include "lease/api/group_recovery.h"
#include "lease/lease.h"

/* Returns true if this cell has a group's shard map, or is in the middle of joining a group.
 * Otherwise the only useful functions below are lease_group_query() and lease_group_report(). */
bool lease_in_group(const struct lease_state *l);

/* Returns the group's shard map that is in force in this cell, or NULL if there is none.  The
 * pointer is valid until the state changes. */
const struct group_map *lease_group_map(const struct lease_state *l);

/* Returns true if the group has removed this cell as lost, and the cell has logged that.  It keeps
 * its nodes for a backup, but serves no sharded name, and executes no order. */
bool lease_group_is_given_up(const struct lease_state *l);

/* Returns true if `map`, the text of a map that is in force in another cell, proves that the group
 * has removed this member as lost.  GROUP_GIVE_UP with that map would then succeed. */
bool lease_group_is_given_up_by(const struct lease_state *l, struct bytes map);

/* Returns true if the cell is sealed for a map change that gives up all the members it omits. */
bool lease_group_seal_gives_up(const struct lease_state *l);

/* Parses the map with which this cell is sealed.  Returns false if it isn't sealed.  The result is
 * valid until the state changes. */
bool lease_group_next_map(const struct lease_state *l, struct group_map *ret_map);

/* Returns true if a map change is in progress, and the next map no longer lists this cell. */
bool lease_group_is_leaving(const struct lease_state *l);

/* Returns true if `map`, which is in force in another cell and omits this one, proves that the
 * change for which this cell is sealed can't finish.  The cell then accepts a GROUP_SEAL with
 * `map`, whatever its epoch. */
bool lease_group_seal_is_futile(const struct lease_state *l, const struct group_map *map);

/* Returns the cell's state for movers that give up cells.  `is_waiting` is false. */
struct group_recovery lease_group_recovery(const struct lease_state *l);

/* Returns true if the cell has executed GROUP_REQUIRE_STANDING. */
bool lease_group_requires_standing(const struct lease_state *l);

/* The reasons for which a request gets LEASE_PAUSED. */
enum lease_pause {
    LEASE_PAUSE_NONE = 0,
    /* Writes to the directory are paused for a migration.  This reason also keeps a session's
     * requests in order.  After one request gets LEASE_PAUSED or LEASE_MOVED, later ones are paused
     * until the client resends or acknowledges that request. */
    LEASE_PAUSE_MOVING,
    /* The directory is about to migrate.  The client must first open a session in the destination
     * cell, and register it as the one that inherits its locks (LEASE_CMD_BIND). */
    LEASE_PAUSE_UNBOUND,
    /* The top-level name doesn't exist, and can't be created during the current map change. */
    LEASE_PAUSE_SEALED,
    /* This cell was restored from a backup, and the group hasn't readmitted it yet. */
    LEASE_PAUSE_RESTORED,
    /* The request needs a path that a prepared cross-cell transaction has reserved.  Also used when
     * a cross-cell transaction was aborted, and can simply be retried. */
    LEASE_PAUSE_RESERVED,
    LEASE_PAUSE_SILENT, /* Another cell that the cross-cell transaction needs doesn't answer. */
    /* The cross-cell transaction that blocks the path has been undecided for a long time, or too
     * many such transactions are prepared in this cell. */
    LEASE_PAUSE_UNDECIDED,
    /* The path is kept free for another request, which has been retrying for longer and would
     * otherwise starve; see struct twophase_rank. */
    LEASE_PAUSE_OUTRANKED,
    LEASE_PAUSE_LAST = LEASE_PAUSE_OUTRANKED,
};

/* Whether this cell serves a name and, if not, where or when the client should retry. */
struct lease_placement {
    enum lease_rc rc; /* LEASE_OK if this cell serves the name; else LEASE_MOVED or LEASE_PAUSED. */
    enum lease_pause pause;
    uint64_t cell;    /* The id of the cell that serves the name; 0 with LEASE_PAUSED. */
    /* With LEASE_PAUSE_UNBOUND: the cell in which the client must open a session. */
    uint64_t bind_to;
    /* The epoch (version) of this cell's map; 0 if it has none. */
    uint64_t epoch;
    /* With LEASE_MOVED: the ticket that identifies the directory's migration, if that may be
     * unfinished.  Otherwise `ticket.number` is 0.  The client completes the migration by sending
     * the ticket to `cell`. */
    struct group_ticket ticket;
    /* With LEASE_PAUSE_RESERVED: the number of the reservation (the locks of a prepared cross-cell
     * transaction) that blocks the request. */
    uint64_t reservation;
    bool cacheable; /* With LEASE_OK: whether clients may cache what they read at this path. */
};

/* Decides whether this cell may answer a read of `path`.  A migration pauses only writes, so a
 * directory may be read until it is handed over. */
struct lease_placement lease_group_placement(const struct lease_state *l, struct bytes path);

/* Explains why lease_apply() has refused this command.  After LEASE_PAUSED, returns the reason for
 * the pause.  After LEASE_MOVED, returns the cell to ask, or a `cell` of 0 if the command names no
 * node.  The cell to ask may be this one: a resent request gets the same LEASE_MOVED as the
 * original, even if the name has since migrated back. */
struct lease_placement lease_group_refusal(const struct lease_state *l,
                                           const struct lease_command *command);

/* Returns true if the session has already executed or acknowledged this request, or waits in it. */
bool lease_knows_request(const struct lease_state *l, uint64_t session, uint64_t request);

/* Returns the id of a cell in which this session's client needs a second session.  Directories are
 * about to migrate to that cell, and the second session will inherit the client's locks in them.
 * Returns 0 if none is needed; the client may then end any session that it opened for this
 * purpose. */
uint64_t lease_group_bind_target(const struct lease_state *l, uint64_t session);

/* The state of this cell's migrations.  A client needs it to merge all cells' listings of the root
 * directory correctly while directories migrate between the cells. */
struct lease_migrations {
    uint64_t count; /* Increases whenever a top-level name arrives or leaves, or the map changes. */
    /* A top-level name that has left this cell but may not have reached its destination; empty if
     * there is none. */
    struct bytes in_transit;
    /* The cell was restored from a backup or given up, so the top-level names that it lists may be
     * out of date. */
    bool stale;
};

struct lease_migrations lease_group_migrations(const struct lease_state *l);

/* The unfinished migration steps that this cell's master must undo after a timeout, in case the
 * mover (the program that drives migrations) has died. */
struct lease_group_pending {
    /* The number of the migration that has paused ("frozen") writes to its directory; 0 if none
     * has. */
    uint64_t frozen;
    /* How long writes may stay paused before the master cancels the migration. */
    uint32_t freeze_ms;
    uint32_t frozen_pieces; /* The size of the frozen directory's payload; 0 if there is none. */
    /* The memory that unpacking the payload which has arrived so far may need. */
    uint64_t unpack_bytes;
    bool announced; /* Migrations have been announced to clients, and are still pending. */
    bool may_stall; /* The next order may pack, remove or unpack a directory. */
};

struct lease_group_pending lease_group_pending(const struct lease_state *l);

/* Returns true if `command`, which the keeper has returned, may change the frozen directory and so
 * cancel its migration. */
bool lease_group_would_cancel(const struct lease_state *l, const struct lease_command *command);

/* Returns the nodes and the serialised size of the top-level directory `name`, which must exist. */
struct group_size lease_group_measure(const struct lease_state *l, struct bytes name);

/* Returns how many requests wait for locks in that directory. */
uint64_t lease_group_waiters(const struct lease_state *l, struct bytes name);

enum { LEASE_GROUP_REPORT_MAX = GROUP_MESSAGE_MAX - GROUP_PIECE_MAX };

/* Encodes this cell's answer (a struct group_report) to the LEASE_CMD_GROUP that it has just
 * executed. `verdict` comes from the command's result, and `cell` is this cell's id. `w` needs room
 * for LEASE_GROUP_REPORT_MAX bytes. */
void lease_group_report(const struct lease_state *l, uint64_t cell, enum group_verdict verdict,
                        struct writer *w);

/* Executes a read-only query, and encodes the answer (a struct group_report). `cell` is this cell's
 * id.  `w` needs room for GROUP_MESSAGE_MAX bytes. */
void lease_group_query(const struct lease_state *l, uint64_t cell, const struct group_order *query,
                       struct writer *w);

struct keeper;

/* For the master: writes what is left of the times to live and lock-delays into `data`, a copy of
 * the piece `index` that GROUP_READ has just returned. */
void lease_group_update_piece(const struct lease_state *l, const struct keeper *k, uint64_t now_ms,
                              uint64_t index, uint8_t *data);

#endif
