/* SPDX-License-Identifier: Apache-2.0
 *
 * commands.c -- queues commands, proposes them, and matches them with their outcomes.
 *
 * A command is proposed in one slot only, even if the mastership is lost.  So its outcome is
 * known as soon as an entry is applied at that slot:
 *
 *     our own entry, in force         the outcome is that of the command
 *     another entry, or our own       the command was not executed, and never will be
 *     after a later master's
 *
 * Commands that this replica proposed in later slots are also certain not to be executed
 * once a later master's own entry is applied.  The outcome is unknown only if neither has
 * happened within two master leases after the mastership was lost.
 *
 * A replica that regains the mastership applies its own first entry before it serves.  That
 * settles all commands of its previous mastership, so commands of two masterships never wait
 * together.
 */
#include "lockd/core/commands/commands.h"

#include "lockd/core/access/shortage.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/commands/backlog.h"
#include "lockd/core/commands/due.h"

#include "paxos/base/hash.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    REFUSED_CLIENTS_MAX = 4096, /* Size of the table of refused clients. */
    BUSY_COMMANDS = 16,         /* See may_delay(). */
    SMALL_BYTES = 256,          /* See commands_queue_in_order(). */
    DISK_SHARE = 32,            /* Likewise. */
    LOW = PAXOS_DISK_LOW | PAXOS_MEMORY_LOW,
};

/* A client whose commands are refused because the queue is too long.  Two clients may share a
 * place in the table and then overwrite each other's time. */
struct refused_client {
    uint64_t client;
    uint64_t since_ms; /* Of the first refusal; 0: the last command was accepted. */
};

struct commands {
    struct pending_queue queue;
    bool propose_now;       /* The queue holds a command that should get a slot in the next
                             * turn. */
    uint64_t unknown_at_ms; /* When commands proposed before the mastership was lost are
                             * answered with SERVICE_UNKNOWN. */
    struct refused_client refused[REFUSED_CLIENTS_MAX];
};

/* ---------------------------------------------------------------- requests */

enum { CHANGED_MAX = 1024 * 1024 }; /* A command of this weight fills an entry. */

/* Estimates the bytes that a command changes besides its own node.  It can create or delete many
 * directories or claims, and each costs a row and an event with its path. */
static uint64_t parents_bytes(const struct service *s, const struct lease_command *command)
{
    enum { DIRECTORY_BYTES = 256 };
    const uint64_t directories = command->parents ? lease_missing_parents(s->state, command->path)
                                                  : lease_further_deletions(s->state, command);
    struct lease_stat stat;
    struct bytes content = {.size = 0}; /* A file's row is rewritten as a whole. */
    if (command->type == LEASE_CMD_SET_ACL &&
        lease_get(s->state, command->path, &stat, &content) == LEASE_OK) {
        return content.size;
    }
    return directories * (DIRECTORY_BYTES + command->path.size);
}

/* Estimates how many KiB of content a transaction returns, assuming that its files don't change
 * before it is applied.  A retry's stored results count, too.  This is a cost of the command: each
 * replica copies that content, and the master sends it.  For any command, the parent directories
 * that it would create are added, so that one log entry doesn't create too many. */
static uint16_t reads_kib(const struct service *s, const struct lease_command *command)
{
    if (!lease_command_is_txn(command)) {
        return (uint16_t)(min_of(parents_bytes(s, command), CHANGED_MAX) / 1024);
    }
    struct lease_txn_reader body = lease_txn_reader_of(command);
    uint64_t changed = 0;
    uint64_t size = lease_stored_results(s->state, command->session, command->request);
    for (uint32_t i = 0; i < body.conditions; i++) {
        struct lease_condition condition;
        lease_next_condition(&body, &condition);
    }
    for (uint32_t i = 0; i < body.then + body.otherwise; i++) {
        struct lease_command operation;
        struct lease_stat stat;
        struct bytes content;
        lease_next_operation(&body, &operation);
        if (operation.type == LEASE_CMD_GET &&
            lease_get(s->state, operation.path, &stat, &content) == LEASE_OK) {
            size += content.size;
        }
        changed += parents_bytes(s, &operation);
    }
    /* Cap the estimate at the limit, because a transaction that would return more is refused. */
    return (uint16_t)((min_of(size, LEASE_TXN_READS_MAX) + min_of(changed, CHANGED_MAX)) / 1024);
}

