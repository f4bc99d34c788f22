/* SPDX-License-Identifier: Apache-2.0
 *
 * existing.h -- the plan of a cell whose configurations were written by hand.
 *
 * The configurations that `lockctl setup` then writes mean the same as the originals.  Only the
 * files of `peer_tls` move to where lockd-install(8) puts them, wherever they are named.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_SETUP_EXISTING_H
#define TOOLS_LOCKCTL_COMMANDS_SETUP_EXISTING_H

#include "tools/lockctl/commands/setup/folders.h"

/* Fills the plan and the settings from the configuration of each replica.  `paths` ends with NULL.
 * The administrator is taken from "first_admin", unless the plan has one.  Prints any error. */
enum exit_code existing_read(struct folders *f, char **paths);

#endif
