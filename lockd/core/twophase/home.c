/* SPDX-License-Identifier: Apache-2.0
 *
 * home.c -- the home of a span: collects the votes, decides, and answers the client.
 *
 * A span commits only if this file queues its DECIDE, in the mastership that has numbered it.
 * The span is in memory from before its first PREPARE until that DECIDE is applied.  So a span
 * of this or an earlier mastership that is neither in memory nor has a decision will never
 * commit, whatever else is on its way into the log.  That is why an abort can be reported
 * before it is logged, and why even a deposed master answers correctly.
 */
#include "lockd/core/twophase/internal.h"

#include "lockd/core/cache/caches.h"
#include "lockd/core/commands.h"
#include "lockd/core/exceeded.h"
#include "lockd/core/txn.h"

#include "paxos/base/pure.h"

/* -------------------------------------------------------------------- table */

static struct home_span *span_of(const struct hash_link *link)
{
    return link == NULL ? NULL : HASH_ELEMENT(link, struct home_span, by_id);
}

static uint64_t hash_span(const void *s, const struct hash_link *link)
{
    return table_hash_pair(s, span_of(link)->id.epoch, span_of(link)->id.number);
}

static bool has_id(const struct hash_link *link, const void *id)
{
    return span_id_equal(span_of(link)->id, *(const struct span_id *)id);
}

static struct home_span *find_span(const struct service *s, struct span_id id)
{
    return span_of(hash_table_find(&s->spans->by_id, table_hash_pair(s, id.epoch, id.number),
                                   has_id, &id));
}

static size_t span_size(uint32_t voters)
{
    return sizeof(struct home_span) + voters * sizeof(struct voter);
}

struct home_span *home_add(struct service *s, struct span_id id, uint32_t voters)
{
    struct home_span *span = part_new(s, span_size(voters));
    span->id = id;
    span->phase = SPAN_OPENING;
    span->since_ms = s->now_ms;
    span->count = voters;
    table_insert(s, &s->spans->by_id, &span->by_id, hash_span);
    list_push_back(&s->spans->all, &span->at);
    return span;
}

static void free_messages(struct service *s, struct home_span *span)
{
    owned_free(s, &span->outline);
    for (uint32_t i = 0; i < span->count; i++) {
        owned_free(s, &span->voters[i].prepare);
        owned_free(s, &span->voters[i].vote);
    }
}

void home_remove(struct service *s, struct home_span *span)
{
    free_messages(s, span);
    table_remove(s, &s->spans->by_id, &span->by_id, hash_span);
    list_remove(&span->at);
    part_free(s, span, span_size(span->count));
}

static bool is_doomed(const struct home_span *span)
{
    return span->doom.pause != LEASE_PAUSE_NONE;
}

/* ------------------------------------------------------------------- orders */

/* Ends the reservations of the participants that are not in the set `parties`. */
static void release_voters(struct service *s, struct home_span *span, uint32_t parties,
                           bool is_final)
{
    for (uint32_t i = 1; i < span->count; i++) {
        struct voter *voter = &span->voters[i];
        if (voter->reservation != 0 && (parties >> i & 1) == 0) {
            decisions_send_order(s, span, voter, SPAN_ABORT, is_final);
            voter->reservation = 0;
        }
    }
}

void home_prepare(struct service *s, struct home_span *span)
{
    span->since_ms = span->prepared ? span->since_ms : s->now_ms;
    span->prepared = true;
    for (uint32_t i = 1; i < span->count; i++) {
        const struct voter *voter = &span->voters[i];
        if (voter->vote.size == 0) {
            cells_send_encoded(s, voter->cell, keep_copy(s, owned_bytes(voter->prepare)));
        }
    }
}

/* ----------------------------------------------------------------- deciding */

static bool has_all_votes(const struct home_span *span)
{
    uint32_t i = 0;
    while (i < span->count && span->voters[i].vote.size > 0) {
        i++;
    }
    return i == span->count;
}

