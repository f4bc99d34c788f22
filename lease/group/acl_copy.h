/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_copy.h -- the data of the query GROUP_READ_ACLS and of the order GROUP_COPY_ACLS, with which
 * a master makes its cell's ACLs equal to the ACLs of the root cell (the first cell in the map).
 *
 * A cell's "ACL nodes" are the root directory, of which only the names of its lists count, and
 * acl/ with everything in it.  The query returns them in pages, in depth-first order.  The order
 * carries changes to them, which the cell executes atomically.
 *
 *     page      u64 revision | u64 changed | u8 has_more | entries
 *     changes   u64 id of the root cell | u64 epoch of its map | entries
 *     entry     u8 flags | u16 length, path | u8 kind | u8 length, name of each ACL and of the
 *               owner | u64 revision, modified_wall_ms, ttl_ms, passed_ms | u32 size, content
 *
 * Clients write the copies too, so an order quotes the *version* that the receiver's ACL nodes had
 * before the root was read, and is refused if they have changed since.  An older state thus never
 * replaces a newer one; tests/models/group_acls.pml checks that.
 */
#ifndef LEASE_GROUP_ACL_COPY_H
#define LEASE_GROUP_ACL_COPY_H

#include "lease/group/group.h"

enum acl_entry_flags {
    /* In a page. */
    ACL_IS_LOCKED = 1,
    ACL_IS_TRANSIENT = 2, /* The node is ephemeral, or has expired. */

    /* In an order.  An entry that sets both content and names creates a missing node, unless the
     * cell has reached its limit of nodes or bytes. */
    ACL_SET_CONTENT = 4, /* Includes the time to live. */
    ACL_SET_NAMES = 8,
    /* A holder relies on its lock, so a node that is locked or has children is only emptied. */
    ACL_DELETE = 16,
};

struct acl_entry {
    uint8_t flags, kind;
    struct bytes path; /* Empty for the root directory. */
    struct bytes names[LEASE_RIGHTS], owner;
    uint64_t revision, modified_wall_ms;
    uint64_t ttl_ms, passed_ms; /* The time to live or 0, and how much of it has passed. */
    struct bytes content;
};

struct acl_page {
    uint64_t revision; /* The cell's revision when it answered. */
    uint64_t changed;  /* No ACL node has changed after this revision. */
    bool has_more;
    /* Empty if the query's `acls.version` is a revision after which nothing has changed. */
    struct bytes entries;
};

enum { ACL_CHANGES_HEAD = 16 }; /* The bytes before the entries of an order. */

size_t acl_entry_size(const struct acl_entry *entry);
void acl_entry_encode(const struct acl_entry *entry, struct writer *w);

/* These return false if the input is malformed.  The result points into the input. */
bool acl_entry_decode(struct reader *r, struct acl_entry *ret_entry);
bool acl_page_decode(struct bytes data, struct acl_page *ret_page);

/* Returns the version of this member's ACL nodes.  It grows with every change, and by exactly 1
 * with a successful GROUP_COPY_ACLS.  Older builds don't store it, so it is 0 until an order with
 * the version 0 and no entries has started the count. */
uint64_t lease_acls_version(const struct lease_state *l);

/* Returns true if `changes` has entries, and all of them would create nodes. */
bool lease_acls_only_added(const struct lease_state *l, struct bytes changes);

#endif
