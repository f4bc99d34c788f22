/* SPDX-License-Identifier: Apache-2.0
 *
 * apply.h -- applies chosen entries to the state, and tells the modules about their commands.
 */
#ifndef LOCKD_CORE_APPLY_H
#define LOCKD_CORE_APPLY_H

#include "lockd/core/base/core.h"

/* Applies one chosen entry and answers the clients that wait for its commands.  False: the
 * entry is malformed.  Some of its commands may be applied, so the replica must stop. */
bool entry_apply(struct service *s, const struct paxos_entry *entry);

#endif
