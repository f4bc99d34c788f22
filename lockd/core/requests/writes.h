/* SPDX-License-Identifier: Apache-2.0
 *
 * writes.h -- requests that go through the log, from their arrival to the queue of commands.
 */
#ifndef LOCKD_CORE_REQUESTS_WRITES_H
#define LOCKD_CORE_REQUESTS_WRITES_H

#include "lockd/core/base/core.h"

/* Takes a request that a session may number: a change of nodes or locks, or a session's close. */
void write_numbered(struct service *s, const struct wire_request *request, struct bytes path);

/* Takes a command of any kind, and queues or refuses it.  The caller has checked the right to send
 * it, unless the state machine does. */
void write_request(struct service *s, const struct wire_request *request, struct bytes path);

#endif
