/* SPDX-License-Identifier: Apache-2.0
 *
 * test_twophase.c -- cross-cell transactions: the choice of the coordinator, their order among
 * a session's commands, retries, and what the client does until the participants have applied
 * them.
 *
 * EAST has the lowest id, and NORTH the highest.
 */
#include "tests/unit/libclient/group/fixture.h"

#define E "/ls/local/e/f"
#define W "/ls/local/w/f"
#define N "/ls/local/n/f"

static struct wire_request txn_of(const struct wire_request *operations, uint32_t count)
{
    return (struct wire_request){
        .method = OP_NODE_TXN, .txn.then = operations, .txn.then_count = count};
}

static void write_both(struct cells *g, struct lockd_session *s, const char *first,
                       const char *second, struct outcome *o)
{
    const struct wire_request puts[] = {named(OP_NODE_PUT, first), named(OP_NODE_PUT, second)};
    submit(g, s, txn_of(puts, 2), o);
}

static void commit(struct cells *g, enum cell_index i, const struct wire_request *txn)
{
    const struct wire_result written = {
        .has_stat = true, .created = true, .stat = {.kind = LEASE_FILE, .instance = 5}};
    const struct wire_result results[] = {written, written, written};
    answer(g, i, txn,
           (struct wire_reply){.succeeded = true,
                               .results = results,
                               .results_count = txn->txn.then_count,
                               .group_epoch = g->epoch});
}

static void refuse(struct cells *g, enum cell_index i, const struct wire_request *to,
                   enum wire_error error, const char *message, uint64_t retry_ms)
{
    answer(
        g, i, to,
        (struct wire_reply){.error = error, .message = text_of(message), .retry_ms = retry_ms});
}

static bool has_request(struct cells *g, enum cell_index i)
{
    return g->of[i].taken < g->of[i].kept_count;
}

static void read_sequential(struct cells *g, const char *name)
{
    struct wire_request read = named(OP_NODE_GET, name);
    read.level = WIRE_SEQUENTIAL;
    submit(g, NULL, read, NULL);
}

static void assert_detail(const struct outcome *o, enum lockd_rc rc, const char *text)
{
    assert_outcome(o, rc);
    if (strstr(o->detail, text) == NULL) {
        fail_msg("\"%s\" lacks \"%s\"", o->detail, text);
    }
}

/* ---------------------------------------------------------------- coordinator */

static void test_coordinator_is_the_cell_with_the_lowest_id(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    write_both(g, NULL, N, W, &o);
    const struct wire_request *r = got(g, WEST, OP_NODE_TXN);
    assert_text(r->txn.coordinating_name, W);
    commit(g, WEST, r);
    assert_outcome(&o, LOCKD_OK);

    const struct wire_request put = named(OP_NODE_PUT, N);
    const struct lease_condition held = {
        .test = LEASE_IF_HELD, .guard = {.path = text_of(E), .mode = LEASE_SHARED, .token = 3}};
    struct wire_request txn = txn_of(&put, 1);
    txn.txn.conditions = &held;
    txn.txn.conditions_count = 1;
    submit(g, NULL, txn, NULL);
    assert_text(got(g, EAST, OP_NODE_TXN)->txn.coordinating_name, E);
    assert_quiet(g);
}

/* A cell with an older build would refuse the parameters. */
static void test_other_transactions_have_no_new_parameters(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    static const char *const others[] = {"/ls/prod/w/g", "/ls/local/acl/x", "/ls/local"};
    for (size_t i = 0; i < 3; i++) {
        const struct wire_request operations[] = {named(OP_NODE_DELETE, W),
                                                  named(OP_NODE_GET, others[i])};
        submit(g, s, txn_of(operations, 2), NULL);
        const struct wire_request *r = got(g, WEST, OP_NODE_TXN);
        assert_int_equal(r->txn.coordinating_name.size + r->txn.partners_count, 0);
        commit(g, WEST, r);
    }
    struct outcome o = {.times = 0};
    write_both(g, s, E, W, &o);
    refuse(g, EAST, got(g, EAST, OP_NODE_TXN), WIRE_INVALID_PARAMS,
           "node.txn has no parameter \"home\"", /* retry_ms= */ 0);
    assert_detail(&o, LOCKD_E_INVALID, "the cell east runs an older lockd");
}

