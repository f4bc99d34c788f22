/* SPDX-License-Identifier: Apache-2.0
 *
 * copy_acls.c -- copies the access control lists (the directory acl/, and the names of the lists
 * that protect the root directory) from one cell of a group to another.
 *
 * A node refers to its lists by name, and each list is a file in acl/.  This code writes all files
 * before it sets any node's ACL names, so no node refers to a missing list, and the operator's
 * credential is present before the cell requires it.  Obsolete lists are deleted last.  Every
 * request is safe to repeat, so running it again finishes an interrupted copy.
 *
 * In a joining cell, a temporary list protects the new files until they get their own ACL names.
 *
 * A member's master copies the ACLs too (lockd/steward/acl_sync.h).  This code remains for a cell
 * that is joining, and for masters that run an older build or can't reach the root cell.
 */
#include "tools/lockctl/commands/group/internal.h"

#include "tools/lockctl/commands/group/acl_snapshot.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define ADMINS ACLS "/admins"
#define CREDENTIALS ACLS "/credentials/"
#define TEMPORARY "lockctl-group-add" /* A list; see protect_joiner(). */

/* PRINCIPAL_SIZE holds the longest principal (64 bytes) and a NUL.  The rights are indexes of
 * acl_node.lists. */
enum { PRINCIPAL_SIZE = 65, RIGHT_READ = 0, RIGHT_WRITE = 1 };

struct acl_sync {
    const struct lockctl *ctl;
    struct remote *from, *to;
    bool joining;
    struct acl_snapshot wanted, found;
};

/* ---------------------------------------------------------------- comparing */

static bool same_content(const struct acl_node *a, const struct acl_node *b)
{
    return bytes_equal(bytes_of(a->content.data, a->content.size),
                       bytes_of(b->content.data, b->content.size));
}

static bool same_lists(const struct acl_node *a, const struct acl_node *b)
{
    for (size_t i = 0; i < LEASE_RIGHTS; i++) {
        if (strcmp(a->lists[i], b->lists[i]) != 0) {
            return false;
        }
    }
    return true;
}

/* Returns true if the node looks like one of the access lists that the setting "first_admin" in
 * lockd.conf creates in a new cell: acl/admins with a single line, or a list whose only line
 * includes acl/admins. */
static bool is_initial_list(const struct acl_node *node)
{
    const struct bytes content = bytes_of(node->content.data, node->content.size);
    static const char operators[] = "list admins\n";
    return strcmp(node->name, ADMINS) == 0
               ? content.size > 0 && memchr(content.data, '\n', content.size) ==
                                         content.data + content.size - 1
               : bytes_equal(content, bytes_of(operators, sizeof operators - 1));
}

/* Checks that a joining cell can take the group's ACLs.  Fails if the copy would overwrite or
 * delete one of the cell's own access lists, because these protect its existing data.  If the cell
 * has no data, the lists that were created at its first start protect nothing, and may be
 * replaced. */
static enum exit_code check_joiner(const struct acl_sync *c)
{
    struct wire_request request = acl_request(OP_NODE_STAT, ROOT);
    struct wire_reply reply;
    const enum exit_code code = acl_call(c->ctl, c->to, &request, &reply);
    if (code != EXIT_DONE) {
        return code;
    }
    /* The cell has data if its root directory contains anything besides acl/. */
    const bool has_data = reply.stat.children > 1;
    for (size_t i = c->found.count; i-- > 0;) {
        const struct acl_node *node = &c->found.nodes[i];
        const struct acl_node *wanted = acl_snapshot_find(&c->wanted, node);
        const bool is_from_copy = (strcmp(node->name, ACLS) == 0 && node->content.size == 0) ||
                                  strcmp(node->name, ACLS "/" TEMPORARY) == 0;
        if (!is_from_copy && (has_data || !is_initial_list(node)) &&
            (wanted == NULL || !same_content(node, wanted))) {
            print_error(
                c->ctl, /* name= */ NULL,
                "the cell at %s can't join: it has %s, which %s; all cells have the same "
                "ACLs, so give the group the same file, or remove it from the cell",
                remote_endpoints(c->to), node->name + sizeof ROOT,
                wanted == NULL ? "the group doesn't have" : "differs from the group's");
            return EXIT_CONFLICT;
        }
    }
    return EXIT_DONE;
}

