/* SPDX-License-Identifier: Apache-2.0
 *
 * locks.h -- delayed outcomes of acquires, lists of locks, and lock-delays.
 */
#ifndef LOCKD_CORE_SESSIONS_LOCKS_H
#define LOCKD_CORE_SESSIONS_LOCKS_H

#include "lockd/core/base/core.h"
#include "lockd/core/base/queue.h"

/* Answers the acquires that the last command settled.  Reports them to the keeper. */
void locks_settled(struct service *s, const struct lease_at *at);

/* Reports the lock-delays that the last command began or ended to the keeper.  Followers do so
 * too, so that changes of the master can't extend a delay forever. */
void locks_count_delays(struct service *s, const struct lease_command *command,
                        const struct lease_result *result);

/* Adds to refused acquires how long the lock stays closed, and which holder failed. */
void locks_report_delays(struct service *s);

/* How long all locks stay closed after a restore; 0: they are open. */
uint32_t locks_closed_ms(const struct service *s, uint64_t now_ms);

/* If the request repeats an acquire that waits, stores its client until that is settled, and
 * returns true. */
bool locks_join(struct service *s, const struct wire_request *request,
                const struct lease_command *command);

/* The acquire must wait, or is a retry of one that waits.  Stores `asker` until the acquire is
 * settled. */
void locks_wait(struct service *s, const struct pending *asker, const struct lease_at *at,
                const struct lease_command *command);

/* Lists at most `limit` claims of the lock at the path, after the first `skip`. */
enum lease_rc locks_list_one(struct service *s, struct bytes path, uint32_t skip,
                             uint32_t limit, struct service_reply *reply);

/* Lists all locks that the principal may see, from the node after `after_instance` on.  `limit`
 * counts claims, so the size of a page doesn't depend on how they are distributed.  Only the
 * last lock of a page can be cut.  A page may be short or empty if many locks were skipped. */
void locks_list_all(struct service *s, uint32_t principal, uint64_t after_instance,
                    uint32_t limit, struct service_reply *reply);

/* Is there room in this turn for a list of `limit` claims? */
bool locks_fit(const struct service *s, uint32_t limit);
void locks_recycle(struct service *s); /* No reply borrows anything any longer. */
void locks_init(struct service *s);
void locks_free(struct service *s);

#endif
