/* SPDX-License-Identifier: Apache-2.0
 *
 * Random cross-cell transactions.  Run one after the other, they must have the same effects as
 * in a single cell.  With arbitrary other commands before their decision, they must have the
 * effects that their votes predicted.
 *
 *     test_lease_twophase_model [STEPS [SEED]]
 */
#include "tests/unit/lease/twophase_workload.h"

enum { VOTE_SPACE = 2048, OPEN_MAX = 3, STEPS_OF_SEED = 600 };

/* The first request id for transactions that stay undecided.  It is above all other ids, so
 * other requests don't acknowledge these. */
#define TWOPHASE_REQUESTS (UINT64_C(1) << 30)

/* ------------------------------------------------------------------- a transaction */

struct voter {
    struct cell *cell;
    uint64_t reservation; /* The number of the cell's reservation; 0: none. */
    uint8_t space[VOTE_SPACE];
    uint64_t nodes_hash; /* A hash of the reserved nodes at the time of the vote. */
};

struct cross_txn {
    const struct workload *w;
    struct twophase_id id;
    struct twophase_layout layout;
    struct voter voters[TOPS];
    struct twophase_vote votes[TOPS];
    uint32_t count;
    uint32_t ended; /* How many voters have received their decision. */
    struct twophase_decision decision;
    uint8_t results[VOTE_SPACE];
    bool succeeded;
    uint64_t quotas_set; /* The workload's count of set quotas at the time of the votes. */
};

static uint32_t voter_of(void *context, struct bytes top)
{
    struct cross_txn *txn = context;
    struct cell *cell = cell_of(txn->w, (const char *)top.data);
    uint32_t i = 0;
    while (i < txn->count && txn->voters[i].cell != cell) {
        i++;
    }
    txn->voters[i].cell = cell;
    txn->count += i == txn->count;
    return i;
}

/* Hashes those properties of a voter's nodes that its reservation must preserve. */
static uint64_t hash_nodes(const struct voter *voter)
{
    struct lease_reservation r;
    uint64_t hash = 0;
    assert_true(lease_reservation_next(voter->cell->l, voter->reservation - 1, &r));
    for (uint32_t i = 0; i < r.names; i++) {
        struct lease_stat stat = {0};
        struct bytes content;
        lease_get(voter->cell->l, lease_reserved_name(voter->cell->l, r.number, i).path, &stat,
                  &content);
        hash = ((hash * 31 + stat.instance) * 31 + stat.revision) * 31 + stat.lock_generation;
    }
    return hash;
}

static void collect_vote(struct cross_txn *txn, uint32_t i, const struct lease_command *whole,
                         const char *top)
{
    uint8_t space[VOTE_SPACE];
    struct writer w = writer_over(space, whole->txn_body.size + LEASE_TXN_MAX);
    twophase_share_encode(whole, &txn->layout, i, &w);
    struct lease_command share = *whole;
    share.txn_body = bytes_of(space, w.size);
    struct voter *voter = &txn->voters[i];
    const struct lease_result result =
        run(voter->cell, i == 0 ? start_at(top, txn->id.number, share)
                                : reserve_at(voter->cell, txn->id, share));
    txn->votes[i].rc = LEASE_PAUSED;
    if (i > 0 || result.rc == LEASE_WAITING) {
        assert_in_range(result.results.size, 1, VOTE_SPACE);
        memcpy(voter->space, result.results.data, result.results.size);
        assert_true(
            twophase_vote_decode(bytes_of(voter->space, result.results.size), &txn->votes[i]));
        voter->reservation = result.reservation;
        voter->nodes_hash = result.reservation == 0 ? 0 : hash_nodes(voter);
    }
    txn->decision.rc = txn->votes[i].rc == LEASE_PAUSED ? LEASE_PAUSED : txn->decision.rc;
}

/* Divides the transaction, collects the votes, and joins them. */
static void prepare(struct cross_txn *txn, struct workload *w,
                    const struct lease_command *whole)
{
    struct twophase_name names[TWOPHASE_NAMES_MAX];
    const uint32_t count = lease_names_of(whole, names);
    const char top[] = {(char)names[w->request % count].path.data[0], '\0'};
    *txn = (struct cross_txn){.w = w, .count = 1, .voters[0].cell = cell_of(w, top)};
    txn->id =
        (struct twophase_id){.coordinator = txn->voters[0].cell->id, .number = w->request};
    txn->quotas_set = w->quotas_set;
    twophase_layout_make(whole, voter_of, txn, &txn->layout);
    for (uint32_t i = 0; i < txn->count; i++) {
        collect_vote(txn, i, whole, top);
    }
    struct twophase_decision *d = &txn->decision;
    struct writer results = writer_over(txn->results, sizeof txn->results);
    d->rc = d->rc == LEASE_OK ? twophase_join(&txn->layout, txn->votes, &results) : d->rc;
    d->results = bytes_of(txn->results, results.size);
    txn->succeeded = lease_txn_result(d->results).succeeded;
    for (uint32_t i = 1; i < txn->count && d->rc == LEASE_OK; i++) {
        if ((txn->layout.writers[txn->succeeded] >> i & 1) != 0) {
            d->participants[d->count++] = (struct twophase_participant){
                txn->voters[i].cell->id, txn->voters[i].reservation};
        }
    }
}

