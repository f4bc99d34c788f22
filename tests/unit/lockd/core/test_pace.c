/* SPDX-License-Identifier: Apache-2.0
 *
 * How much a turn applies and copies, and what a replica does while it is behind.
 */
#include "tests/unit/lockd/core/requests.h"

enum {
    WORK = 32,
    DEPTH = 40,              /* Nodes that a deep write creates. */
    ENTRY_WORK = 5 * DEPTH,  /* More than such a write changes. */
    CHANGED_ROWS = 8 * WORK, /* As in tables.c. */
    TURN_ROWS = 2 * WORK,
    FILE_BYTES = 3000,
};

/* The most that any turn of any replica has done. */
struct meter {
    struct cell *cell;
    uint64_t changes[CELL_MAX], rows[CELL_MAX]; /* After the last turn. */
    uint64_t turn_changes, turn_rows, changed_rows, copied_bytes;
};

static void raise_to(uint64_t *most, uint64_t value)
{
    *most = value > *most ? value : *most;
}

static void look(void *context, uint32_t index, const struct service_output *output)
{
    struct meter *m = context;
    const struct lease_state *l = service_state(m->cell->replica[index].s);
    const uint64_t changes = lease_counts(l).changes, rows = lease_rows_count(l);
    raise_to(&m->turn_changes, changes > m->changes[index] ? changes - m->changes[index] : 0);
    raise_to(&m->turn_rows, m->rows[index] > rows ? m->rows[index] - rows : 0);
    raise_to(&m->changed_rows, rows);
    m->changes[index] = changes;
    m->rows[index] = rows;
    const struct store_set *set = output->store != NULL ? output->store->set : NULL;
    uint64_t bytes = 0;
    for (uint32_t i = 0; set != NULL && i < set->rows_count; i++) {
        bytes += set->rows[i].value.size;
    }
    raise_to(&m->copied_bytes, bytes);
}

static struct cell *start(uint32_t count, struct meter *meter)
{
    struct cell *cell = cell_new(count);
    *meter = (struct meter){.cell = cell};
    cell->turn_work = WORK;
    cell->history_bytes = 4096;
    cell->unchecked = true;
    cell->look = look;
    cell->look_context = meter;
    for (uint32_t i = 0; i < count; i++) {
        cell->replica[i].disk.hard.members.settings.firm = true;
        replica_start(cell, i);
    }
    await_master(cell);
    pass(cell, 3000); /* Until the level is raised and the tables are written. */
    return cell;
}

static void put_deep(struct cell *cell, uint32_t index, uint64_t tag)
{
    char name[32 + 2 * DEPTH];
    size_t size = (size_t)snprintf(name, sizeof name, "/ls/test/%u", (unsigned)tag);
    for (uint32_t i = 1; i < DEPTH; i++) {
        name[size++] = '/';
        name[size++] = 'd';
    }
    struct wire_request request = request_of(OP_NODE_PUT, tag, /* session= */ 0);
    request.name = bytes_of(name, size);
    request.parents = true;
    submit(cell, index, &request);
}

/* Each in an entry of its own. */
static void put_many(struct cell *cell, uint32_t index, uint64_t first, uint64_t count)
{
    for (uint64_t tag = first; tag < first + count; tag++) {
        put_deep(cell, index, tag);
        pass(cell, SERVICE_PROPOSE_DELAY_MS);
    }
}

static uint64_t lag_of(const struct cell *cell, uint32_t index)
{
    const struct service_status status = status_of(cell, index);
    return status.paxos.chosen - status.position.slot;
}

/* The replica's disk reports its votes as durable, but no checkpoint. */
static void pass_without_checkpoints(struct cell *cell, uint32_t index, uint64_t ms)
{
    struct replica *r = &cell->replica[index];
    r->stalled = true;
    for (uint64_t end = cell->now_ms + ms; cell->now_ms < end; pass(cell, 1)) {
        for (uint32_t i = 0; i < r->writes_count; i++) {
            if (r->writes[i].ticket != 0) {
                service_durable(r->s, cell->now_ms, r->writes[i].ticket);
                r->more = true;
            }
        }
    }
}

