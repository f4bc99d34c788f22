/* SPDX-License-Identifier: Apache-2.0
 *
 * Faults of disks in worlds with real stores.  Power cuts come with every crash of a machine.
 *
 * Stored data is damaged only at a minority of the replicas, and only when the cell can do
 * without them.  Most damage costs a replica its state, which it fetches from the others.  Some
 * costs it its identity, and then the operator may replace it.
 */
#include "tests/sim/faults/nemesis_internal.h"

#include "tests/sim/checks/call_table.h"
#include "tests/sim/clients/operator.h"
#include "tests/sim/disk/disk_store.h"

enum {
    DISK_FAULT_PERCENT = 50,
    CALLS_MAX = 60, /* One of the next CALLS_MAX calls to the drive fails. */
    EVERY_US_MIN = 500 * MS,
    EVERY_US_MAX = 6000 * MS,
    FREE_BYTES_MAX = 256 * 1024, /* The most that is left of a drive that fills up. */
};

void nemesis_disk_draw(struct plan *plan, uint64_t seed)
{
    struct rng rng = {.state = seed};
    plan->disk_faults = 0;
    for (uint32_t fault = 0; fault < DISK_FAULTS; fault++) {
        if (chance_percent(&rng, DISK_FAULT_PERCENT)) {
            plan->disk_faults |= UINT32_C(1) << fault;
        }
    }
    plan->disk_fault_every_us = (uint32_t)rng_between(&rng, EVERY_US_MIN, EVERY_US_MAX);
}

uint32_t nemesis_disk_damaged(const struct world *w)
{
    uint32_t struck = 0;
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        const struct replica *r = w->replicas[i];
        const struct disk_store *s = r->disk.store;
        const bool without = r->disk.hard.stateless || r->finished;
        struck |= s != NULL && (s->struck || without) ? UINT32_C(1) << i : 0;
    }
    return struck;
}

/* Does the stateless replica have the chosen slots that a replica of `whole` lacks? */
static bool completes_any(const struct world *w, const struct disk *d, uint32_t whole)
{
    paxos_slot lost = d->chosen_mark;
    while (disk_log_at(d, lost) != NULL) {
        lost--;
    }
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        if ((whole >> i & 1) != 0 && w->replicas[i]->disk.chosen_mark >= lost) {
            return true;
        }
    }
    return false;
}

bool nemesis_disk_suffice(const struct world *w, uint32_t left)
{
    const uint32_t damaged = nemesis_disk_damaged(w);
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        const struct replica *r = w->replicas[i];
        if ((damaged >> i & 1) != 0 && (r->finished || r->disk.store->struck ||
                                        !completes_any(w, &r->disk, left & ~damaged))) {
            return false;
        }
    }
    return true;
}

static void on_space_freed(struct world *w, const struct event *event)
{
    const struct disk *d = &w->replicas[event->a]->disk;
    if (d->store != NULL) {
        drive_limit(d->store->drive, UINT64_MAX);
    }
}

static void fill(struct world *w, const struct disk *d)
{
    struct drive *drive = d->store->drive;
    drive_limit(drive, drive_used(drive) + rng_below(&w->chance, FREE_BYTES_MAX));
    world_at(w, w->now_us + between_ms(w, 100, 4000),
             (struct event){.run = on_space_freed, .a = d->index});
}

/* Mostly while the machine is off, so that the next start must detect the damage. */
static void damage(struct world *w, struct replica *r,
                   bool (*strike_at)(struct world *w, struct disk *d))
{
    if (r->finished || !operator_may_lose(w, r->index)) {
        return;
    }
    if (replica_is_up(r) && chance_percent(&w->chance, 70)) {
        replica_crash(w, r, /* dark= */ true);
        replica_boot_later(w, r, between_ms(w, 0, 2000));
    }
    r->disk.store->struck |= strike_at(w, &r->disk);
}

static long random_call(struct world *w)
{
    return 1 + (long)rng_below(&w->chance, CALLS_MAX);
}

static void strike(struct world *w, enum disk_fault fault)
{
    struct replica *r = nemesis_victim(w);
    const struct disk *d = &r->disk;
    if (d->store == NULL) {
        return;
    }
    switch (fault) {
    case DISK_FAILS:
        drive_begin(d->store->drive, DRIVE_FAILS, random_call(w));
        break;
    case DISK_CANT_SYNC:
        drive_begin(d->store->drive, DRIVE_CANT_SYNC, 1 + (long)rng_below(&w->chance, 4));
        break;
    case DISK_CANT_READ:
        drive_begin(d->store->drive, DRIVE_CANT_READ, random_call(w));
        break;
    case DISK_FULL:
        fill(w, d);
        break;
    case DISK_FLIP:
        damage(w, r, disk_damage_flip);
        break;
    case DISK_MISPLACE:
        damage(w, r, disk_damage_misplace);
        break;
    case DISK_FAULTS:
        break;
    }
}

static void on_strike(struct world *w, const struct event *event)
{
    static const char *const texts[] = {
#define TEXT(name, text) text,
        DISK_FAULT_MAP(TEXT)
#undef TEXT
    };
    if (w->healed) {
        return;
    }
    const enum disk_fault fault = (enum disk_fault)rng_below(&w->chance, DISK_FAULTS);
    if ((w->plan.disk_faults >> fault & 1) != 0) {
        table_class_active(w, TABLE_DISK);
        if (w->tracing) {
            world_trace(w, 0, "nemesis", "%s", texts[fault]);
        }
        strike(w, fault);
    }
    world_at(w, w->now_us + rng_below(&w->chance, 2 * (uint64_t)w->plan.disk_fault_every_us),
             *event);
}

void nemesis_disk_start(struct world *w)
{
    if (w->plan.full && w->plan.disk_faults != 0) {
        world_at(w, rng_below(&w->chance, 2 * (uint64_t)w->plan.disk_fault_every_us),
                 (struct event){.run = on_strike});
    }
}

void nemesis_disk_end(struct world *w)
{
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        const struct disk *d = &w->replicas[i]->disk;
        if (d->store != NULL) {
            drive_begin(d->store->drive, DRIVE_GOOD, 0);
            drive_limit(d->store->drive, UINT64_MAX);
        }
    }
}