static void test_moved_is_about_the_coordinator(void **state)
{
    struct cells *g = *state;
    write_both(g, NULL, W, E, NULL);
    answer_moved(g, EAST, got(g, EAST, OP_NODE_TXN), NORTH);
    assert_text(got(g, WEST, OP_NODE_TXN)->txn.coordinating_name, W);
    write_to(g, NULL, E, NULL);
    got(g, NORTH, OP_NODE_PUT);
}

static void test_unanswered_transaction_keeps_its_coordinator(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    write_both(g, s, N, W, &o);
    const uint64_t number = got(g, WEST, OP_NODE_TXN)->request;
    write_to(g, NULL, N, NULL);
    answer_moved(g, NORTH, got(g, NORTH, OP_NODE_PUT), EAST);
    answer_ok(g, EAST, got(g, EAST, OP_NODE_PUT));
    cut(g, WEST, /* down= */ false);
    answer_paused(g, WEST, awaited(g, WEST, OP_NODE_TXN), /* bind= */ 0);
    const struct wire_request *r = awaited(g, WEST, OP_NODE_TXN);
    assert_int_equal(r->request, number);
    assert_text(r->txn.coordinating_name, W);
    commit(g, WEST, r);
    assert_outcome(&o, LOCKD_OK);
}

static void test_sessions_go_with_what_depends_on_them(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    hold_at(g, WEST, s, W);
    const struct lease_condition own = {.test = LEASE_IF_HELD, .guard = {.path = text_of(W)}};
    for (int variant = 0; variant < 4; variant++) {
        struct wire_request operations[] = {named(OP_NODE_PUT, E), named(OP_NODE_PUT, W)};
        struct wire_request txn = txn_of(operations, 2);
        if (variant == 1) {
            operations[1] = named(OP_NODE_DELETE, W);
        } else if (variant == 2) {
            operations[0].guard = own.guard;
        } else if (variant == 3) {
            txn.txn.conditions = &own;
            txn.txn.conditions_count = 1;
        }
        submit(g, s, txn, NULL);
        const struct wire_request *r = got(g, EAST, OP_NODE_TXN);
        assert_int_equal(r->session, g->of[EAST].session);
        assert_int_equal(r->txn.partners_count, variant > 0 ? 1 : 0);
        if (variant > 0) {
            assert_int_equal(r->txn.partners[0].cell, g->of[WEST].id);
            assert_int_equal(r->txn.partners[0].session, g->of[WEST].session);
            assert_text(r->txn.partners[0].secret, CREDENTIAL_SECRET);
        }
        commit(g, EAST, r);
    }
}

/* Otherwise the lock could migrate to a session that the transaction doesn't name. */
static void test_binding_waits_for_a_transaction_without_its_session(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    hold_at(g, WEST, s, W);
    struct wire_request operations[] = {named(OP_NODE_PUT, E), named(OP_NODE_PUT, W)};
    operations[0].guard.path = text_of(W);
    const struct wire_request txn = txn_of(operations, 2);
    assert_int_equal(engine_call(g->entry_engine, g->now_ms, s, &txn, 10 * LEASE_MS, NULL, NULL),
                     LOCKD_OK);
    assert_int_equal(got(g, EAST, OP_NODE_TXN)->txn.partners_count, 1);
    g->of[WEST].bind = g->of[NORTH].id;
    pass(g, LEASE_MS);
    assert_int_not_equal(g->of[NORTH].session, 0);
    assert_false(has_request(g, WEST));

    cut(g, EAST, /* down= */ false); /* The first attempt may still be executed. */
    const struct wire_request *again = awaited(g, EAST, OP_NODE_TXN);
    assert_int_equal(again->txn.partners_count, 2);
    pass(g, LEASE_MS);
    assert_false(has_request(g, WEST));

    commit(g, EAST, again);
    submit(g, s, txn, NULL); /* This one names the session. */
    assert_int_equal(awaited(g, WEST, OP_SESSION_BIND)->partner, g->of[NORTH].session);
}

