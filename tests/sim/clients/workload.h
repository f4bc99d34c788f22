/* SPDX-License-Identifier: Apache-2.0
 *
 * workload.h -- clients without sessions, and the history of their requests.
 *
 * Each client has one connection, with one or more requests outstanding on it.  On `not_master`
 * it connects to the master that the reply names.  At a request's timeout, the outcome is
 * unknown and the client connects to another replica.  It never retries a request.
 *
 * All clients share a few names.  Every write has unique content, and every command's principal
 * is the number of its op.  So each entry of the log belongs to exactly one op of the history.
 */
#ifndef TESTS_SIM_CLIENTS_WORKLOAD_H
#define TESTS_SIM_CLIENTS_WORKLOAD_H

#include "lockd/core/service.h"
#include "tests/sim/world/world.h"
#include "tools/check/history.h"

struct workload;

void workload_start(struct world *w);
void workload_stop(struct world *w);

/* A replica answers a request. */
void workload_reply(struct world *w, struct replica *r, const struct service_reply *reply);

/* The op that a command's principal names; 0 if it is not that of a client here. */
uint32_t workload_op_of(struct bytes principal);

/* Until then, requests to this replica and its answers are lost. */
void workload_cut(struct world *w, uint32_t replica, uint64_t until_us);

uint64_t workload_cut_until_us(const struct world *w, uint32_t replica);

/* One client sends many writes at once to this replica. */
void workload_burst(struct world *w, uint32_t replica);

/* Until then some clients read from this replica, and others write to the rest,
 * as fast as they can. */
void workload_rush(struct world *w, uint32_t replica, uint64_t until_us);

/* Clients begin nothing more.  Have all ops ended? */
void workload_quiesce(struct world *w);
bool workload_ended(const struct world *w);

/* Ops answered with "done" since the faults ended. */
uint32_t workload_done_since_heal(const struct world *w);

struct workload_counts {
    uint32_t ops, answered, failed, unknown;
};

struct workload_counts workload_counts(const struct world *w);
struct history *workload_history(struct world *w);

#endif
