/* SPDX-License-Identifier: Apache-2.0
 *
 * import_list.h -- the files and directories of a local folder or archive, checked against what
 * a cell can store.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_IMPORT_LIST_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_IMPORT_LIST_H

#include "tools/lockctl/commands/tree/batch.h"
#include "tools/lockctl/commands/tree/spool.h"

enum {
    IMPORT_FILE_MAX = 256 * 1024,
    IMPORT_NODES_MAX = 4000000, /* A cell has no more. */
};
#define IMPORT_BYTES_MAX (UINT64_C(8) << 30) /* A cell has no more. */
#define IMPORT_TOO_MANY "a cell has at most 4,000,000 nodes and 8 GiB; split the import"
#define IMPORT_GIT ".git"

struct import_entry {
    char *path; /* Relative, such as "db/host"; malloc'ed. */
    char *local; /* The file to read if the source is a folder; malloc'ed. */
    enum lockd_kind kind;
    uint64_t size;
    uint64_t offset; /* The content's offset in the spool file. */
    uint64_t ttl_ms; /* The time to live that an archive states; 0: none. */
    bool exists;     /* The cell has a node of this name, with these properties: */
    bool cell_ephemeral;
    uint64_t cell_size, cell_checksum, cell_ttl_ms;
};

struct import_list {
    struct node_batch *batch;
    const char *source;        /* As the user has named it. */
    const char *target;        /* The full name of the directory in the cell. */
    struct spool spool;        /* The contents of an archive's files; not open for a folder. */
    char why[ARCHIVE_WHY_MAX]; /* Why the archive can't be read. */
    struct import_entry *entries; /* Directories before what is in them. */
    size_t count, room;
    uint64_t bytes;  /* The total size of the contents. */
    bool is_partial; /* The source is an export that failed for some nodes. */
    bool has_acl;    /* The directory acl was refused. */
    bool has_git;    /* The source has something named IMPORT_GIT. */
    bool omits_git;  /* The entries lack it. */
};

/* Lists the source, which is a folder, an archive or "-".  Reports whatever can't be imported
 * to `batch`.  `omit_git` applies only to a folder.  Free the list, whatever the outcome. */
void import_list_take(struct import_list *list, struct node_batch *batch, const char *source,
                      const char *target, bool omit_git);
void import_list_free(struct import_list *list);

/* Returns the entry with this path, or NULL. */
const struct import_entry *import_list_find(const struct import_list *list, const char *path);

/* For import_folder.c: adds a file or directory to the list.  Returns NULL, after a report, if it
 * can't be imported. */
struct import_entry *import_list_add(struct import_list *list, const char *path,
                                     enum lockd_kind kind, uint64_t size);
/* For import_folder.c: reports why something in the source can't be imported. */
void import_list_refuse(struct import_list *list, const char *path, const char *why);

/* Reads a file's content.  `content` has room for IMPORT_FILE_MAX + 1 bytes.  Returns false,
 * after a report, on failure. */
bool import_list_read(const struct import_list *list, const struct import_entry *entry,
                      void *content, size_t *ret_size);

#endif
