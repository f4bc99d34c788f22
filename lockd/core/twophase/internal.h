/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- what the files of this folder share.
 *
 *     twophase.c         passes messages, commands and ticks on
 *     divide.c        at home: from a request to a span
 *     coordinator.c          at home: from the votes to the decision
 *     decisions.c     at home: from the decision until all cells have applied it
 *     participant.c   orders from a home, votes, and requests for the decision
 *     cells.c         which other cells answer, where their names are, and messages to them
 *     precedence.c    backoff, and the request whose names are kept free
 *     parked.c        reads that wait for a decision
 */
#ifndef LOCKD_CORE_TWOPHASE_INTERNAL_H
#define LOCKD_CORE_TWOPHASE_INTERNAL_H

#include "lease/twophase/share.h"
#include "lockd/core/twophase/twophase.h"
#include "paxos/base/list.h"

enum {
    TWOPHASE_TICK_MS = 250,  /* Interval of repeated messages. */
    TWOPHASE_VOTE_MS = 2000, /* The home aborts a span whose votes take longer. */
    TWOPHASE_READ_MS =
        1000, /* A read that has waited so long for a decision gets LEASE_PAUSED. */
    TWOPHASE_FORGET_MAX = 512, /* Decisions in one TWOPHASE_FORGET. */
    TWOPHASE_HINTS = 1024,     /* Of the cells of names that lie against the map. */
    TWOPHASE_HINT_WAYS = 8, /* Places for the hints with the same remainder of their hashes. */
    TWOPHASE_REFUSAL_COUNTERS = 1024, /* Requests whose refusals are counted at a time. */
    TWOPHASE_WHY_MAX = 512, /* Bytes of the reason for which a cell can't be reached. */
};

/* Bytes that belong to the struct that has them. */
struct owned_buffer {
    uint8_t *data;
    size_t size, capacity;
};

/* A cell of a span.  The home is the first. */
struct voter {
    uint64_t cell;
    uint64_t reservation;        /* 0: it has none, or needs no further order. */
    struct owned_buffer prepare; /* The message. */
    struct owned_buffer vote;    /* Empty: it hasn't voted. */
};

enum twophase_phase {
    TWOPHASE_STARTING = 1, /* Its LEASE_CMD_TWOPHASE_START isn't applied yet. */
    TWOPHASE_VOTING,
    TWOPHASE_DECIDING,  /* Its DECIDE is queued. */
    TWOPHASE_COMMITTED, /* It has a decision, which not all parties have applied. */
};

/* Why a span is aborted without an outcome. */
struct abort_reason {
    enum lease_pause pause;       /* LEASE_PAUSE_NONE: it may still commit. */
    enum service_outcome outcome; /* Not SERVICE_DONE: the client gets this instead. */
    uint64_t cell;                /* LEASE_PAUSE_SILENT: which one. */
};

/* A span of which this cell is the home. */
struct coordinated_txn {
    struct hash_link by_id;
    struct list link; /* In spans.all. */
    struct twophase_id id;
    enum twophase_phase phase;
    struct abort_reason abort_reason;
    struct twophase_rank rank;
    struct pending requester; /* `op` 0: no client waits. */
    bool prepared;            /* PREPARE was sent. */
    bool succeeded;           /* From DECIDING on. */
    uint64_t since_ms; /* Of its creation, of the first PREPARE, or of the first COMMIT. */
    struct twophase_layout layout;
    struct owned_buffer outline;
    uint32_t count;
    struct voter voters[];
};

struct other_cell {
    uint64_t id; /* 0: the entry is free. */
    bool answers;
    bool refuses;
    uint32_t pings;             /* Since it has last answered. */
    uint64_t failed_ms;         /* When `why` was set. */
    uint64_t ping_ms;           /* No PING is sent before this time. */
    char why[TWOPHASE_WHY_MAX]; /* It doesn't answer; "": it wasn't asked before. */
};

struct name_hint {
    uint64_t name_hash, cell;
    uint64_t set_ms;
};

/* Refusals of one request in a row. */
struct refusal_counter {
    struct twophase_rank rank;
    uint64_t last_ms;
    uint32_t count;
};

/* The request that has precedence in this cell. */
struct priority_request {
    struct twophase_rank rank;
    uint64_t until_ms;
    struct owned_buffer names; /* `count` structs twophase_name, then their paths. */
    uint32_t count;
};

struct twophase {
    uint64_t numbers; /* The last number given to a span. */
    struct hash_table by_id;
    struct list all;
    uint64_t forgotten
        [TWOPHASE_FORGET_MAX]; /* Numbers of decisions that all parties have applied. */
    uint32_t forgotten_count;

    uint64_t tick_ms;
    uint64_t seen_number; /* The highest number of a reservation at the last tick. */
    uint64_t old_number;  /* The same for the tick before, so those up to it are overdue. */

    struct other_cell cells[GROUP_CELLS_MAX];
    struct name_hint hints[TWOPHASE_HINTS];
    struct service_relay *relays;
    uint32_t relays_count;
    size_t relays_capacity;

    struct refusal_counter refusal_counters[TWOPHASE_REFUSAL_COUNTERS];
    uint64_t refusal_counters_until_ms; /* All streaks are over at this time. */
    struct priority_request priority;

