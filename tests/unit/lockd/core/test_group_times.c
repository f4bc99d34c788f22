/* SPDX-License-Identifier: Apache-2.0
 *
 * Times to live, lock-delays and the master's timeouts while a directory moves.
 */
#include "tests/unit/lockd/core/grouping.h"

enum { STAY_MS = 400 };

static void pass_both(const struct pair *p, uint64_t ms)
{
    pass(p->east, ms);
    pass(p->west, ms);
}

static void put_timed(struct cell *cell, const char *name, uint64_t ttl_ms)
{
    struct wire_request timed = about(OP_NODE_PUT, name);
    timed.ttl_ms = ttl_ms;
    assert_int_equal(execute(cell, &timed)->reply.rc, LEASE_OK);
}

static bool exists(struct cell *cell, const char *name)
{
    return try_name(cell, OP_NODE_STAT, name)->reply.rc == LEASE_OK;
}

/* Moves d to and fro, and leaves it for STAY_MS in each cell.  Returns the cell that has it. */
static struct cell *commute(const struct pair *p, unsigned round_trips)
{
    for (unsigned i = 0; i < round_trips; i++) {
        pass_both(p, STAY_MS);
        move(p->east, p->west);
        pass_both(p, STAY_MS);
        move(p->west, p->east);
    }
    return p->east;
}

static void a_file_expires_on_time(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    put_timed(p.east, "/ls/g/d/timed", 8 * STAY_MS + 50);
    assert_true(exists(commute(&p, 4), "/ls/g/d/timed"));
    pass_both(&p, 49);
    assert_true(exists(p.east, "/ls/g/d/timed"));
    pass_both(&p, 20);
    assert_false(exists(p.east, "/ls/g/d/timed"));
    pair_free(&p);
}

static void a_lock_delay_ends_on_time(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    open_session(p.east, 0, 1, 11);
    struct wire_request failing = acquire_of(2, 11, "/ls/g/d/delayed");
    failing.delay_ms = 8 * STAY_MS + 50;
    execute(p.east, &failing);
    while (status_of(p.east, 0).counts.delayed == 0) {
        pass(p.east, 1);
    }
    commute(&p, 4);
    pass_both(&p, 48);
    assert_int_equal(status_of(p.east, 0).counts.delayed, 1);
    pass_both(&p, 60);
    assert_int_equal(status_of(p.east, 0).counts.delayed, 0);
    pair_free(&p);
}

/* The destination's clock shows 0, because it has had no file that expires. */
static void a_failover_keeps_the_time_of_the_old_cell(void **state)
{
    (void)state;
    struct pair p = group_start(3);
    put_timed(p.east, "/ls/g/d/timed", 60000);
    pass(p.east, 55000);
    move(p.east, p.west);
    fail_over(p.west);
    pass(p.west, 3000);
    assert_true(exists(p.west, "/ls/g/d/timed"));
    pass(p.west, 2100 + LEASE_CLOCK_STEP_MS);
    assert_false(exists(p.west, "/ls/g/d/timed"));
    pair_free(&p);
}

static void expiries_wait_for_a_long_move(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    put_timed(p.east, "/ls/g/d/timed", 1000);
    put_timed(p.east, "/ls/g/elsewhere", 1000);
    open_session(p.east, 0, 1, 11);
    acquire(p.east, 0, 2, 11, "/ls/g/d/f");
    bind_session(p.east, 3, 11, p.west, 22);
    open_session(p.east, 0, 4, 12);
    freeze(p.east, p.west, GROUP_FREEZE_MS_MAX);
    for (unsigned ms = 0; ms <= LEASE + 1000; ms += 1000) {
        pass(p.east, 1000);
        order(p.east, (struct group_order){.step = GROUP_PROBE, .name = word("d")});
    }
    assert_false(exists(p.east, "/ls/g/elsewhere"));
    assert_int_equal(status_of(p.east, 0).counts.sessions, 1);

    const struct group_order give = copy_payload(p.east, p.west);
    order(p.east, give);
    order(p.west, (struct group_order){.step = GROUP_TAKE, .ticket = give.ticket});
    pass(p.west, 10);
    assert_false(exists(p.west, "/ls/g/d/timed"));
    pass(p.east, 1000);
    assert_int_equal(status_of(p.east, 0).counts.sessions, 0);
    pair_free(&p);
}

static void a_new_master_continues_a_large_move(void **state)
{
    (void)state;
    static const uint8_t content[LEASE_CONTENT_MAX];
    struct pair p = pair_start(1);
    cell_free(p.east);
    p.east = cell_new(3);
    p.east->bytes_max = p.east->value_max = 4 * LEASE_CONTENT_MAX;
    for (uint32_t i = 0; i < 3; i++) {
        replica_start(p.east, i);
    }
    p = group_of(p);
    for (int i = 0; i <= GROUP_MIGRATION_BYTES_MAX / LEASE_CONTENT_MAX; i++) {
        char name[32];
        snprintf(name, sizeof name, "/ls/g/d/%d", i);
        struct wire_request file = about(OP_NODE_PUT, name);
        file.content = bytes_of(content, sizeof content);
        assert_int_equal(execute(p.east, &file)->reply.outcome, SERVICE_DONE);
    }
    announce(p.east, p.west);
    struct group_order pause = freeze_of(p.west, GROUP_LARGE_FREEZE_MS_MAX);
    pause.large = true;
    order(p.east, pause);
    fail_over(p.east);
    pass(p.east, GROUP_ANNOUNCE_MS - 500);
    assert_int_equal(look(p.east).outgoing.phase, GROUP_PENDING);
    pass(p.east, 1000);
    assert_int_equal(look(p.east).outgoing.phase, GROUP_IDLE);
    pair_free(&p);
}

struct warning {
    const struct service *service;
    bool precedes_freeze;
};

static void on_warning(void *context)
{
    struct warning *w = context;
    w->precedes_freeze |= lease_group_pending(service_state(w->service)).frozen == 0;
}

/* A second mover's announcement may share an entry with the first one's freeze. */
static void a_warning_precedes_a_freeze_in_the_same_entry(void **state)
{
    (void)state;
    struct pair p = group_start(1);
    struct warning warning = {.service = p.east->replica[0].s};
    service_warn_of_stalls(p.east->replica[0].s, on_warning, &warning);
    const struct group_order announcement = {
        .step = GROUP_ANNOUNCE, .peer = id_of(p.west), .name = word("d")};
    send_order(p.east, OP_GROUP_ORDER, announcement);
    order(p.east, freeze_of(p.west, GROUP_FREEZE_MS_DEFAULT));
    assert_true(warning.precedes_freeze);
    pair_free(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_expires_on_time),
        cmocka_unit_test(a_lock_delay_ends_on_time),
        cmocka_unit_test(a_failover_keeps_the_time_of_the_old_cell),
        cmocka_unit_test(expiries_wait_for_a_long_move),
        cmocka_unit_test(a_new_master_continues_a_large_move),
        cmocka_unit_test(a_warning_precedes_a_freeze_in_the_same_entry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
