/* SPDX-License-Identifier: Apache-2.0
 *
 * A shortage of memory falls on its cause, and leaves a reserve for small users and operators.
 * Requests that a shortage of disk space doesn't forbid must not fill the disk.
 */
#include "tests/unit/lockd/core/requests.h"

#include "lease/users.h"
#include "lockd/core/access/budgets.h"

enum {
    LOW = PAXOS_MEMORY_LOW,
    CRITICAL = LOW | PAXOS_MEMORY_CRITICAL,
    EXHAUSTED = CRITICAL | PAXOS_MEMORY_EXHAUSTED,
    MIB = 1024 * 1024,
};

static uint64_t last_tag;
static uint32_t master;
static char detail[256]; /* Of the last reply that had one. */

static void look(void *context, uint32_t index, const struct service_output *output)
{
    (void)context;
    (void)index;
    for (uint32_t i = 0; i < output->replies_count; i++) {
        if (output->replies[i].detail != NULL) {
            snprintf(detail, sizeof detail, "%s", output->replies[i].detail);
        }
    }
}

static struct bytes text(const char *string)
{
    return bytes_of(string, strlen(string));
}

static struct wire_request by(const char *principal, enum operation op, uint64_t session,
                              const char *name)
{
    struct wire_request request = request_of(op, ++last_tag, session);
    request.caller.principal = text(principal);
    request.name = text(name);
    request.lease_ms = LEASE_SESSION_MS_MAX;
    request.mode = LEASE_SHARED;
    request.handle = last_tag;
    return request;
}

/* False: it was refused for lack of memory. */
static bool admits(struct cell *cell, struct wire_request request)
{
    *detail = '\0';
    submit(cell, master, &request);
    settle(cell);
    const enum service_outcome outcome = outcome_of(cell, request.caller.tag);
    assert_true(outcome == SERVICE_DONE || outcome == SERVICE_REFUSED ||
                outcome == SERVICE_LOW_MEMORY);
    return outcome != SERVICE_LOW_MEMORY;
}

static bool writes(struct cell *cell, const char *principal, const char *name, size_t size)
{
    static const uint8_t content[16 * 1024];
    struct wire_request request = by(principal, OP_NODE_PUT, /* session= */ 0, name);
    request.content = bytes_of(content, size);
    return admits(cell, request);
}

static bool opens_session(struct cell *cell, const char *principal, uint64_t session)
{
    return admits(cell, by(principal, OP_SESSION_OPEN, session, ""));
}

static struct cell *start(uint32_t count)
{
    struct cell *cell = cell_new(count);
    cell->value_max = 32 * 1024;
    for (uint32_t i = 0; i < count; i++) {
        replica_start(cell, i);
    }
    cell->look = look;
    last_tag = 0;
    master = await_master(cell);
    return cell;
}

static void set_stage(struct cell *cell, uint32_t index, unsigned stage, uint64_t free_bytes)
{
    service_set_free(cell->replica[index].s, PAXOS_MEMORY_LOW, free_bytes);
    service_set_shortages(cell->replica[index].s, stage);
    cell->replica[index].more = true;
    pass(cell, 300);
}

static void larger_users_are_refused_earlier(void **state)
{
    (void)state;
    static const struct {
        unsigned stage;
        bool at_follower;
        uint32_t free_mib;
        const char *principal;
        bool writes, opens_session;
    } rows[] = {
        {LOW, false, 30, "largest", false, true},
        {LOW, false, 30, "close", false, true},
        {LOW, false, 30, "middle", true, true},
        {LOW, true, 30, "largest", false, true},
        {LOW, true, 30, "new", true, true},
        {CRITICAL, false, 15, "largest", false, true},
        {CRITICAL, false, 15, "middle", false, true},
        {CRITICAL, false, 15, "new", true, true},
        {EXHAUSTED, false, 7, "new", false, false},
        {EXHAUSTED, true, 7, "new", false, false},
        {EXHAUSTED, false, 7, LEASE_ROOT, true, true},
        {EXHAUSTED, false, 3, LEASE_ROOT, false, true},
        {EXHAUSTED, true, 7, LEASE_ROOT, false, true},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct cell *cell = start(3);
        assert_true(writes(cell, "close", "/ls/test/close", 9000));
        assert_true(writes(cell, "largest", "/ls/test/largest", 10000));
        assert_true(writes(cell, "middle", "/ls/test/middle", 3000));
        set_stage(cell, (master + rows[i].at_follower) % 3, rows[i].stage, rows[i].free_mib * MIB);
        if (writes(cell, rows[i].principal, "/ls/test/f", 1) != rows[i].writes ||
            opens_session(cell, rows[i].principal, 1) != rows[i].opens_session) {
            fail_msg("row %zu", i);
        }
        assert_true(admits(cell, by("largest", OP_NODE_DELETE, 0, "/ls/test/largest")));
        cell_free(cell);
    }
}

