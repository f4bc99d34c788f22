/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_copies.c -- after a write to acl/ or to the root directory, updates the copies in the
 * group's other cells.
 *
 * Each cell checks rights against its own copy of the ACLs.  After a client changes an ACL, it uses
 * its own rights to update the other cells' copies.  Each cell gets a separate copier
 * (acl_copier.c), so that a cell that is down doesn't delay a revocation in the others.
 *
 * The masters copy too (lockd/steward/acl_sync.h), but only after a second or two, and not in every
 * group.  A call that succeeds has changed all cells.
 */
#include "libclient/group/acl_copier.h"
#include "libclient/group/all_cells.h"
#include "libclient/group/internal.h"

#include <stdlib.h>

#define ROOT "/ls/local"

/* The buffer size for the text that says why copying failed.  The full error message must also have
 * room for the cell's name and for advice on repairing the copies. */
enum { WHY_MAX = 98 };

/* The state of an operation that copies one command's ACL changes to all other cells. */
struct copies {
    struct fanout fanout; /* Waits for the group's map before copying starts. */
    struct copier_task task;
    struct answer *answer;
    uint64_t epoch;
    /* One reference for each cell to which copying is under way, and one while the copying is being
     * started. */
    uint32_t references;
    bool failed;
    /* A copy of the program's request.  Its strings are stored in `data`. */
    struct wire_request request;
    struct copied_change changes[LEASE_TXN_MAX];
    _Alignas(max_align_t) char data[];
};

static bool is_write(enum operation method)
{
    return method == OP_NODE_PUT || method == OP_NODE_CREATE || method == OP_NODE_DELETE ||
           method == OP_NODE_SET_ACL;
}

/* Returns the operations that a successful request has executed: the request itself, or the
 * branch that its transaction took. */
static const struct wire_request *executed(const struct wire_request *r,
                                           const struct wire_reply *reply, uint32_t *ret_count)
{
    if (r->method != OP_NODE_TXN) {
        *ret_count = 1;
        return r;
    }
    *ret_count = reply->succeeded ? r->txn.then_count : r->txn.otherwise_count;
    return reply->succeeded ? r->txn.then : r->txn.otherwise;
}

static bool changes_copied_node(const struct wire_request *r, const struct wire_reply *reply)
{
    uint32_t count;
    const struct wire_request *operations = executed(r, reply, &count);
    for (uint32_t i = 0; i < count; i++) {
        if (is_write(operations[i].method)) {
            /* It is enough to check the first write.  A transaction can't mix sharded nodes with
             * nodes that are copied to every cell, because the cell would refuse it. */
            return !group_is_sharded(group_top_of(operations[i].name));
        }
    }
    return false;
}

/* ------------------------------------------- collecting the command's changes */

/* Returns an allocated copy of the name, rewritten to start with "/ls/local".  A cell that is still
 * joining the group doesn't accept "/ls/<group>" yet.  Returns NULL if out of memory. */
static char *local_name(struct bytes name)
{
    const struct bytes top = group_top_of(name);
    const size_t size =
        top.size == 0 ? 0 : name.size - (size_t)((const char *)top.data - name.chars);
    char *local = calloc(1, sizeof ROOT + 1 + size);
    if (local != NULL) {
        memcpy(local, ROOT, sizeof ROOT);
    }
    if (local != NULL && size > 0) {
        local[sizeof ROOT - 1] = '/';
        memcpy(local + sizeof ROOT, top.data, size);
    }
    return local;
}

/* Returns the entry for this node in the sorted array of changes, and inserts one if there is
 * none.  Returns NULL if out of memory. */
static struct copied_change *change_of(struct copies *all, struct bytes name)
{
    char *local = local_name(name);
    if (local == NULL) {
        return NULL;
    }
    struct copied_change *at = all->changes, *end = at + all->task.count;
    while (at < end && strcmp(at->name, local) < 0) {
        at++;
    }
    if (at < end && strcmp(at->name, local) == 0) {
        free(local);
        return at;
    }
    memmove(at + 1, at, (size_t)(end - at) * sizeof *at);
    *at = (struct copied_change){.name = local};
    all->task.count++;
    return at;
}

static void note_operation(struct copied_change *change, const struct wire_request *r,
                           const struct lease_stat *stat)
{
    if (r->method == OP_NODE_DELETE) {
        *change = (struct copied_change){.name = change->name, .effect = COPIED_DELETED};
    } else if (r->method == OP_NODE_SET_ACL) {
        for (size_t i = 0; i < LEASE_RIGHTS; i++) {
            change->acl[i] = r->acl[i].data != NULL ? r->acl[i] : change->acl[i];
        }
    } else {
        const bool is_bare = stat->kind == LEASE_DIRECTORY && !r->has_content;
        const struct bytes empty = {.chars = is_bare ? NULL : ""};
        change->effect = COPIED_WRITTEN;
        change->kind = stat->kind;
        change->content = r->content.size > 0 ? r->content : empty;
        change->ttl_ms = r->ttl_ms != 0 ? r->ttl_ms : change->ttl_ms;
        change->instance = stat->instance;
        change->generation = stat->content_generation;
    }
}

