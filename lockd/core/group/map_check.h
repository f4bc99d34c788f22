/* SPDX-License-Identifier: Apache-2.0
 *
 * map_check.h -- finds out whether the group has given this cell up.
 *
 * `lockctl group remove --lost` changes the shard map without the lost cell.  If that cell comes
 * back, its own map still lists it.  So a member's master regularly reads the maps of all other
 * members, and logs GROUP_GIVE_UP when it finds a newer map without this cell.
 *
 * The maps are read as a client reads the file .group.  Every release answers such a read from any
 * client, and so does a follower, or a master that lacks standing.  The shell passes on only the
 * answers of a cell that has the id in this cell's map.
 *
 * GROUP_GIVE_UP needs format level 10.  Below that level, each new master has to find the newer map
 * again.
 */
#ifndef LOCKD_CORE_GROUP_MAP_CHECK_H
#define LOCKD_CORE_GROUP_MAP_CHECK_H

#include "lockd/core/base/core.h"

/* Returns true if this replica has read a map that gives its cell up. */
bool map_check_is_excluded(const struct service *s);

/* Call once in each turn.  Returns the value for `reads_maps` of struct service_output. */
bool map_check_tick(struct service *s);
uint64_t map_check_wake_ms(const struct service *s);

void map_check_init(struct service *s);
void map_check_free(struct service *s);

#endif
