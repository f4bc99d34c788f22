/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase.h -- what the replicated state knows about transactions between cells.
 *
 * A *reservation* holds one cell's share of a span from its vote to the decision.  It keeps the
 * share's names as they were checked, so the share can't be refused any more.  Two names are
 * *related* if they are equal, or one lies below the other.  While a name is reserved:
 *
 *     a write of a related name               gets LEASE_PAUSED
 *     a command on its lock                   the same; nor is the lock granted to a waiter
 *     a read of a related name in the log     the same, if the share may write the name
 *     the node and its directories            stay, even if they are abandoned or have expired
 *     another reservation of the name         gets LEASE_PAUSED while a grant or deletion waits
 *
 * A holder's session may end nevertheless.  Then reads wait as if the share wrote all its
 * names.  The growth that a share may cause counts against quotas and limits meanwhile.
 *
 * A *decision* is a committed span that participants may not have applied yet.  Only the home
 * has it.  A span that has neither a decision nor a master that drives it is aborted.
 */
#ifndef LEASE_TWOPHASE_TWOPHASE_H
#define LEASE_TWOPHASE_TWOPHASE_H

#include "lease/twophase/message.h"

enum {
    TWOPHASE_RESERVATIONS_MAX = 4096,               /* Of a cell, at a time. */
    TWOPHASE_RESERVED_BYTES_MAX = 64 * 1024 * 1024, /* Their shares together. */
    TWOPHASE_DECISIONS_MAX = 65536,
};

/* Byte strings are borrowed until the next change. */
struct lease_reservation {
    uint64_t number;
    struct twophase_id id;
    bool is_coordinator;      /* This cell is the span's home. */
    struct bytes coordinator; /* The name of the home cell. */
    struct bytes principal;
    struct bytes label;
    uint64_t session;   /* The client's at this cell; 0: none. */
    uint64_t request;   /* At home: the request id in that session. */
    uint64_t wall_ms;   /* When it was made; for display only. */
    struct bytes share; /* See struct lease_txn_reader. */
    uint32_t names;     /* How many lease_reserved_name() has. */
};

struct lease_reserved_name {
    struct bytes path;
    bool written; /* The share may change the node; otherwise it only reads it. */
};

struct lease_decision {
    uint64_t number; /* That of the home's reservation. */
    struct twophase_id id;
    bool succeeded;
    uint32_t count;
    const struct twophase_participant *participants; /* Borrowed until the next change. */
};

struct lease_twophase_counts {
    uint64_t reservations, decisions;
};

struct lease_twophase_counts lease_twophase_counts(const struct lease_state *l);

/* The one with the lowest number above `after`, so the oldest comes first.  False: none. */
bool lease_reservation_next(const struct lease_state *l, uint64_t after,
                            struct lease_reservation *ret_reservation);
bool lease_decision_next(const struct lease_state *l, uint64_t after,
                         struct lease_decision *ret_decision);
bool lease_decision_find(const struct lease_state *l, struct twophase_id id,
                         struct lease_decision *ret_decision);

/* The name `index`, from 0, of the reservation with this number.  Each name occurs once. */
struct lease_reserved_name lease_reserved_name(const struct lease_state *l, uint64_t number,
                                               uint32_t index);

/* How a request uses a name. */
enum twophase_use {
    TWOPHASE_READS = 1,
    TWOPHASE_LOCKS, /* It takes, frees or tests the lock, or opens or closes the node. */
    TWOPHASE_WRITES,
};

struct twophase_name {
    struct bytes path;
    enum twophase_use use;
};

enum { TWOPHASE_NAMES_MAX = 2 * LEASE_TXN_MAX }; /* Each operation may have a guard. */

/* Returns how many names the command uses; some may occur twice. */
uint32_t lease_names_of(const struct lease_command *command,
                        struct twophase_name ret_names[TWOPHASE_NAMES_MAX]);

/* Are they all valid paths with placed top-level names?  Only those can be reserved. */
bool lease_share_is_sharded(const struct lease_command *share);

/* The number of a reservation that forbids this use of the path, or one of the command's names;
 * 0: none does. */
uint64_t lease_reserved(const struct lease_state *l, struct bytes path, enum twophase_use use);
uint64_t lease_reserved_against(const struct lease_state *l,
                                const struct lease_command *command);

/* Is a related name reserved?  Then the node may change without a forecast, when the
 * reservation ends. */
bool lease_reserved_near(const struct lease_state *l, struct bytes path);

#endif
