/* SPDX-License-Identifier: Apache-2.0
 *
 * Ephemeral locks, parents and replace in a whole cell: its level, shortages and clients' caches.
 * Also the time to live that a STAT reports as left.
 */
#include "tests/unit/lockd/core/twophase.h"

enum { READER = 71, WRITER = 81, HOLDER = 82, TAG = 100 };

static struct wire_request named(enum operation op, uint64_t tag, const char *name)
{
    struct wire_request request = request_of(op, tag, WRITER);
    request.name = bytes_of(name, strlen(name));
    return request;
}

static struct wire_request put_with_parents(uint64_t tag, const char *name)
{
    struct wire_request request = named(OP_NODE_PUT, tag, name);
    request.parents = true;
    return request;
}

static struct wire_request ephemeral_lock(uint64_t tag, uint64_t session, const char *name)
{
    struct wire_request request = acquire_of(tag, session, name);
    request.create = request.ephemeral = true;
    return request;
}

static struct wire_request replacing(uint64_t tag, const char *name)
{
    struct wire_request request = named(OP_NODE_OPEN, tag, name);
    request.kind = LEASE_FILE;
    request.ephemeral = request.replace = true;
    return request;
}

static const struct service_reply *run(struct cell *cell, uint32_t m,
                                       struct wire_request request)
{
    submit(cell, m, &request);
    settle(cell);
    return reply_to(cell, request.caller.tag);
}

static struct cell *start_below_the_level(void)
{
    struct cell *cell = cell_new(3);
    cell->seed = 7000; /* For an id that differs from other cells'. */
    for (uint32_t i = 0; i < 3; i++) {
        struct paxos_hard *hard = &cell->replica[i].disk.hard;
        hard->promised = (struct paxos_ballot){.round = 1, .id = 1}; /* All have agreed. */
        hard->members.level = PAXOS_LEVEL_EPHEMERAL - 1;
        for (uint32_t j = 0; j < 3; j++) {
            hard->members.member[j].identity = 1000 + j;
        }
    }
    replica_start(cell, 0); /* What the third member supports isn't known yet. */
    replica_start(cell, 1);
    return cell;
}

static void older_members_forbid_it(void **state)
{
    (void)state;
    struct cell *cell = start_below_the_level();
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, WRITER);
    const struct wire_request operation = put_with_parents(2, "/ls/test/a/f");
    struct wire_request txn = request_of(OP_NODE_TXN, 3, WRITER);
    txn.txn = (struct wire_txn){.otherwise = &operation, .otherwise_count = 1};
    const struct wire_request requests[] = {
        operation, txn, ephemeral_lock(4, WRITER, "/ls/test/f"), replacing(5, "/ls/test/f")};
    for (size_t i = 0; i < sizeof requests / sizeof *requests; i++) {
        const struct service_reply *reply = run(cell, m, requests[i]);
        assert_int_equal(reply->outcome, SERVICE_NOT_POSSIBLE);
        assert_int_equal(reply->members_rc, PAXOS_OLD_LEVEL);
    }
    cell_free(cell);
}

static void an_older_participant_refuses_parents(void **state)
{
    (void)state;
    struct scene *s =
        scene_of(group_of((struct pair){.east = cell_start(1), .west = start_below_the_level()}));
    struct wire_request puts[] = {about(OP_NODE_PUT, EAST_FILE), about(OP_NODE_PUT, WEST_FILE)};
    puts[1].parents = true;
    struct wire_request txn = request_of(OP_NODE_TXN, next_tag(), /* session= */ 0);
    txn.txn = (struct wire_txn){.then = puts, .then_count = 2};
    submit(s->east, await_master(s->east), &txn);
    run_both(s, 200);
    assert_int_equal(outcome_of(s->east, txn.caller.tag), SERVICE_NOT_POSSIBLE);
    assert_int_equal(reply_to(s->east, txn.caller.tag)->members_rc, PAXOS_OLD_LEVEL);
    assert_file(s->east, "d/f", "old");
    const uint64_t plain = write_both(s, 0, "new");
    run_both(s, 200);
    assert_int_equal(outcome_of(s->east, plain), SERVICE_DONE);
    scene_free(s);
}

static void a_full_disk_refuses_new_locks(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, WRITER);
    assert_int_equal(run(cell, m, replacing(2, "/ls/test/old"))->outcome, SERVICE_DONE);
    service_set_shortages(cell->replica[m].s, PAXOS_DISK_LOW);
    pass(cell, 100);
    struct wire_request deep = ephemeral_lock(3, WRITER, "/ls/test/a/b/new");
    deep.parents = true;
    assert_int_equal(run(cell, m, deep)->outcome, SERVICE_LOW_SPACE);
    assert_int_equal(run(cell, m, replacing(4, "/ls/test/old"))->outcome, SERVICE_LOW_SPACE);
    assert_int_equal(run(cell, m, ephemeral_lock(5, WRITER, "/ls/test/old"))->outcome,
                     SERVICE_DONE);
    cell_free(cell);
}

