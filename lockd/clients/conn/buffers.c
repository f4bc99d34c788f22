/* SPDX-License-Identifier: Apache-2.0
 *
 * buffers.c -- lets a shortage of buffers fall on its cause.
 *
 * A connection that needs a large buffer beyond buffered_max may overdraw that by a quarter, and
 * by more if another user or host has buffered the most.  At the end of the turn, the connections
 * of that user are closed instead.  Before that, unused room is freed, and the unread answers to
 * four-letter words are cut, because no session depends on them.  Shares are computed only while
 * half of the limit is used, so ordinary traffic doesn't pay for them.
 */
#include "lockd/clients/conn/forward.h"

#include "lockd/os/memory.h"
#include "paxos/base/hash.h"
#include "paxos/base/shares.h"

#include <stdlib.h>
#include <string.h>

enum { SHED_TURN = 2 * CONN_CLOSES_TURN }; /* Connections that one turn ends. */

void conn_set_user(struct conn *c, const char *principal)
{
    c->user = hash64(principal, strlen(principal));
}

void conn_set_host(struct conn *c, const char *address)
{
    const struct bytes host = share_host(bytes_of(address, strlen(address)));
    c->host = hash64(host.data, host.size);
}

void conns_set_buffered_max(struct conns *all, uint64_t bytes)
{
    all->buffered_max = bytes;
}

bool conns_are_overdrawn(const struct conns *all)
{
    return all->buffered > all->buffered_max;
}

void conns_note_growth(struct conns *all, size_t bytes)
{
    if (all->buffered > all->buffered_max) {
        all->overdrawn += bytes;
        all->overdraft_max = all->buffered + all->buffered_max / 4;
    }
}

/* A follower's link to the master counts for the client that it forwards. */
static const struct conn *owner_of(const struct conn *c)
{
    return c->forward != NULL && c->forward->client != NULL ? c->forward->client : c;
}

void conn_kill_overdrawn(struct conn *c)
{
    const struct conns_handler *handler = &c->all->handler;
    if (handler->overdrawn != NULL && c->state != CONN_DEAD) {
        handler->overdrawn(handler->context, owner_of(c)->number);
    }
    conn_kill(c, "the buffers of all connections are full");
}

/* A little output that only waits for this turn's sends may have borrowed a large buffer. */
static size_t size_of_buffers(const struct conn *c)
{
    const bool keeps_output = conn_unsent(c) > CONN_SMALL_BUFFER || ev_is_active(&c->writer);
    return c->in_capacity + c->record_bytes + c->sealed_bytes +
           (keeps_output ? c->out.capacity + c->shared_unsent : 0);
}

/* A share for each connection would take too long when there are thousands. */
struct candidate {
    uintptr_t host; /* The address of its share. */
    size_t size;
    struct conn *conn; /* NULL: it has been closed. */
};

/* By host, and then the fullest first. */
static int compare_candidates(const void *left, const void *right)
{
    const struct candidate *a = left, *b = right;
    if (a->host != b->host) {
        return a->host < b->host ? -1 : 1;
    }
    return (a->size < b->size) - (a->size > b->size);
}

/* Adds the buffers to `sizes` by user and host.  The caller frees the candidates. */
static struct candidate *count_buffers(struct conns *all, struct shares *sizes, size_t *ret_count)
{
    const size_t bytes = (all->table.count + 1) * sizeof(struct candidate);
    struct candidate *candidates = MEMORY_ALLOCATOR.allocate(/* context= */ NULL, bytes);
    size_t count = 0;
    LIST_FOR_EACH(c, &all->open, struct conn, open_at) {
        const size_t size = size_of_buffers(c);
        if (size > CONN_TINY_BUFFER) {
            const struct conn *owner = owner_of(c);
            struct share *user = share_make_numbered(sizes, &sizes->whole, owner->user);
            struct share *host = share_make_numbered(sizes, user, owner->host);
            share_add(host, size);
            candidates[count++] = (struct candidate){(uintptr_t)host, size, c};
        }
    }
    *ret_count = count;
    return candidates;
}

static struct conn_buffers find_largest_user(struct conns *all, uint64_t used)
{
    struct shares sizes = {.allocator = MEMORY_ALLOCATOR};
    struct conn_buffers use = {0};
    size_t count;
    struct candidate *candidates = count_buffers(all, &sizes, &count);
    const struct share *host = share_largest_leaf(&sizes.whole);
    for (size_t i = 0; i < count && use.limit == 0; i++) {
        if (candidates[i].host == (uintptr_t)host) {
            use = (struct conn_buffers){.used = used,
                                        .limit = all->buffered_max,
                                        .client = owner_of(candidates[i].conn)->number,
                                        .user_bytes = min_of(host->whole->amount, used)};
        }
    }
    free(candidates);
    shares_clear(&sizes);
    return use;
}

