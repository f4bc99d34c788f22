/* SPDX-License-Identifier: Apache-2.0
 *
 * held.c -- commands that wait until no client caches what they may change.
 *
 * While some session has declared a cache, each command has an intent: its marks, and its
 * place in its session's queue.
 *
 *     arrives --> checked --.--> admitted --> proposed --> applied, or refused: unmarked
 *                    ^      |
 *                    |      '--> held: a client must drop a name first, or earlier commands of
 *                    |             |   the session are held, or the command is blind, or a new
 *                    |             |   master waits for all caches
 *                    '--- ready <--'
 *
 * A held command is checked again before it is admitted, because others were admitted in the
 * meantime.  So the last checks of all commands are in the order in which they enter the log.
 *
 * A command of the keeper is not held but postponed.  It retains its marks until the keeper
 * returns it again, or finds that the session is alive.
 */
#include "lockd/core/cache/cache.h"

#include "lease/group/acl_copy.h"
#include "lockd/core/base/core.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/commands/backlog.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/commands/due.h"

#include "paxos/base/pure.h"

/* ------------------------------------------------------------------- intents */

static struct intent *intent_new(struct service *s, enum lease_command_type type)
{
    struct intent *intent = table_new(s, 1, sizeof *intent);
    *intent = (struct intent){.type = (uint8_t)type};
    return intent;
}

static void intent_free(struct service *s, struct intent *intent)
{
    assert(!intent->held && !intent->ready && intent->bytes == NULL);
    intent_unmark(s, intent);
    table_free(s, intent, 1, sizeof *intent);
}

void intents_free(struct service *s, struct intent *first)
{
    for (struct intent *intent = first, *next; intent != NULL; intent = next) {
        next = intent->next;
        intent_free(s, intent);
    }
}

/* A cancel doesn't wait for earlier commands of its session. */
static bool is_next(const struct intent *intent)
{
    return intent->queue->held == intent || intent->type == LEASE_CMD_CANCEL;
}

static bool effects_are_known(const struct service *s, const struct intent *intent)
{
    return !intent->blind ||
           (intent->queue->in_flight == 0 && !caches_have_unmarked_commands(s));
}

static bool awaits_caches(const struct service *s, const struct intent *intent)
{
    return intent->waits > 0 || (s->caches->missing_sessions > 0 && !intent->copies_acls);
}

static bool may_be_admitted(const struct service *s, const struct intent *intent)
{
    return !awaits_caches(s, intent) && is_next(intent) && effects_are_known(s, intent);
}

void intent_try_admit(struct service *s, struct intent *intent)
{
    if (intent->queue == NULL) {
        due_retry_postponed(s);
        return;
    }
    if (!intent->held || intent->ready || !may_be_admitted(s, intent)) {
        return;
    }
    intent->ready = true;
    intent->ready_next = NULL;
    *s->caches->ready_end = intent;
    s->caches->ready_end = &intent->ready_next;
}

/* Tries to admit the first held command, and any later cancels. */
static void try_admit_queue(struct service *s, struct command_queue *queue)
{
    for (struct intent *intent = queue->held; intent != NULL; intent = intent->next) {
        if (is_next(intent)) {
            intent_try_admit(s, intent);
        }
    }
}

void intents_try_admit_all(struct service *s)
{
    due_retry_postponed(s);
    command_queues_each(s, try_admit_queue);
}

/* --------------------------------------------------------------------- holding */

/* Deletions have a `reads_kib` too, but they need no space. */
static uint64_t growth_kib(const struct pending *pending)
{
    return pending->shortages != 0 ? pending->reads_kib : 0;
}

