/* SPDX-License-Identifier: Apache-2.0
 *
 * pace.h -- how many chosen entries a turn applies.
 *
 * A turn stops applying when its entries have done `config.turn_work` units of work, or when
 * tables.h allows no more changes.  The replica is *behind* while chosen entries are left.
 */
#ifndef LOCKD_CORE_REPLICA_PACE_H
#define LOCKD_CORE_REPLICA_PACE_H

#include "lockd/core/base/core.h"

/* Applies one entry.  False: it is malformed. */
typedef bool pace_step(struct service *s, const struct paxos_entry *entry);

/* Applies the first of the chosen entries, and defers the others. */
void pace_apply(struct service *s, const struct paxos_ready *ready, pace_step *apply);
bool pace_is_behind(const struct service *s);

/* Must another turn follow at once?  Call after the turn's part of a checkpoint. */
bool pace_wants_turn(const struct service *s);

/* The newest confirmed round whose reads the state is new enough to answer. */
uint64_t pace_confirmed(const struct service *s);

/* The state has all that was acknowledged before this time; 0: no such time is known. */
uint64_t pace_as_of_ms(const struct service *s);

void pace_init(struct service *s);
void pace_free(struct service *s);

#endif
