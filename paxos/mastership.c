/* SPDX-License-Identifier: Apache-2.0
 *
 * How a master stays master, proves that it is, and hands over.
 *
 * A *confirmation round* is one exchange of heartbeats with a number and the master's
 * ballot.  It is confirmed when a majority has answered that it still follows the ballot.
 * Then no other master can have got anything chosen before the round began.  So the
 * master may answer reads that arrived before the round from its own state.  This needs
 * neither a disk nor a clock.
 *
 * The *master lease* (PML, 5.2) uses the same messages.  An acceptor counts the lease from when
 * it receives the heartbeat.  The master counts it from when it *sent* the heartbeat, and
 * subtracts the assumed clock drift.  So the lease ends first at the master.
 */
#include "paxos/internal.h"

#include "paxos/base/pure.h"

enum { ROUND_GAP_MS = 5 }; /* The longest time that a read waits for its round to begin. */

static bool is_firm(const struct paxos *p)
{
    return p->hard.members.settings.firm;
}

/* The master is an acceptor, too, and grants itself the lease that it requests. */
static void grant_to_self(struct paxos *p)
{
    p->lease_ballot = p->ballot;
    p->lease_incarnation = p->config.incarnation;
    p->lease_firm = is_firm(p);
    p->lease_until_ms = p->now_ms + p->config.lease_ms;
    if (is_firm(p) && p->config.lease_ms > p->hard.firm_ms_max) {
        p->hard.firm_ms_max = p->config.lease_ms;
        mark_hard(p);
    }
}

void mastership_start(struct paxos *p)
{
    p->heartbeat_at_ms = p->now_ms;
    p->upkeep_at_ms = p->now_ms + p->config.heartbeat_ms;
    p->show_members_at_ms = p->now_ms + p->config.lease_ms;
    p->contact_ms = p->now_ms;
    p->lease_from_ms = 0;
    p->round_base = p->round_begun; /* Rounds of an older ballot will never be confirmed. */
    p->round_wanted = false;
    pace_start(p);
    for (uint32_t i = 0; i < PAXOS_MEMBERS_MAX; i++) {
        p->peer[i].round = 0;
        p->peer[i].stamp_incarnation = 0;
        p->peer[i].durable = 0;
        p->peer[i].voted = 0;
        p->peer[i].reach = 0;
        p->peer[i].stream = (struct stream){0};
    }
}

/* The number of rounds begun under this ballot and not yet confirmed. */
static uint64_t rounds_running(const struct paxos *p)
{
    return p->round_begun - max_of(p->round_confirmed, p->round_base);
}

/* All waiting reads share the next round.  It begins when the running round is confirmed, or
 * ROUND_GAP_MS after that began.  Without the second rule, a read would wait for two round
 * trips to distant peers.  Half of ROUNDS_MAX is reserved for heartbeats. */
uint64_t wanted_round_ms(const struct paxos *p)
{
    const uint64_t running = rounds_running(p);
    if (!p->round_wanted || running >= ROUNDS_MAX / 2) {
        return UINT64_MAX;
    }
    const uint64_t newest_ms = p->round_sent_ms[p->round_begun % ROUNDS_MAX];
    return running == 0 ? p->now_ms : newest_ms + ROUND_GAP_MS;
}

/* Log entries that all members have on disk may be deleted.  If more were deleted, members that
 * lag would need a snapshot. */
static void update_trim(struct paxos *p)
{
    p->peer[p->self].durable = known_durable(p);
    paxos_slot trim = p->peer[p->self].durable;
    for (uint32_t i = 0; i < member_count(p); i++) {
        if (p->hard.members.member[i].identity != 0) {
            trim = min_of(trim, p->peer[i].durable);
        }
    }
    p->trim = max_of(p->trim, trim);
}

void begin_round(struct paxos *p)
{
    assert(p->role == PAXOS_MASTER);
    p->heartbeat_at_ms = p->now_ms + p->config.heartbeat_ms;
    if (rounds_running(p) >= ROUNDS_MAX - 1) {
        return;
    }
    p->round_begun++;
    p->round_wanted = false;
    p->round_sent_ms[p->round_begun % ROUNDS_MAX] = p->now_ms;
    grant_to_self(p);
    update_trim(p);
    for (uint32_t i = 0; i < member_count(p); i++) {
        if (i == p->self || p->hard.members.member[i].identity == 0) {
            continue;
        }
        struct paxos_message m = message_to(p, i, PAXOS_MSG_HEARTBEAT);
        m.ballot = p->ballot;
        m.round = p->round_begun;
        m.confirmed = p->round_confirmed > p->round_base ? p->round_confirmed : 0;
        if (p->serving) {
            m.stamp_ms = p->peer[i].stamp_ms;
            m.stamp_incarnation = p->peer[i].stamp_incarnation;
            m.standing = paxos_has_standing(p, p->now_ms);
        }
        m.trim = p->trim;
        if (p->comparison.has_majority) {
            m.check_slot = p->comparison.slot;
            m.check_digest = p->comparison.majority;
        }
        m.lease_ms = p->config.lease_ms;
        m.firm = is_firm(p);
        send_at_once(p, &m);
    }
    count_rounds(p);
}

