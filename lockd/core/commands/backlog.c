/* SPDX-License-Identifier: Apache-2.0
 *
 * backlog.c -- see backlog.h.
 *
 * This is self-clocked fair queueing.  A command's *finish* is its cost plus the finish of the
 * previous command of its client or session, whichever is later.  The lowest finish leaves the
 * backlog first, and the *virtual time* is the highest finish that has left.  A client that was
 * idle starts up to CREDIT before the virtual time, so even a large put overtakes a flood.
 *
 * A command is checked against client caches when it leaves, because those checks must be in
 * the order of the log.
 */
#include "lockd/core/commands/backlog.h"

#include "lease/znode/protocol.h"
#include "lockd/core/base/core.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/commands/commands.h"

#include "paxos/base/heap.h"
#include "paxos/base/list.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    USAGE_BITS = 12,
    CREDIT = 2 * LEASE_CONTENT_MAX / BACKLOG_COST_BYTES,
    /* Finishes count as equal within this cost.  So small commands of a client leave together,
     * and their replies share a system call. */
    QUANTUM = 16,
    BUSY_MS = 100,  /* A client isn't quiet for this long after a bulk command. */
    RISE_MS = 1000, /* The time in which `write_ms` may rise by 1. */
};

/* What a client has sent recently.  Two clients may share a slot of the table.  That affects
 * only their priority, never the order of their commands. */
struct usage {
    uint64_t client;
    uint64_t finish;        /* The finish of the client's last command that left the backlog. */
    uint64_t busy_until_ms; /* Until then the client isn't quiet, because it has sent bulk. */
    uint32_t queued;        /* The cost of its commands in the queue. */
};

struct flow_key {
    uint64_t id;
    bool is_session; /* Otherwise `id` is a client. */
};

/* A client or session that has commands in the backlog. */
struct flow {
    struct hash_link by_key;
    struct flow_key key;
    uint64_t finish; /* The finish of the flow's newest command. */
    uint32_t count;
    struct list refusable; /* Of a client: its commands in `by_age`, oldest first. */
};

struct delayed {
    struct heap_link by_finish;
    struct list by_age, by_client; /* In no lists if the command is never refused for delay. */
    struct flow *client;
    struct flow *session; /* NULL: a one-shot command. */
    uint64_t finish;
    uint64_t number; /* In the order of arrival. */
    struct pending pending;
    uint8_t bytes[]; /* The encoded command. */
};

struct backlog {
    struct heap heap; /* Owns the commands. */
    size_t heap_capacity;
    struct list by_age;
    struct hash_table flows;
    size_t bytes;
    uint64_t numbers;
    uint64_t virtual_time;
    uint32_t credit_halves;   /* Twice the cost that may still start before the virtual time. */
    uint64_t shared_until_ms; /* Until then the smaller budget applies. */
    uint64_t bulk_ms;         /* When a bulk command last ended. */
    uint64_t write_ms;        /* How long a write takes without bulk. */
    uint64_t measured_ms;     /* When that was last set. */
    struct usage usage[1 << USAGE_BITS];
};

/* -------------------------------------------------------------------- flows */

static uint64_t hash_flow(const void *context, const struct hash_link *link)
{
    const struct flow_key key = HASH_ELEMENT(link, const struct flow, by_key)->key;
    return table_hash_pair(context, key.id, key.is_session);
}

static bool is_flow(const struct hash_link *link, const void *key)
{
    const struct flow_key *a = &HASH_ELEMENT(link, const struct flow, by_key)->key;
    const struct flow_key *b = key;
    return a->id == b->id && a->is_session == b->is_session;
}

static struct flow *flow_find(const struct service *s, uint64_t id, bool is_session)
{
    const struct flow_key key = {.id = id, .is_session = is_session};
    struct hash_link *link =
        hash_table_find(&s->backlog->flows, table_hash_pair(s, id, is_session), is_flow, &key);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct flow, by_key);
}

static struct flow *flow_join(struct service *s, uint64_t id, bool is_session)
{
    struct flow *flow = flow_find(s, id, is_session);
    if (flow == NULL) {
        flow = module_new(s, sizeof *flow);
        flow->key = (struct flow_key){.id = id, .is_session = is_session};
        list_init(&flow->refusable);
        table_insert(s, &s->backlog->flows, &flow->by_key, hash_flow);
    }
    flow->count++;
    return flow;
}

/* `flow` may be NULL. */
static void flow_leave(struct service *s, struct flow *flow)
{
    if (flow != NULL && --flow->count == 0) {
        table_remove(s, &s->backlog->flows, &flow->by_key, hash_flow);
        module_free(s, flow, sizeof *flow);
    }
}

