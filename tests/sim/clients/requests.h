/* SPDX-License-Identifier: Apache-2.0
 *
 * requests.h -- random requests of clients without sessions.
 *
 * They concern a few names that all clients share.  Each write has unique content.  Some
 * requests have conditions, which sometimes hold.
 */
#ifndef TESTS_SIM_CLIENTS_REQUESTS_H
#define TESTS_SIM_CLIENTS_REQUESTS_H

#include "paxos/base/rng.h"
#include "tools/check/history.h"

enum { REQUEST_NAMES = 10, REQUEST_LIST_MAX = 5 };

/* Zero-initialise, except for the generator. */
struct requests {
    struct rng rng;
    uint64_t instances[REQUEST_NAMES]; /* As any client saw them last. */
    uint64_t generations[REQUEST_NAMES];
};

/* The caller must add the request to the history as its next op: the content names that op.
 * The history owns the content. */
struct history_request request_any(struct requests *q, struct history *h);
struct history_request request_put(struct requests *q, struct history *h);

/* The same on fewer names, for workload_rush(). */
struct history_request request_hot_put(struct requests *q, struct history *h);
struct history_request request_hot_read(struct requests *q);

/* Remembers the instance and generation in an op's result, for later conditions. */
void request_seen(struct requests *q, const struct history_op *op);

#endif
