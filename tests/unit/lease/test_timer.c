/* SPDX-License-Identifier: Apache-2.0
 *
 * Files that expire: what begins, renews and ends their time, and when they are deleted.
 */
#include "tests/unit/lease/reload.h"
#include "tests/unit/lease/simple_txn.h"

#define TTL UINT64_C(5000)
#define STEP ((uint64_t)LEASE_CLOCK_STEP_MS)

static struct lease_command with_ttl(uint64_t ttl_ms, struct lease_command command)
{
    command.ttl_ms = ttl_ms;
    return command;
}

static struct lease_command node_old(uint64_t instance, uint64_t generation, uint64_t epoch)
{
    return (struct lease_command){.type = LEASE_CMD_NODE_OLD,
                                  .node_old.instance = instance,
                                  .node_old.generation = generation,
                                  .epoch = epoch};
}

static void advance_clock(struct lease_state *l, uint64_t steps)
{
    for (; steps > 0; steps--) {
        must(l, (struct lease_command){.type = LEASE_CMD_CLOCK,
                                       .clock_ms = lease_clock_ms(l) + STEP,
                                       .epoch = lease_position(l).epoch});
    }
}

static struct lease_state *fixture(struct heap *heap)
{
    *heap = heap_new();
    return state_new(heap, LEASE_LIMITS_DEFAULT);
}

static void end(struct heap *heap, struct lease_state *l)
{
    lease_check(l);
    lease_free(l);
    assert_int_equal(heap->used, 0);
}

static bool exists(const struct lease_state *l, const char *path)
{
    struct lease_stat stat;
    struct bytes content;
    return lease_get(l, text(path), &stat, &content) == LEASE_OK;
}

/* The only timer that the last command has changed. */
static struct lease_timer changed(const struct lease_state *l)
{
    uint32_t count = 0;
    const struct lease_timer *timers = lease_timers_changed(l, &count);
    assert_int_equal(count, 1);
    return timers[0];
}

static void assert_unchanged(const struct lease_state *l)
{
    uint32_t count = 0;
    lease_timers_changed(l, &count);
    assert_int_equal(count, 0);
}

static uint64_t ttl_of(const struct lease_state *l, const char *path)
{
    struct lease_more more;
    assert_int_equal(lease_get_more(l, text(path), &more), LEASE_OK);
    return more.ttl_ms;
}

/* ---------------------------------------------------------------- the rules */

static void test_writes(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    must(l, put("f", "")); /* 2 */
    assert_unchanged(l);
    assert_false(lease_has_timers(l));

    must(l, with_ttl(TTL, put("f", "a")));
    struct lease_timer timer = changed(l);
    assert_int_equal(timer.instance, 2);
    assert_int_equal(timer.generation, 2);
    assert_int_equal(timer.left_ms, TTL);
    assert_true(lease_has_timers(l));

    /* A write without a time renews it. Reading, locking and new ACLs don't. */
    must(l, put("f", "b"));
    timer = changed(l);
    assert_int_equal(timer.generation, 3);
    assert_int_equal(timer.left_ms, TTL);
    must(l, open_session(1));
    must(l, acquire(1, 1, "f", LEASE_EXCLUSIVE));
    assert_unchanged(l);
    must(l, set_acl("f", "", "", ""));
    assert_unchanged(l);

    must(l, with_ttl(2 * TTL, put("f", "c")));
    assert_int_equal(changed(l).left_ms, 2 * TTL);
    assert_int_equal(ttl_of(l, "f"), 2 * TTL);
    must(l, with_ttl(LEASE_TTL_NONE, put("f", "d")));
    assert_int_equal(changed(l).left_ms, 0);
    assert_false(lease_has_timers(l));
    assert_int_equal(ttl_of(l, "f"), 0);
    must(l, node_old(2, 5, 0)); /* Proposed before. */
    assert_true(exists(l, "f"));

    must(l, with_ttl(LEASE_TTL_NONE, put("f", "e"))); /* There is none to end. */
    assert_unchanged(l);
    must(l, with_ttl(LEASE_TTL_NONE, create("g", LEASE_FILE, "")));
    assert_unchanged(l);
    must(l, with_ttl(TTL, create("h", LEASE_FILE, "")));
    assert_int_equal(changed(l).left_ms, TTL);
    must(l, delete_any("h"));
    assert_int_equal(changed(l).left_ms, 0);
    end(&heap, l);
}

