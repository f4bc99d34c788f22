/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_snapshot.h -- reads a cell's access control lists: the directory acl/, and the names of the
 * lists that protect the root directory.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_GROUP_ACL_SNAPSHOT_H
#define TOOLS_LOCKCTL_COMMANDS_GROUP_ACL_SNAPSHOT_H

#include "tools/lockctl/commands/group/remote.h"

#define ROOT "/ls/local"
#define ACLS ROOT "/acl"

/* A node as read from a cell.  Its snapshot owns its strings and its content. */
struct acl_node {
    char *name;
    enum lease_kind kind;
    struct wire_buffer content;
    uint64_t ttl_ms; /* The node's time to live; 0 if it doesn't expire. */
    char *lists[LEASE_RIGHTS];
};

/* One cell's root directory and all nodes of its acl/.  They are sorted by name, so the root
 * directory comes first, and each directory precedes its children. */
struct acl_snapshot {
    struct acl_node *nodes;
    size_t count, capacity;
};

/* Fills the empty snapshot `tree`, which the caller must free even after a failure.  Prints the
 * reason if it fails. */
enum exit_code acl_snapshot_read(const struct lockctl *ctl, struct remote *r,
                                 struct acl_snapshot *tree);

/* Leaves the snapshot empty. */
void acl_snapshot_free(struct acl_snapshot *tree);

/* Returns the node in `tree` that has the same name and kind as `node`, or NULL if there is
 * none. */
const struct acl_node *acl_snapshot_find(const struct acl_snapshot *tree,
                                         const struct acl_node *node);

/* Prints the error, and returns its exit code. */
enum exit_code acl_out_of_memory(const struct lockctl *ctl);

struct wire_request acl_request(enum operation method, const char *name);

/* Sends a request to the cell, and prints an error if it fails.  "No such node" and "exists" count
 * as success, because clients may change the ACLs during the copy.  `lockctl group` compares the
 * two cells' ACLs again afterwards. */
enum exit_code acl_call(const struct lockctl *ctl, struct remote *r, struct wire_request *request,
                        struct wire_reply *ret_reply);

#endif
