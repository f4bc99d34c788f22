/* SPDX-License-Identifier: Apache-2.0
 *
 * grant.c -- lockctl acl grant and revoke: rights on a directory and on everything in it.
 *
 * The directory gets a list of its own for each right, which includes the list that it had; see
 * grant_list.h.  The new list replaces the old one as far down as nodes have inherited the old
 * one, both as a node's list and as the inherited list of an earlier grant.  So grants add up
 * in any order, and no principal loses a right.  A node whose list differs from its directory's
 * was closed on purpose, and keeps it.
 *
 * The old list is replaced only once.  Otherwise each further grant would open a node that an
 * administrator has closed again with that list.
 */
#include "tools/lockctl/commands/acl/grant.h"

#include "tools/lockctl/commands/acl/grant_nodes.h"
#include "tools/lockctl/commands/tree/walk.h"
#include "tools/lockctl/output/json_members.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---------------------------------------------------------------- command line */

/* Whether a line "list NAME" can name this list. */
static bool can_be_included(const char *name)
{
    const size_t size = strlen(name);
    return size > 0 && size <= ACL_NAME_MAX && strpbrk(name, "/#\n") == NULL &&
           name[0] != ' ' && name[size - 1] != ' ' && is_text(name, size);
}

static bool take_list(const struct option_input *in)
{
    struct grant *g = in->target;
    if (!can_be_included(in->argument)) {
        usage_error(g->ctl, "--list takes the name of an ACL, as lockctl acl ls shows it");
        return false;
    }
    char *line = batch_allocate(sizeof "list " + strlen(in->argument));
    strcpy(stpcpy(line, "list "), in->argument);
    g->grantees[g->count++] = line;
    return true;
}

const struct option_row grant_options[] = {
    {"read-only", SETS_FLAG(struct grant, read_only), .help = "grant only the right to read"},
    {"list", .argument = "A", .take = take_list, .completes = COMPLETE_ACL,
     .help = "grant to all principals of the ACL A, including those added to it later; may be "
             "repeated"},
    OPTIONS_END};

const struct option_row revoke_options[] = {
    {"list", .argument = "A", .take = take_list, .completes = COMPLETE_ACL,
     .help = "revoke the grant to the ACL A; may be repeated"},
    OPTIONS_END};

/* Parses the command line into `g`.  Returns false, with a message, if it is invalid. */
static bool take_grant(struct grant *g, int argc, char **argv)
{
    g->grantees = batch_allocate((size_t)argc * sizeof(char *));
    if (!parse_options(g->ctl, argc, argv, g)) {
        return false;
    }
    for (int i = optind + 1; i < argc; i++) {
        if (argv[i][0] == 0 || !acl_can_be_principal(argv[i]) || strchr(argv[i], '#') != NULL) {
            usage_error(g->ctl, "a principal has 1 to 64 printable characters, without spaces and "
                                "#; for the principals of an ACL, use --list");
            return false;
        }
        g->grantees[g->count++] = batch_join(argv[i], "");
    }
    if (optind == argc || g->count == 0) {
        usage_error(g->ctl, "expected a DIRECTORY, and a PRINCIPAL or --list");
        return false;
    }
    g->name = full_name(g->ctl, argv[optind]);
    if (g->name != NULL && name_is_acl(g->name)) {
        usage_error(g->ctl, "acl contains the cell's access lists and credentials; to add an "
                            "administrator, add a line to the list that protects it");
        return false;
    }
    if (g->name != NULL) {
        g->path = name_is_root(g->name) ? "/" : strchr(g->name + strlen("/ls/"), '/');
    }
    return g->name != NULL;
}

static void grant_free(struct grant *g)
{
    for (size_t i = 0; i < g->count; i++) {
        free(g->grantees[i]);
    }
    for (enum right right = READ; right < RIGHTS; right++) {
        grant_list_free(&g->lists[right]);
    }
    grant_forget_others(g);
    free(g->grantees);
    free(g->name);
}

/* ----------------------------------------------------------------------- lists */

/* Reads the directory's grant lists, and drops any that were read before. */
static enum exit_code read_lists(struct grant *g)
{
    enum exit_code code = EXIT_DONE;
    for (enum right right = READ; right < RIGHTS && code == EXIT_DONE; right++) {
        struct grant_list *list = &g->lists[right];
        char name[ACL_NAME_MAX + 1];
        grant_list_name(g->path, right_names[right], name);
        grant_list_free(list);
        code = grant_list_read(g->ctl, name, list);
        if (list->generation != 0 && (list->path == NULL || strcmp(list->path, g->path) != 0)) {
            print_error(g->ctl, g->name,
                        "the list acl/%s exists, but doesn't belong to a grant on this directory: "
                        "its first line must be \"# lockctl acl grant %s\"",
                        name, g->path);
            code = EXIT_CONFLICT;
        }
    }
    return code;
}

