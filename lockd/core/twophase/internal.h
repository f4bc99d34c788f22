/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- a master's in-memory state for two-phase commit, shared by the files of this
 * folder.  lease/twophase/twophase.h defines the terms.
 *
 *     twophase.c      dispatches messages, applied commands and ticks to the files below
 *     divide.c        coordinator: divides a client's transaction among the cells, and starts it
 *     conflicts.c     coordinator: delays the start until a conflicting transaction is decided
 *     coordinator.c   coordinator: collects the votes, decides, and answers the client
 *     decisions.c     coordinator: repeats COMMIT until all participants have applied it
 *     participant.c   participant: logs PREPARE, sends the vote, and asks for overdue decisions
 *     cells.c         which other cells answer and which names they serve; sends them messages
 *     precedence.c    prevents starvation: backoff, and priority for the oldest refused request
 *     hold.c          pauses new transactions and migrations for a backup of the group
 *     parked.c        linearizable reads that wait for a transaction's decision
 */
#ifndef LOCKD_CORE_TWOPHASE_INTERNAL_H
#define LOCKD_CORE_TWOPHASE_INTERNAL_H

#include "lease/twophase/share.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/twophase/twophase.h"
#include "paxos/base/list.h"
#include "paxos/base/shares.h"

enum {
    /* The interval at which unanswered messages are sent again. */
    TWOPHASE_TICK_MS = 250,
    /* The coordinator aborts a transaction if the votes take longer than this. */
    TWOPHASE_VOTE_MS = 2000,
    /* After this many ticks, TWOPHASE_VOTE_MS have passed on any other cell's clock too. */
    TWOPHASE_VOTE_TICKS = TWOPHASE_VOTE_MS / TWOPHASE_TICK_MS * 5 / 4,
    /* A read that has waited this long for a transaction's decision gets LEASE_PAUSED. */
    TWOPHASE_READ_MS = 1000,
    /* The maximum number of stored commit decisions that one FORGET command deletes. */
    TWOPHASE_FORGET_MAX = 512,
    /* Entries in the cache of redirects for migrated names; see struct name_hint. */
    TWOPHASE_HINTS = 1024,
    /* Entries in each bucket of the cache of redirects. */
    TWOPHASE_HINT_WAYS = 8,
    /* The size of the master's table of refusal counters.  Each counter records how many times in a
     * row one client request was refused because of conflicts. */
    TWOPHASE_REFUSAL_COUNTERS = 1024,
    /* Entries in the table of the names' last users; see struct name_user. */
    TWOPHASE_USERS = 1024,
    /* The size of the buffer for the text that explains why another cell can't be reached. */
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
    /* The number under which the cell has stored the prepared transaction. 0 if the cell hasn't
     * prepared it, or needs no further COMMIT or ABORT. */
    uint64_t reservation;
    struct owned_buffer prepare; /* The encoded PREPARE, kept for retransmission. */
    struct owned_buffer vote;    /* The cell's encoded vote; empty until it arrives. */
};

enum twophase_phase {
    /* The transaction waits for a conflicting one.  Nothing is queued or sent yet. */
    TWOPHASE_WAITING = 1,
    /* The command that prepares the coordinator's own operations is queued, but not yet applied. */
    TWOPHASE_STARTING,
    /* The coordinator has prepared its own operations, and waits for the participants' votes. */
    TWOPHASE_VOTING,
    /* The command that logs the commit or abort decision is queued, but not yet applied. */
    TWOPHASE_DECIDING,
    /* The commit is logged, but some participants haven't acknowledged it yet. */
    TWOPHASE_COMMITTED,
};

/* Why the coordinator aborts a transaction without storing an outcome, so that the client may
 * retry it. */
struct abort_reason {
    /* The reason given to the client.  LEASE_PAUSE_NONE while the transaction can still commit. */
    enum lease_pause pause;
    /* Normally SERVICE_DONE. If a participant lacks disk space or memory, this is SERVICE_LOW_SPACE
     * or SERVICE_LOW_MEMORY, and if its level is too low SERVICE_NOT_POSSIBLE. The client receives
     * that error instead of LEASE_PAUSED. */
    enum service_outcome outcome;
    uint64_t cell; /* With LEASE_PAUSE_SILENT: the cell that doesn't answer. */
};

