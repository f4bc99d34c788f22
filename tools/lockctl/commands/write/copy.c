/* SPDX-License-Identifier: Apache-2.0
 *
 * copy.c -- lockctl cp and mv.
 *
 * The cell has no such commands.  So lockctl reads the source, and then commits a transaction
 * that writes the destination, and for mv deletes the source, on the condition that neither file
 * has changed since it was read.  If one has changed, it begins again.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/acl_list.h"
#include "tools/lockctl/client/once.h"
#include "tools/lockctl/commands/tree/batch.h"
#include "tools/lockctl/os/clock.h"
#include "tools/lockctl/output/text.h"

#include <stdlib.h>
#include <string.h>

enum { CONDITIONS_MAX = 4, OPERATIONS_MAX = 3 };

struct copy_line {
    struct lockctl *ctl;
    bool moves, no_clobber, parents;
};

/* The copy of one file. */
struct copying {
    const struct copy_line *line;
    const char *source, *target; /* Full names. */
    bool drops_inherited;        /* The user may not set the ACLs that the source has inherited. */
    bool repeats;                /* The attempt had no effect, and another one may succeed. */
};

/* What one attempt has read. */
struct copy_state {
    enum lockd_rc target_rc; /* LOCKD_OK, LOCKD_E_NO_NODE or LOCKD_E_DENIED. */
    struct lockd_answer *target, *stat, *acl, *content;
    /* The ACLs of the source's directory, and the ones that the target has or would inherit.
     * NULL: they can't be read. */
    struct lockd_answer *inherited, *target_acl;
    struct lockd_acl kept; /* The ACLs that the target must be given; NULL members: none. */
    bool keeps_inherited;  /* Some of them are the ACLs of the source's directory. */
    bool changes_readers;  /* The target exists, and its ACL for reads differs from the source's. */
};

/* --------------------------------------------------------------------- reading */

static enum exit_code refuse(const struct copying *c, const char *name, const char *why)
{
    print_error(c->line->ctl, name, "%s", why);
    return EXIT_CONFLICT;
}

/* The transaction depends on the stat, so neither the ACLs nor the content may be older. */
static enum exit_code read_source(const struct copying *c, struct copy_state *s)
{
    const struct lockctl *ctl = c->line->ctl;
    const int timeout_ms = (int)ctl->timeout_ms;
    enum lockd_rc rc =
        lockd_stat_node(ctl->client, c->source, /* options= */ NULL, timeout_ms, &s->stat);
    if (rc != LOCKD_OK) {
        return report_failure(ctl, c->source, rc, s->stat, /* creates= */ false);
    }
    if (s->stat->stat.kind == LOCKD_DIRECTORY) {
        return refuse(c, c->source,
                      c->line->moves
                          ? "it is a directory, and only files can be moved; copy it with lockctl "
                            "export SOURCE - | lockctl import - DEST, then delete it with rm -r"
                          : "it is a directory, and only files can be copied; use lockctl export "
                            "SOURCE - | lockctl import - DEST");
    }
    if (s->stat->stat.ephemeral && c->line->moves) {
        return refuse(c, c->source,
                      "it is ephemeral, so it belongs to the sessions that use it; lockctl cp "
                      "makes a permanent copy");
    }
    rc = lockd_get_acl(ctl->client, c->source, /* options= */ NULL, timeout_ms, &s->acl);
    if (rc != LOCKD_OK) {
        return report_failure(ctl, c->source, rc, s->acl, /* creates= */ false);
    }
    rc = lockd_get(ctl->client, c->source, /* options= */ NULL, timeout_ms, &s->content);
    return rc == LOCKD_OK ? EXIT_DONE
                          : report_failure(ctl, c->source, rc, s->content, /* creates= */ false);
}

