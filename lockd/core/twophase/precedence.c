/* SPDX-License-Identifier: Apache-2.0
 *
 * precedence.c -- keeps cross-cell transactions from starving each other, or ordinary requests.
 *
 * A request that conflicts with a prepared transaction is refused at once, so a request with many
 * names might never find them all free.  Therefore a master counts each request's consecutive
 * refusals.  After a few, the request gets a *rank*: the time of its first refusal.  Each cell
 * gives *precedence* to its best-ranked request: for a moment, it refuses other cross-cell
 * transactions on that request's names.  All cells compare the same ranks, so the oldest request
 * wins everywhere.  No request is queued here, and nothing in this file affects safety.
 *
 * Reads that have waited for 10 ms, FREEZE and SEAL get a rank too.  Ranks use the time of day.
 */
#include "lockd/core/twophase/internal.h"

#include "lockd/core/group/group.h"

#include "paxos/base/pure.h"

enum {
    /* After this many consecutive refusals, a request gets a rank: a priority over newer requests
     * that conflict with it. */
    RANK_AFTER_REFUSALS = 4,
    /* A request's refusal count restarts after this long without a refusal. */
    COUNTER_EXPIRY_MS = 1000,
    /* A lookup of a request's refusal counter probes at most this many slots of the table. */
    COUNTER_PROBES = 8,
    /* Each time the request with the highest priority is tried, the master refuses conflicting
     * transactions for this long, so that the request's next retry can succeed. */
    PRIORITY_MS = 100,
    /* The client's backoff after its first conflict.  The backoff doubles with each refusal, and
     * returns to this value after RANK_AFTER_REFUSALS refusals. */
    RETRY_CONFLICT_MS = 2,
    /* The client's backoff if it was refused in favour of a request with a higher priority. */
    RETRY_OUTRANKED_MS = 16,
};

uint64_t precedence_key(const struct service *s, uint64_t client,
                        const struct lease_command *command)
{
    const struct bytes what =
        lease_command_is_txn(command) ? lease_full_txn_body(command) : command->path;
    return table_hash_pair(s, client, table_hash_path(s, what));
}

/* --------------------------------------------------------- refusal counters */

static bool is_active(const struct service *s, const struct refusal_counter *counter)
{
    return counter->count > 0 && s->now_ms - counter->last_ms < COUNTER_EXPIRY_MS;
}

static bool is_counter_of(const struct service *s, const struct refusal_counter *counter,
                          uint64_t key)
{
    return is_active(s, counter) && counter->rank.key == key;
}

/* Returns the refusal counter of the request with this key.  If the request has none, returns the
 * table slot to use: a free one, or else the one whose request has been waiting for the shortest
 * time.  Several slots are probed because two requests that shared a single slot could evict each
 * other forever, and neither would gain priority. */
static struct refusal_counter *counter_for(const struct service *s, uint64_t key)
{
    struct refusal_counter *slot =
        &s->twophase->refusal_counters[key % TWOPHASE_REFUSAL_COUNTERS];
    for (uint32_t i = 0; i < COUNTER_PROBES; i++) {
        struct refusal_counter *counter =
            &s->twophase->refusal_counters[(key + i) % TWOPHASE_REFUSAL_COUNTERS];
        if (is_counter_of(s, counter, key)) {
            return counter;
        }
        if (is_active(s, slot) &&
            (!is_active(s, counter) || counter->rank.since_ms > slot->rank.since_ms)) {
            slot = counter;
        }
    }
    return slot;
}

struct twophase_rank precedence_rank_from_now(const struct service *s, uint64_t key)
{
    return (struct twophase_rank){.since_ms = s->wall_ms + TWOPHASE_RANK_CLOCK_BASE,
                                  .key = key};
}

struct twophase_rank precedence_rank(const struct service *s, uint64_t key)
{
    const struct refusal_counter *counter = counter_for(s, key);
    return is_counter_of(s, counter, key) && counter->count >= RANK_AFTER_REFUSALS
               ? counter->rank
               : (struct twophase_rank){.key = key};
}

