/* SPDX-License-Identifier: Apache-2.0
 *
 * salvage_acl.c -- keeps a salvaged state from granting rights that lost rows had denied.
 *
 * The ACL names of a lost node are unknown, and may have been stricter than its directory's.
 * So the node that replaces it names an ACL without principals.  A missing ACL grants nothing,
 * but any principal that may write in acl/ could create it.  So an empty file is created under
 * each lost ACL's name.
 */
#include "lease/loader/salvage_internal.h"

#include "lease/state/quota.h"
#include "paxos/base/pure.h"

bool lease_uses_acls(const struct lease_state *l)
{
    return !lease_has_no_acls(l) || node_child(l->root, salvage_acl_directory()) != NULL;
}

static void close_node(const struct lease_salvage *s, struct node *node)
{
    const struct bytes names[LEASE_RIGHTS] = {s->closed, s->closed, s->closed};
    struct acls *previous = node->acls;
    node->acls = acls_intern(s->l, names, owner_of(node));
    acls_unref(s->l, previous);
    record_changed(s->l, &node->record);
}

void salvage_close_directories(struct lease_salvage *s)
{
    s->closes = s->saw_acls || lease_uses_acls(s->l);
    if (!s->closes) {
        return;
    }
    const struct node *lists = node_child(s->l->root, salvage_acl_directory());
    uint64_t number = 1;
    do {
        s->closed = salvage_name("salvaged", number++, s->closed_text);
    } while (lists != NULL && lists->kind == LEASE_DIRECTORY &&
             node_child(lists, s->closed) != NULL);
    for (const struct clue *clue = clue_of(tree_first(&s->clues)); clue != NULL;
         clue = clue_of(tree_next(&clue->by_key))) {
        if (clue->stands_in) {
            struct node *node = node_find_instance(s->l, clue->key.id);
            close_node(s, node);
            salvage_report(s, LEASE_LOST_RIGHTS, node);
        }
    }
}

/* ------------------------------------------------------- what the log created */

/* Such a node has its directory's ACL names, and perhaps the content of a closed file. */
static void close_successor(const struct lease_salvage *s, struct node *node)
{
    if (node == NULL || node->record.key.id <= s->instances ||
        bytes_equal(acls_name(node->acls, LEASE_READ), s->closed)) {
        return;
    }
    /* The lost file might have refused the write, which grants rights. */
    const struct node *top = node;
    while (top->parent != s->l->root) {
        top = top->parent;
    }
    const bool grants = node->kind == LEASE_FILE && top != node &&
                        bytes_equal(node_name(top), salvage_acl_directory());
    if (grants) {
        node_set_content(s->l, node, bytes_of("", 0));
    }
    close_node(s, node);
    salvage_report(s, grants ? LEASE_LOST_LIST : LEASE_LOST_RIGHTS, node);
}

static void close_successors(const struct lease_salvage *s)
{
    for (const struct clue *clue = clue_of(tree_first(&s->clues)); clue != NULL;
         clue = clue_of(tree_next(&clue->by_key))) {
        const struct node *parent = clue->is_lost ? clue_parent(s, clue) : NULL;
        if (parent != NULL) {
            close_successor(s, node_child(parent, clue_name(clue)));
        }
    }
    const struct record_key first = {.kind = RECORD_NODE, .id = s->instances + 1};
    for (struct record *record = s->unidentified == 0 ? NULL : record_from(s->l, first);
         record != NULL; record = record_next(record)) {
        close_successor(s, node_of(record));
    }
}

/* -------------------------------------------------------------------- lists */

static struct node *add_closed(const struct lease_salvage *s, struct node *parent,
                               struct bytes name, enum lease_kind kind)
{
    struct node *node = salvage_add_node(s->l, parent, name, kind, /* instance= */ 0);
    close_node(s, node);
    return node;
}

static void ensure_list(const struct lease_salvage *s, struct bytes name)
{
    if (name.size == 0 || !acl_name_valid(name)) {
        return;
    }
    struct node *lists = node_child(s->l->root, salvage_acl_directory());
    if (lists == NULL) {
        lists = add_closed(s, s->l->root, salvage_acl_directory(), LEASE_DIRECTORY);
        salvage_report(s, LEASE_LOST_RIGHTS, lists);
    }
    if (lists->kind == LEASE_DIRECTORY && node_child(lists, name) == NULL) {
        const struct node *list = add_closed(s, lists, name, LEASE_FILE);
        if (!bytes_equal(name, s->closed)) {
            salvage_report(s, LEASE_LOST_LIST, list);
        }
    }
}

/* The new files are appended, so this also reaches the ACL that they name. */
static void ensure_lists(const struct lease_salvage *s)
{
    const struct lease_state *l = s->l;
    for (struct record *record = record_from(l, (struct record_key){.kind = RECORD_NODE});
         record != NULL; record = record_next(record)) {
        const struct node *node = node_of(record);
        for (int right = 0; right < LEASE_RIGHTS; right++) {
            ensure_list(s, acls_name(node->acls, (enum lease_right)right));
        }
        struct bytes rest =
            acl_file(l, node_name(node)) == node ? node_content(node) : bytes_of(NULL, 0);
        while (rest.size > 0) {
            ensure_list(s, acl_next_included(&rest));
        }
    }
}

void lease_salvage_revoke_credentials(struct lease_salvage *s)
{
    const struct node *lists = node_child(s->l->root, salvage_acl_directory());
    if (!s->closes || lists == NULL || lists->kind != LEASE_DIRECTORY) {
        return;
    }
    const struct node *directory = node_child(lists, bytes_of("credentials", 11));
    if (directory == NULL || directory->kind != LEASE_DIRECTORY) {
        return;
    }
    for (struct node *node = node_first_after(directory, bytes_of(NULL, 0)); node != NULL;
         node = node_next(node)) {
        if (node->kind == LEASE_FILE) {
            node_set_content(s->l, node, bytes_of("", 0));
            close_node(s, node);
            salvage_report(s, LEASE_LOST_LIST, node);
        }
    }
}

void salvage_close_rest(struct lease_salvage *s)
{
    if (s->closes) {
        close_successors(s);
        ensure_lists(s);
    }
}
