/* SPDX-License-Identifier: Apache-2.0
 *
 * A member that was down serves only once it is confirmed, and one that keeps running never waits.
 */
#include "lease/group/group.h"
#include "tests/unit/lockd/core/grouping.h"

enum { HOLDER = 11, LONG_MS = 3 * PAXOS_STANDING_MS };

static struct service *master_of(struct cell *cell)
{
    struct replica *master = &cell->replica[await_master(cell)];
    master->more = true;
    return master->s;
}

/* A group whose cell east has the directory d, and has heard a yes. */
static struct pair linked_group(uint32_t replicas)
{
    struct pair p = group_start(replicas);
    service_heard_yes(master_of(p.east), p.east->now_ms);
    pass(p.east, 1000);
    assert_true(lease_group_requires_standing(service_state(master_of(p.east))));
    return p;
}

static enum service_outcome read_at(const struct pair *p, uint32_t index, enum wire_level level)
{
    struct wire_request request = about(OP_NODE_GET, "/ls/g/d/f");
    request.level = level;
    submit(p->east, index, &request);
    settle(p->east);
    return outcome_of(p->east, request.caller.tag);
}

static void assert_serves(const struct pair *p, uint32_t index)
{
    assert_int_equal(read_at(p, index, WIRE_LINEARIZABLE), SERVICE_DONE);
    assert_false(status_of(p->east, index).report.group_waiting);
}

static void assert_waits(const struct pair *p, uint32_t index)
{
    assert_int_equal(read_at(p, index, WIRE_LINEARIZABLE), SERVICE_NOT_MASTER);
    assert_int_equal(read_at(p, index, WIRE_SEQUENTIAL), SERVICE_NOT_MASTER);
    assert_int_equal(read_at(p, index, WIRE_STALE), SERVICE_DONE);
    assert_false(status_of(p->east, index).paxos.serving);
    assert_true(status_of(p->east, index).report.group_waiting);
}

/* Returns the index of the next master, whether it serves or waits. */
static uint32_t await_any_master(struct cell *cell, uint32_t replicas)
{
    for (;; pass(cell, 1)) {
        for (uint32_t i = 0; i < replicas; i++) {
            if (cell->replica[i].s != NULL && service_steward_epoch(cell->replica[i].s) != 0) {
                return i;
            }
        }
    }
}

static uint32_t restart(const struct pair *p, uint32_t replicas)
{
    for (uint32_t i = 0; i < replicas; i++) {
        replica_stop(&p->east->replica[i]);
    }
    for (uint32_t i = 0; i < replicas; i++) {
        replica_start(p->east, i);
    }
    const uint32_t master = await_any_master(p->east, replicas);
    pass(p->east, 1);
    return master;
}

static void confirm(const struct pair *p, uint32_t master, uint64_t asked_ms)
{
    service_confirmed(p->east->replica[master].s, p->east->now_ms, asked_ms);
    p->east->replica[master].more = true;
    settle(p->east);
}

static void after_a_restart_no_replica_serves_until_the_cell_is_confirmed(void **state)
{
    (void)state;
    struct pair p = linked_group(3);
    const uint32_t master = restart(&p, 3), follower = (master + 1) % 3;
    pass(p.east, LONG_MS);
    assert_waits(&p, master);
    assert_int_equal(read_at(&p, follower, WIRE_SEQUENTIAL), SERVICE_NOT_MASTER);
    assert_int_equal(read_at(&p, follower, WIRE_STALE), SERVICE_DONE);

    confirm(&p, master, p.east->now_ms);
    pass(p.east, LONG_MS);
    assert_serves(&p, master);
    assert_int_equal(read_at(&p, follower, WIRE_SEQUENTIAL), SERVICE_DONE);
    pair_free(&p);
}

static void the_wait_costs_no_session(void **state)
{
    (void)state;
    struct pair p = linked_group(1);
    open_session(p.east, 0, 1, HOLDER);
    restart(&p, 1);
    keepalive(p.east, 0, 2, HOLDER);
    pass(p.east, LONG_MS + LEASE);
    assert_int_equal(outcome_of(p.east, 2), SERVICE_NOT_MASTER);
    confirm(&p, 0, p.east->now_ms);
    pass(p.east, LEASE / 2);
    assert_true(session_exists(p.east, 0, HOLDER));
    pair_free(&p);
}

static void submit_put(struct cell *cell, uint64_t client, uint64_t tag, uint64_t number,
                       uint64_t ack_floor)
{
    struct wire_request request = request_of(OP_NODE_PUT, tag, HOLDER);
    request.name = word("/ls/g/d/f");
    request.caller.client = client;
    request.request = number;
    request.ack_floor = ack_floor;
    submit(cell, 0, &request);
}

