/* SPDX-License-Identifier: Apache-2.0
 *
 * How a replica becomes master.
 *
 *     FOLLOWER --timer--> PREVOTER --majority would--> PREPARER --majority did--> MASTER
 *         ^                  |                            |                        |
 *         +--- timeout, a better ballot, a master's heartbeat ------------------------+
 *
 * The pre-vote asks whether a majority would promise, and changes no promise.  So a
 * replica that can't win, because it lags or is cut off in one direction, doesn't disturb
 * the master.  Then one Prepare covers all slots from the first unchosen one on (PMS,
 * section 3).
 */
#include "paxos/internal.h"

#include "paxos/base/pure.h"

enum { PREVOTE_AGAIN_MS = 2 }; /* Until a pre-vote is repeated for the first time. */

static uint64_t jitter(struct paxos *p)
{
    return rng_between(&p->rng, p->config.jitter_ms_min, p->config.jitter_ms_max);
}

/* The next voter behind `id` that isn't gone, in the order of their ids; the first one is
 * behind the last.  0: `id` is no member. */
static paxos_id member_behind(const struct paxos *p, paxos_id id)
{
    uint32_t i = member_index(p, id);
    if (i == NO_PEER) {
        return 0;
    }
    do {
        i = (i + 1) % member_count(p);
    } while (i != p->self && (p->peer[i].gone || (p->voting & bit(i)) == 0));
    return p->hard.members.member[i].id;
}

/* The delay is random, so that the replicas don't all campaign at the same moment.  The one
 * behind the `last` master usually comes first.  Clients try the replicas in that order, too,
 * so most find the new master at once.  If that one fails, all have the same chance, and the
 * delay grows with each failed election. */
static uint64_t delay(struct paxos *p, paxos_id last)
{
    const uint32_t low = p->config.jitter_ms_min, high = p->config.jitter_ms_max;
    const uint32_t middle = low + (high - low) / 2;
    const paxos_id next = member_behind(p, last);
    return next == 0 || p->backoff > 0 ? jitter(p) * (1 + p->backoff)
           : next == p->config.self    ? rng_between(&p->rng, low, middle)
                                       : rng_between(&p->rng, middle, high);
}

void schedule_election(struct paxos *p)
{
    p->election_at_ms = p->now_ms + delay(p, p->lease_ballot.id);
}

/* Waits until a lease that begins now has ended. */
void postpone_election(struct paxos *p)
{
    p->election_at_ms = p->now_ms + p->config.lease_ms + delay(p, p->lease_ballot.id);
    postpone_probe(p);
}

/* The process of `gone` has ended.  If this replica waits for it, as a master or as a
 * candidate, that wait is over.  The member behind it needs no delay, because all others have
 * one.  A master that has handed over has named its successor itself. */
void hasten_election(struct paxos *p, paxos_id gone)
{
    if (p->role != PAXOS_FOLLOWER || p->hard.promised.id != gone ||
        p->now_ms < p->lease_until_ms || ballot_equal(p->hard.promised, p->released)) {
        return;
    }
    const bool first = member_behind(p, gone) == p->config.self && p->backoff == 0;
    p->election_at_ms = min_of(p->election_at_ms, p->now_ms + (first ? 0 : delay(p, gone)));
}

/* Ends an attempt to become master.  step_down() is the counterpart for a master. */
void become_follower(struct paxos *p)
{
    assert(p->role == PAXOS_PREVOTER || p->role == PAXOS_PREPARER);
    if (p->role == PAXOS_PREPARER) {
        log_drop_carries(p);
    }
    p->role = PAXOS_FOLLOWER;
    schedule_election(p);
}

static void fail_attempt(struct paxos *p)
{
    p->backoff += p->backoff < 7;
    become_follower(p);
}

/* Returns a ballot above every round that this store has promised or led under, and above every
 * round seen in a refusal. */
static struct paxos_ballot next_ballot(const struct paxos *p)
{
    const uint64_t round =
        max_of(p->round_seen, max_of(p->hard.promised.round, p->hard.round_max));
    assert(round + 1 < UINT64_C(1) << PAXOS_ROUND_BITS);
    return (struct paxos_ballot){.round = round + 1, .id = p->config.self};
}

/* Pre-votes are repeated often, because they are cheap and a replica can't answer while it
 * loads its state.  So a starting cell gets a master soon after enough replicas are ready.
 *
 * The first pauses are the shortest.  After a master's death, another replica may notice it a
 * moment later than this one, or have a few more chosen slots, which this one then fetches. */
