/* SPDX-License-Identifier: Apache-2.0
 *
 * commands.c -- writes: from the request through the log to the outcome.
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

#include "lease/znode/operator.h"
#include "lockd/core/access/access.h"
#include "lockd/core/commands/backlog.h"
#include "lockd/core/access/budgets.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/base/core.h"
#include "lockd/core/access/credentials.h"
#include "lockd/core/base/exceeded.h"
#include "lockd/core/access/first_admin.h"
#include "lockd/core/group/group.h"
#include "lockd/core/sessions/locks.h"
#include "lockd/core/sessions/ownership.h"
#include "lockd/core/reports/overview.h"
#include "lockd/core/requests/reads.h"
#include "lockd/core/sessions/sessions.h"
#include "lockd/core/access/shortage.h"
#include "lockd/core/replica/snapshots.h"
#include "lockd/core/twophase/twophase.h"
#include "lockd/core/replica/tables.h"
#include "lockd/core/requests/txn.h"
#include "lockd/core/sessions/waiting.h"
#include "lockd/core/znode/hooks.h"
#include "lockd/core/znode/orders.h"

#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

enum {
    REFUSED_CLIENTS_MAX = 4096, /* Size of the table of refused clients. */
    BUSY_COMMANDS = 16,         /* See may_delay(). */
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

static enum lease_command_type command_type(enum operation op)
{
    static const uint8_t types[] = {
#define COMMAND_TYPE(operation, name, command, traits) [operation] = (command),
        OPERATION_MAP(COMMAND_TYPE)
#undef COMMAND_TYPE
    };
    if (op == OP_NODE_GET) {
        return LEASE_CMD_GET; /* Only in a transaction. */
    }
    assert(operation_is(op, OP_IS_COMMAND));
    return (enum lease_command_type)types[op];
}

/* Is there no such node?  An earlier command that isn't applied yet may delete it, but a new
 * node for a lock is small. */
static bool is_missing(const struct service *s, struct bytes path)
{
    struct lease_stat stat;
    struct bytes content;
    return lease_get(s->state, path, &stat, &content) == LEASE_NO_NODE;
}

/* Will the log only send the client to another cell of the group?  A full cell must do that
 * too, or its clients would never find the names that were moved away from it. */
static bool is_elsewhere(const struct service *s, const struct wire_request *request,
                         struct bytes path)
{
    if (request->method == OP_NODE_TXN && !txn_first_path(s, &request->txn, &path)) {
        return false;
    }
    return !group_serves(s, path);
}

/* Which shortages forbid the request?  None forbids one that frees space or takes a right away, or
 * that clients need to keep their sessions, locks and open nodes. */
