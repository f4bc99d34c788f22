/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_copier.c -- makes one cell's copies of ACL nodes equal to the originals.  Those are in the
 * root cell: the first cell in the group's map.
 *
 *     read the copies --> read the originals --> equal: done
 *           ^                   | different
 *           +---- update the copies in one transaction, unless they have changed
 *
 * The copies are read first, so an older state never replaces a newer one that another client
 * has copied.  The originals are read again after each write, so the last writer leaves the
 * newest state.  A cell checks the rights for a transaction before its first operation, so a
 * client can copy a change that revokes its own rights.
 *
 * If the client lacks the right to read a node, it reruns its own command once, on the copy.  Then
 * it tests whether the original is still in the state that the command left.
 */
#include "libclient/group/acl_copier.h"

#include "libclient/group/internal.h"

#include <stdlib.h>

enum {
    /* The maximum number of passes, each of which reads, compares and writes the nodes.  It is
     * reached only if other clients keep changing the same nodes. */
    PASSES_MAX = 32,
    /* Copying ACL nodes to a cell fails once the cell has refused this many writes.  Until then, a
     * refused write is retried, because it may need a directory or an ACL that another client is
     * about to copy there. */
    REFUSALS_MAX = 4,
    /* The limit, in bytes, of the node names and contents in one transaction.  It is chosen so that
     * the encoded request fits into one line of the protocol. */
    CONTENTS_MAX = 320 * 1024,
    ACL_NAME_MAX = 64,
};

/* The state of a node, as read from one cell. */
struct node_state {
    /* Whether the client has permission to stat the node.  If not, `exists`, `stat` and `ttl_ms`
     * are 0. */
    bool readable;
    bool exists;
    struct lease_stat stat;
    uint64_t ttl_ms;
    bool acl_readable;
    char acl[LEASE_RIGHTS][ACL_NAME_MAX + 1];
};

/* A node to be copied between cells: the state of the original, and of the target cell's copy. */
struct node {
    struct node_state original, copy;
    /* The original's content (owned); NULL if it has none or couldn't be read. */
    char *content;
    size_t content_size;
    bool in_transaction;
    bool written; /* A write to the target cell's copy has succeeded. */
};

enum step { READ_COPIES, READ_ORIGINALS, WRITE, TEST_ORIGINALS, DONE };

struct copier {
    struct fanout fanout;
    const struct copier_task *task;
    struct engine *target;
    char cell[ENGINE_CELL_MAX];
    enum step next, running;
    uint32_t passes, refusals;
    /* Create missing directories.  It is set only when one is found missing, because a target cell
     * with an older build refuses the option. */
    bool parents;
    /* The highest epoch of the group's map that has been reported by either cell: the one that is
     * copied from, or the one that is copied to. */
    uint64_t epoch;
    struct node nodes[];
};

struct transaction {
    struct wire_request operations[LEASE_TXN_MAX];
    uint32_t count;
    size_t bytes;
};

/* ----------------------------------------------- reading originals and copies */

/* Asks the cell of `e` for the metadata and the ACL names of every node to be copied.  If that cell
 * is the source of the copy, also asks for the nodes' contents. */
static void read_all(struct copier *k, uint64_t now_ms, struct engine *e)
{
    static const enum operation methods[] = {OP_NODE_STAT, OP_NODE_GET_ACL, OP_NODE_GET};
    const size_t count = e == k->target ? 2 : 3;
    for (uint32_t i = 0; i < k->task->count; i++) {
        for (size_t m = 0; m < count; m++) {
            const struct wire_request read = request_for(methods[m], k->task->changes[i].name);
            fanout_send(&k->fanout, now_ms, e, &read, i, /* routed= */ false);
        }
    }
}

static void take_content(struct copier *k, struct node *n, const struct wire_reply *reply)
{
    free(n->content);
    n->content_size = reply->content.size;
    n->content = reply->error == WIRE_OK ? malloc(n->content_size + 1) : NULL;
    if (n->content != NULL) {
        copy_terminated(n->content, n->content_size + 1, reply->content.chars, n->content_size);
    } else if (reply->error == WIRE_OK) {
        fanout_fail(&k->fanout, LOCKD_E_NO_MEMORY, 0, "out of memory");
    }
}

