/* SPDX-License-Identifier: Apache-2.0
 *
 * An operator ends a session: no lease is renewed, and none is cut short.
 */
#include "tests/unit/lockd/core/grouping.h"

#define LOCK "/ls/test/d/f"

enum { HUNG = 11, WAITER = 12, PARTNER = 21, DELAY = 500, DELAY_DRIFT = DELAY + DELAY / 100 };

static const struct service_reply *end(struct cell *cell, uint64_t session)
{
    struct wire_request request = request_of(OP_SESSION_END, next_tag(), 0);
    request.target_session = session;
    return &execute(cell, &request)->reply;
}

static void hold(struct cell *cell, uint64_t tag, uint64_t session)
{
    struct wire_request request = acquire_of(tag, session, LOCK);
    request.delay_ms = DELAY;
    assert_int_equal(execute(cell, &request)->reply.outcome, SERVICE_DONE);
}

/* HUNG holds the lock, and has just got its lease.  WAITER waits with the tag 4. */
static struct cell *start_hung(uint32_t replicas)
{
    struct cell *cell = cell_start(replicas);
    const uint32_t m = await_master(cell);
    pass(cell, 500); /* The cell reaches the newest level. */
    make_directory(cell, "/ls/test/d");
    open_session(cell, m, 1, HUNG);
    struct wire_request request = request_of(OP_SESSION_OPEN, 2, WAITER);
    request.lease_ms = LEASE_SESSION_MS_MAX;
    assert_int_equal(execute(cell, &request)->reply.outcome, SERVICE_DONE);
    hold(cell, 3, HUNG);
    acquire(cell, m, 4, WAITER, LOCK);
    pass(cell, SERVICE_PROPOSE_DELAY_MS + 1);
    return cell;
}

static void assert_ending(const struct cell *cell, uint64_t tag)
{
    assert_refused(cell, tag, LEASE_NO_SESSION);
    assert_true(reply_to(cell, tag)->ending);
}

/* A KeepAlive always waits for its round, which would keep an ordinary session from expiring.
 */
static void keepalives_dont_delay_the_end(void **state)
{
    (void)state;
    struct cell *cell = start_hung(3);
    const uint32_t m = await_master(cell);
    const uint64_t granted_ms = answer_to(cell, 1)->at_ms;
    assert_int_equal(end(cell, HUNG)->outcome, SERVICE_DONE);
    for (uint32_t i = 0; i < 3; i++) {
        cell->delay_ms[m][i] = 20;
    }
    for (uint64_t tag = 100; answer_to(cell, 4) == NULL; tag++) {
        assert_true(cell->now_ms < granted_ms + LEASE + DELAY_DRIFT + 200);
        keepalive(cell, m, tag, HUNG);
        pass(cell, 10);
    }
    assert_ending(cell, 100);
    assert_int_equal(outcome_of(cell, 4), SERVICE_DONE);
    assert_true(answer_to(cell, 4)->at_ms >= granted_ms + LEASE + DELAY_DRIFT);
    cell_free(cell);
}

static void all_its_requests_are_refused(void **state)
{
    (void)state;
    static const enum operation ops[] = {OP_NODE_PUT,     OP_LOCK_ACQUIRE,
                                         OP_LOCK_RELEASE, OP_SESSION_CLOSE,
                                         OP_CACHE_BEGIN,  OP_SESSION_KEEPALIVE};
    struct cell *cell = start_hung(1);
    assert_int_equal(end(cell, HUNG)->outcome, SERVICE_DONE);
    assert_int_equal(end(cell, HUNG)->outcome, SERVICE_DONE);
    for (uint64_t i = 0; i < sizeof ops / sizeof *ops; i++) {
        struct wire_request request = request_of(ops[i], 10 + i, HUNG);
        request.name = operation_is(ops[i], OP_NAMES_NODE) ? word(LOCK) : word("");
        request.token = reply_to(cell, 3)->token;
        submit(cell, 0, &request);
        pass(cell, 100);
        assert_ending(cell, 10 + i);
    }
    assert_null(answer_to(cell, 4));
    pass(cell, LEASE + DELAY_DRIFT);
    assert_int_equal(outcome_of(cell, 4), SERVICE_DONE);
    const struct service_reply *gone = end(cell, HUNG);
    assert_true(gone->rc == LEASE_NO_SESSION && !gone->ending);
    cell_free(cell);
}

static void its_waiter_is_passed_over(void **state)
{
    (void)state;
    struct cell *cell = start_hung(1);
    open_session(cell, 0, 5, PARTNER);
    acquire(cell, 0, 6, PARTNER, LOCK);
    assert_int_equal(end(cell, WAITER)->outcome, SERVICE_DONE);
    release(cell, 0, 7, HUNG, LOCK, reply_to(cell, 3)->token);
    settle(cell);
    assert_ending(cell, 4);
    assert_int_equal(outcome_of(cell, 6), SERVICE_DONE);
    cell_free(cell);
}

/* Clients take `ending` for a kind of expiry, and the gateway replaces the message. */
static void other_refusals_are_unchanged(void **state)
{
    (void)state;
    struct cell *cell = start_hung(1);
    open_session(cell, 0, 5, PARTNER);
    struct wire_request request = acquire_of(6, PARTNER, LOCK);
    request.wait_ms = 100;
    submit(cell, 0, &request);
    assert_int_equal(end(cell, PARTNER)->outcome, SERVICE_DONE);
    pass(cell, 200);
    assert_int_equal(outcome_of(cell, 6), SERVICE_REFUSED);
    assert_int_not_equal(reply_to(cell, 6)->rc, LEASE_NO_SESSION);
    assert_false(reply_to(cell, 6)->ending);
    cell_free(cell);
}

