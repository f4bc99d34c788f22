/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes backups of cells, loses cells, and restores them as `lockd restore` does.
 */
#include "lease/group/backup.h"
#include "paxos/base/min_max.h"
#include "tests/sim/cell/net.h"
#include "tests/sim/disk/disk_internal.h"
#include "tests/sim/group/group.h"
#include "tests/sim/group/ledger.h"

enum {
    RESTORED_PERCENT = 70,
    /* The percentage of restores that use the cell's newest state instead of an older
     * backup. */
    RECOVERED_PERCENT = 40,
    RESTORE_US_MIN = 500000,
    RESTORE_US_MAX = 4000000,
};

static void put_row(void *context, const struct lease_row *row)
{
    platter_put_row(context, row);
}

static void store_state(const struct lease_state *l, struct disk *d)
{
    const struct lease_position position = lease_position(l);
    lease_rows_all(l, put_row, d);
    d->applied_slot = d->chosen_mark = position.slot;
    d->applied_position = position.position;
    d->digest = lease_digest(l);
    d->log_base = position.slot + 1;
}

void restore_back_up(const struct cell *c, struct disk *ret_backup)
{
    disk_copy_free(ret_backup);
    store_state(c->state, ret_backup);
    ret_backup->hard.cell = c->id;
}

void restore_slot_done(struct cell *c)
{
    if (c->backup_due && c->report.membership == GROUP_MEMBER) {
        c->backup_due = false;
        restore_back_up(c, &c->backup);
        /* Checks that a backup can be loaded at any step of a migration. */
        lease_free(cell_load_state(c, &c->backup));
    }
}

/* Gives all replicas of a restored cell the same rows, which saves simulating the operator's
 * `member add`. */
static void make_stores(struct cell *c, uint64_t round)
{
    struct world *w = &c->world;
    struct paxos_members members = w->replicas[0]->disk.hard.members;
    members.number = 1;
    for (uint32_t i = 0; i < members.count; i++) {
        members.member[i].identity = rng_next(&w->chance) | 1;
    }
    for (uint32_t i = 0; i < members.count; i++) {
        struct disk fresh = {.index = i,
                             .identity = members.member[i].identity,
                             .hard = {.round_max = round, .cell = c->id, .members = members},
                             .applied_members = members};
        store_state(c->state, &fresh);
        disk_restore(&w->replicas[i]->disk, &fresh);
        for (uint32_t j = 0; j < members.count; j++) {
            net_reset(w, i, j);
        }
        w->replicas[i]->finished = false;
        replica_boot_later(w, w->replicas[i], 0);
    }
}

void restore_from(struct cell *c, const struct disk *backup, uint64_t group_backup)
{
    struct world *w = &c->group->world;
    struct lease_state *l = cell_load_state(c, backup);
    const uint64_t round =
        (max_of(lease_position(c->state).epoch, lease_position(l).epoch) >> 16) + 1;
    if (group_backup != 0) {
        lease_group_detach(l, group_backup, w->now_us / WORLD_MS);
    }
    const struct group_cell lost = {.name = bytes_of_string(c->name),
                                    .id = backup->hard.cell,
                                    .endpoints = bytes_of_string(c->endpoints)};
    if (lease_group_map(l) == NULL && /* The operator passes --group. */
        !lease_group_assume(l, bytes_of_string(GROUP_NAME), &lost, w->now_us / WORLD_MS)) {
        world_fail(&c->world, "liveness", "a backup from before the group can't be restored");
    }
    lease_convert_to_new_cell(l, group_line(w->now_us / WORLD_MS), round << 16 | UINT16_MAX,
                              CLOSED_MS);
    lease_check(l);
    c->id = rng_next(&w->chance) | 1;
    world_trace(&c->world, WORLD_ITSELF, "restore", "%s from slot %" PRIu64 " as %016" PRIx64,
                c->name, backup->applied_slot, c->id);
    cell_set_state(c, l);
    make_stores(c, round);
}

static void on_restore(struct world *w, const struct event *event)
{
    struct cell *c = &group_of(w)->cells[event->a];
    c->fate = CELL_ALIVE;
    restore_from(c, &c->backup, /* group_backup= */ 0);
    disk_copy_free(&c->backup);
    ledger_cell_restored(c);
}

/* Returns whether the group can survive the loss of this cell now.  Another member must remain.
 * Several cells may be missing at once only if all will be restored, and those lost later must
 * have the newest map; otherwise a mover that starts from one of them would miss a member. */
static bool can_lose(const struct cell *c, bool restored, bool *ret_is_later)
{
    const struct group *g = c->group;
    const struct group_map *map = cells_map(g);
    bool other = false;
    if (g->losses == g->plan.losses || map == NULL || c->fate != CELL_ALIVE ||
        c->report.membership != GROUP_MEMBER || group_cell_by_id(map, c->id) == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        const struct cell *peer = &g->cells[i];
        const bool is_missing =
            peer->fate == CELL_LOST || peer->report.membership == GROUP_RESTORED;
        const bool is_gone = peer->fate == CELL_LOST && peer->backup.applied_slot == 0;
        *ret_is_later |= is_missing;
        if (is_gone || (is_missing && (!restored || c->report.epoch != map->epoch))) {
            return false;
        }
        const struct group_cell *named = group_cell_by_id(map, peer->id);
        other |= peer != c && peer->fate == CELL_ALIVE && peer->report.epoch == map->epoch &&
                 named != NULL && named->weight > 0;
    }
    return other;
}

void restore_lose(struct cell *c)
{
    struct group *g = c->group;
    const bool restored = draw_percent(g, RESTORED_PERCENT);
    bool is_later = false;
    if (!can_lose(c, restored, &is_later)) {
        return;
    }
    g->losses++;
    world_trace(&c->world, WORLD_ITSELF, "lost", "%s", restored ? "for now" : "for good");
    sometimes_if(restored && cells_map(g)->cells[0].id == c->id, root_restored);
    c->backup_due =
        c->backup.applied_slot == 0 || draw_percent(g, RECOVERED_PERCENT) || is_later;
    restore_slot_done(c);
    cell_crash_all(c);
    for (uint32_t i = 0; i < c->world.plan.replicas; i++) {
        c->world.replicas[i]->finished = true;
    }
    c->fate = CELL_LOST;
    c->lost_epoch = lease_position(c->state).epoch;
    ledger_cell_lost(c);
    if (restored) {
        group_after(g, draw_between(g, RESTORE_US_MIN, RESTORE_US_MAX),
                    (struct event){.run = on_restore, .a = c->index});
    } else {
        disk_copy_free(&c->backup);
    }
}
