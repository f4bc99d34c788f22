/* SPDX-License-Identifier: Apache-2.0
 *
 * Files that expire, in a whole cell: when they go, whatever the masters and caches do.
 */
#include "paxos/base/rng.h"
#include "tests/unit/lockd/core/caching.h"

#define TTL UINT64_C(5000)
#define STEP ((uint64_t)LEASE_CLOCK_STEP_MS)
#define ELECTION UINT64_C(3000)

static void put_ttl(struct cell *cell, uint32_t m, uint64_t tag, const char *name,
                    uint64_t ttl_ms)
{
    struct wire_request request = request_of(OP_NODE_PUT, tag, /* session= */ 0);
    request.name = bytes_of(name, strlen(name));
    request.content = bytes_of("x", 1);
    request.ttl_ms = ttl_ms;
    submit(cell, m, &request);
}

/* Is it there in the state of this replica?  `name` is "/ls/test/...". */
static bool has_file(const struct cell *cell, uint32_t index, const char *name)
{
    struct lease_stat stat;
    struct bytes content;
    return lease_get(service_state(cell->replica[index].s),
                     bytes_of(name + 9, strlen(name) - 9), &stat, &content) == LEASE_OK;
}

static uint64_t clock_of(const struct cell *cell, uint32_t index)
{
    return lease_clock_ms(service_state(cell->replica[index].s));
}

static uint64_t applied_slot(const struct cell *cell, uint32_t index)
{
    return lease_position(service_state(cell->replica[index].s)).slot;
}

static uint32_t change_master(struct cell *cell, uint32_t old)
{
    cell->replica[old].cut = true;
    const uint32_t m = await_master(cell);
    cell->replica[old].cut = false;
    return m;
}

static void written_and_expired(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    put_ttl(cell, m, 1, "/ls/test/f", TTL);
    put_ttl(cell, m, 2, "/ls/test/g", TTL);
    pass(cell, TTL - 100);
    put(cell, m, 3, "/ls/test/f", "y");
    put_ttl(cell, m, 4, "/ls/test/g", LEASE_TTL_NONE);
    pass(cell, TTL - 1);
    assert_true(has_file(cell, m, "/ls/test/f"));
    pass(cell, 2);
    assert_false(has_file(cell, m, "/ls/test/f"));
    pass(cell, TTL);
    assert_true(has_file(cell, m, "/ls/test/g"));
    cell_free(cell);
}

/* Only a cell with such files has a clock that runs. */
static void clock_commands(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    put(cell, m, 1, "/ls/test/f", "x");
    pass(cell, 1000);
    uint64_t slot = applied_slot(cell, m);
    pass(cell, 4 * STEP);
    assert_int_equal(applied_slot(cell, m), slot);

    put_ttl(cell, m, 2, "/ls/test/g", 3 * STEP);
    settle(cell);
    pass(cell, 3 * STEP - 1);
    assert_true(clock_of(cell, m) >= 2 * STEP && clock_of(cell, m) <= 4 * STEP);
    assert_true(has_file(cell, m, "/ls/test/g"));
    pass(cell, 100);
    assert_false(has_file(cell, m, "/ls/test/g"));
    slot = applied_slot(cell, m);
    pass(cell, 4 * STEP);
    assert_int_equal(applied_slot(cell, m), slot);
    cell_free(cell);
}

/* A step of the clock that is under way when a file is written must not be counted twice. */
static void clock_delayed(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    cell->unchecked = true;
    uint32_t m = await_master(cell);
    put_ttl(cell, m, 1, "/ls/test/long", LEASE_TTL_MS_MAX);
    settle(cell);
    pass(cell, 5 * STEP); /* From here on all steps are whole ones. */
    const uint64_t before_ms = clock_of(cell, m);
    while (clock_of(cell, m) == before_ms) {
        pass(cell, 1);
    }
    pass(cell, STEP - 5);
    for (uint32_t i = 0; i < 3; i++) {
        cell->replica[i].stalled = true;
    }
    put_ttl(cell, m, 2, "/ls/test/f", STEP);
    pass(cell, 1500);
    assert_null(answer_to(cell, 2));
    for (uint32_t i = 0; i < 3; i++) {
        cell->replica[i].stalled = false;
    }
    settle(cell);
    assert_int_equal(outcome_of(cell, 2), SERVICE_DONE);
    assert_int_equal(clock_of(cell, m), before_ms + 2 * STEP);
    const uint64_t written_ms = cell->now_ms;
    pass(cell, STEP - 1400);
    m = change_master(cell, m);
    while (has_file(cell, m, "/ls/test/f")) {
        pass(cell, 1);
    }
    assert_true(cell->now_ms >= written_ms + STEP);
    cell_free(cell);
}

