/* SPDX-License-Identifier: Apache-2.0
 *
 * The operator of a group that keeps losing cells, and the faults around that operator.  A *site*
 * is a cell's name.  disasters.h has the overview.
 */
#include "tests/sim/group/disasters.h"

#include "lease/api/group_backup.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/group/groups.h"

enum {
    PROCEDURES = 7,
    NAMES = 6,
    ATTEMPTS_MAX = 4, /* Of one recovery, before the faults pause for it. */
    FAULT_EVERY_US = 2500000,
    OUTAGE_US_MAX = 30000000, /* Longer than standing lasts. */
    COMMAND_WITHIN_S = 120,
    QUIET_WITHIN_S = 60,
};

static const char *const site_names[SITES] = {"cell-A", "cell-B", "cell-C", "cell-D"};
static const char *const top_names[NAMES] = {"n0", "n1", "n2", "n3", "n4", "n5"};

/* ---------------------------------------------------------------- machines */

static uint32_t site_of(const struct cell *c)
{
    return (uint32_t)(c->name[strlen("cell-")] - 'A');
}

static struct cell *current_of(struct group *g, uint32_t site)
{
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        if (machine_of(c)->role == MACHINE_CURRENT && site_of(c) == site) {
            return c;
        }
    }
    return NULL;
}

static bool is_running(const struct cell *c)
{
    return !c->world.replicas[0]->finished;
}

static void stop(struct cell *c)
{
    cell_crash_all(c);
    for (uint32_t i = 0; i < c->world.plan.replicas; i++) {
        c->world.replicas[i]->finished = true;
    }
}

/* A cell of the group gets its address back.  Any other cell may be unable to listen. */
static void start(struct cell *c)
{
    const struct machine *m = machine_of(c);
    const struct cell *occupant = c->group->at_address[m->address];
    if (m->role == MACHINE_CURRENT || machine_of(occupant)->role != MACHINE_CURRENT) {
        cell_set_address(c, m->address);
    }
    for (uint32_t i = 0; i < c->world.plan.replicas; i++) {
        c->world.replicas[i]->finished = false;
        replica_boot_later(&c->world, c->world.replicas[i], 0);
    }
}

static void destroy(struct cell *c)
{
    stop(c);
    machine_of(c)->role = MACHINE_SPARE;
}

/* A cell that no other has ever confirmed would serve, so it must not come back. */
static void declare_lost(struct cell *c)
{
    world_trace(&c->world, WORLD_ITSELF, "lost", "%s", c->name);
    stop(c);
    machine_of(c)->role = MACHINE_DECLARED;
    machine_of(c)->stays_down = !lease_group_requires_standing(c->state);
}

static bool is_address_of_current(struct group *g, uint32_t address)
{
    for (const struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        if (machine_of(c)->role == MACHINE_CURRENT && machine_of(c)->address == address) {
            return true;
        }
    }
    return false;
}

/* Prefers spare machines, so that lost cells and drills stay around. */
static struct cell *take_machine(struct group *g, enum machine_role role)
{
    struct cell *found = NULL;
    const uint64_t first = draw_below(g, CELLS_MAX);
    for (uint32_t i = 0; i < CELLS_MAX; i++) {
        struct cell *c = &g->cells[(first + i) % CELLS_MAX];
        const enum machine_role own = machine_of(c)->role;
        const bool is_free = own != MACHINE_CURRENT && (own != role || role != MACHINE_DRILL);
        found = own == MACHINE_SPARE || (is_free && found == NULL) ? c : found;
    }
    destroy(found);
    return found;
}

/* `group_backup` is as in restore_from(). */
static void restore(struct group *g, const struct disk *backup, uint64_t group_backup,
                    uint32_t site, struct machine machine)
{
    struct cell *c = take_machine(g, machine.role);
    *machine_of(c) = machine;
    snprintf(c->name, sizeof c->name, "%s", site_names[site]);
    cell_set_address(c, machine.address);
    restore_from(c, backup, group_backup);
}

