/* SPDX-License-Identifier: Apache-2.0
 *
 * name_fifo.c -- keeps a session's commands to one top-level name in order, across cells.
 *
 * A cell executes a session's commands in order.  But if a directory arrives between two
 * commands, the cell may refuse the first with `moved` and execute the second.  So each
 * top-level name with unfinished commands of a session has a *per-name FIFO*, which lists these
 * commands in order, whichever cell they are queued for:
 *
 *   - The first command of a FIFO is sent alone.
 *   - Once a cell has executed a command, the FIFO is *confirmed* for that connection, and
 *     further commands are pipelined. If the directory now freezes or leaves, the cell refuses
 *     all commands from some point on, which keeps their order.
 *   - A refusal ends the confirmation, and the commands are retried one at a time.
 *     late_copy.c deals with those that are still on a lost connection.
 *
 * An acquire that may wait leaves its FIFO when it is sent, since its reply may never arrive.  A
 * call that stalls may leave too (stall.c).
 *
 * The cells don't order a cross-cell transaction relative to the session's other commands.
 * Such a transaction is therefore in the FIFO of each of its top-level names, and is sent alone
 * when it is first in all of them.  It joins them atomically, so all FIFOs agree on the order
 * of their calls, and no two calls can deadlock.
 */
#include "libclient/group/internal.h"

#include "paxos/base/hash_table_malloc.h"

#include <stdlib.h>

enum { BUCKETS_FIRST = 16 };

/* The unfinished commands of one group session to one top-level name, in the order in which
 * they must execute. */
struct name_fifo {
    struct hash_link link;
    struct lockd_session *session;
    uint64_t hash; /* Hash of the top-level name and the session. */
    /* The reference count: how many struct name_fifo_entry point to this FIFO, whether or not they
     * are queued in `calls` at present. */
    size_t references;
    struct list calls; /* The queued commands (struct name_fifo_entry), oldest first. */
    /* The engine for the cell that is known to store the name, because it executed the most
     * recently answered command.  NULL if that cell is unknown. */
    struct engine *confirmed;
    /* Identifies the connection on which the engine `confirmed` received the answer to the last
     * command.  After a reconnect, `confirmed` is ignored. */
    uint64_t confirmed_link;
};

/* ---------------------------------------------------- the hash table of FIFOs */

static uint64_t hash_of_link(const void *context, const struct hash_link *link)
{
    (void)context;
    return HASH_ELEMENT(link, const struct name_fifo, link)->hash;
}

static bool is_same(const struct hash_link *link, const void *key)
{
    const struct name_fifo *fifo = HASH_ELEMENT(link, const struct name_fifo, link),
                           *wanted = key;
    return fifo->hash == wanted->hash && fifo->session == wanted->session;
}

static struct name_fifo key_of(struct lockd_session *session, uint64_t top_hash)
{
    return (struct name_fifo){.session = session,
                              .hash = group_mix(top_hash + (uintptr_t)session)};
}

static struct name_fifo *find(const struct hash_table *name_fifos, const struct name_fifo *key)
{
    struct hash_link *link = hash_table_find(name_fifos, key->hash, is_same, key);
    return link != NULL ? HASH_ELEMENT(link, struct name_fifo, link) : NULL;
}

/* Attaches the call to the FIFO for the top-level name (first path component) of `name`, but
 * doesn't queue it yet.  The FIFO keeps the session's commands to that name in order, and is
 * created if necessary.  Returns false if out of memory. */
