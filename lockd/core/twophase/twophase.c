/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase.c -- the entry points of two-phase commit in the service: dispatches messages from
 * other cells, applied commands and timer ticks to the coordinator's and the participant's
 * code.
 */
#include "lockd/core/twophase/internal.h"

#include "lockd/core/access/credentials.h"
#include "lockd/core/access/operators.h"
#include "lockd/core/access/shortage.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/group/gate.h"
#include "lockd/core/group/group.h"
#include "lockd/core/requests/reads.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* ------------------------------------------------------------------- memory */

void owned_free(struct service *s, struct owned_buffer *owned)
{
    if (owned->data != NULL) {
        table_free(s, owned->data, owned->capacity, 1);
    }
    *owned = (struct owned_buffer){.data = NULL};
}

struct writer owned_begin(struct service *s, struct owned_buffer *owned, size_t capacity)
{
    owned_free(s, owned);
    *owned = (struct owned_buffer){.data = table_new(s, capacity, 1), .capacity = capacity};
    return writer_over(owned->data, capacity);
}

void owned_copy(struct service *s, struct owned_buffer *owned, struct bytes bytes)
{
    struct writer w = owned_begin(s, owned, bytes.size);
    write_raw(&w, bytes.data, bytes.size);
    owned->size = w.size;
}

struct bytes twophase_encode_kept(struct service *s, const struct twophase_message *message)
{
    const size_t size = twophase_message_size(message);
    struct writer w = writer_over(keep_bytes(s, size), size);
    twophase_message_encode(message, &w);
    assert(!w.failed);
    return bytes_of(w.data, w.size);
}

/* ----------------------------------------------------------------- commands */

bool twophase_queue(struct service *s, struct lease_command command)
{
    command.if_generation = LEASE_ANY;
    command.if_instance = LEASE_ANY;
    return commands_queue_own(s, &command, /* order= */ 0);
}

bool twophase_queue_step(struct service *s, const struct twophase_message *message)
{
    return twophase_queue(s,
                          (struct lease_command){.type = LEASE_CMD_TWOPHASE_STEP,
                                                 .message = twophase_encode_kept(s, message)});
}

bool twophase_may_delay(const struct service *s, const struct lease_command *command)
{
    if (command->type == LEASE_CMD_TWOPHASE_START) {
        /* If the master has refused the transaction, this command only logs the refusal.  It then
         * prepares nothing, so it isn't urgent. */
        return command->twophase.refusal != LEASE_OK;
    }
    /* Logging the coordinator's decision (DECIDE) is always urgent.  The later steps can wait,
     * because the client already has its answer.  They are urgent only if a read may be waiting for
     * the transaction to end. */
    struct twophase_message m;
    return command->type == LEASE_CMD_TWOPHASE_STEP && s->twophase->parked_count == 0 &&
           !reads_wait(s) && twophase_message_decode(command->message, &m) &&
           m.step != TWOPHASE_DECIDE;
}

void twophase_read_arrived(struct service *s, struct bytes path)
{
    if (lease_reserved(s->state, path, TWOPHASE_READS) != 0) {
        commands_end_delay(s);
    }
}

enum service_outcome twophase_shortage(const struct service *s,
                                       const struct lease_command *share)
{
    if ((shortages_of(s, share->principal) & (PAXOS_DISK_LOW | PAXOS_MEMORY_LOW)) == 0) {
        return SERVICE_DONE;
    }
    struct lease_txn_reader body = lease_txn_reader_of(share);
    struct lease_condition condition;
    struct lease_command operation;
    for (uint32_t i = 0; i < body.conditions; i++) {
        lease_next_condition(&body, &condition);
    }
    for (uint32_t i = 0; i < body.then + body.otherwise; i++) {
        lease_next_operation(&body, &operation);
        if ((operation.type == LEASE_CMD_PUT || operation.type == LEASE_CMD_CREATE) &&
            group_serves(s, operation.path)) {
            return (s->cell_shortages & PAXOS_DISK_LOW) != 0 ? SERVICE_LOW_SPACE
                                                             : SERVICE_LOW_MEMORY;
        }
    }
    return SERVICE_DONE;
}

enum lease_pause twophase_pause_of(const struct service *s,
                                   const struct lease_placement *placement)
{
    return placement->pause == LEASE_PAUSE_RESERVED &&
                   placement->reservation <= s->twophase->old_number
               ? LEASE_PAUSE_UNDECIDED
               : placement->pause;
}

/* Call when a command that administers the group has been applied.  If a prepared transaction made
 * the command fail, gives the command priority over new cross-cell transactions.  A steady stream
 * of those could otherwise block it forever.  Only two commands can fail in this way: GROUP_FREEZE,
 * which starts a migration, and GROUP_SEAL, which starts a change of the shard map. */
