/* SPDX-License-Identifier: Apache-2.0
 *
 * group.h -- the cell as a part of a group.
 *
 *     group.c          the group's names, and where replies send clients
 *     group_orders.c   orders and queries, and the orders that the master gives itself
 *
 * The replicated state decides where a name is; see lease/group/group.h.  Callers test
 * `s->in_group` first, so a cell in no group pays only that branch.
 */
#ifndef LOCKD_CORE_GROUP_H
#define LOCKD_CORE_GROUP_H

#include "lockd/core/core.h"

/* ------------------------------------------------------------------ group.c */

/* Call when the state is loaded, and after each LEASE_CMD_GROUP. */
void group_refresh(struct service *s);

/* Does /ls/<word> mean the group? */
bool group_has_alias(const struct service *s, struct bytes word);

/* Has a cell of the map in force, or of the next one, this name? */
bool group_has_cell(const struct service *s, struct bytes word);

/* Would a read of this path be answered here now? */
bool group_serves(const struct service *s, struct bytes path);

/* Decides a read of this path: LEASE_OK, or a refusal, whose directions are added to the reply.
 * The reply to an acquire that a move has ended gets its directions in the same way. */
enum lease_rc group_direct(struct service *s, struct bytes path, struct service_reply *reply);
bool group_may_cache(const struct service *s, struct bytes path);

/* Adds the directions to a reply that has LEASE_PAUSED. */
void group_direct_pause(struct service *s, enum lease_pause pause, struct service_reply *reply);

/* Add the directions to the reply to a command that was just applied, to a KeepAlive, and to a
 * list of the root directory. */
void group_direct_command(struct service *s, const struct lease_command *command,
                          struct service_reply *reply);
void group_direct_session(struct service *s, uint64_t session, struct service_reply *reply);

/* For a list of the root.  LEASE_PAUSED: the cell is restored, so its names may be stale. */
enum lease_rc group_direct_root_list(struct service *s, struct service_reply *reply);

void group_init(struct service *s);
void group_destroy(struct service *s);

/* ----------------------------------------------------------- group_orders.c */

/* Takes GROUP_TAKE, GROUP_ORDER and GROUP_QUERY. */
void orders_request(struct service *s, const struct service_request *request);

/* Must the encoded order be refused while disks or memory are low? */
bool order_grows(const struct service *s, struct bytes order);

/* May the encoded order change what clients have cached? */
bool order_concerns_caches(struct bytes order);

/* Add the report to the reply to an order that was just applied, and to a query. */
void order_answer(struct service *s, const struct lease_result *result,
                  struct service_reply *reply);
void query_answer(struct service *s, struct bytes query, struct service_reply *reply);

/* Call when this replica begins to serve as master, and then after each command. */
void orders_begin(struct service *s);
void orders_applied(struct service *s, const struct lease_command *command);

/* When the master must thaw a directory or withdraw announcements; UINT64_MAX: never. */
uint64_t orders_wake_ms(const struct service *s);

/* False: no order is due.  The command borrows its content until the next call. */
bool orders_due(struct service *s, struct lease_command *ret_command);

void orders_init(struct service *s);
void orders_free(struct service *s);

#endif
