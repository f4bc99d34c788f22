/* SPDX-License-Identifier: Apache-2.0
 *
 * What a replica may promise and vote for (PMS, 2.2 and 2.3).
 *
 * An acceptor that answers a master's heartbeat also grants it the master lease: for
 * the requested time it helps no other replica to become master (PML, 5.2).
 */
#include "paxos/internal.h"

#include "paxos/base/pure.h"

/* True if a master lease forbids promising the ballot of `m`.  A lease doesn't bind its own
 * master, unless that has restarted.  A lease that was given up binds no replica. */
static bool lease_forbids(const struct paxos *p, const struct paxos_message *m)
{
    if (p->now_ms >= p->lease_until_ms) {
        return false;
    }
    const bool same_holder =
        m->from == p->lease_ballot.id && m->incarnation == p->lease_incarnation;
    const bool given_up =
        p->lease_ballot.round != 0 && (ballot_equal(m->released, p->lease_ballot) ||
                                       ballot_equal(p->released, p->lease_ballot));
    return !same_holder && !given_up;
}

/* After a restart, an acceptor doesn't know which master its firm lease protects.  It promises
 * nothing until the longest lease that it ever granted would have ended. */
static bool in_quarantine(const struct paxos *p)
{
    return p->now_ms < p->quarantine_until_ms;
}

static void reject(struct paxos *p, const struct paxos_message *m)
{
    struct paxos_message refusal = message_to(p, member_index(p, m->from), PAXOS_MSG_REJECT);
    refusal.ballot = p->hard.promised;
    refusal.slot = m->slot;
    send_when_durable(p, p->hard_ticket, &refusal);
}

/* Returns why the candidate gets no promise, or PAXOS_DROP_NONE.
 *
 * A candidate that lacks slots chosen here must not get one: this replica may have trimmed
 * their votes, and would report them as empty.  This is checked first, so that the candidate
 * learns that it lacks slots even while another master has the lease.  This replica may be the
 * only one of its peers that is still a member. */
static enum paxos_drop check_candidate(const struct paxos *p, const struct paxos_message *m)
{
    if (m->slot <= p->chosen) {
        return PAXOS_DROP_BEHIND;
    }
    if (in_quarantine(p)) {
        return PAXOS_DROP_QUARANTINE;
    }
    if (lease_forbids(p, m)) {
        return PAXOS_DROP_LEASED;
    }
    return PAXOS_DROP_NONE;
}

enum paxos_drop on_prevote(struct paxos *p, const struct paxos_message *m)
{
    if (m->ballot.id != m->from) {
        return PAXOS_DROP_MALFORMED;
    }
    enum paxos_drop drop = check_candidate(p, m);
    if (drop == PAXOS_DROP_NONE && !ballot_below(p->hard.promised, m->ballot)) {
        drop = PAXOS_DROP_OLD_BALLOT;
    }
    if (drop == PAXOS_DROP_OLD_BALLOT || drop == PAXOS_DROP_BEHIND) {
        reject(p, m);
    }
    if (m->slot > p->chosen + 1) {
        fetch_missing(p, m->from, m->slot - 1);
    }
    if (drop != PAXOS_DROP_NONE) {
        return drop;
    }
    struct paxos_message prevote =
        message_to(p, member_index(p, m->from), PAXOS_MSG_PREVOTE_OK);
    prevote.ballot = m->ballot;
    send_at_once(p, &prevote);
    return PAXOS_DROP_NONE;
}

static void raise_promise(struct paxos *p, struct paxos_ballot ballot)
{
    assert(ballot_below(p->hard.promised, ballot));
    p->hard.promised = ballot;
    mark_hard(p);
    if (p->role == PAXOS_MASTER) {
        step_down(p, PAXOS_DOWN_OUTBID);
    } else if (p->role != PAXOS_FOLLOWER) {
        become_follower(p);
    }
}

enum paxos_drop on_prepare(struct paxos *p, const struct paxos_message *m)
{
    if (m->ballot.id != m->from) {
        return PAXOS_DROP_MALFORMED;
    }
    if (ballot_below(m->ballot, p->hard.promised)) {
        reject(p, m);
        return PAXOS_DROP_OLD_BALLOT;
    }
    if (ballot_below(p->hard.promised, m->ballot)) {
        const enum paxos_drop drop = check_candidate(p, m);
        if (drop == PAXOS_DROP_BEHIND) {
            reject(p, m);
        }
        if (drop != PAXOS_DROP_NONE) {
            return drop;
        }
        raise_promise(p, m->ballot);
        p->followed = (struct paxos_ballot){0};
        postpone_election(p); /* Gives the candidate time to finish. */
    }

