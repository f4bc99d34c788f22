/* SPDX-License-Identifier: Apache-2.0
 *
 * deadlock.h -- finds sessions that wait for each other in a circle.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_LOCKS_DEADLOCK_H
#define TOOLS_LOCKCTL_COMMANDS_LOCKS_DEADLOCK_H

#include "tools/lockctl/lockctl.h"

/* Prints the circles among the locks that the user may read.  EXIT_CONFLICT: there are some. */
enum exit_code deadlock_print(const struct lockctl *ctl);

#endif
