/* SPDX-License-Identifier: Apache-2.0
 *
 * read.h -- the options of subcommands that read nodes, and repeated reads.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_READ_H
#define TOOLS_LOCKCTL_COMMANDS_READ_H

#include "tools/lockctl/cli/options.h"

struct reading {
    struct lockctl *ctl;
    char *name; /* In full; malloc'ed. */
    struct lockd_read_options options;
    uint64_t instance; /* LOCKD_ANY: whichever has the name now. */
    bool recursive;    /* Read all files below the directory. */
    bool cache;        /* Read through a session with a cache. */
    uint64_t every_ms; /* The pause between two reads; 0: read once. */
    uint64_t count;    /* How many reads; 0: no limit. */
};

/* --level and --max-age, for a `struct reading`. */
extern const struct option_row level_options[];

void reading_init(struct reading *r, struct lockctl *ctl);

/* Checks whether the options exclude each other, and parses the only NAME after them.
 * `optional`: without a NAME it is /ls/local.  False: refused with a message. */
bool reading_name(struct reading *r, int argc, char **argv, bool optional);

/* Does all of the above, for a subcommand without other options.  False: refused with a
 * message. */
bool reading_take(struct reading *r, struct lockctl *ctl, int argc, char **argv);

/* Another result than EXIT_DONE ends the list. */
typedef enum exit_code read_entry(void *context, const struct lockd_entry *entry);

/* Calls `each` for all children of a directory.  `options` may be NULL.  Without the directory
 * there are none, which `if_missing` says with --verbose; NULL: that is an error. */
enum exit_code read_directory(const struct lockctl *ctl, const char *name,
                              const struct lockd_read_options *options, const char *if_missing,
                              read_entry *each, void *context);

/* Prints all files below the directory, in the order of ls -r.  Starts the client's thread. */
enum exit_code get_tree(const struct reading *r);

/* Reads repeatedly, and prints a line each time, until a signal comes or `count` is reached. */
enum exit_code read_repeatedly(struct reading *r);

#endif
