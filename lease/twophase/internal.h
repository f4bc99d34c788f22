/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the records of spans, and what the rest of lease/ calls.
 *
 *     prepare.c   START, RESERVE: a share is checked, reserved, and votes
 *     finish.c    LEASE_CMD_TWOPHASE_STEP: a reservation ends
 *     names.c     the reserved names, and what they forbid
 *     growth.c    what reservations count against quotas and limits
 *     records.c   reservations and decisions, and their rows
 *     share.c     divides a transaction, and joins the votes
 *     message.c   encodings
 */
#ifndef LEASE_TWOPHASE_INTERNAL_H
#define LEASE_TWOPHASE_INTERNAL_H

#include "lease/group/internal.h"
#include "lease/twophase/twophase.h"

struct reserved_name {
    struct tree_link
        by_path;       /* In lease.spans.read or, if it keeps readers back, in .written. */
    struct bytes path; /* In the share. */
    uint64_t number;   /* Of its reservation. */
    bool written;
};

/* Bits for the two lists of a share. */
enum { ACCEPTS_ELSE = 1, ACCEPTS_THEN = 2 };

/* What a vote has fixed. */
struct vote_terms {
    uint64_t instances; /* The share's new nodes get the instances above this one. */
    uint8_t accepted;   /* The lists that can be executed. */
};

/* Key: a number of the group, 0. */
struct reservation {
    struct record record;
    struct tree_link by_id;
    struct tree_link by_request;   /* Only at home, and with a session. */
    struct lease_reservation view; /* Its byte strings follow `names`. */
    struct vote_terms terms;
    uint64_t checksum; /* Of the share. */
    /* A lock that it has read has lost a holder since.  The span takes effect before that, so
     * readers must wait as if it wrote all its names. */
    bool holder_lost;
    size_t size; /* Of this struct with all that follows it. */
    struct reserved_name names[];
};

/* Key: the number that the home's reservation had, 0. */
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

static inline struct reservation *reservation_after(const struct lease_state *l, uint64_t after)
{
    return reservation_of(record_from(l, (struct record_key){RECORD_RESERVATION, after, 1}));
}

static inline struct lease_command share_of(const struct lease_reservation *view)
{
    return (struct lease_command){
        .type = LEASE_CMD_TXN, .principal = view->principal, .txn_body = view->share};
}

/* ------------------------------------------------- for the rest of lease/ */

machine_execute machine_twophase_start, machine_reserve, machine_twophase_step;

/* Has a reservation exactly this node, so that its lock must not be granted? */
bool reserved_lock(const struct lease_state *l, const struct node *node);

/* Has one this node or a name below it, so that it must not be deleted? */
bool reserved_node(const struct lease_state *l, const struct node *node);

/* Call when the node's lock loses a holder, which no reservation can prevent. */
void reserved_lock_lost(struct lease_state *l, const struct node *node);

/* Aborts the reservations of the lost home that have a top-level name which doesn't exist.
 * False: other homes have such reservations. */
bool twophase_free_missing_tops(struct lease_state *l, const struct lease_at *at,
                                uint64_t lost);

/* Is this cell the home of a reservation or a decision? */
bool twophase_coordinates_any(const struct lease_state *l);

/* The open span of this request; NULL: there is none. */
struct reservation *reservation_of_request(const struct lease_state *l, uint64_t session,
                                           uint64_t request);

/* Adds or, with `sign` -1, removes the growth of all reservations.  A quota may be added only
 * while it is removed. */
void growth_count_all(struct lease_state *l, int sign);

/* Call when the state becomes that of a new cell, while all locks are closed. */
void twophase_restored(struct lease_state *l);

/* For records of the kinds from RECORD_RESERVATION on. */
void twophase_record_encode(const struct record *record, struct writer *w,
                            struct bytes *ret_tail);
size_t twophase_record_size(const struct record *record);
bool twophase_record_load(struct lease_state *l, struct record_key key, struct reader *r);

/* Do the records fit the indices and the group?  For the end of a load, and lease_check(). */
bool twophase_consistent(const struct lease_state *l);

/* --------------------------------------------------------------- records.c */

/* Copies the view's byte strings.  The share must be valid, and no reservation may forbid it.
 */
struct reservation *reservation_add(struct lease_state *l, const struct lease_reservation *view,
                                    struct vote_terms terms, bool holder_lost);
struct reservation *reservation_find(const struct lease_state *l, struct twophase_id id);

/* Frees the names and the growth.  The record stays, so that its share can be executed. */
void reservation_unlink(struct lease_state *l, struct reservation *r);

struct decision *decision_add(struct lease_state *l, const struct lease_decision *view);
void decision_remove(struct lease_state *l, uint64_t number); /* If there is one. */

/* -------------------------------------------------------- names.c, growth.c */

/* `r` has room for all names that lease_names_of() returns for its share. */
void reserved_names_add(struct lease_state *l, struct reservation *r);
void reserved_names_remove(struct lease_state *l, struct reservation *r);

void growth_count(struct lease_state *l, const struct reservation *r, int sign);

#endif
