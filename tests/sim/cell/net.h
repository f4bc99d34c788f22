/* SPDX-License-Identifier: Apache-2.0
 *
 * net.h -- the network between replicas.
 *
 * Messages are sent as real frames, encoded by the sender and decoded by the receiver.  A
 * link is one direction between two replicas, and fails independently of the other one:
 *
 *     cut      new frames are lost
 *     clogged  new frames wait
 *     slow     frames take longer
 *     reset    frames in flight are lost
 */
#ifndef TESTS_SIM_CELL_NET_H
#define TESTS_SIM_CELL_NET_H

#include "paxos/codec.h"
#include "tests/sim/world/world.h"

struct link {
    bool cut;
    uint64_t clogged_until_us;
    uint64_t slower_us;  /* Added to every delay. */
    uint64_t resets;     /* Counts them.  Frames sent before the last reset are lost. */
    uint64_t last_at_us; /* When the newest frame arrives.  Later frames don't overtake it. */
};

struct net {
    struct rng rng;
    struct link links[PLAN_REPLICAS_MAX][PLAN_REPLICAS_MAX]; /* [from][to], by index. */
    struct paxos_decoded *decoded;                           /* The frame being delivered. */
};

void net_start(struct world *w);
void net_stop(struct world *w);

/* Sends a copy of the message to replica message->to. */
void net_send(struct world *w, const struct paxos_message *message);

/* Loses all that is in flight on the link. */
void net_reset(struct world *w, uint32_t from, uint32_t to);

/* Repairs all links. */
void net_heal(struct world *w);

/* Draws a delay from the range of the plan. */
uint64_t net_delay_us(struct world *w, struct rng *rng);

#endif