static bool names_a_list(const struct acl_snapshot *tree)
{
    for (size_t i = 0; i < tree->count; i++) {
        for (size_t right = 0; right < LEASE_RIGHTS; right++) {
            if (tree->nodes[i].lists[right][0] != 0) {
                return true;
            }
        }
    }
    return false;
}

static enum exit_code ask_principal(struct remote *r, char ret_principal[PRINCIPAL_SIZE])
{
    struct wire_request request = remote_request(OP_CLIENT_IDENTIFY);
    struct wire_reply reply;
    const enum exit_code code = remote_ask(r, &request, &reply);
    if (code != EXIT_DONE || reply.error != WIRE_OK) {
        return code != EXIT_DONE ? code : remote_refused(r, &reply);
    }
    snprintf(ret_principal, PRINCIPAL_SIZE, "%.*s", width(reply.principal),
             reply.principal.chars);
    return EXIT_DONE;
}

/* Checks that the operator is authenticated as the same principal in the joining cell as in the
 * source cell, or as root.  Under any other principal, the copied ACLs could lock the operator
 * out. */
static enum exit_code check_principal(const struct acl_sync *c)
{
    char here[PRINCIPAL_SIZE] = "", there[PRINCIPAL_SIZE] = "";
    if (!c->joining || !names_a_list(&c->wanted) || remote_withholds_credential(c->to)) {
        return EXIT_DONE;
    }
    enum exit_code code = ask_principal(c->from, here);
    code = code != EXIT_DONE ? code : ask_principal(c->to, there);
    if (code != EXIT_DONE || strcmp(here, there) == 0 || strcmp(there, "root") == 0) {
        return code;
    }
    print_error(c->ctl, /* name= */ NULL,
                "you are %s at %s, but %s at %s, so the group's ACLs could lock you out; use "
                "ports of both cells, with the certificate or credential of an administrator",
                here, remote_endpoints(c->from), there, remote_endpoints(c->to));
    return EXIT_DENIED;
}

/* ----------------------------------------------------------------- writing */

/* Returns true if `node`, which exists only in the destination cell, must be deleted before the
 * source's nodes can be written.  That is so if the source has a node of the same name but another
 * kind, or if one of the node's ancestors is a file in the source. */
static bool is_in_the_way(const struct acl_sync *c, const struct acl_node *node)
{
    const struct acl_snapshot *wanted = &c->wanted;
    for (size_t i = 0; i < wanted->count; i++) {
        const size_t size = strlen(wanted->nodes[i].name);
        if (strncmp(node->name, wanted->nodes[i].name, size) == 0 &&
            (node->name[size] == 0 ||
             (node->name[size] == '/' && wanted->nodes[i].kind == LEASE_FILE))) {
            return true;
        }
    }
    return false;
}

/* Deletes the destination's nodes that the source doesn't have.  With `in_the_way`, deletes only
 * those that would block the copy; without it, only the others. */
static enum exit_code delete_nodes(struct acl_sync *c, bool in_the_way)
{
    enum exit_code code = EXIT_DONE;
    for (size_t i = c->found.count; i-- > 0 && code == EXIT_DONE;) {
        const struct acl_node *node = &c->found.nodes[i];
        if (acl_snapshot_find(&c->wanted, node) == NULL && is_in_the_way(c, node) == in_the_way) {
            struct wire_request request = acl_request(OP_NODE_DELETE, node->name);
            struct wire_reply reply;
            code = acl_call(c->ctl, c->to, &request, &reply);
        }
    }
    return code;
}

/* Returns true if `node` is the administrators' list of the destination cell, that is, the list
 * that grants write access to acl/ there. */
static bool lists_administrators(const struct acl_sync *c, const struct acl_node *node)
{
    return c->found.count > 1 && strncmp(node->name, ACLS "/", sizeof ACLS) == 0 &&
           strcmp(node->name + sizeof ACLS, c->found.nodes[1].lists[RIGHT_WRITE]) == 0;
}

/* Creates or updates the destination's nodes that differ from the source's.  If `administrators` is
 * true, writes only the list of administrators; otherwise writes all other nodes.  The list of
 * administrators must be written last, because the operator's access may depend on another list
 * that it includes. */
