/* SPDX-License-Identifier: Apache-2.0
 *
 * acl.c -- lockctl acl: shows and sets the ACL names of nodes, and lists the ACLs.
 *
 * acl_tree.c has set -r, and grant.c has grant and revoke.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/acl_list.h"
#include "tools/lockctl/client/once.h"
#include "tools/lockctl/commands/acl/acl_tree.h"
#include "tools/lockctl/commands/acl/grant.h"
#include "tools/lockctl/commands/read.h"
#include "tools/lockctl/output/json_memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ANYONE "anyone" /* "" in the protocol. */
#define DENIED "(denied)"

/* An ACL's name for people: the empty name is easy to overlook. */
static const char *visible_name(const char *acl)
{
    return acl[0] == 0 ? ANYONE : acl;
}

/* ----------------------------------------------------------------------- get */

static void print_acl(const struct lockctl *ctl, const struct lockd_answer *answer,
                      const char *name)
{
    const struct lockd_acl *acl = answer->acl;
    if (ctl->output == OUTPUT_JSON) {
        print_json_result(answer, RESULT_ACL);
    } else if (ctl->output == OUTPUT_TABLE) {
        printf("%-16s  %-16s  %-16s  %s\n%-16s  %-16s  %-16s  %s\n", "READ", "WRITE", "CHANGE",
               "NAME", visible_name(acl->read), visible_name(acl->write),
               visible_name(acl->change), name);
    } else {
        printf("read    %s\nwrite   %s\nchange  %s\n", visible_name(acl->read),
               visible_name(acl->write), visible_name(acl->change));
    }
}

static enum exit_code get_acl(struct lockctl *ctl, int argc, char **argv)
{
    struct reading r;
    if (!reading_take(&r, ctl, argc, argv)) {
        return EXIT_USAGE;
    }
    enum exit_code code = EXIT_DONE;
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc =
        lockd_get_acl(ctl->client, r.name, &r.options, (int)ctl->timeout_ms, &answer);
    if (rc == LOCKD_OK) {
        print_acl(ctl, answer, r.name);
    } else {
        code = report_failure(ctl, r.name, rc, answer, /* creates= */ false);
    }
    lockd_answer_free(answer);
    free(r.name);
    return code;
}

/* ----------------------------------------------------------------------- set */

static enum exit_code set(struct lockctl *ctl, const char *name, const struct lockd_acl *acl,
                          uint64_t if_generation)
{
    enum exit_code code = EXIT_DONE;
    struct lockd_answer *answer = NULL;
    const struct lockd_op op = {.size = sizeof op,
                                .type = LOCKD_SET_ACL,
                                .name = name,
                                .acl = acl,
                                .generation_given = if_generation != LOCKD_ANY,
                                .if_generation = if_generation,
                                .if_held = ctl->if_held};
    const enum lockd_rc rc = once_write(ctl, &op, &answer);
    if (rc != LOCKD_OK) {
        code = report_failure(ctl, name, rc, answer, /* creates= */ false);
    } else if (ctl->output == OUTPUT_JSON) {
        print_json_result(answer, RESULT_SET_ACL);
    } else {
        printf("%s acl_generation %llu revision %llu\n", name,
               (unsigned long long)answer->stat.acl_generation,
               (unsigned long long)answer->stat.revision);
    }
    lockd_answer_free(answer);
    return code;
}

struct set_line {
    struct lockd_acl acl;
    uint64_t if_generation; /* LOCKD_ANY: no condition. */
    bool recursive;
};

static bool take_acl_name(const struct option_input *in)
{
    *(const char **)in->target = strcmp(in->argument, ANYONE) == 0 ? "" : in->argument;
    return true;
}

