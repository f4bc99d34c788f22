/* SPDX-License-Identifier: Apache-2.0
 *
 * export.c -- lockctl export: writes a directory of the cell to a folder or a tar archive.
 *
 * Many files are read at a time, and written in the order of ls -r.
 */
#include "paxos/base/list.h"
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/commands/tree/archive_target.h"
#include "tools/lockctl/commands/tree/folder.h"
#include "tools/lockctl/commands/tree/walk.h"
#include "tools/lockctl/output/text.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* A node on its way to the folder or archive. */
struct export_item {
    /* Only for a file: its content unless it is `unchanged`, and its time to live, which neither a
     * listing nor a get returns.  Every node's `call` is in the window, even if unsent. */
    struct tree_call call, stat_call;
    bool unchanged; /* The folder has the file already. */
    struct lockd_stat stat;
    char *name; /* The node's full name. */
    char *path; /* The path in the folder or archive. */
};

struct export_run {
    struct lockctl *ctl;
    struct calls calls;
    struct node_batch batch;
    struct tree_walk walk;
    const char *target;
    int folder; /* Below 0: the target is an archive. */
    bool is_marked; /* This export has marked the folder as partial. */
    struct folder_listing *listings;
    char *left_out; /* The last path that the folder couldn't take, or NULL. */
    struct archive_target *archive;
    char why[ARCHIVE_WHY_MAX]; /* Why the archive can't be written. */
    uint64_t found, written, unchanged, directories, ephemeral;
    uint64_t with_ttl; /* Files that have a time to live. */
};

/* ---------------------------------------------------------------------- target */

static void fail_target(struct export_run *e, const char *path, const char *why)
{
    char *name = batch_join(e->target, path);
    batch_refuse(&e->batch, name, EXIT_OTHER, "%s", why);
    e->batch.stopped = true;
    free(name);
}

static void fail_folder(struct export_run *e, const char *path)
{
    const bool in_the_way = errno == ENOTDIR || errno == ELOOP || errno == EISDIR ||
                            errno == EEXIST || errno == ENOTEMPTY;
    if (!in_the_way) {
        fail_target(e, path, strerror(errno)); /* Such as a full disk. */
        return;
    }
    char *name = batch_join(e->target, path);
    batch_refuse(&e->batch, name, EXIT_OTHER,
                 "a file, folder or link of this name, or above it, is in the way; delete it, "
                 "or export to an empty folder");
    free(name);
}

static bool open_target(struct export_run *e)
{
    const char *filter;
    struct stat old;
    const size_t size = strlen(e->target);
    const bool is_folder =
        strcmp(e->target, "-") != 0 && stat(e->target, &old) == 0 && S_ISDIR(old.st_mode);
    if (!is_folder && size > 4 && strcasecmp(e->target + size - 4, ".zip") == 0) {
        fail_target(e, "", "zip archives can be imported, but not exported; use .tar.gz");
        return false;
    }
    if (!is_folder && archive_target_is_named(e->target, &filter)) {
        e->archive = archive_target_begin(e->target, e->why);
        if (e->archive == NULL) {
            fail_target(e, "", e->why);
        }
        return !e->batch.stopped;
    }
    e->folder = folder_open(e->target);
    if (e->folder < 0) {
        fail_target(e, "",
                    errno == EWOULDBLOCK ? "another lockctl export is writing to it"
                    : errno == ENOTDIR || errno == EEXIST
                        ? "it is neither a folder nor named like an archive (.tar, .tar.gz)"
                        : strerror(errno));
    }
    return !e->batch.stopped;
}

static bool set_partial(const struct export_run *e, bool is_partial)
{
    /* /ls/local and the cell's own name are the same source. */
    const char *root = e->walk.root;
    return folder_set_partial(e->folder, root + strlen(root) - below_cell(text_of(root)).size,
                              is_partial);
}

/* Marks the folder before its first file is written, so that the mark survives a kill or a full
 * disk.  An export that finds nothing changed writes nothing. */
static bool mark_folder(struct export_run *e)
{
    e->is_marked = e->is_marked || set_partial(e, /* is_partial= */ true);
    return e->is_marked;
}

