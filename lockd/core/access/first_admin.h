/* SPDX-License-Identifier: Apache-2.0
 *
 * first_admin.h -- gives a new cell its first access lists, before it serves any client.
 */
#ifndef LOCKD_CORE_ACCESS_FIRST_ADMIN_H
#define LOCKD_CORE_ACCESS_FIRST_ADMIN_H

#include "lockd/core/service.h"

/* A hash of `first_admin`, on which all founding replicas must agree; 0 if it is unset. */
uint64_t first_admin_terms(const struct service_config *config);

/* Sets `awaits_lists`.  Call it at the start, and while that is set, after each entry. */
void first_admin_refresh(struct service *s);

/* Call in each turn while `awaits_lists` is set. */
void first_admin_propose(struct service *s, uint64_t wall_ms);

/* Makes the lists in the empty state of a cell that is being recovered, as its next entry. */
void first_admin_apply(struct lease_state *l, const char *admin, const char *operators,
                       uint64_t wall_ms);

#endif