static void a_late_command_does_not_overtake_one_that_was_refused(void **state)
{
    (void)state;
    struct pair p = linked_group(1);
    open_session(p.east, 0, 1, HOLDER);
    restart(&p, 1);
    submit_put(p.east, /* client= */ 1, /* tag= */ 2, /* number= */ 1, /* ack_floor= */ 0);
    submit_put(p.east, /* client= */ 1, /* tag= */ 3, /* number= */ 2, /* ack_floor= */ 0);
    confirm(&p, 0, p.east->now_ms);
    pass(p.east, 1);

    /* Only the first command has been resent, on another connection. */
    submit_put(p.east, /* client= */ 2, /* tag= */ 4, /* number= */ 1, /* ack_floor= */ 0);
    settle(p.east);
    submit_put(p.east, /* client= */ 1, /* tag= */ 5, /* number= */ 3, /* ack_floor= */ 0);
    settle(p.east);
    assert_int_equal(outcome_of(p.east, 4), SERVICE_DONE);
    assert_int_equal(outcome_of(p.east, 5), SERVICE_NOT_MASTER);

    /* A client that keeps its connection can pipeline again, and can give a request up. */
    submit_put(p.east, /* client= */ 1, /* tag= */ 6, /* number= */ 2, /* ack_floor= */ 0);
    submit_put(p.east, /* client= */ 1, /* tag= */ 7, /* number= */ 3, /* ack_floor= */ 0);
    submit_put(p.east, /* client= */ 1, /* tag= */ 8, /* number= */ 5, /* ack_floor= */ 4);
    settle(p.east);
    for (uint64_t tag = 6; tag <= 8; tag++) {
        assert_int_equal(outcome_of(p.east, tag), SERVICE_DONE);
    }
    pair_free(&p);
}

static void a_confirmed_master_waits_for_the_acls_but_not_forever(void **state)
{
    (void)state;
    struct pair p = linked_group(1);
    for (int copied = 0; copied < 2; copied++) {
        restart(&p, 1);
        service_set_acls_in_doubt(p.east->replica[0].s, p.east->now_ms, true);
        confirm(&p, 0, p.east->now_ms);
        assert_waits(&p, 0);
        if (copied) {
            service_set_acls_in_doubt(p.east->replica[0].s, p.east->now_ms, false);
            p.east->replica[0].more = true;
        }
        pass(p.east, copied ? 1 : SERVICE_DOUBT_MS);
        assert_serves(&p, 0);
    }
    pair_free(&p);
}

static void a_cell_that_has_never_heard_a_yes_waits_only_briefly(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    restart(&p, 1);
    pass(p.east, SERVICE_DOUBT_MS - 10);
    assert_waits(&p, 0);
    pass(p.east, 20);
    assert_serves(&p, 0);
    pair_free(&p);
}

static void after_a_long_pause_only_new_questions_count(void **state)
{
    (void)state;
    struct pair p = linked_group(1);
    const uint64_t before_ms = p.east->now_ms;
    p.east->now_ms += PAXOS_STANDING_MS;
    assert_waits(&p, 0);
    confirm(&p, 0, before_ms);
    pass(p.east, 2 * SERVICE_DOUBT_MS);
    assert_waits(&p, 0);
    confirm(&p, 0, p.east->now_ms);
    assert_serves(&p, 0);
    pair_free(&p);
}

static void a_rolling_restart_keeps_the_standing(void **state)
{
    (void)state;
    struct pair p = linked_group(3);
    for (uint32_t i = 0; i < 6; i++) {
        replica_stop(&p.east->replica[i % 3]);
        replica_start(p.east, i % 3);
        await_any_master(p.east, 3);
        pass(p.east, 1000);
    }
    pass(p.east, LONG_MS);
    assert_serves(&p, await_any_master(p.east, 3));
    pair_free(&p);
}

/* One replica keeps running in both cases. */
static void only_a_long_time_without_a_majority_ends_the_standing(void **state)
{
    (void)state;
    for (int is_long = 0; is_long < 2; is_long++) {
        struct pair p = linked_group(3);
        const uint32_t master = await_master(p.east), next = (master + 1) % 3;
        replica_stop(&p.east->replica[master]);
        replica_stop(&p.east->replica[next]);
        pass(p.east, is_long ? PAXOS_STANDING_MS : PAXOS_STANDING_MS / 2);
        assert_int_equal(read_at(&p, (next + 1) % 3, WIRE_SEQUENTIAL), SERVICE_DONE);
        replica_start(p.east, master);
        replica_start(p.east, next);
        await_any_master(p.east, 3);
        pass(p.east, 1000);
        (is_long ? assert_waits : assert_serves)(&p, await_any_master(p.east, 3));
        pair_free(&p);
    }
}

