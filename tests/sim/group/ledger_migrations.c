/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows each top-level name from cell to cell, and through the loss of a cell.
 */
#include "tests/sim/group/ledger.h"
#include "tests/sim/group/txns.h"

enum {
    PAUSE_US_MAX = 1000000,
    /* A master may apply a command this much later than the ledger, and its clock may be slow. */
    LATE_US_MAX = 150000,
};

static bool has(const struct cell *c, const struct top *t)
{
    struct lease_stat stat;
    struct bytes content;
    return lease_get(c->state, bytes_of_string(t->name), &stat, &content) == LEASE_OK;
}

/* Returns whether the cell serves the top-level name.  Until the group is created, the first
 * cell serves all names, and the other cells get no requests. */
static bool serves(const struct cell *c, const struct top *t)
{
    if (c->fate != CELL_ALIVE || (c->report.membership == GROUP_ALONE && c->index != 0)) {
        return false;
    }
    return !lease_in_group(c->state) ||
           lease_group_placement(c->state, bytes_of_string(t->name)).rc == LEASE_OK;
}

static void check_one_owner(struct cell *c, const struct top *t)
{
    struct group *g = c->group;
    for (const struct cell *other = g->cells; other < g->cells + g->plan.cells; other++) {
        if (other != c && serves(other, t)) {
            world_fail(&g->world, "owner", "%s and %s both serve `%s'", c->name, other->name,
                       t->name);
        }
    }
}

/* ----------------------------------------------------------------- migrations */

static void count_arrival(struct cell *c, struct top *t)
{
    sometimes(name_moved);
    sometimes_if((t->had >> c->index & 1) != 0, name_returns);
    t->moved_us = c->world.now_us;
    for (uint32_t i = 0; i < t->nodes_count; i++) {
        struct node *n = t->nodes[i];
        sometimes_if(node_now(n)->stat.ephemeral, ephemeral_moved);
        sometimes_if(node_now(n)->stat.ephemeral && node_now(n)->stat.kind == LEASE_DIRECTORY,
                     implicit_moved);
        sometimes_if(node_now(n)->ttl_ms != 0, timer_moved);
        sometimes_if(n->quota_nodes != 0, quota_moved);
        sometimes_if(n->waiters > 0, waiter_moved);
        for (uint32_t j = n->holdings_over; j < n->holdings_count; j++) {
            struct holding *h = &n->holdings[j];
            h->moves += h->until_us == WORLD_NEVER;
            sometimes_if(h->moves == 1, holder_moved);
            sometimes_if(h->moves == 2, holder_moved_twice);
            sometimes_if(h->closed_until_us > c->world.now_us, delay_moved);
        }
    }
}

static void check_left(struct cell *c, const struct node *n, uint64_t left_ms, uint64_t end_us)
{
    const struct group_plan *plan = &c->group->plan;
    const uint64_t now_us = c->world.now_us;
    const uint64_t due_us = (end_us > now_us ? end_us - now_us : 0) + LATE_US_MAX;
    if (!plan->cell_faults && plan->losses == 0 && left_ms * WORLD_MS > due_us) {
        world_fail(&c->world, "late", "`%s' arrives with %" PRIu64 " ms left, not %" PRIu64,
                   n->path, left_ms, due_us / WORLD_MS);
    }
}

static void check_timer(struct cell *c, struct node *n, uint64_t key, uint64_t pause_us)
{
    struct version *v = &n->versions[n->versions_count - 1];
    v->paused_us += pause_us;
    uint32_t count;
    const struct lease_timer *timer = lease_timers_changed(c->state, &count);
    for (; count > 0; count--, timer++) {
        if (timer->instance == key) {
            check_left(c, n, timer->left_ms, v->at_us + v->ttl_ms * WORLD_MS + v->paused_us);
        }
    }
}

/* Call before the ledger learns of holders that have failed during the migration. */
static void check_delays(struct cell *c, struct node *n, uint64_t key, uint64_t pause_us)
{
    uint64_t end_us = 0;
    for (struct holding *h = n->holdings; h < n->holdings + n->holdings_count; h++) {
        const bool lasts = h->until_us == WORLD_NEVER;
        h->paused_us += lasts ? 0 : pause_us;
        const uint64_t own_end_us =
            (lasts ? c->world.now_us : h->until_us) + h->delay_ms * WORLD_MS + h->paused_us;
        end_us = own_end_us > end_us ? own_end_us : end_us;
    }
    uint32_t count;
    const struct lease_delay *delay = lease_delays_begun(c->state, &count);
    for (; count > 0; count--, delay++) {
        if (delay->instance == key) {
            check_left(c, n, delay->delay_ms, end_us);
        }
    }
}

