/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_copy.c -- executes GROUP_COPY_ACLS, and tracks changes of the ACL nodes; see acl_copy.h.
 *
 * The order changes nodes through the same functions as a client's commands, so it has the same
 * events and accounting.  The root cell has checked rights and quotas, and they aren't checked
 * again, because nothing in this cell may hold up a revocation.  For the same reason, an entry that
 * can't be executed is skipped, and the others take effect.
 */
#include "lease/group/acl_copy.h"

#include "lease/group/internal.h"
#include "lease/state/opener.h"
#include "lease/state/quota.h"
#include "lease/state/timer.h"
#include "lease/twophase/internal.h"
#include "paxos/base/pure.h"

enum {
    SET_ALL = ACL_SET_CONTENT | ACL_SET_NAMES,
    /* An order with more entries invalidates all that clients have cached, not node by node. */
    PREDICTED_MAX = 64,
};

static struct reader entries_of(struct bytes changes)
{
    struct reader r = reader_over(changes);
    read_raw(&r, ACL_CHANGES_HEAD);
    return r;
}

static bool next_entry(struct reader *r, struct acl_entry *ret_entry)
{
    return !r->failed && !read_done(r) && acl_entry_decode(r, ret_entry);
}

/* ----------------------------------------------------------------- version */

uint64_t lease_acls_version(const struct lease_state *l)
{
    return l->group == NULL ? 0 : l->group->acls_version;
}

void group_node_changed(struct lease_state *l, struct bytes path)
{
    struct group *g = l->group;
    if (group_is_sharded(group_top(path))) {
        return;
    }
    g->acls_changed = l->counters.revision;
    if (g->acls_version != 0) {
        g->acls_version++;
        record_changed(l, &g->record);
    }
}

/* ------------------------------------------------------------------ checks */

/* Returns true if a prepared cross-cell transaction may create a top-level name.  The new node
 * inherits the root directory's lists, and the transaction's results are already fixed. */
static bool root_is_reserved(const struct lease_state *l)
{
    for (const struct reservation *r = reservation_after(l, 0); r != NULL;
         r = reservation_after(l, r->view.number)) {
        for (uint32_t i = 0; i < r->view.names; i++) {
            const struct bytes path = r->names[i].path, top = group_top(path);
            const bool may_be_new = top.size == path.size || node_child(l->root, top) == NULL;
            if (r->names[i].written && may_be_new) {
                return true;
            }
        }
    }
    return false;
}

static enum group_verdict check(const struct lease_state *l, const struct group_order *order)
{
    const struct group *g = l->group;
    struct reader r = reader_over(order->acls.data);
    const uint64_t root = read_u64(&r), epoch = read_u64(&r);
    bool changes_root = false;
    while (!read_done(&r)) {
        struct acl_entry e;
        if (!acl_entry_decode(&r, &e) || order->acls.version == 0 ||
            (e.flags != ACL_DELETE && (e.flags == 0 || (e.flags & ~SET_ALL) != 0)) ||
            (e.path.size == 0 && e.flags != ACL_SET_NAMES)) {
            return GROUP_MALFORMED;
        }
        changes_root = changes_root || e.path.size == 0;
    }
    if (g->membership != GROUP_MEMBER) {
        return GROUP_NO_MEMBER;
    }
    if (root != g->map.cells[0].id || root == g->cell || epoch != g->map.epoch ||
        order->acls.version != g->acls_version) {
        return GROUP_OUTDATED;
    }
    return changes_root && root_is_reserved(l) ? GROUP_RESERVED : GROUP_DONE;
}

bool lease_acls_only_added(const struct lease_state *l, struct bytes changes)
{
    struct reader r = entries_of(changes);
    struct acl_entry e;
    struct node *node;
    while (next_entry(&r, &e)) {
        if (node_find(l, e.path, &node) == LEASE_OK) {
            return false;
        }
    }
    return changes.size > ACL_CHANGES_HEAD;
}

/* --------------------------------------------------------------- execution */

/* Gives a file that was just written the time to live that its original has left.  It also gets
 * the original's time of modification, by which a master recognises the next refresh. */
