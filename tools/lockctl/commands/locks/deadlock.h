/* SPDX-License-Identifier: Apache-2.0
 *
 * deadlock.h -- finds sessions that wait for each other in a cycle.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_LOCKS_DEADLOCK_H
#define TOOLS_LOCKCTL_COMMANDS_LOCKS_DEADLOCK_H

#include "tools/lockctl/lockctl.h"

/* Prints the cycles among the locks that the user may read.  Returns EXIT_CONFLICT if there are
 * any. */
enum exit_code deadlock_print(const struct lockctl *ctl);

#endif
