/* SPDX-License-Identifier: Apache-2.0
 *
 * exceeded.c -- see exceeded.h.
 */
#include "lockd/core/base/exceeded.h"

#include "paxos/base/pure.h"

void exceeded_set_both(struct service *s, struct service_reply *reply, enum service_limit limit,
                       uint64_t value, uint64_t bytes)
{
    struct service_exceeded *exceeded = keep_bytes(s, sizeof *exceeded);
    *exceeded = (struct service_exceeded){.limit = limit, .value = value, .bytes = bytes};
    reply->exceeded = exceeded;
}

void exceeded_set(struct service *s, struct service_reply *reply, enum service_limit limit,
                  uint64_t value)
{
    exceeded_set_both(s, reply, limit, value, /* bytes= */ 0);
}

void exceeded_by_queue(struct service *s, struct service_reply *reply)
{
    if (operation_is(reply->op, OP_IS_READ)) {
        exceeded_set(s, reply, SERVICE_LIMIT_READ_QUEUE, s->config.reads_max);
    } else if (operation_is(reply->op, OP_IS_NUMBERED) || reply->op == OP_SESSION_OPEN) {
        exceeded_set_both(s, reply, SERVICE_LIMIT_COMMAND_QUEUE, s->config.queue_commands_max,
                          s->config.queue_bytes_max);
    }
}

void exceeded_by_name(struct service *s, struct bytes name, struct service_reply *reply)
{
    enum { BEFORE_PATH = 3 }; /* Slashes in "/ls/CELL/". */
    size_t slashes = 0, path = 0, component = 0;
    for (size_t i = 0; i < name.size && component <= LEASE_COMPONENT_MAX; i++) {
        path += slashes >= BEFORE_PATH;
        slashes += name.data[i] == '/';
        component = name.data[i] == '/' ? 0 : component + 1;
    }
    if (component > LEASE_COMPONENT_MAX) {
        exceeded_set(s, reply, SERVICE_LIMIT_COMPONENT, LEASE_COMPONENT_MAX);
    } else if (path > LEASE_PATH_MAX) {
        exceeded_set(s, reply, SERVICE_LIMIT_PATH, LEASE_PATH_MAX);
    } else if (slashes >= BEFORE_PATH + LEASE_DEPTH_MAX) {
        exceeded_set(s, reply, SERVICE_LIMIT_DEPTH, LEASE_DEPTH_MAX);
    }
}
