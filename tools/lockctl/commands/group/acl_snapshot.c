/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_snapshot.c -- see acl_snapshot.h.
 */
#include "tools/lockctl/commands/group/acl_snapshot.h"

#include <stdio.h>
#include <stdlib.h>

enum exit_code acl_out_of_memory(const struct lockctl *ctl)
{
    print_error(ctl, /* name= */ NULL, "out of memory");
    return EXIT_OTHER;
}

struct wire_request acl_request(enum operation method, const char *name)
{
    struct wire_request request = remote_request(method);
    request.name = text_of(name);
    return request;
}

enum exit_code acl_call(const struct lockctl *ctl, struct remote *r, struct wire_request *request,
                        struct wire_reply *ret_reply)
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
                width(request->name), request->name.chars, remote_endpoints(r),
                width(ret_reply->message), ret_reply->message.chars,
                denied ? "; you need all three rights on each node that differs, and must be "
                         "able to read all of acl"
                       : "");
    return denied ? EXIT_DENIED : error == WIRE_OVERLOADED ? EXIT_AGAIN : EXIT_OTHER;
}

static void free_node(struct acl_node *node)
{
    free(node->name);
    wire_buffer_free(&node->content);
    for (size_t i = 0; i < LEASE_RIGHTS; i++) {
        free(node->lists[i]);
    }
}

void acl_snapshot_free(struct acl_snapshot *tree)
{
    for (size_t i = 0; i < tree->count; i++) {
        free_node(&tree->nodes[i]);
    }
    free(tree->nodes);
    *tree = (struct acl_snapshot){0};
}

/* Appends a node named `directory`/`child` to the tree, or `directory` itself if `child` is empty.
 * Returns false if out of memory. */
static bool add_node(struct acl_snapshot *tree, const char *directory, struct bytes child)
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
                 child.chars) < 0) {
        return false;
    }
    tree->nodes[tree->count++] = (struct acl_node){.name = name};
    return true;
}

static enum exit_code read_lists(const struct lockctl *ctl, struct remote *r,
                                 struct acl_node *node)
{
    struct wire_request request = acl_request(OP_NODE_GET_ACL, node->name);
    struct wire_reply reply;
    const enum exit_code code = acl_call(ctl, r, &request, &reply);
    if (code != EXIT_DONE || reply.error != WIRE_OK) {
        node->kind = LEASE_KIND_NONE;
        return code;
    }
    for (size_t i = 0; i < LEASE_RIGHTS; i++) {
        node->lists[i] =
            strndup(reply.acl[i].size == 0 ? "" : reply.acl[i].chars, reply.acl[i].size);
        if (node->lists[i] == NULL) {
            return acl_out_of_memory(ctl);
        }
    }
    return EXIT_DONE;
}

/* Reads the metadata and content of `node->name` from the cell, and the names of the ACLs that
 * protect it.  If the node doesn't exist there, `node->kind` stays LEASE_KIND_NONE. */
static enum exit_code read_node(const struct lockctl *ctl, struct remote *r,
                                struct acl_node *node)
{
    struct wire_request request = acl_request(OP_NODE_STAT, node->name);
    struct wire_reply reply;
    enum exit_code code = acl_call(ctl, r, &request, &reply);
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
        request = acl_request(OP_NODE_GET, node->name);
        code = acl_call(ctl, r, &request, &reply);
        if (code == EXIT_DONE && reply.error == WIRE_OK && reply.content.size > 0) {
            wire_append(&node->content, reply.content.chars, reply.content.size);
        }
    }
    if (code != EXIT_DONE || node->content.failed) {
        return code != EXIT_DONE ? code : acl_out_of_memory(ctl);
    }
    return read_lists(ctl, r, node);
}

static enum exit_code add_children(const struct lockctl *ctl, struct remote *r,
                                   struct acl_snapshot *tree, const char *directory)
{
    struct wire_request request = acl_request(OP_NODE_LIST, directory);
    for (;;) {
        struct wire_reply reply;
        const enum exit_code code = acl_call(ctl, r, &request, &reply);
        if (code != EXIT_DONE || reply.error != WIRE_OK) {
            return code;
        }
        for (uint32_t i = 0; i < reply.children_count; i++) {
            if (!add_node(tree, directory, reply.children[i].name)) {
                return acl_out_of_memory(ctl);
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

enum exit_code acl_snapshot_read(const struct lockctl *ctl, struct remote *r,
                                 struct acl_snapshot *tree)
{
    if (!add_node(tree, ROOT, text_of("")) || !add_node(tree, ACLS, text_of(""))) {
        return acl_out_of_memory(ctl);
    }
    /* For the root directory, read only the names of its ACLs, not its content or children. */
    tree->nodes[0].kind = LEASE_DIRECTORY;
    for (size_t i = 0; i < tree->count; i++) {
        enum exit_code code = (i == 0 ? read_lists : read_node)(ctl, r, &tree->nodes[i]);
        if (code == EXIT_DONE && i > 0 && tree->nodes[i].kind == LEASE_DIRECTORY) {
            code = add_children(ctl, r, tree, tree->nodes[i].name);
        }
        if (code != EXIT_DONE) {
            return code;
        }
    }
    size_t count = 0;
    for (size_t i = 0; i < tree->count; i++) {
        if (tree->nodes[i].kind == LEASE_KIND_NONE) {
            free_node(&tree->nodes[i]);
        } else {
            tree->nodes[count++] = tree->nodes[i];
        }
    }
    tree->count = count;
    qsort(tree->nodes, tree->count, sizeof *tree->nodes, compare_nodes);
    return EXIT_DONE;
}

const struct acl_node *acl_snapshot_find(const struct acl_snapshot *tree,
                                         const struct acl_node *node)
{
    const struct acl_node *other =
        bsearch(node, tree->nodes, tree->count, sizeof *node, compare_nodes);
    return other != NULL && other->kind == node->kind ? other : NULL;
}