/* Is an earlier command of the same client or session in the backlog? */
static bool has_predecessor(const struct service *s, uint64_t client, uint64_t session)
{
    return s->backlog->heap.count > 0 &&
           (flow_find(s, client, /* is_session= */ false) != NULL ||
            (session != 0 && flow_find(s, session, /* is_session= */ true) != NULL));
}

/* ------------------------------------------------------------ cost and budget */

/* Fibonacci hashing spreads the ascending numbers of clients evenly. */
static struct usage *usage_of(const struct service *s, uint64_t client)
{
    return &s->backlog->usage[client * UINT64_C(0x9e3779b97f4a7c15) >> (64 - USAGE_BITS)];
}

/* Of a ZooKeeper multi, and 0 for other requests.  More than the budget would change nothing. */
static uint32_t operations_of(struct bytes packet)
{
    struct zk_request q, operation;
    uint32_t count = 0;
    if (zk_request_decode(packet, &q) == ZK_OK && q.type == ZK_MULTI) {
        struct reader r = reader_over(q.rest);
        while (count < BACKLOG_BUDGET && zk_next_operation(&r, &operation)) {
            count++;
        }
    }
    return count;
}

static uint16_t cost_of(const struct pending *pending, const struct lease_command *command)
{
    uint32_t cost = 1 + pending->size / BACKLOG_COST_BYTES + pending->reads_kib;
    if (lease_command_is_txn(command)) {
        const struct lease_txn_reader body = lease_txn_reader_of(command);
        cost += (uint32_t)max_of(body.conditions, max_of(body.then, body.otherwise));
    } else if (command->type == LEASE_CMD_ZNODE && command->target.session != 0) {
        cost += operations_of(command->packet);
    }
    assert(cost <= UINT16_MAX);
    return (uint16_t)cost;
}

/* The budget grows with the light commands, so that a crowd of them can't starve bulk. */
bool backlog_is_within_budget(const struct service *s)
{
    const struct backlog *b = s->backlog;
    const struct pending_queue *q = commands_pending(s);
    const uint64_t shared = max_of(BACKLOG_SHARED_BUDGET, BACKLOG_BUDGET_PER_MS * b->write_ms);
    const bool is_shared = s->now_ms < b->shared_until_ms && shared < BACKLOG_BUDGET;
    return q->bulk_cost < (is_shared ? shared : BACKLOG_BUDGET) + q->count - q->bulk_count;
}

/* ------------------------------------------------------------------- arrival */

bool backlog_delays(struct service *s, struct pending *pending,
                    const struct lease_command *command)
{
    const struct usage *usage = usage_of(s, pending->client);
    const uint32_t queued = usage->client == pending->client ? usage->queued : 0;
    pending->cost = cost_of(pending, command);
    pending->is_bulk = queued >= BACKLOG_LIGHT_COUNT || pending->cost > BACKLOG_LIGHT_COST ||
                       has_predecessor(s, pending->client, command->session);
    return pending->is_bulk && (s->backlog->heap.count > 0 || !backlog_is_within_budget(s));
}

static bool leaves_before(const struct heap_link *first, const struct heap_link *second)
{
    const struct delayed *a = HEAP_ELEMENT(first, const struct delayed, by_finish);
    const struct delayed *b = HEAP_ELEMENT(second, const struct delayed, by_finish);
    return a->finish / QUANTUM != b->finish / QUANTUM ? a->finish < b->finish
                                                      : a->number < b->number;
}

/* The backlog must not be empty. */
static struct delayed *next_delayed(const struct backlog *b)
{
    return HEAP_ELEMENT(b->heap.links[0], struct delayed, by_finish);
}

/* Where a command starts whose client has come as far as `finish`.  A busy client may lag by
 * one command.  A longer lag is credit, and all clients together get that for only half of what
 * leaves the backlog.  Otherwise a stream of new clients would starve the others. */
static uint64_t start_of(struct backlog *b, uint64_t finish, uint32_t cost)
{
    if (finish + QUANTUM + cost >= b->virtual_time) {
        return finish;
    }
    if (b->credit_halves < 2 * cost) {
        return b->virtual_time;
    }
    b->credit_halves -= 2 * cost;
    return max_of(finish, b->virtual_time - CREDIT);
}

static void set_finish(struct service *s, struct delayed *d)
{
    uint64_t last = max_of(d->client->finish, usage_of(s, d->pending.client)->finish);
    last = max_of(last, d->session != NULL ? d->session->finish : 0);
    d->finish = start_of(s->backlog, last, d->pending.cost) + d->pending.cost;
    d->client->finish = d->finish;
    if (d->session != NULL) {
        d->session->finish = d->finish;
    }
}

/* Does the command come clearly before all others?  A busy client lags by one command at most.
 */
