/* SPDX-License-Identifier: Apache-2.0
 *
 * remove.c -- lockctl rm.
 *
 * rm -r deletes a small tree by one transaction.  For a large one, or if anything in it can't
 * be deleted, it sends many requests at a time.  A directory is deleted when everything in it
 * is deleted, and stays if anything in it does.  The requests belong to a session, if the
 * cell has room for one, so that a fail-over doesn't interrupt them.
 */
#include "paxos/base/list.h"
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/once.h"
#include "tools/lockctl/commands/tree/walk.h"
#include "tools/lockctl/output/json_members.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

struct rm_line {
    bool recursive, force;
    bool several;           /* There is more than one NAME, so each object of JSON has its name. */
    uint64_t if_generation; /* LOCKD_ANY: no condition. */
};

struct directory {
    struct list at;
    struct directory *parent; /* NULL: this is the root of the tree. */
    size_t left;              /* Known nodes in it that are not deleted. */
    bool read;                /* All nodes in it are known. */
    char *name;
};

/* The request to delete a node. */
struct node_deletion {
    struct tree_call call;
    struct directory *parent;    /* The directory that contains the node. */
    struct directory *directory; /* The node itself; NULL: it is a file. */
    char *name;
};

struct removal {
    struct lockctl *ctl;
    bool force;   /* A missing node is not an error. */
    bool several; /* The command has other names too. */
    struct calls calls;
    struct node_batch batch;
    struct tree_walk walk;
    struct lockd_session *session;
    struct list directories;     /* The directories that are not deleted yet. */
    struct directory *directory; /* Where the walk is. */
    uint64_t found, deleted, revision;
};

static void free_directory(struct directory *d)
{
    if (d != NULL) {
        list_remove(&d->at);
        free(d->name);
        free(d);
    }
}

static void free_deletion(struct node_deletion *d)
{
    call_clear(&d->call);
    free(d->name);
    free(d);
}

static struct lockd_op deletion_of(const struct lockctl *ctl, const char *name)
{
    return (struct lockd_op){.size = sizeof(struct lockd_op),
                             .type = LOCKD_DELETE,
                             .name = name,
                             .if_held = ctl->if_held};
}

/* Takes ownership of `name`. */
static void begin_deletion(struct removal *r, char *name, struct directory *parent,
                           struct directory *directory)
{
    struct node_deletion *d = batch_allocate(sizeof *d);
    d->name = name;
    d->parent = parent;
    d->directory = directory;
    calls_add(&r->calls, &d->call, /* bytes= */ 0);
    call_init(&d->call, &r->calls);
    const struct lockd_op op = deletion_of(r->ctl, name);
    call_begun(&d->call, lockd_write_async(r->ctl->client, r->session, &op,
                                           (int)r->ctl->timeout_ms, call_done, &d->call));
}

/* Deletes a directory once everything in it is deleted. */
static void finish_directory(struct removal *r, struct directory *d)
{
    if (d->read && d->left == 0) {
        begin_deletion(r, batch_join(d->name, ""), d->parent, d);
    }
}

static void report_kept(struct removal *r, const struct node_deletion *d)
{
    if (d->call.rc == LOCKD_E_NOT_EMPTY) {
        batch_refuse(&r->batch, d->name, EXIT_CONFLICT,
                     "a node was created in it meanwhile; repeat the command");
    } else {
        batch_failed(&r->batch, d->name, d->call.rc, d->call.answer, /* creates= */ false);
    }
}

static void take_outcome(struct removal *r, struct node_deletion *d)
{
    /* A node that is missing was deleted by another client, or was ephemeral. */
    if (d->call.rc != LOCKD_OK && d->call.rc != LOCKD_E_NO_NODE) {
        report_kept(r, d);
    } else {
        r->deleted++;
        free_directory(d->directory);
        if (d->parent != NULL) {
            d->parent->left--;
            finish_directory(r, d->parent);
        }
    }
    if (d->call.rc == LOCKD_OK && d->call.answer->revision > r->revision) {
        r->revision = d->call.answer->revision;
    }
    batch_progress(&r->batch, r->deleted, r->found);
    free_deletion(d);
}

