/* SPDX-License-Identifier: Apache-2.0
 *
 * node.h -- files and directories, their paths, and the names of their ACLs.
 */
#ifndef LEASE_STATE_NODE_H
#define LEASE_STATE_NODE_H

#include "lease/state/state.h"

/* The names of a node's three ACLs, and its owner. Most nodes inherit the names from their
 * directory, so all nodes with the same names and owner share one struct. */
struct acls {
    struct tree_link by_names; /* In lease.acls. */
    struct owner *owner;       /* The principal that created these nodes; NULL: not known. */
    uint64_t nodes;            /* How many nodes share it. */
    uint16_t names_size;
    uint16_t text_size;
    uint8_t text[]; /* As in the rows of these nodes: u8 length, name of each ACL, which are
                     * `names_size` bytes in all | u8 length, name of the owner. */
};

struct lock;   /* In lock.h. */
struct owner;  /* In owner.h. */
struct opener; /* In opener.h. */

/* How long a node exists.  A node's row and a migration's payload store these values. */
enum node_lifetime {
    NODE_PERMANENT = 0,
    NODE_EPHEMERAL = 1,
    /* An *implicit* directory was created only as a parent of an ephemeral lock.  It is ephemeral
     * until a client stores something in it or on it; see node_make_permanent(). */
    NODE_IMPLICIT = 2,
};

/* A file or directory. */
struct node {
    struct record record;     /* `key.id` is its instance here; see node_instance(). */
    struct node *parent;      /* NULL: the root. */
    struct acls *acls;        /* Never NULL while the node is in the tree. */
    uint64_t content_generation;
    uint64_t lock_generation;
    uint64_t acl_generation;
    uint64_t checksum;
    uint64_t revision;
    uint64_t modified_wall_ms;
    struct tree children;   /* A directory's children, by name. */
    struct lock *lock;      /* NULL while the node has no claims. */
    struct opener *openers; /* The handles that have an ephemeral node open; NULL: none. */
    uint8_t *content;       /* Allocated with content_capacity(content_size) bytes. */
    uint64_t bytes_below;   /* The content of all nodes below a directory; see quota.h. */
    uint32_t nodes_below;
    uint32_t content_size;
    /* In the parent's `children`.  Beside the name, so that a search usually loads one cache line
     * for each node that it passes. */
    struct tree_link by_name;
    uint32_t children_count;
    uint8_t kind;
    bool ephemeral : 1;
    bool implicit : 1; /* See NODE_IMPLICIT.  Such a directory is also `ephemeral`. */
    bool timed : 1;   /* The node has a time to live, and so a timer. */
    bool expired : 1; /* The timer has run out: the node is deleted like an ephemeral one. */
    bool limited : 1; /* A directory with a quota. */
    uint8_t name_size;
    uint8_t name[];
};

/* Where a path leads. `node` is NULL if only the last component is missing. `parent` is NULL
 * for the root. */
struct node_lookup {
    struct node *parent;
    struct node *node;
    struct bytes name;
    /* Only from node_walk_to_create(): the directories that are missing between `parent` and
     * `name`, as a path below `parent`, and their number. */
    struct bytes missing;
    uint32_t missing_count;
};

/* Returns LEASE_OK, LEASE_BAD_PATH, LEASE_NO_PARENT or LEASE_NOT_A_DIRECTORY. */
enum lease_rc node_walk(const struct lease_state *l, struct bytes path,
                        struct node_lookup *ret_lookup);

/* Like node_walk(), but if `parents` is true, missing directories are no error. */
enum lease_rc node_walk_to_create(const struct lease_state *l, struct bytes path, bool parents,
                                  struct node_lookup *ret_lookup);

/* Completes a walk that has found no directory `lookup->name`, with `rest` left of its path. */
void node_lookup_skip_missing(struct node_lookup *lookup, struct bytes rest);

/* Returns the path of the topmost missing directory above `path`, or `path` if there is none. */
struct bytes node_first_missing(const struct lease_state *l, struct bytes path);

/* Finds an existing node. Returns LEASE_OK, LEASE_BAD_PATH, LEASE_NO_NODE or
 * LEASE_NOT_A_DIRECTORY. */
enum lease_rc node_find(const struct lease_state *l, struct bytes path, struct node **ret_node);

