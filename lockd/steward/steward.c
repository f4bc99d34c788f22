/* SPDX-License-Identifier: Apache-2.0
 *
 * steward.c -- starts and ends the steward's work with the mastership, and matches answers to
 * calls.  steward.h has the contract.
 */
#include "lockd/steward/internal.h"

#include "lockd/mover/mover.h"
#include "lockd/steward/acl_sync.h"
#include "paxos/base/min_max.h"

#include <stdlib.h>

enum { CALLS = POLLS_MAX + 2 };

struct steward *steward_create(struct service *service, const struct steward_host *host,
                               uint64_t seed)
{
    struct steward *s = calloc(1, sizeof *s);
    if (s != NULL) {
        s->service = service;
        s->host = *host;
        s->rng.state = seed;
    }
    return s;
}

/* -------------------------------------------------------------------- calls */

static struct call *call_at(struct term *t, uint32_t index)
{
    return index < POLLS_MAX    ? &t->polls[index].call
           : index == POLLS_MAX ? &t->mover_call
                                      : &t->acls_call;
}

static void request_locally(struct steward *s, const struct steward_call *call)
{
    const struct wire_request request = {
        .caller = wire_caller_of(SERVICE_STEWARD, call->number, LEASE_ROOT),
        .method = call->method,
        .content = call->order,
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
    service_request(s->service, s->now_ms, &request);
}

void steward_call(struct steward *s, struct call *call, const struct group_cell *to,
                  const struct group_order *order, call_ended *ended)
{
    s->calls = s->calls % UINT32_MAX + 1;
    *call = (struct call){
        .number = s->calls, .deadline_ms = s->now_ms + STEWARD_ANSWER_MS, .ended = ended};
    struct writer w = writer_over(s->order_bytes, sizeof s->order_bytes);
    group_order_encode(order, &w);
    assert(!w.failed);
    const struct steward_call out = {
        .number = call->number,
        .to = *to,
        .method = group_is_query(order->step) ? OP_GROUP_QUERY : OP_GROUP_ORDER,
        .order = bytes_of(w.data, w.size)};
    if (to->id == s->cell) {
        request_locally(s, &out);
    } else {
        s->host.send(s->host.context, &out);
    }
}

static void end_call(struct steward *s, uint32_t number, struct bytes content, bool refused)
{
    for (uint32_t i = 0; i < CALLS && number != 0; i++) {
        struct call *call = call_at(&s->term, i);
        if (call->number == number) {
            call->number = 0;
            call->refused = refused;
            call->ended(s, call, content);
            return;
        }
    }
}

void steward_reply(struct steward *s, uint64_t now_ms, const struct service_reply *reply)
{
    s->now_ms = now_ms;
    end_call(s, (uint32_t)reply->tag,
             reply->outcome == SERVICE_DONE ? reply->report : bytes_of(NULL, 0),
             /* refused= */ false);
}

void steward_answer(struct steward *s, uint64_t now_ms, uint32_t number, struct bytes content)
{
    s->now_ms = now_ms;
    end_call(s, number, content, /* refused= */ content.size == 0);
}

static void expire(struct steward *s, const struct call *call)
{
    if (s->now_ms >= call->deadline_ms) {
        end_call(s, call->number, bytes_of(NULL, 0), /* refused= */ false);
    }
}

static uint64_t deadline_ms(const struct call *call)
{
    return call->number != 0 ? call->deadline_ms : UINT64_MAX;
}

/* --------------------------------------------------------------------- turns */

static void end_term(struct steward *s)
{
    mover_destroy(s->term.mover);
    acl_sync_destroy(s->term.acls);
    s->term = (struct term){.epoch = 0};
}

static void read_own_state(struct steward *s)
{
    struct writer w = writer_over(s->report_bytes, sizeof s->report_bytes);
    lease_group_query(service_state(s->service), s->cell,
                      &(struct group_order){.step = GROUP_MAPS, .maps.next = true}, &w);
    const bool valid = group_report_decode(bytes_of(w.data, w.size), &s->report) &&
                       (s->report.seal == 0 || group_map_parse(s->report.map, &s->next_map));
    assert(valid);
}

static void tick(struct steward *s, const struct paxos_members *members)
{
    const bool is_in_doubt = s->term.epoch != 0 && !service_has_standing(s->service, s->now_ms);
    s->tick_ms = s->now_ms + (is_in_doubt ? STEWARD_DOUBT_TICK_MS : STEWARD_TICK_MS);
    endpoints_observe(&s->endpoints, members, &s->host);
    if (s->term.epoch == 0) {
        return;
    }
    read_own_state(s);
    for (uint32_t i = 0; i < POLLS_MAX; i++) {
        expire(s, &s->term.polls[i].call);
    }
    stalls_tick(s);
    questions_tick(s);
    finish_tick(s);
}

/* A cell that has just joined must ask at once, because it serves unconfirmed until the answer. */
static bool has_new_map(const struct steward *s)
{
    const struct group_map *map = lease_group_map(service_state(s->service));
    return s->term.epoch != 0 && map != NULL && map->epoch != s->term.map_epoch;
}

void steward_run(struct steward *s, uint64_t now_ms, uint64_t wall_ms)
{
    const uint64_t epoch = service_steward_epoch(s->service);
    if (epoch == s->term.epoch && now_ms < steward_wake_ms(s)) {
        return;
    }
    struct paxos_status status;
    paxos_status(service_paxos(s->service), now_ms, &status);
    s->now_ms = now_ms;
    s->wall_ms = wall_ms;
    s->cell = status.cell;
    s->level = status.members->level;
    if (epoch != s->term.epoch) {
        end_term(s);
        s->term.epoch = epoch;
        s->tick_ms = 0;
    }
    if (now_ms >= s->tick_ms || has_new_map(s)) {
        tick(s, status.members);
    }
    if (epoch != 0) {
        expire(s, &s->term.mover_call);
        expire(s, &s->term.acls_call);
        finish_run(s);
        acls_run(s);
    }
}

uint64_t steward_wake_ms(const struct steward *s)
{
    const struct term *t = &s->term;
    if (t->epoch == 0) {
        return s->tick_ms;
    }
    if (has_new_map(s)) {
        return 0;
    }
    const uint64_t calls_ms = min_of(deadline_ms(&t->mover_call), deadline_ms(&t->acls_call));
    return min_of(min_of(s->tick_ms, calls_ms), min_of(finish_wake_ms(s), acls_wake_ms(s)));
}

bool steward_is_active(const struct steward *s)
{
    return s->term.epoch != 0;
}

void steward_destroy(struct steward *s)
{
    if (s != NULL) {
        end_term(s);
        free(s);
    }
}
