/* SPDX-License-Identifier: Apache-2.0
 *
 * Fair queueing of commands, in a cell of one whose disk takes a time that grows with the
 * bytes.
 */
#include "tests/unit/lockd/core/requests.h"

#include "lease/znode/protocol.h"
#include "lockd/core/commands/backlog.h"

enum {
    SMALL = 20,
    LARGE = 100000,
    QUIET = 1000,    /* A client; those below it flood. */
    COMMAND_US = 10, /* What the disk needs for each command, and for each KiB. */
    SYNC_US = 1000,
};

struct world {
    struct cell *cell;
    uint64_t tag;
    struct {
        size_t size; /* Of the client's values; 0: it sends only once. */
        uint64_t done, last_tag;
    } clients[QUIET + 1];
    uint32_t refused;
};

static int open_world(void **state)
{
    struct world *w = calloc(1, sizeof *w);
    *state = w;
    w->cell = cell_new(1);
    w->cell->commands_max = 65536;
    w->cell->bytes_max = 64 * 1024 * 1024;
    w->cell->value_max = SERVICE_BATCH_BYTES;
    w->tag = TAGS_MAX;
    replica_start(w->cell, 0);
    await_master(w->cell);
    return 0;
}

static int close_world(void **state)
{
    struct world *w = *state;
    cell_free(w->cell);
    free(w);
    return 0;
}

static struct wire_request put_of(uint64_t client, uint64_t tag, size_t size)
{
    static const uint8_t content[LEASE_CONTENT_MAX];
    struct wire_request request = request_of(OP_NODE_PUT, tag, /* session= */ 0);
    request.caller.client = client;
    request.name = bytes_of("/ls/test/f", 10);
    request.content = bytes_of(content, size);
    return request;
}

static void put(struct world *w, uint64_t client, uint64_t tag, size_t size)
{
    const struct wire_request request = put_of(client, tag, size);
    submit(w->cell, 0, &request);
}

/* The clients from `first` on each keep `window` puts outstanding. */
static void flood(struct world *w, uint64_t first, uint32_t clients, uint32_t window,
                  size_t size)
{
    for (uint64_t client = first; client < first + clients; client++) {
        w->clients[client].size = size;
        for (uint32_t i = 0; i < window; i++) {
            put(w, client, ++w->tag, size);
        }
    }
}

/* Of the commands that the disk has yet to write. */
static uint64_t unsynced_cost(const struct replica *r)
{
    uint64_t cost = 0;
    for (uint32_t i = 0; i < r->writes_count; i++) {
        for (uint32_t j = 0; j < r->writes[i].entries_count; j++) {
            const struct paxos_value *value = &r->writes[i].entries[j].value;
            struct reader reader = reader_over(value->data);
            struct lease_command command;
            while (value->kind == PAXOS_COMMANDS && !read_done(&reader)) {
                assert_true(lease_command_decode(&reader, &command));
                cost += 1 + command.content.size / BACKLOG_COST_BYTES;
            }
        }
    }
    return cost;
}

/* Writes all proposed commands with one sync, and returns their cost.  The clients must get
 * their replies in order. */
static uint64_t commit(struct world *w)
{
    struct cell *cell = w->cell;
    turn(cell, 0);
    const uint64_t cost = unsynced_cost(&cell->replica[0]);
    cell->now_ms += (SYNC_US + cost * COMMAND_US) / 1000;
    sync_disk(cell, 0);
    turn(cell, 0);
    for (uint32_t i = 0; i < cell->answers_count; i++) {
        const struct service_reply *reply = &cell->answers[i].reply;
        if (reply->outcome == SERVICE_DONE) {
            assert_true(reply->tag > w->clients[reply->client].last_tag);
            w->clients[reply->client].last_tag = reply->tag;
            w->clients[reply->client].done++;
        }
        w->refused += reply->outcome != SERVICE_DONE;
        if (w->clients[reply->client].size > 0) {
            put(w, reply->client, ++w->tag, w->clients[reply->client].size);
        }
    }
    cell->answers_count = 0;
    return cost;
}

static void commit_times(struct world *w, uint32_t times)
{
    for (uint32_t i = 0; i < times; i++) {
        commit(w);
    }
}

/* The cost of what is written until the quiet client has the answer to one put. */
static uint64_t cost_of_quiet_put(struct world *w, size_t size)
{
    uint64_t cost = 0;
    put(w, QUIET, ++w->tag, size);
    for (const uint64_t done = w->clients[QUIET].done; w->clients[QUIET].done == done;) {
        cost += commit(w);
        assert_true(cost < 100 * BACKLOG_BUDGET);
    }
    return cost;
}

