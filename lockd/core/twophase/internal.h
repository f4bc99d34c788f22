/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- a master's in-memory state for two-phase commit, shared by the files of this
 * folder. lease/twophase/twophase.h defines the terms.
 *
 *     twophase.c      dispatches messages, applied commands and ticks to the files below
 *     divide.c        coordinator: divides a client's transaction among the cells, and starts it
 *     coordinator.c   coordinator: collects the votes, decides, and answers the client
 *     decisions.c     coordinator: repeats COMMIT until all participants have applied it
 *     participant.c   participant: logs PREPARE, sends the vote, and asks for overdue decisions
 *     cells.c         which other cells answer and which names they serve; sends them messages
 *     precedence.c    prevents starvation: backoff, and priority for the oldest refused request
 *     parked.c        linearizable reads that wait for a transaction's decision
 */
#ifndef LOCKD_CORE_TWOPHASE_INTERNAL_H
#define LOCKD_CORE_TWOPHASE_INTERNAL_H

#include "lease/twophase/share.h"
#include "lockd/core/twophase/twophase.h"
#include "paxos/base/list.h"

enum {
    /* The interval at which unanswered messages are sent again. */
    TWOPHASE_TICK_MS = 250,
    /* The coordinator aborts a transaction if the votes take longer than this. */
    TWOPHASE_VOTE_MS = 2000,
    /* A read that has waited this long for a transaction's decision gets LEASE_PAUSED. */
    TWOPHASE_READ_MS = 1000,
    /* The most commit decisions that one FORGET command deletes. */
    TWOPHASE_FORGET_MAX = 512,
    /* Entries in the cache of hints; see struct name_hint. */
    TWOPHASE_HINTS = 1024,
    /* Entries in each bucket of the cache of hints. */
    TWOPHASE_HINT_WAYS = 8,
    /* The most requests whose consecutive refusals a master counts at once. */
    TWOPHASE_REFUSAL_COUNTERS = 1024,
    /* Bytes of the text that explains why another cell can't be reached. */
    TWOPHASE_WHY_MAX = 512,
};

/* A heap buffer that the containing struct owns, and must release with owned_free(). */
struct owned_buffer {
    uint8_t *data;
    size_t size, capacity;
};

/* The coordinator's record of one cell in a transaction.  Voter 0 is the coordinator itself,
 * and the others are the participants. */
struct voter {
    uint64_t cell;
    /* The number of the cell's reservation.  0 if the cell has none, or needs no further COMMIT
     * or ABORT. */
    uint64_t reservation;
    struct owned_buffer prepare; /* The encoded PREPARE, kept for retransmission. */
    struct owned_buffer vote;    /* The cell's encoded vote; empty until it arrives. */
};

enum twophase_phase {
    /* The coordinator's START command is queued, but not yet applied. */
    TWOPHASE_STARTING = 1,
    /* The coordinator has reserved its own share, and waits for the participants' votes. */
    TWOPHASE_VOTING,
    /* The coordinator's DECIDE command is queued, but not yet applied. */
    TWOPHASE_DECIDING,
    /* The commit is logged, but some participants haven't acknowledged it yet. */
    TWOPHASE_COMMITTED,
};

/* Why the coordinator aborts a transaction without storing an outcome, so that the client may
 * retry it. */
struct abort_reason {
    /* The reason given to the client.  LEASE_PAUSE_NONE while the transaction can still commit. */
    enum lease_pause pause;
    /* SERVICE_DONE, or a participant's lack of disk space or memory, which the client then
     * receives instead of LEASE_PAUSED. */
    enum service_outcome outcome;
    uint64_t cell; /* With LEASE_PAUSE_SILENT: the cell that doesn't answer. */
};

/* A cross-cell transaction that this master coordinates. */
struct coordinated_txn {
    struct hash_link by_id;
    struct list link; /* Links the transaction into the list twophase.all. */
    struct twophase_id id;
    enum twophase_phase phase;
    struct abort_reason abort_reason;
    struct twophase_rank rank;
    /* The client request that awaits the outcome.  Its `op` is 0 if no client is waiting. */
    struct pending requester;
    bool prepared; /* PREPARE has been sent to the participants. */
    /* All conditions of the transaction hold.  Valid from the phase TWOPHASE_DECIDING on. */
    bool succeeded;
    /* When the current wait began: at the transaction's creation, its first PREPARE or its
     * first COMMIT.  Retransmissions and the timeout count from this time. */
    uint64_t since_ms;
    struct twophase_layout layout;
    struct owned_buffer outline;
    uint32_t count;
    struct voter voters[];
};

