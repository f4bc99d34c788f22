/* SPDX-License-Identifier: Apache-2.0
 *
 * plan.h -- a dry run of a transaction: checks all its operations before any is executed.
 *
 * Each operation must see the effects of those before it. So the *plan* keeps copies of the
 * nodes that the operations change, and applies the changes to these copies. The copies have no
 * content, because no check reads any. An operation that the plan accepts can't be refused when
 * it is executed, so nothing ever has to be rolled back.
 *
 * A dry run on a copy of the whole state would be simpler, but the state may have gigabytes.
 * Checking only the conditions, as etcd does, would make clients repeat each check as a condition.
 * tests/unit/lease/model/ compares plan and execution with a naive model.
 */
#ifndef LEASE_MACHINE_PLAN_H
#define LEASE_MACHINE_PLAN_H

#include "lease/state/node.h"
#include "lease/state/session.h"

enum { NUMBERED_PATH_MAX = LEASE_PATH_MAX + LEASE_SEQUENCE_DIGITS };

/* Builds the path of a numbered node in `buffer`: `path`, followed by the number `instance`.
 * The number has a fixed width, so the result's size doesn't depend on it. */
struct bytes numbered_path(struct bytes path, uint64_t instance,
                           uint8_t buffer[NUMBERED_PATH_MAX]);

/* Returns the next number to try for a numbered node, after attempt `tries` has found the name
 * with the number `taken` in use. The step doubles with each attempt, so a long run of used
 * names is skipped quickly. */
static inline uint64_t number_after(uint64_t taken, uint32_t tries)
{
    assert(tries >= 1 && tries <= LEASE_NUMBER_TRIES_MAX);
    taken += (UINT64_C(1) << (tries - 1)) - 1;
    return next_number(&taken);
}

/* The checks that PUT, CREATE, DELETE and SET_ACL make once their path has been looked up.
 * Planning and execution share them. */
enum lease_rc check_put(const struct lease_state *l, const struct lease_command *c,
                        const struct node_lookup *lookup);
enum lease_rc check_create(const struct lease_state *l, const struct lease_command *c,
                           const struct node_lookup *lookup);
enum lease_rc check_delete(const struct lease_command *c, const struct session *session,
                           const struct node *node);
enum lease_rc check_set_acl(const struct lease_command *c, const struct node *node);

/* Computes the ACL names that a node will have after a SET_ACL, given its current `acls`.
 * Returns false if one of the new names is invalid. */
bool new_acl_names(const struct lease_command *c, const struct acls *acls,
                   struct bytes ret_names[LEASE_RIGHTS]);

/* A node that the operations planned so far have created, changed or deleted. */
struct planned_node {
    struct tree_link by_path;
    struct bytes path;
    struct node *node; /* The copy, which follows this struct in its allocation. */
    bool exists;
    bool owns_acls;
    /* For a numbered node, the owned buffer of NUMBERED_PATH_MAX bytes that `path` points into.
     * NULL for other nodes. */
    uint8_t *number;
};

struct plan {
    uint32_t ended_claims; /* By its deletions. */
    struct lease_state *l;
    const struct session *session; /* The transaction's session; NULL if it has none. */
    /* Structs planned_node, by path: at most each operation's node and the directories above. */
    struct tree changed;
    uint64_t instances;  /* The highest instance number in use, planned nodes included. */
    uint64_t read_bytes; /* Bytes of content that the planned GETs return. */
    /* Set if the search for a numbered node's number skipped a name whose node is ephemeral or
     * may expire. That node can vanish without any write, so a later execution might choose a
     * different number. */
    bool skipped_transient_name;

    /* The following members describe the operation that was planned last. */
    struct node *subject; /* The operation's node afterwards; NULL if there is none. */
    bool changed_subject; /* The operation changes its node, so `subject` is the plan's copy. */
    bool created;
};

void plan_begin(struct plan *plan, struct lease_state *l, const struct session *session);
void plan_end(struct plan *plan);

/* Checks the transaction's next operation. If the result is LEASE_OK, the plan now includes the
 * operation's changes. */
enum lease_rc plan_operation(struct plan *plan, const struct lease_command *c);

#endif
