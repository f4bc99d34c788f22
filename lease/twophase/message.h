/* SPDX-License-Identifier: Apache-2.0
 *
 * message.h -- what the masters of a group exchange for a *span*: a transaction between cells.
 *
 *     home          SPAN (reserves) ------------------> DECIDE ----------------> FORGET
 *                     | PREPARE           ^ VOTE y        | COMMIT y      ^ DONE
 *     participant     '-----> reserves ---'               '---> applies --'
 *
 * Messages may be lost, late or repeated.  PREPARE enters the participant's log as
 * LEASE_CMD_RESERVE, COMMIT and ABORT as LEASE_CMD_TWOPHASE_STEP.  DECIDE and FORGET exist only as
 * that command, in the home's log.
 * docs/transactions-protocol.md explains the protocol.
 */
#ifndef LEASE_TWOPHASE_MESSAGE_H
#define LEASE_TWOPHASE_MESSAGE_H

#include "lease/lease.h"
#include "lease/api/group_order.h"

enum {
    /* Bytes of a cell's *share*: the conditions and operations that concern its names. */
    TWOPHASE_SHARE_MAX = LEASE_CONTENT_MAX + 16 * 1024,
    TWOPHASE_RESULTS_MAX =
        LEASE_TXN_READS_MAX + 12 * 1024, /* Bytes of the results of one list. */
    TWOPHASE_MESSAGE_MAX = 2 * TWOPHASE_RESULTS_MAX + 2048, /* Bytes of an encoded message. */
};

/* Unique in the history of a group. */
struct twophase_id {
    uint64_t coordinator; /* The id of the home cell. */
    uint64_t epoch;       /* Of the home's master, which alone can commit the span. */
    uint64_t number;      /* Within that mastership, from 1. */
};

/* Of a request that was refused several times.  The one that has been refused for longest has
 * *precedence*: masters keep its names free for it.  Wall clocks only influence fairness. */
struct twophase_rank {
    uint64_t since_ms; /* Of its first refusal; 0: it has no rank. */
    uint64_t key;      /* The same for all its attempts. */
};

/* The values of twophase_rank.since_ms that aren't times. */
enum {
    TWOPHASE_RANK_NONE = 0, /* The request has no rank. */
    TWOPHASE_RANK_GROUP_ORDER =
        1, /* FREEZE and SEAL of a group outrank all clients' requests. */
    TWOPHASE_RANK_CLOCK_BASE =
        2, /* Added to a wall clock, so that even a clock that reads 0 or 1
                                    * can't produce one of the two values above. */
};

/* The comments name the members that a step uses, besides `from`, `to` and `id`. */
enum twophase_step {
    TWOPHASE_PREPARE = 1, /* `data`: the share.  All about the client, and `rank`. */
    TWOPHASE_VOTE, /* `data`: a struct twophase_vote.  `reservation`, unless it is a refusal. */
    TWOPHASE_COMMIT, /* `reservation`, `succeeded`: execute that list of the share. */
    TWOPHASE_ABORT,  /* `reservation`.  `succeeded`: the client won't try again. */
    TWOPHASE_DONE,   /* The participant doesn't have `reservation` any more. */
    TWOPHASE_ASK,    /* The participant still has `reservation`, and requests the decision. */
    TWOPHASE_PING,   /* No `id`.  The home uses a cell only after it has answered. */
    TWOPHASE_PONG,
    TWOPHASE_TAKE, /* No `id`.  `ticket`: a directory was given to the receiver. */
    TWOPHASE_DECIDE, /* `reservation`: the home's own.  `succeeded`.  `data`: a twophase_decision. */
    TWOPHASE_FORGET, /* No `id`.  `data`: u64 numbers of decisions that all cells have applied. */
    TWOPHASE_STEP_LAST = TWOPHASE_FORGET,
};

struct twophase_message {
    enum twophase_step step;
    uint64_t from, to; /* Ids of cells. */
    struct twophase_id id;
    uint64_t reservation; /* The number that the participant gave in its own log. */
    union {
        bool succeeded; /* COMMIT, DECIDE: all conditions hold, so `then` is executed. */
        bool is_final;  /* ABORT: the client has an outcome, and won't retry. */
    };
    struct bytes principal;
    struct bytes label; /* Of the client's session at home, for display only. */
    uint64_t session;   /* The client's session at the participant; 0: it has none. */
    uint64_t secret_hash[2];
    struct twophase_rank rank;
    struct group_ticket ticket;
    union {
        struct bytes data;      /* For the codec: the bytes of any step. */
        struct bytes share;     /* PREPARE: the participant's share, as a transaction's body. */
        struct bytes vote;      /* VOTE: an encoded struct twophase_vote. */
        struct bytes decision;  /* DECIDE: an encoded struct twophase_decision. */
        struct bytes forgotten; /* FORGET: the u64 numbers of the decisions to delete. */
    };
};

/* What a share would do with one of its two lists. */
struct twophase_branch {
    enum lease_rc rc;
    struct bytes results; /* See lease_txn_result().  Changed nodes have revision 0. */
};

/* A cell can't know which list will be executed, so it prepares both. */
struct twophase_vote {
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
    union {
        struct twophase_branch then;    /* With LEASE_OK. */
        struct twophase_branch refusal; /* Otherwise: `results` names the refused element. */
    };
    struct twophase_branch otherwise;
};

struct twophase_participant {
    uint64_t cell, reservation;
};

struct twophase_decision {
    /* LEASE_OK: commit.  LEASE_PAUSED: abort, without an outcome.  Otherwise abort, with this
     * refusal as the outcome. */
    enum lease_rc rc;
    struct bytes results; /* Of the whole transaction. */
    uint32_t count;       /* With LEASE_OK: the participants that write. */
    struct twophase_participant participants[GROUP_CELLS_MAX];
};

static inline bool twophase_id_equal(struct twophase_id a, struct twophase_id b)
{
    return a.coordinator == b.coordinator && a.epoch == b.epoch && a.number == b.number;
}

/* The sizes are upper bounds.  Decoded byte strings are borrowed from the input.  False: it is
 * malformed. */
size_t twophase_message_size(const struct twophase_message *message);
void twophase_message_encode(const struct twophase_message *message, struct writer *w);
bool twophase_message_decode(struct bytes bytes, struct twophase_message *ret_message);

size_t twophase_vote_size(const struct twophase_vote *vote);
void twophase_vote_encode(const struct twophase_vote *vote, struct writer *w);
bool twophase_vote_decode(struct bytes bytes, struct twophase_vote *ret_vote);

size_t twophase_decision_size(const struct twophase_decision *decision);
void twophase_decision_encode(const struct twophase_decision *decision, struct writer *w);
bool twophase_decision_decode(struct bytes bytes, struct twophase_decision *ret_decision);

void twophase_participants_encode(const struct twophase_participant *participants,
                                  uint32_t count, struct writer *w);
bool twophase_participants_decode(struct reader *r,
                                  struct twophase_participant ret_participants[GROUP_CELLS_MAX],
                                  uint32_t *ret_count);

const char *twophase_step_text(enum twophase_step step);

#endif
