/* SPDX-License-Identifier: Apache-2.0
 *
 * budget.c -- chooses the connection that is closed when ZooKeeper's clients have too many watches
 * or too much buffered.
 *
 * The protocol can't refuse a watch, so a shortage always costs a connection.  That is the largest
 * one of the largest host, whichever has asked.  Native clients have budgets of their own.
 */
#include "lockd/core/access/budgets.h"
#include "lockd/core/access/shortage.h"
#include "lockd/core/znode/internal.h"

#include "paxos/base/pure.h"

/* The share is named by the address of `c`, which exists as long as its watches do. */
static struct share *share_of(struct shares *all, const struct zk_connection *c)
{
    const struct bytes host = share_host(bytes_of(c->address, strlen(c->address)));
    return share_make(all, share_make(all, &all->whole, host),
                      bytes_of((const void *)&c, sizeof(struct zk_connection *)));
}

static struct zk_connection *largest_of(struct shares *all)
{
    struct zk_connection *c;
    memcpy((void *)&c, share_largest_leaf(&all->whole)->name, sizeof(struct zk_connection *));
    return c;
}

/* ----------------------------------------------------------------- watches */

/* Its watches are freed later, but must not cost a second connection meanwhile. */
static void evict(struct service *s, struct zk_connection *c)
{
    struct zookeeper *z = s->zookeeper;
    c->count_share = share_subtract(&z->watch_counts, c->count_share, c->count_share->amount);
    if (c->size_share != NULL) {
        c->size_share = share_subtract(&z->watch_sizes, c->size_share, c->size_share->amount);
    }
    zk_refuse(s, c, "ZooKeeper's clients have too many watches, and this one has the most");
}

uint64_t zookeeper_watch_bytes(const struct service *s)
{
    enum { WATCH_BYTES = 208 }; /* Without the path. */
    return s->zookeeper->watch_counts.whole.amount * WATCH_BYTES +
           s->zookeeper->watch_sizes.whole.amount;
}

void zk_budget_charge(struct service *s, struct zk_connection *c, size_t bytes)
{
    struct zookeeper *z = s->zookeeper;
    if (c->count_share != NULL && bytes > 0) {
        c->size_share = c->size_share != NULL ? c->size_share : share_of(&z->watch_sizes, c);
        share_add(c->size_share, bytes);
    }
}

bool zk_budget_add_watch(struct service *s, struct zk_connection *c, bool is_new_pair,
                         size_t bytes)
{
    struct zookeeper *z = s->zookeeper;
    if (c->state == ZK_CLOSED) {
        return false;
    }
    if (c->count_share == NULL) {
        c->count_share = share_of(&z->watch_counts, c);
    }
    share_add(c->count_share, is_new_pair);
    zk_budget_charge(s, c, bytes);
    if (z->watch_counts.whole.amount > s->config.watches_max) {
        evict(s, largest_of(&z->watch_counts));
    }
    if (c->state != ZK_CLOSED && shortage_is_caused_by(s, zookeeper_watch_bytes(s))) {
        const bool by_paths = z->watch_sizes.whole.amount > zookeeper_watch_bytes(s) / 2;
        evict(s, largest_of(by_paths ? &z->watch_sizes : &z->watch_counts));
    }
    while (bytes > 0 && c->state != ZK_CLOSED &&
           z->watch_sizes.whole.amount > s->config.queue_bytes_max) {
        evict(s, largest_of(&z->watch_sizes));
    }
    return c->state != ZK_CLOSED;
}

void zk_budget_remove_watch(struct service *s, struct zk_connection *c, bool ends_pair,
                            size_t bytes)
{
    struct zookeeper *z = s->zookeeper;
    if (c->count_share != NULL && bytes > 0) {
        c->size_share = share_subtract(&z->watch_sizes, c->size_share, bytes);
    }
    if (c->count_share != NULL) {
        c->count_share = share_subtract(&z->watch_counts, c->count_share, ends_pair);
    }
}

/* ----------------------------------------------------------------- buffers */

#define ZK_BUFFERS_FULL "the buffers of all ZooKeeper clients are full (queue_max_bytes)"

uint64_t zk_budget_fitted(const struct service *s, uint64_t limit, uint32_t divisor)
{
    return s->free_memory == 0 ? limit : budget_fit(limit, s->free_memory / divisor);
}

uint64_t zk_budget_buffers(const struct service *s)
{
    return zk_budget_fitted(s, s->config.queue_bytes_max, /* divisor= */ 4);
}

