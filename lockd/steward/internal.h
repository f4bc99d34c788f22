/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the state of the steward, and the interfaces between its files.
 *
 *     steward.c     the mastership, the tick, and calls with their timeouts
 *     questions.c   asks the other cells whether this one is a member
 *     stalls.c      detects abandoned work
 *     finish.c      runs the mover; takes a cell out of a change that has left it behind
 *     acls.c        schedules the passes of acl_sync.h
 *     endpoints.c   computes this cell's endpoints from its members' addresses
 */
#ifndef LOCKD_STEWARD_INTERNAL_H
#define LOCKD_STEWARD_INTERNAL_H

#include "lease/group/group.h"
#include "lockd/steward/endpoints.h"
#include "lockd/steward/steward.h"
#include "paxos/base/rng.h"

enum {
    STEWARD_TEXT_MAX = 256,
    POLLS_MAX = 2 * GROUP_CELLS_MAX, /* The cells of the map in force, and of a sealed map. */
};

struct call;

/* Receives the content of the answer.  It is empty after a refusal or a timeout. */
typedef void call_ended(struct steward *s, struct call *call, struct bytes content);

struct call {
    uint32_t number; /* 0: no answer is awaited. */
    uint64_t deadline_ms;
    bool refused; /* The cell has refused the latest call. */
    call_ended *ended;
};

/* What the steward knows about another cell of the map. */
struct poll {
    struct call call; /* Must be the first member. */
    uint64_t cell;
    uint64_t again_ms;
    uint64_t change; /* The epoch of the change that has sealed the cell; 0: none, or unknown. */
    uint64_t asked_ms; /* Of the latest question. */
    bool asks_next;    /* That question is for the map with which the cell is sealed. */
    bool said_yes;
    uint64_t yes_asked_ms; /* With `said_yes`: when that question was asked. */
};

/* Unfinished work, and since when it has looked the same. */
struct stall {
    uint64_t work; /* 0: there is none. */
    uint64_t since_ms;
};

/* The state that ends with a mastership. */
struct term {
    uint64_t epoch; /* 0: the steward is idle. */

    struct poll polls[POLLS_MAX]; /* In the order of the maps. */
    uint32_t polls_count;
    bool polls_are_complete; /* This is a member, and the polls cover both of its maps. */
    struct stall change, migration;
    uint64_t change_patience_ms;
    uint64_t map_epoch; /* The epoch of the map in force at the previous tick. */
    uint64_t own_seal_epoch; /* Of the map with which this cell last sealed itself; 0: none. */

    struct mover *mover; /* NULL while none runs. */
    struct call mover_call;
    uint64_t mover_at_ms; /* When the mover continues or, if there is none, the next may start. */
    char failure[STEWARD_TEXT_MAX]; /* The last logged reason for which a mover has stopped. */

    struct acl_sync *acls; /* NULL until the first pass. */
    struct call acls_call;
    bool acls_in_pass, acls_were_equal;
    uint64_t acls_at_ms; /* When the pass continues, or the next begins. */
};

struct steward {
    struct service *service;
    struct steward_host host;
    uint64_t now_ms, wall_ms, tick_ms;
    struct rng rng;
    uint32_t calls;
    uint64_t cell;
    uint32_t level;
    struct term term;
    struct endpoints endpoints;

    /* As of the latest tick: this cell's report, and the next map if the cell is sealed.  Both
     * point into `report_bytes`. */
    struct group_report report;
    struct group_map next_map;
    uint8_t report_bytes[GROUP_MESSAGE_MAX];
    uint8_t order_bytes[GROUP_MESSAGE_MAX];
    uint8_t goal_endpoints[GROUP_ENDPOINTS_MAX];
};

/* ---------------------------------------------------------------- steward.c */

/* Sends an order to a cell, which may be the steward's own.  `ended` is called exactly once, unless
 * the mastership ends first. */
void steward_call(struct steward *s, struct call *call, const struct group_cell *to,
                  const struct group_order *order, call_ended *ended);

/* -------------------------------------------------------------- questions.c */

void questions_tick(struct steward *s);

/* ----------------------------------------------------------------- stalls.c */

void stalls_tick(struct steward *s);

/* Returns the epoch of the map of an abandoned change, or 0 if there is none. */
uint64_t stalls_abandoned_change(const struct steward *s);
bool stalls_has_abandoned_migration(const struct steward *s);

/* ----------------------------------------------------------------- finish.c */

void finish_tick(struct steward *s);
void finish_run(struct steward *s);
uint64_t finish_wake_ms(const struct steward *s);

/* Returns true if the group may have ended this cell's map change without it. */
bool finish_may_be_left_behind(const struct steward *s);

/* Ends the change in this cell if `text`, the map in force in another cell, proves that. */
void finish_take_map(struct steward *s, struct bytes text);

/* ------------------------------------------------------------------- acls.c */

void acls_run(struct steward *s);
uint64_t acls_wake_ms(const struct steward *s);

#endif
