/* SPDX-License-Identifier: Apache-2.0
 *
 * What an operator looks at first: locks, sessions and masters, at the master and elsewhere.
 */
#include "tests/unit/lockd/core/requests.h"

static const struct wire_overview *overview_of(struct cell *cell, uint32_t index,
                                               const char *principal, uint32_t limit)
{
    const struct service_viewer viewer = service_viewer(
        cell->replica[index].s, bytes_of(principal, strlen(principal)), /* identified= */ false);
    return service_overview(viewer, /* wall_ms= */ 5000, limit);
}

static void assert_text(struct bytes text, const char *expected)
{
    assert_int_equal(text.size, strlen(expected));
    assert_memory_equal(text.chars, expected, text.size);
}

/* Three sessions.  The first two hold locks, and the last one waits for both. */
static struct cell *busy_cell(uint32_t *ret_master)
{
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    for (uint64_t session = 11; session <= 13; session++) {
        open_session(cell, m, session, session);
        pass(cell, 10);
    }
    acquire(cell, m, 21, 11, "/ls/test/a");
    settle(cell);
    acquire(cell, m, 22, 12, "/ls/test/b");
    settle(cell);
    acquire(cell, m, 23, 13, "/ls/test/b");
    settle(cell);
    acquire(cell, m, 24, 13, "/ls/test/a");
    pass(cell, 300);
    *ret_master = m;
    return cell;
}

static void locks_and_sessions(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = busy_cell(&m);
    for (uint32_t i = 0; i < 3; i++) {
        const struct wire_overview *o = overview_of(cell, i, "q", 0);
        assert_int_equal(o->held_count, 2);
        assert_text(o->held[0].name, "/ls/test/a");
        assert_text(o->held[1].name, "/ls/test/b");
        assert_int_equal(o->held[1].holder.session, 12);
        assert_int_equal(o->awaited_count, 2);
        assert_text(o->awaited[0].name, "/ls/test/b");
        assert_text(o->awaited[1].name, "/ls/test/a");
        assert_int_equal(o->awaited[0].queue[0].session, 13);
        assert_false(o->partial);
        assert_int_equal(o->has_sessions, i == m);
        assert_int_equal(o->sessions_count, i == m ? 3 : 0);
    }
    const struct wire_overview *o = overview_of(cell, m, "q", 2);
    assert_int_equal(o->sessions_count, 2);
    assert_int_equal(o->sessions[0].session, 11);
    assert_int_equal(o->sessions[1].session, 12);
    assert_true(o->sessions[0].left_ms < o->sessions[1].left_ms);
    assert_true(o->sessions[0].left_ms > 0 && o->sessions[0].left_ms < LEASE);
    cell_free(cell);
}

/* The status has the counts of the state and the progress of the log. */
static void status_is_reported(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = busy_cell(&m);
    open_session(cell, m, 31, 14);
    acquire(cell, m, 32, 14, "/ls/test/a");
    pass(cell, 300);
    for (uint32_t i = 0; i < 3; i++) {
        const struct service_status status = status_of(cell, i);
        const struct wire_status *report = &status.report;
        assert_int_equal(report->sessions, 4);
        assert_int_equal(report->locks_held, 2);
        assert_int_equal(report->locks_waiting, 3);
        assert_int_equal(report->locks_delayed, 0);
        assert_int_equal(report->opens, 0);
        assert_int_equal(report->history_bytes, status.counts.history_bytes);
        assert_int_equal(report->revision, status.position.revision);
        assert_int_equal(report->slot_chosen, status.paxos.chosen);
        assert_int_equal(report->master, m + 1);
        assert_int_equal(report->epoch, status.paxos.epoch);
        assert_int_equal(report->level, status.paxos.members->level);
        assert_int_equal(report->members_number, status.paxos.members->number);
        assert_int_equal(report->serving, i == m);
        assert_int_equal(report->survives_known, i == m);
    }
    cell_free(cell);
}

static void put_acl(struct cell *cell, uint32_t m, uint64_t tag, const char *name,
                    const char *acl)
{
    struct wire_request request = request_of(OP_NODE_SET_ACL, tag, 0);
    request.name = bytes_of(name, strlen(name));
    request.acl[LEASE_READ] = bytes_of(acl, strlen(acl));
    submit(cell, m, &request);
    settle(cell);
    assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
}

/* `q` may read b, but not a. */
static void rights(void **state)
{
    (void)state;
    uint32_t m;
    struct cell *cell = busy_cell(&m);
    ask(cell, m, OP_NODE_CREATE, 1, 31, "/ls/test/acl", NULL);
    ask(cell, m, OP_NODE_PUT, 1, 32, "/ls/test/acl/few", "p");
    settle(cell);
    open_session(cell, m, 33, 14); /* Without locks. */
    put_acl(cell, m, 34, "/ls/test/a", "few");
    const struct wire_overview *o = overview_of(cell, m, "q", 0);
    assert_int_equal(o->held_count, 1);
    assert_text(o->held[0].name, "/ls/test/b");
    assert_int_equal(o->awaited_count, 1);
    assert_int_equal(o->sessions_count, 2);
    assert_int_equal(o->sessions[0].session, 12);
    assert_int_equal(o->sessions[1].session, 13);
    assert_int_equal(overview_of(cell, m, "p", 0)->held_count, 2);
    assert_int_equal(overview_of(cell, m, "p", 0)->sessions_count, 3);
    assert_int_equal(overview_of(cell, m, LEASE_ROOT, 0)->sessions_count, 4);
    cell_free(cell);
}

