/* SPDX-License-Identifier: Apache-2.0
 *
 * lease_convert_to_new_cell(): what it deletes, how numbers continue, and for how long locks
 * are closed.
 */
#include "tests/unit/lease/support.h"

enum { A = 0xa1, B = 0xb2, C = 0xc3 };

enum { CLOSED_MS = 60000 };

static const enum lease_mode X = LEASE_EXCLUSIVE;
static const enum lease_mode S = LEASE_SHARED;

#define FLOOR (UINT64_C(1700000000) << 21)
#define EPOCH (UINT64_C(1700000000) << 16 | 3)

/* A state with every kind of record: a holder, a waiter and a delayed claim, an open ephemeral
 * directory with a file in it, outcomes, history, and a stretched lease. */
static struct lease_state *old_cell(struct heap *heap)
{
    struct lease_state *l = state_new(heap, LEASE_LIMITS_DEFAULT);
    must(l, put("kept", "1"));
    must(l, put("kept", "2"));
    must(l, create("d", LEASE_DIRECTORY, ""));
    must(l, open_session(A));
    must(l, open_session(B));
    must(l, open_session(C));
    must(l, open_ephemeral(A, 1, "e", LEASE_DIRECTORY));
    must(l, open_ephemeral(B, 1, "e/f", LEASE_FILE));
    must(l, acquire(A, 2, "kept", X));
    assert_int_equal(apply(l, acquire(B, 2, "kept", X)).rc, LEASE_WAITING);
    struct lease_command failing = acquire(C, 1, "d", X);
    failing.delay_ms = 5000;
    must(l, failing);
    assert_int_equal(apply(l, acquire(B, 3, "d", S)).rc, LEASE_WAITING);
    must(l, expire_session(C, 0));
    must(l, (struct lease_command){.type = LEASE_CMD_STRETCH, .stretch_ms = 50000});
    lease_check(l);
    return l;
}

static struct lease_state *new_cell(struct heap *heap)
{
    struct lease_state *l = old_cell(heap);
    lease_convert_to_new_cell(l, FLOOR, EPOCH, CLOSED_MS);
    lease_check(l);
    lease_begin_epoch(l, lease_position(l).slot + 1, EPOCH + (1 << 16));
    lease_slot_done(l, lease_position(l).slot + 1, 0);
    lease_check(l);
    return l;
}

static struct lease_command all_open(const struct lease_state *l)
{
    return delay_over(0, 0, lease_position(l).epoch);
}

static void test_remaining_state(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *l = old_cell(&heap);
    lease_rows_mark_stored(l);
    lease_convert_to_new_cell(l, FLOOR, EPOCH, CLOSED_MS);
    lease_check(l);

    const struct lease_counts counts = lease_counts(l);
    assert_int_equal(counts.nodes, 3); /* The root, kept, d. */
    assert_int_equal(counts.sessions + counts.opens + counts.history_bytes, 0);
    assert_int_equal(counts.held + counts.waiting + counts.delayed, 0);
    assert_int_equal(lease_closed_ms(l), CLOSED_MS);
    assert_int_equal(lease_stretch_ms(l), 0);
    assert_int_equal(lease_position(l).revision, FLOOR);
    assert_int_equal(lease_history_floor(l), FLOOR);

    struct lease_stat stat;
    struct bytes content;
    assert_int_equal(lease_get(l, text("kept"), &stat, &content), LEASE_OK);
    assert_true(bytes_equal(content, text("2")));
    assert_int_equal(stat.content_generation, FLOOR);
    assert_int_equal(stat.lock_generation, FLOOR);
    assert_int_equal(stat.acl_generation, FLOOR);
    lease_free(l);
    assert_int_equal(heap.used, 0);
}

/* The new cell uses no number that the old one can have used after this state. */
static void test_numbers(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *l = new_cell(&heap);
    assert_false(lease_in_force(l, EPOCH));
    assert_true(lease_in_force(l, EPOCH + (1 << 16)));
    assert_int_equal(apply(l, put_if("kept", "3", 3, LEASE_ANY)).rc, LEASE_CONFLICT);
    assert_int_equal(must(l, put("kept", "3")).stat.content_generation, FLOOR + 1);
    const struct lease_result made = must(l, put("new", ""));
    assert_int_equal(made.stat.instance, FLOOR + 1);
    assert_int_equal(made.revision, FLOOR + 2);
    lease_check(l);

    /* Again with lower arguments, as from a wrong clock: no number falls. */
    lease_convert_to_new_cell(l, FLOOR, EPOCH, 1);
    lease_check(l);
    assert_int_equal(lease_history_floor(l), FLOOR + 2); /* Also without sessions. */
    assert_int_equal(lease_position(l).revision, FLOOR + 2);
    assert_int_equal(lease_position(l).epoch, EPOCH + (1 << 16));
    assert_int_equal(must(l, put("newer", "")).stat.instance, FLOOR + 2);
    lease_free(l);
}

static void load_row(void *context, const struct lease_row *row)
{
    assert_true(lease_row_load(context, row));
}

static void test_rows(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *l = old_cell(&heap);
    lease_rows_mark_stored(l); /* In the old store. */
    lease_convert_to_new_cell(l, FLOOR, EPOCH, CLOSED_MS);
    for (int changed = 0; changed <= 1; changed++) {
        struct lease_state *copy = state_new(&heap, LEASE_LIMITS_DEFAULT);
        if (changed) {
            lease_rows_visit(l, load_row, copy);
        } else {
            lease_rows_all(l, load_row, copy);
        }
        assert_true(lease_loaded(copy, 1, 0, lease_digest(l)));
        lease_check(copy);
        assert_int_equal(lease_closed_ms(copy), CLOSED_MS);
        lease_free(copy);
    }
    lease_free(l);
}

