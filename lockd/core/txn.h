/* SPDX-License-Identifier: Apache-2.0
 *
 * txn.h -- transactions on their way to lease/, and what their replies show.
 */
#ifndef LOCKD_CORE_TXN_H
#define LOCKD_CORE_TXN_H

#include "lockd/core/core.h"

/* The path of a lock on which a write depends.  False: its name is not valid. */
bool guard_path(const struct service *s, const struct lease_guard *named,
                struct lease_guard *ret_guard);

/* Does the request need commands that not all members support yet? */
bool needs_newer_members(const struct service *s, const struct service_request *request);

/* Encodes the parts of a transaction; borrowed until the next call.  SERVICE_DONE, or why it
 * can't be proposed.  `ret_name` is the name that is not valid. */
enum service_outcome txn_encode(struct service *s, const struct service_request *request,
                                struct bytes *ret_body, struct bytes *ret_name);

/* May the transaction need more space than it frees?  A session's results are stored. */
bool txn_grows(const struct service_request *request);

/* How much content the command returns, or returns again, if the files don't change before it
 * is applied; 0 unless it is a transaction.  Each replica copies that, and the master sends it.
 */
uint16_t txn_reads_kib(const struct service *s, const struct lease_command *command);

/* Adds to the reply what depends on the command, or explains its refusal. */
void txn_explain(struct service *s, const struct lease_command *command,
                 const struct lease_result *result, struct service_reply *reply);

/* Was the transaction of this reply refused at an operation that reads? */
bool txn_refused_get(const struct service_reply *reply);

/* Memory that replies borrow until service_advance(). */
void *keep_bytes(struct service *s, size_t size);
struct bytes keep_copy(struct service *s, struct bytes bytes);
void kept_recycle(struct service *s);
void txn_free(struct service *s);

#endif
