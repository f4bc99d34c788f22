/* SPDX-License-Identifier: Apache-2.0
 *
 * Identities that must stop for good.
 *
 * Paxos is safe only if no acceptor loses a promise or a vote.  A store that was restored from
 * an old copy has lost some, and can't detect that itself.  But its peers can.  Each replica
 * records the highest ballot and slot that an identity has ever reported, and each message has
 * those that were on the sender's disk when its run began.  If these are lower, the store is an
 * old copy, and the peer answers with END.  (PML, 5.1, lets such a replica take part again once
 * it has seen a whole instance.  docs/internals/simulator.md shows what can go wrong then.)
 *
 * Replicas also store these records, a few seconds late at most.  A stored record is never
 * wrong, however old it is.  It says that in the run `run_id` or before it, the identity had
 * reported `promised` and `slot`.  Both were on its disk then, and no healthy store loses them.
 * So any other run that isn't older, by its incarnation, has begun with at least these.
 *
 * No operation on a healthy store lowers them.  A repair keeps the promise, the chosen mark and the
 * votes.  A snapshot is not below the mark, and keeps the votes above itself.  The log is trimmed
 * only up to the mark.  `lockd recover` and `lockd restore` make new identities.
 *
 * If a majority is rolled back, for example from disk snapshots that were taken one after the
 * other, the older stores end and the rest has no majority.  `lockd recover` then makes a new cell
 * from the newest store.
 *
 * Storing each report before its message is used would cost a write for each answer, and cover only
 * a few more seconds.  Detection costs 26 bytes in each frame and a message per second between
 * followers.  A restored replica may need a new id even if it has lost nothing.
 */
#include "paxos/internal.h"

#include "paxos/base/pure.h"

enum {
    REPORT_MS = 1000,      /* Between two reports to other followers. */
    STORE_PEERS_MS = 2000, /* For which a change of the record waits for another write. */
};

/* From now on this replica sends no answers and drops all messages.  The caller stops it once
 * the current batch is on disk. */
void retire_identity(struct paxos *p, enum paxos_end end)
{
    if (p->ready.end != PAXOS_END_NONE) {
        return;
    }
    if (p->role == PAXOS_MASTER) {
        release_now(p, PAXOS_DOWN_ENDED);
    } else if (p->role == PAXOS_PREVOTER || p->role == PAXOS_PREPARER) {
        become_follower(p);
    }
    /* After PAXOS_END_DIVERGED the identity may take part again, because only the state is
     * wrong. The promises and votes are valid. */
    if (end != PAXOS_END_DIVERGED) {
        p->hard.end = end;
    }
    p->retiring = true;
    p->waiting_count = 0;        /* Answers that wait for the disk must not be sent. */
    p->ready.released_count = 0; /* Nor must answers that became durable in this turn. */
    p->ready.end = end;
    mark_hard(p);
    note(p, PAXOS_NOTE_ENDED, end, 0);
}

void send_end(struct paxos *p, uint32_t peer, enum paxos_end end, uint64_t incarnation,
              uint64_t run_id)
{
    struct paxos_message m = message_to(p, peer, PAXOS_MSG_END);
    m.end = end;
    m.stamp_incarnation = incarnation;
    m.round = run_id;
    send_at_once(p, &m);
}

enum paxos_drop on_end(struct paxos *p, const struct paxos_message *m)
{
    const bool removed = m->end == PAXOS_END_REMOVED;
    if (m->end == PAXOS_END_NONE) {
        return PAXOS_DROP_MALFORMED;
    }
    /* Meant for another run of this identity?  After a store was moved, for example, its old
     * copy may run on the old machine, while this replica has the member's address.  Older
     * builds don't name the run. */
    if (!removed && (m->stamp_incarnation != p->config.incarnation ||
                     (m->round != 0 && m->round != p->run_id))) {
        return PAXOS_DROP_OLD_INCARNATION;
    }
    retire_identity(p, m->end);
    return PAXOS_DROP_NONE;
}

/* True for messages whose ballot the sender has durably promised. */
static bool carries_promised_ballot(enum paxos_message_type type)
{
    return type == PAXOS_MSG_PREPARE || type == PAXOS_MSG_PROMISE || type == PAXOS_MSG_REJECT ||
           type == PAXOS_MSG_VOTE || type == PAXOS_MSG_HEARTBEAT_ACK;
}

