/* SPDX-License-Identifier: Apache-2.0
 *
 * silence.c -- probes a connection that has gone silent, and leaves it if the replica hangs.
 *
 * If an answer is due and no bytes arrive, the client sends cell.status as a probe.  If the
 * probe isn't answered either, the client leaves.  A master answers a probe at once, even
 * while it waits for its disk or its peers.  So a fraction of a second is enough to tell a
 * hung master from a busy one.  The client waits longer only while one-shot commands are
 * unanswered, because leaving would make their outcomes unknown.
 *
 * If the search leads back to the same master, that master was only slow.  Its timeout then
 * doubles each time, up to that of a new connection.  Otherwise the clients of an overloaded
 * master would keep reconnecting and add to its load.
 *
 * With TLS, a single new connection adds as much load as hundreds of requests, and after a
 * fail-over all clients come to the new master at the same time.  So they give it more time at
 * first.
 *
 * A client with CROWDED_CALLS unanswered calls also gives a new master more time, because leaving
 * would send all those calls again.  The timeouts don't follow a master's usual delay, because that
 * delay says little about a stall.
 */
#include "libclient/engine/internal.h"

#include "paxos/base/min_max.h"

enum {
    IDLE_DOUBLINGS = 4,        /* Limit on doubling the time between probes. */
    WATCHES_QUIET_MS = 6000,   /* Silence before a probe if there are only watches: the master
                                * reports progress every 5 s. */
    SETTLING_MS = 5000,        /* With TLS, a replica has so long to get through the requests of
                                * all clients ... */
    CROWDED_CALLS = 256,       /* ... and also if so many of this client are unanswered. */
};

/* How long a connection may be silent while an answer is due.  While one-shot commands are
 * unanswered, the full timeout applies, since leaving would make their outcomes unknown.  It
 * also applies during a slow upload, which stalls whenever a packet is lost.
 *
 * A new master first receives the unanswered requests of all clients again.  Acquires that wait
 * get no reply, and a probe comes behind them.  A client that left would send them all again. */
uint64_t silence_timeout_ms(const struct engine *e, uint64_t now_ms)
{
    const uint64_t limit_ms = e->config.connect_ms;
    if (now_ms - e->link.ready_ms < SETTLING_MS &&
        (e->config.tls || e->in_flight >= CROWDED_CALLS)) {
        return link_patient_timeout_ms(e);
    }
    const uint64_t ms = (uint64_t)SILENCE_MS << e->link.silence_doublings;
    return e->one_shots > 0 || link_is_uploading(&e->link) || ms > limit_ms ? limit_ms : ms;
}

uint64_t silence_outage_at_ms(struct engine *e, uint64_t now_ms)
{
    const struct link *l = &e->link;
    if (l->state != LINK_READY) {
        return (e->endpoints.searching ? e->endpoints.since_ms : now_ms) + SILENCE_OUTAGE_MS;
    }
    if (l->probe->state != CALL_SENT) {
        call_send(l->probe, now_ms);
    }
    return max_of(l->probe->sent_ms, l->received_ms) + SILENCE_OUTAGE_MS;
}

void silence_request_sent(struct engine *e, uint64_t now_ms)
{
    struct link *l = &e->link;
    if (e->in_flight == 1) {
        l->received_ms = now_ms;
    }
    if (l->idle_probes > 0 && l->probe->state != CALL_SENT) {
        l->idle_probes = 0;
    }
    const uint64_t check_ms = now_ms + silence_timeout_ms(e, now_ms);
    const bool is_in_use = l->state == LINK_READY || l->state == LINK_REPLICA;
    if (is_in_use && (!timer_set(&l->timer) || l->timer.at_ms > check_ms)) {
        timers_set(&e->timers, &l->timer, check_ms);
    }
}

/* How long the connection may be silent before a probe.  If only waiting acquires are
 * unanswered, silence is normal, so each answered probe doubles the time to the next.
 * KeepAlives also detect a lost master. */
static uint64_t ms_before_probe(const struct engine *e, uint64_t now_ms)
{
    const uint32_t idle_probes =
        e->link.idle_probes < IDLE_DOUBLINGS ? e->link.idle_probes : (uint32_t)IDLE_DOUBLINGS;
    return e->answers_due > 0 ? silence_timeout_ms(e, now_ms)
           : e->in_flight > 0 ? (uint64_t)SILENCE_MS << idle_probes
                              : WATCHES_QUIET_MS;
}

void silence_check(struct engine *e, uint64_t now_ms)
{
    struct link *l = &e->link;
    const uint64_t quiet_ms = ms_before_probe(e, now_ms);
    const uint64_t timeout_ms = silence_timeout_ms(e, now_ms);
    if (now_ms < l->received_ms + quiet_ms) {
        timers_set(&e->timers, &l->timer, l->received_ms + quiet_ms);
    } else if (l->probe->state != CALL_SENT) {
        call_send(l->probe, now_ms);
        l->silent_since_ms = now_ms;
        timers_set(&e->timers, &l->timer, now_ms + timeout_ms);
    } else if (l->silent_since_ms < l->probe->sent_ms) { /* Was sent to list the members. */
        l->silent_since_ms = now_ms;
        timers_set(&e->timers, &l->timer, now_ms + timeout_ms);
    } else if (now_ms < l->silent_since_ms + timeout_ms) {
        timers_set(&e->timers, &l->timer, l->silent_since_ms + timeout_ms);
    } else {
        l->silent_epoch = l->epoch;
        link_leave(e, now_ms, "it has stopped responding");
    }
}
