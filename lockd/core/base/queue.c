/* SPDX-License-Identifier: Apache-2.0
 *
 * queue.c -- commands from their arrival to their outcome.
 */
#include "lockd/core/base/queue.h"

#include "paxos/base/pure.h"

/* ------------------------------------------------------------- byte ring */

uint8_t *byte_ring_push(struct byte_ring *ring, size_t size)
{
    assert(ring->used > 0 || (ring->first == 0 && ring->end == 0 && !ring->wrapped));
    const size_t limit = ring->wrapped ? ring->first : ring->capacity;
    if (limit - ring->end < size) {
        if (ring->wrapped || ring->first < size) {
            return NULL;
        }
        ring->wrap = ring->end;
        ring->wrapped = true;
        ring->end = 0;
    }
    uint8_t *at = ring->data + ring->end;
    ring->end += size;
    ring->used += size;
    return at;
}

void byte_ring_drop(struct byte_ring *ring, size_t size)
{
    assert(size <= ring->used);
    assert(!ring->wrapped || ring->first + size <= ring->wrap);
    ring->first += size;
    ring->used -= size;
    if (ring->used == 0) {
        ring->first = 0;
        ring->end = 0;
        ring->wrapped = false;
    } else if (ring->wrapped && ring->first == ring->wrap) {
        ring->first = 0;
        ring->wrapped = false;
    }
}

/* --------------------------------------------------------------- the queue */

static struct pending *command_at(const struct pending_queue *q, uint32_t index)
{
    assert(index < q->count);
    const uint32_t left = q->capacity - q->first; /* Until the ring wraps. */
    return &q->commands[index < left ? q->first + index : index - left];
}

static struct pending_slot *slot_at(struct pending_queue *q, uint32_t index)
{
    assert(index <= q->slots_count && index < PENDING_SLOTS_MAX);
    return &q->slots[(q->slots_first + index) % PENDING_SLOTS_MAX];
}

/* The next queued command may be on the other side of the gap that a wrap leaves. */
static void skip_gap(struct pending_queue *q)
{
    if (q->bytes.wrapped && q->next == q->bytes.wrap) {
        q->next = 0;
    }
}

static void drop_bytes(struct pending_queue *q, size_t size)
{
    byte_ring_drop(&q->bytes, size);
    if (q->bytes.used == 0) {
        q->next = 0;
    }
}

static size_t reads_of(const struct pending *command)
{
    return (size_t)command->reads_kib * 1024;
}

static void uncount_bulk(struct pending_queue *q, const struct pending *command)
{
    if (command->is_bulk) {
        q->bulk_count--;
        q->bulk_cost -= command->cost;
    }
}

uint8_t *pending_push(struct pending_queue *q, const struct pending *command)
{
    assert(command->size > 0);
    if (q->count == q->capacity || q->bytes_max - q->bytes.used < command->size) {
        return NULL;
    }
    uint8_t *at = byte_ring_push(&q->bytes, command->size);
    if (at == NULL) {
        return NULL;
    }
    skip_gap(q);
    q->count++;
    q->queued++;
    q->reads += reads_of(command);
    if (command->is_bulk) {
        q->bulk_count++;
        q->bulk_cost += command->cost;
    }
    *command_at(q, q->count - 1) = *command;
    return at;
}

bool pending_next_batch(const struct pending_queue *q, uint32_t count_max, size_t size_max,
                        struct bytes *ret_bytes, uint32_t *ret_count, size_t *ret_reads)
{
    if (q->queued == 0 || q->slots_count == PENDING_SLOTS_MAX) {
        return false;
    }
    const size_t stop = q->bytes.wrapped ? q->bytes.wrap : q->bytes.capacity;
    size_t size = 0;
    size_t reads = 0;
    uint32_t count = 0;
    while (count < q->queued && count < count_max && q->next + size != stop) {
        const struct pending *command = command_at(q, q->count - q->queued + count);
        const size_t more = reads_of(command);
        if (count > 0 &&
            (size + command->size > size_max || (more > 0 && reads + more > size_max))) {
            break;
        }
        size += command->size;
        reads += more;
        count++;
    }
    assert(count > 0);
    *ret_bytes = bytes_of(q->bytes.data + q->next, size);
    *ret_count = count;
    *ret_reads = reads;
    return true;
}

void pending_proposed(struct pending_queue *q, uint64_t slot, uint64_t epoch, uint32_t count,
                      size_t size, size_t reads)
{
    assert(count > 0 && count <= q->queued);
    assert(q->slots_count < PENDING_SLOTS_MAX);
    *slot_at(q, q->slots_count) = (struct pending_slot){
        .slot = slot,
        .epoch = epoch,
        .count = count,
        .size = size,
        .reads = reads,
    };
    q->slots_count++;
    q->slots_bytes += size + reads;
    assert(reads <= q->reads);
    q->reads -= reads;
    q->queued -= count;
    q->next += size;
    skip_gap(q);
    drop_bytes(q, size);
}

const struct pending_slot *pending_oldest(const struct pending_queue *q)
{
    return q->slots_count == 0 ? NULL : &q->slots[q->slots_first];
}

struct pending pending_take(struct pending_queue *q)
{
    assert(q->slots_count > 0 && q->count > q->queued);
    struct pending_slot *slot = &q->slots[q->slots_first];
    const struct pending command = *command_at(q, 0);
    q->count--;
    q->first = q->count == 0 || q->first + 1 == q->capacity ? 0 : q->first + 1;
    uncount_bulk(q, &command);
    slot->count--;
    if (slot->count == 0) {
        q->slots_first = (q->slots_first + 1) % PENDING_SLOTS_MAX;
        q->slots_count--;
        q->slots_bytes -= slot->size + slot->reads;
    }
    return command;
}

const struct pending *pending_queued(const struct pending_queue *q, uint32_t index)
{
    assert(index < q->queued);
    return command_at(q, q->count - q->queued + index);
}

void pending_drop_queued(struct pending_queue *q)
{
    for (uint32_t i = 0; i < q->queued; i++) {
        uncount_bulk(q, pending_queued(q, i));
    }
    q->count -= q->queued;
    q->queued = 0;
    q->reads = 0;
    q->next = 0;
    q->bytes.first = 0;
    q->bytes.end = 0;
    q->bytes.used = 0;
    q->bytes.wrapped = false;
}

void pending_each(struct pending_queue *q,
                  void (*change)(void *context, struct pending *command), void *context)
{
    for (uint32_t i = 0; i < q->count; i++) {
        change(context, command_at(q, i));
    }
}

void pending_check(const struct pending_queue *q)
{
    assert(q->count <= q->capacity && q->queued <= q->count);
    assert(q->slots_count <= PENDING_SLOTS_MAX);
    uint64_t proposed = 0;
    size_t slots_bytes = 0;
    for (uint32_t i = 0; i < q->slots_count; i++) {
        const struct pending_slot *slot = &q->slots[(q->slots_first + i) % PENDING_SLOTS_MAX];
        assert(slot->count > 0);
        proposed += slot->count;
        slots_bytes += slot->size + slot->reads;
    }
    assert(slots_bytes == q->slots_bytes);
    assert(proposed + q->queued == q->count);

    uint64_t bytes = 0;
    size_t reads = 0;
    for (uint32_t i = 0; i < q->queued; i++) {
        bytes += pending_queued(q, i)->size;
        reads += reads_of(pending_queued(q, i));
    }
    assert(reads == q->reads);
    assert(q->bulk_count <= q->count && (q->bulk_count == 0) == (q->bulk_cost == 0));
    assert(bytes == q->bytes.used && q->bytes.used <= q->bytes_max);
}