static void masters(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    uint32_t m = await_master(cell);
    const struct wire_overview *o = overview_of(cell, m, "q", 0);
    assert_int_equal(o->masters_count, 1);
    assert_int_equal(o->masters[0].replica, m + 1);
    assert_int_equal(o->masters[0].epoch, status_of(cell, m).paxos.epoch);
    for (uint32_t change = 2; change < WIRE_OVERVIEW_MASTERS + 3; change++) {
        const uint32_t old = m;
        cell->replica[old].cut = true;
        m = await_master(cell);
        cell->replica[old].cut = false;
        pass(cell, 1000);
        m = await_master(cell);
        for (uint32_t i = 0; i < 3; i++) {
            o = overview_of(cell, i, "q", 0);
            assert_true(o->masters_count ==
                        (change < WIRE_OVERVIEW_MASTERS ? change : WIRE_OVERVIEW_MASTERS));
            assert_int_equal(o->masters[0].replica, m + 1);
            assert_int_equal(o->masters[0].epoch, status_of(cell, m).paxos.epoch);
            assert_int_equal(o->masters[1].replica, old + 1);
        }
    }
    cell_free(cell);
}

static void limit(struct cell *cell, uint32_t m, uint64_t tag, const char *name,
                  const char *owner)
{
    struct wire_request request = request_of(OP_CELL_CONFIGURE, tag, 0);
    request.caller.principal = bytes_of(LEASE_ROOT, strlen(LEASE_ROOT));
    request.sets_quota = true;
    request.name = name == NULL ? bytes_of(NULL, 0) : bytes_of(name, strlen(name));
    request.owner = owner == NULL ? bytes_of(NULL, 0) : bytes_of(owner, strlen(owner));
    request.quota_nodes = tag;
    request.quota_bytes = LEASE_QUOTA_NONE;
    submit(cell, m, &request);
    settle(cell);
    assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
}

/* Only operators see quotas. */
static void quotas(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    assert_int_equal(overview_of(cell, m, "q", 0)->quotas_count, 0);
    ask(cell, m, OP_NODE_CREATE, 1, 1, "/ls/test/acl", NULL);
    ask(cell, m, OP_NODE_PUT, 1, 2, "/ls/test/acl/few", "p");
    ask(cell, m, OP_NODE_CREATE, 1, 3, "/ls/test/d", NULL);
    settle(cell);
    limit(cell, m, 7, "/ls/test/d", NULL);
    limit(cell, m, 8, NULL, "p");
    ask(cell, m, OP_NODE_PUT, 1, 4, "/ls/test/d/f", "12345");
    pass(cell, 300);
    for (uint32_t i = 0; i < 3; i++) {
        const struct wire_overview *o = overview_of(cell, i, "q", 0);
        assert_int_equal(o->quotas_count, 2); /* Without ACLs, each client is an operator. */
        assert_int_equal(o->quotas[0].nodes, 7);
        assert_int_equal(o->quotas[0].used_nodes, 1);
        assert_int_equal(o->quotas[0].used_bytes, 5);
        assert_text(o->quotas[0].name, "/ls/test/d");
        assert_int_equal(o->quotas[1].nodes, 8);
        assert_text(o->quotas[1].principal, "p");
        assert_text(o->quotas[1].name, "");
        assert_int_equal(o->quotas[1].used_nodes, 4);
        assert_int_equal(overview_of(cell, i, "q", 1)->quotas_count, 1);
    }
    put_acl(cell, m, 5, "/ls/test/d", "few");
    assert_int_equal(overview_of(cell, m, "p", 0)->quotas_count, 0);
    assert_int_equal(overview_of(cell, m, LEASE_ROOT, 0)->quotas_count, 2);
    cell_free(cell);
}

/* Each turn answers one request.  So many at once are too many, and those of disconnected
 * clients are dropped. */
static void many_requests(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    for (uint64_t tag = 1; tag <= 70; tag++) {
        ask(cell, m, OP_CELL_OVERVIEW, tag % 7, tag, "", NULL);
    }
    service_disconnected(cell->replica[m].s, 3);
    settle(cell);
    for (uint64_t tag = 1; tag <= 70; tag++) {
        if (tag % 7 == 3) {
            assert_null(answer_to(cell, tag));
        } else {
            assert_int_equal(outcome_of(cell, tag),
                             tag <= 64 ? SERVICE_DONE : SERVICE_OVERLOADED);
        }
    }
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(locks_and_sessions),
        cmocka_unit_test(status_is_reported),
        cmocka_unit_test(rights),
        cmocka_unit_test(masters),
        cmocka_unit_test(quotas),
        cmocka_unit_test(many_requests),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
