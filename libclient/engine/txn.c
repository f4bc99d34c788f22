/* SPDX-License-Identifier: Apache-2.0
 *
 * txn.c -- matches the results of a transaction with its operations.
 */
#include "libclient/engine/internal.h"

#include "libclient/group/all_cells.h"

static void on_committed(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    const struct wire_request *r = &c->request;
    const uint32_t expected = reply->succeeded ? r->txn.then_count : r->txn.otherwise_count;
    if (reply->results_count != expected) {
        call_reply_malformed(c, now_ms,
                             "the reply to node.txn lacks the result of an operation");
        return;
    }
    c->answer = answer_fill(c->answer, LOCKD_OK, reply);
    const struct wire_request *operations = reply->succeeded ? r->txn.then : r->txn.otherwise;
    for (size_t i = 0; i < c->answer->public.results_count; i++) {
        struct lockd_answer *result = (struct lockd_answer *)c->answer->public.results[i];
        if (operations[i].method == OP_NODE_GET && !result->has_stat) {
            result->rc = LOCKD_E_NO_NODE;
        }
    }
    if (c->engine->group != NULL && request_needs_twophase(r)) {
        twophase_call_committed(c, now_ms, operations, expected);
    }
    if (reply->group_epoch == 0 || !acl_copies_take_over(c, now_ms, reply)) {
        call_end(c, now_ms, c->answer->public.rc);
    }
}

const struct call_kind call_txn = {.succeeded = on_committed};