static void finish_target(struct export_run *e)
{
    const bool is_partial = e->batch.failures > 0 || e->batch.stopped;
    if (e->folder < 0) {
        if (!e->batch.stopped && !archive_target_finish(e->archive, is_partial)) {
            fail_target(e, "", e->why);
        }
    } else if (!set_partial(e, is_partial) && !e->batch.stopped) {
        fail_target(e, FOLDER_PARTIAL, strerror(errno));
    }
}

/* Returns false if the node is left out, because writing it or a directory above it would change
 * an entry with a different name. */
static bool has_own_name(struct export_run *e, const struct export_item *p)
{
    const size_t size = e->left_out != NULL ? strlen(e->left_out) : 0;
    if (size > 0 && strncmp(p->path, e->left_out, size) == 0 && p->path[size] == '/') {
        return false;
    }
    if (e->folder < 0 || !folder_has_alias(e->folder, p->path, &e->listings)) {
        return true;
    }
    char *name = batch_join(e->target, p->path);
    batch_refuse(&e->batch, name, EXIT_OTHER,
                 "the file system ignores case or accents, and takes this name for another one in "
                 "the folder; export to an archive, or delete that entry if it is outdated");
    free(name);
    free(e->left_out);
    e->left_out = batch_join("", p->path);
    return false;
}

static void write_item(struct export_run *e, const struct export_item *p, const void *content,
                       size_t size, uint64_t ttl_ms)
{
    const bool directory = p->stat.kind == LOCKD_DIRECTORY;
    bool written;
    if (e->folder < 0) {
        const struct archived entry = {.name = p->path,
                                       .directory = directory,
                                       .size = size,
                                       .modified_ms = (int64_t)p->stat.modified_ms,
                                       .ttl_ms = ttl_ms};
        written = archive_target_add(e->archive, &entry, content);
        if (!written) {
            fail_target(e, "", e->why);
        }
    } else {
        written = directory
                      ? folder_add_directory(e->folder, p->path)
                      : mark_folder(e) &&
                            folder_write(e->folder, p->path, content, size, p->stat.modified_ms);
        if (!written) {
            fail_folder(e, p->path);
        }
    }
    if (written) {
        *(directory ? &e->directories : &e->written) += 1;
    }
}

/* ---------------------------------------------------------------------- pieces */

static void free_item(struct export_item *p)
{
    call_clear(&p->call);
    call_clear(&p->stat_call);
    free(p->path);
    free(p->name);
    free(p);
}

/* Queues a node for the target.  `path` is the node's path, or the path of the file that has a
 * directory's content. */
static void add_item(struct export_run *e, const char *node, const char *path,
                     const struct lockd_stat *stat, enum lockd_kind kind)
{
    struct export_item *p = batch_allocate(sizeof *p);
    p->stat = *stat;
    p->stat.kind = kind;
    p->name = batch_join(e->walk.root, node);
    p->path = batch_join("", path);
    p->unchanged = kind == LOCKD_FILE && e->folder >= 0 &&
                   folder_has(e->folder, path, stat->size, stat->checksum);
    calls_add(&e->calls, &p->call, kind == LOCKD_FILE && !p->unchanged ? (size_t)stat->size : 0);
    if (kind != LOCKD_FILE) {
        return;
    }
    const int timeout_ms = (int)e->ctl->timeout_ms;
    if (!p->unchanged) {
        call_init(&p->call, &e->calls);
        call_begun(&p->call, lockd_get_async(e->ctl->client, p->name, /* options= */ NULL,
                                             timeout_ms, call_done, &p->call));
    }
    call_init(&p->stat_call, &e->calls);
    call_begun(&p->stat_call, lockd_stat_node_async(e->ctl->client, p->name, /* options= */ NULL,
                                                    timeout_ms, call_done, &p->stat_call));
}

static void add_directory_content(struct export_run *e, const char *node,
                                  const struct lockd_stat *stat)
{
    if (stat->kind == LOCKD_DIRECTORY && stat->size > 0) {
        char *path = batch_join(node, FOLDER_CONTENT);
        add_item(e, node, path, stat, LOCKD_FILE);
        free(path);
    }
}

