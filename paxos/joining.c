/* SPDX-License-Identifier: Apache-2.0
 *
 * How a replica joins a cell that exists.
 *
 *     operator:   member add 4 ADDRESS       master: entry "4 is a learner, identity unknown"
 *     replica 4:  FOUND with identity X      master: entry "4 has identity X"
 *     any member: FOUND with the members     replica 4: stores the list, fetches a snapshot
 *
 * A joining replica accepts the list from any of the members that it was configured with.  It
 * has no vote, and counts no majority, until a chosen entry makes it a voter.  The log
 * pins its identity, like that of every member.  So a second store with the same id is
 * refused.
 *
 * Two other replicas join in the same way:
 *
 * - A founder that missed the forming of its cell, if the members have changed since.  It
 *   may vote at once: it has lost no promise and no vote.
 * - A member that was away while all members that it knew were replaced.  It has no known
 *   peer left to fetch the log from.
 *
 * The latter member is *left behind*, and doesn't know the master.  It can't simply follow unknown
 * replicas, which might be stores that were initialized again.  Instead the master sends the list
 * of members to unresponsive members, once per lease, and so does a candidate that lacks votes.
 * Only a replica that has read the log can show a newer list with this cell's id and this member's
 * identity.  The member waits for PATIENCE_LEASES before it adopts the list, because adopting costs
 * a snapshot, and a known member may have the few missing entries.  Reading the log from unknown
 * replicas would copy less, but complicate the rules for who may lead.  The operator needn't
 * replace the member, because it has lost nothing.
 */
#include "paxos/internal.h"

#include "paxos/base/pure.h"

/* Master: proposes to pin the identity of a member that was added. */
static void pin_identity(struct paxos *p, uint32_t from, uint64_t identity)
{
    if (p->role == PAXOS_MASTER && p->serving && !p->change.wanted && !p->releasing) {
        struct paxos_members next = change_draft(p);
        next.member[from].identity = identity;
        note(p, PAXOS_NOTE_PINNED, next.member[from].id, identity);
        change_begin(p, &next);
    }
}

enum paxos_drop on_joiner(struct paxos *p, const struct paxos_message *m)
{
    const uint32_t from = member_index(p, m->from);
    if (from == NO_PEER) {
        /* Reported once for each identity: a joining replica sends FOUND every heartbeat_ms. */
        if (p->asked_to_join != m->from_identity) {
            note(p, PAXOS_NOTE_ASKS_TO_JOIN, m->from, m->from_identity);
        }
        p->asked_to_join = m->from_identity;
        return PAXOS_DROP_UNKNOWN_SENDER;
    }
    if (m->level < p->hard.members.level) {
        report_refusal(p, from, PAXOS_NOTE_OLD_BUILD, p->hard.members.level);
        return PAXOS_DROP_UNKNOWN_SENDER;
    }
    const uint64_t identity = p->hard.members.member[from].identity;
    if (identity == 0) {
        pin_identity(p, from, m->from_identity);
        return PAXOS_DROP_UNKNOWN_SENDER;
    }
    if (identity != m->from_identity) {
        report_refusal(p, from, PAXOS_NOTE_IDENTITY_REFUSED, m->from_identity);
    }
    struct paxos_message found = message_to(p, from, PAXOS_MSG_FOUND);
    /* It is addressed to the sender's own identity, so that a refused replica accepts it, too.
     */
    found.to_identity = m->from_identity;
    found.agreed = true;
    found.members = &p->hard.members; /* A majority has this list on disk. */
    send_at_once(p, &found);
    return identity == m->from_identity ? PAXOS_DROP_NONE : PAXOS_DROP_UNKNOWN_SENDER;
}

/* Adopts the cell's members without having the log that led to them.  This replica must not
 * lead before it has the cell's state: a majority of the new members may share no replica with
 * a majority of the old ones. */
static void adopt_without_log(struct paxos *p, const struct paxos_message *m)
{
    members_set(p, m->members);
    p->members_slot = m->chosen;
    p->hard.cell = m->cell;
    p->hard.stateless = true;
    p->stateless = true;
    mark_hard(p);
    if (p->role == PAXOS_PREVOTER || p->role == PAXOS_PREPARER) {
        become_follower(p);
    }
    p->role = PAXOS_FOLLOWER;
    postpone_election(p);
    note(p, PAXOS_NOTE_JOINED, m->cell, m->cell);
    fetch_missing(p, m->from, m->chosen);
}

