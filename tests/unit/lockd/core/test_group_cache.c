/* SPDX-License-Identifier: Apache-2.0
 *
 * No client caches what another cell of the group may change.
 */
#include "tests/unit/lockd/core/caching.h"
#include "tests/unit/lockd/core/grouping.h"

static void a_freeze_waits_for_caches(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    struct received_invalidations received;
    record_from(&received, p.east);
    open_cache(p.east, 0, 1, 11);
    assert_true(may_cache(p.east, 0, 2, 11, "/ls/g/d/f"));
    assert_false(may_cache(p.east, 0, 3, 11, "/ls/g"));
    announce(p.east, p.west);
    assert_int_equal(received.count, 0);

    const uint64_t frozen = send_order(p.east, OP_GROUP_ORDER, freeze_of(p.west, 800));
    settle(p.east);
    assert_true(is_open(p.east, frozen));
    assert_invalidated(&received, 11, 0, "*");
    acknowledge_all(p.east, 0, 4, 11);
    report_for(p.east, frozen);
    assert_false(may_cache(p.east, 0, 5, 11, "/ls/g/d/f"));
    assert_false(may_cache(p.east, 0, 6, 11, "/ls/g/d/missing"));

    order(p.east, copy_payload(p.east, p.west));
    assert_false(may_cache(p.east, 0, 7, 11, "/ls/g/d/f"));
    pair_free(&p);
}

static void a_seal_drops_absences(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    open_cache(p.east, 0, 1, 11);
    assert_true(may_cache(p.east, 0, 2, 11, "/ls/g/w"));
    const uint64_t sealed = send_order(p.east, OP_GROUP_ORDER, seal_of(&p, "pin west w\n"));
    settle(p.east);
    assert_true(is_open(p.east, sealed));
    acknowledge_all(p.east, 0, 3, 11);
    report_for(p.east, sealed);
    assert_false(may_cache(p.east, 0, 4, 11, "/ls/g/w"));
    pair_free(&p);
}

/* Both masters are new, and wait for a cache that never reports. */
static void a_move_ends_without_the_wait_of_a_new_master(void **state)
{
    (void)state;
    struct pair p = group_start(3);
    open_cache(p.east, await_master(p.east), 1, 11);
    open_cache(p.west, await_master(p.west), 1, 21);
    freeze(p.east, p.west, GROUP_FREEZE_MS_DEFAULT);
    const uint32_t east = fail_over(p.east), west = fail_over(p.west);
    const struct wire_request write = about(OP_NODE_PUT, "/ls/g/d/f");
    assert_null(execute(p.west, &write));

    const struct group_order give = copy_payload(p.east, p.west);
    order(p.east, give);
    const struct wire_request take = take_of(give.ticket); /* On the writer's connection. */
    assert_int_equal(execute(p.west, &take)->reply.outcome, SERVICE_DONE);
    assert_int_equal(held_count(p.east, east), 0);
    assert_int_equal(held_count(p.west, west), 1);
    pass(p.west, CACHE_LEASE);
    assert_int_equal(outcome_of(p.west, write.caller.tag), SERVICE_DONE);
    pair_free(&p);
}

static void a_new_master_thaws_without_that_wait(void **state)
{
    (void)state;
    struct pair p = group_start(3);
    open_cache(p.east, await_master(p.east), 1, 11);
    freeze(p.east, p.west, GROUP_FREEZE_MS_DEFAULT);
    fail_over(p.east);
    pass(p.east, 200);
    assert_int_equal(look(p.east).outgoing.phase, GROUP_IDLE);
    pair_free(&p);
}

/* A session is closed right after the TAKE that gives it an ephemeral file.  The close was
 * checked when the session had nothing, so no write intent protects the file. */
static void nothing_is_granted_behind_an_arrival(void **state)
{
    (void)state;
    struct pair p = group_start(3);
    const uint32_t east = await_master(p.east), west = await_master(p.west);
    open_session(p.east, east, 1, 11);
    struct wire_request opening = request_of(OP_NODE_OPEN, 2, 11);
    opening.name = word("/ls/g/d/alive");
    opening.ephemeral = true;
    assert_int_equal(execute(p.east, &opening)->reply.rc, LEASE_OK);
    open_session(p.west, west, 1, 21);
    open_cache(p.west, west, 2, 22);
    bind_session(p.east, 3, 11, p.west, 21);
    freeze(p.east, p.west, GROUP_FREEZE_MS_DEFAULT);
    const struct group_order give = copy_payload(p.east, p.west);
    order(p.east, give);

    for (uint32_t i = 0; i < 3; i++) {
        p.west->delay_ms[west][i] = 10;
    }
    const struct wire_request take = take_of(give.ticket);
    struct wire_request read = cache_request_of(OP_NODE_STAT, 3, 22);
    read.name = opening.name;
    const struct wire_request closing = request_of(OP_SESSION_CLOSE, 4, 21);
    execute(p.west, &take);
    pass(p.west, 2);
    execute(p.west, &read);
    pass(p.west, 2);
    execute(p.west, &closing);
    pass(p.west, 50);
    assert_int_equal(outcome_of(p.west, 3), SERVICE_DONE);
    assert_int_equal(outcome_of(p.west, 4), SERVICE_DONE);
    assert_false(reply_to(p.west, 3)->cached);

    read.caller.tag = 5;
    read.name = word("/ls/g/d/f");
    execute(p.west, &read);
    pass(p.west, 50);
    assert_true(reply_to(p.west, 5)->cached);
    pair_free(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_freeze_waits_for_caches),
        cmocka_unit_test(a_seal_drops_absences),
        cmocka_unit_test(a_move_ends_without_the_wait_of_a_new_master),
        cmocka_unit_test(a_new_master_thaws_without_that_wait),
        cmocka_unit_test(nothing_is_granted_behind_an_arrival),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