/* Fills the budget, so that later bulk commands wait.  The disk stalls. */
static void use_up_budget(struct world *w)
{
    settle(w->cell);
    w->cell->replica[0].stalled = true;
    for (uint32_t i = 0; i < 5; i++) {
        put(w, QUIET - 1, ++w->tag, LEASE_CONTENT_MAX);
    }
}

static void end_stall(struct world *w)
{
    w->cell->replica[0].stalled = false;
    settle(w->cell);
}

/* -------------------------------------------------------------------- tests */

static void a_quiet_put_overtakes(struct world *w, uint32_t window, size_t size,
                                  size_t quiet_size)
{
    flood(w, 1, 64, window, size);
    commit_times(w, 40);
    assert_true(cost_of_quiet_put(w, quiet_size) < 3 * BACKLOG_BUDGET); /* The first. */
    for (uint32_t i = 0; i < 3; i++) {
        commit_times(w, quiet_size == SMALL ? 3 : 140); /* It stays below its share. */
        assert_in_range(cost_of_quiet_put(w, quiet_size), 1,
                        2 * BACKLOG_SHARED_BUDGET + quiet_size / BACKLOG_COST_BYTES);
    }
    assert_int_equal(w->refused, 0);
}

static void small_beside_small(void **state)
{
    a_quiet_put_overtakes(*state, 64, SMALL, SMALL);
}

static void small_beside_large(void **state)
{
    a_quiet_put_overtakes(*state, 2, LARGE, SMALL);
}

static void large_beside_large(void **state)
{
    a_quiet_put_overtakes(*state, 1, LARGE, LARGE);
}

static void floods_share_by_cost(void **state)
{
    struct world *w = *state;
    flood(w, 1, 1, 3000, SMALL);
    flood(w, 2, 1, 20, LARGE);
    commit_times(w, 20);
    const uint64_t small = w->clients[1].done;
    const uint64_t large = w->clients[2].done * (LARGE / BACKLOG_COST_BYTES);
    assert_in_range(small, large * 8 / 10, large * 12 / 10);
}

/* Neither a crowd of ordinary clients nor a lone bulk load gets the small budget. */
static void entries_stay_large_without_competition(void **state)
{
    struct world *w = *state;
    flood(w, 1, 256, 1, SMALL);
    commit_times(w, 3);
    assert_true(commit(w) >= 256);
    memset(w->clients, 0, sizeof w->clients);
    commit(w);
    flood(w, 1, 1, 3000, SMALL);
    commit_times(w, 3);
    assert_true(commit(w) >= BACKLOG_BUDGET);
    cost_of_quiet_put(w, SMALL);
    assert_true(commit(w) < 2 * BACKLOG_SHARED_BUDGET);
    w->cell->now_ms += BACKLOG_QUIET_MS;
    commit_times(w, 3);
    assert_true(commit(w) >= BACKLOG_BUDGET);
}

/* The first commands of each burst are light. */
static void pipelining_clients_are_not_quiet(void **state)
{
    enum { CLIENTS = 4, WINDOW = 64 };
    struct world *w = *state;
    for (uint64_t client = 1; client <= CLIENTS; client++) {
        flood(w, client, 1, WINDOW, SMALL);
    }
    for (uint32_t i = 0; i < 5; i++) {
        assert_int_equal(commit(w), CLIENTS * WINDOW);
    }
}

static void a_quiet_put_at_the_end_of_a_bulk_entry_counts(void **state)
{
    struct world *w = *state;
    flood(w, 1, 1, BACKLOG_BUDGET / 2, SMALL);
    cost_of_quiet_put(w, SMALL);
    assert_true(commit(w) < 2 * BACKLOG_SHARED_BUDGET);
}

/* Few commands in flight don't delay a new one, and many do for a moment. */
static void a_busy_master_proposes_larger_entries(void **state)
{
    enum { BUSY = 16 };
    struct world *w = *state;
    const struct replica *r = &w->cell->replica[0];
    settle(w->cell);
    w->cell->replica[0].stalled = true;
    for (uint64_t client = 1; client <= BUSY + 2; client++) {
        put(w, client, ++w->tag, SMALL);
        turn(w->cell, 0);
        assert_int_equal(unsynced_cost(r), client < BUSY ? client : BUSY);
    }
    w->cell->now_ms += SERVICE_PROPOSE_DELAY_MS;
    turn(w->cell, 0);
    assert_int_equal(unsynced_cost(r), BUSY + 2);
    end_stall(w);
}

static void a_slow_disk_gets_a_larger_budget(void **state)
{
    enum { WRITE_MS = 10 };
    struct world *w = *state;
    for (uint32_t i = 0; i < 2 * WRITE_MS; i++) {
        pass(w->cell, 1000);
        put(w, QUIET, ++w->tag, SMALL);
        turn(w->cell, 0);
        w->cell->now_ms += WRITE_MS - 1;
        commit(w);
    }
    flood(w, 1, 1, 3000, SMALL);
    cost_of_quiet_put(w, SMALL);
    assert_in_range(commit(w), WRITE_MS * BACKLOG_BUDGET_PER_MS, BACKLOG_BUDGET / 2);
}

