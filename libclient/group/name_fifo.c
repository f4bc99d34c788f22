/* SPDX-License-Identifier: Apache-2.0
 *
 * lane.c -- the order of a session's commands to one top-level name.
 *
 * A cell executes a session's commands in their order, but may refuse the first with `moved`
 * and execute the second, if the directory arrives in between.  So each name that has
 * unfinished commands has a lane, which lists them in order, whatever cell they are at:
 *
 *   - The first command of a lane is sent alone.
 *   - Once a cell has executed one, the lane is *confirmed* for that connection.  Further
 *     commands are pipelined.  If the directory freezes or leaves now, the cell refuses all
 *     from some point on.
 *   - A refusal ends the confirmation.  The commands come again one by one.
 *
 * An acquire that may wait leaves its lane when it is sent, since its reply may never come.
 *
 * A transaction with several top-level names keeps no order at the cells.  It is in the lane of
 * each, and is sent alone when it is the first of all.  It joins them at once, so all lanes
 * have their calls in the same order, and no two calls wait for each other.
 */
#include "libclient/group/internal.h"

#include <stdlib.h>

enum { BUCKETS_FIRST = 16 };

struct name_fifo {
    struct hash_link link;
    struct lockd_session *session;
    uint64_t hash;            /* Of the name and the whole. */
    size_t references;        /* Places that point at it, also those that have left `calls`. */
    struct list calls;        /* Of struct name_fifo_entry. */
    struct engine *confirmed; /* NULL: it isn't. */
    uint64_t confirmed_link;
};

/* --------------------------------------------------------------------- table */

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

/* False: there is no table, and no memory for one. */
static bool reserve(struct hash_table *name_fifos)
{
    if (!hash_table_full(name_fifos)) {
        return true;
    }
    const size_t count =
        name_fifos->buckets == 0 ? (size_t)BUCKETS_FIRST : 2 * name_fifos->buckets;
    struct hash_link **first = calloc(count, sizeof *first);
    if (first == NULL) {
        return name_fifos->buckets > 0; /* The chains get longer instead. */
    }
    free(hash_table_rehash(name_fifos, first, count, hash_of_link, /* context= */ NULL));
    return true;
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

/* False: out of memory. */
static bool add_entry(struct call *c, struct wire_text name)
{
    struct hash_table *name_fifos = &c->engine->group->name_fifos;
    const struct name_fifo key =
        key_of(program_session(c->session), group_hash(group_top_of(name)));
    struct name_fifo *fifo = find(name_fifos, &key);
    if (fifo == NULL) {
        fifo = reserve(name_fifos) ? malloc(sizeof *fifo) : NULL;
        if (fifo == NULL) {
            return false;
        }
        *fifo = key;
        list_init(&fifo->calls);
        hash_table_add(name_fifos, &fifo->link, fifo->hash);
    }
    for (uint32_t i = 0; i < c->fifo_entries_count; i++) {
        if (c->fifo_entries[i].fifo == fifo) {
            return true; /* Two names have one hash, and the call would wait for itself. */
        }
    }
    struct name_fifo_entry *entry = &c->fifo_entries[c->fifo_entries_count++];
    *entry = (struct name_fifo_entry){.fifo = fifo, .call = c};
    list_init(&entry->at);
    fifo->references++;
    return true;
}

static bool add_entries(struct call *c)
{
    struct wire_text name;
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
    const struct wire_text name = route_name(c);
    if (name.size == 0 || !operation_is(c->request.method, OP_IS_COMMAND)) {
        return true;
    }
    if (request_needs_twophase(&c->request)) {
        return add_entries(c);
    }
    c->fifo_entries = &c->only_fifo_entry;
    return add_entry(c, name);
}

/* --------------------------------------------------------------------- order */

/* NULL: `at` is the lane's head. */
static struct call *call_at(const struct name_fifo *fifo, struct list *at)
{
    return at == &fifo->calls ? NULL : LIST_ELEMENT(at, struct name_fifo_entry, at)->call;
}

static struct call *first_of(const struct name_fifo *fifo)
{
    return call_at(fifo, fifo->calls.next);
}

/* A call is in all of its lanes or in none. */
static bool is_in_fifos(const struct call *c)
{
    return c->fifo_entries_count > 0 && list_linked(&c->fifo_entries[0].at);
}

bool name_fifo_is_single(const struct call *c)
{
    return c->fifo_entries == &c->only_fifo_entry && is_in_fifos(c);
}

bool name_fifo_has_later(const struct call *c)
{
    return name_fifo_is_single(c) &&
           call_at(c->only_fifo_entry.fifo, c->only_fifo_entry.at.next) != NULL;
}

/* Takes NULL. */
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

static void leave(struct call *c)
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
    leave(c);
    for (uint32_t i = 0; i < c->fifo_entries_count; i++) {
        list_push_back(&c->fifo_entries[i].fifo->calls, &c->fifo_entries[i].at);
    }
}

void name_fifo_detach(struct call *c)
{
    leave(c);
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

/* A repeated request may get a `moved` that the cell has stored long ago, while the name is
 * back.  So nothing is pipelined behind one. */
static bool may_follow(const struct call *c, const struct call *before)
{
    return !c->waits && name_fifo_engine(c) == c->engine && name_fifo_is_single(before) &&
           before->state == CALL_SENT && before->engine == c->engine && !before->maybe_executed;
}

static bool is_first_of_all(const struct call *c)
{
    for (uint32_t i = 0; i < c->fifo_entries_count; i++) {
        if (first_of(c->fifo_entries[i].fifo) != c) {
            return false;
        }
    }
    return true;
}

bool name_fifo_admits(struct call *c)
{
    if (!name_fifo_is_single(c)) {
        return !is_in_fifos(c) || is_first_of_all(c);
    }
    const struct name_fifo_entry *entry = &c->only_fifo_entry;
    const struct call *before = call_at(entry->fifo, entry->at.prev);
    if (before != NULL && !may_follow(c, before)) {
        return false;
    }
    /* An earlier command may have a new number, because it was routed elsewhere and back.  The
     * cell could pause that one and execute this one. */
    if (before != NULL && !c->maybe_executed && c->request.request < before->request.request) {
        call_acknowledge(c);
    }
    if (c->waits) {
        leave(c);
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

/* ------------------------------------------------------------------- `paused` */

/* The first command has left the cell and come back, with a new number.  If `later` is still
 * unanswered under its old one, each would wait for the other.  So `later` is given up as if it
 * had timed out.  What goes on in the background loses its place. */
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

/* Whether the cell may have received another call of the lane in the same part. */
static bool has_other_in_flight(const struct name_fifo *fifo, const struct call *c,
                                uint64_t now_ms)
{
    for (struct list *at = fifo->calls.next; at != &fifo->calls; at = at->next) {
        struct call *other = call_at(fifo, at);
        if (other->session == c->session && other != c && call_maybe_received(other)) {
            if (first_of(fifo) == c) {
                give_up_if_blocking(c, other, now_ms);
            }
            return true;
        }
    }
    return false;
}

/* The cell pauses all later requests of the session until the paused one comes again or is
 * acknowledged.  Acknowledging it lets commands to other names pass.  But it also lets those of
 * its lanes pass, so none of them may be on its way. */
void name_fifo_renumber(struct call *c, uint64_t now_ms)
{
    const uint32_t count = is_in_fifos(c) ? c->fifo_entries_count : 0;
    bool keeps_number = c->maybe_executed;
    for (uint32_t i = 0; i < count; i++) {
        keeps_number = has_other_in_flight(c->fifo_entries[i].fifo, c, now_ms) || keeps_number;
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