static void hold(struct service *s, struct intent *intent, const struct pending *asker,
                 const struct lease_command *command)
{
    struct command_queue *queue = intent->queue;
    intent->held = true;
    intent->pending = *asker;
    intent->bytes = table_new(s, asker->size, 1);
    struct writer w = writer_over(intent->bytes, asker->size);
    lease_command_encode(command, &w);
    assert(!w.failed && w.size == asker->size);

    intent->link = queue->held_end;
    *queue->held_end = intent;
    queue->held_end = &intent->next;
    s->caches->held++;
    s->caches->held_bytes += asker->size;
    s->caches->held_kib += growth_kib(asker);
    if (asker->op != 0) {
        reply_is_held(s, asker->client, asker->tag);
    }
}

static void remove_held(struct service *s, struct intent *intent)
{
    struct command_queue *queue = intent->queue;
    *intent->link = intent->next;
    if (intent->next != NULL) {
        intent->next->link = intent->link;
    } else {
        queue->held_end = intent->link;
    }
    intent->next = NULL;
    intent->held = false;
    table_free(s, intent->bytes, intent->pending.size, 1);
    intent->bytes = NULL;
    s->caches->held--;
    s->caches->held_bytes -= intent->pending.size;
    s->caches->held_kib -= growth_kib(&intent->pending);
}

/* Moves the command to the commands' queue, which always has room for all held ones. */
static void admit_held(struct service *s, struct intent *intent)
{
    intent->pending.intent = intent;
    intent->pending.since_ms = s->now_ms;
    intent->pending.is_bulk = intent->pending.is_bulk || intent->pending.shortages != 0;
    commands_push_encoded(s, &intent->pending, intent->bytes);
    intent->queue->in_flight++;
    remove_held(s, intent);
    if (intent->queue->held != NULL) {
        intent_try_admit(s, intent->queue->held);
    }
}

static void drop_held(struct service *s, struct intent *intent)
{
    struct command_queue *queue = intent->queue;
    remove_held(s, intent);
    intent_free(s, intent);
    if (queue->held != NULL) {
        intent_try_admit(s, queue->held);
    }
    due_retry_postponed(s);
    command_queue_free_if_empty(s, queue);
}

/* Marks what the command may change now. */
static void mark_again(struct service *s, struct intent *intent)
{
    struct lease_command command;
    commands_decode(&intent->pending, intent->bytes, &command);
    intent_unmark(s, intent);
    intent_mark(s, intent, &command);
}

/* Commands that may need much space leave a few at a time, so that a shortage can stop the rest. */
bool intents_may_release(const struct service *s)
{
    const struct intent *next = s->caches->ready;
    return next != NULL && (next->pending.shortages == 0 || backlog_is_within_budget(s));
}

enum { RELEASE_WORK = 4 }; /* To release a command costs as much as this many of its marks. */

void cache_release(struct service *s)
{
    struct caches *all = s->caches;
    if (!all->active && all->all == NULL) {
        return;
    }
    caches_end_leases(s);
    caches_sweep(s);
    for (uint32_t work = 0; intents_may_release(s) && work < CACHE_SWEEP_MAX;) {
        struct intent *intent = all->ready;
        all->ready = intent->ready_next;
        all->ready_end = all->ready == NULL ? &all->ready : all->ready_end;
        intent->ready = false;
        work += RELEASE_WORK;
        if (commands_refuse_for_space(s, &intent->pending, intent->bytes)) {
            drop_held(s, intent);
            continue;
        }
        if (may_be_admitted(s, intent)) {
            mark_again(s, intent);
        }
        for (const struct mark *mark = intent->marks; mark != NULL; mark = mark->next) {
            work++;
        }
        if (may_be_admitted(s, intent)) {
            admit_held(s, intent);
        }
    }
}

/* ------------------------------------------------------------------- admission */

/* Held commands may take at most half of the queue.  Otherwise a client that writes what it
 * has cached itself, and doesn't acknowledge, could block all others.  Their parents and results
 * have the same limit, because each parent has a mark. */
