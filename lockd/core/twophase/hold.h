/* SPDX-License-Identifier: Apache-2.0
 *
 * hold.h -- the query GROUP_HOLD: a master briefly starts no cross-cell transaction and no
 * migration, so that a backup finds a moment at which none is under way in any cell.
 *
 * A hold exists only in the master's memory, and expires by itself.  It makes such a moment likely,
 * but the backup's consistency doesn't depend on it; see lockd/mover/cut.h.
 */
#ifndef LOCKD_CORE_TWOPHASE_HOLD_H
#define LOCKD_CORE_TWOPHASE_HOLD_H

#include "lockd/core/base/core.h"

/* Executes the query, once a majority has confirmed this master.  Encodes a report
 * with a struct group_activity.  A query for the cell 0 holds nothing. */
void hold_answer(struct service *s, const struct group_order *query, struct writer *w);

bool hold_pauses_transactions(const struct service *s);

/* Answers a mover's request with LEASE_PAUSED and returns true, if its order would start a
 * migration during a hold.  Movers of all releases repeat such an order. */
bool hold_pauses_order(struct service *s, const struct wire_request *request,
                       enum group_step step);

#endif