/* Returns the node whose `key.id` is `instance`, or NULL if there is none. */
struct node *node_find_instance(const struct lease_state *l, uint64_t instance);

/* A node that is not in the tree yet. It has no parent and no ACLs, and all its numbers are 0.
 * Call node_set_content() for a file, even if that is empty, because this sets the checksum. */
struct node *node_new(struct lease_state *l, enum lease_kind kind, struct bytes name);

/* Checks whether the cell's limits and the quotas allow the current command to create the node at
 * `lookup` with this many bytes of content, and the missing directories above it. Returns
 * LEASE_OK, LEASE_LIMIT or LEASE_QUOTA. */
enum lease_rc node_create_allowed(const struct lease_state *l, const struct node_lookup *lookup,
                                  uint64_t content_size);

/* Like node_create_allowed(), for an existing node whose content changes to `new_size` bytes. */
enum lease_rc node_size_allowed(const struct lease_state *l, const struct node *node,
                                uint64_t new_size);

/* Creates the missing directories of `lookup`, which then leads to the last of them. */
void node_create_parents(struct lease_state *l, const struct lease_at *at,
                         struct node_lookup *lookup, enum node_lifetime lifetime);

/* Creates the missing node at `lookup`, whose directory exists, with a new instance, at a new
 * revision. The current command's principal owns it. */
struct node *node_create(struct lease_state *l, const struct lease_at *at,
                         const struct node_lookup *lookup, enum lease_kind kind, bool ephemeral,
                         struct bytes content);

/* Like node_create(), but with the given ACLs and owner. Takes over the caller's reference to
 * them. */
struct node *node_create_with(struct lease_state *l, const struct lease_at *at,
                              const struct node_lookup *lookup, enum lease_kind kind,
                              bool ephemeral, struct bytes content, struct acls *acls);

/* Makes an implicit directory permanent, and the implicit ones above it.  Does nothing for other
 * nodes.  Appends no event. */
void node_make_permanent(struct lease_state *l, struct node *node);

/* Executes a PUT that was checked, for a node that exists. */
void node_write(struct lease_state *l, const struct lease_at *at, const struct lease_command *c,
                struct node *node);

/* Executes a SET_ACL that was checked. */
void node_set_acl_names(struct lease_state *l, const struct lease_at *at, struct node *node,
                        const struct bytes names[LEASE_RIGHTS]);

/* Removes a node without claims, openers and children. Appends no event. */
void node_remove(struct lease_state *l, struct node *node);

/* The parent must not have a child of this name yet. */
void node_attach(struct lease_state *l, struct node *parent, struct node *node);
void node_detach(struct lease_state *l, struct node *node);
void node_release(struct lease_state *l, struct node *node);

struct node *node_child(const struct node *directory, struct bytes name);

/* The first child after the name `after`, in byte order; NULL: there is none. */
struct node *node_first_after(const struct node *directory, struct bytes after);
struct node *node_next(const struct node *node);

/* Writes the node's path, below /ls/<cell>/ and without a leading slash. Returns its size. */
size_t node_path(const struct node *node, uint8_t path[LEASE_PATH_MAX]);

/* Copies the content. Allocates no memory if content_capacity() is the same for the old and the
 * new size. */
void node_set_content(struct lease_state *l, struct node *node, struct bytes content);

void node_stat(const struct node *node, struct lease_stat *ret_stat);
void node_encode(const struct node *node, struct writer *w, struct bytes *ret_tail);

/* The checksum of a directory that was never written is 0. */
uint64_t content_checksum(struct bytes content);
size_t content_capacity(size_t content_size);

static inline struct node *node_of(struct record *record)
{
    assert(record->key.kind == RECORD_NODE);
    return tree_entry(record, struct node, record);
}

static inline const struct node *node_of_const(const struct record *record)
{
    assert(record->key.kind == RECORD_NODE);
    return tree_entry(record, const struct node, record);
}

/* Returns the instance number that clients see. A node that migrated from another cell of the
 * group keeps its original number, in `key.sub`. That number is unique only within the node's
 * top-level directory. */
static inline uint64_t node_instance(const struct node *node)
{
    return node->record.key.sub != 0 ? node->record.key.sub : node->record.key.id;
}