static bool may_hold(const struct service *s, const struct pending *asker)
{
    return s->caches->held < s->config.queue_commands_max / 2 &&
           (growth_kib(asker) == 0 || s->caches->held_kib <= s->config.queue_bytes_max / 2048) &&
           s->caches->held_bytes + asker->size <= s->config.queue_bytes_max / 2;
}

static enum queued admit_request(struct service *s, struct pending *asker,
                                 const struct lease_command *command)
{
    const bool one_shot = command->session == 0;
    struct intent *intent = intent_new(s, command->type);
    intent->queue =
        command_queue_make(s, one_shot ? asker->client : command->session, one_shot);
    intent_mark(s, intent, command);
    const bool next = intent->queue->held == NULL || intent->type == LEASE_CMD_CANCEL;
    intent->copies_acls =
        command->type == LEASE_CMD_GROUP && group_order_step(command->order) == GROUP_COPY_ACLS;
    if (next && !awaits_caches(s, intent) && effects_are_known(s, intent)) {
        intent->queue->in_flight++;
        asker->intent = intent;
        return QUEUE_JOINED;
    }
    if (may_hold(s, asker)) {
        hold(s, intent, asker, command);
        return QUEUE_HELD;
    }
    command_queue_free_if_empty(s, intent->queue);
    intent_free(s, intent);
    return QUEUE_REFUSED;
}

static bool admit_due_command(struct service *s, const struct lease_command *command)
{
    if (command->type == LEASE_CMD_STRETCH || command->type == LEASE_CMD_CLOCK) {
        return true; /* It changes no node. */
    }
    struct intent *intent = intent_new(s, command->type);
    intent_mark(s, intent, command);
    const bool admitted =
        intent->waits == 0 && !intent->blind && s->caches->missing_sessions == 0;
    struct intent **list =
        admitted ? &s->caches->keeper_admitted : &s->caches->keeper_postponed;
    intent->next = *list;
    *list = intent;
    return admitted;
}

/* May this encoded struct group_order change data that clients have cached? */
static bool order_concerns_caches(struct bytes order)
{
    struct group_order decoded;
    const enum group_step step = group_order_decode(order, &decoded) ? decoded.step : 0;
    return step == GROUP_FREEZE || step == GROUP_SEAL || step == GROUP_ASSIGN ||
           (step == GROUP_COPY_ACLS && decoded.acls.data.size > ACL_CHANGES_HEAD) ||
           step == GROUP_OPEN || step == GROUP_GIVE_UP;
}

/* If false, the command waits for no cache, even at a new master; see cases 7 and 8 in
 * grants.c. */
static bool concerns_caches(const struct service *s, const struct lease_command *command)
{
    return s->caches->active && command->type != LEASE_CMD_TWOPHASE_STEP &&
           command->type != LEASE_CMD_ZNODE &&
           (command->type != LEASE_CMD_GROUP || order_concerns_caches(command->order));
}

enum queued cache_admit_request(struct service *s, struct pending *asker,
                                const struct lease_command *command)
{
    return concerns_caches(s, command) ? admit_request(s, asker, command) : QUEUE_JOINED;
}

bool cache_admit_due(struct service *s, const struct lease_command *command)
{
    return !concerns_caches(s, command) || admit_due_command(s, command);
}

bool cache_has_room(const struct service *s, size_t size)
{
    return s->caches->held < commands_room(s) && s->caches->marks_count < CACHE_MARKS_MAX &&
           commands_room_bytes(s) >= s->caches->held_bytes + size;
}

/* ------------------------------------------------------------------- outcomes */

void cache_settled(struct service *s, struct intent *intent)
{
    if (s->caches->unmarked > 0) {
        s->caches->unmarked--;
        if (!caches_have_unmarked_commands(s)) {
            intents_try_admit_all(s);
        }
    }
    if (intent == NULL) {
        return;
    }
    struct command_queue *queue = intent->queue;
    intent_free(s, intent);
    assert(queue->in_flight > 0);
    if (--queue->in_flight == 0) {
        due_retry_postponed(s); /* A command of the keeper may have waited for this one. */
        try_admit_queue(s, queue);
    }
    command_queue_free_if_empty(s, queue);
}