static bool add_entry(struct call *c, struct bytes name)
{
    struct hash_table *name_fifos = &c->engine->group->name_fifos;
    const struct name_fifo key =
        key_of(program_session(c->session), group_hash(group_top_of(name)));
    struct name_fifo *fifo = find(name_fifos, &key);
    if (fifo == NULL) {
        const bool has_room =
            hash_table_reserve(name_fifos, BUCKETS_FIRST, hash_of_link, HASH_MALLOC);
        fifo = has_room ? malloc(sizeof *fifo) : NULL;
        if (fifo == NULL) {
            return false;
        }
        *fifo = key;
        list_init(&fifo->calls);
        hash_table_add(name_fifos, &fifo->link, fifo->hash);
    }
    for (uint32_t i = 0; i < c->fifo_entries_count; i++) {
        if (c->fifo_entries[i].fifo == fifo) {
            /* Two of the call's names have the same hash.  With two entries in one FIFO, the
             * call would wait for itself. */
            return true;
        }
    }
    struct name_fifo_entry *entry = &c->fifo_entries[c->fifo_entries_count++];
    *entry = (struct name_fifo_entry){.fifo = fifo, .call = c};
    list_init(&entry->at);
    fifo->references++;
    return true;
}

/* Attaches a cross-cell transaction to the FIFO of each top-level name that it uses, but doesn't
 * queue it yet.  Each FIFO keeps the session's commands to one name in order.  Returns false if out
 * of memory. */
static bool add_entries(struct call *c)
{
    struct bytes name;
    size_t count = 0;
    for (uint32_t at = 0; request_next_top(&c->request, &at, &name);) {
        count++;
    }
    assert(count > 1);
    c->fifo_entries = calloc(count, sizeof *c->fifo_entries);
    bool has_memory = c->fifo_entries != NULL;
    for (uint32_t at = 0; has_memory && request_next_top(&c->request, &at, &name);) {
        has_memory = add_entry(c, name);
    }
    return has_memory;
}

bool name_fifo_attach(struct call *c)
{
    const struct bytes name = route_name(c);
    if (name.size == 0 || !operation_is(c->request.method, OP_IS_COMMAND)) {
        return true;
    }
    if (request_needs_twophase(&c->request)) {
        return add_entries(c);
    }
    c->fifo_entries = &c->only_fifo_entry;
    return add_entry(c, name);
}

/* ----------------------------------------- deciding which command may be sent */

/* Returns the call at a list position of the FIFO, or NULL if `at` is the list's head. */
static struct call *call_at(const struct name_fifo *fifo, struct list *at)
{
    return at == &fifo->calls ? NULL : LIST_ELEMENT(at, struct name_fifo_entry, at)->call;
}

static struct call *first_of(const struct name_fifo *fifo)
{
    return call_at(fifo, fifo->calls.next);
}

/* Returns whether the call is queued in its FIFOs.  Testing the first FIFO is enough, because a
 * call joins and leaves all of them together. */
static bool is_in_fifos(const struct call *c)
{
    return c->fifo_entries_count > 0 && list_linked(&c->fifo_entries[0].at);
}

bool name_fifo_is_single(const struct call *c)
{
    return c->fifo_entries == &c->only_fifo_entry && is_in_fifos(c);
}

struct call *name_fifo_next(const struct call *c)
{
    const struct name_fifo *fifo = c->only_fifo_entry.fifo;
    struct call *next = name_fifo_is_single(c) ? call_at(fifo, c->only_fifo_entry.at.next) : NULL;
    return next != NULL && name_fifo_is_single(next) ? next : NULL;
}

bool name_fifo_has_later(const struct call *c)
{
    return name_fifo_is_single(c) &&
           call_at(c->only_fifo_entry.fifo, c->only_fifo_entry.at.next) != NULL;
}

/* Requeues a call that route_block() has paused, so that it can be sent.  Does nothing if `c` is
 * NULL or isn't paused in that way, or if its session is closing or has ended. */
static void wake(struct call *c)
{
    if (c != NULL && c->blocked && session_usable(program_session(c->session))) {
        group_enqueue(c, /* front= */ false);
    }
}

void name_fifo_wake(struct group *g, struct lockd_session *session, uint64_t top_hash)
{
    const struct name_fifo key = key_of(session, top_hash);
    const struct name_fifo *fifo = find(&g->name_fifos, &key);
    wake(fifo != NULL ? first_of(fifo) : NULL);
}

