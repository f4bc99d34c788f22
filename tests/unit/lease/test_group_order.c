/* SPDX-License-Identifier: Apache-2.0
 *
 * test_group_order.c -- the encoding of orders, which are stored in the log and so must not change.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lease/api/group_order.h"

enum { ORDER_SIZE_MAX = 128 };

/* Each order with the fields that its encoding has after the step and the cell. */
static const struct sample {
    struct group_order order;
    uint64_t peer, number, amount, ticket, secret;
    uint8_t flags;
    struct bytes name, data;
} samples[] = {
    {{.step = GROUP_MAPS, .maps.next = true}, .amount = 1},
    {{.step = GROUP_NAMES, .names.after = BYTES_LITERAL("web")}, .name = BYTES_LITERAL("web")},
    {{.step = GROUP_NAMES, .names.instances = true}, .amount = 1},
    {{.step = GROUP_READ, .migration = 2, .read.index = 3}, .number = 2, .amount = 3},
    {{.step = GROUP_SEAL,
      .seal = {.map = BYTES_LITERAL("map"), .nonce = 2, .known_epoch = 3, .lost_cell = 4,
               .orphans = 1}},
     .peer = 4, .number = 2, .amount = 3, .flags = 1, .data = BYTES_LITERAL("map")},
    {{.step = GROUP_ASSIGN,
      .assign = {.seal = 2, .entries = BYTES_LITERAL("list"), .restored = true}},
     .number = 2, .amount = 1, .data = BYTES_LITERAL("list")},
    {{.step = GROUP_OPEN, .open = {.seal = 2, .revision_floor = 3, .adopt = 1}},
     .number = 2, .amount = 3, .flags = 1},
    {{.step = GROUP_FREEZE, .name = BYTES_LITERAL("web"), .peer = 4, .freeze.duration_ms = 3},
     .peer = 4, .amount = 3, .name = BYTES_LITERAL("web")},
    {{.step = GROUP_EXPECT, .migration = 2, .ticket.secret = 6, .expect.epoch = 3},
     .number = 2, .amount = 3, .secret = 6},
    {{.step = GROUP_PIECE, .ticket = {5, 6}, .piece = {.index = 3, .data = BYTES_LITERAL("bytes")}},
     .amount = 3, .ticket = 5, .secret = 6, .data = BYTES_LITERAL("bytes")},
    {{.step = GROUP_GIVE, .peer = 4, .migration = 2, .ticket = {5, 6}},
     .peer = 4, .number = 2, .ticket = 5, .secret = 6},
    {{.step = GROUP_DROP, .ticket = {5, 6}, .drop.even_if_full = true},
     .amount = 1, .ticket = 5, .secret = 6},
};

static struct bytes stored_form(const struct sample *s, uint8_t room[ORDER_SIZE_MAX])
{
    struct writer w = writer_over(room, ORDER_SIZE_MAX);
    const uint64_t numbers[] = {s->order.cell, s->peer, s->number, s->amount, s->ticket, s->secret};
    write_u8(&w, GROUP_FORMAT);
    write_u8(&w, (uint8_t)s->order.step);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        write_u64(&w, numbers[i]);
    }
    write_u8(&w, s->flags);
    write_bytes(&w, s->name);
    write_bytes(&w, s->data);
    assert_false(w.failed);
    return bytes_of(room, w.size);
}

static void assert_encoding(const struct group_order *order, struct bytes expected)
{
    uint8_t room[ORDER_SIZE_MAX];
    struct writer w = writer_over(room, sizeof room);
    group_order_encode(order, &w);
    assert_int_equal(w.size, expected.size);
    assert_memory_equal(room, expected.data, expected.size);
}

static void test_each_member_has_its_field(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof samples / sizeof samples[0]; i++) {
        uint8_t room[ORDER_SIZE_MAX];
        const struct bytes stored = stored_form(&samples[i], room);
        struct group_order decoded;
        assert_encoding(&samples[i].order, stored);
        assert_true(group_order_decode(stored, &decoded));
        assert_encoding(&decoded, stored);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_each_member_has_its_field)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
