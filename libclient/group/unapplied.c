/* SPDX-License-Identifier: Apache-2.0
 *
 * unapplied.c -- read-your-writes for cross-cell transactions: tracks the client's committed
 * writes that their cells may not have applied yet.
 *
 * The coordinator answers a cross-cell transaction before the other participants apply it, and its
 * reply has none of those participants' revisions.  Two kinds of request could therefore overtake
 * the writes:
 *
 *   - A sequential read by this client. The read is made linearizable instead.
 *   - A later command of the session to another name in the same top-level directory, so that
 *     watches would see the session's writes out of order. The command waits.
 *
 * The precaution for reads also covers names that the transaction has only read or tested.
 * Otherwise the client could read an older state than the transaction has shown it.
 *
 * Both precautions apply until a *barrier* is answered: a linearizable read of a written name, or
 * of a directory above it.  The cell delays that read until it has applied the transaction, and the
 * reply raises the minimum revision that sequential reads request.
 *
 * A barrier starts only when a call needs it, so a series of transactions causes none.  A
 * cross-cell transaction never waits for a barrier, since that would add a third round trip to
 * each.
 *
 * As a result, if a message between masters is lost, a watch may see two of a session's cross-cell
 * transactions on unrelated names in the opposite order.  Another client's reservation of the
 * barrier's name also delays the barrier.  If the barrier stalls (stall.c), only pipelined commands
 * continue to wait for it, so a watch may also see another command before the transaction.
 */
#include "libclient/group/internal.h"

#include <stdlib.h>

enum {
    BUCKETS = 1024,
    /* The client keeps a record of committed cross-cell writes until a read confirms that their
     * cell has applied them.  Normally it sends that read only when a call depends on the writes.
     * If there are more than this many records, it also confirms the oldest one, so that it can
     * free that record. */
    IDLE_MAX = 1024,
    /* The most records of unapplied writes that the client keeps.  It reaches this limit only if
     * the reads that would confirm the writes keep failing. */
    RECORDS_MAX = 8 * 1024,
    /* The timeout of a barrier, the read that waits until a cell has applied committed writes.
     * After a timeout, the read is repeated only when a call needs it. */
    BARRIER_MS = 10000,
};

/* Tracks writes that cross-cell transactions have committed, but that the cell storing them may not
 * have applied yet.  There is one record for each session and top-level name. */
struct unapplied_record {
    struct hash_link link;
    struct list at; /* Link in the list `idle`, while `barrier` is NULL. */
    struct group *group;
    uint64_t top_hash;
    /* The session that made the writes.  Its later commands must wait until the writes are applied.
     * NULL if the transaction only read the names, if it had no session, or if the session has been
     * freed. */
    struct lockd_session *session;
    /* The pending read that waits until the cell has applied the writes, or NULL. */
    struct call *barrier;
    /* Another write was recorded after the read in `barrier` started.  The reply to that read won't
     * prove that the newer write has been applied. */
    bool has_newer;
    bool stalled; /* The read in `barrier` waits for a reservation whose decision is overdue. */
    size_t size;
    char name[]; /* The deepest common ancestor of the written names; `size` bytes long. */
};

struct key {
    uint64_t top_hash;
    const struct lockd_session *session;
};

/* -------------------------------------------- the records of unapplied writes */

static struct unapplied_record *record_of(struct hash_link *link)
{
    return link == NULL ? NULL : HASH_ELEMENT(link, struct unapplied_record, link);
}

static bool has_key(const struct hash_link *link, const void *key)
{
    const struct unapplied_record *r = HASH_ELEMENT(link, const struct unapplied_record, link);
    const struct key *wanted = key;
    return r->top_hash == wanted->top_hash && r->session == wanted->session;
}

static struct lockd_session *group_session_of(const struct call *c)
{
    return c->session == NULL ? NULL : program_session(c->session);
}

static struct key key_of(const struct lockd_session *session, struct bytes name)
{
    return (struct key){.top_hash = group_hash(group_top_of(name)), .session = session};
}

static struct unapplied_record *find(const struct group *g, struct key key)
{
    return record_of(hash_table_find(&g->unapplied.records, key.top_hash, has_key, &key));
}

/* Records that the session has committed a write to `name`, which the cell may not have applied
 * yet.  Returns false if there are too many records, or if out of memory. */