static void assert_same(struct cell *cell)
{
    pass(cell, 3000);
    for (uint32_t i = 0; i < cell->count; i++) {
        service_check(cell->replica[i].s);
        assert_int_equal(lag_of(cell, i), 0);
        assert_int_equal(cell->replica[i].disk.at.digest, status_of(cell, 0).digest);
        replica_stop(&cell->replica[i]);
        replica_start(cell, i); /* Checks the rows against that digest. */
    }
}

static void catching_up_takes_short_turns(void **state)
{
    (void)state;
    struct meter meter;
    struct cell *cell = start(3, &meter);
    const uint32_t m = await_master(cell), f = (m + 1) % 3;
    cell->replica[f].cut = true;
    put_many(cell, m, 1, 100);
    cell->replica[f].cut = false;
    pass(cell, 2 * (uint64_t)cell->heartbeat_ms);
    assert_int_equal(status_of(cell, f).digest, status_of(cell, m).digest);
    assert_in_range(meter.turn_changes, DEPTH, WORK + ENTRY_WORK);
    assert_in_range(meter.turn_rows, 1, TURN_ROWS);
    assert_same(cell);
    cell_free(cell);
}

static void a_slow_follower_stops_only_itself(void **state)
{
    (void)state;
    struct meter meter;
    struct cell *cell = start(3, &meter);
    const uint32_t m = await_master(cell), f = (m + 1) % 3;
    cell->replica[f].stalled = true;
    put_many(cell, m, 1, 100);
    assert_int_equal(outcome_of(cell, 100), SERVICE_DONE);
    assert_in_range(meter.changed_rows, 1, CHANGED_ROWS + ENTRY_WORK);
    assert_true(lag_of(cell, f) > PAXOS_WINDOW);

    /* It reports the age of what it has applied, not of what is chosen. */
    pass(cell, 1000);
    assert_true(status_of(cell, f).report.has_age);
    assert_true(status_of(cell, f).report.age_ms >= 1000);
    assert_int_equal(status_of(cell, m).report.survives, 1);
    cell->replica[f].stalled = false;
    assert_same(cell);
    cell_free(cell);
}

static void a_replica_far_behind_does_not_campaign(void **state)
{
    (void)state;
    struct meter meter;
    struct cell *cell = start(3, &meter);
    const uint32_t m = await_master(cell), f = (m + 1) % 3; /* The first to campaign. */
    cell->replica[f].stalled = true;
    put_many(cell, m, 1, 100);
    pass_without_checkpoints(cell, f, 200);
    cell->replica[m].cut = true;
    pass_without_checkpoints(cell, f, 1500);
    assert_true(status_of(cell, (m + 2) % 3).paxos.serving);
    cell_free(cell);
}

static void a_master_behind_renews_sessions_and_delays_reads(void **state)
{
    (void)state;
    struct meter meter;
    struct cell *cell = start(3, &meter);
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1000, 7);
    cell->replica[m].stalled = true;
    put_many(cell, m, 1, 100);
    assert_in_range(lag_of(cell, m), 1, 2 * PAXOS_WINDOW);
    keepalive(cell, m, 1001, 7);
    ask(cell, m, OP_NODE_GET, 2, 1002, "/ls/test/1", "");
    struct wire_request leased = request_of(OP_NODE_GET, 1003, /* session= */ 0);
    leased.name = bytes_of("/ls/test/1", 10);
    leased.level = WIRE_LEASE;
    submit(cell, m, &leased);
    pass(cell, 2 * (uint64_t)cell->heartbeat_ms);
    assert_int_equal(outcome_of(cell, 1001), SERVICE_DONE);

    /* The followers show a newer state than the master has. */
    const uint64_t shown = status_of(cell, (m + 1) % 3).position.revision;
    assert_true(shown > status_of(cell, m).position.revision);
    assert_null(answer_to(cell, 1002));
    assert_null(answer_to(cell, 1003));
    cell->replica[m].stalled = false;
    pass(cell, 10);
    assert_true(reply_to(cell, 1002)->revision >= shown);
    assert_true(reply_to(cell, 1003)->revision >= shown);
    assert_int_equal(outcome_of(cell, 100), SERVICE_DONE);
    assert_same(cell);
    cell_free(cell);
}

