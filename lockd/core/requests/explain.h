/* SPDX-License-Identifier: Apache-2.0
 *
 * explain.h -- adds to a command's reply what the replicated outcome leaves out.
 *
 * Outcomes have one code for many limits.  So the master finds the limit from the command and the
 * state right after it.  For a repeated request, the state may have changed since.
 */
#ifndef LOCKD_CORE_REQUESTS_EXPLAIN_H
#define LOCKD_CORE_REQUESTS_EXPLAIN_H

#include "lockd/core/base/core.h"

/* Completes the reply to an applied command with a transaction's results, a numbered node's path,
 * or the quota or limit that refused the command. */
void explain_outcome(struct service *s, const struct lease_command *command,
                     const struct lease_result *result, struct service_reply *reply);

/* Adds only the limit.  Call it when `reply->txn_body` and `reply->results` are set.  `command` is
 * NULL for a cross-cell transaction. */
void explain_limit(struct service *s, const struct lease_command *command,
                   struct service_reply *reply);

#endif