static void send_prevotes(struct paxos *p)
{
    p->resend_at_ms = p->now_ms + p->prevote_pause_ms;
    p->prevote_pause_ms = min_of(2 * p->prevote_pause_ms, (p->config.heartbeat_ms + 3) / 4);
    p->tie_breaker = p->now_ms >= p->tie_break_at_ms ? find_tie_breaker(p) : 0;
    for (uint32_t i = 0; i < member_count(p); i++) {
        if (i == p->self || p->peer[i].prevoted || (electors(p) & bit(i)) == 0) {
            continue;
        }
        struct paxos_message m = message_to(p, i, PAXOS_MSG_PREVOTE);
        m.ballot = p->ballot;
        m.released = p->released;
        m.slot = p->chosen + 1;
        send_at_once(p, &m);
    }
}

static void send_prepares(struct paxos *p)
{
    p->resend_at_ms = p->now_ms + p->config.heartbeat_ms;
    for (uint32_t i = 0; i < member_count(p); i++) {
        if (i == p->self || p->peer[i].promised || (electors(p) & bit(i)) == 0) {
            continue;
        }
        struct paxos_message m = message_to(p, i, PAXOS_MSG_PREPARE);
        m.ballot = p->ballot;
        m.released = p->released;
        m.slot = p->chosen + 1;
        send_when_durable(p, p->hard_ticket, &m);
    }
}

/* Begins phase 1.  This replica's own promise must be durable before the Prepare is sent.
 * Otherwise the replica could use the same ballot again after a crash, and propose two values
 * for one slot under it. */
static void start_prepare(struct paxos *p)
{
    assert(p->role == PAXOS_PREVOTER);
    assert(ballot_below(p->hard.promised, p->ballot));
    p->role = PAXOS_PREPARER;
    p->campaign_until_ms = p->now_ms + p->config.lease_ms + jitter(p);
    p->hard.promised = p->ballot;
    p->hard.round_max = p->ballot.round;
    mark_hard(p);
    note(p, PAXOS_NOTE_PREPARING, p->ballot.round, 0);
    for (uint32_t i = 0; i < PAXOS_MEMBERS_MAX; i++) {
        p->peer[i].parts = 0;
        p->peer[i].parts_from = 0;
        p->peer[i].promised = false;
    }
    send_prepares(p);
    count_own_promise(p);
}

static void count_prevotes(struct paxos *p)
{
    uint32_t votes = 0;
    for (uint32_t i = 0; i < member_count(p); i++) {
        votes |= p->peer[i].prevoted ? bit(i) : 0;
    }
    if (is_quorum(p, votes)) {
        p->tie_breaker &= votes;
        start_prepare(p);
    }
}

void start_prevote(struct paxos *p)
{
    assert(p->role == PAXOS_FOLLOWER);
    p->role = PAXOS_PREVOTER;
    p->followed = (struct paxos_ballot){0};
    p->ballot = next_ballot(p);
    p->campaign_until_ms = p->now_ms + p->config.lease_ms / 2 + jitter(p);
    p->prevote_pause_ms = PREVOTE_AGAIN_MS;
    p->tie_break_at_ms = p->now_ms + p->config.heartbeat_ms; /* The voters answer first. */
    for (uint32_t i = 0; i < PAXOS_MEMBERS_MAX; i++) {
        p->peer[i].prevoted = i == p->self;
    }
    note(p, PAXOS_NOTE_PREVOTING, p->ballot.round, 0);
    send_prevotes(p);
    count_prevotes(p);
}

enum paxos_drop on_prevote_ok(struct paxos *p, const struct paxos_message *m)
{
    if (p->role != PAXOS_PREVOTER) {
        return PAXOS_DROP_WRONG_ROLE;
    }
    if (!ballot_equal(m->ballot, p->ballot)) {
        return PAXOS_DROP_OTHER_BALLOT;
    }
    /* A tie-breaker gets a vote, so it must have caught up like any other learner. */
    const uint32_t peer = member_index(p, m->from);
    p->peer[peer].prevoted = (p->voting & bit(peer)) != 0 || m->chosen + PAXOS_WINDOW >= p->chosen;
    count_prevotes(p);
    return PAXOS_DROP_NONE;
}

static void count_promises(struct paxos *p)
{
    uint32_t promises = 0;
    for (uint32_t i = 0; i < member_count(p); i++) {
        promises |= p->peer[i].promised ? bit(i) : 0;
    }
    if (p->role != PAXOS_PREPARER || !is_quorum(p, promises)) {
        return;
    }
    if (carries_own_removal(p)) {
        /* Another replica must get that change chosen, and waits a lease for this one. */
        fail_attempt(p);
        p->election_at_ms += 2 * (uint64_t)p->config.lease_ms;
        return;
    }
    if (is_majority(p, promises)) {
        p->tie_breaker = 0;
    }
    become_master(p);
}

/* Counts this replica's own promise once that is durable, and carries its own votes. */
void count_own_promise(struct paxos *p)
{
    if (p->role != PAXOS_PREPARER || p->peer[p->self].promised || p->durable < p->hard_ticket) {
        return;
    }
    for (paxos_slot slot = p->chosen + 1; slot <= p->last; slot++) {
        const struct log_slot *at = log_get(p, slot);
        if (has_vote(at) && !log_carry(p, &at->vote)) {
            fail_attempt(p);
            return;
        }
    }
    p->peer[p->self].promised = true;
    count_promises(p);
}