/* The queueing delay at which this client's commands are refused.  Clients refused earlier may
 * join a longer queue than new ones, so none starves. */
static uint64_t delay_limit_ms(const struct service *s, const struct refused_client *refused)
{
    const uint64_t more_ms = refused->since_ms != 0 ? (s->now_ms - refused->since_ms) / 2 : 0;
    return SERVICE_QUEUE_MS +
           (more_ms < SERVICE_QUEUE_EXTRA_MS ? more_ms : SERVICE_QUEUE_EXTRA_MS);
}

/* Returns the queueing delay if the client's command must be refused because of it, else 0.
 * Commands that fit into the next entry don't count as a queue, even if a disk or a peer
 * delays that entry. */
static uint64_t excessive_delay_ms(struct service *s, uint64_t client)
{
    const uint64_t at = hash64(&client, sizeof client) % REFUSED_CLIENTS_MAX;
    struct refused_client *refused = &s->commands->refused[at];
    if (refused->client != client) {
        *refused = (struct refused_client){.client = client};
    }
    const struct pending_queue *q = &s->commands->queue;
    const bool is_long = q->queued >= SERVICE_BATCH_COMMANDS ||
                         q->bytes.used >= s->batch_bytes || q->reads >= s->batch_bytes;
    const uint64_t delay_ms = is_long ? s->now_ms - pending_queued(q, 0)->since_ms : 0;
    if (delay_ms < delay_limit_ms(s, refused)) {
        refused->since_ms = 0;
        return 0;
    }
    if (refused->since_ms == 0) {
        refused->since_ms = s->now_ms;
    }
    return delay_ms;
}

/* An acquire that must wait for its lock doesn't force an entry of its own.  The disks would
 * write that entry first and so delay the release for which the acquire waits.  Such a command
 * keeps its place in the queue until another command is proposed, an entry is applied, or
 * SERVICE_PROPOSE_DELAY_MS have passed.  Answering the new holder before the old one instead would
 * help only if both belonged to one process. */
static bool must_wait_anyway(const struct service *s, const struct lease_command *command)
{
    return command->type == LEASE_CMD_ACQUIRE
               ? command->wait && lease_acquire_would_wait(s->state, command->path, command->mode)
               : hook_may_delay(s, command);
}

/* While many commands are in flight, a new one waits in the same way, so that entries are larger.
 * With few in flight, overlapping entries gain more than that saves. */
static bool may_delay(const struct service *s, const struct lease_command *command)
{
    const struct pending_queue *q = &s->commands->queue;
    return q->count - q->queued >= BUSY_COMMANDS || must_wait_anyway(s, command);
}

void commands_push(struct service *s, const struct pending *pending,
                   const struct lease_command *command)
{
    uint8_t *at = pending_push(&s->commands->queue, pending);
    assert(at != NULL);
    backlog_queued(s, pending);
    struct writer w = writer_over(at, pending->size);
    lease_command_encode(command, &w);
    assert(!w.failed && w.size == pending->size);
}

/* Queues the command, unless the caches hold or refuse it. */
static inline enum queued admit(struct service *s, struct pending *pending,
                                const struct lease_command *command)
{
    const enum queued queued = cache_admit_request(s, pending, command);
    if (queued == QUEUE_JOINED) {
        s->commands->propose_now = s->commands->propose_now || !may_delay(s, command);
        commands_push(s, pending, command);
    }
    return queued;
}

/* The backlog counts towards the limits of the queue. */
static bool has_room(const struct service *s, size_t size)
{
    const uint32_t delayed = backlog_count(s);
    return delayed == 0 ? cache_has_room(s, size)
                        : cache_has_room(s, backlog_bytes(s) + size) &&
                              caches_held(s) + delayed < commands_room(s);
}