static void a_small_user_does_not_enlarge_the_files_of_a_large_one(void **state)
{
    (void)state;
    struct cell *cell = start(1);
    assert_true(writes(cell, "largest", "/ls/test/f", 10000));
    set_stage(cell, master, LOW, 30 * MIB);
    assert_false(writes(cell, "new", "/ls/test/f", 10001));
    assert_non_null(strstr(detail, "largest users"));
    assert_true(writes(cell, "new", "/ls/test/f", 10000));
    cell_free(cell);
}

static struct lease_user user(const struct cell *cell, const char *principal)
{
    return lease_user_of(service_state(cell->replica[master].s), text(principal));
}

static void large_sessions_stop_growing_but_can_release(void **state)
{
    (void)state;
    enum { HOLDER = 1, IDLE = 2, OTHER = 3 };
    struct cell *cell = start(1);
    assert_true(writes(cell, "ann", "/ls/test/lock", 0) && writes(cell, "ann", "/ls/test/old", 0));
    assert_true(opens_session(cell, "bob", HOLDER) && opens_session(cell, "bob", IDLE));
    while (user(cell, "bob").session_bytes < 300 * 1024) {
        for (int i = 0; i < 32; i++) {
            struct wire_request request = by("bob", OP_LOCK_ACQUIRE, HOLDER, "/ls/test/lock");
            request.ack_floor = request.request - 1;
            submit(cell, master, &request);
        }
        settle(cell);
    }
    const uint64_t last = last_tag;
    assert_true(bytes_equal(lease_largest_user(service_state(cell->replica[0].s)).principal,
                            text("bob")));
    set_stage(cell, master, CRITICAL, 15 * MIB);

    assert_false(admits(cell, by("bob", OP_LOCK_ACQUIRE, HOLDER, "/ls/test/lock")));
    assert_non_null(strstr(detail, "sessions and locks"));
    assert_false(admits(cell, by("bob", OP_NODE_OPEN, HOLDER, "/ls/test/lock")));
    assert_false(admits(cell, by("bob", OP_LOCK_RELEASE, IDLE, "/ls/test/lock")));
    assert_false(opens_session(cell, "bob", OTHER));
    assert_true(opens_session(cell, "ann", OTHER));
    assert_true(admits(cell, by("ann", OP_LOCK_ACQUIRE, OTHER, "/ls/test/lock")));

    struct wire_request retry = by("bob", OP_LOCK_ACQUIRE, HOLDER, "/ls/test/lock");
    retry.request = last;
    assert_true(admits(cell, retry));
    assert_true(admits(cell, by("bob", OP_LOCK_RELEASE, HOLDER, "/ls/test/lock")));
    assert_true(admits(cell, by("bob", OP_NODE_DELETE, IDLE, "/ls/test/old")));

    /* Locks go on in the first stage, unless they take what another user still needs. */
    set_stage(cell, master, LOW, 30 * MIB);
    assert_true(admits(cell, by("bob", OP_LOCK_ACQUIRE, HOLDER, "/ls/test/lock")));
    assert_true(writes(cell, "ann", "/ls/test/a", 16000));
    assert_true(writes(cell, "ann", "/ls/test/b", 16000));
    assert_false(admits(cell, by("bob", OP_LOCK_ACQUIRE, HOLDER, "/ls/test/lock")));

    assert_true(admits(cell, by("bob", OP_SESSION_CLOSE, IDLE, "")));
    assert_true(admits(cell, by("bob", OP_SESSION_CLOSE, HOLDER, "")));
    pass(cell, 300);
    assert_int_equal(user(cell, "bob").bytes, 0);
    cell_free(cell);
}

static void a_tiny_user_is_not_blamed_for_what_others_take(void **state)
{
    (void)state;
    struct cell *cell = start(3);
    service_set_reserve(cell->replica[master].s, UINT64_C(16) * 20000);
    assert_true(writes(cell, "ann", "/ls/test/a", 16000));
    set_stage(cell, (master + 1) % 3, LOW, 30 * MIB);
    assert_true(writes(cell, "ann", "/ls/test/b", 16000));
    assert_false(writes(cell, "ann", "/ls/test/c", 1));
    cell_free(cell);
}

static void lock_delays_count_for_the_failed_holder(void **state)
{
    (void)state;
    enum { LOCKS = 100, DELAY_MS = 20000 };
    struct cell *cell = start(1);
    assert_true(writes(cell, "ann", "/ls/test/lock", 0));
    struct wire_request open = by("bob", OP_SESSION_OPEN, 1, "");
    open.lease_ms = 5000;
    assert_true(admits(cell, open));
    for (uint32_t i = 0; i < LOCKS; i++) {
        struct wire_request acquire = by("bob", OP_LOCK_ACQUIRE, 1, "/ls/test/lock");
        acquire.delay_ms = DELAY_MS;
        assert_true(admits(cell, acquire));
    }
    pass(cell, DELAY_MS / 2);
    assert_int_equal(lease_counts(service_state(cell->replica[master].s)).delayed, LOCKS);
    assert_in_range(user(cell, "bob").session_bytes, LOCKS * 100, LOCKS * 1000);
    pass(cell, DELAY_MS);
    assert_int_equal(user(cell, "bob").bytes, 0);
    cell_free(cell);
}

