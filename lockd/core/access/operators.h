/* SPDX-License-Identifier: Apache-2.0
 *
 * operators.h -- which clients may operate the cell: take backups, end sessions, and change its
 * members, master, settings and quotas.
 */
#ifndef LOCKD_CORE_ACCESS_OPERATORS_H
#define LOCKD_CORE_ACCESS_OPERATORS_H

#include "lockd/core/base/core.h"

/* True for root, and for every principal in a cell without access lists. */
bool is_unrestricted(const struct service *s, struct bytes principal);

/* True if is_unrestricted() is, or if the client has identified itself as a principal on the
 * list of operators.  Being an operator gives no right on any node. */
bool is_operator(const struct service *s, const struct wire_request *request);

/* Like is_operator(), but also refuses the request, with the reason and the remedy. */
bool operators_admit(struct service *s, const struct wire_request *request);

/* Like operators_admit(), for requests that only the master executes.  Any other replica
 * redirects the client instead, because its state or its configuration may lack the operator. */
bool operators_admit_at_master(struct service *s, const struct wire_request *request);

#endif
