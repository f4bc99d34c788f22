/* SPDX-License-Identifier: Apache-2.0
 *
 * ownership.h -- who opened and lost a session, and who got and lost a lock, for the log.
 */
#ifndef LOCKD_CORE_SESSIONS_OWNERSHIP_H
#define LOCKD_CORE_SESSIONS_OWNERSHIP_H

#include "lockd/core/base/core.h"

/* Call when this replica becomes master.  Only the master's log has these lines. */
void ownership_begin(struct service *s);

/* Call after each command that the master applies. */
void ownership_applied(struct service *s, const struct lease_command *command,
                       const struct lease_result *result);

const struct service_ownership *ownership_of_turn(const struct service *s, uint32_t *ret_count);
void ownership_recycle(struct service *s);
void ownership_init(struct service *s);
void ownership_free(struct service *s);

#endif
