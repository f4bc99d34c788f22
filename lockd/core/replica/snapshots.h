/* SPDX-License-Identifier: Apache-2.0
 *
 * snapshots.h -- snapshot pieces for peers and backups, and trimming of the log.
 */
#ifndef LOCKD_CORE_REPLICA_SNAPSHOTS_H
#define LOCKD_CORE_REPLICA_SNAPSHOTS_H

#include "lockd/core/base/core.h"

/* The log has grown by an entry of `bytes` bytes, up to `slot`. */
void tail_grew(struct service *s, paxos_slot slot, size_t bytes);

/* The last slot that may be trimmed from the log.  All members have the log on disk up to
 * `durable_everywhere`. */
paxos_slot tail_trim(const struct service *s, paxos_slot durable_everywhere);

/* See service_snapshot_dropped(). */
bool snapshots_accepted(const struct service *s);

/* Requests the pieces that paxos needs for peers. */
void pieces_for_peers(struct service *s, const struct paxos_ready *ready);
void backup_request(struct service *s, const struct wire_request *request);
void backups_forget(struct service *s);

/* The pieces to be read from disk.  Borrowed until snapshots_recycle(). */
const struct service_part *snapshots_wanted(const struct service *s, uint32_t *ret_count);
void snapshots_recycle(struct service *s);
void snapshots_init(struct service *s);
void snapshots_free(struct service *s);

#endif
