/* SPDX-License-Identifier: Apache-2.0
 *
 * walk.c -- see walk.h.
 *
 * `items` is the rest of the output, as far as it is known.  Directories that are still to be
 * read have placeholders in it:
 *
 *     file a   directory b   [read b]   directory c   [read c]   [read the root from d on]
 *
 * When a listing arrives, its nodes replace the placeholder.
 */
#include "tools/lockctl/commands/tree/walk.h"

#include <stdlib.h>
#include <string.h>

enum {
    RUNNING_MAX = 32,
    HELD_MAX = 20000, /* Above this many items, only the next directory is read. */
};

/* ---------------------------------------------------------------------- names */

/* Returns the path after /ls/CELL, without leading slashes. */
static const char *path_of(const char *name)
{
    const char *path = name + strlen("/ls/");
    path += strcspn(path, "/");
    return path + strspn(path, "/");
}

bool name_is_root(const char *name)
{
    return *path_of(name) == 0;
}

bool name_is_acl(const char *name)
{
    const char *path = path_of(name);
    return strncmp(path, "acl", 3) == 0 && (path[3] == 0 || path[3] == '/');
}

/* ---------------------------------------------------------------------- items */

static struct walk_item *new_item(struct tree_walk *w, enum tree_walk_kind kind,
                                  const char *directory, const char *name)
{
    const size_t size = strlen(directory);
    struct walk_item *item = batch_allocate(sizeof *item + size + strlen(name) + sizeof "/");
    char *end = stpcpy(item->path, directory);
    if (size > 0 && *name != 0) {
        *end++ = '/';
    }
    strcpy(end, name);
    item->kind = kind;
    w->held++;
    return item;
}

static void free_item(struct tree_walk *w, struct walk_item *item)
{
    if (item != NULL) {
        call_clear(&item->call);
        free(item->after);
        free(item);
        w->held--;
    }
}

void walk_begin(struct tree_walk *w, struct calls *calls, const char *root,
                const struct lockd_read_options *options)
{
    *w = (struct tree_walk){.calls = calls, .root = root, .options = options};
    list_init(&w->items);
    list_init(&w->lists);
    struct walk_item *item = new_item(w, WALK_LIST, "", "");
    list_push_back(&w->items, &item->at);
    list_push_back(&w->lists, &item->list_at);
}

void walk_end(struct tree_walk *w)
{
    if (w->root == NULL) {
        return;
    }
    LIST_FOR_EACH(item, &w->items, struct walk_item, at) {
        free_item(w, item);
    }
    free_item(w, w->taken);
}

/* ---------------------------------------------------------------------- lists */

static void begin_list(struct tree_walk *w, struct walk_item *item)
{
    char *name = batch_join(w->root, item->path);
    item->begun = true;
    w->running++;
    call_init(&item->call, w->calls);
    call_begun(&item->call,
               lockd_list_async(w->calls->ctl->client, name, item->after, /* limit= */ 0,
                                w->options, (int)w->calls->ctl->timeout_ms, call_done,
                                &item->call));
    free(name);
}

/* Inserts the nodes of a list before its item. */
static void insert_nodes(struct tree_walk *w, struct walk_item *item,
                         const struct lockd_answer *answer)
{
    for (size_t i = 0; i < answer->entries_count; i++) {
        const struct lockd_entry *entry = &answer->entries[i];
        struct walk_item *node = new_item(w, WALK_NODE, item->path, entry->name);
        if (w->omitted != NULL && strcmp(node->path, w->omitted) == 0) {
            w->has_omitted = true;
            free_item(w, node);
            continue;
        }
        node->entry = *entry;
        node->entry.name = node->path;
        list_push_back(&item->at, &node->at);
        if (entry->stat.kind == LOCKD_DIRECTORY) {
            struct walk_item *list = new_item(w, WALK_LIST, node->path, "");
            list_push_back(&item->at, &list->at);
            list_push_back(&item->list_at, &list->list_at);
        }
    }
}

/* Reports why a directory can't be read, unless it has only vanished. */
static void report_unread(struct tree_walk *w, struct walk_item *item)
{
    const enum lockd_rc rc = item->call.rc;
    const bool is_root = item->path[0] == 0 && !w->root_read;
    if (!is_root && (rc == LOCKD_E_NO_NODE || rc == LOCKD_E_WRONG_KIND)) {
        return;
    }
    char *name = batch_join(w->root, item->path);
    batch_failed(w->calls->batch, name, rc, item->call.answer, /* creates= */ false);
    free(name);
    item->unread = true;
}

/* Takes a page of names that has arrived.  The item stays for the next page, or becomes the end
 * of the directory. */
static void finish_list(struct tree_walk *w, struct walk_item *item)
{
    const struct lockd_answer *answer = item->call.answer;
    bool more = false;
    w->running--;
    if (item->call.rc != LOCKD_OK) {
        report_unread(w, item);
    } else {
        w->root_read = true;
        insert_nodes(w, item, answer);
        more = answer->more && answer->entries_count > 0;
    }
    free(item->after);
    item->after = more ? strdup(answer->entries[answer->entries_count - 1].name) : NULL;
    item->begun = false;
    call_clear(&item->call);
    if (!more) {
        item->kind = WALK_END;
        list_remove(&item->list_at);
    }
}

static struct walk_item *first_list(const struct tree_walk *w)
{
    return LIST_FRONT(&w->lists, struct walk_item, list_at);
}

/* Takes all listings that have arrived, and requests further ones.  The first listing is never
 * held up. */
static void read_ahead(struct tree_walk *w)
{
    struct walk_item *item = first_list(w);
    while (item != NULL && !w->calls->batch->stopped) {
        const bool first = item == first_list(w);
        struct walk_item *next = LIST_AFTER(&w->lists, &item->list_at, struct walk_item, list_at);
        if (!first && w->held >= HELD_MAX) {
            return;
        }
        if (item->begun && !item->call.is_running) {
            finish_list(w, item);
            next = first_list(w); /* It may have added lists before `next`. */
        } else if (!item->begun && (first || w->running < RUNNING_MAX)) {
            begin_list(w, item);
        } else if (!item->begun) {
            return;
        }
        item = next;
    }
}

const struct walk_item *walk_next(struct tree_walk *w)
{
    free_item(w, w->taken);
    w->taken = NULL;
    struct walk_item *item = LIST_FRONT(&w->items, struct walk_item, at);
    while (item != NULL && item->kind == WALK_LIST && !w->calls->batch->stopped) {
        read_ahead(w);
        item = LIST_ELEMENT(w->items.next, struct walk_item, at);
        if (item->kind == WALK_LIST && item->begun) {
            call_wait(&item->call);
        }
    }
    if (item != NULL && !w->calls->batch->stopped) {
        w->taken = item;
        list_remove(&w->taken->at);
    }
    return w->taken;
}
