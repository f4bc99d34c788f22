/* SPDX-License-Identifier: Apache-2.0
 *
 * Majorities, and changes of the members, one member at a time.
 *
 *     wanted --no slot open--> proposed, alone --chosen--> in force
 *
 * The members in force at a slot vote on that slot.  A change takes effect in the next slot.
 * So the master waits until all open slots are chosen, proposes the change alone, and
 * continues when that is chosen.  The old and the new list differ in one member, so any
 * majority of the one shares a replica with any majority of the other.  Hence the promises that
 * made the master also bind the new members, and it needs no new election.
 *
 * A new master may find a change among the values that it carries forward.  In later slots the
 * votes of the new members may have counted already.  So it only gets the change chosen, and
 * campaigns again.
 *
 * A voter is removed in two changes.  The first one only takes its vote, so it goes on
 * answering members that haven't learned of it.  The second one is chosen by a majority of the
 * remaining voters, which have the first one on disk.  Only then is the member told to stop,
 * and no majority of the remaining voters can need its vote any more.
 *
 * A master never begins to remove itself.  If it has carried forward the change that takes its
 * vote, it hands over when that is chosen.  Version 0.1.0 removes a voter in one change.  A
 * candidate leaves such a removal of itself to the others, because it would stop as soon as
 * that is chosen, and might be the only replica that knows.
 *
 * Learners receive everything, but have no vote.  The master gives a learner a vote once it has
 * the chosen entries on disk, if the responsive voters are still a majority then.  Otherwise a
 * learner that stops answering could cost the cell its majority.  So could one whose memory is
 * too small for the state.
 *
 * A *read replica* is a learner that gets no vote and breaks no tie.  Promoting it makes it an
 * ordinary learner, which leaves the voters as they were.
 *
 * While a member joins or leaves, a cell may have an even number of voters and one learner.  If
 * half of the voters fail then, the learner is the *tie-breaker*: a candidate may count its
 * promise and its votes.  Such a master never serves.  It carries values forward, gives the
 * learner a vote, and campaigns again.  All quorums of such a list are majorities of the voters
 * and the learner together, so any two share a replica.  A candidate counts the learner only if
 * it has no majority after one heartbeat, and the learner has caught up.
 *
 * docs/internals/membership.md proves, in two cases, that two lists never choose different values
 * for a slot.  With a tie-breaker, the overlap of all quorums covers the first case.  In the second
 * case the master has served, so a majority of the voters of list k - 1 voted for list k.  If that
 * change took the learner's vote, or left the voters as they were, this majority meets every quorum
 * of list k.  If the change gave a vote to another learner, that learner had already answered a
 * heartbeat of the master's ballot, and together with the majority it meets every quorum.
 *
 * While a change is proposed, a confirmation round needs majorities of both lists.  Each change
 * ends the master's firm lease until the new voters have answered a round.  No other replica can
 * learn earlier that the change is in force: only the master counts its votes, and a successor
 * needs promises that the lease forbids.
 *
 * If a mastership ends between the two changes of a removal, the next master gives the vote back.
 * But once any replica has voted for the second change, a new master may have to complete it,
 * because it may have been chosen.  The cell then needs a majority of the remaining members: both,
 * if two remain.
 *
 * If the list were kept outside the log, two administrators who changed it at the same time could
 * split the cell in two.
 */
#include "paxos/internal.h"

#include "paxos/codec.h"
#include "paxos/base/pure.h"

/* ----------------------------------------------------------------- counting */

uint32_t member_count(const struct paxos *p)
{
    return p->hard.members.count;
}

static uint32_t index_of(const struct paxos_members *members, paxos_id id)
{
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->member[i].id == id) {
            return i;
        }
    }
    return NO_PEER;
}

uint32_t member_index(const struct paxos *p, paxos_id id)
{
    return index_of(&p->hard.members, id);
}

bool names_us(const struct paxos *p, const struct paxos_members *members)
{
    const uint32_t at = index_of(members, p->config.self);
    return at != NO_PEER && members->member[at].identity == p->config.identity;
}

bool voters_are_known(const struct paxos_members *members)
{
    uint32_t voters = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct paxos_member *member = &members->member[i];
        if (!member->learner && member->identity == 0) {
            return false;
        }
        voters += !member->learner;
    }
    return voters > 0;
}

static bool majority_of(uint32_t voting, uint32_t set)
{
    return 2 * __builtin_popcount(set & voting) > __builtin_popcount(voting);
}

bool is_majority(const struct paxos *p, uint32_t set)
{
    return majority_of(p->voting, set);
}