/* With a new master every 15 s, the clock misses a part of the time, but not all. */
static void many_masters(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    cell->unchecked = true;
    uint32_t m = await_master(cell);
    put_ttl(cell, m, 1, "/ls/test/f", 6 * STEP);
    settle(cell);
    const uint64_t written_ms = cell->now_ms;
    for (uint32_t change = 0; has_file(cell, m, "/ls/test/f"); change++) {
        assert_true(change < 10);
        pass(cell, STEP * 3 / 2);
        m = change_master(cell, m);
    }
    assert_true(cell->now_ms >= written_ms + 6 * STEP);
    cell_free(cell);
}

/* No process lives for as long as the file, or for a whole step of the clock. */
static void short_masters(void **state)
{
    (void)state;
    for (uint32_t count = 1; count <= 3; count += 2) {
        struct cell *cell = cell_start(count);
        cell->unchecked = true;
        uint32_t m = await_master(cell);
        put_ttl(cell, m, 1, "/ls/test/f", STEP);
        settle(cell);
        const uint64_t written_ms = cell->now_ms;
        for (uint32_t seconds = 0; has_file(cell, m, "/ls/test/f"); seconds++) {
            assert_true(seconds < 25);
            replica_stop(&cell->replica[m]);
            replica_start(cell, m);
            m = await_master(cell);
            pass(cell, 1000);
        }
        assert_true(cell->now_ms >= written_ms + STEP);
        cell_free(cell);
    }
}

/* The steps grow, so a master that stays writes little. */
static void few_steps(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    cell->unchecked = true;
    const uint32_t m = await_master(cell);
    put_ttl(cell, m, 1, "/ls/test/f", LEASE_TTL_MS_MAX);
    pass(cell, 5 * STEP);
    const uint64_t slot = applied_slot(cell, m);
    assert_true(slot < 35);
    pass(cell, 3 * STEP);
    assert_int_equal(applied_slot(cell, m), slot + 3);
    cell_free(cell);
}

struct watched_file {
    char name[16];
    uint64_t ttl_ms;
    uint64_t written_ms; /* When the master answered; 0: there is no file. */
    uint64_t asked_ms;   /* When the last write was sent, answered or not. */
    uint64_t tag;
};

/* Random writes and masters.  No file may go before its time after the last write that was
 * acknowledged, nor stay much longer than that without any. */
static void never_early(void **state)
{
    (void)state;
    enum { FILES = 3 };
    uint32_t expired = 0;
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct cell *cell = cell_start(3);
        cell->unchecked = true;
        struct rng rng = {.state = seed};
        struct watched_file files[FILES];
        for (uint32_t i = 0; i < FILES; i++) {
            files[i] = (struct watched_file){.ttl_ms = rng_between(&rng, 1, 30) * 1000};
            snprintf(files[i].name, sizeof files[i].name, "/ls/test/%c", 'a' + (int)i);
        }
        uint32_t m = await_master(cell);
        uint64_t tag = 0;
        uint64_t changes = 0;
        for (uint32_t i = 0; i < 600; i++) {
            struct watched_file *file = &files[rng_below(&rng, FILES)];
            if (rng_below(&rng, 40) == 0) {
                m = change_master(cell, m);
                changes++;
            } else if (rng_below(&rng, 30) == 0) {
                file->tag = ++tag;
                file->asked_ms = cell->now_ms;
                put_ttl(cell, m, tag, file->name, file->ttl_ms);
            }
            pass(cell, rng_between(&rng, 1, 500));
            m = await_master(cell);
            for (uint32_t j = 0; j < FILES; j++) {
                struct watched_file *f = &files[j];
                const struct answer *answer = f->tag == 0 ? NULL : answer_to(cell, f->tag);
                if (answer != NULL && answer->reply.outcome == SERVICE_DONE) {
                    f->written_ms = answer->at_ms;
                    f->tag = 0;
                }
                if (f->written_ms != 0 && !has_file(cell, m, f->name)) {
                    assert_true(cell->now_ms >= f->written_ms + f->ttl_ms);
                    f->written_ms = 0;
                    expired++;
                }
                assert_true(f->written_ms == 0 ||
                            cell->now_ms <=
                                f->asked_ms + f->ttl_ms + (changes + 1) * (STEP + ELECTION));
            }
        }
        cell_free(cell);
    }
    assert_true(expired > 10);
}

/* A client that has cached the file drops it before it is deleted.  A write in the meantime
 * still rescues it. */
