/* SPDX-License-Identifier: Apache-2.0
 *
 * spread.h -- calls that concern all cells of a group.
 *
 * Such a call first goes to one cell like any other.  If the result has `group_epoch`, one of
 * these functions takes the call's answer, and reports it when the other cells have had their
 * turn.  So this also works for a client that hasn't noticed the group, or its newest cell.
 */
#ifndef LIBCLIENT_GROUP_ALL_CELLS_H
#define LIBCLIENT_GROUP_ALL_CELLS_H

#include "libclient/engine/call.h"

/* listing.c.  If the call lists the root directory, ends it and lists all cells.  False: it is
 * another call. */
bool root_list_take_over(struct call *c, uint64_t now_ms, const struct wire_reply *reply);

/* lock_list.c.  The same for the list of all locks.  Before such a call begins, the index of
 * the cell must be taken out of its cursor. */
bool lock_list_take_over(struct call *c, uint64_t now_ms, const struct wire_reply *reply);
void lock_list_split_cursor(struct call *c);

/* copies.c.  If the call has changed a node of which each cell has a copy, ends it and changes
 * the other copies.  The answer must be filled.  False: it is another call. */
bool acl_copies_take_over(struct call *c, uint64_t now_ms, const struct wire_reply *reply);

#endif