static void group_order_applied(struct service *s, struct bytes encoded,
                                enum group_verdict verdict)
{
    struct group_order order;
    if (!group_order_decode(encoded, &order) ||
        (order.step != GROUP_FREEZE && order.step != GROUP_SEAL)) {
        return;
    }
    const struct twophase_name name = {.path = order.name, .use = TWOPHASE_WRITES};
    const struct twophase_rank first = {.since_ms = TWOPHASE_RANK_GROUP_ORDER,
                                        .key = table_hash_path(s, order.name)};
    const uint64_t number = lease_reserved(s->state, name.path, name.use);
    if (verdict != GROUP_RESERVED) {
        precedence_served(s, first.key);
    } else if (number == 0 || number > s->twophase->old_number) {
        precedence_admits(s, first, &name, 1);
    }
}

static void step_applied(struct service *s, const struct lease_at *at, struct bytes encoded,
                         const struct lease_result *result)
{
    struct twophase_message m;
    if (!twophase_message_decode(encoded, &m)) {
        return;
    }
    s->twophase->parked_due = true;
    if (m.step == TWOPHASE_DECIDE) {
        coordinator_decided(s, at, &m, result);
    } else if (m.step == TWOPHASE_COMMIT) {
        /* Acknowledge COMMIT only now that it has passed through the log.  A deposed master might
         * not know of the prepared transaction.  If it acknowledged on receipt, the coordinator
         * could delete the decision before this cell has committed. */
        cells_send(s, (struct twophase_message){.step = TWOPHASE_DONE,
                                                .to = m.from,
                                                .id = m.id,
                                                .reservation = m.reservation});
    }
    if (m.step == TWOPHASE_COMMIT || (m.step == TWOPHASE_ABORT && m.is_final)) {
        precedence_served(s, m.rank.key);
    }
}

void twophase_applied(struct service *s, const struct lease_at *at,
                      const struct lease_command *command, const struct lease_result *result)
{
    if (command->type == LEASE_CMD_RESERVE) {
        participant_vote(s, command, result);
    } else if (command->type == LEASE_CMD_TWOPHASE_STEP) {
        step_applied(s, at, command->message, result);
    } else if (command->type == LEASE_CMD_GROUP) {
        group_order_applied(s, command->order, result->verdict);
    }
}

void twophase_answered(struct service *s, const struct lease_command *command,
                       struct service_reply *reply)
{
    if (reply->rc != LEASE_PAUSED) {
        if (s->now_ms < s->twophase->refusal_counters_until_ms) {
            precedence_served(s, precedence_key(s, reply->client, command));
        }
        return;
    }
    const struct lease_placement placement = lease_group_refusal(s->state, command);
    if (placement.pause < LEASE_PAUSE_RESERVED) {
        return;
    }
    const uint64_t key = precedence_key(s, reply->client, command);
    precedence_refuse(s, key, twophase_pause_of(s, &placement), reply);
    if (placement.pause == LEASE_PAUSE_SILENT) {
        cells_explain(s, command->twophase.silent_cell, reply);
    } else if (s->epoch != 0) {
        precedence_admits_command(s, precedence_rank(s, key), command);
    }
}

/* ----------------------------------------------------------------- messages */

static void receive(struct service *s, const struct twophase_message *m)
{
    if (m->step == TWOPHASE_PONG || m->step == TWOPHASE_VOTE || m->step == TWOPHASE_DONE) {
        /* These messages are replies, so they prove that messages arrive in both directions. */
        cells_answered(s, m->from);
    }
    if (m->step == TWOPHASE_PREPARE) {
        participant_prepare(s, m);
    } else if (m->step == TWOPHASE_COMMIT || m->step == TWOPHASE_ABORT) {
        struct twophase_message step = *m;
        step.data = bytes_of(NULL, 0);
        /* If the command queue is full, the message is dropped, and this cell later asks the
         * coordinator for the decision again. */
        twophase_queue_step(s, &step);
    } else if (m->step == TWOPHASE_VOTE || m->step == TWOPHASE_ASK ||
               m->step == TWOPHASE_DONE) {
        coordinator_receive(s, m);
    } else if (m->step == TWOPHASE_PING) {
        cells_send(s, (struct twophase_message){.step = TWOPHASE_PONG, .to = m->from});
    } else if (m->step == TWOPHASE_TAKE) {
        participant_take(s, m->ticket);
    }
}

enum service_outcome service_relayed(struct service *s, uint64_t now_ms, struct bytes principal,
                                     struct bytes message)
{
    service_set_time(s, now_ms);
    struct twophase_message m;
    /* A follower redirects the sender to the master before it checks the sender's permissions,
     * because the follower's shard map may not list the sender's cell yet. */
    if (s->epoch == 0) {
        return SERVICE_NOT_MASTER;
    }
    if (!service_is_replica(s, principal) && !is_unrestricted(s, principal) &&
        !is_administrator(s, principal)) {
        return SERVICE_REFUSED;
    }
    if (s->level < PAXOS_LEVEL_TWOPHASE) {
        return SERVICE_NOT_POSSIBLE;
    }
    if (!twophase_message_decode(message, &m) || m.step >= TWOPHASE_DECIDE) {
        return SERVICE_BAD_ORDER;
    }
    /* Decisions must reach a waiting cell, because its reservations may block its repair. */
    if (s->in_group && m.to == s->cell_id && m.from != s->cell_id &&
        !(m.step == TWOPHASE_PREPARE && gate_is_waiting(s))) {
        receive(s, &m);
    }
    return SERVICE_DONE;
}

