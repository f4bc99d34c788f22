/* SPDX-License-Identifier: Apache-2.0
 *
 * acl.c -- the command that changes the names of a node's ACLs.
 */
#include "lease/state/history.h"
#include "lease/machine/machine.h"
#include "lease/machine/plan.h"
#include "lease/state/quota.h"
#include "paxos/base/pure.h"

enum lease_rc check_set_acl(const struct lease_command *c, const struct node *node)
{
    if (machine_stale(c, node)) {
        return LEASE_STALE_INSTANCE;
    }
    return c->if_generation == LEASE_ANY || c->if_generation == node->acl_generation
               ? LEASE_OK
               : LEASE_CONFLICT;
}

bool new_acl_names(const struct lease_command *c, const struct acls *acls,
                   struct bytes ret_names[LEASE_RIGHTS])
{
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        const bool is_given = c->acl[right].data != NULL;
        ret_names[right] = is_given ? c->acl[right] : acls_name(acls, (enum lease_right)right);
        if (!acl_name_valid(ret_names[right])) {
            return false;
        }
    }
    return true;
}

/* Has each ACL that the command names a file? */
static bool are_acls(const struct lease_state *l, const struct lease_command *c)
{
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        if (c->acl[right].size > 0 && acl_file(l, c->acl[right]) == NULL) {
            return false;
        }
    }
    return true;
}

static void set_acls(struct lease_state *l, const struct lease_at *at, struct node *node,
                     struct acls *acls)
{
    machine_raise_revision(l);
    next_number(&node->acl_generation);
    acls_unref(l, node->acls);
    node->acls = acls;
    node->revision = l->counters.revision;
    node->modified_wall_ms = at->wall_ms;
    history_append(l, at, node, (struct lease_event){.change = LEASE_ACL_CHANGED});
    record_changed(l, &node->record);
}

void node_set_acl_names(struct lease_state *l, const struct lease_at *at, struct node *node,
                        const struct bytes names[LEASE_RIGHTS])
{
    node_make_permanent(l, node);
    struct acls *acls = acls_intern(l, names, owner_of(node));
    if (acls == node->acls) {
        acls_unref(l, acls); /* The node already has these names. */
    } else {
        set_acls(l, at, node, acls);
    }
}

enum lease_rc machine_set_acl(struct lease_state *l, const struct lease_at *at,
                              const struct lease_command *c, struct session *session,
                              struct lease_result *ret_result)
{
    (void)session;
    struct node *node = NULL;
    enum lease_rc rc = node_find(l, c->path, &node);
    rc = rc == LEASE_OK ? check_set_acl(c, node) : rc;
    if (rc == LEASE_CONFLICT) {
        node_stat(node, &ret_result->stat);
    }
    if (rc != LEASE_OK) {
        return rc;
    }
    struct bytes names[LEASE_RIGHTS];
    if (!new_acl_names(c, node->acls, names) || !(l->twophase.executing || are_acls(l, c))) {
        return LEASE_NO_ACL;
    }
    node_set_acl_names(l, at, node, names);
    node_stat(node, &ret_result->stat);
    return LEASE_OK;
}

/* ----------------------------------------------------------------- effects */

bool effects_set_acl(const struct effects_context *f, const struct lease_command *c)
{
    static const char directory[] = "acl";
    effects_add_change(f, c->path, LEASE_CHANGES_NODE | LEASE_CHANGES_VISIBILITY);
    effects_add_permanence(f, c->path);
    /* The rights on acl/ decide which ACLs may be read. */
    if (bytes_equal(c->path, bytes_of(directory, sizeof directory - 1))) {
        f->caller->changes_all(f->caller->context, LEASE_CHANGES_NODE);
    }
    return true;
}
