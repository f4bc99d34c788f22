/* SPDX-License-Identifier: Apache-2.0
 *
 * due.c -- see due.h.
 *
 * The keeper finds expired sessions, but a session ends only when the command for its expiry
 * is applied.  The keeper is asked only after all input of a turn, as of the time up to which
 * all input is known, and only if the turn can propose its commands.  These usually bypass the
 * queue.  Under load, when the queue doesn't become empty, they are queued like others.
 *
 * The same path takes LEASE_CMD_CLEANUP, one at a time, while the state has leftovers.
 */
#include "lockd/core/commands/due.h"

#include "lockd/core/base/hooks.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/commands/cell_clock.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/commands/stretch.h"

#include "paxos/base/pure.h"

enum {
    KEEPER_BYTES = 64 * KEEPER_BATCH + 256, /* Size of the due commands of one turn. */
    DUE_MAX = KEEPER_BATCH + 4, /* With one each for stretched leases, clock, group, cleanup. */
    POSTPONED_MS = 20,          /* Retry delay for postponed commands of the keeper. */
    /* A turn that comes this much later than requested extends all deadlines.  Turns under a
     * flood stay below it, or their delays would add up and postpone every expiry. */
    AWAY_MS = 250,
};

/* Commands from the keeper on their way into the log.  Those in [first, count) are not proposed
 * yet.  The keeper returns no others before they are. */
struct due_commands {
    struct lease_command *commands; /* DUE_MAX elements. */
    uint32_t first;
    uint32_t count;
    uint8_t *bytes;    /* Buffer for the encoded commands, of KEEPER_BYTES. */
    bool cleans_up;    /* A LEASE_CMD_CLEANUP is not applied yet. */
    bool blocked;      /* The keeper was not asked because nothing could be proposed. */
    uint64_t again_ms; /* Don't ask the keeper before this time: a command was postponed. */
    uint64_t slot;     /* The last slot in which a command of the keeper was proposed. */
    uint32_t queued;   /* Length of the queue up to the keeper's last command; 0: none is
                        * queued. */
};

void due_add_away(struct service *s, uint64_t late_ms)
{
    if (s->epoch == 0 || late_ms == 0) {
        return;
    }
    stretch_late(s, late_ms);
    if (late_ms > AWAY_MS) {
        keeper_extend_all(s->keeper, late_ms);
        hook_was_away(s, late_ms);
    }
}

/* Would a batch proposed now get a slot, as far as this can be known? */
static bool window_open(const struct service *s)
{
    struct paxos_status status;
    paxos_status(s->paxos, s->now_ms, &status);
    return status.last < status.chosen + PAXOS_WINDOW;
}

static bool is_cleanup_due(const struct service *s)
{
    return !s->due->cleans_up && lease_has_leftovers(s->state) &&
           s->level >= PAXOS_LEVEL_STEPS;
}

/* When the keeper has a command, the ceiling for leases or the clock must change, an extension
 * has a command, or work is left over. */
static uint64_t due_at_ms(const struct service *s)
{
    if (is_cleanup_due(s)) {
        return 0;
    }
    const uint64_t keeper_ms = keeper_next_ms(s->keeper);
    const uint64_t stretch_ms = stretch_wake_ms(s);
    const uint64_t clock_ms = clock_wake_ms(s);
    const uint64_t hook_ms = hook_due_ms(s);
    uint64_t at_ms = keeper_ms < stretch_ms ? keeper_ms : stretch_ms;
    at_ms = at_ms < clock_ms ? at_ms : clock_ms;
    return at_ms < hook_ms ? at_ms : hook_ms;
}

/* All input up to this time has been read, so deadlines are compared with it. */
static uint64_t judged_ms(const struct service *s)
{
    return s->heard_ms < s->now_ms ? s->heard_ms : s->now_ms;
}

/* May the command be proposed now? */
static bool is_admitted(struct service *s, struct lease_command *command)
{
    return (command->type != LEASE_CMD_NODE_OLD || clock_is_known(s)) &&
           cache_admit_due(s, command);
}

void due_admit(struct service *s)
{
    struct due_commands *due = s->due;
    uint32_t admitted = due->first;
    uint32_t deletions = 0;
    for (uint32_t i = due->first; i < due->count; i++) {
        if (hook_defers_due(s, &due->commands[i])) {
            continue;
        }
        const uint32_t further = lease_further_deletions(s->state, &due->commands[i]);
        deletions += further;
        if (further > 0 && deletions > LEASE_STEPS) {
            keeper_postpone(s->keeper, &due->commands[i]); /* Until the next turn. */
        } else if (is_admitted(s, &due->commands[i])) {
            due->commands[admitted++] = due->commands[i];
        } else {
            if (due->commands[i].type == LEASE_CMD_CLEANUP) {
                due->cleans_up = false;
            } else {
                keeper_postpone(s->keeper, &due->commands[i]);
            }
            due->again_ms = s->now_ms + POSTPONED_MS;
        }
    }
    due->count = admitted;
}

/* Has the queue room for all commands that may be due? */
static bool queue_has_room(const struct service *s)
{
    return commands_room(s) >= caches_held(s) + DUE_MAX && cache_has_room(s, KEEPER_BYTES);
}

/* Appends the keeper's commands to the queue.  Those before them have been checked against
 * client caches. */
