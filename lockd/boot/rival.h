/* SPDX-License-Identifier: Apache-2.0
 *
 * rival.h -- finds a master that still serves the cell that is about to be recovered or restored.
 *
 * The new cell would grant the same locks.  The answers aren't authenticated, so they can only stop
 * a command, or a cell in its first minute (lockd/loop/rival.c).  The operator can then remove that
 * address from the configuration.
 */
#ifndef LOCKD_BOOT_RIVAL_H
#define LOCKD_BOOT_RIVAL_H

#include "lockd/config/config.h"

struct rival {
    const char *address; /* Borrowed from the configuration; NULL: no master has answered. */
    bool is_alone;       /* It is its cell's only member, as after a recovery or a restore. */
};

/* Asks all other addresses in "peers", each for up to a second.  Replicas before 0.5.0 don't
 * answer. */
struct rival rival_find(const struct config *config);

#endif