static void copy_timer(struct lease_state *l, struct node *node, const struct acl_entry *e)
{
    if (e->ttl_ms != 0) {
        timer_import(l, node, e->ttl_ms, e->passed_ms, /* expired= */ false,
                     /* may_predate_clock= */ true);
        node->modified_wall_ms = e->modified_wall_ms;
        record_changed(l, &node->record);
    }
}

static void create(struct lease_state *l, const struct lease_at *at,
                   const struct node_lookup *place, const struct acl_entry *e)
{
    if (l->counts.nodes < l->limits.nodes &&
        l->counts.content_bytes + e->content.size <= l->limits.content_bytes) {
        copy_timer(l,
                   node_create_with(l, at, place, (enum lease_kind)e->kind, /* ephemeral= */ false,
                                    e->content, acls_intern(l, e->names, e->owner)),
                   e);
    }
}

static void update(struct lease_state *l, const struct lease_at *at, struct node *node,
                   const struct acl_entry *e)
{
    if ((e->flags & ACL_SET_NAMES) != 0) {
        node_set_acl_names(l, at, node, e->names);
    }
    if ((e->flags & ACL_SET_CONTENT) == 0) {
        return;
    }
    if (node->ephemeral) {
        node_make_permanent(l, node->parent);
        node_close_openers(l, node);
        node_set_lifetime(node, NODE_PERMANENT);
    }
    const struct lease_command put = {
        .type = LEASE_CMD_PUT, .content = e->content, .ttl_ms = LEASE_TTL_NONE};
    node_write(l, at, &put, node);
    copy_timer(l, node, e);
}

static void delete_or_empty(struct lease_state *l, const struct lease_at *at, struct node *node,
                            struct bytes path)
{
    const struct lease_command delete = {.type = LEASE_CMD_DELETE,
                                         .path = path,
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY};
    struct lease_result result;
    if (machine_delete(l, at, &delete, /* session= */ NULL, &result) != LEASE_OK &&
        node->content_size > 0) {
        node_write(l, at, &(struct lease_command){.type = LEASE_CMD_PUT}, node);
    }
}

static void execute(struct lease_state *l, const struct lease_at *at, const struct acl_entry *e)
{
    struct node_lookup place;
    if (node_walk(l, e->path, &place) != LEASE_OK) {
        return;
    }
    if (place.node == NULL) {
        if (e->flags == SET_ALL) {
            create(l, at, &place, e);
        }
    } else if (e->flags == ACL_DELETE) {
        delete_or_empty(l, at, place.node, e->path);
    } else if (place.node->kind == e->kind) {
        update(l, at, place.node, e);
    }
}

enum group_verdict order_copy_acls(struct lease_state *l, const struct lease_at *at,
                                   const struct group_order *order)
{
    const enum group_verdict verdict = check(l, order);
    if (verdict != GROUP_DONE) {
        return verdict;
    }
    struct reader r = entries_of(order->acls.data);
    struct acl_entry e;
    while (next_entry(&r, &e)) {
        execute(l, at, &e);
    }
    l->group->acls_version = order->acls.version + 1;
    return GROUP_DONE;
}

void effects_copy_acls(const struct effects_context *f, const struct group_order *order)
{
    struct reader r = entries_of(order->acls.data);
    struct acl_entry e;
    if (order->acls.version < lease_acls_version(f->l)) {
        return; /* The order will be refused. */
    }
    for (uint32_t count = 0; next_entry(&r, &e); count++) {
        if (count == PREDICTED_MAX) {
            f->caller->changes_all(f->caller->context, LEASE_CHANGES_NODE |
                                                           LEASE_CHANGES_EXISTENCE |
                                                           LEASE_CHANGES_VISIBILITY);
            return;
        }
        const struct lease_command c = {.path = e.path, .kind = (enum lease_kind)e.kind};
        if ((e.flags & ACL_DELETE) != 0) {
            effects_delete(f, &c);
        }
        if ((e.flags & ACL_SET_CONTENT) != 0 && e.path.size > 0) {
            effects_add_creation(f, &c); /* An earlier entry may have deleted the node. */
        }
        if ((e.flags & ACL_SET_NAMES) != 0) {
            effects_set_acl(f, &c);
        }
    }
}