/* Output ends with the turn, and ZK_TURN_BYTES limits it, so it counts only if there is much.  Its
 * spare room may be several times a reply, and never counts. */
static uint64_t buffered_by(const struct zk_connection *c)
{
    const uint64_t kept = c->queued_bytes + c->held_bytes, all = kept + c->output.packets.size;
    return all > ZK_OUTPUT_PAUSE ? all : kept;
}

void zk_budget_overdraw(struct service *s, struct zk_connection *c)
{
    struct zookeeper *z = s->zookeeper;
    /* Small queues count only beyond BUDGET_BUFFERS_MIN.  Otherwise a low queue_max_bytes would
     * close ordinary clients whose writes wait for room in the queue of commands. */
    const uint64_t allowed = z->buffered > BUDGET_BUFFERS_MIN ? ZK_OUTPUT_FIRST : ZK_OUTPUT_PAUSE;
    if (z->overdraft_max == 0 && buffered_by(c) > allowed) {
        z->overdraft_max = z->buffered + zk_budget_buffers(s) / 4 + ZK_TURN_BYTES;
    } else if (z->buffered > z->overdraft_max && buffered_by(c) > ZK_OUTPUT_PAUSE) {
        zk_refuse(s, c, ZK_BUFFERS_FULL);
    }
}

static void count_buffers(const struct service *s, struct shares *sizes)
{
    LIST_FOR_EACH(c, &s->zookeeper->all, struct zk_connection, all_at) {
        const uint64_t bytes = buffered_by(c);
        if (c->state != ZK_CLOSED && bytes > ZK_OUTPUT_FIRST) {
            share_add(share_of(sizes, c), bytes);
        }
    }
}

void zk_budget_shed_buffers(struct service *s)
{
    const uint64_t limit = zk_budget_buffers(s);
    struct shares sizes = {.allocator = table_allocator(s)};
    if (s->zookeeper->overdraft_max == 0) {
        return;
    }
    s->zookeeper->overdraft_max = 0;
    count_buffers(s, &sizes);
    /* Somewhat more than necessary, so that the next turn needn't count again. */
    while (sizes.whole.amount > limit - limit / 8) {
        struct share *largest = share_largest_leaf(&sizes.whole);
        zk_refuse(s, largest_of(&sizes), ZK_BUFFERS_FULL);
        (void)share_subtract(&sizes, largest, largest->amount);
    }
    shares_clear(&sizes);
}

/* ------------------------------------------------------------------ report */

static void report_hosts(struct budget_report *report, const char *budget, uint64_t used,
                         uint64_t limit, const struct shares *all)
{
    struct wire_budget *row =
        budget_report_add(report, budget, used, limit, share_part(&all->whole, 0));
    row->host = row->user;
    row->user = used > 0 ? ZK_TEXT("zookeeper") : ZK_TEXT("");
}

/* Counting takes time for each connection, so a flood of requests for the status shares a count. */
static void report_buffers(struct service *s, struct budget_report *report)
{
    enum { RECOUNT_MS = 500 };
    struct zk_buffer_count *count = &s->zookeeper->buffer_count;
    if (s->now_ms >= count->again_ms) {
        struct shares sizes = {.allocator = table_allocator(s)};
        count_buffers(s, &sizes);
        const struct share *host = share_part(&sizes.whole, 0);
        *count = (struct zk_buffer_count){.again_ms = s->now_ms + RECOUNT_MS,
                                          .used = sizes.whole.amount,
                                          .host_bytes = share_amount(host)};
        if (host != NULL) {
            memcpy(count->host, host->name, host->name_size);
        }
        shares_clear(&sizes);
    }
    if (count->used > 0) {
        struct wire_budget *row = budget_report_add(report, "zookeeper_buffer_bytes", count->used,
                                                    zk_budget_buffers(s), /* user= */ NULL);
        row->user = ZK_TEXT("zookeeper");
        row->host = bytes_of(count->host, strlen(count->host));
        row->user_amount = count->host_bytes;
    }
}

void zookeeper_report(struct service *s, struct budget_report *report)
{
    const struct zookeeper *z = s->zookeeper;
    report_hosts(report, "zookeeper_watches", z->watch_counts.whole.amount, s->config.watches_max,
                 &z->watch_counts);
    report_hosts(report, "zookeeper_watch_bytes", z->watch_sizes.whole.amount,
                 s->config.queue_bytes_max, &z->watch_sizes);
    if (z->buffered >= zk_budget_buffers(s) / 2) {
        report_buffers(s, report);
    }
}
