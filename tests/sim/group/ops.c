/* SPDX-License-Identifier: Apache-2.0
 *
 * The record of each call.  The content that a call writes begins with its id, so the ledger
 * can tell which call a change belongs to.
 */
#include "tests/sim/group/txns.h"

enum {
    SHORT_MS_MAX = 1500,
    TIMEOUT_MS_MIN = 8000,
    TIMEOUT_MS_MAX = 15000,
    WRITE_MS_MAX = 1000,
    CONTENDED_MS_MAX = 5000,
    LATE_MS = ENGINE_CANCEL_TIMEOUT_MS + ENGINE_TRY_TIMEOUT_MS,
};

struct op *op_new(struct user *u, struct seat *seat, const char *what, struct node *n)
{
    struct group *g = u->group;
    struct users *all = g->users;
    struct op *op = sim_allocate(sizeof *op);
    const bool hurried = !g->settled && draw_percent(g, 15);
    *op = (struct op){.id = ++all->ops_count,
                      .user = u,
                      .seat = seat,
                      .first_op = seat == NULL ? 0 : seat->first_op,
                      .what = what,
                      .node = n,
                      .begun_us = g->world.now_us,
                      .timeout_ms =
                          (int)(hurried ? draw_between(g, 1, SHORT_MS_MAX)
                                        : draw_between(g, TIMEOUT_MS_MIN, TIMEOUT_MS_MAX)),
                      .settled = g->settled && (seat == NULL || seat->settled),
                      .if_generation = LEASE_ANY,
                      .if_instance = LEASE_ANY};
    snprintf(op->content, sizeof op->content, "w%" PRIu64 ".", op->id);
    op->contends = g->world.now_us < all->storm_until_us;
    for (uint32_t i = 0; i < g->plan.users; i++) {
        op->contends |= all->all[i].open_txns > 0;
    }
    all->ops = sim_resize(all->ops, all->ops_count * sizeof(struct op *));
    all->ops[op->id - 1] = op;
    return op;
}

bool op_begun(struct op *op, enum lockd_rc rc)
{
    struct user *u = op->user;
    world_trace(&u->group->world, WORLD_CLIENT + u->index, "call",
                "%" PRIu64 " %s %s, %d ms%s%s", op->id, op->what,
                op->node == NULL ? "" : op->node->path, op->timeout_ms,
                rc == LOCKD_OK ? "" : ": ", rc == LOCKD_OK ? "" : lockd_strerror(rc));
    op->over = rc != LOCKD_OK;
    op->rc = rc;
    u->open_ops += rc == LOCKD_OK;
    return rc == LOCKD_OK;
}

void op_fail(const struct op *op, const char *check, const char *what)
{
    world_fail(&op->user->group->world, check, "call %" PRIu64 " of client %u (%s %s: %s) %s",
               op->id, op->user->index, op->what, op->node == NULL ? "" : op->node->path,
               op->over ? lockd_strerror(op->rc) : "under way", what);
}

static bool has_failed(const struct op *op)
{
    return op->over && op->rc != LOCKD_OK && op->rc != LOCKD_E_UNKNOWN && !op->may_linger;
}

static void check_conditions(const struct op *op, const struct node *n)
{
    const struct lease_stat *old = &node_now(n)->stat;
    if (n == op->node && op->if_generation != LEASE_ANY &&
        old->content_generation != op->if_generation) {
        op_fail(op, "condition", "overwrites a different generation");
    }
    if (op->if_instance != LEASE_ANY && old->instance != op->if_instance) {
        op_fail(op, "condition", "writes a different instance");
    }
    if (op->guard != NULL && !node_was_held(op->guard, op->token, WORLD_NEVER)) {
        op_fail(op, "condition", "writes although its lock isn't held");
    }
}

struct op *op_of_content(struct group *g, struct bytes content)
{
    struct bytes rest = bytes_of(content.data + 1, content.size - 1);
    uint64_t id = 0;
    const bool valid = group_parse_number(group_cut(&rest, '.'), 10, &id);
    return valid && id >= 1 && id <= g->users->ops_count ? g->users->ops[id - 1] : NULL;
}

void op_committed(struct op *op, uint32_t tops)
{
    if (++op->effects > op->writes) {
        op_fail(op, "once", "takes effect twice");
    }
    if (has_failed(op)) {
        op_fail(op, "once", "takes effect after it has failed");
    }
    /* A campaign writes when its lock is granted, which isn't in the order of calls. */
    if (op->seat == NULL || op->seat->first_op != op->first_op ||
        (op->hold != NULL && op->txn == NULL)) {
        return;
    }
    for (; tops != 0; tops &= tops - 1) {
        uint64_t *last = &op->seat->last_effect[__builtin_ctz(tops)];
        op->overtaken |= *last > op->id;
        *last = *last > op->id ? *last : op->id;
    }
}

