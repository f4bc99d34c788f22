/* SPDX-License-Identifier: Apache-2.0
 *
 * message.h -- what the masters of a group exchange for a *span*: a transaction between cells.
 *
 *     home          SPAN (reserves) ------------------> DECIDE ----------------> FORGET
 *                     | PREPARE           ^ VOTE y        | COMMIT y      ^ DONE
 *     participant     '-----> reserves ---'               '---> applies --'
 *
 * Messages may be lost, late or repeated.  PREPARE enters the participant's log as
 * LEASE_CMD_RESERVE, COMMIT and ABORT as LEASE_CMD_SPAN_STEP.  DECIDE and FORGET exist only as
 * that command, in the home's log.
 * docs/transactions-protocol.md explains the protocol.
 */
#ifndef LEASE_TWOPHASE_MESSAGE_H
#define LEASE_TWOPHASE_MESSAGE_H

#include "lease/lease.h"
#include "lease/api/group_order.h"

enum {
    /* Bytes of a cell's *share*: the conditions and operations that concern its names. */
    SPAN_SHARE_MAX = LEASE_CONTENT_MAX + 16 * 1024,
    SPAN_RESULTS_MAX = LEASE_TXN_READS_MAX + 12 * 1024, /* Bytes of the results of one list. */
    SPAN_MESSAGE_MAX = 2 * SPAN_RESULTS_MAX + 2048,     /* Bytes of an encoded message. */
};

/* Unique in the history of a group. */
struct span_id {
    uint64_t home;   /* The id of the home cell. */
    uint64_t epoch;  /* Of the home's master, which alone can commit the span. */
    uint64_t number; /* Within that mastership, from 1. */
};

/* Of a request that was refused several times.  The one that has been refused for longest has
 * *precedence*: masters keep its names free for it.  Wall clocks only influence fairness. */
struct span_rank {
    uint64_t since_ms; /* Of its first refusal; 0: it has no rank. */
    uint64_t key;      /* The same for all its attempts. */
};

/* The comments name the members that a step uses, besides `from`, `to` and `id`. */
enum span_step {
    SPAN_PREPARE = 1, /* `data`: the share.  All about the client, and `rank`. */
    SPAN_VOTE,        /* `data`: a struct span_vote.  `reservation`, unless it is a refusal. */
    SPAN_COMMIT,      /* `reservation`, `succeeded`: execute that list of the share. */
    SPAN_ABORT,       /* `reservation`.  `succeeded`: the client won't try again. */
    SPAN_DONE,        /* The participant doesn't have `reservation` any more. */
    SPAN_ASK,         /* The participant still has `reservation`, and requests the decision. */
    SPAN_PING,        /* No `id`.  The home uses a cell only after it has answered. */
    SPAN_PONG,
    SPAN_TAKE,   /* No `id`.  `ticket`: a directory was given to the receiver. */
    SPAN_DECIDE, /* `reservation`: the home's own.  `succeeded`.  `data`: a span_decision. */
    SPAN_FORGET, /* No `id`.  `data`: u64 numbers of decisions that all cells have applied. */
    SPAN_STEP_LAST = SPAN_FORGET,
};

struct span_message {
    enum span_step step;
    uint64_t from, to; /* Ids of cells. */
    struct span_id id;
    uint64_t reservation; /* The number that the participant gave in its own log. */
    bool succeeded;       /* All conditions hold. */
    struct bytes principal;
    struct bytes label; /* Of the client's session at home, for display only. */
    uint64_t session;   /* The client's session at the participant; 0: it has none. */
    uint64_t secret_hash[2];
    struct span_rank rank;
    struct group_ticket ticket;
    struct bytes data;
};

/* What a share would do with one of its two lists. */
struct span_branch {
    enum lease_rc rc;
    struct bytes results; /* See lease_txn_result().  Changed nodes have revision 0. */
};

/* A cell can't know which list will be executed, so it prepares both. */
struct span_vote {
    /* LEASE_OK: the share is reserved.  LEASE_MOVED, LEASE_PAUSED: the span may be tried again.
     * Otherwise it is refused whatever its conditions are, and `then.results` names the part.
     */
    enum lease_rc rc;
    uint8_t outcome;  /* Not 0: the master has refused it, with this enum service_outcome. */
    uint8_t pause;    /* LEASE_PAUSED: an enum lease_pause. */
    struct bytes top; /* LEASE_MOVED: this name is in `cell`, perhaps after `ticket`. */
    uint64_t cell;
    struct group_ticket ticket;
    uint8_t unmet[LEASE_TXN_MAX / 8]; /* A bit for each condition that doesn't hold. */
    struct span_branch then, otherwise;
};

struct span_party {
    uint64_t cell, reservation;
};

struct span_decision {
    /* LEASE_OK: commit.  LEASE_PAUSED: abort, without an outcome.  Otherwise abort, with this
     * refusal as the outcome. */
    enum lease_rc rc;
    struct bytes results; /* Of the whole transaction. */
    uint32_t count;       /* With LEASE_OK: the participants that write. */
    struct span_party parties[GROUP_CELLS_MAX];
};

static inline bool span_id_equal(struct span_id a, struct span_id b)
{
    return a.home == b.home && a.epoch == b.epoch && a.number == b.number;
}

/* The sizes are upper bounds.  Decoded byte strings are borrowed from the input.  False: it is
 * malformed. */
size_t span_message_size(const struct span_message *message);
void span_message_encode(const struct span_message *message, struct writer *w);
bool span_message_decode(struct bytes bytes, struct span_message *ret_message);

size_t span_vote_size(const struct span_vote *vote);
void span_vote_encode(const struct span_vote *vote, struct writer *w);
bool span_vote_decode(struct bytes bytes, struct span_vote *ret_vote);

size_t span_decision_size(const struct span_decision *decision);
void span_decision_encode(const struct span_decision *decision, struct writer *w);
bool span_decision_decode(struct bytes bytes, struct span_decision *ret_decision);

void span_parties_encode(const struct span_party *parties, uint32_t count, struct writer *w);
bool span_parties_decode(struct reader *r, struct span_party ret_parties[GROUP_CELLS_MAX],
                         uint32_t *ret_count);

const char *span_step_text(enum span_step step);

#endif
