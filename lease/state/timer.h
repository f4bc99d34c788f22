/* SPDX-License-Identifier: Apache-2.0
 *
 * timer.h -- files that are deleted when they were not written for a time.
 *
 * The master's keeper counts that time, and then proposes LEASE_CMD_NODE_OLD. The count would
 * restart with each master, and a file that may live for a month would never expire in a
 * cell whose master changes every week. So the cell has a clock: now and then the master
 * proposes how much time has passed (LEASE_CMD_CLOCK). That clock never runs ahead of real time,
 * and a timer stores its value at the last write. The next master continues from there:
 *
 *          written            CLOCK                CLOCK            new master
 *     --------|-----------------|--------------------|------------------|-------->
 *             '-- not counted --'-- certainly passed-'--- not counted --'
 *
 * A CLOCK counts only time that has passed since the one before it was applied. The first one
 * after the write may have counted time from before it, so the longest possible step,
 * LEASE_CLOCK_STEP_MS, is left out.
 *
 * The interval between two CLOCKs is a quarter of the time that the master has served, but at least
 * 100 ms and at most LEASE_CLOCK_STEP_MS. That makes about 25 entries in its first 40 s. If the
 * master changes, a file may outlive its time to live: once by up to LEASE_CLOCK_STEP_MS, and for
 * each change by the election and the time since the last CLOCK. Followers have only the cell's
 * clock, so they may report up to 20 s more time left than the master.
 *
 * The wall clock isn't used because it can jump. NODE_OLD names the content generation, so it has
 * no effect if the file was written meanwhile. An expired file that has a claim stays until the
 * last claim ends, and a write before that rescues it.
 */
#ifndef LEASE_STATE_TIMER_H
#define LEASE_STATE_TIMER_H

#include "lease/state/node.h"

/* Key: the instance of the node, which is `timed`, and the generation of its content when the
 * timer began. So another timer of the same node has another key. */
struct timer {
    struct record record;
    struct node *node;
    uint64_t ttl_ms;
    /* The cell's clock at the last write.  From PAXOS_LEVEL_ACL_COPIES on it is negative, modulo
     * 2^64, if the file has come from another cell and is older than this cell's clock. */
    uint64_t written_ms;
};

static inline bool timer_written_valid(const struct lease_state *l, uint64_t written_ms)
{
    return written_ms <= l->counters.clock_ms || 0 - written_ms <= LEASE_TTL_MS_MAX;
}

/* The file was created or written by a command with this `ttl_ms`. Begins, renews or ends its
 * timer. A time outside of the limits becomes the nearest one within. */
void timer_written(struct lease_state *l, struct node *node, uint64_t ttl_ms);

/* Restarts all timers, including those that have run out. Call for a restored cell, because the
 * old cell may have written any of these files later than this state shows. */
void timers_renew(struct lease_state *l);

/* For a file that migrates between cells: how much of its time to live has certainly passed in
 * the source cell, and a timer that continues from there in the destination cell.  Without
 * `may_predate_clock`, the next master counts at most as much of that time as its clock shows. */
uint64_t timer_passed_ms(const struct lease_state *l, const struct timer *timer);
void timer_import(struct lease_state *l, struct node *node, uint64_t ttl_ms, uint64_t passed_ms,
                  bool expired, bool may_predate_clock);

/* An upper bound for the time to live that is left, by the cell's clock; at least 1. */
uint64_t timer_left_ms(const struct lease_state *l, const struct timer *timer);

/* Call before a node that is `timed` is deleted. */
void timer_remove(struct lease_state *l, struct node *node);
void timer_release(struct lease_state *l, struct timer *timer);
void timer_encode(const struct timer *timer, struct writer *w);

struct timer *timer_of(const struct lease_state *l, const struct node *node);

static inline struct timer *timer_of_record(struct record *record)
{
    assert(record->key.kind == RECORD_TIMER);
    return tree_entry(record, struct timer, record);
}

#endif
