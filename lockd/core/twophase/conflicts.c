/* SPDX-License-Identifier: Apache-2.0
 *
 * conflicts.c -- queues conflicting transactions at their coordinator.
 *
 * Refusing a transaction costs a log entry, and the client's backoff.  So a transaction that
 * shares a name with an unfinished one of this master waits in memory.  Its START is queued right
 * behind that predecessor's DECIDE, and the two commands share a log entry.
 *
 * Nothing here affects safety, because each cell still checks the names when it applies its share.
 * A conflict that this file misses ends in a refusal.  A waiting transaction has reserved nothing,
 * and its predecessor is older, so waits can't form a cycle.  Later commands of its client may
 * overtake it, because the protocol promises no order for cross-cell transactions.
 */
#include "lockd/core/twophase/internal.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    /* Beyond this number of waiting transactions, or this size, a transaction doesn't wait. */
    WAITING_MAX = 256,
    WAITING_BYTES_MAX = 16 * 1024,
};

static struct coordinated_txn *waiter_of(const struct list *at)
{
    return LIST_ELEMENT(at, struct coordinated_txn, conflict.link);
}

/* Returns the transaction with this number if it is worth waiting for, or else NULL.  One that has
 * run for a whole tick may be blocked for long, and a refusal tells the client why. */
static const struct coordinated_txn *find_ahead(const struct service *s, uint64_t number)
{
    const struct coordinated_txn *txn = coordinator_find(
        s, (struct twophase_id){.coordinator = s->cell_id, .epoch = s->epoch, .number = number});
    const bool is_open = txn != NULL && txn->phase < TWOPHASE_DECIDING;
    return is_open && s->now_ms - txn->since_ms < TWOPHASE_TICK_MS ? txn : NULL;
}

/* Records `number` as the last user of the names that the transaction doesn't only read.  Returns
 * the number of the newest earlier user of any of its names, or 0. */
static uint64_t record_names(struct service *s, const struct lease_command *txn, uint64_t number)
{
    struct twophase_name names[TWOPHASE_NAMES_MAX];
    const uint32_t count = lease_names_of(txn, names);
    uint64_t predecessor = 0;
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t hash = table_hash_path(s, names[i].path);
        struct name_user *user = &s->twophase->users[hash % TWOPHASE_USERS];
        if (user->name_hash == hash && user->number != number) {
            predecessor = max_of(predecessor, user->number);
        }
        if (names[i].use != TWOPHASE_READS) {
            *user = (struct name_user){.name_hash = hash, .number = number};
        }
    }
    return predecessor;
}

void conflicts_remove(struct service *s, struct coordinated_txn *txn)
{
    list_remove(&txn->conflict.link);
    s->twophase->waiting_count--;
    owned_free(s, &txn->conflict.start);
}

/* Starts a waiting transaction, or drops it if its client is gone or must find another master. */
static void end_wait(struct service *s, struct coordinated_txn *txn)
{
    const struct wire_request request = {
        .caller.client = txn->requester.client, .caller.tag = txn->requester.tag,
        .method = OP_NODE_TXN};
    if (txn->requester.op == 0 || s->closing) {
        if (txn->requester.op != 0) {
            reply_to(s, &request, SERVICE_NOT_MASTER);
        }
        coordinator_remove(s, txn);
        return;
    }
    struct owned_buffer encoded = txn->conflict.start;
    txn->conflict.start = (struct owned_buffer){.data = NULL};
    conflicts_remove(s, txn);
    txn->phase = TWOPHASE_STARTING;
    txn->since_ms = s->now_ms;
    txn->requester.op = 0;

    struct reader r = reader_over(owned_bytes(encoded));
    struct lease_command start;
    const bool decoded = lease_command_decode(&r, &start);
    assert(decoded); /* We encoded it. */
    (void)decoded;
    /* PREPARE follows when START is applied.  It must not overtake the predecessor's COMMIT. */
    (void)divide_start(s, &request, &start, txn);
    owned_free(s, &encoded);
}

static bool is_same_request(const struct coordinated_txn *a, const struct coordinated_txn *b)
{
    return a->session != 0 && a->session == b->session && a->request == b->request;
}

/* The answer to a retry must hold for its original too, so the original enters the log first. */
static void start_original(struct service *s, const struct coordinated_txn *retry)
{
    const struct list *waiting = &s->twophase->waiting;
    for (struct list *at = waiting->next; at != waiting; at = at->next) {
        if (is_same_request(waiter_of(at), retry)) {
            end_wait(s, waiter_of(at));
            return;
        }
    }
}

bool conflicts_take(struct service *s, const struct wire_request *request,
                    const struct lease_command *txn, const struct lease_command *start,
                    struct coordinated_txn *coordinated)
{
    struct twophase *all = s->twophase;
    start_original(s, coordinated);
    const uint64_t predecessor = record_names(s, txn, coordinated->id.number);
    const struct coordinated_txn *ahead = find_ahead(s, predecessor);
    if (ahead == NULL || is_same_request(ahead, coordinated) ||
        all->waiting_count == WAITING_MAX || txn->txn_body.size > WAITING_BYTES_MAX) {
        return false;
    }
    coordinated->phase = TWOPHASE_WAITING;
    coordinated->requester =
        (struct pending){.client = request->caller.client, .tag = request->caller.tag,
                         .op = OP_NODE_TXN};
    struct conflict *conflict = &coordinated->conflict;
    conflict->predecessor = predecessor;
    struct writer w = owned_begin(s, &conflict->start, lease_command_size(start));
    lease_command_encode(start, &w);
    conflict->start.size = w.size;
    list_push_back(&all->waiting, &conflict->link);
    all->waiting_count++;
    return true;
}

static uint64_t start_at_ms(const struct service *s, const struct coordinated_txn *txn)
{
    const bool waits = !s->closing && find_ahead(s, txn->conflict.predecessor) != NULL;
    return waits ? txn->since_ms + TWOPHASE_TICK_MS : s->now_ms;
}

void conflicts_start_due(struct service *s)
{
    const struct list *waiting = &s->twophase->waiting;
    for (struct list *at = waiting->next, *next; at != waiting; at = next) {
        next = at->next;
        if (s->now_ms >= start_at_ms(s, waiter_of(at))) {
            end_wait(s, waiter_of(at));
        }
    }
}

uint64_t conflicts_wake_ms(const struct service *s)
{
    const struct list *waiting = &s->twophase->waiting;
    uint64_t at_ms = UINT64_MAX;
    for (const struct list *at = waiting->next; at != waiting; at = at->next) {
        at_ms = min_of(at_ms, start_at_ms(s, waiter_of(at)));
    }
    return at_ms;
}