/* Below this level a master may remove a voter in one change, which the proof excludes. */
uint32_t find_tie_breaker(const struct paxos *p)
{
    uint32_t learners = 0;
    for (uint32_t i = 0; i < member_count(p); i++) {
        const struct paxos_member *member = &p->hard.members.member[i];
        learners |= member->learner && member->identity != 0 ? bit(i) : 0;
    }
    learners &= ~p->read_replicas;
    const bool breaks_tie = __builtin_popcount(learners) == 1 &&
                            __builtin_popcount(p->voting) % 2 == 0 &&
                            p->hard.members.level >= PAXOS_LEVEL_TWOPHASE;
    return breaks_tie ? learners : 0;
}

bool is_quorum(const struct paxos *p, uint32_t set)
{
    return majority_of(electors(p), set);
}

bool meets_every_quorum(const struct paxos *p, uint32_t set)
{
    return !majority_of(p->voting | find_tie_breaker(p), ~set);
}

/* Returns the current members that have a vote in `members`. */
static uint32_t voting_in(const struct paxos *p, const struct paxos_members *members)
{
    uint32_t voting = 0;
    for (uint32_t i = 0; i < member_count(p); i++) {
        const uint32_t at = index_of(members, p->hard.members.member[i].id);
        if (at != NO_PEER && !members->member[at].learner) {
            voting |= bit(i);
        }
    }
    return voting;
}

bool is_majority_throughout(const struct paxos *p, uint32_t set)
{
    return is_majority(p, set) &&
           (p->change.slot == 0 || majority_of(voting_in(p, &p->change.next), set));
}

uint32_t responsive_members(const struct paxos *p)
{
    uint32_t responsive = bit(p->self);
    for (uint32_t i = 0; i < member_count(p); i++) {
        const uint64_t received_ms = p->peer[i].received_ms;
        if (received_ms != 0 && received_ms + p->config.lease_ms >= p->now_ms) {
            responsive |= bit(i);
        }
    }
    return responsive;
}

/* The highest level that every member is known to support. */
uint32_t common_level(const struct paxos *p)
{
    uint32_t level = paxos_level;
    for (uint32_t i = 0; i < member_count(p); i++) {
        if (i != p->self && p->peer[i].level < level) {
            level = p->peer[i].level;
        }
    }
    return level > p->hard.members.level ? level : p->hard.members.level;
}

/* ----------------------------------------------------------------- in force */

void members_set(struct paxos *p, const struct paxos_members *members)
{
    struct peer peers[PAXOS_MEMBERS_MAX] = {{0}};
    for (uint32_t i = 0; i < members->count; i++) {
        const uint32_t was = member_index(p, members->member[i].id);
        if (was != NO_PEER) {
            peers[i] = p->peer[was];
        }
    }
    memcpy(p->peer, peers, sizeof peers);
    p->hard.members = *members;
    p->lease_from_ms = 0; /* Members that have granted it may have lost their vote. */
    p->self = index_of(members, p->config.self);
    assert(p->self != NO_PEER);
    p->voting = voting_in(p, members);
    p->read_replicas = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        p->read_replicas |= members->member[i].read_replica ? bit(i) : 0;
    }
    p->tie_breaker = 0;
}

/* Sends END to learners that are missing in `next`.  If that is lost, the remaining members
 * refuse them as unknown. */
static void send_end_to_removed(struct paxos *p, const struct paxos_members *next)
{
    for (uint32_t i = 0; i < member_count(p); i++) {
        const struct paxos_member *member = &p->hard.members.member[i];
        if (member->learner && member->identity != 0 && index_of(next, member->id) == NO_PEER) {
            send_end(p, i, PAXOS_END_REMOVED, 0, 0);
        }
    }
}

/* Ends an election or mastership to which the new members have not agreed.  `own` is true if
 * this master has proposed the change itself. */
static void adapt_role(struct paxos *p, bool own)
{
    switch (p->role) {
    case PAXOS_PREVOTER:
    case PAXOS_PREPARER:
        become_follower(p); /* Members that have answered may have lost their vote. */
        return;
    case PAXOS_MASTER:
        if (own) {
            return;
        }
        if (p->hard.members.member[p->self].learner) {
            release_now(p, PAXOS_DOWN_MEMBERS);
            return;
        }
        step_down(p, PAXOS_DOWN_MEMBERS);
        if (!p->retiring && !disk_is_silent(p)) {
            start_prevote(p);
        }
        return;
    case PAXOS_FORMING:
    case PAXOS_FOLLOWER:
        return;
    }
}

static void drop_member(struct paxos_members *members, uint32_t at)
{
    for (uint32_t i = at + 1; i < members->count; i++) {
        members->member[i - 1] = members->member[i];
    }
    members->member[--members->count] = (struct paxos_member){0};
}

