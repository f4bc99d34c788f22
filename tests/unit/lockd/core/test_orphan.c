/* SPDX-License-Identifier: Apache-2.0
 *
 * When a replica counts as orphaned, and which reads it refuses then.
 */
#include "tests/unit/lockd/core/requests.h"

static enum service_orphan_cause cause_at(const struct cell *cell, uint32_t index)
{
    return service_orphan(cell->replica[index].s, cell->now_ms).cause;
}

static enum service_outcome read_at(struct cell *cell, uint32_t index, uint64_t tag,
                                    enum wire_level level)
{
    struct wire_request request = request_of(OP_NODE_STAT, tag, 0);
    request.name = bytes_of("/ls/test", 8);
    request.level = level;
    submit(cell, index, &request);
    settle(cell);
    return outcome_of(cell, tag);
}

static void a_refusal_counts_after_20_seconds_without_a_master(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell), f = (m + 1) % 3;
    const paxos_id master = (paxos_id)(m + 1);
    pass(cell, 500);
    cell->replica[f].cut = true;
    service_peer_refuses(cell->replica[f].s, master);
    pass(cell, SERVICE_ORPHAN_MS - 1000);
    assert_int_equal(cause_at(cell, f), SERVICE_ORPHAN_NONE);
    assert_int_equal(read_at(cell, f, 1, WIRE_SEQUENTIAL), SERVICE_DONE);

    pass(cell, 1000);
    assert_int_equal(cause_at(cell, f), SERVICE_ORPHAN_REFUSED);
    assert_int_equal(status_of(cell, f).report.orphaned_by, master);
    assert_int_equal(read_at(cell, f, 2, WIRE_SEQUENTIAL), SERVICE_TOO_OLD);
    assert_int_equal(read_at(cell, f, 3, WIRE_STALE), SERVICE_DONE);

    cell->replica[f].cut = false;
    pass(cell, 500);
    assert_int_equal(status_of(cell, f).report.orphaned.size, 0);
    assert_int_equal(read_at(cell, f, 4, WIRE_SEQUENTIAL), SERVICE_DONE);
    cell_free(cell);
}

static void a_replica_that_is_cut_off_needs_new_evidence(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell), f = (m + 1) % 3;
    const paxos_id master = (paxos_id)(m + 1), follower = (paxos_id)(f + 1);
    pass(cell, 500);
    service_peer_refuses(cell->replica[m].s, follower);
    service_peer_refuses(cell->replica[f].s, master);
    pass(cell, 500);
    cell->replica[m].cut = cell->replica[f].cut = true;
    pass(cell, SERVICE_ORPHAN_MS + 5000);
    assert_int_equal(cause_at(cell, m), SERVICE_ORPHAN_NONE);
    assert_int_equal(cause_at(cell, f), SERVICE_ORPHAN_NONE);
    assert_int_equal(read_at(cell, f, 1, WIRE_SEQUENTIAL), SERVICE_DONE);

    const struct paxos_message heartbeat = {.type = PAXOS_MSG_HEARTBEAT,
                                            .from = master,
                                            .to = follower,
                                            .cell = status_of(cell, f).paxos.cell + 1};
    assert_int_not_equal(service_receive(cell->replica[f].s, cell->now_ms, &heartbeat),
                         PAXOS_DROP_NONE);
    service_peer_refuses(cell->replica[f].s, master);
    assert_int_equal(cause_at(cell, f), SERVICE_ORPHAN_OTHER_CELL);
    cell_free(cell);
}

static void a_replica_that_has_no_cell_yet_is_no_orphan(void **state)
{
    (void)state;
    struct cell *cell = cell_new(3);
    for (uint32_t i = 0; i < 3; i++) {
        cell->replica[i].cut = true;
        replica_start(cell, i);
    }
    pass(cell, SERVICE_ORPHAN_MS + 1000);
    service_peer_refuses(cell->replica[0].s, 2);
    assert_int_equal(cause_at(cell, 0), SERVICE_ORPHAN_NONE);
    cell_free(cell);
}

static void restart_all(struct cell *cell)
{
    for (uint32_t i = 0; i < 3; i++) {
        replica_stop(&cell->replica[i]);
    }
    for (uint32_t i = 0; i < 3; i++) {
        replica_start(cell, i);
    }
}

static bool has_master(const struct cell *cell)
{
    return status_of(cell, 0).paxos.master != 0;
}

static void a_starting_replica_awaits_the_members_for_a_limited_time(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    await_master(cell);
    pass(cell, 500);
    restart_all(cell);
    for (uint32_t i = 0; i < 3; i++) {
        service_await_members(cell->replica[i].s, cell->now_ms + 5000);
    }
    pass(cell, 4900);
    assert_false(has_master(cell));
    pass(cell, 2000);
    assert_true(has_master(cell));
    cell_free(cell);
}

static void replaced_replicas_campaign_again_only_after_they_have_had_a_master(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    await_master(cell);
    pass(cell, 500);
    restart_all(cell);
    cell->replica[2].cut = true;
    settle(cell);
    for (uint32_t i = 0; i < 2; i++) {
        service_peer_descends(cell->replica[i].s, cell->now_ms, 3);
        service_await_members(cell->replica[i].s, /* until_ms= */ 0);
        assert_int_equal(cause_at(cell, i), SERVICE_ORPHAN_REPLACED);
    }
    assert_int_equal(read_at(cell, 0, 1, WIRE_SEQUENTIAL), SERVICE_TOO_OLD);
    pass(cell, 2 * SERVICE_ORPHAN_MS);
    assert_false(has_master(cell));

    cell->replica[2].cut = false;
    assert_int_equal(await_master(cell), 2);
    pass(cell, 500);
    cell->replica[2].cut = true;
    pass(cell, 5000);
    assert_in_range(status_of(cell, 0).paxos.master, 1, 2);
    cell_free(cell);
}

static void a_running_replica_is_replaced_only_once_it_is_an_orphan(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell), f = (m + 1) % 3;
    struct service *follower = cell->replica[f].s;
    pass(cell, 500);
    cell->replica[f].cut = true;
    pass(cell, 5000);
    service_peer_refuses(follower, (paxos_id)(m + 1));
    service_peer_descends(follower, cell->now_ms, (paxos_id)(m + 1));
    assert_int_equal(cause_at(cell, f), SERVICE_ORPHAN_NONE);

    pass(cell, SERVICE_ORPHAN_MS);
    service_peer_descends(follower, cell->now_ms, (paxos_id)(m + 1));
    assert_int_equal(cause_at(cell, f), SERVICE_ORPHAN_REPLACED);
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_refusal_counts_after_20_seconds_without_a_master),
        cmocka_unit_test(a_replica_that_is_cut_off_needs_new_evidence),
        cmocka_unit_test(a_replica_that_has_no_cell_yet_is_no_orphan),
        cmocka_unit_test(a_starting_replica_awaits_the_members_for_a_limited_time),
        cmocka_unit_test(replaced_replicas_campaign_again_only_after_they_have_had_a_master),
        cmocka_unit_test(a_running_replica_is_replaced_only_once_it_is_an_orphan),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
