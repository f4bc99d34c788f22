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
 * A member's master copies the ACLs too (lockd/steward/acl_sync.h).  This code remains for a cell
 * that is joining, and for masters that run an older build or can't reach the root cell.
 */
#include "tools/lockctl/commands/group/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define ROOT "/ls/local"
#define ACLS ROOT "/acl"
#define ADMINS ACLS "/admins"
#define CREDENTIALS ACLS "/credentials/"

/* PRINCIPAL_SIZE holds the longest principal (64 bytes) and a NUL.  RIGHT_WRITE is the index of the
 * write ACL in acl_node.lists. */
enum { PRINCIPAL_SIZE = 65, RIGHT_WRITE = 1 };

/* A node as read from a cell.  It owns its strings and its content; see free_node(). */
struct acl_node {
    char *name;
    enum wire_kind kind;
    struct wire_buffer content;
    uint64_t ttl_ms; /* The node's time to live; 0 if it doesn't expire. */
    char *lists[WIRE_RIGHTS];
};

/* One cell's root directory and all nodes of its acl/.  They are sorted by name, so the root
 * directory comes first, and each directory precedes its children. */
struct acl_snapshot {
    struct acl_node *nodes;
    size_t count, capacity;
};

struct acl_sync {
    const struct lockctl *ctl;
    struct remote *from, *to;
    bool joining;
    struct acl_snapshot wanted, found;
};

static enum exit_code out_of_memory(const struct lockctl *ctl)
{
    print_error(ctl, /* name= */ NULL, "out of memory");
    return EXIT_OTHER;
}

static struct wire_request request_for(enum operation method, const char *name)
{
    struct wire_request request = remote_request(method);
    request.name = text_of(name);
    return request;
}

/* Sends a request to the cell, and prints an error if it fails.  "No such node" and "exists" count
 * as success, because clients may change the ACLs during the copy.  `lockctl group` compares the
 * two cells' ACLs again afterwards. */
static enum exit_code call(const struct lockctl *ctl, struct remote *r,
                           struct wire_request *request, struct wire_reply *ret_reply)
{
    const enum exit_code code = remote_ask(r, request, ret_reply);
    if (code != EXIT_DONE) {
        return code;
    }
    const enum wire_error error = ret_reply->error;
    if (error == WIRE_OK || error == WIRE_NO_NODE || error == WIRE_EXISTS) {
        return EXIT_DONE;
    }
    const bool denied = error == WIRE_DENIED;
    print_error(ctl, /* name= */ NULL, "copying %.*s: the cell at %s refuses: %.*s%s",
                width(request->name), request->name.data, remote_endpoints(r),
                width(ret_reply->message), ret_reply->message.data,
                denied ? "; you need all three rights on each node that differs, and must be "
                         "able to read all of acl"
                       : "");
    return denied ? EXIT_DENIED : error == WIRE_OVERLOADED ? EXIT_AGAIN : EXIT_OTHER;
}

/* ----------------------------------------------------------------- reading */

static void free_node(struct acl_node *node)
{
    free(node->name);
    wire_buffer_free(&node->content);
    for (size_t i = 0; i < WIRE_RIGHTS; i++) {
        free(node->lists[i]);
    }
}

static void free_tree(struct acl_snapshot *tree)
{
    for (size_t i = 0; i < tree->count; i++) {
        free_node(&tree->nodes[i]);
    }
    free(tree->nodes);
}

/* Appends a node named `directory`/`child` to the tree, or `directory` itself if `child` is empty.
 * Returns false if out of memory. */
static bool add_node(struct acl_snapshot *tree, const char *directory, struct wire_text child)
{
    if (tree->count == tree->capacity) {
        const size_t capacity = 2 * tree->capacity + 16;
        struct acl_node *nodes = realloc(tree->nodes, capacity * sizeof *nodes);
        if (nodes == NULL) {
            return false;
        }
        tree->nodes = nodes;
        tree->capacity = capacity;
    }
    char *name = NULL;
    if (asprintf(&name, "%s%s%.*s", directory, child.size > 0 ? "/" : "", width(child),
                 child.data) < 0) {
        return false;
    }
    tree->nodes[tree->count++] = (struct acl_node){.name = name};
    return true;
}

static enum exit_code read_lists(const struct lockctl *ctl, struct remote *r,
                                 struct acl_node *node)
{
    struct wire_request request = request_for(OP_NODE_GET_ACL, node->name);
    struct wire_reply reply;
    const enum exit_code code = call(ctl, r, &request, &reply);
    if (code != EXIT_DONE || reply.error != WIRE_OK) {
        node->kind = WIRE_KIND_NONE;
        return code;
    }
    for (size_t i = 0; i < WIRE_RIGHTS; i++) {
        node->lists[i] =
            strndup(reply.acl[i].size == 0 ? "" : reply.acl[i].data, reply.acl[i].size);
        if (node->lists[i] == NULL) {
            return out_of_memory(ctl);
        }
    }
    return EXIT_DONE;
}

