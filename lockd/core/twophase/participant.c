/* SPDX-License-Identifier: Apache-2.0
 *
 * participant.c -- the participant of two-phase commit: a cell that executes some operations of a
 * transaction that another cell coordinates.
 *
 * The participant's master keeps no state in memory.  It logs each PREPARE, COMMIT and ABORT, and
 * sends the vote that applying the PREPARE produces.  It never ends a prepared transaction on a
 * timeout, but asks the coordinator for the decision until an answer arrives.
 */
#include "lockd/core/twophase/internal.h"

#include "lockd/core/commands/commands.h"

#include "paxos/base/pure.h"

/* Upper bound for the encoded size of GROUP_TAKE, the command that makes a cell start serving a
 * migrated directory. */
enum { TAKE_ORDER_MAX = 128 };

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
    struct lease_command reserve = {.type = LEASE_CMD_RESERVE,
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
    commands_stamp(s, &reserve);
    if (!lease_txn_body_valid(&reserve)) {
        refusal.outcome = SERVICE_NOT_POSSIBLE; /* The share needs a higher level. */
    }
    if (refusal.outcome == SERVICE_DONE && !s->closing) {
        /* A command that waits for cache invalidations holds up all later commands with the same
         * queue key, so give each transaction its own key.  The key is made odd because the
         * master's other commands use the key 0. */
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
        /* The PREPARE was a duplicate, so applying it produced no vote. */
        return;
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

/* Asks the coordinator whether to commit or abort the prepared transaction `r`.  The coordinator is
 * looked up by name, because a cell gets a new id when it is restored from a backup.  If the name
 * is no longer in the shard map, the transaction is aborted: a cell leaves the map only when it has
 * no commit decisions left, or when an operator has declared it lost. */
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
    memmove(all->seen_numbers, all->seen_numbers + 1, TWOPHASE_VOTE_TICKS * sizeof(uint64_t));
    all->seen_numbers[TWOPHASE_VOTE_TICKS] = all->seen_number;
}

uint64_t twophase_voting_over(const struct service *s)
{
    return s->twophase->seen_numbers[0];
}
