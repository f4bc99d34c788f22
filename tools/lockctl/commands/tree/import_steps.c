/* SPDX-License-Identifier: Apache-2.0
 *
 * import_steps.c -- the parts of an import that send a request for each node, many at a time.
 */
#include "paxos/base/hash.h"
#include "paxos/base/min_max.h"
#include "tools/lockctl/client/acl_list.h"
#include "tools/lockctl/commands/tree/folder.h"
#include "tools/lockctl/commands/tree/import_run.h"

#include <stdlib.h>
#include <string.h>

/* A request for an entry of the source, or for a surplus node. */
struct import_step {
    struct tree_call call;
    struct import_entry *entry;
    struct surplus *surplus;
    char *name; /* The full name of the entry's node. */
};

/* Takes the outcome of a request. */
typedef void step_taken(struct import_run *i, struct import_step *step);

/* --------------------------------------------------------------------- entries */

bool import_is_content(const struct import_entry *entry)
{
    return entry->kind == LOCKD_FILE && folder_is_named(entry->path, FOLDER_CONTENT);
}

char *import_node_name(const struct import_run *i, const struct import_entry *entry)
{
    char *name = batch_join(i->target, entry->path);
    if (import_is_content(entry)) {
        *strrchr(name, '/') = 0;
    }
    return name;
}

/* The `ttl_ms` of the entry's put.  Only --delete removes a time to live that the source lacks. */
static int64_t ttl_of(const struct import_run *i, const struct import_entry *entry)
{
    if (entry->ttl_ms > 0 && !import_is_content(entry)) {
        return (int64_t)entry->ttl_ms;
    }
    return i->deletes && entry->cell_ttl_ms > 0 ? LOCKD_FOR_EVER : 0;
}

bool import_is_unchanged(const struct import_run *i, const struct import_entry *entry,
                         const void *content, size_t size)
{
    const int64_t ttl_ms = ttl_of(i, entry);
    return entry->exists && entry->cell_size == size &&
           entry->cell_checksum == hash64(content, size) &&
           (ttl_ms == 0 || ttl_ms == (int64_t)entry->cell_ttl_ms);
}

struct lockd_op import_put_of(const struct import_run *i, const struct import_entry *entry,
                              const char *name, const void *content, size_t size)
{
    return (struct lockd_op){.size = sizeof(struct lockd_op),
                             .type = LOCKD_PUT,
                             .name = name,
                             .kind = import_is_content(entry) ? LOCKD_DIRECTORY : 0,
                             .content = content,
                             .content_size = size,
                             .ttl_ms = ttl_of(i, entry)};
}

/* ----------------------------------------------------------------------- steps */

/* `entry` is NULL for a surplus node.  `bytes` is the size of the content to be sent. */
static struct import_step *begin_step(struct import_run *i, struct import_entry *entry,
                                      size_t bytes)
{
    struct import_step *s = batch_allocate(sizeof *s);
    s->entry = entry;
    s->name = entry != NULL ? import_node_name(i, entry) : NULL;
    calls_add(&i->calls, &s->call, bytes);
    call_init(&s->call, &i->calls);
    return s;
}

static void free_step(struct import_step *s)
{
    call_clear(&s->call);
    free(s->name);
    free(s);
}

static void take_steps(struct import_run *i, enum calls_until until, step_taken *taken)
{
    for (struct tree_call *call; (call = calls_next(&i->calls, until)) != NULL;) {
        struct import_step *s = LIST_ELEMENT(call, struct import_step, call);
        taken(i, s);
        free_step(s);
        batch_progress(&i->batch, i->done, i->list.count);
    }
}

/* --------------------------------------------------------------------- compare */

