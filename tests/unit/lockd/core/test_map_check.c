/* SPDX-License-Identifier: Apache-2.0
 *
 * A cell that its group has given up stops serving, and no other cell does.
 */
#include "tests/unit/lockd/core/grouping.h"

enum { HOLDER = 11, BYSTANDER = 12 };

static bool has_read;
static struct bytes map_of_both; /* A newer map with both cells. */

static void note_read(void *context, uint32_t index, const struct service_output *output)
{
    (void)context;
    (void)index;
    has_read = has_read || output->reads_maps;
}

/* A group whose cell east has the directory d, and reads the other cell's map. */
static struct pair watched_group(uint32_t replicas)
{
    struct pair p = group_start(replicas);
    p.east->look = note_read;
    map_of_both = seal_of(&p, "").seal.map;
    has_read = false;
    pass(p.east, SERVICE_MAP_READ_MS);
    assert_true(has_read);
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

static void west_answers(const struct pair *p, uint32_t master, struct bytes map)
{
    service_map_read(p->east->replica[master].s, p->east->now_ms, id_of(p->west), map);
    p->east->replica[master].more = true;
}

/* The outcome of a linearizable read of d/f at one replica of east. */
static const struct service_reply *read_at(const struct pair *p, uint32_t index)
{
    const struct wire_request request = about(OP_NODE_GET, "/ls/g/d/f");
    submit(p->east, index, &request);
    settle(p->east);
    return reply_to(p->east, request.caller.tag);
}

static void assert_serves(const struct pair *p, uint32_t index)
{
    assert_int_equal(read_at(p, index)->outcome, SERVICE_DONE);
}

static void a_newer_map_without_the_cell_ends_its_service_for_good(void **state)
{
    (void)state;
    struct pair p = watched_group(1);
    open_session(p.east, 0, 1, HOLDER);
    open_session(p.east, 0, 2, BYSTANDER);
    const struct wire_request lock = acquire_of(3, HOLDER, "/ls/g/d/f");
    assert_int_equal(execute(p.east, &lock)->reply.outcome, SERVICE_DONE);

    west_answers(&p, 0, map_of_west(&p, "g", 2));
    assert_int_equal(service_gate(p.east->replica[0].s, p.east->now_ms), SERVICE_WAITING);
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
    struct wire_request list = request_of(OP_LOCK_LIST, next_tag(), 0);
    list.limit = 10;
    const struct service_reply *listed = &execute(p.east, &list)->reply;
    assert_int_equal(listed->outcome, SERVICE_DONE);
    assert_int_equal(listed->locks_count, 0);

    replica_stop(&p.east->replica[0]);
    replica_start(p.east, 0);
    assert_int_equal(read_at(&p, await_master(p.east))->rc, LEASE_MOVED);
    assert_true(status_of(p.east, 0).report.group_given_up);
    assert_int_equal(service_gate(p.east->replica[0].s, p.east->now_ms), SERVICE_GIVEN_UP);
    assert_int_equal(look(p.east).names_count, 1);
    pair_free(&p);
}

static void other_maps_change_nothing(void **state)
{
    (void)state;
    struct pair p = watched_group(1);
    west_answers(&p, 0, map_of_west(&p, "g", 1));
    west_answers(&p, 0, map_of_west(&p, "another", 2));
    west_answers(&p, 0, map_of_both);
    west_answers(&p, 0, word("group g\nepoch 2\n"));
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
    west_answers(&p, 0, map_of_west(&p, "g", 2));
    settle(p.east);
    open_cell(&p, p.east);
    assert_int_equal(look(p.east).membership, GROUP_FORMER);
    assert_int_equal(service_gate(p.east->replica[0].s, p.east->now_ms), SERVICE_SERVING);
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_newer_map_without_the_cell_ends_its_service_for_good),
        cmocka_unit_test(other_maps_change_nothing),
        cmocka_unit_test(a_cell_that_leaves_in_order_is_not_given_up),
        cmocka_unit_test(no_client_can_send_the_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