static void test_only_given_finds_its_own_name(void **state)
{
    struct cells *g = cells_new(/* only_given= */ true);
    struct outcome first = {.times = 0}, second = {.times = 0};
    (void)state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    write_both(g, s, W, E, &first);
    write_to(g, s, E, NULL);
    const struct wire_request *r = got(g, EAST, OP_NODE_TXN);
    assert_quiet(g);
    answer_moved(g, EAST, r, WEST);
    r = got(g, EAST, OP_NODE_TXN);
    assert_text(r->txn.coordinating_name, E);
    commit(g, EAST, r);
    assert_outcome(&first, LOCKD_OK);
    got(g, EAST, OP_NODE_PUT);

    write_both(g, s, W, N, &second);
    answer_moved(g, EAST, got(g, EAST, OP_NODE_TXN), WEST);
    answer_moved(g, EAST, got(g, EAST, OP_NODE_TXN), NORTH);
    assert_detail(&second, LOCKD_E_UNAVAILABLE, "restricted to the endpoints");
    cells_free(g);
}

/* ------------------------------------------------------------- per-name FIFOs */

static void test_transaction_is_ordered_among_commands(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    wait_for(g, s, "/ls/local/w/lock", 9000, NULL);
    got(g, WEST, OP_LOCK_ACQUIRE); /* It is never answered. */
    write_to(g, s, E, NULL);
    write_to(g, s, E, NULL);
    write_to(g, s, W, NULL);
    write_both(g, s, E, W, NULL);
    write_to(g, s, N, NULL);
    got(g, NORTH, OP_NODE_PUT);
    answer_ok(g, EAST, got(g, EAST, OP_NODE_PUT));
    const struct wire_request *pipelined = got(g, EAST, OP_NODE_PUT);
    const struct wire_request *elsewhere = got(g, WEST, OP_NODE_PUT);
    assert_quiet(g);
    answer_ok(g, EAST, pipelined);
    assert_quiet(g);
    answer_ok(g, WEST, elsewhere);
    const struct wire_request *r = got(g, EAST, OP_NODE_TXN);
    write_to(g, s, E, NULL);
    write_to(g, s, E, NULL);
    assert_quiet(g);
    answer_paused(g, EAST, r, /* bind= */ 0);
    r = awaited(g, EAST, OP_NODE_TXN);
    assert_int_equal(r->ack_floor, r->request - 1);
    assert_quiet(g);
    commit(g, EAST, r);
    got(g, EAST, OP_NODE_PUT);
    assert_quiet(g); /* A transaction's reply allows no pipelining. */
}

static void test_transactions_in_a_circle_run_in_turn(void **state)
{
    struct cells *g = *state;
    struct outcome last = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    write_both(g, s, E, W, NULL);
    write_both(g, s, N, W, NULL);
    write_both(g, s, N, E, NULL);
    write_both(g, s, W, E, &last);
    static const enum cell_index coordinators[] = {EAST, WEST, EAST, EAST};
    for (size_t i = 0; i < 4; i++) {
        const struct wire_request *r = got(g, coordinators[i], OP_NODE_TXN);
        assert_quiet(g);
        commit(g, coordinators[i], r);
    }
    assert_outcome(&last, LOCKD_OK);
    assert_quiet(g);
}

static void test_timeout_unblocks_the_name_fifos(void **state)
{
    struct cells *g = *state;
    struct outcome o = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    const struct wire_request puts[] = {named(OP_NODE_PUT, E), named(OP_NODE_PUT, W)};
    const struct wire_request txn = txn_of(puts, 2);
    write_to(g, s, E, NULL);
    got(g, EAST, OP_NODE_PUT);
    assert_int_equal(engine_call(g->entry_engine, g->now_ms, s, &txn, 100, done, &o), LOCKD_OK);
    write_to(g, s, W, NULL);
    assert_quiet(g);
    pass(g, 100);
    assert_outcome(&o, LOCKD_E_UNAVAILABLE);
    got(g, WEST, OP_NODE_PUT);
}

/* The calls are made before the client has connected. */
static void test_calls_from_before_the_group_join_name_fifos(void **state)
{
    struct cells *g = *state;
    g->of[EAST].down = true;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct wire_request guarded = named(OP_NODE_PUT, N);
    guarded.guard = (struct lease_guard){.path = text_of(W), .mode = LEASE_SHARED, .token = 3};
    submit(g, s, guarded, NULL);
    write_to(g, s, W, NULL);
    guarded.guard.path = text_of(E);
    submit(g, NULL, guarded, NULL);
    g->of[EAST].down = false;
    const struct wire_request *r = awaited(g, WEST, OP_NODE_TXN);
    assert_text(got(g, EAST, OP_NODE_TXN)->txn.coordinating_name, E);
    assert_quiet(g);
    commit(g, WEST, r);
    got(g, WEST, OP_NODE_PUT);
}

/* ------------------------------------------------------------------- retries */