static void join_votes(struct service *s, struct home_span *span,
                       struct span_decision *decision)
{
    struct span_vote votes[GROUP_CELLS_MAX];
    size_t size = 0;
    for (uint32_t i = 0; i < span->count; i++) {
        const bool decoded = span_vote_decode(owned_bytes(span->voters[i].vote), &votes[i]);
        assert(decoded); /* It was checked when it arrived. */
        (void)decoded;
        size += span->voters[i].vote.size;
    }
    size = size < SPAN_RESULTS_MAX ? size : (size_t)SPAN_RESULTS_MAX;
    struct writer w = writer_over(keep_bytes(s, size), size);
    decision->rc = span_join(&span->layout, votes, &w);
    decision->results = bytes_of(w.data, w.size);
    span->succeeded = lease_txn_result(decision->results).succeeded;
    for (uint32_t i = 1; i < span->count && decision->rc == LEASE_OK; i++) {
        if ((span->layout.writers[span->succeeded] >> i & 1) != 0) {
            decision->parties[decision->count++] = (struct span_party){
                .cell = span->voters[i].cell, .reservation = span->voters[i].reservation};
        }
    }
}

/* Queues DECIDE if the span is ready for it.  If the queue is full, the next tick does. */
static void try_to_decide(struct service *s, struct home_span *span)
{
    if (span->phase != SPAN_OPEN || !(is_doomed(span) || has_all_votes(span))) {
        return;
    }
    struct span_decision decision = {.rc = LEASE_PAUSED};
    if (!is_doomed(span)) {
        join_votes(s, span, &decision);
    }
    /* Entries are smaller than the limits of a transaction only in tests. */
    if (span_decision_size(&decision) + 2 * span_message_size(&(struct span_message){0}) >
        s->batch_bytes) {
        decision = (struct span_decision){.rc = LEASE_TOO_LARGE};
    }
    const size_t size = span_decision_size(&decision);
    struct writer w = writer_over(keep_bytes(s, size), size);
    span_decision_encode(&decision, &w);
    if (span_queue_step(s, &(struct span_message){.step = SPAN_DECIDE,
                                                  .id = span->id,
                                                  .reservation = span->voters[0].reservation,
                                                  .succeeded = span->succeeded,
                                                  .data = bytes_of(w.data, w.size)})) {
        span->phase = SPAN_DECIDING;
    }
}

/* Aborts the span, unless its DECIDE is queued. */
static void doom(struct service *s, struct home_span *span, struct span_doom why)
{
    if (span->phase < SPAN_DECIDING && !is_doomed(span)) {
        span->doom = why;
        release_voters(s, span, /* parties= */ 0, /* is_final= */ false);
        try_to_decide(s, span);
    }
}

/* A reservation that no span in memory drives can only be aborted. */
static struct home_span *adopt(struct service *s, const struct lease_reservation *r)
{
    struct home_span *span = home_add(s, r->id, 1);
    span->phase = SPAN_OPEN;
    span->voters[0].reservation = r->number;
    doom(s, span, (struct span_doom){.pause = LEASE_PAUSE_RESERVED});
    return span;
}

/* A retry takes the place of the request before it. */
static void set_asker(struct service *s, struct home_span *span, const struct pending *asker)
{
    if (asker->op == 0) {
        return;
    }
    if (span->asker.op != 0) {
        reply_add(s, span->asker.client, span->asker.tag, span->asker.op, SERVICE_UNKNOWN);
    }
    span->asker = *asker;
}

bool spans_opened(struct service *s, const struct pending *asker,
                  const struct lease_command *command, const struct lease_result *result)
{
    const bool is_open = result->rc == LEASE_WAITING && result->token != 0;
    const bool is_new = is_open && result->results.size > 0;
    if (s->epoch == 0) {
        if (is_open && asker->op != 0) {
            reply_add(s, asker->client, asker->tag, asker->op,
                      is_new ? SERVICE_NOT_MASTER : SERVICE_UNKNOWN);
        }
        return is_open;
    }
    struct home_span *span = find_span(
        s, (struct span_id){.home = s->cell_id, .epoch = s->epoch, .number = command->subject});
    if (span != NULL && !is_new) {
        release_voters(s, span, /* parties= */ 0, /* is_final= */ result->rc != LEASE_PAUSED);
        home_remove(s, span);
    }
    struct lease_reservation r;
    if (!is_open || !lease_reservation_next(s->state, result->token - 1, &r)) {
        return false;
    }
    span = find_span(s, r.id);
    span = span != NULL ? span : adopt(s, &r);
    set_asker(s, span, asker);
    if (span->phase == SPAN_OPENING) {
        span->phase = SPAN_OPEN;
        span->voters[0].reservation = r.number;
        owned_copy(s, &span->voters[0].vote, result->results);
        if (!span->prepared && !is_doomed(span)) {
            home_prepare(s, span);
        }
        try_to_decide(s, span);
    }
    return true;
}

