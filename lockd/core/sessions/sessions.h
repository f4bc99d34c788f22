/* SPDX-License-Identifier: Apache-2.0
 *
 * sessions.h -- KeepAlives, and what the keeper learns from applied commands.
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

void sessions_check(const struct service *s);

bool keepalives_wait(const struct service *s); /* Does any wait for its round? */
void sessions_init(struct service *s);
void sessions_free(struct service *s);

#endif
