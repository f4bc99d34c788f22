/* SPDX-License-Identifier: Apache-2.0
 *
 * shutdown.c -- a clean shutdown: answers what was accepted, then hands the mastership over.
 *
 * Paxos first waits until all proposed slots are chosen.  Then it hands the mastership over by
 * itself.
 */
#include "lockd/core/shutdown.h"

#include "lockd/core/base/core.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/commands/backlog.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/extensions.h"
#include "lockd/core/replica/tables.h"
#include "lockd/core/requests/reads.h"
#include "lockd/core/sessions/sessions.h"
#include "lockd/core/sessions/waiting.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/pure.h"

/* Starts a round for the waiting KeepAlives.  Otherwise they would delay the hand-over until
 * the next heartbeat. */
static void confirm_keepalives(struct service *s)
{
    uint64_t round;
    if (s->epoch != 0 && keepalives_wait(s) &&
        paxos_confirm(s->paxos, s->now_ms, /* urgent= */ true, &round) != PAXOS_OK) {
        /* The mastership was lost while the event loop was blocked. */
        service_update_mastership(s);
    }
}

void service_hand_over(struct service *s, uint64_t now_ms)
{
    service_set_time(s, now_ms);
    if (!s->closing) {
        s->closing = true;
        s->release_by_ms = now_ms + s->config.paxos.lease_ms;
        confirm_keepalives(s);
    }
}

/* When to hand the mastership over: once all accepted requests are proposed or answered, but
 * no later than release_by_ms. */
static uint64_t release_at_ms(const struct service *s)
{
    const bool drained = commands_unproposed(s) == 0 && backlog_count(s) == 0 &&
                         caches_held(s) == 0 && !reads_wait(s) && !keepalives_wait(s) &&
                         !watches_wait(s) && !extensions_have_waiters(s);
    return s->epoch == 0 || drained ? s->now_ms : s->release_by_ms;
}

void shutdown_continue(struct service *s)
{
    if (s->closing && !s->released && s->now_ms >= release_at_ms(s)) {
        s->released = true;
        service_step(s, &(struct paxos_event){.type = PAXOS_HAND_OVER, .now_ms = s->now_ms});
    }
}

uint64_t shutdown_wake_ms(const struct service *s)
{
    return s->closing && !s->released ? release_at_ms(s) : UINT64_MAX;
}

bool is_handed_over(const struct service *s)
{
    if (!s->closing || !s->released || commands_count(s) > 0 || reads_wait(s) ||
        keepalives_wait(s) || watches_wait(s) || s->refusals_count > 0 || waiting_any(s)) {
        return false;
    }
    struct paxos_status status;
    paxos_status(s->paxos, s->now_ms, &status);
    return status.role != PAXOS_MASTER;
}

bool service_idle(const struct service *s)
{
    uint32_t events;
    events_of_turn(s, &events);
    return is_handed_over(s) && s->replies_count == 0 && events == 0 && s->final_set &&
           tables_written(s);
}
