/* SPDX-License-Identifier: Apache-2.0
 *
 * decisions.c -- the home delivers a decision until all parties have applied it.
 *
 * Only then may it forget the decision, because it reports a span without one as aborted.
 */
#include "lockd/core/twophase/internal.h"

#include "paxos/base/pure.h"

void decisions_send_order(struct service *s, const struct home_span *span,
                          const struct voter *voter, enum span_step step, bool succeeded)
{
    cells_send(s, (struct span_message){.step = step,
                                        .to = voter->cell,
                                        .id = span->id,
                                        .reservation = voter->reservation,
                                        .succeeded = succeeded,
                                        .rank = span->rank});
}

void decisions_answer(struct service *s, const struct span_message *m)
{
    struct span_message order = {
        .step = SPAN_ABORT, .to = m->from, .id = m->id, .reservation = m->reservation};
    struct lease_decision decision = {.count = 0};
    lease_decision_find(s->state, m->id, &decision);
    for (uint32_t i = 0; i < decision.count; i++) {
        if (decision.parties[i].cell == m->from &&
            decision.parties[i].reservation == m->reservation) {
            order.step = SPAN_COMMIT;
            order.succeeded = decision.succeeded;
        }
    }
    if (m->reservation != 0) {
        cells_send(s, order);
    }
}

void decisions_flush(struct service *s)
{
    struct spans *all = s->spans;
    uint8_t numbers[sizeof all->forgotten];
    struct writer w = writer_over(numbers, sizeof numbers);
    uint32_t left = all->forgotten_count;
    while (left > 0 && w.size < s->batch_bytes / 2) {
        write_u64(&w, all->forgotten[--left]);
    }
    if (w.size > 0 &&
        span_queue_step(s, &(struct span_message){.step = SPAN_FORGET,
                                                  .data = bytes_of(numbers, w.size)})) {
        all->forgotten_count = left;
    }
}

/* A cell whose id has left the map has no reservation: it was emptied, restored or lost. */
static void forget_if_done(struct service *s, struct home_span *span)
{
    struct spans *all = s->spans;
    for (uint32_t i = 1; i < span->count; i++) {
        if (span->voters[i].reservation != 0 && cells_has(s, span->voters[i].cell)) {
            return;
        }
    }
    if (all->forgotten_count == SPAN_FORGET_MAX) {
        decisions_flush(s);
    }
    if (all->forgotten_count < SPAN_FORGET_MAX) {
        all->forgotten[all->forgotten_count++] = span->voters[0].reservation;
        home_remove(s, span);
    }
}

void decisions_deliver(struct service *s, struct home_span *span)
{
    for (uint32_t i = 1; i < span->count; i++) {
        if (span->voters[i].reservation != 0) {
            decisions_send_order(s, span, &span->voters[i], SPAN_COMMIT, span->succeeded);
        }
    }
    forget_if_done(s, span);
}

void decisions_done(struct service *s, struct home_span *span, struct voter *party)
{
    party->reservation = 0;
    forget_if_done(s, span);
}

void decisions_begin(struct service *s)
{
    struct lease_decision d = {.number = 0};
    while (lease_decision_next(s->state, d.number, &d)) {
        struct home_span *span = home_add(s, d.id, 1 + d.count);
        span->phase = SPAN_COMMITTED;
        span->succeeded = d.succeeded;
        span->voters[0].reservation = d.number;
        for (uint32_t i = 0; i < d.count; i++) {
            span->voters[1 + i].cell = d.parties[i].cell;
            span->voters[1 + i].reservation = d.parties[i].reservation;
        }
        decisions_deliver(s, span);
    }
}
