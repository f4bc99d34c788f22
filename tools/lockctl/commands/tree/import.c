/* SPDX-License-Identifier: Apache-2.0
 *
 * import.c -- lockctl import: writes a local folder or archive to a directory of the cell.
 *
 *     list and check the source --> compare with the cell --> directories --> files
 *
 * Nothing is written before the first two steps have passed.  If little is to be written, one
 * transaction does it.  Otherwise many requests are sent at a time.
 * Writes belong to a session, so a fail-over doesn't interrupt them.
 */
#include "paxos/base/hash.h"
#include "paxos/base/list.h"
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/acl_list.h"
#include "tools/lockctl/commands/tree/calls.h"
#include "tools/lockctl/commands/tree/folder.h"
#include "tools/lockctl/commands/tree/import_list.h"
#include "tools/lockctl/commands/tree/walk.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { TXN_BYTES_MAX = 384 * 1024 /* Bytes of content, which grows in JSON. */ };

/* A request for an entry. */
struct import_step {
    struct list at;
    struct tree_call call;
    struct import_entry *entry;
    size_t size; /* The bytes of content that the request sends. */
    char *name;  /* The node's full name. */
};

struct import_run {
    struct lockctl *ctl;
    struct calls calls;
    struct node_batch batch;
    struct import_list list;
    struct lockd_session *session;
    const char *target;
    struct list steps;
    size_t running;
    size_t bytes; /* Content in flight to the cell. */
    /* The result of a stat of the target.  With LOCKD_E_DENIED, the target may or may not
     * exist. */
    enum lockd_rc found;
    uint64_t done, written, unchanged, directories;
    bool atomic; /* Write everything in one transaction, or nothing. */
};

/* Takes the outcome of a request. */
typedef void step_taken(struct import_run *i, struct import_step *step);

/* ----------------------------------------------------------------------- steps */

/* Whether this file has the content of its directory. */
static bool is_content(const struct import_entry *entry)
{
    return entry->kind == LOCKD_FILE && folder_is_named(entry->path, FOLDER_CONTENT);
}

/* Returns the full name of the entry's node, which the caller frees. */
static char *node_name(const struct import_run *i, const struct import_entry *entry)
{
    char *name = batch_join(i->target, entry->path);
    if (is_content(entry)) {
        *strrchr(name, '/') = 0;
    }
    return name;
}

static struct import_step *begin_step(struct import_run *i, struct import_entry *entry)
{
    struct import_step *s = batch_allocate(sizeof *s);
    s->entry = entry;
    s->name = node_name(i, entry);
    list_push_back(&i->steps, &s->at);
    i->running++;
    call_init(&s->call, &i->calls);
    return s;
}

static void free_step(struct import_step *s)
{
    list_remove(&s->at);
    call_clear(&s->call);
    free(s->name);
    free(s);
}

/* Waits for the oldest request. */
static void take_step(struct import_run *i, step_taken *taken)
{
    struct import_step *s = LIST_ELEMENT(i->steps.next, struct import_step, at);
    call_wait(&s->call);
    taken(i, s);
    i->running--;
    i->bytes -= s->size;
    free_step(s);
    batch_progress(&i->batch, i->done, i->list.count);
}

/* Waits until another request may be sent. */
static void make_room(struct import_run *i, step_taken *taken)
{
    while ((i->running >= CALLS_MAX || i->bytes >= CALLS_BYTES_MAX) && !i->batch.stopped) {
        take_step(i, taken);
    }
}

static void take_all(struct import_run *i, step_taken *taken)
{
    while (!list_empty(&i->steps) && !i->batch.stopped) {
        take_step(i, taken);
    }
}

/* --------------------------------------------------------------------- compare */

static void take_stat(struct import_run *i, struct import_step *s)
{
    struct import_entry *entry = s->entry;
    if (s->call.rc == LOCKD_OK) {
        const struct lockd_stat *stat = &s->call.answer->stat;
        entry->exists = true;
        entry->cell_size = stat->size;
        entry->cell_checksum = stat->checksum;
        if (stat->kind != (is_content(entry) ? LOCKD_DIRECTORY : entry->kind)) {
            batch_refuse(&i->batch, s->name, EXIT_CONFLICT,
                         entry->kind == LOCKD_FILE
                             ? "it is a directory in the cell, and a file in the import"
                             : "it is a file in the cell, and a directory in the import");
        } else if (stat->ephemeral && stat->kind == LOCKD_FILE) {
            batch_refuse(&i->batch, s->name, EXIT_CONFLICT,
                         "it is ephemeral in the cell, so the import would vanish with it");
        }
    } else if (s->call.rc != LOCKD_E_NO_NODE && s->call.rc != LOCKD_E_DENIED) {
        /* A node that may not be read can perhaps be written. */
        batch_failed(&i->batch, s->name, s->call.rc, s->call.answer, /* creates= */ false);
    }
}