void op_took_effect(struct cell *c, struct bytes content, const struct node *n)
{
    struct group *g = c->group;
    struct op *op = op_of_content(g, content);
    if (op == NULL) {
        world_fail(&g->world, "once", "`%s' gets content that no call has written", n->path);
        return;
    }
    op_committed(op, ledger_top_bit(g, n));
    check_conditions(op, n);
}

static void check_outcome(const struct op *op)
{
    const struct user *u = op->user;
    const enum lockd_rc rc = op->rc;
    /* A reply that can't be parsed for lack of memory counts as malformed. */
    const bool starved = rc == LOCKD_E_PROTOCOL || rc == LOCKD_E_NO_MEMORY;
    if ((starved && u->group->plan.starve_ppm == 0) || rc == LOCKD_E_INVALID ||
        (rc == LOCKD_E_DENIED && op->txn == NULL) || rc == LOCKD_E_WRONG_KIND ||
        (rc == LOCKD_E_BAD_NAME && !op->may_be_bad && u->group->losses == 0)) {
        op_fail(op, "calls", "has an outcome that isn't possible");
    }
    const bool ends_session =
        op->seat != NULL && (op->seat->first_op != op->first_op || op->seat->closing);
    if (op->settled && !ends_session && op->timeout_ms >= TIMEOUT_MS_MIN &&
        (rc == LOCKD_E_UNKNOWN || rc == LOCKD_E_UNAVAILABLE || rc == LOCKD_E_EXPIRED ||
         rc == LOCKD_E_TOO_OLD)) {
        op_fail(op, "healthy", "fails without any fault");
    }
    const uint64_t took_ms = (u->group->world.now_us - op->begun_us) / WORLD_MS;
    if (op->settled && op->writes > 0 && op->hold == NULL &&
        took_ms >= (op->contends ? CONTENDED_MS_MAX : WRITE_MS_MAX)) {
        op_fail(op, "pause", "takes too long without any fault");
    }
    if (op->timeout_ms >= 0 && u->stopped_until_us < op->begun_us &&
        took_ms - took_ms / 100 > (uint64_t)op->timeout_ms + LATE_MS) {
        op_fail(op, "calls", "ends long after its deadline");
    }
}

void op_done(void *context, const struct lockd_answer *answer)
{
    struct op *op = context;
    struct user *u = op->user;
    struct users *all = u->group->users;
    world_trace(&u->group->world, WORLD_CLIENT + u->index, "done", "%" PRIu64 " %s %s: %s  %s",
                op->id, op->what, op->node == NULL ? "" : op->node->path,
                lockd_strerror(answer->rc), answer->detail);
    if (op->over) {
        op_fail(op, "calls", "ends twice");
    }
    op->over = true;
    op->rc = answer->rc;
    op->ended_us = u->group->world.now_us;
    u->open_ops--;
    all->unknown += op->rc == LOCKD_E_UNKNOWN;
    all->failed += op->rc == LOCKD_E_UNAVAILABLE;
    all->answered += op->rc != LOCKD_E_UNKNOWN && op->rc != LOCKD_E_UNAVAILABLE;
    world_mix(&u->group->world, op->id << 8 | op->rc);
    check_outcome(op);
    u->predates_group &= !(op->rc == LOCKD_OK && op->txn != NULL && op->txn->in_group);
    if (op->ended != NULL) {
        op->ended(op, answer);
    }
    if (has_failed(op) && op->effects > 0) {
        op_fail(op, "once", "has taken effect");
    }
    if (op->rc == LOCKD_OK && op->effects != op->writes) {
        op_fail(op, "once", "has not taken effect as reported");
    }
    if (op->rc == LOCKD_OK && op->overtaken && !op->unordered && !stalls_is_awaited(op)) {
        op_fail(op, "order", "took effect after a later write of its session");
    }
}

void ops_killed(struct user *u)
{
    const struct users *all = u->group->users;
    for (uint64_t i = 0; i < all->ops_count; i++) {
        struct op *op = all->ops[i];
        if (op->user == u && !op->over) {
            op->over = true;
            op->rc = LOCKD_E_UNKNOWN;
        }
    }
}

const char *ops_open(struct group *g)
{
    static char text[128];
    for (const struct user *u = g->users->all; u < g->users->all + g->plan.users; u++) {
        for (uint64_t i = g->users->ops_count; u->open_ops > 0 && i > 0; i--) {
            const struct op *op = g->users->ops[i - 1];
            if (!op->over) {
                snprintf(text, sizeof text, "call %" PRIu64 " of client %u (%s) has not ended",
                         op->id, op->user->index, op->what);
                return text;
            }
        }
    }
    return NULL;
}
