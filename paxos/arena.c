/* SPDX-License-Identifier: Apache-2.0
 *
 * The memory for the data of entries.
 *
 * Blocks are allocated one after the other.  Each has a head that names the slot it belongs
 * to.  Between two batches only the log refers to blocks, so they can be moved then.  If
 * enough blocks were freed, the live ones are moved together.  So a block that lives long
 * doesn't keep free space from being reused.
 *
 * The arena has room for the worst case, a window of the largest values.  In ordinary use only
 * its first megabytes are ever touched.
 */
#include "paxos/internal.h"

#include "paxos/base/pure.h"

enum { DEAD_TOLERATED = 1024 * 1024 }; /* Bytes in freed blocks. */

struct block {
    uint32_t size; /* Includes this head; a multiple of ARENA_ALIGN. */
    uint32_t live;
    paxos_slot owner; /* The slot whose vote or carry refers to this block. */
};

static_assert(sizeof(struct block) == ARENA_ALIGN, "heads keep the alignment");

static struct block *block_at(struct paxos *p, size_t at)
{
    return (struct block *)(void *)(p->bytes + at);
}

uint8_t *arena_allocate(struct paxos *p, paxos_slot owner, size_t size)
{
    assert(size <= PAXOS_VALUE_MAX);
    struct arena *a = &p->arena;
    const size_t whole =
        sizeof(struct block) + (size + ARENA_ALIGN - 1) / ARENA_ALIGN * ARENA_ALIGN;
    if (a->capacity - a->head < whole) {
        return NULL;
    }
    struct block *block = block_at(p, a->head);
    *block = (struct block){.size = (uint32_t)whole, .live = 1, .owner = owner};
    a->head += whole;
    a->live += whole;
    return (uint8_t *)(block + 1);
}

bool arena_copy(struct paxos *p, paxos_slot owner, struct bytes data, struct bytes *ret_copy)
{
    *ret_copy = bytes_of(NULL, 0);
    if (data.size == 0) {
        return true;
    }
    uint8_t *copy = arena_allocate(p, owner, data.size);
    if (copy == NULL) {
        return false;
    }
    memcpy(copy, data.data, data.size);
    *ret_copy = bytes_of(copy, data.size);
    return true;
}

bool arena_copy_for_batch(struct paxos *p, struct bytes data, struct bytes *ret_copy)
{
    if (!arena_copy(p, /* owner= */ 0, data, ret_copy)) {
        return false;
    }
    arena_free(p, ret_copy->data); /* The bytes stay in place until paxos_advance(). */
    return true;
}

void arena_free(struct paxos *p, const uint8_t *data)
{
    if (data == NULL) {
        return;
    }
    const size_t offset = (size_t)(data - p->bytes);
    assert(offset >= sizeof(struct block) && offset <= p->arena.head);
    struct block *block = block_at(p, offset - sizeof(struct block));
    assert(block->live == 1);
    block->live = 0;
    p->arena.live -= block->size;
}

/* The data of `owner` has moved. */
static void update_data_pointer(struct paxos *p, paxos_slot owner, const uint8_t *from,
                                const uint8_t *to)
{
    struct log_slot *at = log_get_mutable(p, owner);
    assert(at != NULL);
    if (at->vote.value.data.data == from) {
        at->vote.value.data.data = to;
    } else {
        assert(at->carry.value.data.data == from);
        at->carry.value.data.data = to;
    }
}

static void compact(struct paxos *p)
{
    struct arena *a = &p->arena;
    size_t to = 0;
    for (size_t from = 0; from < a->head;) {
        const struct block block = *block_at(p, from);
        if (block.live != 0) {
            if (to != from) {
                memmove(p->bytes + to, p->bytes + from, block.size);
                update_data_pointer(p, block.owner, p->bytes + from + sizeof block,
                                    p->bytes + to + sizeof block);
            }
            to += block.size;
        }
        from += block.size;
    }
    assert(to == a->live);
    a->head = to;
}

/* Moves the live blocks together if that frees more than it copies, or if the next batch
 * might need more room than is left.  For example, a new master stores a window of votes in
 * addition to the values that it carries forward. */
void arena_reclaim(struct paxos *p)
{
    const struct arena *a = &p->arena;
    const size_t dead = a->head - a->live;
    const bool short_of_room = a->capacity - a->head < a->capacity / 3;
    if (a->live == 0 || (dead > DEAD_TOLERATED && dead > a->live) ||
        (dead > 0 && short_of_room)) {
        compact(p);
    }
}