/* Finds out which of the nodes exist. */
static void compare(struct import_run *i)
{
    struct lockd_answer *answer = NULL;
    const int timeout_ms = (int)i->ctl->timeout_ms;
    const enum lockd_rc rc =
        lockd_stat_node(i->ctl->client, i->target, /* options= */ NULL, timeout_ms, &answer);
    i->found = rc;
    if (rc == LOCKD_OK && answer->stat.kind != LOCKD_DIRECTORY) {
        batch_refuse(&i->batch, i->target, EXIT_CONFLICT,
                     "it is a file, not a directory");
    } else if (rc != LOCKD_OK && rc != LOCKD_E_NO_NODE && rc != LOCKD_E_DENIED) {
        batch_failed(&i->batch, i->target, rc, answer, /* creates= */ false);
    }
    lockd_answer_free(answer);
    for (size_t n = 0; rc != LOCKD_E_NO_NODE && n < i->list.count && !i->batch.stopped; n++) {
        struct import_step *s = begin_step(i, &i->list.entries[n]);
        call_begun(&s->call, lockd_stat_node_async(i->ctl->client, s->name, /* options= */ NULL,
                                                   timeout_ms, call_done, &s->call));
        make_room(i, take_stat);
    }
    take_all(i, take_stat);
}

/* ----------------------------------------------------------------- directories */

/* Creates the directory `target` and its missing parents. */
static void create_target(struct import_run *i)
{
    char *name = batch_join(i->target, "");
    size_t size = strcspn(name + strlen("/ls/"), "/") + strlen("/ls/");
    while (name[size] != 0 && !i->batch.stopped && i->batch.failures == 0) {
        struct lockd_answer *answer = NULL;
        size += 1 + strcspn(name + size + 1, "/");
        const char end = name[size];
        name[size] = 0;
        const enum lockd_rc rc = lockd_create(i->ctl->client, i->session, name, LOCKD_DIRECTORY,
                                              (int)i->ctl->timeout_ms, &answer);
        /* The directory may exist although this user can't create it. */
        const bool may_exist =
            rc == LOCKD_E_EXISTS ||
            (rc == LOCKD_E_DENIED && (end != 0 || i->found == LOCKD_E_DENIED));
        if (rc != LOCKD_OK && !may_exist) {
            batch_failed(&i->batch, name, rc, answer, /* creates= */ true);
        }
        lockd_answer_free(answer);
        name[size] = end;
    }
    free(name);
}

static void take_created(struct import_run *i, struct import_step *s)
{
    i->done++;
    if (s->call.rc == LOCKD_OK) {
        i->directories++;
    } else if (s->call.rc != LOCKD_E_EXISTS) {
        batch_failed(&i->batch, s->name, s->call.rc, s->call.answer, /* creates= */ true);
    }
}

static size_t depth_of(const char *path)
{
    size_t depth = 0;
    while ((path = strchr(path, '/')) != NULL) {
        depth++;
        path++;
    }
    return depth;
}

/* Creates the directories of one depth, and returns whether there may be deeper ones.  A
 * directory isn't sent together with its children: an overloaded cell could refuse only the
 * directory for now, and the children would fail. */
static bool create_directories(struct import_run *i, size_t depth)
{
    bool deeper = false;
    for (size_t n = 0; n < i->list.count && !i->batch.stopped; n++) {
        struct import_entry *entry = &i->list.entries[n];
        if (entry->kind != LOCKD_DIRECTORY || depth_of(entry->path) != depth) {
            deeper = deeper || depth_of(entry->path) > depth;
            continue;
        }
        if (entry->exists) {
            i->done++;
            continue;
        }
        struct import_step *s = begin_step(i, entry);
        call_begun(&s->call,
                   lockd_create_async(i->ctl->client, i->session, s->name, LOCKD_DIRECTORY,
                                      (int)i->ctl->timeout_ms, call_done, &s->call));
        make_room(i, take_created);
    }
    take_all(i, take_created);
    return deeper && !i->batch.stopped;
}

/* ----------------------------------------------------------------------- files */

static void take_written(struct import_run *i, struct import_step *s)
{
    i->done++;
    if (s->call.rc == LOCKD_OK) {
        i->written++;
    } else {
        batch_failed(&i->batch, s->name, s->call.rc, s->call.answer, /* creates= */ true);
    }
}

