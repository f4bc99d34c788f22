/* SPDX-License-Identifier: Apache-2.0
 *
 * deletion.c -- see deletion.h.
 */
#include "libclient/engine/deletion.h"

#include "libclient/group/internal.h"
#include "paxos/base/hash_table_malloc.h"

#include <stdlib.h>

enum {
    BUCKETS_FIRST = 8,
    CANCEL_AGAIN_MS = 100, /* The delay if there was no memory for a cancellation. */
};

#define NO_SUCH_INSTANCE WIRE_NUMBER_MAX

struct lock_name {
    struct hash_link link; /* In session->lock_names. */
    struct lockd_session *session;
    uint64_t hash;
    struct list locks;    /* The name's locks that are requested, held or being released. */
    struct list deferred; /* IDLE calls, in the order of their submission. */
    size_t deletes;       /* How many deletes of the name the cell may still execute. */
    size_t size;
    uint8_t path[]; /* Without "/ls/<cell>/", which has several spellings. */
};

struct deletion {
    bool may_end_locks;
    bool decided;   /* The log has the call's outcome, and the client has received it. */
    bool succeeded; /* For a transaction that was executed: its conditions held. */
    bool cancelled; /* The cancellation has ended. */
    /* The deleted name of each operation; NULL if the operation isn't a delete, or if the cell
     * must refuse it. */
    struct lock_name *names[];
};

#define FOR_EACH_LOCK(lock, name)                                                              \
    for (struct lockd_lock *lock = lock_after((name), &(name)->locks); (lock) != NULL;         \
         (lock) = lock_after((name), &(lock)->name_at))

static struct lockd_lock *lock_after(const struct lock_name *name, const struct list *at)
{
    return at->next == &name->locks ? NULL : LIST_ELEMENT(at->next, struct lockd_lock, name_at);
}

/* -------------------------------------------------------------------- names */

static uint64_t hash_of_link(const void *context, const struct hash_link *link)
{
    (void)context;
    return HASH_ELEMENT(link, const struct lock_name, link)->hash;
}

static bool has_path(const struct hash_link *link, const void *path)
{
    const struct lock_name *name = HASH_ELEMENT(link, const struct lock_name, link);
    return bytes_equal(bytes_of(name->path, name->size), *(const struct bytes *)path);
}

/* Returns the session's entry for a name, and creates it if necessary.  Returns NULL if out of
 * memory. */
static struct lock_name *name_for(struct lockd_session *s, struct bytes text)
{
    const struct bytes path = route_path_of(text);
    const uint64_t hash = group_hash(path);
    struct hash_link *link = hash_table_find(&s->lock_names, hash, has_path, &path);
    if (link != NULL) {
        return HASH_ELEMENT(link, struct lock_name, link);
    }
    if (!hash_table_reserve(&s->lock_names, BUCKETS_FIRST, hash_of_link, HASH_MALLOC)) {
        return NULL;
    }
    struct lock_name *name = malloc(sizeof *name + path.size);
    if (name != NULL) {
        *name = (struct lock_name){.session = s, .hash = hash, .size = path.size};
        if (path.size > 0) {
            memcpy(name->path, path.data, path.size);
        }
        list_init(&name->locks);
        list_init(&name->deferred);
        hash_table_add(&s->lock_names, &name->link, hash);
    }
    return name;
}

static void free_if_unused(struct lock_name *name)
{
    if (name->deletes == 0 && list_empty(&name->locks)) {
        hash_table_remove(&name->session->lock_names, &name->link, name->hash);
        free(name);
    }
}

/* -------------------------------------------------------------------- locks */

static bool is_wanted(const struct lockd_lock *lock)
{
    return lock->state != LOCK_RELEASING && !lock->deleted;
}

bool deletions_add_lock(struct lockd_lock *lock)
{
    const struct bytes text = {.chars = lock->name, .size = strlen(lock->name)};
    struct lock_name *name = name_for(lock->session, text);
    if (name == NULL) {
        return false;
    }
    /* An owner that queues behind itself is really a thread with several tasks, such as an
     * event loop.  The first task may delete the node while the second holds the lock. */
    FOR_EACH_LOCK(other, name)
    {
        lock->owner_unclear |=
            other->owner == lock->owner && is_wanted(other) && !other->delete_pending;
    }
    lock->lock_name = name;
    list_push_back(&name->locks, &lock->name_at);
    return true;
}

void deletions_remove_lock(struct lockd_lock *lock)
{
    if (lock->lock_name != NULL) {
        list_remove(&lock->name_at);
        free_if_unused(lock->lock_name);
        lock->lock_name = NULL;
    }
}

void deletions_begin_or_defer(const struct lockd_lock *lock, struct call *c,
                              uint64_t deadline_ms)
{
    if (lock->lock_name->deletes == 0) {
        call_begin(c, deadline_ms);
        return;
    }
    list_push_back(&lock->lock_name->deferred, &c->at);
    c->deadline_ms = deadline_ms;
    call_set_timer(c);
}