/* Each is new, so each overtakes the flood at first. */
static void new_clients_do_not_starve_a_flood(void **state)
{
    struct world *w = *state;
    flood(w, 1, 1, 20, LARGE);
    commit_times(w, 3);
    const uint64_t before = w->clients[1].done;
    for (uint64_t client = 2; client < QUIET; client++) {
        put(w, client, ++w->tag, BACKLOG_SHARED_BUDGET * BACKLOG_COST_BYTES);
        commit(w);
        w->cell->unchecked = true;
    }
    assert_true(w->clients[1].done > before + 20);
}

static void a_session_keeps_its_order_across_connections(void **state)
{
    struct world *w = *state;
    open_session(w->cell, 0, 1, /* session= */ 7);
    use_up_budget(w);
    /* Client 1 is far beyond its share.  Client 2 then depends on it through the session. */
    static const struct {
        uint64_t client, session;
        size_t size;
    } puts[] = {{1, 0, LARGE}, {1, 0, LARGE}, {1, 7, SMALL}, {2, 7, SMALL}, {2, 0, SMALL}};
    for (uint32_t i = 0; i < sizeof puts / sizeof puts[0]; i++) {
        struct wire_request request = put_of(puts[i].client, 10 + i, puts[i].size);
        request.session = puts[i].session;
        submit(w->cell, 0, &request);
    }
    put(w, 3, 9, SMALL);
    end_stall(w);
    for (uint64_t tag = 10; tag < 15; tag++) {
        assert_int_equal(outcome_of(w->cell, tag), SERVICE_DONE);
        assert_true(reply_to(w->cell, tag)->revision > reply_to(w->cell, tag - 1)->revision);
    }
}

static void a_command_that_waits_too_long_is_refused(void **state)
{
    struct world *w = *state;
    open_session(w->cell, 0, 1, /* session= */ 7);
    w->cell->now_ms += BACKLOG_WAIT_MS; /* The late turn extends the lease. */
    use_up_budget(w);
    put(w, 1, 2, LARGE);
    const struct wire_request closing = request_of(OP_SESSION_CLOSE, 3, 7);
    submit(w->cell, 0, &closing);
    for (uint32_t i = 0; i < 2;
         i++) { /* A disk that stalls for good would end the mastership. */
        assert_null(answer_to(w->cell, 2));
        w->cell->now_ms += BACKLOG_WAIT_MS / 2;
        turn(w->cell, 0);
    }
    assert_int_equal(outcome_of(w->cell, 2), SERVICE_OVERLOADED);
    assert_true(reply_to(w->cell, 2)->retry_ms > 0);
    end_stall(w);
    assert_int_equal(outcome_of(w->cell, 3), SERVICE_DONE);
}

/* The client's commands wait too long again and again. */
static void a_client_with_a_deep_window_gets_its_share(void **state)
{
    struct world *w = *state;
    w->cell->unchecked = true;
    flood(w, 1, 8, 2, LARGE);
    flood(w, 9, 1, 60, LARGE);
    for (uint32_t i = 0; i < 100; i++) {
        w->cell->now_ms += BACKLOG_WAIT_MS / 20;
        commit(w);
    }
    assert_true(w->refused > 0);
    assert_in_range(w->clients[9].done, w->clients[1].done * 8 / 10,
                    w->clients[1].done * 12 / 10);
}

static void a_flood_leaves_room_for_others(void **state)
{
    struct world *w = *state;
    use_up_budget(w);
    for (uint64_t tag = 10; tag < 10 + w->cell->bytes_max / LEASE_CONTENT_MAX; tag++) {
        put(w, 1, tag, LEASE_CONTENT_MAX);
    }
    put(w, 2, 2, LEASE_CONTENT_MAX);
    put(w, 3, 3, SMALL);
    turn(w->cell, 0);
    assert_int_equal(outcome_of(w->cell, 200), SERVICE_OVERLOADED);
    assert_true(reply_to(w->cell, 200)->retry_ms > 0);
    end_stall(w);
    assert_int_equal(outcome_of(w->cell, 2), SERVICE_DONE);
    assert_int_equal(outcome_of(w->cell, 3), SERVICE_DONE);
}

static void the_commands_of_a_disconnected_client_are_executed(void **state)
{
    struct world *w = *state;
    static char content[LARGE] = "#2";
    memset(content + 2, ' ', sizeof content - 3);
    use_up_budget(w);
    ask(w->cell, 0, OP_NODE_PUT, 1, 2, "/ls/test/f", content);
    service_disconnected(w->cell->replica[0].s, 1);
    end_stall(w);
    assert_null(answer_to(w->cell, 2));
    assert_true(w->cell->executed[2] != 0);
}

