/* SPDX-License-Identifier: Apache-2.0
 *
 * coordinator.c -- the coordinator of two-phase commit: collects the participants' votes, logs
 * the decision, and answers the client.
 *
 * A transaction commits only if this file queues its DECIDE command (the log record of the
 * decision), in the same mastership that started the transaction.  The transaction is in memory
 * from before its first PREPARE until that DECIDE is applied.  So if a transaction of this or an
 * earlier mastership isn't in memory and has no stored decision, it will never commit, even if log
 * entries are still in flight.  That is why an abort can be reported before it is logged, and why
 * even a deposed master answers correctly.
 *
 * The master repeats PREPARE at each tick, and gives up after TWOPHASE_VOTE_MS.  An ASK from a
 * participant whose vote is missing aborts the transaction, because that vote is lost.  A
 * participant that writes nothing in the chosen branch gets ABORT, and the decision doesn't name
 * it.
 */
#include "lockd/core/twophase/internal.h"

#include "lockd/core/commands/commands.h"
#include "lockd/core/requests/explain.h"

#include "paxos/base/pure.h"

/* -------------------------------------------------------------------- table */

static struct coordinated_txn *txn_of(const struct hash_link *link)
{
    return link == NULL ? NULL : HASH_ELEMENT(link, struct coordinated_txn, by_id);
}

static uint64_t hash_txn(const void *s, const struct hash_link *link)
{
    return table_hash_pair(s, txn_of(link)->id.epoch, txn_of(link)->id.number);
}

static bool has_id(const struct hash_link *link, const void *id)
{
    return twophase_id_equal(txn_of(link)->id, *(const struct twophase_id *)id);
}

struct coordinated_txn *coordinator_find(const struct service *s, struct twophase_id id)
{
    return txn_of(hash_table_find(&s->twophase->by_id, table_hash_pair(s, id.epoch, id.number),
                                  has_id, &id));
}

static size_t txn_size(uint32_t voters)
{
    return sizeof(struct coordinated_txn) + voters * sizeof(struct voter);
}

struct coordinated_txn *coordinator_add(struct service *s, struct twophase_id id,
                                        uint32_t voters)
{
    struct coordinated_txn *txn = module_new(s, txn_size(voters));
    txn->id = id;
    txn->phase = TWOPHASE_STARTING;
    txn->since_ms = s->now_ms;
    txn->count = voters;
    table_insert(s, &s->twophase->by_id, &txn->by_id, hash_txn);
    list_push_back(&s->twophase->all, &txn->link);
    return txn;
}

static uint64_t prepares_size(const struct coordinated_txn *txn)
{
    uint64_t bytes = 0;
    for (uint32_t i = 1; i < txn->count; i++) {
        bytes += txn->voters[i].prepare.size;
    }
    return bytes;
}

/* Each link between cells has one queue, and each tick copies all unanswered PREPAREs into it.
 * Without a limit, large ones would make all transactions miss their votes. */
bool coordinator_admit(struct service *s, struct coordinated_txn *txn, struct bytes principal)
{
    enum { SMALL_BYTES = 1024, SENT_BYTES = 4 * 1024 * 1024, SMALL_USER_BYTES = SENT_BYTES / 8 };
    struct shares *sent = &s->twophase->sent;
    const uint64_t bytes = prepares_size(txn);
    const bool is_small_user =
        share_amount(share_find(sent, &sent->whole, principal)) < SMALL_USER_BYTES;
    if (bytes <= (uint64_t)SMALL_BYTES * (txn->count - 1)) {
        return true;
    }
    if (sent->whole.amount >= (is_small_user ? 2 * SENT_BYTES : SENT_BYTES)) {
        return false;
    }
    txn->user = share_make(sent, &sent->whole, principal);
    share_add(txn->user, bytes);
    return true;
}

static void free_messages(struct service *s, struct coordinated_txn *txn)
{
    if (txn->user != NULL) {
        (void)share_subtract(&s->twophase->sent, txn->user, prepares_size(txn));
        txn->user = NULL;
    }
    owned_free(s, &txn->outline);
    for (uint32_t i = 0; i < txn->count; i++) {
        owned_free(s, &txn->voters[i].prepare);
        owned_free(s, &txn->voters[i].vote);
    }
}