static struct machine current_at(uint32_t address)
{
    return (struct machine){.role = MACHINE_CURRENT, .address = address};
}

/* Returns an address that no current cell uses.  A lost cell or a drill often has it. */
static uint32_t free_address(struct group *g)
{
    uint32_t address;
    do {
        address = (uint32_t)draw_below(g, CELLS_MAX);
    } while (is_address_of_current(g, address));
    return address;
}

/* ------------------------------------------------------------------ faults */

static void on_restart(struct world *w, const struct event *event)
{
    struct cell *c = &group_of(w)->cells[event->a];
    if (c->id == event->b && machine_of(c)->role == MACHINE_CURRENT && !machine_of(c)->stays_down) {
        start(c);
    }
}

static uint64_t any_duration_us(struct group *g)
{
    return draw_below(g, OUTAGE_US_MAX >> draw_below(g, 6));
}

static void strike_declared(struct cell *c)
{
    struct group *g = c->group;
    if (is_running(c) && draw_percent(g, 40)) {
        stop(c);
    } else if (!is_running(c) && !machine_of(c)->stays_down && !g->disasters->holds_declared) {
        for (struct cell *to = g->cells; to < g->cells + CELLS_MAX; to++) {
            if (draw_percent(g, 30)) {
                relays_trouble(c, to, RELAY_CUT, any_duration_us(g));
            }
        }
        start(c);
    }
}

static void strike_current(struct cell *c)
{
    struct group *g = c->group;
    struct replica *r = c->world.replicas[draw_below(g, c->world.plan.replicas)];
    const uint64_t kind = draw_below(g, 10), for_us = any_duration_us(g) / 4;
    if (kind < 2) {
        stop(c);
        group_after(g, for_us, (struct event){.run = on_restart, .a = c->index, .b = c->id});
    } else if (kind < 4 && replica_is_up(r)) {
        replica_crash(&c->world, r, /* dark= */ false);
        replica_boot_later(&c->world, r, for_us);
    } else if (kind < 6) {
        relays_trouble(c, &g->cells[draw_below(g, CELLS_MAX)], RELAY_CUT, for_us);
    }
}

static void on_fault(struct world *w, const struct event *event)
{
    struct group *g = group_of(w);
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX && !g->repaired; c++) {
        if (machine_of(c)->role == MACHINE_DECLARED && draw_percent(g, 30)) {
            strike_declared(c);
        } else if (machine_of(c)->role == MACHINE_CURRENT && is_running(c) && draw_percent(g, 10)) {
            strike_current(c);
        }
    }
    group_after(g, draw_below(g, 2 * FAULT_EVERY_US), *event);
}

/* ---------------------------------------------------------------- commands */

void disasters_wait_begun(struct group *g)
{
    g->disasters->holds_declared = false;
}

static bool is_joining(const struct cell *joiner)
{
    const struct group *g = joiner->group;
    struct group_map next;
    for (const struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        if (machine_of(c)->role == MACHINE_CURRENT && lease_group_next_map(c->state, &next) &&
            group_cell_by_id(&next, joiner->id) != NULL) {
            return true;
        }
    }
    return false;
}

/* The group may have opened a map without the cell, but only in cells that are lost by now. */
static bool is_known_to_survivor(const struct cell *lost)
{
    const struct group *g = lost->group;
    for (const struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        if (machine_of(c)->role == MACHINE_CURRENT && c->report.membership == GROUP_MEMBER &&
            group_cell_by_id(lease_group_map(c->state), lost->id) != NULL) {
            return true;
        }
    }
    return false;
}

