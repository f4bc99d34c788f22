/* SPDX-License-Identifier: Apache-2.0
 *
 * list.h -- doubly linked lists.  Elements embed their nodes.
 *
 * A list is a ring that includes its head, so the head of an empty list links to itself.  A
 * node that is in no list links to itself, too, so removing it again does nothing.
 *
 * Where there may be a million lists, use thin lists (below), whose head is a single pointer.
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

/* Removes the node, but leaves its own pointers as they are.  A LIST_FOR_EACH that is about to
 * visit the node can therefore continue from it, and list_linked() is meaningless for it. */
static inline void list_unlink(const struct list *node)
{
    node->prev->next = node->next;
    node->next->prev = node->prev;
}

static inline void list_remove(struct list *node)
{
    list_unlink(node);
    list_init(node);
}

/* `head` may also be any node of a list; `node` is then inserted before that one. */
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

/* ------------------------------------------------------------------ iteration */

static inline void *list_element_at(const struct list *head, struct list *node, size_t offset)
{
    return node == head ? NULL : (char *)node - offset;
}

/* The element that follows `node` in the list `head`, or NULL at the end. */
#define LIST_AFTER(head, node, type, member)                                                   \
    ((type *)list_element_at((head), (node)->next, offsetof(type, member)))

/* The first element of the list, or NULL if the list is empty. */
#define LIST_FRONT(head, type, member) LIST_AFTER(head, head, type, member)

/* Declares `type *element`, and runs the loop's body for each element in order.  The body may
 * remove and free the current element. */
#define LIST_FOR_EACH(element, head, type, member)                                             \
    for (type *element = LIST_FRONT(head, type, member), *element##_next = NULL;               \
         (element) != NULL &&                                                                  \
         (element##_next = LIST_AFTER(head, &(element)->member, type, member), true);          \
         (element) = element##_next)

/* ----------------------------------------------------------------- thin lists */

/* A thin list isn't a ring.  Its head is a pointer to the first element, or NULL.  An element
 * has two members for each list: `next`, and `link`, which points to the head or the `next` that
 * points to the element.  `link` is NULL while the element is in no list. */

#define LIST_THIN_PUSH_FRONT(head, element, next, link)                                        \
    do {                                                                                       \
        (element)->next = *(head);                                                             \
        (element)->link = (head);                                                              \
        if ((element)->next != NULL) {                                                         \
            (element)->next->link = &(element)->next;                                          \
        }                                                                                      \
        *(head) = (element);                                                                   \
    } while (0)

/* The element must be in a list. */
#define LIST_THIN_REMOVE(element, next, link)                                                  \
    do {                                                                                       \
        *(element)->link = (element)->next;                                                    \
        if ((element)->next != NULL) {                                                         \
            (element)->next->link = (element)->link;                                           \
        }                                                                                      \
        (element)->link = NULL;                                                                \
    } while (0)

#endif