bool deletions_join_group(struct lockd_session *s, struct lockd_session *cs)
{
    bool has_memory = true;
    struct hash_walk walk = {.table = &s->lock_names};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        const struct list *calls = &HASH_ELEMENT(link, struct lock_name, link)->deferred;
        for (struct list *at = calls->next; at != calls; at = at->next) {
            cs->outstanding--;
            s->outstanding++;
            has_memory = has_memory && group_prepare(LIST_ELEMENT(at, struct call, at));
        }
    }
    return has_memory;
}

/* ----------------------------------------------------------- a delete begins */

/* Returns the operations of a call.  A plain write is its own only operation.  The two lists of
 * a transaction are adjacent in memory. */
static struct wire_request *operations_of(struct call *c, uint32_t *ret_count)
{
    const bool is_txn = c->request.method == OP_NODE_TXN;
    *ret_count = is_txn ? c->request.txn.then_count + c->request.txn.otherwise_count : 1;
    return is_txn ? (struct wire_request *)c->request.txn.then : &c->request;
}

/* Whether the delete `op` may end the lock: it comes from the lock's owner, or its guard names
 * the lock.  Holders of a shared lock all have the same token, so a guard identifies none of
 * them. */
static bool may_end(const struct call *c, const struct wire_request *op,
                    const struct lockd_lock *lock)
{
    const struct lock_name *name = lock->lock_name;
    const uint64_t owner = op->handle != 0 ? op->handle : c->engine->entry_engine->caller;
    const bool is_named =
        lock->mode != LEASE_SHARED && op->guard.token == lock->token &&
        bytes_equal(route_path_of(op->guard.path), bytes_of(name->path, name->size));
    return is_named || (lock->owner == owner && !lock->owner_unclear);
}

/* Whether the delete `op` could end a claim of a different owner in its session.  Waiting
 * acquires are safe only behind an exclusive lock that stays until the delete is executed. */
static bool endangers_others(const struct call *c, const struct wire_request *op,
                             const struct lock_name *name)
{
    bool has_acquires = false, blocks_acquires = false;
    FOR_EACH_LOCK(lock, name)
    {
        if (lock->state == LOCK_ACQUIRING) {
            has_acquires = true;
        } else if (is_wanted(lock)) {
            if (!may_end(c, op, lock)) {
                return true;
            }
            blocks_acquires |= lock->mode == LEASE_EXCLUSIVE && !lock->delete_pending;
        }
    }
    return has_acquires && !blocks_acquires;
}

/* Makes the name's locks count as not held while the delete is pending.  That includes a lock
 * that is being released, because it is held again if the release fails. */
static void suspend_locks(struct deletion *d, const struct lock_name *name)
{
    FOR_EACH_LOCK(lock, name)
    {
        if (lock->state == LOCK_ACQUIRING) {
            lock->evicted = true;
        } else {
            lock->delete_pending = d->may_end_locks = true;
            list_remove(&lock->held_at);
        }
    }
}

static void drop_name(struct deletion *d, uint32_t index)
{
    if (d->names[index] != NULL) {
        d->names[index]->deletes--;
        free_if_unused(d->names[index]);
        d->names[index] = NULL;
    }
}

/* Creates the deletion for a call's operations.  Returns NULL if out of memory. */
static struct deletion *deletion_new(struct lockd_session *s,
                                     const struct wire_request *operations, uint32_t count)
{
    struct deletion *d = calloc(1, sizeof *d + count * sizeof(struct lock_name *));
    for (uint32_t i = 0; d != NULL && i < count; i++) {
        if (operations[i].method != OP_NODE_DELETE) {
            continue;
        }
        d->names[i] = name_for(s, operations[i].name);
        if (d->names[i] == NULL) {
            while (i > 0) {
                drop_name(d, --i);
            }
            free(d);
            return NULL;
        }
        d->names[i]->deletes++;
    }
    return d;
}

bool deletion_prepare(struct call *c)
{
    uint32_t count, first = 0;
    struct wire_request *operations = operations_of(c, &count);
    while (first < count && operations[first].method != OP_NODE_DELETE) {
        first++;
    }
    if (first == count) {
        return true;
    }
    struct deletion *d = deletion_new(c->session, operations, count);
    if (d == NULL) {
        return false;
    }
    for (uint32_t i = first; i < count; i++) {
        if (d->names[i] != NULL && endangers_others(c, &operations[i], d->names[i])) {
            operations[i].if_instance = NO_SUCH_INSTANCE;
            drop_name(d, i);
        }
    }
    for (uint32_t i = first; i < count; i++) {
        if (d->names[i] != NULL) {
            suspend_locks(d, d->names[i]);
        }
    }
    c->deletion = d;
    return true;
}

bool deletion_may_end_locks(const struct call *c)
{
    return c->deletion != NULL && c->deletion->may_end_locks;
}

/* ------------------------------------------------------------- a delete ends */