/* Unless the faults pause, the mover may die at any step.  Returns true if it has succeeded. */
static bool run_command(struct group *g, struct mover_goal goal)
{
    static const enum group_step steps[] = {GROUP_MARK, GROUP_SEAL, GROUP_SEAL, GROUP_OPEN,
                                            GROUP_OPEN, GROUP_GIVE};
    const bool dies = !g->repaired && draw_percent(g, 30);
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        /* The map of an old backup may lead the mover to any earlier cell. */
        if (machine_of(c)->role == MACHINE_DECLARED &&
            (disasters_is_member(c) || is_joining(c) || goal.no_survivor ||
             (g->repaired && is_known_to_survivor(c)))) {
            stop(c);
            g->disasters->holds_declared = true;
        }
    }
    goal.timeout_ms = 5000;
    goal.lost_ms = CLOSED_MS;
    movers_launch(g, &goal, steps[draw_below(g, sizeof steps / sizeof *steps)],
                  dies ? (uint32_t)draw_between(g, 1, 3) : 0);
    group_run_until(g, movers_running, COMMAND_WITHIN_S);
    g->disasters->holds_declared = false;
    return movers_failure(g) == NULL;
}

static struct group_cell describe(const struct cell *c)
{
    return (struct group_cell){
        .name = bytes_of_string(c->name), .id = c->id, .endpoints = bytes_of_string(c->endpoints)};
}

static struct mover_goal goal_about(enum mover_goal_kind kind, const struct cell *c,
                                    const struct cell *entry)
{
    const struct group_cell cell = describe(c);
    return (struct mover_goal){.kind = kind,
                               .entry = bytes_of_string(entry->endpoints),
                               .cell = cell.name,
                               .id = cell.id,
                               .endpoints = cell.endpoints};
}

/* Returns a member that is neither lost nor leaving, or NULL. */
static struct cell *any_survivor(struct group *g)
{
    const uint64_t first = draw_below(g, SITES);
    for (uint32_t i = 0; i < SITES; i++) {
        struct cell *c = current_of(g, (uint32_t)((first + i) % SITES));
        if (c != NULL && disasters_is_member(c) && c->report.membership == GROUP_MEMBER &&
            !lease_group_is_leaving(c->state)) {
            return c;
        }
    }
    return NULL;
}

/* Returns a set with a backup of the site, or a group backup if `site` is SITES; NULL if none. */
static const struct backup_set *any_backup(struct group *g, uint32_t site)
{
    const uint64_t first = draw_below(g, BACKUPS_MAX);
    for (uint32_t i = 0; i < BACKUPS_MAX; i++) {
        const struct backup_set *set = &g->disasters->backups[(first + i) % BACKUPS_MAX];
        if (site == SITES ? set->group_backup != 0 : set->of[site].applied_slot != 0) {
            return set;
        }
    }
    return NULL;
}

static const char *unquiet(struct group *g)
{
    uint32_t count = 0;
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        const struct group_report *r = &c->report;
        if (machine_of(c)->role != MACHINE_CURRENT || !disasters_is_member(c)) {
            continue;
        }
        if (r->seal != 0 || r->outgoing.phase != GROUP_IDLE || r->incoming.phase != GROUP_IDLE) {
            return "a change or a migration is unfinished";
        }
        count++;
    }
    return count < g->disasters->ids_count ? "the map lists a lost cell" : NULL;
}

static void back_up(struct group *g, struct backup_set *set)
{
    set->group_backup = unquiet(g) == NULL ? rng_next(&g->world.chance) | 1 : 0;
    for (uint32_t site = 0; site < SITES; site++) {
        const struct cell *c = current_of(g, site);
        disk_copy_free(&set->of[site]);
        if (c != NULL && disasters_is_member(c) && c->report.membership == GROUP_MEMBER) {
            restore_back_up(c, &set->of[site]);
        }
    }
}

/* -------------------------------------------------------------- procedures */

