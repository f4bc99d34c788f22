/* SPDX-License-Identifier: Apache-2.0
 *
 * map_check.h -- finds out whether the group has given this cell up.
 *
 * `lockctl group remove --lost` changes the shard map without the lost cell.  If that cell comes
 * back, its own map still lists it.  So a member's master regularly reads the maps of all other
 * members, and logs GROUP_GIVE_UP when it finds a newer map without this cell.
 *
 * After a start or a long outage, the master also holds its clients back until all other cells
 * have answered and the steward has copied the root cell's ACLs, or for at most
 * SERVICE_MAP_READ_MS.  An ordinary fail-over doesn't wait.
 *
 * The maps are read as a client reads the file .group.  Every release answers such a read, and so
 * does a follower, or a master that is still waiting for maps itself.  A message between masters
 * would need an answer to a cell that the map no longer lists.  A replica answers this read only
 * from a state that is at most 2 s old, so a member's master confirms its mastership at least every
 * 500 ms, whatever heartbeat_ms is.
 *
 * GROUP_GIVE_UP needs format level 10.  Below that level, each new master has to find the newer map
 * again.
 */
#ifndef LOCKD_CORE_MAP_CHECK_H
#define LOCKD_CORE_MAP_CHECK_H

#include "lockd/core/core.h"

/* Call after each event that may have changed the mastership. */
void map_check_update(struct service *s, const struct paxos_status *status);

/* Returns true if this replica is master, but must not serve clients or expire sessions yet. */
bool map_check_holds_back(const struct service *s);

/* Returns true if the request must be refused, because the master holds its clients back. */
bool map_check_refuses(const struct service *s, const struct service_request *request);

/* Call in each turn before paxos_ready().  If heartbeats are rare, asks for more confirmation
 * rounds, so that an idle cell doesn't look like one without a master. */
void map_check_confirm(struct service *s);

/* Call once in each turn.  Returns the value for `map_round` of struct service_output. */
uint32_t map_check_tick(struct service *s);
uint64_t map_check_wake_ms(const struct service *s);

void map_check_init(struct service *s);
void map_check_free(struct service *s);

#endif
