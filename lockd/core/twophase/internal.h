/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- what the files of this folder share.
 *
 *     spans.c         passes messages, commands and ticks on
 *     divide.c        at home: from a request to a span
 *     home.c          at home: from the votes to the decision
 *     decisions.c     at home: from the decision until all cells have applied it
 *     participant.c   orders from a home, votes, and requests for the decision
 *     cells.c         which other cells answer, where their names are, and messages to them
 *     precedence.c    backoff, and the request whose names are kept free
 *     parked.c        reads that wait for a decision
 */
#ifndef LOCKD_CORE_TWOPHASE_INTERNAL_H
#define LOCKD_CORE_TWOPHASE_INTERNAL_H

#include "lease/twophase/share.h"
#include "lockd/core/twophase/spans.h"
#include "paxos/base/list.h"

enum {
    SPAN_TICK_MS = 250,  /* Interval of repeated messages. */
    SPAN_VOTE_MS = 2000, /* The home aborts a span whose votes take longer. */
    SPAN_READ_MS = 1000, /* A read that has waited so long for a decision gets LEASE_PAUSED. */
    SPAN_FORGET_MAX = 512, /* Decisions in one SPAN_FORGET. */
    SPAN_HINTS = 1024,     /* Of the cells of names that lie against the map. */
    SPAN_HINT_WAYS = 8,    /* Places for the hints with the same remainder of their hashes. */
    SPAN_STREAKS = 1024,   /* Requests whose refusals are counted at a time. */
    SPAN_WHY_MAX = 512,    /* Bytes of the reason for which a cell can't be reached. */
};

/* Bytes that belong to the struct that has them. */
struct owned {
    uint8_t *data;
    size_t size, capacity;
};

/* A cell of a span.  The home is the first. */
struct voter {
    uint64_t cell;
    uint64_t reservation; /* 0: it has none, or needs no further order. */
    struct owned prepare; /* The message. */
    struct owned vote;    /* Empty: it hasn't voted. */
};

enum span_phase {
    SPAN_OPENING = 1, /* Its LEASE_CMD_SPAN isn't applied yet. */
    SPAN_OPEN,
    SPAN_DECIDING,  /* Its DECIDE is queued. */
    SPAN_COMMITTED, /* It has a decision, which not all parties have applied. */
};

/* Why a span is aborted without an outcome. */
struct span_doom {
    enum lease_pause pause;       /* LEASE_PAUSE_NONE: it may still commit. */
    enum service_outcome outcome; /* Not SERVICE_DONE: the client gets this instead. */
    uint64_t cell;                /* LEASE_PAUSE_SILENT: which one. */
};

/* A span of which this cell is the home. */
struct home_span {
    struct hash_link by_id;
    struct list at; /* In spans.all. */
    struct span_id id;
    enum span_phase phase;
    struct span_doom doom;
    struct span_rank rank;
    struct pending asker; /* `op` 0: no client waits. */
    bool prepared;        /* PREPARE was sent. */
    bool succeeded;       /* From DECIDING on. */
    uint64_t since_ms;    /* Of its creation, of the first PREPARE, or of the first COMMIT. */
    struct span_layout layout;
    struct owned outline;
    uint32_t count;
    struct voter voters[];
};

struct other_cell {
    uint64_t id; /* 0: the entry is free. */
    bool answers;
    bool refuses;
    uint32_t pings;         /* Since it has last answered. */
    uint64_t failed_ms;     /* When `why` was set. */
    uint64_t ping_ms;       /* No PING is sent before this time. */
    char why[SPAN_WHY_MAX]; /* It doesn't answer; "": it wasn't asked before. */
};

struct name_hint {
    uint64_t name_hash, cell;
    uint64_t set_ms;
};

/* Refusals of one request in a row. */
struct streak {
    struct span_rank rank;
    uint64_t last_ms;
    uint32_t count;
};

/* The request that has precedence in this cell. */
struct favourite {
    struct span_rank rank;
    uint64_t until_ms;
    struct owned names; /* `count` structs span_name, then their paths. */
    uint32_t count;
};

struct spans {
    uint64_t numbers; /* The last number given to a span. */
    struct hash_table by_id;
    struct list all;
    uint64_t
        forgotten[SPAN_FORGET_MAX]; /* Numbers of decisions that all parties have applied. */
    uint32_t forgotten_count;

    uint64_t tick_ms;
    uint64_t seen_number; /* The highest number of a reservation at the last tick. */
    uint64_t old_number;  /* The same for the tick before, so those up to it are overdue. */

