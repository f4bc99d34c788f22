/* SPDX-License-Identifier: Apache-2.0
 *
 * growth.c -- counts the space that prepared cross-cell transactions may need.
 *
 * A cell that has voted to commit must be able to commit.  So the nodes and bytes that a prepared
 * transaction may add to the cell (its *growth*) count against quotas and the cell's limits until
 * the decision.
 *
 * The growth isn't stored.  It is computed from the transaction's operations and their nodes, which
 * can't change until the decision.  It is an upper bound: it adds up the `then` and `else`
 * branches, and subtracts nothing for deletions.
 */
#include "lease/machine/txn.h"
#include "lease/state/quota.h"
#include "lease/twophase/internal.h"
#include "paxos/base/pure.h"

/* Returns the nearest existing ancestor of the node at `path`. */
static const struct node *existing_above(const struct lease_state *l, struct bytes path)
{
    struct node *node = NULL;
    do {
        path = lease_directory_of(path);
    } while (node_find(l, path, &node) != LEASE_OK);
    return node;
}

static void charge_growth(struct lease_state *l, struct bytes path, struct bytes owner,
                          int64_t nodes, int64_t bytes)
{
    l->twophase.nodes += nodes;
    l->twophase.bytes += bytes;
    quota_reserve(l, existing_above(l, path), owner, nodes, bytes);
}

/* Returns how many directories the operation may create above its node.  No other command creates
 * or deletes one of them until the decision; see lease_reserved_against(). */
static int64_t new_parents(const struct lease_state *l, const struct lease_command *c,
                           bool may_recreate)
{
    if (!c->parents) {
        return 0;
    }
    if (!may_recreate) {
        return lease_missing_parents(l, c->path);
    }
    int64_t count = 0;
    for (struct bytes up = lease_directory_of(c->path); up.size > 0; up = lease_directory_of(up)) {
        count++;
    }
    return count;
}

/* Counts the nodes and bytes that one PUT or CREATE may add. `may_recreate` means that the
 * transaction also deletes nodes, so an existing node may be created again, with a different
 * owner. */
static void count_write(struct lease_state *l, const struct lease_command *c, bool may_recreate,
                        int64_t sign)
{
    struct node *node = NULL;
    const bool exists = !c->sequential && node_find(l, c->path, &node) == LEASE_OK;
    if (!exists || may_recreate) {
        charge_growth(l, c->path, c->principal, sign * (1 + new_parents(l, c, may_recreate)),
                      sign * (int64_t)c->content.size);
    }
    if (exists && c->content.size > node->content_size) {
        charge_growth(l, c->path, owner_of(node), /* nodes= */ 0,
                      sign * (int64_t)(c->content.size - node->content_size));
    }
}

void growth_count(struct lease_state *l, const struct reservation *r, int sign)
{
    const struct lease_command share = share_of(&r->view);
    const bool may_recreate = txn_deletes(&share);
    struct lease_txn_reader body = txn_list_of(&share, /* succeeded= */ true).next;
    for (uint32_t i = 0; i < body.then + body.otherwise; i++) {
        struct lease_command operation;
        lease_next_operation(&body, &operation);
        if (operation.type == LEASE_CMD_PUT || operation.type == LEASE_CMD_CREATE) {
            count_write(l, &operation, may_recreate, sign);
        }
    }
}

void growth_count_all(struct lease_state *l, int sign)
{
    for (const struct reservation *r = reservation_after(l, 0); r != NULL;
         r = reservation_after(l, r->view.number)) {
        growth_count(l, r, sign);
    }
}
