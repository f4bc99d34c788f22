/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_tree.c -- see acl_tree.h.
 *
 * Many nodes are in progress at a time.  Each node goes through three steps: GET its ACL names,
 * SET them if they differ, and LIST a directory, page by page.
 *
 * A directory is listed only after its names are set.  So a node that is created meanwhile
 * either inherits the new names or is in the listing.  tree/walk.c reads ahead, so it can't
 * promise that.
 *
 * A client that gives a directory a read list without itself can't list the directory
 * afterwards.  Then directories are set *late*: when all nodes in them are done, and a further
 * listing shows no new node.  An interrupted run can still be repeated, because it has closed
 * only finished directories.
 *
 * The writes belong to a session, so a fail-over doesn't interrupt them.  If the cell is too full
 * for another session, they go without one, because they may take rights away.
 */
#include "tools/lockctl/commands/acl/acl_tree.h"

#include "paxos/base/list.h"
#include "tools/lockctl/commands/tree/walk.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    ATTEMPTS_MAX = 4, /* Attempts to set a node that other clients change. */
    LISTINGS_MAX = 8, /* Listings of a late directory in which other clients create nodes. */
};

enum acl_step { STEP_GET, STEP_SET, STEP_LIST };

struct task {
    struct list at; /* In `waiting` or `parked`, unless its call is in the window. */
    struct tree_call call;
    enum acl_step step;
    char *name;
    bool is_directory;   /* The node is a directory, and the run descends into it. */
    uint64_t generation; /* The ACL generation before the names were read, or LOCKD_ANY. */
    uint32_t attempts;
    /* The flags of `decide`: the directory's, and this node's own. */
    unsigned flags_above, flags;
    struct lockd_answer *present; /* The answer of GET. */
    struct lockd_acl wanted;
    char *after;         /* The last name that was listed. */
    struct task *parent; /* A late directory that waits for this task; NULL: none. */

    /* The remaining members are for a directory that is set late. */
    bool late;
    bool found_new;    /* This listing has found a new node. */
    uint32_t listings; /* The number of complete listings. */
    uint64_t left;     /* Unfinished nodes in it, plus one during a listing. */
    uint64_t listed;   /* Nodes in this listing. */
    uint64_t since;    /* The previous listing had all nodes up to this revision... */
    uint64_t revision; /* ...and this one has them up to here. */
};

struct acl_run {
    struct acl_tree *tree;
    const char *root; /* The full name of the node that the user has named. */
    struct calls calls;
    struct lockd_session *session;
    struct list waiting; /* A stack, so that only a few pages are in memory. */
    struct list parked;  /* Late directories that wait for their nodes. */
    uint64_t found;
    /* Whether this client can still read a node whose read list it has changed. */
    enum { READ_UNKNOWN, READ_KEPT, READ_LOST } read;
};

/* ----------------------------------------------------------------------- tasks */

static void push(struct acl_run *r, struct task *t, enum acl_step step)
{
    t->step = step;
    list_push_front(&r->waiting, &t->at);
}

/* Queues a task for the node `name`, and takes ownership of `name`. */
static void add_task(struct acl_run *r, char *name, const struct lockd_entry *entry,
                     unsigned flags_above, struct task *parent)
{
    struct task *t = batch_allocate(sizeof *t);
    t->name = name;
    t->is_directory = entry->stat.kind == LOCKD_DIRECTORY;
    t->generation = entry->denied ? LOCKD_ANY : entry->stat.acl_generation;
    t->flags_above = flags_above;
    t->parent = parent;
    if (parent != NULL) {
        parent->left++;
    }
    r->found++;
    push(r, t, STEP_GET);
}

static void free_task(struct task *t)
{
    call_clear(&t->call);
    lockd_answer_free(t->present);
    free(t->after);
    free(t->name);
    free(t);
}

static void free_tasks(const struct list *tasks)
{
    LIST_FOR_EACH(t, tasks, struct task, at) {
        free_task(t);
    }
}

/* Counts one thing less for which a late directory waits.  After the last one, the directory is
 * listed again or set. */
static void release(struct acl_run *r, struct task *directory)
{
    if (--directory->left > 0) {
        return;
    }
    list_remove(&directory->at);
    const bool again = directory->found_new && ++directory->listings < LISTINGS_MAX;
    push(r, directory, again ? STEP_LIST : STEP_SET);
}