/* Names all cells of this role that await readmission, as `lockctl group add` takes them. */
static bool add_restored(struct group *g, enum machine_role role, const struct cell *entry,
                         struct mover_goal others)
{
    static struct group_cell restored[SITES];
    struct mover_goal goal = {.kind = MOVER_SHOW};
    for (const struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        if (machine_of(c)->role != role || c->report.membership != GROUP_RESTORED) {
            continue;
        }
        if (goal.kind != MOVER_ADD) {
            goal = goal_about(MOVER_ADD, c, entry != NULL ? entry : c);
        } else {
            restored[goal.restored_count++] = describe(c);
        }
    }
    if (goal.kind != MOVER_ADD) {
        return others.kind == MOVER_SHOW || run_command(g, others);
    }
    goal.restored_cells = restored;
    goal.lost_cells = others.lost_cells;
    goal.lost_count = others.lost_count;
    goal.no_survivor = others.no_survivor;
    return run_command(g, goal);
}

/* Gives up each site that a survivor's maps list, and that has no current cell. */
static bool try_recovery(struct group *g, const struct cell *survivor)
{
    static struct bytes lost[SITES];
    struct mover_goal goal = goal_about(MOVER_REBALANCE, survivor, survivor);
    goal.lost_cells = lost;
    for (uint32_t site = 0; site < SITES; site++) {
        if (current_of(g, site) == NULL) {
            goal.cell = lost[goal.lost_count++] = bytes_of_string(site_names[site]);
            goal.kind = MOVER_REMOVE;
            goal.lost = true;
        }
    }
    return add_restored(g, MACHINE_CURRENT, survivor, goal) ||
           (goal.lost && strstr(movers_failure(g), "has no cell") != NULL);
}

/* The old cells could confirm each other if all of them came back. */
static void restore_group(struct group *g)
{
    const struct backup_set *set = any_backup(g, SITES);
    const uint64_t group_backup = draw_percent(g, 60) ? set->group_backup : 0;
    struct cell *victim = unquiet(g) == NULL ? any_survivor(g) : NULL;
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        const enum machine_role role = machine_of(c)->role;
        if (c == victim || (victim == NULL && role != MACHINE_DRILL)) {
            declare_lost(c);
            machine_of(c)->stays_down = true;
        } else if (role == MACHINE_CURRENT) {
            declare_lost(c);
        }
    }
    for (uint32_t site = 0; site < SITES; site++) {
        if (set->of[site].applied_slot != 0) {
            restore(g, &set->of[site], group_backup, site, current_at(free_address(g)));
        }
    }
    g->disasters->restores_group = true;
    g->disasters->needs_no_survivor = group_backup == 0;
}

static void start_current(struct group *g)
{
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        if (machine_of(c)->role == MACHINE_CURRENT) {
            machine_of(c)->stays_down = false;
            start(c);
        }
    }
}

static void pause_faults(struct group *g, bool pauses)
{
    g->repaired = g->world.healed = pauses;
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        c->world.healed = pauses;
    }
    if (pauses) {
        start_current(g);
        group_run_for(g, 13 * WORLD_SECOND); /* Until late orders have arrived. */
    }
}

static bool has_cell_of_group_backup(const struct group *g)
{
    for (const struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        if (machine_of(c)->role == MACHINE_CURRENT && c->report.membership == GROUP_RESTORED &&
            group_map_detached(lease_group_map(c->state))) {
            return true;
        }
    }
    return false;
}

static bool attempt(struct group *g)
{
    const struct cell *survivor = any_survivor(g);
    /* A lost cell may have come back, and finished the removal of the last survivor. */
    if (survivor == NULL && !g->disasters->restores_group) {
        restore_group(g);
    }
    const struct mover_goal none_lost = {.kind = MOVER_SHOW,
                                         .no_survivor = g->disasters->needs_no_survivor};
    /* By mistake, the operator names no survivor, so the mover starts from a backup's map.  With a
     * group backup, that could be a valid restore of the whole group. */
    if (survivor != NULL && !g->repaired && !has_cell_of_group_backup(g) && draw_percent(g, 25)) {
        (void)add_restored(g, MACHINE_CURRENT, /* entry= */ NULL,
                           (struct mover_goal){.kind = MOVER_SHOW});
    }
    return survivor != NULL ? try_recovery(g, survivor)
                            : add_restored(g, MACHINE_CURRENT, /* entry= */ NULL, none_lost);
}