static unsigned forbidden_by(const struct service *s, const struct wire_request *request,
                             struct bytes path)
{
    const bool creates = request->method == OP_NODE_OPEN ? request->kind != 0 : request->create;
    if (access_may_revoke(s, request->caller.principal, request)) {
        return 0;
    }
    if (operation_is(request->method, OP_GROWS) || request->replace ||
        (request->method == OP_NODE_TXN && txn_grows(s, request)) ||
        (creates && operation_is(request->method, OP_MAY_GROW) && is_missing(s, path))) {
        return is_elsewhere(s, request, path) ? 0 : PAXOS_DISK_LOW | PAXOS_MEMORY_LOW;
    }
    if ((request->method == OP_GROUP_ORDER && order_grows(s, request->content)) ||
        (request->method == OP_ZNODE_ORDER && znode_order_grows(request->content))) {
        return PAXOS_DISK_LOW | PAXOS_MEMORY_LOW;
    }
    return operation_is(request->method, OP_NEEDS_RESERVE)
               ? PAXOS_DISK_CRITICAL | PAXOS_MEMORY_CRITICAL
               : 0;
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

static bool has_impossible_ttl(const struct wire_request *request)
{
    return request->ttl_ms != 0 && request->ttl_ms != LEASE_TTL_NONE &&
           (request->ttl_ms < LEASE_TTL_MS_MIN || request->ttl_ms > LEASE_TTL_MS_MAX);
}

bool commands_too_large(const struct wire_request *request)
{
    return has_impossible_ttl(request) ||
           (request->content.size > LEASE_CONTENT_MAX && request->method != OP_GROUP_ORDER) ||
           request->caller.principal.size > LEASE_PRINCIPAL_MAX ||
           request->label.size > LEASE_LABEL_MAX || request->secret.size > LEASE_SECRET_MAX ||
           request->acks_count > LEASE_ACK_RANGES_MAX ||
           request->delay_ms > LEASE_DELAY_MS_MAX ||
           request->acl[LEASE_READ].size > LEASE_ACL_NAME_MAX ||
           request->acl[LEASE_WRITE].size > LEASE_ACL_NAME_MAX ||
           request->acl[LEASE_CHANGE].size > LEASE_ACL_NAME_MAX;
}

/* Adds the session, the request number and the acknowledged outcomes.  One-shot commands have
 * none of these. */
static void add_session(struct lease_command *command, const struct wire_request *request)
{
    command->session = request->session;
    command->request = request->request;
    command->ack_floor = request->ack_floor;
    command->acks_count = request->acks_count;
    for (uint32_t i = 0; i < request->acks_count; i++) {
        command->acks[i] = request->acks[i];
    }
}

static void describe_session(struct lease_command *command,
                             const struct wire_request *request)
{
    assert(request->session != 0);
    command->target.session = request->session;
    command->lease_ms = (uint32_t)request->lease_ms;
    command->label = request->label;
    command->cache = request->cache;
    lease_secret_hash(request->secret, command->secret_hash);
}

void commands_make(const struct wire_request *request, struct bytes path,
                   struct lease_command *ret_command)
{
    *ret_command = (struct lease_command){
        .type = request->sets_quota ? LEASE_CMD_SET_QUOTA : command_type(request->method),
        .principal = request->caller.principal,
        .path = path,
        .kind = request->kind,
        .ephemeral = request->ephemeral,
        .parents = request->parents && request->method != OP_NODE_DELETE &&
                   request->method != OP_NODE_SET_ACL,
        .replace = request->replace && request->ephemeral && request->kind == LEASE_FILE,
        .content = request->content,
        .if_generation = request->if_generation,
        .if_instance = request->if_instance,
        .mode = wire_request_mode(request),
        .handle = request->handle,
        .wait = request->wait_ms != 0,
        .create = request->create,
        .wait_ms = request->wait_ms == WIRE_FOR_EVER ? 0 : (uint32_t)request->wait_ms,
        .delay_ms = (uint32_t)request->delay_ms,
        .token = request->token,
        .history_bytes = request->history_bytes,
        .owner = request->owner,
        .quota_nodes = request->quota_nodes,
        .quota_bytes = request->quota_bytes,
        .places = (uint32_t)request->places,
        .ttl_ms = request->kind == LEASE_DIRECTORY ? 0 : request->ttl_ms,
        .sequential = request->sequential,
        .acl = {request->acl[LEASE_READ], request->acl[LEASE_WRITE],
                request->acl[LEASE_CHANGE]},
    };
    if (request->method == OP_SESSION_BIND) {
        ret_command->bind.cell = request->cell;
        ret_command->bind.partner = request->partner;
    } else {
        ret_command->target.session = request->target_session;
        ret_command->target.request = request->cancel;
    }
    if (request->method == OP_SESSION_OPEN) {
        describe_session(ret_command, request);
    } else if (request->session != 0) {
        add_session(ret_command, request);
    }
}

/* An acquire that must wait for its lock doesn't force an entry of its own.  The disks would
 * write that entry first and so delay the release for which the acquire waits.  Neither do some
 * commands of transactions between cells.  Such a command keeps its place in the queue until
 * another command is proposed, an entry is applied, or SERVICE_PROPOSE_DELAY_MS have passed.
 * Answering the new holder before the old one instead would help only if both belonged to one
 * process. */
static bool must_wait_anyway(const struct service *s, const struct lease_command *command)
{
    if (command->type >= LEASE_CMD_TWOPHASE_START && command->type <= LEASE_CMD_TWOPHASE_STEP) {
        return twophase_may_delay(s, command);
    }
    return command->type == LEASE_CMD_ACQUIRE && command->wait &&
           lease_acquire_would_wait(s->state, command->path, command->mode);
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
        .reads_kib = txn_reads_kib(s, command),
        .op = (uint8_t)request->method,
    };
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
    versioned.versions_back = s->versions_back;
    command = &versioned;
    struct pending pending = {.client = order,
                              .since_ms = s->now_ms,
                              .size = (uint32_t)lease_command_size(command),
                              .reads_kib = txn_reads_kib(s, command)};
    return pending.size <= s->batch_bytes && cache_has_room(s, pending.size) &&
           admit(s, &pending, command) != QUEUE_REFUSED;
}

