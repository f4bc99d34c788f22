/* SPDX-License-Identifier: Apache-2.0
 *
 * members.h -- changes of the members and of the master.
 */
#ifndef LOCKD_CORE_REPLICA_MEMBERS_H
#define LOCKD_CORE_REPLICA_MEMBERS_H

#include "lockd/core/base/core.h"

void members_request(struct service *s, const struct wire_request *request);

/* Begins a removal once the remaining voters have shown that they answer. */
void members_continue(struct service *s);

/* Answers the operator whose change is in force now. */
void members_changed(struct service *s, const struct paxos_status *status, enum paxos_end end);

/* Returns the shortages because of which the cell must save space.  Disk space counts if the
 * voters that have enough aren't a majority, or if this replica is short of it.  Memory counts
 * if any voter is short of it, because all hold the whole state. */
unsigned members_shortages(const struct service *s, const struct paxos_status *status);

/* How many more replicas may fail before the majority is lost; 0 if this isn't the master. */
uint32_t members_survives(const struct service *s, uint64_t now_ms,
                          const struct paxos_status *status);

void members_lost(struct service *s);
void members_forget(struct service *s);
void members_init(struct service *s);
void members_free(struct service *s);

#endif
