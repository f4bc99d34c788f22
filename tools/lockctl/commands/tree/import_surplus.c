/* SPDX-License-Identifier: Apache-2.0
 *
 * import_surplus.c -- the nodes that import --delete deletes, and the ones that it keeps.
 *
 * Ephemeral nodes belong to running programs, and no source has them, so keeping them is no
 * failure.  A node that is locked or may not be read is kept and reported, as by rm -r.
 */
#include "tools/lockctl/commands/tree/folder.h"
#include "tools/lockctl/commands/tree/import_run.h"

#include <stdlib.h>
#include <string.h>

/* --------------------------------------------------------------------- finding */

static struct surplus *add_surplus(struct import_run *i, const char *path)
{
    struct surplus *s = batch_allocate(sizeof *s);
    s->name = batch_join(i->target, path);
    list_push_front(&i->surplus, &s->at);
    return s;
}

/* Adds the content of a directory that stays, unless the source has one too. */
static void add_content(struct import_run *i, const char *path, uint64_t size)
{
    char *file = batch_join(path, FOLDER_CONTENT);
    const struct import_entry *entry = import_list_find(&i->list, file);
    if (size > 0 && (entry == NULL || !import_is_content(entry))) {
        struct surplus *s = add_surplus(i, path);
        s->stat.kind = LOCKD_DIRECTORY;
        s->content_only = true;
    }
    free(file);
}

static void keep(struct surplus *s)
{
    for (; s != NULL && s->state != SURPLUS_KEPT; s = s->parent) {
        s->state = SURPLUS_KEPT;
    }
}

/* Returns why the node must not be deleted, or NULL. */
static const char *find_protection(const struct surplus *s)
{
    return s->denied                ? "you may not read it"
           : s->stat.ephemeral      ? "it is ephemeral"
           : s->stat.lock_token > 0 ? "its lock is held"
                                    : NULL;
}

/* Takes a node of the cell, and returns it if it is surplus.  `parent` is its directory if that
 * is surplus. */
static struct surplus *take_node(struct import_run *i, const struct walk_item *item,
                                 struct surplus *parent)
{
    const struct lockd_stat *stat = &item->entry.stat;
    const struct import_entry *entry = import_list_find(&i->list, item->path);
    const bool in_source = entry != NULL && !import_is_content(entry);
    if (in_source && entry->kind == stat->kind) {
        if (stat->kind == LOCKD_DIRECTORY && !stat->ephemeral) {
            add_content(i, item->path, stat->size);
        }
        return NULL;
    }
    struct surplus *s = add_surplus(i, item->path);
    s->parent = parent;
    s->depth = parent != NULL ? parent->depth + 1 : 0;
    s->stat = *stat;
    s->denied = item->entry.denied;
    s->in_the_way = in_source || (parent != NULL && parent->in_the_way);
    if (s->in_the_way && find_protection(s) != NULL) {
        batch_refuse(&i->batch, s->name, s->denied ? EXIT_DENIED : EXIT_CONFLICT,
                     "the import must delete it to replace a file by a directory or the reverse, "
                     "but %s", find_protection(s));
    } else if (stat->ephemeral) {
        i->ephemeral++;
        keep(s);
    }
    return s;
}

static size_t count_due(const struct import_run *i)
{
    size_t count = 0;
    LIST_FOR_EACH(s, &i->surplus, struct surplus, at) {
        count += s->state == SURPLUS_DUE;
    }
    return count;
}

static bool is_in_git(const char *path)
{
    return folder_is_named(path, IMPORT_GIT) || strstr(path, "/" IMPORT_GIT "/") != NULL ||
           strncmp(path, IMPORT_GIT "/", strlen(IMPORT_GIT "/")) == 0;
}

/* Whether the source looks like a mistake, such as a fresh volume with its lost+found: it has no
 * file outside IMPORT_GIT, and the import would delete a file or a directory's content.  A source
 * of directories may still delete other directories. */