void commands_stamp(const struct service *s, struct lease_command *command)
{
    command->versions_back = s->versions_back;
    command->caps_history = s->cell_shortages != 0; /* Locks and deletions aren't refused. */
}

enum queued commands_queue(struct service *s, const struct wire_request *request,
                           const struct lease_command *command)
{
    const size_t size = lease_command_size(command);
    if (size > s->batch_bytes) {
        reply_to(s, request, SERVICE_TOO_LARGE);
        return QUEUE_REFUSED;
    }
    if (!has_room(s, size)) {
        reply_to(s, request, SERVICE_OVERLOADED)->retry_ms =
            backlog_count(s) > 0 ? SERVICE_QUEUE_MS : 0;
        return QUEUE_REFUSED;
    }
    const uint64_t retry_ms =
        operation_is(request->method, OP_FREES) ? 0 : excessive_delay_ms(s, request->caller.client);
    if (retry_ms > 0) {
        reply_to(s, request, SERVICE_OVERLOADED)->retry_ms = retry_ms;
        return QUEUE_REFUSED;
    }
    struct pending pending = {
        .client = request->caller.client,
        .tag = request->caller.tag,
        .since_ms = s->now_ms,
        .size = (uint32_t)size,
        .reads_kib = reads_kib(s, command),
        .op = (uint8_t)request->method,
    };
    if (pending.reads_kib > 0 && (command->parents || request->method == OP_NODE_TXN)) {
        pending.shortages = LOW & ~shortages_of(s, command->principal);
    }
    if (backlog_delays(s, &pending, command)) {
        if (backlog_add(s, &pending, command)) {
            return QUEUE_HELD;
        }
        reply_to(s, request, SERVICE_OVERLOADED)->retry_ms = SERVICE_QUEUE_MS;
        return QUEUE_REFUSED;
    }
    const enum queued queued = admit(s, &pending, command);
    if (queued == QUEUE_REFUSED) {
        reply_to(s, request, SERVICE_OVERLOADED);
    }
    return queued;
}

bool commands_queue_own(struct service *s, const struct lease_command *command, uint64_t order)
{
    struct lease_command versioned = *command;
    commands_stamp(s, &versioned);
    command = &versioned;
    struct pending pending = {.client = order,
                              .since_ms = s->now_ms,
                              .size = (uint32_t)lease_command_size(command),
                              .reads_kib = reads_kib(s, command)};
    return pending.size <= s->batch_bytes && cache_has_room(s, pending.size) &&
           admit(s, &pending, command) != QUEUE_REFUSED;
}

bool commands_queue_in_order(struct service *s, uint64_t client,
                             const struct lease_command *command)
{
    struct pending pending = {
        .client = client, .since_ms = s->now_ms, .size = (uint32_t)lease_command_size(command)};
    /* These commands can't be refused once they wait, so they must fit the disk.  The log, its WAL
     * and the tables each get a copy. */
    const uint64_t waiting = backlog_bytes(s) + s->commands->queue.bytes.used;
    if (pending.size > s->config.paxos.value_max || !has_room(s, pending.size) ||
        (s->free_disk != 0 && pending.size > SMALL_BYTES && waiting > s->free_disk / DISK_SHARE)) {
        return false;
    }
    return backlog_delays(s, &pending, command) ? backlog_add(s, &pending, command)
                                                : admit(s, &pending, command) != QUEUE_REFUSED;
}

/* When delayed commands must be proposed; UINT64_MAX: there are none. */
static uint64_t propose_at_ms(const struct service *s)
{
    return s->commands->propose_now || s->commands->queue.queued == 0
               ? UINT64_MAX
               : pending_queued(&s->commands->queue, 0)->since_ms + SERVICE_PROPOSE_DELAY_MS;
}

