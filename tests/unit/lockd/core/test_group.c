/* SPDX-License-Identifier: Apache-2.0
 *
 * A cell of a group: which orders reach the log, its names, where it sends clients, and what
 * its master does when the mover stops.
 */
#include "tests/unit/lockd/core/grouping.h"

static uint64_t slot_of(struct cell *cell)
{
    return status_of(cell, await_master(cell)).position.slot;
}

static enum service_outcome outcome_of_order(struct cell *cell, enum operation op,
                                             struct group_order order)
{
    const uint64_t tag = send_order(cell, op, order);
    settle(cell);
    return outcome_of(cell, tag);
}

static void bad_orders_take_no_slot(void **state)
{
    (void)state;
    struct pair p = pair_start(1);
    const struct group_order query = {.step = GROUP_LOOK}, thaw = {.step = GROUP_THAW};
    const struct wire_request take = take_of((struct group_ticket){1, 2});
    const struct wire_request empty = request_of(OP_GROUP_ORDER, next_tag(), 0);
    uint64_t slot = slot_of(p.east);
    assert_int_equal(outcome_of_order(p.east, OP_GROUP_ORDER, query), SERVICE_BAD_ORDER);
    assert_int_equal(outcome_of_order(p.east, OP_GROUP_QUERY, thaw), SERVICE_BAD_ORDER);
    assert_int_equal(execute(p.east, &empty)->reply.outcome, SERVICE_BAD_ORDER);
    assert_int_equal(execute(p.east, &take)->reply.outcome, SERVICE_NOT_POSSIBLE);
    assert_int_equal(slot_of(p.east), slot);

    /* Once a node names an ACL, only root is an operator.  Any client may send TAKE. */
    change_map(&p, "");
    make_directory(p.east, "/ls/g/acl");
    try_name(p.east, OP_NODE_PUT, "/ls/g/acl/none");
    struct wire_request protect = about(OP_NODE_SET_ACL, "/ls/g/acl/none");
    protect.acl[LEASE_READ] = word("none");
    assert_int_equal(execute(p.east, &protect)->reply.rc, LEASE_OK);
    slot = slot_of(p.east);
    assert_int_equal(outcome_of_order(p.east, OP_GROUP_QUERY, query), SERVICE_REFUSED);
    assert_int_equal(outcome_of_order(p.east, OP_GROUP_ORDER, thaw), SERVICE_REFUSED);
    assert_int_equal(slot_of(p.east), slot);
    const struct wire_request late = take_of((struct group_ticket){1, 2});
    assert_int_equal(execute(p.east, &late)->reply.outcome, SERVICE_DONE);
    assert_int_equal(reply_to(p.east, late.caller.tag)->content.size, 0);

    /* So may those whose list protects acl/, but no others. */
    const char *const lists[] = {"/ls/g/acl/all", "all", "none"};
    struct wire_request everyone = about(OP_NODE_PUT, lists[0]);
    everyone.content = word("*");
    assert_int_equal(execute(p.east, &everyone)->reply.rc, LEASE_OK);
    for (int i = 1; i <= 2; i++) {
        protect = about(OP_NODE_SET_ACL, "/ls/g/acl");
        protect.acl[LEASE_WRITE] = protect.acl[LEASE_CHANGE] = word(lists[i]);
        assert_int_equal(execute(p.east, &protect)->reply.rc, LEASE_OK);
        assert_int_equal(outcome_of_order(p.east, OP_GROUP_QUERY, query),
                         i == 1 ? SERVICE_DONE : SERVICE_REFUSED);
    }
    pair_free(&p);
}

