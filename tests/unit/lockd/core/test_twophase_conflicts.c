/* SPDX-License-Identifier: Apache-2.0
 *
 * Conflicting cross-cell transactions take turns at their coordinator, instead of being refused.
 */
#include "tests/unit/lockd/core/twophase.h"

enum { SESSION = 11, OTHER_CLIENT = 2, WAITING_MAX = 256, WAIT_MS = 250 };

static uint64_t write_as(struct scene *s, uint64_t client, const char *east, const char *west)
{
    struct wire_request request = about(OP_NODE_TXN, "");
    request.caller.client = client;
    submit_both(s->east, request, east, west, "other");
    settle_delayed(s->east);
    return request.caller.tag;
}

static void conflicting_txns_commit_in_order_with_one_entry_each(void **state)
{
    (void)state;
    struct scene *s = scene_start(3);
    const uint64_t first = prepare_both(s, 0);
    const uint64_t slot = slot_of(s->east);
    const uint64_t tags[] = {first, write_both(s, 0, "second"), write_both(s, 0, "third")};
    assert_int_equal(slot_of(s->east), slot);
    for (int i = 0; i < 2; i++) {
        carry(s, TWOPHASE_VOTE);
        assert_int_equal(outcome_of(s->east, tags[i]), SERVICE_DONE);
        assert_true(is_open(s->east, tags[i + 1]));
        assert_int_equal(slot_of(s->east), slot + (uint64_t)i + 1);
        carry(s, TWOPHASE_COMMIT);
        carry(s, TWOPHASE_PREPARE);
        carry(s, TWOPHASE_DONE);
    }
    carry_all(s);
    assert_int_equal(outcome_of(s->east, tags[2]), SERVICE_DONE);
    assert_ended(s, "third");
    scene_free(s);
}

static void only_a_shared_name_makes_a_txn_wait(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    prepare_both(s, 0);
    const uint64_t at_participant = write_as(s, OTHER_CLIENT, "/ls/g/d/own", WEST_FILE);
    assert_int_equal(s->count, 1);
    const uint64_t apart = write_as(s, OTHER_CLIENT, "/ls/g/d/apart", "/ls/g/w/apart");
    assert_int_equal(s->count, 2);
    carry_all(s);
    assert_int_equal(outcome_of(s->east, at_participant), SERVICE_DONE);
    assert_int_equal(outcome_of(s->east, apart), SERVICE_DONE);
    assert_file(s->west, "w/f", "other");
    scene_free(s);
}

static void a_stuck_predecessor_ends_the_wait(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    prepare_both(s, 0);
    const uint64_t early = write_both(s, 0, "never");
    pass(s->east, WAIT_MS / 2);
    assert_true(is_open(s->east, early));
    pass(s->east, WAIT_MS / 2);
    assert_refused(s->east, early, LEASE_PAUSED);
    assert_refused(s->east, write_both(s, 0, "never"), LEASE_PAUSED);
    assert_ended(s, "new");
    scene_free(s);
}

static void the_number_of_waiting_txns_is_limited(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    prepare_both(s, 0);
    struct wire_request request;
    for (uint32_t i = 0; i <= WAITING_MAX; i++) {
        request = about(OP_NODE_TXN, "");
        submit_both(s->east, request, EAST_FILE, WEST_FILE, "never");
    }
    settle(s->east);
    assert_refused(s->east, request.caller.tag, LEASE_PAUSED);
    assert_true(is_open(s->east, request.caller.tag - 1));
    scene_free(s);
}

static void a_wait_ends_with_its_client_or_the_mastership(void **state)
{
    (void)state;
    struct scene *s = scene_start(3);
    const uint32_t master = await_master(s->east);
    prepare_both(s, 0);
    write_as(s, OTHER_CLIENT, EAST_FILE, WEST_FILE);
    service_disconnected(s->east->replica[master].s, OTHER_CLIENT);
    assert_ended(s, "new");

    prepare_both(s, 0);
    const uint64_t tag = write_both(s, 0, "never");
    service_hand_over(s->east->replica[master].s, s->east->now_ms);
    carry_all(s);
    assert_int_equal(outcome_of(s->east, tag), SERVICE_NOT_MASTER);
    scene_free(s);
}

/* Otherwise the original could commit after its retry was refused. */
static void a_retry_does_not_overtake_its_waiting_original(void **state)
{
    (void)state;
    struct scene *s = scene_start(1);
    struct wire_request open = request_of(OP_SESSION_OPEN, next_tag(), SESSION);
    open.lease_ms = LONG_LEASE;
    assert_int_equal(execute(s->east, &open)->reply.outcome, SERVICE_DONE);
    prepare_both(s, 0);
    const uint64_t original = write_both(s, SESSION, "never");
    const uint64_t retry = write_both(s, SESSION, "never");
    assert_refused(s->east, original, LEASE_PAUSED);
    assert_refused(s->east, retry, LEASE_PAUSED);
    assert_ended(s, "new");
    scene_free(s);
}

/* Returns true if the transaction has started.  Its PREPARE is lost. */
static bool start_sized(struct scene *s, const char *principal, size_t size)
{
    static const uint8_t content[LEASE_CONTENT_MAX];
    char east[32], west[32];
    struct wire_request request = about(OP_NODE_TXN, "");
    snprintf(east, sizeof east, "/ls/g/d/%u", (unsigned)request.caller.tag);
    snprintf(west, sizeof west, "/ls/g/w/%u", (unsigned)request.caller.tag);
    struct wire_request puts[] = {about(OP_NODE_PUT, east), about(OP_NODE_PUT, west)};
    puts[1].content = bytes_of(content, size);
    const struct wire_txn txn = {.then = puts, .then_count = 2};
    request.txn = txn;
    request.caller.principal = word(principal);
    submit(s->east, await_master(s->east), &request);
    settle_delayed(s->east);
    if (!is_open(s->east, request.caller.tag)) {
        assert_paused(s->east, request.caller.tag, LEASE_PAUSE_OUTRANKED);
    }
    return is_open(s->east, request.caller.tag);
}

static void large_txns_leave_room_for_small_ones_and_for_other_users(void **state)
{
    (void)state;
    struct pair p = pair_start(1);
    cell_free(p.east);
    p.east = cell_new(1);
    p.east->bytes_max = p.east->value_max = 4 * LEASE_CONTENT_MAX;
    replica_start(p.east, 0);
    struct scene *s = scene_of(group_of(p));
    for (int round = 0; round < 2; round++) {
        s->east->look = NULL;
        for (int i = 0; i < 20; i++) {
            assert_int_equal(start_sized(s, "greedy", LEASE_CONTENT_MAX), i < 16);
        }
        assert_true(start_sized(s, "greedy", 100));
        assert_true(start_sized(s, "modest", LEASE_CONTENT_MAX));
        pass(s->east, 3000); /* They time out, and no longer count. */
        s->east->look = record_output;
        greet(s);
    }
    scene_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(conflicting_txns_commit_in_order_with_one_entry_each),
        cmocka_unit_test(only_a_shared_name_makes_a_txn_wait),
        cmocka_unit_test(a_stuck_predecessor_ends_the_wait),
        cmocka_unit_test(the_number_of_waiting_txns_is_limited),
        cmocka_unit_test(large_txns_leave_room_for_small_ones_and_for_other_users),
        cmocka_unit_test(a_wait_ends_with_its_client_or_the_mastership),
        cmocka_unit_test(a_retry_does_not_overtake_its_waiting_original),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
