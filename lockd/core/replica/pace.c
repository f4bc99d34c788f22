/* SPDX-License-Identifier: Apache-2.0
 *
 * pace.c -- applies chosen entries in portions.
 *
 * A replica that catches up, or a master whose votes arrive together, finds many entries chosen at
 * once.  Their size doesn't show their work, so the work is counted while they are applied.  Paxos
 * keeps the rest, and that is the backpressure: see paxos_defer().
 *
 * A master that is behind has acknowledged nothing that its state lacks, so it renews sessions as
 * usual.  But a follower may have applied more, and shown it to a sequential read.  The client's
 * next read must not go back.  So the master's reads wait for the entries that were chosen when
 * their round was confirmed.
 */
#include "lockd/core/replica/pace.h"

#include "lease/effort.h"
#include "lockd/core/replica/tables.h"

#include "paxos/base/pure.h"

enum { BYTES_PER_WORK = 128 }; /* Commands take time even if they change nothing. */

/* What paxos reported while `slot` was the last chosen one. */
struct milestone {
    paxos_slot slot;
    uint64_t confirmed;
    uint64_t as_of_ms;
};

struct pacing {
    struct milestone reached; /* The state includes its slot. */
    struct milestone next;    /* It isn't replaced before it is reached, so no read starves. */
    bool behind;
    bool caught_up; /* This turn has applied the last deferred entry. */
};

static struct milestone milestone_at(const struct service *s, const struct paxos_ready *ready,
                                     paxos_slot chosen)
{
    struct milestone m = {.slot = chosen, .confirmed = ready->confirmed};
    paxos_slot slot;
    if (!paxos_staleness(s->paxos, &m.as_of_ms, &slot)) {
        m.as_of_ms = 0;
    }
    return m;
}

/* Returns the number of entries applied. */
static uint32_t apply_portion(struct service *s, const struct paxos_ready *ready, pace_step *apply)
{
    uint32_t count = 0;
    uint64_t work = 0;
    while (count < ready->chosen_count && work < s->config.turn_work && tables_allow_changes(s)) {
        const struct paxos_entry *entry = &ready->chosen[count++];
        const uint64_t effort = lease_effort(s->state);
        /* The master encoded the entry, and its checksum was verified on its way here.  If it
         * can't be decoded, it contains a command that this build doesn't support.  To skip
         * that would make this state differ from those of the other replicas. */
        const bool applied = apply(s, entry);
        assert(applied);
        (void)applied;
        work += lease_effort(s->state) - effort + entry->value.data.size / BYTES_PER_WORK;
    }
    return count;
}

void pace_apply(struct service *s, const struct paxos_ready *ready, pace_step *apply)
{
    struct pacing *pace = s->pace;
    const paxos_slot before = lease_position(s->state).slot;
    const struct milestone latest = milestone_at(s, ready, before + ready->chosen_count);
    const uint32_t count = apply_portion(s, ready, apply);
    const bool behind = count < ready->chosen_count;
    pace->caught_up = pace->behind && !behind;
    pace->behind = behind;
    if (before + count >= pace->next.slot) {
        pace->reached = behind ? pace->next : latest;
        pace->next = latest;
    }
    if (behind) {
        paxos_defer(s->paxos, count);
    }
}

bool pace_is_behind(const struct service *s)
{
    return s->pace->behind;
}

/* A replica that waits for its disk gets a turn when the checkpoint is durable. */
bool pace_wants_turn(const struct service *s)
{
    return s->pace->caught_up || tables_copying(s) || (s->pace->behind && tables_allow_changes(s));
}

uint64_t pace_confirmed(const struct service *s)
{
    return s->pace->reached.confirmed;
}

uint64_t pace_as_of_ms(const struct service *s)
{
    uint64_t as_of_ms;
    paxos_slot slot;
    const bool applied =
        paxos_staleness(s->paxos, &as_of_ms, &slot) && slot <= lease_position(s->state).slot;
    return applied ? as_of_ms : s->pace->reached.as_of_ms;
}

void pace_init(struct service *s)
{
    s->pace = module_new(s, sizeof *s->pace);
}

void pace_free(struct service *s)
{
    module_free(s, s->pace, sizeof *s->pace);
}
