/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the stored records of two-phase commit, and the functions that the rest of
 * lease/ calls.  twophase.h defines the terms.
 *
 *     prepare.c   first phase: a cell checks its share of a transaction, reserves it and votes
 *     finish.c    second phase: a cell commits or aborts its reserved share
 *     names.c     the index of reserved names, and the commands that conflict with them
 *     growth.c    the space that reserved shares count against quotas and limits
 *     records.c   reservations and commit decisions, in memory and as stored rows
 *     share.c     divides a transaction among its cells, and joins their votes
 *     message.c   the encodings of messages, votes and decisions
 */
#ifndef LEASE_TWOPHASE_INTERNAL_H
#define LEASE_TWOPHASE_INTERNAL_H

#include "lease/group/internal.h"
#include "lease/twophase/twophase.h"

/* A path that a reservation holds, as an entry of the index of all reserved names. */
struct reserved_name {
    /* Links the name into the tree l->twophase.written if linearizable reads of the name must
     * wait, and otherwise into l->twophase.read. */
    struct tree_link by_path;
    struct bytes path; /* Points into the reservation's copy of the share. */
    uint64_t number;   /* The number of the reservation that holds the name. */
    bool written;
};

/* Bits of vote_terms.accepted, one for each branch (`else`, `then`) of a transaction. */
enum { ACCEPTS_ELSE = 1, ACCEPTS_THEN = 2 };

/* What a cell committed itself to when it voted, and must honour when it executes its share. */
struct vote_terms {
    /* The nodes that the share creates get the instance numbers directly above this one. */
    uint64_t instances;
    uint8_t accepted; /* The branches that passed all checks: ACCEPTS_* bits. */
};

/* The record of a prepared share of a cross-cell transaction.  The record's key is the
 * reservation's number, which comes from group_next_number(). */
struct reservation {
    struct record record;
    struct tree_link by_id;
    /* Indexes the reservation by the client's session and request id, so that a retry finds it.
     * Used only at the coordinator, and only if the client has a session. */
    struct tree_link by_request;
    /* The reservation's public fields.  Their byte strings are stored behind `names`. */
    struct lease_reservation view;
    struct vote_terms terms;
    uint64_t checksum; /* The checksum of view.share, verified when the row is loaded. */
    /* Set when a lock that the share depends on has lost a holder since the vote.  The
     * transaction is serialized before that loss.  So from then on, reads of any of the share's
     * names must wait for the decision, as if the share wrote them all. */
    bool holder_lost;
    size_t size; /* Bytes allocated for this struct, `names` and the byte strings. */
    struct reserved_name names[];
};

/* The coordinator's record that a transaction has committed, with the participants that must
 * still be told.  The record's key is the number that the coordinator's reservation had. */
struct decision {
    struct record record;
    struct tree_link by_id;
    struct twophase_id id;
    bool succeeded;
    uint32_t count;
    struct twophase_participant participants[];
};

static inline struct reservation *reservation_of(struct record *record)
{
    return record == NULL ? NULL : tree_entry(record, struct reservation, record);
}

/* Returns the reservation with the lowest number above `after`, or NULL if there is none. */
static inline struct reservation *reservation_after(const struct lease_state *l, uint64_t after)
{
    return reservation_of(record_from(l, (struct record_key){RECORD_RESERVATION, after, 1}));
}

/* Wraps a reservation's share in a TXN command, so that the transaction functions can read it. */
static inline struct lease_command share_of(const struct lease_reservation *view)
{
    return (struct lease_command){
        .type = LEASE_CMD_TXN, .principal = view->principal, .txn_body = view->share};
}

/* --------------------------------------------------- for the rest of lease/ */

machine_execute machine_twophase_start, machine_reserve, machine_twophase_step;

/* Returns whether a reservation holds exactly this node's name.  If so, the node's lock must
 * not be granted to a waiter. */
bool reserved_lock(const struct lease_state *l, const struct node *node);

/* Returns whether a reservation holds this node's name or a name below it.  If so, the node
 * must not be deleted. */
bool reserved_node(const struct lease_state *l, const struct node *node);

/* Call when the node's lock loses a holder, for example because a session expires; no
 * reservation can prevent that.  Sets `holder_lost` in each reservation that reads the node. */
void reserved_lock_lost(struct lease_state *l, const struct node *node);

/* Prepares the cell for a change of the group's map, during which no top-level name may be
 * created.  Aborts each reservation that the cell `lost` coordinates and that has a missing
 * top-level name.  Returns false if other coordinators still have such reservations. */
bool twophase_free_missing_tops(struct lease_state *l, const struct lease_at *at,
                                uint64_t lost);

/* Returns whether this cell is the coordinator of any unfinished transaction: one that has a
 * reservation or a commit decision here. */
bool twophase_coordinates_any(const struct lease_state *l);

/* Returns the coordinator's reservation for this client request, or NULL if there is none. */
struct reservation *reservation_of_request(const struct lease_state *l, uint64_t session,
                                           uint64_t request);

/* Adds (`sign` 1) or removes (`sign` -1) the space that all reserved shares count against
 * quotas and limits.  To create a quota, remove that space first and add it again afterwards. */
void growth_count_all(struct lease_state *l, int sign);

/* Aborts all reservations.  Call when a restore turns the state into that of a new cell, while
 * all locks are still closed. */
void twophase_restored(struct lease_state *l);

/* Encode, measure and load the records of the kinds RECORD_RESERVATION and RECORD_DECISION. */
void twophase_record_encode(const struct record *record, struct writer *w,
                            struct bytes *ret_tail);
size_t twophase_record_size(const struct record *record);
bool twophase_record_load(struct lease_state *l, struct record_key key, struct reader *r);

/* Returns whether the reservations agree with their indices and with the cell's state in its
 * group.  Called at the end of a load, and by lease_check(). */
bool twophase_consistent(const struct lease_state *l);

/* ---------------------------------------------------------------- records.c */

/* Creates a reservation from `view`, whose byte strings are copied, and reserves the share's
 * names and space.  The share must be valid, and must not conflict with another reservation. */
struct reservation *reservation_add(struct lease_state *l, const struct lease_reservation *view,
                                    struct vote_terms terms, bool holder_lost);
struct reservation *reservation_find(const struct lease_state *l, struct twophase_id id);

/* Releases the names and the space that a reservation holds, and removes it from the indices.
 * The record itself remains, so that the caller can still execute its share. */
void reservation_unlink(struct lease_state *l, struct reservation *r);

struct decision *decision_add(struct lease_state *l, const struct lease_decision *view);

/* Does nothing if no decision has this number. */
void decision_remove(struct lease_state *l, uint64_t number);

/* -------------------------------------------------------- names.c, growth.c */

/* Adds the names of a reservation's share to the index of reserved names.  `r->names` must have
 * room for all names that lease_names_of() returns for the share. */
void reserved_names_add(struct lease_state *l, struct reservation *r);
void reserved_names_remove(struct lease_state *l, struct reservation *r);

/* Adds (`sign` 1) or removes (`sign` -1) the space that one reserved share may need. */
void growth_count(struct lease_state *l, const struct reservation *r, int sign);

#endif