static bool is_unchanged(const struct import_entry *entry, const void *content, size_t size)
{
    return entry->exists && entry->cell_size == size &&
           entry->cell_checksum == hash64(content, size);
}

static struct lockd_op put_of(const struct import_entry *entry, const char *name,
                              const void *content, size_t size)
{
    return (struct lockd_op){.size = sizeof(struct lockd_op),
                             .type = LOCKD_PUT,
                             .name = name,
                             .kind = is_content(entry) ? LOCKD_DIRECTORY : 0,
                             .content = content,
                             .content_size = size};
}

static void write_file(struct import_run *i, struct import_entry *entry, void *content)
{
    size_t size;
    if (!import_list_read(&i->list, entry, content, &size)) {
        return;
    }
    if (is_unchanged(entry, content, size)) {
        i->unchanged++;
        i->done++;
        return;
    }
    struct import_step *s = begin_step(i, entry);
    s->size = size;
    i->bytes += size;
    acl_warn_of_content(i->ctl, s->name, content, size);
    const struct lockd_op op = put_of(entry, s->name, content, size);
    call_begun(&s->call, lockd_write_async(i->ctl->client, i->session, &op,
                                           (int)i->ctl->timeout_ms, call_done, &s->call));
}

static void write_files(struct import_run *i)
{
    void *content = batch_allocate(IMPORT_FILE_MAX + 1);
    for (size_t n = 0; n < i->list.count && !i->batch.stopped; n++) {
        if (i->list.entries[n].kind == LOCKD_FILE) {
            write_file(i, &i->list.entries[n], content);
            make_room(i, take_written);
        }
    }
    take_all(i, take_written);
    free(content);
}

/* --------------------------------------------------------------------- at once */

struct at_once {
    struct lockd_op operations[TXN_MAX];
    size_t count, bytes;
    uint64_t directories, written, unchanged;
};

static void add_creation(struct at_once *a, char *name)
{
    a->operations[a->count++] = (struct lockd_op){.size = sizeof(struct lockd_op),
                                                  .type = LOCKD_CREATE,
                                                  .name = name,
                                                  .kind = LOCKD_DIRECTORY};
}

/* Adds the creation of the directory `target` and its missing parents. */
static void add_target(const struct import_run *i, struct at_once *a)
{
    const char *name = i->target;
    size_t size = strcspn(name + strlen("/ls/"), "/") + strlen("/ls/");
    while (name[size] != 0 && a->count < TXN_MAX) {
        size += 1 + strcspn(name + size + 1, "/");
        char *path = batch_allocate(size + 1);
        memcpy(path, name, size);
        if (lockd_stat_node(i->ctl->client, path, /* options= */ NULL, (int)i->ctl->timeout_ms,
                            /* ret_answer= */ NULL) == LOCKD_E_NO_NODE) {
            add_creation(a, path);
        } else {
            free(path);
        }
    }
}

/* Adds the operation that an entry needs, if any.  Returns false if the entry doesn't fit into
 * a transaction, or can't be read. */
static bool add_operation(struct import_run *i, struct at_once *a, struct import_entry *entry,
                          void *content)
{
    size_t size = 0;
    if (entry->kind == LOCKD_FILE && !import_list_read(&i->list, entry, content, &size)) {
        return false;
    }
    if (entry->kind == LOCKD_DIRECTORY ? entry->exists : is_unchanged(entry, content, size)) {
        a->unchanged += entry->kind == LOCKD_FILE;
        return true;
    }
    a->bytes += size;
    if (a->count == TXN_MAX || a->bytes > TXN_BYTES_MAX) {
        return false;
    }
    char *name = node_name(i, entry);
    if (entry->kind == LOCKD_DIRECTORY) {
        add_creation(a, name);
        a->directories++;
        return true;
    }
    char *copy = batch_allocate(size + 1);
    memcpy(copy, content, size);
    a->operations[a->count++] = put_of(entry, name, copy, size);
    a->written++;
    return true;
}

static enum lockd_rc commit(struct import_run *i, const struct at_once *a)
{
    const struct lockd_txn txn = {
        .size = sizeof txn, .then = a->operations, .then_count = a->count};
    struct lockd_answer *answer = NULL;
    for (size_t n = 0; n < a->count; n++) {
        if (a->operations[n].type == LOCKD_PUT) {
            acl_warn_of_content(i->ctl, a->operations[n].name, a->operations[n].content,
                                a->operations[n].content_size);
        }
    }
    const enum lockd_rc rc = a->count == 0 ? LOCKD_OK
                                           : lockd_commit(i->ctl->client, i->session, &txn,
                                                          (int)i->ctl->timeout_ms, &answer);
    if (rc != LOCKD_OK && i->atomic) {
        i->batch.code = report_refused(i->ctl, &txn, rc, answer);
        i->batch.failures++;
    }
    lockd_answer_free(answer);
    return rc;
}

