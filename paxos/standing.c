/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the cell's *standing* alive among its replicas; paxos.h has the contract.
 *
 * Each replica remembers a time on its own clock at or after which the cell had standing.  A
 * message may have waited in a socket for any time, so its flag counts only from an event that the
 * receiver knows to be earlier: for a follower that is the stamp that the heartbeat returns, and
 * for the master the start of the round that was answered.
 */
#include "paxos/internal.h"

#include "paxos/base/pure.h"

void paxos_grant_standing(struct paxos *p, uint64_t as_of_ms)
{
    p->standing_until_ms = max_of(p->standing_until_ms, as_of_ms + PAXOS_STANDING_MS);
}

bool paxos_has_standing(const struct paxos *p, uint64_t at_ms)
{
    return at_ms < p->standing_until_ms;
}

void standing_confirmed(struct paxos *p)
{
    if (paxos_has_standing(p, p->contact_ms)) {
        paxos_grant_standing(p, p->contact_ms);
    }
}

void standing_heartbeat(struct paxos *p, const struct paxos_message *m)
{
    if (m->standing && m->stamp_incarnation == p->config.incarnation && m->stamp_ms <= p->now_ms) {
        paxos_grant_standing(p, m->stamp_ms);
    }
}

/* A replica without a vote may run at a site that the operator has forgotten to stop. */
void standing_answered(struct paxos *p, const struct paxos_message *m)
{
    if (m->standing && (p->voting & bit(member_index(p, m->from))) != 0 &&
        m->round > p->round_base && p->round_begun - m->round < ROUNDS_MAX) {
        paxos_grant_standing(p, p->round_sent_ms[m->round % ROUNDS_MAX]);
    }
}