static void take_outcomes(struct removal *r, enum calls_until until)
{
    for (struct tree_call *call; (call = calls_next(&r->calls, until)) != NULL;) {
        take_outcome(r, LIST_ELEMENT(call, struct node_deletion, call));
    }
}

static struct directory *enter_directory(struct removal *r, struct directory *parent,
                                         const char *path)
{
    struct directory *d = batch_allocate(sizeof *d);
    d->parent = parent;
    d->name = batch_join(r->walk.root, path);
    list_push_back(&r->directories, &d->at);
    return d;
}

/* Takes a node of the tree, or the end of a directory. */
static void take_item(struct removal *r, enum tree_walk_kind kind, enum lockd_kind node,
                      const char *path, bool unread)
{
    struct directory *d = r->directory;
    if (kind == WALK_END) {
        r->directory = d->parent;
        d->read = !unread;
        finish_directory(r, d);
    } else {
        r->found++;
        d->left++;
        if (node == LOCKD_DIRECTORY) {
            r->directory = enter_directory(r, d, path);
        } else {
            begin_deletion(r, batch_join(r->walk.root, path), d, /* directory= */ NULL);
        }
    }
    take_outcomes(r, CALLS_UNTIL_ROOM);
}

/* An item of the walk, kept until it is decided how to delete the tree. */
struct noted {
    enum tree_walk_kind kind;
    enum lockd_kind node;
    char *path;
    bool unread;
};

/* A tree that is small enough to be deleted atomically. */
struct noted_tree {
    struct noted items[2 * TXN_MAX]; /* Each node, and the ends of directories. */
    size_t count, nodes;
    bool over; /* The tree is larger, or not all of it is readable. */
};

/* Records an item of the walk.  Returns false if the tree turns out not to be small. */
static bool note_item(struct noted_tree *t, const struct walk_item *item)
{
    const bool is_node = item->kind == WALK_NODE;
    t->over |= item->unread || (is_node && (item->entry.denied || t->nodes + 2 > TXN_MAX));
    if (t->over) {
        return false;
    }
    t->nodes += is_node;
    t->items[t->count++] = (struct noted){.kind = item->kind,
                                          .node = item->entry.stat.kind,
                                          .path = batch_join("", item->path),
                                          .unread = item->unread};
    return true;
}

/* Deletes a small tree in one transaction.  Returns false if the cell has refused that, for
 * instance because the lock of a file is held.  The other nodes must then still be deleted, one
 * by one. */
static bool delete_at_once(struct removal *r, const struct noted_tree *t, const char *name)
{
    struct lockd_op operations[TXN_MAX];
    size_t count = 0;
    for (size_t i = t->count; i-- > 0;) { /* The deepest first. */
        if (t->items[i].kind == WALK_NODE) {
            operations[count++] = deletion_of(r->ctl, batch_join(name, t->items[i].path));
        }
    }
    operations[count++] = deletion_of(r->ctl, name);
    const struct lockd_txn txn = {.size = sizeof txn, .then = operations, .then_count = count};
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc =
        lockd_commit(r->ctl->client, r->session, &txn, (int)r->ctl->timeout_ms, &answer);
    if (rc == LOCKD_OK) {
        r->deleted = count;
        r->revision = answer->results[count - 1]->revision;
    }
    lockd_answer_free(answer);
    for (size_t i = 0; i + 1 < count; i++) {
        free((char *)operations[i].name);
    }
    return rc == LOCKD_OK;
}

static void take_noted(struct removal *r, struct noted_tree *t)
{
    for (size_t i = 0; i < t->count; i++) {
        const struct noted *n = &t->items[i];
        if (!r->batch.stopped) {
            take_item(r, n->kind, n->node, n->path, n->unread);
        }
        free(n->path);
    }
    t->count = 0;
}