void coordinator_remove(struct service *s, struct coordinated_txn *txn)
{
    if (txn->phase == TWOPHASE_WAITING) {
        conflicts_remove(s, txn);
    }
    free_messages(s, txn);
    table_remove(s, &s->twophase->by_id, &txn->by_id, hash_txn);
    list_remove(&txn->link);
    module_free(s, txn, txn_size(txn->count));
}

static bool is_aborting(const struct coordinated_txn *txn)
{
    return txn->abort_reason.pause != LEASE_PAUSE_NONE;
}

/* ------------------------------------------------- messages to participants */

/* Sends ABORT to each participant that has prepared the transaction.  Skips those in the bitmap
 * `participants`, because they will commit it.  `is_final` tells the receivers that the client
 * won't retry. */
static void release_voters(struct service *s, struct coordinated_txn *txn,
                           uint32_t participants, bool is_final)
{
    for (uint32_t i = 1; i < txn->count; i++) {
        struct voter *voter = &txn->voters[i];
        if (voter->reservation != 0 && (participants >> i & 1) == 0) {
            decisions_send_abort(s, txn, voter, is_final);
            voter->reservation = 0;
        }
    }
}

void coordinator_prepare(struct service *s, struct coordinated_txn *txn)
{
    txn->since_ms = txn->prepared ? txn->since_ms : s->now_ms;
    txn->prepared = true;
    for (uint32_t i = 1; i < txn->count; i++) {
        const struct voter *voter = &txn->voters[i];
        if (voter->vote.size == 0) {
            cells_send_encoded(s, voter->cell, keep_copy(s, owned_bytes(voter->prepare)));
        }
    }
}

/* ----------------------------------------------------------------- deciding */

static bool has_all_votes(const struct coordinated_txn *txn)
{
    uint32_t i = 0;
    while (i < txn->count && txn->voters[i].vote.size > 0) {
        i++;
    }
    return i == txn->count;
}

/* Computes the commit or abort decision from the votes of all cells.  A commit decision lists the
 * participants that write in the branch (`then` or `else`) to be executed. */
static void join_votes(struct service *s, struct coordinated_txn *txn,
                       struct twophase_decision *decision)
{
    struct twophase_vote votes[GROUP_CELLS_MAX];
    size_t size = 0;
    for (uint32_t i = 0; i < txn->count; i++) {
        const bool decoded = twophase_vote_decode(owned_bytes(txn->voters[i].vote), &votes[i]);
        /* Decoding can't fail.  count_vote() checked each participant's vote when it arrived, and
         * this cell produced the coordinator's vote itself. */
        assert(decoded);
        (void)decoded;
        size += txn->voters[i].vote.size;
    }
    size = size < TWOPHASE_RESULTS_MAX ? size : (size_t)TWOPHASE_RESULTS_MAX;
    struct writer w = writer_over(keep_bytes(s, size), size);
    decision->rc = twophase_join(&txn->layout, votes, &w);
    decision->results = bytes_of(w.data, w.size);
    txn->succeeded = lease_txn_result(decision->results).succeeded;
    for (uint32_t i = 1; i < txn->count && decision->rc == LEASE_OK; i++) {
        if ((txn->layout.writers[txn->succeeded] >> i & 1) != 0) {
            decision->participants[decision->count++] = (struct twophase_participant){
                .cell = txn->voters[i].cell, .reservation = txn->voters[i].reservation};
        }
    }
}

/* Queues the command that logs the decision (DECIDE), once all cells have voted or the transaction
 * must abort.  If the command queue is full, the next timer tick tries again. */
static void try_to_decide(struct service *s, struct coordinated_txn *txn)
{
    if (txn->phase != TWOPHASE_VOTING || !(is_aborting(txn) || has_all_votes(txn))) {
        return;
    }
    struct twophase_decision decision = {.rc = LEASE_PAUSED};
    /* Never commit after TWOPHASE_VOTE_MS, even if the timer fires late.  Participants rely on that
     * deadline; see twophase_voting_over(). */
    if (!is_aborting(txn) && s->now_ms - txn->since_ms < TWOPHASE_VOTE_MS) {
        join_votes(s, txn, &decision);
    }
    /* Refuse the transaction if the encoded decision, with the headers of the message and the
     * command that wrap it, wouldn't fit into a log entry.  That happens only in tests, which
     * configure small entries. */
    const size_t envelopes_size = 2 * twophase_message_size(&(struct twophase_message){0});
    if (twophase_decision_size(&decision) + envelopes_size > s->batch_bytes) {
        decision = (struct twophase_decision){.rc = LEASE_TOO_LARGE};
    }
    const size_t size = twophase_decision_size(&decision);
    struct writer w = writer_over(keep_bytes(s, size), size);
    twophase_decision_encode(&decision, &w);
    if (twophase_queue_step(
            s, &(struct twophase_message){.step = TWOPHASE_DECIDE,
                                          .id = txn->id,
                                          .reservation = txn->voters[0].reservation,
                                          .succeeded = txn->succeeded,
                                          .decision = bytes_of(w.data, w.size)})) {
        txn->phase = TWOPHASE_DECIDING;
    }
}