bool commands_queue_in_order(struct service *s, uint64_t client,
                             const struct lease_command *command)
{
    struct pending pending = {
        .client = client, .since_ms = s->now_ms, .size = (uint32_t)lease_command_size(command)};
    if (pending.size > s->config.paxos.value_max || !has_room(s, pending.size)) {
        return false;
    }
    return backlog_delays(s, &pending, command) ? backlog_add(s, &pending, command)
                                                : admit(s, &pending, command) != QUEUE_REFUSED;
}

void commands_request(struct service *s, const struct wire_request *request,
                      struct bytes path)
{
    if (commands_too_large(request)) {
        reply_to(s, request, SERVICE_TOO_LARGE);
        return;
    }
    if (s->epoch == 0 || s->closing) {
        reply_to(s, request, SERVICE_NOT_MASTER);
        return;
    }
    if (request->at_root && s->in_group && group_redirects_to_root(s, request, path)) {
        return;
    }
    if (s->cell_shortages != 0 && shortage_refuses(s, request, forbidden_by(s, request, path))) {
        return;
    }
    if (request->method != OP_SESSION_OPEN && request->session != 0 && session_denies(s, request)) {
        read_denied(s, s->now_ms, request);
        return;
    }
    if (needs_newer_members(s, request)) {
        reply_to(s, request, SERVICE_NOT_POSSIBLE)->members_rc = PAXOS_OLD_LEVEL;
        return;
    }
    struct lease_command command;
    commands_make(request, path, &command);
    command.versions_back = s->versions_back;
    if (s->in_group && lease_command_is_prompt(&command)) {
        command.release.voting_over = twophase_voting_over(s);
    }
    if (command.type == LEASE_CMD_GROUP) {
        command.group.cell = s->cell_id;
        /* The order may seal the cell, so a later transaction may be applied in a group. */
        s->may_join = s->level >= PAXOS_LEVEL_TWOPHASE;
    }
    enum service_outcome outcome = SERVICE_DONE;
    struct bytes refused = request->guard.path;
    if (!guard_path(s, &request->guard, &command.guard)) {
        outcome = SERVICE_BAD_NAME;
    } else if (request->method == OP_NODE_TXN) {
        outcome = txn_encode(s, request, &command.txn_body, &refused);
    }
    if (outcome == SERVICE_BAD_NAME) {
        name_refuse(s, request, refused, /* quote= */ true);
        return;
    }
    if (outcome != SERVICE_DONE) {
        /* The request is borrowed only for this call. */
        struct service_reply *reply = reply_to(s, request, outcome);
        reply->refused_path = keep_copy(s, refused);
        exceeded_by_name(s, refused, reply);
        return;
    }
    if (request->method == OP_SESSION_OPEN) {
        budgets_open_session(s, request, &command);
        return;
    }
    const bool joined = request->method == OP_LOCK_ACQUIRE && locks_join(s, request, &command);
    const bool is_twophase = request->method == OP_NODE_TXN && (s->in_group || s->may_join) &&
                       twophase_request(s, request, &command);
    if (!joined && !is_twophase) {
        commands_queue(s, request, &command);
    }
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
        sessions_queue_proposed(s, count, slot);
    }
    s->commands->propose_now = q->queued > 0;
}

/* ---------------------------------------------------------------- outcomes */

/* Removes and returns the next command whose outcome is known. */
static struct pending take(struct service *s)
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
        const struct pending p = take(s);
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

/* The reply to an acquire borrows its path from the entry.  Paxos owns that until
 * service_advance(). */
static void answer_command(struct service *s, const struct lease_at *at,
                           const struct lease_command *command,
                           const struct lease_result *result)
{
    const struct pending p = take(s);
    if ((command->type == LEASE_CMD_TWOPHASE_START && twophase_started(s, &p, command, result)) ||
        p.op == 0) {
        return;
    }
    if (result->rc == LEASE_WAITING || result->unfinished) {
        locks_wait(s, &p, at, command);
        return;
    }
    if (result->rc == LEASE_NO_SESSION && waiting_defer(s, &p, command->session)) {
        return;
    }
    struct service_reply *reply = commands_answer(s, &p, at, result);
    if (command->type == LEASE_CMD_ACQUIRE) {
        reply->path = command->path;
        reply->mode = command->mode;
        reply->session = command->session;
    }
    txn_explain(s, command, result, reply);
    if (command->type == LEASE_CMD_GROUP) {
        order_answer(s, result, reply);
    } else if (command->type == LEASE_CMD_ZNODE) {
        znode_orders_answer(s, reply);
    } else if (s->in_group) {
        group_direct_command(s, command, reply);
        twophase_answered(s, command, reply);
    }
    if (command->type == LEASE_CMD_SESSION_OPEN && command->cache && result->rc == LEASE_OK) {
        reply->cache_ms = cache_opened(s, p.client, result->session, result->lease_ms);
    }
}

