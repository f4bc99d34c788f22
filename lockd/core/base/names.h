/* SPDX-License-Identifier: Apache-2.0
 *
 * names.h -- converts between full names, /ls/CELL/PATH, and the paths of the state.
 */
#ifndef LOCKD_CORE_BASE_NAMES_H
#define LOCKD_CORE_BASE_NAMES_H

#include "lockd/core/base/core.h"

/* Finds the path below /ls/<cell>/.  With `prefix`, a number will be added to it, so it may end
 * with a slash.  False: the name is invalid, or belongs to another cell. */
bool name_path(const struct service *s, struct bytes name, bool prefix, struct bytes *ret_path);

/* Like name_path(), for the first operation of a transaction. */
bool txn_first_path(const struct service *s, const struct wire_txn *txn, struct bytes *ret_path);

/* Copies a guard (a lock that a write requires to be held), and converts the lock's full name
 * to a path within the cell.  Returns false if the name is invalid. */
bool guard_path(const struct service *s, const struct lease_guard *named,
                struct lease_guard *ret_guard);

/* The full name of a node: "/ls/", the name of the group or else of the cell, and the path.  Valid
 * until service_advance(). */
struct bytes name_of_path(struct service *s, struct bytes path);

/* Refuses a request for a name that name_path() has rejected.  If the name's cell is unknown, this
 * may take a confirmation round.  With `quote`, the reply repeats the name. */
void name_refuse(struct service *s, const struct wire_request *request, struct bytes name,
                 bool quote);

#endif