static void names_of_the_group(void **state)
{
    (void)state;
    struct pair p = pair_start(3);
    assert_int_equal(try_name(p.west, OP_NODE_STAT, "/ls/g")->reply.outcome, SERVICE_BAD_NAME);

    /* A follower in no group refuses it, too. */
    const struct wire_request early = about(OP_NODE_STAT, "/ls/g");
    submit(p.west, (await_master(p.west) + 1) % 3, &early);
    settle(p.west);
    assert_int_equal(outcome_of(p.west, early.caller.tag), SERVICE_BAD_NAME);

    /* East opens first, and sends a client to west. */
    seal_both(&p, "pin west w\n");
    open_cell(&p, p.east);
    assert_int_equal(try_name(p.east, OP_NODE_PUT, "/ls/g/w")->directions.cell, id_of(p.west));
    const struct answer *sealed = try_name(p.west, OP_NODE_PUT, "/ls/g/w");
    assert_int_equal(sealed->reply.rc, LEASE_PAUSED);
    assert_int_equal(sealed->directions.pause, LEASE_PAUSE_SEALED);
    assert_int_equal(sealed->reply.retry_ms, 100);
    assert_true(status_of(p.west, 0).report.group_sealed);
    open_cell(&p, p.west);

    /* A member may lag, so it leaves the decision to the master. */
    const struct wire_request unknown = about(OP_NODE_STAT, "/ls/north");
    submit(p.west, (await_master(p.west) + 1) % 3, &unknown);
    settle(p.west);
    assert_int_equal(outcome_of(p.west, unknown.caller.tag), SERVICE_NOT_MASTER);

    /* The state on disk has the names, too. */
    pass(p.west, 2 * (uint64_t)SERVICE_SET_MS);
    for (uint32_t i = 0; i < 3; i++) {
        replica_stop(&p.west->replica[i]);
        replica_start(p.west, i);
    }
    static const char *const names[] = {"/ls/g/w", "/ls/east/w", "/ls/west/w", "/ls/local/w"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const struct service_reply *reply = &try_name(p.west, OP_NODE_PUT, names[i])->reply;
        assert_int_equal(reply->outcome, SERVICE_DONE);
        assert_string_equal(reply->group, "g");
        assert_int_equal(reply->group_epoch, 1);
    }
    assert_int_equal(try_name(p.west, OP_NODE_PUT, "/ls/h/w")->reply.outcome, SERVICE_BAD_NAME);
    assert_false(status_of(p.west, 0).report.group_sealed);
    pair_free(&p);
}

/* A master that was deposed before its cell joined the group must not refuse the group's names. */
static void old_master_refuses_no_name(void **state)
{
    (void)state;
    struct pair p = pair_start(3);
    const uint32_t m = await_master(p.west);
    const struct wire_watch watch = {.watch = 1, .name = word("/ls/g/w")};
    const struct wire_request put = about(OP_NODE_PUT, "/ls/g/w");
    const struct wire_txn txn = {.then = &put, .then_count = 1};
    struct wire_request requests[] = {
        about(OP_NODE_GET, "/ls/g/w"), about(OP_NODE_PUT, "/ls/g/w"),
        about(OP_NODE_PUT, "/ls/local/w"), request_of(OP_NODE_TXN, next_tag(), 0),
        request_of(OP_WATCH_ADD, next_tag(), 0)};
    const size_t count = sizeof requests / sizeof requests[0];
    requests[2].guard = (struct lease_guard){.path = word("/ls/g/w"), .token = 1};
    requests[3].txn = txn;
    requests[4].watches = &watch;
    requests[4].watches_count = 1;
    for (size_t i = 0; i < count; i++) {
        const struct service_reply *reply = &execute(p.west, &requests[i])->reply;
        assert_int_equal(reply->outcome, SERVICE_BAD_NAME);
        assert_int_equal(reply->refused_path.size, i == 2 || i == 3 ? strlen("/ls/g/w") : 0);
    }

    /* In the first turn it still acts as the master, and in the second it has stepped down. */
    p.west->replica[m].cut = true;
    for (int turn = 0; turn < 2; turn++) {
        for (size_t i = 0; i < count; i++) {
            requests[i].caller.tag = next_tag();
            submit(p.west, m, &requests[i]);
        }
        pass(p.west, 3000);
        for (size_t i = 0; i < count; i++) {
            assert_int_equal(outcome_of(p.west, requests[i].caller.tag), SERVICE_NOT_MASTER);
        }
    }
    pair_free(&p);
}