static void test_backoff_is_the_masters_with_jitter(void **state)
{
    struct cells *g = *state;
    uint64_t least_ms = UINT64_MAX, most_ms = 0;
    write_both(g, NULL, E, W, NULL);
    const struct wire_request *r = got(g, EAST, OP_NODE_TXN);
    for (int i = 0; i < 60; i++) {
        const uint64_t refused_ms = g->now_ms;
        refuse(g, EAST, r, WIRE_PAUSED, "reserved", /* retry_ms= */ 4);
        r = awaited(g, EAST, OP_NODE_TXN);
        const uint64_t ms = g->now_ms - refused_ms;
        least_ms = ms < least_ms ? ms : least_ms;
        most_ms = ms > most_ms ? ms : most_ms;
    }
    assert_int_equal(least_ms, 2);
    assert_int_equal(most_ms, 6);
}

static void pause_until_deadline(struct cells *g, const struct outcome *o)
{
    for (; o->times == 0; pass(g, 5)) {
        if (has_request(g, EAST)) {
            refuse(g, EAST, got(g, EAST, OP_NODE_TXN), WIRE_PAUSED, "west is silent", 100);
        }
    }
}

static void test_deadline_reports_what_is_known(void **state)
{
    struct cells *g = *state;
    struct outcome o[5] = {{.times = 0}};
    struct lockd_session *s = session_in(g, /* cache= */ false);

    write_both(g, s, E, W, &o[0]);
    const struct wire_request *r = got(g, EAST, OP_NODE_TXN);
    pass(g, 2000);
    refuse(g, EAST, r, WIRE_PAUSED, "west is silent", 100);
    pass(g, 150);
    assert_true(has_request(g, EAST)); /* Another slow attempt fits in. */
    pause_until_deadline(g, &o[0]);
    assert_outcome(&o[0], LOCKD_E_UNAVAILABLE);
    assert_string_equal(o[0].detail, "west is silent");

    write_both(g, s, E, W, &o[1]);
    got(g, EAST, OP_NODE_TXN);
    pass(g, 5000);
    assert_detail(&o[1], LOCKD_E_UNKNOWN, "the cell east hasn't answered in time");

    write_both(g, s, E, W, &o[2]);
    cut(g, EAST, /* down= */ false);
    pause_until_deadline(g, &o[2]);
    assert_detail(&o[2], LOCKD_E_UNKNOWN,
                  "may have been executed; the last one: west is silent");

    write_both(g, s, E, W, &o[3]);
    cut(g, EAST, /* down= */ false);
    refuse(g, EAST, awaited(g, EAST, OP_NODE_TXN), WIRE_NOT_POSSIBLE, "west refuses", 0);
    assert_detail(&o[3], LOCKD_E_UNKNOWN, "west refuses");

    write_both(g, s, E, W, &o[4]);
    cut(g, EAST, /* down= */ true);
    pass(g, 5000);
    assert_detail(&o[4], LOCKD_E_UNKNOWN, "the cell east hasn't answered: ");
}

/* ------------------------------------------------------------ after a commit */

/* Asserts that a sequential read is sent as a linearizable one.  Returns the barrier read that
 * it has caused. */
static const struct wire_request *assert_read_is_upgraded(struct cells *g, const char *name)
{
    read_sequential(g, name);
    const struct wire_request *barrier = awaited(g, WEST, OP_NODE_STAT);
    assert_int_equal(barrier->level, WIRE_LINEARIZABLE);
    const struct wire_request *r = got(g, WEST, OP_NODE_GET);
    assert_int_equal(r->level, WIRE_LINEARIZABLE);
    reply_ok_at(&g->of[WEST].w, r, 20);
    return barrier;
}

