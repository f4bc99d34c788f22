/* SPDX-License-Identifier: Apache-2.0
 *
 * The public interface of a replica: start, events in, output out, status.
 */
#include "paxos/internal.h"

#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

/* -------------------------------------------------------------------- start */

/* Room for three windows of values: this replica's votes, the values to carry forward, and the
 * votes that replace the first ones before the next arena_reclaim().  Also for the applied
 * entries that stay in memory, and for a batch of log reads. */
static size_t arena_capacity(const struct paxos_config *config)
{
    const size_t block = (size_t)config->value_max + 2 * (size_t)ARENA_ALIGN;
    const size_t capacity = (size_t)3 * (PAXOS_WINDOW + 2) * block + RETAIN_BYTES +
                            2 * (size_t)PAXOS_MESSAGE_BYTES + 2 * block;
    return capacity / ARENA_ALIGN * ARENA_ALIGN;
}

size_t paxos_size(const struct paxos_config *config)
{
    return sizeof(struct paxos) + arena_capacity(config);
}

static bool votes_valid(const struct paxos_restored *r)
{
    paxos_slot before = r->chosen;
    for (uint32_t i = 0; i < r->votes_count; i++) {
        const struct paxos_entry *vote = &r->votes[i];
        if (vote->slot <= before || vote->slot > r->chosen + PAXOS_WINDOW ||
            ballot_below(r->hard.promised, vote->ballot) ||
            vote->value.checksum != paxos_value_checksum(&vote->value)) {
            return false;
        }
        before = vote->slot;
    }
    return true;
}

static bool members_valid(const struct paxos *p)
{
    const struct paxos_members *members = &p->hard.members;
    if (members->count == 0 || members->count > PAXOS_MEMBERS_MAX || p->self == NO_PEER) {
        return false;
    }
    for (uint32_t i = 1; i < members->count; i++) {
        if (members->member[i].id <= members->member[i - 1].id) {
            return false;
        }
    }
    /* A replica takes part only once it has the identities of all voters. */
    const bool took_part = p->hard.cell != 0 || p->hard.promised.round != 0;
    for (uint32_t i = 0; i < members->count; i++) {
        if (took_part && members->member[i].identity == 0 && !members->member[i].learner) {
            return false;
        }
    }
    return members->member[p->self].identity == p->config.identity;
}

static bool restore_votes(struct paxos *p, const struct paxos_restored *r)
{
    for (uint32_t i = 0; i < r->votes_count; i++) {
        if (!log_vote(p, r->votes[i].slot, r->votes[i].ballot, &r->votes[i].value)) {
            return false;
        }
        log_at(p, r->votes[i].slot)->ticket = 0; /* It is already on disk. */
    }
    p->written_count = 0;
    p->write_dirty = false;
    return true;
}

enum paxos_rc paxos_init(void *block, const struct paxos_config *config,
                         const struct paxos_restored *restored, struct paxos **ret_paxos)
{
    assert(config->identity != 0 && config->incarnation != 0 && config->self != 0);
    assert(config->heartbeat_ms > 0 && config->lease_ms >= 2 * config->heartbeat_ms);
    assert(config->jitter_ms_min <= config->jitter_ms_max &&
           config->value_max <= PAXOS_VALUE_MAX);
    assert(config->mark_lag <= PAXOS_WINDOW);
    struct paxos *p = block;
    memset(p, 0, offsetof(struct paxos, entries_out));
    p->config = *config;
    p->rng.state = config->seed;
    p->now_ms = config->now_ms;
    p->arena.capacity = arena_capacity(config);
    p->hard = restored->hard;
    p->self = member_index(p, config->self);
    if (!members_valid(p) || !votes_valid(restored) || p->hard.end != PAXOS_END_NONE) {
        return PAXOS_CORRUPT;
    }
    members_set(p, &restored->hard.members);
    restore_peers(p, &restored->peers);
    p->members_slot = restored->chosen - (restored->keeps_members ? 1 : 0);
    p->stateless = p->hard.stateless;
    p->first = restored->chosen + 1;
    p->applied = p->chosen = p->last = restored->chosen;
    p->log_durable = p->mark_durable = p->mark_issued = restored->chosen;
    if (!restore_votes(p, restored)) {
        return PAXOS_CORRUPT;
    }
    p->run_id = hash64(&config->seed, sizeof config->seed);
    p->start_promised = p->hard.promised;
    p->start_slot = p->last;
    forming_start(p);
    p->quarantine_until_ms = p->hard.firm_ms_max == 0 ? 0 : p->now_ms + p->hard.firm_ms_max;
    p->lease_firm = p->hard.members.settings.firm;
    p->disk_active_ms = p->now_ms;
    p->disk_window_ms = p->now_ms;
    pace_start(p);
    schedule_election(p);
    postpone_probe(p);
    *ret_paxos = p;
    return PAXOS_OK;
}

