/* SPDX-License-Identifier: Apache-2.0
 *
 * read_levels.h -- reads of older states, or under a lease.
 */
#ifndef LOCKD_CORE_REQUESTS_READ_LEVELS_H
#define LOCKD_CORE_REQUESTS_READ_LEVELS_H

#include "lockd/core/base/core.h"

/* Takes a read whose level isn't linearizable.  Any replica serves all of these levels except
 * LEASE. */
void level_request(struct service *s, uint64_t now_ms, const struct wire_request *request,
                   struct bytes path);

/* Answers the reads that have reached their revision or their timeout.  If the master's lease
 * has run out, reads at level LEASE are answered after their rounds.  False when some are left
 * for the next turn. */
bool levels_answer(struct service *s, uint64_t confirmed);
void levels_forget(struct service *s);

/* For reads.c, whose reads use the lanes too.  levels_defer() copies a confirmed read, for
 * levels_answer(); it returns false if the lanes are full. */
struct pending_read;
bool levels_must_defer(struct service *s, const struct pending_read *read, const uint8_t *names);
bool levels_defer(struct service *s, const struct pending_read *read, const uint8_t *names);
bool levels_have_deferred(const struct service *s);

bool levels_have_lease(const struct service *s, uint64_t now_ms);
void levels_keep_principals(struct service *s); /* See access_principal(). */
uint64_t levels_wake_ms(const struct service *s);

/* The state of this replica contains everything that was acknowledged `*ret_age_ms` ago.
 * False: the age is unknown. */
bool levels_age(const struct service *s, uint64_t now_ms, uint64_t *ret_age_ms);
void levels_init(struct service *s);
void levels_free(struct service *s);
void levels_check(const struct service *s);

#endif
