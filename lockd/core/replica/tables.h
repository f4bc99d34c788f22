/* SPDX-License-Identifier: Apache-2.0
 *
 * tables.h -- copies of the changed rows, to be written to the tables.
 */
#ifndef LOCKD_CORE_REPLICA_TABLES_H
#define LOCKD_CORE_REPLICA_TABLES_H

#include "lockd/core/base/core.h"

enum { TABLES_PAGE_BYTES = 4096 }; /* A changed row may take a whole page of the WAL. */

/* The disk space that a checkpoint can take in the WAL; UINT64_MAX: not known yet. */
uint64_t tables_room(const struct service *s);

/* Call for each applied entry.  A checkpoint with the changed rows will be due within
 * SERVICE_SET_MS. */
void tables_applied(struct service *s, const struct paxos_value *value);
uint64_t tables_wake_ms(const struct service *s);
void tables_hurry(struct service *s); /* If there are changes, a checkpoint is due at once. */

/* `is_last`: the replica is about to stop, so any change makes a checkpoint due. */
bool tables_due(const struct service *s, bool is_last);

/* Copies changed rows, and returns the checkpoint once it has all.  NULL: the next turn must
 * continue.  Log rows up to `trim` may be deleted in the same transaction.  Borrowed until the
 * checkpoint is durable. */
const struct store_set *tables_take_set(struct service *s, paxos_slot trim);

/* The log on disk begins with this slot. */
paxos_slot tables_log_first(const struct service *s);
bool tables_copying(const struct service *s);

/* False: no entry may be applied until a checkpoint is copied, or until it is durable. */
bool tables_allow_changes(const struct service *s);

bool tables_current(const struct service *s);  /* Does the last checkpoint contain all changes? */
bool tables_written(const struct service *s);  /* Is the last checkpoint durable? */
uint64_t tables_slot(const struct service *s); /* The tables on disk contain all up to it. */

/* Call when the state is restored from the tables, which contain all slots up to this one. */
void tables_loaded(struct service *s, uint64_t slot);
void tables_started(struct service *s, const struct paxos_members *members);
void tables_status(const struct service *s, struct wire_status *status);
void tables_init(struct service *s);
void tables_free(struct service *s);

#endif