/* ---------------------------------------------------------------- comparing */

static void assert_same_node(const struct lease_stat *a, const struct lease_stat *b)
{
    assert_int_equal(a->kind, b->kind);
    assert_int_equal(a->content_generation, b->content_generation);
    assert_int_equal(a->lock_generation, b->lock_generation);
    assert_int_equal(a->acl_generation, b->acl_generation);
    assert_int_equal(a->checksum, b->checksum);
    assert_int_equal(a->size, b->size);
    assert_int_equal(a->ephemeral, b->ephemeral);
}

static void assert_as_in_one_cell(const struct lease_stat *a, const struct lease_stat *b)
{
    assert_same_node(a, b);
    assert_int_equal(a->children, b->children);
    assert_int_equal(a->lock_token != 0, b->lock_token != 0);
}

/* Compares a node's predicted and actual metadata.  Sessions may have ended since the vote, and
 * taken lock holders and ephemeral children with them. */
static void assert_as_voted(const struct lease_stat *voted, const struct lease_stat *done)
{
    assert_same_node(voted, done);
    assert_int_equal(voted->instance, done->instance);
    assert_int_equal(voted->modified_wall_ms, done->modified_wall_ms);
    assert_true(voted->revision == 0 || voted->revision == done->revision);
    assert_true(voted->lock_token == done->lock_token || done->lock_token == 0);
    assert_true(voted->children >= done->children);
}

static void assert_results(struct bytes first, struct bytes second,
                           void (*assert_stats)(const struct lease_stat *,
                                                const struct lease_stat *))
{
    struct lease_txn_result a = lease_txn_result(first), b = lease_txn_result(second);
    assert_int_equal(a.succeeded, b.succeeded);
    assert_int_equal(a.refused, b.refused);
    assert_int_equal(a.index, b.index);
    assert_int_equal(a.count, b.count);
    for (uint32_t i = 0; i < a.count; i++) {
        struct lease_op_result x, y;
        lease_next_result(&a, &x);
        lease_next_result(&b, &y);
        assert_int_equal(x.created, y.created);
        assert_int_equal(x.content.data == NULL, y.content.data == NULL);
        assert_true(bytes_equal(x.content, y.content));
        assert_stats(&x.stat, &y.stat);
    }
    assert_true(read_done(&a.reader) && read_done(&b.reader));
}

/* The paths differ only in the numbers of numbered nodes. */
static void assert_same_tree(const struct cell *const cells[2], const char *const paths[2])
{
    enum { CHILDREN_MAX = 64 };
    struct lease_stat stat[2];
    struct lease_more more[2];
    struct bytes acls[2][LEASE_RIGHTS];
    struct lease_child children[2][CHILDREN_MAX];
    uint32_t count[2] = {0, 0};
    bool has_more;
    memset(more, 0, sizeof more);
    memset(acls, 0, sizeof acls);
    for (int i = 0; i < 2; i++) {
        stat[i] = stat_of(cells[i], paths[i]);
        lease_get_more(cells[i]->l, text(paths[i]), &more[i]);
        lease_acl(cells[i]->l, text(paths[i]), acls[i]);
        lease_list(cells[i]->l, text(paths[i]), text(""), CHILDREN_MAX, text(LEASE_ROOT),
                   children[i], &count[i], &has_more);
    }
    assert_as_in_one_cell(&stat[0], &stat[1]);
    assert_true(bytes_equal(more[0].owner, more[1].owner));
    assert_int_equal(more[0].ttl_ms, more[1].ttl_ms);
    assert_int_equal(more[0].has_quota, more[1].has_quota);
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        assert_true(bytes_equal(acls[0][right], acls[1][right]));
    }
    for (uint32_t n = 0; n < count[0]; n++) {
        char child[2][NAME_SPACE];
        for (int i = 0; i < 2; i++) {
            snprintf(child[i], NAME_SPACE, "%s/%.*s", paths[i], (int)children[i][n].name.size,
                     (const char *)children[i][n].name.data);
        }
        assert_int_equal(children[0][n].name.data[0], children[1][n].name.data[0]);
        assert_same_tree(cells, (const char *const[]){child[0], child[1]});
    }
}