/* Reads the metadata and content of `node->name` from the cell, and the names of the ACLs that
 * protect it.  If the node doesn't exist there, `node->kind` stays WIRE_KIND_NONE. */
static enum exit_code read_node(const struct lockctl *ctl, struct remote *r,
                                struct acl_node *node)
{
    struct wire_request request = request_for(OP_NODE_STAT, node->name);
    struct wire_reply reply;
    enum exit_code code = call(ctl, r, &request, &reply);
    if (code != EXIT_DONE || reply.error != WIRE_OK) {
        return code;
    }
    if (reply.stat.ephemeral) {
        print_error(ctl, /* name= */ NULL,
                    "%s in the cell at %s is ephemeral, so a copy would outlast it; close it, "
                    "and repeat the command",
                    node->name + sizeof ROOT, remote_endpoints(r));
        return EXIT_CONFLICT;
    }
    node->kind = reply.stat.kind;
    node->ttl_ms = reply.ttl_ms;
    if (reply.stat.size > 0) {
        request = request_for(OP_NODE_GET, node->name);
        code = call(ctl, r, &request, &reply);
        if (code == EXIT_DONE && reply.error == WIRE_OK && reply.content.size > 0) {
            wire_append(&node->content, reply.content.data, reply.content.size);
        }
    }
    if (code != EXIT_DONE || node->content.failed) {
        return code != EXIT_DONE ? code : out_of_memory(ctl);
    }
    return read_lists(ctl, r, node);
}

static enum exit_code add_children(const struct lockctl *ctl, struct remote *r,
                                   struct acl_snapshot *tree, const char *directory)
{
    struct wire_request request = request_for(OP_NODE_LIST, directory);
    for (;;) {
        struct wire_reply reply;
        const enum exit_code code = call(ctl, r, &request, &reply);
        if (code != EXIT_DONE || reply.error != WIRE_OK) {
            return code;
        }
        for (uint32_t i = 0; i < reply.children_count; i++) {
            if (!add_node(tree, directory, reply.children[i].name)) {
                return out_of_memory(ctl);
            }
        }
        if (!reply.more || reply.children_count == 0) {
            return EXIT_DONE;
        }
        request.after = text_of(tree->nodes[tree->count - 1].name + strlen(directory) + 1);
    }
}

static int compare_nodes(const void *a, const void *b)
{
    return strcmp(((const struct acl_node *)a)->name, ((const struct acl_node *)b)->name);
}

static enum exit_code read_tree(const struct lockctl *ctl, struct remote *r,
                                struct acl_snapshot *tree)
{
    if (!add_node(tree, ROOT, text_of("")) || !add_node(tree, ACLS, text_of(""))) {
        return out_of_memory(ctl);
    }
    /* For the root directory, read only the names of its ACLs, not its content or children. */
    tree->nodes[0].kind = WIRE_DIRECTORY;
    for (size_t i = 0; i < tree->count; i++) {
        enum exit_code code = (i == 0 ? read_lists : read_node)(ctl, r, &tree->nodes[i]);
        if (code == EXIT_DONE && i > 0 && tree->nodes[i].kind == WIRE_DIRECTORY) {
            code = add_children(ctl, r, tree, tree->nodes[i].name);
        }
        if (code != EXIT_DONE) {
            return code;
        }
    }
    size_t count = 0;
    for (size_t i = 0; i < tree->count; i++) {
        if (tree->nodes[i].kind == WIRE_KIND_NONE) {
            free_node(&tree->nodes[i]);
        } else {
            tree->nodes[count++] = tree->nodes[i];
        }
    }
    tree->count = count;
    qsort(tree->nodes, tree->count, sizeof *tree->nodes, compare_nodes);
    return EXIT_DONE;
}

/* ---------------------------------------------------------------- comparing */

/* Returns the node in `tree` that has the same name and kind as `node`, or NULL if there is
 * none. */
static const struct acl_node *counterpart(const struct acl_snapshot *tree,
                                          const struct acl_node *node)
{
    const struct acl_node *other =
        bsearch(node, tree->nodes, tree->count, sizeof *node, compare_nodes);
    return other != NULL && other->kind == node->kind ? other : NULL;
}

static bool same_content(const struct acl_node *a, const struct acl_node *b)
{
    return bytes_equal(bytes_of(a->content.data, a->content.size),
                       bytes_of(b->content.data, b->content.size));
}

