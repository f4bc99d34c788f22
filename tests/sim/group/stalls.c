/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that a call that waits for a reservation doesn't hold up the other threads of its session.
 *
 * In some sessions every call counts as awaited by a thread of its own.  A write or release of such
 * a session must end soon once nothing obstructs the call itself.  The check runs only in plans
 * where clients and cells stay up, so that reservations last only because links are cut.
 */
#include "lease/twophase/twophase.h"
#include "tests/sim/group/txns.h"

enum {
    POLL_US = 100000,
    /* A cross-cell transaction waits this long for its votes before it stalls. */
    VOTES_US = 2000000,
    RETRIES_US = 1500000,
    /* A reservation of a lock's own name delays its release until the voting is over. */
    VOTING_US = 3000000,
    RECENT_OPS = 400,
    THREADS_ONE_IN = 2,
    INTERRUPTED_ONE_IN = 4,
};

/* The other sessions pipeline their calls. */
static bool has_threads(uint64_t first_op)
{
    return first_op != 0 && first_op % THREADS_ONE_IN == 0;
}

/* The wait for some writes is interrupted at once.  No later call may overtake those. */
bool stalls_is_awaited(const struct op *op)
{
    return has_threads(op->first_op) && (op->hold != NULL || op->id % INTERRUPTED_ONE_IN != 0);
}

static bool is_awaited(void *context)
{
    struct op *op = context;
    op->settled = op->settled && stalls_is_awaited(op); /* It may fail without any fault. */
    return stalls_is_awaited(op);
}

lockd_is_awaited *stalls_option(const struct seat *seat)
{
    return has_threads(seat->first_op) ? is_awaited : NULL;
}

static bool is_reserved(const struct lease_state *state, const struct node *n)
{
    /* A write below a missing directory counts as a write of that directory. */
    const char *slash = strrchr(n->path, '/');
    const bool is_nested = slash != NULL && slash != strchr(n->path, '/');
    const bool may_lack_top = slash != NULL && !node_now(n->top->nodes[0])->exists;
    const size_t size = may_lack_top ? strlen(n->top->name)
                        : is_nested  ? (size_t)(slash - n->path)
                                     : strlen(n->path);
    return lease_reserved_near(state, bytes_of(n->path, size));
}

static bool is_obstructed(const struct group *g, const struct op *op)
{
    const struct lease_state *state = g->cells[op->node->top->cell].state;
    const uint64_t now_us = g->world.now_us;
    const bool waits =
        strcmp(op->what, "release") == 0
            ? shares_reserve_since(g, op->node, now_us > VOTING_US ? now_us - VOTING_US : 0)
            : is_reserved(state, op->node);
    bool found = op->node->top->paused_us != 0 || waits ||
                 (op->guard != NULL && is_reserved(state, op->guard));
    for (const struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        found |= c->report.seal != 0;
    }
    return found;
}

/* Returns how long a call may take while its name is available.  The cross-cell transactions ahead
 * of it may be queued behind each other, and then wait for their votes in turn. */
static uint64_t allowed_us(const struct users *all, const struct op *op)
{
    uint64_t ahead = 0;
    for (uint64_t id = op->first_op; id < op->id; id++) {
        const struct op *earlier = all->ops[id - 1];
        ahead += earlier->first_op == op->first_op && earlier->txn != NULL &&
                 __builtin_popcount(earlier->txn->tops) > 1 &&
                 (!earlier->over || earlier->ended_us > op->unobstructed_us);
    }
    return RETRIES_US + VOTES_US * (ahead > 1 ? ahead : 1);
}

static void on_poll(struct world *w, const struct event *event)
{
    const struct group *g = group_of(w);
    const struct users *all = g->users;
    for (uint64_t i = all->ops_count; i > 0 && i + RECENT_OPS > all->ops_count; i--) {
        struct op *op = all->ops[i - 1];
        if (op->over || op->seat == NULL || !has_threads(op->first_op) ||
            (strcmp(op->what, "put") != 0 && strcmp(op->what, "release") != 0)) {
            continue;
        }
        if (op->unobstructed_us == 0 || is_obstructed(g, op)) {
            op->unobstructed_us = w->now_us;
        } else if (w->now_us - op->unobstructed_us > allowed_us(all, op)) {
            op_fail(op, "pause", "is held up although its own name is available");
        }
    }
    world_at(w, w->now_us + POLL_US, *event);
}

void stalls_start(struct group *g)
{
    const struct group_plan *plan = &g->plan;
    if (plan->link_faults && !plan->user_faults && !plan->cell_faults && plan->losses == 0) {
        group_after(g, POLL_US, (struct event){.run = on_poll});
    }
}
