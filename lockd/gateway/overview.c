/* SPDX-License-Identifier: Apache-2.0
 *
 * overview.c -- translates the reply to `cell.overview`.
 */
#include "lockd/gateway/internal.h"

#include <assert.h>

static_assert((int)WIRE_OVERVIEW_MAX == (int)SERVICE_OVERVIEW_MAX &&
                  (int)WIRE_OVERVIEW_DEFAULT == (int)SERVICE_OVERVIEW_DEFAULT &&
                  (int)WIRE_OVERVIEW_QUEUE == (int)LEASE_WAITERS_SHOWN &&
                  (int)WIRE_OVERVIEW_MASTERS == (int)SERVICE_MASTERS_MAX &&
                  (int)WIRE_OVERVIEW_RESERVATIONS == (int)SERVICE_RESERVATIONS_MAX &&
                  (int)WIRE_OVERVIEW_NAMES == (int)SERVICE_RESERVED_NAMES,
              "clients know how long the lists can be");

/* In g->names they follow those of held locks, awaited locks and quotas. */
enum { RESERVED_NAMES_FIRST = 3 * SERVICE_OVERVIEW_MAX };
static_assert(RESERVED_NAMES_FIRST + SERVICE_RESERVATIONS_MAX * SERVICE_RESERVED_NAMES <=
                  LEASE_LIST_MAX,
              "there is room for the names");

/* Replicas may have different wall clocks. */
static uint64_t elapsed_ms(uint64_t from_ms, uint64_t to_ms)
{
    return from_ms < to_ms ? to_ms - from_ms : 0;
}

static struct wire_overview_claim claim_of(const struct lease_claim *claim, uint64_t now_ms)
{
    return (struct wire_overview_claim){
        .mode = gateway_mode(claim->mode),
        .session = claim->session,
        .label = gateway_wire_text(claim->label),
        .principal = gateway_wire_text(claim->principal),
        .for_ms = elapsed_ms(claim->since_wall_ms, now_ms),
        .delayed = claim->delayed,
    };
}

/* Translates locks to the elements of g->overview_locks from `first` on. */
static const struct wire_overview_lock *put_locks(struct gateway *g, uint32_t first,
                                                  const struct lease_lock *locks,
                                                  uint32_t count, uint64_t now_ms)
{
    assert(count <= SERVICE_OVERVIEW_MAX);
    for (uint32_t i = 0; i < count; i++) {
        const struct lease_lock *lock = &locks[i];
        const uint32_t at = first + i;
        struct wire_overview_claim *queue =
            &g->overview_queue[(size_t)at * LEASE_WAITERS_SHOWN];
        for (uint32_t k = 0; k < lock->waiters_count; k++) {
            queue[k] = claim_of(&lock->waiters[k], now_ms);
        }
        g->overview_locks[at] = (struct wire_overview_lock){
            .name = gateway_name(g, bytes_of(lock->path, lock->path_size), g->names[at]),
            .holders = lock->held,
            .waiters = lock->waiting,
            .has_holder = lock->has_holder,
            .queue = queue,
            .queue_count = lock->waiters_count,
        };
        if (lock->has_holder) {
            g->overview_locks[at].holder = claim_of(&lock->holder, now_ms);
        }
    }
    return &g->overview_locks[first];
}

static void put_sessions(struct gateway *g, const struct service_overview *in)
{
    assert(in->sessions_count <= SERVICE_OVERVIEW_MAX);
    for (uint32_t i = 0; i < in->sessions_count; i++) {
        const struct lease_session *session = &in->sessions[i].session;
        g->overview_sessions[i] = (struct wire_overview_session){
            .session = session->id,
            .label = gateway_wire_text(session->label),
            .principal = gateway_wire_text(session->principal),
            .lease_ms = session->lease_ms,
            .left_ms = in->sessions[i].left_ms,
            .held = session->held,
            .waiting = session->waiting,
        };
    }
}

static void put_quotas(struct gateway *g, const struct service_overview *in)
{
    assert(in->quotas_count <= SERVICE_OVERVIEW_MAX);
    for (uint32_t i = 0; i < in->quotas_count; i++) {
        g->quotas[i] = gateway_quota(g, &in->quotas[i], g->names[2 * SERVICE_OVERVIEW_MAX + i]);
    }
}

static void put_reservations(struct gateway *g, const struct service_overview *in)
{
    assert(in->reservations_count <= SERVICE_RESERVATIONS_MAX);
    uint32_t at = RESERVED_NAMES_FIRST;
    for (uint32_t i = 0; i < in->reservations_count; i++) {
        const struct service_reservation *r = &in->reservations[i];
        for (uint32_t k = 0; k < r->names_count; k++) {
            g->reserved_names[i][k] = (struct wire_reserved_name){
                .name = gateway_name(g, r->names[k].path, g->names[at++]),
                .written = r->names[k].written};
        }
        g->reservations[i] = (struct wire_reservation){
            .home = gateway_wire_text(r->reservation.coordinator),
            .label = gateway_wire_text(r->reservation.label),
            .principal = gateway_wire_text(r->reservation.principal),
            .for_ms = elapsed_ms(r->reservation.wall_ms, in->wall_ms),
            .names = g->reserved_names[i],
            .names_count = r->names_count,
            .more_names = r->reservation.names - r->names_count,
        };
    }
}

void gateway_put_overview(struct gateway *g, const struct service_overview *in,
                          struct wire_reply *out)
{
    assert(in->masters_count <= SERVICE_MASTERS_MAX);
    for (uint32_t i = 0; i < in->masters_count; i++) {
        g->overview_masters[i] =
            (struct wire_overview_master){.epoch = in->masters[i].epoch,
                                          .replica = in->masters[i].replica,
                                          .since_ms = in->masters[i].wall_ms};
    }
    put_sessions(g, in);
    put_quotas(g, in);
    put_reservations(g, in);
    g->overview = (struct wire_overview){
        .replica = g->config.self,
        .now_ms = in->wall_ms,
        .held = put_locks(g, 0, in->held, in->held_count, in->wall_ms),
        .held_count = in->held_count,
        .awaited =
            put_locks(g, SERVICE_OVERVIEW_MAX, in->awaited, in->awaited_count, in->wall_ms),
        .awaited_count = in->awaited_count,
        .has_sessions = in->has_sessions,
        .sessions = g->overview_sessions,
        .sessions_count = in->sessions_count,
        .masters = g->overview_masters,
        .masters_count = in->masters_count,
        .partial = in->partial,
        .quotas = g->quotas,
        .quotas_count = in->quotas_count,
        .quotas_next = in->quotas_next,
        .reservations = g->reservations,
        .reservations_count = in->reservations_count,
    };
    if (g->config.totals != NULL) {
        g->overview.has_totals = true;
        g->overview.totals = g->config.totals(g->config.context);
    }
    out->overview = &g->overview;
}