void name_fifo_leave(struct call *c)
{
    if (!is_in_fifos(c)) {
        return;
    }
    for (uint32_t i = 0; i < c->fifo_entries_count; i++) {
        struct name_fifo *fifo = c->fifo_entries[i].fifo;
        list_remove(&c->fifo_entries[i].at);
        if (list_empty(&fifo->calls)) {
            fifo->confirmed = NULL;
        }
        wake(first_of(fifo));
    }
}

void name_fifo_join(struct call *c)
{
    name_fifo_leave(c);
    c->stepped_aside = false;
    for (uint32_t i = 0; i < c->fifo_entries_count; i++) {
        list_push_back(&c->fifo_entries[i].fifo->calls, &c->fifo_entries[i].at);
    }
}

void name_fifo_detach(struct call *c)
{
    name_fifo_leave(c);
    for (uint32_t i = 0; i < c->fifo_entries_count; i++) {
        struct name_fifo *fifo = c->fifo_entries[i].fifo;
        if (--fifo->references == 0) {
            hash_table_remove(&c->engine->group->name_fifos, &fifo->link, fifo->hash);
            free(fifo);
        }
    }
    if (c->fifo_entries != &c->only_fifo_entry) {
        free(c->fifo_entries);
    }
    c->fifo_entries = NULL;
    c->fifo_entries_count = 0;
}

struct engine *name_fifo_engine(const struct call *c)
{
    const struct name_fifo *fifo = c->only_fifo_entry.fifo;
    struct engine *e = name_fifo_is_single(c) ? fifo->confirmed : NULL;
    const bool is_current =
        e != NULL && e->link.state == LINK_READY && e->link.number == fifo->confirmed_link;
    return is_current ? e : NULL;
}

/* Returns whether `c` may be sent without waiting for the reply to `before`, the previous command
 * to the same top-level name.  One condition is that `before` isn't a retransmission.  If it is,
 * the cell may have stored the error `moved` for an earlier attempt.  The cell would repeat that
 * error even if the name has since migrated back, and would then execute `c` ahead of `before`. */
static bool may_follow(const struct call *c, const struct call *before)
{
    return !c->waits && name_fifo_engine(c) == c->engine && name_fifo_is_single(before) &&
           before->state == CALL_SENT && before->engine == c->engine && !before->maybe_executed;
}

const struct call *name_fifo_blocker(const struct call *c)
{
    for (uint32_t i = 0; is_in_fifos(c) && i < c->fifo_entries_count; i++) {
        if (first_of(c->fifo_entries[i].fifo) != c) {
            return first_of(c->fifo_entries[i].fifo);
        }
    }
    return NULL;
}

bool name_fifo_is_first(const struct call *c)
{
    return is_in_fifos(c) && name_fifo_blocker(c) == NULL;
}

bool name_fifo_holds_up_other_names(const struct call *c)
{
    if (!name_fifo_is_first(c)) {
        return false;
    }
    const struct name_fifo *fifo = c->fifo_entries[0].fifo;
    for (struct list *at = fifo->calls.next; at != &fifo->calls; at = at->next) {
        if (!name_fifo_is_single(call_at(fifo, at))) {
            return true;
        }
    }
    return false;
}

bool name_fifo_admits(struct call *c)
{
    if (!name_fifo_is_single(c)) {
        return name_fifo_blocker(c) == NULL;
    }
    const struct name_fifo_entry *entry = &c->only_fifo_entry;
    const struct call *before = call_at(entry->fifo, entry->at.prev);
    if (before != NULL && !may_follow(c, before)) {
        return false;
    }
    /* If the previous command was routed to another cell and back, it now has a higher request
     * number than this one.  The cell could then refuse the previous command with `paused` and
     * still execute this one, out of order.  So call_acknowledge() retires this command's number,
     * and the command gets a new one. */
    if (before != NULL && !c->maybe_executed && c->request.request < before->request.request) {
        call_acknowledge(c);
    }
    if (c->waits) {
        name_fifo_leave(c);
    } else if (name_fifo_engine(c) == c->engine) {
        wake(call_at(entry->fifo, entry->at.next));
    }
    return true;
}