/* -------------------------------------------------------------------- votes */

static void count_vote(struct service *s, struct home_span *span, struct voter *voter,
                       const struct span_message *m)
{
    struct span_vote vote;
    voter->reservation = m->reservation;
    if (m->step == SPAN_ASK || !span_vote_decode(m->data, &vote) ||
        (vote.rc == LEASE_OK && m->reservation == 0)) { /* The vote is lost. */
        doom(s, span, (struct span_doom){.pause = LEASE_PAUSE_RESERVED});
    } else if (vote.rc == LEASE_MOVED) {
        cells_follow(s, &vote);
        doom(s, span, (struct span_doom){.pause = LEASE_PAUSE_MOVING});
    } else if (vote.rc == LEASE_PAUSED) {
        const bool is_short =
            vote.outcome == SERVICE_LOW_SPACE || vote.outcome == SERVICE_LOW_MEMORY;
        const bool is_known = vote.pause != LEASE_PAUSE_NONE && vote.pause <= LEASE_PAUSE_LAST;
        doom(s, span,
             (struct span_doom){
                 .pause = is_known ? (enum lease_pause)vote.pause : LEASE_PAUSE_UNDECIDED,
                 .outcome = is_short ? (enum service_outcome)vote.outcome : SERVICE_DONE,
                 .cell = m->from});
    } else {
        owned_copy(s, &voter->vote, m->data);
        try_to_decide(s, span);
    }
}

/* ------------------------------------------------------------------ answers */

void home_receive(struct service *s, const struct span_message *m)
{
    if (m->id.home == s->cell_id && m->id.epoch > s->epoch) {
        return; /* This replica is deposed, and can't know the span. */
    }
    struct home_span *span = find_span(s, m->id);
    struct voter *voter = NULL;
    for (uint32_t i = 1; span != NULL && i < span->count; i++) {
        voter = span->voters[i].cell == m->from ? &span->voters[i] : voter;
    }
    if (m->step == SPAN_DONE) {
        if (voter != NULL && span->phase == SPAN_COMMITTED &&
            voter->reservation == m->reservation) {
            decisions_done(s, span, voter);
        }
    } else if (voter == NULL || is_doomed(span) || span->phase == SPAN_COMMITTED) {
        decisions_answer(s, m);
    } else if (voter->vote.size == 0) {
        count_vote(s, span, voter, m);
    }
}

static void answer_client(struct service *s, const struct home_span *span,
                          const struct lease_at *at, const struct lease_result *result)
{
    const struct pending *asker = &span->asker;
    if (result->rc == LEASE_PAUSED && span->doom.outcome != SERVICE_DONE) {
        reply_add(s, asker->client, asker->tag, asker->op, span->doom.outcome);
        return;
    }
    struct service_reply *reply = commands_answer(s, asker, at, result);
    if (result->rc != LEASE_PAUSED) {
        reply->parts = span->outline.size > 0 ? keep_copy(s, owned_bytes(span->outline))
                                              : lease_no_parts();
        reply->results = keep_copy(s, result->results);
        exceeded_by_command(s, /* command= */ NULL, reply);
        return;
    }
    precedence_refuse(s, span->rank.key,
                      is_doomed(span) ? span->doom.pause : LEASE_PAUSE_RESERVED, reply);
    if (span->doom.pause == LEASE_PAUSE_SILENT) {
        cells_explain(s, span->doom.cell, reply);
    }
}

