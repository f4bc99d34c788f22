/* SPDX-License-Identifier: Apache-2.0
 *
 * group.h -- what the daemon's core does as a member of a group, a set of cells that shard one
 * namespace.
 *
 *     group.c            recognises the group's names; adds routing directions to replies
 *     orders.c           handles "orders", the requests of the "mover" (the program that changes
 *                        the shard map and migrates directories)
 *     timeouts.c         cancels the migrations of a mover that has stopped
 *
 * The replicated state decides which cell serves a name; see lease/group/group.h.  The rest of the
 * core reaches this folder only through extensions.c.
 */
#ifndef LOCKD_CORE_GROUP_GROUP_H
#define LOCKD_CORE_GROUP_GROUP_H

#include "lockd/core/base/core.h"

/* ------------------------------------------------------------------ group.c */

/* Updates the service's cached facts about its group (name, epoch, membership) from the replicated
 * state.  Call after loading the state, and after each LEASE_CMD_GROUP. */
void group_refresh(struct service *s);

/* Returns true if the path /ls/<word> refers to the group's namespace, because `word` is the name
 * of the group or of one of its cells. */
bool group_has_alias(const struct service *s, struct bytes word);

/* Returns true if `word` is the name of a cell in the current shard map or, during a map change, in
 * the next one. */
bool group_has_cell(const struct service *s, struct bytes word);

/* Returns CELL if the principal is lockd://CELL/replica/ID, and otherwise nothing. */
struct bytes replica_cell(struct bytes principal);

/* Returns true if this cell would answer a read of `path` now, rather than redirect or pause it. */
bool group_serves(const struct service *s, struct bytes path);

/* Decides whether this cell serves a read of `path`.  Returns LEASE_OK, or else LEASE_MOVED or
 * LEASE_PAUSED after adding directions (which cell to ask, or when to retry) to the reply.  Also
 * used for the reply to a waiting acquire whose directory has migrated away. */
enum lease_rc group_direct(struct service *s, struct bytes path, struct service_reply *reply);
bool group_may_cache(const struct service *s, struct bytes path);

/* Adds the reason for the pause and a retry delay to a reply whose result is LEASE_PAUSED. */
void group_direct_pause(struct service *s, enum lease_pause pause, struct service_reply *reply);

/* If the command that was just applied got LEASE_MOVED or LEASE_PAUSED, adds directions to its
 * reply: which cell to ask, or when to retry. */
void group_direct_command(struct service *s, const struct lease_command *command,
                          struct service_reply *reply);

/* For a command with `at_root`.  If it uses acl/ or the root directory, and this cell isn't the
 * root cell or may be about to lose that role, replies LEASE_MOVED or LEASE_PAUSED and returns
 * true.  The reply bypasses the log, so a retry of an executed request is exempt. */
bool group_redirects_to_root(struct service *s, const struct wire_request *request,
                             struct bytes path);

/* If directories are about to migrate, adds their destination cell to a KeepAlive reply.  That asks
 * the client to open a session there, which will inherit its locks. */
void group_direct_session(struct service *s, uint64_t session, struct service_reply *reply);

/* Fills in the fields of `reply` that a client needs in order to merge all cells' listings of the
 * root directory.  These are this cell's migration counter, and any top-level name that has left
 * this cell but may not have reached its destination.  Returns LEASE_PAUSED instead if the cell was
 * restored from a backup, because its listing may be stale. */
enum lease_rc group_direct_root_list(struct service *s, struct service_reply *reply);

void group_init(struct service *s);
void group_destroy(struct service *s);

/* ----------------------------------------------------------------- orders.c */

/* Handles a client's request OP_GROUP_TAKE, OP_GROUP_ORDER or OP_GROUP_QUERY. */
void orders_request(struct service *s, const struct wire_request *request);

/* Queues an order of this master to its own cell.  It is dropped if the queue is full or the
 * mastership ends first. */
void orders_queue_own(struct service *s, struct group_order order);

/* Returns true if executing `order` (an encoded struct group_order) makes the state grow, so that
 * it must be refused while disk space or memory is low. */
bool order_grows(const struct service *s, struct bytes order);

/* These fill in the reply to a LEASE_CMD_GROUP that was just applied, and to a read-only query.
 * The reply's content is an encoded struct group_report. */
void order_answer(struct service *s, const struct lease_result *result,
                  struct service_reply *reply);
void query_answer(struct service *s, struct bytes query, struct service_reply *reply);

/* --------------------------------------------------------------- timeouts.c */

/* These maintain the timeouts after which the master cancels an abandoned migration.  Call
 * orders_begin() when this replica starts to serve as master, orders_applied() after each command,
 * and orders_requested() when a query or GROUP_FREEZE arrives, which may have to wait. */
void orders_begin(struct service *s);
void orders_applied(struct service *s, const struct lease_command *command);
void orders_requested(struct service *s, enum group_step step);

/* The event loop was blocked for `away_ms`, and so couldn't receive anything from the mover. */
void orders_add_away(struct service *s, uint64_t away_ms);

/* Returns the time at which the master must next cancel a migration that has stalled, or that was
 * announced but never started.  Returns UINT64_MAX if there is no such migration. */
uint64_t orders_wake_ms(const struct service *s);

/* If a migration has timed out, builds the command that cancels it (GROUP_THAW or GROUP_WITHDRAW)
 * for the master to propose, and returns true.  The command's content is valid until the next
 * call. */
bool orders_due(struct service *s, struct lease_command *ret_command);

/* If the keeper's `command` would cancel a migration for which the operator has allowed a long
 * pause, hands the command back to the keeper for later, and returns true. */
bool orders_defer(struct service *s, const struct lease_command *command);

void orders_init(struct service *s);
void orders_free(struct service *s);

#endif