static void take_read(struct copier *k, const struct call *c, const struct wire_reply *reply)
{
    struct node *n = &k->nodes[c->fanout_tag];
    struct node_state *node_state = k->running == READ_COPIES ? &n->copy : &n->original;
    const bool missing = reply->error == WIRE_NO_NODE || reply->error == WIRE_WRONG_KIND;
    k->epoch = reply->group_epoch > k->epoch ? reply->group_epoch : k->epoch;
    if (reply->error != WIRE_OK && reply->error != WIRE_DENIED && !missing) {
        fanout_fail_with_reply(&k->fanout, c->fanout_tag, reply);
    } else if (c->request.method == OP_NODE_GET) {
        take_content(k, n, reply);
    } else if (c->request.method == OP_NODE_STAT) {
        node_state->readable = reply->error != WIRE_DENIED;
        node_state->exists = reply->error == WIRE_OK;
        node_state->stat = reply->stat;
        node_state->ttl_ms = reply->ttl_ms;
    } else {
        node_state->acl_readable = reply->error == WIRE_OK;
        for (size_t i = 0; i < LEASE_RIGHTS; i++) {
            copy_terminated(node_state->acl[i], sizeof node_state->acl[i], reply->acl[i].chars,
                            reply->acl[i].size);
        }
    }
}

/* ----------------------------------------- comparing a copy with its original */

/* Returns whether the client could read both the original node and its copy in the target cell, so
 * that they can be compared. */
static bool is_compared(const struct node *n)
{
    return n->original.readable && n->copy.readable;
}

static bool should_exist(const struct node *n, const struct copied_change *change)
{
    return n->original.readable ? n->original.exists : change->effect != COPIED_DELETED;
}

static bool has_other_kind(const struct node *n)
{
    return is_compared(n) && n->original.exists && n->copy.exists &&
           n->original.stat.kind != n->copy.stat.kind;
}

static bool needs_delete(const struct node *n, const struct copied_change *change)
{
    if (is_compared(n)) {
        return n->copy.exists && (!n->original.exists || has_other_kind(n));
    }
    return !should_exist(n, change) && !n->written && (n->copy.exists || !n->copy.readable);
}

static bool needs_content(const struct node *n, const struct copied_change *change)
{
    const struct node_state *a = &n->original, *b = &n->copy;
    const bool is_uncopied = change->effect == COPIED_WRITTEN && !n->written;
    if (!should_exist(n, change) || has_other_kind(n)) {
        return false;
    }
    if (!is_compared(n)) {
        return is_uncopied && (change->content.data != NULL || !b->exists);
    }
    /* A file with a time to live is written once even if the target cell's copy equals the
     * original, because each write restarts the time to live. */
    return !b->exists || a->stat.size != b->stat.size || a->ttl_ms != b->ttl_ms ||
           (a->stat.size > 0 && a->stat.checksum != b->stat.checksum) ||
           (is_uncopied && a->ttl_ms != 0);
}

static bool needs_acl(const struct node *n, const struct copied_change *change)
{
    const bool are_compared = n->original.acl_readable && n->copy.acl_readable;
    bool needed = false;
    for (size_t i = 0; i < LEASE_RIGHTS; i++) {
        needed |= are_compared ? strcmp(n->original.acl[i], n->copy.acl[i]) != 0
                               : change->acl[i].data != NULL && !n->written;
    }
    return needed && should_exist(n, change) && !has_other_kind(n);
}

/* --------------------------------------------------------- writing the copies */

/* Returns a request that operates on the target cell's copy of a node.  The request fails if that
 * copy has been deleted or replaced since it was read. */
