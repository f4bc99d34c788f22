/* SPDX-License-Identifier: Apache-2.0
 *
 * resumption.h -- keeps a pipeline in order if its connection outlives a mastership.
 *
 * A replica that stops serving drops the commands that it hasn't committed.  If it serves again,
 * the same connection may still deliver the commands that were pipelined behind those.  They would
 * overtake the dropped ones, which the client has yet to resend.
 *
 * So a connection counts as *interrupted* once one of its commands was told to try again.  From
 * then on, a session's command is admitted only if each earlier request of that session is
 * acknowledged, known to the state, or has been admitted on this connection since.
 */
#ifndef LOCKD_CORE_BASE_RESUMPTION_H
#define LOCKD_CORE_BASE_RESUMPTION_H

#include "lockd/core/base/core.h"

/* Call when a request is dropped because this replica doesn't serve.  `op` is an enum operation. */
void resumption_interrupt(struct service *s, uint64_t client, unsigned op);

/* Returns false if the command could overtake a dropped one.  Needn't be called while
 * `s->interrupted` is empty. */
bool resumption_admits(struct service *s, const struct wire_request *request);

void resumption_forget(struct service *s, uint64_t client);
void resumption_free(struct service *s);

#endif