    /* The promise reports all earlier votes, so it waits until they are durable. */
    struct paxos_message promise = message_to(p, member_index(p, m->from), PAXOS_MSG_PROMISE);
    promise.ballot = m->ballot;
    promise.slot = m->slot;
    send_when_durable(p, ticket_now(p), &promise);
    return PAXOS_DROP_NONE;
}

/* Collects the votes that a promise reports.  `ret_entries` is NULL if there is no room. */
static uint32_t collect_votes(struct paxos *p, paxos_slot from,
                              struct paxos_entry **ret_entries)
{
    struct paxos_entry *entries = entries_take(p, PAXOS_WINDOW);
    *ret_entries = entries;
    uint32_t count = 0;
    for (paxos_slot slot = from; entries != NULL && slot <= p->last; slot++) {
        const struct log_slot *at = log_get(p, slot);
        if (!has_vote(at)) {
            continue;
        }
        assert(count < PAXOS_WINDOW);
        entries[count++] = at->vote;
    }
    return count;
}

/* Sends the promise in as many parts as its data needs.  Called once its writes are
 * durable, and only if no higher ballot was promised meanwhile. */
void send_promise(struct paxos *p, const struct waiting *w)
{
    struct paxos_message m = w->message;
    assert(ballot_equal(m.ballot, p->hard.promised));
    m.chosen = p->chosen;
    if (m.slot <= p->chosen) {
        m.type = PAXOS_MSG_REJECT; /* Meanwhile slots were chosen that the candidate lacks. */
        put_released(p, &m);
        return;
    }
    struct paxos_entry *entries;
    const uint32_t count = collect_votes(p, max_of(m.slot, p->chosen + 1), &entries);
    if (entries == NULL) {
        return; /* No room in this batch; the candidate will ask again. */
    }

    uint32_t cuts[PAXOS_WINDOW + 1] = {0};
    uint16_t parts = 0;
    for (uint32_t i = 0; i < count; cuts[++parts] = i) {
        size_t bytes = entries[i++].value.data.size;
        while (i < count && bytes + entries[i].value.data.size <= PAXOS_MESSAGE_BYTES) {
            bytes += entries[i++].value.data.size;
        }
    }
    m.parts = parts == 0 ? 1 : parts;
    for (m.part = 0; m.part < m.parts; m.part++) {
        m.entries = &entries[cuts[m.part]];
        m.entries_count = parts == 0 ? 0 : cuts[m.part + 1] - cuts[m.part];
        put_released(p, &m);
    }
}

/* Promises the master of `m` that no other replica becomes master with this acceptor's
 * help, for the time that `m` requests. */
static void grant_lease(struct paxos *p, const struct paxos_message *m)
{
    if (ballot_equal(m->ballot, p->released)) {
        return; /* A late message of a mastership that was given up. */
    }
    p->lease_ballot = m->ballot;
    p->lease_incarnation = m->incarnation;
    p->lease_firm = m->firm;
    p->lease_until_ms = max_of(p->lease_until_ms, p->now_ms + m->lease_ms);
    /* If an earlier, longer lease still runs, this firm lease lasts as long as that. */
    const uint64_t left_ms = p->lease_until_ms - p->now_ms;
    if (m->firm && left_ms > p->hard.firm_ms_max) {
        p->hard.firm_ms_max = (uint32_t)left_ms;
        mark_hard(p);
    }
}

/* Follows the master that sent `m`.  Otherwise returns why the message must be dropped. */
static enum paxos_drop follow(struct paxos *p, const struct paxos_message *m)
{
    if (m->ballot.id != m->from) {
        return PAXOS_DROP_MALFORMED;
    }
    if (ballot_below(m->ballot, p->hard.promised)) {
        reject(p, m);
        return PAXOS_DROP_OLD_BALLOT;
    }
    if (ballot_below(p->hard.promised, m->ballot)) {
        /* A vote implies a promise of its ballot. */
        if (in_quarantine(p)) {
            return PAXOS_DROP_QUARANTINE;
        }
        if (p->lease_firm && lease_forbids(p, m)) {
            return PAXOS_DROP_LEASED;
        }
        raise_promise(p, m->ballot);
    }
    assert(p->role != PAXOS_MASTER); /* Only this replica makes ballots with its id. */
    if (p->role == PAXOS_PREVOTER || p->role == PAXOS_PREPARER) {
        become_follower(p);
    }
    if (!ballot_equal(p->followed, m->ballot)) {
        p->followed = m->ballot;
        note(p, PAXOS_NOTE_FOLLOWING, m->ballot.id, m->ballot.round);
    }
    p->backoff = 0;
    grant_lease(p, m);
    postpone_election(p);
    return PAXOS_DROP_NONE;
}

