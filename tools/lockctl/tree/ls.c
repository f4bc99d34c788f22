/* SPDX-License-Identifier: Apache-2.0
 *
 * ls.c -- lockctl ls.
 */
#include "tools/lockctl/commands/read.h"
#include "tools/lockctl/tree/walk.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>

struct listing {
    const struct lockctl *ctl;
    bool rows;
};

static enum exit_code print_entry(void *context, const struct lockd_entry *entry)
{
    const struct listing *l = context;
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
                                 struct listing *l)
{
    struct calls calls;
    struct batch batch;
    struct walk walk;
    calls_begin(&calls, ctl);
    batch_begin(&batch, ctl);
    walk_begin(&walk, &calls, &batch, r->name, &r->options);
    for (const struct walk_item *item; (item = walk_next(&walk)) != NULL && !ferror(stdout);) {
        if (item->kind == WALK_NODE) {
            print_entry(l, &item->entry);
        }
    }
    calls_end(&calls);
    walk_end(&walk);
    return batch_end(&batch, /* repeat= */ false);
}

enum exit_code cmd_ls(struct lockctl *ctl, int argc, char **argv)
{
    static const struct option options[] = {{"long", no_argument, NULL, 'l'},
                                            {"recursive", no_argument, NULL, 'r'},
                                            READ_OPTION_LEVEL,
                                            READ_OPTION_AGE,
                                            OPTIONS_END};
    struct reading r;
    struct listing l = {.ctl = ctl};
    bool recursive = false;
    reading_init(&r, ctl);
    for (int option; (option = next_option(ctl, argc, argv, "lrRh", options)) != -1;) {
        if (option == 'l') {
            l.rows = true;
        } else if (option == 'r' || option == 'R') {
            recursive = true;
        } else if (!reading_option(&r, option)) {
            return EXIT_USAGE;
        }
    }
    if (!reading_name(&r, argc, argv, /* optional= */ true)) {
        return EXIT_USAGE;
    }
    if (ctl->output == OUTPUT_TABLE) {
        l.rows = true;
        print_row_header();
    }
    const enum exit_code code = recursive
                                    ? print_tree(ctl, &r, &l)
                                    : read_directory(ctl, r.name, &r.options,
                                                     /* if_missing= */ NULL, print_entry, &l);
    free(r.name);
    return code;
}
