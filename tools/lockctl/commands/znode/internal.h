/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- what the files of lockctl znode share.
 *
 *     znode.c   the command, and its verbs ls, get and stat
 *     import.c  writes a copy of a tree into the cell
 *     copy.c    reads that copy from ZooKeeper, and checks that it is current
 *     source.c  a session with ZooKeeper
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_ZNODE_INTERNAL_H
#define TOOLS_LOCKCTL_COMMANDS_ZNODE_INTERNAL_H

#include "lease/znode/operator.h"
#include "tools/lockctl/client/master.h"

#define UNFINISHED_IMPORT                                                                      \
    "an import is unfinished, so the cell refuses ZooKeeper's clients; if it has stopped, "    \
    "import again, or run: lockctl znode import --abort"

/* ----------------------------------------------------------------- znode.c */

/* Like realloc(), but exits with a message if memory is short. */
void *znode_resize(void *memory, size_t size);

/* Sends an order or a query, and retries within --timeout.  Prints why if that fails.  `ret_rest`
 * is the answer after the status, and is valid until the next call. */
enum exit_code znode_call(struct master *m, enum operation method, const struct writer *w,
                          struct znode_status *ret_status, struct reader *ret_rest);

/* ---------------------------------------------------------------- import.c */

struct import_options {
    const char *hosts;
    const char *auth_file, *ca, *cert, *key; /* NULL: none. */
    bool replaces, allows_empty, aborts;
};

enum exit_code znode_import(struct master *m, const struct import_options *options);

/* ---------------------------------------------------------------- source.c */

struct source;

struct source_reply {
    uint64_t zxid;
    enum zk_error error;
    struct reader results; /* Valid until the next call for the source. */
};

/* Opens a session with the first host that grants one, and authenticates it.  Prints why if that
 * fails.  Borrows `ctl`. */
enum exit_code source_open(const struct lockctl *ctl, const struct import_options *options,
                           struct source **ret_source);
void source_close(struct source *source); /* Takes NULL. */

/* Queues a read of the path, without a watch. */
void source_ask(struct source *source, enum zk_type type, struct bytes path);

/* Sends what is queued, and waits for the next reply.  False: failed with a message. */
bool source_reply(struct source *source, struct source_reply *ret_reply);

/* ------------------------------------------------------------------ copy.c */

struct copied {
    struct znode_entry entry; /* Its piece is all of the data.  The copy owns these bytes. */
    bool is_skipped;
};

struct copy {
    struct copied *znodes; /* Each after its parent. */
    size_t count, capacity;
    uint64_t zxid;            /* The highest that the source has shown. */
    uint64_t imported, bytes; /* The znodes below the root that aren't skipped; see znode_plan. */
    uint64_t ephemerals, reserved, problems, warnings;
};

/* Reads the whole tree into a zeroed copy.  Prints the znodes that can't be read or imported. */
enum exit_code copy_read(const struct lockctl *ctl, struct source *source, struct copy *copy);

/* Checks that no znode has changed since it was read, or else prints the first one that has. */
enum exit_code copy_verify(const struct lockctl *ctl, struct source *source,
                           const struct copy *copy);

void copy_free(struct copy *copy);

#endif
