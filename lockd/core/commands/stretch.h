/* SPDX-License-Identifier: Apache-2.0
 *
 * stretch.h -- longer leases while the master is loaded.
 */
#ifndef LOCKD_CORE_COMMANDS_STRETCH_H
#define LOCKD_CORE_COMMANDS_STRETCH_H

#include "lockd/core/base/core.h"

/* Call when this replica begins to serve as master. */
void stretch_begin(struct service *s);

/* Returns the lease to grant with a KeepAlive to a session that asked for `lease_ms`, and has
 * `left_ms` of its last lease left. */
uint32_t stretch_grant(struct service *s, uint32_t lease_ms, uint64_t left_ms);

/* Call when a turn comes this much later than requested. */
void stretch_late(struct service *s, uint64_t late_ms);

/* Returns a command that changes the ceiling, the longest lease that may be granted.  False: no
 * change is needed. */
bool stretch_due(struct service *s, struct lease_command *ret_command);
void stretch_applied(struct service *s, enum lease_rc rc); /* Call with its result. */
uint64_t stretch_wake_ms(const struct service *s);
void stretch_init(struct service *s);
void stretch_free(struct service *s);

#endif