enum paxos_drop on_promise(struct paxos *p, const struct paxos_message *m)
{
    if (p->role != PAXOS_PREPARER) {
        return PAXOS_DROP_WRONG_ROLE;
    }
    if (!ballot_equal(m->ballot, p->ballot)) {
        return PAXOS_DROP_OTHER_BALLOT;
    }
    if (m->parts == 0 || m->parts > PAXOS_PARTS_MAX || m->part >= m->parts) {
        return PAXOS_DROP_MALFORMED;
    }
    struct peer *peer = &p->peer[member_index(p, m->from)];
    if (peer->promised) {
        return PAXOS_DROP_DUPLICATE;
    }
    for (uint32_t i = 0; i < m->entries_count; i++) {
        const struct paxos_entry *entry = &m->entries[i];
        if (entry->slot <= p->chosen) {
            continue;
        }
        if (!log_in_reach(p, entry->slot)) {
            return PAXOS_DROP_OUT_OF_WINDOW;
        }
        if (!entry_agrees(p, entry)) {
            return PAXOS_DROP_OTHER_MEMBERS;
        }
        if (!log_carry(p, entry)) {
            return PAXOS_DROP_NO_ROOM;
        }
    }
    /* The promise counts when all its parts have arrived.  If this replica has learned chosen
     * slots and has sent a new Prepare, the new promise is split at other slots.  Then the
     * parts of the old promise don't count. */
    if (peer->parts_from != m->slot) {
        peer->parts_from = m->slot;
        peer->parts = 0;
    }
    peer->parts |= UINT64_C(1) << m->part;
    const uint64_t all =
        m->parts == PAXOS_PARTS_MAX ? UINT64_MAX : (UINT64_C(1) << m->parts) - 1;
    peer->promised = peer->parts == all;
    count_promises(p);
    return PAXOS_DROP_NONE;
}

/* The sender has promised a higher ballot, or has more chosen slots. */
enum paxos_drop on_reject(struct paxos *p, const struct paxos_message *m)
{
    p->round_seen = max_of(p->round_seen, m->ballot.round);
    const bool outbid = ballot_below(p->ballot, m->ballot);
    take_bound(p, m, m->chosen);
    fetch_missing(p, m->from, m->chosen);
    switch (p->role) {
    case PAXOS_PREVOTER:
    case PAXOS_PREPARER:
        /* If the sender only has more chosen slots, the attempt continues without it.  The
         * missing slots were requested above, but the sender may have lost its state and log.
         * A majority of the other members is enough. */
        if (outbid) {
            fail_attempt(p);
        }
        return PAXOS_DROP_NONE;
    case PAXOS_MASTER:
        /* Campaigns at once, with a higher ballot than the one that the sender has promised. */
        if (outbid) {
            step_down(p, PAXOS_DOWN_OUTBID);
            if (!p->retiring && !disk_is_silent(p)) {
                start_prevote(p);
            }
        }
        return PAXOS_DROP_NONE;
    case PAXOS_FORMING:
    case PAXOS_FOLLOWER:
        return PAXOS_DROP_WRONG_ROLE;
    }
    return PAXOS_DROP_NONE;
}

void paxos_delay_campaigns(struct paxos *p, uint64_t until_ms)
{
    p->campaigns_from_ms = until_ms;
    if (p->role == PAXOS_PREVOTER && p->now_ms < until_ms) {
        become_follower(p);
    }
}

static bool may_campaign(const struct paxos *p)
{
    if (p->deferred > p->applied + PAXOS_WINDOW) {
        return false; /* Another replica may be able to serve sooner. */
    }
    return !p->retiring && !awaits_snapshot(p) && !p->hard.members.member[p->self].learner &&
           p->now_ms >= p->election_at_ms && p->now_ms >= p->lease_until_ms &&
           p->now_ms >= p->quarantine_until_ms && p->now_ms >= p->campaigns_from_ms &&
           !disk_is_silent(p);
}

void election_tick(struct paxos *p)
{
    switch (p->role) {
    case PAXOS_FOLLOWER:
        if (may_campaign(p)) {
            start_prevote(p);
        }
        return;
    case PAXOS_PREVOTER:
    case PAXOS_PREPARER:
        if (p->now_ms >= p->campaign_until_ms || p->retiring) {
            if (p->role == PAXOS_PREVOTER) {
                send_members_to_missing_voters(p);
            }
            fail_attempt(p);
        } else if (p->now_ms >= p->resend_at_ms) {
            if (p->role == PAXOS_PREVOTER) {
                send_prevotes(p);
            } else {
                send_prepares(p);
            }
        }
        return;
    case PAXOS_FORMING:
    case PAXOS_MASTER:
        return;
    }
}
