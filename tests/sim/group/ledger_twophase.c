/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks each cross-cell transaction from its first reservation to the end of its decision.
 *
 * A share that a decision names must be executed when its reservation ends, and no other share
 * may change anything.  There are two exceptions.  A lost cell loses its shares, and the
 * decisions of a lost coordinator count only if its backup has them.
 */
#include "tests/sim/group/txns.h"

enum {
    SHARE_NODES_MAX = TXN_TESTS_MAX + 4 * TXN_STEPS_MAX,
    POLL_US = 100000,
    /* While all cells and links work, no reservation or decision may last this long. */
    AGE_US_MAX = 4000000,
};

/* One cell's share of a cross-cell transaction, which the cell has reserved. */
struct share {
    struct share *next;      /* The next share of the same transaction. */
    struct share *next_live; /* The next share in the list of current reservations. */
    struct cross_txn *cross_txn;
    struct cell *cell;
    uint64_t cell_id, number;
    uint64_t since_us;
    uint32_t tops;
    const struct node *nodes[SHARE_NODES_MAX];
    uint32_t nodes_count;
    /* The results in a participant's vote, indexed by `succeeded`; owned. */
    struct bytes results[2];
    bool live, lost;
    bool due; /* The decision to commit names this share, so it must be executed. */
    bool seen;
    bool late; /* It was reserved after a release of one of the transaction's locks. */
};

struct cross_txn {
    struct cross_txn *earlier;
    struct twophase_id id;
    struct txn *txn; /* NULL until a share has revealed the call's id. */
    struct share *shares;
    uint64_t since_us;
    const struct cell *coordinator; /* NULL until the transaction is committed. */
    uint64_t decided_us, decided_slot;
    bool decision_lost; /* The decision was lost with the coordinator. */
    bool released;      /* A client has released a lock whose name the transaction reserves. */
};

struct twophase {
    struct cross_txn *latest;
    struct share *live;
    uint64_t healthy_us; /* Since when all cells and links have been working. */
};

static struct cross_txn *cross_txn_of(struct twophase *all, struct twophase_id id,
                                      uint64_t now_us)
{
    struct cross_txn *s = all->latest;
    while (s != NULL && !twophase_id_equal(s->id, id)) {
        s = s->earlier;
    }
    if (s == NULL) {
        s = sim_allocate(sizeof *s);
        *s = (struct cross_txn){.earlier = all->latest, .id = id, .since_us = now_us};
        all->latest = s;
    }
    return s;
}

_Noreturn static void fail_twophase(struct group *g, const struct cross_txn *s,
                                    const char *check, const char *what)
{
    world_fail(&g->world, check,
               "transaction %" PRIx64 ".%" PRIu64 ".%" PRIu64 " of call %" PRIu64 " %s",
               s->id.coordinator, s->id.epoch, s->id.number,
               s->txn == NULL ? 0 : s->txn->op->id, what);
}

/* ------------------------------------------------------------ reservations */

static void add_name(struct share *share, struct bytes path)
{
    struct group *g = share->cell->group;
    if (path.size == 0) {
        return;
    }
    const struct node *n =
        ledger_node(g, path.data[path.size - 1] == '.' ? group_top(path) : path);
    share->tops |= ledger_top_bit(g, n);
    /* A name that ends with a dot only carries the call's id. */
    if (path.data[path.size - 1] != '.') {
        assert(share->nodes_count < SHARE_NODES_MAX);
        share->nodes[share->nodes_count++] = n;
    }
}

static void add_names(struct share *share, struct bytes body)
{
    const struct lease_command command = {.type = LEASE_CMD_TXN, .txn_body = body};
    struct lease_txn_reader rest = lease_txn_reader_of(&command);
    for (uint32_t i = 0; i < rest.conditions; i++) {
        struct lease_condition condition;
        lease_next_condition(&rest, &condition);
        add_name(share, lease_condition_path(&condition));
    }
    for (uint32_t i = 0; i < rest.then + rest.otherwise; i++) {
        struct lease_command step;
        lease_next_operation(&rest, &step);
        add_name(share, step.path);
        add_name(share, step.guard.path);
    }
}

static struct bytes copy_of(struct bytes bytes)
{
    return bytes_of(memcpy(sim_allocate(bytes.size), bytes.data, bytes.size), bytes.size);
}