/* What a transaction needs only in the phase TWOPHASE_WAITING. */
struct conflict {
    struct list link;          /* In the list twophase.waiting. */
    uint64_t predecessor;      /* The number of the transaction that it waits for. */
    struct owned_buffer start; /* The encoded START command. */
};

/* The last transaction that this master has accepted for the path with this hash. */
struct name_user {
    uint64_t name_hash, number;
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
    uint64_t session, request; /* They identify a retry.  0: the request has no session. */
    bool prepared; /* PREPARE has been sent to the participants. */
    /* All conditions of the transaction hold.  Valid from the phase TWOPHASE_DECIDING on. */
    bool succeeded;
    /* When the transaction's current wait began.  Set at its creation, and again when PREPARE and
     * COMMIT are first sent.  Retransmissions and the timeout for votes count from this time. */
    uint64_t since_ms;
    struct conflict conflict;
    struct twophase_layout layout;
    struct owned_buffer outline;
    struct share *user; /* In twophase.sent, where the PREPAREs count until they are freed. */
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

/* A cached redirect: a participant has reported that the top-level name with this hash is served by
 * `cell`.  Redirects locate the names that have migrated away from their default cell in the shard
 * map. */
struct name_hint {
    uint64_t name_hash, cell;
    uint64_t set_ms;
};

/* Counts how many times in a row one request was refused because of conflicts. */
struct refusal_counter {
    struct twophase_rank rank;
    uint64_t last_ms;
    uint32_t count;
};

/* The request that this cell currently protects from starvation, after repeated conflicts.  Until
 * `until_ms`, the master refuses other cross-cell transactions that conflict with this request's
 * paths. */
struct priority_request {
    struct twophase_rank rank;
    uint64_t until_ms;
    /* The paths that the request uses: an array of `count` struct twophase_name, followed by the
     * bytes of the paths. */
    struct owned_buffer names;
    uint32_t count;
};

struct twophase {
    uint64_t numbers; /* The number of the last transaction that was started here. */
    struct hash_table by_id;
    struct list all;
    struct shares sent;  /* Bytes in the PREPAREs of started transactions, by principal. */
    struct list waiting; /* Oldest first. */
    uint32_t waiting_count;
    struct name_user users[TWOPHASE_USERS];
    /* The record numbers of the commit decisions that the next FORGET command will delete.  All
     * participants have applied these decisions. */
    uint64_t forgotten[TWOPHASE_FORGET_MAX];
    uint32_t forgotten_count;

    uint64_t tick_ms;
    /* The record number of the newest prepared transaction at the last timer tick. */
    uint64_t seen_number;
    /* The value of `seen_number` one tick earlier.  Transactions up to this number have stayed
     * prepared for a whole tick, so their decisions are *overdue*. */
    uint64_t old_number;
    /* The values of `seen_number` at the latest ticks, oldest first. */
    uint64_t seen_numbers[TWOPHASE_VOTE_TICKS + 1];

    struct other_cell cells[GROUP_CELLS_MAX];
    struct name_hint hints[TWOPHASE_HINTS];
    struct service_relay *relays;
    uint32_t relays_count;
    size_t relays_capacity;

    struct refusal_counter refusal_counters[TWOPHASE_REFUSAL_COUNTERS];
    /* The time at which the last of the `refusal_counters` expires.  From then on, the master
     * needn't search them for a request's counter. */
    uint64_t refusal_counters_until_ms;
    struct priority_request priority;

    /* Until when a backup keeps transactions and migrations from starting; see hold.h. */
    uint64_t held_until_ms, migrations_held_until_ms;

