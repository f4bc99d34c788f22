/* SPDX-License-Identifier: Apache-2.0 */
#include "lease/state/tree.h"

#include <assert.h>

#include "paxos/base/pure.h"

static bool is_after(const struct tree_link *link)
{
    assert(link->parent != NULL);
    return link->parent->child[1] == link;
}

/* Puts `successor`, which may be NULL, in the place of `link` under its parent. */
static void replace(struct tree *tree, struct tree_link *link, struct tree_link *successor)
{
    struct tree_link *parent = link->parent;
    if (parent == NULL) {
        assert(tree->root == link);
        tree->root = successor;
    } else {
        parent->child[is_after(link)] = successor;
    }
    if (successor != NULL) {
        successor->parent = parent;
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
        inner->parent = link;
    }
    child->child[!heavy] = link;
    link->parent = child;
}

/* Corrects a balance of 2 or -2. Returns the new top of the subtree. */
static struct tree_link *rebalance(struct tree *tree, struct tree_link *link)
{
    assert(link->balance == 2 || link->balance == -2);
    const bool heavy = link->balance > 0;
    const int sign = heavy ? 1 : -1;
    struct tree_link *child = link->child[heavy];

    if (child->balance == -sign) {
        struct tree_link *top = child->child[!heavy];
        rotate(tree, child, !heavy);
        rotate(tree, link, heavy);
        link->balance = top->balance == sign ? -sign : 0;
        child->balance = top->balance == -sign ? sign : 0;
        top->balance = 0;
        return top;
    }
    rotate(tree, link, heavy);
    /* The child has balance 0 only after a removal. The subtree then keeps its height. */
    link->balance = child->balance == 0 ? sign : 0;
    child->balance = child->balance == 0 ? -sign : 0;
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
    *link = (struct tree_link){.parent = above};
    *place = link;

    /* In each round, the subtree of `link` has grown by one level. */
    for (; link->parent != NULL; link = link->parent) {
        struct tree_link *parent = link->parent;
        parent->balance += is_after(link) ? 1 : -1;
        if (parent->balance == 0) {
            return;
        }
        if (parent->balance == 2 || parent->balance == -2) {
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
        struct tree_link *parent = link->parent;
        const bool parent_after = parent != NULL && is_after(link);

        link->balance += after ? -1 : 1;
        if (link->balance == 2 || link->balance == -2) {
            link = rebalance(tree, link);
        }
        if (link->balance != 0) {
            return;
        }
        link = parent;
        after = parent_after;
    }
}

void tree_remove(struct tree *tree, struct tree_link *link)
{
    struct tree_link *shorter = link->parent;
    bool after = shorter != NULL && is_after(link);

    if (link->child[0] == NULL || link->child[1] == NULL) {
        replace(tree, link, link->child[link->child[0] == NULL]);
    } else {
        /* The next entry in order has no child[0]. It takes the place of `link`. */
        struct tree_link *successor = outermost(link->child[1], /* after= */ false);
        shorter = successor;
        after = true;
        if (successor != link->child[1]) {
            shorter = successor->parent;
            after = false;
            replace(tree, successor, successor->child[1]);
            successor->child[1] = link->child[1];
            successor->child[1]->parent = successor;
        }
        successor->child[0] = link->child[0];
        successor->child[0]->parent = successor;
        successor->balance = link->balance;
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
    while (link->parent != NULL && is_after(link)) {
        link = link->parent;
    }
    return link->parent;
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
    struct tree_link *parent = link->parent;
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
            assert(link->child[side]->parent == link);
        }
        height[side] = checked_height(link->child[side], depth + 1);
    }
    assert(height[1] - height[0] == link->balance);
    assert(link->balance >= -1 && link->balance <= 1);
    return 1 + (height[0] > height[1] ? height[0] : height[1]);
}

void tree_check(const struct tree *tree)
{
    if (tree->root != NULL) {
        assert(tree->root->parent == NULL);
    }
    checked_height(tree->root, /* depth= */ 0);
}
