/* SPDX-License-Identifier: Apache-2.0
 *
 * session_list.h -- the list of sessions, with their leases and locks.
 */
#ifndef LOCKD_CORE_SESSIONS_SESSION_LIST_H
#define LOCKD_CORE_SESSIONS_SESSION_LIST_H

#include "lockd/core/base/read_queue.h"

/* A page ends after it has looked at this many sessions and claims, and no page begins in a
 * turn that has. */
enum { SESSION_LIST_WORK = 2048 };

/* Answers a SESSION_LIST at the master, and adds its cost to `*work`.  If `principal` is empty,
 * the list isn't filtered by principal. */
enum lease_rc session_list_answer(struct service *s, const struct pending_read *read,
                                  struct bytes path, struct bytes principal,
                                  struct service_reply *reply, uint32_t *work);

#endif
