/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that all replicas have the same state.
 *
 * Faulty memory, a compiler bug or a bug in lockd can make states differ.  Then a lock can
 * have two holders as soon as another replica becomes master.  So the master proposes a
 * PAXOS_CHECK entry every `check_ms`.  Each replica reports the digest of its state after that
 * entry with its heartbeat answers (PML, 6.2 does the same with checksums in the log).
 *
 * - A replica whose digest differs from that of a majority stops, and gets a snapshot
 *   at its next start.
 * - If the digests differ and none has a majority, the correct state is unknown.  All
 *   replicas that have answered stop, and an operator must decide.
 * - A replica that doesn't answer is left out.
 * - A read replica has no part in the judgement.  It only compares its digest with the majority's.
 *
 * A differing replica stops instead of repairing its state in place, because a repair comes too
 * late for clients that were already answered from that state.
 */
#include "paxos/internal.h"

#include "paxos/base/pure.h"

enum { PATIENCE_HEARTBEATS = 50 }; /* How long to wait for missing answers. */

void paxos_checked(struct paxos *p, paxos_slot slot, uint64_t digest)
{
    assert(!p->handed_out && slot <= p->applied);
    p->comparison = (struct comparison){.slot = slot,
                                        .digest = digest,
                                        .since_ms = p->now_ms,
                                        .next_ms = p->comparison.next_ms};
}

static void stop_diverged(struct paxos *p, bool has_majority, uint64_t majority)
{
    note(p, PAXOS_NOTE_DIGEST_OWN, p->comparison.slot, p->comparison.digest);
    note(p, has_majority ? PAXOS_NOTE_DIGEST_OTHERS : PAXOS_NOTE_DIGEST_NOBODY, 0, majority);
    if (has_majority) {
        p->hard.stateless = true; /* The next start fetches the majority's state. */
    }
    retire_identity(p, PAXOS_END_DIVERGED);
}

/* Returns the members, this replica included, that have reported a digest for the newest check.
 * If `digest` is not NULL, returns only those with this digest.  Leaves out read replicas. */
static uint32_t answered(const struct paxos *p, const uint64_t *digest)
{
    uint32_t set = 0;
    for (uint32_t i = 0; i < member_count(p); i++) {
        const struct peer *peer = &p->peer[i];
        const uint64_t has = i == p->self ? p->comparison.digest : peer->check_digest;
        const bool known = i == p->self || peer->check_slot == p->comparison.slot;
        if (known && (digest == NULL || has == *digest)) {
            set |= bit(i);
        }
    }
    return set & ~p->read_replicas;
}

/* Master: compares the digests reported so far. */
static void judge(struct paxos *p)
{
    struct comparison *c = &p->comparison;
    if (c->slot == 0 || c->judged) {
        return;
    }
    const uint32_t all = answered(p, NULL);
    for (uint32_t i = 0; i < member_count(p); i++) {
        const uint64_t digest = i == p->self ? c->digest : p->peer[i].check_digest;
        if ((all & bit(i)) != 0 && is_majority(p, answered(p, &digest))) {
            c->has_majority = true;
            c->majority = digest;
        }
    }
    const bool waited =
        p->now_ms >= c->since_ms + PATIENCE_HEARTBEATS * (uint64_t)p->config.heartbeat_ms;
    const bool complete = (responsive_members(p) & ~p->read_replicas & ~all) == 0;
    const bool same = answered(p, &c->digest) == all;
    if (c->has_majority && c->majority != c->digest) {
        stop_diverged(p, /* has_majority= */ true, c->majority);
    } else if (complete || waited) {
        c->judged = true;
        if (same) {
            note(p, PAXOS_NOTE_SAME, c->slot, 0);
        } else if (!c->has_majority) {
            for (uint32_t i = 0; i < member_count(p); i++) {
                if (i != p->self && (all & bit(i)) != 0) {
                    send_end(p, i, PAXOS_END_DIVERGED, p->peer[i].incarnation,
                             p->peer[i].run_id);
                }
            }
            stop_diverged(p, /* has_majority= */ false, 0);
        }
    }
}

/* The master's heartbeat has the digest of a majority. */
void compare_heartbeat(struct paxos *p, const struct paxos_message *m)
{
    const struct comparison *c = &p->comparison;
    if (m->check_slot != 0 && m->check_slot == c->slot && m->check_digest != c->digest) {
        stop_diverged(p, /* has_majority= */ true, m->check_digest);
    }
}

/* Master: judges the current check, and proposes the next one when it is due.  No check is
 * proposed if the log hasn't grown since the last one. */
void compare_tick(struct paxos *p)
{
    struct comparison *c = &p->comparison;
    if (p->config.check_ms == 0 || p->hard.members.level < PAXOS_LEVEL_DIGESTS || !p->serving ||
        p->releasing || p->change.wanted) {
        return;
    }
    judge(p);
    if (c->next_ms == 0) {
        /* At once, if this replica has started from a store: all may have stopped because their
         * states differed, and must not serve for long now. */
        c->next_ms = p->now_ms + (p->start_slot == 0 ? p->config.check_ms : 0);
    }
    if (p->now_ms < c->next_ms || p->role != PAXOS_MASTER || !log_in_reach(p, p->last + 1) ||
        p->last == c->slot) {
        return;
    }
    c->next_ms = p->now_ms + p->config.check_ms;
    const struct paxos_value value =
        make_value(p, PAXOS_CHECK, /* wall_ms= */ 0, bytes_of(NULL, 0));
    (void)propose_value(p, p->last + 1, &value); /* Without room, this check is skipped. */
}
