/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates a replica's store, as `lockd init` does, and starts the service from a
 * store, as the daemon does.
 */
#include "tests/sim/cell/replica.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lockd/core/znode/zookeeper.h"
#include "tests/sim/cell/build_level.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/checks/damage.h"

enum {
    TIGHT_QUEUE = 6,
    LOOSE_QUEUE = 256,
    TIGHT_BYTES = 1024,
    LOOSE_BYTES = 64 * 1024,
    LOOSE_WATCHES = 1000,
    TIGHT_CACHED = 6,
    LOOSE_CACHED = 10000,
    PART_BYTES = 400, /* Small, so that snapshots have many parts. */
    MARK_LAG = 8,     /* As in the daemon. */
    CHECK_MS = 5000,
    SMALL_TURNS_OF = 7, /* One seed of these. */
    SMALL_TURNS_AT = 5,
    BYTES_PER_REQUEST = 300, /* The ratio of the two rate limits. */
};

/* --------------------------------------------------------------- allocator */

static void *allocate(void *context, size_t size)
{
    struct replica *r = context;
    meter_allocate(&r->meter, size);
    return sim_allocate(size);
}

static void release(void *context, void *memory, size_t size)
{
    struct replica *r = context;
    assert(r->meter.allocated >= size);
    r->meter.allocated -= size;
    free(memory);
}

__attribute__((noreturn)) static void exhausted(void *context)
{
    (void)context;
    abort();
}

/* ------------------------------------------------------------------- start */

static void on_applied(void *context, const struct paxos_entry *entry, bool in_force,
                       uint64_t digest)
{
    audit_applied(world_current, context, entry, in_force, digest);
}

/* In some runs with faults, turns and checkpoints are so small that replicas fall behind.  A
 * disk that stays slow needs larger checkpoints to catch up in time. */
static uint32_t turn_work_of(const struct world *w, const struct replica *r)
{
    const bool small = w->plan.faults != 0 && w->seed % SMALL_TURNS_OF == SMALL_TURNS_AT;
    const uint32_t least = w->plan.slower_us[r->index] > 0 ? 32 : 1;
    return small ? least << (w->seed / SMALL_TURNS_OF % 4) : 0;
}

static struct service_config config_of(struct world *w, struct replica *r)
{
    const bool tight = w->plan.tight;
    return (struct service_config){
        .paxos = {.self = (paxos_id)(r->index + 1),
                  .identity = r->disk.identity,
                  .incarnation = r->disk.incarnation,
                  .seed = rng_next(&w->chance),
                  .now_ms = replica_now_ms(w, r),
                  .heartbeat_ms = PLAN_HEARTBEAT_MS,
                  .lease_ms = PLAN_LEASE_MS,
                  .jitter_ms_min = PLAN_JITTER_MS_MIN,
                  .jitter_ms_max = PLAN_JITTER_MS_MAX,
                  .disk_stall_ms = PLAN_DISK_STALL_MS,
                  .value_max = tight ? TIGHT_BYTES : LOOSE_BYTES,
                  .part_bytes = PART_BYTES,
                  .check_ms = w->plan.no_digests ? 0 : CHECK_MS,
                  .mark_lag = MARK_LAG},
        .limits = plan_limits(&w->plan),
        .cell = "sim",
        .queue_commands_max = tight ? TIGHT_QUEUE : LOOSE_QUEUE,
        .queue_bytes_max = tight ? TIGHT_BYTES : LOOSE_BYTES,
        .turn_work = turn_work_of(w, r),
        .log_bytes = w->plan.log_bytes,
        .reads_max = tight ? TIGHT_QUEUE : LOOSE_QUEUE,
        .watches_max = LOOSE_WATCHES,
        .cache_lease_ms = w->plan.cache_lease_ms,
        .cached_max = w->plan.few_cached ? TIGHT_CACHED : LOOSE_CACHED,
        .keepalives_busy = w->plan.keepalives_busy,
        .observe = on_applied,
        .observe_context = r,
    };
}

static void load_tables(struct world *w, struct replica *r)
{
    const struct disk *d = &r->disk;
    for (uint32_t i = 0; i < d->rows_count; i++) {
        const struct lease_row row = {.key = d->rows[i].key, .value = d->rows[i].value};
        if (!service_load_row(r->service, &row)) {
            world_fail(w, "tables", "replica %u refuses a row of its tables", r->index + 1);
        }
    }
    if (!service_loaded(r->service, d->applied_slot, d->applied_position, d->digest)) {
        world_fail(w, "tables", "replica %u refuses its tables at slot %" PRIu64, r->index + 1,
                   d->applied_slot);
    }
}

