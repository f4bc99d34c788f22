/* SPDX-License-Identifier: Apache-2.0
 *
 * orders.h -- the requests of `lockctl znode`, which lease/znode/operator.h defines.
 *
 * They arrive by the native protocol, so they also work at a master without a ZooKeeper port.
 */
#ifndef LOCKD_CORE_ZNODE_ORDERS_H
#define LOCKD_CORE_ZNODE_ORDERS_H

#include "lockd/core/base/core.h"

/* Handles OP_ZNODE_ORDER or OP_ZNODE_QUERY. */
void znode_orders_request(struct service *s, const struct wire_request *request);

/* Completes the reply to an order that has just been applied. */
void znode_orders_answer(struct service *s, struct service_reply *reply);

/* Answers a query whose round is confirmed. */
void znode_orders_answer_query(struct service *s, struct bytes encoded,
                               struct service_reply *reply);

#endif
