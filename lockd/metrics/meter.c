/* SPDX-License-Identifier: Apache-2.0
 *
 * meter.c -- see meter.h.
 */
#include "lockd/metrics/meter.h"

#include <assert.h>
#include <stddef.h>

void meter_reply(struct meter *m, enum operation method, enum wire_error outcome, uint64_t us)
{
    assert((unsigned)method < METER_OPERATIONS && (unsigned)outcome < METER_OUTCOMES);
    m->requests[method][outcome]++;
    histogram_add(&m->durations[method], us);
    if (method == OP_LOCK_ACQUIRE && outcome == WIRE_OK) {
        histogram_add(&m->lock_waits, us);
    }
}

/* A replica that was removed gives its slot to a new one. */
static struct meter_peer *peer_of(struct meter *m, paxos_id id)
{
    struct meter_peer *oldest = &m->peers[0];
    for (unsigned i = 0; i < PAXOS_MEMBERS_MAX; i++) {
        struct meter_peer *peer = &m->peers[i];
        if (peer->id == id) {
            return peer;
        }
        if (oldest->id != 0 && (peer->id == 0 || peer->sent_us < oldest->sent_us)) {
            oldest = peer;
        }
    }
    *oldest = (struct meter_peer){.id = id};
    return oldest;
}

void meter_sent(struct meter *m, uint64_t now_us, const struct paxos_message *message)
{
    if (message->type == PAXOS_MSG_HEARTBEAT) {
        struct meter_peer *peer = peer_of(m, message->to);
        if (peer->round != message->round) {
            peer->round = message->round;
            peer->sent_us = now_us;
            peer->awaits = true;
        }
    }
}

void meter_received(struct meter *m, uint64_t now_us, const struct paxos_message *message)
{
    if (message->type == PAXOS_MSG_HEARTBEAT_ACK) {
        struct meter_peer *peer = peer_of(m, message->from);
        if (peer->awaits && peer->round == message->round) {
            peer->awaits = false;
            histogram_add(&peer->round_trips, now_us - peer->sent_us);
        }
    }
}

static uint64_t answered(const struct meter *m, enum operation method)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < METER_OUTCOMES; i++) {
        sum += m->requests[method][i];
    }
    return sum;
}

struct meter_totals meter_totals(const struct meter *m)
{
    struct meter_totals totals = {.events = m->events};
    for (unsigned i = 0; i < METER_OPERATIONS; i++) {
        const enum operation method = (enum operation)i;
        const uint64_t count = answered(m, method);
        if (operation_is(method, OP_IS_READ)) {
            totals.reads += count;
        } else if (operation_is(method, OP_IS_COMMAND)) {
            totals.writes += count;
        } else if (operation_is(method, OP_IS_UPKEEP)) {
            totals.keepalives += count;
        }
    }
    return totals;
}

struct histogram meter_latencies(const struct meter *m)
{
    struct histogram sum = {.sum_us = 0};
    for (unsigned i = 0; i < METER_OPERATIONS; i++) {
        if (i == OP_LOCK_ACQUIRE || !operation_is((enum operation)i, OP_IS_READ | OP_IS_COMMAND)) {
            continue;
        }
        for (unsigned at = 0; at <= HISTOGRAM_BOUNDS; at++) {
            sum.counts[at] += m->durations[i].counts[at];
        }
        sum.sum_us += m->durations[i].sum_us;
    }
    return sum;
}
