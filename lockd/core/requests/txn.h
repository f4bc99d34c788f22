/* SPDX-License-Identifier: Apache-2.0
 *
 * txn.h -- encodes clients' transactions as commands for lease/, and completes the replies to
 * them.  Also provides the memory that replies borrow.
 */
#ifndef LOCKD_CORE_REQUESTS_TXN_H
#define LOCKD_CORE_REQUESTS_TXN_H

#include "lockd/core/base/core.h"

/* Copies a guard (a lock that a write requires to be held), and converts the lock's full name
 * to a path within the cell.  Returns false if the name is invalid. */
bool guard_path(const struct service *s, const struct lease_guard *named,
                struct lease_guard *ret_guard);

/* Returns whether the request needs a command that some replicas of the cell don't support yet. */
bool needs_newer_members(const struct service *s, const struct wire_request *request);

/* Encodes a transaction's conditions and operations into `ret_body`, which is valid until the
 * next call.  Returns SERVICE_DONE, or the reason why the transaction can't be proposed.  For
 * an invalid name, `ret_name` is that name. */
enum service_outcome txn_encode(struct service *s, const struct wire_request *request,
                                struct bytes *ret_body, struct bytes *ret_name);

/* Returns whether a transaction may need additional storage.  A GET within a session counts,
 * because its result is stored until the client acknowledges it.  A revocation doesn't. */
bool txn_grows(const struct service *s, const struct wire_request *request);

/* Estimates how many KiB of content a transaction returns, assuming that its files don't change
 * before it is applied.  A retry's stored results count, too.  This is a cost of the command: each
 * replica copies that content, and the master sends it.  For any command, the parent directories
 * that it would create are added, so that one log entry doesn't create too many. */
uint16_t txn_reads_kib(const struct service *s, const struct lease_command *command);

/* Completes the reply to an applied command with what depends on the command: a transaction's
 * results, a numbered node's path, or the quota or limit that refused the command. */
void txn_explain(struct service *s, const struct lease_command *command,
                 const struct lease_result *result, struct service_reply *reply);

/* Returns whether the transaction in this reply was refused because of one of its GETs. */
bool txn_refused_get(const struct service_reply *reply);

/* Allocate, or copy bytes into, memory that stays valid until service_advance(), for use in
 * replies. */
void *keep_bytes(struct service *s, size_t size);
struct bytes keep_copy(struct service *s, struct bytes bytes);
void kept_recycle(struct service *s);
void txn_free(struct service *s);

#endif