/* ------------------------------------------------------------------- events */

/* Checks that the sender is a known member of this cell, and that the message is
 * for this replica. */
static enum paxos_drop check_envelope(struct paxos *p, const struct paxos_message *m)
{
    const uint32_t from = member_index(p, m->from);
    const bool found = m->type == PAXOS_MSG_FOUND;
    if (p->ready.end != PAXOS_END_NONE) {
        return PAXOS_DROP_ENDED;
    }
    if (p->receiving.complete) {
        /* Anything written now would be lost when the snapshot replaces the state. */
        return PAXOS_DROP_STATELESS;
    }
    if (m->to != p->config.self || m->from == p->config.self || (from == NO_PEER && !found) ||
        (m->to_identity != p->config.identity && !(found && m->to_identity == 0))) {
        return PAXOS_DROP_NOT_FOR_ME;
    }
    if (found) {
        return PAXOS_DROP_NONE; /* on_found() checks the identity. */
    }
    if (m->from_identity != p->hard.members.member[from].identity) {
        if (p->hard.cell != 0) {
            report_refusal(p, from, PAXOS_NOTE_IDENTITY_REFUSED, m->from_identity);
        }
        return PAXOS_DROP_UNKNOWN_SENDER;
    }
    if (m->cell != 0 && p->hard.cell != 0 && m->cell != p->hard.cell) {
        report_refusal(p, from, PAXOS_NOTE_OTHER_CELL, m->cell);
        return PAXOS_DROP_OTHER_CELL;
    }
    const bool acknowledges = m->type == PAXOS_MSG_PREVOTE_OK || m->type == PAXOS_MSG_PROMISE ||
                              m->type == PAXOS_MSG_VOTE || m->type == PAXOS_MSG_HEARTBEAT_ACK;
    if (acknowledges && m->members_number != p->hard.members.number) {
        return PAXOS_DROP_OTHER_MEMBERS;
    }
    if (p->role == PAXOS_FORMING) {
        return PAXOS_DROP_FORMING;
    }
    const enum paxos_drop old = check_sender_store(p, m);
    struct peer *peer = &p->peer[from];
    if (old != PAXOS_DROP_NONE) {
        peer->received_ms = 0; /* It was told to stop, so no removal may rely on it. */
        return old;
    }
    if (m->incarnation > peer->incarnation) {
        lease_cut_short(p, m->from, m->incarnation);
        peer->incarnation = m->incarnation;
        peer->read_wanted = false;
        peer->part_wanted = false;
    }
    peer->received_ms = p->now_ms;
    peer->gone = false;
    return PAXOS_DROP_NONE;
}

static enum paxos_drop receive(struct paxos *p, const struct paxos_message *m)
{
    const enum paxos_drop drop = check_envelope(p, m);
    if (drop != PAXOS_DROP_NONE) {
        return drop;
    }
    switch (m->type) {
    case PAXOS_MSG_FOUND:
        return on_found(p, m);
    case PAXOS_MSG_PREVOTE:
        return on_prevote(p, m);
    case PAXOS_MSG_PREVOTE_OK:
        return on_prevote_ok(p, m);
    case PAXOS_MSG_PREPARE:
        return on_prepare(p, m);
    case PAXOS_MSG_PROMISE:
        return on_promise(p, m);
    case PAXOS_MSG_REJECT:
        return on_reject(p, m);
    case PAXOS_MSG_ACCEPT:
        return on_accept(p, m);
    case PAXOS_MSG_VOTE:
        return on_vote(p, m);
    case PAXOS_MSG_HEARTBEAT:
        return on_heartbeat(p, m);
    case PAXOS_MSG_HEARTBEAT_ACK:
        return on_heartbeat_ack(p, m);
    case PAXOS_MSG_FETCH:
        return on_fetch(p, m);
    case PAXOS_MSG_CHOSEN:
        return on_chosen(p, m);
    case PAXOS_MSG_RELEASE:
        return on_release(p, m);
    case PAXOS_MSG_FETCH_PART:
        return on_fetch_part(p, m);
    case PAXOS_MSG_PART:
        return on_part(p, m);
    case PAXOS_MSG_END:
        return on_end(p, m);
    case PAXOS_MSG_TYPES:
        break;
    }
    return PAXOS_DROP_MALFORMED;
}

