/* SPDX-License-Identifier: Apache-2.0
 *
 * salvage_internal.h -- shared by the files that implement salvage.h.
 *
 *     salvage_clues.c   learns the names of lost nodes, and how high the counters were
 *     salvage.c         loads the rows, and replaces those that others depend on
 *     salvage_acl.c     closes what stands in for a lost node
 *     salvage_znodes.c  does all that for the tree of znodes
 */
#ifndef LEASE_LOADER_SALVAGE_INTERNAL_H
#define LEASE_LOADER_SALVAGE_INTERNAL_H

#include "lease/loader/salvage.h"
#include "lease/state/node.h"

enum { SALVAGE_NAME_MAX = 32 }; /* A word and a number. */

/* What history or a damaged row shows about a record that may be lost. */
struct clue {
    struct tree_link by_key;
    struct record_key key; /* For a node, `sub` is 0. */
    uint64_t parent;       /* 0: not known. */
    bool is_directory; /* For a znode: a new one stands in for it. */
    bool is_ephemeral;
    bool is_name;   /* `text` is only the last component of the path. */
    bool is_lost;   /* The node is missing, and nothing stands in for it. */
    bool stands_in; /* A new directory has this instance. */
    uint16_t size;
    uint8_t text[];
};

struct lease_salvage {
    struct lease_state *l;
    lease_loss_report *report;
    void *context;
    struct tree clues;
    struct counters least; /* Lower bounds for the counters, derived from the rows. */
    uint8_t *map;          /* The last content of GROUP_FILE in history; NULL: none. */
    size_t map_size;
    bool saw_acls;         /* History or a damaged row shows that the cell uses ACLs. */
    bool loading;          /* The counters have been loaded or replaced. */
    bool group_refused;    /* The group's row exists, but couldn't be loaded. */
    bool closes;           /* The cell uses ACLs, so `closed` is set. */
    uint64_t unidentified; /* Lost rows without a clue. */
    uint64_t instances;    /* The last one before the log was applied. */
    struct bytes closed;   /* The name of an ACL that lists no principal. */
    uint8_t closed_text[SALVAGE_NAME_MAX];

    uint64_t zxid;          /* The highest one in a znode's row. */
    uint64_t znode_numbers; /* The highest one in the rows; later the last one before the log. */
    bool lost_znodes;       /* Some znode is known to be lost. */
    bool hid_znodes;        /* lease_hides_znodes(), before the log was applied. */
};

static inline struct bytes clue_text(const struct clue *clue)
{
    return bytes_of(clue->text, clue->size);
}

static inline struct clue *clue_of(struct tree_link *link)
{
    return link == NULL ? NULL : tree_entry(link, struct clue, by_key);
}

static inline struct bytes salvage_acl_directory(void)
{
    return bytes_of("acl", 3);
}

/* ---------------------------------------------------------- salvage_clues.c */

struct clue *clue_find(const struct lease_salvage *s, uint64_t instance); /* NULL: none. */
struct clue *clue_find_key(const struct lease_salvage *s, struct record_key key);

/* Returns the clue for this key.  If there is none yet, it gets `text`, and nothing else. */
struct clue *clue_ensure(struct lease_salvage *s, struct record_key key, struct bytes text);
void clues_free(struct lease_salvage *s);

/* The last component of the node's path. */
struct bytes clue_name(const struct clue *clue);

/* The node's directory; NULL: that is missing or not known. */
struct node *clue_parent(const struct lease_salvage *s, const struct clue *clue);

/* ---------------------------------------------------------------- salvage.c */

void salvage_report(const struct lease_salvage *s, enum lease_loss loss,
                    const struct node *node);

/* Returns `word`, a hyphen and `number`, in `text`. */
struct bytes salvage_name(const char *word, uint64_t number, uint8_t text[SALVAGE_NAME_MAX]);

/* Adds an empty node that names no ACL.  `instance` 0: the next one. */
struct node *salvage_add_node(struct lease_state *l, struct node *parent, struct bytes name,
                              enum lease_kind kind, uint64_t instance);

/* ------------------------------------------------------------ salvage_acl.c */

/* Closes the directories that stand in for lost ones; call this before the log is applied. */
void salvage_close_directories(struct lease_salvage *s);

/* Restricts access to the nodes that replaying the log may have created at the paths of lost
 * nodes, and occupies the names of lost ACLs. */
void salvage_close_rest(struct lease_salvage *s);

/* --------------------------------------------------------- salvage_znodes.c */

/* The parts of the functions in salvage.h that concern the kinds from RECORD_ZNODES on. */
void salvage_znodes_scan(struct lease_salvage *s, struct record_key key, struct bytes value);
void salvage_znodes_fragment(struct lease_salvage *s, struct record_key key, struct bytes value);
void salvage_znodes_load(struct lease_salvage *s, struct record_key key,
                         const struct lease_row *row);
void salvage_znodes_loaded(struct lease_salvage *s);
void salvage_znodes_close(struct lease_salvage *s);

#endif