enum paxos_drop on_accept(struct paxos *p, const struct paxos_message *m)
{
    if (m->entries_count != 1) {
        return PAXOS_DROP_MALFORMED;
    }
    const struct paxos_entry *entry = &m->entries[0];
    const enum paxos_drop drop = follow(p, m);
    if (drop != PAXOS_DROP_NONE) {
        return drop;
    }
    /* First learn which slots are chosen, because the window begins after them. */
    learn_mark(p, m->from, m->ballot, m->chosen);
    if (entry->slot <= p->chosen) {
        reject(p, m); /* The refusal carries this replica's chosen mark. */
        return PAXOS_DROP_ALREADY_CHOSEN;
    }
    if (!log_in_reach(p, entry->slot)) {
        return PAXOS_DROP_OUT_OF_WINDOW;
    }
    if (!entry_agrees(p, entry)) {
        return PAXOS_DROP_OTHER_MEMBERS;
    }
    const struct log_slot *at = log_get(p, entry->slot);
    const bool repeated = has_vote(at) && ballot_equal(at->vote.ballot, m->ballot);
    if (repeated && at->vote.value.checksum != entry->value.checksum) {
        return PAXOS_DROP_MALFORMED;
    }
    if (!repeated && !log_vote(p, entry->slot, m->ballot, &entry->value)) {
        return PAXOS_DROP_NO_ROOM;
    }
    at = log_get(p, entry->slot);
    struct paxos_message vote = message_to(p, member_index(p, m->from), PAXOS_MSG_VOTE);
    vote.ballot = m->ballot;
    vote.slot = entry->slot;
    vote.checksum = entry->value.checksum;
    /* The promise that the vote implies must be durable as well. */
    const uint64_t ticket = max_of(at->ticket, p->hard_ticket);
    send_when_durable(p, ticket, &vote);
    return repeated ? PAXOS_DROP_DUPLICATE : PAXOS_DROP_NONE;
}

enum paxos_drop on_heartbeat(struct paxos *p, const struct paxos_message *m)
{
    const enum paxos_drop drop = follow(p, m);
    if (drop != PAXOS_DROP_NONE) {
        return drop;
    }
    p->trim = max_of(p->trim, m->trim);
    learn_mark(p, m->from, m->ballot, m->chosen);
    staleness_heartbeat(p, m);
    standing_heartbeat(p, m);
    compare_heartbeat(p, m);
    struct paxos_message ack = message_to(p, member_index(p, m->from), PAXOS_MSG_HEARTBEAT_ACK);
    ack.ballot = m->ballot;
    ack.round = m->round;
    ack.durable = known_durable(p);
    ack.stamp_ms = p->now_ms;
    ack.standing = paxos_has_standing(p, p->now_ms);
    ack.disk_ms = slowest_write_ms(p);
    ack.shortages = p->shortages;
    ack.awaits_snapshot = awaits_snapshot(p);
    ack.check_slot = p->comparison.slot;
    ack.check_digest = p->comparison.digest;
    send_when_durable(p, p->hard_ticket, &ack);
    return PAXOS_DROP_NONE;
}

/* The master has given up its lease.  If it proposes this replica as the next master, this
 * replica campaigns at once. */
enum paxos_drop on_release(struct paxos *p, const struct paxos_message *m)
{
    if (m->ballot.id != m->from) {
        return PAXOS_DROP_MALFORMED;
    }
    if (ballot_below(p->released, m->ballot)) {
        p->released = m->ballot;
    }
    learn_mark(p, m->from, m->ballot, m->chosen);
    if (ballot_equal(p->followed, m->ballot)) {
        p->followed = (struct paxos_ballot){0};
    }
    if (ballot_equal(p->lease_ballot, m->ballot)) {
        p->lease_until_ms = p->now_ms;
    }
    if (p->role == PAXOS_FOLLOWER && m->part == p->config.self) {
        p->election_at_ms = p->now_ms;
    }
    return PAXOS_DROP_NONE;
}

/* Ends a master's lease early, because its port refuses connections or its replica has
 * restarted.  Firm leases are never cut short, because reads depend on them. */
void lease_cut_short(struct paxos *p, paxos_id id, uint64_t incarnation)
{
    if (p->lease_firm || p->lease_ballot.id != id || p->lease_incarnation == incarnation) {
        return;
    }
    if (p->followed.id == id) {
        p->followed = (struct paxos_ballot){0};
    }
    if (p->lease_until_ms > p->now_ms) {
        p->lease_until_ms = p->now_ms;
        if (p->role == PAXOS_FOLLOWER) {
            schedule_election(p);
        }
    }
}
