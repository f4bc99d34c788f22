/* SPDX-License-Identifier: Apache-2.0
 *
 * order.c -- executes the log command LEASE_CMD_GROUP: decodes the order in it, and calls the
 * function for the order's step.  An order is a request from the mover, the program that changes a
 * group's shard map and migrates directories between cells.
 *
 * The command's result code is always LEASE_OK; success or refusal is in the result's verdict.
 * Like every command, an order makes all its checks before it changes the state.
 */
#include "lease/group/internal.h"
#include "lease/state/history.h"
#include "paxos/base/pure.h"

static const struct {
    group_execute *execute;
    /* Whether clients' caches must be invalidated before the step executes.  The handover of a
     * directory (GROUP_GIVE) doesn't need that, because clients haven't been allowed to cache the
     * directory since its writes were paused. */
    bool drops_caches;
} steps[GROUP_STEP_LAST + 1] = {
    [GROUP_SEAL] = {order_seal, true},          [GROUP_ASSIGN] = {order_assign, true},
    [GROUP_OPEN] = {order_open, true},          [GROUP_ANNOUNCE] = {order_announce, false},
    [GROUP_WITHDRAW] = {order_withdraw, false}, [GROUP_FREEZE] = {order_freeze, true},
    [GROUP_EXPECT] = {order_expect, false},     [GROUP_PIECE] = {order_piece, false},
    [GROUP_FULL] = {order_full, false},         [GROUP_GIVE] = {order_give, false},
    [GROUP_TAKE] = {order_take, false},         [GROUP_ACK] = {order_ack, false},
    [GROUP_THAW] = {order_thaw, false},         [GROUP_DROP] = {order_drop, false},
    [GROUP_GIVE_UP] = {order_give_up, true},    [GROUP_COPY_ACLS] = {order_copy_acls, false},
    [GROUP_MARK] = {order_mark, false},
    [GROUP_REQUIRE_STANDING] = {order_require_standing, false},
};

static enum group_verdict execute(struct lease_state *l, const struct lease_at *at,
                                  const struct lease_command *c)
{
    struct group_order order;
    if (!group_order_decode(c->order, &order) || steps[order.step].execute == NULL ||
        (order.step >= GROUP_MARK && l->version < LEASE_VERSION_STEPS)) {
        return GROUP_MALFORMED;
    }
    /* Refuse an order that is addressed to a different cell; `c->group.cell` is this cell's id.  A
     * cell restored from a backup has a new id, and must not execute what was meant for the
     * original cell. */
    if (order.cell != c->group.cell || order.cell == 0) {
        return GROUP_OTHER_CELL;
    }
    if (l->group == NULL && order.step != GROUP_SEAL) {
        return GROUP_NO_MEMBER;
    }
    if (lease_group_is_given_up(l)) {
        return GROUP_NO_MEMBER;
    }
    return steps[order.step].execute(l, at, &order);
}

enum lease_rc machine_group(struct lease_state *l, const struct lease_at *at,
                            const struct lease_command *c, struct session *session,
                            struct lease_result *ret_result)
{
    (void)session;
    ret_result->verdict = execute(l, at, c);
    if (ret_result->verdict == GROUP_DONE) {
        record_changed(l, &l->group->record);
    }
    return LEASE_OK;
}

bool effects_group(const struct effects_context *f, const struct lease_command *c)
{
    struct group_order order;
    if (!group_order_decode(c->order, &order)) {
        return true;
    }
    if (order.step == GROUP_COPY_ACLS) {
        effects_copy_acls(f, &order);
    } else if (steps[order.step].drops_caches) {
        f->caller->changes_all(f->caller->context, LEASE_CHANGES_NODE | LEASE_CHANGES_EXISTENCE |
                                                       LEASE_CHANGES_VISIBILITY);
    }
    return true;
}

void group_relocated(struct lease_state *l, const struct lease_at *at, struct bytes name,
                     uint64_t revision, uint64_t instances)
{
    struct counters *counters = &l->counters;
    if (!l->revision_raised && counters->revision < revision) {
        counters->revision = revision;
    }
    counters->instances = counters->instances > instances ? counters->instances : instances;
    machine_raise_revision(l);
    assert(counters->revision > revision);
    history_append_relocated(l, at, name);
    l->group->relocated = counters->revision;
    l->group->relocations++;
}