static void take_file(struct export_run *e, struct export_item *p)
{
    call_wait(&p->stat_call);
    const struct tree_call *last = p->call.rc != LOCKD_OK ? &p->call : &p->stat_call;
    if (last->rc != LOCKD_OK) {
        if (last->rc != LOCKD_E_NO_NODE && last->rc != LOCKD_E_WRONG_KIND) {
            /* Otherwise the file was deleted meanwhile. */
            batch_failed(&e->batch, p->name, last->rc, last->answer, /* creates= */ false);
        }
        return;
    }
    if (!has_own_name(e, p)) {
        return;
    }
    const uint64_t ttl_ms = p->stat_call.answer->ttl_ms;
    e->with_ttl += ttl_ms > 0;
    if (p->unchanged) {
        e->unchanged++;
        return;
    }
    const struct lockd_answer *answer = p->call.answer;
    p->stat = answer->stat;
    p->stat.kind = LOCKD_FILE;
    write_item(e, p, answer->content, answer->content_size, ttl_ms);
}

/* Writes the oldest nodes. */
static void take_items(struct export_run *e, enum calls_until until)
{
    for (struct tree_call *call; (call = calls_next(&e->calls, until)) != NULL;) {
        struct export_item *p = LIST_ELEMENT(call, struct export_item, call);
        if (p->stat.kind == LOCKD_FILE) {
            take_file(e, p);
        } else if (has_own_name(e, p)) {
            write_item(e, p, /* content= */ NULL, /* size= */ 0, /* ttl_ms= */ 0);
        }
        batch_progress(&e->batch, e->written + e->unchanged + e->directories, e->found);
        free_item(p);
    }
}

/* Takes a node of the tree. */
static void add_node(struct export_run *e, const struct walk_item *item)
{
    const struct lockd_stat *stat = &item->entry.stat;
    e->found++;
    if (item->entry.denied) {
        /* For a directory, the tree reports it. */
        if (stat->kind == LOCKD_FILE) {
            char *full = batch_join(e->walk.root, item->path);
            batch_failed(&e->batch, full, LOCKD_E_DENIED, /* answer= */ NULL,
                         /* creates= */ false);
            free(full);
        }
    } else if (stat->ephemeral) {
        e->ephemeral++;
    } else if (folder_is_named(item->path, FOLDER_CONTENT)) {
        batch_refuse(&e->batch, item->path, EXIT_CONFLICT,
                     "lockctl export uses this name for the contents of directories");
    } else if (e->folder >= 0 && (folder_is_named(item->path, FOLDER_UNFINISHED) ||
                                  folder_is_named(item->path, FOLDER_PARTIAL))) {
        batch_refuse(
            &e->batch, item->path, EXIT_CONFLICT,
            "lockctl export uses this name for unfinished files; export to an archive");
    } else if (stat->kind == LOCKD_FILE) {
        add_item(e, item->path, item->path, stat, LOCKD_FILE);
    } else {
        add_item(e, item->path, item->path, stat, LOCKD_DIRECTORY);
        add_directory_content(e, item->path, stat);
    }
}

/* Exports the content of the root itself.  The walk has only what is below the root. */
static void export_root(struct export_run *e)
{
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc = lockd_stat_node(e->ctl->client, e->walk.root, /* options= */ NULL,
                                             (int)e->ctl->timeout_ms, &answer);
    if (rc == LOCKD_OK) {
        add_directory_content(e, "", &answer->stat);
    } else {
        batch_failed(&e->batch, e->walk.root, rc, answer, /* creates= */ false);
    }
    lockd_answer_free(answer);
}

static void export_tree(struct export_run *e)
{
    export_root(e);
    for (const struct walk_item *item; (item = walk_next(&e->walk)) != NULL;) {
        if (item->kind == WALK_NODE) {
            add_node(e, item);
        }
        take_items(e, CALLS_UNTIL_ROOM);
    }
    take_items(e, CALLS_UNTIL_EMPTY);
}

/* --------------------------------------------------------------------- command */