void home_decided(struct service *s, const struct lease_at *at, const struct span_message *m,
                  const struct lease_result *result)
{
    struct home_span *span = find_span(s, m->id);
    if (span == NULL || span->phase != SPAN_DECIDING) {
        return;
    }
    if (span->asker.op != 0) {
        answer_client(s, span, at, result);
        span->asker.op = 0;
    }
    const bool is_final = result->rc != LEASE_PAUSED;
    if (is_final) {
        precedence_served(s, span->rank.key);
    }
    struct lease_decision decision;
    const bool has_parties = lease_decision_find(s->state, m->id, &decision);
    release_voters(s, span, has_parties ? span->layout.writers[span->succeeded] : 0, is_final);
    if (!has_parties) {
        home_remove(s, span);
        return;
    }
    free_messages(s, span);
    span->phase = SPAN_COMMITTED;
    span->since_ms = s->now_ms;
    decisions_deliver(s, span);
}

/* --------------------------------------------------------------------- time */

void home_give_up_on(struct service *s, uint64_t cell)
{
    struct list *all = &s->spans->all;
    for (struct list *at = all->next; at != all; at = at->next) {
        struct home_span *span = LIST_ELEMENT(at, struct home_span, at);
        for (uint32_t i = 1; i < span->count; i++) {
            if (span->voters[i].cell == cell && span->voters[i].vote.size == 0) {
                doom(s, span, (struct span_doom){.pause = LEASE_PAUSE_SILENT, .cell = cell});
            }
        }
    }
}

static void time_out(struct service *s, struct home_span *span)
{
    for (uint32_t i = 1; i < span->count && span->prepared && !is_doomed(span); i++) {
        const uint64_t cell = span->voters[i].cell;
        if (span->voters[i].vote.size == 0) {
            cells_failed(s, cell, /* refuses= */ false,
                         "it hasn't answered in time, or waits for a client's cache; see "
                         "`lockctl group show`");
            doom(s, span, (struct span_doom){.pause = LEASE_PAUSE_SILENT, .cell = cell});
        }
    }
    doom(s, span, (struct span_doom){.pause = LEASE_PAUSE_UNDECIDED});
    if (span->phase == SPAN_OPENING) {
        home_remove(s, span); /* If its command is still applied, adopt() aborts it. */
    }
}

static void tick_span(struct service *s, struct home_span *span)
{
    const uint64_t age_ms = s->now_ms - span->since_ms;
    try_to_decide(s, span);
    if (span->phase == SPAN_DECIDING || age_ms < SPAN_TICK_MS) {
        return;
    }
    if (span->asker.op != 0) { /* Another cell may be down, or wait for its caches. */
        caches_note_held(s, &span->asker);
    }
    if (span->phase == SPAN_COMMITTED) {
        decisions_deliver(s, span);
    } else if (age_ms >= SPAN_VOTE_MS) {
        time_out(s, span);
    } else if (span->prepared && !is_doomed(span)) {
        home_prepare(s, span);
    }
}

void home_tick(struct service *s)
{
    struct list *all = &s->spans->all;
    for (struct list *at = all->next, *next; at != all; at = next) {
        next = at->next;
        tick_span(s, LIST_ELEMENT(at, struct home_span, at));
    }
    decisions_flush(s);
}

/* --------------------------------------------------------------- mastership */

void home_begin(struct service *s)
{
    struct lease_reservation r = {.number = 0};
    while (lease_reservation_next(s->state, r.number, &r)) {
        if (r.at_home) {
            adopt(s, &r);
        }
    }
    decisions_begin(s);
}

void home_lost(struct service *s)
{
    struct spans *all = s->spans;
    while (!list_empty(&all->all)) {
        struct home_span *span = LIST_ELEMENT(all->all.next, struct home_span, at);
        const bool may_commit = span->phase == SPAN_DECIDING && !is_doomed(span);
        if (span->asker.op != 0) {
            reply_add(s, span->asker.client, span->asker.tag, span->asker.op,
                      may_commit ? SERVICE_UNKNOWN : SERVICE_NOT_MASTER);
        }
        home_remove(s, span);
    }
    all->forgotten_count = 0;
}