static void replay_log(struct world *w, struct replica *r)
{
    const struct disk *d = &r->disk;
    for (paxos_slot slot = d->applied_slot + 1; slot <= d->chosen_mark; slot++) {
        const struct paxos_entry *entry = disk_log_at(d, slot);
        if (entry == NULL || !service_replay(r->service, entry)) {
            world_fail(w, "replay", "replica %u can't replay slot %" PRIu64, r->index + 1,
                       slot);
        }
    }
}

static void start_service(struct world *w, struct replica *r)
{
    const struct disk *d = &r->disk;
    const paxos_slot last = disk_log_last(d);
    const uint64_t votes_max = last > d->chosen_mark ? last - d->chosen_mark : 0;
    struct paxos_entry *votes = sim_allocate((votes_max + 1) * sizeof *votes);
    uint32_t count = 0;
    for (paxos_slot slot = d->chosen_mark + 1; slot <= last; slot++) {
        const struct paxos_entry *entry = disk_log_at(d, slot);
        if (entry != NULL) {
            votes[count++] = *entry;
        }
    }
    const struct paxos_entry *newest = disk_log_at(d, d->chosen_mark);
    const struct paxos_restored restored = {
        .hard = d->hard,
        .chosen = d->chosen_mark,
        .keeps_members = newest != NULL && newest->value.kind != PAXOS_MEMBERS,
        .votes = votes,
        .votes_count = count,
        .peers = d->peers};
    const bool good = service_start(r->service, &restored);
    free(votes);
    if (!good) {
        world_fail(w, "restore", "replica %u refuses its log", r->index + 1);
    }
}

static void start_limits(struct world *w, struct replica *r, bool zookeeper)
{
    const uint64_t requests = w->plan.requests_per_second;
    const struct limits_rule rule = {bytes_of("*", 1), {requests, requests * BYTES_PER_REQUEST}};
    void *memory = calloc(1, limits_size());
    assert(memory != NULL);
    free(r->limits);
    r->limits = limits_init(memory, &rule, 1);
    if (zookeeper) {
        zookeeper_set_limits(r->service, r->limits, ZNODE_PRINCIPAL);
    }
}

void replica_load(struct world *w, struct replica *r)
{
    build_level_set(r->level);
    struct service_config config = config_of(w, r);
    if (w->plan.first_admin && r->index < w->plan.founders) {
        /* lockd.conf refuses this name.  It lists all principals, so clients work as usual. */
        config.first_admin[0] = '*';
    }
    if (w->plan.operators != NULL) {
        snprintf(config.operators, sizeof config.operators, "%s", w->plan.operators);
    }
    if (w->hooks != NULL) {
        w->hooks->configure(w, &config);
    }
    const struct lease_allocator allocator = {
        .allocate = allocate, .release = release, .exhausted = exhausted, .context = r};
    r->service = service_new(&config, &allocator);
    if (!r->disk.hard.stateless) {
        load_tables(w, r);
        replay_log(w, r);
    }
    start_service(w, r);
    if (w->plan.requests_per_second > 0) {
        start_limits(w, r, config.zookeeper);
    }
    if (!w->plan.unchecked) {
        damage_store(w, r);
    }
}

/* ---------------------------------------------------------------- founding */

static struct paxos_hard founding_hard(const struct world *w, const struct replica *r,
                                       uint64_t identity)
{
    struct paxos_hard hard = {
        .round_max = w->plan.round_base,
        .members = {.number = 1,
                    .settings = {.firm = w->plan.firm, .drift_ppm = PLAN_DRIFT_PPM},
                    .level = PAXOS_LEVEL_MIN,
                    .id_max = (paxos_id)w->plan.founders,
                    .count = w->plan.founders}};
    for (uint32_t i = 0; i < w->plan.founders; i++) {
        struct paxos_member *member = &hard.members.member[i];
        member->id = (paxos_id)(i + 1);
        member->identity = i == r->index ? identity : 0;
        memcpy(member->address, "sim:1", 6);
        member->address[4] = (char)('1' + i);
    }
    return hard;
}

void replica_init_store(struct world *w, struct replica *r, uint64_t identity)
{
    const struct paxos_hard hard = founding_hard(w, r, identity);
    disk_format(w, &r->disk, identity, &hard);
}
