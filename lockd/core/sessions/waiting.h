/* SPDX-License-Identifier: Apache-2.0
 *
 * waiting.h -- requests that are answered later than their log entry.
 */
#ifndef LOCKD_CORE_SESSIONS_WAITING_H
#define LOCKD_CORE_SESSIONS_WAITING_H

#include "lockd/core/base/core.h"
#include "lockd/core/base/queue.h"

/* A wait that has ended.  Its client must be answered now. */
struct ended_wait {
    struct pending asker;
    enum lease_mode mode;
    struct bytes path; /* Borrowed until waiting_recycle(). */
    uint32_t deferred; /* Of a close: see waiting_defer(). */
};

/* Stores `asker` until waiting_end().  An acquire waits for its lock.  With request 0 it is a
 * KeepAlive that waits for the outcome of its session's expiry.  If an earlier client waits for
 * the same request, that one is answered with SERVICE_UNKNOWN. */
void waiting_add(struct service *s, const struct pending *asker, uint64_t session,
                 uint64_t request, enum lease_mode mode, struct bytes path);

/* False: no client waits for this request. */
bool waiting_end(struct service *s, uint64_t session, uint64_t request,
                 struct ended_wait *ret_wait);

/* Call before a request is refused because its session has ended.  True: the same connection waits
 * for the session's close, and the refusal will follow that reply.  A client that received the
 * refusal first would report that the session has expired. */
bool waiting_defer(struct service *s, const struct pending *asker, uint64_t session);

/* Sends the `deferred` refusals of a close that was answered. */
void waiting_refuse_deferred(struct service *s, uint64_t session, uint32_t deferred);

/* Call when no reply borrows a path any longer. */
void waiting_recycle(struct service *s);

/* Both leave the waiters to waiting_continue(), which each turn calls.  True: more are left. */
void waiting_forget(struct service *s, uint64_t client);
void waiting_lost(struct service *s);
bool waiting_continue(struct service *s);

bool waiting_any(const struct service *s);
void waiting_init(struct service *s);
void waiting_free(struct service *s);
void waiting_check(const struct service *s);

#endif
