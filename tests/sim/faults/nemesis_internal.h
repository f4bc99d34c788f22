/* SPDX-License-Identifier: Apache-2.0
 *
 * Shared by the sources of the nemesis.
 */
#ifndef TESTS_SIM_FAULTS_NEMESIS_INTERNAL_H
#define TESTS_SIM_FAULTS_NEMESIS_INTERNAL_H

#include "tests/sim/cell/replica.h"
#include "tests/sim/faults/nemesis.h"

enum { MS = 1000 };

static inline uint64_t between_ms(struct world *w, uint64_t low, uint64_t high)
{
    return rng_between(&w->chance, low * MS, high * MS);
}

static inline uint32_t nemesis_random_index(struct world *w)
{
    return (uint32_t)rng_below(&w->chance, w->plan.replicas);
}

/* Mostly the master, where faults have the most effect. */
struct replica *nemesis_victim(struct world *w);

/* Reports to all others that the replica's peer port refuses connections. */
void nemesis_report_gone(struct world *w, const struct replica *gone);

/* ----------------------------------------------------------- nemesis_net.c */

/* Cut the links between a replica and all others. */
void nemesis_cut_off(struct world *w, uint32_t index, uint64_t for_us);
void nemesis_cut_directions(struct world *w, uint32_t index, bool in, bool out,
                            uint64_t for_us);
void nemesis_cut_for_good(struct world *w, uint32_t index, bool in, bool out);

void nemesis_cut_link(struct world *w, uint32_t from, uint32_t to, uint64_t for_us);

/* Event: ends the cut of the link from `a` to `b`. */
void nemesis_on_cut_end(struct world *w, const struct event *event);

void nemesis_cut(struct world *w);
void nemesis_graph(struct world *w);
void nemesis_clog(struct world *w);
void nemesis_reset(struct world *w);
void nemesis_slow(struct world *w);
void nemesis_client_cut(struct world *w);
void nemesis_dumb(struct world *w);

/* ---------------------------------------------------------- nemesis_disk.c */

void nemesis_disk_start(struct world *w);
void nemesis_disk_end(struct world *w);

/* Returns the set of replicas, by bit, that may have lost their state or identity because their
 * store was damaged, and have not recovered yet. */
uint32_t nemesis_disk_damaged(const struct world *w);

/* Do the replicas of `left` have all data, and can damage cost none of them its identity? */
bool nemesis_disk_suffice(const struct world *w, uint32_t left);

/* ---------------------------------------------------------- nemesis_loss.c */

void nemesis_loss_start(struct world *w);

/* Can the cell do without the replicas of this set, a minority?  Only if one of the others has
 * a promise on its disk.  Before that, the founding needs all founders. */
bool nemesis_others_suffice(const struct world *w, uint32_t lost);

/* ------------------------------------------------------- nemesis_session.c */

void nemesis_orphan(struct world *w);
void nemesis_late_keepalives(struct world *w);
void nemesis_bygone(struct world *w);

/* For five replicas without firm leases: the others elect a new master, but the old one keeps
 * one replica, which doesn't learn of the new one. */
void nemesis_schism(struct world *w, const struct replica *master);

#endif