static struct share *add_share(const struct applied *a, const struct lease_reservation *r)
{
    struct cell *c = a->cell;
    struct twophase_vote vote;
    struct group *g = c->group;
    struct twophase *all = g->ledger->twophase;
    struct cross_txn *s = cross_txn_of(all, r->id, g->world.now_us);
    struct share *share = sim_allocate(sizeof *share);
    *share = (struct share){.next = s->shares,
                            .next_live = all->live,
                            .cross_txn = s,
                            .cell = c,
                            .cell_id = c->id,
                            .number = r->number,
                            .since_us = g->world.now_us,
                            .live = true,
                            .late = s->released};
    s->shares = all->live = share;
    s->txn = s->txn != NULL ? s->txn : txn_of_body(g, r->share);
    add_names(share, r->share);
    if (!r->is_coordinator && twophase_vote_decode(a->result->vote, &vote)) {
        share->results[false] = copy_of(vote.otherwise.results);
        share->results[true] = copy_of(vote.then.results);
    }
    sometimes_if(s->coordinator != NULL, twophase_prepared_again);
    world_trace(&g->world, WORLD_ITSELF, "ledger",
                "%s reserves %" PRIu64 " for twophase %" PRIu64 ".%" PRIu64 " of call %" PRIu64,
                c->name, r->number, s->id.epoch, s->id.number,
                s->txn == NULL ? 0 : s->txn->op->id);
    return share;
}

static void find_reservations(const struct applied *a)
{
    const struct cell *c = a->cell;
    struct lease_reservation r = {.number = 0};
    while (lease_reservation_next(c->state, r.number, &r)) {
        struct share *share = c->group->ledger->twophase->live;
        while (share != NULL && (share->cell != c || share->number != r.number)) {
            share = share->next_live;
        }
        (share != NULL ? share : add_share(a, &r))->seen = true;
    }
}

/* Checks that a participant's results at the commit equal those in its vote, except for
 * revisions, and for ephemeral children that have gone since. */
static void check_prediction(const struct applied *a, const struct share *share)
{
    if (a->step->step != TWOPHASE_COMMIT) {
        return;
    }
    struct lease_txn_result done = lease_txn_result(a->result->results);
    struct lease_txn_result voted = lease_txn_result(share->results[done.succeeded]);
    bool same = done.count == voted.count && voted.refused == LEASE_SECTION_NONE;
    for (uint32_t i = 0; same && i < done.count; i++) {
        struct lease_op_result did, told;
        lease_next_result(&done, &did);
        lease_next_result(&voted, &told);
        const struct lease_stat *x = &did.stat, *y = &told.stat;
        const bool lost_lock = group_has_orders(a->cell->group) && x->children + 1 == y->children;
        same = did.created == told.created && bytes_equal(did.content, told.content) &&
               x->kind == y->kind && x->instance == y->instance && x->size == y->size &&
               x->content_generation == y->content_generation && x->checksum == y->checksum &&
               x->lock_generation == y->lock_generation &&
               (x->children == y->children || lost_lock) &&
               x->acl_generation == y->acl_generation && x->ephemeral == y->ephemeral &&
               x->modified_wall_ms == y->modified_wall_ms &&
               (y->revision == 0 || y->revision == x->revision);
    }
    if (!same) {
        fail_twophase(a->cell->group, share->cross_txn, "atomic",
                      "has different results than its vote had");
    }
}

static void end_share(const struct applied *a, const struct share *share)
{
    const struct cross_txn *s = share->cross_txn;
    const bool aborts = a->step == NULL || a->step->step == TWOPHASE_ABORT;
    sometimes_if(s->coordinator == NULL && share->cell_id != s->id.coordinator,
                 twophase_aborted);
    if (!share->due) {
        return;
    }
    if (aborts && !s->decision_lost) {
        fail_twophase(a->cell->group, s, "atomic", "is committed, but a cell aborts it");
    }
    if (aborts) {
        txn_drop(s->txn, share->tops);
    } else {
        sometimes_if(s->coordinator->id != s->id.coordinator, twophase_committed_by_restored);
        sometimes_if(s->txn->op->user->process != s->txn->process, twophase_outlives_client);
        a->cell->group->ledger->voted_us = share->since_us;
        txn_take_effect(a, s->txn, share->tops);
        check_prediction(a, share);
    }
}

/* Ends the shares whose reservations the cell no longer has.  `a` is NULL if the cell is
 * lost. */
static void end_shares(const struct cell *c, const struct applied *a)
{
    for (struct share **at = &c->group->ledger->twophase->live; *at != NULL;) {
        struct share *share = *at;
        if (share->cell != c || share->seen) {
            share->seen = false;
            at = &share->next_live;
            continue;
        }
        *at = share->next_live;
        share->live = false;
        share->lost = a == NULL;
        if (a != NULL) {
            end_share(a, share);
        } else if (share->due) {
            txn_drop(share->cross_txn->txn, share->tops);
        }
    }
}