/* Returns by how much the cell exceeds its quotas. */
static uint64_t excess_of(const struct cell *cell)
{
    struct lease_quota q = {.nodes = 0};
    uint64_t excess = 0;
    while (lease_quota_next(cell->l, &q)) {
        excess += q.used_nodes > q.nodes ? q.used_nodes - q.nodes : 0;
        excess += q.used_bytes > q.bytes ? q.used_bytes - q.bytes : 0;
    }
    return excess;
}

/* ------------------------------------------------------------------- ending */

static void decide(struct cross_txn *txn)
{
    struct voter *coordinator = &txn->voters[0];
    const struct lease_result result =
        run(coordinator->cell,
            decide_of(txn->id, coordinator->reservation, txn->succeeded, &txn->decision));
    if (result.rc == LEASE_NO_SESSION || result.rc == LEASE_PAUSED) {
        txn->decision.rc = result.rc;
    } else {
        assert_int_equal(result.rc, txn->decision.rc);
        assert_true(bytes_equal(result.results, txn->decision.results));
    }
    assert_ok(coordinator->cell, forget_of(coordinator->reservation));
}

static void deliver(struct cross_txn *txn, uint32_t i)
{
    const struct voter *voter = &txn->voters[i];
    const struct twophase_vote *vote = &txn->votes[i];
    const bool commits =
        txn->decision.rc == LEASE_OK && (txn->layout.writers[txn->succeeded] >> i & 1) != 0;
    const struct lease_result result =
        run(voter->cell, order_of(commits ? TWOPHASE_COMMIT : TWOPHASE_ABORT, txn->id,
                                  voter->reservation, txn->succeeded));
    assert_int_equal(result.rc, LEASE_OK);
    if (commits) {
        assert_results(txn->succeeded ? vote->then.results : vote->otherwise.results,
                       result.results, assert_as_voted);
    }
}

/* Ends the transaction's next reservation, beginning with the coordinator's. */
static void advance(struct cross_txn *txn)
{
    const uint32_t i = txn->ended++;
    const struct voter *voter = &txn->voters[i];
    const uint64_t excess = excess_of(voter->cell);
    if (voter->reservation == 0) {
        return;
    }
    assert_int_equal(hash_nodes(voter), voter->nodes_hash);
    if (i == 0) {
        decide(txn);
    } else {
        deliver(txn, i);
    }
    assert_true(txn->quotas_set != txn->w->quotas_set || excess_of(voter->cell) <= excess);
}

static void finish(struct cross_txn *txn)
{
    while (txn->ended < txn->count) {
        advance(txn);
    }
}

/* -------------------------------------------------------------------- tests */

static uint64_t steps = 4800;
static uint64_t first_seed = 1;
static uint64_t outcomes[LEASE_RC_LAST + 1];

static bool has_foreign_guard(const struct twophase_layout *layout)
{
    return memcmp(layout->voter, layout->guard_voter, sizeof layout->voter) != 0;
}

static void compare_transaction(struct workload *single, struct workload *spread)
{
    static struct cross_txn txn;
    const struct lease_command whole = any_txn(spread);
    prepare(&txn, spread, &whole);
    finish(&txn);
    const struct lease_result expected = run(&single->group->cell[0], any_txn(single));
    assert_string_equal(lease_rc_text(txn.decision.rc), lease_rc_text(expected.rc));
    /* A cell checks the rights to other cells' guards first, so it may report a different
     * denied operation than a single cell would. */
    if (expected.rc != LEASE_DENIED || !has_foreign_guard(&txn.layout)) {
        assert_results(txn.decision.results, expected.results, assert_as_in_one_cell);
    }
    outcomes[expected.rc]++;
    for (char top[] = "a"; top[0] < 'a' + TOPS; top[0]++) {
        assert_same_tree(
            (const struct cell *const[]){cell_of(single, top), cell_of(spread, top)},
            (const char *const[]){top, top});
    }
}

static void compare_seed(uint64_t seed)
{
    static struct twophase_group alone = {.count = 1};
    struct workload single, spread;
    cell_begin(&alone.cell[0], /* id= */ 1, LEASE_LIMITS_DEFAULT);
    workload_begin(&single, &alone, seed);
    workload_begin(&spread, twophase_group_new(2 + (uint32_t)(seed % 3), LEASE_LIMITS_DEFAULT),
                   seed);
    for (uint32_t step = 0; step < STEPS_OF_SEED; step++) {
        open_sessions(single.group);
        open_sessions(spread.group);
        if (step % 3 == 0) {
            compare_transaction(&single, &spread);
        } else {
            assert_int_equal(run_other(&spread), run_other(&single));
        }
    }
    cell_end(&alone.cell[0]);
    twophase_group_free(spread.group);
}