/* Aborts the transaction for this reason, and tells the participants at once.  Does nothing if the
 * transaction is already aborting, or if its decision is already queued for the log. */
static void abort_txn(struct service *s, struct coordinated_txn *txn, struct abort_reason why)
{
    if (txn->phase < TWOPHASE_DECIDING && !is_aborting(txn)) {
        txn->abort_reason = why;
        release_voters(s, txn, /* participants= */ 0, /* is_final= */ false);
        try_to_decide(s, txn);
    }
}

/* Aborts an orphan: a transaction that this cell has prepared as coordinator, but that isn't in
 * this master's memory, for example after a change of master.  An orphan must never commit.
 * Returns the in-memory entry that is created to log the abort. */
static struct coordinated_txn *abort_orphan(struct service *s,
                                            const struct lease_reservation *r)
{
    struct coordinated_txn *txn = coordinator_add(s, r->id, 1);
    txn->phase = TWOPHASE_VOTING;
    txn->voters[0].reservation = r->number;
    abort_txn(s, txn, (struct abort_reason){.pause = LEASE_PAUSE_RESERVED});
    return txn;
}

/* Records which client request is to be answered with the transaction's outcome.  If the request is
 * a retry, it replaces the earlier one, which is answered with SERVICE_UNKNOWN (outcome
 * unknown). */
static void set_requester(struct service *s, struct coordinated_txn *txn,
                          const struct pending *requester)
{
    if (requester->op == 0) {
        return;
    }
    if (txn->requester.op != 0) {
        reply_add(s, txn->requester.client, txn->requester.tag, txn->requester.op,
                  SERVICE_UNKNOWN);
    }
    txn->requester = *requester;
}

bool twophase_started(struct service *s, const struct pending *requester,
                      const struct lease_command *command, const struct lease_result *result)
{
    const bool is_open = result->rc == LEASE_WAITING && result->reservation != 0;
    const bool is_new = is_open && result->vote.size > 0;
    if (s->epoch == 0) {
        if (is_open && requester->op != 0) {
            reply_add(s, requester->client, requester->tag, requester->op,
                      is_new ? SERVICE_NOT_MASTER : SERVICE_UNKNOWN);
        }
        return is_open;
    }
    struct coordinated_txn *txn =
        coordinator_find(s, (struct twophase_id){.coordinator = s->cell_id,
                                                 .epoch = s->epoch,
                                                 .number = command->twophase.number});
    if (txn != NULL && !is_new) {
        release_voters(s, txn, /* participants= */ 0,
                       /* is_final= */ result->rc != LEASE_PAUSED);
        coordinator_remove(s, txn);
    }
    struct lease_reservation r;
    if (!is_open || !lease_reservation_next(s->state, result->reservation - 1, &r)) {
        return false;
    }
    txn = coordinator_find(s, r.id);
    txn = txn != NULL ? txn : abort_orphan(s, &r);
    set_requester(s, txn, requester);
    if (txn->phase == TWOPHASE_STARTING) {
        txn->phase = TWOPHASE_VOTING;
        txn->voters[0].reservation = r.number;
        owned_copy(s, &txn->voters[0].vote, result->vote);
        if (!txn->prepared && !is_aborting(txn)) {
            coordinator_prepare(s, txn);
        }
        try_to_decide(s, txn);
    }
    return true;
}

/* -------------------------------------------------------------------- votes */

/* Handles a message from a participant whose vote hasn't been counted yet.  Stores the vote.
 * Aborts the transaction instead if the participant can't prepare it now, or if the message shows
 * that the vote was lost. */
