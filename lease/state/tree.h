/* SPDX-License-Identifier: Apache-2.0
 *
 * tree.h -- an intrusive AVL tree (Adelson-Velsky and Landis, 1962).
 *
 * Clients choose the names that are stored here. An AVL tree stays balanced whatever they
 * choose: a search takes at most 1.44 log2(n) steps.
 *
 * An entry embeds its link. The tree doesn't know its key: every search passes a key and a
 * function that compares this key with an entry. All searches of one tree must use the same
 * order.
 */
#ifndef LEASE_STATE_TREE_H
#define LEASE_STATE_TREE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { TREE_BALANCE_MASK = 7 };

struct tree_link {
    struct tree_link *child[2]; /* [0] sorts before this entry, [1] after it. */
    /* The parent's address, with the balance in the bits that the alignment leaves free.  A node
     * has several links, so a member of its own would cost each node 16 bytes or more. */
    _Alignas(TREE_BALANCE_MASK + 1) uintptr_t above;
};

/* NULL: this is the root. */
static inline struct tree_link *tree_parent(const struct tree_link *link)
{
    return (struct tree_link *)(link->above & ~(uintptr_t)TREE_BALANCE_MASK);
}

struct tree {
    struct tree_link *root;
};

/* The struct of `type` whose `member` is `link`, which must not be NULL. */
#define tree_entry(link, type, member) ((type *)(void *)((char *)(link)-offsetof(type, member)))

/* Returns less than 0 if `key` sorts before the entry, 0 if the entry has this key, else more
 * than 0. */
typedef int tree_compare(const void *key, const struct tree_link *link);

/* For such functions: the order of two numbers. */
static inline int tree_compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

/* The entry with this key; NULL: there is none. */
static inline struct tree_link *tree_find(const struct tree *tree, const void *key,
                                          tree_compare *compare)
{
    struct tree_link *link = tree->root;
    int order;
    while (link != NULL && (order = compare(key, link)) != 0) {
        link = link->child[order > 0];
    }
    return link;
}

/* The entry with this key or, if there is none, its neighbour: the next entry if `after`, else
 * the previous one. NULL: there is no such neighbour. */
static inline struct tree_link *tree_find_nearest(const struct tree *tree, const void *key,
                                                  tree_compare *compare, bool after)
{
    struct tree_link *nearest = NULL;
    struct tree_link *link = tree->root;
    while (link != NULL) {
        const int order = compare(key, link);
        if (order == 0) {
            return link;
        }
        if ((order < 0) == after) {
            nearest = link;
        }
        link = link->child[order > 0];
    }
    return nearest;
}

/* The tree must not have an entry with this key yet. */
void tree_insert(struct tree *tree, const void *key, struct tree_link *link,
                 tree_compare *compare);
void tree_remove(struct tree *tree, struct tree_link *link);

/* In sorted order; NULL at the end. */
struct tree_link *tree_first(const struct tree *tree);
struct tree_link *tree_next(const struct tree_link *link);

/* Visit children before their parents, to release a whole tree. Get the next link before
 * releasing `link`. */
struct tree_link *tree_first_leaf(const struct tree *tree);
struct tree_link *tree_next_up(const struct tree_link *link);

/* Asserts links and balance. */
void tree_check(const struct tree *tree);

#endif