void service_relay_failed(struct service *s, uint64_t now_ms, uint64_t cell, bool refused,
                          const char *why)
{
    service_set_time(s, now_ms);
    if (s->epoch != 0) {
        cells_failed(s, cell, refused, why);
        coordinator_give_up_on(s, cell);
    }
}

const struct service_relay *twophase_relays(const struct service *s, uint32_t *ret_count)
{
    *ret_count = s->twophase->relays_count;
    return s->twophase->relays;
}

void twophase_recycle(struct service *s)
{
    s->twophase->relays_count = 0;
}

/* --------------------------------------------------------------------- time */

static uint64_t tick_at_ms(const struct service *s)
{
    const struct twophase *all = s->twophase;
    const bool has_work = !list_empty(&all->all) || all->forgotten_count > 0 ||
                          lease_twophase_counts(s->state).reservations > 0;
    return s->epoch != 0 && has_work ? all->tick_ms : UINT64_MAX;
}

void twophase_tick(struct service *s)
{
    if (s->now_ms >= tick_at_ms(s)) {
        s->twophase->tick_ms = s->now_ms + TWOPHASE_TICK_MS;
        participant_tick(s);
        coordinator_tick(s);
    }
    conflicts_start_due(s);
}

uint64_t twophase_wake_ms(const struct service *s)
{
    const uint64_t at_ms = min_of(tick_at_ms(s), conflicts_wake_ms(s));
    const struct twophase *all = s->twophase;
    return all->parked_count > 0 && all->parked_wake_ms < at_ms ? all->parked_wake_ms : at_ms;
}

/* --------------------------------------------------------------------- life */

bool twophase_has_waiters(const struct service *s)
{
    const struct list *all = &s->twophase->all;
    for (const struct list *at = all->next; at != all; at = at->next) {
        if (LIST_ELEMENT(at, const struct coordinated_txn, link)->requester.op != 0) {
            return true;
        }
    }
    return s->twophase->parked_count > 0;
}

void twophase_forget(struct service *s)
{
    struct list *all = &s->twophase->all;
    for (struct list *at = all->next; at != all; at = at->next) {
        struct pending *requester = &LIST_ELEMENT(at, struct coordinated_txn, link)->requester;
        requester->op = has_disconnected(s, requester->client) ? 0 : requester->op;
    }
    parked_forget(s);
}

/* Returns whether this replica may be about to become master while cross-cell transactions are
 * unfinished.  A new master begins to serve when its first log entry is applied, and that entry
 * contains no commands.  So this function checks whether the newest entry that Paxos has just
 * chosen is such an entry. */
bool twophase_may_begin(const struct service *s, const struct paxos_ready *ready)
{
    const struct lease_twophase_counts counts = lease_twophase_counts(s->state);
    return s->epoch == 0 && counts.reservations + counts.decisions > 0 &&
           ready->chosen_count > 0 &&
           ready->chosen[ready->chosen_count - 1].value.kind != PAXOS_COMMANDS;
}

void twophase_begin(struct service *s)
{
    struct twophase *all = s->twophase;
    struct lease_reservation r = {.number = 0};
    while (lease_reservation_next(s->state, r.number, &r)) {
    }
    /* Treat the transactions that were prepared under earlier masters as overdue at the first timer
     * tick, so that their coordinators are asked for the decisions at once. */
    all->seen_number = r.number;
    all->tick_ms = s->now_ms;
    coordinator_begin(s);
}

void twophase_lost(struct service *s)
{
    struct twophase *all = s->twophase;
    coordinator_lost(s);
    parked_lost(s);
    owned_free(s, &all->priority.names);
    all->priority.until_ms = all->held_until_ms = all->migrations_held_until_ms = 0;
    memset(all->cells, 0, sizeof all->cells);
}

void twophase_init(struct service *s)
{
    s->twophase = module_new(s, sizeof *s->twophase);
    s->twophase->sent.allocator = table_allocator(s);
    list_init(&s->twophase->all);
    list_init(&s->twophase->waiting);
    list_init(&s->twophase->parked);
}

void twophase_free(struct service *s)
{
    struct twophase *all = s->twophase;
    twophase_lost(s);
    table_end(s, &all->by_id);
    shares_clear(&all->sent);
    if (all->relays != NULL) {
        table_free(s, all->relays, all->relays_capacity, sizeof *all->relays);
    }
    module_free(s, all, sizeof *all);
}
