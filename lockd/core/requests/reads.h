/* SPDX-License-Identifier: Apache-2.0
 *
 * reads.h -- linearizable reads.
 */
#ifndef LOCKD_CORE_REQUESTS_READS_H
#define LOCKD_CORE_REQUESTS_READS_H

#include "lockd/core/base/read_queue.h"

/* For an extension's query, `path` and `request->after` together are the encoded query. */
void read_request(struct service *s, uint64_t now_ms, const struct wire_request *request,
                  struct bytes path);

/* Answers the reads whose rounds are confirmed.  False when some of them are left for the
 * next turn. */
bool reads_answer(struct service *s, uint64_t confirmed);
void reads_keep_principals(struct service *s); /* See access_principal(). */
bool reads_wait(const struct service *s); /* Is any linearizable read unanswered? */
void reads_recycle(struct service *s);    /* No reply borrows anything any longer. */
void reads_init(struct service *s);
void reads_free(struct service *s);

/* For read_levels.c, which has its own queue.  read_names_size() returns the size of `names`,
 * read_fill() copies the request, and read_answer() answers it from the current state.  The
 * reply is borrowed until the next one. */
size_t read_names_size(const struct wire_request *request, struct bytes path);
void read_fill(struct service *s, struct pending_read *read,
               const struct wire_request *request, struct bytes path, uint8_t *names);
struct service_reply *read_answer(struct service *s, const struct pending_read *read,
                                  const uint8_t *names);

/* Has this turn room for the answer? */
bool read_fits(const struct service *s, const struct pending_read *read);

/* Is the answer so small that it needn't wait for large ones?  If so, this reserves its room. */
bool read_passes(struct service *s, const struct pending_read *read, const uint8_t *names);

/* The content and the children that this turn has returned so far, as bytes. */
size_t reads_spent(const struct service *s);

#endif
