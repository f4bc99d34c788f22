/* SPDX-License-Identifier: Apache-2.0
 *
 * A cell with a first administrator is closed from its first request on, whatever fails.
 */
#include "tests/unit/lockd/core/requests.h"

enum { REVISION = 6 }; /* After the first lists. */

static struct bytes text(const char *string)
{
    return bytes_of(string, strlen(string));
}

static struct cell *found(uint32_t count, const char *const first_admins[])
{
    struct cell *cell = cell_new(count);
    for (uint32_t i = 0; i < count; i++) {
        cell->replica[i].first_admin = first_admins[i];
        for (uint32_t k = 0; k < count; k++) {
            cell->delay_ms[i][k] = 1; /* So that each step takes a millisecond of its own. */
        }
        replica_start(cell, i);
    }
    return cell;
}

static void assert_list(const struct cell *cell, uint32_t index, const char *path,
                        const char *wanted)
{
    const struct lease_state *l = service_state(cell->replica[index].s);
    struct bytes names[LEASE_RIGHTS], content = text("");
    struct lease_stat stat;
    assert_int_equal(lease_acl(l, text(path), names), LEASE_OK);
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        assert_true(bytes_equal(names[right], text("admins")));
    }
    (void)lease_get(l, text(path), &stat, &content);
    assert_true(bytes_equal(content, text(wanted)));
}

static void assert_closed(const struct cell *cell, uint32_t index)
{
    assert_list(cell, index, "", "");
    assert_list(cell, index, "acl", "");
    assert_list(cell, index, "acl/admins", "alice\n");
    assert_list(cell, index, "acl/operators", "list admins\n");
    assert_int_equal(status_of(cell, index).position.revision, REVISION);
}

static void refuse_all(void *context, uint32_t index, const struct service_output *output)
{
    (void)context;
    (void)index;
    for (uint32_t i = 0; i < output->replies_count; i++) {
        assert_int_not_equal(output->replies[i].outcome, SERVICE_DONE);
    }
}

/* Each millisecond, a stranger tries a write and a stale read at every replica. */
static void pass_with_stranger(struct cell *cell, uint32_t ms)
{
    cell->look = refuse_all;
    for (; ms > 0; ms--) {
        for (uint32_t i = 0; i < cell->count; i++) {
            struct wire_request list = request_of(OP_NODE_LIST, 1, /* session= */ 0);
            list.name = text("/ls/test");
            list.level = WIRE_STALE;
            if (cell->replica[i].s != NULL) {
                submit(cell, i, &list);
            }
            if (cell->replica[i].s != NULL && status_of(cell, i).counts.nodes == 1) {
                ask(cell, i, OP_NODE_PUT, 1, 2, "/ls/test/mine", "x");
            }
        }
        pass(cell, 1);
        cell->answers_count = 0;
    }
}

static uint32_t leader_of(const struct cell *cell)
{
    uint32_t leader = 0;
    while (leader < cell->count && status_of(cell, leader).paxos.role != PAXOS_MASTER) {
        leader++;
    }
    return leader;
}

enum fault { MASTER_DIES, MASTER_IS_CUT_OFF, ALL_CRASH, FAULTS };

/* The fault strikes `ms` after the first election.  False: all replicas had the lists by then. */
static bool survives(enum fault fault, uint32_t ms)
{
    struct cell *cell = found(3, (const char *[]){"alice", "alice", "alice"});
    while (leader_of(cell) == cell->count) {
        pass_with_stranger(cell, 1);
    }
    const uint32_t first = leader_of(cell);
    pass_with_stranger(cell, ms);
    const bool early = status_of(cell, first).awaits_lists;
    for (uint32_t i = 0; i < cell->count; i++) {
        if (fault == ALL_CRASH || (fault == MASTER_DIES && i == first)) {
            replica_stop(&cell->replica[i]);
        }
        if (fault == ALL_CRASH) {
            replica_start(cell, i);
        }
    }
    cell->replica[first].cut = fault == MASTER_IS_CUT_OFF;
    pass_with_stranger(cell, 1000);
    assert_closed(cell, await_master(cell));

    cell->replica[first].cut = false;
    if (fault == MASTER_DIES) {
        replica_start(cell, first);
    }
    pass_with_stranger(cell, 500);
    for (uint32_t i = 0; i < cell->count; i++) {
        assert_closed(cell, i);
    }
    cell_free(cell);
    return early;
}

static void the_lists_are_made_once_whenever_a_fault_strikes(void **state)
{
    (void)state;
    for (enum fault fault = MASTER_DIES; fault < FAULTS; fault++) {
        uint32_t ms = 0;
        while (survives(fault, ms)) {
            ms++;
        }
        assert_true(ms >= 4); /* Two entries, each with its round trip. */
    }
}

static void founders_that_differ_form_no_cell(void **state)
{
    (void)state;
    static const char *const rows[][3] = {
        {"alice", "alice", NULL}, {NULL, NULL, "alice"}, {"alice", "bob", "alice"}};
    for (size_t row = 0; row < sizeof rows / sizeof rows[0]; row++) {
        struct cell *cell = found(3, rows[row]);
        pass_with_stranger(cell, 1000);
        for (uint32_t i = 0; i < cell->count; i++) {
            assert_int_equal(status_of(cell, i).paxos.role, PAXOS_FORMING);
            replica_stop(&cell->replica[i]);
            cell->replica[i].first_admin = "alice";
        }
        for (uint32_t i = 0; i < cell->count; i++) {
            replica_start(cell, i);
        }
        assert_closed(cell, await_master(cell));
        cell_free(cell);
    }
}

static void a_cell_with_a_past_stays_as_it_is(void **state)
{
    (void)state;
    for (int restored = 0; restored < 2; restored++) {
        struct cell *cell = restored ? cell_restored(1, 1000) : cell_start(1);
        await_master(cell);
        if (!restored) {
            ask(cell, 0, OP_NODE_PUT, 1, 1, "/ls/test/old", "x");
            settle(cell);
        }
        replica_stop(&cell->replica[0]);
        cell->replica[0].first_admin = "alice";
        replica_start(cell, 0);
        await_master(cell);
        pass(cell, 500);
        assert_true(status_of(cell, 0).open);
        assert_int_equal(status_of(cell, 0).counts.nodes, 2 - restored);
        cell_free(cell);
    }
}

static void the_operators_list_has_its_configured_name(void **state)
{
    (void)state;
    char longest[LEASE_PRINCIPAL_MAX + 1] = "", path[sizeof longest + 4];
    memset(longest, 'x', LEASE_PRINCIPAL_MAX);
    snprintf(path, sizeof path, "acl/%s", longest);
    for (int same = 0; same < 2; same++) {
        struct cell *cell = cell_new(1);
        cell->replica[0].first_admin = longest;
        cell->replica[0].operators = same ? "admins" : longest;
        replica_start(cell, 0);
        await_master(cell);
        assert_true(service_lists_operator(cell->replica[0].s, text(longest)));
        assert_int_equal(status_of(cell, 0).counts.nodes, 4 - same);
        if (!same) {
            assert_list(cell, 0, path, "list admins\n");
        }
        cell_free(cell);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_lists_are_made_once_whenever_a_fault_strikes),
        cmocka_unit_test(founders_that_differ_form_no_cell),
        cmocka_unit_test(a_cell_with_a_past_stays_as_it_is),
        cmocka_unit_test(the_operators_list_has_its_configured_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