static bool has_node(const struct share *share, const struct node *n)
{
    bool found = false;
    for (uint32_t i = 0; i < share->nodes_count; i++) {
        found |= share->nodes[i] == n;
    }
    return found;
}

bool shares_reserve_since(const struct group *g, const struct node *n, uint64_t since_us)
{
    bool found = false;
    for (const struct share *s = g->ledger->twophase->live; s != NULL; s = s->next_live) {
        found |= s->since_us >= since_us && has_node(s, n);
    }
    return found;
}

bool shares_reserve(const struct group *g, const struct node *n)
{
    return shares_reserve_since(g, n, /* since_us= */ 0);
}

void shares_released(const struct group *g, const struct node *n)
{
    for (const struct share *s = g->ledger->twophase->live; s != NULL; s = s->next_live) {
        s->cross_txn->released |= has_node(s, n);
    }
}

/* --------------------------------------------------------------- decisions */

static struct share *share_of(struct group *g, const struct cross_txn *s,
                              struct twophase_participant participant)
{
    struct share *share = s->shares;
    while (share != NULL &&
           (share->cell_id != participant.cell || share->number != participant.reservation)) {
        share = share->next;
    }
    if (share == NULL || !(share->live || share->lost)) {
        fail_twophase(g, s, "atomic", "is committed without a reservation in one of its cells");
    }
    return share;
}

/* Returns the mask of the top-level names in the transaction's reserved shares or, with `lost`,
 * in the shares that were lost with their cells. */
static uint32_t tops_of(const struct cross_txn *s, bool lost)
{
    uint32_t tops = 0;
    for (const struct share *share = s->shares; share != NULL; share = share->next) {
        tops |= (lost ? share->lost : share->live) ? share->tops : 0;
    }
    return tops;
}

static void commit(const struct applied *a, struct cross_txn *s, struct bytes results)
{
    struct group *g = a->cell->group;
    struct lease_decision kept = {.count = 0};
    const uint32_t lost_tops = tops_of(s, /* lost= */ true);
    uint32_t due_tops = 0;
    if (s->txn == NULL || (tops_of(s, /* lost= */ false) | lost_tops) != s->txn->tops) {
        fail_twophase(g, s, "atomic", "is committed while one of its names isn't reserved");
    }
    (void)lease_decision_find(a->cell->state, s->id, &kept);
    for (uint32_t i = 0; i <= kept.count; i++) {
        const struct twophase_participant coordinator = {a->cell->id, a->step->reservation};
        struct share *share =
            share_of(g, s, i < kept.count ? kept.participants[i] : coordinator);
        if (share->late) {
            fail_twophase(g, s, "atomic", "is committed with a vote that followed a release");
        }
        share->due = true;
        due_tops |= share->tops;
    }
    s->coordinator = a->cell;
    s->decided_us = g->world.now_us;
    s->decided_slot = a->at->slot;
    s->txn->lost_tops = lost_tops;
    txn_judge(s->txn, &(struct txn_outcome){LEASE_OK, results, s->since_us});
    if ((s->txn->written_tops & ~due_tops) != 0) {
        fail_twophase(g, s, "atomic", "has a decision that lacks a cell in which it writes");
    }
    txn_drop(s->txn, lost_tops);
    sometimes(twophase_committed);
    sometimes_if(kept.count >= 2, twophase_of_three);
    sometimes_if(!s->txn->succeeded, twophase_executes_else);
    sometimes_if(s->txn->audits, twophase_audits);
    sometimes_if(s->txn->op->seat == NULL, twophase_without_session);
    sometimes_if(a->cell->report.seal != 0, twophase_while_sealed);
    sometimes_if(replica_master(&a->cell->world) == NULL, twophase_decided_in_failover);
}

/* Checks a refused transaction against the model: its votes must all have been true at one
 * time, just like the votes of a committed transaction. */
static void refuse(struct cross_txn *s, const struct twophase_decision *decision)
{
    if (s->txn != NULL && decision->results.size > 0) {
        sometimes(twophase_refused);
        s->txn->lost_tops = s->txn->tops & ~tops_of(s, /* lost= */ false);
        txn_judge(s->txn, &(struct txn_outcome){decision->rc, decision->results, s->since_us});
    }
}

static void decide(const struct applied *a)
{
    struct group *g = a->cell->group;
    struct cross_txn *s = cross_txn_of(g->ledger->twophase, a->step->id, g->world.now_us);
    struct twophase_decision decision;
    bool ends = false;
    if (!twophase_decision_decode(a->step->data, &decision)) {
        fail_twophase(g, s, "codec", "has a decision that can't be decoded");
    }
    for (const struct share *share = s->shares; share != NULL; share = share->next) {
        ends |= share->cell == a->cell && share->live && !share->seen;
    }
    if (a->result->rc == LEASE_OK) {
        commit(a, s, decision.results);
    } else if (ends && decision.rc == LEASE_OK) {
        sometimes(twophase_client_gone);
    } else if (ends && decision.rc != LEASE_PAUSED && a->result->rc == decision.rc) {
        refuse(s, &decision);
    }
}