static void rare_heartbeats_are_no_outage_and_leave_the_map_readable(void **state)
{
    (void)state;
    struct pair p = linked_group(1);
    p.east->heartbeat_ms = LONG_MS;
    replica_stop(&p.east->replica[0]);
    replica_start(p.east, 0);
    while (service_steward_epoch(p.east->replica[0].s) == 0) {
        pass(p.east, 100);
    }
    confirm(&p, 0, p.east->now_ms);
    pass(p.east, 2 * PAXOS_STANDING_MS);
    struct wire_request map = about(OP_NODE_GET, "/ls/g/" GROUP_FILE);
    map.level = WIRE_STALE;
    map.max_age_ms = SERVICE_MAP_READ_MS;
    submit(p.east, 0, &map);
    settle(p.east);
    assert_int_equal(outcome_of(p.east, map.caller.tag), SERVICE_DONE);
    assert_serves(&p, 0);
    pair_free(&p);
}

/* ---------------------------------------------------------------- questions */

static struct group_report ask_east(const struct pair *p)
{
    struct group_report report;
    const uint64_t tag = send_order(
        p->east, OP_GROUP_QUERY, (struct group_order){.step = GROUP_MAPS, .peer = id_of(p->west)});
    settle(p->east);
    assert_true(group_report_decode(
        bytes_of(p->east->report, answer_to(p->east, tag)->reply.content.size), &report));
    pass(p->east, 10);
    return report;
}

/* Marks west in east, and returns the SEAL that gives west up. */
static struct group_order mark_west(const struct pair *p)
{
    static char map[128];
    uint8_t id[sizeof(uint64_t)];
    struct writer w = writer_over(id, sizeof id);
    struct group_recovery recovery;
    write_u64(&w, id_of(p->west));
    order(p->east, (struct group_order){.step = GROUP_MARK, .mark.cells = bytes_of(id, sizeof id)});
    snprintf(map, sizeof map, "group g\nepoch 9\ncell east %016llx 1 e:1\n",
             (unsigned long long)id_of(p->east));
    assert_true(group_recovery_decode(look(p->east).recovery, &recovery));
    return (struct group_order){.step = GROUP_SEAL,
                                .seal = {.map = word(map),
                                         .nonce = 2,
                                         .known_epoch = 1,
                                         .mark = recovery.mark.number,
                                         .known_sealed_epoch = 1}};
}

static void a_yes_comes_only_after_the_mark_is_void(void **state)
{
    (void)state;
    struct pair p = linked_group(1);
    const struct group_order seal = mark_west(&p);
    assert_int_equal(ask_east(&p).verdict, GROUP_BUSY);
    const struct group_report yes = ask_east(&p);
    assert_true(yes.verdict == GROUP_DONE && !yes.lacks_standing);

    mark_west(&p); /* A late copy of the order doesn't revive the number. */
    send_order(p.east, OP_GROUP_ORDER, seal);
    settle(p.east);
    assert_int_equal(look(p.east).seal, 0);
    pair_free(&p);
}

static void a_barred_cell_gets_no_yes_until_a_map_opens(void **state)
{
    (void)state;
    struct pair p = linked_group(1);
    order(p.east, mark_west(&p));
    p.epoch = 9;
    seal_both(&p, "");
    for (int i = 0; i < 2; i++) {
        assert_int_equal(ask_east(&p).verdict, GROUP_BUSY);
    }
    open_cell(&p, p.east);
    assert_int_equal(ask_east(&p).verdict, GROUP_DONE);
    pair_free(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(after_a_restart_no_replica_serves_until_the_cell_is_confirmed),
        cmocka_unit_test(the_wait_costs_no_session),
        cmocka_unit_test(a_late_command_does_not_overtake_one_that_was_refused),
        cmocka_unit_test(a_confirmed_master_waits_for_the_acls_but_not_forever),
        cmocka_unit_test(a_cell_that_has_never_heard_a_yes_waits_only_briefly),
        cmocka_unit_test(after_a_long_pause_only_new_questions_count),
        cmocka_unit_test(a_rolling_restart_keeps_the_standing),
        cmocka_unit_test(only_a_long_time_without_a_majority_ends_the_standing),
        cmocka_unit_test(rare_heartbeats_are_no_outage_and_leave_the_map_readable),
        cmocka_unit_test(a_yes_comes_only_after_the_mark_is_void),
        cmocka_unit_test(a_barred_cell_gets_no_yes_until_a_map_opens),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