static void every_read_is_directed(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    freeze(p.east, p.west, GROUP_FREEZE_MS_DEFAULT);
    assert_int_equal(try_name(p.east, OP_NODE_STAT, "/ls/g/d/f")->reply.rc, LEASE_OK);
    const struct answer *paused = try_name(p.east, OP_NODE_PUT, "/ls/g/d/f");
    assert_int_equal(paused->reply.rc, LEASE_PAUSED);
    assert_int_equal(paused->reply.retry_ms, 10);
    const struct group_order give = copy_payload(p.east, p.west);
    order(p.east, give);

    static const enum operation ops[] = {OP_NODE_GET,     OP_NODE_STAT, OP_NODE_LIST,
                                         OP_NODE_GET_ACL, OP_LOCK_LIST, OP_LOCK_CHECK,
                                         OP_NODE_PUT};
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        for (unsigned level = WIRE_LINEARIZABLE; level <= WIRE_STALE; level++) {
            struct wire_request request = about(ops[i], "/ls/g/d/f");
            request.level = (enum wire_level)level;
            const struct answer *answer = execute(p.east, &request);
            assert_int_equal(answer->reply.rc, LEASE_MOVED);
            assert_int_equal(answer->directions.cell, id_of(p.west));
            assert_int_equal(answer->directions.ticket.secret, SECRET);
            assert_string_equal(answer->directions.cell_name, "west");
        }
    }
    const struct lease_migrations moves = try_name(p.east, OP_NODE_LIST, "/ls/g")->directions.moves;
    assert_true(moves.count > 0 && bytes_equal(moves.in_transit, word("d")));

    const struct wire_request take = take_of(give.ticket);
    assert_int_equal(execute(p.west, &take)->reply.outcome, SERVICE_DONE);
    assert_int_equal(try_name(p.west, OP_NODE_STAT, "/ls/g/d/f")->reply.rc, LEASE_OK);
    pair_free(&p);
}

/* service_check() compares the keeper with the state after every turn. */
static void deadlines_move_with_the_directory(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    struct wire_request timed = about(OP_NODE_PUT, "/ls/g/d/timed");
    timed.ttl_ms = 2000;
    execute(p.east, &timed);
    open_session(p.east, 0, 1, 11);
    struct wire_request failing = acquire_of(2, 11, "/ls/g/d/delayed");
    failing.delay_ms = 2000;
    execute(p.east, &failing);
    pass(p.east, LEASE + 100);
    assert_int_equal(status_of(p.east, 0).counts.delayed, 1);

    /* 12 holds the lock, and 13 waits. */
    open_session(p.east, 0, 3, 12);
    open_session(p.east, 0, 4, 13);
    acquire(p.east, 0, 5, 12, "/ls/g/d/f");
    struct wire_request waiting = acquire_of(6, 13, "/ls/g/d/f");
    waiting.wait_ms = 5000;
    assert_null(execute(p.east, &waiting));
    announce(p.east, p.west);
    keepalive(p.east, 0, 7, 12);
    acquire(p.east, 0, 8, 13, "/ls/g/d/other");
    pass(p.east, 150);
    assert_int_equal(answer_to(p.east, 7)->directions.bind, id_of(p.west));
    assert_refused(p.east, 8, LEASE_PAUSED);
    assert_int_equal(answer_to(p.east, 8)->directions.bind, id_of(p.west));

    open_session(p.west, 0, 1, 22);
    bind_session(p.east, 9, 12, p.west, 22);
    move(p.east, p.west);
    assert_refused(p.east, 6, LEASE_MOVED);
    assert_int_equal(answer_to(p.east, 6)->directions.cell, id_of(p.west));
    assert_int_equal(answer_to(p.east, 6)->directions.ticket.secret, SECRET);
    assert_int_equal(status_of(p.west, 0).counts.held, 1);
    assert_int_equal(status_of(p.west, 0).counts.delayed, 1);

    pass(p.west, 2100);
    assert_int_equal(status_of(p.west, 0).counts.delayed, 0);
    assert_int_equal(try_name(p.west, OP_NODE_STAT, "/ls/g/d/timed")->reply.rc, LEASE_NO_NODE);
    pair_free(&p);
}

