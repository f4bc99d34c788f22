/* SPDX-License-Identifier: Apache-2.0
 *
 * hooks.h -- the only calls from a lower folder of the core to a higher one.
 *
 * Most are the points at which groups, cross-cell transactions and znodes attach to the paths of
 * writes, reads and locks.  extensions.c defines those.  To follow a plain cell, skip them: each
 * comment ends with what the hook does there.
 */
#ifndef LOCKD_CORE_BASE_HOOKS_H
#define LOCKD_CORE_BASE_HOOKS_H

#include "lockd/core/base/core.h"

struct pending_read;

/* -------------------------------------------------------------------- names */

/* Does /ls/<word> stand for this cell's group?  Plain: false. */
bool hook_is_alias(const struct service *s, struct bytes word);

/* Does this cell answer for the path now?  Plain: true. */
bool hook_serves(const struct service *s, struct bytes path);

/* Like hook_serves(), but returns LEASE_MOVED or LEASE_PAUSED in place of false, and tells the
 * client where or when to retry.  Plain: LEASE_OK. */
enum lease_rc hook_direct(struct service *s, struct bytes path, struct service_reply *reply);

/* ------------------------------------------------------------------- writes */

/* True: the write belongs to another cell, and is answered.  Plain: false. */
bool hook_redirects_write(struct service *s, const struct wire_request *request,
                          struct bytes path);

/* Must a shortage of space refuse this write?  Plain: `grows`. */
bool hook_needs_space(const struct service *s, const struct wire_request *request,
                      struct bytes path, bool grows);

/* Called just before a command is queued, and may add to it.  True: the hook has taken the request
 * over, so don't queue the command.  Plain: false. */
bool hook_takes_command(struct service *s, const struct wire_request *request,
                        struct lease_command *command);

/* May this command wait briefly to share a log entry with a later one?  Plain: false. */
bool hook_may_delay(const struct service *s, const struct lease_command *command);

/* -------------------------------------------------------------------- reads */

/* Called when a read begins to wait.  Plain: nothing. */
void hook_read_arrived(struct service *s, const struct wire_request *request, struct bytes path);

/* Called before a linearizable read is answered.  True: the hook has refused the read, or has
 * copied it and answers it later.  Plain: false. */
bool hook_holds_read(struct service *s, const struct pending_read *read, const uint8_t *names);

/* Adds to a listing of the root directory.  False: the listing is paused.  Plain: true. */
bool hook_lists_root(struct service *s, struct service_reply *reply);

/* May a client cache the path?  Plain: true. */
bool hook_may_cache(const struct service *s, struct bytes path);

/* Answers a read with the trait OP_IS_EXTENSION, and returns the most bytes that its reply may
 * have.  Plain: not called. */
size_t hook_answer_query(struct service *s, enum operation op, struct bytes query,
                         struct service_reply *reply);

/* -------------------------------------------------- sessions and the keeper */

/* May add to the reply to a KeepAlive.  Plain: nothing. */
void hook_session_renewed(struct service *s, uint64_t session, struct service_reply *reply);

/* True while the master must expire nothing.  Plain: false. */
bool hook_suspends_keeper(const struct service *s);

/* When hook_due() next has a command for the master to propose.  Plain: UINT64_MAX, and false. */
uint64_t hook_due_ms(const struct service *s);
bool hook_due(struct service *s, struct lease_command *ret_command);

/* True: the hook has handed this command back to the keeper for later.  Plain: false. */
bool hook_defers_due(struct service *s, const struct lease_command *command);

/* The event loop was blocked for `away_ms`, so deadlines are extended.  Plain: nothing. */
void hook_was_away(struct service *s, uint64_t away_ms);

/* ------------------------------------------------ what concerns all modules */

/* Passes an event to paxos, and then calls service_update_mastership(). */
enum paxos_drop service_step(struct service *s, const struct paxos_event *event);

/* Call after anything that may have changed the master.  Tells all modules if it has. */
void service_update_mastership(struct service *s);

/* Calls access_keep() for the principals of all waiting reads and all watches. */
void hook_keep_principals(struct service *s);

/* The memory of this user's watches, cached names and connections. */
uint64_t hook_local_bytes(const struct service *s, struct bytes principal);

#endif
