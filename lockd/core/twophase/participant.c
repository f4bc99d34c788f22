/* SPDX-License-Identifier: Apache-2.0
 *
 * participant.c -- a cell that has a share of another home's span.
 *
 * The master keeps nothing in memory for it.  It logs each order, and sends the vote that the
 * log produces.  It never ends a reservation by itself, but requests the decision until it
 * comes.
 */
#include "lockd/core/twophase/internal.h"

#include "lockd/core/commands.h"
#include "lockd/core/txn.h"

#include "paxos/base/pure.h"

enum { TAKE_ORDER_MAX = 128 }; /* Upper bound for the size of an encoded GROUP_TAKE. */

static void send_vote(struct service *s, const struct twophase_message *prepare,
                      const struct twophase_vote *vote, uint64_t reservation)
{
    const size_t size = twophase_vote_size(vote);
    struct writer w = writer_over(keep_bytes(s, size), size);
    twophase_vote_encode(vote, &w);
    cells_send(s, (struct twophase_message){.step = TWOPHASE_VOTE,
                                            .to = prepare->from,
                                            .id = prepare->id,
                                            .reservation = reservation,
                                            .vote = bytes_of(w.data, w.size)});
}

void participant_prepare(struct service *s, const struct twophase_message *m)
{
    struct twophase_message head = *m;
    head.share = bytes_of(NULL, 0);
    const struct lease_command reserve = {.type = LEASE_CMD_RESERVE,
                                          .principal = m->principal,
                                          .txn_body = m->share,
                                          .message = twophase_encode_kept(s, &head),
                                          .if_generation = LEASE_ANY,
                                          .if_instance = LEASE_ANY};
    if (m->share.size > TWOPHASE_SHARE_MAX || !lease_txn_body_valid(&reserve) ||
        !lease_share_is_sharded(&reserve) || m->from != m->id.coordinator) {
        return;
    }
    struct twophase_vote refusal = {.rc = LEASE_PAUSED,
                                    .outcome = (uint8_t)twophase_shortage(s, &reserve),
                                    .pause = LEASE_PAUSE_UNDECIDED};
    if (refusal.outcome == SERVICE_DONE && !s->closing) {
        /* Each span is a queue of its own, so that none waits for the caches of another. */
        const uint64_t queue_key =
            table_hash_pair(s, m->id.coordinator ^ m->id.epoch, m->id.number) | 1;
        if (!precedence_admits_command(s, m->rank, &reserve)) {
            refusal.pause = LEASE_PAUSE_OUTRANKED;
        } else if (commands_queue_own(s, &reserve, queue_key)) {
            return;
        }
    }
    send_vote(s, m, &refusal, /* reservation= */ 0);
}

void participant_vote(struct service *s, const struct lease_command *command,
                      const struct lease_result *result)
{
    struct twophase_message prepare;
    struct twophase_vote vote;
    if (!twophase_message_decode(command->message, &prepare) ||
        !twophase_vote_decode(result->vote, &vote)) {
        return; /* The PREPARE was repeated. */
    }
    if (vote.rc == LEASE_PAUSED) {
        const struct lease_placement placement = lease_group_refusal(s->state, command);
        vote.pause = (uint8_t)twophase_pause_of(s, &placement);
    }
    send_vote(s, &prepare, &vote, result->reservation);
}

void participant_take(struct service *s, struct group_ticket ticket)
{
    uint8_t room[TAKE_ORDER_MAX];
    struct writer w = writer_over(room, sizeof room);
    group_order_encode(
        &(struct group_order){.step = GROUP_TAKE, .cell = s->cell_id, .ticket = ticket}, &w);
    assert(!w.failed);
    twophase_queue(s, (struct lease_command){.type = LEASE_CMD_GROUP,
                                             .group.cell = s->cell_id,
                                             .order = bytes_of(room, w.size)});
}

/* The home is found by its name, because a restored cell has another id.  A home leaves the map
 * only without decisions, or if an operator has given it up as lost. */
static void ask_coordinator(struct service *s, const struct lease_reservation *r)
{
    const struct group_cell *coordinator =
        group_cell_by_name(lease_group_map(s->state), r->coordinator);
    struct twophase_message m = {.step = TWOPHASE_ABORT, .id = r->id, .reservation = r->number};
    if (coordinator == NULL) {
        twophase_queue_step(s, &m);
    } else {
        m.step = TWOPHASE_ASK;
        m.to = coordinator->id;
        cells_send(s, m);
    }
}

void participant_tick(struct service *s)
{
    struct twophase *all = s->twophase;
    struct lease_reservation r = {.number = 0};
    all->old_number = all->seen_number;
    while (lease_reservation_next(s->state, r.number, &r)) {
        if (!r.is_coordinator && r.number <= all->old_number) {
            ask_coordinator(s, &r);
        }
        all->seen_number = r.number;
    }
}
