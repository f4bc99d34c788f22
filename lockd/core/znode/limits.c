/* SPDX-License-Identifier: Apache-2.0
 *
 * limits.c -- delays the requests of ZooKeeper's clients, which have no error for a rate limit.
 *
 * A request is counted when it is the next one of its connection, not when it arrives.  So
 * connections take turns however much each has pipelined, and a read waits until the replies before
 * it are paid for.
 *
 * Pings wait behind delayed requests, so the replies to those must keep the session alive.  A
 * client may send a request after a third of its timeout in silence, and gives up after two thirds.
 */
#include "lockd/core/znode/internal.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum { DELAYS_PER_TIMEOUT = 6 };

void zookeeper_set_limits(struct service *s, struct limits *limits, struct bytes principal)
{
    s->zookeeper->limits = limits;
    s->zookeeper->principal = principal;
}

static bool counts(const struct zookeeper *z, int32_t type)
{
    return z->limits != NULL && type != ZK_PING && type != ZK_CLOSE_SESSION && type != ZK_CONNECT;
}

uint64_t zk_admit(struct service *s, struct zk_connection *c, int32_t type, size_t size)
{
    struct zookeeper *z = s->zookeeper;
    struct limits_refusal delay;
    if (c->not_before_ms != 0 || !counts(z, type)) {
        return c->not_before_ms;
    }
    c->not_before_ms = s->now_ms;
    if (!limits_reserve(z->limits, s->now_ms, z->principal, size, &delay)) {
        c->not_before_ms += min_of(delay.retry_ms, c->timeout_ms / DELAYS_PER_TIMEOUT);
        z->output.limit = delay.report ? delay : z->output.limit;
    }
    return c->not_before_ms;
}

void zk_count_reply(struct service *s, int32_t type, size_t size)
{
    struct zookeeper *z = s->zookeeper;
    if (counts(z, type)) {
        limits_replied(z->limits, s->now_ms, z->principal, OP_NONE, size);
    }
}