/* The gateway refuses such times. If another client of the log doesn't, rows still load. */
static void test_limits(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    must(l, with_ttl(1, put("short", "")));
    assert_int_equal(changed(l).left_ms, LEASE_TTL_MS_MIN);
    must(l, with_ttl(LEASE_TTL_NONE - 1, put("long", "")));
    assert_int_equal(changed(l).left_ms, LEASE_TTL_MS_MAX);
    must(l, with_ttl(1, put("long", "")));
    assert_int_equal(changed(l).left_ms, LEASE_TTL_MS_MIN);
    reload(&heap, &l);
    assert_int_equal(ttl_of(l, "short"), LEASE_TTL_MS_MIN);
    end(&heap, l);
}

static void test_expiry(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    must(l, with_ttl(TTL, put("f", "a"))); /* 2 */
    must(l, put("f", "b"));
    const uint64_t revision = lease_position(l).revision;
    must(l, node_old(2, 1, 0)); /* It was written since. */
    assert_true(exists(l, "f"));
    assert_int_equal(apply(l, node_old(2, 2, 1)).rc, LEASE_OLD_EPOCH);
    must(l, node_old(9, 1, 0));
    assert_int_equal(lease_position(l).revision, revision);
    must(l, node_old(2, 2, 0));
    assert_false(exists(l, "f"));
    assert_int_equal(lease_position(l).revision, revision + 1);
    must(l, node_old(2, 2, 0)); /* Proposed twice. */
    end(&heap, l);
}

/* An expired file that is locked goes with its last claim. */
static void test_locked(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    for (uint64_t session = 1; session <= 3; session++) {
        must(l, open_session(session));
    }
    must(l, with_ttl(TTL, put("f", "a"))); /* 2 */
    struct lease_command lock = acquire(1, 1, "f", LEASE_EXCLUSIVE);
    lock.delay_ms = 1000;
    must(l, lock);
    assert_int_equal(apply(l, acquire(2, 1, "f", LEASE_EXCLUSIVE)).rc, LEASE_WAITING);
    must(l, node_old(2, 1, 0));
    assert_true(exists(l, "f"));
    must(l, node_old(2, 1, 0));
    reload(&heap, &l);
    must(l, expire_session(1, 0)); /* The lock-delay is a claim, too. */
    must(l, delay_over(2, 1, 0));
    const uint64_t token = lease_position(l).revision;
    assert_true(exists(l, "f"));
    lease_check(l);

    /* A write rescues it. */
    must(l, put("f", "b"));
    assert_int_equal(changed(l).left_ms, TTL);
    must(l, release(2, 2, "f", token));
    assert_true(exists(l, "f"));

    must(l, acquire(3, 1, "f", LEASE_EXCLUSIVE));
    must(l, node_old(2, 2, 0));
    must(l, with_ttl(LEASE_TTL_NONE, put("f", "c")));
    must(l, close_session(3, 2));
    assert_true(exists(l, "f"));

    must(l, with_ttl(TTL, put("f", "d")));
    must(l, acquire(2, 3, "f", LEASE_EXCLUSIVE));
    must(l, node_old(2, 4, 0));
    must(l, close_session(2, 4));
    assert_false(exists(l, "f"));
    end(&heap, l);
}

/* A transaction renews and ends timers like single commands. */
static void test_transactions(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    must(l, with_ttl(TTL, put("f", ""))); /* 2 */
    must(l, with_ttl(TTL, put("g", ""))); /* 3 */
    const struct lease_command operations[] = {
        put("f", "1"),
        with_ttl(2 * TTL, put("f", "2")),
        with_ttl(LEASE_TTL_NONE, put("g", "")),
        with_ttl(TTL, put("h", "")), /* 4 */
        delete_any("h"),
        with_ttl(TTL, put("h", "")), /* 5 */
    };
    uint8_t space[1024];
    must(l, simple_txn(operations, 6, space, sizeof space));
    uint32_t count = 0;
    const struct lease_timer *timers = lease_timers_changed(l, &count);
    const struct lease_timer expected[] = {{2, 2, TTL}, {2, 3, 2 * TTL}, {3, 2, 0},
                                           {4, 1, TTL}, {4, 1, 0},       {5, 1, TTL}};
    assert_int_equal(count, 6);
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(timers[i].instance, expected[i].instance);
        assert_int_equal(timers[i].generation, expected[i].generation);
        assert_int_equal(timers[i].left_ms, expected[i].left_ms);
    }
    must(l, node_old(2, 1, 0));
    assert_true(exists(l, "f"));
    must(l, node_old(5, 1, 0));
    assert_false(exists(l, "h"));
    end(&heap, l);
}