static void test_sequential_reads_see_own_writes(void **state)
{
    struct cells *g = *state;
    write_both(g, NULL, E, "/ls/local/w/d/one", NULL);
    commit(g, EAST, got(g, EAST, OP_NODE_TXN));
    write_both(g, NULL, E, "/ls/prod/w/d/other", NULL);
    commit(g, EAST, got(g, EAST, OP_NODE_TXN));
    pass(g, 3000);
    assert_quiet(g);
    read_sequential(g, E);
    assert_int_equal(got(g, EAST, OP_NODE_GET)->min_revision, 10);

    /* The answer to a read of another name proves nothing. */
    const struct wire_request *barrier = assert_read_is_upgraded(g, W);
    assert_text(barrier->name, "/ls/local/w/d");
    read_sequential(g, "/ls/local/w/d/one");
    assert_int_equal(got(g, WEST, OP_NODE_GET)->level, WIRE_LINEARIZABLE);

    /* A barrier that began before a write proves nothing either. */
    write_both(g, NULL, E, "/ls/local/w/d2", NULL);
    commit(g, EAST, got(g, EAST, OP_NODE_TXN));
    reply_ok_at(&g->of[WEST].w, barrier, 20);
    barrier = assert_read_is_upgraded(g, W);
    assert_text(barrier->name, "/ls/local/w");

    reply(&g->of[WEST].w, barrier,
          (struct wire_reply){.error = WIRE_NO_NODE, .has_position = true, .revision = 30});
    read_sequential(g, W);
    const struct wire_request *r = got(g, WEST, OP_NODE_GET);
    assert_int_equal(r->level, WIRE_SEQUENTIAL);
    assert_int_equal(r->min_revision, 30);
}

static void test_sequential_reads_see_what_a_transaction_has_read(void **state)
{
    struct cells *g = *state;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    const struct wire_request gets[] = {named(OP_NODE_GET, E), named(OP_NODE_GET, W)};
    submit(g, s, txn_of(gets, 2), NULL);
    commit(g, EAST, got(g, EAST, OP_NODE_TXN));
    reply_ok_at(&g->of[WEST].w, assert_read_is_upgraded(g, W), 20);

    const struct lease_condition exists = {.test = LEASE_IF_EXISTS, .path = text_of(W)};
    struct wire_request txn = txn_of(gets, 1);
    txn.txn.conditions = &exists;
    txn.txn.conditions_count = 1;
    submit(g, s, txn, NULL);
    commit(g, EAST, got(g, EAST, OP_NODE_TXN));
    assert_read_is_upgraded(g, W);
}

static void test_list_of_the_root_sees_own_writes(void **state)
{
    struct cells *g = *state;
    struct wire_request operations[] = {named(OP_NODE_PUT, E), named(OP_NODE_GET, N),
                                        named(OP_NODE_CREATE, "/ls/local/w/q/job-")};
    operations[2].kind = LEASE_FILE;
    operations[2].sequential = true;
    submit(g, NULL, txn_of(operations, 3), NULL);
    commit(g, EAST, got(g, EAST, OP_NODE_TXN));
    struct wire_request list = named(OP_NODE_LIST, "/ls/local");
    list.level = WIRE_SEQUENTIAL;
    submit(g, NULL, list, NULL);
    assert_int_equal(got(g, EAST, OP_NODE_LIST)->level, WIRE_LINEARIZABLE);
    assert_text(got(g, WEST, OP_NODE_STAT)->name, "/ls/local/w/q");
    assert_text(got(g, NORTH, OP_NODE_STAT)->name, N);
    assert_quiet(g);
}

static void test_later_write_waits_until_it_is_applied(void **state)
{
    struct cells *g = *state;
    struct outcome late = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    write_both(g, s, E, W, NULL);
    write_to(g, s, "/ls/local/w/ready", &late);
    commit(g, EAST, got(g, EAST, OP_NODE_TXN));
    assert_text(got(g, WEST, OP_NODE_STAT)->name, W);
    write_to(g, session_in(g, /* cache= */ false), "/ls/local/w/other", NULL);
    answer_ok(g, WEST, got(g, WEST, OP_NODE_PUT));
    pass(g, 8000);
    assert_quiet(g);
    assert_detail(&late, LOCKD_E_UNAVAILABLE, "the cell west hasn't confirmed");

    write_to(g, s, "/ls/local/w/ready", NULL);
    const struct wire_request *barrier =
        awaited(g, WEST, OP_NODE_STAT); /* The first timed out. */
    assert_quiet(g);
    answer_ok(g, WEST, barrier);
    assert_text(got(g, WEST, OP_NODE_PUT)->name, "/ls/local/w/ready");
}

static void test_old_writes_get_a_barrier_unasked(void **state)
{
    struct cells *g = *state;
    size_t checks = 0;
    for (int i = 0; i < 1100; i++) {
        char name[32];
        snprintf(name, sizeof name, "/ls/local/top%d", i);
        write_both(g, NULL, E, name, NULL);
        commit(g, EAST, got(g, EAST, OP_NODE_TXN));
        for (enum cell_index cell = EAST; cell < CELLS; cell++) {
            for (; has_request(g, cell); checks++) {
                answer_ok(g, cell, got(g, cell, OP_NODE_STAT));
            }
            g->of[cell].taken = g->of[cell].kept_count = 0;
        }
    }
    assert_int_equal(checks, 1100 - 1024);
}

