/* SPDX-License-Identifier: Apache-2.0
 *
 * acl.c -- lockctl acl: shows and sets the ACL names of nodes, and lists the ACLs.
 *
 * acl_tree.c has set -r, and grant.c has grant and revoke.
 */
#include "tools/lockctl/commands/acl/acl_tree.h"
#include "tools/lockctl/commands/acl/grant.h"
#include "tools/lockctl/client/acl_list.h"
#include "tools/lockctl/output/json_memory.h"
#include "tools/lockctl/commands/read.h"
#include "tools/lockctl/client/once.h"

#include <getopt.h>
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
    static const struct option options[] = {READ_OPTION_LEVEL, READ_OPTION_AGE, OPTIONS_END};
    struct reading r;
    if (!reading_take(&r, ctl, argc, argv, options)) {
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

static enum exit_code set_acl(struct lockctl *ctl, int argc, char **argv)
{
    static const struct option options[] = {{"read", required_argument, NULL, 'e'},
                                            {"write", required_argument, NULL, 'w'},
                                            {"change", required_argument, NULL, 'c'},
                                            {"if-generation", required_argument, NULL, 'g'},
                                            OPTIONS_LATER,
                                            {"if-lock", required_argument, NULL, 'l'},
                                            {"recursive", no_argument, NULL, 'R'},
                                            OPTIONS_END};
    struct lockd_acl acl = {.read = NULL};
    uint64_t if_generation = LOCKD_ANY;
    bool recursive = false;
    for (int option; (option = next_option(ctl, argc, argv, "rRh", options)) != -1;) {
        if (option == 'r' || option == 'R') {
            recursive = true;
            continue;
        }
        const char *given = strcmp(optarg, ANYONE) == 0 ? "" : optarg;
        if (option == 'e') {
            acl.read = given;
        } else if (option == 'w') {
            acl.write = given;
        } else if (option == 'c') {
            acl.change = given;
        } else if (option == 'l'
                       ? take_if_lock(ctl) == NULL
                       : !take_number(ctl, "--if-generation", /* min= */ 0, &if_generation)) {
            return EXIT_USAGE;
        }
    }
    if (acl.read == NULL && acl.write == NULL && acl.change == NULL) {
        return usage_error(ctl, "none of --read, --write and --change is given");
    }
    if (recursive && if_generation != LOCKD_ANY) {
        return usage_error(ctl, "--recursive and --if-generation exclude each other");
    }
    char *name = take_name(ctl, argc, argv);
    if (name == NULL) {
        return EXIT_USAGE;
    }
    const enum exit_code code =
        recursive ? acl_set_tree(ctl, name, &acl) : set(ctl, name, &acl, if_generation);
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
    take_no_options(ctl, argc, argv);
    if (argc - optind > 1) {
        return usage_error(ctl, "at most one ACL is expected");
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

enum exit_code cmd_acl(struct lockctl *ctl, int argc, char **argv)
{
    static const struct verb verbs[] = {{"get", get_acl},
                                        {"set", set_acl},
                                        {"ls", list_acls},
                                        {"grant", acl_grant},
                                        {"revoke", acl_revoke}};
    json_require_memory();
    return run_verb(ctl, argc, argv, verbs, sizeof verbs / sizeof verbs[0],
                    "grant, revoke, get, set or ls");
}