/* No candidate asks a read replica for a promise, so its REJECT only repeats a voter's. */
bool paxos_disarm(struct paxos_message *m)
{
    m->confirmed = 0; /* A FETCH that is a probe would declare slots chosen. */
    return m->type == PAXOS_MSG_VOTE || m->type == PAXOS_MSG_HEARTBEAT_ACK ||
           m->type == PAXOS_MSG_FETCH || m->type == PAXOS_MSG_FETCH_PART ||
           (m->type == PAXOS_MSG_FOUND && m->members->number == 0); /* It asks to join. */
}

static void advance_log_durable(struct paxos *p)
{
    while (p->log_durable < p->chosen) {
        const struct log_slot *at = log_get(p, p->log_durable + 1);
        assert(at != NULL);
        if (at->ticket > p->durable) {
            return;
        }
        p->log_durable++;
    }
}

/* Two marks are remembered, not one for each write in flight: the one awaited and the last. */
static void advance_mark_durable(struct paxos *p)
{
    if (p->mark_ticket <= p->durable) {
        p->mark_durable = p->durable == p->issued ? p->mark_issued : p->mark_written;
        p->mark_ticket = p->issued;
        p->mark_written = p->mark_issued;
    }
}

static void on_durable(struct paxos *p, uint64_t ticket)
{
    assert(ticket <= p->issued);
    disk_answered(p);
    if (ticket <= p->durable) {
        return;
    }
    p->durable = ticket;
    advance_mark_durable(p);
    flush_durable(p);
    snapshot_durable(p);
    count_own_promise(p);
    count_own_votes(p);
    if (p->role == PAXOS_MASTER) {
        count_rounds(p); /* This replica's own answer may have waited for the write. */
    }
}

static void peer_gone(struct paxos *p, paxos_id id)
{
    const uint32_t peer = member_index(p, id);
    if (peer != NO_PEER && peer != p->self) {
        p->peer[peer].received_ms = 0; /* The peer counts as unresponsive at once. */
        p->peer[peer].gone = true;
        lease_cut_short(p, id, /* incarnation= */ 0);
        hasten_election(p, id);
    }
}

static void on_tick(struct paxos *p)
{
    forming_tick(p);
    mastership_tick(p);
    election_tick(p);
    learner_tick(p);
    stream_tick(p);
    probe_tick(p);
    snapshot_tick(p);
}

enum paxos_drop paxos_step(struct paxos *p, const struct paxos_event *event)
{
    begin_call(p, event->now_ms);
    enum paxos_drop drop = PAXOS_DROP_NONE;
    switch (event->type) {
    case PAXOS_TICK:
        on_tick(p);
        break;
    case PAXOS_RECEIVE:
        drop = receive(p, event->message);
        break;
    case PAXOS_DURABLE:
        on_durable(p, event->ticket);
        break;
    case PAXOS_LOG_READ:
        drop = on_log_read(p, &event->log_read);
        break;
    case PAXOS_PART_READ:
        drop = on_part_read(p, &event->part_read);
        break;
    case PAXOS_PEER_GONE:
        peer_gone(p, event->peer);
        break;
    case PAXOS_HAND_OVER:
        hand_over(p);
        mastership_tick(p);
        break;
    }
    count_own_votes(p); /* If a slot was learned from a peer, later ones may be chosen, too. */
    members_tick(p);
    advance_log_durable(p);
    if (event->type == PAXOS_DURABLE) {
        learner_durable(p);
    }
    return drop;
}

/* ------------------------------------------------------------------- output */