static void finish(struct acl_run *r, struct task *t)
{
    if (t->parent != NULL) {
        release(r, t->parent);
    }
    free_task(t);
}

static void fail(struct acl_run *r, const struct task *t)
{
    /* A node that is missing was deleted by another client, or was ephemeral.  That is an error
     * only for the root: the user relies on its new names, and a successor wouldn't have them. */
    const bool is_gone = t->call.rc == LOCKD_E_NO_NODE || t->call.rc == LOCKD_E_WRONG_KIND;
    if (!is_gone || (t->step != STEP_LIST && strcmp(t->name, r->root) == 0)) {
        batch_failed(&r->tree->batch, t->name, t->call.rc, t->call.answer, /* creates= */ false);
    }
}

static struct lockd_op op_of(const struct acl_run *r, const char *name,
                             const struct lockd_acl *acl)
{
    return (struct lockd_op){.size = sizeof(struct lockd_op),
                             .type = LOCKD_SET_ACL,
                             .name = name,
                             .acl = acl,
                             .if_held = r->tree->ctl->if_held};
}

static enum lockd_rc send_step(const struct acl_run *r, struct task *t)
{
    struct lockd_client *client = r->tree->ctl->client;
    const int timeout_ms = (int)r->tree->ctl->timeout_ms;
    if (t->step == STEP_GET) {
        return lockd_get_acl_async(client, t->name, /* options= */ NULL, timeout_ms, call_done,
                                   &t->call);
    }
    if (t->step == STEP_LIST) {
        return lockd_list_async(client, t->name, t->after, /* limit= */ 0, /* options= */ NULL,
                                timeout_ms, call_done, &t->call);
    }
    struct lockd_op op = op_of(r, t->name, &t->wanted);
    op.generation_given = t->generation != LOCKD_ANY;
    op.if_generation = op.generation_given ? t->generation : 0;
    return lockd_write_async(client, r->session, &op, timeout_ms, call_done, &t->call);
}

/* ----------------------------------------------------------------------- steps */

/* Finds out by trial whether this client can still read a directory that has the new read list.
 * The client may have no right to read the lists themselves. */
static void try_read_list(struct acl_run *r, struct task *t)
{
    struct lockd_client *client = r->tree->ctl->client;
    const int timeout_ms = (int)r->tree->ctl->timeout_ms;
    struct lockd_acl acl = {.read = t->wanted.read};
    const struct lockd_op op = op_of(r, t->name, &acl);
    if (lockd_write(client, r->session, &op, timeout_ms, /* ret_answer= */ NULL) != LOCKD_OK) {
        return; /* SET reports the reason. */
    }
    t->generation = LOCKD_ANY;
    if (lockd_stat_node(client, t->name, /* options= */ NULL, timeout_ms,
                        /* ret_answer= */ NULL) == LOCKD_OK) {
        r->read = READ_KEPT;
        return;
    }
    r->read = READ_LOST;
    acl.read = t->present->acl->read;
    /* If this fails, LIST reports the directory. */
    (void)lockd_write(client, r->session, &op, timeout_ms, /* ret_answer= */ NULL);
}

static const char *if_different(const char *wanted, const char *present)
{
    return wanted != NULL && strcmp(wanted, present) != 0 ? wanted : NULL;
}

static void descend(struct acl_run *r, struct task *t)
{
    if (t->is_directory && !t->late) {
        push(r, t, STEP_LIST);
    } else {
        finish(r, t);
    }
}

static void take_names(struct acl_run *r, struct task *t)
{
    if (t->call.rc != LOCKD_OK) {
        fail(r, t);
        finish(r, t);
        return;
    }
    lockd_answer_free(t->present);
    t->present = t->call.answer;
    t->call.answer = NULL;
    const struct lockd_acl *present = t->present->acl;
    struct lockd_acl wanted = {.read = NULL};
    t->flags = t->flags_above;
    t->is_directory &= r->tree->decide(r->tree, t->name, present, &t->flags, &wanted);
    t->wanted = (struct lockd_acl){.read = if_different(wanted.read, present->read),
                                   .write = if_different(wanted.write, present->write),
                                   .change = if_different(wanted.change, present->change)};
    if (t->wanted.read == NULL && t->wanted.write == NULL && t->wanted.change == NULL) {
        r->tree->unchanged++;
        descend(r, t);
        return;
    }
    const bool may_close = t->is_directory && t->wanted.read != NULL && !t->late;
    if (may_close && r->read == READ_UNKNOWN) {
        try_read_list(r, t);
    }
    t->late |= may_close && r->read == READ_LOST;
    push(r, t, may_close && t->late ? STEP_LIST : STEP_SET);
}

