/* SPDX-License-Identifier: Apache-2.0
 *
 * invariants.c -- what holds for every replica between two calls: P1 to P13.
 */
#include "paxos/internal.h"

#include "paxos/base/pure.h"

void paxos_check(const struct paxos *p)
{
    /* P1  A promise covers every vote cast in an open slot. */
    for (paxos_slot slot = p->chosen + 1; slot <= p->last; slot++) {
        const struct log_slot *at = log_get(p, slot);
        if (has_vote(at)) {
            assert(!ballot_below(p->hard.promised, at->vote.ballot));
        }
    }

    /* P2  The marks in the log are in order, and their distances are limited.  That limits
     *     memory, too. */
    assert(p->first <= p->applied + 1);
    assert(p->applied <= p->chosen);
    assert(p->log_durable <= p->chosen);
    assert(p->mark_durable <= p->chosen);
    assert(p->chosen <= p->last);
    assert(p->last <= p->chosen + PAXOS_WINDOW);
    assert(p->last < p->first + PAXOS_RING);

    /* P3  A master or candidate acts under its own ballot, and has promised no other. */
    if (p->role == PAXOS_MASTER || p->role == PAXOS_PREPARER) {
        assert(p->ballot.id == p->config.self);
        assert(ballot_equal(p->ballot, p->hard.promised));
        assert(p->ballot.round == p->hard.round_max);
    }

    /* P4  Only a master serves: after its own first entry, and never by a tie-breaker's vote. */
    if (p->serving) {
        assert(p->role == PAXOS_MASTER && p->tie_breaker == 0);
        assert(p->first_slot != 0 && p->applied >= p->first_slot);
    }

    /* P5  Every chosen slot that is still in the ring has a value. */
    for (paxos_slot slot = p->first; slot <= p->chosen; slot++) {
        const struct log_slot *at = log_get(p, slot);
        assert(at != NULL && at->vote.slot == slot);
    }

    /* P6  Only rounds that have begun are confirmed. */
    assert(p->round_confirmed <= p->round_begun);

    /* P7  The disk reports only tickets that were issued. */
    assert(p->durable <= p->issued);

    /* P8  No firm lease is longer than the time that this replica waits after a restart. */
    if (p->lease_firm && p->now_ms < p->lease_until_ms) {
        assert(p->lease_until_ms - p->now_ms <= p->hard.firm_ms_max);
    }

    /* P9  No replica takes part before it has the identity of every voter. */
    if (p->role != PAXOS_FORMING) {
        for (uint32_t i = 0; i < member_count(p); i++) {
            const struct paxos_member *member = &p->hard.members.member[i];
            assert(member->identity != 0 || member->learner);
        }
    }

    /* P10  A change of the members is proposed alone: no other slot is open. */
    if (p->change.slot != 0) {
        assert(p->role == PAXOS_MASTER);
        assert(p->change.slot == p->chosen + 1 && p->change.slot == p->last);
    }

    /* P11  Only a replica with a vote and a usable state leads or campaigns. */
    if (p->role == PAXOS_PREVOTER || p->role == PAXOS_PREPARER || p->role == PAXOS_MASTER) {
        assert((p->voting & bit(p->self)) != 0 && !awaits_snapshot(p));
    }

    /* P12  A replica whose identity has ended doesn't lead, campaign or answer. */
    if (p->ready.end != PAXOS_END_NONE) {
        assert(p->role == PAXOS_FOLLOWER && p->waiting_count == 0 && p->retiring);
    }

    /* P13  A read replica counts in no quorum. */
    assert(((p->voting | p->tie_breaker) & p->read_replicas) == 0);
}
