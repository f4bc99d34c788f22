/* SPDX-License-Identifier: Apache-2.0
 *
 * acks.c -- see acks.h.
 */
#include "libclient/engine/acks.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

bool acks_reserve(struct acks *a, size_t outstanding)
{
    if (outstanding + 1 <= a->capacity) {
        return true;
    }
    const size_t capacity = (outstanding + 1) * 2;
    struct lease_range *ranges = realloc(a->ranges, capacity * sizeof *ranges);
    if (ranges == NULL) {
        return false;
    }
    a->ranges = ranges;
    a->capacity = capacity;
    return true;
}

void acks_free(struct acks *a)
{
    free(a->ranges);
    *a = (struct acks){.floor = 0};
}

static void drop(struct acks *a, size_t index)
{
    memmove(&a->ranges[index], &a->ranges[index + 1],
            (a->count - index - 1) * sizeof *a->ranges);
    a->count--;
}

/* The first range that ends at `id - 1` or later, by binary search. */
static size_t place_of(const struct acks *a, uint64_t id)
{
    size_t low = 0;
    size_t high = a->count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (a->ranges[middle].last + 1 < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void acks_add(struct acks *a, uint64_t id)
{
    assert(id > a->floor);
    const size_t i = place_of(a, id);
    if (i < a->count && a->ranges[i].last + 1 == id) {
        a->ranges[i].last = id;
        if (i + 1 < a->count && a->ranges[i + 1].first == id + 1) {
            a->ranges[i].last = a->ranges[i + 1].last;
            drop(a, i + 1);
        }
    } else if (i < a->count && a->ranges[i].first == id + 1) {
        a->ranges[i].first = id;
    } else {
        assert(i == a->count || a->ranges[i].first > id + 1);
        assert(a->count < a->capacity);
        memmove(&a->ranges[i + 1], &a->ranges[i], (a->count - i) * sizeof *a->ranges);
        a->ranges[i] = (struct lease_range){.first = id, .last = id};
        a->count++;
    }
    if (a->ranges[0].first == a->floor + 1) {
        a->floor = a->ranges[0].last;
        drop(a, 0);
    }
}

void acks_fill(struct acks *a, struct wire_request *request)
{
    if (a->next >= a->count) {
        a->next = 0;
    }
    request->ack_floor = a->floor;
    request->acks_count = 0;
    while (a->next < a->count && request->acks_count < LEASE_ACK_RANGES_MAX) {
        request->acks[request->acks_count++] = a->ranges[a->next++];
    }
}

static void append(struct wire_request *request, uint64_t first, uint64_t last)
{
    if (first <= last && request->acks_count < LEASE_ACK_RANGES_MAX) {
        request->acks[request->acks_count++] = (struct lease_range){.first = first, .last = last};
    }
}

void acks_withhold(struct wire_request *request, struct lease_range withheld)
{
    const uint64_t below = withheld.first - 1, above = withheld.last + 1;
    const size_t count = request->acks_count;
    struct lease_range ranges[LEASE_ACK_RANGES_MAX];
    memcpy(ranges, request->acks, count * sizeof *ranges);
    request->acks_count = 0;
    append(request, above, request->ack_floor);
    request->ack_floor = request->ack_floor < below ? request->ack_floor : below;
    for (const struct lease_range *r = ranges; r < ranges + count; r++) {
        append(request, r->first, r->last < below ? r->last : below);
        append(request, r->first > above ? r->first : above, r->last);
    }
}
