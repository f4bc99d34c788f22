/* SPDX-License-Identifier: Apache-2.0
 *
 * decisions.c -- the coordinator repeats COMMIT until every participant has acknowledged it.
 *
 * The coordinator must keep its stored commit decision until then.  A transaction without a stored
 * decision is presumed aborted, so a participant that asked for a decision that was deleted too
 * early would be told to abort.
 */
#include "lockd/core/twophase/internal.h"

#include "paxos/base/pure.h"

static struct twophase_message message_to(const struct coordinated_txn *txn,
                                          const struct voter *voter, enum twophase_step step)
{
    return (struct twophase_message){.step = step,
                                     .to = voter->cell,
                                     .id = txn->id,
                                     .reservation = voter->reservation,
                                     .rank = txn->rank};
}

static void send_commit(struct service *s, const struct coordinated_txn *txn,
                        const struct voter *voter)
{
    struct twophase_message commit = message_to(txn, voter, TWOPHASE_COMMIT);
    commit.succeeded = txn->succeeded;
    cells_send(s, commit);
}

void decisions_send_abort(struct service *s, const struct coordinated_txn *txn,
                          const struct voter *voter, bool is_final)
{
    struct twophase_message m = message_to(txn, voter, TWOPHASE_ABORT);
    m.is_final = is_final;
    cells_send(s, m);
}

void decisions_answer(struct service *s, const struct twophase_message *m)
{
    struct twophase_message answer = {
        .step = TWOPHASE_ABORT, .to = m->from, .id = m->id, .reservation = m->reservation};
    struct lease_decision decision = {.count = 0};
    lease_decision_find(s->state, m->id, &decision);
    for (uint32_t i = 0; i < decision.count; i++) {
        if (decision.participants[i].cell == m->from &&
            decision.participants[i].reservation == m->reservation) {
            answer.step = TWOPHASE_COMMIT;
            answer.succeeded = decision.succeeded;
        }
    }
    if (m->reservation != 0) {
        cells_send(s, answer);
    }
}

void decisions_flush(struct service *s)
{
    struct twophase *all = s->twophase;
    uint8_t numbers[sizeof all->forgotten];
    struct writer w = writer_over(numbers, sizeof numbers);
    uint32_t left = all->forgotten_count;
    while (left > 0 && w.size < s->batch_bytes / 2) {
        write_u64(&w, all->forgotten[--left]);
    }
    if (w.size > 0 && twophase_queue_step(s, &(struct twophase_message){
                                                 .step = TWOPHASE_FORGET,
                                                 .forgotten = bytes_of(numbers, w.size)})) {
        all->forgotten_count = left;
    }
}

/* Once every participant has acknowledged COMMIT, removes the transaction from memory and schedules
 * its stored decision for deletion.  A participant whose id is no longer in the shard map needn't
 * acknowledge: it was emptied, restored from a backup or lost, so it has no prepared transaction
 * left. */
static void forget_if_done(struct service *s, struct coordinated_txn *txn)
{
    struct twophase *all = s->twophase;
    for (uint32_t i = 1; i < txn->count; i++) {
        if (txn->voters[i].reservation != 0 && cells_has(s, txn->voters[i].cell)) {
            return;
        }
    }
    if (all->forgotten_count == TWOPHASE_FORGET_MAX) {
        decisions_flush(s);
    }
    if (all->forgotten_count < TWOPHASE_FORGET_MAX) {
        all->forgotten[all->forgotten_count++] = txn->voters[0].reservation;
        coordinator_remove(s, txn);
    }
}

void decisions_deliver(struct service *s, struct coordinated_txn *txn)
{
    for (uint32_t i = 1; i < txn->count; i++) {
        if (txn->voters[i].reservation != 0) {
            send_commit(s, txn, &txn->voters[i]);
        }
    }
    forget_if_done(s, txn);
}

void decisions_done(struct service *s, struct coordinated_txn *txn, struct voter *participant)
{
    participant->reservation = 0;
    forget_if_done(s, txn);
}

void decisions_begin(struct service *s)
{
    struct lease_decision d = {.number = 0};
    while (lease_decision_next(s->state, d.number, &d)) {
        struct coordinated_txn *txn = coordinator_add(s, d.id, 1 + d.count);
        txn->phase = TWOPHASE_COMMITTED;
        txn->succeeded = d.succeeded;
        txn->voters[0].reservation = d.number;
        for (uint32_t i = 0; i < d.count; i++) {
            txn->voters[1 + i].cell = d.participants[i].cell;
            txn->voters[1 + i].reservation = d.participants[i].reservation;
        }
        decisions_deliver(s, txn);
    }
}
