/* SPDX-License-Identifier: Apache-2.0 */
#include "lease/state/state.h"
#include "paxos/base/pure.h"

void *memory_allocate(struct lease_state *l, size_t size)
{
    assert(size > 0);
    void *memory = l->allocator.allocate(l->allocator.context, size);
    if (memory == NULL) {
        /* A half-executed command can't be undone. A replica that answers differently because
         * it lacks memory is worse than one that stops. */
        l->allocator.exhausted(l->allocator.context);
    }
    l->counts.memory_bytes += size;
    return memory;
}

void *memory_grow(struct lease_state *l, void *array, uint32_t *capacity, size_t element_size)
{
    const uint32_t larger = *capacity == 0 ? 4 : *capacity * 2;
    void *grown = memory_allocate(l, larger * element_size);
    if (*capacity > 0) {
        memcpy(grown, array, *capacity * element_size);
    }
    memory_release(l, array, *capacity * element_size);
    *capacity = larger;
    return grown;
}

void memory_release(struct lease_state *l, void *memory, size_t size)
{
    if (memory == NULL) {
        return;
    }
    assert(l->counts.memory_bytes >= size);
    l->counts.memory_bytes -= size;
    l->allocator.release(l->allocator.context, memory, size);
}