static enum exit_code read_target(const struct copying *c, struct copy_state *s)
{
    const struct lockctl *ctl = c->line->ctl;
    s->target_rc = lockd_stat_node(ctl->client, c->target, /* options= */ NULL,
                                   (int)ctl->timeout_ms, &s->target);
    /* A file that may not be read can perhaps be written. */
    if (s->target_rc == LOCKD_E_NO_NODE || s->target_rc == LOCKD_E_DENIED) {
        return EXIT_DONE;
    }
    if (s->target_rc != LOCKD_OK) {
        return report_failure(ctl, c->target, s->target_rc, s->target, /* creates= */ false);
    }
    if (s->target->stat.kind == LOCKD_DIRECTORY) {
        return refuse(c, c->target, "it is a directory, which a file can't replace");
    }
    if (c->line->no_clobber) {
        return refuse(c, c->target, "it exists, and --no-clobber keeps it");
    }
    if (s->target->stat.ephemeral) {
        return refuse(c, c->target,
                      "it is ephemeral, so the content would vanish with it; choose another name");
    }
    return EXIT_DONE;
}

/* Reads the ACLs of the node or, if it is missing or skipped, the ACLs that a new node of this name
 * would inherit.  Returns NULL if they can't be read. */
static struct lockd_answer *read_nearest_acls(const struct lockctl *ctl, const char *name,
                                              bool skip_node)
{
    char *path = batch_join("", name);
    struct lockd_answer *answer = NULL;
    const int timeout_ms = (int)ctl->timeout_ms;
    enum lockd_rc rc =
        skip_node ? LOCKD_E_NO_NODE
                  : lockd_get_acl(ctl->client, path, /* options= */ NULL, timeout_ms, &answer);
    while (rc == LOCKD_E_NO_NODE && below_cell(text_of(path)).size > 0) {
        *strrchr(path, '/') = 0;
        lockd_answer_free(answer);
        rc = lockd_get_acl(ctl->client, path, /* options= */ NULL, timeout_ms, &answer);
    }
    free(path);
    if (rc != LOCKD_OK) {
        lockd_answer_free(answer);
        return NULL;
    }
    return answer;
}

/* ---------------------------------------------------------------- access lists */

static bool is_same_acl(const char *name, const char *other)
{
    return other != NULL && strcmp(name, other) == 0;
}

/* Returns `name`, the source's ACL for one right, if a new target must be given it, or else NULL.
 * `at_source` and `at_target` are the ACLs of the two directories; NULL: not known. */
static const char *keep_acl(const struct copying *c, struct copy_state *s, const char *name,
                            const char *at_source, const char *at_target)
{
    const bool inherited = is_same_acl(name, at_source);
    if (is_same_acl(name, at_target) || (inherited && (!c->line->moves || c->drops_inherited))) {
        return NULL;
    }
    s->keeps_inherited |= inherited;
    return name;
}

/* Chooses the target's ACLs, so that a secret stays one.  A new file takes all ACLs of a moved
 * source, and from a copied source a restriction of reads that isn't inherited.  Any other target
 * keeps its ACLs, and is refused if it lacks such a restriction. */
static enum exit_code choose_acls(const struct copying *c, struct copy_state *s)
{
    static const struct lockd_acl unknown = {.read = NULL};
    const struct lockd_acl *own = s->acl->acl,
                           *from = s->inherited != NULL ? s->inherited->acl : &unknown,
                           *to = s->target_acl != NULL ? s->target_acl->acl : &unknown;
    const bool is_public = own->read[0] == 0;
    if (s->target_rc != LOCKD_E_NO_NODE) {
        s->changes_readers = !is_public && !is_same_acl(own->read, to->read);
        if (s->changes_readers && !is_same_acl(own->read, from->read)) {
            print_error(c->line->ctl, c->target,
                        "only the list %s may read the source, but the destination %s; to write "
                        "the content anyway, use lockctl get and put",
                        own->read,
                        to->read != NULL ? "has a different list" : "doesn't show you its list");
            return EXIT_DENIED;
        }
    } else if (c->line->moves) {
        s->kept.read = keep_acl(c, s, own->read, from->read, to->read);
        s->kept.write = keep_acl(c, s, own->write, from->write, to->write);
        s->kept.change = keep_acl(c, s, own->change, from->change, to->change);
    } else if (!is_public) {
        s->kept.read = keep_acl(c, s, own->read, from->read, to->read);
    }
    return EXIT_DONE;
}

