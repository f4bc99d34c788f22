/* SPDX-License-Identifier: Apache-2.0
 *
 * walk.h -- reads everything below a directory.
 *
 * The nodes come in the order of ls -r: each directory before what is in it, and the nodes of a
 * directory in the byte order of their names.  Several directories are read ahead, so that a
 * tree of many small ones doesn't take a round trip for each.  Memory doesn't grow with the
 * number of nodes.
 *
 * The walk isn't a snapshot: nodes that are created or deleted meanwhile may or may not appear.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_WALK_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_WALK_H

#include "tools/lockctl/commands/tree/calls.h"

enum tree_walk_kind {
    WALK_NODE = 1,
    WALK_END, /* The end of a directory, after all its contents. */
    WALK_LIST /* Only within walk.c: a directory that is still to be read. */
};

struct walk_item {
    enum tree_walk_kind kind;
    struct lockd_entry entry; /* WALK_NODE: its name is `path`. */
    bool unread;              /* WALK_END: the rest of the directory could not be read. */
    /* Private to walk.c: */
    struct list at;      /* In walk.items, in the order above. */
    struct list list_at; /* In walk.lists, the next directories to read. */
    struct tree_call call;
    bool begun;
    char *after; /* The last name that was read. */
    char path[]; /* From the root of the tree, such as "db/host"; "" for the root's end. */
};

struct tree_walk {
    struct calls *calls;
    const char *root; /* The full name. */
    const struct lockd_read_options *options;
    const char *omitted; /* Set it to leave out a node and what is below it; NULL: none. */
    bool has_omitted;    /* The omitted node exists. */
    struct list items, lists;
    struct walk_item *taken;
    size_t held; /* Items in memory. */
    size_t running;
    bool root_read; /* At least the root's first page was read. */
};

/* `options` may be NULL.  All pointers must be valid until walk_end(). */
void walk_begin(struct tree_walk *w, struct calls *calls, const char *root,
                const struct lockd_read_options *options);

/* Returns the next node or end of a directory, valid until the next call.  Returns NULL if
 * there are no more, or the batch has stopped.  A directory that vanishes meanwhile counts as
 * empty.  A directory that may not be read is reported to the batch, like a root that can't be
 * read. */
const struct walk_item *walk_next(struct tree_walk *w);

/* Call it after calls_end(), as calls may still run.  Takes a zeroed walk that never began. */
void walk_end(struct tree_walk *w);

/* Whether this full name is the root of the cell, and whether it is in the directory acl. */
bool name_is_root(const char *name);
bool name_is_acl(const char *name);

#endif
