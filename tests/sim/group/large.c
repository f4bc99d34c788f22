/* SPDX-License-Identifier: Apache-2.0
 *
 * Moves of a large directory, which stall each replica that packs, checks, removes or unpacks it.
 *
 * In some runs the first top-level name is magnified.  A replica is then stopped after each entry
 * that has done such work, for a time that grows with the directory, and its replies arrive only
 * afterwards.  The stalls continue after the other faults have ended, so a move must finish in
 * spite of the elections that it causes itself.
 */
#include "paxos/base/min_max.h"
#include "tests/sim/group/magnify.h"
#include "tests/sim/group/users.h"

enum {
    SEEDS_PER_RUN = 6,
    FACTOR_MAX = 80000,
    /* The time for each node; a replica takes between half and one and a half times as long. */
    NODE_US = 8,
    CHECK_DIVISOR = 4, /* Checking a payload takes this much less. */
    /* A move stalls four times, and each replica may begin when the one before has ended. */
    STALLS_IN_A_ROW = 4 * CELL_REPLICAS_MAX,
    LINGERS_US = 1000000, /* The election after a stall. */
    LONG_PAUSE_MS = 600000,
    LEAST_PAUSE_MS = 5000, /* What the mover demands beside group_size_pause_ms(), rounded up. */
    CHOSEN_PERCENT = 50,
};

static struct bytes large_name(const struct group *g)
{
    return bytes_of_string(g->ledger->tops[0].name);
}

static bool has_directory(const struct cell *c)
{
    struct lease_stat stat;
    struct bytes content;
    return lease_get(c->state, large_name(c->group), &stat, &content) == LEASE_OK;
}

uint32_t large_draw_factor(const struct group *g)
{
    const uint64_t mixed = group_mix(~g->world.seed);
    const uint32_t shift = (uint32_t)(mixed >> 32) % 5;
    return g->plan.cell_faults && mixed % SEEDS_PER_RUN == 0 ? (uint32_t)FACTOR_MAX >> shift : 0;
}

void large_start(struct group *g)
{
    magnify(g->plan.magnification > 0 ? large_name(g) : bytes_of(NULL, 0), g->plan.magnification);
}

void large_state_replaced(struct cell *c)
{
    memset(c->stalls, 0, sizeof c->stalls);
    c->has_large = has_directory(c);
}

/* --------------------------------------------------------------- operators */

void large_allow(const struct group *g, struct mover_goal *goal)
{
    if (g->plan.magnification > 0) {
        goal->freeze_ms = LONG_PAUSE_MS;
    }
}

void large_vary(struct group *g, struct mover_goal *goal)
{
    if (g->plan.magnification == 0) {
        return;
    }
    if (goal->kind == MOVER_MOVE && draw_percent(g, CHOSEN_PERCENT)) {
        goal->name = large_name(g);
    }
    const uint64_t kind = draw_below(g, 10);
    if (kind < 1) {
        goal->freeze_ms = 0;
    } else if (kind < 5) {
        goal->freeze_ms = LEAST_PAUSE_MS + (uint32_t)group_size_pause_ms(g->large_size);
    }
}

void large_reported(struct group *g, const struct mover_goal *goal,
                    const struct group_report *report)
{
    const bool is_just_enough = goal->freeze_ms > 0 && goal->freeze_ms != LONG_PAUSE_MS;
    if (g->plan.magnification > 0 && report->verdict == GROUP_TOO_LARGE && is_just_enough) {
        users_enlarge(g, &g->ledger->tops[0]);
    }
}

/* ---------------------------------------------------------------- commands */

static void check_accepted(const struct applied *a)
{
    struct cell *c = a->cell;
    const uint64_t needed_ms = group_size_pause_ms(c->group->large_size);
    if (!group_is_word(a->command->principal, LEASE_ROOT) ||
        a->order->freeze.duration_ms < needed_ms) {
        world_fail(&c->world, "stall",
                   "%s packs a directory whose pause of %" PRIu64 " ms no operator has accepted",
                   c->name, needed_ms);
    }
}

static bool has_begun(const struct group *g, const struct group_migration *before,
                      const struct group_migration *now, enum group_phase phase)
{
    return before->phase != phase && now->phase == phase && bytes_equal(now->name, large_name(g));
}

static void check_cancelled(const struct applied *a)
{
    struct cell *c = a->cell;
    struct group *g = c->group;
    if (!c->must_stay_frozen || c->report.outgoing.phase == GROUP_PENDING) {
        return;
    }
    c->must_stay_frozen = false;
    g->large_cancelled += c->report.outgoing.phase == GROUP_IDLE;
    if (a->order != NULL && a->command->principal.size == 0) {
        world_fail(&c->world, "stall", "%s takes a mover that waits out a stall for dead", c->name);
    }
}