static void take_outcome(struct acl_run *r, struct task *t)
{
    const enum lockd_rc rc = t->call.rc;
    /* For a node that has vanished, the rights of its directory decide, and may deny. */
    const bool unclear = rc == LOCKD_E_CONFLICT || (rc == LOCKD_E_DENIED && t->attempts == 0);
    if (unclear && ++t->attempts < ATTEMPTS_MAX) {
        t->generation = rc == LOCKD_E_CONFLICT && t->call.answer->has_stat
                            ? t->call.answer->stat.acl_generation
                            : t->generation;
        push(r, t, STEP_GET);
        return;
    }
    if (rc != LOCKD_OK) {
        fail(r, t);
    } else {
        r->tree->changed++;
    }
    if (rc == LOCKD_OK && t->late &&
        (t->found_new || t->call.answer->stat.children > t->listed)) {
        batch_refuse(&r->tree->batch, t->name, EXIT_CONFLICT,
                     "nodes that were created in it meanwhile may have the old lists; repeat the "
                     "command as a principal on the new read list");
    }
    descend(r, t);
}

static void add_entries(struct acl_run *r, struct task *t, const struct lockd_answer *answer)
{
    for (size_t i = answer->entries_count; i-- > 0;) {
        const struct lockd_entry *entry = &answer->entries[i];
        /* A node that this client has closed meanwhile has no revision. */
        if (t->listings > 0 && entry->stat.revision <= t->since) {
            continue;
        }
        char *name = batch_join(t->name, entry->name);
        if (r->tree->omits_acl && name_is_acl(name)) {
            free(name);
            continue;
        }
        t->found_new = true;
        add_task(r, name, entry, t->flags, t->late ? t : NULL);
    }
}

static void take_page(struct acl_run *r, struct task *t)
{
    const struct lockd_answer *answer = t->call.answer;
    const bool listed = t->call.rc == LOCKD_OK;
    const bool more = listed && answer->more && answer->entries_count > 0;
    if (t->after == NULL) {
        t->left = 1;
        t->listed = 0;
        t->found_new = false;
        t->since = t->revision;
        t->revision = listed ? answer->revision : 0;
    }
    free(t->after);
    t->after = NULL;
    if (more) {
        t->after = batch_join("", answer->entries[answer->entries_count - 1].name);
        push(r, t, STEP_LIST);
    }
    if (listed) {
        t->listed += answer->entries_count;
        add_entries(r, t, answer);
    } else if (t->call.rc == LOCKD_E_DENIED) {
        batch_refuse(&r->tree->batch, t->name, EXIT_DENIED,
                     "you may not read this directory, so the nodes in it were not checked");
        t->listed = UINT64_MAX;
    } else {
        fail(r, t);
    }
    if (!more && t->late) {
        list_push_back(&r->parked, &t->at);
        release(r, t);
    } else if (!more) {
        finish(r, t);
    }
}

/* ------------------------------------------------------------------------- run */

static void send_waiting(struct acl_run *r)
{
    while (!list_empty(&r->waiting) && !calls_are_full(&r->calls)) {
        struct task *t = LIST_ELEMENT(r->waiting.next, struct task, at);
        list_remove(&t->at);
        calls_add(&r->calls, &t->call, /* bytes= */ 0);
        call_clear(&t->call);
        call_init(&t->call, &r->calls);
        call_begun(&t->call, send_step(r, t));
    }
}

static void take_step(struct acl_run *r, struct task *t)
{
    if (t->step == STEP_GET) {
        take_names(r, t);
    } else if (t->step == STEP_SET) {
        take_outcome(r, t);
    } else {
        take_page(r, t);
    }
    batch_progress(&r->tree->batch, r->tree->changed + r->tree->unchanged, r->found);
}