/* --------------------------------------------------------------------- writing */

static struct lockd_condition condition_of(enum lockd_test test, const char *name, uint64_t number)
{
    return (struct lockd_condition){
        .size = sizeof(struct lockd_condition), .test = test, .name = name, .number = number};
}

static size_t set_conditions(const struct copying *c, const struct copy_state *s,
                             struct lockd_condition ret_conditions[CONDITIONS_MAX])
{
    struct lockd_condition *end = ret_conditions;
    *end++ = condition_of(LOCKD_IF_INSTANCE, c->source, s->stat->stat.instance);
    *end++ = condition_of(LOCKD_IF_GENERATION, c->source, s->stat->stat.generation);
    if (s->target_rc == LOCKD_OK) {
        *end++ = condition_of(LOCKD_IF_INSTANCE, c->target, s->target->stat.instance);
        *end++ = condition_of(LOCKD_IF_GENERATION, c->target, s->target->stat.generation);
    } else if (s->target_rc == LOCKD_E_NO_NODE) {
        *end++ = condition_of(LOCKD_IF_MISSING, c->target, /* number= */ 0);
    }
    return (size_t)(end - ret_conditions);
}

/* The delete comes first, so that a move needs no room in a quota.  The write follows it. */
static size_t set_operations(const struct copying *c, const struct copy_state *s,
                             struct lockd_op ret_operations[OPERATIONS_MAX])
{
    const char *if_held = c->line->ctl->if_held;
    struct lockd_op *end = ret_operations;
    if (c->line->moves) {
        *end++ = (struct lockd_op){
            .size = sizeof *end, .type = LOCKD_DELETE, .name = c->source, .if_held = if_held};
    }
    *end++ = (struct lockd_op){
        .size = sizeof *end,
        .type = LOCKD_PUT,
        .name = c->target,
        .content = s->content->content,
        .content_size = s->content->content_size,
        .generation_given = c->line->no_clobber,
        .if_held = c->line->moves ? NULL : if_held,
        .ttl_ms = s->stat->ttl_ms > 0 ? (int64_t)s->stat->ttl_ms : LOCKD_FOR_EVER,
        .parents = c->line->parents};
    if (s->kept.read != NULL || s->kept.write != NULL || s->kept.change != NULL) {
        *end++ = (struct lockd_op){
            .size = sizeof *end, .type = LOCKD_SET_ACL, .name = c->target, .acl = &s->kept};
    }
    return (size_t)(end - ret_operations);
}

static void print_copy(const struct copying *c, const struct copy_state *s,
                       const struct lockd_answer *answer)
{
    const struct lockctl *ctl = c->line->ctl;
    struct lockd_answer shown = *answer;
    shown.has_stat = true;
    shown.stat = answer->results[answer->results_count - 1]->stat;
    shown.created = answer->results[c->line->moves ? 1 : 0]->created;
    if (ctl->output == OUTPUT_JSON) {
        print_json_named(&shown, RESULT_PUT, c->target);
    } else {
        print_change(ctl, &shown, c->target);
    }
    if (s->changes_readers && c->line->moves) {
        print_error(ctl, c->target,
                    "it keeps its access lists, so its readers may differ from the list %s of "
                    "the source",
                    s->acl->acl->read);
    } else if (c->drops_inherited) {
        print_error(ctl, c->target,
                    "it has the access lists of its new directory, because you may not change "
                    "access there");
    }
}

static bool is_acl_denied(const struct lockd_txn *txn, enum lockd_rc rc,
                          const struct lockd_answer *answer)
{
    return rc == LOCKD_E_DENIED && answer != NULL && strcmp(answer->refused_part, "then") == 0 &&
           answer->refused_place < txn->then_count &&
           txn->then[answer->refused_place].type == LOCKD_SET_ACL;
}

