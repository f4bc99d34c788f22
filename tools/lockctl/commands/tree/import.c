/* SPDX-License-Identifier: Apache-2.0
 *
 * import.c -- lockctl import: writes a local folder or archive to a directory of the cell.
 *
 *     list and check the source --> compare with the cell --> directories --> files --> deletions
 *
 * Nothing is written before the first two steps have passed.  If little is to be written, one
 * transaction does it.  Otherwise many requests are sent at a time.
 * Writes belong to a session, so a fail-over doesn't interrupt them.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/commands/tree/import_run.h"
#include "tools/lockctl/output/json_members.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* --------------------------------------------------------------------- dry run */

/* Prints a change that the import would make.  `changes` is the JSON array that collects them, or
 * NULL for text. */
static void show_change(json_t *changes, const char *action, const char *name,
                        enum lockd_kind kind)
{
    if (changes == NULL) {
        printf("%-6s %s%s\n", action, name, kind == LOCKD_DIRECTORY ? "/" : "");
        return;
    }
    json_t *change = batch_require(json_object());
    set_text(change, "action", action);
    set_text(change, "name", name);
    set_text(change, "kind", kind_text(kind));
    json_array_append_new(changes, change);
}

static void show_entry(struct import_run *i, json_t *changes, const struct import_entry *entry,
                       void *content)
{
    const bool is_file = entry->kind == LOCKD_FILE;
    size_t size = 0;
    if (is_file && !import_list_read(&i->list, entry, content, &size)) {
        return;
    }
    if (is_file ? import_is_unchanged(i, entry, content, size) : entry->exists) {
        i->counts.unchanged += is_file;
        return;
    }
    char *name = import_node_name(i, entry);
    const bool is_content = import_is_content(entry);
    show_change(changes, entry->exists || is_content ? "write" : "create", name,
                is_content ? LOCKD_DIRECTORY : entry->kind);
    *(is_file ? &i->counts.written : &i->counts.directories) += 1;
    free(name);
}

static void show_changes(struct import_run *i, json_t *changes)
{
    void *content = batch_allocate(IMPORT_FILE_MAX + 1);
    LIST_FOR_EACH(s, &i->surplus, struct surplus, at) {
        if (s->state == SURPLUS_DUE) {
            show_change(changes, s->content_only ? "empty" : "delete", s->name, s->stat.kind);
            i->counts.deleted++;
        }
    }
    if (i->found == LOCKD_E_NO_NODE) {
        show_change(changes, "create", i->target, LOCKD_DIRECTORY);
    }
    for (size_t n = 0; n < i->list.count; n++) {
        show_entry(i, changes, &i->list.entries[n], content);
    }
    free(content);
}

/* --------------------------------------------------------------------- command */

/* Returns false if the import was refused as a whole. */
static bool write_all(struct import_run *i)
{
    const int timeout_ms = (int)i->ctl->timeout_ms;
    const enum lockd_rc rc =
        lockd_session_open(i->ctl->client, /* options= */ NULL, timeout_ms, &i->session);
    if (rc != LOCKD_OK) {
        batch_failed(&i->batch, i->target, opening_result(rc), /* answer= */ NULL,
                     /* creates= */ false);
        return !i->atomic && !i->deletes;
    }
    const enum import_outcome outcome = import_write_at_once(i);
    if (outcome == IMPORT_ONE_BY_ONE) {
        import_write_one_by_one(i);
    }
    if (outcome != IMPORT_REFUSED) {
        import_keep_directories(i);
    }
    if (!i->batch.stopped) {
        lockd_session_close(i->session, timeout_ms);
    }
    return outcome != IMPORT_REFUSED || (!i->atomic && !i->deletes);
}

/* Takes ownership of `changes`, which may be NULL. */
static void print_json_counts(const struct import_run *i, json_t *changes)
{
    json_t *object = json_object();
    set_number(object, "written", i->counts.written);
    set_number(object, "unchanged", i->counts.unchanged);
    set_number(object, "directories", i->counts.directories);
    if (i->deletes) {
        set_number(object, "deleted", i->counts.deleted);
        set_number(object, "ephemeral", i->ephemeral);
    }
    set_number(object, "failed", i->batch.failures);
    if (changes != NULL) {
        json_object_set_new(object, "changes", changes);
    }
    print_line(object);
}

static void print_counts(const struct import_run *i)
{
    printf("%s: %sfiles: %" PRIu64 " written, %" PRIu64 " unchanged; directories: %" PRIu64
           " created",
           i->target, i->dry_run ? "dry run, nothing was changed; " : "", i->counts.written,
           i->counts.unchanged, i->counts.directories);
    if (i->deletes) {
        printf("; nodes: %" PRIu64 " deleted", i->counts.deleted);
    }
    if (i->ephemeral > 0) {
        printf("; ephemeral, kept: %" PRIu64, i->ephemeral);
    }
    if (i->list.omits_git && i->list.has_git) {
        fputs("; not imported: " IMPORT_GIT, stdout);
    }
    putchar('\n');
}