/* Finds the highest round that a majority has answered.  An answer also counts for all
 * earlier rounds.  The master's own answer waits for its disk like any other. */
void count_rounds(struct paxos *p)
{
    p->peer[p->self].round = p->hard_ticket <= p->durable ? p->round_begun : 0;
    uint64_t confirmed = p->round_confirmed;
    for (uint32_t i = 0; i < member_count(p); i++) {
        const uint64_t round = p->peer[i].round;
        uint32_t answered = 0;
        for (uint32_t j = 0; j < member_count(p); j++) {
            answered |= p->peer[j].round >= round ? bit(j) : 0;
        }
        if (is_majority_throughout(p, answered) && round > confirmed && round > p->round_base) {
            confirmed = round;
        }
    }
    if (confirmed > p->round_confirmed) {
        assert(confirmed <= p->round_begun && p->round_begun - confirmed < ROUNDS_MAX);
        p->round_confirmed = confirmed;
        const uint64_t sent = p->round_sent_ms[confirmed % ROUNDS_MAX];
        p->contact_ms = sent;
        p->lease_from_ms = sent;
        staleness_confirmed(p);
        standing_confirmed(p);
    }
}

enum paxos_drop on_heartbeat_ack(struct paxos *p, const struct paxos_message *m)
{
    struct peer *peer = &p->peer[member_index(p, m->from)];
    if (p->role != PAXOS_MASTER) {
        return PAXOS_DROP_WRONG_ROLE;
    }
    if (!ballot_equal(m->ballot, p->ballot)) {
        return PAXOS_DROP_OTHER_BALLOT;
    }
    if (m->round > p->round_begun) {
        return PAXOS_DROP_MALFORMED;
    }
    peer->durable = max_of(peer->durable, m->durable);
    peer->disk_ms = m->disk_ms;
    peer->shortages = m->shortages;
    peer->reach = m->awaits_snapshot ? m->chosen + PAXOS_WINDOW : 0;
    peer->check_slot = m->check_slot;
    peer->check_digest = m->check_digest;
    if (m->round <= peer->round) {
        return PAXOS_DROP_DUPLICATE;
    }
    peer->round = m->round;
    if (p->round_begun - m->round < ROUNDS_MAX) {
        peer->answered_in_ms = p->now_ms - p->round_sent_ms[m->round % ROUNDS_MAX];
    }
    peer->stamp_ms = m->stamp_ms;
    peer->stamp_incarnation = m->incarnation;
    standing_answered(p, m);
    count_rounds(p);
    fetch_missing(p, m->from, m->chosen);
    return PAXOS_DROP_NONE;
}

bool paxos_lease_valid(const struct paxos *p, uint64_t now_ms)
{
    if (p->role != PAXOS_MASTER || !p->serving || !is_firm(p) || p->lease_from_ms == 0) {
        return false;
    }
    const uint64_t length = p->config.lease_ms;
    const uint64_t drift = (length * p->hard.members.settings.drift_ppm + 999999) / 1000000;
    return now_ms < p->lease_from_ms + length - drift;
}

/* A master that had no contact for longer than its lease steps down first.  Messages that
 * arrived meanwhile are processed only after that, so they can't extend the lease.  If there is
 * no other voter, no other replica can have become master. */
void begin_call(struct paxos *p, uint64_t now_ms)
{
    assert(!p->handed_out && now_ms >= p->now_ms);
    p->now_ms = now_ms;
    if (p->role == PAXOS_MASTER && p->now_ms - p->contact_ms > p->config.lease_ms &&
        __builtin_popcount(p->voting) > 1) {
        step_down(p, PAXOS_DOWN_NO_CONTACT);
    }
}

bool takes_proposals(const struct paxos *p)
{
    return p->role == PAXOS_MASTER && p->serving && !p->releasing && !p->retiring;
}

enum paxos_rc paxos_confirm(struct paxos *p, uint64_t now_ms, bool urgent, uint64_t *ret_round)
{
    begin_call(p, now_ms);
    if (p->role != PAXOS_MASTER || !p->serving || p->retiring) {
        return PAXOS_NOT_MASTER;
    }
    p->round_wanted |= urgent;
    *ret_round = p->round_begun + 1;
    return PAXOS_OK;
}

/* Ends the mastership.  The lease that this replica granted itself ends now.  The other
 * acceptors still wait for theirs. */
