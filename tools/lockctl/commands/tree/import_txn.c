/* SPDX-License-Identifier: Apache-2.0
 *
 * import_txn.c -- writes an import in one transaction.
 *
 * Deletions come first, so the names and the quota that they free are available to the writes.
 */
#include "tools/lockctl/client/acl_list.h"
#include "tools/lockctl/commands/tree/import_run.h"

#include <stdlib.h>
#include <string.h>

enum { TXN_BYTES_MAX = 384 * 1024 /* Bytes of content, which grows in JSON. */ };

struct at_once {
    struct lockd_op operations[TXN_MAX];
    size_t count, bytes;
    /* The nodes of the first operations.  The other operations own their names and contents. */
    struct surplus *deleted[TXN_MAX];
    struct import_counts counts;
};

/* -------------------------------------------------------------------- building */

static void add_creation(struct at_once *a, char *name)
{
    a->operations[a->count++] = (struct lockd_op){.size = sizeof(struct lockd_op),
                                                  .type = LOCKD_CREATE,
                                                  .name = name,
                                                  .kind = LOCKD_DIRECTORY};
}

/* Adds the creation of the directory `target` and its missing parents. */
static void add_target(const struct import_run *i, struct at_once *a)
{
    const char *name = i->target;
    size_t size = strcspn(name + strlen("/ls/"), "/") + strlen("/ls/");
    while (name[size] != 0 && a->count < TXN_MAX) {
        size += 1 + strcspn(name + size + 1, "/");
        char *path = batch_allocate(size + 1);
        memcpy(path, name, size);
        if (lockd_stat_node(i->ctl->client, path, /* options= */ NULL, (int)i->ctl->timeout_ms,
                            /* ret_answer= */ NULL) == LOCKD_E_NO_NODE) {
            add_creation(a, path);
        } else {
            free(path);
        }
    }
}

/* Adds the operation that an entry needs, if any.  Returns false if the entry doesn't fit into
 * a transaction, or can't be read. */
static bool add_operation(struct import_run *i, struct at_once *a, struct import_entry *entry,
                          void *content)
{
    size_t size = 0;
    if (entry->kind == LOCKD_FILE && !import_list_read(&i->list, entry, content, &size)) {
        return false;
    }
    if (entry->kind == LOCKD_DIRECTORY ? entry->exists
                                       : import_is_unchanged(i, entry, content, size)) {
        a->counts.unchanged += entry->kind == LOCKD_FILE;
        return true;
    }
    a->bytes += size;
    if (a->count == TXN_MAX || a->bytes > TXN_BYTES_MAX) {
        return false;
    }
    char *name = import_node_name(i, entry);
    if (entry->kind == LOCKD_DIRECTORY) {
        add_creation(a, name);
        a->counts.directories++;
        return true;
    }
    char *copy = batch_allocate(size + 1);
    memcpy(copy, content, size);
    a->operations[a->count++] = import_put_of(i, entry, name, copy, size);
    a->counts.written++;
    return true;
}

static bool add_deletions(struct import_run *i, struct at_once *a)
{
    LIST_FOR_EACH(s, &i->surplus, struct surplus, at) {
        if (s->state != SURPLUS_DUE) {
            continue;
        }
        if (a->count == TXN_MAX) {
            return false;
        }
        a->deleted[a->counts.deleted++] = s;
        a->operations[a->count++] = surplus_op(s);
    }
    return true;
}

static void free_txn(struct at_once *a)
{
    for (size_t n = a->counts.deleted; n < a->count; n++) {
        free((char *)a->operations[n].name);
        free((void *)a->operations[n].content);
    }
    free(a);
}