static void take_stat(struct import_run *i, struct import_step *s)
{
    struct import_entry *entry = s->entry;
    const enum lockd_kind kind = import_is_content(entry) ? LOCKD_DIRECTORY : entry->kind;
    if (i->deletes && (s->call.rc == LOCKD_E_WRONG_KIND ||
                       (s->call.rc == LOCKD_OK && s->call.answer->stat.kind != kind))) {
        return; /* The node in the way is deleted first. */
    }
    if (s->call.rc == LOCKD_OK) {
        const struct lockd_stat *stat = &s->call.answer->stat;
        entry->exists = true;
        entry->cell_ephemeral = stat->ephemeral;
        entry->cell_size = stat->size;
        entry->cell_checksum = stat->checksum;
        entry->cell_ttl_ms = s->call.answer->ttl_ms;
        if (stat->kind != kind) {
            batch_refuse(&i->batch, s->name, EXIT_CONFLICT, "%s; --delete replaces it",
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

void import_compare(struct import_run *i)
{
    struct lockd_answer *answer = NULL;
    const int timeout_ms = (int)i->ctl->timeout_ms;
    const enum lockd_rc rc =
        lockd_stat_node(i->ctl->client, i->target, /* options= */ NULL, timeout_ms, &answer);
    i->found = rc;
    i->target_ephemeral = rc == LOCKD_OK && answer->stat.ephemeral;
    i->target_size = rc == LOCKD_OK ? answer->stat.size : 0;
    if (rc == LOCKD_OK && answer->stat.kind != LOCKD_DIRECTORY) {
        batch_refuse(&i->batch, i->target, EXIT_CONFLICT, "it is a file, not a directory");
    } else if (rc != LOCKD_OK && rc != LOCKD_E_NO_NODE && rc != LOCKD_E_DENIED) {
        batch_failed(&i->batch, i->target, rc, answer, /* creates= */ false);
    }
    lockd_answer_free(answer);
    for (size_t n = 0; rc != LOCKD_E_NO_NODE && n < i->list.count && !i->batch.stopped; n++) {
        struct import_step *s = begin_step(i, &i->list.entries[n], /* bytes= */ 0);
        call_begun(&s->call, lockd_stat_node_async(i->ctl->client, s->name, /* options= */ NULL,
                                                   timeout_ms, call_done, &s->call));
        take_steps(i, CALLS_UNTIL_ROOM, take_stat);
    }
    take_steps(i, CALLS_UNTIL_EMPTY, take_stat);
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
        i->counts.directories++;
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
        struct import_step *s = begin_step(i, entry, /* bytes= */ 0);
        call_begun(&s->call,
                   lockd_create_async(i->ctl->client, i->session, s->name, LOCKD_DIRECTORY,
                                      (int)i->ctl->timeout_ms, call_done, &s->call));
        take_steps(i, CALLS_UNTIL_ROOM, take_created);
    }
    take_steps(i, CALLS_UNTIL_EMPTY, take_created);
    return deeper && !i->batch.stopped;
}

/* The creations can't be part of the import's transaction, because they fail for a directory that
 * a client has opened as ephemeral, or that one of the import's files has made permanent. */
void import_keep_directories(struct import_run *i)
{
    if (i->target_ephemeral) {
        create_target(i);
    }
    for (size_t n = 0; n < i->list.count && !i->batch.stopped; n++) {
        struct import_entry *entry = &i->list.entries[n];
        if (entry->kind == LOCKD_DIRECTORY && entry->cell_ephemeral) {
            struct import_step *s = begin_step(i, entry, /* bytes= */ 0);
            call_begun(&s->call,
                       lockd_create_async(i->ctl->client, i->session, s->name, LOCKD_DIRECTORY,
                                          (int)i->ctl->timeout_ms, call_done, &s->call));
            take_steps(i, CALLS_UNTIL_EMPTY, take_created);
        }
    }
}

/* ----------------------------------------------------------------------- files */

static void take_written(struct import_run *i, struct import_step *s)
{
    i->done++;
    if (s->call.rc == LOCKD_OK) {
        i->counts.written++;
    } else {
        batch_failed(&i->batch, s->name, s->call.rc, s->call.answer, /* creates= */ true);
    }
}

static void write_file(struct import_run *i, struct import_entry *entry, void *content)
{
    size_t size;
    if (!import_list_read(&i->list, entry, content, &size)) {
        return;
    }
    if (import_is_unchanged(i, entry, content, size)) {
        i->counts.unchanged++;
        i->done++;
        return;
    }
    struct import_step *s = begin_step(i, entry, size);
    acl_warn_of_content(i->ctl, s->name, content, size);
    const struct lockd_op op = import_put_of(i, entry, s->name, content, size);
    call_begun(&s->call, lockd_write_async(i->ctl->client, i->session, &op,
                                           (int)i->ctl->timeout_ms, call_done, &s->call));
}

static void write_files(struct import_run *i)
{
    void *content = batch_allocate(IMPORT_FILE_MAX + 1);
    for (size_t n = 0; n < i->list.count && !i->batch.stopped; n++) {
        if (i->list.entries[n].kind == LOCKD_FILE) {
            write_file(i, &i->list.entries[n], content);
            take_steps(i, CALLS_UNTIL_ROOM, take_written);
        }
    }
    take_steps(i, CALLS_UNTIL_EMPTY, take_written);
    free(content);
}

/* ------------------------------------------------------------------- deletions */

static void take_deleted(struct import_run *i, struct import_step *s)
{
    surplus_take(i, s->surplus, s->call.rc, s->call.answer);
}

/* Deletes the surplus nodes that are in the way, or the other ones, the deepest first. */
static void delete_surplus(struct import_run *i, bool in_the_way)
{
    size_t deepest = 0;
    LIST_FOR_EACH(node, &i->surplus, struct surplus, at) {
        deepest = max_of(deepest, node->depth);
    }
    for (size_t depth = deepest + 1; depth-- > 0;) {
        LIST_FOR_EACH(node, &i->surplus, struct surplus, at) {
            if (node->depth != depth || node->in_the_way != in_the_way ||
                node->state != SURPLUS_DUE || i->batch.stopped) {
                continue;
            }
            struct import_step *s = begin_step(i, /* entry= */ NULL, /* bytes= */ 0);
            const struct lockd_op op = surplus_op(node);
            s->surplus = node;
            call_begun(&s->call, lockd_write_async(i->ctl->client, i->session, &op,
                                                   (int)i->ctl->timeout_ms, call_done, &s->call));
            take_steps(i, CALLS_UNTIL_ROOM, take_deleted);
        }
        take_steps(i, CALLS_UNTIL_EMPTY, take_deleted);
    }
}

/* Deletions come last, and only if all was written.  So a file that was renamed in the source
 * always has one of its two names in the cell. */
void import_write_one_by_one(struct import_run *i)
{
    const uint64_t failures = i->batch.failures;
    if (i->found != LOCKD_OK) {
        create_target(i);
    }
    delete_surplus(i, /* in_the_way= */ true);
    if (i->batch.failures == failures) {
        for (size_t depth = 0; create_directories(i, depth); depth++) {
        }
        write_files(i);
    }
    if (i->batch.failures == failures) {
        delete_surplus(i, /* in_the_way= */ false);
    }
}

void import_free_steps(struct import_run *i)
{
    LIST_FOR_EACH(s, &i->calls.window, struct import_step, call.at) {
        free_step(s);
    }
}
