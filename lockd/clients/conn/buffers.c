/* SPDX-License-Identifier: Apache-2.0
 *
 * buffers.c -- lets a shortage of buffers fall on its cause.
 *
 * A connection that needs a large buffer beyond buffered_max may overdraw that by a quarter.  At
 * the end of the turn, the connections of the user that has buffered the most are closed instead.
 * Before that, the unread answers to four-letter words are cut, because no session depends on them.
 * Shares are computed only then, so ordinary traffic doesn't pay for them.
 */
#include "lockd/clients/conn/forward.h"

#include "lockd/os/memory.h"
#include "paxos/base/hash.h"
#include "paxos/base/shares.h"

#include <string.h>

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

bool conn_may_overdraw(const struct conn *c)
{
    struct conns *all = c->all;
    if (all->overdraft_max == 0 && !c->stranger) { /* Small buffers may be far beyond the limit. */
        all->overdraft_max = all->buffered + all->buffered_max / 4;
    }
    return !c->stranger && all->buffered <= all->overdraft_max;
}

void conns_overdraw_for_word(struct conns *all)
{
    if (all->buffered > all->buffered_max) {
        all->overdraft_max = all->buffered + all->buffered_max / 4;
    }
}

static void count_buffers(struct conns *all, struct shares *sizes)
{
    LIST_FOR_EACH(c, &all->open, struct conn, open_at) {
        const size_t size = c->in_capacity + c->out.capacity + c->shared_unsent;
        const bool has_client = c->forward != NULL && c->forward->client != NULL;
        const struct conn *owner = has_client ? c->forward->client : c;
        if (c->in_size + conn_unsent(c) > CONN_SMALL_BUFFER) {
            struct share *user = share_make_numbered(sizes, &sizes->whole, owner->user);
            struct share *host = share_make_numbered(sizes, user, owner->host);
            share_add(share_make_numbered(sizes, host, c->number), size);
        }
    }
}

/* The oldest come first. */
static void cut_words(struct conns *all, uint64_t goal)
{
    LIST_FOR_EACH(c, &all->open, struct conn, open_at) {
        if (all->buffered > goal) {
            conn_word_cut(c);
        }
    }
}

void conns_shed_buffers(struct conns *all)
{
    /* Somewhat more than necessary, so that the next turn needn't count again. */
    const uint64_t limit = all->buffered_max, goal = limit - limit / 8;
    struct shares sizes = {.allocator = MEMORY_ALLOCATOR};
    all->overdraft_max = 0;
    while (all->spares_count > 0) {
        struct wire_buffer *unused = &all->spares[--all->spares_count];
        all->buffered -= unused->capacity;
        all->spares_bytes -= unused->capacity;
        wire_buffer_free(unused);
    }
    if (all->buffered > limit) {
        cut_words(all, goal);
    }
    if (all->buffered > limit) {
        count_buffers(all, &sizes);
    }
    while (all->buffered > goal && sizes.whole.amount > 0) {
        struct share *largest = share_largest_leaf(&sizes.whole);
        conns_close(all, share_number(largest), "the buffers of all connections are full");
        (void)share_subtract(&sizes, largest, largest->amount);
    }
    shares_clear(&sizes);
}
