/* SPDX-License-Identifier: Apache-2.0
 *
 * gate.h -- decides whether a cell of a group may serve clients; see service_gate().
 *
 * A cell that was down may have been given up meanwhile.  So a member serves only with *standing*
 * (paxos.h), which it loses in a full restart or a long outage.  The steward regains standing by
 * asking the other cells, or an operator grants it.  docs/internals/recovery.md has the rules.
 *
 * Cells needn't be able to reach each other.  A cell that no other cell has ever confirmed
 * therefore gives itself standing after SERVICE_DOUBT_MS.  A confirmed cell waits at most as long
 * again for the root cell's ACLs.
 */
#ifndef LOCKD_CORE_GROUP_GATE_H
#define LOCKD_CORE_GROUP_GATE_H

#include "lockd/core/base/core.h"

/* Call after each event that may have changed the mastership. */
void gate_update(struct service *s);

/* Returns true if this replica must neither serve clients nor expire their sessions. */
bool gate_is_waiting(const struct service *s);

/* Returns true if the request must be refused.  The state machine refuses the requests to a cell
 * that was restored or given up, because it can direct their clients. */
bool gate_refuses(const struct service *s, const struct wire_request *request);

/* Returns false if this cell has marked the cell `asker`, which must then get no yes.  The master
 * voids the mark, unless it bars that cell. */
bool gate_admits_question(struct service *s, uint64_t asker);

/* Gives the cell standing on an operator's word. */
void gate_confirm(struct service *s);

/* Sets the members of the status that describe the gate. */
void gate_report(const struct service *s, struct service_status *status);

/* Call in each turn of a cell in a group, before the keeper is asked. */
void gate_tick(struct service *s);
uint64_t gate_wake_ms(const struct service *s);

void gate_init(struct service *s);
void gate_free(struct service *s);

#endif