/* The replica starts from its tables, and can't know when the lease was last renewed. */
static void the_mark_is_stored(void **state)
{
    (void)state;
    struct cell *cell = start_hung(1);
    const uint64_t slot = end(cell, WAITER)->slot;
    while (status_of(cell, 0).report.slot_tables < slot) {
        pass(cell, 10);
    }
    replica_stop(&cell->replica[0]);
    replica_start(cell, 0);
    const uint64_t started_ms = cell->now_ms;
    await_master(cell);
    keepalive(cell, 0, 10, WAITER);
    pass(cell, 200);
    assert_ending(cell, 10);
    while (session_exists(cell, 0, WAITER)) {
        pass(cell, 100);
    }
    assert_true(cell->now_ms >= started_ms + LEASE_SESSION_MS_MAX);
    cell_free(cell);
}

static void older_members_forbid_it(void **state)
{
    (void)state;
    struct cell *cell = cell_new(3);
    for (uint32_t i = 0; i < 3; i++) {
        struct paxos_hard *hard = &cell->replica[i].disk.hard;
        hard->promised = (struct paxos_ballot){.round = 1, .id = 1}; /* All have agreed. */
        hard->members.level = PAXOS_LEVEL_ENDING - 1;
        for (uint32_t j = 0; j < 3; j++) {
            hard->members.member[j].identity = 1000 + j;
        }
    }
    replica_start(cell, 0); /* What the third member supports isn't known yet. */
    replica_start(cell, 1);
    open_session(cell, await_master(cell), 1, HUNG);
    const struct service_reply *reply = end(cell, HUNG);
    assert_int_equal(reply->outcome, SERVICE_NOT_POSSIBLE);
    assert_int_equal(reply->members_rc, PAXOS_OLD_LEVEL);
    cell_free(cell);
}

/* ------------------------------------------------------------------- groups */

/* HUNG holds the lock in east, and is bound to PARTNER in west. */
static struct pair start_bound(void)
{
    struct pair p = group_start(1);
    open_session(p.east, 0, 1, HUNG);
    open_session(p.west, 0, 1, PARTNER);
    hold(p.east, 2, HUNG);
    bind_session(p.east, 3, HUNG, p.west, PARTNER);
    return p;
}

static enum group_verdict verdict_of(struct cell *cell, struct group_order what)
{
    const uint64_t tag = send_order(cell, OP_GROUP_ORDER, what);
    struct group_report report;
    settle(cell);
    assert_true(group_report_decode(bytes_of(cell->report, reply_to(cell, tag)->content.size),
                                    &report));
    return report.verdict;
}

static void no_move_takes_its_lock_to_a_partner(void **state)
{
    (void)state;
    struct pair p = start_bound();
    freeze(p.east, p.west, GROUP_FREEZE_MS_DEFAULT);
    const struct group_order give = copy_payload(p.east, p.west);
    assert_int_equal(end(p.east, HUNG)->outcome, SERVICE_DONE);
    assert_int_equal(verdict_of(p.east, give), GROUP_OUTDATED);
    assert_int_equal(verdict_of(p.east, freeze_of(p.west, 0)), GROUP_UNBOUND);
    pass(p.east, LEASE + 1);
    assert_int_equal(verdict_of(p.east, freeze_of(p.west, 0)), GROUP_DONE);
    pair_free(&p);
}

static uint64_t listed_left_ms;

static void see_delay(void *context, uint32_t index, const struct service_output *output)
{
    (void)context;
    (void)index;
    for (uint32_t i = 0; i < output->replies_count; i++) {
        const struct service_reply *reply = &output->replies[i];
        listed_left_ms = reply->locks_count > 0 ? reply->locks[0].left_ms[0] : listed_left_ms;
    }
}

/* The client may rely on the lease of its partner, which covers the lock on its way. */
static void a_lock_arrives_at_an_ended_partner(void **state)
{
    (void)state;
    struct pair p = start_bound();
    assert_int_equal(end(p.west, PARTNER)->outcome, SERVICE_DONE);
    move(p.east, p.west);
    assert_int_equal(status_of(p.west, 0).counts.held, 1);
    pass(p.west, LEASE + 1);
    assert_int_equal(status_of(p.west, 0).counts.delayed, 1);

    p.west->look = see_delay;
    try_name(p.west, OP_LOCK_LIST, LOCK);
    assert_in_range(listed_left_ms, DELAY / 2, DELAY_DRIFT);
    open_session(p.west, 0, 2, WAITER);
    struct wire_request request = acquire_of(3, WAITER, LOCK);
    request.wait_ms = 0;
    assert_int_equal(execute(p.west, &request)->reply.left_ms, listed_left_ms);
    pair_free(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keepalives_dont_delay_the_end),
        cmocka_unit_test(all_its_requests_are_refused),
        cmocka_unit_test(its_waiter_is_passed_over),
        cmocka_unit_test(other_refusals_are_unchanged),
        cmocka_unit_test(the_mark_is_stored),
        cmocka_unit_test(older_members_forbid_it),
        cmocka_unit_test(no_move_takes_its_lock_to_a_partner),
        cmocka_unit_test(a_lock_arrives_at_an_ended_partner),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
