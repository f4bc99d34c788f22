/* SPDX-License-Identifier: Apache-2.0
 *
 * follow.h -- finds the cell of a group that has a name, for subcommands that use the protocol
 * itself.  liblockd does that for the others.
 */
#ifndef TOOLS_LOCKCTL_CLIENT_FOLLOW_H
#define TOOLS_LOCKCTL_CLIENT_FOLLOW_H

#include "tools/lockctl/client/admin_request.h"

/* Call it when `a->cell_status` has a master that is in a group.  Replaces `a->cell` and its
 * status by those of the cell that has `a->name`.  If none is found for now, the status has no
 * master. */
void follow_name(struct admin_request *a, uint64_t deadline_ms);

/* Reads the map from the master in `a->cell_status`.  It is valid until the next request. */
bool follow_read_map(struct admin_request *a, uint64_t deadline_ms, struct group_map *ret_map);

#endif