static void count_vote(struct service *s, struct coordinated_txn *txn, struct voter *voter,
                       const struct twophase_message *m)
{
    struct twophase_vote vote;
    voter->reservation = m->reservation;
    /* If a participant asks for the decision (TWOPHASE_ASK) before its vote has arrived, the vote
     * was lost.  A lost or malformed vote aborts the transaction. */
    if (m->step == TWOPHASE_ASK || !twophase_vote_decode(m->vote, &vote) ||
        (vote.rc == LEASE_OK && m->reservation == 0)) {
        abort_txn(s, txn, (struct abort_reason){.pause = LEASE_PAUSE_RESERVED});
    } else if (vote.rc == LEASE_MOVED) {
        cells_follow(s, &vote);
        abort_txn(s, txn, (struct abort_reason){.pause = LEASE_PAUSE_MOVING});
    } else if (vote.rc == LEASE_PAUSED) {
        const bool is_lasting = vote.outcome == SERVICE_LOW_SPACE ||
                                vote.outcome == SERVICE_LOW_MEMORY ||
                                vote.outcome == SERVICE_NOT_POSSIBLE;
        const bool is_known = vote.pause != LEASE_PAUSE_NONE && vote.pause <= LEASE_PAUSE_LAST;
        abort_txn(
            s, txn,
            (struct abort_reason){
                .pause = is_known ? (enum lease_pause)vote.pause : LEASE_PAUSE_UNDECIDED,
                .outcome = is_lasting ? (enum service_outcome)vote.outcome : SERVICE_DONE,
                .cell = m->from});
    } else {
        owned_copy(s, &voter->vote, m->vote);
        try_to_decide(s, txn);
    }
}

/* ------------------------------------------------------------------ answers */

void coordinator_receive(struct service *s, const struct twophase_message *m)
{
    if (m->id.coordinator == s->cell_id && m->id.epoch > s->epoch) {
        /* A later master started this transaction, so this replica is deposed and must not
         * answer. */
        return;
    }
    struct coordinated_txn *txn = coordinator_find(s, m->id);
    struct voter *voter = NULL;
    for (uint32_t i = 1; txn != NULL && i < txn->count; i++) {
        voter = txn->voters[i].cell == m->from ? &txn->voters[i] : voter;
    }
    if (m->step == TWOPHASE_DONE) {
        if (voter != NULL && txn->phase == TWOPHASE_COMMITTED &&
            voter->reservation == m->reservation) {
            decisions_done(s, txn, voter);
        }
    } else if (voter == NULL || is_aborting(txn) || txn->phase == TWOPHASE_COMMITTED) {
        decisions_answer(s, m);
    } else if (voter->vote.size == 0) {
        count_vote(s, txn, voter, m);
    }
}

static void answer_client(struct service *s, const struct coordinated_txn *txn,
                          const struct lease_at *at, const struct lease_result *result)
{
    const struct pending *requester = &txn->requester;
    if (result->rc == LEASE_PAUSED && txn->abort_reason.outcome != SERVICE_DONE) {
        struct service_reply *refusal = reply_add(s, requester->client, requester->tag,
                                                  requester->op, txn->abort_reason.outcome);
        if (refusal->outcome == SERVICE_NOT_POSSIBLE) {
            refusal->members_rc = PAXOS_OLD_LEVEL;
        }
        return;
    }
    struct service_reply *reply = commands_answer(s, requester, at, result);
    if (result->rc != LEASE_PAUSED) {
        reply->txn_body = txn->outline.size > 0 ? keep_copy(s, owned_bytes(txn->outline))
                                                : lease_empty_txn_body();
        reply->results = keep_copy(s, result->results);
        explain_limit(s, /* command= */ NULL, reply);
        return;
    }
    precedence_refuse(s, txn->rank.key,
                      is_aborting(txn) ? txn->abort_reason.pause : LEASE_PAUSE_RESERVED, reply);
    if (txn->abort_reason.pause == LEASE_PAUSE_SILENT) {
        cells_explain(s, txn->abort_reason.cell, reply);
    }
}

void coordinator_decided(struct service *s, const struct lease_at *at,
                         const struct twophase_message *m, const struct lease_result *result)
{
    struct coordinated_txn *txn = coordinator_find(s, m->id);
    if (txn == NULL || txn->phase != TWOPHASE_DECIDING) {
        return;
    }
    if (txn->requester.op != 0) {
        answer_client(s, txn, at, result);
        txn->requester.op = 0;
    }
    const bool is_final = result->rc != LEASE_PAUSED;
    if (is_final) {
        precedence_served(s, txn->rank.key);
    }
    struct lease_decision decision;
    const bool has_participants = lease_decision_find(s->state, m->id, &decision);
    release_voters(s, txn, has_participants ? txn->layout.writers[txn->succeeded] : 0,
                   is_final);
    if (!has_participants) {
        coordinator_remove(s, txn);
        return;
    }
    free_messages(s, txn);
    txn->phase = TWOPHASE_COMMITTED;
    txn->since_ms = s->now_ms;
    decisions_deliver(s, txn);
}

