/* SPDX-License-Identifier: Apache-2.0
 *
 * exceeded.h -- finds the limit that has refused a request, for the reply's message.
 *
 * Outcomes are replicated, and have one code for many limits.  So the master finds the limit
 * from the command and the state right after it.  For a repeated request, the state may have
 * changed since.
 */
#ifndef LOCKD_CORE_BASE_EXCEEDED_H
#define LOCKD_CORE_BASE_EXCEEDED_H

#include "lockd/core/base/core.h"

void exceeded_set(struct service *s, struct service_reply *reply, enum service_limit limit,
                  uint64_t value);

/* For a command that the state has refused.  Call it when `reply->txn_body` and `reply->results`
 * are set.  `command` is NULL for a transaction between cells. */
void exceeded_by_command(struct service *s, const struct lease_command *command,
                         struct service_reply *reply);

/* For SERVICE_OVERLOADED: the queue in which requests of this kind wait. */
void exceeded_by_queue(struct service *s, struct service_reply *reply);

/* For SERVICE_BAD_NAME.  Does nothing unless the name is too long. */
void exceeded_by_name(struct service *s, struct bytes name, struct service_reply *reply);

#endif
