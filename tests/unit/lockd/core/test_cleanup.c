/* SPDX-License-Identifier: Apache-2.0
 *
 * The master proposes cleanups while work is left over, and answers a close after the last one.
 */
#include "tests/unit/lockd/core/caching.h"

enum { STEPS = 2, LOCKS = 12, HOLDER = 11, CACHER = 12, CLOSE = 100 };

static struct lease_counts counts_of(const struct cell *cell, uint32_t index)
{
    return lease_counts(service_state(cell->replica[index].s));
}

static struct cell *start_holding(const char *suffix, uint32_t delay_ms, uint32_t locks)
{
    static struct lease_limits limits;
    limits = LEASE_LIMITS_DEFAULT;
    limits.steps = delay_ms == 0 ? STEPS : 0;
    struct cell *cell = cell_new(3);
    cell->limits = &limits;
    for (uint32_t i = 0; i < 3; i++) {
        replica_start(cell, i);
    }
    const uint32_t m = await_master(cell);
    pass(cell, 500); /* The cell reaches the newest level. */
    open_session(cell, m, 1, HOLDER);
    for (uint32_t i = 0; i < locks; i++) {
        char name[256];
        snprintf(name, sizeof name, "/ls/test/%u%s", i, suffix);
        struct wire_request request = acquire_of(2 + i, HOLDER, name);
        request.ephemeral = request.parents = suffix[0] != '\0';
        request.delay_ms = delay_ms;
        submit(cell, m, &request);
        settle(cell);
    }
    assert_int_equal(counts_of(cell, m).held, locks);
    return cell;
}

static void close_holder(struct cell *cell, uint32_t index, uint64_t tag)
{
    struct wire_request request = request_of(OP_SESSION_CLOSE, tag, HOLDER);
    request.request = CLOSE;
    submit(cell, index, &request);
    settle(cell);
}

/* The first cleanup waits until this client's cache lease is over. */
static void cache_silently(struct cell *cell, uint32_t m)
{
    open_cache(cell, m, 90, CACHER);
    assert_true(may_cache(cell, m, 91, CACHER, "/ls/test/other"));
}

static void an_expired_session_is_cleared(void **state)
{
    (void)state;
    struct cell *cell = start_holding("/lock", /* delay_ms= */ 0, LOCKS);
    pass(cell, LEASE + 500);
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(counts_of(cell, i).nodes, 1);
        assert_int_equal(counts_of(cell, i).sessions, 0);
    }
    cell_free(cell);
}

static void a_close_waits_for_the_last_cleanup(void **state)
{
    (void)state;
    struct cell *cell = start_holding("", /* delay_ms= */ 0, LOCKS);
    const uint32_t m = await_master(cell);
    cache_silently(cell, m);
    close_holder(cell, m, CLOSE);
    keepalive(cell, m, CLOSE + 1, HOLDER);
    struct wire_request elsewhere = request_of(OP_SESSION_KEEPALIVE, CLOSE + 2, HOLDER);
    elsewhere.caller.client = 2;
    submit(cell, m, &elsewhere);
    pass(cell, 200);
    assert_refused(cell, CLOSE + 2, LEASE_NO_SESSION);
    assert_false(reply_to(cell, CLOSE + 2)->ending);
    assert_true(is_open(cell, CLOSE) && is_open(cell, CLOSE + 1));
    assert_int_equal(counts_of(cell, m).held, LOCKS - STEPS);
    pass(cell, cell->cache_lease_ms);
    assert_int_equal(outcome_of(cell, CLOSE), SERVICE_DONE);
    assert_refused(cell, CLOSE + 1, LEASE_NO_SESSION);
    assert_true(answer_to(cell, CLOSE) < answer_to(cell, CLOSE + 1));
    assert_int_equal(counts_of(cell, m).held, 0);
    cell_free(cell);
}

static void the_next_master_continues(void **state)
{
    (void)state;
    struct cell *cell = start_holding("", /* delay_ms= */ 0, LOCKS);
    const uint32_t old = await_master(cell);
    cache_silently(cell, old);
    close_holder(cell, old, CLOSE);
    cell->replica[old].cut = true;
    pass(cell, 1500);
    assert_int_equal(outcome_of(cell, CLOSE), SERVICE_UNKNOWN);
    const uint32_t m = await_master(cell);
    assert_int_equal(counts_of(cell, m).held, LOCKS - STEPS);
    close_holder(cell, m, CLOSE + 1);
    acknowledge_all(cell, m, CLOSE + 2, CACHER);
    begin_cache(cell, m, CLOSE + 3, CACHER, client_of(CACHER));
    pass(cell, 200);
    assert_int_equal(outcome_of(cell, CLOSE + 1), SERVICE_DONE);
    assert_int_equal(counts_of(cell, m).held, 0);
    cell_free(cell);
}

static void note_deletions(void *context, uint32_t index, const struct service_output *output)
{
    (void)index;
    uint32_t *most = context;
    for (uint32_t i = 0; output->store != NULL && i < output->store->entries_count; i++) {
        struct reader r = reader_over(output->store->entries[i].value.data);
        struct lease_command command;
        uint32_t count = 0;
        while (!read_done(&r) && lease_command_decode(&r, &command)) {
            count += command.type == LEASE_CMD_DELAY_OVER;
        }
        *most = count > *most ? count : *most;
    }
}

/* The end of a lock-delay takes no step, but deletes all the directories of its lock. */
static void deep_deletions_are_spread_over_entries(void **state)
{
    (void)state;
    enum { PARENTS = 60, DEEP_LOCKS = 2 * LEASE_STEPS / PARENTS };
    char suffix[2 * PARENTS + 1] = {0};
    for (size_t i = 0; i < PARENTS; i++) {
        memcpy(suffix + 2 * i, "/d", 2);
    }
    struct cell *cell = start_holding(suffix, /* delay_ms= */ 100, DEEP_LOCKS);
    uint32_t most = 0;
    cell->look = note_deletions;
    cell->look_context = &most;
    cell->unchecked = true;
    pass(cell, LEASE + 500);
    assert_int_equal(counts_of(cell, 0).nodes, 1);
    assert_int_equal(most, LEASE_STEPS / PARENTS);
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_expired_session_is_cleared),
        cmocka_unit_test(a_close_waits_for_the_last_cleanup),
        cmocka_unit_test(the_next_master_continues),
        cmocka_unit_test(deep_deletions_are_spread_over_entries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
