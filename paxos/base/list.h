/* SPDX-License-Identifier: Apache-2.0
 *
 * list.h -- doubly linked lists.  Elements embed their nodes.
 *
 * A list is a ring that includes its head, so the head of an empty list links to itself.  A
 * node that is in no list links to itself, too, so removing it again does nothing.
 */
#ifndef PAXOS_BASE_LIST_H
#define PAXOS_BASE_LIST_H

#include <stdbool.h>
#include <stddef.h>

struct list {
    struct list *next, *prev;
};

/* The struct that contains `node` as its `member`. */
#define LIST_ELEMENT(node, type, member)                                                       \
    ((type *)(void *)((char *)(node)-offsetof(type, member)))

static inline void list_init(struct list *node)
{
    node->next = node;
    node->prev = node;
}

static inline bool list_empty(const struct list *head)
{
    return head->next == head;
}

/* True if the node is in a list. */
static inline bool list_linked(const struct list *node)
{
    return node->next != node;
}

static inline void list_remove(struct list *node)
{
    node->prev->next = node->next;
    node->next->prev = node->prev;
    list_init(node);
}

static inline void list_push_back(struct list *head, struct list *node)
{
    node->next = head;
    node->prev = head->prev;
    head->prev->next = node;
    head->prev = node;
}

static inline void list_push_front(struct list *head, struct list *node)
{
    list_push_back(head->next, node);
}

/* Moves all nodes of `from` to the end of `to`. */
static inline void list_splice(struct list *to, struct list *from)
{
    while (!list_empty(from)) {
        struct list *node = from->next;
        list_remove(node);
        list_push_back(to, node);
    }
}

#endif