static enum exit_code write_contents(struct acl_sync *c, bool administrators)
{
    enum exit_code code = EXIT_DONE;
    for (size_t i = 0; i < c->wanted.count && code == EXIT_DONE; i++) {
        const struct acl_node *node = &c->wanted.nodes[i];
        const struct acl_node *found = acl_snapshot_find(&c->found, node);
        if (lists_administrators(c, node) == administrators &&
            (found == NULL || !same_content(node, found))) {
            struct wire_request request =
                acl_request(found == NULL ? OP_NODE_CREATE : OP_NODE_PUT, node->name);
            struct wire_reply reply;
            request.kind = node->kind;
            request.ttl_ms = node->ttl_ms;
            request.has_content = found != NULL || node->content.size > 0;
            request.content = node->content.size == 0
                                  ? text_of("")
                                  : bytes_of(node->content.data, node->content.size);
            code = acl_call(c->ctl, c->to, &request, &reply);
        }
    }
    return code;
}

static struct wire_request set_lists(const struct acl_node *node)
{
    struct wire_request request = acl_request(OP_NODE_SET_ACL, node->name);
    for (size_t right = 0; right < LEASE_RIGHTS; right++) {
        request.acl[right] = text_of(node->lists[right]);
    }
    return request;
}

static enum exit_code commit(struct remote *r, const struct wire_request *operations,
                             uint32_t count)
{
    struct wire_request request = remote_request(OP_NODE_TXN);
    struct wire_reply reply;
    request.txn.then = operations;
    request.txn.then_count = count;
    const enum exit_code code = remote_ask(r, &request, &reply);
    return code != EXIT_DONE || reply.error == WIRE_OK ? code : remote_refused(r, &reply);
}

/* Returns true if the group is protected, and the copy would create nodes in a joining cell whose
 * acl/ is readable by more clients than its administrators.  In a snapshot, acl/ is nodes[1]. */
static bool would_expose(const struct acl_sync *c)
{
    if (!c->joining || c->wanted.count < 2 || c->wanted.nodes[1].lists[RIGHT_WRITE][0] == 0) {
        return false;
    }
    char *const *lists = c->found.count < 2 ? NULL : c->found.nodes[1].lists;
    if (lists != NULL && lists[RIGHT_READ][0] != 0 &&
        strcmp(lists[RIGHT_READ], lists[RIGHT_WRITE]) == 0) {
        return false;
    }
    for (size_t i = 0; i < c->wanted.count; i++) {
        if (acl_snapshot_find(&c->found, &c->wanted.nodes[i]) == NULL) {
            return true;
        }
    }
    return false;
}

/* A new node inherits the read list of its directory, and that list decides who sees the event of
 * its creation.  So before a joining cell receives any list or credential, this function gives its
 * acl/ a temporary list.  That list admits the operator's principals in both cells, and the group's
 * administrators once their list has arrived.  The copy deletes it last, like any obsolete list. */
static enum exit_code protect_joiner(struct acl_sync *c)
{
    char here[PRINCIPAL_SIZE] = "", there[PRINCIPAL_SIZE] = "";
    char content[2 * PRINCIPAL_SIZE + LEASE_ACL_NAME_MAX + sizeof "list \n"];
    enum exit_code code = ask_principal(c->from, here);
    code = code != EXIT_DONE ? code : ask_principal(c->to, there);
    snprintf(content, sizeof content, "%s\n%s\nlist %s\n", here, there,
             c->wanted.nodes[1].lists[RIGHT_WRITE]);

    struct wire_request request = acl_request(OP_NODE_CREATE, ACLS);
    struct wire_reply reply;
    request.kind = LEASE_DIRECTORY;
    code = code != EXIT_DONE ? code : acl_call(c->ctl, c->to, &request, &reply);