static void note_changes(struct copies *all, const struct wire_reply *reply)
{
    const struct wire_result only = {.stat = reply->stat, .name = reply->name};
    uint32_t count;
    const struct wire_request *operations = executed(&all->request, reply, &count);
    for (uint32_t i = 0; i < count && i < LEASE_TXN_MAX; i++) {
        const struct wire_request *r = &operations[i];
        const struct wire_result *result = r == &all->request ? &only : &reply->results[i];
        if (!is_write(r->method)) {
            continue;
        }
        struct copied_change *change =
            change_of(all, result->name.size > 0 ? result->name : r->name);
        if (change == NULL) {
            fanout_fail(&all->fanout, LOCKD_E_NO_MEMORY, i, "out of memory");
            return;
        }
        note_operation(change, r, &result->stat);
        all->task.parents |= r->parents;
    }
}

/* ------------------------------------------- running one copier for each cell */

/* Sets the answer to "outcome unknown".  Its detail text says that the node was written, but that
 * another cell's copy of it may be outdated.  `cell` names that cell; NULL means all other
 * cells. */
static void explain(struct answer *answer, const char *cell, const char *why)
{
    char reason[WHY_MAX];
    JOIN(reason, why);
    char *advice = strrchr(reason, ';');
    if (advice != NULL && strlen(why) >= sizeof reason) { /* Drop advice that doesn't fit. */
        *advice = '\0';
    }
    if (strstr(why, ACL_COPIER_NOT_ROOT) != NULL) {
        JOIN(answer->detail, ACL_COPIER_NOT_ROOT,
             ", so the group may lack it; repeat it with the endpoints of a current member");
    } else {
        JOIN(answer->detail, "written, but ", cell != NULL ? "the cell " : "the other cells",
             cell != NULL ? cell : "", " may lack the change (", reason,
             "); the masters or lockctl group move repair that");
    }
    answer->public.rc = LOCKD_E_UNKNOWN;
}

static void on_copier_ended(void *context, uint64_t now_ms, const char *cell, const char *why)
{
    struct copies *all = context;
    (void)now_ms;
    if (why != NULL && !all->failed) {
        all->failed = true;
        explain(all->answer, cell, why);
    }
    if (--all->references > 0) {
        return;
    }
    answer_report(all->task.origin, all->answer, all->answer->public.rc);
    for (uint32_t i = 0; i < all->task.count; i++) {
        free(all->changes[i].name);
    }
    free(all);
}

static void begin_copiers(struct copies *all, uint64_t now_ms)
{
    const struct group_map *map = group_map_of(all->task.origin);
    for (const struct group_cell *cell = map->cells; cell < map->cells + map->cells_count;
         cell++) {
        struct engine *target = group_engine_of_cell(all->task.origin, cell);
        char name[GROUP_NAME_MAX + 1];
        copy_terminated(name, sizeof name, cell->name.data, cell->name.size);
        if (target != all->task.origin) {
            all->references++;
            acl_copier_begin(&all->task, now_ms, target, name);
        }
    }
}

/* A restored cell has the root cell's name, but outdated lists. */
static bool is_stranger(const struct engine *e)
{
    const struct group_cell *cell = cell_of_engine(e);
    return cell != NULL && e->in_group.cell_id != 0 && e->in_group.cell_id != cell->id;
}

static bool proceed(struct fanout *f, uint64_t now_ms)
{
    struct copies *all = LIST_ELEMENT(f, struct copies, fanout);
    if (f->rc == LOCKD_OK && !fanout_has_map(f, now_ms, all->task.origin, all->epoch)) {
        return true;
    }
    all->references = 1;
    if (f->rc == LOCKD_OK && is_stranger(all->task.origin)) {
        JOIN(all->answer->detail,
             "written, but only in a cell that isn't a member of the group; if it was restored, "
             "repeat the change after lockctl group add");
        all->answer->public.rc = LOCKD_E_UNKNOWN;
    } else if (f->rc == LOCKD_OK) {
        begin_copiers(all, now_ms);
    }
    on_copier_ended(all, now_ms, /* cell= */ NULL, f->rc == LOCKD_OK ? NULL : f->why);
    return false;
}

static const struct fanout_kind copies_kind = {.proceed = proceed};

bool acl_copies_take_over(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    if (!changes_copied_node(&c->request, reply)) {
        return false;
    }
    struct copies *all = calloc(1, sizeof *all + request_bytes(&c->request));
    if (all == NULL) {
        explain(c->answer, /* cell= */ NULL, "out of memory");
        call_end(c, now_ms, LOCKD_E_UNKNOWN);
        return true;
    }
    request_copy(&all->request, &c->request, all->data);
    all->fanout = (struct fanout){.kind = &copies_kind, .deadline_ms = c->deadline_ms};
    all->task = (struct copier_task){.origin = c->engine,
                                     .changes = all->changes,
                                     .deadline_ms = c->deadline_ms,
                                     .ended = on_copier_ended,
                                     .context = all};
    all->epoch = reply->group_epoch;
    all->answer = c->answer;
    c->answer = NULL;
    note_changes(all, reply);
    call_end(c, now_ms, LOCKD_OK);
    fanout_run(&all->fanout, now_ms);
    return true;
}