static bool would_erase(const struct import_run *i)
{
    for (size_t n = 0; n < i->list.count; n++) {
        if (i->list.entries[n].kind == LOCKD_FILE && !is_in_git(i->list.entries[n].path)) {
            return false;
        }
    }
    LIST_FOR_EACH(s, &i->surplus, struct surplus, at) {
        const bool has_data = s->stat.kind == LOCKD_FILE || s->stat.size > 0 || s->content_only;
        if (s->state == SURPLUS_DUE && (has_data || i->list.count == 0)) {
            return true;
        }
    }
    return false;
}

void surplus_find(struct import_run *i)
{
    struct surplus *directory = NULL; /* Where the walk is, if that directory is surplus. */
    add_content(i, "", i->target_size);
    walk_begin(&i->walk, &i->calls, i->target, /* options= */ NULL);
    for (const struct walk_item *item; (item = walk_next(&i->walk)) != NULL;) {
        if (item->kind == WALK_END) {
            directory = directory != NULL ? directory->parent : NULL;
            continue;
        }
        struct surplus *s = take_node(i, item, directory);
        if (item->entry.stat.kind == LOCKD_DIRECTORY) {
            directory = s;
        }
    }
    if (!i->allow_empty && would_erase(i)) {
        batch_refuse(&i->batch, i->list.source, EXIT_USAGE,
                     "it has no file, so --delete would leave the directory empty; check the "
                     "name, or give --allow-empty");
    } else if (i->list.is_partial && count_due(i) > 0) {
        batch_refuse(&i->batch, i->list.source, EXIT_USAGE,
                     "its export failed for some nodes, so --delete could delete their copies; "
                     "export again, or import without --delete (a folder is marked by "
                     FOLDER_PARTIAL " in it or above it)");
    }
}

void surplus_keep_protected(struct import_run *i)
{
    LIST_FOR_EACH(s, &i->surplus, struct surplus, at) {
        if (!s->stat.ephemeral && find_protection(s) != NULL) {
            batch_refuse(&i->batch, s->name, s->denied ? EXIT_DENIED : EXIT_CONFLICT,
                         "the source lacks it, but it is kept because %s", find_protection(s));
            keep(s);
        }
    }
}

/* -------------------------------------------------------------------- deleting */

struct lockd_op surplus_op(const struct surplus *s)
{
    struct lockd_op op = {.size = sizeof op, .name = s->name};
    if (s->content_only) {
        op.type = LOCKD_PUT;
        op.kind = LOCKD_DIRECTORY;
        op.content = "";
    } else {
        op.type = LOCKD_DELETE;
        op.if_instance = s->stat.instance; /* A successor may be ephemeral. */
    }
    return op;
}

void surplus_take(struct import_run *i, struct surplus *s, enum lockd_rc rc,
                  const struct lockd_answer *answer)
{
    if (rc == LOCKD_OK || rc == LOCKD_E_NO_NODE || rc == LOCKD_E_STALE) {
        s->state = SURPLUS_GONE;
        i->counts.deleted += rc == LOCKD_OK;
        return;
    }
    keep(s);
    if (rc == LOCKD_E_NOT_EMPTY) {
        batch_refuse(&i->batch, s->name, EXIT_CONFLICT,
                     "a node was created in it meanwhile; repeat the command");
    } else {
        batch_failed(&i->batch, s->name, rc, answer, /* creates= */ false);
    }
}

void surplus_report_left(struct import_run *i)
{
    const size_t count = count_due(i);
    if (count > 0) {
        batch_clear_progress(&i->batch);
        print_error(i->ctl, i->target,
                    "nodes that the source lacks, but that were not deleted: %zu; a large import "
                    "deletes last, so if it needs their room, list them with --dry-run and use "
                    "lockctl rm",
                    count);
    }
}

void surplus_free(struct import_run *i)
{
    LIST_FOR_EACH(s, &i->surplus, struct surplus, at) {
        free(s->name);
        free(s);
    }
}
