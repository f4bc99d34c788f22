/* SPDX-License-Identifier: Apache-2.0
 *
 * Clients take turns with the reads that don't fit into one turn.
 */
#include "tests/unit/lockd/core/requests.h"

enum { GREEDY = 20, EACH = 50, READS = GREEDY * EACH, MODEST = GREEDY + 1, FIRST_TAG = 100 };

static const enum wire_level levels[] = {WIRE_LINEARIZABLE, WIRE_LEASE, WIRE_STALE};

static void submit_get(struct cell *cell, uint64_t client, uint64_t tag, enum wire_level level,
                       const char *name)
{
    struct wire_request read = request_of(OP_NODE_GET, tag, /* session= */ 0);
    read.name = bytes_of(name, strlen(name));
    read.caller.client = client;
    read.level = level;
    submit(cell, 0, &read);
}

static void submit_read(struct cell *cell, uint64_t client, uint64_t tag, enum wire_level level)
{
    submit_get(cell, client, tag, level, "/ls/test/f");
}

/* The greedy clients ask for the largest file, one client after the other. */
static struct cell *start_flood(enum wire_level level)
{
    static const uint8_t content[LEASE_CONTENT_MAX];
    struct cell *cell = cell_new(3);
    cell->reads_max = 2 * READS;
    cell->bytes_max = cell->value_max = 4 * LEASE_CONTENT_MAX;
    for (uint32_t i = 0; i < 3; i++) {
        replica_start(cell, i);
    }
    assert_int_equal(await_master(cell), 0);
    struct wire_request write = request_of(OP_NODE_PUT, /* tag= */ 1, /* session= */ 0);
    write.name = bytes_of("/ls/test/f", 10);
    write.content = bytes_of(content, sizeof content);
    submit(cell, 0, &write);
    write.name = bytes_of("/ls/test/small", 14);
    write.content.size = 100;
    submit(cell, 0, &write);
    settle(cell);
    cell->answers_count = 0;
    for (uint64_t i = 0; i < READS; i++) {
        submit_read(cell, 1 + i / EACH, FIRST_TAG + i, level);
    }
    return cell;
}

static void answer_some(struct cell *cell)
{
    while (cell->answers_count < EACH) {
        for (uint32_t i = 0; i < 3; i++) {
            turn(cell, i);
        }
        while (cell->mail_count > 0) {
            (void)deliver(cell);
        }
    }
}

static void a_read_waits_for_one_read_of_each_client(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof levels / sizeof *levels; i++) {
        struct cell *cell = start_flood(levels[i]);
        submit_read(cell, MODEST, /* tag= */ 2, levels[i]);
        settle(cell);
        assert_int_equal(cell->answers_count, READS + 1);
        assert_in_range(answer_to(cell, 2) - cell->answers, 0, 2 * GREEDY);
        for (uint64_t tag = FIRST_TAG; tag < FIRST_TAG + READS; tag++) {
            assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
            assert_true((tag - FIRST_TAG) % EACH == 0 ||
                        answer_to(cell, tag - 1) < answer_to(cell, tag));
        }
        cell_free(cell);
    }
}

/* Alone they wait for no large read, and behind a large one for one more round. */
static void many_small_reads_wait_no_longer_than_one(void **state)
{
    (void)state;
    enum { SMALL = 60, LAST_TAG = 2 + SMALL };
    for (size_t i = 0; i < 2 * sizeof levels / sizeof *levels; i++) {
        const bool is_behind = i % 2 == 1;
        struct cell *cell = start_flood(levels[i / 2]);
        if (is_behind) {
            submit_read(cell, MODEST, /* tag= */ 2, levels[i / 2]);
        }
        for (uint64_t tag = 3; tag <= LAST_TAG; tag++) {
            submit_get(cell, MODEST, tag, levels[i / 2], "/ls/test/small");
        }
        settle(cell);
        assert_in_range(answer_to(cell, LAST_TAG) - cell->answers, 0,
                        SMALL + (is_behind ? 3 : 1) * GREEDY);
        cell_free(cell);
    }
}

static void new_clients_do_not_starve_the_lanes(void **state)
{
    (void)state;
    struct cell *cell = start_flood(WIRE_STALE);
    const uint64_t first_of_last = FIRST_TAG + READS - EACH;
    for (uint64_t client = 1000; answer_to(cell, first_of_last) == NULL; turn(cell, 0)) {
        assert_true(client < 1100);
        for (int i = 0; i < 16; i++, client++) { /* As many as a turn answers. */
            submit_read(cell, client, FIRST_TAG + READS + client, WIRE_STALE);
        }
    }
    cell_free(cell);
}

static void a_closed_connection_loses_its_lane(void **state)
{
    (void)state;
    struct cell *cell = start_flood(WIRE_LINEARIZABLE);
    answer_some(cell);
    service_disconnected(cell->replica[0].s, GREEDY);
    settle(cell);
    assert_null(answer_to(cell, FIRST_TAG + READS - 1));
    assert_int_equal(outcome_of(cell, FIRST_TAG + READS - EACH - 1), SERVICE_DONE);
    cell_free(cell);
}

static void a_deposed_master_refuses_the_strong_reads_in_lanes(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof levels / sizeof *levels; i++) {
        struct cell *cell = start_flood(levels[i]);
        answer_some(cell);
        cell->replica[0].cut = true;
        cell->now_ms += 5000;
        settle(cell);
        assert_int_equal(cell->answers_count, READS);
        assert_int_equal(outcome_of(cell, FIRST_TAG + READS - 1),
                         levels[i] == WIRE_STALE ? SERVICE_DONE : SERVICE_NOT_MASTER);
        cell_free(cell);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read_waits_for_one_read_of_each_client),
        cmocka_unit_test(many_small_reads_wait_no_longer_than_one),
        cmocka_unit_test(new_clients_do_not_starve_the_lanes),
        cmocka_unit_test(a_closed_connection_loses_its_lane),
        cmocka_unit_test(a_deposed_master_refuses_the_strong_reads_in_lanes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