/* -------------------------------------------------------------------- disks */

/* Returns how many log entries a burst of set_acl requests for a file of this size takes. */
static uint64_t entries_for_set_acl(uint32_t count, size_t size)
{
    struct cell *cell = start(1);
    assert_true(writes(cell, "ann", "/ls/test/f", size));
    const uint64_t slot = status_of(cell, master).position.slot;
    for (uint32_t i = 0; i < count; i++) {
        struct wire_request request = by("ann", OP_NODE_SET_ACL, /* session= */ 0, "/ls/test/f");
        request.acl[LEASE_READ] = text("");
        submit(cell, master, &request);
    }
    settle(cell);
    assert_int_equal(outcome_of(cell, last_tag), SERVICE_DONE);
    const uint64_t entries = status_of(cell, master).position.slot - slot;
    cell_free(cell);
    return entries;
}

/* A checkpoint rewrites the file's content, and can begin only between two entries. */
static void set_acl_weighs_as_much_as_its_file(void **state)
{
    (void)state;
    assert_int_equal(entries_for_set_acl(/* count= */ 8, /* size= */ 0), 1);
    assert_int_equal(entries_for_set_acl(/* count= */ 8, /* size= */ 16000), 4);
}

/* Like settle(), but drops the rows of checkpoints, because the test's disk has too few. */
static void settle_without_rows(struct cell *cell)
{
    struct replica *r = &cell->replica[master];
    while (r->more) {
        turn(cell, master);
        for (struct write *w = r->writes; w < r->writes + r->writes_count; w++) {
            while (w->set.rows_count > 0) {
                free(w->rows[--w->set.rows_count].value);
            }
            r->more = true;
        }
        sync_disk(cell, master);
    }
}

/* Requests `count` shared holds of one lock.  Returns the outcome of the last request. */
static enum service_outcome hold(struct cell *cell, uint64_t session, uint32_t count)
{
    enum { BATCH = 256 };
    for (uint32_t left = count; left > 0;) {
        cell->answers_count = 0;
        for (uint32_t i = 0; i < BATCH && left > 0; i++, left--) {
            struct wire_request request = by("bob", OP_LOCK_ACQUIRE, session, "/ls/test/lock");
            request.ack_floor = request.request - 1;
            submit(cell, master, &request);
        }
        settle_without_rows(cell);
    }
    return outcome_of(cell, last_tag);
}

static void set_disk(struct cell *cell, unsigned stage, uint64_t free_bytes)
{
    service_set_free(cell->replica[master].s, PAXOS_DISK_LOW, free_bytes);
    service_set_shortages(cell->replica[master].s, stage);
    cell->replica[master].more = true;
    settle_without_rows(cell);
}

static void a_crowd_of_locks_stops_growing_on_a_nearly_full_disk(void **state)
{
    (void)state;
    enum { LARGE = 1, SMALL, IDLE, CROWD = 65536, FEW = 16, FREE_MIN = 20 * MIB };
    const unsigned critical = PAXOS_DISK_LOW | PAXOS_DISK_CRITICAL;
    struct cell *cell = start(1);
    cell->unchecked = true;
    assert_true(writes(cell, "bob", "/ls/test/lock", 0));
    for (uint64_t session = LARGE; session <= IDLE; session++) {
        assert_true(opens_session(cell, "bob", session));
    }
    assert_int_equal(hold(cell, LARGE, CROWD - FEW - 1), SERVICE_DONE);

    /* The last of these holds makes the cell crowded. */
    set_disk(cell, critical, FREE_MIN - 1);
    assert_int_equal(hold(cell, SMALL, FEW), SERVICE_DONE);
    assert_int_equal(hold(cell, SMALL, 1), SERVICE_DONE);
    assert_int_equal(hold(cell, IDLE, 1), SERVICE_LOW_SPACE);

    set_disk(cell, critical, FREE_MIN);
    assert_int_equal(hold(cell, IDLE, FEW - 1), SERVICE_DONE);
    assert_int_equal(hold(cell, IDLE, 1), SERVICE_DONE);
    assert_int_equal(hold(cell, IDLE, 1), SERVICE_LOW_SPACE);
    assert_non_null(strstr(detail, "many locks"));

    set_disk(cell, PAXOS_DISK_LOW, 2 * FREE_MIN);
    assert_int_equal(hold(cell, IDLE, 1), SERVICE_DONE);
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(larger_users_are_refused_earlier),
        cmocka_unit_test(a_small_user_does_not_enlarge_the_files_of_a_large_one),
        cmocka_unit_test(large_sessions_stop_growing_but_can_release),
        cmocka_unit_test(a_tiny_user_is_not_blamed_for_what_others_take),
        cmocka_unit_test(lock_delays_count_for_the_failed_holder),
        cmocka_unit_test(set_acl_weighs_as_much_as_its_file),
        cmocka_unit_test(a_crowd_of_locks_stops_growing_on_a_nearly_full_disk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
