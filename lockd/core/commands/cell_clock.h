/* SPDX-License-Identifier: Apache-2.0
 *
 * cell_clock.h -- the master advances the cell's clock while files may expire.
 *
 * lease/state/timer.h explains what the clock is for.
 */
#ifndef LOCKD_CORE_COMMANDS_CELL_CLOCK_H
#define LOCKD_CORE_COMMANDS_CELL_CLOCK_H

#include "lockd/core/base/core.h"

/* Do all members support timers?  A restored cell begins without knowing that, but may have
 * files that expire. */
bool clock_is_known(const struct service *s);

/* Call when this replica begins to serve as master. */
void clock_begin(struct service *s);

/* Returns a command that advances the clock.  False: it isn't time for one. */
bool clock_due(struct service *s, struct lease_command *ret_command);
void clock_applied(struct service *s);
uint64_t clock_wake_ms(const struct service *s);

#endif
