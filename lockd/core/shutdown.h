/* SPDX-License-Identifier: Apache-2.0
 *
 * shutdown.h -- a clean shutdown, as the turn uses it.
 */
#ifndef LOCKD_CORE_SHUTDOWN_H
#define LOCKD_CORE_SHUTDOWN_H

#include "lockd/core/base/core.h"

/* Call in each turn.  Hands the mastership over as soon as a clean shutdown allows it. */
void shutdown_continue(struct service *s);
uint64_t shutdown_wake_ms(const struct service *s);

/* True in a clean shutdown when this replica is no longer master and has answered all requests.
 * The last checkpoint may still have to be written. */
bool is_handed_over(const struct service *s);

#endif