static void a_master_whose_checkpoint_hangs_hands_over(void **state)
{
    (void)state;
    struct meter meter;
    struct cell *cell = start(3, &meter);
    const uint32_t m = await_master(cell);
    cell->replica[m].stalled = true;
    put_many(cell, m, 1, 30);
    pass_without_checkpoints(cell, m, 1); /* All its votes are durable. */
    assert_true(lag_of(cell, m) > 0);
    pass(cell, 3000);
    assert_int_not_equal(await_master(cell), m);
    cell_free(cell);
}

static void look_at_members(void *context, uint32_t index, const struct service_output *output)
{
    (void)index;
    const struct store_set *set = output->store != NULL ? output->store->set : NULL;
    if (set != NULL) {
        assert_int_equal(set->members->count, set->applied_slot < *(uint64_t *)context ? 3 : 4);
    }
}

/* A checkpoint may become a snapshot, whose receiver adopts its members. */
static void a_checkpoint_has_the_members_of_its_slot(void **state)
{
    (void)state;
    struct meter meter;
    struct cell *cell = start(3, &meter);
    const uint32_t m = await_master(cell), f = (m + 1) % 3;
    cell->replica[f].stalled = true;
    put_many(cell, m, 1, 40);
    uint64_t slot = status_of(cell, m).paxos.chosen + 1;
    cell->look = look_at_members;
    cell->look_context = &slot;
    struct wire_request add = request_of(OP_MEMBER_ADD, 1000, /* session= */ 0);
    add.replica = 4;
    add.address = bytes_of("d", 1);
    submit(cell, m, &add);
    settle(cell);
    assert_int_equal(outcome_of(cell, 1000), SERVICE_DONE);
    put_many(cell, m, 41, 40);
    cell->replica[f].stalled = false;
    assert_same(cell);
    cell_free(cell);
}

static void locking_large_files_does_not_copy_them(void **state)
{
    (void)state;
    enum { FILES = 40 };
    struct meter meter;
    struct cell *cell = start(1, &meter);
    char name[32], content[FILE_BYTES + 1] = "";
    for (uint32_t i = 1; i <= FILES; i++) {
        snprintf(name, sizeof name, "/ls/test/%u", i);
        memset(content, 'a' + (int)(i % 26), FILE_BYTES);
        ask(cell, 0, OP_NODE_PUT, 1, 1000 + i, name, content);
        settle(cell);
    }
    pass(cell, SERVICE_SET_MS);
    open_session(cell, 0, 999, 7);
    meter.copied_bytes = 0;
    cell->replica[0].stalled = true;
    for (uint32_t i = 1; i <= FILES; i++) {
        snprintf(name, sizeof name, "/ls/test/%u", i);
        acquire(cell, 0, i, 7, name);
    }
    pass_without_checkpoints(cell, 0, 10);
    assert_int_equal(outcome_of(cell, FILES), SERVICE_DONE);
    assert_in_range(meter.copied_bytes, 1, FILES * FILE_BYTES / 4);

    /* The disk is still reading the contents. */
    ask(cell, 0, OP_NODE_PUT, 1, 2000, "/ls/test/1", "x");
    pass_without_checkpoints(cell, 0, 10);
    assert_null(answer_to(cell, 2000));
    cell->replica[0].stalled = false;
    settle(cell);
    assert_int_equal(outcome_of(cell, 2000), SERVICE_DONE);
    assert_same(cell);
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(catching_up_takes_short_turns),
        cmocka_unit_test(a_slow_follower_stops_only_itself),
        cmocka_unit_test(a_replica_far_behind_does_not_campaign),
        cmocka_unit_test(a_master_behind_renews_sessions_and_delays_reads),
        cmocka_unit_test(a_master_whose_checkpoint_hangs_hands_over),
        cmocka_unit_test(a_checkpoint_has_the_members_of_its_slot),
        cmocka_unit_test(locking_large_files_does_not_copy_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