/* Checks the times with which the keeper of the name's new cell begins. */
static void check_countdowns(struct cell *c, const struct top *t)
{
    const uint64_t pause_us = c->world.now_us - t->paused_us;
    for (uint32_t i = 0; i < t->nodes_count; i++) {
        struct node *n = t->nodes[i];
        struct lease_stat stat;
        struct lease_origin origin;
        if (lease_get_stat(c->state, bytes_of_string(n->path), &stat, &origin) == LEASE_OK) {
            check_timer(c, n, origin.node_key, pause_us);
            check_delays(c, n, origin.node_key, pause_us);
        }
    }
}

static void count_order(const struct applied *a)
{
    const struct group_report *before = a->before, *now = &a->cell->report;
    const struct group_order *order = a->order;
    const bool by_mover = group_is_word(a->command->principal, LEASE_ROOT);
    const bool thawed =
        before->outgoing.phase == GROUP_PENDING && now->outgoing.phase == GROUP_IDLE;
    const bool emptied =
        before->incoming.phase == GROUP_COMMITTED && now->incoming.phase == GROUP_IDLE;
    sometimes_if(a->result->rc == LEASE_PAUSED, write_paused);
    sometimes_if(a->result->rc == LEASE_MOVED, write_redirected);
    sometimes_if(thawed && order == NULL, thaw_by_change);
    if (order == NULL) {
        return;
    }
    sometimes_if(a->result->verdict == GROUP_OUTDATED, order_outdated);
    sometimes_if(thawed && order->step == GROUP_THAW && !by_mover, thaw_by_master);
    sometimes_if(thawed && order->step == GROUP_THAW && by_mover, thaw_by_mover);
    sometimes_if(emptied && order->step == GROUP_DROP, full_migration_dropped);
    sometimes_if(emptied && order->step == GROUP_TAKE && !by_mover, ticket_by_client);
    sometimes_if(now->outgoing.pieces > 1, migration_in_pieces);
    sometimes_if(before->seal != 0 && now->seal != 0 && now->seal != before->seal, seal_voided);
    sometimes_if(order->step == GROUP_ASSIGN && now->names_count < before->names_count,
                 stale_copy_deleted);
    if (now->epoch != before->epoch && now->epoch != 0) {
        const bool joins = now->membership == GROUP_MEMBER;
        sometimes_if(before->membership == GROUP_ALONE && now->names_count > 0,
                     group_made_in_place);
        sometimes_if(before->membership == GROUP_MEMBER && !joins, cell_removed);
        sometimes_if(before->membership == GROUP_FORMER && joins, cell_rejoins);
        sometimes_if(before->membership == GROUP_RESTORED && joins, cell_readmitted);
        sometimes_if(now->names_count > before->names_count, migration_adopted);
        sometimes_if(joins && a->cell->index != 0 &&
                         lease_group_map(a->cell->state)->cells[0].id == a->cell->id,
                     root_changes);
    }
}

static void check_pause(const struct cell *c, struct top *t)
{
    struct group *g = c->group;
    const uint64_t now_us = g->world.now_us;
    if (c->report.outgoing.phase == GROUP_PENDING &&
        group_is_word(c->report.outgoing.name, t->name)) {
        t->paused_us = t->paused_us == 0 ? now_us : t->paused_us;
        return;
    }
    if (t->paused_us != 0 && g->settled && now_us - t->paused_us >= PAUSE_US_MAX) {
        world_fail(&g->world, "pause", "`%s' was paused for %" PRIu64 " ms", t->name,
                   (now_us - t->paused_us) / WORLD_MS);
    }
    t->paused_us = 0;
}

/* Updates the ledger for a top-level name that the command's cell serves. */
static void follow(const struct applied *a, struct top *t)
{
    struct cell *c = a->cell;
    const bool opens = a->order != NULL && a->order->step == GROUP_OPEN;
    const bool returns = opens && t->may_return && !node_now(t->nodes[0])->exists && has(c, t);
    /* A migration's payload is the name's newest state, whichever cell is lost, so taking it is
     * no restore. */
    const bool taken = a->order != NULL && a->order->step == GROUP_TAKE;
    const bool restored = (t->in_doubt && !taken) || returns;
    if (t->in_doubt && t->must_return && !has(c, t) && node_now(t->nodes[0])->exists &&
        !node_now(t->nodes[0])->stat.ephemeral && node_now(t->nodes[0])->ttl_ms == 0) {
        world_fail(&c->world, "restore", "%s serves `%s' as missing, but a copy has survived",
                   c->name, t->name);
    }
    if (t->cell != c->index && !restored && node_now(t->nodes[0])->exists) {
        count_arrival(c, t);
        check_countdowns(c, t);
    }
    t->lost_us = restored ? c->world.now_us : t->lost_us;
    t->in_doubt = t->must_return = false;
    t->cell = c->index;
    t->had |= has(c, t) ? 1U << c->index : 0;
    check_pause(c, t);
    ledger_compare(a, t, restored);
}

static bool is_migration_of(const struct group_migration *move, const struct top *t)
{
    return move->phase == GROUP_COMMITTED && group_is_word(move->name, t->name);
}

