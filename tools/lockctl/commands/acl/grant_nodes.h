/* SPDX-License-Identifier: Apache-2.0
 *
 * grant_nodes.h -- a grant in progress, and what it does to each node in its directory.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_ACL_GRANT_NODES_H
#define TOOLS_LOCKCTL_COMMANDS_ACL_GRANT_NODES_H

#include "paxos/base/hash_table.h"
#include "tools/lockctl/commands/acl/acl_tree.h"
#include "tools/lockctl/commands/acl/grant_list.h"

enum right { READ, WRITE, RIGHTS };
static const char *const right_names[RIGHTS] = {"read", "write"};

/* Attempts to write lists that other administrators write too. */
enum { GRANT_ATTEMPTS_MAX = 32 };

struct grant {
    struct lockctl *ctl;
    char *name;       /* The directory's full name... */
    const char *path; /* ...and what follows /ls/CELL in it; "/" for the root. */
    char **grantees;  /* The grantees, as lines of a list. */
    size_t count;
    bool read_only;
    bool gives[RIGHTS];
    bool revives; /* The lists have grantees from before the directory was deleted or closed. */
    char administrators[ACL_NAME_MAX + 1];
    struct grant_list lists[RIGHTS];
    struct hash_table others[RIGHTS];
    uint64_t kept; /* Nodes that keep their own list, closed to the grantees. */
};

static inline const char *list_of(const struct lockd_acl *acl, enum right right)
{
    return right == READ ? acl->read : acl->write;
}

/* The `decide` of a struct acl_tree whose context is the grant. */
bool grant_decide(struct acl_tree *tree, const char *name, const struct lockd_acl *present,
                  unsigned *flags, struct lockd_acl *ret_wanted);

/* Frees `others`. */
void grant_forget_others(struct grant *g);

#endif
