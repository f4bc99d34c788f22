/* SPDX-License-Identifier: Apache-2.0
 *
 * node.c -- lockctl put and create.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/acl_list.h"
#include "tools/lockctl/client/once.h"
#include "tools/lockctl/commands/tree/batch.h"
#include "tools/lockctl/os/input.h"
#include "tools/lockctl/output/text.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    CONTENT_MAX = 768 * 1024, /* More than a request can have, so the cell refuses it. */
    TTL_MS_MIN = 1000,
};

/* The options and operands of put and create. */
struct writing {
    struct lockctl *ctl;
    struct lockd_op op; /* Without name and content. */
    char **words;       /* NAME VALUE, ...; a single NAME may have no VALUE. */
    int count;
};

static bool take_ttl(const struct option_input *in)
{
    struct writing *w = in->target;
    uint64_t ms = 0;
    if (strcmp(in->argument, "none") == 0) {
        w->op.ttl_ms = LOCKD_FOR_EVER;
        return true;
    }
    if (!parse_long_duration(in->argument, &ms) || ms < TTL_MS_MIN) {
        usage_error(w->ctl, "--ttl takes a duration from 1s to 3650d (10 years), such as 30m "
                            "or 7d, or none");
        return false;
    }
    w->op.ttl_ms = (int64_t)ms;
    return true;
}

static bool take_generation(const struct option_input *in)
{
    struct writing *w = in->target;
    w->op.generation_given = true;
    return take_number(in, &w->op.if_generation);
}

static bool take_directory(const struct option_input *in)
{
    struct writing *w = in->target;
    w->op.kind = LOCKD_DIRECTORY;
    return true;
}

static const struct option_row put_options[] = {
    {"parents", .letters = "p", SETS_FLAG(struct writing, op.parents), .rank = 1,
     .help = "also create the missing directories above NAME, in the same step"},
    {"if-generation", .argument = "N", .take = take_generation,
     .help = "write only if the file's generation is N; 0 means only if the file doesn't exist"},
    {.shared = if_lock_options},
    {"ttl", .argument = "D", .take = take_ttl,
     .help = "delete the file once it hasn't been written for D, from 1s to 3650d, or never if "
             "D is none; without this option, the file keeps its current time to live"},
    {"dir", .take = take_directory,
     .help = "write a directory's own content, which get reads; a missing directory is created"},
    OPTIONS_END};

static const struct option_row create_options[] = {
    {"parents", .letters = "p", SETS_FLAG(struct writing, op.parents), .rank = 1,
     .help = "also create the missing directories above NAME, in the same step"},
    {"sequential", .letters = "s", SETS_FLAG(struct writing, op.sequential),
     .help = "append 16 digits to NAME, which may end with /, and print the full name; later "
             "nodes get higher numbers, and no number is used twice"},
    {.shared = if_lock_options},
    {"ttl", .argument = "D", .take = take_ttl,
     .help = "delete the file once it hasn't been written for D, as for put"},
    {"dir", .take = take_directory, .help = "create a directory, with VALUE as its own content"},
    OPTIONS_END};

/* Checks the command line.  A directory can't expire.  A NAME may end with a slash only for a
 * directory or a sequential node. */
static bool check_line(const struct writing *w)
{
    if (w->count < 1) {
        usage_error(w->ctl, "missing NAME");
        return false;
    }
    if (w->op.kind == LOCKD_DIRECTORY && w->op.ttl_ms != 0) {
        usage_error(w->ctl, "--dir and --ttl are mutually exclusive: directories don't expire");
        return false;
    }
    for (int i = 0; i < w->count && w->op.kind != LOCKD_DIRECTORY && !w->op.sequential;
         i += 2) {
        const char *typed = w->words[i];
        if (*typed != 0 && typed[strlen(typed) - 1] == '/') {
            usage_error(w->ctl, "only the name of a directory ends with /; %s",
                        w->op.type == LOCKD_PUT
                            ? "--dir writes a directory's own content"
                            : "--dir creates one, and --sequential a numbered file in it");
            return false;
        }
    }
    return true;
}

static bool take_line(struct writing *w, struct lockctl *ctl, enum lockd_op_type type,
                      int argc, char **argv)
{
    *w = (struct writing){.ctl = ctl, .op = {.size = sizeof w->op, .type = type}};
    if (!parse_options(ctl, argc, argv, w)) {
        return false;
    }
    w->op.if_held = ctl->if_held;
    w->words = argv + optind;
    w->count = argc - optind;
    return check_line(w);
}

/* Prints the result of a call, or why it failed, and frees `answer`. */
static enum exit_code print_outcome(const struct lockctl *ctl, const char *name,
                                    enum lockd_rc rc, struct lockd_answer *answer,
                                    enum result result, bool creates)
{
    enum exit_code code = EXIT_DONE;
    if (rc != LOCKD_OK) {
        code = report_failure(ctl, name, rc, answer, creates);
    } else if (ctl->output == OUTPUT_JSON) {
        print_json_result(answer, result);
    } else {
        print_change(ctl, answer, name);
    }
    lockd_answer_free(answer);
    return code;
}

