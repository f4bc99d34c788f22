/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests that end together by the thousand are answered over several turns, each exactly once.
 */
#include "tests/unit/lockd/core/requests.h"

enum { CROWD = 5000, SESSIONS = 10, TURN_MAX = 2100, FIRST_TAG = 10000 };

static struct {
    uint32_t outcomes[32];
    uint32_t replies[CROWD]; /* By tag. */
    uint32_t turn_max;
} seen;

/* Takes the crowd's replies away from the cell, which has no room for them. */
static void count(void *context, uint32_t index, const struct service_output *output)
{
    (void)index;
    struct cell *cell = context;
    for (uint32_t i = 0; i < output->replies_count; i++) {
        const struct service_reply *reply = &output->replies[i];
        if (reply->tag >= FIRST_TAG) {
            seen.outcomes[reply->outcome]++;
            assert_int_equal(seen.replies[reply->tag - FIRST_TAG]++, 0);
            cell->answers_count--;
        }
    }
    seen.turn_max = output->replies_count > seen.turn_max ? output->replies_count : seen.turn_max;
}

static struct cell *start(void)
{
    struct cell *cell = cell_new(3);
    cell->reads_max = CROWD;
    cell->value_max = 64 * 1024;
    for (uint32_t i = 0; i < 3; i++) {
        replica_start(cell, i);
    }
    assert_int_equal(await_master(cell), 0);
    for (uint64_t session = 1; session <= SESSIONS + 1; session++) {
        struct wire_request request = request_of(OP_SESSION_OPEN, session, session);
        request.lease_ms = 60000;
        submit(cell, 0, &request);
    }
    acquire(cell, 0, /* tag= */ 100, SESSIONS + 1, "/ls/test/lock");
    settle(cell);
    memset(&seen, 0, sizeof seen);
    cell->look = count;
    cell->look_context = cell;
    return cell;
}

/* Session i uses client i. */
static void send_crowd(struct cell *cell, enum operation op)
{
    cell->unchecked = true;
    for (uint32_t i = 0; i < CROWD; i++) {
        struct wire_request request =
            acquire_of(FIRST_TAG + i, 1 + i % SESSIONS, "/ls/test/lock");
        request.method = op;
        request.caller.client = request.session;
        request.handle = i;
        request.limit = 1;
        request.name.size = op == OP_SESSION_KEEPALIVE ? 0 : request.name.size;
        submit(cell, 0, &request);
        if (i % 250 == 249) {
            settle(cell);
            pass(cell, op == OP_LOCK_ACQUIRE ? 100 : 0); /* Waiters force no entry. */
        }
    }
    cell->unchecked = false;
}

static void assert_all(const struct cell *cell, enum service_outcome outcome, uint32_t expected)
{
    service_check(cell->replica[0].s);
    assert_int_equal(seen.outcomes[outcome], expected);
    assert_in_range(seen.turn_max, 1, TURN_MAX);
}

static void one_round_confirms_all_keepalives(void **state)
{
    (void)state;
    struct cell *cell = start();
    send_crowd(cell, OP_SESSION_KEEPALIVE);
    pass(cell, 300);
    assert_all(cell, SERVICE_DONE, CROWD);
    cell_free(cell);
}

static void a_lost_mastership_refuses_all(void **state)
{
    (void)state;
    static const enum operation ops[] = {OP_SESSION_KEEPALIVE, OP_NODE_STAT};
    for (size_t i = 0; i < sizeof ops / sizeof *ops; i++) {
        struct cell *cell = start();
        cell->replica[0].cut = true;
        send_crowd(cell, ops[i]);
        pass(cell, 2000);
        assert_all(cell, SERVICE_NOT_MASTER, CROWD);
        cell_free(cell);
    }
}

static void reads_time_out_together(void **state)
{
    (void)state;
    struct cell *cell = start();
    for (uint64_t i = 0; i < CROWD; i++) {
        struct wire_request read = request_of(OP_NODE_STAT, FIRST_TAG + i, /* session= */ 0);
        read.name = bytes_of("/ls/test/lock", 13);
        read.level = WIRE_SEQUENTIAL;
        read.read_wait_ms = 500;
        read.min_revision = 1000;
        submit(cell, 1, &read);
    }
    pass(cell, 1000);
    assert_all(cell, SERVICE_TOO_OLD, CROWD);
    cell_free(cell);
}

/* The clients from 6 on disconnect after the first turn that has answered some. */
static void waiters_outlast_their_mastership(void **state)
{
    (void)state;
    struct cell *cell = start();
    send_crowd(cell, OP_LOCK_ACQUIRE);
    cell->replica[0].cut = true;
    while (seen.turn_max == 0) {
        cell->now_ms += 100;
        turn(cell, 0);
    }
    for (uint64_t client = 6; client <= SESSIONS; client++) {
        service_disconnected(cell->replica[0].s, client);
    }
    pass(cell, 1);
    assert_all(cell, SERVICE_UNKNOWN, CROWD / 2);
    cell_free(cell);
}

/* The waiters of closed connections aren't freed yet when their retries arrive. */
static void closed_connections_get_no_replies(void **state)
{
    (void)state;
    struct cell *cell = start();
    send_crowd(cell, OP_LOCK_ACQUIRE);
    for (uint64_t client = 1; client <= SESSIONS; client++) {
        service_disconnected(cell->replica[0].s, client);
    }
    const size_t before = cell->allocated;
    turn(cell, 0);
    const size_t step = before - cell->allocated;
    struct wire_request retry = acquire_of(/* tag= */ 200, SESSIONS, "/ls/test/lock");
    retry.caller.client = 99;
    retry.request = FIRST_TAG + CROWD - 1;
    submit(cell, 0, &retry);
    struct wire_request close = request_of(OP_SESSION_CLOSE, /* tag= */ 201, SESSIONS);
    close.caller.client = 99;
    settle(cell);
    assert_true(before - cell->allocated > 4 * step);
    submit(cell, 0, &close);
    settle(cell);
    assert_int_equal(outcome_of(cell, 200), SERVICE_REFUSED);
    assert_all(cell, SERVICE_UNKNOWN, 0);
    cell_free(cell);
}

/* Each of these lists counts thousands of claims to find its first. */
static void lists_that_skip_share_turns(void **state)
{
    (void)state;
    enum { LISTS = 100 };
    struct cell *cell = start();
    send_crowd(cell, OP_LOCK_ACQUIRE);
    for (uint64_t i = 0; i < LISTS; i++) {
        struct wire_request list = request_of(OP_LOCK_LIST, FIRST_TAG + i, /* session= */ 0);
        list.name = bytes_of("/ls/test/lock", 13);
        list.skip = CROWD;
        list.limit = 1;
        submit(cell, 0, &list);
    }
    settle(cell);
    assert_all(cell, SERVICE_DONE, LISTS);
    assert_in_range(seen.turn_max, 1, LISTS / 10);
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_round_confirms_all_keepalives),
        cmocka_unit_test(a_lost_mastership_refuses_all),
        cmocka_unit_test(reads_time_out_together),
        cmocka_unit_test(waiters_outlast_their_mastership),
        cmocka_unit_test(closed_connections_get_no_replies),
        cmocka_unit_test(lists_that_skip_share_turns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