/* The largest user may spend the whole overdraft within a turn, before the others are read. */
static uint64_t overdraft_for(const struct conn *c)
{
    struct conns *all = c->all;
    if (all->buffered <= all->overdraft_max) {
        return all->overdraft_max;
    }
    if (!all->knows_largest) {
        const struct conn *largest = conn_find(all, find_largest_user(all, all->buffered).client);
        all->knows_largest = true;
        all->largest_user = largest == NULL ? 0 : largest->user;
        all->largest_host = largest == NULL ? 0 : largest->host;
    }
    const uint64_t more = max_of(all->buffered_max / 8, CONN_BUFFERED_MIN / 2);
    const struct conn *owner = owner_of(c);
    return all->overdraft_max + (owner->user != all->largest_user   ? 2 * more
                                 : owner->host != all->largest_host ? more
                                                                    : 0);
}

bool conn_may_overdraw(const struct conn *c)
{
    struct conns *all = c->all;
    if (all->overdraft_max == 0 && !c->stranger) { /* Small buffers may be far beyond the limit. */
        all->overdraft_max = all->buffered + all->buffered_max / 4;
    }
    return !c->stranger && all->buffered <= overdraft_for(c);
}

void conns_report_buffers(struct conns *all)
{
    const uint64_t used = all->buffered - all->spares_bytes;
    const bool is_high = used >= all->buffered_max / 2;
    if (all->handler.buffers != NULL && (is_high || all->reported_buffers)) {
        const struct conn_buffers use =
            is_high ? find_largest_user(all, used) : (struct conn_buffers){0};
        all->reported_buffers = use.limit != 0;
        all->handler.buffers(all->handler.context, &use);
    }
}

/* The host must have an open connection left. */
static struct candidate *find_fullest(struct candidate *candidates, size_t count, uintptr_t host)
{
    size_t low = 0, high = count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        const struct candidate *at = &candidates[middle];
        if (at->host < host || (at->host == host && at->conn == NULL)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return &candidates[low];
}

/* False: the turn has no time for the rest. */
static bool close_fullest(struct conns *all, uint64_t goal)
{
    struct shares sizes = {.allocator = MEMORY_ALLOCATOR};
    size_t count;
    struct candidate *candidates = count_buffers(all, &sizes, &count);
    qsort(candidates, count, sizeof *candidates, compare_candidates);
    uint32_t closed = 0;
    /* Tiny buffers alone may exceed the limit, and mustn't cost every other connection. */
    for (; closed < SHED_TURN && all->buffered > goal && sizes.whole.amount > goal / 2; closed++) {
        struct share *host = share_largest_leaf(&sizes.whole);
        struct candidate *fullest = find_fullest(candidates, count, (uintptr_t)host);
        conn_kill_overdrawn(fullest->conn);
        fullest->conn = NULL;
        (void)share_subtract(&sizes, host, fullest->size);
    }
    free(candidates);
    shares_clear(&sizes);
    return closed < SHED_TURN;
}

/* realloc() would leave the rest where it is, between holes that no large buffer fits into. */
static void trim_input(struct conn *c)
{
    if (c->in_size > c->in_capacity / 2) {
        return;
    }
    char *in = c->in_size == 0 ? NULL : malloc(c->in_size);
    if (in != NULL) {
        memcpy(in, c->in, c->in_size);
    } else if (c->in_size > 0) {
        return;
    }
    free(c->in);
    c->all->buffered -= c->in_capacity - c->in_size;
    c->in = in;
    c->in_capacity = c->in_size;
}

/* The oldest connections come first. */
static void free_what_is_cheap(struct conns *all, uint64_t goal)
{
    LIST_FOR_EACH(c, &all->open, struct conn, open_at) {
        if (all->buffered > goal) {
            trim_input(c);
            conn_word_cut(c);
        }
    }
}

void conns_shed_buffers(struct conns *all)
{
    /* Somewhat more than necessary, so that the next turn needn't count again. */
    const uint64_t limit = all->buffered_max, goal = limit - limit / 8;
    all->overdraft_max = all->overdrawn = 0;
    all->knows_largest = false;
    while (all->spares_count > 0) {
        struct wire_buffer *unused = &all->spares[--all->spares_count];
        all->buffered -= unused->capacity;
        all->spares_bytes -= unused->capacity;
        wire_buffer_free(unused);
    }
    if (all->buffered > limit) {
        free_what_is_cheap(all, goal);
    }
    if (all->buffered > limit && !close_fullest(all, goal)) {
        conns_note_growth(all, limit); /* So the next turn reads little, and continues. */
    }
}
