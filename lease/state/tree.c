/* SPDX-License-Identifier: Apache-2.0 */
#include "lease/state/tree.h"

#include <assert.h>

#include "paxos/base/pure.h"

static void set_parent(struct tree_link *link, const struct tree_link *parent)
{
    link->above = (uintptr_t)parent | (link->above & TREE_BALANCE_MASK);
}

/* Height of child[1] minus height of child[0]: -1, 0 or 1, and before rebalance() -2 or 2.  It is
 * stored as three bits in two's complement. */
static int balance_of(const struct tree_link *link)
{
    return (int)(link->above & 3) - (int)(link->above & 4);
}

static void set_balance(struct tree_link *link, int balance)
{
    link->above = (uintptr_t)tree_parent(link) | ((uintptr_t)balance & TREE_BALANCE_MASK);
}

static bool is_after(const struct tree_link *link)
{
    assert(tree_parent(link) != NULL);
    return tree_parent(link)->child[1] == link;
}

/* Puts `successor`, which may be NULL, in the place of `link` under its parent. */
static void replace(struct tree *tree, struct tree_link *link, struct tree_link *successor)
{
    struct tree_link *parent = tree_parent(link);
    if (parent == NULL) {
        assert(tree->root == link);
        tree->root = successor;
    } else {
        parent->child[is_after(link)] = successor;
    }
    if (successor != NULL) {
        set_parent(successor, parent);
    }
}

/* Lifts child[heavy] above `link`. The sort order stays the same.
 *
 *        link                child
 *       /    \              /     \
 *      a    child   -->   link     c
 *           /   \        /    \
 *          b     c      a      b
 */
static void rotate(struct tree *tree, struct tree_link *link, bool heavy)
{
    struct tree_link *child = link->child[heavy];
    struct tree_link *inner = child->child[!heavy];

    replace(tree, link, child);
    link->child[heavy] = inner;
    if (inner != NULL) {
        set_parent(inner, link);
    }
    child->child[!heavy] = link;
    set_parent(link, child);
}

/* Corrects a balance of 2 or -2. Returns the new top of the subtree. */
static struct tree_link *rebalance(struct tree *tree, struct tree_link *link)
{
    assert(balance_of(link) == 2 || balance_of(link) == -2);
    const bool heavy = balance_of(link) > 0;
    const int sign = heavy ? 1 : -1;
    struct tree_link *child = link->child[heavy];

    if (balance_of(child) == -sign) {
        struct tree_link *top = child->child[!heavy];
        rotate(tree, child, !heavy);
        rotate(tree, link, heavy);
        set_balance(link, balance_of(top) == sign ? -sign : 0);
        set_balance(child, balance_of(top) == -sign ? sign : 0);
        set_balance(top, 0);
        return top;
    }
    rotate(tree, link, heavy);
    /* The child has balance 0 only after a removal. The subtree then keeps its height. */
    set_balance(link, balance_of(child) == 0 ? sign : 0);
    set_balance(child, balance_of(child) == 0 ? -sign : 0);
    return child;
}

void tree_insert(struct tree *tree, const void *key, struct tree_link *link,
                 tree_compare *compare)
{
    struct tree_link *above = NULL;
    struct tree_link **place = &tree->root;
    while (*place != NULL) {
        above = *place;
        const int order = compare(key, above);
        assert(order != 0);
        place = &above->child[order > 0];
    }
    *link = (struct tree_link){.above = (uintptr_t)above};
    *place = link;

    /* In each round, the subtree of `link` has grown by one level. */
    for (; tree_parent(link) != NULL; link = tree_parent(link)) {
        struct tree_link *parent = tree_parent(link);
        const int balance = balance_of(parent) + (is_after(link) ? 1 : -1);
        set_balance(parent, balance);
        if (balance == 0) {
            return;
        }
        if (balance == 2 || balance == -2) {
            rebalance(tree, parent);
            return;
        }
    }
}

static struct tree_link *outermost(struct tree_link *link, bool after)
{
    while (link->child[after] != NULL) {
        link = link->child[after];
    }
    return link;
}

/* Call when the subtree at child[after] of `link` has lost one level. */
static void shrink(struct tree *tree, struct tree_link *link, bool after)
{
    while (link != NULL) {
        struct tree_link *parent = tree_parent(link);
        const bool parent_after = parent != NULL && is_after(link);

        set_balance(link, balance_of(link) + (after ? -1 : 1));
        if (balance_of(link) == 2 || balance_of(link) == -2) {
            link = rebalance(tree, link);
        }
        if (balance_of(link) != 0) {
            return;
        }
        link = parent;
        after = parent_after;
    }
}

void tree_remove(struct tree *tree, struct tree_link *link)
{
    struct tree_link *shorter = tree_parent(link);
    bool after = shorter != NULL && is_after(link);

    if (link->child[0] == NULL || link->child[1] == NULL) {
        replace(tree, link, link->child[link->child[0] == NULL]);
    } else {
        /* The next entry in order has no child[0]. It takes the place of `link`. */
        struct tree_link *successor = outermost(link->child[1], /* after= */ false);
        shorter = successor;
        after = true;
        if (successor != link->child[1]) {
            shorter = tree_parent(successor);
            after = false;
            replace(tree, successor, successor->child[1]);
            successor->child[1] = link->child[1];
            set_parent(successor->child[1], successor);
        }
        successor->child[0] = link->child[0];
        set_parent(successor->child[0], successor);
        set_balance(successor, balance_of(link));
        replace(tree, link, successor);
    }
    shrink(tree, shorter, after);
    *link = (struct tree_link){0};
}

struct tree_link *tree_first(const struct tree *tree)
{
    return tree->root == NULL ? NULL : outermost(tree->root, /* after= */ false);
}

struct tree_link *tree_next(const struct tree_link *link)
{
    if (link->child[1] != NULL) {
        return outermost(link->child[1], /* after= */ false);
    }
    while (tree_parent(link) != NULL && is_after(link)) {
        link = tree_parent(link);
    }
    return tree_parent(link);
}

static struct tree_link *some_leaf(struct tree_link *link)
{
    while (link->child[0] != NULL || link->child[1] != NULL) {
        link = link->child[link->child[0] == NULL];
    }
    return link;
}

struct tree_link *tree_first_leaf(const struct tree *tree)
{
    return tree->root == NULL ? NULL : some_leaf(tree->root);
}

struct tree_link *tree_next_up(const struct tree_link *link)
{
    struct tree_link *parent = tree_parent(link);
    if (parent == NULL || is_after(link) || parent->child[1] == NULL) {
        return parent;
    }
    return some_leaf(parent->child[1]);
}

/* Recursion is safe here: in a tree that is too deep the assertion fails before the stack
 * overflows. */
static int checked_height(const struct tree_link *link, int depth)
{
    if (link == NULL) {
        return 0;
    }
    assert(depth < 96); /* More than 1.44 log2(n) for any n that fits into memory. */
    int height[2];
    for (int side = 0; side < 2; side++) {
        if (link->child[side] != NULL) {
            assert(tree_parent(link->child[side]) == link);
        }
        height[side] = checked_height(link->child[side], depth + 1);
    }
    assert(height[1] - height[0] == balance_of(link));
    assert(balance_of(link) >= -1 && balance_of(link) <= 1);
    return 1 + (height[0] > height[1] ? height[0] : height[1]);
}

void tree_check(const struct tree *tree)
{
    if (tree->root != NULL) {
        assert(tree_parent(tree->root) == NULL);
    }
    checked_height(tree->root, /* depth= */ 0);
}