static void the_master_thaws(void **state)
{
    (void)state;
    struct pair p = group_start(3);
    freeze(p.east, p.west, 500);
    pass(p.east, 499);
    assert_int_equal(look(p.east).outgoing.phase, GROUP_PENDING);
    pass(p.east, 1);
    assert_int_equal(look(p.east).outgoing.phase, GROUP_IDLE);

    freeze(p.east, p.west, GROUP_FREEZE_MS_MAX);
    fail_over(p.east);
    assert_int_equal(look(p.east).outgoing.phase, GROUP_PENDING);
    pass(p.east, 200);
    assert_int_equal(look(p.east).outgoing.phase, GROUP_IDLE);
    pair_free(&p);
}

static void the_master_withdraws(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    announce(p.east, p.west);
    pass(p.east, 1000);
    order(p.east,
          (struct group_order){.step = GROUP_PROBE, .peer = id_of(p.west), .name = word("d")});
    pass(p.east, GROUP_ANNOUNCE_MS - 1);
    const struct wire_request take = take_of((struct group_ticket){.number = 1});
    execute(p.east, &take); /* Any client may send it, so it shows no mover. */
    assert_int_equal(look(p.east).announced_count, 1);
    pass(p.east, 1);
    assert_int_equal(look(p.east).announced_count, 0);
    pair_free(&p);
}

static void a_silent_mover_ends_a_long_pause(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    freeze(p.east, p.west, GROUP_FREEZE_MS_MAX);
    pass(p.east, GROUP_ANNOUNCE_MS - 1);
    order(p.east,
          (struct group_order){.step = GROUP_READ, .migration = look(p.east).outgoing.number});
    pass(p.east, GROUP_ANNOUNCE_MS - 1);
    order(p.east, (struct group_order){.step = GROUP_DROP}); /* It concerns another migration. */
    assert_int_equal(look(p.east).outgoing.phase, GROUP_PENDING);
    pass(p.east, 1);
    assert_int_equal(try_name(p.east, OP_NODE_PUT, "/ls/g/d/f")->reply.rc, LEASE_OK);
    pair_free(&p);
}

static void a_full_cell_gives_but_takes_nothing(void **state)
{
    (void)state;
    struct pair p = pair_start(1);
    make_directory(p.east, "/ls/test/d");
    service_set_shortages(p.west->replica[0].s, PAXOS_MEMORY_LOW);
    assert_int_equal(outcome_of_order(p.west, OP_GROUP_ORDER, seal_of(&p, "")),
                     SERVICE_LOW_MEMORY);
    service_set_shortages(p.west->replica[0].s, 0);
    change_map(&p, "");

    service_set_shortages(p.east->replica[0].s, PAXOS_DISK_LOW);
    change_map(&p, "");
    move(p.east, p.west);
    assert_int_equal(try_name(p.east, OP_NODE_PUT, "/ls/g/d/f")->reply.rc, LEASE_MOVED);
    assert_int_equal(try_name(p.east, OP_NODE_PUT, "/ls/g/e")->reply.outcome,
                     SERVICE_LOW_SPACE);
    const struct group_order expect = {.step = GROUP_EXPECT}, piece = {.step = GROUP_PIECE};
    assert_int_equal(outcome_of_order(p.east, OP_GROUP_ORDER, expect), SERVICE_LOW_SPACE);
    assert_int_equal(outcome_of_order(p.east, OP_GROUP_ORDER, piece), SERVICE_LOW_SPACE);
    pair_free(&p);
}

/* Orders east to freeze d, and checks that d is frozen only if the order has succeeded. */
static enum service_outcome freeze_with(struct pair *p, enum paxos_shortage of, uint64_t free_bytes)
{
    announce(p->east, p->west);
    service_set_free(p->east->replica[0].s, of, free_bytes);
    const enum service_outcome outcome =
        outcome_of_order(p->east, OP_GROUP_ORDER, freeze_of(p->west, GROUP_FREEZE_MS_DEFAULT));
    assert_int_equal(look(p->east).outgoing.phase == GROUP_PENDING, outcome == SERVICE_DONE);
    return outcome;
}