void step_down(struct paxos *p, enum paxos_down reason)
{
    assert(p->role == PAXOS_MASTER);
    p->role = PAXOS_FOLLOWER;
    p->serving = false;
    p->releasing = false;
    p->successor = 0;
    p->first_pending = false;
    p->change = (struct change){0};
    p->comparison.next_ms = 0;
    p->comparison.has_majority = false;
    p->lease_from_ms = 0;
    if (ballot_equal(p->lease_ballot, p->ballot)) {
        p->lease_until_ms = p->now_ms;
    }
    if (ballot_equal(p->followed, p->ballot)) {
        p->followed = (struct paxos_ballot){0};
    }
    log_drop_carries(p);
    note(p, PAXOS_NOTE_STEPPED_DOWN, reason, 0);
    schedule_election(p);
}

/* True if the member is a voter whose last message is no older than a lease. */
bool can_take_over(const struct paxos *p, uint32_t i)
{
    return i != p->self && (responsive_members(p) & p->voting & bit(i)) != 0;
}

/* Returns the requested successor.  If none was requested, returns the voter with the most on
 * disk among those that can take over, or NO_PEER. */
static uint32_t choose_successor(const struct paxos *p)
{
    if (p->successor != 0) {
        return member_index(p, p->successor);
    }
    uint32_t best = NO_PEER;
    for (uint32_t i = 0; i < member_count(p); i++) {
        if (can_take_over(p, i) &&
            (best == NO_PEER || p->peer[i].durable > p->peer[best].durable)) {
            best = i;
        }
    }
    return best;
}

/* Gives up the master lease at once, proposes a successor, and steps down. */
void release_now(struct paxos *p, enum paxos_down reason)
{
    const uint32_t successor = choose_successor(p);
    p->released = p->ballot;
    for (uint32_t i = 0; i < member_count(p); i++) {
        if (i == p->self || p->hard.members.member[i].identity == 0) {
            continue;
        }
        struct paxos_message m = message_to(p, i, PAXOS_MSG_RELEASE);
        m.ballot = p->ballot;
        m.part = successor == NO_PEER ? 0 : p->hard.members.member[successor].id;
        send_at_once(p, &m);
    }
    note(p, PAXOS_NOTE_RELEASED, p->ballot.round, 0);
    step_down(p, reason);
    postpone_election(p);
}

void begin_release(struct paxos *p, paxos_id successor)
{
    p->successor = successor;
    p->releasing = true;
    p->release_by_ms = p->now_ms + p->config.lease_ms;
}

/* Clean shutdown: proposes nothing more, waits until all open slots are chosen,
 * then hands over. */
void hand_over(struct paxos *p)
{
    p->retiring = true;
    if (p->role == PAXOS_MASTER && !p->releasing) {
        begin_release(p, /* successor= */ 0);
    }
    if (p->role == PAXOS_PREVOTER || p->role == PAXOS_PREPARER) {
        become_follower(p); /* A master that shuts down would not serve. */
    }
}

enum paxos_rc paxos_transfer(struct paxos *p, uint64_t now_ms, paxos_id successor)
{
    begin_call(p, now_ms);
    if (!takes_proposals(p)) {
        return PAXOS_NOT_MASTER;
    }
    p->successor = 0;
    const uint32_t to = successor == 0 ? choose_successor(p) : member_index(p, successor);
    if (to == NO_PEER) {
        return successor == 0 ? PAXOS_NO_SUCCESSOR : PAXOS_NO_MEMBER;
    }
    if (to == p->self) {
        return PAXOS_OK;
    }
    if ((p->read_replicas & bit(to)) != 0) {
        return PAXOS_IS_READ_REPLICA;
    }
    if (!can_take_over(p, to) || !has_caught_up(p, to)) {
        return PAXOS_NO_SUCCESSOR;
    }
    begin_release(p, successor);
    mastership_tick(p);
    return PAXOS_OK;
}

void mastership_tick(struct paxos *p)
{
    if (p->role != PAXOS_MASTER) {
        return;
    }
    if (disk_is_silent(p) && __builtin_popcount(p->voting) > 1) {
        note(p, PAXOS_NOTE_DISK_STALLED, p->now_ms - p->disk_active_ms, 0);
        release_now(p, PAXOS_DOWN_DISK);
        return;
    }
    const bool drained = p->last == p->chosen && p->applied == p->chosen && !p->first_pending;
    if (p->releasing && (drained || p->now_ms >= p->release_by_ms)) {
        release_now(p, PAXOS_DOWN_RELEASED);
        return;
    }
    if (p->now_ms >= p->upkeep_at_ms) {
        p->upkeep_at_ms = p->now_ms + p->config.heartbeat_ms;
        master_resend(p);
        master_propose_first(p); /* The ring may have been full. */
        /* The caller may be waiting for its disk, which only a ticket can show to be silent. */
        p->write_dirty |= p->applied < p->deferred && p->issued == p->durable;
        compare_tick(p);
        send_members_to_unresponsive(p);
    }
    if (p->role == PAXOS_MASTER && p->now_ms >= p->heartbeat_at_ms) {
        begin_round(p);
    }
}