/* Reads the lists, lets `edit` change them, and writes them. */
static enum exit_code update_lists(struct grant *g, enum exit_code (*edit)(struct grant *g))
{
    enum exit_code code = EXIT_DONE;
    bool outdated = true;
    for (int attempt = 0; outdated && attempt < GRANT_ATTEMPTS_MAX; attempt++) {
        outdated = false;
        code = read_lists(g);
        code = code == EXIT_DONE ? edit(g) : code;
        if (code == EXIT_DONE) {
            code = grant_lists_write(g->ctl, g->lists, RIGHTS, &outdated);
        }
    }
    if (outdated) {
        print_error(g->ctl, g->name, "other clients keep changing its lists; try again");
    }
    return code;
}

/* ---------------------------------------------------------------------- output */

static json_t *json_of_list(const struct grant_list *list)
{
    json_t *object = json_object(), *grantees = json_array();
    set_text(object, "list", list->name);
    set_text(object, "inherited", list->inherited);
    for (size_t i = 0; i < list->count; i++) {
        json_array_append_new(grantees, json_string(list->lines[i]));
    }
    json_object_set_new(object, "grantees", grantees);
    return object;
}

/* Prints the result.  `tree` is NULL after a revocation. */
static void print_grant(const struct grant *g, const struct acl_tree *tree)
{
    if (g->ctl->output == OUTPUT_JSON) {
        json_t *object = json_object();
        set_text(object, "name", g->name);
        for (enum right right = READ; right < RIGHTS; right++) {
            if (g->lists[right].path != NULL) {
                json_object_set_new(object, right_names[right], json_of_list(&g->lists[right]));
            }
        }
        if (tree != NULL) {
            set_number(object, "changed", tree->changed);
            set_number(object, "unchanged", tree->unchanged);
            set_number(object, "kept", g->kept);
            set_number(object, "failed", tree->batch.failures);
        }
        print_line(object);
        return;
    }
    if (tree != NULL) {
        printf("%s: nodes: %" PRIu64 " changed, %" PRIu64 " unchanged\n", g->name, tree->changed,
               tree->unchanged);
    }
    for (enum right right = READ; right < RIGHTS; right++) {
        const struct grant_list *list = &g->lists[right];
        if (list->path == NULL) {
            continue;
        }
        printf("%-8s", right_names[right]);
        for (size_t i = 0; i < list->count; i++) {
            print_escaped(list->lines[i], strlen(list->lines[i]));
            fputs(", ", stdout);
        }
        printf("list %s\n", list->inherited);
    }
}

/* --------------------------------------------------------- grant: the directory */

/* Finds the administrators' list, and refuses a cell in which any client can edit lists. */
static enum exit_code check_cell(struct grant *g)
{
    struct lockd_answer *answer = NULL;
    enum exit_code code = EXIT_DONE;
    const enum lockd_rc rc = lockd_get_acl(g->ctl->client, ACL_DIRECTORY, /* options= */ NULL,
                                           (int)g->ctl->timeout_ms, &answer);
    if (rc == LOCKD_E_NO_NODE ||
        (rc == LOCKD_OK && (answer->acl->write[0] == 0 || answer->acl->change[0] == 0))) {
        print_error(g->ctl, g->name,
                    "a grant would protect nothing, because no list protects the directory acl; "
                    "lockctl acl --help shows the first steps");
        code = EXIT_CONFLICT;
    } else if (rc != LOCKD_OK) {
        code = report_failure(g->ctl, ACL_DIRECTORY, rc, answer, /* creates= */ false);
    } else if (can_be_included(answer->acl->change)) {
        snprintf(g->administrators, sizeof g->administrators, "%s", answer->acl->change);
    }
    lockd_answer_free(answer);
    return code;
}

