/* SPDX-License-Identifier: Apache-2.0
 *
 * caches.h -- client caches, as the rest of the service uses them.
 *
 * While no session has declared a cache, all of these functions return at once.  grants.c
 * explains why cached reads are linearizable.
 */
#ifndef LOCKD_CORE_CACHE_CACHES_H
#define LOCKD_CORE_CACHE_CACHES_H

#include "lockd/core/base/core.h"
#include "lockd/core/base/queue.h"

/* May the session of this client cache the node at `path`, or its absence?  If so, the grant
 * is recorded. */
bool cache_grant(struct service *s, uint64_t client, uint64_t session, struct bytes path,
                 uint64_t *ret_number);

/* Renews the session's cache lease.  Call only when an answer to this client reports the lease.
 * Returns the lease, which runs from now on; 0: none. */
uint32_t cache_lease(struct service *s, uint64_t client, uint64_t session);

/* Like cache_lease(), for a session that this client has just opened with this session lease. */
uint32_t cache_opened(struct service *s, uint64_t client, uint64_t session, uint32_t lease_ms);

/* Answers a CACHE_BEGIN after its round. */
void cache_begun(struct service *s, const struct lease_session *session,
                 struct service_reply *reply);
void cache_acknowledged(struct service *s, const struct wire_request *request);

/* Adds the turn's invalidations to its events.  Call before any other event is added and before
 * any read is answered. */
void caches_notify(struct service *s);

/* Names may have arrived from another cell of the group.  Commands under way were checked
 * without them, so nothing is granted until those are applied. */
void caches_names_arrived(struct service *s);

void caches_applied(struct service *s, uint64_t slot);
void cache_session_over(struct service *s, uint64_t session);
void caches_begin(struct service *s); /* Call when this replica begins to serve as master. */

/* Call when the mastership ends.  Refuses held commands. */
void caches_lost(struct service *s);

void caches_forget(struct service *s, uint64_t client);
uint64_t caches_wake_ms(const struct service *s);
bool caches_ready(const struct service *s); /* The next turn has work to do at once. */
void caches_recycle(struct service *s);     /* Frees the names that the last events borrowed. */
void caches_init(struct service *s);
void caches_free(struct service *s);
void caches_check(const struct service *s);

uint32_t caches_held(const struct service *s); /* The number of commands that are held now. */

/* About the memory of the cached names: of all, and of one principal. */
uint64_t caches_bytes(const struct service *s);
uint64_t caches_bytes_of(const struct service *s, struct bytes principal);
struct bytes caches_largest_user(const struct service *s); /* Empty if there is none. */

void caches_status(const struct service *s, struct wire_status *status);

/* Call before a command is queued.  QUEUE_JOINED: no client caches what the command may change,
 * and none will until the command is applied or refused.  Then the caller queues it, and must
 * pass asker->intent to cache_settled().  Otherwise clients are sent invalidations, and the
 * command is held, or refused if too much is held. */
enum queued cache_admit_request(struct service *s, struct pending *asker,
                                const struct lease_command *command);

/* Like cache_admit_request(), for a command of the keeper.  If it is not admitted, the keeper
 * must return it again later. */
bool cache_admit_due(struct service *s, const struct lease_command *command);

/* Call when the outcome of a command from the queue is known. */
void cache_settled(struct service *s, struct intent *intent);

/* Has the queue room for one more command of this size, besides those that are held? */
bool cache_has_room(const struct service *s, size_t size);

/* Moves held commands into the queue when they need not wait any longer, as far as this turn has
 * time.  Call before commands_propose(). */
void cache_release(struct service *s);

/* All admitted commands of the keeper were proposed, the last one in `slot`. */
void intents_proposed(struct service *s, uint64_t slot);

/* The intents of the keeper's postponed commands still block caching of their names until it is
 * clear whether the keeper returns those commands again.  So take the intents before asking the
 * keeper, and free them afterwards. */
struct intent *intents_take_postponed(struct service *s);
void intents_free(struct service *s, struct intent *first);
void intents_forget(struct service *s);

#endif