static struct wire_request operation_on(const struct node *n, enum operation method,
                                        const struct copied_change *change)
{
    struct wire_request r = request_for(method, change->name);
    r.if_instance = n->copy.exists ? n->copy.stat.instance : LEASE_ANY;
    return r;
}

static struct wire_request content_operation(const struct node *n,
                                             const struct copied_change *change)
{
    const struct node_state *original = &n->original, *copy = &n->copy;
    struct wire_request r = operation_on(n, OP_NODE_PUT, change);
    r.kind = original->readable ? original->stat.kind : change->kind;
    r.content =
        original->readable ? bytes_of(n->content, n->content_size) : change->content;
    r.ttl_ms = !original->readable     ? change->ttl_ms
               : original->ttl_ms != 0 ? original->ttl_ms
               : copy->ttl_ms != 0     ? LEASE_TTL_NONE
                                       : 0;
    if (r.kind == LEASE_DIRECTORY && r.content.data == NULL && !copy->exists) {
        r.method = OP_NODE_CREATE;
        return r;
    }
    r.has_content = true;
    r.content = r.content.data != NULL ? r.content : (struct bytes){.chars = "", .size = 0};
    if (copy->readable && (!copy->exists || copy->stat.content_generation != 0)) {
        /* Write only if the copy hasn't changed since it was read.  If there was no copy, the
         * generation is 0, which means that the node must not exist. */
        r.if_generation = copy->stat.content_generation;
    }
    return r;
}

static struct wire_request acl_operation(const struct node *n,
                                         const struct copied_change *change)
{
    struct wire_request r = operation_on(n, OP_NODE_SET_ACL, change);
    for (size_t i = 0; i < LEASE_RIGHTS; i++) {
        const struct bytes read = {.chars = n->original.acl[i], .size = strlen(n->original.acl[i])};
        const bool is_same =
            n->copy.acl_readable && strcmp(n->original.acl[i], n->copy.acl[i]) == 0;
        /* Set only the ACL names that change.  Setting an unchanged name again would fail if
         * the ACL that it refers to has been deleted. */
        if (!n->original.acl_readable) {
            r.acl[i] = change->acl[i];
        } else if (n->copy.acl_readable ? !is_same : change->acl[i].data != NULL) {
            r.acl[i] = read;
        }
    }
    r.if_generation = n->copy.exists ? n->copy.stat.acl_generation : LEASE_ANY;
    return r;
}

/* Appends an operation to the transaction if it fits.  An operation that doesn't fit is left
 * for the next pass. */
static void add(struct transaction *t, struct node *n, struct wire_request operation)
{
    t->bytes += operation.content.size + operation.name.size;
    if (t->count < LEASE_TXN_MAX && (t->count == 0 || t->bytes <= CONTENTS_MAX)) {
        t->operations[t->count++] = operation;
        n->in_transaction = true;
    } else {
        n->in_transaction = false;
    }
}

/* Builds the transaction that updates the target cell's copies of the nodes.  Writes come first,
 * then changes of ACL names, then deletes in reverse order.  This way, directories and ACLs exist
 * for as long as other nodes need them. */
static void fill(struct copier *k, struct transaction *t)
{
    const struct copied_change *changes = k->task->changes;
    for (uint32_t i = 0; i < k->task->count; i++) {
        k->nodes[i].in_transaction = false;
        if (needs_content(&k->nodes[i], &changes[i])) {
            struct wire_request write = content_operation(&k->nodes[i], &changes[i]);
            write.parents = k->parents;
            add(t, &k->nodes[i], write);
        }
    }
    for (uint32_t i = 0; i < k->task->count; i++) {
        if (needs_acl(&k->nodes[i], &changes[i])) {
            add(t, &k->nodes[i], acl_operation(&k->nodes[i], &changes[i]));
        }
    }
    for (uint32_t i = k->task->count; i-- > 0;) {
        if (needs_delete(&k->nodes[i], &changes[i])) {
            add(t, &k->nodes[i], operation_on(&k->nodes[i], OP_NODE_DELETE, &changes[i]));
        }
    }
}