/* Deletes everything below `name`, and then the directory itself. */
static void delete_tree(struct removal *r, const char *name)
{
    struct noted_tree *t = batch_allocate(sizeof *t);
    walk_begin(&r->walk, &r->calls, name, /* options= */ NULL);
    r->directory = enter_directory(r, /* parent= */ NULL, "");
    r->found = 1;
    for (const struct walk_item *item; (item = walk_next(&r->walk)) != NULL;) {
        if (!note_item(t, item)) {
            take_noted(r, t);
            take_item(r, item->kind, item->entry.stat.kind, item->path, item->unread);
        }
    }
    if (!r->batch.stopped && !t->over && delete_at_once(r, t, name)) {
        for (size_t i = 0; i < t->count; i++) {
            free(t->items[i].path);
        }
        t->count = 0;
    }
    take_noted(r, t);
    free(t);
}

static void delete_node(struct removal *r, const char *name)
{
    struct lockd_answer *answer = NULL;
    const int timeout_ms = (int)r->ctl->timeout_ms;
    enum lockd_rc rc =
        lockd_stat_node(r->ctl->client, name, /* options= */ NULL, timeout_ms, &answer);
    if (rc == LOCKD_OK) {
        rc = opening_result(
            lockd_session_open(r->ctl->client, /* options= */ NULL, timeout_ms, &r->session));
        /* A cell that is too full for another session still accepts deletions. */
        rc = rc == LOCKD_E_OVERLOADED ? LOCKD_OK : rc;
    }
    if (rc != LOCKD_OK && !(rc == LOCKD_E_NO_NODE && r->force)) {
        batch_failed(&r->batch, name, rc, answer, /* creates= */ false);
    } else if (rc != LOCKD_OK) {
        /* There is nothing to delete. */
    } else if (answer->stat.kind == LOCKD_DIRECTORY) {
        delete_tree(r, name);
    } else {
        begin_deletion(r, batch_join(name, ""), /* parent= */ NULL, /* directory= */ NULL);
    }
    lockd_answer_free(answer);
    take_outcomes(r, CALLS_UNTIL_EMPTY);
    if (r->session != NULL && !r->batch.stopped) {
        lockd_session_close(r->session, timeout_ms);
    }
}

static void print_removal(const struct removal *r, const char *name)
{
    if (r->ctl->output == OUTPUT_JSON) {
        json_t *object = json_object();
        if (r->several) {
            set_text(object, "name", name);
        }
        set_number(object, "deleted", r->deleted);
        set_number(object, "failed", r->batch.failures);
        set_number(object, "revision", r->revision);
        print_line(object);
    } else if (r->batch.failures == 0 && r->deleted > 0) {
        printf("%s deleted revision %" PRIu64 ", nodes: %" PRIu64 "\n", name, r->revision,
               r->deleted);
    } else if (r->deleted > 0) {
        printf("%s kept, nodes deleted in it: %" PRIu64 "\n", name, r->deleted);
    }
}

static enum exit_code remove_tree(struct lockctl *ctl, const char *name,
                                  const struct rm_line *line)
{
    struct removal r = {.ctl = ctl, .force = line->force, .several = line->several};
    list_init(&r.directories);
    calls_begin(&r.calls, ctl, &r.batch);
    batch_begin(&r.batch, ctl);
    delete_node(&r, name);
    const enum exit_code code = batch_end(&r.batch, r.deleted > 0);
    print_removal(&r, name);
    calls_end(&r.calls);
    walk_end(&r.walk);
    LIST_FOR_EACH(d, &r.calls.window, struct node_deletion, call.at) {
        free_deletion(d);
    }
    LIST_FOR_EACH(d, &r.directories, struct directory, at) {
        free_directory(d);
    }
    return code;
}

/* -------------------------------------------------------------------- command */

/* Refuses, with a message, to delete the cell's root or its access lists. */
static bool may_remove_tree(const struct lockctl *ctl, const char *name)
{
    if (name_is_root(name)) {
        usage_error(ctl,
                    "%s is the root of the cell and can't be deleted; name what to delete, "
                    "which lockctl ls shows",
                    name);
    } else if (name_is_acl(name)) {
        usage_error(ctl,
                    "acl contains the cell's access lists; without its list, a node is open only "
                    "to root; delete individual lists without -r");
    } else {
        return true;
    }
    return false;
}