/* Reads the ACL names that the directory has or, if it is missing, will inherit. */
static enum exit_code read_names(const struct grant *g, struct lockd_answer **ret_answer)
{
    char *name = batch_join(g->name, "");
    enum lockd_rc rc;
    while ((rc = lockd_get_acl(g->ctl->client, name, /* options= */ NULL,
                               (int)g->ctl->timeout_ms, ret_answer)) == LOCKD_E_NO_NODE &&
           !name_is_root(name)) {
        lockd_answer_free(*ret_answer);
        *strrchr(name, '/') = 0;
    }
    const enum exit_code code =
        rc == LOCKD_OK ? EXIT_DONE
                       : report_failure(g->ctl, name, rc, *ret_answer, /* creates= */ false);
    free(name);
    return code;
}

static enum exit_code check_names(struct grant *g, const struct lockd_acl *acl)
{
    const enum right right = g->read_only ? READ : WRITE;
    const char *open = acl->change[0] == 0           ? "change"
                       : list_of(acl, right)[0] == 0 ? right_names[right]
                                                     : NULL;
    if (open != NULL) {
        print_error(g->ctl, g->name,
                    "a grant would protect nothing, because its %s list is anyone; close it "
                    "first: lockctl acl set -r --%s %s NAME",
                    open, open, g->administrators);
        return EXIT_CONFLICT;
    }
    g->gives[READ] = acl->read[0] != 0;
    g->gives[WRITE] = !g->read_only;
    return EXIT_DONE;
}

static enum exit_code extend_list(struct grant *g, struct grant_list *list, const char *present)
{
    if (list->path == NULL) {
        list->path = batch_join(g->path, "");
        memcpy(list->administrators, g->administrators, sizeof list->administrators);
    }
    if (strcmp(present, list->name) != 0) {
        if (!can_be_included(present)) {
            print_error(g->ctl, g->name, "no other list can include its list \"%s\"", present);
            return EXIT_CONFLICT;
        }
        g->revives |= list->count > 0 && !list->replacing;
        snprintf(list->inherited, sizeof list->inherited, "%s", present);
        memcpy(list->administrators, g->administrators, sizeof list->administrators);
        list->replacing = list->edited = true;
    }
    for (size_t i = 0; i < g->count; i++) {
        grant_list_add(list, g->grantees[i]);
    }
    return list->edited ? grant_list_check(g->ctl, g->name, list) : EXIT_DONE;
}

static enum exit_code add_grantees(struct grant *g)
{
    struct lockd_answer *answer = NULL;
    enum exit_code code = read_names(g, &answer);
    code = code == EXIT_DONE ? check_names(g, answer->acl) : code;
    for (enum right right = READ; right < RIGHTS && code == EXIT_DONE; right++) {
        if (g->gives[right]) {
            code = extend_list(g, &g->lists[right], list_of(answer->acl, right));
        }
    }
    lockd_answer_free(answer);
    return code;
}

/* Refuses a grant to a list that doesn't exist.  It would give rights to whichever list is
 * created under that name later. */
static enum exit_code check_grantees(const struct grant *g)
{
    for (size_t i = 0; i < g->count; i++) {
        const char *name = strchr(g->grantees[i], ' ');
        if (name != NULL && acl_lists_behind(g->ctl, name + 1) == 0) {
            print_error(g->ctl, /* name= */ NULL, "there is no access list %s; see: lockctl acl ls",
                        name + 1);
            return EXIT_NO_NODE;
        }
    }
    return EXIT_DONE;
}

/* A directory that exists only for an ephemeral lock could vanish before it has its new lists.
 * Creating it makes it permanent. */
static bool may_vanish(const struct grant *g, const char *name)
{
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc = lockd_stat_node(g->ctl->client, name, /* options= */ NULL,
                                             (int)g->ctl->timeout_ms, &answer);
    const bool may = rc == LOCKD_E_NO_NODE || (rc == LOCKD_OK && answer->stat.ephemeral);
    lockd_answer_free(answer);
    return may;
}

/* Creates the directory and any missing parents. */
static enum exit_code create_directory(const struct grant *g)
{
    const int timeout_ms = (int)g->ctl->timeout_ms;
    char *name = batch_join(g->name, "");
    enum exit_code code = EXIT_DONE;
    size_t size = strcspn(name + strlen("/ls/"), "/") + strlen("/ls/");
    while (name[size] != 0 && code == EXIT_DONE) {
        size += 1 + strcspn(name + size + 1, "/");
        name[size] = 0;
        struct lockd_answer *answer = NULL;
        const bool is_missing = lockd_get_acl(g->ctl->client, name, /* options= */ NULL, timeout_ms,
                                              /* ret_answer= */ NULL) == LOCKD_E_NO_NODE;
        if (is_missing || may_vanish(g, name)) {
            const enum lockd_rc rc = lockd_create(g->ctl->client, g->ctl->session, name,
                                                  LOCKD_DIRECTORY, timeout_ms, &answer);
            if (rc != LOCKD_OK && rc != LOCKD_E_EXISTS && (is_missing || rc != LOCKD_E_DENIED)) {
                code = report_failure(g->ctl, name, rc, answer, /* creates= */ true);
            }
        }
        lockd_answer_free(answer);
        name[size] = g->name[size];
    }
    free(name);
    return code;
}