/* Returns whether the data that was read from the original nodes can be copied to the target cell.
 * Returns false if a node changed after its stat and before its content was read.  If a node is
 * ephemeral, returns false and also fails the whole copy operation. */
static bool check_originals(struct copier *k)
{
    bool usable = true;
    for (uint32_t i = 0; i < k->task->count; i++) {
        const struct node *n = &k->nodes[i];
        if (n->original.stat.ephemeral) {
            /* Refuse to copy an ephemeral node.  The copy would outlive the original, and so would
             * the rights that it grants. */
            fanout_fail(&k->fanout, LOCKD_E_INVALID, i, "ephemeral nodes can't be copied");
        }
        usable &= !n->original.exists || n->original.stat.content_generation == 0 ||
                  n->content != NULL;
    }
    return usable && k->fanout.rc == LOCKD_OK;
}

/* Sends one transaction that makes the target cell's copies of the nodes equal to the originals, if
 * they differ.  Returns the step to run next. */
static enum step write_differences(struct copier *k, uint64_t now_ms)
{
    if (!fanout_has_map(&k->fanout, now_ms, k->target, k->epoch)) {
        return WRITE;
    }
    /* The original ACLs are in the root cell, which is the first in the group's map.  If the write
     * went to a cell that has lost that role, it must not be copied: clients now write to the new
     * root cell, and `lockctl group` overwrites all copies with that cell's ACLs. */
    if (cell_of_engine(k->task->origin) != &group_map_of(k->task->origin)->cells[0]) {
        fanout_fail(&k->fanout, LOCKD_E_CONFLICT, 0, ACL_COPIER_NOT_ROOT);
        return DONE;
    }
    if (!check_originals(k)) {
        return READ_COPIES;
    }
    struct transaction *t = calloc(1, sizeof *t);
    if (t == NULL) {
        fanout_fail(&k->fanout, LOCKD_E_NO_MEMORY, 0, "out of memory");
        return DONE;
    }
    fill(k, t);
    struct wire_request txn = request_for(OP_NODE_TXN, /* name= */ NULL);
    txn.txn.then = t->operations;
    txn.txn.then_count = t->count;
    if (t->count > 0) {
        fanout_send(&k->fanout, now_ms, k->target, &txn, 0, /* routed= */ false);
    }
    free(t);
    return txn.txn.then_count > 0 ? READ_COPIES : TEST_ORIGINALS;
}

static void take_written(struct copier *k, const struct wire_reply *reply)
{
    const bool is_race = reply->error == WIRE_CONFLICT || reply->error == WIRE_EXISTS ||
                         reply->error == WIRE_STALE_HANDLE;
    if (reply->error == WIRE_OK) {
        for (uint32_t i = 0; i < k->task->count; i++) {
            k->nodes[i].written |= k->nodes[i].in_transaction;
        }
    } else if (reply->error == WIRE_NO_NODE && k->task->parents && !k->parents) {
        k->parents = true;
    } else if (!is_race && ++k->refusals == REFUSALS_MAX) {
        fanout_fail_with_reply(&k->fanout, 0, reply);
    } else if (!is_race) {
        k->fanout.backoff = k->refusals;
    }
}

/* ----------------------------- testing originals that the client may not read */

/* Tests whether the ACL nodes that are being copied have changed in the source cell since this
 * client wrote them.  Tests only the nodes that the client has no right to read.  Each test is a
 * transaction with two writes, and both require the node to have the generation that the client's
 * own write produced.  If the node has changed, the first write fails.  Otherwise the first write
 * changes the generation, so the second fails.  Either way, the transaction has no effect. */