struct intent *intents_take_postponed(struct service *s)
{
    struct intent *postponed = s->caches->keeper_postponed;
    s->caches->keeper_postponed = NULL;
    return postponed;
}

void intents_proposed(struct service *s, uint64_t slot)
{
    while (s->caches->keeper_admitted != NULL) {
        struct intent *intent = s->caches->keeper_admitted;
        s->caches->keeper_admitted = intent->next;
        intent->next = NULL;
        intent->slot = slot;
        *s->caches->keeper_proposed_end = intent;
        s->caches->keeper_proposed_end = &intent->next;
    }
}

void intents_applied(struct service *s, uint64_t slot)
{
    struct caches *all = s->caches;
    while (all->keeper_proposed != NULL && all->keeper_proposed->slot <= slot) {
        struct intent *intent = all->keeper_proposed;
        all->keeper_proposed = intent->next;
        all->keeper_proposed_end =
            all->keeper_proposed == NULL ? &all->keeper_proposed : all->keeper_proposed_end;
        intent_free(s, intent);
    }
}

/* ------------------------------------------------------------------------ loss */

static void refuse_queue(struct service *s, struct command_queue *queue)
{
    while (queue->held != NULL) {
        struct intent *intent = queue->held;
        const struct pending p = intent->pending;
        if (p.op != 0) {
            reply_not_master(s, p.client, p.tag, p.op);
        }
        intent->ready = false;
        remove_held(s, intent);
        intent_free(s, intent);
    }
    command_queue_free_if_empty(s, queue);
}

void intents_lost(struct service *s)
{
    struct caches *all = s->caches;
    all->ready = NULL;
    all->ready_end = &all->ready;
    command_queues_each(s, refuse_queue);
    intents_free(s, all->keeper_admitted);
    intents_free(s, all->keeper_proposed);
    intents_free(s, all->keeper_postponed);
    all->keeper_admitted = NULL;
    all->keeper_proposed = NULL;
    all->keeper_proposed_end = &all->keeper_proposed;
    all->keeper_postponed = NULL;
}

/* ---------------------------------------------------------- disconnected clients */

/* The commands are still executed. */
static void forget_queue(struct service *s, struct command_queue *queue)
{
    for (struct intent *intent = queue->held; intent != NULL; intent = intent->next) {
        if (has_disconnected(s, intent->pending.client)) {
            intent->pending.op = 0;
        }
    }
}

void intents_forget(struct service *s)
{
    if (s->caches->held > 0) {
        command_queues_each(s, forget_queue);
    }
}

/* ----------------------------------------------------------------------- check */

struct intent_sums {
    uint32_t held;
    uint64_t bytes;
};

static void check_queue(const struct service *s, const struct command_queue *queue,
                        struct intent_sums *sums)
{
    for (const struct intent *intent = queue->held; intent != NULL; intent = intent->next) {
        uint32_t waits = 0;
        for (const struct mark *mark = intent->marks; mark != NULL; mark = mark->next) {
            assert(!mark->waits || mark_awaited(s, mark));
            waits += mark->waits;
        }
        assert(intent->held && *intent->link == intent && intent->queue == queue);
        assert(waits == intent->waits);
        assert(intent->ready || !may_be_admitted(s, intent));
        sums->held++;
        sums->bytes += intent->pending.size;
    }
    assert(queue->held != NULL || queue->in_flight > 0);
}

void intents_check(const struct service *s)
{
    struct intent_sums sums = {0};
    struct hash_walk walk = {.table = &s->caches->queues};
    for (const struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        check_queue(s, HASH_ELEMENT(link, const struct command_queue, by_key), &sums);
    }
    assert(sums.held == s->caches->held && sums.bytes == s->caches->held_bytes);
}
