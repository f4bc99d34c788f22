/* SPDX-License-Identifier: Apache-2.0
 *
 * commands.h -- the subcommands of lockd, which prepare a store instead of running a replica.
 *
 * Each prints its result and the next step to standard output and returns true, or prints the
 * reason for its failure to standard error and returns false.  `file` is the path of the
 * configuration, and is only used in these messages.  Run by the superuser, each leaves the
 * store to its owner; see owner.h.
 */
#ifndef LOCKD_BOOT_COMMANDS_H
#define LOCKD_BOOT_COMMANDS_H

#include "lockd/boot/boot.h"

/* Makes the store of a new replica, for a new cell or, with `join`, for an existing one. */
bool command_init(const struct config *config, const char *file, bool join);

/* Accepts a store that was copied here.  The operator vouches that it is the newest and only
 * copy. */
bool command_adopt(const struct config *config, const char *file);

/* Make a new cell from what is left of a lost one: from this replica's store, but only with
 * `force`, or from a backup. */
bool command_recover(const struct config *config, const char *file, bool force,
                     struct boot_options options);
bool command_restore(const struct config *config, const char *file, const char *backup,
                     struct boot_options options);

#endif