static void a_shutdown_completes_the_backlog(void **state)
{
    struct world *w = *state;
    use_up_budget(w);
    put(w, 1, 2, LARGE);
    service_hand_over(w->cell->replica[0].s, w->cell->now_ms);
    pass(w->cell, 10);
    end_stall(w);
    assert_int_equal(outcome_of(w->cell, 2), SERVICE_DONE);
}

static void a_lost_mastership_refuses_the_backlog(void **state)
{
    struct world *w = *state;
    use_up_budget(w);
    put(w, 1, 2, LARGE);
    service_hand_over(w->cell->replica[0].s, w->cell->now_ms);
    pass(w->cell, 1000);
    assert_int_equal(outcome_of(w->cell, 2), SERVICE_NOT_MASTER);
}

static void a_session_expires_in_time(void **state)
{
    struct world *w = *state;
    open_session(w->cell, 0, 1, /* session= */ 7);
    w->cell->answers_count = 0;
    const uint64_t end_ms = w->cell->now_ms + LEASE;
    w->cell->unchecked = true;
    flood(w, 1, 64, 500, SMALL);
    while (w->cell->now_ms <= end_ms) {
        commit(w);
    }
    commit(w);
    assert_false(session_exists(w->cell, 0, 7));
}

#define IN_A_WORLD(test) cmocka_unit_test_setup_teardown(test, open_world, close_world)

static uint32_t cost_of_command(struct world *w, const struct lease_command *command)
{
    struct pending pending = {.client = QUIET, .size = 1};
    (void)backlog_delays(w->cell->replica[0].s, &pending, command);
    return pending.cost;
}

/* Each of them checks an access list, although it is short and changes nothing. */
static void conditions_and_checks_have_a_cost(void **state)
{
    enum { COUNT = 100 };
    uint8_t bytes[COUNT * 64];
    struct writer w = writer_over(bytes, sizeof bytes);
    lease_txn_body_begin(&w, COUNT, /* then= */ 0, /* otherwise= */ 0);
    for (uint32_t i = 0; i < COUNT; i++) {
        const struct lease_condition exists = {.test = LEASE_IF_EXISTS, .path = bytes_of("f", 1)};
        lease_condition_encode(&exists, &w);
    }
    struct lease_command command = {.type = LEASE_CMD_TXN, .txn_body = bytes_of(bytes, w.size)};
    assert_int_equal(cost_of_command(*state, &command), 1 + COUNT);

    w = writer_over(bytes, sizeof bytes);
    write_u32(&w, /* xid= */ 1);
    write_u32(&w, ZK_MULTI);
    for (uint32_t i = 0; i <= COUNT; i++) {
        write_u32(&w, i < COUNT ? ZK_CHECK : UINT32_MAX);
        write_u8(&w, /* done= */ i == COUNT);
        write_u32(&w, UINT32_MAX);
        if (i < COUNT) {
            write_bytes(&w, bytes_of("/f", 2));
            write_u32(&w, /* version= */ 0);
        }
    }
    command = (struct lease_command){.type = LEASE_CMD_ZNODE, .packet = bytes_of(bytes, w.size)};
    command.target.session = 1;
    assert_int_equal(cost_of_command(*state, &command), 1 + COUNT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        IN_A_WORLD(small_beside_small),
        IN_A_WORLD(small_beside_large),
        IN_A_WORLD(large_beside_large),
        IN_A_WORLD(floods_share_by_cost),
        IN_A_WORLD(conditions_and_checks_have_a_cost),
        IN_A_WORLD(entries_stay_large_without_competition),
        IN_A_WORLD(pipelining_clients_are_not_quiet),
        IN_A_WORLD(a_quiet_put_at_the_end_of_a_bulk_entry_counts),
        IN_A_WORLD(a_busy_master_proposes_larger_entries),
        IN_A_WORLD(a_slow_disk_gets_a_larger_budget),
        IN_A_WORLD(new_clients_do_not_starve_a_flood),
        IN_A_WORLD(a_session_keeps_its_order_across_connections),
        IN_A_WORLD(a_command_that_waits_too_long_is_refused),
        IN_A_WORLD(a_client_with_a_deep_window_gets_its_share),
        IN_A_WORLD(a_flood_leaves_room_for_others),
        IN_A_WORLD(the_commands_of_a_disconnected_client_are_executed),
        IN_A_WORLD(a_shutdown_completes_the_backlog),
        IN_A_WORLD(a_lost_mastership_refuses_the_backlog),
        IN_A_WORLD(a_session_expires_in_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