static enum exit_code remove_node(struct lockctl *ctl, const char *name,
                                  const struct rm_line *line)
{
    struct lockd_answer *answer = NULL;
    enum exit_code code = EXIT_DONE;
    struct lockd_op op = deletion_of(ctl, name);
    op.generation_given = line->if_generation != LOCKD_ANY;
    op.if_generation = op.generation_given ? line->if_generation : 0;
    enum lockd_rc rc = once_write(ctl, &op, &answer);
    if (rc == LOCKD_E_OVERLOADED && op.if_held != NULL && ctl->session == NULL) {
        /* A cell that is too full for another session still accepts deletions. */
        rc = lockd_write(ctl->client, /* session= */ NULL, &op, (int)ctl->timeout_ms, &answer);
    }
    if (rc == LOCKD_E_NO_NODE && line->force) {
        /* There is nothing to delete. */
    } else if (rc != LOCKD_OK) {
        code = report_failure(ctl, name, rc, answer, /* creates= */ false);
    } else if (ctl->output == OUTPUT_JSON) {
        print_json_named(answer, RESULT_DELETE, line->several ? name : NULL);
    } else {
        print_change(ctl, answer, name);
    }
    lockd_answer_free(answer);
    return code;
}

static const struct option_row rm_options[] = {
    {"recursive", .letters = "rR", SETS_FLAG(struct rm_line, recursive),
     .help = "delete a directory and everything in it; nodes that can't be deleted, such as "
             "files whose lock is held, are reported and kept"},
    {"force", .letters = "f", SETS_FLAG(struct rm_line, force),
     .help = "succeed if a node is missing"},
    {"if-generation", .argument = "N", SETS_NUMBER(struct rm_line, if_generation),
     .excludes = {"--recursive"}, .help = "delete only if the node's generation is N"},
    {.shared = if_lock_options},
    OPTIONS_END};

static enum exit_code remove_all(struct lockctl *ctl, char *const *names,
                                 const struct rm_line *line)
{
    for (char *const *name = names; *name != NULL && line->recursive; name++) {
        if (!may_remove_tree(ctl, *name)) {
            return EXIT_USAGE;
        }
    }
    enum exit_code code = EXIT_DONE;
    /* A tree that was stopped may have freed the client. */
    for (char *const *name = names; *name != NULL && ctl->client != NULL; name++) {
        const enum exit_code outcome =
            line->recursive ? remove_tree(ctl, *name, line) : remove_node(ctl, *name, line);
        if (!take_exit_code(&code, outcome)) {
            break;
        }
    }
    return code;
}

static enum exit_code cmd_rm(struct lockctl *ctl, int argc, char **argv)
{
    struct rm_line line = {.if_generation = LOCKD_ANY};
    if (!parse_options(ctl, argc, argv, &line)) {
        return EXIT_USAGE;
    }
    if (line.recursive && line.if_generation != LOCKD_ANY) {
        return usage_error(ctl, "--recursive and --if-generation are mutually exclusive");
    }
    line.several = argc - optind > 1;
    if (line.several && line.if_generation != LOCKD_ANY) {
        return usage_error(ctl, "--if-generation is for one NAME; lockctl txn has conditions for "
                                "several");
    }
    char **names = take_full_names(ctl, argc, argv);
    if (names == NULL) {
        return EXIT_USAGE;
    }
    const enum exit_code code = remove_all(ctl, names, &line);
    free_names(names);
    return code;
}

const struct command rm_command = {
    .name = "rm",
    .run = cmd_rm,
    .driver = DRIVER_THREAD,
    .options = rm_options,
    .forms = {{.operands = "NAME..."}},
    .summary = "Delete files or empty directories.",
    .text = "Several names are deleted one after the other, also after one has failed. The\n"
            "exit status is then the status of the first failure.\n"};
