/* SPDX-License-Identifier: Apache-2.0
 *
 * A cell that its group has given up stops serving, and no other cell does.
 */
#include "tests/unit/lockd/core/grouping.h"

enum { HOLDER = 11, BYSTANDER = 12 };

static uint32_t last_round;
static struct bytes map_of_both; /* A newer map with both cells. */

static void note_round(void *context, uint32_t index, const struct service_output *output)
{
    (void)context;
    (void)index;
    last_round = output->map_round != 0 ? output->map_round : last_round;
}

/* A group whose cell east has the directory d, and is watched for its reads of maps. */
static struct pair watched_group(uint32_t replicas)
{
    struct pair p = group_start(replicas);
    p.east->look = note_round;
    map_of_both = seal_of(&p, "").seal.map;
    last_round = 0;
    pass(p.east, SERVICE_MAP_READ_MS);
    assert_int_not_equal(last_round, 0);
    return p;
}

/* A map whose only cell is west.  Valid until the next call. */
static struct bytes map_of_west(const struct pair *p, const char *group, unsigned epoch)
{
    static char text[128];
    snprintf(text, sizeof text, "group %s\nepoch %u\ncell west %016llx 1 w:1\n", group, epoch,
             (unsigned long long)id_of(p->west));
    return word(text);
}

static void west_answers(const struct pair *p, uint32_t master, uint32_t round, struct bytes map)
{
    service_map_read(p->east->replica[master].s, p->east->now_ms, id_of(p->west), round, map);
    p->east->replica[master].more = true;
}

/* The outcome of a linearizable read of d/f at one replica of east. */
static const struct service_reply *read_at(const struct pair *p, uint32_t index)
{
    const struct service_request request = about(OP_NODE_GET, "/ls/g/d/f");
    submit(p->east, index, &request);
    settle(p->east);
    return reply_to(p->east, request.tag);
}

static void assert_serves(const struct pair *p, uint32_t index)
{
    assert_int_equal(read_at(p, index)->outcome, SERVICE_DONE);
}

static void assert_holds_back(const struct pair *p, uint32_t index)
{
    assert_int_equal(read_at(p, index)->outcome, SERVICE_NOT_MASTER);
    assert_false(status_of(p->east, index).paxos.serving);
}

/* Restarts east's only replica, and waits until it asks for maps. */
static void restart(const struct pair *p)
{
    replica_stop(&p->east->replica[0]);
    replica_start(p->east, 0);
    for (last_round = 0; last_round == 0;) {
        pass(p->east, 1);
    }
}

static void a_newer_map_without_the_cell_ends_its_service_for_good(void **state)
{
    (void)state;
    struct pair p = watched_group(1);
    open_session(p.east, 0, 1, HOLDER);
    open_session(p.east, 0, 2, BYSTANDER);
    const struct service_request lock = acquire_of(3, HOLDER, "/ls/g/d/f");
    assert_int_equal(execute(p.east, &lock)->reply.outcome, SERVICE_DONE);

    west_answers(&p, 0, last_round, map_of_west(&p, "g", 2));
    keepalive(p.east, 0, 4, HOLDER);
    settle(p.east);
    assert_int_equal(outcome_of(p.east, 4), SERVICE_NOT_MASTER);
    keepalive(p.east, 0, 5, HOLDER);
    keepalive(p.east, 0, 6, BYSTANDER);
    pass(p.east, LEASE / 3);
    assert_refused(p.east, 5, LEASE_NO_SESSION);
    assert_int_equal(outcome_of(p.east, 6), SERVICE_DONE);
    assert_int_equal(read_at(&p, 0)->rc, LEASE_MOVED);
    assert_int_equal(try_name(p.east, OP_NODE_PUT, "/ls/g/new")->reply.rc, LEASE_MOVED);
    struct service_request list = request_of(OP_LOCK_LIST, next_tag(), 0);
    list.limit = 10;
    const struct service_reply *listed = &execute(p.east, &list)->reply;
    assert_int_equal(listed->outcome, SERVICE_DONE);
    assert_int_equal(listed->locks_count, 0);

    replica_stop(&p.east->replica[0]);
    replica_start(p.east, 0);
    assert_int_equal(read_at(&p, await_master(p.east))->rc, LEASE_MOVED);
    assert_true(status_of(p.east, 0).report.group_given_up);
    assert_int_equal(look(p.east).names_count, 1);
    pair_free(&p);
}

static void other_maps_change_nothing(void **state)
{
    (void)state;
    struct pair p = watched_group(1);
    west_answers(&p, 0, last_round, map_of_west(&p, "g", 1));
    west_answers(&p, 0, last_round, map_of_west(&p, "another", 2));
    west_answers(&p, 0, last_round, map_of_both);
    west_answers(&p, 0, last_round, word("group g\nepoch 2\n"));
    assert_serves(&p, 0);
    pair_free(&p);
}

static void a_cell_that_leaves_in_order_is_not_given_up(void **state)
{
    (void)state;
    struct pair p = watched_group(1);
    try_name(p.east, OP_NODE_DELETE, "/ls/g/d/f");
    try_name(p.east, OP_NODE_DELETE, "/ls/g/d");
    struct group_order seal = seal_of(&p, "");
    seal.seal.map = map_of_west(&p, "g", 2);
    order(p.east, seal);
    west_answers(&p, 0, last_round, map_of_west(&p, "g", 2));
    settle(p.east);
    open_cell(&p, p.east);
    assert_int_equal(look(p.east).membership, GROUP_FORMER);
    pair_free(&p);
}

