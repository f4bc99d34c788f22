/* SPDX-License-Identifier: Apache-2.0
 *
 * effects.c -- predicts which nodes a command may change, before it is applied.
 *
 * Clients' caches must drop these nodes before the command is proposed. Earlier commands may
 * still be applied before this one, and only the caller tracks them. So the caller is asked
 * whether one of them may create or delete a node. Such a node may then be missing or
 * ephemeral. Content and ACLs don't influence which nodes may change.
 *
 * The prediction for each type of command is next to the code that executes the command.
 */
#include "lease/machine/machine.h"
#include "lease/state/node.h"
#include "lease/twophase/internal.h"
#include "paxos/base/pure.h"

/* Returns whether the node may be created or deleted before the command is applied. That
 * includes the commit of a reserved cross-cell transaction, whose effects aren't predicted
 * again. */
static bool may_be_replaced(const struct effects_context *f, struct bytes path)
{
    return f->caller->may_create_or_delete(f->caller->context, path) ||
           (f->l->twophase.reservations > 0 && lease_reserved_near(f->l, path));
}

bool effects_may_be_missing(const struct effects_context *f, struct bytes path)
{
    struct node *node;
    return node_find(f->l, path, &node) != LEASE_OK || may_be_replaced(f, path);
}

/* Returns the node at the path, or NULL.  `child` may be a node directly below it, which saves a
 * lookup whose cost grows with the path. */
static const struct node *node_at(const struct effects_context *f, struct bytes path,
                                  const struct node *child)
{
    struct node *node;
    if (child != NULL) {
        return child->parent;
    }
    return node_find(f->l, path, &node) == LEASE_OK ? node : NULL;
}

static bool is_ephemeral(const struct node *node)
{
    return node != NULL && (node->ephemeral || node->timed);
}

bool effects_may_be_ephemeral(const struct effects_context *f, struct bytes path)
{
    return is_ephemeral(node_at(f, path, /* child= */ NULL)) || may_be_replaced(f, path);
}

/* Only a file that is directly in acl/ is an ACL. */
static bool is_acl_file(struct bytes path)
{
    return bytes_equal(lease_directory_of(path), bytes_of("acl", 3));
}

void effects_add_change(const struct effects_context *f, struct bytes path, unsigned effects)
{
    if (is_acl_file(path)) {
        /* This may change the right to read any node. */
        f->caller->changes_all(f->caller->context, LEASE_CHANGES_NODE);
    }
    f->caller->changes(f->caller->context, path, effects);
}

static void add_new_node(const struct effects_context *f, struct bytes path)
{
    f->caller->changes(f->caller->context, lease_directory_of(path), LEASE_CHANGES_NODE);
    effects_add_change(f, path, LEASE_CHANGES_NODE | LEASE_CHANGES_EXISTENCE);
}

static bool may_be_implicit(const struct effects_context *f, struct bytes path)
{
    struct node *node;
    return (node_find(f->l, path, &node) == LEASE_OK && node->implicit) || may_be_replaced(f, path);
}

void effects_add_permanence(const struct effects_context *f, struct bytes path)
{
    for (; path.size > 0 && may_be_implicit(f, path); path = lease_directory_of(path)) {
        f->caller->changes(f->caller->context, path, LEASE_CHANGES_NODE);
    }
}

void effects_add_parents(const struct effects_context *f, const struct lease_command *c)
{
    struct bytes path = lease_directory_of(c->path);
    while (c->parents && path.size > 0 && effects_may_be_missing(f, path)) {
        add_new_node(f, path);
        path = lease_directory_of(path);
    }
    const bool all_ephemeral = c->ephemeral && (c->type == LEASE_CMD_ACQUIRE || !c->parents);
    if (!all_ephemeral) {
        effects_add_permanence(f, path);
    }
}

void effects_add_creation(const struct effects_context *f, const struct lease_command *c)
{
    add_new_node(f, c->path);
    effects_add_parents(f, c);
}

/* The directory may then be empty. If it is ephemeral, it is deleted too, and so on upwards. */
void effects_add_deletion(const struct effects_context *f, struct bytes path)
{
    const struct node *directory = NULL;
    bool is_deleted = true;
    while (is_deleted && path.size > 0) {
        effects_add_change(f, path,
                           LEASE_CHANGES_NODE | LEASE_CHANGES_EXISTENCE | LEASE_CHANGES_VISIBILITY);
        path = lease_directory_of(path);
        f->caller->changes(f->caller->context, path, LEASE_CHANGES_NODE);
        directory = node_at(f, path, /* child= */ directory);
        is_deleted = is_ephemeral(directory) || may_be_replaced(f, path);
    }
}

void effects_add_abandonment(const struct effects_context *f, const struct node *node)
{
    uint8_t path[LEASE_PATH_MAX];
    if (is_ephemeral(node)) {
        effects_add_deletion(f, bytes_of(path, node_path(node, path)));
    }
}

bool effects_add_instance_abandonment(const struct effects_context *f, uint64_t instance)
{
    const struct node *node = node_find_instance(f->l, instance);
    if (node != NULL) {
        effects_add_abandonment(f, node);
    }
    return node != NULL;
}