static void a_move_needs_memory_for_the_waiters_of_its_directory(void **state)
{
    (void)state;
    enum { ANSWER_BYTES = 1536, SESSIONS = 4, WAITERS = 2 * (SESSIONS - 1) };
    static const struct {
        const char *locks[2];
        uint64_t free_bytes;
        enum service_outcome outcome;
    } rows[] = {
        {{"/ls/g/d", "/ls/g/d/sub/f"}, WAITERS * ANSWER_BYTES - 1, SERVICE_LOW_MEMORY},
        {{"/ls/g/d", "/ls/g/d/sub/f"}, WAITERS * ANSWER_BYTES, SERVICE_DONE},
        {{"/ls/g/d/f", "/ls/g/e/f"}, WAITERS / 2 * ANSWER_BYTES - 1, SERVICE_LOW_MEMORY},
        {{"/ls/g/d/f", "/ls/g/e/f"}, WAITERS / 2 * ANSWER_BYTES, SERVICE_DONE},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct pair p = group_start(1);
        make_directory(p.east, "/ls/g/d/sub");
        make_directory(p.east, "/ls/g/e");
        for (uint64_t session = 1; session <= SESSIONS; session++) {
            open_session(p.east, 0, next_tag(), session);
            bind_session(p.east, next_tag(), session, p.west, /* partner= */ session);
            acquire(p.east, 0, next_tag(), session, rows[i].locks[0]);
            acquire(p.east, 0, next_tag(), session, rows[i].locks[1]);
        }
        pass(p.east, SERVICE_PROPOSE_DELAY_MS);
        assert_int_equal(lease_counts(service_state(p.east->replica[0].s)).waiting, WAITERS);
        if (freeze_with(&p, PAXOS_MEMORY_LOW, rows[i].free_bytes) != rows[i].outcome) {
            fail_msg("row %zu", i);
        }
        pair_free(&p);
    }
}

/* Each node may take a page of the WAL, and these pages may take three quarters of the space. */
static void a_move_needs_disk_space_for_the_nodes_of_its_directory(void **state)
{
    (void)state;
    enum { NODES = 3, NEEDED_BYTES = NODES * 4096 / 3 * 4, OTHER_NODES = 20 };
    static const uint8_t content[2000];
    static const struct {
        uint64_t free_bytes, wal_room;
        enum service_outcome outcome;
    } rows[] = {
        {NEEDED_BYTES - 1, NEEDED_BYTES, SERVICE_LOW_SPACE},
        {1 << 30, NEEDED_BYTES - 1, SERVICE_LOW_SPACE}, /* The store has many free pages. */
        {NEEDED_BYTES, NEEDED_BYTES, SERVICE_DONE},
    };
    for (size_t row = 0; row < sizeof rows / sizeof *rows; row++) {
        struct pair p = group_start(1);
        make_directory(p.east, "/ls/g/d/sub");
        for (unsigned i = 0; i < OTHER_NODES; i++) {
            char name[16];
            snprintf(name, sizeof name, "/ls/g/e%u", i);
            struct wire_request put = about(OP_NODE_PUT, name);
            put.content = bytes_of(content, sizeof content);
            assert_int_equal(execute(p.east, &put)->reply.outcome, SERVICE_DONE);
        }
        service_set_wal_room(p.east->replica[0].s, rows[row].wal_room);
        assert_int_equal(freeze_with(&p, PAXOS_DISK_LOW, rows[row].free_bytes), rows[row].outcome);
        pair_free(&p);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bad_orders_take_no_slot),
        cmocka_unit_test(names_of_the_group),
        cmocka_unit_test(old_master_refuses_no_name),
        cmocka_unit_test(every_read_is_directed),
        cmocka_unit_test(deadlines_move_with_the_directory),
        cmocka_unit_test(the_master_thaws),
        cmocka_unit_test(the_master_withdraws),
        cmocka_unit_test(a_silent_mover_ends_a_long_pause),
        cmocka_unit_test(a_full_cell_gives_but_takes_nothing),
        cmocka_unit_test(a_move_needs_memory_for_the_waiters_of_its_directory),
        cmocka_unit_test(a_move_needs_disk_space_for_the_nodes_of_its_directory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
