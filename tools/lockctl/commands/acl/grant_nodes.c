/* SPDX-License-Identifier: Apache-2.0
 *
 * grant_nodes.c -- see grant_nodes.h; grant.c explains the rules.
 */
#include "tools/lockctl/commands/acl/grant_nodes.h"

#include "paxos/base/hash.h"
#include "paxos/base/hash_table_malloc.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { BUCKETS_FIRST = 8 };

/* A list that a node in the directory has, and that is neither the directory's old list nor its
 * new one. */
struct other_list {
    struct hash_link by_name;
    bool linked; /* link_grant() has seen this list. */
    bool includes_grant;
    char name[];
};

static uint64_t hash_of_other_list(const void *context, const struct hash_link *link)
{
    (void)context;
    const char *name = HASH_ELEMENT(link, const struct other_list, by_name)->name;
    return hash64(name, strlen(name));
}

static bool has_name(const struct hash_link *link, const void *name)
{
    return strcmp(HASH_ELEMENT(link, const struct other_list, by_name)->name, name) == 0;
}

static void *allocate_buckets(void *context, size_t size)
{
    (void)context;
    return batch_allocate(size);
}

static bool is_below(const char *path, const char *directory)
{
    const size_t size = strcmp(directory, "/") == 0 ? 0 : strlen(directory);
    return strncmp(path, directory, size) == 0 && path[size] == '/' && path[size + 1] != 0;
}

/* If the list `name` belongs to an earlier grant further down, lets it inherit the new list. */
static enum exit_code link_grant(struct grant *g, const struct grant_list *own, const char *name)
{
    enum exit_code code = EXIT_DONE;
    bool outdated = true;
    for (int attempt = 0; outdated && attempt < GRANT_ATTEMPTS_MAX; attempt++) {
        struct grant_list list;
        outdated = false;
        code = grant_list_read(g->ctl, name, &list);
        if (list.path != NULL && is_below(list.path, g->path) &&
            strcmp(list.inherited, own->inherited) == 0) {
            memcpy(list.inherited, own->name, sizeof list.inherited);
            list.edited = true;
            code = grant_list_check(g->ctl, g->name, &list);
            code = code == EXIT_DONE ? grant_lists_write(g->ctl, &list, 1, &outdated) : code;
        }
        grant_list_free(&list);
    }
    return code;
}

/* Whether the grantees have this right on a node that has the different list `name`.  With
 * `replaces`, first links that list to the new one if it belongs to an earlier grant. */
static bool is_granted(struct grant *g, struct acl_tree *tree, enum right right,
                       const char *node, const char *name, bool replaces)
{
    const struct grant_list *own = &g->lists[right];
    struct hash_table *others = &g->others[right];
    const uint64_t hash = hash64(name, strlen(name));
    struct hash_link *link = hash_table_find(others, hash, has_name, name);
    struct other_list *other = link == NULL ? NULL : HASH_ELEMENT(link, struct other_list, by_name);
    if (other != NULL && (other->linked || !replaces)) {
        return other->includes_grant;
    }
    if (other == NULL) {
        other = batch_allocate(sizeof *other + strlen(name) + 1);
        strcpy(other->name, name);
        const struct hash_allocator allocator = {allocate_buckets, hash_malloc_release, NULL};
        (void)hash_table_reserve(others, BUCKETS_FIRST, hash_of_other_list, allocator);
        hash_table_add(others, &other->by_name, hash);
    }
    const enum exit_code code =
        replaces && strchr(name, ':') != NULL ? link_grant(g, own, name) : EXIT_DONE;
    if (code != EXIT_DONE) {
        batch_refuse(&tree->batch, node, code, "its list %s could not be extended", name);
    }
    char line[sizeof "list " + ACL_NAME_MAX];
    snprintf(line, sizeof line, "list %s", own->name);
    other->linked = replaces;
    other->includes_grant = acl_list_includes(g->ctl, name, line);
    return other->includes_grant;
}

static void report_kept(struct grant *g, const char *node, enum right right, const char *list)
{
    if (++g->kept <= BATCH_NAMED_MAX || g->ctl->verbose) {
        print_error(g->ctl, node, "keeps its own %s list %s; to include it, grant it by name",
                    right_names[right], list);
    }
}

/* A right's bit in `flags` means that this node, or one above it, has a different list.  Below
 * such a node the old list wasn't inherited but set on purpose, so it isn't replaced. */
bool grant_decide(struct acl_tree *tree, const char *name, const struct lockd_acl *present,
                  unsigned *flags, struct lockd_acl *ret_wanted)
{
    struct grant *g = (struct grant *)tree->context;
    for (enum right right = READ; right < RIGHTS; right++) {
        const struct grant_list *own = &g->lists[right];
        const char *list = list_of(present, right);
        const bool replaces = own->replacing && (*flags & 1U << right) == 0;
        if (!g->gives[right] || strcmp(list, own->name) == 0) {
            continue;
        }
        if (replaces && strcmp(list, own->inherited) == 0) {
            *(right == READ ? &ret_wanted->read : &ret_wanted->write) = own->name;
            continue;
        }
        *flags |= 1U << right;
        if (list[0] != 0 && !is_granted(g, tree, right, name, list, replaces)) {
            report_kept(g, name, right, list);
            return right != READ; /* Nothing in a closed directory is opened. */
        }
    }
    return true;
}

void grant_forget_others(struct grant *g)
{
    for (enum right right = READ; right < RIGHTS; right++) {
        struct hash_walk walk = {.table = &g->others[right]};
        for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
            free(HASH_ELEMENT(link, struct other_list, by_name));
        }
        free(g->others[right].first);
        g->others[right] = (struct hash_table){.buckets = 0};
    }
}