static void test_originals(struct copier *k, uint64_t now_ms)
{
    for (uint32_t i = 0; i < k->task->count; i++) {
        const struct copied_change *change = &k->task->changes[i];
        if (k->nodes[i].original.readable || change->effect != COPIED_WRITTEN ||
            change->generation == 0) {
            continue;
        }
        struct wire_request put = request_for(OP_NODE_PUT, change->name);
        put.kind = change->kind;
        put.has_content = true;
        put.content.chars = "";
        put.if_instance = change->instance;
        put.if_generation = change->generation;
        const struct wire_request twice[] = {put, put};
        struct wire_request txn = request_for(OP_NODE_TXN, /* name= */ NULL);
        txn.txn.then = twice;
        txn.txn.then_count = 2;
        fanout_send(&k->fanout, now_ms, k->task->origin, &txn, i, /* routed= */ false);
    }
}

/* Handles the reply to a transaction from test_originals(), which tests whether an original node
 * has changed since this client wrote it.  If the transaction's first write was refused, the node
 * has changed.  The copy in the target cell may then be outdated, so the copying fails.  The error
 * "denied" counts as success.  It means that the client has lost the right to write, so it can't
 * have overwritten a newer copy either, unless that newer copy restored its right. */
static void take_test(struct copier *k, const struct wire_reply *reply)
{
    if (reply->error != WIRE_DENIED && reply->refused_place == 0) {
        fanout_fail(&k->fanout, LOCKD_E_CONFLICT, 0,
                    "another client has since changed it, and this client may not read it");
    }
}

/* --------------------------------------------------------- the copier's steps */

static void on_replied(struct fanout *f, uint64_t now_ms, const struct call *c,
                       const struct wire_reply *reply)
{
    struct copier *k = LIST_ELEMENT(f, struct copier, fanout);
    (void)now_ms;
    if (k->running == WRITE) {
        take_written(k, reply);
    } else if (k->running == TEST_ORIGINALS) {
        take_test(k, reply);
    } else {
        take_read(k, c, reply);
    }
}

static void finish(struct copier *k, uint64_t now_ms)
{
    const struct copier_task *task = k->task;
    for (uint32_t i = 0; i < task->count; i++) {
        free(k->nodes[i].content);
    }
    task->ended(task->context, now_ms, k->cell,
                k->fanout.rc == LOCKD_OK ? NULL : k->fanout.why);
    free(k);
}

static bool proceed(struct fanout *f, uint64_t now_ms)
{
    struct copier *k = LIST_ELEMENT(f, struct copier, fanout);
    if (f->rc == LOCKD_E_UNKNOWN && now_ms < f->deadline_ms) {
        /* The connection was lost, so the write's outcome is unknown.  The next pass finds out by
         * reading the target cell's nodes again. */
        f->rc = LOCKD_OK;
        k->next = READ_COPIES;
    }
    if (k->next == READ_COPIES && ++k->passes > PASSES_MAX) {
        fanout_fail(f, LOCKD_E_CONFLICT, 0, "other clients keep changing it");
    }
    k->running = f->rc == LOCKD_OK ? k->next : DONE;
    switch (k->running) {
    case READ_COPIES:
        read_all(k, now_ms, k->target);
        f->backoff = 0;
        k->next = READ_ORIGINALS;
        break;
    case READ_ORIGINALS:
        read_all(k, now_ms, k->task->origin);
        k->next = WRITE;
        break;
    case WRITE:
        k->next = write_differences(k, now_ms);
        break;
    case TEST_ORIGINALS:
        test_originals(k, now_ms);
        k->next = DONE;
        break;
    case DONE:
        finish(k, now_ms);
        return false;
    }
    return true;
}

static const struct fanout_kind copier_kind = {.replied = on_replied, .proceed = proceed};

void acl_copier_begin(const struct copier_task *task, uint64_t now_ms, struct engine *target,
                      const char *cell)
{
    struct copier *k = calloc(1, sizeof *k + task->count * sizeof k->nodes[0]);
    if (k == NULL) {
        task->ended(task->context, now_ms, cell, "out of memory");
        return;
    }
    k->fanout = (struct fanout){.kind = &copier_kind, .deadline_ms = task->deadline_ms};
    k->task = task;
    k->target = target;
    k->next = READ_COPIES;
    JOIN(k->cell, cell);
    fanout_run(&k->fanout, now_ms);
}