/* Reports a file that can't be read.  A VALUE such as a password may begin with @ by chance, so
 * the message repeats the path only if it has a slash. */
static void report_unreadable(const struct lockctl *ctl, const char *path)
{
    const char *reason = input_strerror(errno);
    if (path == NULL) {
        print_error(ctl, /* name= */ NULL, "standard input: %s", reason);
    } else {
        print_error(ctl, /* name= */ NULL,
                    "%s: %s; if this is the VALUE and not a file, begin it with @@",
                    strchr(path, '/') != NULL ? path : "the file after @", reason);
    }
}

char *read_value(const struct lockctl *ctl, const char *value, size_t *ret_size)
{
    const bool use_stdin = value == NULL || strcmp(value, "-") == 0;
    if (!use_stdin && (value[0] != '@' || value[1] == '@')) {
        value += value[0] == '@';
        *ret_size = strlen(value);
        return strdup(value);
    }
    const char *path = use_stdin ? NULL : value + 1;
    char *content = input_read(path, CONTENT_MAX, ret_size);
    if (content == NULL) {
        report_unreadable(ctl, path);
    }
    return content;
}

/* Writes one node. */
static enum exit_code write_one(const struct writing *w, const char *name, const char *content,
                                size_t size)
{
    struct lockd_answer *answer = NULL;
    struct lockd_op op = w->op;
    op.name = name;
    op.content = content;
    op.content_size = size;
    acl_warn_of_content(w->ctl, name, content, size);
    const enum lockd_rc rc = once_write(w->ctl, &op, &answer);
    /* A put creates a missing file, so LOCKD_E_NO_NODE means that its directory is missing.
     * Only if the put requires a generation, it means that the file itself is missing. */
    const bool creates = !op.generation_given || op.if_generation == 0;
    const char *created_name = rc == LOCKD_OK && answer->name[0] != 0 ? answer->name : name;
    return print_outcome(w->ctl, created_name, rc, answer,
                         op.type == LOCKD_PUT ? RESULT_PUT : RESULT_CREATE, creates);
}

/* Neither a VALUE nor any standard input was given, perhaps because a variable of the script is
 * empty.  So this writes only if that loses nothing: to a new or an empty file. */
static enum exit_code put_nothing(struct writing *w, const char *name)
{
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc = lockd_stat_node(w->ctl->client, name, /* options= */ NULL,
                                             (int)w->ctl->timeout_ms, &answer);
    const bool has_content = rc == LOCKD_OK ? answer->stat.size > 0 : rc == LOCKD_E_DENIED;
    if ((rc == LOCKD_OK || rc == LOCKD_E_NO_NODE) && !w->op.generation_given) {
        w->op.generation_given = true;
        w->op.if_generation = rc == LOCKD_OK ? answer->stat.generation : 0;
    }
    lockd_answer_free(answer);
    if (has_content) {
        return usage_error(w->ctl,
                           "there is no VALUE, and standard input is empty, so the file "
                           "keeps its content; to empty it, give '' or - as VALUE");
    }
    return write_one(w, name, "", 0);
}

/* Reads the content, and writes it.  `value` is NULL if there is none on the command line. */
static enum exit_code put_value(struct writing *w, const char *name, const char *value)
{
    size_t size = 0;
    if (value == NULL && isatty(STDIN_FILENO)) {
        fputs("lockctl: type the content, then Ctrl-D on a line of its own\n", stderr);
    }
    char *content = read_value(w->ctl, value, &size);
    if (content == NULL) {
        return EXIT_USAGE;
    }
    const enum exit_code code =
        value == NULL && size == 0 ? put_nothing(w, name) : write_one(w, name, content, size);
    free(content);
    return code;
}

/* ------------------------------------------------------------ several at once */

/* Checks a command line that writes several files.  `put motd back at noon`, without quotes,
 * must not write a file "at".  So several files need full names, which no sentence has by
 * chance. */
static bool check_pairs(const struct writing *w)
{
    for (int i = 0; i < w->count; i += 2) {
        if (strncmp(w->words[i], "/ls/", strlen("/ls/")) != 0) {
            usage_error(w->ctl,
                        "there is more than one VALUE; put quotes around a VALUE with spaces, or "
                        "write several files under full names such as /ls/local/motd");
            return false;
        }
    }
    if (w->count % 2 != 0) {
        usage_error(w->ctl, "a VALUE is missing, or there is one too many; put quotes around a "
                            "VALUE with spaces");
    } else if (w->op.generation_given) {
        usage_error(w->ctl, "--if-generation is for one file; lockctl txn has conditions for "
                            "several");
    } else if (w->count > 2 * TXN_MAX) {
        usage_error(w->ctl, "at most %d files can be written at once", TXN_MAX);
    } else {
        return true;
    }
    return false;
}