static void recover(struct group *g, uint32_t attempts)
{
    for (uint32_t i = 0; i < attempts; i++) {
        group_run_for(g, any_duration_us(g) / 2);
        if (attempt(g) && unquiet(g) == NULL) {
            g->disasters->restores_group = false;
            return;
        }
    }
    pause_faults(g, true);
    /* A master that finishes the previous attempt may be in the way once. */
    if (!attempt(g) && !attempt(g)) {
        world_fail(&g->world, "liveness", "without faults, a recovery fails: %s",
                   movers_failure(g));
    }
    group_run_until(g, unquiet, QUIET_WITHIN_S);
    g->disasters->restores_group = false;
    pause_faults(g, false);
}

static void restore_any(struct group *g, uint32_t site, uint32_t address)
{
    const struct backup_set *set = any_backup(g, site);
    if (set != NULL) {
        restore(g, &set->of[site], draw_percent(g, 30) ? set->group_backup : 0, site,
                current_at(address));
    }
}

/* Restores a backup of the lost cell, or recovers its last state as `lockd recover` does. */
static void replace(const struct cell *lost)
{
    struct group *g = lost->group;
    const uint32_t address = draw_percent(g, 40) ? machine_of(lost)->address : free_address(g);
    if (lost->report.membership != GROUP_MEMBER || draw_percent(g, 75)) {
        restore_any(g, site_of(lost), address);
        return;
    }
    struct disk last = {.applied_slot = 0};
    restore_back_up(lost, &last);
    restore(g, &last, /* group_backup= */ 0, site_of(lost), current_at(address));
    disk_copy_free(&last);
}

/* Finds a backup of a cell that the group has given up, and adds that cell again. */
static void add_again(struct group *g)
{
    const uint32_t site = (uint32_t)draw_below(g, SITES);
    if (current_of(g, site) == NULL) {
        restore_any(g, site, free_address(g));
        recover(g, ATTEMPTS_MAX);
    }
}

/* Loses some cells, and restores most of them.  May do that again before the group is repaired. */
static void lose_cells(struct group *g)
{
    for (bool again = true; again; again = draw_percent(g, 25)) {
        for (uint32_t site = 0; site < SITES; site++) {
            struct cell *c = current_of(g, site);
            if (c == NULL || !draw_percent(g, 35)) {
                continue;
            }
            const bool was_member = disasters_is_member(c);
            declare_lost(c);
            if (was_member && draw_percent(g, 70)) {
                replace(c);
            }
        }
        if (any_survivor(g) == NULL) {
            restore_group(g);
            break;
        }
        group_run_for(g, any_duration_us(g) / 2);
        (void)attempt(g);
    }
    recover(g, ATTEMPTS_MAX);
}

/* One cell of the drill gets the address of a member that is down for maintenance. */
static void drill(struct group *g)
{
    const struct backup_set *set = any_backup(g, SITES);
    struct cell *away = any_survivor(g);
    uint32_t taken = 0, address = machine_of(away)->address;
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        if (machine_of(c)->role == MACHINE_DRILL) {
            destroy(c);
        }
    }
    stop(away);
    machine_of(away)->stays_down = true;
    g->repaired = true;
    for (uint32_t site = 0; site < SITES; site++) {
        if (set->of[site].applied_slot != 0) {
            while ((taken >> address & 1) != 0) {
                address = free_address(g);
            }
            taken |= 1U << address;
            restore(g, &set->of[site], set->group_backup, site,
                    (struct machine){.role = MACHINE_DRILL, .address = address});
        }
    }
    (void)add_restored(g, MACHINE_DRILL, /* entry= */ NULL,
                       (struct mover_goal){.kind = MOVER_SHOW});
    group_run_for(g, 3 * SERVICE_MAP_READ_MS * WORLD_MS);
    g->repaired = false;
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        if (machine_of(c)->role == MACHINE_DRILL && c->report.membership == GROUP_RESTORED) {
            destroy(c); /* The next readmission would take it for one of the group's. */
        }
    }
    start_current(g);
}

