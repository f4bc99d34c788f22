/* SPDX-License-Identifier: Apache-2.0
 *
 * read.c -- lockctl get and stat, and what other subcommands read.
 */
#include "tools/lockctl/commands/read.h"

#include "tools/lockctl/cli/commands.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { EVERY_MS_DEFAULT = 1000 };

/* ------------------------------------------------------------------- options */

void reading_init(struct reading *r, struct lockctl *ctl)
{
    *r = (struct reading){
        .ctl = ctl, .options = {.size = sizeof r->options}, .instance = LOCKD_ANY};
}

static bool take_level(const struct option_input *in)
{
    struct reading *r = in->target;
    for (int level = LOCKD_LINEARIZABLE; level <= LOCKD_STALE; level++) {
        if (strcmp(in->argument, level_text((enum lockd_level)level)) == 0) {
            r->options.level = (enum lockd_level)level;
            return true;
        }
    }
    usage_error(r->ctl, "--level takes linearizable, lease, sequential or stale");
    return false;
}

const struct option_row level_options[] = {
    {"level", .argument = "L", .take = take_level,
     .words = "linearizable lease sequential stale",
     .help = "consistency of the read: linearizable (the default); lease, which is the same "
             "but relies on the master's clock; or sequential or stale, which any replica "
             "answers"},
    {"max-age", .argument = "D", SETS_DURATION(struct reading, options.max_age_ms), .min = 1,
     .help = "with --level sequential or stale, the maximum age of the replica's state; exit "
             "75 if no replica that recent is found within the timeout"},
    OPTIONS_END};

static const struct option_row stat_options[] = {
    {.shared = level_options},
    {"instance", .argument = "I", SETS_NUMBER(struct reading, instance), .min = 1,
     .help = "exit 65 if this instance of the node was deleted, even if the name was created "
             "again"},
    OPTIONS_END};

static const struct option_row get_options[] = {
    {"recursive", .letters = "rR", SETS_FLAG(struct reading, recursive), .rank = 1,
     .excludes = {"--instance", "--every", "--cache", "--count"},
     .help = "print all files below the directory NAME, one per line: the relative name, a tab, "
             "and the content with unprintable bytes escaped"},
    {.shared = stat_options},
    {"every", .argument = "D", SETS_DURATION(struct reading, every_ms), .min = 1,
     .excludes = {"--instance"},
     .help = "repeat the read until a signal, pausing for D after each answer; each line shows "
             "the time, the source of the answer, the latency, the revision and the content"},
    {"cache", SETS_FLAG(struct reading, cache),
     .excludes = {"--instance", "--level", "--max-age"},
     .help = "repeat the read in a session with a cache, by default every second"},
    {"count", .argument = "N", SETS_NUMBER(struct reading, count), .min = 1,
     .excludes = {"--instance"}, .help = "repeat the read, and stop after N reads"},
    OPTIONS_END};

/* Refuses options that exclude each other, and sets the default pause. */
static bool check_options(struct reading *r)
{
    const enum lockd_level level = r->options.level;
    const bool may_be_stale = level == LOCKD_SEQUENTIAL || level == LOCKD_STALE;
    if (r->options.max_age_ms > 0 && !may_be_stale) {
        usage_error(r->ctl, "--max-age needs --level sequential or stale");
        return false;
    }
    if (r->cache && level != LOCKD_LINEARIZABLE) {
        usage_error(r->ctl, "--cache and --level are mutually exclusive: cached reads are "
                            "linearizable");
        return false;
    }
    if (r->every_ms == 0 && (r->cache || r->count > 0)) {
        r->every_ms = EVERY_MS_DEFAULT;
    }
    return true;
}

bool reading_name(struct reading *r, int argc, char **argv, bool optional)
{
    if (!check_options(r)) {
        return false;
    }
    r->name =
        optional && argc == optind ? full_name(r->ctl, NULL) : take_name(r->ctl, argc, argv);
    return r->name != NULL;
}

bool reading_take(struct reading *r, struct lockctl *ctl, int argc, char **argv)
{
    reading_init(r, ctl);
    return parse_options(ctl, argc, argv, r) && reading_name(r, argc, argv, /* optional= */ false);
}

/* Reports a failed read, or one of another instance than that of --instance.  If there is no
 * node of this name, the instance was deleted. */
static enum exit_code check_read(const struct reading *r, enum lockd_rc rc,
                                 const struct lockd_answer *answer)
{
    const bool has_instance = r->instance != LOCKD_ANY;
    if (has_instance && (rc == LOCKD_E_NO_NODE || (rc == LOCKD_OK && answer->has_stat &&
                                                   answer->stat.instance != r->instance))) {
        print_error(r->ctl, r->name,
                    "the instance given with --instance was deleted, or never had this name");
        return EXIT_CONFLICT;
    }
    return rc == LOCKD_OK ? EXIT_DONE
                          : report_failure(r->ctl, r->name, rc, answer, /* creates= */ false);
}

