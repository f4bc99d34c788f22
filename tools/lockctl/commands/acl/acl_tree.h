/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_tree.h -- changes the ACL names of a node and of everything below it.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_ACL_ACL_TREE_H
#define TOOLS_LOCKCTL_COMMANDS_ACL_ACL_TREE_H

#include "tools/lockctl/commands/tree/batch.h"

struct acl_tree {
    struct lockctl *ctl;
    struct node_batch batch;

    /* Chooses the new ACL names of a node that has the names `present`.  `ret_wanted` begins
     * with three NULLs, which keep the names.  `flags` is the callback's own state: it begins
     * as the call for the node's directory has left it, and as 0 for the first node.  Returns
     * whether to descend into the node.  May use the client. */
    bool (*decide)(struct acl_tree *tree, const char *name, const struct lockd_acl *present,
                   unsigned *flags, struct lockd_acl *ret_wanted);
    const void *context;
    bool keeps_rights; /* No decision can take the right to read from this client. */
    bool omits_acl;    /* Leave out the directory acl. */

    uint64_t changed, unchanged; /* Counts of nodes; batch.failures has the rest. */
};

/* Applies `decide` to the node `name` and everything below it.  The caller has begun the batch,
 * and ends it.  If the batch was stopped, ctl->client may be NULL afterwards. */
void acl_tree_run(struct acl_tree *tree, const char *name);

/* Implements lockctl acl set -r.  A member of `acl` that is NULL leaves that name unchanged. */
enum exit_code acl_set_tree(struct lockctl *ctl, const char *name, const struct lockd_acl *acl);

#endif