enum paxos_drop on_cell_members(struct paxos *p, const struct paxos_message *m)
{
    const uint32_t from = member_index(p, m->from);
    if (m->cell == 0 || m->members->number == 0 || from == NO_PEER) {
        return PAXOS_DROP_UNKNOWN_SENDER;
    }
    if (!names_us(p, m->members)) {
        report_refusal(p, from, PAXOS_NOTE_NOT_A_MEMBER, m->cell);
        return PAXOS_DROP_UNKNOWN_SENDER;
    }
    adopt_without_log(p, m);
    return PAXOS_DROP_NONE;
}

/* -------------------------------------------------------------- left behind */

/* How long the replica waits for a known member that can provide the log instead. */
enum { PATIENCE_LEASES = 4 };

static void send_members(struct paxos *p, uint32_t to)
{
    struct paxos_message found = message_to(p, to, PAXOS_MSG_FOUND);
    found.agreed = true;
    found.members = &p->hard.members;
    send_at_once(p, &found);
}

/* Call after a failed pre-vote.  An election may need the votes of members that are left behind.
 * As below, a majority must have the list once a member adopts it.  That holds if the member
 * completes a majority with the replicas that have answered, or if an entry was chosen under the
 * list.  Only members with lower ids can be unaware of this one, because they joined earlier. */
void send_members_to_missing_voters(struct paxos *p)
{
    const bool is_established = p->chosen > p->members_slot;
    uint32_t have_list = 0;
    for (uint32_t i = 0; i < member_count(p); i++) {
        have_list |= p->peer[i].prevoted ? bit(i) : 0;
    }
    const uint32_t missing = p->voting & ~responsive_members(p);
    for (uint32_t i = 0; i < p->self && p->hard.members.number > 1; i++) {
        if ((missing & bit(i)) != 0 && (is_established || is_majority(p, have_list | bit(i)))) {
            send_members(p, i);
        }
    }
}

/* Sends the list only when a majority has it on disk.  Otherwise a member that lacks it might
 * need the vote of a replica that has adopted it, and that replica has no log to give. */
void send_members_to_unresponsive(struct paxos *p)
{
    if (p->now_ms < p->show_members_at_ms) {
        return;
    }
    p->show_members_at_ms = p->now_ms + p->config.lease_ms;
    uint32_t have_list = 0;
    for (uint32_t i = 0; i < member_count(p); i++) {
        const paxos_slot durable = i == p->self ? known_durable(p) : p->peer[i].durable;
        have_list |= durable >= p->members_slot ? bit(i) : 0;
    }
    if (!is_majority(p, have_list)) {
        return;
    }
    const uint32_t responsive = responsive_members(p);
    for (uint32_t i = 0; i < member_count(p); i++) {
        if ((responsive & bit(i)) == 0 && p->hard.members.member[i].identity != 0) {
            send_members(p, i);
        }
    }
}

bool is_left_behind(const struct paxos *p, const struct paxos_message *m)
{
    const uint32_t from = member_index(p, m->from);
    const bool known =
        from != NO_PEER && p->hard.members.member[from].identity == m->from_identity;
    return !known && p->hard.cell != 0 && m->cell == p->hard.cell && m->agreed &&
           m->members->number > p->hard.members.number && names_us(p, m->members);
}

enum paxos_drop on_left_behind(struct paxos *p, const struct paxos_message *m)
{
    if (p->left_behind_ms == 0) {
        p->left_behind_ms = p->now_ms;
    }
    const uint64_t patience = PATIENCE_LEASES * (uint64_t)p->config.lease_ms;
    if (p->role == PAXOS_MASTER || p->now_ms < p->left_behind_ms + patience) {
        return PAXOS_DROP_UNKNOWN_SENDER;
    }
    p->left_behind_ms = 0;
    p->receiving = (struct receiving){0}; /* No piece has come for so long. */
    adopt_without_log(p, m);
    return PAXOS_DROP_NONE;
}
