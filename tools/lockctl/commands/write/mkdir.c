/* SPDX-License-Identifier: Apache-2.0
 *
 * mkdir.c -- lockctl mkdir.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/once.h"
#include "tools/lockctl/commands/tree/walk.h"

#include <stdlib.h>
#include <string.h>

struct mkdir_line {
    struct lockctl *ctl;
    bool parents;
    bool several; /* There is more than one NAME, so each object of JSON has its name. */
};

/* Prints the result of a call, or why it failed, and frees `answer`. */
static enum exit_code print_outcome(const struct mkdir_line *line, const char *name,
                                    enum lockd_rc rc, struct lockd_answer *answer,
                                    enum result result)
{
    enum exit_code code = EXIT_DONE;
    if (rc != LOCKD_OK) {
        code = report_failure(line->ctl, name, rc, answer, /* creates= */ result == RESULT_CREATE);
    } else if (line->ctl->output == OUTPUT_JSON) {
        print_json_named(answer, result, line->several ? name : NULL);
    } else {
        print_change(line->ctl, answer, name);
    }
    lockd_answer_free(answer);
    return code;
}

static enum lockd_rc create_directory(struct lockctl *ctl, const char *name, bool parents,
                                      struct lockd_answer **ret_answer)
{
    const struct lockd_op op = {.size = sizeof op,
                                .type = LOCKD_CREATE,
                                .name = name,
                                .kind = LOCKD_DIRECTORY,
                                .if_held = ctl->if_held,
                                .parents = parents};
    *ret_answer = NULL;
    return once_write(ctl, &op, ret_answer);
}

/* Whether a node of this name exists, as far as this user may know. */
static bool has_node(const struct lockctl *ctl, const char *name)
{
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc =
        lockd_stat_node(ctl->client, name, /* options= */ NULL, (int)ctl->timeout_ms, &answer);
    lockd_answer_free(answer);
    return rc == LOCKD_OK || rc == LOCKD_E_DENIED;
}

/* Whether a node exists after a create with this result.  The directory may exist although this
 * user can't create it. */
static bool exists_after(const struct lockctl *ctl, const char *name, enum lockd_rc rc)
{
    return rc == LOCKD_OK || rc == LOCKD_E_EXISTS || (rc == LOCKD_E_DENIED && has_node(ctl, name));
}

/* Creates one directory of a path unless a node exists there, which may even be a file. */
static enum exit_code create_component(struct lockctl *ctl, const char *path)
{
    struct lockd_answer *answer;
    enum exit_code code = EXIT_DONE;
    const enum lockd_rc rc = create_directory(ctl, path, /* parents= */ false, &answer);
    if (!exists_after(ctl, path, rc)) {
        code = report_failure(ctl, path, rc, answer, /* creates= */ true);
    }
    lockd_answer_free(answer);
    return code;
}

/* Creates the missing directories from the top down, for a cell that can't do it in one step. */
static enum exit_code create_components(struct lockctl *ctl, char *name)
{
    enum exit_code code = EXIT_DONE;
    size_t size = strcspn(name + strlen("/ls/"), "/") + strlen("/ls/");
    while (name[size] != 0 && code == EXIT_DONE) {
        size += 1 + strcspn(name + size + 1, "/");
        const char end = name[size];
        name[size] = 0;
        code = create_component(ctl, name);
        name[size] = end;
    }
    return code;
}

/* Creates the directory with its parents, unless a node exists there. */
static enum exit_code create_missing(struct lockctl *ctl, char *name)
{
    if (name_is_root(name)) {
        return EXIT_DONE;
    }
    struct lockd_answer *answer;
    const enum lockd_rc rc = create_directory(ctl, name, /* parents= */ true, &answer);
    enum exit_code code = EXIT_DONE;
    if (rc == LOCKD_E_INVALID && answer != NULL && answer->unsupported) {
        code = create_components(ctl, name);
    } else if (!exists_after(ctl, name, rc)) {
        code = report_failure(ctl, name, rc, answer, /* creates= */ true);
    }
    lockd_answer_free(answer);
    return code;
}

/* The stat at the end shows whether `name` is a directory or an older file. */
static enum exit_code create_path(const struct mkdir_line *line, char *name)
{
    struct lockctl *ctl = line->ctl;
    const enum exit_code code = create_missing(ctl, name);
    if (code != EXIT_DONE) {
        return code;
    }
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc =
        lockd_stat_node(ctl->client, name, /* options= */ NULL, (int)ctl->timeout_ms, &answer);
    if (rc == LOCKD_OK && answer->stat.kind != LOCKD_DIRECTORY) {
        print_error(ctl, name, "a file of that name exists");
        lockd_answer_free(answer);
        return EXIT_CONFLICT;
    }
    return print_outcome(line, name, rc, answer, RESULT_STAT);
}

static enum exit_code create_one(const struct mkdir_line *line, const char *name)
{
    struct lockd_answer *answer;
    const enum lockd_rc rc = create_directory(line->ctl, name, /* parents= */ false, &answer);
    return print_outcome(line, name, rc, answer, RESULT_CREATE);
}

static const struct option_row mkdir_options[] = {
    {"parents", .letters = "p", SETS_FLAG(struct mkdir_line, parents),
     .help = "also create missing parents, and succeed if the directory exists"},
    {.shared = if_lock_options},
    OPTIONS_END};

static enum exit_code cmd_mkdir(struct lockctl *ctl, int argc, char **argv)
{
    struct mkdir_line line = {.ctl = ctl};
    if (!parse_options(ctl, argc, argv, &line)) {
        return EXIT_USAGE;
    }
    char **names = take_full_names(ctl, argc, argv);
    if (names == NULL) {
        return EXIT_USAGE;
    }
    line.several = argc - optind > 1;
    enum exit_code code = EXIT_DONE;
    for (char **name = names; *name != NULL; name++) {
        if (!take_exit_code(&code, line.parents ? create_path(&line, *name)
                                                : create_one(&line, *name))) {
            break;
        }
    }
    free_names(names);
    return code;
}

const struct command mkdir_command = {
    .name = "mkdir",
    .run = cmd_mkdir,
    .driver = DRIVER_THREAD,
    .options = mkdir_options,
    .forms = {{.operands = "NAME..."}},
    .summary = "Create directories.",
    .text = "Several directories are created one after the other, also after one has failed.\n"
            "The exit status is then the status of the first failure.\n"};
