/* SPDX-License-Identifier: Apache-2.0
 *
 * ip.c -- the addresses and ranges of the ACL scheme "ip".
 *
 * All replicas must judge them alike, so this doesn't use the C library's parser.
 */
#include "lease/znode/internal.h"

#include "paxos/base/pure.h"

enum { V4_SIZE = 4, V6_SIZE = 16, NO_GAP = V6_SIZE + 1 };

struct range {
    uint8_t address[V6_SIZE];
    size_t size; /* V4_SIZE or V6_SIZE. */
    uint32_t bits;
};

static bool skip(struct reader *r, uint8_t expected)
{
    const bool found = read_left(r) > 0 && r->data[r->at] == expected;
    r->at += found;
    return found;
}

static uint32_t digit_of(uint8_t c)
{
    const uint32_t letter = (uint32_t)(c | 0x20) - 'a';
    return c >= '0' && c <= '9' ? (uint32_t)(c - '0') : letter < 6 ? letter + 10 : UINT32_MAX;
}

/* Fails the reader unless a number up to `max` follows. */
static uint32_t read_number(struct reader *r, uint32_t base, uint32_t max)
{
    const size_t start = r->at;
    uint32_t number = 0;
    while (read_left(r) > 0 && digit_of(r->data[r->at]) < base && number <= max) {
        number = number * base + digit_of(read_u8(r));
    }
    r->failed = r->failed || r->at == start || number > max;
    return number;
}

static void read_v4(struct reader *r, struct range *range)
{
    for (range->size = 0; range->size < V4_SIZE; range->size++) {
        r->failed = r->failed || (range->size > 0 && !skip(r, '.'));
        range->address[range->size] = (uint8_t)read_number(r, 10, UINT8_MAX);
    }
}

/* Groups of 16 bits between colons.  Two colons stand for one gap of zeros. */
static void read_v6(struct reader *r, struct range *range)
{
    struct writer w = writer_over(range->address, V6_SIZE);
    size_t gap = NO_GAP;
    bool more = true;
    if (skip(r, ':')) {
        r->failed = r->failed || read_left(r) == 0 || r->data[r->at] != ':';
    }
    while (more && !r->failed && !w.failed) {
        if (gap == NO_GAP && skip(r, ':')) {
            gap = w.size;
            more = read_left(r) > 0 && r->data[r->at] != '/';
        } else {
            write_u16(&w, (uint16_t)read_number(r, 16, UINT16_MAX));
            more = skip(r, ':');
        }
    }
    r->failed = r->failed || w.failed || (gap == NO_GAP) != (w.size == V6_SIZE);
    if (gap != NO_GAP) {
        memmove(range->address + V6_SIZE - (w.size - gap), range->address + gap, w.size - gap);
        memset(range->address + gap, 0, V6_SIZE - w.size);
    }
    range->size = V6_SIZE;
}

static bool parse(struct bytes text, struct range *ret_range)
{
    struct reader r = reader_over(text);
    *ret_range = (struct range){.size = 0};
    if (text.size > 0 && memchr(text.data, ':', text.size) != NULL) {
        read_v6(&r, ret_range);
    } else {
        read_v4(&r, ret_range);
    }
    const uint32_t all = 8 * (uint32_t)ret_range->size;
    ret_range->bits = skip(&r, '/') ? read_number(&r, 10, all) : all;
    return read_done(&r);
}

bool znode_ip_valid(struct bytes range)
{
    struct range parsed;
    return parse(range, &parsed);
}

bool znode_ip_matches(struct bytes range, struct bytes address)
{
    struct range a, b;
    if (!parse(range, &a) || !parse(address, &b) || a.size != b.size) {
        return false;
    }
    const uint32_t whole = a.bits / 8, rest = a.bits % 8;
    return memcmp(a.address, b.address, whole) == 0 &&
           (rest == 0 || (a.address[whole] ^ b.address[whole]) >> (8 - rest) == 0);
}
