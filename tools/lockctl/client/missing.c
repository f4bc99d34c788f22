/* SPDX-License-Identifier: Apache-2.0
 *
 * missing.c -- see missing.h.
 */
#include "tools/lockctl/client/missing.h"

#include <stdlib.h>
#include <string.h>

struct missing {
    const struct lockctl *ctl;
    struct lockd_watch *watch; /* NULL: it has ended. */
    const char *name;          /* Of the watched node; valid until the watch ends. */
    const char *next;
    struct missing **owner;
    size_t missing; /* The length of the shortest name that is known to be missing; 0: none. */
    char path[];    /* Whose node is being read: the watched one, then those above it. */
};

static void print_missing(const struct missing *m, size_t missing, bool below_file)
{
    if (below_file) {
        print_error(m->ctl, m->name, "there is no such node, because %.*s is a file",
                    (int)missing, m->name);
    } else if (m->name[missing] == 0) {
        print_error(m->ctl, m->name, "there is no such node; %s", m->next);
    } else {
        print_error(m->ctl, m->name, "there is no such node, nor the directory %.*s; %s",
                    (int)missing, m->name, m->next);
    }
}

static void on_answer(void *context, const struct lockd_answer *answer);

/* False: the search is over. */
static bool read_node(struct missing *m)
{
    return m->watch != NULL &&
           lockd_stat_node_async(m->ctl->client, m->path, /* options= */ NULL,
                                 (int)m->ctl->timeout_ms, on_answer, m) == LOCKD_OK;
}

static void finish(struct missing *m)
{
    if (m->watch != NULL) {
        *m->owner = NULL;
    }
    free(m);
}

/* If the node is missing, continues with the one above it.  The first one that exists ends the
 * search, and so does any other answer.  Below a file, the answer is LOCKD_E_WRONG_KIND. */
static void on_answer(void *context, const struct lockd_answer *answer)
{
    struct missing *m = context;
    const bool changed =
        m->watch != NULL && lockd_watch_revision(m->watch) > answer->revision;
    const bool missing = answer->rc == LOCKD_E_NO_NODE || answer->rc == LOCKD_E_WRONG_KIND;
    if (missing && !changed) {
        m->missing = strlen(m->path);
        *strrchr(m->path, '/') = 0;
        if (read_node(m)) {
            return;
        }
    }
    if (m->watch != NULL && !changed && m->missing > 0) {
        const bool below_file =
            answer->rc == LOCKD_OK && answer->has_stat && answer->stat.kind == LOCKD_FILE;
        print_missing(m, below_file ? strlen(m->path) : m->missing, below_file);
    }
    finish(m);
}

void missing_begin(struct missing **owner, const struct lockctl *ctl, struct lockd_watch *watch,
                   const char *name, const char *next)
{
    const size_t size = strlen(name) + 1;
    struct missing *m = calloc(1, sizeof *m + size);
    if (m == NULL) {
        return;
    }
    *m = (struct missing){
        .ctl = ctl, .watch = watch, .name = name, .next = next, .owner = owner};
    memcpy(m->path, name, size);
    *owner = m;
    if (!read_node(m)) {
        finish(m);
    }
}

void missing_end(struct missing *m)
{
    if (m != NULL) {
        m->watch = NULL; /* The client may still answer it. */
    }
}