/* ----------------------------------------------------------------------- get */

static enum exit_code get_once(const struct reading *r)
{
    const struct lockctl *ctl = r->ctl;
    struct lockd_answer *answer = NULL;
    enum lockd_rc rc = lockd_client_start(ctl->client);
    if (rc == LOCKD_OK) {
        rc = lockd_get(ctl->client, r->name, &r->options, (int)ctl->timeout_ms, &answer);
    }
    const enum exit_code code = check_read(r, rc, answer);
    assert(code != EXIT_DONE || answer != NULL);
    if (code == EXIT_DONE && ctl->output == OUTPUT_JSON) {
        print_json_result(answer, RESULT_CONTENT);
    } else if (code == EXIT_DONE && answer->content_size > 0) {
        fwrite(answer->content, 1, answer->content_size, stdout);
        if (((const char *)answer->content)[answer->content_size - 1] != '\n' &&
            isatty(STDOUT_FILENO)) {
            putchar('\n'); /* Or the shell's prompt would follow the content. */
        }
    }
    lockd_answer_free(answer);
    return code;
}

static enum exit_code cmd_get(struct lockctl *ctl, int argc, char **argv)
{
    struct reading r;
    if (!reading_take(&r, ctl, argc, argv)) {
        return EXIT_USAGE;
    }
    enum exit_code code;
    if (r.recursive && (r.every_ms > 0 || r.instance != LOCKD_ANY)) {
        code = usage_error(ctl, "--recursive can't be combined with --instance or repeated reads");
    } else if (r.recursive) {
        code = get_tree(&r);
    } else if (r.every_ms == 0) {
        code = get_once(&r);
    } else if (r.instance == LOCKD_ANY) {
        code = read_repeatedly(&r);
    } else {
        code = usage_error(ctl, "--instance and --every are mutually exclusive");
    }
    free(r.name);
    return code;
}

const struct command get_command = {
    .name = "get",
    .run = cmd_get,
    .driver = DRIVER_COMMAND,
    .options = get_options,
    .forms = {{.operands = "NAME"}},
    .summary = "Write a file's content to standard output, unchanged.",
    .text = "On a terminal, a newline is added if the content doesn't end with one.\n"};

/* ---------------------------------------------------------------------- stat */

static void print_result(const struct lockctl *ctl, const struct lockd_answer *answer,
                         const char *name)
{
    if (ctl->output == OUTPUT_JSON) {
        print_json_result(answer, RESULT_STAT);
    } else if (ctl->output == OUTPUT_TABLE) {
        print_change(ctl, answer, name);
    } else {
        print_stat(answer, name);
    }
}

static enum exit_code cmd_stat(struct lockctl *ctl, int argc, char **argv)
{
    struct reading r;
    if (!reading_take(&r, ctl, argc, argv)) {
        return EXIT_USAGE;
    }
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc =
        lockd_stat_node(ctl->client, r.name, &r.options, (int)ctl->timeout_ms, &answer);
    const enum exit_code code = check_read(&r, rc, answer);
    if (code == EXIT_DONE) {
        print_result(ctl, answer, r.name);
    }
    lockd_answer_free(answer);
    free(r.name);
    return code;
}

const struct command stat_command = {
    .name = "stat",
    .run = cmd_stat,
    .driver = DRIVER_THREAD,
    .options = stat_options,
    .forms = {{.operands = "NAME"}},
    .summary = "Show the metadata of a file or directory."};

/* --------------------------------------------------------------- directories */

enum exit_code read_directory(const struct lockctl *ctl, const char *name,
                              const struct lockd_read_options *options, const char *if_missing,
                              read_entry *each, void *context)
{
    enum exit_code code = EXIT_DONE;
    struct lockd_answer *page = NULL;
    const char *after = NULL;
    bool more = true;
    while (more && code == EXIT_DONE) {
        struct lockd_answer *next = NULL;
        const enum lockd_rc rc = lockd_list(ctl->client, name, after, /* limit= */ 0, options,
                                            (int)ctl->timeout_ms, &next);
        lockd_answer_free(page); /* Not before, because `after` points into it. */
        page = next;
        if (if_missing != NULL && rc == LOCKD_E_NO_NODE) {
            print_verbose(ctl, name, "%s", if_missing);
            break;
        }
        if (rc != LOCKD_OK) {
            code = report_failure(ctl, name, rc, page, /* creates= */ false);
            break;
        }
        for (size_t i = 0; i < page->entries_count && code == EXIT_DONE; i++) {
            code = each(context, &page->entries[i]);
        }
        more = page->more && page->entries_count > 0;
        after = more ? page->entries[page->entries_count - 1].name : NULL;
    }
    lockd_answer_free(page);
    return code;
}
