/* SPDX-License-Identifier: Apache-2.0
 *
 * reservations.h -- the part of `lockctl status` about transactions between cells.
 *
 * A status only counts the reservations.  Their names and clients are in the overview, which
 * shows each principal what it may read.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_RESERVATIONS_H
#define TOOLS_LOCKCTL_COMMANDS_RESERVATIONS_H

#include "tools/lockctl/client/admin_request.h"

#include <jansson.h>

/* Prints the lines for the summary of a cell; none if it has no reservation or decision. */
void reservations_print_counts(const struct wire_status *status);

/* These request the list from the master, or without one from the replica that has applied
 * most, unless its status has no reservation.  `a` must have a status. */
void reservations_print(struct admin_request *a);
json_t *reservations_json(struct admin_request *a); /* A new array; NULL: there is none. */

#endif
