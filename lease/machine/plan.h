/* SPDX-License-Identifier: Apache-2.0
 *
 * plan.h -- checks the operations of a transaction before any of them is executed.
 *
 * Each operation must find what those before it have left. The plan has copies of the nodes
 * that they change, and makes the changes there. The copies have no content, because no check
 * reads any. An operation that the plan accepts can't be refused afterwards, so nothing ever
 * needs to be undone.
 */
#ifndef LEASE_MACHINE_PLAN_H
#define LEASE_MACHINE_PLAN_H

#include "lease/state/node.h"
#include "lease/state/session.h"
#include "paxos/base/hash_table.h"

enum { NUMBERED_PATH_MAX = LEASE_PATH_MAX + LEASE_SEQUENCE_DIGITS };

/* The path of a numbered node. Two numbers after the same path give paths of the same size. */
struct bytes numbered_path(struct bytes path, uint64_t instance,
                           uint8_t buffer[NUMBERED_PATH_MAX]);

/* The number to try after one whose name is taken, which was the `tries`th. Each step is twice
 * as long as the one before, so a long row of taken names is soon passed. */
static inline uint64_t number_after(uint64_t taken, uint32_t tries)
{
    assert(tries >= 1 && tries <= LEASE_NUMBER_TRIES_MAX);
    taken += (UINT64_C(1) << (tries - 1)) - 1;
    return next_number(&taken);
}

/* The checks that these commands make after the path was found. */
enum lease_rc check_put(const struct lease_state *l, const struct lease_command *c,
                        const struct node_lookup *lookup);
enum lease_rc check_create(const struct lease_state *l, const struct lease_command *c,
                           const struct node_lookup *lookup);
enum lease_rc check_delete(const struct lease_command *c, const struct session *session,
                           const struct node *node);
enum lease_rc check_set_acl(const struct lease_command *c, const struct node *node);

/* The ACL names that a SET_ACL gives to a node which has those of `acls`. False: one can't be a
 * name. */
bool new_acl_names(const struct lease_command *c, const struct acls *acls,
                   struct bytes ret_names[LEASE_RIGHTS]);

/* A node that the operations so far have created, changed or deleted. */
struct planned_node {
    struct hash_link by_path;
    struct bytes path;
    struct node *node;
    bool exists;
    bool owns_acls;
    uint8_t *number; /* NUMBERED_PATH_MAX bytes, in which `path` is; NULL: it is elsewhere. */
};

/* An operation changes a node and its directory. */
enum { PLANNED_NODES_MAX = 2 * LEASE_TXN_MAX };

struct plan {
    struct lease_state *l;
    const struct session *session; /* NULL: the transaction has none. */
    struct planned_node *changed;
    struct node *nodes; /* Their copies. */
    uint32_t count;
    uint32_t capacity;
    struct hash_table by_path; /* `changed`, in `buckets`. */
    struct hash_link *buckets[PLANNED_NODES_MAX];
    uint64_t instances;  /* The last instance that was given. */
    uint64_t read_bytes; /* Content that the transaction returns. */
    /* A new node's number is higher because of a node that may end without a write. */
    bool skipped_transient_name;

    /* Of the last operation that was accepted. */
    struct node *subject; /* Its node afterwards; NULL: there is none. */
    bool changed_subject; /* Then `subject` is a copy. */
    bool created;
};

/* Begins a plan for at most so many operations. It must not be moved. */
void plan_begin(struct plan *plan, struct lease_state *l, const struct session *session,
                uint32_t operations);
void plan_end(struct plan *plan);

/* Checks the next operation. LEASE_OK: the plan has made its changes. */
enum lease_rc plan_operation(struct plan *plan, const struct lease_command *c);

#endif
