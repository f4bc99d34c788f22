/* SPDX-License-Identifier: Apache-2.0
 *
 * endpoints.h -- computes a cell's endpoints for the map from the addresses of its members.
 *
 * An operator may have published other addresses, such as a load balancer's.  So a list without
 * any member's address is left alone, and an address is removed only if this process has seen a
 * member use it.  Followers observe the members too, because a removed replica is often the master.
 */
#ifndef LOCKD_STEWARD_ENDPOINTS_H
#define LOCKD_STEWARD_ENDPOINTS_H

#include "lockd/steward/steward.h"

/* Beyond this many addresses, the oldest one of a former member is forgotten. */
enum { ENDPOINTS_KNOWN_MAX = 4 * PAXOS_MEMBERS_MAX };

/* All zero is a valid, empty state. */
struct endpoints {
    struct {
        paxos_id member; /* 0: no member has this address any more. */
        char address[PAXOS_ADDRESS_MAX];
    } known[ENDPOINTS_KNOWN_MAX];
    uint32_t count;
};

void endpoints_observe(struct endpoints *e, const struct paxos_members *members,
                       const struct steward_host *host);

/* Writes the list that should replace `listed` to `room`, and returns it.  Returns an empty list if
 * `listed` should stay. */
struct bytes endpoints_update(const struct endpoints *e, struct bytes listed,
                              uint8_t room[GROUP_ENDPOINTS_MAX]);

#endif