/* What this master knows about whether another cell of the group answers its messages. */
struct other_cell {
    uint64_t id; /* The cell's id; 0 if this entry is unused. */
    bool answers;
    bool refuses;
    uint32_t pings;             /* PINGs sent since the cell last answered. */
    uint64_t failed_ms;         /* When the last failure was recorded. */
    uint64_t ping_ms;           /* The earliest time for the next PING. */
    char why[TWOPHASE_WHY_MAX]; /* Why the cell doesn't answer; "" if nothing has failed. */
};

/* A cached redirect: the cell to which a participant said that a top-level name has migrated.
 * Hints find the names that aren't in the cell that the group's map assigns them to. */
struct name_hint {
    uint64_t name_hash, cell;
    uint64_t set_ms;
};

/* Counts how often one request was refused in a row because of conflicts. */
struct refusal_counter {
    struct twophase_rank rank;
    uint64_t last_ms;
    uint32_t count;
};

/* The request that currently has precedence in this cell.  Until `until_ms`, the master refuses
 * other cross-cell transactions that conflict with this request's names. */
struct priority_request {
    struct twophase_rank rank;
    uint64_t until_ms;
    /* The request's names: `count` structs twophase_name, followed by the bytes of their paths. */
    struct owned_buffer names;
    uint32_t count;
};

struct twophase {
    uint64_t numbers; /* The number of the last transaction that was started here. */
    struct hash_table by_id;
    struct list all;
    /* The numbers of the commit decisions that all participants have applied.  The next FORGET
     * command deletes them. */
    uint64_t forgotten[TWOPHASE_FORGET_MAX];
    uint32_t forgotten_count;

    uint64_t tick_ms;
    /* The number of the newest reservation that existed at the last tick. */
    uint64_t seen_number;
    /* The number of the newest reservation that existed at the tick before the last.
     * Reservations up to this number have lasted a whole tick, so their decisions are overdue. */
    uint64_t old_number;

    struct other_cell cells[GROUP_CELLS_MAX];
    struct name_hint hints[TWOPHASE_HINTS];
    struct service_relay *relays;
    uint32_t relays_count;
    size_t relays_capacity;

    struct refusal_counter refusal_counters[TWOPHASE_REFUSAL_COUNTERS];
    /* When the last of `refusal_counters` expires.  After that time no lookup is needed. */
    uint64_t refusal_counters_until_ms;
    struct priority_request priority;

    struct list parked;
    uint32_t parked_count;
    /* A reservation may have ended, so the parked reads must be checked again. */
    bool parked_due;
    uint64_t parked_wake_ms;
};

static inline struct bytes owned_bytes(struct owned_buffer owned)
{
    return bytes_of(owned.data, owned.size);
}

/* --------------------------------------------------------------- twophase.c */

/* Discards the buffer's contents, allocates `capacity` bytes, and returns a writer for them.
 * The caller sets `owned->size` after writing. */
struct writer owned_begin(struct service *s, struct owned_buffer *owned, size_t capacity);
void owned_copy(struct service *s, struct owned_buffer *owned, struct bytes bytes);
void owned_free(struct service *s, struct owned_buffer *owned);

/* Encodes a message into memory that stays valid until service_advance(). */
struct bytes twophase_encode_kept(struct service *s, const struct twophase_message *message);

/* Queue a command, or a message as LEASE_CMD_TWOPHASE_STEP, on the master's own behalf: no
 * client receives a reply, and the command waits for no cache invalidation.  Both return false
 * if the command queue is full. */
bool twophase_queue(struct service *s, struct lease_command command);
bool twophase_queue_step(struct service *s, const struct twophase_message *message);

/* Returns SERVICE_LOW_SPACE or SERVICE_LOW_MEMORY if this cell is short of that resource and
 * the transaction writes a node here.  Otherwise returns SERVICE_DONE. */
enum service_outcome twophase_shortage(const struct service *s,
                                       const struct lease_command *share);

/* Returns the reason to give a client whose request was paused.  That is `placement->pause`,
 * except that a conflict with an overdue reservation becomes LEASE_PAUSE_UNDECIDED. */
enum lease_pause twophase_pause_of(const struct service *s,
                                   const struct lease_placement *placement);

/* ------------------------------------------------------------ coordinator.c */

struct coordinated_txn *coordinator_add(struct service *s, struct twophase_id id,
                                        uint32_t voters);
void coordinator_remove(struct service *s, struct coordinated_txn *txn);

/* Sends PREPARE to each participant that hasn't voted yet. */
void coordinator_prepare(struct service *s, struct coordinated_txn *txn);

/* Handles a participant's VOTE, ASK or DONE. */
void coordinator_receive(struct service *s, const struct twophase_message *m);

/* Call when a DECIDE is applied.  Answers the client, and sends COMMIT or ABORT to the
 * participants. */