/* The transactions are short enough to share one entry. */
static void missing_parents_count_towards_an_entry(void **state)
{
    (void)state;
    enum { TRANSACTIONS = 3, PUTS = 4 };
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    struct wire_request puts[PUTS];
    for (size_t i = 0; i < PUTS; i++) {
        puts[i] = put_with_parents(/* tag= */ 0, "/ls/test/a/b/c/d/e/f/g/h/file");
    }
    const struct wire_txn body = {.then = puts, .then_count = PUTS};
    for (uint64_t tag = 1; tag <= TRANSACTIONS; tag++) {
        struct wire_request txn = request_of(OP_NODE_TXN, tag, /* session= */ 0);
        txn.txn = body;
        submit(cell, m, &txn);
    }
    settle(cell);
    assert_int_equal(outcome_of(cell, TRANSACTIONS), SERVICE_DONE);
    assert_true(reply_to(cell, TRANSACTIONS)->slot > reply_to(cell, 1)->slot + 1);
    cell_free(cell);
}

/* The reader has cached one name, and must drop it before the request is executed. */
static void caches_drop_every_changed_directory(void **state)
{
    (void)state;
    struct wire_request mkdir = named(OP_NODE_CREATE, TAG, "/ls/test/i/j");
    struct wire_request open = named(OP_NODE_OPEN, TAG, "/ls/test/i/j");
    struct wire_request write = named(OP_NODE_PUT, TAG, "/ls/test/i/j");
    mkdir.kind = open.kind = write.kind = LEASE_DIRECTORY;
    struct wire_request quota = request_of(OP_CELL_CONFIGURE, TAG, /* session= */ 0);
    quota.name = mkdir.name;
    quota.sets_quota = true;
    struct wire_request numbered = named(OP_NODE_CREATE, TAG, "/ls/test/a/b/");
    numbered.kind = LEASE_FILE;
    numbered.parents = numbered.sequential = true;
    const struct {
        struct wire_request request;
        const char *cached;
    } rows[] = {
        {put_with_parents(TAG, "/ls/test/a/b/c/f"), "/ls/test/a"},
        {put_with_parents(TAG, "/ls/test/i/j/a/b/f"), "/ls/test/i/j"},
        {numbered, "/ls/test/a"},
        {named(OP_NODE_PUT, TAG, "/ls/test/i/j/f"), "/ls/test/i"},
        {named(OP_NODE_SET_ACL, TAG, "/ls/test/i/j"), "/ls/test/i"},
        {mkdir, "/ls/test/i"},
        {open, "/ls/test/i"},
        {write, "/ls/test/i"},
        {quota, "/ls/test/i"},
        {request_of(OP_SESSION_CLOSE, TAG, HOLDER), "/ls/test/i"},
        {replacing(TAG, "/ls/test/service"), "/ls/test/service"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        static struct received_invalidations received;
        struct cell *cell = record_from(&received, cell_start(1));
        const uint32_t m = await_master(cell);
        open_session(cell, m, 1, WRITER);
        open_session(cell, m, 2, HOLDER);
        struct wire_request lock = ephemeral_lock(3, HOLDER, "/ls/test/i/j/lock");
        lock.parents = true;
        run(cell, m, lock);
        run(cell, m, replacing(4, "/ls/test/service"));
        open_cache(cell, m, 5, READER);
        assert_true(may_cache(cell, m, 6, READER, rows[i].cached));
        submit(cell, m, &rows[i].request);
        settle(cell);
        assert_true(is_open(cell, TAG));
        assert_invalidated(&received, READER, 0, rows[i].cached + strlen("/ls/test"));
        acknowledge_all(cell, m, 7, READER);
        assert_int_equal(outcome_of(cell, TAG), SERVICE_DONE);
        cell_free(cell);
    }
}

static void a_stat_has_the_time_left(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    struct wire_request write = request_of(OP_NODE_PUT, 1, /* session= */ 0);
    write.name = bytes_of("/ls/test/f", strlen("/ls/test/f"));
    write.ttl_ms = 60000;
    run(cell, m, write);
    pass(cell, 40000);
    struct wire_request stat = request_of(OP_NODE_STAT, 2, /* session= */ 0);
    stat.name = write.name;
    assert_in_range(run(cell, m, stat)->origin.ttl_left_ms, 19900, 20100);
    stat.caller.tag++;
    stat.level = WIRE_STALE;
    assert_in_range(run(cell, (m + 1) % 3, stat)->origin.ttl_left_ms, 20000,
                    20000 + 2 * LEASE_CLOCK_STEP_MS);
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(older_members_forbid_it),
        cmocka_unit_test(an_older_participant_refuses_parents),
        cmocka_unit_test(a_full_disk_refuses_new_locks),
        cmocka_unit_test(missing_parents_count_towards_an_entry),
        cmocka_unit_test(caches_drop_every_changed_directory),
        cmocka_unit_test(a_stat_has_the_time_left),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
