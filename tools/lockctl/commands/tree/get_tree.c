/* SPDX-License-Identifier: Apache-2.0
 *
 * get_tree.c -- lockctl get -r, which reads many files at a time.
 */
#include "tools/lockctl/commands/read.h"
#include "tools/lockctl/commands/tree/walk.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A file whose content was requested. */
struct requested_file {
    struct list at;
    struct tree_call call;
    size_t size; /* As listed. */
    char *name;  /* In full. */
};

struct tree_reading {
    const struct reading *reading;
    struct calls calls;
    struct node_batch batch;
    struct list files;
    size_t running;
    size_t bytes; /* Content in flight from the cell. */
};

static void print_file(const struct lockctl *ctl, const char *path,
                       const struct lockd_answer *answer)
{
    if (ctl->output == OUTPUT_JSON) {
        print_json_named(answer, RESULT_CONTENT, path);
        return;
    }
    printf("%s\t", path); /* No name has a tab. */
    print_escaped(answer->content, answer->content_size);
    putchar('\n');
}

static void free_file(struct requested_file *f)
{
    list_remove(&f->at);
    call_clear(&f->call);
    free(f->name);
    free(f);
}

static void request_file(struct tree_reading *t, const struct walk_item *item)
{
    const struct reading *r = t->reading;
    struct requested_file *f = batch_allocate(sizeof *f);
    f->name = batch_join(r->name, item->path);
    f->size = (size_t)item->entry.stat.size;
    list_push_back(&t->files, &f->at);
    t->running++;
    t->bytes += f->size;
    call_init(&f->call, &t->calls);
    call_begun(&f->call, lockd_get_async(r->ctl->client, f->name, &r->options,
                                         (int)r->ctl->timeout_ms, call_done, &f->call));
}

/* Waits for the oldest file, and prints it unless it was deleted since it was listed. */
static void take_file(struct tree_reading *t)
{
    struct requested_file *f = LIST_ELEMENT(t->files.next, struct requested_file, at);
    call_wait(&f->call);
    if (f->call.rc == LOCKD_OK) {
        print_file(t->reading->ctl, f->name + strlen(t->reading->name) + strlen("/"),
                   f->call.answer);
    } else if (f->call.rc != LOCKD_E_NO_NODE && f->call.rc != LOCKD_E_WRONG_KIND) {
        batch_failed(&t->batch, f->name, f->call.rc, f->call.answer, /* creates= */ false);
    }
    t->running--;
    t->bytes -= f->size;
    free_file(f);
}

static enum exit_code print_directory(const struct reading *r)
{
    struct tree_reading t = {.reading = r};
    struct tree_walk walk;
    list_init(&t.files);
    calls_begin(&t.calls, r->ctl);
    batch_begin(&t.batch, r->ctl);
    walk_begin(&walk, &t.calls, &t.batch, r->name, &r->options);
    for (const struct walk_item *item; (item = walk_next(&walk)) != NULL && !ferror(stdout);) {
        if (item->kind == WALK_NODE && item->entry.stat.kind == LOCKD_FILE) {
            request_file(&t, item);
        }
        while ((t.running >= CALLS_MAX || t.bytes >= CALLS_BYTES_MAX) && !t.batch.stopped) {
            take_file(&t);
        }
    }
    while (!list_empty(&t.files) && !t.batch.stopped) {
        take_file(&t);
    }
    calls_end(&t.calls);
    walk_end(&walk);
    LIST_FOR_EACH(f, &t.files, struct requested_file, at) {
        free_file(f);
    }
    return batch_end(&t.batch, /* repeat= */ false);
}

enum exit_code get_tree(const struct reading *r)
{
    const struct lockctl *ctl = r->ctl;
    struct lockd_answer *answer = NULL;
    enum lockd_rc rc = lockd_client_start(ctl->client);
    if (rc == LOCKD_OK) {
        rc = lockd_get(ctl->client, r->name, &r->options, (int)ctl->timeout_ms, &answer);
    }
    enum exit_code code = EXIT_DONE;
    if (rc == LOCKD_OK && answer->stat.kind == LOCKD_FILE) {
        print_file(ctl, strrchr(r->name, '/') + 1, answer);
    } else if (rc == LOCKD_OK || rc == LOCKD_E_WRONG_KIND) { /* A directory may have content. */
        code = print_directory(r);
    } else {
        code = report_failure(ctl, r->name, rc, answer, /* creates= */ false);
    }
    lockd_answer_free(answer);
    return code;
}