static void test_closed(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *l = new_cell(&heap);
    const uint64_t epoch = lease_position(l).epoch;
    must(l, open_session(A));
    must(l, open_session(B));

    /* No lock is granted, not even that of a missing node. */
    assert_int_equal(apply(l, try_acquire(A, 1, "kept", S)).rc, LEASE_LOCK_DELAY);
    struct lease_command making = try_acquire(A, 2, "lost", X);
    making.create = true;
    assert_int_equal(apply(l, making).rc, LEASE_LOCK_DELAY);
    assert_int_equal(lease_counts(l).nodes, 3);
    making = acquire(A, 3, "lost", X);
    making.create = true;
    const struct lease_result made = apply(l, making);
    assert_int_equal(made.rc, LEASE_WAITING);
    assert_true(made.created);
    lease_check(l);
    assert_int_equal(apply(l, acquire(A, 4, "kept", S)).rc, LEASE_WAITING);
    assert_int_equal(apply(l, acquire(B, 1, "kept", S)).rc, LEASE_WAITING);
    assert_int_equal(apply(l, with_handle(2, acquire(B, 2, "kept", X))).rc, LEASE_WAITING);
    assert_int_equal(apply(l, acquire(B, 3, "d", X)).rc, LEASE_WAITING);
    lease_check(l);

    /* A wait can time out meanwhile. */
    must(l, time_out(B, 3, epoch));
    uint32_t count = 0;
    assert_int_equal(lease_settled(l, &count)->result.rc, LEASE_LOCK_DELAY);
    must(l, delete_any("d"));
    must(l, put("kept", "3"));
    assert_int_equal(apply(l, release(A, 5, "kept", 7)).rc, LEASE_NOT_HELD);
    lease_check(l);

    /* A command of an older master has no effect. */
    assert_int_equal(apply(l, delay_over(0, 0, epoch - 1)).rc, LEASE_OLD_EPOCH);
    assert_int_equal(lease_closed_ms(l), CLOSED_MS);

    must(l, all_open(l));
    lease_check(l);
    assert_int_equal(lease_closed_ms(l), 0);
    const struct lease_settled *settled = lease_settled(l, &count);
    assert_int_equal(count, 3);
    assert_int_equal(settled[0].request, 4); /* In order of nodes, then of claims. */
    assert_int_equal(settled[1].request, 1);
    assert_int_equal(settled[2].request, 3);
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(settled[i].result.rc, LEASE_OK);
        assert_int_equal(settled[i].result.token, lease_position(l).revision);
    }
    assert_int_equal(lease_counts(l).waiting, 1);

    /* A second one changes nothing. */
    const uint64_t digest = lease_digest(l);
    must(l, all_open(l));
    assert_true(lease_digest(l) == digest);
    lease_free(l);
}

/* An ephemeral node that has only a waiter is deleted when the wait ends. */
static void test_ephemeral(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *l = new_cell(&heap);
    must(l, open_session(A));
    must(l, create("acl", LEASE_DIRECTORY, ""));
    must(l, put("acl/nobody", ""));
    for (uint64_t request = 1; request <= 9; request += 4) {
        const struct lease_result made = must(l, open_ephemeral(A, request, "e", LEASE_FILE));
        assert_int_equal(apply(l, acquire(A, request + 1, "e", X)).rc, LEASE_WAITING);
        must(l, close_node(A, request + 2, "e", made.stat.instance));
        lease_check(l);
        assert_int_equal(lease_counts(l).nodes, 6);
        if (request == 1) {
            assert_int_equal(apply(l, cancel(A, request + 3, request + 1)).rc, LEASE_CANCELLED);
        } else if (request == 5) {
            must(l, time_out(A, request + 1, lease_position(l).epoch));
        } else {
            must(l, set_acl("e", NULL, "nobody", NULL));
            must(l, all_open(l));
            uint32_t count = 0;
            assert_int_equal(lease_settled(l, &count)->result.rc, LEASE_DENIED);
        }
        lease_check(l);
        assert_int_equal(lease_counts(l).nodes, 5);
    }
    lease_free(l);
}

static void count_row(void *context, const struct lease_row *row)
{
    (void)row;
    ++*(unsigned *)context;
}

static void test_row_again(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *l = old_cell(&heap);
    lease_rows_mark_stored(l);
    const uint8_t root[] = {2, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0};
    const uint8_t nothing[] = {2, 0, 0, 0, 0, 0, 0, 0, 99, 0, 0, 0, 0, 0, 0, 0, 0};
    assert_true(lease_row_rewrite(l, bytes_of(root, sizeof root)));
    assert_true(lease_row_rewrite(l, bytes_of(root, sizeof root)));
    assert_false(lease_row_rewrite(l, bytes_of(nothing, sizeof nothing)));
    assert_false(lease_row_rewrite(l, bytes_of(root, sizeof root - 1)));
    lease_check(l);
    unsigned rows = 0;
    lease_rows_visit(l, count_row, &rows);
    assert_int_equal(rows, 1);
    lease_free(l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_remaining_state),
        cmocka_unit_test(test_numbers),
        cmocka_unit_test(test_rows),
        cmocka_unit_test(test_closed),
        cmocka_unit_test(test_ephemeral),
        cmocka_unit_test(test_row_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
