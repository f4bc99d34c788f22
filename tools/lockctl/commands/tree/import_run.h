/* SPDX-License-Identifier: Apache-2.0
 *
 * import_run.h -- what the files of lockctl import share.
 *
 *     import.c           the command, and what it prints
 *     import_list.c      lists and checks the source
 *     import_surplus.c   for --delete, finds what the cell has and the source lacks
 *     import_steps.c     compares the source with the cell, and writes node by node
 *     import_txn.c       writes everything in one transaction
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_IMPORT_RUN_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_IMPORT_RUN_H

#include "tools/lockctl/commands/tree/import_list.h"
#include "tools/lockctl/commands/tree/walk.h"

enum surplus_state {
    SURPLUS_DUE,  /* It is to be deleted. */
    SURPLUS_GONE, /* It was deleted, perhaps by another client. */
    SURPLUS_KEPT, /* It can't or mustn't be deleted, or has such a node below it. */
};

/* A node that the cell has and the source lacks. */
struct surplus {
    struct list at;
    struct surplus *parent; /* NULL: the source has the directory of this node. */
    struct lockd_stat stat;
    enum surplus_state state;
    bool denied;
    bool content_only; /* The source has this directory, but no content for it. */
    /* The source has a node of the other kind under this name, or under a name above it. */
    bool in_the_way;
    size_t depth; /* The number of its `parent`s. */
    char *name;   /* In full; malloc'ed. */
};

struct import_counts {
    uint64_t written, unchanged, directories, deleted;
};

struct import_run {
    struct lockctl *ctl;
    bool atomic; /* Write everything in one transaction, or nothing. */
    bool deletes, allow_empty, dry_run;
    const char *target;
    struct calls calls;
    struct node_batch batch;
    struct import_list list;
    struct tree_walk walk;
    struct list surplus; /* Each node before its directory. */
    struct lockd_session *session;
    /* The result of a stat of the target.  With LOCKD_E_DENIED, the target may or may not
     * exist. */
    enum lockd_rc found;
    bool target_ephemeral;
    uint64_t target_size; /* Of the target's own content. */
    uint64_t done;        /* Entries of the list, for the progress line. */
    uint64_t ephemeral;   /* Surplus nodes that are kept because they are ephemeral. */
    struct import_counts counts;
};

/* ------------------------------------------------------------ import_steps.c */

/* Whether this file has the content of its directory. */
bool import_is_content(const struct import_entry *entry);
/* Returns the full name of the entry's node, which the caller frees. */
char *import_node_name(const struct import_run *i, const struct import_entry *entry);
/* Whether the cell has the file as the import would leave it. */
bool import_is_unchanged(const struct import_run *i, const struct import_entry *entry,
                         const void *content, size_t size);
/* The operation that writes the file.  It borrows `name` and `content`. */
struct lockd_op import_put_of(const struct import_run *i, const struct import_entry *entry,
                              const char *name, const void *content, size_t size);

/* Finds out which of the source's nodes exist in the cell. */
void import_compare(struct import_run *i);
void import_write_one_by_one(struct import_run *i);
/* Makes the source's directories permanent where they existed only for ephemeral locks. */
void import_keep_directories(struct import_run *i);
/* Call it after calls_end(). */
void import_free_steps(struct import_run *i);

/* -------------------------------------------------------------- import_txn.c */

/* Whether one transaction can do the import.  With --atomic, reports if it can't. */
bool import_fits(struct import_run *i);

enum import_outcome {
    IMPORT_WRITTEN,
    IMPORT_REFUSED,    /* The reason was reported. */
    IMPORT_ONE_BY_ONE, /* One transaction can't do it, but single writes may. */
};
enum import_outcome import_write_at_once(struct import_run *i);

/* ---------------------------------------------------------- import_surplus.c */

/* Fills `i->surplus`.  Reports what forbids the whole import. */
void surplus_find(struct import_run *i);
/* Reports the nodes that are known to resist deletion, and keeps them. */
void surplus_keep_protected(struct import_run *i);
/* The operation that deletes the node.  It borrows the name. */
struct lockd_op surplus_op(const struct surplus *s);
/* Takes the outcome of that operation, and reports a failure. */
void surplus_take(struct import_run *i, struct surplus *s, enum lockd_rc rc,
                  const struct lockd_answer *answer);
/* Reports how many deletions a failure has prevented, if any. */
void surplus_report_left(struct import_run *i);
void surplus_free(struct import_run *i);

#endif