void name_fifo_answered(struct call *c, const struct wire_reply *reply)
{
    if (!is_in_fifos(c)) {
        return;
    }
    const bool confirms = name_fifo_is_single(c) && reply->has_position &&
                          reply->error != WIRE_MOVED && reply->error != WIRE_PAUSED &&
                          !c->maybe_executed;
    for (uint32_t i = 0; i < c->fifo_entries_count; i++) {
        c->fifo_entries[i].fifo->confirmed = confirms ? c->engine : NULL;
        c->fifo_entries[i].fifo->confirmed_link = c->engine->link.number;
    }
}

/* ------------------------------- new request numbers after the error `paused` */

/* Breaks a deadlock between two commands to one top-level name.  `first` was redirected to another
 * cell and back, which gave it a higher request number than the unanswered command `later`.  The
 * cell now makes `first` wait for `later`, while the client makes `later` wait for `first`.  This
 * function makes `later` time out at once.  If `later` is a background call, which has no deadline,
 * it is removed from its per-name queues instead. */
static void give_up_if_blocking(const struct call *first, struct call *later, uint64_t now_ms)
{
    if (!later->blocked || later->request.request >= first->request.request) {
        return;
    }
    if (later->answer != NULL) {
        later->deadline_ms = now_ms;
        call_set_timer(later);
    } else {
        for (uint32_t i = 0; i < later->fifo_entries_count; i++) {
            list_remove(&later->fifo_entries[i].at);
        }
        wake(later);
    }
}

/* Returns another command in the FIFO that the cell may already have received, or NULL.  Only
 * commands of the same per-cell session as `c` count. */
static struct call *other_in_flight(const struct name_fifo *fifo, const struct call *c)
{
    for (struct list *at = fifo->calls.next; at != &fifo->calls; at = at->next) {
        struct call *other = call_at(fifo, at);
        if (other->session == c->session && other != c && call_maybe_received(other)) {
            return other;
        }
    }
    return NULL;
}

bool name_fifo_has_in_flight(const struct call *c)
{
    for (uint32_t i = 0; is_in_fifos(c) && i < c->fifo_entries_count; i++) {
        if (other_in_flight(c->fifo_entries[i].fifo, c) != NULL) {
            return true;
        }
    }
    return false;
}

/* Gives up the request number of `c`, which a cell has refused with `paused`, so that the retry
 * gets a new number.  The cell refuses all later requests of the session until the client retries
 * `c` or gives up its number.  Giving it up therefore unblocks the commands to other names.  But
 * later commands to the same names could then overtake `c`.  So `c` keeps its number if one of
 * those is in flight, or if `c` may already have been executed. */
void name_fifo_renumber(struct call *c, uint64_t now_ms)
{
    const uint32_t count = is_in_fifos(c) ? c->fifo_entries_count : 0;
    bool keeps_number = c->maybe_executed;
    for (uint32_t i = 0; i < count; i++) {
        struct call *other = other_in_flight(c->fifo_entries[i].fifo, c);
        keeps_number = keeps_number || other != NULL;
        if (other != NULL && first_of(c->fifo_entries[i].fifo) == c) {
            give_up_if_blocking(c, other, now_ms);
        }
    }
    if (keeps_number) {
        return;
    }
    call_acknowledge(c);
    for (uint32_t i = 0; i < count; i++) {
        const struct name_fifo *fifo = c->fifo_entries[i].fifo;
        for (struct list *at = fifo->calls.next; at != &fifo->calls; at = at->next) {
            if (call_at(fifo, at)->session == c->session) {
                call_acknowledge(call_at(fifo, at));
            }
        }
    }
}