/* Is this the entry that this replica proposed in the slot?  An epoch has one master, which
 * proposes one value per slot. */
static bool is_ours(const struct pending_slot *slot, const struct paxos_entry *entry)
{
    return slot != NULL && slot->slot == entry->slot && entry->value.kind == PAXOS_COMMANDS &&
           entry->value.epoch == slot->epoch;
}

/* Answers the commands that were proposed up to `slot` but not applied.  Once a later master's
 * epoch has begun, those proposed in later slots can't come into force either. */
static void settle_slots(struct service *s, paxos_slot slot)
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

/* ------------------------------------------------------------------- apply */

struct applying {
    struct service *s;
    bool ours;
};

static void on_applied(void *context, const struct lease_at *at,
                       const struct lease_command *command, const struct lease_result *result)
{
    const struct applying *applying = context;
    struct service *s = applying->s;
    if (command->type == LEASE_CMD_GROUP) {
        group_refresh(s);
    }
    if (applying->ours) {
        answer_command(s, at, command, result);
    }
    credentials_applied(s, command, result);
    if (s->keeper != NULL) {
        locks_count_delays(s, command, result);
    }
    if (s->epoch != 0) {
        sessions_applied(s, at, command, result);
        locks_settled(s, at);
        ownership_applied(s, command, result);
        if (SERVES_ZOOKEEPER(s)) {
            zookeeper_applied(s, at, command, result);
        }
        if (s->in_group || command->type == LEASE_CMD_GROUP) {
            orders_applied(s, command);
            twophase_applied(s, at, command, result);
        }
    }
}

void service_warn_of_stalls(struct service *s, void (*warn)(void *context), void *context)
{
    s->warn_of_stall = warn;
    s->warn_context = context;
}

bool entry_apply(struct service *s, const struct paxos_entry *entry)
{
    const struct paxos_value *value = &entry->value;
    assert(entry->slot == lease_position(s->state).slot + 1);

    const bool in_force = lease_in_force(s->state, value->epoch);
    const struct pending_slot *oldest = pending_oldest(&s->commands->queue);
    struct applying applying = {.s = s, .ours = in_force && is_ours(oldest, entry)};
    assert(!applying.ours || oldest->size == value->data.size);
    const struct lease_entry applied = {
        .slot = entry->slot,
        .epoch = value->epoch,
        .wall_ms = value->wall_ms,
        .self_made = paxos_is_masters_own(value->kind),
        .commands = value->data,
    };
    if (s->in_group && s->warn_of_stall != NULL && lease_group_pending(s->state).may_stall) {
        s->warn_of_stall(s->warn_context);
    }
    if (!lease_apply_entry(s->state, &applied, on_applied, &applying)) {
        return false;
    }
    /* A queued acquire may no longer have to wait for its lock. */
    s->commands->propose_now = s->commands->queue.queued > 0;
    if (s->awaits_lists) {
        first_admin_refresh(s);
    }
    tail_grew(s, entry->slot, value->data.size);
    overview_applied(s, value, s->paxos == NULL ? 0 : s->wall_ms);
    if (value->kind == PAXOS_CHECK) {
        s->check_slot = entry->slot;
        s->check_digest = lease_digest(s->state);
    }
    settle_slots(s, entry->slot);
    if (s->epoch != 0) {
        caches_applied(s, entry->slot);
    }
    tables_applied(s, value);
    if (s->config.observe != NULL) {
        s->config.observe(s->config.observe_context, entry, in_force, lease_digest(s->state));
    }
    return true;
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

enum queued commands_admit_encoded(struct service *s, struct pending *pending,
                                   const uint8_t *bytes)
{
    struct reader r = reader_over(bytes_of(bytes, pending->size));
    struct lease_command command;
    const bool decoded = lease_command_decode(&r, &command);
    assert(decoded); /* We encoded it. */
    (void)decoded;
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
