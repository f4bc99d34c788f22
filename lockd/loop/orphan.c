/* SPDX-License-Identifier: Apache-2.0
 *
 * orphan.c -- keeps a cell from serving beside the one that has replaced it.
 *
 * An old replica that a member refuses asks for that member's ancestors, and the core decides; see
 * lockd/core/replica/orphan.h.  The answer isn't authenticated, so it must have the old cell's id,
 * which the question doesn't reveal.  With TLS, the address must also have shown a certificate of
 * the cell's CA.
 */
#include "lockd/loop/internal.h"

#include "lockd/os/ancestors.h"
#include "lockd/os/clock.h"
#include "paxos/base/min_max.h"

static_assert((int)ANCESTORS_BYTES < (int)HELLO_REFUSAL_MAX, "the answer fits");

enum { AWAIT_HEARTBEATS = 10 }; /* A refusal and an inquiry take five round trips. */

static uint64_t cell_id(const struct loop *l)
{
    struct service_status status;
    service_status(l->service, l->polled_ms, &status);
    return status.paxos.cell;
}

void loop_open_orphan(struct loop *l, const struct ancestors *ancestors)
{
    const struct config *config = l->config;
    peers_set_ancestors(l->peers, ancestors_of(ancestors, cell_id(l)));
    const uint64_t wait_ms = min_of(AWAIT_HEARTBEATS * (uint64_t)config->heartbeat_ms,
                                    2 * (uint64_t)config->master_lease_ms);
    service_await_members(l->service, clock_boottime_ms() + wait_ms);
    l->awaits_members = true;
}

void loop_check_members(struct loop *l)
{
    if (l->awaits_members && peers_are_accounted_for(l->peers)) {
        l->awaits_members = false;
        service_await_members(l->service, /* until_ms= */ 0);
    }
}

bool loop_on_peer_refuses(void *context, paxos_id peer)
{
    struct loop *l = context;
    service_peer_refuses(l->service, peer);
    return service_may_be_replaced(l->service, l->polled_ms);
}

void loop_on_ancestors(void *context, paxos_id peer, const char *line)
{
    struct loop *l = context;
    if (ancestors_include(line, cell_id(l))) {
        service_peer_descends(l->service, l->polled_ms, peer);
    }
}
