/* SPDX-License-Identifier: Apache-2.0
 *
 * invariants.h -- shared by invariants.c and invariants_lock.c, which implement lease_check().
 */
#ifndef LEASE_STATE_INVARIANTS_H
#define LEASE_STATE_INVARIANTS_H

#include "lease/state/history.h"
#include "lease/state/lock.h"
#include "lease/state/opener.h"
#include "lease/state/outcome.h"
#include "lease/state/quota.h"
#include "lease/state/session.h"
#include "lease/state/timer.h"

/* Totals over all records, which lease_check() compares with the counters. */
struct sums {
    uint64_t digest;
    uint64_t nodes;
    uint64_t content_bytes;
    uint64_t memory_bytes;
    uint64_t dirty;
    uint64_t dirty_bytes;
    uint64_t sessions;
    uint64_t caching;
    uint64_t claims; /* Claim records. */
    uint64_t held;   /* Holders, as the locks count them. */
    uint64_t delayed;
    uint64_t waiting;
    uint64_t held_locks;
    uint64_t awaited_locks;
    uint64_t results; /* Outcome records. */
    uint64_t outcomes_of_sessions;
    uint64_t results_bytes; /* Of transactions. */
    uint64_t results_of_sessions;
    uint64_t opens; /* Opener records. Sessions and nodes count them below. */
    uint64_t openers_of_sessions;
    uint64_t openers_of_nodes;
    uint64_t history_bytes;
    uint64_t timed; /* Nodes, then timer records. */
    uint64_t timers;
    uint64_t limited; /* Directories, then their quota records. */
    uint64_t quotas;
    uint64_t owned_quotas; /* Those of principals. */
    struct usage owned;    /* Of all nodes with an owner. */
};

void check_lock(const struct lease_state *l, const struct node *node, struct sums *sums);
uint64_t check_caching(const struct lease_state *l); /* Returns their number. */
void check_session(const struct lease_state *l, const struct session *session,
                   struct sums *sums);
void check_claim(const struct lease_state *l, const struct claim *claim, struct sums *sums);
void check_outcome(const struct lease_state *l, struct outcome *outcome, struct sums *sums);
void check_openers(const struct lease_state *l, const struct node *node, struct sums *sums);
void check_opener(const struct lease_state *l, const struct opener *opener, struct sums *sums);
void check_history(const struct lease_state *l);
void check_chunk(const struct lease_state *l, const struct chunk *chunk, struct sums *sums);

#endif
