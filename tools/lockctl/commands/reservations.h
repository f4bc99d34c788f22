/* SPDX-License-Identifier: Apache-2.0
 *
 * reservations.h -- what `lockctl status` shows about cross-cell transactions.
 *
 * A status only counts the reservations.  Their names and clients are in the overview, which
 * shows each principal only what it may read.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_RESERVATIONS_H
#define TOOLS_LOCKCTL_COMMANDS_RESERVATIONS_H

#include "tools/lockctl/client/master.h"

#include <jansson.h>

/* Prints the lines for the summary of a cell, unless the cell has no reservation or
 * decision. */
void reservations_print_counts(const struct wire_status *status);

/* Both functions request the list of reservations from the master or, without a master, from
 * the replica that has applied the most.  They request nothing if that replica's status has no
 * reservation.  `m` must have a status. */
void reservations_print(struct master *m);
json_t *reservations_json(struct master *m); /* Returns a new array, or NULL. */

#endif