static const struct option_row set_options[] = {
    {"read", .argument = "A", .take = take_acl_name,
     .offset = offsetof(struct set_line, acl.read), .completes = COMPLETE_ACL, .words = "anyone",
     .help = "the ACL for reading the node's content, metadata, names of children, lock "
             "holders and events"},
    {"write", .argument = "A", .take = take_acl_name,
     .offset = offsetof(struct set_line, acl.write), .completes = COMPLETE_ACL,
     .words = "anyone",
     .help = "the ACL for writing, locking and deleting the node, and for creating children"},
    {"change", .argument = "A", .take = take_acl_name,
     .offset = offsetof(struct set_line, acl.change), .completes = COMPLETE_ACL,
     .words = "anyone", .help = "the ACL for seeing and setting these three names"},
    {"recursive", .letters = "rR", SETS_FLAG(struct set_line, recursive), .rank = 1,
     .help = "also set them on everything below NAME"},
    {"if-generation", .argument = "N", SETS_NUMBER(struct set_line, if_generation),
     .excludes = {"--recursive"}, .help = "exit 65 unless the node's acl_generation is N"},
    {.shared = if_lock_options},
    OPTIONS_END};

static enum exit_code set_acl(struct lockctl *ctl, int argc, char **argv)
{
    struct set_line line = {.if_generation = LOCKD_ANY};
    if (!parse_options(ctl, argc, argv, &line)) {
        return EXIT_USAGE;
    }
    if (line.acl.read == NULL && line.acl.write == NULL && line.acl.change == NULL) {
        return usage_error(ctl, "expected at least one of --read, --write and --change");
    }
    if (line.recursive && line.if_generation != LOCKD_ANY) {
        return usage_error(ctl, "--recursive and --if-generation are mutually exclusive");
    }
    char *name = take_name(ctl, argc, argv);
    if (name == NULL) {
        return EXIT_USAGE;
    }
    const enum exit_code code = line.recursive ? acl_set_tree(ctl, name, &line.acl)
                                               : set(ctl, name, &line.acl, line.if_generation);
    free(name);
    return code;
}

/* ------------------------------------------------------------------------ ls */

/* One principal a line.  Those of included lists are followed by the list's name. */
static void print_members(const struct acl_lists *lists)
{
    for (size_t i = 0; i < lists->count; i++) {
        const struct acl_list *list = &lists->list[i];
        if (list->denied) {
            printf("%-16s  list %s\n", DENIED, list->name);
        }
        for (size_t j = 0; j < list->count; j++) {
            const struct acl_entry *entry = &list->entries[j];
            if (entry->includes) {
                continue;
            }
            print_escaped(entry->text, strlen(entry->text));
            if (i > 0) {
                const int size = (int)strlen(entry->text);
                printf("%*s  list %s", size < 16 ? 16 - size : 0, "", list->name);
            }
            putchar('\n');
        }
    }
}

/* A row of the table of all ACLs. */
static void print_entries(const struct acl_list *list)
{
    printf("%-16s  %s", list->name, list->denied ? DENIED : list->count == 0 ? "(nobody)" : "");
    for (size_t i = 0; i < list->count; i++) {
        printf("%s%s", i == 0 ? "" : ", ", list->entries[i].includes ? "list " : "");
        print_escaped(list->entries[i].text, strlen(list->entries[i].text));
    }
    putchar('\n');
}

/* `named`: the user has named this ACL; else it is one of a table. */
static enum exit_code show_one(const struct lockctl *ctl, const char *directory,
                               const char *acl, bool named)
{
    struct acl_lists lists;
    struct lockd_answer *answer = NULL;
    enum exit_code code = EXIT_DONE;
    const bool json = ctl->output == OUTPUT_JSON;
    const enum lockd_rc rc =
        acl_lists_read(ctl, directory, acl, /* follow= */ named || json, &lists, &answer);
    if (rc == LOCKD_OK || (rc == LOCKD_E_DENIED && !named)) {
        if (json) {
            print_json_acl_lists(&lists);
        } else if (named) {
            print_members(&lists);
        } else {
            print_entries(&lists.list[0]);
        }
    } else if (named && (rc == LOCKD_E_NO_NODE || rc == LOCKD_E_BAD_NAME)) {
        print_error(ctl, /* name= */ NULL, "there is no such access list; see: lockctl acl ls");
        code = rc == LOCKD_E_NO_NODE ? EXIT_NO_NODE : EXIT_USAGE;
    } else if (rc != LOCKD_E_NO_NODE) { /* Else it was deleted after it was listed. */
        char *name = NULL;
        if (asprintf(&name, "%s/%s", directory, acl) < 0) {
            name = NULL;
        }
        code = report_failure(ctl, name, rc, answer, /* creates= */ false);
        free(name);
    }
    lockd_answer_free(answer);
    acl_lists_free(&lists);
    return code;
}