static bool same_lists(const struct acl_node *a, const struct acl_node *b)
{
    for (size_t i = 0; i < WIRE_RIGHTS; i++) {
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
    struct wire_request request = request_for(OP_NODE_STAT, ROOT);
    struct wire_reply reply;
    const enum exit_code code = call(c->ctl, c->to, &request, &reply);
    if (code != EXIT_DONE) {
        return code;
    }
    /* The cell has data if its root directory contains anything besides acl/. */
    const bool has_data = reply.stat.children > 1;
    for (size_t i = c->found.count; i-- > 0;) {
        const struct acl_node *node = &c->found.nodes[i], *wanted = counterpart(&c->wanted, node);
        const bool is_empty_top = strcmp(node->name, ACLS) == 0 && node->content.size == 0;
        if (!is_empty_top && (has_data || !is_initial_list(node)) &&
            (wanted == NULL || !same_content(node, wanted))) {
            print_error(
                c->ctl, /* name= */ NULL,
                "the cell at %s can't join: it has %s, which %s; all cells have the same "
                "ACLs, so add it to the group, or remove it from the cell",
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
        for (size_t right = 0; right < WIRE_RIGHTS; right++) {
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
             reply.principal.data);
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
             (node->name[size] == '/' && wanted->nodes[i].kind == WIRE_FILE))) {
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
        if (counterpart(&c->wanted, node) == NULL && is_in_the_way(c, node) == in_the_way) {
            struct wire_request request = request_for(OP_NODE_DELETE, node->name);
            struct wire_reply reply;
            code = call(c->ctl, c->to, &request, &reply);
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
        const struct acl_node *node = &c->wanted.nodes[i], *found = counterpart(&c->found, node);
        if (lists_administrators(c, node) == administrators &&
            (found == NULL || !same_content(node, found))) {
            struct wire_request request =
                request_for(found == NULL ? OP_NODE_CREATE : OP_NODE_PUT, node->name);
            struct wire_reply reply;
            request.kind = node->kind;
            request.ttl_ms = node->ttl_ms;
            request.has_content = found != NULL || node->content.size > 0;
            request.content = node->content.size == 0
                                  ? text_of("")
                                  : (struct wire_text){node->content.data, node->content.size};
            code = call(c->ctl, c->to, &request, &reply);
        }
    }
    return code;
}

static struct wire_request set_lists(const struct acl_node *node)
{
    struct wire_request request = request_for(OP_NODE_SET_ACL, node->name);
    for (size_t right = 0; right < WIRE_RIGHTS; right++) {
        request.acl[right] = text_of(node->lists[right]);
    }
    return request;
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
        counterpart(&c->wanted, &(struct acl_node){.name = top, .kind = WIRE_DIRECTORY});
    const struct acl_node *own =
        counterpart(&c->wanted, &(struct acl_node){.name = file, .kind = WIRE_FILE});
    if (directory == NULL || own == NULL) {
        print_error(c->ctl, /* name= */ NULL, "the cell at %s doesn't have your credential",
                    remote_endpoints(c->from));
        return EXIT_DENIED;
    }
    const struct wire_request both[] = {set_lists(directory), set_lists(own)};
    struct wire_request request = remote_request(OP_NODE_TXN);
    struct wire_reply reply;
    request.then = both;
    request.then_count = sizeof both / sizeof both[0];
    const enum exit_code code = remote_ask(c->to, &request, &reply);
    if (code != EXIT_DONE || reply.error != WIRE_OK) {
        return code != EXIT_DONE ? code : remote_refused(c->to, &reply);
    }
    return remote_use_credential(c->to, /* uses= */ true) ? check_principal(c)
                                                          : out_of_memory(c->ctl);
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
                              *found = counterpart(&c->found, node);
        if (found == NULL || !same_lists(node, found)) {
            struct wire_request request = set_lists(node);
            struct wire_reply reply;
            code = call(c->ctl, c->to, &request, &reply);
        }
    }
    return code;
}

enum exit_code copy_acls(const struct lockctl *ctl, struct remote *from, struct remote *to,
                         bool joining)
{
    struct acl_sync c = {.ctl = ctl, .from = from, .to = to, .joining = joining};
    /* The copies first: a change that another writer copies meanwhile must not be undone. */
    enum exit_code code = read_tree(ctl, to, &c.found);
    code = code != EXIT_DONE ? code : read_tree(ctl, from, &c.wanted);
    code = code != EXIT_DONE || !joining ? code : check_joiner(&c);
    code = code != EXIT_DONE ? code : check_principal(&c);
    code = code != EXIT_DONE ? code : delete_nodes(&c, /* in_the_way= */ true);
    code = code != EXIT_DONE ? code : write_contents(&c, /* administrators= */ false);
    code = code != EXIT_DONE ? code : write_contents(&c, /* administrators= */ true);
    code = code != EXIT_DONE ? code : resume_credential(&c);
    code = code != EXIT_DONE ? code : write_lists(&c);
    code = code != EXIT_DONE ? code : delete_nodes(&c, /* in_the_way= */ false);
    free_tree(&c.wanted);
    free_tree(&c.found);
    return code;
}
