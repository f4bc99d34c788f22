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
    struct tree_call call;
    char *name; /* In full. */
};

struct tree_reading {
    const struct reading *reading;
    struct calls calls;
    struct node_batch batch;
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
    call_clear(&f->call);
    free(f->name);
    free(f);
}

static void request_file(struct tree_reading *t, const struct walk_item *item)
{
    const struct reading *r = t->reading;
    struct requested_file *f = batch_allocate(sizeof *f);
    f->name = batch_join(r->name, item->path);
    calls_add(&t->calls, &f->call, (size_t)item->entry.stat.size);
    call_init(&f->call, &t->calls);
    call_begun(&f->call, lockd_get_async(r->ctl->client, f->name, &r->options,
                                         (int)r->ctl->timeout_ms, call_done, &f->call));
}

/* Prints the oldest files, except those that were deleted since they were listed. */
static void take_files(struct tree_reading *t, enum calls_until until)
{
    for (struct tree_call *call; (call = calls_next(&t->calls, until)) != NULL;) {
        struct requested_file *f = LIST_ELEMENT(call, struct requested_file, call);
        if (call->rc == LOCKD_OK) {
            print_file(t->reading->ctl, f->name + strlen(t->reading->name) + strlen("/"),
                       call->answer);
        } else if (call->rc != LOCKD_E_NO_NODE && call->rc != LOCKD_E_WRONG_KIND) {
            batch_failed(&t->batch, f->name, call->rc, call->answer, /* creates= */ false);
        }
        free_file(f);
    }
}

static enum exit_code print_directory(const struct reading *r)
{
    struct tree_reading t = {.reading = r};
    struct tree_walk walk;
    calls_begin(&t.calls, r->ctl, &t.batch);
    batch_begin(&t.batch, r->ctl);
    walk_begin(&walk, &t.calls, r->name, &r->options);
    for (const struct walk_item *item; (item = walk_next(&walk)) != NULL && !ferror(stdout);) {
        if (item->kind == WALK_NODE && item->entry.stat.kind == LOCKD_FILE) {
            request_file(&t, item);
        }
        take_files(&t, CALLS_UNTIL_ROOM);
    }
    take_files(&t, CALLS_UNTIL_EMPTY);
    calls_end(&t.calls);
    walk_end(&walk);
    LIST_FOR_EACH(f, &t.calls.window, struct requested_file, call.at) {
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
