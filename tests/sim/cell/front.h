/* SPDX-License-Identifier: Apache-2.0
 *
 * front.h -- the one address at which some clients reach a cell: a load balancer, or a port that
 * is mapped to one replica.  Those clients can't reach the addresses that the replicas advertise.
 */
#ifndef TESTS_SIM_CELL_FRONT_H
#define TESTS_SIM_CELL_FRONT_H

#include "tests/sim/cell/replica.h"

/* Returns the replica that gets the next connection.  `turn` starts at 0 and belongs to the
 * front.  A balancer passes over replicas whose process is down.  Both kinds pass over replicas
 * that never recover, or their clients could make no progress. */
static inline uint32_t front_choose(struct world *w, const struct plan_front *front,
                                    uint32_t *turn)
{
    /* A founder that was lost before it reported its level keeps the cell at the lowest one.
     * Such a cell can't forward, so in the end its operator points the front at the master. */
    const struct replica *master = replica_master(w);
    if (w->healed && master != NULL && !master->view.supported) {
        return master->index;
    }
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        *turn += front->balances;
        const uint64_t skipped = *turn + (front->balances ? 0 : i);
        const uint32_t index = (uint32_t)((w->seed + skipped) % w->plan.replicas);
        if (!world_hurt(w, index) && (!front->balances || replica_is_up(w->replicas[index]))) {
            return index;
        }
    }
    return 0;
}

#endif
