/* SPDX-License-Identifier: Apache-2.0
 *
 * Files that expire: what begins, renews and ends their time, and when they are deleted. Then
 * random commands, compared with a naive model.
 */
#include "lease/keeper.h"
#include "paxos/base/rng.h"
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

/* -------------------------------------------------------------------- model */

enum { FILES = 4, HOLDERS = 3 };

struct model_file {
    bool exists, expired;
    uint64_t instance, generation, ttl_ms, written_ms; /* ttl_ms 0: none. */
    uint64_t token[HOLDERS];                           /* 0: doesn't hold the lock. */
};

static const char *const files[FILES] = {"a", "b", "c", "d"};

static bool is_locked(const struct model_file *f)
{
    return f->token[0] + f->token[1] + f->token[2] > 0;
}

static void compare(const struct lease_state *l, const struct model_file *model)
{
    for (unsigned i = 0; i < FILES; i++) {
        const struct model_file *f = &model[i];
        struct lease_stat stat;
        struct bytes content;
        assert_int_equal(lease_get(l, text(files[i]), &stat, &content),
                         f->exists ? LEASE_OK : LEASE_NO_NODE);
        if (f->exists) {
            assert_int_equal(stat.instance, f->instance);
            assert_int_equal(ttl_of(l, files[i]), f->ttl_ms);
        }
    }
}

static void random_write(struct lease_state *l, struct rng *rng, unsigned i,
                         struct model_file *f)
{
    static const uint64_t times[] = {0, 0, TTL, 4 * STEP, LEASE_TTL_NONE};
    const uint64_t ttl_ms = times[rng_below(rng, 5)];
    const struct lease_command write = with_ttl(ttl_ms, put(files[i], "x"));
    uint8_t space[256];
    const struct lease_result result =
        must(l, rng_below(rng, 3) == 0 ? simple_txn(&write, 1, space, sizeof space) : write);
    struct lease_stat stat = result.stat;
    struct bytes content;
    lease_get(l, text(files[i]), &stat, &content);
    *f = (struct model_file){.exists = true,
                             .instance = stat.instance,
                             .generation = stat.content_generation,
                             .ttl_ms = ttl_ms == LEASE_TTL_NONE ? 0
                                       : ttl_ms == 0            ? f->ttl_ms
                                                                : ttl_ms,
                             .written_ms = lease_clock_ms(l),
                             .token = {f->token[0], f->token[1], f->token[2]}};
}

/* `request` is new. */
static void random_event(struct lease_state *l, struct rng *rng, uint64_t request,
                         struct model_file *model)
{
    const unsigned i = (unsigned)rng_below(rng, FILES);
    const unsigned holder = (unsigned)rng_below(rng, HOLDERS);
    struct model_file *f = &model[i];
    switch (rng_below(rng, 8)) {
    case 0:
    case 1:
        random_write(l, rng, i, f);
        break;
    case 2:
        if (f->exists && f->token[holder] == 0) {
            f->token[holder] = must(l, with_ack(request - 1, acquire(holder + 1, request,
                                                                     files[i], LEASE_SHARED)))
                                   .token;
        }
        break;
    case 3:
        if (f->token[holder] != 0) {
            must(l, with_ack(request - 1,
                             release(holder + 1, request, files[i], f->token[holder])));
            f->token[holder] = 0;
        }
        break;
    case 4:
    case 5: {
        const uint64_t generation = f->generation - (rng_below(rng, 4) == 0);
        must(l, node_old(f->instance, generation, 0));
        f->expired |= f->exists && f->ttl_ms != 0 && generation == f->generation;
        break;
    }
    case 6:
        advance_clock(l, 1);
        break;
    default:
        assert_int_equal(apply(l, delete_any(files[i])).rc, !f->exists     ? LEASE_NO_NODE
                                                            : is_locked(f) ? LEASE_LOCKED
                                                                           : LEASE_OK);
        f->exists &= is_locked(f);
        break;
    }
    if (!f->exists || (f->expired && !is_locked(f))) {
        *f = (struct model_file){.instance = f->instance, .generation = f->generation};
    }
}

static void test_model(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct rng rng = {.state = seed};
        struct heap heap;
        struct lease_state *l = fixture(&heap);
        struct keeper *k = keeper_new(
            &(struct lease_allocator){heap_allocate, heap_release, heap_exhausted, &heap},
            /* drift_ppm= */ 0);
        struct model_file model[FILES] = {{.exists = false}};
        for (uint64_t session = 1; session <= HOLDERS; session++) {
            must(l, open_session(session));
        }
        for (uint64_t request = 1; request < 1500; request++) {
            random_event(l, &rng, request, model);
            compare(l, model);
            lease_check(l);
            if (rng_below(&rng, 50) == 0) {
                reload(&heap, &l);
                keeper_begin(k, l, 1000);
                keeper_check(k, l);
            }
        }
        keeper_free(k);
        end(&heap, l);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_writes),       cmocka_unit_test(test_limits),
        cmocka_unit_test(test_expiry),       cmocka_unit_test(test_locked),
        cmocka_unit_test(test_transactions), cmocka_unit_test(test_keys),
        cmocka_unit_test(test_clock),        cmocka_unit_test(test_new_cell),
        cmocka_unit_test(test_model),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