/* When may_campaign() can become true.  UINT64_MAX: not by the passing of time. */
static uint64_t election_wake(const struct paxos *p)
{
    if (p->retiring || awaits_snapshot(p) || p->hard.members.member[p->self].learner ||
        disk_is_silent(p)) {
        return UINT64_MAX;
    }
    return max_of(max_of(p->quarantine_until_ms, p->campaigns_from_ms),
                  max_of(p->election_at_ms, p->lease_until_ms));
}

static uint64_t master_wake(const struct paxos *p)
{
    uint64_t wake = min_of(p->heartbeat_at_ms, p->contact_ms + p->config.lease_ms + 1);
    wake = min_of(wake, p->upkeep_at_ms);
    wake = min_of(wake, wanted_round_ms(p));
    wake = min_of(wake, stream_wake(p));
    if (p->releasing) {
        wake = min_of(wake, p->last == p->chosen ? p->now_ms : p->release_by_ms);
    }
    return wake;
}

static uint64_t next_wake(const struct paxos *p)
{
    uint64_t wake = p->now_ms + 1000;
    switch (p->role) {
    case PAXOS_MASTER:
        wake = min_of(wake, master_wake(p));
        break;
    case PAXOS_FOLLOWER:
        wake = min_of(wake, election_wake(p));
        break;
    case PAXOS_PREVOTER:
    case PAXOS_PREPARER:
        wake = min_of(wake, min_of(p->campaign_until_ms, p->resend_at_ms));
        break;
    case PAXOS_FORMING:
        break;
    }
    wake = min_of(wake, forming_wake(p));
    wake = min_of(wake, snapshot_wake(p));
    wake = min_of(wake, probe_wake(p));
    if (p->fetch_to > p->chosen) {
        wake = min_of(wake, p->fetch_again_ms);
    }
    if (p->issued > p->durable && !disk_is_silent(p)) {
        wake = min_of(wake, p->disk_active_ms + p->config.disk_stall_ms);
    }
    return wake > p->now_ms ? wake : p->now_ms + 1;
}

/* The mark costs a store a page of its own, so a write of votes alone may leave it out.  It
 * must pass fetched values, match the members of the hard state, and keep all votes within a
 * window. */
static bool may_keep_mark(const struct paxos *p)
{
    bool only_votes = !p->hard_dirty && p->ready.part == NULL;
    for (uint32_t i = 0; i < p->written_count; i++) {
        only_votes = only_votes && p->written_slots[i] > p->chosen;
    }
    return only_votes && p->last <= p->mark_issued + p->config.mark_lag;
}

static void collect_written(struct paxos *p)
{
    for (uint32_t i = 0; i < p->written_count; i++) {
        const struct log_slot *at = log_get(p, p->written_slots[i]);
        assert(at != NULL && at->vote.slot != 0);
        p->written[i] = at->vote;
    }
    p->ready.written = p->written;
    p->ready.written_count = p->written_count;
    p->ready.hard = p->hard_dirty ? &p->hard : NULL;
    p->ready.ticket = 0;
    if (p->write_dirty) {
        if (p->issued == p->durable) {
            p->disk_active_ms = p->now_ms; /* The disk was idle until now. */
        }
        p->ready.ticket = ++p->issued;
        p->mark_issued = may_keep_mark(p) ? p->mark_issued : p->chosen;
        if (p->issued == p->durable + 1) {
            p->mark_ticket = p->issued;
            p->mark_written = p->mark_issued;
        }
    }
}

static void collect_chosen(struct paxos *p)
{
    uint32_t count = 0;
    for (paxos_slot slot = p->applied + 1; slot <= p->chosen; slot++) {
        const struct log_slot *at = log_get(p, slot);
        assert(at != NULL && at->vote.slot != 0 && count < PAXOS_RING);
        p->chosen_out[count++] = at->vote;
    }
    p->ready.chosen = p->chosen_out;
    p->ready.chosen_count = count;
}

const struct paxos_ready *paxos_ready(struct paxos *p)
{
    assert(!p->handed_out);
    if (p->role == PAXOS_MASTER && p->now_ms >= wanted_round_ms(p)) {
        begin_round(p);
    }
    report_to_followers(p);
    collect_written(p);
    collect_chosen(p);
    p->handed_out = true;
    p->ready.at_once = p->at_once;
    p->ready.released = p->released_out;
    p->ready.reads = p->reads;
    p->ready.parts = p->parts;
    p->ready.notes = p->notes;
    p->ready.chosen_mark = p->mark_issued;
    p->ready.trim = min_of(p->trim, known_durable(p));
    p->ready.confirmed = p->round_confirmed;
    p->ready.wake_at_ms = next_wake(p);
    return &p->ready;
}