static bool overtakes_all(const struct backlog *b, const struct delayed *d)
{
    return b->heap.count > 0 &&
           d->finish + QUANTUM + d->pending.cost / 2 < next_delayed(b)->finish;
}

/* Clients beyond their share may fill half of the room for commands, and others three quarters.
 * The rest is for light commands, the keeper, and commands that free something. */
static bool is_full(const struct service *s, uint64_t client)
{
    const struct backlog *b = s->backlog;
    const struct flow *flow = flow_find(s, client, /* is_session= */ false);
    const uint64_t quarters = flow != NULL && flow->finish > b->virtual_time ? 2 : 3;
    return b->heap.count * 4 >= s->config.queue_commands_max * quarters ||
           b->bytes * 4 >= s->config.queue_bytes_max * quarters;
}

bool backlog_add(struct service *s, const struct pending *pending,
                 const struct lease_command *command)
{
    struct backlog *b = s->backlog;
    const bool frees = operation_is(pending->op, OP_FREES);
    if (!frees && is_full(s, pending->client)) {
        return false;
    }
    struct delayed *d = table_new(s, 1, sizeof *d + pending->size);
    *d = (struct delayed){.number = b->numbers++, .pending = *pending};
    struct writer w = writer_over(d->bytes, pending->size);
    lease_command_encode(command, &w);
    assert(!w.failed && w.size == pending->size);

    d->client = flow_join(s, pending->client, /* is_session= */ false);
    if (command->session != 0) {
        d->session = flow_join(s, command->session, /* is_session= */ true);
    }
    set_finish(s, d);
    if (overtakes_all(b, d)) { /* A quiet client's large write, or burst. */
        b->shared_until_ms = s->now_ms + BACKLOG_QUIET_MS;
    }
    b->heap.links = table_grow(s, b->heap.links, b->heap.count, &b->heap_capacity,
                               b->heap.count + 1, sizeof *b->heap.links);
    heap_insert(&b->heap, &d->by_finish, leaves_before);
    list_init(&d->by_age);
    list_init(&d->by_client);
    if (!frees && pending->op != 0) { /* Without a reply, a refusal would go unnoticed. */
        list_push_back(&b->by_age, &d->by_age);
        list_push_back(&d->client->refusable, &d->by_client);
    }
    b->bytes += pending->size;
    return true;
}

/* ----------------------------------------------------------------- departure */

static void delayed_free(struct service *s, struct delayed *d)
{
    heap_remove(&s->backlog->heap, &d->by_finish, leaves_before);
    list_remove(&d->by_age);
    list_remove(&d->by_client);
    flow_leave(s, d->client);
    flow_leave(s, d->session);
    s->backlog->bytes -= d->pending.size;
    table_free(s, d, 1, sizeof *d + d->pending.size);
}

static void refuse(struct service *s, const struct pending *asker, enum service_outcome outcome)
{
    if (asker->op != 0) {
        reply_add(s, asker->client, asker->tag, asker->op, outcome)->retry_ms =
            outcome == SERVICE_OVERLOADED ? SERVICE_QUEUE_MS : 0;
    }
}

static void release(struct service *s, struct delayed *d)
{
    struct backlog *b = s->backlog;
    b->virtual_time = max_of(b->virtual_time, d->finish);
    b->credit_halves += b->credit_halves < 4 * CREDIT ? d->pending.cost : 0;
    d->pending.since_ms = s->now_ms;
    if (!commands_refuse_for_space(s, &d->pending, d->bytes) &&
        commands_admit_encoded(s, &d->pending, d->bytes) == QUEUE_REFUSED) {
        refuse(s, &d->pending, SERVICE_OVERLOADED);
    }
    usage_of(s, d->pending.client)->finish = d->finish;
    delayed_free(s, d);
}

/* When the oldest command must be refused; UINT64_MAX: none may be. */
static uint64_t refuse_at_ms(const struct backlog *b)
{
    return list_empty(&b->by_age)
               ? UINT64_MAX
               : LIST_ELEMENT(b->by_age.next, struct delayed, by_age)->pending.since_ms +
                     BACKLOG_WAIT_MS;
}

/* The finishes of later commands include the cost of a refused one.  If they stayed, each would
 * wait too long in turn, and the client would pay for all and get none executed. */
static void refuse_client(struct service *s, struct flow *client)
{
    client->count++; /* Keep the flow alive while its last command is removed. */
    while (!list_empty(&client->refusable)) {
        struct delayed *d = LIST_ELEMENT(client->refusable.next, struct delayed, by_client);
        refuse(s, &d->pending, SERVICE_OVERLOADED);
        delayed_free(s, d);
    }
    flow_leave(s, client);
}

static bool may_release(const struct service *s)
{
    return s->backlog->heap.count > 0 && backlog_is_within_budget(s) &&
           cache_has_room(s, next_delayed(s->backlog)->pending.size);
}