/* ------------------------------------------------------------ guarded writes */

static void test_write_with_a_distant_lock_is_a_transaction(void **state)
{
    struct cells *g = *state;
    struct outcome written = {.times = 0}, refused = {.times = 0};
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct wire_request put = named(OP_NODE_PUT, W);
    put.guard.path = text_of("/ls/local/w/lock");
    submit(g, s, put, NULL);
    answer_ok(g, WEST, got(g, WEST, OP_NODE_PUT));

    put.guard.path = text_of(E);
    put.if_generation = 4;
    submit(g, s, put, &written);
    const struct wire_request *r = got(g, EAST, OP_NODE_TXN);
    assert_int_equal(r->txn.then_count, 1);
    assert_int_equal(r->txn.then[0].if_generation, 4);
    assert_text(r->txn.then[0].guard.path, E);
    assert_int_equal(r->txn.partners_count, 1);
    commit(g, EAST, r);
    assert_outcome(&written, LOCKD_OK);
    assert_int_equal(written.instance, 5);
    assert_int_equal(written.revision, 0); /* EAST's revision means nothing in WEST. */

    submit(g, s, put, &refused);
    refuse(g, EAST, got(g, EAST, OP_NODE_TXN), WIRE_NOT_HELD, "then[0], /ls/prod/e/f: not held",
           0);
    assert_outcome(&refused, LOCKD_E_NOT_HELD);
    assert_string_equal(refused.detail, "not held");
    assert_read_is_upgraded(g, W);
}

/* The cell enters a group while the writes are on their way. */
static void test_refused_write_is_retried_as_a_transaction(void **state)
{
    struct cells *g = *state;
    struct outcome overtaken = {.times = 0}, last = {.times = 0};
    g->epoch = 0;
    struct lockd_session *s = session_in(g, /* cache= */ false);
    struct wire_request put = named(OP_NODE_PUT, E);
    put.guard.path = text_of(W);
    submit(g, s, put, &overtaken);
    submit(g, s, put, &last);
    publish_map(g, "east");
    const struct wire_reply refusal = {
        .error = WIRE_BAD_NAME, .has_position = true, .group_epoch = 1};
    reply(&g->of[EAST].w, got(g, EAST, OP_NODE_PUT), refusal);
    reply(&g->of[EAST].w, got(g, EAST, OP_NODE_PUT), refusal);
    commit(g, EAST, got(g, EAST, OP_NODE_TXN));
    assert_outcome(&overtaken, LOCKD_E_BAD_NAME);
    assert_outcome(&last, LOCKD_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        GROUP_TEST(test_coordinator_is_the_cell_with_the_lowest_id),
        GROUP_TEST(test_other_transactions_have_no_new_parameters),
        GROUP_TEST(test_moved_is_about_the_coordinator),
        GROUP_TEST(test_unanswered_transaction_keeps_its_coordinator),
        GROUP_TEST(test_sessions_go_with_what_depends_on_them),
        GROUP_TEST(test_binding_waits_for_a_transaction_without_its_session),
        GROUP_TEST(test_only_given_finds_its_own_name),
        GROUP_TEST(test_transaction_is_ordered_among_commands),
        GROUP_TEST(test_transactions_in_a_circle_run_in_turn),
        GROUP_TEST(test_timeout_unblocks_the_name_fifos),
        GROUP_TEST(test_calls_from_before_the_group_join_name_fifos),
        GROUP_TEST(test_backoff_is_the_masters_with_jitter),
        GROUP_TEST(test_deadline_reports_what_is_known),
        GROUP_TEST(test_sequential_reads_see_own_writes),
        GROUP_TEST(test_sequential_reads_see_what_a_transaction_has_read),
        GROUP_TEST(test_list_of_the_root_sees_own_writes),
        GROUP_TEST(test_later_write_waits_until_it_is_applied),
        GROUP_TEST(test_old_writes_get_a_barrier_unasked),
        GROUP_TEST(test_write_with_a_distant_lock_is_a_transaction),
        GROUP_TEST(test_refused_write_is_retried_as_a_transaction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
