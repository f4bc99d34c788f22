/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "lockd/core/base/queue.h"
#include "paxos/base/rng.h"

enum { COMMANDS = 64, BYTES = 1000, PIECE = 300 };

struct fixture {
    struct pending_queue q;
    uint64_t pushed;   /* Tags up to this one were pushed. */
    uint64_t proposed; /* Tags up to this one were proposed. */
    uint64_t taken;    /* Tags up to this one were taken. */
    uint64_t slot;
};

static struct fixture *fixture_new(void)
{
    struct fixture *f = calloc(1, sizeof *f);
    f->q.capacity = COMMANDS;
    f->q.commands = calloc(COMMANDS, sizeof *f->q.commands);
    f->q.bytes_max = BYTES;
    f->q.bytes.capacity = pending_ring_size(BYTES, PIECE);
    f->q.bytes.data = calloc(f->q.bytes.capacity, 1);
    return f;
}

static void fixture_free(struct fixture *f)
{
    free(f->q.bytes.data);
    free(f->q.commands);
    free(f);
}

static size_t size_of_tag(uint64_t tag)
{
    return 1 + tag * 37 % PIECE;
}

static bool push(struct fixture *f)
{
    const uint64_t tag = f->pushed + 1;
    const struct pending command = {.client = tag % 3,
                                    .tag = tag,
                                    .size = (uint32_t)size_of_tag(tag),
                                    .reads_kib = tag % 7 == 0,
                                    .op = 1};
    uint8_t *at = pending_push(&f->q, &command);
    if (at == NULL) {
        return false;
    }
    memset(at, (int)(tag % 251), command.size);
    f->pushed = tag;
    return true;
}

static bool propose(struct fixture *f, uint32_t count_max, size_t size_max)
{
    struct bytes bytes;
    uint32_t count;
    size_t reads;
    if (!pending_next_batch(&f->q, count_max, size_max, &bytes, &count, &reads)) {
        return false;
    }
    assert_true(count >= 1 && count <= count_max && bytes.size <= size_max);
    size_t at = 0;
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t tag = f->proposed + 1 + i;
        for (size_t left = size_of_tag(tag); left > 0; left--) {
            assert_int_equal(bytes.data[at++], tag % 251);
        }
    }
    assert_int_equal(at, bytes.size);
    pending_proposed(&f->q, ++f->slot, 7, count, bytes.size, reads);
    f->proposed += count;
    return true;
}

static void take_slot(struct fixture *f)
{
    const struct pending_slot *oldest = pending_oldest(&f->q);
    const uint64_t slot = oldest->slot;
    for (uint32_t count = oldest->count; count > 0; count--) {
        const struct pending command = pending_take(&f->q);
        assert_int_equal(command.tag, ++f->taken);
        assert_int_equal(command.size, size_of_tag(command.tag));
    }
    assert_true(f->q.count > 0 || f->q.first == 0); /* An empty ring restarts. */
    oldest = pending_oldest(&f->q);
    assert_true(oldest == NULL || oldest->slot == slot + 1);
}

static void in_order(void **state)
{
    (void)state;
    struct rng rng = {.state = 1};
    struct fixture *f = fixture_new();
    for (uint32_t i = 0; i < 100000; i++) {
        switch (rng_below(&rng, 4)) {
        case 0:
        case 1:
            push(f);
            break;
        case 2:
            propose(f, (uint32_t)rng_between(&rng, 1, 8), rng_between(&rng, PIECE, 2 * PIECE));
            break;
        default:
            if (pending_oldest(&f->q) != NULL) {
                take_slot(f);
            }
        }
        pending_check(&f->q);
        assert_int_equal(f->q.queued, f->pushed - f->proposed);
        assert_int_equal(f->q.count, f->pushed - f->taken);
    }
    assert_true(f->taken > 10000);
    fixture_free(f);
}

/* Commands of `bytes_max` bytes always fit, wherever the ring wraps. */
static void full_at_its_limits(void **state)
{
    (void)state;
    struct fixture *f = fixture_new();
    for (uint32_t round = 0; round < 2000; round++) {
        while (push(f)) {
        }
        const size_t next = size_of_tag(f->pushed + 1);
        assert_true(f->q.bytes.used + next > BYTES || f->q.count == COMMANDS);
        propose(f, 1 + round % 5, PIECE);
        if (pending_oldest(&f->q) != NULL && round % 2 == 0) {
            take_slot(f);
        }
    }
    fixture_free(f);
}

static void no_more_slots_than_there_are(void **state)
{
    (void)state;
    struct fixture *f = fixture_new();
    free(f->q.commands);
    f->q.capacity = 2 * PENDING_SLOTS_MAX;
    f->q.commands = calloc(f->q.capacity, sizeof *f->q.commands);
    for (uint32_t i = 0; i < PENDING_SLOTS_MAX; i++) {
        assert_true(push(f));
        assert_true(propose(f, 1, PIECE));
    }
    assert_true(push(f));
    assert_false(propose(f, 1, PIECE));
    take_slot(f);
    assert_true(propose(f, 1, PIECE));
    fixture_free(f);
}

/* A batch returns as much as it may be large, except for a single command. */
static void what_they_return_limits_a_batch(void **state)
{
    (void)state;
    struct fixture *f = fixture_new();
    static const uint16_t reads_kib[] = {0, 2, 0, 1, 3, 9, 0, 9};
    static const uint32_t counts[] = {4, 1, 2, 1}; /* At 4 KiB. */
    enum { PUSHED = sizeof reads_kib / sizeof reads_kib[0] };
    for (uint32_t i = 0; i < PUSHED; i++) {
        const struct pending command = {.size = 1, .reads_kib = reads_kib[i], .op = 1};
        assert_non_null(pending_push(&f->q, &command));
    }
    assert_int_equal(f->q.reads, 24 * 1024);
    size_t proposed = 0;
    for (uint32_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        struct bytes bytes;
        uint32_t count;
        size_t reads;
        assert_true(pending_next_batch(&f->q, PUSHED, 4096, &bytes, &count, &reads));
        assert_int_equal(count, counts[i]);
        pending_proposed(&f->q, ++f->slot, 7, count, bytes.size, reads);
        proposed += count + reads;
        assert_int_equal(f->q.slots_bytes, proposed);
        pending_check(&f->q);
    }
    assert_int_equal(f->q.reads, 0);
    for (uint32_t i = 0; i < PUSHED; i++) {
        pending_take(&f->q);
    }
    assert_int_equal(f->q.slots_bytes, 0);
    fixture_free(f);
}

static void queued_are_dropped_and_proposed_stay(void **state)
{
    (void)state;
    struct fixture *f = fixture_new();
    while (f->pushed < 5) {
        assert_true(push(f));
    }
    assert_true(propose(f, 2, BYTES));
    assert_int_equal(pending_queued(&f->q, 0)->tag, 3);
    assert_int_equal(pending_queued(&f->q, 2)->tag, 5);
    pending_drop_queued(&f->q);
    pending_check(&f->q);
    assert_int_equal(f->q.count, 2);
    assert_int_equal(f->q.bytes.used, 0);
    take_slot(f);
    assert_null(pending_oldest(&f->q));
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(in_order),
        cmocka_unit_test(full_at_its_limits),
        cmocka_unit_test(no_more_slots_than_there_are),
        cmocka_unit_test(what_they_return_limits_a_batch),
        cmocka_unit_test(queued_are_dropped_and_proposed_stay),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