static void print_counts(const struct export_run *e)
{
    /* An archive on standard output must stay intact. */
    FILE *out = strcmp(e->target, "-") == 0 && e->folder < 0 ? stderr : stdout;
    const bool drops_ttl = e->folder >= 0 && e->with_ttl > 0;
    if (drops_ttl) {
        print_error(e->ctl, e->walk.root,
                    "a folder can't keep a time to live (TTL), so an import would make %" PRIu64
                    " of these files permanent; a tar archive keeps it", e->with_ttl);
    }
    if (e->ctl->output == OUTPUT_JSON) {
        fprintf(out,
                "{\"written\":%" PRIu64 ",\"unchanged\":%" PRIu64 ",\"directories\":%" PRIu64
                ",\"ephemeral\":%" PRIu64 ",\"failed\":%" PRIu64,
                e->written, e->unchanged, e->directories, e->ephemeral, e->batch.failures);
        if (drops_ttl) {
            fprintf(out, ",\"ttl_dropped\":%" PRIu64, e->with_ttl);
        }
        fputs("}\n", out);
        return;
    }
    fprintf(out, "%s: files: %" PRIu64 " written, %" PRIu64 " unchanged; directories: %" PRIu64,
            e->walk.root, e->written, e->unchanged, e->directories);
    if (e->ephemeral > 0) {
        fprintf(out, "; ephemeral, not exported: %" PRIu64, e->ephemeral);
    }
    if (e->walk.has_omitted) {
        fputs("; not exported: the access lists, which lockctl export acl copies", out);
    }
    fputc('\n', out);
}

/* Reads the first names before the target is created. */
static enum exit_code run(struct export_run *e, const char *name)
{
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc = lockd_list(e->ctl->client, name, /* after= */ NULL, /* limit= */ 1,
                                        /* options= */ NULL, (int)e->ctl->timeout_ms, &answer);
    calls_begin(&e->calls, e->ctl, &e->batch);
    walk_begin(&e->walk, &e->calls, name, /* options= */ NULL);
    /* Access lists belong to a cell, and can lock out the users of another one. */
    e->walk.omitted = name_is_root(name) ? "acl" : NULL;
    if (rc == LOCKD_E_WRONG_KIND) {
        batch_refuse(&e->batch, name, EXIT_CONFLICT,
                     "it is a file, not a directory; write it with: lockctl get NAME >FILE");
    } else if (rc != LOCKD_OK) {
        batch_failed(&e->batch, name, rc, answer, /* creates= */ false);
    } else if (open_target(e)) {
        export_tree(e);
        finish_target(e);
    }
    lockd_answer_free(answer);
    const enum exit_code code = batch_end(&e->batch, e->written + e->unchanged > 0);
    if (rc == LOCKD_OK && !e->batch.stopped) {
        print_counts(e);
    }
    calls_end(&e->calls);
    walk_end(&e->walk);
    LIST_FOR_EACH(p, &e->calls.window, struct export_item, call.at) {
        free_item(p);
    }
    return code;
}

static enum exit_code cmd_export(struct lockctl *ctl, int argc, char **argv)
{
    parse_no_options(ctl, argc, argv);
    if (argc - optind != 2) {
        return usage_error(ctl, "expected NAME, then a FOLDER or FILE.tar");
    }
    struct export_run e = {.ctl = ctl, .target = argv[optind + 1], .folder = -1};
    if (strcmp(e.target, "-") == 0 && isatty(STDOUT_FILENO)) {
        return usage_error(ctl, "can't write an archive to a terminal: name a file or a pipe");
    }
    char *name = full_name(ctl, argv[optind]);
    if (name == NULL) {
        return EXIT_USAGE;
    }
    batch_begin(&e.batch, ctl);
    const enum exit_code code = run(&e, name);
    archive_target_end(e.archive);
    folder_forget(&e.listings);
    free(e.left_out);
    if (e.folder >= 0) {
        close(e.folder);
    }
    free(name);
    return code;
}

const struct command export_command = {
    .name = "export",
    .run = cmd_export,
    .driver = DRIVER_THREAD,
    .forms = {{.operands = "NAME {FOLDER | FILE.tar | -}"}},
    .summary = "Copy a directory of the cell to a local folder or a tar archive.",
    .text = "Copies the contents of the directory NAME into FOLDER, which is created if it\n"
            "is missing. Unchanged files aren't written again, so you can repeat an\n"
            "interrupted export. FILE.tar, .tar.gz, .tar.bz2, .tar.xz or .tar.zst appears\n"
            "only when it is complete; - writes a tar archive to standard output. Ephemeral\n"
            "nodes are skipped. A directory's own content becomes the file\n"
            ".lockctl-directory in it. An archive keeps each file's time to live (TTL); a\n"
            "folder doesn't, and a message counts such files.\n"};