void backlog_release(struct service *s)
{
    struct backlog *b = s->backlog;
    while (may_release(s)) {
        release(s, next_delayed(b));
    }
    while (s->now_ms >= refuse_at_ms(b)) {
        refuse_client(s, LIST_ELEMENT(b->by_age.next, struct delayed, by_age)->client);
    }
}

void backlog_queued(struct service *s, const struct pending *pending)
{
    if (pending->cost == 0) {
        return;
    }
    struct usage *usage = usage_of(s, pending->client);
    if (usage->client != pending->client) {
        *usage = (struct usage){.client = pending->client, .finish = usage->finish};
    }
    usage->queued += pending->cost;
    if (pending->is_bulk) {
        usage->busy_until_ms = s->now_ms + BUSY_MS;
    }
}

/* The estimate falls at once and rises slowly, so that only the fastest writes count. */
static void measure_write(struct backlog *b, uint64_t now_ms, uint64_t took_ms)
{
    if (took_ms <= b->write_ms || now_ms >= b->measured_ms + RISE_MS) {
        b->write_ms = took_ms <= b->write_ms ? took_ms : b->write_ms + 1;
        b->measured_ms = now_ms;
    }
}

/* Judge this when a command has ended.  At its arrival, the first command of a burst would look
 * like a quiet client's. */
static bool is_quiet(const struct service *s, uint64_t client)
{
    const struct usage *usage = usage_of(s, client);
    return (usage->client != client || (usage->queued == 0 && s->now_ms >= usage->busy_until_ms)) &&
           !has_predecessor(s, client, /* session= */ 0);
}

void backlog_settled(struct service *s, const struct pending *pending)
{
    struct backlog *b = s->backlog;
    struct usage *usage = usage_of(s, pending->client);
    if (usage->client == pending->client) {
        usage->queued -= usage->queued < pending->cost ? usage->queued : pending->cost;
    }
    const bool bulk_remains = b->heap.count + commands_pending(s)->bulk_count > 0;
    if (pending->is_bulk) {
        b->bulk_ms = s->now_ms;
    } else if (!bulk_remains && b->bulk_ms <= pending->since_ms) {
        measure_write(b, s->now_ms, s->now_ms - pending->since_ms);
    } else if (pending->cost > 0 && is_quiet(s, pending->client)) {
        b->shared_until_ms = s->now_ms + BACKLOG_QUIET_MS;
    }
}

/* ---------------------------------------------------------- for other modules */

uint32_t backlog_count(const struct service *s)
{
    return (uint32_t)s->backlog->heap.count;
}

size_t backlog_bytes(const struct service *s)
{
    return s->backlog->bytes;
}

uint64_t backlog_wake_ms(const struct service *s)
{
    return may_release(s) ? s->now_ms : refuse_at_ms(s->backlog);
}

void backlog_lost(struct service *s)
{
    while (s->backlog->heap.count > 0) {
        struct delayed *d = next_delayed(s->backlog);
        if (d->pending.op != 0) {
            reply_not_master(s, d->pending.client, d->pending.tag, d->pending.op);
        }
        delayed_free(s, d);
    }
}

/* Call after clients have disconnected.  Their commands are still executed. */
void backlog_forget(struct service *s)
{
    for (size_t i = 0; i < s->backlog->heap.count; i++) {
        struct delayed *d = HEAP_ELEMENT(s->backlog->heap.links[i], struct delayed, by_finish);
        if (has_disconnected(s, d->pending.client)) {
            d->pending.op = 0;
        }
    }
}

void backlog_check(const struct service *s)
{
    const struct backlog *b = s->backlog;
    size_t bytes = 0;
    for (size_t i = 0; i < b->heap.count; i++) {
        const struct delayed *d = HEAP_ELEMENT(b->heap.links[i], struct delayed, by_finish);
        assert(d->finish <= d->client->finish);
        assert(d->session == NULL || d->finish <= d->session->finish);
        bytes += d->pending.size;
    }
    assert(bytes == b->bytes);
    assert(b->heap.count == 0 ? b->flows.count == 0 : s->epoch != 0);
}

/* ----------------------------------------------------------------------- life */

void backlog_init(struct service *s)
{
    s->backlog = module_new(s, sizeof *s->backlog);
    s->backlog->virtual_time = CREDIT;
    list_init(&s->backlog->by_age);
}

void backlog_free(struct service *s)
{
    struct backlog *b = s->backlog;
    while (b->heap.count > 0) {
        delayed_free(s, next_delayed(b));
    }
    table_end(s, &b->flows);
    table_free(s, b->heap.links, b->heap_capacity, sizeof *b->heap.links);
    module_free(s, b, sizeof *b);
}
