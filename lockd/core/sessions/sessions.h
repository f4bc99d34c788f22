/* SPDX-License-Identifier: Apache-2.0
 *
 * sessions.h -- KeepAlives, and the expiry of sessions.
 */
#ifndef LOCKD_CORE_SESSIONS_SESSIONS_H
#define LOCKD_CORE_SESSIONS_SESSIONS_H

#include "lockd/core/base/core.h"

/* Is the request's secret or principal wrong?  False if the session is unknown: this replica
 * may not have applied its opening yet. */
bool session_denies(const struct service *s, const struct wire_request *request);

void keepalive_request(struct service *s, uint64_t now_ms,
                       const struct wire_request *request);
bool keepalives_answer(struct service *s, uint64_t confirmed); /* False: some are left over. */
void keepalives_forget(struct service *s);

/* Call when this replica begins to serve as master, and when that mastership is lost. */
void sessions_begin(struct service *s);
void sessions_lost(struct service *s);

/* Reports an applied command to the keeper.  Call only while this replica is master. */
void sessions_applied(struct service *s, const struct lease_at *at,
                      const struct lease_command *command, const struct lease_result *result);

/* Postpones those of the keeper's unproposed commands that must wait for client caches. */
void sessions_admit(struct service *s);

/* This turn comes `late_ms` later than requested.  If that is much, the keeper extends its
 * deadlines. */
void sessions_add_away(struct service *s, uint64_t late_ms);

/* Asks the keeper for commands that are due, if this turn can propose them.  Call only after
 * all available input has been processed. */
void sessions_ask_keeper(struct service *s);

/* The first `count` queued commands were proposed in `slot`.  Some of them may be the
 * keeper's. */
void sessions_queue_proposed(struct service *s, uint32_t count, uint64_t slot);

/* Proposes the keeper's commands. */
void sessions_propose(struct service *s, uint64_t wall_ms);

uint64_t sessions_wake_ms(const struct service *s);
void sessions_check(const struct service *s);

/* Postponed commands of the keeper may be possible now. */
void sessions_retry_postponed(struct service *s);

/* The last slot in which a command of the keeper was proposed. */
uint64_t sessions_proposed_slot(const struct service *s);
bool keepalives_wait(const struct service *s); /* Does any wait for its round? */
void sessions_init(struct service *s);
void sessions_free(struct service *s);

#endif