struct keys {
    uint8_t key[32][17];
    uint32_t count;
};

static void note_key(void *context, const struct lease_row *row)
{
    struct keys *keys = context;
    assert_int_equal(row->key.size, sizeof keys->key[0]);
    for (uint32_t i = 0; i < keys->count; i++) {
        assert_memory_not_equal(keys->key[i], row->key.data, row->key.size);
    }
    memcpy(keys->key[keys->count++], row->key.data, row->key.size);
}

/* A new timer of the same file doesn't take the key of the deleted row. */
static void test_keys(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    must(l, with_ttl(TTL, put("f", "")));
    lease_rows_mark_stored(l);
    must(l, with_ttl(LEASE_TTL_NONE, put("f", "")));
    must(l, with_ttl(TTL, put("f", "")));
    struct keys keys = {.count = 0};
    lease_rows_visit(l, note_key, &keys);
    assert_true(keys.count >= 4); /* Counters, the file, the old timer and the new one. */
    end(&heap, l);
}

/* ----------------------------------------------------------- the cell's clock */

static void find_left(void *context, const struct lease_timer *timer)
{
    *(uint64_t *)context = timer->left_ms;
}

/* What a new master would give the only file. */
static uint64_t left_ms(const struct lease_state *l)
{
    uint64_t left = 0;
    lease_timers_visit(l, /* instance= */ 0, UINT32_MAX, find_left, &left);
    return left;
}

static void test_clock(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    const struct lease_command first = {.type = LEASE_CMD_CLOCK, .clock_ms = STEP};
    must(l, first);
    assert_int_equal(apply(l, first).rc, LEASE_CONFLICT); /* Proposed twice. */
    struct lease_command other = first;
    other.clock_ms = 2 * STEP + 1;
    assert_int_equal(apply(l, other).rc, LEASE_CONFLICT);
    other.epoch = 1;
    assert_int_equal(apply(l, other).rc, LEASE_OLD_EPOCH);
    assert_int_equal(lease_clock_ms(l), STEP);

    must(l, with_ttl(3 * STEP, put("f", "")));
    assert_int_equal(left_ms(l), 3 * STEP);
    advance_clock(l, 1); /* May have counted time from before the write. */
    assert_int_equal(left_ms(l), 3 * STEP);
    advance_clock(l, 2);
    assert_int_equal(left_ms(l), STEP);
    reload(&heap, &l);
    assert_int_equal(left_ms(l), STEP);
    advance_clock(l, 5);
    assert_int_equal(left_ms(l), 1); /* At once. */
    must(l, put("f", ""));
    assert_int_equal(left_ms(l), 3 * STEP);
    end(&heap, l);
}

/* The old cell may have written the files later than the backup shows. */
static void test_new_cell(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    must(l, with_ttl(2 * STEP, put("f", ""))); /* 2 */
    must(l, open_session(1));
    must(l, acquire(1, 1, "f", LEASE_EXCLUSIVE));
    advance_clock(l, 2);
    must(l, node_old(2, 1, 0));
    lease_convert_to_new_cell(l, 1000, 1, 5000);
    lease_check(l);
    assert_true(exists(l, "f"));
    assert_int_equal(left_ms(l), 2 * STEP);
    reload(&heap, &l);
    assert_int_equal(left_ms(l), 2 * STEP);
    end(&heap, l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_writes),       cmocka_unit_test(test_limits),
        cmocka_unit_test(test_expiry),       cmocka_unit_test(test_locked),
        cmocka_unit_test(test_transactions), cmocka_unit_test(test_keys),
        cmocka_unit_test(test_clock),        cmocka_unit_test(test_new_cell),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
