/* SPDX-License-Identifier: Apache-2.0
 *
 * status.h -- the members of cell.status that describe the cell's part in its group.
 *
 * The replicated state doesn't record when a map change or a migration began.  Each replica
 * measures that with its own clock, so after a restart the ages count from the start.
 */
#ifndef LOCKD_CORE_GROUP_STATUS_H
#define LOCKD_CORE_GROUP_STATUS_H

#include "lockd/core/base/core.h"

/* Call after loading the state, and after each LEASE_CMD_GROUP. */
void group_status_update(struct service *s);

/* The texts in `r` borrow from the service. */
void group_status_report(const struct service *s, uint64_t now_ms, struct wire_status *r);

void group_status_init(struct service *s);
void group_status_free(struct service *s);

#endif