struct showing {
    const struct lockctl *ctl;
    const char *directory;
};

static enum exit_code show_each(void *context, const struct lockd_entry *entry)
{
    const struct showing *showing = context;
    return entry->stat.kind == LOCKD_FILE
               ? show_one(showing->ctl, showing->directory, entry->name, /* named= */ false)
               : EXIT_DONE;
}

static enum exit_code show_all(const struct lockctl *ctl, const char *directory)
{
    struct showing showing = {.ctl = ctl, .directory = directory};
    return read_directory(ctl, directory, /* options= */ NULL, "there are no ACLs yet",
                          show_each, &showing);
}

static enum exit_code list_acls(struct lockctl *ctl, int argc, char **argv)
{
    parse_no_options(ctl, argc, argv);
    if (argc - optind > 1) {
        return usage_error(ctl, "expected at most one ACL");
    }
    char *directory = full_name(ctl, "acl");
    if (directory == NULL) {
        return EXIT_USAGE;
    }
    const enum exit_code code = argc == optind
                                    ? show_all(ctl, directory)
                                    : show_one(ctl, directory, argv[optind], /* named= */ true);
    free(directory);
    return code;
}

/* ------------------------------------------------------------------- command */

static enum exit_code cmd_acl(struct lockctl *ctl, int argc, char **argv)
{
    json_require_memory();
    return run_verb(ctl, argc, argv);
}

const struct command acl_command = {
    .name = "acl",
    .run = cmd_acl,
    .driver = DRIVER_THREAD,
    .stops_at_operand = true,
    .forms = {{.verb = "grant", .operands = "DIRECTORY [PRINCIPAL]...",
               .run = acl_grant, .options = grant_options,
               .help = "let more principals read and write DIRECTORY and everything in it, and "
                       "create DIRECTORY if it is missing; nodes inside that were given other "
                       "ACLs keep them"},
              {.verb = "revoke", .operands = "DIRECTORY [PRINCIPAL]...",
               .run = acl_revoke, .options = revoke_options, .help = "take back a grant"},
              {.verb = "get", .operands = "NAME", .run = get_acl, .options = level_options,
               .help = "show the names of the node's three ACLs"},
              {.verb = "set", .operands = "NAME", .run = set_acl, .options = set_options,
               .help = "set the given ACL names, and keep the others"},
              {.verb = "ls", .operands = "[ACL]", .run = list_acls,
               .help = "list the principals of one ACL, or of all"}},
    .summary = "Show and set who may read, write and change nodes; list the ACLs.",
    .text = "Each node names three ACLs, and a new node inherits those of its directory. The\n"
            "ACL A is the file acl/A of the cell. Each line names a principal; * stands for\n"
            "everyone, \"list B\" for the principals of the ACL B, and # starts a comment. The\n"
            "name anyone, or \"\", grants access to everyone; a name without a file grants it\n"
            "only to root. lockctl whoami shows your principal.\n",
    .notes = "To create the first ACL, where ADMIN is the principal of your endpoint:\n\n"
             "  lockctl mkdir acl\n"
             "  lockctl put acl/admins ADMIN\n"
             "  lockctl acl ls admins    # must list you: the next lines lock others out\n"
             "  lockctl acl set --write admins --change admins acl/admins\n"
             "  lockctl acl set --write admins --change admins acl\n"
             "  lockctl acl set --change admins /ls/local\n\n"
             "If you have locked yourself out, run this on the master's machine, as the user\n"
             "that runs lockd:\n\n"
             "  lockctl --endpoints unix:DATA_DIR/lockd.sock acl set --change anyone /ls/local\n"};