void large_applied(const struct applied *a)
{
    struct cell *c = a->cell;
    struct group *g = c->group;
    if (g->plan.magnification == 0) {
        return;
    }
    check_cancelled(a);
    const bool had = c->has_large;
    c->has_large = has_directory(c);
    if (c->has_large && c->report.membership != GROUP_RESTORED) {
        g->large_size = lease_group_measure(c->state, large_name(g));
    }
    if (a->order == NULL || g->large_size.bytes <= GROUP_MIGRATION_BYTES_MAX) {
        return;
    }
    const struct group_report *before = a->before, *now = &c->report;
    const bool packs = has_begun(g, &before->outgoing, &now->outgoing, GROUP_PENDING);
    const bool checks = has_begun(g, &before->incoming, &now->incoming, GROUP_COMMITTED);
    const bool removes = had && now->names_count < before->names_count && !c->has_large;
    const bool unpacks = !had && now->names_count > before->names_count && c->has_large;
    if (packs) {
        check_accepted(a);
        c->must_stay_frozen = g->rebalancing;
    }
    if ((packs || checks || removes || unpacks) && !g->settled) {
        /* Clients that give up their sessions in a stall cancel the attempt.  After the faults,
         * each attempt therefore stalls half as long, so that the move can finish. */
        const uint64_t for_us = g->large_size.nodes * NODE_US / (checks ? CHECK_DIVISOR : 1);
        c->stalls[c->stalls_count++ % CELL_STALLS] =
            (struct stall){.slot = a->at->slot, .for_us = for_us >> g->large_cancelled};
    }
    sometimes_if(a->order->step == GROUP_FREEZE && a->result->verdict == GROUP_NO_ROOM,
                 large_outgrown);
    sometimes_if(unpacks, large_moved);
    sometimes_if(unpacks && !group_is_word(a->command->principal, LEASE_ROOT), large_taken_over);
    sometimes_if(removes && a->order->step == GROUP_GIVE && c->packed_epoch != a->at->epoch,
                 large_outlives_master);
    c->packed_epoch = packs ? a->at->epoch : c->packed_epoch;
}

/* ---------------------------------------------------------------- replicas */

static void on_warning(void *context)
{
    struct cell_replica *r = context;
    r->warned = true;
}

void large_before_turn(struct cell_replica *own, struct replica *r)
{
    own->listening_life = replica_life(r);
    service_warn_of_stalls(r->service, on_warning, own);
}

static void stall(struct cell_replica *own, struct replica *r, uint64_t usual_us)
{
    struct cell *c = own->cell;
    struct group *g = c->group;
    /* The daemon has no watchdog and no HTTP port while it replays its log. */
    if (!own->warned && own->listening_life == replica_life(r)) {
        world_fail(&c->world, "stall", "replica %u of %s stalls without a warning", r->index + 1,
                   c->name);
    }
    const uint64_t for_us = usual_us / 2 + draw_below(g, usual_us);
    sometimes_if(r->status.serving && for_us > PLAN_LEASE_MS * WORLD_MS, large_stalls_master);
    sometimes_if(for_us > SESSION_MS_MAX * WORLD_MS, large_outlasts_leases);
    sometimes_if(own->stalled_life != replica_life(r) && own->stalled_until_us > g->world.now_us,
                 large_stall_crashed);
    if (r->state == REPLICA_UP) {
        own->stalled_until_us = g->world.now_us + for_us;
        own->stalled_life = replica_life(r);
        g->faults_until_us = max_of(g->faults_until_us, own->stalled_until_us + LINGERS_US);
        replica_pause(&c->world, r, for_us);
    }
}

void large_entry_applied(struct cell_replica *own, uint64_t slot)
{
    struct cell *c = own->cell;
    uint64_t usual_us = 0;
    for (const struct stall *s = c->stalls; s < c->stalls + CELL_STALLS; s++) {
        usual_us += s->slot == slot ? s->for_us : 0;
    }
    if (usual_us > 0 && !c->group->settled) {
        stall(own, c->world.replicas[own - c->replicas], usual_us);
    }
    own->warned = false;
}

uint64_t large_stall_left_us(const struct cell *c, const struct replica *r)
{
    const struct cell_replica *own = &c->replicas[r->index];
    return r->state == REPLICA_PAUSED && own->stalled_until_us > c->world.now_us
               ? own->stalled_until_us - c->world.now_us
               : 0;
}

uint32_t large_move_s(const struct group *g)
{
    /* After a recovery, the move first waits until its gap fits under the line. */
    const uint32_t line_s = g->plan.magnification > 0 && g->losses > 0
                                ? GROUP_LARGE_REVISION_GAP / GROUP_LINE_PER_SECOND
                                : 0;
    return line_s + (uint32_t)(STALLS_IN_A_ROW * g->large_size.nodes * NODE_US / WORLD_SECOND);
}

const char *large_stalling(struct group *g)
{
    return g->plan.magnification > 0 && g->faults_until_us > g->world.now_us
               ? "a replica still stalls"
               : NULL;
}