static bool has_copy(const struct group *g, const struct top *t)
{
    bool found = false;
    for (const struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        found |=
            c->fate == CELL_ALIVE && (has(c, t) || is_migration_of(&c->report.outgoing, t) ||
                                      is_migration_of(&c->report.incoming, t));
    }
    return found;
}

static bool is_given_to_lost(const struct applied *a, const struct top *t)
{
    const struct group *g = a->cell->group;
    const struct group_migration *move = &a->cell->report.outgoing;
    bool lost = a->before->outgoing.phase == GROUP_PENDING && is_migration_of(move, t);
    for (const struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        lost = lost && (c->fate != CELL_ALIVE || c->id != move->peer);
    }
    return lost;
}

void ledger_applied(const struct applied *a)
{
    struct cell *c = a->cell;
    struct group *g = c->group;
    const struct bytes named = a->command->type == LEASE_CMD_TWOPHASE_START
                                   ? bytes_of("", 0)
                                   : group_top(a->command->path);
    /* A seal ends the reservations of a lost coordinator, which may have kept an expired file
     * from being deleted. */
    const bool may_delete = a->order == NULL || a->order->step == GROUP_SEAL;
    count_order(a);
    shares_applied(a);
    for (struct top *t = g->ledger->tops; t < g->ledger->tops + TOPS; t++) {
        if (named.size > 0 && !group_is_word(named, t->name) && t->paused_us == 0) {
            continue;
        }
        /* The surviving copy may be gone: it can expire, or be dropped by an order that was in
         * flight when the cell was lost. */
        if (t->must_return &&
            (a->order == NULL || a->order->step == GROUP_ACK || a->order->step == GROUP_DROP)) {
            t->must_return = has_copy(g, t);
        }
        if (serves(c, t)) {
            check_one_owner(c, t);
            follow(a, t);
        } else if (has(c, t) && c->report.membership != GROUP_RESTORED) {
            world_fail(&g->world, "owner", "%s has `%s', but doesn't serve it", c->name,
                       t->name);
        } else if (is_given_to_lost(a, t)) {
            t->in_doubt = t->must_return = t->may_return = true;
        } else if (t->cell == c->index && !t->in_doubt && may_delete &&
                   node_now(t->nodes[0])->exists && t->paused_us == 0 && !has(c, t)) {
            /* The name was deleted in a sealed cell, which then stopped serving it. */
            ledger_compare(a, t, /* restored= */ false);
        }
    }
    holds_check(g);
    copies_check(g);
}

/* ------------------------------------------------------------------ losses */

void ledger_cell_lost(struct cell *c)
{
    struct group *g = c->group;
    shares_cell_lost(c);
    for (struct top *t = g->ledger->tops; t < g->ledger->tops + TOPS; t++) {
        bool served = false, in_migration = false;
        for (const struct cell *other = g->cells; other < g->cells + g->plan.cells; other++) {
            const struct group_report *r = &other->report;
            served |= serves(other, t);
            in_migration |= other->fate == CELL_ALIVE &&
                            ((is_migration_of(&r->outgoing, t) && r->outgoing.peer == c->id) ||
                             (is_migration_of(&r->incoming, t) && r->incoming.peer == c->id));
        }
        t->may_return |= in_migration;
        if (!served && (t->cell == c->index || in_migration)) {
            t->in_doubt = true;
            t->must_return = in_migration;
        }
    }
}

void ledger_cell_restored(struct cell *c)
{
    shares_cell_restored(c);
    for (struct top *t = c->group->ledger->tops; t < c->group->ledger->tops + TOPS; t++) {
        t->may_return |= has(c, t) || is_migration_of(&c->report.outgoing, t) ||
                         is_migration_of(&c->report.incoming, t);
        t->must_return |= t->in_doubt && has(c, t);
    }
}

/* ---------------------------------------------- the check at the end of a run */

const char *ledger_find_misplaced(struct group *g)
{
    static char text[128];
    const struct group_map *map = cells_map(g);
    for (const struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        const struct group_report *r = &c->report;
        if (group_cell_by_name(map, bytes_of_string(c->name)) != NULL &&
            (c->fate != CELL_ALIVE || r->epoch != map->epoch || r->seal != 0 ||
             r->outgoing.phase != GROUP_IDLE || r->incoming.phase != GROUP_IDLE)) {
            snprintf(text, sizeof text, "%s has an old map, a seal or a migration", c->name);
            return text;
        }
    }
    for (const struct top *t = g->ledger->tops; t < g->ledger->tops + TOPS; t++) {
        const struct cell *c = &g->cells[t->cell];
        if (!serves(c, t) ||
            (has(c, t) && group_default_cell(map, bytes_of_string(t->name))->id != c->id)) {
            snprintf(text, sizeof text, "`%s' is not served, or not by its default cell",
                     t->name);
            return text;
        }
    }
    return NULL;
}