static enum exit_code end_replacing(struct grant *g)
{
    for (enum right right = READ; right < RIGHTS; right++) {
        struct grant_list *list = &g->lists[right];
        list->edited = g->gives[right] && list->replacing;
        list->replacing &= !list->edited;
    }
    return EXIT_DONE;
}

static enum exit_code apply(struct grant *g)
{
    struct acl_tree tree = {.ctl = g->ctl,
                            .decide = grant_decide,
                            .context = g,
                            .keeps_rights = true,
                            .omits_acl = true};
    batch_begin(&tree.batch, g->ctl);
    acl_tree_run(&tree, g->name);
    enum exit_code code = batch_end(&tree.batch, /* repeat= */ true);
    if (g->kept > BATCH_NAMED_MAX && !g->ctl->verbose) {
        print_error(g->ctl, /* name= */ NULL,
                    "%" PRIu64 " more keep their own lists; lockctl --verbose names them all",
                    g->kept - BATCH_NAMED_MAX);
    }
    /* A second run would be denied again, so denied nodes don't keep the replacement open. */
    if (!tree.batch.stopped && (code == EXIT_DONE || code == EXIT_DENIED)) {
        const enum exit_code ended = update_lists(g, end_replacing);
        code = code == EXIT_DONE ? ended : code;
    }
    if (g->revives) {
        print_error(g->ctl, g->name,
                    "earlier grants on this name apply again; lockctl acl revoke removes them");
    }
    if (!g->gives[READ]) {
        print_error(g->ctl, g->name, "every principal may read it: its read list is anyone");
    }
    print_grant(g, &tree);
    return code;
}

enum exit_code acl_grant(struct lockctl *ctl, int argc, char **argv)
{
    struct grant g = {.ctl = ctl};
    enum exit_code code = take_grant(&g, argc, argv) ? check_cell(&g) : EXIT_USAGE;
    code = code == EXIT_DONE ? check_grantees(&g) : code;
    code = code == EXIT_DONE ? update_lists(&g, add_grantees) : code;
    code = code == EXIT_DONE ? create_directory(&g) : code;
    code = code == EXIT_DONE ? apply(&g) : code;
    grant_free(&g);
    return code;
}

/* ---------------------------------------------------------------------- revoke */

static enum exit_code remove_grantees(struct grant *g)
{
    for (size_t i = 0; i < g->count; i++) {
        bool removed = false;
        for (enum right right = READ; right < RIGHTS; right++) {
            removed |= grant_list_remove(&g->lists[right], g->grantees[i]);
        }
        for (size_t before = 0; before < i; before++) {
            removed |= strcmp(g->grantees[before], g->grantees[i]) == 0;
        }
        if (!removed) {
            print_error(g->ctl, g->name,
                        "%s has no grant on this directory, so nothing was revoked; lockctl acl "
                        "ls shows all grants",
                        g->grantees[i]);
            return EXIT_NO_NODE;
        }
    }
    return EXIT_DONE;
}

static void warn_of_other_rights(const struct grant *g, const char *grantee)
{
    for (enum right right = RIGHTS; right-- > READ;) {
        const struct grant_list *list = &g->lists[right];
        if (list->path != NULL && acl_list_includes(g->ctl, list->name, grantee)) {
            print_error(g->ctl, g->name,
                        "%s may still %s it through another list; see: lockctl acl ls %s", grantee,
                        right_names[right], list->name);
            return;
        }
    }
}

enum exit_code acl_revoke(struct lockctl *ctl, int argc, char **argv)
{
    struct grant g = {.ctl = ctl};
    const enum exit_code code =
        take_grant(&g, argc, argv) ? update_lists(&g, remove_grantees) : EXIT_USAGE;
    for (size_t i = 0; i < g.count && code == EXIT_DONE; i++) {
        warn_of_other_rights(&g, g.grantees[i]);
    }
    if (code == EXIT_DONE) {
        print_grant(&g, /* tree= */ NULL);
    }
    grant_free(&g);
    return code;
}