/* Refuses a name that is given twice, because the second VALUE would replace the first at
 * once. */
static bool is_new_name(const struct writing *w, const struct lockd_op *operations, size_t at)
{
    for (size_t i = 0; i < at; i++) {
        if (text_equals(below_cell(text_of(operations[i].name)),
                        below_cell(text_of(operations[at].name)))) {
            usage_error(w->ctl, "%s was given twice", operations[at].name);
            return false;
        }
    }
    return true;
}

/* Fills in the operations from the NAME VALUE pairs.  Returns false, with a message, if one is
 * invalid. */
static bool take_pairs(const struct writing *w, struct lockd_op *operations, size_t count)
{
    bool uses_stdin = false;
    for (size_t i = 0; i < count; i++) {
        const char *value = w->words[2 * i + 1];
        struct lockd_op *op = &operations[i];
        *op = w->op;
        op->name = full_name(w->ctl, w->words[2 * i]);
        if (op->name == NULL || !is_new_name(w, operations, i)) {
            return false;
        }
        if (strcmp(value, "-") == 0 && uses_stdin) {
            usage_error(w->ctl, "only one VALUE can be -, for standard input");
            return false;
        }
        uses_stdin |= strcmp(value, "-") == 0;
        op->content = read_value(w->ctl, value, &op->content_size);
        if (op->content == NULL) {
            return false;
        }
        acl_warn_of_content(w->ctl, op->name, op->content, op->content_size);
    }
    return true;
}

static enum exit_code put_several(const struct writing *w)
{
    const size_t count = (size_t)w->count / 2;
    struct lockd_op *operations = batch_allocate(count * sizeof *operations);
    const struct lockd_txn txn = {.size = sizeof txn, .then = operations, .then_count = count};
    enum exit_code code = EXIT_USAGE;
    if (take_pairs(w, operations, count)) {
        struct lockd_answer *answer = NULL;
        const enum lockd_rc rc = once_commit(w->ctl, &txn, &answer);
        code = rc == LOCKD_OK ? EXIT_DONE : report_refused(w->ctl, &txn, rc, answer);
        if (rc == LOCKD_OK) {
            print_results(w->ctl, &txn, answer);
        }
        lockd_answer_free(answer);
    }
    for (size_t i = 0; i < count; i++) {
        free((char *)operations[i].name);
        free((char *)operations[i].content);
    }
    free(operations);
    return code;
}

static enum exit_code cmd_put(struct lockctl *ctl, int argc, char **argv)
{
    struct writing w;
    if (!take_line(&w, ctl, LOCKD_PUT, argc, argv)) {
        return EXIT_USAGE;
    }
    if (w.count > 2) {
        return check_pairs(&w) ? put_several(&w) : EXIT_USAGE;
    }
    char *name = full_name(ctl, w.words[0]);
    if (name == NULL) {
        return EXIT_USAGE;
    }
    const enum exit_code code = put_value(&w, name, w.count == 2 ? w.words[1] : NULL);
    free(name);
    return code;
}

const struct command put_command = {
    .name = "put",
    .run = cmd_put,
    .driver = DRIVER_THREAD,
    .options = put_options,
    .takes_value = true,
    .forms = {{.operands = "NAME [VALUE | @FILE | -]"},
              {.operands = "/ls/local/NAME VALUE /ls/local/NAME VALUE..."}},
    .summary = "Replace a file's content, and create the file if it is missing.",
    .text = "VALUE is the content. @FILE reads it from a file, and - or no VALUE from\n"
            "standard input. A leading @@ stands for a single @. A VALUE that starts with -\n"
            "must follow --. If there is neither a VALUE nor any input, the file keeps its\n"
            "content; to empty it, give '' or -.\n\n"
            "Several files, given by their full names, are written atomically.\n"};

/* --------------------------------------------------------------------- create */

static enum exit_code cmd_create(struct lockctl *ctl, int argc, char **argv)
{
    struct writing w;
    if (!take_line(&w, ctl, LOCKD_CREATE, argc, argv)) {
        return EXIT_USAGE;
    }
    if (w.count > 2) {
        return usage_error(ctl, "there is more than one VALUE; put quotes around a VALUE with "
                                "spaces");
    }
    size_t size = 0;
    char *name = full_new_name(ctl, w.words[0], w.op.sequential);
    char *content =
        name != NULL ? read_value(ctl, w.count == 2 ? w.words[1] : "", &size) : NULL;
    /* An older cell can create a file only without content. */
    const enum exit_code code =
        content != NULL ? write_one(&w, name, size > 0 ? content : NULL, size) : EXIT_USAGE;
    free(content);
    free(name);
    return code;
}

const struct command create_command = {
    .name = "create",
    .run = cmd_create,
    .driver = DRIVER_THREAD,
    .options = create_options,
    .takes_value = true,
    .forms = {{.operands = "NAME [VALUE | @FILE | -]"}},
    .summary = "Create a file, and fail if the node exists (exit 65)."};