/* Returns NULL if the import doesn't fit into a transaction, or a file can't be read. */
static struct at_once *build_txn(struct import_run *i)
{
    struct at_once *a = batch_allocate(sizeof *a);
    void *content = batch_allocate(IMPORT_FILE_MAX + 1);
    const uint64_t failures = i->batch.failures;
    bool fits = add_deletions(i, a);
    if (i->found != LOCKD_OK) {
        add_target(i, a);
    }
    for (size_t n = 0; n < i->list.count && fits; n++) {
        fits = add_operation(i, a, &i->list.entries[n], content);
    }
    free(content);
    if (fits) {
        return a;
    }
    if (i->atomic && i->batch.failures == failures) {
        batch_refuse(&i->batch, i->target, EXIT_USAGE,
                     "too large to be written atomically: the limit is %d nodes and %d KiB",
                     TXN_MAX, TXN_BYTES_MAX / 1024);
    }
    free_txn(a);
    return NULL;
}

bool import_fits(struct import_run *i)
{
    struct at_once *a = build_txn(i);
    if (a == NULL) {
        return false;
    }
    free_txn(a);
    return true;
}

/* ------------------------------------------------------------------ committing */

/* Takes a refusal that concerns only a surplus node, which has vanished or become busy since it
 * was listed.  Returns whether the transaction should be repeated without that node. */
static bool leave_out(struct import_run *i, const struct at_once *a, enum lockd_rc rc,
                      const struct lockd_answer *answer)
{
    if (answer == NULL || strcmp(answer->refused_part, "then") != 0 ||
        answer->refused_place >= a->counts.deleted) {
        return false;
    }
    struct surplus *s = a->deleted[answer->refused_place];
    const bool is_gone = rc == LOCKD_E_NO_NODE || rc == LOCKD_E_STALE;
    const bool is_busy = rc == LOCKD_E_LOCKED || rc == LOCKD_E_NOT_EMPTY;
    if (!is_gone && (!is_busy || s->in_the_way || i->atomic)) {
        return false;
    }
    surplus_take(i, s, rc, answer);
    return true;
}

/* Returns false if the transaction should be built again. */
static bool commit(struct import_run *i, const struct at_once *a, enum import_outcome *ret_outcome)
{
    const struct lockd_txn txn = {
        .size = sizeof txn, .then = a->operations, .then_count = a->count};
    struct lockd_answer *answer = NULL;
    for (size_t n = a->counts.deleted; n < a->count; n++) {
        if (a->operations[n].type == LOCKD_PUT) {
            acl_warn_of_content(i->ctl, a->operations[n].name, a->operations[n].content,
                                a->operations[n].content_size);
        }
    }
    const enum lockd_rc rc = a->count == 0 ? LOCKD_OK
                                           : lockd_commit(i->ctl->client, i->session, &txn,
                                                          (int)i->ctl->timeout_ms, &answer);
    /* With LOCKD_E_INVALID, the cell is too old for transactions. */
    const bool impossible = rc == LOCKD_E_TOO_LARGE || rc == LOCKD_E_INVALID;
    bool decided = true;
    if (rc == LOCKD_OK) {
        for (size_t n = 0; n < a->counts.deleted; n++) {
            a->deleted[n]->state = SURPLUS_GONE;
        }
        i->counts = a->counts;
        i->done = i->list.count;
        *ret_outcome = IMPORT_WRITTEN;
    } else if (leave_out(i, a, rc, answer)) {
        decided = false;
    } else if (i->atomic || (i->deletes && !impossible)) {
        i->batch.code = report_refused(i->ctl, &txn, rc, answer);
        i->batch.failures++;
        *ret_outcome = IMPORT_REFUSED;
    } else {
        *ret_outcome = IMPORT_ONE_BY_ONE;
    }
    lockd_answer_free(answer);
    return decided;
}

enum import_outcome import_write_at_once(struct import_run *i)
{
    enum import_outcome outcome = IMPORT_REFUSED;
    /* Each repetition has fewer deletions. */
    for (bool decided = false; !decided;) {
        const uint64_t failures = i->batch.failures;
        struct at_once *a = build_txn(i);
        if (a == NULL) {
            return i->batch.failures > failures ? IMPORT_REFUSED : IMPORT_ONE_BY_ONE;
        }
        decided = commit(i, a, &outcome);
        free_txn(a);
    }
    return outcome;
}