    struct list parked;
    uint32_t parked_count;
    bool parked_due; /* A reservation has ended, so look at them again. */
    uint64_t parked_wake_ms;
};

static inline struct bytes owned_bytes(struct owned_buffer owned)
{
    return bytes_of(owned.data, owned.size);
}

/* ------------------------------------------------------------------ twophase.c */

/* Replaces the bytes with room for so many.  Set `size` when they are written. */
struct writer owned_begin(struct service *s, struct owned_buffer *owned, size_t capacity);
void owned_copy(struct service *s, struct owned_buffer *owned, struct bytes bytes);
void owned_free(struct service *s, struct owned_buffer *owned);

/* The message as bytes, until service_advance(). */
struct bytes twophase_encode_kept(struct service *s, const struct twophase_message *message);

/* Queues a command for which no client waits, and which waits for no cache.  False: the queue
 * is full. */
bool twophase_queue(struct service *s, struct lease_command command);
bool twophase_queue_step(struct service *s, const struct twophase_message *message);

/* Would the share need space that the cell lacks?  SERVICE_DONE if not. */
enum service_outcome twophase_shortage(const struct service *s,
                                       const struct lease_command *share);

/* LEASE_PAUSE_UNDECIDED if the reservation in the way is overdue; else the place's own. */
enum lease_pause twophase_pause_of(const struct service *s,
                                   const struct lease_placement *placement);

/* ------------------------------------------------------------------- coordinator.c */

struct coordinated_txn *coordinator_add(struct service *s, struct twophase_id id,
                                        uint32_t voters);
void coordinator_remove(struct service *s, struct coordinated_txn *txn);
void coordinator_prepare(struct service *s, struct coordinated_txn *txn);
void coordinator_receive(struct service *s,
                         const struct twophase_message *m); /* VOTE, ASK, DONE. */
void coordinator_decided(struct service *s, const struct lease_at *at,
                         const struct twophase_message *m, const struct lease_result *result);
void coordinator_give_up_on(struct service *s, uint64_t cell);
void coordinator_tick(struct service *s);
void coordinator_begin(struct service *s);
void coordinator_lost(struct service *s);

/* -------------------------------------------------------------- decisions.c */

void decisions_send_abort(struct service *s, const struct coordinated_txn *txn,
                          const struct voter *voter, bool is_final);

/* Answers the VOTE or ASK for a span that is over, or decided. */
void decisions_answer(struct service *s, const struct twophase_message *m);

/* Send COMMIT to the parties that haven't applied it, and note that one has.  Both remove the
 * span if none is left. */
void decisions_deliver(struct service *s, struct coordinated_txn *txn);
void decisions_done(struct service *s, struct coordinated_txn *txn, struct voter *participant);

void decisions_flush(struct service *s); /* Queues FORGET for the removed ones. */
void decisions_begin(struct service *s);

/* ------------------------------------------------------------ participant.c */

void participant_prepare(struct service *s, const struct twophase_message *m);
void participant_take(struct service *s, struct group_ticket ticket);
void participant_vote(struct service *s, const struct lease_command *command,
                      const struct lease_result *result);
void participant_tick(struct service *s);

/* ------------------------------------------------------------------ cells.c */

/* Sets `from`.  Sends nothing to a cell that the map doesn't have. */
void cells_send(struct service *s, struct twophase_message message);
void cells_send_encoded(struct service *s, uint64_t cell, struct bytes message);
bool cells_has(const struct service *s, uint64_t cell);

/* May a span use the cell?  If not, it is asked whether it answers. */
bool cells_try(struct service *s, uint64_t cell);
void cells_answered(struct service *s, uint64_t cell);
void cells_failed(struct service *s, uint64_t cell, bool refuses, const char *why);

/* Completes a reply that has LEASE_PAUSE_SILENT for this cell. */
void cells_explain(struct service *s, uint64_t cell, struct service_reply *reply);

/* The cell that probably serves the top-level name. */
uint64_t cells_locate(struct service *s, struct bytes top);

/* A participant has answered LEASE_MOVED. */
void cells_follow(struct service *s, const struct twophase_vote *vote);

/* ------------------------------------------------------------- precedence.c */

/* The same for each attempt of a request. */
uint64_t precedence_key(const struct service *s, uint64_t client,
                        const struct lease_command *command);
struct twophase_rank precedence_rank(const struct service *s, uint64_t key);

/* Returns the rank of a request that has begun to wait just now. */
struct twophase_rank precedence_rank_from_now(const struct service *s, uint64_t key);

/* False: a request of a better rank has one of the names.  Otherwise this one gets precedence,
 * if its rank allows that. */
bool precedence_admits(struct service *s, struct twophase_rank rank,
                       const struct twophase_name *names, uint32_t count);
bool precedence_admits_command(struct service *s, struct twophase_rank rank,
                               const struct lease_command *command);

/* Counts a refusal, and sets the reply's directions and backoff. */
void precedence_refuse(struct service *s, uint64_t key, enum lease_pause pause,
                       struct service_reply *reply);
void precedence_served(struct service *s, uint64_t key);

/* ----------------------------------------------------------------- parked.c */

void parked_forget(struct service *s);
void parked_lost(struct service *s);

#endif