static bool is_refused_for_lock(struct call *c, const struct wire_reply *reply)
{
    uint32_t count;
    const struct wire_request *operations = operations_of(c, &count);
    const bool is_else =
        bytes_equal(reply->refused_part,
                    bytes_of("else", strlen("else")));
    const uint64_t index = reply->refused_place + (is_else ? c->request.txn.then_count : 0);
    return reply->error == WIRE_STALE_HANDLE && index < count &&
           operations[index].method == OP_NODE_DELETE && c->deletion->names[index] == NULL;
}

bool deletion_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    static const char why[] = "another thread or task of this session holds or awaits its lock";
    c->deletion->decided = reply->has_position;
    c->deletion->succeeded = reply->succeeded;
    if (!is_refused_for_lock(c, reply)) {
        return false;
    }
    struct wire_reply locked = *reply;
    locked.error = WIRE_LOCKED;
    locked.message = (struct bytes){.chars = why, .size = sizeof why - 1};
    call_fail(c, now_ms, LOCKD_E_LOCKED, &locked);
    return true;
}

/* Restores the name's locks and begins its deferred calls, once its last delete has ended.
 * `deletes` is still 1 here, which keeps `name` from being freed. */
static void resume(struct lock_name *name, uint64_t now_ms)
{
    const enum lockd_rc rc = session_check_usable(name->session);
    FOR_EACH_LOCK(lock, name)
    {
        if (lock->delete_pending && rc == LOCKD_OK) {
            lock_after_deletes(lock);
        }
    }
    while (!list_empty(&name->deferred)) {
        struct call *c = LIST_ELEMENT(name->deferred.next, struct call, at);
        list_remove(&c->at);
        if (rc == LOCKD_OK) {
            call_begin(c, c->deadline_ms);
        } else {
            call_end(c, now_ms, rc);
        }
    }
}

static void mark_deleted(const struct lock_name *name, bool certain)
{
    FOR_EACH_LOCK(lock, name)
    {
        lock->deleted |= lock->delete_pending;
        lock->may_remain |= lock->delete_pending && !certain;
    }
}

static void on_cancel_ended(struct call *cancel, uint64_t now_ms, enum lockd_rc rc)
{
    struct call *c = cancel->partner;
    (void)rc;
    if (c != NULL) {
        c->partner = cancel->partner = NULL;
        c->deletion->cancelled = true;
        call_end(c, now_ms, LOCKD_E_UNKNOWN);
    }
}

static void on_cancel_due(struct call *c, uint64_t now_ms)
{
    call_end(c, now_ms, LOCKD_E_UNKNOWN);
}

static const struct call_kind delete_lingering = {.timed_out = on_cancel_due};
static const struct call_kind delete_cancelling = {
    .overtakes = true, .must_arrive = true, .ended = on_cancel_ended};

/* Asks the cell to cancel a delete whose outcome is unknown.  The delete isn't sent again.  Its
 * call stays only to keep its request number from being acknowledged, which would make the
 * outcome of the cancellation unknown. */
static void cancel(struct call *c, uint64_t now_ms)
{
    struct wire_request request = request_for(OP_LOCK_CANCEL, /* name= */ NULL);
    request.cancel = c->request.request;
    c->kind = &delete_lingering;
    c->maybe_executed = true;
    if (c->fifo_entries != NULL) {
        name_fifo_detach(c);
    }
    c->partner = call_new(c->engine, &delete_cancelling, c->session, &request, NULL);
    c->deadline_ms = c->partner != NULL ? TIMER_NEVER : now_ms + CANCEL_AGAIN_MS;
    call_pause_until(c, TIMER_NEVER);
    if (c->partner != NULL) {
        c->partner->partner = c;
        call_begin(c->partner, TIMER_NEVER);
    }
}

bool deletion_lingers(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    struct deletion *d = c->deletion;
    uint32_t count;
    (void)operations_of(c, &count);
    /* A refusal that isn't from the log says nothing about earlier attempts. */
    const bool is_open = !d->decided && (rc == LOCKD_E_UNKNOWN || c->maybe_executed);
    bool has_names = false;
    for (uint32_t i = 0; i < count; i++) {
        const bool is_chosen =
            c->request.method != OP_NODE_TXN || d->succeeded == (i < c->request.txn.then_count);
        if (d->names[i] != NULL &&
            (is_open || rc == LOCKD_E_UNKNOWN || (rc == LOCKD_OK && is_chosen))) {
            mark_deleted(d->names[i], /* certain= */ rc == LOCKD_OK);
        }
        has_names |= d->names[i] != NULL;
    }
    if (is_open && has_names && !d->cancelled && c->request.request != 0 &&
        session_usable(c->session) && session_usable(program_session(c->session))) {
        call_report(c, rc);
        cancel(c, now_ms);
        return true;
    }
    call_detach(c);
    call_acknowledge(c); /* The deferred calls carry the acknowledgement. */
    for (uint32_t i = 0; i < count; i++) {
        if (d->names[i] != NULL && d->names[i]->deletes == 1) {
            resume(d->names[i], now_ms);
        }
        drop_name(d, i);
    }
    free(d);
    c->deletion = NULL;
    return false;
}