void paxos_defer(struct paxos *p, uint32_t count)
{
    assert(p->handed_out && count < p->ready.chosen_count);
    p->ready.chosen_count = count;
    p->deferred = p->chosen;
}

void paxos_advance(struct paxos *p)
{
    assert(p->handed_out);
    p->handed_out = false;
    const bool was_behind = p->applied < p->deferred;
    p->applied += p->ready.chosen_count;
    p->ready = (struct paxos_ready){.end = p->ready.end};
    p->entries_out_count = 0;
    p->pieces_count = 0;
    p->written_count = 0;
    p->hard_dirty = false;
    p->write_dirty = false;
    log_evict(p);
    arena_reclaim(p);
    if (was_behind) {
        learner_durable(p);
    }
    if (p->role == PAXOS_MASTER && !p->serving && p->first_slot != 0 &&
        p->applied >= p->first_slot) {
        p->serving = true;
        note(p, PAXOS_NOTE_SERVING, p->first_slot, 0);
    }
}

void paxos_mark_stored(struct paxos *p, paxos_slot mark)
{
    assert(mark <= p->chosen);
    p->mark_durable = max_of(p->mark_durable, mark);
    p->mark_written = max_of(p->mark_written, mark);
    p->mark_issued = max_of(p->mark_issued, mark);
}

void paxos_set_shortages(struct paxos *p, unsigned shortages)
{
    p->shortages = (uint8_t)shortages;
}

/* ------------------------------------------------------------------ reports */

/* A voter forgets a silent master when it campaigns, which a learner never does.  A learner may be
 * far away, so it waits longer. */
static paxos_id known_master(const struct paxos *p, uint64_t now_ms)
{
    enum { LEARNER_PATIENCE_MS = 2500 };
    return p->role == PAXOS_FOLLOWER && p->hard.members.member[p->self].learner &&
                   now_ms > p->lease_until_ms + LEARNER_PATIENCE_MS
               ? 0
               : p->followed.id;
}

void paxos_status(const struct paxos *p, uint64_t now_ms, struct paxos_status *ret_status)
{
    const bool leads = p->role == PAXOS_MASTER || p->role == PAXOS_PREPARER;
    const struct paxos_ballot ballot = leads ? p->ballot : p->followed;
    *ret_status = (struct paxos_status){
        .role = p->role,
        .serving = p->serving && !p->retiring,
        .handing_over = p->retiring,
        .master = known_master(p, now_ms),
        .ballot = ballot,
        .promised = p->hard.promised,
        .epoch = paxos_epoch(ballot),
        .cell = p->hard.cell,
        .chosen = p->chosen,
        .last = p->last,
        .durable = known_durable(p),
        .proposals = p->proposals,
        .quorum = (uint32_t)__builtin_popcount(p->voting) / 2 + 1,
        .disk_stalled_ms = p->issued > p->durable && now_ms > p->disk_active_ms
                               ? now_ms - p->disk_active_ms
                               : 0,
        .disk_ms = slowest_write_ms(p),
        .learner = p->hard.members.member[p->self].learner,
        .read_replica = p->hard.members.member[p->self].read_replica,
        .stateless = p->stateless,
        .receiving = p->receiving.slot,
        .changing = p->change.wanted,
        .members = &p->hard.members,
    };
    for (uint32_t i = 0; i < member_count(p); i++) {
        if (i != p->self) {
            ret_status->peers[ret_status->peers_count++] = (struct paxos_peer_status){
                .id = p->hard.members.member[i].id,
                .identity = p->hard.members.member[i].identity,
                .received_ms = p->peer[i].received_ms,
                .durable = p->role == PAXOS_MASTER ? p->peer[i].durable : 0,
                .disk_ms = p->peer[i].disk_ms,
                .shortages = p->peer[i].shortages,
                .awaits_snapshot = p->peer[i].reach != 0,
            };
        }
    }
}
