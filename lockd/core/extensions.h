/* SPDX-License-Identifier: Apache-2.0
 *
 * extensions.h -- where groups, cross-cell transactions and znodes attach to the turn.
 *
 * base/hooks.h has the points within the lower folders.  In a plain cell, none of these functions
 * has an effect that a client could notice.
 */
#ifndef LOCKD_CORE_EXTENSIONS_H
#define LOCKD_CORE_EXTENSIONS_H

#include "lockd/core/base/core.h"

struct pending;

/* The first step of each request.  True: the request is answered or taken over. */
bool extensions_take_request(struct service *s, const struct wire_request *request);

/* ----------------------------------------- applying an entry, in this order */

void extensions_before_entry(struct service *s);

/* Call for each command, before anything else looks at the new state. */
void extensions_refresh(struct service *s, const struct lease_command *command);

/* For a command that this replica has proposed.  True: an extension answers `asker` later. */
bool extensions_take_outcome(struct service *s, const struct pending *asker,
                             const struct lease_command *command,
                             const struct lease_result *result);
void extensions_complete_reply(struct service *s, const struct lease_command *command,
                               const struct lease_result *result, struct service_reply *reply);

/* Call at the master for each command, after sessions_applied(). */
void extensions_applied(struct service *s, const struct lease_at *at,
                        const struct lease_command *command, const struct lease_result *result);

/* ---------------------------------------------------- a turn, in this order */

void extensions_forget(struct service *s);       /* Drops what disconnected clients have left. */
void extensions_propose(struct service *s);      /* Call before the keeper is asked. */
bool extensions_answer_reads(struct service *s); /* False: some are left for the next turn. */
void extensions_fill_output(struct service *s, const struct paxos_ready *ready,
                            struct service_output *output);
uint64_t extensions_wake_ms(const struct service *s);
void extensions_recycle(struct service *s);

/* ------------------------------------------------------ mastership and life */

void extensions_stepped(struct service *s); /* After each event that may have changed the master. */
void extensions_begin(struct service *s);   /* After all other modules have begun to serve. */

/* Call these before and after the other modules learn that the mastership is lost. */
void extensions_losing(struct service *s);
void extensions_lost(struct service *s);

void extensions_paused(struct service *s); /* See service_paused(). */

/* See service_slow().  False: the client isn't an extension's. */
bool extensions_set_slow(struct service *s, uint64_t client, bool slow);
bool extensions_have_waiters(const struct service *s); /* Is any request still unanswered? */
void extensions_keep_principals(struct service *s);    /* See access_principal(). */

void extensions_init(struct service *s);
void extensions_loaded(struct service *s); /* Call when the state is restored from the store. */
void extensions_free(struct service *s);

#endif