void coordinator_decided(struct service *s, const struct lease_at *at,
                         const struct twophase_message *m, const struct lease_result *result);

/* Aborts all transactions that are still waiting for this cell's vote. */
void coordinator_give_up_on(struct service *s, uint64_t cell);
void coordinator_tick(struct service *s);
void coordinator_begin(struct service *s);
void coordinator_lost(struct service *s);

/* -------------------------------------------------------------- decisions.c */

void decisions_send_abort(struct service *s, const struct coordinated_txn *txn,
                          const struct voter *voter, bool is_final);

/* Answers a participant's VOTE or ASK about a transaction that is decided or unknown: with
 * COMMIT if the stored decision names the participant's reservation, and otherwise with ABORT. */
void decisions_answer(struct service *s, const struct twophase_message *m);

/* decisions_deliver() sends COMMIT to the participants that haven't acknowledged it, and
 * decisions_done() records one acknowledgement.  Both may free `txn` if no acknowledgement is
 * outstanding. */
void decisions_deliver(struct service *s, struct coordinated_txn *txn);
void decisions_done(struct service *s, struct coordinated_txn *txn, struct voter *participant);

/* Queues a FORGET command for the commit decisions that all participants have acknowledged. */
void decisions_flush(struct service *s);

/* Resumes sending COMMIT for all stored decisions.  Call when this replica becomes master. */
void decisions_begin(struct service *s);

/* ------------------------------------------------------------ participant.c */

/* Handles a PREPARE: queues its RESERVE command, or sends a refusing vote at once. */
void participant_prepare(struct service *s, const struct twophase_message *m);

/* Queues the command by which this cell takes over the migrating directory with this ticket. */
void participant_take(struct service *s, struct group_ticket ticket);

/* Call when a RESERVE command is applied.  Sends the resulting vote to the coordinator. */
void participant_vote(struct service *s, const struct lease_command *command,
                      const struct lease_result *result);

/* Asks the coordinators for the decisions on all overdue reservations. */
void participant_tick(struct service *s);

/* ------------------------------------------------------------------ cells.c */

/* Queues a message for the cell `message.to`, with this cell as the sender.  The message is
 * dropped if the group's map doesn't have the receiver. */
void cells_send(struct service *s, struct twophase_message message);
void cells_send_encoded(struct service *s, uint64_t cell, struct bytes message);
bool cells_has(const struct service *s, uint64_t cell);

/* Returns whether the cell is known to answer, so that a transaction may include it.  If not,
 * sends the cell a PING, unless one was sent just before. */
bool cells_try(struct service *s, uint64_t cell);
void cells_answered(struct service *s, uint64_t cell);
void cells_failed(struct service *s, uint64_t cell, bool refuses, const char *why);

/* Adds an explanation to the reply for a transaction that was paused because `cell` doesn't
 * answer.  If the cell actively refuses this one's messages, turns the reply into a permanent
 * error. */
void cells_explain(struct service *s, uint64_t cell, struct service_reply *reply);

/* Returns the id of the cell that probably serves a top-level name. */
uint64_t cells_locate(struct service *s, struct bytes top);

/* Remembers the cell to which a participant's LEASE_MOVED vote redirects a name, for the
 * client's next attempt. */
void cells_follow(struct service *s, const struct twophase_vote *vote);

/* ------------------------------------------------------------- precedence.c */

/* Returns a hash that identifies a client's request across its retries. */
uint64_t precedence_key(const struct service *s, uint64_t client,
                        const struct lease_command *command);

/* Returns the rank of the request with this key: TWOPHASE_RANK_NONE until it has been refused
 * several times in a row. */
struct twophase_rank precedence_rank(const struct service *s, uint64_t key);

/* Returns the rank of a request that has begun to wait just now. */
struct twophase_rank precedence_rank_from_now(const struct service *s, uint64_t key);

/* Return whether a request with this rank may use its names now.  The answer is false if they
 * conflict with the names of a better-ranked request that has precedence.  If the request has
 * the best rank itself, these calls give it precedence. */
bool precedence_admits(struct service *s, struct twophase_rank rank,
                       const struct twophase_name *names, uint32_t count);
bool precedence_admits_command(struct service *s, struct twophase_rank rank,
                               const struct lease_command *command);

/* Completes a LEASE_PAUSED reply with its reason.  If the reason is a conflict, also counts the
 * refusal and sets the client's backoff. */
void precedence_refuse(struct service *s, uint64_t key, enum lease_pause pause,
                       struct service_reply *reply);

/* Call when a request will not be retried.  Resets its refusal count, and ends its precedence. */
void precedence_served(struct service *s, uint64_t key);

/* ----------------------------------------------------------------- parked.c */

void parked_forget(struct service *s);
void parked_lost(struct service *s);

#endif