static void a_txn_does_what_one_cell_does(void **state)
{
    (void)state;
    memset(outcomes, 0, sizeof outcomes);
    for (uint64_t seed = first_seed; seed < first_seed + steps / STEPS_OF_SEED; seed++) {
        compare_seed(seed);
    }
    static const enum lease_rc wanted[] = {LEASE_OK,     LEASE_NO_NODE,  LEASE_NO_PARENT,
                                           LEASE_EXISTS, LEASE_CONFLICT, LEASE_NOT_EMPTY,
                                           LEASE_LOCKED, LEASE_NOT_HELD, LEASE_DENIED,
                                           LEASE_NO_ACL, LEASE_QUOTA,    LEASE_STALE_INSTANCE};
    for (size_t i = 0; i < sizeof wanted / sizeof wanted[0]; i++) {
        assert_true(outcomes[wanted[i]] > 0);
    }
    print_message("# %u executed\n", (unsigned)outcomes[LEASE_OK]);
}

/* Prepares a random transaction, and leaves it undecided.  Most random transactions are
 * refused, so it usually tries again until one can commit. */
static void open_any(struct cross_txn *txn, struct workload *w)
{
    do {
        finish(txn);
        struct lease_command whole = any_txn(w);
        if (whole.session != 0) {
            whole.request += TWOPHASE_REQUESTS;
        }
        prepare(txn, w, &whole);
    } while (txn->decision.rc != LEASE_OK && !one_in(w, 4));
}

static void restore_copy(struct cell *cell)
{
    struct lease_state *copy = loaded(&cell->heap, cell->l);
    lease_convert_to_new_cell(copy, UINT64_C(1) << 50, /* epoch= */ 0, /* closed_ms= */ 1000);
    lease_check(copy);
    assert_int_equal(lease_twophase_counts(copy).reservations, 0);
    lease_free(copy);
}

static void disturb(struct workload *w)
{
    struct cell *cell = &w->group->cell[below(w, w->group->count)];
    const uint32_t choice = below(w, 40);
    if (choice == 0) {
        restore_copy(cell);
    } else if (choice < 4) {
        reload(&cell->heap, &cell->l);
    } else if (choice == 4) {
        assert_ok(cell, set_quota("", "p", one_in(w, 2) ? 8 : LEASE_QUOTA_NONE, 40));
        w->quotas_set++;
    } else {
        run_other(w);
    }
}

static void interleave_seed(uint64_t seed)
{
    static struct cross_txn txns[OPEN_MAX];
    struct workload w;
    memset(txns, 0, sizeof txns);
    workload_begin(&w, twophase_group_new(2 + (uint32_t)(seed % 3), LEASE_LIMITS_DEFAULT),
                   seed);
    static const char *const hot[] = {"a/f", "b/f", "b/d", "b/d/f", "b"};
    for (uint32_t step = 0; step < STEPS_OF_SEED; step++) {
        w.hot = step % 100 == 0 ? ANY_OF(&w, hot) : w.hot;
        struct cross_txn *txn = &txns[below(&w, 1 + (uint32_t)(seed / 3 % OPEN_MAX))];
        if (!one_in(&w, 8)) {
            disturb(&w);
        } else if (txn->ended == txn->count) {
            open_sessions(w.group);
            open_any(txn, &w);
        } else {
            advance(txn);
            outcomes[txn->decision.rc] += txn->ended == txn->count;
        }
    }
    for (uint32_t i = 0; i < OPEN_MAX; i++) {
        finish(&txns[i]);
    }
    for (uint32_t i = 0; i < w.group->count; i++) {
        const struct lease_twophase_counts counts = lease_twophase_counts(w.group->cell[i].l);
        assert_int_equal(counts.reservations + counts.decisions, 0);
    }
    twophase_group_free(w.group);
}

static void a_txn_does_what_its_votes_predict(void **state)
{
    (void)state;
    memset(outcomes, 0, sizeof outcomes);
    for (uint64_t seed = first_seed; seed < first_seed + steps / STEPS_OF_SEED; seed++) {
        interleave_seed(seed);
    }
    assert_true(outcomes[LEASE_OK] > 0 && outcomes[LEASE_PAUSED] > 0);
    print_message("# %u committed, %u paused\n", (unsigned)outcomes[LEASE_OK],
                  (unsigned)outcomes[LEASE_PAUSED]);
}

int main(int argc, char **argv)
{
    steps = argc > 1 ? strtoull(argv[1], NULL, 10) : steps;
    first_seed = argc > 2 ? strtoull(argv[2], NULL, 10) : first_seed;
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_txn_does_what_one_cell_does),
                                       cmocka_unit_test(a_txn_does_what_its_votes_predict)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
