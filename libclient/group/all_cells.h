/* SPDX-License-Identifier: Apache-2.0
 *
 * all_cells.h -- calls that involve all cells of a group.
 *
 * Such a call first goes to one cell, like any other.  If the cell is in a group, one of these
 * functions takes over the call, and reports its result after the other cells have been contacted.
 * This also works for a client that doesn't know of the group yet, or of its newest cell.
 */
#ifndef LIBCLIENT_GROUP_ALL_CELLS_H
#define LIBCLIENT_GROUP_ALL_CELLS_H

#include "libclient/engine/call.h"

/* If the call lists the root directory, ends the call and builds its answer from the lists of
 * all cells.  Returns false for any other call. */
bool root_list_take_over(struct call *c, uint64_t now_ms, const struct wire_reply *reply);

/* Takes over a call that lists all locks: ends the call, and builds its answer by asking the cells
 * one after the other.  Returns false for any other call. */
bool lock_list_take_over(struct call *c, uint64_t now_ms, const struct wire_reply *reply);
/* Call before a request for the list of all locks begins.  Splits its page cursor into the
 * index of a cell and that cell's own cursor. */
void lock_list_split_cursor(struct call *c);

/* Every cell has a copy of the ACLs and of the root directory.  If the call has changed one of
 * these nodes, this function ends the call, starts updating the other cells' copies, and returns
 * true.  Otherwise it returns false.  The caller must already have stored the reply in the call's
 * `answer`. */
bool acl_copies_take_over(struct call *c, uint64_t now_ms, const struct wire_reply *reply);

#endif