    struct list parked;
    uint32_t parked_count;
    /* A prepared transaction may have ended, so the reads that wait in `parked` must be checked
     * again. */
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

/* Queue a command for the log on the master's own behalf: no client receives a reply, and the
 * command waits for no cache invalidation. twophase_queue_step() first wraps its message in a
 * LEASE_CMD_TWOPHASE_STEP command.  Both return false if the command queue is full. */
bool twophase_queue(struct service *s, struct lease_command command);
bool twophase_queue_step(struct service *s, const struct twophase_message *message);

/* Returns SERVICE_LOW_SPACE or SERVICE_LOW_MEMORY if this cell is short of that resource and
 * the transaction writes a node here.  Otherwise returns SERVICE_DONE. */
enum service_outcome twophase_shortage(const struct service *s,
                                       const struct lease_command *share);

/* Returns the reason to report to a client whose request is refused with LEASE_PAUSED (retry
 * later).  Normally the reason is `placement->pause`.  It is LEASE_PAUSE_UNDECIDED if the request
 * conflicts with a transaction that has been waiting for its decision for at least
 * TWOPHASE_TICK_MS. */
enum lease_pause twophase_pause_of(const struct service *s,
                                   const struct lease_placement *placement);

/* ----------------------------------------------------------------- divide.c */

/* Queues START, which prepares the coordinator's own share.  If a participant doesn't answer, a
 * backup holds the cell, a conflicting request has priority, or too many large transactions are
 * under way, START only logs a refusal.
 * Returns QUEUE_REFUSED after any refusal, and has then freed `coordinated`. */
enum queued divide_start(struct service *s, const struct wire_request *request,
                         struct lease_command *start, struct coordinated_txn *coordinated);

/* -------------------------------------------------------------- conflicts.c */

/* Returns true if the client's transaction `txn` waits for a conflicting one.  This module then
 * copies `start`, and calls divide_start() later. */
bool conflicts_take(struct service *s, const struct wire_request *request,
                    const struct lease_command *txn, const struct lease_command *start,
                    struct coordinated_txn *coordinated);
void conflicts_remove(struct service *s, struct coordinated_txn *txn);

/* Starts the transactions that needn't wait any longer, or have waited for a whole tick. */
void conflicts_start_due(struct service *s);
uint64_t conflicts_wake_ms(const struct service *s);

/* ------------------------------------------------------------ coordinator.c */

struct coordinated_txn *coordinator_add(struct service *s, struct twophase_id id,
                                        uint32_t voters);
struct coordinated_txn *coordinator_find(const struct service *s, struct twophase_id id);

/* Counts the transaction's PREPAREs as sent.  False: they are large, and must be retried later. */
bool coordinator_admit(struct service *s, struct coordinated_txn *txn, struct bytes principal);
void coordinator_remove(struct service *s, struct coordinated_txn *txn);

/* Sends PREPARE to each participant that hasn't voted yet. */
void coordinator_prepare(struct service *s, struct coordinated_txn *txn);

/* Handles a participant's message: a vote, a request for the decision, or an acknowledgement of
 * COMMIT. */
void coordinator_receive(struct service *s, const struct twophase_message *m);

/* Call when the coordinator's logged decision (DECIDE) is applied.  Answers the client, and sends
 * COMMIT or ABORT to the participants. */
void coordinator_decided(struct service *s, const struct lease_at *at,
                         const struct twophase_message *m, const struct lease_result *result);

/* Aborts all transactions that are still waiting for a vote from `cell`. */
void coordinator_give_up_on(struct service *s, uint64_t cell);
void coordinator_tick(struct service *s);
void coordinator_begin(struct service *s);
void coordinator_lost(struct service *s);

/* -------------------------------------------------------------- decisions.c */

void decisions_send_abort(struct service *s, const struct coordinated_txn *txn,
                          const struct voter *voter, bool is_final);

/* Answers a participant's vote, or its request for the decision, when the transaction is already
 * decided or is unknown.  Sends COMMIT if a stored commit decision lists that participant with the
 * same `reservation` number, and otherwise ABORT. */
void decisions_answer(struct service *s, const struct twophase_message *m);

/* decisions_deliver() sends COMMIT to the participants that haven't acknowledged it, and
 * decisions_done() records one acknowledgement.  Both may free `txn` if no acknowledgement is
 * outstanding. */
void decisions_deliver(struct service *s, struct coordinated_txn *txn);
void decisions_done(struct service *s, struct coordinated_txn *txn, struct voter *participant);

/* Queues a command that deletes the stored commit decisions that all participants have
 * acknowledged. */
void decisions_flush(struct service *s);

/* Resumes sending COMMIT for all stored decisions.  Call when this replica becomes master. */
void decisions_begin(struct service *s);

/* ------------------------------------------------------------ participant.c */

/* Handles a PREPARE message: queues the command that prepares the transaction in this cell
 * (LEASE_CMD_RESERVE), or sends a refusing vote at once. */
void participant_prepare(struct service *s, const struct twophase_message *m);

/* Queues the command by which this cell starts serving a directory that is migrating to it.
 * `ticket` identifies the migration, and proves that the source cell has handed the directory
 * over. */
void participant_take(struct service *s, struct group_ticket ticket);

/* Call when a logged PREPARE (LEASE_CMD_RESERVE) is applied.  Sends the resulting vote to the
 * coordinator. */
void participant_vote(struct service *s, const struct lease_command *command,
                      const struct lease_result *result);

/* For each transaction that has stayed prepared here for a whole timer tick, asks its coordinator
 * for the decision. */
void participant_tick(struct service *s);

/* ------------------------------------------------------------------ cells.c */

/* Queues a message for the cell `message.to`, with this cell as the sender.  The message is dropped
 * if the receiver isn't in the shard map. */
void cells_send(struct service *s, struct twophase_message message);
void cells_send_encoded(struct service *s, uint64_t cell, struct bytes message);
bool cells_has(const struct service *s, uint64_t cell);

/* Returns whether the cell is known to be reachable, so that a transaction may include it.  If not,
 * sends the cell a PING, unless one was sent just before. */
bool cells_try(struct service *s, uint64_t cell);
void cells_answered(struct service *s, uint64_t cell);
void cells_failed(struct service *s, uint64_t cell, bool refuses, const char *why);

/* Adds an explanation to the client's reply when a transaction can't run because the participant
 * `cell` doesn't answer.  If that cell is rejecting this master's messages, also turns the reply
 * from "retry later" into a permanent error. */
void cells_explain(struct service *s, uint64_t cell, struct service_reply *reply);

/* Returns the id of the cell that probably serves a top-level name. */
uint64_t cells_locate(struct service *s, struct bytes top);

/* Handles a participant's LEASE_MOVED vote, which says that a different cell serves one of the
 * transaction's names.  Caches that redirect for the client's next attempt. */
void cells_follow(struct service *s, const struct twophase_vote *vote);

/* ------------------------------------------------------------- precedence.c */

/* Returns a hash that identifies a client's request across its retries. */
uint64_t precedence_key(const struct service *s, uint64_t client,
                        const struct lease_command *command);

/* Returns the rank (the priority in conflicts) of the request with this key.  A request has
 * TWOPHASE_RANK_NONE until it has been refused several times in a row. */
struct twophase_rank precedence_rank(const struct service *s, uint64_t key);

/* Returns the rank (the priority in conflicts) for a request that begins to wait now.  A request
 * that began to wait earlier has priority over it. */
struct twophase_rank precedence_rank_from_now(const struct service *s, uint64_t key);

/* Both functions return whether a request may use its paths now.  To prevent starvation, one
 * request at a time has *precedence*.  Another request is refused if it conflicts with that one and
 * doesn't have a higher priority (`rank`).  If it has a higher priority, it gets precedence
 * instead. */
bool precedence_admits(struct service *s, struct twophase_rank rank,
                       const struct twophase_name *names, uint32_t count);
bool precedence_admits_command(struct service *s, struct twophase_rank rank,
                               const struct lease_command *command);

/* Completes a LEASE_PAUSED reply with its reason.  If the reason is a conflict, also counts the
 * refusal and sets the client's backoff. */
void precedence_refuse(struct service *s, uint64_t key, enum lease_pause pause,
                       struct service_reply *reply);

/* Call when a request will not be retried.  Resets its count of refusals, and ends any priority
 * that it has over conflicting requests. */
void precedence_served(struct service *s, uint64_t key);

/* ----------------------------------------------------------------- parked.c */

void parked_forget(struct service *s);
void parked_lost(struct service *s);

#endif