    struct acl_node file = {.name = ACLS "/" TEMPORARY, .lists = {TEMPORARY, TEMPORARY, TEMPORARY}};
    struct acl_node directory = file;
    directory.name = ACLS;
    struct wire_request steps[] = {acl_request(OP_NODE_PUT, file.name), set_lists(&file),
                                   set_lists(&directory)};
    steps[0].has_content = true;
    steps[0].content = text_of(content);
    code = code != EXIT_DONE ? code : commit(c->to, steps, sizeof steps / sizeof steps[0]);
    acl_snapshot_free(&c->found);
    return code != EXIT_DONE ? code : acl_snapshot_read(c->ctl, c->to, &c->found);
}

/* Starts using the operator's credential at a joining cell, now that the credential's file has been
 * copied there.  The cell accepts the credential only if that file has ACLs.  But once any node has
 * ACLs, the cell refuses `lockctl group` requests unless acl/ has them too.  So this function first
 * sets the ACLs of the file and of acl/ in one transaction. */
static enum exit_code resume_credential(struct acl_sync *c)
{
    if (!remote_withholds_credential(c->to)) {
        return EXIT_DONE;
    }
    char top[] = ACLS, file[sizeof CREDENTIALS + CREDENTIAL_ID];
    snprintf(file, sizeof file, CREDENTIALS "%016" PRIx64, remote_credential_id(c->to));
    const struct acl_node *directory =
        acl_snapshot_find(&c->wanted, &(struct acl_node){.name = top, .kind = LEASE_DIRECTORY});
    const struct acl_node *own =
        acl_snapshot_find(&c->wanted, &(struct acl_node){.name = file, .kind = LEASE_FILE});
    if (directory == NULL || own == NULL) {
        print_error(c->ctl, /* name= */ NULL, "the cell at %s doesn't have your credential",
                    remote_endpoints(c->from));
        return EXIT_DENIED;
    }
    const struct wire_request both[] = {set_lists(directory), set_lists(own)};
    const enum exit_code code = commit(c->to, both, sizeof both / sizeof both[0]);
    if (code != EXIT_DONE) {
        return code;
    }
    return remote_use_credential(c->to, /* uses= */ true) ? check_principal(c)
                                                          : acl_out_of_memory(c->ctl);
}

/* Gives each node in the destination the same ACLs as in the source, starting with acl/ and ending
 * with the root directory.  Once any node has an ACL, the cell accepts `lockctl group` requests
 * only from administrators, and the ACLs of acl/ define who those are.  In any other order, an
 * interrupted copy could lock the operator out. */
static enum exit_code write_lists(struct acl_sync *c)
{
    enum exit_code code = EXIT_DONE;
    for (size_t i = 1; i <= c->wanted.count && code == EXIT_DONE; i++) {
        const struct acl_node *node = &c->wanted.nodes[i % c->wanted.count],
                              *found = acl_snapshot_find(&c->found, node);
        if (found == NULL || !same_lists(node, found)) {
            struct wire_request request = set_lists(node);
            struct wire_reply reply;
            code = acl_call(c->ctl, c->to, &request, &reply);
        }
    }
    return code;
}

enum exit_code copy_acls(const struct lockctl *ctl, struct remote *from, struct remote *to,
                         const struct mover_action *action)
{
    struct acl_sync c = {.ctl = ctl, .from = from, .to = to, .joining = action->joining};
    /* The copies first: a change that another writer copies meanwhile must not be undone. */
    enum exit_code code = acl_snapshot_read(ctl, to, &c.found);
    code = code != EXIT_DONE ? code : acl_snapshot_read(ctl, from, &c.wanted);
    code = code != EXIT_DONE || !c.joining || action->is_former ? code : check_joiner(&c);
    code = code != EXIT_DONE ? code : check_principal(&c);
    code = code != EXIT_DONE || !would_expose(&c) ? code : protect_joiner(&c);
    code = code != EXIT_DONE ? code : delete_nodes(&c, /* in_the_way= */ true);
    code = code != EXIT_DONE ? code : write_contents(&c, /* administrators= */ false);
    code = code != EXIT_DONE ? code : write_contents(&c, /* administrators= */ true);
    code = code != EXIT_DONE ? code : resume_credential(&c);
    code = code != EXIT_DONE ? code : write_lists(&c);
    code = code != EXIT_DONE ? code : delete_nodes(&c, /* in_the_way= */ false);
    acl_snapshot_free(&c.wanted);
    acl_snapshot_free(&c.found);
    return code;
}