static void cached(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    struct received_invalidations received;
    record_from(&received, cell);
    const uint32_t m = await_master(cell);
    open_cache(cell, m, 1, 11);
    put_ttl(cell, m, 2, "/ls/test/f", 1000);
    put_ttl(cell, m, 3, "/ls/test/g", 1000);
    settle(cell);
    assert_true(may_cache(cell, m, 4, 11, "/ls/test/f"));
    assert_true(may_cache(cell, m, 5, 11, "/ls/test/g"));
    pass(cell, 1100);
    assert_true(received.count > 0);
    assert_true(has_file(cell, m, "/ls/test/f"));
    assert_true(has_file(cell, m, "/ls/test/g"));
    /* The write waits for the cache, too.  It was here before the expiry. */
    put(cell, m, 6, "/ls/test/f", "y");
    acknowledge_all(cell, m, 7, 11);
    assert_int_equal(outcome_of(cell, 6), SERVICE_DONE);
    pass(cell, 100);
    assert_true(has_file(cell, m, "/ls/test/f"));
    assert_false(has_file(cell, m, "/ls/test/g"));
    pass(cell, 1000);
    assert_false(has_file(cell, m, "/ls/test/f"));
    cell_free(cell);
}

/* A master that shuts down proposes no expiry any more.  The next one does. */
static void closing_master(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t old = await_master(cell);
    put_ttl(cell, old, 1, "/ls/test/f", 1000);
    pass(cell, 990);
    service_hand_over(cell->replica[old].s, cell->now_ms);
    cell->replica[old].more = true;
    pass(cell, 5);
    const uint32_t m = await_master(cell);
    assert_int_not_equal(m, old);
    assert_true(has_file(cell, m, "/ls/test/f"));
    pass(cell, 1100);
    assert_false(has_file(cell, m, "/ls/test/f"));
    cell_free(cell);
}

/* Many files at once.  Writes are executed in between, and a session expires in time. */
static void many_files(void **state)
{
    (void)state;
    enum { FILES = 3000 };
    struct cell *cell = cell_start(1);
    cell->unchecked = true;
    cell->bytes_max = 1 << 20;
    const uint32_t m = await_master(cell);
    char name[32];
    for (uint32_t i = 0; i < FILES; i++) {
        snprintf(name, sizeof name, "/ls/test/%u", i);
        put_ttl(cell, m, 100, name, 2000);
        if (i % 100 == 99) {
            settle(cell);
        }
    }
    pass(cell, 100);
    open_session(cell, m, 1, 11); /* It expires at about the same time. */
    pass(cell, 1000);
    assert_false(session_exists(cell, m, 11));
    assert_int_equal(lease_counts(service_state(cell->replica[m].s)).nodes, 1 + FILES);
    pass(cell, 2000 - 1100);
    put(cell, m, 2, "/ls/test/f", "x");
    assert_int_equal(outcome_of(cell, 2), SERVICE_DONE);
    pass(cell, 10);
    assert_int_equal(lease_counts(service_state(cell->replica[m].s)).nodes, 2);
    cell_free(cell);
}

/* A restored cell may have files that expire.  It supports them only after an entry of its own,
 * for which the disk may take long. */
static void restored(void **state)
{
    (void)state;
    struct cell *cell = cell_new(1);
    const struct lease_allocator allocator = {.allocate = test_allocate,
                                              .release = test_release,
                                              .exhausted = test_exhausted,
                                              .context = cell};
    const struct lease_limits limits = LEASE_LIMITS_DEFAULT;
    struct lease_state *l = lease_new(&allocator, &limits);
    const struct lease_command command = {.type = LEASE_CMD_PUT,
                                          .path = bytes_of("f", 1),
                                          .kind = LEASE_FILE,
                                          .if_generation = LEASE_ANY,
                                          .if_instance = LEASE_ANY,
                                          .ttl_ms = 1000};
    struct lease_result result;
    lease_apply(l, &(struct lease_at){.slot = 1, .position = 1}, &command, &result);
    lease_slot_done(l, 1, 1);
    lease_convert_to_new_cell(l, 1000, 0, 1000);
    struct disk *disk = &cell->replica[0].disk;
    lease_rows_all(l, store_row, disk);
    disk->chosen_mark = 1;
    disk->at =
        (struct store_set){.applied_slot = 1, .applied_position = 1, .digest = lease_digest(l)};
    disk->hard.cell = 7;
    disk->hard.members.level = PAXOS_LEVEL_MIN;
    lease_free(l);
    replica_start(cell, 0);
    const uint32_t m = await_master(cell);
    assert_int_equal(status_of(cell, m).paxos.members->level, PAXOS_LEVEL_MIN);
    cell->replica[m].stalled = true;
    pass(cell, 1500);
    assert_int_equal(status_of(cell, m).paxos.members->level, PAXOS_LEVEL_MIN);
    assert_true(has_file(cell, m, "/ls/test/f"));
    cell->replica[m].stalled = false;
    pass(cell, 100);
    assert_false(has_file(cell, m, "/ls/test/f"));
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(written_and_expired),
        cmocka_unit_test(clock_commands),
        cmocka_unit_test(clock_delayed),
        cmocka_unit_test(many_masters),
        cmocka_unit_test(short_masters),
        cmocka_unit_test(few_steps),
        cmocka_unit_test(never_early),
        cmocka_unit_test(cached),
        cmocka_unit_test(closing_master),
        cmocka_unit_test(many_files),
        cmocka_unit_test(restored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