/* The member has no vote any more.  Begins the change that removes it. */
static void remove_next(struct paxos *p, paxos_id id)
{
    struct paxos_members next = change_draft(p);
    drop_member(&next, index_of(&next, id));
    change_begin(p, &next);
}

bool entry_agrees(const struct paxos *p, const struct paxos_entry *entry)
{
    if (entry->slot == 1) {
        return founding_agrees(p, &entry->value);
    }
    if (entry->value.kind != PAXOS_MEMBERS) {
        return true;
    }
    struct paxos_members members;
    struct reader r = reader_over(entry->value.data);
    return paxos_members_decode(&r, &members) && voters_are_known(&members);
}

void members_adopt(struct paxos *p, const struct log_slot *at)
{
    struct paxos_members members;
    struct reader r = reader_over(at->vote.value.data);
    const bool decoded = paxos_members_decode(&r, &members);
    assert(decoded); /* entry_agrees() was true before this replica stored the value. */
    if (members.number <= p->hard.members.number) {
        return; /* A joining replica gets the list before this entry. */
    }
    const bool own = p->change.slot == at->slot && ballot_equal(at->vote.ballot, p->ballot);
    const paxos_id leaving = own ? p->change.leaving : 0;
    p->change = (struct change){0};
    if (p->role == PAXOS_MASTER) {
        send_end_to_removed(p, &members);
    }
    if (index_of(&members, p->config.self) == NO_PEER) {
        retire_identity(p, PAXOS_END_REMOVED);
        return;
    }
    members_set(p, &members);
    p->members_slot = at->slot;
    mark_hard(p);
    note(p, PAXOS_NOTE_MEMBERS, members.number, at->slot + 1);
    adapt_role(p, own);
    if (leaving != 0) {
        remove_next(p, leaving);
    }
}

/* ------------------------------------------------------------------ changes */

struct paxos_members change_draft(const struct paxos *p)
{
    struct paxos_members next = p->hard.members;
    next.number++;
    return next;
}

void change_begin(struct paxos *p, const struct paxos_members *next)
{
    assert(!p->change.wanted && next->number == p->hard.members.number + 1);
    p->change = (struct change){.wanted = true, .next = *next};
}

static bool propose_members(struct paxos *p, const struct paxos_members *next)
{
    uint8_t room[PAXOS_HARD_MAX];
    struct writer w = writer_over(room, sizeof room);
    paxos_members_encode(next, &w);
    assert(!w.failed);
    const struct paxos_value value =
        make_value(p, PAXOS_MEMBERS, /* wall_ms= */ 0, bytes_of(room, w.size));
    return propose_value(p, p->last + 1, &value);
}

bool propose_tie_breaker(struct paxos *p)
{
    struct paxos_members next = change_draft(p);
    struct paxos_member *member = &next.member[__builtin_ctz(p->tie_breaker)];
    member->learner = false;
    note(p, PAXOS_NOTE_TIE_BREAKER, member->id, 0);
    return propose_members(p, &next);
}

static void propose_change(struct paxos *p)
{
    const bool drained = p->last == p->chosen && !p->first_pending;
    if (!p->change.wanted || p->change.slot != 0 || !p->serving || !drained) {
        return;
    }
    p->change.slot = p->last + 1;
    if (!propose_members(p, &p->change.next)) {
        p->change.slot = 0;
    }
}

bool has_caught_up(const struct paxos *p, uint32_t i)
{
    /* `durable` is as old as the last heartbeat, and hundreds of slots may have been chosen
     * since.  The last vote is newer.  It shows that the member has all but the last few slots,
     * unless it awaits a snapshot. */
    const struct peer *peer = &p->peer[i];
    const paxos_slot voted = peer->reach == 0 ? peer->voted : 0;
    return max_of(voted, peer->durable) + PAXOS_WINDOW >= p->chosen;
}

/* Begins to give a vote to a learner that has caught up, if there is one. */
static void promote_learner(struct paxos *p)
{
    const uint32_t responsive = responsive_members(p) & ~p->read_replicas;
    for (uint32_t i = 0; i < member_count(p); i++) {
        const struct paxos_member *member = &p->hard.members.member[i];
        if (member->learner && member->identity != 0 && (responsive & bit(i)) != 0 &&
            p->peer[i].durable != 0 && has_caught_up(p, i) &&
            (p->peer[i].shortages & PAXOS_MEMORY_LOW) == 0 &&
            majority_of(p->voting | bit(i), responsive)) {
            struct paxos_members next = change_draft(p);
            next.member[i].learner = false;
            note(p, PAXOS_NOTE_PROMOTING, member->id, 0);
            change_begin(p, &next);
            return;
        }
    }
}

static void propose_level(struct paxos *p)
{
    const uint32_t level = common_level(p);
    if (level > p->hard.members.level) {
        struct paxos_members next = change_draft(p);
        next.level = level;
        change_begin(p, &next);
    }
}