static enum exit_code commit(struct copying *c, const struct copy_state *s)
{
    struct lockctl *ctl = c->line->ctl;
    struct lockd_condition conditions[CONDITIONS_MAX];
    struct lockd_op operations[OPERATIONS_MAX];
    const struct lockd_txn txn = {.size = sizeof txn,
                                  .conditions = conditions,
                                  .conditions_count = set_conditions(c, s, conditions),
                                  .then = operations,
                                  .then_count = set_operations(c, s, operations)};
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc = once_commit(ctl, &txn, &answer);
    enum exit_code code = EXIT_DONE;
    if (rc == LOCKD_OK && answer->succeeded) {
        acl_warn_of_content(ctl, c->target, s->content->content, s->content->content_size);
        print_copy(c, s, answer);
    } else if (rc == LOCKD_OK) {
        c->repeats = true;
    } else if (!is_acl_denied(&txn, rc, answer)) {
        code = report_refused(ctl, &txn, rc, answer);
    } else if (s->keeps_inherited) {
        c->drops_inherited = c->repeats = true;
    } else {
        print_error(ctl, c->target,
                    "the source has access lists of its own, and you may not set them here; to "
                    "write the content without them, use lockctl get and put");
        code = EXIT_DENIED;
    }
    lockd_answer_free(answer);
    return code;
}

static enum exit_code attempt(struct copying *c)
{
    struct copy_state s = {.target = NULL};
    enum exit_code code = read_target(c, &s);
    if (code == EXIT_DONE) {
        const bool is_new = s.target_rc == LOCKD_E_NO_NODE;
        s.inherited = read_nearest_acls(c->line->ctl, c->source, /* skip_node= */ true);
        s.target_acl = read_nearest_acls(c->line->ctl, c->target, /* skip_node= */ is_new);
    }
    /* The source is read last, so that its writers have the least time to interfere. */
    code = code == EXIT_DONE ? read_source(c, &s) : code;
    code = code == EXIT_DONE ? choose_acls(c, &s) : code;
    code = code == EXIT_DONE ? commit(c, &s) : code;
    lockd_answer_free(s.inherited);
    lockd_answer_free(s.target_acl);
    lockd_answer_free(s.target);
    lockd_answer_free(s.stat);
    lockd_answer_free(s.acl);
    lockd_answer_free(s.content);
    return code;
}

static enum exit_code copy_file(const struct copy_line *line, const char *source,
                                const char *target)
{
    struct copying c = {.line = line, .source = source, .target = target};
    if (text_equals(below_cell(text_of(source)), below_cell(text_of(target)))) {
        return refuse(&c, source, "the source and the destination are the same file");
    }
    const uint64_t end_ms = clock_now_ms() + line->ctl->timeout_ms;
    do {
        c.repeats = false;
        const enum exit_code code = attempt(&c);
        if (!c.repeats) {
            return code;
        }
    } while (clock_until_ms(end_ms) > 0);
    print_error(line->ctl, source,
                "it or its destination was written during every attempt, so nothing was done; "
                "pause the writer, or allow a longer --timeout");
    return EXIT_AGAIN;
}

/* --------------------------------------------------------------------- command */

static const char *last_component(const char *name)
{
    return strrchr(name, '/') + 1;
}

static int compare_components(const void *a, const void *b)
{
    return strcmp(last_component(*(char *const *)a), last_component(*(char *const *)b));
}

/* Refuses, with a message, two sources of which one would replace the other. */
static bool check_sources(const struct lockctl *ctl, char *const *sources, size_t count)
{
    char **sorted = batch_allocate(count * sizeof *sorted);
    memcpy((void *)sorted, (const void *)sources, count * sizeof *sorted);
    qsort((void *)sorted, count, sizeof *sorted, compare_components);
    size_t i = 1;
    while (i < count && compare_components(&sorted[i - 1], &sorted[i]) != 0) {
        i++;
    }
    if (i < count) {
        usage_error(ctl, "%s and %s would have the same destination", sorted[i - 1], sorted[i]);
    }
    free((void *)sorted);
    return i == count;
}

