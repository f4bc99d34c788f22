/* SPDX-License-Identifier: Apache-2.0
 *
 * orphan.h -- notices that a recovery has left this replica behind, or that it was removed.
 *
 * A replica is *orphaned* if it has had no master for SERVICE_ORPHAN_MS, and in that time a member
 * has refused it or has turned out to belong to another cell.  It stays orphaned until it receives
 * a message from a master of its own cell, becomes the master, or restarts.
 *
 * An orphan refuses sequential reads, and reports its condition.  Nothing else changes, and nothing
 * is stored, because the evidence may also come from a wrong address or certificate.
 *
 * The evidence is stronger if the cell at a member's address names this cell as its ancestor.  The
 * replica is then *replaced*: it is an orphan at once, and doesn't campaign, so that an old
 * majority can't grant the new cell's locks again.  A drill has the same ancestor, so this must not
 * end a live cell.  It therefore applies only to an orphan, or to a replica that has had no master
 * since its start, and a replaced replica still votes and follows.
 */
#ifndef LOCKD_CORE_REPLICA_ORPHAN_H
#define LOCKD_CORE_REPLICA_ORPHAN_H

#include "lockd/core/base/core.h"

/* Call after each event that paxos has taken, once the mastership is updated. */
void orphan_step(struct service *s, const struct paxos_event *event);

void orphan_report(const struct service *s, uint64_t now_ms, struct wire_status *r);
void orphan_init(struct service *s);
void orphan_free(struct service *s);

#endif
