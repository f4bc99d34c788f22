/* SPDX-License-Identifier: Apache-2.0
 *
 * orders.c -- see orders.h.
 */
#include "lockd/core/znode/orders.h"

#include "lease/znode/operator.h"
#include "lockd/core/access/operators.h"
#include "lockd/core/requests/reads.h"
#include "lockd/core/requests/writes.h"

#include "paxos/base/pure.h"

static_assert(ZNODE_QUERY_MAX / 2 < UINT16_MAX, "half a query fits a name of a waiting read");

/* A waiting read has two adjacent names, and a query may be too large for one. */
static void request_query(struct service *s, const struct wire_request *request)
{
    const struct bytes query = request->content;
    const size_t half = query.size / 2;
    struct wire_request own = *request;
    own.after = bytes_of(query.data + half, query.size - half);
    read_request(s, s->now_ms, &own, bytes_of(query.data, half));
}

void znode_orders_request(struct service *s, const struct wire_request *request)
{
    struct znode_query query;
    const bool is_query = request->method == OP_ZNODE_QUERY;
    if (!operators_admit_at_master(s, request)) {
        return;
    }
    if (is_query ? !znode_query_decode(request->content, &query)
                 : !znode_order_is_import(request->content)) {
        reply_to(s, request, SERVICE_BAD_ORDER)->detail =
            "the content must be an order for znode.order, and a query for znode.query; use the "
            "lockctl of this release";
    } else if (is_query) {
        request_query(s, request);
    } else if (s->level < PAXOS_LEVEL_ZNODES) {
        reply_to(s, request, SERVICE_NOT_POSSIBLE)->members_rc = PAXOS_OLD_LEVEL;
    } else {
        write_request(s, request, bytes_of(NULL, 0));
    }
}

void znode_orders_answer(struct service *s, struct service_reply *reply)
{
    if (reply->rc != LEASE_OK) {
        reply->outcome = SERVICE_NOT_POSSIBLE;
        reply->detail = znode_order_refusal(reply->rc);
        return;
    }
    struct writer w = writer_over(keep_bytes(s, ZNODE_STATUS_SIZE), ZNODE_STATUS_SIZE);
    znode_status_write(s->state, &w);
    reply->report = bytes_of(w.data, w.size);
}

void znode_orders_answer_query(struct service *s, struct bytes encoded, struct service_reply *reply)
{
    struct znode_query query;
    const bool decoded = znode_query_decode(encoded, &query);
    assert(decoded); /* It was checked when it arrived. */
    (void)decoded;
    struct writer w = writer_over(keep_bytes(s, ZNODE_MESSAGE_MAX), ZNODE_MESSAGE_MAX);
    znode_query_answer(s->state, &query, &w);
    reply->report = bytes_of(w.data, w.size);
}