/* Finds out whether the destination is a directory. */
static enum exit_code find_directory(const struct lockctl *ctl, const char *name, bool *ret_found)
{
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc =
        lockd_stat_node(ctl->client, name, /* options= */ NULL, (int)ctl->timeout_ms, &answer);
    const bool answered = rc == LOCKD_OK || rc == LOCKD_E_NO_NODE || rc == LOCKD_E_DENIED;
    const enum exit_code code =
        answered ? EXIT_DONE : report_failure(ctl, name, rc, answer, /* creates= */ false);
    *ret_found = rc == LOCKD_OK && answer->stat.kind == LOCKD_DIRECTORY;
    lockd_answer_free(answer);
    return code;
}

static enum exit_code copy_files(const struct copy_line *line, char *const *sources, size_t count,
                                 const char *destination, bool is_directory)
{
    if (!check_sources(line->ctl, sources, count)) {
        return EXIT_USAGE;
    }
    enum exit_code code =
        is_directory ? EXIT_DONE : find_directory(line->ctl, destination, &is_directory);
    if (code != EXIT_DONE) {
        return code;
    }
    for (size_t i = 0; i < count; i++) {
        char *target = batch_join(destination, is_directory ? last_component(sources[i]) : "");
        const bool continues = take_exit_code(&code, copy_file(line, sources[i], target));
        free(target);
        if (!continues) {
            break;
        }
    }
    return code;
}

static enum exit_code run(struct copy_line *line, int argc, char **argv)
{
    if (!parse_options(line->ctl, argc, argv, line)) {
        return EXIT_USAGE;
    }
    if (argc - optind < 2) {
        return usage_error(line->ctl, "expected SOURCE, then DEST");
    }
    char **names = take_full_names(line->ctl, argc, argv);
    if (names == NULL) {
        return EXIT_USAGE;
    }
    const size_t count = (size_t)(argc - optind) - 1;
    const char *typed = argv[argc - 1];
    const bool is_directory = count > 1 || typed[strlen(typed) - 1] == '/';
    const enum exit_code code = copy_files(line, names, count, names[count], is_directory);
    free_names(names);
    return code;
}

static enum exit_code cmd_cp(struct lockctl *ctl, int argc, char **argv)
{
    return run(&(struct copy_line){.ctl = ctl}, argc, argv);
}

static enum exit_code cmd_mv(struct lockctl *ctl, int argc, char **argv)
{
    return run(&(struct copy_line){.ctl = ctl, .moves = true}, argc, argv);
}

static const struct option_row copy_options[] = {
    {"no-clobber", .letters = "n", SETS_FLAG(struct copy_line, no_clobber),
     .help = "exit 65 if the destination exists, instead of replacing its content"},
    {"parents", .letters = "p", SETS_FLAG(struct copy_line, parents),
     .help = "also create the missing directories above the destination, in the same step"},
    {.shared = if_lock_options},
    OPTIONS_END};

const struct command cp_command = {
    .name = "cp",
    .run = cmd_cp,
    .driver = DRIVER_THREAD,
    .options = copy_options,
    .forms = {{.operands = "SOURCE DEST"}, {.operands = "SOURCE... DIRECTORY"}},
    .summary = "Copy a file within the cell, atomically.",
    .text = "Gives DEST the content and the time to live of the file SOURCE. If DEST is a\n"
            "directory or ends with /, the copy is put into it. Several files are copied one\n"
            "after the other. To copy a directory, use export and import.\n"};

const struct command mv_command = {
    .name = "mv",
    .run = cmd_mv,
    .driver = DRIVER_THREAD,
    .options = copy_options,
    .forms = {{.operands = "SOURCE DEST"}, {.operands = "SOURCE... DIRECTORY"}},
    .summary = "Move or rename a file, atomically.",
    .text = "Copies the file SOURCE as cp does, and deletes it in the same transaction. A\n"
            "new DEST keeps the access lists of SOURCE. A file that is ephemeral, or whose\n"
            "lock is in use, can't be moved.\n"};