static bool add(struct group *g, struct lockd_session *session, struct bytes name)
{
    struct hash_table *records = &g->unapplied.records;
    if (records->buckets == 0) {
        records->first = calloc(BUCKETS, sizeof *records->first);
        records->buckets = records->first != NULL ? BUCKETS : 0;
    }
    struct unapplied_record *r = records->buckets > 0 && records->count < RECORDS_MAX
                                     ? calloc(1, sizeof *r + name.size)
                                     : NULL;
    if (r == NULL) {
        return false;
    }
    r->group = g;
    r->top_hash = key_of(session, name).top_hash;
    r->session = session;
    r->size = name.size;
    memcpy(r->name, name.chars, name.size);
    list_push_back(&g->unapplied.idle, &r->at);
    hash_table_add(records, &r->link, r->top_hash);
    return true;
}

/* Makes a record also cover a write to `name`, by shortening the record's name to the common
 * ancestor of both. */
static void widen(struct unapplied_record *r, struct bytes name)
{
    struct bytes own = route_path_of((struct bytes){.chars = r->name, .size = r->size});
    struct bytes other = route_path_of(name);
    while (own.size > 0) {
        const struct bytes component = group_cut(&own, '/');
        if (!bytes_equal(component, group_cut(&other, '/'))) {
            break;
        }
        r->size = (size_t)((const char *)component.data - r->name) + component.size;
    }
    r->has_newer = r->barrier != NULL;
}

/* -------------------------------------------------------------- barrier reads */

static void on_barrier_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    struct unapplied_record *r = c->barrier_for;
    struct group *g = r->group;
    struct lockd_session *session = r->session;
    const uint64_t top_hash = r->top_hash;
    (void)now_ms;
    r->barrier = NULL;
    r->stalled = false;
    if (rc == LOCKD_OK && !r->has_newer) {
        hash_table_remove(&g->unapplied.records, &r->link, top_hash);
        free(r);
    } else {
        list_push_back(&g->unapplied.idle, &r->at);
    }
    if (session != NULL) {
        name_fifo_wake(g, session, top_hash);
    }
}

/* Handles an error reply to a barrier: a read that the cell answers only after it has applied the
 * client's committed writes.  An error such as "no such node" or "denied" proves that the writes
 * are applied, just as a successful reply does.  The read is retried only if the cell is
 * overloaded. */
static void on_barrier_failed(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                              const struct wire_reply *reply)
{
    (void)reply;
    if (rc == LOCKD_E_OVERLOADED) {
        call_retry(c, now_ms);
    } else {
        call_end(c, now_ms, LOCKD_OK);
    }
}

static const struct call_kind barrier_kind = {.failed = on_barrier_failed,
                                              .ended = on_barrier_ended};

/* Starts a linearizable stat of the record's name, which the cell answers only after it has applied
 * the recorded writes.  Does nothing if such a stat is already pending. */
static void begin_barrier(struct unapplied_record *r, uint64_t now_ms)
{
    if (r->barrier != NULL || r->group->entry_engine->closed) {
        return;
    }
    struct wire_request request = request_for(OP_NODE_STAT, /* name= */ NULL);
    request.name = (struct bytes){.chars = r->name, .size = r->size};
    r->barrier = call_new(r->group->entry_engine, &barrier_kind, /* session= */ NULL, &request,
                          /* answer= */ NULL);
    if (r->barrier != NULL) {
        r->barrier->barrier_for = r;
        r->has_newer = false;
        list_remove(&r->at);
        call_begin(r->barrier, now_ms + BARRIER_MS);
    }
}

void unapplied_on_stall(const struct call *c)
{
    if (c->kind == &barrier_kind) {
        struct unapplied_record *r = c->barrier_for;
        r->stalled = true;
        name_fifo_wake(r->group, r->session, r->top_hash);
    }
}

/* --------------------------------- recording writes, and delaying later calls */

/* Returns the name of the node that an operation writes.  If the cell appends a sequence number to
 * the name, the request has only a prefix of it.  In that case, returns the name of the parent
 * directory. */
static struct bytes written_name(const struct wire_request *operation)
{
    struct bytes name = operation->name;
    if (operation->sequential) {
        const char *top = (const char *)group_top_of(name).data;
        size_t size = name.size;
        while (name.chars + size > top && name.chars[size - 1] != '/') {
            size--;
        }
        name.size = name.chars + size > top ? size - 1 : name.size;
    }
    return name;
}

/* Records that a committed cross-cell transaction has touched `name`, and that the name's cell may
 * not have applied the transaction yet.  Does nothing if `name` is under the top-level name by
 * which the transaction was routed.  That name's cell was the coordinator, and has already applied
 * its operations.  `session` is the group session whose later commands must wait until the
 * transaction is applied, or NULL if no commands must wait. */