void precedence_served(struct service *s, uint64_t key)
{
    struct twophase *all = s->twophase;
    struct refusal_counter *counter = counter_for(s, key);
    if (counter->rank.key == key) {
        counter->count = 0;
    }
    if (all->priority.rank.key == key) {
        all->priority.until_ms = 0;
    }
}

void precedence_refuse(struct service *s, uint64_t key, enum lease_pause pause,
                       struct service_reply *reply)
{
    group_direct_pause(s, pause, reply);
    /* A request gains priority only if it is refused because of conflicts.  A request that must
     * retry for a different reason can't succeed soon, so keeping its paths free would only block
     * other requests. */
    if (pause != LEASE_PAUSE_RESERVED && pause != LEASE_PAUSE_OUTRANKED) {
        precedence_served(s, key);
        return;
    }
    struct refusal_counter *counter = counter_for(s, key);
    if (!is_counter_of(s, counter, key)) {
        *counter = (struct refusal_counter){.rank = precedence_rank_from_now(s, key)};
    }
    counter->count += counter->count < RANK_AFTER_REFUSALS;
    counter->last_ms = s->now_ms;
    s->twophase->refusal_counters_until_ms = s->now_ms + COUNTER_EXPIRY_MS;
    reply->retry_ms = pause == LEASE_PAUSE_OUTRANKED ? RETRY_OUTRANKED_MS
                      : counter->count == RANK_AFTER_REFUSALS
                          ? RETRY_CONFLICT_MS
                          : (uint64_t)RETRY_CONFLICT_MS << (counter->count - 1);
}

/* ---------------------------------------------- the request with precedence */

static bool outranks(struct twophase_rank a, struct twophase_rank b)
{
    return a.since_ms != TWOPHASE_RANK_NONE &&
           (a.since_ms != b.since_ms ? a.since_ms < b.since_ms : a.key < b.key);
}

/* Returns whether this use of a path conflicts with any path of `priority`, the request that is
 * being protected from starvation. */
static bool is_in_the_way(const struct priority_request *priority,
                          const struct twophase_name *name)
{
    const struct twophase_name *kept = (const void *)priority->names.data;
    for (uint32_t i = 0; i < priority->count; i++) {
        if ((name->use != TWOPHASE_READS || kept[i].use != TWOPHASE_READS) &&
            (lease_is_at_or_below(name->path, kept[i].path) ||
             lease_is_at_or_below(kept[i].path, name->path))) {
            return true;
        }
    }
    return false;
}

static void give_priority(struct service *s, struct twophase_rank rank,
                          const struct twophase_name *names, uint32_t count)
{
    struct priority_request *priority = &s->twophase->priority;
    size_t size = count * sizeof *names;
    for (uint32_t i = 0; i < count; i++) {
        size += names[i].path.size;
    }
    struct writer w = owned_begin(s, &priority->names, size);
    struct twophase_name *kept = (void *)write_reserve(&w, count * sizeof *names);
    for (uint32_t i = 0; i < count; i++) {
        kept[i] = names[i];
        kept[i].path.data = w.data + w.size;
        write_raw(&w, names[i].path.data, names[i].path.size);
    }
    priority->rank = rank;
    priority->count = count;
    priority->until_ms = s->now_ms + PRIORITY_MS;
}

bool precedence_admits(struct service *s, struct twophase_rank rank,
                       const struct twophase_name *names, uint32_t count)
{
    const struct priority_request *priority = &s->twophase->priority;
    if (s->now_ms < priority->until_ms && priority->rank.key != rank.key &&
        !outranks(rank, priority->rank)) {
        uint32_t i = 0;
        while (i < count && !is_in_the_way(priority, &names[i])) {
            i++;
        }
        return i == count;
    }
    if (rank.since_ms != TWOPHASE_RANK_NONE && count > 0) {
        give_priority(s, rank, names, count);
    }
    return true;
}

bool precedence_admits_command(struct service *s, struct twophase_rank rank,
                               const struct lease_command *command)
{
    struct twophase_name names[TWOPHASE_NAMES_MAX];
    return (rank.since_ms == TWOPHASE_RANK_NONE &&
            s->now_ms >= s->twophase->priority.until_ms) ||
           precedence_admits(s, rank, names, lease_names_of(command, names));
}
