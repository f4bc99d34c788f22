/* SPDX-License-Identifier: Apache-2.0
 *
 * cell_rows.h -- the replicas of a cell, for a table with a row for each.
 */
#ifndef TOOLS_LOCKCTL_CLIENT_CELL_ROWS_H
#define TOOLS_LOCKCTL_CLIENT_CELL_ROWS_H

#include "tools/lockctl/client/cell_status.h"

enum { CELL_ROWS_MAX = 2 * CELL_ENDPOINTS_MAX };

struct cell_row {
    uint64_t replica; /* 0: not known. */
    char endpoint[CELL_ADDRESS_MAX];
    /* What the replica itself reports; NULL: nothing, for the reason in `trouble`. */
    const struct wire_status *status;
    const struct wire_member *member; /* What the master reports of it; NULL: nothing. */
    char trouble[CELL_WHY_MAX];
};

/* Lists endpoints in their order, each replica once, and then members without an endpoint.
 * The rows borrow from `s`.  Returns how many they are. */
size_t cell_rows_list(const struct cell_status *s, const struct cell *cell,
                      struct cell_row ret_rows[CELL_ROWS_MAX]);

/* The replica's role or, if it has no state or no vote yet, a word for that.  The row must have
 * a status. */
struct bytes cell_row_role(const struct cell_row *row);

#endif
