/* SPDX-License-Identifier: Apache-2.0
 *
 * batch.h -- for subcommands that work on many nodes: a progress line, and reports of single
 * nodes that fail while the subcommand continues.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_BATCH_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_BATCH_H

#include "tools/lockctl/lockctl.h"

/* This many failures are named; --verbose names all. */
enum { BATCH_NAMED_MAX = 20 };

struct node_batch {
    const struct lockctl *ctl;
    bool terminal;       /* Standard error is a terminal, and can show progress. */
    int width;           /* The width of the progress line; 0: it isn't shown. */
    uint64_t next_ms;    /* When to draw it again. */
    uint64_t failures;   /* The number of nodes that failed. */
    enum exit_code code; /* The exit code of the first failure. */
    bool stopped;        /* No other node can succeed, for instance without a master. */
};

void batch_begin(struct node_batch *b, const struct lockctl *ctl);

/* On a terminal, shows how many of the nodes that were found are done. */
void batch_progress(struct node_batch *b, uint64_t done, uint64_t found);
/* Call it before other output. */
void batch_clear_progress(struct node_batch *b);

/* Reports that the call for a node has failed, and sets `stopped` if others would, too.  The
 * rest is as for report_failure(). */
void batch_failed(struct node_batch *b, const char *name, enum lockd_rc rc,
                  const struct lockd_answer *answer, bool creates);

/* Reports a failure that isn't the result of a call.  `name` may be a local file's name, with
 * any bytes. */
__attribute__((format(printf, 4, 5))) void batch_refuse(struct node_batch *b, const char *name,
                                                        enum exit_code code, const char *format,
                                                        ...);

/* Clears the progress line, and prints how many failures were not named.  If `repeat` is set
 * and the work was stopped, also prints that the user can repeat the command to do the rest. */
enum exit_code batch_end(struct node_batch *b, bool repeat);

/* Allocates zeroed memory.  If there is none left, lockctl exits with a message. */
void *batch_allocate(size_t size);
/* Returns the result of another allocator, or exits likewise if that is NULL. */
void *batch_require(void *memory);
/* Joins a directory's name and a relative name, each of which may be "".  The caller frees the
 * result. */
char *batch_join(const char *directory, const char *name);

#endif