void members_tick(struct paxos *p)
{
    if (p->role != PAXOS_MASTER || !p->serving || p->releasing) {
        return;
    }
    if (!p->change.wanted) {
        promote_learner(p);
    }
    if (!p->change.wanted) {
        propose_level(p);
    }
    propose_change(p);
}

/* True if a value to carry forward removes this replica.  Values after the first change aren't
 * carried forward. */
bool carries_own_removal(const struct paxos *p)
{
    for (paxos_slot slot = p->chosen + 1; slot <= p->chosen + PAXOS_WINDOW; slot++) {
        const struct log_slot *at = log_get(p, slot);
        struct paxos_members members;
        if (at == NULL || at->carry.slot == 0 || at->carry.value.kind != PAXOS_MEMBERS) {
            continue;
        }
        struct reader r = reader_over(at->carry.value.data);
        return paxos_members_decode(&r, &members) && !names_us(p, &members);
    }
    return false;
}

static enum paxos_rc add_member(const struct paxos_change *change, struct paxos_members *next)
{
    const bool read_replica = change->type == PAXOS_ADD_READ_REPLICA;
    if (read_replica && next->level < PAXOS_LEVEL_FORWARDING) {
        return PAXOS_OLD_LEVEL;
    }
    if (index_of(next, change->id) != NO_PEER) {
        return PAXOS_IS_MEMBER;
    }
    if (change->id <= next->id_max) {
        return PAXOS_ID_USED;
    }
    if (next->count == PAXOS_MEMBERS_MAX) {
        return PAXOS_TOO_MANY;
    }
    /* The new id is the highest, so the members stay sorted. */
    struct paxos_member *member = &next->member[next->count++];
    *member =
        (struct paxos_member){.id = change->id, .learner = true, .read_replica = read_replica};
    memcpy(member->address, change->address, PAXOS_ADDRESS_MAX);
    next->id_max = change->id;
    return PAXOS_OK;
}

static enum paxos_rc promote_member(const struct paxos_change *change, struct paxos_members *next)
{
    const uint32_t at = index_of(next, change->id);
    if (at == NO_PEER || !next->member[at].read_replica) {
        return at == NO_PEER ? PAXOS_NO_MEMBER : PAXOS_NO_READ_REPLICA;
    }
    next->member[at].read_replica = false;
    return PAXOS_OK;
}

/* `*ret_leaving` is the member if that needs a second change, or else 0. */
static enum paxos_rc remove_member(const struct paxos *p, const struct paxos_change *change,
                                   struct paxos_members *next, paxos_id *ret_leaving)
{
    const uint32_t at = index_of(next, change->id);
    if (at == NO_PEER) {
        return PAXOS_NO_MEMBER;
    }
    if (at == p->self && member_count(p) > 1) {
        return PAXOS_IS_MASTER;
    }
    if (!next->member[at].learner &&
        !majority_of(p->voting & ~bit(at), responsive_members(p))) {
        return PAXOS_NO_MAJORITY;
    }
    if (next->member[at].learner) {
        drop_member(next, at);
    } else {
        next->member[at].learner = true;
        *ret_leaving = change->id;
    }
    return PAXOS_OK;
}

/* A voter may have sent a message lately and yet be gone, or be unable to receive. */
static bool is_removal_confirmed(const struct paxos *p, const struct paxos_change *change)
{
    uint32_t answered = bit(p->self);
    for (uint32_t i = 0; i < member_count(p); i++) {
        answered |= p->peer[i].round >= change->round ? bit(i) : 0;
    }
    return majority_of(p->voting & ~bit(member_index(p, change->id)), answered);
}

enum paxos_rc paxos_change_members(struct paxos *p, uint64_t now_ms,
                                   const struct paxos_change *change, uint64_t *ret_number)
{
    begin_call(p, now_ms);
    if (!takes_proposals(p)) {
        return PAXOS_NOT_MASTER;
    }
    if (p->change.wanted) {
        return PAXOS_CHANGING;
    }
    struct paxos_members next = change_draft(p);
    paxos_id leaving = 0;
    const enum paxos_rc rc = change->type == PAXOS_PROMOTE ? promote_member(change, &next)
                             : change->type == PAXOS_REMOVE
                                 ? remove_member(p, change, &next, &leaving)
                                 : add_member(change, &next);
    if (rc == PAXOS_OK && leaving != 0 && !is_removal_confirmed(p, change)) {
        *ret_number = 0;
    } else if (rc == PAXOS_OK) {
        change_begin(p, &next);
        p->change.leaving = leaving;
        propose_change(p);
        *ret_number = next.number + (leaving != 0 ? 1 : 0);
    }
    return rc;
}