/* Each change and each move raises the counters, faster than the line rises. */
static void change_group(struct group *g)
{
    static const enum mover_goal_kind kinds[] = {MOVER_PIN,  MOVER_PIN, MOVER_PIN,   MOVER_MOVE,
                                                 MOVER_MOVE, MOVER_ADD, MOVER_REMOVE};
    for (uint64_t left = draw_between(g, 1, 8); left > 0; left--) {
        const struct cell *entry = any_survivor(g);
        struct cell *c = current_of(g, (uint32_t)draw_below(g, SITES));
        if (entry == NULL || c == NULL) {
            continue;
        }
        const enum mover_goal_kind kind = kinds[draw_below(g, sizeof kinds / sizeof *kinds)];
        struct mover_goal goal = goal_about(disasters_is_member(c) ? kind : MOVER_ADD, c, entry);
        goal.name = bytes_of_string(top_names[draw_below(g, NAMES)]);
        (void)run_command(g, goal);
    }
}

/* All cells stop, and only one starts again.  It must wait until the operator confirms it. */
static void confirm_alone(struct group *g)
{
    uint8_t order[GROUP_MESSAGE_MAX - GROUP_PIECE_MAX];
    struct cell *alone = any_survivor(g);
    g->repaired = true;
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        if (machine_of(c)->role == MACHINE_CURRENT) {
            stop(c);
            machine_of(c)->stays_down = c != alone;
        }
    }
    start(alone);
    group_run_for(g, 8 * WORLD_SECOND);
    struct writer w = writer_over(order, sizeof order);
    group_order_encode(&(struct group_order){.step = GROUP_CONFIRM, .cell = alone->id}, &w);
    struct replica *master = replica_master(&alone->world);
    if (master != NULL) {
        const struct wire_request confirm =
            {.caller.client = SERVICE_STEWARD, /* It ignores tag 0. */
                                                .method = OP_GROUP_QUERY,
                                                .caller.principal = bytes_of_string(LEASE_ROOT),
                                                .content = bytes_of(order, w.size)};
        service_request(service_of(master), replica_now_ms(&alone->world, master), &confirm);
        replica_wake(&alone->world, master);
    }
    group_run_for(g, WORLD_SECOND);
    if (!disasters_serves(alone)) {
        world_fail(&alone->world, "liveness", "%s doesn't serve when confirmed", alone->name);
    }
    g->repaired = false;
    start_current(g);
}

static void run_procedure(struct group *g)
{
    const uint64_t kind = draw_below(g, 20);
    if (kind < 7) {
        change_group(g);
    }
    if (kind < 3 || (kind >= 7 && kind < 13)) {
        lose_cells(g);
    } else if (kind >= 13 && kind < 16) {
        restore_group(g);
        recover(g, ATTEMPTS_MAX);
    } else if (kind >= 16 && unquiet(g) == NULL) {
        (kind < 19 ? drill : confirm_alone)(g);
    }
    if (unquiet(g) == NULL && draw_percent(g, 50)) {
        add_again(g);
    }
    /* The first set stays, so that there is always a group backup. */
    if (draw_percent(g, 40)) {
        back_up(g, &g->disasters->backups[draw_between(g, 1, BACKUPS_MAX - 1)]);
    }
}

/* ------------------------------------------------------------------ phases */

static const char *member_not_serving(struct group *g)
{
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        if (machine_of(c)->role == MACHINE_CURRENT && disasters_is_member(c) && is_running(c) &&
            !disasters_serves(c)) {
            return "a member that runs doesn't serve";
        }
    }
    return NULL;
}