void commands_propose(struct service *s, uint64_t wall_ms)
{
    struct pending_queue *q = &s->commands->queue;
    if (!s->commands->propose_now && s->now_ms < propose_at_ms(s)) {
        return;
    }
    /* If there is no room, no timer is needed: whatever makes room causes a turn. */
    s->commands->propose_now = true;
    struct bytes bytes;
    uint32_t count;
    size_t reads;
    while (
        s->epoch != 0 && q->slots_bytes < SERVICE_FLIGHT_BYTES &&
        pending_next_batch(q, SERVICE_BATCH_COMMANDS, s->batch_bytes, &bytes, &count, &reads)) {
        paxos_slot slot;
        if (paxos_propose(s->paxos, s->now_ms, wall_ms, bytes, &slot) != PAXOS_OK) {
            return; /* The window is full, or service.c will find that the mastership is lost.
                     */
        }
        pending_proposed(q, slot, s->epoch, count, bytes.size, reads);
        due_queue_proposed(s, count, slot);
    }
    s->commands->propose_now = q->queued > 0;
}

/* ---------------------------------------------------------------- outcomes */

struct pending commands_take(struct service *s)
{
    const struct pending p = pending_take(&s->commands->queue);
    cache_settled(s, p.intent);
    backlog_settled(s, &p);
    return p;
}

/* Answers all commands of the oldest slot, none of which was applied. */
static void answer_slot(struct service *s, enum service_outcome outcome)
{
    for (uint32_t count = pending_oldest(&s->commands->queue)->count; count > 0; count--) {
        const struct pending p = commands_take(s);
        if (p.op != 0) {
            reply_add(s, p.client, p.tag, p.op, outcome);
        }
    }
}

struct service_reply *commands_answer(struct service *s, const struct pending *asker,
                                      const struct lease_at *at,
                                      const struct lease_result *result)
{
    struct service_reply *reply =
        reply_add(s, asker->client, asker->tag, asker->op,
                  result->rc == LEASE_OK ? SERVICE_DONE : SERVICE_REFUSED);
    reply->rc = result->rc;
    reply->epoch = at->epoch;
    reply->revision = result->revision;
    reply->slot = result->slot;
    reply->position = result->position;
    reply->stat = result->stat;
    reply->created = result->created;
    reply->session = result->session;
    reply->lease_ms = result->lease_ms;
    reply->token = result->token;
    reply->ending = result->was_ending && result->rc == LEASE_NO_SESSION;
    return reply;
}

/* An epoch has one master, which proposes one value per slot. */
bool commands_are_ours(const struct service *s, const struct paxos_entry *entry)
{
    const struct pending_slot *slot = pending_oldest(&s->commands->queue);
    const bool ours = slot != NULL && slot->slot == entry->slot &&
                      entry->value.kind == PAXOS_COMMANDS && entry->value.epoch == slot->epoch;
    assert(!ours || slot->size == entry->value.data.size);
    return ours;
}

/* Once a later master's epoch has begun, the commands proposed in later slots can't come into force
 * either. */
void commands_settle(struct service *s, paxos_slot slot)
{
    const struct pending_slot *oldest = pending_oldest(&s->commands->queue);
    while (oldest != NULL &&
           (oldest->slot <= slot || !lease_in_force(s->state, oldest->epoch))) {
        answer_slot(s, SERVICE_NOT_MASTER);
        oldest = pending_oldest(&s->commands->queue);
    }
}

void commands_lost(struct service *s)
{
    s->commands->unknown_at_ms = s->now_ms + 2 * (uint64_t)s->config.paxos.lease_ms;
    for (uint32_t i = 0; i < s->commands->queue.queued; i++) {
        const struct pending *p = pending_queued(&s->commands->queue, i);
        cache_settled(s, p->intent);
        backlog_settled(s, p);
        if (p->op != 0) {
            reply_not_master(s, p->client, p->tag, p->op);
        }
    }
    pending_drop_queued(&s->commands->queue);
}

/* Are there commands that were proposed in an earlier mastership? */
static bool is_in_doubt(const struct service *s)
{
    const struct pending_slot *oldest = pending_oldest(&s->commands->queue);
    return oldest != NULL && oldest->epoch != s->epoch;
}

void commands_give_up(struct service *s)
{
    while (is_in_doubt(s) && s->now_ms >= s->commands->unknown_at_ms) {
        answer_slot(s, SERVICE_UNKNOWN);
    }
}