static void apply_txn(const struct applied *a)
{
    const struct lease_result *result = a->result;
    struct txn *t = txn_of_body(a->cell->group, a->command->txn_body);
    const bool is_retry = result->slot != a->at->slot || result->position != a->at->position;
    if (t == NULL || is_retry || result->results.size == 0) {
        return;
    }
    t->lost_tops = 0;
    txn_judge(t, &(struct txn_outcome){result->rc, result->results, a->cell->world.now_us});
    if (result->rc == LEASE_OK) {
        sometimes_if(lease_in_group(a->cell->state) && (t->tops & (t->tops - 1)) != 0,
                     txn_in_one_cell);
        txn_take_effect(a, t, t->tops);
    }
}

void shares_applied(const struct applied *a)
{
    find_reservations(a);
    if (a->step != NULL && a->step->step == TWOPHASE_DECIDE) {
        decide(a);
    }
    end_shares(a->cell, a);
    if (a->command->type == LEASE_CMD_TXN ||
        (a->command->type == LEASE_CMD_TWOPHASE_START && a->command->twophase.number == 0)) {
        apply_txn(a);
    }
}

/* ------------------------------------------------------------------ losses */

void shares_cell_lost(const struct cell *c)
{
    end_shares(c, /* a= */ NULL);
    for (struct cross_txn *s = c->group->ledger->twophase->latest; s != NULL; s = s->earlier) {
        s->decision_lost |= s->coordinator == c;
    }
}

void shares_cell_restored(const struct cell *c)
{
    const uint64_t slot = lease_position(c->state).slot;
    for (struct cross_txn *s = c->group->ledger->twophase->latest; s != NULL; s = s->earlier) {
        if (s->coordinator == c) {
            s->decided_slot = s->decided_slot <= slot ? s->decided_slot : UINT64_MAX;
            s->decision_lost = s->decided_slot == UINT64_MAX;
        }
    }
}

/* -------------------------------------------------------------------- ages */

static void check_age(struct group *g, const struct cross_txn *s, uint64_t since_us,
                      const char *what)
{
    const uint64_t healthy_us = g->ledger->twophase->healthy_us;
    const uint64_t age_us = g->world.now_us - (since_us > healthy_us ? since_us : healthy_us);
    sometimes_if(g->world.now_us - since_us > AGE_US_MAX, twophase_waits_for_cell);
    if (age_us >= AGE_US_MAX) {
        fail_twophase(g, s, "reserved", what);
    }
}

static void on_poll(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    struct twophase *all = g->ledger->twophase;
    all->healthy_us = faults_active(g) ? w->now_us : all->healthy_us;
    for (const struct share *share = all->live; share != NULL; share = share->next_live) {
        check_age(g, share->cross_txn, share->since_us, "keeps a reservation for seconds");
    }
    for (const struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        struct lease_decision kept = {.number = 0};
        while (c->fate == CELL_ALIVE && lease_decision_next(c->state, kept.number, &kept)) {
            const struct cross_txn *s = cross_txn_of(all, kept.id, w->now_us);
            check_age(g, s, s->decided_us, "keeps its decision for seconds");
        }
    }
    group_after(g, POLL_US, *event);
}

const char *shares_left(struct group *g)
{
    for (const struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        const struct lease_twophase_counts counts = lease_twophase_counts(c->state);
        if (c->fate == CELL_ALIVE && counts.reservations + counts.decisions > 0) {
            return "a cell still has a reservation or a decision";
        }
    }
    return NULL;
}

/* ------------------------------------------------------------- start and stop */

void shares_start(struct group *g)
{
    g->ledger->twophase = sim_allocate(sizeof *g->ledger->twophase);
    *g->ledger->twophase = (struct twophase){.latest = NULL};
    if (!g->plan.measuring) {
        group_after(g, POLL_US, (struct event){.run = on_poll});
    }
}

void shares_stop(struct group *g)
{
    struct twophase *all = g->ledger->twophase;
    while (all->latest != NULL) {
        struct cross_txn *s = all->latest;
        while (s->shares != NULL) {
            struct share *share = s->shares;
            s->shares = share->next;
            free((void *)(uintptr_t)share->results[false].data);
            free((void *)(uintptr_t)share->results[true].data);
            free(share);
        }
        all->latest = s->earlier;
        free(s);
    }
    free(all);
}
