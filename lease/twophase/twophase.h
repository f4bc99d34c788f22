/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase.h -- the replicated state of two-phase commit, by which the cells of a group (the
 * shards of one namespace) execute a cross-cell transaction atomically.
 *
 * A cell's *share* of a transaction is the conditions and operations on the names that it
 * serves.  A *reservation* is the record that a cell has prepared its share.  From the vote
 * until the decision it keeps the share's names as they were checked, so the commit can't fail.
 * Two names are *related* if they are equal, or one is below the other.  While a name is
 * reserved:
 *
 *     a write of a related name           gets LEASE_PAUSED, so the client retries
 *     a command on the name's lock        gets LEASE_PAUSED, and no waiter is granted the lock
 *     a read (via log) of a related name  gets LEASE_PAUSED if the share may write the name
 *     the node and its directories        remain, even if they are due for deletion
 *     another reservation of the name     gets LEASE_PAUSED while a grant or deletion is deferred
 *
 * A write below missing directories counts as a write of the topmost of them.
 *
 * The session of a lock's holder may still end.  From then on, reads wait as if the share wrote
 * all its names.  The space that a share may need counts against quotas and limits while it is
 * reserved.
 *
 * From LEASE_VERSION_PROMPT_RELEASE on, a RELEASE or CLOSE has the same effect as that end.  It
 * gets LEASE_PAUSED only if its own name is reserved by a transaction that may still be collecting
 * votes.  Otherwise its client could go on to read old data in a cell that hasn't voted yet.
 *
 * A *decision* is the coordinator's record of a committed transaction that participants may not
 * have applied yet.  Abort is presumed: a transaction that has no decision, and on which no master
 * is working, counts as aborted.
 *
 * The decision is stored apart from the client's outcome, because the session may end, or
 * acknowledge the outcome, before a participant asks.  DECIDE commits only in the epoch that
 * started the transaction, if the map has all participants, and if the session still awaits the
 * outcome.
 *
 * Rights, guards and quotas aren't checked again at the commit.  A reserved directory's ephemeral
 * or expired children may still go, so `children` and `not_empty` describe the time of the vote.
 */
#ifndef LEASE_TWOPHASE_TWOPHASE_H
#define LEASE_TWOPHASE_TWOPHASE_H

#include "lease/twophase/message.h"

enum {
    /* The most cross-cell transactions that may be prepared in one cell at once. */
    TWOPHASE_RESERVATIONS_MAX = 4096,
    /* The limit for the total encoded size of the conditions and operations of all transactions
     * that are prepared in one cell. */
    TWOPHASE_RESERVED_BYTES_MAX = 64 * 1024 * 1024,
    TWOPHASE_DECISIONS_MAX = 65536,
};

/* A read-only view of a *reservation*, which is this cell's record of a prepared cross-cell
 * transaction.  The transaction's paths stay reserved until it commits or aborts.  The byte strings
 * are valid only until the state next changes. */
struct lease_reservation {
    uint64_t number;
    struct twophase_id id;
    bool is_coordinator;      /* This cell is the transaction's coordinator. */
    struct bytes coordinator; /* The name of the coordinator cell. */
    struct bytes principal;
    struct bytes label;
    uint64_t session; /* The client's session in this cell; 0: none. */
    uint64_t request; /* At the coordinator only: the id of the client's request. */
    /* The wall-clock time at which this cell voted.  It becomes the modification time of the nodes
     * that the transaction changes.  No timeout depends on it. */
    uint64_t wall_ms;
    /* This cell's conditions and operations, encoded as for struct lease_txn_reader. */
    struct bytes share;
    /* The number of paths that the transaction has reserved here; lease_reserved_name() returns
     * each. */
    uint32_t names;
};

struct lease_reserved_name {
    struct bytes path;
    /* The prepared transaction may change the node; if false, it only reads the node. */
    bool written;
};

/* A read-only view of the coordinator's record that a cross-cell transaction has committed. */
struct lease_decision {
    /* The number under which the coordinator had stored the prepared transaction. */
    uint64_t number;
    struct twophase_id id;
    bool succeeded;
    uint32_t count;
    /* The participants that must apply the commit.  Borrowed until the next change of the
     * state. */
    const struct twophase_participant *participants;
};

struct lease_twophase_counts {
    uint64_t reservations, decisions;
};

struct lease_twophase_counts lease_twophase_counts(const struct lease_state *l);

/* Iterate over the prepared transactions (reservations), or over the commit decisions, from the
 * oldest to the newest.  Each function finds the record with the lowest number above `after`, and
 * returns false if there is none. */
bool lease_reservation_next(const struct lease_state *l, uint64_t after,
                            struct lease_reservation *ret_reservation);
bool lease_decision_next(const struct lease_state *l, uint64_t after,
                         struct lease_decision *ret_decision);
bool lease_decision_find(const struct lease_state *l, struct twophase_id id,
                         struct lease_decision *ret_decision);

/* Returns one of the paths that the prepared transaction with this `number` has reserved. `index`
 * counts from 0, and no path occurs twice. */
struct lease_reserved_name lease_reserved_name(const struct lease_state *l, uint64_t number,
                                               uint32_t index);

/* How a request uses a path, which determines the prepared transactions that it conflicts with. */
enum twophase_use {
    TWOPHASE_READS = 1,
    /* The request acquires, releases or tests the node's lock, or opens or closes the node. */
    TWOPHASE_LOCKS,
    TWOPHASE_WRITES,
};

struct twophase_name {
    struct bytes path;
    enum twophase_use use;
};

/* The most paths that one command can use: each operation of a transaction has a path, and may also
 * name a lock that must be held. */
enum { TWOPHASE_NAMES_MAX = 2 * LEASE_TXN_MAX };

/* Lists the names that a command uses, and how it uses them.  Returns their number.  A name may
 * occur more than once. */
uint32_t lease_names_of(const struct lease_command *command,
                        struct twophase_name ret_names[TWOPHASE_NAMES_MAX]);

/* Returns whether all paths in a transaction are valid and belong to exactly one cell each.  A
 * cross-cell transaction may use only such paths.  The root, acl/ and .group don't qualify, because
 * every cell has its own. */
bool lease_share_is_sharded(const struct lease_command *share);

/* Return the record number of a prepared transaction that conflicts with this use of a path, or
 * with any path that a command uses.  Both functions return 0 if there is no conflict. */
uint64_t lease_reserved(const struct lease_state *l, struct bytes path, enum twophase_use use);
uint64_t lease_reserved_against(const struct lease_state *l,
                                const struct lease_command *command);

/* Returns whether a prepared cross-cell transaction uses this path, or one above or below it.  If
 * so, the node may change when that transaction ends, and clients' caches won't be invalidated
 * first. */
bool lease_reserved_near(const struct lease_state *l, struct bytes path);

#endif