static void no_client_can_send_the_order(void **state)
{
    (void)state;
    struct pair p = watched_group(1);
    const struct group_order give_up = {.step = GROUP_GIVE_UP,
                                        .give_up.map = map_of_west(&p, "g", 2)};
    const uint64_t tag = send_order(p.east, OP_GROUP_ORDER, give_up);
    settle(p.east);
    assert_int_equal(outcome_of(p.east, tag), SERVICE_BAD_ORDER);
    assert_serves(&p, 0);
    pair_free(&p);
}

static void after_a_start_the_master_serves_when_all_have_answered(void **state)
{
    (void)state;
    struct pair p = watched_group(1);
    restart(&p);
    assert_holds_back(&p, 0);
    struct service_request stale = about(OP_NODE_GET, "/ls/g/" GROUP_FILE);
    stale.level = SERVICE_STALE;
    submit(p.east, 0, &stale);
    settle(p.east);
    assert_int_equal(outcome_of(p.east, stale.tag), SERVICE_DONE);

    west_answers(&p, 0, last_round, map_of_both);
    assert_serves(&p, 0);
    pair_free(&p);
}

static void after_a_start_the_master_waits_for_the_acls_but_not_forever(void **state)
{
    (void)state;
    struct pair p = watched_group(1);
    for (int copied = 0; copied < 2; copied++) {
        restart(&p);
        service_set_acls_in_doubt(p.east->replica[0].s, p.east->now_ms, true);
        west_answers(&p, 0, last_round, map_of_both);
        assert_holds_back(&p, 0);
        if (copied) {
            service_set_acls_in_doubt(p.east->replica[0].s, p.east->now_ms, false);
        } else {
            pass(p.east, SERVICE_MAP_READ_MS);
        }
        assert_serves(&p, 0);
    }
    pair_free(&p);
}

static void a_silent_cell_delays_the_start_and_costs_no_session(void **state)
{
    (void)state;
    struct pair p = watched_group(1);
    struct service_request brief = request_of(OP_SESSION_OPEN, 1, HOLDER);
    brief.lease_ms = LEASE_SESSION_MS_MIN;
    assert_int_equal(execute(p.east, &brief)->reply.outcome, SERVICE_DONE);
    restart(&p);
    pass(p.east, SERVICE_MAP_READ_MS - 10);
    assert_holds_back(&p, 0);
    pass(p.east, LEASE_SESSION_MS_MIN / 2);
    assert_serves(&p, 0);
    assert_true(session_exists(p.east, 0, HOLDER));
    pair_free(&p);
}

static void after_a_long_pause_only_new_answers_count(void **state)
{
    (void)state;
    struct pair p = watched_group(1);
    const uint32_t before = last_round;
    p.east->now_ms += SERVICE_OUTAGE_MS;
    assert_holds_back(&p, 0);
    pass(p.east, SERVICE_MAP_READ_MS / 2);
    west_answers(&p, 0, before, map_of_both);
    assert_holds_back(&p, 0);
    west_answers(&p, 0, last_round, map_of_both);
    assert_serves(&p, 0);
    pair_free(&p);
}

static void a_fail_over_does_not_wait(void **state)
{
    (void)state;
    struct pair p = watched_group(3);
    const uint32_t master = await_master(p.east), next = (master + 1) % 3, last = (master + 2) % 3;
    replica_stop(&p.east->replica[next]);
    replica_start(p.east, next);
    replica_stop(&p.east->replica[last]);
    replica_start(p.east, last);
    pass(p.east, 3 * SERVICE_MAP_READ_MS);
    replica_stop(&p.east->replica[master]);
    for (last_round = 0; last_round == 0;) {
        pass(p.east, 1);
    }
    assert_true(status_of(p.east, next).paxos.serving || status_of(p.east, last).paxos.serving);
    pair_free(&p);
}

static void rare_heartbeats_are_no_outage_and_leave_the_map_readable(void **state)
{
    (void)state;
    struct pair p = watched_group(1);
    p.east->heartbeat_ms = 3 * SERVICE_OUTAGE_MS;
    replica_stop(&p.east->replica[0]);
    replica_start(p.east, 0);
    for (last_round = 0; last_round == 0;) {
        pass(p.east, 100);
    }
    pass(p.east, 2 * SERVICE_OUTAGE_MS);
    struct service_request map = about(OP_NODE_GET, "/ls/g/" GROUP_FILE);
    map.level = SERVICE_STALE;
    map.max_age_ms = SERVICE_MAP_READ_MS;
    submit(p.east, 0, &map);
    settle(p.east);
    assert_int_equal(outcome_of(p.east, map.tag), SERVICE_DONE);
    assert_serves(&p, 0);
    pair_free(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_newer_map_without_the_cell_ends_its_service_for_good),
        cmocka_unit_test(other_maps_change_nothing),
        cmocka_unit_test(a_cell_that_leaves_in_order_is_not_given_up),
        cmocka_unit_test(no_client_can_send_the_order),
        cmocka_unit_test(after_a_start_the_master_serves_when_all_have_answered),
        cmocka_unit_test(after_a_start_the_master_waits_for_the_acls_but_not_forever),
        cmocka_unit_test(a_silent_cell_delays_the_start_and_costs_no_session),
        cmocka_unit_test(after_a_long_pause_only_new_answers_count),
        cmocka_unit_test(a_fail_over_does_not_wait),
        cmocka_unit_test(rare_heartbeats_are_no_outage_and_leave_the_map_readable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