/* Adds the task of the tree's root, or reports why there is none. */
static void begin(struct acl_run *r, const char *name)
{
    struct lockctl *ctl = r->tree->ctl;
    const int timeout_ms = (int)ctl->timeout_ms;
    struct lockd_answer *answer = NULL;
    struct lockd_entry root = {.stat.kind = LOCKD_DIRECTORY, .denied = true};
    enum lockd_rc rc = lockd_stat_node(ctl->client, name, /* options= */ NULL, timeout_ms, &answer);
    if (rc == LOCKD_OK) {
        root = (struct lockd_entry){.stat = answer->stat};
    } else if (rc == LOCKD_E_DENIED) { /* The right `change` is enough. */
        lockd_answer_free(answer);
        rc = lockd_get_acl(ctl->client, name, /* options= */ NULL, timeout_ms, &answer);
    }
    if (rc == LOCKD_OK) {
        rc = opening_result(
            lockd_session_open(ctl->client, /* options= */ NULL, timeout_ms, &r->session));
        rc = rc == LOCKD_E_OVERLOADED ? LOCKD_OK : rc;
    }
    if (rc == LOCKD_OK) {
        add_task(r, batch_join(name, ""), &root, /* flags_above= */ 0, /* parent= */ NULL);
    } else {
        batch_failed(&r->tree->batch, name, rc, answer, /* creates= */ false);
    }
    lockd_answer_free(answer);
}

void acl_tree_run(struct acl_tree *tree, const char *name)
{
    struct acl_run r = {
        .tree = tree, .root = name, .read = tree->keeps_rights ? READ_KEPT : READ_UNKNOWN};
    list_init(&r.waiting);
    list_init(&r.parked);
    calls_begin(&r.calls, tree->ctl, &tree->batch);
    begin(&r, name);
    while ((!list_empty(&r.waiting) || !list_empty(&r.calls.window)) && !tree->batch.stopped) {
        send_waiting(&r);
        take_step(&r, LIST_ELEMENT(calls_next(&r.calls, CALLS_UNTIL_EMPTY), struct task, call));
    }
    if (r.session != NULL && !tree->batch.stopped) {
        lockd_session_close(r.session, (int)tree->ctl->timeout_ms);
    }
    if (tree->batch.stopped) { /* calls_end() may free the client, and its sessions with it. */
        lockd_session_free(tree->ctl->session);
        tree->ctl->session = NULL;
    }
    calls_end(&r.calls);
    free_tasks(&r.waiting);
    free_tasks(&r.parked);
    LIST_FOR_EACH(t, &r.calls.window, struct task, call.at) {
        free_task(t);
    }
}

/* ---------------------------------------------------------------------- set -r */

/* Whether the change would give a node in acl/ different write and change lists.  Credentials
 * and the list of operators count only while one list protects both.  Separating them would
 * lock clients out, perhaps this one. */
static bool separates_protection(const char *name, const struct lockd_acl *present,
                                 const struct lockd_acl *wanted)
{
    return name_is_acl(name) && present->write[0] != 0 &&
           strcmp(present->write, present->change) == 0 &&
           strcmp(wanted->write != NULL ? wanted->write : present->write,
                  wanted->change != NULL ? wanted->change : present->change) != 0;
}

static bool decide_given(struct acl_tree *tree, const char *name, const struct lockd_acl *present,
                         unsigned *flags, struct lockd_acl *ret_wanted)
{
    (void)flags;
    *ret_wanted = *(const struct lockd_acl *)tree->context;
    if (separates_protection(name, present, ret_wanted)) {
        ret_wanted->write = ret_wanted->change = NULL;
        if (strcmp(strrchr(name, '/'), "/acl") == 0) {
            print_error(tree->ctl, name,
                        "the nodes here keep their write and change list: credentials count "
                        "only if both are the same");
        }
    }
    return true;
}

enum exit_code acl_set_tree(struct lockctl *ctl, const char *name, const struct lockd_acl *acl)
{
    struct acl_tree tree = {.ctl = ctl, .decide = decide_given, .context = acl};
    batch_begin(&tree.batch, ctl);
    acl_tree_run(&tree, name);
    const enum exit_code code = batch_end(&tree.batch, /* repeat= */ tree.changed > 0);
    if (ctl->output == OUTPUT_JSON) {
        printf("{\"changed\":%" PRIu64 ",\"unchanged\":%" PRIu64 ",\"failed\":%" PRIu64 "}\n",
               tree.changed, tree.unchanged, tree.batch.failures);
    } else if (tree.changed + tree.unchanged > 0) {
        printf("%s: nodes: %" PRIu64 " changed, %" PRIu64 " unchanged\n", name, tree.changed,
               tree.unchanged);
    }
    return code;
}
