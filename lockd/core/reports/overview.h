/* SPDX-License-Identifier: Apache-2.0
 *
 * overview.h -- what an operator looks at first: long waits, long-held locks, sessions near the
 * end of their lease, recent masters, quotas, and reservations.  The result is a struct
 * wire_overview, which goes to the client as it is.
 */
#ifndef LOCKD_CORE_REPORTS_OVERVIEW_H
#define LOCKD_CORE_REPORTS_OVERVIEW_H

#include "lockd/core/base/core.h"

void overview_request(struct service *s, const struct wire_request *request);
void overviews_forget(struct service *s);

/* Answers one request, because the answer may take a millisecond.  False: there are more. */
bool overviews_answer(struct service *s);

/* Call for each applied entry.  `wall_ms` is the wall clock; 0: the entry is replayed. */
void overview_applied(struct service *s, const struct paxos_value *value, uint64_t wall_ms);

void overview_init(struct service *s);
void overview_free(struct service *s);

#endif