/* Reads the source and the cell.  Returns false, after a report, if nothing may be written. */
static bool prepare(struct import_run *i, const char *source)
{
    import_list_take(&i->list, &i->batch, source, i->target, /* omit_git= */ i->deletes);
    if (!i->batch.stopped) {
        import_compare(i);
    }
    if (i->deletes && i->batch.failures == 0 && i->found != LOCKD_E_NO_NODE) {
        surplus_find(i);
    }
    if (i->list.has_git && !i->list.omits_git) {
        print_error(i->ctl, /* name= */ NULL,
                    "the import includes " IMPORT_GIT "; to leave it out, import a folder with "
                    "--delete, or the output of git archive");
    }
    if (i->batch.failures > 0) {
        return false;
    }
    surplus_keep_protected(i);
    return !i->atomic || (i->batch.failures == 0 && (!i->dry_run || import_fits(i)));
}

static enum exit_code run(struct import_run *i, const char *source)
{
    list_init(&i->surplus);
    batch_begin(&i->batch, i->ctl);
    calls_begin(&i->calls, i->ctl, &i->batch);
    const bool refused = !prepare(i, source) || (!i->dry_run && !write_all(i));
    const bool is_json = i->ctl->output == OUTPUT_JSON;
    json_t *changes = NULL;
    if (!refused && i->dry_run) {
        changes = is_json ? batch_require(json_array()) : NULL;
        batch_clear_progress(&i->batch);
        show_changes(i, changes);
    }
    if (!refused && !i->dry_run) {
        surplus_report_left(i);
    }
    const enum exit_code code = batch_end(&i->batch, !refused);
    if (refused) {
        print_error(i->ctl, /* name= */ NULL, "%s",
                    code == EXIT_UNKNOWN ? "all or nothing was written; repeat the command"
                                         : "nothing was written");
    } else if (is_json) {
        print_json_counts(i, changes);
    } else {
        print_counts(i);
    }
    calls_end(&i->calls);
    walk_end(&i->walk);
    import_free_steps(i);
    surplus_free(i);
    import_list_free(&i->list);
    return code;
}

static const struct option_row import_options[] = {
    {"atomic", SETS_FLAG(struct import_run, atomic),
     .help = "write everything in one transaction or not at all, which allows up to 128 new, "
             "changed or deleted nodes and 384 KiB"},
    {"delete", SETS_FLAG(struct import_run, deletes), .rank = 1,
     .help = "make NAME equal to the source: also delete what the source lacks, except ephemeral "
             "and locked nodes, and leave out a folder's .git"},
    {"allow-empty", SETS_FLAG(struct import_run, allow_empty), .rank = 1,
     .help = "with --delete, accept a source without any file, and delete all files in NAME"},
    {"dry-run", .letters = "n", SETS_FLAG(struct import_run, dry_run), .rank = 1,
     .help = "print what would be created, written and deleted, and change nothing"},
    OPTIONS_END};

/* Refuses, with a message, to delete from the cell's root or its access lists. */
static bool check_target(const struct import_run *i)
{
    if (i->deletes && name_is_root(i->target)) {
        usage_error(i->ctl, "--delete refuses the root of the cell, which has the files of all "
                            "its users; import each directory by its name");
    } else if (i->deletes && name_is_acl(i->target)) {
        usage_error(i->ctl, "--delete refuses acl, which contains the cell's access lists and "
                            "credentials; import without --delete, and delete lists with rm");
    } else {
        return true;
    }
    return false;
}

static enum exit_code cmd_import(struct lockctl *ctl, int argc, char **argv)
{
    struct import_run i = {.ctl = ctl};
    if (!parse_options(ctl, argc, argv, &i)) {
        return EXIT_USAGE;
    }
    if (argc - optind != 2) {
        return usage_error(ctl, "expected a FOLDER or FILE.tar, then NAME");
    }
    if (i.allow_empty && !i.deletes) {
        return usage_error(ctl, "--allow-empty needs --delete");
    }
    const char *source = argv[optind];
    if (strcmp(source, "-") == 0 && isatty(STDIN_FILENO)) {
        return usage_error(ctl, "can't read an archive from a terminal: name a file or use a pipe");
    }
    char *name = full_name(ctl, argv[optind + 1]);
    if (name == NULL) {
        return EXIT_USAGE;
    }
    i.target = name;
    const enum exit_code code = check_target(&i) ? run(&i, source) : EXIT_USAGE;
    free(name);
    return code;
}

const struct command import_command = {
    .name = "import",
    .run = cmd_import,
    .driver = DRIVER_THREAD,
    .options = import_options,
    .forms = {{.operands = "{FOLDER | FILE.tar | -} NAME"}},
    .summary = "Copy a local folder, or a tar or zip archive, into the cell.",
    .text = "Copies everything in FOLDER to the directory NAME, which is created if it is\n"
            "missing. Files of the same name are replaced, and others are kept unless you\n"
            "give --delete. Unchanged files aren't written. If any file can't be imported,\n"
            "for example because it is larger than 256 KiB, nothing is written. You can\n"
            "repeat an interrupted import. FOLDER may be a mounted Kubernetes ConfigMap.\n"};
