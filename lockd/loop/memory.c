/* SPDX-License-Identifier: Apache-2.0
 *
 * memory.c -- tells the service when this replica has little memory left.
 */
#include "lockd/loop/internal.h"

#include "lease/group/group.h"
#include "lease/znode/znode.h"
#include "lockd/os/clock.h"
#include "lockd/os/headroom.h"
#include "lockd/os/large_pages.h"
#include "lockd/os/trace.h"
#include "paxos/base/min_max.h"

enum {
    CHECK_MS = 1000,
    TRIM_MS = 60000,
    TRIM_PAUSE_FACTOR = 200, /* The pause after a trim, as a multiple of its duration. */
    /* Checks earlier when the state has grown by the reserve divided by this. */
    GROWTH_DIVISOR = 8,
    GROWTH_DIVISOR_SHORT = 32, /* The same within the reserve, whose stages are narrow. */
    /* What a lock-delay adds to its claim: a label, a principal, and the keeper's deadline. */
    DELAY_BYTES = LEASE_LABEL_MAX + LEASE_PRINCIPAL_MAX + 144,
};

/* The memory of deleted files may stay with the C library.  Returning it takes long if there is
 * much, so this happens only when the state has shrunk. */
static bool has_shrunk(struct loop *l, uint64_t state, uint64_t reserve)
{
    if (state > l->memory_trimmed) {
        l->memory_trimmed = state;
    }
    if (l->memory_trimmed - state < reserve / GROWTH_DIVISOR) {
        return false;
    }
    l->memory_trimmed = state;
    return true;
}

/* The buffers of a refused flood or of a large checkpoint stay there too. */
static bool may_have_idle_buffers(const struct loop *l, uint64_t now_ms)
{
    return now_ms >= l->memory_trim_ms;
}

static void trim(struct loop *l, uint64_t now_ms)
{
    const uint64_t start_us = clock_boottime_us();
    large_pages_trim_heap();
    l->memory_trim_ms = now_ms + (clock_boottime_us() - start_us) * TRIM_PAUSE_FACTOR / 1000;
}

/* An expiry can't be refused, so the memory that it may need counts as used already. */
static struct headroom read_headroom(const struct loop *l, uint64_t promised)
{
    struct headroom h = headroom_read("", (uint64_t)l->config->memory_limit_mib << 20);
    h.free = h.free > promised ? h.free - promised : 0;
    return h;
}

/* Deleted files that lay between others leave holes in the heap.  The system doesn't get those
 * back, but new files can use them. */
static uint64_t holes_of(struct loop *l, uint64_t state, uint64_t free_bytes)
{
    if (state >= l->memory_peak) {
        l->memory_peak = state;
        l->memory_peak_free = free_bytes;
    }
    const uint64_t shrunk = l->memory_peak - state;
    const uint64_t returned = free_bytes - min_of(free_bytes, l->memory_peak_free);
    return shrunk - min_of(shrunk, returned);
}

/* Overwriting a file doesn't enlarge the state, but its entry waits for the disk and the peers. */
void loop_count_entries(struct loop *l, const struct store_batch *batch)
{
    for (uint32_t i = 0; i < batch->entries_count; i++) {
        l->memory_next -= min_of(l->memory_next, batch->entries[i].value.data.size);
    }
}

void loop_check_memory(struct loop *l, uint64_t now_ms)
{
    const struct lease_counts counts = lease_counts(service_state(l->service));
    const uint64_t promised = counts.delayable * DELAY_BYTES;
    const uint64_t unpack = lease_group_pending(service_state(l->service)).unpack_bytes;
    const uint64_t state = counts.memory_bytes + promised + unpack +
                           service_local_bytes(l->service) +
                           (uint64_t)clients_count(l->clients) * CLIENTS_TLS_BYTES;
    const uint64_t on_disk = unpack + (promised >> 20 << 20); /* In steps of a MiB. */
    if (on_disk != l->promised_disk && l->free_disk != 0) {
        l->promised_disk = on_disk;
        loop_check_space(l);
    }
    if (now_ms < l->memory_ms + CHECK_MS && state < l->memory_next) {
        return;
    }
    large_pages_grow_heap();
    if (now_ms / TRIM_MS != l->memory_ms / TRIM_MS) {
        large_pages_trim_small_heap();
    }
    struct headroom h = read_headroom(l, promised);
    const uint64_t reserve = headroom_reserve(h.limit);
    if (loop_is_short(l, PAXOS_MEMORY_LOW, h.free, reserve) &&
        (has_shrunk(l, state, reserve) || may_have_idle_buffers(l, now_ms))) {
        trim(l, now_ms);
        h = read_headroom(l, promised);
    }
    l->headroom = h;
    /* A cell can't refuse to unpack a directory that it has received, so that memory counts as
     * used.  Unpacking may take the reserve. */
    h.free -= min_of(h.free, unpack - min_of(unpack, reserve));
    l->memory_ms = now_ms;
    l->memory_next = state + reserve / (h.free < reserve ? GROWTH_DIVISOR_SHORT : GROWTH_DIVISOR);
    service_set_reserve(l->service, reserve);
    /* Within the reserve, the log, TLS and the holes between buffers need most of what is left. */
    clients_fit_buffers(l->clients, h.free - min_of(h.free, reserve) / 2);
    if (loop_report_free(l, PAXOS_MEMORY_LOW, PAXOS_MEMORY_CRITICAL, h.free,
                         holes_of(l, state, h.free), reserve)) {
        const bool low = (l->shortages & PAXOS_MEMORY_LOW) != 0;
        trace_event(low ? TRACE_ERROR : TRACE_INFO, low ? "memory.low" : "memory.enough",
                    trace_number("free_bytes", h.free), trace_number("reserve_bytes", reserve),
                    trace_number("limit_bytes", h.limit),
                    trace_text("growth", low ? "refused" : "allowed"));
    }
    bool is_zookeeper;
    struct bytes user;
    const uint64_t bytes = clients_largest_memory(l->clients, &user, &is_zookeeper);
    const struct bytes principal = is_zookeeper ? ZNODE_PRINCIPAL : user;
    clients_set_full(l->clients, service_set_connections(l->service, principal, bytes));
    if (service_has_too_many_connections(l->service)) {
        clients_shed(l->clients, user);
    }
}
