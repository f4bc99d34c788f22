/* SPDX-License-Identifier: Apache-2.0
 *
 * ls.c -- lockctl ls.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/commands/read.h"
#include "tools/lockctl/commands/tree/walk.h"

#include <stdio.h>
#include <stdlib.h>

struct ls_listing {
    const struct lockctl *ctl;
    bool rows;
};

static enum exit_code print_entry(void *context, const struct lockd_entry *entry)
{
    const struct ls_listing *l = context;
    if (l->ctl->output == OUTPUT_JSON) {
        print_json_entry(entry);
    } else if (!l->rows) {
        printf("%s\n", entry->name);
    } else if (entry->denied) {
        print_denied_row(entry->stat.kind, entry->name);
    } else {
        print_row(&entry->stat, entry->name);
    }
    return EXIT_DONE;
}

static enum exit_code print_tree(struct lockctl *ctl, const struct reading *r,
                                 struct ls_listing *l)
{
    struct calls calls;
    struct node_batch batch;
    struct tree_walk walk;
    calls_begin(&calls, ctl, &batch);
    batch_begin(&batch, ctl);
    walk_begin(&walk, &calls, r->name, &r->options);
    for (const struct walk_item *item; (item = walk_next(&walk)) != NULL && !ferror(stdout);) {
        if (item->kind == WALK_NODE) {
            print_entry(l, &item->entry);
        }
    }
    calls_end(&calls);
    walk_end(&walk);
    return batch_end(&batch, /* repeat= */ false);
}

struct ls_line {
    struct reading reading; /* First, for `level_options`. */
    bool rows, recursive;
};

static const struct option_row ls_options[] = {
    {"long", .letters = "l", SETS_FLAG(struct ls_line, rows),
     .help = "also print the kind, permanent or ephemeral, generation, size, revision, time of "
             "the last change and lock token, or \"denied\" if you may not read the node"},
    {"recursive", .letters = "rR", SETS_FLAG(struct ls_line, recursive),
     .help = "list everything below the directory, each directory before its children"},
    {.shared = level_options},
    OPTIONS_END};

static enum exit_code cmd_ls(struct lockctl *ctl, int argc, char **argv)
{
    struct ls_line line = {.rows = false};
    struct reading *r = &line.reading;
    reading_init(r, ctl);
    if (!parse_options(ctl, argc, argv, &line) ||
        !reading_name(r, argc, argv, /* optional= */ true)) {
        return EXIT_USAGE;
    }
    struct ls_listing l = {.ctl = ctl, .rows = line.rows};
    if (ctl->output == OUTPUT_TABLE) {
        l.rows = true;
        print_row_header();
    }
    const enum exit_code code = line.recursive
                                    ? print_tree(ctl, r, &l)
                                    : read_directory(ctl, r->name, &r->options,
                                                     /* if_missing= */ NULL, print_entry, &l);
    free(r->name);
    return code;
}

const struct command ls_command = {
    .name = "ls",
    .run = cmd_ls,
    .driver = DRIVER_THREAD,
    .options = ls_options,
    .forms = {{.operands = "[NAME]"}},
    .summary = "List a directory, in the byte order of the names."};