/* Writes everything in one transaction.  Returns false if that fails or isn't possible. */
static bool write_at_once(struct import_run *i)
{
    struct at_once *a = batch_allocate(sizeof *a);
    void *content = batch_allocate(IMPORT_FILE_MAX + 1);
    bool fits = true;
    if (i->found != LOCKD_OK) {
        add_target(i, a);
    }
    for (size_t n = 0; n < i->list.count && fits; n++) {
        fits = add_operation(i, a, &i->list.entries[n], content);
    }
    if (!fits && i->atomic && i->batch.failures == 0) {
        batch_refuse(&i->batch, i->target, EXIT_USAGE,
                     "too large to be written atomically: the limit is %d nodes and %d KiB",
                     TXN_MAX, TXN_BYTES_MAX / 1024);
    }
    const bool written = fits && commit(i, a) == LOCKD_OK;
    if (written) {
        i->directories += a->directories;
        i->written += a->written;
        i->unchanged += a->unchanged;
        i->done = i->list.count;
    }
    for (size_t n = 0; n < a->count; n++) {
        free((char *)a->operations[n].name);
        free((void *)a->operations[n].content);
    }
    free(content);
    free(a);
    return written;
}

static void write_one_by_one(struct import_run *i)
{
    if (i->found != LOCKD_OK) {
        create_target(i);
    }
    if (i->batch.failures == 0) {
        for (size_t depth = 0; create_directories(i, depth); depth++) {
        }
        write_files(i);
    }
}

static void write_all(struct import_run *i)
{
    const int timeout_ms = (int)i->ctl->timeout_ms;
    const enum lockd_rc rc =
        lockd_session_open(i->ctl->client, /* options= */ NULL, timeout_ms, &i->session);
    if (rc != LOCKD_OK) {
        batch_failed(&i->batch, i->target, opening_result(rc), /* answer= */ NULL,
                     /* creates= */ false);
        return;
    }
    if (!write_at_once(i) && !i->atomic && i->batch.failures == 0) {
        write_one_by_one(i);
    }
    if (!i->batch.stopped) {
        lockd_session_close(i->session, timeout_ms);
    }
}

/* --------------------------------------------------------------------- command */

static void print_counts(const struct import_run *i)
{
    if (i->ctl->output == OUTPUT_JSON) {
        printf("{\"written\":%" PRIu64 ",\"unchanged\":%" PRIu64 ",\"directories\":%" PRIu64
               ",\"failed\":%" PRIu64 "}\n",
               i->written, i->unchanged, i->directories, i->batch.failures);
    } else {
        printf("%s: files: %" PRIu64 " written, %" PRIu64 " unchanged; directories: %" PRIu64
               " created\n",
               i->target, i->written, i->unchanged, i->directories);
    }
}

static enum exit_code run(struct import_run *i, const char *source)
{
    list_init(&i->steps);
    batch_begin(&i->batch, i->ctl);
    calls_begin(&i->calls, i->ctl);
    import_list_take(&i->list, &i->batch, source, i->target);
    if (!i->batch.stopped) {
        compare(i);
    }
    bool refused = i->batch.failures > 0;
    if (!refused) {
        write_all(i);
        refused = i->atomic && i->batch.failures > 0;
    }
    const enum exit_code code = batch_end(&i->batch, !refused);
    if (refused) {
        print_error(i->ctl, /* name= */ NULL, "nothing was written");
    } else {
        print_counts(i);
    }
    calls_end(&i->calls);
    LIST_FOR_EACH(s, &i->steps, struct import_step, at) {
        free_step(s);
    }
    import_list_free(&i->list);
    return code;
}

static const struct option_row import_options[] = {
    {"atomic", SETS_FLAG(struct import_run, atomic),
     .help = "write everything in one transaction or not at all, which allows up to 128 new or "
             "changed nodes and 384 KiB"},
    OPTIONS_END};

static enum exit_code cmd_import(struct lockctl *ctl, int argc, char **argv)
{
    struct import_run i = {.ctl = ctl};
    if (!parse_options(ctl, argc, argv, &i)) {
        return EXIT_USAGE;
    }
    if (argc - optind != 2) {
        return usage_error(ctl, "expected a FOLDER or FILE.tar, then NAME");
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
    const enum exit_code code = run(&i, source);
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
            "missing. Files of the same name are replaced, and others are kept. If any file\n"
            "can't be imported, for example because it is larger than 256 KiB, nothing is\n"
            "written. You can repeat an interrupted import.\n"};