/* ------------------------------------------------------------- for other parts */

void commands_push_encoded(struct service *s, const struct pending *pending,
                           const uint8_t *bytes)
{
    s->commands->propose_now = true;
    uint8_t *at = pending_push(&s->commands->queue, pending);
    assert(at != NULL);
    backlog_queued(s, pending);
    memcpy(at, bytes, pending->size);
}

void commands_decode(const struct pending *pending, const uint8_t *bytes,
                     struct lease_command *ret_command)
{
    struct reader r = reader_over(bytes_of(bytes, pending->size));
    const bool decoded = lease_command_decode(&r, ret_command);
    assert(decoded); /* We encoded it. */
    (void)decoded;
}

bool commands_refuse_for_space(struct service *s, const struct pending *pending,
                               const uint8_t *bytes)
{
    if ((s->cell_shortages & pending->shortages) == 0) {
        return false;
    }
    struct lease_command command;
    commands_decode(pending, bytes, &command);
    const unsigned found = shortages_of(s, command.principal) & pending->shortages;
    if (found != 0 && pending->op != 0) {
        reply_add(s, pending->client, pending->tag, pending->op,
                  (found & PAXOS_DISK_LOW) != 0 ? SERVICE_LOW_SPACE : SERVICE_LOW_MEMORY);
    }
    return found != 0;
}

enum queued commands_admit_encoded(struct service *s, struct pending *pending,
                                   const uint8_t *bytes)
{
    struct lease_command command;
    commands_decode(pending, bytes, &command);
    const enum queued queued = cache_admit_request(s, pending, &command);
    if (queued == QUEUE_JOINED) {
        commands_push_encoded(s, pending, bytes);
    }
    return queued;
}

const struct pending_queue *commands_pending(const struct service *s)
{
    return &s->commands->queue;
}

void commands_end_delay(struct service *s)
{
    s->commands->propose_now = s->commands->queue.queued > 0;
}

uint32_t commands_count(const struct service *s)
{
    return s->commands->queue.count;
}

uint32_t commands_unproposed(const struct service *s)
{
    return s->commands->queue.queued;
}

uint32_t commands_room(const struct service *s)
{
    return s->commands->queue.capacity - s->commands->queue.count;
}

size_t commands_room_bytes(const struct service *s)
{
    return s->commands->queue.bytes_max - s->commands->queue.bytes.used;
}

uint64_t commands_wake_ms(const struct service *s)
{
    const uint64_t propose_ms = propose_at_ms(s);
    const uint64_t unknown_ms = is_in_doubt(s) ? s->commands->unknown_at_ms : UINT64_MAX;
    return propose_ms < unknown_ms ? propose_ms : unknown_ms;
}

static void forget(void *context, struct pending *command)
{
    if (has_disconnected(context, command->client)) {
        command->op = 0;
    }
}

void commands_forget(struct service *s)
{
    commands_each(s, forget);
}

void commands_each(struct service *s, void (*visit)(void *context, struct pending *command))
{
    pending_each(&s->commands->queue, visit, s);
}

void commands_check(const struct service *s)
{
    pending_check(&s->commands->queue);
}

/* ----------------------------------------------------------------------- life */

void commands_init(struct service *s)
{
    s->commands = module_new(s, sizeof *s->commands);
    struct pending_queue *q = &s->commands->queue;
    q->capacity = s->config.queue_commands_max;
    q->commands = table_new(s, q->capacity, sizeof *q->commands);
    q->bytes_max = s->config.queue_bytes_max;
    q->bytes.capacity = pending_ring_size(s->config.queue_bytes_max, s->config.paxos.value_max);
    q->bytes.data = table_new(s, q->bytes.capacity, 1);
}

void commands_free(struct service *s)
{
    const struct pending_queue *q = &s->commands->queue;
    table_free(s, q->commands, q->capacity, sizeof *q->commands);
    table_free(s, q->bytes.data, q->bytes.capacity, 1);
    module_free(s, s->commands, sizeof *s->commands);
}
