/* SPDX-License-Identifier: Apache-2.0
 *
 * due.h -- the commands that the master proposes by itself, such as a session's expiry.
 */
#ifndef LOCKD_CORE_COMMANDS_DUE_H
#define LOCKD_CORE_COMMANDS_DUE_H

#include "lockd/core/base/core.h"

/* This turn comes `late_ms` later than requested.  If that is much, the keeper extends its
 * deadlines. */
void due_add_away(struct service *s, uint64_t late_ms);

/* Asks the keeper for commands that are due, if this turn can propose them.  Call only after
 * all available input has been processed. */
void due_ask_keeper(struct service *s);

/* Postpones those of the keeper's unproposed commands that must wait for client caches. */
void due_admit(struct service *s);

/* Postponed commands of the keeper may be possible now. */
void due_retry_postponed(struct service *s);

/* Proposes the keeper's commands. */
void due_propose(struct service *s, uint64_t wall_ms);

/* The first `count` queued commands were proposed in `slot`.  Some of them may be the
 * keeper's. */
void due_queue_proposed(struct service *s, uint32_t count, uint64_t slot);

/* The last slot in which a command of the keeper was proposed. */
uint64_t due_proposed_slot(const struct service *s);

uint64_t due_wake_ms(const struct service *s);

void due_cleaned_up(struct service *s); /* Call when a LEASE_CMD_CLEANUP is applied. */
void due_lost(struct service *s);       /* Call when the mastership is lost. */
void due_check(const struct service *s);
void due_init(struct service *s);
void due_free(struct service *s);

#endif