static void form_group(struct group *g)
{
    group_run_for(g, 2 * WORLD_SECOND);
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        *machine_of(c) = (struct machine){.role = MACHINE_CURRENT, .address = c->index};
        if (c->index >= SITES) {
            destroy(c);
        }
    }
    for (uint32_t i = 0; i < NAMES; i++) {
        char name[16];
        snprintf(name, sizeof name, "/ls/local/%s", top_names[i]);
        movers_send(g, &g->cells[0],
                    &(struct wire_request){.method = OP_NODE_PUT,
                                           .name = text_of_string(name),
                                           .has_content = true,
                                           .content = text_of_string("x"),
                                           .if_generation = LEASE_ANY,
                                           .if_instance = LEASE_ANY});
    }
    pause_faults(g, true);
    for (uint64_t i = 0, count = draw_between(g, 2, SITES); i < count; i++) {
        restore_back_up(&g->cells[i], &g->disasters->backups[1].of[i]); /* It has no map. */
        movers_run_goal(g, i == 0 ? MOVER_CREATE : MOVER_ADD, &g->cells[i]);
    }
    back_up(g, &g->disasters->backups[0]);
    pause_faults(g, false);
}

/* Restarts all members at once, and then leaves one alone, in which each replica restarts. */
static void conclude(struct group *g)
{
    recover(g, /* attempts= */ 0);
    pause_faults(g, true);
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        const struct machine *m = machine_of(c);
        if (m->role == MACHINE_CURRENT || (m->role == MACHINE_DECLARED && !m->stays_down)) {
            stop(c);
            start(c);
        }
    }
    group_run_until(g, member_not_serving, QUIET_WITHIN_S / 4);
    struct cell *last = any_survivor(g);
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        if (c != last) {
            stop(c);
        }
    }
    for (uint32_t i = 0; last->world.plan.replicas > 1 && i < last->world.plan.replicas; i++) {
        group_run_for(g, 4 * WORLD_SECOND);
        replica_crash(&last->world, last->world.replicas[i], /* dark= */ false);
        replica_boot_later(&last->world, last->world.replicas[i], 0);
    }
    group_run_for(g, (PAXOS_STANDING_MS + 1000) * WORLD_MS);
    group_run_until(g, member_not_serving, /* within_s= */ 0);
}

static void set(struct group *g, void *context)
{
    const uint32_t replicas = draw_percent(g, 70) ? 1 : CELL_REPLICAS_MAX;
    g->disasters = context;
    g->plan = (struct group_plan){.cells = CELLS_MAX,
                                  .delay_us_min = 100,
                                  .delay_us_max = draw_percent(g, 60) ? 2000 : 12000,
                                  .stewards = true,
                                  .measuring = true,
                                  .mover_faults = draw_percent(g, 60),
                                  .link_faults = true};
    cells_init(g);
    for (struct cell *c = g->cells; c < g->cells + CELLS_MAX; c++) {
        c->world.plan = (struct plan){.founders = replicas,
                                      .replicas = replicas,
                                      .delay_us_min = g->plan.delay_us_min,
                                      .delay_us_max = g->plan.delay_us_max,
                                      .sync_us_min = 100,
                                      .sync_us_max = 2000,
                                      .unchecked = true};
    }
}

static void live(struct group *g, void *context)
{
    struct disasters *d = context;
    disasters_watch(g);
    form_group(g);
    group_after(g, FAULT_EVERY_US, (struct event){.run = on_fault});
    for (uint32_t i = 0; i < PROCEDURES; i++) {
        run_procedure(g);
    }
    conclude(g);
    for (uint32_t i = 0; i < BACKUPS_MAX * SITES; i++) {
        disk_copy_free(&d->backups[i / SITES].of[i % SITES]);
    }
}

void disasters_run_seed(uint64_t seed, const struct run_options *options,
                        struct run_result *ret_result)
{
    static struct disasters disasters;
    const struct group_play play = {.set = set, .live = live, .context = &disasters};
    disasters = (struct disasters){.epoch = 0};
    group_play(seed, options->tracing, &play, ret_result);
}