/* --------------------------------------------------------------------- time */

void coordinator_give_up_on(struct service *s, uint64_t cell)
{
    struct list *all = &s->twophase->all;
    for (struct list *at = all->next; at != all; at = at->next) {
        struct coordinated_txn *txn = LIST_ELEMENT(at, struct coordinated_txn, link);
        for (uint32_t i = 1; i < txn->count; i++) {
            if (txn->voters[i].cell == cell && txn->voters[i].vote.size == 0) {
                abort_txn(s, txn,
                          (struct abort_reason){.pause = LEASE_PAUSE_SILENT, .cell = cell});
            }
        }
    }
}

/* Aborts a transaction whose votes haven't all arrived in time.  The first cell that hasn't
 * voted is regarded as down until it answers again. */
static void time_out(struct service *s, struct coordinated_txn *txn)
{
    for (uint32_t i = 1; i < txn->count && txn->prepared && !is_aborting(txn); i++) {
        const uint64_t cell = txn->voters[i].cell;
        if (txn->voters[i].vote.size == 0) {
            cells_failed(s, cell, /* refuses= */ false,
                         "it didn't vote in time; it may be down or waiting for a client's "
                         "cache; see `lockctl group show`");
            abort_txn(s, txn, (struct abort_reason){.pause = LEASE_PAUSE_SILENT, .cell = cell});
        }
    }
    abort_txn(s, txn, (struct abort_reason){.pause = LEASE_PAUSE_UNDECIDED});
    if (txn->phase == TWOPHASE_STARTING) {
        /* The command that prepares the transaction in this cell hasn't been applied yet.  If it is
         * applied later, abort_orphan() aborts the transaction then. */
        coordinator_remove(s, txn);
    }
}

static void tick_txn(struct service *s, struct coordinated_txn *txn)
{
    const uint64_t age_ms = s->now_ms - txn->since_ms;
    try_to_decide(s, txn);
    if (txn->phase == TWOPHASE_WAITING || txn->phase == TWOPHASE_DECIDING ||
        age_ms < TWOPHASE_TICK_MS) {
        return;
    }
    /* The client may have to wait long, because a participant is down or is invalidating its
     * clients' caches.  Report the request as blocked, so that the server keeps reading further
     * requests from the client's connection. */
    if (txn->requester.op != 0) {
        reply_is_held(s, txn->requester.client, txn->requester.tag);
    }
    if (txn->phase == TWOPHASE_COMMITTED) {
        decisions_deliver(s, txn);
    } else if (age_ms >= TWOPHASE_VOTE_MS) {
        time_out(s, txn);
    } else if (txn->prepared && !is_aborting(txn)) {
        coordinator_prepare(s, txn);
    }
}

void coordinator_tick(struct service *s)
{
    struct list *all = &s->twophase->all;
    for (struct list *at = all->next, *next; at != all; at = next) {
        next = at->next;
        tick_txn(s, LIST_ELEMENT(at, struct coordinated_txn, link));
    }
    decisions_flush(s);
}

/* --------------------------------------------------------------- mastership */

void coordinator_begin(struct service *s)
{
    struct lease_reservation r = {.number = 0};
    while (lease_reservation_next(s->state, r.number, &r)) {
        if (r.is_coordinator) {
            abort_orphan(s, &r);
        }
    }
    decisions_begin(s);
}

void coordinator_lost(struct service *s)
{
    struct twophase *all = s->twophase;
    while (!list_empty(&all->all)) {
        struct coordinated_txn *txn = LIST_ELEMENT(all->all.next, struct coordinated_txn, link);
        const bool may_commit = txn->phase == TWOPHASE_DECIDING && !is_aborting(txn);
        if (txn->requester.op != 0) {
            reply_add(s, txn->requester.client, txn->requester.tag, txn->requester.op,
                      may_commit ? SERVICE_UNKNOWN : SERVICE_NOT_MASTER);
        }
        coordinator_remove(s, txn);
    }
    all->forgotten_count = 0;
}