static void queue_due_commands(struct service *s)
{
    struct due_commands *due = s->due;
    for (; due->first < due->count; due->first++) {
        const struct lease_command *command = &due->commands[due->first];
        const struct pending pending = {.since_ms = s->now_ms,
                                        .size = (uint32_t)lease_command_size(command)};
        commands_push(s, &pending, command);
        due->queued = commands_unproposed(s);
    }
}

void due_queue_proposed(struct service *s, uint32_t count, uint64_t slot)
{
    struct due_commands *due = s->due;
    if (due->queued > count) {
        due->queued -= count;
    } else if (due->queued > 0) {
        due->queued = 0;
        due->slot = slot;
        intents_proposed(s, slot);
    }
}

static void ask_keeper(struct service *s)
{
    struct due_commands *due = s->due;
    due->first = 0;
    due->again_ms = 0;
    keeper_load_timers(s->keeper, s->state, s->now_ms);
    due->count = keeper_due(s->keeper, judged_ms(s), s->epoch, due->commands);
    due->count += stretch_due(s, &due->commands[due->count]);
    due->count += clock_due(s, &due->commands[due->count]);
    due->count += hook_due(s, &due->commands[due->count]);
    if (is_cleanup_due(s)) {
        due->commands[due->count++] =
            (struct lease_command){.type = LEASE_CMD_CLEANUP, .epoch = s->epoch};
        due->cleans_up = true;
    }
    for (uint32_t i = 0; i < due->count; i++) {
        commands_stamp(s, &due->commands[i]);
    }
}

void due_ask_keeper(struct service *s)
{
    struct due_commands *due = s->due;
    due->blocked = false;
    if (s->epoch == 0 || s->closing || s->now_ms < due->again_ms || hook_suspends_keeper(s)) {
        return;
    }
    if (judged_ms(s) < due_at_ms(s)) {
        /* The sessions whose expiry was postponed are alive after all. */
        intents_free(s, intents_take_postponed(s));
        return;
    }
    const bool queues = commands_unproposed(s) > 0;
    if (due->first < due->count || due->queued > 0 || !window_open(s) ||
        (queues && !queue_has_room(s))) {
        due->blocked = true; /* Whatever makes room causes a turn. */
        return;
    }
    struct intent *postponed = intents_take_postponed(s);
    ask_keeper(s);
    due_admit(s);
    intents_free(s, postponed);
    if (queues) {
        queue_due_commands(s);
    }
}

/* Encodes the next batch of the keeper's commands: as many as one entry may hold. */
static struct bytes encode_batch(struct service *s, uint32_t *ret_count)
{
    const struct due_commands *due = s->due;
    const size_t room = s->batch_bytes < KEEPER_BYTES ? s->batch_bytes : KEEPER_BYTES;
    struct writer w = writer_over(due->bytes, room);
    uint32_t end = due->first;
    while (end < due->count && lease_command_size(&due->commands[end]) <= room - w.size) {
        lease_command_encode(&due->commands[end++], &w);
    }
    assert(!w.failed && end > due->first);
    *ret_count = end - due->first;
    return bytes_of(w.data, w.size);
}

void due_propose(struct service *s, uint64_t wall_ms)
{
    struct due_commands *due = s->due;
    while (s->epoch != 0 && due->first < due->count) {
        uint32_t count;
        const struct bytes bytes = encode_batch(s, &count);
        paxos_slot slot;
        if (paxos_propose(s->paxos, s->now_ms, wall_ms, bytes, &slot) != PAXOS_OK) {
            return;
        }
        due->first += count;
        due->slot = slot;
    }
    if (due->first == due->count && due->queued == 0) {
        intents_proposed(s, due->slot);
    }
}

void due_retry_postponed(struct service *s)
{
    s->due->again_ms = 0;
}

uint64_t due_proposed_slot(const struct service *s)
{
    return s->due->slot;
}

uint64_t due_wake_ms(const struct service *s)
{
    const struct due_commands *due = s->due;
    const bool asks_keeper =
        s->epoch != 0 && !s->closing && !due->blocked && !hook_suspends_keeper(s);
    const uint64_t due_ms = asks_keeper ? due_at_ms(s) : UINT64_MAX;
    const uint64_t unheard_ms = s->now_ms - judged_ms(s);
    const uint64_t at_ms = due_ms < UINT64_MAX - unheard_ms ? due_ms + unheard_ms : UINT64_MAX;
    return at_ms > due->again_ms ? at_ms : due->again_ms;
}

void due_cleaned_up(struct service *s)
{
    s->due->cleans_up = false;
}

void due_lost(struct service *s)
{
    struct due_commands *due = s->due;
    due->first = 0;
    due->again_ms = 0;
    due->slot = 0;
    due->queued = 0;
    due->cleans_up = false;
    due->count = 0; /* The next master gives each session its full lease again. */
}

void due_check(const struct service *s)
{
    assert(s->due->first <= s->due->count && s->due->count <= DUE_MAX);
    assert(s->due->queued <= commands_unproposed(s));
}

void due_init(struct service *s)
{
    s->due = module_new(s, sizeof *s->due);
    s->due->commands = table_new(s, DUE_MAX, sizeof *s->due->commands);
    s->due->bytes = table_new(s, KEEPER_BYTES, 1);
}

void due_free(struct service *s)
{
    table_free(s, s->due->commands, DUE_MAX, sizeof *s->due->commands);
    table_free(s, s->due->bytes, KEEPER_BYTES, 1);
    module_free(s, s->due, sizeof *s->due);
}