static void record_message(struct paxos *p, struct peer *peer, const struct paxos_message *m)
{
    const paxos_slot slot = m->type == PAXOS_MSG_VOTE ? m->slot : m->durable;
    const bool promises =
        carries_promised_ballot(m->type) && ballot_below(peer->max_promised, m->ballot);
    if (promises || slot > peer->max_slot || m->run_id != peer->run_id) {
        p->peers_changed_ms = min_of(p->peers_changed_ms, p->now_ms);
    }
    if (promises) {
        peer->max_promised = m->ballot;
    }
    peer->max_slot = max_of(peer->max_slot, slot);
    peer->run_id = m->run_id;
}

/* True if the sender's run began with less than its identity had reported before.  The
 * incarnation doesn't show that, because a restored store reaches the same numbers again. */
static bool is_old_copy(const struct peer *peer, const struct paxos_message *m)
{
    return m->run_id != peer->run_id && (m->start_slot < peer->max_slot ||
                                         ballot_below(m->start_promised, peer->max_promised));
}

enum paxos_drop check_sender_store(struct paxos *p, const struct paxos_message *m)
{
    const uint32_t from = member_index(p, m->from);
    struct peer *peer = &p->peer[from];
    if (m->incarnation < peer->incarnation) {
        note(p, PAXOS_NOTE_OLD_INCARNATION, m->from, m->incarnation);
        /* END names the incarnation, so a late frame doesn't stop a newer run. */
        send_end(p, from, PAXOS_END_ROLLED_BACK, m->incarnation, m->run_id);
        return PAXOS_DROP_OLD_INCARNATION;
    }
    if (is_old_copy(peer, m)) {
        note(p, PAXOS_NOTE_ROLLED_BACK, m->from, peer->max_slot);
        send_end(p, from, PAXOS_END_ROLLED_BACK, m->incarnation, m->run_id);
        return PAXOS_DROP_ROLLED_BACK;
    }
    peer->level = m->level;
    record_message(p, peer, m);
    return PAXOS_DROP_NONE;
}

/* While there is a master, followers have no other reason to send each other messages.  Without
 * these reports, only masters would recognise an old copy of a follower's store, and a
 * candidate could count its promise before a former master ends it.  Builds that don't expect a
 * FETCH of slot 0 remember its `durable` and drop it. */
void report_to_followers(struct paxos *p)
{
    if (p->role != PAXOS_FOLLOWER || p->followed.round == 0 || p->ready.end != PAXOS_END_NONE ||
        p->log_durable == p->shown_slot || p->now_ms < p->show_at_ms) {
        return;
    }
    p->shown_slot = p->log_durable;
    p->show_at_ms = p->now_ms + REPORT_MS;
    for (uint32_t i = 0; i < member_count(p); i++) {
        const struct paxos_member *member = &p->hard.members.member[i];
        if (i != p->self && member->identity != 0 && member->id != p->followed.id) {
            const struct paxos_message m = message_to(p, i, PAXOS_MSG_FETCH);
            send_at_once(p, &m);
        }
    }
}

/* A member that has replaced another one has another identity, and inherits nothing. */
void restore_peers(struct paxos *p, const struct paxos_peers *peers)
{
    p->peers_changed_ms = UINT64_MAX;
    for (uint32_t i = 0; i < member_count(p); i++) {
        for (uint32_t j = 0; j < peers->count && i != p->self; j++) {
            const struct paxos_report *report = &peers->report[j];
            if (report->identity == p->hard.members.member[i].identity) {
                p->peer[i].incarnation = report->incarnation;
                p->peer[i].run_id = report->run_id;
                p->peer[i].max_promised = report->promised;
                p->peer[i].max_slot = report->slot;
            }
        }
    }
}

const struct paxos_peers *paxos_take_peers(struct paxos *p, bool at_once)
{
    if (p->peers_changed_ms == UINT64_MAX) {
        return NULL;
    }
    if (!at_once && (p->now_ms < p->peers_changed_ms + STORE_PEERS_MS || disk_is_silent(p))) {
        return NULL;
    }
    p->peers_changed_ms = UINT64_MAX;
    p->peers.count = 0;
    for (uint32_t i = 0; i < member_count(p); i++) {
        const struct peer *peer = &p->peer[i];
        if (i != p->self && peer->incarnation != 0) {
            p->peers.report[p->peers.count++] =
                (struct paxos_report){.identity = p->hard.members.member[i].identity,
                                      .incarnation = peer->incarnation,
                                      .run_id = peer->run_id,
                                      .promised = peer->max_promised,
                                      .slot = peer->max_slot};
        }
    }
    return &p->peers;
}