static void note(const struct call *c, uint64_t now_ms, struct lockd_session *session,
                 struct bytes name)
{
    struct group *g = c->engine->group;
    const struct bytes top = group_top_of(name);
    if (top.size == 0 || bytes_equal(top, group_top_of(route_name(c)))) {
        return;
    }
    struct unapplied_record *r = find(g, key_of(session, name));
    if (r != NULL) {
        widen(r, name);
    } else if (!add(g, session, name)) {
        g->unapplied.is_incomplete = true;
    }
    const struct list *idle = &g->unapplied.idle;
    if (g->unapplied.records.count > IDLE_MAX && !list_empty(idle)) {
        begin_barrier(LIST_ELEMENT(idle->next, struct unapplied_record, at), now_ms);
    }
}

void unapplied_note(const struct call *c, uint64_t now_ms,
                    const struct wire_request *operations, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        note(c, now_ms, operations[i].method == OP_NODE_GET ? NULL : group_session_of(c),
             written_name(&operations[i]));
    }
    for (uint32_t i = 0; i < c->request.txn.conditions_count; i++) {
        note(c, now_ms, /* session= */ NULL, c->request.txn.conditions[i].path);
    }
}

/* Starts a barrier for every recorded cross-cell write.  A barrier is a read that the cell answers
 * only after it has applied the write.  A read of the root directory needs all these barriers,
 * because it reflects all top-level names.  Returns whether any writes are recorded. */
static bool begin_all_barriers(struct group *g, uint64_t now_ms)
{
    struct hash_walk walk = {.table = &g->unapplied.records};
    for (struct unapplied_record *r; (r = record_of(hash_table_next(&walk))) != NULL;) {
        begin_barrier(r, now_ms);
    }
    return g->unapplied.records.count > 0;
}

/* Returns whether any cross-cell writes under this top-level name may still be unapplied.  If so,
 * starts "barriers" for them: reads that the name's cell answers only after it has applied the
 * writes. */
static bool begin_barriers_of_top(struct group *g, uint64_t now_ms, uint64_t top_hash)
{
    bool has_records = false;
    for (struct hash_link *link = hash_table_bucket(&g->unapplied.records, top_hash);
         link != NULL; link = link->next) {
        if (record_of(link)->top_hash == top_hash) {
            has_records = true;
            begin_barrier(record_of(link), now_ms);
        }
    }
    return has_records;
}

bool unapplied_concerns_read(const struct call *c, uint64_t now_ms)
{
    struct group *g = c->engine->group;
    if (g->unapplied.records.count == 0 || g->unapplied.is_incomplete) {
        return g->unapplied.is_incomplete;
    }
    const struct bytes top = group_top_of(c->request.name);
    return top.size == 0 ? begin_all_barriers(g, now_ms)
                         : begin_barriers_of_top(g, now_ms, group_hash(top));
}

bool unapplied_delays(struct call *c, uint64_t now_ms)
{
    const struct group *g = c->engine->group;
    struct unapplied_record *r =
        g->unapplied.records.count > 0 && name_fifo_is_single(c) && !c->maybe_executed
            ? find(g, key_of(group_session_of(c), route_name(c)))
            : NULL;
    if (r == NULL || (r->stalled && call_is_independent(c))) {
        return false;
    }
    begin_barrier(r, now_ms);
    if (r->barrier != NULL) {
        route_block(c);
    } else {
        call_retry(c, now_ms);
    }
    if (c->answer != NULL && !r->stalled) {
        JOIN(c->answer->detail, "the cell ", c->engine->cell,
             " hasn't confirmed that it has applied this session's previous transaction, so the "
             "request was not executed");
    } else if (c->answer != NULL) {
        JOIN(c->answer->detail, "the cell ", c->engine->cell,
             " has reserved names near the writes of this session's previous transaction, so "
             "the request was not executed; `lockctl status` there shows which cell it is "
             "waiting for");
        c->answer->public.epoch = c->engine->link.epoch;
    }
    return true;
}

void unapplied_disown(struct group *g, const struct lockd_session *session)
{
    struct hash_walk walk = {.table = &g->unapplied.records};
    for (struct unapplied_record *r; (r = record_of(hash_table_next(&walk))) != NULL;) {
        r->session = r->session == session ? NULL : r->session;
    }
}

void unapplied_free(struct group *g)
{
    struct hash_walk walk = {.table = &g->unapplied.records};
    for (struct unapplied_record *r; (r = record_of(hash_table_next(&walk))) != NULL;) {
        assert(r->barrier == NULL);
        free(r);
    }
    free(g->unapplied.records.first);
}
