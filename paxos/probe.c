/* SPDX-License-Identifier: Apache-2.0
 *
 * How replicas without a master find the chosen slots that they lack.
 *
 * An acceptor promises nothing to a candidate that lacks slots chosen there.  Usually the
 * acceptor campaigns itself, or the candidate fetches the slots from it.  But the acceptor may
 * have lost its state and those slots, the only replica that has them may be a learner, and a
 * learner may lack the slot that gave it a vote.  So a replica that has had no master for a
 * while *probes*: it sends a FETCH to every member.
 *
 * If no member can send a chosen value, this replica's own vote may still be that value.  Each
 * probe and each REJECT carries a *bound*: "my promise was b when slot s was already chosen".
 * Suppose that a set of members shares one with every quorum, and none of them had voted in s
 * above the ballot of the own vote when s was already chosen.  Then s was chosen under that
 * ballot or a lower one, and all later ballots propose the chosen value (PMS, 2.2).  A bound
 * stays true, so its message may be late.
 */
#include "paxos/internal.h"

#include "paxos/base/pure.h"

/* An ordinary election ends before the first probe. */
void postpone_probe(struct paxos *p)
{
    p->probe_at_ms = p->now_ms + p->config.lease_ms + 2 * (uint64_t)p->config.jitter_ms_max;
}

/* A replica that may campaign tries that first. */
uint64_t probe_wake(const struct paxos *p)
{
    const bool stuck = p->backoff > 0 || awaits_snapshot(p) || (p->voting & bit(p->self)) == 0;
    return stuck && p->role != PAXOS_FORMING && !p->retiring ? p->probe_at_ms : UINT64_MAX;
}

static bool is_next_vote_chosen(const struct paxos *p)
{
    const paxos_slot slot = p->chosen + 1;
    const struct log_slot *at = log_get(p, slot);
    if (slot > p->chosen_elsewhere || !has_vote(at)) {
        return false;
    }
    uint32_t bounded = bit(p->self);
    for (uint32_t i = 0; i < member_count(p); i++) {
        const struct peer *peer = &p->peer[i];
        if (peer->bound_slot >= slot && !ballot_below(at->vote.ballot, peer->bound_ballot)) {
            bounded |= bit(i);
        }
    }
    return meets_every_quorum(p, bounded);
}

/* One slot at a time, because each may change the members. */
static void learn_own_votes(struct paxos *p)
{
    while (p->role != PAXOS_MASTER && !awaits_snapshot(p) && !p->retiring &&
           is_next_vote_chosen(p)) {
        chosen_up_to(p, p->chosen + 1);
        p->resend_at_ms = p->now_ms; /* A candidate was refused for lack of this slot. */
    }
}

void probe_tick(struct paxos *p)
{
    if (p->now_ms < probe_wake(p)) {
        return;
    }
    p->probe_at_ms = p->now_ms + 2 * (uint64_t)p->config.heartbeat_ms;
    for (uint32_t i = 0; i < member_count(p); i++) {
        if (i == p->self || p->hard.members.member[i].identity == 0) {
            continue;
        }
        struct paxos_message m = message_to(p, i, PAXOS_MSG_FETCH);
        m.awaits_snapshot = awaits_snapshot(p);
        m.slot = m.awaits_snapshot ? 0 : p->chosen + 1;
        m.ballot = p->hard.promised;
        m.confirmed = max_of(p->chosen, p->chosen_elsewhere);
        send_at_once(p, &m);
    }
}

void take_bound(struct paxos *p, const struct paxos_message *m, paxos_slot slot)
{
    struct peer *peer = &p->peer[member_index(p, m->from)];
    if (slot >= peer->bound_slot) {
        peer->bound_slot = slot;
        peer->bound_ballot = m->ballot;
    }
    p->chosen_elsewhere = max_of(p->chosen_elsewhere, slot);
    learn_own_votes(p);
}

void on_probe(struct paxos *p, const struct paxos_message *m)
{
    if (awaits_snapshot(p) && !m->awaits_snapshot) {
        fetch_missing(p, m->from, m->chosen);
    }
    take_bound(p, m, m->confirmed);
}