static inline struct bytes node_name(const struct node *node)
{
    return bytes_of(node->name, node->name_size);
}

static inline enum node_lifetime node_lifetime(const struct node *node)
{
    return node->implicit ? NODE_IMPLICIT : node->ephemeral ? NODE_EPHEMERAL : NODE_PERMANENT;
}

/* Can a node of this kind have this stored lifetime? */
static inline bool node_lifetime_valid(uint8_t lifetime, uint8_t kind)
{
    return lifetime <= (kind == LEASE_DIRECTORY ? NODE_IMPLICIT : NODE_EPHEMERAL);
}

static inline void node_set_lifetime(struct node *node, enum node_lifetime lifetime)
{
    node->ephemeral = lifetime != NODE_PERMANENT;
    node->implicit = lifetime == NODE_IMPLICIT;
}

/* True if the node is ephemeral or expired and has no opener, claim or child. The command that
 * causes this deletes the node. */
static inline bool node_abandoned(const struct node *node)
{
    return (node->ephemeral || node->expired) && node->openers == NULL && node->lock == NULL &&
           node->children_count == 0;
}

/* Returns whether the node has content. A file always has; a directory has once it was written. */
static inline bool node_has_content(const struct node *node)
{
    return node->content_generation > 0;
}

static inline struct bytes node_content(const struct node *node)
{
    return bytes_of(node->content, node->content_size);
}

/* Call after `node` has lost an opener, a claim or a child. Deletes the node if it is
 * abandoned, and then checks its parent in the same way. */
void node_delete_if_abandoned(struct lease_state *l, const struct lease_at *at,
                              struct node *node);

/* -------------------------------------------------------------------- acls */

/* References to shared ACL names. acls_intern() finds or creates the struct with these names
 * and this owner, and adds a reference. acls_unref() accepts NULL. */
struct acls *acls_intern(struct lease_state *l, const struct bytes names[LEASE_RIGHTS],
                         struct bytes owner);
/* Returns the ACLs for a node that the current command creates: its directory's ACL names, with
 * the command's principal as the owner. */
struct acls *acls_for_new(struct lease_state *l, struct acls *directory);
struct acls *acls_ref(struct acls *acls);
void acls_unref(struct lease_state *l, struct acls *acls);
struct bytes acls_name(const struct acls *acls, enum lease_right right);
size_t acls_size(const struct acls *acls);

/* Is one of the three names not empty? */
bool acls_named(const struct acls *acls);

static inline struct acls *acls_by_names(struct tree_link *link)
{
    return tree_entry(link, struct acls, by_names);
}

/* Can an ACL have this name? It needn't exist. */
bool acl_name_valid(struct bytes name);

/* The file of the ACL with this name; NULL: there is none. */
const struct node *acl_file(const struct lease_state *l, struct bytes name);

/* The node at a valid path or, if it is missing, the nearest existing directory above it. */
const struct node *acl_nearest(const struct lease_state *l, struct bytes path);

/* Cuts the first line off the content of an ACL. Returns the name of the ACL that this line
 * includes; empty: none. */
struct bytes acl_next_included(struct bytes *rest);

/* Names of ACLs that list the principal of a transaction, so that they aren't read again for
 * each of its operations. If there are more, those are read again. */
struct granted {
    struct bytes acls[LEASE_TXN_MAX];
    uint32_t count;
};

/* Check a right like lease_check_right(), for a node or for a path. ACLs are interpreted as
 * commands of `version` interpret them. `granted` may be NULL. */
bool acl_allows(const struct lease_state *l, const struct node *node, struct bytes principal,
                enum lease_right right, unsigned version);
enum lease_rc acl_check_path(const struct lease_state *l, struct bytes path,
                             struct bytes principal, enum lease_right right, unsigned version,
                             struct granted *granted);

/* -------------------------------------------------------------------- path */

bool path_component_valid(struct bytes name);

/* Cuts the first component and its slash off `rest`, which must not be empty. Returns the
 * component. */
struct bytes path_next(struct bytes *rest);

/* Returns the beginning of `path`, up to the end of `component`, which must point into it. */
static inline struct bytes path_through(struct bytes path, struct bytes component)
{
    return bytes_of(path.data, (size_t)(component.data - path.data) + component.size);
}

#endif
