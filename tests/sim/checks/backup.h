/* SPDX-License-Identifier: Apache-2.0
 *
 * backup.h -- the operator fetches a backup from the master, piece by piece.  It must be the state
 * of its slot.  An old client gets a wrapper, which must be a valid state and contain the true one.
 */
#ifndef TESTS_SIM_CHECKS_BACKUP_H
#define TESTS_SIM_CHECKS_BACKUP_H

#include "tests/sim/cell/replica.h"

/* `max_level` is as in `cell.backup`.  Gives up if the master offers no snapshot for some time. */
void backup_play(struct world *w, uint8_t max_level);
void backup_reply(struct world *w, const struct service_reply *reply);

#endif