    struct other_cell cells[GROUP_CELLS_MAX];
    struct name_hint hints[SPAN_HINTS];
    struct service_relay *relays;
    uint32_t relays_count;
    size_t relays_capacity;

    struct streak streaks[SPAN_STREAKS];
    uint64_t streaks_until_ms; /* All streaks are over at this time. */
    struct favourite favourite;

    struct list parked;
    uint32_t parked_count;
    bool parked_due; /* A reservation has ended, so look at them again. */
    uint64_t parked_wake_ms;
};

static inline struct bytes owned_bytes(struct owned owned)
{
    return bytes_of(owned.data, owned.size);
}

/* ------------------------------------------------------------------ spans.c */

/* Replaces the bytes with room for so many.  Set `size` when they are written. */
struct writer owned_begin(struct service *s, struct owned *owned, size_t capacity);
void owned_copy(struct service *s, struct owned *owned, struct bytes bytes);
void owned_free(struct service *s, struct owned *owned);

/* The message as bytes, until service_advance(). */
struct bytes span_keep(struct service *s, const struct span_message *message);

/* Queues a command for which no client waits, and which waits for no cache.  False: the queue
 * is full. */
bool span_queue(struct service *s, struct lease_command command);
bool span_queue_step(struct service *s, const struct span_message *message);

/* Would the share need space that the cell lacks?  SERVICE_DONE if not. */
enum service_outcome span_shortage(const struct service *s, const struct lease_command *share);

/* LEASE_PAUSE_UNDECIDED if the reservation in the way is overdue; else the place's own. */
enum lease_pause span_pause_of(const struct service *s, const struct lease_placement *place);

/* ------------------------------------------------------------------- home.c */

struct home_span *home_add(struct service *s, struct span_id id, uint32_t voters);
void home_remove(struct service *s, struct home_span *span);
void home_prepare(struct service *s, struct home_span *span);
void home_receive(struct service *s, const struct span_message *m); /* VOTE, ASK, DONE. */
void home_decided(struct service *s, const struct lease_at *at, const struct span_message *m,
                  const struct lease_result *result);
void home_give_up_on(struct service *s, uint64_t cell);
void home_tick(struct service *s);
void home_begin(struct service *s);
void home_lost(struct service *s);

/* -------------------------------------------------------------- decisions.c */

void decisions_send_order(struct service *s, const struct home_span *span,
                          const struct voter *voter, enum span_step step, bool succeeded);

/* Answers the VOTE or ASK for a span that is over, or decided. */
void decisions_answer(struct service *s, const struct span_message *m);

/* Send COMMIT to the parties that haven't applied it, and note that one has.  Both remove the
 * span if none is left. */
void decisions_deliver(struct service *s, struct home_span *span);
void decisions_done(struct service *s, struct home_span *span, struct voter *party);

void decisions_flush(struct service *s); /* Queues FORGET for the removed ones. */
void decisions_begin(struct service *s);

/* ------------------------------------------------------------ participant.c */

void participant_prepare(struct service *s, const struct span_message *m);
void participant_take(struct service *s, struct group_ticket ticket);
void participant_vote(struct service *s, const struct lease_command *command,
                      const struct lease_result *result);
void participant_tick(struct service *s);

/* ------------------------------------------------------------------ cells.c */

/* Sets `from`.  Sends nothing to a cell that the map doesn't have. */
void cells_send(struct service *s, struct span_message message);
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
void cells_follow(struct service *s, const struct span_vote *vote);

/* ------------------------------------------------------------- precedence.c */

/* The same for each attempt of a request. */
uint64_t precedence_key(const struct service *s, uint64_t client,
                        const struct lease_command *command);
struct span_rank precedence_rank(const struct service *s, uint64_t key);

/* False: a request of a better rank has one of the names.  Otherwise this one gets precedence,
 * if its rank allows that. */
bool precedence_admits(struct service *s, struct span_rank rank, const struct span_name *names,
                       uint32_t count);
bool precedence_admits_command(struct service *s, struct span_rank rank,
                               const struct lease_command *command);

/* Counts a refusal, and sets the reply's directions and backoff. */
void precedence_refuse(struct service *s, uint64_t key, enum lease_pause pause,
                       struct service_reply *reply);
void precedence_served(struct service *s, uint64_t key);

/* ----------------------------------------------------------------- parked.c */

void parked_forget(struct service *s);
void parked_lost(struct service *s);

#endif
