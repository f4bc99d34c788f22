/* SPDX-License-Identifier: Apache-2.0
 *
 * shortage.h -- which clients a shortage of memory falls on.
 *
 *     stage       free memory      writes that need space are refused for
 *     LOW         the reserve      users with 3/4 of what the largest user has
 *     CRITICAL    half of it       users with 1/16 of that or 16 MiB, and the ZooKeeper port
 *     EXHAUSTED   a quarter of it  all users but operators
 *
 * Sessions and locks need little, so a user keeps them longer.  From CRITICAL on it loses new ones
 * if its sessions alone have that size, or if it is the only user.  A shortage of disk space falls
 * on all clients alike.
 *
 * Watches, cached names and connections take memory only on one replica.  They count for their user
 * while that replica is short itself, and can't grow then if they are the cause.  The master can't
 * see a follower's connections, so the follower closes some if their user is the largest.  Other
 * causes are unknown to it too.  So a user with less than a sixteenth of the reserve is never
 * refused for its size, even if it is the largest.
 */
#ifndef LOCKD_CORE_ACCESS_SHORTAGE_H
#define LOCKD_CORE_ACCESS_SHORTAGE_H

#include "lease/users.h"
#include "lockd/core/base/core.h"

/* The principal of service_set_connections(). */
static inline struct bytes connections_user(const struct service *s)
{
    return bytes_of(s->connections.principal, s->connections.principal_size);
}

/* The cell's shortages as they apply to this principal: bits of enum paxos_shortage.
 * ZNODE_PRINCIPAL stands for the ZooKeeper port. */
unsigned shortages_of(const struct service *s, struct bytes principal);

/* Is this replica short of memory, and are so many bytes of one user's watches or connections a
 * cause of that? */
bool shortage_is_caused_by(const struct service *s, uint64_t bytes);

/* Does the request's set_acl count as growth?  It may take a right away, so it is normally exempt,
 * but each new combination of lists takes memory. */
bool shortage_counts_acls(const struct service *s, const struct wire_request *request);

/* Refuses the command if one of the shortages `forbidding` applies to its client, or if it would
 * add to sessions that are the cause of a shortage.  Returns true if it has replied. */
bool shortage_refuses(struct service *s, const struct wire_request *request,
                      unsigned forbidding);

#endif
